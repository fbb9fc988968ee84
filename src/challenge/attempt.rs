//! Judges an attempt by running the challenge's scenario with the player's steps inserted.

use crate::challenge::tool::is_read_only;
use crate::challenge::{Challenge, steps};
use sim_runner::lesson::{line, to_toml};
use sim_runner::runner::Options;
use sim_runner::runner::record::{Ending, Silence};
use sim_runner::story::timeline::Timeline;
use sim_runner::story::{Story, moments};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::file::ScriptStep;
use sim_scenario::located::Located;
use sim_scenario::plan::Plan;
use sim_scenario::source::{ByteSpan, Source};
use sim_scenario::units::{self, human};
use sim_scenario::{load, parse, reject};
use sim_store::time::Span;

/// The maximum number of timeline events in the summary of a solution.
const MOMENTS_MAX: usize = 6;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptResult {
    Done(ChallengeSolution),
    /// The goal was not reached. The string explains why.
    NotYet(String),
}

/// A successful attempt at a challenge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChallengeSolution {
    pub steps: usize,
    /// The key events of the run, with times relative to the first fault or command.
    pub moments: Vec<(Span, String)>,
}

/// A step added by the player, with its location in the source for error messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PlayerStep {
    /// The time at which the step runs, relative to the start of the script.
    at: Span,
    text: String,
    span: ByteSpan,
}

/// Returns the steps in `plan` that are not part of the challenge's own scenario.
pub(super) fn added_steps(
    challenge: &Challenge,
    plan: &Plan,
) -> Result<Vec<PlayerStep>, Box<Rejected>> {
    let base = load(&challenge.name, challenge.ground.as_bytes(), &[])?;
    let mut given: Vec<Vec<String>> = base.steps.iter().map(|step| step.lines()).collect();
    let mut clock = Span::ZERO;
    let mut found = Vec::new();
    for step in &plan.steps {
        if let Some(at) = given.iter().position(|lines| *lines == step.lines()) {
            given.remove(at);
            continue;
        }
        // Input lines of an interactive redis-cli session are part of the same step.
        let typed = step.lines().into_iter().skip(1);
        let text = std::iter::once(step.text.clone()).chain(typed).collect::<Vec<_>>().join("\n");
        if let Some(pause) = wait_duration(&text) {
            clock = clock + pause;
            continue;
        }
        let at = clock + step.after.unwrap_or(Span::ZERO);
        found.push(PlayerStep { at, text, span: step.span.clone() });
    }
    Ok(found)
}

/// Returns the duration of a plain `wait` step, or `None` for any other step.
pub(super) fn wait_duration(text: &str) -> Option<Span> {
    units::positive(text.strip_prefix("wait ")?.trim()).ok()
}

/// Parses one step per line, skipping blank lines and comments.
pub(super) fn parse_steps(
    name: &str,
    lines: &str,
) -> Result<(Vec<PlayerStep>, Source), Box<Rejected>> {
    let mut clock = Span::ZERO;
    let mut found = Vec::new();
    let mut begin = 0;
    for line in lines.split_inclusive('\n') {
        let text = line.trim();
        let start = begin + line.len() - line.trim_start().len();
        let span = start..start + text.len();
        begin += line.len();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        if let Some(pause) = wait_duration(text) {
            clock = clock + pause;
            continue;
        }
        let (after, text) = match text.strip_prefix("after ") {
            Some(rest) => {
                let (time, step) = rest.trim_start().split_once(' ').unwrap_or((rest, ""));
                match units::positive(time) {
                    Ok(after) => (after, step.trim()),
                    Err(error) => {
                        let diagnostic =
                            Diagnostic::new(error.problem, span, "expected `after 5s STEP`");
                        return reject(
                            Source::new(name, lines),
                            vec![diagnostic.maybe_hint(error.hint)],
                        );
                    }
                }
            }
            None => (Span::ZERO, text),
        };
        found.push(PlayerStep { at: clock + after, text: text.to_owned(), span });
    }
    Ok((found, Source::new(name, lines)))
}

/// Runs the challenge with the player's steps and checks whether the goal was reached.
pub(super) fn judge(
    challenge: &Challenge,
    mut player_steps: Vec<PlayerStep>,
    source: Source,
) -> Result<AttemptResult, Box<Rejected>> {
    let mut file = parse(&challenge.name, challenge.ground.as_bytes(), &[])?;
    let base = load(&challenge.name, challenge.ground.as_bytes(), &[])?;
    let nodes = base.roster.names();
    let end = challenge.lasts;
    let errors: Vec<Diagnostic> =
        player_steps.iter().filter_map(|step| check_step(challenge, step, &nodes, end)).collect();
    if !errors.is_empty() {
        return reject(source, errors);
    }
    player_steps.sort_by_key(|step| step.at);
    let script = &mut file.script.value.steps;
    for step in &player_steps {
        // Insert each step where the playground would, so that this run is identical to the one the
        // player watched.
        let at = step.at.max(Span::millis(1));
        let is_later = |other: &Located<ScriptStep>| due(&other.value).is_none_or(|due| due > at);
        let place = script.iter().position(is_later).unwrap_or(script.len());
        script.insert(place, line(&format!("after {} {}", human(at), step.text)));
    }
    script.extend(challenge.steps.iter().map(|step| line(step)));
    let plan = load(&challenge.name, to_toml(&file)?.as_bytes(), &[])?;
    let options = Options {
        without_logs: true,
        judged: challenge.target_invariant.is_some(),
        ..Options::default()
    };
    let story = Story::of(&plan, &options, &mut Silence);
    if let Some(why) = unmet_goal(challenge, &plan, &story) {
        return Ok(AttemptResult::NotYet(why));
    }
    let scored = player_steps.iter().filter(|step| !is_read_only(&step.text, &nodes));
    Ok(AttemptResult::Done(ChallengeSolution {
        steps: scored.count(),
        moments: summary(challenge, &story),
    }))
}

/// Returns the delay of an `after` step.
fn due(step: &ScriptStep) -> Option<Span> {
    let ScriptStep::Line(text) = step else { return None };
    units::positive(text.strip_prefix("after ")?.split(' ').next()?).ok()
}

/// Returns an error if the step is not allowed or is scheduled after the time limit.
fn check_step(
    challenge: &Challenge,
    step: &PlayerStep,
    nodes: &[String],
    end: Span,
) -> Option<Diagnostic> {
    if !is_read_only(&step.text, nodes)
        && !challenge.tools.iter().any(|tool| tool.matches(&step.text, nodes))
    {
        let tools: Vec<String> = challenge.tools.iter().map(|tool| format!("`{tool}`")).collect();
        let label = format!("expected {}", tools.join(" or "));
        let diagnostic =
            Diagnostic::new("this step is not allowed in this challenge", step.span.clone(), label);
        return Some(diagnostic.hint(format!("the nodes are {}", nodes.join(", "))));
    }
    let message = format!("this step is too late: the challenge ends after {}", human(end));
    (step.at >= end)
        .then(|| Diagnostic::new(message, step.span.clone(), "expected an earlier time"))
}

/// Returns why the run missed the goal, or `None` if it succeeded.
fn unmet_goal(challenge: &Challenge, plan: &Plan, story: &Story<'_>) -> Option<String> {
    let summary = &story.summary;
    if let Some(failure) = &summary.failure {
        let step = plan.steps.iter().find(|step| step.span.contains(&failure.span.start));
        let step = step.map_or("", |step| step.text.as_str());
        let is_goal = challenge.steps.iter().any(|asked| asked == step);
        let condition = step.strip_prefix("expect ").filter(|_| is_goal);
        return Some(match condition {
            Some(condition) => {
                format!("the goal requires `{condition}`, but {}", failure.finding())
            }
            None => format!("step `{step}` failed: {}, {}", failure.message, failure.label),
        });
    }
    if summary.ending != Ending::Done {
        return Some(format!("the run ended early: {}", summary.ending.word()));
    }
    let invariant = challenge.target_invariant?;
    let is_violated = story.breaches.iter().any(|breach| breach.violates(invariant));
    (!is_violated).then(|| format!("the invariant still holds: {}", invariant.description()))
}

/// Summarises a solution. The summary lists the key timeline events and the violation of the target
/// invariant.
fn summary(challenge: &Challenge, story: &Story<'_>) -> Vec<(Span, String)> {
    let Timeline { names, zero, .. } = Timeline::of(story);
    let all = moments(story);
    let named = all.iter().filter(|moment| moment.name.is_some());
    let mut events: Vec<(Span, String)> =
        named.map(|moment| (moment.at.since(zero), moment.text.clone())).collect();
    // If there are too many events, keep the first and last few.
    if let Some(surplus) = events.len().checked_sub(MOMENTS_MAX) {
        events.drain(MOMENTS_MAX / 2..MOMENTS_MAX / 2 + surplus);
    }
    let violation =
        story.breaches.iter().find(|breach| Some(breach.invariant) == challenge.target_invariant);
    if let Some(breach) = violation {
        let nodes = match breach.nodes.as_slice() {
            [] => String::new(),
            nodes => format!(" ({})", names.list(nodes)),
        };
        let place = events.partition_point(|(at, _)| *at <= breach.at.since(zero));
        events.insert(place, (breach.at.since(zero), format!("{}{nodes}", breach.way)));
    }
    events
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
