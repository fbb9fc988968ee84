//! How redis-rb-cluster finds another node when one does not answer: it says PING to one after
//! another, by lot and without a pause, and sends the command to the first that answers.

use std::sync::Arc;

use crate::workload::client::{CommandStage, ExpectedReply, VirtualClient};
use crate::workload::places::PlaceNo;
use crate::workload::shared::Shared;
use crate::workload::transport::Transport;

impl VirtualClient {
    /// From now on any node may be asked on behalf of the command in a place.
    pub(super) fn look_for_any_node(&mut self, shared: &Shared, place: usize) {
        self.untried.resize(self.commands.len(), Vec::new());
        self.untried[place] = shared.places.members().to_vec();
    }

    /// Asks the next node, or gives up if there is none.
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

    /// Where a node was asked for, on behalf of the command in a place, if it is that one.
    fn asked(&self, place: usize, number: u64) -> Option<PlaceNo> {
        match self.commands[place]?.stage {
            CommandStage::Probing { number: its, to, .. } if its == number => Some(to),
            _ => None,
        }
    }

    /// A node has answered: the command goes there.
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

    /// A node has not answered: the next one is asked at once.
    pub(super) fn not_found(&mut self, net: &impl Transport, place: usize, number: u64) {
        if self.asked(place, number).is_some()
            && let Some(command) = &mut self.commands[place]
        {
            command.stage = CommandStage::Resting(net.now());
        }
    }
}
