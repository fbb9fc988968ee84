//! Checks the quorum behind each FAIL flag, and the delays before a master serves (§6.3, §6.6).

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::safety::reports::ReportHistory;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::notice::{Coverage, FailEvidence, NodeRole, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::{Rule, majority};
use sim_store::time::{Span, Time};

/// The time for a report to travel, plus the second to which Valkey rounds its timestamp.
const REPORT_SLACK: Span = Span::millis(1_500);

#[derive(Debug, Default)]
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

impl FailureChecks {
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        self.reports.record(ctx);

        let at = ctx.record.at;
        match ctx.record.what {
            RecordPayload::Started { node, .. } => {
                *self.nodes.of(node) =
                    ServingDelays { started: Some(at), ..ServingDelays::default() };
            }
            RecordPayload::Fault(Fault::Move(..)) => self.has_address_changed = true,
            RecordPayload::Notice { node, notice } => match notice {
                Notice::State { ok: false, why: Coverage::Minority { .. } } => {
                    self.nodes.of(node).entered_minority = Some(at);
                }
                // A formed cluster is already serving when the run begins.
                Notice::State { ok: true, .. } if at == Time::ZERO => {
                    self.nodes.of(node).started = None
                }
                Notice::State { ok, .. } => self.nodes.of(node).resumed = ok.then_some(at),
                // The node was still a replica when it resumed, and replicas do not wait (§6.6.6).
                Notice::Promoted { .. } => self.nodes.of(node).resumed = None,
                Notice::AllTold => self.check_delays(ctx, report, node),
                Notice::Fail { about, by: FailEvidence::Majority { reporters, needed } } => {
                    self.check_quorum(ctx, report, node, about, ctx.ids.group(reporters), needed);
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Checks that a majority of the slot owners has recently flagged `about` (§6.3, §6.4).
    fn check_quorum(
        &self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        about: NodeIx,
        reporters: &[NodeIx],
        needed: u32,
    ) {
        let (view, state) = (ctx.view(node), ctx.state);
        let is_replaced = self.has_address_changed || state.view.named(about).is_none();
        if is_replaced && view.settings().version.has(Rule::OtherIdMeansFail) {
            return;
        }
        report.checked(Invariant::FailNeedsAMajority);
        let validity = view.timing().report_validity().span() + REPORT_SLACK;
        let since = Time(ctx.record.at.0.saturating_sub(validity.0));
        let reports = &self.reports;
        let is_fresh = |&reporter: &NodeIx| reports.is_fresh(ctx, node, reporter, about, since);
        let voters =
            || reporters.iter().copied().filter(|&it| reports.is_from_owner(ctx, node, it, since));
        let (valid, quorum) = (voters().filter(is_fresh).count(), ctx.quorum(node));
        let is_replica = |&it: &NodeIx| {
            matches!(view.role_of(it), NodeRole::Replica(_)) && state.ownership.claim(it).is_none()
        };
        let is_starting = self.nodes.get(node).started.is_some_and(|started| {
            ctx.record.at < started + view.timing().writable_delay().span() + REPORT_SLACK
        });
        // The cluster size is zero until it is first computed, which makes the quorum one.
        let lacks_size = needed == 1 && view.voters().len() > 1;
        let kind = if valid >= quorum {
            return;
        } else if voters().count() >= quorum {
            ViolationKind::ExpiredReportsCounted
        } else if reporters.len() >= quorum && reporters.iter().any(is_replica) {
            ViolationKind::ReplicaReportsCounted
        } else if reporters.len() >= quorum {
            ViolationKind::NonOwnerReportsCounted
        } else if is_starting && lacks_size {
            ViolationKind::FailBeforeClusterSize
        } else if valid >= majority(view.voters().len()) {
            ViolationKind::FailWithStaleMasterSet
        } else {
            ViolationKind::FailByMinority
        };
        report.add_violation(
            kind,
            ctx.record,
            [node].into_iter().chain(state.view.named(about)).collect(),
        );
    }

    /// Checks that a master waited after starting or leaving a minority (§6.6.2, §6.6.6).
    fn check_delays(&mut self, ctx: &EventContext<'_>, report: &mut Report, node: NodeNo) {
        let delays = self.nodes.of(node);
        let Some(resumed) = delays.resumed.take() else { return };
        let (entered_minority, view) = (delays.entered_minority.take(), ctx.view(node));
        if view.role() != NodeRole::Master {
            return;
        }
        report.checked(Invariant::RejoiningMastersWait);
        let timing = view.timing();
        for (kind, since, delay) in [
            (ViolationKind::ServedEarlyAfterStart, delays.started, timing.writable_delay()),
            (ViolationKind::ServedEarlyAfterMinority, entered_minority, timing.rejoin_delay()),
        ] {
            // The node's clock may drift by up to 1 %, and it counts whole milliseconds.
            let shortest = Span(delay.span().0 / 100 * 98);
            if since.is_some_and(|it| {
                resumed < it + shortest && ctx.state.faults.has_steady_clock(node, it)
            }) {
                report.add_violation(kind, ctx.record, vec![node]);
            }
        }
    }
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
            let by = FailEvidence::Majority { reporters: mock.group(reporters), needed: 2 };
            mock.emit(1, [Notice::Fail { about: NodeIx(0), by }]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn master_waits_after_starting_or_leaving_a_minority() {
        let minority =
            Notice::State { ok: false, why: Coverage::Minority { reachable: 1, masters: 3 } };
        for (node, restarts, millis, expected) in [
            (0, true, 1_000, Some("served-early-after-start")),
            (0, true, 2_000, None),
            (0, false, 900, Some("served-early-after-minority")),
            (0, false, 1_000, None),
            (3, false, 0, None),
        ] {
            let mut mock = MockCluster::new();
            match restarts {
                true => mock.start(node),
                false => mock.emit(node, [minority]),
            }
            mock.advance(Span::millis(millis));
            mock.emit(node, [state(true)]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }
}
