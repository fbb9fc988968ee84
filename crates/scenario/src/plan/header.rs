//! Validates the global settings: title, seed, time limit, network, disk and host.

use std::net::Ipv4Addr;

use crate::diagnostic::Diagnostic;
use crate::file::{DiskTable, NetworkTable, ScenarioFile};
use crate::located::Located;
use crate::plan::{Header, ValueReader};
use crate::units::{self, InvalidValue, SpanRange};
use sim_engine::network::NetworkConfig;
use sim_engine::world::disk::DiskConfig;
use sim_node::effect::memory::DEFAULT_MEMORY_BUDGET;
use sim_node::process::Host;
use sim_store::rng::Seed;
use sim_store::text::number::parse_bytes;
use sim_store::time::{Span, Wall};

/// The default start date, 2021-05-27T00:00:00Z.
const START: Wall = Wall(1_622_073_600_000_000);
/// The default virtual time limit of a run.
pub const LIMIT: Span = Span::secs(3_600);
/// The maximum time limit. It is far longer than any useful run, and small enough that timestamps
/// cannot overflow.
pub(super) const LIMIT_MAX: Span = Span::secs(366 * 86_400);
/// The typical time to write a crash report.
const CRASH_REPORT: Span = Span::millis(166);
/// The typical time that a server takes to read a packet or accept a connection and then respond.
const INPUT_TAKES: Span = Span::micros(40);
const POD_NETWORK: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 0);
const START_UP: Span = Span::millis(3);
const TYPING: Span = Span::millis(200);

pub(super) fn read(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> Header {
    let host = file.host.as_ref();
    let session = file.session.as_ref();
    let crash_report = host.and_then(|host| host.crash_report.as_ref());
    let input_takes = host.and_then(|host| host.input_takes.as_ref());
    let start_up = session.and_then(|session| session.start_up.as_ref());
    let typing = session.and_then(|session| session.typing.as_ref());
    let pods = file.network.as_ref().and_then(|network| network.pod_network.as_ref());
    Header {
        title: title(file, reader),
        seed: Seed(file.seed.as_ref().map_or(1, |seed| seed.value)),
        start: reader.unit("a date", file.start.as_ref(), START, units::date),
        limit: limit(file, reader),
        memory_budget: reader.unit(
            "a size",
            file.memory_budget.as_ref(),
            DEFAULT_MEMORY_BUDGET,
            size,
        ),
        network: network(file, reader),
        pod_network: reader.unit("an IPv4 address", pods, POD_NETWORK, pod_network),
        disks: disks(file, reader),
        host: machine(file),
        crash_report: reader.unit("a duration", crash_report, CRASH_REPORT, units::duration),
        input_takes: reader.unit("a duration", input_takes, INPUT_TAKES, units::duration),
        start_up: reader.unit("a duration", start_up, START_UP, units::duration),
        typing: reader.unit("a duration", typing, TYPING, units::duration),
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
    let limit = reader.unit("a duration", file.limit.as_ref(), LIMIT, units::duration);
    if limit > LIMIT_MAX || limit == Span::ZERO {
        let span = file.limit.as_ref().map_or(0..0, |limit| reader.inside_quotes(&limit.span));
        let label = format!("must be between 1us and {}h", LIMIT_MAX.as_micros() / 3_600_000_000);
        reader.report(Diagnostic::new("`limit` is out of range", span, label));
    }
    limit
}

fn size(text: &str) -> Result<u64, InvalidValue> {
    let bytes = parse_bytes(text).and_then(|bytes| u64::try_from(bytes).ok());
    bytes.filter(|bytes| (1 << 20..=1 << 40).contains(bytes)).ok_or_else(|| InvalidValue {
        problem: "must be between `1mb` and `1024gb`".to_owned(),
        hint: None,
    })
}

fn network(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> NetworkConfig {
    let config = NetworkConfig::default();
    let default = SpanRange { low: config.latency_low, high: config.latency_high };
    let latency = file.network.as_ref().and_then(|network| network.latency.as_ref());
    let what = "a duration or a range such as `200us..1ms`";
    // Zero latency is rejected, because a client that retries in a loop would stop virtual time
    // from advancing.
    let read = |text: &str| units::nonzero_span_range(text).map_err(|it| it.for_latency(text));
    let latency = reader.unit(what, latency, default, read);
    let handshake = file.network.as_ref().and_then(|network| network.handshake.as_ref());
    let handshake = reader.unit(what, handshake, latency, read);
    let flag = |of: fn(&NetworkTable) -> &Option<Located<bool>>| {
        file.network.as_ref().and_then(|table| of(table).as_ref()).is_none_or(|it| it.value)
    };
    let kernel = file.network.as_ref().and_then(|network| network.kernel.as_ref());
    NetworkConfig {
        kernel: reader.unit("a Linux version", kernel, config.kernel, units::kernel),
        latency_low: latency.low,
        latency_high: latency.high,
        handshake: (handshake != latency).then_some((handshake.low, handshake.high)),
        orphans: flag(|table| &table.orphans),
        syn_back_off: flag(|table| &table.syn_back_off),
        back_off: flag(|table| &table.back_off),
        nagle: flag(|table| &table.nagle),
        ..config
    }
}

fn disks(file: &ScenarioFile, reader: &mut ValueReader<'_>) -> DiskConfig {
    let default = DiskConfig::default();
    let Some(table) = &file.disk else { return default };
    let is = |given: &Option<Located<bool>>, default: bool| {
        given.as_ref().map_or(default, |it| it.value)
    };
    let mut takes = |given: &Option<Located<String>>, default| {
        reader.unit(
            "a duration such as `5ms` or `about 5ms`",
            given.as_ref(),
            default,
            units::takes,
        )
    };
    let disks = DiskConfig {
        syncs: is(&table.syncs, default.syncs),
        loses_unsynced: is(&table.loses_unsynced, default.loses_unsynced),
        tears: is(&table.torn_writes, default.tears),
        save_first: is(&table.save_first, default.save_first),
        write_takes: takes(&table.write_takes, default.write_takes),
        sync_takes: takes(&table.sync_takes, default.sync_takes),
    };
    if !disks.loses_unsynced {
        check_unused_disk_settings(table, disks, reader);
    }
    disks
}

/// Reports disk settings that have no effect when `loses-unsynced` is false.
fn check_unused_disk_settings(table: &DiskTable, disks: DiskConfig, reader: &mut ValueReader<'_>) {
    let contradictions = [
        (&table.syncs, !disks.syncs, "`syncs = false` has no effect"),
        (&table.torn_writes, disks.tears, "`torn-writes` has no effect"),
    ];
    for (key, is_set, message) in contradictions {
        if let (Some(key), true, Some(keeps)) = (key, is_set, &table.loses_unsynced) {
            let label = "only applies if a power failure loses data";
            let error = Diagnostic::new(message, key.span.clone(), label);
            reader.report(error.see(keeps.span.clone(), "data loss is disabled here"));
        }
    }
}

fn machine(file: &ScenarioFile) -> Host {
    let default = Host::default();
    let Some(host) = &file.host else { return default };
    let value = |located: &Option<Located<u32>>| located.as_ref().map(|located| located.value);
    Host {
        open_files: value(&host.open_files).or(default.open_files),
        somaxconn: value(&host.somaxconn).unwrap_or(default.somaxconn),
        first_pid: value(&host.first_pid).unwrap_or(default.first_pid),
        overcommit_warning: host
            .overcommit_warning
            .as_ref()
            .map_or(default.overcommit_warning, |warning| warning.value),
        ..default
    }
}
