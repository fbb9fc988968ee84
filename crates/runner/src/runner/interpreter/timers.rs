//! Timers: steps with `after`, and the ends of faults with `for`.
//!
//! A timer fires on time whichever step the script is in, and never lets time pass itself. Timers that are due at the
//! same moment fire in the order in which they were set.

use std::collections::BTreeMap;
use std::mem::replace;

use crate::runner::RunResult;
use crate::runner::interpreter::{Backend, ScriptEvent, ScriptState};
use crate::runner::record::{Took, What};
use sim_engine::network::NodeNo;
use sim_engine::stage::NEVER;
use sim_engine::world::traps::Trap;
use sim_engine::world::{Fault, ProcessStatus};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{Command, ProcessAction, Step};
use sim_scenario::units::human;
use sim_store::time::{Span, Time};

struct Timer {
    step: PlannedStep,
    action: TimerAction,
}

enum TimerAction {
    /// Executes the step, which has this number.
    Execute(u64),
    /// Ends the step's faults by applying these.
    Undo(Vec<Fault>),
}

/// A timer that starts when nodes have died.
struct AfterDeath {
    nodes: Vec<NodeNo>,
    delay: Span,
    timer: Timer,
}

/// The pending timers.
#[derive(Default)]
pub(crate) struct Timers {
    /// Keyed by due time and sequence number.
    queue: BTreeMap<(Time, u64), Timer>,
    sequence: u64,
    after_deaths: Vec<AfterDeath>,
}

impl Timers {
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.after_deaths.is_empty()
    }

    /// Returns true if `start_timers_of_dead_nodes` must be called after each event.
    pub(crate) fn await_deaths(&self) -> bool {
        !self.after_deaths.is_empty()
    }

    fn add(&mut self, at: Time, timer: Timer) {
        self.queue.insert((at, self.sequence), timer);
        self.sequence += 1;
    }

    fn take_due(&mut self, now: Time) -> Option<Timer> {
        Some(self.queue.first_entry().filter(|first| first.key().0 <= now)?.remove())
    }
}

impl ScriptState {
    /// Returns the time at which the next timer is due.
    #[must_use]
    pub fn next_timer(&self) -> Time {
        self.timers.queue.first_key_value().map_or(NEVER, |((at, _), _)| *at)
    }
}

impl dyn Backend<'_> + '_ {
    /// `after 5s kill 7002`
    pub(super) fn schedule_step(&mut self, after: Span, number: u64, step: &PlannedStep) {
        let (at, step) = (self.now() + after, PlannedStep { after: None, ..step.clone() });
        self.script_mut().timers.add(at, Timer { step, action: TimerAction::Execute(number) });
    }

    /// Returns the faults that end a step with `for`. They depend on the network before the step.
    pub(super) fn undo_of(&self, step: &PlannedStep) -> Vec<Fault> {
        match &step.step {
            _ if step.lasts.is_none() => Vec::new(),
            Step::Process(ProcessAction::Reboot, nodes) => {
                nodes.iter().copied().map(Fault::Start).collect()
            }
            Step::RestartAt(node, _) => vec![Fault::Start(*node)],
            other => {
                let ground = self.ground();
                other.faults().iter().filter_map(|fault| fault.undone(&ground)).collect()
            }
        }
    }

    /// `pause 7001 for 3s` counts from now, `crash 7001 before fsync for 3s` from the crash.
    pub(super) fn schedule_undo(&mut self, step: &PlannedStep, undo: Vec<Fault>) {
        let Some(delay) = step.lasts else { return };
        let nodes = match &step.step {
            Step::Process(ProcessAction::Reboot, nodes) => nodes.clone(),
            Step::RestartAt(node, _) => vec![*node],
            Step::Disturb(faults) => match faults[..] {
                [Fault::Arm(node, _)] => vec![node],
                _ => Vec::new(),
            },
            _ => Vec::new(),
        };
        let (now, timer) =
            (self.now(), Timer { step: step.clone(), action: TimerAction::Undo(undo) });
        let timers = &mut self.script_mut().timers;
        if nodes.is_empty() {
            timers.add(now + delay, timer);
        } else {
            timers.after_deaths.push(AfterDeath { nodes, delay, timer });
            self.start_timers_of_dead_nodes();
        }
    }

    pub(crate) fn start_timers_of_dead_nodes(&mut self) {
        let mut index = 0;
        while let Some(AfterDeath { nodes, .. }) = self.script().timers.after_deaths.get(index) {
            if nodes.iter().any(|&node| self.is_armed(node) || self.is_shutting_down(node)) {
                index += 1;
                continue;
            }
            // Nodes that still run were disarmed, not killed.
            let has_died = nodes.iter().any(|&node| self.status(node) == ProcessStatus::Down);
            let (now, timers) = (self.now(), &mut self.script_mut().timers);
            let AfterDeath { delay, timer, .. } = timers.after_deaths.remove(index);
            if has_died {
                timers.add(now + delay, timer);
            }
        }
    }

    /// Fires the timers that are due.
    pub fn run_due_timers(&mut self) -> RunResult {
        loop {
            let (now, script) = (self.now(), self.script_mut());
            let Some(Timer { step, action }) = script.timers.take_due(now) else { return Ok(()) };
            // A failure points at the timer's step, not at the one that it interrupts.
            let span = replace(&mut script.span, step.span.clone());
            match action {
                TimerAction::Execute(number) => {
                    let outcome = self.step_without_waiting(number, &step);
                    self.skip_if_impossible(outcome, &step.text)?;
                }
                TimerAction::Undo(faults) => self.undo(&step, &faults)?,
            }
            self.script_mut().span = span;
        }
    }

    fn step_without_waiting(&mut self, number: u64, step: &PlannedStep) -> RunResult {
        let undo = self.undo_of(step);
        match &step.step {
            Step::Process(ProcessAction::Reboot, _) | Step::RestartAt(..) => {
                self.change_machine(&step.step, step.lasts.is_some())?;
            }
            Step::Process(action, nodes) => {
                nodes.iter().try_for_each(|&node| self.signal(*action, node))?;
            }
            Step::Disturb(faults) => self.disturb(faults)?,
            Step::Pattern(pattern) => {
                self.start_pattern(number, pattern)?;
            }
            Step::StartWorkload(name) => self.start_workload(name),
            Step::Command(Command::RedisCli(cli)) => {
                let connected = self.connect_direct(cli);
                let text = connected.as_ref().map_or(&step.text, |cli| &cli.line);
                self.emit_from_timer(What::Step(text.clone(), Took::default()))?;
                return self.spawn_redis_cli(connected.as_ref().unwrap_or(cli));
            }
            Step::Note(text) => return self.emit_from_timer(What::Note(text.clone())),
            // The parser accepts `after` for no other step.
            _ => {}
        }
        self.schedule_undo(step, undo);
        self.emit_from_timer(What::Step(step.text.clone(), Took::default()))
    }

    fn undo(&mut self, step: &PlannedStep, faults: &[Fault]) -> RunResult {
        for fault in faults {
            match *fault {
                Fault::Start(node) if self.status(node) == ProcessStatus::Crashing => {
                    self.start_when_down(node);
                }
                // The script may have ended the fault already.
                _ => drop(self.apply(fault)),
            }
        }
        let held = step.step.faults().into_iter().filter_map(|fault| match fault {
            Fault::Trap(filter, Trap::Hold) => Some(filter),
            _ => None,
        });
        self.notify(ScriptEvent::Undone(&held.collect::<Vec<_>>()))?;
        self.emit_from_timer(What::Step(format!("{}: over", step.text), Took::default()))
    }

    /// Fails if the script ends before a step with `after`. A fault with `for` may outlast it.
    pub(super) fn check_no_step_is_pending(&mut self) -> RunResult {
        let mut timers = self.script().timers.queue.iter();
        let pending = timers.find(|(_, timer)| matches!(timer.action, TimerAction::Execute(_)));
        let Some((&(at, _), timer)) = pending else { return Ok(()) };
        self.script_mut().span = timer.step.span.clone();
        let (now, at) = (human(Span(self.now().0)), human(Span(at.0)));
        let label = format!("it is due at +{at}, but the script ends at +{now}");
        self.script().unexpected("this step was never done", label)
    }
}
