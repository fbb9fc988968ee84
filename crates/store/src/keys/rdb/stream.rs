//! The RDB encoding of streams. Each listpack starts with a master entry. The remaining entries are
//! delta-encoded against the ID and field names of the master entry.

use super::read::RdbReader;
use super::write::{length, string, write_unsigned};
use crate::keys::footprint::Footprint;
use crate::keys::rdb::{kind, listpack};
use crate::keys::stream::{IdempotencyLog, Stream, StreamEntry, StreamId};
use crate::keys::stream_group::{PendingEntry, StreamConsumer, StreamGroup};
use sim_core::Millis;
use sim_core::text::number;

const DELETED: i64 = 1;
const SAME_FIELDS: i64 = 2;
/// The `entries-read` value of a group for which the counter is unknown.
const UNKNOWN_ENTRIES_READ: u64 = u64::MAX;
/// The largest value of a counter, which Redis stores as a signed number.
const COUNTER_MAX: u64 = i64::MAX as u64;

fn fields(item: &StreamEntry) -> impl Iterator<Item = &Vec<u8>> {
    item.fields.iter().step_by(2)
}

/// Returns the encoded size of an entry in a node with the given master entry.
pub(crate) fn entry_bytes(master: &StreamEntry, item: &StreamEntry) -> usize {
    let mut alone = listpack::ListpackWriter::default();
    let empty = alone.bytes();
    write_entry(&mut alone, master, item);
    alone.bytes() - empty
}

/// Returns the size of a new node that contains only `item`.
pub(crate) fn node_bytes(item: &StreamEntry) -> usize {
    encode_node(item, std::iter::once(item), 1).bytes()
}

/// Encodes a stream node that holds `count` entries.
fn encode_node<'a>(
    master: &StreamEntry,
    items: impl Iterator<Item = &'a StreamEntry>,
    count: usize,
) -> listpack::ListpackWriter {
    let mut out = listpack::ListpackWriter::default();

    // The master entry: the numbers of live and deleted entries, the fields and a terminator.
    out.push_integer(count as i64);
    out.push_integer(0);
    out.push_integer(fields(master).count() as i64);
    for field in fields(master) {
        out.push_string(field);
    }
    out.push_integer(0);

    for item in items {
        write_entry(&mut out, master, item);
    }
    out
}

/// Writes an entry relative to the master entry, followed by the number of elements written.
fn write_entry(out: &mut listpack::ListpackWriter, master: &StreamEntry, item: &StreamEntry) {
    /// The flags and the two parts of the ID.
    const HEADER_ELEMENTS: i64 = 3;

    let has_master_fields = fields(item).eq(fields(master));
    out.push_integer(if has_master_fields { SAME_FIELDS } else { 0 });
    out.push_integer(item.id.ms.wrapping_sub(master.id.ms) as i64);
    out.push_integer(item.id.seq.wrapping_sub(master.id.seq) as i64);

    let field_count = (item.fields.len() / 2) as i64;
    if has_master_fields {
        for value in item.fields.iter().skip(1).step_by(2) {
            out.push_string(value);
        }
        out.push_integer(HEADER_ELEMENTS + field_count);
    } else {
        out.push_integer(field_count);
        for word in &item.fields {
            out.push_string(word);
        }
        out.push_integer(HEADER_ELEMENTS + 1 + 2 * field_count);
    }
}

/// Writes a stream, without the type byte. Each type adds fields to the previous one.
pub(super) fn write(out: &mut Vec<u8>, stream: &Stream, kind: u8) {
    let nodes = stream.nodes();
    length(out, nodes.len());
    for (node, items) in nodes {
        string(out, &node.master_entry.id.to_bytes());
        string(out, &encode_node(&node.master_entry, items, node.live_entries).finish());
    }

    length(out, stream.len());
    write_id(out, stream.last_id);
    if kind >= kind::STREAM_LISTPACKS_2 {
        let first_id = stream.iter().next().map(|first| first.id).unwrap_or_default();
        write_id(out, first_id);
        write_id(out, stream.last_deleted);
        write_unsigned(out, stream.entries_added);
    }

    length(out, stream.groups.len());
    for (name, group) in &stream.groups {
        write_group(out, name, group, kind);
    }

    if kind >= kind::STREAM_LISTPACKS_4 {
        write_idempotency(out, &stream.idempotency);
    }
}

fn write_idempotency(out: &mut Vec<u8>, log: &IdempotencyLog) {
    write_unsigned(out, log.duration);
    write_unsigned(out, log.max_size);
    length(out, log.producers.len());
    for (producer, ids) in &log.producers {
        string(out, producer);
        length(out, ids.records.len());
        for (name, id) in &ids.records {
            string(out, name);
            write_id(out, *id);
        }
    }
    write_unsigned(out, log.added);
    write_unsigned(out, log.duplicates);
}

fn write_id(out: &mut Vec<u8>, id: StreamId) {
    write_unsigned(out, id.ms);
    write_unsigned(out, id.seq);
}

/// Writes a consumer group, with the fields that the stream's RDB type `kind` has.
fn write_group(out: &mut Vec<u8>, name: &[u8], group: &StreamGroup, kind: u8) {
    string(out, name);
    write_id(out, group.last_id);
    if kind >= kind::STREAM_LISTPACKS_2 {
        write_unsigned(out, group.entries_read.unwrap_or(UNKNOWN_ENTRIES_READ));
    }

    length(out, group.pending.len());
    for (id, entry) in &group.pending {
        out.extend(id.to_bytes());
        out.extend(entry.delivery_time.0.to_le_bytes());
        write_unsigned(out, entry.delivery_count);
    }

    length(out, group.consumers.len());
    for (name, consumer) in &group.consumers {
        write_consumer(out, name, consumer, kind);
    }

    if kind >= kind::STREAM_LISTPACKS_5 {
        // Entries that XNACK has released belong to no consumer, so they are listed separately.
        let released = group.claim_order(&|entry| entry.is_released);
        length(out, released.len());
        for id in released {
            out.extend(id.to_bytes());
        }
    }
}

fn write_consumer(out: &mut Vec<u8>, name: &[u8], consumer: &StreamConsumer, kind: u8) {
    string(out, name);
    out.extend(consumer.seen_time.0.to_le_bytes());
    if kind >= kind::STREAM_LISTPACKS_3 {
        out.extend(consumer.active_time.map_or(-1, |active| active.0).to_le_bytes());
    }

    length(out, consumer.pending.len());
    for id in &consumer.pending {
        out.extend(id.to_bytes());
    }
}

/// Reads a stream of RDB type `kind`. Returns `None` if it is malformed.
pub(super) fn read(reader: &mut RdbReader<'_>, kind: u8) -> Option<Stream> {
    let mut stream = Stream::default();

    let node_count = reader.plain_length()?;
    for _ in 0..node_count {
        let master_id = reader.string()?;
        let listpack = reader.read_packed()?;
        let (items, added) = read_node(reader, &master_id, &listpack)?;
        let is_in_order = stream.push_node(items, added, listpack.len());
        if !is_in_order {
            return None;
        }
    }

    read_metadata(reader, &mut stream, kind)?;

    let group_count = reader.plain_length()?;
    for _ in 0..group_count {
        let name = reader.string()?;
        let group = read_group(reader, kind)?;
        let duplicate = stream.groups.insert(name, group);
        if duplicate.is_some() {
            return None;
        }
    }

    if kind >= kind::STREAM_LISTPACKS_4 {
        stream.idempotency = read_idempotency(reader)?;
    }
    Some(stream)
}

/// Reads a stream's IDs and counters. Returns `None` if they contradict its entries.
fn read_metadata(reader: &mut RdbReader<'_>, stream: &mut Stream, kind: u8) -> Option<()> {
    let length = reader.plain_length()?;
    stream.last_id = read_id(reader)?;
    if kind >= kind::STREAM_LISTPACKS_2 {
        // The ID of the first entry is redundant.
        read_id(reader)?;
        stream.last_deleted = read_id(reader)?;
        stream.entries_added = read_counter(reader)?;
    } else {
        stream.entries_added = length as u64;
    }

    let exceeds_last_id = stream.iter().next_back().is_some_and(|last| last.id > stream.last_id);
    if stream.len() != length || stream.entries_added < length as u64 || exceeds_last_id {
        return None;
    }
    Some(())
}

fn read_idempotency(reader: &mut RdbReader<'_>) -> Option<IdempotencyLog> {
    let duration = reader.number()?;
    let max_size = reader.number()?;
    let mut log = IdempotencyLog { duration, max_size, ..IdempotencyLog::default() };

    for _ in 0..reader.plain_length()? {
        let producer = reader.string()?;
        for _ in 0..reader.plain_length()? {
            let name = reader.string()?;
            let id = read_id(reader)?;
            log.record(&producer, name, id);
        }
    }

    log.added = read_counter(reader)?;
    log.duplicates = read_counter(reader)?;
    Some(log)
}

fn read_counter(reader: &mut RdbReader<'_>) -> Option<u64> {
    reader.number().filter(|&count| count <= COUNTER_MAX)
}

fn read_raw_id(reader: &mut RdbReader<'_>) -> Option<StreamId> {
    StreamId::from_bytes(reader.take(16)?)
}

fn read_id(reader: &mut RdbReader<'_>) -> Option<StreamId> {
    Some(StreamId { ms: reader.number()?, seq: reader.number()? })
}

fn read_time(reader: &mut RdbReader<'_>) -> Option<Millis> {
    let time = Millis(i64::from_le_bytes(reader.array()?));
    (time.0 >= 0).then_some(time)
}

/// An entry of a group's pending list, as stored: without its consumer.
#[derive(Clone, Copy)]
struct PendingRecord {
    id: StreamId,
    delivery_time: Millis,
    delivery_count: u64,
}

/// Reads a consumer group. Returns `None` if it is malformed.
fn read_group(reader: &mut RdbReader<'_>, kind: u8) -> Option<StreamGroup> {
    let mut group = StreamGroup { last_id: read_id(reader)?, ..StreamGroup::default() };
    if kind >= kind::STREAM_LISTPACKS_2 {
        // Redis stores the counter as a signed number, where -1 means unknown.
        let entries_read = reader.number()?;
        if entries_read <= COUNTER_MAX {
            group.entries_read = Some(entries_read);
        }
    }

    // The pending list comes first. Each consumer then refers to its entries by ID.
    let records = read_pending_list(reader)?;
    let consumer_count = reader.plain_length()?;
    for _ in 0..consumer_count {
        read_consumer(reader, &mut group, &records, kind)?;
    }

    // Entries with the same delivery time are claimed in the order of their IDs.
    for entry in group.pending.values_mut() {
        entry.sequence = 0;
    }

    if kind >= kind::STREAM_LISTPACKS_5 {
        // Entries that XNACK has released belong to no consumer, so they are listed separately.
        let released_count = reader.plain_length()?;
        for _ in 0..released_count {
            let record = find_record(&records, read_raw_id(reader)?)?;
            group.deliver(record.id, PendingEntry::released(record.delivery_count));
        }
    }

    // Every pending entry must belong to a consumer or be released.
    (group.pending.len() == records.len()).then_some(group)
}

fn read_pending_list(reader: &mut RdbReader<'_>) -> Option<Vec<PendingRecord>> {
    let mut records = Vec::new();
    for _ in 0..reader.plain_length()? {
        let id = read_raw_id(reader)?;
        let delivery_time = read_time(reader)?;
        let delivery_count = reader.number()?;
        records.push(PendingRecord { id, delivery_time, delivery_count });
    }
    Some(records)
}

fn find_record(records: &[PendingRecord], id: StreamId) -> Option<PendingRecord> {
    let index = records.binary_search_by_key(&id, |record| record.id).ok()?;
    Some(records[index])
}

/// Reads a consumer, and adds it to `group` together with its pending entries.
fn read_consumer(
    reader: &mut RdbReader<'_>,
    group: &mut StreamGroup,
    records: &[PendingRecord],
    kind: u8,
) -> Option<()> {
    let name = reader.string()?;
    let seen_time = read_time(reader)?;
    let active_time = if kind >= kind::STREAM_LISTPACKS_3 {
        // The time is -1 if the consumer has never received an entry.
        let time = i64::from_le_bytes(reader.array()?);
        (time >= 0).then_some(Millis(time))
    } else {
        // Older formats do not store the active time.
        Some(seen_time)
    };
    let consumer = StreamConsumer { seen_time, active_time, ..StreamConsumer::default() };
    group.consumers.insert(name.clone(), consumer);

    let pending_count = reader.plain_length()?;
    for _ in 0..pending_count {
        let record = find_record(records, read_raw_id(reader)?)?;
        // Each pending entry holds a copy of the name, which counts against the memory budget.
        reader.allocate(name.footprint())?;
        group.deliver(
            record.id,
            PendingEntry::new(&name, record.delivery_time, record.delivery_count),
        );
    }
    Some(())
}

/// Reads a stream node. Returns its live entries and the total number of entries, including deleted
/// ones.
fn read_node(
    reader: &mut RdbReader<'_>,
    master_id: &[u8],
    bytes: &[u8],
) -> Option<(Vec<StreamEntry>, usize)> {
    let master_id = StreamId::from_bytes(master_id)?;
    let mut elements = listpack::read(bytes)?.into_iter();

    // The node starts with the master entry.
    let live_count = next_count(&mut elements)?;
    let deleted_count = next_count(&mut elements)?;
    let field_count = next_count(&mut elements)?;
    let master_fields = next_elements(&mut elements, field_count)?;
    let _terminator = next_integer(&mut elements)?;

    let total = live_count.checked_add(deleted_count)?;
    let mut items = Vec::new();
    for _ in 0..total {
        let flags = next_integer(&mut elements)?;
        let id = StreamId {
            ms: master_id.ms.wrapping_add(next_integer(&mut elements)? as u64),
            seq: master_id.seq.wrapping_add(next_integer(&mut elements)? as u64),
        };
        let fields = next_fields_and_values(&mut elements, flags, &master_fields)?;
        let _element_count = next_integer(&mut elements)?;

        // Entries can reuse the field names of the master entry, so the decoded size can be
        // quadratic in the input size.
        reader.allocate(fields.footprint())?;
        if flags & DELETED == 0 {
            items.push(StreamEntry { id, fields });
        }
    }

    if elements.next().is_some() {
        return None;
    }
    Some((items, total))
}

fn next_fields_and_values(
    elements: &mut impl Iterator<Item = Vec<u8>>,
    flags: i64,
    master_fields: &[Vec<u8>],
) -> Option<Vec<Vec<u8>>> {
    if flags & SAME_FIELDS == 0 {
        let field_count = next_count(elements)?;
        return next_elements(elements, field_count.checked_mul(2)?);
    }

    let values = next_elements(elements, master_fields.len())?;
    let pairs = master_fields.iter().cloned().zip(values);
    Some(pairs.flat_map(|(field, value)| [field, value]).collect())
}

fn next_integer(elements: &mut impl Iterator<Item = Vec<u8>>) -> Option<i64> {
    number::parse(&elements.next()?)
}

fn next_count(elements: &mut impl Iterator<Item = Vec<u8>>) -> Option<usize> {
    usize::try_from(next_integer(elements)?).ok()
}

fn next_elements(
    elements: &mut impl Iterator<Item = Vec<u8>>,
    count: usize,
) -> Option<Vec<Vec<u8>>> {
    let words: Vec<Vec<u8>> = elements.take(count).collect();
    (words.len() == count).then_some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a stream of `count` entries with one field each.
    fn stream(count: u64, value: &[u8]) -> Stream {
        let mut stream = Stream::default();
        for seq in 1..=count {
            stream.add(StreamId { ms: 7, seq }, vec![b"f".to_vec(), value.to_vec()]);
        }
        stream
    }

    #[test]
    fn nodes_split_at_100_entries_or_4_kb() {
        for (count, value, expected) in [
            (100, &b"1"[..], vec![100]),
            (101, b"1", vec![100, 1]),
            (7, &[b'x'; 1_000], vec![5, 2]),
        ] {
            let stream = stream(count, value);
            let sizes: Vec<usize> = stream.nodes().map(|(node, _)| node.live_entries).collect();
            assert_eq!(sizes, expected, "{count}");
        }
    }
}
