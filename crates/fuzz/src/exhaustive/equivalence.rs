//! Decides which nodes and shards a scenario can tell apart, other than by their settings.

use crate::base::BaseScenario;
use crate::base::promises::{concerns_data, is_zero_check};
use crate::base::script::LineRole;
use crate::exhaustive::partial_cuts::NodeClass;
use crate::trial::node_history::NodeHistories;
use sim_analysis::domains::named_groups;
use sim_analysis::equivalence::{self, first_occurrence_indices};
use sim_core::{SLOTS, Slot, SlotSet};
use sim_engine::{ClientLibrary, NodeNo, WorkloadSettings};
use sim_scenario::GroupKind;
use sim_scenario::condition::Condition;
use sim_scenario::plan::{Plan, PlannedStep, ShardData};
use sim_scenario::step::Step;

/// The number of keys per workload that are examined to find the shards that it writes to.
const KEYS_MAX: usize = 1_000_000;
/// The percentage by which a shard may have more keys than an equivalent one. Hashing spreads a few
/// hundred keys this unevenly over equal slot ranges.
pub(crate) const KEY_SKEW_PERCENT: u64 = 50;

/// The properties that two shards must share to be interchangeable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ShardClass {
    /// The master, if the shard is like no other.
    unique_master: Option<NodeNo>,
    has_slots: bool,
    data: ShardData,
    /// For each workload, a number that is equal for shards with about as many keys.
    key_count_bands: Vec<u64>,
}

/// Returns true if every node may behave differently, regardless of its settings and role.
pub(super) fn distinguishes_nodes(plan: &Plan) -> bool {
    if distinguishes_by_step(plan) {
        return true;
    }

    // The order of IDs decides epoch collisions, replica migration and tied ranks. Only IDs that
    // are drawn anew for each seed favour no node.
    let has_fixed_ids = plan.nodes.iter().any(|node| node.id.is_some());
    // This client asks the nodes for the slot map in a fixed order.
    let prefers_first_node = plan
        .workloads
        .iter()
        .any(|workload| workload.settings.library == ClientLibrary::RedisRbCluster);
    has_fixed_ids || prefers_first_node
}

/// Returns true if a step can tell one node or shard from another.
pub(super) fn distinguishes_by_step(plan: &Plan) -> bool {
    plan.steps.iter().any(names_node)
}

fn names_node(planned: &PlannedStep) -> bool {
    planned.has_runtime_placeholders || !is_node_agnostic(&planned.step)
}

/// Returns the class of each shard in `plan.masters`. The search may treat shards of one class as
/// interchangeable.
pub(super) fn shard_classes(plan: &Plan) -> Vec<ShardClass> {
    // A single key or slot can decide whether a count crosses a threshold. If the script checks
    // such a count, each shard gets a class of its own.
    let is_size_decisive = plan.steps.iter().any(|planned| checks_threshold(&planned.step));

    let mut classes = Vec::new();
    for shard in &plan.masters {
        let unique_master = is_size_decisive.then_some(shard.node);
        classes.push(ShardClass {
            unique_master,
            has_slots: !shard.slots.is_empty(),
            data: plan.nodes[shard.node.index()].data,
            key_count_bands: Vec::new(),
        });
    }

    // Compare the shards' key counts.
    for workload in &plan.workloads {
        let counts = key_counts(&workload.settings, plan.masters.iter().map(|shard| &shard.slots));
        for (class, &count) in classes.iter_mut().zip(&counts) {
            class.key_count_bands.push(band_start(count, &counts));
        }
    }
    classes
}

/// Returns the class of each node for the faults of `--survive`, indexed by node number.
pub(super) fn node_classes(base: &BaseScenario, plan: &Plan, may_merge: bool) -> Vec<NodeClass> {
    let shards = &base.topology().shards;
    let settings = equivalence::settings_classes(plan);

    // The size of a shard affects how many writes it loses, but not whether it fails over.
    let is_size_decisive =
        base.promise_steps().any(|step| concerns_data(step) && checks_threshold(step));
    // The effects of a procedure are known: they are in the topology and the settings.
    let is_node_specific = match (&base.procedure, &base.script) {
        (Some(procedure), Some(script)) => {
            let promises = script.lines.iter().filter(|line| line.role == LineRole::Promise);
            promises.flat_map(|line| &line.step).any(names_node)
                || procedure.final_cluster().has_open_slots
        }
        _ => distinguishes_by_step(plan),
    };
    let all_differ = is_node_specific || is_size_decisive || !may_merge;
    let slots = shards.iter().map(|shard| &shard.slots);
    let counts = Vec::from_iter(
        plan.workloads.iter().map(|workload| key_counts(&workload.settings, slots.clone())),
    );

    let mut traits = Vec::new();
    for (index, shard) in shards.iter().enumerate() {
        traits.push(ShardClass {
            unique_master: all_differ.then_some(shard.nodes[0]),
            has_slots: !shard.slots.is_empty(),
            data: plan.nodes[shard.nodes[0].index()].data,
            key_count_bands: counts.iter().map(|counts| counts[index].min(1)).collect(),
        });
    }

    let mut classes = vec![NodeClass { shard: 0, settings: 0 }; plan.nodes.len()];
    for (shard, class) in shards.iter().zip(first_occurrence_indices(&traits)) {
        for node in &shard.nodes {
            classes[node.index()] = NodeClass { shard: class, settings: settings[node.index()] };
        }
    }
    classes
}

/// Refines `classes` by each node's zone and settings.
pub(super) fn with_places(classes: &[NodeClass], plan: &Plan) -> Vec<usize> {
    let zones = named_groups(plan, GroupKind::Zone);
    let node_classes = equivalence::node_classes(plan);
    let mut traits = Vec::new();
    for node in plan.roster.all() {
        let zone = zones.iter().position(|(_, nodes)| nodes.contains(&node));
        traits.push((classes[node.index()], zone, node_classes[node.index()]));
    }
    first_occurrence_indices(&traits)
}

/// Refines `classes` by each node's history and `state`.
pub(crate) fn with_histories<S: PartialEq>(
    classes: &[usize],
    histories: &NodeHistories,
    state: impl Fn(NodeNo) -> S,
) -> Vec<usize> {
    let numbered = (0..).map(NodeNo).zip(classes);
    let traits = numbered.map(|(node, class)| (class, state(node), histories.get(node)));
    first_occurrence_indices(&Vec::from_iter(traits))
}

fn checks_threshold(step: &Step) -> bool {
    matches!(step, Step::ExpectWorkload(_, assertion) if !is_zero_check(assertion))
}

/// Returns the number of a workload's keys in each shard.
pub(super) fn key_counts<'a>(
    workload: &WorkloadSettings,
    shards: impl Iterator<Item = &'a SlotSet>,
) -> Vec<u64> {
    let keys = (0..workload.clients)
        .flat_map(|client| (0..workload.keys).map(move |key| (client, key)))
        .map(|(client, key)| format!("{}:{client}:{key}", workload.prefix));
    let mut per_slot = vec![0; usize::from(SLOTS)];
    for key in keys.take(KEYS_MAX) {
        per_slot[Slot::of_key(key.as_bytes()).index()] += 1;
    }
    shards.map(|slots| slots.iter().map(|slot| per_slot[slot.index()]).sum()).collect()
}

/// Divides `counts` into bands no wider than [`KEY_SKEW_PERCENT`], and returns the lowest value in
/// the band of `count`.
fn band_start(count: u64, counts: &[u64]) -> u64 {
    let mut lower: Vec<u64> = counts.iter().copied().filter(|&other| other <= count).collect();
    lower.sort_unstable();

    let mut start = 0;
    for other in lower {
        if other * 100 > start * (100 + KEY_SKEW_PERCENT) {
            start = other;
        }
    }
    start
}

/// Returns true if a step cannot tell one node or shard from another.
fn is_node_agnostic(step: &Step) -> bool {
    match step {
        Step::Expect(condition) | Step::ExpectAlways(condition) | Step::WaitUntil(condition, _) => {
            is_cluster_wide(condition)
        }
        Step::Wait(_) | Step::ExpectInvariants(_) | Step::Note(_) => true,
        _ => step.is_about_workload(),
    }
}

fn is_cluster_wide(condition: &Condition) -> bool {
    match condition {
        Condition::Cluster(_)
        | Condition::Healthy
        | Condition::Served
        | Condition::Settled
        | Condition::NodesAgree
        | Condition::EpochsDiffer => true,
        Condition::Not(inner) => is_cluster_wide(inner),
        Condition::All(parts) => parts.iter().all(is_cluster_wide),
        _ => false,
    }
}
