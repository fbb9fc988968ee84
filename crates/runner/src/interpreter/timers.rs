//! Timers for delayed steps (`after`) and for the expiry of faults (`for`).
//!
//! Timers fire on schedule no matter which step is running, but they never advance the clock.
//! Timers with the same deadline fire in the order they were set, after the changes that
//! patterns make at that time.

use std::collections::BTreeMap;
use std::mem::replace;

use crate::halt::RunResult;
use crate::interpreter::active_faults::FaultId;
use crate::interpreter::containers::ContainerSelection;
use crate::interpreter::patterns::RunningPatterns;
use crate::interpreter::pods::PodReplacement;
use crate::interpreter::processes::ProcessJob;
use crate::interpreter::supervision::Supervision;
use crate::interpreter::variables::ScheduledValues;
use crate::interpreter::{ActionProgress, Backend, ScriptEvent, ScriptState};
use crate::record::{Channel, Job, RecordEvent, StepDuration, StepProgress};
use sim_core::{Span, Time};
use sim_engine::{Fault, NEVER, NodeNo, ProcessStatus};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::PlannedStep;
use sim_scenario::plan::recording::SESSION_END;
use sim_scenario::step::{CliRunMode, Command, ProcessAction, RedisCli, Step};

#[derive(Clone)]
struct Timer {
    step: PlannedStep,
    action: TimerAction,
}

#[derive(Clone)]
enum TimerAction {
    /// Executes the step.
    Execute { number: u64, scheduled: ScheduledValues },
    /// Ends the step's faults.
    Expire(FaultId),
    /// Starts the nodes that the step took down, unless a later step has taken them over.
    Restart(FaultId, Vec<NodeNo>),
    /// Continues the replacement of a pod.
    Pod(PodReplacement),
}

/// A restart timer that starts only once the given nodes have exited.
#[derive(Clone)]
struct RestartAfterExit {
    id: FaultId,
    step: PlannedStep,
    nodes: Vec<NodeNo>,
    delay: Span,
    is_crash_point: bool,
}

#[derive(Clone, Default)]
pub(crate) struct TimerQueue {
    /// Keyed by due time and sequence number.
    queue: BTreeMap<(Time, u64), Timer>,
    sequence: u64,
    restarts_after_exit: Vec<RestartAfterExit>,
    /// The timed fault whose end starts each node.
    restarts: BTreeMap<NodeNo, FaultId>,
    pub(super) jobs: Vec<ProcessJob>,
    pub(super) patterns: RunningPatterns,
    pub(crate) supervision: Supervision,
    /// The time from which no timer is due. Only a copy of the run has one.
    pub(crate) cutoff: Option<Time>,
}

impl TimerQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.has_only_restart_loops() && self.supervision.next_due() == NEVER
    }

    /// Returns true if nothing is pending, apart from the restarts of pods that their probes keep
    /// stopping.
    pub(crate) fn has_only_restart_loops(&self) -> bool {
        self.queue.is_empty()
            && !self.awaits_processes()
            && self.patterns.next_change_time().is_none()
            && self.supervision.has_only_restart_loops()
    }

    /// Returns the time at which a step next begins, continues or ends, or `NEVER`.
    pub(super) fn next_due(&self) -> Time {
        let timer = self.queue.first_key_value().map_or(NEVER, |((at, _), _)| *at);
        let timer = self.jobs.iter().map(ProcessJob::kill_time).fold(timer, Time::min);
        timer
            .min(self.patterns.next_change_time().unwrap_or(NEVER))
            .min(self.supervision.next_due())
    }

    /// Returns the text of a step that has yet to begin or to end. A crash point that has not fired
    /// does not count, because it may never do so.
    pub(crate) fn pending_step(&self) -> Option<&str> {
        let timed = self.queue.values().map(|timer| &timer.step);
        let exiting = self.restarts_after_exit.iter().filter(|timer| !timer.is_crash_point);
        let mut steps = timed
            .chain(exiting.map(|timer| &timer.step))
            .chain(self.jobs.iter().map(|job| &job.step));
        steps.next().map(|step| step.text.as_str()).or_else(|| self.patterns.pending_step())
    }

    /// Returns the next delayed step that takes a node down or cuts a path, and its time.
    pub(super) fn next_fault(&self) -> Option<(Time, &PlannedStep)> {
        for (&(due, _), Timer { step, action }) in &self.queue {
            let is_fault = match &step.step {
                Step::Process(ProcessAction::Start | ProcessAction::Resume, _) => false,
                Step::Process(..) => true,
                Step::Faults(faults) => {
                    faults.iter().any(|fault| matches!(fault, Fault::Partition(_) | Fault::Cut(_)))
                }
                _ => false,
            };
            if is_fault && matches!(action, TimerAction::Execute { .. }) {
                return Some((due, step));
            }
        }
        None
    }

    /// Prevents the end of an earlier fault from starting a node.
    pub(super) fn cancel_restart(&mut self, node: NodeNo) {
        self.restarts.remove(&node);
    }

    /// Returns true if `poll_processes` must be called after each event.
    pub(crate) fn awaits_processes(&self) -> bool {
        !self.restarts_after_exit.is_empty() || !self.jobs.is_empty()
    }

    /// Returns true if a step has signalled a node, and is waiting for its exit.
    pub(super) fn awaits_exit(&self, node: NodeNo) -> bool {
        self.jobs.iter().any(|job| job.awaits_exit(node))
    }

    pub(super) fn add_pod(&mut self, at: Time, step: &PlannedStep, pod: PodReplacement) {
        self.add(at, Timer { step: step.clone(), action: TimerAction::Pod(pod) });
    }

    /// Returns true if the given pod step, or any pod step, is scheduled or in progress.
    pub(super) fn has_pod_step(&self, step: Option<&PlannedStep>) -> bool {
        self.queue.values().any(|timer| {
            matches!(timer.step.step, Step::Pods(_))
                && step.is_none_or(|step| step.span == timer.step.span)
        })
    }

    /// Returns true if a node's pod is being replaced.
    pub(super) fn is_replacing(&self, node: NodeNo) -> bool {
        let mut actions = self.queue.values().map(|timer| &timer.action);
        actions.any(|action| matches!(action, TimerAction::Pod(pod) if pod.is_recreating(node)))
    }

    /// Returns true if a node's pod has been deleted, and its successor is not ready yet.
    pub(super) fn awaits_readiness(&self, node: NodeNo) -> bool {
        let mut actions = self.queue.values().map(|timer| &timer.action);
        actions.any(|action| matches!(action, TimerAction::Pod(pod) if pod.has_deleted(node)))
    }

    /// Returns true if no timer is left that could make a pod ready.
    pub(super) fn has_only_waiting_pods(&self) -> bool {
        let mut actions = self.queue.values().map(|timer| &timer.action);
        actions.all(|action| matches!(action, TimerAction::Pod(pod) if pod.is_waiting()))
            && self.supervision.awaited_restart().is_none()
    }

    fn add(&mut self, at: Time, timer: Timer) {
        self.queue.insert((at, self.sequence), timer);
        self.sequence += 1;
    }

    fn take_due(&mut self, now: Time) -> Option<Timer> {
        let first = self.queue.first_entry()?;
        let &(due, _) = first.key();
        if due > now {
            return None;
        }
        Some(first.remove())
    }
}

impl ScriptState {
    /// Returns the time at which the next timer is due.
    #[must_use]
    pub fn next_timer(&self) -> Time {
        let due = self.next_timer_without_probes().min(self.timers.supervision.probers.next_due());
        if self.timers.cutoff.is_some_and(|cutoff| due >= cutoff) { NEVER } else { due }
    }

    /// Like `next_timer`, but without the probes of pods, which recur forever.
    pub(crate) fn next_timer_without_probes(&self) -> Time {
        self.timers.next_due().min(self.always_checks.next_check_time()).min(self.deadline.due())
    }
}

impl dyn Backend<'_> + '_ {
    /// Schedules a delayed step, such as `after 5s kill 7002`.
    pub(super) fn schedule_step(&mut self, after: Span, number: u64, step: &PlannedStep) {
        let due = self.now() + after;
        let step = PlannedStep { after: None, ..step.clone() };
        let action =
            TimerAction::Execute { number, scheduled: self.scheduled_values(number, &step) };
        self.script_mut().timers.add(due, Timer { step, action });
    }

    /// Schedules the end of a step's faults. For `pause 7001 for 3s`, the timer starts immediately.
    /// For `crash 7001 before fsync for 3s`, it starts when the node crashes.
    pub(super) fn schedule_expiry(&mut self, step: &PlannedStep, id: FaultId) {
        let now = self.now();
        let timers = &mut self.script_mut().timers;
        let faults = step.step.faults();

        // A disarmed crash point must not restart a node that is down for another reason.
        for fault in &faults {
            if let Fault::Disarm(node) = *fault {
                timers.restarts_after_exit.retain(|timer| {
                    let is_disarmed = timer.is_crash_point && timer.nodes == [node];
                    !is_disarmed
                });
            }
        }

        let Some(delay) = step.duration else { return };
        let step = step.clone();
        if let [Fault::Arm(node, _)] = faults[..] {
            let nodes = vec![node];
            timers.restarts_after_exit.push(RestartAfterExit {
                id,
                step,
                nodes,
                delay,
                is_crash_point: true,
            });
        } else {
            timers.add(now + delay, Timer { step, action: TimerAction::Expire(id) });
        }
    }

    /// Schedules the restart that ends a process step, such as `kill 7001 for 3s`. The most recent
    /// step that starts or stops a node replaces any earlier restart.
    pub(super) fn schedule_restart(&mut self, step: &PlannedStep) {
        let (nodes, waits_for_exit) = match &step.step {
            Step::Process(ProcessAction::Pause | ProcessAction::Resume, _) => return,
            Step::Process(ProcessAction::Reboot | ProcessAction::Stop, nodes) => {
                (nodes.clone(), true)
            }
            Step::Process(_, nodes) => (nodes.clone(), false),
            Step::RestartAt(node, _) => (vec![*node], true),
            _ => return,
        };

        let now = self.now();
        let ScriptState { timers, faults, .. } = self.script_mut();
        let Some(delay) = step.duration else {
            // A step without `for` is permanent.
            for node in nodes {
                timers.cancel_restart(node);
            }
            return;
        };

        let id = faults.new_id();
        let step = step.clone();
        timers.restarts.extend(nodes.iter().map(|&node| (node, id)));
        if waits_for_exit {
            timers.restarts_after_exit.push(RestartAfterExit {
                id,
                step,
                nodes,
                delay,
                is_crash_point: false,
            });
            // The nodes may have exited already.
            self.start_restart_timers();
        } else {
            timers.add(now + delay, Timer { step, action: TimerAction::Restart(id, nodes) });
        }
    }

    /// Starts the `for` timers that were waiting for a node to exit.
    pub(crate) fn start_restart_timers(&mut self) {
        let mut index = 0;
        while let Some(timer) = self.script().timers.restarts_after_exit.get(index) {
            let nodes = &timer.nodes;
            let is_exit_pending = nodes.iter().any(|&node| {
                self.is_shutting_down(node)
                    || (timer.is_crash_point && self.has_crash_point(node))
                    || self.script().timers.awaits_exit(node)
            });
            if is_exit_pending {
                index += 1;
                continue;
            }

            // The wait is over. If no node is down, there is nothing to restart, except for a
            // paused node that has yet to handle its SIGTERM.
            let has_died = nodes.iter().any(|&node| self.status(node) == ProcessStatus::Down);
            let now = self.now();
            let timers = &mut self.script_mut().timers;
            let RestartAfterExit { id, step, nodes, delay, is_crash_point } =
                timers.restarts_after_exit.remove(index);
            let may_exit_later = matches!(step.step, Step::Process(ProcessAction::Stop, _));
            if !has_died && !may_exit_later {
                continue;
            }

            // Other steps have registered their restart already, in `schedule_restart`.
            if is_crash_point {
                timers.restarts.extend(nodes.iter().map(|&node| (node, id)));
            }
            timers.add(now + delay, Timer { step, action: TimerAction::Restart(id, nodes) });
        }
    }

    pub fn run_due_timers(&mut self) -> RunResult {
        self.run_due_patterns()?;
        if self.script().always_checks.next_check_time() <= self.now() {
            self.run_always_checks()?;
        }
        self.kill_overdue_containers()?;
        self.run_due_reactions()?;
        self.run_due_probes()?;

        loop {
            let now = self.now();
            let script = self.script_mut();
            let Some(timer) = script.timers.take_due(now) else { return self.check_deadline() };

            // Attribute a failure to the timer's step rather than to the interrupted step.
            let interrupted = replace(&mut script.span, timer.step.span.clone());
            self.fire_timer(timer)?;
            self.script_mut().span = interrupted;
            self.run_always_checks()?;
        }
    }

    fn fire_timer(&mut self, Timer { step, action }: Timer) -> RunResult {
        match action {
            TimerAction::Execute { number, scheduled } => {
                let step = match self.resolve_when_due(number, &step, &scheduled) {
                    Ok(step) => step,
                    Err(halt) => return self.skip_if_impossible(Err(halt), &step.text),
                };
                self.report_step_progress(&step, StepProgress::TimerStarted);
                let outcome = match self.select_containers(&step) {
                    ContainerSelection::Whole => self.step_without_waiting(number, &step),
                    ContainerSelection::Part(part) => self.step_without_waiting(number, &part),
                    ContainerSelection::Nothing(report) => self.emit_from_timer(report),
                };
                self.skip_if_impossible(outcome, &step.text)?;
                self.report_step_progress(&step, StepProgress::TimerFinished);
                Ok(())
            }
            TimerAction::Expire(id) => {
                self.end_faults(&step, id)?;
                self.report_expiry(&step)
            }
            TimerAction::Restart(id, nodes) => self.restart_after_fault(&step, id, &nodes),
            TimerAction::Pod(pod) => self.advance_replacement(&step, pod),
        }
    }

    /// Starts a delayed step. A timer must not advance the clock, so nothing waits for its effect.
    fn step_without_waiting(&mut self, number: u64, step: &PlannedStep) -> RunResult {
        let skip_reason = match &step.step {
            // Commands, notes and pods emit their own records.
            Step::Command(Command::RedisCli(cli)) => {
                return self.start_delayed_cli(cli, &step.text);
            }
            Step::Command(Command::Input(input)) => return self.type_into_redis_cli(input),
            Step::Command(command) => return self.run_delayed_command(command, step),
            Step::Note(text) => return self.emit_from_timer(RecordEvent::Note(text.clone())),
            _ => match self.begin_action(number, step)? {
                ActionProgress::AwaitsPods => return Ok(()),
                ActionProgress::Done(note) => note,
                ActionProgress::EndsAt(_) | ActionProgress::AwaitsProcesses => None,
            },
        };

        let duration = StepDuration { time: Span::ZERO, already: skip_reason };
        self.emit_from_timer(RecordEvent::Step(step.text.clone(), duration))
    }

    fn start_delayed_cli(&mut self, cli: &RedisCli, text: &str) -> RunResult {
        if let Some(moved) = self.with_current_addresses(cli) {
            return self.start_delayed_cli(&moved, text);
        }
        if let Some(error) = self.container_error(cli) {
            let span = self.script().span.clone();
            let record = RecordEvent::Step(text.to_owned(), StepDuration::default());
            self.emit_from_timer(record)?;
            self.emit_from_timer(RecordEvent::Output(
                Job::Foreground,
                Channel::Stderr,
                error.clone(),
            ))?;
            let now = self.now();
            self.script_mut().record_unawaited_cli(now, span, cli.clone(), error, "", 1);
            return Ok(());
        }
        if let Some(connected) = self.clis_for_bare_command(cli) {
            return connected.iter().try_for_each(|cli| self.start_delayed_cli(cli, &cli.line));
        }
        self.emit_from_timer(RecordEvent::Step(text.to_owned(), StepDuration::default()))?;
        let is_interactive = cli.mode == CliRunMode::Interactive;
        self.announce_cli(cli, Some(if is_interactive { &cli.line } else { text }));
        self.supervise(cli.hosts.supervisor);
        self.watch_cli_failover(cli);
        self.spawn_redis_cli(&self.with_password(cli))
    }

    fn restart_after_fault(
        &mut self,
        step: &PlannedStep,
        id: FaultId,
        nodes: &[NodeNo],
    ) -> RunResult {
        let mut outcome = Ok(());
        for &node in nodes {
            if self.script().timers.restarts.get(&node) != Some(&id) {
                continue;
            }
            // One node that cannot start must not keep the others down.
            outcome = outcome.and(self.start_after_exit(step, node));
        }
        self.notify(ScriptEvent::FaultExpired(&[]))?;

        if outcome.is_err() {
            return self.skip_if_impossible(outcome, &format!("{}: over", step.text));
        }
        self.report_expiry(step)
    }

    fn report_expiry(&mut self, step: &PlannedStep) -> RunResult {
        self.emit_from_timer(RecordEvent::Step(
            format!("{}: over", step.text),
            StepDuration::default(),
        ))
    }

    /// Fails if a delayed step (`after`) has not run by the end of the script. Faults that have yet
    /// to expire (`for`) are ignored, and so are the steps of a recorded session, which can end at
    /// any time.
    pub(super) fn check_no_step_is_pending(&mut self) -> RunResult {
        let session_end = self.plan().steps.iter().rfind(|step| step.text.starts_with(SESSION_END));
        let pending = self.script().timers.queue.iter().find(|(_, timer)| {
            let is_recorded = session_end.is_some_and(|end| timer.step.span.start < end.span.start);
            matches!(timer.action, TimerAction::Execute { .. }) && !is_recorded
        });
        let Some((&(at, _), timer)) = pending else { return Ok(()) };
        self.script_mut().span = timer.step.span.clone();

        let now = human_readable(Span(self.now().0));
        let due = human_readable(Span(at.0));
        let label = format!("it is due at +{due}, but the script ends at +{now}");
        self.script().fail_expectation("this step never ran", label)
    }
}
