//! The bounds of known weaknesses.
//!
//! A bound states what still works in spite of a weakness, so a run that exceeds it has another
//! cause. A weakness without a fix needs bounds, because no experiment can refute it. One with a fix
//! has them if that fix is broad enough to mask other bugs.

mod aftermath;

use std::cell::LazyCell;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::causes::bounds::aftermath::Aftermath;
use crate::causes::catalogue::CauseVariant;
use crate::causes::known::KnownIssue;
use sim_engine::{Invariant, Violation};
use sim_scenario::plan::Plan;

/// A limit to the harm of a weakness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Bound {
    /// A replica does not keep losing elections while a quorum could vote for it.
    ElectionSucceeds,
    /// In the end, a node that is connected to all others is flagged by none of them.
    OutageEnds,
    /// A FAIL message reaches each node whose link to the sender has always worked.
    FailSpreads,
    /// In the end, nodes that are connected have the same current epoch.
    EpochsSpread,
    /// A replica requests votes in an epoch above every config epoch that it knows.
    EpochsAdvance,
    /// In the end, connected masters have different config epochs.
    CollisionsEnd,
    /// A node lowers the config epoch of a peer only when it learns of a new replica of that peer.
    OnlyDemotionsLowerEpochs,
    /// In the end, no two connected masters claim a slot, unless an operator has moved it.
    OneMasterRemains,
    /// If the nodes disagree about a slot, an operator has moved it.
    OnlyMovedSlots,
    /// The violation concerns a node that has restarted.
    OnlyRestartedNodes,
}

impl Bound {
    fn holds(self, run: &Aftermath, violation: Option<&Violation>) -> bool {
        match self {
            Bound::ElectionSucceeds => !run.keeps_losing_elections(),
            Bound::OutageEnds => !run.flags_connected_node(),
            Bound::FailSpreads => !run.has_ignored_fail(),
            Bound::EpochsSpread => !run.has_diverged_epochs(),
            Bound::EpochsAdvance => !run.has_outbid_election(),
            Bound::CollisionsEnd => !run.has_epoch_collision(),
            Bound::OnlyDemotionsLowerEpochs => !run.has_lowered_epoch(),
            Bound::OneMasterRemains => !run.has_rival_masters(),
            Bound::OnlyMovedSlots => {
                let disagreement = violation
                    .filter(|violation| violation.invariant == Invariant::SlotMapsConverge);
                let slot = disagreement.and_then(|violation| violation.witness);
                slot.is_none_or(|slot| run.was_moved(slot))
            }
            Bound::OnlyRestartedNodes => violation.is_none_or(|violation| {
                violation.nodes.iter().any(|&node| run.has_restarted(node))
            }),
        }
    }
}

/// Removes from each list the weaknesses whose bounds the run of `plan` exceeds. A promise has no
/// `violation`.
pub(super) fn retain_within_bounds(
    lists: [&mut Vec<&'static KnownIssue>; 3],
    plan: &Plan,
    violation: Option<&Violation>,
) {
    let run = LazyCell::new(|| Aftermath::of(plan));
    for issues in lists {
        issues.retain(|issue| issue.bounds().iter().all(|bound| bound.holds(&run, violation)));
    }
}

/// Deserializes the variants of a cause, each of which must have a fix or bounds.
pub(super) fn refutable_variants<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<CauseVariant>, D::Error> {
    let variants = Vec::<CauseVariant>::deserialize(deserializer)?;
    for variant in &variants {
        if variant.fix.is_none() && variant.bounds.is_empty() {
            let priority = variant.priority;
            return Err(D::Error::custom(format!(
                "the variant with priority {priority} has no `fix`, so it needs `bounds`"
            )));
        }
    }
    Ok(variants)
}
