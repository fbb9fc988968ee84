//! Carries out a [`Plan`]: turns its steps into commands, faults and waits, and says what happened as a stream of
//! [records](record).
//!
//! Steps are done one after another. Virtual time passes only while a step takes time: while a
//! program runs, a line is typed, a process starts or something is waited for.

pub mod answers;
mod ask;
mod client;
pub mod commands;
mod conditions;
mod faults;
mod invariants;
mod listeners;
mod logs;
mod memory;
pub mod names;
mod notes;
mod processes;
mod reasons;
pub mod record;
mod redis_cli;
mod rest;
mod sabotage;
pub mod session;
pub mod setup;
mod timers;
mod waits;
mod workloads;

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::rc::Rc;

pub use crate::runner::conditions::{describe_output, id_of, is_up};
pub(crate) use crate::runner::invariants::told;

use crate::runner::conditions::WatchedCondition;
use crate::runner::faults::InForce;
use crate::runner::listeners::Subscriber;
use crate::runner::logs::{LogBook, SharedLogBook};
use crate::runner::notes::RecentChanges;
use crate::runner::record::{Ending, LogLine, Record, Silence, Sink, Summary, Took, What};
use crate::runner::redis_cli::Terminal;
use crate::runner::rest::EarlyEnd;
use crate::runner::sabotage::PendingFault;
use crate::runner::timers::Beside;
use sim_engine::invariants::{Judge, Report};
use sim_engine::network::NodeNo;
use sim_engine::stage::external::ExternalClients;
use sim_engine::stage::{NEVER as FOREVER, Stage};
use sim_engine::world::{Observer, World};
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::files::DocumentFile;
use sim_scenario::inquiry::Inquiry;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::source::Bytes;
use sim_scenario::step::{Command, Step};
use sim_scenario::template::Named;
use sim_scenario::units::{SpanRange, human};
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::time::{Span, Time};

/// How often progress is reported, in virtual time.
const PROGRESS: Span = Span::millis(500);

/// How a plan is run.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Stop at this time, if not before.
    pub until: Option<Time>,
    /// Show these nodes' log lines as they are written.
    pub live_logs: LiveLogs,
    /// The seed, if it is to be another one than the plan's.
    pub seed: Option<Seed>,
    /// Logs are not read: what nodes would write is not even put together, unless a step shows a log file.
    pub without_logs: bool,
    /// Hold all [invariants](sim_engine::invariants) against the run. They are, too, if a step expects it.
    pub judged: bool,
    /// The end of the run does not matter: it ends as soon as the cluster is [at rest](Stage::is_at_rest) and the
    /// rest of the script only lets time pass and expects what is so then.
    pub ends_at_rest: bool,
    /// The same, although clients go on: as soon as the cluster has been at rest for so long that all of them
    /// have noticed.
    pub ends_despite_clients: bool,
}

/// A seed that takes the place of that of a plan in the middle of its run.
#[derive(Debug, Clone, Copy)]
pub struct LateSeed {
    /// When the new seed takes effect.
    pub from: Time,
    /// The new seed.
    pub seed: Seed,
}

/// A callback that runs between events, whenever a step lets virtual time pass. `Break` cancels the step.
pub type Pacer<'a> = &'a mut dyn FnMut(&mut Stage) -> ControlFlow<()>;

/// Whose log lines are shown as they are written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum LiveLogs {
    /// None.
    #[default]
    None,
    /// These nodes'.
    Of(Vec<NodeNo>),
    /// Those of all nodes.
    All,
}

/// A run that is over.
#[derive(Debug)]
pub struct Finished {
    /// How it went.
    pub summary: Summary,
    /// The world as it was left.
    pub world: World,
    /// When the script began.
    pub began: Time,
    /// What was found of invariants, if they were held against the run.
    pub report: Option<Report>,
}

/// Carries out a plan.
pub fn run(plan: &Plan, options: &Options, sink: &mut dyn Sink) -> Finished {
    run_watched(plan, options, sink, None)
}

/// Carries out a plan while an observer watches the world.
pub fn run_watched(
    plan: &Plan,
    options: &Options,
    sink: &mut dyn Sink,
    observer: Option<Box<dyn Observer>>,
) -> Finished {
    run_paced(plan, options, sink, observer, None)
}

/// Runs a plan like [`run_watched`]. If the pacer cancels it, it ends as unheard.
pub(crate) fn run_paced(
    plan: &Plan,
    options: &Options,
    sink: &mut dyn Sink,
    observer: Option<Box<dyn Observer>>,
    pacer: Option<Pacer<'_>>,
) -> Finished {
    let mut runner = Runner::new(plan, options, sink);
    if let Some(pacer) = pacer {
        runner.pacer = Some(pacer);
    }
    if let Some(observer) = observer {
        runner.stage.world.observe(observer);
    }
    let result = runner.run();
    runner.finish(result)
}

/// Carries out a plan until invariants are broken that it is only run for. Then it ends as unheard.
pub fn run_until_broken(
    plan: &Plan,
    options: &Options,
    late_seed: Option<LateSeed>,
    is_enough: &dyn Fn(&Report) -> bool,
) -> Finished {
    let mut sink = Silence;
    let mut runner = Runner::new(plan, options, &mut sink);
    runner.is_enough = Some(is_enough);
    if let Some(LateSeed { from, seed }) = late_seed {
        runner.stage.world.reseed_at(from, seed);
    }
    let result = runner.run();
    runner.finish(result)
}

/// Whether a condition is met now. `output` is what the last command has printed.
#[must_use]
pub fn holds(plan: &Plan, condition: &Condition, output: &str, world: &World) -> bool {
    WatchedCondition::new(plan, condition, output).holds(world)
}

/// Whether the reply to an inquiry would be so now, if it came within a second. It is asked in a copy of the
/// world.
#[must_use]
pub fn would_answer(plan: &Plan, inquiry: &Inquiry, world: &World) -> bool {
    let within = world.now() + Span::secs(1);
    ask::aside(plan, plan.header.seed, inquiry, world, Some(within)).is_ok()
}

/// Whether a step prints what a node has logged, so that a later one may expect something of it.
fn shows_a_log_file(plan: &Plan) -> bool {
    let log = |step: &PlannedStep| matches!(&step.step, Step::Command(Command::Show(it)) if it.file == DocumentFile::Log);
    plan.steps.iter().any(log)
}

/// Why the run does not go on.
enum Halt {
    /// Something is wrong with a step.
    Failed(Ending, Diagnostic),
    /// The time is up.
    TimeUp,
    /// The sink has broken off.
    Unheard,
}

type RunResult<T = ()> = Result<T, Halt>;

/// Why a wait was none: what it waited for was so before.
type Already = Option<String>;

struct Runner<'a> {
    plan: &'a Plan,
    options: &'a Options,
    sink: &'a mut dyn Sink,
    seed: Seed,
    stage: Stage,
    listeners: Vec<Subscriber>,
    /// The names that were given.
    names: BTreeMap<String, Named>,
    /// What decides where a step leaves it to chance.
    lots: SmallStream,
    logs: SharedLogBook,
    /// When the script began.
    began: Time,
    /// When the run is over at the latest.
    horizon: Time,
    /// What the last command printed.
    output: String,
    /// The redis-cli that works while the script goes on.
    background: Option<Terminal>,
    /// Whether the run may end before its time.
    rest: EarlyEnd,
    /// What goes on beside the script.
    beside: Beside,
    /// Whether the last character that was printed did not end its line.
    line_is_open: bool,
    /// What redis-cli in the background prints is held back while another command has the terminal.
    terminal_is_taken: bool,
    /// Where the step stands that is being done.
    span: Bytes,
    progress: Time,
    /// Faults that have yet to show that they do anything.
    in_force: Vec<InForce>,
    /// Faults that wait for what they are to hit.
    waiting: Vec<PendingFault>,
    recent: RecentChanges,
    /// The judge that holds invariants against the run, if that is asked for.
    judge: Option<Rc<RefCell<Judge>>>,
    /// Whether what is broken is all that the run is to show.
    is_enough: Option<&'a dyn Fn(&Report) -> bool>,
    pacer: Option<Pacer<'a>>,
}

/// A run between two steps, without the plan that they belong to.
struct Suspended {
    seed: Seed,
    stage: Stage,
    listeners: Vec<Subscriber>,
    names: BTreeMap<String, Named>,
    lots: SmallStream,
    logs: SharedLogBook,
    began: Time,
    horizon: Time,
    output: String,
    background: Option<Terminal>,
    beside: Beside,
    in_force: Vec<InForce>,
    waiting: Vec<PendingFault>,
}

impl Suspended {
    fn resume<'a>(
        self,
        plan: &'a Plan,
        options: &'a Options,
        sink: &'a mut dyn Sink,
    ) -> Runner<'a> {
        let Suspended { seed, stage, listeners, names, lots, logs, began, horizon, .. } = self;
        Runner {
            listeners,
            names,
            lots,
            logs,
            began,
            horizon,
            output: self.output,
            background: self.background,
            beside: self.beside,
            in_force: self.in_force,
            waiting: self.waiting,
            ..Runner::on(stage, seed, plan, options, sink)
        }
    }
}

impl<'a> Runner<'a> {
    fn suspend(mut self) -> Suspended {
        // A session outlives an exceeded memory budget: its clients get an error reply.
        self.stage.world.stop_at_memory_overrun(false);
        let Runner { seed, stage, listeners, names, lots, logs, began, horizon, output, .. } = self;
        Suspended {
            seed,
            stage,
            listeners,
            names,
            lots,
            logs,
            began,
            horizon,
            output,
            background: self.background,
            beside: self.beside,
            in_force: self.in_force,
            waiting: self.waiting,
        }
    }

    fn new(plan: &'a Plan, options: &'a Options, sink: &'a mut dyn Sink) -> Runner<'a> {
        let seed = options.seed.unwrap_or(plan.header.seed);
        let stage = Stage::new(setup::of(plan, seed));
        let mut runner = Runner::on(stage, seed, plan, options, sink);
        let world = &mut runner.stage.world;
        if !options.without_logs || shows_a_log_file(plan) {
            world.observe(Box::new(Rc::clone(&runner.logs)));
        }
        runner.judge = invariants::judge(plan, options, world);
        if let Some(judge) = &runner.judge {
            world.observe(Box::new(Rc::clone(judge)));
        }
        for (node, _) in (0..).zip(&plan.nodes).filter(|(_, its)| its.real) {
            world.make_remote(NodeNo(node));
        }
        runner.stage.crew = workloads::of(plan, seed, world);
        runner.stage.external = ExternalClients::recorded(plan.recording.clone());
        runner
    }

    /// A runner for the steps of a plan in a world that exists.
    fn on(
        stage: Stage,
        seed: Seed,
        plan: &'a Plan,
        options: &'a Options,
        sink: &'a mut dyn Sink,
    ) -> Runner<'a> {
        let limit = Time::ZERO + plan.header.limit;
        let horizon = options.until.map_or(limit, |until| until.min(limit));
        let is_live = options.live_logs != LiveLogs::None;
        let logs = LogBook::new(plan.nodes.len(), &plan.steps, is_live);
        Runner {
            plan,
            options,
            sink,
            stage,
            seed,
            listeners: Vec::new(),
            names: BTreeMap::new(),
            lots: seed.small_stream(Purpose::Workload, 0, 0),
            logs: Rc::new(RefCell::new(logs)),
            began: Time::ZERO,
            horizon,
            output: String::new(),
            background: None,
            rest: EarlyEnd::default(),
            beside: Beside::default(),
            line_is_open: false,
            terminal_is_taken: false,
            span: 0..0,
            progress: Time::ZERO,
            in_force: Vec::new(),
            waiting: Vec::new(),
            recent: RecentChanges::default(),
            judge: None,
            is_enough: None,
            pacer: None,
        }
    }

    fn run(&mut self) -> RunResult {
        self.go_through_script()?;
        self.end_workloads()?;
        self.nothing_is_still_to_come()?;
        self.every_fault_has_done_something()?;
        // What happens at the very end of the last step still belongs to the run.
        self.show_fresh_logs()
    }

    fn go_through_script(&mut self) -> RunResult {
        self.say(What::Begin {
            title: self.plan.header.title.clone(),
            servers: self.plan.servers(),
            seed: self.seed,
            nodes: self.plan.nodes.len(),
        })?;
        self.check_node_tables()?;
        self.stage.world.stop_at_memory_overrun(true);
        self.settle()?;
        self.began = self.stage.now();
        self.begin_workloads();
        // What chance decides hangs on the number of a step. Questions have none: with one more or one less of them
        // the run is the same.
        let mut number = 0;
        let quiet_from = rest::quiet_from(&self.plan.steps);
        for (place, step) in self.plan.steps.iter().enumerate() {
            let ends_early = self.options.ends_at_rest || self.options.ends_despite_clients;
            self.rest.is_allowed = ends_early && place >= quiet_from;
            self.span = step.span.clone();
            self.logs.borrow_mut().reach(place);
            if let Some(at) = step.at {
                self.wait_for_date(at)?;
            }
            let outcome = match step.has_names {
                true => self.resolved(step).and_then(|step| self.step(number, &step)),
                false => self.step(number, step),
            };
            self.check_memory_budget()?;
            self.pass_over(outcome, &step.text)?;
            number += u64::from(!step.step.is_question());
        }
        Ok(())
    }

    /// Where that is allowed, goes on although a step could not be done.
    fn pass_over(&mut self, outcome: RunResult, text: &str) -> RunResult {
        match outcome {
            Err(Halt::Failed(Ending::Impossible, why)) if !self.plan.strict => {
                let took =
                    Took { time: Span::ZERO, already: Some(format!("passed over: {}", why.label)) };
                self.say(What::Step(text.to_owned(), took))
            }
            other => other,
        }
    }

    fn finish(mut self, result: RunResult) -> Finished {
        if !matches!(result, Err(Halt::Unheard)) {
            self.show_rest_of_background();
        }
        let (ending, failure) = match result {
            Ok(()) => (Ending::Done, None),
            Err(Halt::Failed(ending, diagnostic)) => (ending, Some(diagnostic)),
            Err(Halt::Unheard) => (Ending::Unheard, None),
            Err(Halt::TimeUp) if self.options.until == Some(self.horizon) => {
                (Ending::Stopped, None)
            }
            Err(Halt::TimeUp) => (Ending::Limit, Some(self.limit_reached())),
        };
        let summary = Summary {
            ending,
            failure,
            stats: self.stage.world.stats(),
            fingerprint: self.stage.world.fingerprint(),
        };
        let report = self
            .judge
            .take()
            .map(|judge| judge.borrow_mut().report(&self.stage.world, &self.stage.crew).clone());
        // A sink that has broken off needs no end.
        let _ = self.say(What::End(Box::new(summary.clone())));
        Finished { summary, world: self.stage.world, began: self.began, report }
    }

    fn limit_reached(&self) -> Diagnostic {
        let limit = human(self.plan.header.limit);
        let message = format!("the run has reached its limit of {limit}");
        let (span, label) = match (self.span.is_empty(), self.plan.steps.first()) {
            (true, Some(first)) => {
                (first.span.clone(), "before this step: the cluster is still starting")
            }
            _ => (self.span.clone(), "during this step"),
        };
        Diagnostic::new(message, span, label).hint("raise `limit` at the top of the file")
    }

    fn wait_for_date(&mut self, at: Time) -> RunResult {
        if at < self.stage.world.now() {
            let now = human(Span(self.stage.world.now().0));
            let label = format!("it is +{now} already");
            return self.fail(Ending::Impossible, "the time of this step has passed", label);
        }
        self.advance(at)
    }

    fn step(&mut self, number: u64, step: &PlannedStep) -> RunResult {
        self.show_background()?;
        if let Some(after) = step.after {
            self.do_later(after, number, step);
            return Ok(());
        }
        let undoing = step.lasts.map(|lasts| (lasts, self.undoing(&step.step)));
        let begin = self.stage.world.now();
        let mut already = None;
        match &step.step {
            Step::Command(command) => {
                self.terminal_is_taken = true;
                let outcome = self.command(command, &step.text);
                self.terminal_is_taken = false;
                return outcome;
            }
            Step::Note(text) => return self.say(What::Note(text.clone())),
            Step::Ask => return self.ask_question(),
            Step::Expect(condition) => {
                return self.hold_to(condition, &step.text);
            }
            Step::ExpectReply(inquiry) => return self.expect_reply(inquiry, &step.text),
            Step::ExpectHeard(heard) => return self.expect_heard(heard, &step.text),
            Step::Listen(inquiry) => self.listen(inquiry),
            Step::WaitHeard(heard, within) => already = self.wait_heard(heard, *within)?,
            Step::Send(inquiry) => self.send(inquiry)?,
            Step::WaitReply(inquiry, within) => already = self.wait_reply(inquiry, *within)?,
            Step::Let(name, what) => return self.name(name, what, &step.text),
            Step::StartWorkload(name) => self.start_workload(name),
            Step::StopWorkload(name) => return self.stop_workload(name, &step.text),
            Step::ExpectWorkload(name, question) => {
                return self.expect_workload(name, *question, &step.text);
            }
            Step::ExpectInvariants(which) => return self.expect_invariants(which, &step.text),
            Step::Pattern(pattern) => self.go_through(number, pattern)?,
            Step::Process(action, nodes) => self.process(*action, nodes)?,
            Step::RestartAt(node, to) => self.restart_at(*node, *to, step.lasts.is_some())?,
            Step::Disturb(faults) => self.disturb(faults)?,
            Step::Upgrade(nodes, version) => {
                for &node in nodes {
                    // The nodes of a plan exist.
                    let _ = self.stage.world.upgrade(node, *version);
                }
            }
            Step::Wait(range) => self.advance(begin + self.chance(number, *range))?,
            Step::WaitUntil(condition, within) => already = self.wait_until(condition, *within)?,
            Step::WaitForTool(within) => already = self.wait_for_tool(*within)?,
            Step::Log(_) => {}
        }
        if let Some((lasts, by)) = undoing {
            self.undo_later(lasts, step, by);
        }
        self.track(step);
        let took = Took { time: self.stage.world.now().since(begin), already };
        self.say(What::Step(step.text.clone(), took))?;
        if let Step::Log(nodes) = &step.step {
            self.show_logs(nodes)?;
        }
        Ok(())
    }

    fn ask_question(&mut self) -> RunResult {
        let Some(lesson) = &self.plan.lesson else { return Ok(()) };
        lesson.predict.lines().try_for_each(|line| self.say(What::Note(line)))
    }

    /// A length of time that a step leaves to chance.
    fn chance(&self, step: u64, SpanRange { low, high }: SpanRange) -> Span {
        self.seed.stream(Purpose::Script, step, 0).span(low, high)
    }

    fn show_logs(&mut self, nodes: &[NodeNo]) -> RunResult {
        // Lines that are shown as they are written come between those of this step and the next.
        let together = nodes.len() > 1 || self.options.live_logs != LiveLogs::None;
        for &node in nodes {
            let lines = self.logs.borrow_mut().take_new(node);
            // What was shown as it was written is not shown again.
            if !self.is_live(node) {
                self.show_lines(lines, together)?;
            }
        }
        Ok(())
    }

    fn show_lines(&mut self, lines: Vec<LogLine>, together: bool) -> RunResult {
        for line in lines {
            let node = together.then(|| self.plan.name(line.node));
            self.say(What::Log { line, node })?;
        }
        Ok(())
    }

    fn is_live(&self, node: NodeNo) -> bool {
        match &self.options.live_logs {
            LiveLogs::None => false,
            LiveLogs::All => true,
            LiveLogs::Of(nodes) => nodes.contains(&node),
        }
    }

    /// Shows the log lines that came in, if they are to be shown as they come.
    fn show_fresh_logs(&mut self) -> RunResult {
        if self.options.live_logs == LiveLogs::None || !self.logs.borrow().has_fresh() {
            return Ok(());
        }
        let mut fresh = self.logs.borrow_mut().take_fresh();
        fresh.retain(|line| self.is_live(line.node));
        let together = match &self.options.live_logs {
            LiveLogs::None => false,
            LiveLogs::Of(nodes) => nodes.len() > 1,
            LiveLogs::All => self.plan.nodes.len() > 1,
        };
        self.show_lines(fresh, together)
    }

    fn say(&mut self, what: What) -> RunResult {
        if let What::Output(_, _, text) = &what {
            self.line_is_open = !text.ends_with('\n');
        } else if !matches!(what, What::Met(_)) {
            self.line_is_open = false;
        }
        self.let_look();
        let record = Record { at: self.stage.world.now(), wall: self.stage.world.wall(), what };
        self.pass_on(&record)?;
        if self.line_is_open { Ok(()) } else { self.say_unsaid() }
    }

    fn pass_on(&mut self, record: &Record) -> RunResult {
        match self.sink.record(record) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Halt::Unheard),
        }
    }

    /// Ends the run because of the present step.
    fn fail<T>(
        &self,
        ending: Ending,
        message: impl Into<String>,
        label: impl Into<String>,
    ) -> RunResult<T> {
        Err(Halt::Failed(ending, Diagnostic::new(message, self.span.clone(), label)))
    }
}
