//! Merges the fatal points of a script into windows.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::layout::{QuorumCounts, RedundancyGap};
use crate::campaign::exposure::{
    ExampleCase, ExposureReason, ExposureResults, ExposureWindow, ScriptCaseId, ScriptFault,
};
use crate::exhaustive::survival::SMALL_CLUSTER_NODES_MAX;
use crate::exposure::points::{InjectionPoint, POST_SCRIPT_TIME, ScriptScan};
use crate::exposure::procedure::{Procedure, ScriptLoss};
use crate::exposure::search::{InjectionResult, SearchResults};
use crate::exposure::seeds;
use crate::exposure::targets::FaultTargets;
use crate::trial::differences::DifferenceNames;
use sim_analysis::domains::DomainKind;
use sim_core::{SharedSort, Span};
use sim_engine::NodeNo;
use sim_scenario::step::{Operation, StepKind};

/// `lines` has the number of each line of the user's script.
pub(super) fn summarise(
    procedure: &Procedure<'_>,
    scan: &ScriptScan,
    SearchResults { outcomes: results, points_completed, omits_fatal_losses }: SearchResults,
    lines: &[usize],
) -> ExposureResults {
    let builder = WindowBuilder {
        procedure,
        points: &scan.points,
        points_completed: &points_completed,
        lines,
    };

    // A fault that breaks a written promise is reported for that promise only.
    let is_written = |index: &usize| !procedure.promises[*index].is_implicit;
    let mut promised = results.clone();
    for result in &mut promised {
        result.violated_promises.retain(is_written);
    }
    let mut unpromised = results.clone();
    for result in &mut unpromised {
        if result.violated_promises.iter().any(is_written) {
            result.violated_promises.clear();
        }
    }

    let promises = procedure.promises.iter().filter(|promise| !promise.is_implicit);
    let inconclusive = results.iter().filter(|result| result.is_inconclusive);
    let hang = results.iter().find(|result| result.has_cli_hang && !result.is_inferred);
    ExposureResults {
        promises: promises.map(|promise| promise.text.clone()).collect(),
        point_count: scan
            .points
            .iter()
            .filter(|point| point.targets != FaultTargets::PreviouslyFatal)
            .count(),
        case_count: results.iter().filter(|result| !result.is_inferred).count(),
        windows: builder.windows(&promised),
        outages: builder.windows(&unpromised),
        timed_out: points_completed.iter().any(|&points| points < scan.points.len()),
        is_interrupted: false,
        first_hang: hang.map(|result| builder.example(result)),
        aborted_cases: results.iter().filter(|result| result.is_aborted).count(),
        differences: DifferenceNames::union(results.iter().map(|result| &result.differences)),
        failed_line: scan.failed_step.map(|step| builder.line(step)),
        uninjectable_lines: scan
            .uninjectable_steps
            .iter()
            .map(|&step| builder.line(step))
            .collect(),
        inconclusive_lines: inconclusive
            .map(|result| builder.line(builder.opening_step(result)))
            .collect(),
        omits_fatal_losses,
        is_sampled: scan
            .points
            .iter()
            .any(|point| point.state.layout.size() > SMALL_CLUSTER_NODES_MAX),
    }
}

impl ExposureResults {
    /// Adds the results of another seed.
    pub(super) fn merge(&mut self, other: ExposureResults) {
        self.point_count += other.point_count;
        self.case_count += other.case_count;
        self.aborted_cases += other.aborted_cases;
        self.differences.merge(&other.differences);
        self.timed_out |= other.timed_out;
        self.first_hang = self.first_hang.take().or(other.first_hang);
        self.inconclusive_lines.extend(other.inconclusive_lines);
        add_windows(&mut self.windows, other.windows);
        add_windows(&mut self.outages, other.outages);
    }

    /// Marks the windows that repeat an earlier one for other nodes.
    pub(super) fn mark_duplicates(&mut self, procedure: &Procedure<'_>) {
        let shape = |window: &ExposureWindow| {
            let opening = procedure.plan.steps.iter().find(|planned| planned.text == window.step);
            let reason = window.reason.as_ref().map(std::mem::discriminant);
            (opening.map(|planned| planned.step.kind()), reason, window.never_closes())
        };
        let shapes = Vec::from_iter(self.windows.iter().map(shape));
        for (index, window) in self.windows.iter_mut().enumerate() {
            window.duplicate_of = shapes[..index].iter().position(|other| *other == shapes[index]);
        }
    }
}

/// Adds the windows of another seed, and drops each that another one covers.
fn add_windows(windows: &mut Vec<ExposureWindow>, others: Vec<ExposureWindow>) {
    // The same window is a little longer with one seed than with another.
    let length = |window: &ExposureWindow| window.duration_us.unwrap_or(u64::MAX);
    let covers = |whole: &ExposureWindow, part: &ExposureWindow| {
        (whole.first_line..=whole.last_line).contains(&part.first_line)
            && part.last_line <= whole.last_line
            && part.domains.iter().all(|domain| whole.domains.contains(domain))
            && length(part) <= length(whole).saturating_mul(2)
    };
    for other in others {
        if !windows.iter().any(|window| covers(window, &other)) {
            windows.retain(|window| !covers(&other, window));
            windows.push(other);
        }
    }
    windows.shared_sort_by_key(|window| window.first_line);
}

/// Fatal test cases that belong together.
struct FatalPeriod<'a> {
    /// In the order of the points.
    outcomes: Vec<&'a InjectionResult>,
    /// The first later point at which all of these losses are safe.
    end: Option<usize>,
}

/// Why a loss is fatal at one point.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FatalCause {
    Layout(RedundancyGap),
    MovingSlots,
}

struct WindowBuilder<'a> {
    procedure: &'a Procedure<'a>,
    points: &'a [InjectionPoint],
    /// See [`SearchResults::points_completed`].
    points_completed: &'a [usize],
    lines: &'a [usize],
}

impl WindowBuilder<'_> {
    fn windows(&self, results: &[InjectionResult]) -> Vec<ExposureWindow> {
        let mut periods = self.periods(results);
        periods.retain(|period| period.outcomes.iter().any(|result| !result.is_inferred));
        periods.shared_sort_by_key(|period| (period.outcomes[0].point, period.outcomes[0].loss));

        let mut merged: Vec<FatalPeriod<'_>> = Vec::new();
        for period in periods {
            let Some(index) =
                merged.iter().rposition(|earlier| self.continues_window(earlier, &period))
            else {
                merged.push(period);
                continue;
            };
            let earlier = &mut merged[index];
            earlier.end = earlier.end.zip(period.end).map(|(one, other)| one.max(other));
            earlier.outcomes.extend(period.outcomes);
            earlier.outcomes.shared_sort_by_key(|result| (result.point, result.loss));
        }

        merged.iter().map(|period| self.window(period)).collect()
    }

    /// Returns the runs of consecutive fatal points of each loss.
    fn periods<'o>(&self, results: &'o [InjectionResult]) -> Vec<FatalPeriod<'o>> {
        let mut open: BTreeMap<usize, Vec<&InjectionResult>> = BTreeMap::new();
        let mut periods = Vec::new();
        let mut remaining = results;
        for point in 0..self.points.len() {
            let count = remaining.iter().take_while(|result| result.point == point).count();
            let (at_point, later) = remaining.split_at(count);
            remaining = later;

            // A loss that was fatal is tested again, unless its nodes are gone.
            let mut still_open = BTreeMap::new();
            for result in at_point.iter().filter(|result| self.is_minimal(result, at_point)) {
                let mut fatal = open.remove(&result.loss).unwrap_or_default();
                fatal.push(result);
                still_open.insert(result.loss, fatal);
            }
            for (loss, fatal) in open {
                periods.push(FatalPeriod {
                    outcomes: fatal,
                    end: (point < self.points_completed[loss]).then_some(point),
                });
            }
            open = still_open;
        }
        periods.extend(open.into_values().map(|fatal| FatalPeriod { outcomes: fatal, end: None }));
        periods
    }

    /// Returns true for a fatal loss, unless the loss of a part of its domain does the same harm.
    fn is_minimal(&self, result: &InjectionResult, at_point: &[InjectionResult]) -> bool {
        let losses = &self.procedure.losses;
        let loss = &losses[result.loss];
        let is_explained_by = |other: &InjectionResult| {
            other.loss != result.loss
                && loss.includes(&losses[other.loss])
                && other.violated_promises.is_superset(&result.violated_promises)
        };
        !result.violated_promises.is_empty() && !at_point.iter().any(is_explained_by)
    }

    /// Returns true if a period belongs to the window of one that starts no later.
    fn continues_window(&self, earlier: &FatalPeriod<'_>, later: &FatalPeriod<'_>) -> bool {
        let (first, next) = (earlier.outcomes[0], later.outcomes[0]);
        let overlaps = earlier.end.is_none_or(|end| next.point <= end);
        let is_same_step = self.opening_step(first) == self.opening_step(next);
        match (self.single_cause(earlier), self.single_cause(later)) {
            (one, other) if one != other => false,
            // Only some slots of a reshard are tested, so its gaps are not known to be safe.
            (Some(FatalCause::MovingSlots), _) => overlaps || is_same_step,
            _ => overlaps,
        }
    }

    fn window(&self, period: &FatalPeriod<'_>) -> ExposureWindow {
        let first = period.outcomes[0];
        let start = &self.points[first.point];
        let end = period.end.map(|end| &self.points[end]);
        let opening_step = self.opening_step(first);
        let last_step = end.map_or(self.procedure.plan.steps.len() - 1, |end| end.step);

        let mut domains = Vec::new();
        let mut faults = BTreeSet::new();
        let mut promises = BTreeSet::new();
        for result in &period.outcomes {
            let loss = &self.procedure.losses[result.loss];
            let targets = &self.points[result.point].targets;
            for ScriptLoss { domain, .. } in &self.procedure.losses {
                let is_fatal = domain.nodes == loss.domain.nodes
                    || targets.representative(&domain.nodes) == loss.domain.nodes;
                if is_fatal && !domains.contains(&domain.selector()) {
                    domains.push(domain.selector());
                }
            }
            faults.insert(loss.fault);
            promises.extend(result.violated_promises.iter().map(|&index| self.promise(index)));
        }

        // An outage that never ends is the clearest example.
        let cause = self.main_cause(period);
        let mut clearest = self.representative_cases(period);
        clearest.retain(|result| self.cause(result) == cause);
        let example = clearest.iter().find(|result| result.is_down).unwrap_or(&clearest[0]);

        let is_unfinished =
            |result: &&InjectionResult| self.points_completed[result.loss] < self.points.len();
        let planned = &self.procedure.plan.steps[opening_step];
        ExposureWindow {
            step: planned.text.clone(),
            first_line: self.line(opening_step),
            last_line: self.line(last_step),
            duration_us: end.map(|end| end.at.since(start.at).0),
            timed_out: end.is_none() && period.outcomes.iter().any(is_unfinished),
            seed_count: self.count_seeds_with_gap(example, period),
            domains,
            faults,
            promises,
            reason: self.reason(example, end),
            has_single_reason: self.single_cause(period).is_some(),
            duplicate_of: None,
            example: self.example(example),
        }
    }

    /// Counts the runs as written that have the weakness of a test case, in the same part of the script.
    fn count_seeds_with_gap(
        &self,
        result: &InjectionResult,
        period: &FatalPeriod<'_>,
    ) -> Option<usize> {
        let Some(FatalCause::Layout(gap)) = self.cause(result) else { return None };
        let lost = &self.procedure.losses[result.loss].domain.nodes;
        let operations = |result: &InjectionResult| {
            self.procedure.operation_count_at(self.points[result.point].step)
        };
        let first = operations(period.outcomes[0]);
        let last = operations(period.outcomes[period.outcomes.len() - 1]);

        let mut seeds = Vec::new();
        for dry_run in seeds::completed_dry_runs(self.procedure) {
            let layouts = dry_run.layouts.iter();
            let mut layouts = layouts.filter(|lasting| {
                *lasting.operations.start() <= last && first <= *lasting.operations.end()
            });
            if layouts.any(|lasting| lasting.state.redundancy_gap(lost) == Some(gap)) {
                seeds.push(dry_run.seed);
            }
        }
        seeds.contains(&self.procedure.plan.header.seed.0).then_some(seeds.len())
    }

    fn reason(
        &self,
        result: &InjectionResult,
        end: Option<&InjectionPoint>,
    ) -> Option<ExposureReason> {
        let name = |node| self.procedure.plan.name(node);
        let state = &self.points[result.point].state;
        let FatalCause::Layout(gap) = self.cause(result)? else {
            return Some(ExposureReason::MovingSlots);
        };
        Some(match gap {
            RedundancyGap::NoReplica(master) => {
                let synced = end.and_then(|end| end.state.layout.synced_replicas(master).next());
                let misplaced_replica =
                    self.points[..=result.point].iter().rev().find_map(|point| {
                        let earlier = &point.state.layout;
                        let (replica, between) = earlier.chained_replica(master)?;
                        let is_unchanged = earlier.has_same_master(&state.layout, replica);
                        is_unchanged.then(|| (name(replica), name(between)))
                    });
                let migrated = self.migrated_replica(master, result.point);
                ExposureReason::NoReplica {
                    master: name(master),
                    synced_replica: synced.map(name),
                    misplaced_replica,
                    migrated_replica: migrated.map(|(replica, other)| (name(replica), name(other))),
                }
            }
            RedundancyGap::NoOtherReplica(master) => {
                ExposureReason::NoOtherReplica { master: name(master) }
            }
            RedundancyGap::LastReplica(replica) => {
                ExposureReason::LastReplica { replica: name(replica) }
            }
            RedundancyGap::NoMajority => {
                let domain = &self.procedure.losses[result.loss].domain;
                let QuorumCounts { total, down, lost } = state.count_masters(&domain.nodes);
                let is_node = domain.unit == DomainKind::Node;
                ExposureReason::NoMajority { masters: total, down, lost, is_node }
            }
        })
    }

    /// Returns a replica that has migrated away from `master` before a point (§8.7), and its new master.
    fn migrated_replica(&self, master: NodeNo, point: usize) -> Option<(NodeNo, NodeNo)> {
        let InjectionPoint { state, step: last_step, .. } = &self.points[point];
        let (earlier, left) = self.points[..point].iter().rev().find_map(|earlier| {
            Some((earlier, state.layout.departed_replica(&earlier.state.layout, master)?))
        })?;

        let steps = self.procedure.plan.steps.get(earlier.step..=*last_step)?;
        let is_reassigned = steps.iter().any(|planned| planned.step.performs(Operation::Replicate));
        (!is_reassigned).then_some(left)
    }

    /// Returns the test cases that show a period best. While a command runs, a fault can be fatal for
    /// what that command has yet to do, so the later ones are preferred.
    fn representative_cases<'o>(&self, period: &FatalPeriod<'o>) -> Vec<&'o InjectionResult> {
        let mut tested = period.outcomes.clone();
        tested.retain(|result| !result.is_inferred);
        let mut idle = tested.clone();
        idle.retain(|result| self.points[result.point].remaining == Span::ZERO);
        if idle.is_empty() { tested } else { idle }
    }

    /// Returns the cause of a period, if it is the same throughout.
    fn single_cause(&self, period: &FatalPeriod<'_>) -> Option<FatalCause> {
        let mut causes =
            self.representative_cases(period).into_iter().map(|result| self.cause(result));
        let first = causes.next()??;
        causes.all(|other| other == Some(first)).then_some(first)
    }

    /// Returns the cause that holds for the longest part of a period.
    fn main_cause(&self, period: &FatalPeriod<'_>) -> Option<FatalCause> {
        let mut totals: Vec<(Option<FatalCause>, Span)> = Vec::new();
        for result in self.representative_cases(period) {
            let at = self.points[result.point].at;
            let mut later = self.points[result.point + 1..].iter();
            let next = later.find(|point| point.targets != FaultTargets::PreviouslyFatal);
            let length = next.map_or(POST_SCRIPT_TIME, |next| next.at.max(at).since(at));

            let cause = self.cause(result);
            match totals.iter_mut().find(|(other, _)| *other == cause) {
                Some((_, total)) => *total = *total + length,
                None => totals.push((cause, length)),
            }
        }
        totals.into_iter().max_by_key(|&(_, total)| total)?.0
    }

    fn cause(&self, result: &InjectionResult) -> Option<FatalCause> {
        let state = &self.points[result.point].state;
        let loss = &self.procedure.losses[result.loss];
        let is_reshard = self.opening_kind(result) == StepKind::Operation(Operation::MoveSlots);
        let is_moving = is_reshard || state.layout.has_atomic_migration();
        // A node that returns needs no replica.
        if is_moving && loss.fault != ScriptFault::Kill {
            return Some(FatalCause::MovingSlots);
        }

        let gap = state.redundancy_gap(&loss.domain.nodes);
        gap.map(FatalCause::Layout).or(is_moving.then_some(FatalCause::MovingSlots))
    }

    /// Returns the last fault or operation that has begun before a test case's own fault.
    fn opening_step(&self, result: &InjectionResult) -> usize {
        let steps = &self.procedure.plan.steps[..=self.points[result.point].step];
        steps.iter().rposition(|planned| planned.step.kind().changes_cluster()).unwrap_or(0)
    }

    fn opening_kind(&self, result: &InjectionResult) -> StepKind {
        self.procedure.plan.steps[self.opening_step(result)].step.kind()
    }

    fn example(&self, result: &InjectionResult) -> ExampleCase {
        let losses = &self.procedure.losses;
        ExampleCase {
            id: ScriptCaseId {
                seed: Some(self.procedure.plan.header.seed.0),
                number: result.point * losses.len() + result.loss,
            },
            line: self.line(self.points[result.point].step),
            domain: losses[result.loss].domain.selector(),
            fault: losses[result.loss].fault,
            failed_promise: result.violated_promises.first().map(|&index| self.promise(index)),
            is_down: result.is_down,
            lost_writes: result.lost_writes,
        }
    }

    fn promise(&self, index: usize) -> String {
        self.procedure.promises[index].text.clone()
    }

    fn line(&self, step: usize) -> usize {
        self.lines.get(self.procedure.line_indices[step]).copied().unwrap_or_default()
    }
}
