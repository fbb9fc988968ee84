//! A step's line, cut into words as a shell would, and a cursor to read them one after another.

mod counted;
mod groups;
mod line;
mod ranges;

pub use counted::Counted;
pub use line::{Line, Word};
pub use ranges::expand;

use crate::diagnostic::{Diagnostic, Topic};
use crate::roster::{NoNode, Roster};
use crate::source::Bytes;
use crate::suggest;
use crate::units::BadUnit;
use sim_engine::network::NodeNo;

/// Reads the words of a line one after another. Every complaint points at a place.
#[derive(Debug, Clone)]
pub struct Cursor<'a> {
    line: &'a Line,
    words: &'a [Word],
    next: usize,
    roster: &'a Roster,
    /// Tells the user how the words were interpreted.
    note: Option<String>,
}

impl<'a> Cursor<'a> {
    /// A cursor in front of the first word.
    #[must_use]
    pub fn new(line: &'a Line, words: &'a [Word], roster: &'a Roster) -> Cursor<'a> {
        Cursor { line, words, next: 0, roster, note: None }
    }

    /// Records a note about how the words were interpreted.
    pub(crate) fn add_note(&mut self, note: Option<String>) {
        self.note = note.or(self.note.take());
    }

    /// Returns the recorded note.
    pub(crate) fn into_note(self) -> Option<String> {
        self.note
    }

    /// The nodes that words can name.
    #[must_use]
    pub fn roster(&self) -> &'a Roster {
        self.roster
    }

    /// Whether the nodes that the words name are only examples of those that will be meant.
    #[must_use]
    pub fn is_example(&self) -> bool {
        self.line.is_example
    }

    /// The next word, without taking it.
    #[must_use]
    pub fn peek(&self) -> Option<&'a Word> {
        self.words.get(self.next)
    }

    /// The words that were not taken yet, without taking them.
    #[must_use]
    pub fn ahead(&self) -> &'a [Word] {
        &self.words[self.next..]
    }

    /// Whether the next word is this one.
    #[must_use]
    pub fn peek_is(&self, text: &str) -> bool {
        self.peek().is_some_and(|word| word.text == text && !word.quoted)
    }

    /// Takes the next word if it is this one.
    pub fn take_if(&mut self, text: &str) -> Option<&'a Word> {
        let word = self.peek().filter(|word| word.text == text && !word.quoted);
        self.next += usize::from(word.is_some());
        word
    }

    /// Takes the next word.
    ///
    /// # Errors
    /// If there is none: `expected` says what should stand there.
    pub fn take(&mut self, expected: &str) -> Result<&'a Word, Diagnostic> {
        match self.peek() {
            Some(word) => {
                self.next += 1;
                Ok(word)
            }
            None => Err(self.missing(expected)),
        }
    }

    /// The complaint that the line ends too early.
    #[must_use]
    pub fn missing(&self, expected: &str) -> Diagnostic {
        let span = self.line.whole();
        Diagnostic::new(
            "this step is not complete",
            span.end..span.end,
            format!("expected {expected}"),
        )
    }

    /// Takes the next word, which must be this one.
    ///
    /// # Errors
    /// If it is another, or none.
    pub fn keyword(&mut self, text: &str) -> Result<&'a Word, Diagnostic> {
        let word = self.take(&format!("`{text}`"))?;
        if word.text == text {
            return Ok(word);
        }
        let label = format!("expected `{text}`");
        Err(Diagnostic::new(format!("unexpected `{}`", word.text), word.span.clone(), label))
    }

    /// Takes the next word, which must be one of these; `what` says what they are.
    ///
    /// # Errors
    /// If it is another, or none.
    pub fn one_of<T: Copy>(&mut self, what: &str, choices: &[(&str, T)]) -> Result<T, Diagnostic> {
        let word = self.take(what)?;
        let found = choices.iter().find(|(name, _)| *name == word.text);
        found.map(|(_, value)| *value).ok_or_else(|| unknown(word, what, choices))
    }

    /// Takes the next word, which must name a node.
    ///
    /// # Errors
    /// If it names none.
    pub fn node(&mut self) -> Result<NodeNo, Diagnostic> {
        let word = self.take("a node, called by its port")?;
        node(word, self.roster)
    }

    /// Takes the next word, which must be a value that `read` understands.
    ///
    /// # Errors
    /// If it is none.
    pub fn value<T>(
        &mut self,
        what: &str,
        read: impl FnOnce(&str) -> Result<T, BadUnit>,
    ) -> Result<T, Diagnostic> {
        let word = self.take(what)?;
        read(&word.text).map_err(|error| bad_unit(what, word.span.clone(), error))
    }

    /// The text from a word of the line to the end of the line, as it stands there.
    #[must_use]
    pub fn text_from(&self, word: &Word) -> &'a str {
        self.line.text[word.at..].trim_end()
    }

    /// The text from the next word to the end of the line, as it stands there.
    #[must_use]
    pub fn rest(&mut self) -> &'a str {
        let text = self.peek().map_or("", |word| &self.line.text[word.at..]);
        self.next = self.words.len();
        text.trim_end()
    }

    /// Returns the words that were not taken yet as a line, or `None` at the end of the line.
    pub(crate) fn rest_of_line(&self) -> Option<Line> {
        Some(self.line.part(self.peek()?.at..self.line.text.trim_end().len()))
    }

    /// Takes the words that were not taken yet.
    pub fn rest_words(&mut self) -> &'a [Word] {
        let rest = &self.words[self.next..];
        self.next = self.words.len();
        rest
    }

    /// The place of the word that was taken last.
    #[must_use]
    pub fn last_span(&self) -> Bytes {
        let word = self.next.checked_sub(1).and_then(|last| self.words.get(last));
        word.map_or_else(|| self.line.whole(), |word| word.span.clone())
    }

    /// Makes sure that nothing is left.
    ///
    /// # Errors
    /// If a word is.
    pub fn finish(&self) -> Result<(), Diagnostic> {
        match self.peek() {
            None => Ok(()),
            Some(word) => {
                let message = format!("unexpected `{}`", word.text);
                Err(Diagnostic::new(message, word.span.clone(), "the step should end here"))
            }
        }
    }
}

/// The complaint about a word that is none of some choices.
pub fn unknown<T>(word: &Word, what: &str, choices: &[(&str, T)]) -> Diagnostic {
    let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
    Diagnostic::new(
        format!("unexpected `{}`", word.text),
        word.span.clone(),
        format!("expected {what}"),
    )
    .maybe_hint(suggest::hint(&word.text, names))
}

/// The complaint about a value with a unit.
pub fn bad_unit(what: &str, span: Bytes, error: BadUnit) -> Diagnostic {
    Diagnostic::new(format!("expected {what}"), span, error.problem).maybe_hint(error.hint)
}

/// The node that a word names.
///
/// # Errors
/// If it names none.
pub fn node(word: &Word, roster: &Roster) -> Result<NodeNo, Diagnostic> {
    roster.find(&word.text).map_err(|why| {
        let names = roster.names();
        let hint = match word.text.starts_with('{') {
            true if word.text.contains("..") => {
                Some("ranges are for commands; here nodes are named one by one".into())
            }
            true => Some("names come from steps before, such as `let victim = any master`".into()),
            false if word.text.trim_matches(',').contains(',') => {
                Some("only one node can stand here".into())
            }
            false => Some(suggest::node_hint(&word.text, &names)),
        };
        let (message, label) = match why {
            NoNode::Unknown => (format!("unknown node `{}`", word.text), "no node is called this"),
            NoNode::Ambiguous => {
                (format!("more than one node has port {}", word.text), "say ADDRESS:PORT")
            }
        };
        Diagnostic::new(message, word.span.clone(), label)
            .maybe_hint(hint)
            .about(Topic::UnknownNode)
    })
}
