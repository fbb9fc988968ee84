//! The in-memory form of a session's recording.
//!
//! Every command of every client is recorded, so the text format would cost more memory than the
//! keys themselves. Here, each argument only stores the bytes in which it differs from the same
//! argument of the previous command.

use std::sync::Arc;

use sim_engine::stage::external::{ClientAction, ExternalAction};
use sim_scenario::plan::recording;
use sim_store::resp::Args;
use sim_store::time::Time;

/// The maximum size of a recording as text. A larger recording is discarded.
const TEXT_BYTES_MAX: usize = 64 << 20;
/// The length of the shortest line that has a time, a client and no arguments.
const LINE_BYTES_MIN: usize = "+0.000000s 1:\n".len();
/// Actions are stored in blocks of about this size, so a growing log is never copied.
const BLOCK_BYTES: usize = 64 << 10;
/// The first number of an action that is stored as its line of text. A command starts with its
/// client's ID plus one.
const TEXT_LINE: u64 = 0;

/// The actions of external clients and servers, in time order.
#[derive(Debug, Default)]
pub(super) struct ActionLog {
    blocks: Vec<Vec<u8>>,
    /// The time and the arguments of the last command.
    last: (Time, Arc<Args>),
    /// A lower bound on the size of the recording as text.
    text_bytes: usize,
}

impl ActionLog {
    pub(super) fn push(&mut self, at: Time, act: &ExternalAction) {
        self.text_bytes = self.text_bytes.saturating_add(LINE_BYTES_MIN + act.bytes());
        if self.text_bytes > TEXT_BYTES_MAX {
            (self.blocks, self.last) = Default::default();
            return;
        }
        if self.blocks.last().is_none_or(|block| block.len() >= BLOCK_BYTES * 15 / 16) {
            self.blocks.push(Vec::with_capacity(BLOCK_BYTES));
        }
        let Some(out) = self.blocks.last_mut() else { return };
        let ExternalAction::Client(client, ClientAction::Send(words)) = act else {
            let mut line = String::new();
            recording::write_line(at, act, &mut line);
            write_number(TEXT_LINE, out);
            return write_bytes(line.as_bytes(), out);
        };
        let (last_at, last_words) = &self.last;
        write_number(u64::from(*client) + 1, out);
        write_number(at.0.wrapping_sub(last_at.0), out);
        write_number(words.len() as u64, out);
        for (index, word) in words.iter().enumerate() {
            let before = last_words.get(index).map_or(&[][..], Vec::as_slice);
            let shared = common_prefix(word, before);
            write_number(shared as u64, out);
            write_bytes(&word[shared..], out);
        }
        self.text_bytes += words.len();
        self.last = (at, Arc::clone(words));
    }

    /// Returns the recording in the format of scenario files, or `None` if it is too large.
    pub(super) fn text(&self) -> Option<String> {
        let (mut text, mut at, mut last) = (String::new(), Time::ZERO, Arc::new(Args::new()));
        for mut input in self.blocks.iter().map(Vec::as_slice) {
            while let Some(source) = read_number(&mut input) {
                if source == TEXT_LINE {
                    text.push_str(str::from_utf8(read_bytes(&mut input)?).ok()?);
                    continue;
                }
                at = Time(at.0.wrapping_add(read_number(&mut input)?));
                let words = Arc::make_mut(&mut last);
                words.resize(read_number(&mut input)? as usize, Vec::new());
                for word in words {
                    word.truncate(read_number(&mut input)? as usize);
                    word.extend_from_slice(read_bytes(&mut input)?);
                }
                let act = ClientAction::Send(Arc::clone(&last));
                let act = ExternalAction::Client((source - 1) as u32, act);
                recording::write_line(at, &act, &mut text);
            }
            if text.len() > TEXT_BYTES_MAX {
                return None;
            }
        }
        (self.text_bytes <= TEXT_BYTES_MAX).then_some(text)
    }
}

/// Returns the length of the common prefix. This crate is optimised for size, which would leave an
/// iterator chain as several calls per byte.
fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let mut len = 0;
    while len < one.len() && len < other.len() && one[len] == other[len] {
        len += 1;
    }
    len
}

/// Appends a number in LEB128 format.
fn write_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn read_number(input: &mut &[u8]) -> Option<u64> {
    let digits = input.split_off(..=input.iter().position(|&byte| byte < 0x80)?)?;
    Some(digits.iter().rfold(0, |number, byte| (number << 7) | u64::from(byte & 0x7f)))
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_number(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

fn read_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = read_number(input)? as usize;
    input.split_off(..len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::resp::args;

    fn send(client: u32, words: &[&str]) -> ExternalAction {
        ExternalAction::Client(client, ClientAction::Send(Arc::new(args(words))))
    }

    #[test]
    fn the_text_is_that_of_the_actions_and_larger_than_the_log() {
        let (mut log, mut expected) = (ActionLog::default(), String::new());
        for number in 0..30_000_u32 {
            let key = format!("key:{}", number * 7);
            let act = match number % 50 {
                0 => ExternalAction::Client(number, ClientAction::Close),
                1 => send(u32::MAX, &["PING"]),
                2 => send(0, &["SET", "key", "", &"\u{e9}'".repeat(number as usize % 9)]),
                _ => send(number % 3, &["SET", &key, "value"]),
            };
            let at = Time(u64::from(number).pow(2) / 999);
            log.push(at, &act);
            recording::write_line(at, &act, &mut expected);
        }
        let stored: usize = log.blocks.iter().map(Vec::len).sum();
        assert!(log.blocks.len() > 1 && stored < expected.len() / 2, "{stored} bytes");
        assert_eq!(log.text(), Some(expected));
    }

    #[test]
    fn a_recording_that_is_too_large_is_freed() {
        let mut log = ActionLog::default();
        log.push(Time(1), &send(1, &["PING"]));
        log.push(Time(2), &send(1, &["ECHO", &"x".repeat(TEXT_BYTES_MAX)]));
        log.push(Time(3), &send(1, &["PING"]));
        assert_eq!((log.text(), log.blocks.len()), (None, 0));
    }
}
