//! Explains cluster-wide events, such as a node being marked as FAIL or a failover.

use crate::trace::format;
use crate::trace::shard::TraceCursor;
use crate::trace::why::{Answer, Explainer, SEE_TIMELINE, UnanswerableQuestion};
use crate::trace::{EventKind, TraceEvent};
use sim_core::{NodeIx, SlotSet, Time};
use sim_engine::NodeNo;
use sim_node::{FailEvidence, Notice};
use sim_scenario::durations::offset;

/// A cluster-wide event that a question can refer to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Incident {
    /// A quorum of masters marks the node as FAIL.
    Failure(NodeNo),
    /// A failover. The node, if given, is either the promoted replica or the replaced master.
    Failover(Option<NodeNo>),
    /// The node loses slots to another owner.
    SlotsLost(NodeNo),
    /// An atomic slot migration fails. The node, if given, is its source or target.
    FailedMigration(Option<NodeNo>),
}

/// Builds the error for a question about something that the run does not contain.
fn not_in_run_error(message: &str) -> UnanswerableQuestion {
    UnanswerableQuestion {
        message: format!("{message} in this run"),
        hint: SEE_TIMELINE.to_owned(),
    }
}

impl Explainer<'_> {
    /// Explains why an incident occurred, or why it did not.
    pub(super) fn explain_incident(
        &self,
        incident: Incident,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let Some(event) = self.find_incident(incident, at) else {
            return self.explain_missing_incident(incident, at);
        };
        let Some(claim) = self.describe_incident(event) else {
            return self.explain_missing_incident(incident, at);
        };

        Ok(self.explain_event(claim, event))
    }

    /// Explains a statement about a single event.
    pub(super) fn explain_event(&self, claim: String, event: usize) -> Answer {
        let from = Some(self.trace.events[event].at);
        Answer { from, is_instant: true, ..self.answer(claim, &[event]) }
    }

    /// States the incident that occurred in `event`, if any.
    fn describe_incident(&self, event: usize) -> Option<String> {
        let EventKind::Notice(node, notice) = self.trace.events[event].kind else { return None };
        let name = |node| self.names.name(node);

        Some(match notice {
            Notice::Promoted { old_master, .. } => {
                let old_master = self.trace.node(old_master).map_or("its master", name);
                format!("{} takes over from {old_master}", name(node))
            }
            Notice::Fail { peer: about, .. } => {
                let about = self.trace.node(about).map_or("a node", name);
                format!("{about} is marked as FAIL")
            }
            Notice::Slots { from: Some(from), to, .. } => {
                let slots = format::slots_phrase(&self.moved_slots(event, from, to));
                let to = to.and_then(|to| self.trace.node(to)).map_or("no node", name);
                let from = self.trace.node(from).map_or("a node", name);
                format!("{to} gets {slots} from {from}")
            }
            Notice::SlotMigration { from, to, slots, .. } => {
                let [from, to] =
                    [from, to].map(|endpoint| self.trace.node(endpoint).map_or("a node", name));
                format!(
                    "{to} fails to import {} slots from {from}",
                    sim_runner::report::count(slots)
                )
            }
            _ => return None,
        })
    }

    fn find_incident(&self, incident: Incident, until: Option<Time>) -> Option<usize> {
        self.find_event(until, |event| self.is_incident(event, incident))
    }

    /// Returns the first matching event. If `until` is given, returns the last match up to that
    /// time instead.
    pub(super) fn find_event(
        &self,
        until: Option<Time>,
        is_match: impl Fn(&TraceEvent) -> bool,
    ) -> Option<usize> {
        let events = &self.trace.events;
        let mut matching = (self.annotations.first_action..events.len())
            .filter(|&index| !events[index].is_loaded_state && is_match(&events[index]));
        match until {
            Some(until) => matching.take_while(|&index| events[index].at <= until).last(),
            None => matching.next(),
        }
    }

    /// Returns true if `event` is an occurrence of `incident`.
    fn is_incident(&self, event: &TraceEvent, incident: Incident) -> bool {
        let EventKind::Notice(actor, notice) = event.kind else { return false };
        let trace = self.trace;

        match (incident, notice) {
            (
                Incident::Failure(node),
                Notice::Fail { peer, evidence: FailEvidence::Majority { .. } },
            ) => trace.node(peer) == Some(node),
            (Incident::Failover(None), Notice::Promoted { .. }) => true,
            (Incident::Failover(Some(node)), Notice::Promoted { old_master, .. }) => {
                actor == node || trace.node(old_master) == Some(node)
            }
            (
                Incident::SlotsLost(node),
                Notice::Slots { from: Some(from), .. } | Notice::Promoted { old_master: from, .. },
            ) => trace.node(from) == Some(node),
            (
                Incident::FailedMigration(node),
                Notice::SlotMigration { from, to, is_start: false, .. },
            ) => node.is_none() || trace.node(from) == node || trace.node(to) == node,
            _ => false,
        }
    }

    /// Returns the slots that moved from `source` to `target`, starting at event `since`.
    fn moved_slots(&self, since: usize, source: NodeIx, target: Option<NodeIx>) -> SlotSet {
        let mut slots = SlotSet::default();
        for event in &self.trace.events[since..] {
            if let EventKind::Notice(_, Notice::Slots { first, last, from, to }) = event.kind
                && (from, to) == (Some(source), target)
            {
                slots.insert_run(first, last);
            }
        }
        slots
    }

    /// Explains why an incident did not happen.
    pub(super) fn explain_missing_incident(
        &self,
        incident: Incident,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let end = self.events_until(at.unwrap_or(self.trace.ended_at));
        if let Incident::Failover(node) = incident
            && let Some(master) = self.master_awaiting_failover(node, end)
        {
            let (claim, obstacle) = self.explain_not_replaced_by(master, node, end);
            return Ok(self.answer_from_blocker(claim, obstacle));
        }

        // If the incident did happen, explain its delay or reject the question.
        if let Some(event) = self.find_incident(incident, at)
            && let Ok(Answer { claim, from, .. }) = self.explain_incident(incident, at)
        {
            if let Some(answer) = self.explain_promotion_delay(event) {
                return Ok(answer);
            }
            let message = format!(
                "{claim} at +{}s",
                offset(from.unwrap_or(self.time_origin), self.time_origin)
            );
            let hint = format!("ask \"{}\"", self.question_about_incident(incident, event));
            return Err(UnanswerableQuestion { message, hint });
        }

        match incident {
            Incident::Failure(node) => {
                let claim = format!("{} is not marked as FAIL", self.names.name(node));
                Ok(self.answer_from_blocker(claim, self.explain_no_fail_flag(node, end)))
            }
            Incident::Failover(node) => {
                // Without a failure of a master, the question is about a manual failover.
                let failed_master = self.closest_to_failover(end).filter(|_| node.is_none());
                let node = node.or(failed_master).or_else(|| self.first_expired_failover(end));
                let asked_master = || node.map(|node| self.unreplaced_master(node, end));
                let Some(master) = failed_master.or_else(asked_master) else {
                    return Err(not_in_run_error(
                        "no master was down, flagged or cut off from the other masters",
                    ));
                };
                let (claim, obstacle) = self.explain_not_replaced_by(master, node, end);
                Ok(self.answer_from_blocker(claim, obstacle))
            }
            Incident::SlotsLost(node) => {
                Err(not_in_run_error(&format!("{} did not lose any slots", self.names.name(node))))
            }
            Incident::FailedMigration(_) => {
                Err(not_in_run_error("no atomic slot migration failed"))
            }
        }
    }

    /// Returns the question that asks why the incident in `event` occurred.
    fn question_about_incident(&self, incident: Incident, event: usize) -> String {
        let name = |node| self.names.name(node);
        let actor = self.trace.events[event].kind.node();
        match incident {
            Incident::Failure(node) => format!("why did {} fail?", name(node)),
            Incident::Failover(None) => "why was there a failover?".to_owned(),
            Incident::Failover(Some(node)) if actor == Some(node) => {
                format!("why did {} take over?", name(node))
            }
            Incident::Failover(Some(node)) => format!("why was {} replaced?", name(node)),
            Incident::SlotsLost(node) => format!("why did {} lose its slots?", name(node)),
            Incident::FailedMigration(_) => "why did the migration fail?".to_owned(),
        }
    }

    /// Explains what delayed a replica's promotion, if anything.
    fn explain_promotion_delay(&self, promoted: usize) -> Option<Answer> {
        let TraceEvent { at, kind: EventKind::Notice(successor, Notice::Promoted { .. }), .. } =
            self.trace.events[promoted]
        else {
            return None;
        };
        let blocker = self.earlier_obstacle(successor, promoted)?;
        let claim = format!("{} does not take over", self.names.name(successor));
        let mut answer = self.answer_from_blocker(claim, blocker);
        answer.to = Some(at);
        Some(answer)
    }

    /// Returns a master that is marked as FAIL before event `end` and still has its slots, although
    /// the run has had a failover. If `node` is given, the master is that node or its master.
    fn master_awaiting_failover(&self, node: Option<NodeNo>, end: usize) -> Option<NodeNo> {
        self.trace.failures.failovers.first()?;
        let cursor = TraceCursor::without_unfinished_starts(self.trace, end);
        let mut episodes = self.trace.failures.episodes.iter().rev();
        let episode = episodes.find(|episode| {
            let is_asked =
                node.is_none_or(|node| node == episode.node || cursor.replicates(node, episode.id));
            is_asked
                && episode.start < end
                && cursor.view.node(episode.node).owns_slots(episode.id)
                && cursor.is_marked_fail(episode.id)
                && cursor.successor(episode.id).is_none()
        })?;
        Some(episode.node)
    }

    /// Selects the master that a question about a missing failover of `node` refers to. That is the
    /// node itself, unless it is a replica.
    fn unreplaced_master(&self, node: NodeNo, end: usize) -> NodeNo {
        // A replica that has moved is asked about its new master, if it had occasion to replace it.
        let assigned = self.assigned_master(node, end);
        let assigned = assigned.filter(|_| self.failover_obstacle(node, end).is_some());
        assigned.or_else(|| self.master_of(node, end)).unwrap_or(node)
    }

    /// Returns the first replica whose manual failover timed out before event `end`.
    fn first_expired_failover(&self, end: usize) -> Option<NodeNo> {
        self.trace.events[..end].iter().find_map(|event| match event.kind {
            EventKind::Notice(replica, Notice::ManualFailoverExpired(_)) => Some(replica),
            _ => None,
        })
    }

    /// Returns the slot owner that came closest to a failover. The lowest node number wins a tie.
    fn closest_to_failover(&self, end: usize) -> Option<NodeNo> {
        let episodes = self.trace.failures.episodes.iter();
        let closest = episodes
            .filter(|episode| episode.had_slots && episode.start < end)
            .max_by_key(|episode| {
                (
                    episode.progress_rank(),
                    episode.length(self.trace.ended_at),
                    std::cmp::Reverse(episode.node),
                )
            });
        closest.map(|episode| episode.node)
    }
}
