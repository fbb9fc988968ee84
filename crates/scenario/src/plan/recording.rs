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

use std::fmt::Write as _;
use std::sync::Arc;

use crate::diagnostic::Diagnostic;
use crate::located::Located;
use crate::plan::ValueReader;
use crate::plan::nodes::span_in;
use sim_engine::codec::split_args;
use sim_engine::stage::external::{ClientAction, ExternalAction, RecordedAction};
use sim_engine::world::remote::RemoteAction;
use sim_store::time::Time;

/// Parses a recording, stopping at the first invalid line.
pub(super) fn read(
    text: Option<&Located<String>>,
    reader: &mut ValueReader<'_>,
) -> Vec<RecordedAction> {
    let Some(text) = text else { return Vec::new() };
    let (mut acts, mut begin) = (Vec::new(), 0);
    for line in text.value.split_inclusive('\n') {
        let end = begin + line.trim_end().len();
        if !line.trim().is_empty() {
            let last = acts.last().map_or(Time::ZERO, |last: &RecordedAction| last.at);
            match act(line.trim()).filter(|act| act.at >= last) {
                Some(act) => acts.push(act),
                None => {
                    let label = "expected a time (in order), a client number and an action";
                    let message = "invalid line in the recording";
                    let hint = "a valid line looks like `+5.003412s 1: SET key value`";
                    let error = Diagnostic::new(message, span_in(text, &(begin..end)), label);
                    reader.report(error.hint(hint));
                    return acts;
                }
            }
        }
        begin += line.len();
    }
    acts
}

fn act(line: &str) -> Option<RecordedAction> {
    let (at, rest) = timed(line)?;
    let act = match rest.strip_prefix("link ") {
        Some(rest) => act_of_server(rest)?,
        None => act_of_client(rest)?,
    };
    Some(RecordedAction { at, act })
}

/// Splits a line into its timestamp and the remainder.
fn timed(line: &str) -> Option<(Time, &str)> {
    let (at, rest) = line.strip_prefix('+')?.split_once("s ")?;
    let (seconds, micros) = at.split_once('.')?;
    if micros.len() != 6 {
        return None;
    }
    let seconds: u64 = seconds.parse().ok()?;
    let at = Time(seconds.checked_mul(1_000_000)?.checked_add(micros.parse().ok()?)?);
    Some((at, rest))
}

fn act_of_server(rest: &str) -> Option<ExternalAction> {
    let digits = rest.find(|c: char| !c.is_ascii_digit())?;
    let (link, what) = rest.split_at(digits);
    let act = match what {
        " is accepted" => RemoteAction::Accept,
        " closes" => RemoteAction::Close,
        _ => match what.strip_prefix(':') {
            Some(message) => RemoteAction::Say(bytes::read(message)?),
            None => {
                let (from, to) = what.strip_prefix(" from ")?.split_once(" to ")?;
                RemoteAction::Connect(from.parse().ok()?, to.parse().ok()?)
            }
        },
    };
    Some(ExternalAction::Server(link.parse().ok()?, act))
}

fn act_of_client(rest: &str) -> Option<ExternalAction> {
    let digits = rest.find(|c: char| !c.is_ascii_digit())?;
    let (client, what) = rest.split_at(digits);
    let act = match what.strip_prefix(": ") {
        Some(command) => ClientAction::Send(Arc::new(split_args(command.as_bytes())?)),
        None if what == " closes" => ClientAction::Close,
        None => {
            // Recordings from early releases do not include the client's port.
            let ends = what.strip_prefix(" connects to ")?;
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
pub fn write_line(at: Time, act: &ExternalAction, text: &mut String) {
    let mut digits = itoa::Buffer::new();
    text.push('+');
    text.push_str(digits.format(at.0 / 1_000_000));
    text.push('.');
    // Zero-pad the microseconds by adding a leading 1 and slicing it off.
    text.push_str(&digits.format(1_000_000 + at.0 % 1_000_000)[1..]);
    text.push_str("s ");
    match act {
        ExternalAction::Client(client, act) => {
            text.push_str(digits.format(*client));
            write_act_of_client(act, text);
        }
        ExternalAction::Server(link, act) => {
            text.push_str("link ");
            text.push_str(digits.format(*link));
            write_act_of_server(act, text);
        }
    }
    text.push('\n');
}

fn write_act_of_server(act: &RemoteAction, text: &mut String) {
    match act {
        RemoteAction::Connect(from, to) => {
            let _ = write!(text, " from {from} to {to}");
        }
        RemoteAction::Accept => text.push_str(" is accepted"),
        RemoteAction::Close => text.push_str(" closes"),
        RemoteAction::Say(message) => {
            text.push(':');
            bytes::write(message, text);
        }
    }
}

fn write_act_of_client(act: &ClientAction, text: &mut String) {
    match act {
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
    let is_plain =
        |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:/,+*?@%=()[]{}~".contains(byte);
    if !word.is_empty()
        && word.iter().all(is_plain)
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
            prop::collection::vec(any::<u8>(), 0..20).prop_map(RemoteAction::Say),
            Just(RemoteAction::Accept),
            Just(RemoteAction::Close),
        ];
        prop_oneof![
            (any::<u32>(), acts_of_clients()).prop_map(|(at, act)| ExternalAction::Client(at, act)),
            (any::<u32>(), of_server).prop_map(|(at, act)| ExternalAction::Server(at, act)),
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
            let recorded = RecordedAction { at: Time(at), act };
            let mut text = String::new();
            write_line(recorded.at, &recorded.act, &mut text);
            let line = text.strip_suffix('\n').unwrap();
            prop_assert!(!line.contains(['\'', '\n']));
            prop_assert_eq!(super::act(line), Some(recorded));
        }

        #[test]
        fn arbitrary_line_never_panics(line in "\\+?[0-9.]{0,9}s? ?[0-9]{0,3}:? ?.{0,12}") {
            let _ = act(&line);
        }
    }
}
