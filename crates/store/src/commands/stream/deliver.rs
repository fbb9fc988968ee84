//! Delivery of stream entries to the consumers of a group.

use crate::commands::Db;
use crate::commands::blocking::GroupConsumer;
use crate::commands::stream::read_reply::ReadReplyBuilder;
use crate::commands::stream::{entry_reply, id_reply};
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::{PendingEntry, StreamGroup};
use sim_core::resp3::Reply;
use sim_core::{Args, Millis, Release, Since, args};

const EMPTY_READ_CREATES_CONSUMER: Since = Since::redis(7, 2);
const COUNTS_ENTRIES_READ: Since = Since::redis(7, 0);
const ALWAYS_PROPAGATES_SETID: Since = Since::redis(7, 2).and_valkey(8, 0);
/// Since Redis 7.0, the commands that replicate a single XREADGROUP call are wrapped in MULTI and
/// EXEC.
const PROPAGATES_ATOMICALLY: Since = Since::redis(7, 0);
/// Since Redis 8.4, the group's new last ID is propagated once per read instead of with each
/// XCLAIM.
const PROPAGATES_LAST_ID_ONCE: Since = Since::redis(8, 4);
const ALWAYS_PROPAGATES_CONSUMER: Since = Since::redis(8, 8);

/// A read from a single stream by a member of a consumer group.
pub(super) struct GroupRead<'a> {
    pub(super) key: &'a [u8],
    pub(super) reader: &'a GroupConsumer,
    /// The ID after which to start reading. `StreamId::MAX` stands for `>`, which selects the
    /// entries that were never delivered to the group.
    pub(super) after_id: StreamId,
    /// The CLAIM option, if it applies to this stream.
    pub(super) claim_min_idle: Option<i64>,
    pub(super) now: Millis,
    pub(super) release: Release,
}

impl GroupRead<'_> {
    /// Returns true if the read has something to report.
    pub(super) fn is_ready(&self, stream: &Stream) -> bool {
        let Some(group) = stream.groups.get(&self.reader.group) else { return false };
        if self.reads_history() || stream.entries_after(group.last_id).next().is_some() {
            return true;
        }

        let Some(min_idle) = self.claim_min_idle else { return false };
        group
            .pending
            .iter()
            .any(|(id, entry)| entry.is_idle_for(min_idle, self.now) && stream.get(*id).is_some())
    }

    /// Returns true if the consumer reads its own pending entries instead of new ones.
    fn reads_history(&self) -> bool {
        self.after_id != StreamId::MAX
    }

    /// Executes XREADGROUP on one stream. Adds the entries to `reply`, and the commands for
    /// replicas to `propagated`. Returns true if the read has created the consumer.
    pub(super) fn execute(
        &self,
        stream: &mut Stream,
        reply: &mut ReadReplyBuilder<'_>,
        propagated: &mut Vec<Args>,
    ) -> bool {
        let GroupConsumer { group: group_name, consumer, no_ack, .. } = self.reader;
        let has_reply = reply.has_room() && self.is_ready(stream);
        if !has_reply && !EMPTY_READ_CREATES_CONSUMER.is_in(self.release) {
            return false;
        }

        let Some(group) = stream.groups.get_mut(group_name) else { return false };
        let is_new_consumer = group.touch_consumer(consumer, self.now);

        let old_command_count = propagated.len();
        if has_reply {
            reply.begin_stream(self.key);
            if self.reads_history() {
                self.read_history(stream, reply);
            } else {
                self.claim(stream, reply, propagated);
                self.deliver(stream, reply, propagated);
            }
            reply.end_stream();
        }

        // A replica normally creates the consumer when it executes the XCLAIM for a delivery. There
        // is no such command with NOACK, or if nothing was delivered.
        let propagated_nothing = propagated.len() == old_command_count;
        let replica_needs_creation =
            *no_ack || (propagated_nothing && ALWAYS_PROPAGATES_CONSUMER.is_in(self.release));
        if is_new_consumer && replica_needs_creation {
            let command = args([b"XGROUP", &b"CREATECONSUMER"[..], self.key, group_name, consumer]);
            propagated.insert(old_command_count, command);
        }
        is_new_consumer
    }

    /// Makes an entry pending for this consumer, and returns the command that replicates this.
    fn assign(
        &self,
        group: &mut StreamGroup,
        id: StreamId,
        deliveries: u64,
        last_id: StreamId,
    ) -> Args {
        let pending = PendingEntry::new(&self.reader.consumer, self.now, deliveries);
        let command = xclaim_command(self.key, &self.reader.group, id, &pending, last_id);
        group.deliver(id, pending);
        if let Some(consumer) = group.consumers.get_mut(&self.reader.consumer) {
            consumer.active_time = Some(self.now);
        }
        command
    }

    /// Adds the idle time and the delivery count to an entry if the read has the CLAIM option.
    fn with_claim_details(&self, mut entry: Reply, idle: i64, deliveries: u64) -> Reply {
        if self.claim_min_idle.is_some()
            && let Reply::Array(parts) = &mut entry
        {
            parts.extend([Reply::Int(idle), Reply::Int(deliveries as i64)]);
        }
        entry
    }

    /// Takes over the pending entries that the CLAIM option selects.
    fn claim(
        &self,
        stream: &mut Stream,
        reply: &mut ReadReplyBuilder<'_>,
        propagated: &mut Vec<Args>,
    ) {
        let Some(min_idle) = self.claim_min_idle else { return };
        let Some(group) = stream.groups.get(&self.reader.group) else { return };
        let idle_ids = group.claim_order(&|item| item.is_idle_for(min_idle, self.now));

        for id in idle_ids {
            if !reply.has_room() {
                break;
            }
            // A pending entry may have been deleted from the stream.
            let Some(entry) = stream.get(id).map(entry_reply) else { continue };
            let Some(group) = stream.groups.get_mut(&self.reader.group) else { continue };
            let Some(pending) = group.pending.get(&id) else { continue };

            let idle = (self.now - pending.delivery_time).0.max(0);
            let deliveries = pending.delivery_count;
            reply.push(self.with_claim_details(entry, idle, deliveries));

            let command = self.assign(group, id, deliveries + 1, group.last_id);
            propagated.push(command);
        }
    }

    /// Delivers the entries that have never been delivered to the group.
    fn deliver(
        &self,
        stream: &mut Stream,
        reply: &mut ReadReplyBuilder<'_>,
        propagated: &mut Vec<Args>,
    ) {
        let group_name = &self.reader.group;
        let release = self.release;
        let Some(group) = stream.groups.get(group_name) else { return };
        let old_last_id = group.last_id;

        while reply.has_room() {
            let Some(group) = stream.groups.get(group_name) else { return };
            let Some(entry) = stream.entries_after(group.last_id).next() else { break };
            let id = entry.id;
            // A new entry has no idle time and no earlier deliveries.
            reply.push(self.with_claim_details(entry_reply(entry), 0, 0));

            // Advance the group's position and its `entries-read` counter by this one entry.
            let entries_read = stream.entries_read_after(id, group, 1, release);
            let Some(group) = stream.groups.get_mut(group_name) else { return };
            group.last_id = id;
            group.entries_read =
                if COUNTS_ENTRIES_READ.is_in(release) { entries_read } else { None };

            // Without NOACK, the entry stays pending until it is acknowledged.
            if !self.reader.no_ack {
                // Newer releases leave it to the final SETID to advance the group on replicas.
                let last_id = if PROPAGATES_LAST_ID_ONCE.is_in(release) { old_last_id } else { id };
                let deliveries = 1;
                let command = self.assign(group, id, deliveries, last_id);
                propagated.push(command);
            }
        }

        // Older releases only send SETID if no XCLAIM has carried the group's new position.
        let Some(group) = stream.groups.get(group_name) else { return };
        let needs_setid = self.reader.no_ack || ALWAYS_PROPAGATES_SETID.is_in(release);
        if needs_setid && group.last_id != old_last_id {
            propagated.push(setid_command(self.key, group_name, group, release));
        }
    }

    /// Reads the consumer's pending entries. Deleted entries appear as an ID with no fields.
    fn read_history(&self, stream: &mut Stream, reply: &mut ReadReplyBuilder<'_>) {
        let mut after = self.after_id;
        while reply.has_room() {
            let Some(id) = self.next_pending(stream, after) else { break };
            after = id;

            let Some(entry) = stream.get(id) else {
                reply.push(Reply::Array(vec![id_reply(id), Reply::NilArray]));
                continue;
            };
            reply.push(entry_reply(entry));

            // Reading an entry again counts as another delivery.
            if let Some(group) = stream.groups.get_mut(&self.reader.group)
                && let Some(pending) = group.pending.get(&id)
            {
                let deliveries = pending.delivery_count + 1;
                group.deliver(id, PendingEntry::new(&self.reader.consumer, self.now, deliveries));
            }
        }
    }

    /// Returns the consumer's first pending ID that is greater than `after`.
    fn next_pending(&self, stream: &Stream, after: StreamId) -> Option<StreamId> {
        let group = stream.groups.get(&self.reader.group)?;
        let consumer = group.consumers.get(&self.reader.consumer)?;
        consumer.pending.range(after.next()?..).next().copied()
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
        let read = group.entries_read.map_or("-1".to_owned(), |read| read.to_string());
        words.extend(args(["ENTRIESREAD", &read]));
    }
    words
}

/// Builds the XCLAIM command that replicates a delivery.
pub(super) fn xclaim_command(
    key: &[u8],
    group: &[u8],
    id: StreamId,
    entry: &PendingEntry,
    last_id: StreamId,
) -> Args {
    let id = id.to_string();
    let last_id = last_id.to_string();
    let time = entry.delivery_time.to_string();
    let count = entry.delivery_count.to_string();

    let min_idle = b"0";
    let mut words = args([b"XCLAIM", key, group, &entry.consumer, min_idle, id.as_bytes()]);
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
    let Some(last) = commands.pop() else { return };
    for command in commands {
        if PROPAGATES_ATOMICALLY.is_in(db.release) {
            db.server.propagate_instead(command);
        } else {
            db.server.propagate(command);
        }
    }

    // In every release, the last command replaces the one that the client sent.
    db.server.propagate_instead(last);
}
