//! Quotes the arguments of the commands that reports suggest.

/// Formats `word` as one argument for a shell. Control characters become `$'\xNN'`, so that the
/// result is safe to print.
#[must_use]
pub fn quote(word: &str) -> String {
    let mut quoted = String::new();
    let mut start = 0;
    for (at, control) in word.match_indices(char::is_control) {
        quoted += &quote_printable(&word[start..at]);
        for byte in control.bytes() {
            quoted += &format!("$'\\x{byte:02x}'");
        }
        start = at + control.len();
    }
    quoted += &quote_printable(&word[start..]);

    if quoted.is_empty() { "''".to_owned() } else { quoted }
}

/// Quotes each word, and joins them with spaces.
#[must_use]
pub fn join(words: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let words: Vec<String> = words.into_iter().map(|word| quote(word.as_ref())).collect();
    words.join(" ")
}

fn quote_printable(text: &str) -> String {
    // `shlex` also quotes `KEY=VALUE`, which is only special as the first word of a command.
    if text.chars().all(|c| c.is_alphanumeric() || "_-+=.,:/@%".contains(c)) {
        return text.to_owned();
    }
    shlex::try_quote(text).expect("only NUL cannot be quoted, and it is not printable").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_the_same_words() {
        let words = ["", "a=b", "my cart", "it's", "\"$HOME\"", "{a,b}*", "a\\b", "`id`!", "Größe"];
        assert_eq!(shlex::split(&join(words)).unwrap(), words);
        assert_eq!(join(["--set", "seed=1", "$x"]), "--set seed=1 '$x'");
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(quote("a b\n\u{1b}c"), r"'a b'$'\x0a'$'\x1b'c");
    }
}
