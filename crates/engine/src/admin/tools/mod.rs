//! `redis-cli` at work on a virtual cluster: any number of runs at the same time.
//!
//! A tool itself takes no time; what takes time are its requests and its sleeps. Like clients, tools live outside
//! the simulated machines. A [`Stage`](crate::stage::Stage) lets time pass for them and the world, and tells them what
//! their clients experience.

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

/// How `redis-cli` is started.
#[derive(Debug, Clone, Default)]
pub struct Invocation {
    /// The words behind the program's name.
    pub words: Vec<String>,
    /// What it finds around it.
    pub shell: Shell,
    /// What is typed, or waits in the pipe, from the start.
    pub typed: Vec<String>,
    /// The tool is killed (SIGKILL) as soon as it has sent its request of this number. It reads no
    /// reply to it; the server still gets it, and behind it the end of the connection, as of every
    /// other connection that was open. What counts is what recordings of the wire list: every
    /// command, and neither connections nor sleeps.
    pub dies_after: Option<NonZeroU32>,
}

/// A piece of what can be seen at a tool's terminal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Printed {
    /// When it appeared.
    pub at: Time,
    /// Where it came from.
    pub source: TextSource,
    /// The bytes.
    pub text: Vec<u8>,
}

/// Where text at a terminal comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextSource {
    /// The tool's standard output.
    Stdout,
    /// The tool's standard error.
    Stderr,
    /// The person in front of it.
    Typed,
}

/// Where a tool stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// It waits for a server or sleeps.
    Running,
    /// It waits for a line to be typed.
    Asks {
        /// The question, or the prompt.
        question: String,
    },
    /// It ended by itself.
    Ended(ExitCode),
    /// It was interrupted, or killed after as many requests as it was to send.
    Interrupted,
    /// It has got to something that cannot be simulated.
    Stuck(Stuck),
}

impl Status {
    /// Whether anything may still come of it.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        matches!(self, Status::Running | Status::Asks { .. })
    }
}

/// What keeps a running tool from going on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Awaited {
    /// A server has not accepted its connection.
    Connection(Address),
    /// This was not answered.
    Reply(SentRequest),
    /// The nodes of a cluster have not found each other.
    Join,
}

/// All tools that were started and not forgotten.
#[derive(Debug)]
pub struct Tools {
    seed: Seed,
    /// The release of the tools, if they do not have that of the servers.
    release: Option<Release>,
    started: usize,
    tools: BTreeMap<ToolNo, Tool>,
    /// Those that are not over, in the order of their start: nothing that happens concerns the others.
    at_work: Vec<ToolNo>,
}

impl Tools {
    /// No tools yet. The seed decides what the tools leave to chance.
    #[must_use]
    pub fn new(seed: Seed) -> Tools {
        Tools { seed, release: None, started: 0, tools: BTreeMap::new(), at_work: Vec::new() }
    }

    /// From now on, tools have this release and not that of the server which they talk to first.
    pub fn install(&mut self, release: Release) {
        self.release = Some(release);
    }

    fn tool(&self, tool: ToolNo) -> &Tool {
        &self.tools[&tool]
    }

    /// Lets something happen to a tool, which may be over then.
    fn touch(&mut self, no: ToolNo, what: impl FnOnce(&mut Tool)) {
        let Some(tool) = self.tools.get_mut(&no) else { return };
        what(tool);
        if tool.is_over() {
            self.at_work.retain(|&other| other != no);
        }
    }

    /// Starts a tool.
    pub fn start<P: Program>(&mut self, world: &mut World<P>, invocation: Invocation) -> ToolNo {
        self.start_at(world, Site::Clients, invocation)
    }

    /// Starts a tool at a place. Beside a node, what cuts the node off cuts it off, too.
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

    /// Forgets a tool that is over, with all that it has printed. One that is not is killed. Its
    /// number means nothing from now on.
    pub fn forget<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo) {
        self.interrupt(world, tool);
        self.tools.remove(&tool);
    }

    /// Where a tool stands.
    #[must_use]
    pub fn status(&self, tool: ToolNo) -> Status {
        self.tool(tool).status()
    }

    /// What can be seen at a tool's terminal, from its start.
    pub fn printed<T>(&self, tool: ToolNo, look: impl FnOnce(&[Printed]) -> T) -> T {
        look(&self.tool(tool).desk().printed)
    }

    /// How many requests a tool has sent.
    #[must_use]
    pub fn requests(&self, tool: ToolNo) -> u32 {
        self.tool(tool).requests()
    }

    /// What a tool has sent last.
    #[must_use]
    pub fn last_sent(&self, tool: ToolNo) -> Option<&SentRequest> {
        self.tool(tool).last_sent()
    }

    /// What a tool waits for, unless it is over or only takes a pause.
    #[must_use]
    pub fn awaited(&self, tool: ToolNo) -> Option<Awaited> {
        self.tool(tool).awaited()
    }

    /// The files that a tool has written.
    #[must_use]
    pub fn files(&self, tool: ToolNo) -> BTreeMap<String, Vec<u8>> {
        self.tool(tool).desk().files.clone()
    }

    /// Types a line at a tool's terminal, or writes one into its pipe.
    pub fn type_line<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo, line: &str) {
        self.touch(tool, |tool| {
            tool.desk().stdin.push_line(line);
            tool.advance(world);
        });
    }

    /// Nothing more will be typed: `^D`, or the pipe is closed.
    pub fn end_input<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo) {
        self.touch(tool, |tool| {
            tool.desk().stdin.end();
            tool.advance(world);
        });
    }

    /// Kills a tool where it stands. Its connections are closed.
    pub fn interrupt<P: Program>(&mut self, world: &mut World<P>, tool: ToolNo) {
        self.touch(tool, |tool| tool.interrupt(world));
    }

    /// Whether any tool is not over.
    #[must_use]
    pub fn are_at_work(&self) -> bool {
        !self.at_work.is_empty()
    }

    /// Whether each tool that is not over waits until the nodes of a cluster have found each other.
    #[must_use]
    pub(crate) fn only_await_joins(&self) -> bool {
        self.at_work.iter().all(|&tool| self.awaited(tool) == Some(Awaited::Join))
    }

    /// When the first tool goes on, whatever else happens.
    #[must_use]
    pub fn next_wake(&self) -> Option<Time> {
        self.at_work.iter().filter_map(|&tool| self.tool(tool).wakes_at()).min()
    }

    /// Tells a tool what a client of it has experienced. It acts on that as soon as the tools
    /// [go on](Tools::advance).
    pub(crate) fn hear(&mut self, tool: ToolNo, news: News) {
        if let Some(tool) = self.tools.get_mut(&tool) {
            tool.hear(news);
        }
    }

    /// Lets those tools go on that have what they wait for, in the order of their start.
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

/// The release of the server that a tool talks to first, or of the first server if it talks to none.
fn release_beside<P: Program>(world: &World<P>, words: &[String]) -> Release {
    let contact = contacts(words).first().and_then(|contact| resolve(contact).ok());
    let contact = contact.map(SocketAddr::from);
    let mut nodes = (0..world.node_count() as u32).map(NodeNo);
    let node = nodes.find(|node| contact == Some(world.address(*node))).unwrap_or(NodeNo(0));
    let version = world.node_setup(node).map_or(Version::default(), |setup| setup.config.version);
    version.release()
}
