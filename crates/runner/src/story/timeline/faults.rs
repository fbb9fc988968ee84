//! Describes process, network, disk and clock faults.

use std::net::SocketAddr;

use crate::story::narration::{duration, slots, verb};
use crate::story::timeline::partitions::{PathChange, Sides};
use crate::story::timeline::row::{Occupant, StopCause};
use crate::story::timeline::sentence::{RowFormatter, ends};
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_scenario::step::Step;
use sim_store::slot::SlotSet;
use sim_store::time::Span;

impl RowFormatter<'_> {
    pub(super) fn stopped(&self, how: StopCause, stopped: &[(NodeNo, SlotSet)]) -> String {
        // List masters first, so that the slot ranges are attributed to the right nodes.
        let (masters, others): (Vec<_>, Vec<_>) =
            stopped.iter().partition(|(_, slots)| !slots.is_empty());
        let nodes: Vec<NodeNo> = masters.iter().chain(&others).map(|(node, _)| *node).collect();
        let one = nodes.len();
        let what = match how {
            StopCause::Killed => verb(one, "is killed", "are killed"),
            StopCause::Crashed => verb(one, "crashes with SIGSEGV", "crash with SIGSEGV"),
            StopCause::Aborted => verb(one, "crashes", "crash"),
            StopCause::PowerLost => verb(one, "loses power", "lose power"),
            StopCause::ShutDown => verb(one, "shuts down", "shut down"),
            StopCause::Failed => verb(one, "exits with an error", "exit with an error"),
            StopCause::Paused => verb(one, "is paused by SIGSTOP", "are paused by SIGSTOP"),
        };
        let mut all = SlotSet::default();
        stopped.iter().for_each(|(_, slots)| all.union_with(slots));
        let master = match stopped.iter().filter(|(_, slots)| !slots.is_empty()).count() {
            0 => String::new(),
            1 => format!(" (master of {})", slots(&all)),
            _ => format!(" (masters of {})", slots(&all)),
        };
        let with_slots =
            |(node, slots): &&(NodeNo, SlotSet)| !slots.is_empty() && *node != nodes[0];
        match stopped.iter().find(with_slots) {
            None if one > 1 && !master.is_empty() => {
                let others = self.names.list(&nodes[1..]);
                format!("{}{master} and {others} {what}", self.name(nodes[0]))
            }
            _ => format!("{} {what}{master}", self.names.list(&nodes)),
        }
    }

    /// Describes simultaneous faults. `sides` is the partition after all of them, if there is one.
    pub(super) fn disturbed(&self, faults: &[Fault], mut sides: Option<&Sides>) -> String {
        let mut clauses = Vec::new();
        // Go backwards, because the sides belong to the last change of the network.
        for group in faults.chunk_by(|a, b| PathChange::of(a) == PathChange::of(b)).rev() {
            clauses.push(match PathChange::of(&group[0]) {
                Some(PathChange::Cut) => self.cuts(group, sides.take()),
                Some(PathChange::Restored) => self.repairs(group, sides.take()),
                None => self.other_faults(group),
            });
        }
        clauses.reverse();
        clauses.join("; ")
    }

    fn other_faults(&self, faults: &[Fault]) -> String {
        match faults {
            [Fault::Move(..), ..] if faults.iter().all(|it| matches!(it, Fault::Move(..))) => {
                self.moved(faults)
            }
            [Fault::LoseConfig(node)] => format!("{} loses its nodes.conf", self.name(*node)),
            [Fault::LoseDisk(node)] => format!("{} loses its disk", self.name(*node)),
            [Fault::Snapshot(node)] => format!("the disk of {} is copied", self.name(*node)),
            [Fault::Restore(node)] => {
                format!("{} is restored from an old disk copy", self.name(*node))
            }
            faults => self.steps(faults),
        }
    }

    /// Describes where nodes were moved to. If a node moved several times, only its final address
    /// is shown.
    fn moved(&self, faults: &[Fault]) -> String {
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
        let (nodes, about) = ends(pairs);
        let (list, one) = (self.names.list(&nodes), nodes.len());
        let is_mutual = one > 1 && about.iter().all(|node| nodes.contains(node));
        let look = verb(one, "tries", "try");
        let peer = match is_mutual {
            true => "each other".to_owned(),
            false => self.names.list(&about),
        };
        let old = if about.len() == 1 { "its old address" } else { "their old addresses" };
        match finds {
            Occupant::Itself if is_mutual => {
                format!("{list} have swapped addresses, and each connects to itself")
            }
            Occupant::Itself => {
                let has = verb(one, "has", "have");
                let dials = verb(one, "connects to itself", "each connects to itself");
                format!("{list} {has} the old address of {peer}, and {dials}")
            }
            Occupant::Other(other) => {
                format!("{list} {look} to reach {peer} at {old}, now used by {}", self.name(other))
            }
            Occupant::Nothing => format!("{list} {look} to reach {peer} at {old}"),
        }
    }

    /// Describes faults in scenario syntax where possible.
    fn steps(&self, faults: &[Fault]) -> String {
        let step = |faults: &[Fault]| Step::Disturb(faults.to_vec()).lines(self.roster).ok();
        if let Some(lines) = step(faults) {
            return lines.join("; ");
        }
        let one = |fault: &Fault| match fault {
            Fault::Clock(node, 0) => format!("the clock of {} is correct again", self.name(*node)),
            Fault::Clock(node, ahead) => {
                let by = duration(Span(ahead.unsigned_abs()));
                let direction = if *ahead < 0 { "behind" } else { "ahead" };
                format!("the clock of {} is {by} {direction}", self.name(*node))
            }
            fault => match step(std::slice::from_ref(fault)) {
                Some(lines) => lines.join("; "),
                None => "a fault is injected".to_owned(),
            },
        };
        let texts: Vec<String> = faults.iter().map(one).collect();
        texts.join("; ")
    }
}
