//! Which slots are served, as the nodes themselves see it.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::world::{Fault, View, What};
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_store::slot::{SLOTS, SlotSet};
use sim_store::time::Time;

/// Masters that hold back writes for a manual failover, and since when.
pub type Holding = BTreeMap<NodeNo, Time>;

/// The slots whose masters take requests, or would if they did not wait for a replica.
pub fn served_by(view: &View) -> SlotSet {
    served(view, &Holding::new(), Time::ZERO)
}

/// The slots whose masters take requests.
pub fn served(view: &View, holding: &Holding, now: Time) -> SlotSet {
    let mut served = SlotSet::default();
    for (node, its) in view.nodes() {
        let pause = its.timing().failover_pause().span();
        let holds = holding.get(&node).is_some_and(|&since| now < since + pause);
        if its.answers() && its.state_ok() && !holds && its.role() == NodeRole::Master {
            let own = its.slots().runs().iter().filter(|run| Some(run.owner) == its.name());
            own.for_each(|run| served.insert_run(run.first, run.last));
        }
    }
    served
}

impl View {
    /// Whether each slot has a master that takes requests.
    #[must_use]
    pub fn serves_all_slots(&self) -> bool {
        served_by(self).len() == SLOTS
    }
}

/// Whether other slots may be served after this.
pub fn may_change(what: &What<'_>) -> bool {
    match what {
        What::Fault(fault) => matches!(fault, Fault::Pause(_) | Fault::Resume(_)),
        What::Started { .. } | What::Crashed { .. } | What::Ended { .. } => true,
        What::Notice { notice, .. } => matches!(
            notice,
            Notice::State { .. }
                | Notice::Slots { .. }
                | Notice::Role { .. }
                | Notice::Promoted { .. }
                | Notice::Yields(_)
        ),
        _ => false,
    }
}
