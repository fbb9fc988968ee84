//! Builds the faults that cut the network between groups of nodes.

use sim_engine::{Fault, NodeNo, Site};

/// Returns the fault that drops all traffic between two disjoint groups of nodes. If some nodes are
/// in neither group, they bridge the cut.
#[must_use]
pub(crate) fn two_way_cut(one: &[NodeNo], other: &[NodeNo]) -> Fault {
    Fault::Cut([paths(one, other), paths(other, one)].concat())
}

pub(crate) fn paths(from: &[NodeNo], to: &[NodeNo]) -> Vec<(Site, Site)> {
    from.iter().flat_map(|&from| to.iter().map(move |&to| (from.into(), to.into()))).collect()
}
