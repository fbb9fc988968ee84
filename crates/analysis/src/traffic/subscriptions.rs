//! Follows the subscriptions of real clients, from the messages that they receive.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::traffic::kinds::NameTable;
use sim_core::{Reply, Time};

#[derive(Debug)]
pub(super) struct AuditedSubscription {
    pub(super) connection: usize,
    /// The index of the channel or pattern among the keys.
    pub(super) channel: u32,
    pub(super) began_at: Time,
    /// When the client or the node unsubscribed.
    pub(super) ended_at: Option<Time>,
    /// The arrival time of each message.
    pub(super) messages: Vec<Time>,
}

#[derive(Debug, Default)]
pub(super) struct SubscriptionLog {
    pub(super) all: Vec<AuditedSubscription>,
    /// The index of each current subscription, by connection and channel.
    current: BTreeMap<(usize, u32), usize>,
}

impl SubscriptionLog {
    /// Updates the subscriptions of `connection` from a pub/sub reply. Ignores any other reply.
    pub(super) fn received(
        &mut self,
        at: Time,
        connection: usize,
        reply: &Reply,
        keys: &mut NameTable,
    ) {
        let Reply::Array(parts) = reply else { return };
        let [Reply::Bulk(kind), Reply::Bulk(channel), ..] = &parts[..] else { return };
        let channel = keys.number(channel);

        match &kind[..] {
            b"subscribe" | b"psubscribe" | b"ssubscribe" => {
                if let Entry::Vacant(entry) = self.current.entry((connection, channel)) {
                    entry.insert(self.all.len());
                    self.all.push(AuditedSubscription {
                        connection,
                        channel,
                        began_at: at,
                        ended_at: None,
                        messages: Vec::new(),
                    });
                }
            }
            b"unsubscribe" | b"punsubscribe" | b"sunsubscribe" => {
                if let Some(index) = self.current.remove(&(connection, channel)) {
                    self.all[index].ended_at = Some(at);
                }
            }
            b"message" | b"pmessage" | b"smessage" => {
                if let Some(&index) = self.current.get(&(connection, channel)) {
                    self.all[index].messages.push(at);
                }
            }
            _ => {}
        }
    }
}
