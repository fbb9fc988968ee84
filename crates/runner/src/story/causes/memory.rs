//! What is remembered of the turns before one: the latest of each kind.

use std::collections::BTreeMap;

use crate::story::{Act, Story, Turn};
use sim_engine::network::graph::Delay;
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::{Fault, View};
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_store::id::NodeIx;
use sim_store::time::Span;

/// Something of which the latest turn is remembered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact {
    /// A process is gone, or stands still.
    Gone(NodeNo),
    /// It is there again.
    Back(NodeNo),
    /// It was told to end, or was ended.
    Struck(NodeNo),
    /// It is to die at some point.
    Armed(NodeNo),
    /// It has stood still.
    Stalled(NodeNo),
    /// Its disk, clock or address is not as it was.
    Hampered(NodeNo),
    /// It has another address.
    Moved(NodeNo),
    /// A node looks for another one at an address that it does not have any more.
    Astray(NodeNo, NodeNo),
    /// What it has on its disk was changed.
    Disk(NodeNo),
    /// It was told at the terminal to do nothing for a while.
    Sleep(NodeNo),
    /// What one node sends to another is late, or lost now and then.
    Hindered(NodeNo, NodeNo),
    /// A node suspects another one.
    Suspicion(NodeNo, NodeIx),
    /// It has it in FAIL.
    Failure(NodeNo, NodeIx),
    /// It does neither any more.
    Relief(NodeNo, NodeIx),
    /// The same, whichever the other node is.
    AnyRelief(NodeNo),
    /// A node has heard from another one that a third one fails.
    Report(NodeNo, NodeIx, NodeIx),
    /// The cluster is ok for a node, or is not.
    State(NodeNo),
    /// A node will ask for votes.
    Candidate(NodeNo),
    /// It asks for votes.
    Election(NodeNo),
    /// A node votes for another one.
    Vote(NodeNo, NodeIx),
    /// A replica was promoted to take a node's place.
    Heir(NodeIx),
    /// A node's replica is its replica no more.
    Deserted(NodeIx),
    /// A node's own role, slots or epoch have changed.
    Own(NodeNo),
    /// Slots have another owner for a node.
    Slots(NodeNo),
    /// All keys of some slots begin to go from a node to another one.
    Migration(NodeIx, NodeIx),
    /// An administrator has told a node something.
    Order(NodeNo),
    /// A node knows another one.
    Known(NodeNo, NodeIx),
}

/// The latest turn of each fact, and all that was done to the network.
#[derive(Debug, Default)]
pub(super) struct LatestFacts {
    latest: BTreeMap<Fact, usize>,
    /// What has cut or mended the network.
    pub(super) cuts: Vec<usize>,
}

impl LatestFacts {
    /// The latest turn of a fact.
    pub(super) fn last(&self, fact: Fact) -> Option<usize> {
        self.latest.get(&fact).copied()
    }

    /// The latest of some facts.
    pub(super) fn latest_of(&self, facts: impl IntoIterator<Item = Fact>) -> Vec<usize> {
        let turns = facts.into_iter().filter_map(|fact| self.last(fact));
        turns.max().into_iter().collect()
    }

    /// All of some facts that there are.
    pub(super) fn each_of(&self, facts: impl IntoIterator<Item = Fact>) -> Vec<usize> {
        facts.into_iter().filter_map(|fact| self.last(fact)).collect()
    }

    /// Takes note of a turn; `view` is how things were before it.
    pub(super) fn remember(&mut self, story: &Story<'_>, view: &View, at: usize, turn: &Turn) {
        if let Act::Fault(Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal) =
            turn.act
        {
            self.cuts.push(at);
        }
        for fact in facts(story, view, turn) {
            self.latest.insert(fact, at);
        }
    }
}

fn facts(story: &Story<'_>, view: &View, turn: &Turn) -> Vec<Fact> {
    match turn.act {
        Act::Typed(_) | Act::Refused(..) => Vec::new(),
        Act::Fault(ref fault) => of_fault(fault),
        Act::Started(node, _) => vec![Fact::Back(node)],
        Act::Astray { node, ref about, .. } => {
            about.iter().map(|&about| Fact::Astray(node, about)).collect()
        }
        Act::Crashed(node) => vec![Fact::Gone(node)],
        Act::Ended(node, _) if view.node(node).answers() => vec![Fact::Gone(node)],
        Act::Ended(..) => Vec::new(),
        Act::Notice(node, notice) => of_notice(story, view, node, notice),
    }
}

fn of_fault(fault: &Fault) -> Vec<Fact> {
    let hindered = |from: Site, to: Site| {
        let ends = from.node().zip(to.node());
        ends.map(|(from, to)| Fact::Hindered(from, to)).into_iter().collect()
    };
    match *fault {
        Fault::Pause(node) => vec![Fact::Gone(node)],
        Fault::Resume(node) => vec![Fact::Back(node)],
        Fault::Kill(node) | Fault::Crash(node) | Fault::Terminate(node) | Fault::PowerOff(node) => {
            vec![Fact::Struck(node)]
        }
        Fault::Arm(node, _) => vec![Fact::Armed(node)],
        Fault::Clock(node, _)
        | Fault::ClockJump(node, _)
        | Fault::Drift(node, _)
        | Fault::SlowDisk(node, _) => vec![Fact::Hampered(node)],
        Fault::Move(node, _) => vec![Fact::Hampered(node), Fact::Moved(node)],
        Fault::LoseConfig(node)
        | Fault::TearConfig(node)
        | Fault::Restore(node)
        | Fault::LoseDisk(node) => vec![Fact::Disk(node)],
        Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => hindered(from, to),
        Fault::Trap((from, to, _), _) | Fault::Release(from, to) => {
            vec![Fact::Hindered(from, to)]
        }
        _ => Vec::new(),
    }
}

/// Whether a fault only takes an earlier one back.
pub(super) fn is_repair(fault: &Fault) -> bool {
    match *fault {
        Fault::Heal | Fault::Mend(_) | Fault::Release(..) => true,
        Fault::Delay(_, _, delay) => delay == Delay::NONE,
        Fault::Loss(_, _, per_mille) => per_mille == 0,
        Fault::SlowDisk(_, takes) => takes == Span::ZERO,
        Fault::Drift(_, drift) => drift == 0,
        _ => false,
    }
}

fn of_notice(story: &Story<'_>, view: &View, node: NodeNo, notice: Notice) -> Vec<Fact> {
    let is_self = |name: NodeIx| story.node(name) == Some(node);
    match notice {
        Notice::Stalled(_) => vec![Fact::Stalled(node)],
        Notice::Pfail { about, .. } => vec![Fact::Suspicion(node, about)],
        Notice::Fail { about, .. } => vec![Fact::Failure(node, about)],
        Notice::PfailCleared(about) | Notice::FailCleared(about) => {
            vec![Fact::Relief(node, about), Fact::AnyRelief(node)]
        }
        Notice::Reported { about, by } => vec![Fact::Report(node, about, by)],
        Notice::State { .. } => vec![Fact::State(node)],
        Notice::Candidate { .. } => vec![Fact::Candidate(node)],
        Notice::Election { .. } => vec![Fact::Election(node)],
        Notice::Vote { to, .. } => vec![Fact::Vote(node, to)],
        Notice::Promoted { over, .. } => vec![Fact::Heir(over), Fact::Own(node)],
        Notice::Migrated { from, .. } => vec![Fact::Own(node), Fact::Deserted(from)],
        Notice::Role { of, .. } if is_self(of) => {
            let deserted = match view.node(node).role() {
                NodeRole::Replica(Some(master)) => Some(Fact::Deserted(master)),
                _ => None,
            };
            deserted.into_iter().chain([Fact::Own(node)]).collect()
        }
        Notice::ConfigEpoch { of, .. } if is_self(of) => vec![Fact::Own(node)],
        Notice::Slots { to, .. } => {
            let own = to.is_some_and(is_self).then_some(Fact::Own(node));
            own.into_iter().chain([Fact::Slots(node)]).collect()
        }
        Notice::SlotMigration { from, to, begins: true, .. } => vec![Fact::Migration(from, to)],
        Notice::Asleep(_) => vec![Fact::Sleep(node)],
        Notice::Ordered(_) => vec![Fact::Order(node)],
        Notice::Known(about) | Notice::Stranger(about) => vec![Fact::Known(node, about)],
        _ => Vec::new(),
    }
}
