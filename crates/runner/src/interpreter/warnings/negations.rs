//! Finds negated conditions that hold although the state that they seem to exclude exists.

use crate::interpreter::warnings::PendingWarning;
use crate::interpreter::{ClusterView, WatchedCondition};
use sim_scenario::WarningKind;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};
use sim_scenario::plan::Plan;

/// A condition that a reader would take a negation to rule out.
struct WeakNegation {
    condition: Condition,
    message: &'static str,
    hint: &'static str,
}

/// Returns a warning about the negations in an `expect` step that has passed.
pub(super) fn review(
    plan: &Plan,
    view: &dyn ClusterView,
    condition: &Condition,
) -> Option<PendingWarning> {
    match condition {
        Condition::All(parts) => parts.iter().find_map(|part| review(plan, view, part)),
        Condition::EachRunning(each) | Condition::Each(each) => {
            each.iter().find_map(|(_, part)| review(plan, view, part))
        }
        Condition::Not(negated) => {
            let WeakNegation { condition, message, hint } = find_weak_negation(view, negated)?;
            let mut watched = WatchedCondition::new(plan, &condition);
            if !watched.holds(view) {
                return None;
            }
            Some(PendingWarning {
                kind: WarningKind::WeakCheck,
                message,
                label: watched.observed_state(view).description,
                hint: hint.to_owned(),
            })
        }
        _ => None,
    }
}

fn find_weak_negation(view: &dyn ClusterView, negated: &Condition) -> Option<WeakNegation> {
    Some(match *negated {
        Condition::Cluster(ClusterInfoState::Fail) => WeakNegation {
            condition: Condition::Not(Box::new(Condition::Cluster(ClusterInfoState::Ok))),
            message: "`not cluster is down` passes as soon as one node reports ok",
            hint: "write `expect cluster is ok`, or `expect NODE state ok` for one node",
        },
        Condition::PeerStatus(node, peer, PeerStatus::Pfail) => WeakNegation {
            condition: Condition::PeerStatus(node, peer, PeerStatus::Fail),
            message: "this check passes because FAIL has replaced PFAIL",
            hint: "write `expect NODE sees PEER ok` or `expect NODE sees PEER fail`",
        },
        Condition::Each(ref each) => WeakNegation {
            condition: Condition::any_of(each.iter().map(|(_, part)| part.clone()).collect()),
            message: "`not` before several nodes passes as soon as one of them differs",
            hint: "put `not` after the nodes, as in `expect 7000 7003 are not masters`",
        },
        Condition::RangeOwner(first, last, Some(owner)) => {
            let id = view.id(owner)?;
            let slot = first.up_to(last).find(|&slot| view.owner(owner, slot) == Some(id))?;
            WeakNegation {
                condition: Condition::RangeOwner(slot, slot, Some(owner)),
                message: "this check passes as soon as one slot of the range has another owner",
                hint: "name the expected owner, as in `expect NODE owns slots 0-999`",
            }
        }
        _ => return None,
    })
}
