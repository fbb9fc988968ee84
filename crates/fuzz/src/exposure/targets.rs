//! Selects the failure domains that are lost at a point of a script.

use std::collections::BTreeMap;

use crate::base::layout::Layout;
use crate::campaign::exposure::ScriptFault;
use crate::exhaustive::equivalence;
use crate::exhaustive::representatives::Representatives;
use crate::exhaustive::survival::SurvivalFault;
use crate::exposure::procedure::Procedure;
use crate::trial::node_history::NodeHistories;
use sim_engine::NodeNo;

/// The failure domains to test at a point. Those that were fatal at the previous point are always tested.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum FaultTargets {
    All,
    /// All domains but the keys of this map. Each of those is equivalent to its value.
    Distinct(BTreeMap<Vec<NodeNo>, Vec<NodeNo>>),
    /// The domains that have any of these nodes.
    Nodes(Vec<NodeNo>),
    /// No others. The point finds the end of a window that gossip or a timer closes.
    PreviouslyFatal,
}

impl FaultTargets {
    /// Selects every domain, but only one of those that are equivalent in shards without `changed` nodes.
    pub(super) fn distinct(
        procedure: &Procedure<'_>,
        layout: &Layout,
        histories: &NodeHistories,
        changed: &[NodeNo],
    ) -> FaultTargets {
        let state = |node| layout.state_of(node);
        let classes =
            equivalence::with_histories(&procedure.survival.node_classes, histories, state);
        let mut shards = layout.shards();
        shards.retain(|shard| shard.iter().all(|node| !changed.contains(node)));

        // Every kind of fault has the same domains.
        let mut kills = Vec::new();
        for loss in procedure.losses.iter().filter(|loss| loss.fault == ScriptFault::Kill) {
            let nodes = loss.domain.nodes.clone();
            kills.push(SurvivalFault { kind: loss.fault.loss_kind(), nodes, far_side: Vec::new() });
        }
        FaultTargets::Distinct(Representatives::select(&mut kills, &shards, &classes).of_domain)
    }

    /// Returns true if a domain with these nodes is a target.
    pub(super) fn includes(&self, domain: &[NodeNo]) -> bool {
        match self {
            FaultTargets::All => true,
            FaultTargets::Distinct(omitted) => !omitted.contains_key(domain),
            FaultTargets::Nodes(nodes) => nodes.iter().any(|node| domain.contains(node)),
            FaultTargets::PreviouslyFatal => false,
        }
    }

    /// Returns the domain that is tested in place of `domain`, which may be itself.
    pub(super) fn representative<'a>(&'a self, domain: &'a [NodeNo]) -> &'a [NodeNo] {
        let FaultTargets::Distinct(omitted) = self else { return domain };
        omitted.get(domain).map_or(domain, Vec::as_slice)
    }

    pub(super) fn union(self, other: FaultTargets) -> FaultTargets {
        match (self, other) {
            (FaultTargets::Nodes(some), FaultTargets::Nodes(others)) => {
                FaultTargets::Nodes([some, others].concat())
            }
            (FaultTargets::PreviouslyFatal, targets) | (targets, FaultTargets::PreviouslyFatal) => {
                targets
            }
            (FaultTargets::Distinct(mut omitted), targets)
            | (targets, FaultTargets::Distinct(mut omitted)) => {
                omitted.retain(|domain, _| !targets.includes(domain));
                FaultTargets::Distinct(omitted)
            }
            _ => FaultTargets::All,
        }
    }
}
