//! Delivery of stream entries to the consumers of a group.

use crate::commands::Db;
use crate::commands::blocking::GroupReader;
use crate::commands::stream::{entry_reply, id_reply};
use crate::keys::stream::{Stream, StreamEntry, StreamId};
use crate::keys::stream_group::PendingItem;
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

/// A read from a single stream by a member of a consumer group.
pub(super) struct GroupRead<'a> {
    pub(super) key: &'a [u8],
    pub(super) reader: &'a GroupReader,
    /// The ID after which to start reading. `StreamId::MAX` stands for `>`, which selects the
    /// entries that were never delivered to the group.
    pub(super) after: StreamId,
    pub(super) count: usize,
    pub(super) now: Millis,
    pub(super) release: Release,
}

impl GroupRead<'_> {
    /// Performs the read. Returns the entries, if any, and the commands to propagate.
    pub(super) fn execute(&self, stream: &mut Stream) -> (Option<Vec<Reply>>, Vec<Args>) {
        let name = &self.reader.group;
        let Some(last_id) = stream.groups.get(name).map(|group| group.last_id) else {
            return (None, Vec::new());
        };
        let wants_new_entries = self.after == StreamId::MAX;
        let is_served = !wants_new_entries || stream.entries_after(last_id).next().is_some();
        let is_known = is_served || EMPTY_READ_CREATES_CONSUMER.is_in(self.release);
        let group = stream.groups.get_mut(name).filter(|_| is_known);
        let is_new =
            group.is_some_and(|group| group.touch_consumer(&self.reader.consumer, self.now));
        let mut propagated = Vec::new();
        if is_new
            && (self.reader.no_ack || (!is_served && PROPAGATES_LAST_ID_ONCE.is_in(self.release)))
        {
            propagated.push(self.xgroup_command("CREATECONSUMER", &self.reader.consumer));
        }
        if !is_served {
            return (None, propagated);
        }
        let items = match wants_new_entries {
            true => self.deliver(stream, &mut propagated),
            false => self.history(stream),
        };
        (items, propagated)
    }

    /// Builds an XGROUP command for this group.
    fn xgroup_command(&self, subcommand: &str, word: &[u8]) -> Args {
        args([b"XGROUP", subcommand.as_bytes(), self.key, &self.reader.group, word])
    }

    /// Delivers new entries to this consumer. An entry is new if it has never been delivered to the
    /// group.
    fn deliver(&self, stream: &mut Stream, propagated: &mut Vec<Args>) -> Option<Vec<Reply>> {
        let counts = COUNTS_ENTRIES_READ.is_in(self.release);
        let propagates_setid = ALWAYS_PROPAGATES_SETID.is_in(self.release);
        let group = stream.groups.get(&self.reader.group)?;
        let items: Vec<StreamEntry> =
            stream.entries_after(group.last_id).take(self.count).cloned().collect();
        let last = items.last()?.id;
        let read = stream.count_up_to(last, group, items.len() as u64).filter(|_| counts);
        let group = stream.groups.get_mut(&self.reader.group)?;
        group.consumers.get_mut(&self.reader.consumer)?.active = Some(self.now);
        let old_id = group.last_id;
        (group.last_id, group.read) = (last, read);
        for item in items.iter().filter(|_| !self.reader.no_ack) {
            let pending = PendingItem {
                consumer: self.reader.consumer.clone(),
                delivered: self.now,
                deliveries: 1,
            };
            let last_id =
                if PROPAGATES_LAST_ID_ONCE.is_in(self.release) { old_id } else { item.id };
            propagated.push(xclaim_command(
                self.key,
                &self.reader.group,
                item.id,
                &pending,
                last_id,
            ));
            group.deliver(item.id, pending);
        }
        if self.reader.no_ack || propagates_setid {
            let mut words = self.xgroup_command("SETID", last.to_string().as_bytes());
            if counts {
                let read = read.map_or("-1".to_owned(), |read| read.to_string());
                words.extend(args(["ENTRIESREAD", &read]));
            }
            propagated.push(words);
        }
        Some(items.iter().map(entry_reply).collect())
    }

    /// Returns the consumer's pending entries. Deleted entries appear as an ID with no fields.
    fn history(&self, stream: &mut Stream) -> Option<Vec<Reply>> {
        let consumer =
            stream.groups.get(&self.reader.group)?.consumers.get(&self.reader.consumer)?;
        let Some(from) = self.after.next() else { return Some(Vec::new()) };
        let ids: Vec<StreamId> = consumer.pending.range(from..).take(self.count).copied().collect();
        let one = |id: StreamId| {
            let Some(item) = stream.get(id).map(entry_reply) else {
                return Reply::Array(vec![id_reply(id), Reply::NilArray]);
            };
            let group = stream.groups.get_mut(&self.reader.group);
            if let Some(pending) = group.and_then(|group| group.pending.get_mut(&id)) {
                (pending.delivered, pending.deliveries) = (self.now, pending.deliveries + 1);
            }
            item
        };
        Some(ids.into_iter().map(one).collect())
    }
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
