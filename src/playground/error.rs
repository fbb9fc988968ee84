//! Error types that the playground can display and underline in the editor.

use serde::Serialize;

use sim_scenario::Source;
use sim_scenario::diagnostic::{Diagnostic, Rejected};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct PageError {
    message: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    label: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<String>,
    /// The 1-based line number, or `None` if the error has no location.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    /// The range to underline, in UTF-16 code units to match JavaScript string indices.
    from: usize,
    to: usize,
    /// True if the request was not completed, so that repeating it may give another reply.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unanswered: bool,
}

impl PageError {
    /// Creates an error without a source location.
    pub(super) fn plain(message: impl Into<String>) -> PageError {
        PageError { message: message.into(), ..PageError::default() }
    }

    /// Creates the error for a request that was not completed.
    #[cfg(feature = "terminal")]
    pub(super) fn unanswered(message: String) -> PageError {
        PageError { unanswered: true, ..PageError::plain(message) }
    }

    pub(super) fn hint(self, hint: impl Into<String>) -> PageError {
        PageError { hint: Some(hint.into()), ..self }
    }

    pub(super) fn at(source: &Source, diagnostic: &Diagnostic) -> PageError {
        let text = &source.file().text;
        let units = |end: usize| -> usize {
            let before = text.char_indices().take_while(|&(at, _)| at < end);
            before.map(|(_, c)| c.len_utf16()).sum()
        };
        PageError {
            message: diagnostic.message.clone(),
            label: diagnostic.label.clone(),
            hint: diagnostic.hint.clone(),
            line: Some(source.location(diagnostic.span.start).line),
            from: units(diagnostic.span.start),
            to: units(diagnostic.span.end),
            unanswered: false,
        }
    }
}

/// Converts all diagnostics of a rejected scenario.
pub(super) fn from_diagnostics(rejected: &Rejected) -> Vec<PageError> {
    rejected
        .diagnostics
        .iter()
        .map(|diagnostic| PageError::at(&rejected.source, diagnostic))
        .collect()
}

/// Converts diagnostics without their locations, for errors in text that the editor does not show.
pub(super) fn without_locations(rejected: &Rejected) -> Vec<PageError> {
    from_diagnostics(rejected)
        .into_iter()
        .map(|error| PageError { line: None, from: 0, to: 0, ..error })
        .collect()
}
