//! The failure handling of redis-rb-cluster, which pings nodes in random order without delay and
//! sends the command to the first one that replies.

use std::sync::Arc;

use crate::workload::client::{CommandStage, ExpectedReply, VirtualClient};
use crate::workload::places::PlaceNo;
use crate::workload::shared::Shared;
use crate::workload::transport::Transport;

impl VirtualClient {
    /// Resets the list of nodes to probe for a command.
    pub(super) fn look_for_any_node(&mut self, shared: &Shared, place: usize) {
        self.untried.resize(self.commands.len(), Vec::new());
        self.untried[place] = shared.places.members().to_vec();
    }

    /// Probes the next random node, or fails the command if none remain.
    pub(super) fn ask_next(&mut self, net: &mut impl Transport, shared: &mut Shared, place: usize) {
        let untried = self.untried.get_mut(place).filter(|untried| !untried.is_empty());
        let Some(untried) = untried else { return self.fail(net.now(), shared, place) };
        let at = self.draws.below(untried.len() as u32);
        let to = shared.places.of(net, untried.swap_remove(at as usize));
        self.sent += 1;
        let number = self.sent;
        let until = net.now() + shared.settings.timeout;
        let Some(command) = &mut self.commands[place] else { return };
        command.stage = CommandStage::Probing { number, to, until };
        let connection = self.connection(net, shared, to);
        connection.awaited.push_back(ExpectedReply::Pong(place, number));
        net.send(connection.client, Arc::clone(&shared.phrases.ping));
    }

    /// Returns the endpoint being probed for a command, unless `number` refers to an earlier probe.
    fn asked(&self, place: usize, number: u64) -> Option<PlaceNo> {
        match self.commands[place]?.stage {
            CommandStage::Probing { number: its, to, .. } if its == number => Some(to),
            _ => None,
        }
    }

    /// Sends the command to the node that replied to the probe.
    pub(super) fn found(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        place: usize,
        number: u64,
    ) {
        if let Some(to) = self.asked(place, number) {
            self.send(net, shared, place, to, false);
        }
    }

    /// Schedules the next probe immediately after a failed one.
    pub(super) fn not_found(&mut self, net: &impl Transport, place: usize, number: u64) {
        if self.asked(place, number).is_some()
            && let Some(command) = &mut self.commands[place]
        {
            command.stage = CommandStage::Resting(net.now());
        }
    }
}
