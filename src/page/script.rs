//! Records when each step of a script ran, and which commands it started.

use serde::Serialize;

use crate::page::terminals::CliRun;
use sim_core::Time;
use sim_runner::{StepDuration, StepProgress};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, Step};

/// One step of the script, with loops unrolled.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct ScriptRow {
    text: String,
    is_comment: bool,
    /// True if the step acts on a process or the network.
    is_action: bool,
    /// True in the second and later rounds of a loop.
    is_repeat: bool,
    /// The start time, or `None` if the run ended before this step.
    at: Option<u64>,
    /// The end time, or `None` if the step did not complete.
    until: Option<u64>,
    /// Indices into the run's commands.
    commands: Vec<usize>,
    /// The reason why the step was skipped or returned immediately.
    remark: Option<String>,
}

impl ScriptRow {
    fn new(step: &PlannedStep) -> ScriptRow {
        let text = match step.after {
            Some(delay) => format!("after {} {}", human_readable(delay), step.text),
            None => step.text.clone(),
        };
        ScriptRow {
            text,
            is_comment: matches!(step.step, Step::Note(_)),
            is_action: matches!(
                step.step,
                Step::Process(..)
                    | Step::RestartAt(..)
                    | Step::Faults(_)
                    | Step::Pattern(_)
                    | Step::Pods(_)
            ),
            is_repeat: step.round.is_some_and(|round| round > 1),
            at: None,
            until: None,
            commands: Vec::new(),
            remark: None,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct ScriptTimes {
    /// The steps that the script has reached.
    rows: Vec<ScriptRow>,
    /// The rows and source offsets of the delayed steps that have not run yet, oldest first.
    scheduled: Vec<(usize, usize)>,
    /// The script's current step, followed by any delayed step that has interrupted it.
    active: Vec<ActiveStep>,
}

#[derive(Debug)]
struct ActiveStep {
    row: usize,
    /// The text under which the step is reported, unless it has placeholders.
    text: Option<String>,
}

impl ScriptTimes {
    pub(super) fn apply(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        match progress {
            StepProgress::Started(row) => {
                self.rows.push(ScriptRow::new(step));
                if step.after.is_some() {
                    self.scheduled.push((row, step.span.start));
                } else {
                    self.begin(row, at, step);
                }
            }
            StepProgress::TimerStarted => {
                let position =
                    self.scheduled.iter().position(|&(_, offset)| offset == step.span.start);
                let (row, _) =
                    self.scheduled.remove(position.expect("a delayed step was scheduled"));
                self.begin(row, at, step);
            }
            StepProgress::Finished if step.after.is_some() => {}
            StepProgress::Finished | StepProgress::TimerFinished => {
                let ended = self.active.pop().expect("a step begins before it ends");
                self.rows[ended.row].until = Some(at.0);
            }
        }
    }

    fn begin(&mut self, row: usize, at: Time, step: &PlannedStep) {
        self.rows[row].at = Some(at.0);
        self.active.push(ActiveStep {
            row,
            text: (!step.has_runtime_placeholders).then(|| step.text.clone()),
        });
    }

    pub(super) fn add_command(&mut self, command: usize) {
        if let Some(step) = self.active.last() {
            self.rows[step.row].commands.push(command);
        }
    }

    /// Keeps the remark of a step's report. The end of an earlier fault is reported like a step too.
    pub(super) fn add_remark(&mut self, text: &str, elapsed: &StepDuration) {
        if let Some(step) = self.active.last()
            && step.text.as_deref().is_none_or(|own| own == text)
        {
            self.rows[step.row].remark.clone_from(&elapsed.already);
        }
    }

    /// Returns a row for each step of the script.
    pub(super) fn rows(&self, plan: &Plan, commands: &[CliRun]) -> Vec<ScriptRow> {
        let mut rows = self.rows.clone();
        for (row, step) in rows.iter_mut().zip(&plan.steps) {
            // A delayed or background redis-cli outlasts its step.
            if matches!(step.step, Step::Command(Command::RedisCli(_)))
                && row.remark.is_none()
                && let Some(&last) = row.commands.last()
            {
                row.until = commands[last].until;
            }
        }
        rows.extend(plan.steps[self.rows.len()..].iter().map(ScriptRow::new));
        rows
    }
}
