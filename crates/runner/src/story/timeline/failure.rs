//! Builds the timeline rows for failure detection.

use crate::story::timeline::builder::{Draft, MESSAGE_WINDOW, TimelineBuilder};
use crate::story::timeline::row::{MasterCount, RowContent};
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, FailEvidence, NodeRole, Suspicion};
use sim_store::id::NodeIx;
use sim_store::time::Time;

impl TimelineBuilder<'_> {
    /// Returns true if the message that triggered event `at` also makes the node mark the peer as
    /// FAIL.
    pub(super) fn decides(&self, at: usize, node: NodeNo, peer: NodeIx) -> bool {
        let event = self.story.turns[at].event;
        let mut rest =
            self.story.turns[at..].iter().take_while(|story_event| story_event.event == event);
        rest.any(|story_event| match story_event.act {
            Act::Notice(observer, Notice::Fail { about, .. }) => (observer, about) == (node, peer),
            _ => false,
        })
    }

    pub(super) fn is_marked_failed_anywhere(&self, about: NodeIx) -> bool {
        self.view
            .nodes()
            .any(|(_, node_view)| node_view.is_responsive() && node_view.marks_failed(about))
    }

    /// Returns the row for a PFAIL event. The full timeline omits PFAIL events about replicas,
    /// because a replica failure does not affect availability.
    pub(super) fn suspects(
        &mut self,
        node: NodeNo,
        about: NodeIx,
        why: Suspicion,
    ) -> Option<RowContent> {
        if self.only.is_none() && self.view.node(node).role_of(about) != NodeRole::Master {
            return None;
        }
        let peer = self.story.node(about)?;
        let mut others = self.view.nodes().filter(|(_, node_view)| node_view.is_responsive());
        let is_down = !self.view.node(peer).is_responsive();
        let is_first = match is_down {
            _ if self.only.is_some() => true,
            true => !others
                .any(|(_, node_view)| node_view.suspects(about) || node_view.marks_failed(about)),
            false => !others.any(|(_, node_view)| {
                self.failures
                    .iter()
                    .any(|&other| node_view.suspects(other) || node_view.marks_failed(other))
            }),
        };
        self.failures.insert(about);
        let allowed = match why {
            Suspicion::Silent { allowed, .. } if is_first => Some(allowed),
            Suspicion::Silent { .. } | Suspicion::Inherited => None,
        };
        Some(RowContent::Suspects { pairs: vec![(node, peer)], allowed })
    }

    pub(super) fn fails(
        &mut self,
        at: usize,
        event: &StoryEvent,
        node: NodeNo,
        about: NodeIx,
        by: FailEvidence,
    ) -> Option<RowContent> {
        let node_view = self.view.node(node);
        let is_shown = self.only.is_some()
            || node_view.role_of(about) == NodeRole::Master
            || self.failures.contains(&about);
        let peer = self.story.node(about).filter(|_| is_shown)?;
        self.failures.insert(about);
        // A real server need not log why it set the flag. The first node must not "also" mark it.
        if self.story.is_real() && !self.is_marked_failed_anywhere(about) {
            let tally = MasterCount { count: 0, needed: 0, with_itself: false };
            let (about, again, refuses) = (vec![peer], false, false);
            return Some(RowContent::Decides { node, by: None, about, tally, again, refuses });
        }
        let about = vec![peer];
        let FailEvidence::Majority { reporters, needed } = by else {
            return Some(RowContent::Hears { nodes: vec![node], about, refusing: Vec::new() });
        };
        let others = self.only.map(|_| false);
        let Some(again) = self.hindsight.deciding.get(&at).copied().or(others) else {
            return Some(RowContent::Hears { nodes: vec![node], about, refusing: Vec::new() });
        };
        let count = self.story.named(reporters).len() as u32;
        let with_itself =
            node_view.name().is_some_and(|id| self.story.named(reporters).contains(&id));
        let tally = MasterCount { count, needed, with_itself };
        // Valkey needs no failure reports if a different node answers at the address
        // (`other-id-means-fail`).
        let has_reported = |sender| {
            self.story.named(reporters).iter().any(|&it| self.story.node(it) == Some(sender))
        };
        let by = event.heard_from.filter(|&it| count >= needed && it != node && has_reported(it));
        Some(RowContent::Decides { node, by, about, tally, again, refuses: false })
    }

    /// Returns the row for a node entering `cluster_state:fail`, or `None` if the change was merged
    /// into the preceding FAIL row.
    pub(super) fn refuses(&mut self, now: Time, node: NodeNo, why: Coverage) -> Option<RowContent> {
        let recent =
            |draft: &&mut Draft| now.since(draft.until) <= MESSAGE_WINDOW && self.only.is_none();
        for draft in self.drafts.iter_mut().rev().take_while(recent) {
            match &mut draft.content {
                RowContent::Decides { node: decider, refuses, .. } if *decider == node => {
                    let node_view = self.view.node(node);
                    let has_slots = node_view.name().is_some_and(|name| node_view.owns_slots(name));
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
