//! Combines dry runs, snapshots and logs into the admission that a simulated node would publish.

use crate::virtual_time::events::{EventSink, TraceReader};
use crate::virtual_time::{NodeSnapshot, ObservedService};
use sim_core::Slot;
use sim_engine::{NodeNo, ServiceUpdate};
use sim_node::{Access, Admission, Coverage, DownReason, PauseReason, SlotRoute, UnavailableCause};

/// The evidence on one process's treatment of clients.
#[derive(Debug, Default)]
pub(super) struct TracedService {
    /// The access that the last dry run found. There is none on the wall clock.
    probed_access: Option<Access>,
    /// True if the last dry run found a write pause.
    blocks_writes: bool,
    /// `None` while the cluster state is `ok`.
    down_reason: Option<DownReason>,
    open_slots: Vec<(Slot, SlotRoute)>,
    /// The last request for a pause since the previous pause ended.
    pub(super) pause_reason: PauseReason,
    published: Option<Admission>,
}

impl TracedService {
    pub(super) fn note_log(&mut self, line: &str) {
        if line.contains("Manual failover requested by replica") {
            self.pause_reason = PauseReason::Failover;
        } else if line.contains("Waiting for replicas before shutting down") {
            self.pause_reason = PauseReason::Shutdown;
        }
    }

    fn admission(&self) -> Admission {
        let implied_by_cluster_state = match self.down_reason {
            Some(reason) => Access::Down(UnavailableCause::ClusterDown(reason)),
            None => Access::Served,
        };
        let mut access = self.probed_access.unwrap_or(implied_by_cluster_state);

        // A reply does not give the reason for a pause or for CLUSTERDOWN.
        if let Access::WritesPostponed(why) | Access::WritesRefused(why) | Access::Down(why) =
            &mut access
        {
            match why {
                UnavailableCause::Pause(reason) => *reason = self.pause_reason,
                UnavailableCause::ClusterDown(reason) => {
                    *reason = self.down_reason.unwrap_or(*reason)
                }
                _ => {}
            }
        }
        Admission {
            access,
            has_postponed_writes: self.blocks_writes,
            open_slots: self.open_slots.clone(),
        }
    }

    fn set_probe_result(&mut self, access: Option<Access>, holds_writes: bool) {
        let has_pause_ended = self.blocks_writes && !holds_writes;
        if has_pause_ended {
            self.pause_reason = PauseReason::Unknown;
        }
        self.probed_access = access;
        self.blocks_writes = holds_writes;
    }

    fn clear_probe_result(&mut self) {
        self.set_probe_result(None, false);
    }
}

impl<S: EventSink> TraceReader<'_, S> {
    /// Passes a change in a node's treatment of clients to the sink.
    pub(super) fn on_observed_service(&mut self, node: NodeNo, observed: ObservedService) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        match observed {
            ObservedService::Blocked => {
                self.sink.update_service(node, ServiceUpdate::Blocked, &self.ids)
            }
            ObservedService::Unblocked => {
                self.sink.update_service(node, ServiceUpdate::Unblocked, &self.ids);
            }
            ObservedService::Probed { access, blocks_writes } => {
                process.service.set_probe_result(Some(access), blocks_writes);
                self.publish_admission(node);
            }
            ObservedService::Redirects => {
                process.service.clear_probe_result();
                self.publish_admission(node);
            }
            ObservedService::Unknown => {
                self.sink.update_service(node, ServiceUpdate::Unobservable, &self.ids);
                process.service.clear_probe_result();
                self.publish_admission(node);
            }
        }
    }

    /// Updates which commands a node admits, from the cluster state and the migrating and importing
    /// slots in its snapshot. `coverage` is the reason for that state.
    pub(super) fn update_service_from_snapshot(
        &mut self,
        node: NodeNo,
        snapshot: &NodeSnapshot,
        coverage: Coverage,
    ) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        if snapshot.myself().is_none() {
            return;
        }
        let service = &mut process.service;

        service.down_reason = match coverage {
            _ if snapshot.state_ok() => None,
            Coverage::Minority { .. } => Some(DownReason::Minority),
            Coverage::OwnerFailed(_) | Coverage::Unassigned(_) => Some(DownReason::Coverage),
            _ => Some(DownReason::Delay),
        };

        service.open_slots = snapshot.slot_routes(&mut self.ids);
        self.publish_admission(node);
    }

    fn publish_admission(&mut self, node: NodeNo) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        let service = &mut process.service;
        if !process.has_snapshot && service.probed_access.is_none() {
            return;
        }

        let admission = service.admission();
        if service.published.as_ref() != Some(&admission) {
            self.sink.update_service(node, ServiceUpdate::Admission(&admission), &self.ids);
            service.published = Some(admission);
        }
    }
}
