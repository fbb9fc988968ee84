//! Streams: append-only sequences of entries with increasing IDs.

mod idempotency;
mod lag;
mod trim;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

pub(crate) use self::idempotency::IdempotencyLog;
pub(crate) use self::trim::{ReferencePolicy, TrimRequest};
use crate::keys::rdb::{entry_bytes, node_bytes};
use crate::keys::stream_group::StreamGroup;

/// The maximum size of a stream node in bytes, whatever the configuration.
const NODE_BYTES_MAX: usize = 1 << 30;

/// The `stream-*` directives.
#[derive(Debug, Clone, Copy)]
pub struct StreamSettings {
    /// The maximum number of entries in a node, or 0 for no limit.
    pub node_entries: usize,
    /// The maximum size of a node in bytes, or 0 for no limit.
    pub node_bytes: usize,
    /// The number of seconds for which a new stream remembers an idempotent ID.
    pub idmp_duration: u64,
    /// The number of idempotent IDs that a new stream remembers for each producer.
    pub idmp_max_size: u64,
}

impl Default for StreamSettings {
    fn default() -> StreamSettings {
        let IdempotencyLog { duration, max_size, .. } = IdempotencyLog::default();
        StreamSettings {
            node_entries: 100,
            node_bytes: 4_096,
            idmp_duration: duration,
            idmp_max_size: max_size,
        }
    }
}

/// A stream entry ID: a timestamp in milliseconds and a sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct StreamId {
    pub(crate) ms: u64,
    pub(crate) seq: u64,
}

impl StreamId {
    pub(crate) const MAX: StreamId = StreamId { ms: u64::MAX, seq: u64::MAX };

    /// Parses `ms-seq`, or `ms` alone with `missing_seq` as the sequence number.
    #[must_use]
    pub fn parse(text: &[u8], missing_seq: u64) -> Option<StreamId> {
        const LENGTH_MAX: usize = 127;
        if text.len() > LENGTH_MAX {
            return None;
        }

        let text = std::str::from_utf8(text).ok()?;
        match text.split_once('-') {
            Some((ms, seq)) => Some(StreamId { ms: parse_id_part(ms)?, seq: parse_id_part(seq)? }),
            None => Some(StreamId { ms: parse_id_part(text)?, seq: missing_seq }),
        }
    }

    /// Returns the next ID, or `None` on overflow.
    #[must_use]
    pub fn next(self) -> Option<StreamId> {
        match self.seq.checked_add(1) {
            Some(seq) => Some(StreamId { seq, ..self }),
            None => Some(StreamId { ms: self.ms.checked_add(1)?, seq: 0 }),
        }
    }

    /// Returns the previous ID, or `None` for `0-0`.
    #[must_use]
    pub(crate) fn previous(self) -> Option<StreamId> {
        match self.seq.checked_sub(1) {
            Some(seq) => Some(StreamId { seq, ..self }),
            None => Some(StreamId { ms: self.ms.checked_sub(1)?, seq: u64::MAX }),
        }
    }

    /// Encodes the ID in big-endian order, so that the bytes sort like the IDs.
    #[must_use]
    pub fn to_bytes(self) -> [u8; 16] {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.ms.to_be_bytes());
        bytes[8..].copy_from_slice(&self.seq.to_be_bytes());
        bytes
    }

    /// Decodes the output of [`StreamId::to_bytes`].
    #[must_use]
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<StreamId> {
        let ([ms, seq], []) = bytes.as_chunks::<8>() else { return None };
        Some(StreamId { ms: u64::from_be_bytes(*ms), seq: u64::from_be_bytes(*seq) })
    }
}

/// Parses a number like `strtoull`, which accepts leading white space and a plus sign.
fn parse_id_part(digits: &str) -> Option<u64> {
    digits.trim_ascii_start().parse().ok()
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamEntry {
    pub id: StreamId,
    /// Alternating field names and values.
    pub(crate) fields: Vec<Vec<u8>>,
}

/// Metadata for a listpack node of a stream. The simulator tracks nodes because approximate
/// trimming only removes whole nodes.
#[derive(Debug, Clone)]
pub struct StreamNode {
    /// The master entry, which is the first one added to the node.
    pub(crate) master_entry: StreamEntry,
    /// The number of live entries.
    pub(crate) live_entries: usize,
    /// The ID of the last entry added, even if it was deleted.
    last_id: StreamId,
    /// The number of entries ever added, including deleted ones.
    entries_added: usize,
    bytes: usize,
}

impl StreamNode {
    /// Returns true if the node can take another entry and `headroom` more bytes.
    fn has_room(&self, settings: StreamSettings, headroom: usize) -> bool {
        if settings.node_entries != 0 && self.entries_added >= settings.node_entries {
            return false;
        }
        let max_bytes = if settings.node_bytes == 0 { NODE_BYTES_MAX } else { settings.node_bytes };
        self.bytes + headroom < max_bytes
    }
}

/// A stream with its counters and consumer groups.
#[derive(Debug, Clone, Default)]
pub struct Stream {
    /// The entries, oldest first.
    entries: VecDeque<StreamEntry>,
    nodes: VecDeque<StreamNode>,
    /// The highest ID ever added.
    pub(crate) last_id: StreamId,
    /// The highest ID removed by XDEL.
    pub(crate) last_deleted: StreamId,
    /// The total number of entries ever added.
    pub(crate) entries_added: u64,
    /// The consumer groups, by name.
    pub groups: BTreeMap<Vec<u8>, StreamGroup>,
    pub(crate) idempotency: IdempotencyLog,
}

// Equality ignores the node layout and the deletion counters.
impl PartialEq for Stream {
    fn eq(&self, other: &Stream) -> bool {
        self.last_id == other.last_id
            && self.entries == other.entries
            && self.groups == other.groups
    }
}

impl Eq for Stream {}

/// The trimming strategy of XADD and XTRIM.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrimStrategy {
    /// MAXLEN: keep this many of the newest entries.
    MaxLen(usize),
    /// MINID: remove the entries before this ID.
    MinId(StreamId),
}

impl Stream {
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &StreamEntry> + ExactSizeIterator {
        self.entries.iter()
    }

    /// Iterates over the nodes and their entries.
    pub fn nodes(
        &self,
    ) -> impl ExactSizeIterator<Item = (&StreamNode, impl Iterator<Item = &StreamEntry>)> {
        let mut start = 0;
        self.nodes.iter().map(move |node| {
            start += node.live_entries;
            (node, self.entries.range(start - node.live_entries..start))
        })
    }

    /// Returns the ID that `XADD *` would generate, or `None` if the IDs are exhausted.
    #[must_use]
    pub(crate) fn next_id(&self, now_ms: u64) -> Option<StreamId> {
        if now_ms > self.last_id.ms {
            Some(StreamId { ms: now_ms, seq: 0 })
        } else {
            self.last_id.next()
        }
    }

    /// Appends an entry. Returns false if `id` is not greater than the stream's last ID.
    #[cfg(test)]
    pub(crate) fn add(&mut self, id: StreamId, fields: Vec<Vec<u8>>) -> bool {
        self.append(StreamEntry { id, fields }, StreamSettings::default(), 0)
    }

    /// Appends an entry, starting a new node if the last one is full. A node counts as full if it
    /// has no room for `headroom` more bytes. Returns false, and adds nothing, if the entry's ID is
    /// not greater than the last ID.
    pub(crate) fn append(
        &mut self,
        item: StreamEntry,
        settings: StreamSettings,
        headroom: usize,
    ) -> bool {
        if item.id <= self.last_id {
            return false;
        }

        if let Some(node) = self.nodes.back_mut()
            && node.has_room(settings, headroom)
        {
            node.live_entries += 1;
            node.last_id = item.id;
            node.entries_added += 1;
            node.bytes += entry_bytes(&node.master_entry, &item);
        } else {
            self.nodes.push_back(StreamNode {
                master_entry: item.clone(),
                live_entries: 1,
                last_id: item.id,
                entries_added: 1,
                bytes: node_bytes(&item),
            });
        }

        self.last_id = item.id;
        self.entries_added += 1;
        self.entries.push_back(item);
        true
    }

    /// Appends a node loaded from an RDB payload. Returns false if its IDs are out of order.
    pub(crate) fn push_node(
        &mut self,
        items: Vec<StreamEntry>,
        entries_added: usize,
        bytes: usize,
    ) -> bool {
        let Some(master_entry) = items.first().cloned() else { return true };
        let follows = self.entries.back().is_none_or(|last| last.id < master_entry.id);
        let is_sorted = items.is_sorted_by(|item, next| item.id < next.id);
        let last_id = items.last().map_or(master_entry.id, |item| item.id);
        self.nodes.push_back(StreamNode {
            master_entry,
            live_entries: items.len(),
            last_id,
            entries_added,
            bytes,
        });
        self.entries.extend(items);
        follows && is_sorted
    }

    /// Returns the index of the first entry with an ID of at least `id`.
    fn lower_bound(&self, id: StreamId) -> usize {
        self.entries.partition_point(|item| item.id < id)
    }

    #[must_use]
    pub(crate) fn get(&self, id: StreamId) -> Option<&StreamEntry> {
        self.entries.get(self.lower_bound(id)).filter(|item| item.id == id)
    }

    /// Iterates over the entries in `from..=to`.
    pub(crate) fn range(
        &self,
        from: StreamId,
        to: StreamId,
    ) -> impl DoubleEndedIterator<Item = &StreamEntry> {
        let start = self.lower_bound(from);
        let end = self.entries.partition_point(|item| item.id <= to);
        self.entries.range(start..end.max(start))
    }

    /// Iterates over the entries with IDs greater than `id`.
    pub(crate) fn entries_after(
        &self,
        id: StreamId,
    ) -> impl DoubleEndedIterator<Item = &StreamEntry> {
        self.entries.range(self.entries.partition_point(|item| item.id <= id)..)
    }

    /// Deletes an entry. Returns true if it existed.
    pub(crate) fn delete(&mut self, id: StreamId) -> bool {
        let index = self.lower_bound(id);
        if self.entries.get(index).is_none_or(|item| item.id != id) {
            return false;
        }
        self.entries.remove(index);
        self.last_deleted = self.last_deleted.max(id);

        // The entry was in the last node that starts at or before its ID.
        let node = self.nodes.partition_point(|node| node.master_entry.id <= id).checked_sub(1);
        if let Some(node) = node {
            self.nodes[node].live_entries -= 1;
            if self.nodes[node].live_entries == 0 {
                self.nodes.remove(node);
            }
        }
        true
    }

    pub(super) fn audit(&self) {
        let entries: usize = self.nodes.iter().map(|node| node.live_entries).sum();
        assert_eq!(entries, self.entries.len(), "wrong entry count in the nodes of a stream");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn stream(count: u64) -> Stream {
        let mut stream = Stream::default();
        for ms in 1..=count {
            stream.add(StreamId { ms, seq: 0 }, vec![b"f".to_vec(), b"v".to_vec()]);
        }
        stream
    }

    proptest! {
        #[test]
        fn nodes_have_all_items(
            count in 0..600_u64,
            deleted in prop::collection::vec(1..600_u64, 0..200),
            limits in prop::collection::vec((0..600_usize, any::<bool>()), 0..3),
        ) {
            let mut stream = stream(count);
            for ms in deleted {
                stream.delete(StreamId { ms, seq: 0 });
            }
            for (length, about) in limits {
                let before = stream.len();
                let cut = stream.trim(TrimStrategy::MaxLen(length), about.then_some(0));
                prop_assert_eq!(stream.len(), before - cut);
                let is_long = stream.len() >= length;
                prop_assert!(is_long || cut == 0);
                prop_assert!(about || stream.len() <= length);
            }
            let ids: Vec<StreamId> = stream.nodes().flat_map(|(_, items)| items).map(|item| item.id).collect();
            prop_assert!(ids.iter().eq(stream.iter().map(|item| &item.id)));
        }
    }

    #[test]
    fn approximate_trim_removes_whole_nodes() {
        let trimmed = |length, most| stream(250).trim(TrimStrategy::MaxLen(length), Some(most));
        assert_eq!((trimmed(100, 0), trimmed(50, 0), trimmed(0, 0)), (100, 200, 250));
        assert_eq!((trimmed(0, 99), trimmed(0, 150)), (0, 100));
        let id = TrimStrategy::MinId(StreamId { ms: 150, seq: 0 });
        assert_eq!(stream(250).trim(id, Some(0)), 100);
        assert_eq!(stream(250).trim(id, None), 149);
    }

    #[test]
    #[should_panic(expected = "wrong entry count")]
    fn audit_detects_an_entry_outside_the_nodes() {
        let mut stream = Stream::default();
        stream
            .entries
            .push_back(StreamEntry { id: StreamId { ms: 1, seq: 0 }, fields: Vec::new() });
        stream.audit();
    }
}
