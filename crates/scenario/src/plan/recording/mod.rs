//! The text format of recorded `sim serve` sessions, with one line per connect, command or close.
//!
//! ```text
//! +5.003210s 1 connects to 127.0.0.1:7000 from 50312
//! +5.003412s 1: SET cart:1 apples
//! +6.100000s 1 closes
//! +7.000000s link 0 from 127.0.0.1:7100 to 127.0.0.1:17000
//! +7.000120s link 0: 52436d62 …
//! +7.000130s link 1 is accepted
//! +7.000140s link 1 closes
//! ```
//!
//! A `link` is a connection to or from a real server. Its payload is cluster bus packets or
//! replies.

mod bytes;
mod interruption;
mod label;

pub use interruption::Interruption;
pub(crate) use label::predates_imported_passwords;
pub use label::{SESSION_END, has_label, is_recorded_session, revision_note, with_revision};

use std::fmt::Write as _;
use std::sync::Arc;

use crate::diagnostic::Diagnostic;
use crate::listing::span_in;
use crate::located::Located;
use crate::plan::ValueReader;
use sim_core::Time;
use sim_core::text::split_args;
use sim_engine::{ClientAction, ExternalAction, RecordedAction, RemoteAction};

/// Parses a recording, stopping at the first invalid line.
pub(super) fn read(
    text: Option<&Located<String>>,
    reader: &mut ValueReader<'_>,
) -> Vec<RecordedAction> {
    let Some(text) = text else { return Vec::new() };

    let mut actions: Vec<RecordedAction> = Vec::new();
    let mut offset = 0;
    for line in text.value.split_inclusive('\n') {
        let range = offset..offset + line.trim_end().len();
        offset += line.len();
        if line.trim().is_empty() {
            continue;
        }

        let previous_time = actions.last().map_or(Time::ZERO, |previous| previous.at);
        match parse_line(line.trim()) {
            Some(action) if action.at >= previous_time => actions.push(action),
            _ => {
                let message = "invalid line in the recording";
                let label = "expected a time (in order), a client number and an action";
                let hint = "a valid line looks like `+5.003412s 1: SET key value`";
                reader.report(Diagnostic::new(message, span_in(text, &range), label).hint(hint));
                break;
            }
        }
    }
    actions
}

fn parse_line(line: &str) -> Option<RecordedAction> {
    let (at, rest) = split_timestamp(line)?;
    let action = match rest.strip_prefix("link ") {
        Some(rest) => parse_server_action(rest)?,
        None => parse_client_action(rest)?,
    };
    Some(RecordedAction { at, action })
}

/// Splits a line into its timestamp and the remainder.
fn split_timestamp(line: &str) -> Option<(Time, &str)> {
    let (at, rest) = line.strip_prefix('+')?.split_once("s ")?;
    let (seconds, micros) = at.split_once('.')?;
    if micros.len() != 6 {
        return None;
    }
    let seconds: u64 = seconds.parse().ok()?;
    let at = Time(seconds.checked_mul(1_000_000)?.checked_add(micros.parse().ok()?)?);
    Some((at, rest))
}

fn parse_server_action(rest: &str) -> Option<ExternalAction> {
    let digits = rest.find(|c: char| !c.is_ascii_digit())?;
    let (link, action) = rest.split_at(digits);
    let act = match action {
        " is accepted" => RemoteAction::Accept,
        " closes" => RemoteAction::Close,
        _ => match action.strip_prefix(':') {
            Some(message) => RemoteAction::Send(bytes::read(message)?),
            None => {
                let (from, to) = action.strip_prefix(" from ")?.split_once(" to ")?;
                RemoteAction::Connect(from.parse().ok()?, to.parse().ok()?)
            }
        },
    };
    Some(ExternalAction::Server(link.parse().ok()?, act))
}

fn parse_client_action(rest: &str) -> Option<ExternalAction> {
    let digits = rest.find(|c: char| !c.is_ascii_digit())?;
    let (client, action) = rest.split_at(digits);
    let act = match action.strip_prefix(": ") {
        Some(command) => ClientAction::Send(Arc::new(split_args(command.as_bytes())?)),
        None if action == " closes" => ClientAction::Close,
        None => {
            // Recordings from early releases do not include the client's port.
            let ends = action.strip_prefix(" connects to ")?;
            let (to, port) = match ends.split_once(" from ") {
                Some((to, port)) => (to, Some(port.parse().ok()?)),
                None => (ends, None),
            };
            ClientAction::Connect(to.parse().ok()?, port)
        }
    };
    Some(ExternalAction::Client(client.parse().ok()?, act))
}

/// Appends one line to a recording. This is a hot path, since it runs for every command in a
/// session.
pub fn write_line(at: Time, action: &ExternalAction, text: &mut String) {
    let mut digits = itoa::Buffer::new();
    text.push('+');
    text.push_str(digits.format(at.0 / 1_000_000));
    text.push('.');
    // Zero-pad the microseconds by adding a leading 1 and slicing it off.
    text.push_str(&digits.format(1_000_000 + at.0 % 1_000_000)[1..]);
    text.push_str("s ");

    match action {
        ExternalAction::Client(client, action) => {
            text.push_str(digits.format(*client));
            write_client_action(action, text);
        }
        ExternalAction::Server(link, action) => {
            text.push_str("link ");
            text.push_str(digits.format(*link));
            write_server_action(action, text);
        }
    }
    text.push('\n');
}

fn write_server_action(action: &RemoteAction, text: &mut String) {
    match action {
        RemoteAction::Connect(from, to) => {
            let _ = write!(text, " from {from} to {to}");
        }
        RemoteAction::Accept => text.push_str(" is accepted"),
        RemoteAction::Close => text.push_str(" closes"),
        RemoteAction::Send(message) => {
            text.push(':');
            bytes::write(message, text);
        }
    }
}

fn write_client_action(action: &ClientAction, text: &mut String) {
    match action {
        ClientAction::Connect(to, port) => {
            let _ = write!(text, " connects to {to}");
            if let Some(port) = port {
                let _ = write!(text, " from {port}");
            }
        }
        ClientAction::Close => text.push_str(" closes"),
        ClientAction::Send(words) => {
            text.push(':');
            for word in words.iter() {
                text.push(' ');
                push_word(word, text);
            }
        }
    }
}

/// Appends an argument in redis-cli syntax. Single quotes are escaped, because they would end a
/// TOML literal string.
fn push_word(word: &[u8], line: &mut String) {
    let is_plain = word
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_.:/,+*?@%=()[]{}~".contains(byte));
    if is_plain
        && !word.is_empty()
        && let Ok(word) = std::str::from_utf8(word)
    {
        line.push_str(word);
        return;
    }

    line.push('"');
    for &byte in word {
        match byte {
            b'"' | b'\\' => line.extend(['\\', char::from(byte)]),
            b' '..=b'~' if byte != b'\'' => line.push(char::from(byte)),
            _ => {
                let _ = write!(line, "\\x{byte:02x}");
            }
        }
    }
    line.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn acts() -> impl Strategy<Value = ExternalAction> {
        let address = || any::<u16>().prop_map(|port| ([127, 0, 0, 1], port).into());
        let of_server = prop_oneof![
            (address(), address()).prop_map(|(from, to)| RemoteAction::Connect(from, to)),
            prop::collection::vec(any::<u8>(), 0..20).prop_map(RemoteAction::Send),
            Just(RemoteAction::Accept),
            Just(RemoteAction::Close),
        ];
        prop_oneof![
            (any::<u32>(), acts_of_clients())
                .prop_map(|(at, action)| ExternalAction::Client(at, action)),
            (any::<u32>(), of_server).prop_map(|(at, action)| ExternalAction::Server(at, action)),
        ]
    }

    fn acts_of_clients() -> impl Strategy<Value = ClientAction> {
        let word = prop::collection::vec(any::<u8>(), 0..20);
        let words = prop::collection::vec(word, 1..5);
        prop_oneof![
            words.prop_map(|words| ClientAction::Send(Arc::new(words))),
            any::<(u16, Option<u16>)>()
                .prop_map(|(port, own)| ClientAction::Connect(([127, 0, 0, 1], port).into(), own)),
            Just(ClientAction::Close),
        ]
    }

    proptest! {
        #[test]
        fn lines_round_trip(at in 0..1_u64 << 50, act in acts()) {
            let recorded = RecordedAction { at: Time(at), action: act };
            let mut text = String::new();
            write_line(recorded.at, &recorded.action, &mut text);
            let line = text.strip_suffix('\n').unwrap();
            prop_assert!(!line.contains(['\'', '\n']));
            prop_assert_eq!(super::parse_line(line), Some(recorded));
        }

        #[test]
        fn arbitrary_line_never_panics(line in "\\+?[0-9.]{0,9}s? ?[0-9]{0,3}:? ?.{0,12}") {
            let _ = parse_line(&line);
        }
    }
}
