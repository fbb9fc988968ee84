//! Decides whether a run reached the goal of a challenge, and at which moment.

use crate::challenge::account::{describe_failure, describe_run};
use crate::challenge::{AttemptResult, Challenge, ChallengeSolution};
use sim_engine::invariants::Violation;
use sim_engine::workload::Figure;
use sim_node::effect::Notice;
use sim_runner::runner::record::Ending;
use sim_runner::story::{Act, Story, Timeline, moments};
use sim_scenario::condition::{Comparison, Condition};
use sim_scenario::step::{Step, WorkloadOperand};
use sim_store::time::{Span, Time};

/// The maximum number of timeline events in the summary of a solution.
const MOMENTS_MAX: usize = 6;
/// The time from reaching the goal to declaring the win. A node reports a new role only after it has
/// saved nodes.conf, and the picture at the win must show that role.
const NOTICE_DELAY: Span = Span::millis(10);

/// Returns the result, the time at which it is decided, and the time of the last change before it.
///
/// A loss is only decided at the time limit, because the player can act until then.
pub(super) fn verdict(
    challenge: &Challenge,
    story: &Story<'_>,
    moves: &[(Time, String)],
) -> (AttemptResult, Time, Time) {
    let timeline = Timeline::of(story);
    let begins = story.began + challenge.begins;
    let last_move = moves.last().map_or(begins, |(at, _)| *at);
    let settled = last_change(story, &timeline).max(last_move);
    let violation = challenge.target_invariant.map(|invariant| {
        let violations = story.breaches.iter().filter(|breach| breach.violates(invariant));
        violations.min_by_key(|breach| breach.at).ok_or(invariant)
    });
    let shortfall = match (&story.summary.failure, violation.transpose()) {
        (Some(failure), _) => describe_failure(story, &timeline.names, failure),
        _ if story.summary.ending != Ending::Done => "The run ended early".to_owned(),
        (None, Err(invariant)) => {
            format!("The goal is to break a guarantee that held: {}", invariant.description())
        }
        (None, Ok(violation)) => {
            let goal = story.plan.steps.iter().rev().take(challenge.steps.len());
            let times = goal.map(|step| met_since(story, &step.step, settled));
            let reached = times.chain(violation.map(|it| it.at)).fold(last_move, Time::max);
            let decided = (reached + NOTICE_DELAY).min(story.ended);
            let first = moves.first().map_or(begins, |(at, _)| *at);
            let moments = summary(story, &timeline, violation, first, decided);
            let solution = ChallengeSolution { steps: moves.len(), moments };
            return (AttemptResult::Done(solution), decided, settled.min(decided));
        }
    };
    let mut sentences = match moves {
        [] => vec!["You made no move".to_owned()],
        [(first, _), ..] => describe_run(story, &timeline, *first),
    };
    sentences.push(shortfall);
    (AttemptResult::NotYet(sentences.join(". ")), story.ended, settled)
}

/// Returns the time of the last timeline event, or of the last change of a node's cluster state.
fn last_change(story: &Story<'_>, timeline: &Timeline) -> Time {
    let states =
        story.turns.iter().filter(|it| matches!(it.act, Act::Notice(_, Notice::State { .. })));
    let rows = timeline.lines.iter().map(|line| line.until);
    rows.chain(states.map(|event| event.at)).fold(story.began, Time::max)
}

/// Returns the time by which a passing goal step was satisfied. Falls back to the end of the run
/// for steps that cannot be evaluated from the recorded events.
fn met_since(story: &Story<'_>, step: &Step, settled: Time) -> Time {
    match step {
        Step::StopWorkload(_) => story.began,
        Step::Expect(Condition::Cluster(_) | Condition::State(..)) => settled,
        Step::ExpectReply(query) if query.field.as_deref() == Some("role") => settled,
        Step::ExpectWorkload(name, goal) if goal.figure == Figure::Lost => {
            let is_minimum = matches!(goal.comparison, Comparison::More | Comparison::AtLeast);
            let (WorkloadOperand::Number(wanted), true) = (goal.operand, is_minimum) else {
                return story.ended;
            };
            let workloads = story.workloads.iter().filter(|workload| workload.name == *name);
            let mut losses: Vec<_> = workloads.flat_map(|workload| &workload.events).collect();
            losses.sort_by_key(|event| event.at);
            let mut lost = 0;
            let enough = losses.into_iter().find(|event| {
                lost += event.lost;
                goal.comparison.holds(lost, wanted)
            });
            enough.map_or(story.ended, |event| event.at)
        }
        _ => story.ended,
    }
}

/// Lists the key events from `first` to `last`, and the violation of the target invariant.
fn summary(
    story: &Story<'_>,
    Timeline { names, zero, .. }: &Timeline,
    violation: Option<&Violation>,
    first: Time,
    last: Time,
) -> Vec<(Span, String)> {
    let all = moments(story);
    let named = all.iter().filter(|moment| moment.name.is_some() && moment.at >= first);
    let mut events: Vec<(Span, String)> = named
        .filter_map(|it| Some((it.at.min(last).since(*zero), it.text_by(last)?.to_owned())))
        .collect();
    // If there are too many events, keep the first and last few.
    if let Some(surplus) = events.len().checked_sub(MOMENTS_MAX) {
        events.drain(MOMENTS_MAX / 2..MOMENTS_MAX / 2 + surplus);
    }
    if let Some(breach) = violation {
        let nodes = match breach.nodes.as_slice() {
            [] => String::new(),
            nodes => format!(" ({})", names.list(nodes)),
        };
        let place = events.partition_point(|(at, _)| *at <= breach.at.since(*zero));
        events.insert(place, (breach.at.since(*zero), format!("{}{nodes}", breach.way)));
    }
    events
}
