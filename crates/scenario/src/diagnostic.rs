//! Compiler-style error messages for scenario files.
//!
//! A [`Diagnostic`] is plain data. Only [`render`] and [`render_warning`] decide how it is
//! displayed.

use std::error::Error;
use std::fmt;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};

use crate::characters;
use crate::escape::sanitised;
use crate::source::{ByteSpan, Source};
use crate::table_hints::table_hint;
use crate::units::plural;

/// The maximum number of errors to display per file. Further errors are only counted.
const MAX_SHOWN: usize = 20;

/// The prefix of the label for a failed condition.
pub const FOUND_PREFIX: &str = "found: ";

/// An error or a warning with a location in the source text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    /// The headline: one lowercase sentence without a full stop.
    pub message: String,
    /// The byte range to underline.
    pub span: ByteSpan,
    /// The text shown under the span, usually "expected ...".
    pub label: String,
    /// Secondary spans and their labels, such as "first used here".
    #[doc(hidden)]
    pub context: Vec<(ByteSpan, String)>,
    /// A suggestion for how to fix the error.
    pub hint: Option<String>,
    /// The category of the error, used to suppress follow-on errors.
    #[doc(hidden)]
    pub topic: Topic,
}

/// The category of a diagnostic, used to suppress follow-on errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Topic {
    /// A standalone error.
    #[default]
    Standalone,
    /// A reference to an unknown node. Suppressed if the node definitions themselves are invalid.
    UnknownNode,
    /// An error in the node definitions or the script's structure. Checks that need all nodes and
    /// steps are skipped.
    Structure,
    /// A TOML syntax error.
    Syntax,
    /// A step needs a node that no earlier step starts.
    NeverStarted,
    /// The step uses a phrase that is known to be ambiguous. The hint for this error takes
    /// precedence over generic hints.
    AmbiguousPhrase,
    /// An assertion has failed because it could not be decided, not because it is false.
    Undecided,
}

/// The error returned for an invalid scenario.
///
/// Its `Display` output is the same as on the command line, but without colours.
#[warn(missing_docs)]
pub struct Rejected {
    /// The source text of the scenario.
    #[doc(hidden)]
    pub source: Source,
    /// The errors, in source order.
    pub diagnostics: Vec<Diagnostic>,
}

impl Diagnostic {
    /// Creates an error that underlines `span` with `label`.
    #[doc(hidden)]
    pub fn new(message: impl Into<String>, span: ByteSpan, label: impl Into<String>) -> Diagnostic {
        Diagnostic {
            message: message.into(),
            span,
            label: label.into(),
            context: Vec::new(),
            hint: None,
            topic: Topic::Standalone,
        }
    }

    /// Returns the label without its "found: " prefix, for use inside a sentence.
    #[doc(hidden)]
    #[must_use]
    pub fn bare_label(&self) -> &str {
        self.label.strip_prefix(FOUND_PREFIX).unwrap_or(&self.label)
    }

    /// Sets the suggestion for how to fix the error.
    #[doc(hidden)]
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Diagnostic {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the hint if `hint` is `Some`, and otherwise keeps the existing one.
    #[doc(hidden)]
    #[must_use]
    pub fn maybe_hint(mut self, hint: Option<String>) -> Diagnostic {
        self.hint = hint.or(self.hint);
        self
    }

    /// Adds a secondary span with a label.
    #[doc(hidden)]
    #[must_use]
    pub fn with_secondary(mut self, span: ByteSpan, label: impl Into<String>) -> Diagnostic {
        self.context.push((span, label.into()));
        self
    }

    #[doc(hidden)]
    #[must_use]
    #[doc(hidden)]
    pub fn with_topic(mut self, topic: Topic) -> Diagnostic {
        self.topic = topic;
        self
    }

    /// Points out the first lookalike or invisible character in the span. Without this, the
    /// underlined word would appear to be correct.
    #[doc(hidden)]
    #[must_use]
    pub(crate) fn explain_lookalikes(self, source: &Source) -> Diagnostic {
        let Some(word) = underlined_word(source, &self.span) else { return self };
        for (offset, c) in word.char_indices() {
            let Some((name, replacement)) = characters::describe(c) else { continue };
            let label = format!("this is {name} (U+{:04X})", u32::from(c));
            let hint = match replacement {
                characters::EMPTY_REPLACEMENT => "delete it".to_owned(),
                plain => format!("write {plain}"),
            };

            // Within a longer word, the character gets a label of its own.
            if self.span.len() > c.len_utf8() {
                let start = self.span.start + offset;
                return self
                    .with_secondary(start..start + c.len_utf8(), format!("{label}: {hint}"));
            }

            // Only this character is underlined, so an existing hint already refers to it.
            if self.hint.is_some() {
                return self;
            }
            return Diagnostic { label, hint: Some(hint), ..self };
        }
        self
    }
}

/// Returns the original text of `span`, if it is a single word.
fn underlined_word<'s>(source: &'s Source, span: &ByteSpan) -> Option<&'s str> {
    let piece = source.piece(span.start);
    let text = piece.text.get(span.start - piece.start..)?;
    // The TOML parser reports an empty span just before a character that it rejects.
    let length = span.len().max(text.chars().next()?.len_utf8());
    text.get(..length).filter(|word| !word.contains([' ', '\n']))
}

/// Prints the message, label and hint, without the location.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.message, self.label)?;
        match &self.hint {
            Some(hint) => write!(f, " ({hint})"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(anstream::adapter::strip_str(&self.render()).to_string().trim_end())
    }
}

/// Delegates to `Display`, so that `main` and `unwrap` print readable diagnostics.
impl fmt::Debug for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for Rejected {}

#[warn(missing_docs)]
impl Rejected {
    /// Renders all diagnostics as text with ANSI colours.
    #[must_use]
    pub fn render(&self) -> String {
        let mut text = String::new();
        for diagnostic in self.diagnostics.iter().take(MAX_SHOWN) {
            text.push_str(&render(&self.source, diagnostic));
            text.push_str("\n\n");
        }
        let hidden = self.diagnostics.len().saturating_sub(MAX_SHOWN);
        if hidden > 0 {
            let rest = plural(hidden, "more error");
            text.push_str(&format!("error: {rest} not shown\n\n"));
        }
        text.truncate(text.trim_end().len());
        text.push('\n');
        text
    }
}

/// Renders an error as text with ANSI colours.
#[must_use]
pub fn render(source: &Source, diagnostic: &Diagnostic) -> String {
    render_at(Level::ERROR, source, diagnostic)
}

/// Renders a warning as text with ANSI colours.
#[must_use]
pub fn render_warning(source: &Source, diagnostic: &Diagnostic) -> String {
    render_at(Level::WARNING, source, diagnostic)
}

/// Formats a diagnostic as `FILE:LINE: MESSAGE: LABEL (HINT)`.
#[must_use]
pub fn one_line(source: &Source, diagnostic: &Diagnostic) -> String {
    let place = source.location(diagnostic.span.start);
    format!("{}:{}: {diagnostic}", place.name, place.line)
}

fn render_at(level: Level<'static>, source: &Source, diagnostic: &Diagnostic) -> String {
    let main_piece = source.piece(diagnostic.span.start);
    let primary = AnnotationKind::Primary
        .span(local_span(&diagnostic.span, main_piece.start, &main_piece.text))
        .label(sanitised(&diagnostic.label));
    let mut main_snippet =
        Snippet::source(&main_piece.text).path(sanitised(&main_piece.name)).annotation(primary);

    // A secondary span in another file needs a snippet of its own.
    let mut other_snippets = Vec::new();
    for (span, label) in &diagnostic.context {
        let piece = source.piece(span.start);
        let annotation = AnnotationKind::Context
            .span(local_span(span, piece.start, &piece.text))
            .label(sanitised(label));
        if piece.start == main_piece.start {
            main_snippet = main_snippet.annotation(annotation);
        } else {
            let snippet = Snippet::source(&piece.text).path(sanitised(&piece.name));
            other_snippets.push(snippet.annotation(annotation));
        }
    }

    let title = level.primary_title(sanitised(&diagnostic.message));
    let mut group = Group::with_title(title).element(main_snippet).elements(other_snippets);
    if let Some(hint) = &diagnostic.hint {
        group = group.element(Level::HELP.with_name("hint").message(sanitised(hint)));
        if let Some(way) = table_hint(source, hint) {
            group = group.element(Level::HELP.with_name("hint").message(way));
        }
    }
    Renderer::styled().render(&[group])
}

/// Converts a span to a valid byte range within one source text.
///
/// The renderer always prints the whole underlined text, so a very long span is truncated to its
/// beginning.
fn local_span(span: &ByteSpan, start: usize, text: &str) -> ByteSpan {
    const MARKED_MAX: usize = 300;
    let from = text.floor_char_boundary(span.start.saturating_sub(start));
    let to = text.floor_char_boundary(span.end.saturating_sub(start)).max(from);
    let line = text[from..to].find('\n').unwrap_or(to - from);
    if line > MARKED_MAX { from..text.floor_char_boundary(from + MARKED_MAX / 4) } else { from..to }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_displays_its_diagnostics() {
        let error = crate::load("a.toml", b"sed = 1", &[]).map(|_| ());
        let error: Box<dyn Error> = error.unwrap_err().into();
        assert!(error.to_string().starts_with("error: unknown key `sed`"), "{error}");
        assert!(!error.to_string().contains('\u{1b}'));
        assert_eq!(format!("{error:?}"), error.to_string());
    }

    #[test]
    fn invisible_characters_are_named() {
        let source = Source::new("a.toml", "kill 7000\u{200b} –p ok");
        let at = |span| Diagnostic::new("unknown", span, "no").explain_lookalikes(&source);
        let seen = "this is a zero width space (U+200B): delete it".to_owned();
        assert_eq!(at(5..12).context, [(9..12, seen)]);
        assert_eq!(at(13..16).label, "this is an en dash (U+2013)");
        assert_eq!(at(13..16).hint.as_deref(), Some("write `-`"));
        assert_eq!(at(18..20), Diagnostic::new("unknown", 18..20, "no"));
        assert_eq!(at(0..20).context, [], "only single words are checked");
    }
}
