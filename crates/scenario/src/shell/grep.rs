//! `grep`, matching the behaviour of GNU grep in a UTF-8 locale.

use std::io::Write as _;

use regex_automata::meta::Regex;
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, MatchKind};

use super::options::{self, KnownOption, NUMBER, OptionValue, ParsedArg, flag, number, value};
use super::pattern::{self, Syntax};
use super::{FilterOutput, RefusedCommand, lines};
use sim_engine::admin::ExitCode;

const OPTIONS: [KnownOption; 23] = [
    value('e', "regexp"),
    flag('E', "extended-regexp"),
    flag('F', "fixed-strings"),
    flag('G', "basic-regexp"),
    flag('i', "ignore-case"),
    flag('v', "invert-match"),
    flag('w', "word-regexp"),
    flag('x', "line-regexp"),
    flag('c', "count"),
    flag('o', "only-matching"),
    flag('q', "quiet"),
    flag(' ', "silent"),
    value('m', "max-count"),
    flag('n', "line-number"),
    value('A', "after-context"),
    value('B', "before-context"),
    value('C', "context"),
    flag(' ', NUMBER),
    // These options are accepted but have no effect, since there are no files and no terminal.
    flag('h', "no-filename"),
    flag('s', "no-messages"),
    flag('a', "text"),
    flag(' ', "line-buffered"),
    KnownOption { letter: ' ', name: "color", takes: OptionValue::AttachedValue },
];

/// The memory limit for a compiled pattern.
const PATTERN_BYTES_MAX: usize = 10 << 20;

/// A parsed `grep` command.
#[derive(Debug, Clone)]
pub(super) struct Grep {
    /// Finds the start of the leftmost match.
    first: Regex,
    /// Finds the longest match at a given start, as POSIX requires.
    longest: Regex,
    style: Style,
}

/// The matching and output options of `grep`.
#[derive(Debug, Clone, Default)]
struct Style {
    syntax: Syntax,
    ignore_case: bool,
    words: bool,
    whole_lines: bool,
    invert: bool,
    count: bool,
    only_matching: bool,
    quiet: bool,
    numbers: bool,
    max_count: Option<usize>,
    before: Option<usize>,
    after: Option<usize>,
}

impl Grep {
    /// Parses a command line that starts with `grep`, `egrep` or `fgrep`.
    pub(super) fn parse(words: &[String]) -> Result<Grep, RefusedCommand> {
        let syntax = match words[0].as_str() {
            "egrep" => Syntax::Extended,
            "fgrep" => Syntax::Fixed,
            _ => Syntax::Basic,
        };
        let mut style = Style { syntax, ..Style::default() };
        let (mut patterns, mut operands) = (Vec::new(), Vec::new());
        for (at, given) in options::read(words, &OPTIONS)? {
            match given {
                ParsedArg::Option("regexp", pattern) => patterns.push((at, pattern)),
                ParsedArg::Option("color", "always") => {
                    let problem = "coloured output is not supported in a pipeline";
                    return Err(RefusedCommand::new(at, problem, "remove this option"));
                }
                ParsedArg::Option(name, value) => style.set(at, name, value)?,
                ParsedArg::Operand(word) => operands.push((at, word)),
            }
        }
        if patterns.is_empty() {
            if operands.is_empty() {
                return Err(RefusedCommand::new(
                    0,
                    "`grep` needs a pattern",
                    "expected a pattern after the options",
                ));
            }
            patterns.push(operands.remove(0));
        }
        if let Some((at, _)) = operands.first() {
            return Err(RefusedCommand::file(*at));
        }
        let mut either = Vec::new();
        for &(at, pattern) in &patterns {
            let translated = pattern::translate(pattern, style.syntax);
            let wrong =
                |problem: &str| RefusedCommand::new(at, "invalid or unsupported pattern", problem);
            let translated = format!("(?:{})", translated.map_err(wrong)?);
            regex(&translated, MatchKind::All)
                .map_err(|_| wrong("the pattern is malformed or too large"))?;
            either.push(translated);
        }
        let mut all = either.join("|");
        if style.whole_lines {
            all = format!("^(?:{all})$");
        } else if style.words {
            all = format!(r"\b{{start-half}}(?:{all})\b{{end-half}}");
        }
        if style.ignore_case {
            all = format!("(?i:{all})");
        }
        let too_large = |_| RefusedCommand::new(0, "the combined patterns are too large", "");
        let first = regex(&all, MatchKind::LeftmostFirst).map_err(too_large)?;
        let longest = regex(&all, MatchKind::All).map_err(too_large)?;
        Ok(Grep { first, longest, style })
    }

    pub(super) fn run(&self, input: &[u8]) -> FilterOutput {
        let style = &self.style;
        let mut page = GrepOutput { style, out: Vec::new(), shown: 0 };
        let lines = lines(input);
        let (mut selected, mut pending) = (0, 0);
        for (at, line) in lines.iter().enumerate() {
            let is_selected = self.first.is_match(*line) != style.invert;
            if style.max_count.is_some_and(|most| selected >= most) {
                // Like GNU grep, keep printing trailing context after the `-m` limit is reached.
                if pending == 0 {
                    break;
                }
            } else if is_selected {
                selected += 1;
                if style.quiet {
                    break;
                }
                page.before(&lines, at);
                self.show(&mut page, at, line);
                pending = style.after.unwrap_or(0);
                continue;
            }
            if pending > 0 {
                pending -= 1;
                page.context(at, line);
            }
        }
        let output = match (style.quiet, style.count) {
            (true, _) => Vec::new(),
            (false, true) => format!("{selected}\n").into_bytes(),
            (false, false) => page.out,
        };
        FilterOutput { output, code: ExitCode(u8::from(selected == 0)) }
    }

    fn show(&self, page: &mut GrepOutput<'_>, at: usize, line: &[u8]) {
        if !self.style.only_matching {
            page.line(at, b':', line);
            return;
        }
        page.shown = at + 1;
        let mut from = 0;
        while !self.style.invert
            && let Some(begin) = self.first.find(Input::new(line).range(from..))
        {
            let begin = begin.start();
            let rest = Input::new(line).range(begin..).anchored(Anchored::Yes);
            let end = self.longest.find(rest).map_or(begin, |found| found.end());
            if end > begin {
                page.line(at, b':', &line[begin..end]);
            }
            from = end.max(begin + 1);
            if from > line.len() {
                break;
            }
        }
    }
}

impl Style {
    fn set(&mut self, at: usize, name: &str, value: &str) -> Result<(), RefusedCommand> {
        let lines = || number(at, value).map(Some);
        match name {
            "extended-regexp" => self.syntax = Syntax::Extended,
            "fixed-strings" => self.syntax = Syntax::Fixed,
            "basic-regexp" => self.syntax = Syntax::Basic,
            "ignore-case" => self.ignore_case = true,
            "invert-match" => self.invert = true,
            "word-regexp" => self.words = true,
            "line-regexp" => self.whole_lines = true,
            "count" => self.count = true,
            "only-matching" => self.only_matching = true,
            "quiet" | "silent" => self.quiet = true,
            "line-number" => self.numbers = true,
            "max-count" => self.max_count = lines()?,
            "after-context" => self.after = lines()?,
            "before-context" => self.before = lines()?,
            "context" | NUMBER => (self.before, self.after) = (lines()?, lines()?),
            _ => {}
        }
        Ok(())
    }
}

struct GrepOutput<'a> {
    style: &'a Style,
    out: Vec<u8>,
    /// The index just past the last input line that was printed.
    shown: usize,
}

impl GrepOutput<'_> {
    /// Prints the context before a match, preceded by `--` if it is not adjacent to the previous
    /// output.
    fn before(&mut self, lines: &[&[u8]], at: usize) {
        let first = at.saturating_sub(self.style.before.unwrap_or(0)).max(self.shown);
        let has_context = self.style.before.is_some() || self.style.after.is_some();
        if has_context && self.shown > 0 && first > self.shown {
            self.out.extend(b"--\n");
        }
        for (at, line) in lines.iter().enumerate().take(at).skip(first) {
            self.context(at, line);
        }
    }

    fn context(&mut self, at: usize, line: &[u8]) {
        self.shown = at + 1;
        if !self.style.only_matching {
            self.line(at, b'-', line);
        }
    }

    fn line(&mut self, at: usize, mark: u8, line: &[u8]) {
        self.shown = at + 1;
        if self.style.numbers {
            // Writing to a `Vec` cannot fail.
            let _ = write!(self.out, "{}{}", at + 1, char::from(mark));
        }
        self.out.extend(line);
        self.out.push(b'\n');
    }
}

fn regex(pattern: &str, kind: MatchKind) -> Result<Regex, Box<regex_automata::meta::BuildError>> {
    let config = Regex::config()
        .match_kind(kind)
        .utf8_empty(false)
        .nfa_size_limit(Some(PATTERN_BYTES_MAX))
        .onepass_size_limit(Some(PATTERN_BYTES_MAX));
    let syntax = syntax::Config::new().utf8(false);
    Regex::builder().configure(config).syntax(syntax).build(pattern).map_err(Box::new)
}
