//! Startup of clusters that are already converged when the run begins.
//!
//! Processes boot in zero virtual time. They start with open bus links and a recent pong from every
//! peer, and all replicas are already in sync.

use crate::network::message::Kind;
use crate::network::{Dial, NodeNo, Site};
use crate::world::fingerprint::EventTag;
use crate::world::formation::{Formation, FormedMaster};
use crate::world::{Program, RecordPayload, World};
use sim_node::effect::{Ctx, Effect, Input, LinkId};
use sim_node::table::PeerIx;
use sim_store::time::Span;

impl<P: Program> World<P> {
    /// Brings up a cluster that is already converged. If any member fails to start, the other
    /// members connect to each other in the normal way instead.
    pub(super) fn begin_settled(&mut self, formation: &Formation) {
        let members: Vec<NodeNo> = formation.members().collect();
        let present = |node: &NodeNo| formation.is_present(*node);
        for &node in members.iter().filter(|node| present(node)) {
            self.fingerprint.absorb_event(EventTag::FormedStart, node.0);
            if self.machines[node.index()].running.is_none() {
                self.start_instantly(node);
            }
        }
        let serves = |node: &NodeNo| {
            self.machines[node.index()].running.as_ref().is_some_and(|running| running.listening)
        };
        if !members.iter().filter(|node| present(node)).all(serves) {
            return;
        }
        self.network.reserve_connections(members.len() * members.len());
        for &node in members.iter().filter(|node| present(node)) {
            self.settle(node, formation, &members);
        }
        let mut offsets = Vec::new();
        for FormedMaster { node: master, replicas, .. } in &formation.masters {
            for replica in replicas.iter().filter(|replica| present(replica) && present(master)) {
                let offset = self.attach(*replica, *master).filter(|&offset| offset > 0);
                let Some(offset) = offset else { continue };
                for node in [master, replica] {
                    let at = members.iter().position(|member| member == node);
                    offsets.extend(at.map(|at| (PeerIx::nth(at), offset)));
                }
            }
        }
        for &node in members.iter().filter(|node| present(node)) {
            self.with_program(node, |program, _| program.settle_offsets(&offsets));
            self.call_and_execute(node, |program, ctx| program.publish_initial_admission(ctx));
        }
    }

    /// Starts a process and runs its boot steps in zero virtual time.
    fn start_instantly(&mut self, node: NodeNo) {
        self.boot(node);
        while self.remove_effects(|effect| matches!(effect, Effect::BootStepIn(_))) {
            self.with_program(node, |program, ctx| program.handle(Input::BootStep, ctx));
            self.record_key_events(node);
        }
        let listens = self.remove_effects(|effect| matches!(effect, Effect::Listen));
        self.execute_effects(node);
        if listens {
            self.open_ports(node);
            let Some(running) = &mut self.machines[node.index()].running else { return };
            // Give the cron a random phase, as if the process had been running for a while.
            let next = running.loop_rng.span(Span::ZERO, running.program.tick_period());
            let incarnation = running.incarnation;
            self.next_tick(node, incarnation, next);
        }
    }

    /// Removes the matching effects from the outbox and returns true if there were any.
    fn remove_effects(&mut self, matches: impl Fn(&Effect) -> bool) -> bool {
        let before = self.out.effects.len();
        self.out.effects.retain(|effect| !matches(effect));
        self.out.effects.len() < before
    }

    /// Opens a node's bus links to every other running member.
    fn settle(&mut self, node: NodeNo, formation: &Formation, members: &[NodeNo]) {
        let mut links = Vec::with_capacity(members.len());
        for (at, &peer) in members.iter().enumerate() {
            let kind = Kind::Bus(PeerIx::nth(at));
            let has_link = peer != node && formation.is_present(peer);
            links.push(has_link.then(|| self.open_connection(node, peer, kind)));
        }
        self.call_and_execute(node, |program, ctx| program.settle(&links, ctx));
    }

    /// Connects a replica to its master as if the initial sync had already completed. Returns the
    /// replication offset of both, or `None` if the replica is not attached.
    fn attach(&mut self, replica: NodeNo, master: NodeNo) -> Option<u64> {
        let replica_config = self.machines[replica.index()].setup.config.clone();
        if !replica_config.can_sync_from(&self.machines[master.index()].setup.config) {
            // The replica connects by itself, and its attempts to sync fail.
            return None;
        }
        let link = self.open_connection(replica, master, Kind::Replication);
        let end = self.network.link_end(link.other());
        let sent = self.call_and_execute(master, |program, ctx| {
            program.settle_replica(&end, &replica_config, ctx)
        })??;
        self.call_and_execute(replica, |program, ctx| program.settle_upstream(link, &sent, ctx));
        sent.keys.position.map(|position| position.offset)
    }

    /// Creates an established connection without a handshake.
    fn open_connection(&mut self, from: NodeNo, to: NodeNo, kind: Kind) -> LinkId {
        let link = self.out.new_link();
        let setup = &self.machines[to.index()].setup;
        let to_port = match kind {
            Kind::Bus(_) => {
                setup.config.port.saturating_add(sim_store::id::Endpoint::BUS_PORT_OFFSET)
            }
            _ => setup.config.port,
        };
        let (from_site, to_ip) = (Site::Node(from), setup.ip);
        self.network.dial(self.now, Dial { link, kind, from: from_site, to_ip, to_port });
        self.network.accept(link, Site::Node(to));
        self.network.establish(link);
        if self.observers.wants.links && matches!(kind, Kind::Bus(_)) {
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
        act: impl FnOnce(&mut P, &mut Ctx<'_>) -> T,
    ) -> Option<T> {
        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, self.now);
        let running = machine.running.as_mut()?;
        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.out };
        Some(act(&mut running.program, &mut ctx))
    }
}
