//! Writes the simple steps: process actions, waits, patterns, `let` and workload assertions.

use crate::condition::COMPARISONS;
use crate::roster::Roster;
use crate::step::text::{all_or, groups, name, names, word, word_for};
use crate::step::{LetValue, Pattern, ProcessAction, Selector, WorkloadAssertion, WorkloadOperand};
use sim_engine::network::NodeNo;
use sim_store::time::Span;

pub(super) fn process(action: ProcessAction, nodes: &[NodeNo], roster: &Roster) -> String {
    format!("{} {}", word_for(&ProcessAction::ALL, &action), all_or(nodes, roster))
}

/// Formats a duration or a range, such as `5s` or `1s..5s`.
pub(super) fn range(low: Span, high: Span) -> String {
    if low == high { low.to_string() } else { format!("{low}..{high}") }
}

/// Formats the ` within 30s` suffix, or an empty string if there is no timeout.
pub(super) fn within(limit: Option<Span>) -> String {
    limit.map_or_else(String::new, |limit| format!(" within {limit}"))
}

pub(super) fn pattern(pattern: &Pattern, roster: &Roster) -> String {
    match pattern {
        Pattern::Flap { groups: parts, every, lasts } => {
            format!("flap {} every {every} for {lasts}", groups(parts, roster))
        }
        Pattern::FlapPaths { paths, every, lasts } => {
            format!("flap {} every {every} for {lasts}", super::fault::paths(paths, roster))
        }
        Pattern::Swizzle { nodes, every } => {
            format!("swizzle {} every {every}", names(nodes, roster))
        }
        Pattern::Random(random) => {
            let lasts = range(random.duration.0, random.duration.1);
            let until = Span(random.until.0);
            format!("random partitions every {} for {lasts} until {until}", random.mean_interval)
        }
    }
}

pub(super) fn let_value(value: &LetValue, roster: &Roster) -> String {
    match value {
        LetValue::Id(id) => id.to_string(),
        LetValue::Number(node, field) => format!("{} of {}", field.0, name(*node, roster)),
        LetValue::Node(Selector::AnyNode) => "any node".to_owned(),
        LetValue::Node(Selector::AnyMaster) => "any master".to_owned(),
        LetValue::Node(Selector::AnyReplica) => "any replica".to_owned(),
        LetValue::Node(Selector::OwnerOf(slot)) => format!("owner of slot {slot}"),
        LetValue::Node(Selector::InShard(role, slot)) => format!("{} of slot {slot}", role.word()),
        LetValue::Node(Selector::ReplicaOf(node)) => format!("replica of {}", name(*node, roster)),
        LetValue::Node(Selector::MasterOf(node)) => format!("master of {}", name(*node, roster)),
    }
}

pub(super) fn workload(name: &str, question: WorkloadAssertion) -> String {
    let comparison = word_for(&COMPARISONS, &question.comparison);
    let operand = match question.operand {
        WorkloadOperand::Number(number) => number.to_string(),
        WorkloadOperand::Figure(figure) => figure.name().to_owned(),
    };
    let figure = question.figure.name();
    format!("expect workload {} {figure} {comparison} {operand}", word::word(name))
}
