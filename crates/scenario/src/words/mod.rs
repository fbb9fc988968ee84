//! Splits a step into words with shell quoting rules, and provides a cursor for parsing them.

mod arg_template;
mod groups;
mod line;
mod ranges;

pub use crate::words::arg_template::ArgTemplate;
pub use crate::words::line::{Line, Word};
pub(crate) use ranges::expand;
pub(crate) use ranges::{RangeBudget, numbers_in};

pub(crate) use groups::port_range;
pub(crate) use line::{Escapes, raw_words, source_ranges};

use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::{NodeDirectory, NodeLookupError};
use crate::source::ByteSpan;
use crate::suggest;
use crate::units::InvalidValue;
use sim_core::UnknownVersion;
use sim_engine::{Invariant, NodeNo};

/// A cursor over the words of a line. All of its errors have a source span.
#[derive(Debug, Clone)]
pub struct Cursor<'a> {
    line: &'a Line,
    words: &'a [Word],
    next: usize,
    roster: &'a NodeDirectory,
    remarks: Remarks,
}

/// The findings about a valid line that are not part of its step.
#[derive(Debug, Clone, Default)]
pub(crate) struct Remarks {
    /// The nodes of each host or zone that the line names.
    pub(crate) failure_domains: Vec<Vec<NodeNo>>,
    /// Explains how the line was interpreted.
    pub(crate) note: Option<String>,
    pub(crate) warnings: Vec<Diagnostic>,
}

impl Remarks {
    /// Records a note that tells the user how the line was interpreted. It replaces an earlier one.
    pub(crate) fn add_note(&mut self, note: Option<String>) {
        self.note = note.or(self.note.take());
    }
}

impl<'a> Cursor<'a> {
    #[must_use]
    pub fn new(line: &'a Line, words: &'a [Word], directory: &'a NodeDirectory) -> Cursor<'a> {
        Cursor { line, words, next: 0, roster: directory, remarks: Remarks::default() }
    }

    /// Records a note that tells the user how the line was interpreted.
    pub(crate) fn add_note(&mut self, note: Option<String>) {
        self.remarks.add_note(note);
    }

    /// Records that the line may not mean what its author intended. The hint must name the step to
    /// write instead.
    pub(crate) fn warn(&mut self, warning: Diagnostic) {
        debug_assert!(warning.hint.is_some(), "{warning}");
        self.remarks.warnings.push(warning);
    }

    /// Takes over the remarks of a cursor that has parsed a part or a rewording of this line.
    pub(crate) fn merge_remarks(&mut self, other: Cursor<'_>) {
        self.add_note(other.remarks.note);
        self.remarks.warnings.extend(other.remarks.warnings);
        self.remarks.failure_domains.extend(other.remarks.failure_domains);
    }

    /// Records that the line names `nodes` by their host or zone.
    pub(crate) fn add_failure_domain(&mut self, nodes: &[NodeNo]) {
        self.remarks.failure_domains.push(nodes.to_vec());
    }

    pub(crate) fn into_remarks(self) -> Remarks {
        self.remarks
    }

    #[must_use]
    pub(crate) fn roster(&self) -> &'a NodeDirectory {
        self.roster
    }

    /// Returns true if placeholders in the line were replaced with sample values.
    #[must_use]
    pub(crate) fn is_example(&self) -> bool {
        self.line.is_example
    }

    /// Returns the next word without consuming it.
    #[must_use]
    pub(crate) fn peek(&self) -> Option<&'a Word> {
        self.words.get(self.next)
    }

    /// Returns the remaining words without consuming them.
    #[must_use]
    pub(crate) fn remaining(&self) -> &'a [Word] {
        &self.words[self.next..]
    }

    /// Returns true if the next word is `text` and is not quoted.
    #[must_use]
    pub(crate) fn peek_is(&self, text: &str) -> bool {
        self.peek().is_some_and(|word| word.is_keyword(text))
    }

    /// Consumes the next word if it is `text` and is not quoted.
    pub fn take_if(&mut self, text: &str) -> Option<&'a Word> {
        let word = self.peek().filter(|word| word.is_keyword(text))?;
        self.next += 1;
        Some(word)
    }

    /// Consumes the next word.
    ///
    /// # Errors
    /// Fails if there are no words left. `expected` describes the missing word.
    pub(crate) fn take(&mut self, expected: &str) -> Result<&'a Word, Diagnostic> {
        match self.peek() {
            Some(word) => {
                self.next += 1;
                Ok(word)
            }
            None => Err(self.missing_word_error(expected)),
        }
    }

    /// Returns the error for an unexpected end of line. `expected` describes what is missing.
    #[must_use]
    pub(crate) fn missing_word_error(&self, expected: &str) -> Diagnostic {
        incomplete_step_error(self.line.full_span().end, expected)
    }

    /// Consumes the keyword `text`.
    ///
    /// # Errors
    /// Fails if the next word is different or missing.
    pub fn keyword(&mut self, text: &str) -> Result<&'a Word, Diagnostic> {
        let word = self.take(&format!("`{text}`"))?;
        if word.text == text {
            return Ok(word);
        }
        let label = format!("expected `{text}`");
        Err(Diagnostic::new(format!("unexpected `{}`", word.text), word.span.clone(), label))
    }

    /// Consumes one of `choices` and returns its value. `what` describes the choices in errors.
    ///
    /// # Errors
    /// Fails if the next word is not a choice or is missing.
    pub(crate) fn one_of<T: Copy>(
        &mut self,
        what: &str,
        choices: &[(&str, T)],
    ) -> Result<T, Diagnostic> {
        let word = self.take(what)?;
        let found = choices.iter().find(|(name, _)| *name == word.text);
        found.map(|(_, value)| *value).ok_or_else(|| unknown_word_error(word, what, choices))
    }

    /// Consumes either name of an invariant.
    ///
    /// # Errors
    /// Fails if the invariant is unknown or missing. `what` describes the expected word.
    pub fn invariant(&mut self, what: &str) -> Result<Invariant, Diagnostic> {
        let word = self.take(what)?;
        Invariant::named(&word.text).ok_or_else(|| {
            let names = Invariant::ALL.map(|invariant| (invariant.display_name(), ()));
            unknown_word_error(word, what, &names)
        })
    }

    /// Consumes the name of a node.
    ///
    /// # Errors
    /// Fails if the node is unknown, ambiguous or missing.
    pub fn node(&mut self) -> Result<NodeNo, Diagnostic> {
        let word = self.take("a node, such as `7000`")?;
        node(word, self.roster)
    }

    /// Consumes the next word and parses it with `read`.
    ///
    /// # Errors
    /// Fails if the value is invalid or missing.
    pub(crate) fn value<T>(
        &mut self,
        what: &str,
        read: impl FnOnce(&str) -> Result<T, InvalidValue>,
    ) -> Result<T, Diagnostic> {
        self.take(what)?.parse_with(what, read)
    }

    /// Consumes an optional `KEYWORD VALUE`, and parses the value with `read`.
    pub(crate) fn value_after<T>(
        &mut self,
        keyword: &str,
        expected: &str,
        read: impl FnOnce(&str) -> Result<T, InvalidValue>,
    ) -> Result<Option<T>, Diagnostic> {
        if self.take_if(keyword).is_none() {
            return Ok(None);
        }
        self.value(expected, read).map(Some)
    }

    /// Returns the raw text from `word` to the end of the line.
    #[must_use]
    pub(crate) fn text_from(&self, word: &Word) -> &'a str {
        self.line.text[word.at..].trim_end()
    }

    /// Consumes the remaining words and returns their raw text.
    #[must_use]
    pub fn rest(&mut self) -> &'a str {
        let text = self.peek().map_or("", |word| &self.line.text[word.at..]);
        self.next = self.words.len();
        text.trim_end()
    }

    /// Returns the remaining words as a line, or `None` at the end of the line.
    pub(crate) fn rest_of_line(&self) -> Option<Line> {
        Some(self.line.part(self.peek()?.at..self.line.text.trim_end().len()))
    }

    /// Consumes and returns the remaining words.
    pub fn rest_words(&mut self) -> &'a [Word] {
        let rest = &self.words[self.next..];
        self.next = self.words.len();
        rest
    }

    /// Returns the span of the most recently consumed word.
    #[must_use]
    pub(crate) fn last_span(&self) -> ByteSpan {
        let word = self.next.checked_sub(1).and_then(|last| self.words.get(last));
        word.map_or_else(|| self.line.full_span(), |word| word.span.clone())
    }

    /// Checks that all words have been consumed.
    ///
    /// # Errors
    /// Fails if there are any words left.
    pub fn finish(&self) -> Result<(), Diagnostic> {
        self.peek().map_or(Ok(()), |word| Err(word.unexpected()))
    }

    /// Consumes the words that `read` removes from the front of the remaining ones.
    pub(crate) fn consume<T>(&mut self, read: impl FnOnce(&mut &'a [Word]) -> T) -> T {
        let mut rest = self.remaining();
        let result = read(&mut rest);
        self.next = self.words.len() - rest.len();
        result
    }
}

fn incomplete_step_error(end: usize, expected: &str) -> Diagnostic {
    Diagnostic::new("incomplete step", end..end, format!("expected {expected}"))
}

/// Returns the words of a line, skipping any `at TIME` and `after DURATION` prefix.
pub fn words_from_verb(line: &str) -> impl Iterator<Item = &str> {
    let mut words = line.split_whitespace().peekable();
    for time in ["at", "after"] {
        if words.next_if(|&word| word == time).is_some() {
            words.next();
        }
    }
    words
}

/// Returns the offset of `part`, which is a slice of `text`.
pub(crate) fn offset_in(text: &str, part: &str) -> usize {
    part.as_ptr().addr() - text.as_ptr().addr()
}

/// Returns the error for a word that is not one of `choices`.
pub(crate) fn unknown_word_error<T>(word: &Word, what: &str, choices: &[(&str, T)]) -> Diagnostic {
    unknown_name(word, what, choices.iter().map(|(name, _)| *name).collect())
}

/// Returns the error for a word that is not one of `names`.
pub(crate) fn unknown_name(word: &Word, expected: &str, names: Vec<&str>) -> Diagnostic {
    let message = format!("unexpected `{}`", word.text);
    let error = Diagnostic::new(message, word.span.clone(), format!("expected {expected}"));

    // If the label already lists all choices, a hint is only useful for a typo.
    let label_lists_all = names.iter().all(|name| expected.contains(&format!("`{name}")));
    if label_lists_all && suggest::nearest(&word.text, names.iter().copied()).is_none() {
        return error;
    }
    error.maybe_hint(suggest::hint(&word.text, names))
}

/// Converts a value error to a diagnostic. `what` describes the expected value.
pub(crate) fn bad_value(what: &str, text: &str, span: ByteSpan, error: InvalidValue) -> Diagnostic {
    Diagnostic::new(format!("expected {what}, found `{text}`"), span, error.problem)
        .maybe_hint(error.hint)
}

/// Resolves a word to a node.
///
/// # Errors
/// Fails if the node is unknown or ambiguous.
pub fn node(word: &Word, directory: &NodeDirectory) -> Result<NodeNo, Diagnostic> {
    let name = &word.text;
    let error = match directory.find(name) {
        Ok(node) => return Ok(node),
        Err(NodeLookupError::Unknown) => {
            let message = format!("unknown node `{name}`");
            Diagnostic::new(message, word.span.clone(), "not defined in this scenario")
        }
        Err(NodeLookupError::Ambiguous) => {
            let part = if name.contains(['.', ':']) { "the address" } else { "port" };
            let message = format!("more than one node has {part} {name}");
            Diagnostic::new(message, word.span.clone(), "expected `ADDRESS:PORT`")
        }
    };
    Err(error.hint(unresolved_node_hint(name, directory)).with_topic(Topic::UnknownNode))
}

/// Returns the hint for a word that does not identify a node.
fn unresolved_node_hint(word: &str, directory: &NodeDirectory) -> String {
    let hint = if word.starts_with('{') && word.contains("..") {
        "write a range of nodes as `7000-7002`"
    } else if word.starts_with('{') {
        "define the name in an earlier step, such as `let victim = any master`"
    } else if word.trim_matches(',').contains(',') || port_range(word).is_some() {
        "only a single node is allowed here"
    } else if matches!(word, "then" | "wait" | "start" | "restart" | "resume") {
        "separate steps with a comma, as in `kill 7002, restart`"
    } else if word == "clients" {
        "`clients` can be one side of a path in `cut`, `heal`, `delay`, `drop 10%` and `flap`, \
         or part of a group in `partition`"
    } else if word == "rest" {
        "`rest` can be a whole side of a path, as in `cut 7000 <-> rest`, or part of a group in \
         `partition`"
    } else if crate::node_directory::looks_like_name(word) {
        return directory.naming_hint(word, 1);
    } else {
        return suggest::node_hint(word, &directory.names());
    };
    hint.to_owned()
}

/// Builds the diagnostic for an unknown version at `span`.
pub(crate) fn unknown_version(error: &UnknownVersion, span: ByteSpan) -> Diagnostic {
    let label = "expected a Redis or Valkey version";
    Diagnostic::new(error.to_string(), span, label).hint(error.hint())
}
