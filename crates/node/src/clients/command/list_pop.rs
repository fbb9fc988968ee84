//! LMPOP and BLMPOP: taking elements of the first list that has any, at once or as soon as there are any.

use crate::Node;
use crate::clients::client::{Block, Popping};
use crate::clients::command::error::{self, CommandResult};
use crate::clients::command::list::{self, List, ListEnd};
use crate::clients::command::wait::{end_wait, limit_in_seconds};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome};
use crate::effect::{Ctx, LinkId};
use sim_store::keys::keyspace::Value;
use sim_store::resp::{Args, Reply, args};

/// The keys, the end and the number that a command names from this word on.
fn named(call: &CommandCall<'_, '_>, first: usize) -> Result<Popping, CommandError> {
    let keys = error::counted(call.word(first))?;
    let at = keys.checked_add(first + 1).filter(|&at| at < call.args.len());
    let at = at.ok_or(CommandError::SYNTAX)?;
    let from = ListEnd::parse(call.word(at))?;
    let count = match &call.args[at + 1..] {
        [] => 1,
        [keyword, count] if keyword.eq_ignore_ascii_case(b"count") => {
            let wrong = CommandError::fixed("ERR count should be greater than 0");
            let count = error::integer(count).ok().and_then(|count| usize::try_from(count).ok());
            count.filter(|&count| count > 0).ok_or(wrong)?
        }
        _ => return Err(CommandError::SYNTAX),
    };
    let keys = call.args[first + 1..at].to_vec();
    Ok(Popping { until: None, keys, from, target: None, count: Some(count) })
}

/// Takes elements off; returns the reply, and what goes to replicas.
fn pop(list: &mut List, key: &[u8], popping: &Popping) -> (Reply, Args) {
    let take = popping.count.unwrap_or(1).min(list.len());
    let popped = (0..take).filter_map(|_| popping.from.pop(list)).map(Reply::Bulk).collect();
    let words = args([popping.from.pop_word().as_bytes(), key, take.to_string().as_bytes()]);
    (Reply::Array(vec![Reply::bulk(key), Reply::Array(popped)]), words)
}

fn pop_first(
    call: &mut CommandCall<'_, '_>,
    popping: &Popping,
) -> Result<Option<Reply>, CommandError> {
    for key in &popping.keys {
        let Some(list) = list::write(call, key)? else { continue };
        let before = list.len();
        let (reply, words) = pop(list, key, popping);
        let taken = before - list.len();
        list::changed(call, key, taken);
        call.instead.push(words);
        return Ok(Some(reply));
    }
    Ok(None)
}

/// `LMPOP numkeys key [key …] LEFT|RIGHT [COUNT count]`
pub(super) fn lmpop(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let popping = named(call, 1)?;
    Ok(pop_first(call, &popping)?.unwrap_or(Reply::NilArray))
}

/// `BLMPOP timeout numkeys key [key …] LEFT|RIGHT [COUNT count]`
pub(super) fn blmpop(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let popping =
        limit_in_seconds(call, 1).and_then(|until| Ok(Popping { until, ..named(call, 2)? }));
    match popping.and_then(|popping| Ok((pop_first(call, &popping)?, popping))) {
        Err(error) => CommandOutcome::Reply(error.into()),
        Ok((Some(reply), _)) => CommandOutcome::Reply(reply),
        // A transaction does not wait.
        Ok((None, _)) if call.in_exec => CommandOutcome::Reply(Reply::NilArray),
        Ok((None, popping)) => CommandOutcome::Blocked(Block::List(popping)),
    }
}

/// Gives a client that waits elements of a list, if there are any.
pub(super) fn serve(
    node: &mut Node,
    client: LinkId,
    key: &[u8],
    popping: &Popping,
    ctx: &mut Ctx<'_>,
) {
    node.expire_if_needed(ctx, key);
    let Some(Value::List(list)) = node.keys.value_mut(key) else { return };
    let (reply, words) = pop(list, key, popping);
    if list.is_empty() {
        node.keys.remove(key);
    }
    node.clients.touch(key);
    node.propagate(ctx, words);
    node.count_slot_wait(client, key, &reply);
    end_wait(node, client, reply, ctx);
}
