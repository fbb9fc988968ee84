//! Reply handling for a simulated client.

use crate::workload::client::{
    ClientCommand, CommandStage, ExpectedReply, FailedCommand, Refresh, VirtualClient,
};
use crate::workload::endpoints::EndpointNo;
use crate::workload::history::{AckedValue, parse_counter};
use crate::workload::outage::WriteAttempt;
use crate::workload::settings::Library;
use crate::workload::shared::Shared;
use crate::workload::slot_map::{Redirection, redirection};
use crate::workload::transport::Transport;
use crate::world::{ClientEvent, ClientNo};
use sim_store::resp::Reply;
use sim_store::slot::Slot;
use sim_store::time::Time;

/// Converts an integer reply to a key's value. Negative values can only be caused by another
/// client, and are clamped to 0.
fn clamp_value(value: i64) -> u32 {
    u32::try_from(value.max(0)).unwrap_or(u32::MAX)
}

impl VirtualClient {
    /// Handles an event on one of the client's connections. Events on abandoned connections are
    /// ignored.
    pub(crate) fn deliver(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        (from, client): (EndpointNo, ClientNo),
        event: ClientEvent,
    ) {
        self.reason = net.reason();
        let connection = self.connections.get_mut(from.index()).and_then(Option::as_mut);
        let Some(connection) = connection.filter(|open| open.client == client) else { return };
        match event {
            ClientEvent::Connected | ClientEvent::Frame(_) => {}
            ClientEvent::Refused => {
                self.disconnected(net, shared, from, FailedCommand::Unreachable)
            }
            ClientEvent::Closed => self.disconnected(net, shared, from, FailedCommand::Lost),
            ClientEvent::Reply(reply) => {
                if let Some(awaited) = connection.awaited.pop_front() {
                    self.read(net, shared, from, awaited, &reply);
                }
            }
        }
        self.advance(net, shared);
    }

    fn read(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        from: EndpointNo,
        awaited: ExpectedReply,
        reply: &Reply,
    ) {
        match awaited {
            ExpectedReply::Asking => {}
            ExpectedReply::Slots => self.handle_slots_reply(net, shared, from, reply),
            ExpectedReply::Command(endpoint, number) => {
                self.handle_reply(net, shared, endpoint, number, reply)
            }
            ExpectedReply::Wait(place, number) => {
                self.handle_wait_reply(net, shared, place, number, reply)
            }
            ExpectedReply::Pong(place, number) if reply.error().is_some() => {
                self.probe_failed(net, place, number);
            }
            ExpectedReply::Pong(place, number) => self.probe_succeeded(net, shared, place, number),
        }
    }

    /// Returns the command at a pipeline position and its destination. Returns `None` if `number`
    /// is stale because the command was resent.
    pub(super) fn current(
        &mut self,
        position: usize,
        number: u64,
    ) -> Option<(&mut ClientCommand, EndpointNo)> {
        let command = self.commands[position].as_mut()?;
        match command.stage {
            CommandStage::Sent { number: sent, to, .. } if sent == number => Some((command, to)),
            _ => None,
        }
    }

    fn handle_reply(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        position: usize,
        number: u64,
        reply: &Reply,
    ) {
        let now = net.now();
        let Some((command, from)) = self.current(position, number) else { return };
        if let Some(error) = reply.error() {
            return self.handle_error(net, shared, position, from, error);
        }
        let ClientCommand { key, is_read, number: write, floor, sent, .. } = *command;
        if is_read {
            let value = match reply {
                Reply::Bulk(text) => parse_counter(text),
                Reply::Int(length) => clamp_value(*length),
                _ => 0,
            };
            shared.tally.stale_reads += u64::from(value < floor.min(shared.history.value(key)));
            shared.checks.read(key, value);
            return self.finish(now, shared, position);
        }
        let Reply::Int(value) = reply else { return self.fail(now, shared, position) };
        let value = clamp_value(*value);
        if shared.settings.quorum.is_some() {
            if let CommandStage::Sent { value: pending, .. } = &mut command.stage {
                *pending = Some(value);
            }
            return;
        }
        self.commands[position] = None;
        shared.record_ack(net, key, AckedValue { value, number: write, sent }, from);
    }

    /// Handles the reply to `WAIT`.
    fn handle_wait_reply(
        &mut self,
        net: &impl Transport,
        shared: &mut Shared,
        position: usize,
        number: u64,
        reply: &Reply,
    ) {
        let Some(quorum) = shared.settings.quorum else { return };
        let Some((command, from)) = self.current(position, number) else { return };
        let ClientCommand { key, number: write, stage, sent, .. } = *command;
        let CommandStage::Sent { value: Some(value), .. } = stage else { return };
        self.commands[position] = None;
        // WAIT returns an error if the master has been demoted since the write.
        let count = if let Reply::Int(count) = reply { *count } else { 0 };
        if count >= i64::from(quorum.replicas) {
            let written = AckedValue { value, number: write, sent };
            shared.record_ack(net, key, written, from);
        } else {
            shared.tally.too_few_replicas += 1;
        }
    }

    /// Handles an error reply, following redirections where the client's policy allows.
    fn handle_error(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        position: usize,
        from: EndpointNo,
        error: &str,
    ) {
        let now = net.now();
        let Some(command) = &mut self.commands[position] else { return };
        let redirect = redirection(error, &mut shared.endpoints, from);
        let should_follow = match shared.settings.library {
            Library::Usual => {
                redirect.is_some() && command.redirections < shared.settings.redirections
            }
            Library::RedisRbCluster => {
                matches!(redirect, Some(Redirection::Moved(..) | Redirection::Ask(_)))
                    && command.attempts < Library::ATTEMPTS
            }
        };
        if should_follow {
            command.redirections += 1;
            command.is_routed = true;
            shared.tally.redirections += 1;
        } else {
            let ClientCommand { key, sent, is_routed: was_told, is_read, .. } = *command;
            shared.record_error(
                key,
                WriteAttempt { sent, to: from, is_routed: was_told },
                is_read,
                error,
            );
            return self.finish(now, shared, position);
        }
        match redirect {
            Some(Redirection::Moved(slot, to)) => {
                self.moved(now, slot, to);
                self.send(net, shared, position, to, false);
            }
            Some(Redirection::Ask(to)) => self.send(net, shared, position, to, true),
            _ => {
                self.map.set(shared.history.slot(command.key), from);
                command.stage = CommandStage::BackingOff(now + shared.settings.back_off);
            }
        }
    }

    fn moved(&mut self, now: Time, slot: Slot, to: EndpointNo) {
        self.map.set(slot, to);
        if matches!(self.refresh, Refresh::No) {
            self.refresh = Refresh::At(now);
        }
    }
}
