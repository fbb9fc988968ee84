//! What is wrong with a text, for a page that underlines it.

use serde::Serialize;

use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::source::Source;

/// One mistake.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct PageMistake {
    message: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    label: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<String>,
    /// The line, counted from 1; none if it is about no place.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    /// The words to underline, in units of UTF-16, as a browser counts.
    from: usize,
    to: usize,
}

impl PageMistake {
    /// One that has no place.
    pub(super) fn plain(message: impl Into<String>) -> PageMistake {
        PageMistake { message: message.into(), ..PageMistake::default() }
    }

    /// The same, with what would do.
    pub(super) fn hint(self, hint: impl Into<String>) -> PageMistake {
        PageMistake { hint: Some(hint.into()), ..self }
    }

    pub(super) fn at(source: &Source, diagnostic: &Diagnostic) -> PageMistake {
        let text = &source.file().text;
        let units = |end: usize| -> usize {
            let before = text.char_indices().take_while(|&(at, _)| at < end);
            before.map(|(_, c)| c.len_utf16()).sum()
        };
        PageMistake {
            message: diagnostic.message.clone(),
            label: diagnostic.label.clone(),
            hint: diagnostic.hint.clone(),
            line: Some(source.place(diagnostic.span.start).line),
            from: units(diagnostic.span.start),
            to: units(diagnostic.span.end),
        }
    }
}

/// Everything that is wrong with a scenario.
pub(super) fn of(rejected: &Rejected) -> Vec<PageMistake> {
    rejected
        .diagnostics
        .iter()
        .map(|diagnostic| PageMistake::at(&rejected.source, diagnostic))
        .collect()
}

/// The same about words that do not stand in the text that the page has.
pub(super) fn elsewhere(rejected: &Rejected) -> Vec<PageMistake> {
    of(rejected)
        .into_iter()
        .map(|mistake| PageMistake { line: None, from: 0, to: 0, ..mistake })
        .collect()
}
