//! Validates the `[[workload]]` tables.

use std::collections::BTreeMap;

use crate::diagnostic::Diagnostic;
use crate::file::{ScenarioFile, WorkloadTable};
use crate::located::Located;
use crate::node_directory::NodeDirectory;
use crate::plan::{NodePlan, ValueReader, WorkloadPlan, span_of, value_or};
use crate::source::ByteSpan;
use crate::units;
use crate::words::{Word, node};
use sim_core::Span;
use sim_engine::{ClientLibrary, Pace, Site, WaitArgs, WorkloadSettings, WriteCommand};

/// The maximum rate per client. Virtual time has microsecond resolution, so a higher rate is not
/// possible.
const RATE_MAX: u32 = 1_000_000;
/// The maximum number of keys across all clients, which bounds memory use.
const KEYS_MAX: u64 = 10_000_000;
const PIPELINE_MAX: u32 = 10_000;
/// The default timeout of the WAIT command.
const WAIT_LIMIT: Span = Span::millis(100);

/// Parses all workloads, and checks that their names and key prefixes are unique.
pub(super) fn read(
    file: &ScenarioFile,
    nodes: &[NodePlan],
    directory: &NodeDirectory,
    reader: &mut ValueReader<'_>,
) -> Vec<WorkloadPlan> {
    // An application has one password for the whole cluster.
    let mut passwords = nodes.iter().filter_map(|node| node.config.get("requirepass"));
    let password = passwords.find(|password| !password.is_empty());

    let mut names = BTreeMap::new();
    let mut prefixes = BTreeMap::new();
    let mut workloads = Vec::new();
    for Located { value: table, .. } in &file.workload {
        let mut settings = settings(table, directory, reader);
        settings.password.clone_from(&password);
        let span = reader.inside_quotes(&table.name.span);
        let has_new_name = !names.contains_key(&settings.name);
        check_unique(&mut names, &settings.name, &span, "duplicate workload name", reader);

        // The default prefix comes from the name, so a duplicate name would be reported twice.
        if has_new_name {
            let prefix = table.prefix.as_ref().unwrap_or(&table.name);
            let prefix_span = reader.inside_quotes(&prefix.span);
            let message = "two workloads write to the same keys";
            check_unique(&mut prefixes, &settings.prefix, &prefix_span, message, reader);
        }

        let started = value_or(&table.started, false);
        let permanent_outage_after = optional_duration(table.endless_after.as_ref(), reader);
        let counts_stopped_copies_as_lost = value_or(&table.counts_stopped_copies_as_lost, false);
        workloads.push(WorkloadPlan {
            settings,
            started,
            permanent_outage_after,
            counts_stopped_copies_as_lost,
            may_stop_early: false,
            span,
        });
    }
    workloads
}

fn optional_duration(key: Option<&Located<String>>, reader: &mut ValueReader<'_>) -> Option<Span> {
    reader.parse_or("a duration", key, None, |text| units::positive_duration(text).map(Some))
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
        reader.report(error.with_secondary(before, "first used here"));
    }
}

/// Parses one `[[workload]]` table, with defaults for the missing keys.
fn settings(
    table: &WorkloadTable,
    directory: &NodeDirectory,
    reader: &mut ValueReader<'_>,
) -> WorkloadSettings {
    let default = WorkloadSettings::new(name(&table.name, reader));
    let clients = positive_count(table.clients.as_ref(), default.clients, "clients", reader);
    let keys = positive_count(table.keys.as_ref(), default.keys, "keys", reader);
    if u64::from(clients) * u64::from(keys) > KEYS_MAX {
        let span = span_of(&table.keys).or(span_of(&table.clients)).unwrap_or_default();
        let message = format!("too many keys: the maximum is {KEYS_MAX}");
        let label = format!("{clients} clients with {keys} keys each");
        reader.report(Diagnostic::new(message, span, label));
    }

    let back_off = table.back_off.as_ref();
    let mut settings = WorkloadSettings {
        clients,
        keys,
        pipeline: positive_count(table.pipeline.as_ref(), default.pipeline, "pipeline", reader),
        pace: pace(table, default.pace, reader),
        redirections: value_or(&table.redirections, default.redirections),
        retries: value_or(&table.retries, default.retries),
        command: command(table, reader),
        checks: value_or(&table.checks, false),
        refreshes_on_clusterdown: value_or(&table.refresh_on_clusterdown, false),
        reuses_connections: value_or(&table.reuse_connections, false),
        shard_interval: optional_duration(table.write_each_shard.as_ref(), reader),
        library: library(table, reader),
        site: site(table.beside.as_ref(), directory, reader),
        wait: wait_args(table, reader),
        reads_per_mille: reader.parse_or(
            "a percentage such as `10%`",
            table.reads.as_ref(),
            0,
            units::per_mille,
        ),
        ..default
    };
    if let Some(prefix) = &table.prefix {
        settings.prefix.clone_from(&prefix.value);
    }
    if settings.checks && settings.reads_per_mille > 0 {
        report_reads_with_checks(table, reader);
    }

    settings.back_off = reader.parse_or("a duration", back_off, settings.back_off, units::duration);
    settings.timeout = timeout(table.timeout.as_ref(), settings.timeout, reader);
    check_pipeline(table, keys.min(PIPELINE_MAX), reader);
    settings
}

fn report_reads_with_checks(table: &WorkloadTable, reader: &mut ValueReader<'_>) {
    let (Some(reads), Some(checks)) = (&table.reads, &table.checks) else { return };
    let message = "`reads` cannot be used with `checks = true`";
    let error = Diagnostic::new(message, reads.span.clone(), "remove this key");
    reader.report(
        error.with_secondary(checks.span.clone(), "this already reads each key before writing it"),
    );
}

fn timeout(key: Option<&Located<String>>, default: Span, reader: &mut ValueReader<'_>) -> Span {
    let timeout = reader.parse_or("a duration", key, default, units::duration);
    if timeout == Span::ZERO {
        let span = key.map_or(0..0, |key| reader.inside_quotes(&key.span));
        let message = "`timeout` must not be zero";
        reader.report(Diagnostic::new(message, span, "expected more than `0s`"));
    }
    timeout
}

fn check_pipeline(table: &WorkloadTable, max: u32, reader: &mut ValueReader<'_>) {
    let Some(pipeline) = &table.pipeline else { return };
    if pipeline.value > max {
        let label = format!("expected at most {max}");
        let hint = "each key can have only one command in flight; raise `keys` or lower `pipeline`";
        let error = Diagnostic::new("`pipeline` is too large", pipeline.span.clone(), label);
        reader.report(error.hint(hint));
    }
}

fn command(table: &WorkloadTable, reader: &mut ValueReader<'_>) -> WriteCommand {
    let Some(given) = &table.command else { return WriteCommand::default() };
    match WriteCommand::BY_NAME.iter().find(|(name, _)| given.value.eq_ignore_ascii_case(name)) {
        Some((_, write)) => *write,
        None => {
            let message = format!("unsupported workload command `{}`", given.value);
            let names = WriteCommand::BY_NAME.map(|(name, _)| format!("`{name}`")).join(" or ");
            let span = reader.inside_quotes(&given.span);
            reader.report(Diagnostic::new(message, span, format!("expected {names}")));
            WriteCommand::default()
        }
    }
}

fn library(table: &WorkloadTable, reader: &mut ValueReader<'_>) -> ClientLibrary {
    let Some(given) = &table.library else { return ClientLibrary::Generic };
    let span = reader.inside_quotes(&given.span);
    let Some((_, library)) = ClientLibrary::BY_NAME.iter().find(|(name, _)| *name == given.value)
    else {
        let message = format!("unknown client library `{}`", given.value);
        let names = ClientLibrary::BY_NAME.map(|(name, _)| format!("`{name}`")).join(", ");
        reader.report(Diagnostic::new(message, span, format!("expected {names}")));
        return ClientLibrary::Generic;
    };

    let retry_key =
        span_of(&table.redirections).or(span_of(&table.retries)).or(span_of(&table.back_off));
    if let Some(retry_key) = retry_key {
        let message = format!("`{}` has its own retry policy", given.value);
        let error = Diagnostic::new(message, retry_key, "cannot be used with `library`");
        reader.report(error.with_secondary(span, "the library is set here"));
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

fn positive_count(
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

/// Returns how often a workload sends commands, given its `rate` or `unbounded` key.
fn pace(table: &WorkloadTable, default: Pace, reader: &mut ValueReader<'_>) -> Pace {
    let unbounded = table.unbounded.as_ref().filter(|unbounded| unbounded.value);
    let Some(rate) = &table.rate else {
        return if unbounded.is_some() { Pace::Unbounded } else { default };
    };

    if let Some(unbounded) = unbounded {
        let message = "`rate` cannot be used with `unbounded = true`";
        let error = Diagnostic::new(message, unbounded.span.clone(), "remove one of the two keys");
        reader.report(error.with_secondary(rate.span.clone(), "`rate` is set here"));
        return default;
    }
    if !(1..=RATE_MAX).contains(&rate.value) {
        let label = format!("must be between 1 and {RATE_MAX} commands per second");
        let hint = "use `unbounded = true` to send commands as fast as the replies arrive";
        let error = Diagnostic::new("`rate` is out of range", rate.span.clone(), label);
        reader.report(error.hint(hint));
        return default;
    }

    Pace::Interval(Span::micros(1_000_000 / u64::from(rate.value)))
}

fn site(
    beside: Option<&Located<String>>,
    directory: &NodeDirectory,
    reader: &mut ValueReader<'_>,
) -> Site {
    let Some(beside) = beside else { return Site::Clients };
    let span = reader.inside_quotes(&beside.span);
    let word =
        Word { text: beside.value.clone(), span, at: 0, quoted: false, literal_braces: Vec::new() };
    match node(&word, directory) {
        Ok(node) => Site::Beside(node),
        Err(error) => {
            reader.report(error);
            Site::Clients
        }
    }
}

/// Parses `wait` and `wait-limit`, the arguments of the workload's WAIT command.
fn wait_args(table: &WorkloadTable, reader: &mut ValueReader<'_>) -> Option<WaitArgs> {
    let limit = table.wait_limit.as_ref();
    let timeout = reader.parse_or("a duration", limit, WAIT_LIMIT, units::duration);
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
    if timeout.as_millis() == 0 {
        let span = limit.map(|limit| reader.inside_quotes(&limit.span)).unwrap_or_default();
        let message = "`wait-limit` is too short";
        reader.report(Diagnostic::new(message, span, "expected at least `1ms`"));
    }
    Some(WaitArgs { replicas: wait.value, timeout })
}
