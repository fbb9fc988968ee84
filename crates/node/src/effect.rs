//! How a node touches the rest of the world: [`Input`] comes in, [`Effect`]s go out.
//!
//! A node has no other way to learn or to change anything. The engine calls
//! [`Node::handle`](crate::Node::handle) with one input at a time and then carries out the
//! effects in the order in which they were produced. Everything an effect sends leaves the process
//! after the config file that the same input made it write (§0.1.2).
//!
//! What is decided here: what can happen to a process, and what it can do. What must not be known here:
//! why it does it.

pub mod end;
pub mod memory;
pub mod notice;
pub(crate) mod unframe;

use std::sync::Arc;

use crate::Milestone;
use crate::table::Drawn;
use crate::table::PeerIx;
use crate::wire::packet::{Packet, PacketPool};
use crate::wire::replication::ReplMessage;
use sim_store::id::{Endpoint, Ids};
use sim_store::resp::{Args, Reply};
use sim_store::resp3::Frame;
use sim_store::text::file::FileText;
use sim_store::text::log::{Level, Role};
use sim_store::time::{Span, Wall};

pub use crate::wire::link::{LinkEnd, LinkId, LinkLoss};
pub use end::Exit;
pub use notice::Notice;

/// What can happen to a process.
#[derive(Debug)]
pub enum Input<'a> {
    /// The next stage of starting up is due (asked for with [`Effect::BootStepIn`]).
    BootStep,
    /// `serverCron` is due (§0.1.4).
    Tick,
    /// Nothing more is to be read in this pass after all.
    PassEnds,
    /// A bus link that I opened is established (§3.2).
    LinkUp(LinkEnd),
    /// A bus link could not be opened or was closed by the other side (§3.2, §3.6).
    LinkLost(LinkEnd, LinkLoss),
    /// A peer opened a bus link to me (§3.3).
    Accepted(LinkEnd),
    /// A packet came in on a bus link.
    Packet(LinkEnd, &'a Packet),
    /// The connection to my master's client port is established (A.7).
    ReplUp(LinkEnd),
    /// A replication link could not be opened or was closed by the other side; the links that I
    /// accepted, too.
    ReplLost(LinkEnd, LinkLoss),
    /// A node that may become my replica opened a connection to my client port.
    ReplAccepted(LinkEnd),
    /// A message came in on a replication link.
    ReplMessage(LinkEnd, ReplMessage),
    /// The child with this process id has ended ([`Effect::Fork`]).
    ChildExit(u32),
    /// The part of a data set of this number is written to its connections ([`Effect::Transfer`]).
    TransferDone(u32),
    /// Go on loading: what has come in since the last step is served ([`Effect::LoadFor`]).
    LoadStep,
    /// Nothing came in time on the connection that the process reads from
    /// ([`Effect::ReadFrom`]).
    ReadTimeout,
    /// A client that is about to be accepted has this port.
    ClientPort(LinkId, u16),
    /// A client opened a connection to me.
    ClientAccepted(LinkId),
    /// A client sent a command. Clients are known by the accepting end of their connection.
    Command(LinkId, Arc<Args>),
    /// A client closed its connection.
    ClientGone(LinkId),
    /// The synchronous call that the process waited for ([`Effect::Call`]) has ended.
    CallDone(CallResult),
    /// SIGTERM arrived (Appendix B.1).
    Terminate,
}

/// What has come of a synchronous call to another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallResult {
    /// The replies that came, in the order of the requests.
    pub replies: Vec<Reply>,
    /// Why there is not one for each request, if that is so.
    pub error: Option<CallError>,
}

/// Why a synchronous call to another server failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallError {
    /// No process listens there.
    Refused,
    /// The connection could not be opened in time, and nothing be written in the same time again.
    Connect,
    /// A reply did not come in time.
    Timeout,
    /// The connection was lost.
    Lost,
}

/// What a process does to the world outside.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Ask for an [`Input::BootStep`] after this much time.
    BootStepIn(Span),
    /// Open the ports: from now on connections are accepted and `serverCron` ticks.
    Listen,
    /// Open a bus link to an address; the answer is [`Input::LinkUp`] or [`Input::LinkLost`].
    Connect {
        /// The end that the opener holds from now on.
        link: LinkId,
        /// The peer that it is for; comes back in each [`LinkEnd`].
        peer: PeerIx,
        /// The address; its `cport` is dialled.
        to: Endpoint,
    },
    /// Append a packet to a link's output.
    Send(LinkId, Box<Packet>),
    /// Close a link.
    Close(LinkId),
    /// Close a link, and drop what it has not delivered yet.
    Abandon(LinkId),
    /// Open a replication link; the answer is [`Input::ReplUp`] or [`Input::ReplLost`].
    ReplConnect {
        /// The end that the opener holds from now on.
        link: LinkId,
        /// The address; its `port` is dialled.
        to: Endpoint,
    },
    /// Append a message to a replication link's output.
    ReplSend(LinkId, ReplMessage),
    /// Close a replication link.
    ReplClose(LinkId),
    /// Start a child process that runs for some time; its end is [`Input::ChildExit`].
    Fork {
        /// Its process id.
        pid: u32,
        /// How long it runs.
        runs: Span,
    },
    /// Write a part of a data set to connections, which takes some time; the end of it is
    /// [`Input::TransferDone`].
    Transfer {
        /// A number that the process has given to no other.
        number: u32,
        /// How long it takes.
        takes: Span,
    },
    /// Send a reply or an out-of-band message to a client.
    Frame(LinkId, Frame),
    /// Answer a client in RESP2. A node's frames take this form unless [`Outbox::frames`] is set.
    Reply(LinkId, Reply),
    /// Close a client's connection after what was sent to it.
    CloseClient(LinkId),
    /// Write a log line.
    Log {
        /// How important it is.
        level: Level,
        /// The letter before the date (§13.1).
        role: Role,
        /// The message.
        text: String,
    },
    /// Replace the contents of nodes.conf (§12.2).
    SaveConfig {
        /// The whole new text.
        text: FileText,
        /// Whether it must be on disk before anything else happens.
        fsync: bool,
    },
    /// This pass of the event loop ends, and another one begins at once: what is sent from now on is
    /// written to the sockets by itself.
    PassEnds,
    /// Sync the append-only file: nothing leaves the process before that is done (`appendfsync always`).
    SyncKeys,
    /// Block the process for some time (DEBUG SLEEP): it does nothing else meanwhile.
    Sleep(Span),
    /// Block the process for some time while it loads a part of a data set. Then what has come in
    /// meanwhile is served, and [`Input::LoadStep`] lets it go on; no cron runs in between.
    LoadFor(Span),
    /// Block the process until something comes in on this connection, and that alone is handed to
    /// it. Nothing within the time limit is [`Input::ReadTimeout`].
    ReadFrom(LinkId, Span),
    /// Connect to another server as a client, send these commands, and block until all are answered
    /// or the time is up (MIGRATE, §11.16). The result is [`Input::CallDone`].
    Call {
        /// The address; its `port` is dialled.
        to: Endpoint,
        /// The commands.
        requests: Vec<Args>,
        /// The time limit for connecting and for each answer.
        timeout: Span,
    },
    /// Something that an observer may want to know, with the reasons.
    Notice(Notice),
    /// An atomic migration of slots has got into this state, at which the process may be told to die.
    Milestone(Milestone),
    /// End the process.
    Exit(Exit),
}

impl Effect {
    /// Whether others get to know of it.
    #[must_use]
    pub fn leaves_the_process(&self) -> bool {
        matches!(
            self,
            Effect::Send(..) | Effect::ReplSend(..) | Effect::Frame(..) | Effect::Reply(..)
        )
    }
}

/// Where a node puts what it does, and the pools it takes from.
#[derive(Debug, Default)]
pub struct Outbox {
    /// What was done, in order.
    pub effects: Vec<Effect>,
    /// Whether the host accepts [`Effect::Frame`].
    pub frames: bool,
    /// Packets to reuse.
    pub packets: PacketPool,
    /// Connection numbers that are free again.
    pub free_connections: Vec<u32>,
    /// The first connection number never used.
    pub next_connection: u32,
    /// Working memory for choosing gossip, shared by all nodes because it holds nothing in between.
    pub drawn: Drawn,
    /// Working memory for the cron: the peers that it looks at.
    pub silent: Vec<PeerIx>,
    /// Which log lines are wanted; others are not even formatted.
    pub log_level: Option<Level>,
    /// Whether an observer wants to hear of turns.
    pub notices: bool,
    /// Whether an observer wants to hear of beliefs.
    pub beliefs: bool,
    /// How many have begun to listen to beliefs: each must be told everything first.
    pub audience: u32,
    /// Whether the node that handles something has told anything since this was last asked.
    pub has_told: bool,
    /// Whether the process has more to read in this pass of its event loop: what it does before it
    /// sleeps can wait (§0.1.1).
    pub reads_on: bool,
    /// Whether it has put that off.
    pub owes_rest: bool,
    /// The memory budget that all nodes share.
    pub memory: memory::MemoryLedger,
}

/// A copy knows which connection numbers are taken. Nothing was done in it yet, and it has no observers.
impl Clone for Outbox {
    fn clone(&self) -> Outbox {
        Outbox {
            free_connections: self.free_connections.clone(),
            next_connection: self.next_connection,
            reads_on: self.reads_on,
            owes_rest: self.owes_rest,
            audience: self.audience,
            memory: self.memory.clone(),
            ..Outbox::default()
        }
    }
}

impl Outbox {
    /// The opener's end of a new connection.
    ///
    /// # Panics
    /// With more than two billion connections open at once.
    pub fn new_link(&mut self) -> LinkId {
        let connection = self.free_connections.pop().unwrap_or_else(|| {
            let fresh = self.next_connection;
            self.next_connection += 1;
            fresh
        });
        // Numbers are used again, so this counts connections that are open, which all have a record.
        LinkId(connection.checked_mul(2).expect("fewer than 2^31 connections"))
    }

    /// Whether a log line of this level would be seen.
    #[must_use]
    pub fn logs(&self, level: Level) -> bool {
        self.log_level.is_some_and(|lowest| level >= lowest)
    }

    /// Reports a turn in the node's life, if there is an observer.
    pub fn notice(&mut self, notice: Notice) {
        if self.notices {
            self.tell(notice);
        }
    }

    /// Reports what the node has come to believe, if there is an observer.
    #[inline]
    pub fn belief(&mut self, belief: impl FnOnce() -> Notice) {
        if self.beliefs {
            self.tell(belief());
        }
    }

    fn tell(&mut self, notice: Notice) {
        self.has_told = true;
        self.effects.push(Effect::Notice(notice));
    }
}

/// Everything a node may use while it handles an input.
#[derive(Debug)]
pub struct Ctx<'a> {
    /// What its wall clock says.
    pub now: Wall,
    /// The shared table of ids and addresses.
    pub ids: &'a mut Ids,
    /// Where effects go.
    pub out: &'a mut Outbox,
}
