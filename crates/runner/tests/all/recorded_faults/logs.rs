//! Extracts timings and counts from the logs of a simulated cluster.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use sim_core::{Seed, Time};
use sim_runner::{Ending, LiveLogs, Options, Record, RecordEvent, Sink};
use sim_scenario::diagnostic::Diagnostic;

/// How the matching log lines are reduced to one value.
#[derive(Debug, Clone, Copy)]
enum Aggregate {
    Count,
    First,
    Last,
}

/// The measures, as (name in the recording, log line prefixes, aggregation).
const MEASURES: [(&str, &[&str], Aggregate); 14] = [
    ("marking", &["Marking node"], Aggregate::Count),
    ("fail", &["Marking node", "FAIL message"], Aggregate::Last),
    ("down", &["Cluster state changed: fail"], Aggregate::First),
    ("down-lines", &["Cluster state changed: fail"], Aggregate::Count),
    ("election", &["Starting a failover election"], Aggregate::First),
    ("votes", &["Failover auth granted"], Aggregate::Count),
    ("vote", &["Failover auth granted"], Aggregate::Last),
    ("won", &["Failover election won"], Aggregate::First),
    ("demoted", &["Configuration change detected"], Aggregate::First),
    ("cleared", &["Clear FAIL"], Aggregate::Last),
    ("ok", &["Cluster state changed: ok"], Aggregate::Last),
    (
        "reset",
        &["Error reply to PING from master: '-Reading from master: Connection reset"],
        Aggregate::Count,
    ),
    ("full", &["Full resync from"], Aggregate::Count),
    // Matches a `wait until` step rather than a log line.
    ("seen", &["wait until all sees"], Aggregate::Last),
];

/// Steps that end a fault.
const ENDS: [&str; 2] = ["heal", "resume"];

/// A sink that collects log lines and the start and end times of the fault.
struct LogCollector {
    /// The first word of the step or log line that marks the start of the fault.
    word: &'static str,
    /// Log lines and completed steps, with their timestamps.
    lines: Vec<(Time, String)>,
    fault: Option<Time>,
    end: Option<Time>,
}

impl Sink for LogCollector {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Log { line, .. } => {
                if line.text.split(' ').next() == Some(self.word) {
                    self.fault.get_or_insert(record.at);
                }
                self.lines.push((record.at, line.text.clone()));
            }
            RecordEvent::Step(text, elapsed) => {
                let word = text.split(' ').next().unwrap_or_default();
                let began = Time(record.at.0 - elapsed.time.0);
                if word == self.word {
                    self.fault.get_or_insert(began);
                } else if self.fault.is_some() && ENDS.contains(&word) {
                    self.end.get_or_insert(began);
                }
                self.lines.push((record.at, text.clone()));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// The measurements of one run, as milliseconds or counts.
///
/// Measures prefixed with `+` cover the period after the fault ended; the others cover the fault
/// itself. A timing is absent if no log line matched.
pub(crate) type Measured = BTreeMap<String, u64>;

/// Returns true if the measure is a count rather than a timing.
pub(crate) fn is_count(measure: &str) -> bool {
    let name = measure.trim_start_matches('+');
    MEASURES.iter().any(|(known, _, take)| *known == name && matches!(take, Aggregate::Count))
}

/// Runs a scenario and returns its timings. Time zero is the first step or log line that starts
/// with the word given in `fault`.
#[track_caller]
pub(crate) fn measure(text: &str, fault: &'static str, seed: u64) -> Measured {
    let plan = sim_scenario::load("recorded.toml", text.as_bytes(), &[])
        .unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let options =
        Options { live_logs: LiveLogs::All, seed: Some(Seed(seed)), ..Options::default() };
    let mut notes = LogCollector { word: fault, lines: Vec::new(), fault: None, end: None };
    let finished = sim_runner::run(&plan, &options, &mut notes);
    // A short partition may heal before it affects any packet. The runner reports that as an error,
    // but it is a valid sample here.
    let had_no_effect = |error: &Diagnostic| error.message == "this fault had no effect";
    let summary = &finished.summary;
    let is_done =
        summary.ending == Ending::Done || summary.failure.as_ref().is_some_and(had_no_effect);
    assert!(is_done, "seed {seed}: {:?}", summary.failure);
    let fault = notes.fault.expect("every case has a fault");
    let end = notes.end.unwrap_or(Time(u64::MAX));
    let mut measured = Measured::new();
    for (name, starts, take) in MEASURES {
        for (sign, from, to) in [("", fault, end), ("+", end, Time(u64::MAX))] {
            let is_match = |(at, line): &&(Time, String)| {
                (from..to).contains(at) && starts.iter().any(|start| line.starts_with(start))
            };
            let mut times =
                notes.lines.iter().filter(is_match).map(|(at, _)| at.since(from).as_millis());
            let value = match take {
                Aggregate::Count => Some(times.count() as u64),
                Aggregate::First => times.next(),
                Aggregate::Last => times.next_back(),
            };
            measured.extend(value.map(|value| (format!("{sign}{name}"), value)));
        }
    }
    measured
}
