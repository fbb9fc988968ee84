//! Script steps: the [`Step`] type, its parser and its writer.
//!
//! A step is plain data. Its first word, the verb, selects a parser from the `VERBS` table, and
//! each family of steps has its own submodule.
//!
//! # Adding a step
//!
//! 1. **Parser.** Add a variant to [`Step`], a parse function in the submodule of its family, and a
//!    row in `VERBS`. If the step accepts `after` or `for`, allow that in `step/timing.rs`.
//!    Alternative phrasings go in `phrases/steps.rs`. Give the step its kind in `step/kind.rs`.
//! 2. **Writer.** In `step/text/mod.rs`, write the step as a line that parses back to the same step.
//!    Tools use the writer to save generated scenarios.
//! 3. **Validation.** In `ScriptCheck::check_immediate` (`plan/validate`), reject uses of the step
//!    that are certain to fail.
//! 4. **Interpreter.** Execute the step in `crates/runner/src/interpreter`.
//! 5. **Tools.** If the step names nodes, renumber them in `crates/fuzz/src/shrink/renumber.rs`.
//!    If real servers cannot run it, refuse it in `virtual_time/preflight.rs` and
//!    `wall_clock/unsupported.rs` in `crates/servers/src`.
//! 6. **Tests and manual.** Add the step to the round-trip test in `step/text/tests`, and document
//!    it in `docs/steps.md`, `docs/conditions.md` or `docs/runbooks.md`.
//!
//! The compiler will flag missing match arms in the kinds, the writer, the validator, the interpreter
//! and the shrinker. Check those two files and predicates such as `Step::is_assertion` by hand, because
//! they use wildcard arms.
//!
//! A step that only combines existing faults needs no variant: parse it to `Step::Faults`. A new
//! kind of fault needs its own variant and a `Backend` method, like `Step::Upgrade`, because `Fault`
//! is an exhaustive enum of the stable API. "Add a fault" in `docs/internals/extending.md` lists the
//! other places to check.

mod ambiguous;
mod arguments;
mod build;
mod client;
mod command;
mod configure;
mod conjunction;
mod count;
pub mod detached;
mod direct;
mod faults;
mod hosts;
mod kind;
mod launch;
mod likely_mistakes;
mod name;
mod network;
mod pattern;
pub mod phrases;
mod pods;
mod process;
mod redis_cli;
mod sequence;
mod statement;
mod text;
mod timing;
mod wait;
mod wording;
mod workload;

pub use crate::pasted::programs::is_container_tool;
pub use crate::pasted::prompt::redis_prompt;
pub use crate::pasted::trib_option_hint;
pub use crate::step::ambiguous::{AmbiguousWrite, reparse};
pub use crate::step::build::TimedStep;
pub use crate::step::command::{CatFile, CliRunMode, Command, InputLine, RedisCli, TerminalInput};
pub use crate::step::count::NodeCount;
pub use crate::step::direct::address_options;
pub use crate::step::hosts::NamedHosts;
pub use crate::step::kind::{Operation, StepKind};
pub use crate::step::name::{LetValue, Selector, ShardRole, slot_or_key};
pub use crate::step::pattern::Pattern;
pub(crate) use crate::step::pods::parse_default_options;
pub use crate::step::pods::{
    BackOff, Budget, PodAction, PodCount, PodOptions, PodStep, Probe, ProbeCheck, ProbeKind,
    Readiness, is_kubectl_flag, split_pod_name,
};
pub use crate::step::process::{ContainerRules, ProcessAction, Supervisor};
pub(crate) use crate::step::sequence::LineSplitter;
pub use crate::step::sequence::Sequence;
pub use crate::step::text::{Renaming, UnwritableStep, quote_word, schedule_lines};
pub use crate::step::wording::normalise_with_names;
pub use crate::step::workload::{WorkloadAssertion, WorkloadOperand};
pub use crate::words::words_from_verb;
pub(crate) use ambiguous::AmbiguousComparison;
pub(crate) use direct::is_routed;
pub(crate) use hosts::{has_key, node_in_prompt};
pub(crate) use likely_mistakes::WrittenStep;
pub(crate) use redis_cli::check_name;
pub(crate) use statement::Statement;
pub(crate) use text::{format_input, time_prefixes};
pub(crate) use wording::normalise_line;
pub(crate) use wording::{clean_line, clean_prompted_line, with_canonical_phrases};

use std::net::SocketAddr;

use crate::condition::Condition;
use crate::diagnostic::Diagnostic;
use crate::node_directory::NodeDirectory;
use crate::pasted::hints::{hint_for, program_hint};
use crate::pasted::pipeline::{CommentSyntax, Pipeline};
use crate::pasted::programs::{
    TERMINAL_COMMANDS, has_no_cluster_effect, is_print_only, is_redis_command,
};
use crate::query::ClientQuery;
use crate::suggest;
use crate::units::SpanRange;
use crate::words::{Cursor, Line, Remarks, Word, offset_in};
use sim_core::{Span, Time, Version, Wall};
use sim_engine::{DeathKind, Fault, Invariant, NodeNo};
use sim_node::config_file::ConfigEdit;

/// A step of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Runs a program such as redis-cli in the simulated terminal.
    Command(Command),
    /// Starts, stops or signals the servers of these nodes.
    Process(ProcessAction, Vec<NodeNo>),
    /// Shuts a node down cleanly and restarts it at another address.
    RestartAt(NodeNo, SocketAddr),
    /// Replaces Kubernetes pods, and waits until they are ready or the step has stalled.
    Pods(PodStep),
    /// Waits until all pod steps that `after` has scheduled have ended.
    WaitForPods,
    /// Injects or removes faults, all at the same instant.
    Faults(Vec<Fault>),
    /// Applies a time-varying fault pattern, such as a flapping link.
    Pattern(Pattern),
    /// Advances virtual time by a random duration from this range.
    Wait(SpanRange),
    /// Waits until the condition holds, with an optional timeout.
    WaitUntil(Condition, Option<Span>),
    /// Waits until the background redis-cli exits, with an optional timeout.
    WaitForCli(Option<Span>),
    /// Fails the run unless the condition holds.
    Expect(Condition),
    /// Fails the run if the condition stops holding before the script ends. The script continues.
    ExpectAlways(Condition),
    /// Sends a command, and fails the run if the reply is an error.
    Send(ClientQuery),
    /// Sends a command and asserts on the reply.
    ExpectReply(ClientQuery),
    /// Repeats a command until the reply passes the assertion, with an optional timeout.
    WaitReply(ClientQuery, Option<Span>),
    /// Starts long-lived subscribers that collect messages.
    Subscribe(ClientQuery),
    /// Fails the run unless all subscribers have received this text.
    ExpectMessage(String),
    /// Waits until all subscribers have received this text, with an optional timeout.
    WaitMessage(String, Option<Span>),
    StartWorkload(String),
    /// Stops a workload and reports which of its writes survived.
    StopWorkload(String),
    /// Asserts on a workload counter.
    ExpectWorkload(String, WorkloadAssertion),
    /// Fails the run if any of these invariants has been violated so far.
    ExpectInvariants(Vec<Invariant>),
    /// Upgrades these nodes. The new version takes effect the next time they start.
    Upgrade(Vec<NodeNo>, Version),
    /// Edits the redis.conf of these nodes. The change takes effect the next time they start.
    Configure(Vec<NodeNo>, ConfigEdit),
    /// Binds a name to a node, a number or a node ID.
    Let(String, LetValue),
    /// Prints the lines that these nodes have logged since the previous `log` step.
    Log(Vec<NodeNo>),
    /// Prints a comment.
    Note(String),
    /// Pauses a lesson and asks the user a question.
    AskQuestion,
}

impl Step {
    /// Returns the nodes that this step moves, with their new addresses.
    pub fn moves(&self) -> impl Iterator<Item = (NodeNo, SocketAddr)> + '_ {
        let (restarted, faults) = match self {
            Step::RestartAt(node, to) => (Some((*node, *to)), &[][..]),
            Step::Faults(faults) => (None, faults.as_slice()),
            _ => (None, &[][..]),
        };
        let moved = faults.iter().filter_map(|fault| match fault {
            Fault::Move(node, to) => Some((*node, *to)),
            _ => None,
        });
        restarted.into_iter().chain(moved)
    }

    /// Returns the faults that this step injects. Restarts and reboots are excluded, because they
    /// consist of several faults in sequence.
    pub fn faults(&self) -> Vec<Fault> {
        match self {
            Step::Process(action, nodes) => {
                nodes.iter().filter_map(|&node| action.fault(node)).collect()
            }
            Step::Faults(faults) => faults.clone(),
            _ => Vec::new(),
        }
    }

    /// Returns the condition of an `expect` or `wait until` step that sends no command.
    #[must_use]
    pub fn condition(&self) -> Option<&Condition> {
        match self {
            Step::Expect(condition) | Step::WaitUntil(condition, _) => Some(condition),
            _ => None,
        }
    }

    /// Returns true if the step refers to a workload.
    #[must_use]
    pub fn is_about_workload(&self) -> bool {
        matches!(self, Step::StartWorkload(_) | Step::StopWorkload(_) | Step::ExpectWorkload(..))
    }

    /// Returns the length of a `wait`, unless it is random.
    #[must_use]
    pub fn fixed_wait(&self) -> Option<Span> {
        match self {
            Step::Wait(range) if range.low == range.high => Some(range.low),
            _ => None,
        }
    }

    /// Returns the `within` of a wait.
    #[must_use]
    pub fn deadline(&self) -> Option<Span> {
        match *self {
            Step::WaitUntil(_, within)
            | Step::WaitReply(_, within)
            | Step::WaitMessage(_, within)
            | Step::WaitForCli(within) => within,
            _ => None,
        }
    }

    /// Returns true if the step is an assertion, a wait for a condition, or `ask`.
    #[must_use]
    pub fn is_assertion(&self) -> bool {
        let is_expected = matches!(
            self,
            Step::Expect(_)
                | Step::ExpectAlways(_)
                | Step::ExpectReply(_)
                | Step::ExpectMessage(_)
                | Step::ExpectWorkload(..)
                | Step::ExpectInvariants(_)
                | Step::AskQuestion
        );
        is_expected
            || matches!(self, Step::WaitUntil(..) | Step::WaitReply(..) | Step::WaitMessage(..))
    }
}

/// A parsed line of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "nearly every entry is a step")]
pub enum Entry {
    Step {
        /// The time given by `at TIME`.
        at: Option<Time>,
        /// The delay given by `after DURATION`. The script continues in the meantime.
        after: Option<Span>,
        /// How long the fault lasts or the expectation must hold, from `for DURATION`.
        duration: Option<Span>,
        /// The offset in the line at which the step starts, after any `at` and `after`.
        start_offset: usize,
        step: Step,
    },
    /// A `> ` line, which is input for the previous step's program.
    Input(String),
}

/// Parses the words that follow a verb.
type VerbParser = fn(&mut Cursor<'_>, &Word) -> Result<Step, Diagnostic>;

/// The parser for each step verb. A valid redis-cli command line is read by [`Statement`] instead.
const VERBS: [(&str, VerbParser); 56] = [
    ("redis-cli", launch::reject),
    ("on", direct::on_node),
    ("abort", launch::reject),
    ("in", launch::reject),
    ("beside", launch::reject),
    ("interactive:", launch::reject),
    ("redis-server", command::redis_server),
    ("cat", command::show_file),
    ("vi", command::show_file),
    ("mkdir", command::no_op),
    ("cd", command::no_op),
    ("export", command::export),
    ("start", process::parse),
    ("stop", process::parse),
    ("kill", process::parse),
    ("segfault", process::parse),
    ("restart", process::restart),
    ("pause", process::parse),
    ("resume", process::parse),
    ("power-off", process::power_off),
    ("reboot", process::parse),
    ("delete", pods::delete),
    ("drain", pods::drain),
    ("rolling", pods::rolling_restart),
    ("crash", |cursor, _| faults::parse_crash_at(cursor, DeathKind::Kill)),
    ("disarm", |cursor, _| network::parse_node_faults(cursor, Fault::Disarm)),
    ("slow", faults::parse_slow_disk),
    ("lose", faults::parse_lose),
    ("tear", faults::parse_tear),
    ("snapshot", |cursor, _| network::parse_node_faults(cursor, Fault::Snapshot)),
    ("restore", |cursor, _| network::parse_node_faults(cursor, Fault::Restore)),
    ("move", faults::parse_move),
    ("upgrade", faults::parse_upgrade),
    ("configure", configure::parse),
    ("clock", network::clock),
    ("partition", network::partition),
    ("cut", network::cut),
    ("heal", network::heal),
    ("random", pattern::parse),
    ("delay", network::delay),
    ("drop", network::drop),
    ("hold", faults::parse_hold),
    ("release", faults::parse_release),
    ("flap", faults::parse_flap),
    ("swizzle", faults::parse_swizzle),
    ("wait", wait::wait),
    ("expect", wait::expect),
    ("send", client::send),
    ("listen", client::listen),
    ("let", name::parse),
    ("log", |cursor, _| process::nodes_or_all(cursor).map(Step::Log)),
    ("note", note),
    ("#", note),
    ("ask", |_, _| Ok(Step::AskQuestion)),
    ("at", reject_nested_at),
    ("after", reject_nested_at),
];

/// Returns the words that a step can start with.
pub fn verbs() -> impl Iterator<Item = &'static str> {
    VERBS.iter().map(|(verb, _)| *verb)
}

fn is_verb(word: &str) -> bool {
    verbs().any(|verb| verb == word)
}

/// Returns true if `word` has a meaning in steps, so that it cannot be the name of a node.
pub(crate) fn is_reserved_word(word: &str) -> bool {
    /// The words that can stand where a node does, apart from those in phrases.
    const KEYWORDS: &str = "all any rest clients zone host workload it them and or then not via \
        times slot slots key output invariant invariants listeners always every pod disk localhost";
    let word = word.to_ascii_lowercase();
    verbs().chain(KEYWORDS.split(' ')).chain(pods::OPTIONS.split(' ')).any(|known| known == word)
        || is_redis_command(&word)
        || is_container_tool(&word)
        || hint_for(&word).is_some()
        || has_no_cluster_effect(&word)
        || phrases::is_keyword(&word)
}

/// The parts of a scenario that are needed to parse its steps.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    pub roster: &'a NodeDirectory,
    pub start: Wall,
}

/// Parses a line of a script.
///
/// # Errors
/// Fails if the line is not a valid step or input line.
pub fn parse(line: &Line, context: Context<'_>) -> Result<Entry, Diagnostic> {
    let (entry, _) = Statement::of(line.clone(), context.roster, None)?.parse(context)?;
    Ok(entry)
}

/// Parses a line that is neither a redis-cli command line nor a command of a container tool.
fn parse_native(line: &Line, context: Context<'_>) -> Result<(Entry, Remarks), Diagnostic> {
    if let Some(newline) = line.text.find(['\n', '\r']) {
        let span = line.source_span(newline..newline + 1);
        return Err(Diagnostic::new("a step must be a single line", span, "unexpected line break"));
    }
    if let Some(input) = input_text(&line.text) {
        return Ok((Entry::Input(input.to_owned()), Remarks::default()));
    }

    if let Some((start, input)) = delayed_input(&line.text) {
        return Ok((parse_delayed_input(line, start, input, context)?, Remarks::default()));
    }

    // Split off the pipes, as in `cluster nodes | grep master`.
    let pipeline = if is_shell_command(line) {
        Some(Pipeline::split(line, CommentSyntax::LoneHash)?)
    } else {
        None
    };
    let command = pipeline.as_ref().map_or(line, |pipeline| &pipeline.command);
    let words = match comment_words(command) {
        Some(words) => words,
        None => command.words()?,
    };

    // Split off `for DURATION`. It is cut from the text as well as the words, because synonyms in a
    // condition are replaced in the text.
    let (step_words, duration) = timing::split_duration(&words)?;
    let for_keyword = words.get(step_words.len());
    let without_duration = for_keyword.map(|keyword| command.part(0..keyword.at));
    let mut cursor =
        Cursor::new(without_duration.as_ref().unwrap_or(command), step_words, context.roster);

    // Parse `[at TIME] [after DURATION] VERB…`.
    let (at, after) = timing::parse_prefix(&mut cursor, context.start)?;
    let verb = cursor.peek();
    let start_offset = verb.map_or(0, |word| word.at);
    let mut step = parse_step(&mut cursor)
        .map_err(|error| phrases::explain_step(line, error, context.roster))?;
    timing::check(&step, verb, after, duration, context.roster.len() as u32)?;
    let remarks = cursor.into_remarks();

    if let Some(pipeline) = &pipeline {
        command::attach_filters(&mut step, &pipeline.pipes)?;
    }
    Ok((Entry::Step { at, after, duration, start_offset, step }, remarks))
}

/// Returns the text of a `> ` line, which is input for the previous step's program.
pub(crate) fn input_text(line: &str) -> Option<&str> {
    if line == ">" { Some("") } else { line.strip_prefix("> ") }
}

/// Returns the offset of the `>` in a line such as `after 5s > yes`, and the text after it.
pub(crate) fn delayed_input(line: &str) -> Option<(usize, &str)> {
    let start = offset_in(line, words_from_verb(line).next()?);
    let input = input_text(&line[start..])?;
    (!line[..start].trim().is_empty()).then_some((start, input))
}

/// Parses the time prefix of a line whose input is `text`, and whose `>` is at `start_offset`.
fn parse_delayed_input(
    line: &Line,
    start_offset: usize,
    text: &str,
    context: Context<'_>,
) -> Result<Entry, Diagnostic> {
    let prefix = line.part(0..start_offset);
    let words = prefix.words()?;
    let mut cursor = Cursor::new(&prefix, &words, context.roster);
    let (at, after) = timing::parse_prefix(&mut cursor, context.start)?;

    let span = line.source_span(start_offset..line.text.len());
    if after.is_none() {
        let error = Diagnostic::new("input cannot have `at`", span, "expected a step");
        return Err(error.hint("remove `at` and its time"));
    }
    let step = Step::Command(Command::Input(TerminalInput::new(text, span)));
    Ok(Entry::Step { at, after, duration: None, start_offset, step })
}

/// Returns true if the line is a shell command, so that pipes and other shell syntax apply.
fn is_shell_command(line: &Line) -> bool {
    const VERBS: [&str; 5] = ["redis-server", "cat", "log", "vi", "on"];
    let Some(verb) = words_from_verb(&line.text).next() else { return false };
    VERBS.contains(&verb) || is_direct(verb) || is_print_only(verb)
}

/// Returns true if `word` should be parsed as a Redis command. Step verbs and shell commands take
/// precedence over Redis commands with the same name.
pub(crate) fn is_direct(word: &str) -> bool {
    let is_for_shell = hint_for(word).is_some() || is_print_only(word);
    !is_verb(word) && !is_for_shell && is_redis_command(word)
}

/// Returns true if the line is a comment step, ignoring any `at` or `after` prefix.
#[must_use]
pub fn is_comment(line: &Line) -> bool {
    let verb = words_from_verb(&line.text).next();
    verb.is_some_and(|verb| verb == "note" || verb.starts_with('#'))
}

/// Returns the canonical verb of a line. For example, this is `kill` for `crash 7002`, and
/// `redis-cli` for any Redis command.
#[must_use]
pub fn canonical_verb(text: &str) -> Option<String> {
    verb_with_names(text, &NodeDirectory::default())
}

/// Like [`canonical_verb`], for a line that may use the names in `directory`.
fn verb_with_names(text: &str, directory: &NodeDirectory) -> Option<String> {
    let line = normalise_with_names(Line::detached(text), directory).ok()?;
    let verb = words_from_verb(&line.text).next()?;
    let runs_in_container =
        is_container_tool(verb) && words_from_verb(&line.text).any(|word| word == "exec");
    if verb == "on" || is_direct(verb) || runs_in_container {
        return Some("redis-cli".to_owned());
    }
    Some(verb.to_owned())
}

/// Splits a comment step into its time prefix, verb and text. The text is kept as a single word,
/// with no quote handling. Returns `None` for other steps.
fn comment_words(line: &Line) -> Option<Vec<Word>> {
    let mut scanner = RawScanner { line, rest: line.text.trim_start() };
    let mut words = Vec::new();
    for prefix in ["at", "after"] {
        if scanner.peek_word() == prefix {
            words.push(scanner.take(prefix.len()));
            let time = scanner.peek_word();
            words.push(scanner.take(time.len()));
        }
    }

    let verb = match scanner.peek_word() {
        "note" => "note",
        word if word.starts_with('#') => "#",
        _ => return None,
    };
    words.push(scanner.take(verb.len()));

    let text = scanner.rest.trim_end();
    if !text.is_empty() {
        words.push(scanner.take(text.len()));
    }
    Some(words)
}

/// Reads words from a line without interpreting quotes or escapes.
struct RawScanner<'a> {
    line: &'a Line,
    rest: &'a str,
}

impl<'a> RawScanner<'a> {
    fn peek_word(&self) -> &'a str {
        let end = self.rest.find(char::is_whitespace).unwrap_or(self.rest.len());
        &self.rest[..end]
    }

    /// Consumes `length` bytes as one word, and skips the whitespace after them.
    fn take(&mut self, length: usize) -> Word {
        let at = self.line.text.len() - self.rest.len();
        let (text, rest) = self.rest.split_at(length);
        self.rest = rest.trim_start();

        let span = self.line.source_span(at..at + length);
        Word { text: text.to_owned(), span, at, quoted: false, literal_braces: Vec::new() }
    }
}

fn parse_step(cursor: &mut Cursor<'_>) -> Result<Step, Diagnostic> {
    if let Some(name) = cursor.peek().filter(|word| is_direct(&word.text)) {
        return direct::on_any_node(cursor, name);
    }
    let verb = cursor.take("a step")?;
    if TERMINAL_COMMANDS.contains(&verb.text.as_str()) && cursor.peek().is_none() {
        return Ok(Step::Command(Command::NoOp));
    }
    if is_print_only(&verb.text) {
        cursor.rest_words();
        cursor.add_note(Some(unsimulated_note(&verb.text)));
        return Ok(Step::Command(Command::NoOp));
    }

    let Some((_, parse)) = VERBS.iter().find(|(name, _)| *name == verb.text) else {
        return Err(unknown_verb(verb));
    };
    let step = parse(cursor, verb)?;
    cursor.finish()?;
    Ok(step)
}

fn unsimulated_note(command: &str) -> String {
    format!("`{command}` is not simulated, and prints nothing")
}

/// Returns true for the bullet or the number of an item in a list.
fn is_list_marker(word: &str) -> bool {
    let number = word.strip_suffix(['.', ')']);
    matches!(word, "-" | "*" | "+" | "•" | "–") || number.is_some_and(crate::units::is_digits)
}

fn unknown_verb(verb: &Word) -> Diagnostic {
    let message = format!("unknown step `{}`", verb.text);
    let error = Diagnostic::new(message, verb.span.clone(), "expected a step");

    if verb.text.starts_with('>') {
        return error.hint("an input line must start with `> `, including the space");
    }
    if is_list_marker(&verb.text) {
        return error.hint("remove the list marker");
    }
    if let Some(hint) = hint_for(&verb.text).or_else(|| program_hint(&verb.text)) {
        return error.hint(hint);
    }
    // These verbs accept any text, so suggesting them would disable the step.
    let candidates = verbs().filter(|verb| !matches!(*verb, "#" | "note" | "cd" | "mkdir"));
    if let Some(near) = suggest::nearest(&verb.text, candidates.chain(["cluster"])) {
        return error.hint(format!("did you mean `{near}`?"));
    }
    error.hint(
        "a step is a fault such as `kill 7000`, `wait …`, `expect …` or a Redis command; see \
         `sim help steps` for the full list",
    )
}

/// Parses `note TEXT` or `# TEXT`.
fn note(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Note(cursor.rest().to_owned()))
}

fn reject_nested_at(_: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    Err(Diagnostic::new(
        "a step can have only one time prefix",
        verb.span.clone(),
        "unexpected second prefix",
    ))
}
