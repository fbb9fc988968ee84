//! Client-side caching: tracks which keys each client has read and sends invalidation messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::Node;
use crate::clients::client::{Client, Clients};
use crate::effect::{Ctx, LinkId};
use sim_store::keys::footprint::{Footprint, MemoryTally};
use sim_store::resp3::Reply;

/// The OPTIN/OPTOUT mode, which selects the reads to track.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum TrackedReads {
    #[default]
    All,
    /// Only track the command that follows CLIENT CACHING YES.
    OptIn,
    /// Track everything except the command that follows CLIENT CACHING NO.
    OptOut,
}

/// A client's CLIENT TRACKING options.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ClientTracking {
    /// The key prefixes in BCAST mode, or `None` in the default mode.
    pub(crate) prefixes: Option<BTreeSet<Vec<u8>>>,
    pub(crate) reads: TrackedReads,
    /// NOLOOP: skip invalidations caused by this client's own writes.
    pub(crate) no_loop: bool,
    /// The ID of another client that receives the invalidation messages on this client's behalf.
    pub(crate) redirect: Option<u64>,
    /// True if an invalidation message could not be sent because the redirect target had
    /// disconnected.
    pub(crate) is_broken: bool,
    /// Set by CLIENT CACHING, and valid for the next command only.
    pub(crate) caching: bool,
}

/// The invalidation table, and the changes that have not been sent to clients yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct TrackedKeys {
    /// The number of clients with tracking enabled.
    pub(crate) clients: usize,
    readers: BTreeMap<Vec<u8>, BTreeSet<LinkId>>,
    /// The client whose command is currently executing.
    pub(crate) writer: Option<LinkId>,
    changed: Vec<(Vec<u8>, Option<LinkId>)>,
    /// True if the database was flushed since invalidations were last sent.
    is_flushed: bool,
}

impl TrackedKeys {
    pub(crate) fn is_used(&self) -> bool {
        self.clients > 0
    }

    /// Queues an invalidation for a modified key.
    pub(crate) fn note(&mut self, key: &[u8]) {
        self.changed.push((key.to_vec(), self.writer));
    }

    /// Queues an invalidation of all keys after a flush.
    pub(crate) fn note_flush(&mut self) {
        self.is_flushed = self.is_used();
    }
}

impl Clients {
    /// Remembers the keys that a tracking client has read.
    pub(crate) fn note_reads<'k>(&mut self, link: LinkId, keys: impl Iterator<Item = &'k Vec<u8>>) {
        let Some(tracking) = self.get(link).and_then(|client| client.tracking.as_ref()) else {
            return;
        };
        let is_remembered = match tracking.reads {
            _ if tracking.prefixes.is_some() => false,
            TrackedReads::All => true,
            TrackedReads::OptIn => tracking.caching,
            TrackedReads::OptOut => !tracking.caching,
        };
        if is_remembered {
            for key in keys {
                self.tracked.readers.entry(key.clone()).or_default().insert(link);
            }
        }
    }

    fn find(&self, id: u64) -> Option<(LinkId, &Client)> {
        self.iter().find(|(_, client)| client.registration.id == id)
    }
}

impl Node {
    /// Sends all queued invalidation messages.
    pub(crate) fn invalidate(&mut self, ctx: &mut Ctx<'_>) {
        if std::mem::take(&mut self.clients.tracked.is_flushed) {
            self.clients.tracked.readers.clear();
            self.clients.tracked.changed.clear();
            for link in self.tracking_clients() {
                self.send_invalidation(ctx, link, Reply::Nil);
            }
        }
        if self.clients.tracked.changed.is_empty() {
            return;
        }
        let changed = std::mem::take(&mut self.clients.tracked.changed);
        for (key, writer) in &changed {
            for link in self.clients.tracked.readers.remove(key).unwrap_or_default() {
                if self.wants_invalidation(link, *writer) {
                    self.send_invalidation(ctx, link, Reply::Array(vec![Reply::bulk(key)]));
                }
            }
        }
        for link in self.tracking_clients() {
            self.send_bcast_invalidations(ctx, link, &changed);
        }
    }

    fn tracking_clients(&self) -> Vec<LinkId> {
        let tracks = |(_, client): &(LinkId, &Client)| client.tracking.is_some();
        self.clients.iter().filter(tracks).map(|(link, _)| link).collect()
    }

    /// Returns true if the client should be notified of a change made by `writer`.
    fn wants_invalidation(&self, link: LinkId, writer: Option<LinkId>) -> bool {
        let tracking = self.clients.get(link).and_then(|client| client.tracking.as_ref());
        tracking.is_some_and(|tracking| !(tracking.no_loop && writer == Some(link)))
    }

    /// Sends one invalidation message per prefix to a BCAST client. Each message lists the changed
    /// keys that match the prefix.
    fn send_bcast_invalidations(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        changed: &[(Vec<u8>, Option<LinkId>)],
    ) {
        let tracking = self.clients.get(link).and_then(|client| client.tracking.as_ref());
        let Some(prefixes) = tracking.and_then(|tracking| tracking.prefixes.clone()) else {
            return;
        };
        for prefix in prefixes {
            let fits = |(key, writer): &&(Vec<u8>, Option<LinkId>)| {
                key.starts_with(&prefix) && self.wants_invalidation(link, *writer)
            };
            let keys: BTreeSet<&Vec<u8>> =
                changed.iter().filter(fits).map(|(key, _)| key).collect();
            if !keys.is_empty() {
                let keys = Reply::Array(keys.into_iter().map(Reply::bulk).collect());
                self.send_invalidation(ctx, link, keys);
            }
        }
    }

    /// Sends an invalidation message to a client or to its redirect target.
    fn send_invalidation(&mut self, ctx: &mut Ctx<'_>, link: LinkId, keys: Reply) {
        const CHANNEL: &str = "__redis__:invalidate";
        let Some(client) = self.clients.get(link) else { return };
        let redirect = client.tracking.as_ref().and_then(|tracking| tracking.redirect);
        let receiver = match redirect {
            None => Some((link, client)),
            Some(id) => self.clients.find(id),
        };
        let Some((to, receiver)) = receiver else {
            let uses_resp3 = client.speaks_resp3;
            if let Some(tracking) = self.clients.get_mut(link).and_then(|it| it.tracking.as_mut()) {
                tracking.is_broken = true;
            }
            if uses_resp3 && let Some(id) = redirect {
                let parts = vec![Reply::bulk("tracking-redir-broken"), Reply::Int(id as i64)];
                self.clients.push(ctx, link, Reply::Push(parts));
            }
            return;
        };
        let message = match receiver.speaks_resp3 {
            true => vec![Reply::bulk("invalidate"), keys],
            false if redirect.is_some() && receiver.is_subscribed() => {
                vec![Reply::bulk("message"), Reply::bulk(CHANNEL), keys]
            }
            false => return,
        };
        self.clients.push(ctx, to, Reply::Push(message));
        // Output also restarts the idle `timeout`.
        if let Some(receiver) = self.clients.get_mut(to) {
            receiver.last_seen = ctx.now.secs();
        }
    }
}

impl Footprint for TrackedKeys {
    fn tally(&self, tally: &mut MemoryTally) {
        tally.all(self.readers.keys());
    }
}
