//! Explains a missing failover or FAIL flag. It selects the time at which the shard came closest to
//! one, and presents its [`PhaseKind`] with the events behind it.

use crate::trace::EventKind;
use crate::trace::causes::NoReplyCause;
use crate::trace::format::{duration, verb};
use crate::trace::shard::{FailureEpisode, PhaseKind, TraceCursor};
use crate::trace::why::Explainer;
use sim_core::{NodeIx, Span};
use sim_engine::NodeNo;
use sim_node::{NodeRole, Notice, SwitchCause};

/// The reason why something did not happen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Blocker {
    /// An optional explanation, for cases where the events are not self-explanatory.
    pub(super) reason: Option<String>,
    /// The events that serve as evidence.
    pub(super) events: Vec<usize>,
}

impl Blocker {
    pub(super) fn new(because: String, events: Vec<usize>) -> Blocker {
        Blocker { reason: Some(because), events }
    }
}

// In all these methods, `end` is the event before which the question is asked. A text about a
// replica refers to it as "it", because it continues a sentence about the replica.
impl Explainer<'_> {
    /// Explains why a replica had not replaced its master.
    pub(super) fn explain_no_failover(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        if let Some(blocker) = self.failover_obstacle(replica, end) {
            return Some(blocker);
        }
        let master = self.master_id_of(replica, end)?;
        if let Some(departure) = self.explain_master_change(replica, master, end) {
            return Some(departure);
        }
        let text =
            format!("its master {} never stopped replying to the majority", self.name_of(master));
        Some(Blocker::new(text, Vec::new()))
    }

    /// Explains why a replica has not replaced its latest master. Returns `None` if it has had no
    /// occasion to take over.
    pub(super) fn failover_obstacle(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        let cursor = TraceCursor::without_unfinished_starts(self.trace, end);
        let view = cursor.view.node(replica);
        let NodeRole::Replica(Some(id)) = view.role() else { return None };
        let role_change = self.last_role_change(replica, end);

        // A failure that lasts comes first, then a recent attempt, and then an earlier failure.
        let episodes = self.episodes_since(id, role_change.unwrap_or(0), end);
        let rival = self.explain_sibling_promotion(replica, self.trace.node(id)?, end);
        if rival.is_some()
            && episodes
                .iter()
                .all(|episode| episode.is_suspected_only && episode.fail_event.is_none())
        {
            return rival;
        }
        let latest = episodes.last().copied();
        let manual = self.unfinished_manual_failover(replica, end).filter(|manual| {
            manual.events.last().copied() > role_change.max(latest.map(|episode| episode.start))
        });
        if let Some(episode) = latest
            && (view.marks_failed(id) || manual.is_none() && episode.is_ongoing(&cursor))
        {
            return Some(self.describe_current_phase(&cursor, replica, episode));
        }
        if manual.is_some() {
            return manual;
        }

        let closest = episodes
            .iter()
            .max_by_key(|episode| (episode.progress_rank(), episode.length(self.trace.ended_at)));
        Some(self.explain_ended_episode(replica, closest?, end))
    }

    /// Explains what keeps a replica from taking over, ignoring earlier obstacles.
    pub(super) fn current_obstacle(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        let cursor = TraceCursor::without_unfinished_starts(self.trace, end);
        let NodeRole::Replica(Some(id)) = cursor.view.node(replica).role() else {
            return self.explain_master_change(replica, self.master_id_of(replica, end)?, end);
        };
        let episode = self.trace.failures.episodes_of(id, end).next_back();
        match episode.filter(|episode| episode.is_ongoing(&cursor)) {
            Some(episode) => Some(self.describe_current_phase(&cursor, replica, episode)),
            None => self.explain_empty_master(&cursor, replica, id),
        }
    }

    /// Explains what delayed a replica that was eventually promoted, if anything did.
    pub(super) fn earlier_obstacle(&self, successor: NodeNo, promoted: usize) -> Option<Blocker> {
        let since = self.last_role_change(successor, promoted);
        let mut cursor = TraceCursor::new(self.trace);
        for (event, notice) in self.notices_of(successor, promoted) {
            let is_attempt = matches!(
                notice,
                Notice::Fail { .. } | Notice::DataTooOld { .. } | Notice::ElectionExpired { .. }
            );
            if !is_attempt || Some(event) < since {
                continue;
            }

            cursor.apply_until(event + 1);
            let view = cursor.view.node(successor);
            let NodeRole::Replica(Some(id)) = view.role() else { continue };
            let is_refused =
                !matches!(notice, Notice::Fail { .. }) || view.settings().replica_no_failover;
            if is_refused && view.marks_failed(id) {
                let episode = self.trace.failures.episodes_of(id, event).next_back()?;
                return Some(self.describe_current_phase(&cursor, successor, episode));
            }
        }
        None
    }

    /// Explains why `master` had not been replaced. Returns the statement and its reason.
    pub(super) fn explain_not_replaced(&self, master: NodeNo, end: usize) -> (String, Blocker) {
        self.explain_not_replaced_by(master, None, end)
    }

    /// Like [`Self::explain_not_replaced`], but is about `preferred` if that is one of the replicas.
    pub(super) fn explain_not_replaced_by(
        &self,
        master: NodeNo,
        preferred: Option<NodeNo>,
        end: usize,
    ) -> (String, Blocker) {
        let view = self.view_before(end);
        let id = view.node(master).id();
        let mut replicas = Vec::new();
        let mut reassigned = Vec::new();
        for node in self.trace.plan.roster.members().filter(|&node| node != master) {
            if id.is_some() && view.node(node).role() == NodeRole::Replica(id) {
                replicas.push(node);
            } else if self.master_of(node, end) == Some(master) {
                match self.assigned_master(node, end) {
                    Some(_) => reassigned.push(node),
                    None => replicas.push(node),
                }
            }
        }

        // The later attempts of a replica that has left are about another master.
        let master_name = self.names.name(master);
        let asked = preferred.filter(|node| reassigned.contains(node));
        if let Some(former) = asked.or(reassigned.first().copied().filter(|_| replicas.is_empty()))
            && let Some(old_id) = self.master_id_of(former, end)
            && let Some(blocker) = self.explain_master_change(former, old_id, end)
        {
            let name = self.names.name(former);
            return (
                format!("{name}, a former replica of {master_name}, does not take over"),
                blocker,
            );
        }

        // Prefer a replica that is running, since it has a chance to take over.
        let asked = replicas.iter().find(|&&replica| Some(replica) == preferred);
        let running = replicas.iter().find(|&&replica| view.node(replica).is_responsive());
        if let Some(&replica) = asked.or(running).or(replicas.first())
            && let Some(blocker) = self.explain_no_failover(replica, end)
        {
            let relation = verb(replicas.len(), "the only replica", "a replica");
            let name = self.names.name(replica);
            return (format!("{name}, {relation} of {master_name}, does not take over"), blocker);
        }

        let episodes = self.trace.failures.episodes.iter();
        let latest = episodes.rev().find(|episode| episode.node == master && episode.start < end);
        let events = Vec::from_iter(latest.map(|episode| episode.start));
        (
            format!("no replica replaces {master_name}"),
            Blocker::new("it has no replicas".to_owned(), events),
        )
    }

    /// Returns a replica's master before event `end`, if a command or replica migration has moved it
    /// away from its first master. Following the winner of a failover does not count.
    pub(super) fn assigned_master(&self, node: NodeNo, end: usize) -> Option<NodeNo> {
        let mut notices = self.notices_of(node, end);
        notices.find(|&(_, notice)| notice == Notice::MasterSwitched(SwitchCause::Reassigned))?;
        let NodeRole::Replica(Some(id)) = self.view_before(end).node(node).role() else {
            return None;
        };
        self.trace.node(id).filter(|&master| Some(master) != self.master_of(node, end))
    }

    /// Explains why a node had not been marked as FAIL.
    pub(super) fn explain_no_fail_flag(&self, node: NodeNo, end: usize) -> Blocker {
        if self
            .trace
            .failures
            .episodes
            .iter()
            .all(|episode| episode.node != node || episode.start >= end)
        {
            return Blocker::new(
                "it never stopped replying to the majority".to_owned(),
                Vec::new(),
            );
        }
        self.explain_no_fail_flag_since(node, 0, end)
            .unwrap_or(Blocker { reason: None, events: Vec::new() })
    }

    /// Explains why a node has not been marked as FAIL. Returns `None` unless it became unavailable
    /// after event `begin`.
    pub(super) fn explain_no_fail_flag_since(
        &self,
        node: NodeNo,
        begin: usize,
        end: usize,
    ) -> Option<Blocker> {
        let cursor = TraceCursor::without_unfinished_starts(self.trace, end);
        let mut episodes = Vec::from_iter(&self.trace.failures.episodes);
        episodes.retain(|episode| episode.node == node && (begin..end).contains(&episode.start));

        let mut observers = cursor.view.nodes().filter(|&(other, view)| {
            other != node && view.is_responsive() && !view.voters().is_empty()
        });
        if let Some(episode) = episodes.last().filter(|episode| episode.is_ongoing(&cursor)) {
            let kind = cursor.explain_undetected(observers.next()?.0, node, episode.id);
            return Some(Blocker::new(kind.reason(&self.names), episode.evidence(end)));
        }
        let closest = episodes.into_iter().max_by_key(|episode| episode.progress_rank())?;
        Some(self.explain_early_recovery(closest, end))
    }

    /// Returns the episodes of a master that concern a node which became its replica in event
    /// `begin`. Flags that date from before then do not, unless they led to FAIL.
    fn episodes_since(&self, id: NodeIx, begin: usize, end: usize) -> Vec<&FailureEpisode> {
        let mut episodes = Vec::from_iter(self.trace.failures.episodes_of(id, end));
        episodes.retain(|episode| {
            let is_serious = !episode.is_suspected_only || episode.fail_event.is_some();
            episode.start >= begin
                || is_serious && episode.end.is_none_or(|(event, _)| event >= begin)
        });
        episodes
    }

    fn last_role_change(&self, node: NodeNo, end: usize) -> Option<usize> {
        let is_own_role = |notice: &Notice| match *notice {
            Notice::Role { node: of, .. } => self.trace.node(of) == Some(node),
            _ => false,
        };
        self.notices_of(node, end).rfind(|(_, notice)| is_own_role(notice)).map(|(event, _)| event)
    }

    /// Presents the wait of a replica at the time of the ledger, during an episode of its master.
    fn describe_current_phase(
        &self,
        cursor: &TraceCursor<'_>,
        replica: NodeNo,
        episode: &FailureEpisode,
    ) -> Blocker {
        let FailureEpisode { node: master, id, .. } = *episode;
        let end = cursor.position();
        if !cursor.view.node(replica).is_responsive() {
            let mut own_episodes = self.trace.failures.episodes.iter().rev();
            let own = own_episodes.find(|own| own.node == replica && own.start < end);
            let events = [episode.start].into_iter().chain(own.map(|own| own.start));
            let state =
                if cursor.view.node(replica).is_running() { "unresponsive" } else { "down" };
            let too = if cursor.responsive_node(id).is_none() { " too" } else { "" };
            return Blocker::new(format!("it was {state}{too}"), events.collect());
        }
        if let Some(blocker) = self.explain_empty_master(cursor, replica, id) {
            return blocker;
        }

        let kind = cursor.explain_replica_delay(replica, master, id, cursor.now()).kind;
        let flags = cursor.count_pfail_flags(id, replica);
        let mut because = kind.reason_with_subject(Some(replica), &self.names);
        match kind {
            // The flags show the missing majority better, once there are some.
            PhaseKind::NoMajority { .. } if !cursor.is_marked_fail(id) && flags.count > 0 => {
                because = flags.describe_flags(self.names.name(master));
            }
            PhaseKind::NoMajority { .. } => {
                because += &self.slotless_masters_remark(cursor, replica)
            }
            PhaseKind::Undetected { timeout: Some(timeout), .. }
                if episode.pfail_events.is_empty()
                    && episode.length(cursor.now()) <= timeout.times(2) =>
            {
                because = format!(
                    "{} had been unreachable for only {}, and the node timeout is {}",
                    self.names.name(master),
                    duration(episode.length(cursor.now())),
                    duration(timeout)
                );
            }
            PhaseKind::ElectionRetry { votes: Some(_), .. } => {
                because += &self.unreached_voters_remark(cursor, replica)
            }
            PhaseKind::BusyReplica(task) => {
                let mut events = episode.evidence(end);
                events.extend(Some(task.start).filter(|&start| start < end));
                return Blocker::new(because, events);
            }
            PhaseKind::Unexplained => {
                return Blocker { reason: None, events: episode.evidence(end) };
            }
            _ => {}
        }

        let mut events = self.latest_attempt(replica, id, episode.start, end);
        if events.is_empty() {
            events = episode.evidence(end);
        }
        Blocker::new(because, events)
    }

    /// Explains why an episode of the master that is over ended without a failover.
    fn explain_ended_episode(
        &self,
        replica: NodeNo,
        episode: &FailureEpisode,
        end: usize,
    ) -> Blocker {
        if episode.fail_event.is_none_or(|failure| failure >= end) {
            return self.explain_early_recovery(episode, end);
        }
        let cursor = TraceCursor::before(self.trace, episode.deadline(self.trace, end));
        let mut blocker = self.describe_current_phase(&cursor, replica, episode);
        if let Some(because) = &mut blocker.reason {
            *because += &format!("; {}", self.describe_recovery(episode));
        }
        blocker
    }

    /// Describes how far failure detection had got when a node returned.
    fn explain_early_recovery(&self, episode: &FailureEpisode, end: usize) -> Blocker {
        let peak = episode.peak_flags;
        let stage = if episode.pfail_events.is_empty() {
            let timeout = self.view_before(episode.start).node(episode.node).node_timeout();
            format!(
                "before any node flagged it as PFAIL (node timeout {})",
                duration(timeout.span())
            )
        } else if peak.count == 0 {
            "before any master flagged it as PFAIL".to_owned()
        } else if peak.is_quorum() {
            "before the masters had exchanged failure reports".to_owned()
        } else {
            format!(
                "when only {} of {} masters had flagged it as PFAIL and the quorum was {}",
                peak.count,
                peak.masters,
                peak.quorum()
            )
        };
        Blocker::new(format!("{}, {stage}", self.describe_recovery(episode)), episode.evidence(end))
    }

    fn describe_recovery(&self, episode: &FailureEpisode) -> String {
        let name = self.names.name(episode.node);
        let returned =
            match (episode.cause, episode.end.map(|(event, _)| &self.trace.events[event].kind)) {
                (_, Some(EventKind::Started(..))) => "was back",
                (Some(NoReplyCause::CutOff), Some(EventKind::Fault(_))) => "was reachable again",
                // The flags do not show for how long the replies were missing.
                _ if episode.is_suspected_only => return format!("{name} replied again"),
                _ => "replied again",
            };
        match episode.length(self.trace.ended_at) {
            length if length < Span::millis(1) => format!("{name} {returned} immediately"),
            length => format!("{name} {returned} after {}", duration(length)),
        }
    }

    /// Returns the replica's last step towards a failover since event `begin`. For an election, that
    /// includes the voters' refusals.
    fn latest_attempt(
        &self,
        replica: NodeNo,
        master: NodeIx,
        begin: usize,
        end: usize,
    ) -> Vec<usize> {
        let mut events = Vec::new();
        for (index, event) in self.trace.events[..end].iter().enumerate().skip(begin) {
            let EventKind::Notice(node, notice) = event.kind else { continue };
            match notice {
                Notice::VoteRefused { to, .. } if self.trace.node(to) == Some(replica) => {
                    events.push(index);
                }
                Notice::Forgotten(peer) if peer == master => events.push(index),
                _ if node != replica => {}
                Notice::Fail { peer, .. } if peer == master => events = vec![index],
                Notice::ElectionScheduled { .. }
                | Notice::Election { .. }
                | Notice::DataTooOld { .. } => {
                    events = vec![index];
                }
                Notice::FailCleared(peer) if peer == master => events.push(index),
                Notice::ElectionExpired { .. } => events.push(index),
                _ => {}
            }
        }
        events
    }

    /// Returns a `Blocker` if a replica's master has nothing to take over.
    fn explain_empty_master(
        &self,
        cursor: &TraceCursor<'_>,
        replica: NodeNo,
        master: NodeIx,
    ) -> Option<Blocker> {
        if cursor.view.node(replica).owns_slots(master) {
            return None;
        }
        let end = cursor.position();
        let because =
            format!("it follows {}, which has no slots in its view", self.name_of(master));
        let events =
            cursor.last_replacement(master).into_iter().chain(self.last_role_change(replica, end));
        Some(Blocker::new(because, events.collect()))
    }

    /// Returns a remark on the running masters that cannot vote. It is empty if there are none.
    fn slotless_masters_remark(&self, cursor: &TraceCursor<'_>, replica: NodeNo) -> String {
        let replica_view = cursor.view.node(replica);
        let mut masters = Vec::new();
        for (node, view) in cursor.view.nodes() {
            let has_slots =
                view.id().is_none_or(|id| replica_view.owns_slots(id) || view.owns_slots(id));
            if view.is_responsive() && view.role() == NodeRole::Master && !has_slots {
                masters.push(node);
            }
        }
        if masters.is_empty() {
            return String::new();
        }
        let have = verb(masters.len(), "has", "have");
        format!("; {} {have} no slots, and only masters with slots vote", self.names.list(&masters))
    }

    /// Returns a remark on the running masters that have not handled a replica's last vote request.
    /// It is empty if there are none.
    fn unreached_voters_remark(&self, cursor: &TraceCursor<'_>, replica: NodeNo) -> String {
        let voters = cursor.view.node(replica).voters().into_iter();
        let mut voters = Vec::from_iter(voters.filter_map(|voter| cursor.responsive_node(voter)));
        for event in self.trace.events[..cursor.position()].iter().rev() {
            match event.kind {
                EventKind::Notice(node, Notice::Election { .. }) if node == replica => break,
                EventKind::Notice(
                    node,
                    Notice::Vote { to, .. } | Notice::VoteRefused { to, .. },
                ) if self.trace.node(to) == Some(replica) => {
                    voters.retain(|&voter| voter != node);
                }
                _ => {}
            }
        }
        // A master that is marked as FAIL is not expected to vote.
        voters.retain(|&voter| {
            cursor
                .view
                .node(voter)
                .id()
                .is_some_and(|id| !cursor.view.node(replica).marks_failed(id))
        });
        if voters.is_empty() {
            return String::new();
        }
        format!("; {} did not receive its request", self.names.list(&voters))
    }

    /// Returns a `Blocker` if `master` was last promoted while both nodes had the same master.
    fn explain_sibling_promotion(
        &self,
        replica: NodeNo,
        master: NodeNo,
        end: usize,
    ) -> Option<Blocker> {
        let (event, old_master) =
            self.notices_of(master, end).rev().find_map(|(event, notice)| match notice {
                Notice::Promoted { old_master: replaced_id, .. } => Some((event, replaced_id)),
                _ => None,
            })?;
        if self.view_before(event).node(replica).role() != NodeRole::Replica(Some(old_master)) {
            return None;
        }
        Some(Blocker::new(self.explain_rival_promotion(event)?, vec![event]))
    }

    /// Explains that a node is no longer a replica of `master`, if that is so.
    fn explain_master_change(&self, node: NodeNo, master: NodeIx, end: usize) -> Option<Blocker> {
        let name = self.name_of(master);
        let forgetting =
            self.notices_of(node, end).rfind(|&(_, notice)| notice == Notice::Forgotten(master));
        let because = match self.view_before(end).node(node).role() {
            NodeRole::Replica(Some(other)) if other != master => {
                format!("it had become a replica of {}", self.name_of(other))
            }
            NodeRole::Replica(None) if forgetting.is_some() => {
                format!("it has forgotten {name}, so it has no master to replace")
            }
            NodeRole::Master => format!("it was no longer a replica of {name}"),
            _ => return None,
        };
        let events =
            forgetting.map(|(event, _)| event).into_iter().chain(self.last_role_change(node, end));
        Some(Blocker::new(because, events.collect()))
    }

    /// Describes a replica's last manual failover, if it is still in progress or has timed out.
    fn unfinished_manual_failover(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        let (event, notice) = self.notices_of(replica, end).rfind(|(_, notice)| {
            matches!(notice, Notice::ManualFailover(_) | Notice::ManualFailoverExpired(_))
        })?;
        let Notice::ManualFailoverExpired(stage) = notice else {
            // A restart aborts a manual failover, but emits no notice for it.
            let mut later = self.trace.events[event..end].iter();
            if later
                .any(|event| event.kind.is_crash_or_exit() && event.kind.node() == Some(replica))
            {
                return None;
            }
            return Some(Blocker::new(
                "its manual failover has not finished".to_owned(),
                vec![event],
            ));
        };

        let progress = self.describe_manual_progress(replica, stage, event);
        Some(Blocker::new(format!("its manual failover timed out {progress}"), vec![event]))
    }
}
