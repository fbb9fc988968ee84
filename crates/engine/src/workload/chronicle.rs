//! What an observer writes down of the turns that can cost data.

use std::cell::RefCell;
use std::rc::Rc;

use crate::network::NodeNo;
use crate::world::{Observer, Record, Wants, What};
use sim_node::effect::Notice;
use sim_store::id::{Ids, NodeIx};
use sim_store::slot::Slot;
use sim_store::time::Time;

/// A turn that can cost data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DataChange {
    /// A replica took over what its master had.
    Promoted,
    /// A replica dropped its data for its master's.
    Loaded,
    /// A node got slots with all the keys that another one had in them.
    Imported(SlotImport),
    /// A node deleted all its keys.
    Flushed,
    /// A process has loaded its data and takes commands.
    Serving,
}

/// Slots that came with all their keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SlotImport {
    /// The node that has sent them.
    pub(crate) from: NodeIx,
    pub(crate) first: Slot,
    pub(crate) last: Slot,
}

/// Turns that were not looked at yet.
#[derive(Debug, Default)]
pub(crate) struct Chronicle(pub(crate) Vec<(Time, NodeNo, DataChange)>);

/// A chronicle that the world writes.
pub(crate) type SharedChronicle = Rc<RefCell<Chronicle>>;

impl Observer for Chronicle {
    fn wants(&self) -> Wants {
        Wants { notices: true, ..Wants::default() }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        let What::Notice { node, notice } = record.what else { return };
        let turn = match notice {
            Notice::Promoted { .. } => DataChange::Promoted,
            Notice::Loaded => DataChange::Loaded,
            Notice::Imported { from, first, last } => {
                DataChange::Imported(SlotImport { from, first, last })
            }
            Notice::Flushed => DataChange::Flushed,
            Notice::Serving => DataChange::Serving,
            _ => return,
        };
        self.0.push((record.at, node, turn));
    }
}
