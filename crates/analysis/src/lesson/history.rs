//! Checks the parts of a goal that concern the whole run, such as the nodes that were killed.
//!
//! The checks read the recorded events and not the script, because many steps have the same effect.
//! An error is a sentence for the learner, without a final full stop.

use std::collections::BTreeSet;

use crate::trace::format::DisplayNames;
use crate::trace::{EventKind, Trace};
use sim_core::SlotSet;
use sim_engine::{Fault, NodeNo};
use sim_node::{Exit, Notice, PromotionBasis};
use sim_runner::report::count;
use sim_scenario::plan::{GoalHistory, GoalIncident};

const NO_KILL: &str = "You have not killed any node yet";

/// A change in the state of a node's process.
#[derive(Debug, Clone, Copy)]
struct ProcessChange {
    /// The index in `Trace::events`.
    event: usize,
    node: NodeNo,
    kind: GoalIncident,
    /// The words that follow the name of the node, such as "was paused".
    phrase: &'static str,
}

/// Checks the learner's run. `setup` is a run of the steps that the lesson provides.
pub(super) fn check_history(
    goal: &GoalHistory,
    trace: &Trace<'_>,
    setup: &Trace<'_>,
) -> Result<(), String> {
    let names = DisplayNames::of(&trace.plan.roster);
    let mut changes = process_changes(trace);
    for given in process_changes(setup) {
        let is_same =
            |change: &ProcessChange| change.node == given.node && change.kind == given.kind;
        if let Some(index) = changes.iter().position(is_same) {
            changes.remove(index);
        }
    }

    let kills = changes.iter().filter(|change| change.kind == GoalIncident::Kill);
    let killed: BTreeSet<NodeNo> = kills.clone().map(|kill| kill.node).collect();
    if let Some(wanted) = goal.kill_count {
        check_kill_count(&killed, wanted, &names)?;
    }
    if !goal.victims.is_empty() {
        let victims = goal.victims.iter().map(|name| find_node(trace, name));
        check_victims(&killed, &victims.collect::<Result<_, _>>()?, &names)?;
    }

    for &incident in &goal.forbidden_incidents {
        match incident {
            GoalIncident::ClientError => check_clients(trace)?,
            GoalIncident::ActionAfterKill => {
                if let Some(first) = kills.clone().next() {
                    check_no_action_after(trace, first, &names)?;
                }
            }
            kind => {
                if let Some(change) = changes.iter().find(|change| change.kind == kind) {
                    let node = names.name(change.node);
                    return Err(format!("{node} {}, which the task rules out", change.phrase));
                }
            }
        }
    }

    if let Some(name) = &goal.replaced {
        check_replaced(trace, find_node(trace, name)?, &names)?;
    }
    Ok(())
}

fn find_node(trace: &Trace<'_>, name: &str) -> Result<NodeNo, String> {
    trace.plan.roster.find(name).map_err(|_| format!("The cluster no longer has a node {name}"))
}

fn process_changes(trace: &Trace<'_>) -> Vec<ProcessChange> {
    let mut dead = BTreeSet::new();
    let mut changes = Vec::new();
    for (event, recorded) in trace.events.iter().enumerate() {
        let (node, kind, phrase) = match recorded.kind {
            EventKind::Exited(node, None) => (node, GoalIncident::Kill, "was killed"),
            EventKind::Fault(Fault::PowerOff(node)) => (node, GoalIncident::Kill, "lost power"),
            EventKind::Crashed(node) | EventKind::Exited(node, Some(Exit::Crash | Exit::Fatal)) => {
                (node, GoalIncident::Kill, "crashed")
            }
            EventKind::Exited(node, Some(Exit::Shutdown)) => {
                (node, GoalIncident::Shutdown, "was shut down")
            }
            EventKind::Fault(Fault::Pause(node)) => (node, GoalIncident::Pause, "was paused"),
            EventKind::Notice(node, Notice::DebugSleep(_)) => {
                (node, GoalIncident::Pause, "was paused by DEBUG SLEEP")
            }
            EventKind::Started(node, _) => (node, GoalIncident::Restart, "was started again"),
            _ => continue,
        };

        // A crash is followed by an exit, and a node's first start is no restart.
        let is_change = match kind {
            GoalIncident::Kill | GoalIncident::Shutdown => dead.insert(node),
            GoalIncident::Restart => dead.remove(&node),
            _ => true,
        };
        if is_change {
            changes.push(ProcessChange { event, node, kind, phrase });
        }
    }
    changes
}

/// Checks that exactly `wanted` nodes were killed.
///
/// # Errors
/// Returns a sentence for the learner, without a final full stop.
pub fn check_kill_count(
    killed: &BTreeSet<NodeNo>,
    wanted: u16,
    names: &DisplayNames,
) -> Result<(), String> {
    if killed.len() == usize::from(wanted) {
        return Ok(());
    }
    if killed.is_empty() {
        return Err(NO_KILL.to_owned());
    }

    let killed = names.list_all(&Vec::from_iter(killed.iter().copied()), "and");
    let wanted = match wanted {
        0 => "none".to_owned(),
        1 => "exactly one node".to_owned(),
        2 => "exactly two nodes".to_owned(),
        more => format!("exactly {more} nodes"),
    };
    Err(format!("You killed {killed}, but the task is to kill {wanted}"))
}

fn check_victims(
    killed: &BTreeSet<NodeNo>,
    victims: &BTreeSet<NodeNo>,
    names: &DisplayNames,
) -> Result<(), String> {
    if killed.is_empty() {
        return Err(NO_KILL.to_owned());
    }
    if let Some(&other) = killed.difference(victims).next() {
        let victims = names.list_all(&Vec::from_iter(victims.iter().copied()), "and");
        let other = names.name(other);
        return Err(format!("You killed {other}, but the task is to kill only {victims}"));
    }
    match victims.difference(killed).next() {
        Some(&survivor) => Err(format!("{} has not been killed yet", names.name(survivor))),
        None => Ok(()),
    }
}

fn check_clients(trace: &Trace<'_>) -> Result<(), String> {
    let mut failures = 0;
    for workload in &trace.workloads {
        failures += workload.refused.values().sum::<u64>();
        failures += workload.unanswered + workload.unreachable + workload.failed_reads;
    }
    match failures {
        0 if trace.workloads.is_empty() => Err("No client has sent a request".to_owned()),
        0 => Ok(()),
        1 => Err("One request of the clients got an error or a timeout".to_owned()),
        _ => Err(format!("{} requests of the clients got an error or a timeout", count(failures))),
    }
}

/// Checks that the cluster was left alone after a kill. Faults at the same instant belong to it.
fn check_no_action_after(
    trace: &Trace<'_>,
    kill: &ProcessChange,
    names: &DisplayNames,
) -> Result<(), String> {
    let killed_at = trace.events[kill.event].at;
    for event in &trace.events[kill.event..] {
        let action = match event.kind {
            EventKind::Fault(_) if event.at > killed_at => "Another fault or repair".to_owned(),
            EventKind::Notice(node, Notice::AdminCommandReceived(_)) => {
                format!("A command to {}", names.name(node))
            }
            _ => continue,
        };
        let victim = names.name(kill.node);
        return Err(format!("{action} came after the kill of {victim}, which the task rules out"));
    }
    Ok(())
}

/// Checks that `master` was replaced at some time, and not only in the view of a minority.
fn check_replaced(trace: &Trace<'_>, master: NodeNo, names: &DisplayNames) -> Result<(), String> {
    let mut usurper = None;
    for event in &trace.events {
        let EventKind::Notice(node, Notice::Promoted { old_master, basis, .. }) = event.kind else {
            continue;
        };
        if trace.node(old_master) != Some(master) {
            continue;
        }
        // An election suffices, because the old master can hold its clients for another ten
        // seconds after a manual failover.
        if matches!(basis, PromotionBasis::Votes { .. }) {
            return Ok(());
        }
        usurper = Some(node);
    }

    if was_served_elsewhere(trace, master) {
        return Ok(());
    }
    let name = names.name(master);
    Err(match usurper {
        Some(node) => format!(
            "{} took over from {name}, but never served its slots on the majority side",
            names.name(node)
        ),
        None => format!("No other node has taken over the slots of {name} yet"),
    })
}

/// Returns true if other nodes ever served all the slots that `master` had at the start, for the
/// clients on the majority side.
fn was_served_elsewhere(trace: &Trace<'_>, master: NodeNo) -> bool {
    let history = trace.service.majority_history();
    let mut cursor = history.cursor();
    let mut owned = SlotSet::default();
    let times = history.changes().iter().map(|(at, _)| *at);
    for at in std::iter::once(history.start()).chain(times) {
        cursor.seek(at);
        if owned.is_empty() {
            owned = cursor.slots_where(|service| service.node == Some(master));
            continue;
        }
        let elsewhere =
            cursor.slots_where(|service| service.is_served() && service.node != Some(master));
        if owned.without(&elsewhere).is_empty() {
            return true;
        }
    }
    false
}
