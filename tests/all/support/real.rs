//! Starts and controls real Redis servers on the loopback interface.
#![cfg(unix)]
#![allow(clippy::disallowed_methods)] // Real servers need wall-clock time and environment variables.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use super::tcp_host::CliOutput;
use crate::support::process::clean_command;
use rustix::process::Signal;
use sim_core::{Reply, args};
use sim_servers::process::{ProcessGroup, RespClient, Server, ports};

/// The timeout for every wait in this module.
const TIMEOUT: Duration = Duration::from_secs(40);

/// The directory that contains `redis-server` and `redis-cli`.
#[derive(Debug, Clone)]
pub struct Binaries(PathBuf);

impl Binaries {
    /// Reads `REAL_REDIS_DIR`.
    pub fn find() -> Binaries {
        let directory = std::env::var_os("REAL_REDIS_DIR")
            .expect("set REAL_REDIS_DIR to the directory of redis-server and redis-cli");
        Binaries(directory.into())
    }

    pub fn path(&self, program: &str) -> PathBuf {
        self.0.join(program)
    }

    /// Runs the real `redis-cli`, writing one line of input after each prompt.
    pub fn run_cli(&self, words: &[&str], input: &[&str]) -> CliOutput {
        self.run(words, |child, stdout| answer(child, stdout, input))
    }

    /// Runs the real `redis-cli` with all of its input piped in up front.
    pub fn feed_cli(&self, words: &[&str], lines: &[&str]) -> CliOutput {
        self.run(words, |child, _| {
            let mut stdin = child.stdin.take().unwrap();
            stdin
                .write_all((lines.join("\n") + "\n").as_bytes())
                .expect("failed to write to redis-cli");
        })
    }

    fn run(&self, words: &[&str], interact: impl FnOnce(&mut Child, &Collected)) -> CliOutput {
        let mut command = clean_command(self.path("redis-cli"));
        command.args(words).env("TERM", "dumb");
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("failed to start redis-cli");
        let stdout = collect(child.stdout.take().unwrap());
        let stderr = collect(child.stderr.take().unwrap());
        interact(&mut child, &stdout);
        drop(child.stdin.take());
        let exit = wait_for("redis-cli to exit", || child.try_wait().unwrap());
        CliOutput { stdout: text(stdout), stderr: text(stderr), exit: exit.code().unwrap_or(-1) }
    }
}

/// The output of a child process, collected by a background thread.
struct Collected {
    bytes: Arc<Mutex<Vec<u8>>>,
    thread: thread::JoinHandle<()>,
}

fn collect(mut stream: impl Read + Send + 'static) -> Collected {
    let bytes = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&bytes);
    let thread = thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = stream.read(&mut buffer) {
            shared.lock().unwrap().extend(&buffer[..count]);
        }
    });
    Collected { bytes, thread }
}

fn text(collected: Collected) -> String {
    collected.thread.join().unwrap();
    String::from_utf8_lossy(&collected.bytes.lock().unwrap()).into_owned()
}

/// Answers each prompt in turn. This relies on redis-cli flushing stdout when it prompts.
fn answer(child: &mut Child, stdout: &Collected, input: &[&str]) {
    let mut stdin = child.stdin.take().unwrap();
    let mut answered = 0;
    for line in input {
        let asked = wait_for("a prompt", || {
            let printed = stdout.bytes.lock().unwrap();
            let is_prompt = printed.ends_with(b"? ") || printed.ends_with(b": ");
            let ended = child.try_wait().unwrap().is_some();
            (ended || (is_prompt && printed.len() > answered)).then_some(printed.len())
        });
        answered = asked;
        if stdin.write_all(format!("{line}\n").as_bytes()).is_err() {
            return;
        }
    }
}

/// Polls `poll` until it returns `Some`, and panics on timeout.
pub fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out waiting for {what}");
        thread::sleep(Duration::from_millis(5));
    }
}

/// A set of real servers that are killed on drop.
pub struct Servers {
    servers: Vec<Server>,
    binaries: Binaries,
    // Must be dropped after the servers, which write to its directory.
    group: ProcessGroup,
}

impl Servers {
    /// Starts `count` empty servers in cluster mode.
    pub fn start(binaries: &Binaries, count: usize) -> Servers {
        let group = ProcessGroup::new(None).expect("failed to create a process group");
        let mut servers = Servers { servers: Vec::new(), binaries: binaries.clone(), group };
        for _ in 0..count {
            servers.add(&["--cluster-enabled", "yes", "--cluster-node-timeout", "3000"]);
        }
        servers
    }

    /// Starts another server with these settings and returns its index.
    pub fn add(&mut self, settings: &[&str]) -> usize {
        let port = ports::find_free(1).expect("a free port")[0];
        let dir = self.group.directory().join(port.to_string());
        let settings = ["--save", ""].iter().chain(settings).map(|word| (*word).to_owned());
        let program = self.binaries.path("redis-server");
        let server = Server::new(&program, dir, port, "", settings.collect());
        self.servers.push(server.expect("failed to create the server's directory"));
        let number = self.servers.len() - 1;
        self.launch(number);
        number
    }

    /// Restarts a killed server with its existing files and any additional settings.
    pub fn restart(&mut self, number: usize, settings: &[&str]) {
        let settings = settings.iter().map(|word| (*word).to_owned());
        self.servers[number].settings_mut().extend(settings);
        self.launch(number);
    }

    fn launch(&mut self, number: usize) {
        let server = &mut self.servers[number];
        let started = server.launch(&self.group).and_then(|()| server.wait_until_ready());
        started.expect("failed to start the server");
    }

    pub fn pause(&self, number: usize) {
        self.servers[number].signal(Signal::STOP);
    }

    pub fn resume(&self, number: usize) {
        self.servers[number].signal(Signal::CONT);
    }

    /// Returns the path of one of a server's files, such as `nodes.conf`.
    pub fn file(&self, number: usize, name: &str) -> PathBuf {
        self.servers[number].file(name)
    }

    pub fn kill(&mut self, number: usize) {
        self.servers[number].kill();
    }

    pub fn count(&self) -> usize {
        self.servers.len()
    }

    pub fn port(&self, number: usize) -> u16 {
        self.servers[number].port()
    }

    pub fn address(&self, number: usize) -> String {
        format!("127.0.0.1:{}", self.port(number))
    }

    /// Returns a scratch directory for the test.
    pub fn directory(&self) -> &Path {
        self.group.directory()
    }

    /// Sends a space-separated command over a new connection.
    pub fn call(&self, number: usize, command: &str) -> Reply {
        let mut client = RespClient::connect("127.0.0.1", self.port(number))
            .expect("failed to connect to the server");
        client.call(&args(command.split(' '))).expect("a reply")
    }

    /// Sends a command that must succeed.
    pub fn call_ok(&self, number: usize, command: &str) {
        let reply = self.call(number, command);
        assert_eq!(reply.error(), None, "{command}");
    }

    pub fn id(&self, number: usize) -> String {
        self.call(number, "CLUSTER MYID").text().expect("an id").to_owned()
    }

    /// Returns the value of a CLUSTER INFO field, or an empty string if it is missing.
    pub fn cluster_info(&self, number: usize, field: &str) -> String {
        let reply = self.call(number, "CLUSTER INFO");
        let lines = reply.text().unwrap_or_default().lines();
        let value = lines.filter_map(|line| line.split_once(':')).find(|(name, _)| *name == field);
        value.map_or(String::new(), |(_, value)| value.to_owned())
    }

    /// Flushes and hard-resets every server, which also changes its node ID.
    pub fn reset(&self) {
        for number in 0..self.count() {
            self.call(number, "CLUSTER RESET HARD");
            self.call(number, "FLUSHALL");
            self.call_ok(number, "CLUSTER RESET HARD");
        }
        self.wait_until("the servers to reset", || {
            (0..self.count()).all(|number| self.cluster_info(number, "cluster_known_nodes") == "1")
        });
    }

    pub fn wait_until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        wait_for(what, || holds().then_some(()));
    }

    /// Waits until these servers report `cluster_state:ok` and agree on the topology.
    pub fn wait_until_settled(&self, numbers: std::ops::Range<usize>) {
        self.wait_until("a healthy cluster", || self.is_settled(numbers.clone()));
    }

    fn is_settled(&self, numbers: std::ops::Range<usize>) -> bool {
        let mut views: Vec<Vec<String>> =
            numbers.clone().map(|number| self.topology(number)).collect();
        views.dedup();
        views.len() == 1
            && numbers.clone().all(|number| self.cluster_info(number, "cluster_state") == "ok")
    }

    /// Assigns slots among the first three servers and clears any migrating or importing state.
    /// Retries because stale gossip can undo an assignment.
    pub fn arrange(&self, layout: &[(std::ops::Range<u16>, usize)]) {
        for _ in 0..10 {
            for (slots, owner) in layout {
                self.assign(slots.clone(), *owner);
            }
            let mut stable_polls = 0;
            for _ in 0..100 {
                let right = layout.iter().all(|(slots, owner)| self.owns(*owner, slots.start));
                stable_polls = if right && self.is_settled(0..3) { stable_polls + 1 } else { 0 };
                if stable_polls == 10 {
                    return;
                }
                thread::sleep(Duration::from_millis(20));
            }
        }
        panic!("the slots could not be arranged");
    }

    fn assign(&self, slots: std::ops::Range<u16>, owner: usize) {
        self.call_ok(owner, "CLUSTER BUMPEPOCH");
        let id = self.id(owner);
        let others = (0..3).filter(|&number| number != owner);
        for number in [owner].into_iter().chain(others) {
            for slot in slots.clone() {
                self.call(number, &format!("CLUSTER SETSLOT {slot} STABLE"));
                self.call(number, &format!("CLUSTER SETSLOT {slot} NODE {id}"));
            }
        }
    }

    fn owns(&self, number: usize, slot: u16) -> bool {
        let id = self.id(number);
        let view = self.topology(number);
        let own = view
            .iter()
            .find(|line| line.starts_with(&id))
            .expect("the server does not list itself");
        own.split(' ').skip(3).any(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let bounds = (first.parse::<u16>(), last.parse::<u16>());
            matches!(bounds, (Ok(first), Ok(last)) if (first..=last).contains(&slot))
        })
    }

    /// Returns a server's view of the cluster: the ID, flags, master and slots of each node.
    pub fn topology(&self, number: usize) -> Vec<String> {
        let reply = self.call(number, "CLUSTER NODES");
        let lines = reply.text().unwrap_or_default().lines();
        let mut view: Vec<String> = lines
            .map(|line| {
                let columns: Vec<&str> = line.split(' ').collect();
                let flags = columns[2].trim_start_matches("myself,");
                let slots = columns[8..].iter().filter(|slot| !slot.starts_with('['));
                let slots: Vec<&str> = slots.copied().collect();
                format!("{} {flags} {} {}", columns[0], columns[3], slots.join(" "))
            })
            .collect();
        view.sort_unstable();
        view
    }
}
