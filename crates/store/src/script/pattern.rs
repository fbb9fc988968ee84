//! The cost of Lua pattern matching.
//!
//! Lua's matcher is C code that backtracks without limit and cannot be interrupted. The sandbox
//! therefore runs the same search in Rust first, counting the steps and the recursion depth. The C
//! function is only called if the search stays within the limits. All results and error messages
//! still come from the C function.

use mlua::{Lua, LuaString, Result, Table};

use super::budget::{self, BYTES_PER_WORK_UNIT, DEPTH_MAX, ScriptBudget};
use super::error::ScriptError;

/// Lua's `LUA_MAXCAPTURES`.
const CAPTURES_MAX: usize = 32;
/// The cost of one matcher step. This covers both runs of the search, in Rust and in C.
const STEP_COST: usize = 4;

/// Registers the pattern cost functions with the sandbox.
pub(super) fn register(lua: &Lua, native: &Table) -> Result<()> {
    native.raw_set("charge_find", budget::metered_function(lua, charge_find)?)?;
    native.raw_set("charge_gmatch", budget::metered_function(lua, charge_gmatch)?)?;
    native.raw_set("charge_gsub", budget::metered_function(lua, charge_gsub)?)
}

/// Charges the cost of `string.find` or `string.match` to the script. The search only runs here to
/// count its steps; Lua's own matcher computes the result.
fn charge_find(
    lua: &Lua,
    (text, pattern, init, plain): (LuaString, LuaString, f64, Option<bool>),
) -> Result<()> {
    let text = text.as_bytes();
    let pattern = pattern.as_bytes();
    let from = start_offset(init, text.len());

    charge(lua, &text, &pattern, |search| {
        let is_plain = match plain {
            Some(plain) => plain || !search.has_special_characters(),
            // `string.match` does not pass the flag, because it never searches for plain text.
            None => false,
        };
        if is_plain {
            return search.find_plain(&pattern, from);
        }
        search.find_first(from, search.is_anchored())?;
        Ok(())
    })
}

/// Converts a Lua position, which starts at 1 or counts from the end, to an offset up to `len`.
fn start_offset(position: f64, len: usize) -> usize {
    let mut position = super::numbers::truncate_to_i64(position);
    if position < 0 {
        position = position.saturating_add(len as i64 + 1);
    }
    usize::try_from(position.max(1) - 1).unwrap_or(usize::MAX).min(len)
}

/// Charges the cost of one `string.gmatch` iteration to the script, and returns the next offset.
fn charge_gmatch(
    lua: &Lua,
    (text, pattern, mut from): (LuaString, LuaString, usize),
) -> Result<usize> {
    charge(lua, &text.as_bytes(), &pattern.as_bytes(), |search| {
        if let Some((start, end)) = search.find_first(from, false)? {
            from = end.max(start + 1);
        }
        Ok(())
    })?;
    Ok(from)
}

/// Charges the cost of `string.gsub` to the script. Returns the number of matches and their total
/// length.
fn charge_gsub(
    lua: &Lua,
    (text, pattern, max_matches): (LuaString, LuaString, i64),
) -> Result<(i64, usize)> {
    let mut matches = 0;
    let mut matched_bytes = 0;

    charge(lua, &text.as_bytes(), &pattern.as_bytes(), |search| {
        let is_anchored = search.is_anchored();
        let mut from = 0;
        while matches < max_matches {
            let Some((start, end)) = search.find_first(from, is_anchored)? else { break };
            matches += 1;
            matched_bytes += end - start;
            if is_anchored {
                break;
            }
            // An empty match still advances by one byte.
            from = end.max(start + 1);
        }
        Ok(())
    })?;
    Ok((matches, matched_bytes))
}

/// Runs a search and charges its steps to the script.
fn charge(
    lua: &Lua,
    text: &[u8],
    pattern: &[u8],
    run: impl FnOnce(&mut PatternSearch<'_>) -> SearchResult<()>,
) -> Result<()> {
    let budget = ScriptBudget::from_lua(lua);
    // In Lua 5.1 a pattern ends at its first zero byte.
    let length = pattern.iter().position(|byte| *byte == 0).unwrap_or(pattern.len());
    let mut search = PatternSearch {
        text,
        pattern: &pattern[..length],
        captures: Vec::new(),
        cost: length,
        limit: usize::try_from(budget.remaining()).unwrap_or(usize::MAX),
    };

    let outcome = run(&mut search);
    budget.spend(search.cost)?;
    match outcome {
        // Use the same error message as Lua 5.2, which introduced this limit.
        Err(SearchError::TooDeep) => Err(ScriptError::plain("pattern too complex")),
        // The C matcher reports a malformed pattern, and `spend` has rejected an expensive one.
        _ => Ok(()),
    }
}

/// The reason a search stopped early.
enum SearchError {
    /// The pattern is malformed, so the C matcher would raise an error.
    Malformed,
    TooDeep,
    TooExpensive,
}

type SearchResult<T> = std::result::Result<T, SearchError>;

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
        if self.cost < self.limit { Ok(()) } else { Err(SearchError::TooExpensive) }
    }

    fn is_anchored(&self) -> bool {
        self.pattern.first() == Some(&b'^')
    }

    fn has_special_characters(&self) -> bool {
        self.pattern.iter().any(|byte| b"^$*+?.([%-".contains(byte))
    }

    /// Searches for plain text. Like the C function, this compares the rest of the needle at every
    /// position where the first byte matches.
    fn find_plain(&mut self, needle: &[u8], mut from: usize) -> SearchResult<()> {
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

    /// Compares the text at `offset` with `expected`. Only the bytes up to the first difference
    /// are charged to the budget.
    fn continues_with(&mut self, offset: usize, expected: &[u8]) -> SearchResult<bool> {
        const CHUNK: usize = 8 * BYTES_PER_WORK_UNIT;
        let Some(found) = self.text.get(offset..offset + expected.len()) else { return Ok(false) };
        for (found, expected) in found.chunks(CHUNK).zip(expected.chunks(CHUNK)) {
            self.spend(STEP_COST + found.len() / BYTES_PER_WORK_UNIT)?;
            if found != expected {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the start and end of the first match at or after `from`.
    fn find_first(
        &mut self,
        from: usize,
        is_anchored: bool,
    ) -> SearchResult<Option<(usize, usize)>> {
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

    /// Matches the Lua pattern from `pattern_pos` against the text from `text_pos`, like `match` in
    /// `lstrlib.c`. Returns the end of the match, or `None` if there is no match.
    fn match_at(
        &mut self,
        mut text_pos: usize,
        mut pattern_pos: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        if depth > DEPTH_MAX {
            return Err(SearchError::TooDeep);
        }

        // Items that may have to backtrack match the rest of the pattern recursively. The others
        // advance `text_pos` and `pattern_pos`.
        loop {
            self.spend(STEP_COST)?;
            match self.pattern[pattern_pos..] {
                [] => return Ok(Some(text_pos)),
                [b'$'] if text_pos == self.text.len() => return Ok(Some(text_pos)),
                [b'$'] => return Ok(None),

                // Captures.
                [b'(', b')', ..] => {
                    return self.start_capture(
                        PatternCapture::Position,
                        text_pos,
                        pattern_pos + 2,
                        depth,
                    );
                }
                [b'(', ..] => {
                    return self.start_capture(
                        PatternCapture::Open(text_pos),
                        text_pos,
                        pattern_pos + 1,
                        depth,
                    );
                }
                [b')', ..] => return self.end_capture(text_pos, pattern_pos + 1, depth),

                // Balanced pairs, frontiers and back references.
                [b'%', b'b', open, close, ..] => {
                    let Some(end) = self.match_balanced(text_pos, open, close)? else {
                        return Ok(None);
                    };
                    text_pos = end;
                    pattern_pos += 4;
                }
                [b'%', b'f', b'[', ..] => {
                    let set_end = self.class_end(pattern_pos + 2)?;
                    if !self.is_frontier(text_pos, &self.pattern[pattern_pos + 2..set_end]) {
                        return Ok(None);
                    }
                    pattern_pos = set_end;
                }
                [b'%', b'b' | b'f', ..] => return Err(SearchError::Malformed),
                [b'%', digit @ b'0'..=b'9', ..] => {
                    let Some(end) = self.back_reference(text_pos, digit)? else { return Ok(None) };
                    text_pos = end;
                    pattern_pos += 2;
                }

                // A character class, with an optional quantifier.
                _ => {
                    let class_end = self.class_end(pattern_pos)?;
                    let matches = self.matches_class(text_pos, pattern_pos, class_end)?;
                    match self.pattern.get(class_end) {
                        Some(b'?') => {
                            // Try with the character first, then continue without it.
                            pattern_pos = class_end + 1;
                            if matches
                                && let Some(end) =
                                    self.match_at(text_pos + 1, pattern_pos, depth + 1)?
                            {
                                return Ok(Some(end));
                            }
                        }
                        Some(b'*') => {
                            return self.match_greedy(text_pos, pattern_pos, class_end, depth);
                        }
                        Some(b'-') => {
                            return self.match_lazy(text_pos, pattern_pos, class_end, depth);
                        }
                        // The remaining cases need at least one matching character.
                        _ if !matches => return Ok(None),
                        Some(b'+') => {
                            return self.match_greedy(text_pos + 1, pattern_pos, class_end, depth);
                        }
                        _ => {
                            text_pos += 1;
                            pattern_pos = class_end;
                        }
                    }
                }
            }
        }
    }

    /// Returns true if the byte at `offset` is in `set` and the previous one is not (`%f[set]`).
    /// Both ends of the text count as a zero byte.
    fn is_frontier(&self, offset: usize, set: &[u8]) -> bool {
        let previous = if offset == 0 { 0 } else { self.text[offset - 1] };
        let current = self.text.get(offset).copied().unwrap_or(0);
        !in_class(set, previous) && in_class(set, current)
    }

    /// Returns the end of the character class that starts at `item`.
    fn class_end(&mut self, item: usize) -> SearchResult<usize> {
        let end = match self.pattern[item] {
            b'%' => item + 2,
            b'[' => {
                let end = self.closing_bracket(item) + 1;
                self.spend(end - item)?;
                end
            }
            _ => item + 1,
        };
        if end <= self.pattern.len() { Ok(end) } else { Err(SearchError::Malformed) }
    }

    /// Returns the index of the `]` for the `[` at `open`, or an index past the end of the pattern.
    fn closing_bracket(&self, open: usize) -> usize {
        let mut index = open + 1;
        if self.pattern.get(index) == Some(&b'^') {
            index += 1;
        }

        // A `]` at the start of the set is a literal character.
        while let Some(&member) = self.pattern.get(index) {
            index += if member == b'%' { 2 } else { 1 };
            if self.pattern.get(index) == Some(&b']') {
                break;
            }
        }
        index
    }

    /// Tests the byte at `offset` against the class `item..end`.
    fn matches_class(&mut self, offset: usize, item: usize, end: usize) -> SearchResult<bool> {
        self.spend(1 + end - item)?;
        Ok(offset < self.text.len() && in_class(&self.pattern[item..end], self.text[offset]))
    }

    /// Repeats the class `item..end` as often as the rest of the pattern allows (`*` and `+`).
    fn match_greedy(
        &mut self,
        from: usize,
        item: usize,
        end: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        let mut last = from;
        while self.matches_class(last, item, end)? {
            last += 1;
        }
        for offset in (from..last + 1).rev() {
            if let Some(end) = self.match_at(offset, end + 1, depth + 1)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    /// Repeats the class `item..end` only until the rest of the pattern matches (`-`).
    fn match_lazy(
        &mut self,
        mut offset: usize,
        item: usize,
        end: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        loop {
            let found = self.match_at(offset, end + 1, depth + 1)?;
            if found.is_some() || !self.matches_class(offset, item, end)? {
                return Ok(found);
            }
            offset += 1;
        }
    }

    /// Starts a capture and matches the rest of the pattern. A failed match undoes the capture.
    fn start_capture(
        &mut self,
        capture: PatternCapture,
        offset: usize,
        item: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        if self.captures.len() == CAPTURES_MAX {
            return Err(SearchError::Malformed);
        }
        self.captures.push(capture);
        let found = self.match_at(offset, item, depth + 1)?;
        if found.is_none() {
            self.captures.pop();
        }
        Ok(found)
    }

    /// Ends the innermost open capture and matches the rest of the pattern. A failed match reopens
    /// the capture.
    fn end_capture(
        &mut self,
        offset: usize,
        item: usize,
        depth: usize,
    ) -> SearchResult<Option<usize>> {
        let (index, start) = self.innermost_open_capture().ok_or(SearchError::Malformed)?;
        // The C function copies each capture of a match.
        self.spend((offset - start) / (8 * BYTES_PER_WORK_UNIT))?;

        self.captures[index] = PatternCapture::Closed(start, offset);
        let found = self.match_at(offset, item, depth + 1)?;
        if found.is_none() {
            self.captures[index] = PatternCapture::Open(start);
        }
        Ok(found)
    }

    /// Returns the index of the capture and its start in the text.
    fn innermost_open_capture(&self) -> Option<(usize, usize)> {
        for (index, capture) in self.captures.iter().enumerate().rev() {
            if let PatternCapture::Open(start) = *capture {
                return Some((index, start));
            }
        }
        None
    }

    /// Matches a balanced pair (`%bxy`).
    fn match_balanced(&mut self, from: usize, open: u8, close: u8) -> SearchResult<Option<usize>> {
        if self.text.get(from) != Some(&open) {
            return Ok(None);
        }
        let mut level = 1;
        for offset in from + 1..self.text.len() {
            self.spend(2)?;
            match self.text[offset] {
                byte if byte == close && level == 1 => return Ok(Some(offset + 1)),
                byte if byte == close => level -= 1,
                byte if byte == open => level += 1,
                _ => {}
            }
        }
        Ok(None)
    }

    /// Matches a back reference (`%1` to `%9`).
    fn back_reference(&mut self, offset: usize, digit: u8) -> SearchResult<Option<usize>> {
        let text = self.text;
        match digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index))) {
            Some(&PatternCapture::Closed(start, end)) => {
                Ok(self.continues_with(offset, &text[start..end])?.then_some(offset + end - start))
            }
            Some(PatternCapture::Position) => Ok(None),
            Some(PatternCapture::Open(_)) | None => Err(SearchError::Malformed),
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
            let ours = search.find_first(0, search.is_anchored());
            let lua = Lua::new();
            let find = lua.load("return string.find(...)");
            match find.call::<(Option<usize>, Option<usize>)>((text.as_str(), pattern.as_str())) {
                Ok((start, end)) => {
                    prop_assert_eq!(ours.ok(), Some(start.map(|start| start - 1).zip(end)));
                }
                Err(error) if error.to_string().contains("unfinished capture") => {
                    prop_assert!(matches!(ours, Ok(Some(_))));
                }
                Err(_) => prop_assert!(matches!(ours, Err(SearchError::Malformed))),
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
