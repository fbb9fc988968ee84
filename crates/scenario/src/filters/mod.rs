//! Simulates the programs that redis-cli output can be piped to, such as `grep`, `head` and `wc`.
//!
//! The common options are supported, and the output is byte-for-byte identical to that of the GNU
//! tools in a UTF-8 locale. The programs only read from standard input, and they do not run until
//! all input is available. Unsupported usage is rejected when the step is parsed, never at run
//! time.

mod columns;
mod grep;
mod head_tail;
mod options;
mod pattern;
mod sort;
mod translate;

use columns::{Awk, CutFields};
use grep::Grep;
use head_tail::{HeadFilter, Tail, WordCount};
use options::ParsedArg;
use sort::{Sort, Unique};
use translate::Translate;

use sim_engine::redis_cli::ExitCode;

/// The supported programs.
pub(crate) const PROGRAMS: [&str; 12] =
    ["grep", "egrep", "fgrep", "head", "tail", "wc", "sort", "uniq", "cut", "tr", "awk", "cat"];

/// The problem of a program that is given a file name.
pub(crate) const FILE_OPERAND: &str = "piped programs cannot read files";

/// A program in a pipeline.
#[derive(Debug, Clone)]
pub struct Filter {
    words: Vec<String>,
    program: FilterProgram,
}

#[derive(Debug, Clone)]
enum FilterProgram {
    Grep(Box<Grep>),
    Head(HeadFilter),
    Tail(Tail),
    Count(WordCount),
    Sort(Sort),
    Unique(Unique),
    Cut(CutFields),
    Translate(Translate),
    Columns(Awk),
    Cat,
}

/// The output and exit code of a program.
#[derive(Debug, PartialEq, Eq)]
pub struct FilterOutput {
    pub output: Vec<u8>,
    pub code: ExitCode,
}

/// The error for a command line that is invalid or not supported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FilterParseError {
    /// The index of the offending word, where 0 is the program name.
    pub(crate) word: usize,
    pub(crate) problem: String,
    /// The label to show under the word.
    pub(crate) label: String,
}

impl FilterParseError {
    fn new(word: usize, problem: impl Into<String>, label: impl Into<String>) -> FilterParseError {
        FilterParseError { word, problem: problem.into(), label: label.into() }
    }

    /// Returns an error that points at the program name.
    fn at_program(problem: impl Into<String>, label: impl Into<String>) -> FilterParseError {
        FilterParseError::new(0, problem, label)
    }

    /// Returns the error for a file operand.
    fn file_operand(word: usize) -> FilterParseError {
        FilterParseError::new(word, FILE_OPERAND, "unexpected file name")
    }
}

/// Filters are compared by their command lines.
impl PartialEq for Filter {
    fn eq(&self, other: &Filter) -> bool {
        self.words == other.words
    }
}

impl Eq for Filter {}

impl Filter {
    /// Parses a command line whose first word is the program name.
    ///
    /// # Errors
    /// Fails if the program or one of its arguments is not supported.
    pub(crate) fn parse(words: Vec<String>) -> Result<Filter, FilterParseError> {
        let program = match words.first().map_or("", String::as_str) {
            "grep" | "egrep" | "fgrep" => FilterProgram::Grep(Box::new(Grep::parse(&words)?)),
            "head" => FilterProgram::Head(HeadFilter::parse(&words)?),
            "tail" => FilterProgram::Tail(Tail::parse(&words)?),
            "wc" => FilterProgram::Count(WordCount::parse(&words)?),
            "sort" => FilterProgram::Sort(Sort::parse(&words)?),
            "uniq" => FilterProgram::Unique(Unique::parse(&words)?),
            "cut" => FilterProgram::Cut(CutFields::parse(&words)?),
            "tr" => FilterProgram::Translate(Translate::parse(&words)?),
            "awk" => FilterProgram::Columns(Awk::parse(&words)?),
            "cat" => {
                // The only supported operand is `-`, the standard input.
                let args = options::read(&words, &[])?;
                match args.iter().find(|(_, arg)| *arg != ParsedArg::Operand("-")) {
                    Some((index, _)) => return Err(FilterParseError::file_operand(*index)),
                    None => FilterProgram::Cat,
                }
            }
            other => {
                let problem = format!("unsupported program `{other}` in a pipeline");
                return Err(FilterParseError::at_program(problem, "not simulated"));
            }
        };
        Ok(Filter { words, program })
    }

    /// Returns the command line, starting with the program name.
    #[must_use]
    pub(crate) fn words(&self) -> &[String] {
        &self.words
    }

    /// Runs the program on the complete input.
    #[must_use]
    pub fn run(&self, input: &[u8]) -> FilterOutput {
        let output = match &self.program {
            FilterProgram::Grep(grep) => return grep.run(input),
            FilterProgram::Head(head) => head.run(input),
            FilterProgram::Tail(tail) => tail.run(input),
            FilterProgram::Count(count) => count.run(input),
            FilterProgram::Sort(sort) => sort.run(input),
            FilterProgram::Unique(unique) => unique.run(input),
            FilterProgram::Cut(cut) => cut.run(input),
            FilterProgram::Translate(translate) => translate.run(input),
            FilterProgram::Columns(columns) => columns.run(input),
            FilterProgram::Cat => input.to_vec(),
        };
        FilterOutput { output, code: ExitCode(0) }
    }
}

/// Splits `text` into lines without their newlines. The final newline is optional.
fn lines(text: &[u8]) -> Vec<&[u8]> {
    let mut lines: Vec<&[u8]> = text.split(|&byte| byte == b'\n').collect();
    lines.pop_if(|last| last.is_empty());
    lines
}

/// Joins lines, ending each with a newline.
fn joined<'l>(lines: impl IntoIterator<Item = &'l [u8]>) -> Vec<u8> {
    lines.into_iter().flat_map(|line| line.iter().chain(b"\n")).copied().collect()
}

#[cfg(test)]
mod tests;
