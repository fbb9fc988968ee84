//! LCS and STRALGO LCS, which compute the longest common subsequence of two strings.

use crate::commands::string::MAX_BYTES;
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::keyspace::Value;
use crate::resp3::Reply;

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
    fn take(&mut self, db: &Db<'_>, at: usize) -> Result<usize, CommandError> {
        match db.arg(at).to_ascii_lowercase().as_slice() {
            b"len" => self.only_length = true,
            b"idx" => self.with_indexes = true,
            b"withmatchlen" => self.with_lengths = true,
            b"minmatchlen" if at + 1 < db.args.len() => {
                self.min_match_len = db.integer(at + 1)?.max(0);
                return Ok(2);
            }
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(1)
    }

    fn answer(self, db: &mut Db<'_>, first: &[u8], second: &[u8]) -> CommandResult {
        if self.only_length && self.with_indexes {
            return Err(CommandError::fixed(
                "ERR If you want both the length and indexes, please just use IDX.",
            ));
        }
        let table = (first.len() as u64 + 1).saturating_mul(second.len() as u64 + 1);
        if table.saturating_mul(size_of::<u32>() as u64) > MAX_BYTES as u64 {
            return Err(CommandError::fixed(
                "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len",
            ));
        }
        db.server.check_buffer(table * size_of::<u32>() as u64)?;
        // Charge the cost of filling the table to the calling script's budget.
        db.server.note_work(table * 32);
        let pieces = pieces(first, second);
        let len = Reply::Int(pieces.iter().map(|piece| piece.len).sum::<usize>() as i64);
        if self.only_length {
            return Ok(len);
        }
        if !self.with_indexes {
            let texts = pieces.iter().rev().map(|it| &first[it.first..it.first + it.len]);
            return Ok(Reply::Bulk(texts.collect::<Vec<_>>().concat()));
        }
        let long = pieces.iter().filter(|piece| piece.len as i64 >= self.min_match_len);
        let shown = long.map(|piece| {
            let range = |start: usize| {
                let end = start + piece.len - 1;
                Reply::Array(vec![Reply::Int(start as i64), Reply::Int(end as i64)])
            };
            let len = self.with_lengths.then_some(Reply::Int(piece.len as i64));
            let ranges = [range(piece.first), range(piece.second)];
            Reply::Array(ranges.into_iter().chain(len).collect())
        });
        let matches = Reply::Array(shown.collect());
        Ok(Reply::map([("matches", matches), ("len", len)]))
    }
}

/// Returns the contiguous matches that make up the LCS, last one first.
fn pieces(first: &[u8], second: &[u8]) -> Vec<LcsMatch> {
    let width = second.len() + 1;
    // The dynamic programming table of LCS lengths for every pair of prefixes.
    let mut lengths = vec![0_u32; (first.len() + 1) * width];
    for (row, one) in first.iter().enumerate() {
        for (column, other) in second.iter().enumerate() {
            let at = (row + 1) * width + column + 1;
            lengths[at] = match one == other {
                true => lengths[at - width - 1] + 1,
                false => lengths[at - width].max(lengths[at - 1]),
            };
        }
    }
    let (mut i, mut j, mut pieces) = (first.len(), second.len(), Vec::new());
    let mut is_open = false;
    while i > 0 && j > 0 {
        if first[i - 1] != second[j - 1] {
            is_open = false;
            let is_above = lengths[(i - 1) * width + j] > lengths[i * width + j - 1];
            (i, j) = if is_above { (i - 1, j) } else { (i, j - 1) };
            continue;
        }
        (i, j) = (i - 1, j - 1);
        match pieces.last_mut().filter(|_| is_open) {
            Some(LcsMatch { first, second, len }) => (*first, *second, *len) = (i, j, *len + 1),
            None => pieces.push(LcsMatch { first: i, second: j, len: 1 }),
        }
        is_open = true;
    }
    pieces
}

/// Returns the string at a key, treating a missing key as empty.
fn string(db: &mut Db<'_>, at: usize) -> Result<Vec<u8>, CommandError> {
    match db.read(db.arg(at)) {
        None => Ok(Vec::new()),
        Some(Value::String(bytes)) => Ok(bytes.clone()),
        Some(_) => Err(CommandError::fixed("ERR The specified keys must contain string values")),
    }
}

/// Implements `LCS key key [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]`.
pub fn lcs(db: &mut Db<'_>) -> CommandResult {
    // Both keys are looked up before their types are checked.
    let (first, second) = (string(db, 1), string(db, 2));
    let (first, second) = (first?, second?);
    let (mut options, mut at) = (LcsOptions::default(), 3);
    while at < db.args.len() {
        at += options.take(db, at)?;
    }
    options.answer(db, &first, &second)
}

/// Implements STRALGO LCS, which Redis 7 replaced with LCS.
pub fn stralgo(db: &mut Db<'_>) -> CommandResult {
    if !db.is(1, "lcs") {
        return Err(CommandError::SYNTAX);
    }
    let (mut options, mut texts, mut at) = (LcsOptions::default(), None, 2);
    while at < db.args.len() {
        let is_keys = db.is(at, "keys");
        if (is_keys || db.is(at, "strings")) && at + 2 < db.args.len() {
            if texts.is_some() {
                return Err(CommandError::fixed("ERR Either use STRINGS or KEYS"));
            }
            texts = Some(match is_keys {
                true => (string(db, at + 1)?, string(db, at + 2)?),
                false => (db.arg(at + 1).to_vec(), db.arg(at + 2).to_vec()),
            });
            at += 3;
        } else {
            at += options.take(db, at)?;
        }
    }
    let (first, second) = texts.ok_or(CommandError::fixed(
        "ERR Please specify two strings: STRINGS or KEYS options are mandatory",
    ))?;
    options.answer(db, &first, &second)
}
