//! What has to happen in time when a master dies: all nodes know of it, and a replica takes over.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::copies::DataExtent;
use crate::invariants::rest::CalmChecks;
use crate::invariants::situation::Situation;
use crate::invariants::{Aftermath, Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::What;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Denial, NodeRole, Order};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::{Rule, Version};
use sim_store::time::{Span, Time};

/// Looks whether dead nodes are in FAIL.
#[derive(Debug)]
pub(super) enum Detection {
    /// When a failure has to be found.
    InTime,
    /// When the cluster has settled. That a node has failed is announced once. One that was away then finds it by itself, with
    /// what others happen to tell it of a node that is in FAIL for them already (§4.4).
    AfterTheNews,
}

impl InvariantCheck for Detection {
    /// A node is suspected when it has left a ping unanswered for the node timeout, which may be sent half
    /// of one after its last answer (§6.2.1). Reports of that count for two more (§6.4).
    fn waits_until(&self, situation: &Situation) -> Option<Time> {
        match self {
            Detection::InTime => {
                situation.is_steady().then(|| situation.since + detection(situation))
            }
            Detection::AfterTheNews => situation.settles_at(),
        }
    }

    fn settled(&self, rest: &CalmChecks<'_>, report: &mut Report) {
        for (node, its) in rest.clusters.iter().flat_map(|cluster| rest.members(cluster)) {
            for other in its.known() {
                let Some(dead) = rest.view.named(other) else { continue };
                if reaches(rest.view, rest.situation, node, other) {
                    continue;
                }
                // In a manual failover the master pings its replica at each cron, and each ping begins the timeout anew (§8.5.2).
                let is_late = |master| {
                    matches!(self, Detection::InTime)
                        && rest.node(dead).role() == NodeRole::Replica(Some(master))
                        && rest.situation.was_helped_since(dead)
                };
                let can_agree = |master| {
                    master != other
                        && !is_late(master)
                        && rest.electorate.owns_slots(master)
                        && reaches(rest.view, rest.situation, node, master)
                        && lacks(rest.view, rest.situation, master, other)
                };
                let news = match its.suspects(other) {
                    true => NewsOfFailure::of(rest, other),
                    false => NewsOfFailure::Comes,
                };
                let is_due = match self {
                    Detection::InTime => news == NewsOfFailure::Comes,
                    Detection::AfterTheNews => news == NewsOfFailure::ComesByGossip,
                };
                if !is_due
                    || rest.is_astray(node)
                    || !rest.electorate.are_most_for(rest.view, node, can_agree)
                    || rest.dealt.counts_a_dead_master(rest.view, its)
                {
                    continue;
                }
                report.examined(Invariant::DeadNodesAreDetected);
                if !its.holds_failed(other) {
                    let masters = rest.electorate.members(rest.view, node);
                    let agreeing = masters.filter(|&master| can_agree(master)).count();
                    let way = match its.suspects(other) {
                        false => "never-pfail",
                        // A failure is decided only when a report of a master arrives (§6.3.1).
                        true if agreeing == 1 => "pfail-with-single-master",
                        true => "stuck-in-pfail",
                    };
                    report.missed(Invariant::DeadNodesAreDetected, way, rest.at, vec![dead, node]);
                }
            }
        }
    }
}

/// How a node that suspects another one hears that this one has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NewsOfFailure {
    /// It will be announced.
    Comes,
    /// It was announced, and masters mention it now and then.
    ComesByGossip,
    /// It was announced, and a node without slots is mentioned by chance, or never.
    IsOver,
}

impl NewsOfFailure {
    fn of(rest: &CalmChecks<'_>, dead: NodeIx) -> NewsOfFailure {
        let others = || rest.clusters.iter().flatten().map(|&node| rest.node(node));
        if !others().any(|its| its.holds_failed(dead)) {
            NewsOfFailure::Comes
        } else if others().any(|its| its.owns_slots(dead)) {
            NewsOfFailure::ComesByGossip
        } else {
            NewsOfFailure::IsOver
        }
    }
}

/// Whether a node can talk to the node of this name, which may be itself.
fn reaches(view: &View, situation: &Situation, node: NodeNo, name: NodeIx) -> bool {
    view.named(name).is_some_and(|other| {
        view.node(other).answers() && (node == other || situation.can_talk(node, other))
    })
}

/// Whether a master knows another node and cannot talk to it.
fn lacks(view: &View, situation: &Situation, master: NodeIx, other: NodeIx) -> bool {
    view.named(master).is_some_and(|master| {
        view.node(master).knows(other) && !reaches(view, situation, master, other)
    })
}

/// Looks whether replicas take over in time.
#[derive(Debug, Default)]
pub(super) struct Failovers {
    /// The masters that are gone, and could be replaced.
    vacant: BTreeMap<NodeIx, Vacancy>,
    /// The masters that were replaced.
    replaced: BTreeSet<NodeIx>,
    /// By replica, when it was last to ask for votes.
    candidates: BTreeMap<NodeNo, Candidacy>,
    /// The greatest epoch in which any replica has asked for votes.
    newest_request: Epoch,
    /// The last such epoch after which a master has taken a greater one without votes (§2.8).
    outbid: Option<Epoch>,
    /// By replica, when it was last told to be elected.
    ordered: BTreeMap<NodeNo, Time>,
    /// The nodes that others have forgotten before they knew that they own slots, and these others. They do not notice that such a
    /// node is a master, nor that it has failed (§2.9).
    outcasts: BTreeSet<(NodeIx, NodeNo)>,
    /// The replicas that cannot talk to their master, and since when.
    apart: BTreeMap<NodeNo, (NodeIx, Time)>,
}

/// An election in which a replica was to ask for votes.
#[derive(Debug, Clone, Copy)]
struct Candidacy {
    asks: Time,
    /// Whether it was told to, and has not won.
    is_order_in_vain: bool,
}

/// The place of a master that is gone.
#[derive(Debug, Default)]
struct Vacancy {
    /// The replicas that have the data of the shard, and until when they got all of them. If that is long ago, a
    /// replica may not take over (§8.2.2).
    heirs: BTreeMap<NodeNo, Time>,
    /// Whether one of them knows that the master has failed.
    is_known: bool,
    /// When one of them must have taken over, if the cluster is left alone until then.
    due: Option<Time>,
    has_asked: bool,
    /// By replica, the epoch in which it has last asked for votes.
    requests: BTreeMap<NodeNo, Epoch>,
    /// The last election that was lost because another replica had the votes, when that was, and how many rounds were.
    split: Option<(Epoch, Time)>,
    splits: u32,
    /// Whether a replica was to ask for votes lately, perhaps for another master: it has to wait (§8.2.4).
    is_early: bool,
    refused: Option<Denial>,
    is_too_old: bool,
}

/// How long an election takes after the delay of the replica: two crons, and the votes.
const VOTES: Span = Span::secs(1);

/// How long it takes until a replica hears that its master has failed (§6.2.1, §6.4).
fn detection(situation: &Situation) -> Span {
    situation.node_timeout().times(7).half() + situation.one_way_delay() + Span::secs(2)
}

/// How many elections in a row may be lost because two replicas have asked at the same time.
const SPLITS: u32 = 2;

/// When a lost election is repeated.
fn retry(situation: &Situation) -> Span {
    situation.timing().election_retry().span()
}

impl InvariantCheck for Failovers {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        self.judge(scene.record.at, report);
        if scene.interferes {
            self.look_who_is_gone(scene);
        } else if scene.masters_changed {
            // Of other masters those that a replica reaches may be no majority.
            self.vacant.retain(|&master, vacancy| {
                let mut heirs = vacancy.heirs.keys();
                heirs.any(|&heir| can_be_elected(scene, &self.outcasts, heir, master))
            });
        }
        match scene.record.what {
            What::Notice { node, notice } => self.notice(scene, node, notice, report),
            // What it was told of before does not count any more (§8.2.2).
            What::Started { node, .. } => {
                self.candidates.remove(&node);
                self.of_heir(node, |vacancy| {
                    vacancy.heirs.remove(&node);
                });
            }
            _ => {}
        }
    }

    fn awaits_something(&self) -> bool {
        self.vacant.values().any(|vacancy| vacancy.due.is_some())
    }

    fn look(&mut self, aftermath: &Aftermath<'_>, report: &mut Report) {
        self.judge(aftermath.now, report);
    }
}

impl Failovers {
    /// Says of which masters it was high time that they were replaced.
    fn judge(&mut self, now: Time, report: &mut Report) {
        for vacancy in self.vacant.values_mut() {
            let Some(due) = vacancy.due.filter(|&due| due < now) else { continue };
            vacancy.due = None;
            let (way, nodes) = (vacancy.obstacle(), vacancy.heirs.keys().copied().collect());
            report.examined(Invariant::ShardsGetNewMasters);
            report.missed(Invariant::ShardsGetNewMasters, way, due, nodes);
        }
    }

    fn of_heir(&mut self, node: NodeNo, note: impl Fn(&mut Vacancy)) {
        self.vacant.values_mut().filter(|vacancy| vacancy.heirs.contains_key(&node)).for_each(note);
    }

    fn taken_over(&mut self, master: NodeIx, report: &mut Report) {
        self.replaced.insert(master);
        if self.vacant.remove(&master).is_some() {
            report.examined(Invariant::ShardsGetNewMasters);
        }
    }

    fn notice(&mut self, scene: &Scene<'_>, node: NodeNo, notice: Notice, report: &mut Report) {
        match notice {
            Notice::Fail { about, .. } => {
                if let Some(vacancy) = self.vacant.get_mut(&about)
                    && scene.situation.is_steady()
                    && vacancy.heirs.contains_key(&node)
                    && !std::mem::replace(&mut vacancy.is_known, true)
                {
                    vacancy.expect(scene, about, Span::ZERO, &self.candidates);
                }
            }
            Notice::Promoted { over, .. } => {
                self.taken_over(over, report);
                if let Some(name) = scene.view.node(node).name() {
                    self.replaced.remove(&name);
                }
                if let Some(candidacy) = self.candidates.get_mut(&node) {
                    candidacy.is_order_in_vain = false;
                }
            }
            Notice::Ordered(Order::FailOver | Order::ForceFailOver) => {
                self.ordered.insert(node, scene.record.at);
            }
            Notice::Forgotten(other) if !scene.view.node(node).owns_slots(other) => {
                self.outcasts.insert((other, node));
            }
            Notice::Known(other) => {
                self.outcasts.remove(&(other, node));
            }
            Notice::Candidate { delay, .. } => {
                let at = scene.record.at;
                let order = scene.view.node(node).timing().manual_failover().span();
                let told = self.ordered.get(&node);
                let is_order_in_vain = told.is_some_and(|&told| at.since(told) < order);
                let candidacy = Candidacy { asks: at + delay.span(), is_order_in_vain };
                self.candidates.insert(node, candidacy);
            }
            Notice::Election { epoch, .. } => {
                self.newest_request = self.newest_request.max(epoch);
                self.of_heir(node, |vacancy| vacancy.has_asked = true);
                // A replica that lacks the data of the shard asks, too.
                if let NodeRole::Replica(Some(master)) = scene.view.node(node).role()
                    && let Some(vacancy) = self.vacant.get_mut(&master)
                {
                    vacancy.requests.insert(node, epoch);
                }
            }
            Notice::ConfigEpoch { of, epoch }
                if epoch > self.newest_request && scene.view.node(node).name() == Some(of) =>
            {
                self.outbid = Some(self.newest_request);
            }
            Notice::DataTooOld { .. } => self.of_heir(node, |vacancy| vacancy.is_too_old = true),
            Notice::VoteRefused { to, epoch, why } => {
                if let Some(heir) = scene.view.named(to) {
                    let voter = scene.view.node(node).settings().version;
                    self.refused(scene, heir, epoch, why, voter);
                }
            }
            _ => {}
        }
    }

    fn refused(
        &mut self,
        scene: &Scene<'_>,
        heir: NodeNo,
        epoch: Epoch,
        why: Denial,
        voter: Version,
    ) {
        // It may be elected when it asks again.
        let is_split = match why {
            Denial::AlreadyVoted | Denial::TooSoon(_) | Denial::JustStarted => true,
            // Another replica has asked since, of this shard or of another one, or a master has taken an epoch (§8.4.2).
            Denial::OldRequest(_) => epoch < self.newest_request || self.outbid == Some(epoch),
            Denial::OldSlot(..) => voter.has(Rule::RefusalsExplain),
            // The news of a failure is sent once. A node whose connections are just made anew after a fault (§3.7) has to
            // hear it from gossip.
            Denial::MasterUp => {
                let reconnects = scene.situation.node_timeout();
                scene.record.at.since(scene.situation.since) < reconnects
            }
            _ => false,
        };
        let own = self.vacant.iter_mut().filter(|(_, vacancy)| vacancy.heirs.contains_key(&heir));
        for (&master, vacancy) in own {
            vacancy.refused = Some(why);
            if is_split {
                vacancy.lose_round(scene, master, epoch, &self.candidates);
            }
        }
    }

    /// The cluster was disturbed: other masters may be gone now, and the time for replacing them begins anew.
    fn look_who_is_gone(&mut self, scene: &Scene<'_>) {
        let Scene { view, situation, .. } = *scene;
        let replicas = view.nodes().filter_map(|(node, its)| match its.role() {
            NodeRole::Replica(Some(master)) if its.answers() => Some((node, master)),
            _ => None,
        });
        let apart = replicas.filter(|&(node, master)| !reaches(view, situation, node, master));
        let since = |node, master| match self.apart.get(&node) {
            Some(&(before, since)) if before == master => since,
            _ => scene.record.at,
        };
        self.apart = apart.map(|(node, master)| (node, (master, since(node, master)))).collect();
        if !situation.is_steady() {
            // What comes of this cannot be foretold.
            self.vacant.values_mut().for_each(|vacancy| vacancy.due = None);
            return;
        }
        let mut before = std::mem::take(&mut self.vacant);
        for (&node, &(master, since)) in &self.apart {
            let may_take_over = !self.replaced.contains(&master)
                && !view.node(node).settings().replica_no_failover
                && scene.electorate.owns_slots(master)
                && can_be_elected(scene, &self.outcasts, node, master);
            if let Some(extent) = extent(scene, node, master, since)
                && may_take_over
            {
                self.vacant.entry(master).or_default().heirs.insert(node, extent);
            }
        }
        for (master, vacancy) in &mut self.vacant {
            if let Some(known) = before.remove(master) {
                let heirs = std::mem::take(&mut vacancy.heirs);
                *vacancy = Vacancy { heirs, due: None, ..known };
            }
            let later = match vacancy.is_known {
                true => retry(scene.situation),
                false => detection(scene.situation),
            };
            vacancy.expect(scene, *master, later, &self.candidates);
        }
    }
}

/// Until when a replica got all data of its shard, if it has ever had them since its start: those of its master, which
/// it cannot reach since some time, or its own, if it was the master before.
fn extent(scene: &Scene<'_>, node: NodeNo, master: NodeIx, since: Time) -> Option<Time> {
    let master = scene.view.named(master);
    let is_same = |master| scene.copies.of(node) == scene.copies.of(master);
    let until = match scene.copies.extent(node) {
        DataExtent::Unknown => return None,
        DataExtent::Present => since,
        DataExtent::Until(broke_off) => broke_off.min(since),
    };
    master.is_none_or(is_same).then_some(until)
}

/// Whether most masters can find that the master of a replica has failed, and vote for the replica.
fn can_be_elected(
    scene: &Scene<'_>,
    outcasts: &BTreeSet<(NodeIx, NodeNo)>,
    replica: NodeNo,
    over: NodeIx,
) -> bool {
    let Scene { view, situation, electorate, .. } = *scene;
    // That a master has forgotten the dead one is no excuse, if that was a master then.
    let lacks = |master| {
        view.named(master).is_some_and(|master| {
            !reaches(view, situation, master, over) && !outcasts.contains(&(over, master))
        })
    };
    // A replica that was taken out of the cluster gets no votes.
    let name = view.node(replica).name();
    let knows = |master| {
        view.named(master).zip(name).is_none_or(|(master, name)| view.node(master).knows(name))
    };
    let was_misinformed = |node| scene.dealt.counts_a_dead_master(view, view.node(node));
    let can_vote = |&master: &NodeIx| {
        reaches(view, situation, replica, master)
            && lacks(master)
            && knows(master)
            && electorate.has_vote(view, master)
            && !view.named(master).is_some_and(was_misinformed)
    };
    if was_misinformed(replica) {
        return false;
    }
    let voters: Vec<NodeIx> = electorate.members(view, replica).filter(can_vote).collect();
    // They have to tell each other. A node that was told to forget another one ignores what that says (§5.1).
    let listens = |node, other| {
        let its = view.node(node);
        !situation.is_forgotten(other) || its.name() == Some(other) || its.knows(other)
    };
    let is_heard = |master: NodeIx| {
        let number = view.named(master);
        let hears = |other| {
            number.is_some_and(|number| {
                reaches(view, situation, number, other) && listens(number, other)
            })
        };
        voters.contains(&master) && voters.iter().all(|&other| hears(other))
    };
    // While the network is cut, the other side cannot know of masters that an administrator has made.
    match situation.is_cut() {
        true => electorate.are_most_for(view, replica, is_heard),
        false => electorate.will_be_most(view, replica, is_heard),
    }
}

impl Vacancy {
    /// The failure is known: from now on a replica should take over soon, this much later than usual, if the data are
    /// not too old by then. One that an administrator had asked for votes in vain has to wait before it asks again (§8.2.4).
    fn expect(
        &mut self,
        scene: &Scene<'_>,
        master: NodeIx,
        later: Span,
        candidates: &BTreeMap<NodeNo, Candidacy>,
    ) {
        let (at, retry) = (scene.record.at, retry(scene.situation));
        let must_wait =
            |heir| candidates.get(heir).is_some_and(|last: &Candidacy| last.asks + retry > at);
        self.is_early = self.heirs.keys().any(must_wait);
        let may_ask = |heir| {
            let last = candidates.get(heir).filter(|last| last.is_order_in_vain);
            last.map_or(at, |last| last.asks + retry)
        };
        let first = self.heirs.keys().map(may_ask).min().unwrap_or(at);
        let siblings = scene.view.nodes().map(|(_, its)| its.role());
        let siblings = siblings.filter(|&role| role == NodeRole::Replica(Some(master))).count();
        let timing = scene.situation.timing();
        let delay = timing.election_delay() + timing.election_jitter();
        let delay = delay + timing.rank_delay().times(siblings as i64);
        let delay = delay + timing.empty_replica_delay();
        let due = (at + later).max(first) + delay.span() + VOTES;
        let is_in_time = |(&heir, &until): (&NodeNo, &Time)| {
            let settings = scene.view.node(heir).settings();
            let factor = settings.replica_validity_factor.unsigned_abs();
            let timeout = settings.node_timeout.span();
            factor == 0 || due < until + timeout.times(factor + 1)
        };
        self.due = self.heirs.iter().any(is_in_time).then_some(due);
    }

    /// An election is lost that may be won when it is repeated. Those of several replicas at about the same time are one round.
    fn lose_round(
        &mut self,
        scene: &Scene<'_>,
        master: NodeIx,
        epoch: Epoch,
        candidates: &BTreeMap<NodeNo, Candidacy>,
    ) {
        let (at, retry) = (scene.record.at, retry(scene.situation));
        let round = self.split.filter(|&(_, begin)| at.since(begin) < retry.half());
        let is_counted = self.split.is_some_and(|(last, _)| last == epoch);
        if is_counted || round.is_none() && self.splits == SPLITS {
            return;
        }
        self.splits += u32::from(round.is_none());
        self.split = Some((epoch, round.map_or(at, |(_, begin)| begin)));
        self.expect(scene, master, retry, candidates);
    }

    /// Whether two replicas have last asked in the same epoch.
    fn is_split(&self) -> bool {
        let last = self.requests.values().max();
        self.requests.values().filter(|&epoch| Some(epoch) == last).count() > 1
    }

    /// What has kept all replicas from taking over.
    fn obstacle(&self) -> &'static str {
        match self.refused {
            _ if self.is_too_old => "replica-data-too-old",
            _ if !self.has_asked && !self.is_known => {
                "replicas-unaware-of-failure"
            }
            _ if !self.has_asked && self.is_early => "election-retry-pending",
            _ if !self.has_asked => "no-election",
            Some(Denial::AlreadyVoted) if self.splits == SPLITS && self.is_split() => {
                "repeated-split-vote"
            }
            None => "no-votes",
            Some(Denial::OldRequest(_)) => "denied-old-epoch",
            Some(Denial::AlreadyVoted) => "denied-already-voted",
            Some(Denial::IsMaster | Denial::MasterUnknown) => {
                "denied-master-unknown"
            }
            Some(Denial::MasterUp) => "denied-master-up",
            Some(Denial::JustStarted) => "denied-just-started",
            Some(Denial::TooSoon(_)) => "denied-too-soon",
            Some(Denial::OldSlot(..)) => "denied-newer-slot-owner",
        }
    }
}

#[cfg(test)]
mod tests;
