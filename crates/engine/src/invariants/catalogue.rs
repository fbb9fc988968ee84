//! The invariants and what they say.

use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Something that has to be so whatever happens to a cluster, or soon after nothing happens any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    /// `one-vote-per-epoch`
    OneVotePerEpoch,
    /// `elected-by-majority`
    ElectedByMajority,
    /// `one-winner-per-epoch`
    OneWinnerPerEpoch,
    /// `winner-is-newest`
    WinnerIsNewest,
    /// `own-epochs-never-fall`
    OwnEpochsNeverFall,
    /// `known-epochs-never-fall`
    KnownEpochsNeverFall,
    /// `only-masters-own-slots`
    OnlyMastersOwnSlots,
    /// `newer-claims-win`
    NewerClaimsWin,
    /// `owned-slots-stay-assigned`
    OwnedSlotsStayAssigned,
    /// `replicas-follow-masters`
    ReplicasFollowMasters,
    /// `fail-needs-a-majority`
    FailNeedsAMajority,
    /// `minorities-stop-serving`
    MinoritiesStopServing,
    /// `rejoining-masters-wait`
    RejoiningMastersWait,
    /// `manual-failovers-lose-nothing`
    ManualFailoversLoseNothing,
    /// `strangers-stay-out`
    StrangersStayOut,
    /// `forgotten-nodes-stay-away`
    ForgottenNodesStayAway,
    /// `replicated-writes-survive`
    ReplicatedWritesSurvive,
    /// `best-replica-wins`
    BestReplicaWins,
    /// `saved-before-said`
    SavedBeforeSaid,
    /// `one-copy-of-each-key`
    OneCopyOfEachKey,
    /// `dead-nodes-are-detected`
    DeadNodesAreDetected,
    /// `shards-get-new-masters`
    ShardsGetNewMasters,
    /// `nodes-come-to-agree`
    NodesComeToAgree,
    /// `clusters-come-back`
    ClustersComeBack,
    /// `old-masters-become-replicas`
    OldMastersBecomeReplicas,
    /// `epochs-come-to-differ`
    EpochsComeToDiffer,
    /// `orphans-get-replicas`
    OrphansGetReplicas,
    /// `fail-is-cleared`
    FailIsCleared,
    /// `membership-is-mutual`
    MembershipIsMutual,
    /// `moved-slots-stay-moved`
    MovedSlotsStayMoved,
}

/// What kind of promise an invariant is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum InvariantKind {
    /// It holds at every moment.
    Safety,
    /// It holds some time after the last fault is over.
    Liveness,
}

impl Invariant {
    /// All of them: safety first.
    pub const ALL: [Invariant; 30] = [
        Invariant::OneVotePerEpoch,
        Invariant::ElectedByMajority,
        Invariant::OneWinnerPerEpoch,
        Invariant::WinnerIsNewest,
        Invariant::OwnEpochsNeverFall,
        Invariant::KnownEpochsNeverFall,
        Invariant::OnlyMastersOwnSlots,
        Invariant::NewerClaimsWin,
        Invariant::OwnedSlotsStayAssigned,
        Invariant::ReplicasFollowMasters,
        Invariant::FailNeedsAMajority,
        Invariant::MinoritiesStopServing,
        Invariant::RejoiningMastersWait,
        Invariant::ManualFailoversLoseNothing,
        Invariant::StrangersStayOut,
        Invariant::ForgottenNodesStayAway,
        Invariant::ReplicatedWritesSurvive,
        Invariant::BestReplicaWins,
        Invariant::SavedBeforeSaid,
        Invariant::OneCopyOfEachKey,
        Invariant::DeadNodesAreDetected,
        Invariant::ShardsGetNewMasters,
        Invariant::NodesComeToAgree,
        Invariant::ClustersComeBack,
        Invariant::OldMastersBecomeReplicas,
        Invariant::EpochsComeToDiffer,
        Invariant::OrphansGetReplicas,
        Invariant::FailIsCleared,
        Invariant::MembershipIsMutual,
        Invariant::MovedSlotsStayMoved,
    ];

    /// What it is called, and what it says.
    const fn facts(self) -> (&'static str, &'static str) {
        match self {
            Invariant::OneVotePerEpoch => (
                "one-vote-per-epoch",
                "a master votes for one replica in an epoch, and remembers it when it is restarted",
            ),
            Invariant::ElectedByMajority => (
                "elected-by-majority",
                "the winner of an election has the votes of more than half of the masters with slots",
            ),
            Invariant::OneWinnerPerEpoch => {
                ("one-winner-per-epoch", "in one epoch at most one replica wins an election")
            }
            Invariant::WinnerIsNewest => (
                "winner-is-newest",
                "a new master's epoch is greater than any under which its slots were owned before",
            ),
            Invariant::OwnEpochsNeverFall => (
                "own-epochs-never-fall",
                "the epochs that a node has for itself never fall, nor when it is restarted",
            ),
            Invariant::KnownEpochsNeverFall => (
                "known-epochs-never-fall",
                "the epoch that a node knows of another one never falls",
            ),
            Invariant::OnlyMastersOwnSlots => {
                ("only-masters-own-slots", "for every node, the owner of a slot is a master")
            }
            Invariant::NewerClaimsWin => (
                "newer-claims-win",
                "a slot changes its owner only for a node with a greater epoch, or by order",
            ),
            Invariant::OwnedSlotsStayAssigned => (
                "owned-slots-stay-assigned",
                "a slot whose owner lives stays assigned for every node that knew the owner",
            ),
            Invariant::ReplicasFollowMasters => (
                "replicas-follow-masters",
                "every replica follows a master that owns slots, not another replica",
            ),
            Invariant::FailNeedsAMajority => (
                "fail-needs-a-majority",
                "a node is in FAIL only if more than half of the masters have reported it",
            ),
            Invariant::MinoritiesStopServing => (
                "minorities-stop-serving",
                "a node that does not reach most masters refuses commands after 1.5 node timeouts",
            ),
            Invariant::RejoiningMastersWait => (
                "rejoining-masters-wait",
                "a master that comes back from a minority waits before it serves again",
            ),
            Invariant::ManualFailoversLoseNothing => (
                "manual-failovers-lose-nothing",
                "CLUSTER FAILOVER without FORCE or TAKEOVER loses no acknowledged write",
            ),
            Invariant::StrangersStayOut => (
                "strangers-stay-out",
                "a node knows only nodes that it has met, or heard of from a known node",
            ),
            Invariant::ForgottenNodesStayAway => (
                "forgotten-nodes-stay-away",
                "a node that was forgotten is not back in the table for a minute",
            ),
            Invariant::ReplicatedWritesSurvive => (
                "replicated-writes-survive",
                "an acknowledged write that all replicas have is not lost while one of them lives",
            ),
            Invariant::BestReplicaWins => (
                "best-replica-wins",
                "of the replicas that could be elected, the one with the most data is",
            ),
            Invariant::SavedBeforeSaid => (
                "saved-before-said",
                "a node writes its epochs and votes to disk before it tells others about them",
            ),
            Invariant::OneCopyOfEachKey => (
                "one-copy-of-each-key",
                "while a slot moves, each of its keys is with one of the two masters",
            ),
            Invariant::DeadNodesAreDetected => (
                "dead-nodes-are-detected",
                "a node that has died is in FAIL for every node that reaches most masters",
            ),
            Invariant::ShardsGetNewMasters => (
                "shards-get-new-masters",
                "a replica takes over from a dead master if most masters can vote",
            ),
            Invariant::NodesComeToAgree => (
                "nodes-come-to-agree",
                "after the last fault all nodes agree on the owner of every slot",
            ),
            Invariant::ClustersComeBack => (
                "clusters-come-back",
                "after the last fault every node says ok if all slots have living owners",
            ),
            Invariant::OldMastersBecomeReplicas => (
                "old-masters-become-replicas",
                "a master that was replaced while it was away comes back as a replica",
            ),
            Invariant::EpochsComeToDiffer => (
                "epochs-come-to-differ",
                "after the last fault no two masters with slots have the same epoch",
            ),
            Invariant::OrphansGetReplicas => (
                "orphans-get-replicas",
                "a master whose replicas are gone gets one from a master that has one to spare",
            ),
            Invariant::FailIsCleared => (
                "fail-is-cleared",
                "after the last fault no living node is in FAIL for another one",
            ),
            Invariant::MembershipIsMutual => (
                "membership-is-mutual",
                "after the last fault, if a node knows another one, it is known by it",
            ),
            Invariant::MovedSlotsStayMoved => {
                ("moved-slots-stay-moved", "a slot whose move was confirmed does not go back")
            }
        }
    }

    /// What it is called.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.facts().0
    }

    /// What it says, for a student.
    #[must_use]
    pub const fn sentence(self) -> &'static str {
        self.facts().1
    }

    /// The one of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Invariant> {
        Invariant::ALL.into_iter().find(|invariant| invariant.name() == name)
    }

    /// What kind of promise it is.
    #[must_use]
    pub const fn kind(self) -> InvariantKind {
        if (self as usize) < Invariant::DeadNodesAreDetected as usize {
            InvariantKind::Safety
        } else {
            InvariantKind::Liveness
        }
    }
}

impl Serialize for Invariant {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Invariant {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Invariant, D::Error> {
        let name = String::deserialize(deserializer)?;
        Invariant::named(&name)
            .ok_or_else(|| D::Error::custom(format!("unknown invariant `{name}`")))
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_has_them_in_their_order() {
        for (place, invariant) in Invariant::ALL.into_iter().enumerate() {
            assert_eq!(invariant as usize, place);
            assert_eq!(Invariant::named(invariant.name()), Some(invariant));
        }
    }
}
