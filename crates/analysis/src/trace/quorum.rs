//! A node's progress towards a quorum, for the times between its recorded decisions.

use sim_core::{Defect, Defects, NodeIx, Rule, majority};
use sim_engine::{NodeNo, NodeView, View};
use sim_node::NodeRole;

/// The quorum in one node's view (§6.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quorum {
    /// The number of masters with slots.
    pub masters: u32,
    pub needed: u32,
    /// True if the node's own PFAIL flag counts as a failure report.
    pub counts_own_flag: bool,
}

impl Quorum {
    #[must_use]
    pub fn of(view: &NodeView, defects: Defects) -> Quorum {
        let masters = view.voters().len() as u32;
        let needed = Quorum::size_for(masters, defects);
        Quorum { masters, needed, counts_own_flag: Quorum::counts_flags_of(view) }
    }

    pub(super) fn size_for(masters: u32, defects: Defects) -> u32 {
        if defects.has(Defect::HalfIsAMajority) {
            return masters.div_ceil(2).max(1);
        }
        majority(masters)
    }

    /// Returns true if the PFAIL flags of the node with this view count towards the quorum.
    pub(super) fn counts_flags_of(view: &NodeView) -> bool {
        let needs_slots = view.settings().version.has(Rule::QuorumOfSlotOwners);
        view.role() == NodeRole::Master
            && (!needs_slots || view.id().is_some_and(|id| view.owns_slots(id)))
    }

    /// Returns true if a majority of the masters flag `about`, now that `node` does.
    pub(crate) fn is_completed_by(node: NodeNo, about: NodeIx, view: &View) -> bool {
        let counts = |view: &NodeView| {
            view.is_responsive() && view.suspects(about) && Quorum::counts_flags_of(view)
        };
        if !counts(view.node(node)) {
            return false;
        }
        let flags = view.nodes().filter(|(_, view)| counts(view)).count();
        flags >= majority(view.node(node).voters().len())
    }

    /// Returns the masters that the node counts against `about`, starting with the node itself.
    #[must_use]
    pub fn reporters(self, view: &NodeView, about: NodeIx) -> Vec<NodeIx> {
        let mut reporters = Vec::new();
        if self.counts_own_flag && (view.suspects(about) || view.marks_failed(about)) {
            reporters.extend(view.id());
        }
        reporters.extend(view.reporters(about));
        reporters
    }
}
