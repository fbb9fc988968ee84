//! Audits the simulator's own bookkeeping in builds with debug assertions.
//!
//! The state is divided into parts: each node, and then the network. The parts are audited in turn,
//! at intervals proportional to their size, so that audits take a small, fixed share of any run.
//! They do not affect the run, and do not allocate in an idle cluster without a workload.

use crate::network::message::LinkKind;
use crate::network::{NodeNo, Site};
use crate::world::event::WorldEvent;
use crate::world::machine::BusyState;
use crate::world::{Program, World};
use sim_node::{Bus, LinkId, Node};

/// The number of events that pay for the audit of one peer, key or connection.
const EVENTS_PER_ENTRY: u64 = 64;
/// The cost of auditing an empty part, in entries.
const FIXED_COST: u64 = 16;
/// The number of entries that are audited at the end of even the shortest run.
const FINAL_ENTRIES: u64 = 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct AuditSchedule {
    /// The event count at which the next audit runs.
    pub(super) due: u64,
    /// The next part: a node's index, or the number of nodes for the network.
    part: usize,
}

impl<P: Program> World<P> {
    #[cold]
    pub(super) fn audit_next_part(&mut self) {
        self.audit_part(self.audits.part);
        let part = (self.audits.part + 1) % (self.node_count() + 1);
        let due = self.stats.events + self.audit_cost(part) * EVENTS_PER_ENTRY;
        self.audits = AuditSchedule { due, part };
    }

    /// Audits the final state of a run. A short run with a large state only audits some parts.
    pub fn audit_at_end(&self) {
        if !cfg!(debug_assertions) {
            return;
        }
        let mut budget = FINAL_ENTRIES + self.stats.events / EVENTS_PER_ENTRY;
        // The periodic audits start at the other end.
        for part in (0..=self.node_count()).rev() {
            let cost = self.audit_cost(part);
            if cost <= budget {
                budget -= cost;
                self.audit_part(part);
            }
        }
    }

    fn audit_cost(&self, part: usize) -> u64 {
        if part == self.node_count() {
            return FIXED_COST + self.network.connections().len() as u64;
        }
        let Some(node) = self.node(NodeNo(part as u32)).and_then(P::as_node) else {
            return FIXED_COST;
        };
        let peers = node.cluster().map_or(0, |bus| bus.table.len());
        FIXED_COST + (peers + node.keys.total_len()) as u64
    }

    fn audit_part(&self, part: usize) {
        if part == self.node_count() {
            self.network.audit();
            self.audit_references();
            self.audit_bus_connections();
            self.audit_slot_owners();
            return;
        }
        let number = NodeNo(part as u32);
        if let Some(node) = self.node(number).and_then(P::as_node) {
            node.audit(&self.ids);
            self.audit_links_of(number);
        }
    }

    /// Asserts that the reference counts of the connections match their holders.
    fn audit_references(&self) {
        // Counting for each connection would allocate, so compare sums weighted by connection.
        let weight = |link: LinkId| link.connection() as u64 + 1;

        // References are held by real servers, queued events and unread inputs.
        let mut actual_sum: u64 =
            self.remote.links().chain(self.refusals.references()).map(weight).sum();
        for event in self.queue.items() {
            if let WorldEvent::Link(link, _) = event.kind {
                actual_sum += weight(link);
            }
        }
        for running in self.machines.iter().filter_map(|machine| machine.running.as_ref()) {
            for pending in &running.inbox {
                actual_sum += pending.input.link().map_or(0, weight);
            }
        }

        let mut recorded_sum = 0;
        for (link, connection) in self.network.connections() {
            recorded_sum += weight(link) * u64::from(connection.references);
        }
        assert_eq!(recorded_sum, actual_sum, "wrong reference count of a connection");

        for &free in &self.outbox.free_connections {
            // Each connection has two consecutive link IDs, one for each end.
            let link = LinkId(free * 2);
            assert!(self.network.connection(link).retired, "a free ID is in use");
        }
    }

    /// Returns a node if all its effects have been executed, so that the network must agree with it.
    fn node_without_pending_effects(&self, number: NodeNo) -> Option<&Node> {
        let running = self.machines[number.index()].running.as_ref()?;
        if !running.deferred.is_empty() || matches!(running.busy, BusyState::Crashing) {
            return None;
        }
        running.program.as_node()
    }

    /// Asserts that each bus and replication link of a node is one of its sockets.
    fn audit_links_of(&self, number: NodeNo) {
        let Some(node) = self.node_without_pending_effects(number) else { return };

        if let Some(bus) = node.cluster() {
            self.audit_bus_links(number, bus);
        }

        if let Some(link) = node.replication.upstream.link()
            && link != LinkId::ENDED
        {
            self.audit_socket(number, link);
        }
        for replica in &node.replication.replicas {
            self.audit_socket(number, replica.link);
        }
    }

    fn audit_bus_links(&self, number: NodeNo, bus: &Bus) {
        let running = &self.machines[number.index()].running;
        let has_redials = running.iter().any(|running| running.redials.is_some());
        for &peer in bus.table.order() {
            let Some(link) = bus.table.link(peer) else { continue };
            if self.network.connection(link).retired
                && (has_redials || self.refusals.find(link).is_some())
            {
                continue;
            }
            self.audit_socket(number, link);
            assert_eq!(
                self.network.connection(link).kind,
                LinkKind::Bus(peer),
                "wrong peer of a link"
            );
        }
    }

    fn audit_socket(&self, number: NodeNo, link: LinkId) {
        let end = self.network.connection(link).end(link);
        let is_own = end.state.is_in_use() && end.site() == Some(Site::Node(number));
        assert!(is_own, "{number:?} refers to a closed socket: {link:?} at {:?}", self.now);
    }

    /// Asserts that each outbound bus socket is in its node's table.
    fn audit_bus_connections(&self) {
        for (link, connection) in self.network.connections() {
            let end = connection.end(link);
            if let LinkKind::Bus(peer) = connection.kind
                && end.state.is_in_use()
                && let Some(Site::Node(number)) = end.site()
                && let Some(node) = self.node_without_pending_effects(number)
            {
                let known = node.cluster().and_then(|bus| bus.table.link(peer));
                assert_eq!(known, Some(link), "{number:?} leaked a socket");
            }
        }
    }
}

#[cfg(debug_assertions)]
#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::connection::EndState;
    use crate::network::message::Message;
    use crate::world::Setup;
    use sim_core::{Seed, Slot, Span, Time};
    use sim_node::config::Config;
    use sim_node::{Epoch, Input, PeerIx, Table};

    /// A bus link of the test cluster.
    const LINK: LinkId = LinkId(0);

    fn cluster() -> World {
        let config = Config { port: 7_000, ..Config::default() };
        let mut world = World::new(Setup::cluster(Seed(1), 3, 0, &config));
        world.run_until(Time::ZERO + Span::secs(1)).unwrap();
        world
    }

    fn bus(world: &mut World, node: usize) -> &mut Bus {
        world.machines[node].running.as_mut().unwrap().program.cluster_mut().unwrap()
    }

    fn table(world: &mut World) -> &mut Table {
        &mut bus(world, 1).table
    }

    #[test]
    fn accepts_an_intact_cluster() {
        let world = cluster();
        assert!(world.network.is_open(LINK));
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "slot count differs")]
    fn runs_periodically() {
        let mut world = cluster();
        table(&mut world).set_slot_count(PeerIx(0), 7);
        world.run_until(Time::ZERO + Span::secs(600)).unwrap();
    }

    #[test]
    fn slot_owners_follow_claims_epochs_and_exits() {
        let mut world = cluster();
        let original = world.slot_owners().owner(Slot::LAST);
        assert_eq!(original, Some(NodeNo(2)));

        let bus = bus(&mut world, 1);
        let myself = bus.myself;
        bus.del_slot(Slot::LAST);
        bus.add_slot(Slot::LAST, myself);
        world.handle(NodeNo(1), Input::EndOfIteration);
        assert_eq!(world.slot_owners().owner(Slot::LAST), original);

        table(&mut world).set_config_epoch(myself, Epoch(9));
        world.handle(NodeNo(1), Input::EndOfIteration);
        assert_eq!(world.slot_owners().owner(Slot::LAST), Some(NodeNo(1)));

        world.end_process(NodeNo(1), None);
        assert_eq!(world.slot_owners().owner(Slot::LAST), original);
        world.audit_slot_owners();
    }

    #[test]
    #[should_panic(expected = "stale slot owners")]
    fn detects_an_unnoticed_claim() {
        let mut world = cluster();
        drop(world.slot_owners());
        bus(&mut world, 0).del_slot(Slot::FIRST);
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "wrong reference count")]
    fn detects_a_leaked_reference() {
        let mut world = cluster();
        world.network.connection_mut(LINK).references += 1;
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "still in use")]
    fn detects_an_early_release() {
        let mut world = cluster();
        world.network.connection_mut(LINK).retired = true;
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "a free ID is in use")]
    fn detects_a_wrong_free_list() {
        let mut world = cluster();
        world.outbox.free_connections.push(0);
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "stale path state")]
    fn detects_a_stale_path() {
        let mut world = cluster();
        world.network.connection_mut(LINK).end_mut(LINK).impaired = true;
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "belongs to no connection")]
    fn detects_a_leaked_message() {
        let mut world = cluster();
        world.network.hold(world.now, world.current_event, LINK, Message::Close);
        world.network.take_held(LINK);
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "closed socket")]
    fn detects_a_dangling_link() {
        let mut world = cluster();
        world.network.connection_mut(LINK).end_mut(LINK).state = EndState::Closed;
        world.audit_at_end();
    }

    #[test]
    #[should_panic(expected = "leaked a socket")]
    fn detects_a_leaked_socket() {
        let mut world = cluster();
        table(&mut world).set_link(PeerIx(0), None);
        world.audit_at_end();
    }
}
