//! A `Host` with blocking TCP sockets, for running our redis-cli against real servers.
#![cfg(unix)]
#![allow(clippy::disallowed_types)] // Real servers need the system clock.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use sim_core::{Args, Reply, Span, Wall};
use sim_engine::redis_cli::{
    Address, Connection, ConnectionLost, Echo, ExitCode, Host, OutputStream, ShellEnvironment, run,
    run_ready,
};
use sim_servers::process::RespClient;

use super::glibc_rand::GlibcRand;

/// The output and exit code of a redis-cli run, either ours or the real one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CliOutput {
    pub stdout: String,
    pub stderr: String,
    pub exit: i32,
}

/// A host that uses real TCP connections. Every operation blocks, so its futures are never pending.
#[derive(Debug, Default)]
pub struct TcpHost {
    connections: Vec<Option<RespClient>>,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    /// Pending input, with one entry per write to stdin.
    input: VecDeque<Vec<u8>>,
    /// The Unix time to seed the RNG with. `None` uses the current time.
    second: Option<u32>,
    rng: Option<GlibcRand>,
}

/// Runs our redis-cli against real servers with these lines of input.
pub fn run_ours(words: &[&str], shell: &ShellEnvironment, input: &[&str]) -> CliOutput {
    run_host(words, shell, input, TcpHost::default())
}

/// Runs our redis-cli with its RNG seeded as if it had started at Unix time `second`.
pub fn run_ours_in_second(words: &[&str], input: &[&str], second: u32) -> CliOutput {
    let host = TcpHost { second: Some(second), ..TcpHost::default() };
    run_host(words, &ShellEnvironment::default(), input, host)
}

/// Returns the current Unix time in seconds.
pub fn unix_time() -> u32 {
    u32::try_from(TcpHost::default().now().secs()).unwrap()
}

fn run_host(
    words: &[&str],
    shell: &ShellEnvironment,
    input: &[&str],
    mut host: TcpHost,
) -> CliOutput {
    let words: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
    host.input = input.iter().map(|line| format!("{line}\n").into_bytes()).collect();
    let ExitCode(exit) =
        run_ready(run(&mut host, shell, &words)).expect("the command is not supported");
    CliOutput {
        stdout: String::from_utf8_lossy(&host.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&host.stderr).into_owned(),
        exit: exit.into(),
    }
}

impl Host for TcpHost {
    async fn connect(&mut self, to: &Address) -> Result<Connection, String> {
        let port = u16::try_from(to.port).map_err(|_| "Servname not supported".to_owned())?;
        let client = RespClient::connect(&to.host, port).map_err(|error| os_text(&error))?;
        self.connections.push(Some(client));
        Ok(Connection(self.connections.len() as u32 - 1))
    }

    async fn call(
        &mut self,
        connection: Connection,
        command: Args,
    ) -> Result<Reply, ConnectionLost> {
        let slot = &mut self.connections[connection.0 as usize];
        let reply = slot.as_mut().ok_or(ConnectionLost)?.call(&command);
        reply.map_err(|_| {
            *slot = None;
            ConnectionLost
        })
    }

    fn close(&mut self, connection: Connection) {
        self.connections[connection.0 as usize] = None;
    }

    async fn sleep(&mut self, span: Span) {
        std::thread::sleep(Duration::from_micros(span.as_micros()));
    }

    fn now(&self) -> Wall {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        Wall(u64::try_from(now.as_micros()).unwrap())
    }

    fn print(&mut self, stream: OutputStream, text: &[u8]) {
        match stream {
            OutputStream::Stdout => self.stdout.extend(text),
            OutputStream::Stderr => self.stderr.extend(text),
        }
    }

    async fn read(&mut self, limit: usize, _echo: Echo) -> Vec<u8> {
        let Some(mut piece) = self.input.pop_front() else { return Vec::new() };
        if piece.len() > limit {
            self.input.push_front(piece.split_off(limit));
        }
        piece
    }

    fn seed_rng(&mut self) {
        self.rng = Some(GlibcRand::new(self.second.unwrap_or_else(unix_time)));
    }

    fn random_below(&mut self, bound: u32) -> u32 {
        self.rng.get_or_insert_with(|| GlibcRand::new(1)).next() % bound
    }

    fn write_file(&mut self, path: &str, contents: &[u8]) -> Result<(), String> {
        std::fs::write(path, contents).map_err(|error| os_text(&error))
    }
}

/// Returns the `strerror` text without the `(os error N)` suffix that Rust appends.
fn os_text(error: &std::io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}
