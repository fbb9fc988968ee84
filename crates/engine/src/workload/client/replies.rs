//! Reply handling for a simulated client.

use crate::workload::client::{
    ClientCommand, CommandFailure, CommandStage, ExpectedReply, RefreshState, VirtualClient,
};
use crate::workload::endpoints::EndpointNo;
use crate::workload::history::{AckedValue, parse_counter};
use crate::workload::shared::SharedClientState;
use crate::workload::slot_map::{Redirection, redirection};
use crate::workload::transport::Transport;
use crate::world::{ClientEvent, ClientNo};
use sim_core::{Reply, Slot, Time};

/// Converts an integer reply to a key's value. Negative values can only be caused by another
/// client, and are clamped to 0.
fn clamp_value(value: i64) -> u32 {
    u32::try_from(value.max(0)).unwrap_or(u32::MAX)
}

/// Compares the result of a read with the writes that were acknowledged before it.
#[inline]
fn check_read(shared: &mut SharedClientState, command: &ClientCommand, reply: &Reply) {
    let value = match reply {
        Reply::Bulk(text) => parse_counter(text),
        Reply::Int(length) => clamp_value(*length),
        _ => 0,
    };

    // A write that has been lost since the read began does not make the read stale.
    let expected = command.min_expected_value.min(shared.history.value(command.key));
    if value < expected {
        shared.stats.stale_reads += 1;
    }
    shared.checks.check_read(command.key, value);
}

impl VirtualClient {
    /// Handles an event on one of the client's connections. Events on abandoned connections are
    /// ignored.
    pub(crate) fn deliver(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        (from, client): (EndpointNo, ClientNo),
        event: ClientEvent,
    ) {
        self.cause = net.current_cause();
        let connection = self.connections.get_mut(from.index()).and_then(Option::as_mut);
        let Some(connection) = connection.filter(|open| open.client == client) else { return };

        match event {
            ClientEvent::Connected | ClientEvent::Frame(_) => {}
            ClientEvent::Refused => {
                self.disconnected(net, shared, from, CommandFailure::Unreachable)
            }
            ClientEvent::Closed => {
                self.disconnected(net, shared, from, CommandFailure::ConnectionLost)
            }
            ClientEvent::Reply(reply) => {
                if let Some(awaited) = connection.expected_replies.pop_front() {
                    self.dispatch_reply(net, shared, from, awaited, &reply);
                }
            }
        }

        // The event may have freed a pipeline position, or made a retry due.
        self.advance(net, shared);
    }

    /// Passes a reply to the handler for the request that it answers.
    fn dispatch_reply(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        from: EndpointNo,
        awaited: ExpectedReply,
        reply: &Reply,
    ) {
        match awaited {
            // If AUTH fails, the next command reports that.
            ExpectedReply::Auth | ExpectedReply::Asking => {}
            ExpectedReply::Slots => self.handle_slots_reply(net, shared, from, reply),
            ExpectedReply::Command { position, sequence } => {
                self.handle_reply(net, shared, position, sequence, reply);
            }
            ExpectedReply::Wait { position, sequence } => {
                self.handle_wait_reply(net, shared, position, sequence, reply);
            }
            ExpectedReply::Pong { position, sequence } => {
                if reply.error().is_some() {
                    self.probe_failed(net, position, sequence);
                } else {
                    self.probe_succeeded(net, shared, position, sequence);
                }
            }
        }
    }

    /// Returns the command at a pipeline position and its destination. Returns `None` if `sequence`
    /// is stale because the command was resent.
    pub(super) fn in_flight(
        &mut self,
        position: usize,
        sequence: u64,
    ) -> Option<(&mut ClientCommand, EndpointNo)> {
        let command = self.commands[position].as_mut()?;
        match command.stage {
            CommandStage::Sent { sequence: sent, to, .. } if sent == sequence => {
                Some((command, to))
            }
            _ => None,
        }
    }

    /// Handles the reply to a read or a write.
    fn handle_reply(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
        sequence: u64,
        reply: &Reply,
    ) {
        let now = net.now();
        let Some((command, from)) = self.in_flight(position, sequence) else { return };
        if let Some(error) = reply.error() {
            self.handle_error(net, shared, position, from, error);
            return;
        }
        if command.is_read {
            check_read(shared, command, reply);
            self.finish(now, shared, position);
            return;
        }

        let Reply::Int(value) = reply else {
            self.fail(now, shared, position);
            return;
        };
        let value = clamp_value(*value);

        // With a quorum, the write is not acknowledged until WAIT has replied.
        if shared.settings.wait.is_some() {
            if let CommandStage::Sent { value: pending, .. } = &mut command.stage {
                *pending = Some(value);
            }
            return;
        }

        let written = AckedValue { value, number: command.number, sent: command.sent };
        shared.record_ack(net, command.key, written, from);
        self.commands[position] = None;
    }

    /// Handles the reply to `WAIT`.
    fn handle_wait_reply(
        &mut self,
        net: &impl Transport,
        shared: &mut SharedClientState,
        position: usize,
        sequence: u64,
        reply: &Reply,
    ) {
        let Some(wait_args) = shared.settings.wait else { return };
        let Some((command, from)) = self.in_flight(position, sequence) else { return };
        // The reply to the write precedes this one, and has stored the value if it succeeded.
        let CommandStage::Sent { value: Some(value), .. } = command.stage else { return };

        // WAIT returns an error if the master has been demoted since the write.
        let replicas = if let Reply::Int(count) = reply { *count } else { 0 };
        if replicas >= i64::from(wait_args.replicas) {
            let written = AckedValue { value, number: command.number, sent: command.sent };
            shared.record_ack(net, command.key, written, from);
        } else {
            shared.stats.too_few_replicas += 1;
            shared.record_failure(command.key, command.attempt(from), command.is_read);
        }
        self.commands[position] = None;
    }

    /// Handles an error reply, following redirections where the client's policy allows.
    fn handle_error(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
        from: EndpointNo,
        error: &str,
    ) {
        let now = net.now();
        let Some(command) = &mut self.commands[position] else { return };

        let redirect = match redirection(error, &mut shared.endpoints, from) {
            Some(redirect) if command.may_follow_redirect(redirect, &shared.settings) => redirect,
            _ => {
                shared.record_error(command.key, command.attempt(from), command.is_read, error);
                if shared.settings.refreshes_on_clusterdown && error.starts_with("CLUSTERDOWN") {
                    self.refresh_at(now + shared.settings.back_off);
                }
                self.finish(now, shared, position);
                return;
            }
        };

        command.redirections += 1;
        command.is_routed = true;
        shared.stats.redirections += 1;

        let asking = matches!(redirect, Redirection::Ask(_));
        match redirect {
            Redirection::Moved(slot, to) => {
                self.handle_moved(now, slot, to);
                self.send(net, shared, position, to, asking);
            }
            Redirection::Ask(to) => self.send(net, shared, position, to, asking),
            Redirection::TryAgain => {
                // Point the slot at the node that replied, and retry after a delay.
                self.slot_map.set(shared.history.slot(command.key), from);
                command.stage = CommandStage::BackingOff(now + shared.settings.back_off);
            }
        }
    }

    fn handle_moved(&mut self, now: Time, slot: Slot, to: EndpointNo) {
        self.slot_map.set(slot, to);
        self.refresh_at(now);
    }

    fn refresh_at(&mut self, time: Time) {
        if matches!(self.refresh, RefreshState::Idle) {
            self.refresh = RefreshState::Scheduled(time);
        }
    }
}
