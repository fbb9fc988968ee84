//! Builds the timeline rows for failure detection.

use crate::trace::row::{MasterCount, RowContent};
use crate::trace::timeline::builder::{MESSAGE_WINDOW, TimelineBuilder};
use crate::trace::{EventKind, TraceEvent};
use sim_core::{NodeIx, Time, majority};
use sim_engine::NodeNo;
use sim_node::{Coverage, FailEvidence, NodeRole, Notice, PfailReason};

impl TimelineBuilder<'_> {
    /// Returns true if the message that triggered event `index` also makes the node mark the peer
    /// as FAIL.
    fn completes_quorum(&self, index: usize, node: NodeNo, peer: NodeIx) -> bool {
        let event_id = self.trace.events[index].event;
        let mut effects =
            self.trace.events[index..].iter().take_while(|later| later.event == event_id);
        effects.any(|effect| match effect.kind {
            EventKind::Notice(observer, Notice::Fail { peer: about, .. }) => {
                observer == node && about == peer
            }
            _ => false,
        })
    }

    /// Returns true if a responsive node flags the peer as PFAIL or FAIL.
    fn is_flagged_anywhere(&self, peer: NodeIx) -> bool {
        self.view.nodes().any(|(_, view)| {
            view.is_responsive() && (view.suspects(peer) || view.marks_failed(peer))
        })
    }

    pub(super) fn is_marked_failed_anywhere(&self, about: NodeIx) -> bool {
        self.view
            .nodes()
            .any(|(_, node_view)| node_view.is_responsive() && node_view.marks_failed(about))
    }

    /// Returns true if the timeline shows the flags of `node` for a peer. It omits those for a
    /// running replica if a master has failed too, as on the minority side of a partition.
    fn shows_flags(&self, index: usize, node: NodeNo, peer: NodeIx) -> bool {
        self.selected_events.is_some()
            || self.view.node(node).role_of(peer) == NodeRole::Master
            || self.view.named(peer).is_some_and(|peer| !self.view.node(peer).is_responsive())
            || !self.has_failing_master(index)
    }

    /// Returns true if a master with slots is down, cut off or flagged at an event.
    fn has_failing_master(&self, index: usize) -> bool {
        let episodes = &self.trace.failures.episodes;
        let begun = &episodes[..episodes.partition_point(|episode| episode.start <= index)];
        begun.iter().rev().filter(|episode| episode.had_slots).any(|episode| {
            episode.end.is_none_or(|(end, _)| index < end) || self.is_flagged_anywhere(episode.id)
        })
    }

    /// Remembers that the timeline shows a flag for a peer, so that it also shows the flag's end.
    fn note_flag(&mut self, node: NodeNo, peer: NodeIx) {
        self.flagged.insert(peer);
        if self.selected_events.is_some() || self.view.node(node).role_of(peer) == NodeRole::Master
        {
            self.failures.insert(peer);
        }
    }

    /// Returns the row for a PFAIL event.
    pub(super) fn pfail_row(
        &mut self,
        index: usize,
        node: NodeNo,
        about: NodeIx,
        reason: PfailReason,
    ) -> Option<RowContent> {
        let is_full_timeline = self.selected_events.is_none();
        if !self.shows_flags(index, node, about) {
            return None;
        }
        let peer = self.trace.node(about)?;

        let shows_timeout = !is_full_timeline || self.is_first_detection(peer, about);
        let node_timeout = match reason {
            PfailReason::PingTimeout { timeout, .. } if shows_timeout => Some(timeout),
            PfailReason::PingTimeout { .. } | PfailReason::Inherited => None,
        };

        self.note_flag(node, about);
        Some(RowContent::PfailSet { pairs: vec![(node, peer)], node_timeout })
    }

    /// Returns true if no node has detected this failure yet. Suspecting a responsive peer counts
    /// as part of any failure that is still flagged.
    fn is_first_detection(&self, peer: NodeNo, peer_id: NodeIx) -> bool {
        if self.view.node(peer).is_responsive() {
            !self.failures.iter().any(|&failed| self.is_flagged_anywhere(failed))
        } else {
            !self.is_flagged_anywhere(peer_id)
        }
    }

    pub(super) fn pfail_cleared(&self, node: NodeNo, about: NodeIx) -> Option<RowContent> {
        if !self.flagged.contains(&about) || self.is_marked_failed_anywhere(about) {
            return None;
        }
        Some(RowContent::PfailCleared { pairs: vec![(node, self.trace.node(about)?)] })
    }

    /// Returns the row for a failure report that `node` receives. The full timeline shows only the
    /// reports that counted towards the first FAIL.
    pub(super) fn failure_report(
        &self,
        index: usize,
        node: NodeNo,
        about: NodeIx,
        reporter: NodeIx,
    ) -> Option<RowContent> {
        let counted = self.annotations.counted_reports.get(&index).copied();
        let is_shown =
            self.selected_events.map_or(counted.is_some(), |selected| selected.contains(&index));
        // The FAIL row describes the last report.
        if !is_shown || self.completes_quorum(index, node, about) {
            return None;
        }

        let node_view = self.view.node(node);
        let needed = counted.unwrap_or_else(|| majority(node_view.voters().len() as u32));

        // The view does not include this report yet.
        let reports = node_view.reporters(about).count() as u32 + 1;
        let includes_self = node_view.role() == NodeRole::Master && node_view.suspects(about);
        Some(RowContent::FailureReports {
            to: node,
            reporters: vec![self.trace.node(reporter)?],
            peers: vec![self.trace.node(about)?],
            count: MasterCount { count: reports + u32::from(includes_self), needed, includes_self },
        })
    }

    /// Returns the row for a FAIL event: `QuorumReached` for the node that reaches the quorum first, and
    /// `FailReceived` for those that follow.
    pub(super) fn fail_row(
        &mut self,
        index: usize,
        event: &TraceEvent,
        node: NodeNo,
        peer: NodeIx,
        evidence: FailEvidence,
    ) -> Option<RowContent> {
        if !self.shows_flags(index, node, peer) && !self.failures.contains(&peer) {
            return None;
        }
        let peers = vec![self.trace.node(peer)?];
        self.note_flag(node, peer);

        // A real server may not log its evidence, so the first node to set FAIL counts as deciding.
        if self.trace.is_real() && !self.is_marked_failed_anywhere(peer) {
            // The number of reports is unknown. Without a reporter, the text omits the tally.
            let count = MasterCount { count: 0, needed: 0, includes_self: false };
            return Some(RowContent::QuorumReached {
                node,
                last_reporter: None,
                peers,
                count,
                is_duplicate_report: false,
                is_cluster_down: false,
            });
        }

        let node_view = self.view.node(node);
        let shows_quorum = self.selected_events.is_some() || !self.is_marked_failed_anywhere(peer);
        let (reporters, needed) = match evidence {
            FailEvidence::Majority { reporters, needed } if shows_quorum => {
                (self.trace.node_list(reporters), needed)
            }
            _ => {
                return Some(RowContent::FailReceived {
                    nodes: vec![node],
                    peers,
                    down_nodes: Vec::new(),
                });
            }
        };
        let count = MasterCount {
            count: reporters.len() as u32,
            needed,
            includes_self: node_view.id().is_some_and(|id| reporters.contains(&id)),
        };

        // The sender completed the quorum only if there was one. Valkey sets FAIL without it if a
        // different node answers at the address (`mark-noaddr-as-fail`).
        let last_reporter = event.sender.filter(|&sender| {
            let has_reported = reporters.iter().any(|&id| self.trace.node(id) == Some(sender));
            count.count >= needed && sender != node && has_reported
        });
        let is_repeated_report = self.annotations.first_fail_events.get(&index) == Some(&true);
        Some(RowContent::QuorumReached {
            node,
            last_reporter,
            peers,
            count,
            is_duplicate_report: is_repeated_report,
            is_cluster_down: false,
        })
    }

    /// Returns the row for a node entering `cluster_state:fail`, or `None` if the change was merged
    /// into the preceding FAIL row.
    pub(super) fn cluster_down_row(
        &mut self,
        now: Time,
        node: NodeNo,
        reason: Coverage,
    ) -> Option<RowContent> {
        // An explicitly selected event keeps its own row.
        if self.selected_events.is_some() {
            return Some(RowContent::ClusterDown(vec![node], reason));
        }

        for draft in self.drafts.iter_mut().rev() {
            if now.since(draft.until) > MESSAGE_WINDOW {
                break;
            }
            match &mut draft.content {
                RowContent::QuorumReached { node: decider, is_cluster_down, .. }
                    if *decider == node =>
                {
                    let node_view = self.view.node(node);
                    let has_slots = node_view.id().is_some_and(|id| node_view.owns_slots(id));
                    *is_cluster_down = node_view.role() == NodeRole::Master && has_slots;
                    return None;
                }
                RowContent::FailReceived { nodes, down_nodes, .. } if nodes.contains(&node) => {
                    down_nodes.push(node);
                    return None;
                }
                _ => {}
            }
        }
        Some(RowContent::ClusterDown(vec![node], reason))
    }
}
