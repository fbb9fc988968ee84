//! The replica's side of a failover election, as in `clusterHandleSlaveFailover` (§8.1-§8.3).
//!
//! `failover_step` runs on every cron tick and whenever a vote arrives. It does the following:
//!
//! 1. Returns unless the master owns slots. The master must also be marked FAIL, and
//!    `cluster-replica-no-failover` must be off, except in a manual failover.
//! 2. Returns if the replica has been disconnected for longer than
//!    `cluster-replica-validity-factor` allows. A manual failover skips this check and the delay.
//! 3. Schedules the election after 500 ms, plus up to 500 ms of jitter, plus one second per rank.
//!    The rank is the number of sibling replicas with a higher replication offset, so the most
//!    up-to-date replica usually goes first.
//! 4. When the delay expires, increments `currentEpoch` and broadcasts FAILOVER_AUTH_REQUEST. The
//!    `vote` module lists the reasons why a master may refuse.
//! 5. Once `size / 2 + 1` masters have voted, adopts the election's epoch as its config epoch,
//!    takes over the slots and broadcasts a PONG (§8.6).
//!
//! An election expires after twice the node timeout (at least 2 s). A new one, with a new epoch, is
//! scheduled after twice that time.
//!
//! The election state is not reset on a role change (§15.11, §15.12). A node that has to fail over
//! again shortly after winning therefore reuses the votes from its previous election.
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

mod logging;

use std::sync::Arc;

use crate::bus::{
    BroadcastTarget, Bus, BusCtx, BusLine, Decision, Todo, defect, later, observe, proposed,
};
use crate::config::Config;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, Epoch, MessageType};
use sim_core::{Millis, NodeIx, RngStream};

/// How a replica came to replace its master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PromotedBy {
    Election,
    Takeover,
}

/// The state of this node's latest election: the `failover_auth_*` fields in Redis (§8.1).
#[derive(Debug, Clone)]
pub(crate) struct Election {
    /// The time at which the election starts or started (`failover_auth_time`).
    pub(crate) auth_time: Millis,
    /// The total delay between scheduling the election and its start.
    pub(crate) delay: Millis,
    /// The masters whose votes have been counted.
    pub(crate) votes: Vec<NodeIx>,
    /// The masters that have denied their vote with a NACK. Always empty in Redis 6.2.
    pub(crate) nacks: Vec<NodeIx>,
    /// True once the vote request has been sent (`failover_auth_sent`).
    pub(crate) auth_sent: bool,
    /// The time at which the request was last sent. Only proposed fixes use this.
    pub(super) request_time: Millis,
    /// The number of sibling replicas known to have a higher replication offset (§8.3).
    pub(crate) rank: u32,
    /// The number of failed shards that are ahead of this one in the election order. Always 0 in
    /// Redis 6.2.
    pub(crate) shard_rank: u32,
    /// True if the request has the FORCEACK flag although the failover is automatic. Always false
    /// in Redis 6.2.
    pub(crate) force_ack: bool,
    /// The epoch in which votes were requested (`failover_auth_epoch`).
    pub(crate) epoch: Epoch,
    /// Why the last failover attempt could not proceed. Redis calls this `cant_failover_reason`.
    cant_failover_reason: Option<CantFailoverReason>,
    /// The Unix time, in seconds, at which the reason was last logged.
    reason_logged_at: i64,
    /// The random stream for the election delay's jitter.
    pub(crate) rng: RngStream,
}

/// The reason why a replica cannot fail over, matching `CLUSTER_CANT_FAILOVER_*` (§8.3b).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CantFailoverReason {
    /// The replica has been disconnected from its master for too long.
    DataAge,
    /// The replica has no data, and `cluster-replica-no-failover` is `if-empty`.
    NoData,
    /// The election delay has not elapsed yet.
    WaitingDelay,
    /// The election timed out.
    Expired,
    /// The replica does not have a majority of votes yet.
    WaitingVotes,
}

impl Election {
    /// Creates the initial state, with no election scheduled (§2.6).
    #[must_use]
    pub(crate) fn new(rng: RngStream) -> Election {
        Election {
            auth_time: Millis::NEVER,
            delay: Millis(0),
            votes: Vec::new(),
            nacks: Vec::new(),
            auth_sent: false,
            request_time: Millis::NEVER,
            rank: 0,
            shard_rank: 0,
            force_ack: false,
            epoch: Epoch(0),
            cant_failover_reason: None,
            reason_logged_at: 0,
            rng,
        }
    }

    #[must_use]
    pub(crate) fn vote_count(&self) -> u32 {
        self.votes.len() as u32
    }

    /// Returns true if votes have been requested, and the election has not been reset since.
    pub(super) fn is_running(&self) -> bool {
        self.auth_sent && !self.auth_time.is_never()
    }

    /// Adds to the delay before the election starts.
    pub(super) fn postpone(&mut self, added: Millis) {
        self.auth_time = self.auth_time + added;
        self.delay = self.delay + added;
    }
}

impl Bus {
    /// Advances this replica's failover by one step (`clusterHandleSlaveFailover`, §8.2).
    pub(super) fn failover_step(&mut self, ctx: &mut BusCtx<'_>) {
        self.todo.clear(Todo::FAILOVER);
        let Some(master) = self.master_to_replace(ctx.config) else {
            self.election.cant_failover_reason = None;
            return;
        };
        if self.is_data_too_old(ctx) || proposed::awaits_first_sync(self, ctx) {
            return self.log_cant_failover(ctx, master, CantFailoverReason::DataAge);
        }
        if later::is_too_empty_to_fail_over(self, ctx) {
            return self.log_cant_failover(ctx, master, CantFailoverReason::NoData);
        }

        // Schedule an election if there has been none, or if the last one may be retried.
        let now = ctx.now.millis();
        let timing = ctx.config.timing();
        let mut election_age = now - self.election.auth_time;
        if election_age > timing.election_retry() {
            self.schedule_election(ctx, master);
            if !later::starts_election_immediately(self, now) {
                return;
            }
            election_age = Millis(0);
        }

        // Siblings may have announced higher offsets since the election was scheduled.
        if !self.election.auth_sent && !self.manual_failover.in_progress() {
            self.update_rank(ctx, master);
        }

        if now < self.election.auth_time {
            self.log_cant_failover(ctx, master, CantFailoverReason::WaitingDelay);
        } else if election_age > timing.election_timeout() {
            self.log_cant_failover(ctx, master, CantFailoverReason::Expired);
        } else if !self.election.auth_sent {
            self.request_votes(ctx);
        } else if self.election.vote_count() < self.quorum() {
            self.wait_for_votes(ctx, master);
        } else {
            self.handle_election_win(ctx);
        }
    }

    /// Returns this replica's master if a failover is both needed and allowed (§8.2.1).
    pub(super) fn master_to_replace(&self, config: &Config) -> Option<PeerIx> {
        let is_manual = self.manual_failover.is_ready();
        if self.is_master() || (config.replica_no_failover && !is_manual) {
            return None;
        }

        let master = self.my_master()?;
        if !self.table.flags(master).any(Flags::FAIL) && !is_manual {
            return None;
        }
        if self.table.peer(master).slot_count == 0 && !later::replaces_empty_masters(self) {
            return None;
        }
        Some(master)
    }

    /// Returns true if the replica has been out of contact with its master for too long to be
    /// promoted (§8.2.2, §8.2.3).
    fn is_data_too_old(&self, ctx: &BusCtx<'_>) -> bool {
        if ctx.config.replica_validity_factor == 0 || self.manual_failover.is_ready() {
            return false;
        }
        Bus::data_age(ctx) > Bus::max_data_age(ctx.config)
    }

    /// Returns the time since the last contact with the master, less the node timeout that it takes
    /// to detect a failure (§8.2.2).
    pub(super) fn data_age(ctx: &BusCtx<'_>) -> Millis {
        let node_timeout = ctx.config.node_timeout;
        let silent_seconds = ctx.cached_time.0 / 1_000 - ctx.replication().last_contact;
        let silence = Millis(silent_seconds.saturating_mul(1_000));
        if silence > node_timeout { silence - node_timeout } else { silence }
    }

    /// Returns the highest data age that allows an automatic failover (§8.2.3).
    pub(super) fn max_data_age(config: &Config) -> Millis {
        let ping_period = config.repl_ping_replica_period.saturating_mul(1_000);
        let validity = config.node_timeout.0.saturating_mul(config.replica_validity_factor);
        Millis(ping_period.saturating_add(validity))
    }

    /// Schedules a new election and discards the votes of the previous one (§8.2.4).
    pub(super) fn schedule_election(&mut self, ctx: &mut BusCtx<'_>, master: PeerIx) {
        assert_eq!(self.my_master(), Some(master), "a replica can only replace its own master");

        let now = ctx.now.millis();
        let timing = ctx.config.timing();
        let jitter = Millis(self.election.rng.below(timing.election_jitter().0 as u32).into());
        self.election.votes.clear();
        self.election.nacks.clear();
        self.election.auth_sent = false;

        if self.manual_failover.in_progress() {
            // A manual failover has no delay.
            self.election.rank = 0;
            self.election.shard_rank = 0;
            self.election.auth_time = now;
            self.todo.add(Todo::FAILOVER);
        } else {
            // The fixed delay lets the FAIL message spread, the jitter separates replicas of equal
            // rank, and the rank lets the replica with the most data go first.
            self.election.rank = self.rank(ctx, master);
            let rank_delay = timing.rank_delay().times(self.election.rank.into());
            self.election.auth_time = now + timing.election_delay() + jitter + rank_delay;
            later::adjust_election_delay(self, ctx, master);
        }
        self.election.delay = self.election.auth_time - now;

        observe::election_scheduled(self, ctx);
        let Election { delay, rank, shard_rank, .. } = self.election;
        let offset = ctx.replication().rank_offset;
        let priority = self.replica_priority(self.myself);
        self.log(ctx, BusLine::ElectionDelayed { delay, rank, shard_rank, offset, priority });

        // The siblings need this replica's offset to compute their own ranks.
        self.broadcast_pong(ctx, BroadcastTarget::LocalReplicas);
    }

    /// Returns the number of sibling replicas with a higher replication offset, including failed
    /// ones (`clusterGetSlaveRank`, §8.3, §15.23).
    pub(super) fn rank(&self, ctx: &BusCtx<'_>, master: PeerIx) -> u32 {
        if defect::ignores_rank(self) {
            return 0;
        }

        let my_offset = ctx.replication().rank_offset;
        let mut rank = 0;
        for &sibling in self.table.replicas(master) {
            if sibling == self.myself || self.table.flags(sibling).any(Flags::NOFAILOVER) {
                continue;
            }
            let has_more_data = self.table.peer(sibling).repl_offset > my_offset;
            if has_more_data || later::wins_rank_tie(self, ctx, sibling) {
                rank += 1;
            }
        }
        rank
    }

    /// Postpones the election if this replica's rank has worsened (§8.2.5).
    fn update_rank(&mut self, ctx: &mut BusCtx<'_>, master: PeerIx) {
        if later::staggers_elections(self) {
            let now = ctx.now.millis();
            let planned = self.election.auth_time.max(now);
            later::update_staggered_election(self, ctx, master);
            if self.election.auth_time.max(now) != planned {
                observe::election_scheduled(self, ctx);
            }
            return;
        }

        let rank = self.rank(ctx, master);
        if rank <= self.election.rank {
            return;
        }
        let added = ctx.config.timing().rank_delay().times((rank - self.election.rank).into());
        self.election.postpone(added);
        self.election.rank = rank;

        observe::election_scheduled(self, ctx);
        self.log(ctx, BusLine::RankRaised { rank, added });
    }

    /// Increments `currentEpoch` and broadcasts the vote request (§8.2.8, §4.6).
    pub(super) fn request_votes(&mut self, ctx: &mut BusCtx<'_>) {
        assert!(!self.is_master(), "only a replica requests votes");
        assert!(!self.election.auth_sent, "an election has one epoch");

        proposed::skip_missed_epochs(self, ctx);
        if !defect::reuses_epoch_for_election(self) {
            self.set_current_epoch(ctx, self.current_epoch.next());
        }

        self.election.epoch = self.current_epoch;
        self.election.auth_sent = true;
        self.election.request_time = ctx.now.millis();
        self.election.force_ack = later::sets_force_ack(self, ctx);
        proposed::record_self_vote(self);

        // The new epoch reaches the disk before the request is sent (§0.1.2).
        if !defect::skips_saving_election(self) {
            self.todo.add(Todo::SAVE | Todo::FSYNC);
        }
        self.todo.add(Todo::UPDATE);

        let config_epoch =
            self.my_master().map_or(Epoch(0), |master| self.table.peer(master).config_epoch);
        self.log(ctx, BusLine::ElectionStarts { epoch: self.election.epoch, config_epoch });
        observe::election_started(self, ctx);
        self.broadcast(ctx, MessageType::AuthRequest, &Body::Empty);
    }

    /// Handles a running election that has no majority yet. The request is sent only once, so the
    /// replica just waits.
    fn wait_for_votes(&mut self, ctx: &mut BusCtx<'_>, master: PeerIx) {
        if proposed::is_manual_election_overdue(self, ctx.now.millis()) {
            return proposed::restart_manual_election(self, ctx, master);
        }
        proposed::resend_vote_request(self, ctx);
        self.log_cant_failover(ctx, master, CantFailoverReason::WaitingVotes);
    }

    /// Adopts the election's epoch as the config epoch and replaces the master (§8.2.9).
    fn handle_election_win(&mut self, ctx: &mut BusCtx<'_>) {
        assert!(!self.is_master(), "only a replica wins an election");
        assert!(self.election.auth_sent, "the winner must have requested votes");
        assert!(self.election.vote_count() >= self.quorum(), "the winner needs a majority");

        self.log(ctx, BusLine::ElectionWon);
        let epoch = self.election.epoch;
        if self.table.peer(self.myself).config_epoch < epoch {
            self.set_config_epoch(ctx, self.myself, epoch);
            self.log(ctx, BusLine::EpochWon { epoch });
        }
        self.replace_my_master(ctx, PromotedBy::Election);
    }

    /// Promotes this replica, takes over its master's slots and announces the change
    /// (`clusterFailoverReplaceYourMaster`, §8.6).
    pub(super) fn replace_my_master(&mut self, ctx: &mut BusCtx<'_>, by: PromotedBy) {
        if self.is_master() {
            return;
        }
        let Some(old_master) = self.my_master() else { return };

        // Become a master and stop replicating.
        let shard = self.shard_id(ctx.ids, self.myself);
        self.log(ctx, BusLine::NewMaster { shard, old: self.id_of(ctx.ids, old_master) });
        self.make_master(ctx, self.myself);
        observe::promotion(self, ctx, old_master, by == PromotedBy::Election);
        ctx.push_decision(Decision::BecomeMaster);

        // Once the node has applied that decision, take over the old master's slots.
        self.after_decisions(ctx, move |bus, ctx| {
            let slots = Arc::clone(&bus.table.peer(old_master).slots);
            bus.take_slots(&slots, bus.myself);
            bus.update_state(ctx);
            later::abort_inherited_migrations(ctx);
        });
        self.after_decisions(ctx, Bus::finish_promotion);
    }

    /// Saves and broadcasts the new configuration, and ends any manual failover (§8.6).
    fn finish_promotion(&mut self, ctx: &mut BusCtx<'_>) {
        self.save_and_sync_config(ctx);
        if later::defers_promotion_broadcast(self) {
            self.todo.add(Todo::TELL_ALL);
        } else {
            self.broadcast_pong(ctx, BroadcastTarget::All);
        }
        self.reset_manual_failover(ctx);

        later::reset_master_failed_flags(self);
        later::reset_election(self);
        later::verify_keys_after_promotion(self, ctx);
    }
}

#[cfg(test)]
mod tests;
