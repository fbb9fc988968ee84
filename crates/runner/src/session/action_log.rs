//! The in-memory form of a session's recording.
//!
//! Every command of every client is recorded, so the text format would cost more memory than the
//! keys themselves. Here, each argument only stores the bytes in which it differs from the same
//! argument of the previous command.

use std::sync::Arc;

use sim_core::{Args, Time};
use sim_engine::{ClientAction, ExternalAction};
use sim_scenario::plan::recording;

/// The maximum size of a recording as text. A larger recording is discarded.
const TEXT_BYTES_MAX: usize = 64 << 20;
/// The length of the shortest line that has a time, a client and no arguments.
const LINE_BYTES_MIN: usize = "+0.000000s 1:\n".len();
/// Actions are stored in blocks of about this size, so a growing log is never copied.
const BLOCK_BYTES: usize = 64 << 10;
/// The first number of an action that is stored as its line of text. A command starts with its
/// client's ID plus one.
const TEXT_LINE_TAG: u64 = 0;

/// The actions of external clients and servers, in time order.
#[derive(Debug, Default)]
pub(super) struct ActionLog {
    blocks: Vec<Vec<u8>>,
    last: PreviousCommand,
    /// A lower bound on the size of the recording as text.
    text_bytes: usize,
}

/// The command from which the next one is stored as a difference.
#[derive(Debug, Default)]
struct PreviousCommand {
    at: Time,
    args: Arc<Args>,
}

impl PreviousCommand {
    /// Reads a difference, and turns this command into the next one.
    fn read_next(&mut self, input: &mut &[u8]) -> Option<()> {
        let elapsed = read_number(input)?;
        self.at = Time(self.at.0.wrapping_add(elapsed));

        let count = read_number(input)? as usize;
        let args = Arc::make_mut(&mut self.args);
        args.resize(count, Vec::new());
        for arg in args {
            let shared = read_number(input)? as usize;
            arg.truncate(shared);
            arg.extend_from_slice(read_bytes(input)?);
        }
        Some(())
    }
}

/// A block is closed at this size, which leaves room for its last action.
const BLOCK_FULL_BYTES: usize = BLOCK_BYTES * 15 / 16;

impl ActionLog {
    /// Appends an action, or discards the whole log if it has grown too large.
    pub(super) fn push(&mut self, at: Time, action: &ExternalAction) {
        self.text_bytes = self.text_bytes.saturating_add(LINE_BYTES_MIN + action.bytes());
        if self.text_bytes > TEXT_BYTES_MAX {
            self.blocks = Vec::new();
            self.last = PreviousCommand::default();
            return;
        }

        if self.blocks.last().is_none_or(|block| block.len() >= BLOCK_FULL_BYTES) {
            self.blocks.push(Vec::with_capacity(BLOCK_BYTES));
        }
        let Some(block) = self.blocks.last_mut() else { return };

        // Anything but a command is stored as its line of text.
        let ExternalAction::Client(client, ClientAction::Send(args)) = action else {
            let mut line = String::new();
            recording::write_line(at, action, &mut line);
            write_number(TEXT_LINE_TAG, block);
            write_bytes(line.as_bytes(), block);
            return;
        };

        // A command is stored as its difference from the previous one. Adding one to the client's
        // ID keeps it distinct from `TEXT_LINE_TAG`.
        write_number(u64::from(*client) + 1, block);
        write_number(at.0.wrapping_sub(self.last.at.0), block);
        write_number(args.len() as u64, block);
        // Front coding: each argument omits the prefix that it shares with its predecessor.
        for (index, arg) in args.iter().enumerate() {
            let previous = self.last.args.get(index).map_or(&[][..], Vec::as_slice);
            let prefix_len = common_prefix(arg, previous);
            write_number(prefix_len as u64, block);
            write_bytes(&arg[prefix_len..], block);
        }

        // As text, each argument also needs a separator.
        self.text_bytes += args.len();
        self.last = PreviousCommand { at, args: Arc::clone(args) };
    }

    /// Returns the recording in the format of scenario files, or `None` if it is too large.
    pub(super) fn text(&self) -> Option<String> {
        if self.text_bytes > TEXT_BYTES_MAX {
            return None;
        }

        let mut text = String::new();
        let mut command = PreviousCommand::default();
        for block in &self.blocks {
            let mut input = block.as_slice();
            while let Some(tag) = read_number(&mut input) {
                if tag == TEXT_LINE_TAG {
                    let line = read_bytes(&mut input)?;
                    text.push_str(str::from_utf8(line).ok()?);
                    continue;
                }

                // The tag of a command is its client's ID plus one.
                let client = (tag - 1) as u32;
                command.read_next(&mut input)?;
                let send = ClientAction::Send(Arc::clone(&command.args));
                recording::write_line(command.at, &ExternalAction::Client(client, send), &mut text);
            }

            // `text_bytes` is only a lower bound.
            if text.len() > TEXT_BYTES_MAX {
                return None;
            }
        }
        Some(text)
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
    let last_digit = input.iter().position(|&byte| byte < 0x80)?;
    let digits = input.split_off(..=last_digit)?;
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
    use sim_core::args;

    fn send(client: u32, words: &[&str]) -> ExternalAction {
        ExternalAction::Client(client, ClientAction::Send(Arc::new(args(words))))
    }

    #[test]
    fn the_text_is_that_of_the_actions_and_larger_than_the_log() {
        let (mut log, mut expected) = (ActionLog::default(), String::new());
        for number in 0..30_000_u32 {
            let key = format!("key:{}", number * 7);
            let action = match number % 50 {
                0 => ExternalAction::Client(number, ClientAction::Close),
                1 => send(u32::MAX, &["PING"]),
                2 => send(0, &["SET", "key", "", &"\u{e9}'".repeat(number as usize % 9)]),
                _ => send(number % 3, &["SET", &key, "value"]),
            };
            let at = Time(u64::from(number).pow(2) / 999);
            log.push(at, &action);
            recording::write_line(at, &action, &mut expected);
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
