//! Static checks on the nodes that a condition refers to.

use crate::condition::{Condition, PeerStatus};
use crate::plan::PlannedStep;
use crate::plan::validate::ScriptCheck;

impl ScriptCheck<'_> {
    /// Reports a condition that refers to a node that was never started or is not in cluster mode.
    pub(super) fn check_condition(&mut self, condition: &Condition, step: &PlannedStep) {
        match condition {
            Condition::Not(inner) => self.check_condition(inner, step),
            Condition::Each(each) => {
                for (_, inner) in each {
                    self.check_condition(inner, step);
                }
            }
            Condition::Cluster(_)
            | Condition::Healthy
            | Condition::Served
            | Condition::Settled
            | Condition::NodesAgree
            | Condition::EpochsDiffer
            | Condition::EachRunning(_)
            | Condition::RangeOwner(.., None)
            | Condition::SlotOwner(_, None) => self.require_any_started(step),
            Condition::All(parts) => {
                for part in parts {
                    self.check_condition(part, step);
                }
            }
            Condition::SlotOwner(_, Some(owner)) | Condition::RangeOwner(.., Some(owner)) => {
                self.require_member(*owner, "a standalone server cannot own slots", step);
                self.require_any_started(step);
            }
            Condition::Running(_, false) | Condition::Output(_) => {}
            Condition::PeerStatus(node, other, status) => {
                self.require_member(*node, "expected a cluster node", step);
                if *status != PeerStatus::Unknown {
                    self.require_member(
                        *other,
                        "a standalone server never appears in CLUSTER NODES",
                        step,
                    );
                }
                self.require_started(*node, step);
            }
            Condition::State(node, _)
            | Condition::KnownNodes(node, _)
            | Condition::SlotCount(node, ..)
            | Condition::Field(node, ..) => {
                self.require_member(*node, "expected a cluster node", step);
                self.require_started(*node, step);
            }
            Condition::Running(node, true) | Condition::Key(node, ..) => {
                self.require_started(*node, step);
            }
        }
    }
}
