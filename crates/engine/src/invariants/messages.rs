//! The kinds of violation that the checks report.
//!
//! Checks, `known.toml` and stored campaigns refer to a kind by its ID, so an ID must never change.
//! Messages can be reworded freely, but must be unique and contain no node names or numbers.

/// The ID and message of each kind of violation, grouped by invariant.
const KINDS: &[(&str, &str)] = &[
    // one-vote-per-epoch
    ("voted-twice", "a master voted twice in one epoch"),
    (
        "vote-lost-in-restart",
        "a master lost its vote in a restart and voted again in the same epoch",
    ),
    // elected-by-majority
    ("won-again-without-request", "a replica won a second time without requesting new votes"),
    ("won-twice-in-epoch", "a replica won twice in one epoch"),
    ("stale-votes-counted", "the winner counted votes from an earlier election"),
    (
        "elected-with-stale-master-set",
        "the winner computed its quorum from an outdated set of masters",
    ),
    ("elected-by-minority", "the winner had votes from fewer than a majority of masters"),
    // one-winner-per-epoch
    ("two-winners", "two replicas won in the same epoch"),
    (
        "winner-voted-for-rival",
        "two replicas won in the same epoch, and the first voted for the second",
    ),
    (
        "two-winners-one-by-minority",
        "two replicas won in the same epoch, one of them without a majority",
    ),
    // winner-is-newest
    ("takeover-not-above-master", "a TAKEOVER chose an epoch no higher than the old master's"),
    (
        "takeover-not-above-owner",
        "a TAKEOVER chose an epoch no higher than that of a newer slot owner",
    ),
    ("winner-not-above-master", "the winner's epoch is no higher than the old master's"),
    (
        "winner-not-above-takeover",
        "the winner's epoch is no higher than that of a master promoted by TAKEOVER",
    ),
    ("winner-not-above-owner", "the winner's epoch is no higher than that of a newer slot owner"),
    // own-epochs-never-fall
    ("current-epoch-decreased", "a node's currentEpoch decreased"),
    ("config-epoch-decreased", "a node's configEpoch decreased"),
    (
        "restarted-with-old-epoch",
        "a master restarted with a lower configEpoch than it had announced",
    ),
    // known-epochs-never-fall
    ("peer-epoch-decreased", "a node accepted a lower configEpoch for a peer"),
    // only-masters-own-slots
    ("replica-given-slots", "slots were assigned to a replica"),
    ("owner-seen-as-replica", "a stale message made a node treat a slot owner as a replica"),
    ("demoted-owner-kept-slots", "a master became a replica but kept its slots"),
    // newer-claims-win
    ("claim-without-higher-epoch", "a slot changed owner without a higher configEpoch"),
    // owned-slots-stay-assigned
    (
        "unassigned-by-stale-message",
        "a stale message made a node treat a master as a replica and unassign its slots",
    ),
    (
        "unassigned-before-new-claim",
        "a node unassigned the slots of a demoted master before the new owner's claim arrived",
    ),
    ("unassigned-while-owned", "a node unassigned slots that their owner still claims"),
    // replicas-follow-masters
    ("master-unknown", "a replica does not know its master"),
    ("follows-replica", "a replica follows another replica"),
    ("follows-empty-master", "a replica follows a master that has lost all its slots"),
    ("follows-own-old-id", "a node became a replica of its own former node ID"),
    ("follows-dead-node", "a replica follows a dead node that owns no slots"),
    ("replication-cycle", "replicas follow each other in a cycle"),
    ("master-seen-in-cycle", "a node sees a master as a replica of its own replica"),
    ("cycle-not-resolved", "a node keeps seeing two nodes as replicas of each other"),
    // fail-needs-a-majority
    (
        "fail-message-without-quorum",
        "a node accepted a FAIL message from a sender that had no quorum",
    ),
    ("replica-reports-counted", "failure reports from replicas counted towards the quorum"),
    (
        "non-owner-reports-counted",
        "failure reports from nodes without slots counted towards the quorum",
    ),
    ("expired-reports-counted", "expired failure reports counted towards the quorum"),
    (
        "fail-before-cluster-size",
        "a node marked a peer as FAIL right after starting, before it had computed the cluster \
         size",
    ),
    (
        "fail-with-stale-master-set",
        "a node computed the failure quorum from an outdated set of masters",
    ),
    (
        "fail-by-minority",
        "a node was marked as FAIL on reports from fewer than a majority of masters",
    ),
    // minorities-stop-serving
    (
        "serves-in-minority",
        "a master keeps serving although it has flagged most masters as failing",
    ),
    (
        "serves-with-stale-master-set",
        "an isolated master keeps serving because it computes its majority from an outdated set \
         of masters",
    ),
    ("isolation-detected-late", "an isolated master did not stop serving in time"),
    // rejoining-masters-wait
    ("served-early-after-start", "a master served clients too soon after starting"),
    ("served-early-after-stall", "a master that had stalled skipped the rejoin delay"),
    ("served-early-after-minority", "a master served clients too soon after leaving a minority"),
    // manual-failovers-lose-nothing
    ("new-master-lacks-writes", "the new master is missing acknowledged writes"),
    // strangers-stay-out
    ("handshake-without-meet", "two nodes completed a handshake without a CLUSTER MEET command"),
    ("foreign-node-gossiped", "a node added a member of another cluster through gossip"),
    // forgotten-nodes-stay-away
    (
        "blacklist-lost-in-restart",
        "a node lost its blacklist in a restart and added a forgotten node back",
    ),
    ("readded-by-gossip", "gossip added a forgotten node back"),
    // replicated-writes-survive
    ("unexplained-loss", "a write was lost for no known reason"),
    ("lost-to-takeover", "a write was lost when a TAKEOVER reclaimed its migrated slot"),
    ("dropped-by-winner", "the elected replica had received a write but no longer has it"),
    (
        "master-restarted-without-write",
        "a master restarted without a replicated write before any replica took over",
    ),
    ("migrated-to-replaced-master", "a key was migrated to a master that was being replaced"),
    ("slot-migrated-without-write", "a slot was migrated without one of its acknowledged writes"),
    (
        "successor-died-unannounced",
        "a replaced master kept accepting writes because its successor died before announcing \
         the failover",
    ),
    ("paused-master-kept-writing", "a master that was replaced while paused kept accepting writes"),
    ("replaced-master-kept-writing", "a master kept accepting writes long after it was replaced"),
    // best-replica-wins
    ("winner-lacked-data", "the winner did not have its master's data"),
    (
        "election-delay-skipped",
        "the winner skipped its election delay before another replica had learned of the failure",
    ),
    ("better-replica-waiting", "a replica with more data was about to request votes"),
    // saved-before-said
    ("config-epoch-sent-unsaved", "a master announced its configEpoch before persisting it"),
    ("vote-request-sent-unsaved", "a replica requested votes before persisting the epoch"),
    ("vote-sent-unsaved", "a master sent its vote before persisting it"),
    // one-copy-of-each-key
    ("key-on-both-masters", "a key exists on both the source and the target"),
    // dead-nodes-are-detected
    ("never-pfail", "a dead node was not flagged as PFAIL"),
    (
        "pfail-with-single-master",
        "a dead node stays in PFAIL because only one master can report it",
    ),
    ("stuck-in-pfail", "a dead node stays in PFAIL and is not marked as FAIL"),
    // shards-get-new-masters
    (
        "replica-data-too-old",
        "the replicas do not start an election because their data counts as too old",
    ),
    ("replicas-unaware-of-failure", "the replicas do not learn that their master has failed"),
    ("election-retry-pending", "a replica is still waiting to retry an earlier election"),
    ("no-election", "no replica requests votes"),
    ("repeated-split-vote", "two replicas split the vote repeatedly"),
    ("no-votes", "a replica requests votes, but too few arrive"),
    ("denied-old-epoch", "votes are denied because the request has an old epoch"),
    ("denied-already-voted", "votes are denied because the masters already voted in this epoch"),
    (
        "denied-master-unknown",
        "votes are denied because the voters do not know the replica's master",
    ),
    ("denied-master-up", "votes are denied because the voters have not marked the master as FAIL"),
    ("denied-just-started", "votes are denied because the voters have just started"),
    ("denied-too-soon", "votes are denied because the masters recently voted for this shard"),
    ("denied-newer-slot-owner", "votes are denied because a slot has an owner with a higher epoch"),
    // nodes-come-to-agree
    ("slots-disowned", "two masters each list the other as the owner of the same slots"),
    (
        "slots-assigned-without-import",
        "nodes disagree about slots that were reassigned without being imported",
    ),
    ("unassigned-on-replicas", "some replicas have no owner for slots that the masters agree on"),
    ("owner-differs-on-replicas", "some replicas disagree with the masters about a slot owner"),
    ("unassigned-on-some-nodes", "slots are assigned on some nodes and unassigned on others"),
    ("owner-differs", "nodes disagree about a slot owner"),
    ("stale-config-epoch", "a node has an outdated configEpoch for a master"),
    ("master-not-recognised", "a node does not see a master as a master"),
    ("replica-seen-as-master", "a node sees a replica as a master"),
    ("replica-master-differs", "nodes disagree about which master a replica follows"),
    // clusters-come-back
    ("down-owner-failing", "a node stays down because it has flagged a slot owner as failing"),
    ("down-slots-unassigned", "a node stays down because slots are unassigned in its view"),
    ("down-without-reason", "a node stays down although its view of the cluster is healthy"),
    // old-masters-become-replicas
    ("stays-empty-master", "a replaced master remains a master without slots"),
    // epochs-come-to-differ
    ("epoch-collision", "two masters have the same configEpoch"),
    // orphans-get-replicas
    ("migration-candidate-dead", "the replica chosen to migrate is dead"),
    (
        "migration-candidate-unaware",
        "the replica chosen to migrate does not know that the orphaned master ever had replicas",
    ),
    ("no-replica-migrates", "no replica migrates to an orphaned master"),
    // fail-is-cleared
    ("live-node-in-pfail", "a reachable node is still flagged as PFAIL"),
    ("live-master-in-fail", "a reachable master is still marked as FAIL"),
    ("live-replica-in-fail", "a reachable replica is still marked as FAIL"),
    // membership-is-mutual
    ("one-sided-membership", "a node knows a peer that does not know it"),
    (
        "addresses-changed-together",
        "nodes changed addresses at the same time and cannot find each other",
    ),
    ("forgotten-node-returned", "a node is back after all others had forgotten it"),
    // moved-slots-stay-moved
    ("slot-reverted-by-takeover", "a TAKEOVER reclaimed a slot that had moved"),
    ("slot-reverted-by-force", "a forced failover reclaimed a migrated slot"),
    (
        "slot-moved-by-replaced-master",
        "a slot migrated by a replaced master is back in its old shard",
    ),
    ("atomic-migration-reverted", "a failover reverted an atomic slot migration"),
    ("slot-reverted-by-failover", "a failover reclaimed a migrated slot"),
    (
        "unimported-slot-reverted",
        "a slot that was reassigned without being imported did not stay with its new owner",
    ),
    ("moved-slot-disowned", "two masters each list the other as the owner of a migrated slot"),
    ("moved-slot-unassigned", "a migrated slot has no owner"),
    ("moved-slot-reverted", "a migrated slot is back with its previous owner"),
    ("moved-slot-elsewhere", "a migrated slot ended up in a third shard"),
    ("accepted-failover-missing", "CLUSTER FAILOVER was accepted, but no failover happened"),
    ("takeover-reverted", "a TAKEOVER was reverted"),
    (
        "failover-reverted-by-epoch-bump",
        "a failover was reverted by an epoch that was bumped without a vote",
    ),
    ("forced-failover-reverted", "a forced failover was reverted"),
    ("failover-reverted", "a manual failover was reverted"),
];

/// Returns the message for a kind of violation, or `None` if the ID is unknown.
#[must_use]
pub fn violation_message(id: &str) -> Option<&'static str> {
    KINDS.iter().find(|(known, _)| *known == id).map(|(_, message)| *message)
}

/// Returns the stable ID for a violation message. An unknown message is its own ID.
#[must_use]
pub fn violation_id(message: &str) -> &str {
    KINDS.iter().find(|(_, known)| *known == message).map_or(message, |(id, _)| id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_messages_are_unique() {
        for &(id, message) in KINDS {
            assert!(id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{id}");
            assert_eq!(violation_message(id), Some(message));
            assert_eq!(violation_id(message), id);
        }
    }
}
