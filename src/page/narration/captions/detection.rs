//! The captions of failure detection and of the cluster state.

use std::mem::discriminant;

use crate::page::event::{FailBasis, Heartbeat, PageEvent, PageEventKind as Kind};
use crate::page::narration::captions::CaptionWriter;
use crate::page::narration::distinct;
use crate::page::narration::series::participants;
use sim_analysis::trace::formatter::{Explanation, StatusMessage, SummaryAction};
use sim_analysis::trace::{EventKind, MasterCount, PeerHealth, RowContent};
use sim_engine::NodeNo;
use sim_node::{Coverage, Notice};

impl CaptionWriter<'_> {
    pub(super) fn describe_pfail(&mut self) {
        let node = self.nodes[0];
        let timeout = self.run.timeout(node, self.at);
        let is_timeout = self
            .events
            .iter()
            .all(|event| matches!(event.what, Kind::Suspect { silent: Some(_), .. }))
            && self.nodes.iter().all(|&other| self.run.timeout(other, self.at) == timeout);
        self.headline(&RowContent::PfailSet {
            pairs: self.node_peer_pairs(),
            node_timeout: is_timeout.then_some(timeout),
        });

        let quorum = self.state.quorum(node);
        if let Some(text) = self.unchecked_quorum() {
            self.add_remark(&text);
        } else if self.nodes.len() > 1 {
            let mut masters = self.nodes.to_vec();
            masters.retain(|&node| self.state.quorum(node).counts_own_flag);
            self.explain(Explanation::CountedSuspicions(&masters, quorum));
        } else if let Some(MasterCount { count, needed, .. }) = self.report_count()
            && count >= needed
        {
            self.explain(Explanation::ReportCount { node, count, needed });
        } else {
            self.explain(Explanation::SingleSuspicion {
                quorum,
                is_master: self.state.master_of(node).is_none(),
            });
        }

        let lost = lost_heartbeat(self.first);
        match lost {
            _ if self.events.iter().any(|event| lost_heartbeat(event) != lost) => {}
            Some(Heartbeat::Ping) => self.explain(Explanation::PingLost),
            Some(Heartbeat::Pong) => self.explain(Explanation::PongLost),
            None => {}
        }
    }

    /// Describes the first flag of the step that completes a quorum without leading to FAIL.
    fn unchecked_quorum(&self) -> Option<String> {
        let (node, peer) = self.node_peer_pairs().into_iter().find(|&(node, peer)| {
            self.run.source.selected.contains(node)
                && self.run.has_unchecked_quorum(self.cursor, node, peer)
        })?;
        Some(self.run.formatter.describe_status(StatusMessage::QuorumUnchecked { node, peer }))
    }

    pub(super) fn describe_pfail_cleared(&mut self) {
        self.headline(&RowContent::PfailCleared { pairs: self.node_peer_pairs() });
        self.explain_rule();
    }

    pub(super) fn describe_reports(&mut self) {
        let Some(stats) = self.report_count() else {
            self.summary_headline();
            return self.explain_rule();
        };
        let node = self.nodes[0];
        self.headline(&RowContent::FailureReports {
            to: node,
            reporters: self.senders(),
            peers: self.peers.to_vec(),
            count: stats,
        });

        let MasterCount { count, needed, .. } = stats;
        if count < needed {
            self.explain_rule();
        } else if self.peers.iter().any(|&peer| self.is_flagged(node, peer)) {
            self.explain(Explanation::ReportCount { node, count, needed });
        } else {
            self.explain(Explanation::NoOwnSuspicion(node));
        }
        self.note_delay();
    }

    pub(super) fn describe_missed_reports(&mut self) {
        self.summary_headline();
        self.explain(Explanation::ReportsMissedFrom(&self.senders()));
        if let Some(MasterCount { count, needed, .. }) = self.report_count() {
            self.explain(Explanation::ReportCount { node: self.nodes[0], count, needed });
        }
    }

    pub(super) fn describe_fail(&mut self, basis: &FailBasis, reporters: &[u32]) {
        self.summary_headline();
        let senders = self.senders();

        let node = self.nodes[0];
        let reporters = &distinct(reporters.iter().copied().map(NodeNo));
        let masters = self.state.quorum(node).masters;
        self.explain(match basis {
            FailBasis::Quorum if reporters.is_empty() => Explanation::QuorumLogged,
            FailBasis::Quorum => Explanation::QuorumReached { node, reporters, masters },
            FailBasis::Message if !senders.is_empty() => Explanation::FailBroadcastBy(&senders),
            FailBasis::Inherited => Explanation::FailInherited,
            FailBasis::OtherId => Explanation::FailOnIdMismatch,
            FailBasis::Message | FailBasis::Unknown => Explanation::UnknownCause,
        });
        if !senders.is_empty() {
            self.note_delay();
        }
        self.note_missed();

        let mut refusals = self.consequences.to_vec();
        refusals.retain(|event| matches!(event.what, Kind::State { ok: false, .. }));
        if !refusals.is_empty() {
            self.add_remark(&self.cluster_down_text(&refusals));
        }
    }

    pub(super) fn describe_fail_cleared(&mut self, node: NodeNo, peer: NodeNo) {
        self.summary_headline();
        self.explain(Explanation::PongReceived { node, peer });

        let has_slots = !self.state.slots_where(node, |owner| owner == peer).is_empty();
        if has_slots && self.run.source.selected.contains(node) {
            let timeout = self.run.timeout(node, self.at).span();
            self.explain(Explanation::FailHoldTime(timeout + timeout));
        }
    }

    pub(super) fn describe_cluster_ok(&mut self) {
        if self.nodes.iter().all(|&node| self.state.ok_count(node) > 1) {
            self.headline(&RowContent::ClusterOk(self.nodes.to_vec()));
        } else {
            self.headline(&RowContent::FirstOk(self.nodes.to_vec()));
        }
        self.explain(Explanation::SlotsCovered(self.nodes));
    }

    pub(super) fn describe_cluster_down(&mut self) {
        self.caption.what = self.cluster_down_text(self.events);
        if self.coverage(self.first).is_some() {
            self.explain_rule();
        } else {
            self.explain(Explanation::UnknownCause);
        }
    }

    /// Describes nodes that start to refuse clients, with the reason if they all have the same.
    fn cluster_down_text(&self, events: &[&PageEvent]) -> String {
        let refusing = participants(events.iter().copied());
        if let Some(reason) = self.coverage(events[0])
            && events.iter().all(|event| {
                self.coverage(event).is_some_and(|other| has_same_wording(reason, other))
            })
        {
            let content = RowContent::ClusterDown(distinct(refusing.nodes), reason);
            return self.run.sentence(&self.run.formatter.describe_event(&content));
        }
        self.run.sentence(
            &SummaryAction::RefuseClients.describe(&refusing, &self.run.source.timeline.names),
        )
    }

    /// Returns the recorded reason for the cluster state `fail`.
    fn coverage(&self, event: &PageEvent) -> Option<Coverage> {
        match *self.run.event_kind(event)? {
            EventKind::Notice(_, Notice::State { reason, .. })
                if !matches!(reason, Coverage::Served { .. }) =>
            {
                Some(reason)
            }
            _ => None,
        }
    }

    /// Returns the count of failure reports, if the step has one node and the same count for all
    /// peers. The reports of real servers and hidden nodes are unknown.
    fn report_count(&self) -> Option<MasterCount> {
        let &[node] = self.nodes else { return None };
        if self.run.source.trace.is_real() || !self.run.source.selected.contains(node) {
            return None;
        }

        let counts_own_flag = self.state.quorum(node).counts_own_flag;
        let mut counts = self.peers.iter().map(|&peer| {
            let (count, needed) = self.state.failure_reports(node, peer);
            MasterCount {
                count,
                needed,
                includes_self: counts_own_flag && self.is_flagged(node, peer),
            }
        });
        let first = counts.next()?;
        counts.all(|other| other == first).then_some(first)
    }

    fn is_flagged(&self, node: NodeNo, peer: NodeNo) -> bool {
        self.state.peer_health(node, peer) >= Some(PeerHealth::Suspected)
    }

    fn node_peer_pairs(&self) -> Vec<(NodeNo, NodeNo)> {
        self.events.iter().filter_map(|event| event.what.node().zip(event.what.subject())).collect()
    }

    fn senders(&self) -> Vec<NodeNo> {
        distinct(self.events.iter().filter_map(|event| event.what.sender()))
    }
}

/// Returns true if one sentence can give both reasons.
fn has_same_wording(one: Coverage, other: Coverage) -> bool {
    match (one, other) {
        (Coverage::Minority { masters, .. }, Coverage::Minority { masters: others, .. }) => {
            masters == others
        }
        (Coverage::Unassigned(_), _) => one == other,
        _ => discriminant(&one) == discriminant(&other),
    }
}

fn lost_heartbeat(event: &PageEvent) -> Option<Heartbeat> {
    match event.what {
        Kind::Suspect { broken, .. } => broken,
        _ => None,
    }
}
