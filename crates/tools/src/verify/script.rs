//! Carrying out the steps of a scenario on real servers, in real time. What happens is said as the same stream of
//! [records](sim_runner::runner::record) that a simulated run gives.

mod faults;
mod inquiries;
mod names;
mod terminal;
mod workloads;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::thread;
use std::time::{Duration, Instant};

use crate::real::RealError;
use crate::real::allowlist::NotAllowed;
use crate::real::checked::CheckedCli;
use crate::verify::cluster::{RealCluster, wall};
use crate::verify::conditions::Questioner;
use crate::verify::script::inquiries::Listener;
use crate::verify::sightings::{Deed, Watch};
use crate::verify::workload::RealWorkload;
use sim_engine::network::NodeNo;
use sim_engine::workload::Summary;
use sim_engine::world::Fault;
use sim_engine::world::schedule::Turns;
use sim_runner::runner::record::{Ending, Record, Sink, Took, What};
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::{Diagnostic, FOUND};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::source::Bytes;
use sim_scenario::step::{RedisCli, Step};
use sim_scenario::template::Named;
use sim_scenario::units::human;
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::time::{Span, Time};

/// How often something is asked again that is waited for.
const PERIOD: Duration = Duration::from_millis(10);

/// Why a run on real servers does not go on.
pub(super) enum Halt {
    /// A step has failed.
    Failed(Ending, Diagnostic),
    /// The machine does not do what is needed.
    Broken(RealError),
}

impl From<RealError> for Halt {
    fn from(error: RealError) -> Halt {
        Halt::Broken(error)
    }
}

impl From<NotAllowed> for Halt {
    fn from(refusal: NotAllowed) -> Halt {
        Halt::Broken(refusal.into())
    }
}

type Outcome<T = ()> = Result<T, Halt>;

/// A run of a scenario on real servers.
pub(super) struct RealRun<'a, 's> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: RealCluster<'a>,
    pub(super) watch: Watch,
    pub(super) begun: Instant,
    sink: &'s mut dyn Sink,
    seed: Seed,
    lots: SmallStream,
    names: BTreeMap<String, Named>,
    /// What the last command has printed.
    output: String,
    /// Whether the step that is being done goes on beside the script.
    is_beside: bool,
    span: Bytes,
    /// What is still to come beside the script, by its time.
    timers: Vec<(Time, TimerAction)>,
    listeners: Vec<Listener>,
    background: Option<(RedisCli, CheckedCli)>,
    /// The clients that write, and what they have come to if they have ended.
    workloads: Vec<(RealWorkload, Option<Summary>)>,
    /// How much of each node's log was shown.
    logged: BTreeMap<NodeNo, usize>,
}

enum TimerAction {
    Step(Box<PlannedStep>),
    Undo(Vec<Fault>),
    /// The next fault of a pattern, and those behind it.
    Pattern(Box<Turns>),
}

impl<'a, 's> RealRun<'a, 's> {
    pub(super) fn new(
        plan: &'a Plan,
        cluster: RealCluster<'a>,
        seed: Seed,
        sink: &'s mut dyn Sink,
    ) -> RealRun<'a, 's> {
        let begun = Instant::now();
        let ports = plan.roster.all().map(|node| cluster.direct_port(node));
        let watch = Watch::begin(begun, ports);
        RealRun {
            plan,
            watch,
            begun,
            sink,
            seed,
            lots: seed.small_stream(Purpose::Workload, 0, 0),
            names: BTreeMap::new(),
            output: String::new(),
            is_beside: false,
            span: 0..0,
            timers: Vec::new(),
            listeners: Vec::new(),
            background: None,
            workloads: Vec::new(),
            logged: BTreeMap::new(),
            cluster,
        }
    }

    /// Carries out the script.
    pub(super) fn run(&mut self) -> Outcome {
        let all: Vec<NodeNo> = self.plan.roster.all().collect();
        let running: Vec<NodeNo> =
            all.into_iter().filter(|&node| self.cluster.is_up(node)).collect();
        self.watch.wait_for_first_looks(running.len());
        running.into_iter().for_each(|node| self.watch.add_at(Time::ZERO, Deed::Started(node)));
        for its in self.plan.workloads.iter().filter(|its| its.started) {
            self.start_workload(&its.settings.name);
        }
        let mut number = 0;
        for planned in &self.plan.steps {
            self.span = planned.span.clone();
            if let Some(at) = planned.at {
                self.pass_until(at)?;
            }
            let outcome = match planned.has_names {
                true => self.resolved(planned).and_then(|step| self.step(number, &step)),
                false => self.step(number, planned),
            };
            self.pass_over(outcome)?;
            number += u64::from(!planned.step.is_question());
        }
        self.end_workloads()?;
        while let Some(last) = self.timers.iter().map(|(at, _)| *at).max() {
            self.pass_until(last)?;
        }
        self.end_background()
    }

    /// Where that is allowed, goes on although a step could not be done.
    fn pass_over(&self, outcome: Outcome) -> Outcome {
        match outcome {
            Err(Halt::Failed(Ending::Impossible, _)) if !self.plan.strict => Ok(()),
            other => other,
        }
    }

    fn now(&self) -> Time {
        Time(u64::try_from(self.begun.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    fn say(&mut self, what: What) {
        let record = Record { at: self.now(), wall: wall(), what };
        // The sink keeps what is compared, and never breaks off.
        let _: ControlFlow<()> = self.sink.record(&record);
    }

    fn fail<T>(
        &self,
        ending: Ending,
        message: impl Into<String>,
        label: impl Into<String>,
    ) -> Outcome<T> {
        Err(Halt::Failed(ending, Diagnostic::new(message, self.span.clone(), label)))
    }

    /// Does what is due, and says when the next thing is.
    fn do_what_is_due(&mut self) -> Outcome {
        self.cluster.close_ports_of_the_dead();
        while let Some(first) = self.first_due() {
            let (at, action) = self.timers.remove(first);
            match action {
                TimerAction::Step(step) => {
                    let span = std::mem::replace(&mut self.span, step.span.clone());
                    let output = self.output.clone();
                    let was_beside = std::mem::replace(&mut self.is_beside, true);
                    let outcome = self.step(0, &step);
                    self.is_beside = was_beside;
                    // What a step expects of the output is about the last command of the script.
                    (self.span, self.output) = (span, output);
                    self.pass_over(outcome)?;
                }
                TimerAction::Undo(faults) => {
                    for fault in &faults {
                        let outcome = self.undo(fault);
                        self.pass_over(outcome)?;
                    }
                }
                TimerAction::Pattern(mut turns) => {
                    if let Some((_, fault)) = turns.next() {
                        self.apply(&fault)?;
                    }
                    if let Some(next) = turns.due() {
                        self.timers.push((next.max(at), TimerAction::Pattern(turns)));
                    }
                }
            }
        }
        Ok(())
    }

    fn first_due(&self) -> Option<usize> {
        let now = self.now();
        let due = self.timers.iter().enumerate().filter(|(_, (at, _))| *at <= now);
        due.min_by_key(|(_, (at, _))| *at).map(|(place, _)| place)
    }

    /// Lets time pass until then.
    fn pass_until(&mut self, time: Time) -> Outcome {
        loop {
            self.do_what_is_due()?;
            self.check_limit()?;
            let now = self.now();
            if now >= time {
                return Ok(());
            }
            let next = self.timers.iter().map(|(at, _)| *at).fold(time, Time::min);
            let pause = Duration::from_micros(next.since(now).0).min(Duration::from_millis(50));
            thread::sleep(pause.max(Duration::from_micros(100)));
        }
    }

    fn check_limit(&self) -> Outcome {
        if self.now() <= Time::ZERO + self.plan.header.limit {
            return Ok(());
        }
        self.fail(Ending::Limit, "the run has reached its limit", "during this step")
    }

    /// Waits until something is so: whether it was so at once, or never within its time.
    fn wait(
        &mut self,
        within: Option<Span>,
        mut holds: impl FnMut(&mut Self) -> Outcome<Result<(), String>>,
    ) -> Outcome<Took> {
        let begin = self.now();
        let deadline = within.map(|within| begin + within);
        let mut is_first = true;
        loop {
            let found = match holds(self)? {
                Ok(()) => {
                    let already = is_first.then(|| "already so".to_owned());
                    return Ok(Took { time: self.now().since(begin), already });
                }
                Err(found) => found,
            };
            is_first = false;
            if deadline.is_some_and(|deadline| self.now() >= deadline) {
                let waited = self.now().since(begin);
                return self.fail(
                    Ending::InVain,
                    format!("timed out after {}", human(waited)),
                    found,
                );
            }
            let next = self.now() + Span(PERIOD.as_micros() as u64);
            self.pass_until(next)?;
        }
    }

    fn step(&mut self, number: u64, planned: &PlannedStep) -> Outcome {
        self.execute(number, planned).map_err(|halt| match halt {
            Halt::Broken(RealError::NotAllowed(refusal)) => {
                let (step, span) = (planned.text.clone(), planned.span.clone());
                Halt::Broken(RealError::StepNotAllowed { step, span, refusal })
            }
            other => other,
        })
    }

    fn execute(&mut self, number: u64, planned: &PlannedStep) -> Outcome {
        if let Some(after) = planned.after {
            let step = PlannedStep { after: None, ..planned.clone() };
            self.timers.push((self.now() + after, TimerAction::Step(Box::new(step))));
            return Ok(());
        }
        let ground = self.cluster.ground();
        let undone =
            || planned.step.faults().iter().filter_map(|fault| fault.undone(&ground)).collect();
        let undoing: Option<(Span, Vec<Fault>)> = planned.lasts.map(|lasts| (lasts, undone()));
        let begin = self.now();
        let mut took = None;
        match &planned.step {
            Step::Command(command) => return self.command(command, &planned.text),
            Step::Note(text) => {
                self.say(What::Note(text.clone()));
                return Ok(());
            }
            // What only an observer of virtual nodes can tell holds for these alone.
            Step::Ask | Step::ExpectInvariants(_) => return Ok(()),
            Step::Expect(condition) => return self.expect(condition, &planned.text),
            Step::ExpectReply(inquiry) => {
                return match self.inquire(inquiry)? {
                    Ok(()) => self.met(&planned.text),
                    Err(found) => self.unmet(found),
                };
            }
            Step::ExpectHeard(text) => {
                return match self.deaf(text) {
                    None => self.met(&planned.text),
                    Some(deaf) => self.unmet(deaf),
                };
            }
            Step::Listen(inquiry) => self.listen(inquiry)?,
            Step::WaitHeard(text, within) => {
                let heard = |run: &mut Self| Ok(run.deaf(text).map_or(Ok(()), Err));
                took = Some(self.wait(*within, heard)?);
            }
            Step::Send(inquiry) => {
                if let Err(found) = self.inquire(inquiry)? {
                    return self.fail(Ending::Unexpected, "the reply is an error", found);
                }
            }
            Step::WaitReply(inquiry, within) => {
                took = Some(self.wait(*within, |run| run.inquire(inquiry))?);
            }
            Step::WaitUntil(condition, within) => {
                let failed = condition.past_suspicion();
                let failed = failed.filter(|failed| self.holds(failed).is_err());
                let has_failed =
                    |run: &mut Self| failed.as_ref().is_some_and(|it| run.holds(it).is_ok());
                took = Some(self.wait(*within, |run| {
                    let held = run.holds(condition);
                    Ok(if held.is_err() && has_failed(run) { Ok(()) } else { held })
                })?);
            }
            Step::WaitForTool(within) => {
                took = Some(self.wait(*within, |run| {
                    let tool = run.background.as_mut();
                    let ended = tool.is_none_or(|(_, tool)| tool.exit_code().is_some());
                    Ok(if ended { Ok(()) } else { Err("redis-cli is still running".to_owned()) })
                })?);
                self.end_background()?;
            }
            Step::Let(name, what) => return self.name(name, what, &planned.text),
            Step::StartWorkload(name) => self.start_workload(name),
            Step::StopWorkload(name) => return self.stop_workload(name, &planned.text),
            Step::ExpectWorkload(name, question) => {
                return self.expect_workload(name, *question, &planned.text);
            }
            Step::Pattern(pattern) => self.go_through(number, pattern)?,
            Step::Process(action, nodes) => self.process(*action, nodes)?,
            Step::RestartAt(..) => {}
            Step::Disturb(faults) => faults.iter().try_for_each(|fault| self.apply(fault))?,
            Step::Wait(range) => {
                let lot = self.seed.stream(Purpose::Script, number, 0).span(range.low, range.high);
                self.pass_until(begin + lot)?;
            }
            // It was refused.
            Step::Upgrade(..) => {}
            Step::Log(_) => {}
        }
        if let Some((lasts, faults)) = undoing {
            self.timers.push((self.now() + lasts, TimerAction::Undo(faults)));
        }
        let took = took.unwrap_or_else(|| Took::from(self.now().since(begin)));
        self.say(What::Step(planned.text.clone(), took));
        if let Step::Log(nodes) = &planned.step {
            nodes.iter().for_each(|&node| self.show_log(node));
        }
        Ok(())
    }

    fn met(&mut self, text: &str) -> Outcome {
        self.say(What::Met(text.to_owned()));
        Ok(())
    }

    fn unmet(&self, found: String) -> Outcome {
        self.fail(Ending::Unexpected, "this expectation is not met", found)
    }

    fn expect(&mut self, condition: &Condition, text: &str) -> Outcome {
        match self.holds(condition) {
            Ok(()) => self.met(text),
            Err(found) => self.unmet(found),
        }
    }

    /// Whether a condition is met; if not, what is so instead.
    fn holds(&mut self, condition: &Condition) -> Result<(), String> {
        let RealRun { plan, cluster, output, .. } = self;
        let mut questioner = Questioner { roster: &plan.roster, cluster, output };
        if questioner.holds(condition) {
            Ok(())
        } else {
            Err(format!("{FOUND}{}", questioner.found(condition)))
        }
    }
}
