//! Later changes to elections, votes and manual failovers (§8).

use crate::bus::{Bus, BusCtx, BusLine, Decision, Todo};
use crate::config::Config;
use crate::effect::notice::VoteDenial;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_core::{Millis, Rule, Since};

const HAS_IF_EMPTY: Since = Since::valkey(9, 2);

rule_predicates! {
    /// A replica also replaces a master that has no slots.
    replaces_empty_masters = Rule::EmptyShardFailover;
    /// Failed shards hold their elections in order of shard ID.
    staggers_elections = Rule::StaggerElectionsByShard;
    /// Deferred work updates the cluster state before it runs the failover step.
    updates_state_before_failover = Rule::StartFailoverOnFail;
    /// The winner broadcasts in the next event loop iteration. A manual failover has ended by then,
    /// so the PONG does not have the PAUSED flag.
    defers_promotion_broadcast = Rule::ClearPausedBeforeBroadcast;
    /// `CLUSTER FAILOVER FORCE` does not wait for the next cron tick.
    starts_forced_failover_at_once = Rule::ManualFailoverResetsVotes;
    /// The write pause ends together with the manual failover.
    unpauses_after_failover = Rule::UnpauseAfterFailover;
}

/// Returns true if an election that was scheduled without a delay starts in the same step.
pub(crate) fn starts_election_immediately(bus: &Bus, now: Millis) -> bool {
    bus.rules.version.has(Rule::ResetElectionState) && now >= bus.election.auth_time
}

/// Returns true if a sibling with this replica's offset ranks first because its
/// `cluster-replica-priority`, or else its ID, is smaller.
pub(crate) fn wins_rank_tie(bus: &Bus, ctx: &BusCtx<'_>, sibling: PeerIx) -> bool {
    let key = |peer| (bus.replica_priority(peer), bus.id_of(ctx.ids, peer));
    bus.rules.version.has(Rule::BreakRankTiesById)
        && bus.table.peer(sibling).repl_offset == ctx.replication().rank_offset
        && key(sibling) < key(bus.myself)
}

/// Returns true if `cluster-replica-no-failover if-empty` prevents an automatic failover.
pub(crate) fn is_too_empty_to_fail_over(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    ctx.config.no_failover_if_empty
        && HAS_IF_EMPTY.is_in(bus.rules.version.release())
        && !bus.manual_failover.is_ready()
        && ctx.replication().rank_offset == 0
}

/// Acts on the cluster settings that CONFIG SET has changed, instead of leaving them to the cron.
pub(crate) fn apply_changed_settings(bus: &mut Bus, old: &Config, new: &Config) {
    if !bus.rules.version.has(Rule::ApplyClusterSettingsAtOnce) {
        return;
    }

    bus.sync_nofailover(new);
    if old.replica_no_failover && !new.replica_no_failover {
        bus.todo.add(Todo::FAILOVER);
    }
    if old.require_full_coverage != new.require_full_coverage {
        bus.todo.add(Todo::UPDATE);
    }
}

/// Returns true if votes are ignored because this node has no request outstanding.
pub(crate) fn ignores_unrequested_vote(bus: &Bus) -> bool {
    bus.rules.version.has(Rule::IgnoreUnrequestedVotes) && !bus.election.is_running()
}

/// Adjusts a newly scheduled automatic election. It waits for other failed shards and for replicas
/// that have data, but the best replica does not wait at all.
pub(crate) fn adjust_election_delay(bus: &mut Bus, ctx: &mut BusCtx<'_>, master: PeerIx) {
    let timing = ctx.config.timing();
    bus.election.shard_rank = shard_rank(bus, ctx);

    let election = &mut bus.election;
    election.auth_time =
        election.auth_time + timing.shard_delay().times(election.shard_rank.into());
    if ctx.replication().rank_offset == 0 {
        election.auth_time = election.auth_time + timing.empty_replica_delay();
    }

    skip_delay_if_best(bus, ctx, master, BusLine::BestReplica);
}

/// Reschedules the election if this replica's rank among its siblings, or its shard's rank among
/// the failed shards, has changed. A better rank makes the added delay negative.
pub(crate) fn update_staggered_election(bus: &mut Bus, ctx: &mut BusCtx<'_>, master: PeerIx) {
    if bus.election.auth_time == ctx.now.millis() {
        return;
    }
    let timing = ctx.config.timing();

    let rank = bus.rank(ctx, master);
    let added = timing.rank_delay().times(i64::from(rank) - i64::from(bus.election.rank));
    bus.election.rank = rank;
    if added != Millis(0) {
        bus.election.postpone(added);
        bus.log(ctx, BusLine::RankRaised { rank, added });
    }

    let rank = shard_rank(bus, ctx);
    let added = timing.shard_delay().times(i64::from(rank) - i64::from(bus.election.shard_rank));
    bus.election.shard_rank = rank;
    if added != Millis(0) {
        bus.election.postpone(added);
        bus.log(ctx, BusLine::ShardRankChanged { rank, added });
    }

    skip_delay_if_best(bus, ctx, master, BusLine::NowBestReplica);
}

/// Returns the number of failed shards with a smaller shard ID, which hold their elections first.
fn shard_rank(bus: &Bus, ctx: &BusCtx<'_>) -> u32 {
    if !staggers_elections(bus) {
        return 0;
    }
    let table = &bus.table;
    let my_shard = bus.shard_id(ctx.ids, bus.myself).id();
    let max_age = ctx.config.node_timeout.times(ctx.config.replica_validity_factor);

    let mut rank = 0;
    for &peer in table.order() {
        let is_failed_owner = table.flags(peer).any(Flags::FAIL) && bus.owns_slots(peer);
        if !is_failed_owner || table.replicas(peer).is_empty() {
            continue;
        }

        // A validity factor of 0 means that replicas may fail over after any length of time.
        let failed_for = ctx.now.millis() - table.history(peer).fail_time;
        let can_fail_over = max_age == Millis(0) || failed_for <= max_age;
        if can_fail_over && bus.shard_id(ctx.ids, peer).id() < my_shard {
            rank += 1;
        }
    }
    rank
}

/// Skips the election delay if this is the best-ranked replica and all its siblings have seen the
/// master fail.
fn skip_delay_if_best(bus: &mut Bus, ctx: &mut BusCtx<'_>, master: PeerIx, line: BusLine<'_>) {
    let now = ctx.now.millis();
    if bus.rules.version.has(Rule::BestReplicaSkipsDelay)
        && bus.election.auth_time != now
        && bus.is_best_replica(ctx, master)
    {
        bus.election.auth_time = now;
        bus.election.delay = Millis(0);
        bus.log(ctx, line);
    }
}

/// Returns true if this replica sets FORCEACK in an automatic failover.
pub(crate) fn sets_force_ack(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    let version = bus.rules.version;
    let Some(master) = bus.my_master() else { return false };

    // By now, a voter that can reach the master has cleared its FAIL flag for a good reason.
    let failed_for = ctx.now.millis() - bus.table.history(master).fail_time;
    if version.has(Rule::ForcedVotesExpire) && failed_for > ctx.config.timing().fail_undo_time() {
        return false;
    }
    version.has(Rule::BestReplicaForcesVotes) && bus.is_best_replica(ctx, master)
}

/// Abandons the current election if a rival's config epoch has caught up with the election's epoch.
/// At that point, the election can no longer be won.
pub(crate) fn abandon_stale_election(bus: &mut Bus, ctx: &mut BusCtx<'_>, rival: PeerIx) {
    if !bus.rules.version.has(Rule::ResetElectionState) || !bus.election.is_running() {
        return;
    }

    let epoch = bus.election.epoch;
    let rival_epoch = bus.table.peer(rival).config_epoch;
    if rival_epoch >= epoch {
        bus.election.auth_time = Millis::NEVER;
        bus.todo.add(Todo::FAILOVER);
        let by = bus.id_of(ctx.ids, rival);
        bus.log(ctx, BusLine::ElectionGivenUp { epoch, by, newer: rival_epoch });
    }
}

/// Resets the election after a role change, so that a new one can be scheduled immediately.
pub(crate) fn reset_election(bus: &mut Bus) {
    if bus.rules.version.has(Rule::ResetElectionState) {
        bus.election.auth_time = Millis::NEVER;
    }
}

/// Discards an earlier election, which would delay a manual failover until the next retry is due.
pub(crate) fn discard_earlier_election(bus: &mut Bus, ctx: &mut BusCtx<'_>) {
    if bus.rules.version.has(Rule::ManualFailoverResetsVotes) && !bus.election.auth_time.is_never()
    {
        bus.election.auth_time = Millis::NEVER;
        bus.log(ctx, BusLine::ElectionDiscarded { epoch: bus.election.epoch });
    }
}

/// Cleans up the atomic slot migrations that the replaced master left unfinished, if there are any.
pub(crate) fn abort_inherited_migrations(ctx: &mut BusCtx<'_>) {
    ctx.push_decision(Decision::AbortInheritedMigrations);
}

/// Checks a promoted replica's keys against the slot assignments, as at startup.
pub(crate) fn verify_keys_after_promotion(bus: &Bus, ctx: &mut BusCtx<'_>) {
    if bus.rules.version.has(Rule::PromotionVerifiesKeys) {
        ctx.push_decision(Decision::VerifyKeys);
    }
}

/// Returns true if this master does not vote because it has just started and is not serving yet.
pub(crate) fn abstains_during_startup(bus: &Bus, ctx: &BusCtx<'_>) -> bool {
    bus.rules.version.has(Rule::NoVoteDuringStartup)
        && !bus.state_ok
        && ctx.now.millis() - bus.first_state_check < ctx.config.timing().writable_delay()
}

/// Sends an UPDATE to a candidate that was refused because its view of a slot is stale.
pub(crate) fn update_stale_candidate(
    bus: &mut Bus,
    ctx: &mut BusCtx<'_>,
    candidate: PeerIx,
    denial: VoteDenial,
) {
    if bus.rules.version.has(Rule::UpdateOnVoteDenial)
        && let VoteDenial::StaleSlotEpoch(slot, _) = denial
        && let Some(owner) = bus.slots.owner(slot)
    {
        bus.send_update(ctx, candidate, owner);
    }
}
