//! Edits the text of a scenario while preserving its formatting and comments.

use std::ops::Range;

use toml_edit::{Document, DocumentMut, Item, Value};

use crate::playground::error::{self, PageError};
use crate::playground::step_list::{StepList, multiline_string, replace_value};
use crate::playground::{PageErrors, load_to_run, new_node};
use sim_core::Span;
use sim_scenario::diagnostic::Topic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::detached::wait_duration;
use sim_scenario::step::{NodeCount, Pattern, Step};
use sim_scenario::{Source, load, parse, steps_only, units};

/// How long the script keeps running after the last action, so that its effects can be observed.
const TRAILING_WAIT: Span = Span::secs(60);

const NEW_SERVER_HINT: &str =
    "check the node's name, or start a new server first with `redis-server PORT/redis.conf`";

/// Inserts a step `at_micros` into a script that lasts `script_micros`, extending it if necessary.
/// If `step` has several lines, the extra lines are passed to redis-cli as input.
pub(super) fn insert_step(
    text: &str,
    at_micros: u64,
    step: &str,
    script_micros: u64,
) -> Result<String, PageErrors> {
    let mut document = read(text)?;
    let original = load("scenario", text.as_bytes(), &[]).ok();

    if let Some(port) = original.as_ref().and_then(|plan| new_node::undeclared_port(step, plan)) {
        new_node::declare(&mut document, port);
    }

    // Round up to whole milliseconds so that the step runs after everything the user has already
    // seen.
    let delay = Span::millis(at_micros.div_ceil(1_000).max(1));

    // A step's position seeds its random choices, so the new step must not count.
    let mut max_preceding = usize::MAX;
    if let Some(inserted) = original.as_ref().and_then(inserted_steps) {
        max_preceding = inserted;
        document["script"]["inserted"] = toml_edit::value(inserted as i64 + 1);
    }

    let mut steps = StepList::of(&mut document).ok_or_else(missing_steps_error)?;
    let index = insertion_index(&steps.texts(), delay, max_preceding);
    let mut lines = step.lines();
    let command = lines.next().unwrap_or_default();
    steps.insert(index, &format!("after {} {command}", human_readable(delay)));
    for (position, input) in (index + 1..).zip(lines) {
        steps.insert(position, input);
    }

    let missing_micros = (delay + TRAILING_WAIT).as_micros().saturating_sub(script_micros);
    if missing_micros > 0 {
        // Round up to whole seconds for readability.
        extend_final_wait(&mut steps, Span::secs(missing_micros.div_ceil(1_000_000)));
    }

    // Reject the edit if it would make a valid scenario invalid.
    let changed = document.to_string();
    if let Err(mut rejected) = load("scenario", changed.as_bytes(), &[])
        && original.is_some()
    {
        for error in &mut rejected.diagnostics {
            if matches!(error.topic, Topic::UnknownNode | Topic::NeverStarted) {
                error.hint = Some(NEW_SERVER_HINT.to_owned());
            }
        }
        return Err(error::without_locations(&rejected));
    }
    Ok(changed)
}

/// Removes the user's steps that are due later than `at_micros`.
pub(super) fn discard_later_steps(text: &str, at_micros: u64) -> Result<String, PageErrors> {
    remove_actions(text, |actions| {
        Some(insertion_index(actions, Span(at_micros), usize::MAX)..actions.len())
    })
}

/// Removes one of the user's steps.
pub(super) fn remove_step(text: &str, step: &str) -> Result<String, PageErrors> {
    remove_actions(text, |actions| {
        let index = actions.iter().position(|action| action == step)?;
        Some(index..index + 1)
    })
}

/// Removes the lines that `select` picks from the leading ones that [`insert_step`] may have added.
fn remove_actions(
    text: &str,
    select: impl FnOnce(&[String]) -> Option<Range<usize>>,
) -> Result<String, PageErrors> {
    let mut document = read(text)?;
    let inserted = inserted_steps(&load_to_run("scenario", text)?);

    let mut steps = StepList::of(&mut document).ok_or_else(missing_steps_error)?;
    let mut actions = steps.texts();
    actions.truncate(insertion_index(&actions, Span(u64::MAX), inserted.unwrap_or(usize::MAX)));
    let Some(removed) = select(&actions) else {
        return Err(vec![PageError::plain("a fault of the script would have no effect")]);
    };
    for index in removed.rev() {
        steps.remove(index);
        actions.remove(index);
    }

    if inserted.is_some() {
        let kept = actions.iter().filter(|line| !line.starts_with('>')).count();
        document["script"]["inserted"] = toml_edit::value(kept as i64);
    }
    Ok(document.to_string())
}

/// Returns the value of `inserted`, if the script needs to keep count.
fn inserted_steps(plan: &Plan) -> Option<usize> {
    let keeps_count = plan.inserted_steps > 0 || plan.steps.iter().any(is_seeded_by_position);
    keeps_count.then_some(plan.inserted_steps)
}

fn is_seeded_by_position(planned: &PlannedStep) -> bool {
    match &planned.step {
        Step::Wait(range) => range.low != range.high,
        Step::Pattern(Pattern::Random(_)) => true,
        _ => NodeCount::find(&planned.text).is_some(),
    }
}

/// Returns the index that follows the leading `after` steps that are due by `time`, and their input.
fn insertion_index(steps: &[String], time: Span, max_preceding: usize) -> usize {
    let mut preceding = 0;
    for (index, entry) in steps.iter().enumerate() {
        let is_input = entry.starts_with('>');
        if is_input {
            continue;
        }
        if preceding == max_preceding || step_delay(entry).is_none_or(|due| due > time) {
            return index;
        }
        preceding += 1;
    }
    steps.len()
}

/// Extends the script by one minute.
pub(super) fn extend_script(text: &str) -> Result<String, PageErrors> {
    let mut document = read(text)?;
    extend_final_wait(
        &mut StepList::of(&mut document).ok_or_else(missing_steps_error)?,
        TRAILING_WAIT,
    );
    Ok(document.to_string())
}

/// Returns the delay of an `after` step.
fn step_delay(step: &str) -> Option<Span> {
    let mut words = step.split_whitespace();
    words.next().filter(|&word| word == "after")?;
    units::positive_duration(words.next()?).ok()
}

/// Extends the script's final `wait`, or appends one if there is none.
fn extend_final_wait(steps: &mut StepList<'_>, more: Span) {
    let texts = steps.texts();
    match texts.last().and_then(|last| wait_duration(last)) {
        Some(current_wait) => {
            steps.replace(texts.len() - 1, &format!("wait {}", human_readable(current_wait + more)))
        }
        None => steps.insert(texts.len(), &format!("wait {}", human_readable(more))),
    }
}

/// Sets a key such as `seed` or `config.cluster-node-timeout`. A missing table is inserted before
/// `[script]`, or else at the end.
pub(super) fn set(text: &str, key: &str, value: &str) -> Result<String, PageErrors> {
    let mut document = read(text)?;
    // Anything that is not a TOML value is taken as a string.
    let value: Value = value.parse().unwrap_or_else(|_| Value::from(value));
    let (table, key) = key.rsplit_once('.').unwrap_or(("", key));

    if !table.is_empty() && document.get(table).is_none() {
        // Parse the text again, because the editable document has no source positions.
        let text = &as_toml(text);
        let script_span =
            Document::parse(text).ok().and_then(|document| document.get("script")?.span());
        // A header would capture top-level keys such as `script.steps`, so it must follow them.
        let header = script_span.map(|span| span.start).filter(|&at| text[at..].starts_with('['));
        let new_table = format!("[{table}]\n{key} = {value}\n");
        return Ok(match header {
            Some(at) => format!("{}{new_table}\n{}", &text[..at], &text[at..]),
            None => format!("{text}\n{new_table}"),
        });
    }

    let parent: &mut Item =
        if table.is_empty() { document.as_item_mut() } else { &mut document[table] };
    if !parent.is_table_like() {
        return Err(vec![PageError::plain(format!("`{table}` is not a table"))]);
    }
    match parent.get_mut(key).and_then(Item::as_value_mut) {
        Some(old) => replace_value(old, value),
        None => parent[key] = Item::Value(value),
    }
    Ok(document.to_string())
}

/// Parses the scenario into an editable document, failing if it has syntax errors.
fn read(text: &str) -> Result<DocumentMut, PageErrors> {
    parse("scenario", text.as_bytes(), &[])
        .map_err(|rejected| error::from_diagnostics(&rejected))?;
    let source = Source::new("scenario", as_toml(text));
    source
        .file()
        .toml
        .parse()
        .map_err(|error: toml_edit::TomlError| vec![PageError::plain(error.message())])
}

/// Writes out the settings of input that consists only of steps, so that they can be edited.
fn as_toml(text: &str) -> String {
    if !steps_only::matches(text) {
        return text.to_owned();
    }
    format!("{}steps = {}\n", steps_only::SETTINGS, multiline_string(text))
}

fn missing_steps_error() -> PageErrors {
    vec![PageError::plain("the script has no `steps`")]
}
