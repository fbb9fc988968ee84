//! What a page in a browser can ask the simulator, and what it is told: questions and replies in JSON.
//!
//! All that such a page knows of a cluster is the text of a scenario. Whatever is done at some moment, be it to a
//! process, to the network or at a terminal, becomes a line of that text, and the run is made anew. So the text alone
//! says everything: `sim run` replays it to the byte.
//!
//! *Architecture invariant:* a question changes nothing, and its reply depends on nothing else.

mod beats;
mod challenge;
mod edit;
mod mistake;
mod run;
mod whole;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::page;
use crate::playground::mistake::PageMistake;
use crate::playground::whole::Whole;
use crate::shipped::{GLOSSARY, Shipped};
use sim_runner::lesson::{self, GoalResult, measured};
use sim_runner::sweep::{Seeds, Sweep};
use sim_scenario::load;
use sim_scenario::plan::lesson::{Check, Lesson};
use sim_store::rng::Seed;
use sim_store::rules::Version;

/// What can be asked.
#[derive(Debug, Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case", deny_unknown_fields)]
enum PageRequest {
    /// The page that shows runs.
    Viewer,
    /// Which scenarios and lessons there are, and what their words mean.
    Library,
    /// A scenario that comes along. Of a lesson it is what the learner finds.
    Open { name: String },
    /// What happens in a scenario.
    Run { name: String, text: String },
    /// Which nodes ping each other, in the ten seconds from a time on.
    Beats { text: String, from: Whole },
    /// The scenario in which something is also done at a time, in microseconds since the script began. `lasts` says how
    /// long the script takes.
    Act { text: String, at: Whole, step: String, lasts: Whole },
    /// The scenario with more time at its end.
    GoOn { text: String },
    /// The scenario with another value for a key, such as `config.cluster-node-timeout`.
    Set { text: String, key: String, value: String },
    /// Whether an answer to a question of a lesson is right.
    Answer { lesson: String, question: LessonQuestion, answer: String },
    /// Whether a scenario reaches the goal of a lesson.
    Judge { lesson: String, text: String },
    /// Which challenges there are.
    Challenges,
    /// The challenge that a link names.
    Challenge { link: String },
    /// Whether a scenario has done what a challenge asks for.
    Attempt { challenge: String, text: String },
    /// A figure of a lesson, after so many runs more. `values` are those of the runs before.
    Figure { lesson: String, number: Whole, runs: Whole, values: Vec<Option<u64>> },
}

/// Which question of a lesson.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum LessonQuestion {
    /// What will happen.
    Predict,
    /// Whether it was understood.
    Check,
}

/// Why there is no reply.
type Mistakes = Vec<PageMistake>;

/// Answers a question in JSON, in JSON. If that cannot be done, the reply has `mistakes`.
#[must_use]
pub fn answer(question: &[u8]) -> Vec<u8> {
    let reply = serde_json::from_slice(question)
        .map_err(|error| vec![PageMistake::plain(format!("this cannot be asked: {error}"))])
        .and_then(reply);
    reply.unwrap_or_else(|mistakes| written(&json!({ "mistakes": mistakes })))
}

fn written(reply: &impl Serialize) -> Vec<u8> {
    // All keys are texts, and no number is infinite: that is all that JSON refuses.
    serde_json::to_vec(reply).unwrap_or_default()
}

fn reply(question: PageRequest) -> Result<Vec<u8>, Mistakes> {
    Ok(match question {
        PageRequest::Viewer => written(&json!({ "html": viewer() })),
        PageRequest::Library => written(&library()),
        PageRequest::Open { name } => written(&open(&name)?),
        PageRequest::Run { name, text } => run::reply(&name, &text)?,
        PageRequest::Beats { text, from } => written(&beats::beats(&text, from.0)?),
        PageRequest::Act { text, at, step, lasts } => {
            written(&json!({ "text": edit::act(&text, at.0, &step, lasts.0)? }))
        }
        PageRequest::GoOn { text } => written(&json!({ "text": edit::go_on(&text)? })),
        PageRequest::Set { text, key, value } => {
            written(&json!({ "text": edit::set(&text, &key, &value)? }))
        }
        PageRequest::Answer { lesson, question, answer } => {
            let (_, lesson) = lesson_named(&lesson)?;
            let asked = match (question, &lesson.check) {
                (LessonQuestion::Predict, _) => &lesson.predict,
                (LessonQuestion::Check, Some(Check::Question(question))) => question,
                (LessonQuestion::Check, _) => {
                    return Err(vec![PageMistake::plain("nothing is asked there")]);
                }
            };
            written(&json!({ "right": asked.is_right(&answer), "answer": asked.answer }))
        }
        PageRequest::Judge { lesson, text } => written(&judge(&lesson, &text)?),
        PageRequest::Challenges => written(&challenge::list()?),
        PageRequest::Challenge { link } => written(&challenge::open(&link)?),
        PageRequest::Attempt { challenge, text } => written(&challenge::judge(&challenge, &text)?),
        PageRequest::Figure { lesson, number, runs, values } => {
            written(&figure(&lesson, number.0, runs.0, values)?)
        }
    })
}

/// The page of `sim page`, with no run in it.
fn viewer() -> String {
    let mut html = Vec::new();
    // Writing to memory cannot fail.
    let _ = page::html(&[], &mut html);
    String::from_utf8_lossy(&html).into_owned()
}

fn library() -> serde_json::Value {
    let entry = |shipped: Shipped| json!({ "name": shipped.name(), "title": shipped.title() });
    let words: toml::Table = GLOSSARY.parse().unwrap_or_default();
    let versions =
        Version::ALL.map(|(name, version)| json!({ "name": name, "title": version.title() }));
    json!({
        "scenarios": Shipped::all().map(entry).collect::<Vec<_>>(),
        "lessons": Shipped::lessons().map(entry).collect::<Vec<_>>(),
        "words": words,
        "versions": versions,
    })
}

fn shipped(name: &str) -> Result<Shipped, Mistakes> {
    Shipped::named(name)
        .ok_or_else(|| vec![PageMistake::plain(format!("there is no scenario `{name}`"))])
}

fn lesson_named(name: &str) -> Result<(&'static [u8], Lesson), Mistakes> {
    let text = shipped(name)?.text();
    let lesson = load(name, text, &[]).map_err(|rejected| mistake::of(&rejected))?.lesson;
    let lesson =
        lesson.ok_or_else(|| vec![PageMistake::plain(format!("`{name}` is no lesson"))])?;
    Ok((text, lesson))
}

fn open(name: &str) -> Result<serde_json::Value, Mistakes> {
    let text = shipped(name)?.text();
    let Ok((_, lesson)) = lesson_named(name) else {
        return Ok(json!({ "text": String::from_utf8_lossy(text) }));
    };
    let ground = lesson::ground(name, text).map_err(|rejected| mistake::of(&rejected))?;
    let shown = lesson::demonstration(name, text).map_err(|rejected| mistake::of(&rejected))?;
    let check = lesson.check.as_ref().map(|check| match check {
        Check::Question(question) => {
            json!({ "text": question.text, "choices": question.choices, "typed": true })
        }
        Check::Goal(goal) => json!({ "text": goal.text, "typed": false }),
    });
    Ok(json!({
        "text": ground,
        "shown": shown,
        "lesson": {
            "begin": lesson.begin,
            "predict": { "text": lesson.predict.text, "choices": lesson.predict.choices },
            "do": lesson.task,
            "see": lesson.see,
            "answer": lesson.answer,
            "try": lesson.more,
            "check": check,
            "figures": lesson.figures.len(),
        },
    }))
}

fn judge(name: &str, text: &str) -> Result<serde_json::Value, Mistakes> {
    let (_, lesson) = lesson_named(name)?;
    let Some(Check::Goal(goal)) = &lesson.check else {
        return Err(vec![PageMistake::plain("there is no goal to reach")]);
    };
    let verdict = lesson::judge(goal, "scenario", text.as_bytes());
    Ok(match verdict.map_err(|rejected| mistake::of(&rejected))? {
        GoalResult::Reached => json!({ "reached": true }),
        GoalResult::NotYet(why) => json!({ "reached": false, "why": why }),
        GoalResult::NotThisWay(step) => {
            json!({ "reached": false, "why": format!("not with `{step}`") })
        }
    })
}

fn figure(
    name: &str,
    number: u64,
    runs: u64,
    mut values: Vec<Option<u64>>,
) -> Result<serde_json::Value, Mistakes> {
    let (text, lesson) = lesson_named(name)?;
    let figure = usize::try_from(number).ok().and_then(|number| lesson.figures.get(number));
    let figure =
        figure.ok_or_else(|| vec![PageMistake::plain(format!("there is no figure {number}"))])?;
    let measured = measured(figure, name, text)
        .map_err(|error| vec![PageMistake::plain(error.to_string())])?;
    let first = values.len() as u64;
    let seeds = Seeds::up_to(Seed(first + runs));
    let sweep = Sweep { plan: &measured.plan, measures: &measured.measures, seeds };
    values.extend((first..first + runs).map(|seed| measured.value(&sweep.run_one(Seed(seed)))));
    Ok(json!({ "says": measured.sentence(&values), "values": values }))
}

#[cfg(test)]
mod tests;
