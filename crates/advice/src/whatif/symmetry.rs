//! Finds faults that are equivalent, so that only one of them has to be simulated.
//!
//! Two faults on the same cluster are equivalent if some renumbering of the shards and of the
//! replicas within each shard turns one into the other. The renumbering must preserve each node's
//! role, its state in the listing, its `nofailover` flag and its part in every fault step, as well
//! as the number of slots of each shard to within rounding. Addresses, IDs and epochs may differ:
//! they only break ties, which the seeds vary anyway.

use crate::trial::{NodeState, Run, Trial};
use crate::whatif::faults;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// Everything that distinguishes one node from another in a simulation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct NodePart {
    /// For each group of nodes that a fault step names, whether this node is in it.
    groups: Vec<bool>,
    is_absent: bool,
    never_takes_over: bool,
}

/// A shard's size, and its master followed by its replicas in canonical order.
#[derive(Debug)]
struct CanonicalShard {
    index: usize,
    slots: u16,
    parts: Vec<NodePart>,
    nodes: Vec<NodeNo>,
}

/// The canonical form of a cluster and its faults. The faults of two forms must come from the same
/// text, apart from their targets.
#[derive(Debug)]
pub(super) struct CanonicalForm(Vec<CanonicalShard>);

/// Returns the groups of interchangeable nodes that a step names, or `None` if the step may depend
/// on more than that.
fn groups(step: &Step) -> Option<Vec<Vec<NodeNo>>> {
    match step {
        Step::Process(_, nodes) => Some(vec![nodes.clone()]),
        Step::Disturb(faults) => match faults.as_slice() {
            [Fault::Partition(sides)] => Some(sides.clone()),
            [Fault::Heal] => Some(Vec::new()),
            all if all.iter().all(|it| matches!(it, Fault::LoseDisk(_) | Fault::LoseConfig(_))) => {
                Some(vec![all.iter().flat_map(Fault::nodes).collect()])
            }
            _ => None,
        },
        // These steps also depend on the names and the readiness of other pods.
        Step::Pods(pods) if pods.options.waits_for_other_pods() => None,
        Step::Pods(pods) => Some(vec![pods.nodes.clone()]),
        Step::Wait(_) => Some(Vec::new()),
        _ => None,
    }
}

impl CanonicalForm {
    /// Returns `None` if the faults are of a kind whose equivalence cannot be established.
    pub(super) fn of(plan: &Plan) -> Option<CanonicalForm> {
        let groups = faults::steps(plan).map(|it| groups(&it.step).filter(|_| !it.has_names));
        let groups = groups.collect::<Option<Vec<_>>>()?.concat();
        let absent = plan.absent();
        let part = |node: NodeNo| NodePart {
            groups: groups.iter().map(|group| group.contains(&node)).collect(),
            is_absent: absent.contains(&node),
            never_takes_over: plan.nodes[node.index()].config.replica_no_failover,
        };
        let shards = plan.masters.iter().enumerate().map(|(index, master)| {
            let mut nodes = master.replicas.clone();
            nodes.sort_by_cached_key(|&node| part(node));
            nodes.insert(0, master.node);
            let parts = nodes.iter().map(|&node| part(node)).collect();
            CanonicalShard { index, slots: master.slots.len(), parts, nodes }
        });
        let mut shards: Vec<CanonicalShard> = shards.collect();
        shards.sort_by(|a, b| (&a.parts, a.slots).cmp(&(&b.parts, b.slots)));
        let members: usize = shards.iter().map(|shard| shard.nodes.len()).sum();
        (members == plan.nodes.len()).then_some(CanonicalForm(shards))
    }

    pub(super) fn is_equivalent(&self, other: &CanonicalForm) -> bool {
        let is_same_size = |a: u16, b: u16| (a == 0) == (b == 0) && a.abs_diff(b) <= 1 + a / 100;
        let mut pairs = self.0.iter().zip(&other.0);
        self.0.len() == other.0.len()
            && pairs.all(|(a, b)| a.parts == b.parts && is_same_size(a.slots, b.slots))
    }

    /// Converts the results of this form's faults into those of `other`'s equivalent faults, whose
    /// scenario is `plan`.
    pub(super) fn translate(&self, trial: &Trial, other: &CanonicalForm, plan: &Plan) -> Trial {
        let pairs = || self.0.iter().zip(&other.0);
        let mut images = vec![NodeNo(0); plan.nodes.len()];
        for (from, to) in pairs().flat_map(|(a, b)| a.nodes.iter().zip(&b.nodes)) {
            images[from.index()] = *to;
        }
        let image = |node: NodeNo| images[node.index()];
        let set_image = |nodes: &[NodeNo]| {
            let mut nodes: Vec<NodeNo> = nodes.iter().copied().map(image).collect();
            nodes.sort_unstable();
            nodes
        };
        let translate = |run: &Run| {
            let mut new = Run { down: set_image(&run.down), ..run.clone() };
            new.absences.iter_mut().for_each(|(_, nodes)| *nodes = set_image(nodes));
            for (from, to) in pairs() {
                let shard = &mut new.shards[to.index];
                shard.clone_from(&run.shards[from.index]);
                shard.promoted = shard.promoted.map(image);
                shard.successors.iter_mut().for_each(|(_, node)| *node = image(*node));
            }
            for (state, &node) in run.nodes.iter().zip(&images) {
                let planned = &plan.nodes[node.index()];
                let id = if state.is_stranger { state.id } else { planned.id };
                let has_moved = plan.roster.at(state.address).is_none();
                let address = if has_moved { state.address } else { planned.address };
                new.nodes[node.index()] = NodeState { address, id, ..*state };
            }
            new
        };
        Trial { results: trial.results().iter().map(translate).collect() }
    }
}
