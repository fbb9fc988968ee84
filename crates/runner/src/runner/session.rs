//! A run without an end: its steps are given one at a time, and time passes in between as its user likes. Clients from
//! outside take part. What has happened can be written down as a scenario, and goes the same when that is run.

mod step;

use std::net::SocketAddr;

pub use step::{DEFAULT_WAIT, FinishedStep, RunningStep};

use crate::runner::record::{Silence, Sink};
use crate::runner::{Halt, Options, Runner, Suspended};
use sim_engine::network::{NodeNo, Site};
use sim_engine::stage::Stage;
use sim_engine::stage::external::{ClientAct, ExternalAct, RecordedAct};
use sim_engine::world::remote::{RemoteAct, RemoteEvent, RemoteLink};
use sim_engine::world::{ClientEvent, ProcessStatus};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::file::{ScenarioFile, ScriptStep};
use sim_scenario::located::Located;
use sim_scenario::plan::{Added, Plan, ScriptBuilder, recording};
use sim_scenario::step::{Command, ProcessAction, Step};
use sim_store::id::NodeId;
use sim_store::time::{Span, Time};

/// A session lasts no longer than a scenario can.
const LONGEST: Span = Span::secs(8_760 * 3_600);
/// A scenario that says nothing about its end is stopped after this time.
const USUAL_LIMIT: Span = Span::secs(3_600);
/// What real clients do is kept as long as it has not more bytes than this.
const RECORDED_BYTES_MAX: usize = 64 << 20;

/// Reads the text of a scenario with all files that it names.
type Load<'a> = &'a dyn Fn(&str) -> Result<Plan, Box<Rejected>>;

/// A cluster that steps, time and real clients act on.
pub struct LiveSession<'a> {
    load: Load<'a>,
    /// What stands above the steps.
    above: ScenarioFile,
    /// The plan that the next step is appended to. It has only the earlier steps that later ones depend on.
    context: Plan,
    /// The plan of the last step, or that which the session began with.
    plan: Plan,
    /// The run, unless a step is running.
    run: Option<Suspended>,
    /// The stage of the running step while that lends it, and an empty one in between.
    lent: Option<Stage>,
    /// The last step was interrupted halfway, so the session cannot continue.
    is_cut_short: bool,
    /// The steps that were done, with what stands in front of them.
    done: Vec<DoneStep>,
    /// How many of them leave something to chance.
    number: u64,
    /// What clients did, as long as it is kept.
    recording: Option<String>,
    /// The number of the next client.
    next_client: u32,
    /// When a client or a step has acted last.
    acted: Option<(Time, Actor)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Actor {
    Client,
    Step,
}

#[derive(Debug, Clone)]
struct DoneStep {
    at: Time,
    line: String,
    /// An expectation was not met.
    is_unmet: bool,
}

/// Something that may be so in a session, or not: a plan whose last step expects it.
#[derive(Debug)]
pub struct SessionCondition(Plan);

/// What has come of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepResult {
    /// What programs have printed.
    pub output: String,
    /// How much time has passed.
    pub took: Span,
}

/// Why a step was not done, or not met.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct StepError {
    /// What is wrong.
    pub message: String,
    /// Whether it was understood and done, and something is not so that was expected.
    pub is_unmet: bool,
}

impl StepError {
    fn invalid(message: &str) -> StepError {
        StepError { message: message.to_owned(), is_unmet: false }
    }

    fn of(diagnostic: &Diagnostic, is_unmet: bool) -> StepError {
        let Diagnostic { message, label, hint, .. } = diagnostic;
        let hint = hint.as_deref().map_or_else(String::new, |hint| format!(" ({hint})"));
        StepError { message: format!("{message}: {label}{hint}").replace('\n', " "), is_unmet }
    }
}

impl From<Box<Rejected>> for StepError {
    fn from(rejected: Box<Rejected>) -> StepError {
        let last = rejected.diagnostics.last();
        last.map_or_else(|| StepError::invalid("invalid step"), |error| StepError::of(error, false))
    }
}

impl<'a> LiveSession<'a> {
    /// Loads a scenario as [`LiveSession::begin`] does, without running it.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn check(file: &ScenarioFile, load: Load<'_>) -> Result<Plan, Box<Rejected>> {
        load(&text(&without_limit(file)))
    }

    /// Begins a session with a scenario, whose steps are done at once.
    ///
    /// # Errors
    /// If something is wrong with the scenario, or with how its steps end.
    pub fn begin(file: &ScenarioFile, load: Load<'a>) -> Result<LiveSession<'a>, Box<Rejected>> {
        let above = without_limit(file);
        // The script keeps its own limit, so an endless step in it fails as in `sim run`. A script that is known to
        // take longer than that is served all the same.
        let plan = load(&text(file)).or_else(|_| load(&text(&above)))?;
        let options = Options { without_logs: true, ..Options::default() };
        let mut silence = Silence;
        let mut runner = Runner::new(&plan, &options, &mut silence);
        let outcome = runner.go_through_script().and_then(|()| {
            runner.script.horizon = Time::ZERO + LONGEST;
            match plan.recording.last() {
                Some(last) => runner.pass_until(last.at.max(runner.stage.now())),
                None => Ok(()),
            }
        });
        let rejected = match outcome {
            Err(Halt::Failed(_, why)) => Some(why),
            Err(Halt::TimeUp) => Some(runner.script.limit_reached(&plan)),
            _ => None,
        };
        let run = Some(runner.suspend());
        if let Some(why) = rejected {
            return Err(Box::new(Rejected { source: plan.source, diagnostics: vec![why] }));
        }
        let number = plan.steps.iter().filter(|step| !step.step.is_question()).count() as u64;
        let client = |act: &RecordedAct| match act.act {
            ExternalAct::Client(client, _) => Some(client + 1),
            ExternalAct::Server(..) => None,
        };
        let next_client = plan.recording.iter().filter_map(client).max().unwrap_or(1);
        let mut context = load(&text(&lenient(&above)))?;
        context.steps.retain(|step| is_context(&step.step));
        Ok(LiveSession {
            load,
            above,
            context,
            plan,
            run,
            lent: None,
            is_cut_short: false,
            done: Vec::new(),
            number,
            recording: Some(String::new()),
            next_client,
            acted: None,
        })
    }

    /// The plan that the nodes stand in.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    fn stage(&self) -> &Stage {
        let own = self.run.as_ref().map(|run| &run.stage);
        own.or(self.lent.as_ref())
            .expect("a running step lends its stage before the session is used")
    }

    fn stage_mut(&mut self) -> &mut Stage {
        let own = self.run.as_mut().map(|run| &mut run.stage);
        own.or(self.lent.as_mut())
            .expect("a running step lends its stage before the session is used")
    }

    /// The virtual time.
    #[must_use]
    pub fn now(&self) -> Time {
        self.stage().now()
    }

    /// When something happens next by itself.
    #[must_use]
    pub fn next_event(&self) -> Option<Time> {
        self.stage().next_event()
    }

    /// What a node's process does.
    #[must_use]
    pub fn status(&self, node: NodeNo) -> ProcessStatus {
        self.stage().world.status(node)
    }

    /// Whether a node's machine has power.
    #[must_use]
    pub fn has_power(&self, node: NodeNo) -> bool {
        self.stage().world.has_power(node)
    }

    /// Whether anything answers to what clients send to a node's machine: it has power, and the network is whole.
    #[must_use]
    pub fn is_reachable(&self, node: NodeNo) -> bool {
        let world = &self.stage().world;
        let is_cut = |from, to| world.graph().between(from, to).cut;
        let is_cut_off =
            is_cut(Site::Clients, Site::Node(node)) || is_cut(Site::Node(node), Site::Clients);
        world.has_power(node) && !is_cut_off
    }

    fn with_runner<T>(&mut self, sink: &mut dyn Sink, act: impl FnOnce(&mut Runner<'_>) -> T) -> T {
        let options = Options { without_logs: true, ..Options::default() };
        let run = self.run.take().expect("no step is running");
        let mut runner = run.resume(&self.plan, &options, sink);
        let outcome = act(&mut runner);
        self.run = Some(runner.suspend());
        outcome
    }

    /// The stage, if nothing else has to be done when time passes: no step is under way beside it.
    fn stage_alone(&mut self) -> Option<&mut Stage> {
        let run = self.run.as_mut()?;
        run.is_idle().then_some(&mut run.stage)
    }

    /// Lets time pass until `until`.
    pub fn pass(&mut self, until: Time) {
        if let Some(stage) = self.stage_alone() {
            // There is no budget of events that could be spent.
            let _ = stage.run_until(until);
            return;
        }
        // Nothing in it can end a run but its limit, which is far away.
        let _ = self.with_runner(&mut Silence, |runner| runner.pass_until(until));
    }

    /// Lets time pass until a client from outside has experienced something, but not beyond `until`.
    pub fn pass_until_heard(&mut self, until: Time) {
        self.pass_until_heard_often(1, until);
    }

    /// Lets time pass until clients from outside have experienced so many things that were not taken yet, but not beyond
    /// `until`.
    pub fn pass_until_heard_often(&mut self, times: usize, until: Time) {
        if let Some(stage) = self.stage_alone() {
            // There is no budget of events that could be spent.
            let _ = stage.run_until_heard(times, until);
            return;
        }
        let _ = self.with_runner(&mut Silence, |runner| {
            runner.advance_until(until, |stage| stage.external.heard() >= times)
        });
    }

    /// What a client from outside has experienced.
    pub fn heard(&mut self) -> Option<(u32, ClientEvent)> {
        self.stage_mut().external.take()
    }

    /// From now on what clients experience is kept until it is [taken](LiveSession::heard).
    pub fn listen(&mut self) {
        if let Some(run) = &mut self.run {
            run.stage.external.listen();
            run.stage.world.hear_for_remote();
        }
    }

    /// What has reached a real server that is a node of the cluster.
    pub fn heard_by_server(&mut self) -> Option<(RemoteLink, RemoteEvent)> {
        self.stage_mut().world.remote_news()
    }

    /// The id that a real server has in the cluster, if it has said anything there.
    #[must_use]
    pub fn id_of_server(&self, node: NodeNo) -> Option<NodeId> {
        let world = &self.stage().world;
        world.remote_name(node).map(|name| world.ids().id(name))
    }

    /// A number for a client that is new.
    pub fn new_client(&mut self) -> u32 {
        self.next_client += 1;
        self.next_client - 1
    }

    /// Steps and clients never act at the same time: a scenario could not say which was first.
    fn take_turns(&mut self, actor: Actor) {
        if self.is_in_step() {
            return;
        }
        let now = self.now();
        if self.acted.is_some_and(|(at, last)| at == now && last != actor) {
            self.pass(now + Span(1));
        } else if actor == Actor::Step {
            // A wait can end amid the events of a microsecond. A replay executes them all before the next step.
            self.pass(now);
        }
        self.acted = Some((self.now(), actor));
    }

    /// A client from outside does something.
    pub fn act(&mut self, client: u32, act: ClientAct) {
        self.take_turns(Actor::Client);
        self.act_from_outside(ExternalAct::Client(client, act));
    }

    /// A real server does something on one of its connections.
    pub fn act_as_server(&mut self, link: RemoteLink, act: RemoteAct) {
        self.take_turns(Actor::Client);
        self.act_from_outside(ExternalAct::Server(link, act));
    }

    /// The real server at an address opens a connection to the bus port of a node.
    pub fn connect_as_server(&mut self, from: SocketAddr, to: SocketAddr) -> RemoteLink {
        self.take_turns(Actor::Client);
        // What happens in this microsecond may open connections, too.
        self.pass(self.now());
        let link = self.stage().world.next_remote_link();
        self.act_from_outside(ExternalAct::Server(link, RemoteAct::Connect(from, to)));
        link
    }

    fn act_from_outside(&mut self, act: ExternalAct) {
        let at = if self.is_in_step() { self.now() + Span(1) } else { self.now() };
        if let Some(recording) = &mut self.recording {
            let has_room = recording.len() + act.bytes() <= RECORDED_BYTES_MAX;
            if has_room {
                recording::write_line(at, &act, recording);
            } else {
                self.recording = None;
            }
        }
        match &mut self.run {
            // There is no budget of events that could be spent.
            Some(run) => drop(run.stage.act_from_outside(act)),
            None => self.stage_mut().external.enqueue(RecordedAct { at, act }),
        }
    }

    /// Whether a condition is met now.
    ///
    /// # Errors
    /// If it is none.
    pub fn holds(&mut self, condition: &str) -> Result<bool, StepError> {
        Ok(self.is_so(&self.condition(condition)?))
    }

    /// Reads a condition, which can then be looked at again and again.
    ///
    /// # Errors
    /// If it is none.
    pub fn condition(&self, text: &str) -> Result<SessionCondition, StepError> {
        let plan = self.plan_of(&format!("expect {text}"))?;
        match plan.steps.last().map(|step| &step.step) {
            Some(Step::Expect(_) | Step::ExpectReply(_)) => Ok(SessionCondition(plan)),
            _ => Err(StepError::invalid("this is no condition")),
        }
    }

    /// Whether a condition is met now.
    #[must_use]
    pub fn is_so(&self, SessionCondition(plan): &SessionCondition) -> bool {
        let world = &self.stage().world;
        match plan.steps.last().map(|step| &step.step) {
            Some(Step::Expect(condition)) => super::holds(plan, condition, "", world),
            Some(Step::ExpectReply(inquiry)) => super::would_answer(plan, inquiry, world),
            _ => false,
        }
    }

    /// Parses a step, and returns a plan that ends with it.
    fn plan_of(&self, line: &str) -> Result<Plan, StepError> {
        let mut script = ScriptBuilder::new(self.context.clone());
        script.parse(&[Added { place: "the step", text: line }]);
        Ok(script.finish()?)
    }

    /// The session up to now as a scenario. `None` if clients have said too much to keep it.
    #[must_use]
    pub fn scenario(&self, with_clients: bool) -> Option<String> {
        let file = self.file(with_clients, |place, step| {
            // What was expected in vain and came true later is no mistake that has to come again.
            let same = |later: &DoneStep| !later.is_unmet && later.line == step.line;
            !step.is_unmet || !self.done[place..].iter().any(same)
        });
        file.map(|file| text(&file))
    }

    /// The session up to now as a plan, to be done again by an observer. `then` is a last step.
    ///
    /// # Errors
    /// If the last step is wrong, or clients have said too much to keep it.
    pub fn again(&self, then: Option<&str>) -> Result<Plan, StepError> {
        let too_long = "clients have said too much to keep it; SIM RESET begins again";
        let mut file = self
            .file(true, |_, step| !step.is_unmet)
            .ok_or_else(|| StepError::invalid(too_long))?;
        file.script.value.steps.extend(then.map(script_line));
        Ok((self.load)(&text(&file))?)
    }

    fn file(
        &self,
        with_clients: bool,
        keeps: impl Fn(usize, &DoneStep) -> bool,
    ) -> Option<ScenarioFile> {
        let steps = self.done.iter().enumerate().filter(|(place, step)| keeps(*place, step));
        let steps = steps.map(|(_, step)| format!("{}{}", time_of(step.at), step.line));
        let end = match self.is_cut_short {
            true => "# the end of the session came during the last step".to_owned(),
            false => format!("{}# the end of the session", time_of(self.now())),
        };
        let mut file = lenient(&self.above);
        file.script.value.steps.extend(steps.chain([end]).map(script_line));
        let lasted = self.now().since(Time::ZERO);
        let limit = format!("{}s", (lasted + USUAL_LIMIT).as_micros() / 1_000_000);
        file.limit = (lasted > USUAL_LIMIT).then(|| Located::new(limit));
        if self.is_cut_short {
            // The replay stops where the session did. A step whose length is known in advance would be rejected for
            // exceeding that limit, and runs to its end instead.
            file.limit = Some(Located::new(seconds(self.now())));
            if (self.load)(&text(&file)).is_err() {
                file.limit = Some(Located::new(seconds(Time::ZERO + LONGEST)));
            }
        }
        if with_clients {
            let before = self.above.recording.as_ref().map_or("", |text| text.value.as_str());
            let recording = format!("{before}{}", self.recording.as_ref()?);
            file.recording = (!recording.is_empty()).then(|| Located::new(recording));
        }
        Some(file)
    }

    /// How the session has gone so far.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.stage().world.fingerprint()
    }
}

/// What stands in front of a step that is done then.
fn time_of(at: Time) -> String {
    format!("at +{} ", seconds(at))
}

fn seconds(time: Time) -> String {
    format!("{}.{:06}s", time.0 / 1_000_000, time.0 % 1_000_000)
}

/// Returns true if the validity of later steps depends on this one: it defines a name or an address, or starts a node,
/// a listener or a workload.
fn is_context(step: &Step) -> bool {
    use ProcessAction::{Restart, Start};
    step.moves().next().is_some()
        || matches!(
            step,
            Step::Let(..)
                | Step::Process(Start | Restart, _)
                | Step::Command(Command::Server(_))
                | Step::Listen(_)
                | Step::StartWorkload(_)
                | Step::StopWorkload(_)
        )
}

/// Returns the scenario without its recording, and not strict: a session may end before a fault has any effect.
fn lenient(file: &ScenarioFile) -> ScenarioFile {
    let mut file = ScenarioFile { recording: None, ..file.clone() };
    file.script.value.strict = Some(Located::new(false));
    file
}

fn script_line(line: impl Into<String>) -> Located<ScriptStep> {
    Located::new(ScriptStep::Line(line.into()))
}

fn without_limit(file: &ScenarioFile) -> ScenarioFile {
    ScenarioFile { limit: Some(Located::new(seconds(Time::ZERO + LONGEST))), ..file.clone() }
}

fn text(file: &ScenarioFile) -> String {
    // No directive is given twice in what was read from a file.
    file.to_toml().unwrap_or_default()
}

#[cfg(test)]
mod tests;
