//! What has to happen in time when a master dies: all nodes know of it, and a replica takes over.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::data_lineage::DataExtent;
use crate::invariants::fault_state::FaultState;
use crate::invariants::quiescent::QuiescentCluster;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report, ReportContext};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::RecordPayload;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, Denial, NodeRole};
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
    AfterGossip,
}

impl InvariantCheck for Detection {
    /// A node is suspected when it has left a ping unanswered for the node timeout, which may be sent half
    /// of one after its last answer (§6.2.1). Reports of that count for two more (§6.4).
    fn deadline(&self, fault_state: &FaultState) -> Option<Time> {
        match self {
            Detection::InTime => {
                fault_state.is_steady().then(|| fault_state.since + detection(fault_state))
            }
            Detection::AfterGossip => fault_state.settles_at(),
        }
    }

    fn check_quiescent(&self, quiescent: &QuiescentCluster<'_>, report: &mut Report) {
        for (node, node_view) in
            quiescent.clusters.iter().flat_map(|cluster| quiescent.members(cluster))
        {
            for other in node_view.known() {
                let Some(dead) = quiescent.view.named(other) else { continue };
                if reaches(quiescent.view, quiescent.fault_state, node, other) {
                    continue;
                }
                // In a manual failover the master pings its replica at each cron, and each ping begins the timeout anew (§8.5.2).
                let is_late = |master| {
                    matches!(self, Detection::InTime)
                        && quiescent.node(dead).role() == NodeRole::Replica(Some(master))
                        && quiescent.fault_state.had_manual_failover(dead)
                };
                let can_agree = |master| {
                    master != other
                        && !is_late(master)
                        && quiescent.electorate.owns_slots(master)
                        && reaches(quiescent.view, quiescent.fault_state, node, master)
                        && cannot_reach(quiescent.view, quiescent.fault_state, master, other)
                };
                let propagation = match node_view.suspects(other) {
                    true => FailPropagation::of(quiescent, other),
                    false => FailPropagation::Broadcast,
                };
                let is_due = match self {
                    Detection::InTime => propagation == FailPropagation::Broadcast,
                    Detection::AfterGossip => propagation == FailPropagation::Gossip,
                };
                if !is_due
                    || quiescent.has_stale_addresses(node)
                    || !quiescent.electorate.is_majority_for(quiescent.view, node, can_agree)
                    || quiescent.slot_commands.counts_a_dead_master(quiescent.view, node_view)
                {
                    continue;
                }
                report.checked(Invariant::DeadNodesAreDetected);
                if !node_view.marks_failed(other) {
                    let masters = quiescent.electorate.members(quiescent.view, node);
                    let agreeing = masters.filter(|&master| can_agree(master)).count();
                    let reason = match node_view.suspects(other) {
                        false => "never-pfail",
                        // A failure is decided only when a report of a master arrives (§6.3.1).
                        true if agreeing == 1 => "pfail-with-single-master",
                        true => "stuck-in-pfail",
                    };
                    report.add_missed_deadline(
                        Invariant::DeadNodesAreDetected,
                        reason,
                        quiescent.at,
                        vec![dead, node],
                    );
                }
            }
        }
    }
}

/// How a node that suspects another one hears that this one has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailPropagation {
    /// It will be announced.
    Broadcast,
    /// It was announced, and masters mention it now and then.
    Gossip,
    /// It was announced, and a node without slots is mentioned by chance, or never.
    Unlikely,
}

impl FailPropagation {
    fn of(quiescent: &QuiescentCluster<'_>, dead: NodeIx) -> FailPropagation {
        let others = || quiescent.clusters.iter().flatten().map(|&node| quiescent.node(node));
        if !others().any(|node_view| node_view.marks_failed(dead)) {
            FailPropagation::Broadcast
        } else if others().any(|node_view| node_view.owns_slots(dead)) {
            FailPropagation::Gossip
        } else {
            FailPropagation::Unlikely
        }
    }
}

/// Whether a node can talk to the node of this name, which may be itself.
fn reaches(view: &View, fault_state: &FaultState, node: NodeNo, name: NodeIx) -> bool {
    view.named(name).is_some_and(|other| {
        view.node(other).is_responsive() && (node == other || fault_state.can_talk(node, other))
    })
}

/// Whether a master knows another node and cannot talk to it.
fn cannot_reach(view: &View, fault_state: &FaultState, master: NodeIx, other: NodeIx) -> bool {
    view.named(master).is_some_and(|master| {
        view.node(master).knows(other) && !reaches(view, fault_state, master, other)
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
    failover_requested: BTreeMap<NodeNo, Time>,
    /// The nodes that others have forgotten before they knew that they own slots, and these others. They do not notice that such a
    /// node is a master, nor that it has failed (§2.9).
    forgotten: BTreeSet<(NodeIx, NodeNo)>,
    /// The replicas that cannot talk to their master, and since when.
    disconnected: BTreeMap<NodeNo, (NodeIx, Time)>,
}

/// An election in which a replica was to ask for votes.
#[derive(Debug, Clone, Copy)]
struct Candidacy {
    requests_at: Time,
    /// Whether it was told to, and has not won.
    is_failed_manual: bool,
}

/// The place of a master that is gone.
#[derive(Debug, Default)]
struct Vacancy {
    /// The replicas that have the data of the shard, and until when they got all of them. If that is long ago, a
    /// replica may not take over (§8.2.2).
    candidates: BTreeMap<NodeNo, Time>,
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
const VOTE_TIME: Span = Span::secs(1);

/// How long it takes until a replica hears that its master has failed (§6.2.1, §6.4).
fn detection(fault_state: &FaultState) -> Span {
    fault_state.node_timeout().times(7).half() + fault_state.one_way_delay() + Span::secs(2)
}

/// How many elections in a row may be lost because two replicas have asked at the same time.
const MAX_SPLIT_ROUNDS: u32 = 2;

/// When a lost election is repeated.
fn retry(fault_state: &FaultState) -> Span {
    fault_state.timing().election_retry().span()
}

impl InvariantCheck for Failovers {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        self.check_deadlines(ctx.record.at, report);
        if ctx.is_disturbance {
            self.refresh_vacancies(ctx);
        } else if ctx.masters_changed {
            // Of other masters those that a replica reaches may be no majority.
            self.vacant.retain(|&master, vacancy| {
                let mut candidates = vacancy.candidates.keys();
                candidates.any(|&candidate| can_be_elected(ctx, &self.forgotten, candidate, master))
            });
        }
        match ctx.record.what {
            RecordPayload::Notice { node, notice } => self.notice(ctx, node, notice, report),
            // What it was told of before does not count any more (§8.2.2).
            RecordPayload::Started { node, .. } => {
                self.candidates.remove(&node);
                self.update_vacancies_of(node, |vacancy| {
                    vacancy.candidates.remove(&node);
                });
            }
            _ => {}
        }
    }

    fn has_pending_deadline(&self) -> bool {
        self.vacant.values().any(|vacancy| vacancy.due.is_some())
    }

    fn finish(&mut self, ctx: &ReportContext<'_>, report: &mut Report) {
        self.check_deadlines(ctx.now, report);
    }
}

impl Failovers {
    /// Says of which masters it was high time that they were replaced.
    fn check_deadlines(&mut self, now: Time, report: &mut Report) {
        for vacancy in self.vacant.values_mut() {
            let Some(due) = vacancy.due.filter(|&due| due < now) else { continue };
            vacancy.due = None;
            let (reason, nodes) =
                (vacancy.failure_reason(), vacancy.candidates.keys().copied().collect());
            report.checked(Invariant::ShardsGetNewMasters);
            report.add_missed_deadline(Invariant::ShardsGetNewMasters, reason, due, nodes);
        }
    }

    fn update_vacancies_of(&mut self, node: NodeNo, note: impl Fn(&mut Vacancy)) {
        self.vacant
            .values_mut()
            .filter(|vacancy| vacancy.candidates.contains_key(&node))
            .for_each(note);
    }

    fn taken_over(&mut self, master: NodeIx, report: &mut Report) {
        self.replaced.insert(master);
        if self.vacant.remove(&master).is_some() {
            report.checked(Invariant::ShardsGetNewMasters);
        }
    }

    fn notice(
        &mut self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        notice: Notice,
        report: &mut Report,
    ) {
        match notice {
            Notice::Fail { about, .. } => {
                if let Some(vacancy) = self.vacant.get_mut(&about)
                    && ctx.fault_state.is_steady()
                    && vacancy.candidates.contains_key(&node)
                    && !std::mem::replace(&mut vacancy.is_known, true)
                {
                    vacancy.set_deadline(ctx, about, Span::ZERO, &self.candidates);
                }
            }
            Notice::Promoted { over, .. } => {
                self.taken_over(over, report);
                if let Some(name) = ctx.view.node(node).name() {
                    self.replaced.remove(&name);
                }
                if let Some(candidacy) = self.candidates.get_mut(&node) {
                    candidacy.is_failed_manual = false;
                }
            }
            Notice::Ordered(AdminCommand::FailOver | AdminCommand::ForceFailOver) => {
                self.failover_requested.insert(node, ctx.record.at);
            }
            Notice::Forgotten(other) if !ctx.view.node(node).owns_slots(other) => {
                self.forgotten.insert((other, node));
            }
            Notice::Known(other) => {
                self.forgotten.remove(&(other, node));
            }
            Notice::Candidate { delay, .. } => {
                let at = ctx.record.at;
                let order = ctx.view.node(node).timing().manual_failover().span();
                let requested_at = self.failover_requested.get(&node);
                let is_failed_manual =
                    requested_at.is_some_and(|&requested_at| at.since(requested_at) < order);
                let candidacy = Candidacy { requests_at: at + delay.span(), is_failed_manual };
                self.candidates.insert(node, candidacy);
            }
            Notice::Election { epoch, .. } => {
                self.newest_request = self.newest_request.max(epoch);
                self.update_vacancies_of(node, |vacancy| vacancy.has_asked = true);
                // A replica that lacks the data of the shard asks, too.
                if let NodeRole::Replica(Some(master)) = ctx.view.node(node).role()
                    && let Some(vacancy) = self.vacant.get_mut(&master)
                {
                    vacancy.requests.insert(node, epoch);
                }
            }
            Notice::ConfigEpoch { of, epoch }
                if epoch > self.newest_request && ctx.view.node(node).name() == Some(of) =>
            {
                self.outbid = Some(self.newest_request);
            }
            Notice::DataTooOld { .. } => {
                self.update_vacancies_of(node, |vacancy| vacancy.is_too_old = true)
            }
            Notice::VoteRefused { to, epoch, why } => {
                if let Some(candidate) = ctx.view.named(to) {
                    let voter = ctx.view.node(node).settings().version;
                    self.refused(ctx, candidate, epoch, why, voter);
                }
            }
            _ => {}
        }
    }

    fn refused(
        &mut self,
        ctx: &EventContext<'_>,
        candidate: NodeNo,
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
                let reconnects = ctx.fault_state.node_timeout();
                ctx.record.at.since(ctx.fault_state.since) < reconnects
            }
            _ => false,
        };
        let own = self
            .vacant
            .iter_mut()
            .filter(|(_, vacancy)| vacancy.candidates.contains_key(&candidate));
        for (&master, vacancy) in own {
            vacancy.refused = Some(why);
            if is_split {
                vacancy.lose_round(ctx, master, epoch, &self.candidates);
            }
        }
    }

    /// The cluster was disturbed: other masters may be gone now, and the time for replacing them begins anew.
    fn refresh_vacancies(&mut self, ctx: &EventContext<'_>) {
        let EventContext { view, fault_state, .. } = *ctx;
        let replicas = view.nodes().filter_map(|(node, node_view)| match node_view.role() {
            NodeRole::Replica(Some(master)) if node_view.is_responsive() => Some((node, master)),
            _ => None,
        });
        let disconnected =
            replicas.filter(|&(node, master)| !reaches(view, fault_state, node, master));
        let since = |node, master| match self.disconnected.get(&node) {
            Some(&(before, since)) if before == master => since,
            _ => ctx.record.at,
        };
        self.disconnected =
            disconnected.map(|(node, master)| (node, (master, since(node, master)))).collect();
        if !fault_state.is_steady() {
            // What comes of this cannot be foretold.
            self.vacant.values_mut().for_each(|vacancy| vacancy.due = None);
            return;
        }
        let mut before = std::mem::take(&mut self.vacant);
        for (&node, &(master, since)) in &self.disconnected {
            let may_take_over = !self.replaced.contains(&master)
                && !view.node(node).settings().replica_no_failover
                && ctx.electorate.owns_slots(master)
                && can_be_elected(ctx, &self.forgotten, node, master);
            if let Some(extent) = extent(ctx, node, master, since)
                && may_take_over
            {
                self.vacant.entry(master).or_default().candidates.insert(node, extent);
            }
        }
        for (master, vacancy) in &mut self.vacant {
            if let Some(known) = before.remove(master) {
                let candidates = std::mem::take(&mut vacancy.candidates);
                *vacancy = Vacancy { candidates, due: None, ..known };
            }
            let later = match vacancy.is_known {
                true => retry(ctx.fault_state),
                false => detection(ctx.fault_state),
            };
            vacancy.set_deadline(ctx, *master, later, &self.candidates);
        }
    }
}

/// Until when a replica got all data of its shard, if it has ever had them since its start: those of its master, which
/// it cannot reach since some time, or its own, if it was the master before.
fn extent(ctx: &EventContext<'_>, node: NodeNo, master: NodeIx, since: Time) -> Option<Time> {
    let master = ctx.view.named(master);
    let is_same = |master| ctx.lineage.of(node) == ctx.lineage.of(master);
    let until = match ctx.lineage.extent(node) {
        DataExtent::Unknown => return None,
        DataExtent::Present => since,
        DataExtent::Until(link_lost) => link_lost.min(since),
    };
    master.is_none_or(is_same).then_some(until)
}

/// Whether most masters can find that the master of a replica has failed, and vote for the replica.
fn can_be_elected(
    ctx: &EventContext<'_>,
    forgotten: &BTreeSet<(NodeIx, NodeNo)>,
    replica: NodeNo,
    over: NodeIx,
) -> bool {
    let EventContext { view, fault_state, electorate, .. } = *ctx;
    // That a master has forgotten the dead one is no excuse, if that was a master then.
    let cannot_reach = |master| {
        view.named(master).is_some_and(|master| {
            !reaches(view, fault_state, master, over) && !forgotten.contains(&(over, master))
        })
    };
    // A replica that was taken out of the cluster gets no votes.
    let name = view.node(replica).name();
    let knows = |master| {
        view.named(master).zip(name).is_none_or(|(master, name)| view.node(master).knows(name))
    };
    let has_stale_owner = |node| ctx.slot_commands.counts_a_dead_master(view, view.node(node));
    let can_vote = |&master: &NodeIx| {
        reaches(view, fault_state, replica, master)
            && cannot_reach(master)
            && knows(master)
            && electorate.has_vote(view, master)
            && !view.named(master).is_some_and(has_stale_owner)
    };
    if has_stale_owner(replica) {
        return false;
    }
    let voters: Vec<NodeIx> = electorate.members(view, replica).filter(can_vote).collect();
    // They have to tell each other. A node that was told to forget another one ignores what that says (§5.1).
    let listens = |node, other| {
        let node_view = view.node(node);
        !fault_state.is_forgotten(other)
            || node_view.name() == Some(other)
            || node_view.knows(other)
    };
    let is_heard = |master: NodeIx| {
        let number = view.named(master);
        let hears = |other| {
            number.is_some_and(|number| {
                reaches(view, fault_state, number, other) && listens(number, other)
            })
        };
        voters.contains(&master) && voters.iter().all(|&other| hears(other))
    };
    // While the network is cut, the other side cannot know of masters that an administrator has made.
    match fault_state.is_cut() {
        true => electorate.is_majority_for(view, replica, is_heard),
        false => electorate.is_current_majority(view, replica, is_heard),
    }
}

impl Vacancy {
    /// The failure is known: from now on a replica should take over soon, this much later than usual, if the data are
    /// not too old by then. One that an administrator had asked for votes in vain has to wait before it asks again (§8.2.4).
    fn set_deadline(
        &mut self,
        ctx: &EventContext<'_>,
        master: NodeIx,
        later: Span,
        candidates: &BTreeMap<NodeNo, Candidacy>,
    ) {
        let (at, retry) = (ctx.record.at, retry(ctx.fault_state));
        let must_wait = |candidate| {
            candidates.get(candidate).is_some_and(|last: &Candidacy| last.requests_at + retry > at)
        };
        self.is_early = self.candidates.keys().any(must_wait);
        let may_ask = |candidate| {
            let last = candidates.get(candidate).filter(|last| last.is_failed_manual);
            last.map_or(at, |last| last.requests_at + retry)
        };
        let first = self.candidates.keys().map(may_ask).min().unwrap_or(at);
        let siblings = ctx.view.nodes().map(|(_, node_view)| node_view.role());
        let siblings = siblings.filter(|&role| role == NodeRole::Replica(Some(master))).count();
        let timing = ctx.fault_state.timing();
        let delay = timing.election_delay() + timing.election_jitter();
        let delay = delay + timing.rank_delay().times(siblings as i64);
        let delay = delay + timing.empty_replica_delay();
        let due = (at + later).max(first) + delay.span() + VOTE_TIME;
        let is_in_time = |(&candidate, &until): (&NodeNo, &Time)| {
            let settings = ctx.view.node(candidate).settings();
            let factor = settings.replica_validity_factor.unsigned_abs();
            let timeout = settings.node_timeout.span();
            factor == 0 || due < until + timeout.times(factor + 1)
        };
        self.due = self.candidates.iter().any(is_in_time).then_some(due);
    }

    /// An election is lost that may be won when it is repeated. Those of several replicas at about the same time are one round.
    fn lose_round(
        &mut self,
        ctx: &EventContext<'_>,
        master: NodeIx,
        epoch: Epoch,
        candidates: &BTreeMap<NodeNo, Candidacy>,
    ) {
        let (at, retry) = (ctx.record.at, retry(ctx.fault_state));
        let round = self.split.filter(|&(_, begin)| at.since(begin) < retry.half());
        let is_counted = self.split.is_some_and(|(last, _)| last == epoch);
        if is_counted || round.is_none() && self.splits == MAX_SPLIT_ROUNDS {
            return;
        }
        self.splits += u32::from(round.is_none());
        self.split = Some((epoch, round.map_or(at, |(_, begin)| begin)));
        self.set_deadline(ctx, master, retry, candidates);
    }

    /// Whether two replicas have last asked in the same epoch.
    fn is_split(&self) -> bool {
        let last = self.requests.values().max();
        self.requests.values().filter(|&epoch| Some(epoch) == last).count() > 1
    }

    /// What has kept all replicas from taking over.
    fn failure_reason(&self) -> &'static str {
        match self.refused {
            _ if self.is_too_old => "replica-data-too-old",
            _ if !self.has_asked && !self.is_known => "replicas-unaware-of-failure",
            _ if !self.has_asked && self.is_early => "election-retry-pending",
            _ if !self.has_asked => "no-election",
            Some(Denial::AlreadyVoted) if self.splits == MAX_SPLIT_ROUNDS && self.is_split() => {
                "repeated-split-vote"
            }
            None => "no-votes",
            Some(Denial::OldRequest(_)) => "denied-old-epoch",
            Some(Denial::AlreadyVoted) => "denied-already-voted",
            Some(Denial::IsMaster | Denial::MasterUnknown) => "denied-master-unknown",
            Some(Denial::MasterUp) => "denied-master-up",
            Some(Denial::JustStarted) => "denied-just-started",
            Some(Denial::TooSoon(_)) => "denied-too-soon",
            Some(Denial::OldSlot(..)) => "denied-newer-slot-owner",
        }
    }
}

#[cfg(test)]
mod tests;
