//! Quotes strings and escapes their braces, so that they parse as single words.

/// Words that must be quoted in a command, because they would start an assertion or a timeout.
const KEYWORDS: [&str; 7] = ["=", "contains", "different", "matches", "same", "times", "within"];

/// Formats `text` as one word, quoting it if necessary.
pub(super) fn word(text: &str) -> String {
    word_with_counter(text, &[])
}

/// Like [`word`], but does not escape the `{n}` placeholders at the offsets in `numbers`.
pub(super) fn word_with_counter(text: &str, numbers: &[usize]) -> String {
    let written = escape_braces(text, |at, _| numbers.contains(&at));
    if KEYWORDS.contains(&text) { in_quotes(&written) } else { quote_word(&written) }
}

/// Formats `text` as one word that is always quoted.
pub(super) fn quoted(text: &str) -> String {
    in_quotes(&escape_braces(text, |_, _| false))
}

/// Quotes `text` if necessary, without escaping braces.
#[must_use]
pub fn quote_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:/,+*?@%={}[]()^~".contains(c);
    let is_bare = !text.is_empty() && text.chars().all(is_plain);
    if is_bare { text.to_owned() } else { in_quotes(text) }
}

fn in_quotes(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            '"' | '\\' => quoted.extend(['\\', c]),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}

/// Formats an argument of a piped program, using shell quoting rules.
pub(super) fn shell_quote(text: &str) -> String {
    let written = escape_braces(text, |_, _| false);
    let suits_single_quotes = text.contains(['\\', '"', '$', '`']) && !text.contains('\'');
    if suits_single_quotes { format!("'{written}'") } else { quote_word(&written) }
}

/// Formats a comment step. All braces are escaped by doubling them, because they would otherwise be
/// parsed as placeholders.
pub(super) fn comment(text: &str) -> String {
    format!("# {}", double_braces(text, |_, _| true)).trim_end().to_owned()
}

/// Escapes braces that could be parsed as a placeholder or a range. A pair of braces is left
/// unescaped if `stays` returns true for its offset and contents.
pub(super) fn escape_braces(text: &str, stays: impl Fn(usize, &str) -> bool) -> String {
    double_braces(text, |offset, inner| may_be_placeholder(inner) && !stays(offset, inner))
}

fn may_be_placeholder(inner: &str) -> bool {
    !inner.is_empty() && inner.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c))
}

/// Escapes a pair of braces by doubling it if `needs_escape` returns true. Nested braces always get
/// an extra pair, because the parser strips one.
///
/// `needs_escape` receives the offset of the innermost opening brace and the text inside the pair.
fn double_braces(text: &str, needs_escape: impl Fn(usize, &str) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find('{') {
        escaped.push_str(&rest[..start]);

        // Read a run of opening braces, the text inside them, and a run of closing braces.
        let (opening, after_opening) = split_while(&rest[start..], |c| c == '{');
        let (inner, after_inner) = split_while(after_opening, |c| c != '{' && c != '}');
        let (closing, after_closing) = split_while(after_inner, |c| c == '}');
        rest = after_closing;

        let brace_offset = text.len() - after_opening.len() - 1;
        let depth = opening.len().min(closing.len());
        if depth > 1 || (depth == 1 && needs_escape(brace_offset, inner)) {
            escaped.extend(["{", opening, inner, closing, "}"]);
        } else {
            escaped.extend([opening, inner, closing]);
        }
    }
    escaped + rest
}

/// Splits `text` before the first character that does not match.
fn split_while(text: &str, matches: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !matches(c)).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::template;
    use proptest::prelude::*;

    #[test]
    fn only_possible_placeholders_are_escaped() {
        assert_eq!(word("{tag}key"), "{{tag}}key");
        assert_eq!(word("{{n}}"), "{{{n}}}");
        assert_eq!(word("{\"a\":{}}"), r#""{\"a\":{}}""#);
        assert_eq!(word_with_counter("{n}:{n}", &[0]), "{n}:{{n}}");
        assert_eq!(comment("{ }"), "# {{ }}");
    }

    #[test]
    fn words_are_quoted_when_necessary() {
        let words = ["key:1", "", "a b", "within", "a\"\\\n", "=", "wörd"].map(word);
        let written =
            ["key:1", "\"\"", "\"a b\"", "\"within\"", r#""a\"\\\n""#, "\"=\"", "\"wörd\""];
        assert_eq!(words, written);
        assert_eq!(shell_quote("{print $1}"), "'{print $1}'");
        assert_eq!(shell_quote("a b"), "\"a b\"");
    }

    proptest! {
        #[test]
        fn escaped_braces_round_trip(text in "[{}a ]{0,12}") {
            let written = escape_braces(&text, |_, _| false);
            prop_assert_eq!(template::expand(&written, |_| None).text, text);
        }
    }
}
