//! The way back: what a line of the script has to say so that it is read as this step.
//!
//! Each family of steps has its words in a file of its own here, as it has its parser in one beside this
//! folder. They check nothing: whatever they say is read again by that parser, and if it then means anything
//! else, or nothing, the answer is [`Unsayable`]. So a line that is given stands for its step, always.

mod fault;
mod question;
mod renaming;
mod schedule;
mod short;
mod terminal;
mod word;

use std::collections::BTreeSet;

use thiserror::Error;

pub use renaming::Renaming;
pub use schedule::beside_the_script;

use crate::diagnostic::Diagnostic;
use crate::roster::Roster;
use crate::source::Source;
use crate::step::{self, Command, Context, Entry, Pattern, RedisCli, Step, TimedStep};
use crate::template;
use crate::words::Line;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_store::rules::Version;
use sim_store::time::{Span, Time, Wall};

/// Why something cannot be said in a scenario file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Unsayable {
    /// No step does this, for example to the place where clients are.
    #[error("no step does this: {0:?}")]
    NoStep(Fault),
    /// It would have to be done before the script begins.
    #[error("this is due before the script begins: {0:?}")]
    TooEarly(Fault),
    /// The line that comes nearest is no step, or another one.
    #[error("`{line}` would not mean this: {why}")]
    Misread {
        /// The line.
        line: String,
        /// What the parser has against it.
        why: String,
    },
}

impl Unsayable {
    /// Returns the closest line. Loading it reports the problem.
    #[must_use]
    pub fn into_line(self) -> String {
        match self {
            Unsayable::Misread { line, .. } => line,
            other => other.to_string(),
        }
    }
}

impl TimedStep {
    /// Returns the line of the script, without the input of redis-cli.
    ///
    /// # Errors
    /// If no line loads as this step.
    pub fn line(&self, roster: &Roster) -> Result<String, Unsayable> {
        let line = lines(None, self.after, self.lasts, &self.step, roster)?.swap_remove(0);
        // The writer has escaped the placeholders.
        let is_command = matches!(self.step, Step::Command(_));
        Ok(if is_command { template::expand(&line, |_| None).text } else { line })
    }
}

impl Step {
    /// Completes a partition of a single group with the other nodes, as the parser does for `| rest`.
    pub(crate) fn with_rest(mut self, roster: &Roster) -> Step {
        let groups = match &mut self {
            Step::Pattern(Pattern::Flap { groups, .. }) => groups,
            Step::Disturb(faults) => match faults.as_mut_slice() {
                [Fault::Partition(groups)] => groups,
                _ => return self,
            },
            _ => return self,
        };
        if let [group] = groups.as_slice() {
            groups.push(roster.all().filter(|node| !group.contains(node)).collect());
        }
        self
    }

    /// The lines of the script that stand for this step: one, and those that are typed into it.
    ///
    /// # Errors
    /// If there are none.
    pub fn lines(&self, roster: &Roster) -> Result<Vec<String>, Unsayable> {
        lines(None, None, None, self, roster)
    }
}

impl Entry {
    /// The lines of the script that stand for this one: itself, and those that are typed into it.
    ///
    /// # Errors
    /// If there are none.
    pub fn lines(&self, roster: &Roster) -> Result<Vec<String>, Unsayable> {
        match self {
            Entry::Step { at, after, lasts, begin: _, step } => {
                lines(*at, *after, *lasts, step, roster)
            }
            Entry::Typed(text) => Ok(vec![typed_line(text)?]),
        }
    }

    /// The same in one line and as short as it can be: `rest` stands for a last group of all other nodes.
    ///
    /// # Errors
    /// If no line stands for it.
    pub fn short_line(&self, roster: &Roster) -> Result<String, Unsayable> {
        let line = self.lines(roster)?.join(" ");
        let groups = match self {
            Entry::Step { step: Step::Pattern(Pattern::Flap { groups, .. }), .. } => groups,
            Entry::Step { step: Step::Disturb(faults), .. } => match faults.as_slice() {
                [Fault::Partition(groups)] => groups,
                _ => return Ok(line),
            },
            _ => return Ok(line),
        };
        let Some((last, before)) = groups.split_last() else { return Ok(line) };
        let before: BTreeSet<NodeNo> = before.iter().flatten().copied().collect();
        let is_rest = roster.all().filter(|node| !before.contains(node)).eq(last.iter().copied());
        // A node is in one group only, so that no other group begins with the same names.
        let named = format!("| {}", names(last, roster));
        Ok(if is_rest && last.len() > 1 { line.replacen(&named, "| rest", 1) } else { line })
    }
}

/// What stands in front of a step that is due at some time.
pub(crate) fn times(at: Option<Time>, after: Option<Span>) -> String {
    let at = at.map(|at| format!("at +{} ", Span(at.0)));
    let after = after.map(|after| format!("after {after} "));
    [at, after].into_iter().flatten().collect()
}

fn lines(
    at: Option<Time>,
    after: Option<Span>,
    lasts: Option<Span>,
    step: &Step,
    roster: &Roster,
) -> Result<Vec<String>, Unsayable> {
    let lasting = lasts.map_or_else(String::new, |lasts| format!(" for {lasts}"));
    let line = format!("{}{}{lasting}", times(at, after), words(step, roster)?);
    let is_meant = |read: &Entry| match read {
        Entry::Step { at: at_too, after: after_too, lasts: lasts_too, begin: _, step: read } => {
            (*at_too, *after_too, *lasts_too) == (at, after, lasts)
                && *read == untyped(step).with_rest(roster)
        }
        Entry::Typed(_) => false,
    };
    let why = match read(&line, roster) {
        Ok(read) if is_meant(&read) => None,
        Ok(_) => Some("it is read as something else".to_owned()),
        Err(mistake) => Some(format!("{}: {}", mistake.message, mistake.label)),
    };
    if let Some(why) = why {
        return Err(Unsayable::Misread { line, why });
    }
    let typed = match step {
        Step::Command(Command::RedisCli(cli)) => cli.typed.as_slice(),
        _ => &[],
    };
    let typed = typed.iter().map(|typed| typed_line(&typed.text));
    std::iter::once(Ok(line)).chain(typed).collect()
}

/// A step without what is typed into it, which stands in lines of its own.
fn untyped(step: &Step) -> Step {
    match step {
        Step::Command(Command::RedisCli(cli)) => {
            Step::Command(Command::RedisCli(RedisCli { typed: Vec::new(), ..cli.clone() }))
        }
        other => other.clone(),
    }
}

/// What stands for a line that is typed into the program of the step before.
pub(crate) fn typed(text: &str) -> String {
    if text.is_empty() { ">".to_owned() } else { format!("> {text}") }
}

/// The same, if it is read like this. Names in braces are left as they are.
fn typed_line(text: &str) -> Result<String, Unsayable> {
    let line = typed(text);
    let source = Source::new("", line.as_str());
    let read = step::as_typed(Line::new(line.clone(), 0..line.len(), &source));
    let why = match read {
        _ if line.contains(['\n', '\r']) => "it is more than one line".to_owned(),
        Ok(read) if read.text == line => return Ok(line),
        Ok(_) => "it is read as something else".to_owned(),
        Err(mistake) => mistake.message,
    };
    Err(Unsayable::Misread { line, why })
}

/// Reads a line as a script is read. Nothing in it may stand for what is known only later.
fn read(text: &str, roster: &Roster) -> Result<Entry, Diagnostic> {
    let place = 0..text.len();
    let source = Source::new("", text);
    let line = step::as_typed(Line::new(text.to_owned(), place.clone(), &source))?;
    let is_remark = step::is_remark(&line);
    let mut name = None;
    let expanded = template::expand(&line.text, |inner| {
        let is_one = template::meaning(inner, roster, |_| None).is_some();
        name = name.take().or_else(|| (is_one || is_remark).then(|| inner.to_owned()));
        None
    });
    if let Some(name) = name {
        let message = format!("`{{{name}}}` has a meaning of its own");
        return Err(Diagnostic::new(message, place, "it cannot be said here"));
    }
    step::parse(&Line::expanded(expanded, place, &source), Context { roster, start: Wall(0) })
}

/// The words of a step, behind its times.
fn words(step: &Step, roster: &Roster) -> Result<String, Unsayable> {
    Ok(match step {
        Step::Command(command) => terminal::command(command, roster),
        Step::Process(action, nodes) => short::process(*action, nodes, roster),
        Step::RestartAt(node, to) => format!("restart {} at {to}", name(*node, roster)),
        Step::Disturb(faults) => fault::words(faults, roster)?,
        Step::Pattern(pattern) => short::pattern(pattern, roster),
        Step::Wait(range) => format!("wait {}", short::range(range.low, range.high)),
        Step::WaitUntil(condition, limit) => {
            let condition = question::condition(condition, roster);
            format!("wait until {condition}{}", short::within(*limit))
        }
        Step::WaitForTool(limit) => format!("wait for redis-cli{}", short::within(*limit)),
        Step::Expect(condition) => format!("expect {}", question::condition(condition, roster)),
        Step::Send(inquiry) => format!("send {}", question::inquiry(inquiry, roster)),
        Step::ExpectReply(inquiry) => format!("expect {}", question::inquiry(inquiry, roster)),
        Step::WaitReply(inquiry, limit) => {
            let inquiry = question::inquiry(inquiry, roster);
            format!("wait until {inquiry}{}", short::within(*limit))
        }
        Step::Listen(inquiry) => format!("listen {}", question::inquiry(inquiry, roster)),
        Step::ExpectHeard(text) => format!("expect listeners heard {}", word::quoted(text)),
        Step::WaitHeard(text, limit) => {
            let text = word::quoted(text);
            format!("wait until listeners heard {text}{}", short::within(*limit))
        }
        Step::StartWorkload(name) => format!("start workload {}", word::word(name)),
        Step::StopWorkload(name) => format!("stop workload {}", word::word(name)),
        Step::ExpectWorkload(name, question) => short::workload(name, *question),
        Step::ExpectInvariants(which) => match which.as_slice() {
            [one] => format!("expect invariant {one} holds"),
            _ => "expect invariants hold".to_owned(),
        },
        Step::Let(name, what) => format!("let {name} = {}", short::nameable(what, roster)),
        Step::Upgrade(nodes, version) => {
            format!("upgrade {} to {}", names(nodes, roster), word_for(&Version::ALL, version))
        }
        Step::Log(nodes) => format!("log {}", all_or(nodes, roster)),
        Step::Note(text) => word::remark(text),
        Step::Ask => "ask".to_owned(),
    })
}

/// What a node is called. One that does not exist gets a name that no node has, so that the parser
/// refuses it.
fn name(node: NodeNo, roster: &Roster) -> String {
    match node.index() < roster.len() {
        true => roster.name(node),
        false => format!("node-{}", node.0),
    }
}

fn names(nodes: &[NodeNo], roster: &Roster) -> String {
    let names: Vec<String> = nodes.iter().map(|&node| name(node, roster)).collect();
    names.join(" ")
}

/// The names of some nodes where `all` can stand for every node.
fn all_or(nodes: &[NodeNo], roster: &Roster) -> String {
    match nodes.len() > 1 && roster.all().eq(nodes.iter().copied()) {
        true => "all".to_owned(),
        false => names(nodes, roster),
    }
}

/// Groups of nodes with bars in between. A single group is set against all other nodes.
fn groups(groups: &[Vec<NodeNo>], roster: &Roster) -> String {
    let groups: Vec<String> = groups.iter().map(|group| names(group, roster)).collect();
    if let [group] = &groups[..] { format!("{group} | rest") } else { groups.join(" | ") }
}

/// The word for one of some choices, as the parser's own list has it.
fn word_for<T: PartialEq>(choices: &[(&'static str, T)], value: &T) -> &'static str {
    choices.iter().find(|(_, choice)| choice == value).map_or("?", |(word, _)| word)
}

#[cfg(test)]
mod tests;
