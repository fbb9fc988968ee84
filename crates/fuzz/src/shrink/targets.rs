//! The shrinking pass that removes needless nodes from a fault.

use std::collections::BTreeSet;

use crate::faults::kind::FaultKind;
use crate::shrink::candidate::{ParsedCase, ParsedStep};
use crate::shrink::renumber::renumber_entry;
use sim_engine::NodeNo;
use sim_scenario::step::{Entry, Pattern, Renaming, Step};

/// The maximum number of groups that a fault's nodes are split into. In a large cluster, each
/// candidate therefore removes several nodes at once.
const GROUPS_MAX: usize = 12;

/// Returns the groups of nodes that a candidate may remove from the fault at `index`.
pub(super) fn removable_groups(case: &ParsedCase, index: usize) -> Vec<Vec<NodeNo>> {
    let nodes = fault_nodes(case, index);
    if nodes.len() < 2 {
        return Vec::new();
    }
    nodes.chunks(nodes.len().div_ceil(GROUPS_MAX)).map(<[NodeNo]>::to_vec).collect()
}

/// Returns candidates in which the fault at `index` has half of its nodes, if it has many. Most
/// harm needs only one or two of them, and each run of a large cluster is expensive.
pub(super) fn halved_candidates(case: &ParsedCase, index: usize) -> Vec<ParsedCase> {
    let nodes = fault_nodes(case, index);
    if nodes.len() <= GROUPS_MAX {
        return Vec::new();
    }

    // Replicas have the higher numbers, and are needed less often.
    let (lower, upper) = nodes.split_at(nodes.len() / 2);
    [upper, lower].into_iter().filter_map(|half| without_nodes(case, index, half)).collect()
}

/// Returns the nodes that the step at `index` affects, if it is a fault.
fn fault_nodes(case: &ParsedCase, index: usize) -> Vec<NodeNo> {
    let parsed = &case.steps[index];
    let is_fault = parsed.entry.as_ref().and_then(FaultKind::of_entry).is_some();
    Vec::from_iter(parsed.step().filter(|_| is_fault).map(affected_nodes).unwrap_or_default())
}

fn affected_nodes(step: &Step) -> BTreeSet<NodeNo> {
    if let Some(sides) = step.partition_groups() {
        let mut smaller_sides = sides.to_vec();
        smaller_sides.remove(largest_side(sides));
        return smaller_sides.into_iter().flatten().collect();
    }
    match step {
        Step::Process(_, nodes) | Step::Pattern(Pattern::Swizzle { nodes, .. }) => {
            nodes.iter().copied().collect()
        }
        Step::Pattern(Pattern::FlapPaths { paths, .. }) => {
            paths.iter().flat_map(|(from, to)| [from.node(), to.node()]).flatten().collect()
        }
        Step::Faults(faults) => faults.iter().flat_map(|fault| fault.nodes()).collect(),
        _ => BTreeSet::new(),
    }
}

fn largest_side(sides: &[Vec<NodeNo>]) -> usize {
    (0..sides.len()).max_by_key(|&index| sides[index].len()).unwrap_or(0)
}

/// Returns a copy in which the fault at `index` does not affect `removed`, unless nothing is left of it.
pub(super) fn without_nodes(
    case: &ParsedCase,
    index: usize,
    removed: &[NodeNo],
) -> Option<ParsedCase> {
    let mut entry = case.steps[index].entry.clone()?;
    if let Entry::Step { step, .. } = &mut entry
        && let Some(sides) = step.partition_groups_mut()
    {
        // A node that no side lists would form a side of its own, so it joins the largest one.
        let mut rest = sides.remove(largest_side(sides));
        for side in sides.iter_mut() {
            rest.extend(side.extract_if(.., |node| removed.contains(node)));
        }
        rest.sort_unstable();
        sides.retain(|side| !side.is_empty());
        if sides.is_empty() {
            return None;
        }
        sides.push(rest);
        return case.with_entry(index, entry);
    }

    let moved = |node| Some(node).filter(|node| !removed.contains(node));
    let renaming = Renaming { before: &case.roster, after: &case.roster, moved: &moved };
    case.with_entry(index, renumber_entry(&entry, &renaming)?)
}

/// Returns a copy in which the paths of each fault have their shortest form.
pub(super) fn with_short_paths(case: &ParsedCase) -> ParsedCase {
    let mut steps = case.steps.clone();
    for parsed in &mut steps[case.fixed_steps..] {
        if let Some(Step::Faults(_) | Step::Pattern(_)) = parsed.step()
            && let Some(entry) = parsed.entry.clone()
            && let Some(short) = ParsedStep::of(entry, &case.roster)
            && short.text().len() < parsed.text().len()
        {
            *parsed = short;
        }
    }
    case.with_steps(steps)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::tests::{read, read_on};

    fn candidates(line: &str) -> Vec<String> {
        let (case, _) = read(line);
        let all = removable_groups(&case, 0)
            .into_iter()
            .filter_map(|removed| without_nodes(&case, 0, &removed));
        all.map(|case| case.steps[0].text().to_owned()).collect()
    }

    #[test]
    fn only_a_fault_with_many_nodes_is_halved() {
        let halves = |count: u32| {
            let ports = Vec::from_iter((7000..7000 + count).map(|port| port.to_string()));
            let (case, _) = read_on("masters = 20", &format!("kill {}", ports.join(" ")));
            let candidates = halved_candidates(&case, 0);
            Vec::from_iter(candidates.iter().map(|case| case.steps[0].text().to_owned()))
        };
        assert_eq!(halves(12), [""; 0]);
        assert_eq!(
            halves(13),
            ["kill 7000 7001 7002 7003 7004 7005", "kill 7006 7007 7008 7009 7010 7011 7012"]
        );
    }

    #[test]
    fn each_candidate_removes_one_node() {
        assert_eq!(candidates("kill 7000 7001 for 1s"), ["kill 7001 for 1s", "kill 7000 for 1s"]);
        assert_eq!(
            candidates("cut 7001 <-> 7002 7003"),
            ["cut 7001 <-> 7003", "cut 7001 <-> 7002"]
        );
        assert_eq!(
            candidates("partition 7000 7003 | rest"),
            ["partition 7003 | rest", "partition 7000 | rest"]
        );
        assert_eq!(
            candidates("partition 7000 | 7001 | rest"),
            ["partition 7001 | rest", "partition 7000 | rest"]
        );
        for minimal in ["kill 7000", "cut 7000 -> 7001", "partition 7000 | rest", "log 7000 7001"] {
            assert_eq!(candidates(minimal), [""; 0], "{minimal}");
        }
    }
}
