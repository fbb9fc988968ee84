//! Runs a script without faults, and notes the points at which they are to be injected.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::base::layout::{ClusterState, Layout};
use crate::exhaustive::survival::SMALL_CLUSTER;
use crate::exposure::procedure::Procedure;
use crate::exposure::requests::{self, Request};
use crate::trial::checkpoint::Checkpoint;
use sim_engine::admin::tools::CliId;
use sim_engine::network::NodeNo;
use sim_engine::stage::Simulation;
use sim_engine::world::World;
use sim_runner::runner::Sampler;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::roster::NodeDirectory;
use sim_scenario::step::{CliRunMode, Command, Operation, Step, StepKind};
use sim_store::time::{Span, Time};

/// How long the survey goes on after the last step. It covers the delay of a diskless sync.
pub(super) const AFTER_SCRIPT: Span = Span::secs(15);
/// The time from a point to its first [recheck](Targets::Exposed), and the factor for the next.
const FIRST_RECHECK: Span = Span::millis(50);
const RECHECK_FACTOR: u64 = 4;

#[derive(Default)]
pub(super) struct Survey {
    pub(super) stops: Vec<Stop>,
    /// In the order of the script.
    pub(super) points: Vec<Point>,
    /// The step that has failed, and so has ended the survey.
    pub(super) failed_step: Option<usize>,
    /// The steps that should have points within them, but could not be run in a form that allows it.
    pub(super) closed_steps: Vec<usize>,
}

/// A way to end the script early.
pub(super) struct Stop {
    /// The number of steps that run as written.
    pub(super) steps: usize,
    /// The lines that begin the next step without waiting for its end. They may be none.
    pub(super) launch: Vec<String>,
    /// Whether the step that these lines begin goes on after them.
    is_running: bool,
}

pub(super) struct Point {
    pub(super) stop: usize,
    /// The step during or after which the point lies.
    pub(super) step: usize,
    pub(super) at: Time,
    /// The time since the stop.
    pub(super) delay: Span,
    /// The time that the running command still needs without a fault.
    pub(super) remaining: Span,
    pub(super) state: ClusterState,
    pub(super) targets: Targets,
    /// The nodes whose loss may have another result here than at the point before.
    concerned: Targets,
}

/// The domains to lose at a point, besides those whose loss was fatal at the one before.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Targets {
    All,
    /// The domains that have any of these nodes.
    Nodes(Vec<NodeNo>),
    /// No others. The point finds the end of a window that gossip or a timer closes.
    Exposed,
}

impl Point {
    pub(super) fn concerns(&self, domain: &[NodeNo]) -> bool {
        self.concerned.includes(domain)
    }

    /// Takes a run from the point's stop, or from an earlier point of that stop, to this one.
    pub(super) fn reach(&self, plan: &Plan, run: Checkpoint) -> Option<Checkpoint> {
        // Even a wait of no length would run the events that are due now.
        if self.delay == Span::ZERO { Some(run) } else { run.wait_until(plan, self.at, None) }
    }
}

impl Targets {
    /// Returns true if a domain with these nodes is a target.
    pub(super) fn includes(&self, domain: &[NodeNo]) -> bool {
        match self {
            Targets::All => true,
            Targets::Nodes(nodes) => nodes.iter().any(|node| domain.contains(node)),
            Targets::Exposed => false,
        }
    }

    fn union(self, other: Targets) -> Targets {
        match (self, other) {
            (Targets::Nodes(some), Targets::Nodes(others)) => {
                Targets::Nodes([some, others].concat())
            }
            (Targets::Exposed, targets) | (targets, Targets::Exposed) => targets,
            _ => Targets::All,
        }
    }
}

impl Stop {
    fn after(steps: usize) -> Stop {
        Stop { steps, launch: Vec::new(), is_running: false }
    }

    pub(super) fn planned_steps(&self) -> usize {
        self.steps + usize::from(!self.launch.is_empty())
    }

    /// Forks a run that has executed the steps before this stop, and takes it to the stop.
    pub(super) fn reach(
        &self,
        procedure: &Procedure<'_>,
        trunk: &Checkpoint,
    ) -> Option<Checkpoint> {
        if self.launch.is_empty() {
            return Some(trunk.fork());
        }
        let plan = procedure.plan_until(self)?;
        trunk.fork().run_to(&plan, self.planned_steps())
    }
}

/// Returns `None` if the run of the script cannot be forked.
pub(super) fn survey(procedure: &Procedure<'_>) -> Option<Survey> {
    let plan = &procedure.plan;
    let first = plan.steps.iter().position(|planned| planned.step.kind().changes_cluster())?;
    let mut trunk = Checkpoint::start(plan)?.run_to(plan, first)?;
    let layout = Layout::of(trunk.world(), &plan.roster);
    let mut surveyor = Surveyor { procedure, survey: Survey::default(), layout, recheck: None };

    for index in first..plan.steps.len() {
        let before = trunk.fork();
        let Some(after) = trunk.run_to(plan, index + 1) else {
            surveyor.survey.failed_step = Some(index);
            return Some(surveyor.survey);
        };
        trunk = after;
        surveyor.look_into_step(index, &before, trunk.world().now());
        surveyor.look_after_step(index, &trunk);
    }

    let end = trunk.world().now() + AFTER_SCRIPT;
    surveyor.watch(Stop::after(plan.steps.len()), plan.steps.len() - 1, &trunk, end);
    Some(surveyor.survey)
}

struct Surveyor<'a> {
    procedure: &'a Procedure<'a>,
    survey: Survey,
    /// The layout at the last point.
    layout: Layout,
    /// The time of the last change, and the delay from there to the next recheck.
    recheck: Option<(Time, Span)>,
}

impl Surveyor<'_> {
    /// Adds the points within the step at `index`, which runs from `before` until `end`.
    fn look_into_step(&mut self, index: usize, before: &Checkpoint, end: Time) {
        let planned = &self.procedure.plan.steps[index];
        if planned.is_waiting_step() && !planned.step.kind().changes_cluster() {
            return self.watch(Stop::after(index), index, before, end);
        }
        if let Some(launch) = launch_lines(planned) {
            return self.watch(Stop { steps: index, launch, is_running: true }, index, before, end);
        }

        // The operator can stop after any line of a session.
        let Step::Command(Command::RedisCli(cli)) = &planned.step else { return };
        if !cli.is_session() || planned.after.is_some() {
            return;
        }
        let stop_after = |count| Stop {
            steps: index,
            launch: with_first_inputs(planned, count).unrolled_lines(),
            is_running: false,
        };
        for (count, line) in (1..cli.stdin.len()).zip(&cli.stdin) {
            if StepKind::of_command(&line.words()).changes_cluster() {
                match stop_after(count).reach(self.procedure, before) {
                    Some(run) => self.add_stop_with_point(stop_after(count), index, &run),
                    None => self.survey.closed_steps.push(index),
                }
            }
            if cli.stdin[count].follows_auto_wait
                && let Some(next) = stop_after(count + 1).reach(self.procedure, before)
            {
                self.watch(stop_after(count), index, before, next.world().now());
            }
        }
    }

    fn look_after_step(&mut self, index: usize, after: &Checkpoint) {
        let Plan { steps, roster: directory, .. } = &self.procedure.plan;
        let has_changed = Layout::of(after.world(), directory) != self.layout;
        if has_changed || steps[index].step.kind().changes_cluster() {
            self.add_stop_with_point(Stop::after(index + 1), index, after);
        }
    }

    fn add_stop_with_point(&mut self, stop: Stop, step: usize, run: &Checkpoint) {
        let sighting = Sighting::of(run.world(), &self.procedure.plan.roster, Cause::Step);
        self.recheck = Some((sighting.at, FIRST_RECHECK));
        self.survey.stops.push(stop);
        self.add_point(step, sighting.at, Span::ZERO, sighting, Targets::All);
    }

    /// Adds a stop, and the points from there until `end`.
    fn watch(&mut self, stop: Stop, step: usize, trunk: &Checkpoint, end: Time) {
        let plan = &self.procedure.plan;
        let Some(run) = stop.reach(self.procedure, trunk) else {
            return self.survey.closed_steps.push(step);
        };
        let start = run.world().now();
        if start >= end {
            return;
        }

        let is_busy = stop.is_running || run.has_running_redis_cli();
        let mut watcher = Watcher {
            roster: &plan.roster,
            layout: self.layout.clone(),
            recheck: self.recheck,
            last_request: None,
            sightings: Vec::new(),
            requests: Vec::new(),
        };
        if run.wait_until(plan, end, Some(&mut watcher)).is_none() {
            return self.survey.closed_steps.push(step);
        }

        self.survey.stops.push(stop);
        self.recheck = watcher.recheck;
        let mut chosen = requests::choose(&watcher.requests);
        let changing = self.changing_shards(&watcher.sightings);
        for sighting in watcher.sightings {
            let targets = match sighting.cause {
                Cause::Step | Cause::Change => Some(Targets::All),
                Cause::Recheck => Some(Targets::Exposed),
                Cause::Request(index) => chosen.remove(&index),
            };
            let Some(mut targets) = targets else { continue };
            // A request comes before its effects, so in a large cluster no shard has changed yet.
            let is_request = matches!(sighting.cause, Cause::Request(_));
            if is_request && targets == Targets::All && sighting.state.layout.size() > SMALL_CLUSTER
            {
                targets = Targets::Nodes(changing.clone());
            }
            let remaining = if is_busy { end.since(sighting.at) } else { Span::ZERO };
            self.add_point(step, start, remaining, sighting, targets);
        }
    }

    /// Returns the nodes of the shards that differ from the last point at any of the sightings.
    fn changing_shards(&self, sightings: &[Sighting]) -> Vec<NodeNo> {
        let mut nodes = BTreeSet::new();
        for sighting in sightings.iter().filter(|sighting| matches!(sighting.cause, Cause::Change))
        {
            nodes.extend(sighting.state.layout.changed_shards(&self.layout));
        }
        nodes.into_iter().collect()
    }

    /// Adds a point to the last stop, which is at `start`.
    fn add_point(
        &mut self,
        step: usize,
        start: Time,
        remaining: Span,
        Sighting { at, state, cause }: Sighting,
        mut targets: Targets,
    ) {
        let layout = &state.layout;
        if targets == Targets::All && layout.size() > SMALL_CLUSTER {
            // The number of masters matters to every shard.
            let has_same_masters = layout.owners().count() == self.layout.owners().count();
            if has_same_masters {
                targets = Targets::Nodes(layout.changed_shards(&self.layout));
            }
        }
        let mut concerned = match cause {
            Cause::Step | Cause::Request(_) => Targets::All,
            Cause::Change => Targets::Nodes(layout.affected_since(&self.layout)),
            Cause::Recheck => Targets::Exposed,
        };
        if !self.procedure.takes_shortcuts() {
            concerned = Targets::All;
            if targets != Targets::Exposed {
                targets = Targets::All;
            }
        }
        self.layout = layout.clone();
        if layout.size() == 0 {
            return;
        }

        // A fault follows all events of its instant, so only the last sighting there counts.
        let stop = self.survey.stops.len() - 1;
        let points = &mut self.survey.points;
        if let Some(last) = points.pop_if(|last| last.stop == stop && last.at == at) {
            targets = last.targets.union(targets);
            concerned = last.concerned.union(concerned);
        }
        let delay = at.since(start);
        points.push(Point { stop, step, at, delay, remaining, state, targets, concerned });
    }
}

/// Returns a session that ends after `count` of its lines.
fn with_first_inputs(session: &PlannedStep, count: usize) -> PlannedStep {
    let mut session = session.clone();
    if let Step::Command(Command::RedisCli(cli)) = &mut session.step {
        cli.stdin.truncate(count);
    }
    session
}

/// Returns the lines that start an operation with several stages, but do not wait for it. Before
/// `--cluster create` has finished, there is no service to lose.
fn launch_lines(planned: &PlannedStep) -> Option<Vec<String>> {
    let StepKind::Operation(operation) = planned.step.kind() else { return None };
    if operation == Operation::Create || planned.after.is_some() || planned.at.is_some() {
        return None;
    }
    let prefix = match &planned.step {
        Step::Pods(_) => "after 1ms",
        Step::Command(Command::RedisCli(cli))
            if cli.mode == CliRunMode::Foreground && cli.cluster_command().is_some() =>
        {
            "in background:"
        }
        _ => return None,
    };
    let mut lines = planned.lines();
    lines[0] = format!("{prefix} {}", lines[0]);
    Some(lines)
}

/// A moment that may become a point.
struct Sighting {
    at: Time,
    state: ClusterState,
    cause: Cause,
}

#[derive(Clone, Copy)]
enum Cause {
    /// A step has ended, or a line of a session.
    Step,
    Change,
    Recheck,
    /// redis-cli has sent the request with this index.
    Request(usize),
}

impl Sighting {
    fn of(world: &World, directory: &NodeDirectory, cause: Cause) -> Sighting {
        Sighting { at: world.now(), state: ClusterState::of(world, directory), cause }
    }
}

/// Looks at a run after each event.
struct Watcher<'a> {
    roster: &'a NodeDirectory,
    layout: Layout,
    recheck: Option<(Time, Span)>,
    /// The latest redis-cli, and the number of its requests.
    last_request: Option<(CliId, u32)>,
    sightings: Vec<Sighting>,
    requests: Vec<Request>,
}

impl Watcher<'_> {
    /// Returns the request that redis-cli has sent since the last call. Queries count only until the
    /// first change.
    fn take_request(&mut self, simulation: &Simulation) -> Option<Request> {
        let &tool = simulation.cli.running().last()?;
        let latest = Some((tool, simulation.cli.requests(tool)));
        if latest == self.last_request {
            return None;
        }
        self.last_request = latest;
        let request = Request::of(simulation.cli.last_sent(tool)?, &simulation.world, self.roster);
        let has_made_a_change = self.requests.last().is_some_and(|last| !last.is_query());
        if request.is_query() && has_made_a_change {
            return None;
        }
        Some(request)
    }

    fn note(&mut self, world: &World, cause: Cause) {
        self.recheck = match (cause, self.recheck) {
            (Cause::Recheck, Some((since, delay))) => Some((since, delay.times(RECHECK_FACTOR))),
            _ => Some((world.now(), FIRST_RECHECK)),
        };
        self.sightings.push(Sighting::of(world, self.roster, cause));
    }
}

impl Sampler for Watcher<'_> {
    fn interval(&self) -> Span {
        Span::ZERO
    }

    fn sample(&mut self, simulation: &mut Simulation, _: bool) -> ControlFlow<()> {
        let layout = Layout::of(&simulation.world, self.roster);
        if layout != self.layout {
            self.layout = layout;
            self.note(&simulation.world, Cause::Change);
        }

        let request = self.take_request(simulation);
        if let Some(request) = request {
            self.note(&simulation.world, Cause::Request(self.requests.len()));
            self.requests.push(request);
        }

        if self.recheck.is_some_and(|(since, delay)| simulation.now() >= since + delay) {
            self.note(&simulation.world, Cause::Recheck);
        }
        ControlFlow::Continue(())
    }
}
