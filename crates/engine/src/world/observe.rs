//! Observation of a run through a stream of typed records.
//!
//! | Question | Source |
//! |---|---|
//! | What happened, and when? | The [`WorldRecord`]s selected by [`Subscription`]. |
//! | Why did it happen? | [`WorldRecord::cause`], which links each event to the one that triggered it. The chain ends at a fault, an external action or a cron tick. |
//! | On what evidence? | [`Notice`]s, which carry details such as timeouts, failure reporters and votes. |
//! | How does each node see its peers? | A [`View`](crate::world::View), which is built from the records. |
//!
//! *Architecture invariant:* observers cannot affect the simulation, so a run has the same
//! fingerprint with or without them. Records that no observer subscribes to are never built.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use crate::network::message::LinkKind;
use crate::network::{NodeNo, Site};
use crate::world::clients::{ClientEvent, ClientNo};
use crate::world::data::KeyLedger;
pub(crate) use crate::world::fault::Fault;
use crate::world::interception::{Interception, MessageFilter};
use crate::world::queue::EventId;
use crate::world::traffic::TrafficRecord;
use sim_core::text::{Level, Role};
use sim_core::{Args, Ids, Reply, Span, Time, Wall};
use sim_node::config::Mode;
use sim_node::{Admission, Exit, LinkId, LinkLoss, Notice, Packet};

/// A subscriber to simulation records.
pub trait Observer {
    /// Returns the record categories to subscribe to. This is only read at registration, and by
    /// [`refresh_log_level`](crate::world::World::refresh_log_level).
    fn subscription(&self) -> Subscription;

    /// Handles one record from a subscribed category.
    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids);

    /// Returns true if the world should keep the [record of data](crate::world::data). This is only
    /// read at registration.
    fn wants_data_record(&self) -> bool {
        false
    }

    /// Returns true if the effect of the command in the last [`RecordPayload::ClientCommand`] should
    /// be measured and reported as [`TrafficRecord::WritePredicted`].
    fn wants_predicted_write(&self) -> bool {
        false
    }
}

/// Lets the caller keep a handle to an observer after registering it.
impl<T: Observer> Observer for Rc<RefCell<T>> {
    fn subscription(&self) -> Subscription {
        self.borrow().subscription()
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.borrow_mut().record(record, ids);
    }

    fn wants_data_record(&self) -> bool {
        self.borrow().wants_data_record()
    }

    fn wants_predicted_write(&self) -> bool {
        self.borrow().wants_predicted_write()
    }
}

/// The record categories that an observer subscribes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Subscription {
    /// The minimum level of log lines, or `None` to disable logging.
    pub log: Option<Level>,
    /// Sent, delivered and lost bus packets.
    pub packets: bool,
    /// Bus links opening and closing.
    pub links: bool,
    /// Process lifecycle events, injected faults and intercepted messages.
    pub faults: bool,
    /// [Notices](Notice) of protocol events, excluding view changes.
    pub notices: bool,
    /// The view subscription: changes to each node's view of roles, slots, epochs and failures.
    /// These are very frequent in a large cluster. An observer added mid-run receives each node's
    /// full view the next time that node runs.
    pub views: bool,
    /// Client commands and replies, on both the client and the server side.
    pub commands: bool,
    /// The error replies among those records.
    pub errors: bool,
    /// Changes to keys. This needs the [record of data](Observer::wants_data_record).
    pub keys: bool,
    /// Saves of nodes.conf.
    pub disk: bool,
}

impl Subscription {
    /// Subscribes to every category, with log lines at `log` and above.
    #[must_use]
    pub const fn all(log: Level) -> Subscription {
        Subscription {
            log: Some(log),
            packets: true,
            links: true,
            faults: true,
            notices: true,
            views: true,
            commands: true,
            errors: true,
            keys: true,
            disk: true,
        }
    }

    /// Returns the union of two subscriptions.
    #[must_use]
    pub fn union(self, other: Subscription) -> Subscription {
        Subscription {
            log: match (self.log, other.log) {
                (Some(a), Some(b)) => Some(a.min(b)),
                (a, b) => a.or(b),
            },
            packets: self.packets || other.packets,
            links: self.links || other.links,
            faults: self.faults || other.faults,
            notices: self.notices || other.notices,
            views: self.views || other.views,
            commands: self.commands || other.commands,
            errors: self.errors || other.errors,
            keys: self.keys || other.keys,
            disk: self.disk || other.disk,
        }
    }

    /// Returns true if this subscription includes the record.
    pub fn covers(&self, payload: &RecordPayload<'_>) -> bool {
        match payload {
            RecordPayload::Log { level, .. } => self.log.is_some_and(|lowest| *level >= lowest),
            RecordPayload::Sent { .. }
            | RecordPayload::Delivered { .. }
            | RecordPayload::Lost { .. } => self.packets,
            RecordPayload::Connecting { .. }
            | RecordPayload::LinkUp { .. }
            | RecordPayload::LinkDown { .. } => self.links,
            RecordPayload::Started { .. }
            | RecordPayload::Crashed { .. }
            | RecordPayload::Exited { .. }
            | RecordPayload::Fault(_)
            | RecordPayload::Intercepted(..) => self.faults,
            RecordPayload::Notice { notice, .. } if notice.is_view_notice() => self.views,
            RecordPayload::Notice { .. } => self.notices,
            RecordPayload::Reply { reply, .. } => {
                self.commands || (self.errors && reply.error().is_some())
            }
            RecordPayload::KeyChanged { .. } => self.keys,
            RecordPayload::Command { .. }
            | RecordPayload::ClientConnecting { .. }
            | RecordPayload::ClientCommand { .. }
            | RecordPayload::Traffic(_)
            | RecordPayload::ClientEvent { .. } => self.commands,
            RecordPayload::Service(..) => self.views,
            RecordPayload::ConfigSaved { .. } => self.disk,
        }
    }
}

/// A single observation from a simulation.
#[derive(Debug, Clone, Copy)]
pub struct WorldRecord<'a> {
    /// The virtual time of the record.
    pub at: Time,
    /// The record's wall-clock time, without any clock skew.
    pub wall: Wall,
    /// The event that produced the record.
    pub event: EventId,
    /// The event that caused `event`, or [`EventId::EXTERNAL`] if there is none. Kernel activity
    /// such as retransmission is skipped, so a cause is always an action by a process, a client or
    /// an external actor.
    pub cause: EventId,
    /// The contents of the record.
    pub payload: RecordPayload<'a>,
}

/// The payload of a [`WorldRecord`].
#[derive(Debug, Clone, Copy)]
pub enum RecordPayload<'a> {
    /// A process wrote a log line.
    Log {
        node: NodeNo,
        pid: u32,
        /// The node's local wall-clock time.
        wall: Wall,
        level: Level,
        /// The role character in the log line's prefix.
        role: Role,
        text: &'a str,
    },
    /// A node wrote a packet to a bus link.
    Sent {
        /// The sender's end of the link.
        link: LinkId,
        from: NodeNo,
        to: Option<Site>,
        packet: &'a Packet,
    },
    /// A node read a packet. The record's cause is the event that sent it.
    Delivered {
        /// The receiver's end of the link.
        link: LinkId,
        from: Option<Site>,
        to: NodeNo,
        packet: &'a Packet,
    },
    /// A packet was dropped before being read.
    Lost {
        /// The sender's end of the link.
        link: LinkId,
        packet: &'a Packet,
    },
    /// A node started opening a bus link.
    Connecting {
        /// The connecting node's end of the link.
        link: LinkId,
        from: NodeNo,
        /// The destination, or `None` if no node has that address.
        to: Option<Site>,
    },
    /// A node's outbound bus link was established.
    LinkUp {
        /// The connecting node's end of the link.
        link: LinkId,
        from: NodeNo,
        to: Option<Site>,
    },
    /// A node closed a bus link or detected that it was lost.
    LinkDown {
        link: LinkId,
        node: NodeNo,
        /// The reason for the loss, or `None` if the node closed the link itself.
        loss: Option<LinkLoss>,
    },
    /// A process started.
    Started {
        node: NodeNo,
        mode: Mode,
        pid: u32,
        /// The number of times this node has been started before.
        incarnation: u32,
    },
    /// A process received SIGSEGV, either as a fault or from `DEBUG SEGFAULT`, and stopped
    /// responding.
    Crashed { node: NodeNo },
    /// A process exited.
    Exited {
        node: NodeNo,
        pid: u32,
        /// The exit reason, or `None` if the process was killed.
        exit: Option<Exit>,
        reason: Option<&'a sim_node::ExitReason>,
    },
    /// A fault was applied.
    Fault(&'a Fault),
    /// A message matched an interception rule.
    Intercepted(MessageFilter, Interception),
    /// A node reported a protocol event or a view change.
    Notice { node: NodeNo, notice: Notice },
    /// A node received a command.
    Command {
        node: NodeNo,
        /// The server's end of the connection.
        client: LinkId,
        kind: LinkKind,
        args: &'a Args,
    },
    /// A node sent a reply.
    Reply {
        node: NodeNo,
        /// The server's end of the connection.
        client: LinkId,
        reply: &'a Reply,
    },
    /// A running node has written or removed a key. Loading a file is not reported.
    KeyChanged {
        node: NodeNo,
        /// `None` if the whole dataset was replaced.
        key: Option<&'a [u8]>,
    },
    /// A client started connecting.
    ClientConnecting { client: ClientNo, to: SocketAddr },
    /// A client sent a command. The record's cause is the event that the client was reacting to.
    ClientCommand { client: ClientNo, args: &'a Args },
    /// A client event: a client received a reply, or the state of its connection changed. The
    /// record's cause is the event that sent the message.
    ClientEvent { client: ClientNo, event: &'a ClientEvent },
    /// A detail that the audit of client traffic needs.
    Traffic(TrafficRecord<'a>),
    /// A node changed its treatment of clients.
    Service(NodeNo, ServiceUpdate<'a>),
    /// A node wrote its nodes.conf.
    ConfigSaved {
        node: NodeNo,
        /// Whether the write is followed by an `fsync`.
        fsync: bool,
        /// The duration of the write, including any `fsync`.
        duration: Span,
    },
}

/// The shortest stall that counts as an outage. Even a healthy node delays its replies while it
/// saves nodes.conf or migrates a key.
pub const LONG_STALL: Span = Span::millis(100);

/// A change in a node's treatment of clients.
#[derive(Debug, Clone, Copy)]
pub enum ServiceUpdate<'a> {
    Admission(&'a Admission),
    /// The process stops reading commands. A stall that is known to be shorter than [`LONG_STALL`]
    /// need not be reported.
    Blocked,
    Unblocked,
    /// A real server could not be tested, so its admission reflects only its cluster state.
    Unobservable,
}

/// The observers registered with a world.
#[derive(Default)]
pub(crate) struct Observers {
    all: Vec<(Subscription, Box<dyn Observer>)>,
    /// The union of all subscriptions.
    pub(crate) subscription: Subscription,
    pub(super) ledger: Option<Box<KeyLedger>>,
}

/// Observers are not cloned, so a cloned world starts with none.
impl Clone for Observers {
    fn clone(&self) -> Observers {
        Observers::default()
    }
}

impl std::fmt::Debug for Observers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Observers").field("wants", &self.subscription).finish_non_exhaustive()
    }
}

impl Observers {
    pub(crate) fn add(&mut self, observer: Box<dyn Observer>) {
        let subscription = observer.subscription();
        self.subscription = self.subscription.union(subscription);
        if observer.wants_data_record() {
            self.ledger.get_or_insert_default();
        }
        self.all.push((subscription, observer));
    }

    pub(super) fn refresh_log_level(&mut self) {
        for (subscription, observer) in &mut self.all {
            subscription.log = observer.subscription().log;
        }
        self.subscription.log =
            self.all.iter().filter_map(|(subscription, _)| subscription.log).min();
    }

    pub(super) fn wants_predicted_write(&self) -> bool {
        self.all.iter().any(|(_, observer)| observer.wants_predicted_write())
    }

    pub(crate) fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        for (subscription, observer) in &mut self.all {
            if subscription.covers(&record.payload) {
                observer.record(record, ids);
            }
        }
    }
}
