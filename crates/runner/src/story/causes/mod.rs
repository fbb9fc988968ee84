//! Traces each event back to a fault, a command or a process start.
//!
//! Most causes come from the evidence in notices: the failure reports and votes that were counted,
//! or the sender of a message. The others are inferred from the state at the time. For example, a
//! peer times out because it is down or because the path to it is cut. A cause always precedes its
//! effect.

mod belief;
mod contact;
mod memory;
mod service;
mod succession;

use std::collections::{BTreeMap, BTreeSet};

use crate::story::causes::memory::{Fact, LatestFacts};
use crate::story::{Act, Story, Turn};
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::effect::notice::{FailEvidence, Suspicion};
use sim_node::effect::{Exit, Notice};
use sim_store::id::NodeIx;
use sim_store::time::{Span, Time};

/// The causal graph of a story. Events are identified by their indices.
#[derive(Debug)]
pub struct Causes {
    because: Vec<Vec<usize>>,
}

impl Causes {
    /// Computes the causes of every event.
    #[must_use]
    pub fn of(story: &Story<'_>) -> Causes {
        let view = story.opening().clone();
        let mut tracer = Tracer { story, view, memory: LatestFacts::default() };
        let mut because = Vec::with_capacity(story.turns.len());
        for (at, turn) in story.turns.iter().enumerate() {
            let mut found = tracer.causes(turn);
            found.sort_unstable();
            found.dedup();
            because.push(found);
            tracer.memory.remember(story, &tracer.view, at, turn);
            turn.act.show_to(&mut tracer.view);
        }
        Causes { because }
    }

    /// Returns the direct causes of an event.
    #[must_use]
    pub fn because(&self, turn: usize) -> &[usize] {
        self.because.get(turn).map_or(&[], Vec::as_slice)
    }

    /// Returns the given events and all their transitive causes.
    #[must_use]
    pub fn all(&self, turns: impl IntoIterator<Item = usize>) -> BTreeSet<usize> {
        let mut all = BTreeSet::new();
        let mut rest: Vec<usize> = turns.into_iter().collect();
        while let Some(turn) = rest.pop() {
            if all.insert(turn) {
                rest.extend(self.because(turn));
            }
        }
        all
    }

    /// Returns the direct causes of each row, as row indices. Causal chains are followed through
    /// events that belong to no row.
    #[must_use]
    pub fn links(&self, lines: &[&[usize]]) -> Vec<Vec<usize>> {
        let places = lines.iter().enumerate();
        let places = places.flat_map(|(line, turns)| turns.iter().map(move |&turn| (turn, line)));
        let places: BTreeMap<usize, usize> = places.collect();
        let before = |(own, turns): (usize, &&[usize])| {
            let (mut found, mut seen) = (BTreeSet::new(), BTreeSet::new());
            let mut rest = turns.to_vec();
            while let Some(turn) = rest.pop() {
                for &cause in self.because(turn).iter().filter(|&&cause| seen.insert(cause)) {
                    match places.get(&cause) {
                        Some(&line) if line != own => drop(found.insert(line)),
                        _ => rest.push(cause),
                    }
                }
            }
            found.into_iter().collect()
        };
        lines.iter().enumerate().map(before).collect()
    }

    /// Returns the earliest event in the causal history of `turn` that has no cause and is not
    /// external.
    #[must_use]
    pub fn gap(&self, story: &Story<'_>, turn: usize) -> Option<usize> {
        let is_gap = |at: &usize| self.because(*at).is_empty() && !story.turns[*at].is_deed();
        self.all([turn]).into_iter().find(is_gap)
    }
}

impl Turn {
    /// Returns true if the event was caused from outside the cluster, which makes it a root cause.
    #[must_use]
    pub fn is_deed(&self) -> bool {
        match self.act {
            Act::Typed(_) | Act::Fault(_) | Act::Started(..) | Act::Crashed(_) => true,
            Act::Ended(_, exit) => exit != Some(Exit::Fatal),
            Act::Refused(..) | Act::Astray { .. } => false,
            Act::Notice(_, notice) => {
                matches!(notice, Notice::Ordered(_) | Notice::Settings(_) | Notice::Asleep(_))
            }
        }
    }
}

/// Replays the events in order while tracking the state before each one.
struct Tracer<'s> {
    story: &'s Story<'s>,
    view: View,
    memory: LatestFacts,
}

impl Tracer<'_> {
    /// Returns the node that has or had this ID.
    fn find(&self, name: NodeIx) -> Option<NodeNo> {
        self.story.node(name)
    }

    fn causes(&self, turn: &Turn) -> Vec<usize> {
        // Do not blame the running command if a fault hit the node at the same moment.
        if let Some(typed) = turn.typed.filter(|_| !self.is_struck(turn)) {
            return vec![typed];
        }
        match turn.act {
            Act::Typed(_) | Act::Fault(_) | Act::Started(..) => Vec::new(),
            Act::Refused(node, ..) => {
                self.memory.latest_of([Fact::State(node), Fact::Back(node), Fact::Own(node)])
            }
            Act::Astray { node, ref about, .. } => {
                let moved = about.iter().chain([&node]).copied().map(Fact::Moved);
                self.memory.each_of(moved)
            }
            Act::Crashed(node) => self.death(node, None),
            Act::Ended(node, exit) => self.death(node, exit),
            // State loaded from disk is caused by the process start.
            Act::Notice(node, _) if turn.is_found => self.memory.each_of([Fact::Back(node)]),
            Act::Notice(node, notice) => self.of_notice(turn, node, notice),
        }
    }

    /// Returns true if the event is a process start or exit that coincides with a fault on that
    /// process.
    fn is_struck(&self, turn: &Turn) -> bool {
        let struck = turn.act.node().and_then(|node| self.memory.last(Fact::Struck(node)));
        turn.act.ends_or_begins() && struck.is_some_and(|at| self.story.turns[at].at == turn.at)
    }

    /// Returns the cause of a process exit: a crash, a fault since its start, an armed crash point,
    /// or a fatal problem with its files.
    fn death(&self, node: NodeNo, exit: Option<Exit>) -> Vec<usize> {
        let memory = &self.memory;
        let crash = memory.last(Fact::Gone(node)).filter(|_| !self.view.node(node).answers());
        let back = memory.last(Fact::Back(node));
        let struck = memory.last(Fact::Struck(node)).filter(|&struck| back < Some(struck));
        let found = crash.or(struck).or_else(|| memory.last(Fact::Armed(node)));
        match found {
            Some(cause) => vec![cause],
            None if exit == Some(Exit::Fatal) => {
                memory.latest_of([Fact::Disk(node), Fact::Back(node)])
            }
            None => Vec::new(),
        }
    }

    fn of_notice(&self, turn: &Turn, node: NodeNo, notice: Notice) -> Vec<usize> {
        let memory = &self.memory;
        match notice {
            Notice::Pfail { about, why: Suspicion::Silent { unanswered, .. } } => {
                let silent = Span::millis(u64::try_from(unanswered.0).unwrap_or(0));
                let since = Time(turn.at.0.saturating_sub(silent.0));
                self.find(about).map_or_else(Vec::new, |about| self.silence(node, about, since))
            }
            Notice::Pfail { about, .. } | Notice::Fail { about, by: FailEvidence::Inherited } => {
                self.hearsay(turn, node, about)
            }
            Notice::Reported { about, by } => {
                self.find(by).map_or_else(Vec::new, |by| self.first_doubt(by, about))
            }
            Notice::Fail { about, by: FailEvidence::Majority { reporters, .. } } => {
                let reports = self.story.named(reporters).iter();
                let reports = reports.map(|&by| Fact::Report(node, about, by));
                memory.each_of(reports.chain([Fact::Suspicion(node, about)]))
            }
            Notice::Fail { about, by: FailEvidence::Message(from) } => match self.find(from) {
                Some(from) => memory.each_of([Fact::Failure(from, about)]),
                None => self.hearsay(turn, node, about),
            },
            Notice::PfailCleared(about) | Notice::FailCleared(about) => self.relief(node, about),
            Notice::Stalled(_) => self.standstill(node),
            Notice::State { ok: false, why } => self.refusal(turn, node, why),
            Notice::State { ok: true, .. } => self.service(node),
            Notice::Candidate { .. }
            | Notice::DataTooOld { .. }
            | Notice::Election { .. }
            | Notice::ElectionExpired { .. }
            | Notice::Vote { .. }
            | Notice::VoteRefused { .. }
            | Notice::VoteReceived { .. }
            | Notice::Promoted { .. }
            | Notice::Yields(_)
            | Notice::Migrated { .. } => self.of_succession(node, notice),
            _ => self.of_belief(turn, node, notice),
        }
    }

    /// Returns the PFAIL or FAIL event behind a failure flag that the node learned from a peer.
    fn hearsay(&self, turn: &Turn, node: NodeNo, about: NodeIx) -> Vec<usize> {
        let from = turn.heard_from.into_iter().chain([node]);
        let doubts = from.flat_map(|who| [Fact::Failure(who, about), Fact::Suspicion(who, about)]);
        self.memory.latest_of(doubts)
    }
}
