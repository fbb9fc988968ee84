//! Legacy messages, which identified violations before IDs were introduced.
//!
//! Campaign directories saved in format version 1 contain these messages, both in `campaign.json`
//! and in the directory names of findings. The messages are persisted data, so they must not be
//! reworded.

/// Maps violation IDs to their legacy messages. If an ID has two entries, the more recent message
/// comes first.
const MESSAGES: &[(&str, &str)] = &[
    ("voted-twice", "it has voted twice"),
    ("vote-lost-in-restart", "it had forgotten its vote when it was started again"),
    ("won-again-without-request", "it has won again without asking again"),
    ("won-twice-in-epoch", "it has won again in the same epoch"),
    ("stale-votes-counted", "votes of an earlier election were counted"),
    (
        "elected-with-stale-master-set",
        "it counts other masters than there are, and a minority has voted",
    ),
    ("elected-by-minority", "fewer than a majority have voted"),
    ("two-winners", "two winners"),
    ("winner-voted-for-rival", "two winners, and the first one has voted for the second"),
    ("two-winners-one-by-minority", "two winners, and one without a majority"),
    ("takeover-not-above-master", "it was told to take over, and its master had an epoch as great"),
    (
        "takeover-not-above-owner",
        "it was told to take over, and a newer owner had an epoch as great",
    ),
    ("winner-not-above-master", "its master had an epoch that is as great"),
    ("winner-not-above-takeover", "an owner that was told to take over had an epoch as great"),
    ("winner-not-above-owner", "a newer owner had an epoch that is as great"),
    ("current-epoch-decreased", "the greatest epoch that it knows fell"),
    ("config-epoch-decreased", "its configEpoch fell"),
    ("restarted-with-old-epoch", "it was started with an epoch that it had left behind"),
    ("peer-epoch-decreased", "a smaller epoch was believed"),
    ("replica-given-slots", "a replica got slots"),
    ("owner-seen-as-replica", "an owner was taken for the replica that it had been"),
    ("demoted-owner-kept-slots", "an owner became a replica and kept its slots"),
    ("claim-without-higher-epoch", "the epoch of the new owner is not greater"),
    ("unassigned-by-stale-message", "their owner was taken for the replica that it had been"),
    ("unassigned-before-new-claim", "their owner gave them up before its successor was heard"),
    ("unassigned-while-owned", "their owner has not given them up"),
    ("master-unknown", "it does not know its master"),
    ("follows-replica", "it follows a replica"),
    ("follows-empty-master", "it follows a master that has lost its slots"),
    ("follows-own-old-id", "it has begun to follow a node that does not exist any more"),
    ("follows-dead-node", "it follows a dead node that owns nothing"),
    ("replication-cycle", "replicas follow each other in a circle"),
    ("master-seen-in-cycle", "a master is taken for a replica of its own replica"),
    ("cycle-not-resolved", "it does not learn which of two nodes is the master"),
    ("fail-message-without-quorum", "by the word of a node that had not counted"),
    ("replica-reports-counted", "replicas were counted"),
    ("non-owner-reports-counted", "others than masters with slots were counted"),
    ("expired-reports-counted", "reports were counted that were too old"),
    ("fail-before-cluster-size", "it had not counted the masters since its start"),
    (
        "fail-with-stale-master-set",
        "it counts other masters than there are, and a minority has reported it",
    ),
    ("fail-by-minority", "fewer than a majority were counted"),
    ("serves-in-minority", "it serves although it does not reach a majority"),
    (
        "serves-with-stale-master-set",
        "it reaches a majority only of the masters that it counts itself",
    ),
    ("isolation-detected-late", "it has not noticed in time that it is cut off"),
    ("served-early-after-start", "right after its start"),
    ("served-early-after-stall", "it was stopped while it should have waited"),
    ("served-early-after-minority", "too early after it was in a minority"),
    ("new-master-lacks-writes", "the new master lacks acknowledged writes"),
    ("handshake-without-meet", "they met although no node was told to"),
    ("handshake-without-meet", "they met although nobody had told them to"),
    ("foreign-node-gossiped", "it was told of a node of another cluster"),
    ("blacklist-lost-in-restart", "its restart had made it forget that, too"),
    ("readded-by-gossip", "others brought it back"),
    ("unexplained-loss", "nothing is known that took it"),
    ("lost-to-takeover", "a takeover has taken its slot back"),
    ("dropped-by-winner", "the replica that was elected had got it, and has it no more"),
    ("dropped-by-winner", "who was elected had got it, and has it no more"),
    ("master-restarted-without-write", "a master came back without it before a replica took over"),
    ("master-restarted-without-write", "a master came back without it before anybody took over"),
    ("migrated-to-replaced-master", "its key was moved to a master that was being replaced"),
    ("slot-migrated-without-write", "its slot was moved without it"),
    (
        "successor-died-unannounced",
        "a master goes on because its successor has died before it was heard",
    ),
    ("paused-master-kept-writing", "a master goes on that has stood still while it was replaced"),
    ("replaced-master-kept-writing", "a master goes on long after it was replaced"),
    ("winner-lacked-data", "it did not have the data of its master"),
    (
        "election-delay-skipped",
        "it has skipped its delay, although another replica had not heard of the failure",
    ),
    ("better-replica-waiting", "another replica that had more was about to ask"),
    ("config-epoch-sent-unsaved", "its configEpoch was heard of before it was on the disk"),
    ("vote-request-sent-unsaved", "it had asked for votes before the epoch was on the disk"),
    ("vote-sent-unsaved", "its vote arrived before it was on the disk"),
    ("key-on-both-masters", "both masters have a key"),
    ("never-pfail", "no node suspects it"),
    ("never-pfail", "nobody suspects it"),
    ("pfail-with-single-master", "there is only one master to suspect it"),
    ("stuck-in-pfail", "it is suspected and no more"),
    ("replica-data-too-old", "its replicas take their data for too old"),
    ("replicas-unaware-of-failure", "its replicas do not learn that it has failed"),
    ("election-retry-pending", "its replica may not ask again so soon"),
    ("no-election", "no replica asks for votes"),
    ("repeated-split-vote", "two replicas ask at the same moment again and again"),
    ("no-votes", "votes do not come"),
    ("denied-old-epoch", "votes are refused: the epoch is old"),
    ("denied-already-voted", "votes are refused: another replica has them"),
    ("denied-already-voted", "votes are refused: somebody else has them"),
    ("denied-master-unknown", "votes are refused: whose replica asks is not known"),
    ("denied-master-up", "votes are refused: the failure is not known"),
    ("denied-just-started", "votes are refused: the voters have just been started"),
    ("denied-too-soon", "votes are refused: another replica has just had them"),
    ("denied-newer-slot-owner", "votes are refused: a slot has a newer owner"),
    ("slots-disowned", "each of two masters takes slots for those of the other"),
    ("slots-assigned-without-import", "slots were given away that no node had imported"),
    ("slots-assigned-without-import", "slots were given away that nobody had imported"),
    ("unassigned-on-replicas", "slots have no owner for replicas alone"),
    ("unassigned-on-replicas", "slots are nobody's for replicas alone"),
    ("owner-differs-on-replicas", "replicas alone have another owner of slots"),
    ("unassigned-on-some-nodes", "slots have no owner for some nodes"),
    ("unassigned-on-some-nodes", "slots are nobody's for some"),
    ("owner-differs", "another owner of slots"),
    ("stale-config-epoch", "an old epoch of a master"),
    ("master-not-recognised", "a master is none for others"),
    ("replica-seen-as-master", "a replica is a master for others"),
    ("replica-master-differs", "a replica has another master for others"),
    ("down-owner-failing", "an owner of slots fails for it"),
    ("down-slots-unassigned", "slots have no owner for it"),
    ("down-slots-unassigned", "slots are nobody's for it"),
    ("down-without-reason", "it knows of no reason"),
    ("stays-empty-master", "it stays a master without slots"),
    ("epoch-collision", "two masters have one"),
    ("migration-candidate-dead", "it is a dead replica's turn to go"),
    (
        "migration-candidate-unaware",
        "it is the turn of a replica that does not know that it had any",
    ),
    ("no-replica-migrates", "no replica goes to it"),
    ("no-replica-migrates", "nobody goes to it"),
    ("live-node-in-pfail", "a node that answers is in PFAIL"),
    ("live-master-in-fail", "a master that answers is in FAIL"),
    ("live-replica-in-fail", "a replica that answers is in FAIL"),
    ("one-sided-membership", "a node does not know one that knows it"),
    (
        "addresses-changed-together",
        "nodes have moved at the same time, and no third node connects them",
    ),
    ("forgotten-node-returned", "a node that all have forgotten is back"),
    ("slot-reverted-by-takeover", "a takeover has taken a moved slot back"),
    ("slot-reverted-by-force", "a forced failover has taken a moved slot back"),
    ("slot-moved-by-replaced-master", "a slot is back that a replaced master has given away"),
    ("atomic-migration-reverted", "a failover has undone an atomic migration"),
    ("slot-reverted-by-failover", "a failover has taken a moved slot back"),
    ("unimported-slot-reverted", "a slot that was given away without an import is back"),
    ("moved-slot-disowned", "each of two masters takes a moved slot for that of the other"),
    ("moved-slot-unassigned", "a slot that was moved has no owner"),
    ("moved-slot-unassigned", "a slot that was moved is nobody's"),
    ("moved-slot-reverted", "a slot that was moved is back"),
    ("moved-slot-elsewhere", "a slot that was moved is elsewhere"),
    ("accepted-failover-missing", "a failover that was confirmed does not come"),
    ("takeover-reverted", "a takeover is undone"),
    (
        "failover-reverted-by-epoch-bump",
        "a failover is undone by a newer epoch for which no master has voted",
    ),
    ("forced-failover-reverted", "a forced failover is undone"),
    ("failover-reverted", "a failover is undone"),
];

/// The IDs and messages of the kinds of violation that only earlier checkers reported.
#[rustfmt::skip]
const RETIRED_MESSAGES: &[(&str, &str)] = &[
    ("two-winners-one-by-minority", "two replicas won in the same epoch, one of them without a majority"),
    ("winner-not-above-takeover", "the winner's epoch is no higher than that of a master promoted by TAKEOVER"),
    ("master-unknown", "a replica does not know its master"),
    ("follows-empty-master", "a replica follows a master that has lost all its slots"),
    ("follows-own-old-id", "a node became a replica of its own former node ID"),
    ("replication-cycle", "replicas follow each other in a cycle"),
    ("master-seen-in-cycle", "a node sees a master as a replica of its own replica"),
    ("cycle-not-resolved", "a node keeps seeing two nodes as replicas of each other"),
    ("fail-message-without-quorum", "a node accepted a FAIL message from a sender that had no quorum"),
    ("serves-with-stale-master-set", "an isolated master keeps serving because it computes its majority from an outdated \
            set of masters"),
    ("isolation-detected-late", "an isolated master did not stop serving in time"),
    ("served-early-after-stall", "a master that had stalled skipped the rejoin delay"),
    ("foreign-node-gossiped", "a node added a member of another cluster through gossip"),
    ("lost-to-takeover", "a write was lost when a TAKEOVER reclaimed its migrated slot"),
    ("migrated-to-replaced-master", "a key was migrated to a master that was being replaced"),
    ("slot-migrated-without-write", "a slot was migrated without one of its acknowledged writes"),
    ("successor-died-unannounced", "a replaced master kept accepting writes because its successor died before \
            announcing the failover"),
    ("paused-master-kept-writing", "a master that was replaced while paused kept accepting writes"),
    ("election-delay-skipped", "the winner skipped its election delay before another replica had learned of the \
            failure"),
    ("pfail-with-single-master", "a dead node stays in PFAIL because only one master can report it"),
    ("replica-data-too-old", "the replicas do not start an election because their data counts as too old"),
    ("replicas-unaware-of-failure", "the replicas do not learn that their master has failed"),
    ("election-retry-pending", "a replica is still waiting to retry an earlier election"),
    ("no-election", "no replica requests votes"),
    ("repeated-split-vote", "two replicas split the vote repeatedly"),
    ("no-votes", "a replica requests votes, but too few arrive"),
    ("denied-old-epoch", "votes are denied because the request has an old epoch"),
    ("denied-already-voted", "votes are denied because the masters already voted in this epoch"),
    ("denied-master-unknown", "votes are denied because the voters do not know the replica's master"),
    ("denied-master-up", "votes are denied because the voters have not marked the master as FAIL"),
    ("denied-just-started", "votes are denied because the voters have just started"),
    ("denied-too-soon", "votes are denied because the masters recently voted for this shard"),
    ("denied-newer-slot-owner", "votes are denied because a slot has an owner with a higher epoch"),
    ("slots-assigned-without-import", "nodes disagree about slots that were reassigned without being imported"),
    ("unassigned-on-replicas", "some replicas have no owner for slots that the masters agree on"),
    ("owner-differs-on-replicas", "some replicas disagree with the masters about a slot owner"),
    ("stale-config-epoch", "a node has an outdated configEpoch for a master"),
    ("master-not-recognised", "a node does not see a master as a master"),
    ("replica-seen-as-master", "a node sees a replica as a master"),
    ("replica-master-differs", "nodes disagree about which master a replica follows"),
    ("migration-candidate-dead", "the replica chosen to migrate is dead"),
    ("migration-candidate-unaware", "the replica chosen to migrate does not know that the orphaned master ever had \
            replicas"),
    ("live-master-in-fail", "a reachable master is still marked as FAIL"),
    ("live-replica-in-fail", "a reachable replica is still marked as FAIL"),
    ("addresses-changed-together", "nodes changed addresses at the same time and cannot find each other"),
    ("forgotten-node-returned", "a node is back after all others had forgotten it"),
    ("slot-reverted-by-takeover", "a TAKEOVER reclaimed a slot that had moved"),
    ("slot-reverted-by-force", "a forced failover reclaimed a migrated slot"),
    ("slot-moved-by-replaced-master", "a slot migrated by a replaced master is back in its old shard"),
    ("atomic-migration-reverted", "a failover reverted an atomic slot migration"),
    ("slot-reverted-by-failover", "a failover reclaimed a migrated slot"),
    ("unimported-slot-reverted", "a slot that was reassigned without being imported did not stay with its new owner"),
    ("moved-slot-disowned", "two masters each list the other as the owner of a migrated slot"),
    ("moved-slot-elsewhere", "a migrated slot ended up in a third shard"),
    ("takeover-reverted", "a TAKEOVER was reverted"),
    ("failover-reverted-by-epoch-bump", "a failover was reverted by an epoch that was bumped without a vote"),
    ("forced-failover-reverted", "a forced failover was reverted"),
];

/// Returns the message for a retired kind of violation.
pub(crate) fn message(id: &str) -> Option<&'static str> {
    RETIRED_MESSAGES.iter().find(|(retired, _)| *retired == id).map(|(_, message)| *message)
}

/// Returns the ID for the message of a retired kind of violation. Any other text is its own ID.
pub(crate) fn id_of(message: &str) -> &str {
    match RETIRED_MESSAGES.iter().find(|(_, retired)| *retired == message) {
        Some((id, _)) => id,
        None => message,
    }
}

/// Returns the violation ID that corresponds to a legacy message.
pub(crate) fn id(message: &str) -> Option<&'static str> {
    MESSAGES.iter().find(|(_, former)| *former == message).map(|(id, _)| *id)
}

/// Returns the legacy messages for a violation, most recent first.
pub(crate) fn messages(id: &str) -> impl Iterator<Item = &'static str> {
    MESSAGES.iter().filter(move |(known, _)| *known == id).map(|(_, message)| *message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Signature;
    use sim_engine::ViolationKind;

    #[test]
    fn former_messages_parse_as_current_signatures() {
        for &(id, former) in MESSAGES {
            let signature = Signature::parse(&format!("nodes-come-to-agree: {former}")).unwrap();
            assert_eq!(signature.id(), id);
            let current = ViolationKind::from_id(id).map(ViolationKind::message);
            assert_eq!(Some(signature.message()), current.or(message(id)));
        }
    }
}
