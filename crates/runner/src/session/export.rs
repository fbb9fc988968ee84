//! Exports a session as a scenario that replays it.

use crate::session::{LiveSession, MAX_DURATION, StepError, lenient_copy, text};
use sim_core::{Span, Time};
use sim_scenario::plan::Plan;
use sim_scenario::plan::recording::{Interruption, SESSION_END, with_revision};
use sim_scenario::{Located, ScenarioFile, ScriptStep, durations};

/// The time limit of a scenario that does not set one.
const DEFAULT_LIMIT: Span = Span::secs(3_600);

/// A step that the session has executed.
#[derive(Debug, Clone)]
pub(super) struct ExecutedStep {
    pub(super) at: Time,
    /// The resolved step, followed by its input.
    pub(super) lines: Vec<String>,
    pub(super) end: StepEnd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StepEnd {
    Completed,
    /// The step turned out to be impossible after it had begun.
    Skipped,
    /// An expectation has failed.
    Unmet,
    TimedOut {
        end: Time,
        is_assertion: bool,
    },
    /// The session ended during the step.
    Interrupted,
}

/// Selects whether the failed assertions of a session also fail its replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailureReplay {
    Replay,
    Ignore,
}

impl LiveSession<'_> {
    /// Exports the session so far. Returns `None` if the clients have sent too much to record.
    #[must_use]
    pub fn scenario(&self) -> Option<String> {
        let file = self.with_traffic(self.to_scenario_file(FailureReplay::Replay))?;
        Some(self.export(&file))
    }

    /// Exports the steps so far, without the traffic of the clients.
    #[must_use]
    pub fn bare_scenario(&self) -> String {
        self.export(&self.to_scenario_file(FailureReplay::Replay))
    }

    /// Returns the text of a file that replays the session. It has stand-ins for all passwords.
    fn export(&self, file: &ScenarioFile) -> String {
        let hidden = self.context.hide_passwords_in(&text(file));
        // Replacement only fails if the parser has rewritten the first or last character of a password.
        with_revision(&hidden.expect("the parser does not rewrite the passwords of a valid step"))
    }

    /// Builds a plan that replays the session so far, with `then` as an optional final step.
    ///
    /// # Errors
    /// Returns an error if the final step is invalid, or if the client recording was discarded
    /// because it grew too large.
    pub fn replay_plan(&self, then: Option<&str>) -> Result<Plan, StepError> {
        let too_long =
            "the recording of client traffic is too large to replay; start over with SIM RESET";
        let file = self.with_traffic(self.to_scenario_file(FailureReplay::Ignore));
        let mut file = file.ok_or_else(|| StepError::invalid(too_long))?;
        file.script.value.steps.extend(then.map(script_line));
        Ok((self.load)(&text(&file))?)
    }

    /// Builds a scenario that replays the steps.
    fn to_scenario_file(&self, failures: FailureReplay) -> ScenarioFile {
        let mut file = lenient_copy(&self.base);
        let script = &mut file.script.value.steps;
        for (index, step) in self.executed_steps.iter().enumerate() {
            let fails_replay = || failures == FailureReplay::Replay && !self.succeeds_later(index);
            if step.end == StepEnd::Unmet && !fails_replay() {
                continue;
            }

            let (line, input) = step.lines.split_first().expect("a step has a line");
            script.push(timed_line(step.at, line));
            script.extend(input.iter().map(script_line));

            if let StepEnd::TimedOut { end, is_assertion } = step.end {
                let interruption = if is_assertion && fails_replay() {
                    Interruption::FailedAssertion
                } else {
                    Interruption::Timeout
                };
                script.push(timed_line(end, interruption.comment()));
            }
        }
        let end =
            if self.is_interrupted { Interruption::SessionEnd.comment() } else { SESSION_END };
        script.push(timed_line(self.now(), end));

        file.limit = self.replay_limit().map(Located::new);
        file
    }

    /// Returns true if the step at `index` was repeated successfully, as by a test that polls.
    fn succeeds_later(&self, index: usize) -> bool {
        let lines = &self.executed_steps[index].lines;
        self.executed_steps[index..]
            .iter()
            .any(|it| it.end == StepEnd::Completed && it.lines == *lines)
    }

    /// Returns the time limit of an exported scenario, unless the default is enough.
    fn replay_limit(&self) -> Option<String> {
        let elapsed = self.now().since(Time::ZERO);
        if elapsed <= DEFAULT_LIMIT {
            return None;
        }
        let limit = (elapsed + DEFAULT_LIMIT).min(MAX_DURATION);
        Some(format!("{}s", limit.as_micros() / 1_000_000))
    }

    /// Adds the traffic of the clients. Returns `None` if it was discarded.
    fn with_traffic(&self, mut file: ScenarioFile) -> Option<ScenarioFile> {
        let initial = self.base.recording.as_ref().map_or("", |text| text.value.as_str());
        let recording = format!("{initial}{}", self.recording.text()?);
        if !recording.is_empty() {
            file.recording = Some(Located::new(recording));
        }
        Some(file)
    }
}

pub(super) fn seconds(time: Time) -> String {
    format!("{}s", durations::seconds(Span(time.0), 6))
}

fn timed_line(at: Time, step: &str) -> Located<ScriptStep> {
    script_line(format!("at +{} {step}", seconds(at)))
}

fn script_line(line: impl Into<String>) -> Located<ScriptStep> {
    Located::new(ScriptStep::Line(line.into()))
}
