//! Edits the `steps` of a scenario in the form that its author chose.

use toml_edit::{Array, DocumentMut, Value};

use sim_scenario::step_lines;

pub(super) enum StepList<'d> {
    Array(&'d mut Array),
    /// A string with one step on each line.
    Lines(&'d mut Value),
}

impl StepList<'_> {
    pub(super) fn of(document: &mut DocumentMut) -> Option<StepList<'_>> {
        match document["script"]["steps"].as_value_mut()? {
            Value::Array(array) => Some(StepList::Array(array)),
            string @ Value::String(_) => Some(StepList::Lines(string)),
            _ => None,
        }
    }

    /// Returns the text of each step. That of a `repeat` table is empty.
    pub(super) fn texts(&self) -> Vec<String> {
        match self {
            StepList::Array(array) => array.iter().map(text_of).collect(),
            StepList::Lines(string) => {
                step_lines::split(&text_of(string)).into_iter().map(|step| step.value).collect()
            }
        }
    }

    /// Inserts a step with the same indentation as its neighbours.
    pub(super) fn insert(&mut self, index: usize, step: &str) {
        match self {
            StepList::Array(array) => insert_element(array, index, step),
            StepList::Lines(string) => {
                let text = with_line(text_of(string), index, step);
                replace_value(string, multiline_string(&text));
            }
        }
    }

    pub(super) fn remove(&mut self, index: usize) {
        match self {
            StepList::Array(array) => {
                array.remove(index);
            }
            StepList::Lines(string) => {
                let mut text = text_of(string);
                let span = step_lines::split(&text)[index].span.clone();
                let start = text[..span.start].rfind('\n').map_or(0, |newline| newline + 1);
                let end =
                    text[span.end..].find('\n').map_or(text.len(), |rest| span.end + rest + 1);
                text.replace_range(start..end, "");
                replace_value(string, multiline_string(&text));
            }
        }
    }

    pub(super) fn replace(&mut self, index: usize, step: &str) {
        match self {
            StepList::Array(array) => {
                array.replace(index, step);
            }
            StepList::Lines(string) => {
                let mut text = text_of(string);
                let span = step_lines::split(&text)[index].span.clone();
                text.replace_range(span, step);
                replace_value(string, multiline_string(&text));
            }
        }
    }
}

fn text_of(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn insert_element(steps: &mut Array, place: usize, step: &str) {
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

/// Returns `text` with `step` on a new line, before the step at `index` or at the end.
fn with_line(text: String, index: usize, step: &str) -> String {
    let steps = step_lines::split(&text);
    let neighbour = steps.get(index).or(steps.last()).map_or(0, |step| step.span.start);
    let line_start = text[..neighbour].rfind('\n').map_or(0, |newline| newline + 1);
    let new_line = with_line_ending(&format!("{}{step}", &text[line_start..neighbour]));

    if index < steps.len() {
        return [&text[..line_start], &new_line, &text[line_start..]].concat();
    }
    if steps.is_empty() {
        return new_line;
    }
    with_line_ending(text.trim_end()) + &new_line
}

/// Ends a line. After a backslash, a blank line keeps the next step from continuing it.
fn with_line_ending(line: &str) -> String {
    let end = if step_lines::is_continued(line) { "\n\n" } else { "\n" };
    format!("{line}{end}")
}

/// Returns a TOML string that is literal, unless `text` needs escapes.
pub(super) fn multiline_string(text: &str) -> Value {
    let literal = format!("'''\n{text}'''").parse::<Value>().ok();
    literal.filter(|value| value.as_str() == Some(text)).unwrap_or_else(|| Value::from(text))
}

/// Replaces a value, but keeps the whitespace and the comment around it.
pub(super) fn replace_value(old: &mut Value, mut new: Value) {
    *new.decor_mut() = old.decor().clone();
    *old = new;
}
