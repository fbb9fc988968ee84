//! Changes to the text of a scenario that leave the rest of it as it was written, with its remarks.

use toml_edit::{Array, Decor, Document, DocumentMut, Item, Value};

use crate::playground::Mistakes;
use crate::playground::mistake::{self, PageMistake};
use sim_scenario::source::Source;
use sim_scenario::units::{self, human};
use sim_scenario::{load, parse};
use sim_store::time::Span;

/// What is done last can be watched for so long.
const AFTERMATH: Span = Span::secs(60);

/// Lets a step be done so long after the script has begun, and the script last until its effects can be seen. Lines behind the
/// first are typed into its redis-cli.
pub(super) fn act(text: &str, at: u64, step: &str, lasts: u64) -> Result<String, Mistakes> {
    let mut document = read(text)?;
    // A person's moments are milliseconds. What is seen at a moment has happened before it.
    let at = Span::millis(at.div_ceil(1_000).max(1));
    let steps = document["script"]["steps"].as_array_mut().ok_or_else(no_steps)?;
    let is_typed = |entry: &Value| entry.as_str().is_some_and(|line| line.starts_with('>'));
    let is_before = |entry: &Value| is_typed(entry) || due(entry).is_some_and(|due| due <= at);
    let place = steps.iter().position(|entry| !is_before(entry)).unwrap_or(steps.len());
    let mut lines = step.lines();
    let first = lines.next().unwrap_or_default();
    insert(steps, place, &format!("after {} {first}", human(at)));
    lines.zip(place + 1..).for_each(|(typed, place)| insert(steps, place, typed));
    let (needed, lasts) = (at + AFTERMATH, Span(lasts));
    if needed > lasts {
        // Whole seconds read better.
        let more = Span::secs((needed.0 - lasts.0).div_ceil(1_000_000));
        wait_longer(steps, more);
    }
    let changed = document.to_string();
    // A mistake in what was typed is told at once, and the text stays as it is.
    match load("scenario", changed.as_bytes(), &[]) {
        Err(rejected) if load("scenario", text.as_bytes(), &[]).is_ok() => {
            Err(mistake::elsewhere(&rejected))
        }
        _ => Ok(changed),
    }
}

/// Lets a script take longer.
pub(super) fn go_on(text: &str) -> Result<String, Mistakes> {
    let mut document = read(text)?;
    let steps = document["script"]["steps"].as_array_mut().ok_or_else(no_steps)?;
    wait_longer(steps, AFTERMATH);
    Ok(document.to_string())
}

/// When a step behind `after` is done.
fn due(entry: &Value) -> Option<Span> {
    let mut words = entry.as_str()?.split_whitespace();
    words.next().filter(|&word| word == "after")?;
    units::positive(words.next()?).ok()
}

/// Puts a step into a list, written as the others are.
fn insert(steps: &mut Array, place: usize, step: &str) {
    let like = steps.get(place).or_else(|| steps.get(place.checked_sub(1)?));
    let before = like.and_then(|step| step.decor().prefix()).and_then(|prefix| prefix.as_str());
    // Remarks above a step stay with it.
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

/// Lets the last wait of a script take longer, or adds one.
fn wait_longer(steps: &mut Array, more: Span) {
    let last = steps.len().checked_sub(1);
    let waits = last.and_then(|last| steps.get(last)?.as_str()?.strip_prefix("wait "));
    let already = waits.and_then(|time| units::positive(time.trim()).ok());
    match (last, already) {
        (Some(last), Some(already)) => {
            let line = format!("wait {}", human(already + more));
            let decor = steps.get(last).map(|step| step.decor().clone()).unwrap_or_default();
            steps.replace_formatted(last, decorated(Value::from(line), decor));
        }
        _ => insert(steps, steps.len(), &format!("wait {}", human(more))),
    }
}

/// Gives a key another value: `config.cluster-node-timeout`, `seed`. A table that is not there yet stands before the
/// script.
pub(super) fn set(text: &str, key: &str, value: &str) -> Result<String, Mistakes> {
    let mut document = read(text)?;
    let value: Value = value.parse().unwrap_or_else(|_| Value::from(value));
    let (table, key) = key.rsplit_once('.').unwrap_or(("", key));
    if !table.is_empty() && document.get(table).is_none() {
        let at = Document::parse(text).ok().and_then(|document| document.get("script")?.span());
        let at = at.map_or(text.len(), |span| span.start);
        let new = format!("[{table}]\n{key} = {value}\n\n");
        return Ok([&text[..at], &new, &text[at..]].concat());
    }
    let home: &mut Item =
        if table.is_empty() { document.as_item_mut() } else { &mut document[table] };
    match home.get_mut(key).and_then(Item::as_value_mut) {
        Some(old) => {
            let decor = old.decor().clone();
            *old = decorated(value, decor);
        }
        None => home[key] = Item::Value(value),
    }
    Ok(document.to_string())
}

fn decorated(mut value: Value, decor: Decor) -> Value {
    *value.decor_mut() = decor;
    value
}

/// The text as something that can be changed. What is wrong with it has to be put right first.
fn read(text: &str) -> Result<DocumentMut, Mistakes> {
    parse("scenario", text.as_bytes(), &[]).map_err(|rejected| mistake::of(&rejected))?;
    let source = Source::new("scenario", text);
    source
        .file()
        .toml
        .parse()
        .map_err(|error: toml_edit::TomlError| vec![PageMistake::plain(error.message())])
}

fn no_steps() -> Mistakes {
    vec![PageMistake::plain("the script has no list of steps")]
}
