//! Decides which nodes are interchangeable, so that a fault has to be simulated for only one of them.
//!
//! A caller adds what its own steps can tell apart, such as the nodes that a fault names.

use sim_core::SharedSort;
use sim_engine::NodeNo;
use sim_node::config::Config;
use sim_scenario::plan::Plan;

/// Returns a number for each node, by node number, that is equal for nodes which the scenario sets up
/// alike. Their addresses, IDs and roles may differ.
#[must_use]
pub fn node_classes(plan: &Plan) -> Vec<usize> {
    let mut traits = Vec::new();
    for (node, settings) in plan.nodes.iter().zip(settings_classes(plan)) {
        let server = node.server.as_ref().map(|server| &server.value);
        traits.push((settings, node.data, node.clock_offset, &node.nodes_conf, server));
    }
    first_occurrence_indices(&traits)
}

/// Like [`node_classes`], but only compares the versions and the directives.
#[must_use]
pub fn settings_classes(plan: &Plan) -> Vec<usize> {
    let configs = plan.nodes.iter().map(|node| node.config.clone());
    let comparable = configs.map(|config| Config { port: 0, lines: Vec::new(), ..config });
    first_occurrence_indices(&Vec::from_iter(comparable))
}

/// Returns a shard's master, and then its replicas in the order of their signatures. Two shards are
/// interchangeable if the signatures are equal.
pub fn canonical_members<S: Ord>(
    master: NodeNo,
    replicas: &[NodeNo],
    signature: impl Fn(NodeNo) -> S,
) -> (Vec<NodeNo>, Vec<S>) {
    let mut nodes = replicas.to_vec();
    nodes.shared_sort_by_key(|&node| signature(node));
    nodes.insert(0, master);
    let signatures = nodes.iter().map(|&node| signature(node)).collect();
    (nodes, signatures)
}

/// Returns the index of the first equal value for each value.
pub fn first_occurrence_indices<T: PartialEq>(values: &[T]) -> Vec<usize> {
    let first = |value| values.iter().take_while(|other| *other != value).count();
    values.iter().map(first).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_setting_of_its_own_sets_a_node_apart() {
        let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }
            script.steps = ['wait 1s']
            node = [
                { port = 7001, member = true, zone = 'a' },
                { port = 7002, member = true, config.min-replicas-to-write = 1 },
                { port = 7004, member = true, clock-offset = '1s' },
                { port = 7005, member = true, version = '8.10' },
            ]";
        let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();
        assert_eq!(node_classes(&plan), [0, 0, 2, 0, 4, 5]);
    }
}
