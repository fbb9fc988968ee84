//! Checks causal analysis with counterfactual runs: the reported causes must be sufficient for the
//! effect, and each of them must be necessary.

use std::collections::{BTreeMap, BTreeSet};

use sim_analysis::trace::{CausalGraph, EventKind, Trace};
use sim_engine::{Fault, NodeNo};
use sim_node::Notice;
use sim_runner::{Options, Silence};

use crate::common;

/// Step templates for the faults to inject.
const FAULT_STEPS: [&str; 4] = ["kill {}", "pause {}", "partition {} | rest", "segfault {}"];
const NODES: u32 = 6;

/// A fault that is injected `after + 1` seconds after the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NodeFault {
    node: u32,
    kind: usize,
    after: usize,
}

/// A state change that a fault can cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    /// The first node marks the second as FAIL.
    MarkedFail(NodeNo, NodeNo),
    /// The first node is promoted to replace the second.
    Promotion(NodeNo, NodeNo),
    /// The node's cluster state changes to `fail`.
    ClusterDown(NodeNo),
}

/// Maps each effect to the nodes whose faults are reported as its causes.
type Effects = BTreeMap<Effect, BTreeSet<u32>>;

/// Injects only the faults that target nodes in `kept`, and returns their effects. Skipping the
/// other faults does not change the timing.
fn effects(faults: &[NodeFault], kept: &BTreeSet<u32>) -> Effects {
    let mut steps = String::new();
    for fault in faults {
        steps.push_str(&format!("\"wait {}s\", ", 1 + fault.after));
        if kept.contains(&fault.node) {
            let step = FAULT_STEPS[fault.kind].replace("{}", &(7000 + fault.node).to_string());
            steps.push_str(&format!("\"{step}\", "));
        }
    }
    let head = common::three_masters(1_000, "");
    let text = format!("seed = 3\n{head}[script]\nsteps = [{steps}\"wait 8s\"]\n");
    let plan = sim_scenario::load("plan.toml", text.as_bytes(), &[]).unwrap();
    let options = Options { without_logs: true, ..Options::default() };
    let trace = Trace::of(&plan, &options, &mut Silence);
    let graph = CausalGraph::of(&trace);
    let hit = |index: usize| match &trace.events[index].kind {
        EventKind::Fault(Fault::Partition(groups)) => Some(groups[0][0].0),
        EventKind::Fault(Fault::Pause(node))
        | EventKind::Exited(node, _)
        | EventKind::Crashed(node) => Some(node.0),
        _ => None,
    };
    let mut effects = Effects::new();
    for (at, event) in trace.events.iter().enumerate() {
        let EventKind::Notice(node, notice) = event.kind else { continue };
        let effect = match notice {
            Notice::Fail { peer, .. } => Effect::MarkedFail(node, trace.node(peer).unwrap()),
            Notice::Promoted { old_master, .. } => {
                Effect::Promotion(node, trace.node(old_master).unwrap())
            }
            Notice::State { ok: false, .. } => Effect::ClusterDown(node),
            _ => continue,
        };
        let named = graph.transitive_causes([at]).into_iter().filter_map(hit).collect();
        effects.entry(effect).or_insert(named);
    }
    effects
}

/// Generates schedules of faults on three distinct nodes, varying the order, the kinds of fault and
/// the delays.
fn schedules() -> Vec<Vec<NodeFault>> {
    let mut schedules = Vec::new();
    for first in 0..NODES {
        for second in (0..NODES).filter(|&node| node != first) {
            let third = (first + second + 1) % NODES;
            if third != first && third != second {
                let index = schedules.len();
                let fault = |(at, node): (usize, u32)| {
                    let how = (index / 4_usize.pow(at as u32) + at) % FAULT_STEPS.len();
                    NodeFault { node, kind: how, after: (index + at) % 3 }
                };
                schedules.push([first, second, third].into_iter().enumerate().map(fault).collect());
            }
        }
    }
    schedules
}

#[test]
#[ignore = "slow"]
fn reported_causes_are_sufficient_and_necessary() {
    let (enough, needed) = check_causes(schedules().into_iter().step_by(6));
    assert!(enough > 20 && needed > 10, "{enough} {needed}");
}

#[test]
#[ignore = "slow"]
fn reported_causes_hold_for_all_schedules() {
    let (enough, needed) = check_causes(schedules().into_iter());
    assert!(enough > 150 && needed > 100, "{enough} {needed}");
}

/// Checks that the reported causes are sufficient by rerunning each schedule with only those
/// faults. Checks that they are necessary by removing them one at a time. Returns the number of
/// checks of each kind.
fn check_causes(schedules: impl Iterator<Item = Vec<NodeFault>>) -> (usize, usize) {
    let (mut sufficient, mut necessary) = (0, 0);
    for faults in schedules {
        let all: BTreeSet<u32> = faults.iter().map(|blow| blow.node).collect();
        let mut runs: BTreeMap<BTreeSet<u32>, Effects> = BTreeMap::new();
        let whole = effects(&faults, &all);
        let mut happens = |kept: BTreeSet<u32>, effect: &Effect| {
            let run = runs.entry(kept).or_insert_with_key(|kept| effects(&faults, kept));
            run.contains_key(effect)
        };
        for (effect, named) in &whole {
            assert!(
                happens(named.clone(), effect),
                "{faults:?}: {named:?} should be sufficient for {effect:?}"
            );
            sufficient += 1;
            // The cluster can be down for several independent reasons, so no single cause is
            // necessary.
            if !matches!(effect, Effect::ClusterDown(_)) {
                for one in named {
                    let others: BTreeSet<u32> =
                        all.iter().copied().filter(|it| it != one).collect();
                    assert!(!happens(others, effect), "{faults:?}: {effect:?} without {one}");
                    necessary += 1;
                }
            }
        }
    }
    (sufficient, necessary)
}
