//! Selects the events that matter and groups them into timeline rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::story::timeline::cuts::Cuts;
use crate::story::timeline::foresight::{Foresight, slots_of};
use crate::story::timeline::plot::{Found, How, MasterCount, Plot, Return};
use crate::story::{Act, Story, Turn};
use sim_engine::network::NodeNo;
use sim_engine::world::served::Holding;
use sim_engine::world::{Fault, View};
use sim_node::config::Mode;
use sim_node::effect::notice::{Denial, NodeRole, Notice};
use sim_node::effect::{Exit, notice::Mandate};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::SlotSet;
use sim_store::time::{EventId, Span, Time};

/// The default maximum gap between two events in the same row.
const WINDOW: Span = Span::secs(1);
/// The maximum gap for PFAIL and failure report rows. It is wider because each node's pings are due
/// at different times.
const SUSPICION_WINDOW: Span = Span::secs(5);
/// The maximum time that a FAIL message is assumed to be in flight.
pub(super) const MESSAGE_WINDOW: Span = Span::millis(250);

/// An upper bound on the time it takes to save nodes.conf.
const SAVING: Span = Span::millis(100);

/// A timeline row that has not been formatted yet.
#[derive(Debug)]
pub(in crate::story) struct Draft {
    pub(in crate::story) at: Time,
    pub(in crate::story) until: Time,
    pub(in crate::story) plot: Plot,
    /// The indices of the events that the row describes.
    pub(in crate::story) told: Vec<usize>,
    /// The described events plus the background events that occurred before the next row.
    pub(in crate::story) turns: Vec<usize>,
}

/// Builds timeline rows from a sequence of events.
pub(in crate::story) struct Teller<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) known: &'s Foresight,
    pub(super) view: View,
    pub(super) holding: Holding,
    pub(in crate::story) drafts: Vec<Draft>,
    /// The masters whose failure appears in the timeline.
    pub(super) failures: BTreeSet<NodeIx>,
    /// Nodes that have crashed but whose process has not exited yet.
    crashed: BTreeSet<NodeNo>,
    /// Nodes that have been in `cluster_state:ok` at least once.
    served: BTreeSet<NodeNo>,
    /// The replica that each master voted for in each epoch.
    votes: BTreeMap<(NodeNo, Epoch), NodeNo>,
    migrated: Option<EventId>,
    /// Failed slot migrations that already have a row. Both sides report the failure, but it is
    /// shown only once.
    failed_migrations: BTreeSet<(NodeIx, NodeIx)>,
    cuts: Cuts,
    /// If set, restricts the rows to these events and includes even those that are normally
    /// omitted.
    pub(super) only: Option<&'s BTreeSet<usize>>,
    /// Maps each promoted replica to its former master. The slot changes arrive as separate notices
    /// after nodes.conf is saved, and must not get rows of their own.
    heirs: BTreeMap<NodeNo, NodeIx>,
}

impl<'s> Teller<'s> {
    pub(in crate::story) fn new(
        story: &'s Story<'s>,
        known: &'s Foresight,
        only: Option<&'s BTreeSet<usize>>,
    ) -> Teller<'s> {
        let ok = story.opening().nodes().filter(|(_, its)| its.state_ok());
        Teller {
            served: ok.map(|(node, _)| node).collect(),
            story,
            known,
            view: story.opening().clone(),
            holding: Holding::new(),
            failed_migrations: BTreeSet::new(),
            drafts: Vec::new(),
            failures: BTreeSet::new(),
            crashed: BTreeSet::new(),
            votes: BTreeMap::new(),
            migrated: None,
            cuts: Cuts::default(),
            heirs: BTreeMap::new(),
            only,
        }
    }

    /// Processes the next event.
    pub(in crate::story) fn tell(&mut self, at: usize, turn: &Turn) {
        let plot = self.plot(at, turn);
        let is_told = self.only.map_or(at >= self.known.first, |only| only.contains(&at));
        match plot.filter(|_| is_told) {
            Some(plot) => self.add(plot, at, turn.at),
            None => {
                if let Some(last) = self.drafts.last_mut() {
                    last.turns.push(at);
                }
            }
        }
        if let Act::Notice(node, Notice::Role { of, .. }) = turn.act
            && self.story.node(of) == Some(node)
        {
            self.holding.remove(&node);
        }
        turn.act.show_to(&mut self.view);
    }

    fn add(&mut self, mut plot: Plot, turn: usize, at: Time) {
        let window = match plot {
            Plot::Suspects { .. } | Plot::Tells { .. } => SUSPICION_WINDOW,
            Plot::Hears { .. } => MESSAGE_WINDOW,
            Plot::Disturbed(_) => Span::ZERO,
            _ => WINDOW,
        };
        for draft in self.drafts.iter_mut().rev() {
            if at.since(draft.until) > window {
                break;
            }
            plot = match draft.plot.join(plot) {
                Ok(()) => {
                    draft.until = at;
                    draft.told.push(turn);
                    return draft.turns.push(turn);
                }
                Err(plot) => plot,
            };
            if !plot.passes(&draft.plot) {
                break;
            }
        }
        self.drafts.push(Draft { at, until: at, plot, told: vec![turn], turns: vec![turn] });
    }

    /// Returns the row content for an event, or `None` if the event is not shown.
    fn plot(&mut self, at: usize, turn: &Turn) -> Option<Plot> {
        match turn.act {
            Act::Typed(ref text) => {
                let matters = self.only.is_some() || self.known.commands.contains(&at);
                matters.then(|| Plot::Typed(text.clone()))
            }
            Act::Fault(ref fault) => self.fault(fault),
            Act::Started(_, Mode::Standalone) => None,
            Act::Started(node, Mode::Cluster) => {
                self.crashed.remove(&node);
                let has_run = self.view.node(node).name().is_some();
                let how = if has_run { Return::Restarted } else { Return::Started };
                Some(Plot::Back(how, vec![node]))
            }
            Act::Crashed(node) => {
                self.crashed.insert(node);
                Some(self.gone(How::Crashed, node))
            }
            Act::Ended(node, exit) => self.ended(at, node, exit),
            Act::Refused(node, ref command, ref error) => {
                Some(Plot::Rejects(node, command.clone(), error.clone()))
            }
            Act::Astray { node, ref about, there } => {
                let finds = match there {
                    None => Found::Nothing,
                    Some(it) if it == node => Found::Itself,
                    Some(other) => Found::Other(other),
                };
                let pairs = about.iter().map(|&about| (node, about)).collect();
                Some(Plot::Astray { pairs, finds })
            }
            Act::Notice(_, _) if turn.is_found => None,
            Act::Notice(node, notice) => self.notice(at, turn, node, notice),
        }
    }

    fn fault(&mut self, fault: &Fault) -> Option<Plot> {
        if self.cuts.mends_all(fault, self.story.plan.roster.all()) {
            return Some(Plot::Disturbed(vec![Fault::Heal]));
        }
        match *fault {
            // The resulting process start or exit gets the row instead.
            Fault::Start(_)
            | Fault::Kill(_)
            | Fault::Crash(_)
            | Fault::Terminate(_)
            | Fault::PowerOff(_) => None,
            Fault::Pause(node) => Some(self.gone(How::Paused, node)),
            Fault::Resume(node) => Some(Plot::Back(Return::Resumed, vec![node])),
            _ => Some(Plot::Disturbed(vec![fault.clone()])),
        }
    }

    fn ended(&mut self, at: usize, node: NodeNo, exit: Option<Exit>) -> Option<Plot> {
        if self.crashed.remove(&node) || !self.view.node(node).runs() {
            return None;
        }
        let event = self.story.turns[at].event;
        let before = self.story.turns[..at].iter().rev().take_while(|turn| turn.event == event);
        let mut faults = before.filter_map(|turn| match &turn.act {
            Act::Fault(fault) => Some(fault),
            _ => None,
        });
        let how = match exit {
            Some(Exit::Shutdown) => How::ShutDown,
            Some(Exit::Fatal | Exit::Crash) => How::Failed,
            None if faults.any(|fault| matches!(fault, Fault::PowerOff(_))) => How::PowerLost,
            None => How::Killed,
        };
        Some(self.gone(how, node))
    }

    fn gone(&self, how: How, node: NodeNo) -> Plot {
        let its = self.view.node(node);
        let slots = its.name().map(|name| slots_of(its, name)).unwrap_or_default();
        let is_master = its.role() == NodeRole::Master;
        Plot::Gone(how, vec![(node, if is_master { slots } else { SlotSet::default() })])
    }

    fn notice(&mut self, at: usize, turn: &Turn, node: NodeNo, notice: Notice) -> Option<Plot> {
        let its = self.view.node(node);
        let find = |name: NodeIx| self.story.node(name);
        let is_self = |name: NodeIx| its.name() == Some(name);
        let is_promotion = self.known.promotions.contains(&turn.event);
        match notice {
            Notice::Pfail { about, why } => self.suspects(node, about, why),
            Notice::PfailCleared(about) => {
                let is_told = self.failures.contains(&about) && !self.has_failed_for_anybody(about);
                Some(Plot::Relieved { pairs: vec![(node, find(about).filter(|_| is_told)?)] })
            }
            Notice::Reported { about, .. } if self.decides(at, node, about) => None,
            Notice::Reported { about, by } => {
                let needed = self.only.map(|_| majority(its.voters().len() as u32));
                let needed = self.known.counted.get(&at).copied().or(needed)?;
                let with_itself = its.role() == NodeRole::Master && its.suspects(about);
                let count = its.reporters(about).count() as u32 + 1 + u32::from(with_itself);
                let tally = MasterCount { count, needed, with_itself };
                let (by, about) = (vec![find(by)?], vec![find(about)?]);
                Some(Plot::Tells { to: node, by, about, tally })
            }
            Notice::Fail { about, by } => self.fails(at, turn, node, about, by),
            Notice::FailCleared(about) => {
                let about = find(about).filter(|_| self.failures.contains(&about))?;
                Some(Plot::Clears { nodes: vec![node], about: vec![about] })
            }
            Notice::State { ok, why } => {
                let has_slots = its.name().is_some_and(|name| its.owns_slots(name));
                let is_master = its.role() == NodeRole::Master && !self.becomes_replica(at, node);
                let matters = has_slots && is_master && !is_promotion || self.only.is_some();
                match ok {
                    true => {
                        let plot = match self.served.insert(node) {
                            true => Plot::Begins(vec![node]),
                            false => Plot::Serves(vec![node]),
                        };
                        matters.then_some(plot)
                    }
                    false => self.refuses(turn.at, node, why).filter(|_| matters),
                }
            }
            Notice::Candidate { delay, rank, .. } => {
                (delay.0 > 0).then_some(Plot::Waits { node, delay, rank })
            }
            Notice::DataTooOld { age, allowed } => {
                // Redis subtracts one node timeout from the data age before comparing. Add it back
                // to both values to show the real age.
                let patience = its.node_timeout();
                let (age, allowed) = (age + patience, allowed + patience);
                Some(Plot::TooOld { node, age, allowed })
            }
            Notice::Election { epoch, .. } => Some(Plot::Asks(node, epoch)),
            Notice::ElectionExpired { votes, needed, .. } => {
                Some(Plot::GivesUp { nodes: vec![node], votes, needed })
            }
            Notice::Vote { to, epoch } => {
                let (to, needed) = (find(to)?, majority(its.voters().len() as u32));
                self.votes.insert((node, epoch), to);
                Some(Plot::Votes { to, epoch, from: vec![node], needed })
            }
            Notice::VoteRefused { to, epoch, why } => {
                let rival = self.votes.get(&(node, epoch)).copied();
                let rival = rival.filter(|_| why == Denial::AlreadyVoted);
                Some(Plot::Denies { to: find(to)?, epoch, from: vec![node], why, rival })
            }
            Notice::Promoted { over, epoch, by } => {
                let slots = Box::new(slots_of(its, over));
                self.heirs.insert(node, over);
                Some(Plot::Wins { node, slots, epoch, elected: by != Mandate::Nobody })
            }
            Notice::Migrated { from, to } => {
                self.migrated = Some(turn.event);
                Some(Plot::Migrates { node, from: find(from)?, to: find(to)? })
            }
            Notice::Role { of, role: role @ NodeRole::Replica(Some(master)) } => {
                let is_news =
                    is_self(of) && its.role() != role && self.migrated != Some(turn.event);
                Some(Plot::Follows(vec![node], find(master).filter(|_| is_news)?))
            }
            Notice::Slots { from: Some(from), .. } if self.heirs.get(&node) == Some(&from) => None,
            Notice::Slots { first, last, from, to } => {
                let mut slots = Box::<SlotSet>::default();
                slots.insert_run(first, last);
                let is_mine = to.map_or_else(|| from.is_some_and(is_self), is_self);
                let (from, to) = (from.and_then(find), to.and_then(find));
                is_mine.then_some(Plot::Moves { from, to, slots })
            }
            Notice::ConfigEpoch { of, epoch } => {
                let is_news = is_self(of) && its.role() == NodeRole::Master && !is_promotion;
                is_news.then_some(Plot::Epoch(node, epoch))
            }
            Notice::Yields(to) => {
                self.holding.insert(node, turn.at);
                Some(Plot::Yields(node, find(to)?))
            }
            Notice::SlotMigration { from, to, slots, begins } => {
                let is_news = match begins {
                    true => {
                        self.failed_migrations.remove(&(from, to));
                        true
                    }
                    false => self.failed_migrations.insert((from, to)),
                };
                is_news.then_some(Plot::MovesAtOnce {
                    from: find(from)?,
                    to: find(to)?,
                    slots,
                    begins,
                })
            }
            Notice::Known(about) => Some(Plot::Meets(vec![(node, find(about)?)])),
            Notice::Forgotten(about) => Some(Plot::Forgets(vec![(node, find(about)?)])),
            Notice::Flushed => Some(Plot::Flushes(vec![node])),
            Notice::Ordered(order) if turn.typed.is_none() => Some(Plot::Told(vec![node], order)),
            _ => None,
        }
    }

    /// Returns true if a node is about to report that it has become a replica. That notice is
    /// delayed until nodes.conf is saved.
    fn becomes_replica(&self, at: usize, node: NodeNo) -> bool {
        let until = self.story.turns[at].at + SAVING;
        let mut rest = self.story.turns[at..].iter().take_while(|turn| turn.at <= until);
        rest.any(|turn| match turn.act {
            Act::Notice(who, Notice::Role { of, role: NodeRole::Replica(_) }) => {
                who == node && self.story.node(of) == Some(node)
            }
            _ => false,
        })
    }
}
