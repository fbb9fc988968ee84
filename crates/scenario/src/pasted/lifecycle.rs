//! Reads the commands that start, stop and signal containers, or print their logs.

use crate::diagnostic::Diagnostic;
use crate::pasted::flags::{self, Flag, FlagSet};
use crate::pasted::pipeline::Pipes;
use crate::pasted::programs::ContainerTool;
use crate::pasted::tool::ToolCommand;
use crate::words::{Line, Word, raw_words};
use sim_core::Span;

/// The time from SIGTERM to SIGKILL in `docker stop` and `docker restart`.
pub(crate) const DEFAULT_GRACE: Span = Span::secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LifecycleAction {
    Start,
    Stop,
    Kill,
    Segfault,
    Restart,
    Pause,
    Resume,
    Logs,
}

impl LifecycleAction {
    /// Returns the verb of the step that a transcript shows for this action.
    pub(crate) fn verb(self) -> &'static str {
        match self {
            LifecycleAction::Start => "start",
            LifecycleAction::Stop => "stop",
            LifecycleAction::Kill => "kill",
            LifecycleAction::Segfault => "segfault",
            LifecycleAction::Restart => "restart",
            LifecycleAction::Pause => "pause",
            LifecycleAction::Resume => "resume",
            LifecycleAction::Logs => "log",
        }
    }
}

/// A command such as `docker stop -t 5 redis-3`.
#[derive(Debug, Clone)]
pub(crate) struct LifecycleCommand {
    pub(crate) tool: ContainerTool,
    pub(crate) action: LifecycleAction,
    /// The containers, and any `for DURATION`. Compose's default is the word `all`.
    pub(crate) operands: Vec<Word>,
    /// The time from SIGTERM to SIGKILL, if the command sends both.
    pub(crate) grace: Option<Span>,
    /// Whether the command is `kill`, which signals only the server.
    pub(crate) is_signal: bool,
    /// The pipes, starting with one for `--tail`.
    pub(crate) pipes: Pipes,
    pub(crate) subcommand: Word,
    raw_operands: String,
}

impl LifecycleCommand {
    /// `command` must be the whole of `line`.
    pub(super) fn read(
        command: &ToolCommand<'_>,
        line: &Line,
        mut pipes: Pipes,
    ) -> Result<LifecycleCommand, Diagnostic> {
        let (action, accepted) = action_of(command).ok_or_else(|| command.unsupported())?;

        let mut rest = command.rest;
        let mut flags = accepted.read(&mut rest)?;
        let spellings: Vec<&str> = raw_words(line, command.rest).collect();
        let mut operands = Vec::new();
        let mut written_operands = Vec::new();
        while let Some(operand) = rest.split_off_first() {
            operands.push(operand.clone());
            written_operands.push(spellings[spellings.len() - rest.len() - 1].trim_start());
            flags.extend(accepted.read(&mut rest)?);
        }
        if let Some(job) = operands.iter().find(|word| word.text.starts_with("job/")) {
            let error =
                Diagnostic::new("jobs are not simulated", job.span.clone(), "expected a pod");
            return Err(
                error.hint("replace this line with the redis-cli commands that the job runs")
            );
        }
        if let Some(count) = tail_length(&flags, &operands)? {
            pipes = pipes.prepend_tail(count);
        }

        if operands.is_empty() {
            if command.tool != ContainerTool::Compose {
                return Err(command.incomplete_error("a container"));
            }
            operands.push(Word { text: "all".to_owned(), ..command.subcommand.clone() });
            written_operands.push("all");
        }

        let is_signal = action == LifecycleAction::Kill;
        let (action, grace) = match (action, flags.last()) {
            (LifecycleAction::Kill, Some(signal)) => (action_for_signal(signal)?, None),
            (LifecycleAction::Stop | LifecycleAction::Restart, timeout) => {
                let grace = timeout.map_or(Ok(DEFAULT_GRACE), grace_period)?;
                let is_kill = action == LifecycleAction::Stop && grace == Span::ZERO;
                if is_kill { (LifecycleAction::Kill, None) } else { (action, Some(grace)) }
            }
            _ => (action, None),
        };
        Ok(LifecycleCommand {
            tool: command.tool,
            action,
            operands,
            grace,
            is_signal,
            pipes,
            subcommand: command.subcommand.clone(),
            raw_operands: written_operands.join(" "),
        })
    }

    /// Returns the step that a transcript shows for this command, such as `stop redis-3`.
    pub(super) fn display_text(&self) -> String {
        let step = format!("{} {}", self.action.verb(), self.raw_operands);
        if self.pipes.filters.is_empty() {
            return step;
        }
        format!("{step} {}", self.pipes.raw_text.trim_start())
    }
}

fn action_of(command: &ToolCommand<'_>) -> Option<(LifecycleAction, FlagSet)> {
    Some(match (command.tool, command.subcommand.text.to_ascii_lowercase().as_str()) {
        (ContainerTool::Kubectl, "logs") => (LifecycleAction::Logs, flags::KUBECTL_LOGS),
        (ContainerTool::Kubectl, _) => return None,
        (ContainerTool::Compose, "up") => (LifecycleAction::Start, flags::UP),
        (_, "start") => (LifecycleAction::Start, flags::NONE),
        (_, "stop") => (LifecycleAction::Stop, flags::STOP),
        (_, "restart") => (LifecycleAction::Restart, flags::STOP),
        (_, "kill") => (LifecycleAction::Kill, flags::KILL),
        (_, "pause") => (LifecycleAction::Pause, flags::NONE),
        (_, "unpause") => (LifecycleAction::Resume, flags::NONE),
        (_, "logs") => (LifecycleAction::Logs, flags::LOGS),
        _ => return None,
    })
}

/// Parses `--timeout`, for which a negative number means no limit.
fn grace_period(timeout: &Flag<'_>) -> Result<Span, Diagnostic> {
    let Ok(seconds) = timeout.value.parse::<i32>() else {
        let message = format!("invalid timeout `{}`", timeout.value);
        let label = "expected a whole number of seconds";
        return Err(Diagnostic::new(message, timeout.word.span.clone(), label));
    };
    Ok(u64::try_from(seconds).map_or(Span(u64::MAX), Span::secs))
}

fn action_for_signal(flag: &Flag<'_>) -> Result<LifecycleAction, Diagnostic> {
    let signal = flag.value.to_ascii_uppercase();
    Ok(match signal.trim_start_matches("SIG") {
        "KILL" | "9" => LifecycleAction::Kill,
        "TERM" | "15" => LifecycleAction::Stop,
        "SEGV" | "11" => LifecycleAction::Segfault,
        "STOP" | "19" => LifecycleAction::Pause,
        "CONT" | "18" => LifecycleAction::Resume,
        _ => {
            let message = format!("unsupported signal `{}`", flag.value);
            let label = "expected KILL, TERM, SEGV, STOP or CONT";
            return Err(Diagnostic::new(message, flag.word.span.clone(), label));
        }
    })
}

/// Returns the number of log lines that `--tail` selects, or `None` for the whole log.
fn tail_length(flags: &[Flag<'_>], operands: &[Word]) -> Result<Option<u32>, Diagnostic> {
    let Some(flag) = flags.iter().rfind(|flag| flag.name == "--tail") else { return Ok(None) };
    let span = flag.word.span.clone();
    if operands.len() != 1 {
        let error = Diagnostic::new("`--tail` needs one container", span, "not supported here");
        return Err(error.hint("remove it, or name a single container"));
    }
    if matches!(flag.value, "all" | "-1") {
        return Ok(None);
    }
    let label = "expected a number of lines, or `all`";
    flag.value.parse().map(Some).map_err(|_| Diagnostic::new("invalid `--tail`", span, label))
}
