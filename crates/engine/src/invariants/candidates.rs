//! Replicas that take the place of a dead master: what they have of its data (§8.2.4, §8.3).

use std::collections::BTreeSet;

use crate::invariants::per_node::PerNode;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_node::effect::notice::{AdminCommand, NodeRole, Notice, PromotionBasis};
use sim_store::id::NodeIx;
use sim_store::rules::Timing;
use sim_store::time::{Millis, Span, Time};

/// How much later than it should a replica may begin to wait, and to ask: it looks a tenth of a second apart.
const CRON_SLACK: Millis = Millis(200);

/// A replica that knows less than another one waits longer, in 6.2.3 for a second, of which chance takes half at most
/// (§8.2.4). So of those that begin to wait within this time the better one asks first. None, if nothing is left of it.
fn tie_window(timing: Timing) -> Option<Span> {
    let left = timing.rank_delay() - timing.election_jitter() - CRON_SLACK;
    (left > Millis(0)).then(|| left.span())
}

/// What replicas have.
#[derive(Debug, Default)]
pub(super) struct CandidateChecks {
    /// The replicas that wait to ask for votes.
    waits: PerNode<Option<Wait>>,
    /// When a replica was last told to take over.
    failover_requested: PerNode<Option<Time>>,
    /// How a replica has last asked for votes.
    last_request: PerNode<VoteRequest>,
    /// Which nodes have ever held which for failed.
    failures: BTreeSet<(NodeNo, NodeIx)>,
}

/// A replica that is going to ask for votes.
#[derive(Debug, Clone, Copy)]
struct Wait {
    master: Option<NodeIx>,
    since: Time,
    ends: Time,
    /// How much it knows of its master's stream.
    offset: u64,
}

/// How a replica has asked for votes.
#[derive(Debug, Clone, Copy, Default)]
struct VoteRequest {
    /// An administrator has told it to.
    is_manual: bool,
    /// Another one was about to ask that knows more.
    too_early: bool,
    /// It has not waited at all, although another one had never heard of the failure.
    skipped_delay: bool,
}

impl InvariantCheck for CandidateChecks {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let RecordPayload::Notice { node, notice } = ctx.record.what else { return };
        match notice {
            Notice::Candidate { delay, offset, .. } => self.waits(ctx, node, delay, offset),
            Notice::Fail { about, .. } => {
                self.failures.insert((node, about));
            }
            Notice::Ordered(AdminCommand::FailOver | AdminCommand::ForceFailOver) => {
                *self.failover_requested.of(node) = Some(ctx.record.at);
            }
            Notice::Election { delay, offset, .. } => {
                // That its time is over, the replica notices in a cron (§8.5.1).
                let valid = (ctx.view.node(node).timing().manual_failover() + CRON_SLACK).span();
                let is_recent = |at: Time| ctx.record.at <= at + valid;
                let is_manual =
                    delay <= Millis(0) && self.failover_requested.of(node).is_some_and(is_recent);
                let too_early = !is_manual && self.is_too_early(ctx, node, offset);
                let skipped_delay = delay <= Millis(0) && self.has_uninformed_sibling(ctx, node);
                *self.last_request.of(node) = VoteRequest { is_manual, too_early, skipped_delay };
            }
            Notice::Promoted { over, by: PromotionBasis::Votes { .. }, .. } => {
                self.promoted(ctx, report, node, over);
            }
            _ => {}
        }
    }
}

impl CandidateChecks {
    fn waits(&mut self, ctx: &EventContext<'_>, node: NodeNo, delay: Millis, offset: u64) {
        let at = ctx.record.at;
        let NodeRole::Replica(master) = ctx.view.node(node).role() else { return };
        let slot = self.waits.of(node);
        // A replica that hears of better ones waits on, and has begun before.
        let since = slot.filter(|wait| at <= wait.ends).map_or(at, |wait| wait.since);
        let ends = at + delay.span();
        *slot = Some(Wait { master, since, ends, offset });
    }

    /// Whether another replica of the same master has begun to wait together with this one, knows more, and
    /// is still waiting.
    fn is_too_early(&mut self, ctx: &EventContext<'_>, node: NodeNo, offset: u64) -> bool {
        let Some(own) = self.waits.of(node).take() else { return false };
        let Some(tie_window) = tie_window(ctx.view.node(node).timing()) else { return false };
        let data = ctx.lineage.of(node);
        ctx.view.nodes().any(|(other, node_view)| {
            let knows_more = self.waits.of(other).is_some_and(|wait| {
                wait.master == own.master
                    && wait.ends >= ctx.record.at
                    && wait.since <= own.since + tie_window
                    && wait.offset > offset
            });
            knows_more && node_view.is_responsive() && ctx.lineage.of(other) == data
        })
    }

    /// Whether another replica of the master of a node has never held this master for failed. The node may skip its delay only
    /// when all have said that they do (`best-replica-asks-at-once`): until then it does not know how much data they have.
    fn has_uninformed_sibling(&self, ctx: &EventContext<'_>, node: NodeNo) -> bool {
        let node_view = ctx.view.node(node);
        let NodeRole::Replica(Some(master)) = node_view.role() else { return false };
        node_view.marks_failed(master)
            && ctx.view.nodes().any(|(other, peer_view)| {
                peer_view.is_responsive()
                    && peer_view.role() == node_view.role()
                    && peer_view
                        .name()
                        .is_some_and(|name| node_view.role_of(name) == node_view.role())
                    && !self.failures.contains(&(other, master))
            })
    }

    /// The replica that takes the place of a dead master has data of that master's history, not of another one that
    /// it followed before (§8.3 compares offsets whatever they are of), and as much of it as the others.
    fn promoted(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        winner: NodeNo,
        over: NodeIx,
    ) {
        let Some(old) = ctx.view.named(over) else { return };
        let last_request = *self.last_request.of(winner);
        if last_request.is_manual {
            return;
        }
        report.checked(Invariant::BestReplicaWins);
        let reason = if ctx.lineage.of(winner) != ctx.lineage.of(old) {
            "winner-lacked-data"
        } else if last_request.skipped_delay {
            "election-delay-skipped"
        } else if last_request.too_early {
            "better-replica-waiting"
        } else {
            return;
        };
        report.add_violation(Invariant::BestReplicaWins, reason, ctx.record, vec![winner]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::MockCluster;
    use sim_node::effect::notice::FailEvidence;
    use sim_node::wire::packet::Epoch;

    /// How a replica of a master that has died gets on.
    struct Candidate {
        replica: u32,
        offset: u64,
    }

    /// Two replicas of a master wait for their election. The first one asks and wins.
    fn elect(mock: &mut MockCluster, first: Candidate, second: Candidate, apart: Span) {
        let (rank, delay, epoch) = (0, Millis(700), Epoch(9));
        mock.emit(first.replica, Notice::Candidate { delay, rank, offset: first.offset });
        mock.advance(apart);
        mock.emit(second.replica, Notice::Candidate { delay, rank, offset: second.offset });
        mock.advance(Span(700_000 - apart.0));
        mock.emit(first.replica, Notice::Election { epoch, rank, delay, offset: first.offset });
        let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
        mock.emit(first.replica, Notice::Promoted { over: NodeIx(0), epoch, by });
    }

    /// A replica gets another master and is in sync with it, or is not.
    fn repoint(mock: &mut MockCluster, replica: u32, is_in_sync: bool) {
        let role = NodeRole::Replica(Some(NodeIx(0)));
        let link = |up| Notice::MasterLink { up };
        mock.emit_batch(replica, [link(false), Notice::Role { of: NodeIx(replica), role }]);
        if is_in_sync {
            mock.emit(replica, link(true));
        }
    }

    #[test]
    fn better_replica_requests_votes_first() {
        let reason = "better-replica-waiting";
        for (offsets, apart, expected) in [
            ([100, 100], 50, None),
            ([114, 100], 50, None),
            ([100, 114], 50, Some(reason)),
            ([100, 114], 600, None),
        ] {
            let mut mock = MockCluster::new();
            repoint(&mut mock, 4, true);
            let candidate = |replica, offset| Candidate { replica, offset };
            let (first, second) = (candidate(3, offsets[0]), candidate(4, offsets[1]));
            elect(&mut mock, first, second, Span::millis(apart));
            assert_eq!(
                mock.reasons(Invariant::BestReplicaWins),
                Vec::from_iter(expected),
                "{offsets:?}"
            );
            assert_eq!(mock.count(Invariant::BestReplicaWins), 1);
        }
    }

    #[test]
    fn a_replica_skips_its_delay_only_if_the_others_know_of_the_failure() {
        let reason = "election-delay-skipped";
        for (knows, expected) in [(false, Some(reason)), (true, None)] {
            let mut mock = MockCluster::new();
            repoint(&mut mock, 4, true);
            mock.emit(3, Notice::Role { of: NodeIx(4), role: NodeRole::Replica(Some(NodeIx(0))) });
            let fail = Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited };
            [3, 4][..1 + usize::from(knows)].iter().for_each(|&node| mock.emit(node, fail));
            let (rank, delay, epoch) = (0, Millis(0), Epoch(9));
            mock.emit(3, Notice::Election { epoch, rank, delay, offset: 100 });
            let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
            mock.emit(3, Notice::Promoted { over: NodeIx(0), epoch, by });
            assert_eq!(mock.reasons(Invariant::BestReplicaWins), Vec::from_iter(expected));
        }
    }

    #[test]
    fn winner_must_have_its_masters_data() {
        let reason = "winner-lacked-data";
        for (is_in_sync, expected) in [(true, None), (false, Some(reason))] {
            let mut mock = MockCluster::new();
            repoint(&mut mock, 4, is_in_sync);
            let (first, second) =
                (Candidate { replica: 4, offset: 900 }, Candidate { replica: 3, offset: 100 });
            elect(&mut mock, first, second, Span::ZERO);
            assert_eq!(mock.reasons(Invariant::BestReplicaWins), Vec::from_iter(expected));
        }
    }
}
