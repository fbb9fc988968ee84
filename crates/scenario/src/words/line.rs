//! The text of a step with its source positions, and shell-style word splitting.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::CharIndices;

use crate::diagnostic::Diagnostic;
use crate::source::{ByteSpan, Source};
use crate::template::ExpandedText;
use crate::units::InvalidValue;
use crate::words::{bad_value, incomplete_step_error};

/// The text of a step, with the source position of each byte.
#[derive(Debug, Clone)]
pub struct Line {
    /// The text, with TOML escapes resolved.
    pub text: String,
    /// The span of the TOML string, including its quotes, or of a line within a string.
    pub(crate) span: ByteSpan,
    /// The source offset of each byte of `text`, plus one entry for its end.
    offsets: Vec<usize>,
    /// The offsets in `text` of literal opening braces.
    literal_braces: Vec<usize>,
    /// Whether placeholders were replaced with sample values for validation.
    pub(super) is_example: bool,
}

/// A word of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Word {
    /// The word without its shell quotes.
    pub text: String,
    pub span: ByteSpan,
    /// The offset of the word in its line's text.
    pub at: usize,
    /// Whether any part of the word was quoted.
    pub quoted: bool,
    /// The offsets in `text` of literal opening braces.
    pub literal_braces: Vec<usize>,
}

impl Word {
    /// Creates an empty word at offset `at`. Its span is set once its end is known.
    pub(crate) fn starting_at(at: usize) -> Word {
        Word { text: String::new(), span: 0..0, at, quoted: false, literal_braces: Vec::new() }
    }

    /// Returns true if the word is `keyword` and is not quoted.
    pub(crate) fn is_keyword(&self, keyword: &str) -> bool {
        self.text == keyword && !self.quoted
    }

    /// Returns the error for a step that ends after this word. `expected` describes what is missing.
    pub(crate) fn missing_after(&self, expected: &str) -> Diagnostic {
        incomplete_step_error(self.span.end, expected)
    }

    /// Returns the error for a word after the end of a step.
    pub(crate) fn unexpected(&self) -> Diagnostic {
        let message = format!("unexpected `{}`", self.text);
        Diagnostic::new(message, self.span.clone(), "expected the end of the step")
    }

    /// Parses the word with `read`. `expected` describes the value in errors.
    pub(crate) fn parse_with<T>(
        &self,
        expected: &str,
        read: impl FnOnce(&str) -> Result<T, InvalidValue>,
    ) -> Result<T, Diagnostic> {
        read(&self.text).map_err(|error| bad_value(expected, &self.text, self.span.clone(), error))
    }
}

/// The rules for backslashes inside double quotes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Escapes {
    /// redis-cli rules: `\n` is a newline.
    RedisCli,
    /// POSIX shell rules: a backslash only escapes special characters.
    Shell,
    /// A shell's rules, except that `\n`, `\r` and `\t` are control characters.
    CommandLine,
}

impl Escapes {
    /// Returns the character that a backslash and `next` stand for, or `None` if both are literal.
    pub(crate) fn unescape(self, next: char) -> Option<char> {
        match next {
            '$' | '`' | '"' | '\\' => Some(next),
            _ if self == Escapes::Shell => None,
            'n' => Some('\n'),
            't' => Some('\t'),
            'r' => Some('\r'),
            _ => (self == Escapes::RedisCli).then_some(next),
        }
    }
}

/// Returns the spelling of each of the last `words` of a line, with the space before it.
pub(crate) fn raw_words<'l>(line: &'l Line, words: &[Word]) -> impl Iterator<Item = &'l str> {
    let end_before = |offset: usize| {
        let text = &line.text[..offset];
        let length = text.trim_end().len();
        // A backslash makes the first space part of the word.
        let backslashes = text[..length].bytes().rev().take_while(|&byte| byte == b'\\').count();
        let escaped = text[length..].chars().next().filter(|_| backslashes % 2 == 1);
        length + escaped.map_or(0, char::len_utf8)
    };
    words.iter().enumerate().map(move |(index, word)| {
        let next = words.get(index + 1).map_or(line.text.len(), |next| next.at);
        &line.text[end_before(word.at)..end_before(next)]
    })
}

impl Line {
    /// Creates a line that does not come from a file.
    #[must_use]
    pub fn detached(text: &str) -> Line {
        Line::new(text.to_owned(), 0..text.len(), &Source::new("", text))
    }

    /// Returns a copy whose spans refer to its own text.
    pub(crate) fn without_source(self) -> Line {
        let length = self.text.len();
        Line { span: 0..length, offsets: (0..=length).collect(), ..self }
    }

    /// Creates a line from the TOML string at `span`, or from a line within a string.
    #[must_use]
    pub fn new(text: String, span: ByteSpan, source: &Source) -> Line {
        // If the text cannot be mapped to the source, fall back to the span of the whole string.
        let offsets = source_offsets(&text, source.text(&span), span.start)
            .unwrap_or_else(|| vec![span.start; text.len() + 1]);
        Line { text, span, offsets, literal_braces: Vec::new(), is_example: false }
    }

    /// Creates a line from the TOML string at `span`, after its placeholders have been expanded.
    #[must_use]
    pub fn expanded(expanded: ExpandedText, span: ByteSpan, source: &Source) -> Line {
        let ExpandedText { text, literal_braces } = expanded;
        Line { literal_braces, ..Line::new(text, span, source) }
    }

    /// Like [`Line::expanded`], but for text in which the placeholders were replaced with sample
    /// values. In such a line, two placeholders may resolve to the same node.
    #[must_use]
    pub(crate) fn example(expanded: ExpandedText, span: ByteSpan, source: &Source) -> Line {
        Line { is_example: true, ..Line::expanded(expanded, span, source) }
    }

    /// Maps a range of the text to its source span.
    #[must_use]
    pub(crate) fn source_span(&self, range: ByteSpan) -> ByteSpan {
        let start = self.offsets[range.start];
        let end = self.offsets[range.end];
        if start >= end && !range.is_empty() { self.span.clone() } else { start..end }
    }

    /// Returns the source offset of a byte of the text.
    pub(crate) fn source_offset(&self, index: usize) -> usize {
        self.offsets[index]
    }

    /// Returns the source span of the whole text.
    #[must_use]
    pub(crate) fn full_span(&self) -> ByteSpan {
        self.source_span(0..self.text.len())
    }

    /// Replaces a range of the text. The new text maps to the source position of the start of the
    /// range.
    pub(crate) fn replace(&mut self, range: ByteSpan, with: &str) {
        let offset = self.offsets[range.start];
        self.offsets.splice(range.clone(), std::iter::repeat_n(offset, with.len()));
        for brace in &mut self.literal_braces {
            if *brace >= range.end {
                *brace = *brace - range.len() + with.len();
            }
        }
        self.text.replace_range(range, with);
    }

    /// Returns a range of the line as a new line.
    #[must_use]
    pub(crate) fn part(&self, range: ByteSpan) -> Line {
        let meant =
            self.literal_braces.iter().filter(|at| range.contains(at)).map(|at| at - range.start);
        Line {
            text: self.text[range.clone()].to_owned(),
            span: self.source_span(range.clone()),
            offsets: self.offsets[range.start..=range.end].to_vec(),
            literal_braces: meant.collect(),
            is_example: self.is_example,
        }
    }

    /// Like [`Line::part`], but without trailing whitespace.
    pub(crate) fn trimmed_part(&self, range: ByteSpan) -> Line {
        let length = self.text[range.clone()].trim_end().len();
        self.part(range.start..range.start + length)
    }

    /// Creates a line of synthetic text that maps to offset `at` in this line.
    pub(crate) fn synthetic(&self, at: usize, text: &str) -> Line {
        let mut line = self.part(at..at);
        line.replace(0..0, text);
        line
    }

    /// Concatenates parts of a line, preserving the source location of each part. Returns `None` if
    /// `parts` is empty.
    pub(crate) fn join(parts: impl Iterator<Item = Line>, separator: &str) -> Option<Line> {
        parts.reduce(|mut line, part| {
            let end = line.text.len();
            line.replace(end..end, separator);
            line.literal_braces.extend(part.literal_braces.iter().map(|at| at + line.text.len()));
            line.text.push_str(&part.text);
            line.offsets.pop();
            line.offsets.extend(part.offsets);
            line
        })
    }

    /// Returns a rewritten version of this line that has the same source span as the original.
    pub(crate) fn reworded(&self, wording: Option<Line>) -> Line {
        let mut line = wording.unwrap_or_else(|| self.part(0..0));
        line.offsets[0] = self.offsets[0];
        line.offsets[line.text.len()] = self.offsets[self.text.len()];
        Line { span: self.span.clone(), ..line }
    }

    /// Splits the line into words. Double quotes support backslash escapes, and single quotes are
    /// literal.
    ///
    /// # Errors
    /// Fails if a quote is not closed.
    pub fn words(&self) -> Result<Vec<Word>, Diagnostic> {
        self.split(Escapes::RedisCli)
    }

    /// Like [`Line::words`], but with a shell's escaping rules, so `"a\|b"` keeps its backslash.
    ///
    /// # Errors
    /// Fails if a quote is not closed.
    pub(crate) fn shell_words(&self) -> Result<Vec<Word>, Diagnostic> {
        self.split(Escapes::Shell)
    }

    /// Like [`Line::shell_words`], but `"\n"` is a newline, as in the other steps.
    pub(crate) fn command_words(&self) -> Result<Vec<Word>, Diagnostic> {
        self.split(Escapes::CommandLine)
    }

    /// Returns the text of the line's last word as a line, as `sh -c` receives it.
    pub(crate) fn script_in(&self, word: &Word) -> Result<Line, Diagnostic> {
        let quoted = self.trimmed_part(word.at..self.text.len());
        let script = quoted.shell_words()?.swap_remove(0).text;
        let inside_quotes = 1..quoted.text.len().saturating_sub(1);
        if quoted.text.get(inside_quotes.clone()) == Some(&script) {
            return Ok(quoted.part(inside_quotes));
        }
        Ok(quoted.with_text(&script))
    }

    /// Returns another text in place of this line. Every part of it has the span of the whole line.
    pub(crate) fn with_text(&self, text: &str) -> Line {
        self.reworded(Some(self.synthetic(0, text)))
    }

    /// Splits the line at unquoted whitespace, and resolves quotes and escapes.
    fn split(&self, escapes: Escapes) -> Result<Vec<Word>, Diagnostic> {
        let mut words: Vec<Word> = Vec::new();
        let mut current: Option<Word> = None;
        let mut chars = self.text.char_indices().peekable();
        while let Some((offset, c)) = chars.next() {
            if c.is_whitespace() {
                if let Some(word) = current.take() {
                    words.push(self.end_word(word, offset));
                }
                continue;
            }

            let word = current.get_or_insert_with(|| Word::starting_at(offset));
            match c {
                '"' | '\'' => {
                    word.quoted = true;
                    let is_closed = self.unquote(c, escapes, &mut chars, word);
                    if !is_closed {
                        let span = self.source_span(offset..self.text.len());
                        return Err(Diagnostic::new("unclosed quote", span, "opened here"));
                    }
                }
                '\\' => {
                    if let Some((_, escaped)) = chars.next() {
                        word.text.push(escaped);
                    }
                }
                _ => self.push(word, offset, c),
            }
        }

        if let Some(word) = current {
            words.push(self.end_word(word, self.text.len()));
        }
        Ok(words)
    }

    fn end_word(&self, word: Word, end: usize) -> Word {
        Word { span: self.source_span(word.at..end), ..word }
    }

    /// Consumes characters up to the closing quote. Returns false if there is none.
    fn unquote(
        &self,
        quote: char,
        escapes: Escapes,
        chars: &mut Peekable<CharIndices<'_>>,
        word: &mut Word,
    ) -> bool {
        while let Some((at, c)) = chars.next() {
            match c {
                c if c == quote => return true,
                '\\' if quote == '"' => {
                    let Some(&(_, next)) = chars.peek() else { return false };
                    match escapes.unescape(next) {
                        Some(escaped) => {
                            chars.next();
                            word.text.push(escaped);
                        }
                        None => word.text.push('\\'),
                    }
                }
                c => self.push(word, at, c),
            }
        }
        false
    }

    /// Appends a character to `word`, tracking literal braces.
    fn push(&self, word: &mut Word, at: usize, letter: char) {
        if self.literal_braces.contains(&at) {
            word.literal_braces.push(word.text.len());
        }
        word.text.push(letter);
    }
}

/// Returns the source offset of each byte of a step, or `None` if `text` cannot be aligned with
/// `raw`.
///
/// `text` is the step, `raw` is its spelling with any quotes and escapes, and `start` is the offset
/// of `raw` in the source.
fn source_offsets(text: &str, raw: &str, start: usize) -> Option<Vec<usize>> {
    if text == raw {
        return Some((start..=start + raw.len()).collect());
    }
    if let Some(offsets) = quoted_offsets(text, raw, start) {
        return Some(offsets);
    }

    // A line within a string does not show which kind of string it is in.
    [StringKind::Literal, StringKind::Basic].into_iter().find_map(|kind| {
        align(text, raw, start, kind).filter(|offsets| offsets[text.len()] == start + raw.len())
    })
}

/// The kinds of TOML strings. Only a basic string, in double quotes, has escapes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StringKind {
    Basic,
    Literal,
}

/// Returns the kind of a TOML string and the text after its opening quotes.
fn string_body(raw: &str) -> Option<(StringKind, &str)> {
    let quote = ["\"\"\"", "'''", "\"", "'"].into_iter().find(|quote| raw.starts_with(quote))?;
    let kind = if quote.starts_with('"') { StringKind::Basic } else { StringKind::Literal };

    // TOML drops a line break that directly follows the opening quotes.
    let body = &raw[quote.len()..];
    Some((kind, body.strip_prefix("\r\n").or_else(|| body.strip_prefix('\n')).unwrap_or(body)))
}

fn quoted_offsets(text: &str, raw: &str, start: usize) -> Option<Vec<usize>> {
    let (kind, body) = string_body(raw)?;
    align(text, body, start + raw.len() - body.len(), kind)
}

/// Returns the spelling of each range of a TOML string's `text`, without the memory that a [`Line`]
/// needs for each byte. `raw` is the whole string, which is at the offset `start` of the source.
pub(crate) fn source_ranges(
    text: &str,
    raw: &str,
    start: usize,
    ranges: &[ByteSpan],
) -> Option<Vec<ByteSpan>> {
    let (kind, body) = string_body(raw)?;
    let mut starts = BTreeMap::from_iter(ranges.iter().map(|range| (range.start, 0)));
    let mut ends = BTreeMap::from_iter(ranges.iter().map(|range| (range.end, 0)));
    visit_spellings(text, body, start + raw.len() - body.len(), kind, |character, spelling| {
        starts.entry(character.start).and_modify(|offset| *offset = spelling.start);
        ends.entry(character.end).and_modify(|offset| *offset = spelling.end);
    })?;
    Some(ranges.iter().map(|range| starts[&range.start]..ends[&range.end]).collect())
}

/// Returns the offset of each byte of `text`, and of its end, if `raw` starts with its spelling.
fn align(text: &str, raw: &str, start: usize, kind: StringKind) -> Option<Vec<usize>> {
    let mut offsets = Vec::with_capacity(text.len() + 1);
    let end = visit_spellings(text, raw, start, kind, |character, spelling| {
        offsets.resize(character.end, spelling.start);
    })?;
    offsets.push(end);
    Some(offsets)
}

/// Calls `visit` with the range of each character in `text` and in the source. Returns the source
/// offset of the end, or `None` unless `raw` starts with the spelling of `text`.
fn visit_spellings(
    text: &str,
    raw: &str,
    start: usize,
    kind: StringKind,
    mut visit: impl FnMut(ByteSpan, ByteSpan),
) -> Option<usize> {
    let mut rest = raw;
    for (index, c) in text.char_indices() {
        let is_joined = after_continuation(&text[index..], "\\").is_none();
        rest = skip_continuations(rest, kind, is_joined);

        let raw_length = match rest.strip_prefix('\\') {
            Some(escape) if kind == StringKind::Basic => 1 + escape_len(escape)?,
            _ if rest.starts_with(c) => c.len_utf8(),
            _ => return None,
        };
        let offset = start + raw.len() - rest.len();
        visit(index..index + c.len_utf8(), offset..offset + raw_length);
        rest = rest.get(raw_length..)?;
    }
    Some(start + raw.len() - rest.len())
}

/// Skips the leading line continuations of `raw` that the step's text lacks. These are TOML's own,
/// and also the shell's if `is_joined`.
fn skip_continuations(mut raw: &str, kind: StringKind, is_joined: bool) -> &str {
    let shell_backslash = if kind == StringKind::Basic { r"\\" } else { r"\" };
    loop {
        if kind == StringKind::Basic
            && let Some(next_line) = after_continuation(raw, r"\")
        {
            raw = next_line.trim_start_matches([' ', '\t', '\r', '\n']);
        } else if is_joined && let Some(next_line) = after_continuation(raw, shell_backslash) {
            raw = next_line;
        } else {
            return raw;
        }
    }
}

/// Returns the following lines if `text` starts with a `backslash` that ends its line.
fn after_continuation<'t>(text: &'t str, backslash: &str) -> Option<&'t str> {
    let after = text.strip_prefix(backslash)?;
    after.trim_start_matches(|c: char| c.is_whitespace() && c != '\n').strip_prefix('\n')
}

/// Returns the length of an escape sequence, excluding its backslash.
fn escape_len(escape: &str) -> Option<usize> {
    Some(match escape.chars().next()? {
        'x' => 3,
        'u' => 5,
        'U' => 9,
        c if c.is_whitespace() => return None,
        c => c.len_utf8(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits a TOML string into words. Returns the parsed words and their source text.
    fn words(raw: &str) -> (Vec<String>, Vec<String>) {
        let source = Source::new("a.toml", format!("x = {raw}"));
        let table: toml::Table = source.file().text.parse().unwrap();
        let text = table["x"].as_str().unwrap().to_owned();
        let line = Line::new(text, 4..4 + raw.len(), &source);
        let words = line.words().unwrap();
        let places = words.iter().map(|word| source.text(&word.span).to_owned()).collect();
        (words.into_iter().map(|word| word.text).collect(), places)
    }

    #[test]
    fn words_are_split_like_a_shell() {
        assert_eq!(words("'a  b\tc'").0, ["a", "b", "c"]);
        assert_eq!(words(r#"'set k "a b" e"x"f'"#).0, ["set", "k", "a b", "exf"]);
        assert_eq!(words(r#""'a \\b' a\\ b""#).0, [r"a \b", "a b"]);
        assert_eq!(words(r#"'"a\nb" ""'"#).0, ["a\nb", ""]);
        assert_eq!(words("'  '").0, Vec::<String>::new());
    }

    #[test]
    fn words_have_source_spans() {
        assert_eq!(words("'kill 7000'").1, ["kill", "7000"]);
        assert_eq!(words(r#""say \"ü b\" c""#).1, ["say", r#"\"ü b\""#, "c"]);
        assert_eq!(words("\"\"\"\nkill 7000\"\"\"").1, ["kill", "7000"]);
        assert_eq!(words("'''kill 7000'''").1, ["kill", "7000"]);
        assert_eq!(
            words(r#""a\u0062 c""#),
            (vec!["ab".into(), "c".into()], vec![r"a\u0062".into(), "c".into()])
        );
    }

    #[test]
    fn words_keep_their_spans_after_a_continuation() {
        assert_eq!(words("\"\"\"a \\\n  b\"\"\"").1[1], "b");
    }

    #[test]
    fn unmappable_string_uses_its_whole_span() {
        let source = Source::new("a.toml", "x = '{a} b'");
        let line = Line::new("1 b".into(), 4..11, &source);
        assert!(line.words().unwrap().iter().all(|word| word.span == (4..11)));
    }

    #[test]
    fn an_open_quote_is_an_error() {
        let source = Source::new("a.toml", r#"x = 'a "b'"#);
        let line = Line::new(r#"a "b"#.into(), 4..10, &source);
        let error = line.words().unwrap_err();
        assert_eq!(source.text(&error.span), "\"b");
    }
}
