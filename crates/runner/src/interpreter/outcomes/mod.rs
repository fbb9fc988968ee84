//! Records whether each step has done what it says.
//!
//! This is the only place that decides that a step has failed. The [warnings](super::warnings) then
//! choose a severity, and every command of `sim` reports the same [`FailedStep`]s.

mod commands;
mod failovers;
mod hints;
mod last_slot;
mod pending_meets;
mod unknown_ids;

use std::collections::BTreeMap;

use crate::failed_step::{FailedStep, StepFailureCause};
use crate::interpreter::output_check::StoredOutput;
use crate::interpreter::printed_errors::message;
use crate::interpreter::warnings::CommandOrigin;
use crate::interpreter::{Backend, ScriptState};
use crate::record::Sink;
pub(crate) use commands::short_name;
pub(super) use commands::{CliCommandError, CliCommandOutcome};
use failovers::PendingFailover;
pub(crate) use hints::FORGET_BLACKLIST_TTL;
pub(super) use hints::suggested_check;
pub(crate) use last_slot::{LAST_SLOT_HINT, SETSLOT_ON_REPLICA};
pub(crate) use pending_meets::unknown_node_in;
use sim_core::Time;
use sim_engine::NodeNo;
use sim_scenario::ByteSpan;
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;
use sim_scenario::query::ReplyCheck;
use sim_scenario::step::{Operation, RedisCli, Step, StepKind};

/// The reason why a pod step has given up.
#[derive(Debug, Clone, Copy)]
pub(super) enum StallReason {
    /// The new pod does not become ready.
    NeverReady,
    /// The old pod is not evicted or replaced.
    NeverDeleted,
}

#[derive(Default)]
pub(super) struct Outcomes {
    is_enabled: bool,
    /// The unchecked failures, by the offset of their step.
    failures: BTreeMap<usize, FailedStep>,
    /// The offsets of the failed writes to each key.
    failed_writes: BTreeMap<String, Vec<usize>>,
    failovers: BTreeMap<NodeNo, PendingFailover>,
    /// The manual failovers that have timed out, which a later step may still check.
    expiries: Vec<(NodeNo, FailedStep)>,
    /// The likely cause of the last redis-cli's failure, if the backend knew one before it ran.
    backend_hint: Option<String>,
    /// The time of the last command that removed a node from a table.
    last_removal: Option<Time>,
}

impl Outcomes {
    fn add(&mut self, failure: FailedStep) {
        self.failures.entry(failure.span.start).or_insert(failure);
    }

    /// Drops the failed writes to `key` for which `is_settled` returns true.
    fn clear_failed_writes(&mut self, key: &str, is_settled: impl Fn(&FailedStep) -> bool) {
        let Some(offsets) = self.failed_writes.get_mut(key) else { return };
        let (settled, open) = offsets.iter().partition::<Vec<usize>, _>(|offset| {
            self.failures.get(offset).is_none_or(|it| is_settled(it) && !it.has_warning)
        });
        *offsets = open;
        for offset in settled {
            self.failures.remove(&offset);
        }
    }

    pub(super) fn mark_as_warned(&mut self, span: &ByteSpan) {
        if let Some(failure) = self.failures.get_mut(&span.start) {
            failure.has_warning = true;
        }
    }
}

impl ScriptState {
    /// Makes the run look for failed steps.
    pub(crate) fn enable_outcomes(&mut self) {
        self.outcomes.is_enabled = true;
    }

    /// Makes the run look for the warnings and the failed steps that `sink` collects.
    pub(crate) fn enable_reports_for(&mut self, sink: &mut dyn Sink) {
        if sink.hooks().warnings().is_some() {
            self.enable_warnings();
        }
        if sink.hooks().failed_steps().is_some() {
            self.enable_outcomes();
        }
    }

    /// Returns the unchecked failures so far, in the order of the script.
    pub(crate) fn failed_steps(&self) -> impl Iterator<Item = &FailedStep> {
        self.outcomes.failures.values()
    }

    /// Returns true if a manual failover may still time out.
    pub(crate) fn awaits_failover(&self) -> bool {
        !self.outcomes.failovers.is_empty()
    }

    /// Removes and returns the failures so far.
    pub(crate) fn take_failed_steps(&mut self) -> Vec<FailedStep> {
        self.outcomes.failed_writes.clear();
        self.outcomes.expiries.clear();
        std::mem::take(&mut self.outcomes.failures).into_values().collect()
    }

    /// Records the outcome of a redis-cli that the step at `span` has started, but that the script
    /// does not wait for. `piped` is the input of its pipeline.
    pub fn record_unawaited_cli(
        &mut self,
        at: Time,
        span: ByteSpan,
        cli: RedisCli,
        shown: String,
        piped: &str,
        exit_code: u8,
    ) {
        if !self.outcomes.is_enabled {
            return;
        }
        let output = StoredOutput::new(cli, shown, piped, exit_code);
        let outcomes = CliCommandOutcome::from_cli(output.as_checked(), span);
        for outcome in &outcomes {
            let hint = outcome.error.as_ref().map(|error| {
                let check = suggested_check(&error.text);
                format!("if it is meant to fail, run it in the foreground, and add {check}")
            });
            self.outcomes.record_command(outcome, at, hint);
        }
        self.review_commands(outcomes, CommandOrigin::Timer);
    }

    pub(super) fn set_failure_hint(&mut self, hint: Option<String>) {
        self.outcomes.backend_hint = hint;
    }
}

impl dyn Backend<'_> + '_ {
    /// Records the outcome of a step that has just returned.
    pub(super) fn record_outcome(&mut self, step: &PlannedStep) {
        if !self.script().outcomes.is_enabled {
            return;
        }
        if step.after.is_none() {
            match &step.step {
                Step::Command(_) | Step::WaitForCli(_) => self.record_commands(),
                assertion if assertion.is_assertion() => self.record_check(assertion),
                _ => {}
            }
        }
        if step.step.performs(Operation::Forget) || step.step.performs(Operation::RemoveNode) {
            let due = self.now() + step.after.unwrap_or_default();
            self.script_mut().outcomes.last_removal = Some(due);
        }
        self.poll_failovers();
        self.record_role_check(step);
    }

    /// Records the commands of the redis-cli whose output `expect output` would read.
    fn record_commands(&mut self) {
        let backend_hint = self.script_mut().outcomes.backend_hint.take();
        let script = self.script();
        let output = script.checked_output();
        let is_session = output.cli().is_some_and(RedisCli::is_session);
        let mut outcomes = CliCommandOutcome::from_cli(output, script.span.clone());

        let mut unchecked = Vec::new();
        for outcome in &mut outcomes {
            let Some(error) = &mut outcome.error else { continue };
            error.fix = self.known_fix(&error.text);

            // The output of a session also has the replies to its other commands.
            let is_about_error = |text: &&str| !is_session || error.text.contains(text);
            if !checked_texts(self.steps_after(&script.span)).iter().any(is_about_error) {
                let hint = error.fix.clone().or(backend_hint.clone()).unwrap_or_else(|| {
                    format!("if it is meant to fail, add {} after it", suggested_check(&error.text))
                });
                unchecked.push((outcome.span.clone(), hint));
            }
        }

        let now = self.now();
        let script = self.script_mut();
        for outcome in &outcomes {
            let hint = unchecked.iter().find(|(span, _)| *span == outcome.span);
            script.outcomes.record_command(outcome, now, hint.map(|(_, hint)| hint.clone()));
        }
        script.review_commands(outcomes, CommandOrigin::Latest);
    }

    /// Settles the failed writes to a key whose value an assertion has confirmed.
    fn record_check(&mut self, assertion: &Step) {
        let mut keys = Vec::new();
        if let Step::ExpectReply(query) | Step::WaitReply(query, _) = assertion
            && !query.negated
            && matches!(query.check, ReplyCheck::Equal(_) | ReplyCheck::Contains(_))
        {
            keys.extend(query.key());
        }
        for part in assertion.condition().map(Condition::elementary_parts).unwrap_or_default() {
            if let Condition::Key(_, key, _) = part {
                keys.push(key.clone());
            }
        }
        for key in keys {
            self.script_mut().outcomes.clear_failed_writes(&key, |_| true);
        }
    }

    /// Records that the current pod step has given up. `text` is the event that reports it.
    pub(super) fn record_stall(&mut self, reason: StallReason, text: &str) {
        let script = self.script();
        let span = script.span.clone();
        let Some(step) = self.plan().steps.iter().rfind(|step| step.span == span) else { return };
        if !script.outcomes.is_enabled || !checked_texts(self.steps_after(&span)).is_empty() {
            return;
        }

        let evidence = match reason {
            StallReason::NeverReady => "does not become ready",
            StallReason::NeverDeleted => "is not",
        };
        let failure = FailedStep {
            span,
            at: self.now(),
            name: step.text.clone(),
            kind: step.step.kind(),
            cause: StepFailureCause::Stalled,
            message: text.to_owned(),
            hint: format!(
                "if it is meant to stall, add `expect output contains '{evidence}'` after it"
            ),
            has_warning: false,
        };
        self.script_mut().outcomes.add(failure);
    }

    /// Returns the steps that follow the one at `span`.
    fn steps_after(&self, span: &ByteSpan) -> &[PlannedStep] {
        let steps = &self.plan().steps;
        let current = self.script().current_step.map(|(index, _)| index);
        let current = current.filter(|&index| steps.get(index).is_some_and(|it| it.span == *span));
        let index = current.or_else(|| steps.iter().position(|step| step.span == *span));
        index.map_or(&[], |index| &steps[index + 1..])
    }
}

impl Outcomes {
    /// Records a command. `hint` is `None` if it has succeeded, or if a step checks its error.
    fn record_command(&mut self, outcome: &CliCommandOutcome, at: Time, hint: Option<String>) {
        let CliCommandOutcome { span, name, kind, key, error, .. } = outcome;
        let Some(error) = error else {
            // The script has repeated a failed write.
            if let Some(key) = key {
                self.clear_failed_writes(key, |failure| failure.name == *name);
            }
            return;
        };
        let Some(hint) = hint.filter(|_| !self.failures.contains_key(&span.start)) else { return };

        if let Some(key) = key.as_ref().filter(|_| *kind == StepKind::ClientCommand) {
            self.failed_writes.entry(key.clone()).or_default().push(span.start);
        }
        self.add(FailedStep {
            span: span.clone(),
            at,
            name: name.clone(),
            kind: *kind,
            cause: error.cause,
            message: message(&error.text).to_owned(),
            hint,
            has_warning: false,
        });
    }
}

/// Returns the texts that the script searches for in the current output.
fn checked_texts(following: &[PlannedStep]) -> Vec<&str> {
    let mut texts = Vec::new();
    for planned in following {
        if matches!(planned.step, Step::Command(_) | Step::Pods(_)) && planned.after.is_none() {
            break;
        }
        for part in planned.step.condition().map(Condition::elementary_parts).unwrap_or_default() {
            if let Condition::Output(text) = part {
                texts.push(text.as_str());
            }
        }
    }
    texts
}
