//! The predicates and noun phrases for nodes, links, sides and operations.

use std::collections::BTreeSet;

use crate::trace::commands::CliOutcome;
use crate::trace::format::{DisplayNames, NAMED_NODES_MAX, duration, verb};
use crate::trace::operations::{
    ClusterChange, FailoverFailure, Migration, NodeChange, Restart, RestartChanges, SlotMoves,
    UnfinishedOperation,
};
use crate::trace::summary::fact::{LinkFaultEvent, NodeEvent, PartitionSummary};
use sim_core::{Span, Version};
use sim_engine::{NodeNo, Site};
use sim_runner::report::count;
use sim_scenario::units::plural;

pub(super) fn node_event(event: NodeEvent, nodes: usize, names: &DisplayNames) -> String {
    let was = verb(nodes, "was", "were");
    match event {
        NodeEvent::Killed => format!("{was} killed"),
        NodeEvent::Crashed => "crashed".into(),
        NodeEvent::Exited => "exited".into(),
        NodeEvent::LostPower => "lost power".into(),
        NodeEvent::Paused => format!("{was} paused"),
        NodeEvent::Slept => format!("{was} blocked by DEBUG SLEEP"),
        NodeEvent::ClockSet(0) => "had the clock corrected".into(),
        NodeEvent::ClockSet(offset) => {
            let direction = if offset < 0 { "behind" } else { "ahead" };
            format!("had the clock set {} {direction}", duration(Span(offset.unsigned_abs())))
        }
        NodeEvent::ClockJumped => "had a clock jump".into(),
        NodeEvent::ClockDrifts(drift) => format!("got a clock drift of {drift:+} ppm"),
        NodeEvent::DiskSlowed => "got a slow disk".into(),
        NodeEvent::ConfigLost => "lost nodes.conf".into(),
        NodeEvent::ConfigTorn => "had nodes.conf truncated".into(),
        NodeEvent::DiskRestored => format!("{was} restored from a disk snapshot"),
        NodeEvent::DiskLost => "lost all files".into(),
        NodeEvent::AddressChanged(None) => "changed address".into(),
        NodeEvent::AddressChanged(Some(of)) => format!("took {}'s address", names.name(of)),
        NodeEvent::Resumed => format!("{was} resumed"),
        NodeEvent::DiskRecovered => "regained normal disk speed".into(),
    }
}

pub(super) fn link_event(
    paths: &[(Site, Site)],
    event: LinkFaultEvent,
    names: &DisplayNames,
) -> String {
    let (links, count) = describe_links(paths, names);
    let was = verb(count, "was", "were");
    match event {
        LinkFaultEvent::Cut => format!("{links} {was} cut"),
        LinkFaultEvent::Delayed(most) => {
            format!("{links} {was} delayed by up to {}", duration(most))
        }
        LinkFaultEvent::Lossy(per_mille) => {
            format!("{links} began to lose {}% of packets", f64::from(per_mille) / 10.0)
        }
        LinkFaultEvent::Intercepted => {
            format!("a step was set to drop or hold messages on {links}")
        }
        LinkFaultEvent::Restored => format!("{links} {was} restored"),
        LinkFaultEvent::DelayEnded => format!("the delay on {links} ended"),
        LinkFaultEvent::LossEnded => format!("the packet loss on {links} ended"),
        LinkFaultEvent::Released => format!("the messages held on {links} were released"),
    }
}

/// Returns a noun phrase for a set of one-way paths, and the number of links that they are on.
fn describe_links(paths: &[(Site, Site)], names: &DisplayNames) -> (String, usize) {
    let paths = BTreeSet::from_iter(paths.iter().copied());
    let links = BTreeSet::from_iter(paths.iter().map(|&(from, to)| (from.min(to), from.max(to))));
    let name = |site: Site| site.node().map_or("the clients", |node| names.name(node));

    let is_hub = |&site: &Site| links.iter().all(|&(one, other)| site == one || site == other);
    let Some(hub) = paths.first().and_then(|&(from, to)| [from, to].into_iter().find(is_hub))
    else {
        return (format!("{} links", links.len()), links.len());
    };
    let ends = links.iter().map(|&(one, other)| if one == hub { other } else { one });
    let nodes = Vec::from_iter(ends.filter_map(Site::node));
    let peers = match nodes.len() {
        0 => "the clients".to_owned(),
        all if all == links.len() => names.list(&nodes),
        _ => format!("{} and the clients", names.list(&nodes)),
    };

    let link = verb(links.len(), "link", "links");
    let text = match paths.iter().filter(|&&(from, _)| from == hub).count() {
        0 => format!("the {link} from {peers} to {}", name(hub)),
        all if all == paths.len() => format!("the {link} from {} to {peers}", name(hub)),
        _ if links.len() == 1 => format!("the link between {} and {peers}", name(hub)),
        _ => format!("the links of {} to {peers}", name(hub)),
    };
    (text, links.len())
}

/// Lists the sides of a partition with their masters, unless there are too many.
pub(super) fn describe_sides(summary: &PartitionSummary, names: &DisplayNames) -> String {
    let lacks_majority = summary.masters > 0 && !summary.has_majority();
    let remark = if lacks_majority { ". No side had a majority of the masters" } else { "" };
    if summary.sides.len() > NAMED_NODES_MAX {
        return format!("{} sides{remark}", summary.sides.len());
    }
    let working: usize = summary.sides.iter().map(|side| side.working_masters).sum();
    let noun = if working < summary.masters { "working master" } else { "master" };
    let sides = summary.sides.iter().map(|side| {
        let clients = if side.has_clients { ", with the clients" } else { "" };
        format!("{} ({}{clients})", names.list(&side.nodes), plural(side.working_masters, noun))
    });
    Vec::from_iter(sides).join(" | ") + remark
}

pub(super) fn node_change(change: &NodeChange, nodes: usize, names: &DisplayNames) -> String {
    let was = verb(nodes, "was", "were");
    let replica = verb(nodes, "a replica", "replicas");
    let each = verb(nodes, "", " each");
    let name = |node: &NodeNo| names.name(*node);
    match change {
        NodeChange::FirstStart => format!("{was} started"),
        NodeChange::Stopped => "shut down".into(),
        NodeChange::Started(changes) => {
            format!("{was} restarted{}", describe_restart_changes(changes, nodes))
        }
        NodeChange::Restarted(restart) => format!("{was} {}", describe_restart(restart, nodes)),
        NodeChange::Demoted => format!("stepped down and became {replica}"),
        NodeChange::Formed => "formed a cluster".into(),
        NodeChange::Joined(None) => format!("{was} added"),
        NodeChange::Joined(Some(master)) => format!("{was} added as {replica} of {}", name(master)),
        NodeChange::MasterChanged(master) => format!("{was} made {replica} of {}", name(master)),
        NodeChange::Migrated(master) => {
            format!("migrated to {}, which had no working replica", name(master))
        }
        NodeChange::Forgotten(by) => format!("{was} forgotten by only {}", names.list(by)),
        NodeChange::Rejoined => "came back through gossip".into(),
        NodeChange::Removed { is_old_id, still_known_by } => {
            let old_id = if *is_old_id { " under a former ID" } else { "" };
            match &still_known_by[..] {
                [] => format!("{was} removed{old_id}"),
                by => format!("{was} removed{old_id}, except from the table of {}", names.list(by)),
            }
        }
        NodeChange::Reset => format!("{was} reset"),
        NodeChange::Assigned(slots) => {
            format!("{was} assigned {}{each}", format_slot_count(*slots))
        }
        NodeChange::Unassigned(slots) => format!("had {}{each} deleted", format_slot_count(*slots)),
    }
}

fn describe_restart(restart: &Restart, nodes: usize) -> String {
    let Restart { changes, is_pod, is_concurrent } = *restart;
    let age = |version: Version| (version.release().series(), version.release().number());
    let action = match changes.upgrade {
        None => "restarted".to_owned(),
        Some((old, new)) if age(new) < age(old) => format!("downgraded to {}", new.display_title()),
        Some((_, new)) => format!("upgraded to {}", new.display_title()),
    };
    let place = if is_pod { verb(nodes, " in a new pod", " in new pods") } else { "" };
    let others = describe_restart_changes(&RestartChanges { upgrade: None, ..changes }, nodes);
    let order = if nodes > 1 && !is_concurrent { " in turn" } else { "" };
    format!("{action}{place}{others}{order}")
}

/// Describes what a restart has changed, such as the node ID. Returns an empty string if nothing.
fn describe_restart_changes(changes: &RestartChanges, nodes: usize) -> String {
    let version = changes.upgrade.map(|(_, new)| format!(" on {}", new.display_title()));
    let id = if changes.has_new_id { verb(nodes, " with a new ID", " with new IDs") } else { "" };
    version.unwrap_or_default() + id
}

/// Returns the nodes that are the subject, if any, and the rest of the clause.
pub(super) fn cluster_change(
    change: &ClusterChange,
    names: &DisplayNames,
) -> (Vec<NodeNo>, String) {
    let clause = match *change {
        ClusterChange::Node(..) => unreachable!("the change of a node has its own fact"),
        ClusterChange::SlotsMoved(ref moved) => return describe_slot_moves(moved, names),
        ClusterChange::Created { masters, replicas } => {
            let replicas = plural(replicas, "replica");
            format!("a cluster of {} and {replicas} was created", plural(masters, "master"))
        }
        ClusterChange::Merged(one, other) => {
            format!("a MEET between {} merged their clusters", names.list(&[one, other]))
        }
        ClusterChange::FailedFailover(node, failure) => {
            let outcome = match failure {
                FailoverFailure::OnMaster => "was refused, as on any master",
                FailoverFailure::Refused => "was refused",
                FailoverFailure::TimedOut => "timed out",
            };
            format!("the manual failover on {} {outcome}", names.name(node))
        }
        ClusterChange::FailedMigration(failed) => format!("an {} failed", migration(failed, names)),
        ClusterChange::Imported => "`--cluster import` brought keys into the cluster".to_owned(),
        ClusterChange::FailedCommand(ref name) => format!("a call of `--cluster {name}` failed"),
    };
    (Vec::new(), clause)
}

fn migration(Migration { from, to, slots }: Migration, names: &DisplayNames) -> String {
    let slots = format_slot_count(slots.into());
    format!("atomic migration of {slots} from {} to {}", names.name(from), names.name(to))
}

fn describe_slot_moves(moves: &SlotMoves, names: &DisplayNames) -> (Vec<NodeNo>, String) {
    let total: usize = moves.counts.values().sum();
    let sources = Vec::from_iter(BTreeSet::from_iter(moves.counts.keys().map(|&(from, _)| from)));
    let targets = Vec::from_iter(BTreeSet::from_iter(moves.counts.keys().map(|&(_, to)| to)));
    let route = format!("from {} to {}", names.list(&sources), names.list(&targets));
    let slots = format_slot_count(total);

    let is_remarkable = |name: &str| !moves.is_complete() || total == 0 || name == "fix";
    let Some(command) = moves.command.as_ref().filter(|command| is_remarkable(&command.name))
    else {
        return match targets[..] {
            [_] => (targets, format!("received {slots} from {}", names.list(&sources))),
            _ => (Vec::new(), format!("{slots} moved {route}")),
        };
    };

    let state = match command.outcome {
        None => "was still running",
        Some(CliOutcome::Killed) => "was interrupted",
        Some(CliOutcome::Failed) => "failed",
        Some(CliOutcome::Succeeded) => "succeeded",
        Some(CliOutcome::Piped) => "ended",
    };
    let progress = match command.requested_slots {
        _ if total == 0 => "without moving a slot".to_owned(),
        Some(wanted) => {
            format!("after moving {} of {} {route}", count(total), format_slot_count(wanted))
        }
        None => format!("after moving {slots} {route}"),
    };
    let rest = match (command.open_slot, command.closed_slot) {
        (Some(slot), _) => format!(", with slot {slot} open"),
        (None, Some(slot)) => format!(", and closed slot {slot}"),
        (None, None) => String::new(),
    };
    (Vec::new(), format!("`--cluster {}` {state} {progress}{rest}", command.name))
}

fn format_slot_count(slots: usize) -> String {
    format!("{} {}", count(slots), verb(slots, "slot", "slots"))
}

pub(super) fn describe_unfinished(item: &UnfinishedOperation, names: &DisplayNames) -> String {
    match *item {
        UnfinishedOperation::Pod(ref text) => text.clone(),
        UnfinishedOperation::Migration(pending) => {
            format!("an {} did not finish", migration(pending, names))
        }
        UnfinishedOperation::OldId(node) => {
            format!("the old ID of {} is still listed, until CLUSTER FORGET", names.name(node))
        }
        UnfinishedOperation::Failover(node) => {
            format!("the manual failover on {} did not finish", names.name(node))
        }
    }
}
