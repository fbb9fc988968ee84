//! Explains a failure by the placement of the nodes, or by the behaviour of the clients.

use crate::campaign::Finding;
use crate::causes::layout::{LayoutFault, LostNodes};
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::domains::{FailureDomain, Shortage};
use crate::report::{ReplayCache, shortened};
use sim_runner::story::narration::{capitalize, slots_phrase};
use sim_scenario::units::plural;

/// Returns a sentence on what the cluster lacks without `domain`.
pub(super) fn of_domain(domain: &FailureDomain, shortage: &Shortage) -> String {
    capitalize(&describe(&domain.label(), domain.unit == PartitionUnit::Node, shortage))
}

/// Returns the reason for a broken promise of service, if it lies in the cluster or its clients.
pub(super) fn of_finding(finding: &Finding, replays: &ReplayCache) -> Option<String> {
    if let Some(fault) = replays.layout_fault(finding) {
        return Some(of_layout_fault(&fault));
    }
    if !replays.strands_clients(finding) {
        return None;
    }
    let stranded = "For most of the downtime another master served the slots, but the clients stayed \
                    with the old one (refresh-on-clusterdown).";
    Some(stranded.to_owned())
}

fn of_layout_fault(fault: &LayoutFault) -> String {
    let sentence = match &fault.lost {
        LostNodes::Domain(domain) => {
            describe(&domain.label(), domain.unit == PartitionUnit::Node, &fault.shortage)
        }
        LostNodes::Other(names) => {
            let label = format!("the lost part of the cluster ({})", shortened(names));
            describe(&label, false, &fault.shortage)
        }
    };
    if fault.follows_failover {
        return format!("After an earlier failover, {sentence}");
    }
    capitalize(&sentence)
}

fn describe(label: &str, is_node: bool, shortage: &Shortage) -> String {
    match shortage {
        Shortage::NoCopy(slots) if is_node => {
            format!("{label} has no replica, so it has the only copy of {}.", slots_phrase(slots))
        }
        Shortage::NoCopy(slots) => format!("{label} has every copy of {}.", slots_phrase(slots)),
        Shortage::NoMajority { lost, masters } => format!(
            "{label} {} {lost} of the {}, so no majority is left to elect a replica.",
            if is_node { "is" } else { "has" },
            plural(*masters, "master")
        ),
        Shortage::NoCandidate(slots) => format!(
            "without {label}, every replica of {} has cluster-replica-no-failover.",
            slots_phrase(slots)
        ),
        Shortage::TooFewReplicas { slots, left, needed } => format!(
            "without {label}, the master of {} has {}, and min-replicas-to-write is {needed}.",
            slots_phrase(slots),
            plural(*left, "replica")
        ),
    }
}
