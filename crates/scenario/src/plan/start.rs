//! Validates `start` and `spread` in `[cluster]`, which control how a formed cluster starts.

use crate::diagnostic::Diagnostic;
use crate::file::ClusterTable;
use crate::located::Located;
use crate::plan::{Header, ValueReader};
use crate::units::{self, human_readable};
use sim_core::Span;
use sim_engine::StartState;

/// The default `spread`, which keeps the nodes' cron timers from firing in lockstep.
const SPREAD: Span = Span::secs(1);

const START_MODES: [(&str, StartState); 2] =
    [("settled", StartState::Converged), ("cold", StartState::Cold)];

/// Returns the cluster's start mode and its `spread`, the period within which the nodes start in a
/// cold start. Setting `spread` without `start` implies a cold start.
pub(super) fn read(
    table: &ClusterTable,
    header: &Header,
    reader: &mut ValueReader<'_>,
) -> (StartState, Span) {
    let start = match (&table.start, &table.spread) {
        (Some(start_key), _) => parse_mode(start_key, reader),
        (None, Some(_)) => StartState::Cold,
        (None, None) => StartState::Converged,
    };

    if start == StartState::Converged
        && let Some(start_key) = &table.start
        && let Some(spread) = &table.spread
    {
        let label = "the nodes of a settled cluster are already running";
        let error = Diagnostic::new("`spread` has no effect", spread.span.clone(), label);
        let hint = "set `start = \"cold\"`, or remove `spread`";
        reader.report(
            error.with_secondary(start_key.span.clone(), "the start mode is set here").hint(hint),
        );
    }
    (start, spread(table.spread.as_ref(), header, reader))
}

/// Reports `spread` and `start` in the table of a cluster that is not formed.
pub(super) fn reject_keys(table: &ClusterTable, reader: &mut ValueReader<'_>) {
    report_needs_formed("spread", table.spread.as_ref(), reader);
    report_needs_formed("start", table.start.as_ref(), reader);
}

fn report_needs_formed(key: &str, given: Option<&Located<String>>, reader: &mut ValueReader<'_>) {
    if let Some(given) = given {
        let message = format!("`{key}` has no effect");
        let label = "only applies to a formed cluster";
        let error = Diagnostic::new(message, given.span.clone(), label);
        reader.report(error.hint("set `formed = true`, or remove this line"));
    }
}

fn parse_mode(given: &Located<String>, reader: &mut ValueReader<'_>) -> StartState {
    if let Some((_, start)) = START_MODES.iter().find(|(name, _)| *name == given.value) {
        return *start;
    }
    let span = reader.inside_quotes(&given.span);
    let message = format!("invalid start mode `{}`", given.value);
    let names = START_MODES.map(|(name, _)| format!("`{name}`")).join(" or ");
    reader.report(Diagnostic::new(message, span, format!("expected {names}")));
    StartState::Converged
}

fn spread(given: Option<&Located<String>>, header: &Header, reader: &mut ValueReader<'_>) -> Span {
    let spread = reader.parse_or("a duration", given, SPREAD, units::duration);
    if let Some(text) = given
        && spread > header.limit
    {
        let label = format!("the time limit is {}", human_readable(header.limit));
        let span = reader.inside_quotes(&text.span);
        let error = Diagnostic::new("some nodes would start after the time limit", span, label);
        reader.report(error.hint("shorten `spread` or raise `limit`"));
    }
    spread
}
