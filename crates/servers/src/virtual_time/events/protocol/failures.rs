//! Reconstructs the reports behind a FAIL flag, and the changes of the cluster state.

use std::collections::BTreeMap;

use crate::virtual_time::events::protocol::ProtocolMonitor;
use sim_core::{NodeIx, Rule, Span, Time, majority};
use sim_engine::{Invariant, NodeNo};
use sim_node::{Coverage, FailEvidence, NodeRole, Notice, Packet};

/// Valkey rounds the time of a report up to a second, and a node's clock runs ahead within a turn.
const REPORT_ROUNDING: Span = Span::millis(1_100);
/// The delay after which a poll no longer explains a logged change of the cluster state.
const MAX_POLL_DELAY: Span = Span::millis(2);

#[derive(Default)]
pub(super) struct FailureEvidence {
    /// The last report that the node has read, by suspect and reporter.
    reports: BTreeMap<(NodeIx, NodeIx), FailureReport>,
    /// The time of a logged change of the cluster state that no poll has shown yet.
    state_logged_at: Option<Time>,
    /// True if the node may have stopped serving earlier than a poll has shown.
    is_outage_start_unknown: bool,
    has_served: bool,
}

struct FailureReport {
    read_at: Time,
    withdrawn_at: Option<Time>,
}

impl ProtocolMonitor {
    /// Keeps every report that a correct server may count (§5.9.2).
    pub(super) fn note_failure_reports(&mut self, node: NodeNo, packet: &Packet) {
        if packet.replica_of.is_some() {
            return;
        }
        let may_report = self.may_report(node, packet.sender) || !packet.slots.is_empty();

        let reports = &mut self.processes[node.index()].failures.reports;
        for entry in packet.gossip.iter() {
            let key = (entry.node, packet.sender);
            if !entry.flags.is_failing() {
                // Some versions also ignore the withdrawals of a node that may not report.
                if may_report && let Some(report) = reports.get_mut(&key) {
                    report.withdrawn_at.get_or_insert(self.now);
                }
            } else if may_report {
                reports.insert(key, FailureReport { read_at: self.now, withdrawn_at: None });
            }
        }
    }

    fn may_report(&self, node: NodeNo, master: NodeIx) -> bool {
        let view = self.view(node);
        !view.settings().version.has(Rule::QuorumOfSlotOwners) || view.owns_slots(master)
    }

    pub(super) fn on_logged_quorum(&mut self, node: NodeNo, peer: NodeIx) {
        let reporters = self.reporters(node, peer);
        for &evidence in &reporters {
            self.record_notice(
                node,
                Notice::ReportAdded { suspect: peer, reporter: evidence },
                &[],
            );
        }

        // A master only computes the size of the cluster after its startup delay (§6.6.2).
        let view = self.view(node);
        let may_lack_size =
            view.role() == NodeRole::Master && !self.processes[node.index()].failures.has_served;
        let needed = if may_lack_size { 1 } else { majority(view.voters().len() as u32) };

        let mut uncertain = Vec::new();
        if !self.has_current_masters(node) {
            uncertain.push(Invariant::FailRequiresQuorum);
        }
        let evidence =
            FailEvidence::Majority { reporters: self.ids.intern_group(&reporters), needed };
        self.record_decision(node, Notice::Fail { peer, evidence }, &uncertain);
    }

    /// Returns the masters whose reports about `suspect` may be valid, including `node` itself.
    fn reporters(&self, node: NodeNo, suspect: NodeIx) -> Vec<NodeIx> {
        let view = self.view(node);
        let validity = view.timing().report_validity().span() + REPORT_ROUNDING;
        let has_steady_clock = !self.nodes_with_clock_faults.contains(&node);

        let mut reporters = Vec::new();
        for (&(about, by), report) in &self.processes[node.index()].failures.reports {
            // The order of a packet and a log line within one turn is unknown.
            let is_withdrawn = report.withdrawn_at.is_some_and(|at| at < self.now);
            let has_expired = has_steady_clock && report.read_at + validity < self.now;
            if about == suspect && !is_withdrawn && !has_expired {
                reporters.push(by);
            }
        }

        if let Some(myself) = view.id()
            && view.role() == NodeRole::Master
            && self.may_report(node, myself)
        {
            reporters.push(myself);
        }
        reporters
    }

    pub(super) fn on_logged_state(&mut self, node: NodeNo, is_ok: bool) {
        self.processes[node.index()].failures.state_logged_at = Some(self.now);

        // A replica need not wait before it serves, but it may be a master by the next poll.
        if is_ok && self.view(node).role() != NodeRole::Master {
            let masters = self.view(node).voters().len() as u32;
            self.update_state(node, true, Coverage::Served { reachable: masters, masters });
        }
    }

    pub(super) fn update_state(&mut self, node: NodeNo, ok: bool, reason: Coverage) {
        let view = self.checker.view().node(node);
        let process = &mut self.processes[node.index()];
        let evidence = &mut process.failures;
        let logged_at = evidence.state_logged_at.take();
        if ok == view.state_ok() {
            return;
        }

        let is_prompt = logged_at.is_some_and(|at| self.now <= at + MAX_POLL_DELAY);
        let is_start_unknown =
            process.has_warmed_up && self.now < Time::ZERO + view.timing().writable_delay().span();
        let mut uncertain = Vec::new();
        if !is_prompt
            || evidence.is_outage_start_unknown
            || (is_start_unknown && !evidence.has_served)
        {
            uncertain.push(Invariant::RejoinDelay);
        }
        evidence.is_outage_start_unknown = !ok && !is_prompt;
        evidence.has_served |= ok;

        let notice = Notice::State { ok, reason };
        if !matches!(reason, Coverage::Served { .. }) {
            self.decisions.push(notice);
        }
        self.record_notice(node, notice, &[]);
        self.record_notice(node, Notice::EndOfBatch, &uncertain);
    }
}
