//! Quotes strings and escapes their braces, so that they parse as single words.

/// Words that must be quoted in a command, because they would start an assertion or a timeout.
const KEYWORDS: [&str; 7] = ["=", "contains", "different", "matches", "same", "times", "within"];

/// Formats `text` as one word, quoting it if necessary.
pub(super) fn word(text: &str) -> String {
    counted(text, &[])
}

/// Like [`word`], but does not escape the `{n}` placeholders at the offsets in `numbers`.
pub(super) fn counted(text: &str, numbers: &[usize]) -> String {
    let written = with_braces(text, |at, _| numbers.contains(&at));
    if KEYWORDS.contains(&text) { in_quotes(&written) } else { quote(&written) }
}

/// Formats `text` as one word that is always quoted.
pub(super) fn quoted(text: &str) -> String {
    in_quotes(&with_braces(text, |_, _| false))
}

/// Quotes `text` if necessary, without escaping braces.
#[must_use]
pub fn quote(text: &str) -> String {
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
pub(super) fn for_a_shell(text: &str) -> String {
    let written = with_braces(text, |_, _| false);
    match text.contains(['\\', '"', '$', '`']) && !text.contains('\'') {
        true => format!("'{written}'"),
        false => quote(&written),
    }
}

/// Formats a comment step. All braces are escaped by doubling them, because they would otherwise be
/// parsed as placeholders.
pub(super) fn comment(text: &str) -> String {
    format!("# {}", doubled(text, |_, _| true)).trim_end().to_owned()
}

/// Escapes braces that could be parsed as a placeholder or a range. A pair of braces is left
/// unescaped if `stays` returns true for its offset and contents.
pub(super) fn with_braces(text: &str, stays: impl Fn(usize, &str) -> bool) -> String {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
    let can_be_name = |inner: &str| !inner.is_empty() && inner.chars().all(is_name);
    doubled(text, |at, inner| can_be_name(inner) && !stays(at, inner))
}

/// Escapes a pair of braces by doubling it if `needs_escape` returns true. Nested braces always get
/// an extra pair, because the parser strips one.
fn doubled(text: &str, needs_escape: impl Fn(usize, &str) -> bool) -> String {
    let mut written = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(begin) = rest.find('{') {
        let opening = rest[begin..].find(|c| c != '{').unwrap_or(rest.len() - begin);
        let inside = begin + opening;
        let end = rest[inside..].find(['{', '}']).map_or(rest.len(), |end| inside + end);
        let closing = rest[end..].find(|c| c != '}').unwrap_or(rest.len() - end);
        let at = text.len() - rest.len() + inside - 1;
        let more = match opening.min(closing) {
            0 => false,
            1 => needs_escape(at, &rest[inside..end]),
            _ => true,
        };
        let more = usize::from(more);
        written.push_str(&rest[..begin]);
        written.push_str(&"{".repeat(opening + more));
        written.push_str(&rest[inside..end]);
        written.push_str(&"}".repeat(closing + more));
        rest = &rest[end + closing..];
    }
    written + rest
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
        assert_eq!(counted("{n}:{n}", &[0]), "{n}:{{n}}");
        assert_eq!(comment("{ }"), "# {{ }}");
    }

    #[test]
    fn words_are_quoted_when_necessary() {
        let words = ["key:1", "", "a b", "within", "a\"\\\n", "=", "wörd"].map(word);
        let written =
            ["key:1", "\"\"", "\"a b\"", "\"within\"", r#""a\"\\\n""#, "\"=\"", "\"wörd\""];
        assert_eq!(words, written);
        assert_eq!(for_a_shell("{print $1}"), "'{print $1}'");
        assert_eq!(for_a_shell("a b"), "\"a b\"");
    }

    proptest! {
        #[test]
        fn escaped_braces_round_trip(text in "[{}a ]{0,12}") {
            let written = with_braces(&text, |_, _| false);
            prop_assert_eq!(template::expand(&written, |_| None).text, text);
        }
    }
}
