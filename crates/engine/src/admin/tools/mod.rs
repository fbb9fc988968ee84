//! Concurrent `redis-cli` processes running against a simulated cluster.
//!
//! Only a tool's requests and sleeps take virtual time. Like other clients, tools run outside the
//! simulated machines. A [`Stage`](crate::stage::Stage) advances them together with the world and
//! delivers their connection events.

mod alone;
mod desk;
mod directories;
mod keepalive;
mod sent;
mod stdin;
mod tool;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU32;

use crate::admin::{Address, ExitCode, Shell, Stuck, contacts};
use crate::network::{NodeNo, Site};
pub use crate::world::ToolNo;
use crate::world::{News, Program, World};
pub use sent::SentRequest;
use sim_store::rng::Seed;
use sim_store::rules::Version;
use sim_store::rules::version::Release;
use sim_store::time::Time;
use tool::Tool;
pub use tool::resolve;

/// The arguments and environment for starting `redis-cli`.
#[derive(Debug, Clone, Default)]
pub struct Invocation {
    /// The arguments, excluding the program name.
    pub words: Vec<String>,
    pub shell: Shell,
    /// The lines that are already available on stdin at startup.
    pub typed: Vec<String>,
    /// Kills the process with SIGKILL right after it sends this many commands. The server still
    /// receives the last command, and then sees all of the process's connections close. Connects
    /// and sleeps are not counted, matching wire captures.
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
    Asks {
        question: String,
    },
    /// The process exited.
    Ended(ExitCode),
    /// The process was interrupted, or killed on reaching its request limit.
    Interrupted,
    /// The process reached behaviour that is not simulated.
    Stuck(Stuck),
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
pub enum Awaited {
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
    /// The release to use for new tools, or `None` to match the server.
    release: Option<Release>,
    started: usize,
    tools: BTreeMap<ToolNo, Tool>,
    /// The tools that are still running, in start order.
    at_work: Vec<ToolNo>,
}

impl Tools {
    /// Creates an empty set. The seed drives redis-cli's random choices.
    #[must_use]
    pub fn new(seed: Seed) -> Tools {
        Tools { seed, release: None, started: 0, tools: BTreeMap::new(), at_work: Vec::new() }
    }

    /// Sets the release for new tools. By default, a tool matches the first server it connects to.
    pub fn install(&mut self, release: Release) {
        self.release = Some(release);
    }

    fn tool(&self, tool: ToolNo) -> &Tool {
        &self.tools[&tool]
    }

    /// Applies a function to a tool, and removes it from the running list if it has terminated.
    fn touch(&mut self, no: ToolNo, what: impl FnOnce(&mut Tool)) {
        let Some(tool) = self.tools.get_mut(&no) else { return };
        what(tool);
        if tool.is_over() {
            self.at_work.retain(|&other| other != no);
        }
    }

    pub fn start<P: Program>(&mut self, world: &mut World<P>, invocation: Invocation) -> ToolNo {
        self.start_at(world, Site::Clients, invocation)
    }

    /// Starts a tool at the given site. A tool on a node's machine is affected by the same
    /// partitions as that node.
    pub fn start_at<P: Program>(
        &mut self,
        world: &mut World<P>,
        site: Site,
        invocation: Invocation,
    ) -> ToolNo {
        let no = ToolNo(self.started);
        self.started += 1;
        let release = self.release.unwrap_or_else(|| release_beside(world, &invocation.words));
        self.tools.insert(no, Tool::new(no, (self.seed, release), site, invocation));
        self.at_work.push(no);
        self.touch(no, |tool| tool.launch(world));
        no
    }

    /// Kills a tool if it is still running and discards its output. Its number becomes invalid.
    pub fn forget<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo) {
        self.interrupt(world, tool);
        self.tools.remove(&tool);
    }

    #[must_use]
    pub fn status(&self, tool: ToolNo) -> Status {
        self.tool(tool).status()
    }

    /// Calls `look` with all of a tool's terminal output so far.
    pub fn printed<T>(&self, tool: ToolNo, look: impl FnOnce(&[Printed]) -> T) -> T {
        look(&self.tool(tool).desk().printed)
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
    pub fn awaited(&self, tool: ToolNo) -> Option<Awaited> {
        self.tool(tool).awaited()
    }

    #[must_use]
    pub fn files(&self, tool: ToolNo) -> BTreeMap<String, Vec<u8>> {
        self.tool(tool).desk().files.clone()
    }

    /// Writes a line to a tool's stdin.
    pub fn type_line<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo, line: &str) {
        self.touch(tool, |tool| {
            tool.desk().stdin.push_line(line);
            tool.advance(world);
        });
    }

    /// Closes a tool's stdin.
    pub fn end_input<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo) {
        self.touch(tool, |tool| {
            tool.desk().stdin.end();
            tool.advance(world);
        });
    }

    /// Kills a tool and closes its connections.
    pub fn interrupt<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo) {
        self.touch(tool, |tool| tool.interrupt(world));
    }

    #[must_use]
    pub fn are_at_work(&self) -> bool {
        !self.at_work.is_empty()
    }

    /// Returns true if every running tool is waiting for a cluster to join.
    #[must_use]
    pub(crate) fn only_await_joins(&self) -> bool {
        self.at_work.iter().all(|&tool| self.awaited(tool) == Some(Awaited::Join))
    }

    /// Returns the earliest time at which a tool's timer fires.
    #[must_use]
    pub fn next_wake(&self) -> Option<Time> {
        self.at_work.iter().filter_map(|&tool| self.tool(tool).wakes_at()).min()
    }

    /// Delivers a connection event to a tool, which handles it on the next [`Tools::advance`].
    pub(crate) fn hear(&mut self, tool: ToolNo, news: News) {
        if let Some(tool) = self.tools.get_mut(&tool) {
            tool.hear(news);
        }
    }

    /// Resumes every tool that is ready, in start order.
    pub(crate) fn advance<P: Program>(&mut self, world: &mut World<P>) {
        let Tools { tools, at_work, .. } = self;
        at_work.retain(|no| {
            tools.get_mut(no).is_some_and(|tool| {
                tool.advance(world);
                !tool.is_over()
            })
        });
    }
}

/// Returns the release of the first server that a tool connects to, falling back to node 0.
fn release_beside<P: Program>(world: &World<P>, words: &[String]) -> Release {
    let contact = contacts(words).first().and_then(|contact| resolve(contact).ok());
    let contact = contact.map(SocketAddr::from);
    let mut nodes = (0..world.node_count() as u32).map(NodeNo);
    let node = nodes.find(|node| contact == Some(world.address(*node))).unwrap_or(NodeNo(0));
    let version = world.node_setup(node).map_or(Version::default(), |setup| setup.config.version);
    version.release()
}
