//! Strategies for nodes, paths, durations and strings.

use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use crate::node_directory::NodeDirectory;
use sim_core::Span;
use sim_engine::{NodeNo, Site};

pub(super) const NODES: u32 = 5;

fn of(addresses: &[&str]) -> NodeDirectory {
    let mut directory = NodeDirectory::default();
    for address in addresses {
        directory.add(address.parse().unwrap()).unwrap();
    }
    directory
}

/// Returns a roster in which some nodes have unique ports and others share one.
pub(super) fn roster() -> NodeDirectory {
    of(&["127.0.0.1:7000", "127.0.0.1:7001", "10.0.0.1:6379", "10.0.0.2:6379", "[::1]:7002"])
}

/// Generates rosters of `NODES` nodes, some of which may share a port. The first node is always
/// 127.0.0.1:7000.
pub(super) fn rosters() -> impl Strategy<Value = NodeDirectory> {
    let others = ["127.0.0.1:7001", "127.0.0.1:1", "10.0.0.1:7000", "10.0.0.1:7001"];
    let others = others.into_iter().chain(["10.0.0.1:6379", "[::1]:6379", "[fe80::1]:7002"]);
    let others = subsequence(others.collect::<Vec<&str>>(), NODES as usize - 1).prop_shuffle();
    others.prop_map(|others| of(&[&["127.0.0.1:7000"], others.as_slice()].concat()))
}

pub(super) fn node() -> impl Strategy<Value = NodeNo> {
    (0..NODES).prop_map(NodeNo)
}

pub(super) fn all() -> Vec<NodeNo> {
    (0..NODES).map(NodeNo).collect()
}

pub(super) fn nodes() -> impl Strategy<Value = Vec<NodeNo>> {
    subsequence(all(), 1..=NODES as usize).prop_shuffle()
}

/// Generates two or more disjoint groups, which need not cover all nodes.
pub(super) fn groups() -> impl Strategy<Value = Vec<Vec<NodeNo>>> {
    let parts = (subsequence(all(), 2..=NODES as usize).prop_shuffle(), 1_usize..4);
    parts.prop_map(|(nodes, size)| {
        let size = size.min(nodes.len() - 1);
        nodes.chunks(size).map(<[NodeNo]>::to_vec).collect()
    })
}

/// Generates all paths from one group of nodes to another.
pub(super) fn ways() -> impl Strategy<Value = Vec<(NodeNo, NodeNo)>> {
    groups().prop_map(|groups| {
        let to = |from: NodeNo| groups[1].iter().map(move |&to| (from, to));
        groups[0].iter().copied().flat_map(to).collect()
    })
}

/// Generates an arbitrary set of paths in random order.
pub(super) fn some_ways() -> impl Strategy<Value = Vec<(Site, Site)>> {
    let ways = all().into_iter().flat_map(|from| all().into_iter().map(move |to| (from, to)));
    let ways = ways.filter(|(from, to)| from != to);
    let ways: Vec<(Site, Site)> = ways.map(|(from, to)| (from.into(), to.into())).collect();
    subsequence(ways, 1..9).prop_shuffle()
}

pub(super) fn span() -> impl Strategy<Value = Span> {
    prop_oneof![1_u64..5_000, (1_u64..5_000).prop_map(|ms| ms * 1_000), 1_u64..1 << 50]
        .prop_map(Span)
}

pub(super) fn spans() -> impl Strategy<Value = (Span, Span)> {
    (span(), span()).prop_map(|(one, other)| (one.min(other), one.max(other)))
}

pub(super) fn limit() -> impl Strategy<Value = Option<Span>> {
    prop::option::of(span())
}

/// Generates strings that include keywords, placeholders and special characters.
pub(super) fn text() -> impl Strategy<Value = String> {
    let words = ["within", "=", "same", "times", "#", "7000", "{n}", "{0..3}", "{7000.id}", "a|b"];
    prop_oneof![select(words.to_vec()).prop_map(str::to_owned), "[ -~\n\tü“”–]{0,9}", "\\PC{0,5}"]
        // A literal `{{n}}` cannot be escaped, since `{{{n}}}` expands the placeholder.
        .prop_filter("nested braces", |text| !text.contains("{{n}}"))
}

pub(super) fn one_of<T: Clone + std::fmt::Debug + 'static>(
    choices: &[(&'static str, T)],
) -> impl Strategy<Value = T> + use<T> {
    select(choices.iter().map(|(_, value)| value.clone()).collect::<Vec<T>>())
}
