//! Command arguments that contain the repeat counter `{n}`.

use crate::words::Word;

/// The placeholder for the repeat counter, which starts at 0.
const COUNTER_PLACEHOLDER: &str = "{n}";

/// An argument of a repeated command, which may contain `{n}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArgTemplate {
    /// The literal text between the `{n}` placeholders.
    parts: Vec<String>,
}

impl ArgTemplate {
    /// Creates an argument without placeholders.
    #[must_use]
    pub(crate) fn plain(text: String) -> ArgTemplate {
        ArgTemplate { parts: vec![text] }
    }

    /// Creates an argument in which each unescaped `{n}` is a placeholder.
    #[must_use]
    pub(crate) fn new(word: &Word) -> ArgTemplate {
        let mut parts = Vec::new();
        let mut begin = 0;
        for (at, _) in word.text.match_indices(COUNTER_PLACEHOLDER) {
            if !word.literal_braces.contains(&at) {
                parts.push(word.text[begin..at].to_owned());
                begin = at + COUNTER_PLACEHOLDER.len();
            }
        }
        parts.push(word.text[begin..].to_owned());
        ArgTemplate { parts }
    }

    /// Returns the argument's text and the offsets of its unescaped `{n}` placeholders.
    #[must_use]
    pub(crate) fn text_and_offsets(&self) -> (String, Vec<usize>) {
        let mut text = String::new();
        let mut offsets = Vec::new();
        for (index, part) in self.parts.iter().enumerate() {
            if index > 0 {
                offsets.push(text.len());
                text.push_str(COUNTER_PLACEHOLDER);
            }
            text.push_str(part);
        }
        (text, offsets)
    }

    /// Expands the argument for repetition `n`, counted from 0.
    #[must_use]
    pub fn at(&self, n: u64) -> String {
        self.parts.join(&n.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unescaped_counters_expand() {
        let text = "{n}:{n}{n}{m}".to_owned();
        let mut word = Word { text, span: 0..0, at: 0, quoted: true, literal_braces: vec![4] };
        assert_eq!(ArgTemplate::new(&word).at(7), "7:{n}7{m}");
        word.literal_braces.clear();
        assert_eq!(ArgTemplate::new(&word).at(12), "12:1212{m}");
        assert_eq!(ArgTemplate::plain(word.text).at(7), "{n}:{n}{n}{m}");
    }
}
