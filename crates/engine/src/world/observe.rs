//! Watching a run: a stream of typed records that observers subscribe to.
//!
//! | to know | take |
//! |---|---|
//! | what happened, and when | [`Record`]s, of the kinds that [`Wants`] names |
//! | why | [`Record::cause`]: the event that led to this one. What was recorded during that event comes next in the chain, and so on, through messages, redis-cli and other clients, back to a fault, to something from outside, or to the cron of a node |
//! | on what evidence | [`Notice`]s: how long a node was silent, the nodes that reported it, the masters that voted, which number was compared with which limit |
//! | what each node believes of the others | a [`View`](crate::world::View), which is kept up to date from records |
//!
//! *Architecture invariant:* nothing that looks can change what happens. An observer gets references and gives
//! nothing back; a run has the same fingerprint with and without it. What no observer wants is not even put together.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use crate::network::message::Kind;
use crate::network::{NodeNo, Site};
use crate::world::clients::{ClientEvent, ClientNo};
pub use crate::world::fault::Fault;
use crate::world::queue::EventId;
use crate::world::traps::{MessageFilter, Trap};
use sim_node::config::Mode;
use sim_node::effect::{Exit, LinkId, LinkLoss, Notice};
use sim_node::wire::packet::Packet;
use sim_store::id::Ids;
use sim_store::resp::{Args, Reply};
use sim_store::text::log::{Level, Role};
use sim_store::time::{Span, Time, Wall};

/// Watches a world.
pub trait Observer {
    /// What it wants to see; asked once.
    fn wants(&self) -> Wants;

    /// Something happened that it wants to see.
    fn record(&mut self, record: &Record<'_>, ids: &Ids);
}

/// An observer may share its notes with others, which read them while the world owns the observer.
impl<T: Observer> Observer for Rc<RefCell<T>> {
    fn wants(&self) -> Wants {
        self.borrow().wants()
    }

    fn record(&mut self, record: &Record<'_>, ids: &Ids) {
        self.borrow_mut().record(record, ids);
    }
}

/// What an observer wants to see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Wants {
    /// Log lines from this level up.
    pub log: Option<Level>,
    /// Packets sent, delivered and lost.
    pub packets: bool,
    /// Bus links opened and lost.
    pub links: bool,
    /// Processes started, paused, resumed, crashed and ended, and faults of the network with the packets
    /// that ran into traps.
    pub faults: bool,
    /// Turns in the life of nodes: [notices](Notice) that are no beliefs.
    pub notices: bool,
    /// What nodes believe of each other's roles, slots, epochs and failures. In a large cluster there are very many
    /// of these notices. An observer that begins amid a run is told first all that each node believes, as soon as
    /// that does anything.
    pub beliefs: bool,
    /// Clients' commands and the replies to them, as nodes and as clients see them.
    pub commands: bool,
    /// Writes to disk.
    pub disk: bool,
}

impl Wants {
    /// Everything that there is to see, with log lines from this level up.
    #[must_use]
    pub const fn everything(log: Level) -> Wants {
        Wants {
            log: Some(log),
            packets: true,
            links: true,
            faults: true,
            notices: true,
            beliefs: true,
            commands: true,
            disk: true,
        }
    }

    /// What either of two observers wants.
    #[must_use]
    pub fn or(self, other: Wants) -> Wants {
        Wants {
            log: match (self.log, other.log) {
                (Some(a), Some(b)) => Some(a.min(b)),
                (a, b) => a.or(b),
            },
            packets: self.packets || other.packets,
            links: self.links || other.links,
            faults: self.faults || other.faults,
            notices: self.notices || other.notices,
            beliefs: self.beliefs || other.beliefs,
            commands: self.commands || other.commands,
            disk: self.disk || other.disk,
        }
    }

    /// Returns whether `what` is among the wanted records.
    pub fn covers(&self, what: &What<'_>) -> bool {
        match what {
            What::Log { level, .. } => self.log.is_some_and(|lowest| *level >= lowest),
            What::Sent { .. } | What::Delivered { .. } | What::Lost { .. } => self.packets,
            What::Connecting { .. } | What::LinkUp { .. } | What::LinkDown { .. } => self.links,
            What::Started { .. }
            | What::Crashed { .. }
            | What::Ended { .. }
            | What::Fault(_)
            | What::Trapped(..) => self.faults,
            What::Notice { notice, .. } if notice.is_belief() => self.beliefs,
            What::Notice { .. } => self.notices,
            What::Command { .. }
            | What::Reply { .. }
            | What::ClientDials { .. }
            | What::ClientSends { .. }
            | What::ClientHears { .. } => self.commands,
            What::Saved { .. } => self.disk,
        }
    }
}

/// One thing that happened.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    /// When.
    pub at: Time,
    /// What a right clock showed.
    pub wall: Wall,
    /// The event during which it happened.
    pub event: EventId,
    /// The event that caused that event; [`EventId::OUTSIDE`] if nothing in the run did. Whatever kernels do on the
    /// way (hold, send again, establish a connection) is no event of the chain: a cause is something that a process
    /// or a client did, or that was done from outside.
    pub cause: EventId,
    /// What.
    pub what: What<'a>,
}

/// What happened.
#[derive(Debug, Clone, Copy)]
pub enum What<'a> {
    /// A process wrote a log line.
    Log {
        /// Whose.
        node: NodeNo,
        /// The process id.
        pid: u32,
        /// What the node's own clock showed.
        wall: Wall,
        /// How important it is.
        level: Level,
        /// The letter before the date.
        role: Role,
        /// The message.
        text: &'a str,
    },
    /// A node put a packet into a link's output.
    Sent {
        /// The sender's end.
        link: LinkId,
        /// The sender.
        from: NodeNo,
        /// Where the link leads.
        to: Option<Site>,
        /// The packet.
        packet: &'a Packet,
    },
    /// A node read a packet. The record's cause is the event during which it was sent.
    Delivered {
        /// The receiver's end.
        link: LinkId,
        /// Where the link comes from.
        from: Option<Site>,
        /// The receiver.
        to: NodeNo,
        /// The packet.
        packet: &'a Packet,
    },
    /// A packet will never be read.
    Lost {
        /// The sender's end.
        link: LinkId,
        /// The packet.
        packet: &'a Packet,
    },
    /// A node began to open a bus link.
    Connecting {
        /// The opener's end.
        link: LinkId,
        /// The opener.
        from: NodeNo,
        /// Where the link will lead, if any node ever had that address.
        to: Option<Site>,
    },
    /// A bus link is established, as its opener sees it.
    LinkUp {
        /// The opener's end.
        link: LinkId,
        /// The opener.
        from: NodeNo,
        /// Where it leads.
        to: Option<Site>,
    },
    /// A node sees that a bus link is lost, or has closed it itself (no loss).
    LinkDown {
        /// The end that sees it.
        link: LinkId,
        /// The node that sees it.
        node: NodeNo,
        /// Why, if it is not the node's own doing.
        loss: Option<LinkLoss>,
    },
    /// A process was started.
    Started {
        /// For which node.
        node: NodeNo,
        /// What it is.
        mode: Mode,
        /// Its process id.
        pid: u32,
        /// How many were started before.
        incarnation: u32,
    },
    /// A process got a SIGSEGV, from outside or by its own doing (DEBUG SEGFAULT): from now on it answers nothing.
    Crashed {
        /// Whose.
        node: NodeNo,
    },
    /// A process ended.
    Ended {
        /// Whose.
        node: NodeNo,
        /// Its process id.
        pid: u32,
        /// By what doing of its own; it was killed if there is none.
        exit: Option<Exit>,
    },
    /// Something was done from outside.
    Fault(&'a Fault),
    /// A packet ran into a trap that was set for its kind.
    Trapped(MessageFilter, Trap),
    /// A turn in a node's life.
    Notice {
        /// Whose.
        node: NodeNo,
        /// The turn.
        notice: Notice,
    },
    /// A node read a command.
    Command {
        /// The node.
        node: NodeNo,
        /// The node's end of the client's connection.
        client: LinkId,
        /// What the connection is used for.
        kind: Kind,
        /// The command.
        args: &'a Args,
    },
    /// A node answered a command.
    Reply {
        /// The node.
        node: NodeNo,
        /// The node's end of the client's connection.
        client: LinkId,
        /// The answer.
        reply: &'a Reply,
    },
    /// A client began to open its connection.
    ClientDials {
        /// The client.
        client: ClientNo,
        /// The address.
        to: SocketAddr,
    },
    /// A client sent a command. The record's cause is the event during which it heard what made it do
    /// so.
    ClientSends {
        /// The client.
        client: ClientNo,
        /// The command.
        args: &'a Args,
    },
    /// A client experienced something: its connection stands or is gone, or a reply came. The record's
    /// cause is the event during which that was sent.
    ClientHears {
        /// The client.
        client: ClientNo,
        /// What.
        event: &'a ClientEvent,
    },
    /// A node wrote its nodes.conf.
    Saved {
        /// The node.
        node: NodeNo,
        /// Whether it waits until it is on disk.
        fsync: bool,
        /// How long that, or the writing alone, takes.
        takes: Span,
    },
}

/// All observers of a run.
#[derive(Default)]
pub(crate) struct Observers {
    all: Vec<(Wants, Box<dyn Observer>)>,
    /// What any of them wants.
    pub(crate) wants: Wants,
}

/// A copy of a world has no observers.
impl Clone for Observers {
    fn clone(&self) -> Observers {
        Observers::default()
    }
}

impl std::fmt::Debug for Observers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Observers").field("wants", &self.wants).finish_non_exhaustive()
    }
}

impl Observers {
    pub(crate) fn add(&mut self, observer: Box<dyn Observer>) {
        let wants = observer.wants();
        self.wants = self.wants.or(wants);
        self.all.push((wants, observer));
    }

    pub(crate) fn record(&mut self, record: &Record<'_>, ids: &Ids) {
        for (wants, observer) in &mut self.all {
            if wants.covers(&record.what) {
                observer.record(record, ids);
            }
        }
    }
}
