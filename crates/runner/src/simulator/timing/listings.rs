//! Finds a listing that is about to change.
//!
//! `wait until 7005 is master` ends when 7005 knows of its promotion, but `cluster nodes` prints the
//! view of 7000, which learns of it later.

use std::ops::ControlFlow;

use super::AUTO_WAIT_HINT;
use super::hazards::{has_result, is_between_forgets};
use super::replay::{Replay, ReplayOutcome, StepResults, WaitEdits, enable_auto_wait};
use crate::halt::RunResult;
use crate::interpreter::{ListingSample, RunNote, WatchedCondition, runs_without_loop};
use crate::record::{Ending, Silence};
use crate::simulator::Runner;
use crate::simulator::query::query_would_pass;
use crate::simulator::view::WorldView;
use sim_core::{Span, Time};
use sim_engine::{CliId, NEVER, NodeNo, Simulation};
use sim_scenario::ByteSpan;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{Plan, PlannedStep, StepOrigin};
use sim_scenario::step::{RedisCli, Step};
use sim_scenario::units::SpanRange;

const SETTLE_HINT: &str = "To store the final state, add `wait until cluster settles` before it";

/// The events that all replays of listings may execute, however short the run is.
const BASE_EVENT_BUDGET: u64 = 200_000;
/// The replays may execute one more event for this many events of the run.
const EVENT_BUDGET_DIVISOR: u64 = 10;
/// A cluster that still changes after this many node timeouts, and after [`LOOK_AHEAD_MIN`], is
/// taken never to settle.
const LOOK_AHEAD_TIMEOUTS: u64 = 20;
const LOOK_AHEAD_MIN: Span = Span::secs(180);

#[derive(Default)]
pub(crate) struct ListingReview {
    /// The last fault, operation or wait, if the cluster may not have settled since.
    pub(super) last_unsettled_step: Option<Step>,
    /// The listing that redis-cli is fetching, and the time of the node's last command.
    fetched: Option<(ListingSample, Time)>,
    replayed_events: u64,
    early_listing: Option<EarlyListing>,
}

/// A listing that changes without another step.
struct EarlyListing {
    index: usize,
    span: ByteSpan,
    finding: String,
    /// The edits that would store the later state, each with its advice. The best comes first.
    fixes: Vec<(ListingFix, String)>,
}

#[derive(Clone, Copy)]
enum ListingFix {
    AutoWait,
    Settle,
    Wait(Span),
}

impl Runner<'_> {
    /// Prepares the review of the listing that `cli` is about to print, if it is one.
    pub(crate) fn expect_listing(&mut self, cli: &RedisCli) {
        self.listings.fetched = None;
        if self.listings.last_unsettled_step.is_none() || self.listings.early_listing.is_some() {
            return;
        }
        let Some(node) = self.interpreter().target_of(cli) else { return };
        let sample = ListingSample::of(&WorldView(&self.simulation.world), cli, node);
        if sample.is_some() && !self.is_early_on_purpose(node) {
            self.listings.fetched = sample.zip(Some(self.simulation.now()));
        }
    }

    /// Advances time until a redis-cli exits or waits for input, and follows the listing that it fetches.
    pub(crate) fn run_listing_cli(&mut self, tool: CliId) -> RunResult {
        let mut fetched = self.listings.fetched.take();
        let mut commands = self.simulation.world.stats().commands;
        let outcome = self.advance_until(NEVER, |Simulation { world, cli, .. }| {
            if let Some((sample, sampled_at)) = &mut fetched
                && world.stats().commands != commands
            {
                sample.refresh(&WorldView(world));
                *sampled_at = world.now();
                commands = world.stats().commands;
            }
            !runs_without_loop(cli, tool)
        });
        self.listings.fetched = fetched;
        outcome.map(drop)
    }

    /// Remembers the listing that redis-cli has just printed, if it will change without another step.
    pub(crate) fn review_listing(&mut self, has_failed: bool) {
        let fetched = self.listings.fetched.take().filter(|_| !has_failed);
        let Some((printed, printed_at)) = fetched else { return };
        let Some((index, _)) = self.script.current_step else { return };
        if is_between_forgets(&self.plan.steps, index) {
            return;
        }

        // A script that goes on may have more to do before its timed faults end.
        let is_at_end = self.remaining_steps().iter().all(PlannedStep::is_passive);
        let Some((at, change)) = self.next_change(&printed, is_at_end) else { return };

        // The replay has no workloads, whose traffic shifts the times.
        let about = if self.simulation.workloads.is_idle() { "" } else { "about " };
        // The script's next fault can prevent the change.
        let verb = if is_at_end || self.has_later_wait() { "changes" } else { "would change" };
        let delay = at.since(printed_at);
        let finding = format!(
            "`cluster {}` on {} {verb} {about}{} later: {change} there.",
            printed.subcommand,
            self.plan.name(printed.node),
            human_readable(delay),
        );
        let fixes = self.listing_fixes(delay, is_at_end);
        let span = self.script.span.clone();
        self.listings.early_listing = Some(EarlyListing { index, span, finding, fixes });
    }

    /// Returns the cures for the current listing, which changes after `delay`.
    fn listing_fixes(&self, delay: Span, is_at_end: bool) -> Vec<(ListingFix, String)> {
        let side_effect = match self.script.timers.pending_step() {
            None => String::new(),
            Some(step) if is_at_end => format!("\nThat also waits until `{step}` is over."),
            Some(step) => {
                let advice = format!(
                    "To store the later state, add a `wait DURATION` before it; `wait until cluster \
                     settles` would also wait until `{step}` is over."
                );
                return vec![(ListingFix::Wait(delay), advice)];
            }
        };

        let mut fixs = Vec::new();
        let has_wait = self.listings.last_unsettled_step.as_ref().is_some_and(Step::is_wait);
        if !has_wait && !self.plan.auto_wait {
            fixs.push((ListingFix::AutoWait, format!("{AUTO_WAIT_HINT}.{side_effect}")));
        }
        fixs.push((ListingFix::Settle, format!("{SETTLE_HINT}.{side_effect}")));
        fixs
    }

    /// Returns the note about an early listing, unless the script depends on not waiting there.
    pub(super) fn listing_note(&mut self, results: &StepResults) -> Option<RunNote> {
        let EarlyListing { index, span, finding, fixes } = self.listings.early_listing.take()?;
        let (_, advice) =
            fixes.into_iter().find(|&(fix, _)| !self.breaks_script(fix, index, results))?;
        Some(RunNote { span, text: format!("{finding}\n{advice}") })
    }

    /// Returns true if a step that has succeeded fails with a cure for the listing at `listing`.
    fn breaks_script(&self, fix: ListingFix, listing: usize, results: &StepResults) -> bool {
        let steps = &self.plan.steps;
        let first_affected = if matches!(fix, ListingFix::AutoWait) { 0 } else { listing };
        let mut at_risk = Vec::new();
        for (&index, result) in results.range(first_affected..) {
            let can_fail = has_result(&steps[index]) || steps[index].at.is_some();
            if can_fail && result.outcome != ReplayOutcome::Failed {
                at_risk.push(index);
            }
        }
        let Some(&last) = at_risk.last() else { return false };

        // A replay that exhausts its budget is judged by the steps that it has reached.
        let budget = BASE_EVENT_BUDGET + 2 * self.simulation.world.stats().events;
        let mut limit = |Simulation { world, .. }: &mut Simulation| {
            let is_over_budget = world.stats().events > budget;
            if is_over_budget { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let (plan, positions) = fix.apply(self.plan, listing);
        let settles_before = if matches!(fix, ListingFix::Settle) { &[listing][..] } else { &[] };
        let replay = Replay {
            pacer: Some(&mut limit),
            ..Replay::new(&plan, self.script.seed, positions[last], settles_before)
        };
        let (finished, replayed) = replay.run(&mut Silence);

        at_risk.iter().any(|&index| match replayed.get(&positions[index]) {
            Some(result) => result.outcome == ReplayOutcome::Failed,
            None => finished.summary.ending != Ending::CANCELLED,
        })
    }

    fn remaining_steps(&self) -> &[PlannedStep] {
        self.script.current_step.map_or(&[], |(index, _)| &self.plan.steps[index..])
    }

    /// Returns true if the script shows that it wants a node's view in the middle of a transition.
    fn is_early_on_purpose(&self, node: NodeNo) -> bool {
        // A sequence such as `kill 7002, cluster nodes` means "at once".
        let is_in_sequence =
            self.remaining_steps().first().is_some_and(|step| step.origin == StepOrigin::SameLine);
        match &self.listings.last_unsettled_step {
            _ if self.plan.test.ends_before_detection => true,
            Some(Step::Wait(_)) => self.has_later_wait(),
            // `7002 is fail` names no observer, so it may also be meant as a wait for the outcome.
            Some(Step::WaitUntil(condition, _)) => {
                let names_observer = !matches!(condition, Condition::EachRunning(_));
                awaits_symptom(condition, node) && (names_observer || self.has_later_wait())
            }
            Some(wait) if wait.is_wait() => false,
            _ => is_in_sequence || self.has_later_wait(),
        }
    }

    /// Returns true if the script goes on to wait, before it acts on the cluster again.
    fn has_later_wait(&self) -> bool {
        let next = self.remaining_steps().iter().find(|planned| !planned.is_passive());
        next.is_some_and(PlannedStep::is_waiting_step)
    }

    /// Lets a copy settle, but only until the next timer unless `runs_timers`. Returns the first
    /// change of the listing, unless that changes back, or the awaited condition does not last.
    fn next_change(
        &mut self,
        printed: &ListingSample,
        runs_timers: bool,
    ) -> Option<(Time, String)> {
        let (index, _) = self.script.current_step?;
        // Copying a table entry costs less than a quarter of an event.
        let events = self.simulation.world.stats().events;
        let spent = self.listings.replayed_events + (self.plan.nodes.len() as u64).pow(2) / 4;
        let budget = (BASE_EVENT_BUDGET + events / EVENT_BUDGET_DIVISOR).checked_sub(spent)?;

        let mut copy = self.copy_without_clients()?;
        let period = self.simulation.node_timeout().times(LOOK_AHEAD_TIMEOUTS).max(LOOK_AHEAD_MIN);
        let now = self.simulation.now();
        let next_timer = copy.script.next_timer_without_probes();
        let ends_at_timer = !runs_timers && next_timer < now + period;
        copy.script.time_limit =
            if next_timer == NEVER { now + period } else { next_timer + period };
        if !runs_timers {
            copy.script.timers.cutoff = Some(now);
            copy.script.time_limit = next_timer.min(now + period);
        }

        // A large cluster exhausts the budget, and is then judged by the state that it has reached.
        let plan = self.plan;
        let mut sample = printed.clone();
        let mut change = None;
        let mut follow = |Simulation { world, .. }: &mut Simulation| {
            if change.is_none() {
                change = Some(world.now()).zip(sample.update(plan, &WorldView(world)));
            }
            let is_over_budget = world.stats().events > events + budget;
            if is_over_budget { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let replay = Replay {
            copy: Some(copy),
            steps: index + 1..index + 1,
            waits: WaitEdits { settles_at_end: true, ..WaitEdits::default() },
            pacer: Some(&mut follow),
            ..Replay::new(plan, self.script.seed, index, &[])
        };
        let (finished, _) = replay.run(&mut Silence);
        let view = WorldView(&finished.world);
        self.listings.replayed_events = spent + (finished.world.stats().events - events);

        let never_settles = finished.summary.ending == Ending::Limit && !ends_at_timer;
        let has_lasted = |lead: &Step| match lead {
            Step::WaitUntil(condition, _) => WatchedCondition::new(plan, condition).holds(&view),
            Step::WaitReply(query, _) => {
                query.is_read_only() && query_would_pass(plan, query, view.0)
            }
            _ => true,
        };
        printed.clone().update(plan, &view)?;
        change.filter(|_| {
            !never_settles && self.listings.last_unsettled_step.as_ref().is_some_and(has_lasted)
        })
    }
}

impl ListingFix {
    /// Returns the edited plan, and the position in it of each original step. A [`Replay`] adds the
    /// wait of [`ListingFix::Settle`] itself.
    fn apply(self, original: &Plan, listing: usize) -> (Plan, Vec<usize>) {
        let mut plan = original.clone();
        let mut positions = Vec::from_iter(0..plan.steps.len());
        match self {
            ListingFix::Settle => {}
            ListingFix::AutoWait => positions = enable_auto_wait(&mut plan),
            ListingFix::Wait(span) => {
                let step = Step::Wait(SpanRange { low: span, high: span });
                let wait = PlannedStep { step, ..plan.steps[listing].settling_wait() };
                plan.steps.insert(listing, wait);
                for position in &mut positions[listing..] {
                    *position += 1;
                }
            }
        }
        (plan, positions)
    }
}

/// Returns true if a condition waits for `node` to show a sign of a failure or a handshake.
fn awaits_symptom(condition: &Condition, node: NodeNo) -> bool {
    use PeerStatus::{Disconnected, Fail, Handshake, Pfail};

    match condition {
        Condition::PeerStatus(observer, _, Pfail | Fail | Handshake | Disconnected)
        | Condition::State(observer, ClusterInfoState::Fail)
        | Condition::Field(observer, ..) => *observer == node,
        Condition::EachRunning(each) | Condition::Each(each) => {
            each.iter().any(|(_, part)| awaits_symptom(part, node))
        }
        Condition::All(parts) => parts.iter().any(|part| awaits_symptom(part, node)),
        _ => false,
    }
}
