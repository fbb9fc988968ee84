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
mod tests {
    use std::ops::ControlFlow;
    use std::sync::Arc;

    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::runner;
    use crate::runner::record::Ending;
    use sim_engine::codec::bus;
    use sim_node::wire::flags::Flags;
    use sim_node::wire::packet::{MessageType, PacketPool};
    use sim_store::id::{Endpoint, Ids};
    use sim_store::resp::args;

    const CLUSTER: &str = r#"
        [config]
        cluster-node-timeout = 1000
        [cluster]
        masters = 3
        replicas-per-master = 1
        formed = true
        [script]
        steps = ["wait until cluster ok"]
    "#;

    fn read(text: &str) -> Result<Plan, Box<Rejected>> {
        sim_scenario::load("session", text.as_bytes(), &[])
    }

    fn begin() -> LiveSession<'static> {
        let file = sim_scenario::parse("session", CLUSTER.as_bytes(), &[]).unwrap();
        let mut session = LiveSession::begin(&file, &read).unwrap();
        session.listen();
        session
    }

    fn send(session: &mut LiveSession<'_>, client: u32, command: &str) {
        session.act(client, ClientAct::Send(Arc::new(args(command.split(' ')))));
    }

    fn connect(session: &mut LiveSession<'_>, port: u16) -> u32 {
        let client = session.new_client();
        session.act(client, ClientAct::Connect(([127, 0, 0, 1], port).into(), Some(50_000)));
        client
    }

    /// What clients have heard.
    fn replies(session: &mut LiveSession<'_>) -> Vec<ClientEvent> {
        std::iter::from_fn(|| session.heard()).map(|(_, event)| event).collect()
    }

    #[test]
    fn a_client_writes_and_a_step_kills_its_master() {
        let mut session = begin();
        let client = connect(&mut session, 7000);
        send(&mut session, client, "SET b 1");
        session.pass(session.now() + Span::millis(100));
        let heard = replies(&mut session);
        assert!(heard.contains(&ClientEvent::Reply(sim_store::resp::Reply::ok())), "{heard:?}");
        assert!(session.step("kill 7000").is_ok());
        session.pass(session.now() + Span::millis(10));
        assert_eq!(replies(&mut session), [ClientEvent::Closed]);
        let waited = session.step("wait until 7003 sees 7003 master within 20s").unwrap();
        assert!(waited.took > Span::secs(1), "{waited:?}");
        assert_eq!(session.holds("7003 sees 7003 master"), Ok(true));
    }

    #[test]
    fn a_step_that_is_wrong_or_not_met_says_so_and_the_session_goes_on() {
        let mut session = begin();
        let wrong = session.step("explode").unwrap_err();
        assert!(!wrong.is_unmet && wrong.message.contains("unknown step"), "{wrong}");
        let unmet = session.step("expect 7001 sees 7000 fail").unwrap_err();
        assert!(unmet.is_unmet, "{unmet}");
        assert!(session.step("kill 7000").is_ok());
        assert!(session.step("wait until 7001 sees 7000 fail").is_ok());
        assert!(session.step("expect 7001 sees 7000 fail").is_ok());
        let text = session.scenario(true).unwrap();
        assert_eq!(text.matches("expect 7001 sees 7000 fail").count(), 1, "{text}");
    }

    #[test]
    fn a_node_that_a_step_has_started_can_be_asked() {
        let text = format!("{CLUSTER}\n[[node]]\nport = 7206\n");
        let file = sim_scenario::parse("session", text.as_bytes(), &[]).unwrap();
        let mut session = LiveSession::begin(&file, &read).unwrap();
        assert!(session.step("expect 7206 knows 1").is_err(), "it was never started");
        for line in ["start 7206", "expect 7206 knows 1", "kill 7206", "start 7206"] {
            let outcome = session.step(line);
            assert!(outcome.is_ok(), "{line}: {outcome:?}");
        }
        assert_eq!(session.holds("7206 state fail"), Ok(true));
    }

    #[test]
    fn steps_and_conditions_do_not_reload_the_scenario() {
        let loads = std::cell::Cell::new(0);
        let counting = |text: &str| {
            loads.set(loads.get() + 1);
            read(text)
        };
        let file = sim_scenario::parse("session", CLUSTER.as_bytes(), &[]).unwrap();
        let mut session = LiveSession::begin(&file, &counting).unwrap();
        loads.set(0);
        for line in [
            "let victim = owner of slot 0",
            "listen on 7001 subscribe news",
            "send on 7002 publish news hello",
            "wait until listeners heard hello",
            "restart 7004 at 10.0.0.9",
            "redis-cli --cluster info 10.0.0.9:7004",
            "kill {victim}",
            "wait until 7001 sees {victim} fail",
        ] {
            let outcome = session.step(line);
            assert!(outcome.is_ok(), "{line}: {outcome:?}");
        }
        assert_eq!(session.holds("7000 stopped"), Ok(true));
        assert_eq!(loads.get(), 0);
        assert_eq!(replay(&session), (Ending::Done, session.fingerprint()));
    }

    /// What a real server says that has this name and no slots.
    fn packet(kind: MessageType) -> Vec<u8> {
        let mut ids = Ids::new();
        let sender = ids.intern("9f876cbd724438705f7a5ee8bfda9c4d7999aaba".parse().unwrap());
        let mut packet = PacketPool::default().take(kind, sender);
        let endpoint = Endpoint { port: 7100, cport: 17_100, ..Endpoint::default() };
        packet.endpoint = ids.intern_endpoint(endpoint);
        packet.flags = Flags::MASTER;
        bus::encode(&packet, &ids)
    }

    #[test]
    fn a_session_with_a_real_server_goes_the_same_from_its_recording() {
        let text = format!("{CLUSTER}\n[[node]]\nport = 7100\nreal = true\n");
        let file = sim_scenario::parse("session", text.as_bytes(), &[]).unwrap();
        let mut session = LiveSession::begin(&file, &read).unwrap();
        session.listen();
        let client = connect(&mut session, 7000);
        send(&mut session, client, "CLUSTER MEET 127.0.0.1 7100");
        let [from, to] = [7100, 17_001].map(|port| ([127, 0, 0, 1], port).into());
        for _ in 0..200 {
            session.pass(session.now() + Span::millis(20));
            while let Some((link, event)) = session.heard_by_server() {
                match event {
                    RemoteEvent::Dialled(_) => session.act_as_server(link, RemoteAct::Accept),
                    RemoteEvent::Said(_) => {
                        session.act_as_server(link, RemoteAct::Say(packet(MessageType::Pong)));
                    }
                    RemoteEvent::Closed => {}
                }
            }
        }
        assert_eq!(session.holds("7000 sees 7100 master"), Ok(true));
        assert_eq!(session.holds("7002 sees 7100 connected"), Ok(true), "it was told of it");
        let link = session.connect_as_server(from, to);
        session.act_as_server(link, RemoteAct::Say(packet(MessageType::Ping)));
        session.pass(session.now() + Span::secs(20));
        assert_eq!(session.holds("7000 sees 7100 fail"), Ok(true), "it answers no more");
        let text = session.scenario(true).unwrap();
        let plan = read(&text).unwrap_or_else(|rejected| panic!("{}", rejected.render()));
        let again = runner::run(&plan, &runner::Options::default(), &mut Silence);
        assert_eq!(again.summary.fingerprint, session.fingerprint());
    }

    fn replay(session: &LiveSession<'_>) -> (Ending, u64) {
        let plan = read(&session.scenario(true).unwrap());
        let plan = plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
        let summary = runner::run(&plan, &runner::Options::default(), &mut Silence).summary;
        (summary.ending, summary.fingerprint)
    }

    /// Runs a step while a client increments a key after every `period` events. Cancels it after `events` events.
    fn step_with_client(
        session: &mut LiveSession<'_>,
        line: &str,
        period: u32,
        events: u32,
    ) -> Result<StepResult, StepError> {
        let (step, mut count, mut client) = (session.start_step(line)?, 0, None);
        let finished = step.run(&mut |stage| {
            count += 1;
            if count % period == 0 {
                session.swap_stage(stage);
                let client = *client.get_or_insert_with(|| connect(session, 7000));
                send(session, client, "INCR b");
                session.swap_stage(stage);
            }
            if count < events { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        session.finish_step(finished)
    }

    #[test]
    fn clients_that_act_during_steps_are_replayed_identically() {
        for period in [5, 7, 40] {
            let mut session = begin();
            for line in [
                "wait 3s",
                "send 50 times via 7001 incr b",
                "expect 20 times on 7001 ping = PONG",
                "kill 7002 for 5s",
                "wait until 7005 sees 7005 master",
                "wait until 7002 info role = slave",
                "restart 7004",
                "flap 7001 | rest every 300ms for 2s",
                "redis-cli --cluster check 127.0.0.1:7000",
            ] {
                let outcome = step_with_client(&mut session, line, period, u32::MAX);
                assert!(outcome.is_ok(), "{line}: {outcome:?}");
            }
            let cancelled = step_with_client(&mut session, "wait 100h", period, 50);
            assert_eq!(cancelled.unwrap_err().message, "the step was interrupted");
            session.step("wait 1s..2s").unwrap();
            assert!(replies(&mut session).len() > 10);
            assert_eq!(replay(&session), (Ending::Done, session.fingerprint()), "{period}");
        }
    }

    #[test]
    fn a_wait_without_a_bound_times_out_in_the_session_and_in_its_replay() {
        let mut session = begin();
        let begin = session.now();
        assert!(session.step("wait until cluster fail").unwrap_err().is_unmet);
        assert_eq!(session.now().since(begin), Span::secs(300));
        assert_eq!(replay(&session), (Ending::InVain, session.fingerprint()));
    }

    #[test]
    fn the_replay_of_an_interrupted_step_stops_at_the_same_time() {
        let mut session = begin();
        step_with_client(&mut session, "send 1000000 times on 7000 incr b", 7, 100).unwrap_err();
        let plan = read(&session.scenario(true).unwrap()).unwrap();
        let again = runner::run(&plan, &runner::Options::default(), &mut Silence);
        assert_eq!((again.summary.ending, again.world.now()), (Ending::Limit, session.now()));
    }

    #[test]
    fn the_limit_of_a_scenario_bounds_its_script_and_not_the_session() {
        let begin = |step: &str| {
            let text = format!("limit = '1m'\n{}", CLUSTER.replace("wait until cluster ok", step));
            LiveSession::begin(
                &sim_scenario::parse("session", text.as_bytes(), &[]).unwrap(),
                &read,
            )
        };
        for endless in ["wait until cluster fail", "redis-cli -p 7000 blpop b 0"] {
            let rejected = begin(endless).err().expect(endless);
            assert!(rejected.diagnostics[0].message.contains("limit of 1m"), "{rejected:?}");
        }
        for step in ["wait 1s", "wait 2m"] {
            assert_eq!(begin(step).unwrap().step("wait 2m").unwrap().took, Span::secs(120));
        }
    }

    /// Something that happens in a session.
    #[derive(Debug, Clone)]
    enum Deed {
        Connect(u16),
        Say(u32, &'static str),
        Leave(u32),
        Step(&'static str),
        Pass(u64),
    }

    fn deeds() -> impl Strategy<Value = Deed> {
        const COMMANDS: &[&str] =
            &["SET b 1", "GET b", "INCR c", "CLUSTER NODES", "MULTI", "EXEC", "NONSENSE"];
        const STEPS: &[&str] =
            &["kill 7000 for 2s", "pause 7001 for 3s", "wait 1s", "partition 7000 | rest for 3s"];
        prop_oneof![
            (7000..7006_u16).prop_map(Deed::Connect),
            (1..5_u32, select(COMMANDS)).prop_map(|(client, words)| Deed::Say(client, words)),
            (1..5_u32, select(COMMANDS)).prop_map(|(client, words)| Deed::Say(client, words)),
            (1..5_u32).prop_map(Deed::Leave),
            select(STEPS).prop_map(Deed::Step),
            (0..2_000_000_u64).prop_map(Deed::Pass),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn a_session_goes_the_same_from_its_recording(deeds in prop::collection::vec(deeds(), 0..20)) {
            let mut session = begin();
            for deed in deeds {
                match deed {
                    Deed::Connect(port) => drop(connect(&mut session, port)),
                    Deed::Say(client, words) => send(&mut session, client, words),
                    Deed::Leave(client) => session.act(client, ClientAct::Close),
                    Deed::Step(line) => drop(session.step(line)),
                    Deed::Pass(micros) => session.pass(session.now() + Span(micros)),
                }
            }
            let text = session.scenario(true).unwrap();
            let plan = read(&text).unwrap_or_else(|rejected| panic!("{}", rejected.render()));
            let again = runner::run(&plan, &runner::Options::default(), &mut Silence);
            prop_assert_eq!(again.summary.ending, Ending::Done, "{}", &text);
            prop_assert_eq!(again.summary.fingerprint, session.fingerprint(), "{}", &text);
        }
    }
}
