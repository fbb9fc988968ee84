//! An observer that records the events that can cause data loss.

use std::cell::RefCell;
use std::rc::Rc;

use crate::network::NodeNo;
use crate::world::{Observer, RecordPayload, Subscription, WorldRecord};
use sim_core::{Ids, NodeIx, Slot, Time};
use sim_node::Notice;

/// An event that replaces some or all of a node's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DataChange {
    /// A replica was promoted.
    Promoted,
    /// A replica completed a full resync.
    FullResync,
    /// A node received slots through an atomic migration.
    Imported(ImportedRange),
    /// A node flushed all of its keys.
    Flushed,
    /// A command may have changed the slots that a node claims, or their priority.
    ClaimChanged,
    /// A master lost a range of slots and discarded their keys.
    SlotsDiscarded { first: Slot, last: Slot },
    /// A process finished loading and started serving commands.
    StartedServing,
    /// A node lost its replication link, or started without one. Its data has not changed yet, but
    /// a full resync may follow.
    MasterLinkLost { is_start: bool },
}

/// A slot range received through an atomic migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ImportedRange {
    pub(crate) from: NodeIx,
    pub(crate) first: Slot,
    pub(crate) last: Slot,
}

/// The data changes that have not been processed yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct DataChangeLog(pub(crate) Vec<(Time, NodeNo, DataChange)>);

pub(crate) type SharedChangeLog = Rc<RefCell<DataChangeLog>>;

impl Observer for DataChangeLog {
    fn subscription(&self) -> Subscription {
        Subscription { notices: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let RecordPayload::Notice { node, notice } = record.payload else { return };
        let change = match notice {
            Notice::Promoted { .. } => DataChange::Promoted,
            Notice::Loaded => DataChange::FullResync,
            Notice::SlotsImported { from, first, last } => {
                DataChange::Imported(ImportedRange { from, first, last })
            }
            Notice::Flushed => DataChange::Flushed,
            Notice::ClaimChanged => DataChange::ClaimChanged,
            Notice::SlotsDiscarded { first, last } => DataChange::SlotsDiscarded { first, last },
            Notice::Serving => DataChange::StartedServing,
            _ => return,
        };
        self.0.push((record.at, node, change));
    }
}

/// Adds [`DataChange::MasterLinkLost`] to a change log. This needs view notices, which are expensive.
pub(crate) struct MasterLinkObserver(pub(crate) SharedChangeLog);

impl Observer for MasterLinkObserver {
    fn subscription(&self) -> Subscription {
        Subscription { notices: true, views: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        if let RecordPayload::Notice { node, notice } = record.payload
            && matches!(notice, Notice::MasterLink { up: false } | Notice::Serving)
        {
            let change = DataChange::MasterLinkLost { is_start: notice == Notice::Serving };
            self.0.borrow_mut().0.push((record.at, node, change));
        }
    }
}
