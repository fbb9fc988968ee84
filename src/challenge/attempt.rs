//! Judges what a player has done: the engine runs the challenge with the player's steps.

use crate::challenge::tool::looks;
use crate::challenge::{Challenge, steps};
use sim_runner::lesson::{line, written};
use sim_runner::runner::Options;
use sim_runner::runner::record::{Ending, Silence};
use sim_runner::story::timeline::Timeline;
use sim_runner::story::{Story, moments};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::file::ScriptStep;
use sim_scenario::located::Located;
use sim_scenario::plan::Plan;
use sim_scenario::source::{Bytes, Source};
use sim_scenario::units::{self, human};
use sim_scenario::{load, parse, reject};
use sim_store::time::Span;

/// So many moments say how a player has done it.
const MOMENTS_MAX: usize = 6;

/// What an attempt comes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptResult {
    /// It is done.
    Done(Feat),
    /// It is not, for this reason.
    NotYet(String),
}

/// A solution of a player.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Feat {
    /// How many steps it took.
    pub steps: usize,
    /// How it went: when, since the first thing that was done, and what happened.
    pub moments: Vec<(Span, String)>,
}

/// A step of a player, and where it stands in the player's text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PlayerStep {
    /// When it is done, since the script began.
    at: Span,
    text: String,
    span: Bytes,
}

/// The steps that a player has added to the scenario of a challenge.
pub(super) fn added(challenge: &Challenge, plan: &Plan) -> Result<Vec<PlayerStep>, Box<Rejected>> {
    let ground = load(&challenge.name, challenge.ground.as_bytes(), &[])?;
    let mut given: Vec<Vec<String>> = ground.steps.iter().map(|step| step.lines()).collect();
    let mut clock = Span::ZERO;
    let mut found = Vec::new();
    for step in &plan.steps {
        if let Some(at) = given.iter().position(|lines| *lines == step.lines()) {
            given.remove(at);
            continue;
        }
        // Lines that are typed into a redis-cli belong to it.
        let typed = step.lines().into_iter().skip(1);
        let text = std::iter::once(step.text.clone()).chain(typed).collect::<Vec<_>>().join("\n");
        if let Some(pause) = pause(&text) {
            clock = clock + pause;
            continue;
        }
        let at = clock + step.after.unwrap_or(Span::ZERO);
        found.push(PlayerStep { at, text, span: step.span.clone() });
    }
    Ok(found)
}

/// How long a step only waits, if it does nothing else.
pub(super) fn pause(text: &str) -> Option<Span> {
    units::positive(text.strip_prefix("wait ")?.trim()).ok()
}

/// Steps that stand in lines of their own.
pub(super) fn listed(name: &str, lines: &str) -> Result<(Vec<PlayerStep>, Source), Box<Rejected>> {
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
        if let Some(pause) = pause(text) {
            clock = clock + pause;
            continue;
        }
        let (after, text) = match text.strip_prefix("after ") {
            Some(rest) => {
                let (time, step) = rest.trim_start().split_once(' ').unwrap_or((rest, ""));
                match units::positive(time) {
                    Ok(after) => (after, step.trim()),
                    Err(error) => {
                        let mistake =
                            Diagnostic::new(error.problem, span, "expected `after 5s STEP`");
                        return reject(
                            Source::new(name, lines),
                            vec![mistake.maybe_hint(error.hint)],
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

/// Runs a challenge with the steps of a player.
pub(super) fn judge(
    challenge: &Challenge,
    mut own: Vec<PlayerStep>,
    source: Source,
) -> Result<AttemptResult, Box<Rejected>> {
    let mut file = parse(&challenge.name, challenge.ground.as_bytes(), &[])?;
    let ground = load(&challenge.name, challenge.ground.as_bytes(), &[])?;
    let nodes = ground.roster.names();
    let end = challenge.lasts;
    let mistakes: Vec<Diagnostic> =
        own.iter().filter_map(|step| mistake(challenge, step, &nodes, end)).collect();
    if !mistakes.is_empty() {
        return reject(source, mistakes);
    }
    own.sort_by_key(|step| step.at);
    let script = &mut file.script.value.steps;
    for step in &own {
        // They stand where the playground puts them, so that the run is the one that the player has seen.
        let at = step.at.max(Span::millis(1));
        let is_later = |other: &Located<ScriptStep>| due(&other.value).is_none_or(|due| due > at);
        let place = script.iter().position(is_later).unwrap_or(script.len());
        script.insert(place, line(&format!("after {} {}", human(at), step.text)));
    }
    script.extend(challenge.steps.iter().map(|step| line(step)));
    let plan = load(&challenge.name, written(&file)?.as_bytes(), &[])?;
    let options =
        Options { without_logs: true, judged: challenge.breaks.is_some(), ..Options::default() };
    let story = Story::of(&plan, &options, &mut Silence);
    if let Some(why) = missing(challenge, &plan, &story) {
        return Ok(AttemptResult::NotYet(why));
    }
    let deeds = own.iter().filter(|step| !looks(&step.text, &nodes));
    Ok(AttemptResult::Done(Feat { steps: deeds.count(), moments: summary(challenge, &story) }))
}

/// When a step is done that stands behind `after`.
fn due(step: &ScriptStep) -> Option<Span> {
    let ScriptStep::Line(text) = step else { return None };
    units::positive(text.strip_prefix("after ")?.split(' ').next()?).ok()
}

/// What is wrong with a step, if it is not allowed.
fn mistake(
    challenge: &Challenge,
    step: &PlayerStep,
    nodes: &[String],
    end: Span,
) -> Option<Diagnostic> {
    if !looks(&step.text, nodes) && !challenge.tools.iter().any(|tool| tool.fits(&step.text, nodes))
    {
        let tools: Vec<String> = challenge.tools.iter().map(|tool| format!("`{tool}`")).collect();
        let label = format!("expected {}", tools.join(" or "));
        let mistake = Diagnostic::new(
            "this challenge has to be done without such a step",
            step.span.clone(),
            label,
        );
        return Some(mistake.hint(format!("the nodes are {}", nodes.join(", "))));
    }
    let message = format!("this comes too late: the challenge is over after {}", human(end));
    (step.at >= end)
        .then(|| Diagnostic::new(message, step.span.clone(), "expected an earlier time"))
}

/// What is not yet as the challenge asks for.
fn missing(challenge: &Challenge, plan: &Plan, story: &Story<'_>) -> Option<String> {
    let summary = &story.summary;
    if let Some(failure) = &summary.failure {
        let step = plan.steps.iter().find(|step| step.span.contains(&failure.span.start));
        let step = step.map_or("", |step| step.text.as_str());
        let is_asked = challenge.steps.iter().any(|asked| asked == step);
        let condition = step.strip_prefix("expect ").filter(|_| is_asked);
        return Some(match condition {
            Some(condition) => format!("`{condition}` is asked for, and {}", failure.finding()),
            None => format!("the step `{step}` has failed: {}, {}", failure.message, failure.label),
        });
    }
    if summary.ending != Ending::Done {
        return Some(format!("the run has ended early: {}", summary.ending.word()));
    }
    let invariant = challenge.breaks?;
    let is_broken = story.breaches.iter().any(|breach| breach.invariant == invariant);
    (!is_broken).then(|| format!("it is still so that {}", invariant.sentence()))
}

/// The moments that say how it went: those with names, and how the invariant was broken that the challenge is about.
fn summary(challenge: &Challenge, story: &Story<'_>) -> Vec<(Span, String)> {
    let Timeline { names, zero, .. } = Timeline::of(story);
    let all = moments(story);
    let named = all.iter().filter(|moment| moment.name.is_some());
    let mut told: Vec<(Span, String)> =
        named.map(|moment| (moment.at.since(zero), moment.text.clone())).collect();
    // The beginning and the end matter more than what lies between.
    if let Some(surplus) = told.len().checked_sub(MOMENTS_MAX) {
        told.drain(MOMENTS_MAX / 2..MOMENTS_MAX / 2 + surplus);
    }
    let broken = story.breaches.iter().find(|breach| Some(breach.invariant) == challenge.breaks);
    if let Some(breach) = broken {
        let nodes = match breach.nodes.as_slice() {
            [] => String::new(),
            nodes => format!(" ({})", names.list(nodes)),
        };
        let place = told.partition_point(|(at, _)| *at <= breach.at.since(zero));
        told.insert(place, (breach.at.since(zero), format!("{}{nodes}", breach.way)));
    }
    told
}

impl Feat {
    /// `Done with 2 steps. Best so far: 3.`
    #[must_use]
    pub fn sentence(&self, best: usize) -> String {
        let needed = steps(self.steps);
        match self.steps.cmp(&best) {
            std::cmp::Ordering::Less => {
                format!("Done with {needed}: a new best. It was {best} so far.")
            }
            std::cmp::Ordering::Equal => format!("Done with {needed}, as few as the best so far."),
            std::cmp::Ordering::Greater => format!("Done with {needed}. Best so far: {best}."),
        }
    }
}
