//! SELECT, MOVE and SWAPDB, and the selection of a database for the duration of a command.

use crate::Node;
use crate::clients::command::{CommandCall, CommandError};
use sim_core::resp3::Reply;
use sim_store::commands::EventClass;
use sim_store::commands::{CommandResult, error};

impl Node {
    /// Selects the database that keys refer to, and returns the number of the previous one. The
    /// caller has to restore the selection before the node returns to its event loop.
    #[inline]
    pub(crate) fn select_database(&mut self, number: u32) -> u32 {
        self.clients.selected_database = number;
        self.keys.select(number)
    }

    /// Calls `action` once for each database in use, with that database selected.
    pub(crate) fn in_each_database(&mut self, action: &mut dyn FnMut(&mut Node)) {
        if !self.keys.uses_databases() {
            return action(self);
        }
        let selected = self.keys.selected();
        for number in self.keys.databases().map(|(number, _)| number).collect::<Vec<_>>() {
            self.select_database(number);
            action(self);
        }
        self.select_database(selected);
    }

    /// Returns a database index, or an error if this node has no such database.
    pub(crate) fn check_database(&self, number: i32) -> Result<u32, CommandError> {
        match u32::try_from(number) {
            Ok(number) if number == 0 || number < self.config.databases() => Ok(number),
            _ => Err(CommandError::NO_SUCH_DATABASE),
        }
    }
}

/// Implements SELECT. Before Valkey 9.0, cluster mode only allows database 0 (§11.15).
pub(super) fn select(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let number = error::parse_database(call.arg(1))?;
    if number != 0 && call.node.config.forbids_select() {
        return Err(CommandError::from_static("ERR SELECT is not allowed in cluster mode"));
    }
    let number = call.node.check_database(number)?;
    call.node.select_database(number);
    // A script's selection ends with the script.
    if !call.node.clients.scripts.is_running
        && let Some(client) = call.node.clients.get_mut(call.client)
    {
        client.database = number;
    }
    Ok(Reply::ok())
}

/// Implements `MOVE key database`.
pub(super) fn move_key(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.node.config.forbids_select() {
        return Err(CommandError::from_static("ERR MOVE is not allowed in cluster mode"));
    }
    let target = call.node.check_database(error::parse_database(call.arg(2))?)?;
    let source = call.node.keys.selected();
    if source == target {
        return Err(CommandError::SAME_OBJECT);
    }

    // The key must exist in the source database, but not in the target.
    let key = call.arg(1);
    if !call.db().exists(key) {
        return Ok(Reply::Int(0));
    }
    call.node.select_database(target);
    let is_taken = call.db().exists(key);
    call.node.select_database(source);
    if is_taken {
        return Ok(Reply::Int(0));
    }

    let Some(entry) = call.db().remove(key.into()) else { return Ok(Reply::Int(0)) };
    call.node.clients.touch(key);
    call.node.select_database(target);
    call.db().recreate(key.into(), entry, &[]);

    for (database, event) in [(source, "move_from"), (target, "move_to")] {
        call.node.select_database(database);
        call.node.notify(call.ctx, EventClass::GENERIC, event, key);
    }
    call.node.select_database(source);
    Ok(Reply::Int(1))
}

/// Implements `SWAPDB database database`.
pub(super) fn swapdb(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.node.in_cluster_mode() {
        return Err(CommandError::from_static("ERR SWAPDB is not allowed in cluster mode"));
    }
    let first = error::parse_database(call.arg(1))
        .map_err(|_| CommandError::err("invalid first DB index"))?;
    let second = error::parse_database(call.arg(2))
        .map_err(|_| CommandError::err("invalid second DB index"))?;
    let first = call.node.check_database(first)?;
    let second = call.node.check_database(second)?;

    call.add_dirty(1);
    if first == second {
        return Ok(Reply::ok());
    }

    // A key counts as modified if it exists before or after the swap, so watchers and observers
    // are notified twice.
    let node = &mut *call.node;
    let swapped = [first, second];
    touch_watched_keys_in(node, &swapped);
    call.ctx.out.key_log.record_all_changed(&node.keys, |database| swapped.contains(&database));
    node.keys.swap_databases(first, second);
    call.ctx.out.key_log.record_all_changed(&node.keys, |database| swapped.contains(&database));
    touch_watched_keys_in(node, &swapped);

    node.clients.signal_all_ready();
    // The swap invalidates the key sizes that are cached for `maxmemory`.
    node.clients.memory_limit = None;
    call.ctx.out.memory.note_bulk_change();
    Ok(Reply::ok())
}

fn touch_watched_keys_in(node: &mut Node, databases: &[u32]) {
    for &number in databases {
        let selected = node.select_database(number);
        node.touch_watched_keys_in_db();
        node.select_database(selected);
    }
}
