//! Collects the faults and the repairs of a run.

use crate::trace::causes::is_repair;
use crate::trace::cuts::{Cuts, PartitionSides};
use crate::trace::shard::TraceCursor;
use crate::trace::summary::fact::{
    LinkFaultEvent, NodeEvent, PartitionSummary, SideSummary, SummaryFact, TimedFact,
};
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_engine::{Fault, NodeNo, Site};
use sim_node::{Exit, Notice};

/// Returns the faults and the repairs that are not part of an operation.
pub(super) fn collect(trace: &Trace<'_>) -> Vec<TimedFact<'static>> {
    let mut cursor = TraceCursor::new(trace);
    let mut cuts = Cuts::default();
    let mut facts = Vec::new();
    for (index, event) in trace.events.iter().enumerate() {
        if trace.operations().covered_events.contains(&index) {
            continue;
        }
        let mut found = Vec::from_iter(stop_fact(event, &trace.events[..index]));
        if let EventKind::Fault(fault) = &event.kind {
            cursor.apply_until(index);
            found.extend(fault_fact(fault, &cursor));
            found.extend(path_facts(fault, &mut cuts, &cursor));
        }
        facts.extend(found.into_iter().map(|fact| TimedFact::new(trace, index, fact)));
    }
    facts
}

fn fault_fact(fault: &Fault, cursor: &TraceCursor<'_>) -> Option<SummaryFact<'static>> {
    let on_node = |node, event| SummaryFact::NodeFault(vec![node], event);
    let on_link = |from, to, event| SummaryFact::LinkFault(vec![(from, to)], event);
    let repairs = is_repair(fault);

    Some(match *fault {
        Fault::Delay(from, to, _) if repairs => on_link(from, to, LinkFaultEvent::DelayEnded),
        Fault::Delay(from, to, delay) => on_link(from, to, LinkFaultEvent::Delayed(delay.high)),
        Fault::Loss(from, to, _) if repairs => on_link(from, to, LinkFaultEvent::LossEnded),
        Fault::Loss(from, to, per_mille) => on_link(from, to, LinkFaultEvent::Lossy(per_mille)),
        Fault::Trap((from, to, _), _) => {
            on_link(from.into(), to.into(), LinkFaultEvent::Intercepted)
        }
        Fault::Release(from, to) => on_link(from.into(), to.into(), LinkFaultEvent::Released),

        Fault::Resume(node) if cursor.view.node(node).is_responsive() => return None,
        Fault::Resume(node) if !cursor.view.node(node).is_running() => return None,
        Fault::Resume(node) => on_node(node, NodeEvent::Resumed),
        Fault::Clock(node, offset) => on_node(node, NodeEvent::ClockSet(offset)),
        Fault::ClockJump(node, _) => on_node(node, NodeEvent::ClockJumped),
        Fault::Drift(node, drift) => on_node(node, NodeEvent::ClockDrifts(drift)),
        Fault::SlowDisk(node, _) if repairs => on_node(node, NodeEvent::DiskRecovered),
        Fault::SlowDisk(node, _) => on_node(node, NodeEvent::DiskSlowed),
        Fault::LoseConfig(node) => on_node(node, NodeEvent::ConfigLost),
        Fault::TearConfig(node) => on_node(node, NodeEvent::ConfigTorn),
        Fault::Restore(node) => on_node(node, NodeEvent::DiskRestored),
        Fault::LoseDisk(node) => on_node(node, NodeEvent::DiskLost),
        Fault::Move(node, address) => {
            let other = cursor.trace.plan.roster.at(address).filter(|&other| other != node);
            on_node(node, NodeEvent::AddressChanged(other))
        }

        // These stop or start a process, which has an event of its own.
        Fault::Kill(_) | Fault::Crash(_) | Fault::Terminate(_) | Fault::PowerOff(_) => return None,
        Fault::Pause(_) | Fault::Start(_) => return None,
        // These do no harm by themselves, or only change paths.
        Fault::Arm(..) | Fault::Disarm(_) | Fault::Snapshot(_) => return None,
        Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal => return None,
    })
}

/// Applies a fault to the cuts, and returns the facts on the paths that it changes.
fn path_facts(
    fault: &Fault,
    cuts: &mut Cuts,
    cursor: &TraceCursor<'_>,
) -> Vec<SummaryFact<'static>> {
    if !matches!(fault, Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal) {
        return Vec::new();
    }
    let directory = &cursor.trace.plan.roster;
    let was_split = cuts.separates(directory.all());
    let before = cuts.paths().clone();
    let is_healed = cuts.apply(fault, directory.all());
    let changed = Vec::from_iter(before.symmetric_difference(cuts.paths()).copied());
    if changed.is_empty() {
        return Vec::new();
    }
    if is_healed && was_split {
        return vec![SummaryFact::Healed];
    }

    let sides = partition_summary(cuts, cursor);
    if is_repair(fault) {
        let restored = SummaryFact::LinkFault(changed, LinkFaultEvent::Restored);
        return [restored].into_iter().chain(sides.map(SummaryFact::StillPartitioned)).collect();
    }

    // Other cuts do not hide the sides of a new partition.
    let mut own = Cuts::default();
    own.apply(fault, directory.all());
    let sides = sides.or_else(|| partition_summary(&own, cursor));
    vec![
        sides
            .map_or(SummaryFact::LinkFault(changed, LinkFaultEvent::Cut), SummaryFact::Partitioned),
    ]
}

/// Returns the sides, if the cuts are exactly those between several groups of nodes.
fn partition_summary(cuts: &Cuts, cursor: &TraceCursor<'_>) -> Option<PartitionSummary> {
    let mut sides = Vec::new();
    for sites in PartitionSides::of(cuts.paths(), &cursor.trace.plan.roster)?.groups() {
        let nodes = Vec::from_iter(sites.iter().filter_map(|site| site.node()));
        let working_masters = nodes.iter().filter(|&&node| is_working_master(node, cursor)).count();
        sides.push(SideSummary {
            nodes,
            working_masters,
            has_clients: sites.contains(&Site::Clients),
        });
    }
    let witness = cursor.view.nodes().find(|&(node, _)| is_working_master(node, cursor));
    let masters = witness.map_or(0, |(_, view)| view.voters().len());
    sides.iter().all(|side| !side.nodes.is_empty()).then_some(PartitionSummary { sides, masters })
}

/// Returns true if a node responds, claims slots, and has not been replaced.
fn is_working_master(node: NodeNo, cursor: &TraceCursor<'_>) -> bool {
    let view = cursor.view.node(node);
    let Some(id) = view.id() else { return false };
    view.owns_slots(id) && cursor.responsive_node(id).is_some() && cursor.successor(id).is_none()
}

/// Returns a fact if an event stops a node. `earlier` has the events before it.
fn stop_fact(event: &TraceEvent, earlier: &[TraceEvent]) -> Option<SummaryFact<'static>> {
    let mut instant = earlier.iter().rev().take_while(|other| other.at == event.at);
    let mut has_lost_power = |node| {
        instant.any(|it| matches!(it.kind, EventKind::Fault(Fault::PowerOff(off)) if off == node))
    };
    let (node, how) = match event.kind {
        EventKind::Fault(Fault::Pause(node)) => (node, NodeEvent::Paused),
        EventKind::Notice(node, Notice::DebugSleep(_)) => (node, NodeEvent::Slept),
        EventKind::Crashed(node) | EventKind::Exited(node, Some(Exit::Crash)) => {
            (node, NodeEvent::Crashed)
        }
        EventKind::Exited(node, Some(Exit::Fatal)) => (node, NodeEvent::Exited),
        EventKind::Exited(node, None) if has_lost_power(node) => (node, NodeEvent::LostPower),
        EventKind::Exited(node, None) => (node, NodeEvent::Killed),
        _ => return None,
    };
    Some(SummaryFact::NodeFault(vec![node], how))
}
