//! Snapshot transfer for atomic slot migration. The source forks a child that sends the keys as
//! commands. The destination executes them and propagates them to its replicas.

use std::sync::Arc;

use crate::Node;
use crate::clients::command;
use crate::effect::{Ctx, Effect, LinkId};
use crate::persistence::child::ChildTask;
use crate::persistence::loading::key_delay;
use crate::slot_migration::MIGRATES_WITH_JOBS;
use crate::slot_migration::job::JobState;
use crate::slot_migration::refusals::snapshot_commands;
use crate::wire::migration::{KeyBatch, SlotMessage, SlotSignal};
use crate::wire::replication::Write;
use sim_core::{Args, Slot, SlotSet, Span, args};
use sim_store::keys::{Dump, SlotShare, StoredValue, Value, rdb};

/// The maximum size of one batch of keys, in bytes. A batch is also limited to `BATCH_TIME`.
const BATCH_BYTES: u64 = 1 << 20;
const BATCH_TIME: Span = Span::millis(100);

/// The progress of a snapshot transfer.
#[derive(Debug, Clone)]
pub(super) struct SnapshotTransfer {
    to: LinkId,
    /// The batch that is being written.
    batch: KeyBatch,
    /// True if the batch was flushed before its delay.
    is_flushed: bool,
    /// The value of `rdb-key-save-delay` at the fork.
    delay: i64,
    pub(super) transfer: u32,
}

/// Returns the batch of keys that starts at index `first`, given the time needed per key.
fn next_batch(dump: Arc<Dump>, first: usize, key_delay: Span) -> KeyBatch {
    let total_keys = dump.keys.total_len();
    let total_bytes = dump.file_size();
    if total_keys == 0 {
        return KeyBatch { dump, first, count: 0, bytes: total_bytes, shares: Vec::new() };
    }

    // All keys are assumed to have the average size. A batch holds at least one key.
    let bytes_per_key = (total_bytes / total_keys as u64).max(1);
    let max_by_size = BATCH_BYTES / bytes_per_key;
    let max_by_time = BATCH_TIME.as_micros().checked_div(key_delay.as_micros()).unwrap_or(u64::MAX);
    let max_keys = usize::try_from(max_by_size.min(max_by_time).max(1)).unwrap_or(usize::MAX);

    let count = max_keys.min(total_keys - first);
    let bytes = total_bytes * count as u64 / total_keys as u64;
    KeyBatch { dump, first, count, bytes, shares: Vec::new() }
}

impl Node {
    /// Forks a child that sends all keys in `slots`, and returns its PID.
    pub(super) fn send_keys(&mut self, ctx: &mut Ctx<'_>, to: LinkId, slots: &SlotSet) -> u32 {
        let dump = Arc::new(Dump::new(self.keys.filter_slots(slots)));
        let (pid, starts_in) = self.fork_for_slots(ctx, Arc::clone(&dump));
        let delay = self.config.rdb_key_save_delay;
        let mut batch = next_batch(dump, 0, key_delay(1, delay));
        batch.shares = slots.iter().filter_map(|slot| self.keys.share_of(slot)).collect();
        self.write_keys(ctx, to, batch, delay, starts_in);
        pid
    }

    /// Starts writing a batch of keys.
    fn write_keys(
        &mut self,
        ctx: &mut Ctx<'_>,
        to: LinkId,
        batch: KeyBatch,
        delay: i64,
        starts_in: Span,
    ) {
        let duration = starts_in
            + key_delay(batch.count, delay)
            + batch.dump.ballast.time_to_save(batch.bytes);

        // Redis flushes each key before it sleeps. A batch of several keys is too coarse for that.
        let is_flushed = batch.count == 1
            && key_delay(1, delay) > BATCH_TIME
            && !MIGRATES_WITH_JOBS.is_in(self.config.version.release());
        if is_flushed {
            self.send_slot_message(ctx, to, SlotMessage::Keys(batch.clone()));
        }

        let transfer = self.replication.next_transfer();
        self.slot_migration.snapshot_transfer =
            Some(SnapshotTransfer { to, batch, is_flushed, delay, transfer });
        ctx.out.effects.push(Effect::Transfer { number: transfer, duration });
    }

    /// Delivers the finished batch, then starts the next one or ends the snapshot.
    pub(super) fn send_more_keys(&mut self, ctx: &mut Ctx<'_>) {
        let Some(SnapshotTransfer { to, batch, is_flushed, delay, .. }) =
            self.slot_migration.snapshot_transfer.take()
        else {
            return;
        };
        let dump = Arc::clone(&batch.dump);
        let next_key = batch.first + batch.count;
        if !is_flushed {
            self.send_slot_message(ctx, to, SlotMessage::Keys(batch));
        }

        if next_key < dump.keys.total_len() {
            let batch = next_batch(dump, next_key, key_delay(1, delay));
            self.write_keys(ctx, to, batch, delay, Span::ZERO);
        } else {
            self.send_slot_signal(ctx, to, SlotSignal::SnapshotEof);
            self.release_slots_child(ctx);
        }
    }

    /// Aborts the snapshot transfer and kills its child.
    pub(super) fn stop_sending_keys(&mut self) {
        let transfer = self.slot_migration.snapshot_transfer.take();
        if transfer.is_some() && self.server.storage.child_start_time(ChildTask::Slots).is_some() {
            self.kill_save();
        }
    }

    /// Handles the exit of the snapshot child. `succeeded` is true if it sent every key.
    pub(crate) fn slots_child_ended(&mut self, ctx: &mut Ctx<'_>, succeeded: bool) {
        if MIGRATES_WITH_JOBS.is_in(self.config.version.release()) {
            self.job_child_ended(ctx, succeeded);
        } else {
            self.task_child_ended(ctx, succeeded);
        }
    }

    /// Imports the keys in a received batch.
    pub(super) fn import_keys(&mut self, ctx: &mut Ctx<'_>, link: LinkId, batch: &KeyBatch) {
        for share in &batch.shares {
            let name = SlotShare::key_name(share.slot);
            let words = args([b"RESTORE".as_slice(), name.as_bytes(), b"0", &share.payload()]);
            self.apply_migrated(ctx, link, &Write::new(words, Some(share.slot)));
            if !self.slot_migration.has_link(link) {
                return;
            }
        }

        for (database, key, entry) in batch.dump.keys.entries_from(batch.first).take(batch.count) {
            let is_authorised =
                self.authorise_import(ctx, link, || snapshot_commands(database, key, entry));
            if !is_authorised {
                return;
            }

            let slot = Some(Slot::of_key(key));
            for words in restore_commands(key, entry) {
                self.apply_migrated(ctx, link, &Write::new(words, slot).in_database(database));
                // A refused write ends the import.
                if !self.slot_migration.has_link(link) {
                    return;
                }
            }
        }
    }

    /// Executes a write from the source and propagates it to the replicas.
    pub(super) fn apply_migrated(&mut self, ctx: &mut Ctx<'_>, link: LinkId, write: &Write) {
        let Some(spec) = command::spec_of(write.args()) else { return };
        if let Some(index) = self.slot_migration.job_of(link)
            && let Some(reason) = self.imported_write_error(spec, write)
        {
            self.finish_job(ctx, index, JobState::Failed, reason);
            return;
        }
        let is_refused = self.refuse_without_replicas(ctx, spec, write);
        if is_refused {
            return;
        }

        let before = self.server.storage.dirty;
        self.apply_from_master(ctx, link, spec, write);
        if self.server.storage.dirty > before {
            let selected = self.select_database(write.database());
            self.propagate_in(ctx, write.slot(), Arc::clone(write.args()));
            self.select_database(selected);
        }
    }
}

/// Returns the commands that recreate a key, including its TTL.
fn restore_commands(key: &[u8], entry: &StoredValue) -> Vec<Args> {
    let deadline = entry.expires_at.map(|expires| expires.0.to_string());

    if let Value::String(value) = &entry.value {
        let set = args([b"SET", key, value]);
        return match deadline {
            Some(deadline) => vec![set, args([b"PEXPIREAT", key, deadline.as_bytes()])],
            None => vec![set],
        };
    }

    // RESTORE takes 0 for a key without a TTL.
    let deadline = deadline.as_deref().unwrap_or("0");
    let payload = rdb::dump(&entry.value);
    vec![args([b"RESTORE".as_slice(), key, deadline.as_bytes(), &payload, b"ABSTTL"])]
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::keys::Keyspace;

    fn dump_of(count: u8, value_bytes: usize) -> Arc<Dump> {
        let mut keys = Keyspace::default();
        for number in 0..count {
            keys.insert([number].as_slice(), Value::String(vec![b'x'; value_bytes]));
        }
        Arc::new(Dump::new(keys))
    }

    #[test]
    fn a_batch_is_limited_by_size_time_and_the_remaining_keys() {
        assert_eq!(next_batch(dump_of(5, 400_000), 0, Span::ZERO).count, 2);
        assert_eq!(next_batch(dump_of(10, 1), 0, Span::millis(25)).count, 4);
        assert_eq!(next_batch(dump_of(10, 1), 7, Span::ZERO).count, 3);
    }

    #[test]
    fn a_batch_is_empty_only_if_the_snapshot_is() {
        assert_eq!(next_batch(dump_of(10, 1), 0, Span::secs(1)).count, 1);
        assert_eq!(next_batch(dump_of(0, 1), 0, Span::ZERO).count, 0);
    }
}
