//! For how long two masters serve the same slots, each to the clients that reach it.
//!
//! The protocol does not promise that this never happens: a master that was replaced goes on until it notices that it
//! is cut off (§6.6), or hears of its successor (§5.8). So it is measured, and is no breach.

use std::collections::BTreeSet;

use crate::invariants::{Aftermath, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::{Fault, What};
use crate::world::view::{NodeView, View};
use sim_node::effect::notice::{NodeRole, Notice};
use sim_store::slot::Slot;
use sim_store::time::Time;

/// Measures for how long slots are served twice.
#[derive(Debug, Default)]
pub(super) struct Rivals {
    /// Since when they are, if they are now.
    since: Option<Time>,
    /// The nodes that have told of something on which this depends.
    news: BTreeSet<NodeNo>,
}

impl InvariantCheck for Rivals {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        let may_matter = match scene.record.what {
            What::Notice { node, notice } => match notice {
                Notice::Role { .. } | Notice::Slots { .. } | Notice::State { .. } => {
                    self.news.insert(node);
                    false
                }
                Notice::AllTold => self.news.remove(&node),
                _ => false,
            },
            What::Ended { .. } | What::Crashed { .. } => true,
            What::Fault(fault) => matches!(fault, Fault::Pause(_) | Fault::Resume(_)),
            _ => false,
        };
        if may_matter {
            self.measure(scene.record.at, report);
            let is_served_twice = is_served_twice(scene.view);
            self.since = self.since.or(Some(scene.record.at)).filter(|_| is_served_twice);
        }
    }

    fn look(&mut self, aftermath: &Aftermath<'_>, report: &mut Report) {
        self.measure(aftermath.now, report);
    }
}

impl Rivals {
    fn measure(&self, now: Time, report: &mut Report) {
        if let Some(since) = self.since {
            report.served_twice = report.served_twice.max(now.since(since));
        }
    }
}

/// Whether two masters that say ok own the same slot, each in its own view.
fn is_served_twice(view: &View) -> bool {
    let serves =
        |its: &&NodeView| its.answers() && its.state_ok() && its.role() == NodeRole::Master;
    let nodes = view.nodes().map(|(_, its)| its).filter(serves);
    let mut own: Vec<(Slot, Slot)> = nodes
        .flat_map(|its| {
            let runs = its.slots().runs().iter();
            runs.filter(|run| its.name() == Some(run.owner)).map(|run| (run.first, run.last))
        })
        .collect();
    own.sort_unstable();
    own.windows(2).any(|pair| pair[0].1 >= pair[1].0)
}

#[cfg(test)]
mod tests {
    use crate::invariants::tale::{Tale, moved, state};
    use sim_node::effect::notice::NodeRole;
    use sim_store::time::Span;

    use super::*;
    use sim_store::id::NodeIx;

    #[test]
    fn a_replaced_master_that_goes_on_is_a_rival() {
        let mut tale = Tale::new();
        let promoted = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
        tale.handle(3, [promoted, moved(0, Some(3))]);
        tale.pass(Span::secs(3));
        assert_eq!(tale.served_twice(), Span::ZERO, "it goes on still");
        tale.tell(0, state(false));
        assert_eq!(tale.served_twice(), Span::secs(3));
        tale.pass(Span::secs(3));
        tale.tell(0, state(false));
        assert_eq!(tale.served_twice(), Span::secs(3));
    }
}
