//! Validates the global settings: title, seed, time limit, network, disk and host.

use std::net::Ipv4Addr;

use crate::diagnostic::Diagnostic;
use crate::file::{DiskTable, ScenarioFile};
use crate::plan::{Header, ValueReader, value_or};
use crate::units::{self, InvalidValue, SpanRange};
use sim_core::{Seed, Span, Wall};
use sim_engine::{DiskConfig, NetworkConfig};
use sim_node::{DEFAULT_MEMORY_BUDGET, HostProperties};

/// The default start date, 2021-05-27T00:00:00Z.
pub(super) const START: Wall = Wall(1_622_073_600_000_000);
/// The default virtual time limit of a run.
pub const LIMIT: Span = Span::secs(3_600);
/// The maximum time limit. It is far longer than any useful run, and small enough that timestamps
/// cannot overflow.
pub const LIMIT_MAX: Span = Span::secs(366 * 86_400);
/// The typical time to write a crash report.
const CRASH_REPORT_TIME: Span = Span::millis(166);
/// The typical time that a server takes to read a packet or accept a connection and then respond.
const INPUT_COST: Span = Span::micros(40);
const POD_NETWORK: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 0);
const CLI_STARTUP: Span = Span::millis(3);
const TYPING_DELAY: Span = Span::millis(200);

/// Parses the global settings. A missing or invalid value is replaced by its default.
pub(super) fn read(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> Header {
    let host = file.host.as_ref();
    let session = file.session.as_ref();
    let crash_report = host.and_then(|host| host.crash_report.as_ref());
    let input_cost = host.and_then(|host| host.input_cost.as_ref());
    let cli_startup = session.and_then(|session| session.start_up.as_ref());
    let typing_delay = session.and_then(|session| session.typing.as_ref());
    let pods = file.network.as_ref().and_then(|network| network.pod_network.as_ref());

    Header {
        title: title(file, reader),
        seed: Seed(value_or(&file.seed, 1)),
        start: reader.parse_or("a date", file.start.as_ref(), START, units::date),
        limit: limit(file, reader),
        memory_budget: reader.parse_or(
            "a size",
            file.memory_budget.as_ref(),
            DEFAULT_MEMORY_BUDGET,
            size,
        ),
        network: network(file, reader),
        pod_network: reader.parse_or("an IPv4 address", pods, POD_NETWORK, pod_network),
        disks: disks(file, reader),
        host: machine(file),
        crash_report: reader.parse_or(
            "a duration",
            crash_report,
            CRASH_REPORT_TIME,
            units::duration,
        ),
        input_cost: reader.parse_or("a duration", input_cost, INPUT_COST, units::duration),
        cli_startup: reader.parse_or("a duration", cli_startup, CLI_STARTUP, units::duration),
        typing_delay: reader.parse_or("a duration", typing_delay, TYPING_DELAY, units::duration),
    }
}

fn pod_network(text: &str) -> Result<Ipv4Addr, InvalidValue> {
    let problem = "expected the start of a network, such as `10.244.0.0`";
    text.parse().map_err(|_| InvalidValue { problem: problem.to_owned(), hint: None })
}

fn title(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> String {
    let Some(title) = &file.title else { return String::new() };
    if title.value.contains(['\n', '\r']) {
        let message = "the title must be a single line";
        reader.report(Diagnostic::new(message, title.span.clone(), "contains a line break"));
    }
    title.value.clone()
}

fn limit(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> Span {
    let limit = reader.parse_or("a duration", file.limit.as_ref(), LIMIT, units::duration);
    if limit > LIMIT_MAX || limit == Span::ZERO {
        let span = file.limit.as_ref().map_or(0..0, |limit| reader.inside_quotes(&limit.span));
        let label = format!("must be between 1us and {}h", LIMIT_MAX.as_micros() / 3_600_000_000);
        reader.report(Diagnostic::new("`limit` is out of range", span, label));
    }
    limit
}

fn size(text: &str) -> Result<u64, InvalidValue> {
    units::bytes(text).ok().filter(|bytes| (1 << 20..=1 << 40).contains(bytes)).ok_or_else(|| {
        InvalidValue { problem: "must be between `1mb` and `1024gb`".to_owned(), hint: None }
    })
}

/// Parses `[network]`. A missing or invalid value is replaced by its default.
fn network(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> NetworkConfig {
    let default = NetworkConfig::default();
    let table = file.network.clone().unwrap_or_default();

    let expected = "a duration or a range such as `200us..1ms`";
    let default_latency = SpanRange { low: default.latency_low, high: default.latency_high };
    let latency = reader.parse_or(expected, table.latency.as_ref(), default_latency, parse_latency);
    let handshake = reader.parse_or(expected, table.handshake.as_ref(), latency, parse_latency);
    let client_latency = table
        .client_latency
        .as_ref()
        .map(|given| reader.parse_or(expected, Some(given), latency, parse_latency));

    NetworkConfig {
        kernel: reader.parse_or(
            "a Linux version",
            table.kernel.as_ref(),
            default.kernel,
            units::kernel_version,
        ),
        latency_low: latency.low,
        latency_high: latency.high,
        // `None` gives TCP handshakes the same latency as messages.
        handshake: (handshake != latency).then_some((handshake.low, handshake.high)),
        client_latency: client_latency.map(|range| (range.low, range.high)),
        delivers_orphaned_data: value_or(&table.orphans, true),
        syn_back_off: value_or(&table.syn_back_off, true),
        back_off: value_or(&table.back_off, true),
        nagle: value_or(&table.nagle, true),
        ..default
    }
}

/// Parses a latency. Zero is rejected, because a client that retries in a loop would stop virtual
/// time from advancing.
fn parse_latency(text: &str) -> Result<SpanRange, InvalidValue> {
    units::nonzero_span_range(text).map_err(|error| error.for_latency(text))
}

/// Parses `[disk]`. A missing or invalid value is replaced by its default.
fn disks(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> DiskConfig {
    let default = DiskConfig::default();
    let Some(table) = &file.disk else { return default };

    let expected = "a duration such as `5ms` or `about 5ms`";
    let write_latency = table.write_latency.as_ref();
    let sync_latency = table.sync_takes.as_ref();
    let disks = DiskConfig {
        honours_fsync: value_or(&table.syncs, default.honours_fsync),
        loses_unsynced: value_or(&table.loses_unsynced, default.loses_unsynced),
        torn_writes: value_or(&table.torn_writes, default.torn_writes),
        saves_before_send: value_or(&table.save_first, default.saves_before_send),
        write_latency: reader.parse_or(
            expected,
            write_latency,
            default.write_latency,
            units::disk_latency,
        ),
        sync_latency: reader.parse_or(
            expected,
            sync_latency,
            default.sync_latency,
            units::disk_latency,
        ),
    };

    if !disks.loses_unsynced {
        check_unused_disk_settings(table, disks, reader);
    }
    disks
}

/// Reports disk settings that have no effect when `loses-unsynced` is false.
fn check_unused_disk_settings(table: &DiskTable, disks: DiskConfig, reader: &mut ValueReader<'_>) {
    let Some(loses_unsynced) = &table.loses_unsynced else { return };
    let contradictions = [
        (&table.syncs, !disks.honours_fsync, "`syncs = false` has no effect"),
        (&table.torn_writes, disks.torn_writes, "`torn-writes` has no effect"),
    ];
    for (key, is_set, message) in contradictions {
        if is_set && let Some(key) = key {
            let label = "only applies if a power failure loses data";
            let error = Diagnostic::new(message, key.span.clone(), label);
            reader.report(
                error.with_secondary(loses_unsynced.span.clone(), "data loss is disabled here"),
            );
        }
    }
}

fn machine(file: &ScenarioFile) -> HostProperties {
    let default = HostProperties::default();
    let Some(host) = &file.host else { return default };
    HostProperties {
        open_files: host.open_files.as_ref().map(|limit| limit.value).or(default.open_files),
        somaxconn: value_or(&host.somaxconn, default.somaxconn),
        first_pid: value_or(&host.first_pid, default.first_pid),
        overcommit_warning: value_or(&host.overcommit_warning, default.overcommit_warning),
        ..default
    }
}
