//! Delivery of stream entries to the consumers of a group.

use crate::commands::Db;
use crate::commands::blocking::GroupReader;
use crate::commands::stream::quota::ReadQuota;
use crate::commands::stream::{entry_reply, id_reply};
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::{PendingItem, StreamGroup};
use crate::resp::{Args, args};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::time::Millis;

const EMPTY_READ_CREATES_CONSUMER: Since = Since::redis(7, 2);
const COUNTS_ENTRIES_READ: Since = Since::redis(7, 0);
const ALWAYS_PROPAGATES_SETID: Since = Since::redis(7, 2);
/// Since Redis 7.0, the commands that replicate a single XREADGROUP call are wrapped in MULTI and
/// EXEC.
const PROPAGATES_ATOMICALLY: Since = Since::redis(7, 0);
/// Since Redis 8.10, the group's new last ID is propagated once per read instead of with each
/// XCLAIM.
const PROPAGATES_LAST_ID_ONCE: Since = Since::redis(8, 10);
const ALWAYS_PROPAGATES_CONSUMER: Since = Since::redis(8, 10);

/// A read from a single stream by a member of a consumer group.
pub(super) struct GroupRead<'a> {
    pub(super) key: &'a [u8],
    pub(super) reader: &'a GroupReader,
    /// The ID after which to start reading. `StreamId::MAX` stands for `>`, which selects the
    /// entries that were never delivered to the group.
    pub(super) after: StreamId,
    /// The CLAIM option, if it applies to this stream.
    pub(super) claims_after: Option<i64>,
    pub(super) now: Millis,
    pub(super) release: Release,
}

impl GroupRead<'_> {
    /// Returns true if the read has something to report.
    pub(super) fn is_ready(&self, stream: &Stream) -> bool {
        let Some(group) = stream.groups.get(&self.reader.group) else { return false };
        let is_claimable = |min_idle: i64| {
            let mut idle =
                group.pending.iter().filter(|(_, it)| it.is_idle_for(min_idle, self.now));
            idle.any(|(id, _)| stream.get(*id).is_some())
        };
        self.after != StreamId::MAX
            || stream.entries_after(group.last_id).next().is_some()
            || self.claims_after.is_some_and(is_claimable)
    }

    /// Performs the read, and records the commands to propagate. Returns true if it has created the
    /// consumer.
    pub(super) fn execute(
        &self,
        stream: &mut Stream,
        quota: &mut ReadQuota<'_>,
        propagated: &mut Vec<Args>,
    ) -> bool {
        let GroupReader { group: name, consumer, no_ack, .. } = self.reader;
        let is_served = quota.has_room() && self.is_ready(stream);
        let is_known = is_served || EMPTY_READ_CREATES_CONSUMER.is_in(self.release);
        let group = stream.groups.get_mut(name).filter(|_| is_known);
        let is_new = group.is_some_and(|group| group.touch_consumer(consumer, self.now));
        let start = propagated.len();
        if is_served {
            quota.open(self.key);
            if self.after == StreamId::MAX {
                self.claim(stream, quota, propagated);
                self.deliver(stream, quota, propagated);
            } else {
                self.history(stream, quota);
            }
            quota.close();
        }
        // An XCLAIM creates the consumer on a replica.
        let is_unknown =
            propagated.len() == start && ALWAYS_PROPAGATES_CONSUMER.is_in(self.release);
        if is_new && (*no_ack || is_unknown) {
            let words = [b"XGROUP", &b"CREATECONSUMER"[..], self.key, name, consumer];
            propagated.insert(start, args(words));
        }
        is_new
    }

    /// Makes an entry pending for this consumer, and returns the command that replicates this.
    fn assign(
        &self,
        group: &mut StreamGroup,
        id: StreamId,
        deliveries: u64,
        last_id: StreamId,
    ) -> Args {
        let pending = PendingItem::new(&self.reader.consumer, self.now, deliveries);
        let command = xclaim_command(self.key, &self.reader.group, id, &pending, last_id);
        group.deliver(id, pending);
        if let Some(consumer) = group.consumers.get_mut(&self.reader.consumer) {
            consumer.active = Some(self.now);
        }
        command
    }

    /// Adds the idle time and the delivery count to an entry if the read has the CLAIM option.
    fn annotate(&self, mut entry: Reply, idle: i64, deliveries: u64) -> Reply {
        if let (Reply::Array(parts), Some(_)) = (&mut entry, self.claims_after) {
            parts.extend([Reply::Int(idle), Reply::Int(deliveries as i64)]);
        }
        entry
    }

    /// Takes over the pending entries that the CLAIM option selects.
    fn claim(&self, stream: &mut Stream, quota: &mut ReadQuota<'_>, propagated: &mut Vec<Args>) {
        let name = &self.reader.group;
        let Some((min_idle, group)) = self.claims_after.zip(stream.groups.get(name)) else {
            return;
        };
        for id in group.claim_order(&|item| item.is_idle_for(min_idle, self.now)) {
            if !quota.has_room() {
                break;
            }
            if let Some(entry) = stream.get(id).map(entry_reply)
                && let Some(group) = stream.groups.get_mut(name)
                && let Some(&PendingItem { delivered, deliveries, .. }) = group.pending.get(&id)
            {
                quota.push(self.annotate(entry, (self.now - delivered).0.max(0), deliveries));
                propagated.push(self.assign(group, id, deliveries + 1, group.last_id));
            }
        }
    }

    /// Delivers the entries that have never been delivered to the group.
    fn deliver(&self, stream: &mut Stream, quota: &mut ReadQuota<'_>, propagated: &mut Vec<Args>) {
        let (name, release) = (&self.reader.group, self.release);
        let Some(old_id) = stream.groups.get(name).map(|group| group.last_id) else { return };
        while quota.has_room()
            && let Some(group) = stream.groups.get(name)
        {
            let Some(item) = stream.entries_after(group.last_id).next() else { break };
            let id = item.id;
            let read = stream.count_up_to_in(id, group, 1, release);
            quota.push(self.annotate(entry_reply(item), 0, 0));
            let Some(group) = stream.groups.get_mut(name) else { return };
            (group.last_id, group.read) = (id, read.filter(|_| COUNTS_ENTRIES_READ.is_in(release)));
            if !self.reader.no_ack {
                let last_id = if PROPAGATES_LAST_ID_ONCE.is_in(release) { old_id } else { id };
                propagated.push(self.assign(group, id, 1, last_id));
            }
        }
        if let Some(group) = stream.groups.get(name).filter(|group| group.last_id != old_id)
            && (self.reader.no_ack || ALWAYS_PROPAGATES_SETID.is_in(release))
        {
            propagated.push(setid_command(self.key, name, group, release));
        }
    }

    /// Reads the consumer's pending entries. Deleted entries appear as an ID with no fields.
    fn history(&self, stream: &mut Stream, quota: &mut ReadQuota<'_>) {
        let GroupReader { group: name, consumer, .. } = self.reader;
        let mut after = self.after;
        while quota.has_room()
            && let Some(own) = stream.groups.get(name).and_then(|it| it.consumers.get(consumer))
            && let Some(&id) = after.next().and_then(|from| own.pending.range(from..).next())
        {
            after = id;
            let Some(entry) = stream.get(id).map(entry_reply) else {
                quota.push(Reply::Array(vec![id_reply(id), Reply::NilArray]));
                continue;
            };
            quota.push(entry);
            if let Some(group) = stream.groups.get_mut(name)
                && let Some(deliveries) = group.pending.get(&id).map(|item| item.deliveries)
            {
                group.deliver(id, PendingItem::new(consumer, self.now, deliveries + 1));
            }
        }
    }
}

/// Builds the XGROUP SETID command that replicates a group's position.
pub(super) fn setid_command(
    key: &[u8],
    name: &[u8],
    group: &StreamGroup,
    release: Release,
) -> Args {
    let last_id = group.last_id.to_string();
    let mut words = args([b"XGROUP", &b"SETID"[..], key, name, last_id.as_bytes()]);
    if COUNTS_ENTRIES_READ.is_in(release) {
        let read = group.read.map_or("-1".to_owned(), |read| read.to_string());
        words.extend(args(["ENTRIESREAD", &read]));
    }
    words
}

/// Builds the XCLAIM command that replicates a delivery.
pub(super) fn xclaim_command(
    key: &[u8],
    group: &[u8],
    id: StreamId,
    item: &PendingItem,
    last_id: StreamId,
) -> Args {
    let (id, last_id) = (id.to_string(), last_id.to_string());
    let (time, count) = (item.delivered.to_string(), item.deliveries.to_string());
    let mut words = args([b"XCLAIM", key, group, &item.consumer, b"0", id.as_bytes()]);
    words.extend(args([
        "TIME",
        &time,
        "RETRYCOUNT",
        &count,
        "FORCE",
        "JUSTID",
        "LASTID",
        &last_id,
    ]));
    words
}

/// Propagates a list of commands. Redis 7 and later wrap the commands in a transaction, while older
/// releases send them individually.
pub(super) fn propagate_all(db: &mut Db<'_>, mut commands: Vec<Args>) {
    let last = commands.pop();
    if !PROPAGATES_ATOMICALLY.is_in(db.release) {
        commands.drain(..).for_each(|words| db.server.propagate(words));
    }
    commands.into_iter().chain(last).for_each(|words| db.server.propagate_instead(words));
}
