//! Escapes terminal control characters in untrusted text.
//!
//! Titles, keys and replies may contain escape sequences. These are always printed in redis-cli
//! notation (`\x1b`), even when the output is piped, so untrusted text cannot move the cursor or
//! change colours.

use std::fmt;

/// Escapes control characters when displaying a string. Line endings and tabs are left as is.
#[derive(Debug, Clone, Copy)]
pub struct Escaped<'t>(pub &'t str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.0;
        while let Some((at, c)) = first_control(rest) {
            f.write_str(&rest[..at])?;
            match u32::from(c) {
                byte @ 0..=0xff => write!(f, "\\x{byte:02x}")?,
                other => write!(f, "\\u{other:04x}")?,
            }
            rest = &rest[at + c.len_utf8()..];
        }
        f.write_str(rest)
    }
}

/// Prepares text for an error message by escaping control characters and truncating very long
/// words.
#[must_use]
pub fn sanitised(text: &str) -> String {
    /// Longer words are truncated. Real names and paths are much shorter than this.
    const WORD_MAX: usize = 300;
    const SHOWN_MAX: usize = 60;
    let words = text.split_inclusive(char::is_whitespace).map(|word| {
        if word.len() <= WORD_MAX || word.chars().count() <= WORD_MAX {
            return word.to_owned();
        }
        let end = if word.ends_with(char::is_whitespace) { " " } else { "" };
        word.chars().take(SHOWN_MAX).chain(['…']).collect::<String>() + end
    });
    Escaped(&words.collect::<String>()).to_string()
}

/// Returns the first control character in `text` and its offset.
#[must_use]
pub fn first_control(text: &str) -> Option<(usize, char)> {
    text.char_indices().find(|&(at, c)| is_terminal_control(c, &text[at + c.len_utf8()..]))
}

/// Returns true if a terminal would interpret `c` instead of displaying it. A carriage return is
/// allowed at the end of a line, since Redis replies use CRLF.
fn is_terminal_control(c: char, rest: &str) -> bool {
    match c {
        '\n' | '\t' => false,
        '\r' => !(rest.is_empty() || rest.starts_with('\n')),
        // Bidirectional overrides can reorder the displayed text.
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => true,
        _ => c.is_control(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn visible(text: &str) -> String {
        Escaped(text).to_string()
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(visible("\u{1b}[31mred\u{7}"), r"\x1b[31mred\x07");
        assert_eq!(visible("\u{9b}31m \u{7f} \0"), r"\x9b31m \x7f \x00");
        assert_eq!(visible("a\u{202e}b"), r"a\u202eb");
        assert_eq!(visible("over\rwritten"), r"over\x0dwritten");
    }

    #[test]
    fn very_long_words_are_truncated() {
        let long = "ü".repeat(100_000);
        let shown = sanitised(&format!("cannot read {long}: no such file\u{7}"));
        assert_eq!(shown, format!("cannot read {}… no such file\\x07", "ü".repeat(60)));
        let names = "7000, ".repeat(1_000);
        assert_eq!(sanitised(&names), names, "a long list of short words is not truncated");
    }

    #[test]
    fn printable_text_is_unchanged() {
        for text in ["", "a b\tc\n", "cluster_state:ok\r\nx\r", "Größe → 👩‍🚀 №", r"\x1b"]
        {
            assert_eq!(visible(text), text);
        }
    }
}
