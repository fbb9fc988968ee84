//! Collects the faults and the repairs of a run.

use crate::story::account::fact::{Fact, LinkEvent, NodeEvent, Side, Split, Timed};
use crate::story::causes::is_repair;
use crate::story::cuts::{Cuts, Sides};
use crate::story::shard::Ledger;
use crate::story::{Act, Story, StoryEvent};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_node::effect::{Exit, Notice};

/// Returns the faults and the repairs that are not part of an operation.
pub(super) fn collect(story: &Story<'_>) -> Vec<Timed<'static>> {
    let mut ledger = Ledger::new(story);
    let mut cuts = Cuts::default();
    let mut facts = Vec::new();
    for (index, event) in story.turns.iter().enumerate() {
        if story.operations().covered.contains(&index) {
            continue;
        }
        let mut found = Vec::from_iter(stop(event, &story.turns[..index]));
        if let Act::Fault(fault) = &event.act {
            ledger.apply_until(index);
            found.extend(of_fault(fault, &ledger));
            found.extend(of_paths(fault, &mut cuts, &ledger));
        }
        facts.extend(found.into_iter().map(|fact| Timed::new(story, index, fact)));
    }
    facts
}

fn of_fault(fault: &Fault, ledger: &Ledger<'_>) -> Option<Fact<'static>> {
    let on_node = |node, event| Fact::Nodes(vec![node], event);
    let on_link = |from, to, event| Fact::Links(vec![(from, to)], event);
    let repairs = is_repair(fault);

    Some(match *fault {
        Fault::Delay(from, to, _) if repairs => on_link(from, to, LinkEvent::DelayEnded),
        Fault::Delay(from, to, delay) => on_link(from, to, LinkEvent::Delayed(delay.high)),
        Fault::Loss(from, to, _) if repairs => on_link(from, to, LinkEvent::LossEnded),
        Fault::Loss(from, to, per_mille) => on_link(from, to, LinkEvent::Lossy(per_mille)),
        Fault::Trap((from, to, _), _) => on_link(from.into(), to.into(), LinkEvent::Intercepted),
        Fault::Release(from, to) => on_link(from.into(), to.into(), LinkEvent::Released),

        Fault::Resume(node) if ledger.view.node(node).is_responsive() => return None,
        Fault::Resume(node) if !ledger.view.node(node).is_running() => return None,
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
            let other = ledger.story.plan.roster.at(address).filter(|&other| other != node);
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
fn of_paths(fault: &Fault, cuts: &mut Cuts, ledger: &Ledger<'_>) -> Vec<Fact<'static>> {
    if !matches!(fault, Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal) {
        return Vec::new();
    }
    let directory = &ledger.story.plan.roster;
    let was_split = cuts.splits(directory.all());
    let before = cuts.paths().clone();
    let is_healed = cuts.apply(fault, directory.all());
    let changed = Vec::from_iter(before.symmetric_difference(cuts.paths()).copied());
    if changed.is_empty() {
        return Vec::new();
    }
    if is_healed && was_split {
        return vec![Fact::Healed];
    }

    let sides = split(cuts, ledger);
    if is_repair(fault) {
        let restored = Fact::Links(changed, LinkEvent::Restored);
        return [restored].into_iter().chain(sides.map(Fact::StillSplit)).collect();
    }

    // Other cuts do not hide the sides of a new partition.
    let mut own = Cuts::default();
    own.apply(fault, directory.all());
    let sides = sides.or_else(|| split(&own, ledger));
    vec![sides.map_or(Fact::Links(changed, LinkEvent::Cut), Fact::Split)]
}

/// Returns the sides, if the cuts are exactly those between several groups of nodes.
fn split(cuts: &Cuts, ledger: &Ledger<'_>) -> Option<Split> {
    let mut sides = Vec::new();
    for sites in Sides::of(cuts.paths(), &ledger.story.plan.roster)?.groups() {
        let nodes = Vec::from_iter(sites.iter().filter_map(|site| site.node()));
        let working_masters = nodes.iter().filter(|&&node| is_working_master(node, ledger)).count();
        sides.push(Side { nodes, working_masters, has_clients: sites.contains(&Site::Clients) });
    }
    let witness = ledger.view.nodes().find(|&(node, _)| is_working_master(node, ledger));
    let masters = witness.map_or(0, |(_, view)| view.voters().len());
    sides.iter().all(|side| !side.nodes.is_empty()).then_some(Split { sides, masters })
}

/// Returns true if a node responds, claims slots, and has not been replaced.
fn is_working_master(node: NodeNo, ledger: &Ledger<'_>) -> bool {
    let view = ledger.view.node(node);
    let Some(id) = view.id() else { return false };
    view.owns_slots(id) && ledger.responsive(id).is_some() && ledger.successor(id).is_none()
}

/// Returns a fact if an event stops a node. `earlier` has the events before it.
fn stop(event: &StoryEvent, earlier: &[StoryEvent]) -> Option<Fact<'static>> {
    let mut instant = earlier.iter().rev().take_while(|other| other.at == event.at);
    let mut has_lost_power =
        |node| instant.any(|it| matches!(it.act, Act::Fault(Fault::PowerOff(off)) if off == node));
    let (node, how) = match event.act {
        Act::Fault(Fault::Pause(node)) => (node, NodeEvent::Paused),
        Act::Notice(node, Notice::DebugSleep(_)) => (node, NodeEvent::Slept),
        Act::Crashed(node) | Act::Ended(node, Some(Exit::Crash)) => (node, NodeEvent::Crashed),
        Act::Ended(node, Some(Exit::Fatal)) => (node, NodeEvent::Exited),
        Act::Ended(node, None) if has_lost_power(node) => (node, NodeEvent::LostPower),
        Act::Ended(node, None) => (node, NodeEvent::Killed),
        _ => return None,
    };
    Some(Fact::Nodes(vec![node], how))
}
