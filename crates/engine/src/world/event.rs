//! The events stored in the world's queue.

use crate::network::NodeNo;
use crate::network::message::Message;
use crate::world::formation::Formation;
use crate::world::queue::EventId;
use sim_node::effect::LinkId;
use sim_store::rng::Seed;
use sim_store::time::Time;

/// A queued event and its cause.
#[derive(Debug, Clone)]
pub(crate) struct QueuedEvent {
    pub(crate) cause: EventId,
    pub(crate) what: WorldEvent,
}

#[derive(Debug, Clone)]
pub(crate) enum WorldEvent {
    /// Starts a member of a preformed cluster.
    Start(NodeNo),
    /// Brings up a preformed cluster in its converged state.
    Settled(Box<Formation>),
    /// A process timer, which is ignored if the node has restarted since it was set.
    Timer(NodeNo, Incarnation, ProcessTimer),
    /// The kernel finishes closing the sockets of a killed process.
    PortsClose(NodeNo, Incarnation),
    /// Switches all further randomness to a new seed.
    Reseed(Seed),
    /// An event on a connection. The event holds a reference to the connection, which keeps the
    /// connection alive.
    Link(LinkId, LinkEvent),
}

/// An event on one end of a connection.
#[derive(Debug, Clone)]
pub(crate) enum LinkEvent {
    /// A SYN reaches the destination host.
    Syn,
    /// The SYN-ACK reaches the connecting side, establishing the connection.
    SynAck,
    /// The reply to a SYN that was sent while no process was listening. The connection still
    /// succeeds if a process started listening before the SYN arrived.
    NoListener,
    /// The connection attempt fails, either with an RST or because the last SYN timed out.
    Refused,
    /// The SYN is retransmitted with the given attempt number.
    Retry(u32),
    Arrival(Message),
    /// A retransmission timer. It is ignored unless the oldest buffered message is still the one
    /// that was sent at the given time.
    Resend(Time),
    /// The kernel discards the unsent data of a closed socket.
    Orphan,
}

/// The number of times a node was started before the current process.
pub(crate) type Incarnation = u32;

/// A timer belonging to a process.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ProcessTimer {
    /// The next startup phase begins.
    BootStep,
    /// The child process with this PID exits.
    ChildExit(u32),
    /// The given chunk of a dataset transfer has been written.
    TransferDone(u32),
    /// A sleep or other blocking operation ends.
    Awake,
    /// A blocking read times out, unless a newer timeout has replaced this one.
    ReadTimeout(u32),
    /// The crash report is complete and the process exits.
    Death,
    /// A blocking call times out, unless a newer timeout has replaced this one.
    CallTimeout(u32),
}
