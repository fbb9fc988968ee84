//! The cost of Lua pattern matching.
//!
//! Lua's matcher is C code that backtracks without limit and cannot be interrupted. The sandbox
//! therefore runs the same search in Rust first, counting the steps and the recursion depth. The C
//! function is only called if the search stays within the limits. All results and error messages
//! still come from the C function.

use mlua::{Lua, LuaString, Result, Table};

use super::budget::{self, COPIED_BYTES, DEPTH_MAX, ScriptBudget};
use super::error::ScriptError;

/// Lua's `LUA_MAXCAPTURES`.
const CAPTURES_MAX: usize = 32;
/// The cost of one matcher step. This covers both runs of the search, in Rust and in C.
const STEP_COST: usize = 4;

/// Registers the pattern cost functions with the sandbox.
pub(super) fn register(lua: &Lua, native: &Table) -> Result<()> {
    // Charges the cost of `string.find` or `string.match` to the script.
    let find =
        |lua: &Lua, (text, pattern, init, plain): (LuaString, LuaString, f64, Option<bool>)| {
            let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
            let init = super::numbers::truncated(init);
            let init = if init < 0 { init.saturating_add(text.len() as i64 + 1) } else { init };
            let from = usize::try_from(init.max(1) - 1).unwrap_or(usize::MAX).min(text.len());
            charge(lua, &text, &pattern, |search| {
                let is_special = |byte: &u8| b"^$*+?.([%-".contains(byte);
                // `string.match` does not pass the `plain` flag, because it never searches for
                // plain text.
                match plain.is_some_and(|plain| plain || !search.pattern.iter().any(is_special)) {
                    true => search.plain(&pattern, from),
                    false => search.first(from, search.is_anchored()).map(drop),
                }
            })
        };
    native.raw_set("charge_find", budget::function(lua, find)?)?;
    // Charges the cost of one `string.gmatch` iteration to the script, and returns the next offset.
    let gmatch = |lua: &Lua, (text, pattern, mut from): (LuaString, LuaString, usize)| {
        charge(lua, &text.as_bytes(), &pattern.as_bytes(), |search| {
            if let Some((start, end)) = search.first(from, false)? {
                from = end.max(start + 1);
            }
            Ok(())
        })?;
        Ok(from)
    };
    native.raw_set("charge_gmatch", budget::function(lua, gmatch)?)?;
    // Charges the cost of `string.gsub` to the script. Returns the number of matches and their
    // total length.
    let gsub = |lua: &Lua, (text, pattern, most): (LuaString, LuaString, i64)| {
        let (mut matches, mut length, mut from) = (0, 0, 0);
        charge(lua, &text.as_bytes(), &pattern.as_bytes(), |search| {
            let is_anchored = search.is_anchored();
            while matches < most && !(is_anchored && matches > 0) {
                let Some((start, end)) = search.first(from, is_anchored)? else { break };
                (matches, length, from) = (matches + 1, length + end - start, end.max(start + 1));
            }
            Ok(())
        })?;
        Ok((matches, length))
    };
    native.raw_set("charge_gsub", budget::function(lua, gsub)?)
}

/// Runs a search and charges its steps to the script.
fn charge(
    lua: &Lua,
    text: &[u8],
    pattern: &[u8],
    run: impl FnOnce(&mut PatternSearch<'_>) -> SearchResult<()>,
) -> Result<()> {
    let budget = ScriptBudget::of(lua);
    // In Lua 5.1 a pattern ends at its first zero byte.
    let length = pattern.iter().position(|byte| *byte == 0).unwrap_or(pattern.len());
    let mut search = PatternSearch {
        text,
        pattern: &pattern[..length],
        captures: Vec::new(),
        cost: length,
        limit: usize::try_from(budget.left()).unwrap_or(usize::MAX),
    };
    let outcome = run(&mut search);
    budget.spend(search.cost)?;
    match outcome {
        // Use the same error message as Lua 5.2, which introduced this limit.
        Err(SearchStop::TooDeep) => Err(ScriptError::plain("pattern too complex")),
        _ => Ok(()),
    }
}

/// The reason a search stopped early.
enum SearchStop {
    /// The pattern is malformed, so the C matcher would raise an error.
    Malformed,
    TooDeep,
    TooExpensive,
}

type SearchResult<T> = std::result::Result<T, SearchStop>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum PatternCapture {
    Open(usize),
    Closed(usize, usize),
    Position,
}

struct PatternSearch<'a> {
    text: &'a [u8],
    pattern: &'a [u8],
    captures: Vec<PatternCapture>,
    cost: usize,
    limit: usize,
}

impl PatternSearch<'_> {
    fn spend(&mut self, units: usize) -> SearchResult<()> {
        self.cost += units;
        if self.cost < self.limit { Ok(()) } else { Err(SearchStop::TooExpensive) }
    }

    fn is_anchored(&self) -> bool {
        self.pattern.first() == Some(&b'^')
    }

    /// Searches for plain text. Like the C function, this compares the rest of the needle at every
    /// position where the first byte matches.
    fn plain(&mut self, needle: &[u8], mut from: usize) -> SearchResult<()> {
        let Some(&first) = needle.first() else { return Ok(()) };
        let end = (self.text.len() + 1).saturating_sub(needle.len());
        while from < end {
            let found = self.text[from..end].iter().position(|byte| *byte == first);
            self.spend(STEP_COST + found.unwrap_or(end - from) / 2)?;
            let Some(skipped) = found else { break };
            from += skipped;
            if self.continues_with(from, needle)? {
                break;
            }
            from += 1;
        }
        Ok(())
    }

    /// Compares the text at offset `at` with `expected`. Only the bytes up to the first difference
    /// are charged to the budget.
    fn continues_with(&mut self, at: usize, expected: &[u8]) -> SearchResult<bool> {
        const CHUNK: usize = 8 * COPIED_BYTES;
        let Some(found) = self.text.get(at..at + expected.len()) else { return Ok(false) };
        for (found, expected) in found.chunks(CHUNK).zip(expected.chunks(CHUNK)) {
            self.spend(STEP_COST + found.len() / COPIED_BYTES)?;
            if found != expected {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the start and end of the first match at or after `from`.
    fn first(&mut self, from: usize, is_anchored: bool) -> SearchResult<Option<(usize, usize)>> {
        for start in from..=self.text.len() {
            self.captures.clear();
            if let Some(end) = self.match_at(start, usize::from(is_anchored), 0)? {
                return Ok(Some((start, end)));
            }
            if is_anchored {
                break;
            }
        }
        Ok(None)
    }

    /// Matches the pattern from offset `item` against the text from offset `at`, and returns the end of the match.
    fn match_at(
        &mut self,
        mut at: usize,
        mut item: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        if depth > DEPTH_MAX {
            return Err(SearchStop::TooDeep);
        }
        loop {
            self.spend(STEP_COST)?;
            let (next, length) = match self.pattern[item..] {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', ..] => {
                    return self.open(PatternCapture::Position, at, item + 2, depth);
                }
                [b'(', ..] => return self.open(PatternCapture::Open(at), at, item + 1, depth),
                [b')', ..] => return self.close(at, item + 1, depth),
                [b'%', b'b', open, close, ..] => (self.balanced(at, open, close)?, 4),
                [b'%', b'f', b'[', ..] => {
                    let end = self.class_end(item + 2)?;
                    let before = at.checked_sub(1).map_or(0, |before| self.text[before]);
                    let set = &self.pattern[item + 2..end];
                    let here = self.text.get(at).copied().unwrap_or(0);
                    ((!in_class(set, before) && in_class(set, here)).then_some(at), end - item)
                }
                [b'%', b'b' | b'f', ..] => return Err(SearchStop::Malformed),
                [b'%', digit @ b'0'..=b'9', ..] => (self.back_reference(at, digit)?, 2),
                _ => {
                    let end = self.class_end(item)?;
                    let matches = self.accepts(at, item, end)?;
                    match self.pattern.get(end) {
                        Some(b'?') => {
                            if matches
                                && let Some(end) = self.match_at(at + 1, end + 1, depth + 1)?
                            {
                                return Ok(Some(end));
                            }
                            (Some(at), end + 1 - item)
                        }
                        Some(b'+') if !matches => return Ok(None),
                        Some(b'+') => return self.longest(at + 1, item, end, depth),
                        Some(b'*') => return self.longest(at, item, end, depth),
                        Some(b'-') => return self.shortest(at, item, end, depth),
                        _ => (matches.then_some(at + 1), end - item),
                    }
                }
            };
            let Some(next) = next else { return Ok(None) };
            (at, item) = (next, item + length);
        }
    }

    /// Returns the end of the character class that starts at `item`.
    fn class_end(&mut self, item: usize) -> SearchResult<usize> {
        let mut end = item + 1;
        match self.pattern[item] {
            b'%' => end += 1,
            b'[' => {
                end += usize::from(self.pattern.get(end) == Some(&b'^'));
                // A `]` at the start of the set is a literal character.
                while let Some(&member) = self.pattern.get(end) {
                    end += if member == b'%' { 2 } else { 1 };
                    if self.pattern.get(end) == Some(&b']') {
                        break;
                    }
                }
                end += 1;
                self.spend(end - item)?;
            }
            _ => {}
        }
        if end <= self.pattern.len() { Ok(end) } else { Err(SearchStop::Malformed) }
    }

    /// Tests the byte at `at` against the class `item..end`.
    fn accepts(&mut self, at: usize, item: usize, end: usize) -> SearchResult<bool> {
        self.spend(1 + end - item)?;
        Ok(at < self.text.len() && in_class(&self.pattern[item..end], self.text[at]))
    }

    fn longest(
        &mut self,
        from: usize,
        item: usize,
        end: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        let mut last = from;
        while self.accepts(last, item, end)? {
            last += 1;
        }
        for at in (from..last + 1).rev() {
            if let Some(end) = self.match_at(at, end + 1, depth + 1)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(
        &mut self,
        mut at: usize,
        item: usize,
        end: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        loop {
            let found = self.match_at(at, end + 1, depth + 1)?;
            if found.is_some() || !self.accepts(at, item, end)? {
                return Ok(found);
            }
            at += 1;
        }
    }

    fn open(
        &mut self,
        capture: PatternCapture,
        at: usize,
        item: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        if self.captures.len() == CAPTURES_MAX {
            return Err(SearchStop::Malformed);
        }
        self.captures.push(capture);
        let found = self.match_at(at, item, depth + 1)?;
        if found.is_none() {
            self.captures.pop();
        }
        Ok(found)
    }

    fn close(&mut self, at: usize, item: usize, depth: usize) -> SearchResult<Option<usize>> {
        let open = |(index, capture): (usize, &PatternCapture)| match capture {
            PatternCapture::Open(start) => Some((index, *start)),
            _ => None,
        };
        let innermost = self.captures.iter().enumerate().rev().find_map(open);
        let (index, start) = innermost.ok_or(SearchStop::Malformed)?;
        // The C function copies each capture of a match.
        self.spend((at - start) / (8 * COPIED_BYTES))?;
        self.captures[index] = PatternCapture::Closed(start, at);
        let found = self.match_at(at, item, depth + 1)?;
        if found.is_none() {
            self.captures[index] = PatternCapture::Open(start);
        }
        Ok(found)
    }

    /// Matches a balanced pair (`%bxy`).
    fn balanced(&mut self, from: usize, open: u8, close: u8) -> SearchResult<Option<usize>> {
        if self.text.get(from) != Some(&open) {
            return Ok(None);
        }
        let mut level = 1;
        for at in from + 1..self.text.len() {
            self.spend(2)?;
            match self.text[at] {
                byte if byte == close && level == 1 => return Ok(Some(at + 1)),
                byte if byte == close => level -= 1,
                byte if byte == open => level += 1,
                _ => {}
            }
        }
        Ok(None)
    }

    /// Matches a back reference (`%1` to `%9`).
    fn back_reference(&mut self, at: usize, digit: u8) -> SearchResult<Option<usize>> {
        let text = self.text;
        match digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index))) {
            Some(&PatternCapture::Closed(start, end)) => {
                Ok(self.continues_with(at, &text[start..end])?.then_some(at + end - start))
            }
            Some(PatternCapture::Position) => Ok(None),
            Some(PatternCapture::Open(_)) | None => Err(SearchStop::Malformed),
        }
    }
}

/// Tests a byte against a character class: `.`, `%a`, `[set]` or a literal.
fn in_class(class: &[u8], byte: u8) -> bool {
    match *class {
        [b'.'] => true,
        [b'%', name] => in_named_class(name, byte),
        [b'[', b'^', ref members @ ..] => !in_set(members, byte),
        [b'[', ref members @ ..] => in_set(members, byte),
        _ => class[0] == byte,
    }
}

/// Tests a byte against the members of a set. `members` must include the closing bracket.
fn in_set(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, length) = match *members {
            [] | [_] => return false,
            [b'%', name, ..] => (in_named_class(name, byte), 2),
            [low, b'-', high, _, ..] => (low <= byte && byte <= high, 3),
            [member, ..] => (member == byte, 1),
        };
        if is_member {
            return true;
        }
        members = &members[length..];
    }
}

fn in_named_class(name: u8, byte: u8) -> bool {
    let is_member = match name.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b'\t'..=b'\r' | b' '),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return name == byte,
    };
    is_member == name.is_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::TestRunner;

    use super::*;

    const ITEMS: &[&str] = &[
        "a", "b", ".", "%a", "%S", "%d", "%", "[", "]", "^", "$", "[a-c]", "[^a]", "[%d-]", "(",
        ")", "()", "*", "+", "-", "?", "%1", "%2", "%b()", "%b", "%f[%a]", "%f", "%z",
    ];

    /// The cost estimate is only correct if the Rust matcher takes the same path as the C
    /// matcher.
    fn compare_with_the_c_matcher(cases: u32) {
        let inputs = (prop::collection::vec(select(ITEMS), 0..7), "[ab1 ()\\]\\x00-]{0,8}");
        let config =
            ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
        let outcome = TestRunner::new(config).run(&inputs, |(items, text)| {
            // The `?` disables the plain-text fast path in `find`.
            let pattern = items.concat() + "z?";
            let mut search = PatternSearch {
                text: text.as_bytes(),
                pattern: pattern.as_bytes(),
                captures: Vec::new(),
                cost: 0,
                limit: usize::MAX,
            };
            let ours = search.first(0, search.is_anchored());
            let lua = Lua::new();
            let find = lua.load("return string.find(...)");
            match find.call::<(Option<usize>, Option<usize>)>((text.as_str(), pattern.as_str())) {
                Ok((start, end)) => {
                    prop_assert_eq!(ours.ok(), Some(start.map(|start| start - 1).zip(end)));
                }
                Err(error) if error.to_string().contains("unfinished capture") => {
                    prop_assert!(matches!(ours, Ok(Some(_))));
                }
                Err(_) => prop_assert!(matches!(ours, Err(SearchStop::Malformed))),
            }
            Ok(())
        });
        outcome.unwrap();
    }

    #[test]
    fn the_search_agrees_with_the_c_matcher() {
        compare_with_the_c_matcher(100);
    }

    #[test]
    #[ignore = "slow"]
    fn the_search_agrees_with_the_c_matcher_on_many_patterns() {
        compare_with_the_c_matcher(3_000);
    }
}
