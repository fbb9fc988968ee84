//! Delayed steps (`after 5s kill 7002`) and temporary faults (`pause 7001 for 3s`).

use std::collections::BTreeSet;

use crate::diagnostic::Diagnostic;
use crate::step::{CliRunMode, Command, ProcessAction, Step};
use crate::units;
use crate::words::{Cursor, Word};
use sim_core::{Span, Time, Wall};
use sim_engine::NetworkBaseline;

/// The verbs that accept the generic `for DURATION` suffix. `flap` and `random` are excluded
/// because they parse `for` themselves.
pub(super) const FAULTS: [&str; 25] = [
    "clock",
    "crash",
    "cut",
    "delay",
    "disarm",
    "drop",
    "heal",
    "hold",
    "kill",
    "lose",
    "move",
    "partition",
    "pause",
    "power-off",
    "reboot",
    "release",
    "restart",
    "restore",
    "resume",
    "segfault",
    "slow",
    "snapshot",
    "start",
    "stop",
    "tear",
];

/// Consumes `[at TIME] [after DURATION]`. `start` is the date at which the run starts.
pub(super) fn parse_prefix(
    cursor: &mut Cursor<'_>,
    start: Wall,
) -> Result<(Option<Time>, Option<Span>), Diagnostic> {
    let at = cursor.value_after("at", "a point in time", |text| units::instant(text, start))?;
    let after = cursor.value_after("after", "a duration such as `5s`", units::positive_duration)?;
    Ok((at, after))
}

/// Splits a trailing `for DURATION` off a fault or an `expect` step.
pub(super) fn split_duration(words: &[Word]) -> Result<(&[Word], Option<Span>), Diagnostic> {
    let [step @ .., keyword, duration] = words else { return Ok((words, None)) };
    if !keyword.is_keyword("for") {
        return Ok((words, None));
    }

    // The verb follows any `at TIME` and `after DURATION`, which are two words each.
    let verb = words.iter().step_by(2).find(|word| word.text != "at" && word.text != "after");
    let has_duration = match verb.map(|word| word.text.as_str()) {
        // In `expect on all get for same`, `for` is a key.
        Some("expect") => duration.text.starts_with(|c: char| c.is_ascii_digit()),
        Some(verb) => FAULTS.contains(&verb),
        None => false,
    };
    if !has_duration {
        return Ok((words, None));
    }

    Ok((step, Some(duration.parse_with("a duration", units::positive_duration)?)))
}

fn can_be_monitored(step: &Step) -> bool {
    matches!(step, Step::ExpectReply(_))
        || step.condition().is_some_and(|condition| !condition.reads_output())
}

/// Rejects `after` and `for` on steps that do not support them.
pub(super) fn check(
    step: &Step,
    verb: Option<&Word>,
    after: Option<Span>,
    duration: Option<Span>,
    node_count: u32,
) -> Result<(), Diagnostic> {
    let Some(verb) = verb else { return Ok(()) };

    if duration.is_some() {
        if step.is_assertion() && !can_be_monitored(step) {
            let message = "this expectation does not accept `for DURATION`";
            let error = Diagnostic::new(message, verb.span.clone(), "can only be checked once");
            return Err(error.hint("put a `wait` step before it"));
        }
        if !step.is_assertion() && !can_be_undone(step, node_count) {
            let message = "this step does not accept `for DURATION`";
            let error = Diagnostic::new(message, verb.span.clone(), "cannot be undone");
            return Err(error.hint("remove `for` and its duration"));
        }
    }

    if after.is_some() && !can_be_delayed(step) {
        let message = "this step cannot be delayed with `after`";
        let label = "only faults, commands, comments and `start workload` can be delayed";
        let hint = "remove `after`, and put a `wait` step before this one";
        return Err(Diagnostic::new(message, verb.span.clone(), label).hint(hint));
    }
    Ok(())
}

fn can_be_delayed(step: &Step) -> bool {
    match step {
        Step::Process(..)
        | Step::RestartAt(..)
        | Step::Pods(_)
        | Step::Faults(_)
        | Step::Pattern(_)
        | Step::StartWorkload(_)
        | Step::Note(_) => true,
        Step::Command(Command::RedisCli(cli)) => cli.mode != CliRunMode::Background,
        Step::Command(command) => !matches!(command, Command::Password(_) | Command::PipedLogs(..)),
        _ => false,
    }
}

fn can_be_undone(step: &Step, nodes: u32) -> bool {
    let baseline = NetworkBaseline { start: Time::ZERO, nodes, cut: BTreeSet::new() };
    match step {
        Step::Process(action, _) => {
            !matches!(action, ProcessAction::Start | ProcessAction::Restart | ProcessAction::Resume)
        }
        Step::RestartAt(..) => true,
        Step::Faults(faults) => faults.iter().all(|fault| fault.inverse(&baseline).is_some()),
        _ => false,
    }
}
