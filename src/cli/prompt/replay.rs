//! Runs an exercise up to the present, and prints the effects of the latest line.

use std::io;
use std::ops::ControlFlow;

use crate::challenge::describe_nodes;
use crate::cli::lesson::abridge;
use crate::cli::progress::{Progress, ProgressSink};
use crate::cli::prompt::LINE_DURATION_MAX;
use crate::cli::watch::visible_moments;
use sim_analysis::report::LessonWriter;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{Playback, Trace};
use sim_core::{SharedSort, Time};
use sim_runner::report::Transcript;
use sim_runner::{Ending, Options, Record, RecordEvent, Sink};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::durations::{human_readable, seconds};
use sim_scenario::escape::Escaped;
use sim_scenario::plan::Plan;
use sim_scenario::units::plural;

/// The text of the comment at which a replay stops. The end of the script would not do, because it
/// stops the workloads and rejects the faults that have had no effect yet.
pub(in crate::cli) const STOP_MARKER: &str = "the prompt waits here";
/// The maximum number of events that are printed for one line.
const EVENTS_MAX: usize = 20;

/// The reason why a line is left out of the run.
#[derive(Debug, thiserror::Error)]
pub(in crate::cli) enum StepRejection {
    #[error("{0}")]
    Failed(String),
    #[error("the step `{0}` would fail: {1}")]
    EarlierStepFailed(String, Box<StepRejection>),
    #[error("`{0}` is not allowed in this exercise")]
    Forbidden(String),
    #[error(
        "the step did not finish within {} of simulated time",
        human_readable(LINE_DURATION_MAX)
    )]
    Unfinished,
    #[error("the step would reach the time limit")]
    TimeLimit,
}

impl StepRejection {
    /// Describes the failure of a run. A timed step can fail long after it was typed.
    fn from_failure(plan: &Plan, failure: &Diagnostic) -> StepRejection {
        // The last two steps are the new one and the marker.
        let mut earlier = plan.steps.iter().rev().skip(2);
        match earlier.find(|step| step.span.contains(&failure.span.start)) {
            Some(step) => {
                StepRejection::EarlierStepFailed(step.text.clone(), Box::new(failure.into()))
            }
            None => failure.into(),
        }
    }
}

impl From<&Diagnostic> for StepRejection {
    fn from(error: &Diagnostic) -> StepRejection {
        let mut text = error.message.clone();
        if !error.label.is_empty() {
            text += &format!(" ({})", error.label);
        }
        // Other hints may suggest edits to a file that the user does not have.
        if let Some(hint) = error.hint.as_ref().filter(|hint| hint.starts_with("did you mean")) {
            text += &format!("; {hint}");
        }
        StepRejection::Failed(text)
    }
}

impl From<Box<Rejected>> for StepRejection {
    fn from(rejected: Box<Rejected>) -> StepRejection {
        match rejected.diagnostics.first() {
            Some(error) => error.into(),
            None => StepRejection::Failed(rejected.to_string()),
        }
    }
}

/// A sink that collects the output of the steps, and cancels the run at [`STOP_MARKER`].
#[derive(Default)]
struct ExerciseOutput {
    records: Vec<Record>,
    /// The text of each step, which is not worth repeating as an event.
    steps: Vec<String>,
    marker_at: Option<Time>,
}

impl Sink for ExerciseOutput {
    /// Collects the steps and their output, and stops the run at the note that marks the present.
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if self.marker_at.is_some() {
            return ControlFlow::Break(());
        }
        match &record.what {
            RecordEvent::Note(text) if text == STOP_MARKER => {
                self.marker_at = Some(record.at);
                return ControlFlow::Break(());
            }
            RecordEvent::Output(..)
            | RecordEvent::Typed(_)
            | RecordEvent::Log { .. }
            | RecordEvent::Workload(_) => self.records.push(record.clone()),
            RecordEvent::Command(text) | RecordEvent::Step(text, _) => {
                self.steps.push(text.clone())
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// The history and state of an exercise's cluster.
pub(super) struct ExerciseReplay {
    started_at: Time,
    pub(super) now: Time,
    output: Vec<Record>,
    events: Vec<(Time, String)>,
    /// The sentence that states which slots are served.
    headline: String,
    nodes: Vec<String>,
}

impl ExerciseReplay {
    /// Runs `plan` up to [`STOP_MARKER`]. Fails if the run ends before it gets there.
    pub(super) fn of(plan: &Plan, deadline: Option<Time>) -> Result<ExerciseReplay, StepRejection> {
        let progress = Progress::for_run(plan, deadline);
        let mut sink = ProgressSink { sink: ExerciseOutput::default(), progress: &progress };
        let options = Options { until: deadline, ..Options::default() };
        let trace = Trace::with_deliveries(plan, &options, &mut sink);
        let output = sink.sink;
        let Some(now) = output.marker_at else {
            return Err(match (trace.summary.ending, &trace.summary.failure) {
                (Ending::Stopped, _) => StepRejection::Unfinished,
                (_, Some(failure)) => StepRejection::from_failure(plan, failure),
                (_, None) => StepRejection::TimeLimit,
            });
        };

        let mut moments = visible_moments(&trace);
        // Omit the events that only repeat the text of a step.
        moments.retain(|moment| !output.steps.contains(&moment.text));
        moments.shared_sort_by_key(|moment| moment.at);

        let mut playback = Playback::of(&trace);
        playback.seek(now);
        Ok(ExerciseReplay {
            started_at: trace.started_at,
            now,
            output: output.records,
            events: moments.into_iter().map(|moment| (moment.at, moment.text)).collect(),
            headline: playback.service_snapshot().headline(&DisplayNames::of(&plan.roster)),
            nodes: describe_nodes(&trace, &playback),
        })
    }

    pub(super) fn clock(&self) -> String {
        self.time(self.now)
    }

    fn time(&self, at: Time) -> String {
        format!("{} s", seconds(at.since(self.started_at), 2))
    }

    pub(super) fn print_status(&self, writer: &mut LessonWriter<'_>) -> io::Result<()> {
        self.nodes.iter().try_for_each(|node| writer.list_item(node))?;
        writer.paragraph(&self.headline)
    }

    /// Prints the replies and events that are new since `previous`, a prefix of this run.
    pub(super) fn print_since(
        &self,
        previous: &ExerciseReplay,
        writer: &mut LessonWriter<'_>,
    ) -> io::Result<()> {
        let mut output = Vec::new();
        let mut transcript = Transcript::new(&mut output).with_width(writer.width);
        for record in self.output.iter().skip(previous.output.len()) {
            // A write error is reported by `finish`.
            let _ = transcript.record(record);
        }
        transcript.finish()?;

        for line in String::from_utf8_lossy(&output).lines() {
            writeln!(writer.out, "{}", abridge(line))?;
        }
        self.print_new_events(previous, writer)?;
        // Print the cluster's status if it has changed, or in place of a reply.
        if output.is_empty() || self.headline != previous.headline {
            writer.paragraph(&self.headline)?;
        }
        Ok(())
    }

    fn print_new_events(
        &self,
        previous: &ExerciseReplay,
        writer: &mut LessonWriter<'_>,
    ) -> io::Result<()> {
        let recent = self.events.iter().filter(|(at, _)| *at >= previous.now);
        let events: Vec<_> = recent.filter(|event| !previous.events.contains(event)).collect();

        let omitted = events.len().saturating_sub(EVENTS_MAX);
        if omitted > 0 {
            writeln!(writer.out, "  ({} not shown)", plural(omitted, "earlier event"))?;
        }
        for (at, text) in &events[omitted..] {
            let time = format!("{:>9}  ", self.time(*at));
            write!(writer.out, "{}", writer.width.wrap_hanging(&time, &Escaped(text).to_string()))?;
        }
        Ok(())
    }
}
