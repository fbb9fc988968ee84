//! The engine's interface to [parked peers](crate::table::parked).

use crate::Node;
use crate::effect::{Ctx, Outbox};
use crate::table::parked::{ClosedPort, Redial};
use crate::wire::link::LinkId;
use sim_core::text::Level;
use sim_core::{Endpoint, Span};

/// With fewer dead peers, dialling them one by one is as fast.
const PARKED_PEERS_MIN: u32 = 4;

impl Node {
    /// Returns true if the node has enough peers without a link, and has not parked all of them.
    #[inline]
    pub fn has_peers_to_park(&self) -> bool {
        let table = &self.bus.table;
        table.counts().unlinked >= PARKED_PEERS_MIN && !table.are_unlinked_peers_parked()
    }

    /// Parks the peers that need a link, if `closed_port` finds that all of them refuse connections.
    /// No peer may be parked yet. Returns true on success.
    pub fn try_park_peers(
        &mut self,
        ctx: &mut Ctx<'_>,
        mut closed_port: impl FnMut(&Endpoint) -> Option<ClosedPort>,
    ) -> bool {
        let table = &mut self.bus.table;
        let mut closed = Vec::new();
        for &peer in table.order().iter().filter(|&&peer| table.needs_link(peer)) {
            let Some(port) = closed_port(&ctx.ids.endpoint(table.endpoint(peer))) else {
                return false;
            };
            closed.push((peer, port));
        }

        for (peer, port) in closed {
            table.park(peer, ctx.out.new_link(), port);
        }
        true
    }

    /// Unparks all peers, and returns the connection attempts that are in flight.
    pub fn unpark_peers(&mut self, out: &mut Outbox) -> Vec<Redial> {
        self.bus.table.unpark_all(&mut out.free_connections)
    }

    /// Returns the attempt in flight on the link of a parked peer.
    pub fn redial_on(&self, link: LinkId) -> Option<Redial> {
        self.bus.table.redial_on(link)
    }

    /// Returns true if refusals can go unreported until the next input. Observers have no say in
    /// this, because parking affects the IDs of later links.
    pub fn can_ignore_refusals(&self) -> bool {
        self.has_no_work_on_refusal() && self.config.loglevel > Level::Verbose
    }

    /// Ends the attempts that have been refused. `round_trip` returns microseconds, and `is_refused`
    /// gets an attempt's round trip and [position](Redial::position). Returns true if any are left.
    #[inline]
    pub fn end_redials(
        &mut self,
        round_trip: impl Fn(ClosedPort) -> u16,
        is_refused: impl Fn(Span, u16) -> bool,
    ) -> bool {
        self.bus.table.end_redials(round_trip, is_refused)
    }

    /// Like [`Node::end_redials`], once all attempts have been refused.
    #[inline]
    pub fn end_all_redials(&mut self, round_trip: impl Fn(ClosedPort) -> u16) {
        self.bus.table.end_all_redials(round_trip);
    }
}
