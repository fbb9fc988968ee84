//! `sort` and `uniq`. Text is compared by its bytes, as with `LC_ALL=C`.

use std::cmp::Ordering;
use std::io::Write as _;

use super::options::{self, KnownOption, ParsedArg, flag, value};
use super::{RefusedCommand, joined, lines};

const SORT: [KnownOption; 5] = [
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
    pub(super) fn parse(words: &[String]) -> Result<Sort, RefusedCommand> {
        let mut sort = Sort::default();
        for (at, given) in options::read(words, &SORT)? {
            match given {
                ParsedArg::Option("numeric-sort", _) => sort.numeric = true,
                ParsedArg::Option("reverse", _) => sort.reverse = true,
                ParsedArg::Option("unique", _) => sort.unique = true,
                ParsedArg::Option("key", text) => sort.keys.push(key(text).ok_or_else(|| {
                    RefusedCommand::new(
                        at,
                        format!("unsupported sort key `{text}`"),
                        "expected a key such as `2` or `2,3nr`",
                    )
                })?),
                ParsedArg::Option(_, text) => match text.as_bytes() {
                    [byte] => sort.separator = Some(*byte),
                    _ => {
                        return Err(RefusedCommand::new(
                            at,
                            "invalid field separator",
                            "expected a single character",
                        ));
                    }
                },
                ParsedArg::Operand(_) => return Err(RefusedCommand::file(at)),
            }
        }
        // Global flags apply only to keys that have no flags of their own.
        let Sort { numeric, reverse, .. } = sort;
        for key in sort.keys.iter_mut().filter(|key| !key.numeric && !key.reverse) {
            (key.numeric, key.reverse) = (numeric, reverse);
        }
        if sort.keys.is_empty() {
            sort.keys.push(SortKey { first: 1, last: None, numeric, reverse });
        }
        Ok(sort)
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let mut lines = lines(input);
        let by_keys = |a: &&[u8], b: &&[u8]| {
            let orders = self.keys.iter().map(|key| self.compare(*key, a, b));
            orders.fold(Ordering::Equal, Ordering::then)
        };
        if self.unique {
            lines.sort_by(by_keys);
            lines.dedup_by(|a, b| by_keys(&&**a, &&**b).is_eq());
        } else {
            let last_resort = |a: &&[u8], b: &&[u8]| reversed(self.reverse, a.cmp(b));
            lines.sort_by(|a, b| by_keys(a, b).then_with(|| last_resort(a, b)));
        }
        joined(lines)
    }

    fn compare(&self, key: SortKey, a: &[u8], b: &[u8]) -> Ordering {
        let (a, b) = (self.part(key, a), self.part(key, b));
        let order = if key.numeric { compare_numbers(a, b) } else { a.cmp(b) };
        reversed(key.reverse, order)
    }

    /// Returns the part of `line` that `key` selects.
    fn part<'l>(&self, key: SortKey, line: &'l [u8]) -> &'l [u8] {
        let begin = self.fields_end(line, key.first - 1);
        let end = key.last.map_or(line.len(), |last| self.fields_end(line, last));
        // An explicit separator is not part of the following field, but leading blanks are.
        let behind = usize::from(self.separator.is_some() && begin > 0 && begin < line.len());
        line.get(begin + behind..end).unwrap_or_default()
    }

    /// Returns the offset at which the first `fields` fields end.
    fn fields_end(&self, line: &[u8], fields: usize) -> usize {
        let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
        let mut at = 0;
        for field in 0..fields {
            let rest = &line[at..];
            at += match self.separator {
                Some(separator) => {
                    let begin = usize::from(field > 0 && !rest.is_empty());
                    let length = rest[begin..].iter().position(|&byte| byte == separator);
                    length.map_or(rest.len(), |length| begin + length)
                }
                None => {
                    let blanks = rest.iter().take_while(|byte| is_blank(byte)).count();
                    blanks + rest[blanks..].iter().take_while(|byte| !is_blank(byte)).count()
                }
            };
        }
        at
    }
}

/// Parses a key such as `2`, `2,3` or `2,2nr`.
fn key(text: &str) -> Option<SortKey> {
    let numbers = text.trim_end_matches(['n', 'r']);
    let letters = &text[numbers.len()..];
    let field = |text: &str| text.parse().ok().filter(|&field: &usize| field > 0);
    let (first, last) = match numbers.split_once(',') {
        Some((first, last)) => (field(first.trim_end_matches(['n', 'r']))?, Some(field(last)?)),
        None => (field(numbers)?, None),
    };
    let opening = numbers.split_once(',').map_or("", |(first, _)| first);
    let has = |letter: char| letters.contains(letter) || opening.contains(letter);
    Some(SortKey { first, last, numeric: has('n'), reverse: has('r') })
}

/// Compares two strings by their leading numbers. A string without a number counts as 0.
fn compare_numbers(a: &[u8], b: &[u8]) -> Ordering {
    let (a, b) = (Decimal::of(a), Decimal::of(b));
    match (a.is_negative, b.is_negative) {
        (false, false) => a.size().cmp(&b.size()),
        (true, true) => b.size().cmp(&a.size()),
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
    fn of(text: &[u8]) -> Decimal<'_> {
        let text = text.trim_ascii_start();
        let unsigned = text.strip_prefix(b"-").unwrap_or(text);
        let digits = |text: &[u8]| text.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (whole, rest) = unsigned.split_at(digits(unsigned));
        let fraction = rest.strip_prefix(b".").unwrap_or_default();
        let fraction = &fraction[..digits(fraction)];
        let zeros = whole.iter().take_while(|&&digit| digit == b'0').count();
        let is_zero = |digits: &[u8]| digits.iter().all(|&digit| digit == b'0');
        let is_negative = unsigned.len() < text.len() && !(is_zero(whole) && is_zero(fraction));
        Decimal { is_negative, whole: &whole[zeros..], fraction }
    }

    /// Returns a sort key based on the absolute value.
    fn size(&self) -> (usize, &[u8], &[u8]) {
        let zeros = self.fraction.iter().rev().take_while(|&&digit| digit == b'0').count();
        (self.whole.len(), self.whole, &self.fraction[..self.fraction.len() - zeros])
    }
}

fn reversed(is_reversed: bool, order: Ordering) -> Ordering {
    if is_reversed { order.reverse() } else { order }
}

const UNIQUE: [KnownOption; 3] = [flag('c', "count"), flag('d', "repeated"), flag('u', "unique")];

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
    pub(super) fn parse(words: &[String]) -> Result<Unique, RefusedCommand> {
        let mut unique = Unique::default();
        for (at, given) in options::read(words, &UNIQUE)? {
            match given {
                ParsedArg::Option("count", _) => unique.count = true,
                ParsedArg::Option("repeated", _) => unique.repeated = true,
                ParsedArg::Option(..) => unique.single = true,
                ParsedArg::Operand(_) => return Err(RefusedCommand::file(at)),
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
