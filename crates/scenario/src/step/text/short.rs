//! Writes the simple steps: process actions, waits, patterns, `let` and workload assertions.

use crate::condition::COMPARISONS;
use crate::node_directory::NodeDirectory;
use crate::step::text::{groups, keyword_for, name, names, names_or_all, word};
use crate::step::{LetValue, Pattern, ProcessAction, Selector, WorkloadAssertion, WorkloadOperand};
use sim_core::Span;
use sim_engine::NodeNo;

pub(super) fn process(
    action: ProcessAction,
    nodes: &[NodeNo],
    directory: &NodeDirectory,
) -> String {
    format!("{} {}", keyword_for(&ProcessAction::ALL, &action), names_or_all(nodes, directory))
}

/// Formats a duration or a range, such as `5s` or `1s..5s`.
pub(super) fn range(low: Span, high: Span) -> String {
    if low == high { low.to_string() } else { format!("{low}..{high}") }
}

/// Formats the ` within 30s` suffix, or an empty string if there is no timeout.
pub(super) fn timeout_suffix(limit: Option<Span>) -> String {
    limit.map_or_else(String::new, |limit| format!(" within {limit}"))
}

pub(super) fn pattern(pattern: &Pattern, directory: &NodeDirectory) -> String {
    match pattern {
        Pattern::Flap { groups: parts, interval, duration } => {
            format!("flap {} every {interval} for {duration}", groups(parts, directory))
        }
        Pattern::FlapPaths { paths, interval, duration } => {
            format!(
                "flap {} every {interval} for {duration}",
                super::fault::paths(paths, directory)
            )
        }
        Pattern::Swizzle { nodes, interval } => {
            format!("swizzle {} every {interval}", names(nodes, directory))
        }
        Pattern::Random(random) => {
            let duration = range(random.duration.0, random.duration.1);
            let until = Span(random.until.0);
            format!("random partitions every {} for {duration} until {until}", random.mean_interval)
        }
    }
}

pub(super) fn let_value(value: &LetValue, directory: &NodeDirectory) -> String {
    match value {
        LetValue::Id(id) => id.to_string(),
        LetValue::Number(node, field) => format!("{} of {}", field.0, name(*node, directory)),
        LetValue::Node(Selector::AnyNode) => "any node".to_owned(),
        LetValue::Node(Selector::AnyMaster) => "any master".to_owned(),
        LetValue::Node(Selector::AnyReplica) => "any replica".to_owned(),
        LetValue::Node(Selector::OwnerOf(slot)) => format!("owner of slot {slot}"),
        LetValue::Node(Selector::InShard(role, slot)) => {
            format!("{} of slot {slot}", role.keyword())
        }
        LetValue::Node(Selector::ReplicaOf(node)) => {
            format!("replica of {}", name(*node, directory))
        }
        LetValue::Node(Selector::MasterOf(node)) => format!("master of {}", name(*node, directory)),
    }
}

pub(super) fn workload(name: &str, question: WorkloadAssertion) -> String {
    let comparison = keyword_for(&COMPARISONS, &question.comparison);
    let operand = match question.operand {
        WorkloadOperand::Number(number) => number.to_string(),
        WorkloadOperand::Counter(counter) => counter.name().to_owned(),
    };
    let counter = question.counter.name();
    format!("expect workload {} {counter} {comparison} {operand}", word::word(name))
}
