//! Migrates a single slot and its keys. This is used by `reshard`, `rebalance` and `fix` (cli §8).

use super::load::text_of;
use super::{CliRelease, ClusterManager, EarlyExit, Host, MemberIx};
use sim_core::{Args, Reply, Since, Slot, args};
use sim_node::clients::command::DEBUG_REFUSED;
use sim_store::keys::CLUSTER_HAS_DATABASES;

const REPORTS_MOVE_ERRORS: Since = Since::redis(7, 0);
const ASSIGNS_TARGET_FIRST: Since = Since::redis(7, 0);
const EXPLAINS_FAILED_CHECK: Since = Since::valkey(8, 0);
const OMITS_COLON: Since = Since::valkey(9, 0);

#[derive(Debug, Clone, Copy)]
pub(super) struct SlotMove {
    pub(super) source: MemberIx,
    pub(super) target: MemberIx,
    pub(super) slot: Slot,
    pub(super) mode: MoveMode,
}

/// The subcommand that is moving a slot. This determines the output and the error handling.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MoveMode {
    /// Prints a dot per key. Errors that occur while opening the slot are suppressed, but all other
    /// errors are printed (cli §8.4).
    Reshard,
    /// Only prints errors that occur while opening the slot (cli §8.4).
    Rebalance,
    /// Prints a dot per key and handles errors like `Rebalance`.
    Fix,
    /// Like `Fix`, but only migrates the keys, without opening or reassigning the slot.
    FixKeysOnly,
}

impl MoveMode {
    pub(super) fn is_quiet(self) -> bool {
        self == MoveMode::Rebalance
    }

    /// Returns true if error replies are passed back to the subcommand instead of being printed
    /// immediately.
    fn defers_errors(self, release: CliRelease) -> bool {
        match self {
            MoveMode::Reshard => true,
            MoveMode::Rebalance => release.has(REPORTS_MOVE_ERRORS),
            MoveMode::Fix | MoveMode::FixKeysOnly => false,
        }
    }
}

/// The error replies to ignore when sending `SETSLOT NODE` to the source node.
const IGNORED_SOURCE_ERRORS: [&str; 4] = [
    "ERR Please use SETSLOT only with masters.",
    "ERR Please use SETSLOT only with primaries.",
    "UNBLOCKED",
    "NOREPLICAS",
];

/// The result of `DEBUG DIGEST-VALUE` for a key that does not exist.
const MISSING_KEY_DIGEST: &str = "0000000000000000000000000000000000000000";

type KeysReply = Vec<Vec<u8>>;

impl<H: Host> ClusterManager<'_, H> {
    /// Moves a slot and its keys. Errors are printed or suppressed to match redis-cli.
    pub(super) async fn move_slot(&mut self, step: SlotMove) -> Result<(), EarlyExit> {
        let SlotMove { source, target, slot, mode } = step;
        self.last_error = None;
        if !mode.is_quiet() {
            let from = &self[source].address;
            let to = &self[target].address;
            let colon = if self.release.has(OMITS_COLON) { "" } else { ": " };
            let text = format!("Moving slot {slot} from {from} to {to}{colon}");
            self.print(text);
        }

        if mode != MoveMode::FixKeysOnly {
            self.set_slot_for_move(target, "importing", source, step).await?;
            self.set_slot_for_move(source, "migrating", target, step).await?;
        }

        // The progress line is ended even if moving the keys fails.
        let moved = self.move_keys(step).await;
        if !mode.is_quiet() {
            self.print("\n");
        }
        moved?;

        if mode != MoveMode::FixKeysOnly {
            self.assign_slot(step).await?;
        }
        Ok(())
    }

    /// Updates redis-cli's own record of slot ownership after a move. Some callers skip this
    /// update, as they do in the real redis-cli.
    pub(super) fn record_slot_move(&mut self, step: SlotMove) {
        self[step.source].slots.remove(step.slot);
        self[step.target].slots.insert(step.slot);
    }

    /// Sends `CLUSTER SETSLOT`. Depending on the mode, an error is printed or kept in `last_error`.
    async fn set_slot_for_move(
        &mut self,
        node: MemberIx,
        state: &str,
        other: MemberIx,
        step: SlotMove,
    ) -> Result<(), EarlyExit> {
        let reply = self.set_slot(node, step.slot, state, other).await;
        if !step.mode.defers_errors(self.release) {
            return self.check_reply(node, reply).map(drop);
        }
        self.last_error = match reply {
            None => Some("CLUSTER SETSLOT failed to run".to_owned()),
            Some(Reply::Error(error)) => Some(error),
            Some(_) => return Ok(()),
        };
        Err(EarlyExit::Failed)
    }

    /// Prints the error from the last failed move. redis-cli 6.2.3 prints nothing here.
    pub(super) fn print_move_error(&mut self, prefix: &str) {
        if self.release.has(REPORTS_MOVE_ERRORS) {
            let error = self.last_error.take().unwrap_or_else(|| "(null)".to_owned());
            self.error(format_args!("{prefix}: {error}\n"));
        }
    }

    /// Sends `CLUSTER SETSLOT <slot> <state> <other>`.
    async fn set_slot(
        &mut self,
        node: MemberIx,
        slot: Slot,
        state: &str,
        other: MemberIx,
    ) -> Option<Reply> {
        let name = self[other].name.to_string();
        self.send(node, args(["CLUSTER", "SETSLOT", &slot.to_string(), state, &name])).await
    }

    /// Sends `CLUSTER SETSLOT`. If the node rejects the command, prints the error and fails.
    pub(super) async fn require_set_slot(
        &mut self,
        node: MemberIx,
        slot: Slot,
        state: &str,
        other: MemberIx,
    ) -> Result<(), EarlyExit> {
        let reply = self.set_slot(node, slot, state, other).await;
        self.check_reply(node, reply).map(drop)
    }

    /// Assigns the slot to the target on every master, starting with the target and then the
    /// source.
    async fn assign_slot(&mut self, step: SlotMove) -> Result<(), EarlyExit> {
        if !self.release.has(ASSIGNS_TARGET_FIRST) {
            return self.assign_in_order(step).await;
        }

        let SlotMove { source, target, mode, .. } = step;
        self.set_slot_for_move(target, "node", target, step).await?;

        // The source may have become a replica after losing its last slot. `fix` ignores any error
        // from the source.
        let source_result = self.set_slot_for_move(source, "node", target, step).await;
        let must_inspect_error = source_result.is_err() && mode.defers_errors(self.release);
        if must_inspect_error {
            let error = self.last_error.as_deref().unwrap_or_default();
            if !IGNORED_SOURCE_ERRORS.iter().any(|harmless| error.starts_with(harmless)) {
                return Err(EarlyExit::Failed);
            }
            self.last_error = None;
        }

        for node in self.masters().into_iter().filter(|node| ![source, target].contains(node)) {
            self.set_slot_for_move(node, "node", target, step).await?;
        }
        Ok(())
    }

    /// Sends the new slot owner to every master in list order. Unlike later versions, redis-cli
    /// 6.2.3 does not start with the target (cli §8.1).
    async fn assign_in_order(&mut self, step: SlotMove) -> Result<(), EarlyExit> {
        for node in self.masters() {
            match self.set_slot(node, step.slot, "node", step.target).await {
                Some(Reply::Error(text)) => {
                    if step.mode == MoveMode::Reshard {
                        self.print_reply_error(node, &text);
                    }
                    return Err(EarlyExit::Failed);
                }
                Some(_) => {}
                None => return Err(EarlyExit::Failed),
            }
        }
        Ok(())
    }

    /// Migrates the slot's keys, one database after the other.
    async fn move_keys(&mut self, step: SlotMove) -> Result<(), EarlyExit> {
        let has_databases = self.release.has(CLUSTER_HAS_DATABASES);
        let databases = if has_databases { self.host.cluster_databases() } else { 1 };
        let mut outcome = Ok(());
        for database in 0..databases {
            if database > 0 {
                // The source may have fewer databases than another node.
                let exists = self.select(step.source, database).await?;
                if !exists {
                    break;
                }
            }
            outcome = self.move_keys_in_database(step, database).await;
            if outcome.is_err() {
                break;
            }
        }

        // Return to the default database, even after a failure.
        if databases > 1 {
            self.select(step.source, 0).await?;
        }
        outcome
    }

    /// Sends SELECT, and returns false if the node rejects it.
    async fn select(&mut self, node: MemberIx, database: u32) -> Result<bool, EarlyExit> {
        let reply = self.send(node, args(["SELECT", &database.to_string()])).await;
        Ok(reply.ok_or(EarlyExit::Failed)?.error().is_none())
    }

    /// Migrates the slot's keys in the selected database in batches until none remain (cli §8.2).
    async fn move_keys_in_database(
        &mut self,
        step: SlotMove,
        database: u32,
    ) -> Result<(), EarlyExit> {
        loop {
            let Some(keys) = self.keys_to_move(step).await? else { return Ok(()) };
            match self.migrate(step, database, &keys, false).await {
                // The next request will detect the lost connection.
                None => continue,
                Some(Reply::Error(error)) => {
                    self.handle_migrate_error(step, database, &keys, error).await?
                }
                Some(_) => {}
            }
            if !step.mode.is_quiet() {
                self.print(".".repeat(keys.len()));
            }
        }
    }

    async fn keys_to_move(&mut self, step: SlotMove) -> Result<Option<KeysReply>, EarlyExit> {
        let count = self.options.pipeline.to_string();
        let command = args(["CLUSTER", "GETKEYSINSLOT", &step.slot.to_string(), &count]);
        match self.send(step.source, command).await {
            Some(Reply::Array(keys)) if keys.is_empty() => Ok(None),
            Some(Reply::Array(keys)) => Ok(Some(keys.into_iter().filter_map(key).collect())),
            Some(Reply::Error(error)) if step.mode.defers_errors(self.release) => {
                self.print_reply_error(step.source, &error);
                self.last_error = Some(error);
                Err(EarlyExit::Failed)
            }
            _ => Err(EarlyExit::Failed),
        }
    }

    /// Sends `MIGRATE` for `keys` to the source. Returns `None` if no reply arrives.
    async fn migrate(
        &mut self,
        step: SlotMove,
        database: u32,
        keys: &KeysReply,
        replace: bool,
    ) -> Option<Reply> {
        let target = self[step.target].address.clone();
        let timeout = self.options.migrate_timeout_ms().to_string();
        let mut command = args([
            "MIGRATE",
            &target.host,
            &target.port.to_string(),
            "", // The keys follow KEYS instead.
            &database.to_string(),
            &timeout,
        ]);
        if replace {
            command.push(b"REPLACE".to_vec());
        }
        command.extend(self.credentials.migrate_args());
        command.push(b"KEYS".to_vec());
        command.extend(keys.iter().cloned());
        self.send(step.source, command).await
    }

    /// Handles a failed `MIGRATE`, retrying it once if the error is recoverable (cli §8.3).
    async fn handle_migrate_error(
        &mut self,
        step: SlotMove,
        database: u32,
        keys: &KeysReply,
        error: String,
    ) -> Result<(), EarlyExit> {
        let key_exists = error.contains("BUSYKEY");
        if key_exists {
            self.warn("\n*** Target key exists\n");
            if !self.options.replace {
                // The target is compared in the same database as the source.
                if database > 0 {
                    self.select(step.target, database).await?;
                }
                self.compare_values(step, keys).await?;
                if database > 0 {
                    self.select(step.target, 0).await?;
                }
            }
            self.warn("*** Replacing target keys...\n");
        } else if self.is_served(step.source, step.slot).await {
            // Apart from BUSYKEY, only a slot without an owner is recoverable, and this one has an
            // owner.
            return self.abort_migration(step.source, &error);
        } else if self.is_fixing {
            let address = self[step.target].address.clone();
            self.warn(format_args!("*** Slot was not served, setting owner to node {address}.\n"));
            // An error here is printed, but `MIGRATE` is retried regardless.
            let _ = self.require_set_slot(step.source, step.slot, "node", step.target).await;
        }

        let replace = key_exists;
        match self.migrate(step, database, keys, replace).await {
            None => Err(EarlyExit::Failed),
            Some(Reply::Error(error)) => self.abort_migration(step.source, &error),
            Some(_) => Ok(()),
        }
    }

    fn abort_migration(&mut self, source: MemberIx, error: &str) -> Result<(), EarlyExit> {
        self.print("\n");
        self.print_reply_error(source, error);
        self.last_error = Some(error.to_owned());
        Err(EarlyExit::Failed)
    }

    /// Fails if any key exists on both nodes with different values.
    async fn compare_values(&mut self, step: SlotMove, keys: &KeysReply) -> Result<(), EarlyExit> {
        self.warn("*** Checking key values on both nodes...\n");
        let Some(replies) = self.request_digests(step, keys).await else {
            return Err(self.fail_value_check(&[]));
        };
        let [Reply::Array(on_source), Reply::Array(on_target)] = &replies else {
            return Err(
                self.fail_value_check(&[(step.source, &replies[0]), (step.target, &replies[1])])
            );
        };

        let different = different_keys(keys, on_source, on_target);
        if different.is_empty() {
            return Ok(());
        }

        let source = &self[step.source].address;
        let target = &self[step.target].address;
        let message = format!(
            "*** Found {} key(s) in both source node and target node having different values.\n    \
             Source node: {source}\n    Target node: {target}\n    Keys(s):\n",
            different.len()
        );
        self.error(message);
        for key in different {
            self.error(format_args!("    - {}\n", String::from_utf8_lossy(key)));
        }
        Err(self.fail(
            "Please fix the above key(s) manually and try again or relaunch the command \n\
             with --cluster-replace option to force key overriding.\n",
        ))
    }

    /// Returns the replies of the source and the target to DEBUG DIGEST-VALUE, or `None` if a
    /// connection is lost.
    async fn request_digests(&mut self, step: SlotMove, keys: &KeysReply) -> Option<[Reply; 2]> {
        let mut command = args(["DEBUG", "DIGEST-VALUE"]);
        command.extend(keys.iter().cloned());

        let source_reply = self.send_debug(step.source, command.clone()).await?;
        let target_reply = self.send_debug(step.target, command).await?;
        Some([source_reply, target_reply])
    }

    /// Sends a read-only DEBUG command, and returns the reply that the node's configuration implies.
    async fn send_debug(&mut self, node: MemberIx, command: Args) -> Option<Reply> {
        let reply = self.send(node, command).await?;
        let address = self[node].address.clone();
        if !self.host.allows_debug(&address).await {
            return Some(Reply::Error(DEBUG_REFUSED.to_owned()));
        }
        Some(reply)
    }

    /// Prints the errors among the replies to DEBUG DIGEST-VALUE, and valkey-cli's advice.
    fn fail_value_check(&mut self, replies: &[(MemberIx, &Reply)]) -> EarlyExit {
        let mut errors = Vec::new();
        for &(node, reply) in replies {
            if let Some(error) = reply.error() {
                self.print_reply_error(node, error);
                errors.push(error);
            }
        }

        let exit = self.fail("*** Value check failed!\n");
        if errors.is_empty() || !self.release.has(EXPLAINS_FAILED_CHECK) {
            return exit;
        }
        let advice = if errors.contains(&DEBUG_REFUSED) {
            "DEBUG command is not allowed.\nYou can turn on the enable-debug-command option.\nOr you"
        } else {
            "DEBUG DIGEST-VALUE command is not supported.\nYou"
        };
        self.error(format_args!(
            "{advice} can relaunch the command with --cluster-replace option to force key \
             overriding.\n"
        ));
        exit
    }

    /// Returns true if `node` reports that one of the loaded nodes owns the slot. An error reply is
    /// printed and treated as true.
    pub(super) async fn is_served(&mut self, node: MemberIx, slot: Slot) -> bool {
        match self.send(node, args(["CLUSTER", "SLOTS"])).await {
            Some(Reply::Error(error)) => {
                self.print_reply_error(node, &error);
                true
            }
            Some(Reply::Array(ranges)) => ranges
                .iter()
                .filter_map(|range| owner_in_range(range, slot))
                .any(|owner| self.by_name(owner).is_some()),
            _ => false,
        }
    }
}

/// Returns the keys that exist on both nodes with different digests.
fn different_keys<'k>(
    keys: &'k KeysReply,
    source_digests: &[Reply],
    target_digests: &[Reply],
) -> Vec<&'k Vec<u8>> {
    let mut different = Vec::new();
    let digests = source_digests.iter().map(text_of).zip(target_digests.iter().map(text_of));
    for (key, (on_source, on_target)) in keys.iter().zip(digests) {
        let exists_on_both = on_source != MISSING_KEY_DIGEST && on_target != MISSING_KEY_DIGEST;
        if exists_on_both && on_source != on_target {
            different.push(key);
        }
    }
    different
}

fn key(reply: Reply) -> Option<Vec<u8>> {
    match reply {
        Reply::Bulk(bytes) => Some(bytes),
        _ => None,
    }
}

/// Returns the master's ID from a `CLUSTER SLOTS` entry if the entry contains `slot`.
fn owner_in_range(range: &Reply, slot: Slot) -> Option<&str> {
    let Reply::Array(fields) = range else { return None };
    let [Reply::Int(first), Reply::Int(last), Reply::Array(master), ..] = fields.as_slice() else {
        return None;
    };
    let inside = (*first..=*last).contains(&i64::from(slot.number()));
    if inside { master.get(2).map(text_of) } else { None }
}
