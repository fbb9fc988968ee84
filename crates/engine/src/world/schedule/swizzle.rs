//! The swizzle pattern, which isolates nodes one at a time and reconnects them in a different
//! order.

use std::collections::BTreeSet;

use crate::network::NodeNo;
use crate::world::Fault;
use crate::world::schedule::{NetworkBaseline, NodePath, Schedule};
use sim_core::{SmallRngStream, Span};

/// Isolates the nodes one by one in a random order, and then reconnects them in a different random
/// order, at intervals of `interval`. The path between two of these nodes stays cut as long as either
/// node is isolated.
#[must_use]
pub fn swizzle(
    baseline: &NetworkBaseline,
    nodes: &[NodeNo],
    interval: Span,
    rng: &mut SmallRngStream,
) -> Schedule {
    let open_paths = baseline.paths_around(nodes);
    let mut schedule = Schedule::new();
    let mut time = baseline.start;
    let mut isolated = Vec::new();

    for node in rng.shuffled(nodes) {
        let paths = paths_to_connected_peers(&open_paths, node, &isolated);
        schedule.add_on_paths(time, Fault::Cut, paths);
        isolated.push(node);
        time += interval;
    }

    for node in rng.shuffled(nodes) {
        isolated.retain(|&other| other != node);
        let paths = paths_to_connected_peers(&open_paths, node, &isolated);
        schedule.add_on_paths(time, Fault::heal_paths, paths);
        time += interval;
    }
    schedule
}

/// Returns the paths to and from `node` that have no isolated end.
fn paths_to_connected_peers(
    paths: &BTreeSet<NodePath>,
    node: NodeNo,
    isolated: &[NodeNo],
) -> Vec<NodePath> {
    paths
        .iter()
        .copied()
        .filter(|&(from, to)| from == node || to == node)
        .filter(|(from, to)| !isolated.contains(from) && !isolated.contains(to))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::world::Fault;
    use sim_core::{RngPurpose, Seed, Time};

    #[test]
    fn every_cut_is_restored_once() {
        let baseline = NetworkBaseline { start: Time(0), nodes: 5, cut: BTreeSet::new() };
        let mut rng = Seed(1).small_stream(RngPurpose::Schedule, 0, 0);
        let schedule = swizzle(&baseline, &[NodeNo(0), NodeNo(1), NodeNo(2)], Span(10), &mut rng);
        let (mut cut, mut mended) = (Vec::new(), Vec::new());
        for (_, fault) in schedule {
            match fault {
                Fault::Cut(ways) => cut.extend(ways),
                Fault::Mend(ways) => mended.extend(ways),
                other => panic!("{other:?}"),
            }
        }
        cut.sort_unstable();
        mended.sort_unstable();
        assert_eq!(cut.len(), 18, "only the paths between the other two nodes should stay open");
        assert_eq!(cut, mended);
    }
}
