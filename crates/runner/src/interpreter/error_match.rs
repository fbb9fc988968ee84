//! Distinguishes a check that asks for an error from one that matches an error by accident.

use std::ops::Range;

use crate::interpreter::printed_errors::{code, message};
use sim_scenario::step::quote_word;

/// How clearly an expected text refers to an error message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ErrorMatch {
    /// The text is absent, or is only a fragment, such as a digit of an address.
    Accidental,
    /// The text is one word of the message, which could also be meant as a value.
    SingleWord,
    /// The text has the error code, several words of the message, or all of it.
    Explicit,
}

impl ErrorMatch {
    pub(super) fn of(error: &str, expected: &str) -> ErrorMatch {
        let expected = expected.trim();
        if expected.is_empty() {
            return ErrorMatch::Accidental;
        }
        if expected == message(error) {
            return ErrorMatch::Explicit;
        }
        let places = error.match_indices(expected).map(|(start, _)| start..start + expected.len());
        places.map(|place| ErrorMatch::at(error, place)).max().unwrap_or(ErrorMatch::Accidental)
    }

    /// Returns the best match among the literal parts of a glob pattern.
    pub(super) fn of_pattern(error: &str, pattern: &str) -> ErrorMatch {
        let literals = pattern.split(['*', '?', '[', ']', '\\']);
        literals.map(|text| ErrorMatch::of(error, text)).max().unwrap_or(ErrorMatch::Accidental)
    }

    fn at(error: &str, place: Range<usize>) -> ErrorMatch {
        let text = &error[place.clone()];
        if text.contains(' ') {
            return ErrorMatch::Explicit;
        }

        // The colon of an address is a boundary itself, so `:7002` is a whole port.
        let starts_word = text.starts_with(':') || is_boundary(error[..place.start].chars().rev());
        let ends_word = text.ends_with(':') || is_boundary(error[place.end..].chars());
        let is_whole_word = starts_word && ends_word && text.contains(|c| c != ':');
        if !is_whole_word {
            return ErrorMatch::Accidental;
        }

        // An error can quote another one, as in `ERR Target instance replied with error: BUSYKEY`.
        let word = text.trim_matches(|c: char| !c.is_alphanumeric());
        if is_code(word) || word.eq_ignore_ascii_case("error") {
            return ErrorMatch::Explicit;
        }
        ErrorMatch::SingleWord
    }
}

/// Returns true if `excluded` starts with one error code, and the server has replied with another.
/// For example, a MOVED reply satisfies `not output contains CLUSTERDOWN`.
pub(super) fn has_other_code(error: &str, excluded: &str) -> bool {
    match (code(message(error)), code(message(excluded))) {
        (Some(actual), Some(excluded)) => actual != excluded,
        _ => false,
    }
}

/// Returns true if the characters next to a word do not continue it. An IP address is one word.
fn is_boundary(mut neighbours: impl Iterator<Item = char>) -> bool {
    match neighbours.next() {
        Some('.') => !neighbours.next().is_some_and(|c| c.is_ascii_digit()),
        next => !next.is_some_and(char::is_alphanumeric),
    }
}

/// Returns true for a word such as `ERR` or `CLUSTERDOWN`.
fn is_code(word: &str) -> bool {
    word.len() >= 3 && word.bytes().all(|byte| byte.is_ascii_uppercase())
}

/// Returns a step argument that asks for this error: its code, or else its first words.
pub(super) fn name_of_error(error: &str) -> String {
    let words: Vec<&str> = message(error).split(' ').take(3).collect();
    if is_code(words[0]) {
        return words[0].to_owned();
    }
    let text = words.join(" ");
    if text.contains('\'') { quote_word(&text) } else { format!("'{text}'") }
}

#[cfg(test)]
mod tests {
    use super::ErrorMatch::{Accidental, Explicit, SingleWord};
    use super::*;

    const MOVED: &str = "MOVED 12182 127.0.0.1:7002";

    #[test]
    fn only_a_code_or_several_words_name_an_error() {
        for (expected, grade) in [
            ("MOVED", Explicit),
            ("12182 127.0.0.1", Explicit),
            ("7002", SingleWord),
            (":7002", SingleWord),
            ("127.0.0.1:", SingleWord),
            (":700", Accidental),
            ("1:", Accidental),
            (":", Accidental),
            ("1", Accidental),
            ("127", Accidental),
            ("OVE", Accidental),
            ("ASK", Accidental),
            (" ", Accidental),
        ] {
            assert_eq!(ErrorMatch::of(MOVED, expected), grade, "{expected}");
        }
    }

    #[test]
    fn wildcards_name_no_error() {
        assert_eq!(ErrorMatch::of_pattern(MOVED, "MOVED *"), Explicit);
        assert_eq!(ErrorMatch::of_pattern(MOVED, "?*"), Accidental);
        assert_eq!(ErrorMatch::of_pattern(MOVED, "*[0-9]*"), Accidental);
    }
}
