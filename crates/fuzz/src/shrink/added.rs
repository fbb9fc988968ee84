//! Shrinking passes that remove added nodes and reduce the number of upgraded nodes.

use crate::generate::{FIRST_PORT, id_of_added, is_outsider};
use crate::shrink::candidate::ParsedCase;
use crate::shrink::renumber;
use sim_engine::network::NodeNo;
use sim_scenario::located::Located;
use sim_scenario::step::{Entry, Step};

/// Returns candidates that each make one change: remove an added node and its steps, compact the
/// added nodes' ports, or drop one node from an upgrade.
pub(super) fn fewer(plan: &ParsedCase) -> Vec<ParsedCase> {
    let nodes = ExtraNodes::of(plan);
    let without = nodes.indices.iter().enumerate().filter_map(|(number, &index)| {
        let mut settings = plan.settings.clone();
        settings.node.remove(index);
        let removed = nodes.first + number as u32;
        let moved =
            |NodeNo(node)| (node != removed).then(|| NodeNo(node - u32::from(node > removed)));
        renumber::with_settings(plan, settings, &moved, |entry| entry)
    });
    without.chain(nodes.compact_ports(plan)).chain(fewer_upgraded(plan)).collect()
}

/// The nodes that start outside the cluster.
struct ExtraNodes {
    /// The roster number of the first extra node.
    first: u32,
    /// The first port after the range used by the cluster nodes.
    port: u16,
    /// The indices of the extra nodes among the `[[node]]` tables.
    indices: Vec<usize>,
}

impl ExtraNodes {
    fn of(plan: &ParsedCase) -> ExtraNodes {
        let tables = plan.settings.node.iter().enumerate();
        let indices: Vec<_> = tables.filter(|(_, it)| is_outsider(it)).map(|(at, _)| at).collect();
        let first = (plan.roster.len() - indices.len()) as u32;
        let ports = (0..first).map(|node| plan.roster.address(NodeNo(node)).port());
        let port = ports.max().map_or(FIRST_PORT as u16, |port| port.saturating_add(1));
        ExtraNodes { first, port, indices }
    }

    /// Returns a candidate in which the extra nodes use the ports directly after the cluster's
    /// ports. Returns `None` if they already use those ports.
    fn compact_ports(&self, plan: &ParsedCase) -> Option<ParsedCase> {
        let mut settings = plan.settings.clone();
        for (&index, port) in self.indices.iter().zip(self.port..) {
            let node = &mut settings.node[index].value;
            let is_generated_id =
                |id: &Located<String>| id.value == id_of_added(node.port.value.into());
            if node.id.as_ref().is_some_and(is_generated_id) {
                node.id = Some(Located::new(id_of_added(port.into())));
            }
            node.port = Located::new(port);
        }
        (settings != plan.settings)
            .then(|| renumber::with_settings(plan, settings, &Some, |entry| entry))
            .flatten()
    }
}

/// Returns candidates that each drop one node from an `upgrade` step.
fn fewer_upgraded(plan: &ParsedCase) -> Vec<ParsedCase> {
    let mut all = Vec::new();
    for (at, step) in plan.steps.iter().enumerate() {
        let Some(Step::Upgrade(nodes, version)) = step.step() else { continue };
        for removed in (0..nodes.len()).filter(|_| nodes.len() > 1) {
            let mut entry = step.entry.clone();
            if let Some(Entry::Step { step, .. }) = &mut entry {
                let mut left = nodes.clone();
                left.remove(removed);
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
    use crate::shrink::candidate::ParsedStep;

    fn plan(steps: &str) -> ParsedCase {
        let text = format!(
            "[cluster]\nmasters = 3\nformed = true\n[[node]]\nport = 7006\nid = '{}'\n\
             [[node]]\nport = 7007\n[script]\nsteps = ['{steps}']",
            id_of_added(7006)
        );
        let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).unwrap();
        ParsedCase::new(&file).unwrap()
    }

    fn lines(plan: &ParsedCase) -> Vec<&str> {
        plan.steps.iter().map(ParsedStep::text).collect()
    }

    #[test]
    fn extra_nodes_are_removed_or_compacted() {
        let plan = plan("start 7006', 'start 7007', 'redis-cli -p 7000 cluster forget {7006.id}");
        let fewer = fewer(&plan);
        assert_eq!(lines(&fewer[0]), ["start 7007"]);
        assert_eq!(lines(&fewer[1]), ["start 7006", "redis-cli -p 7000 cluster forget {7006.id}"]);
        assert_eq!(
            lines(&fewer[2]),
            ["start 7003", "start 7004", "redis-cli -p 7000 cluster forget {7003.id}"]
        );
        let id = fewer[2].settings.node[0].value.id.as_ref().unwrap();
        assert_eq!(id.value, id_of_added(7003));
        assert_eq!(fewer.len(), 3);
    }

    #[test]
    fn upgrades_shrink_one_node_at_a_time() {
        let plan = plan("upgrade 7000 7001 to redis-7.0");
        let fewer = fewer_upgraded(&plan);
        let left: Vec<&str> = fewer.iter().flat_map(lines).collect();
        assert_eq!(left, ["upgrade 7001 to redis-7.0", "upgrade 7000 to redis-7.0"]);
    }
}
