//! Proposed fixes, which no release of Redis or Valkey has. All are off by default.

use sim_core::{Millis, NodeIx, Rule, SlotSet};
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::bus::{Bus, BusCtx};
use crate::table::{PeerIx, Table};
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, Epoch, MessageType, Packet};
use crate::wire::section::GossipSection;

/// The interval between repeated vote requests.
const REQUEST_RETRY_INTERVAL: Millis = Millis(500);

/// The number of epochs that a replica skips when it fails over.
const SKIPPED_EPOCHS: u64 = 100;

/// The part of the bus state that only these fixes use.
#[derive(Debug, Clone, Default)]
pub(crate) struct ProposedState {
    /// The latest pong time that each sender has gossiped about each node (`ignore-stale-messages`).
    newest_pongs: BTreeMap<(NodeIx, NodeIx), u32>,
    /// The highest config epoch of each master, as reported by its replicas
    /// (`ignore-stale-messages`).
    reported_epochs: BTreeMap<NodeIx, Epoch>,
    /// The most recent vote request from one of this node's replicas: who sent it and when
    /// (`no-epoch-bump-during-election`).
    replica_vote_request: Option<(NodeIx, Millis)>,
    /// The time at which this node last resumed after a stall (`no-fail-reports-after-rejoin`).
    last_stall_end: Millis,
}

// Failure detection and gossip (§4.4, §6).

/// Records the end of a stall, for [`was_recently_isolated`].
pub(crate) fn note_stall(bus: &mut Bus, now: Millis) {
    bus.proposed_fixes.last_stall_end = now;
}

/// Returns true if this node must not mark peers as FAIL, because it is new to the cluster or was
/// recently isolated.
pub(crate) fn suppresses_fail_marking(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    let is_newcomer =
        bus.rules.version.has(Rule::NoFailBeforeSlotCoverage) && bus.has_incomplete_view();
    is_newcomer || was_recently_isolated(bus, ctx)
}

/// Removes the PFAIL entries from outgoing gossip if this node was recently isolated.
#[inline]
pub(crate) fn omit_pfail_after_isolation(bus: &Bus, ctx: &BusCtx<'_>, section: &mut GossipSection) {
    if was_recently_isolated(bus, ctx) {
        section.remove_pfail_entries();
    }
}

/// Returns true if this node was recently stalled or in a minority partition. In that case it may
/// have flagged healthy peers as PFAIL.
#[inline]
fn was_recently_isolated(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    if !bus.rules.version.has(Rule::NoFailReportsAfterRejoin) {
        return false;
    }
    let last_isolated = bus.among_minority_time.max(bus.proposed_fixes.last_stall_end);
    let grace_period = Millis(ctx.config.node_timeout.0 / 2);
    ctx.now.millis() - last_isolated < grace_period
}

/// Appends every failed master that still owns slots, so that a node that missed the FAIL message
/// can collect failure reports.
#[inline]
pub(crate) fn gossip_failed_owners(bus: &Bus, section: &mut GossipSection) {
    if bus.rules.version.has(Rule::AlwaysGossipFailedMasters) {
        append_failed_owners(&bus.table, section);
    }
}

#[cold]
fn append_failed_owners(table: &Table, section: &mut GossipSection) {
    for &peer in table.order() {
        if table.flags(peer).any(Flags::FAIL) && table.peer(peer).slot_count > 0 {
            section.push(table.gossip_entry(peer));
        }
    }
}

// Elections and votes (§8).

/// Returns true if this replica must not be promoted because it has never synced with its master.
pub(crate) fn awaits_first_sync(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    let replication = ctx.replication();
    bus.rules.version.has(Rule::NoFailoverBeforeSync)
        && !replication.is_connected
        && !replication.has_synced
}

/// Returns true if a manual failover waits for the replication link. While the link is down, the
/// replica's offset may belong to a different replication history.
pub(crate) fn awaits_replication_link(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    let replication = ctx.replication();
    bus.rules.version.has(Rule::ManualFailoverRequiresLink)
        && replication.has_master
        && !replication.is_connected
}

/// Raises `currentEpoch` far enough to skip any epochs that this node may have missed.
pub(crate) fn skip_missed_epochs(bus: &mut Bus, ctx: &mut BusCtx<'_>) {
    let version = bus.rules.version;
    if version.has(Rule::SkipEpochsOnFailover) || version.has(Rule::NoEpochBumpDuringElection) {
        bus.set_current_epoch(ctx, Epoch(bus.max_epoch().0 + SKIPPED_EPOCHS));
    }
}

/// Uses up a candidate's own vote, so that after winning it cannot vote for a rival in that epoch.
pub(crate) fn record_self_vote(bus: &mut Bus) {
    if bus.rules.version.has(Rule::CandidateSetsLastVoteEpoch) {
        bus.last_vote_epoch = bus.current_epoch;
    }
}

/// Returns true if the election of a manual failover has waited long enough to be restarted.
pub(crate) fn is_manual_election_overdue(bus: &Bus, now: Millis) -> bool {
    bus.rules.version.has(Rule::RetryManualElection)
        && bus.manual_failover.in_progress()
        && now - bus.election.request_time >= REQUEST_RETRY_INTERVAL
}

/// Restarts an overdue election. A random delay is added so that the vote is not split again if a
/// replica in another shard retries at the same time.
pub(crate) fn restart_manual_election(bus: &mut Bus, ctx: &mut BusCtx<'_>, master: PeerIx) {
    bus.schedule_election(ctx, master);
    let jitter = bus.election.rng.below(REQUEST_RETRY_INTERVAL.0 as u32);
    bus.election.auth_time = ctx.now.millis() + Millis(jitter.into());
}

/// Returns true if a recent vote does not block `request`, so that a restarted election can win.
pub(crate) fn skips_vote_rate_limit(bus: &Bus, request: &Packet) -> bool {
    bus.rules.version.has(Rule::RetryManualElection) && request.force_ack
}

/// Periodically resends the vote request to the nodes that have not voted.
pub(crate) fn resend_vote_request(bus: &mut Bus, ctx: &mut BusCtx<'_>) {
    if !bus.rules.version.has(Rule::ResendVoteRequests) {
        return;
    }

    // Once the epoch has advanced, the votes would belong to a different election.
    let is_superseded = bus.election.epoch != bus.current_epoch;
    let now = ctx.now.millis();
    if is_superseded || now - bus.election.request_time < REQUEST_RETRY_INTERVAL {
        return;
    }

    bus.election.request_time = now;
    bus.multicast(ctx, MessageType::AuthRequest, &Body::Empty, |bus, peer| {
        !bus.election.votes.contains(&bus.table.node(peer))
    });
}

/// Records a vote request from one of this node's replicas, for [`awaits_replica_election`].
pub(crate) fn note_vote_request(bus: &mut Bus, ctx: &BusCtx<'_>, candidate: PeerIx) {
    if bus.table.peer(candidate).replica_of() == Some(bus.myself) {
        bus.proposed_fixes.replica_vote_request =
            Some((bus.table.node(candidate), ctx.now.millis()));
    }
}

/// Returns true if one of this master's replicas has requested votes and the outcome is not known
/// yet.
pub(crate) fn awaits_replica_election(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    if !bus.rules.version.has(Rule::NoEpochBumpDuringElection) || !bus.is_master() {
        return false;
    }
    let Some((replica, requested_at)) = bus.proposed_fixes.replica_vote_request else {
        return false;
    };

    let expiry = requested_at + ctx.config.timing().election_timeout();
    if ctx.now.millis() < expiry {
        return true;
    }

    // The election is over, but only the replica's next packet shows whether it won.
    bus.table.find(replica).is_some_and(|replica| bus.table.peer(replica).data_received < expiry)
}

// Packets (§5.1).

rule_predicates! {
    /// A packet is ignored if [`track_packet_order`] finds it to be stale.
    drops_stale_packets = Rule::IgnoreStaleMessages;
}

/// Records the epochs and pong times in a packet, which never decrease at the sender. Returns true
/// if they show that the packet predates one that was already processed.
pub(crate) fn track_packet_order(bus: &mut Bus, sender: PeerIx, packet: &Packet) -> bool {
    // A packet from another node at the sender's address cannot be ordered against its own.
    if bus.table.find(packet.sender) != Some(sender) {
        return false;
    }

    // A replica's header carries its master's config epoch.
    if let Some(master) = packet.replica_of {
        let reported = bus.proposed_fixes.reported_epochs.entry(master).or_default();
        *reported = packet.config_epoch.max(*reported);
    }

    let reported_epoch =
        bus.proposed_fixes.reported_epochs.get(&packet.sender).copied().unwrap_or_default();
    let known_epoch = bus.table.peer(sender).config_epoch.max(reported_epoch);
    let mut is_stale = packet.current_epoch < known_epoch;

    for entry in packet.gossip.iter().filter(|entry| entry.pong_received > 0) {
        let newest_pong =
            bus.proposed_fixes.newest_pongs.entry((packet.sender, entry.node)).or_default();
        if entry.pong_received < *newest_pong {
            is_stale = true;
        } else {
            *newest_pong = entry.pong_received;
        }
    }
    is_stale
}

/// Returns true if a heartbeat is ignored because a peer's address led it back to this node.
#[inline]
pub(crate) fn ignores_own_heartbeat(bus: &Bus, sender: PeerIx) -> bool {
    sender == bus.myself && bus.rules.version.has(Rule::IgnoreOwnMessages)
}

// Slot claims and roles (§5.6, §5.8).

rule_predicates! {
    /// A master that becomes a replica in another shard keeps its slots until they are claimed.
    keeps_slots_on_shard_change = Rule::KeepSlotsOnShardChange;
    /// `CLUSTER SETSLOT NODE` fsyncs `nodes.conf`.
    fsyncs_slot_assignment = Rule::FsyncOnSetslot;
}

/// Removes the slots that this node is migrating away from the claim in an outgoing header.
#[inline]
pub(crate) fn omit_migrating_slots(bus: &Bus, packet: &mut Packet) {
    if bus.slots.migrating.is_empty() || !bus.rules.version.has(Rule::NoClaimOnMigratingSlots) {
        return;
    }
    let claimed = Arc::make_mut(&mut packet.slots);
    for &slot in bus.slots.migrating.keys() {
        claimed.remove(slot);
    }
}

/// Finds a failed master that owns one of `slots` with the same config epoch as their claimer. The
/// two cannot resolve the collision themselves, so the claimer is sent an UPDATE.
pub(crate) fn tied_failed_owner(
    bus: &Bus,
    claimer: PeerIx,
    epoch: Epoch,
    slots: &SlotSet,
) -> Option<PeerIx> {
    let table = &bus.table;
    if !bus.rules.version.has(Rule::UpdateOnEpochTie) || !table.flags(claimer).is_master() {
        return None;
    }

    slots.runs().flat_map(|run| bus.slots.split_by_owner(run)).filter_map(|(_, owner)| owner).find(
        |&owner| table.flags(owner).any(Flags::FAIL) && table.peer(owner).config_epoch == epoch,
    )
}

/// Returns true if an UPDATE about `owner` reveals that it has this master's config epoch.
pub(crate) fn update_reveals_collision(bus: &Bus, owner: PeerIx, epoch: Epoch) -> bool {
    bus.rules.version.has(Rule::UpdateOnEpochTie)
        && bus.is_master()
        && owner != bus.myself
        && bus.table.peer(bus.myself).config_epoch == epoch
}

/// Returns true if the successor that a demoted master names already follows a newer master.
pub(crate) fn is_successor_replaced(
    bus: &Bus,
    successor: PeerIx,
    demoted: PeerIx,
    announced: Epoch,
) -> bool {
    if !bus.rules.version.has(Rule::NoTransferToReplacedMaster) {
        return false;
    }
    let Some(master) = bus.table.peer(successor).replica_of() else { return false };

    // A replica advertises its master's config epoch, so the demoted master may have mistaken that
    // for the replica's own epoch (§4.2).
    let epoch = bus.table.peer(master).config_epoch;
    epoch > announced || (epoch == announced && master != demoted)
}

/// Unassigns the slots of a demoted master that are missing from its header. They have moved to a
/// master whose claim has not arrived yet, so the successor must not inherit them.
pub(crate) fn unassign_unadvertised_slots(bus: &mut Bus, demoted: PeerIx, packet: &Packet) {
    if !bus.rules.version.has(Rule::TransferOnlyClaimedSlots) {
        return;
    }
    let moved = bus.table.peer(demoted).slots.without(&packet.slots);
    for slot in moved.iter() {
        bus.del_slot(slot);
    }
}

/// Returns true if this node claims no slots for the keys on its disk, because it knows no peers.
pub(crate) fn skips_claims_without_peers(bus: &Bus) -> bool {
    bus.rules.version.has(Rule::NoSlotClaimsWithoutPeers) && bus.table.len() == 1
}

// Membership and replica migration (§2.9, §8.7).

rule_predicates! {
    /// If the first candidate for a replica migration does not move, the next one does.
    migrates_as_fallback = Rule::ReplicaMigrationFallback;
    /// A replica migrates only while it is in contact with its master.
    migration_requires_link = Rule::ReplicaMigrationRequiresLink;
}

/// Returns true if a gossiped FORGET is ignored because `peer` owns slots, or may be about to win
/// an election in which this node has voted.
pub(crate) fn ignores_gossiped_forget(bus: &Bus, ctx: &BusCtx<'_>, peer: PeerIx) -> bool {
    if !bus.rules.version.has(Rule::RejectForgetOfSlotOwner) {
        return false;
    }
    if bus.owns_slots(peer) {
        return true;
    }
    let Some(master) = bus.table.peer(peer).replica_of() else { return false };
    ctx.now.millis() - bus.table.history(master).voted_time < ctx.config.node_timeout
}
