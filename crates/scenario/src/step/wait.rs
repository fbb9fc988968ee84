//! The `wait` and `expect` steps.

use crate::condition::{self, Condition};
use crate::diagnostic::Diagnostic;
use crate::query;
use crate::step::{Step, client, conjunction, workload};
use crate::units;
use crate::words::{Cursor, Word};
use sim_core::Span;
use sim_engine::Invariant;

/// Parses `wait 5s`, `wait 1s..2s`, `wait until CONDITION [within 30s]` or
/// `wait for redis-cli [within 30s]`, or `wait for pods`.
pub(super) fn wait(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    if cursor.take_if("for").is_some() {
        if cursor.take_if("pods").is_some() {
            return Ok(Step::WaitForPods);
        }
        cursor.keyword("redis-cli")?;
        return Ok(Step::WaitForCli(parse_timeout(cursor)?));
    }
    if cursor.take_if("until").is_none() {
        let what = "a duration, a range, `until CONDITION` or `for redis-cli`";
        return Ok(Step::Wait(cursor.value(what, units::span_range)?));
    }
    conjunction::parse(cursor, parse_until)
}

/// Parses a single condition after `wait until`, with its optional timeout.
fn parse_until(cursor: &mut Cursor<'_>) -> Result<Step, Diagnostic> {
    if query::is_at_query(cursor) {
        let (query, limit) = query::parse_with_limit(cursor)?;
        return Ok(Step::WaitReply(query, limit));
    }
    if let Some(text) = client::parse_expected_message(cursor)? {
        return Ok(Step::WaitMessage(text, parse_timeout(cursor)?));
    }

    if let [first, second, ..] = cursor.remaining()
        && [first, second].map(|word| word.text.as_str()) == ["cluster", "settles"]
    {
        cursor.keyword("cluster")?;
        cursor.keyword("settles")?;
        return Ok(Step::WaitUntil(Condition::Settled, parse_timeout(cursor)?));
    }

    let first_word_span = cursor.peek().map(|word| word.span.clone());
    let condition = condition::parse(cursor)?;
    if let Condition::Output(_) = innermost_condition(&condition)
        && let Some(first_word_span) = first_word_span
    {
        let message = "cannot wait for output";
        return Err(Diagnostic::new(
            message,
            first_word_span,
            "the previous command's output never changes",
        )
        .hint("use `expect output contains …` after the command"));
    }
    Ok(Step::WaitUntil(condition, parse_timeout(cursor)?))
}

/// Parses an optional timeout, such as `within 30s`.
fn parse_timeout(cursor: &mut Cursor<'_>) -> Result<Option<Span>, Diagnostic> {
    cursor.value_after("within", "a duration", units::positive_duration)
}

/// Parses `expect [always] CONDITION`, `expect workload NAME …`, `expect invariants hold` or
/// `expect invariant NAME holds`.
pub(super) fn expect(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let always = cursor.take_if("always").map(|word| word.span.clone());
    let step = conjunction::parse(cursor, expectation)?;
    let Some(span) = always else { return Ok(step) };

    match step {
        Step::Expect(condition) if !condition.reads_output() => Ok(Step::ExpectAlways(condition)),
        _ => {
            let message = "`always` needs a condition on the nodes, such as `cluster is ok`";
            let hint = "workload counters and invariants already cover the whole run; to watch \
                        replies, use a workload or `expect … for DURATION`";
            Err(Diagnostic::new(message, span, "remove this word").hint(hint))
        }
    }
}

/// Parses a single assertion after `expect`.
fn expectation(cursor: &mut Cursor<'_>) -> Result<Step, Diagnostic> {
    if query::is_at_query(cursor) {
        return query::parse(cursor).map(Step::ExpectReply);
    }
    if let Some(text) = client::parse_expected_message(cursor)? {
        return Ok(Step::ExpectMessage(text));
    }
    if cursor.take_if("workload").is_some() {
        return workload::expect(cursor);
    }
    if cursor.take_if("invariants").is_some() {
        cursor.keyword("hold")?;
        return Ok(Step::ExpectInvariants(Invariant::ALL.to_vec()));
    }
    if cursor.take_if("invariant").is_some() {
        let invariant = cursor.invariant("an invariant")?;
        cursor.keyword("holds")?;
        return Ok(Step::ExpectInvariants(vec![invariant]));
    }
    condition::parse(cursor).map(Step::Expect)
}

fn innermost_condition(condition: &Condition) -> &Condition {
    match condition {
        Condition::Not(inner) => innermost_condition(inner),
        other => other,
    }
}
