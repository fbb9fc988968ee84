//! Explains a missing failover by finding the first protocol step that did not happen.
//!
//! A failover has five steps. The master stops replying, other masters flag it as PFAIL (§6.1), and
//! a quorum marks it as FAIL (§6.3). The replica then becomes eligible to request votes (§8.2) and
//! wins a majority (§8.4).

use crate::story::narration::{duration, millis, verb};
use crate::story::why::Explainer;
use crate::story::why::absence::{Absence, absences};
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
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

/// The context for working out why a replica did not replace its master.
pub(super) struct Candidacy<'i, 's> {
    pub(super) explainer: &'i Explainer<'s>,
    pub(super) replica: NodeNo,
    master: NodeNo,
    /// The master's interned ID.
    pub(super) name: NodeIx,
    pub(super) begin: usize,
    pub(super) end: usize,
}

impl Explainer<'_> {
    /// Explains why a replica had not replaced its master by the time of event `end`. The text
    /// refers to the replica as "it", because it continues a sentence about the replica.
    pub(super) fn no_failover(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        let original = self.candidacy(replica, end)?;
        // The replica may have changed masters, and its latest master may have failed since.
        let changed = original.notices(original.begin, |node, notice| {
            node == replica
                && matches!(notice, Notice::Role { of, .. } if self.story.node(of) == Some(replica))
        });
        let has_moved =
            self.view_before(end).node(replica).role() != NodeRole::Replica(Some(original.name));
        let begin = changed.last().filter(|_| has_moved);
        let latest = begin.and_then(|&begin| self.no_failover_since(replica, begin, end));
        Some(latest.unwrap_or_else(|| original.obstacle()))
    }

    /// Explains what keeps a replica from taking over at event `end`, ignoring earlier obstacles.
    pub(super) fn current_obstacle(&self, replica: NodeNo, end: usize) -> Option<Blocker> {
        let NodeRole::Replica(Some(name)) = self.view_before(end).node(replica).role() else {
            return self.candidacy(replica, end)?.departure(end);
        };
        let master = self.story.node(name)?;
        let begin = self.hindsight.first.min(end);
        Candidacy { explainer: self, replica, master, name, begin, end }.current_obstacle()
    }

    /// Explains why a replica has not replaced its latest master. Returns `None` unless that master
    /// became unavailable after event `begin`.
    pub(super) fn no_failover_since(
        &self,
        replica: NodeNo,
        begin: usize,
        end: usize,
    ) -> Option<Blocker> {
        let NodeRole::Replica(Some(name)) = self.view_before(end).node(replica).role() else {
            return None;
        };
        let master = self.story.node(name)?;
        let candidacy = Candidacy { explainer: self, replica, master, name, begin, end };
        candidacy.furthest().filter(|absence| absence.start_event >= begin)?;
        Some(candidacy.obstacle())
    }

    /// Explains why a node has not been marked as FAIL. Returns `None` unless it became unavailable
    /// after event `begin`.
    pub(super) fn no_failure_since(
        &self,
        observer: NodeNo,
        node: NodeNo,
        begin: usize,
        end: usize,
    ) -> Option<Blocker> {
        let name = self.view_before(begin).node(node).name()?;
        let candidacy =
            Candidacy { explainer: self, replica: observer, master: node, name, begin, end };
        let absence = candidacy.furthest().filter(|absence| absence.start_event >= begin)?;
        Some(candidacy.not_failed(&absence))
    }

    /// Explains what delayed a replica that was eventually promoted, if anything did.
    pub(super) fn earlier_obstacle(&self, successor: NodeNo, promoted: usize) -> Option<Blocker> {
        let candidacy = self.candidacy(successor, promoted)?;
        let absence = candidacy.furthest()?;
        let declines = candidacy.view().node(successor).settings().replica_no_failover
            && !candidacy.failures(&absence).is_empty();
        (declines || !candidacy.refusals(absence.start_event).is_empty())
            .then(|| candidacy.obstacle())
    }

    fn candidacy(&self, replica: NodeNo, end: usize) -> Option<Candidacy<'_, '_>> {
        let name = self.master_id_of(replica, end)?;
        let master = self.story.node(name)?;
        let begin = self.hindsight.first.min(end);
        Some(Candidacy { explainer: self, replica, master, name, begin, end })
    }

    /// Explains why `master` had not been replaced by the time of event `end`. Returns the
    /// statement and its reason.
    pub(super) fn why_not_replaced(&self, master: NodeNo, end: usize) -> (String, Blocker) {
        let replicas = self.replicas_of(master, end);
        let master_name = self.names.of_node(master);
        let was_running = |&node: &NodeNo| {
            self.candidacy(node, end).is_some_and(|candidacy| candidacy.was_running())
        };
        let replica = replicas.iter().copied().find(was_running).or(replicas.first().copied());
        let obstacle = replica.and_then(|replica| Some(self.candidacy(replica, end)?.obstacle()));
        let (Some(replica), Some(obstacle)) = (replica, obstacle) else {
            let down_event =
                absences(self.story, master, 0..end).last().map(|absence| absence.start_event);
            let because = "it has no replicas".to_owned();
            let claim = format!("no replica replaces {master_name}");
            return (claim, Blocker::new(because, down_event.into_iter().collect()));
        };
        let replica = self.names.of_node(replica);
        let claim = match replicas.len() {
            1 => format!("{replica}, the only replica of {master_name}, does not take over"),
            _ => format!("{replica}, a replica of {master_name}, does not take over"),
        };
        (claim, obstacle)
    }

    /// Explains why a node had not been marked as FAIL by the time of event `end`.
    pub(super) fn no_failure(&self, node: NodeNo, end: usize) -> Blocker {
        let begin = self.hindsight.first.min(end);
        let name = [begin, end].into_iter().find_map(|at| self.view_before(at).node(node).name());
        let others = self.story.plan.roster.members();
        let observer = others
            .filter(|&other| other != node)
            .find(|&other| self.view_before(end).node(other).is_responsive());
        let (Some(name), Some(replica)) = (name, observer) else {
            return Blocker { because: None, events: Vec::new() };
        };
        let candidacy = Candidacy { explainer: self, replica, master: node, name, begin, end };
        match candidacy.furthest() {
            Some(absence) => candidacy.not_failed(&absence),
            None => Blocker::new("it never stopped replying".to_owned(), Vec::new()),
        }
    }

    /// Returns a master's initial replicas, plus any nodes that became its replicas before event
    /// `end`.
    fn replicas_of(&self, master: NodeNo, end: usize) -> Vec<NodeNo> {
        let all = self.story.plan.roster.members();
        all.filter(|&node| node != master && self.master_of(node, end) == Some(master)).collect()
    }
}

impl Candidacy<'_, '_> {
    fn name_of(&self, node: NodeNo) -> &str {
        self.explainer.names.of_node(node)
    }

    fn view(&self) -> View {
        self.explainer.view_before(self.end)
    }

    /// Returns the indices of the matching notices, starting at event `from`.
    pub(super) fn notices(&self, from: usize, fits: impl Fn(NodeNo, Notice) -> bool) -> Vec<usize> {
        let is_match = |event: &StoryEvent| match event.act {
            Act::Notice(node, notice) if !event.is_found => fits(node, notice),
            _ => false,
        };
        (from..self.end).filter(|&at| is_match(&self.explainer.story.turns[at])).collect()
    }

    /// Finds out why there was no failover. The search stops at the master's next `Absence`.
    fn obstacle(&self) -> Blocker {
        let absence = self.furthest();
        let (since, end) =
            absence.map_or((self.begin, self.end), |absence| (absence.start_event, absence.next));
        let then = Candidacy { end, ..*self };
        let down = absence.and_then(|absence| then.down_with_master(&absence));
        if let Some(&first) = then.refusals(since).first().filter(|_| down.is_none()) {
            let mut blocker = then.refused(first);
            if let Some(because) = &mut blocker.because
                && let Some(&last) = then.refusals(since).last()
                && matches!(
                    self.explainer.story.turns[last].act,
                    Act::Notice(_, Notice::DataTooOld { .. })
                )
            {
                because.push_str("; later, its data was too old for another election");
            }
            return blocker;
        }
        if let Some(rival) = self.rival() {
            return rival;
        }
        let is_failed = absence.is_some_and(|absence| !then.failures(&absence).is_empty());
        if let Some(expired) = self.expired_manual_failover().filter(|_| !is_failed) {
            return expired;
        }
        let Some(absence) = absence else {
            let text = format!("its master {} never stopped replying", self.name_of(self.master));
            return Blocker::new(text, Vec::new());
        };
        if let Some(departure) = self.departure(absence.start_event) {
            return departure;
        }
        if let Some(downtime) = down {
            return Blocker::new(
                "it was down too".to_owned(),
                vec![absence.start_event, downtime.start_event],
            );
        }
        match then.failures(&absence).first() {
            None => then.not_failed(&absence),
            Some(&failed) => {
                then.departure(end).unwrap_or_else(|| then.no_vote_request(&absence, failed))
            }
        }
    }

    fn current_obstacle(&self) -> Option<Blocker> {
        let story = self.explainer.story;
        let view = self.view();
        let own = view.node(self.replica);
        let name = self.name_of(self.master);
        let mut followed = None;
        let mut refused = None;
        let mut cleared = None;
        for (index, notice) in self.explainer.decisions_of(self.replica, self.end) {
            match notice {
                Notice::Role { of, .. } if own.name() == Some(of) => followed = Some(index),
                Notice::DataTooOld { .. } | Notice::ElectionExpired { .. } => refused = Some(index),
                Notice::FailCleared(about) if about == self.name => cleared = Some(index),
                _ => {}
            }
        }

        if !own.owns_slots(self.name) {
            let because = format!("it follows {name}, which has no slots in its view");
            let mut events = self.rival().map_or_else(Vec::new, |rival| rival.events);
            events.extend(followed);
            return Some(Blocker::new(because, events));
        }

        let all = absences(story, self.master, self.begin..self.end);
        let absence = all.iter().rfind(|it| it.to.is_none() || it.has_new_id);
        if own.marks_failed(self.name) {
            if refused > followed {
                return Some(self.refused(refused?));
            }
            let absence = absence?;
            return Some(self.no_vote_request(absence, *self.failures(absence).first()?));
        }

        let Some(absence) = absence else { return self.departure(self.end) };
        let Some(&failed) = self.failures(absence).first() else {
            return Some(self.not_failed(absence));
        };
        if cleared > Some(failed) {
            let because = format!("it has cleared FAIL for {name} after a reply");
            let events = [refused, cleared].into_iter().flatten().filter(|&at| at > failed);
            return Some(Blocker::new(because, events.collect()));
        }
        Some(Blocker::new(format!("it has not marked {name} as FAIL"), vec![failed]))
    }

    /// Returns true if the replica was running while the master was unavailable.
    fn was_running(&self) -> bool {
        self.furthest().is_none_or(|absence| self.down_with_master(&absence).is_none())
    }

    /// Returns the events in which the replica was ineligible for failover or lost an election.
    fn refusals(&self, since: usize) -> Vec<usize> {
        self.notices(since, |node, notice| {
            node == self.replica
                && matches!(notice, Notice::DataTooOld { .. } | Notice::ElectionExpired { .. })
        })
    }

    /// Returns the replica's own downtime if it prevented the failover. To count, the replica must
    /// have gone down before it could request votes and stayed down until the master came back.
    fn down_with_master(&self, absence: &Absence) -> Option<Absence> {
        let story = self.explainer.story;
        let timeout =
            self.explainer.view_before(absence.start_event).node(self.replica).node_timeout();
        let is_too_old =
            |&at: &usize| matches!(story.turns[at].act, Act::Notice(_, Notice::DataTooOld { .. }));
        let latest = match self.failures(absence).is_empty() {
            // No failover could have started before the node timeout.
            true => absence.from + timeout.span(),
            false => match self.refusals(absence.start_event).into_iter().find(is_too_old) {
                Some(refused) => story.turns[refused].at,
                None => story.ended,
            },
        };
        let all = absences(story, self.replica, 0..self.end);
        all.into_iter().find(|downtime| !downtime.is_cut && absence.is_covered_by(downtime, latest))
    }

    /// Returns the `Absence` in which the failover got furthest.
    fn furthest(&self) -> Option<Absence> {
        let mut all = absences(self.explainer.story, self.master, self.begin..self.end);
        if all.is_empty() {
            all.extend(self.suspected_absence());
        }
        all.into_iter().max_by_key(|absence| {
            let failed = !self.failures(absence).is_empty();
            (failed, self.suspicions(absence).len(), self.length(absence))
        })
    }

    /// Returns the period in which peers flagged a master that was neither down nor cut off, for
    /// example because its packets were dropped or delayed.
    fn suspected_absence(&self) -> Option<Absence> {
        let events = &self.explainer.story.turns;
        let flagged = self.notices(
            self.begin,
            |_, notice| matches!(notice, Notice::Pfail { about, .. } if about == self.name),
        );
        let first = *flagged.first()?;
        let start_event = self.explainer.causes.because(first).first().copied().unwrap_or(first);

        let cleared = self.notices(first, |_, notice| {
            [Notice::PfailCleared(self.name), Notice::FailCleared(self.name)].contains(&notice)
        });
        let is_still_flagged = self.view().nodes().any(|(_, view)| {
            view.is_responsive() && (view.suspects(self.name) || view.marks_failed(self.name))
        });
        let back = if is_still_flagged { None } else { cleared.last().copied() };
        Some(Absence {
            start_event,
            from: events[start_event].at,
            to: back.map(|back| events[back].at),
            back,
            is_cut: true,
            has_new_id: false,
            next: self.end,
        })
    }

    fn length(&self, absence: &Absence) -> u64 {
        absence.to.map_or(u64::MAX, |to| to.since(absence.from).as_micros())
    }

    /// Returns the events in which nodes flagged the master as PFAIL during `absence`.
    fn suspicions(&self, absence: &Absence) -> Vec<usize> {
        let is_then =
            |&at: &usize| absence.to.is_none_or(|to| self.explainer.story.turns[at].at <= to);
        let mut all = self.notices(
            absence.start_event,
            |_, notice| matches!(notice, Notice::Pfail { about, .. } if about == self.name),
        );
        all.retain(is_then);
        all
    }

    /// Returns the events in which nodes marked the master as FAIL because of `absence`.
    fn failures(&self, absence: &Absence) -> Vec<usize> {
        let mut all = self.notices(
            absence.start_event,
            |_, notice| matches!(notice, Notice::Fail { about, .. } if about == self.name),
        );
        all.retain(|&at| at < absence.next);
        all
    }

    /// Returns a `Blocker` if another replica was promoted instead.
    fn rival(&self) -> Option<Blocker> {
        let promoted = self.notices(self.begin, |node, notice| match notice {
            Notice::Promoted { over, .. } => node != self.replica && over == self.name,
            _ => false,
        });
        let last = vec![*promoted.last()?];
        Some(Blocker { because: self.explainer.rival(&last), events: last })
    }

    /// Explains why the master was not marked as FAIL during `absence`.
    fn not_failed(&self, absence: &Absence) -> Blocker {
        if let Some(lost) = self.address_lost(absence) {
            return lost;
        }
        let explainer = self.explainer;
        let (name, suspicions) = (self.name_of(self.master), self.suspicions(absence));
        let view = explainer.view_before(absence.start_event);
        let node_view = view.node(self.replica);
        let timeout = millis(node_view.node_timeout());
        let all = node_view.voters().len();
        let needed = majority(all);
        let mut masters: Vec<NodeNo> = Vec::new();
        for node in suspicions.iter().filter_map(|&at| explainer.story.turns[at].act.node()) {
            if view.node(node).role() == NodeRole::Master && !masters.contains(&node) {
                masters.push(node);
            }
        }
        let ended = explainer.story.ended;
        let voters = node_view.voters().into_iter().filter(|&it| it != self.name);
        let voters: Vec<NodeNo> = voters.filter_map(|it| explainer.story.node(it)).collect();
        let last_view = self.view();
        let aware = voters.iter().filter(|&&voter| last_view.node(voter).knows(self.name));
        if let Some((forgotten, mut events)) = self.forgotten_by(&voters)
            && absence.lasted(ended).is_none()
            && aware.count() < needed
        {
            events.push(absence.start_event);
            return Blocker::new(format!("{forgotten}, so no quorum marks it as FAIL"), events);
        }
        let because = match absence.lasted(ended) {
            None if suspicions.is_empty()
                && ended.since(absence.from) <= node_view.node_timeout().span().times(2) =>
            {
                let away = duration(ended.since(absence.from));
                format!(
                    "{name} had been unreachable for only {away}, and the node timeout is {timeout}"
                )
            }
            None if masters.is_empty() => {
                format!(
                    "no master flags {name} as PFAIL: only masters count, and the quorum is {needed}"
                )
            }
            None if masters.len() >= needed => {
                format!("the masters that flag {name} as PFAIL have not exchanged failure reports")
            }
            None => {
                let flag = verb(masters.len(), "flags", "flag");
                format!(
                    "only {} of {all} masters {flag} {name} as PFAIL, and the quorum is {needed}",
                    masters.len()
                )
            }
            Some(lasted) => {
                let back = match absence.back.map(|back| &explainer.story.turns[back].act) {
                    Some(Act::Started(..)) => "was back",
                    Some(_) if absence.is_cut => "was reachable again",
                    _ => "replied again",
                };
                let then = match masters.len() {
                    _ if suspicions.is_empty() => {
                        format!("before any node flagged it as PFAIL (node timeout {timeout})")
                    }
                    0 => "before any master flagged it as PFAIL".to_owned(),
                    count if count < needed => {
                        let suspected =
                            format!("only {count} of {all} masters had flagged it as PFAIL");
                        format!("when {suspected} and the quorum was {needed}")
                    }
                    _ => "before the masters had exchanged failure reports".to_owned(),
                };
                match lasted < Span::millis(1) {
                    true => format!("{name} {back} immediately, {then}"),
                    false => format!("{name} {back} after {}, {then}", duration(lasted)),
                }
            }
        };
        let events = [absence.start_event].into_iter().chain(absence.back).chain(suspicions);
        Blocker::new(because, events.collect())
    }

    /// Explains why the replica did not request votes although the master was marked as FAIL.
    fn no_vote_request(&self, absence: &Absence, failed: usize) -> Blocker {
        let (view, name) = (self.view(), self.name_of(self.master));
        let node_view = view.node(self.replica);
        let own = self.notices(failed, |node, notice| {
            node == self.replica
                && match notice {
                    Notice::Fail { about, .. } | Notice::FailCleared(about) => about == self.name,
                    Notice::Candidate { .. } | Notice::Election { .. } => true,
                    _ => false,
                }
        });
        let story = self.explainer.story;
        let is_cleared =
            |&at: &usize| matches!(story.turns[at].act, Act::Notice(_, Notice::FailCleared(_)));
        let events = |last: Option<usize>| vec![last.unwrap_or(failed)];
        if own.is_empty() {
            return Blocker::new(format!("it has not marked {name} as FAIL"), events(None));
        }
        if node_view.settings().replica_no_failover {
            let text = "it is configured not to fail over (cluster-replica-no-failover yes)";
            return Blocker::new(text.to_owned(), events(own.first().copied()));
        }
        let votes = self.votes_in_last_election(&own);
        if let Some(&cleared) = own.last().filter(|at| is_cleared(at)) {
            if let Some((count, mut events)) = votes {
                events.push(cleared);
                let then =
                    format!("then cleared FAIL for {name} after a reply, and did not try again");
                return Blocker::new(format!("it got {count}, {then}"), events);
            }
            let text = match absence.lasted(story.turns[cleared].at) {
                Some(lasted) => format!("{name} was back after {}", duration(lasted)),
                None => format!("it cleared FAIL for {name} after a reply"),
            };
            return Blocker::new(format!("{text}, before the election started"), vec![cleared]);
        }
        let has_slots = self
            .explainer
            .view_before(absence.start_event)
            .node(self.replica)
            .owns_slots(self.name);
        if !has_slots {
            let text = format!("{name} had no slots, so there is nothing to take over");
            return Blocker::new(text, events(own.first().copied()));
        }
        if let Some((count, events)) = votes {
            return Blocker::new(format!("it got {count}"), events);
        }
        if let Some(&last) = own.last()
            && matches!(story.turns[last].act, Act::Notice(_, Notice::Candidate { .. }))
        {
            return Blocker::new(
                "its election was scheduled but had not started".to_owned(),
                vec![last],
            );
        }
        Blocker { because: None, events: events(own.last().copied()) }
    }
}
