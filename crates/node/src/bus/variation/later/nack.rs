//! FAILOVER_AUTH_NACK, with which a candidate learns that it has lost before its election expires
//! (`abort-election-on-nack`).

use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::effect::notice::VoteDenial;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, Epoch, MessageType, NackReason, Packet};
use sim_core::{Millis, Rule};

rule_predicates! {
    /// Denied votes are answered, and a candidate counts each voter's first answer.
    uses_nacks = Rule::AbortElectionOnNack;
}

/// Answers a denied vote request, if the candidate understands the answer.
pub(crate) fn send_nack(
    bus: &mut Bus,
    ctx: &mut BusCtx<'_>,
    candidate: PeerIx,
    request: &Packet,
    denial: VoteDenial,
) {
    if !uses_nacks(bus) || !request.flags.any(Flags::ACCEPTS_NACK) {
        return;
    }
    let Some(link) = bus.table.link(candidate) else { return };
    let reason = match denial {
        VoteDenial::JustStarted => NackReason::NotSafe,
        VoteDenial::StaleEpoch(_) => NackReason::OldEpoch,
        VoteDenial::AlreadyVoted => NackReason::AlreadyVoted,
        VoteDenial::IsMaster => NackReason::RequesterIsMaster,
        VoteDenial::MasterUnknown => NackReason::MasterUnknown,
        VoteDenial::MasterUp => NackReason::MasterUp,
        VoteDenial::StaleSlotEpoch(..) => NackReason::StaleConfig,
        // No release has both NACKs and the rate limit.
        VoteDenial::VotedRecently(_) => return,
    };

    let mut nack = bus.message(ctx, MessageType::Module);
    nack.body = Body::Nack { epoch: request.current_epoch, reason };
    bus.queue(ctx, link, nack);
}

/// Records that `voter` has denied this node's request for `epoch`.
pub(crate) fn receive_nack(
    bus: &mut Bus,
    ctx: &mut BusCtx<'_>,
    voter: PeerIx,
    epoch: Epoch,
    reason: NackReason,
) {
    let is_current = bus.election.is_running() && epoch == bus.election.epoch;
    if !is_current || !bus.owns_slots(voter) || has_answered(bus, voter) || has_failed(bus, voter) {
        return;
    }

    let by = bus.id_of(ctx.ids, voter);
    if !reason.is_worth_a_retry() {
        return bus.log(ctx, BusLine::NackIgnored { reason, by, epoch });
    }
    bus.election.nacks.push(bus.table.node(voter));
    bus.log(ctx, BusLine::NackReceived { reason, by, epoch });
    bus.todo.add(Todo::UPDATE);
}

/// Returns true if `voter` has already granted or denied its vote in the latest election.
pub(crate) fn has_answered(bus: &Bus, voter: PeerIx) -> bool {
    let voter = bus.table.node(voter);
    uses_nacks(bus) && (bus.election.votes.contains(&voter) || bus.election.nacks.contains(&voter))
}

fn has_failed(bus: &Bus, voter: PeerIx) -> bool {
    bus.table.flags(voter).any(Flags::FAIL)
}

/// Abandons the election if the masters that have not denied their vote or failed are no quorum.
/// Failed masters alone are no reason, because a new election would have the same ones.
pub(crate) fn abandon_unwinnable_election(bus: &mut Bus, ctx: &mut BusCtx<'_>) {
    if !may_abandon_election(bus) {
        return;
    }

    let mut nacks = 0;
    let mut dead = 0;
    for &voter in bus.table.order().iter().filter(|&&peer| bus.owns_slots(peer)) {
        if bus.election.nacks.contains(&bus.table.node(voter)) {
            nacks += 1;
        } else if has_failed(bus, voter) && !has_answered(bus, voter) {
            dead += 1;
        }
    }
    let needed = bus.quorum();
    if nacks == 0 || bus.size - nacks - dead >= needed {
        return;
    }

    let epoch = bus.election.epoch;
    let votes = bus.election.vote_count();
    bus.log(ctx, BusLine::ElectionUnwinnable { epoch, needed, votes, nacks, dead });
    bus.election.auth_time = Millis::NEVER;
    bus.todo.add(Todo::FAILOVER);
}

pub(crate) fn may_abandon_election(bus: &Bus) -> bool {
    !bus.election.nacks.is_empty() && bus.election.is_running()
}
