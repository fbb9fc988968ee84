//! Describes process, network, disk and clock faults.

use std::net::SocketAddr;

use crate::trace::cuts::PartitionSides;
use crate::trace::format::{duration, slots, verb};
use crate::trace::formatter::EventFormatter;
use crate::trace::formatter::events::unzip_unique;
use crate::trace::formatter::partitions::PathChange;
use crate::trace::row::{Occupant, StopCause};
use sim_core::{SlotSet, Span};
use sim_engine::{Fault, NodeNo};
use sim_scenario::step::Step;

fn stop_verb(cause: StopCause, nodes: usize) -> &'static str {
    match cause {
        StopCause::Killed => verb(nodes, "is killed", "are killed"),
        StopCause::Crashed => verb(nodes, "crashes with SIGSEGV", "crash with SIGSEGV"),
        StopCause::Aborted => verb(nodes, "crashes", "crash"),
        StopCause::PowerLost => verb(nodes, "loses power", "lose power"),
        StopCause::ShutDown => verb(nodes, "shuts down", "shut down"),
        StopCause::Failed => verb(nodes, "exits with an error", "exit with an error"),
        StopCause::Paused => verb(nodes, "is paused by SIGSTOP", "are paused by SIGSTOP"),
    }
}

impl EventFormatter<'_> {
    /// Describes nodes that stopped for the same cause, with the slots that they owned.
    pub(super) fn describe_stop(&self, cause: StopCause, stopped: &[(NodeNo, SlotSet)]) -> String {
        // List masters first, so that the slot ranges are attributed to the right nodes.
        let (masters, others): (Vec<_>, Vec<_>) =
            stopped.iter().partition(|(_, slots)| !slots.is_empty());
        let nodes: Vec<NodeNo> = masters.iter().chain(&others).map(|(node, _)| *node).collect();
        let stop_phrase = stop_verb(cause, nodes.len());
        if masters.is_empty() {
            return format!("{} {stop_phrase}", self.names.list(&nodes));
        }

        let mut owned_slots = SlotSet::default();
        for (_, slots) in &masters {
            owned_slots.union_with(slots);
        }
        let noun = verb(masters.len(), "master", "masters");
        let ownership = format!("({noun} of {})", slots(&owned_slots));

        let has_one_master = masters.iter().all(|(node, _)| *node == nodes[0]);
        if has_one_master && nodes.len() > 1 {
            let others = self.names.list(&nodes[1..]);
            format!("{} {ownership} and {others} {stop_phrase}", self.name(nodes[0]))
        } else if !others.is_empty() {
            format!(
                "{} {stop_phrase}, including the masters of {}",
                self.names.list(&nodes),
                slots(&owned_slots)
            )
        } else {
            format!("{} {stop_phrase} {ownership}", self.names.list(&nodes))
        }
    }

    /// Describes simultaneous faults. `sides` is the partition after all of them, if there is one.
    pub(in crate::trace) fn describe_faults(
        &self,
        faults: &[Fault],
        mut sides: Option<&PartitionSides>,
    ) -> String {
        let mut clauses = Vec::new();
        // Go backwards, because the sides belong to the last change of the network.
        for group in faults.chunk_by(|a, b| PathChange::of(a) == PathChange::of(b)).rev() {
            clauses.push(match PathChange::of(&group[0]) {
                Some(PathChange::Cut) => self.describe_cuts(group, sides.take()),
                Some(PathChange::Restored) => self.describe_repairs(group, sides.take()),
                None => self.other_faults(group),
            });
        }
        clauses.reverse();
        clauses.join("; ")
    }

    fn other_faults(&self, faults: &[Fault]) -> String {
        if let Some(text) = self.describe_impairments(faults) {
            return text;
        }
        match faults {
            [Fault::Move(..), ..]
                if faults.iter().all(|fault| matches!(fault, Fault::Move(..))) =>
            {
                self.describe_address_change(faults)
            }
            [Fault::LoseConfig(node)] => format!("{} loses its nodes.conf", self.name(*node)),
            [Fault::LoseDisk(node)] => format!("{} loses its disk", self.name(*node)),
            [Fault::Snapshot(node)] => format!("the disk of {} is copied", self.name(*node)),
            [Fault::Restore(node)] => {
                format!("{} is restored from an old disk copy", self.name(*node))
            }
            faults => self.describe_as_steps(faults),
        }
    }

    /// Describes where nodes were moved to. If a node moved several times, only its final address
    /// is shown.
    fn describe_address_change(&self, faults: &[Fault]) -> String {
        let mut places: Vec<(NodeNo, SocketAddr)> = Vec::new();
        for fault in faults {
            if let Fault::Move(node, to) = *fault {
                places.retain(|(other, _)| *other != node);
                places.push((node, to));
            }
        }
        match places.as_slice() {
            [(node, to)] => format!("{} moves to {to}", self.name(*node)),
            [first, rest @ ..] if rest.len() < 4 => {
                let rest = rest.iter().map(|(node, to)| format!("{} to {to}", self.name(*node)));
                let rest: Vec<String> = rest.collect();
                format!("{} moves to {}, {}", self.name(first.0), first.1, rest.join(", "))
            }
            all => format!("{} nodes move to new addresses", all.len()),
        }
    }

    /// Describes nodes that try to reach peers at stale addresses.
    pub(super) fn stale_addresses(&self, pairs: &[(NodeNo, NodeNo)], finds: Occupant) -> String {
        let (nodes, peers) = unzip_unique(pairs);
        let is_mutual = nodes.len() > 1 && peers.iter().all(|peer| nodes.contains(peer));

        let subject = self.names.list(&nodes);
        let tries = verb(nodes.len(), "tries", "try");
        let target = if is_mutual { "each other".to_owned() } else { self.names.list(&peers) };
        let address = verb(peers.len(), "its old address", "their old addresses");

        match finds {
            Occupant::Itself if is_mutual => {
                format!("{subject} have swapped addresses, and each connects to itself")
            }
            Occupant::Itself => {
                let has = verb(nodes.len(), "has", "have");
                let connects = verb(nodes.len(), "connects to itself", "each connects to itself");
                format!("{subject} {has} the old address of {target}, and {connects}")
            }
            Occupant::Other(occupant) => {
                let occupant = self.name(occupant);
                format!("{subject} {tries} to reach {target} at {address}, now used by {occupant}")
            }
            Occupant::Nothing => format!("{subject} {tries} to reach {target} at {address}"),
        }
    }

    /// Describes faults in scenario syntax where possible.
    fn describe_as_steps(&self, faults: &[Fault]) -> String {
        if let Some(text) = self.scenario_syntax(faults) {
            return text;
        }
        let texts: Vec<String> = faults.iter().map(|fault| self.single_fault(fault)).collect();
        texts.join("; ")
    }

    fn scenario_syntax(&self, faults: &[Fault]) -> Option<String> {
        let lines = Step::Faults(faults.to_vec()).lines(self.roster).ok()?;
        Some(lines.join("; "))
    }

    fn single_fault(&self, fault: &Fault) -> String {
        match fault {
            Fault::Clock(node, 0) => format!("the clock of {} is correct again", self.name(*node)),
            Fault::Clock(node, offset) => {
                let skew = duration(Span(offset.unsigned_abs()));
                let direction = if *offset < 0 { "behind" } else { "ahead" };
                format!("the clock of {} is {skew} {direction}", self.name(*node))
            }
            _ => self
                .scenario_syntax(std::slice::from_ref(fault))
                .unwrap_or_else(|| "a fault is injected".to_owned()),
        }
    }
}
