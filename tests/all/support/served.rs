//! Runs `sim serve` for the duration of a test and connects clients to it.
#![cfg(unix)]
#![allow(clippy::disallowed_methods, reason = "real clients need wall-clock time")]

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use sim_core::{Reply, args};
use sim_engine::codec::{ReplyDecoder, write_command};
use sim_runner::Ending;

use crate::common;
use crate::support::process::sim_command;

/// The limit on every wait. It only ends a test that hangs.
pub const HANG_GUARD: Duration = Duration::from_secs(120);

/// A running `sim serve` process. `port` is the port of the first node.
pub struct Served {
    pub program: Child,
    pub port: u16,
    pub control_port: u16,
    pub control: Client,
}

/// Starts `sim serve` with these arguments on free ports.
pub fn serve(words: &[&str]) -> Served {
    serve_at(&[&["--port", "0"], words].concat())
}

/// Starts `sim serve` with exactly these arguments, so the caller chooses the ports.
pub fn serve_at(words: &[&str]) -> Served {
    launch(sim_command().arg("serve").args(words))
}

/// Starts a `sim serve` command line and waits until it is ready.
pub fn launch(command: &mut Command) -> Served {
    let mut program = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(program.stderr.take().unwrap()).lines().map(Result::unwrap);
    let line = lines.find(|line| !line.starts_with("note: ")).unwrap();
    // Keep draining stderr, or the wrapped command could be killed by SIGPIPE.
    std::thread::spawn(move || lines.count());
    let port = |prefix: &str| -> u16 {
        let rest = line.split_once(prefix).unwrap_or_else(|| panic!("{line}")).1;
        rest.split([' ', '\n']).next().unwrap().parse().unwrap()
    };
    let control_port = port("control at ");
    Served {
        port: port("127.0.0.1:"),
        control_port,
        control: Client::connect(control_port),
        program,
    }
}

impl Served {
    pub fn sim(&mut self, line: &str) -> Reply {
        self.control.call(&["SIM", line])
    }

    /// Starts a step on a new connection. Returns the connection once the step has been running for
    /// one second of virtual time.
    pub fn start_step(&mut self, line: &str) -> Client {
        let seconds =
            |reply: Reply| reply.text().unwrap().trim_end_matches('s').parse::<f64>().unwrap();
        let before = seconds(self.sim("time"));
        let mut requester = Client::connect(self.control_port);
        requester.send(&["SIM", line]);
        wait_until(line, || seconds(self.sim("time")) > before + 1.0);
        requester
    }
}

/// Waits until a condition is true. The timeout only guards against a hang.
#[track_caller]
pub fn wait_until(what: &str, mut is_true: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !is_true() {
        assert!(begin.elapsed() < HANG_GUARD, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub fn pong() -> Reply {
    Reply::Status("PONG".to_owned())
}

#[track_caller]
pub fn assert_error(reply: &Reply, start: &str) {
    assert!(reply.error().is_some_and(|error| error.starts_with(start)), "{reply:?}");
}

/// Asserts that replaying the session so far reproduces the live fingerprint. The server must be
/// running with `--speed step`.
#[track_caller]
pub fn assert_replays(served: &mut Served, ending: Ending) {
    let text = served.sim("scenario").text().unwrap().to_owned();
    let summary = common::try_run(&sim_scenario::load("session", text.as_bytes(), &[]).unwrap()).1;
    assert_eq!(summary.ending, ending, "{text}");
    assert_eq!(served.sim("fingerprint"), Reply::bulk(format!("{:016x}", summary.fingerprint)));
}

/// Asserts that a step has succeeded, however long it took.
#[track_caller]
pub fn assert_ok(reply: &Reply) {
    std::assert_matches!(reply, Reply::Status(text) if text.starts_with("OK"));
}

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}

pub struct Client {
    pub stream: TcpStream,
    replies: ReplyDecoder,
}

impl Client {
    pub fn connect(port: u16) -> Client {
        Client::connect_to(SocketAddr::from(([127, 0, 0, 1], port)))
    }

    pub fn connect_to(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(HANG_GUARD)).unwrap();
        Client { stream, replies: ReplyDecoder::default() }
    }

    pub fn call(&mut self, words: &[&str]) -> Reply {
        self.send(words);
        self.receive()
    }

    /// Sends a command without waiting for its reply.
    pub fn send(&mut self, words: &[&str]) {
        let mut bytes = Vec::new();
        write_command(&args(words), &mut bytes);
        self.stream.write_all(&bytes).unwrap();
    }

    pub fn receive(&mut self) -> Reply {
        let mut buffer = [0; 4096];
        loop {
            if let Some(reply) = self.replies.take().unwrap() {
                return reply;
            }
            let count = self.read(&mut buffer).unwrap();
            assert!(count > 0, "the server closed the connection");
            self.replies.push(&buffer[..count]);
        }
    }

    /// Reads from the socket, retrying on `EINTR` because other tests raise signals in this
    /// process.
    pub fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.stream.read(buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }

    /// Returns true if the server closes the connection without sending any more data.
    pub fn is_closed(&mut self) -> bool {
        match self.read(&mut [0; 16]) {
            Ok(0) => true,
            Err(error) => error.kind() == ErrorKind::ConnectionReset,
            Ok(_) => false,
        }
    }
}
