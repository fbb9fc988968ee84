//! Imitates the failure handling of redis-rb-cluster. That client pings the nodes in random order,
//! with no delay between attempts, and sends the command to the first node that replies.

use std::sync::Arc;

use crate::workload::client::{CommandStage, ExpectedReply, VirtualClient};
use crate::workload::endpoints::EndpointNo;
use crate::workload::shared::SharedClientState;
use crate::workload::transport::Transport;

impl VirtualClient {
    /// Resets the list of nodes to probe for a command.
    pub(super) fn reset_probe_list(&mut self, shared: &SharedClientState, position: usize) {
        self.untried.resize(self.commands.len(), Vec::new());
        self.untried[position] = shared.endpoints.members().to_vec();
    }

    /// Sends PING to a random node that has not been tried yet, to find one on which to retry the
    /// command at a pipeline position. Fails the command if no node remains.
    pub(super) fn probe_next(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
    ) {
        let untried = self.untried.get_mut(position).filter(|untried| !untried.is_empty());
        let Some(untried) = untried else {
            self.fail(net.now(), shared, position);
            return;
        };
        let index = self.rng.below(untried.len() as u32);
        let node = untried.swap_remove(index as usize);
        let to = shared.endpoints.of_node(net, node);

        self.last_sequence += 1;
        let sequence = self.last_sequence;
        let until = net.now() + shared.settings.timeout;
        let Some(command) = &mut self.commands[position] else { return };
        command.stage = CommandStage::Probing { sequence, to, until };

        let connection = self.connection(net, shared, to);
        connection.expected_replies.push_back(ExpectedReply::Pong { position, sequence });
        net.send(connection.client, Arc::clone(&shared.commands.ping));
    }

    /// Returns the endpoint that a command is probing, or `None` if the sequence number is stale.
    fn probed_endpoint(&self, position: usize, sequence: u64) -> Option<EndpointNo> {
        match self.commands[position]?.stage {
            CommandStage::Probing { sequence: sent, to, .. } if sent == sequence => Some(to),
            _ => None,
        }
    }

    /// Sends the command to the node that replied to the probe.
    pub(super) fn probe_succeeded(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
        sequence: u64,
    ) {
        if let Some(to) = self.probed_endpoint(position, sequence) {
            self.send(net, shared, position, to, false);
        }
    }

    /// Schedules the next probe immediately after a failed one.
    pub(super) fn probe_failed(&mut self, net: &impl Transport, position: usize, sequence: u64) {
        if self.probed_endpoint(position, sequence).is_some()
            && let Some(command) = &mut self.commands[position]
        {
            command.stage = CommandStage::BackingOff(net.now());
        }
    }
}
