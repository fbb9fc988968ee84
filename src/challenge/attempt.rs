//! Judges an attempt by running the challenge's scenario with the player's steps inserted.
//!
//! A step that turns out to be a typo is removed, and the scenario is run again without it. An
//! ignored step therefore cannot affect the verdict, even if it had an effect before it failed.

use std::ops::ControlFlow;

use crate::challenge::input::{PlayerStep, PlayerStepKind, classify, scenario_with};
use crate::challenge::{Challenge, outcome, steps};
use sim_runner::runner::Options;
use sim_runner::runner::record::{Job, Record, RecordEvent, Sink};
use sim_runner::story::Story;
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::source::Source;
use sim_scenario::step::Step;
use sim_scenario::units::human;
use sim_scenario::{load, reject};
use sim_store::time::{Span, Time};

/// The maximum number of steps in an attempt. Each step that fails costs another run.
const ATTEMPT_STEPS_MAX: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptResult {
    Done(ChallengeSolution),
    /// The goal was not reached. The string describes what happened instead.
    NotYet(String),
}

/// A successful attempt at a challenge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChallengeSolution {
    pub steps: usize,
    /// The key events from the player's first step until the goal was reached, with times relative
    /// to the first fault or command of the run.
    pub moments: Vec<(Span, String)>,
}

/// The verdict on an attempt, with the details that are needed to present it.
#[derive(Debug, Clone)]
pub(crate) struct AttemptReview {
    pub(crate) result: AttemptResult,
    /// The time from which the verdict is certain, unless the player adds a step.
    pub(crate) decided: Time,
    /// The time of the last change in the cluster, at most `decided`.
    pub(crate) settled: Time,
    /// The steps that count, in chronological order.
    pub(crate) moves: Vec<(Time, String)>,
    /// The steps that were left out, each with the reason.
    pub(crate) ignored: Vec<(String, String)>,
    /// The first ignored step that could not be parsed.
    #[cfg_attr(not(feature = "terminal"), allow(dead_code))]
    pub(crate) first_invalid: Option<String>,
    /// The delay that was added to every move because the first one preceded the end of the setup.
    pub(crate) delay: Span,
    /// The scenario that was run, without the goal.
    pub(crate) scenario: String,
}

type Classified = (PlayerStep, PlayerStepKind);

/// Runs the challenge with the player's steps and checks whether the goal was reached.
pub(super) fn review(
    challenge: &Challenge,
    given: Vec<PlayerStep>,
    source: Source,
) -> Result<AttemptReview, Box<Rejected>> {
    if let Some(step) = given.get(ATTEMPT_STEPS_MAX) {
        let label = format!("the limit is {ATTEMPT_STEPS_MAX}");
        return reject(source, vec![Diagnostic::new("too many steps", step.span.clone(), label)]);
    }
    let nodes = load(&challenge.name, challenge.ground.as_bytes(), &[])?.roster.names();
    let (mut kept, mut ignored, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    for step in given {
        match classify(challenge, &step.text, &nodes) {
            PlayerStepKind::Invalid(problem) => ignored.push((step.text, problem)),
            PlayerStepKind::Forbidden => errors.push(forbidden(challenge, &step, &nodes)),
            kind => kept.push((step, kind)),
        }
    }
    let first_invalid = ignored.first().map(|(step, _)| step.clone());
    kept.sort_by_key(|(step, _)| step.at);
    let options = Options {
        without_logs: true,
        judged: challenge.target_invariant.is_some(),
        ..Options::default()
    };
    loop {
        let (timed, delay) = schedule(challenge, &kept);
        errors.extend(timed.iter().filter_map(|step| too_late(challenge, step)));
        if !errors.is_empty() {
            errors.sort_by_key(|error| error.span.start);
            return reject(source, errors);
        }
        let timed: Vec<&PlayerStep> = timed.iter().collect();
        let text = scenario_with(challenge, &timed, &challenge.steps)?;
        let plan = load(&challenge.name, text.as_bytes(), &[])?;
        let mut replies = DelayedOutput::default();
        let story = Story::of(&plan, &options, &mut replies);
        let failures = failed_steps(challenge, &story, &replies);
        if !failures.is_empty() {
            let removed = failures.into_iter().rev().map(|(at, why)| (kept.remove(at).0.text, why));
            let removed: Vec<_> = removed.collect();
            ignored.extend(removed.into_iter().rev());
            continue;
        }
        let accepted = kept.iter().filter(|(_, kind)| *kind == PlayerStepKind::Doubtful);
        errors.extend(accepted.map(|(step, _)| forbidden(challenge, step, &nodes)));
        if !errors.is_empty() {
            return reject(source, errors);
        }
        let moves = timed.iter().zip(&kept).filter(|(_, (_, kind))| *kind == PlayerStepKind::Move);
        let moves: Vec<_> = moves.map(|(it, _)| (story.began + it.at, it.text.clone())).collect();
        let (result, decided, settled) = outcome::verdict(challenge, &story, &moves);
        let scenario = scenario_with(challenge, &timed, &[])?;
        return Ok(AttemptReview {
            result,
            decided,
            settled,
            moves,
            ignored,
            first_invalid,
            delay,
            scenario,
        });
    }
}

/// Returns the steps with their final times, and the delay that was added. If the first move
/// precedes the end of the setup, all steps are delayed equally, which preserves their intervals.
fn schedule(challenge: &Challenge, steps: &[Classified]) -> (Vec<PlayerStep>, Span) {
    let first = steps.iter().find(|(_, kind)| *kind == PlayerStepKind::Move);
    let delay = first.map_or(0, |(step, _)| challenge.begins.0.saturating_sub(step.at.0));
    let earliest = challenge.begins.max(Span::millis(1));
    let timed = |(step, _): &Classified| PlayerStep {
        at: Span(step.at.0.saturating_add(delay)).max(earliest),
        ..step.clone()
    };
    (steps.iter().map(timed).collect(), Span(delay))
}

fn forbidden(challenge: &Challenge, step: &PlayerStep, nodes: &[String]) -> Diagnostic {
    let tools: Vec<String> = challenge.tools.iter().map(|tool| format!("`{tool}`")).collect();
    let label = format!("expected {}", tools.join(" or "));
    Diagnostic::new("this step is not allowed in this challenge", step.span.clone(), label)
        .hint(format!("the nodes are {}", nodes.join(", ")))
}

fn too_late(challenge: &Challenge, step: &PlayerStep) -> Option<Diagnostic> {
    let end = challenge.lasts;
    let message = format!("this step is too late: the challenge ends after {}", human(end));
    (step.at >= end)
        .then(|| Diagnostic::new(message, step.span.clone(), "expected an earlier time"))
}

/// Returns the index of each of the player's steps that failed, with the reason, in order.
fn failed_steps(
    challenge: &Challenge,
    story: &Story<'_>,
    replies: &DelayedOutput,
) -> Vec<(usize, String)> {
    // The setup's own delayed steps all precede `begins`.
    let planned = story.plan.steps.iter().filter(|step| step.after >= Some(challenge.begins));
    let planned = planned.enumerate();
    let commands = planned.clone().filter(|(_, step)| matches!(step.step, Step::Command(_)));
    let sent = replies.jobs.iter().filter(|(at, _)| *at >= story.began + challenge.begins);
    let rejected = commands.zip(sent).filter_map(|((at, _), (_, printed))| {
        let last = printed.lines().last()?;
        let unreachable = last.starts_with("Could not connect");
        let reply = last.strip_prefix("(error) ").map(|error| error.trim_end_matches([' ', ',']));
        let reply = reply.map(|error| format!("the node replied \"{error}\""));
        Some((at, reply.or_else(|| unreachable.then(|| "the node is down".to_owned()))?))
    });
    let rejected: Vec<_> = rejected.collect();
    match &story.summary.failure {
        Some(failure) if rejected.is_empty() => planned
            .filter(|(_, step)| step.span.contains(&failure.span.start))
            .map(|(at, _)| (at, failure.label.clone()))
            .collect(),
        _ => rejected,
    }
}

/// A sink that collects the start time and the output of every delayed redis-cli command.
#[derive(Default)]
struct DelayedOutput {
    jobs: Vec<(Time, String)>,
}

impl Sink for DelayedOutput {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Step(line, _) if line.starts_with("redis-cli") => {
                self.jobs.push((record.at, String::new()));
            }
            RecordEvent::Output(Job::Beside(number), _, text) => {
                if let Some((_, printed)) = self.jobs.get_mut(*number as usize) {
                    printed.push_str(text);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl ChallengeSolution {
    /// Returns a sentence that compares this solution with the best known step count.
    #[must_use]
    pub fn sentence(&self, best: usize) -> String {
        let needed = steps(self.steps);
        match self.steps.cmp(&best) {
            std::cmp::Ordering::Less => {
                format!("Solved in {needed}, a new record. The previous best was {best}.")
            }
            std::cmp::Ordering::Equal => format!("Solved in {needed}, matching the best so far."),
            std::cmp::Ordering::Greater => format!("Solved in {needed}. Best so far: {best}."),
        }
    }
}
