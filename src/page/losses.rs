//! Adds events for the acknowledged writes that redis-cli and the workloads have lost.

use std::collections::BTreeMap;

use crate::page::event::{PageEvent, PageEventKind, PageLoss};
use sim_analysis::trace::data_loss::{self, LOST_WRITES_KIND};
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{EventKind, Trace, WriteHistory, WriteState, formatter};
use sim_core::{SharedSort, Time};
use sim_engine::{NodeNo, WriteLossCause};
use sim_node::Notice;

/// How long a promotion or startup may take, in microseconds. Lost writes are shown after the
/// node's last change in this window.
const SETTLE_MICROS: u64 = 50_000;

pub(super) fn add(trace: &Trace<'_>, zero: Time, events: &mut Vec<PageEvent>) {
    add_workload_losses(trace, zero, events);

    let histories = data_loss::write_histories(trace);
    let names = DisplayNames::of(&trace.plan.roster);
    add_command_losses(&histories, &names, zero, events);
    add_restored_commands(&histories, &names, zero, events);
    events.shared_sort_by_key(|event| event.at);
}

/// Adds an event for the writes of redis-cli that each node has lost at one time.
fn add_command_losses(
    histories: &[WriteHistory],
    names: &DisplayNames,
    zero: Time,
    events: &mut Vec<PageEvent>,
) {
    let mut groups = BTreeMap::new();
    for write in histories {
        for &(at, cause) in &write.losses {
            let (_, _, count) = groups.entry((at, write.node)).or_insert((write, cause, 0));
            *count += 1;
        }
    }

    for ((at, _), (first, cause, count)) in groups {
        let (NodeNo(node), _) = nodes_of(cause);
        let text = formatter::lost_commands(names, &first.text, count, cause);
        let loss = PageEventKind::Observed { node, kind: LOST_WRITES_KIND, text, log: Vec::new() };
        events.push(PageEvent::new(at.max(zero).0, loss));
    }
}

/// Adds an event for the lost writes of redis-cli that a restarted node brings back from its disk.
fn add_restored_commands(
    histories: &[WriteHistory],
    names: &DisplayNames,
    zero: Time,
    events: &mut Vec<PageEvent>,
) {
    let mut groups = BTreeMap::new();
    for write in histories {
        for pair in write.states.windows(2) {
            if let [(_, WriteState::Lost), (at, WriteState::Held(nodes))] = pair {
                let (_, count) = groups.entry((*at, nodes)).or_insert((write, 0));
                *count += 1;
            }
        }
    }

    for ((at, nodes), (first, count)) in groups {
        let text = formatter::restored_commands(names, &first.text, count, nodes);
        let kind = "restores-writes";
        let event = PageEventKind::Observed { node: nodes[0].0, kind, text, log: Vec::new() };
        events.push(PageEvent::new(at.max(zero).0, event));
    }
}

/// Adds the events for each cause of lost writes, summed over all workloads.
///
/// The audit dates a loss from the failover. A replaced master that keeps running can still have
/// the writes, so the page reports them as missing until that master drops its data.
fn add_workload_losses(trace: &Trace<'_>, zero: Time, events: &mut Vec<PageEvent>) {
    for LossGroup { at, cause, writes } in group_losses(trace) {
        let loss = page_loss(cause, writes);
        let shown_at = settled_at(events, at.max(zero).0, loss.node);
        let Some(master) = replaced_master(cause).filter(|&node| is_alive(trace, node, at)) else {
            events.push(PageEvent::new(shown_at, PageEventKind::Lost { loss, dropped_by: None }));
            continue;
        };

        events.push(PageEvent::new(shown_at, PageEventKind::Missing(loss.clone())));
        if let Some(dropped_at) = next_data_drop(trace, master, at) {
            let lost = PageEventKind::Lost { loss, dropped_by: Some(master.0) };
            events.push(PageEvent::new(dropped_at.0.max(shown_at), lost));
        }
    }
}

/// The writes that were lost at the same time and for the same reason.
struct LossGroup {
    at: Time,
    cause: WriteLossCause,
    /// The number of writes, by workload name.
    writes: BTreeMap<String, u64>,
}

fn group_losses(trace: &Trace<'_>) -> Vec<LossGroup> {
    let mut groups: Vec<LossGroup> = Vec::new();
    for workload in &trace.workloads {
        for event in workload.events.iter().filter(|event| event.lost > 0) {
            let name = workload.name.clone();
            match groups.iter_mut().find(|group| group.at == event.at && group.cause == event.cause)
            {
                Some(group) => *group.writes.entry(name).or_default() += event.lost,
                None => {
                    let writes = BTreeMap::from([(name, event.lost)]);
                    groups.push(LossGroup { at: event.at, cause: event.cause, writes });
                }
            }
        }
    }
    groups
}

/// Returns the replaced master, unless the cause is that it has discarded the writes.
fn replaced_master(cause: WriteLossCause) -> Option<NodeNo> {
    match cause {
        WriteLossCause::Failover { master, .. } => master,
        WriteLossCause::StaleMaster { master, is_resolved: false, .. } => Some(master),
        WriteLossCause::StaleMaster { .. }
        | WriteLossCause::Restart(_)
        | WriteLossCause::Exit(_)
        | WriteLossCause::Flush(_)
        | WriteLossCause::Migration(_)
        | WriteLossCause::Unknown(_) => None,
    }
}

fn ends_process(kind: &EventKind, node: NodeNo) -> bool {
    matches!(*kind, EventKind::Crashed(ended) | EventKind::Exited(ended, _) if ended == node)
}

/// Returns true if the node's process is running or paused.
fn is_alive(trace: &Trace<'_>, node: NodeNo, at: Time) -> bool {
    let earlier = trace.events.iter().rev().filter(|event| event.at <= at);
    let mut since_start = earlier.take_while(
        |event| !matches!(event.kind, EventKind::Started(started, _) if started == node),
    );
    !since_start.any(|event| ends_process(&event.kind, node))
}

/// Returns the time of the node's next full resync, flush or exit.
fn next_data_drop(trace: &Trace<'_>, node: NodeNo, from: Time) -> Option<Time> {
    let drops_data = |kind: &EventKind| match *kind {
        EventKind::Notice(reporter, Notice::Loaded | Notice::Flushed) => reporter == node,
        _ => ends_process(kind, node),
    };
    trace
        .events
        .iter()
        .find(|event| event.at >= from && drops_data(&event.kind))
        .map(|event| event.at)
}

/// Returns the node whose action loses the writes, and the one that it replaces or gives way to.
fn nodes_of(cause: WriteLossCause) -> (NodeNo, Option<NodeNo>) {
    match cause {
        WriteLossCause::Failover { successor, master, .. } => (successor, master),
        WriteLossCause::StaleMaster { master, successor, .. } => (master, Some(successor)),
        WriteLossCause::Restart(node)
        | WriteLossCause::Exit(node)
        | WriteLossCause::Flush(node)
        | WriteLossCause::Migration(node)
        | WriteLossCause::Unknown(node) => (node, None),
    }
}

fn page_loss(cause: WriteLossCause, workloads: BTreeMap<String, u64>) -> PageLoss {
    let (node, other) = nodes_of(cause);
    let loss_kind = match cause {
        WriteLossCause::StaleMaster { is_resolved: false, .. } => "deserted",
        _ => cause.label(),
    };
    PageLoss {
        node: node.0,
        writes: workloads.values().sum(),
        workloads,
        how: loss_kind,
        other: other.map(|NodeNo(other)| other),
        cause,
    }
}

/// Returns the time of the node's last role, slot or state change within `SETTLE_MICROS` of `at`.
fn settled_at(events: &[PageEvent], at: u64, loser: u32) -> u64 {
    let is_part = |event: &&PageEvent| match event.what {
        PageEventKind::Role { node, .. }
        | PageEventKind::Slots { node, .. }
        | PageEventKind::State { node, .. } => {
            node == loser && (at..at + SETTLE_MICROS).contains(&event.at)
        }
        _ => false,
    };
    events.iter().filter(is_part).map(|event| event.at).max().unwrap_or(at)
}
