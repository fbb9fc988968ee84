//! Edits the text of a scenario while preserving its formatting and comments.

use toml_edit::{Array, Decor, Document, DocumentMut, Item, Value};

use crate::playground::PageErrors;
use crate::playground::error::{self, PageError};
use sim_scenario::plan::PlannedStep;
use sim_scenario::source::Source;
use sim_scenario::step::detached::wait_duration;
use sim_scenario::step::{NodeCount, Pattern, Step};
use sim_scenario::units::{self, human};
use sim_scenario::{load, parse};
use sim_store::time::Span;

/// How long the script keeps running after the last action, so that its effects can be observed.
const AFTERMATH: Span = Span::secs(60);

/// Inserts a step `at_micros` into a script that lasts `script_micros`, extending it if necessary.
/// If `step` has several lines, the extra lines are passed to redis-cli as input.
pub(super) fn act(
    text: &str,
    at_micros: u64,
    step: &str,
    script_micros: u64,
) -> Result<String, PageErrors> {
    let mut document = read(text)?;
    let original = load("scenario", text.as_bytes(), &[]).ok();

    // Round up to whole milliseconds so that the step runs after everything the user has already
    // seen.
    let delay = Span::millis(at_micros.div_ceil(1_000).max(1));

    // A step's position seeds its random choices, so the new step must not count.
    let mut max_preceding = usize::MAX;
    if let Some(plan) = &original
        && (plan.test.inserted_steps > 0 || plan.steps.iter().any(is_seeded_by_position))
    {
        max_preceding = plan.test.inserted_steps;
        document["script"]["inserted"] = toml_edit::value(max_preceding as i64 + 1);
    }

    let steps = document["script"]["steps"].as_array_mut().ok_or_else(no_steps)?;
    let mut index = insertion_index(steps, delay, max_preceding);
    let mut lines = step.lines();
    let command = lines.next().unwrap_or_default();
    insert(steps, index, &format!("after {} {command}", human(delay)));
    for input in lines {
        index += 1;
        insert(steps, index, input);
    }

    let missing_micros = (delay + AFTERMATH).as_micros().saturating_sub(script_micros);
    if missing_micros > 0 {
        // Round up to whole seconds for readability.
        wait_longer(steps, Span::secs(missing_micros.div_ceil(1_000_000)));
    }

    // Reject the edit if it would make a valid scenario invalid.
    let changed = document.to_string();
    if let Err(rejected) = load("scenario", changed.as_bytes(), &[])
        && original.is_some()
    {
        return Err(error::without_locations(&rejected));
    }
    Ok(changed)
}

fn is_seeded_by_position(planned: &PlannedStep) -> bool {
    match &planned.step {
        Step::Wait(range) => range.low != range.high,
        Step::Pattern(Pattern::Random(_)) => true,
        _ => NodeCount::find(&planned.text).is_some(),
    }
}

/// Returns the index that follows the leading `after` steps that are due by `time`, and their input.
fn insertion_index(steps: &Array, time: Span, max_preceding: usize) -> usize {
    let mut preceding = 0;
    for (index, entry) in steps.iter().enumerate() {
        let is_input = entry.as_str().is_some_and(|line| line.starts_with('>'));
        if is_input {
            continue;
        }
        if preceding == max_preceding || due(entry).is_none_or(|due| due > time) {
            return index;
        }
        preceding += 1;
    }
    steps.len()
}

/// Extends the script by one minute.
pub(super) fn extend_script(text: &str) -> Result<String, PageErrors> {
    let mut document = read(text)?;
    let steps = document["script"]["steps"].as_array_mut().ok_or_else(no_steps)?;
    wait_longer(steps, AFTERMATH);
    Ok(document.to_string())
}

/// Returns the delay of an `after` step.
fn due(entry: &Value) -> Option<Span> {
    let mut words = entry.as_str()?.split_whitespace();
    words.next().filter(|&word| word == "after")?;
    units::positive(words.next()?).ok()
}

/// Inserts a step with the same indentation as its neighbours.
fn insert(steps: &mut Array, place: usize, step: &str) {
    let like = steps.get(place).or_else(|| steps.get(place.checked_sub(1)?));
    let before = like.and_then(|step| step.decor().prefix()).and_then(|prefix| prefix.as_str());
    // Copy only the indentation, not any comments above the neighbouring step.
    let line = before
        .filter(|prefix| prefix.contains('\n'))
        .map_or("\n  ", |prefix| &prefix[prefix.rfind('\n').unwrap_or(0)..]);
    let value = Value::from(step).decorated(line, "");
    steps.insert_formatted(place, value);
    if steps.len() == 1 {
        steps.set_trailing("\n");
        steps.set_trailing_comma(true);
    }
}

/// Extends the script's final `wait`, or appends one if there is none.
fn wait_longer(steps: &mut Array, more: Span) {
    let last = steps.len().checked_sub(1);
    let already = last.and_then(|last| wait_duration(steps.get(last)?.as_str()?));
    match (last, already) {
        (Some(last), Some(already)) => {
            let line = format!("wait {}", human(already + more));
            let decor = steps.get(last).map(|step| step.decor().clone()).unwrap_or_default();
            steps.replace_formatted(last, decorated(Value::from(line), decor));
        }
        _ => insert(steps, steps.len(), &format!("wait {}", human(more))),
    }
}

/// Sets a key such as `seed` or `config.cluster-node-timeout`. A missing table is inserted before
/// `[script]`.
pub(super) fn set(text: &str, key: &str, value: &str) -> Result<String, PageErrors> {
    let mut document = read(text)?;
    // Anything that is not a TOML value is taken as a string.
    let value: Value = value.parse().unwrap_or_else(|_| Value::from(value));
    let (table, key) = key.rsplit_once('.').unwrap_or(("", key));

    if !table.is_empty() && document.get(table).is_none() {
        // Parse the text again, because the editable document has no source positions.
        let script_span =
            Document::parse(text).ok().and_then(|document| document.get("script")?.span());
        let (before, after) = text.split_at(script_span.map_or(text.len(), |span| span.start));
        return Ok(format!("{before}[{table}]\n{key} = {value}\n\n{after}"));
    }

    let parent: &mut Item =
        if table.is_empty() { document.as_item_mut() } else { &mut document[table] };
    if !parent.is_table_like() {
        return Err(vec![PageError::plain(format!("`{table}` is not a table"))]);
    }
    match parent.get_mut(key).and_then(Item::as_value_mut) {
        Some(old) => {
            // Keep the whitespace and the comment around the value.
            let decor = old.decor().clone();
            *old = decorated(value, decor);
        }
        None => parent[key] = Item::Value(value),
    }
    Ok(document.to_string())
}

fn decorated(mut value: Value, decor: Decor) -> Value {
    *value.decor_mut() = decor;
    value
}

/// Parses the scenario into an editable document, failing if it has syntax errors.
fn read(text: &str) -> Result<DocumentMut, PageErrors> {
    parse("scenario", text.as_bytes(), &[]).map_err(|rejected| error::of(&rejected))?;
    let source = Source::new("scenario", text);
    source
        .file()
        .toml
        .parse()
        .map_err(|error: toml_edit::TomlError| vec![PageError::plain(error.message())])
}

fn no_steps() -> PageErrors {
    vec![PageError::plain("the script has no `steps` array")]
}
