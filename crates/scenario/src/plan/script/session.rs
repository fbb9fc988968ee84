//! The state of an interactive redis-cli session while a script is read.

use std::collections::BTreeMap;

use crate::pasted::PastedInvocation;
use crate::plan::{PlannedStep, auto_wait};
use crate::source::ByteSpan;
use crate::step::{CliRunMode, Command, InputLine, RedisCli, Statement, Step, StepKind, has_key};
use crate::words::Line;
use sim_engine::NodeNo;

/// The commands whose effect lasts as long as the connection.
const SETTINGS: [&str; 4] = ["auth", "hello", "select", "readonly"];

/// The ways in which a script marks a line as input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum InputMark {
    /// `> ping`, or a prompt without an address.
    Arrow,
    /// `127.0.0.1:7000> ping`.
    Prompt { host: String, port: u16 },
    /// `ping`.
    None,
}

/// The steps between a redis-cli step and a later line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum InterveningSteps {
    Empty,
    Comments,
    /// Also commands such as `echo`, or one `wait until cluster settles`.
    Idle,
}

/// A redis-cli step that can still get input, because no later step has done anything.
pub(super) struct InputReceiver<'s> {
    pub(super) index: usize,
    pub(super) planned: &'s PlannedStep,
    pub(super) cli: &'s RedisCli,
    pub(super) gap: InterveningSteps,
    /// The index of the `wait until cluster settles` in the gap.
    pub(super) wait: Option<usize>,
}

impl<'s> InputReceiver<'s> {
    /// Only a few steps are skipped, so that a script of comments parses in linear time.
    const GAP_MAX: usize = 100;

    pub(super) fn find_in(steps: &'s [PlannedStep]) -> Option<InputReceiver<'s>> {
        let mut gap = InterveningSteps::Empty;
        let mut wait = None;
        for (index, planned) in steps.iter().enumerate().rev().take(Self::GAP_MAX + 1) {
            match &planned.step {
                Step::Command(Command::RedisCli(cli)) => {
                    return Some(InputReceiver { index, planned, cli, gap, wait });
                }
                Step::Note(_) => gap = gap.max(InterveningSteps::Comments),
                Step::Command(Command::NoOp) if planned.at.is_none() => {
                    gap = InterveningSteps::Idle
                }
                Step::WaitUntil(..) if wait.is_none() && planned.lines() == [auto_wait::WAIT] => {
                    gap = InterveningSteps::Idle;
                    wait = Some(index);
                }
                _ => return None,
            }
        }
        None
    }

    /// Returns the redis-cli step that only comments follow.
    pub(super) fn adjacent(steps: &'s [PlannedStep]) -> Option<InputReceiver<'s>> {
        InputReceiver::find_in(steps).filter(|receiver| receiver.gap <= InterveningSteps::Comments)
    }
}

/// Returns true if the script waits for this redis-cli.
pub(super) fn is_in_foreground(planned: &PlannedStep, cli: &RedisCli) -> bool {
    cli.mode != CliRunMode::Background && planned.after.is_none()
}

/// A session in the foreground that has not received `exit`.
///
/// A step runs redis-cli to its end. If the session has more input after another step, a copy of it
/// is therefore opened.
#[derive(Clone)]
pub(super) struct Session {
    /// The command line, which has the session's options and container.
    pub(super) command_line: Statement,
    /// The resolved command line, without input.
    pub(super) cli: RedisCli,
    /// The location of the step that takes the input.
    pub(super) span: ByteSpan,
    pub(super) node: Option<NodeNo>,
    /// The address in the latest prompt.
    prompt: Option<(String, u16)>,
    /// Whether the session takes commands without `> `.
    pub(super) is_pasted: bool,
    /// Whether the script has moved on, to another redis-cli or by stopping the session's node. Only
    /// a prompt then leads back to the session.
    pub(super) is_inactive: bool,
    /// Whether a command with a key may have redirected the session since its latest prompt.
    pub(super) may_have_moved: bool,
    pub(super) is_in_transaction: bool,
    /// The latest of each of the [`SETTINGS`], which a copy of the session repeats.
    pub(super) settings: BTreeMap<String, InputLine>,
    pub(super) has_bare_input: bool,
    has_marked_input: bool,
}

impl Session {
    pub(super) fn new(
        command_line: Statement,
        cli: RedisCli,
        span: ByteSpan,
        node: Option<NodeNo>,
        is_pasted: bool,
    ) -> Session {
        Session {
            command_line,
            cli,
            span,
            node,
            prompt: None,
            is_pasted,
            is_inactive: false,
            may_have_moved: false,
            is_in_transaction: false,
            settings: BTreeMap::new(),
            has_bare_input: false,
            has_marked_input: false,
        }
    }

    /// Returns the command line for the node in the latest prompt. `line` is the line that needs it.
    pub(super) fn invocation(&self, line: &Line) -> PastedInvocation {
        let opener = self.command_line.invocation().expect("a session is opened by redis-cli");
        match &self.prompt {
            Some((host, port)) => opener.for_server(host, *port, &line.full_span()),
            None => opener.clone(),
        }
    }

    /// Returns the session's step, if it can still get input.
    pub(super) fn receiver<'s>(&self, steps: &'s [PlannedStep]) -> Option<InputReceiver<'s>> {
        InputReceiver::find_in(steps).filter(|receiver| receiver.planned.span == self.span)
    }

    /// Returns true if the session's step ends the script so far, and its input has no marks.
    pub(super) fn awaits_bare_input(&self, steps: &[PlannedStep]) -> bool {
        let is_adjacent =
            self.receiver(steps).is_some_and(|it| it.gap <= InterveningSteps::Comments);
        is_adjacent && (self.has_bare_input || !self.has_marked_input)
    }

    /// Returns true if a line with a prompt goes on in the same step, rather than in a copy.
    pub(super) fn continues_at_prompt(&self, steps: InterveningSteps) -> bool {
        steps == InterveningSteps::Empty
            || (steps == InterveningSteps::Comments && self.is_pasted)
            || self.is_in_transaction
    }

    /// Returns true if a command with a key can have another result here than as a step of its own.
    pub(super) fn has_own_state(&self) -> bool {
        self.cli.has_credentials()
            || self.cli.option_value("-n").is_some_and(|database| database != "0")
            || self.is_in_transaction
            || !self.settings.is_empty()
    }

    pub(super) fn record_input(&mut self, typed: &InputLine, mark: &InputMark) {
        self.has_bare_input |= *mark == InputMark::None;
        self.has_marked_input |= *mark != InputMark::None;
        if let InputMark::Prompt { host, port } = mark {
            self.prompt = Some((host.clone(), *port));
            self.node = typed.prompt_node.or(self.node);
            self.may_have_moved = false;
        }
        self.may_have_moved |= self.cli.follows_redirections() && has_key(&typed.text);

        let command = typed.words();
        self.is_inactive |= StepKind::ends_server(&command);
        match command_name(typed).as_str() {
            "multi" | "watch" => self.is_in_transaction = true,
            "exec" | "discard" | "unwatch" => self.is_in_transaction = false,
            "readwrite" => drop(self.settings.remove("readonly")),
            "reset" => self.settings.clear(),
            name if SETTINGS.contains(&name) && (name == "readonly" || command.len() > 1) => {
                let setting = InputLine::new(typed.text.clone(), typed.span.clone());
                self.settings.insert(name.to_owned(), setting);
            }
            _ => {}
        }
    }

    /// Takes over the state of the session of which this is a copy.
    pub(super) fn inherit(&mut self, original: &Session) {
        self.settings.clone_from(&original.settings);
        self.has_bare_input = original.has_bare_input;
    }
}

/// Returns the first word of an input line, in lowercase.
pub(super) fn command_name(typed: &InputLine) -> String {
    typed.text.split_whitespace().next().unwrap_or_default().to_ascii_lowercase()
}
