//! A run without an end: its steps are given one at a time, and time passes in between as its user likes. Clients from
//! outside take part. What has happened can be written down as a scenario, and goes the same when that is run.

use std::net::SocketAddr;
use std::ops::ControlFlow;

use crate::id::NodeId;
use crate::network::{NodeNo, Site};
use crate::runner::record::{Ending, Record, Silence, Sink, What};
use crate::runner::{Halt, Options, Runner, Suspended};
use crate::scenario::diagnostic::{Diagnostic, Rejected};
use crate::scenario::file::{ScenarioFile, ScriptStep, ScriptTable};
use crate::scenario::located::Located;
use crate::scenario::plan::{Plan, recording};
use crate::scenario::step::Step;
use crate::stage::Stage;
use crate::stage::external::{ClientAct, ExternalAct, RecordedAct};
use crate::time::{Span, Time};
use crate::world::remote::{RemoteAct, RemoteEvent, RemoteLink};
use crate::world::{ClientEvent, ProcessStatus};

/// A session lasts no longer than a scenario can.
const LONGEST: &str = "8760h";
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
    /// The plan of the last step, or that which the session began with.
    plan: Plan,
    run: Option<Suspended>,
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
    fn of(diagnostic: &Diagnostic, is_unmet: bool) -> StepError {
        let Diagnostic { message, label, hint, .. } = diagnostic;
        let hint = hint.as_deref().map_or_else(String::new, |hint| format!(" ({hint})"));
        StepError { message: format!("{message}: {label}{hint}").replace('\n', " "), is_unmet }
    }
}

impl<'a> LiveSession<'a> {
    /// Begins a session with a scenario, whose steps are done at once.
    ///
    /// # Errors
    /// If something is wrong with the scenario, or with how its steps end.
    pub fn begin(file: &ScenarioFile, load: Load<'a>) -> Result<LiveSession<'a>, Box<Rejected>> {
        let above = ScenarioFile { limit: Some(Located::new(LONGEST.to_owned())), ..file.clone() };
        let plan = load(&text(&above))?;
        let options = Options { without_logs: true, ..Options::default() };
        let mut silence = Silence;
        let mut runner = Runner::new(&plan, &options, &mut silence);
        let outcome = runner.go_through_script().and_then(|()| match plan.recording.last() {
            Some(last) => runner.advance(last.at.max(runner.stage.now())),
            None => Ok(()),
        });
        let rejected = match outcome {
            Err(Halt::Failed(_, why)) => Some(why),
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
        Ok(LiveSession {
            load,
            above,
            plan,
            run,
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

    fn run(&self) -> &Suspended {
        // It is away only while `with_runner` works.
        self.run.as_ref().expect("the run is here between two calls")
    }

    /// The virtual time.
    #[must_use]
    pub fn now(&self) -> Time {
        self.run().stage.now()
    }

    /// When something happens next by itself.
    #[must_use]
    pub fn next_event(&self) -> Option<Time> {
        self.run().stage.next_event()
    }

    /// What a node's process does.
    #[must_use]
    pub fn status(&self, node: NodeNo) -> ProcessStatus {
        self.run().stage.world.status(node)
    }

    /// Whether a node's machine has power.
    #[must_use]
    pub fn has_power(&self, node: NodeNo) -> bool {
        self.run().stage.world.has_power(node)
    }

    /// Whether anything answers to what clients send to a node's machine: it has power, and the network is whole.
    #[must_use]
    pub fn is_reachable(&self, node: NodeNo) -> bool {
        let world = &self.run().stage.world;
        let is_cut = |from, to| world.graph().between(from, to).cut;
        let is_cut_off =
            is_cut(Site::Clients, Site::Node(node)) || is_cut(Site::Node(node), Site::Clients);
        world.has_power(node) && !is_cut_off
    }

    fn with_runner<T>(&mut self, sink: &mut dyn Sink, act: impl FnOnce(&mut Runner<'_>) -> T) -> T {
        let options = Options { without_logs: true, ..Options::default() };
        // Only this function takes it, and puts it back before it returns.
        let run = self.run.take().expect("the run is here between two calls");
        let mut runner = run.resume(&self.plan, &options, sink);
        let outcome = act(&mut runner);
        self.run = Some(runner.suspend());
        outcome
    }

    /// The stage, if nothing else has to be done when time passes: no step is under way beside it.
    fn stage_alone(&mut self) -> Option<&mut Stage> {
        let run = self.run.as_mut()?;
        (run.background.is_none() && run.beside.is_empty()).then_some(&mut run.stage)
    }

    /// Lets time pass until `until`.
    pub fn pass(&mut self, until: Time) {
        if let Some(stage) = self.stage_alone() {
            // There is no budget of events that could be spent.
            let _ = stage.run_until(until);
            return;
        }
        // Nothing in it can end a run but its limit, which is far away.
        let _ = self.with_runner(&mut Silence, |runner| runner.advance(until));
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
        self.run.as_mut().and_then(|run| run.stage.external.take())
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
        self.run.as_mut().and_then(|run| run.stage.world.remote_news())
    }

    /// The id that a real server has in the cluster, if it has said anything there.
    #[must_use]
    pub fn id_of_server(&self, node: NodeNo) -> Option<NodeId> {
        let world = &self.run().stage.world;
        world.remote_name(node).map(|name| world.ids().id(name))
    }

    /// A number for a client that is new.
    pub fn new_client(&mut self) -> u32 {
        self.next_client += 1;
        self.next_client - 1
    }

    /// Steps and clients never act at the same time: a scenario could not say which was first.
    fn take_turns(&mut self, actor: Actor) {
        let now = self.now();
        if self.acted.is_some_and(|(at, last)| at == now && last != actor) {
            self.pass(now + Span(1));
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
        let link = self.run().stage.world.next_remote_link();
        self.act_from_outside(ExternalAct::Server(link, RemoteAct::Connect(from, to)));
        link
    }

    fn act_from_outside(&mut self, act: ExternalAct) {
        let now = self.now();
        if let Some(recording) = &mut self.recording {
            let has_room = recording.len() + act.bytes() <= RECORDED_BYTES_MAX;
            if has_room {
                recording::write_line(now, &act, recording);
            } else {
                self.recording = None;
            }
        }
        if let Some(run) = &mut self.run {
            // There is no budget of events that could be spent.
            let _ = run.stage.act_from_outside(act);
        }
    }

    /// Does a step of a scenario.
    ///
    /// # Errors
    /// If it is not understood, cannot be done, or expects something that is not so.
    pub fn step(&mut self, line: &str) -> Result<StepResult, StepError> {
        let plan = self.plan_of(line)?;
        let mistake = |text: &str| StepError { message: text.to_owned(), is_unmet: false };
        let step = plan.steps.last().cloned().ok_or_else(|| mistake("no step"))?;
        if step.at.is_some() {
            return Err(mistake("a step is done at once here: leave its time out"));
        }
        self.take_turns(Actor::Step);
        let begin = self.now();
        self.plan = plan;
        let mut printed = PrintedText::default();
        let number = self.number;
        let outcome = self.with_runner(&mut printed, |runner| {
            runner.span = step.span.clone();
            let step = if step.has_names { runner.resolved(&step)? } else { step.clone() };
            runner.step(number, &step)
        });
        self.acted = Some((self.now(), Actor::Step));
        let error = match outcome {
            Ok(()) => None,
            Err(Halt::Failed(ending, why)) => {
                let is_unmet = matches!(ending, Ending::Unexpected | Ending::InVain);
                Some(StepError::of(&why, is_unmet))
            }
            Err(_) => Some(mistake("the session has reached its end")),
        };
        if error.as_ref().is_none_or(|error| error.is_unmet) {
            self.number += u64::from(!step.step.is_question());
            self.done.push(DoneStep {
                at: begin,
                line: line.to_owned(),
                is_unmet: error.is_some(),
            });
        }
        match error {
            Some(error) => Err(error),
            None => Ok(StepResult { output: printed.text, took: self.now().since(begin) }),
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
            _ => Err(StepError { message: "this is no condition".to_owned(), is_unmet: false }),
        }
    }

    /// Whether a condition is met now.
    #[must_use]
    pub fn is_so(&self, SessionCondition(plan): &SessionCondition) -> bool {
        let world = &self.run().stage.world;
        match plan.steps.last().map(|step| &step.step) {
            Some(Step::Expect(condition)) => super::holds(plan, condition, "", world),
            Some(Step::ExpectReply(inquiry)) => super::would_answer(plan, inquiry, world),
            _ => false,
        }
    }

    /// A plan that ends with this step, behind those that name something in it.
    fn plan_of(&self, line: &str) -> Result<Plan, StepError> {
        let own = self.above.script.value.steps.iter().filter_map(|step| match &step.value {
            ScriptStep::Line(line) => Some(line),
            ScriptStep::Repeat(_) => None,
        });
        let lines = own.chain(self.done.iter().map(|step| &step.line));
        let steps = lines.filter(|line| prepares_others(line)).cloned().chain([line.to_owned()]);
        let steps = steps.collect();
        self.load(&self.with_steps(steps))
    }

    fn with_steps(&self, steps: Vec<String>) -> ScenarioFile {
        let steps = steps.into_iter().map(|line| Located::new(ScriptStep::Line(line))).collect();
        // A session may end before a fault has done anything.
        let script = Located::new(ScriptTable { strict: Some(Located::new(false)), steps });
        ScenarioFile { script, recording: None, ..self.above.clone() }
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
        let mistake = || StepError { message: too_long.to_owned(), is_unmet: false };
        let mut file = self.file(true, |_, step| !step.is_unmet).ok_or_else(mistake)?;
        let then = then.map(|line| Located::new(ScriptStep::Line(line.to_owned())));
        file.script.value.steps.extend(then);
        self.load(&file)
    }

    fn load(&self, file: &ScenarioFile) -> Result<Plan, StepError> {
        (self.load)(&text(file)).map_err(|rejected| match rejected.diagnostics.last() {
            Some(mistake) => StepError::of(mistake, false),
            None => StepError { message: "not understood".to_owned(), is_unmet: false },
        })
    }

    fn file(
        &self,
        with_clients: bool,
        keeps: impl Fn(usize, &DoneStep) -> bool,
    ) -> Option<ScenarioFile> {
        let steps = self.done.iter().enumerate().filter(|(place, step)| keeps(*place, step));
        let steps = steps.map(|(_, step)| format!("{}{}", time_of(step.at), step.line));
        let end = format!("{}# the end of the session", time_of(self.now()));
        let mut file = self.with_steps(steps.chain([end]).collect());
        let own = self.above.script.value.steps.iter().cloned();
        file.script.value.steps.splice(0..0, own);
        let lasted = self.now().since(Time::ZERO);
        let limit = format!("{}s", (lasted + USUAL_LIMIT).as_micros() / 1_000_000);
        file.limit = (lasted > USUAL_LIMIT).then(|| Located::new(limit));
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
        self.run().stage.world.fingerprint()
    }
}

/// What stands in front of a step that is done then.
fn time_of(at: Time) -> String {
    format!("at +{}.{:06}s ", at.0 / 1_000_000, at.0 % 1_000_000)
}

/// Whether a later step may name what this one gives a name or an address to, or ask a node that this one starts.
fn prepares_others(line: &str) -> bool {
    let mut words = line.split_whitespace();
    matches!(words.next(), Some("let" | "move" | "start" | "restart"))
        || words.any(|word| word == "at")
}

fn text(file: &ScenarioFile) -> String {
    // No directive is given twice in what was read from a file.
    file.to_toml().unwrap_or_default()
}

/// Keeps what programs print.
#[derive(Debug, Default)]
struct PrintedText {
    text: String,
}

impl Sink for PrintedText {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let What::Output(_, _, text) = &record.what {
            self.text.push_str(text);
        }
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::codec::bus;
    use crate::id::{Endpoint, Ids};
    use crate::node::wire::flags::Flags;
    use crate::node::wire::packet::{MessageType, PacketPool};
    use crate::resp::args;
    use crate::runner;
    use crate::scenario;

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
        scenario::load("session", text.as_bytes(), &[])
    }

    fn begin() -> LiveSession<'static> {
        let file = scenario::parse("session", CLUSTER.as_bytes(), &[]).unwrap();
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
        assert!(heard.contains(&ClientEvent::Reply(crate::resp::Reply::ok())), "{heard:?}");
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
        let file = scenario::parse("session", text.as_bytes(), &[]).unwrap();
        let mut session = LiveSession::begin(&file, &read).unwrap();
        assert!(session.step("expect 7206 knows 1").is_err(), "it was never started");
        for line in ["start 7206", "expect 7206 knows 1", "kill 7206", "start 7206"] {
            let outcome = session.step(line);
            assert!(outcome.is_ok(), "{line}: {outcome:?}");
        }
        assert_eq!(session.holds("7206 state fail"), Ok(true));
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
        let file = scenario::parse("session", text.as_bytes(), &[]).unwrap();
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
