//! Selects the events that matter and groups them into timeline rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::story::narration::{Names, duration};
use crate::story::timeline::annotations::{Hindsight, slots_of};
use crate::story::timeline::cuts::Cuts;
use crate::story::timeline::partitions::Sides;
use crate::story::timeline::row::{MasterCount, Occupant, RowContent, StartKind, StopCause};
use crate::story::{Act, Observation, Story, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::world::{Fault, View};
use sim_node::config::Mode;
use sim_node::effect::notice::{Denial, NodeRole, Notice};
use sim_node::effect::{Exit, notice::PromotionBasis};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::SlotSet;
use sim_store::time::{EventId, Span, Time};

/// The default maximum gap between two events in the same row.
const WINDOW: Span = Span::secs(1);
/// The maximum gap between events in PFAIL and failure report rows. It is longer than `WINDOW`
/// because nodes send their pings at different times.
const SUSPICION_WINDOW: Span = Span::secs(5);
/// The maximum time that a FAIL message is assumed to be in flight.
pub(super) const MESSAGE_WINDOW: Span = Span::millis(250);

/// An upper bound on the time it takes to save nodes.conf.
const MAX_SAVE_DELAY: Span = Span::millis(100);

/// A timeline row that has not been formatted yet.
#[derive(Debug)]
pub(in crate::story) struct Draft {
    pub(in crate::story) at: Time,
    pub(in crate::story) until: Time,
    pub(in crate::story) content: RowContent,
    /// For a row of faults, the sides of the network afterwards, if its cuts form a partition.
    pub(super) sides: Option<Sides>,
    /// The indices of the events that the row describes.
    pub(in crate::story) described: Vec<usize>,
    /// The indices of the row's own events and of any background events up to the next row.
    pub(in crate::story) events: Vec<usize>,
}

/// Builds timeline rows from a sequence of events.
pub(in crate::story) struct TimelineBuilder<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) hindsight: &'s Hindsight,
    pub(super) view: View,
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
    /// The failed slot migrations that are already in the timeline. Both sides report each failure,
    /// but it is shown only once.
    failed_migrations: BTreeSet<(NodeIx, NodeIx)>,
    cuts: Cuts,
    /// If set, rows are built from exactly these events, including events that would normally be
    /// omitted.
    pub(super) only: Option<&'s BTreeSet<usize>>,
    /// Maps each promoted replica to its former master. The slot changes arrive as separate notices
    /// after nodes.conf is saved, and must not get rows of their own.
    promotions: BTreeMap<NodeNo, NodeIx>,
}

impl<'s> TimelineBuilder<'s> {
    pub(in crate::story) fn new(
        story: &'s Story<'s>,
        hindsight: &'s Hindsight,
        only: Option<&'s BTreeSet<usize>>,
    ) -> TimelineBuilder<'s> {
        let ok = story.initial_view().nodes().filter(|(_, node_view)| node_view.state_ok());
        TimelineBuilder {
            served: ok.map(|(node, _)| node).collect(),
            story,
            hindsight,
            view: story.initial_view().clone(),
            failed_migrations: BTreeSet::new(),
            drafts: Vec::new(),
            failures: BTreeSet::new(),
            crashed: BTreeSet::new(),
            votes: BTreeMap::new(),
            migrated: None,
            cuts: Cuts::default(),
            promotions: BTreeMap::new(),
            only,
        }
    }

    /// Processes the next event.
    pub(in crate::story) fn push(&mut self, at: usize, event: &StoryEvent) {
        let content = self.content_of(at, event);
        let is_shown = self.only.map_or(at >= self.hindsight.first, |only| only.contains(&at));
        match content.filter(|_| is_shown) {
            Some(plot) => self.add(plot, at, event.at),
            None => {
                if let Some(last) = self.drafts.last_mut() {
                    last.events.push(at);
                }
            }
        }
        event.act.apply_to(&mut self.view);
    }

    fn add(&mut self, mut content: RowContent, event: usize, at: Time) {
        let window = match content {
            RowContent::Suspects { .. } | RowContent::Tells { .. } => SUSPICION_WINDOW,
            RowContent::Hears { .. } => MESSAGE_WINDOW,
            RowContent::Disturbed(_) => Span::ZERO,
            _ => WINDOW,
        };
        let sides = match content {
            RowContent::Disturbed(_) => Sides::of(self.cuts.paths(), &self.story.plan.roster),
            _ => None,
        };
        for draft in self.drafts.iter_mut().rev() {
            if at.since(draft.until) > window {
                break;
            }
            content = match draft.content.join(content) {
                Ok(()) => {
                    draft.until = at;
                    draft.sides = sides;
                    draft.described.push(event);
                    return draft.events.push(event);
                }
                Err(plot) => plot,
            };
            if !content.may_skip(&draft.content) {
                break;
            }
        }
        self.drafts.push(Draft {
            at,
            until: at,
            content,
            sides,
            described: vec![event],
            events: vec![event],
        });
    }

    /// Returns the row content for an event, or `None` if the event is not shown.
    fn content_of(&mut self, at: usize, event: &StoryEvent) -> Option<RowContent> {
        match event.act {
            Act::Typed(ref text) => {
                let matters = self.only.is_some() || self.hindsight.commands.contains(&at);
                matters.then(|| RowContent::Typed(text.clone()))
            }
            Act::Fault(ref fault) => self.fault(fault),
            Act::Started(_, Mode::Standalone) => None,
            Act::Started(node, Mode::Cluster) => {
                self.crashed.remove(&node);
                let has_run = self.view.node(node).name().is_some();
                let how = if has_run { StartKind::Restarted } else { StartKind::Started };
                Some(RowContent::Back(how, vec![node]))
            }
            Act::Crashed(node) => {
                self.crashed.insert(node);
                Some(self.stopped(StopCause::Crashed, node))
            }
            Act::Ended(node, exit) => self.ended(at, node, exit),
            Act::Refused(node, ref command, ref error) => {
                Some(RowContent::Rejects(node, command.clone(), error.clone()))
            }
            Act::Astray { node, ref about, there } => {
                let finds = match there {
                    None => Occupant::Nothing,
                    Some(it) if it == node => Occupant::Itself,
                    Some(other) => Occupant::Other(other),
                };
                let pairs = about.iter().map(|&about| (node, about)).collect();
                Some(RowContent::Astray { pairs, finds })
            }
            Act::Observed(node, ref it) => Some(RowContent::Observed(node, it.clone())),
            Act::Notice(_, _) if event.is_found => None,
            Act::Notice(node, notice) => self.notice(at, event, node, notice),
        }
    }

    fn fault(&mut self, fault: &Fault) -> Option<RowContent> {
        // A `heal` step may also name paths that are not cut.
        let mut restored = Vec::new();
        if let Fault::Mend(paths) = fault {
            restored.extend(paths.iter().filter(|path| self.cuts.paths().contains(path)));
        }
        if self.cuts.apply(fault, self.story.plan.roster.all()) {
            return Some(RowContent::Disturbed(vec![Fault::Heal]));
        }
        match *fault {
            // These faults get no row. The resulting process start or exit is shown instead.
            Fault::Start(_)
            | Fault::Kill(_)
            | Fault::Crash(_)
            | Fault::Terminate(_)
            | Fault::PowerOff(_) => None,
            Fault::Mend(_) if restored.is_empty() => None,
            Fault::Mend(_) => Some(RowContent::Disturbed(vec![Fault::Mend(restored)])),
            Fault::Pause(node) => Some(self.stopped(StopCause::Paused, node)),
            Fault::Resume(node) => Some(RowContent::Back(StartKind::Resumed, vec![node])),
            _ => Some(RowContent::Disturbed(vec![fault.clone()])),
        }
    }

    fn ended(&mut self, at: usize, node: NodeNo, exit: Option<Exit>) -> Option<RowContent> {
        if self.crashed.remove(&node) || !self.view.node(node).is_running() {
            return None;
        }
        let event = self.story.turns[at].event;
        let before = self.story.turns[..at]
            .iter()
            .rev()
            .take_while(|story_event| story_event.event == event);
        let mut faults = before.filter_map(|story_event| match &story_event.act {
            Act::Fault(fault) => Some(fault),
            _ => None,
        });
        let how = match exit {
            Some(Exit::Shutdown) => StopCause::ShutDown,
            Some(Exit::Crash) if self.story.is_real() => StopCause::Aborted,
            Some(Exit::Fatal | Exit::Crash) => StopCause::Failed,
            None if faults.any(|fault| matches!(fault, Fault::PowerOff(_))) => StopCause::PowerLost,
            None => StopCause::Killed,
        };
        Some(self.stopped(how, node))
    }

    fn stopped(&self, how: StopCause, node: NodeNo) -> RowContent {
        let node_view = self.view.node(node);
        let slots = node_view.name().map(|name| slots_of(node_view, name)).unwrap_or_default();
        let is_master = node_view.role() == NodeRole::Master;
        RowContent::Gone(how, vec![(node, if is_master { slots } else { SlotSet::default() })])
    }

    fn notice(
        &mut self,
        at: usize,
        event: &StoryEvent,
        node: NodeNo,
        notice: Notice,
    ) -> Option<RowContent> {
        let node_view = self.view.node(node);
        let find = |name: NodeIx| self.story.node(name);
        let is_self = |name: NodeIx| node_view.name() == Some(name);
        let is_promotion = self.hindsight.promotions.contains(&event.event);
        match notice {
            Notice::Pfail { about, why } => self.suspects(node, about, why),
            Notice::PfailCleared(about) => {
                let is_shown =
                    self.failures.contains(&about) && !self.is_marked_failed_anywhere(about);
                Some(RowContent::Relieved {
                    pairs: vec![(node, find(about).filter(|_| is_shown)?)],
                })
            }
            Notice::Reported { about, .. } if self.decides(at, node, about) => None,
            Notice::Reported { about, by } => {
                let needed = self.only.map(|_| majority(node_view.voters().len() as u32));
                let needed = self.hindsight.counted.get(&at).copied().or(needed)?;
                let with_itself = node_view.role() == NodeRole::Master && node_view.suspects(about);
                let count = node_view.reporters(about).count() as u32 + 1 + u32::from(with_itself);
                let tally = MasterCount { count, needed, with_itself };
                let (by, about) = (vec![find(by)?], vec![find(about)?]);
                Some(RowContent::Tells { to: node, by, about, tally })
            }
            Notice::Fail { about, by } => self.fails(at, event, node, about, by),
            Notice::FailCleared(about) => {
                let about = find(about).filter(|_| self.failures.contains(&about))?;
                Some(RowContent::Clears { nodes: vec![node], about: vec![about] })
            }
            Notice::State { ok, why } => {
                let has_slots = node_view.name().is_some_and(|name| node_view.owns_slots(name));
                let is_master =
                    node_view.role() == NodeRole::Master && !self.becomes_replica(at, node);
                let matters = has_slots && is_master && !is_promotion || self.only.is_some();
                match ok {
                    true => {
                        let content = match self.served.insert(node) {
                            true => RowContent::Begins(vec![node]),
                            false => RowContent::Serves(vec![node]),
                        };
                        matters.then_some(content)
                    }
                    false => self.refuses(event.at, node, why).filter(|_| matters),
                }
            }
            Notice::Candidate { delay, rank, .. } => {
                (delay.0 > 0).then_some(RowContent::Waits { node, delay, rank })
            }
            Notice::DataTooOld { age, allowed } => {
                // Redis subtracts one node timeout from the data age before comparing. Add it back
                // to both values to show the real age.
                let node_timeout = node_view.node_timeout();
                let (age, allowed) = (age + node_timeout, allowed + node_timeout);
                Some(RowContent::TooOld { node, age, allowed })
            }
            Notice::Election { epoch, .. } => Some(RowContent::Asks(node, epoch)),
            Notice::ElectionExpired { votes, needed, .. } => {
                Some(RowContent::GivesUp { nodes: vec![node], votes, needed })
            }
            Notice::Vote { to, epoch } => {
                let to = find(to)?;
                // The candidate counts the votes, so its own view decides the quorum.
                let needed = majority(self.view.node(to).voters().len() as u32);
                self.votes.insert((node, epoch), to);
                Some(RowContent::Votes { to, epoch, from: vec![node], needed })
            }
            Notice::VoteRefused { to, epoch, why } => {
                let rival = self.votes.get(&(node, epoch)).copied();
                let rival = rival.filter(|_| why == Denial::AlreadyVoted);
                Some(RowContent::Denies { to: find(to)?, epoch, from: vec![node], why, rival })
            }
            Notice::Promoted { over, epoch, by } => {
                let slots = Box::new(slots_of(node_view, over));
                self.promotions.insert(node, over);
                Some(RowContent::Wins { node, slots, epoch, elected: by != PromotionBasis::Nobody })
            }
            Notice::Migrated { from, to } => {
                self.migrated = Some(event.event);
                Some(RowContent::Migrates { node, from: find(from)?, to: find(to)? })
            }
            Notice::Role { of, role: role @ NodeRole::Replica(Some(master)) } => {
                let is_new =
                    is_self(of) && node_view.role() != role && self.migrated != Some(event.event);
                Some(RowContent::Follows(vec![node], find(master).filter(|_| is_new)?))
            }
            Notice::Slots { from: Some(from), .. } if self.promotions.get(&node) == Some(&from) => {
                None
            }
            Notice::Slots { first, last, from, to } => {
                let mut slots = Box::<SlotSet>::default();
                slots.insert_run(first, last);
                let is_mine = to.map_or_else(|| from.is_some_and(is_self), is_self);
                let (from, to) = (from.and_then(find), to.and_then(find));
                is_mine.then_some(RowContent::Moves { from, to, slots })
            }
            Notice::ConfigEpoch { of, epoch } => {
                let is_new = is_self(of) && node_view.role() == NodeRole::Master && !is_promotion;
                is_new.then_some(RowContent::Epoch(node, epoch))
            }
            Notice::Yields(to) => Some(RowContent::Yields(node, find(to)?)),
            Notice::SlotMigration { from, to, slots, begins } => {
                let is_new = match begins {
                    true => {
                        self.failed_migrations.remove(&(from, to));
                        true
                    }
                    false => self.failed_migrations.insert((from, to)),
                };
                is_new.then_some(RowContent::MovesAtOnce {
                    from: find(from)?,
                    to: find(to)?,
                    slots,
                    begins,
                })
            }
            Notice::Known(about) => Some(RowContent::Meets(vec![(node, find(about)?)])),
            Notice::Forgotten(about) => Some(RowContent::Forgets(vec![(node, find(about)?)])),
            // `Act::Astray` covers another node that has moved to the address.
            Notice::AddressLost { about, occupant } => {
                let about = find(about).filter(|&it| find(occupant) == Some(it))?;
                Some(RowContent::NewId(vec![(node, about)]))
            }
            Notice::ManualFailoverExpired(_) => Some(RowContent::Observed(
                node,
                Observation::FailoverTimedOut { ends_pause: false },
            )),
            Notice::Asleep(span) if event.typed.is_none() => {
                let names = Names::of(&self.story.plan.roster);
                let text =
                    format!("{} runs DEBUG SLEEP for {}", names.of_node(node), duration(span));
                Some(RowContent::Typed(text))
            }
            Notice::Flushed => Some(RowContent::Flushes(vec![node])),
            Notice::Ordered(order) if event.typed.is_none() => {
                Some(RowContent::Told(vec![node], order))
            }
            _ => None,
        }
    }

    /// Returns true if a node is about to report that it has become a replica. That notice is
    /// delayed until nodes.conf is saved.
    fn becomes_replica(&self, at: usize, node: NodeNo) -> bool {
        let until = self.story.turns[at].at + MAX_SAVE_DELAY;
        let mut rest = self.story.turns[at..].iter().take_while(|event| event.at <= until);
        rest.any(|event| match event.act {
            Act::Notice(observer, Notice::Role { of, role: NodeRole::Replica(_) }) => {
                observer == node && self.story.node(of) == Some(node)
            }
            _ => false,
        })
    }
}
