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
    const fn name_and_description(self) -> (&'static str, &'static str) {
        match self {
            Invariant::OneVotePerEpoch => (
                "one-vote-per-epoch",
                "a master votes at most once per epoch, even across restarts",
            ),
            Invariant::ElectedByMajority => (
                "elected-by-majority",
                "an election winner has the votes of a majority of the masters that own slots",
            ),
            Invariant::OneWinnerPerEpoch => {
                ("one-winner-per-epoch", "at most one replica wins an election in each epoch")
            }
            Invariant::WinnerIsNewest => (
                "winner-is-newest",
                "a promoted replica has a higher config epoch than every previous owner of its slots",
            ),
            Invariant::OwnEpochsNeverFall => (
                "own-epochs-never-fall",
                "a node's own epochs never decrease, even across restarts",
            ),
            Invariant::KnownEpochsNeverFall => (
                "known-epochs-never-fall",
                "the config epoch that a node records for a peer never decreases",
            ),
            Invariant::OnlyMastersOwnSlots => {
                ("only-masters-own-slots", "in every node's view, slots are owned only by masters")
            }
            Invariant::NewerClaimsWin => (
                "newer-claims-win",
                "a slot changes owner only through a claim with a higher config epoch or an admin command",
            ),
            Invariant::OwnedSlotsStayAssigned => (
                "owned-slots-stay-assigned",
                "a node never unassigns a slot that a live master still owns",
            ),
            Invariant::ReplicasFollowMasters => (
                "replicas-follow-masters",
                "every replica follows a master that owns slots, never another replica",
            ),
            Invariant::FailNeedsAMajority => (
                "fail-needs-a-majority",
                "a node is marked as FAIL only after a majority of masters has reported it",
            ),
            Invariant::MinoritiesStopServing => (
                "minorities-stop-serving",
                "a master that cannot reach a majority of masters stops serving after 1.5 node timeouts",
            ),
            Invariant::RejoiningMastersWait => (
                "rejoining-masters-wait",
                "a master that rejoins the majority waits before it serves clients again",
            ),
            Invariant::ManualFailoversLoseNothing => (
                "manual-failovers-lose-nothing",
                "CLUSTER FAILOVER without FORCE or TAKEOVER loses no acknowledged write",
            ),
            Invariant::StrangersStayOut => (
                "strangers-stay-out",
                "a node adds a peer only through CLUSTER MEET or gossip from a known node",
            ),
            Invariant::ForgottenNodesStayAway => {
                ("forgotten-nodes-stay-away", "a forgotten node is not added back for one minute")
            }
            Invariant::ReplicatedWritesSurvive => (
                "replicated-writes-survive",
                "an acknowledged write that reached all replicas survives as long as one of them does",
            ),
            Invariant::BestReplicaWins => {
                ("best-replica-wins", "the eligible replica with the most data wins the election")
            }
            Invariant::SavedBeforeSaid => (
                "saved-before-said",
                "a node persists its epochs and votes before it sends them to other nodes",
            ),
            Invariant::OneCopyOfEachKey => (
                "one-copy-of-each-key",
                "during a slot migration, no key exists on both the source and the target",
            ),
            Invariant::DeadNodesAreDetected => (
                "dead-nodes-are-detected",
                "every node that can reach a majority of masters eventually marks a dead node as FAIL",
            ),
            Invariant::ShardsGetNewMasters => (
                "shards-get-new-masters",
                "a replica replaces a dead master if a majority of masters can vote",
            ),
            Invariant::NodesComeToAgree => (
                "nodes-come-to-agree",
                "once faults stop, all nodes agree on the owner of every slot",
            ),
            Invariant::ClustersComeBack => (
                "clusters-come-back",
                "once faults stop, every node reports cluster_state:ok if all slots have a live owner",
            ),
            Invariant::OldMastersBecomeReplicas => (
                "old-masters-become-replicas",
                "a master that was replaced during an outage rejoins as a replica",
            ),
            Invariant::EpochsComeToDiffer => (
                "epochs-come-to-differ",
                "once faults stop, no two masters with slots share a config epoch",
            ),
            Invariant::OrphansGetReplicas => (
                "orphans-get-replicas",
                "an orphaned master gets a replica from a master that has one to spare",
            ),
            Invariant::FailIsCleared => {
                ("fail-is-cleared", "once faults stop, no live node remains marked as FAIL")
            }
            Invariant::MembershipIsMutual => {
                ("membership-is-mutual", "once faults stop, if node A knows node B, then B knows A")
            }
            Invariant::MovedSlotsStayMoved => (
                "moved-slots-stay-moved",
                "a confirmed slot migration or failover is never reverted",
            ),
        }
    }

    /// What it is called.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.name_and_description().0
    }

    /// What it says, for a student.
    #[must_use]
    pub const fn description(self) -> &'static str {
        self.name_and_description().1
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
    fn all_is_in_declaration_order() {
        for (index, invariant) in Invariant::ALL.into_iter().enumerate() {
            assert_eq!(invariant as usize, index);
            assert_eq!(Invariant::named(invariant.name()), Some(invariant));
        }
    }
}
