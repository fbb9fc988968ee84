//! LCS and STRALGO LCS, which compute the longest common subsequence of two strings.

use crate::commands::string::MAX_BYTES;
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::keyspace::Value;
use sim_core::resp3::Reply;

#[derive(Debug, Clone, Copy, Default)]
struct LcsOptions {
    only_length: bool,
    /// The IDX option: reply with the match positions.
    with_indexes: bool,
    with_lengths: bool,
    min_match_len: i64,
}

/// A contiguous match, with its start offset in each string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LcsMatch {
    first: usize,
    second: usize,
    len: usize,
}

impl LcsOptions {
    /// Parses one option and returns the number of arguments consumed.
    fn parse_option(&mut self, db: &Db<'_>, index: usize) -> Result<usize, CommandError> {
        match db.arg(index).to_ascii_lowercase().as_slice() {
            b"len" => self.only_length = true,
            b"idx" => self.with_indexes = true,
            b"withmatchlen" => self.with_lengths = true,
            b"minmatchlen" if index + 1 < db.args.len() => {
                self.min_match_len = db.integer_arg(index + 1)?.max(0);
                return Ok(2);
            }
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(1)
    }

    /// Computes the LCS of two strings, and replies with its text, its length or its positions.
    fn execute(self, db: &mut Db<'_>, first: &[u8], second: &[u8]) -> CommandResult {
        if self.only_length && self.with_indexes {
            return Err(CommandError::from_static(
                "ERR If you want both the length and indexes, please just use IDX.",
            ));
        }
        charge_for_table(db, first, second)?;

        let matches = find_matches(first, second);
        let len: usize = matches.iter().map(|found| found.len).sum();
        if self.only_length {
            return Ok(Reply::Int(len as i64));
        }

        if self.with_indexes {
            let positions = matches
                .iter()
                .filter(|found| found.len as i64 >= self.min_match_len)
                .map(|found| self.match_reply(found))
                .collect();
            return Ok(Reply::map([
                ("matches", Reply::Array(positions)),
                ("len", Reply::Int(len as i64)),
            ]));
        }

        // The matches are listed last one first.
        let mut subsequence = Vec::with_capacity(len);
        for found in matches.iter().rev() {
            subsequence.extend_from_slice(&first[found.first..found.first + found.len]);
        }
        Ok(Reply::Bulk(subsequence))
    }

    /// Formats a match as its inclusive range in each string, and its length with WITHMATCHLEN.
    fn match_reply(self, found: &LcsMatch) -> Reply {
        let mut parts = Vec::new();
        for start in [found.first, found.second] {
            let end = start + found.len - 1;
            parts.push(Reply::Array(vec![Reply::Int(start as i64), Reply::Int(end as i64)]));
        }
        if self.with_lengths {
            parts.push(Reply::Int(found.len as i64));
        }
        Reply::Array(parts)
    }
}

/// Checks that the table of prefix lengths fits in memory, and charges a calling script for it.
fn charge_for_table(db: &mut Db<'_>, first: &[u8], second: &[u8]) -> Result<(), CommandError> {
    const WORK_PER_CELL: u64 = 32;

    let cells = (first.len() as u64 + 1).saturating_mul(second.len() as u64 + 1);
    let bytes = cells.saturating_mul(size_of::<u32>() as u64);
    if bytes > MAX_BYTES as u64 {
        return Err(CommandError::from_static(
            "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len",
        ));
    }

    db.server.check_buffer(bytes)?;
    db.server.charge_work(cells * WORK_PER_CELL);
    Ok(())
}

/// Returns the LCS length for every pair of prefixes, with one row for each prefix of `first`.
fn prefix_lengths(first: &[u8], second: &[u8]) -> Vec<u32> {
    let width = second.len() + 1;
    let mut lengths = vec![0; (first.len() + 1) * width];
    for (row, first_byte) in first.iter().enumerate() {
        for (column, second_byte) in second.iter().enumerate() {
            let cell = (row + 1) * width + column + 1;
            lengths[cell] = if first_byte == second_byte {
                lengths[cell - width - 1] + 1
            } else {
                lengths[cell - width].max(lengths[cell - 1])
            };
        }
    }
    lengths
}

/// Returns the contiguous matches that make up the LCS, last one first.
fn find_matches(first: &[u8], second: &[u8]) -> Vec<LcsMatch> {
    let lengths = prefix_lengths(first, second);
    let width = second.len() + 1;

    // Walk back through the table from the ends of both strings.
    let mut matches = Vec::new();
    let mut row = first.len();
    let mut column = second.len();
    while row > 0 && column > 0 {
        let len = common_suffix_len(&first[..row], &second[..column]);
        if len > 0 {
            row -= len;
            column -= len;
            matches.push(LcsMatch { first: row, second: column, len });
            continue;
        }

        // At a mismatch, move to the neighbour with the longer subsequence.
        let above = lengths[(row - 1) * width + column];
        let left = lengths[row * width + column - 1];
        if above > left {
            row -= 1;
        } else {
            column -= 1;
        }
    }
    matches
}

fn common_suffix_len(first: &[u8], second: &[u8]) -> usize {
    first.iter().rev().zip(second.iter().rev()).take_while(|(a, b)| a == b).count()
}

/// Returns the string at a key, treating a missing key as empty.
fn read_string(db: &mut Db<'_>, index: usize) -> Result<Vec<u8>, CommandError> {
    match db.read(db.arg(index)) {
        None => Ok(Vec::new()),
        Some(Value::String(bytes)) => Ok(bytes.clone()),
        Some(_) => {
            Err(CommandError::from_static("ERR The specified keys must contain string values"))
        }
    }
}

/// Implements `LCS key key [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]`.
pub fn lcs(db: &mut Db<'_>) -> CommandResult {
    // Both keys are looked up before their types are checked.
    let first = read_string(db, 1);
    let second = read_string(db, 2);
    let first = first?;
    let second = second?;

    let mut options = LcsOptions::default();
    let mut index = 3;
    while index < db.args.len() {
        index += options.parse_option(db, index)?;
    }
    options.execute(db, &first, &second)
}

/// Implements STRALGO LCS, which Redis 7 replaced with LCS.
pub fn stralgo(db: &mut Db<'_>) -> CommandResult {
    if !db.arg_matches(1, "lcs") {
        return Err(CommandError::SYNTAX);
    }

    let mut options = LcsOptions::default();
    let mut inputs = None;
    let mut index = 2;
    while index < db.args.len() {
        let is_keys = db.arg_matches(index, "keys");
        let has_two_values = index + 2 < db.args.len();
        if (is_keys || db.arg_matches(index, "strings")) && has_two_values {
            if inputs.is_some() {
                return Err(CommandError::from_static("ERR Either use STRINGS or KEYS"));
            }
            inputs = if is_keys {
                Some((read_string(db, index + 1)?, read_string(db, index + 2)?))
            } else {
                Some((db.arg(index + 1).to_vec(), db.arg(index + 2).to_vec()))
            };
            index += 3;
        } else {
            index += options.parse_option(db, index)?;
        }
    }

    let (first, second) = inputs.ok_or(CommandError::from_static(
        "ERR Please specify two strings: STRINGS or KEYS options are mandatory",
    ))?;
    options.execute(db, &first, &second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_are_contiguous_and_listed_last_first() {
        let text = LcsMatch { first: 4, second: 5, len: 4 };
        let my = LcsMatch { first: 2, second: 0, len: 2 };
        assert_eq!(find_matches(b"ohmytext", b"mynewtext"), [text, my]);
        assert_eq!(find_matches(b"abc", b""), []);
    }

    #[test]
    fn a_tie_keeps_the_end_of_the_first_string() {
        assert_eq!(find_matches(b"ab", b"ba"), [LcsMatch { first: 1, second: 0, len: 1 }]);
    }
}
