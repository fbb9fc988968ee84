//! The RDB encoding of streams. Each listpack starts with a master entry. The remaining entries are
//! delta-encoded against the ID and field names of the master entry.

use super::read::RdbReader;
use super::write::{length, string, unsigned};
use crate::keys::footprint::Footprint;
use crate::keys::rdb::{kind, listpack};
use crate::keys::stream::{IdempotencyLog, Stream, StreamEntry, StreamId, StreamNode};
use crate::keys::stream_group::{PendingItem, StreamConsumer, StreamGroup};
use crate::text::number;
use crate::time::Millis;

const DELETED: i64 = 1;
const SAME_FIELDS: i64 = 2;
/// The `entries-read` value of a group for which the counter is unknown.
const UNKNOWN_READ: u64 = u64::MAX;

fn fields(item: &StreamEntry) -> impl Iterator<Item = &Vec<u8>> {
    item.words.iter().step_by(2)
}

/// Returns the encoded size of an entry in a node with the given master entry.
pub(crate) fn item_bytes(master: &StreamEntry, item: &StreamEntry) -> usize {
    let mut alone = listpack::ListpackWriter::default();
    let empty = alone.bytes();
    write_item(&mut alone, master, item);
    alone.bytes() - empty
}

/// Returns the size of a new node that contains only `item`.
pub(crate) fn node_bytes(item: &StreamEntry) -> usize {
    written(item, std::iter::once(item), 1).bytes()
}

fn written<'a>(
    master: &StreamEntry,
    items: impl Iterator<Item = &'a StreamEntry>,
    count: usize,
) -> listpack::ListpackWriter {
    let mut out = listpack::ListpackWriter::default();
    out.number(count as i64);
    out.number(0);
    out.number(fields(master).count() as i64);
    fields(master).for_each(|field| out.word(field));
    out.number(0);
    items.for_each(|item| write_item(&mut out, master, item));
    out
}

fn write_item(out: &mut listpack::ListpackWriter, master: &StreamEntry, item: &StreamEntry) {
    let same = fields(item).eq(fields(master));
    let pairs = (item.words.len() / 2) as i64;
    out.number(if same { SAME_FIELDS } else { 0 });
    out.number(item.id.ms.wrapping_sub(master.id.ms) as i64);
    out.number(item.id.seq.wrapping_sub(master.id.seq) as i64);
    if same {
        item.words.iter().skip(1).step_by(2).for_each(|value| out.word(value));
        out.number(3 + pairs);
    } else {
        out.number(pairs);
        item.words.iter().for_each(|word| out.word(word));
        out.number(4 + 2 * pairs);
    }
}

/// Writes a stream, without the type byte. Each type adds fields to the previous one.
pub(super) fn write(out: &mut Vec<u8>, stream: &Stream, kind: u8) {
    let nodes = stream.nodes();
    length(out, nodes.len());
    for (StreamNode { master, items: count, .. }, items) in nodes {
        string(out, &master.id.bytes());
        string(out, &written(master, items, *count).finish());
    }
    length(out, stream.len());
    write_id(out, stream.last_id);
    if kind >= kind::STREAM_LISTPACKS_2 {
        write_id(out, stream.iter().next().map(|first| first.id).unwrap_or_default());
        write_id(out, stream.last_deleted);
        unsigned(out, stream.added);
    }
    length(out, stream.groups.len());
    stream.groups.iter().for_each(|(name, group)| write_group(out, name, group, kind));
    if kind >= kind::STREAM_LISTPACKS_4 {
        write_idempotency(out, &stream.idempotency);
    }
}

fn write_idempotency(out: &mut Vec<u8>, log: &IdempotencyLog) {
    unsigned(out, log.duration);
    unsigned(out, log.max_size);
    length(out, log.producers.len());
    for (producer, ids) in &log.producers {
        string(out, producer);
        length(out, ids.records.len());
        for (name, id) in &ids.records {
            string(out, name);
            write_id(out, *id);
        }
    }
    unsigned(out, log.added);
    unsigned(out, log.duplicates);
}

fn write_id(out: &mut Vec<u8>, id: StreamId) {
    unsigned(out, id.ms);
    unsigned(out, id.seq);
}

fn write_group(out: &mut Vec<u8>, name: &[u8], group: &StreamGroup, kind: u8) {
    string(out, name);
    write_id(out, group.last_id);
    if kind >= kind::STREAM_LISTPACKS_2 {
        unsigned(out, group.read.unwrap_or(UNKNOWN_READ));
    }
    length(out, group.pending.len());
    for (id, item) in &group.pending {
        out.extend(id.bytes());
        out.extend(item.delivered.0.to_le_bytes());
        unsigned(out, item.deliveries);
    }
    length(out, group.consumers.len());
    for (name, consumer) in &group.consumers {
        string(out, name);
        out.extend(consumer.seen.0.to_le_bytes());
        if kind >= kind::STREAM_LISTPACKS_3 {
            out.extend(consumer.active.map_or(-1, |active| active.0).to_le_bytes());
        }
        length(out, consumer.pending.len());
        consumer.pending.iter().for_each(|id| out.extend(id.bytes()));
    }
    if kind >= kind::STREAM_LISTPACKS_5 {
        let released = group.claim_order(&|item| item.is_released);
        length(out, released.len());
        released.iter().for_each(|id| out.extend(id.bytes()));
    }
}

pub(super) fn read(reader: &mut RdbReader<'_>, kind: u8) -> Option<Stream> {
    let mut stream = Stream::default();
    for _ in 0..reader.plain_length()? {
        let (key, node) = (reader.string()?, reader.packed()?);
        let (items, added) = read_node(reader, &key, &node)?;
        if !stream.push_node(items, added, node.len()) {
            return None;
        }
    }
    let count = reader.plain_length()?;
    stream.last_id = read_id(reader)?;
    stream.added = count as u64;
    if kind >= kind::STREAM_LISTPACKS_2 {
        // The ID of the first entry is redundant.
        read_id(reader)?;
        stream.last_deleted = read_id(reader)?;
        stream.added = reader.number().filter(|&added| (stream.added..1 << 63).contains(&added))?;
    }
    let last = stream.iter().next_back();
    if stream.len() != count || last.is_some_and(|last| last.id > stream.last_id) {
        return None;
    }
    for _ in 0..reader.plain_length()? {
        let name = reader.string()?;
        if stream.groups.insert(name, read_group(reader, kind)?).is_some() {
            return None;
        }
    }
    if kind >= kind::STREAM_LISTPACKS_4 {
        stream.idempotency = read_idempotency(reader)?;
    }
    Some(stream)
}

fn read_idempotency(reader: &mut RdbReader<'_>) -> Option<IdempotencyLog> {
    let (duration, max_size) = (reader.number()?, reader.number()?);
    let mut log = IdempotencyLog { duration, max_size, ..IdempotencyLog::default() };
    for _ in 0..reader.plain_length()? {
        let producer = reader.string()?;
        for _ in 0..reader.plain_length()? {
            log.record(&producer, reader.string()?, read_id(reader)?);
        }
    }
    let mut counter = || reader.number().filter(|&count| count < 1 << 63);
    (log.added, log.duplicates) = (counter()?, counter()?);
    Some(log)
}

fn read_id(reader: &mut RdbReader<'_>) -> Option<StreamId> {
    Some(StreamId { ms: reader.number()?, seq: reader.number()? })
}

fn read_time(reader: &mut RdbReader<'_>) -> Option<Millis> {
    let time = Millis(i64::from_le_bytes(reader.array()?));
    (time.0 >= 0).then_some(time)
}

fn read_group(reader: &mut RdbReader<'_>, kind: u8) -> Option<StreamGroup> {
    let mut group = StreamGroup { last_id: read_id(reader)?, ..StreamGroup::default() };
    if kind >= kind::STREAM_LISTPACKS_2 {
        // Redis stores the counter as a signed number, where -1 means unknown.
        group.read = Some(reader.number()?).filter(|&read| read < 1 << 63);
    }
    let mut times = Vec::new();
    for _ in 0..reader.plain_length()? {
        let id = StreamId::of_bytes(reader.take(16)?)?;
        let delivered = read_time(reader)?;
        times.push((id, delivered, reader.number()?));
    }
    let find =
        |id: StreamId| times.binary_search_by_key(&id, |(id, ..)| *id).ok().map(|at| times[at]);
    for _ in 0..reader.plain_length()? {
        let (name, seen) = (reader.string()?, read_time(reader)?);
        let active = match kind {
            kind::STREAM_LISTPACKS_3.. => Millis(i64::from_le_bytes(reader.array()?)),
            _ => seen,
        };
        let active = (active.0 >= 0).then_some(active);
        let consumer = StreamConsumer { seen, active, ..StreamConsumer::default() };
        group.consumers.insert(name.clone(), consumer);
        for _ in 0..reader.plain_length()? {
            let (id, delivered, deliveries) = find(StreamId::of_bytes(reader.take(16)?)?)?;
            reader.allocate(name.footprint())?;
            group.deliver(id, PendingItem::new(&name, delivered, deliveries));
        }
    }
    // Entries with the same delivery time are claimed in the order of their IDs.
    group.pending.values_mut().for_each(|item| item.sequence = 0);
    if kind >= kind::STREAM_LISTPACKS_5 {
        for _ in 0..reader.plain_length()? {
            let (id, _, deliveries) = find(StreamId::of_bytes(reader.take(16)?)?)?;
            group.deliver(id, PendingItem::released(deliveries));
        }
    }
    // Every pending entry must belong to a consumer or be released.
    (group.pending.len() == times.len()).then_some(group)
}

/// Reads a stream node. Returns its live entries and the total number of entries, including deleted
/// ones.
fn read_node(
    reader: &mut RdbReader<'_>,
    key: &[u8],
    bytes: &[u8],
) -> Option<(Vec<StreamEntry>, usize)> {
    let master = StreamId::of_bytes(key)?;
    let mut elements = listpack::read(bytes)?.into_iter();
    let count = integer_of(&mut elements)?.checked_add(integer_of(&mut elements)?)?;
    let named = integer_of(&mut elements)?;
    let names = words(&mut elements, named)?;
    integer(&mut elements)?;
    let mut items = Vec::new();
    for _ in 0..count {
        let flags = integer(&mut elements)?;
        let id = StreamId {
            ms: master.ms.wrapping_add(integer(&mut elements)? as u64),
            seq: master.seq.wrapping_add(integer(&mut elements)? as u64),
        };
        let all: Vec<Vec<u8>> = if flags & SAME_FIELDS != 0 {
            let values = words(&mut elements, names.len())?;
            names.iter().cloned().zip(values).flat_map(|(name, value)| [name, value]).collect()
        } else {
            let pairs = integer_of(&mut elements)?;
            words(&mut elements, pairs.checked_mul(2)?)?
        };
        integer(&mut elements)?;
        // Entries can reuse the field names of the master entry, so the decoded size can be
        // quadratic in the input size.
        reader.allocate(all.footprint())?;
        if flags & DELETED == 0 {
            items.push(StreamEntry { id, words: all });
        }
    }
    elements.next().is_none().then_some((items, count))
}

fn integer(elements: &mut impl Iterator<Item = Vec<u8>>) -> Option<i64> {
    number::parse(&elements.next()?)
}

fn integer_of(elements: &mut impl Iterator<Item = Vec<u8>>) -> Option<usize> {
    usize::try_from(integer(elements)?).ok()
}

fn words(elements: &mut impl Iterator<Item = Vec<u8>>, count: usize) -> Option<Vec<Vec<u8>>> {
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
            let sizes: Vec<usize> = stream.nodes().map(|(node, _)| node.items).collect();
            assert_eq!(sizes, expected, "{count}");
        }
    }
}
