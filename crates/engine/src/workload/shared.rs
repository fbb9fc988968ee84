//! State shared by the clients of a workload.

use crate::network::Site;
use crate::workload::acks::{Ack, AckLog};
use crate::workload::checks::ConsistencyChecks;
use crate::workload::command_cache::CommandCache;
use crate::workload::endpoints::{EndpointNo, EndpointTable, knows_slots};
use crate::workload::history::{AckedValue, KeyNo, WriteHistory};
use crate::workload::outage::{WriteAttempt, WriteOutages};
use crate::workload::settings::WorkloadSettings;
use crate::workload::summary::ClientStats;
use crate::workload::transport::Transport;
use crate::world::ProcessStatus;

#[derive(Debug, Clone)]
pub(crate) struct SharedClientState {
    /// The workload's index in `ClientGroups`.
    pub(crate) number: u32,
    pub(crate) settings: WorkloadSettings,
    pub(crate) endpoints: EndpointTable,
    pub(crate) history: WriteHistory,
    /// Used instead of `history` when running against real servers.
    pub(crate) acks: AckLog,
    pub(crate) checks: ConsistencyChecks,
    pub(crate) commands: CommandCache,
    pub(crate) stats: ClientStats,
    pub(crate) outages: WriteOutages,
    /// Whether clients may start new commands.
    pub(crate) is_running: bool,
}

impl SharedClientState {
    /// Records a write acknowledged by the node at the given endpoint.
    pub(crate) fn record_ack(
        &mut self,
        net: &impl Transport,
        key: KeyNo,
        written: AckedValue,
        endpoint: EndpointNo,
    ) {
        let value = written.value;
        self.stats.acknowledged += 1;
        self.outages.record_success(self.history.slot(key), endpoint, net.now());

        if let Some(world) = net.world() {
            if let Some(node) = self.endpoints.node_at(world, endpoint) {
                self.history.record_ack(world, key, written, node);
            }
        } else {
            // The data of real servers cannot be inspected, so only the reply is logged.
            let node = self.endpoints.member_at(net, endpoint);
            self.history.set_value(key, value);
            self.acks.acknowledge(self.history.name(key), Ack { value, at: net.now(), node });
        }

        if self.settings.checks {
            self.checks.record_ack(key, value);
        }
    }

    /// Returns true if the clients can reach a node that has a slot map. Always true for real
    /// servers.
    pub(crate) fn can_reach_any_node(&self, net: &impl Transport) -> bool {
        let Some(world) = net.world() else { return true };
        let clients = self.settings.site.routing_site();
        let paths = world.graph();

        self.endpoints.members().iter().any(|&node| {
            world.status(node) == ProcessStatus::Running
                && !paths.between(clients, Site::Node(node)).is_closed()
                && !paths.between(Site::Node(node), clients).is_closed()
                && world.node(node).is_some_and(knows_slots)
        })
    }

    /// Records a failed command for outage tracking. A failed read only counts if it is the
    /// consistency check that precedes a write.
    pub(crate) fn record_failure(&mut self, key: KeyNo, attempt: WriteAttempt, is_read: bool) {
        if !is_read || self.settings.checks {
            self.outages.record_failure(self.history.slot(key), attempt);
        }
    }

    /// Records a command that got an error reply.
    pub(crate) fn record_error(
        &mut self,
        key: KeyNo,
        attempt: WriteAttempt,
        is_read: bool,
        error: &str,
    ) {
        self.record_failure(key, attempt, is_read);
        if is_read {
            self.stats.failed_reads += 1;
            return;
        }

        // The entry API would allocate a string for every error.
        let code = error.split(' ').next().unwrap_or_default();
        match self.stats.refused.get_mut(code) {
            Some(count) => *count += 1,
            None => {
                self.stats.refused.insert(code.to_owned(), 1);
            }
        }
    }
}
