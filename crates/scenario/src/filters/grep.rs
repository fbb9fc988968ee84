//! `grep`, matching the behaviour of GNU grep in a UTF-8 locale.

use std::io::Write as _;

use regex_automata::meta::Regex;
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, MatchKind};

use super::options::{self, KnownOption, NUMBER, OptionValue, ParsedArg, flag, number, value};
use super::pattern::{self, Syntax};
use super::{FilterOutput, FilterParseError, lines};
use sim_engine::redis_cli::ExitCode;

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
    KnownOption { letter: ' ', name: "color", value_kind: OptionValue::AttachedValue },
];

/// The memory limit for a compiled pattern.
const PATTERN_BYTES_MAX: usize = 10 << 20;

/// A parsed `grep` command.
#[derive(Debug, Clone)]
pub(super) struct Grep {
    /// Finds the start of the leftmost match.
    leftmost: Regex,
    /// Finds the longest match at a given start, as POSIX requires.
    longest: Regex,
    options: GrepOptions,
}

/// The matching and output options of `grep`.
#[derive(Debug, Clone, Default)]
struct GrepOptions {
    syntax: Syntax,
    ignore_case: bool,
    whole_words: bool,
    whole_lines: bool,
    invert: bool,
    count: bool,
    only_matching: bool,
    quiet: bool,
    line_numbers: bool,
    max_count: Option<usize>,
    before: Option<usize>,
    after: Option<usize>,
}

impl Grep {
    /// Parses a command line that starts with `grep`, `egrep` or `fgrep`.
    pub(super) fn parse(words: &[String]) -> Result<Grep, FilterParseError> {
        let syntax = match words[0].as_str() {
            "egrep" => Syntax::Extended,
            "fgrep" => Syntax::Fixed,
            _ => Syntax::Basic,
        };

        let mut options = GrepOptions { syntax, ..GrepOptions::default() };
        let mut patterns = Vec::new();
        let mut operands = Vec::new();
        for (index, arg) in options::read(words, &OPTIONS)? {
            match arg {
                ParsedArg::Option("regexp", pattern) => patterns.push((index, pattern)),
                ParsedArg::Option("color", "always") => {
                    let problem = "coloured output is not supported in a pipeline";
                    return Err(FilterParseError::new(index, problem, "remove this option"));
                }
                ParsedArg::Option(name, value) => options.set(index, name, value)?,
                ParsedArg::Operand(word) => operands.push((index, word)),
            }
        }

        // Without `-e`, the first operand is the pattern. Any other operand would be a file.
        if patterns.is_empty() {
            if operands.is_empty() {
                let label = "expected a pattern after the options";
                return Err(FilterParseError::at_program("`grep` needs a pattern", label));
            }
            patterns.push(operands.remove(0));
        }
        if let Some((index, _)) = operands.first() {
            return Err(FilterParseError::file_operand(*index));
        }

        Grep::compile(&patterns, options)
    }

    /// Combines the patterns into one expression. Each comes with its index in the command line.
    fn compile(patterns: &[(usize, &str)], options: GrepOptions) -> Result<Grep, FilterParseError> {
        let mut alternatives = Vec::new();
        for &(index, pattern) in patterns {
            let translated = translate_checked(pattern, options.syntax).map_err(|label| {
                FilterParseError::new(index, "invalid or unsupported pattern", label)
            })?;
            alternatives.push(translated);
        }

        let mut combined = alternatives.join("|");
        if options.whole_lines {
            combined = format!("^(?:{combined})$");
        } else if options.whole_words {
            combined = format!(r"\b{{start-half}}(?:{combined})\b{{end-half}}");
        }
        if options.ignore_case {
            combined = format!("(?i:{combined})");
        }

        // POSIX matching is leftmost-longest: one regex finds the start, and the other the end.
        let too_large = |_| FilterParseError::at_program("the combined patterns are too large", "");
        let leftmost = regex(&combined, MatchKind::LeftmostFirst).map_err(too_large)?;
        let longest = regex(&combined, MatchKind::All).map_err(too_large)?;
        Ok(Grep { leftmost, longest, options })
    }

    /// Filters the input. The exit code is 1 if no line was selected.
    pub(super) fn run(&self, input: &[u8]) -> FilterOutput {
        let options = &self.options;
        let lines = lines(input);
        let mut printer = GrepOutput { options, out: Vec::new(), shown_until: 0 };
        let mut selected = 0;
        let mut context_left = 0;

        for (index, line) in lines.iter().enumerate() {
            let is_at_limit = options.max_count.is_some_and(|max| selected >= max);
            let is_selected = !is_at_limit && self.leftmost.is_match(*line) != options.invert;
            if is_selected {
                selected += 1;
                if options.quiet {
                    break;
                }
                printer.leading_context(&lines, index);
                self.print_selected(&mut printer, index, line);
                context_left = options.after.unwrap_or(0);
            } else if context_left > 0 {
                // Like GNU grep, print trailing context even after the `-m` limit is reached.
                context_left -= 1;
                printer.context(index, line);
            } else if is_at_limit {
                break;
            }
        }

        let output = if options.quiet {
            Vec::new()
        } else if options.count {
            format!("{selected}\n").into_bytes()
        } else {
            printer.out
        };
        FilterOutput { output, code: ExitCode(u8::from(selected == 0)) }
    }

    /// Prints a selected line or, with `-o`, each match in it.
    fn print_selected(&self, printer: &mut GrepOutput<'_>, index: usize, line: &[u8]) {
        if !self.options.only_matching {
            printer.line(index, b':', line);
            return;
        }

        // The line counts as shown even if it has no match to print.
        printer.shown_until = index + 1;
        if self.options.invert {
            return;
        }

        let mut offset = 0;
        while offset <= line.len() {
            // POSIX requires the longest of the leftmost matches, which takes a second search.
            let Some(leftmost) = self.leftmost.find(Input::new(line).range(offset..)) else {
                break;
            };
            let start = leftmost.start();
            let anchored = Input::new(line).range(start..).anchored(Anchored::Yes);
            let end = self.longest.find(anchored).map_or(start, |longest| longest.end());

            if end > start {
                printer.line(index, b':', &line[start..end]);
                offset = end;
            } else {
                // Step over an empty match.
                offset = start + 1;
            }
        }
    }
}

impl GrepOptions {
    /// Applies an option, given by its long name. `index` is its position in the command line.
    fn set(&mut self, index: usize, name: &str, value: &str) -> Result<(), FilterParseError> {
        match name {
            "extended-regexp" => self.syntax = Syntax::Extended,
            "fixed-strings" => self.syntax = Syntax::Fixed,
            "basic-regexp" => self.syntax = Syntax::Basic,
            "ignore-case" => self.ignore_case = true,
            "invert-match" => self.invert = true,
            "word-regexp" => self.whole_words = true,
            "line-regexp" => self.whole_lines = true,
            "count" => self.count = true,
            "only-matching" => self.only_matching = true,
            "quiet" | "silent" => self.quiet = true,
            "line-number" => self.line_numbers = true,
            "max-count" => self.max_count = Some(number(index, value)?),
            "after-context" => self.after = Some(number(index, value)?),
            "before-context" => self.before = Some(number(index, value)?),
            "context" | NUMBER => {
                self.before = Some(number(index, value)?);
                self.after = self.before;
            }
            // The other options have no effect in a pipeline.
            _ => {}
        }
        Ok(())
    }
}

struct GrepOutput<'a> {
    options: &'a GrepOptions,
    out: Vec<u8>,
    /// The index just past the last input line that was printed.
    shown_until: usize,
}

impl GrepOutput<'_> {
    /// Prints the context before a match, preceded by `--` if it is not adjacent to the previous
    /// output.
    fn leading_context(&mut self, lines: &[&[u8]], at: usize) {
        let first = at.saturating_sub(self.options.before.unwrap_or(0)).max(self.shown_until);
        let has_context = self.options.before.is_some() || self.options.after.is_some();
        if has_context && self.shown_until > 0 && first > self.shown_until {
            self.out.extend(b"--\n");
        }
        for (at, line) in lines.iter().enumerate().take(at).skip(first) {
            self.context(at, line);
        }
    }

    fn context(&mut self, at: usize, line: &[u8]) {
        self.shown_until = at + 1;
        if !self.options.only_matching {
            self.line(at, b'-', line);
        }
    }

    fn line(&mut self, at: usize, mark: u8, line: &[u8]) {
        self.shown_until = at + 1;
        if self.options.line_numbers {
            // Writing to a `Vec` cannot fail.
            let _ = write!(self.out, "{}{}", at + 1, char::from(mark));
        }
        self.out.extend(line);
        self.out.push(b'\n');
    }
}

/// Translates a pattern to a group, and checks that it compiles on its own.
fn translate_checked(pattern: &str, syntax: Syntax) -> Result<String, &'static str> {
    let group = format!("(?:{})", pattern::translate(pattern, syntax)?);
    regex(&group, MatchKind::All).map_err(|_| "the pattern is malformed or too large")?;
    Ok(group)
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
