//! Detects the triggers that concern elections, promotions and config epochs.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::IssueTrigger as Trigger;
use crate::trigger::history::{DetectorContext, UnsyncedReason};
use sim_core::{NodeIx, Span, Time};
use sim_engine::{Fault, NodeNo, RecordPayload};
use sim_node::{
    AdminCommand, Epoch, FailEvidence, ManualFailoverStage, NodeRole, Notice, PromotionBasis,
    VoteDenial,
};

/// How long a manual failover stays in progress (§8.5).
const MANUAL_FAILOVER_TIMEOUT: Span = Span::secs(5);
/// The number of needless failovers from which masters count as changing places repeatedly.
const REPEATED_FAILOVERS_MIN: u32 = 3;

#[derive(Debug, Clone, Copy)]
struct VoteRequest {
    epoch: Epoch,
    at: Time,
}

/// The replica that has replaced a master.
struct Successor {
    node: NodeNo,
    by_takeover: bool,
}

/// The election state of one process.
#[derive(Debug, Clone, Default)]
struct NodeElectionState {
    last_request: Option<VoteRequest>,
    /// True from a vote request until the node wins or schedules another election.
    is_awaiting_votes: bool,
    /// The number of consecutive elections in which some voter was unreachable.
    partitioned_elections: u32,
    /// The voters that have not answered the latest request, which a fault may have delayed.
    unreachable_voters: BTreeSet<NodeNo>,
    rank: u32,
    /// The siblings whose final offset has reached this replica.
    siblings_with_known_offset: BTreeSet<NodeNo>,
    /// True if a sibling was missing from `siblings_with_known_offset` at the latest vote request.
    missed_sibling_offset: bool,
    /// The latest CLUSTER FAILOVER that the node accepted.
    failover_command: Option<(AdminCommand, Time)>,
    /// True if the master did not list this replica as its own at the latest CLUSTER FAILOVER.
    was_unknown_to_master: bool,
    /// True if the master has restarted since it paused writes for the latest CLUSTER FAILOVER.
    has_master_lost_pause: bool,
    has_paused_writes: bool,
    /// The latest reason why this replica could not start an election, until it syncs or wins.
    data_too_old_reason: Option<Trigger>,
    /// The masters for whose replicas this node denied a vote because they seemed to be up.
    denied_as_master_up: BTreeSet<NodeIx>,
}

pub(super) struct ElectionHistory {
    nodes: Vec<NodeElectionState>,
    /// The config epochs that nodes took without a vote.
    epochs_without_vote: BTreeSet<(NodeNo, Epoch)>,
    /// The epochs in which each node has requested votes, even before a restart.
    vote_requests: BTreeSet<(NodeNo, Epoch)>,
    /// The candidate that each voter has voted for in each epoch.
    votes: BTreeMap<(NodeNo, Epoch), NodeIx>,
    /// For each replaced master, its latest successor. An entry outlasts the demotion, which a
    /// rival may not have seen.
    successors: BTreeMap<NodeIx, Successor>,
    spurious_failovers: u32,
}

impl ElectionHistory {
    pub(super) fn new(size: usize) -> ElectionHistory {
        ElectionHistory {
            nodes: vec![NodeElectionState::default(); size],
            epochs_without_vote: BTreeSet::new(),
            vote_requests: BTreeSet::new(),
            votes: BTreeMap::new(),
            successors: BTreeMap::new(),
            spurious_failovers: 0,
        }
    }

    /// Records the triggers of known weaknesses that occur when a process starts, ends or resumes.
    pub(super) fn on_process_event(
        &mut self,
        cluster: &mut DetectorContext,
        event: &RecordPayload<'_>,
    ) {
        match *event {
            RecordPayload::Started { node, .. } => {
                if self.nodes[node.index()].has_paused_writes {
                    for replica in cluster.siblings(node) {
                        self.nodes[replica.index()].has_master_lost_pause = true;
                    }
                }
                self.nodes[node.index()] = NodeElectionState::default();

                let predecessor_still_acts = cluster
                    .all_nodes()
                    .any(|old| cluster.node(old).successor == Some(node) && cluster.is_up(old));
                if predecessor_still_acts && !cluster.is_replaced(node) {
                    cluster.fire(Trigger::UnannouncedWinnerRestarts, node);
                }
            }
            RecordPayload::Exited { node, .. } if cluster.claims_slots(node) => {
                let is_unannounced =
                    cluster.responsive_nodes().any(|peer| has_stale_epoch_of(cluster, peer, node));
                if is_unannounced {
                    cluster.fire(Trigger::EpochUnannounced, node);
                }
            }
            RecordPayload::Fault(&Fault::Resume(node)) => on_resume(cluster, node),
            _ => {}
        }
    }

    /// Updates the election state of `node` from one of its protocol decisions, and records the
    /// triggers of known weaknesses that the decision shows.
    pub(super) fn on_notice(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        notice: &Notice,
    ) {
        let state = &mut self.nodes[node.index()];
        let myself = cluster.view.node(node).id();
        match *notice {
            // The node as a candidate.
            Notice::ElectionScheduled { .. } => self.on_election_scheduled(cluster, node),
            Notice::Election { epoch, rank, delay, .. } => {
                state.rank = rank;
                let skipped_delay = delay.0 == 0;
                self.on_vote_request(cluster, node, epoch, skipped_delay);
            }
            Notice::ElectionExpired { .. } if !state.unreachable_voters.is_empty() => {
                cluster.fire(Trigger::VoteRequestMistimed, node);
            }
            Notice::VoteReceived { .. } if cluster.is_replica(node) && !state.is_awaiting_votes => {
                cluster.fire(Trigger::UnrequestedVote, node);
            }
            Notice::Promoted { old_master, epoch, basis: evidence } => {
                let is_takeover = evidence == PromotionBasis::Takeover;
                self.check_epoch(cluster, node, epoch, is_takeover);
                self.on_promotion(cluster, node, old_master, is_takeover);
                self.successors.retain(|&replaced, _| Some(replaced) != myself);
            }
            Notice::DataTooOld { .. } => {
                state.data_too_old_reason = Some(data_too_old_trigger(cluster, node))
            }
            Notice::MasterLink { up: true } => state.data_too_old_reason = None,
            // The offset that the node has announced precedes the end of its master's stream.
            Notice::MasterLink { up: false } => {
                for sibling in cluster.siblings(node) {
                    self.nodes[sibling.index()].siblings_with_known_offset.remove(&node);
                }
            }
            Notice::AdminCommandSucceeded(
                command @ (AdminCommand::FailOver | AdminCommand::ForceFailOver),
            ) => {
                self.on_failover_command(cluster, node, command);
            }
            Notice::ManualFailoverExpired(ManualFailoverStage::AwaitingOffset)
                if state.was_unknown_to_master =>
            {
                cluster.fire(Trigger::FailoverRequestIgnored, node);
            }

            // The node as a voter or an observer.
            Notice::Vote { epoch, to } => self.on_vote(cluster, node, to, epoch),
            Notice::VoteRefused { to, reason, .. } => self.on_denial(cluster, node, to, reason),
            Notice::Fail { peer, evidence } => self.on_fail(cluster, node, peer, evidence),

            // The node as a master that may be replaced.
            Notice::State { ok: true, .. } if has_restarted_with_lost_slots(cluster, node) => {
                cluster.fire(Trigger::ReplacedMasterRestarts, node);
            }
            Notice::WritesPaused(_) => state.has_paused_writes = true,
            Notice::Role { node: of, role: NodeRole::Replica(_) } if myself == Some(of) => {
                if state.has_paused_writes {
                    cluster.fire(Trigger::PausedMasterDemoted, node);
                }
                state.has_paused_writes = false;
                state.siblings_with_known_offset.clear();
            }
            Notice::ConfigEpoch { node: of, epoch } if myself == Some(of) => {
                self.on_config_epoch(cluster, node, epoch);
            }
            _ => {}
        }
    }

    fn on_election_scheduled(&mut self, cluster: &DetectorContext, node: NodeNo) {
        let state = &mut self.nodes[node.index()];
        state.is_awaiting_votes = false;
        state.data_too_old_reason = None;

        // The candidate now sends its final offset to its siblings.
        for sibling in cluster.siblings(node) {
            if cluster.can_deliver(node, sibling) {
                self.nodes[sibling.index()].siblings_with_known_offset.insert(node);
            }
        }
    }

    /// Notes a CLUSTER FAILOVER on `node`. It triggers a known weakness if it comes too soon after
    /// the node's last election, or during another manual failover in the shard.
    fn on_failover_command(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        command: AdminCommand,
    ) {
        let state = &mut self.nodes[node.index()];
        state.failover_command = Some((command, cluster.now));
        state.was_unknown_to_master = is_unknown_to_master(cluster, node);
        state.has_master_lost_pause = false;
        if state.is_within_retry_time(cluster, node) {
            cluster.fire(Trigger::SecondElection, node);
        }

        let overlaps = cluster
            .all_nodes()
            .filter(|&other| other != node && cluster.shard(other) == cluster.shard(node))
            .any(|other| self.nodes[other.index()].manual_failover(cluster.now).is_some());
        if overlaps {
            cluster.fire(Trigger::OverlappingFailovers, node);
        }
    }

    fn on_vote(
        &mut self,
        cluster: &mut DetectorContext,
        voter: NodeNo,
        candidate: NodeIx,
        epoch: Epoch,
    ) {
        if let Some(replica) = cluster.view.named(candidate) {
            self.nodes[replica.index()].unreachable_voters.remove(&voter);
        }

        if self.vote_requests.contains(&(voter, epoch)) {
            cluster.fire_cluster_wide(Trigger::CandidateAlsoVotes);
        }
        if cluster.is_replaced(voter) || is_superseded_in_shard(cluster, voter) {
            cluster.fire_cluster_wide(Trigger::ReplacedMasterVotes);
        }

        let contradicts_old_master = self
            .successors
            .iter()
            .filter(|(_, successor)| successor.node == voter)
            .filter_map(|(&old_id, _)| self.votes.get(&(cluster.view.named(old_id)?, epoch)))
            .any(|&earlier| earlier != candidate);
        if contradicts_old_master {
            cluster.fire_cluster_wide(Trigger::SuccessorVotesAgain);
        }
        self.votes.insert((voter, epoch), candidate);
    }

    /// Examines the moment at which `node` marks `failed` as FAIL.
    fn on_fail(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        failed: NodeIx,
        evidence: FailEvidence,
    ) {
        let state = &mut self.nodes[node.index()];

        // Check whether a vote request has overtaken the FAIL message.
        let has_denied_vote = state.denied_as_master_up.remove(&failed);
        if has_denied_vote
            && matches!(evidence, FailEvidence::Message(_))
            && let Some(master) = cluster.view.named(failed)
        {
            cluster.fire(Trigger::VoteRequestMistimed, master);
        }

        // A replica of the failed master now needs an election, but may not be ready for one.
        if cluster.master_of(node) == Some(failed) {
            if state.is_within_retry_time(cluster, node) {
                cluster.fire(Trigger::SecondElection, node);
            }
            if cluster.node(node).unsynced_reason == Some(UnsyncedReason::Demoted) {
                cluster.fire(Trigger::SuccessorFailsEarly, node);
            }
        }
    }

    /// Fires the triggers that describe the final state.
    pub(super) fn finish(&self, cluster: &mut DetectorContext) {
        for node in cluster.all_nodes() {
            let state = &self.nodes[node.index()];
            if let Some(trigger) = state.data_too_old_reason {
                cluster.fire(trigger, node);
                if cluster.follows_failed_empty_master(node) {
                    cluster.fire(Trigger::EmptyShardDataTooOld, node);
                }
                // One lost request only delays a failover. If the voters were out of reach for
                // several elections, it is the age of the data that keeps the shard down.
                if state.partitioned_elections > 1 {
                    cluster.retract(Trigger::VoteRequestMistimed, node);
                }
            }

            if shares_epoch_with_dead_master(cluster, node) {
                cluster.fire(Trigger::EpochCollisionWithDeadMaster, node);
            }
        }
    }

    /// Notes that `node` has started an election, and records the known weaknesses that this
    /// triggers. Its siblings are the other replicas of its master.
    fn on_vote_request(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        epoch: Epoch,
        skipped_delay: bool,
    ) {
        let siblings = cluster.siblings(node);
        if siblings.iter().any(|sibling| self.nodes[sibling.index()].has_requested(epoch)) {
            cluster.fire(Trigger::SplitVote, node);
        }

        self.vote_requests.insert((node, epoch));
        let state = &mut self.nodes[node.index()];
        state.last_request = Some(VoteRequest { epoch, at: cluster.now });
        state.is_awaiting_votes = true;
        state.missed_sibling_offset =
            siblings.iter().any(|sibling| !state.siblings_with_known_offset.contains(sibling));

        // Skipping the delay matters if a sibling has had no chance to compete.
        let Some(master_id) = cluster.master_of(node) else { return };
        if skipped_delay && state.manual_failover(cluster.now).is_none() {
            let has_unaware_sibling =
                siblings.iter().any(|&sibling| !cluster.view.node(sibling).marks_failed(master_id));
            if state.missed_sibling_offset || has_unaware_sibling {
                cluster.fire(Trigger::ElectionDelaySkipped, node);
            }
        }

        let master = cluster.view.named(master_id);
        if master.is_some_and(|master| has_stale_epoch_of(cluster, node, master)) {
            cluster.fire(Trigger::EpochUnannounced, node);
        }
        self.check_voters(cluster, node, master);
    }

    /// Records which voters a request from `node` may not reach. Its own `master` does not count.
    fn check_voters(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        master: Option<NodeNo>,
    ) {
        let mut voters = cluster.slot_owners();
        voters.retain(|&voter| Some(voter) != master);

        let state = &mut self.nodes[node.index()];
        state.unreachable_voters =
            voters.iter().copied().filter(|&voter| !cluster.can_deliver(node, voter)).collect();

        if voters.iter().all(|&voter| cluster.are_connected(node, voter)) {
            state.partitioned_elections = 0;
        } else {
            state.partitioned_elections += 1;
            cluster.fire(Trigger::VoteRequestMistimed, node);
        }
    }

    /// Records the known weaknesses that are triggered when `voter` denies a candidate its vote.
    fn on_denial(
        &mut self,
        cluster: &mut DetectorContext,
        voter: NodeNo,
        candidate_id: NodeIx,
        reason: VoteDenial,
    ) {
        let Some(replica) = cluster.view.named(candidate_id) else { return };
        self.nodes[replica.index()].unreachable_voters.remove(&voter);

        let replica_view = cluster.view.node(replica);
        let role_seen_by_voter = replica_view.id().map(|id| cluster.view.node(voter).role_of(id));
        if role_seen_by_voter != Some(replica_view.role()) {
            cluster.fire(Trigger::DeniedForStaleRole, replica);
        }

        let trigger = match reason {
            VoteDenial::StaleEpoch(_) | VoteDenial::AlreadyVoted => Trigger::EpochAlreadyUsed,
            VoteDenial::VotedRecently(_) => Trigger::DeniedForRecentVote,
            VoteDenial::StaleSlotEpoch(..) => Trigger::DeniedForStaleEpoch,
            VoteDenial::IsMaster | VoteDenial::MasterUnknown => Trigger::DeniedForStaleRole,
            VoteDenial::JustStarted => Trigger::VoteRequestMistimed,
            VoteDenial::MasterUp => {
                // This becomes a trigger only if a FAIL message arrives later.
                if let Some(master) = cluster.master_of(replica) {
                    self.nodes[voter.index()].denied_as_master_up.insert(master);
                }
                return;
            }
        };
        cluster.fire(trigger, replica);

        let has_competition =
            matches!(trigger, Trigger::EpochAlreadyUsed | Trigger::DeniedForRecentVote);
        if has_competition && self.nodes[replica.index()].manual_failover(cluster.now).is_some() {
            cluster.fire(Trigger::ManualFailoverDenied, replica);
        }
    }

    /// Examines a change to the config epoch of `node` itself.
    fn on_config_epoch(&mut self, cluster: &mut DetectorContext, node: NodeNo, epoch: Epoch) {
        let is_from_election = self.nodes[node.index()].has_requested(epoch);
        if is_from_election || epoch <= cluster.view.node(node).config_epoch() {
            return;
        }
        self.epochs_without_vote.insert((node, epoch));

        if cluster.is_replica(node) {
            return;
        }
        let has_candidate = cluster
            .siblings(node)
            .iter()
            .any(|replica| self.nodes[replica.index()].is_awaiting_votes);
        if cluster.is_replaced(node) || has_candidate {
            cluster.fire(Trigger::BumpDuringFailover, node);
        }
    }

    /// Records a trigger if `node` is promoted with an epoch that does not exceed that of another
    /// master, because it has missed that master's epoch.
    fn check_epoch(
        &self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        epoch: Epoch,
        is_takeover: bool,
    ) {
        for rival in cluster.all_nodes() {
            let rival_epoch = cluster.view.node(rival).config_epoch();
            if rival == node || rival_epoch < epoch || cluster.is_replica(rival) {
                continue;
            }

            // The weakness needs one of the two epochs to have been taken without a vote.
            let was_missed = if is_takeover {
                has_stale_epoch_of(cluster, node, rival)
            } else {
                self.epochs_without_vote.contains(&(rival, rival_epoch))
            };
            if was_missed {
                cluster.fire(Trigger::PromotedWithLowEpoch, node);
            }
        }
    }

    /// Records the known weaknesses that are triggered when `node` replaces the master `replaced`.
    fn on_promotion(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        replaced: NodeIx,
        is_takeover: bool,
    ) {
        // The shard's previous promotion no longer explains a loss.
        cluster.drop_promotion_triggers(node);

        if is_takeover {
            cluster.fire(Trigger::ForcedFailover, node);
            if cluster.node(node).is_restarted {
                cluster.fire(Trigger::TakeoverAfterRestart, node);
            }
        } else {
            self.on_election_won(cluster, node, replaced);
        }

        if let Some(trigger) = unsynced_promotion_trigger(cluster, node) {
            cluster.fire(trigger, node);
            if trigger == Trigger::UnsyncedPromotionAfterDemotion
                && !has_synced_rival(cluster, node)
            {
                cluster.fire(Trigger::UnsyncedPromotionWithoutRival, node);
            }
            if trigger == Trigger::UnsyncedPromotionAfterDemotion && cluster.has_changed_shard(node)
            {
                cluster.fire(Trigger::UnsyncedPromotionInOtherShard, node);
            }
        }
        if let Some(old_master) = cluster.view.named(replaced)
            && has_stale_epoch_of(cluster, node, old_master)
        {
            cluster.fire(Trigger::EpochUnannounced, node);
        }
        self.record_successor(cluster, replaced, Successor { node, by_takeover: is_takeover });

        let state = &mut self.nodes[node.index()];
        state.is_awaiting_votes = false;
        state.data_too_old_reason = None;
    }

    /// Examines a promotion by votes, which a manual failover may have requested.
    fn on_election_won(&mut self, cluster: &mut DetectorContext, node: NodeNo, replaced: NodeIx) {
        let state = &self.nodes[node.index()];
        // The node has won although it has no open vote request.
        if !state.is_awaiting_votes {
            cluster.fire(Trigger::SecondElection, node);
        }

        match state.manual_failover(cluster.now) {
            None => self.on_automatic_failover(cluster, node, replaced),
            Some(AdminCommand::FailOver) => {
                let view = cluster.view.node(node);
                let old_master = cluster.view.named(replaced);
                let has_yielded =
                    old_master.is_some_and(|old| self.nodes[old.index()].has_paused_writes);
                if !has_yielded && view.marks_failed(replaced) {
                    // The command never reached the master, which leaves an ordinary election.
                    self.on_automatic_failover(cluster, node, replaced);
                } else if state.has_master_lost_pause {
                    cluster.fire(Trigger::PauseLostInRestart, node);
                } else if !view.master_link() {
                    cluster.fire(Trigger::FailoverWithoutLink, node);
                }
            }
            Some(_) => cluster.fire(Trigger::ForcedFailover, node),
        }
    }

    /// Records the known weaknesses that are triggered when `node` replaces its master in an
    /// ordinary election, as opposed to a manual failover.
    fn on_automatic_failover(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        replaced: NodeIx,
    ) {
        cluster.fire(Trigger::AutomaticFailover, node);

        let state = &self.nodes[node.index()];
        if state.missed_sibling_offset {
            cluster.fire(Trigger::SiblingOffsetUnknown, node);
        }
        if state.rank > 0 {
            cluster.fire(Trigger::LowerRankWins, node);
        }

        let Some(old_master) = cluster.view.named(replaced) else { return };
        if old_master_keeps_replica(cluster, old_master, node, |peer| cluster.is_up(peer)) {
            cluster.fire(Trigger::LiveMasterReplaced, node);
        }

        // Only the masters' reports count, so a cut to another replica justifies no failover.
        if cluster.reaches_owners_and_observer(old_master, node) {
            self.spurious_failovers += 1;
            if self.spurious_failovers >= REPEATED_FAILOVERS_MIN {
                cluster.fire_cluster_wide(Trigger::RepeatedFailovers);
            }
        }
    }

    /// Records the successor of a master, and checks for a TAKEOVER that races another promotion.
    fn record_successor(
        &mut self,
        cluster: &mut DetectorContext,
        replaced: NodeIx,
        successor: Successor,
    ) {
        let races_earlier_successor = self.successors.get(&replaced).is_some_and(|earlier| {
            earlier.node != successor.node && (earlier.by_takeover || successor.by_takeover)
        });
        let takes_over_from_replica = successor.by_takeover && cluster.is_replica_id(replaced);
        if races_earlier_successor || takes_over_from_replica {
            cluster.fire(Trigger::ConcurrentTakeover, successor.node);
        }

        self.successors.insert(replaced, successor);
    }
}

impl NodeElectionState {
    /// Returns the command of the manual failover that is in progress, if any.
    fn manual_failover(&self, now: Time) -> Option<AdminCommand> {
        let (command, accepted_at) = self.failover_command?;
        (now.since(accepted_at) <= MANUAL_FAILOVER_TIMEOUT).then_some(command)
    }

    /// Returns true if the latest vote request was for `epoch`.
    fn has_requested(&self, epoch: Epoch) -> bool {
        self.last_request.is_some_and(|request| request.epoch == epoch)
    }

    /// Returns true if the retry time of the previous election has not passed yet (§8.2).
    fn is_within_retry_time(&self, cluster: &DetectorContext, node: NodeNo) -> bool {
        let retry = cluster.node_timeout(node).times(4).max(Span::secs(4));
        self.last_request.is_some_and(|request| cluster.now.since(request.at) <= retry)
    }
}

/// Returns true if `peer` knows `master`, but with an older config epoch than the master has.
fn has_stale_epoch_of(cluster: &DetectorContext, peer: NodeNo, master: NodeNo) -> bool {
    let peer_view = cluster.view.node(peer);
    let master_view = cluster.view.node(master);
    let Some(id) = master_view.id() else { return false };
    peer_view.knows(id) && peer_view.config_epoch_of(id) < master_view.config_epoch()
}

/// Examines the end of a pause, during which `node` or its master may have been replaced.
fn on_resume(cluster: &mut DetectorContext, node: NodeNo) {
    if cluster.is_replaced(node) {
        cluster.fire(Trigger::ReplacedWhilePaused, node);
    }

    // A pause only postpones the replication between the old master and its other replicas.
    let master = cluster.master_of(node).and_then(|id| cluster.view.named(id)).unwrap_or(node);
    let Some(winner) = cluster.node(master).successor else { return };
    let is_up = |peer| peer == node || cluster.is_up(peer);
    if old_master_keeps_replica(cluster, master, winner, is_up) {
        cluster.fire(Trigger::LiveMasterReplaced, node);
    }
}

/// Returns true if `old_master`, which `winner` has replaced, can go on replicating to another node.
fn old_master_keeps_replica(
    cluster: &DetectorContext,
    old_master: NodeNo,
    winner: NodeNo,
    is_up: impl Fn(NodeNo) -> bool,
) -> bool {
    if !is_up(old_master) {
        return false;
    }

    let old_id = cluster.view.node(old_master).id();
    for sibling in cluster.siblings(winner) {
        // A sibling that does not hear of the election reconnects to the old master once it can.
        let can_replicate =
            !cluster.are_cut(old_master, sibling) || cluster.are_cut(winner, sibling);
        if cluster.master_of(sibling) == old_id && is_up(sibling) && can_replicate {
            return true;
        }
    }

    // The old master's own predecessor can still rejoin as its replica.
    cluster.all_nodes().any(|predecessor| {
        cluster.node(predecessor).successor == Some(old_master)
            && is_up(predecessor)
            && !cluster.are_cut(old_master, predecessor)
            && cluster.are_cut(winner, predecessor)
    })
}

/// Returns true if the master of `replica` is running, but does not list it as its own replica.
fn is_unknown_to_master(cluster: &DetectorContext, replica: NodeNo) -> bool {
    let view = cluster.view.node(replica);
    let master = cluster.master_of(replica).and_then(|id| cluster.view.named(id));
    let (Some(id), Some(master)) = (view.id(), master) else { return false };
    cluster.is_up(master) && cluster.view.node(master).role_of(id) != view.role()
}

/// Returns true if `winner` reaches another replica of its shard that has synced with its master.
fn has_synced_rival(cluster: &DetectorContext, winner: NodeNo) -> bool {
    cluster.siblings(winner).into_iter().any(|sibling| {
        cluster.node(sibling).unsynced_reason.is_none() && cluster.are_connected(winner, sibling)
    })
}

/// Returns true if a sibling of `master` has won a later election for the same slots. Each of the two has
/// replaced their common predecessor.
fn is_superseded_in_shard(cluster: &DetectorContext, master: NodeNo) -> bool {
    let epoch = |node| cluster.view.node(node).config_epoch();
    cluster.all_nodes().any(|rival| {
        cluster.shard(rival) == cluster.shard(master)
            && cluster.claims_slots(rival)
            && epoch(rival) > epoch(master)
    })
}

fn has_restarted_with_lost_slots(cluster: &DetectorContext, node: NodeNo) -> bool {
    cluster.node(node).is_restarted && cluster.is_replaced(node) && cluster.claims_slots(node)
}

fn shares_epoch_with_dead_master(cluster: &DetectorContext, node: NodeNo) -> bool {
    if !cluster.is_up(node) || !cluster.claims_slots(node) {
        return false;
    }

    let epoch = cluster.view.node(node).config_epoch();
    cluster
        .all_nodes()
        .filter(|&other| !cluster.is_up(other) && cluster.claims_slots(other))
        .any(|dead| cluster.view.node(dead).config_epoch() == epoch)
}

fn data_too_old_trigger(cluster: &DetectorContext, replica: NodeNo) -> Trigger {
    match cluster.node(replica).unsynced_reason {
        Some(UnsyncedReason::Demoted) => Trigger::DemotedDataTooOld,
        Some(_) => Trigger::UnsyncedDataTooOld,
        None => Trigger::DisconnectedDataTooOld,
    }
}

fn unsynced_promotion_trigger(cluster: &DetectorContext, replica: NodeNo) -> Option<Trigger> {
    match cluster.node(replica).unsynced_reason? {
        UnsyncedReason::Started => Some(Trigger::UnsyncedPromotionAfterStart),
        UnsyncedReason::Demoted => Some(Trigger::UnsyncedPromotionAfterDemotion),
        UnsyncedReason::ReplicateCommand => Some(Trigger::UnsyncedPromotionAfterReplicate),
        UnsyncedReason::Migrated => Some(Trigger::UnsyncedPromotionAfterMigration),
        UnsyncedReason::FollowedStaleChain => Some(Trigger::UnsyncedPromotionAfterStaleChain),
        UnsyncedReason::FollowedNewMaster => None,
    }
}
