//! Concurrent `redis-cli` processes running against a simulated cluster.
//!
//! Each process is called a tool. A tool only consumes virtual time while it sleeps or waits for a
//! request to complete. Like other clients, tools run outside the simulated machines. A
//! [`Simulation`](crate::simulation::Simulation) advances them together with the world and delivers their
//! connection events.

mod directories;
mod journal;
mod keepalive;
mod mailbox;
mod process;
mod stdin;
mod transport;
mod wire_trace;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::rc::Rc;

use crate::network::Site;
use crate::redis_cli::{Address, CliRunError, ExitCode, ShellEnvironment, initial_addresses};
pub(crate) use crate::world::CliId;
use crate::world::ClientNotification;
use journal::InputJournal;
use process::CliProcess;
pub use process::resolve;
use sim_core::{Release, Seed, Time};
pub use transport::CliTransport;
pub use wire_trace::SentRequest;

/// The arguments and environment for starting `redis-cli`.
#[derive(Debug, Clone, Default)]
pub struct Invocation {
    /// The arguments, excluding the program name.
    pub args: Vec<String>,
    pub shell: ShellEnvironment,
    /// The lines that are already available on stdin at startup.
    pub stdin_lines: Vec<String>,
    /// If set, the process is killed with SIGKILL right after it has sent this many commands. The
    /// server still receives the last command, and then sees all of the process's connections
    /// close. Connection attempts and sleeps are not counted, so the count matches a packet
    /// capture.
    pub kill_after_requests: Option<NonZeroU32>,
}

/// A chunk of terminal output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputChunk {
    pub at: Time,
    pub source: TextSource,
    pub text: Vec<u8>,
}

/// The origin of a chunk of terminal output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextSource {
    Stdout,
    Stderr,
    /// Echoed user input.
    EchoedInput,
}

/// The state of a `redis-cli` process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CliStatus {
    /// The process is waiting for a server or sleeping.
    Running,
    /// The process is waiting for input.
    WaitingForInput { question: String },
    /// The process exited.
    Exited(ExitCode),
    /// The process was interrupted, or was killed because it reached its request limit.
    Interrupted,
    /// The process needs a feature that is not simulated.
    Unsupported(CliRunError),
}

impl CliStatus {
    /// Returns true if the process has not terminated.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        matches!(self, CliStatus::Running | CliStatus::WaitingForInput { .. })
    }
}

/// The operation that a running tool is blocked on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BlockedOn {
    /// Connecting to a server.
    Connection(Address),
    /// Waiting for the reply to a request.
    Reply(SentRequest),
    /// Waiting for the nodes of a new cluster to join.
    Join,
}

/// The set of simulated `redis-cli` processes.
#[derive(Debug)]
pub struct CliProcesses {
    seed: Seed,
    /// The redis-cli release to use for new processes, or `None` to use the same release as the
    /// server.
    release: Option<Release>,
    started_count: usize,
    processes: BTreeMap<CliId, CliProcess>,
    /// The tools that are still running, in start order.
    running: Vec<CliId>,
    keeps_journals: bool,
}

impl CliProcesses {
    /// Creates an empty set. The seed drives redis-cli's random choices.
    #[must_use]
    pub fn new(seed: Seed) -> CliProcesses {
        CliProcesses {
            seed,
            release: None,
            started_count: 0,
            processes: BTreeMap::new(),
            running: Vec::new(),
            keeps_journals: false,
        }
    }

    /// Makes new processes record their inputs, so that they can be copied while they run.
    pub fn keep_journals(&mut self) {
        self.keeps_journals = true;
    }

    /// Undoes [`CliProcesses::keep_journals`], also for the running processes.
    pub fn drop_journals(&mut self) {
        self.keeps_journals = false;
        for process in self.processes.values_mut() {
            process.journal = None;
        }
    }

    pub(crate) fn duplicate(&self) -> CliProcesses {
        CliProcesses {
            processes: self
                .processes
                .iter()
                .map(|(&no, process)| (no, process.duplicate()))
                .collect(),
            running: self.running.clone(),
            ..*self
        }
    }

    /// Sets the redis-cli release for new processes. By default, a process has the same release as
    /// the first server it connects to.
    pub fn install(&mut self, release: Release) {
        self.release = Some(release);
    }

    fn process(&self, tool: CliId) -> &CliProcess {
        &self.processes[&tool]
    }

    /// Applies a function to a tool, and removes it from the running list if it has terminated.
    fn update(&mut self, no: CliId, action: impl FnOnce(&mut CliProcess)) {
        let Some(process) = self.processes.get_mut(&no) else { return };
        action(process);
        if process.has_terminated() {
            self.running.retain(|&other| other != no);
        }
    }

    pub fn start(&mut self, net: &mut dyn CliTransport, invocation: Invocation) -> CliId {
        self.start_at(net, Site::Clients, invocation)
    }

    /// Starts a tool at the given site. A tool on a node's machine is affected by the same
    /// partitions as that node.
    pub fn start_at(
        &mut self,
        net: &mut dyn CliTransport,
        site: Site,
        invocation: Invocation,
    ) -> CliId {
        let no = CliId(self.started_count);
        self.started_count += 1;
        let release =
            self.release.unwrap_or_else(|| net.release_at(first_server_address(&invocation.args)));
        let journal = self.keeps_journals.then(|| Rc::new(InputJournal::new(&invocation)));
        let mut process =
            CliProcess::new(no, self.seed, release, net.cluster_databases(), site, invocation);
        process.journal = journal;

        self.processes.insert(no, process);
        self.running.push(no);
        self.update(no, |process| process.launch(net));
        no
    }

    /// Returns an empty set whose tools do not reuse the numbers of these, because a copy of the
    /// world still has their connections.
    pub(crate) fn successor(&self) -> CliProcesses {
        CliProcesses { started_count: self.started_count, ..CliProcesses::new(self.seed) }
    }

    /// Kills a tool if it is still running and discards its output. The `CliId` must not be used
    /// afterwards.
    pub fn forget(&mut self, net: &mut dyn CliTransport, tool: CliId) {
        self.interrupt(net, tool);
        self.processes.remove(&tool);
    }

    #[must_use]
    pub fn status(&self, tool: CliId) -> CliStatus {
        self.process(tool).status()
    }

    /// Calls `inspect` with all of a tool's terminal output so far.
    pub fn with_output<T>(&self, tool: CliId, inspect: impl FnOnce(&[OutputChunk]) -> T) -> T {
        inspect(&self.process(tool).mailbox().output)
    }

    #[must_use]
    pub fn requests(&self, tool: CliId) -> u32 {
        self.process(tool).requests()
    }

    /// Returns the number of redirections of a tool's pending command.
    #[must_use]
    pub fn redirections(&self, tool: CliId) -> u32 {
        self.process(tool).mailbox().redirections
    }

    #[must_use]
    pub fn last_sent(&self, tool: CliId) -> Option<&SentRequest> {
        self.process(tool).last_sent()
    }

    /// Returns the operation that a tool is blocked on, or `None` if it is sleeping or has
    /// terminated.
    #[must_use]
    pub fn blocked_on(&self, tool: CliId) -> Option<BlockedOn> {
        self.process(tool).blocked_on()
    }

    /// Writes a line to a tool's stdin.
    pub fn type_line(&mut self, net: &mut dyn CliTransport, process: CliId, line: &str) {
        self.update(process, |process| {
            process.mailbox().stdin.push_line(line);
            process.advance(net);
        });
    }

    /// Closes a tool's stdin.
    pub fn end_input(&mut self, net: &mut dyn CliTransport, process: CliId) {
        self.update(process, |process| {
            process.mailbox().stdin.end();
            process.advance(net);
        });
    }

    /// Kills a tool and closes its connections.
    fn interrupt(&mut self, net: &mut dyn CliTransport, process: CliId) {
        self.update(process, |process| process.interrupt(net));
    }

    #[must_use]
    pub fn any_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Returns the processes that have not terminated, in start order.
    #[must_use]
    pub fn running(&self) -> &[CliId] {
        &self.running
    }

    /// Returns true if every running redis-cli process is waiting for nodes to join a cluster.
    #[must_use]
    pub(crate) fn all_waiting_for_join(&self) -> bool {
        self.running.iter().all(|&tool| self.blocked_on(tool) == Some(BlockedOn::Join))
    }

    /// Returns the earliest time at which a tool's timer fires.
    #[must_use]
    pub fn next_wake(&self) -> Option<Time> {
        self.running.iter().filter_map(|&tool| self.process(tool).wakes_at()).min()
    }

    /// Delivers a connection event to a tool, which handles it on the next [`CliProcesses::advance`].
    pub fn deliver(&mut self, process: CliId, event: ClientNotification) {
        if let Some(process) = self.processes.get_mut(&process) {
            process.deliver(event);
        }
    }

    /// Resumes every tool that is ready, in start order.
    pub fn advance(&mut self, net: &mut dyn CliTransport) {
        self.running.retain(|no| {
            let Some(process) = self.processes.get_mut(no) else { return false };
            process.advance(net);
            !process.has_terminated()
        });
    }
}

/// Returns the address of the first server that a tool connects to.
fn first_server_address(words: &[String]) -> Option<SocketAddr> {
    initial_addresses(words).first().and_then(|contact| resolve(contact).ok()).map(SocketAddr::from)
}
