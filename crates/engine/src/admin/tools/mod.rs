//! Concurrent `redis-cli` processes running against a simulated cluster.
//!
//! Each process is called a tool. A tool only consumes virtual time while it sleeps or waits for a
//! request to complete. Like other clients, tools run outside the simulated machines. A
//! [`Stage`](crate::stage::Stage) advances them together with the world and delivers their
//! connection events.

mod directories;
mod journal;
mod keepalive;
mod mailbox;
mod stdin;
mod tool;
mod transport;
mod wire_trace;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::rc::Rc;

use crate::admin::{Address, CliRunError, ExitCode, Shell, initial_addresses};
use crate::network::Site;
use crate::world::ClientNotification;
pub use crate::world::ToolNo;
use journal::Journal;
use sim_store::rng::Seed;
use sim_store::rules::version::Release;
use sim_store::time::Time;
use tool::Tool;
pub use tool::resolve;
pub use transport::ToolTransport;
pub use wire_trace::SentRequest;

/// The arguments and environment for starting `redis-cli`.
#[derive(Debug, Clone, Default)]
pub struct Invocation {
    /// The arguments, excluding the program name.
    pub words: Vec<String>,
    pub shell: Shell,
    /// The lines that are already available on stdin at startup.
    pub typed: Vec<String>,
    /// If set, the process is killed with SIGKILL right after it has sent this many commands. The
    /// server still receives the last command, and then sees all of the process's connections
    /// close. Connection attempts and sleeps are not counted, so the count matches a packet
    /// capture.
    pub dies_after: Option<NonZeroU32>,
}

/// A chunk of terminal output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Printed {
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
    Typed,
}

/// The state of a `redis-cli` process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// The process is waiting for a server or sleeping.
    Running,
    /// The process is waiting for input.
    Asks { question: String },
    /// The process exited.
    Ended(ExitCode),
    /// The process was interrupted, or was killed because it reached its request limit.
    Interrupted,
    /// The process needs a feature that is not simulated.
    Stuck(CliRunError),
}

impl Status {
    /// Returns true if the process has not terminated.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        matches!(self, Status::Running | Status::Asks { .. })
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
pub struct Tools {
    seed: Seed,
    /// The redis-cli release to use for new processes, or `None` to use the same release as the
    /// server.
    release: Option<Release>,
    started: usize,
    tools: BTreeMap<ToolNo, Tool>,
    /// The tools that are still running, in start order.
    running: Vec<ToolNo>,
    keeps_journals: bool,
}

impl Tools {
    /// Creates an empty set. The seed drives redis-cli's random choices.
    #[must_use]
    pub fn new(seed: Seed) -> Tools {
        Tools {
            seed,
            release: None,
            started: 0,
            tools: BTreeMap::new(),
            running: Vec::new(),
            keeps_journals: false,
        }
    }

    /// Makes new processes record their inputs, so that they can be copied while they run.
    pub fn keep_journals(&mut self) {
        self.keeps_journals = true;
    }

    /// Undoes [`Tools::keep_journals`], also for the running processes.
    pub fn drop_journals(&mut self) {
        self.keeps_journals = false;
        for tool in self.tools.values_mut() {
            tool.journal = None;
        }
    }

    pub(crate) fn duplicate(&self) -> Tools {
        Tools {
            tools: self.tools.iter().map(|(&no, tool)| (no, tool.duplicate())).collect(),
            running: self.running.clone(),
            ..*self
        }
    }

    /// Sets the redis-cli release for new processes. By default, a process has the same release as
    /// the first server it connects to.
    pub fn install(&mut self, release: Release) {
        self.release = Some(release);
    }

    fn tool(&self, tool: ToolNo) -> &Tool {
        &self.tools[&tool]
    }

    /// Applies a function to a tool, and removes it from the running list if it has terminated.
    fn update(&mut self, no: ToolNo, action: impl FnOnce(&mut Tool)) {
        let Some(tool) = self.tools.get_mut(&no) else { return };
        action(tool);
        if tool.has_terminated() {
            self.running.retain(|&other| other != no);
        }
    }

    pub fn start(&mut self, net: &mut dyn ToolTransport, invocation: Invocation) -> ToolNo {
        self.start_at(net, Site::Clients, invocation)
    }

    /// Starts a tool at the given site. A tool on a node's machine is affected by the same
    /// partitions as that node.
    pub fn start_at(
        &mut self,
        net: &mut dyn ToolTransport,
        site: Site,
        invocation: Invocation,
    ) -> ToolNo {
        let no = ToolNo(self.started);
        self.started += 1;
        let release =
            self.release.unwrap_or_else(|| net.release_at(first_contact(&invocation.words)));
        let journal = self.keeps_journals.then(|| Rc::new(Journal::new(&invocation)));
        let mut tool = Tool::new(no, self.seed, release, net.cluster_databases(), site, invocation);
        tool.journal = journal;

        self.tools.insert(no, tool);
        self.running.push(no);
        self.update(no, |tool| tool.launch(net));
        no
    }

    /// Returns an empty set whose tools do not reuse the numbers of these, because a copy of the
    /// world still has their connections.
    pub(crate) fn successor(&self) -> Tools {
        Tools { started: self.started, ..Tools::new(self.seed) }
    }

    /// Kills a tool if it is still running and discards its output. The `ToolNo` must not be used
    /// afterwards.
    pub fn forget(&mut self, net: &mut dyn ToolTransport, tool: ToolNo) {
        self.interrupt(net, tool);
        self.tools.remove(&tool);
    }

    #[must_use]
    pub fn status(&self, tool: ToolNo) -> Status {
        self.tool(tool).status()
    }

    /// Calls `inspect` with all of a tool's terminal output so far.
    pub fn printed<T>(&self, tool: ToolNo, inspect: impl FnOnce(&[Printed]) -> T) -> T {
        inspect(&self.tool(tool).mailbox().printed)
    }

    #[must_use]
    pub fn requests(&self, tool: ToolNo) -> u32 {
        self.tool(tool).requests()
    }

    #[must_use]
    pub fn last_sent(&self, tool: ToolNo) -> Option<&SentRequest> {
        self.tool(tool).last_sent()
    }

    /// Returns the operation that a tool is blocked on, or `None` if it is sleeping or has
    /// terminated.
    #[must_use]
    pub fn blocked_on(&self, tool: ToolNo) -> Option<BlockedOn> {
        self.tool(tool).blocked_on()
    }

    #[must_use]
    pub fn files(&self, tool: ToolNo) -> BTreeMap<String, Vec<u8>> {
        self.tool(tool).mailbox().files.clone()
    }

    /// Writes a line to a tool's stdin.
    pub fn type_line(&mut self, net: &mut dyn ToolTransport, tool: ToolNo, line: &str) {
        self.update(tool, |tool| {
            tool.mailbox().stdin.push_line(line);
            tool.advance(net);
        });
    }

    /// Closes a tool's stdin.
    pub fn end_input(&mut self, net: &mut dyn ToolTransport, tool: ToolNo) {
        self.update(tool, |tool| {
            tool.mailbox().stdin.end();
            tool.advance(net);
        });
    }

    /// Kills a tool and closes its connections.
    pub fn interrupt(&mut self, net: &mut dyn ToolTransport, tool: ToolNo) {
        self.update(tool, |tool| tool.interrupt(net));
    }

    #[must_use]
    pub fn any_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Returns the processes that have not terminated, in start order.
    #[must_use]
    pub fn running(&self) -> &[ToolNo] {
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
        self.running.iter().filter_map(|&tool| self.tool(tool).wakes_at()).min()
    }

    /// Delivers a connection event to a tool, which handles it on the next [`Tools::advance`].
    pub fn deliver(&mut self, tool: ToolNo, event: ClientNotification) {
        if let Some(tool) = self.tools.get_mut(&tool) {
            tool.deliver(event);
        }
    }

    /// Resumes every tool that is ready, in start order.
    pub fn advance(&mut self, net: &mut dyn ToolTransport) {
        self.running.retain(|no| {
            let Some(tool) = self.tools.get_mut(no) else { return false };
            tool.advance(net);
            !tool.has_terminated()
        });
    }
}

/// Returns the address of the first server that a tool connects to.
fn first_contact(words: &[String]) -> Option<SocketAddr> {
    initial_addresses(words).first().and_then(|contact| resolve(contact).ok()).map(SocketAddr::from)
}
