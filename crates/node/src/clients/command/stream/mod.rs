//! Streams.

mod add;
mod claim;
mod deliver;
mod group;
mod info;
mod pending;
mod read;

pub(super) use add::{xadd, xtrim};
pub(super) use claim::{xautoclaim, xclaim};
pub(super) use group::{xack, xgroup};
pub(super) use info::xinfo;
pub(super) use pending::xpending;
pub(super) use read::{news, xread, xreadgroup};

use crate::clients::command::error::{CommandResult, integer};
use crate::clients::command::{CommandCall, CommandError};
use sim_store::keys::keyspace::{Key, Value};
use sim_store::keys::stream::{Item, Stream, StreamId};
use sim_store::resp::Reply;

const BAD_ID: CommandError =
    CommandError::fixed("ERR Invalid stream ID specified as stream command argument");

fn id(text: &[u8], missing_seq: u64) -> Result<StreamId, CommandError> {
    StreamId::parse(text, missing_seq).ok_or(BAD_ID)
}

fn read<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c Stream>, CommandError> {
    match call.read(key) {
        None => Ok(None),
        Some(Value::Stream(stream)) => Ok(Some(stream)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

fn write<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c mut Stream>, CommandError> {
    match call.write(key) {
        None => Ok(None),
        Some(Value::Stream(stream)) => Ok(Some(stream)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

/// Counts `changes` to a stream. An empty one stays.
fn changed(call: &mut CommandCall<'_, '_>, key: Key<'_>, changes: usize) {
    if changes > 0 {
        call.node.clients.touch(&key);
        call.also_changed(changes);
    }
}

fn shown(item: &Item) -> Reply {
    let words = item.words.iter().map(Reply::bulk);
    Reply::Array(vec![Reply::bulk(item.id.to_string()), Reply::Array(words.collect())])
}

fn shown_id(id: StreamId) -> Reply {
    Reply::bulk(id.to_string())
}

/// XLEN key
pub(super) fn xlen(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    Ok(Reply::Int(read(call, key)?.map_or(0, Stream::len) as i64))
}

/// An end of a range; one in front of which stands a parenthesis does not belong to it.
fn bound(text: &[u8], end: bool) -> Result<StreamId, CommandError> {
    match text {
        b"-" => return Ok(StreamId::default()),
        b"+" => return Ok(StreamId::MAX),
        _ => {}
    }
    let missing = if end { u64::MAX } else { 0 };
    let Some(open) = text.strip_prefix(b"(") else { return id(text, missing) };
    let id = id(open, missing)?;
    let (moved, what) = match end {
        true => (id.previous(), "ERR invalid end ID for the interval"),
        false => (id.next(), "ERR invalid start ID for the interval"),
    };
    moved.ok_or(CommandError::fixed(what))
}

fn range(call: &mut CommandCall<'_, '_>, reverse: bool) -> CommandResult {
    let (from, to) = if reverse { (3, 2) } else { (2, 3) };
    let (from, to) = (bound(call.word(from), false)?, bound(call.word(to), true)?);
    let count = match call.args.len() {
        4 => usize::MAX,
        6 if call.is(4, "count") => {
            usize::try_from(integer(call.word(5))?.max(0)).unwrap_or(usize::MAX)
        }
        _ => return Err(CommandError::SYNTAX),
    };
    let key = call.key(1);
    let Some(stream) = read(call, key)? else { return Ok(Reply::Array(Vec::new())) };
    if count == 0 {
        return Ok(Reply::NilArray);
    }
    let items = stream.range(from, to);
    Ok(Reply::Array(match reverse {
        true => items.rev().take(count).map(shown).collect(),
        false => items.take(count).map(shown).collect(),
    }))
}

/// `XRANGE key start end [COUNT count]`
pub(super) fn xrange(call: &mut CommandCall<'_, '_>) -> CommandResult {
    range(call, false)
}

/// `XREVRANGE key end start [COUNT count]`
pub(super) fn xrevrange(call: &mut CommandCall<'_, '_>) -> CommandResult {
    range(call, true)
}

/// `XDEL key id [id …]`
pub(super) fn xdel(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, words) = (call.key(1), &call.args[2..]);
    if write(call, key)?.is_none() {
        return Ok(Reply::Int(0));
    }
    let ids = words.iter().map(|word| id(word, 0)).collect::<Result<Vec<_>, _>>()?;
    let deleted =
        write(call, key)?.map_or(0, |stream| ids.iter().filter(|id| stream.delete(**id)).count());
    changed(call, key, deleted);
    Ok(Reply::Int(deleted as i64))
}

/// `XSETID key last-id [ENTRIESADDED entries-added MAXDELETEDID max-deleted-id]`
pub(super) fn xsetid(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, last_id) = (call.key(1), id(call.word(2), 0)?);
    let (mut added, mut last_deleted) = (None, None);
    let mut at = 3;
    while at < call.args.len() {
        if call.is(at, "entriesadded") && at + 1 < call.args.len() {
            let negative = CommandError::fixed("ERR entries_added must be positive");
            added = Some(u64::try_from(call.integer(at + 1)?).map_err(|_| negative)?);
        } else if call.is(at, "maxdeletedid") && at + 1 < call.args.len() {
            let deleted = id(call.word(at + 1), 0)?;
            if deleted > last_id {
                return Err(CommandError::fixed(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                ));
            }
            last_deleted = Some(deleted);
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 2;
    }
    let knows_deleted = !call.release().is_before_7_2();
    let stream = write(call, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    if knows_deleted && last_id < stream.last_deleted {
        return Err(CommandError::fixed(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        ));
    }
    if stream.iter().next_back().is_some_and(|last| last_id < last.id) {
        return Err(CommandError::fixed(
            "ERR The ID specified in XSETID is smaller than the target stream top item",
        ));
    }
    if added.is_some_and(|added| added < stream.len() as u64) {
        return Err(CommandError::fixed(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ));
    }
    stream.last_id = last_id;
    stream.added = added.unwrap_or(stream.added);
    stream.last_deleted = last_deleted.unwrap_or(stream.last_deleted);
    call.touched(&key);
    Ok(Reply::ok())
}

#[cfg(test)]
mod tests {
    use crate::effect::{Input, LinkId};
    use crate::lab::{Lab, slot};
    use sim_store::resp::{Reply, args};

    const READER: LinkId = LinkId(2_000_001);

    fn say(lab: &mut Lab, node: usize, words: &str) {
        lab.input(node, Input::Command(READER, args(words.split(' ')).into()));
    }

    fn told(lab: &Lab) -> Vec<Reply> {
        let own = lab.replies.iter().filter(|(_, to, _)| *to == READER);
        own.filter_map(|(.., reply)| reply.clone()).collect()
    }

    /// Three masters and a replica of the first, with a client that waits there for `{b}`.
    fn waiting_at_replica() -> Lab {
        let mut lab = Lab::formed(3, 1, 5_000);
        lab.run(3_000);
        say(&mut lab, 3, "READONLY");
        say(&mut lab, 3, "XREAD BLOCK 0 STREAMS {b} 0");
        lab.replies.clear();
        lab
    }

    #[test]
    fn who_waits_at_a_replica_reads_what_the_master_writes_11_13() {
        let mut lab = waiting_at_replica();
        lab.run(2_000);
        assert_eq!(told(&lab), [], "it may wait here");
        let added = lab.ask(0, "XADD {b} * foo bar");
        let item = Reply::Array(vec![
            added.clone(),
            Reply::Array(vec![Reply::bulk("foo"), Reply::bulk("bar")]),
        ]);
        let of_key = Reply::Array(vec![Reply::bulk("{b}"), Reply::Array(vec![item])]);
        let Reply::Bulk(text) = added else { panic!("an id") };
        assert_eq!(text, format!("{}-0", lab.now.millis().0).as_bytes());
        lab.replies.retain(|(node, ..)| *node == 3);
        assert_eq!(told(&lab), [Reply::Array(vec![of_key])]);
        let keys = lab.node(0).keys.clone();
        assert_eq!(keys, lab.node(3).keys, "with the id that the master gave");
    }

    #[test]
    fn who_waits_at_a_replica_is_sent_away_when_the_slot_leaves_its_master_11_13() {
        let mut lab = waiting_at_replica();
        let owner = lab.peer(3, 1);
        lab.act(3, |node, _| {
            node.bus.del_slot(slot(3_300));
            node.bus.add_slot(slot(3_300), owner);
        });
        lab.run(1_100);
        assert_eq!(told(&lab), [Reply::Error("MOVED 3300 10.0.0.2:7000".to_owned())]);
    }

    #[test]
    fn an_id_follows_the_clock_unless_that_went_back() {
        let mut lab = Lab::formed(3, 1, 5_000);
        lab.run(3_000);
        let ahead = lab.now.millis().0 + 10_000;
        lab.ask(0, &format!("XADD {{b}} {ahead}-5 f v"));
        assert_eq!(lab.ask(0, "XADD {b} * f v"), Reply::bulk(format!("{ahead}-6")));
        lab.run(10_500);
        let now = lab.now.millis().0;
        assert_eq!(lab.ask(0, "XADD {b} * f v"), Reply::bulk(format!("{now}-0")));
    }
}
