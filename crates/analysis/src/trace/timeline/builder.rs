//! Selects the events that matter and groups them into timeline rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::cuts::{Cuts, PartitionSides};
use crate::trace::format::{DisplayNames, duration};
use crate::trace::formatter::{EventFormatter, PathChange};
use crate::trace::row::{Occupant, RowContent, StartKind, StopCause};
use crate::trace::timeline::annotations::{TimelineAnnotations, slots_of};
use crate::trace::{EventKind, Observation, Trace, TraceEvent};
use sim_core::{EventId, NodeIx, SlotSet, Span, Time, majority};
use sim_engine::{Fault, NodeNo, View};
use sim_node::config::Mode;
use sim_node::{Coverage, Epoch, Exit, NodeRole, Notice, PromotionBasis, TaskStage, VoteDenial};

/// The default maximum gap between two events in the same row.
const MERGE_WINDOW: Span = Span::secs(1);
/// The maximum gap between events in PFAIL and failure report rows. It is longer than `MERGE_WINDOW`
/// because nodes send their pings at different times.
const SUSPICION_WINDOW: Span = Span::secs(5);
/// Only events that are this close may be drawn in another order than they happened.
const REORDER_WINDOW: Span = Span::millis(10);
/// In a larger cluster, flags and reports alternate so often that their rows have to overlap.
const STRICT_ORDER_NODES_MAX: usize = 30;
/// The maximum time that a FAIL message is assumed to be in flight.
pub(super) const MESSAGE_WINDOW: Span = Span::millis(250);

/// An upper bound on the time it takes to save nodes.conf.
const MAX_SAVE_DELAY: Span = Span::millis(100);

/// A timeline row that has not been formatted yet.
#[derive(Debug)]
pub(in crate::trace) struct DraftRow {
    pub(in crate::trace) at: Time,
    pub(in crate::trace) until: Time,
    pub(in crate::trace) content: RowContent,
    /// The sides of the network after the last event, if its cuts form a partition.
    pub(super) sides: Option<PartitionSides>,
    /// The indices of the events that the row describes.
    pub(in crate::trace) described_events: Vec<usize>,
    /// The indices of the row's own events and of any background events up to the next row.
    pub(in crate::trace) events: Vec<usize>,
}

impl DraftRow {
    pub(in crate::trace) fn text(&self, trace: &Trace<'_>, names: &DisplayNames) -> String {
        let formatter = EventFormatter::new(names, trace);
        if let RowContent::ElectionScheduled { node, delay, .. } = self.content
            && let Some(moved) = trace.rescheduling(self.described_events[0])
        {
            return formatter.election_rescheduled(node, moved, delay);
        }
        if let (RowContent::PfailSet { pairs, .. }, Some(sides)) = (&self.content, &self.sides)
            && let Some(text) = EventFormatter::describe_partition_flags(sides, pairs)
        {
            return text.to_owned();
        }
        let events = self.described_events.iter().map(|&index| &trace.events[index]);
        if let RowContent::ProcessDown(StopCause::Failed, _) = self.content
            && let Some(reason) = trace.exit_reasons.common(events)
        {
            return format!("{}: {reason}", formatter.describe_event(&self.content));
        }
        match &self.content {
            RowContent::Input(text) if trace.is_pod_event(self.described_events[0]) => text.clone(),
            RowContent::Fault(faults) => formatter.describe_faults(faults, self.sides.as_ref()),
            content => formatter.describe_event(content),
        }
    }
}

/// Builds timeline rows from a sequence of events.
pub(in crate::trace) struct TimelineBuilder<'s> {
    pub(super) trace: &'s Trace<'s>,
    pub(super) annotations: &'s TimelineAnnotations,
    pub(super) view: View,
    pub(in crate::trace) drafts: Vec<DraftRow>,
    /// The masters whose failure appears in the timeline.
    pub(super) failures: BTreeSet<NodeIx>,
    /// Those masters, and the replicas whose failure appears.
    pub(super) flagged: BTreeSet<NodeIx>,
    /// Nodes that have crashed but whose process has not exited yet.
    crashed: BTreeSet<NodeNo>,
    /// Nodes that have been in `cluster_state:ok` at least once.
    has_served: BTreeSet<NodeNo>,
    /// The replica that each master voted for in each epoch.
    votes: BTreeMap<(NodeNo, Epoch), NodeNo>,
    migrated: Option<EventId>,
    /// The failed slot migrations that are already in the timeline. Both sides report each failure,
    /// but it is shown only once.
    failed_migrations: BTreeSet<(NodeIx, NodeIx)>,
    cuts: Cuts,
    sides: Option<PartitionSides>,
    /// If set, rows are built from exactly these events, including events that would normally be
    /// omitted.
    pub(super) selected_events: Option<&'s BTreeSet<usize>>,
    /// Maps each promoted replica to its former master. The slot changes arrive as separate notices
    /// after nodes.conf is saved, and must not get rows of their own.
    promotions: BTreeMap<NodeNo, NodeIx>,
}

impl<'s> TimelineBuilder<'s> {
    pub(in crate::trace) fn new(
        trace: &'s Trace<'s>,
        annotations: &'s TimelineAnnotations,
        selected_events: Option<&'s BTreeSet<usize>>,
    ) -> TimelineBuilder<'s> {
        let serving = trace.initial_view().nodes().filter(|(_, node_view)| node_view.state_ok());
        TimelineBuilder {
            has_served: serving.map(|(node, _)| node).collect(),
            trace,
            annotations,
            view: trace.initial_view().clone(),
            failed_migrations: BTreeSet::new(),
            drafts: Vec::new(),
            failures: BTreeSet::new(),
            flagged: BTreeSet::new(),
            crashed: BTreeSet::new(),
            votes: BTreeMap::new(),
            migrated: None,
            cuts: Cuts::default(),
            sides: None,
            promotions: BTreeMap::new(),
            selected_events,
        }
    }

    /// Processes the next event.
    pub(in crate::trace) fn push(&mut self, index: usize, event: &TraceEvent) {
        let content = self.content_of(index, event);
        let is_shown = self
            .selected_events
            .map_or(index >= self.annotations.first_action, |selected| selected.contains(&index));
        match content {
            Some(content) if is_shown => self.add(content, index, event.at),
            _ => {
                if let Some(last) = self.drafts.last_mut() {
                    last.events.push(index);
                }
            }
        }
        event.kind.apply_to(&mut self.view);
    }

    /// Merges an event into a recent row if possible, and starts a new row otherwise.
    fn add(&mut self, mut content: RowContent, event: usize, at: Time) {
        let merge_window = match content {
            RowContent::PfailSet { .. } | RowContent::FailureReports { .. } => SUSPICION_WINDOW,
            RowContent::FailReceived { .. } => MESSAGE_WINDOW,
            RowContent::Fault(_) => Span::ZERO,
            // Only the exits after one signal can spread over a cron period.
            RowContent::ProcessDown(cause, _) if cause != StopCause::ShutDown => REORDER_WINDOW,
            _ => MERGE_WINDOW,
        };
        let sides = self.sides.clone();

        // Search backwards, as far as the time window and the order of rows allow. `join` gives the
        // content back if it does not fit the row.
        let is_exact = self.trace.plan.nodes.len() <= STRICT_ORDER_NODES_MAX;
        for (skipped, draft) in self.drafts.iter_mut().rev().enumerate() {
            let would_predate = is_exact && skipped > 0 && at.since(draft.at) >= REORDER_WINDOW;
            if would_predate || at.since(draft.until) > merge_window {
                break;
            }
            content = match draft.content.try_merge(content) {
                Ok(()) => {
                    draft.until = at;
                    draft.sides = sides;
                    draft.described_events.push(event);
                    draft.events.push(event);
                    return;
                }
                Err(unmerged) => unmerged,
            };
            if !content.can_merge_across(&draft.content) {
                break;
            }
        }

        self.drafts.push(DraftRow {
            at,
            until: at,
            content,
            sides,
            described_events: vec![event],
            events: vec![event],
        });
    }

    /// Returns the row content for an event, or `None` if the event is not shown.
    fn content_of(&mut self, index: usize, event: &TraceEvent) -> Option<RowContent> {
        match event.kind {
            EventKind::Input(ref input) => {
                let text = &input.text;
                // The full timeline omits commands that had no effect.
                let is_shown =
                    self.selected_events.is_some() || self.annotations.commands.contains(&index);
                is_shown.then(|| RowContent::Input(text.clone()))
            }
            EventKind::Fault(ref fault) => self.fault_row(fault),
            EventKind::Started(_, Mode::Standalone) => None,
            EventKind::Started(node, Mode::Cluster) => {
                self.crashed.remove(&node);
                let has_run = self.view.node(node).id().is_some();
                let how = if has_run { StartKind::Restarted } else { StartKind::Started };
                Some(RowContent::ProcessUp(how, vec![node]))
            }
            EventKind::Crashed(node) => {
                self.crashed.insert(node);
                Some(self.stop_row(StopCause::Crashed, node))
            }
            EventKind::Exited(node, exit) => self.exit_row(index, node, exit),
            EventKind::CommandRejected(node, ref command, ref error) => {
                Some(RowContent::CommandRejected(node, command.clone(), error.clone()))
            }
            EventKind::StaleAddresses { node, ref peers, occupant: there } => {
                let finds = match there {
                    None => Occupant::Nothing,
                    Some(occupant) if occupant == node => Occupant::Itself,
                    Some(other) => Occupant::Other(other),
                };
                let pairs = peers.iter().map(|&about| (node, about)).collect();
                Some(RowContent::StaleAddresses { pairs, occupant: finds })
            }
            EventKind::Observed(node, ref observation) => {
                Some(RowContent::Observed(node, observation.clone()))
            }
            EventKind::Notice(node, Notice::Task(task, stage)) => {
                let period = *self.trace.tasks.of_event(node, task, index)?;
                match stage {
                    TaskStage::Started => Some(RowContent::TaskStarted(period)),
                    _ if period.end == Some(index) => Some(RowContent::TaskEnded(period)),
                    _ => None,
                }
            }
            // State that a starting node loads from disk is not a change.
            EventKind::Notice(_, _) if event.is_loaded_state => None,
            EventKind::Notice(node, notice) => self.notice_row(index, event, node, notice),
        }
    }

    /// Updates the set of cut paths, and returns the row for a fault if it gets one.
    fn fault_row(&mut self, fault: &Fault) -> Option<RowContent> {
        // A `heal` step may also name paths that are not cut.
        let mut restored = Vec::new();
        if let Fault::Mend(paths) = fault {
            restored.extend(paths.iter().filter(|path| self.cuts.paths().contains(path)));
        }

        let is_healed = self.cuts.apply(fault, self.trace.plan.roster.all());
        if PathChange::of(fault).is_some() {
            self.sides = PartitionSides::of(self.cuts.paths(), &self.trace.plan.roster);
        }
        if is_healed {
            return Some(RowContent::Fault(vec![Fault::Heal]));
        }

        match *fault {
            // These faults get no row. The resulting process start or exit is shown instead.
            Fault::Start(_)
            | Fault::Kill(_)
            | Fault::Crash(_)
            | Fault::Terminate(_)
            | Fault::PowerOff(_) => None,
            Fault::Mend(_) if restored.is_empty() => None,
            Fault::Mend(_) => Some(RowContent::Fault(vec![Fault::Mend(restored)])),
            Fault::Pause(node) => Some(self.stop_row(StopCause::Paused, node)),
            Fault::Resume(node) => Some(RowContent::ProcessUp(StartKind::Resumed, vec![node])),
            _ => Some(RowContent::Fault(vec![fault.clone()])),
        }
    }

    fn exit_row(&mut self, index: usize, node: NodeNo, exit: Option<Exit>) -> Option<RowContent> {
        // A crash already has a row.
        let had_crashed = self.crashed.remove(&node);
        if had_crashed || !self.view.node(node).is_running() {
            return None;
        }

        let cause = match exit {
            Some(Exit::Shutdown) => StopCause::ShutDown,
            Some(Exit::Crash) if self.trace.is_real() => StopCause::Aborted,
            Some(Exit::Fatal | Exit::Crash) => StopCause::Failed,
            None if self.follows_power_off(index) => StopCause::PowerLost,
            None => StopCause::Killed,
        };
        Some(self.stop_row(cause, node))
    }

    /// Returns true if power was cut earlier in the same simulation event.
    fn follows_power_off(&self, index: usize) -> bool {
        let event_id = self.trace.events[index].event;
        self.trace.events[..index]
            .iter()
            .rev()
            .take_while(|earlier| earlier.event == event_id)
            .any(|earlier| matches!(earlier.kind, EventKind::Fault(Fault::PowerOff(_))))
    }

    fn stop_row(&self, how: StopCause, node: NodeNo) -> RowContent {
        let node_view = self.view.node(node);
        let slots = node_view.id().map(|id| slots_of(node_view, id)).unwrap_or_default();
        let is_master = node_view.role() == NodeRole::Master;
        RowContent::ProcessDown(
            how,
            vec![(node, if is_master { slots } else { SlotSet::default() })],
        )
    }

    /// Returns the row for a notice from `node`, if it gets one. Also remembers the votes,
    /// promotions and migrations that later rows depend on.
    fn notice_row(
        &mut self,
        index: usize,
        event: &TraceEvent,
        node: NodeNo,
        notice: Notice,
    ) -> Option<RowContent> {
        let node_view = self.view.node(node);
        let trace = self.trace;

        match notice {
            Notice::Pfail { peer, reason } => self.pfail_row(index, node, peer, reason),
            Notice::PfailCleared(about) => self.pfail_cleared(node, about),
            Notice::ReportAdded { suspect: peer, reporter: basis } => {
                self.failure_report(index, node, peer, basis)
            }
            Notice::Fail { peer, evidence: basis } => {
                self.fail_row(index, event, node, peer, basis)
            }
            Notice::FailCleared(about) if self.flagged.contains(&about) => {
                Some(RowContent::FailCleared { nodes: vec![node], peers: vec![trace.node(about)?] })
            }
            Notice::State { ok, reason } => self.state_change(index, event, node, ok, reason),

            Notice::ElectionScheduled { delay, rank, .. }
                if delay.0 > 0 || trace.rescheduling(index).is_some() =>
            {
                Some(RowContent::ElectionScheduled { node, delay, rank })
            }
            Notice::DataTooOld { age, max_age } => {
                // Redis subtracts one node timeout from the data age before comparing. Add it back
                // to both values to show the real age.
                let node_timeout = node_view.node_timeout();
                let age = age + node_timeout;
                let max_age = max_age + node_timeout;
                Some(RowContent::DataTooOld { node, age, max_age })
            }
            Notice::Election { epoch, .. } => Some(RowContent::VotesRequested(node, epoch)),
            Notice::ElectionExpired { votes, needed, .. } => {
                Some(RowContent::ElectionExpired { nodes: vec![node], votes, needed })
            }
            Notice::Vote { to, epoch } => {
                let to = trace.node(to)?;
                // The candidate counts the votes, so its own view decides the quorum.
                let needed = majority(self.view.node(to).voters().len() as u32);
                self.votes.insert((node, epoch), to);
                Some(RowContent::VotesGranted { to, epoch, from: vec![node], needed })
            }
            Notice::VoteRefused { to, epoch, reason } => {
                let voted_for = match reason {
                    VoteDenial::AlreadyVoted => self.votes.get(&(node, epoch)).copied(),
                    _ => None,
                };
                Some(RowContent::VotesDenied {
                    to: trace.node(to)?,
                    epoch,
                    from: vec![node],
                    reason,
                    voted_for,
                })
            }
            Notice::Promoted { old_master, epoch, basis } => {
                let slots = Box::new(slots_of(node_view, old_master));
                self.promotions.insert(node, old_master);
                Some(RowContent::Promoted {
                    node,
                    slots,
                    epoch,
                    is_elected: basis != PromotionBasis::Takeover,
                })
            }
            Notice::ReplicaMigrated { from, to } => {
                self.migrated = Some(event.event);
                Some(RowContent::ReplicaMigrated {
                    node,
                    from: trace.node(from)?,
                    to: trace.node(to)?,
                })
            }
            Notice::Role { node: of, role: role @ NodeRole::Replica(Some(master)) } => {
                let has_new_master = node_view.id() == Some(of) && node_view.role() != role;
                // A replica migration already has a row.
                if !has_new_master || self.migrated == Some(event.event) {
                    return None;
                }
                Some(RowContent::MasterChanged(vec![node], trace.node(master)?))
            }
            Notice::SyncFailure(failure) => Some(RowContent::SyncFailed(vec![node], failure?)),
            Notice::OutputLimitExceeded { limit, .. } => {
                let overflow = trace.tasks.overflow_of_event(index);
                Some(RowContent::ReplicaDropped {
                    master: node,
                    replica: overflow.map(|overflow| overflow.replica),
                    limit,
                    first_drop: overflow.map_or(index, |overflow| overflow.drops[0]),
                })
            }
            Notice::WritesPaused(to) => Some(RowContent::WritesPaused(node, trace.node(to)?)),

            // The row for the promotion already covers these slots.
            Notice::Slots { from: Some(from), .. } if self.promotions.get(&node) == Some(&from) => {
                None
            }
            Notice::Slots { first, last, from, to } => {
                let mut slots = Box::<SlotSet>::default();
                slots.insert_run(first, last);
                self.owner_change(node, slots, from, to)
            }
            Notice::ConfigEpoch { node: of, epoch } if node_view.id() == Some(of) => {
                if node_view.role() != NodeRole::Master || self.is_promotion(event) {
                    return None;
                }
                Some(RowContent::EpochChanged(node, epoch))
            }
            Notice::SlotMigration { from, to, slots, is_start } => {
                self.slot_migration(from, to, slots, is_start)
            }

            Notice::NodeAdded(about) => {
                Some(RowContent::PeersAdded(vec![(node, trace.node(about)?)]))
            }
            Notice::Forgotten(about) => {
                Some(RowContent::PeersForgotten(vec![(node, trace.node(about)?)]))
            }
            // `EventKind::StaleAddresses` covers another node that has moved to the address.
            Notice::AddressLost { peer, responder } => {
                let about = trace.node(peer)?;
                if trace.node(responder) != Some(about) {
                    return None;
                }
                Some(RowContent::NewId(vec![(node, about)]))
            }
            Notice::ManualFailoverExpired(_) => Some(RowContent::Observed(
                node,
                Observation::FailoverTimedOut { ends_pause: false },
            )),
            Notice::DebugSleep(span) if event.command_event.is_none() => {
                let name = self.trace.plan.name(node);
                let text = format!("{name} runs DEBUG SLEEP for {}", duration(span));
                Some(RowContent::Input(text))
            }
            Notice::Flushed => Some(RowContent::Flushed(vec![node])),
            Notice::AdminCommandReceived(order) if event.command_event.is_none() => {
                Some(RowContent::AdminCommand(vec![node], order))
            }
            _ => None,
        }
    }

    fn is_promotion(&self, event: &TraceEvent) -> bool {
        self.annotations.promotions.contains(&event.event)
    }

    /// Returns the row for a change of `cluster_state`. The full timeline shows these only for
    /// masters that own slots and are not changing their role.
    fn state_change(
        &mut self,
        index: usize,
        event: &TraceEvent,
        node: NodeNo,
        is_ok: bool,
        reason: Coverage,
    ) -> Option<RowContent> {
        let node_view = self.view.node(node);
        let has_slots = node_view.id().is_some_and(|id| node_view.owns_slots(id));
        let stays_master =
            node_view.role() == NodeRole::Master && !self.becomes_replica(index, node);
        let is_shown = self.selected_events.is_some()
            || (has_slots && stays_master && !self.is_promotion(event));

        // Even a change that gets no row updates `served` or the preceding FAIL row.
        let content = if is_ok {
            let is_first_time = self.has_served.insert(node);
            if is_first_time {
                RowContent::FirstOk(vec![node])
            } else {
                RowContent::ClusterOk(vec![node])
            }
        } else {
            self.cluster_down_row(event.at, node, reason)?
        };
        is_shown.then_some(content)
    }

    /// Returns the row for slots that change owner in the view of `node`.
    fn owner_change(
        &self,
        node: NodeNo,
        slots: Box<SlotSet>,
        from: Option<NodeIx>,
        to: Option<NodeIx>,
    ) -> Option<RowContent> {
        // Show the change once: on the new owner, or on the old one if the slots become unassigned.
        let owner = to.or(from)?;
        if self.view.node(node).id() != Some(owner) {
            return None;
        }

        Some(RowContent::SlotsMoved {
            from: from.and_then(|id| self.trace.node(id)),
            to: to.and_then(|id| self.trace.node(id)),
            slots,
        })
    }

    /// Returns the row for the start or the failure of an atomic slot migration.
    fn slot_migration(
        &mut self,
        from: NodeIx,
        to: NodeIx,
        slots: u16,
        is_start: bool,
    ) -> Option<RowContent> {
        if is_start {
            self.failed_migrations.remove(&(from, to));
        } else {
            // Both sides report a failure.
            let is_first_report = self.failed_migrations.insert((from, to));
            if !is_first_report {
                return None;
            }
        }

        let from = self.trace.node(from)?;
        let to = self.trace.node(to)?;
        Some(RowContent::AtomicMigration { from, to, slots, is_start })
    }

    /// Returns true if a node is about to report that it has become a replica. That notice is
    /// delayed until nodes.conf is saved.
    fn becomes_replica(&self, index: usize, node: NodeNo) -> bool {
        let until = self.trace.events[index].at + MAX_SAVE_DELAY;
        let mut upcoming = self.trace.events[index..].iter().take_while(|event| event.at <= until);
        upcoming.any(|event| match event.kind {
            EventKind::Notice(observer, Notice::Role { node: of, role: NodeRole::Replica(_) }) => {
                observer == node && self.trace.node(of) == Some(node)
            }
            _ => false,
        })
    }
}
