//! The steps of a script: what each line means.
//!
//! One file for each family of steps. A family is a list of verbs and a function that reads the words
//! behind one of them; nothing else has to know it. A step only *says* what is to be done:
//! whether it can be is checked in [`plan`](crate::plan), and the
//! `sim_runner` does it.

mod build;
mod client;
mod conjunction;
mod direct;
mod name;
mod network;
mod pasted;
mod pattern;
mod process;
mod sabotage;
mod shell;
mod text;
mod timing;
mod typed;
mod wait;
mod workload;

pub use build::TimedStep;
pub(crate) use direct::is_redis_command;
pub use name::{Nameable, Selector};
pub use pasted::{as_typed, redis_prompt};
pub use pattern::Pattern;
pub use process::ProcessAction;
pub use text::Renaming;
pub use text::{Unsayable, beside_the_script};
pub(crate) use text::{times, typed as typed_text};
pub use typed::{Command, Document, Manner, RedisCli, TypedLine};
pub(crate) use typed::{check_name, not_modelled};
pub use workload::{Operand as WorkloadOperand, WorkloadQuestion};

use std::net::SocketAddr;

use crate::condition::Condition;
use crate::diagnostic::Diagnostic;
use crate::inquiry::Inquiry;
use crate::phrases;
use crate::roster::Roster;
use crate::source::Source;
use crate::step::shell::Pipeline;
use crate::suggest;
use crate::units::{self, SpanRange};
use crate::words::{Cursor, Line, Word};
use sim_engine::invariants::Invariant;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_engine::world::points::DeathKind;
use sim_store::rules::Version;
use sim_store::time::{Span, Time, Wall};

/// What a step does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Runs a program at the terminal.
    Command(Command),
    /// Does something to processes.
    Process(ProcessAction, Vec<NodeNo>),
    /// Ends a process in order and starts it again at another address.
    RestartAt(NodeNo, SocketAddr),
    /// Does something to the network or to machines, all at once.
    Disturb(Vec<Fault>),
    /// Lets partitions come and go, until it is over.
    Pattern(Pattern),
    /// Lets time pass: so long, or as long as chance has it between two spans.
    Wait(SpanRange),
    /// Lets time pass until something is so, but not longer than a limit.
    WaitUntil(Condition, Option<Span>),
    /// Lets time pass until redis-cli in the background has ended, but not longer than a limit.
    WaitForTool(Option<Span>),
    /// Ends the run unless something is so.
    Expect(Condition),
    /// Sends a command; the run ends if the reply is an error.
    Send(Inquiry),
    /// Ends the run unless the reply to a command is as it should be.
    ExpectReply(Inquiry),
    /// Asks again and again until the reply is as it should be, but not longer than a limit.
    WaitReply(Inquiry, Option<Span>),
    /// Clients send a command and stay to hear what comes.
    Listen(Inquiry),
    /// Ends the run unless all listeners have heard a text.
    ExpectHeard(String),
    /// Lets time pass until they have, but not longer than a limit.
    WaitHeard(String, Option<Span>),
    /// The clients of a workload begin.
    StartWorkload(String),
    /// They stop, and what became of their writes is said.
    StopWorkload(String),
    /// Ends the run unless a number of a workload is as it should be.
    ExpectWorkload(String, WorkloadQuestion),
    /// Ends the run unless these invariants have held until now.
    ExpectInvariants(Vec<Invariant>),
    /// These nodes are another version from their next start on.
    Upgrade(Vec<NodeNo>, Version),
    /// Gives a name to a node or a number.
    Let(String, Nameable),
    /// Prints what a node has written to its log since the last time.
    Log(Vec<NodeNo>),
    /// Prints a remark.
    Note(String),
    /// Asks the question of the lesson.
    Ask,
}

impl Step {
    /// The nodes that get other addresses, and which.
    pub fn moves(&self) -> impl Iterator<Item = (NodeNo, SocketAddr)> + '_ {
        let (restarted, faults) = match self {
            Step::RestartAt(node, to) => (Some((*node, *to)), &[][..]),
            Step::Disturb(faults) => (None, faults.as_slice()),
            _ => (None, &[][..]),
        };
        let moved = faults.iter().filter_map(|fault| match fault {
            Fault::Move(node, to) => Some((*node, *to)),
            _ => None,
        });
        restarted.into_iter().chain(moved)
    }

    /// The faults that it brings about, but for those of restarts and reboots, which come one after another.
    pub fn faults(&self) -> Vec<Fault> {
        match self {
            Step::Process(action, nodes) => {
                nodes.iter().filter_map(|&node| action.fault(node)).collect()
            }
            Step::Disturb(faults) => faults.clone(),
            _ => Vec::new(),
        }
    }

    /// Returns true if the step names a workload.
    #[must_use]
    pub fn is_about_workload(&self) -> bool {
        matches!(self, Step::StartWorkload(_) | Step::StopWorkload(_) | Step::ExpectWorkload(..))
    }

    /// Whether it only asks whether something is so, or waits until it is.
    #[must_use]
    pub fn is_question(&self) -> bool {
        let is_expected = matches!(
            self,
            Step::Expect(_)
                | Step::ExpectReply(_)
                | Step::ExpectHeard(_)
                | Step::ExpectWorkload(..)
                | Step::ExpectInvariants(_)
                | Step::Ask
        );
        is_expected
            || matches!(self, Step::WaitUntil(..) | Step::WaitReply(..) | Step::WaitHeard(..))
    }
}

/// A line of the script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// A step.
    Step {
        /// When it is due, if it says so.
        at: Option<Time>,
        /// How much later it is done, while the script goes on, if it says so.
        after: Option<Span>,
        /// After which time it is undone, if it says so.
        lasts: Option<Span>,
        /// Where it begins in the line, behind those times.
        begin: usize,
        /// What it does.
        step: Step,
    },
    /// What is typed into the program of the step before.
    Typed(String),
}

/// Reads the words behind a verb.
type Parse = fn(&mut Cursor<'_>, &Word) -> Result<Step, Diagnostic>;

/// Every verb and its parser.
const VERBS: [(&str, Parse); 50] = [
    ("redis-cli", typed::redis_cli),
    ("on", direct::on_node),
    ("abort", typed::abort),
    ("in", typed::background),
    ("beside", typed::beside),
    ("redis-server", typed::redis_server),
    ("cat", typed::show_file),
    ("vi", typed::show_file),
    ("mkdir", typed::nothing),
    ("cd", typed::nothing),
    ("start", process::parse),
    ("stop", process::parse),
    ("kill", process::parse),
    ("segfault", process::parse),
    ("restart", process::restart),
    ("pause", process::parse),
    ("resume", process::parse),
    ("power-off", process::power_off),
    ("reboot", process::parse),
    ("crash", |cursor, _| sabotage::arm(cursor, DeathKind::Kill)),
    ("disarm", |cursor, _| network::on_nodes(cursor, Fault::Disarm)),
    ("slow", sabotage::slow),
    ("lose", sabotage::lose),
    ("tear", sabotage::tear),
    ("snapshot", |cursor, _| network::on_nodes(cursor, Fault::Snapshot)),
    ("restore", |cursor, _| network::on_nodes(cursor, Fault::Restore)),
    ("move", sabotage::relocate),
    ("upgrade", sabotage::upgrade),
    ("clock", network::clock),
    ("partition", network::partition),
    ("cut", network::cut),
    ("heal", network::heal),
    ("random", pattern::parse),
    ("delay", network::delay),
    ("drop", network::drop),
    ("hold", sabotage::hold),
    ("release", sabotage::release),
    ("flap", sabotage::flap),
    ("swizzle", sabotage::swizzle),
    ("wait", wait::wait),
    ("expect", wait::expect),
    ("send", client::send),
    ("listen", client::listen),
    ("let", name::parse),
    ("log", |cursor, _| process::nodes_or_all(cursor).map(Step::Log)),
    ("note", note),
    ("#", note),
    ("ask", |_, _| Ok(Step::Ask)),
    ("at", nested_at),
    ("after", nested_at),
];

/// The words that a step can begin with.
pub fn verbs() -> impl Iterator<Item = &'static str> {
    VERBS.iter().map(|(verb, _)| *verb)
}

/// What a reader of steps has to know of the scenario.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    /// The nodes.
    pub roster: &'a Roster,
    /// When the run starts.
    pub start: Wall,
}

/// Reads a line of the script.
///
/// # Errors
/// If it means nothing.
pub fn parse(line: &Line, context: Context<'_>) -> Result<Entry, Diagnostic> {
    parse_with_note(line, context).map(|(entry, _)| entry)
}

/// Parses a line of the script, and also returns a note for the user if the line needs one.
pub(crate) fn parse_with_note(
    line: &Line,
    context: Context<'_>,
) -> Result<(Entry, Option<String>), Diagnostic> {
    if let Some(newline) = line.text.find(['\n', '\r']) {
        let span = line.place(newline..newline + 1);
        return Err(Diagnostic::new("a step is one line", span, "a new line begins here"));
    }
    if line.text == ">" {
        return Ok((Entry::Typed(String::new()), None));
    }
    if let Some(typed) = line.text.strip_prefix("> ") {
        return Ok((Entry::Typed(typed.to_owned()), None));
    }
    let pipeline = if is_for_a_shell(line) { Some(shell::read(line)?) } else { None };
    let command = pipeline.as_ref().map_or(line, |pipeline| &pipeline.command);
    let words = remark(command).map_or_else(|| command.words(), Ok)?;
    let (words, lasts) = timing::lasts(&words)?;
    let mut cursor = Cursor::new(command, words, context.roster);
    let at = match cursor.take_if("at") {
        None => None,
        Some(_) => {
            Some(cursor.value("a point in time", |text| units::instant(text, context.start))?)
        }
    };
    let after = match cursor.take_if("after") {
        None => None,
        Some(_) => Some(cursor.value("a duration, such as `5s`", units::positive)?),
    };
    let begin = cursor.peek().map_or(0, |word| word.at);
    let verb = cursor.peek();
    let mut step = parse_step(&mut cursor).map_err(|error| phrases::explain_step(line, error))?;
    timing::check(&step, verb, after, lasts, context.roster.len() as u32)?;
    let note = cursor.into_note();
    if let Some(Pipeline { command, filters }) = pipeline {
        typed::put_through(&mut step, line, command.text.len(), filters)?;
    }
    Ok((Entry::Step { at, after, lasts, begin, step }, note))
}

/// Whether a line is typed at the prompt of a shell, and what is in it is the shell's first.
fn is_for_a_shell(line: &Line) -> bool {
    const VERBS: [&str; 8] =
        ["redis-cli", "redis-server", "cat", "vi", "abort", "in", "beside", "on"];
    from_verb(&line.text).next().is_some_and(|verb| VERBS.contains(&verb) || is_direct(verb))
}

/// Returns true if a step that begins with this word is a Redis command. Steps and shell commands take precedence.
fn is_direct(word: &str) -> bool {
    !verbs().any(|verb| verb == word) && shell::instead_of(word).is_none() && is_redis_command(word)
}

/// Whether a line is a remark, maybe one that is due at some time.
#[must_use]
pub fn is_remark(line: &Line) -> bool {
    let verb = from_verb(&line.text).next();
    verb.is_some_and(|verb| verb == "note" || verb.starts_with('#'))
}

/// The words of a line from its verb on, which may stand behind the times at which the step is due.
pub fn from_verb(line: &str) -> impl Iterator<Item = &str> {
    let mut words = line.split_whitespace().peekable();
    for time in ["at", "after"] {
        if words.next_if(|&word| word == time).is_some() {
            words.next();
        }
    }
    words
}

/// Returns the verb of a line in its canonical wording: `kill` for `crash 7002`, `redis-cli` for a Redis command.
#[must_use]
pub fn canonical_verb(text: &str) -> Option<String> {
    let line = as_typed(Line::new(text.to_owned(), 0..text.len(), &Source::new("", text))).ok()?;
    let verb = from_verb(&line.text).next()?;
    Some(if verb == "on" || is_direct(verb) { "redis-cli" } else { verb }.to_owned())
}

/// A remark is one word and its text: quotes mean nothing in it. The times at which it is due are words as
/// anywhere.
fn remark(line: &Line) -> Option<Vec<Word>> {
    let mut rest = line.text.trim_start();
    let mut words = Vec::new();
    let mut take = |rest: &mut &str, length: usize| {
        let (text, behind) = rest.split_at(length);
        let at = line.text.len() - rest.len();
        let span = line.place(at..at + length);
        words.push(Word { text: text.to_owned(), span, at, quoted: false, meant: Vec::new() });
        *rest = behind.trim_start();
    };
    let length = |text: &str| text.find(char::is_whitespace).unwrap_or(text.len());
    for time in ["at", "after"] {
        if rest[..length(rest)] == *time {
            take(&mut rest, time.len());
            let value = length(rest);
            take(&mut rest, value);
        }
    }
    match &rest[..length(rest)] {
        "note" => take(&mut rest, 4),
        verb if verb.starts_with('#') => take(&mut rest, 1),
        _ => return None,
    }
    let text = rest.trim_end().len();
    if text > 0 {
        take(&mut rest, text);
    }
    Some(words)
}

fn parse_step(cursor: &mut Cursor<'_>) -> Result<Step, Diagnostic> {
    if let Some(name) = cursor.peek().filter(|word| is_direct(&word.text)) {
        return direct::on_any_node(cursor, name);
    }
    let verb = cursor.take("a step")?;
    let Some((_, parse)) = VERBS.iter().find(|(name, _)| *name == verb.text) else {
        return Err(unknown_verb(verb));
    };
    let step = parse(cursor, verb)?;
    cursor.finish()?;
    Ok(step)
}

fn unknown_verb(verb: &Word) -> Diagnostic {
    let message = format!("unknown step `{}`", verb.text);
    let hint = match verb.text.as_str() {
        text if text.starts_with('>') => Some("a typed line begins with `> `".to_owned()),
        text if shell::instead_of(text).is_some() => shell::instead_of(text).map(str::to_owned),
        text => Some(match suggest::nearest(text, verbs().chain(["cluster"])) {
            Some(near) => format!("did you mean `{near}`?"),
            None => {
                "a step is a fault such as `kill 7000`, `wait …`, `expect …` or a Redis command; \
                `sim help steps` lists them all"
                    .to_owned()
            }
        }),
    };
    Diagnostic::new(message, verb.span.clone(), "no step begins with this word").maybe_hint(hint)
}

/// `note TEXT`, `# TEXT`
fn note(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Note(cursor.rest().to_owned()))
}

fn nested_at(_: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    Err(Diagnostic::new("a step can have only one time", verb.span.clone(), "a second one"))
}
