//! What is so, or is not, as a sentence.

use crate::story::why::Inquirer;
use sim_scenario::condition::{Condition, Sight, State};
use sim_scenario::step::Step;

impl Inquirer<'_> {
    /// What it means that a condition is met, or is not.
    pub(super) fn condition(&self, condition: &Condition, holds: bool) -> String {
        let name = |node| self.names.of_node(node);
        match condition {
            Condition::Not(inner) => self.condition(inner, !holds),
            Condition::Sees(node, whom, sight) => {
                let (node, whom, is_itself) = (name(*node), name(*whom), node == whom);
                let (is, is_not) = match sight {
                    Sight::Fail => ("has * in FAIL", "does not have * in FAIL"),
                    Sight::Pfail => ("suspects * (PFAIL)", "does not suspect *"),
                    Sight::Ok => ("finds nothing wrong with *", "finds something wrong with *"),
                    Sight::Connected => ("has a link to *", "has no link to *"),
                    Sight::Disconnected => ("has no link to *", "has a link to *"),
                    Sight::Handshake => ("is still greeting *", "is not greeting *"),
                    Sight::Master if is_itself => ("is a master", "is no master"),
                    Sight::Replica if is_itself => ("is a replica", "is no replica"),
                    Sight::Master => ("takes * for a master", "does not take * for a master"),
                    Sight::Replica => ("takes * for a replica", "does not take * for a replica"),
                    Sight::ReplicaOf(master) => {
                        let role = format!("a replica of {}", name(*master));
                        return match (is_itself, holds) {
                            (true, true) => format!("{node} is {role}"),
                            (true, false) => format!("{node} is not {role}"),
                            (false, true) => format!("{node} sees {whom} as {role}"),
                            (false, false) => format!("{node} does not see {whom} as {role}"),
                        };
                    }
                    Sight::Unknown => ("does not know *", "knows *"),
                };
                format!("{node} {}", if holds { is } else { is_not }.replace('*', whom))
            }
            Condition::State(node, state) => match (*state == State::Ok) == holds {
                true => format!("{} serves clients", name(*node)),
                false => format!("{} refuses clients", name(*node)),
            },
            Condition::Cluster(State::Ok) if holds => "all nodes serve clients".to_owned(),
            Condition::Cluster(State::Ok) => "not all nodes serve clients".to_owned(),
            Condition::Cluster(State::Fail) if holds => "all nodes refuse clients".to_owned(),
            Condition::Cluster(State::Fail) => "not all nodes refuse clients".to_owned(),
            Condition::Running(node, runs) => match *runs == holds {
                true => format!("{} runs", name(*node)),
                false => format!("{} does not run", name(*node)),
            },
            Condition::NodesAgree if holds => "all nodes name the same owners of slots".to_owned(),
            Condition::NodesAgree => "nodes name different owners of slots".to_owned(),
            Condition::SlotOwner(slot, Some(owner)) => {
                let belongs = if holds { "belongs" } else { "does not belong" };
                format!("slot {slot} {belongs} to {} for all nodes", name(*owner))
            }
            other => self.quoted(Step::Expect(other.clone()), holds),
        }
    }
}
