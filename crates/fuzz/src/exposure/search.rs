//! Injects the faults at the points of a script.
//!
//! A run cannot move between threads. Each thread therefore runs the script itself, and takes its
//! share of the losses through all points.

use std::collections::BTreeSet;

use rayon::prelude::*;

use crate::campaign::exposure::ScriptFault;
use crate::campaign::tally::Tally;
use crate::exhaustive::PartitionUnit;
use crate::exposure::points::{Point, Stop, Survey, Targets};
use crate::exposure::procedure::{Procedure, ScriptLoss};
use crate::trial::checkpoint::Checkpoint;
use crate::trial::signature::Signature;
use crate::trial::{self, ClientFigures, LoggedTrial};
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
    pub(super) is_aborted: bool,
    pub(super) redis_cli_hangs: bool,
    pub(super) is_down: bool,
    /// The number of lost writes, or zero if no promise about data is broken.
    pub(super) lost_writes: u64,
}

pub(super) struct SearchResults {
    /// In the order of the points, and then of the losses.
    pub(super) outcomes: Vec<Outcome>,
    pub(super) omits_fatal_losses: bool,
}

/// The state of one loss during the search.
struct Track {
    loss: usize,
    /// The promises that the loss also breaks in steady state.
    known: BTreeSet<usize>,
    was_fatal: bool,
}

pub(super) fn run(procedure: &Procedure<'_>, survey: &Survey, tally: &Tally) -> SearchResults {
    let mut tracks = Vec::new();
    for (index, loss) in procedure.losses.iter().enumerate() {
        let known = broken_in_steady_state(procedure, loss, tally);
        tracks.push(Track { loss: index, known, was_fatal: false });
    }
    let omits_fatal_losses = tracks.iter().any(|track| !track.known.is_empty());
    tracks.retain(|track| track.known.len() < procedure.promises.len());

    let threads = rayon::current_num_threads().min(tracks.len());
    let mut shares = Vec::from_iter((0..threads).map(|_| Vec::new()));
    for (index, track) in tracks.into_iter().enumerate() {
        shares[index % threads].push(track);
    }

    let walk_share = |mut share: Vec<Track>| {
        let mut outcomes = Vec::new();
        // Only a cancellation ends the walk early, because the survey has made the same runs.
        walk(procedure, survey, &mut share, &mut outcomes);
        outcomes
    };
    let mut outcomes: Vec<Outcome> = shares.into_par_iter().flat_map_iter(walk_share).collect();
    outcomes.shared_sort_by_key(|outcome| (outcome.point, outcome.loss));
    SearchResults { outcomes, omits_fatal_losses }
}

/// Returns the promises that the other test cases have broken with this loss. The script can make
/// any node a master, so a fault that is fatal for each master counts for every node.
fn broken_in_steady_state(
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
        let is_fatal = |nodes: &[NodeNo]| {
            tally.cases.iter().any(|(&seed, case)| {
                let other = survival.loss(Seed(seed));
                let has_failed =
                    case.promises.get(&promise.text).is_some_and(|count| count.failed > 0);
                has_failed && other.kind == loss.fault.loss_kind() && other.nodes == nodes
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

/// Runs the script, and tests the losses of `tracks` at each point.
fn walk(
    procedure: &Procedure<'_>,
    survey: &Survey,
    tracks: &mut [Track],
    outcomes: &mut Vec<Outcome>,
) -> Option<()> {
    let plan = &procedure.plan;
    let numbered = Vec::from_iter(survey.points.iter().enumerate());
    let mut trunk = Checkpoint::start(plan)?;
    for points in numbered.chunk_by(|(_, one), (_, other)| one.stop == other.stop) {
        let first = points[0].1;
        let stop = &survey.stops[first.stop];
        trunk = trunk.run_to(plan, stop.steps)?;
        let mut run = first.reach(plan, stop.reach(procedure, &trunk)?)?;
        let mut control = Control { start: run.fork(), stop, point: first, outcome: None };

        for &(index, point) in points {
            run = point.reach(plan, run)?;
            for track in tracks.iter_mut() {
                let loss = &procedure.losses[track.loss];
                let Some(nodes) = victims(loss, point, track.was_fatal) else {
                    track.was_fatal = false;
                    continue;
                };
                if cancellation::is_cancelled() {
                    return None;
                }

                let mut outcome = test(procedure, &run, stop, point, Some((loss.fault, &nodes)));
                outcome.broken.retain(|promise| !track.known.contains(promise));
                control.discount(procedure, &mut outcome);
                track.was_fatal = !outcome.broken.is_empty();
                outcomes.push(Outcome { point: index, loss: track.loss, ..outcome });
            }
        }
    }
    Some(())
}

/// Returns the nodes that a loss affects at a point, if it is tested there.
fn victims(loss: &ScriptLoss, point: &Point, was_fatal: bool) -> Option<Vec<NodeNo>> {
    let is_target = match &point.targets {
        Targets::All => true,
        Targets::Nodes(nodes) => nodes.iter().any(|node| loss.domain.nodes.contains(node)),
        Targets::Exposed => false,
    };
    if is_target || was_fatal { point.layout.victims(&loss.domain) } else { None }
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
    procedure.campaign.let_clients_stop_early(&mut plan);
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
