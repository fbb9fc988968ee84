//! Interactive sessions: open-ended runs whose steps arrive one at a time.
//!
//! The caller advances time between steps, and external clients can connect. A session can be
//! exported as a scenario that replays it exactly.

mod action_log;
mod export;
mod log_files;
mod network;
mod references;
pub(crate) mod step;
mod wait;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

pub use step::ResolvedStep;
pub use wait::{PendingWait, SessionWait, WaitProgress};

use crate::differences;
use crate::failed_step::FailedStep;
use crate::halt::{Halt, RunResult};
use crate::interpreter::WatchedCondition;
use crate::log_files::LogFiles;
use crate::options::Options;
use crate::record::{Silence, Sink};
use crate::session::action_log::ActionLog;
use crate::session::export::{ExecutedStep, seconds};
use crate::simulator::view::WorldView;
use crate::simulator::{Runner, SuspendedRun};
use sim_core::{Args, NodeId, Span, Time};
use sim_engine::{
    ClientAction, ClientEvent, ExternalAction, NodeNo, Observer, ProcessStatus, RecordedAction,
    RemoteAction, RemoteEvent, RemoteLink, Simulation, World,
};
use sim_node::KnownDifference;
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::plan::{ExtraStep, Plan, ScriptBuilder};
use sim_scenario::step::{CliRunMode, Command, Operation, Sequence, Step, StepKind};
use sim_scenario::template::BoundValue;
use sim_scenario::words::Line;
use sim_scenario::{Located, ScenarioFile};

/// The maximum length of a session, which equals the maximum time limit of a scenario.
const MAX_DURATION: Span = Span::secs(8_760 * 3_600);

/// Loads a scenario from its text, including the files that it references.
type LoadScenarioFn<'a> = &'a dyn Fn(&str) -> Result<Plan, Box<Rejected>>;

/// A simulated cluster that is driven interactively by steps and external clients.
pub struct LiveSession<'a> {
    load: LoadScenarioFn<'a>,
    /// The scenario that the session started with.
    base: ScenarioFile,
    /// The context for parsing the next step. This plan keeps only the steps that later ones may
    /// depend on.
    context: Plan,
    /// The plan of the most recent step, or the initial plan.
    plan: Plan,
    /// The state of the run between steps, or `None` while a `RunningStep` owns it.
    run: Option<SuspendedRun>,
    /// While a step is running, `swap_simulation` temporarily moves its `Simulation` here so that the session
    /// can access it. At other times, this is `None` or an empty placeholder.
    borrowed_simulation: Option<Simulation>,
    /// True if the last step was interrupted halfway, so the session cannot continue.
    is_interrupted: bool,
    /// The known differences that `take_differences` has returned.
    reported_differences: Vec<KnownDifference>,
    /// The executed steps, with their start times.
    executed_steps: Vec<ExecutedStep>,
    /// The number of the next step, which seeds its random choices.
    next_step_number: u64,
    /// The recorded actions of external clients.
    recording: ActionLog,
    log_files: Rc<RefCell<LogFiles>>,
    /// A copy of the script's variables, which remains available while a step owns the run.
    variables: BTreeMap<String, BoundValue>,
    next_client: u32,
    /// The time and source of the most recent action.
    last_action: Option<(Time, Actor)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Actor {
    Client,
    Step,
}

/// A parsed condition. It is stored as a plan whose last step is an `expect` for that condition.
#[derive(Debug)]
pub struct SessionCondition(Plan);

/// The result of a successful step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepResult {
    /// The output of the programs that the step ran.
    pub output: String,
    pub elapsed: Span,
}

/// An invalid or failed step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct StepError {
    pub message: String,
    pub kind: StepErrorKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepErrorKind {
    /// The step is invalid, cannot be executed, or was interrupted.
    Invalid,
    /// The step ran, but its expectation failed or its wait timed out.
    Unmet,
    /// The deadline of a step that asserts nothing has expired.
    TimedOut,
}

impl StepResult {
    /// Adds the result of the next step of a sequence.
    pub fn append(&mut self, next: &StepResult) {
        self.output.push_str(&next.output);
        self.elapsed = self.elapsed + next.elapsed;
    }
}

impl StepError {
    fn invalid(message: &str) -> StepError {
        StepError { message: message.to_owned(), kind: StepErrorKind::Invalid }
    }

    fn of(diagnostic: &Diagnostic, kind: StepErrorKind) -> StepError {
        let Diagnostic { message, label, hint, .. } = diagnostic;
        let hint = hint.as_deref().map_or_else(String::new, |hint| format!(" ({hint})"));
        StepError { message: format!("{message}: {label}{hint}").replace('\n', " "), kind }
    }
}

impl From<Box<Rejected>> for StepError {
    fn from(rejected: Box<Rejected>) -> StepError {
        let last = rejected.diagnostics.last();
        last.map_or_else(
            || StepError::invalid("invalid step"),
            |error| StepError::of(error, StepErrorKind::Invalid),
        )
    }
}

impl<'a> LiveSession<'a> {
    /// Loads a scenario as [`LiveSession::begin`] does, without running it.
    ///
    /// # Errors
    /// Returns an error if the scenario is invalid.
    pub fn check(file: &ScenarioFile, load: LoadScenarioFn<'_>) -> Result<Plan, Box<Rejected>> {
        load(&text(&without_limit(file)))
    }

    /// Starts a session by running a scenario's script to its end.
    ///
    /// # Errors
    /// Returns an error if the scenario is invalid or one of its steps fails.
    pub fn begin(
        file: &ScenarioFile,
        load: LoadScenarioFn<'a>,
    ) -> Result<LiveSession<'a>, Box<Rejected>> {
        // Keep the script's own time limit, so that a step that hangs fails just as it does in
        // `sim run`. If the limit is too short for the script to load, retry without it.
        let plan = load(&text(file)).or_else(|_| load(&text(&without_limit(file))))?;
        if plan.has_dependent_lines() {
            // The session adds steps to the script, which must neither get automatic waits nor be read
            // by the script's shell.
            return LiveSession::begin(&sim_scenario::with_explicit_waits(file, &plan), load);
        }
        let base = without_limit(file);

        let options = Options { without_logs: true, ..Options::default() };
        let mut null_sink = Silence;
        let mut runner = Runner::new(&plan, &options, &mut null_sink);
        let log_files = Rc::new(RefCell::new(LogFiles::default()));
        runner.simulation.world.observe(Box::new(Rc::clone(&log_files)));
        runner.script.enable_outcomes();

        let failure = match run_script_and_recording(&mut runner, &plan.recording) {
            Ok(()) | Err(Halt::Cancelled) => None,
            Err(Halt::Failed(_, diagnostic)) => Some(diagnostic),
            Err(Halt::TimeLimit) => Some(runner.script.limit_reached(&plan)),
        };
        runner.logs.borrow_mut().session_files = Some(Rc::clone(&log_files));
        let run = runner.suspend();
        if let Some(failure) = failure {
            return Err(Box::new(Rejected { source: plan.source, diagnostics: vec![failure] }));
        }

        // The session's steps and clients continue where those of the script end.
        let next_step_number =
            plan.steps.iter().filter(|step| !step.step.is_assertion()).count() as u64;
        let next_client = first_unused_client(&plan.recording);
        let variables = run.script.variables.clone();

        // New steps are parsed after the earlier ones that they may depend on, such as `let`.
        let mut context = load(&text(&lenient_copy(&base)))?;
        context.steps.retain(|step| affects_parsing(&step.step));

        Ok(LiveSession {
            load,
            base,
            context,
            plan,
            run: Some(run),
            borrowed_simulation: None,
            is_interrupted: false,
            reported_differences: Vec::new(),
            executed_steps: Vec::new(),
            next_step_number,
            recording: ActionLog::default(),
            log_files,
            variables,
            next_client,
            last_action: None,
        })
    }

    /// Returns the steps that have failed since the last call. A manual failover fails some time after
    /// its step, when it times out.
    pub fn take_failed_steps(&mut self) -> Vec<FailedStep> {
        if self.run.as_ref().is_some_and(|run| run.script.awaits_failover()) {
            self.with_runner(&mut Silence, |runner| runner.interpreter().poll_failovers());
        }
        self.run.as_mut().map(|run| run.script.take_failed_steps()).unwrap_or_default()
    }

    /// Returns the known differences from real servers that have come to matter since the last call.
    pub fn take_differences(&mut self) -> Vec<KnownDifference> {
        let Some(run) = &self.run else { return Vec::new() };
        let world = &run.simulation.world;
        let has_power_failure = || self.plan.roster.all().any(|node| !world.has_power(node));

        let mut new = world.known_differences().to_vec();
        new.retain(|difference| {
            !self.reported_differences.contains(difference)
                && differences::is_relevant(&self.plan, *difference, has_power_failure)
        });
        self.reported_differences.extend(&new);
        new
    }

    /// Returns the plan that describes the session's nodes.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    fn simulation(&self) -> &Simulation {
        if let Some(run) = &self.run {
            return &run.simulation;
        }
        self.borrowed_simulation
            .as_ref()
            .expect("a running step lends its stage before the session is used")
    }

    fn simulation_mut(&mut self) -> &mut Simulation {
        if let Some(run) = &mut self.run {
            return &mut run.simulation;
        }
        self.borrowed_simulation
            .as_mut()
            .expect("a running step lends its stage before the session is used")
    }

    #[must_use]
    pub fn world(&self) -> &World {
        &self.simulation().world
    }

    /// Registers an observer for the rest of the session.
    pub fn observe(&mut self, observer: Box<dyn Observer>) {
        self.simulation_mut().world.observe(observer);
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.simulation().now()
    }

    /// Returns the time of the next scheduled event.
    #[must_use]
    pub fn next_event(&self) -> Option<Time> {
        let timer = self.run.as_ref().map(|run| run.script.next_timer());
        let timer = timer.filter(|&due| due != sim_engine::NEVER);
        self.simulation().next_event().into_iter().chain(timer).min()
    }

    #[must_use]
    pub fn status(&self, node: NodeNo) -> ProcessStatus {
        self.simulation().world.status(node)
    }

    /// Returns true if a node's address is silent because its container has stopped.
    #[must_use]
    pub fn is_stopped_container(&self, node: NodeNo) -> bool {
        self.run.as_ref().is_some_and(|run| run.script.timers.supervision.has_lost_address(node))
    }

    #[must_use]
    pub fn has_power(&self, node: NodeNo) -> bool {
        self.simulation().world.has_power(node)
    }

    fn with_runner<T>(
        &mut self,
        sink: &mut dyn Sink,
        action: impl FnOnce(&mut Runner<'_>) -> T,
    ) -> T {
        let options = Options { without_logs: true, ..Options::default() };
        let run = self.run.take().expect("the session owns its run between steps");
        let mut runner = run.resume(&self.plan, &options, sink);
        let outcome = action(&mut runner);
        self.run = Some(runner.suspend());
        outcome
    }

    /// Returns the `Simulation` if no timer or redis-cli process is pending. In that case, time can be
    /// advanced without a `Runner`.
    fn idle_simulation(&mut self) -> Option<&mut Simulation> {
        let run = self.run.as_mut()?;
        run.is_idle().then_some(&mut run.simulation)
    }

    /// Advances virtual time to `until`.
    pub fn advance_to(&mut self, until: Time) {
        if let Some(simulation) = self.idle_simulation() {
            // No event budget is set, so this cannot fail.
            let _ = simulation.run_until(until);
            return;
        }
        // This can only fail at the time limit, which is one year for a session.
        let _ = self.with_runner(&mut Silence, |runner| runner.advance_to(until));
    }

    /// Advances time until `times` events are queued for external clients or `until` is reached.
    pub fn advance_until_client_events(&mut self, times: usize, until: Time) {
        if let Some(simulation) = self.idle_simulation() {
            // No event budget is set, so this cannot fail.
            let _ = simulation.run_until_external_events(times, until);
            return;
        }
        let _ = self.with_runner(&mut Silence, |runner| {
            runner.advance_until(until, |simulation| simulation.external.event_count() >= times)
        });
    }

    /// Takes the next queued event for an external client.
    pub fn take_client_event(&mut self) -> Option<(u32, ClientEvent)> {
        self.simulation_mut().external.take()
    }

    /// Starts queueing events for external clients until they are
    /// [taken](LiveSession::take_client_event).
    pub fn queue_client_events(&mut self) {
        if let Some(run) = &mut self.run {
            run.simulation.external.collect_events();
            run.simulation.world.collect_remote_events();
        }
    }

    /// Takes the next bus event for a real server that has joined the simulated cluster.
    pub fn take_server_event(&mut self) -> Option<(RemoteLink, RemoteEvent)> {
        self.simulation_mut().world.take_remote_event()
    }

    #[must_use]
    pub fn id_of_server(&self, node: NodeNo) -> Option<NodeId> {
        let world = &self.simulation().world;
        world.remote_name(node).map(|name| world.ids().id(name))
    }

    pub fn new_client(&mut self) -> u32 {
        self.next_client += 1;
        self.next_client - 1
    }

    /// Ensures that a step and a client action never happen in the same microsecond. An exported
    /// scenario would have no way to record their order.
    fn switch_actor(&mut self, actor: Actor) {
        if self.is_in_step() {
            return;
        }
        let now = self.now();
        if self.last_action.is_some_and(|(at, last)| at == now && last != actor) {
            self.advance_to(now + Span(1));
        } else if actor == Actor::Step {
            // A wait can end while other events are still due in the same microsecond. A replay
            // executes those events before the next step, so do the same here.
            self.advance_to(now);
        }
        self.last_action = Some((self.now(), actor));
    }

    /// Applies an external client's action.
    pub fn apply_client_action(&mut self, client: u32, action: ClientAction) {
        self.switch_actor(Actor::Client);
        self.apply_external_action(ExternalAction::Client(client, action));
    }

    /// Prepares for commands that a client is about to send. This only affects speed.
    pub fn prefetch(&self, client: u32, commands: &[Args]) {
        let simulation = self.simulation();
        simulation.external.prefetch(&simulation.world, client, commands);
    }

    /// Applies a real server's action on one of its bus links.
    pub fn apply_server_action(&mut self, link: RemoteLink, action: RemoteAction) {
        self.switch_actor(Actor::Client);
        self.apply_external_action(ExternalAction::Server(link, action));
    }

    /// Opens a bus link from the real server at `from` to a simulated node.
    pub fn connect_as_server(&mut self, from: SocketAddr, to: SocketAddr) -> RemoteLink {
        self.switch_actor(Actor::Client);
        // Run any events that are still due at the current time first, because they may also open
        // links.
        self.advance_to(self.now());
        let link = self.simulation().world.next_remote_link();
        self.apply_external_action(ExternalAction::Server(link, RemoteAction::Connect(from, to)));
        link
    }

    fn apply_external_action(&mut self, action: ExternalAction) {
        let at = if self.is_in_step() { self.now() + Span(1) } else { self.now() };
        self.recording.push(at, &action);
        match &mut self.run {
            // No event budget is set, so this cannot fail.
            Some(run) => drop(run.simulation.apply_external(action)),
            None => self.simulation_mut().external.enqueue(RecordedAction { at, action }),
        }
    }

    /// Parses a condition and returns whether it currently holds.
    ///
    /// # Errors
    /// Returns an error if the text is not a valid condition.
    pub fn holds(&mut self, condition: &str) -> Result<bool, StepError> {
        Ok(self.evaluate(&self.condition(condition)?))
    }

    /// Parses a condition for repeated evaluation.
    ///
    /// # Errors
    /// Returns an error if the text is not a valid condition.
    fn condition(&self, text: &str) -> Result<SessionCondition, StepError> {
        let mut plan = self.plan_of(&self.with_node_names(&format!("expect {text}"))?)?;
        if let Some(step) = plan.steps.pop() {
            if step.duration.is_some() {
                return Err(StepError::invalid("`for DURATION` only works in an `expect` step"));
            }
            plan.steps.push(self.with_variables(&plan, step)?);
        }
        match plan.steps.last().map(|step| &step.step) {
            Some(Step::Expect(_) | Step::ExpectReply(_)) => Ok(SessionCondition(plan)),
            _ => Err(StepError::invalid("not a valid condition")),
        }
    }

    #[must_use]
    fn evaluate(&self, SessionCondition(plan): &SessionCondition) -> bool {
        let world = &self.simulation().world;
        match plan.steps.last().map(|step| &step.step) {
            Some(Step::Expect(condition)) => {
                WatchedCondition::new(plan, condition).holds(&WorldView(world))
            }
            Some(Step::ExpectReply(query)) => {
                crate::simulator::query::query_would_pass(plan, query, world)
            }
            _ => false,
        }
    }

    /// Splits a line such as `kill 7002, restart` into its steps. A sequence is validated as a whole,
    /// so that a typo does not leave it half executed.
    ///
    /// # Errors
    /// Returns an error if the line is a loop or an invalid sequence.
    pub fn split_steps(&self, line: &str) -> Result<Vec<String>, StepError> {
        let sequence = Sequence::split_with_names(Line::detached(line), &self.plan.roster)
            .map_err(references::invalid)?;
        if sequence.rounds.is_some() {
            return Err(StepError::invalid("`repeat` only works in a scenario file"));
        }
        if sequence.steps.len() == 1 {
            return Ok(vec![line.to_owned()]);
        }

        // References are resolved now, because `master of key a` is another node after a failover.
        let mut validator = ScriptBuilder::new(self.context.clone());
        let mut lines = Vec::new();
        for step in &sequence.steps {
            let line = self.with_node_names(&step.text)?;
            validator.parse(&[ExtraStep { source_name: "the step", text: &line }]);
            lines.push(line);
        }
        validator.finish()?;
        Ok(lines)
    }

    /// Parses a step, and returns a plan that ends with it.
    fn plan_of(&self, line: &str) -> Result<Plan, StepError> {
        if self.split_steps(line)?.len() > 1 {
            return Err(StepError::invalid("expected a single step or condition, not a sequence"));
        }
        let mut script = ScriptBuilder::new(self.context.clone());
        script.parse(&[ExtraStep { source_name: "the step", text: line }]);
        Ok(script.finish()?)
    }

    /// Returns the fingerprint of the session so far.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.simulation().world.fingerprint()
    }

    /// Returns the unmodelled features that clients have requested in this session.
    #[must_use]
    pub fn unmodelled_features(&self) -> &sim_node::UnmodelledRequests {
        self.simulation().world.unmodelled()
    }
}

/// Runs the initial script, lifts its time limit, and replays the rest of its recording.
fn run_script_and_recording(runner: &mut Runner<'_>, recording: &[RecordedAction]) -> RunResult {
    runner.start_and_run_script()?;
    runner.script.time_limit = Time::ZERO + MAX_DURATION;
    if !recording.is_empty() {
        runner.advance_to(
            runner.simulation.external.last_action_at().unwrap_or(runner.simulation.now()),
        )?;
    }
    // The actions of live clients are not delayed.
    runner.simulation.external.resume(Span::ZERO);
    Ok(())
}

fn first_unused_client(recording: &[RecordedAction]) -> u32 {
    let clients = recording.iter().filter_map(|recorded| match recorded.action {
        ExternalAction::Client(client, _) => Some(client),
        ExternalAction::Server(..) => None,
    });
    clients.max().unwrap_or(0) + 1
}

/// Returns true if later steps may depend on this one. That is the case if it defines a variable or
/// an address, starts or stops a node, or starts a listener, a workload or a background redis-cli.
pub(super) fn affects_parsing(step: &Step) -> bool {
    let assigns_address = step.moves().next().is_some();
    if assigns_address {
        return true;
    }

    match step {
        Step::Command(Command::RedisCli(cli)) => {
            let may_stop_node =
                matches!(step.kind(), StepKind::Fault | StepKind::Operation(Operation::Stop));
            may_stop_node || cli.mode == CliRunMode::Background
        }
        Step::Let(..)
        | Step::WaitForCli(_)
        | Step::Pods(_)
        | Step::Process(..)
        | Step::Command(Command::Server(_) | Command::Password(_))
        | Step::Subscribe(_)
        | Step::StartWorkload(_)
        | Step::StopWorkload(_) => true,
        _ => false,
    }
}

/// Returns a copy of the scenario with the recording removed and strict mode disabled. Strict mode
/// is unsuitable because a session may end before a fault has had any effect.
fn lenient_copy(file: &ScenarioFile) -> ScenarioFile {
    let mut file = ScenarioFile { recording: None, ..file.clone() };
    file.script.value.strict = Some(Located::new(false));
    file
}

fn without_limit(file: &ScenarioFile) -> ScenarioFile {
    ScenarioFile { limit: Some(Located::new(seconds(Time::ZERO + MAX_DURATION))), ..file.clone() }
}

fn text(file: &ScenarioFile) -> String {
    // Serialisation only fails on duplicate directives, which a parsed file cannot contain.
    file.to_toml().unwrap_or_default()
}

#[cfg(test)]
mod tests;
