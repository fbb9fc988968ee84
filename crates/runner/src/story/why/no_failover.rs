//! Explains a missing failover or FAIL flag. It selects the time at which the shard came closest to
//! one, and presents its [`Wait`] with the events behind it.

use crate::story::Act;
use crate::story::causes::Silence;
use crate::story::narration::{duration, verb};
use crate::story::shard::{Episode, Ledger, Wait};
use crate::story::why::Explainer;
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{ManualFailoverStage, NodeRole};
use sim_store::id::NodeIx;
use sim_store::time::Span;

/// The reason why something did not happen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Blocker {
    /// An optional explanation, for cases where the events are not self-explanatory.
    pub(super) because: Option<String>,
    /// The events that serve as evidence.
    pub(super) events: Vec<usize>,
}

impl Blocker {
    pub(super) fn new(because: String, events: Vec<usize>) -> Blocker {
        Blocker { because: Some(because), events }
    }
}

// In all these methods, `end` is the event before which the question is asked. A text about a
// replica refers to it as "it", because it continues a sentence about the replica.
impl Explainer<'_> {
    /// Explains why a replica had not replaced its master.
    pub(super) fn no_failover(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        if let Some(blocker) = self.failover_obstacle(replica, end) {
            return Some(blocker);
        }
        let master = self.master_id_of(replica, end)?;
        if let Some(departure) = self.departure(replica, master, end) {
            return Some(departure);
        }
        let text =
            format!("its master {} never stopped replying to the majority", self.name_of(master));
        Some(Blocker::new(text, Vec::new()))
    }

    /// Explains why a replica has not replaced its latest master. Returns `None` if it has had no
    /// occasion to take over.
    pub(super) fn failover_obstacle(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        let ledger = Ledger::without_unfinished_starts(self.story, end);
        let view = ledger.view.node(replica);
        let NodeRole::Replica(Some(id)) = view.role() else { return None };
        let role_change = self.last_role_change(replica, end);

        // A failure that lasts comes first, then a recent attempt, and then an earlier failure.
        let episodes = self.episodes_since(id, role_change.unwrap_or(0), end);
        let rival = self.lost_to_sibling(replica, self.story.node(id)?, end);
        if rival.is_some()
            && episodes.iter().all(|episode| episode.is_suspected_only && episode.failure.is_none())
        {
            return rival;
        }
        let latest = episodes.last().copied();
        let manual = self.unfinished_manual_failover(replica, id, end).filter(|manual| {
            manual.events.last().copied() > role_change.max(latest.map(|episode| episode.start))
        });
        if let Some(episode) = latest
            && (view.marks_failed(id) || manual.is_none() && episode.lasts(&ledger))
        {
            return Some(self.present_wait(&ledger, replica, episode));
        }
        if manual.is_some() {
            return manual;
        }

        let closest = episodes
            .iter()
            .max_by_key(|episode| (episode.progress(), episode.length(self.story.ended)));
        Some(self.missed_chance(replica, closest?, end))
    }

    /// Explains what keeps a replica from taking over, ignoring earlier obstacles.
    pub(super) fn current_obstacle(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        let ledger = Ledger::without_unfinished_starts(self.story, end);
        let NodeRole::Replica(Some(id)) = ledger.view.node(replica).role() else {
            return self.departure(replica, self.master_id_of(replica, end)?, end);
        };
        let episode = self.story.failures.of_id(id, end).next_back();
        match episode.filter(|episode| episode.lasts(&ledger)) {
            Some(episode) => Some(self.present_wait(&ledger, replica, episode)),
            None => self.without_slots(&ledger, replica, id),
        }
    }

    /// Explains what delayed a replica that was eventually promoted, if anything did.
    pub(super) fn earlier_obstacle(&self, successor: NodeNo, promoted: usize) -> Option<Blocker> {
        let since = self.last_role_change(successor, promoted);
        let mut ledger = Ledger::new(self.story);
        for (event, notice) in self.decisions_of(successor, promoted) {
            let is_attempt = matches!(
                notice,
                Notice::Fail { .. } | Notice::DataTooOld { .. } | Notice::ElectionExpired { .. }
            );
            if !is_attempt || Some(event) < since {
                continue;
            }

            ledger.apply_until(event + 1);
            let view = ledger.view.node(successor);
            let NodeRole::Replica(Some(id)) = view.role() else { continue };
            let is_refused =
                !matches!(notice, Notice::Fail { .. }) || view.settings().replica_no_failover;
            if is_refused && view.marks_failed(id) {
                let episode = self.story.failures.of_id(id, event).next_back()?;
                return Some(self.present_wait(&ledger, successor, episode));
            }
        }
        None
    }

    /// Explains why `master` had not been replaced. Returns the statement and its reason.
    pub(super) fn why_not_replaced(&self, master: NodeNo, end: usize) -> (String, Blocker) {
        let view = self.view_before(end);
        let id = view.node(master).id();
        let mut replicas = Vec::from_iter(self.story.plan.roster.members());
        replicas.retain(|&node| {
            let follows_now = id.is_some() && view.node(node).role() == NodeRole::Replica(id);
            node != master && (follows_now || self.master_of(node, end) == Some(master))
        });

        // Prefer a replica that is running, since it has a chance to take over.
        let running = replicas.iter().find(|&&replica| view.node(replica).is_responsive());
        let master_name = self.names.of_node(master);
        if let Some(&replica) = running.or(replicas.first())
            && let Some(blocker) = self.no_failover(replica, end)
        {
            let relation = verb(replicas.len(), "the only replica", "a replica");
            let name = self.names.of_node(replica);
            return (format!("{name}, {relation} of {master_name}, does not take over"), blocker);
        }

        let episodes = self.story.failures.episodes.iter();
        let latest = episodes.rev().find(|episode| episode.node == master && episode.start < end);
        let events = Vec::from_iter(latest.map(|episode| episode.start));
        (
            format!("no replica replaces {master_name}"),
            Blocker::new("it has no replicas".to_owned(), events),
        )
    }

    /// Explains why a node had not been marked as FAIL.
    pub(super) fn no_failure(&self, node: NodeNo, end: usize) -> Blocker {
        if self
            .story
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
        self.no_failure_since(node, 0, end).unwrap_or(Blocker { because: None, events: Vec::new() })
    }

    /// Explains why a node has not been marked as FAIL. Returns `None` unless it became unavailable
    /// after event `begin`.
    pub(super) fn no_failure_since(
        &self,
        node: NodeNo,
        begin: usize,
        end: usize,
    ) -> Option<Blocker> {
        let ledger = Ledger::without_unfinished_starts(self.story, end);
        let mut episodes = Vec::from_iter(&self.story.failures.episodes);
        episodes.retain(|episode| episode.node == node && (begin..end).contains(&episode.start));

        let mut observers = ledger.view.nodes().filter(|&(other, view)| {
            other != node && view.is_responsive() && !view.voters().is_empty()
        });
        if let Some(episode) = episodes.last().filter(|episode| episode.lasts(&ledger)) {
            let wait = ledger.undetected(observers.next()?.0, node, episode.id);
            return Some(Blocker::new(wait.reason(&self.names), episode.evidence(end)));
        }
        let closest = episodes.into_iter().max_by_key(|episode| episode.progress())?;
        Some(self.early_return(closest, end))
    }

    /// Returns the episodes of a master that concern a node which became its replica in event
    /// `begin`. Flags that date from before then do not, unless they led to FAIL.
    fn episodes_since(&self, id: NodeIx, begin: usize, end: usize) -> Vec<&Episode> {
        let mut episodes = Vec::from_iter(self.story.failures.of_id(id, end));
        episodes.retain(|episode| {
            let is_serious = !episode.is_suspected_only || episode.failure.is_some();
            episode.start >= begin
                || is_serious && episode.end.is_none_or(|(event, _)| event >= begin)
        });
        episodes
    }

    fn last_role_change(&self, node: NodeNo, end: usize) -> Option<usize> {
        let is_own_role = |notice: &Notice| match *notice {
            Notice::Role { node: of, .. } => self.story.node(of) == Some(node),
            _ => false,
        };
        self.decisions_of(node, end)
            .rfind(|(_, notice)| is_own_role(notice))
            .map(|(event, _)| event)
    }

    /// Presents the wait of a replica at the time of the ledger, during an episode of its master.
    fn present_wait(&self, ledger: &Ledger<'_>, replica: NodeNo, episode: &Episode) -> Blocker {
        let Episode { node: master, id, .. } = *episode;
        let end = ledger.position();
        if !ledger.view.node(replica).is_responsive() {
            let mut own_episodes = self.story.failures.episodes.iter().rev();
            let own = own_episodes.find(|own| own.node == replica && own.start < end);
            let events = [episode.start].into_iter().chain(own.map(|own| own.start));
            let state =
                if ledger.view.node(replica).is_running() { "unresponsive" } else { "down" };
            let too = if ledger.responsive(id).is_none() { " too" } else { "" };
            return Blocker::new(format!("it was {state}{too}"), events.collect());
        }
        if let Some(blocker) = self.without_slots(ledger, replica, id) {
            return blocker;
        }

        let wait = ledger.candidacy(replica, master, id, ledger.now()).wait;
        let flags = ledger.flags(id, replica);
        let mut because = wait.reason_about(Some(replica), &self.names);
        match wait {
            // The flags show the missing majority better, once there are some.
            Wait::NoMajority { .. } if !ledger.is_marked(id) && flags.count > 0 => {
                because = flags.of_flags(self.names.of_node(master));
            }
            Wait::NoMajority { .. } => because += &self.masters_without_slots(ledger, replica),
            Wait::Undetected { timeout: Some(timeout), .. }
                if episode.suspicions.is_empty()
                    && episode.length(ledger.now()) <= timeout.times(2) =>
            {
                because = format!(
                    "{} had been unreachable for only {}, and the node timeout is {}",
                    self.names.of_node(master),
                    duration(episode.length(ledger.now())),
                    duration(timeout)
                );
            }
            Wait::ElectionRetry { votes: Some(_), .. } => {
                because += &self.unasked_voters(ledger, replica)
            }
            Wait::Unexplained => return Blocker { because: None, events: episode.evidence(end) },
            _ => {}
        }

        let mut events = self.latest_attempt(replica, id, episode.start, end);
        if events.is_empty() {
            events = episode.evidence(end);
        }
        Blocker::new(because, events)
    }

    /// Explains why an episode of the master that is over ended without a failover.
    fn missed_chance(&self, replica: NodeNo, episode: &Episode, end: usize) -> Blocker {
        if episode.failure.is_none_or(|failure| failure >= end) {
            return self.early_return(episode, end);
        }
        let ledger = Ledger::before(self.story, episode.deadline(self.story, end));
        let mut blocker = self.present_wait(&ledger, replica, episode);
        if let Some(because) = &mut blocker.because {
            *because += &format!("; {}", self.return_of(episode));
        }
        blocker
    }

    /// Describes how far failure detection had got when a node returned.
    fn early_return(&self, episode: &Episode, end: usize) -> Blocker {
        let peak = episode.peak;
        let stage = if episode.suspicions.is_empty() {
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
        Blocker::new(format!("{}, {stage}", self.return_of(episode)), episode.evidence(end))
    }

    fn return_of(&self, episode: &Episode) -> String {
        let name = self.names.of_node(episode.node);
        let returned =
            match (episode.silence, episode.end.map(|(event, _)| &self.story.turns[event].act)) {
                (_, Some(Act::Started(..))) => "was back",
                (Some(Silence::CutOff), Some(Act::Fault(_))) => "was reachable again",
                // The flags do not show for how long the replies were missing.
                _ if episode.is_suspected_only => return format!("{name} replied again"),
                _ => "replied again",
            };
        match episode.length(self.story.ended) {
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
        for (index, event) in self.story.turns[..end].iter().enumerate().skip(begin) {
            let Act::Notice(node, notice) = event.act else { continue };
            match notice {
                Notice::VoteRefused { to, .. } if self.story.node(to) == Some(replica) => {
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
    fn without_slots(
        &self,
        ledger: &Ledger<'_>,
        replica: NodeNo,
        master: NodeIx,
    ) -> Option<Blocker> {
        if ledger.view.node(replica).owns_slots(master) {
            return None;
        }
        let end = ledger.position();
        let because =
            format!("it follows {}, which has no slots in its view", self.name_of(master));
        let events =
            ledger.last_replacement(master).into_iter().chain(self.last_role_change(replica, end));
        Some(Blocker::new(because, events.collect()))
    }

    /// Returns a remark on the running masters that cannot vote. It is empty if there are none.
    fn masters_without_slots(&self, ledger: &Ledger<'_>, replica: NodeNo) -> String {
        let replica_view = ledger.view.node(replica);
        let mut masters = Vec::new();
        for (node, view) in ledger.view.nodes() {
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
    fn unasked_voters(&self, ledger: &Ledger<'_>, replica: NodeNo) -> String {
        let voters = ledger.view.node(replica).voters().into_iter();
        let mut voters = Vec::from_iter(voters.filter_map(|voter| ledger.responsive(voter)));
        for event in self.story.turns[..ledger.position()].iter().rev() {
            match event.act {
                Act::Notice(node, Notice::Election { .. }) if node == replica => break,
                Act::Notice(node, Notice::Vote { to, .. } | Notice::VoteRefused { to, .. })
                    if self.story.node(to) == Some(replica) =>
                {
                    voters.retain(|&voter| voter != node);
                }
                _ => {}
            }
        }
        // A master that is marked as FAIL is not expected to vote.
        voters.retain(|&voter| {
            ledger
                .view
                .node(voter)
                .id()
                .is_some_and(|id| !ledger.view.node(replica).marks_failed(id))
        });
        if voters.is_empty() {
            return String::new();
        }
        format!("; {} did not receive its request", self.names.list(&voters))
    }

    /// Returns a `Blocker` if `master` was last promoted while both nodes had the same master.
    fn lost_to_sibling(&self, replica: NodeNo, master: NodeNo, end: usize) -> Option<Blocker> {
        let (event, old_master) =
            self.decisions_of(master, end).rev().find_map(|(event, notice)| match notice {
                Notice::Promoted { old_master: over, .. } => Some((event, over)),
                _ => None,
            })?;
        if self.view_before(event).node(replica).role() != NodeRole::Replica(Some(old_master)) {
            return None;
        }
        Some(Blocker::new(self.rival(event)?, vec![event]))
    }

    /// Explains that a node is no longer a replica of `master`, if that is so.
    fn departure(&self, node: NodeNo, master: NodeIx, end: usize) -> Option<Blocker> {
        let name = self.name_of(master);
        let forgetting =
            self.decisions_of(node, end).rfind(|&(_, notice)| notice == Notice::Forgotten(master));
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
    fn unfinished_manual_failover(
        &self,
        replica: NodeNo,
        master: NodeIx,
        end: usize,
    ) -> Option<Blocker> {
        let (event, notice) = self.decisions_of(replica, end).rfind(|(_, notice)| {
            matches!(notice, Notice::ManualFailover(_) | Notice::ManualFailoverExpired(_))
        })?;
        let Notice::ManualFailoverExpired(stage) = notice else {
            // A restart aborts a manual failover, but emits no notice for it.
            let mut later = self.story.turns[event..end].iter();
            if later.any(|event| event.act.ends() && event.act.node() == Some(replica)) {
                return None;
            }
            return Some(Blocker::new(
                "its manual failover has not finished".to_owned(),
                vec![event],
            ));
        };

        let master = self.name_of(master);
        let before = match stage {
            ManualFailoverStage::AwaitingOffset => format!("{master} replied"),
            ManualFailoverStage::CatchingUp => format!("it had caught up with {master}"),
            ManualFailoverStage::Election => "it had enough votes".to_owned(),
        };
        Some(Blocker::new(format!("its manual failover timed out before {before}"), vec![event]))
    }
}
