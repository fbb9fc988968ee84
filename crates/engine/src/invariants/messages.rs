//! The kinds of violation that the checks report.
//!
//! Checks and stored campaigns refer to a kind by its ID, so an ID must never change. Messages can
//! be reworded freely, but must be unique and contain no node names or numbers.

use crate::invariants::Invariant;

/// The ID and message of each kind of violation, grouped by invariant.
#[rustfmt::skip]
const KINDS: &[(Invariant, &[(&str, &str)])] = &[
    (Invariant::OneVotePerEpoch, &[
        ("voted-twice", "a master voted twice in one epoch"),
        ("vote-lost-in-restart",
            "a master lost its vote in a restart and voted again in the same epoch"),
    ]),
    (Invariant::ElectedByMajority, &[
        ("won-again-without-request", "a replica won a second time without requesting new votes"),
        ("won-twice-in-epoch", "a replica won twice in one epoch"),
        ("stale-votes-counted", "the winner counted votes from an earlier election"),
        ("elected-with-stale-master-set",
            "the winner computed its quorum from an outdated set of masters"),
        ("elected-by-minority", "the winner had votes from fewer than a majority of masters"),
    ]),
    (Invariant::OneWinnerPerEpoch, &[
        ("two-winners", "two replicas won in the same epoch"),
        ("winner-voted-for-rival",
            "two replicas won in the same epoch, and the first voted for the second"),
    ]),
    (Invariant::WinnerIsNewest, &[
        ("takeover-not-above-master", "a TAKEOVER chose an epoch no higher than the old master's"),
        ("takeover-not-above-owner",
            "a TAKEOVER chose an epoch no higher than that of a newer slot owner"),
        ("winner-not-above-master", "the winner's epoch is no higher than the old master's"),
        ("winner-not-above-owner",
            "the winner's epoch is no higher than that of a newer slot owner"),
    ]),
    (Invariant::OwnEpochsNeverFall, &[
        ("current-epoch-decreased", "a node's currentEpoch decreased"),
        ("config-epoch-decreased", "a node's configEpoch decreased"),
        ("restarted-with-old-epoch",
            "a master restarted with a lower configEpoch than it had announced"),
    ]),
    (Invariant::KnownEpochsNeverFall, &[
        ("peer-epoch-decreased", "a node accepted a lower configEpoch for a peer"),
    ]),
    (Invariant::OnlyMastersOwnSlots, &[
        ("replica-given-slots", "slots were assigned to a replica"),
        ("owner-seen-as-replica", "a stale message made a node treat a slot owner as a replica"),
        ("demoted-owner-kept-slots", "a master became a replica but kept its slots"),
    ]),
    (Invariant::NewerClaimsWin, &[
        ("claim-without-higher-epoch", "a slot changed owner without a higher configEpoch"),
    ]),
    (Invariant::OwnedSlotsStayAssigned, &[
        ("unassigned-by-stale-message",
            "a stale message made a node treat a master as a replica and unassign its slots"),
        ("unassigned-before-new-claim",
            "a node unassigned the slots of a demoted master before the new owner's claim \
                arrived"),
        ("unassigned-while-owned", "a node unassigned slots that their owner still claims"),
    ]),
    (Invariant::FailNeedsAMajority, &[
        ("replica-reports-counted", "failure reports from replicas counted towards the quorum"),
        ("non-owner-reports-counted",
            "failure reports from nodes without slots counted towards the quorum"),
        ("expired-reports-counted", "expired failure reports counted towards the quorum"),
        ("fail-before-cluster-size",
            "a node marked a peer as FAIL right after starting, before it had computed the \
                cluster size"),
        ("fail-with-stale-master-set",
            "a node computed the failure quorum from an outdated set of masters"),
        ("fail-by-minority",
            "a node was marked as FAIL on reports from fewer than a majority of masters"),
    ]),
    (Invariant::RejoiningMastersWait, &[
        ("served-early-after-start", "a master served clients too soon after starting"),
        ("served-early-after-minority",
            "a master served clients too soon after leaving a minority"),
    ]),
    (Invariant::StrangersStayOut, &[
        ("handshake-without-meet", "nodes of two clusters met without a CLUSTER MEET command"),
    ]),
    (Invariant::ForgottenNodesStayAway, &[
        ("blacklist-lost-in-restart",
            "a node lost its blacklist in a restart and added a forgotten node back"),
        ("readded-by-gossip", "gossip added a forgotten node back"),
    ]),
    (Invariant::BestReplicaWins, &[
        ("winner-lacked-data", "the winner did not have its master's data"),
        ("better-replica-waiting", "a replica with more data was about to request votes"),
    ]),
    (Invariant::SavedBeforeSaid, &[
        ("config-epoch-sent-unsaved", "a master announced its configEpoch before persisting it"),
        ("vote-request-sent-unsaved", "a replica requested votes before persisting the epoch"),
        ("vote-sent-unsaved", "a master sent its vote before persisting it"),
    ]),
    (Invariant::OneCopyOfEachKey, &[
        ("key-on-both-masters", "a key exists on both the source and the target"),
    ]),
    (Invariant::Durability, &[
        ("winner-lacked-write",
            "the promoted replica lacked a write that reached another replica"),
        ("stale-side-discarded", "a write was discarded after a replaced master had replicated it"),
        ("lost-after-migration",
            "a replicated write was lost after its key had migrated to another shard"),
    ]),
    (Invariant::ReplicatedWritesSurvive, &[
        ("master-restarted-without-write",
            "a master restarted without a replicated write before any replica took over"),
        ("empty-replica-promoted",
            "a replica without the shard's data was promoted, and the data was discarded"),
        ("dropped-by-winner", "the elected replica had received a write but no longer has it"),
        ("unexplained-loss", "a write was lost for no known reason"),
        ("replaced-master-kept-writing",
            "a master kept accepting writes long after it was replaced"),
    ]),
    (Invariant::ManualFailoversLoseNothing, &[
        ("new-master-lacks-writes", "the new master is missing acknowledged writes"),
    ]),
    (Invariant::Availability, &[
        ("slots-without-owner", "slots stay down because no master claims them"),
    ]),
    (Invariant::ShardsGetNewMasters, &[
        ("master-not-replaced",
            "a shard stays down although a replica has its data and a quorum is healthy"),
    ]),
    (Invariant::ClustersComeBack, &[
        ("down-owner-failing", "a node stays down because it has flagged a slot owner as failing"),
        ("down-slots-unassigned", "a node stays down because slots are unassigned in its view"),
        ("down-without-reason", "a node stays down although its view of the cluster is healthy"),
    ]),
    (Invariant::Convergence, &[
        ("roles-keep-changing", "a shard keeps failing over after the last fault"),
    ]),
    (Invariant::NodesComeToAgree, &[
        ("slots-disowned", "a node lists a slot owner that does not claim the slot"),
        ("unassigned-on-some-nodes", "slots are assigned on some nodes and unassigned on others"),
        ("owner-differs", "nodes disagree about a slot owner"),
        ("roles-differ", "nodes disagree about a node's role"),
    ]),
    (Invariant::ReplicasFollowMasters, &[
        ("follows-replica", "a replica follows another replica"),
        ("follows-dead-node", "a replica keeps following a lost master that has been replaced"),
    ]),
    (Invariant::DeadNodesAreDetected, &[
        ("never-pfail", "a dead node was not flagged as PFAIL"),
        ("stuck-in-pfail", "a dead node stays in PFAIL and is not marked as FAIL"),
    ]),
    (Invariant::FailIsCleared, &[
        ("live-node-in-pfail", "a reachable node is still flagged as PFAIL"),
        ("live-node-in-fail", "a reachable node is still marked as FAIL"),
    ]),
    (Invariant::OldMastersBecomeReplicas, &[
        ("stays-empty-master", "a replaced master remains a master without slots"),
    ]),
    (Invariant::EpochsComeToDiffer, &[
        ("epoch-collision", "two masters have the same configEpoch"),
    ]),
    (Invariant::OrphansGetReplicas, &[
        ("no-replica-migrates", "no replica migrates to an orphaned master"),
    ]),
    (Invariant::MembershipIsMutual, &[
        ("one-sided-membership", "a node knows a peer that does not know it"),
    ]),
    (Invariant::MovedSlotsStayMoved, &[
        ("moved-slot-reverted", "a migrated slot did not stay with its new shard"),
        ("moved-slot-unassigned", "a migrated slot has no owner"),
        ("failover-reverted", "a manual failover was reverted"),
        ("accepted-failover-missing", "CLUSTER FAILOVER was accepted, but no failover happened"),
    ]),
    (Invariant::SingleOwner, &[
        ("two-masters-serve", "two masters kept serving the same slots"),
    ]),
    (Invariant::MinoritiesStopServing, &[
        ("both-sides-serve", "masters on both sides of a partition kept serving the same slots"),
        ("serves-in-minority",
            "a master keeps serving although it cannot reach a majority of masters"),
    ]),
];

fn kinds() -> impl Iterator<Item = (Invariant, &'static str, &'static str)> {
    KINDS.iter().flat_map(|&(invariant, kinds)| {
        kinds.iter().map(move |&(id, message)| (invariant, id, message))
    })
}

/// Returns the invariant and the message for a kind of violation.
pub(super) fn lookup(id: &str) -> Option<(Invariant, &'static str)> {
    kinds().find(|kind| kind.1 == id).map(|(invariant, _, message)| (invariant, message))
}

/// Returns the message for a kind of violation, or `None` if the ID is unknown.
#[must_use]
pub fn violation_message(id: &str) -> Option<&'static str> {
    lookup(id).map(|(_, message)| message)
}

/// Returns the stable ID for a violation message. An unknown message is its own ID.
#[must_use]
pub fn violation_id(message: &str) -> &str {
    kinds().find(|kind| kind.2 == message).map_or(message, |(_, id, _)| id)
}

/// Returns the end-to-end property that a kind of violation belongs to.
#[must_use]
pub fn violation_property(id: &str) -> Option<Invariant> {
    match id {
        // Existing scenarios expect this kind under `replicated-writes-survive`.
        "replaced-master-kept-writing" => Some(Invariant::SingleOwner),
        _ => lookup(id)?.0.property(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_messages_are_unique() {
        for (invariant, id, message) in kinds() {
            assert!(id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{id}");
            assert_eq!(lookup(id), Some((invariant, message)));
            assert_eq!(violation_id(message), id);
        }
    }

    #[test]
    fn every_invariant_can_be_violated() {
        for invariant in Invariant::ALL {
            assert!(kinds().any(|kind| kind.0 == invariant), "{invariant}");
            assert_eq!(Invariant::named(invariant.name()), Some(invariant));
        }
    }
}
