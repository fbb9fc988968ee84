//! Process steps, such as `start 7000 7001`, `kill 7002` and `pause 7001`.

use crate::diagnostic::Diagnostic;
use crate::pasted::DEFAULT_GRACE;
use crate::step::{Step, faults, workload};
use crate::words::{Cursor, Word, unknown_word_error};
use sim_core::Span;
use sim_engine::{DeathKind, Fault, NodeNo};

/// An action on a server process or its machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessAction {
    /// Starts the server and waits until it accepts clients.
    Start,
    /// Sends SIGTERM, so the server saves and exits.
    Stop,
    /// Sends SIGKILL.
    Kill,
    /// Sends SIGSEGV, so the server writes a crash report and dies.
    Segfault,
    /// Starts the server, stopping it first if it is running.
    Restart,
    /// Sends SIGSTOP.
    Pause,
    /// Sends SIGCONT.
    Resume,
    /// Cuts the power to the server's machine.
    PowerOff,
    /// Shuts the machine down cleanly and brings it back later.
    Reboot,
}

/// The program that reacts when the server in a container exits. The kubelet takes precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Supervisor {
    Docker,
    Kubelet,
}

/// The ways in which a command of Docker or Compose differs from the process step that it stands for.
/// With these rules, a pause freezes the whole container, and not only the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ContainerRules {
    /// The time from SIGTERM to SIGKILL in `stop` and `restart`, which also resume a paused
    /// container. It is `None` for other commands, and `Span(u64::MAX)` for `-t -1`.
    pub grace: Option<Span>,
    /// Compose leaves out the nodes that it would not change, and restarts the others concurrently.
    pub is_compose: bool,
}

impl ContainerRules {
    /// Returns the command that has these rules, without its operands.
    pub(crate) fn command(self, action: ProcessAction) -> String {
        let tool = if self.is_compose { "docker compose" } else { "docker" };
        let subcommand = match action {
            ProcessAction::Start => "start",
            ProcessAction::Restart => "restart",
            ProcessAction::Stop if self.grace.is_some() => "stop",
            ProcessAction::Stop => "kill -s TERM",
            ProcessAction::Segfault => "kill -s SEGV",
            ProcessAction::Pause => "pause",
            ProcessAction::Resume => "unpause",
            ProcessAction::Kill | ProcessAction::PowerOff | ProcessAction::Reboot => "kill",
        };
        match self.grace {
            None | Some(DEFAULT_GRACE) => format!("{tool} {subcommand}"),
            Some(Span(u64::MAX)) => format!("{tool} {subcommand} -t -1"),
            Some(grace) => format!("{tool} {subcommand} -t {}", grace.as_micros() / 1_000_000),
        }
    }
}

/// The default downtime of a reboot. Most servers spend a few minutes on hardware checks.
const REBOOT_DOWNTIME: Span = Span::secs(180);

impl ProcessAction {
    /// All actions with their verbs.
    pub(crate) const ALL: [(&'static str, ProcessAction); 9] = [
        ("start", ProcessAction::Start),
        ("stop", ProcessAction::Stop),
        ("kill", ProcessAction::Kill),
        ("segfault", ProcessAction::Segfault),
        ("restart", ProcessAction::Restart),
        ("pause", ProcessAction::Pause),
        ("resume", ProcessAction::Resume),
        ("power-off", ProcessAction::PowerOff),
        ("reboot", ProcessAction::Reboot),
    ];

    /// Returns the duration to use if the step has no `for`. `None` means that the action is
    /// permanent.
    #[must_use]
    pub(crate) fn default_duration(self) -> Option<Span> {
        (self == ProcessAction::Reboot).then_some(REBOOT_DOWNTIME)
    }

    /// Returns the fault that implements this action. Returns `None` for restarts and reboots,
    /// which consist of several faults.
    ///
    /// Note that a `start` or `stop` step waits for the action to complete, whereas the fault does
    /// not.
    #[must_use]
    pub fn fault(self, node: NodeNo) -> Option<Fault> {
        Some(match self {
            ProcessAction::Start => Fault::Start(node),
            ProcessAction::Stop => Fault::Terminate(node),
            ProcessAction::Kill => Fault::Kill(node),
            ProcessAction::Segfault => Fault::Crash(node),
            ProcessAction::Pause => Fault::Pause(node),
            ProcessAction::Resume => Fault::Resume(node),
            ProcessAction::PowerOff => Fault::PowerOff(node),
            ProcessAction::Restart | ProcessAction::Reboot => return None,
        })
    }

    /// Returns the action and node that correspond to `fault`, if any.
    pub(super) fn of(fault: &Fault) -> Option<(ProcessAction, NodeNo)> {
        let node = *fault.nodes().first()?;
        let mut actions = ProcessAction::ALL.into_iter().map(|(_, action)| action);
        Some((actions.find(|action| action.fault(node).as_ref() == Some(fault))?, node))
    }
}

/// Parses `VERB NODE…` or `VERB all`.
pub(super) fn parse(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    let action = ProcessAction::ALL.iter().find(|(name, _)| *name == verb.text);
    if cursor.peek_is("workload") {
        return workload::parse(cursor, verb);
    }
    let Some(&(_, action)) = action else {
        return Err(unknown_word_error(verb, "a process action", &ProcessAction::ALL));
    };
    Ok(Step::Process(action, nodes_or_all(cursor)?))
}

/// Parses `restart NODE…` or `restart NODE at ADDRESS`.
pub(super) fn restart(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    let names_address = cursor.remaining().iter().any(|word| word.text == "at" && !word.quoted);
    if !names_address {
        return parse(cursor, verb);
    }
    let node = cursor.node()?;
    cursor.keyword("at")?;
    Ok(Step::RestartAt(node, faults::address_of(cursor, node)?))
}

/// Parses a list of nodes, or `all`.
pub(super) fn nodes_or_all(cursor: &mut Cursor<'_>) -> Result<Vec<NodeNo>, Diagnostic> {
    cursor.nodes(&[])
}

/// Parses `power-off NODE…` or `power-off NODE before fsync`.
pub(super) fn power_off(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    match cursor.remaining().get(1).map(|word| word.text.as_str()) {
        Some("before" | "after" | "at") => faults::parse_crash_at(cursor, DeathKind::PowerOff),
        _ => parse(cursor, verb),
    }
}
