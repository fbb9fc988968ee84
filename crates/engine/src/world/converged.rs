//! Startup of clusters that are already converged when the run begins.
//!
//! Processes boot in zero virtual time. They start with open bus links and a recent pong from every
//! peer, and all replicas are already in sync.

use crate::network::message::LinkKind;
use crate::network::{ConnectRequest, NodeNo, Site};
use crate::world::fingerprint::EventTag;
use crate::world::initial_topology::InitialTopology;
use crate::world::{Program, RecordPayload, World};
use sim_core::Span;
use sim_node::{Ctx, Effect, Input, LinkId, PeerIx};

impl<P: Program> World<P> {
    /// Brings up a cluster that is already converged. If any member fails to start, the other
    /// members connect to each other in the normal way instead.
    pub(super) fn start_converged(&mut self, topology: &InitialTopology) {
        let members: Vec<NodeNo> = topology.members().collect();
        let mut present_members = members.clone();
        present_members.retain(|&node| topology.is_present(node));

        for &node in &present_members {
            self.fingerprint.mix_event(EventTag::PreformedStart, node.0);
            if self.machines[node.index()].running.is_none() {
                self.start_instantly(node);
            }
        }
        if !present_members.iter().all(|&node| self.is_listening(node)) {
            return;
        }

        // Connect the full mesh of bus links.
        self.network.reserve_connections(members.len() * members.len());
        for &node in &present_members {
            self.open_bus_links(node, topology, &members);
        }

        // A snapshot records the replication position, which exists only once there is a replica.
        let with_data = self.install_datasets(&present_members);
        let offsets = self.attach_replicas(topology, &members);
        for node in with_data {
            self.write_snapshot(node);
        }

        // In a converged cluster, every node knows the replication offsets of its peers.
        for &node in &present_members {
            self.with_program(node, |program, _| program.init_offsets(&offsets));
            self.call_and_execute(node, |program, ctx| program.publish_initial_admission(ctx));
        }
    }

    /// Moves the data of each node from its setup into its process. Returns the nodes that have any.
    fn install_datasets(&mut self, nodes: &[NodeNo]) -> Vec<NodeNo> {
        let mut with_data = Vec::new();
        for &node in nodes {
            if let Some(keys) = self.machines[node.index()].setup.dataset.take() {
                self.with_program(node, |program, _| program.init_keys(keys));
                with_data.push(node);
            }
        }
        with_data
    }

    /// Gives a running node with save points a current RDB file, in no time.
    pub fn write_snapshot(&mut self, node: NodeNo) {
        self.with_program(node, |program, ctx| program.init_snapshot(ctx));
    }

    fn is_listening(&self, node: NodeNo) -> bool {
        self.machines[node.index()].running.as_ref().is_some_and(|running| running.listening)
    }

    /// Attaches each running replica to its master. Returns the replication offset of both nodes of
    /// each pair, unless it is zero.
    fn attach_replicas(
        &mut self,
        topology: &InitialTopology,
        members: &[NodeNo],
    ) -> Vec<(PeerIx, u64)> {
        let mut offsets = Vec::new();
        for master in &topology.masters {
            for &replica in &master.replicas {
                if !topology.is_present(replica) || !topology.is_present(master.node) {
                    continue;
                }
                let Some(offset) = self.attach_replica(replica, master.node) else { continue };
                if offset == 0 {
                    continue;
                }

                // A node's position in `members` is its index in every node table.
                for node in [master.node, replica] {
                    if let Some(index) = members.iter().position(|&member| member == node) {
                        offsets.push((PeerIx::nth(index), offset));
                    }
                }
            }
        }
        offsets
    }

    /// Starts a process and runs its boot steps in zero virtual time.
    fn start_instantly(&mut self, node: NodeNo) {
        self.boot(node);

        // Run each boot step that the process requests, instead of setting a timer for it.
        while self.remove_effects(|effect| matches!(effect, Effect::ScheduleBootStep(_))) {
            self.with_program(node, |program, ctx| program.handle(Input::BootStep, ctx));
            self.record_key_events(node);
        }

        // `Listen` is handled here, because executing it would start the cron at a fixed time.
        let wants_to_listen = self.remove_effects(|effect| matches!(effect, Effect::Listen));
        self.execute_effects(node);
        if !wants_to_listen {
            return;
        }
        self.open_ports(node);

        // Give the cron a random phase, as if the process had been running for a while.
        let Some(running) = &mut self.machines[node.index()].running else { return };
        let phase = running.loop_rng.span(Span::ZERO, running.program.tick_period());
        let incarnation = running.incarnation;
        self.next_tick(node, incarnation, phase);
    }

    /// Removes the matching effects from the outbox and returns true if there were any.
    fn remove_effects(&mut self, matches: impl Fn(&Effect) -> bool) -> bool {
        let before = self.outbox.effects.len();
        self.outbox.effects.retain(|effect| !matches(effect));
        self.outbox.effects.len() < before
    }

    /// Opens a node's bus links to every other running member.
    fn open_bus_links(&mut self, node: NodeNo, topology: &InitialTopology, members: &[NodeNo]) {
        let Some(own_index) = members.iter().position(|&member| member == node) else { return };
        let Some(running) = &self.machines[node.index()].running else { return };
        let capabilities = running.program.capabilities();

        let mut links = vec![None; members.len()];
        for (index, &peer) in members.iter().enumerate() {
            if peer != node && topology.is_present(peer) {
                let link = self.open_connection(node, peer, LinkKind::Bus(PeerIx::nth(index)));
                links[index] = Some(link);
                self.with_program(peer, |program, _| {
                    program.init_inbound_link(PeerIx::nth(own_index), link.other());
                    program.init_capabilities(PeerIx::nth(own_index), capabilities);
                });
            }
        }
        self.call_and_execute(node, |program, ctx| program.init_converged(&links, ctx));
    }

    /// Connects a replica to its master as if the initial sync had already completed. Returns the
    /// replication offset of both, or `None` if the replica is not attached.
    fn attach_replica(&mut self, replica: NodeNo, master: NodeNo) -> Option<u64> {
        let replica_config = self.machines[replica.index()].setup.config.clone();
        if !replica_config.can_sync_from(&self.machines[master.index()].setup.config) {
            // The replica connects by itself, and its attempts to sync fail.
            return None;
        }

        let link = self.open_connection(replica, master, LinkKind::Replication);
        let master_end = self.network.link_end(link.other());
        let dump = self.call_and_execute(master, |program, ctx| {
            program.init_replica(&master_end, &replica_config, ctx)
        })??;

        self.call_and_execute(replica, |program, ctx| program.init_master_link(link, &dump, ctx));
        dump.keys.position.map(|position| position.offset)
    }

    /// Creates an established connection without a handshake.
    fn open_connection(&mut self, from: NodeNo, to: NodeNo, kind: LinkKind) -> LinkId {
        let is_bus = matches!(kind, LinkKind::Bus(_));
        let target = &self.machines[to.index()].setup;
        let to_port = if is_bus { target.bus_port() } else { target.config.port };

        let link = self.outbox.new_link();
        let request =
            ConnectRequest { link, kind, from: Site::Node(from), to_ip: target.ip, to_port };
        self.network.dial(self.now, request);
        self.network.accept(link, Site::Node(to));
        self.network.establish(link);

        if self.observers.subscription.links && is_bus {
            self.record(RecordPayload::LinkUp { link, from, to: Some(Site::Node(to)) });
        }
        link
    }

    /// Calls a function on a node's program and executes the resulting effects.
    fn call_and_execute<T>(
        &mut self,
        node: NodeNo,
        action: impl FnOnce(&mut P, &mut Ctx<'_>) -> T,
    ) -> Option<T> {
        let answer = self.with_program(node, action);
        self.execute_effects(node);
        answer
    }

    fn with_program<T>(
        &mut self,
        node: NodeNo,
        action: impl FnOnce(&mut P, &mut Ctx<'_>) -> T,
    ) -> Option<T> {
        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, self.now);
        let running = machine.running.as_mut()?;
        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.outbox };
        Some(action(&mut running.program, &mut ctx))
    }
}
