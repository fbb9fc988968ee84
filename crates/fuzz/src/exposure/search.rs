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
use crate::campaign::stats::{CampaignStats, SurvivalCaseResult};
use crate::exposure::points::{InjectionPoint, ScriptPrefix, ScriptScan};
use crate::exposure::procedure::{Procedure, ScriptLoss};
use crate::trial::checkpoint::Checkpoint;
use crate::trial::differences::DifferenceNames;
use crate::trial::signature::Signature;
use crate::trial::{ClientImpact, LoggedTrial, PhaseProgress};
use sim_analysis::domains::DomainKind;
use sim_core::{Seed, SharedSort, Time};
use sim_engine::NodeNo;
use sim_runner::cancellation;

/// The result of one loss at one point.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct InjectionResult {
    pub(super) point: usize,
    pub(super) loss: usize,
    /// The indices of the promises that the fault is to blame for.
    pub(super) violated_promises: BTreeSet<usize>,
    /// Whether a promise fails that also does without the fault.
    pub(super) is_inconclusive: bool,
    /// Whether the test case has not run, because those before and after it agree.
    pub(super) is_inferred: bool,
    pub(super) is_aborted: bool,
    pub(super) has_cli_hang: bool,
    pub(super) is_down: bool,
    /// The number of lost writes, or zero if no promise about data is broken.
    pub(super) lost_writes: u64,
    pub(super) differences: DifferenceNames,
}

pub(super) struct SearchResults {
    /// In the order of the points, and then of the losses.
    pub(super) outcomes: Vec<InjectionResult>,
    /// For each loss, the number of points that it has passed before the time ran out.
    pub(super) points_completed: Vec<usize>,
    pub(super) omits_fatal_losses: bool,
}

/// The state of one loss during the search.
struct LossProgress {
    loss: usize,
    /// The promises that the loss also breaks in the other rows.
    known_violations: BTreeSet<usize>,
    /// The result at the last point that the loss has passed.
    last_violations: BTreeSet<usize>,
    /// The number of points that the loss has passed. It is postponed at any later ones so far.
    points_completed: usize,
}

impl LossProgress {
    fn was_fatal(&self) -> bool {
        !self.last_violations.is_empty()
    }
}

/// One thread's tests at the points of one stop.
struct PrefixWorker<'a> {
    search: &'a ExposureSearch<'a>,
    control: ControlRun<'a>,
    /// The run at the current point, and at each earlier one at which a loss is postponed.
    runs: BTreeMap<usize, Checkpoint>,
    outcomes: &'a mut Vec<InjectionResult>,
}

/// The faults to inject at the points of one survey.
pub(super) struct ExposureSearch<'a> {
    procedure: &'a Procedure<'a>,
    scan: &'a ScriptScan,
    progress: &'a PhaseProgress,
    loss_progress: Vec<LossProgress>,
    omits_fatal_losses: bool,
}

impl<'a> ExposureSearch<'a> {
    /// Adds the faults to the work in `progress`. `stats` has the results of the other rows.
    pub(super) fn new(
        procedure: &'a Procedure<'a>,
        scan: &'a ScriptScan,
        stats: &CampaignStats,
        progress: &'a PhaseProgress,
    ) -> ExposureSearch<'a> {
        let mut loss_progress = Vec::new();
        for (index, loss) in procedure.losses.iter().enumerate() {
            let known_violations = violated_in_other_cases(procedure, loss, stats);
            loss_progress.push(LossProgress {
                loss: index,
                known_violations,
                last_violations: BTreeSet::new(),
                points_completed: 0,
            });
        }
        let omits_fatal_losses =
            loss_progress.iter().any(|track| !track.known_violations.is_empty());
        loss_progress.retain(|track| track.known_violations.len() < procedure.promises.len());

        for track in &loss_progress {
            let loss = &procedure.losses[track.loss];
            let points = scan.points.iter().filter(|point| is_planned(loss, point));
            progress.add_work(points.count());
        }
        ExposureSearch { procedure, scan, progress, loss_progress, omits_fatal_losses }
    }

    pub(super) fn run(mut self) -> SearchResults {
        // A domain stays with its parts, whose results can stand for its own.
        let mut groups: BTreeMap<usize, Vec<LossProgress>> = BTreeMap::new();
        for progress in std::mem::take(&mut self.loss_progress) {
            groups.entry(self.procedure.enclosing_loss(progress.loss)).or_default().push(progress);
        }
        let threads = rayon::current_num_threads().min(groups.len());
        let mut shares = Vec::from_iter((0..threads).map(|_| Vec::new()));
        for (index, group) in groups.into_values().enumerate() {
            shares[index % threads].extend(group);
        }

        let walk_share = |share: &mut Vec<LossProgress>| {
            let mut results = Vec::new();
            // Only a cancellation ends the walk early, because the survey has made the same runs.
            self.test_all_points(share, &mut results);
            results
        };
        let mut results: Vec<InjectionResult> =
            shares.par_iter_mut().flat_map_iter(walk_share).collect();
        results.shared_sort_by_key(|result| (result.point, result.loss));

        let mut points_completed = vec![self.scan.points.len(); self.procedure.losses.len()];
        for progress in shares.iter().flatten() {
            points_completed[progress.loss] = progress.points_completed;
        }
        SearchResults {
            outcomes: results,
            points_completed,
            omits_fatal_losses: self.omits_fatal_losses,
        }
    }

    /// Runs the script, and tests the losses of `progress` at each point.
    fn test_all_points(
        &self,
        progress: &mut [LossProgress],
        results: &mut Vec<InjectionResult>,
    ) -> Option<()> {
        let ExposureSearch { procedure, scan, .. } = *self;
        let plan = &procedure.plan;
        let numbered = Vec::from_iter(scan.points.iter().enumerate());
        let mut base_run = Checkpoint::start_with_service(plan)?;
        for points in numbered.chunk_by(|(_, one), (_, other)| one.prefix == other.prefix) {
            let first = points[0].1;
            let prefix = &scan.prefixes[first.prefix];
            base_run = base_run.run_to(plan, prefix.step_count)?;
            let mut run = first.advance_run(plan, prefix.fork_and_run(procedure, &base_run)?)?;
            let control = ControlRun { start: run.fork(), prefix, point: first, outcome: None };
            let results = &mut *results;
            let mut worker =
                PrefixWorker { search: self, control, runs: BTreeMap::new(), outcomes: results };

            for &(index, point) in points {
                worker.runs.insert(index, point.advance_run(plan, run)?);
                let is_last = index == points[points.len() - 1].0;
                for track in progress.iter_mut() {
                    worker.test_or_postpone(track, index, is_last)?;
                }

                let oldest = progress.iter().map(|track| track.points_completed).min()?;
                run = if oldest <= index {
                    worker.runs[&index].fork()
                } else {
                    worker.runs.remove(&index)?
                };
                worker.runs.retain(|&kept, _| kept >= oldest);
            }
        }
        Some(())
    }
}

impl PrefixWorker<'_> {
    /// Tests a loss at a point, or postpones it. Returns `None` if the search is cancelled.
    fn test_or_postpone(
        &mut self,
        progress: &mut LossProgress,
        index: usize,
        is_last: bool,
    ) -> Option<()> {
        let points = &self.search.scan.points;
        let loss = &self.search.procedure.losses[progress.loss];
        let is_due =
            |index: usize| affected_nodes(loss, &points[index], progress.was_fatal()).is_some();
        let concerns_loss = points[index].affects(&loss.domain.nodes);

        // The last of the due points is tested, unless a later one can stand for them.
        let Some(last_due) = (progress.points_completed..=index).rfind(|&index| is_due(index))
        else {
            return self.test_due_points(progress, index + 1);
        };
        if !concerns_loss && !is_last {
            return Some(());
        }

        let result = self.test(progress, last_due)?;
        if result.violated_promises == progress.last_violations && !result.is_aborted {
            for point in (progress.points_completed..last_due).filter(|&index| is_due(index)) {
                self.outcomes.push(InjectionResult { point, is_inferred: true, ..result.clone() });
            }
        } else {
            self.test_due_points(progress, last_due)?;
        }
        progress.last_violations.clone_from(&result.violated_promises);
        progress.points_completed = last_due + 1;
        self.outcomes.push(result);
        self.test_due_points(progress, index + 1)
    }

    /// Tests a loss at each point before `end` at which it is due.
    fn test_due_points(&mut self, progress: &mut LossProgress, end: usize) -> Option<()> {
        let loss = &self.search.procedure.losses[progress.loss];
        for index in progress.points_completed..end {
            let mut violated = BTreeSet::new();
            if affected_nodes(loss, &self.search.scan.points[index], progress.was_fatal()).is_some()
            {
                let result = self.test(progress, index)?;
                violated.clone_from(&result.violated_promises);
                self.outcomes.push(result);
            }
            progress.last_violations = violated;
            progress.points_completed = index + 1;
        }
        Some(())
    }

    fn test(&mut self, track: &LossProgress, index: usize) -> Option<InjectionResult> {
        let ExposureSearch { procedure, scan, progress, .. } = *self.search;
        let loss = &procedure.losses[track.loss];
        let point = &scan.points[index];
        let nodes = point.state.layout.affected_members(&loss.domain.nodes)?;
        progress.add_work(usize::from(!is_planned(loss, point)));
        if let Some(part) = self.fatal_subdomain(track, index) {
            progress.advance();
            return Some(InjectionResult { loss: track.loss, is_inferred: true, ..part.clone() });
        }

        let fault = Some((loss.fault, &nodes[..]));
        let mut result = run_case(procedure, &self.runs[&index], self.control.prefix, point, fault);
        result.violated_promises.retain(|promise| !track.known_violations.contains(promise));
        self.control.subtract_baseline_harm(procedure, &mut result);
        if cancellation::is_cancelled() {
            return None;
        }

        progress.advance();
        Some(InjectionResult { point: index, loss: track.loss, ..result })
    }

    /// Returns the outcome of a part of a domain, if that breaks every promise at a point. A window
    /// only names the smallest domains, so the whole one need not be tested.
    fn fatal_subdomain(&self, progress: &LossProgress, index: usize) -> Option<&InjectionResult> {
        let procedure = self.search.procedure;
        let whole = &procedure.losses[progress.loss];
        let is_fatal_part = |result: &&InjectionResult| {
            let part = &procedure.losses[result.loss];
            result.point == index
                && result.violated_promises.len() == procedure.promises.len()
                && progress.known_violations.is_empty()
                && whole.includes(part)
                && procedure.enclosing_loss(result.loss) == procedure.enclosing_loss(progress.loss)
        };
        self.outcomes.iter().rfind(is_fatal_part).filter(|_| procedure.prunes_search())
    }
}

/// Returns true if a loss is tested at a point, whatever its earlier results.
fn is_planned(loss: &ScriptLoss, point: &InjectionPoint) -> bool {
    point.affects(&loss.domain.nodes) && affected_nodes(loss, point, false).is_some()
}

/// Returns the promises that the other test cases have broken with this loss. The script can make
/// any node a master, so a fault that is fatal for each master counts for every node.
fn violated_in_other_cases(
    procedure: &Procedure<'_>,
    loss: &ScriptLoss,
    stats: &CampaignStats,
) -> BTreeSet<usize> {
    let survival = procedure.survival;
    let shards = procedure.campaign.base.iter().flat_map(|base| &base.topology.shards);
    let masters =
        Vec::from_iter(shards.filter(|shard| !shard.slots.is_empty()).map(|shard| shard.nodes[0]));
    let same_domain = survival
        .domains
        .iter()
        .find(|domain| domain.unit == loss.domain.unit && domain.name == loss.domain.name);

    let mut violated = BTreeSet::new();
    for (index, promise) in procedure.promises.iter().enumerate() {
        let has_failed = |case: &SurvivalCaseResult| {
            let count = case.promises.get(&promise.text);
            count.is_some_and(|count| count.failed > 0)
                || (promise.is_implicit && case.is_unserved())
        };
        let is_fatal = |nodes: &[NodeNo]| {
            let tried = survival.representative(nodes);
            stats.case_results.iter().any(|(&seed, case)| {
                let other = survival.loss(Seed(seed));
                other.kind == loss.fault.loss_kind() && other.nodes == tried && has_failed(case)
            })
        };
        let is_fatal_for_masters = loss.domain.unit == DomainKind::Node
            && !masters.is_empty()
            && masters.iter().all(|&master| is_fatal(&[master]));
        if is_fatal_for_masters || same_domain.is_some_and(|domain| is_fatal(&domain.nodes)) {
            violated.insert(index);
        }
    }
    violated
}

/// Returns the nodes that a loss affects at a point, if it is tested there.
fn affected_nodes(
    loss: &ScriptLoss,
    point: &InjectionPoint,
    was_fatal: bool,
) -> Option<Vec<NodeNo>> {
    let nodes = &loss.domain.nodes;
    if was_fatal || point.targets.includes(nodes) {
        point.state.layout.affected_members(nodes)
    } else {
        None
    }
}

/// The test case that only ends the script at a stop. It runs once a fault seems to do harm there.
struct ControlRun<'a> {
    start: Checkpoint,
    prefix: &'a ScriptPrefix,
    point: &'a InjectionPoint,
    outcome: Option<InjectionResult>,
}

impl ControlRun<'_> {
    /// Removes the harm that also occurs without the fault.
    fn subtract_baseline_harm(&mut self, procedure: &Procedure<'_>, result: &mut InjectionResult) {
        if result.violated_promises.is_empty() && !result.has_cli_hang {
            return;
        }
        let control = self
            .outcome
            .get_or_insert_with(|| run_case(procedure, &self.start, self.prefix, self.point, None));
        result.is_inconclusive = !result.violated_promises.is_disjoint(&control.violated_promises);
        result.violated_promises.retain(|promise| !control.violated_promises.contains(promise));
        result.has_cli_hang &= !control.has_cli_hang;
    }
}

/// Runs a test case from `run`, which is at the point.
fn run_case(
    procedure: &Procedure<'_>,
    run: &Checkpoint,
    prefix: &ScriptPrefix,
    point: &InjectionPoint,
    fault: Option<(ScriptFault, &[NodeNo])>,
) -> InjectionResult {
    let case = procedure.case(prefix, point, fault);
    let Some(mut plan) = case.plan(procedure) else {
        return InjectionResult { is_aborted: true, ..InjectionResult::default() };
    };
    procedure.campaign.allow_early_end(&mut plan);
    plan.ignores_replica_checks = procedure.prunes_search();
    let LoggedTrial { result, workloads, has_cli_hang, .. } =
        run.run_and_audit(&plan, case.first_fault_step);

    let mut violated_promises = BTreeSet::new();
    for (index, promise) in procedure.promises.iter().enumerate() {
        if result.violations.contains(&Signature::of_promise(&promise.text)) {
            violated_promises.insert(index);
        }
    }

    // The script can lose writes itself, so a loss only explains a broken promise about data.
    let breaks_data =
        violated_promises.iter().any(|&index| procedure.promises[index].concerns_data);
    let clients = ClientImpact::since(Time::ZERO, &workloads, &plan).filter(|_| breaks_data);
    InjectionResult {
        violated_promises,
        is_aborted: result.is_aborted(),
        has_cli_hang,
        is_down: result.report.harm().is_down,
        lost_writes: clients.map_or(0, |clients| clients.lost_writes),
        differences: result.differences,
        ..InjectionResult::default()
    }
}
