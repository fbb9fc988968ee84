//! Bugs that can be injected to test the invariant checks. All are off by default.

use crate::bus::Bus;
use sim_core::Defect;

// Failure detection and cluster state (§6).
rule_predicates! {
    /// PFAIL becomes FAIL immediately.
    marks_fail_without_quorum = Defect::PfailIsFail;
    /// Gossip from a replica counts as a failure report.
    accepts_reports_from_replicas = Defect::ReplicasReportFailures;
    /// A failure report stays valid until it is withdrawn.
    keeps_expired_reports = Defect::ReportsNeverExpire;
    /// No FAIL message is sent.
    skips_fail_broadcast = Defect::FailIsNotTold;
    /// A master with slots stays in FAIL after it has recovered.
    never_clears_fail = Defect::FailNeverEnds;
    /// The cluster state stays `ok` in a minority partition.
    serves_in_minority = Defect::MinoritiesServe;
    /// A master serves clients immediately after a restart.
    skips_startup_delay = Defect::RestartedMastersServeAtOnce;
    /// A master serves clients immediately after leaving a minority partition.
    skips_rejoin_delay = Defect::RejoiningMastersServeAtOnce;
}

/// Returns a quorum that exactly half of the masters can reach.
#[inline]
pub(crate) fn lowered_quorum(bus: &Bus) -> Option<u32> {
    if !bus.rules.defects.has(Defect::HalfIsAMajority) {
        return None;
    }
    Some(bus.size.div_ceil(2).max(1))
}

// Elections and votes (§8).
rule_predicates! {
    /// Every replica has rank 0.
    ignores_rank = Defect::NoRanks;
    /// A candidate does not increment `currentEpoch`.
    reuses_epoch_for_election = Defect::ElectionsKeepTheEpoch;
    /// A candidate does not save the epoch of its election.
    skips_saving_election = Defect::ElectionsAreNotSaved;
    /// A master's earlier votes do not prevent another one.
    votes_repeatedly = Defect::TwoVotesInAnEpoch;
    /// A master does not save its vote.
    skips_saving_vote = Defect::VotesAreNotSaved;
    /// `CLUSTER FAILOVER` does not wait for the master's offset.
    forces_manual_failover = Defect::ManualFailoversDoNotWait;
}

// Epochs and slot claims (§2.8, §5).
rule_predicates! {
    /// A higher `currentEpoch` in a packet is not adopted.
    ignores_current_epoch = Defect::EpochsAreNotLearned;
    /// A delayed packet lowers its sender's config epoch.
    accepts_older_config_epoch = Defect::OldEpochsAreBelieved;
    /// Assigning a config epoch does not raise `currentEpoch`.
    ignores_assigned_epoch = Defect::AssignedEpochsAreForgotten;
    /// A config epoch that is taken without an election is not saved.
    skips_saving_epoch_bump = Defect::BumpsAreNotSaved;
    /// A master keeps its config epoch after importing a slot.
    skips_epoch_bump_after_import = Defect::ImportsKeepTheEpoch;
    /// Two masters keep the same config epoch.
    ignores_epoch_collisions = Defect::CollisionsStay;
    /// A claim wins regardless of its config epoch.
    accepts_stale_claims = Defect::ClaimsIgnoreEpochs;
    /// The slots that a replica advertises are assigned to the replica itself.
    accepts_claims_from_replicas = Defect::ReplicasClaimSlots;
}

/// Returns true if this node is a master that does not step down after losing its last slot.
pub(crate) fn refuses_demotion(bus: &Bus) -> bool {
    bus.rules.defects.has(Defect::OldMastersStayMasters) && bus.is_master()
}

// Membership (§2.9, §3.8).
rule_predicates! {
    /// The receiver of a MEET does not add the sender.
    ignores_meet = Defect::MeetingsAreOneSided;
    /// A PING from an unknown node starts a handshake.
    treats_ping_as_meet = Defect::PingsIntroduce;
    /// `CLUSTER FORGET` does not blacklist the node.
    skips_blacklist = Defect::ForgottenNodesReturn;
}
