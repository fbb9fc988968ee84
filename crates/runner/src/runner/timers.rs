//! What goes on beside the script: steps that are done later, and faults that end by themselves.
//!
//! A [`Stage`] has a schedule of its own, for faults that come without a word. Those of a script wait here, because
//! more has to happen at their time than the fault. The reader is told at once, before the script goes on. A step that
//! is not possible any more ends the run. And steps and ends that are due at the same moment come in the order in which
//! the script has set them, whether they are faults or not.

use std::collections::BTreeMap;

use crate::runner::record::{Ending, Record, Took, What};
use crate::runner::redis_cli::Terminal;
use crate::runner::{FOREVER, RunResult, Runner};
use sim_engine::admin::tools::ToolNo;
use sim_engine::network::NodeNo;
use sim_engine::stage::Stage;
use sim_engine::world::schedule::Ground;
use sim_engine::world::traps::{MessageFilter, Trap};
use sim_engine::world::{Fault, ProcessStatus};
use sim_scenario::plan::PlannedStep;
use sim_scenario::source::Bytes;
use sim_scenario::step::{Command, ProcessAction, RedisCli, Step};
use sim_scenario::units::human;
use sim_store::time::{Span, Time};

/// Something that is due at a later time.
pub(super) struct Timer {
    /// The number of its step, on which hangs what is random about it.
    number: u64,
    what: TimerAction,
}

enum TimerAction {
    /// A step is done.
    Begins(PlannedStep),
    /// What a step has brought about ends.
    Ends { text: String, span: Bytes, by: Vec<Fault>, held: Vec<MessageFilter> },
}

/// Nodes that are to die at some point, or that are being ended in order. They are to be started again so
/// long after that.
struct Doomed {
    nodes: Vec<NodeNo>,
    lasts: Span,
    ends: TimerAction,
}

/// What goes on beside the script.
#[derive(Default)]
pub(super) struct Beside {
    /// What is still to come, by its time and by how many timers were set before it.
    timers: BTreeMap<(Time, u64), Timer>,
    /// How many timers were set.
    set: u64,
    /// What ends so long after something else that has yet to come.
    doomed: Vec<Doomed>,
    /// The runs of redis-cli that timers have started.
    terminals: Vec<Terminal>,
    /// How many of them there have been.
    started: u32,
    /// What was done while a line of redis-cli's output was not complete. It is shown behind that line.
    unsaid: Vec<Record>,
}

impl Beside {
    /// When something is due next.
    pub(super) fn next(&self) -> Time {
        self.timers.first_key_value().map_or(FOREVER, |((at, _), _)| *at)
    }

    /// Whether nothing is still to come.
    pub(super) fn is_empty(&self) -> bool {
        self.timers.is_empty() && self.terminals.is_empty() && self.doomed.is_empty()
    }

    /// Whether nothing is still to come but what runs of redis-cli do.
    pub(super) fn is_only_redis_cli(&self) -> bool {
        self.timers.is_empty() && self.doomed.is_empty()
    }

    /// Whether nodes are to die whose deaths are looked for after each event.
    pub(super) fn awaits_deaths(&self) -> bool {
        !self.doomed.is_empty()
    }

    /// The runs of redis-cli that timers have started and that were not shown yet.
    pub(super) fn terminals(&self) -> impl Iterator<Item = ToolNo> {
        self.terminals.iter().map(Terminal::tool)
    }

    fn add(&mut self, at: Time, timer: Timer) {
        self.timers.insert((at, self.set), timer);
        self.set += 1;
    }

    /// Takes the first timer out if it is due.
    fn take_due(&mut self, now: Time) -> Option<Timer> {
        let first = self.timers.first_entry().filter(|first| first.key().0 <= now)?;
        Some(first.remove())
    }
}

impl Runner<'_> {
    /// `after 5s kill 7002`: it is done then, whatever the script does.
    pub(super) fn do_later(&mut self, after: Span, number: u64, step: &PlannedStep) {
        let at = self.stage.now() + after;
        let step = PlannedStep { after: None, ..step.clone() };
        self.beside.add(at, Timer { number, what: TimerAction::Begins(step) });
    }

    /// What ends the faults of a step that is about to be done.
    pub(super) fn undoing(&self, step: &Step) -> Vec<Fault> {
        let ground = Ground::of(&self.stage.world);
        match step {
            Step::Process(ProcessAction::Reboot, nodes) => {
                nodes.iter().copied().map(Fault::Start).collect()
            }
            Step::RestartAt(node, _) => vec![Fault::Start(*node)],
            _ => step.faults().iter().filter_map(|fault| fault.undone(&ground)).collect(),
        }
    }

    /// `pause 7001 for 3s`: it ends then, whatever the script does. `crash 7001 before fsync for 3s`: so long
    /// after it has died.
    pub(super) fn undo_later(&mut self, lasts: Span, step: &PlannedStep, by: Vec<Fault>) {
        let (text, span) = (step.text.clone(), step.span.clone());
        let held = step.step.faults().into_iter().filter_map(|fault| match fault {
            Fault::Trap(filter, Trap::Hold) => Some(filter),
            _ => None,
        });
        let ends = TimerAction::Ends { text, span, by, held: held.collect() };
        let doomed = match &step.step {
            Step::Process(ProcessAction::Reboot, nodes) => nodes.clone(),
            Step::RestartAt(node, _) => vec![*node],
            Step::Disturb(faults) => match faults[..] {
                [Fault::Arm(node, _)] => vec![node],
                _ => Vec::new(),
            },
            _ => Vec::new(),
        };
        if doomed.is_empty() {
            self.beside.add(self.stage.now() + lasts, Timer { number: 0, what: ends });
        } else {
            self.beside.doomed.push(Doomed { nodes: doomed, lasts, ends });
            self.count_from_deaths();
        }
    }

    /// Begins to count the time after which nodes are started again that have just died at some point.
    pub(super) fn count_from_deaths(&mut self) {
        let Stage { world, .. } = &self.stage;
        let is_to_die = |&node: &NodeNo| world.armed(node).is_some() || self.stage.is_ending(node);
        let waits = |doomed: &Doomed| doomed.nodes.iter().any(is_to_die);
        // This is asked after each event.
        if self.beside.doomed.iter().all(waits) {
            return;
        }
        let (still, over) = std::mem::take(&mut self.beside.doomed).into_iter().partition(waits);
        self.beside.doomed = still;
        let over: Vec<Doomed> = over;
        // Nodes that still run were disarmed, not killed.
        let is_down = |&node: &NodeNo| world.status(node) == ProcessStatus::Down;
        let died = |doomed: &Doomed| doomed.nodes.iter().any(is_down);
        for Doomed { lasts, ends, .. } in over.into_iter().filter(died) {
            self.beside.add(world.now() + lasts, Timer { number: 0, what: ends });
        }
    }

    /// Does what is due now.
    pub(super) fn do_what_is_due(&mut self) -> RunResult {
        while let Some(Timer { number, what }) = self.beside.take_due(self.stage.now()) {
            match what {
                TimerAction::Begins(step) => {
                    let span = std::mem::replace(&mut self.span, step.span.clone());
                    let outcome = self.do_beside(number, &step);
                    self.pass_over(outcome, &step.text)?;
                    self.span = span;
                }
                TimerAction::Ends { text, span, by, held } => {
                    let script = std::mem::replace(&mut self.span, span);
                    by.iter().for_each(|fault| self.undo(fault));
                    self.stop_holding(&held)?;
                    self.span = script;
                    self.say_beside(What::Step(format!("{text}: over"), Took::default()))?;
                }
            }
        }
        Ok(())
    }

    /// Does a step that does not let time pass.
    fn do_beside(&mut self, number: u64, step: &PlannedStep) -> RunResult {
        let undoing = step.lasts.map(|lasts| (lasts, self.undoing(&step.step)));
        match &step.step {
            Step::Process(ProcessAction::Reboot, nodes) => self.shut_down(nodes)?,
            Step::Process(action, nodes) => {
                nodes.iter().try_for_each(|&node| self.signal(*action, node))?;
            }
            Step::RestartAt(node, to) => self.begin_restart_at(*node, *to, step.lasts.is_some())?,
            Step::Disturb(faults) => self.disturb(faults)?,
            Step::Pattern(pattern) => {
                self.begin_pattern(number, pattern)?;
            }
            Step::StartWorkload(name) => self.start_workload(name),
            Step::Command(Command::RedisCli(cli)) => return self.start_beside(cli, &step.text),
            Step::Note(text) => return self.say_beside(What::Note(text.clone())),
            // Nothing else can have a time.
            _ => {}
        }
        if let Some((lasts, by)) = undoing {
            self.undo_later(lasts, step, by);
        }
        self.say_beside(What::Step(step.text.clone(), Took::default()))
    }

    /// Does something to a process, and does not wait until that has happened.
    fn signal(&mut self, action: ProcessAction, node: NodeNo) -> RunResult {
        let status = self.stage.world.status(node);
        match (action, status) {
            (ProcessAction::Restart, _) | (ProcessAction::Start, ProcessStatus::Crashing) => {
                if !matches!(status, ProcessStatus::Down | ProcessStatus::Crashing) {
                    self.apply(&Fault::Terminate(node))?;
                }
                self.stage.start_when_down(node);
                Ok(())
            }
            (ProcessAction::Start, _) => self.apply(&Fault::Start(node)),
            _ => action.fault(node).map_or(Ok(()), |fault| self.apply(&fault)),
        }
    }

    /// What a step of the script has undone before is well.
    fn undo(&mut self, fault: &Fault) {
        match *fault {
            Fault::Start(node) if self.stage.world.status(node) == ProcessStatus::Crashing => {
                self.stage.start_when_down(node);
            }
            _ => {
                let _ = self.apply(fault);
            }
        }
    }

    fn start_beside(&mut self, cli: &RedisCli, text: &str) -> RunResult {
        if let Some(connected) = self.connect_direct(cli) {
            return self.start_beside(&connected, &connected.line);
        }
        self.say_beside(What::Step(text.to_owned(), Took::default()))?;
        let terminal = self.open_terminal(cli).beside(self.beside.started);
        self.beside.started += 1;
        for line in &cli.typed {
            self.stage.tools.type_line(&mut self.stage.world, terminal.tool(), &line.text);
        }
        self.stage.tools.end_input(&mut self.stage.world, terminal.tool());
        self.beside.terminals.push(terminal);
        Ok(())
    }

    /// Shows what those runs of redis-cli have printed that have ended.
    pub(super) fn show_beside(&mut self) -> RunResult {
        let has_ended = |terminal: &Terminal| !self.stage.tools.status(terminal.tool()).is_alive();
        // This is asked after each event.
        if self.terminal_is_taken || !self.beside.terminals.iter().any(has_ended) {
            return Ok(());
        }
        let terminals = std::mem::take(&mut self.beside.terminals);
        let (ended, others) = terminals.into_iter().partition(has_ended);
        self.beside.terminals = others;
        let ended: Vec<Terminal> = ended;
        ended.into_iter().try_for_each(|terminal| self.end_beside(terminal))
    }

    /// The run is over: what runs of redis-cli beside the script have printed is shown.
    pub(super) fn show_rest_of_beside(&mut self) -> RunResult {
        let terminals = std::mem::take(&mut self.beside.terminals);
        terminals.into_iter().try_for_each(|terminal| self.show_rest(terminal))
    }

    /// Says what was done beside the script, but never amid a line of a program's output.
    fn say_beside(&mut self, what: What) -> RunResult {
        let (at, wall) = (self.stage.now(), self.stage.world.wall());
        self.beside.unsaid.push(Record { at, wall, what });
        if self.line_is_open { Ok(()) } else { self.say_unsaid() }
    }

    pub(super) fn say_unsaid(&mut self) -> RunResult {
        std::mem::take(&mut self.beside.unsaid).iter().try_for_each(|record| self.pass_on(record))
    }

    /// The script is over: all that was to be done beside it has been done.
    pub(super) fn nothing_is_still_to_come(&mut self) -> RunResult {
        let begins = |((at, _), timer): (&(Time, u64), &Timer)| match &timer.what {
            TimerAction::Begins(step) => Some((*at, step.span.clone())),
            TimerAction::Ends { .. } => None,
        };
        let Some((at, span)) = self.beside.timers.iter().find_map(begins) else { return Ok(()) };
        self.span = span;
        let (now, at) = (human(Span(self.stage.now().0)), human(Span(at.0)));
        let label = format!("it is due at +{at}, but the script ends at +{now}");
        self.fail(Ending::Unexpected, "this step was never done", label)
    }
}
