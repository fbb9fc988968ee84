//! Pub/sub subscriptions of a node's own clients.
//!
//! The cluster bus forwards messages to other nodes (§4.7). This module only handles local
//! delivery.

use std::collections::BTreeMap;

use crate::Node;
use crate::clients::client::Client;
use crate::effect::{Ctx, LinkId};
use crate::table::PeerIx;
use sim_core::Slot;
use sim_core::resp3::Reply;
use sim_core::text::glob;

pub(crate) type Subscribers = BTreeMap<Vec<u8>, Vec<LinkId>>;

/// The subscribers of each channel and pattern, in subscription order.
#[derive(Debug, Clone, Default)]
pub(crate) struct Subscriptions {
    pub(crate) channels: Subscribers,
    pub(crate) patterns: Subscribers,
    pub(crate) shard_channels: Subscribers,
    /// The last known owner of each slot that has a shard channel.
    pub(crate) slot_owners: BTreeMap<Slot, Option<PeerIx>>,
}

impl Subscriptions {
    /// Removes all subscriptions of a client.
    pub(crate) fn remove_client(&mut self, link: LinkId, client: &Client) {
        for channel in &client.channels {
            remove(&mut self.channels, channel, link);
        }
        for pattern in &client.patterns {
            remove(&mut self.patterns, pattern, link);
        }
        for channel in &client.shard_channels {
            remove(&mut self.shard_channels, channel, link);
        }
    }
}

pub(crate) fn add(listeners: &mut Subscribers, name: &[u8], link: LinkId) {
    listeners.entry(name.to_vec()).or_default().push(link);
}

/// Removes a subscriber, and drops the entry if no subscribers remain.
pub(crate) fn remove(listeners: &mut Subscribers, name: &[u8], link: LinkId) {
    if let Some(links) = listeners.get_mut(name) {
        links.retain(|&other| other != link);
        if links.is_empty() {
            listeners.remove(name);
        }
    }
}

impl Node {
    /// Delivers a message to local channel subscribers, then to pattern subscribers. Returns the
    /// number of deliveries (§4.7).
    pub(crate) fn deliver(&mut self, ctx: &mut Ctx<'_>, channel: &[u8], message: &[u8]) -> usize {
        let subscriptions = &self.clients.subscriptions;
        let mut receivers = 0;
        for &link in subscriptions.channels.get(channel).into_iter().flatten() {
            let parts = [b"message".as_slice(), channel, message];
            self.clients.push(ctx, link, push_message(&parts));
            receivers += 1;
        }

        for (pattern, links) in &subscriptions.patterns {
            if !glob::matches(pattern, channel) {
                continue;
            }
            for &link in links {
                let parts = [b"pmessage".as_slice(), pattern, channel, message];
                self.clients.push(ctx, link, push_message(&parts));
                receivers += 1;
            }
        }
        receivers
    }

    /// Delivers a message to the local subscribers of a shard channel. Returns the number of
    /// subscribers.
    pub(crate) fn deliver_in_shard(
        &mut self,
        ctx: &mut Ctx<'_>,
        channel: &[u8],
        message: &[u8],
    ) -> usize {
        let listeners = self.clients.subscriptions.shard_channels.get(channel);
        let listeners = listeners.map_or(&[][..], Vec::as_slice);
        for &link in listeners {
            let parts = [b"smessage".as_slice(), channel, message];
            self.clients.push(ctx, link, push_message(&parts));
        }
        listeners.len()
    }
}

fn push_message(parts: &[&[u8]]) -> Reply {
    Reply::Push(parts.iter().map(Reply::bulk).collect())
}

impl Subscriptions {
    /// Returns an upper bound on how many times a message published to `channel` would be
    /// delivered.
    pub(crate) fn max_receivers(&self, channel: &[u8]) -> usize {
        let direct = [&self.channels, &self.shard_channels].map(|channels| channels.get(channel));
        let patterns = self.patterns.values();
        direct.into_iter().flatten().chain(patterns).map(Vec::len).sum()
    }
}
