//! The scenario interpreter: it sequences steps, runs timers, resolves names and evaluates conditions.
//!
//! *Architecture invariant:* the meaning of a step is defined here and nowhere else. The
//! interpreter reaches nodes only through a [`Backend`], so a scenario means the same in the
//! simulator and on real servers.

mod active_faults;
mod always;
mod backend;
mod client;
mod cluster_listing;
mod commands;
mod conditions;
mod containers;
mod deadline;
mod error_match;
mod expect_for;
mod faults;
mod listeners;
mod machines;
mod outcomes;
mod output_check;
mod patterns;
mod pods;
mod printed_errors;
mod processes;
mod queries;
pub(crate) mod reasons;
mod redirect_loop;
mod replay;
mod replies;
mod settling;
mod supervision;
mod terminals;
mod timers;
mod truth;
mod variables;
mod victims;
mod view;
mod waits;
mod warnings;
mod workloads;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

pub use crate::interpreter::always::ALWAYS_PERIOD;
pub use crate::interpreter::backend::{Backend, ScriptEvent};
pub use crate::interpreter::client::NoReply;
pub use crate::interpreter::cluster_listing::{ClusterListing, ListingReplies, LookAhead};
pub use crate::interpreter::commands::run_pipeline;
pub use crate::interpreter::deadline::{CliProgress, STEP_TIMEOUT};
pub use crate::interpreter::machines::MachineSteps;
pub use crate::interpreter::queries::{RedirectPolicy, ReplyTimeout};
pub use crate::interpreter::reasons::StateAtFailure;
pub use crate::interpreter::redirect_loop::RedirectLoop;
pub use crate::interpreter::supervision::ProcessExit;
pub use crate::interpreter::terminals::{TerminalHost, Terminals, unread_input_hint};
pub use crate::interpreter::variables::resolve;
pub use crate::interpreter::view::{ClusterView, KeyValue, PeerEntry, PingReply, info_field};
pub use crate::interpreter::waits::WaitGoal;
pub use crate::interpreter::warnings::PendingWarning;
pub(crate) use conditions::{
    RedirectScope, ServingTopology, UnservedReason, WatchedCondition, describe_status, is_unserved,
    long_pause, status_name,
};
pub(crate) use outcomes::{
    FORGET_BLACKLIST_TTL, LAST_SLOT_HINT, SETSLOT_ON_REPLICA, short_name, unknown_node_in,
};
pub(crate) use output_check::CheckedOutput;
pub(crate) use queries::QueryVerdict;
pub(crate) use redirect_loop::runs_without_loop;
pub(crate) use settling::{ListingSample, SettleDetector, quiet_period};
pub(crate) use terminals::AwaitedCli;
pub(crate) use truth::Truth;
pub(crate) use variables::{find_in_shard, resolve_in};
pub(crate) use view::peers;
pub(crate) use warnings::RunNote;

use crate::halt::{Halt, RunResult};
use crate::record::{Ending, LogLine, RecordEvent, StepDuration, StepProgress};
use active_faults::FaultStacks;
use always::AlwaysChecks;
use containers::ContainerSelection;
use deadline::Deadline;
use listeners::Subscriber;
use outcomes::Outcomes;
use output_check::OutputSource;
use replay::FailedAssertions;
use sim_core::{RngPurpose, Seed, SmallRngStream, Span, Time, Wall};
use sim_engine::{FaultError, NEVER, NodeNo};
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::{Diagnostic, Topic};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::recording::is_recorded_session;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, ProcessAction, Step, StepKind, Supervisor};
use sim_scenario::template::BoundValue;
use sim_scenario::units::is_supported_date;
use timers::TimerQueue;
use warnings::Warnings;

/// The time after which a step that waits for a process or a reply is presumed to be stuck.
const STUCK_STEP_TIMEOUT: Span = Span::secs(60);

/// A remark that the transcript shows in place of a step's duration, such as why a wait returned
/// immediately, or why a fault was skipped.
type StepRemark = Option<String>;

/// The number of the first step of `script.inserted`, which is beyond that of any other step.
const FIRST_INSERTED_NUMBER: u64 = 1 << 31;

/// The state of an action that has just begun.
enum ActionProgress {
    Done(StepRemark),
    EndsAt(Time),
    AwaitsProcesses,
    AwaitsPods,
}

/// The interpreter's state, which is owned by the backend.
pub struct ScriptState {
    pub seed: Seed,
    /// The byte range of the current step in the scenario file.
    pub span: ByteSpan,
    /// The output of the last command, followed by that of any later `log` steps.
    pub(crate) output: String,
    output_source: OutputSource,
    /// The latest time at which the run can end.
    pub time_limit: Time,
    /// The stop time that the user requested, if any.
    stop_time: Option<Time>,
    /// How far the replay of a recorded session is behind it, or `None` in any other script.
    replay_delay: Option<Span>,
    pub(crate) deadline: Deadline,
    failed_assertions: FailedAssertions,
    /// True while a foreground command owns the terminal. Output from other programs is buffered
    /// during this time.
    pub(crate) is_terminal_busy: bool,
    /// The records of the delayed commands that have run while the terminal was busy.
    held_records: Vec<RecordEvent>,
    pub(crate) timers: TimerQueue,
    pub(crate) always_checks: AlwaysChecks,
    faults: FaultStacks,
    pub(crate) variables: BTreeMap<String, BoundValue>,
    /// The random number generator for selectors such as `any master`.
    selector_rng: SmallRngStream,
    listeners: Vec<Subscriber>,
    pods: pods::PodHistory,
    /// The index of the latest step that has started, and its start time.
    pub(crate) current_step: Option<(usize, Time)>,
    /// The value of `REDISCLI_AUTH`.
    pub(crate) password: Option<String>,
    /// The state of a `wait until cluster settles` that has failed, from which a replay can go on.
    pub(crate) failed_settle_wait: Option<SettleDetector>,
    /// The indices of the steps after which the cluster is listed, in ascending order.
    listing_points: Vec<usize>,
    outcomes: Outcomes,
    warnings: Warnings,
}

impl ScriptState {
    /// Returns true if the transcript lists the cluster after each line.
    pub(crate) fn lists_cluster(&self) -> bool {
        !self.listing_points.is_empty()
    }

    /// Makes the lines that a `log` step prints visible to `expect output`.
    pub fn add_log_output(&mut self, lines: &[LogLine]) {
        if matches!(self.output_source, OutputSource::Missing) {
            self.output_source = OutputSource::Text;
        }
        self.output.extend(lines.iter().map(|line| format!("{line}\n")));
    }

    /// Creates the initial state. The run stops at `until` or at the plan's limit, whichever is
    /// earlier.
    #[must_use]
    pub fn new(plan: &Plan, seed: Seed, stop_time: Option<Time>) -> ScriptState {
        let limit = Time::ZERO + plan.header.limit;
        ScriptState {
            seed,
            span: 0..0,
            output: String::new(),
            output_source: OutputSource::Missing,
            time_limit: stop_time.map_or(limit, |until| until.min(limit)),
            stop_time,
            replay_delay: None,
            deadline: Deadline::None,
            failed_assertions: FailedAssertions::EndRun,
            is_terminal_busy: false,
            held_records: Vec::new(),
            timers: TimerQueue::default(),
            always_checks: AlwaysChecks::default(),
            faults: FaultStacks::default(),
            variables: BTreeMap::new(),
            selector_rng: seed.small_stream(RngPurpose::Workload, 0, 0),
            listeners: Vec::new(),
            pods: pods::PodHistory::default(),
            current_step: None,
            password: None,
            failed_settle_wait: None,
            listing_points: Vec::new(),
            outcomes: Outcomes::default(),
            warnings: Warnings::default(),
        }
    }

    /// Copies the state that timers need. The copy has no time limit, because it only lives as long
    /// as a query, which has its own timeout.
    pub(crate) fn fork(&self, plan: &Plan) -> ScriptState {
        ScriptState {
            span: self.span.clone(),
            time_limit: NEVER,
            timers: self.timers.clone(),
            faults: self.faults.clone(),
            pods: self.pods.clone(),
            password: self.password.clone(),
            ..ScriptState::new(plan, self.seed, None)
        }
    }

    /// Copies everything that later steps depend on. The outcomes and warnings so far are left out.
    pub(crate) fn duplicate(&self) -> ScriptState {
        ScriptState {
            span: self.span.clone(),
            output: self.output.clone(),
            output_source: self.output_source.clone(),
            held_records: self.held_records.clone(),
            timers: self.timers.clone(),
            always_checks: self.always_checks.clone(),
            faults: self.faults.clone(),
            variables: self.variables.clone(),
            selector_rng: self.selector_rng.clone(),
            listeners: self.listeners.clone(),
            failed_assertions: self.failed_assertions.clone(),
            pods: self.pods.clone(),
            password: self.password.clone(),
            failed_settle_wait: None,
            listing_points: Vec::new(),
            outcomes: Outcomes::default(),
            warnings: Warnings::default(),
            ..*self
        }
    }

    /// Ends the run because the current step cannot be executed.
    pub(crate) fn fail_as_invalid<T>(
        &self,
        message: &str,
        label: impl Into<String>,
    ) -> RunResult<T> {
        Err(Halt::Failed(Ending::Impossible, Diagnostic::new(message, self.span.clone(), label)))
    }

    /// Ends the run because the current step had an unexpected outcome.
    fn fail_expectation<T>(&self, message: &str, label: String) -> RunResult<T> {
        Err(Halt::Failed(Ending::Unexpected, Diagnostic::new(message, self.span.clone(), label)))
    }

    /// Ends the run because the current expectation cannot be evaluated. Unlike an impossible step,
    /// it also fails a script that is not strict.
    pub(crate) fn fail_as_unverifiable(&self, reason: &str) -> RunResult {
        let failure = Diagnostic::new("this expectation was not tested", self.span.clone(), reason);
        Err(Halt::Failed(Ending::Unexpected, failure.with_topic(Topic::Undecided)))
    }

    /// Ends the run because the current expectation depends on the outcome of an outage.
    fn fail_as_undecided(&self, reason: String, hint: &str) -> RunResult {
        let failure =
            Diagnostic::new("this expectation cannot be decided", self.span.clone(), reason);
        Err(Halt::Failed(Ending::Unexpected, failure.hint(hint).with_topic(Topic::Undecided)))
    }

    /// Fails the current step if a fault was rejected. Only faults that target a node can be
    /// rejected.
    pub fn check_fault_result(
        &self,
        plan: &Plan,
        node: Option<NodeNo>,
        result: Result<(), FaultError>,
    ) -> RunResult {
        let (Some(node), Err(error)) = (node, result) else { return Ok(()) };
        let message = format!("cannot apply this fault to node {}", plan.name(node));
        self.fail_as_invalid(&message, error.to_string())
    }

    /// Fails the current step if a jump would move a clock outside the range of supported dates.
    pub fn check_clock_jump(&self, clock: Wall, by: i64) -> RunResult {
        if clock.0.checked_add_signed(by).is_some_and(|shown| is_supported_date(Wall(shown))) {
            return Ok(());
        }
        let label = "the date must be between the years 1970 and 2099";
        self.fail_as_invalid("the clock would be out of range", label)
    }

    /// Returns true if the user requested the run's end time. Reaching that time is then not a
    /// failure.
    pub(crate) fn has_requested_stop(&self) -> bool {
        self.stop_time == Some(self.time_limit) && !self.deadline.has_expired()
    }

    #[must_use]
    pub fn run_outcome(&self, plan: &Plan, result: RunResult) -> (Ending, Option<Diagnostic>) {
        match result {
            Ok(()) => (Ending::Done, None),
            Err(Halt::Failed(ending, diagnostic)) => (ending, Some(diagnostic)),
            Err(Halt::Cancelled) => (Ending::Unheard, None),
            Err(Halt::TimeLimit) if self.has_requested_stop() => (Ending::Stopped, None),
            Err(Halt::TimeLimit) => (Ending::Limit, Some(self.limit_reached(plan))),
        }
    }

    pub(crate) fn limit_reached(&self, plan: &Plan) -> Diagnostic {
        let message =
            format!("the run reached its time limit of {}", human_readable(plan.header.limit));
        let diagnostic = if self.span.is_empty()
            && let Some(first) = plan.steps.first()
        {
            let label = "before this step: the cluster is still starting";
            Diagnostic::new(message, first.span.clone(), label)
        } else {
            Diagnostic::new(message, self.span.clone(), "during this step")
        };
        diagnostic.maybe_hint(self.limit_hint(plan))
    }

    /// Suggests a higher limit, unless the current step may never end.
    fn limit_hint(&self, plan: &Plan) -> Option<String> {
        if self.step_may_never_end(plan) {
            return None;
        }
        Some("raise `limit` at the top of the file".to_owned())
    }

    fn step_may_never_end(&self, plan: &Plan) -> bool {
        let Some((index, began)) = self.current_step else { return false };
        let Some(step) = plan.steps.get(index).filter(|step| step.span == self.span) else {
            return false;
        };

        match step.step {
            // These steps state their duration.
            Step::Wait(_) | Step::Pattern(_) => false,
            Step::Expect(_) | Step::ExpectReply(_) if step.duration.is_some() => false,
            // Only a longer run can show whether a condition will hold; see `FailedAssertion`.
            _ if step.step.is_assertion() => true,
            _ => self.time_limit.since(began) >= STUCK_STEP_TIMEOUT,
        }
    }
}

/// Returns the steps at `indices`, each with its index and with the number that seeds its random
/// choices. Assertions are not counted, so adding one does not change the run.
pub(crate) fn numbered_steps(
    plan: &Plan,
    indices: Range<usize>,
) -> impl Iterator<Item = (usize, u64, &PlannedStep)> {
    let earlier = plan.steps[..indices.start].iter().skip(plan.inserted_steps);
    let mut next_number = earlier.filter(|step| !step.step.is_assertion()).count() as u64;

    indices.map(move |index| {
        let step = &plan.steps[index];
        if index < plan.inserted_steps {
            return (index, FIRST_INSERTED_NUMBER + index as u64, step);
        }
        let number = next_number;
        next_number += u64::from(!step.step.is_assertion());
        (index, number, step)
    })
}

impl dyn Backend<'_> + '_ {
    /// Executes all steps of the plan.
    pub fn run_script(&mut self) -> RunResult {
        self.begin_script();
        self.run_steps(0..self.plan().steps.len())?;
        self.end_steps();
        Ok(())
    }

    pub(crate) fn end_steps(&mut self) {
        self.script_mut().replay_delay = None;
    }

    pub(crate) fn begin_script(&mut self) {
        let plan = self.plan();
        self.supervise(plan.roster.has_pods.then_some(Supervisor::Kubelet));
        self.probe_initial_pods();
        if self.reads_listings() {
            self.script_mut().listing_points = cluster_listing::points(plan);
        }
        for workload in plan.workloads.iter().filter(|workload| workload.started) {
            self.start_workload(&workload.settings.name);
        }
        if self.has_virtual_time() && is_recorded_session(plan) {
            self.script_mut().replay_delay = Some(Span::ZERO);
        }
    }

    /// Executes the steps at `indices`.
    pub(crate) fn run_steps(&mut self, indices: Range<usize>) -> RunResult {
        for (index, number, step) in numbered_steps(self.plan(), indices) {
            self.run_step(index, number, step)?;
        }
        Ok(())
    }

    /// Executes the step at `index` of the script. `number` seeds its random choices.
    pub(crate) fn run_step(&mut self, index: usize, number: u64, step: &PlannedStep) -> RunResult {
        self.script_mut().span = step.span.clone();
        self.notify(ScriptEvent::StepReached(index))?;
        if let Some(at) = step.at {
            self.wait_for_date(self.script().replay_time(at))?;
        }
        self.begin_replayed_step(index, step);

        self.script_mut().current_step = Some((index, self.now()));
        self.report_step_progress(step, StepProgress::Started(index));
        let outcome = if step.has_runtime_placeholders && !self.is_resolved_when_due(number, step) {
            self.resolve_step(number, step).and_then(|step| self.step_with_review(number, &step))
        } else {
            self.step_with_review(number, step)
        };
        let outcome = self.end_interrupted_step(index, step, outcome);
        self.end_replayed_step(index, step);
        self.notify(ScriptEvent::StepEnded)?;
        let outcome = self.fail_if_untested(step, outcome);
        self.skip_if_impossible(outcome, &step.text)?;
        self.report_step_progress(step, StepProgress::Finished);
        self.list_cluster_after(index)
    }

    /// Fails an assertion that cannot be executed, which a script that is not strict would skip.
    fn fail_if_untested(&self, step: &PlannedStep, outcome: RunResult) -> RunResult {
        match outcome {
            Err(Halt::Failed(Ending::Impossible, reason))
                if !self.plan().strict && step.step.kind() == StepKind::Assertion =>
            {
                self.script().fail_as_unverifiable(&reason.label)
            }
            other => other,
        }
    }

    fn report_step_progress(&mut self, step: &PlannedStep, progress: StepProgress) {
        let now = self.now();
        if let Some(sink) = self.sink() {
            sink.hooks().step_progress(now, step, progress);
        }
    }

    fn step_with_review(&mut self, number: u64, step: &PlannedStep) -> RunResult {
        let begin = self.now();
        let has_effect = !matches!(self.select_containers(step), ContainerSelection::Nothing(_));
        self.step(number, step)?;
        if has_effect || step.after.is_some() {
            self.review_step(step, begin);
        }
        self.run_always_checks()
    }

    /// Stops the workloads, and fails if a step with `after` is still pending.
    pub fn end_script(&mut self) -> RunResult {
        self.review_end();
        self.end_workloads()?;
        self.end_always_checks()?;
        self.check_no_step_is_pending()
    }

    /// Skips a step that cannot be executed, unless the script is in strict mode.
    fn skip_if_impossible(&mut self, outcome: RunResult, text: &str) -> RunResult {
        match outcome {
            Err(Halt::Failed(Ending::Impossible, reason)) if !self.plan().strict => {
                let remark = Some(StepDuration::skip_note(&reason.label));
                self.emit(RecordEvent::Step(
                    text.to_owned(),
                    StepDuration { time: Span::ZERO, already: remark },
                ))
            }
            other => other,
        }
    }

    fn wait_for_date(&mut self, at: Time) -> RunResult {
        if at < self.now() && self.has_virtual_time() {
            let label = format!("the time is already +{}", human_readable(Span(self.now().0)));
            return self.script().fail_as_invalid("this step is scheduled in the past", label);
        }
        self.advance(at)
    }

    /// Executes one step whose variables have been resolved.
    ///
    /// `number` selects the step's random streams.
    pub(crate) fn step(&mut self, number: u64, step: &PlannedStep) -> RunResult {
        self.notify(ScriptEvent::Starting)?;
        if let Some(after) = step.after {
            self.schedule_step(after, number, step);
        } else {
            self.watch_step_failover(&step.step);
            match self.select_containers(step) {
                ContainerSelection::Whole => self.execute(number, step)?,
                ContainerSelection::Part(part) => self.execute(number, &part)?,
                ContainerSelection::Nothing(report) => self.emit(report)?,
            }
        }
        self.record_outcome(step);
        Ok(())
    }

    /// Executes a step now, and waits until it is complete.
    fn execute(&mut self, number: u64, step: &PlannedStep) -> RunResult {
        let text = step.text.as_str();
        let begin = self.now();
        let mut skip_reason = None;
        match &step.step {
            // These steps emit their own records, so they return without the report below.
            Step::Command(command) => return self.run_in_foreground(command, text),
            Step::Note(note) => return self.emit(RecordEvent::Note(note.clone())),
            Step::AskQuestion => return self.show_lesson_question(),
            Step::Let(name, value) => return self.bind_variable(name, value, text),
            Step::StopWorkload(name) => return self.stop_and_report_workload(name, text),
            Step::Expect(condition) => {
                return match step.duration {
                    Some(period) => self.expect_for_duration(condition, period, text),
                    None => self.expect(condition, text),
                };
            }
            Step::ExpectReply(query) => {
                return match step.duration {
                    Some(period) => self.expect_reply_for_duration(query, period, text),
                    None => self.expect_reply(query, text),
                };
            }
            Step::ExpectAlways(condition) => return self.expect_always(condition, text),
            Step::ExpectMessage(message) => return self.expect_message(message, text),
            Step::ExpectWorkload(name, assertion) => {
                return self.expect_workload(name, *assertion, text);
            }
            Step::ExpectInvariants(invariants) => return self.expect_invariants(invariants, text),

            // Clients.
            Step::Subscribe(query) => self.listen(query),
            Step::Send(query) => self.send(query)?,

            Step::Configure(nodes, edit) => {
                for &node in nodes {
                    self.edit_config(node, edit)?;
                }
            }

            Step::StartWorkload(_)
            | Step::Pattern(_)
            | Step::Faults(_)
            | Step::Process(..)
            | Step::RestartAt(..)
            | Step::Upgrade(..)
            | Step::Pods(_) => match self.begin_action(number, step)? {
                ActionProgress::Done(note) => skip_reason = note,
                ActionProgress::EndsAt(end) => self.advance(end)?,
                ActionProgress::AwaitsProcesses => self.wait_for_job(step)?,
                ActionProgress::AwaitsPods => {
                    if matches!(&step.step, Step::Pods(pods) if pods.is_awaited) {
                        self.wait_for_pods(Some(step))?;
                    }
                }
            },

            // Waits. `skip_reason` explains why one has returned immediately.
            Step::Wait(range) => {
                let mut stream = self.script().seed.stream(RngPurpose::Script, number, 0);
                self.advance(begin + stream.span(range.low, range.high))?;
            }
            Step::WaitUntil(_, limit) if step.is_auto_wait() => {
                skip_reason = self.auto_wait(*limit)?
            }
            Step::WaitUntil(condition, within) => {
                skip_reason = self.wait_until(condition, *within)?
            }
            Step::WaitReply(query, within) => skip_reason = self.wait_reply(query, *within)?,
            Step::WaitMessage(message, within) => {
                skip_reason = self.wait_for_message(message, *within)?
            }
            Step::WaitForCli(within) => skip_reason = self.wait_for_background(*within)?,
            Step::WaitForPods => self.wait_for_pods(None)?,

            // The log lines follow the report of the step.
            Step::Log(_) => {}
        }

        self.notify(ScriptEvent::Completed(step))?;
        let duration = StepDuration { time: self.now().elapsed_since(begin), already: skip_reason };
        self.emit(RecordEvent::Step(step.text.clone(), duration))?;
        if let Step::Log(nodes) = &step.step {
            self.show_logs(nodes)?;
        }
        Ok(())
    }

    /// Begins a fault or another action without advancing the clock. The script and the timer of
    /// `after` both call this, but only the script waits for the action to complete.
    fn begin_action(&mut self, number: u64, step: &PlannedStep) -> RunResult<ActionProgress> {
        self.check_targets_are_running(step)?;
        self.supervise(step.supervisor());
        match &step.step {
            Step::StartWorkload(name) => {
                self.start_workload(name);
                Ok(ActionProgress::Done(None))
            }
            Step::Pattern(pattern) => {
                self.start_pattern(number, step, pattern).map(ActionProgress::EndsAt)
            }
            Step::Faults(_) | Step::Process(ProcessAction::Pause, _) => {
                self.start_faults(step).map(ActionProgress::Done)
            }
            Step::Process(..) | Step::RestartAt(..) | Step::Upgrade(..) => {
                self.begin_process_step(step)?;
                Ok(ActionProgress::AwaitsProcesses)
            }
            Step::Pods(pods) => self.begin_pods(step, pods),
            _ => self.script().fail_as_invalid("this step cannot be delayed", "remove `after`"),
        }
    }

    /// Runs a later part of `step`, and attributes a failure to it rather than to the current step.
    fn with_step_context(
        &mut self,
        step: &PlannedStep,
        action: impl FnOnce(&mut Self) -> RunResult,
    ) -> RunResult {
        if self.script().span == step.span {
            return action(self);
        }
        let interrupted = std::mem::replace(&mut self.script_mut().span, step.span.clone());
        let outcome = action(self);
        self.skip_if_impossible(outcome, &step.text)?;
        self.script_mut().span = interrupted;
        Ok(())
    }

    /// Runs a command while the output of other programs is held back.
    fn run_in_foreground(&mut self, command: &Command, text: &str) -> RunResult {
        self.script_mut().is_terminal_busy = true;
        let outcome = self.run_command(command, text);
        self.script_mut().is_terminal_busy = false;
        for record in std::mem::take(&mut self.script_mut().held_records) {
            self.emit(record)?;
        }
        outcome
    }

    fn show_lesson_question(&mut self) -> RunResult {
        let Some(lesson) = &self.plan().lesson else { return Ok(()) };
        for line in lesson.prediction_question.lines() {
            self.emit(RecordEvent::Note(line))?;
        }
        Ok(())
    }
}
