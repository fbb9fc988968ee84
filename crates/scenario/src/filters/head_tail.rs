//! `head`, `tail` and `wc`.

use super::FilterParseError;
use super::options::{self, KnownOption, NUMBER, ParsedArg, flag, number, value};

const HEAD_TAIL_OPTIONS: [KnownOption; 5] = [
    value('n', "lines"),
    value('c', "bytes"),
    flag('q', "quiet"),
    flag(' ', "silent"),
    flag(' ', NUMBER),
];

/// The default number of lines for `head` and `tail`.
const DEFAULT_LINES: usize = 10;

/// The count argument of `head` or `tail`, in lines or bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct HeadTailCount {
    count: usize,
    in_bytes: bool,
    /// Whether the count has a sign: `head -n -5` omits the last five lines, and `tail -n +5`
    /// starts at the fifth.
    is_signed: bool,
}

/// A parsed `head` command.
#[derive(Debug, Clone, Copy)]
pub(super) struct HeadFilter(HeadTailCount);

/// A parsed `tail` command.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tail(HeadTailCount);

impl HeadFilter {
    pub(super) fn parse(words: &[String]) -> Result<HeadFilter, FilterParseError> {
        let count = parse_count(words, '-')?;
        Ok(HeadFilter(count))
    }

    pub(super) fn run(self, input: &[u8]) -> Vec<u8> {
        let HeadTailCount { count, in_bytes, is_signed } = self.0;
        let all = total(input, in_bytes);
        let count = if is_signed { all.saturating_sub(count) } else { count };
        input[..offset(input, in_bytes, count)].to_vec()
    }
}

impl Tail {
    pub(super) fn parse(words: &[String]) -> Result<Tail, FilterParseError> {
        let is_follow = |word: &String| matches!(word.as_str(), "-f" | "-F" | "--follow");
        if let Some(at) = words.iter().position(is_follow) {
            return Err(FilterParseError::new(
                at,
                "`tail` cannot follow its input",
                "the input of a pipeline is already complete",
            ));
        }
        Ok(Tail(parse_count(words, '+')?))
    }

    pub(super) fn run(self, input: &[u8]) -> Vec<u8> {
        let HeadTailCount { count, in_bytes, is_signed } = self.0;
        let before = if is_signed {
            count.saturating_sub(1)
        } else {
            total(input, in_bytes).saturating_sub(count)
        };
        input[offset(input, in_bytes, before)..].to_vec()
    }
}

fn parse_count(words: &[String], sign: char) -> Result<HeadTailCount, FilterParseError> {
    let mut count = HeadTailCount { count: DEFAULT_LINES, in_bytes: false, is_signed: false };
    for (at, given) in options::read(words, &HEAD_TAIL_OPTIONS)? {
        let (text, in_bytes) = match given {
            ParsedArg::Option("lines" | NUMBER, text) => (text, false),
            ParsedArg::Option("bytes", text) => (text, true),
            ParsedArg::Option(..) => continue,
            // The obsolete form `tail +5`.
            ParsedArg::Operand(word) if sign == '+' && word.starts_with('+') => (word, false),
            ParsedArg::Operand(_) => return Err(FilterParseError::file_operand(at)),
        };
        let is_signed = text.starts_with(sign);
        let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
        count = HeadTailCount { count: number(at, digits)?, in_bytes, is_signed };
    }
    Ok(count)
}

fn total(input: &[u8], in_bytes: bool) -> usize {
    if in_bytes { input.len() } else { super::lines(input).len() }
}

/// Returns the byte offset after the first `count` lines or bytes.
fn offset(input: &[u8], in_bytes: bool, count: usize) -> usize {
    if in_bytes || count == 0 {
        return count.min(input.len());
    }
    let mut ends = input.iter().enumerate().filter(|(_, byte)| **byte == b'\n');
    ends.nth(count - 1).map_or(input.len(), |(end, _)| end + 1)
}

const COUNTS: [KnownOption; 5] = [
    flag('l', "lines"),
    flag('w', "words"),
    flag('m', "chars"),
    flag('c', "bytes"),
    flag('L', "max-line-length"),
];

/// The column width when `wc` prints more than one count.
const COLUMN_WIDTH: usize = 7;

/// A parsed `wc` command, with a flag for each entry of `COUNTS`.
#[derive(Debug, Clone)]
pub(super) struct WordCount([bool; COUNTS.len()]);

impl WordCount {
    pub(super) fn parse(words: &[String]) -> Result<WordCount, FilterParseError> {
        let mut counts = [false; COUNTS.len()];
        for (at, given) in options::read(words, &COUNTS)? {
            match given {
                ParsedArg::Option(name, _) => {
                    for (counted, known) in counts.iter_mut().zip(&COUNTS) {
                        *counted |= known.name == name;
                    }
                }
                ParsedArg::Operand(_) => return Err(FilterParseError::file_operand(at)),
            }
        }

        if !counts.contains(&true) {
            counts = COUNTS.map(|option| matches!(option.name, "lines" | "words" | "bytes"));
        }
        Ok(WordCount(counts))
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(input);
        let totals = [
            input.iter().filter(|&&byte| byte == b'\n').count(),
            text.split_whitespace().count(),
            text.chars().count(),
            input.len(),
            text.lines().map(|line| line.chars().count()).max().unwrap_or(0),
        ];
        let wanted =
            totals.iter().zip(self.0).filter_map(|(total, wanted)| wanted.then_some(total));
        let wanted: Vec<&usize> = wanted.collect();
        let width = if wanted.len() == 1 { 0 } else { COLUMN_WIDTH };
        let columns: Vec<String> =
            wanted.into_iter().map(|total| format!("{total:width$}")).collect();
        format!("{}\n", columns.join(" ")).into_bytes()
    }
}
