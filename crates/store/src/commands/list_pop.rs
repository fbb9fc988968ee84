//! Blocking and multi-key list pops: BLPOP, BRPOP, BLMOVE, BRPOPLPUSH, LMPOP and BLMPOP.

use crate::commands::blocking::{BlockedOnType, BlockingOutcome, BlockingResult, ListPop};
use crate::commands::list::{self, List, ListEnd};
use crate::commands::{CommandError, CommandResult, Db, EventClass, list_move};
use crate::keys::keyspace::Value;
use sim_core::resp3::Reply;
use sim_core::{Args, Millis, Since, args};

/// Earlier releases do not signal the key to WATCH and tracking when they serve a blocked client.
const SERVED_POP_TOUCHES_KEY: Since = Since::redis(7, 0);

/// Pops from a non-empty list. Returns the reply and the command to propagate.
fn pop(list: &mut List, key: &[u8], request: &ListPop) -> (Reply, Args) {
    let mut words = args([request.from.pop_command().as_bytes(), key]);
    let popped = match request.count.map(|count| count.min(list.len())) {
        None => request.from.pop(list).map_or(Reply::Nil, Reply::Bulk),
        Some(count) => {
            words.push(count.to_string().into_bytes());
            Reply::Array(request.from.drain(list, count).map(Reply::Bulk).collect())
        }
    };
    (Reply::Array(vec![Reply::bulk(key), popped]), words)
}

fn pop_first(db: &mut Db<'_>, request: &ListPop) -> Result<Option<Reply>, CommandError> {
    for key in &request.keys {
        let Some(list) = list::write(db, key.into())? else { continue };
        let before = list.len();
        let (reply, words) = pop(list, key, request);
        let taken = before - list.len();
        list::notify_list_modified(db, key.into(), request.from.pop_event(), taken);
        db.server.propagate_instead(words);
        return Ok(Some(reply));
    }
    Ok(None)
}

fn pop_or_block(db: &mut Db<'_>, request: ListPop) -> BlockingResult {
    Ok(match pop_first(db, &request)? {
        Some(reply) => BlockingOutcome::Done(reply),
        None => db.block(BlockedOnType::List(request), Reply::NilArray),
    })
}

/// Implements `BLPOP|BRPOP key [key …] timeout`.
pub fn pop_one_or_block(db: &mut Db<'_>, from: ListEnd) -> BlockingResult {
    let last = db.args.len() - 1;
    let deadline = db.deadline_in_seconds(last)?;
    let keys = db.args[1..last].to_vec();
    pop_or_block(db, ListPop { deadline, keys, from, target: None, count: None, batch: None })
}

fn multi_pop(db: &Db<'_>, first: usize, deadline: Option<Millis>) -> Result<ListPop, CommandError> {
    let (keys, from, count) = db.multi_pop(first, ListEnd::parse)?;
    Ok(ListPop { deadline, keys, from, target: None, count: Some(count), batch: None })
}

/// Implements `LMPOP numkeys key [key …] LEFT|RIGHT [COUNT count]`.
pub fn lmpop(db: &mut Db<'_>) -> CommandResult {
    let request = multi_pop(db, 1, None)?;
    Ok(pop_first(db, &request)?.unwrap_or(Reply::NilArray))
}

/// Implements `BLMPOP timeout numkeys key [key …] LEFT|RIGHT [COUNT count]`.
pub fn blmpop(db: &mut Db<'_>) -> BlockingResult {
    let request = multi_pop(db, 2, db.deadline_in_seconds(1)?)?;
    pop_or_block(db, request)
}

/// Implements BRPOPLPUSH and the core of BLMOVE.
pub fn move_or_block(db: &mut Db<'_>, from: ListEnd, to: ListEnd) -> BlockingResult {
    let deadline = db.deadline_in_seconds(db.args.len() - 1)?;
    let source = db.arg(1);
    let target = db.arg(2);
    if list::write(db, source.into())?.is_none() {
        let keys = vec![source.to_vec()];
        let target = Some((target.to_vec(), to));
        let request = ListPop { deadline, keys, from, target, count: None, batch: None };
        return Ok(db.block(BlockedOnType::List(request), Reply::Nil));
    }
    propagate_move(db, source, target, from, to);
    list::move_element(db, from, to).map(BlockingOutcome::Done)
}

fn propagate_move(db: &mut Db<'_>, source: &[u8], target: &[u8], from: ListEnd, to: ListEnd) {
    match db.name {
        "brpoplpush" => db.propagate_instead([b"RPOPLPUSH", source, target]),
        _ => db.propagate_instead([
            b"LMOVE",
            source,
            target,
            from.keyword().as_bytes(),
            to.keyword().as_bytes(),
        ]),
    }
}

/// Implements `BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout`.
pub fn blmove(db: &mut Db<'_>) -> BlockingResult {
    move_or_block(db, ListEnd::parse(db.arg(3))?, ListEnd::parse(db.arg(4))?)
}

/// Serves a blocked client from the list at `key`. Returns `None` if the client has to keep waiting.
pub fn serve(
    db: &mut Db<'_>,
    key: &[u8],
    request: &ListPop,
) -> Result<Option<Reply>, CommandError> {
    let Some(Value::List(list)) = db.write(key) else { return Ok(None) };
    // A move of several elements reports and propagates its own changes.
    if let Some(batch) = request.batch
        && let Some((target, to)) = &request.target
    {
        return list_move::move_batch(db, (key, request.from), (target, *to), batch);
    }

    let reply = match &request.target {
        None => {
            let (reply, command) = pop(list, key, request);
            db.server.propagate_instead(command);
            reply
        }
        Some((target, to)) => {
            let Some(element) = request.from.pop(list) else { return Ok(None) };
            if let Err(error) = push(db, target, *to, &element) {
                // The destination is not a list, so return the element to the source.
                if let Some(Value::List(list)) = db.write(key) {
                    request.from.push(list, element);
                }
                return Err(error);
            }
            propagate_move(db, key, target, request.from, *to);
            Reply::Bulk(element)
        }
    };

    db.notify(EventClass::LIST, request.from.pop_event(), key);
    db.remove_if_empty(key.into());
    // Older releases do not signal a single-element pop to WATCH and client tracking.
    if request.count.is_some() || SERVED_POP_TOUCHES_KEY.is_in(db.release) {
        db.touch(key);
    }
    Ok(Some(reply))
}

fn push(db: &mut Db<'_>, key: &[u8], to: ListEnd, element: &[u8]) -> Result<(), CommandError> {
    to.push(list::write_or_create(db, key.into())?, element.to_vec());
    db.touch(key);
    db.notify(EventClass::LIST, to.push_event(), key);
    Ok(())
}
