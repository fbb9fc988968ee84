//! Fits text into the width of a screen.

use textwrap::core::display_width;

use sim_runner::report::{Column, Width, table};
use sim_scenario::escape::Escaped;

pub(super) const COLUMNS: usize = 80;

/// Wraps text with a hanging indent. Words, such as links, are never split.
pub(super) fn wrap(text: &str) -> Vec<String> {
    let text = escape_control_chars(text);
    let mut lines = Width::default().wrap_lines(&text);
    if lines.len() > 1 {
        let rest = text[lines[0].len()..].trim_start();
        lines.truncate(1);
        let others = Width::default().minus(2).wrap_lines(rest);
        lines.extend(others.iter().map(|line| format!("  {line}")));
    }
    lines
}

/// Like [`wrap`], but also splits the words that are wider than the screen.
pub(super) fn wrap_and_split_words(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for line in wrap(text) {
        if display_width(&line) <= COLUMNS {
            lines.push(line);
        } else {
            let options = textwrap::Options::new(COLUMNS).subsequent_indent("  ");
            lines.extend(textwrap::wrap(&line, options).into_iter().map(String::from));
        }
    }
    lines
}

/// Wraps text at spaces, with one indent for the first line and another for the rest.
pub(super) fn wrap_with_indents(text: &str, first: &str, rest: &str) -> Vec<String> {
    if text.is_empty() {
        return Vec::new();
    }
    let options = textwrap::Options::new(COLUMNS)
        .initial_indent(first)
        .subsequent_indent(rest)
        .word_separator(textwrap::WordSeparator::AsciiSpace)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(&escape_control_chars(text), options).into_iter().map(String::from).collect()
}

/// Aligns a header and its rows. The rows are indented.
pub(super) fn table_lines(columns: &[Column], rows: &[impl AsRef<[String]>]) -> Vec<String> {
    let mut rows = Vec::from_iter(rows.iter().map(|row| row.as_ref().to_vec()));
    for row in rows.iter_mut().skip(1) {
        row[0].insert_str(0, "  ");
    }
    table(columns, &rows).lines().map(str::to_owned).collect()
}

/// Escapes control characters. Promises and paths come from the user.
pub(super) fn escape_control_chars(text: &str) -> String {
    Escaped(&text.replace(['\n', '\r', '\t'], " ")).to_string()
}
