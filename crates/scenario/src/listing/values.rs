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
    pub(super) opens: bool,
    /// Whether a bracket closes directly after the value.
    pub(super) closes: bool,
}

impl<'t> ListedValue<'t> {
    pub(super) fn new(text: &'t str, at: usize) -> ListedValue<'t> {
        let known = NAMES.iter().find(|(alias, _)| *alias == text);
        let text_here = known.map_or(text, |(_, name)| name);
        ListedValue { text: text_here, at, len: text.len(), opens: false, closes: false }
    }

    pub(super) fn span(&self) -> TextRange {
        self.at..self.at + self.len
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
    let text = line.text;
    let mut at = numbering(text);
    let mut opens = false;
    while values.len() < max {
        let rest = &text[at..];
        let Some(c) = rest.chars().next() else { break };
        if let Some((name, is_value)) = TYPES.iter().find(|(name, _)| rest.starts_with(name)) {
            if *is_value {
                values.push(ListedValue { opens, ..ListedValue::new("", line.at + at) });
            }
            at += name.len();
            continue;
        }
        if let Some(len) = bracketed_address(rest) {
            values.push(ListedValue { opens, ..ListedValue::new(&rest[..len], line.at + at) });
            opens = false;
            at += len;
            continue;
        }
        if matches!(c, '[' | '{' | '(') {
            opens = true;
        } else if matches!(c, ']' | '}' | ')') {
            opens = false;
            if let Some(last) = values.last_mut() {
                last.closes = true;
            }
        } else if matches!(c, '"' | '\'') {
            let inside = &rest[1..];
            let end = inside.find(c).unwrap_or(inside.len());
            let text = inside[..end].trim_end_matches('\\');
            values.push(ListedValue { opens, ..ListedValue::new(text, line.at + at + 1) });
            opens = false;
            at += (end + 2).min(rest.len());
            continue;
        } else if is_bare(rest, c) {
            let is_end = |c: char| c.is_whitespace() || ",[](){}'\"".contains(c);
            let end = rest.find(is_end).unwrap_or(rest.len());
            let word = &rest[..end];
            // Skip Go type names such as `map[` and `redis.ClusterSlot{`.
            let is_type = rest[end..].starts_with(['[', '{', '(']) && !word.ends_with(':');
            if is_type && go_field(word).is_none() {
                at += if rest.starts_with(GO_MAP) { GO_MAP.len() } else { end };
                continue;
            }
            // A key looks like `port: 7000`, or `Port:7000` in Go.
            let key = word.strip_suffix(':').filter(|key| !key.contains(':'));
            let key = key.or_else(|| go_field(word));
            let text = match word {
                "None" | "null" | "NULL" | "nil" | "undefined" => "",
                _ => key.unwrap_or(word),
            };
            values.push(ListedValue { opens, ..ListedValue::new(text, line.at + at) });
            opens = false;
            at += key.map_or(end, |key| key.len() + 1);
            continue;
        }
        at += c.len_utf8();
    }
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
pub(super) fn numbering(text: &str) -> usize {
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
