//! The events stored in the world's queue.

use crate::network::NodeNo;
use crate::network::message::Message;
use crate::world::initial_topology::InitialTopology;
use crate::world::queue::EventId;
use sim_core::{Seed, Time};
use sim_node::LinkId;

/// A queued event and its cause.
#[derive(Debug, Clone)]
pub(crate) struct ScheduledEvent {
    pub(crate) cause: EventId,
    pub(crate) kind: WorldEvent,
}

#[derive(Debug, Clone)]
pub(crate) enum WorldEvent {
    /// Starts a member of a preformed cluster.
    Start(NodeNo),
    /// Brings up a preformed cluster in its converged state.
    StartConverged(Box<InitialTopology>),
    /// A process timer, which is ignored if the node has restarted since it was set.
    Timer(NodeNo, Incarnation, ProcessTimer),
    /// The kernel finishes closing the sockets of a killed process.
    ClosePorts(NodeNo, Incarnation),
    /// All attempts of a node to reach its parked peers have been refused.
    EndRedials(NodeNo),
    /// Reseeds the random streams, except those of network latencies.
    Reseed(Seed),
    /// An event on a connection. It holds a reference that keeps the connection alive.
    Link(LinkId, LinkEvent),
}

/// An event on one end of a connection.
#[derive(Debug, Clone)]
pub(crate) enum LinkEvent {
    /// A SYN reaches the destination host.
    Syn,
    /// The SYN-ACK reaches the connecting side, establishing the connection.
    SynAck,
    /// The response to a SYN sent to a port with no listener. The connection can still succeed if a
    /// process started listening while the SYN was in flight.
    NoListener,
    /// The connection attempt fails, either with an RST or because the last SYN timed out.
    Refused,
    /// The SYN is retransmitted. The field is the attempt number.
    Retry(u32),
    Arrival(Message),
    /// A retransmission timer. It is ignored if the oldest buffered message no longer has the given
    /// send time.
    Resend(Time),
    /// The kernel discards the unsent data of a closed socket.
    OrphanTimeout,
    /// A keepalive timer, with the number of probes that have gone unanswered.
    Keepalive(u8),
}

/// A node's restart count, which identifies its current process.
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
    Wake,
    /// The timeout for a blocking read. It is ignored if a newer timeout has been set.
    ReadTimeout(u32),
    /// The crash report is complete and the process exits.
    CrashExit,
    /// The timeout for a blocking call. It is ignored if a newer timeout has been set.
    CallTimeout(u32),
}
