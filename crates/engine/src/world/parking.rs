//! Lets the nodes of a large cluster redial their dead peers without an event for each attempt.
//!
//! Before a cron run, a node *parks* its unlinked peers if all their ports are closed. It then dials
//! them with a single [`Effect::Redial`]. The delay of a refusal depends only on the two nodes and
//! the dial time, so the world computes it lazily, if the node gets another input within a round trip.
//!
//! Anything that could give a refusal a consequence unparks the peers first: a fault, a new
//! listener, or a node that blocks or broadcasts. The attempts in flight then become the
//! events of `refusals`, with their original times and order. Parking changes only event counts,
//! fingerprints, link IDs and the source ports that are derived from them.

use crate::network::message::Message;
use crate::network::{NodeNo, Site};
use crate::world::calendar::HORIZON;
use crate::world::effects::is_instant_record;
use crate::world::event::WorldEvent;
use crate::world::fingerprint::EventTag;
use crate::world::machine::ProcessStatus;
use crate::world::observe::RecordPayload;
use crate::world::queue::EventKey;
use crate::world::{Program, World};
use sim_core::{EventId, Span, Time};
use sim_node::{Ctx, Effect, LinkId, Node, Packet, Redial};

/// Smaller clusters gain too little to give up the link IDs of the general path.
const NODES_MIN: usize = 65;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ParkingState {
    Off,
    /// An exit closes sockets in the order of their link IDs, so parking must not precede it.
    AwaitingExits,
    On,
}

/// The connection attempts of one cron run, while some of them may be in flight.
#[derive(Debug, Clone)]
pub(crate) struct RedialRound {
    dialled_at: Time,
    /// The event ID of the first parked peer's refusal. The others follow it.
    first_id: EventId,
    cause: EventId,
    /// The pings that the same cron run has written to these links.
    held_packets: Vec<HeldPacket>,
}

#[derive(Debug, Clone)]
struct HeldPacket {
    link: LinkId,
    lost_at: EventKey,
    packet: Box<Packet>,
}

impl RedialRound {
    fn refusal_key(&self, round_trip: Span, position: u16) -> EventKey {
        let id = EventId(self.first_id.0 + u64::from(position));
        EventKey { at: self.dialled_at + round_trip, id }
    }
}

impl<P: Program> World<P> {
    #[must_use]
    pub fn is_parking_worthwhile(&self) -> bool {
        self.machines.len() >= NODES_MIN && self.network.longest_refusal() < HORIZON
    }

    /// Lets the nodes park their dead peers from now on, unless an observer follows the links. A later
    /// fault may then affect simultaneous connections in another order.
    pub fn allow_parking(&mut self) {
        if self.parking == ParkingState::Off
            && self.is_parking_worthwhile()
            && !self.observers.subscription.links
        {
            self.parking = ParkingState::AwaitingExits;
        }
    }

    /// Gives every later connection attempt its own event.
    pub(super) fn stop_parking(&mut self) {
        self.unpark_all();
        self.parking = ParkingState::Off;
    }

    /// Returns true if an earlier fault has yet to close the sockets of a process.
    fn is_exit_pending(&self) -> bool {
        let is_exiting = |node: NodeNo| {
            let machine = &self.machines[node.index()];
            let server = machine.running.as_ref().and_then(|running| running.program.as_node());
            machine.has_lingering_ports
                || matches!(self.status(node), ProcessStatus::Starting | ProcessStatus::Crashing)
                || server.is_some_and(Node::is_shutting_down)
        };
        !self.armed_crashes.is_empty()
            || (0..self.machines.len() as u32).map(NodeNo).any(is_exiting)
    }

    /// Prepares a node's parked peers for its cron run.
    pub(super) fn park_peers(&mut self, node: NodeNo) {
        let Some(running) = &self.machines[node.index()].running else { return };
        let Some(server) = running.program.as_node() else { return };
        let is_ready = running.inbox.is_empty() && running.redials.is_none();
        if is_ready && !server.has_peers_to_park() {
            return;
        }

        if self.parking == ParkingState::AwaitingExits {
            if self.is_exit_pending() {
                return;
            }
            self.parking = ParkingState::On;
        }

        self.unpark_peers(node);
        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, self.now);
        let server = machine.running.as_mut().and_then(|running| running.program.as_node_mut());
        let Some(server) = server.filter(|server| is_ready && server.can_ignore_refusals()) else {
            return;
        };

        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.outbox };
        machine.has_parked_peers =
            server.try_park_peers(&mut ctx, |to| self.network.closed_port(node, to));
        self.network.add_retired_connections(self.outbox.next_connection);
    }

    /// Executes [`Effect::Redial`].
    pub(super) fn begin_redials(&mut self, node: NodeNo, parked: u16, attempts: u16) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        running.redials = Some(RedialRound {
            dialled_at: self.now,
            first_id: EventId(self.last_id.0 + 1),
            cause: self.current_event,
            held_packets: Vec::new(),
        });
        self.last_id.0 += u64::from(parked);
        self.stats.dialled += u64::from(attempts);
        self.fingerprint.mix_event(EventTag::Redial, attempts.into());

        let all_refused_at = self.now + self.network.longest_refusal() + Span::micros(1);
        self.schedule(all_refused_at, WorldEvent::EndRedials(node));
    }

    /// Returns the attempt that `link` belongs to, if that is a parked peer's.
    #[inline]
    pub(super) fn redial_on(&self, node: NodeNo, link: LinkId) -> Option<Redial> {
        let machine = &self.machines[node.index()];
        if !machine.has_parked_peers || !self.network.connection(link).retired {
            return None;
        }
        machine.running.as_ref()?.program.as_node()?.redial_on(link)
    }

    /// Keeps a packet until the attempt that it waits for is refused.
    #[cold]
    pub(super) fn send_on_redial(&mut self, node: NodeNo, redial: Redial, packet: Box<Packet>) {
        let link = redial.link;
        self.count_sent(&packet);
        if self.observers.subscription.packets {
            let to = Some(Site::Node(self.network.owner_of(redial.port)));
            self.record(RecordPayload::Sent { link, from: node, to, packet: &packet });
        }

        let running = self.machines[node.index()].running.as_mut();
        let Some(round) = running.and_then(|running| running.redials.as_mut()) else { return };
        let round_trip = self.network.refusal_of(round.dialled_at, node, redial.port).round_trip();
        let lost_at = round.refusal_key(round_trip, redial.position);
        round.held_packets.push(HeldPacket { link, lost_at, packet });
    }

    /// Tells a node which of its attempts have been refused by now.
    pub(super) fn end_refused_redials(&mut self, node: NodeNo) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        let Some(round) = &mut running.redials else { return };
        let Some(server) = running.program.as_node_mut() else { return };

        let reached = EventKey { at: self.now, id: self.last_run_id };
        let round_trip = self.network.refusal_times(round.dialled_at, node);
        let has_attempts_left = if round.dialled_at + self.network.longest_refusal() < self.now {
            server.end_all_redials(round_trip);
            false
        } else {
            server.end_redials(round_trip, |span, position| {
                round.refusal_key(span, position) <= reached
            })
        };
        let lost =
            Vec::from_iter(round.held_packets.extract_if(.., |held| held.lost_at <= reached));
        if !has_attempts_left {
            running.redials = None;
        }
        for HeldPacket { link, packet, .. } in lost {
            self.discard_message(link, Message::Packet(packet));
        }
    }

    /// Unparks a node's peers if the input that it has just handled makes their refusals matter.
    /// Its effects must not have been executed yet.
    pub(super) fn review_redials(&mut self, node: NodeNo) {
        let Some(running) = &self.machines[node.index()].running else { return };
        let Some(server) = running.program.as_node() else { return };
        let effects = &self.outbox.effects;
        let new_round = effects.iter().position(|effect| matches!(effect, Effect::Redial { .. }));
        if new_round.is_none() && running.redials.is_none() {
            return;
        }

        let can_hold_packets = new_round.is_some() && self.interceptors.is_empty();
        let can_stay_parked = server.can_ignore_refusals()
            && self.armed_crashes.is_empty()
            && effects.iter().all(|effect| self.leaves_redials_alone(effect, can_hold_packets));
        if can_stay_parked {
            return;
        }
        match new_round {
            Some(index) => self.replace_redial_effect(node, index),
            None => self.unpark_peers(node),
        }
    }

    /// Returns true if an effect neither needs a parked peer's connection nor blocks its process.
    fn leaves_redials_alone(&self, effect: &Effect, can_hold_packets: bool) -> bool {
        match effect {
            Effect::Send(link, _) => can_hold_packets || !self.network.connection(*link).retired,
            Effect::Redial { .. } | Effect::ReplSend(..) | Effect::Frame(..) => true,
            Effect::SaveConfigInstantly { .. } => false,
            _ => is_instant_record(effect),
        }
    }

    /// Unparks a node's peers, and replaces its pending [`Effect::Redial`] with ordinary attempts.
    fn replace_redial_effect(&mut self, node: NodeNo, index: usize) {
        let machine = &mut self.machines[node.index()];
        machine.has_parked_peers = false;
        let server = machine.running.as_mut().and_then(|running| running.program.as_node_mut());
        let Some(server) = server else { return };

        let redials = server.unpark_peers(&mut self.outbox);
        let Some(bus) = server.cluster() else { return };
        let connects = redials.iter().map(|redial| Effect::Connect {
            link: redial.link,
            peer: redial.peer,
            to: self.ids.endpoint(bus.table.endpoint(redial.peer)),
        });
        self.outbox.effects.splice(index..=index, connects);
    }

    /// Unparks a node's peers, and schedules the refusals of the attempts in flight.
    #[inline]
    pub(super) fn unpark_peers(&mut self, node: NodeNo) {
        if self.machines[node.index()].has_parked_peers {
            self.schedule_redials(node);
        }
    }

    /// Unparks a node's peers if it has attempts in flight. Call this before the process blocks.
    #[inline]
    pub(super) fn unpark_dialled_peers(&mut self, node: NodeNo) {
        let machine = &self.machines[node.index()];
        if machine.has_parked_peers
            && machine.running.iter().any(|running| running.redials.is_some())
        {
            self.schedule_redials(node);
        }
    }

    fn schedule_redials(&mut self, node: NodeNo) {
        self.end_refused_redials(node);
        let machine = &mut self.machines[node.index()];
        machine.has_parked_peers = false;
        let Some(running) = &mut machine.running else { return };
        let Some(server) = running.program.as_node_mut() else { return };

        let redials = server.unpark_peers(&mut self.outbox);
        let Some(round) = running.redials.take() else { return };
        for redial in redials {
            let request = self.network.refusal_of(round.dialled_at, node, redial.port);
            let key = round.refusal_key(request.round_trip(), redial.position);
            self.insert_refusal(key, round.cause, node, redial, request);
        }
        for HeldPacket { link, packet, .. } in round.held_packets {
            self.materialise(link);
            self.network.hold(round.dialled_at, round.cause, link, Message::Packet(packet));
        }
    }

    pub(super) fn unpark_all(&mut self) {
        if self.parking == ParkingState::On {
            for node in (0..self.machines.len() as u32).map(NodeNo) {
                self.unpark_peers(node);
            }
        }
    }
}
