//! Evaluates `output contains TEXT`.
//!
//! A terminal shows more than replies: it also has prompts, the echo of typed input, redirections
//! and errors. None of these may stand in for a reply. They are recognised in the text, because
//! that is all that a real redis-cli provides.

use std::ops::Range;

use crate::runner::interpreter::ScriptState;
use crate::runner::interpreter::error_match::{ErrorMatch, name_of_error};
use crate::runner::interpreter::truth::Truth;
use crate::runner::interpreter::warnings::Doubt;
use sim_scenario::step::RedisCli;

/// The starts of the lines with which redis-cli reports that it has no regular reply.
const FAILURES: [&str; 5] =
    ["(error) ", "Could not connect to ", "Error: ", "[ERR] Node ", "[ERR] Sorry"];

/// The codes of the errors that can replace the reply to most commands. Other uppercase words, such as
/// `BUMPED`, start regular replies.
const RAW_ERROR_CODES: [&str; 15] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "DENIED",
    "ERR",
    "LOADING",
    "MASTERDOWN",
    "MOVED",
    "NOAUTH",
    "NOPERM",
    "NOREPLICAS",
    "READONLY",
    "TRYAGAIN",
    "WRONGTYPE",
];

/// The origin of [`ScriptState::output`].
#[derive(Debug, Clone)]
pub(super) enum OutputSource {
    /// No command has run, or the last one is still running in the background.
    Missing,
    /// A file, a log or a pod step, whose text is all evidence.
    Text,
    RedisCli(CliOutput),
}

#[derive(Debug, Clone)]
pub(super) struct CliOutput {
    cli: RedisCli,
    has_failed: bool,
    /// The first error that redis-cli wrote to its pipeline.
    piped_error: Option<String>,
    /// True once a step has asked for an error in this output.
    is_error_expected: bool,
}

/// The output of the last command, with its origin.
#[derive(Clone, Copy)]
pub(crate) struct CheckedOutput<'a> {
    pub(super) text: &'a str,
    source: &'a OutputSource,
}

/// The result of searching the output for a text.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Search<'a> {
    Found,
    /// The text names this error, or is one word of it.
    FoundInError(&'a str, ErrorMatch),
    Absent,
    /// The text is absent, but this error took the place of a reply.
    Failed(&'a str),
    NoOutput,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LineKind {
    Reply,
    Error,
    Redirection,
    /// A prompt, and the input that starts at this offset of the output.
    Echo(usize),
}

struct Line {
    place: Range<usize>,
    kind: LineKind,
}

impl<'a> CheckedOutput<'a> {
    pub(crate) fn of_text(text: &'a str) -> CheckedOutput<'a> {
        CheckedOutput { text, source: &OutputSource::Text }
    }

    pub(super) fn contains(self, expected: &str) -> Truth {
        match self.search(expected) {
            Search::Found | Search::FoundInError(..) => Truth::True,
            Search::Absent => Truth::False,
            // A command that replies with OK can only fail to do so through an error.
            Search::Failed(_) if expected == "OK" => Truth::False,
            Search::Failed(_) | Search::NoOutput => Truth::Unanswered,
        }
    }

    /// Returns a reason to distrust a check for `expected` that has passed.
    fn doubt(self, expected: &str) -> Option<Doubt> {
        let error = match self.search(expected) {
            Search::FoundInError(error, ErrorMatch::Word) if !self.expects_error() => error,
            Search::Failed(error) => error,
            // A filter such as `wc -l` prints a result even if its input is missing.
            Search::Found if self.cli().is_some_and(|cli| !cli.filters.is_empty()) => {
                self.unexpected_error()?
            }
            Search::Found | Search::Absent => {
                let cli = self.cli().filter(|cli| cli.typed.is_empty())?;
                return Doubt::about_search(cli.command(), self.text, expected);
            }
            _ => return None,
        };
        Some(Doubt::about_error(error, &format!("expect output contains {}", name_of_error(error))))
    }

    pub(super) fn cli(self) -> Option<&'a RedisCli> {
        let OutputSource::RedisCli(output) = self.source else { return None };
        Some(&output.cli)
    }

    pub(super) fn expects_error(self) -> bool {
        matches!(self.source, OutputSource::RedisCli(output) if output.is_error_expected)
    }

    pub(super) fn search(self, expected: &str) -> Search<'a> {
        let cli = match self.source {
            OutputSource::Missing => return Search::NoOutput,
            OutputSource::Text if self.text.contains(expected) => return Search::Found,
            OutputSource::Text => return Search::Absent,
            OutputSource::RedisCli(output) => &output.cli,
        };

        let lines = self.lines(cli);
        let mut weak_match = None;
        for (start, _) in self.text.match_indices(expected) {
            // A match that spans lines is judged by the last one, so an echo can serve as an anchor.
            let end = start + expected.trim_end().len();
            let index = lines.partition_point(|line| line.place.end < end);
            let Some(line) = lines.get(index) else { continue };
            let line_text = &self.text[line.place.clone()];
            let grade = if start < line.place.start {
                ErrorMatch::Named
            } else {
                ErrorMatch::of(line_text, expected)
            };

            let is_evidence = match line.kind {
                LineKind::Reply => true,
                LineKind::Redirection => grade != ErrorMatch::Accidental,
                // A session's prompt is an address, which contains many short values.
                LineKind::Echo(input) => {
                    start < input && (!cli.is_session() || expected.contains(['>', ':', '(']))
                }
                LineKind::Error => {
                    match grade {
                        ErrorMatch::Named => return Search::FoundInError(line_text, grade),
                        ErrorMatch::Word => weak_match = Some(line_text),
                        ErrorMatch::Accidental => {}
                    }
                    false
                }
            };
            if is_evidence {
                return Search::Found;
            }
        }

        if let Some(error) = weak_match {
            return Search::FoundInError(error, ErrorMatch::Word);
        }
        self.unexpected_error().map_or(Search::Absent, Search::Failed)
    }

    /// Returns redis-cli's first error, unless the script has asked for one.
    pub(super) fn unexpected_error(self) -> Option<&'a str> {
        let OutputSource::RedisCli(output) = self.source else { return None };
        // A `--cluster` command reports each node that is down, and then continues without it.
        let has_succeeded = output.cli.is_cluster_manager() && !output.has_failed;
        if output.is_error_expected || has_succeeded {
            return None;
        }
        let shown = self.lines(&output.cli).into_iter().find(|line| line.kind == LineKind::Error);
        shown.map(|line| &self.text[line.place]).or(output.piped_error.as_deref())
    }

    /// Returns the last line of a `--cluster` command that has failed to change the cluster.
    pub(super) fn failed_operation(self) -> Option<&'a str> {
        let OutputSource::RedisCli(output) = self.source else { return None };
        if !output.has_failed || matches!(output.cli.cluster_command()?, "check" | "info" | "help")
        {
            return None;
        }
        self.text.lines().map(str::trim).rfind(|line| !line.is_empty())
    }

    fn lines(self, cli: &RedisCli) -> Vec<Line> {
        let is_session = cli.is_session();
        let mut inputs = cli.typed.iter().peekable();
        let mut lines = Vec::new();
        let mut start = 0;
        for whole_line in self.text.split_inclusive('\n') {
            let text = whole_line.trim_end_matches(['\r', '\n']);
            let place = start..start + text.len();
            start += whole_line.len();

            let input = inputs.next_if(|input| is_echo(text, &input.text, is_session));
            let kind = match input {
                Some(input) => LineKind::Echo(place.end - input.text.len()),
                None if is_session && text.ends_with("> ") => LineKind::Echo(place.end),
                None if text.starts_with("-> Redirected to ") => LineKind::Redirection,
                None if is_error(text) => LineKind::Error,
                None => LineKind::Reply,
            };
            lines.push(Line { place, kind });
        }
        lines
    }
}

impl ScriptState {
    pub(crate) fn checked_output(&self) -> CheckedOutput<'_> {
        CheckedOutput { text: &self.output, source: &self.output_source }
    }

    /// Discards the last output, because a new command or pod step begins.
    pub(super) fn begin_output(&mut self, source: OutputSource) {
        self.output.clear();
        self.output_source = source;
    }

    /// Stores the output of a redis-cli that has exited. `piped` is the input of its pipeline.
    pub fn set_cli_output(&mut self, cli: RedisCli, shown: String, piped: &str, exit_code: u8) {
        let piped_error = piped.lines().find(|line| is_error(line)).map(str::to_owned);
        self.output = shown;
        self.output_source = OutputSource::RedisCli(CliOutput {
            cli,
            has_failed: exit_code != 0,
            piped_error,
            is_error_expected: false,
        });
    }

    /// Notes that a check for `expected` has passed.
    pub(super) fn accept_output(&mut self, expected: &str) {
        self.warn(self.checked_output().doubt(expected));

        let found_error =
            matches!(self.checked_output().search(expected), Search::FoundInError(..));
        if found_error && let OutputSource::RedisCli(output) = &mut self.output_source {
            output.is_error_expected = true;
        }
    }
}

fn is_echo(line: &str, input: &str, is_session: bool) -> bool {
    let Some(prompt) = line.strip_suffix(input) else { return false };
    // There is no prompt if redis-cli reads an argument, or if its output is piped.
    if prompt.is_empty() {
        return true;
    }
    if is_session { prompt.ends_with("> ") } else { prompt.ends_with(' ') }
}

/// Returns true if a line of redis-cli's output is an error. Raw output, as for INFO or a pipe, has
/// only the error code to show this.
fn is_error(line: &str) -> bool {
    if FAILURES.iter().any(|start| line.starts_with(start)) {
        return true;
    }
    line.split_once(' ').is_some_and(|(word, _)| RAW_ERROR_CODES.contains(&word))
}
