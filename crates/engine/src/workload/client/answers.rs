//! Reply handling for a simulated client.

use crate::workload::books::{AckedValue, counted};
use crate::workload::client::{
    ClientCommand, CommandStage, ExpectedReply, FailedCommand, Refresh, VirtualClient,
};
use crate::workload::outage::WriteAttempt;
use crate::workload::places::PlaceNo;
use crate::workload::settings::Library;
use crate::workload::shared::Shared;
use crate::workload::slot_map::{Redirection, redirection};
use crate::workload::transport::Transport;
use crate::world::{ClientEvent, ClientNo};
use sim_store::resp::Reply;
use sim_store::slot::Slot;
use sim_store::time::Time;

/// Converts a reply to a key value. Negative values, which another client must have caused, become
/// 0.
fn counted_to(value: i64) -> u32 {
    u32::try_from(value.max(0)).unwrap_or(u32::MAX)
}

impl VirtualClient {
    /// Handles an event on one of the client's connections. Events on abandoned connections are
    /// ignored.
    pub(crate) fn hear(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        (from, client): (PlaceNo, ClientNo),
        event: ClientEvent,
    ) {
        self.reason = net.reason();
        let connection = self.connections.get_mut(from.index()).and_then(Option::as_mut);
        let Some(connection) = connection.filter(|its| its.client == client) else { return };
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
        from: PlaceNo,
        awaited: ExpectedReply,
        reply: &Reply,
    ) {
        match awaited {
            ExpectedReply::Asking => {}
            ExpectedReply::Slots => self.learn_slots(net, shared, from, reply),
            ExpectedReply::Command(place, number) => {
                self.answered(net, shared, place, number, reply)
            }
            ExpectedReply::Wait(place, number) => self.waited(net, shared, place, number, reply),
            ExpectedReply::Pong(place, number) if reply.error().is_some() => {
                self.not_found(net, place, number);
            }
            ExpectedReply::Pong(place, number) => self.found(net, shared, place, number),
        }
    }

    /// Returns the command at a pipeline position and its destination, unless it has been resent
    /// since `number`.
    pub(super) fn current(
        &mut self,
        place: usize,
        number: u64,
    ) -> Option<(&mut ClientCommand, PlaceNo)> {
        let command = self.commands[place].as_mut()?;
        match command.stage {
            CommandStage::Sent { number: its, to, .. } if its == number => Some((command, to)),
            _ => None,
        }
    }

    fn answered(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        place: usize,
        number: u64,
        reply: &Reply,
    ) {
        let now = net.now();
        let Some((command, from)) = self.current(place, number) else { return };
        if let Some(error) = reply.error() {
            return self.refused(net, shared, place, from, error);
        }
        let ClientCommand { key, is_read, number: write, floor, sent, .. } = *command;
        if is_read {
            let value = match reply {
                Reply::Bulk(text) => counted(text),
                Reply::Int(length) => counted_to(*length),
                _ => 0,
            };
            shared.tally.stale_reads += u64::from(value < floor.min(shared.books.value(key)));
            shared.checks.read(key, value);
            return self.conclude(now, shared, place);
        }
        let Reply::Int(value) = reply else { return self.fail(now, shared, place) };
        let value = counted_to(*value);
        if shared.settings.quorum.is_some() {
            if let CommandStage::Sent { value: its, .. } = &mut command.stage {
                *its = Some(value);
            }
            return;
        }
        self.commands[place] = None;
        shared.acknowledged(net, key, AckedValue { value, number: write, sent }, from);
    }

    /// Handles the reply to `WAIT`.
    fn waited(
        &mut self,
        net: &impl Transport,
        shared: &mut Shared,
        place: usize,
        number: u64,
        reply: &Reply,
    ) {
        let Some(quorum) = shared.settings.quorum else { return };
        let Some((command, from)) = self.current(place, number) else { return };
        let ClientCommand { key, number: write, stage, sent, .. } = *command;
        let CommandStage::Sent { value: Some(value), .. } = stage else { return };
        self.commands[place] = None;
        // WAIT returns an error if the master has been demoted since the write.
        let count = if let Reply::Int(count) = reply { *count } else { 0 };
        if count >= i64::from(quorum.replicas) {
            let written = AckedValue { value, number: write, sent };
            shared.acknowledged(net, key, written, from);
        } else {
            shared.tally.too_few_replicas += 1;
        }
    }

    /// Handles an error reply, following redirections where the client's policy allows.
    fn refused(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        place: usize,
        from: PlaceNo,
        error: &str,
    ) {
        let now = net.now();
        let Some(command) = &mut self.commands[place] else { return };
        let sent_on = redirection(error, &mut shared.places, from);
        let goes_on = match shared.settings.library {
            Library::Usual => {
                sent_on.is_some() && command.redirections < shared.settings.redirections
            }
            Library::RedisRbCluster => {
                matches!(sent_on, Some(Redirection::Moved(..) | Redirection::Ask(_)))
                    && command.attempts < Library::ATTEMPTS
            }
        };
        if goes_on {
            command.redirections += 1;
            command.was_told = true;
            shared.tally.redirections += 1;
        } else {
            let ClientCommand { key, sent, was_told, is_read, .. } = *command;
            shared.refused(key, WriteAttempt { sent, to: from, was_told }, is_read, error);
            return self.conclude(now, shared, place);
        }
        match sent_on {
            Some(Redirection::Moved(slot, to)) => {
                self.moved(now, slot, to);
                self.send(net, shared, place, to, false);
            }
            Some(Redirection::Ask(to)) => self.send(net, shared, place, to, true),
            _ => {
                self.map.set(shared.books.slot(command.key), from);
                command.stage = CommandStage::Resting(now + shared.settings.back_off);
            }
        }
    }

    fn moved(&mut self, now: Time, slot: Slot, to: PlaceNo) {
        self.map.set(slot, to);
        if matches!(self.refresh, Refresh::No) {
            self.refresh = Refresh::At(now);
        }
    }
}
