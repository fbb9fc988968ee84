//! Goes to any time of a run that is over, and says what is so then: which processes run, and what their nodes believe.

use std::collections::{BTreeMap, BTreeSet};

use crate::story::timeline::Shard;
use crate::story::timeline::cuts::Cuts;
use crate::story::timeline::foresight::slots_of;
use crate::story::{Act, Story};
use sim_engine::network::NodeNo;
use sim_engine::world::served::Holding;
use sim_engine::world::view::NodeView;
use sim_engine::world::{Fault, View};
use sim_node::effect::notice::NodeRole;
use sim_node::effect::{Exit, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::SlotSet;
use sim_store::time::{Millis, Span, Time};

/// How a process has ended, in a word or a few.
#[must_use]
pub fn how_ended(exit: Option<Exit>) -> &'static str {
    match exit {
        None => "killed",
        Some(Exit::Shutdown) => "shut down",
        Some(Exit::Fatal) => "ended by an error",
        Some(Exit::Crash) => "crashed",
    }
}

/// A run that is over, at some time.
pub struct Playback<'s> {
    story: &'s Story<'s>,
    now: Time,
    /// How many turns are over.
    passed: usize,
    view: View,
    holding: Holding,
    cuts: Cuts,
    candidates: BTreeMap<NodeNo, ElectionBid>,
    gone: BTreeMap<NodeNo, &'static str>,
}

/// How far a replica is that wants to take over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElectionBid {
    /// It asks for votes at this time.
    Waits(Time),
    /// It has asked. So many masters have voted for it, and so many are enough.
    Asks {
        /// The votes that have arrived.
        votes: u32,
        /// How many it takes.
        needed: u32,
    },
}

/// What a node believes of another one that is not well, worse things last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// It waits for an answer.
    Silent,
    /// It suspects it (PFAIL).
    Suspected,
    /// The other one has failed (FAIL).
    Failed,
}

/// What clients get from the master of a shard, worse things last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShardService {
    /// It has no slots.
    NoSlots,
    /// Its slots are served.
    Served,
    /// Its master holds back writes until a replica has all data.
    Held,
    /// Its master refuses clients.
    Refused,
    /// Its master does not answer.
    NoAnswer,
}

impl<'s> Playback<'s> {
    /// A run at its beginning.
    #[must_use]
    pub fn of(story: &'s Story<'s>) -> Playback<'s> {
        Playback {
            story,
            now: Time::ZERO,
            passed: 0,
            view: story.opening().clone(),
            holding: Holding::new(),
            cuts: Cuts::default(),
            candidates: BTreeMap::new(),
            gone: BTreeMap::new(),
        }
    }

    /// Goes to a time: all that has happened by then is over.
    pub fn go_to(&mut self, at: Time) {
        if at < self.now {
            *self = Playback::of(self.story);
        }
        self.now = at;
        let story = self.story;
        while let Some(turn) = story.turns.get(self.passed).filter(|turn| turn.at <= at) {
            self.pass(&turn.act, turn.at);
            turn.act.show_to(&mut self.view);
            self.passed += 1;
        }
    }

    /// The time.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Takes note of what a view does not keep.
    fn pass(&mut self, act: &Act, at: Time) {
        match *act {
            Act::Fault(Fault::PowerOff(node)) => self.ends(node, "without power"),
            Act::Fault(Fault::Pause(node)) => self.ends(node, "paused"),
            Act::Fault(Fault::Resume(node)) => drop(self.gone.remove(&node)),
            Act::Fault(ref fault) => {
                self.cuts.mends_all(fault, self.story.plan.roster.all());
            }
            Act::Crashed(node) => self.ends(node, "crashed"),
            Act::Ended(node, exit) => self.ends(node, how_ended(exit)),
            Act::Started(node, _) => {
                self.gone.remove(&node);
                self.candidates.remove(&node);
                self.holding.remove(&node);
            }
            Act::Notice(node, notice) => self.hear(node, notice, at),
            Act::Typed(_) | Act::Refused(..) | Act::Astray { .. } => {}
        }
    }

    /// A process does not answer any more. What came first has ended it.
    fn ends(&mut self, node: NodeNo, how: &'static str) {
        match self.gone.get_mut(&node) {
            Some(before) if *before == "paused" => *before = how,
            Some(_) => {}
            None => drop(self.gone.insert(node, how)),
        }
        self.candidates.remove(&node);
    }

    fn hear(&mut self, node: NodeNo, notice: Notice, at: Time) {
        match notice {
            Notice::Candidate { delay: Millis(delay), .. } => {
                let delay = Span::millis(u64::try_from(delay).unwrap_or(0));
                self.candidates.insert(node, ElectionBid::Waits(at + delay));
            }
            Notice::Election { .. } => {
                let needed = majority(self.view.node(node).voters().len() as u32);
                self.candidates.insert(node, ElectionBid::Asks { votes: 0, needed });
            }
            Notice::VoteReceived { votes, needed, .. } => {
                self.candidates.insert(node, ElectionBid::Asks { votes, needed });
            }
            Notice::ElectionExpired { .. } | Notice::Promoted { .. } => {
                self.candidates.remove(&node);
                self.holding.clear();
            }
            Notice::Yields(_) => drop(self.holding.insert(node, at)),
            Notice::Role { of, .. } if self.story.node(of) == Some(node) => {
                self.holding.remove(&node);
            }
            _ => {}
        }
    }

    /// What a node is and believes.
    #[must_use]
    pub fn node(&self, node: NodeNo) -> &NodeView {
        self.view.node(node)
    }

    /// Why a node does not answer, if it does not.
    #[must_use]
    pub fn gone(&self, node: NodeNo) -> Option<&'static str> {
        let is_there = self.node(node).answers();
        (!is_there).then(|| self.gone.get(&node).copied().unwrap_or("not started"))
    }

    /// How far a node is that wants to take over.
    #[must_use]
    pub fn candidacy(&self, node: NodeNo) -> Option<&ElectionBid> {
        self.candidates.get(&node)
    }

    /// Whether a node cannot reach some of the others, or they cannot reach it.
    #[must_use]
    pub fn is_cut_off(&self, node: NodeNo) -> bool {
        self.cuts.is_cut_off(node)
    }

    /// The other nodes of which a node believes something bad, in order.
    #[must_use]
    pub fn doubts(&self, node: NodeNo) -> BTreeMap<NodeNo, Doubt> {
        let its = self.node(node);
        if !its.answers() {
            return BTreeMap::new();
        }
        let silences = self.story.deliveries.silences().iter();
        let silent = silences.filter(|silence| {
            silence.node == node
                && silence.from <= self.now
                && silence.to.is_none_or(|to| to > self.now)
        });
        let mut doubts: BTreeMap<NodeNo, Doubt> = silent
            .map(|silence| (silence.about, Doubt::Silent))
            .filter(|(about, _)| self.node(*about).name().is_some_and(|name| its.knows(name)))
            .collect();
        for about in its.known() {
            let doubt = match () {
                () if its.holds_failed(about) => Doubt::Failed,
                () if its.suspects(about) => Doubt::Suspected,
                () => continue,
            };
            if let Some(other) = self.story.node(about) {
                doubts.insert(other, doubt);
            }
        }
        doubts
    }

    /// The masters of which a node knows that they suspect another one, and how many it takes to declare that one failed.
    #[must_use]
    pub fn accusers(&self, node: NodeNo, about: NodeNo) -> (u32, u32) {
        let its = self.node(node);
        let voters = its.voters();
        let Some(about) = self.node(about).name() else { return (0, 0) };
        let mut all: BTreeSet<NodeIx> =
            its.reporters(about).filter(|by| voters.contains(by)).collect();
        let itself = its.name().filter(|name| voters.contains(name));
        all.extend(itself.filter(|_| its.suspects(about) || its.holds_failed(about)));
        (all.len() as u32, majority(voters.len() as u32))
    }

    /// How long a node has waited for an answer that none suspects yet: the node, the silent one, since when.
    #[must_use]
    pub fn longest_wait(&self) -> Option<(NodeNo, NodeNo, Time)> {
        let silences = self.story.deliveries.silences().iter();
        let lasting = silences.filter(|silence| {
            silence.from <= self.now
                && silence.to.is_none_or(|to| to > self.now)
                && self.node(silence.node).answers()
                && self.node(silence.about).name().is_some_and(|name| {
                    let its = self.node(silence.node);
                    its.knows(name) && !its.suspects(name) && !its.holds_failed(name)
                })
        });
        let first = lasting.min_by_key(|silence| silence.from)?;
        Some((first.node, first.about, first.from))
    }

    /// The slots that a node has by its own word, if it is a master.
    #[must_use]
    pub fn own_slots(&self, node: NodeNo) -> SlotSet {
        let its = self.node(node);
        let name = its.name().filter(|_| its.role() == NodeRole::Master);
        name.map(|name| slots_of(its, name)).unwrap_or_default()
    }

    /// The node of a shard that has its slots. Of two that claim the same ones, it is the one with the greater epoch.
    #[must_use]
    pub fn holder(&self, shard: &Shard) -> Option<NodeNo> {
        let nodes = [shard.master].into_iter().chain(shard.replicas.iter().copied());
        let claims: Vec<(NodeNo, SlotSet)> = nodes
            .map(|node| (node, self.own_slots(node)))
            .filter(|(_, slots)| !slots.is_empty())
            .collect();
        let epoch = |node: NodeNo| self.node(node).config_epoch();
        let kept = |(node, slots): &(NodeNo, SlotSet)| {
            let newer = claims.iter().filter(|(other, _)| epoch(*other) > epoch(*node));
            newer.fold(slots.clone(), |kept, (_, theirs)| kept.without(theirs)).len()
        };
        let most = claims.iter().max_by_key(|claim| (kept(claim), epoch(claim.0)))?;
        Some(most.0)
    }

    /// Whether a living node of another shard has the slots of one that is gone.
    fn is_replaced(&self, gone: NodeNo) -> bool {
        let slots = self.own_slots(gone);
        let Some(first) = slots.iter().next() else { return false };
        let epoch = self.node(gone).config_epoch();
        self.view.nodes().any(|(_, its)| {
            its.answers()
                && its.name().is_some_and(|name| its.slots().owner(first) == Some(name))
                && its.config_epoch() > epoch
        })
    }

    /// Whether two nodes of a shard serve the same slots, so that what clients write to one of them will be lost.
    #[must_use]
    pub fn is_served_twice(&self, shard: &Shard) -> bool {
        let nodes = [shard.master].into_iter().chain(shard.replicas.iter().copied());
        let serving = nodes.filter(|&node| self.node(node).answers() && self.node(node).state_ok());
        let mut served = SlotSet::default();
        for slots in serving.map(|node| self.own_slots(node)) {
            let all = served.len() + slots.len();
            served.unite(&slots);
            if served.len() < all {
                return true;
            }
        }
        false
    }

    /// What clients of a shard get.
    #[must_use]
    pub fn service(&self, shard: &Shard) -> ShardService {
        let Some(holder) = self.holder(shard) else { return ShardService::NoSlots };
        let its = self.node(holder);
        if !its.answers() {
            let is_replaced = self.is_replaced(holder);
            return if is_replaced { ShardService::NoSlots } else { ShardService::NoAnswer };
        }
        let pause = its.timing().failover_pause().span();
        let holds = self.holding.get(&holder).is_some_and(|&since| self.now < since + pause);
        match its.state_ok() {
            true if holds => ShardService::Held,
            true => ShardService::Served,
            false => ShardService::Refused,
        }
    }
}
