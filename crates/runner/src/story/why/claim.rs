//! Describes conditions in plain English.

use crate::story::why::Explainer;
use sim_scenario::condition::{Condition, PeerStatus, State};
use sim_scenario::step::Step;

impl Explainer<'_> {
    /// Returns a sentence stating that a condition holds or does not hold.
    pub(super) fn condition(&self, condition: &Condition, holds: bool) -> String {
        let name = |node| self.names.of_node(node);
        match condition {
            Condition::Not(inner) => self.condition(inner, !holds),
            Condition::Sees(node, whom, status) => {
                let (node, peer, is_itself) = (name(*node), name(*whom), node == whom);
                let (is, is_not) = match status {
                    PeerStatus::Fail => ("has * marked as FAIL", "does not have * marked as FAIL"),
                    PeerStatus::Pfail => {
                        ("has * flagged as PFAIL", "does not have * flagged as PFAIL")
                    }
                    PeerStatus::Ok => ("sees * as healthy", "does not see * as healthy"),
                    PeerStatus::Connected => ("has a link to *", "has no link to *"),
                    PeerStatus::Disconnected => ("has no link to *", "has a link to *"),
                    PeerStatus::Handshake => {
                        ("is in a handshake with *", "is not in a handshake with *")
                    }
                    PeerStatus::Master if is_itself => ("is a master", "is not a master"),
                    PeerStatus::Replica if is_itself => ("is a replica", "is not a replica"),
                    PeerStatus::Master => ("sees * as a master", "does not see * as a master"),
                    PeerStatus::Replica => ("sees * as a replica", "does not see * as a replica"),
                    PeerStatus::ReplicaOf(master) => {
                        let role = format!("a replica of {}", name(*master));
                        return match (is_itself, holds) {
                            (true, true) => format!("{node} is {role}"),
                            (true, false) => format!("{node} is not {role}"),
                            (false, true) => format!("{node} sees {peer} as {role}"),
                            (false, false) => format!("{node} does not see {peer} as {role}"),
                        };
                    }
                    PeerStatus::Unknown => ("does not know *", "knows *"),
                };
                format!("{node} {}", if holds { is } else { is_not }.replace('*', peer))
            }
            Condition::State(node, state) => match (*state == State::Ok) == holds {
                true => format!("{} reports cluster_state:ok", name(*node)),
                false => format!("{} refuses clients", name(*node)),
            },
            Condition::Cluster(State::Ok) if holds => {
                "all running nodes report cluster_state:ok".to_owned()
            }
            Condition::Cluster(State::Ok) => "not all nodes serve clients".to_owned(),
            Condition::Cluster(State::Fail) if holds => "all nodes refuse clients".to_owned(),
            Condition::Cluster(State::Fail) => "not all nodes report cluster_state:fail".to_owned(),
            Condition::Running(node, runs) => match *runs == holds {
                true => format!("{} is running", name(*node)),
                false => format!("{} is not running", name(*node)),
            },
            Condition::NodesAgree if holds => "all nodes agree on the slot owners".to_owned(),
            Condition::NodesAgree => "the nodes disagree on the slot owners".to_owned(),
            Condition::SlotOwner(slot, Some(owner)) => {
                let belongs = if holds { "belongs" } else { "does not belong" };
                format!("slot {slot} {belongs} to {} in every node's view", name(*owner))
            }
            other => self.quoted(Step::Expect(other.clone()), holds),
        }
    }
}
