//! Merges the fatal points of a script into windows.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::layout::{MasterCount, Weakness};
use crate::campaign::exposure::{Example, Exposure, Reason, ScriptCaseId, ScriptFault, Window};
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::survival::SMALL_CLUSTER;
use crate::exposure::points::{AFTER_SCRIPT, Point, Survey, Targets};
use crate::exposure::procedure::Procedure;
use crate::exposure::search::{Outcome, SearchResults};
use crate::exposure::seeds;
use sim_engine::network::NodeNo;
use sim_scenario::step::{Operation, StepKind};
use sim_store::shared_sort::SharedSort;
use sim_store::time::Span;

/// `lines` has the number of each line of the user's script.
pub(super) fn summarise(
    procedure: &Procedure<'_>,
    survey: &Survey,
    SearchResults { outcomes, reached, omits_fatal_losses }: SearchResults,
    lines: &[usize],
) -> Exposure {
    let merger = Merger { procedure, points: &survey.points, reached: &reached, lines };
    let windows = |is_unpromised| {
        let mut outcomes = outcomes.clone();
        for outcome in &mut outcomes {
            outcome
                .broken
                .retain(|&index| procedure.promises[index].is_unpromised == is_unpromised);
        }
        merger.windows(&outcomes)
    };

    let promises = procedure.promises.iter().filter(|promise| !promise.is_unpromised);
    let unjudged = outcomes.iter().filter(|outcome| outcome.is_unjudged);
    let hang = outcomes.iter().find(|outcome| outcome.redis_cli_hangs && !outcome.is_inferred);
    Exposure {
        promises: promises.map(|promise| promise.text.clone()).collect(),
        points: survey.points.iter().filter(|point| point.targets != Targets::Exposed).count(),
        cases: outcomes.iter().filter(|outcome| !outcome.is_inferred).count(),
        windows: windows(false),
        outages: windows(true),
        is_cut_short: reached.iter().any(|&points| points < survey.points.len()),
        is_interrupted: false,
        hang: hang.map(|outcome| merger.example(outcome)),
        aborted: outcomes.iter().filter(|outcome| outcome.is_aborted).count(),
        failed_line: survey.failed_step.map(|step| merger.line(step)),
        closed_lines: survey.closed_steps.iter().map(|&step| merger.line(step)).collect(),
        unjudged_lines: unjudged.map(|outcome| merger.line(merger.opening_step(outcome))).collect(),
        omits_fatal_losses,
        is_sampled: survey.points.iter().any(|point| point.state.layout.size() > SMALL_CLUSTER),
    }
}

impl Exposure {
    /// Adds the results of another seed.
    pub(super) fn merge(&mut self, other: Exposure) {
        self.points += other.points;
        self.cases += other.cases;
        self.aborted += other.aborted;
        self.is_cut_short |= other.is_cut_short;
        self.hang = self.hang.take().or(other.hang);
        self.unjudged_lines.extend(other.unjudged_lines);
        add_windows(&mut self.windows, other.windows);
        add_windows(&mut self.outages, other.outages);
    }

    /// Marks the windows that repeat an earlier one for other nodes.
    pub(super) fn mark_repetitions(&mut self, procedure: &Procedure<'_>) {
        let shape = |window: &Window| {
            let opening = procedure.plan.steps.iter().find(|planned| planned.text == window.step);
            let reason = window.reason.as_ref().map(std::mem::discriminant);
            (opening.map(|planned| planned.step.kind()), reason, window.stays_open())
        };
        let shapes = Vec::from_iter(self.windows.iter().map(shape));
        for (index, window) in self.windows.iter_mut().enumerate() {
            window.repeats = shapes[..index].iter().position(|other| *other == shapes[index]);
        }
    }
}

/// Adds the windows of another seed, and drops each that another one covers.
fn add_windows(windows: &mut Vec<Window>, others: Vec<Window>) {
    // The same window is a little longer with one seed than with another.
    let length = |window: &Window| window.duration_us.unwrap_or(u64::MAX);
    let covers = |whole: &Window, part: &Window| {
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
struct Period<'a> {
    /// In the order of the points.
    fatal: Vec<&'a Outcome>,
    /// The first later point at which all of these losses are safe.
    end: Option<usize>,
}

/// Why a loss is fatal at one point.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Layout(Weakness),
    MovingSlots,
}

struct Merger<'a> {
    procedure: &'a Procedure<'a>,
    points: &'a [Point],
    /// See [`SearchResults::reached`].
    reached: &'a [usize],
    lines: &'a [usize],
}

impl Merger<'_> {
    fn windows(&self, outcomes: &[Outcome]) -> Vec<Window> {
        let mut periods = self.periods(outcomes);
        periods.retain(|period| period.fatal.iter().any(|outcome| !outcome.is_inferred));
        periods.shared_sort_by_key(|period| (period.fatal[0].point, period.fatal[0].loss));

        let mut merged: Vec<Period<'_>> = Vec::new();
        for period in periods {
            let Some(index) = merged.iter().rposition(|earlier| self.continues(earlier, &period))
            else {
                merged.push(period);
                continue;
            };
            let earlier = &mut merged[index];
            earlier.end = earlier.end.zip(period.end).map(|(one, other)| one.max(other));
            earlier.fatal.extend(period.fatal);
            earlier.fatal.shared_sort_by_key(|outcome| (outcome.point, outcome.loss));
        }

        merged.iter().map(|period| self.window(period)).collect()
    }

    /// Returns the runs of consecutive fatal points of each loss.
    fn periods<'o>(&self, outcomes: &'o [Outcome]) -> Vec<Period<'o>> {
        let mut open: BTreeMap<usize, Vec<&Outcome>> = BTreeMap::new();
        let mut periods = Vec::new();
        let mut remaining = outcomes;
        for point in 0..self.points.len() {
            let count = remaining.iter().take_while(|outcome| outcome.point == point).count();
            let (at_point, later) = remaining.split_at(count);
            remaining = later;

            // A loss that was fatal is tested again, unless its nodes are gone.
            let mut still_open = BTreeMap::new();
            for outcome in at_point.iter().filter(|outcome| self.is_minimal(outcome, at_point)) {
                let mut fatal = open.remove(&outcome.loss).unwrap_or_default();
                fatal.push(outcome);
                still_open.insert(outcome.loss, fatal);
            }
            for (loss, fatal) in open {
                periods.push(Period { fatal, end: (point < self.reached[loss]).then_some(point) });
            }
            open = still_open;
        }
        periods.extend(open.into_values().map(|fatal| Period { fatal, end: None }));
        periods
    }

    /// Returns true for a fatal loss, unless the loss of a part of its domain does the same harm.
    fn is_minimal(&self, outcome: &Outcome, at_point: &[Outcome]) -> bool {
        let losses = &self.procedure.losses;
        let loss = &losses[outcome.loss];
        let is_explained_by = |other: &Outcome| {
            other.loss != outcome.loss
                && loss.includes(&losses[other.loss])
                && other.broken.is_superset(&outcome.broken)
        };
        !outcome.broken.is_empty() && !at_point.iter().any(is_explained_by)
    }

    /// Returns true if a period belongs to the window of one that starts no later.
    fn continues(&self, earlier: &Period<'_>, later: &Period<'_>) -> bool {
        let (first, next) = (earlier.fatal[0], later.fatal[0]);
        let overlaps = earlier.end.is_none_or(|end| next.point <= end);
        let is_same_step = self.opening_step(first) == self.opening_step(next);
        match (self.only_cause(earlier), self.only_cause(later)) {
            (one, other) if one != other => false,
            // Only some slots of a reshard are tested, so its gaps are not known to be safe.
            (Some(Cause::MovingSlots), _) => overlaps || is_same_step,
            _ => overlaps,
        }
    }

    fn window(&self, period: &Period<'_>) -> Window {
        let first = period.fatal[0];
        let start = &self.points[first.point];
        let end = period.end.map(|end| &self.points[end]);
        let opening_step = self.opening_step(first);
        let last_step = end.map_or(self.procedure.plan.steps.len() - 1, |end| end.step);

        let mut domains = Vec::new();
        let mut faults = BTreeSet::new();
        let mut promises = BTreeSet::new();
        for outcome in &period.fatal {
            let loss = &self.procedure.losses[outcome.loss];
            if !domains.contains(&loss.domain.words()) {
                domains.push(loss.domain.words());
            }
            faults.insert(loss.fault);
            promises.extend(outcome.broken.iter().map(|&index| self.promise(index)));
        }

        // An outage that never ends is the clearest example.
        let cause = self.main_cause(period);
        let mut clearest = self.clearest(period);
        clearest.retain(|outcome| self.cause(outcome) == cause);
        let example = clearest.iter().find(|outcome| outcome.is_down).unwrap_or(&clearest[0]);

        let is_unfinished = |outcome: &&Outcome| self.reached[outcome.loss] < self.points.len();
        let planned = &self.procedure.plan.steps[opening_step];
        Window {
            step: planned.text.clone(),
            first_line: self.line(opening_step),
            last_line: self.line(last_step),
            duration_us: end.map(|end| end.at.since(start.at).0),
            is_cut_short: end.is_none() && period.fatal.iter().any(is_unfinished),
            seeds: self.seeds_with_weakness(example, period),
            domains,
            faults,
            promises,
            reason: self.reason(example, end),
            has_one_reason: self.only_cause(period).is_some(),
            repeats: None,
            example: self.example(example),
        }
    }

    /// Counts the runs as written that have the weakness of a test case, in the same part of the script.
    fn seeds_with_weakness(&self, outcome: &Outcome, period: &Period<'_>) -> Option<usize> {
        let Some(Cause::Layout(weakness)) = self.cause(outcome) else { return None };
        let lost = &self.procedure.losses[outcome.loss].domain.nodes;
        let operations =
            |outcome: &Outcome| self.procedure.operations_by(self.points[outcome.point].step);
        let first = operations(period.fatal[0]);
        let last = operations(period.fatal[period.fatal.len() - 1]);

        let mut seeds = Vec::new();
        for rehearsal in seeds::rehearsals(self.procedure) {
            let states = rehearsal.states.iter();
            let mut states = states.filter(|lasting| {
                *lasting.operations.start() <= last && first <= *lasting.operations.end()
            });
            if states.any(|lasting| lasting.state.weakness(lost) == Some(weakness)) {
                seeds.push(rehearsal.seed);
            }
        }
        seeds.contains(&self.procedure.plan.header.seed.0).then_some(seeds.len())
    }

    fn reason(&self, outcome: &Outcome, end: Option<&Point>) -> Option<Reason> {
        let name = |node| self.procedure.plan.name(node);
        let state = &self.points[outcome.point].state;
        let Cause::Layout(weakness) = self.cause(outcome)? else {
            return Some(Reason::MovingSlots);
        };
        Some(match weakness {
            Weakness::NoReplica(master) => {
                let synced = end.and_then(|end| end.state.layout.synced_replicas(master).next());
                let misplaced = self.points[..=outcome.point].iter().rev().find_map(|point| {
                    let earlier = &point.state.layout;
                    let (replica, between) = earlier.chained_replica(master)?;
                    let is_unchanged = earlier.has_same_master(&state.layout, replica);
                    is_unchanged.then(|| (name(replica), name(between)))
                });
                let migrated = self.migrated_replica(master, outcome.point);
                Reason::NoReplica {
                    master: name(master),
                    synced: synced.map(name),
                    misplaced,
                    migrated: migrated.map(|(replica, other)| (name(replica), name(other))),
                }
            }
            Weakness::NoOtherReplica(master) => Reason::NoOtherReplica { master: name(master) },
            Weakness::LastReplica(replica) => Reason::LastReplica { replica: name(replica) },
            Weakness::NoMajority => {
                let domain = &self.procedure.losses[outcome.loss].domain;
                let MasterCount { total, down, lost } = state.count_masters(&domain.nodes);
                let is_node = domain.unit == PartitionUnit::Node;
                Reason::NoMajority { masters: total, down, lost, is_node }
            }
        })
    }

    /// Returns a replica that has migrated away from `master` before a point (§8.7), and its new master.
    fn migrated_replica(&self, master: NodeNo, point: usize) -> Option<(NodeNo, NodeNo)> {
        let Point { state, step: last_step, .. } = &self.points[point];
        let (earlier, left) = self.points[..point].iter().rev().find_map(|earlier| {
            Some((earlier, state.layout.replica_that_left(&earlier.state.layout, master)?))
        })?;

        let steps = self.procedure.plan.steps.get(earlier.step..=*last_step)?;
        let is_reassigned = steps.iter().any(|planned| planned.step.performs(Operation::Replicate));
        (!is_reassigned).then_some(left)
    }

    /// Returns the test cases that show a period best. While a command runs, a fault can be fatal for
    /// what that command has yet to do, so the later ones are preferred.
    fn clearest<'o>(&self, period: &Period<'o>) -> Vec<&'o Outcome> {
        let mut tested = period.fatal.clone();
        tested.retain(|outcome| !outcome.is_inferred);
        let mut idle = tested.clone();
        idle.retain(|outcome| self.points[outcome.point].remaining == Span::ZERO);
        if idle.is_empty() { tested } else { idle }
    }

    /// Returns the cause of a period, if it is the same throughout.
    fn only_cause(&self, period: &Period<'_>) -> Option<Cause> {
        let mut causes = self.clearest(period).into_iter().map(|outcome| self.cause(outcome));
        let first = causes.next()??;
        causes.all(|other| other == Some(first)).then_some(first)
    }

    /// Returns the cause that holds for the longest part of a period.
    fn main_cause(&self, period: &Period<'_>) -> Option<Cause> {
        let mut totals: Vec<(Option<Cause>, Span)> = Vec::new();
        for outcome in self.clearest(period) {
            let at = self.points[outcome.point].at;
            let mut later = self.points[outcome.point + 1..].iter();
            let next = later.find(|point| point.targets != Targets::Exposed);
            let length = next.map_or(AFTER_SCRIPT, |next| next.at.max(at).since(at));

            let cause = self.cause(outcome);
            match totals.iter_mut().find(|(other, _)| *other == cause) {
                Some((_, total)) => *total = *total + length,
                None => totals.push((cause, length)),
            }
        }
        totals.into_iter().max_by_key(|&(_, total)| total)?.0
    }

    fn cause(&self, outcome: &Outcome) -> Option<Cause> {
        let state = &self.points[outcome.point].state;
        let loss = &self.procedure.losses[outcome.loss];
        let is_reshard = self.opening_kind(outcome) == StepKind::Operation(Operation::MoveSlots);
        let is_moving = is_reshard || state.layout.migrates_atomically();
        // A node that returns needs no replica.
        if is_moving && loss.fault != ScriptFault::Kill {
            return Some(Cause::MovingSlots);
        }

        let weakness = state.weakness(&loss.domain.nodes);
        weakness.map(Cause::Layout).or(is_moving.then_some(Cause::MovingSlots))
    }

    /// Returns the last fault or operation that has begun before a test case's own fault.
    fn opening_step(&self, outcome: &Outcome) -> usize {
        let steps = &self.procedure.plan.steps[..=self.points[outcome.point].step];
        steps.iter().rposition(|planned| planned.step.kind().changes_cluster()).unwrap_or(0)
    }

    fn opening_kind(&self, outcome: &Outcome) -> StepKind {
        self.procedure.plan.steps[self.opening_step(outcome)].step.kind()
    }

    fn example(&self, outcome: &Outcome) -> Example {
        let losses = &self.procedure.losses;
        Example {
            id: ScriptCaseId {
                seed: Some(self.procedure.plan.header.seed.0),
                number: outcome.point * losses.len() + outcome.loss,
            },
            line: self.line(self.points[outcome.point].step),
            domain: losses[outcome.loss].domain.words(),
            fault: losses[outcome.loss].fault,
            broken: outcome.broken.first().map(|&index| self.promise(index)),
            is_down: outcome.is_down,
            lost_writes: outcome.lost_writes,
        }
    }

    fn promise(&self, index: usize) -> String {
        self.procedure.promises[index].text.clone()
    }

    fn line(&self, step: usize) -> usize {
        self.lines.get(self.procedure.line_indices[step]).copied().unwrap_or_default()
    }
}
