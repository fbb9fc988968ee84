//! Workload steps: `start workload shop`, `stop workload shop` and `expect workload shop lost = 0`.

use crate::condition::{COMPARISONS, Comparison};
use crate::diagnostic::Diagnostic;
use crate::step::Step;
use crate::units;
use crate::words::{Cursor, Word, unknown_word_error};
use sim_engine::Counter;

const NAME: &str = "a workload name";

/// Parses `start workload NAME` or `stop workload NAME`.
pub(super) fn parse(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    let step = match verb.text.as_str() {
        "start" => Step::StartWorkload,
        "stop" => Step::StopWorkload,
        _ => {
            return Err(unknown_word_error(
                verb,
                "`start` or `stop`",
                &[("start", ()), ("stop", ())],
            ));
        }
    };
    cursor.keyword("workload")?;
    Ok(step(cursor.take(NAME)?.text.clone()))
}

/// An assertion on a workload counter, such as `lost = 0` or `kept = acknowledged`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkloadAssertion {
    pub counter: Counter,
    pub comparison: Comparison,
    pub operand: WorkloadOperand,
}

/// The right-hand side of a workload assertion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkloadOperand {
    Number(u64),
    /// Another counter of the same workload.
    Counter(Counter),
}

/// Parses `NAME COUNTER COMPARISON VALUE`, where the value is a number or another counter.
pub(super) fn expect(cursor: &mut Cursor<'_>) -> Result<Step, Diagnostic> {
    let name = cursor.take(NAME)?.text.clone();
    let counter = cursor.one_of("a workload counter", &Counter::ALL)?;
    let comparison = cursor.one_of("a comparison: `=`, `<`, `<=`, `>` or `>=`", &COMPARISONS)?;
    const OPERAND: &str = "a number or another workload counter";
    let is_name = |word: &Word| word.text.starts_with(|first: char| first.is_ascii_alphabetic());
    let operand = if cursor.peek().is_some_and(is_name) {
        WorkloadOperand::Counter(cursor.one_of(OPERAND, &Counter::ALL)?)
    } else {
        WorkloadOperand::Number(cursor.value(OPERAND, |text| units::count(text, 0, u64::MAX))?)
    };
    Ok(Step::ExpectWorkload(name, WorkloadAssertion { counter, comparison, operand }))
}
