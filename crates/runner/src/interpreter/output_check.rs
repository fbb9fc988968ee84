//! Evaluates `output contains TEXT`.
//!
//! A terminal shows more than replies: it also has prompts, the echo of typed input, redirections
//! and errors. None of these may stand in for a reply. They are recognised in the text, because
//! that is all that a real redis-cli provides.

use std::ops::Range;

use crate::interpreter::error_match::{ErrorMatch, has_other_code, name_of_error};
use crate::interpreter::truth::Truth;
use crate::interpreter::warnings::PendingWarning;
use crate::interpreter::{ScriptState, printed_errors};
use sim_scenario::step::{InputLine, RedisCli};

/// The origin of [`ScriptState::output`].
#[derive(Debug, Clone)]
pub(super) enum OutputSource {
    /// No command has run, or the last one is still running in the background.
    Missing,
    /// A file, a log or a pod step, whose text is all evidence.
    Text,
    RedisCli(Box<CliOutput>),
}

#[derive(Debug, Clone)]
pub(super) struct CliOutput {
    cli: RedisCli,
    has_failed: bool,
    /// The first error that redis-cli wrote to its pipeline.
    piped_error: Option<String>,
    /// The reason why a `--cluster` command has changed no node, or has given up.
    manager_error: Option<String>,
    /// True once a step has asked for an error in this output.
    is_error_expected: bool,
    /// The output for each node, if a command ran on several.
    pub(super) per_node: Vec<StoredOutput>,
}

/// The output of one redis-cli.
#[derive(Debug, Clone)]
pub(super) struct StoredOutput {
    pub(super) text: String,
    pub(super) source: OutputSource,
}

impl StoredOutput {
    /// `piped` is the input of the command's pipeline.
    pub(super) fn new(cli: RedisCli, shown: String, piped: &str, exit_code: u8) -> StoredOutput {
        let piped_error = piped.lines().find_map(|line| {
            let place = printed_errors::find(line).into_iter().next()?;
            Some(line[place].to_owned())
        });
        let unfiltered = if piped.is_empty() { &shown } else { piped };
        let manager_error =
            printed_errors::cluster_manager_error(&cli, unfiltered, exit_code).map(str::to_owned);
        let source = OutputSource::RedisCli(Box::new(CliOutput {
            cli,
            manager_error,
            has_failed: exit_code != 0,
            piped_error,
            is_error_expected: false,
            per_node: Vec::new(),
        }));
        StoredOutput { text: shown, source }
    }

    pub(super) fn as_checked(&self) -> CheckedOutput<'_> {
        CheckedOutput { text: &self.text, source: &self.source }
    }
}

/// The output of the last command, with its origin.
#[derive(Clone, Copy)]
pub(crate) struct CheckedOutput<'a> {
    pub(super) text: &'a str,
    source: &'a OutputSource,
}

/// The result of searching the output for a text.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum OutputSearchResult<'a> {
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

/// A line of the output, or a part of one that mixes errors with other replies.
struct OutputLine {
    range: Range<usize>,
    kind: LineKind,
}

impl<'a> CheckedOutput<'a> {
    pub(crate) fn from_text(text: &'a str) -> CheckedOutput<'a> {
        CheckedOutput { text, source: &OutputSource::Text }
    }

    pub(super) fn contains(self, expected: &str) -> Truth {
        match self.search(expected) {
            OutputSearchResult::Found | OutputSearchResult::FoundInError(..) => Truth::True,
            OutputSearchResult::Absent => Truth::False,
            // A command that replies with OK can only fail to do so through an error.
            OutputSearchResult::Failed(_) if expected == "OK" => Truth::False,
            OutputSearchResult::Failed(_)
                if self.errors().all(|error| has_other_code(error, expected)) =>
            {
                Truth::False
            }
            OutputSearchResult::Failed(_) | OutputSearchResult::NoOutput => Truth::Unknown,
        }
    }

    /// Returns a reason to distrust a check for `expected` that has passed.
    fn warning(self, expected: &str) -> Option<PendingWarning> {
        let error = match self.search(expected) {
            OutputSearchResult::FoundInError(error, ErrorMatch::SingleWord)
                if !self.expects_error() =>
            {
                error
            }
            OutputSearchResult::Failed(error) => error,
            // A filter such as `wc -l` prints a result even if its input is missing.
            OutputSearchResult::Found if self.cli().is_some_and(|cli| !cli.filters.is_empty()) => {
                let Some(error) = self.unexpected_error() else {
                    return self.match_warning(expected);
                };
                error
            }
            OutputSearchResult::Found => {
                return self.search_warning(expected).or_else(|| self.match_warning(expected));
            }
            OutputSearchResult::Absent => return self.search_warning(expected),
            _ => return None,
        };
        Some(PendingWarning::error_reply(
            error,
            &format!("expect output contains {}", name_of_error(error)),
        ))
    }

    fn search_warning(self, expected: &str) -> Option<PendingWarning> {
        let cli = self.cli().filter(|cli| cli.stdin.is_empty())?;
        PendingWarning::weak_search(cli.command(), self.text, expected)
    }

    /// Returns a warning if only some nodes have printed the text, or only as part of a word.
    fn match_warning(self, expected: &str) -> Option<PendingWarning> {
        let OutputSource::RedisCli(output) = self.source else {
            return PendingWarning::fragment_match(self.text, expected);
        };

        // The text may also come from a later `log` step.
        if output.per_node.iter().any(|node| node.text.contains(expected)) {
            return output.per_node.iter().map(StoredOutput::as_checked).find_map(
                |node| match node.search(expected) {
                    OutputSearchResult::Found => node.match_warning(expected),
                    _ if output.is_error_expected && node.unexpected_error().is_some() => None,
                    _ => Some(PendingWarning::wrong_node(node.cli()?, expected)),
                },
            );
        }

        let lines = self.lines(&output.cli).into_iter();
        let printed = lines.filter(|line| !matches!(line.kind, LineKind::Echo(_)));
        let printed: Vec<&str> = printed.map(|line| &self.text[line.range]).collect();
        PendingWarning::fragment_match(&printed.join("\n"), expected)
    }

    pub(super) fn cli(self) -> Option<&'a RedisCli> {
        let OutputSource::RedisCli(output) = self.source else { return None };
        Some(&output.cli)
    }

    pub(super) fn expects_error(self) -> bool {
        matches!(self.source, OutputSource::RedisCli(output) if output.is_error_expected)
    }

    pub(super) fn search(self, expected: &str) -> OutputSearchResult<'a> {
        let cli = match self.source {
            OutputSource::Missing => return OutputSearchResult::NoOutput,
            OutputSource::Text if self.text.contains(expected) => return OutputSearchResult::Found,
            OutputSource::Text => return OutputSearchResult::Absent,
            OutputSource::RedisCli(output) => &output.cli,
        };

        let lines = self.lines(cli);
        let mut weak_match = None;
        for (start, _) in self.text.match_indices(expected) {
            // A match that spans lines is judged by the last one, so an echo can serve as an anchor.
            let end = start + expected.trim_end().len();
            let index = lines.partition_point(|line| line.range.end < end);
            let Some(line) = lines.get(index) else { continue };
            let line_text = &self.text[line.range.clone()];
            let error_match = if start < line.range.start {
                ErrorMatch::Explicit
            } else {
                ErrorMatch::of(line_text, expected)
            };

            let is_evidence = match line.kind {
                LineKind::Reply => true,
                LineKind::Redirection => error_match != ErrorMatch::Accidental,
                // A session's prompt is an address, which contains many short values.
                LineKind::Echo(input) => {
                    start < input && (!cli.is_session() || expected.contains(['>', ':', '(']))
                }
                LineKind::Error => {
                    match error_match {
                        ErrorMatch::Explicit => {
                            return OutputSearchResult::FoundInError(line_text, error_match);
                        }
                        ErrorMatch::SingleWord => weak_match = Some(line_text),
                        ErrorMatch::Accidental => {}
                    }
                    false
                }
            };
            if is_evidence {
                return OutputSearchResult::Found;
            }
        }

        if let Some(error) = weak_match {
            return OutputSearchResult::FoundInError(error, ErrorMatch::SingleWord);
        }
        self.unexpected_error().map_or(OutputSearchResult::Absent, OutputSearchResult::Failed)
    }

    /// Returns redis-cli's first error, unless the script has asked for one.
    pub(super) fn unexpected_error(self) -> Option<&'a str> {
        let OutputSource::RedisCli(output) = self.source else { return None };
        // A `--cluster` command reports each node that is down, and then continues without it.
        let has_succeeded = output.cli.is_cluster_manager() && !output.has_failed;
        if output.is_error_expected || has_succeeded {
            return None;
        }
        self.errors().next()
    }

    /// Returns true if redis-cli has printed an error, or has given up on a `--cluster` command.
    pub(crate) fn has_failed(self) -> bool {
        let OutputSource::RedisCli(output) = self.source else { return false };
        if output.cli.is_cluster_manager() {
            output.has_failed
        } else {
            self.errors().next().is_some()
        }
    }

    /// Returns the reason why a `--cluster` command has changed no node, or has given up.
    pub(super) fn manager_error(self) -> Option<&'a str> {
        let OutputSource::RedisCli(output) = self.source else { return None };
        output.manager_error.as_deref()
    }

    pub(super) fn first_error(self) -> Option<&'a str> {
        self.errors().next()
    }

    /// Returns the last line of a redis-cli that has exited with an error instead of sending its
    /// commands, as it does for an unknown option.
    pub(super) fn usage_error(self) -> Option<&'a str> {
        let OutputSource::RedisCli(output) = self.source else { return None };
        let has_commands = !output.cli.command().is_empty() || !output.cli.stdin.is_empty();
        let last_line = self.text.lines().rfind(|line| !line.trim().is_empty());
        last_line.filter(|_| output.has_failed && has_commands)
    }

    /// Returns the errors that redis-cli has shown, and then the first one that it has piped.
    fn errors(self) -> impl Iterator<Item = &'a str> {
        let mut errors = Vec::new();
        if let OutputSource::RedisCli(output) = self.source {
            let lines = self.lines(&output.cli).into_iter();
            let shown = lines.filter(|line| line.kind == LineKind::Error);
            errors.extend(shown.map(|line| &self.text[line.range]));
            errors.extend(output.piped_error.as_deref());
        }
        errors.into_iter()
    }

    /// Returns each line that was typed into a session, with the first error of its reply.
    pub(super) fn input_lines(self) -> Vec<(&'a InputLine, Option<&'a str>)> {
        // The output of a pipeline comes after all input, so it belongs to no single line.
        let Some(cli) = self.cli().filter(|cli| cli.is_session() && cli.filters.is_empty()) else {
            return Vec::new();
        };

        let mut inputs = cli.stdin.iter();
        let mut typed: Vec<(&InputLine, Option<&str>)> = Vec::new();
        for line in self.lines(cli) {
            if matches!(line.kind, LineKind::Echo(_)) {
                typed.extend(inputs.next().map(|input| (input, None)));
            } else if line.kind == LineKind::Error
                && let Some((_, error)) = typed.last_mut()
            {
                error.get_or_insert(&self.text[line.range]);
            }
        }
        typed
    }

    fn lines(self, cli: &RedisCli) -> Vec<OutputLine> {
        let is_session = cli.is_session();
        let mut inputs = cli.stdin.iter().peekable();
        let mut lines = Vec::new();
        let mut start = 0;
        for whole_line in self.text.split_inclusive('\n') {
            let text = whole_line.trim_end_matches(['\r', '\n']);
            let range = start..start + text.len();
            start += whole_line.len();

            let input = inputs.next_if(|input| is_echo(text, &input.text, is_session));
            let kind = match input {
                Some(input) => LineKind::Echo(range.end - input.text.len()),
                None if is_session && text.ends_with("> ") => LineKind::Echo(range.end),
                None if text.starts_with("-> Redirected to ") => LineKind::Redirection,
                None => {
                    lines.extend(split_at_errors(text, range.start));
                    continue;
                }
            };
            lines.push(OutputLine { range, kind });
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
        let StoredOutput { text, source } = StoredOutput::new(cli, shown, piped, exit_code);
        self.output = text;
        self.output_source = source;
    }

    /// Notes that a check for `expected` has passed.
    pub(super) fn accept_output(&mut self, expected: &str) {
        self.warn(self.checked_output().warning(expected));

        let found_error =
            matches!(self.checked_output().search(expected), OutputSearchResult::FoundInError(..));
        if found_error && let OutputSource::RedisCli(output) = &mut self.output_source {
            output.is_error_expected = true;
        }
    }
}

/// Splits a line that starts at `offset` of the output into errors and regular replies.
fn split_at_errors(text: &str, offset: usize) -> Vec<OutputLine> {
    let mut parts = Vec::new();
    let mut start = offset;
    for error in printed_errors::find(text) {
        let range = offset + error.start..offset + error.end;
        parts.push(OutputLine { range: start..range.start, kind: LineKind::Reply });
        start = range.end;
        parts.push(OutputLine { range, kind: LineKind::Error });
    }
    parts.push(OutputLine { range: start..offset + text.len(), kind: LineKind::Reply });
    parts
}

fn is_echo(line: &str, input: &str, is_session: bool) -> bool {
    let Some(prompt) = line.strip_suffix(input) else { return false };
    // There is no prompt if redis-cli reads an argument, or if its output is piped.
    if prompt.is_empty() {
        return true;
    }
    if is_session { prompt.ends_with("> ") } else { prompt.ends_with(' ') }
}
