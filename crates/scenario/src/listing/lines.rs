//! Splits text into lines and words while tracking byte offsets.

use std::borrow::Cow;

use crate::listing::TextRange;

/// A line and its byte offset.
#[derive(Debug, Clone, Copy)]
pub(super) struct TextLine<'t> {
    pub(super) text: &'t str,
    pub(super) at: usize,
}

/// A word and its byte offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TextWord<'t> {
    pub(super) text: &'t str,
    pub(super) at: usize,
}

impl TextWord<'_> {
    pub(super) fn span(self) -> TextRange {
        self.at..self.at + self.text.len()
    }
}

impl<'t> TextLine<'t> {
    /// Returns the line's byte range, excluding surrounding whitespace.
    pub(super) fn span(self) -> TextRange {
        let begin = self.at + self.text.len() - self.text.trim_start().len();
        begin..begin + self.text.trim().len()
    }

    /// Removes the indentation, and the `> ` marks of a quotation in Markdown or an email.
    pub(super) fn unquoted(self) -> TextLine<'t> {
        let text = self.text.trim_start().trim_start_matches("> ").trim_start();
        TextLine { text, at: self.at + self.text.len() - text.len() }
    }

    /// Removes the first `length` bytes.
    pub(super) fn skip(self, length: usize) -> TextLine<'t> {
        TextLine { text: &self.text[length..], at: self.at + length }
    }

    pub(super) fn words(self) -> Vec<TextWord<'t>> {
        let mut words = Vec::new();
        let mut begin = None;
        let ends = self.text.char_indices().chain([(self.text.len(), ' ')]);
        for (at, c) in ends {
            match begin {
                Some(from) if c.is_whitespace() => {
                    words.push(TextWord { text: &self.text[from..at], at: self.at + from });
                    begin = None;
                }
                None if !c.is_whitespace() => begin = Some(at),
                _ => {}
            }
        }
        words
    }
}

/// Splits `text` into lines. Also splits at a literal `\n`, which appears in replies that were
/// printed as quoted strings.
pub(super) fn lines(text: &str) -> Vec<TextLine<'_>> {
    let mut lines = Vec::new();
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        let mut begin = at;
        for part in line.split_inclusive("\\n") {
            let end = part.strip_suffix("\\n").unwrap_or(part);
            lines.push(TextLine { text: end.strip_suffix("\\r").unwrap_or(end), at: begin });
            begin += part.len();
        }
        at += line.len();
    }
    lines
}

/// Replaces ANSI colour codes with spaces, which preserves the byte offsets of the remaining text.
pub(crate) fn without_colours(text: &str) -> Cow<'_, str> {
    const ESCAPE: &str = "\u{1b}[";
    if !text.contains(ESCAPE) {
        return Cow::Borrowed(text);
    }
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(ESCAPE) {
        plain.push_str(before);
        let end = after.find(|c: char| !c.is_ascii_digit() && c != ';').unwrap_or(after.len());
        let is_colour = after[end..].starts_with('m');
        let end = end + usize::from(is_colour);
        plain.extend(std::iter::repeat_n(' ', ESCAPE.len() + end));
        rest = &after[end..];
    }
    plain.push_str(rest);
    Cow::Owned(plain)
}
