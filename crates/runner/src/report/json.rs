//! JSON Lines output for a run, with one object per record.
//!
//! The format is documented in `docs/tables/json.md`. [`VERSION`] changes only when existing
//! readers would misinterpret the output. Adding a field or a record type does not change it.

use std::io::{self, Write};
use std::ops::ControlFlow;

use serde::Serialize;

use crate::record::{Channel, Job, Record, RecordEvent, Sink, SinkHooks, Summary};
use crate::report::stats::fingerprint;
use crate::report::workload_json::{self, LostWriteJson, WorkloadRecord};
use crate::report::{store_error, write_json_line};
use sim_core::Wall;
use sim_engine::Stats;
use sim_node::COUNTERS;
use sim_scenario::plan::Plan;

/// The version of the JSON format.
pub const VERSION: u32 = 1;

/// A sink that writes each record as a line of JSON.
#[derive(Debug)]
pub struct JsonLines<'a, W> {
    out: W,
    plan: &'a Plan,
    has_bus_counters: bool,
    error: Option<io::Error>,
}

#[derive(Serialize)]
struct JsonRecord<'a> {
    v: u32,
    at_us: u64,
    clock: String,
    #[serde(flatten)]
    what: RecordKind<'a>,
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
enum RecordKind<'a> {
    Begin {
        title: &'a str,
        seed: u64,
        /// The seed as a string, because many JSON parsers, including JavaScript's, round numbers
        /// above 2^53.
        seed_text: String,
        nodes: usize,
    },
    Note {
        text: &'a str,
    },
    Command {
        text: &'a str,
    },
    Output {
        channel: &'static str,
        text: &'a str,
        #[serde(skip_serializing_if = "is_false")]
        background: bool,
    },
    Typed {
        text: &'a str,
    },
    Exited {
        code: u8,
        #[serde(skip_serializing_if = "is_false")]
        background: bool,
    },
    Aborted {
        requests: u32,
        last: &'a str,
    },
    Step {
        text: &'a str,
        took_us: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        skipped: Option<&'a str>,
    },
    Met {
        text: &'a str,
    },
    Log(LogRecord<'a>),
    LostWrite(LostWriteJson),
    Workload(Box<WorkloadRecord>),
    End(EndRecord<'a>),
}

#[derive(Serialize)]
struct LogRecord<'a> {
    node: String,
    pid: u32,
    role: char,
    node_clock: String,
    level: char,
    text: &'a str,
}

#[derive(Serialize)]
struct EndRecord<'a> {
    ending: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<FailureRecord<'a>>,
    fingerprint: String,
    stats: Counters,
}

#[derive(Serialize)]
struct FailureRecord<'a> {
    message: &'a str,
    label: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'a str>,
    file: &'a str,
    line: usize,
    column: usize,
}

#[derive(Serialize)]
struct Counters {
    events: u64,
    #[serde(flatten)]
    bus: Option<BusCounters>,
    connections: u64,
    commands: u64,
}

/// The counters that only simulated nodes provide.
#[derive(Serialize)]
struct BusCounters {
    ticks: u64,
    packets: u64,
    packets_by_type: serde_json::Map<String, serde_json::Value>,
    delivered: u64,
    lost: u64,
    bytes: u64,
    gossip_entries: u64,
}

impl<'a, W: Write> JsonLines<'a, W> {
    pub fn new(out: W, plan: &'a Plan) -> JsonLines<'a, W> {
        JsonLines { out, plan, has_bus_counters: true, error: None }
    }

    /// Omits the counters that real servers do not provide.
    #[must_use]
    pub fn without_bus_counters(self) -> JsonLines<'a, W> {
        JsonLines { has_bus_counters: false, ..self }
    }

    /// Finishes the output and returns the first write error, if any.
    pub fn finish(self) -> io::Result<()> {
        self.error.map_or(Ok(()), Err)
    }

    fn print(&mut self, record: &Record) -> io::Result<()> {
        let mut what = kind(&record.what, self.plan);
        if !self.has_bus_counters
            && let RecordKind::End(end) = &mut what
        {
            end.stats.bus = None;
        }
        let line = JsonRecord {
            v: VERSION,
            at_us: record.at.0,
            clock: format_timestamp(record.wall),
            what,
        };
        write_json_line(&mut self.out, &line)
    }
}

impl<W: Write> Sink for JsonLines<'_, W> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        let result = self.print(record);
        store_error(result, &mut self.error)
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl<W> SinkHooks for JsonLines<'_, W> {
    fn lists_cluster(&mut self) -> bool {
        true
    }
}

// `skip_serializing_if` passes the field by reference.
#[allow(clippy::trivially_copy_pass_by_ref)]
fn is_false(flag: &bool) -> bool {
    !*flag
}

/// Converts an event of the run to its JSON representation.
fn kind<'a>(record_event: &'a RecordEvent, plan: &'a Plan) -> RecordKind<'a> {
    match record_event {
        RecordEvent::Begin { title, seed, nodes, .. } => {
            let seed = seed.0;
            RecordKind::Begin { title, seed, seed_text: seed.to_string(), nodes: *nodes }
        }
        RecordEvent::Note(text) => RecordKind::Note { text },
        RecordEvent::Command(text) => RecordKind::Command { text },
        RecordEvent::Output(job, channel, text) => RecordKind::Output {
            channel: match channel {
                Channel::Stdout => "stdout",
                Channel::Stderr => "stderr",
            },
            text,
            background: *job != Job::Foreground,
        },
        RecordEvent::Typed(text) => RecordKind::Typed { text },
        RecordEvent::Exited(job, code) => {
            RecordKind::Exited { code: *code, background: *job != Job::Foreground }
        }
        RecordEvent::Aborted { requests, last } => {
            RecordKind::Aborted { requests: *requests, last }
        }
        RecordEvent::Step(text, duration) => RecordKind::Step {
            text,
            took_us: duration.time.as_micros(),
            skipped: duration.skip_reason(),
        },
        RecordEvent::Pod(event) => {
            RecordKind::Step { text: &event.text, took_us: 0, skipped: None }
        }
        RecordEvent::Met(text) => RecordKind::Met { text },
        RecordEvent::Log { line, .. } => RecordKind::Log(LogRecord {
            node: plan.name(line.node),
            pid: line.pid,
            role: line.role.letter(),
            node_clock: format_timestamp(line.wall),
            level: line.level.symbol(),
            text: &line.text,
        }),
        RecordEvent::LostWrite(lost) => {
            RecordKind::LostWrite(workload_json::lost_write_json(lost, plan))
        }
        RecordEvent::Workload(outcome) => {
            RecordKind::Workload(Box::new(workload_json::workload_record(&outcome.summary, plan)))
        }
        RecordEvent::End(summary) => RecordKind::End(end(summary, plan)),
    }
}

fn end<'a>(summary: &'a Summary, plan: &'a Plan) -> EndRecord<'a> {
    let failure = summary.failure.as_ref().map(|failure| {
        let location = plan.source.location(failure.span.start);
        FailureRecord {
            message: &failure.message,
            label: &failure.label,
            hint: failure.hint.as_deref(),
            file: location.name,
            line: location.line,
            column: location.column,
        }
    });
    EndRecord {
        ending: summary.ending.word(),
        failure,
        fingerprint: fingerprint(summary.fingerprint),
        stats: counters(&summary.stats),
    }
}

fn counters(stats: &Stats) -> Counters {
    let mut packets_by_type = serde_json::Map::new();
    for (name, count) in COUNTERS.into_iter().zip(stats.sent) {
        if count > 0 {
            packets_by_type.insert(name.to_owned(), count.into());
        }
    }

    let bus = BusCounters {
        ticks: stats.ticks,
        packets: stats.packets(),
        packets_by_type,
        delivered: stats.delivered,
        lost: stats.lost,
        bytes: stats.bytes,
        gossip_entries: stats.gossip_entries,
    };
    Counters {
        events: stats.events,
        bus: Some(bus),
        connections: stats.dialled,
        commands: stats.commands,
    }
}

/// Formats a wall-clock time as an ISO 8601 timestamp in UTC.
pub fn format_timestamp(wall: Wall) -> String {
    jiff::Timestamp::from_microsecond(wall.0 as i64)
        .map(|stamp| stamp.strftime("%Y-%m-%dT%H:%M:%S.%6fZ").to_string())
        .unwrap_or_default()
}
