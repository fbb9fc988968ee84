//! What is wrong with a scenario, and where: shown as a compiler shows it.
//!
//! A [`Diagnostic`] is plain data about spans; only [`render`] knows how it looks.

use std::error::Error;
use std::fmt;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};

use crate::characters;
use crate::source::{Bytes, Source, char_start};
use crate::units::several;
use crate::visible::cited;

/// More mistakes than this in one file are counted, not shown.
const SHOWN_MAX: usize = 20;

/// Begins the label of a failed condition.
pub const FOUND: &str = "found: ";

/// One mistake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    /// What is wrong, in one sentence without a full stop.
    pub message: String,
    /// The words to underline.
    pub span: Bytes,
    /// What stands under the underlined words: mostly what was expected.
    pub label: String,
    /// Other words that matter: "first used here".
    pub context: Vec<(Bytes, String)>,
    /// What would be accepted.
    pub hint: Option<String>,
    /// What the mistake is about, where that decides whether it is worth showing.
    pub topic: Topic,
}

/// What a mistake is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Topic {
    /// Itself.
    #[default]
    Own,
    /// A node that is not there: nothing new if the list of nodes itself is wrong.
    UnknownNode,
    /// The definition of the nodes or of the script. Checks that need all nodes and steps are skipped.
    Structure,
    /// The syntax of TOML.
    Syntax,
    /// A step needs a node that no earlier step starts.
    NeverStarted,
    /// A known ambiguous wording. Its hint is more specific than any general one.
    Wording,
}

/// A scenario that cannot be run: its text and everything that is wrong with it.
///
/// As an error it shows the mistakes as the command line does, without colours.
pub struct Rejected {
    /// The text.
    pub source: Source,
    /// The mistakes, in the order of the text.
    pub diagnostics: Vec<Diagnostic>,
}

impl Diagnostic {
    /// A mistake at `span`; `label` says there what was expected.
    pub fn new(message: impl Into<String>, span: Bytes, label: impl Into<String>) -> Diagnostic {
        Diagnostic {
            message: message.into(),
            span,
            label: label.into(),
            context: Vec::new(),
            hint: None,
            topic: Topic::Own,
        }
    }

    /// Returns the label as a clause for a longer sentence.
    #[must_use]
    pub fn finding(&self) -> &str {
        self.label.strip_prefix(FOUND).unwrap_or(&self.label)
    }

    /// Adds what would be accepted.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Diagnostic {
        self.hint = Some(hint.into());
        self
    }

    /// Adds what would be accepted, if anything is known to be.
    #[must_use]
    pub fn maybe_hint(mut self, hint: Option<String>) -> Diagnostic {
        self.hint = hint.or(self.hint);
        self
    }

    /// Underlines other words, too.
    #[must_use]
    pub fn see(mut self, span: Bytes, label: impl Into<String>) -> Diagnostic {
        self.context.push((span, label.into()));
        self
    }

    /// Says what the mistake is about.
    #[must_use]
    pub fn about(mut self, topic: Topic) -> Diagnostic {
        self.topic = topic;
        self
    }

    /// Names the first character in the word that looks like another one, or like nothing: without that a reader
    /// would not see what the message is about.
    #[must_use]
    pub fn name_odd_characters(self, source: &Source) -> Diagnostic {
        let piece = source.piece(self.span.start);
        let begin = self.span.start.saturating_sub(piece.start);
        let text = piece.text.get(begin..).unwrap_or_default();
        // The parser stops before a character that it does not take.
        let length = self.span.len().max(text.chars().next().map_or(0, char::len_utf8));
        let word = text.get(..length).filter(|word| !word.contains([' ', '\n']));
        let odd = word.and_then(|word| {
            word.char_indices().find_map(|(at, c)| Some((at, c, characters::describe(c)?)))
        });
        let Some((at, c, (name, meant))) = odd else { return self };
        let hint = match meant {
            characters::NOTHING => "delete it".to_owned(),
            plain => format!("write {plain}"),
        };
        let what = format!("this is {name} (U+{:04X})", u32::from(c));
        if self.span.len() <= c.len_utf8() {
            // Where there is a hint, it is about this character already.
            let is_named = self.hint.is_some();
            return if is_named {
                self
            } else {
                Diagnostic { label: what, hint: Some(hint), ..self }
            };
        }
        let at = piece.start + begin + at;
        self.see(at..at + c.len_utf8(), format!("{what}: {hint}"))
    }
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(anstream::adapter::strip_str(&self.render()).to_string().trim_end())
    }
}

/// What `main` and `unwrap` print of an error.
impl fmt::Debug for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for Rejected {}

impl Rejected {
    /// The mistakes as text, with colours as escape sequences.
    #[must_use]
    pub fn render(&self) -> String {
        let mut text = String::new();
        for diagnostic in self.diagnostics.iter().take(SHOWN_MAX) {
            text.push_str(&render(&self.source, diagnostic));
            text.push_str("\n\n");
        }
        let rest = self.diagnostics.len().saturating_sub(SHOWN_MAX);
        if rest > 0 {
            let rest = several(rest, "more mistake");
            text.push_str(&format!("error: {rest} not shown\n\n"));
        }
        text.truncate(text.trim_end().len());
        text.push('\n');
        text
    }
}

/// One mistake as text, with colours as escape sequences.
#[must_use]
pub fn render(source: &Source, diagnostic: &Diagnostic) -> String {
    let mut group = Group::with_title(Level::ERROR.primary_title(cited(&diagnostic.message)));
    let home = source.piece(diagnostic.span.start);
    let mut snippet = Snippet::source(&home.text).path(cited(&home.name)).annotation(
        AnnotationKind::Primary
            .span(within(&diagnostic.span, home.start, &home.text))
            .label(cited(&diagnostic.label)),
    );
    let mut elsewhere = Vec::new();
    for (span, label) in &diagnostic.context {
        let piece = source.piece(span.start);
        let annotation = AnnotationKind::Context
            .span(within(span, piece.start, &piece.text))
            .label(cited(label));
        if piece.start == home.start {
            snippet = snippet.annotation(annotation);
        } else {
            elsewhere
                .push(Snippet::source(&piece.text).path(cited(&piece.name)).annotation(annotation));
        }
    }
    group = group.element(snippet).elements(elsewhere);
    if let Some(hint) = &diagnostic.hint {
        group = group.element(Level::HELP.with_name("hint").message(cited(hint)));
    }
    Renderer::styled().render(&[group])
}

/// A span as the bytes of one piece of text: in bounds, on character boundaries. Of a line that is marked as a
/// whole and too long to read, the beginning is marked: only what is marked is always shown.
fn within(span: &Bytes, start: usize, text: &str) -> Bytes {
    const MARKED_MAX: usize = 300;
    let from = char_start(text, span.start.saturating_sub(start));
    let to = char_start(text, span.end.saturating_sub(start)).max(from);
    let line = text[from..to].find('\n').unwrap_or(to - from);
    if line > MARKED_MAX { from..char_start(text, from + MARKED_MAX / 4) } else { from..to }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_scenario_is_an_error_that_shows_the_mistakes() {
        let error = crate::load("a.toml", b"sed = 1", &[]).map(|_| ());
        let error: Box<dyn Error> = error.unwrap_err().into();
        assert!(error.to_string().starts_with("error: unknown key `sed`"), "{error}");
        assert!(!error.to_string().contains('\u{1b}'));
        assert_eq!(format!("{error:?}"), error.to_string());
    }

    #[test]
    fn what_cannot_be_seen_is_named() {
        let source = Source::new("a.toml", "kill 7000\u{200b} –p ok");
        let at = |span| Diagnostic::new("unknown", span, "no").name_odd_characters(&source);
        let seen = "this is a zero width space (U+200B): delete it".to_owned();
        assert_eq!(at(5..12).context, [(9..12, seen)]);
        assert_eq!(at(13..16).label, "this is an en dash (U+2013)");
        assert_eq!(at(13..16).hint.as_deref(), Some("write `-`"));
        assert_eq!(at(18..20), Diagnostic::new("unknown", 18..20, "no"));
        assert_eq!(at(0..20).context, [], "a whole line may well have such characters");
    }
}
