//! Decides whether a run reached the goal of a challenge, and at which moment.

use crate::challenge::clause::{ClauseMet, PlayedRun};
use crate::challenge::{AttemptResult, Challenge, ChallengeSolution};
use sim_analysis::lesson::describe_unmet_step;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{EventKind, Outage, Timeline, Trace, captions, summary};
use sim_core::{SharedSort, Span, Time};
use sim_engine::Counter;
use sim_node::Notice;
use sim_runner::Ending;
use sim_scenario::condition::{Comparison, Condition};
use sim_scenario::step::{Step, WorkloadAssertion, WorkloadOperand};

/// The maximum number of timeline events in the summary of a solution.
const KEY_EVENTS_MAX: usize = 6;
/// The time from reaching the goal to declaring the win. A node reports a new role only after it has
/// saved nodes.conf, and the picture at the win must show that role.
const VERDICT_DELAY: Span = Span::millis(10);

/// Returns the result, the time at which it is decided, and the time of the last change before it.
///
/// A loss is only decided at the time limit, because the player can act until then.
pub(super) fn verdict(
    challenge: &Challenge,
    trace: &Trace<'_>,
    moves: &[(Time, String)],
) -> (AttemptResult, Time, Time) {
    let timeline = Timeline::of(trace);
    let starts_at = trace.started_at + challenge.starts_at;
    let first_move = moves.first().map_or(starts_at, |(time, _)| *time);
    let last_move = moves.last().map_or(starts_at, |(time, _)| *time);
    let settled_at = last_change(trace, &timeline).max(last_move);

    let run = PlayedRun { trace, names: &timeline.names, starts_at };
    let clauses = match check_goal(challenge, &run) {
        Ok(clauses) => clauses,
        Err(reason) => return (AttemptResult::Unsolved(reason + "."), trace.ended_at, settled_at),
    };

    // The goal is reached once all of its parts hold. Its steps are the last ones in the plan.
    let mut reached_at = last_move;
    for goal in trace.plan.steps.iter().rev().take(challenge.goal_steps.len()) {
        reached_at = reached_at.max(goal_met_at(trace, &goal.step, settled_at));
    }
    for clause in &clauses {
        reached_at = reached_at.max(clause.at);
    }

    let decided_at = (reached_at + VERDICT_DELAY).min(trace.ended_at);
    let key_events = key_events(trace, &timeline, clauses, first_move, decided_at);
    let solution = ChallengeSolution { steps: moves.len(), key_events };
    (AttemptResult::Solved(solution), decided_at, settled_at.min(decided_at))
}

/// Describes the player's own run, whatever the verdict. The task has described the setup already.
pub(super) fn account(
    challenge: &Challenge,
    trace: &Trace<'_>,
    moves: &[(Time, String)],
) -> String {
    if moves.is_empty() {
        return "You made no move.".to_owned();
    }
    let names = DisplayNames::of(&trace.plan.roster);
    let starts_at = trace.started_at + challenge.starts_at;
    summary::opening_sentences_since(trace, &Outage::all(trace), &names, starts_at)
}

/// Checks every part of the goal. If the run missed one, fails with a sentence for the player.
fn check_goal(challenge: &Challenge, run: &PlayedRun<'_>) -> Result<Vec<ClauseMet>, String> {
    let summary = &run.trace.summary;
    if summary.failure.is_none() && summary.ending != Ending::Done {
        return Err("The run ended early".to_owned());
    }

    let clauses = challenge.goal_clauses.iter().map(|clause| run.check(clause));
    let clauses = clauses.collect::<Result<_, _>>()?;
    match &summary.failure {
        Some(failure) => Err(describe_unmet_step(run.trace, run.names, failure)),
        None => Ok(clauses),
    }
}

/// Returns the time of the last timeline event, or of the last change of a node's cluster state.
fn last_change(trace: &Trace<'_>, timeline: &Timeline) -> Time {
    let states = trace
        .events
        .iter()
        .filter(|event| matches!(event.kind, EventKind::Notice(_, Notice::State { .. })));
    let rows = timeline.rows.iter().map(|line| line.until);
    rows.chain(states.map(|event| event.at)).fold(trace.started_at, Time::max)
}

/// Returns the time by which a passing goal step was satisfied. Falls back to the end of the run
/// for steps that cannot be evaluated from the recorded events.
fn goal_met_at(trace: &Trace<'_>, step: &Step, settled: Time) -> Time {
    match step {
        Step::StopWorkload(_) => trace.started_at,
        Step::Expect(
            Condition::Cluster(_) | Condition::Healthy | Condition::Served | Condition::State(..),
        ) => settled,
        Step::ExpectReply(query) if query.field.as_deref() == Some("role") => settled,
        Step::ExpectWorkload(name, goal) => {
            loss_goal_met_at(trace, name, goal).unwrap_or(trace.ended_at)
        }
        _ => trace.ended_at,
    }
}

/// Returns the time at which a workload met a goal such as `lost >= 10`, or `None` for other goals.
fn loss_goal_met_at(trace: &Trace<'_>, name: &str, goal: &WorkloadAssertion) -> Option<Time> {
    let WorkloadOperand::Number(wanted) = goal.operand else { return None };
    let is_minimum = matches!(goal.comparison, Comparison::Greater | Comparison::AtLeast);
    if goal.counter != Counter::Lost || !is_minimum {
        return None;
    }

    let workloads = trace.workloads.iter().filter(|workload| workload.name == name);
    let mut losses: Vec<_> = workloads.flat_map(|workload| &workload.events).collect();
    losses.shared_sort_by_key(|event| event.at);

    let mut lost = 0;
    for event in losses {
        lost += event.lost;
        if goal.comparison.holds(lost, wanted) {
            return Some(event.at);
        }
    }
    None
}

/// Lists the key events between `from` and `until`, and those that meet the clauses.
/// Times are relative to the timeline's zero.
fn key_events(
    trace: &Trace<'_>,
    timeline: &Timeline,
    clauses: Vec<ClauseMet>,
    from: Time,
    until: Time,
) -> Vec<(Span, String)> {
    let mut events = Vec::new();
    for moment in captions(trace) {
        if moment.name.is_some()
            && moment.at >= from
            && let Some(text) = moment.text_at(until)
        {
            events.push((moment.at.min(until).since(timeline.time_origin), text.to_owned()));
        }
    }

    // If there are too many events, keep the first and last few.
    if let Some(surplus) = events.len().checked_sub(KEY_EVENTS_MAX) {
        events.drain(KEY_EVENTS_MAX / 2..KEY_EVENTS_MAX / 2 + surplus);
    }

    for clause in clauses {
        let Some(text) = clause.caption else { continue };
        let time = clause.at.since(timeline.time_origin);
        let index = events.partition_point(|(event_time, _)| *event_time <= time);
        events.insert(index, (time, text));
    }
    events
}
