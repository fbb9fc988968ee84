//! Quotes text that was not understood, such as a line of a log or of a pasted session.
//!
//! Such text has no known form, so a quotation leaves out everything that may be a password: the
//! credentials of a URL, the rest of the line after a word that announces a password, and each word
//! that is a password elsewhere in the input.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::diagnostic::{Diagnostic, Rejected};
use crate::directive::is_password_directive;
use crate::pasted::programs::is_redis_cli;
use crate::source::Source;
use crate::words::offset_in;

const OMISSION: &str = "…";
/// The characters that can enclose a word in a message, in YAML or in JSON.
const ENCLOSING: &[char] = &['"', '\'', '`', '(', ')', '[', ']', '{', '}', ',', ';'];

/// The passwords of an input.
#[derive(Debug, Clone, Default)]
pub struct Passwords(BTreeSet<String>);

/// The place in a line from which a password may follow.
struct Announcement {
    start: usize,
    /// False if the announcing word may be part of a sentence.
    is_certain: bool,
}

impl Passwords {
    pub(crate) fn add(&mut self, password: &str) {
        if !password.is_empty() && password != OMISSION {
            self.0.insert(password.to_owned());
        }
    }

    pub fn merge(&mut self, other: &Passwords) {
        self.0.extend(other.0.iter().cloned());
    }

    /// Adds the passwords that the lines of `text` announce.
    pub fn learn(&mut self, text: &str) {
        let mut lines = text.lines().peekable();
        while let Some(line) = lines.next() {
            if !may_have_password(line) {
                continue;
            }
            for range in announced_passwords(line) {
                self.add(&line[range]);
            }
            // CONFIG GET prints a value on the line after its directive.
            if is_password_directive(reply_item(line))
                && let Some(next) = lines.peek()
            {
                self.add(reply_item(next));
            }
        }
    }

    /// Returns a line without anything that may be a password.
    #[must_use]
    pub fn quote(&self, line: &str) -> String {
        let mut quoted = line.to_owned();
        if may_have_password(line) {
            if let Some(Announcement { start, .. }) = announcement(line) {
                quoted.replace_range(start.., OMISSION);
            }
            for range in url_passwords(&quoted).into_iter().rev() {
                quoted.replace_range(range, OMISSION);
            }
        }

        // One password can be a part of another.
        for password in self.0.iter().rev() {
            let places = quoted.match_indices(password).map(|(at, _)| at..at + password.len());
            let words = Vec::from_iter(places.filter(|place| is_word(&quoted, place)));
            for word in words.into_iter().rev() {
                quoted.replace_range(word, OMISSION);
            }
        }
        quoted
    }

    /// Rejects a text, and quotes the lines that the errors show.
    pub(crate) fn quote_errors(&self, source: &Source, errors: Vec<Diagnostic>) -> Box<Rejected> {
        let (source, relocate) = source.with_edited_lines(|line| self.quote(line));
        let mut diagnostics = errors;
        for diagnostic in &mut diagnostics {
            let others = diagnostic.context.iter_mut().map(|(span, _)| span);
            for span in others.chain([&mut diagnostic.span]) {
                *span = relocate(span.start)..relocate(span.end);
            }
        }
        crate::rejected(source, diagnostics)
    }
}

/// Returns a line of a reply without the number and the quotes that redis-cli may add.
fn reply_item(line: &str) -> &str {
    let line = line.trim();
    let quoted = line.split_once(") \"").and_then(|(_, rest)| rest.strip_suffix('"'));
    quoted.unwrap_or(line)
}

/// Rules out most lines without splitting them into words.
fn may_have_password(line: &str) -> bool {
    let bytes = line.as_bytes();
    let has = |part: &[u8]| bytes.windows(part.len()).any(|it| it.eq_ignore_ascii_case(part));
    [b"pass", b"auth", b"-cli", b"user"].into_iter().any(|part| has(part)) || line.contains("://")
}

/// Returns the places of the passwords that a line certainly has.
fn announced_passwords(line: &str) -> Vec<Range<usize>> {
    let mut places = url_passwords(line);
    let mut rest = line;
    while let Some(Announcement { start, is_certain }) = announcement(rest) {
        let value = first_value(&rest[start..]);
        let value_start = offset_in(line, value);
        if is_certain && !value.is_empty() {
            places.push(value_start..value_start + value.len());
        }
        let next_word = line[value_start + value.len()..].find(char::is_whitespace);
        rest = next_word.map_or("", |gap| &line[value_start + value.len() + gap..]);
    }
    places
}

/// Returns the first word of `text`, or the contents of its quotes.
fn first_value(text: &str) -> &str {
    if let Some(quote) = text.chars().next().filter(|c| matches!(c, '"' | '\''))
        && let Some((value, _)) = text[1..].split_once(quote)
    {
        return value;
    }
    text.split(char::is_whitespace).next().unwrap_or(text).trim_matches(ENCLOSING)
}

/// Finds the first word that announces a password, if anything follows it.
fn announcement(line: &str) -> Option<Announcement> {
    let mut earlier: Vec<&str> = Vec::new();
    for word in line.split_whitespace() {
        let bare = word.trim_start_matches(ENCLOSING);
        let name = bare.split(['=', ':']).next().unwrap_or(bare);
        let after_name = &line[offset_in(line, name) + name.len()..];
        let value = after_name.trim_start().trim_start_matches(['=', ':']).trim_start();

        let name = name.trim_end_matches(ENCLOSING);
        let is_command = earlier.iter().any(|word| is_redis_cli(word) || is_prompt(word));
        let is_first = !earlier.iter().any(|word| word.contains(char::is_alphanumeric));
        let separator = after_name.trim_start().chars().next();
        let is_set = earlier.last().is_some_and(|word| word.eq_ignore_ascii_case("set"));

        let (value, is_certain) = if is_password_option(name) {
            (value, true)
        } else if is_command && let Some(attached) = bare.strip_prefix("-a") {
            (line[offset_in(line, attached)..].trim_start(), true)
        } else if is_password_directive(name.rsplit('.').next().unwrap_or(name)) {
            (value, is_first || is_set || separator == Some('='))
        } else if is_password_name(name) && matches!(separator, Some('=' | ':')) {
            (value, is_first || separator == Some('='))
        } else if name.eq_ignore_ascii_case("auth") && (is_command || bare.len() < word.len()) {
            // The first of two arguments is a user.
            (value, is_command && !value.trim_end().contains(char::is_whitespace))
        } else if word.starts_with(['>', '<']) && earlier.iter().any(|word| starts_acl_rules(word))
        {
            (&line[offset_in(line, word) + 1..], word.len() > 1)
        } else {
            earlier.push(word);
            continue;
        };
        return (!value.is_empty())
            .then(|| Announcement { start: offset_in(line, value), is_certain });
    }
    None
}

/// Returns true for an option such as `--pass`, `--requirepass` or `--redis.password`.
pub(crate) fn is_password_option(word: &str) -> bool {
    let name = word.trim_start_matches('-');
    name.len() < word.len() && (is_password_directive(name) || is_password_name(name))
}

/// Returns true for a name such as `password`, `REDISCLI_AUTH` or `tls-pass`.
fn is_password_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let last_part = name.rsplit(['-', '_', '.']).next().unwrap_or_default();
    name.ends_with("password") || matches!(last_part, "pass" | "passwd" | "passphrase" | "auth")
}

/// Returns true for the prompt of redis-cli, such as `10.0.0.1:6379>`.
fn is_prompt(word: &str) -> bool {
    word.ends_with('>') && word.contains(':')
}

fn starts_acl_rules(word: &str) -> bool {
    let word = word.trim_matches(ENCLOSING);
    word.eq_ignore_ascii_case("user") || word.eq_ignore_ascii_case("setuser")
}

/// Returns the place of the password in each `SCHEME://[USER:]PASSWORD@HOST`.
fn url_passwords(line: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    for word in line.split_whitespace() {
        // A password may have an `@` that nobody has escaped.
        let Some((_, rest)) = word.split_once("://") else { continue };
        let Some((user_info, _)) = rest.rsplit_once('@') else { continue };
        let password = user_info.split_once(':').map_or(user_info, |(_, password)| password);
        let start = offset_in(line, password);
        if !password.is_empty() {
            places.push(start..start + password.len());
        }
    }
    places
}

/// Returns true if `place` is not a part of a longer word, number or address.
fn is_word(text: &str, place: &Range<usize>) -> bool {
    let is_joined = |side: &mut dyn Iterator<Item = char>| match side.next() {
        Some('.' | '-' | '_') => side.next().is_some_and(char::is_alphanumeric),
        neighbour => neighbour.is_some_and(char::is_alphanumeric),
    };
    !is_joined(&mut text[..place.start].chars().rev()) && !is_joined(&mut text[place.end..].chars())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_quotation_ends_where_a_password_may_begin() {
        for (line, quoted) in [
            ("+ redis-server --requirepass s3cret --port 1", "+ redis-server --requirepass …"),
            (">>> 'requirepass s3cret yes'", ">>> 'requirepass …"),
            ("+ redis-cli -h a -as3cret ping", "+ redis-cli -h a -a…"),
            ("+ /bin/valkey-cli -a s3cret ping", "+ /bin/valkey-cli -a …"),
            ("exporter --redis.password=s3cret", "exporter --redis.password=…"),
            ("+ export REDISCLI_AUTH=s3cret", "+ export REDISCLI_AUTH=…"),
            (r#"{"redisPassword": "s3cret", "a": 1}"#, r#"{"redisPassword": …"#),
            ("10.0.0.1:6379> auth s3cret", "10.0.0.1:6379> auth …"),
            ("user app on >s3cret ~*", "user app on >…"),
            ("no route to redis://app:s3cret@a:1 or b", "no route to redis://app:…@a:1 or b"),
        ] {
            let mut passwords = Passwords::default();
            assert_eq!(passwords.quote(line), quoted);

            passwords.learn(line);
            assert_eq!(passwords.quote("refused 's3cret'."), "refused '…'.", "{line}");
        }
    }

    #[test]
    fn the_line_after_a_directive_has_its_password() {
        let mut passwords = Passwords::default();
        passwords.learn("requirepass\nfirst\nhz\n10\n3) \"masterauth\"\n4) \"second\"\n");
        assert_eq!(passwords.quote("first second 10"), "… … 10");
    }

    #[test]
    fn ordinary_messages_stay_whole_and_teach_no_password() {
        let mut passwords = Passwords::default();
        for line in [
            "Failover auth denied to 7e9437ea: its master is up",
            "Unable to AUTH to MASTER: -WRONGPASS invalid username-password pair",
            "ls -a /data",
            "see https://redis.io/docs or write to a@example.com",
            "unknown directive requirepass",
        ] {
            passwords.learn(line);
            assert_eq!(passwords.quote(line), line);
        }
        passwords.learn("Warning: masterauth is not set");
        assert!(passwords.0.is_empty(), "{passwords:?}");
    }

    #[test]
    fn a_known_password_is_only_hidden_as_a_whole_word() {
        let mut passwords = Passwords::default();
        passwords.add("1");
        assert_eq!(passwords.quote("10.0.0.1 sent 1, not 11"), "10.0.0.1 sent …, not 11");
    }

    proptest! {
        #[test]
        fn quoting_never_panics(line in "(auth|-a|--pass|user|redis-cli|a:1>|://|[ =:@>'\"é\u{a0}x]){0,12}") {
            let mut passwords = Passwords::default();
            passwords.learn(&line);
            prop_assert!(passwords.quote(&line).len() <= line.len() * OMISSION.len());
        }
    }
}
