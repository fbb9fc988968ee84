//! `cut`, and the subset of `awk` that prints columns.

use std::ops::RangeInclusive;

use regex_automata::meta::Regex;

use super::options::{self, KnownOption, ParsedArg, flag, value};
use super::pattern::{self, Syntax};
use super::{FilterParseError, joined, lines};

const CUT_OPTIONS: [KnownOption; 5] = [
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
    /// The selected ranges, which start at 1.
    ranges: Vec<RangeInclusive<usize>>,
    only_delimited: bool,
}

impl CutFields {
    pub(super) fn parse(words: &[String]) -> Result<CutFields, FilterParseError> {
        let mut delimiter = b'\t';
        let mut only_delimited = false;
        let mut selects_fields = false;
        let mut ranges = None;
        for (index, arg) in options::read(words, &CUT_OPTIONS)? {
            match arg {
                ParsedArg::Option("delimiter", text) => {
                    delimiter = options::single_byte(index, text, "delimiter")?;
                }
                ParsedArg::Option("only-delimited", _) => only_delimited = true,
                // The remaining options select fields, characters or bytes.
                ParsedArg::Option(name, list) => {
                    ranges = Some(parse_ranges(index, list)?);
                    selects_fields = name == "fields";
                }
                ParsedArg::Operand(_) => return Err(FilterParseError::file_operand(index)),
            }
        }

        let Some(ranges) = ranges else {
            let problem = "`cut` needs a list of fields or characters";
            return Err(FilterParseError::at_program(problem, "expected `-f` or `-c`"));
        };
        Ok(CutFields { delimiter: selects_fields.then_some(delimiter), ranges, only_delimited })
    }

    pub(super) fn run(&self, input: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        for line in lines(input) {
            match self.delimiter {
                None => out.extend(self.select(line.iter())),
                Some(delimiter) if line.contains(&delimiter) => {
                    let fields = line.split(|&byte| byte == delimiter);
                    let selected: Vec<&[u8]> = self.select(fields).collect();
                    out.extend(selected.join(&delimiter));
                }
                // A line without the delimiter is printed whole, unless `-s` is given.
                Some(_) if self.only_delimited => continue,
                Some(_) => out.extend(line),
            }
            out.push(b'\n');
        }
        out
    }

    /// Keeps the bytes or fields whose positions are selected.
    fn select<T>(&self, items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        items
            .zip(1..)
            .filter(|(_, position)| self.ranges.iter().any(|range| range.contains(position)))
            .map(|(item, _)| item)
    }
}

/// Parses a comma-separated list of ranges such as `1`, `1-3`, `2-` or `-3`.
fn parse_ranges(index: usize, text: &str) -> Result<Vec<RangeInclusive<usize>>, FilterParseError> {
    let ranges: Option<Vec<_>> = text.split(',').map(parse_range).collect();
    ranges.ok_or_else(|| {
        let label = "expected numbers or ranges, starting at 1";
        FilterParseError::new(index, format!("invalid list `{text}`"), label)
    })
}

fn parse_range(text: &str) -> Option<RangeInclusive<usize>> {
    if text.is_empty() || text == "-" {
        return None;
    }
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first = if first.is_empty() { 1 } else { first.parse().ok()? };
    let last = if last.is_empty() { usize::MAX } else { last.parse().ok()? };
    if first == 0 || first > last { None } else { Some(first..=last) }
}

const AWK_OPTIONS: [KnownOption; 1] = [value('F', "field-separator")];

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
    pub(super) fn parse(words: &[String]) -> Result<Awk, FilterParseError> {
        let mut separator = None;
        let mut program = None;
        for (index, arg) in options::read(words, &AWK_OPTIONS)? {
            match arg {
                // `-F` is the only option.
                ParsedArg::Option(_, text) => separator = parse_separator(index, text)?,
                ParsedArg::Operand(text) if program.is_none() => program = Some((index, text)),
                ParsedArg::Operand(_) => return Err(FilterParseError::file_operand(index)),
            }
        }

        let Some((index, text)) = program else {
            let label = "expected a program such as `'{print $1}'`";
            return Err(FilterParseError::at_program("`awk` needs a program", label));
        };
        let Some((lines, columns)) = parse_program(text) else {
            let label = "expected `{print $1, $2}`, optionally after `/PATTERN/`";
            return Err(FilterParseError::new(index, "unsupported awk program", label));
        };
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

        let selected = self.columns.iter().map(|column| match column {
            FieldRef::Whole => line,
            FieldRef::Number(number) => fields.get(number - 1).copied().unwrap_or_default(),
            // On a line without fields, `$NF` is `$0`.
            FieldRef::Last => fields.last().copied().unwrap_or(line),
        });
        selected.collect::<Vec<_>>().join(&b' ')
    }
}

/// Parses `/PATTERN/ {print $1, $NF}`. Either part may be omitted.
fn parse_program(text: &str) -> Option<(Option<Regex>, Vec<FieldRef>)> {
    let text = text.trim();
    let Some(after_slash) = text.strip_prefix('/') else {
        return Some((None, parse_action(text)?));
    };

    let (pattern, action) = after_slash.split_once('/')?;
    let pattern = pattern::translate(pattern, Syntax::Extended).ok()?;
    let regex = Regex::new(&pattern).ok()?;
    let columns = match action.trim() {
        "" => vec![FieldRef::Whole],
        action => parse_action(action)?,
    };
    Some((Some(regex), columns))
}

/// Parses `{print}` or `{print $1, $NF}`.
fn parse_action(text: &str) -> Option<Vec<FieldRef>> {
    let statement = text.strip_prefix('{')?.strip_suffix('}')?;
    let arguments = statement.trim().trim_end_matches([';', ' ']).strip_prefix("print")?;
    if arguments.trim().is_empty() {
        return Some(vec![FieldRef::Whole]);
    }
    arguments.split(',').map(parse_field).collect()
}

fn parse_field(text: &str) -> Option<FieldRef> {
    match text.trim().strip_prefix('$')? {
        "NF" => Some(FieldRef::Last),
        digits => match digits.parse().ok()? {
            0 => Some(FieldRef::Whole),
            number => Some(FieldRef::Number(number)),
        },
    }
}

/// Parses the value of `awk -F`. A space selects the default, which is any run of blanks.
fn parse_separator(index: usize, text: &str) -> Result<Option<u8>, FilterParseError> {
    match text.as_bytes() {
        b" " => Ok(None),
        [byte] if !byte.is_ascii_alphabetic() && *byte != b'\\' => Ok(Some(*byte)),
        _ => {
            let label = "expected a single character";
            Err(FilterParseError::new(index, "invalid field separator", label))
        }
    }
}
