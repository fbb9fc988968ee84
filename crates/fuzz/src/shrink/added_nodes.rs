//! Shrinking passes that remove added nodes and reduce the number of upgraded nodes.

use crate::generate::{FIRST_PORT, added_node_id, is_extra_node};
use crate::shrink::candidate::ParsedCase;
use crate::shrink::renumber::{self, index_without};
use sim_engine::NodeNo;
use sim_scenario::Located;
use sim_scenario::step::{Entry, Step};

/// Returns candidates that each make one change: remove an added node and its steps, compact the
/// added nodes' ports, or drop one node from an upgrade.
pub(super) fn candidates(case: &ParsedCase) -> Vec<ParsedCase> {
    let extra = ExtraNodes::of(case);
    let mut candidates = Vec::new();
    for (removed, &table_index) in (extra.first..).zip(&extra.indices) {
        let mut settings = case.settings.clone();
        settings.node.remove(table_index);
        let new_number = |NodeNo(node)| index_without(node, removed).map(NodeNo);
        candidates.extend(renumber::with_settings(case, settings, &new_number, |entry| entry));
    }

    candidates.extend(extra.compact_ports(case));
    candidates.extend(with_fewer_upgrades(case));
    candidates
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
    fn of(case: &ParsedCase) -> ExtraNodes {
        let tables = &case.settings.node;
        let indices: Vec<_> =
            (0..tables.len()).filter(|&index| is_extra_node(&tables[index])).collect();
        let first = (case.roster.len() - indices.len()) as u32;
        let ports = (0..first).map(|node| case.roster.address(NodeNo(node)).port());
        let port = ports.max().map_or(FIRST_PORT as u16, |port| port.saturating_add(1));
        ExtraNodes { first, port, indices }
    }

    /// Returns a candidate in which the extra nodes use the ports directly after the cluster's
    /// ports. Returns `None` if they already use those ports.
    fn compact_ports(&self, case: &ParsedCase) -> Option<ParsedCase> {
        let mut settings = case.settings.clone();
        for (&index, port) in self.indices.iter().zip(self.port..) {
            let node = &mut settings.node[index].value;
            // A generated ID starts with the port, so it changes too.
            if let Some(id) = &mut node.id
                && id.value == added_node_id(node.port.value.into())
            {
                *id = Located::new(added_node_id(port.into()));
            }
            node.port = Located::new(port);
        }
        if settings == case.settings {
            return None;
        }

        // The nodes keep their numbers, but the steps must name the new ports.
        renumber::with_settings(case, settings, &Some, |entry| entry)
    }
}

/// Returns candidates that each drop one node from an `upgrade` step.
fn with_fewer_upgrades(case: &ParsedCase) -> Vec<ParsedCase> {
    let mut candidates = Vec::new();
    for (index, parsed) in case.steps.iter().enumerate() {
        let Some(Entry::Step { at, after, duration, start_offset, ref step }) = parsed.entry else {
            continue;
        };
        let Step::Upgrade(nodes, version) = step else { continue };
        if nodes.len() < 2 {
            continue;
        }

        for removed in 0..nodes.len() {
            let mut remaining = nodes.clone();
            remaining.remove(removed);
            let step = Step::Upgrade(remaining, *version);
            let entry = Entry::Step { at, after, duration, start_offset, step };
            candidates.extend(case.with_entry(index, entry));
        }
    }
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::candidate::ParsedStep;

    fn plan(steps: &str) -> ParsedCase {
        let text = format!(
            "[cluster]\nmasters = 3\nformed = true\n[[node]]\nport = 7006\nid = '{}'\n\
             [[node]]\nport = 7007\n[script]\nsteps = ['{steps}']",
            added_node_id(7006)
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
        let fewer = candidates(&plan);
        assert_eq!(lines(&fewer[0]), ["start 7007"]);
        assert_eq!(lines(&fewer[1]), ["start 7006", "redis-cli -p 7000 cluster forget {7006.id}"]);
        assert_eq!(
            lines(&fewer[2]),
            ["start 7003", "start 7004", "redis-cli -p 7000 cluster forget {7003.id}"]
        );
        let id = fewer[2].settings.node[0].value.id.as_ref().unwrap();
        assert_eq!(id.value, added_node_id(7003));
        assert_eq!(fewer.len(), 3);
    }

    #[test]
    fn upgrades_shrink_one_node_at_a_time() {
        let plan = plan("upgrade 7000 7001 to redis-7.0");
        let fewer = with_fewer_upgrades(&plan);
        let left: Vec<&str> = fewer.iter().flat_map(lines).collect();
        assert_eq!(left, ["upgrade 7001 to redis-7.0", "upgrade 7000 to redis-7.0"]);
    }
}
