//! Client-side caching: tracks which keys each client has read and sends invalidation messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::Node;
use crate::clients::client::{Client, ClientRegistry, KeyChange};
use crate::clients::command::may_read_key;
use crate::effect::{Ctx, LinkId};
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::keys::{Footprint, MemoryUsage};

/// The releases that omit the keys that a BCAST client's user cannot read.
const BCAST_CHECKS_ACL: Since = Since::redis_only(8, 10);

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
    pub(crate) has_broken_redirect: bool,
    /// Set by CLIENT CACHING, and valid for the next command only.
    pub(crate) caching: bool,
}

impl ClientTracking {
    /// Returns true if the client on `link` should be notified of a change made by `writer`.
    fn should_notify(&self, link: LinkId, writer: Option<LinkId>) -> bool {
        !(self.no_loop && writer == Some(link))
    }
}

/// The invalidation table, and the changes that have not been sent to clients yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct TrackedKeys {
    /// The number of clients with tracking enabled.
    pub(crate) clients: usize,
    readers: BTreeMap<Vec<u8>, BTreeSet<LinkId>>,
    /// The client whose command is currently executing.
    pub(crate) writer: Option<LinkId>,
    /// The invalidations to send after the current command.
    pending: Vec<(LinkId, Reply)>,
    /// The modified keys and their writers. BCAST clients get them once per event loop iteration.
    changed: Vec<(Vec<u8>, Option<LinkId>)>,
}

impl TrackedKeys {
    pub(crate) fn is_used(&self) -> bool {
        self.clients > 0 || !self.readers.is_empty()
    }

    /// Returns the number of readers of each tracked key.
    pub(crate) fn reader_counts(&self) -> impl Iterator<Item = usize> {
        self.readers.values().map(BTreeSet::len)
    }
}

impl ClientRegistry {
    /// Queues the invalidations for a modified key. Its readers are removed at once, so that a later
    /// read in the same command, transaction or script is tracked again.
    pub(crate) fn invalidate_key(&mut self, key: &[u8], change: KeyChange) {
        let writer = self.tracked_keys.writer;
        for link in self.tracked_keys.readers.remove(key).unwrap_or_default() {
            let tracking = self.get(link).and_then(|client| client.tracking.as_ref());
            if let Some(tracking) = tracking
                && tracking.prefixes.is_none()
                && tracking.should_notify(link, writer)
            {
                self.tracked_keys.pending.push((link, Reply::Array(vec![Reply::bulk(key)])));
            }
        }

        if self.tracked_keys.clients > 0 {
            // For BCAST clients, an expiry has no writer, so NOLOOP does not suppress it.
            let writer = if change == KeyChange::Expiry { None } else { writer };
            self.tracked_keys.changed.push((key.to_vec(), writer));
        }
    }

    /// Queues an invalidation of all keys after a flush.
    pub(crate) fn invalidate_all(&mut self) {
        self.tracked_keys.readers.clear();
        let messages: Vec<_> = self.tracking().map(|(link, _)| (link, Reply::Nil)).collect();
        self.tracked_keys.pending.extend(messages);
    }

    /// Returns the number of distinct BCAST prefixes.
    pub(crate) fn tracked_prefixes(&self) -> usize {
        let prefixes = self.tracking().flat_map(|(_, tracking)| tracking.prefixes.iter().flatten());
        prefixes.collect::<BTreeSet<_>>().len()
    }

    fn tracking(&self) -> impl Iterator<Item = (LinkId, &ClientTracking)> {
        self.iter().filter_map(|(link, client)| Some((link, client.tracking.as_ref()?)))
    }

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
                self.tracked_keys.readers.entry(key.clone()).or_default().insert(link);
            }
        }
    }

    fn find(&self, id: u64) -> Option<(LinkId, &Client)> {
        self.iter().find(|(_, client)| client.registration.id == id)
    }
}

impl Node {
    /// Sends the queued invalidation messages.
    #[inline]
    pub(crate) fn send_invalidations(&mut self, ctx: &mut Ctx<'_>) {
        if !self.clients.tracked_keys.pending.is_empty() {
            self.drain_invalidations(ctx);
        }
    }

    #[cold]
    fn drain_invalidations(&mut self, ctx: &mut Ctx<'_>) {
        for (link, keys) in std::mem::take(&mut self.clients.tracked_keys.pending) {
            self.send_invalidation(ctx, link, keys);
        }
    }

    /// Like [`Node::send_invalidations`], but includes the messages for BCAST clients.
    #[inline]
    pub(crate) fn broadcast_invalidations(&mut self, ctx: &mut Ctx<'_>) {
        if !self.clients.tracked_keys.changed.is_empty() {
            self.queue_broadcasts();
        }
        self.send_invalidations(ctx);
    }

    /// Queues one message per prefix of each BCAST client, with the changed keys that match it.
    #[cold]
    fn queue_broadcasts(&mut self) {
        let changed = std::mem::take(&mut self.clients.tracked_keys.changed);
        let checks_acl = BCAST_CHECKS_ACL.is_in(self.config.version.release());

        let mut messages = Vec::new();
        for (link, tracking) in self.clients.tracking() {
            for prefix in tracking.prefixes.iter().flatten() {
                let mut keys = BTreeSet::new();
                for (key, writer) in &changed {
                    let is_wanted =
                        key.starts_with(prefix) && tracking.should_notify(link, *writer);
                    if is_wanted && (!checks_acl || may_read_key(self, link, key)) {
                        keys.insert(key);
                    }
                }

                if !keys.is_empty() {
                    let keys = keys.into_iter().map(Reply::bulk).collect();
                    messages.push((link, Reply::Array(keys)));
                }
            }
        }
        self.clients.tracked_keys.pending.extend(messages);
    }

    /// Sends an invalidation message to a client or to its redirect target.
    fn send_invalidation(&mut self, ctx: &mut Ctx<'_>, link: LinkId, keys: Reply) {
        const CHANNEL: &str = "__redis__:invalidate";

        let Some(client) = self.clients.get(link) else { return };
        let redirect = client.tracking.as_ref().and_then(|tracking| tracking.redirect);
        let (receiver_link, receiver) = match redirect {
            None => (link, client),
            Some(id) => {
                let Some(target) = self.clients.find(id) else {
                    self.report_broken_redirect(ctx, link, id);
                    return;
                };
                target
            }
        };

        // RESP2 has no push replies, so it needs a redirect to a connection in subscriber mode.
        let message = if receiver.uses_resp3 {
            vec![Reply::bulk("invalidate"), keys]
        } else if redirect.is_some() && receiver.is_subscribed() {
            vec![Reply::bulk("message"), Reply::bulk(CHANNEL), keys]
        } else {
            return;
        };
        self.clients.push(ctx, receiver_link, Reply::Push(message));

        // Output also restarts the idle `timeout`.
        if let Some(receiver) = self.clients.get_mut(receiver_link) {
            receiver.last_seen = ctx.now.secs();
        }
    }

    /// Records that a client's redirect target has disconnected, and notifies a RESP3 client.
    fn report_broken_redirect(&mut self, ctx: &mut Ctx<'_>, link: LinkId, target_id: u64) {
        let Some(client) = self.clients.get_mut(link) else { return };
        if let Some(tracking) = &mut client.tracking {
            tracking.has_broken_redirect = true;
        }
        if client.uses_resp3 {
            let parts = vec![Reply::bulk("tracking-redir-broken"), Reply::Int(target_id as i64)];
            self.clients.push(ctx, link, Reply::Push(parts));
        }
    }
}

impl Footprint for TrackedKeys {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_all(self.readers.keys());
    }
}
