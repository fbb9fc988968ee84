//! For how long two masters serve the same slots, each to the clients that reach it.
//!
//! The protocol does not promise that this never happens: a master that was replaced goes on until it notices that it
//! is cut off (§6.6), or hears of its successor (§5.8). So it is measured, and is no breach.

use std::collections::BTreeSet;

use crate::invariants::{EventContext, InvariantCheck, Report, ReportContext};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use crate::world::view::{NodeView, View};
use sim_node::effect::notice::{NodeRole, Notice};
use sim_store::slot::Slot;
use sim_store::time::Time;

/// Measures for how long slots are served twice.
#[derive(Debug, Default)]
pub(super) struct SplitBrainTimer {
    /// Since when they are, if they are now.
    since: Option<Time>,
    /// The nodes that have told of something on which this depends.
    dirty: BTreeSet<NodeNo>,
}

impl InvariantCheck for SplitBrainTimer {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let may_matter = match ctx.record.what {
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Role { .. } | Notice::Slots { .. } | Notice::State { .. } => {
                    self.dirty.insert(node);
                    false
                }
                Notice::AllTold => self.dirty.remove(&node),
                _ => false,
            },
            RecordPayload::Ended { .. } | RecordPayload::Crashed { .. } => true,
            RecordPayload::Fault(fault) => matches!(fault, Fault::Pause(_) | Fault::Resume(_)),
            _ => false,
        };
        if may_matter {
            self.measure(ctx.record.at, report);
            let is_served_twice = is_served_twice(ctx.view);
            self.since = self.since.or(Some(ctx.record.at)).filter(|_| is_served_twice);
        }
    }

    fn finish(&mut self, ctx: &ReportContext<'_>, report: &mut Report) {
        self.measure(ctx.now, report);
    }
}

impl SplitBrainTimer {
    fn measure(&self, now: Time, report: &mut Report) {
        if let Some(since) = self.since {
            report.served_twice = report.served_twice.max(now.since(since));
        }
    }
}

/// Whether two masters that say ok own the same slot, each in its own view.
fn is_served_twice(view: &View) -> bool {
    let serves = |node_view: &&NodeView| {
        node_view.is_responsive() && node_view.state_ok() && node_view.role() == NodeRole::Master
    };
    let nodes = view.nodes().map(|(_, node_view)| node_view).filter(serves);
    let mut own: Vec<(Slot, Slot)> = nodes
        .flat_map(|node_view| {
            let runs = node_view.slots().runs().iter();
            runs.filter(|run| node_view.name() == Some(run.owner)).map(|run| (run.first, run.last))
        })
        .collect();
    own.sort_unstable();
    own.windows(2).any(|pair| pair[0].1 >= pair[1].0)
}

#[cfg(test)]
mod tests {
    use crate::invariants::mock_cluster::{MockCluster, moved, state};
    use sim_node::effect::notice::NodeRole;
    use sim_store::time::Span;

    use super::*;
    use sim_store::id::NodeIx;

    #[test]
    fn replaced_master_that_serves_is_split_brain() {
        let mut mock = MockCluster::new();
        let promoted = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
        mock.emit_batch(3, [promoted, moved(0, Some(3))]);
        mock.advance(Span::secs(3));
        assert_eq!(mock.served_twice(), Span::ZERO, "it goes on still");
        mock.emit(0, state(false));
        assert_eq!(mock.served_twice(), Span::secs(3));
        mock.advance(Span::secs(3));
        mock.emit(0, state(false));
        assert_eq!(mock.served_twice(), Span::secs(3));
    }
}
