//! `cut`, and the subset of `awk` that prints columns.

use regex_automata::meta::Regex;

use super::options::{self, KnownOption, ParsedArg, flag, value};
use super::pattern::{self, Syntax};
use super::{RefusedCommand, joined, lines};

const CUT: [KnownOption; 5] = [
    value('d', "delimiter"),
    value('f', "fields"),
    value('c', "characters"),
    value('b', "bytes"),
    flag('s', "only-delimited"),
];

/// A parsed `cut` command.
#[derive(Debug, Clone)]
pub(super) struct CutFields {
    /// The field delimiter, or `None` to select bytes.
    delimiter: Option<u8>,
    /// The selected ranges, which are inclusive and start at 1.
    ranges: Vec<(usize, usize)>,
    only_delimited: bool,
}

impl CutFields {
    pub(super) fn parse(words: &[String]) -> Result<CutFields, RefusedCommand> {
        let (mut delimiter, mut only_delimited) = (b'\t', false);
        let mut list = None;
        for (at, given) in options::read(words, &CUT)? {
            match given {
                ParsedArg::Option("delimiter", text) => match text.as_bytes() {
                    [byte] => delimiter = *byte,
                    _ => {
                        return Err(RefusedCommand::new(
                            at,
                            "invalid delimiter",
                            "expected a single character",
                        ));
                    }
                },
                ParsedArg::Option("only-delimited", _) => only_delimited = true,
                ParsedArg::Option(name, text) => list = Some((ranges(at, text)?, name == "fields")),
                ParsedArg::Operand(_) => return Err(RefusedCommand::file(at)),
            }
        }
        let Some((ranges, is_fields)) = list else {
            return Err(RefusedCommand::new(
                0,
                "`cut` needs a list of fields or characters",
                "expected `-f` or `-c`",
            ));
        };
        Ok(CutFields { delimiter: is_fields.then_some(delimiter), ranges, only_delimited })
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let is_wanted = |number: usize| {
            self.ranges.iter().any(|&(first, last)| (first..=last).contains(&number))
        };
        let mut out = Vec::new();
        for line in lines(input) {
            match self.delimiter {
                None => {
                    let wanted = (1..).zip(line).filter(|(number, _)| is_wanted(*number));
                    out.extend(wanted.map(|(_, byte)| *byte));
                }
                Some(delimiter) if !line.contains(&delimiter) => {
                    if self.only_delimited {
                        continue;
                    }
                    out.extend(line);
                }
                Some(delimiter) => {
                    let fields = (1..).zip(line.split(|&byte| byte == delimiter));
                    let wanted = fields.filter(|(number, _)| is_wanted(*number));
                    let wanted: Vec<&[u8]> = wanted.map(|(_, field)| field).collect();
                    out.extend(wanted.join(&delimiter));
                }
            }
            out.push(b'\n');
        }
        out
    }
}

/// Parses a comma-separated list of ranges such as `1`, `1-3`, `2-` or `-3`.
fn ranges(at: usize, text: &str) -> Result<Vec<(usize, usize)>, RefusedCommand> {
    let end = |text: &str, open: usize| match text {
        "" => Some(open),
        text => text.parse().ok().filter(|&number| number > 0),
    };
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let range = (end(first, 1)?, end(last, usize::MAX)?);
        (!part.is_empty() && part != "-" && range.0 <= range.1).then_some(range)
    };
    let ranges: Option<Vec<_>> = text.split(',').map(range).collect();
    ranges.ok_or_else(|| {
        RefusedCommand::new(
            at,
            format!("invalid list `{text}`"),
            "expected numbers or ranges, starting at 1",
        )
    })
}

const AWK: [KnownOption; 1] = [value('F', "field-separator")];

/// A parsed `awk` program of the form `/PATTERN/ {print $1, $2}`.
#[derive(Debug, Clone)]
pub(super) struct Awk {
    /// The pattern that selects lines, if any.
    lines: Option<Regex>,
    /// The field separator, or `None` for whitespace.
    separator: Option<u8>,
    columns: Vec<FieldRef>,
}

#[derive(Debug, Clone, Copy)]
enum FieldRef {
    Whole,
    Number(usize),
    Last,
}

impl Awk {
    pub(super) fn parse(words: &[String]) -> Result<Awk, RefusedCommand> {
        let (mut separator, mut program) = (None, None);
        for (at, given) in options::read(words, &AWK)? {
            match given {
                ParsedArg::Option(_, text) => match text.as_bytes() {
                    b" " => separator = None,
                    [byte] if !byte.is_ascii_alphabetic() && *byte != b'\\' => {
                        separator = Some(*byte);
                    }
                    _ => {
                        return Err(RefusedCommand::new(
                            at,
                            "invalid field separator",
                            "expected a single character",
                        ));
                    }
                },
                ParsedArg::Operand(text) if program.is_none() => program = Some((at, text)),
                ParsedArg::Operand(_) => return Err(RefusedCommand::file(at)),
            }
        }
        let Some((at, text)) = program else {
            return Err(RefusedCommand::new(
                0,
                "`awk` needs a program",
                "expected a program such as `'{print $1}'`",
            ));
        };
        let (lines, columns) = read_program(text).ok_or_else(|| {
            let label = "expected `{print $1, $2}`, optionally after `/PATTERN/`";
            RefusedCommand::new(at, "unsupported awk program", label)
        })?;
        Ok(Awk { lines, separator, columns })
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let all = lines(input).into_iter();
        let wanted =
            all.filter(|line| self.lines.as_ref().is_none_or(|lines| lines.is_match(*line)));
        let printed: Vec<Vec<u8>> = wanted.map(|line| self.columns(line)).collect();
        joined(printed.iter().map(Vec::as_slice))
    }

    fn columns(&self, line: &[u8]) -> Vec<u8> {
        let fields: Vec<&[u8]> = match self.separator {
            _ if line.is_empty() => Vec::new(),
            Some(separator) => line.split(|&byte| byte == separator).collect(),
            None => {
                let parts = line.split(|byte| matches!(byte, b' ' | b'\t'));
                parts.filter(|part| !part.is_empty()).collect()
            }
        };
        let column = |column: &FieldRef| match column {
            FieldRef::Whole => line,
            FieldRef::Number(number) => fields.get(number - 1).copied().unwrap_or_default(),
            // On a line without fields, `$NF` is `$0`.
            FieldRef::Last => fields.last().copied().unwrap_or(line),
        };
        self.columns.iter().map(column).collect::<Vec<_>>().join(&b' ')
    }
}

/// Parses `/PATTERN/ {print $1, $NF}`. Either part may be omitted.
fn read_program(text: &str) -> Option<(Option<Regex>, Vec<FieldRef>)> {
    let mut rest = text.trim();
    let mut lines = None;
    if let Some(behind) = rest.strip_prefix('/') {
        let (pattern, behind) = behind.split_once('/')?;
        let pattern = pattern::translate(pattern, Syntax::Extended).ok()?;
        lines = Some(Regex::new(&pattern).ok()?);
        rest = behind.trim();
    }
    if rest.is_empty() {
        return lines.is_some().then_some((lines, vec![FieldRef::Whole]));
    }
    let inner = rest.strip_prefix('{')?.strip_suffix('}')?;
    let printed = inner.trim().trim_end_matches([';', ' ']).strip_prefix("print")?;
    if printed.trim().is_empty() {
        return Some((lines, vec![FieldRef::Whole]));
    }
    let column = |text: &str| match text.trim().strip_prefix('$')? {
        "0" => Some(FieldRef::Whole),
        "NF" => Some(FieldRef::Last),
        number => number.parse().ok().map(FieldRef::Number),
    };
    let columns: Option<Vec<FieldRef>> = printed.split(',').map(column).collect();
    columns.map(|columns| (lines, columns))
}
