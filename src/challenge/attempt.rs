//! Judges an attempt by running the challenge's scenario with the player's steps inserted.
//!
//! A step that turns out to be a typo is removed, and the scenario is run again without it. An
//! ignored step therefore cannot affect the verdict, even if it had an effect before it failed.

use std::ops::ControlFlow;

use crate::challenge::input::{PlayerStep, PlayerStepKind, classify, scenario_with_steps};
use crate::challenge::{Challenge, format_step_count, outcome};
use sim_analysis::trace::Trace;
use sim_core::{SharedSort, Span, Time};
use sim_runner::{CliStart, Job, Options, Record, RecordEvent, Sink, SinkHooks};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::durations::human_readable;
use sim_scenario::step::Step;
use sim_scenario::{Source, load, reject};

/// The maximum number of steps in an attempt. Each step that fails costs another run.
const ATTEMPT_STEPS_MAX: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptResult {
    Solved(ChallengeSolution),
    /// The goal was not reached. Contains one sentence with the reason.
    Unsolved(String),
}

/// A successful attempt at a challenge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChallengeSolution {
    pub steps: usize,
    /// The key events from the player's first step until the goal was reached, with times relative
    /// to the first fault or command of the run.
    pub key_events: Vec<(Span, String)>,
}

/// The verdict on an attempt, with the details that are needed to present it.
#[derive(Debug, Clone)]
pub(crate) struct AttemptReview {
    pub(crate) result: AttemptResult,
    /// A few sentences on what happened in the player's run.
    pub(crate) account: String,
    /// The time from which the verdict is certain, unless the player adds a step.
    pub(crate) decided_at: Time,
    /// The time of the last change in the cluster, at most `decided`.
    pub(crate) settled_at: Time,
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
    /// The plan of the judged run, with the goal.
    #[cfg(test)]
    pub(crate) judged_plan: sim_scenario::plan::Plan,
}

/// The player's steps, sorted by what happens to them.
struct ChallengeAttempt<'a> {
    challenge: &'a Challenge,
    node_names: Vec<String>,
    /// The steps to run, in chronological order.
    accepted: Vec<(PlayerStep, PlayerStepKind)>,
    /// The steps that were left out, each with the reason.
    ignored: Vec<(String, String)>,
    first_invalid: Option<String>,
    errors: Vec<Diagnostic>,
}

impl<'a> ChallengeAttempt<'a> {
    /// Sets aside the steps that are invalid or forbidden, without running any of them.
    fn new(challenge: &'a Challenge, steps: Vec<PlayerStep>) -> Result<Self, Box<Rejected>> {
        let node_names = load(&challenge.name, challenge.base.as_bytes(), &[])?.roster.names();

        let mut accepted = Vec::new();
        let mut ignored = Vec::new();
        let mut errors = Vec::new();
        for step in steps {
            match classify(challenge, &step.text, &node_names) {
                PlayerStepKind::Invalid(problem) => ignored.push((step.text, problem)),
                PlayerStepKind::Forbidden => {
                    errors.push(forbidden_step_error(challenge, &step, &node_names))
                }
                kind => accepted.push((step, kind)),
            }
        }
        accepted.shared_sort_by_key(|(step, _)| step.at);

        let first_invalid = ignored.first().map(|(step, _)| step.clone());
        Ok(ChallengeAttempt { challenge, node_names, accepted, ignored, first_invalid, errors })
    }

    /// Returns the steps with their final times, and the delay that was added. If the first move
    /// precedes the end of the setup, all steps are delayed equally, to preserve their intervals.
    fn schedule(&self) -> (Vec<PlayerStep>, Span) {
        let starts_at = self.challenge.starts_at;
        let first_move = self.accepted.iter().find(|(_, kind)| *kind == PlayerStepKind::Move);
        let delay = first_move.map_or(0, |(step, _)| starts_at.0.saturating_sub(step.at.0));

        let earliest = starts_at.max(Span::millis(1));
        let steps = self.accepted.iter().map(|(step, _)| PlayerStep {
            at: Span(step.at.0.saturating_add(delay)).max(earliest),
            ..step.clone()
        });
        (steps.collect(), Span(delay))
    }

    /// Leaves out the steps with these indices, which must be in ascending order.
    fn ignore(&mut self, failures: Vec<(usize, String)>) {
        for (removed, (index, reason)) in failures.into_iter().enumerate() {
            let (step, _) = self.accepted.remove(index - removed);
            self.ignored.push((step.text, reason));
        }
    }

    /// Judges the run of the `scheduled` steps, none of which has failed.
    fn evaluate(
        mut self,
        trace: &Trace<'_>,
        scheduled: &[PlayerStep],
        delay: Span,
        source: Source,
    ) -> Result<AttemptReview, Box<Rejected>> {
        let challenge = self.challenge;
        let mut moves = Vec::new();
        for (step, (_, kind)) in scheduled.iter().zip(&self.accepted) {
            match kind {
                PlayerStepKind::Move => moves.push((trace.started_at + step.at, step.text.clone())),
                // The challenge does not allow this command. It would be excused as a typo if the
                // node had rejected it.
                PlayerStepKind::OtherCommand => {
                    self.errors.push(forbidden_step_error(challenge, step, &self.node_names))
                }
                _ => {}
            }
        }
        if !self.errors.is_empty() {
            return reject(source, self.errors);
        }

        let (result, decided_at, settled_at) = outcome::verdict(challenge, trace, &moves);
        Ok(AttemptReview {
            result,
            account: outcome::account(challenge, trace, &moves),
            decided_at,
            settled_at,
            moves,
            ignored: self.ignored,
            first_invalid: self.first_invalid,
            delay,
            scenario: scenario_with_steps(challenge, scheduled, &[])?,
            #[cfg(test)]
            judged_plan: trace.plan.clone(),
        })
    }
}

/// Runs the challenge with the player's steps and checks whether the goal was reached.
pub(super) fn review(
    challenge: &Challenge,
    steps: Vec<PlayerStep>,
    source: Source,
) -> Result<AttemptReview, Box<Rejected>> {
    if let Some(step) = steps.get(ATTEMPT_STEPS_MAX) {
        let label = format!("the limit is {ATTEMPT_STEPS_MAX}");
        return reject(source, vec![Diagnostic::new("too many steps", step.span.clone(), label)]);
    }

    let mut attempt = ChallengeAttempt::new(challenge, steps)?;
    let options = Options { without_logs: true, ..Options::default() };

    // A step that fails counts as a typo, so repeat the run without it until no step fails.
    loop {
        let (scheduled, delay) = attempt.schedule();
        attempt
            .errors
            .extend(scheduled.iter().filter_map(|step| time_limit_error(challenge, step)));
        if !attempt.errors.is_empty() {
            attempt.errors.shared_sort_by_key(|error| error.span.start);
            return reject(source, attempt.errors);
        }

        let text = scenario_with_steps(challenge, &scheduled, &challenge.goal_steps)?;
        let plan = load(&challenge.name, text.as_bytes(), &[])?;
        let mut replies = DelayedOutput::default();
        let trace = Trace::of(&plan, &options, &mut replies);

        let failures = failed_steps(challenge, &trace, &replies);
        if failures.is_empty() {
            return attempt.evaluate(&trace, &scheduled, delay, source);
        }
        attempt.ignore(failures);
    }
}

fn forbidden_step_error(challenge: &Challenge, step: &PlayerStep, nodes: &[String]) -> Diagnostic {
    let allowed_steps: Vec<String> =
        challenge.allowed_steps.iter().map(|pattern| format!("`{pattern}`")).collect();
    let label = format!("expected {}", allowed_steps.join(" or "));
    Diagnostic::new("this step is not allowed in this challenge", step.span.clone(), label)
        .hint(format!("the nodes are {}", nodes.join(", ")))
}

fn time_limit_error(challenge: &Challenge, step: &PlayerStep) -> Option<Diagnostic> {
    let end = challenge.time_limit;
    if step.at < end {
        return None;
    }
    let message =
        format!("this step is too late: the challenge ends after {}", human_readable(end));
    Some(Diagnostic::new(message, step.span.clone(), "expected an earlier time"))
}

/// Returns the index of each of the player's steps that failed, with the reason, in order.
fn failed_steps(
    challenge: &Challenge,
    trace: &Trace<'_>,
    replies: &DelayedOutput,
) -> Vec<(usize, String)> {
    // The player's steps are those delayed until `begins` or later. Earlier ones are the setup.
    let player_steps =
        trace.plan.steps.iter().filter(|step| step.after >= Some(challenge.starts_at)).enumerate();
    let outputs =
        replies.jobs.iter().filter(|(time, _)| *time >= trace.started_at + challenge.starts_at);

    // An error reply does not end the run, so look at the output of each command.
    let mut failures = Vec::new();
    let commands = player_steps.clone().filter(|(_, step)| matches!(step.step, Step::Command(_)));
    for ((index, _), (_, output)) in commands.zip(outputs) {
        if let Some(reason) = command_error(output) {
            failures.push((index, reason));
        }
    }

    // Otherwise, look for a step that ended the run.
    if failures.is_empty()
        && let Some(failure) = &trace.summary.failure
    {
        for (index, step) in player_steps {
            if step.span.contains(&failure.span.start) {
                failures.push((index, failure.label.clone()));
            }
        }
    }
    failures
}

/// Describes the error in the last line of redis-cli's output, if there is one.
fn command_error(output: &str) -> Option<String> {
    let last_line = output.lines().last()?;
    if last_line.starts_with("Could not connect") {
        return Some("the node is down".to_owned());
    }
    let error = last_line.strip_prefix("(error) ")?.trim_end_matches([' ', ',']);
    Some(format!("the node replied \"{error}\""))
}

/// A sink that collects the start time and the output of every delayed redis-cli command.
#[derive(Default)]
struct DelayedOutput {
    jobs: Vec<(Time, String)>,
}

impl Sink for DelayedOutput {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Output(Job::Beside(number), _, text) = &record.what
            && let Some((_, printed)) = self.jobs.get_mut(*number as usize)
        {
            printed.push_str(text);
        }
        ControlFlow::Continue(())
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for DelayedOutput {
    fn cli_started(&mut self, start: &CliStart) {
        if start.delayed_step.is_some() {
            self.jobs.push((start.at, String::new()));
        }
    }
}

impl ChallengeSolution {
    /// Returns a sentence that compares this solution with the best known step count.
    #[must_use]
    pub(crate) fn describe(&self, best: usize) -> String {
        let needed = format_step_count(self.steps);
        match self.steps.cmp(&best) {
            std::cmp::Ordering::Less => {
                format!("Solved in {needed}, a new record. The previous best was {best}.")
            }
            std::cmp::Ordering::Equal => format!("Solved in {needed}, matching the best so far."),
            std::cmp::Ordering::Greater => format!("Solved in {needed}. Best so far: {best}."),
        }
    }
}
