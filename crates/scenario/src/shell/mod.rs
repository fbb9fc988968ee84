//! Programs behind a pipe: what a shell gives the output of `redis-cli` to.
//!
//! `grep`, `head`, `tail`, `wc` and a few more, with their usual options and the output of GNU's programs
//! in a UTF-8 locale, to the byte. They read standard input only, and nothing before it has ended. What is
//! not simulated is refused when a command line is read, never while it runs.

mod columns;
mod ends;
mod grep;
mod options;
mod pattern;
mod sort;
mod translate;

use columns::{Awk, CutFields};
use ends::{HeadOf, Tail, WordCount};
use grep::Grep;
use options::Given;
use sort::{Sort, Unique};
use translate::Translate;

use sim_engine::admin::ExitCode;

/// The programs that there are.
pub const PROGRAMS: [&str; 12] =
    ["grep", "egrep", "fgrep", "head", "tail", "wc", "sort", "uniq", "cut", "tr", "awk", "cat"];

/// A program that reads what the one before it prints.
#[derive(Debug, Clone)]
pub struct Filter {
    words: Vec<String>,
    program: FilterProgram,
}

#[derive(Debug, Clone)]
enum FilterProgram {
    Grep(Box<Grep>),
    Head(HeadOf),
    Tail(Tail),
    Count(WordCount),
    Sort(Sort),
    Unique(Unique),
    Cut(CutFields),
    Translate(Translate),
    Columns(Awk),
    /// `cat`
    Nothing,
}

/// What a program has left behind.
#[derive(Debug, PartialEq, Eq)]
pub struct Ended {
    /// What it has printed.
    pub output: Vec<u8>,
    /// How it has ended.
    pub code: ExitCode,
}

/// A command line that cannot be simulated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedCommand {
    /// The number of the word that is in the way; 0 is the program.
    pub word: usize,
    /// What is wrong.
    pub problem: String,
    /// What stands under the word.
    pub label: String,
}

impl RefusedCommand {
    fn new(word: usize, problem: impl Into<String>, label: impl Into<String>) -> RefusedCommand {
        RefusedCommand { word, problem: problem.into(), label: label.into() }
    }

    /// There are no files for it.
    fn file(word: usize) -> RefusedCommand {
        RefusedCommand::new(word, "behind a pipe no files are read", "this would be a file")
    }
}

/// Two are equal if they were called with the same words.
impl PartialEq for Filter {
    fn eq(&self, other: &Filter) -> bool {
        self.words == other.words
    }
}

impl Eq for Filter {}

impl Filter {
    /// Reads a command line. The first word is the program.
    ///
    /// # Errors
    /// If there is no such program here, or it is called with something that is not simulated.
    pub fn parse(words: Vec<String>) -> Result<Filter, RefusedCommand> {
        let program = match words.first().map_or("", String::as_str) {
            "grep" | "egrep" | "fgrep" => FilterProgram::Grep(Box::new(Grep::parse(&words)?)),
            "head" => FilterProgram::Head(HeadOf::parse(&words)?),
            "tail" => FilterProgram::Tail(Tail::parse(&words)?),
            "wc" => FilterProgram::Count(WordCount::parse(&words)?),
            "sort" => FilterProgram::Sort(Sort::parse(&words)?),
            "uniq" => FilterProgram::Unique(Unique::parse(&words)?),
            "cut" => FilterProgram::Cut(CutFields::parse(&words)?),
            "tr" => FilterProgram::Translate(Translate::parse(&words)?),
            "awk" => FilterProgram::Columns(Awk::parse(&words)?),
            "cat" => {
                let given = options::read(&words, &[])?;
                match given.iter().find(|(_, given)| *given != Given::Operand("-")) {
                    Some((word, _)) => return Err(RefusedCommand::file(*word)),
                    None => FilterProgram::Nothing,
                }
            }
            other => {
                let problem = format!("`{other}` is not simulated behind a pipe");
                return Err(RefusedCommand::new(0, problem, "no such program here"));
            }
        };
        Ok(Filter { words, program })
    }

    /// The words that it was called with. The first one is the program.
    #[must_use]
    pub fn words(&self) -> &[String] {
        &self.words
    }

    /// Lets it read everything and end.
    #[must_use]
    pub fn run(&self, input: &[u8]) -> Ended {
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
            FilterProgram::Nothing => input.to_vec(),
        };
        Ended { output, code: ExitCode(0) }
    }
}

/// The lines of a text, without their ends. The last one need not have one.
fn lines(text: &[u8]) -> Vec<&[u8]> {
    let mut lines: Vec<&[u8]> = text.split(|&byte| byte == b'\n').collect();
    lines.pop_if(|last| last.is_empty());
    lines
}

/// Lines, each with its end.
fn joined<'l>(lines: impl IntoIterator<Item = &'l [u8]>) -> Vec<u8> {
    lines.into_iter().flat_map(|line| line.iter().copied().chain([b'\n'])).collect()
}

#[cfg(test)]
mod tests;
