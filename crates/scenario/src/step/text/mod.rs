//! The step writer, which converts a [`Step`] back to a line of a script.
//!
//! The submodules format steps without validating them. The writer then parses each line back and
//! returns [`UnwritableStep`] if the result differs from the original step. This guarantees that
//! the output round-trips.

mod arrows;
mod assertion;
mod fault;
mod renaming;
mod schedule;
mod short;
mod terminal;
mod word;

use std::collections::BTreeSet;

use thiserror::Error;

pub use renaming::Renaming;
pub use schedule::schedule_lines;
pub use word::quote as quote_word;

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

/// The error for a step or fault that cannot be written in a scenario file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum UnwritableStep {
    /// The fault has no step syntax, such as setting a clock to an absolute value.
    #[error("no step can express this fault: {0:?}")]
    NoStep(Fault),
    #[error("this fault is scheduled before the script starts: {0:?}")]
    TooEarly(Fault),
    /// The generated line is invalid, or parses as a different step.
    #[error("the step cannot be written as `{line}`: {why}")]
    Misread {
        line: String,
        /// The parser's error, or a description of the mismatch.
        why: String,
    },
}

impl UnwritableStep {
    /// Returns the rejected line, or the error message if no line was generated.
    #[must_use]
    pub fn into_line(self) -> String {
        match self {
            UnwritableStep::Misread { line, .. } => line,
            other => other.to_string(),
        }
    }
}

impl TimedStep {
    /// Formats the step as one script line, without any redis-cli input lines.
    ///
    /// # Errors
    /// Fails if the step cannot be written.
    pub fn line(&self, roster: &Roster) -> Result<String, UnwritableStep> {
        let line = lines(None, self.after, self.lasts, &self.step, roster)?.swap_remove(0);
        // Unescape the braces so that placeholders still work.
        let is_command = matches!(self.step, Step::Command(_));
        Ok(if is_command { template::expand(&line, |_| None).text } else { line })
    }

    /// Like [`TimedStep::line`], but with the paths of a fault in their shortest form.
    ///
    /// # Errors
    /// Fails if the step cannot be written.
    pub fn short_line(&self, roster: &Roster) -> Result<String, UnwritableStep> {
        Ok(arrows::shorten(self.line(roster)?, &self.step, roster))
    }
}

impl Step {
    /// Returns the sides of a partition, which may be a flapping one.
    #[must_use]
    pub fn partition_groups(&self) -> Option<&[Vec<NodeNo>]> {
        match self {
            Step::Pattern(Pattern::Flap { groups, .. }) => Some(groups),
            Step::Disturb(faults) => match faults.as_slice() {
                [Fault::Partition(groups)] => Some(groups),
                _ => None,
            },
            _ => None,
        }
    }

    /// Like [`Step::partition_groups`], but for editing the sides.
    pub fn partition_groups_mut(&mut self) -> Option<&mut Vec<Vec<NodeNo>>> {
        match self {
            Step::Pattern(Pattern::Flap { groups, .. }) => Some(groups),
            Step::Disturb(faults) => match faults.as_mut_slice() {
                [Fault::Partition(groups)] => Some(groups),
                _ => None,
            },
            _ => None,
        }
    }

    /// Adds the implicit `| rest` group to a partition that has only one group.
    pub(crate) fn with_rest(mut self, roster: &Roster) -> Step {
        if let Some(groups) = self.partition_groups_mut()
            && let [group] = groups.as_slice()
        {
            groups.push(roster.all().filter(|node| !group.contains(node)).collect());
        }
        self
    }

    /// Formats the step as a script line, followed by any redis-cli input lines.
    ///
    /// # Errors
    /// Fails if the step cannot be written.
    pub fn lines(&self, roster: &Roster) -> Result<Vec<String>, UnwritableStep> {
        lines(None, None, None, self, roster)
    }
}

impl Entry {
    /// Formats the entry as a script line with its timing, followed by any redis-cli input lines.
    ///
    /// # Errors
    /// Fails if the entry cannot be written.
    pub fn lines(&self, roster: &Roster) -> Result<Vec<String>, UnwritableStep> {
        match self {
            Entry::Step { at, after, lasts, begin: _, step } => {
                lines(*at, *after, *lasts, step, roster)
            }
            Entry::Typed(text) => Ok(vec![typed_line(text)?]),
        }
    }

    /// Formats the entry as a single line. If the last group of a partition contains all remaining
    /// nodes, it is abbreviated to `rest`. Paths get their shortest form, which may reorder them.
    ///
    /// # Errors
    /// Fails if the entry cannot be written.
    pub fn short_line(&self, roster: &Roster) -> Result<String, UnwritableStep> {
        let line = self.lines(roster)?.join(" ");
        let Entry::Step { step, .. } = self else { return Ok(line) };
        let Some(groups) = step.partition_groups() else {
            return Ok(arrows::shorten(line, step, roster));
        };

        let Some((last_group, earlier_groups)) = groups.split_last() else { return Ok(line) };
        let earlier_nodes: BTreeSet<NodeNo> = earlier_groups.iter().flatten().copied().collect();
        let is_rest = roster
            .all()
            .filter(|node| !earlier_nodes.contains(node))
            .eq(last_group.iter().copied());
        if !is_rest || last_group.len() < 2 {
            return Ok(line);
        }

        // Groups are disjoint, so this string can only match the last group.
        let last_group_text = format!("| {}", names(last_group, roster));
        Ok(line.replacen(&last_group_text, "| rest", 1))
    }
}

/// Formats the `at` and `after` prefixes of a step.
pub(crate) fn times(at: Option<Time>, after: Option<Span>) -> String {
    let at = at.map(|at| format!("at +{} ", Span(at.0)));
    let after = after.map(|after| format!("after {after} "));
    [at, after].into_iter().flatten().collect()
}

/// Formats a step with its timing and its redis-cli input, and checks that the lines round-trip.
fn lines(
    at: Option<Time>,
    after: Option<Span>,
    lasts: Option<Span>,
    step: &Step,
    roster: &Roster,
) -> Result<Vec<String>, UnwritableStep> {
    let suffix = lasts.map_or_else(String::new, |lasts| format!(" for {lasts}"));
    let line = format!("{}{}{suffix}", times(at, after), words(step, roster)?);

    let parsed = match read(&line, roster) {
        Ok(parsed) => parsed,
        Err(error) => {
            let why = format!("{}: {}", error.message, error.label);
            return Err(UnwritableStep::Misread { line, why });
        }
    };
    // Normalise the step as the parser would: input is on separate lines, and a partition with one
    // group gains `| rest`.
    let round_trips = match parsed {
        Entry::Step { begin, .. } => {
            let step = without_input(step).with_rest(roster);
            parsed == Entry::Step { at, after, lasts, begin, step }
        }
        Entry::Typed(_) => false,
    };
    if !round_trips {
        let why = "it parses as a different step".to_owned();
        return Err(UnwritableStep::Misread { line, why });
    }

    let mut lines = vec![line];
    if let Step::Command(Command::RedisCli(cli)) = step {
        for input in &cli.typed {
            lines.push(typed_line(&input.text)?);
        }
    }
    Ok(lines)
}

/// Returns the step without its redis-cli input, which is written as separate lines.
fn without_input(step: &Step) -> Step {
    match step {
        Step::Command(Command::RedisCli(cli)) => {
            Step::Command(Command::RedisCli(RedisCli { typed: Vec::new(), ..cli.clone() }))
        }
        other => other.clone(),
    }
}

/// Formats a line of redis-cli input.
pub(crate) fn typed(text: &str) -> String {
    if text.is_empty() { ">".to_owned() } else { format!("> {text}") }
}

/// Formats a line of redis-cli input and checks that it round-trips. Placeholders are not escaped.
fn typed_line(text: &str) -> Result<String, UnwritableStep> {
    let line = typed(text);
    let why = match step::normalise_line(Line::detached(&line)) {
        _ if line.contains(['\n', '\r']) => "it contains a line break".to_owned(),
        Ok(read) if read.text == line => return Ok(line),
        Ok(_) => "it parses as different input".to_owned(),
        Err(error) => error.message,
    };
    Err(UnwritableStep::Misread { line, why })
}

/// Parses a line as the loader would, but rejects placeholders, since they are only resolved at run
/// time.
fn read(text: &str, roster: &Roster) -> Result<Entry, Diagnostic> {
    let span = 0..text.len();
    let source = Source::new("", text);
    let line =
        step::normalise_with_names(Line::new(text.to_owned(), span.clone(), &source), roster)?;

    // Unescape the braces. The callback substitutes nothing, and only records the first
    // placeholder. In a comment, any pair of braces counts as a placeholder.
    let is_comment = step::is_comment(&line);
    let mut placeholder = None;
    let expanded = template::expand(&line.text, |inner| {
        let is_placeholder = is_comment || template::resolve(inner, roster, |_| None).is_some();
        if is_placeholder && placeholder.is_none() {
            placeholder = Some(inner.to_owned());
        }
        None
    });
    if let Some(name) = placeholder {
        let message = format!("`{{{name}}}` would be treated as a placeholder");
        return Err(Diagnostic::new(message, span, "cannot be escaped here"));
    }

    step::parse(&Line::expanded(expanded, span, &source), Context { roster, start: Wall(0) })
}

/// Formats a step without its timing.
fn words(step: &Step, roster: &Roster) -> Result<String, UnwritableStep> {
    Ok(match step {
        Step::Command(command) => terminal::command(command, roster),
        Step::Process(action, nodes) => short::process(*action, nodes, roster),
        Step::RestartAt(node, to) => format!("restart {} at {to}", name(*node, roster)),
        Step::Pods(pods) => pods.words(&names(&pods.nodes, roster)),
        Step::WaitForPods => "wait for pods".to_owned(),
        Step::Disturb(faults) => fault::words(faults, roster)?,
        Step::Pattern(pattern) => short::pattern(pattern, roster),
        Step::Wait(range) => format!("wait {}", short::range(range.low, range.high)),
        Step::WaitUntil(condition, limit) => {
            let condition = assertion::condition(condition, roster);
            format!("wait until {condition}{}", short::within(*limit))
        }
        Step::WaitForTool(limit) => format!("wait for redis-cli{}", short::within(*limit)),
        Step::Expect(condition) => format!("expect {}", assertion::condition(condition, roster)),
        Step::Send(inquiry) => format!("send {}", assertion::inquiry(inquiry, roster)),
        Step::ExpectReply(inquiry) => format!("expect {}", assertion::inquiry(inquiry, roster)),
        Step::WaitReply(inquiry, limit) => {
            let inquiry = assertion::inquiry(inquiry, roster);
            format!("wait until {inquiry}{}", short::within(*limit))
        }
        Step::Listen(inquiry) => format!("listen {}", assertion::inquiry(inquiry, roster)),
        Step::ExpectAlways(condition) => {
            format!("expect always {}", assertion::condition(condition, roster))
        }
        Step::ExpectHeard(text) => format!("expect listeners heard {}", word::quoted(text)),
        Step::WaitHeard(text, limit) => {
            let text = word::quoted(text);
            format!("wait until listeners heard {text}{}", short::within(*limit))
        }
        Step::StartWorkload(name) => format!("start workload {}", word::word(name)),
        Step::StopWorkload(name) => format!("stop workload {}", word::word(name)),
        Step::ExpectWorkload(name, question) => short::workload(name, *question),
        Step::ExpectInvariants(invariants) => match invariants.as_slice() {
            [invariant] => format!("expect invariant {invariant} holds"),
            _ => "expect invariants hold".to_owned(),
        },
        Step::Let(name, value) => format!("let {name} = {}", short::let_value(value, roster)),
        Step::Upgrade(nodes, version) => {
            let versions: Vec<_> = Version::all_with_patches().collect();
            format!("upgrade {} to {}", names(nodes, roster), word_for(&versions, version))
        }
        Step::Log(nodes) => format!("log {}", all_or(nodes, roster)),
        Step::Note(text) => word::comment(text),
        Step::Ask => "ask".to_owned(),
    })
}

/// Returns a node's name. Unknown nodes get a deliberately invalid name, so that the parser rejects
/// the line.
fn name(node: NodeNo, roster: &Roster) -> String {
    if node.index() < roster.len() { roster.name(node) } else { format!("node-{}", node.0) }
}

fn names(nodes: &[NodeNo], roster: &Roster) -> String {
    let names: Vec<String> = nodes.iter().map(|&node| name(node, roster)).collect();
    names.join(" ")
}

/// Formats a list of nodes, or `all` if it contains every node.
fn all_or(nodes: &[NodeNo], roster: &Roster) -> String {
    let is_all = nodes.len() > 1 && roster.all().eq(nodes.iter().copied());
    if is_all { "all".to_owned() } else { names(nodes, roster) }
}

/// Formats groups separated by `|`. A single group is followed by `| rest`.
fn groups(groups: &[Vec<NodeNo>], roster: &Roster) -> String {
    let groups: Vec<String> = groups.iter().map(|group| names(group, roster)).collect();
    if let [group] = &groups[..] { format!("{group} | rest") } else { groups.join(" | ") }
}

/// Looks up the keyword for `value` in one of the parser's tables.
fn word_for<T: PartialEq>(choices: &[(&'static str, T)], value: &T) -> &'static str {
    choices.iter().find(|(_, choice)| choice == value).map_or("?", |(word, _)| word)
}

#[cfg(test)]
mod tests;
