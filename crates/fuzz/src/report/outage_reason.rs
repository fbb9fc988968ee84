//! Explains a failure by the placement of the nodes, or by the behaviour of the clients.

use crate::campaign::Finding;
use crate::causes::layout::{LostNodes, PlacementProblem};
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::domains::FailureDomain;
use crate::report::{ReplayCache, abbreviated_list};
use sim_analysis::placement::OutageReason;
use sim_analysis::trace::format::{capitalize, slots_phrase};
use sim_scenario::units::plural;

/// Returns a sentence on what the cluster lacks without `domain`.
pub(super) fn describe_domain_loss(domain: &FailureDomain, reason: &OutageReason) -> String {
    capitalize(&describe(&domain.label(), domain.unit == PartitionUnit::Node, reason))
}

/// Returns the reason for a broken promise of service, if it lies in the cluster or its clients.
pub(super) fn describe_finding(finding: &Finding, replays: &ReplayCache) -> Option<String> {
    if let Some(problem) = replays.placement_problem(finding) {
        return Some(describe_placement_problem(&problem));
    }
    if !replays.has_stale_clients(finding) {
        return None;
    }
    let stranded = "For most of the downtime another master served the slots, but the clients stayed \
                    with the old one (refresh-on-clusterdown).";
    Some(stranded.to_owned())
}

fn describe_placement_problem(problem: &PlacementProblem) -> String {
    let sentence = match &problem.lost {
        LostNodes::Domain(domain) => {
            describe(&domain.label(), domain.unit == PartitionUnit::Node, &problem.shortage)
        }
        LostNodes::Other(names) => {
            let label = format!("the lost part of the cluster ({})", abbreviated_list(names));
            describe(&label, false, &problem.shortage)
        }
    };
    if problem.follows_failover {
        return format!("After an earlier failover, {sentence}");
    }
    capitalize(&sentence)
}

fn describe(label: &str, is_node: bool, reason: &OutageReason) -> String {
    match reason {
        OutageReason::NoCopy(slots) if is_node => {
            format!("{label} has no replica, so it has the only copy of {}.", slots_phrase(slots))
        }
        OutageReason::NoCopy(slots) => {
            format!("{label} has every copy of {}.", slots_phrase(slots))
        }
        OutageReason::NoMajority { lost, masters } => format!(
            "{label} {} {lost} of the {}, so no majority is left to elect a replica.",
            if is_node { "is" } else { "has" },
            plural(*masters, "master")
        ),
        OutageReason::NoEligibleReplica(slots) => format!(
            "without {label}, every replica of {} has cluster-replica-no-failover.",
            slots_phrase(slots)
        ),
        OutageReason::TooFewReplicas { slots, remaining, needed } => format!(
            "without {label}, the master of {} has {}, and min-replicas-to-write is {needed}.",
            slots_phrase(slots),
            plural(*remaining, "replica")
        ),
    }
}
