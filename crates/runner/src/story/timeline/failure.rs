//! Builds the timeline rows for failure detection.

use crate::story::timeline::plot::{MasterCount, Plot};
use crate::story::timeline::teller::{Draft, MESSAGE_WINDOW, Teller};
use crate::story::{Act, Turn};
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, FailEvidence, NodeRole, Suspicion};
use sim_store::id::NodeIx;
use sim_store::time::Time;

impl Teller<'_> {
    /// Returns true if the node marks the peer as FAIL while handling the same message as event
    /// `at`.
    pub(super) fn decides(&self, at: usize, node: NodeNo, whom: NodeIx) -> bool {
        let event = self.story.turns[at].event;
        let mut rest = self.story.turns[at..].iter().take_while(|turn| turn.event == event);
        rest.any(|turn| match turn.act {
            Act::Notice(who, Notice::Fail { about, .. }) => (who, about) == (node, whom),
            _ => false,
        })
    }

    pub(super) fn has_failed_for_anybody(&self, about: NodeIx) -> bool {
        self.view.nodes().any(|(_, its)| its.answers() && its.holds_failed(about))
    }

    /// Returns the row for a PFAIL. The full timeline omits replicas, because their failure does
    /// not affect availability.
    pub(super) fn suspects(&mut self, node: NodeNo, about: NodeIx, why: Suspicion) -> Option<Plot> {
        if self.only.is_none() && self.view.node(node).role_of(about) != NodeRole::Master {
            return None;
        }
        let whom = self.story.node(about)?;
        let mut others = self.view.nodes().filter(|(_, its)| its.answers());
        let is_gone = !self.view.node(whom).answers();
        let is_first = match is_gone {
            _ if self.only.is_some() => true,
            true => !others.any(|(_, its)| its.suspects(about) || its.holds_failed(about)),
            false => !others.any(|(_, its)| {
                self.failures.iter().any(|&other| its.suspects(other) || its.holds_failed(other))
            }),
        };
        self.failures.insert(about);
        let allowed = match why {
            Suspicion::Silent { allowed, .. } if is_first => Some(allowed),
            Suspicion::Silent { .. } | Suspicion::Inherited => None,
        };
        Some(Plot::Suspects { pairs: vec![(node, whom)], allowed })
    }

    pub(super) fn fails(
        &mut self,
        at: usize,
        turn: &Turn,
        node: NodeNo,
        about: NodeIx,
        by: FailEvidence,
    ) -> Option<Plot> {
        let its = self.view.node(node);
        let is_told = self.only.is_some()
            || its.role_of(about) == NodeRole::Master
            || self.failures.contains(&about);
        let whom = self.story.node(about).filter(|_| is_told)?;
        self.failures.insert(about);
        let about = vec![whom];
        let FailEvidence::Majority { reporters, needed } = by else {
            return Some(Plot::Hears { nodes: vec![node], about, refusing: Vec::new() });
        };
        let others = self.only.map(|_| false);
        let Some(again) = self.known.deciding.get(&at).copied().or(others) else {
            return Some(Plot::Hears { nodes: vec![node], about, refusing: Vec::new() });
        };
        let count = self.story.named(reporters).len() as u32;
        let with_itself = its.role() == NodeRole::Master;
        let tally = MasterCount { count, needed, with_itself };
        // Valkey needs no failure reports if a different node answers at the address
        // (`other-id-means-fail`).
        let by = turn.heard_from.filter(|_| count >= needed);
        Some(Plot::Decides { node, by, about, tally, again, refuses: false })
    }

    /// Returns the row for a change to `cluster_state:fail`, unless it can be merged into the FAIL
    /// row that caused it.
    pub(super) fn refuses(&mut self, now: Time, node: NodeNo, why: Coverage) -> Option<Plot> {
        let recent =
            |draft: &&mut Draft| now.since(draft.until) <= MESSAGE_WINDOW && self.only.is_none();
        for draft in self.drafts.iter_mut().rev().take_while(recent) {
            match &mut draft.plot {
                Plot::Decides { node: decider, refuses, .. } if *decider == node => {
                    let its = self.view.node(node);
                    let has_slots = its.name().is_some_and(|name| its.owns_slots(name));
                    *refuses = its.role() == NodeRole::Master && has_slots;
                    return None;
                }
                Plot::Hears { nodes, refusing, .. } if nodes.contains(&node) => {
                    refusing.push(node);
                    return None;
                }
                _ => {}
            }
        }
        Some(Plot::Refuses(vec![node], why))
    }
}
