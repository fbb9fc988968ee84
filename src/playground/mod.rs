//! The JSON protocol between the playground page and the simulator.
//!
//! The page's only state is the text of a scenario. Every user action, whether a fault or a
//! terminal command, is added to that text as a step and the scenario is run again. `sim run`
//! therefore reproduces any playground session exactly.
//!
//! *Architecture invariant:* requests are stateless. A reply depends only on its request.

mod challenge;
mod edit;
mod error;
mod input;
mod integer;
pub(crate) mod limits;
mod messages;
mod new_node;
mod run;
mod step_list;
mod tour;
mod tradeoff;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::built_in::{BuiltIn, GLOSSARY, LessonStatistics};
use crate::page;
use crate::playground::error::PageError;
use crate::playground::integer::JsInteger;
use crate::playground::messages::causes::ChainEnd;
use crate::playground::tradeoff::Disturbances;
use crate::tradeoff::{RUNS_MAX, TradeoffSample};
use sim_analysis::lesson::{self, GoalResult, prepare_statistic};
use sim_analysis::sweep::{Seeds, Sweep};
use sim_core::{Seed, Span, Time, Version};
use sim_engine::NodeNo;
use sim_scenario::plan::{Check, Lesson, Plan};
use sim_scenario::{for_sharing, load};

const SANDBOX: &str = include_str!("../../teaching/sandbox.toml");
const EMPTY_SANDBOX: &str = include_str!("../../teaching/empty-sandbox.toml");

#[derive(Debug, Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case", deny_unknown_fields)]
enum PageRequest {
    /// Returns the HTML of the embedded run viewer.
    Viewer,
    /// Lists the built-in scenarios, lessons, glossary terms and server versions.
    Library,
    /// Returns a built-in scenario. For a lesson, this is the starting scenario plus the lesson's
    /// text.
    Open { name: String },
    /// Runs a scenario and returns its events.
    Run { name: String, text: String },
    /// Returns the bus messages around a time, or only those of one node.
    Messages { text: String, at: JsInteger, node: Option<u32> },
    /// Returns what led to the `effect` of a caption, whose step ends at `at`.
    Causes { text: String, at: JsInteger, effect: usize },
    /// Returns what led to a bus message, which has been sent by `at`.
    MessageCauses { text: String, at: JsInteger, message: u64 },
    /// Returns the scenario of the sandbox. The servers of an empty one do not form a cluster yet.
    Sandbox {
        #[serde(default)]
        empty: bool,
    },
    /// Runs a scenario of the guided tour, optionally with another node timeout in milliseconds.
    Tour { scenario: tour::TourScenario, timeout: Option<u16> },
    /// Adds a step to the scenario. `at` is the time of the step and `lasts` is the current length
    /// of the script, both in microseconds.
    Act { text: String, at: JsInteger, step: String, lasts: JsInteger },
    /// Removes the steps that `act` has added for a time later than `at`.
    Discard { text: String, at: JsInteger },
    /// Removes a step that `act` has added. `step` is its full text, including the `after` prefix.
    Remove { text: String, step: String },
    /// Classifies a line that was typed into the command box.
    Interpret { text: String, line: String },
    /// Extends the final `wait` of the scenario.
    GoOn { text: String },
    /// Sets a scenario key, such as `config.cluster-node-timeout`.
    Set { text: String, key: String, value: String },
    /// Replaces the passwords of a scenario that is put into a link.
    Share { text: String },
    /// Checks the answer to a lesson's question.
    Answer { lesson: String, question: LessonQuestion, answer: String },
    /// Checks whether a scenario reaches a lesson's goal.
    Judge { lesson: String, text: String },
    /// Describes the timeout experiment.
    Tradeoff { under: Disturbances },
    /// Measures one timeout of the experiment. `samples` holds the results so far.
    TradeoffPoint {
        under: Disturbances,
        timeout_us: JsInteger,
        runs: JsInteger,
        samples: Vec<TradeoffSample>,
    },
    /// Lists the built-in challenges.
    Challenges,
    /// Returns the challenge that a link refers to.
    Challenge { link: String },
    /// Checks whether a scenario solves a challenge.
    Attempt { challenge: String, text: String },
    /// Runs `runs` more seeds and updates a lesson statistic. `values` holds the results so far.
    Figure { lesson: String, number: JsInteger, runs: JsInteger, values: Vec<Option<u64>> },
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum LessonQuestion {
    /// The prediction that is made before the experiment.
    Predict,
    /// The comprehension check at the end of the lesson.
    Check,
}

/// The errors returned for a failed request.
type PageErrors = Vec<PageError>;

/// Handles a JSON request and returns a JSON reply. On failure, the reply contains a `errors`
/// array.
#[must_use]
pub fn handle_request(request: &[u8]) -> Vec<u8> {
    let reply = serde_json::from_slice(request)
        .map_err(|error| vec![PageError::plain(format!("invalid request: {error}"))])
        .and_then(reply);
    reply.unwrap_or_else(|errors| to_json(&json!({ "mistakes": errors })))
}

/// Returns the reply to a request that could not be completed.
#[cfg(feature = "terminal")]
pub(crate) fn error_reply(message: String, hint: &str) -> Vec<u8> {
    to_json(&json!({ "mistakes": [PageError::unanswered(message).hint(hint)] }))
}

/// Loads a scenario that is about to be run, and checks it against the [`limits`].
fn load_to_run(name: &str, text: &str) -> Result<Plan, PageErrors> {
    let too_large = |limit: limits::PlaygroundLimit| {
        vec![PageError::plain(limit.to_string()).hint("save the scenario and use `sim run`")]
    };
    limits::check_text(text).map_err(too_large)?;
    let plan =
        load(name, text.as_bytes(), &[]).map_err(|rejected| error::from_diagnostics(&rejected))?;
    limits::check_plan(&plan).map_err(too_large)?;
    Ok(plan)
}

fn to_json(reply: &impl Serialize) -> Vec<u8> {
    // Serialisation cannot fail because all map keys are strings.
    serde_json::to_vec(reply).unwrap_or_default()
}

fn reply(request: PageRequest) -> Result<Vec<u8>, PageErrors> {
    Ok(match request {
        PageRequest::Viewer => to_json(&json!({ "html": viewer() })),
        PageRequest::Library => to_json(&library()),
        PageRequest::Open { name } => to_json(&open(&name)?),
        PageRequest::Run { name, text } => run::reply(&name, &text)?,
        PageRequest::Messages { text, at, node } => {
            to_json(&messages::window(&text, Time(at.0), node.map(NodeNo))?)
        }
        PageRequest::Causes { text, at, effect } => {
            to_json(&messages::causes::chain(&text, Time(at.0), ChainEnd::Effect(effect))?)
        }
        PageRequest::MessageCauses { text, at, message } => {
            to_json(&messages::causes::chain(&text, Time(at.0), ChainEnd::Message(message))?)
        }
        PageRequest::Sandbox { empty } => {
            to_json(&json!({ "text": if empty { EMPTY_SANDBOX } else { SANDBOX } }))
        }
        PageRequest::Tour { scenario, timeout } => to_json(&tour::run(scenario, timeout)?),
        PageRequest::Act { text, at, step, lasts: duration } => {
            to_json(&json!({ "text": edit::insert_step(&text, at.0, &step, duration.0)? }))
        }
        PageRequest::Discard { text, at } => {
            to_json(&json!({ "text": edit::discard_later_steps(&text, at.0)? }))
        }
        PageRequest::Remove { text, step } => {
            to_json(&json!({ "text": edit::remove_step(&text, &step)? }))
        }
        PageRequest::Interpret { text, line } => to_json(&input::interpret(&text, &line)?),
        PageRequest::GoOn { text } => to_json(&json!({ "text": edit::extend_script(&text)? })),
        PageRequest::Set { text, key, value } => {
            to_json(&json!({ "text": edit::set(&text, &key, &value)? }))
        }
        PageRequest::Share { text } => {
            let text = for_sharing(&text).map_err(|rejected| error::from_diagnostics(&rejected))?;
            to_json(&json!({ "text": text }))
        }
        PageRequest::Answer { lesson, question, answer } => {
            let (_, lesson) = lesson_named(&lesson)?;
            let asked = match (question, &lesson.check) {
                (LessonQuestion::Predict, _) => &lesson.prediction_question,
                (LessonQuestion::Check, Some(Check::Question(question))) => question,
                (LessonQuestion::Check, _) => {
                    return Err(vec![PageError::plain("this lesson has no check question")]);
                }
            };
            let right = asked.is_correct(&answer);
            to_json(&json!({ "right": right, "answer": asked.answer, "why": asked.explanation }))
        }
        PageRequest::Judge { lesson, text } => to_json(&check_goal(&lesson, &text)?),
        PageRequest::Tradeoff { under } => to_json(&tradeoff::outline(under)),
        PageRequest::TradeoffPoint { under, timeout_us, runs, samples } => {
            to_json(&tradeoff::point(under, Span(timeout_us.0), runs.0, samples)?)
        }
        PageRequest::Challenges => to_json(&challenge::list()?),
        PageRequest::Challenge { link } => to_json(&challenge::open(&link)?),
        PageRequest::Attempt { challenge, text } => {
            to_json(&challenge::evaluate(&challenge, &text)?)
        }
        PageRequest::Figure { lesson, number, runs, values } => {
            to_json(&extend_statistic(&lesson, number.0, runs.0, values)?)
        }
    })
}

/// Returns the HTML of `sim page` without any run data.
fn viewer() -> String {
    let mut html = Vec::new();
    // Writing to memory cannot fail.
    let _ = page::html(&[], &mut html);
    String::from_utf8_lossy(&html).into_owned()
}

fn library() -> serde_json::Value {
    let entry = |shipped: BuiltIn| {
        let is_slow = shipped.is_slow();
        json!({ "name": shipped.name(), "title": shipped.title(), "is_slow": is_slow })
    };
    let words: toml::Table = GLOSSARY.parse().unwrap_or_default();
    let versions: Vec<_> = Version::one_per_series()
        .map(|(name, version)| json!({ "name": name, "title": version.title() }))
        .collect();
    json!({
        "scenarios": BuiltIn::all().map(entry).collect::<Vec<_>>(),
        "lessons": BuiltIn::lessons().map(entry).collect::<Vec<_>>(),
        "words": words,
        "versions": versions,
    })
}

fn find_built_in(name: &str) -> Result<BuiltIn, PageErrors> {
    BuiltIn::named(name).ok_or_else(|| vec![PageError::plain(format!("unknown scenario `{name}`"))])
}

fn lesson_named(name: &str) -> Result<(&'static [u8], Lesson), PageErrors> {
    let text = find_built_in(name)?.text();
    let lesson =
        load(name, text, &[]).map_err(|rejected| error::from_diagnostics(&rejected))?.lesson;
    let lesson =
        lesson.ok_or_else(|| vec![PageError::plain(format!("`{name}` is not a lesson"))])?;
    Ok((text, lesson))
}

/// Returns the text of a built-in scenario, and for a lesson also its explanations and questions.
fn open(name: &str) -> Result<serde_json::Value, PageErrors> {
    let text = find_built_in(name)?.text();
    let Ok((_, lesson)) = lesson_named(name) else {
        return Ok(json!({ "text": String::from_utf8_lossy(text) }));
    };

    let initial = lesson::starting_scenario(name, text)
        .map_err(|rejected| error::from_diagnostics(&rejected))?;
    let shown =
        lesson::demo_scenario(name, text).map_err(|rejected| error::from_diagnostics(&rejected))?;
    let check = lesson.check.as_ref().map(|check| match check {
        Check::Question(question) => {
            json!({ "text": question.text, "choices": question.choices, "typed": true })
        }
        Check::Goal(goal) => {
            json!({ "text": goal.text, "typed": false, "without": goal.forbidden_keywords })
        }
    });
    Ok(json!({
        "text": initial,
        "shown": shown,
        "lesson": {
            "begin": lesson.introduction,
            "predict": { "text": lesson.prediction_question.text, "choices": lesson.prediction_question.choices },
            "do": lesson.task,
            "see": lesson.watch_hint,
            "answer": lesson.answer,
            "try": lesson.further_experiments,
            "check": check,
            "figures": lesson.statistics.len(),
            "statistics": LessonStatistics::for_lesson_text(text),
        },
    }))
}

fn check_goal(name: &str, text: &str) -> Result<serde_json::Value, PageErrors> {
    load_to_run("scenario", text)?;
    let (_, lesson) = lesson_named(name)?;
    let Some(Check::Goal(goal)) = &lesson.check else {
        return Err(vec![PageError::plain("this lesson has no goal")]);
    };
    let verdict = lesson::check_goal(goal, "scenario", text.as_bytes());
    Ok(match verdict.map_err(|rejected| error::from_diagnostics(&rejected))? {
        GoalResult::Reached(account) => json!({ "reached": true, "account": account }),
        GoalResult::NotReached(reason) => json!({ "reached": false, "why": reason }),
    })
}

/// Extends the `values` of a lesson's statistic by `runs` more seeds, and summarises them.
fn extend_statistic(
    name: &str,
    number: u64,
    runs: u64,
    mut values: Vec<Option<u64>>,
) -> Result<serde_json::Value, PageErrors> {
    if runs > u64::from(RUNS_MAX) {
        return Err(vec![PageError::plain(format!("too many runs: the limit is {RUNS_MAX}"))]);
    }

    let (text, lesson) = lesson_named(name)?;
    let figure = usize::try_from(number).ok().and_then(|number| lesson.statistics.get(number));
    let figure = figure
        .ok_or_else(|| vec![PageError::plain(format!("this lesson has no figure {number}"))])?;
    let prepared = prepare_statistic(figure, name, text)
        .map_err(|error| vec![PageError::plain(error.to_string())])?;

    // `values` has one entry for each seed so far, starting at seed 0.
    let first_seed = values.len() as u64;
    let seeds = Seeds::up_to(Seed(first_seed + runs));
    let sweep = Sweep { plan: &prepared.plan, measures: &prepared.measures, seeds };
    values.extend(
        (first_seed..first_seed + runs).map(|seed| prepared.value(&sweep.run_one(Seed(seed)))),
    );
    Ok(json!({ "says": prepared.sentence(&values), "values": values }))
}

#[cfg(test)]
mod judged_run_tests;
#[cfg(test)]
mod prefix_tests;
#[cfg(test)]
mod tests;
