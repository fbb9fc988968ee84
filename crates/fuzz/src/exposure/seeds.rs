//! Finds the seeds with which a procedure passes through other layouts than with the scenario's.
//!
//! Layouts are compared shard by shard. Otherwise, the combinations of independent elections would make
//! every seed differ from all others.

use std::collections::BTreeSet;

use crate::base::dry_run::ProcedureDryRun;
use crate::base::layout::LayoutSnapshot;
use crate::campaign::exposure::ScriptFault;
use crate::exposure::points::ScriptScan;
use crate::exposure::procedure::Procedure;
use crate::exposure::targets::FaultTargets;
use sim_engine::NodeNo;

/// A part of a layout on which the result of a loss depends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum LayoutFeature {
    /// A master, followed by its synced replicas.
    Shard(Vec<NodeNo>),
    /// A domain without which no majority of the masters is left.
    NoMajority(Vec<NodeNo>),
}

/// The features that a seed has, but no earlier one. Each comes with the number of operations that
/// have begun.
pub(super) struct SeedVariation {
    pub(super) seed: u64,
    features: BTreeSet<(usize, LayoutFeature)>,
}

pub(super) fn variations(procedure: &Procedure<'_>) -> Vec<SeedVariation> {
    let mut seen = BTreeSet::new();
    let mut variations = Vec::new();
    for (index, dry_run) in completed_dry_runs(procedure).enumerate() {
        let mut features = BTreeSet::new();
        for lasting in &dry_run.layouts {
            for feature in features_of(&lasting.state, procedure) {
                features.extend(lasting.operations.clone().map(|count| (count, feature.clone())));
            }
        }

        features.retain(|feature| !seen.contains(feature));
        seen.extend(features.iter().cloned());
        if index > 0 && !features.is_empty() {
            variations.push(SeedVariation { seed: dry_run.seed, features });
        }
    }
    variations
}

/// Returns the runs as written that have reached the end of the script.
pub(super) fn completed_dry_runs<'a>(
    procedure: &Procedure<'a>,
) -> impl Iterator<Item = &'a ProcedureDryRun> {
    let dry_runs = procedure.campaign.base.iter().flat_map(|base| &base.procedure);
    dry_runs.flat_map(|dry_runs| dry_runs.completed_runs())
}

impl SeedVariation {
    /// Limits the faults at each point to the nodes of the new features.
    pub(super) fn restrict_targets(&self, procedure: &Procedure<'_>, scan: &mut ScriptScan) {
        for point in &mut scan.points {
            let operations = procedure.operation_count_at(point.step);
            let mut nodes = Vec::new();
            for feature in features_of(&point.state, procedure) {
                if self.features.contains(&(operations, feature.clone())) {
                    let (LayoutFeature::Shard(own) | LayoutFeature::NoMajority(own)) = feature;
                    nodes.extend(own);
                }
            }

            nodes.retain(|node| point.targets.includes(&[*node]));
            point.targets = if nodes.is_empty() {
                FaultTargets::PreviouslyFatal
            } else {
                FaultTargets::Nodes(nodes)
            };
        }
    }
}

fn features_of(snapshot: &LayoutSnapshot, procedure: &Procedure<'_>) -> Vec<LayoutFeature> {
    let mut features = Vec::new();
    for master in snapshot.layout.slot_owners() {
        let nodes = std::iter::once(master).chain(snapshot.layout.synced_replicas(master));
        features.push(LayoutFeature::Shard(nodes.collect()));
    }
    for loss in procedure.losses.iter().filter(|loss| loss.fault == ScriptFault::Kill) {
        if snapshot.lacks_majority_without(&loss.domain.nodes) {
            features.push(LayoutFeature::NoMajority(loss.domain.nodes.clone()));
        }
    }
    features
}
