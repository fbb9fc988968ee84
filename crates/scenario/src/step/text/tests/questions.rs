//! Strategies for conditions and reply assertions.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::condition::{
    COMPARISONS, Comparison, Condition, Field, FieldOperand, PEER_STATUSES, STATES,
};
use crate::query::{ClientQuery, QueryTarget, ReplyCheck};
use crate::step::text::tests::any::{NODES, all, node, nodes, one_of, text};
use crate::words::{ArgTemplate, Word};
use sim_core::Slot;
use sim_engine::NodeNo;

pub(super) fn comparison() -> impl Strategy<Value = Comparison> {
    one_of(&COMPARISONS)
}

pub(super) fn field() -> impl Strategy<Value = Field> {
    select(vec!["cluster_size", "cluster_my_epoch", "cluster_stats_messages_ping_sent"])
        .prop_map(|name| Field(name.to_owned()))
}

/// Generates a condition on the node `of`.
pub(super) fn predicate(of: NodeNo) -> impl Strategy<Value = Condition> {
    let operand = prop_oneof![
        any::<u64>().prop_map(FieldOperand::Number),
        field().prop_map(FieldOperand::Field)
    ];
    prop_oneof![
        any::<bool>().prop_map(move |up| Condition::Running(of, up)),
        one_of(&STATES).prop_map(move |state| Condition::State(of, state)),
        (1..=u64::from(NODES)).prop_map(move |count| Condition::KnownNodes(of, count)),
        (node(), one_of(&PEER_STATUSES))
            .prop_map(move |(other, status)| Condition::PeerStatus(of, other, status)),
        (field(), comparison(), operand)
            .prop_map(move |(field, how, operand)| Condition::Field(of, field, how, operand)),
        (text(), text()).prop_map(move |(key, value)| Condition::Key(of, key, value)),
    ]
}

/// Applies the same predicate to every node.
pub(super) fn of_each(first: &Condition) -> Condition {
    let of = |node: NodeNo| match first.clone() {
        Condition::Running(_, up) => Condition::Running(node, up),
        Condition::State(_, state) => Condition::State(node, state),
        Condition::KnownNodes(_, count) => Condition::KnownNodes(node, count),
        Condition::PeerStatus(_, other, status) => Condition::PeerStatus(node, other, status),
        Condition::Field(_, field, how, operand) => Condition::Field(node, field, how, operand),
        Condition::Key(_, key, value) => Condition::Key(node, key, value),
        other => other,
    };
    Condition::EachRunning(all().into_iter().map(|node| (node, of(node))).collect())
}

pub(super) fn slot() -> impl Strategy<Value = Slot> {
    (0_u16..16_384).prop_map(|slot| Slot::new(slot).unwrap())
}

pub(super) fn condition() -> impl Strategy<Value = Condition> {
    let plain = prop_oneof![
        node().prop_flat_map(predicate),
        predicate(NodeNo(0)).prop_map(|first| of_each(&first)),
        one_of(&STATES).prop_map(Condition::Cluster),
        Just(Condition::NodesAgree),
        Just(Condition::Healthy),
        Just(Condition::Served),
        Just(Condition::EpochsDiffer),
        (slot(), prop::option::of(node()))
            .prop_map(|(slot, owner)| Condition::SlotOwner(slot, owner)),
    ];
    (plain, any::<bool>())
        .prop_map(|(plain, negated)| if negated { Condition::Not(Box::new(plain)) } else { plain })
}

/// Generates an argument. If `counts` is true, the argument may contain the `{n}` placeholder.
pub(super) fn counted(counts: bool) -> impl Strategy<Value = ArgTemplate> {
    let numbered = |text: String| {
        ArgTemplate::new(&Word {
            text,
            span: 0..0,
            at: 0,
            quoted: true,
            literal_braces: Vec::new(),
        })
    };
    let plain = text().prop_map(ArgTemplate::plain);
    if counts {
        prop_oneof![plain, "(\\{n\\}|[a:]){0,4}".prop_map(numbered)].boxed()
    } else {
        plain.boxed()
    }
}

/// Generates a command with its targets and repeat count.
pub(super) fn command() -> impl Strategy<Value = ClientQuery> {
    let target = prop_oneof![
        nodes().prop_map(QueryTarget::Nodes),
        Just(QueryTarget::Running),
        Just(QueryTarget::AnyNode),
        node().prop_map(QueryTarget::Cluster)
    ];
    let times = prop::option::of(1_u64..1_000);
    (target, times).prop_flat_map(|(asked, times)| {
        let words = vec(counted(times.is_some()), 0..4);
        words.prop_map(move |mut command| {
            command.insert(0, ArgTemplate::plain("set".to_owned()));
            let (times, has_explicit_count) = (times.unwrap_or(1), times.is_some());
            let (field, check) = (None, ReplyCheck::NoError);
            ClientQuery {
                negated: false,
                times,
                has_explicit_count,
                target: asked.clone(),
                command,
                field,
                check,
            }
        })
    })
}

pub(super) fn test(counts: bool, can_differ: bool) -> impl Strategy<Value = ReplyCheck> {
    let text = || counted(counts);
    let number = comparison()
        .prop_filter("`=` is parsed as a string comparison", |how| *how != Comparison::Equal);
    let compares = if can_differ {
        vec![ReplyCheck::AllEqual, ReplyCheck::AllDistinct]
    } else {
        vec![ReplyCheck::Equal(ArgTemplate::plain("OK".to_owned()))]
    };
    prop_oneof![
        text().prop_map(ReplyCheck::Equal),
        text().prop_map(ReplyCheck::NotEqual),
        (number, any::<i64>()).prop_map(|(how, number)| ReplyCheck::Number(how, number)),
        text().prop_map(ReplyCheck::Contains),
        (text(), comparison(), any::<u64>())
            .prop_map(|(text, how, times)| ReplyCheck::ContainsTimes(text, how, times)),
        text().prop_map(ReplyCheck::Matches),
        select(compares),
    ]
}

pub(super) fn inquiry() -> impl Strategy<Value = ClientQuery> {
    let of_info = (nodes(), text()).prop_map(|(nodes, field)| ClientQuery {
        negated: false,
        times: 1,
        has_explicit_count: false,
        target: QueryTarget::Nodes(nodes),
        command: ["info", "everything"].map(|word| ArgTemplate::plain(word.to_owned())).into(),
        field: Some(field),
        check: ReplyCheck::NoError,
    });
    prop_oneof![command(), of_info].prop_flat_map(|query| {
        let several = match &query.target {
            QueryTarget::Nodes(nodes) => nodes.len() > 1,
            QueryTarget::Running => true,
            QueryTarget::Cluster(_) | QueryTarget::AnyNode => false,
        };
        (test(query.has_explicit_count, several), any::<bool>())
            .prop_map(move |(check, negated)| ClientQuery { negated, check, ..query.clone() })
    })
}
