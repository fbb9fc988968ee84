//! Sharded pub/sub, added in Redis 7.0: SPUBLISH, SSUBSCRIBE and SUNSUBSCRIBE. Shard channels hash
//! to slots like keys do.

use crate::Node;
use crate::clients::command::publish::confirmation_reply;
use crate::clients::command::{
    CommandCall, CommandError, CommandOutcome, ControlResult, Spec, client_state,
};
use crate::clients::pubsub;
use crate::effect::{Ctx, LinkId};
use sim_core::resp3::Reply;
use sim_core::{Since, Slot};
use sim_store::commands::CommandResult;

/// In earlier releases, a replica that moves to another shard keeps its subscribers (redis#12577).
const MOVED_REPLICA_UNSUBSCRIBES: Since = Since::redis(7, 4).and_valkey(8, 0);

/// Returns true if the command's key arguments are shard channels.
pub(crate) fn is_shard_channel_command(spec: &Spec) -> bool {
    matches!(spec.name, "spublish" | "ssubscribe" | "sunsubscribe")
}

/// Implements `SSUBSCRIBE channel [channel …]`.
pub(super) fn ssubscribe(call: &mut CommandCall<'_, '_>) -> ControlResult {
    if call.in_exec {
        let text = "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client";
        return Err(CommandError::from_static(text));
    }
    let mut replies = Vec::new();
    for channel in &call.args[1..] {
        let channels = &mut client_state(call.node, call.client, call.ctx).shard_channels;
        if channels.insert(channel.clone()) {
            let channels = &mut call.node.clients.subscriptions.shard_channels;
            pubsub::add(channels, channel, call.client);
        }
        let count = client_state(call.node, call.client, call.ctx).shard_channels.len();
        replies.push(confirmation_reply("ssubscribe", Some(channel), count));
    }
    Ok(CommandOutcome::Replies(replies))
}

/// Implements `SUNSUBSCRIBE [channel …]`.
pub(super) fn sunsubscribe(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let channels: Vec<Vec<u8>> = match &call.args[1..] {
        [] => {
            client_state(call.node, call.client, call.ctx).shard_channels.iter().cloned().collect()
        }
        channels => channels.to_vec(),
    };
    let mut replies = Vec::new();
    for channel in &channels {
        replies.push(call.node.leave_channel(call.client, channel));
    }
    if replies.is_empty() {
        replies.push(confirmation_reply("sunsubscribe", None, 0));
    }
    Ok(CommandOutcome::Replies(replies))
}

/// Implements SPUBLISH. The message is sent to the other nodes in the shard or, in standalone mode,
/// to the replicas. The reply only counts local subscribers.
pub(super) fn spublish(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let channel = call.arg(1);
    let message = call.arg(2);
    let receivers = call.node.deliver_in_shard(call.ctx, channel, message);
    if call.node.in_cluster_mode() {
        call.node.with_bus(call.ctx, |bus, ctx| bus.publish_in_shard(ctx, channel, message));
    } else {
        call.node.propagate_to_replicas(call.ctx, call.args.to_vec());
    }
    Ok(Reply::Int(receivers as i64))
}

impl Node {
    /// Unsubscribes a client from a shard channel and returns the confirmation.
    fn leave_channel(&mut self, link: LinkId, channel: &[u8]) -> Reply {
        pubsub::remove(&mut self.clients.subscriptions.shard_channels, channel, link);
        let mut remaining = 0;
        if let Some(client) = self.clients.get_mut(link) {
            client.shard_channels.remove(channel);
            remaining = client.shard_channels.len();
        }
        confirmation_reply("sunsubscribe", Some(channel), remaining)
    }

    fn has_lost_slot(&self, slot: Slot) -> bool {
        let owner = self.bus.slots.owner(slot);
        if self.clients.subscriptions.slot_owners.get(&slot).is_some_and(|&last| last != owner) {
            return true;
        }
        let Some(owner) = owner else { return true };
        let is_in_shard = owner == self.bus.myself || Some(owner) == self.bus.my_master();
        !is_in_shard && MOVED_REPLICA_UNSUBSCRIBES.is_in(self.config.version.release())
    }

    /// Unsubscribes clients from shard channels whose slot has left this shard or changed its owner,
    /// as in a failover, and notifies those clients.
    pub(super) fn close_lost_channels(&mut self, ctx: &mut Ctx<'_>) {
        if !self.in_cluster_mode() {
            return;
        }

        let channels = self.clients.subscriptions.shard_channels.keys();
        let lost: Vec<Vec<u8>> =
            channels.filter(|channel| self.has_lost_slot(Slot::of_key(channel))).cloned().collect();
        for channel in lost {
            let listeners = self.clients.subscriptions.shard_channels.get(&channel).cloned();
            for link in listeners.into_iter().flatten() {
                let confirmation = self.leave_channel(link, &channel);
                self.clients.push(ctx, link, confirmation);
            }
        }

        let subscriptions = &mut self.clients.subscriptions;
        let slots = subscriptions.shard_channels.keys().map(|channel| Slot::of_key(channel));
        subscriptions.slot_owners = slots.map(|slot| (slot, self.bus.slots.owner(slot))).collect();
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::{Input, LinkId};
    use crate::lab::{CLIENT, Lab};
    use crate::wire::packet::MessageType;
    use sim_core::{Reply, Version, args};

    #[test]
    fn a_message_stays_in_the_shard_of_its_channel() {
        let mut lab = Lab::formed(2, 2, 3_000);
        lab.set_version(Version::named("redis-7.0").unwrap());
        lab.run(4_000);
        for node in 0..4 {
            lab.input(node, Input::Command(CLIENT, args(["SSUBSCRIBE", "b"]).into()));
        }
        let publisher = LinkId(1_000_005);
        lab.clear_records();
        let receivers = lab.ask_as(0, publisher, args(["SPUBLISH", "b", "hi"]));
        assert_eq!(receivers, Reply::Int(1));
        let message = Some(Reply::Array(["smessage", "b", "hi"].map(Reply::bulk).to_vec()));
        let received = |node| lab.replies.contains(&(node, CLIENT, message.clone()));
        assert_eq!([0, 1, 2, 3].map(received), [true, false, true, false]);
        let sent_to = |node| lab.count(0, node, MessageType::Module);
        assert_eq!([1, 2, 3].map(sent_to), [0, 1, 0]);
    }
}
