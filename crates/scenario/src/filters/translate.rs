//! `tr`, which operates on bytes as the GNU version does.

use super::FilterParseError;
use super::options::{self, KnownOption, ParsedArg, flag};

const OPTIONS: [KnownOption; 2] = [flag('d', "delete"), flag('s', "squeeze-repeats")];

/// A parsed `tr` command, with the replacement for each byte.
#[derive(Debug, Clone)]
pub(super) struct Translate {
    /// Indexed by the input byte. `None` deletes the byte.
    replacements: Vec<Option<u8>>,
    /// The bytes whose repeats are squeezed (`-s`).
    squeezed: Vec<u8>,
}

impl Translate {
    /// Parses a `tr` command line into a table with the replacement for each byte.
    pub(super) fn parse(words: &[String]) -> Result<Translate, FilterParseError> {
        let mut delete = false;
        let mut squeeze = false;
        let mut sets = Vec::new();
        for (index, arg) in options::read(words, &OPTIONS)? {
            match arg {
                ParsedArg::Option("delete", _) => delete = true,
                // `-s` is the only other option.
                ParsedArg::Option(..) => squeeze = true,
                ParsedArg::Operand(text) => {
                    let set = expand_set(text).map_err(|reason| {
                        let problem = format!("unsupported set `{text}`: {reason}");
                        FilterParseError::new(index, problem, "not simulated")
                    })?;
                    sets.push(set);
                }
            }
        }

        // Start with a table that maps each byte to itself.
        let mut replacements: Vec<Option<u8>> = (0..=u8::MAX).map(Some).collect();
        match sets.as_slice() {
            [deleted] if delete && !squeeze => {
                for &byte in deleted {
                    replacements[usize::from(byte)] = None;
                }
            }
            [_] if squeeze && !delete => {}
            [from, to] if !delete && !to.is_empty() => {
                for (position, &byte) in from.iter().enumerate() {
                    // A shorter second set is padded with its last character.
                    replacements[usize::from(byte)] = to.get(position).or(to.last()).copied();
                }
            }
            _ => {
                let label = "expected two sets, or one set with `-d` or `-s`";
                return Err(FilterParseError::at_program("invalid arguments for `tr`", label));
            }
        }

        // `-s` applies to the last set.
        let squeezed = if squeeze { sets.pop().unwrap_or_default() } else { Vec::new() };
        Ok(Translate { replacements, squeezed })
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let mut out: Vec<u8> = Vec::with_capacity(input.len());
        for byte in input.iter().filter_map(|&byte| self.replacements[usize::from(byte)]) {
            if out.last() != Some(&byte) || !self.squeezed.contains(&byte) {
                out.push(byte);
            }
        }
        out
    }
}

/// Expands a `tr` set into bytes. The set is either a character class or a list of characters and
/// ranges.
fn expand_set(text: &str) -> Result<Vec<u8>, &'static str> {
    match text {
        "[:upper:]" => Ok((b'A'..=b'Z').collect()),
        "[:lower:]" => Ok((b'a'..=b'z').collect()),
        "[:digit:]" => Ok((b'0'..=b'9').collect()),
        "[:space:]" => Ok(b"\t\n\x0b\x0c\r ".to_vec()),
        "[:blank:]" => Ok(b"\t ".to_vec()),
        _ if text.contains("[:") || text.contains("[=") || text.contains("*]") => {
            Err("a class must be the whole set")
        }
        _ if !text.is_ascii() => Err("`tr` only handles single-byte characters"),
        _ => expand_ranges(&unescape(text)),
    }
}

/// A byte of a set. An escaped dash does not form a range.
struct SetByte {
    value: u8,
    is_range_dash: bool,
}

/// Resolves backslash escapes. A trailing backslash is literal.
fn unescape(text: &str) -> Vec<SetByte> {
    let mut unescaped = Vec::new();
    let mut bytes = text.bytes().peekable();
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            unescaped.push(SetByte { value: byte, is_range_dash: byte == b'-' });
            continue;
        }
        let value = match bytes.next() {
            Some(b'n') => b'\n',
            Some(b'r') => b'\r',
            Some(b't') => b'\t',
            Some(digit @ b'0'..=b'7') => octal_escape(digit, &mut bytes),
            Some(other) => other,
            None => b'\\',
        };
        unescaped.push(SetByte { value, is_range_dash: false });
    }
    unescaped
}

/// Reads an escape of up to three octal digits. A digit that would overflow a byte is left over.
fn octal_escape(first: u8, rest: &mut std::iter::Peekable<std::str::Bytes<'_>>) -> u8 {
    let mut value = first - b'0';
    for _ in 0..2 {
        let Some(shifted) = value.checked_mul(8) else { break };
        let Some(digit) = rest.next_if(|byte| matches!(byte, b'0'..=b'7')) else { break };
        value = shifted + (digit - b'0');
    }
    value
}

/// Replaces each range such as `a-f` with the bytes in it.
fn expand_ranges(mut rest: &[SetByte]) -> Result<Vec<u8>, &'static str> {
    let mut set = Vec::new();
    loop {
        match rest {
            [first, dash, last, after @ ..] if dash.is_range_dash => {
                if last.value < first.value {
                    return Err("the end of a range is before its start");
                }
                set.extend(first.value..=last.value);
                rest = after;
            }
            [byte, after @ ..] => {
                set.push(byte.value);
                rest = after;
            }
            [] => return Ok(set),
        }
    }
}
