//! Explains an event with the rule or the evidence behind it.

use crate::trace::format::{duration, slots_phrase, verb};
use crate::trace::formatter::EventFormatter;
use crate::trace::quorum::Quorum;
use sim_core::{SlotSet, Span};
use sim_engine::NodeNo;

/// A remark that follows the description of an event.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Explanation<'a> {
    UnknownCause,
    /// A caption covers only the nodes that are displayed.
    PartialCount,

    ViewLoaded,
    ViewKept,
    FlagsKept,

    JoinSpreads,
    KnownToAll,
    RemovalNeedsAll,

    PingLost,
    PongLost,
    MessageDelayed(Span),
    MessageMissedBy(&'a [NodeNo]),

    /// Of several nodes that flag a peer, only these count.
    CountedSuspicions(&'a [NodeNo], Quorum),
    SingleSuspicion {
        quorum: Quorum,
        is_master: bool,
    },
    ReportCount {
        node: NodeNo,
        count: u32,
        needed: u32,
    },
    ReportsMissedFrom(&'a [NodeNo]),
    /// The node has a quorum of reports, but no PFAIL flag.
    NoOwnSuspicion(NodeNo),
    QuorumReached {
        node: NodeNo,
        reporters: &'a [NodeNo],
        masters: u32,
    },
    QuorumLogged,
    FailBroadcastBy(&'a [NodeNo]),
    FailInherited,
    FailOnIdMismatch,
    PongReceived {
        node: NodeNo,
        peer: NodeNo,
    },
    FailHoldTime(Span),
    SlotsCovered(&'a [NodeNo]),

    ElectionDelay {
        master: NodeNo,
        is_immediate: bool,
        is_manual: Option<bool>,
    },
    VotesNeeded(Quorum),
    ElectedBy(&'a [NodeNo]),
    NoVotesLogged,
    WritesPaused,

    ConfigEpoch(NodeNo, u64),
    HigherEpochWins,
    MasterFollowed(NodeNo),
    Reassigned,
    SpareReplica {
        from: NodeNo,
        to: NodeNo,
    },
    AtomicMigrationFrom(NodeNo),
    MigrationFailed,
    OwnSlots(NodeNo, &'a SlotSet),
    HandoverDowntime(Span),

    WorkloadsBlockedFor(Span),
    /// A real server acknowledged writes that were lost at an unknown time.
    LossFoundLater(NodeNo),
    LastCopyLost {
        node: NodeNo,
        is_up: bool,
    },
}

impl EventFormatter<'_> {
    /// Returns one or more complete sentences.
    #[must_use]
    pub fn explain(&self, explanation: Explanation<'_>) -> String {
        let name = |node| self.name(node);
        let list = |nodes| self.names.list(nodes);
        let text: &str = match explanation {
            Explanation::UnknownCause => "The cause is unknown.",
            Explanation::PartialCount => "Nodes that are not shown may be omitted.",

            Explanation::ViewLoaded => {
                "A node loads its view from nodes.conf, then updates it through gossip."
            }
            Explanation::ViewKept => {
                "A resumed node still has the view of the cluster that it had before the pause."
            }
            Explanation::FlagsKept => {
                "A node keeps its failure flags until the flagged peer responds again."
            }

            Explanation::JoinSpreads => {
                "CLUSTER MEET introduces a node to one member, and gossip to the others."
            }
            Explanation::KnownToAll => "A member knows every running member, and is known to each.",
            Explanation::RemovalNeedsAll => {
                "A node is removed once every running member has forgotten it."
            }

            Explanation::PingLost => "The ping is not delivered.",
            Explanation::PongLost => "The ping is delivered, but the pong is not.",
            Explanation::MessageDelayed(delay) => {
                &format!("The message was delayed by {}.", duration(delay))
            }
            Explanation::MessageMissedBy(nodes) => {
                &format!("The message does not reach {}.", list(nodes))
            }

            Explanation::CountedSuspicions(masters, quorum) => {
                &self.describe_counted_flags(masters, quorum)
            }
            Explanation::SingleSuspicion { quorum, is_master } => {
                &single_suspicion(quorum, is_master)
            }
            Explanation::ReportCount { node, count, needed } if count < needed => {
                &format!("{} counts only {count} of the {needed} masters needed.", name(node))
            }
            Explanation::ReportCount { node, count, .. } => {
                let masters = verb(count as usize, "master", "masters");
                &format!("{} now counts {count} {masters}, which is a quorum.", name(node))
            }
            Explanation::ReportsMissedFrom(nodes) => {
                &format!("The gossip from {} is not delivered in time.", list(nodes))
            }
            Explanation::NoOwnSuspicion(node) => &format!(
                "That is a quorum, but {} has not flagged the peer as PFAIL itself.",
                name(node)
            ),
            Explanation::QuorumReached { node, reporters, masters } => &format!(
                "{} of {masters} masters agree{}, which is a quorum, so {} broadcasts FAIL.",
                reporters.len(),
                if reporters.len() > 4 { String::new() } else { format!(" ({})", list(reporters)) },
                name(node)
            ),
            Explanation::QuorumLogged => {
                "It logs that the failure reports have reached the quorum."
            }
            Explanation::FailBroadcastBy(nodes) => &format!(
                "The FAIL broadcast from {} is accepted without checking the quorum.",
                list(nodes)
            ),
            Explanation::FailInherited => {
                "The peer already had the flag when this node learned about it."
            }
            Explanation::FailOnIdMismatch => {
                "Another node ID replied at the peer's address, which Valkey treats as a failure \
                 without a quorum."
            }
            Explanation::PongReceived { node, peer } => {
                &format!("{} has received a pong from {}.", name(node), name(peer))
            }
            Explanation::FailHoldTime(hold) => &format!(
                "A master with slots stays marked as FAIL for at least twice the node timeout \
                 ({}).",
                duration(hold)
            ),
            Explanation::SlotsCovered(nodes) => &format!(
                "In {}, every required slot has a master that is not marked as FAIL.",
                verb(nodes.len(), "its own view", "their own views")
            ),

            Explanation::ElectionDelay { master, is_immediate, is_manual } => &format!(
                "It would replace {}. {}",
                name(master),
                delay_reason(is_immediate, is_manual)
            ),
            Explanation::VotesNeeded(Quorum { needed, masters, .. }) => {
                &format!("Each master has one vote per epoch. Winning takes {needed} of {masters}.")
            }
            // A real server does not log which votes it counted.
            Explanation::ElectedBy(voters) if self.is_real => {
                &format!("It won the election. {} voted for it.", list(voters))
            }
            Explanation::ElectedBy(voters) => {
                &format!("It won the election with votes from {}.", list(voters))
            }
            Explanation::NoVotesLogged => "No votes were logged.",
            Explanation::WritesPaused => {
                "In a manual failover, this lets the replica take over without losing any writes."
            }

            Explanation::ConfigEpoch(node, epoch) => {
                &format!("{} has config epoch {epoch}.", name(node))
            }
            Explanation::HigherEpochWins => {
                "When two masters claim the same slots, the higher epoch wins."
            }
            Explanation::MasterFollowed(master) => {
                &format!("Its master had become a replica of {}.", name(master))
            }
            Explanation::Reassigned => "A command or a replica migration has reassigned it.",
            Explanation::SpareReplica { from, to } => &format!(
                "In its view, {} had no replica left, and {} can spare one.",
                name(to),
                name(from)
            ),
            Explanation::AtomicMigrationFrom(source) => &format!(
                "{} serves the slots until every key has been copied. Ownership then changes in \
                 one step.",
                name(source)
            ),
            Explanation::MigrationFailed => "The slots and their keys stay with the current owner.",
            Explanation::OwnSlots(node, slots) => {
                &format!("In its own view, {} now owns {}.", name(node), slots_phrase(slots))
            }
            Explanation::HandoverDowntime(gap) => &format!(
                "For clients, a slot is unserved for up to {} while it changes owner.",
                duration(gap)
            ),

            Explanation::WorkloadsBlockedFor(time) => &format!(
                "The workloads could not write to some slots for {}, including their timeouts \
                 and retry delays.",
                duration(time)
            ),
            Explanation::LossFoundLater(node) => &format!(
                "{} has acknowledged them by now, but the workload later finds them missing. The \
                 cause is unknown.",
                name(node)
            ),
            Explanation::LastCopyLost { node, is_up } => {
                let how = if is_up { "discarded its own data" } else { "stopped" };
                &format!("{} has now {how}.", name(node))
            }
        };
        text.to_owned()
    }

    fn describe_counted_flags(
        &self,
        nodes: &[NodeNo],
        Quorum { needed, masters, .. }: Quorum,
    ) -> String {
        let subject = if nodes.is_empty() {
            "None of them is a master with slots".to_owned()
        } else {
            self.subject_with_verb(nodes, "is a master", "are masters")
        };
        format!("{subject}. Only masters count towards the quorum of {needed} of {masters}.")
    }
}

fn single_suspicion(quorum: Quorum, is_master: bool) -> String {
    let size = format!("quorum of {} of {} masters", quorum.needed, quorum.masters);
    if quorum.counts_own_flag {
        return format!("PFAIL is only one master's suspicion. FAIL requires a {size}.");
    }
    let role = if is_master { "Masters without slots" } else { "Replicas" };
    format!("{role} do not count towards the {size}.")
}

/// `is_manual` is unknown on real servers.
fn delay_reason(is_immediate: bool, is_manual: Option<bool>) -> &'static str {
    match is_manual {
        Some(true) if is_immediate => {
            "A manual failover starts immediately because no FAIL message has to spread first."
        }
        Some(true) => "This is a manual failover.",
        Some(false) if is_immediate => "This is an automatic failover.",
        None if is_immediate => "The reason for starting without a delay is unknown.",
        _ => "The delay lets FAIL reach every master, which only votes once it has set that flag.",
    }
}
