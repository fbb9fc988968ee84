//! Slot map discovery for a simulated client.

use std::sync::Arc;

use crate::workload::client::{ExpectedReply, RefreshState, VirtualClient};
use crate::workload::endpoints::EndpointNo;
use crate::workload::settings::ClientLibrary;
use crate::workload::shared::SharedClientState;
use crate::workload::transport::Transport;
use sim_core::{Reply, Time};

/// A client that reuses its connections sends one in this many lookups to a random member, because
/// all of its connections may lead to nodes with an outdated slot map.
const RANDOM_LOOKUP_PERIOD: u32 = 16;

impl VirtualClient {
    /// Returns the endpoint for a request that any cluster member can answer.
    pub(super) fn random_endpoint(
        &mut self,
        net: &impl Transport,
        shared: &mut SharedClientState,
    ) -> EndpointNo {
        if shared.settings.reuses_connections {
            let connected = self.random_connected_endpoint();
            if let Some(endpoint) = connected {
                return endpoint;
            }
        }

        let members = shared.endpoints.members();
        let node = members[self.rng.below(members.len() as u32) as usize];
        shared.endpoints.of_node(net, node)
    }

    /// Picks an open connection. A timeout closes a connection, so this avoids the nodes that have
    /// failed.
    fn random_connected_endpoint(&mut self) -> Option<EndpointNo> {
        let all = (0..self.connections.len() as u32).map(EndpointNo);
        let open = Vec::from_iter(all.filter(|to| self.connections[to.index()].is_some()));
        let wants_any_member = self.rng.below(RANDOM_LOOKUP_PERIOD) == 0;
        if open.is_empty() || wants_any_member {
            return None;
        }
        Some(open[self.rng.below(open.len() as u32) as usize])
    }

    /// Sends `CLUSTER SLOTS` to refresh the slot map.
    pub(super) fn request_slots(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
    ) {
        let to = match shared.settings.library {
            ClientLibrary::Generic => self.random_endpoint(net, shared),
            ClientLibrary::RedisRbCluster => {
                // Try the members in turn, starting with the client's local node.
                let local_node = shared.settings.site.routing_site().node();
                let members = shared.endpoints.members();
                let local_index =
                    members.iter().position(|&node| Some(node) == local_node).unwrap_or(0);
                let node = members[(local_index + self.refresh_attempts as usize) % members.len()];
                shared.endpoints.of_node(net, node)
            }
        };

        self.refresh_attempts = self.refresh_attempts.wrapping_add(1);
        self.refresh = RefreshState::InFlight { to, until: net.now() + shared.settings.timeout };

        let connection = self.connection(net, shared, to);
        connection.expected_replies.push_back(ExpectedReply::Slots);
        net.send(connection.client, Arc::clone(&shared.commands.slots));
    }

    /// Handles the reply to `CLUSTER SLOTS`.
    pub(super) fn handle_slots_reply(
        &mut self,
        net: &impl Transport,
        shared: &mut SharedClientState,
        from: EndpointNo,
        reply: &Reply,
    ) {
        let has_slots = self.slot_map.update(reply, &mut shared.endpoints, from);
        if !has_slots {
            self.handle_failed_refresh(net, shared);
            self.refresh = RefreshState::Scheduled(net.now() + shared.settings.back_off);
            return;
        }

        self.refresh = RefreshState::Idle;
        self.refresh_attempts = 0;
        self.disconnected_since = None;
        shared.outages.regroup(self.slot_map.runs());
        shared.stats.refreshes += 1;
        self.plan_rounds(shared);
    }

    /// Handles a failed slot map refresh. If no node is reachable, this counts as an outage of all
    /// slots.
    pub(super) fn handle_failed_refresh(
        &mut self,
        net: &impl Transport,
        shared: &mut SharedClientState,
    ) {
        let RefreshState::InFlight { until, .. } = self.refresh else { return };
        if !shared.is_running || shared.settings.is_read_only() || shared.can_reach_any_node(net) {
            self.disconnected_since = None;
            return;
        }

        // The outage begins once the client has lost contact and its next command is due.
        let requested_at = Time(until.0.saturating_sub(shared.settings.timeout.0));
        let disconnected_since = *self.disconnected_since.get_or_insert(requested_at);
        let outage_start = disconnected_since.max(self.next_command_at);
        if outage_start <= net.now() {
            shared.outages.mark_all_unreachable(outage_start);
        }
    }
}
