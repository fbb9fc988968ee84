//! The interface between a node and the engine: an [`Input`] goes in and [`Effect`]s come out.
//!
//! A node has no other access to the outside world. The engine calls
//! [`Node::handle`](crate::Node::handle) with one input at a time, then executes the effects in
//! order. If an input causes a config save, its outgoing messages leave only after the save
//! (§0.1.2).
//!
//! This module defines the inputs and effects but contains no protocol logic.

pub(crate) mod admission;
pub(crate) mod differences;
pub(crate) mod end;
pub(crate) mod exit_reason;
pub(crate) mod key_log;
pub(crate) mod memory;
pub(crate) mod notice;
pub(crate) mod prediction;
mod unmodelled;

use std::sync::Arc;

use crate::Milestone;
use crate::table::GossipScratch;
use crate::table::PeerIx;
use crate::wire::packet::{Packet, PacketPool};
use crate::wire::replication::ReplMessage;
use sim_core::resp3::Frame;
use sim_core::text::{FileText, Level, Role};
use sim_core::{Args, Endpoint, Ids, Reply, Span, Wall};

pub use crate::wire::link::{LinkEnd, LinkId, LinkLoss};
pub use differences::KnownDifference;
pub(crate) use differences::ReachedDifferences;
pub use end::Exit;
pub use notice::Notice;
pub use unmodelled::UnmodelledRequests;

/// An event that the engine delivers to a node.
#[derive(Debug)]
pub enum Input<'a> {
    /// The next startup stage is due, as requested by [`Effect::ScheduleBootStep`].
    BootStep,
    /// `serverCron` is due (§0.1.4).
    Tick,
    /// The end of the event loop iteration. There is no more input, so any postponed `beforeSleep`
    /// work must run now.
    EndOfIteration,
    /// An outbound bus link has been established (§3.2).
    LinkUp(LinkEnd),
    /// A bus link failed to connect or was closed by the peer (§3.2, §3.6).
    LinkLost(LinkEnd, LinkLoss),
    /// An inbound bus link has been accepted (§3.3).
    Accepted(LinkEnd),
    /// A packet arrived on a bus link.
    Packet(LinkEnd, &'a Packet),
    /// The connection to the master's client port has been established (A.7).
    ReplUp(LinkEnd),
    /// An inbound or outbound replication link failed to connect or was closed by the peer.
    ReplLost(LinkEnd, LinkLoss),
    /// A replica connected to the client port and has not sent PSYNC yet.
    ReplAccepted(LinkEnd),
    /// A message arrived on a replication link.
    ReplMessage(LinkEnd, ReplMessage),
    /// The child process with this PID has exited ([`Effect::Fork`]).
    ChildExit(u32),
    /// A dataset transfer has finished ([`Effect::Transfer`]). The value is the transfer number.
    TransferDone(u32),
    /// The current loading interval is over and pending events have been served
    /// ([`Effect::BlockOnLoad`]).
    LoadStep,
    /// A blocking read timed out ([`Effect::BlockOnRead`]).
    ReadTimeout,
    /// The source port of a client that is about to be accepted.
    ClientPort(LinkId, u16),
    /// A client connected.
    ClientAccepted(LinkId),
    /// A client sent a command. Clients are identified by the server's end of their connection.
    Command(LinkId, Arc<Args>),
    /// A client closed its connection.
    ClientClosed(LinkId),
    /// The synchronous call started by [`Effect::BlockingCall`] has finished.
    CallDone(CallResult),
    /// The process received SIGTERM (Appendix B.1).
    Terminate,
}

/// The result of a synchronous call to another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallResult {
    /// The replies received, in request order.
    pub replies: Vec<Reply>,
    /// The error that ended the call before all replies had arrived, if any.
    pub error: Option<CallError>,
}

/// The reason why a synchronous call to another server failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallError {
    /// The connection was refused.
    Refused,
    /// Both the connection attempt and the write that followed it timed out.
    Connect,
    /// A reply timed out.
    Timeout,
    ConnectionLost,
}

/// An action that a node asks the engine to perform.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Schedule an [`Input::BootStep`] after this delay.
    ScheduleBootStep(Span),
    /// Start listening for connections and running `serverCron`.
    Listen,
    /// Open a bus link. The result is [`Input::LinkUp`] or [`Input::LinkLost`].
    Connect {
        /// The local end of the new link.
        link: LinkId,
        /// The peer to associate with the link. It is passed back in every [`LinkEnd`].
        peer: PeerIx,
        /// The node to connect to. The connection goes to its bus port.
        to: Endpoint,
    },
    /// Dial some of the [parked](crate::Node::try_park_peers) peers.
    Redial {
        parked: u16,
        attempts: u16,
    },
    /// Queue a packet on a bus link.
    Send(LinkId, Box<Packet>),
    /// Queue the same packet on several bus links. It is stored only once.
    Broadcast(Box<[LinkId]>, Arc<Packet>),
    Close(LinkId),
    /// Close a bus link and discard any undelivered data.
    AbortLink(LinkId),
    /// Open a replication link. The result is [`Input::ReplUp`] or [`Input::ReplLost`].
    ReplConnect {
        /// The local end of the new link.
        link: LinkId,
        /// The server to connect to. The connection goes to its client port.
        to: Endpoint,
    },
    /// Queue a message on a replication link.
    ReplSend(LinkId, ReplMessage),
    /// Close a replication link.
    ReplClose(LinkId),
    /// Fork a child process. It exits after the duration `runs`, and the node then receives
    /// [`Input::ChildExit`].
    Fork {
        pid: u32,
        duration: Span,
    },
    /// Start sending part of a dataset. Completion is signalled by [`Input::TransferDone`].
    Transfer {
        /// A transfer number that is unique within the process.
        number: u32,
        duration: Span,
    },
    /// Send a reply or an out-of-band message to a client.
    Frame(LinkId, Frame),
    /// Close a client connection after flushing its output.
    CloseClient(LinkId),
    /// Write a log line.
    Log {
        level: Level,
        /// The role character that precedes the timestamp (§13.1).
        role: Role,
        text: String,
    },
    /// Replace the contents of `nodes.conf` (§12.2).
    SaveConfig {
        text: FileText,
        /// If true, the process blocks until the file has been synced.
        fsync: bool,
    },
    /// End this event loop iteration and start another immediately, so that later output goes out
    /// in a separate socket write.
    EndOfIteration,
    /// Fsync the append-only file before any output leaves the process (`appendfsync always`).
    FsyncAof,
    /// Reports that a slow disk delays an fsync. This effect does not block the process.
    SlowSync,
    /// Give a synced RDB file its final name, by calling [`Node::finish_rdb_rename`](crate::Node).
    RenameRdb,
    /// Like `SaveConfig`, but takes no time unless it syncs a slow disk.
    SaveConfigInstantly {
        text: FileText,
        fsync: bool,
    },
    /// Block the process for the given time (`DEBUG SLEEP`).
    Sleep(Span),
    /// Block the process while it loads part of a dataset. Pending events are then served, without
    /// running the cron, and [`Input::LoadStep`] resumes the load.
    BlockOnLoad(Span),
    /// Block the process until data arrives on this connection. No other connections are served in
    /// the meantime. If the timeout expires, the node receives [`Input::ReadTimeout`].
    BlockOnRead(LinkId, Span),
    /// Connect to another server, send commands and block until all replies arrive or a timeout
    /// expires (`MIGRATE`, §11.16). The result is [`Input::CallDone`].
    BlockingCall {
        /// The server to connect to. The connection goes to its client port.
        to: Endpoint,
        requests: Vec<Args>,
        /// The timeout for the connection attempt and for each reply.
        timeout: Span,
    },
    /// Report a decision or a view change to observers.
    Notice(Notice),
    /// Report the new state of an atomic slot migration, so that a scenario can inject a crash at
    /// that point.
    MigrationMilestone(Milestone),
    /// Report to observers that the node treats commands differently from now on.
    Admission(Box<admission::Admission>),
    /// Report to observers that a client's current command has changed the dataset.
    WriteApplied {
        client: LinkId,
        /// The replication offset after the change.
        offset: u64,
    },
    /// Report to observers the effect that a client's current command is about to have.
    WritePredicted(LinkId, Box<prediction::PredictedWrite>),
    Exit(Exit),
}

impl Effect {
    /// Returns true if the effect sends data to another node or a client.
    #[must_use]
    pub fn is_output(&self) -> bool {
        matches!(
            self,
            Effect::Send(..) | Effect::Broadcast(..) | Effect::ReplSend(..) | Effect::Frame(..)
        )
    }
}

/// Collects a node's effects, and holds the pools and scratch buffers shared by all nodes.
#[derive(Debug, Default)]
pub struct Outbox {
    /// The effects produced so far, in order.
    pub effects: Vec<Effect>,
    /// Recycled packets.
    pub packets: PacketPool,
    /// Connection numbers available for reuse.
    pub free_connections: Vec<u32>,
    /// The lowest connection number that has never been used.
    pub next_connection: u32,
    /// The gossip scratch space, used to select entries. It holds no state between calls, so all
    /// nodes share it.
    pub gossip_scratch: GossipScratch,
    /// The peers to check: scratch space for the cron.
    pub cron_scratch: Vec<PeerIx>,
    /// The lowest log level requested by any observer. Lines below this level are never formatted.
    pub log_level: Option<Level>,
    /// True if an observer wants event notices.
    pub wants_notices: bool,
    /// The view subscription: true if an observer wants view notices.
    pub wants_views: bool,
    /// True if an observer wants [`Effect::WriteApplied`].
    pub wants_writes: bool,
    /// The commands for which an observer wants [`Effect::WritePredicted`].
    pub predictions: prediction::PredictionRequests,
    /// The number of view observers attached so far. Every node republishes its full view when this
    /// changes.
    pub view_observers: u32,
    /// Notice emitted: true if the current node has emitted one since this was last cleared.
    pub has_notice: bool,
    /// Input pending: true if this event loop iteration has more input, so that the `beforeSleep`
    /// work can be postponed (§0.1.1).
    pub has_pending_input: bool,
    /// Postponed work: true if the node still has to run `beforeSleep`.
    pub before_sleep_pending: bool,
    /// The memory budget that all nodes share.
    pub memory: memory::MemoryLedger,
    /// The requests to any node for features that are not modelled.
    pub unmodelled: UnmodelledRequests,
    pub known_differences: ReachedDifferences,
    /// The keys that the current node has removed.
    pub key_log: key_log::KeyLog,
}

/// A clone keeps the connection numbers and the ledgers, but has no pending effects and no
/// observers.
impl Clone for Outbox {
    fn clone(&self) -> Outbox {
        Outbox {
            free_connections: self.free_connections.clone(),
            next_connection: self.next_connection,
            has_pending_input: self.has_pending_input,
            before_sleep_pending: self.before_sleep_pending,
            view_observers: self.view_observers,
            memory: self.memory.clone(),
            unmodelled: self.unmodelled.clone(),
            known_differences: self.known_differences.clone(),
            ..Outbox::default()
        }
    }
}

impl Outbox {
    /// Allocates a connection and returns the initiator's end.
    ///
    /// # Panics
    /// Panics if more than 2^31 connections are open at once.
    pub fn new_link(&mut self) -> LinkId {
        let connection = self.free_connections.pop().unwrap_or_else(|| {
            let fresh = self.next_connection;
            self.next_connection += 1;
            fresh
        });
        // Numbers are reused, so an overflow would need 2^31 connections to be open at the same
        // time.
        LinkId(connection.checked_mul(2).expect("too many open connections"))
    }

    /// Returns true if an observer wants log lines at this level.
    #[must_use]
    pub(crate) fn is_log_enabled(&self, level: Level) -> bool {
        self.log_level.is_some_and(|lowest| level >= lowest)
    }

    /// Emits an event notice if there is an observer.
    pub(crate) fn notice(&mut self, notice: Notice) {
        if self.wants_notices {
            self.push_notice(notice);
        }
    }

    /// Builds and emits a view notice if any observer has subscribed to them.
    #[inline]
    pub(crate) fn view_notice(&mut self, view_notice: impl FnOnce() -> Notice) {
        if self.wants_views {
            self.push_notice(view_notice());
        }
    }

    fn push_notice(&mut self, notice: Notice) {
        self.has_notice = true;
        self.effects.push(Effect::Notice(notice));
    }
}

/// The context in which a node handles an input.
#[derive(Debug)]
pub struct Ctx<'a> {
    /// The node's wall-clock time.
    pub now: Wall,
    /// The interned node IDs and addresses, shared by all nodes.
    pub ids: &'a mut Ids,
    pub out: &'a mut Outbox,
}
