//! Any nodes, paths, times and texts.

use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use crate::roster::Roster;
use sim_engine::network::{NodeNo, Site};
use sim_store::time::Span;

pub(super) const NODES: u32 = 5;

fn of(addresses: &[&str]) -> Roster {
    let mut roster = Roster::default();
    for address in addresses {
        roster.add(address.parse().unwrap()).unwrap();
    }
    roster
}

/// Some nodes that are called by their ports, and some that share one.
pub(super) fn roster() -> Roster {
    of(&["127.0.0.1:7000", "127.0.0.1:7001", "10.0.0.1:6379", "10.0.0.2:6379", "[::1]:7002"])
}

/// So many nodes, of which some may share their ports. The first one is where redis-cli goes.
pub(super) fn rosters() -> impl Strategy<Value = Roster> {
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

/// Two groups or more, maybe not of all nodes.
pub(super) fn groups() -> impl Strategy<Value = Vec<Vec<NodeNo>>> {
    let parts = (subsequence(all(), 2..=NODES as usize).prop_shuffle(), 1_usize..4);
    parts.prop_map(|(nodes, size)| {
        let size = size.min(nodes.len() - 1);
        nodes.chunks(size).map(<[NodeNo]>::to_vec).collect()
    })
}

/// Every path from one of some nodes to one of others.
pub(super) fn ways() -> impl Strategy<Value = Vec<(NodeNo, NodeNo)>> {
    groups().prop_map(|groups| {
        let to = |from: NodeNo| groups[1].iter().map(move |&to| (from, to));
        groups[0].iter().copied().flat_map(to).collect()
    })
}

/// Any paths, in any order.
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

/// Texts with everything in them that means something elsewhere.
pub(super) fn text() -> impl Strategy<Value = String> {
    let words = ["within", "=", "same", "times", "#", "7000", "{n}", "{0..3}", "{7000.id}", "a|b"];
    prop_oneof![select(words.to_vec()).prop_map(str::to_owned), "[ -~\n\tü“”–]{0,9}", "\\PC{0,5}"]
        // In two pairs of braces, what stands for something would always do so.
        .prop_filter("braces in braces", |text| !text.contains("{{n}}"))
}

pub(super) fn one_of<T: Clone + std::fmt::Debug + 'static>(
    choices: &[(&'static str, T)],
) -> impl Strategy<Value = T> + use<T> {
    select(choices.iter().map(|(_, value)| value.clone()).collect::<Vec<T>>())
}
