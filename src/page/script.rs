//! Determines when each step of a script ran, and which commands it started.
//!
//! Records do not identify their step. Steps run in order, though, so a record belongs to the next
//! step of the script, to a delayed step that is due, or to no step.

use serde::Serialize;

use crate::page::terminals::ToolRun;
use sim_runner::runner::record::{Record, RecordEvent};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{CliRunMode, Command, RedisCli, Step};
use sim_scenario::units::human;

/// One step of the script, with loops unrolled.
#[derive(Debug, Serialize)]
pub(crate) struct ScriptRow {
    text: String,
    is_comment: bool,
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
            Some(delay) => format!("after {} {}", human(delay), step.text),
            None => step.text.clone(),
        };
        ScriptRow {
            text,
            is_comment: matches!(step.step, Step::Note(_)),
            is_repeat: step.round.is_some_and(|round| round > 1),
            at: None,
            until: None,
            commands: Vec::new(),
            remark: None,
        }
    }
}

/// A record that may show the progress of the script.
#[derive(Debug)]
pub(super) struct StepRecord {
    record: Record,
    /// The index of the command that the record starts.
    command: Option<usize>,
}

impl StepRecord {
    pub(super) fn of(record: &Record, command: Option<usize>) -> Option<StepRecord> {
        match record.what {
            RecordEvent::Command(_)
            | RecordEvent::Step(..)
            | RecordEvent::Met(_)
            | RecordEvent::Note(_) => Some(StepRecord { record: record.clone(), command }),
            _ => None,
        }
    }

    /// Returns true if executing `step` can emit this record.
    fn fits(&self, step: &PlannedStep) -> bool {
        let is_command = matches!(step.step, Step::Command(_));
        match (&self.record.what, &step.step) {
            (RecordEvent::Command(_), _) => is_command && step.after.is_none(),
            (RecordEvent::Note(text), Step::Note(note)) => step.has_names || text == note,
            // An expectation with `for` has already been reported as a step.
            (RecordEvent::Met(text), _) => step.lasts.is_none() && is_text_of(step, text),
            (RecordEvent::Step(..), _) if self.command.is_some() && step.after.is_some() => {
                is_command
            }
            // The value follows the text.
            (RecordEvent::Step(text, _), Step::Let(..)) => has_verb_of(step, text),
            (RecordEvent::Step(text, _), _) => is_text_of(step, text),
            _ => false,
        }
    }
}

fn is_text_of(step: &PlannedStep, text: &str) -> bool {
    // A record has the values of the placeholders.
    if step.has_names { has_verb_of(step, text) } else { text == step.text }
}

fn has_verb_of(step: &PlannedStep, text: &str) -> bool {
    text.split(' ').next() == step.text.split(' ').next()
}

fn redis_cli(step: &PlannedStep) -> Option<&RedisCli> {
    match &step.step {
        Step::Command(Command::RedisCli(cli)) => Some(cli),
        _ => None,
    }
}

/// Returns a row for each step of a script that started at `began`.
pub(super) fn rows(
    plan: &Plan,
    began: u64,
    records: &[StepRecord],
    commands: &[ToolRun],
) -> Vec<ScriptRow> {
    let mut cursor = ScriptCursor {
        steps: &plan.steps,
        commands,
        rows: plan.steps.iter().map(ScriptRow::new).collect(),
        next: 0,
        delayed: Vec::new(),
        last_command: None,
    };
    cursor.enter_next(began);
    for record in records {
        cursor.apply(record);
    }
    cursor.rows
}

struct ScriptCursor<'a> {
    steps: &'a [PlannedStep],
    commands: &'a [ToolRun],
    rows: Vec<ScriptRow>,
    /// The first step that has neither emitted a record nor been scheduled.
    next: usize,
    /// The scheduled steps that have not run yet, as (due time, step), in that order.
    delayed: Vec<(u64, usize)>,
    /// The step that emitted the latest record, if it is a command.
    last_command: Option<usize>,
}

impl ScriptCursor<'_> {
    /// Passes the steps that return without a record, and starts the one after them.
    fn enter_next(&mut self, mut now: u64) {
        while let Some(step) = self.steps.get(self.next) {
            now = now.max(step.at.map_or(0, |at| at.0));
            if let Some(delay) = step.after {
                let timer = (now + delay.as_micros(), self.next);
                self.delayed.insert(self.delayed.partition_point(|&other| other < timer), timer);
            } else {
                self.rows[self.next].at = Some(now);
                if !matches!(step.step, Step::Ask | Step::ExpectAlways(_)) {
                    return;
                }
                self.rows[self.next].until = Some(now);
            }
            self.next += 1;
        }
    }

    fn apply(&mut self, record: &StepRecord) {
        let now = record.record.at.0;
        if let Some(index) = self.last_command
            && self.continues_on_another_node(index, record)
        {
            self.complete(index, record);
            if self.steps[index].after.is_none() {
                // The following steps were entered too early.
                self.delayed.retain(|&(_, step)| step < index);
                self.leave(index, now);
            }
            return;
        }

        let mut due = self.delayed.iter().take_while(|&&(due, _)| due <= now);
        if let Some(position) = due.position(|&(_, index)| record.fits(&self.steps[index])) {
            let (_, index) = self.delayed.remove(position);
            self.rows[index].at = Some(now);
            self.complete(index, record);
        } else if self.steps.get(self.next).is_some_and(|step| record.fits(step)) {
            self.rows[self.next].at.get_or_insert(now);
            self.complete(self.next, record);
            self.leave(self.next, now);
        }
    }

    /// Returns true if a step such as `on all dbsize` sends its command to one more node.
    fn continues_on_another_node(&self, index: usize, record: &StepRecord) -> bool {
        let step = &self.steps[index];
        let Some(command) = record.command else { return false };
        if redis_cli(step).is_none_or(|cli| cli.on_each.is_none()) || !record.fits(step) {
            return false;
        }

        let line = &self.commands[command].line;
        let mut earlier = self.rows[index].commands.iter().map(|&run| &self.commands[run].line);
        earlier.all(|other| other != line && without_address(other) == without_address(line))
    }

    fn complete(&mut self, index: usize, StepRecord { record, command }: &StepRecord) {
        let row = &mut self.rows[index];
        row.commands.extend(*command);
        row.until = Some(record.at.0);
        if let RecordEvent::Step(_, took) = &record.what {
            row.remark.clone_from(&took.already);
        }
        if let Some(command) = *command
            && redis_cli(&self.steps[index]).is_some()
            && row.remark.is_none()
        {
            row.until = self.commands[command].until;
        }
        self.last_command = command.map(|_| index);
    }

    fn leave(&mut self, index: usize, now: u64) {
        self.next = index + 1;
        let cli = redis_cli(&self.steps[index]);
        if cli.is_some_and(|cli| cli.manner == CliRunMode::Background) {
            self.enter_next(now);
        } else if let Some(end) = self.rows[index].until {
            self.enter_next(end);
        }
    }
}

/// Returns the command in `redis-cli [-h HOST] -p PORT COMMAND`.
fn without_address(line: &str) -> Option<&str> {
    let (_, from_port) = line.split_once(" -p ")?;
    from_port.split_once(' ').map(|(_, command)| command)
}
