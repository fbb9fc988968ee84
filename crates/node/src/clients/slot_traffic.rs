//! Per-slot counters for CLUSTER SLOT-STATS, computed as in Redis 8.2 and Valkey 8.0.

use std::collections::BTreeMap;

use crate::Node;
use crate::clients::command::{CommandOutcome, Spec};
use crate::clients::traffic::reply_bytes;
use crate::effect::{Effect, LinkId};
use crate::wire::replication::command_bytes;
use sim_core::resp3::Reply;
use sim_core::{Args, Slot, Span, args};

/// Traffic counters for a slot, accumulated since this node took ownership of the slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SlotTraffic {
    /// Total command duration in microseconds.
    pub(crate) cpu_usec: u64,
    /// Bytes received in commands.
    pub(crate) bytes_in: u64,
    /// Bytes sent in replies and to replicas.
    pub(crate) bytes_out: u64,
}

/// Counters for each slot with traffic. Empty unless `cluster-slot-stats-enabled` is set.
pub(crate) type TrafficBySlot = BTreeMap<Slot, SlotTraffic>;

/// The resources that a command has used, apart from its replies.
pub(super) struct CommandCost {
    pub(super) duration: Span,
    /// The number of bytes added to the replication stream.
    pub(super) replicated_bytes: u64,
}

impl Node {
    /// Adds the size of an executed or queued command to its slot's input counter.
    pub(super) fn count_slot_input(&mut self, spec: &Spec, command: &Args, slot: Slot) {
        if !self.config.slot_stats_enabled() {
            return;
        }
        let bytes = |command: &Args| command_bytes(command.iter().map(Vec::len));
        // MULTI has no slot of its own, so it is counted together with EXEC.
        let multi = if spec.name == "exec" { bytes(&args(["MULTI"])) } else { 0 };
        self.clients.slot_traffic.entry(slot).or_default().bytes_in += bytes(command) + multi;
    }

    /// Remembers the size of a blocked command. The size is only added to the slot's counters if
    /// the command is eventually served.
    pub(super) fn note_blocked_command(&mut self, client: LinkId, command: &Args) {
        if self.config.slot_stats_enabled()
            && let Some(client) = self.clients.get_mut(client)
        {
            client.blocked_command_bytes = command_bytes(command.iter().map(Vec::len));
        }
    }

    /// Updates the slot's byte counters once a blocked command has been served.
    pub(super) fn count_slot_wait(&mut self, client: LinkId, key: &[u8], reply: &Reply) {
        if !self.config.slot_stats_enabled() {
            return;
        }
        let input = self.clients.get(client).map_or(0, |client| client.blocked_command_bytes);
        let traffic = self.clients.slot_traffic.entry(Slot::of_key(key)).or_default();
        traffic.bytes_in += input;
        traffic.bytes_out += reply_bytes(reply);
    }

    /// Adds a command's duration, replies, published messages and replicated bytes to its slot's
    /// counters.
    pub(super) fn count_slot_output(
        &mut self,
        spec: &Spec,
        slot: Slot,
        outcome: &CommandOutcome,
        effects: &[Effect],
        cost: CommandCost,
    ) {
        if !self.config.slot_stats_enabled() {
            return;
        }

        let mut output = match outcome {
            CommandOutcome::Reply(Reply::Array(replies)) if spec.name == "exec" => {
                transaction_bytes(replies)
            }
            CommandOutcome::Reply(reply) | CommandOutcome::ReplyAndClose(reply) => {
                reply_bytes(reply)
            }
            CommandOutcome::Replies(replies) => replies.iter().map(reply_bytes).sum(),
            CommandOutcome::Blocked(_) | CommandOutcome::Migrating(_) => 0,
        };
        if spec.name == "spublish" {
            for effect in effects {
                if let Effect::Frame(_, message) = effect {
                    output += reply_bytes(&message.reply);
                }
            }
        }

        let replicas = self.replication.replicas.len() as u64;
        let traffic = self.clients.slot_traffic.entry(slot).or_default();
        traffic.bytes_out += output + cost.replicated_bytes * replicas;
        traffic.cpu_usec += cost.duration.as_micros();
    }

    /// Drops the counters of slots that this shard no longer owns.
    pub(super) fn forget_lost_slots(&mut self) {
        let bus = &self.bus;
        let me = bus.master_of(bus.myself).unwrap_or(bus.myself);
        self.clients.slot_traffic.retain(|slot, _| bus.slots.owner(*slot) == Some(me));
    }
}

/// Returns the number of output bytes to count for an EXEC reply. The partial reply is counted
/// again after each command in the transaction, and the complete reply is counted once more at the
/// end.
fn transaction_bytes(replies: &[Reply]) -> u64 {
    let head = reply_bytes(&Reply::Array(Vec::new())) - 1;
    let head = head + replies.len().to_string().len() as u64;
    let mut total = head;
    let mut counted = 0;
    for reply in replies {
        total += reply_bytes(reply);
        counted += total;
    }
    counted + total
}
