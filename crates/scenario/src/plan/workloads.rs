//! Validates the `[[workload]]` tables.

use std::collections::BTreeMap;

use crate::diagnostic::Diagnostic;
use crate::file::{ScenarioFile, WorkloadTable};
use crate::located::Located;
use crate::plan::{ValueReader, WorkloadPlan};
use crate::roster::Roster;
use crate::source::ByteSpan;
use crate::units;
use crate::words::{Word, node};
use sim_engine::network::Site;
use sim_engine::workload::{Library, Pace, Quorum, Settings, Write};
use sim_store::time::Span;

/// The maximum rate per client. Virtual time has microsecond resolution, so a higher rate is not
/// possible.
const RATE_MAX: u32 = 1_000_000;
/// The maximum number of keys across all clients, which bounds memory use.
const KEYS_MAX: u64 = 10_000_000;
const PIPELINE_MAX: u32 = 10_000;
/// The default timeout of the WAIT command.
const WAIT_LIMIT: Span = Span::millis(100);

pub(super) fn read(
    file: &ScenarioFile,
    roster: &Roster,
    reader: &mut ValueReader<'_>,
) -> Vec<WorkloadPlan> {
    let mut names = BTreeMap::new();
    let mut prefixes = BTreeMap::new();
    let mut workloads = Vec::new();
    for table in &file.workload {
        let table = &table.value;
        let settings = settings(table, roster, reader);
        let started = table.started.as_ref().is_some_and(|started| started.value);
        let span = reader.inside_quotes(&table.name.span);
        check_unique(&mut names, &settings.name, &span, "duplicate workload name", reader);
        let prefix = table.prefix.as_ref().unwrap_or(&table.name);
        let place = reader.inside_quotes(&prefix.span);
        if !workloads.iter().any(|other: &WorkloadPlan| other.settings.name == settings.name) {
            let message = "two workloads write to the same keys";
            check_unique(&mut prefixes, &settings.prefix, &place, message, reader);
        }
        workloads.push(WorkloadPlan { settings, started, span });
    }
    workloads
}

fn check_unique(
    known: &mut BTreeMap<String, ByteSpan>,
    text: &str,
    span: &ByteSpan,
    message: &str,
    reader: &mut ValueReader<'_>,
) {
    if let Some(before) = known.insert(text.to_owned(), span.clone()) {
        let error = Diagnostic::new(message, span.clone(), "used again here");
        reader.report(error.see(before, "first used here"));
    }
}

fn settings(table: &WorkloadTable, roster: &Roster, reader: &mut ValueReader<'_>) -> Settings {
    let default = Settings::new(name(&table.name, reader));
    let clients = at_least_one(table.clients.as_ref(), default.clients, "clients", reader);
    let keys = at_least_one(table.keys.as_ref(), default.keys, "keys", reader);
    if u64::from(clients) * u64::from(keys) > KEYS_MAX {
        let span =
            table.keys.as_ref().or(table.clients.as_ref()).map_or(0..0, |at| at.span.clone());
        let label = format!("{clients} clients with {keys} keys each");
        reader.report(Diagnostic::new(
            format!("too many keys: the maximum is {KEYS_MAX}"),
            span,
            label,
        ));
    }
    let mut settings = Settings {
        clients,
        keys,
        pipeline: at_least_one(table.pipeline.as_ref(), default.pipeline, "pipeline", reader),
        pace: pace(table, default.pace, reader),
        redirections: table.redirections.as_ref().map_or(default.redirections, |at| at.value),
        retries: table.retries.as_ref().map_or(default.retries, |at| at.value),
        command: command(table, reader),
        checks: table.checks.as_ref().is_some_and(|checks| checks.value),
        library: library(table, reader),
        site: site(table.beside.as_ref(), roster, reader),
        quorum: quorum(table, reader),
        ..default
    };
    if let Some(prefix) = &table.prefix {
        settings.prefix.clone_from(&prefix.value);
    }
    settings.reads_per_mille =
        reader.unit("a percentage such as `10%`", table.reads.as_ref(), 0, units::per_mille);
    if let (Some(reads), Some(checks)) = (&table.reads, &table.checks)
        && settings.checks
        && settings.reads_per_mille > 0
    {
        let message = "`reads` cannot be used with `checks = true`";
        let error = Diagnostic::new(message, reads.span.clone(), "remove this key");
        let error = error.see(checks.span.clone(), "this already reads each key before writing it");
        reader.report(error);
    }
    let back_off = table.back_off.as_ref();
    settings.back_off = reader.unit("a duration", back_off, settings.back_off, units::duration);
    let timeout = table.timeout.as_ref();
    settings.timeout = reader.unit("a duration", timeout, settings.timeout, units::duration);
    if settings.timeout == Span::ZERO {
        let span = timeout.map_or(0..0, |at| reader.inside_quotes(&at.span));
        let message = "`timeout` must not be zero";
        reader.report(Diagnostic::new(message, span, "expected more than `0s`"));
    }
    if let Some(pipeline) = &table.pipeline
        && pipeline.value > keys.min(PIPELINE_MAX)
    {
        let message = "`pipeline` is too large";
        let label = format!("expected at most {}", keys.min(PIPELINE_MAX));
        let error = Diagnostic::new(message, pipeline.span.clone(), label);
        reader.report(error.hint(
            "each key can have only one command in flight; raise `keys` or lower `pipeline`",
        ));
    }
    settings
}

fn command(table: &WorkloadTable, reader: &mut ValueReader<'_>) -> Write {
    let Some(given) = &table.command else { return Write::default() };
    match Write::NAMED.iter().find(|(name, _)| given.value.eq_ignore_ascii_case(name)) {
        Some((_, write)) => *write,
        None => {
            let message = format!("unsupported workload command `{}`", given.value);
            let names = Write::NAMED.map(|(name, _)| format!("`{name}`")).join(" or ");
            let span = reader.inside_quotes(&given.span);
            reader.report(Diagnostic::new(message, span, format!("expected {names}")));
            Write::default()
        }
    }
}

fn library(table: &WorkloadTable, reader: &mut ValueReader<'_>) -> Library {
    let Some(given) = &table.library else { return Library::Usual };
    let span = reader.inside_quotes(&given.span);
    let Some((_, library)) = Library::NAMED.iter().find(|(name, _)| *name == given.value) else {
        let message = format!("unknown client library `{}`", given.value);
        let names = Library::NAMED.map(|(name, _)| format!("`{name}`")).join(", ");
        reader.report(Diagnostic::new(message, span, format!("expected {names}")));
        return Library::Usual;
    };
    let numbers =
        [&table.redirections, &table.retries].map(|given| given.as_ref().map(|at| &at.span));
    let back_off = table.back_off.as_ref().map(|at| &at.span);
    if let Some(other) = numbers.into_iter().chain([back_off]).flatten().next() {
        let message = format!("`{}` has its own retry policy", given.value);
        let error = Diagnostic::new(message, other.clone(), "cannot be used with `library`");
        reader.report(error.see(span, "the library is set here"));
    }
    *library
}

/// Validates a workload name, which must be a single word so that steps can refer to it.
fn name(name: &Located<String>, reader: &mut ValueReader<'_>) -> String {
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if name.value.is_empty() || !name.value.chars().all(is_name) {
        let message = format!("invalid workload name `{}`", name.value);
        let label = "expected letters, digits, `-` and `_`";
        reader.report(Diagnostic::new(message, reader.inside_quotes(&name.span), label));
    }
    name.value.clone()
}

fn at_least_one(
    given: Option<&Located<u32>>,
    default: u32,
    what: &str,
    reader: &mut ValueReader<'_>,
) -> u32 {
    let Some(given) = given else { return default };
    if given.value == 0 {
        let message = format!("`{what}` must not be zero");
        reader.report(Diagnostic::new(message, given.span.clone(), "expected at least 1"));
    }
    given.value.max(1)
}

fn pace(table: &WorkloadTable, default: Pace, reader: &mut ValueReader<'_>) -> Pace {
    let unbounded = table.unbounded.as_ref().filter(|unbounded| unbounded.value);
    match (&table.rate, unbounded) {
        (None, None) => default,
        (None, Some(_)) => Pace::Unbounded,
        (Some(rate), Some(unbounded)) => {
            let message = "`rate` cannot be used with `unbounded = true`";
            let error =
                Diagnostic::new(message, unbounded.span.clone(), "remove one of the two keys");
            reader.report(error.see(rate.span.clone(), "`rate` is set here"));
            default
        }
        (Some(rate), None) if (1..=RATE_MAX).contains(&rate.value) => {
            Pace::Every(Span(u64::from(RATE_MAX / rate.value)))
        }
        (Some(rate), None) => {
            let message = "`rate` is out of range";
            let label = format!("must be between 1 and {RATE_MAX} commands per second");
            let error = Diagnostic::new(message, rate.span.clone(), label);
            reader.report(
                error.hint("use `unbounded = true` to send commands as fast as the replies arrive"),
            );
            default
        }
    }
}

fn site(beside: Option<&Located<String>>, roster: &Roster, reader: &mut ValueReader<'_>) -> Site {
    let Some(beside) = beside else { return Site::Clients };
    let span = reader.inside_quotes(&beside.span);
    let word = Word { text: beside.value.clone(), span, at: 0, quoted: false, meant: Vec::new() };
    match node(&word, roster) {
        Ok(node) => Site::Beside(node),
        Err(error) => {
            reader.report(error);
            Site::Clients
        }
    }
}

fn quorum(table: &WorkloadTable, reader: &mut ValueReader<'_>) -> Option<Quorum> {
    let limit = table.wait_limit.as_ref();
    let span = reader.unit("a duration", limit, WAIT_LIMIT, units::duration);
    let Some(wait) = &table.wait else {
        if let Some(limit) = limit {
            let message = "`wait-limit` requires `wait`";
            let error =
                Diagnostic::new(message, limit.span.clone(), "has no effect without `wait`");
            reader.report(error.hint("add `wait = 1` to wait for one replica"));
        }
        return None;
    };
    if wait.value == 0 {
        let message = "`wait` needs at least one replica";
        reader.report(Diagnostic::new(message, wait.span.clone(), "expected at least 1"));
    }
    // WAIT takes its timeout in milliseconds, and 0 would block forever.
    if span.as_millis() == 0 {
        let at = limit.map_or(0..0, |at| reader.inside_quotes(&at.span));
        let message = "`wait-limit` is too short";
        reader.report(Diagnostic::new(message, at, "expected at least `1ms`"));
    }
    Some(Quorum { replicas: wait.value, limit: span })
}
