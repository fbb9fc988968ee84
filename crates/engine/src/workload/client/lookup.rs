//! Slot map discovery for a simulated client.

use std::sync::Arc;

use crate::workload::client::{ExpectedReply, Refresh, VirtualClient};
use crate::workload::places::PlaceNo;
use crate::workload::settings::Library;
use crate::workload::shared::Shared;
use crate::workload::transport::Transport;
use sim_store::resp::Reply;
use sim_store::time::Time;

impl VirtualClient {
    /// Returns the endpoint of a random cluster member.
    pub(super) fn somebody(&mut self, net: &impl Transport, shared: &mut Shared) -> PlaceNo {
        let members = shared.places.members();
        let node = members[self.draws.below(members.len() as u32) as usize];
        shared.places.of(net, node)
    }

    /// Sends `CLUSTER SLOTS` to refresh the slot map.
    pub(super) fn ask_for_slots(&mut self, net: &mut impl Transport, shared: &mut Shared) {
        let to = match (shared.settings.library, shared.settings.site) {
            (Library::Usual, _) => self.somebody(net, shared),
            (Library::RedisRbCluster, site) => {
                let (own, members) = (site.gate().node(), shared.places.members());
                let first = members.iter().position(|&node| Some(node) == own).unwrap_or(0);
                let next = members[(first + self.in_vain as usize) % members.len()];
                shared.places.of(net, next)
            }
        };
        self.in_vain = self.in_vain.wrapping_add(1);
        self.refresh = Refresh::Asked(to, net.now() + shared.settings.timeout);
        let connection = self.connection(net, shared, to);
        connection.awaited.push_back(ExpectedReply::Slots);
        net.send(connection.client, Arc::clone(&shared.phrases.slots));
    }

    /// Handles the reply to `CLUSTER SLOTS`.
    pub(super) fn learn_slots(
        &mut self,
        net: &impl Transport,
        shared: &mut Shared,
        from: PlaceNo,
        reply: &Reply,
    ) {
        if self.map.learn(reply, &mut shared.places, from) {
            self.refresh = Refresh::No;
            (self.in_vain, self.lost_since) = (0, None);
            shared.outages.divide(self.map.runs());
            shared.tally.refreshes += 1;
        } else {
            self.learned_nothing(net, shared);
            self.refresh = Refresh::At(net.now() + shared.settings.back_off);
        }
    }

    /// Handles a failed slot map refresh. If no node is reachable, this counts as an outage of all
    /// slots.
    pub(super) fn learned_nothing(&mut self, net: &impl Transport, shared: &mut Shared) {
        let Refresh::Asked(_, until) = self.refresh else { return };
        let writes = shared.settings.checks || shared.settings.reads_per_mille < 1_000;
        if !shared.begins || !writes || shared.can_reach_a_node(net) {
            self.lost_since = None;
            return;
        }
        let asked = Time(until.0.saturating_sub(shared.settings.timeout.0));
        let lost_since = *self.lost_since.get_or_insert(asked);
        let wants_to_write = lost_since.max(self.due);
        if wants_to_write <= net.now() {
            shared.outages.none_is_reached(wants_to_write);
        }
    }
}
