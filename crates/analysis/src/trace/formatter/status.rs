//! Describes the state of the cluster between events.

use crate::trace::format::{capitalize, duration, slots_phrase};
use crate::trace::formatter::EventFormatter;
use crate::trace::phases::PhaseKind;
use sim_core::{SlotSet, Span};
use sim_engine::NodeNo;

/// A fact that holds at the time shown.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum StatusMessage<'a> {
    NoEventsYet,
    NoCluster,
    /// Introduces the picture. Contains the programs that the nodes run.
    Introduction(&'a str),
    NoneStarted,
    Healthy,

    /// None of these running nodes has met another.
    NoClusterYet(&'a [NodeNo]),
    Membership(&'a [NodeNo], MembershipPhrase),
    /// The first nodes do not list the second ones yet.
    NotKnownYet(&'a [NodeNo], &'a [NodeNo]),
    /// The nodes have not forgotten this one.
    StillKnown(&'a [NodeNo], NodeNo),
    /// The nodes have neither peers nor slots.
    Alone(&'a [NodeNo]),

    Down(&'a [NodeNo]),
    Paused(&'a [NodeNo]),
    ShuttingDown(&'a [NodeNo]),
    /// The nodes are in a long command or system call.
    Blocked(&'a [NodeNo]),
    Partitioned,
    PartlyCut,

    Undetected,
    /// Contains the timeout if all nodes have the same.
    NodeTimeout(Option<Span>),
    /// `waited` is text, so that an animation can pass a placeholder.
    UnansweredPing {
        node: NodeNo,
        peer: NodeNo,
        waited: &'a str,
        timeout: Span,
    },
    NoFlags,
    /// `by` is `None` if different nodes flag different peers.
    Flagged {
        peers: &'a [NodeNo],
        is_fail: bool,
        by: Option<&'a [NodeNo]>,
    },
    /// The node counts a quorum of reports about the peer, but has not marked it as FAIL.
    QuorumUnchecked {
        node: NodeNo,
        peer: NodeNo,
    },

    AwaitingElection(&'a [NodeNo]),
    AwaitingVotes(&'a [NodeNo]),
    /// The current phase of an outage.
    Phase(PhaseKind),

    ClusterDown(&'a [NodeNo]),
    Unassigned(NodeNo, &'a SlotSet),
    SlotsMoving,
    Writable,
}

/// The place of a node in the cluster, given how it got there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum MembershipPhrase {
    Joining,
    Joined,
    BeingForgotten,
    /// The node has been reset, or the lists of its peers are not available.
    Leaving,
    Removed,
    /// The node's peers know it only by an ID that it has lost.
    NewId,
    Outside,
}

impl EventFormatter<'_> {
    /// Returns one or more complete sentences.
    #[must_use]
    pub fn describe_status(&self, status: StatusMessage<'_>) -> String {
        let are = |nodes| self.subject_with_verb(nodes, "is", "are");
        let text: &str = match status {
            StatusMessage::QuorumUnchecked { node, peer } => &format!(
                "{} has a quorum of reports about {}, but checks it only when the next report arrives.",
                self.names.name(node),
                self.names.name(peer)
            ),
            StatusMessage::NoEventsYet => "Nothing has happened yet.",
            StatusMessage::Introduction(servers) => &self.introduction(servers),
            StatusMessage::NoCluster => "No node of this scenario is in cluster mode.",
            StatusMessage::NoneStarted => "No node has started yet.",
            StatusMessage::Healthy => "All nodes are healthy.",

            StatusMessage::NoClusterYet(nodes) => {
                &format!("{} do not form a cluster yet.", self.names.list(nodes))
            }
            StatusMessage::Membership(nodes, phrase) => &self.describe_membership(nodes, phrase),
            StatusMessage::NotKnownYet(nodes, peers) => &format!(
                "{} not know {} yet.",
                self.subject_with_verb(nodes, "does", "do"),
                self.names.list(peers)
            ),
            StatusMessage::StillKnown(nodes, peer) => &format!(
                "{} {}.",
                self.subject_with_verb(nodes, "still knows", "still know"),
                self.name(peer)
            ),
            StatusMessage::Alone(nodes) => &format!(
                "{} no other node and no slots, so commands on keys get CLUSTERDOWN there.",
                self.subject_with_verb(nodes, "knows", "know")
            ),

            StatusMessage::Down(nodes) => &format!("{} down.", are(nodes)),
            StatusMessage::Paused(nodes) => &format!("{} paused.", are(nodes)),
            StatusMessage::ShuttingDown(nodes) => &format!("{} shutting down.", are(nodes)),
            StatusMessage::Blocked(nodes) => &format!("{} blocked.", are(nodes)),
            StatusMessage::Partitioned => "The network is partitioned.",
            StatusMessage::PartlyCut => "Part of the network is cut.",

            StatusMessage::Undetected => "No node has noticed yet.",
            StatusMessage::NodeTimeout(timeout) => &format!(
                "A node flags a peer as PFAIL once a ping has gone unanswered for {}.",
                timeout.map_or_else(|| "its node timeout".to_owned(), duration)
            ),
            StatusMessage::UnansweredPing { node, peer, waited, timeout } => &format!(
                "{} has waited {waited} for a pong from {}. Its node timeout is {}.",
                self.name(node),
                self.name(peer),
                duration(timeout)
            ),
            StatusMessage::NoFlags => "No running node has a PFAIL or FAIL flag.",
            StatusMessage::Flagged { peers, is_fail, by } => {
                let flag = if is_fail { "FAIL" } else { "PFAIL" };
                let by = by.map_or_else(|| "some nodes".to_owned(), |nodes| self.names.list(nodes));
                &format!("{} flagged as {flag} by {by}.", are(peers))
            }

            StatusMessage::AwaitingElection(nodes) => {
                &format!("{} waiting to start an election.", are(nodes))
            }
            StatusMessage::AwaitingVotes(nodes) => &format!("{} waiting for votes.", are(nodes)),
            StatusMessage::Phase(kind) => {
                &format!("{}: {}.", capitalize(kind.name()), kind.reason(self.names))
            }

            StatusMessage::ClusterDown(nodes) => &format!("{} refusing clients.", are(nodes)),
            StatusMessage::Unassigned(node, slots) => {
                let slots = if *slots == SlotSet::full() {
                    "any slots".to_owned()
                } else {
                    slots_phrase(slots)
                };
                &format!("In the view of {}, no master owns {slots}.", self.name(node))
            }
            StatusMessage::SlotsMoving => "Slots are moving between masters.",
            StatusMessage::Writable => "All clients can write again.",
        };
        text.to_owned()
    }

    fn describe_membership(&self, nodes: &[NodeNo], phrase: MembershipPhrase) -> String {
        let (one, several) = match phrase {
            MembershipPhrase::Joining => ("is joining the cluster", "are joining the cluster"),
            MembershipPhrase::Joined => ("has joined the cluster", "have joined the cluster"),
            MembershipPhrase::BeingForgotten => ("is being forgotten", "are being forgotten"),
            MembershipPhrase::Leaving => ("is leaving the cluster", "are leaving the cluster"),
            MembershipPhrase::Removed => {
                ("has been removed from the cluster", "have been removed from the cluster")
            }
            MembershipPhrase::NewId => {
                ("has a new ID that is not a member", "have new IDs that are not members")
            }
            MembershipPhrase::Outside => ("is not in a cluster yet", "are not in a cluster yet"),
        };
        format!("{}.", self.subject_with_verb(nodes, one, several))
    }

    fn introduction(&self, servers: &str) -> String {
        let roles = "Each master serves some of the slots. A replica copies its master and can \
                     replace it.";
        if !self.is_real {
            return format!("{roles} Select a node to see its view.");
        }
        format!(
            "{roles} This run used {servers}, so pings, failure reports and causes are not \
             available."
        )
    }
}
