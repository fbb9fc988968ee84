//! Finds searches that only match inside a longer word or number.

use std::ops::Range;

/// Returns the first match extended to whole words, unless some match needs no extension.
pub(super) fn enclosing_word<'a>(text: &'a str, expected: &str) -> Option<&'a str> {
    // `my_epoch:0` abbreviates a field on purpose, whereas `ok` matches `slots_ok` by accident.
    let joins_at_underscore = expected.chars().all(char::is_alphanumeric);
    let is_in_word = |index: usize| match text.as_bytes().get(index) {
        Some(b'_') => joins_at_underscore,
        Some(b'.') => {
            text[..index].ends_with(char::is_numeric)
                && text[index + 1..].starts_with(char::is_numeric)
        }
        // The letter of an escape such as `\n` separates words.
        Some(byte) => byte.is_ascii_alphanumeric() && !text[..index].ends_with('\\'),
        None => false,
    };

    let mut first: Option<Range<usize>> = None;
    for (start, _) in text.match_indices(expected) {
        let mut word = start..start + expected.len();
        if expected.starts_with(char::is_alphanumeric) {
            while word.start > 0 && is_in_word(word.start - 1) {
                word.start -= 1;
            }
        }
        if expected.ends_with(char::is_alphanumeric) {
            while is_in_word(word.end) {
                word.end += 1;
            }
        }
        if word.len() == expected.len() {
            return None;
        }
        first.get_or_insert(word);
    }
    Some(&text[first?])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_match_that_always_splits_a_word_is_a_fragment() {
        for (text, expected, word) in [
            ("\"10\"", "1", Some("10")),
            ("127.0.0.1:7000", "1", Some("127.0.0.1")),
            ("slots_ok:3", "ok", Some("slots_ok")),
            ("size:30", "size:3", Some("size:30")),
            ("10 or 1.", "1", None),
            ("cluster_my_epoch:0", "my_epoch:0", None),
            (r"one\ntwo", "two", None),
            ("«a»", "a", None),
            ("a", "b", None),
            ("a", "", None),
        ] {
            assert_eq!(enclosing_word(text, expected), word, "{expected} in {text}");
        }
    }
}
