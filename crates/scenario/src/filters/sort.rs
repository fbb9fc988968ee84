//! `sort` and `uniq`. Text is compared by its bytes, as with `LC_ALL=C`.

use std::cmp::Ordering;
use std::io::Write as _;

use super::options::{self, KnownOption, NUMBER, ParsedArg, flag, value};
use super::{FilterParseError, joined, lines};
use sim_core::SharedSort;

const SORT_OPTIONS: [KnownOption; 6] = [
    flag(' ', NUMBER),
    flag('n', "numeric-sort"),
    flag('r', "reverse"),
    flag('u', "unique"),
    value('k', "key"),
    value('t', "field-separator"),
];

/// A parsed `sort` command.
#[derive(Debug, Clone, Default)]
pub(super) struct Sort {
    /// The field separator. If `None`, each run of blanks starts a new field.
    separator: Option<u8>,
    keys: Vec<SortKey>,
    numeric: bool,
    reverse: bool,
    unique: bool,
}

/// A sort key, as given by `-k`.
#[derive(Debug, Clone, Copy)]
struct SortKey {
    /// The first field of the key, counted from 1.
    first: usize,
    last: Option<usize>,
    numeric: bool,
    reverse: bool,
}

impl Sort {
    /// Parses a `sort` command line.
    pub(super) fn parse(words: &[String]) -> Result<Sort, FilterParseError> {
        let mut sort = Sort::default();
        // The index of the last word that started a key in the obsolete form `+FIRST -END`.
        let mut obsolete_key = None;
        for (index, arg) in options::read(words, &SORT_OPTIONS)? {
            match arg {
                ParsedArg::Option("numeric-sort", _) => sort.numeric = true,
                ParsedArg::Option("reverse", _) => sort.reverse = true,
                ParsedArg::Option("unique", _) => sort.unique = true,
                ParsedArg::Option("key", text) => {
                    sort.keys.push(parse_key(text).ok_or_else(|| unsupported_key(index, text))?);
                }
                ParsedArg::Operand(text) if text.starts_with('+') => {
                    let key = parse_obsolete_key(&text[1..]);
                    sort.keys.push(key.ok_or_else(|| unsupported_key(index, text))?);
                    obsolete_key = Some(index);
                }
                ParsedArg::Option(NUMBER, text) => {
                    let key = sort.keys.last_mut().filter(|_| obsolete_key == Some(index - 1));
                    let (Some(key), Ok(end)) = (key, text.parse::<usize>()) else {
                        return Err(unsupported_key(index, &words[index]));
                    };
                    key.last = Some(end.max(1));
                }
                // `-t` is the only other option.
                ParsedArg::Option(_, text) => {
                    sort.separator = Some(options::single_byte(index, text, "field separator")?);
                }
                ParsedArg::Operand(_) => return Err(FilterParseError::file_operand(index)),
            }
        }

        // The default key is the whole line.
        if sort.keys.is_empty() {
            sort.keys.push(SortKey { first: 1, last: None, numeric: false, reverse: false });
        }
        // Global flags apply only to keys that have no flags of their own.
        for key in sort.keys.iter_mut().filter(|key| !key.numeric && !key.reverse) {
            key.numeric = sort.numeric;
            key.reverse = sort.reverse;
        }
        Ok(sort)
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let mut lines = lines(input);
        if self.unique {
            lines.shared_sort_by(|a, b| self.compare_keys(a, b));
            lines.dedup_by(|a, b| self.compare_keys(a, b).is_eq());
        } else {
            // Lines with equal keys are ordered by their whole text.
            lines.shared_sort_by(|a, b| {
                self.compare_keys(a, b).then_with(|| reversed(self.reverse, a.cmp(b)))
            });
        }
        joined(lines)
    }

    /// Compares two lines by the first key in which they differ.
    fn compare_keys(&self, a: &[u8], b: &[u8]) -> Ordering {
        for &key in &self.keys {
            let a = self.part(key, a);
            let b = self.part(key, b);
            let order = if key.numeric { compare_numbers(a, b) } else { a.cmp(b) };
            if order.is_ne() {
                return reversed(key.reverse, order);
            }
        }
        Ordering::Equal
    }

    /// Returns the part of `line` that `key` selects.
    fn part<'l>(&self, key: SortKey, line: &'l [u8]) -> &'l [u8] {
        let begin = self.fields_end(line, key.first - 1);
        let end = key.last.map_or(line.len(), |last| self.fields_end(line, last));
        // An explicit separator is not part of the following field, but leading blanks are.
        let behind = usize::from(self.separator.is_some() && key.first > 1 && begin < line.len());
        line.get(begin + behind..end).unwrap_or_default()
    }

    /// Returns the offset at which the first `fields` fields end.
    fn fields_end(&self, line: &[u8], fields: usize) -> usize {
        let mut offset = 0;
        for field in 0..fields {
            if let Some(separator) = self.separator {
                // Step over the separator that ended the previous field.
                if field > 0 && offset < line.len() {
                    offset += 1;
                }
                offset += count_leading(&line[offset..], |&byte| byte != separator);
            } else {
                offset += count_leading(&line[offset..], |byte| matches!(byte, b' ' | b'\t'));
                offset += count_leading(&line[offset..], |byte| !matches!(byte, b' ' | b'\t'));
            }
        }
        offset
    }
}

/// Parses a key such as `2`, `2,3` or `2,2nr`.
fn parse_key(text: &str) -> Option<SortKey> {
    let (first, last) = match text.split_once(',') {
        Some((first, last)) => (field_number(first)?, Some(field_number(last)?)),
        None => (field_number(text)?, None),
    };
    Some(SortKey { first, last, numeric: text.contains('n'), reverse: text.contains('r') })
}

/// Parses the `1` or `1n` of an obsolete key such as `+1`, which counts fields from 0.
fn parse_obsolete_key(text: &str) -> Option<SortKey> {
    let skipped: usize = text.trim_end_matches(['n', 'r']).parse().ok()?;
    let first = skipped.checked_add(1)?;
    Some(SortKey { first, last: None, numeric: text.contains('n'), reverse: text.contains('r') })
}

fn unsupported_key(index: usize, text: &str) -> FilterParseError {
    let problem = format!("unsupported sort key `{text}`");
    FilterParseError::new(index, problem, "expected a key such as `-k 2` or `-k 2,3nr`")
}

/// Parses one end of a key, ignoring the flags after it.
fn field_number(text: &str) -> Option<usize> {
    text.trim_end_matches(['n', 'r']).parse().ok().filter(|&field| field > 0)
}

fn count_leading(bytes: &[u8], matches: impl Fn(&u8) -> bool) -> usize {
    bytes.iter().take_while(|byte| matches(byte)).count()
}

/// Compares two strings by their leading numbers. A string without a number counts as 0.
fn compare_numbers(a: &[u8], b: &[u8]) -> Ordering {
    let a = Decimal::of(a);
    let b = Decimal::of(b);
    match (a.is_negative, b.is_negative) {
        (false, false) => a.magnitude().cmp(&b.magnitude()),
        (true, true) => b.magnitude().cmp(&a.magnitude()),
        (true, false) => Ordering::Less,
        (false, true) => Ordering::Greater,
    }
}

/// A decimal number of arbitrary length.
struct Decimal<'t> {
    is_negative: bool,
    whole: &'t [u8],
    fraction: &'t [u8],
}

impl Decimal<'_> {
    /// Parses the number at the start of `text`.
    fn of(text: &[u8]) -> Decimal<'_> {
        let text = text.trim_ascii_start();
        let unsigned = text.strip_prefix(b"-").unwrap_or(text);
        let (whole, rest) = unsigned.split_at(count_leading(unsigned, u8::is_ascii_digit));
        let fraction = rest.strip_prefix(b".").unwrap_or_default();
        let fraction = &fraction[..count_leading(fraction, u8::is_ascii_digit)];

        // Normalise `007` to `7`, and `-0` to `0`.
        let whole = &whole[count_leading(whole, |&digit| digit == b'0')..];
        let is_zero = whole.is_empty() && fraction.iter().all(|&digit| digit == b'0');
        Decimal { is_negative: text.starts_with(b"-") && !is_zero, whole, fraction }
    }

    /// Returns a sort key based on the absolute value.
    fn magnitude(&self) -> (usize, &[u8], &[u8]) {
        let zeros = self.fraction.iter().rev().take_while(|&&digit| digit == b'0').count();
        (self.whole.len(), self.whole, &self.fraction[..self.fraction.len() - zeros])
    }
}

fn reversed(is_reversed: bool, order: Ordering) -> Ordering {
    if is_reversed { order.reverse() } else { order }
}

const UNIQ_OPTIONS: [KnownOption; 3] =
    [flag('c', "count"), flag('d', "repeated"), flag('u', "unique")];

/// A parsed `uniq` command.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Unique {
    count: bool,
    /// Prints only duplicated lines (`-d`).
    repeated: bool,
    /// Prints only lines that are not duplicated (`-u`).
    single: bool,
}

impl Unique {
    pub(super) fn parse(words: &[String]) -> Result<Unique, FilterParseError> {
        let mut unique = Unique::default();
        for (at, given) in options::read(words, &UNIQ_OPTIONS)? {
            match given {
                ParsedArg::Option("count", _) => unique.count = true,
                ParsedArg::Option("repeated", _) => unique.repeated = true,
                ParsedArg::Option(..) => unique.single = true,
                ParsedArg::Operand(_) => return Err(FilterParseError::file_operand(at)),
            }
        }
        Ok(unique)
    }

    pub(super) fn run(self, input: &[u8]) -> Vec<u8> {
        let lines = lines(input);
        let mut out = Vec::new();
        for same in lines.chunk_by(|a, b| a == b) {
            if (self.repeated && same.len() == 1) || (self.single && same.len() > 1) {
                continue;
            }
            if self.count {
                // Writing to a `Vec` cannot fail.
                let _ = write!(out, "{:7} ", same.len());
            }
            out.extend(same[0]);
            out.push(b'\n');
        }
        out
    }
}
