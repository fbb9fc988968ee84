//! Notices about protocol events, for observers such as the invariant checks.
//!
//! These functions only read the bus, so they cannot affect the protocol.

use crate::bus::election::{CantFailoverReason, Election};
use crate::bus::manual_failover::FailoverMode;
use crate::bus::{Bus, BusCtx};
use crate::effect::notice::{
    FailEvidence, ManualFailoverKind, ManualFailoverStage, PfailReason, PromotionBasis,
};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use crate::wire::packet::Epoch;
use sim_core::Millis;

/// Reports that a peer was flagged as PFAIL after being silent for `elapsed`.
pub(super) fn pfail(bus: &Bus, ctx: &mut BusCtx<'_>, peer: PeerIx, elapsed: Millis) {
    let reason = PfailReason::PingTimeout { elapsed, timeout: ctx.config.node_timeout };
    ctx.out.notice(Notice::Pfail { peer: bus.table.node(peer), reason });
}

pub(super) fn report_added(bus: &Bus, ctx: &mut Ctx<'_>, suspect: PeerIx, reporter: PeerIx) {
    let about = bus.table.node(suspect);
    let by = bus.table.node(reporter);
    ctx.out.view_notice(|| Notice::ReportAdded { suspect: about, reporter: by });
}

#[inline]
pub(super) fn report_dropped(bus: &Bus, ctx: &mut Ctx<'_>, suspect: PeerIx, reporter: PeerIx) {
    ctx.out.view_notice(|| Notice::ReportRemoved {
        suspect: bus.table.node(suspect),
        reporter: bus.table.node(reporter),
    });
}

/// Reports that a peer was marked as FAIL, and lists the masters that formed the quorum.
pub(super) fn fail_by_quorum(bus: &Bus, ctx: &mut Ctx<'_>, peer: PeerIx) {
    if !ctx.out.wants_notices {
        return;
    }

    let table = &bus.table;
    let reports = table.fail_reports(peer);
    let mut reporters = Vec::with_capacity(reports.len() + 1);
    reporters.extend(reports.iter().map(|report| table.node(report.reporter)));
    if bus.counts_own_suspicion() {
        reporters.push(table.node(bus.myself));
    }

    let reporters = ctx.ids.intern_group(&reporters);
    let evidence = FailEvidence::Majority { reporters, needed: bus.quorum() };
    ctx.out.notice(Notice::Fail { peer: table.node(peer), evidence });
}

/// Reports that this replica has scheduled or rescheduled its election.
pub(super) fn election_scheduled(bus: &Bus, ctx: &mut BusCtx<'_>) {
    let now = ctx.now.millis();
    let delay = bus.election.auth_time.max(now) - now;
    let offset = ctx.replication().rank_offset;
    ctx.out.notice(Notice::ElectionScheduled { delay, rank: bus.election.rank, offset });
}

pub(super) fn election_started(bus: &Bus, ctx: &mut BusCtx<'_>) {
    if bus.manual_failover.is_ready() {
        ctx.out.notice(Notice::ManualElection);
    }
    let Election { epoch, rank, delay, .. } = bus.election;
    let offset = ctx.replication().rank_offset;
    ctx.out.notice(Notice::Election { epoch, rank, delay, offset });
}

pub(super) fn vote_counted(bus: &Bus, ctx: &mut Ctx<'_>, voter: PeerIx, epoch: Epoch) {
    let from = bus.table.node(voter);
    let votes = bus.election.vote_count();
    ctx.out.notice(Notice::VoteReceived { from, epoch, votes, needed: bus.quorum() });
}

/// Reports that this replica's data is too old or that its election has expired.
pub(super) fn failover_blocked(bus: &Bus, ctx: &mut BusCtx<'_>, reason: CantFailoverReason) {
    match reason {
        CantFailoverReason::DataAge => {
            let age = Bus::data_age(ctx);
            let max_age = Bus::max_data_age(ctx.config);
            ctx.out.notice(Notice::DataTooOld { age, max_age });
        }
        CantFailoverReason::Expired if bus.election.auth_sent => {
            let epoch = bus.election.epoch;
            let votes = bus.election.vote_count();
            ctx.out.notice(Notice::ElectionExpired { epoch, votes, needed: bus.quorum() });
        }
        CantFailoverReason::Expired
        | CantFailoverReason::NoData
        | CantFailoverReason::WaitingDelay
        | CantFailoverReason::WaitingVotes => {}
    }
}

/// Reports that this node has replaced `old_master`. `elected` is false for a takeover.
pub(super) fn promotion(bus: &Bus, ctx: &mut Ctx<'_>, old_master: PeerIx, elected: bool) {
    if !ctx.out.wants_notices {
        return;
    }

    let basis = if elected {
        let from = ctx.ids.intern_group(&bus.election.votes);
        PromotionBasis::Votes { from, needed: bus.quorum() }
    } else {
        PromotionBasis::Takeover
    };
    let epoch = bus.table.peer(bus.myself).config_epoch;
    ctx.out.notice(Notice::Promoted { old_master: bus.table.node(old_master), epoch, basis });
}

/// Reports the start of a manual failover. A takeover is only reported as a promotion.
pub(super) fn manual_failover_started(ctx: &mut Ctx<'_>, mode: FailoverMode) {
    let kind = match mode {
        FailoverMode::Coordinated => ManualFailoverKind::Coordinated,
        FailoverMode::Force => ManualFailoverKind::Forced,
        FailoverMode::ForcedByMaster => ManualFailoverKind::MasterShutdown,
        FailoverMode::Takeover => return,
    };
    ctx.out.notice(Notice::ManualFailover(kind));
}

/// Reports the stage at which a manual failover timed out, if this node requested it.
pub(super) fn manual_failover_expired(bus: &Bus, ctx: &mut Ctx<'_>) {
    let manual = bus.manual_failover;
    if bus.is_master() || manual.replica.is_some() {
        return;
    }

    let stage = if manual.can_start {
        ManualFailoverStage::Election
    } else if manual.master_offset.is_some() {
        ManualFailoverStage::CatchingUp
    } else {
        ManualFailoverStage::AwaitingOffset
    };
    ctx.out.notice(Notice::ManualFailoverExpired(stage));
}

/// Reports the cluster state and its cause.
pub(super) fn cluster_state(bus: &Bus, ctx: &mut Ctx<'_>) {
    if ctx.out.wants_notices {
        ctx.out.notice(Notice::State { ok: bus.state_ok, reason: bus.coverage() });
    }
}
