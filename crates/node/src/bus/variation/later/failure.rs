//! Later changes to failure detection (§6).

use super::is_valkey_before;
use crate::bus::{Bus, BusCtx, Siblings, Todo};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_core::{Millis, Rule, Since};

/// Valkey 8.1 adds FAIL without clearing PFAIL, and lists the node as `fail?,fail,noaddr`.
const NOADDR_CLEARS_PFAIL: Since = Since::valkey(9, 0);
/// A report is removed even if its sender no longer owns slots.
const REVOKES_REPORTS: Since = Since::valkey(8, 1);

/// A replica that switches to a failed master announces that failure.
const REPORTS_FAILED_NEW_MASTER: Since = Since::valkey(9, 2);

const LOGS_SUSPICIONS: Since = Since::valkey(8, 0);
const VOTERS_LOG_SUSPICIONS: Since = Since::valkey(9, 2);

rule_predicates! {
    /// A node without an address is marked as FAIL without a quorum.
    treats_noaddr_as_fail = Rule::MarkNoaddrAsFail;
    /// The log names the reason why the cluster state has changed to `fail`.
    logs_why_cluster_is_down = Since::valkey(8, 1);
}

/// Returns true if the failure flags in a replica's gossip are processed, although they add no
/// report.
#[inline]
pub(crate) fn reads_reports_from_replicas(bus: &Bus) -> bool {
    bus.rules.version.has(Rule::QuorumOfSlotOwners) && !is_valkey_before(bus, REVOKES_REPORTS)
}

/// Returns true if this node logs PFAIL at the `notice` level.
pub(crate) fn logs_pfail_as_notice(bus: &Bus) -> bool {
    let since = if bus.owns_slots(bus.myself) { VOTERS_LOG_SUSPICIONS } else { LOGS_SUSPICIONS };
    since.is_in(bus.rules.version.release())
}

/// Returns true if a ping has been pending for so long that its link is reconnected, even if the
/// peer's own packets still arrive.
#[inline]
pub(crate) fn reconnects_on_ping_timeout(
    bus: &Bus,
    ping_age: Millis,
    node_timeout: Millis,
) -> bool {
    bus.rules.version.has(Rule::ReconnectOnPingTimeout) && ping_age > node_timeout
}

/// Returns true if this node checks for a quorum as soon as it flags a peer as PFAIL.
pub(crate) fn checks_quorum_on_pfail(bus: &Bus) -> bool {
    let version = bus.rules.version;
    if version.has(Rule::CheckQuorumOnPfail) && bus.owns_slots(bus.myself) {
        return true;
    }
    version.has(Rule::SingleMasterMarksFail) && bus.is_master() && bus.size == 1
}

/// Returns true if a node's suspicions do not count, because it is not a master with slots.
#[inline]
pub(crate) fn excludes_from_quorum(bus: &Bus, reporter: PeerIx) -> bool {
    bus.rules.version.has(Rule::QuorumOfSlotOwners) && !bus.owns_slots(reporter)
}

/// Returns true if a failure report is neither stored nor followed by a quorum check.
#[inline]
pub(crate) fn ignores_report(bus: &Bus, reporter: PeerIx, suspect: PeerIx) -> bool {
    if bus.rules.version.has(Rule::RoundFailureReportTimes) {
        // Since Valkey 9, even a report that does not count triggers the quorum check.
        bus.table.flags(suspect).any(Flags::FAIL)
    } else {
        excludes_from_quorum(bus, reporter)
    }
}

/// Returns the timestamp of a new failure report, rounded up to the next second.
#[inline]
pub(crate) fn rounded_report_time(bus: &Bus, now: Millis) -> Option<Millis> {
    if !bus.rules.version.has(Rule::RoundFailureReportTimes) {
        return None;
    }
    Some(Millis((now.secs() + 1) * 1_000))
}

/// Removes the failure reports of nodes that have lost their slots since. Only Valkey 8.1 does this.
#[inline]
pub(crate) fn drop_reports_of_former_owners(bus: &mut Bus, ctx: &mut BusCtx<'_>, suspect: PeerIx) {
    if !reads_reports_from_replicas(bus) || bus.rules.version.has(Rule::RoundFailureReportTimes) {
        return;
    }

    for report in bus.table.reports_from(suspect, |peer| !bus.owns_slots(peer)) {
        bus.remove_report(ctx, suspect, report.reporter);
    }
}

/// If `failed` is this replica's master, announces the failure to the sibling replicas and runs the
/// failover step without waiting for the cron.
pub(crate) fn react_to_master_failure(bus: &mut Bus, failed: PeerIx) {
    if bus.is_master() || bus.my_master() != Some(failed) {
        return;
    }

    bus.siblings.my_master_failed = announces_master_failure(bus);
    if bus.rules.version.has(Rule::StartFailoverOnFail) {
        bus.todo.add(Todo::FAILOVER);
    }
}

fn announces_master_failure(bus: &Bus) -> bool {
    let version = bus.rules.version;
    version.has(Rule::BestReplicaSkipsDelay) || version.has(Rule::BestReplicaForcesVotes)
}

/// Stops announcing that this node's master has failed, if `recovered` is that master. Valkey 9.1.2
/// clears the flag on the master's entry by mistake, so its own stays set.
pub(crate) fn clear_master_failed_flag(bus: &mut Bus, recovered: PeerIx) {
    if bus.rules.version.has(Rule::ClearMasterFailFlag) && bus.my_master() == Some(recovered) {
        bus.siblings.my_master_failed = false;
    }
}

/// Forgets which replicas saw the old master fail, after this node's role or master has changed.
pub(crate) fn reset_master_failed_flags(bus: &mut Bus) {
    if !bus.rules.version.has(Rule::ClearMasterFailFlag) {
        return;
    }

    bus.siblings = Siblings::default();
    if REPORTS_FAILED_NEW_MASTER.is_in(bus.rules.version.release())
        && bus.my_master().is_some_and(|master| bus.table.flags(master).any(Flags::FAIL))
    {
        bus.siblings.my_master_failed = announces_master_failure(bus);
    }
}

/// Marks a peer as FAIL because a different node has answered at its address.
pub(crate) fn mark_displaced_node_failing(bus: &mut Bus, ctx: &mut BusCtx<'_>, peer: PeerIx) {
    let old_flags = bus.table.flags(peer);
    if !treats_noaddr_as_fail(bus) || old_flags.any(Flags::FAIL) {
        return;
    }

    bus.mark_failing(ctx, peer);
    if old_flags.any(Flags::PFAIL) && !NOADDR_CLEARS_PFAIL.is_in(bus.rules.version.release()) {
        bus.table.set_flags(peer, Flags::PFAIL);
    }
}
