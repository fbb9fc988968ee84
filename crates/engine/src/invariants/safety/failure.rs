//! Checks the quorum behind each FAIL flag, and the delays before a master serves (§6.3, §6.6).

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::safety::reports::ReportHistory;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use sim_core::{NodeIx, Rule, Span, Time, majority};
use sim_node::{Coverage, FailEvidence, NodeRole, Notice};

/// The time for a report to travel, plus the second to which Valkey rounds its timestamp.
const REPORT_SLACK: Span = Span::millis(1_500);

#[derive(Debug, Clone, Default)]
pub(super) struct FailureChecks {
    reports: ReportHistory,
    nodes: PerNode<ServingDelays>,
    has_address_changed: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct ServingDelays {
    /// The start of the process, unless it is part of a formed cluster.
    started: Option<Time>,
    /// The time at which the node stopped serving because it was in a minority.
    entered_minority: Option<Time>,
    /// The time at which the state became `ok`. Cleared at the end of each batch of notices.
    resumed: Option<Time>,
}

struct ReportCounts {
    from_owners: usize,
    /// The number of reports that come from slot owners and have not expired.
    valid: usize,
}

impl FailureChecks {
    /// Checks each FAIL flag for a quorum, and each master for the delay before it serves again.
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        self.reports.record(ctx);

        let at = ctx.record.at;
        match ctx.record.payload {
            RecordPayload::Started { node, .. } => {
                *self.nodes.of(node) =
                    ServingDelays { started: Some(at), ..ServingDelays::default() };
            }
            RecordPayload::Fault(Fault::Move(..)) => self.has_address_changed = true,
            RecordPayload::Notice { node, notice } => match notice {
                Notice::State { ok: false, reason: Coverage::Minority { .. } } => {
                    self.nodes.of(node).entered_minority = Some(at);
                }
                // A formed cluster is already serving when the run begins.
                Notice::State { ok: true, .. } if at == Time::ZERO => {
                    self.nodes.of(node).started = None
                }
                Notice::State { ok, .. } => self.nodes.of(node).resumed = ok.then_some(at),
                // The node was still a replica when it resumed, and replicas do not wait (§6.6.6).
                Notice::Promoted { .. } => self.nodes.of(node).resumed = None,
                // This ends a batch of notices, so the node's role is up to date.
                Notice::EndOfBatch => self.check_delays(ctx, report, node),
                Notice::Fail { peer, evidence: FailEvidence::Majority { reporters, needed } } => {
                    self.check_quorum(ctx, report, node, peer, ctx.ids.group(reporters), needed);
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Checks that a majority of the slot owners has recently flagged `peer` (§6.3, §6.4).
    /// `applied_quorum` is the quorum that `node` itself applied.
    fn check_quorum(
        &self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        peer: NodeIx,
        reporters: &[NodeIx],
        applied_quorum: u32,
    ) {
        // Some versions need no quorum if another ID replies at the peer's address.
        let view = ctx.view(node);
        let may_be_replaced = self.has_address_changed || ctx.state.view.named(peer).is_none();
        if may_be_replaced && view.settings().version.has(Rule::MarkNoaddrAsFail) {
            return;
        }

        report.checked(Invariant::FailRequiresQuorum);
        let counts = self.count_reports(ctx, node, peer, reporters);
        let quorum = ctx.quorum(node);
        if counts.valid >= quorum {
            return;
        }

        // Find the mistake that made the node see a quorum.
        let kind = if counts.from_owners >= quorum {
            ViolationKind::ExpiredReportsCounted
        } else if reporters.len() >= quorum && includes_replica(ctx, node, reporters) {
            ViolationKind::ReplicaReportsCounted
        } else if reporters.len() >= quorum {
            ViolationKind::NonOwnerReportsCounted
        } else if self.is_starting(ctx, node) && applied_quorum == 1 && view.voters().len() > 1 {
            // The cluster size is zero until it is first computed, which makes the quorum one.
            ViolationKind::FailBeforeClusterSizeKnown
        } else if counts.valid >= majority(view.voters().len()) {
            ViolationKind::FailWithStaleMasterSet
        } else {
            ViolationKind::FailByMinority
        };
        report.add_violation(kind, ctx.record, ctx.node_and_peer(node, peer));
    }

    /// Counts the failure reports that `node` has received about `peer`.
    fn count_reports(
        &self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        peer: NodeIx,
        reporters: &[NodeIx],
    ) -> ReportCounts {
        let validity = ctx.view(node).timing().report_validity().span() + REPORT_SLACK;
        let valid_since = Time(ctx.record.at.0.saturating_sub(validity.0));

        let mut counts = ReportCounts { from_owners: 0, valid: 0 };
        for &reporter in reporters {
            if !self.reports.is_from_owner(ctx, node, reporter, valid_since) {
                continue;
            }
            counts.from_owners += 1;
            if self.reports.is_fresh(ctx, node, reporter, peer, valid_since) {
                counts.valid += 1;
            }
        }
        counts
    }

    /// Returns true if a node may still be in the delay that follows its start.
    fn is_starting(&self, ctx: &EventContext<'_>, node: NodeNo) -> bool {
        let Some(started) = self.nodes.get(node).started else { return false };
        ctx.record.at < started + ctx.view(node).timing().writable_delay().span() + REPORT_SLACK
    }

    /// Checks that a master waited after starting or leaving a minority (§6.6.2, §6.6.6).
    fn check_delays(&mut self, ctx: &EventContext<'_>, report: &mut Report, node: NodeNo) {
        let delays = self.nodes.of(node);
        let Some(resumed) = delays.resumed.take() else { return };
        let entered_minority = delays.entered_minority.take();
        let view = ctx.view(node);
        if view.role() != NodeRole::Master {
            return;
        }

        report.checked(Invariant::RejoinDelay);
        let timing = view.timing();
        let required_waits = [
            (ViolationKind::ServedEarlyAfterStart, delays.started, timing.writable_delay()),
            (ViolationKind::ServedEarlyAfterMinority, entered_minority, timing.rejoin_delay()),
        ];
        for (kind, since, delay) in required_waits {
            let Some(since) = since else { continue };
            // The node's clock may drift by up to 1 %, and it counts whole milliseconds.
            let shortest_wait = Span(delay.span().0 / 100 * 98);
            if resumed >= since + shortest_wait {
                continue;
            }
            if ctx.state.faults.has_steady_clock(node, since) {
                report.add_violation(kind, ctx.record, vec![node]);
            } else {
                report.exempt(Exemption::UnsteadyClock);
            }
        }
    }
}

/// Returns true if a reporter has never owned slots, and is a replica in the view of `node`.
fn includes_replica(ctx: &EventContext<'_>, node: NodeNo, reporters: &[NodeIx]) -> bool {
    let view = ctx.view(node);
    reporters.iter().any(|&id| {
        matches!(view.role_of(id), NodeRole::Replica(_)) && ctx.state.ownership.claim(id).is_none()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::{MockCluster, state};

    #[test]
    fn fail_needs_fresh_reports_from_a_majority_of_masters() {
        for (reporters, age, expected) in [
            (&[1, 2][..], 1, None),
            (&[1, 2], 10, Some("expired-reports-counted")),
            (&[1, 4], 1, Some("replica-reports-counted")),
            (&[1], 1, Some("fail-by-minority")),
        ] {
            let mut mock = MockCluster::new();
            mock.emit(2, [Notice::PfailCleared(NodeIx(0))]);
            mock.advance(Span::secs(age));
            let evidence = FailEvidence::Majority { reporters: mock.group(reporters), needed: 2 };
            mock.emit(1, [Notice::Fail { peer: NodeIx(0), evidence }]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn master_waits_after_starting_or_leaving_a_minority() {
        let minority =
            Notice::State { ok: false, reason: Coverage::Minority { reachable: 1, masters: 3 } };
        for (node, restarts, millis, expected) in [
            (0, true, 1_000, Some("served-early-after-start")),
            (0, true, 2_000, None),
            (0, false, 900, Some("served-early-after-minority")),
            (0, false, 1_000, None),
            (3, false, 0, None),
        ] {
            let mut mock = MockCluster::new();
            if restarts {
                mock.start(node);
            } else {
                mock.emit(node, [minority]);
            }
            mock.advance(Span::millis(millis));
            mock.emit(node, [state(true)]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }
}
