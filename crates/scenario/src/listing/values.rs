//! Tokenises a reply into values, regardless of which program printed it.
//!
//! redis-cli prints numbered lines, raw lines or JSON, and client libraries use their language's
//! list syntax. Stripping the numbering, brackets and quotes reduces all of these to the same
//! sequence of values.

use crate::listing::TextRange;
use crate::listing::lines::TextLine;

#[derive(Debug, Clone, Copy)]
pub(super) struct ListedValue<'t> {
    /// The value, with library-specific field names translated to the server's.
    pub(super) text: &'t str,
    pub(super) at: usize,
    /// The length of the value in the original text.
    pub(super) len: usize,
    /// Whether a bracket opens directly before the value.
    pub(super) follows_open_bracket: bool,
    /// Whether a bracket closes directly after the value.
    pub(super) precedes_close_bracket: bool,
}

impl<'t> ListedValue<'t> {
    pub(super) fn new(text: &'t str, at: usize) -> ListedValue<'t> {
        let known = NAMES.iter().find(|(alias, _)| *alias == text);
        let text_here = known.map_or(text, |(_, name)| name);
        ListedValue {
            text: text_here,
            at,
            len: text.len(),
            follows_open_bracket: false,
            precedes_close_bracket: false,
        }
    }

    pub(super) fn span(&self) -> TextRange {
        self.at..self.at + self.len
    }

    pub(super) fn is_number(&self) -> bool {
        self.number::<u64>().is_some()
    }

    pub(super) fn number<N: std::str::FromStr>(&self) -> Option<N> {
        self.text.parse().ok()
    }
}

/// Maps the field names of Go and Node.js client libraries to the server's names.
const NAMES: [(&str, &str); 17] = [
    ("Slots", "slots"),
    ("Start", "from"),
    ("End", "to"),
    ("Nodes", "nodes"),
    ("ID", "id"),
    ("Addr", "addr"),
    ("NetworkingMetadata", "metadata"),
    ("Endpoint", "endpoint"),
    ("IP", "ip"),
    ("Hostname", "hostname"),
    ("Port", "port"),
    ("TLSPort", "tls-port"),
    ("Role", "role"),
    ("ReplicationOffset", "replication-offset"),
    ("Health", "health"),
    ("tlsPort", "tls-port"),
    ("replicationOffset", "replication-offset"),
];

/// The type annotations that redis-cli prints. The flag is true if the annotation represents an
/// empty value.
const TYPES: [(&str, bool); 7] = [
    ("(integer)", false),
    ("(double)", false),
    ("(nil)", true),
    ("(empty array)", false),
    ("(empty list or set)", false),
    ("(empty hash)", false),
    ("(empty set)", false),
];

/// Appends the values in `line` to `values`, stopping once `values` has `max` elements.
pub(super) fn add<'t>(line: TextLine<'t>, max: usize, values: &mut Vec<ListedValue<'t>>) {
    let mut rest = line.skip(numbering_length(line.text));
    // Whether a bracket has opened since the last value.
    let mut follows_open_bracket = false;

    while values.len() < max {
        let Some((token, length)) = next_token(rest) else { break };
        match token {
            ReplyToken::Value(value) => {
                values.push(ListedValue { follows_open_bracket, ..value });
                follows_open_bracket = false;
            }
            ReplyToken::Nil => {
                values.push(ListedValue { follows_open_bracket, ..ListedValue::new("", rest.at) })
            }
            ReplyToken::OpeningBracket => follows_open_bracket = true,
            ReplyToken::ClosingBracket => {
                follows_open_bracket = false;
                if let Some(last) = values.last_mut() {
                    last.precedes_close_bracket = true;
                }
            }
            ReplyToken::Ignored => {}
        }
        rest = rest.skip(length);
    }
}

enum ReplyToken<'t> {
    Value(ListedValue<'t>),
    /// redis-cli's `(nil)`.
    Nil,
    OpeningBracket,
    ClosingBracket,
    /// A separator or a type name.
    Ignored,
}

/// Returns the token at the start of `rest`, and its length in bytes.
fn next_token(rest: TextLine<'_>) -> Option<(ReplyToken<'_>, usize)> {
    let text = rest.text;
    let first_char = text.chars().next()?;

    // redis-cli's type annotations and IPv6 addresses start with a bracket, but are not lists.
    if let Some(&(name, is_nil)) = TYPES.iter().find(|(name, _)| text.starts_with(name)) {
        let token = if is_nil { ReplyToken::Nil } else { ReplyToken::Ignored };
        return Some((token, name.len()));
    }
    if let Some(length) = bracketed_address(text) {
        return Some((ReplyToken::Value(ListedValue::new(&text[..length], rest.at)), length));
    }

    Some(match first_char {
        '[' | '{' | '(' => (ReplyToken::OpeningBracket, 1),
        ']' | '}' | ')' => (ReplyToken::ClosingBracket, 1),
        '"' | '\'' => quoted_token(rest, first_char),
        _ if is_bare(text, first_char) => bare_token(rest),
        _ => (ReplyToken::Ignored, first_char.len_utf8()),
    })
}

/// Returns a quoted value and its length with the quotes. The closing quote may be missing.
fn quoted_token(rest: TextLine<'_>, quote: char) -> (ReplyToken<'_>, usize) {
    let inside = rest.skip(1);
    let end = inside.text.find(quote).unwrap_or(inside.text.len());
    let value = ListedValue::new(inside.text[..end].trim_end_matches('\\'), inside.at);
    (ReplyToken::Value(value), (end + 2).min(rest.text.len()))
}

/// Returns the unquoted key, value or type name at the start of `rest`, and its length.
fn bare_token(rest: TextLine<'_>) -> (ReplyToken<'_>, usize) {
    let end = rest.text.find(|c: char| c.is_whitespace() || ",[](){}'\"".contains(c));
    let (word, after) = rest.text.split_at(end.unwrap_or(rest.text.len()));

    // A key looks like `port: 7000`, or `Port:7000` in Go.
    let plain_key = word.strip_suffix(':').filter(|key| !key.contains(':'));
    if let Some(key) = plain_key.or_else(|| go_field(word)) {
        return (ReplyToken::Value(ListedValue::new(key, rest.at)), key.len() + ":".len());
    }

    // Skip Go type names such as `map[` and `redis.ClusterSlot{`.
    if after.starts_with(['[', '{', '(']) && !word.ends_with(':') {
        let length = if rest.text.starts_with(GO_MAP) { GO_MAP.len() } else { word.len() };
        return (ReplyToken::Ignored, length);
    }

    let text = match word {
        "None" | "null" | "NULL" | "nil" | "undefined" => "",
        _ => word,
    };
    (ReplyToken::Value(ListedValue::new(text, rest.at)), word.len())
}

const GO_MAP: &str = "map[string]string";

/// Returns the field name in a Go `Name:value` pair, such as `Port` in `Port:7000`.
fn go_field(word: &str) -> Option<&str> {
    let (name, _) = word.split_once(':')?;
    let is_name =
        matches!(name, "hostname" | "ip") || NAMES.iter().any(|(alias, _)| *alias == name);
    is_name.then_some(name)
}

/// Returns the length of an unquoted IPv6 address such as `[2001:db8::1]:6379` at the start of
/// `rest`.
fn bracketed_address(rest: &str) -> Option<usize> {
    let (address, after) = rest.strip_prefix('[')?.split_once("]:")?;
    address.parse::<std::net::Ipv6Addr>().ok()?;
    let digits = after.bytes().take_while(u8::is_ascii_digit).count();
    Some(address.len() + 3 + digits)
}

/// Returns true if `rest` starts with an unquoted value.
fn is_bare(rest: &str, c: char) -> bool {
    // Python prefixes some strings, as in `b'text'` and `u'text'`.
    let is_prefix = matches!(c, 'b' | 'u') && rest[1..].starts_with(['"', '\'']);
    !is_prefix
        && (c.is_alphanumeric() || matches!(c, '-' | '?' | '_' | '<') || rest.starts_with("::"))
}

/// Returns the length of redis-cli's line numbering, such as `1) 2) ` or `1# `.
pub(super) fn numbering_length(text: &str) -> usize {
    // Skip the `> ` prefix of text quoted in an email.
    let mut end = text.len() - text.trim_start_matches([' ', '\t', '>', '|']).len();
    let begin = end;
    loop {
        let rest = text[end..].trim_start();
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let after = &rest[digits..];
        let is_number = digits > 0 && after.starts_with([')', '#']) && after[1..].starts_with(' ');
        if !is_number {
            return if end == begin { 0 } else { end };
        }
        end = text.len() - after.len() + 1;
    }
}
