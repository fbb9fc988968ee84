//! Finds the events in which failure reports arrived. In a large cluster, most events are reports.

use sim_core::NodeIx;
use sim_engine::{IdMap, NodeNo};

#[derive(Debug, Default)]
pub(super) struct ReportIndex {
    /// The reports by receiver and by suspect, oldest first.
    arrivals: Vec<IdMap<Vec<ReportArrival>>>,
}

#[derive(Debug)]
struct ReportArrival {
    reporter: NodeIx,
    event: u32,
}

impl ReportIndex {
    pub(super) fn insert(&mut self, node: NodeNo, about: NodeIx, reporter: NodeIx, event: usize) {
        if self.arrivals.len() <= node.index() {
            self.arrivals.resize_with(node.index() + 1, IdMap::default);
        }
        let event = u32::try_from(event).expect("more events would not fit into memory");
        self.arrivals[node.index()].entry(about).push(ReportArrival { reporter, event });
    }

    pub(super) fn latest(&self, node: NodeNo, about: NodeIx, reporter: NodeIx) -> Option<usize> {
        let arrivals = self.arrivals.get(node.index())?.get(about)?;
        let latest = arrivals.iter().rfind(|arrival| arrival.reporter == reporter)?;
        Some(latest.event as usize)
    }
}
