//! Explains a missing failover by finding the first protocol step that did not happen.
//!
//! The steps are: the master stops replying, other masters flag it as PFAIL (§6.1), a quorum marks
//! it as FAIL (§6.3), the replica is eligible to request votes (§8.2), and it wins a majority
//! (§8.4).

use crate::story::telling::{duration, millis, verb};
use crate::story::why::Inquirer;
use crate::story::why::absence::{Absence, absences};
use crate::story::{Act, Turn};
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::time::Span;

/// The reason why something did not happen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hindrance {
    /// An explanation, if the events alone do not provide one.
    pub(super) because: Option<String>,
    /// The events that serve as evidence.
    pub(super) turns: Vec<usize>,
}

impl Hindrance {
    pub(super) fn new(because: String, turns: Vec<usize>) -> Hindrance {
        Hindrance { because: Some(because), turns }
    }
}

/// A replica and the master that it failed to replace, within a range of events.
pub(super) struct Candidacy<'i, 's> {
    pub(super) inquirer: &'i Inquirer<'s>,
    pub(super) replica: NodeNo,
    master: NodeNo,
    /// The master's interned ID.
    name: NodeIx,
    pub(super) begin: usize,
    end: usize,
}

impl Inquirer<'_> {
    /// Explains why a replica had not replaced its master by event `end`. The text follows a claim
    /// about the replica, so it refers to the replica as "it".
    pub(super) fn no_failover(&self, replica: NodeNo, end: usize) -> Option<Hindrance> {
        Some(self.candidacy(replica, end)?.obstacle())
    }

    /// Explains what delayed a replica that was eventually promoted, if anything did.
    pub(super) fn earlier_obstacle(&self, heir: NodeNo, promoted: usize) -> Option<Hindrance> {
        let its = self.candidacy(heir, promoted)?;
        let absence = its.furthest()?;
        let declines = its.view().node(heir).settings().replica_no_failover
            && !its.failures(&absence).is_empty();
        (declines || !its.refusals(absence.gone).is_empty()).then(|| its.obstacle())
    }

    fn candidacy(&self, replica: NodeNo, end: usize) -> Option<Candidacy<'_, '_>> {
        let master = self.master_of(replica, end)?;
        let name = self.view_before(end).node(master).name()?;
        let begin = self.known.first.min(end);
        Some(Candidacy { inquirer: self, replica, master, name, begin, end })
    }

    /// Returns the claim that a master had not been replaced by event `end`, and the reason.
    pub(super) fn no_heir(&self, master: NodeNo, end: usize) -> (String, Hindrance) {
        let replicas = self.replicas_of(master, end);
        let called = self.names.of_node(master);
        let was_there =
            |&node: &NodeNo| self.candidacy(node, end).is_some_and(|its| its.was_there());
        let replica = replicas.iter().copied().find(was_there).or(replicas.first().copied());
        let obstacle = replica.and_then(|replica| self.no_failover(replica, end));
        let (Some(replica), Some(obstacle)) = (replica, obstacle) else {
            let gone = absences(self.story, master, 0..end).last().map(|absence| absence.gone);
            let because = "it has no replicas".to_owned();
            let claim = format!("no replica replaces {called}");
            return (claim, Hindrance::new(because, gone.into_iter().collect()));
        };
        let replica = self.names.of_node(replica);
        let claim = match replicas.len() {
            1 => format!("{replica}, the only replica of {called}, does not take over"),
            _ => format!("{replica}, a replica of {called}, does not take over"),
        };
        (claim, obstacle)
    }

    /// Explains why a node had not been marked as FAIL by event `end`.
    pub(super) fn no_failure(&self, node: NodeNo, end: usize) -> Hindrance {
        let name = self.view_before(end).node(node).name();
        let begin = self.known.first.min(end);
        let others = self.story.plan.roster.members();
        let observer = others
            .filter(|&other| other != node)
            .find(|&other| self.view_before(end).node(other).answers());
        let (Some(name), Some(replica)) = (name, observer) else {
            return Hindrance { because: None, turns: Vec::new() };
        };
        let its = Candidacy { inquirer: self, replica, master: node, name, begin, end };
        match its.furthest() {
            Some(absence) => its.not_failed(&absence),
            None => Hindrance::new("it never stopped replying".to_owned(), Vec::new()),
        }
    }

    /// Returns a master's replicas at time zero, plus any nodes that had become its replicas by
    /// event `end`.
    fn replicas_of(&self, master: NodeNo, end: usize) -> Vec<NodeNo> {
        let all = self.story.plan.roster.members();
        all.filter(|&node| node != master && self.master_of(node, end) == Some(master)).collect()
    }
}

impl Candidacy<'_, '_> {
    fn called(&self, node: NodeNo) -> &str {
        self.inquirer.names.of_node(node)
    }

    fn view(&self) -> View {
        self.inquirer.view_before(self.end)
    }

    /// Returns the indices of the matching notices, starting at event `from`.
    pub(super) fn notices(&self, from: usize, fits: impl Fn(NodeNo, Notice) -> bool) -> Vec<usize> {
        let is_one = |turn: &Turn| match turn.act {
            Act::Notice(node, notice) if !turn.is_found => fits(node, notice),
            _ => false,
        };
        (from..self.end).filter(|&at| is_one(&self.inquirer.story.turns[at])).collect()
    }

    /// Finds what blocked the failover. Only events up to the master's next absence are considered.
    fn obstacle(&self) -> Hindrance {
        let absence = self.furthest();
        let (since, end) = absence.map_or((self.begin, self.end), |its| (its.gone, its.next));
        let then = Candidacy { end, ..*self };
        let down = absence.and_then(|absence| then.down_with_master(&absence));
        if let Some(&first) = then.refusals(since).first().filter(|_| down.is_none()) {
            return then.refused(first);
        }
        if let Some(rival) = self.rival() {
            return rival;
        }
        let Some(absence) = absence else {
            let text =
                format!("its master {} never stopped replying", self.called(self.master));
            return Hindrance::new(text, Vec::new());
        };
        if let Some(its) = down {
            return Hindrance::new("it was down too".to_owned(), vec![absence.gone, its.gone]);
        }
        match then.failures(&absence).first() {
            None => then.not_failed(&absence),
            Some(&failed) => then.not_asked(&absence, failed),
        }
    }

    /// Returns true if the replica was running while the master was absent.
    fn was_there(&self) -> bool {
        self.furthest().is_none_or(|absence| self.down_with_master(&absence).is_none())
    }

    /// Returns the events in which the replica was ineligible for failover or lost an election.
    fn refusals(&self, since: usize) -> Vec<usize> {
        self.notices(since, |node, notice| {
            node == self.replica
                && matches!(notice, Notice::DataTooOld { .. } | Notice::ElectionExpired { .. })
        })
    }

    /// Returns the replica's own downtime if it prevented the failover, by starting before the
    /// replica could request votes and lasting as long as the master's absence.
    fn down_with_master(&self, absence: &Absence) -> Option<Absence> {
        let story = self.inquirer.story;
        let its_timeout = self.inquirer.view_before(absence.gone).node(self.replica).node_timeout();
        let is_too_old =
            |&at: &usize| matches!(story.turns[at].act, Act::Notice(_, Notice::DataTooOld { .. }));
        let latest = match self.failures(absence).is_empty() {
            // No failover could have started before the node timeout.
            true => absence.from + its_timeout.span(),
            false => match self.refusals(absence.gone).into_iter().find(is_too_old) {
                Some(refused) => story.turns[refused].at,
                None => story.ended,
            },
        };
        let all = absences(story, self.replica, 0..self.end);
        all.into_iter().find(|its| !its.is_cut && absence.is_covered_by(its, latest))
    }

    /// Returns the master's absence in which the failover got furthest.
    fn furthest(&self) -> Option<Absence> {
        let all = absences(self.inquirer.story, self.master, self.begin..self.end);
        all.into_iter().max_by_key(|absence| {
            let failed = !self.failures(absence).is_empty();
            (failed, self.suspicions(absence).len(), self.length(absence))
        })
    }

    fn length(&self, absence: &Absence) -> u64 {
        absence.to.map_or(u64::MAX, |to| to.since(absence.from).as_micros())
    }

    /// Returns the events in which nodes flagged the master as PFAIL during an absence.
    fn suspicions(&self, absence: &Absence) -> Vec<usize> {
        let is_then =
            |&at: &usize| absence.to.is_none_or(|to| self.inquirer.story.turns[at].at <= to);
        let mut all = self.notices(
            absence.gone,
            |_, notice| matches!(notice, Notice::Pfail { about, .. } if about == self.name),
        );
        all.retain(is_then);
        all
    }

    /// Returns the events in which nodes marked the master as FAIL because of an absence.
    fn failures(&self, absence: &Absence) -> Vec<usize> {
        let mut all = self.notices(
            absence.gone,
            |_, notice| matches!(notice, Notice::Fail { about, .. } if about == self.name),
        );
        all.retain(|&at| at < absence.next);
        all
    }

    /// Returns the obstacle if another replica was promoted instead.
    fn rival(&self) -> Option<Hindrance> {
        let promoted = self.notices(self.begin, |node, notice| match notice {
            Notice::Promoted { over, .. } => node != self.replica && over == self.name,
            _ => false,
        });
        let last = vec![*promoted.last()?];
        Some(Hindrance { because: self.inquirer.rival(&last), turns: last })
    }

    /// Explains why no quorum marked the master as FAIL during an absence.
    fn not_failed(&self, absence: &Absence) -> Hindrance {
        let inquirer = self.inquirer;
        let (name, suspicions) = (self.called(self.master), self.suspicions(absence));
        let view = inquirer.view_before(absence.gone);
        let its = view.node(self.replica);
        let timeout = millis(its.node_timeout());
        let all = its.voters().len();
        let needed = majority(all);
        let mut masters: Vec<NodeNo> = Vec::new();
        for node in suspicions.iter().filter_map(|&at| inquirer.story.turns[at].act.node()) {
            if view.node(node).role() == NodeRole::Master && !masters.contains(&node) {
                masters.push(node);
            }
        }
        let ended = inquirer.story.ended;
        let because = match absence.lasted(ended) {
            None if suspicions.is_empty() => {
                let away = duration(ended.since(absence.from));
                format!("{name} had been unreachable for only {away}, and the node timeout is {timeout}")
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
                let suspect = verb(masters.len(), "flags", "flag");
                format!(
                    "only {} of {all} masters {suspect} {name} as PFAIL, and the quorum is {needed}",
                    masters.len()
                )
            }
            Some(lasted) => {
                let back = match absence.back.map(|back| &inquirer.story.turns[back].act) {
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
                        let suspected = format!("only {count} of {all} masters had flagged it as PFAIL");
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
        let turns = [absence.gone].into_iter().chain(absence.back).chain(suspicions);
        Hindrance::new(because, turns.collect())
    }

    /// Explains why the replica did not request votes although the master was marked as FAIL.
    fn not_asked(&self, absence: &Absence, failed: usize) -> Hindrance {
        let (view, name) = (self.view(), self.called(self.master));
        let its = view.node(self.replica);
        let own = self.notices(failed, |node, notice| {
            node == self.replica
                && match notice {
                    Notice::Fail { about, .. } | Notice::FailCleared(about) => about == self.name,
                    Notice::Candidate { .. } | Notice::Election { .. } => true,
                    _ => false,
                }
        });
        let story = self.inquirer.story;
        let is_cleared =
            |&at: &usize| matches!(story.turns[at].act, Act::Notice(_, Notice::FailCleared(_)));
        let turns = |last: Option<usize>| vec![last.unwrap_or(failed)];
        if own.is_empty() {
            return Hindrance::new(format!("it has not marked {name} as FAIL"), turns(None));
        }
        if its.settings().replica_no_failover {
            let text = "it is configured not to fail over (cluster-replica-no-failover yes)";
            return Hindrance::new(text.to_owned(), turns(own.first().copied()));
        }
        if let Some(&cleared) = own.last().filter(|at| is_cleared(at))
            && let Some(lasted) = absence.lasted(story.ended)
        {
            let text =
                format!("{name} was back after {}, before the election started", duration(lasted));
            return Hindrance::new(text, vec![cleared]);
        }
        let has_slots =
            self.inquirer.view_before(absence.gone).node(self.replica).owns_slots(self.name);
        if !has_slots {
            let text = format!("{name} had no slots, so there is nothing to take over");
            return Hindrance::new(text, turns(own.first().copied()));
        }
        Hindrance { because: None, turns: turns(own.last().copied()) }
    }
}
