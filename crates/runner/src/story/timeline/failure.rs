//! Builds the timeline rows for failure detection.

use crate::story::row::{MasterCount, RowContent};
use crate::story::timeline::builder::{MESSAGE_WINDOW, TimelineBuilder};
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, FailEvidence, NodeRole, PfailReason};
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::time::Time;

impl TimelineBuilder<'_> {
    /// Returns true if the message that triggered event `index` also makes the node mark the peer
    /// as FAIL.
    fn completes_quorum(&self, index: usize, node: NodeNo, peer: NodeIx) -> bool {
        let event_id = self.story.turns[index].event;
        let mut effects =
            self.story.turns[index..].iter().take_while(|later| later.event == event_id);
        effects.any(|effect| match effect.act {
            Act::Notice(observer, Notice::Fail { peer: about, .. }) => {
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
    fn shows_flags(&self, node: NodeNo, peer: NodeIx) -> bool {
        self.selected_events.is_some()
            || self.view.node(node).role_of(peer) == NodeRole::Master
            || self.view.named(peer).is_some_and(|peer| !self.view.node(peer).is_responsive())
            || !self.has_flagged_master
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
    pub(super) fn suspects(
        &mut self,
        node: NodeNo,
        about: NodeIx,
        why: PfailReason,
    ) -> Option<RowContent> {
        let is_full_timeline = self.selected_events.is_none();
        if !self.shows_flags(node, about) {
            return None;
        }
        let peer = self.story.node(about)?;

        let shows_timeout = !is_full_timeline || self.is_first_detection(peer, about);
        let node_timeout = match why {
            PfailReason::PingTimeout { timeout, .. } if shows_timeout => Some(timeout),
            PfailReason::PingTimeout { .. } | PfailReason::Inherited => None,
        };

        self.note_flag(node, about);
        Some(RowContent::Suspects { pairs: vec![(node, peer)], allowed: node_timeout })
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
        Some(RowContent::Relieved { pairs: vec![(node, self.story.node(about)?)] })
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
        let counted = self.hindsight.counted.get(&index).copied();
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
        let with_itself = node_view.role() == NodeRole::Master && node_view.suspects(about);
        Some(RowContent::Tells {
            to: node,
            by: vec![self.story.node(reporter)?],
            about: vec![self.story.node(about)?],
            tally: MasterCount { count: reports + u32::from(with_itself), needed, with_itself },
        })
    }

    /// Returns the row for a FAIL event: `Decides` for the node that reaches the quorum first, and
    /// `Hears` for those that follow.
    pub(super) fn fails(
        &mut self,
        index: usize,
        event: &StoryEvent,
        node: NodeNo,
        peer: NodeIx,
        evidence: FailEvidence,
    ) -> Option<RowContent> {
        if !self.shows_flags(node, peer) && !self.failures.contains(&peer) {
            return None;
        }
        let about = vec![self.story.node(peer)?];
        self.note_flag(node, peer);

        // A real server may not log its evidence, so the first node to set FAIL counts as deciding.
        if self.story.is_real() && !self.is_marked_failed_anywhere(peer) {
            // The number of reports is unknown. Without a reporter, the text omits the tally.
            let tally = MasterCount { count: 0, needed: 0, with_itself: false };
            return Some(RowContent::Decides {
                node,
                by: None,
                about,
                tally,
                again: false,
                refuses: false,
            });
        }

        let node_view = self.view.node(node);
        let shows_quorum = self.selected_events.is_some() || !self.is_marked_failed_anywhere(peer);
        let (reporters, needed) = match evidence {
            FailEvidence::Majority { reporters, needed } if shows_quorum => {
                (self.story.named(reporters), needed)
            }
            _ => return Some(RowContent::Hears { nodes: vec![node], about, refusing: Vec::new() }),
        };
        let tally = MasterCount {
            count: reporters.len() as u32,
            needed,
            with_itself: node_view.id().is_some_and(|id| reporters.contains(&id)),
        };

        // The sender completed the quorum only if there was one. Valkey sets FAIL without it if a
        // different node answers at the address (`mark-noaddr-as-fail`).
        let last_reporter = event.heard_from.filter(|&sender| {
            let has_reported = reporters.iter().any(|&id| self.story.node(id) == Some(sender));
            tally.count >= needed && sender != node && has_reported
        });
        let is_repeated_report = self.hindsight.deciding.get(&index) == Some(&true);
        Some(RowContent::Decides {
            node,
            by: last_reporter,
            about,
            tally,
            again: is_repeated_report,
            refuses: false,
        })
    }

    /// Returns the row for a node entering `cluster_state:fail`, or `None` if the change was merged
    /// into the preceding FAIL row.
    pub(super) fn refuses(&mut self, now: Time, node: NodeNo, why: Coverage) -> Option<RowContent> {
        // An explicitly selected event keeps its own row.
        if self.selected_events.is_some() {
            return Some(RowContent::Refuses(vec![node], why));
        }

        for draft in self.drafts.iter_mut().rev() {
            if now.since(draft.until) > MESSAGE_WINDOW {
                break;
            }
            match &mut draft.content {
                RowContent::Decides { node: decider, refuses, .. } if *decider == node => {
                    let node_view = self.view.node(node);
                    let has_slots = node_view.id().is_some_and(|id| node_view.owns_slots(id));
                    *refuses = node_view.role() == NodeRole::Master && has_slots;
                    return None;
                }
                RowContent::Hears { nodes, refusing, .. } if nodes.contains(&node) => {
                    refusing.push(node);
                    return None;
                }
                _ => {}
            }
        }
        Some(RowContent::Refuses(vec![node], why))
    }
}
