//! Shrinking passes that remove added nodes and reduce upgrades.

use crate::fuzz::draw::{FIRST_PORT, id_of_added, is_outsider};
use crate::fuzz::shrink::nodes::ClusterSize;
use crate::fuzz::shrink::plan::ReadPlan;
use crate::fuzz::shrink::renamed;
use sim_engine::network::NodeNo;
use sim_scenario::file::ScenarioFile;
use sim_scenario::located::Located;
use sim_scenario::step::{Entry, Step};

/// Returns candidates that remove one added node and its steps, compact the ports of the added
/// nodes, or upgrade one node fewer.
pub(super) fn fewer(plan: &ReadPlan) -> Vec<ReadPlan> {
    let nodes = NodesBeside::of(&plan.above);
    let without = nodes.places.iter().enumerate().filter_map(|(number, &place)| {
        let mut above = plan.above.clone();
        above.node.remove(place);
        let gone = nodes.first + number as u32;
        let moved = |NodeNo(node)| (node != gone).then(|| NodeNo(node - u32::from(node > gone)));
        renamed::under(plan, above, &moved, |entry| entry)
    });
    without.chain(nodes.moved_up(plan)).chain(fewer_upgraded(plan)).collect()
}

/// The nodes that start outside the cluster.
struct NodesBeside {
    /// The roster number of the first extra node.
    first: u32,
    /// The first port after those of the cluster nodes.
    port: u16,
    /// The indices of the extra nodes among the `[[node]]` tables.
    places: Vec<usize>,
}

impl NodesBeside {
    fn of(above: &ScenarioFile) -> NodesBeside {
        let cluster = above.cluster.as_ref().map(|cluster| &cluster.value);
        let first = cluster.map_or(0, |cluster| ClusterSize::of(cluster).nodes());
        let first_port = cluster.and_then(|cluster| cluster.first_port.as_ref());
        let first_port = first_port.map_or(FIRST_PORT as u16, |port| port.value);
        let places = above.node.iter().enumerate();
        let places = places.filter(|(_, node)| is_outsider(node)).map(|(place, _)| place).collect();
        NodesBeside { first, port: first_port.saturating_add(first as u16), places }
    }

    /// Returns a candidate whose extra nodes use the ports directly after the cluster's, or `None`
    /// if they already do.
    fn moved_up(&self, plan: &ReadPlan) -> Option<ReadPlan> {
        let mut above = plan.above.clone();
        for (&place, port) in self.places.iter().zip(self.port..) {
            let node = &mut above.node[place].value;
            let is_named_so =
                |id: &Located<String>| id.value == id_of_added(node.port.value.into());
            if node.id.as_ref().is_some_and(is_named_so) {
                node.id = Some(Located::new(id_of_added(port.into())));
            }
            node.port = Located::new(port);
        }
        (above != plan.above).then(|| renamed::under(plan, above, &Some, |entry| entry)).flatten()
    }
}

/// Returns the candidates that leave one node out of an `upgrade` step.
fn fewer_upgraded(plan: &ReadPlan) -> Vec<ReadPlan> {
    let mut all = Vec::new();
    for (at, step) in plan.steps.iter().enumerate() {
        let Some(Step::Upgrade(nodes, version)) = step.step() else { continue };
        for gone in (0..nodes.len()).filter(|_| nodes.len() > 1) {
            let mut entry = step.entry.clone();
            if let Some(Entry::Step { step, .. }) = &mut entry {
                let mut left = nodes.clone();
                left.remove(gone);
                *step = Step::Upgrade(left, *version);
            }
            all.extend(entry.and_then(|entry| plan.with_entry(at, entry)));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::shrink::plan::ReadStep;

    fn plan(steps: &str) -> ReadPlan {
        let text = format!(
            "[cluster]\nmasters = 3\nformed = true\n[[node]]\nport = 7006\nid = '{}'\n\
             [[node]]\nport = 7007\n[script]\nsteps = ['{steps}']",
            id_of_added(7006)
        );
        let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).unwrap();
        ReadPlan::new(&file).unwrap()
    }

    fn lines(plan: &ReadPlan) -> Vec<&str> {
        plan.steps.iter().map(ReadStep::text).collect()
    }

    #[test]
    fn nodes_beside_the_cluster_are_left_out_or_move_up_to_it() {
        let plan = plan("start 7006', 'start 7007', 'redis-cli -p 7000 cluster forget {7006.id}");
        let fewer = fewer(&plan);
        assert_eq!(lines(&fewer[0]), ["start 7007"]);
        assert_eq!(lines(&fewer[1]), ["start 7006", "redis-cli -p 7000 cluster forget {7006.id}"]);
        assert_eq!(
            lines(&fewer[2]),
            ["start 7003", "start 7004", "redis-cli -p 7000 cluster forget {7003.id}"]
        );
        let id = fewer[2].above.node[0].value.id.as_ref().unwrap();
        assert_eq!(id.value, id_of_added(7003));
        assert_eq!(fewer.len(), 3);
    }

    #[test]
    fn nodes_that_need_no_upgrade_get_none() {
        let plan = plan("upgrade 7000 7001 to redis-7.0");
        let fewer = fewer_upgraded(&plan);
        let left: Vec<&str> = fewer.iter().flat_map(lines).collect();
        assert_eq!(left, ["upgrade 7001 to redis-7.0", "upgrade 7000 to redis-7.0"]);
    }
}
