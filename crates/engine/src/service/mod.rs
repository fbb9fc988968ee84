//! The record of service: which slots clients could read and write, over time.
//!
//! Every report takes its downtime from here. `docs/downtime.md` defines the terms.
//!
//! 1. Each node publishes its [`Admission`](sim_node::Admission).
//! 2. A [`ServiceLog`] observes the run, and keeps the changes that matter to clients.
//! 3. [`ServiceLog::to_record`] replays them for the scenario's clients and for each side of each
//!    partition. This needs hindsight, for example to tell that a master's writes were doomed.
//!
//! Assertions cannot wait for hindsight, so [`first_unserved`] applies the same rules to one instant.

mod cluster;
mod current;
mod downtime;
pub(crate) mod history;
mod log;
mod majority;
mod replay;
mod stale_masters;

pub use current::{NodeService, first_unserved};
pub use downtime::{Downtime, OutageCause, SlotsOutage};
pub(crate) use history::FailoverVeto;
pub use history::{OutagePeriod, ServiceCursor, ServiceHistory, SlotService};
pub use log::ServiceLog;
pub use majority::UnresponsiveMaster;
pub(crate) use sim_node::{Access, DownReason, UnavailableCause};
pub use stale_masters::StaleMasterPeriod;

use crate::network::NodeNo;

/// The service of a whole run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceRecord {
    /// The service for the scenario's clients, which reach every node unless a step cuts them off.
    pub clients: ServiceHistory,
    /// The sides of all partitions, in the order in which they formed.
    pub sides: Vec<SideService>,
    pub stale_periods: Vec<StaleMasterPeriod>,
    /// The service for clients that move to the majority side whenever a master is cut off for long
    /// enough to matter, or is a [`UnresponsiveMaster`]. `None` if the scenario's clients get the same.
    pub majority: Option<ServiceHistory>,
}

impl ServiceRecord {
    /// Returns the history that shows the progress of failovers, which happen on the majority side.
    #[must_use]
    pub fn majority_history(&self) -> &ServiceHistory {
        self.majority.as_ref().unwrap_or(&self.clients)
    }
}

/// The service for a client that reaches only one side of a partition, while that side exists.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SideService {
    pub nodes: Vec<NodeNo>,
    pub history: ServiceHistory,
}
