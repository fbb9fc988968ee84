//! Steps about processes: `start 7000 7001`, `kill 7002`, `pause 7001`.

use crate::diagnostic::Diagnostic;
use crate::step::{Step, sabotage, workload};
use crate::words::{Cursor, Word, unknown};
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_engine::world::points::DeathKind;
use sim_store::time::Span;

/// What is done to a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessAction {
    /// The server is started and accepts clients when the step ends.
    Start,
    /// SIGTERM: it saves and exits.
    Stop,
    /// SIGKILL.
    Kill,
    /// SIGSEGV: it writes its report and dies.
    Segfault,
    /// It is started again; one that still runs is stopped first.
    Restart,
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
    /// The power of its machine fails.
    PowerOff,
    /// Its machine is shut down in order, and is up again some time later.
    Reboot,
}

/// How long a machine is away that reboots: most servers need some minutes for their hardware tests.
const REBOOT_TAKES: Span = Span::secs(180);

impl ProcessAction {
    /// Every action and its verb.
    pub const ALL: [(&'static str, ProcessAction); 9] = [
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

    /// How long it lasts where a step does not say so; forever, if nothing is given.
    #[must_use]
    pub fn usually_lasts(self) -> Option<Span> {
        (self == ProcessAction::Reboot).then_some(REBOOT_TAKES)
    }

    /// The fault that it is. A step that starts or stops a process waits until that has happened, too; to restart one
    /// and to reboot a machine takes more than one fault.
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

    /// The action that a fault is, and the node to which it is done.
    pub(super) fn of(fault: &Fault) -> Option<(ProcessAction, NodeNo)> {
        let node = *fault.nodes().first()?;
        let mut actions = ProcessAction::ALL.into_iter().map(|(_, action)| action);
        Some((actions.find(|action| action.fault(node).as_ref() == Some(fault))?, node))
    }
}

/// `VERB NODE…`, or `VERB all`
pub(super) fn parse(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    let action = ProcessAction::ALL.iter().find(|(name, _)| *name == verb.text);
    if cursor.peek_is("workload") {
        return workload::parse(cursor, verb);
    }
    let Some(&(_, action)) = action else {
        return Err(unknown(verb, "what is done to a process", &ProcessAction::ALL));
    };
    Ok(Step::Process(action, nodes_or_all(cursor)?))
}

/// `restart NODE…`, or `restart NODE at ADDRESS`
pub(super) fn restart(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    let names_address = cursor.ahead().iter().any(|word| word.text == "at" && !word.quoted);
    if !names_address {
        return parse(cursor, verb);
    }
    let node = cursor.node()?;
    cursor.keyword("at")?;
    Ok(Step::RestartAt(node, sabotage::address_of(cursor, node)?))
}

/// `NODE…`, or `all`
pub(super) fn nodes_or_all(cursor: &mut Cursor<'_>) -> Result<Vec<NodeNo>, Diagnostic> {
    match cursor.take_if("all") {
        Some(_) => Ok(cursor.roster().all().collect()),
        None => cursor.nodes(&[]),
    }
}

/// `power-off NODE…`, or `power-off NODE before fsync`
pub(super) fn power_off(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    match cursor.ahead().get(1).map(|word| word.text.as_str()) {
        Some("before" | "after" | "at") => sabotage::arm(cursor, DeathKind::PowerOff),
        _ => parse(cursor, verb),
    }
}
