//! Strategies for network, disk and clock faults.

use proptest::prelude::*;
use proptest::sample::select;

use crate::step::Pattern;
use crate::step::faults::MESSAGES;
use crate::step::text::tests::any::{groups, node, nodes, one_of, some_ways, span, spans, ways};
use sim_core::Time;
use sim_engine::{
    Armed, DeathKind, Delay, Fault, Interception, MessageMatch, NodeNo, Point, RandomPartitions,
};
use sim_node::Milestone;

pub(super) fn each(nodes: Vec<NodeNo>, fault: impl Fn(NodeNo) -> Fault) -> Vec<Fault> {
    nodes.into_iter().map(fault).collect()
}

pub(super) fn armed() -> impl Strategy<Value = Armed> {
    let points = prop_oneof![
        Just(Point::AfterVote),
        Just(Point::BeforeSave),
        Just(Point::BeforeFsync),
        Just(Point::AfterSave),
        prop::option::of(one_of(&MESSAGES)).prop_map(Point::BeforeSend),
        select(Milestone::all()).prop_map(Point::At),
    ];
    (points, select(vec![DeathKind::Kill, DeathKind::PowerOff]))
        .prop_map(|(point, blow)| Armed { point, blow })
}

/// Generates the faults of a single step.
pub(super) fn faults() -> impl Strategy<Value = Vec<Fault>> {
    let jump = (1_i64..1 << 50, any::<bool>()).prop_map(|(by, back)| if back { -by } else { by });
    let every = |ways: Vec<(NodeNo, NodeNo)>, fault: &dyn Fn(NodeNo, NodeNo) -> Fault| {
        ways.into_iter().map(|(from, to)| fault(from, to)).collect::<Vec<Fault>>()
    };
    let to = select(vec!["10.0.0.9:7005", "[fe80::1]:7001", "127.0.0.1:7001"]);
    let messages = prop_oneof![
        one_of(&MESSAGES).prop_map(MessageMatch::from),
        Just(MessageMatch::Replication)
    ];
    let network = prop_oneof![
        groups().prop_map(|groups| vec![Fault::Partition(groups)]),
        some_ways().prop_map(|ways| vec![Fault::Cut(ways)]),
        some_ways().prop_map(|ways| vec![Fault::Mend(ways)]),
        Just(vec![Fault::Heal]),
        (ways(), spans()).prop_map(move |(ways, (low, high))| {
            every(ways, &|from, to| Fault::Delay(from.into(), to.into(), Delay { low, high }))
        }),
        (ways(), 0_u16..=1_000).prop_map(move |(ways, share)| {
            every(ways, &|from, to| Fault::Loss(from.into(), to.into(), share))
        }),
        (ways(), one_of(&MESSAGES), 1_u32..1_000).prop_map(move |(ways, kind, count)| {
            every(ways, &|from, to| Fault::Trap((from, to, kind.into()), Interception::Lose(count)))
        }),
        (ways(), messages).prop_map(move |(ways, messages)| {
            every(ways, &|from, to| Fault::Trap((from, to, messages), Interception::Hold))
        }),
        ways().prop_map(move |ways| every(ways, &Fault::Release)),
    ];
    let machines = prop_oneof![
        (node(), armed()).prop_map(|(node, armed)| vec![Fault::Arm(node, armed)]),
        (nodes(), jump).prop_map(|(nodes, by)| each(nodes, |node| Fault::ClockJump(node, by))),
        (nodes(), -9_999_i32..9_999)
            .prop_map(|(nodes, drift)| each(nodes, |node| Fault::Drift(node, drift))),
        (nodes(), span())
            .prop_map(|(nodes, takes)| each(nodes, |node| Fault::SlowDisk(node, takes))),
        nodes().prop_map(|nodes| each(nodes, Fault::LoseConfig)),
        nodes().prop_map(|nodes| each(nodes, Fault::TearConfig)),
        nodes().prop_map(|nodes| each(nodes, Fault::Disarm)),
        nodes().prop_map(|nodes| each(nodes, Fault::Snapshot)),
        nodes().prop_map(|nodes| each(nodes, Fault::Restore)),
        nodes().prop_map(|nodes| each(nodes, Fault::LoseDisk)),
        (node(), to).prop_map(|(node, to)| vec![Fault::Move(node, to.parse().unwrap())]),
    ];
    prop_oneof![network, machines]
}

pub(super) fn pattern() -> impl Strategy<Value = Pattern> {
    prop_oneof![
        (groups(), spans()).prop_map(|(groups, (mean_interval, duration))| Pattern::Flap {
            groups,
            interval: mean_interval,
            duration
        }),
        (nodes(), span())
            .prop_map(|(nodes, mean_interval)| Pattern::Swizzle { nodes, interval: mean_interval }),
        (span(), spans(), span()).prop_map(|(mean_interval, duration, until)| {
            Pattern::Random(RandomPartitions { mean_interval, duration, until: Time(until.0) })
        }),
    ]
}
