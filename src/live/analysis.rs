//! Answers `SIM WHY`, `SIM TIMELINE` and `SIM LOG` by replaying the recorded session with an
//! observer.

use std::ops::ControlFlow;

use anstream::adapter::strip_str;

use sim_analysis::report::{SuggestionsReport, TimelineReport, WhyReport, phases};
use sim_analysis::trace::why::{self, Question};
use sim_analysis::trace::{RecordingOptions, Timeline};
use sim_analysis::traffic::audited_trace;
use sim_runner::report::Width;
use sim_runner::{Options, Record, RecordEvent, Silence, Sink};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

/// Formats the first diagnostic as a one-line error.
fn error_line(rejected: &Rejected) -> String {
    let first = rejected.diagnostics.first();
    first.map_or_else(String::new, |error| format!("{}: {}", error.message, error.label))
}

/// Converts a report to a string without ANSI colours.
fn text(bytes: Vec<u8>) -> String {
    strip_str(&String::from_utf8_lossy(&bytes)).to_string()
}

/// Answers `SIM WHY`, or suggests questions if `query` is empty.
pub(super) fn why(plan: &Plan, query: &str) -> Result<String, String> {
    if query.is_empty() {
        return suggest_questions(plan);
    }

    let question = Question::parse(query, plan).map_err(|rejected| error_line(&rejected))?;
    let checks_invariants = question.needs_checker();
    let options = Options { without_logs: true, judged: checks_invariants, ..Options::default() };
    let trace = audited_trace(plan, &options, &question.recording_options(), &mut Silence);
    let answer = why::answer(&trace, &question, None)
        .map_err(|error| format!("{}; {}", error.message, error.hint))?;

    let report = WhyReport { question: query, answer: &answer };
    let mut out = Vec::new();
    phases::write_for_answer(&trace, &question, &answer, Width::default(), &mut out)
        .map_err(|error| error.to_string())?;
    report.text(&mut out).map_err(|error| error.to_string())?;
    Ok(text(out))
}

fn suggest_questions(plan: &Plan) -> Result<String, String> {
    let options = Options { without_logs: true, judged: true, ..Options::default() };
    let recording = RecordingOptions { records_rejections: true, ..RecordingOptions::default() };
    let trace = audited_trace(plan, &options, &recording, &mut Silence);

    let prompts = why::suggested_questions(&trace);
    let report = SuggestionsReport {
        scenario: "session.toml",
        time_origin: why::time_origin(&trace),
        suggestions: &prompts,
    };
    let mut out = Vec::new();
    report.text(&mut out).map_err(|error| error.to_string())?;
    Ok(text(out))
}

/// Answers `SIM TIMELINE`.
pub(super) fn timeline(plan: &Plan) -> Result<String, String> {
    let options = Options { without_logs: true, ..Options::default() };
    let trace = audited_trace(plan, &options, &RecordingOptions::default(), &mut Silence);
    let timeline = Timeline::of(&trace);
    let report = TimelineReport { trace: &trace, timeline: &timeline, from: None, to: None };
    let mut out = Vec::new();
    report.text(&mut out).map_err(|error| error.to_string())?;
    Ok(text(out))
}

/// Answers `SIM LOG`. The last step of `plan` must be the one that prints the log.
pub(super) fn log(plan: &Plan) -> String {
    let mut last = LastCommandSink::default();
    sim_runner::run(plan, &Options::default(), &mut last);
    last.0
}

/// A sink that keeps only the output of the last command.
#[derive(Debug, Default)]
struct LastCommandSink(String);

impl Sink for LastCommandSink {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Command(_) => self.0.clear(),
            RecordEvent::Output(_, _, text) => self.0.push_str(text),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
