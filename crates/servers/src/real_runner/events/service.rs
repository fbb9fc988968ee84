//! Combines dry runs, snapshots and logs into the admission that a simulated node would publish.

use crate::real_runner::events::{EventSink, TraceReader};
use crate::real_runner::{NodeSnapshot, ObservedService};
use sim_engine::network::NodeNo;
use sim_engine::world::observe::ServiceUpdate;
use sim_node::effect::admission::{
    Access, Admission, AskTarget, DownReason, Obstacle, PauseReason, SlotRoute,
};
use sim_node::effect::notice::Coverage;
use sim_store::slot::Slot;

/// The evidence on one process's treatment of clients.
#[derive(Debug, Default)]
pub(super) struct TracedService {
    /// The access and `holds_writes` from the last dry run. There is none on the wall clock.
    tested: Option<(Access, bool)>,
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
        let by_state =
            self.down_reason.map_or(Access::Served, |it| Access::Down(Obstacle::ClusterDown(it)));
        let (mut access, holds_writes) = self.tested.unwrap_or((by_state, false));

        // A reply does not give the reason for a pause or for CLUSTERDOWN.
        if let Access::WritesHeld(why) | Access::WritesRefused(why) | Access::Down(why) =
            &mut access
        {
            match why {
                Obstacle::Pause(reason) => *reason = self.pause_reason,
                Obstacle::ClusterDown(reason) => *reason = self.down_reason.unwrap_or(*reason),
                _ => {}
            }
        }
        Admission { access, holds_writes, open_slots: self.open_slots.clone() }
    }
}

impl<S: EventSink> TraceReader<'_, S> {
    pub(super) fn observed_service(&mut self, node: NodeNo, observed: ObservedService) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        let tested = match observed {
            ObservedService::Blocked => {
                return self.sink.service(node, ServiceUpdate::Blocked, &self.ids);
            }
            ObservedService::Unblocked => {
                return self.sink.service(node, ServiceUpdate::Unblocked, &self.ids);
            }
            ObservedService::Tested { access, holds_writes } => Some((access, holds_writes)),
            ObservedService::Redirects => None,
            ObservedService::Unknown => {
                self.sink.service(node, ServiceUpdate::Unobservable, &self.ids);
                None
            }
        };

        let service = &mut process.service;
        if matches!(service.tested, Some((_, true))) && !matches!(tested, Some((_, true))) {
            service.pause_reason = PauseReason::Unknown;
        }
        service.tested = tested;
        self.publish_admission(node);
    }

    pub(super) fn listed_service(&mut self, node: NodeNo, snapshot: &NodeSnapshot, why: Coverage) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        let Some(myself) = snapshot.myself() else { return };
        let service = &mut process.service;

        service.down_reason = match why {
            _ if snapshot.state_ok() => None,
            Coverage::Minority { .. } => Some(DownReason::Minority),
            Coverage::OwnerFailed(_) | Coverage::Unassigned(_) => Some(DownReason::Coverage),
            _ => Some(DownReason::Delay),
        };

        // A server ignores MIGRATING unless it owns the slot, and IMPORTING unless a peer does.
        service.open_slots.clear();
        for (slot, target) in snapshot.migrating() {
            if myself.slots.contains(slot) {
                let line = snapshot.lines.iter().find(|line| line.id == target);
                let address = line.and_then(|line| Some((line.ip?, line.port).into()));
                let target = AskTarget { name: self.ids.intern(target), address };
                service.open_slots.push((slot, SlotRoute::Migrating(target)));
            }
        }
        for slot in snapshot.importing() {
            if snapshot.lines.iter().any(|line| line.id != myself.id && line.slots.contains(slot)) {
                service.open_slots.push((slot, SlotRoute::Importing));
            }
        }
        service.open_slots.sort_by_key(|&(slot, _)| slot);
        self.publish_admission(node);
    }

    fn publish_admission(&mut self, node: NodeNo) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        let service = &mut process.service;
        if !process.has_snapshot && service.tested.is_none() {
            return;
        }

        let admission = service.admission();
        if service.published.as_ref() != Some(&admission) {
            self.sink.service(node, ServiceUpdate::Admission(&admission), &self.ids);
            service.published = Some(admission);
        }
    }
}
