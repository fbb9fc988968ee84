//! Injects the faults at the points of a script.
//!
//! A run cannot move between threads. Each thread therefore runs the script itself, and takes its
//! share of the losses through all points.
//!
//! A loss is postponed at a point that does not concern its shards. If its next test has the same
//! result as the one before, that result stands for the points between. Otherwise, they are tested too.

use std::collections::{BTreeMap, BTreeSet};

use rayon::prelude::*;

use crate::campaign::exposure::ScriptFault;
use crate::campaign::tally::{CaseOutcome, Tally};
use crate::exhaustive::PartitionUnit;
use crate::exposure::points::{Point, Stop, Survey};
use crate::exposure::procedure::{Procedure, ScriptLoss};
use crate::trial::checkpoint::Checkpoint;
use crate::trial::signature::Signature;
use crate::trial::{self, ClientFigures, LoggedTrial, PhaseProgress};
use sim_engine::network::NodeNo;
use sim_runner::runner::cancellation;
use sim_store::rng::Seed;
use sim_store::shared_sort::SharedSort;
use sim_store::time::Time;

/// The result of one loss at one point.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) point: usize,
    pub(super) loss: usize,
    /// The indices of the promises that the fault is to blame for.
    pub(super) broken: BTreeSet<usize>,
    /// Whether a promise fails that also does without the fault.
    pub(super) is_unjudged: bool,
    /// Whether the test case has not run, because those before and after it agree.
    pub(super) is_inferred: bool,
    pub(super) is_aborted: bool,
    pub(super) redis_cli_hangs: bool,
    pub(super) is_down: bool,
    /// The number of lost writes, or zero if no promise about data is broken.
    pub(super) lost_writes: u64,
}

pub(super) struct SearchResults {
    /// In the order of the points, and then of the losses.
    pub(super) outcomes: Vec<Outcome>,
    /// For each loss, the number of points that it has passed before the time ran out.
    pub(super) reached: Vec<usize>,
    pub(super) omits_fatal_losses: bool,
}

/// The state of one loss during the search.
struct Track {
    loss: usize,
    /// The promises that the loss also breaks in the other rows.
    known: BTreeSet<usize>,
    /// The result at the last point that the loss has passed.
    broken: BTreeSet<usize>,
    /// The number of points that the loss has passed. It is postponed at any later ones so far.
    reached: usize,
}

impl Track {
    fn was_fatal(&self) -> bool {
        !self.broken.is_empty()
    }
}

/// One thread's tests at the points of one stop.
struct StopWalk<'a> {
    search: &'a Search<'a>,
    control: Control<'a>,
    /// The run at the current point, and at each earlier one at which a loss is postponed.
    runs: BTreeMap<usize, Checkpoint>,
    outcomes: &'a mut Vec<Outcome>,
}

/// The faults to inject at the points of one survey.
pub(super) struct Search<'a> {
    procedure: &'a Procedure<'a>,
    survey: &'a Survey,
    progress: &'a PhaseProgress,
    tracks: Vec<Track>,
    omits_fatal_losses: bool,
}

impl<'a> Search<'a> {
    /// Adds the faults to the work in `progress`. `tally` has the results of the other rows.
    pub(super) fn new(
        procedure: &'a Procedure<'a>,
        survey: &'a Survey,
        tally: &Tally,
        progress: &'a PhaseProgress,
    ) -> Search<'a> {
        let mut tracks = Vec::new();
        for (index, loss) in procedure.losses.iter().enumerate() {
            let known = broken_in_other_rows(procedure, loss, tally);
            tracks.push(Track { loss: index, known, broken: BTreeSet::new(), reached: 0 });
        }
        let omits_fatal_losses = tracks.iter().any(|track| !track.known.is_empty());
        tracks.retain(|track| track.known.len() < procedure.promises.len());

        for track in &tracks {
            let loss = &procedure.losses[track.loss];
            let points = survey.points.iter().filter(|point| is_planned(loss, point));
            progress.add_work(points.count());
        }
        Search { procedure, survey, progress, tracks, omits_fatal_losses }
    }

    pub(super) fn run(mut self) -> SearchResults {
        // A domain stays with its parts, whose results can stand for its own.
        let mut groups: BTreeMap<usize, Vec<Track>> = BTreeMap::new();
        for track in std::mem::take(&mut self.tracks) {
            groups.entry(self.procedure.group_of(track.loss)).or_default().push(track);
        }
        let threads = rayon::current_num_threads().min(groups.len());
        let mut shares = Vec::from_iter((0..threads).map(|_| Vec::new()));
        for (index, group) in groups.into_values().enumerate() {
            shares[index % threads].extend(group);
        }

        let walk_share = |share: &mut Vec<Track>| {
            let mut outcomes = Vec::new();
            // Only a cancellation ends the walk early, because the survey has made the same runs.
            self.walk(share, &mut outcomes);
            outcomes
        };
        let mut outcomes: Vec<Outcome> = shares.par_iter_mut().flat_map_iter(walk_share).collect();
        outcomes.shared_sort_by_key(|outcome| (outcome.point, outcome.loss));

        let mut reached = vec![self.survey.points.len(); self.procedure.losses.len()];
        for track in shares.iter().flatten() {
            reached[track.loss] = track.reached;
        }
        SearchResults { outcomes, reached, omits_fatal_losses: self.omits_fatal_losses }
    }

    /// Runs the script, and tests the losses of `tracks` at each point.
    fn walk(&self, tracks: &mut [Track], outcomes: &mut Vec<Outcome>) -> Option<()> {
        let Search { procedure, survey, .. } = *self;
        let plan = &procedure.plan;
        let numbered = Vec::from_iter(survey.points.iter().enumerate());
        let mut trunk = Checkpoint::start(plan)?;
        for points in numbered.chunk_by(|(_, one), (_, other)| one.stop == other.stop) {
            let first = points[0].1;
            let stop = &survey.stops[first.stop];
            trunk = trunk.run_to(plan, stop.steps)?;
            let mut run = first.reach(plan, stop.reach(procedure, &trunk)?)?;
            let control = Control { start: run.fork(), stop, point: first, outcome: None };
            let outcomes = &mut *outcomes;
            let mut walk = StopWalk { search: self, control, runs: BTreeMap::new(), outcomes };

            for &(index, point) in points {
                walk.runs.insert(index, point.reach(plan, run)?);
                let is_last = index == points[points.len() - 1].0;
                for track in tracks.iter_mut() {
                    walk.visit(track, index, is_last)?;
                }

                let oldest = tracks.iter().map(|track| track.reached).min()?;
                run = if oldest <= index {
                    walk.runs[&index].fork()
                } else {
                    walk.runs.remove(&index)?
                };
                walk.runs.retain(|&kept, _| kept >= oldest);
            }
        }
        Some(())
    }
}

impl StopWalk<'_> {
    /// Tests a loss at a point, or postpones it. Returns `None` if the search is cancelled.
    fn visit(&mut self, track: &mut Track, index: usize, is_last: bool) -> Option<()> {
        let points = &self.search.survey.points;
        let loss = &self.search.procedure.losses[track.loss];
        let is_due = |index: usize| victims(loss, &points[index], track.was_fatal()).is_some();
        let concerns_loss = points[index].concerns(&loss.domain.nodes);

        // The last of the due points is tested, unless a later one can stand for them.
        let Some(last_due) = (track.reached..=index).rfind(|&index| is_due(index)) else {
            return self.pass(track, index + 1);
        };
        if !concerns_loss && !is_last {
            return Some(());
        }

        let outcome = self.test(track, last_due)?;
        if outcome.broken == track.broken && !outcome.is_aborted {
            for point in (track.reached..last_due).filter(|&index| is_due(index)) {
                self.outcomes.push(Outcome { point, is_inferred: true, ..outcome.clone() });
            }
        } else {
            self.pass(track, last_due)?;
        }
        track.broken.clone_from(&outcome.broken);
        track.reached = last_due + 1;
        self.outcomes.push(outcome);
        self.pass(track, index + 1)
    }

    /// Tests a loss at each point before `end` at which it is due.
    fn pass(&mut self, track: &mut Track, end: usize) -> Option<()> {
        let loss = &self.search.procedure.losses[track.loss];
        for index in track.reached..end {
            let mut broken = BTreeSet::new();
            if victims(loss, &self.search.survey.points[index], track.was_fatal()).is_some() {
                let outcome = self.test(track, index)?;
                broken.clone_from(&outcome.broken);
                self.outcomes.push(outcome);
            }
            track.broken = broken;
            track.reached = index + 1;
        }
        Some(())
    }

    fn test(&mut self, track: &Track, index: usize) -> Option<Outcome> {
        let Search { procedure, survey, progress, .. } = *self.search;
        let loss = &procedure.losses[track.loss];
        let point = &survey.points[index];
        let nodes = point.state.layout.victims(&loss.domain.nodes)?;
        progress.add_work(usize::from(!is_planned(loss, point)));
        if let Some(part) = self.fatal_part(track, index) {
            progress.advance();
            return Some(Outcome { loss: track.loss, is_inferred: true, ..part.clone() });
        }

        let fault = Some((loss.fault, &nodes[..]));
        let mut outcome = test(procedure, &self.runs[&index], self.control.stop, point, fault);
        outcome.broken.retain(|promise| !track.known.contains(promise));
        self.control.discount(procedure, &mut outcome);
        if cancellation::is_cancelled() {
            return None;
        }

        progress.advance();
        Some(Outcome { point: index, loss: track.loss, ..outcome })
    }

    /// Returns the outcome of a part of a domain, if that breaks every promise at a point. A window
    /// only names the smallest domains, so the whole one need not be tested.
    fn fatal_part(&self, track: &Track, index: usize) -> Option<&Outcome> {
        let procedure = self.search.procedure;
        let whole = &procedure.losses[track.loss];
        let is_fatal_part = |outcome: &&Outcome| {
            let part = &procedure.losses[outcome.loss];
            outcome.point == index
                && outcome.broken.len() == procedure.promises.len()
                && track.known.is_empty()
                && whole.includes(part)
                && procedure.group_of(outcome.loss) == procedure.group_of(track.loss)
        };
        self.outcomes.iter().rfind(is_fatal_part).filter(|_| procedure.takes_shortcuts())
    }
}

/// Returns true if a loss is tested at a point, whatever its earlier results.
fn is_planned(loss: &ScriptLoss, point: &Point) -> bool {
    point.concerns(&loss.domain.nodes) && victims(loss, point, false).is_some()
}

/// Returns the promises that the other test cases have broken with this loss. The script can make
/// any node a master, so a fault that is fatal for each master counts for every node.
fn broken_in_other_rows(
    procedure: &Procedure<'_>,
    loss: &ScriptLoss,
    tally: &Tally,
) -> BTreeSet<usize> {
    let survival = procedure.survival;
    let shards = procedure.campaign.ground.iter().flat_map(|base| &base.topology.shards);
    let masters =
        Vec::from_iter(shards.filter(|shard| !shard.slots.is_empty()).map(|shard| shard.nodes[0]));
    let same_domain = survival
        .domains
        .iter()
        .find(|domain| domain.unit == loss.domain.unit && domain.name == loss.domain.name);

    let mut broken = BTreeSet::new();
    for (index, promise) in procedure.promises.iter().enumerate() {
        let has_failed = |case: &CaseOutcome| {
            let count = case.promises.get(&promise.text);
            count.is_some_and(|count| count.failed > 0) || (promise.is_unpromised && case.is_down)
        };
        let is_fatal = |nodes: &[NodeNo]| {
            tally.cases.iter().any(|(&seed, case)| {
                let other = survival.loss(Seed(seed));
                other.kind == loss.fault.loss_kind() && other.nodes == nodes && has_failed(case)
            })
        };
        let is_fatal_for_masters = loss.domain.unit == PartitionUnit::Node
            && !masters.is_empty()
            && masters.iter().all(|&master| is_fatal(&[master]));
        if is_fatal_for_masters || same_domain.is_some_and(|domain| is_fatal(&domain.nodes)) {
            broken.insert(index);
        }
    }
    broken
}

/// Returns the nodes that a loss affects at a point, if it is tested there.
fn victims(loss: &ScriptLoss, point: &Point, was_fatal: bool) -> Option<Vec<NodeNo>> {
    let nodes = &loss.domain.nodes;
    if was_fatal || point.targets.includes(nodes) {
        point.state.layout.victims(nodes)
    } else {
        None
    }
}

/// The test case that only ends the script at a stop. It runs once a fault seems to do harm there.
struct Control<'a> {
    start: Checkpoint,
    stop: &'a Stop,
    point: &'a Point,
    outcome: Option<Outcome>,
}

impl Control<'_> {
    /// Removes the harm that also occurs without the fault.
    fn discount(&mut self, procedure: &Procedure<'_>, outcome: &mut Outcome) {
        if outcome.broken.is_empty() && !outcome.redis_cli_hangs {
            return;
        }
        let control = self
            .outcome
            .get_or_insert_with(|| test(procedure, &self.start, self.stop, self.point, None));
        outcome.is_unjudged = !outcome.broken.is_disjoint(&control.broken);
        outcome.broken.retain(|promise| !control.broken.contains(promise));
        outcome.redis_cli_hangs &= !control.redis_cli_hangs;
    }
}

/// Runs a test case from `run`, which is at the point.
fn test(
    procedure: &Procedure<'_>,
    run: &Checkpoint,
    stop: &Stop,
    point: &Point,
    fault: Option<(ScriptFault, &[NodeNo])>,
) -> Outcome {
    let case = procedure.case(stop, point, fault);
    let Ok(mut plan) = trial::load(&case.file) else {
        return Outcome { is_aborted: true, ..Outcome::default() };
    };
    procedure.campaign.allow_early_end(&mut plan);
    let LoggedTrial { result, workloads, redis_cli_hangs, .. } =
        run.judge(&plan, case.first_fault_step);

    let mut broken = BTreeSet::new();
    for (index, promise) in procedure.promises.iter().enumerate() {
        if result.broken.contains(&Signature::of_promise(&promise.text)) {
            broken.insert(index);
        }
    }

    // The script can lose writes itself, so a loss only explains a broken promise about data.
    let breaks_data = broken.iter().any(|&index| procedure.promises[index].concerns_data);
    let clients = ClientFigures::since(Time::ZERO, &workloads, &plan).filter(|_| breaks_data);
    Outcome {
        broken,
        is_aborted: result.is_cut_short(),
        redis_cli_hangs,
        is_down: result.report.harm().is_down,
        lost_writes: clients.map_or(0, |clients| clients.lost_writes),
        ..Outcome::default()
    }
}
