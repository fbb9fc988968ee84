//! Runs a script without faults, and notes the points at which they are to be injected.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::base::layout::{Layout, LayoutSnapshot, LayoutWatch};
use crate::exhaustive::survival::SMALL_CLUSTER_NODES_MAX;
use crate::exposure::procedure::Procedure;
use crate::exposure::requests::{self, CliRequestInfo};
use crate::exposure::targets::FaultTargets;
use crate::trial::checkpoint::Checkpoint;
use crate::trial::node_history::NodeHistories;
use sim_core::{Span, Time};
use sim_engine::{CliId, NodeNo, ProcessStatus, Simulation, World};
use sim_runner::{Sampler, ScriptStatus};
use sim_scenario::NodeDirectory;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{CliRunMode, Command, Operation, Step, StepKind};

/// How long the survey goes on after the last step. It covers the delay of a diskless sync.
pub(super) const POST_SCRIPT_TIME: Span = Span::secs(15);
/// The time from a point to its first [recheck](FaultTargets::PreviouslyFatal), and the factor for the next.
const FIRST_RECHECK_DELAY: Span = Span::millis(50);
const RECHECK_FACTOR: u64 = 4;

#[derive(Default)]
pub(super) struct ScriptScan {
    pub(super) prefixes: Vec<ScriptPrefix>,
    /// In the order of the script.
    pub(super) points: Vec<InjectionPoint>,
    /// The step that has failed, and so has ended the survey.
    pub(super) failed_step: Option<usize>,
    /// The steps that should have points within them, but could not be run in a form that allows it.
    pub(super) uninjectable_steps: Vec<usize>,
}

/// A way to end the script early.
pub(super) struct ScriptPrefix {
    /// The number of steps that run as written.
    pub(super) step_count: usize,
    /// The lines that begin the next step without waiting for its end. They may be none.
    pub(super) launch_lines: Vec<String>,
    /// Whether the step that these lines begin goes on after them.
    is_running: bool,
}

pub(super) struct InjectionPoint {
    pub(super) prefix: usize,
    /// The step during or after which the point lies.
    pub(super) step: usize,
    pub(super) at: Time,
    /// The time since the stop.
    pub(super) delay: Span,
    /// The time that the running command still needs without a fault.
    pub(super) remaining: Span,
    pub(super) state: LayoutSnapshot,
    pub(super) targets: FaultTargets,
    /// The nodes whose loss may have another result here than at the point before.
    affected: FaultTargets,
}

impl InjectionPoint {
    pub(super) fn affects(&self, domain: &[NodeNo]) -> bool {
        self.affected.includes(domain)
    }

    /// Takes a run from the point's stop, or from an earlier point of that stop, to this one.
    pub(super) fn advance_run(&self, plan: &Plan, run: Checkpoint) -> Option<Checkpoint> {
        // Even a wait of no length would run the events that are due now.
        if self.delay == Span::ZERO { Some(run) } else { run.wait_until(plan, self.at, None) }
    }
}

impl ScriptPrefix {
    fn after_steps(step_count: usize) -> ScriptPrefix {
        ScriptPrefix { step_count, launch_lines: Vec::new(), is_running: false }
    }

    pub(super) fn planned_steps(&self) -> usize {
        self.step_count + usize::from(!self.launch_lines.is_empty())
    }

    /// Forks a run that has executed the steps before this stop, and takes it to the stop.
    pub(super) fn fork_and_run(
        &self,
        procedure: &Procedure<'_>,
        base_run: &Checkpoint,
    ) -> Option<Checkpoint> {
        if self.launch_lines.is_empty() {
            return Some(base_run.fork());
        }
        let plan = procedure.plan_until(self)?;
        base_run.fork().run_to(&plan, self.planned_steps())
    }
}

/// Returns `None` if the run of the script cannot be forked.
pub(super) fn scan_script(procedure: &Procedure<'_>) -> Option<ScriptScan> {
    let plan = &procedure.plan;
    let first = plan.steps.iter().position(|planned| planned.step.kind().changes_cluster())?;
    let is_large = plan.nodes.len() > SMALL_CLUSTER_NODES_MAX;
    let start = if is_large { Checkpoint::start_with_histories } else { Checkpoint::start };
    let mut base_run = start(plan)?.run_to(plan, first)?;
    let layout = Layout::of(base_run.world(), &plan.roster);
    let mut scanner =
        ScriptScanner { procedure, scan: ScriptScan::default(), layout, next_recheck: None };

    for index in first..plan.steps.len() {
        let before = base_run.fork();
        let Some(after) = base_run.run_to(plan, index + 1) else {
            scanner.scan.failed_step = Some(index);
            return Some(scanner.scan);
        };
        base_run = after;
        scanner.add_points_during_step(index, &before, base_run.world().now());
        scanner.add_points_after_step(index, &base_run);
    }

    let end = base_run.world().now() + POST_SCRIPT_TIME;
    scanner.add_points_until(
        ScriptPrefix::after_steps(plan.steps.len()),
        plan.steps.len() - 1,
        &base_run,
        end,
    );
    Some(scanner.scan)
}

struct ScriptScanner<'a> {
    procedure: &'a Procedure<'a>,
    scan: ScriptScan,
    /// The layout at the last point.
    layout: Layout,
    /// The time of the last change, and the delay from there to the next recheck.
    next_recheck: Option<(Time, Span)>,
}

impl ScriptScanner<'_> {
    /// Adds the points within the step at `index`, which runs from `before` until `end`.
    fn add_points_during_step(&mut self, index: usize, before: &Checkpoint, end: Time) {
        let planned = &self.procedure.plan.steps[index];
        if planned.is_waiting_step() && !planned.step.kind().changes_cluster() {
            return self.add_points_until(ScriptPrefix::after_steps(index), index, before, end);
        }
        if let Some(launch) = launch_lines(planned) {
            return self.add_points_until(
                ScriptPrefix { step_count: index, launch_lines: launch, is_running: true },
                index,
                before,
                end,
            );
        }

        // The operator can stop after any line of a session.
        let Step::Command(Command::RedisCli(cli)) = &planned.step else { return };
        if !cli.is_session() || planned.after.is_some() {
            return;
        }
        let stop_after = |count| ScriptPrefix {
            step_count: index,
            launch_lines: truncate_session(planned, count).unrolled_lines(),
            is_running: false,
        };
        for (count, line) in (1..cli.stdin.len()).zip(&cli.stdin) {
            if StepKind::of_command(&line.words()).changes_cluster() {
                match stop_after(count).fork_and_run(self.procedure, before) {
                    Some(run) => self.add_prefix_with_point(stop_after(count), index, &run),
                    None => self.scan.uninjectable_steps.push(index),
                }
            }
            if cli.stdin[count].follows_auto_wait
                && let Some(next) = stop_after(count + 1).fork_and_run(self.procedure, before)
            {
                self.add_points_until(stop_after(count), index, before, next.world().now());
            }
        }
    }

    fn add_points_after_step(&mut self, index: usize, after: &Checkpoint) {
        let Plan { steps, roster: directory, .. } = &self.procedure.plan;
        let has_changed = Layout::of(after.world(), directory) != self.layout;
        if has_changed || steps[index].step.kind().changes_cluster() {
            self.add_prefix_with_point(ScriptPrefix::after_steps(index + 1), index, after);
        }
    }

    fn add_prefix_with_point(&mut self, prefix: ScriptPrefix, step: usize, run: &Checkpoint) {
        let roster = &self.procedure.plan.roster;
        let candidate =
            CandidatePoint::of(run.world(), roster, PointTrigger::Step, &run.history_reader());
        self.next_recheck = Some((candidate.at, FIRST_RECHECK_DELAY));
        self.scan.prefixes.push(prefix);
        self.add_point(step, candidate.at, Span::ZERO, candidate, FaultTargets::All);
    }

    /// Adds a stop, and the points from there until `end`.
    fn add_points_until(
        &mut self,
        prefix: ScriptPrefix,
        step: usize,
        base_run: &Checkpoint,
        end: Time,
    ) {
        let plan = &self.procedure.plan;
        let Some(run) = prefix.fork_and_run(self.procedure, base_run) else {
            return self.scan.uninjectable_steps.push(step);
        };
        let start = run.world().now();
        if start >= end {
            return;
        }

        let is_busy = prefix.is_running || run.has_running_redis_cli();
        let mut sampler = PointSampler {
            roster: &plan.roster,
            read_histories: &run.history_reader(),
            layout: self.layout.clone(),
            watch: LayoutWatch::default(),
            next_recheck: self.next_recheck,
            last_request: None,
            candidates: Vec::new(),
            requests: Vec::new(),
        };
        if run.wait_until(plan, end, Some(&mut sampler)).is_none() {
            return self.scan.uninjectable_steps.push(step);
        }

        self.scan.prefixes.push(prefix);
        self.next_recheck = sampler.next_recheck;
        let mut chosen = requests::select_requests(&sampler.requests);
        let changing = self.changing_shards(&sampler.candidates);
        for candidate in sampler.candidates {
            let targets = match candidate.trigger {
                PointTrigger::Step | PointTrigger::Change => Some(FaultTargets::All),
                PointTrigger::Recheck => Some(FaultTargets::PreviouslyFatal),
                PointTrigger::Request(index) => chosen.remove(&index),
            };
            let Some(mut targets) = targets else { continue };
            // A request comes before its effects, so in a large cluster no shard has changed yet.
            let is_request = matches!(candidate.trigger, PointTrigger::Request(_));
            if is_request
                && targets == FaultTargets::All
                && candidate.state.layout.size() > SMALL_CLUSTER_NODES_MAX
            {
                targets = FaultTargets::Nodes(changing.clone());
            }
            let remaining = if is_busy { end.since(candidate.at) } else { Span::ZERO };
            self.add_point(step, start, remaining, candidate, targets);
        }
    }

    /// Returns the nodes of the shards that differ from the last point at any of the sightings.
    fn changing_shards(&self, points: &[CandidatePoint]) -> Vec<NodeNo> {
        let mut nodes = BTreeSet::new();
        for candidate in
            points.iter().filter(|candidate| matches!(candidate.trigger, PointTrigger::Change))
        {
            nodes.extend(candidate.state.layout.nodes_of_changed_shards(&self.layout));
        }
        nodes.into_iter().collect()
    }

    /// Adds a point to the last stop, which is at `start`.
    fn add_point(
        &mut self,
        step: usize,
        start: Time,
        remaining: Span,
        CandidatePoint { at, state: snapshot, trigger, histories }: CandidatePoint,
        mut targets: FaultTargets,
    ) {
        let layout = &snapshot.layout;
        if targets == FaultTargets::All && layout.size() > SMALL_CLUSTER_NODES_MAX {
            // The number of masters matters to every shard.
            let has_same_masters =
                layout.slot_owners().count() == self.layout.slot_owners().count();
            let changed = layout.nodes_of_changed_shards(&self.layout);
            if has_same_masters {
                targets = FaultTargets::Nodes(changed);
            } else if let Some(histories) = histories {
                targets = FaultTargets::distinct(self.procedure, layout, &histories, &changed);
            }
        }
        let mut affected = match trigger {
            PointTrigger::Step | PointTrigger::Request(_) => FaultTargets::All,
            PointTrigger::Change => FaultTargets::Nodes(layout.nodes_affected_since(&self.layout)),
            PointTrigger::Recheck => FaultTargets::PreviouslyFatal,
        };
        if !self.procedure.prunes_search() {
            affected = FaultTargets::All;
            if targets != FaultTargets::PreviouslyFatal {
                targets = FaultTargets::All;
            }
        }
        self.layout = layout.clone();
        if layout.size() == 0 {
            return;
        }

        // A fault follows all events of its instant, so only the last sighting there counts.
        let prefix = self.scan.prefixes.len() - 1;
        let points = &mut self.scan.points;
        if let Some(last) = points.pop_if(|last| last.prefix == prefix && last.at == at) {
            targets = last.targets.union(targets);
            affected = last.affected.union(affected);
        }
        let delay = at.since(start);
        points.push(InjectionPoint {
            prefix,
            step,
            at,
            delay,
            remaining,
            state: snapshot,
            targets,
            affected,
        });
    }
}

/// Returns a session that ends after `count` of its lines.
fn truncate_session(session: &PlannedStep, count: usize) -> PlannedStep {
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
struct CandidatePoint {
    at: Time,
    state: LayoutSnapshot,
    trigger: PointTrigger,
    /// `None` if no nodes are to count as equivalent.
    histories: Option<NodeHistories>,
}

#[derive(Clone, Copy)]
enum PointTrigger {
    /// A step has ended, or a line of a session.
    Step,
    Change,
    Recheck,
    /// redis-cli has sent the request with this index.
    Request(usize),
}

impl CandidatePoint {
    fn of(
        world: &World,
        directory: &NodeDirectory,
        trigger: PointTrigger,
        read_histories: &dyn Fn() -> Option<NodeHistories>,
    ) -> CandidatePoint {
        // A fault sets nodes apart in ways that no history shows.
        let may_merge = matches!(trigger, PointTrigger::Step | PointTrigger::Change)
            && world.has_no_active_faults()
            && directory.all().all(|node| world.status(node) != ProcessStatus::Paused);
        CandidatePoint {
            at: world.now(),
            state: LayoutSnapshot::of(world, directory),
            trigger,
            histories: if may_merge { read_histories() } else { None },
        }
    }
}

/// Looks at a run after each event.
struct PointSampler<'a> {
    roster: &'a NodeDirectory,
    read_histories: &'a dyn Fn() -> Option<NodeHistories>,
    layout: Layout,
    watch: LayoutWatch,
    next_recheck: Option<(Time, Span)>,
    /// The latest redis-cli, and the number of its requests.
    last_request: Option<(CliId, u32)>,
    candidates: Vec<CandidatePoint>,
    requests: Vec<CliRequestInfo>,
}

impl PointSampler<'_> {
    /// Returns the request that redis-cli has sent since the last call. Queries count only until the
    /// first change.
    fn take_request(&mut self, simulation: &Simulation) -> Option<CliRequestInfo> {
        let &tool = simulation.cli.running().last()?;
        let latest = Some((tool, simulation.cli.requests(tool)));
        if latest == self.last_request {
            return None;
        }
        self.last_request = latest;
        let request =
            CliRequestInfo::of(simulation.cli.last_sent(tool)?, &simulation.world, self.roster);
        let has_made_a_change = self.requests.last().is_some_and(|last| !last.is_query());
        if request.is_query() && has_made_a_change {
            return None;
        }
        Some(request)
    }

    fn add_candidate(&mut self, world: &World, trigger: PointTrigger) {
        self.next_recheck = match (trigger, self.next_recheck) {
            (PointTrigger::Recheck, Some((since, delay))) => {
                Some((since, delay.times(RECHECK_FACTOR)))
            }
            _ => Some((world.now(), FIRST_RECHECK_DELAY)),
        };
        self.candidates.push(CandidatePoint::of(world, self.roster, trigger, self.read_histories));
    }
}

impl Sampler for PointSampler<'_> {
    fn interval(&self) -> Span {
        Span::ZERO
    }

    fn sample(&mut self, simulation: &mut Simulation, _: &dyn ScriptStatus) -> ControlFlow<()> {
        if let Some(layout) = self.watch.poll(&simulation.world, self.roster)
            && layout != self.layout
        {
            self.layout = layout;
            self.add_candidate(&simulation.world, PointTrigger::Change);
        }

        let request = self.take_request(simulation);
        if let Some(request) = request {
            self.add_candidate(&simulation.world, PointTrigger::Request(self.requests.len()));
            self.requests.push(request);
        }

        if self.next_recheck.is_some_and(|(since, delay)| simulation.now() >= since + delay) {
            self.add_candidate(&simulation.world, PointTrigger::Recheck);
        }
        ControlFlow::Continue(())
    }
}
