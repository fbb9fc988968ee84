//! `tr`, which operates on bytes as the GNU version does.

use super::RefusedCommand;
use super::options::{self, KnownOption, ParsedArg, flag};

const OPTIONS: [KnownOption; 2] = [flag('d', "delete"), flag('s', "squeeze-repeats")];

/// A parsed `tr` command, with the replacement for each byte.
#[derive(Debug, Clone)]
pub(super) struct Translate {
    to: Vec<Option<u8>>,
    /// The bytes whose repeats are squeezed (`-s`).
    squeezed: Vec<u8>,
}

impl Translate {
    pub(super) fn parse(words: &[String]) -> Result<Translate, RefusedCommand> {
        let (mut delete, mut squeeze) = (false, false);
        let mut sets = Vec::new();
        for (at, given) in options::read(words, &OPTIONS)? {
            match given {
                ParsedArg::Option("delete", _) => delete = true,
                ParsedArg::Option(..) => squeeze = true,
                ParsedArg::Operand(text) => sets.push(set(at, text)?),
            }
        }
        let mut to: Vec<Option<u8>> = (0..=u8::MAX).map(Some).collect();
        let squeezed = match (sets.as_slice(), delete, squeeze) {
            ([deleted], true, false) => {
                deleted.iter().for_each(|&byte| to[usize::from(byte)] = None);
                Vec::new()
            }
            ([set], false, true) => set.clone(),
            ([from, into], false, _) if !into.is_empty() => {
                // A shorter second set is padded with its last character.
                let last = into.last().copied().unwrap_or_default();
                let into_all = into.iter().copied().chain(std::iter::repeat(last));
                for (&byte, into) in from.iter().zip(into_all) {
                    to[usize::from(byte)] = Some(into);
                }
                if squeeze { into.clone() } else { Vec::new() }
            }
            _ => {
                let label = "expected two sets, or one set with `-d` or `-s`";
                return Err(RefusedCommand::new(0, "invalid arguments for `tr`", label));
            }
        };
        Ok(Translate { to, squeezed })
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let mut out: Vec<u8> = Vec::with_capacity(input.len());
        for byte in input.iter().filter_map(|&byte| self.to[usize::from(byte)]) {
            if out.last() != Some(&byte) || !self.squeezed.contains(&byte) {
                out.push(byte);
            }
        }
        out
    }
}

/// Expands a `tr` set into bytes. The set is either a character class or a list of characters and
/// ranges.
fn set(at: usize, text: &str) -> Result<Vec<u8>, RefusedCommand> {
    let refused = |problem: &str| {
        RefusedCommand::new(at, format!("unsupported set `{text}`: {problem}"), "not simulated")
    };
    let range = |low: u8, high: u8| (low..=high).collect::<Vec<u8>>();
    match text {
        "[:upper:]" => return Ok(range(b'A', b'Z')),
        "[:lower:]" => return Ok(range(b'a', b'z')),
        "[:digit:]" => return Ok(range(b'0', b'9')),
        "[:space:]" => return Ok(b"\t\n\x0b\x0c\r ".to_vec()),
        "[:blank:]" => return Ok(b"\t ".to_vec()),
        _ if text.contains("[:") || text.contains("[=") || text.contains("*]") => {
            return Err(refused("a class must be the whole set"));
        }
        _ if !text.is_ascii() => return Err(refused("`tr` only handles single-byte characters")),
        _ => {}
    }
    let mut bytes = text.bytes();
    let mut next = || {
        Some(match bytes.next()? {
            b'\\' => match bytes.next() {
                Some(b'n') => b'\n',
                Some(b'r') => b'\r',
                Some(b't') => b'\t',
                Some(b'0') => 0,
                other => other.unwrap_or(b'\\'),
            },
            byte => byte,
        })
    };
    let all: Vec<u8> = std::iter::from_fn(&mut next).collect();
    let (mut set, mut rest) = (Vec::new(), all.as_slice());
    while let Some((&first, behind)) = rest.split_first() {
        rest = behind;
        match behind {
            [b'-', last, behind @ ..] if *last >= first => {
                set.extend(first..=*last);
                rest = behind;
            }
            [b'-', _, ..] => return Err(refused("the end of a range is before its start")),
            _ => set.push(first),
        }
    }
    Ok(set)
}
