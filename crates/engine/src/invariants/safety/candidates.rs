//! Checks that an automatic failover promotes the replica with the most data (§8.2.4, §8.3).

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_core::{Millis, NodeIx, Time};
use sim_node::{NodeRole, Notice, PromotionBasis};

/// Two cron ticks: one to schedule an election and one to start it.
const CRON_SLACK: Millis = Millis(200);

#[derive(Debug, Clone, Default)]
pub(super) struct CandidateChecks {
    scheduled: PerNode<Option<ScheduledElection>>,
    /// Whether a replica's last election started ahead of a sibling with a higher offset.
    preempted_better_replica: PerNode<bool>,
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
        let RecordPayload::Notice { node, notice } = ctx.record.payload else { return };
        match notice {
            Notice::ElectionScheduled { delay, offset, .. } => {
                self.schedule_election(ctx, node, delay, offset)
            }
            Notice::Election { delay, offset, .. } => self.start_election(ctx, node, delay, offset),
            // The operator has chosen this replica, even if it had scheduled an election before.
            Notice::ManualElection => *self.scheduled.of(node) = None,
            // A full resync replaces the offset with which the election was scheduled.
            Notice::Loaded => {
                if let Some(scheduled) = self.scheduled.of(node) {
                    scheduled.offset = 0;
                }
            }
            Notice::Promoted { old_master, basis: PromotionBasis::Votes { .. }, .. } => {
                self.check_winner(ctx, report, node, old_master)
            }
            _ => {}
        }
    }

    fn schedule_election(
        &mut self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        delay: Millis,
        offset: u64,
    ) {
        let now = ctx.record.at;
        // A replica postpones its election when it learns of a better sibling, up to the cron tick
        // that would start it.
        let since = match self.scheduled.get(node) {
            Some(postponed) if now <= postponed.due + CRON_SLACK.span() => postponed.since,
            _ => now,
        };
        let role = ctx.view(node).role();
        let due = now + delay.span();
        *self.scheduled.of(node) = Some(ScheduledElection { role, since, due, offset });
    }

    fn start_election(&mut self, ctx: &EventContext<'_>, node: NodeNo, delay: Millis, offset: u64) {
        let scheduled = self.scheduled.of(node).take();
        *self.preempted_better_replica.of(node) = match scheduled {
            Some(mut election) if delay > Millis(0) => {
                // A master that is marked as FAIL may still have sent writes during the delay.
                election.offset = offset;
                self.preempts_better_replica(ctx, node, election)
            }
            _ => false,
        };
    }

    /// Checks that the replica that has replaced a failed master was the best candidate.
    fn check_winner(
        &self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        winner: NodeNo,
        old_master: NodeIx,
    ) {
        // A master without slots has no data to lose. The view still shows the old owner, because
        // slot changes are published later.
        let view = ctx.view(winner);
        if !view.marks_failed(old_master) || !view.owns_slots(old_master) {
            return;
        }

        report.checked(Invariant::BestReplicaWins);
        if ctx.state.ownership.lacks_data(winner, old_master, &ctx.state.view) {
            report.add_violation(ViolationKind::WinnerLackedData, ctx.record, vec![winner]);
        } else if self.preempted_better_replica.get(winner) {
            report.add_violation(ViolationKind::BetterReplicaPreempted, ctx.record, vec![winner]);
        }
    }

    /// Returns true if a sibling with a higher offset is still waiting, although the rank delay
    /// should have put it first.
    fn preempts_better_replica(
        &self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        election: ScheduledElection,
    ) -> bool {
        // The lead that a better rank guarantees, despite jitter and cron ticks.
        let timing = ctx.view(node).timing();
        let head_start = timing.rank_delay() - timing.election_jitter() - CRON_SLACK;
        if head_start <= Millis(0) {
            return false;
        }

        for (peer, view) in ctx.state.view.nodes() {
            let Some(rival) = self.scheduled.get(peer) else { continue };
            let is_better_sibling = rival.role == election.role && rival.offset > election.offset;
            let is_waiting = view.is_responsive() && rival.due >= ctx.record.at;
            if !is_better_sibling || !is_waiting {
                continue;
            }
            // A sibling that scheduled its election much later may lose despite its rank.
            if rival.since <= election.since + head_start.span() {
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::MockCluster;
    use sim_core::NodeIx;
    use sim_node::{Epoch, FailEvidence};

    #[test]
    fn winner_has_the_data_and_the_highest_offset() {
        // Node 4 joins node 3 as a replica of master 0, and wins.
        for (has_synced, offset, expected) in [
            (true, 20, None),
            (true, 5, Some("better-replica-waiting")),
            (false, 20, Some("winner-lacked-data")),
        ] {
            let mut mock = MockCluster::new();
            let (old_master, epoch, delay) = (NodeIx(0), Epoch(9), Millis(700));
            let role = Notice::Role { node: NodeIx(4), role: NodeRole::Replica(Some(old_master)) };
            mock.emit(4, [role, Notice::MasterLink { up: has_synced }]);
            mock.emit(4, [Notice::Fail { peer: old_master, evidence: FailEvidence::Inherited }]);
            mock.emit(3, [Notice::ElectionScheduled { delay, rank: 0, offset: 10 }]);
            mock.emit(4, [Notice::ElectionScheduled { delay, rank: 0, offset }]);
            mock.emit(4, [Notice::Election { epoch, rank: 0, delay, offset }]);
            let basis = PromotionBasis::Votes { from: mock.group(&[1, 2]), needed: 2 };
            mock.emit(4, [Notice::Promoted { old_master, epoch, basis }]);
            assert_eq!(mock.violations_of(Invariant::BestReplicaWins), Vec::from_iter(expected));
        }
    }
}
