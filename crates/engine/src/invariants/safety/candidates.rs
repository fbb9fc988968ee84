//! Checks that an automatic failover promotes the replica with the most data (§8.2.4, §8.3).

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_node::effect::notice::{NodeRole, Notice, PromotionBasis};
use sim_store::time::{Millis, Time};

/// Two cron ticks: one to schedule an election and one to start it.
const CRON_SLACK: Millis = Millis(200);

#[derive(Debug, Default)]
pub(super) struct CandidateChecks {
    scheduled: PerNode<Option<ScheduledElection>>,
    /// Whether a replica's last election started ahead of a sibling with a higher offset.
    overtook: PerNode<bool>,
}

#[derive(Debug, Clone, Copy)]
struct ScheduledElection {
    role: NodeRole,
    since: Time,
    due: Time,
    offset: u64,
}

impl CandidateChecks {
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let RecordPayload::Notice { node, notice } = ctx.record.what else { return };
        let at = ctx.record.at;
        match notice {
            Notice::Candidate { delay, offset, .. } => {
                // A replica postpones its election when it learns of a better sibling.
                let since =
                    self.scheduled.get(node).filter(|it| at <= it.due).map_or(at, |it| it.since);
                let (role, due) = (ctx.view(node).role(), at + delay.span());
                *self.scheduled.of(node) = Some(ScheduledElection { role, since, due, offset });
            }
            Notice::Election { delay, offset, .. } => {
                let own = self.scheduled.of(node).take().filter(|_| delay > Millis(0));
                // A master that is marked as FAIL may still have sent writes during the delay.
                let own = own.map(|own| ScheduledElection { offset, ..own });
                *self.overtook.of(node) =
                    own.is_some_and(|own| self.preempts_better_replica(ctx, node, own));
            }
            // A full resync replaces the offset with which the election was scheduled.
            Notice::Loaded => {
                if let Some(scheduled) = self.scheduled.of(node) {
                    scheduled.offset = 0;
                }
            }
            // A master without slots has no data to lose. The view still shows the old owner,
            // because slot changes are published later.
            Notice::Promoted { over, by: PromotionBasis::Votes { .. }, .. }
                if ctx.view(node).marks_failed(over) && ctx.view(node).owns_slots(over) =>
            {
                report.checked(Invariant::BestReplicaWins);
                if ctx.state.ownership.lacks_data(node, over, &ctx.state.view) {
                    report.add_violation(ViolationKind::WinnerLackedData, ctx.record, vec![node]);
                } else if self.overtook.get(node) {
                    report.add_violation(
                        ViolationKind::BetterReplicaWaiting,
                        ctx.record,
                        vec![node],
                    );
                }
            }
            _ => {}
        }
    }

    /// Returns true if a sibling with a higher offset is still waiting, although the rank delay
    /// should have put it first.
    fn preempts_better_replica(
        &self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        own: ScheduledElection,
    ) -> bool {
        let timing = ctx.view(node).timing();
        let head_start = timing.rank_delay() - timing.election_jitter() - CRON_SLACK;
        let mut others = ctx.state.view.nodes().filter(|(_, view)| view.is_responsive());
        head_start > Millis(0)
            && others.any(|(other, _)| {
                self.scheduled.get(other).is_some_and(|it| {
                    it.role == own.role
                        && it.offset > own.offset
                        && it.due >= ctx.record.at
                        && it.since <= own.since + head_start.span()
                })
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::MockCluster;
    use sim_node::effect::notice::FailEvidence;
    use sim_node::wire::packet::Epoch;
    use sim_store::id::NodeIx;

    #[test]
    fn winner_has_the_data_and_the_highest_offset() {
        // Node 4 joins node 3 as a replica of master 0, and wins.
        for (has_synced, offset, expected) in [
            (true, 20, None),
            (true, 5, Some("better-replica-waiting")),
            (false, 20, Some("winner-lacked-data")),
        ] {
            let mut mock = MockCluster::new();
            let (over, epoch, delay) = (NodeIx(0), Epoch(9), Millis(700));
            let role = Notice::Role { of: NodeIx(4), role: NodeRole::Replica(Some(over)) };
            mock.emit(4, [role, Notice::MasterLink { up: has_synced }]);
            mock.emit(4, [Notice::Fail { about: over, by: FailEvidence::Inherited }]);
            mock.emit(3, [Notice::Candidate { delay, rank: 0, offset: 10 }]);
            mock.emit(4, [Notice::Candidate { delay, rank: 0, offset }]);
            mock.emit(4, [Notice::Election { epoch, rank: 0, delay, offset }]);
            let by = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
            mock.emit(4, [Notice::Promoted { over, epoch, by }]);
            assert_eq!(mock.violations_of(Invariant::BestReplicaWins), Vec::from_iter(expected));
        }
    }
}
