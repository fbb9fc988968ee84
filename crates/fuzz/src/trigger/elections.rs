//! Detects the triggers that concern elections, promotions and config epochs.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::WeaknessTrigger as Trigger;
use crate::trigger::history::{ClusterState, Unsynced};
use sim_engine::network::NodeNo;
use sim_engine::world::observe::{Fault, RecordPayload};
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, Denial, FailEvidence, NodeRole, PromotionBasis};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::time::{Span, Time};

/// How long a manual failover stays in progress (§8.5).
const MANUAL_FAILOVER: Span = Span::secs(5);
/// The number of needless failovers from which masters count as changing places repeatedly.
const REPEATED: u32 = 3;

/// The election state of one process.
#[derive(Debug, Clone, Default)]
struct Candidacy {
    /// The epoch and time of the latest vote request.
    request: Option<(Epoch, Time)>,
    /// True from a vote request until the node wins or schedules another election.
    is_requesting: bool,
    /// The number of consecutive elections in which some voter was unreachable.
    cut_off_elections: u32,
    /// The voters that have not answered the latest request, which a fault may have delayed.
    unreached: BTreeSet<NodeNo>,
    rank: u32,
    /// The siblings whose final offset has reached this replica.
    heard: BTreeSet<NodeNo>,
    /// True if a sibling was missing from `heard` at the latest vote request.
    missed_sibling: bool,
    /// The latest CLUSTER FAILOVER that the node accepted.
    command: Option<(AdminCommand, Time)>,
    has_yielded: bool,
    /// The latest reason why this replica could not start an election, until it syncs or wins.
    too_old: Option<Trigger>,
    /// The masters for whose replicas this node denied a vote because they seemed to be up.
    denied_for: BTreeSet<NodeIx>,
}

pub(super) struct ElectionHistory {
    nodes: Vec<Candidacy>,
    /// The config epochs that nodes took without a vote.
    bumps: BTreeSet<(NodeNo, Epoch)>,
    /// The epochs in which each node has requested votes, even before a restart.
    requests: BTreeSet<(NodeNo, Epoch)>,
    /// For each replaced master, its latest successor and whether that was a TAKEOVER. An entry
    /// outlasts the demotion, which a rival may not have seen.
    successors: BTreeMap<NodeIx, (NodeNo, bool)>,
    needless_failovers: u32,
}

impl ElectionHistory {
    pub(super) fn new(size: usize) -> ElectionHistory {
        ElectionHistory {
            nodes: vec![Candidacy::default(); size],
            bumps: BTreeSet::new(),
            requests: BTreeSet::new(),
            successors: BTreeMap::new(),
            needless_failovers: 0,
        }
    }

    pub(super) fn process_event(&mut self, cluster: &mut ClusterState, what: &RecordPayload<'_>) {
        match *what {
            RecordPayload::Started { node, .. } => {
                self.nodes[node.index()] = Candidacy::default();
                let is_unannounced = cluster.node(node).successor.is_none()
                    && cluster
                        .all()
                        .any(|old| cluster.node(old).successor == Some(node) && cluster.is_up(old));
                cluster.fire(Trigger::UnannouncedWinnerRestarts, node, is_unannounced);
            }
            RecordPayload::Ended { node, .. } if cluster.claims_slots(node) => {
                let is_unannounced = cluster
                    .all()
                    .any(|peer| cluster.is_up(peer) && misses_epoch(cluster, peer, node));
                cluster.fire(Trigger::EpochUnannounced, node, is_unannounced);
            }
            RecordPayload::Fault(&Fault::Resume(node)) => {
                let is_replaced = cluster.node(node).successor.is_some();
                cluster.fire(Trigger::ReplacedWhilePaused, node, is_replaced);
            }
            _ => {}
        }
    }

    pub(super) fn notice(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        let own = &mut self.nodes[node.index()];
        let name = cluster.view.node(node).name();
        match *notice {
            Notice::Candidate { .. } => {
                (own.is_requesting, own.too_old) = (false, None);
                for sibling in cluster.siblings(node) {
                    if cluster.delivers(node, sibling) {
                        self.nodes[sibling.index()].heard.insert(node);
                    }
                }
            }
            Notice::Election { epoch, rank, delay, .. } => {
                self.requests.insert((node, epoch));
                self.request_votes(cluster, node, epoch, delay.0 == 0);
                self.nodes[node.index()].rank = rank;
            }
            Notice::ElectionExpired { .. } => {
                cluster.fire(Trigger::RequestMistimed, node, !own.unreached.is_empty());
            }
            Notice::Vote { epoch, to } => {
                if let Some(replica) = cluster.view.named(to) {
                    self.nodes[replica.index()].unreached.remove(&node);
                }
                let is_candidate = self.requests.contains(&(node, epoch));
                cluster.fire_everywhere(Trigger::CandidateVotes, is_candidate);
                let is_replaced = cluster.node(node).successor.is_some();
                cluster.fire_everywhere(Trigger::ReplacedMasterVotes, is_replaced);
            }
            Notice::VoteReceived { .. } => {
                cluster.fire(
                    Trigger::UnrequestedVote,
                    node,
                    cluster.is_replica(node) && !own.is_requesting,
                );
            }
            Notice::VoteRefused { to, why, .. } => {
                if let Some(replica) = cluster.view.named(to) {
                    self.nodes[replica.index()].unreached.remove(&node);
                    self.deny(cluster, node, replica, why);
                }
            }
            Notice::Promoted { over, epoch, by } => {
                let is_takeover = by == PromotionBasis::Nobody;
                self.check_epoch(cluster, node, epoch, is_takeover);
                self.promote(cluster, node, over, is_takeover);
                self.successors.retain(|&replaced, _| Some(replaced) != name);
            }
            Notice::DataTooOld { .. } => {
                own.too_old = Some(match cluster.node(node).unsynced {
                    Some(Unsynced::Demoted) => Trigger::DemotedDataTooOld,
                    Some(_) => Trigger::UnsyncedDataTooOld,
                    None => Trigger::DisconnectedDataTooOld,
                });
            }
            Notice::MasterLink { up: true } => own.too_old = None,
            Notice::Fail { about, by } => {
                if own.denied_for.remove(&about)
                    && matches!(by, FailEvidence::Message(_))
                    && let Some(master) = cluster.view.named(about)
                {
                    cluster.fire(Trigger::RequestMistimed, master, true);
                }
                if cluster.master_of(node) == Some(about) {
                    cluster.fire(Trigger::SecondElection, node, own.must_wait(cluster, node));
                    let is_demoted = cluster.node(node).unsynced == Some(Unsynced::Demoted);
                    cluster.fire(Trigger::SuccessorFailsEarly, node, is_demoted);
                }
            }
            Notice::State { ok: true, .. } => {
                let history = cluster.node(node);
                let is_stale = history.is_restarted && history.successor.is_some();
                cluster.fire(
                    Trigger::ReplacedMasterRestarts,
                    node,
                    is_stale && cluster.claims_slots(node),
                );
            }
            Notice::Yields(_) => own.has_yielded = true,
            Notice::Role { of, role: NodeRole::Replica(_) } if name == Some(of) => {
                own.heard.clear();
                cluster.fire(
                    Trigger::PausedMasterDemoted,
                    node,
                    std::mem::take(&mut own.has_yielded),
                );
            }
            Notice::Obeyed(command @ (AdminCommand::FailOver | AdminCommand::ForceFailOver)) => {
                cluster.fire(Trigger::SecondElection, node, own.must_wait(cluster, node));
                own.command = Some((command, cluster.now));
                let overlaps = cluster.all().any(|other| {
                    other != node
                        && cluster.shard(other) == cluster.shard(node)
                        && self.nodes[other.index()].manual(cluster.now).is_some()
                });
                cluster.fire(Trigger::OverlappingFailovers, node, overlaps);
            }
            Notice::ConfigEpoch { of, epoch } if name == Some(of) => {
                let is_won = own.request.is_some_and(|(requested, _)| requested == epoch);
                if !is_won && epoch > cluster.view.node(node).config_epoch() {
                    self.bump(cluster, node, epoch);
                }
            }
            _ => {}
        }
    }

    pub(super) fn finish(&self, cluster: &mut ClusterState) {
        for node in cluster.all() {
            if let Some(trigger) = self.nodes[node.index()].too_old {
                cluster.fire(trigger, node, true);
                // One lost request only delays a failover. If the voters were out of reach for
                // several elections, it is the age of the data that keeps the shard down.
                if self.nodes[node.index()].cut_off_elections > 1 {
                    cluster.retract(Trigger::RequestMistimed, node);
                }
            }
            let epoch = |node| cluster.view.node(node).config_epoch();
            let ties = |dead: NodeNo| {
                !cluster.is_up(dead) && cluster.claims_slots(dead) && epoch(dead) == epoch(node)
            };
            let ties = cluster.is_up(node) && cluster.claims_slots(node) && cluster.all().any(ties);
            cluster.fire(Trigger::EpochTiesWithDead, node, ties);
        }
    }

    fn request_votes(
        &mut self,
        cluster: &mut ClusterState,
        node: NodeNo,
        epoch: Epoch,
        at_once: bool,
    ) {
        let siblings = cluster.siblings(node);
        let is_rival = |other: &NodeNo| {
            self.nodes[other.index()].request.is_some_and(|(requested, _)| requested == epoch)
        };
        cluster.fire(Trigger::SplitVote, node, siblings.iter().any(is_rival));
        let own = &mut self.nodes[node.index()];
        (own.request, own.is_requesting) = (Some((epoch, cluster.now)), true);
        own.missed_sibling = siblings.iter().any(|sibling| !own.heard.contains(sibling));
        let Some(name) = cluster.master_of(node) else { return };
        let is_unaware = |&sibling: &NodeNo| !cluster.view.node(sibling).marks_failed(name);
        let skips = at_once
            && own.manual(cluster.now).is_none()
            && (own.missed_sibling || siblings.iter().any(is_unaware));
        cluster.fire(Trigger::DelaySkipped, node, skips);
        let master = cluster.view.named(name);
        let is_unreachable =
            |&voter: &NodeNo| Some(voter) != master && !cluster.are_connected(node, voter);
        let is_cut_off = cluster.owners().iter().any(is_unreachable);
        own.unreached = cluster.owners().into_iter().collect();
        own.unreached.retain(|&voter| Some(voter) != master && !cluster.delivers(node, voter));
        own.cut_off_elections = if is_cut_off { own.cut_off_elections + 1 } else { 0 };
        cluster.fire(Trigger::RequestMistimed, node, is_cut_off);
        let misses = master.is_some_and(|master| misses_epoch(cluster, node, master));
        cluster.fire(Trigger::EpochUnannounced, node, misses);
    }

    fn deny(&mut self, cluster: &mut ClusterState, voter: NodeNo, replica: NodeNo, why: Denial) {
        let view = cluster.view.node(replica);
        let seen = view.name().map(|name| cluster.view.node(voter).role_of(name));
        cluster.fire(Trigger::DeniedForStaleRole, replica, seen != Some(view.role()));
        let trigger = match why {
            Denial::OldRequest(_) | Denial::AlreadyVoted => Trigger::EpochTaken,
            Denial::TooSoon(_) => Trigger::DeniedTooSoon,
            Denial::OldSlot(..) => Trigger::DeniedForStaleEpoch,
            Denial::IsMaster | Denial::MasterUnknown => Trigger::DeniedForStaleRole,
            Denial::JustStarted => Trigger::RequestMistimed,
            Denial::MasterUp => {
                return self.nodes[voter.index()].denied_for.extend(cluster.master_of(replica));
            }
        };
        cluster.fire(trigger, replica, true);
        let is_blocked = matches!(trigger, Trigger::EpochTaken | Trigger::DeniedTooSoon)
            && self.nodes[replica.index()].manual(cluster.now).is_some();
        cluster.fire(Trigger::ManualFailoverDenied, replica, is_blocked);
    }

    fn bump(&mut self, cluster: &mut ClusterState, node: NodeNo, epoch: Epoch) {
        self.bumps.insert((node, epoch));
        let is_requesting = |replica: &NodeNo| self.nodes[replica.index()].is_requesting;
        let is_being_replaced = !cluster.is_replica(node)
            && (cluster.node(node).successor.is_some()
                || cluster.siblings(node).iter().any(is_requesting));
        cluster.fire(Trigger::BumpDuringFailover, node, is_being_replaced);
    }

    /// Compares the epoch of a promotion with the epochs that the promoted node has missed.
    fn check_epoch(
        &self,
        cluster: &mut ClusterState,
        node: NodeNo,
        epoch: Epoch,
        is_takeover: bool,
    ) {
        for other in cluster.all().filter(|&other| other != node) {
            let rival = cluster.view.node(other).config_epoch();
            let is_low = rival >= epoch
                && !cluster.is_replica(other)
                && if is_takeover {
                    misses_epoch(cluster, node, other)
                } else {
                    self.bumps.contains(&(other, rival))
                };
            cluster.fire(Trigger::PromotedWithLowEpoch, node, is_low);
        }
    }

    fn promote(
        &mut self,
        cluster: &mut ClusterState,
        node: NodeNo,
        over: NodeIx,
        is_takeover: bool,
    ) {
        let old = cluster.view.named(over);
        let has_yielded = old.is_some_and(|old| self.nodes[old.index()].has_yielded);
        let own = &mut self.nodes[node.index()];
        let mut command =
            if is_takeover { Some(AdminCommand::TakeOver) } else { own.manual(cluster.now) };
        // A plain CLUSTER FAILOVER that never reached the master leaves an ordinary election.
        if !has_yielded && cluster.view.node(node).marks_failed(over) {
            command.take_if(|command| *command == AdminCommand::FailOver);
        }

        let is_planned = command == Some(AdminCommand::FailOver);
        let history = cluster.node(node).clone();
        cluster.drop_promotion_triggers(node);
        let has_link = cluster.view.node(node).master_link();
        for (trigger, condition) in [
            (Trigger::AutomaticFailover, command.is_none()),
            (Trigger::SiblingUnheard, command.is_none() && own.missed_sibling),
            (Trigger::LowerRankWins, command.is_none() && own.rank > 0),
            (Trigger::SecondElection, !is_takeover && !own.is_requesting),
            (Trigger::ForcedFailover, command.is_some() && !is_planned),
            (Trigger::TakeoverAfterRestart, is_takeover && history.is_restarted),
            (Trigger::FailoverWithoutLink, is_planned && !has_link),
            (Trigger::PromotedSinceStart, history.unsynced == Some(Unsynced::Started)),
            (Trigger::PromotedSinceDemotion, history.unsynced == Some(Unsynced::Demoted)),
            (Trigger::PromotedSinceReplicate, history.unsynced == Some(Unsynced::Repointed)),
            (Trigger::PromotedSinceMigration, history.unsynced == Some(Unsynced::Migrated)),
        ] {
            cluster.fire(trigger, node, condition);
        }
        (own.is_requesting, own.too_old) = (false, None);
        let is_rival = |(other, was_takeover)| other != node && (was_takeover || is_takeover);
        let has_rival = self.successors.insert(over, (node, is_takeover)).is_some_and(is_rival)
            || is_takeover && old.is_some_and(|old| cluster.is_replica(old));
        cluster.fire(Trigger::RivalTakeover, node, has_rival);
        let Some(old) = old else { return };
        cluster.fire(Trigger::EpochUnannounced, node, misses_epoch(cluster, node, old));
        let is_fed = |&sibling: &NodeNo| {
            cluster.master_of(sibling) == Some(over) && cluster.are_connected(old, sibling)
        };
        // A master that `old` replaced earlier can still rejoin as a replica of `old`.
        let will_be_fed = |other: NodeNo| {
            cluster.node(other).successor == Some(old)
                && cluster.are_connected(old, other)
                && cluster.are_cut(node, other)
        };
        let is_live = command.is_none()
            && (cluster.siblings(node).iter().any(is_fed) || cluster.all().any(will_be_fed));
        cluster.fire(Trigger::LiveMasterReplaced, node, is_live);
        // Only the masters' reports count, so a cut to another replica justifies no failover.
        let mut deciders = cluster.owners().into_iter().chain([node]);
        let is_reachable =
            deciders.all(|peer| !cluster.is_up(peer) || cluster.are_connected(old, peer));
        if command.is_none() && is_reachable {
            self.needless_failovers += 1;
            cluster
                .fire_everywhere(Trigger::RepeatedFailovers, self.needless_failovers >= REPEATED);
        }
    }
}

impl Candidacy {
    /// Returns the command of the manual failover that is in progress, if any.
    fn manual(&self, now: Time) -> Option<AdminCommand> {
        self.command.filter(|&(_, at)| now.since(at) <= MANUAL_FAILOVER).map(|(command, _)| command)
    }

    /// Returns true if the retry time of the previous election has not passed yet (§8.2).
    fn must_wait(&self, cluster: &ClusterState, node: NodeNo) -> bool {
        let retry = cluster.node_timeout(node).times(4).max(Span::secs(4));
        self.request.is_some_and(|(_, at)| cluster.now.since(at) <= retry)
    }
}

/// Returns true if `peer` knows `master`, but with an older config epoch than the master has.
fn misses_epoch(cluster: &ClusterState, peer: NodeNo, master: NodeNo) -> bool {
    let (view, own) = (cluster.view.node(peer), cluster.view.node(master));
    own.name()
        .is_some_and(|name| view.knows(name) && view.config_epoch_of(name) < own.config_epoch())
}
