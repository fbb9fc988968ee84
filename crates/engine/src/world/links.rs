//! Connection setup, data transfer and teardown.
//!
//! Connecting takes a full three-way handshake, and the final ACK arrives ahead of the first data.
//! The kernel completes the handshake even if the process is paused.

use std::net::{IpAddr, Ipv4Addr};

use crate::network::connection::EndState;
use crate::network::message::{LinkKind, Message};
use crate::network::nagle::LoopIteration;
use crate::network::{ConnectOutcome, ConnectRequest, NodeNo, Retransmission, SendOutcome, Site};
use crate::world::event::LinkEvent;
use crate::world::fingerprint::EventTag;
use crate::world::machine::ProcessInput;
use crate::world::{ClientEvent, Program, RecordPayload, World};
use sim_core::{Endpoint, EventId, Time};
use sim_node::{CallError, LinkId, LinkLoss};

impl<P: Program> World<P> {
    /// Starts opening a connection.
    pub(super) fn dial(&mut self, request: ConnectRequest) {
        self.stats.dialled += 1;
        self.network.dial(self.now, request);
        self.attempt_connect(self.current_event, request.link, 0);
    }

    /// Starts opening a connection from a node to the bus port or the client port of `to`.
    #[inline(always)]
    pub(super) fn dial_from(&mut self, node: NodeNo, link: LinkId, kind: LinkKind, to: Endpoint) {
        let to_ip = to.ip.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let to_port = if matches!(kind, LinkKind::Bus(_)) { to.cport } else { to.port };
        self.dial(ConnectRequest { link, kind, from: Site::Node(node), to_ip, to_port });
    }

    /// Sends a SYN. Its cause is `by`, the event that started the connection attempt.
    fn attempt_connect(&mut self, by: EventId, link: LinkId, attempt: u32) {
        let (at, event) = match self.network.attempt_connect(self.now, link, attempt) {
            ConnectOutcome::Arrives(at) => (at, LinkEvent::Syn),
            ConnectOutcome::Refused(at) => (at, LinkEvent::NoListener),
            ConnectOutcome::RetryAt(at) => (at, LinkEvent::Retry(attempt + 1)),
            ConnectOutcome::FailsAt(at) => (at, LinkEvent::Refused),
        };
        self.schedule_with_cause(by, link, at, event);
    }

    pub(super) fn retry(&mut self, link: LinkId, attempt: u32) {
        self.fingerprint.mix_event(EventTag::SynRetry, link.0);
        if self.network.state(link) == EndState::Connecting {
            self.attempt_connect(self.cause, link, attempt);
        }
    }

    /// Handles a SYN arriving at the destination host.
    pub(super) fn on_syn(&mut self, link: LinkId) {
        self.fingerprint.mix_event(EventTag::Syn, link.0);
        let connection = self.network.connection(link);
        if connection.end(link).state != EndState::Connecting {
            return;
        }

        let answer = match self.network.listener(link) {
            Some(listener) if self.remote.contains(listener.node) => return self.dial_remote(link),
            Some(listener) => {
                self.network.accept(link, Site::Node(listener.node));
                LinkEvent::SynAck
            }
            None => LinkEvent::Refused,
        };
        let at = self.network.syn_reply_arrival(self.now, link);
        self.schedule_with_cause(self.cause, link, at, answer);
    }

    /// Completes a connection attempt that started while the port was closed. It still succeeds if
    /// a process started listening before the SYN arrived.
    pub(super) fn syn_without_listener(&mut self, link: LinkId) {
        let arrived = self.network.connection(link).last_arrival(link);
        match self.network.listener(link).filter(|listener| listener.since <= arrived) {
            Some(listener) => {
                self.network.accept(link, Site::Node(listener.node));
                self.on_syn_ack(link);
            }
            None => self.on_refused(link),
        }
    }

    /// Handles a SYN-ACK arriving at the connecting side.
    pub(super) fn on_syn_ack(&mut self, link: LinkId) {
        self.fingerprint.mix_event(EventTag::SynAck, link.0);
        let is_established = self.network.establish(link);
        if !is_established {
            // The socket was closed during the handshake, but a real server may have accepted it.
            self.end_remote(link.other());
            return;
        }

        // Send the final ACK, then notify the process or client that opened the connection.
        self.transmit_first(link, Message::Established);
        let connection = self.network.connection(link);
        match (connection.kind, connection.end(link).site()) {
            (LinkKind::Bus(_) | LinkKind::Replication, Some(Site::Node(node))) => {
                self.deliver_input(node, ProcessInput::Connected(link));
            }
            (LinkKind::Call, Some(Site::Node(node))) => {
                self.send_held(link);
                self.on_call_connected(node);
            }
            (LinkKind::Client(client), _) => {
                self.send_held(link);
                self.client_event(client, ClientEvent::Connected);
            }
            // Only client connections can originate outside a node.
            (LinkKind::Bus(_) | LinkKind::Replication | LinkKind::Call, _) => {}
        }
    }

    /// Handles a connection attempt that was refused or timed out.
    pub(super) fn on_refused(&mut self, link: LinkId) {
        self.fingerprint.mix_event(EventTag::Refused, link.0);
        let connection = self.network.connection(link);
        if connection.end(link).state != EndState::Connecting {
            return;
        }

        match (connection.kind, connection.end(link).site()) {
            (LinkKind::Bus(_) | LinkKind::Replication, Some(Site::Node(node))) => {
                // The socket is closed when the process reads this input.
                self.deliver_input(node, ProcessInput::ConnectionLost(link, LinkLoss::Refused));
            }
            (LinkKind::Call, Some(Site::Node(node))) => {
                self.forget_end(link);
                self.end_call(node, Some(CallError::Refused));
            }
            (LinkKind::Client(client), _) => {
                self.forget_end(link);
                self.client_event(client, ClientEvent::Refused);
            }
            // Only client connections can originate outside a node.
            (LinkKind::Bus(_) | LinkKind::Replication | LinkKind::Call, _) => {}
        }
    }

    /// Handles a message arriving at one end of a connection.
    #[inline(always)]
    pub(super) fn on_arrival(&mut self, link: LinkId, message: Message) {
        // The message may carry the ACK that Nagle's algorithm is waiting for.
        if link.is_initiator() && self.network.connection(link).can_flush(self.loop_iteration()) {
            self.send_held(link);
        }

        let connection = self.network.connection(link);
        let end = *connection.end(link);
        if end.state != EndState::Open {
            self.discard_message(link.other(), message);
            return;
        }

        let Some(Site::Node(node)) = end.site() else {
            self.client_message(link, message);
            return;
        };
        let answers_blocking_call = connection.kind == LinkKind::Call && link.is_initiator();
        if answers_blocking_call {
            self.on_call_message(node, link, message);
        } else {
            self.deliver_message(node, link, message);
        }
    }

    fn loop_iteration(&self) -> LoopIteration {
        LoopIteration { at: self.now, number: self.iteration }
    }

    /// Sends a message caused by the current event.
    #[inline]
    pub(super) fn transmit(&mut self, from: LinkId, message: Message) {
        self.transmit_with_cause(self.current_event, from, message);
    }

    /// Sends a message caused by the event `by`.
    #[inline(never)]
    fn transmit_with_cause(&mut self, by: EventId, from: LinkId, message: Message) {
        match self.network.send(self.loop_iteration(), by, from, message) {
            SendOutcome::Arrives(at, message) => {
                self.schedule_with_cause(by, from.other(), at, LinkEvent::Arrival(message));
            }
            SendOutcome::Held => {}
            SendOutcome::HeldUntil(at) => self.schedule_at(from, at, LinkEvent::Resend(self.now)),
            SendOutcome::Lost(message) => self.discard_message(from, message),
            SendOutcome::Rejected(at, message) => {
                self.discard_message(from, message);
                self.schedule_at(from, at, LinkEvent::Arrival(Message::Reset));
            }
        }
    }

    /// Sends a message ahead of any data that was buffered during the handshake.
    fn transmit_first(&mut self, from: LinkId, message: Message) {
        let mut waiting = self.network.take_held(from);
        self.transmit_with_cause(self.cause, from, message);
        while let Some((by, message)) = self.network.next_held(&mut waiting) {
            self.network.hold(self.now, by, from, message);
        }
    }

    /// Flushes a socket's send buffer. Does nothing if the socket is stopped.
    pub(super) fn send_held(&mut self, from: LinkId) {
        if self.network.is_stopped(from) {
            return;
        }
        let mut waiting = self.network.take_held(from);
        while let Some((by, message)) = self.network.next_held(&mut waiting) {
            self.transmit_with_cause(by, from, message);
        }
    }

    pub(super) fn schedule_resends(&mut self, resends: Vec<Retransmission>) {
        for Retransmission { link, at, since } in resends {
            self.schedule_at(link, at, LinkEvent::Resend(since));
            self.last_resend_at = self.last_resend_at.max(at);
        }
    }

    /// Returns the time of the last scheduled TCP retransmission. Until then, stale messages can still
    /// arrive, even on a connection that the sender has closed.
    #[must_use]
    pub fn last_resend_at(&self) -> Time {
        self.last_resend_at
    }

    /// Handles a retransmission timer. This does nothing if the path has been cut again. In that
    /// case, a new timer is set when the path is restored.
    pub(super) fn resend(&mut self, link: LinkId, since: Time) {
        self.fingerprint.mix_event(EventTag::Resend, link.0);
        if self.network.should_retransmit(self.now, link, since) {
            self.send_held(link);
        }
    }

    /// Closes one end of a connection with a FIN.
    pub(super) fn close(&mut self, link: LinkId) {
        self.close_with(link, Message::Close);
    }

    /// Closes one end of a connection, sending `fin_or_rst` if the connection is established.
    pub(super) fn close_with(&mut self, link: LinkId, fin_or_rst: Message) {
        let end = self.network.connection_mut(link).end_mut(link);
        if !end.state.is_in_use() {
            return;
        }
        let was_connecting = end.state == EndState::Connecting;
        end.state = EndState::Closed;

        let peer = link.other();
        if !self.network.state(peer).is_in_use() {
            // Neither end is left to read the buffered data.
            self.drop_held(link);
            self.drop_held(peer);
        } else if was_connecting {
            // The peer's process has not seen the connection yet, so it needs no notification.
            self.drop_held(link);
            self.forget_end(peer);
        } else {
            self.send_close(link, fin_or_rst);
        }

        self.release_if_finished(link);
    }

    fn send_close(&mut self, link: LinkId, fin_or_rst: Message) {
        // Closing flushes any data delayed by Nagle's algorithm.
        self.network.connection_mut(link).nagle.acknowledge(self.now);
        if self.network.connection(link).can_flush(self.loop_iteration()) {
            self.send_held(link);
        }
        self.transmit(link, fin_or_rst);

        // The kernel retransmits the unsent data of a closed socket for a limited time.
        if let Some(deadline) = self.network.orphan_deadline(link) {
            self.schedule_at(link, deadline.max(self.now), LinkEvent::OrphanTimeout);
        }
    }

    /// Discards the unsent data of an orphaned socket (§3.9.2). The peer never sees the close.
    pub(super) fn on_orphan_timeout(&mut self, link: LinkId) {
        self.fingerprint.mix_event(EventTag::OrphanTimeout, link.0);
        if self.network.orphan_deadline(link).is_some_and(|at| at <= self.now) {
            self.drop_held(link);
        }
    }

    /// Drops one end of a connection without notifying the peer, as in a power failure.
    pub(super) fn drop_silently(&mut self, link: LinkId) {
        let end = self.network.connection_mut(link).end_mut(link);
        let was_connecting = end.state == EndState::Connecting;
        end.state = EndState::PoweredOff;

        self.drop_held(link);
        if was_connecting {
            self.forget_end(link.other());
        }
        self.release_if_finished(link);
    }

    /// Marks a socket as closed after it detects that the connection was lost.
    #[inline]
    pub(super) fn forget_end(&mut self, link: LinkId) {
        self.network.connection_mut(link).end_mut(link).state = EndState::Closed;
        self.drop_held(link);
        self.release_if_finished(link);
    }

    #[inline]
    pub(super) fn drop_held(&mut self, from: LinkId) {
        if self.network.may_be_buffering(from) {
            self.discard_held(from);
        }
    }

    fn discard_held(&mut self, from: LinkId) {
        self.resume_link(from);
        let mut held = self.network.take_held(from);
        while let Some((_, message)) = self.network.next_held(&mut held) {
            self.discard_message(from, message);
        }
    }

    /// Discards a message, counting it as lost if it is a bus packet.
    pub(super) fn discard_message(&mut self, from: LinkId, message: Message) {
        let Some(packet) = message.packet() else { return };
        self.stats.lost += 1;
        if self.observers.subscription.packets {
            self.record(RecordPayload::Lost { link: from, packet });
        }
        if let Message::Packet(packet) = message {
            self.outbox.packets.recycle(packet);
        }
    }

    #[inline(always)]
    pub(super) fn release_if_finished(&mut self, link: LinkId) {
        let connection = self.network.connection_mut(link);
        if connection.is_finished() && !connection.retired {
            connection.retired = true;
            self.outbox.free_connections.push(link.connection() as u32);
        }
    }
}
