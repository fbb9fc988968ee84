//! Splits a `steps` string, which has one step on each line, into the equivalent array.

use toml::Spanned;
use toml::de::{DeArray, DeValue};

use crate::diagnostic::{Diagnostic, Topic};
use crate::located::Located;
use crate::pasted::pipeline::{ends_with_escape, has_comment};
use crate::pasted::prompt::without_prompt;
use crate::source::{ByteSpan, Source};
use crate::tree::TreeTable;
use crate::words::Line;

/// The maximum length of a step in bytes. A command that lists all 16,384 slots still fits.
pub const STEP_BYTES_MAX: usize = 100_000;

/// Returns the steps of a text, each with its range in that text.
///
/// Blank lines and indentation are skipped. As in a shell, a trailing backslash continues any line
/// that does not end with a comment.
#[must_use]
pub fn split(text: &str) -> Vec<Located<String>> {
    let mut steps = Vec::new();
    let mut unfinished: Option<Located<String>> = None;
    let mut line_start = 0;
    let mut open_quote = None;
    for line in text.split_inclusive('\n') {
        let content = line.trim_end();
        let mut step = unfinished.take().unwrap_or_default();
        let mut piece = content;
        if step.value.is_empty() {
            piece = content.trim_start();
            open_quote = None;
            step.span.start = line_start + content.len() - piece.len();
        }

        let is_comment = step.value.is_empty() && piece.starts_with('#');
        // The input of redis-cli has no comments.
        let is_input = if step.value.is_empty() { piece } else { &step.value }.starts_with('>');
        let mut continues = !is_comment && is_continued(piece);
        if continues && !is_input {
            let command = if step.value.is_empty() { without_prompt(piece) } else { piece };
            continues = !has_comment(command, &mut open_quote);
        }
        let backslash_len = usize::from(continues);
        step.value.push_str(&piece[..piece.len() - backslash_len]);
        if !piece.is_empty() {
            step.span.end = line_start + content.len() - backslash_len;
        }
        line_start += line.len();

        if continues {
            unfinished = Some(step);
        } else {
            steps.push(step);
        }
    }

    steps.extend(unfinished);
    steps.retain(|step| !step.value.is_empty());
    steps
}

/// Returns true if a line ends with a backslash that is not itself escaped.
#[must_use]
pub fn is_continued(line: &str) -> bool {
    ends_with_escape(line.trim_end())
}

/// Replaces each `steps` string of a scenario with an array. Returns the errors of the lines that
/// were left out.
pub(super) fn expand(root: &mut TreeTable<'_>, source: &Source) -> Vec<Diagnostic> {
    let mut errors = Vec::new();
    if let Some(DeValue::Table(script)) = root.get_mut("script").map(Spanned::get_mut) {
        expand_table(script, source, &mut errors);
    }
    errors
}

/// Expands the `steps` of `[script]` or of a `repeat` table.
fn expand_table(table: &mut TreeTable<'_>, source: &Source, errors: &mut Vec<Diagnostic>) {
    let Some(steps) = table.get_mut("steps") else { return };
    let span = steps.span();
    match steps.get_mut() {
        DeValue::String(text) => {
            let whole = Line::new(text.to_string(), span, source);
            *steps.get_mut() = DeValue::Array(to_array(&whole, errors));
        }
        DeValue::Array(entries) => {
            for entry in entries.iter_mut() {
                if let DeValue::Table(block) = entry.get_mut() {
                    expand_table(block, source, errors);
                }
            }
        }
        _ => {}
    }
}

fn to_array<'t>(whole: &Line, errors: &mut Vec<Diagnostic>) -> DeArray<'t> {
    let mut array = DeArray::new();
    for step in split(&whole.text) {
        let span = whole.source_span(step.span);
        match line_error(&step.value, &span) {
            Some(error) => errors.push(error.with_topic(Topic::Structure)),
            None => array.push(Spanned::new(span, DeValue::String(step.value.into()))),
        }
    }
    array
}

/// Returns an error for a line that is too long, or that has the syntax of an array's element.
fn line_error(step: &str, span: &ByteSpan) -> Option<Diagnostic> {
    if step.len() > STEP_BYTES_MAX {
        let label = format!("this step has {} bytes; the limit is {STEP_BYTES_MAX}", step.len());
        let error = Diagnostic::new("the line is too long", span.start..span.start, label);
        return Some(error.hint("split it into several steps"));
    }

    let is_element = |quote: char| {
        let inner = step.strip_prefix(quote).and_then(|rest| rest.strip_suffix(','));
        inner.is_some_and(|inner| inner.ends_with(quote))
    };
    if is_element('"') || is_element('\'') {
        let error = Diagnostic::new("unexpected quotes", span.clone(), "expected a bare step");
        return Some(error.hint("with one step on each line, omit the quotes and the comma"));
    }

    if step.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with("repeat ")) {
        let message = "a `repeat` table needs an array of steps";
        let error = Diagnostic::new(message, span.clone(), "expected a step");
        return Some(error.hint("write the loop as `repeat 3 times: kill 7000, wait 5s, restart`"));
    }
    None
}
