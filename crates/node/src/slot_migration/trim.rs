//! Trimming deletes the keys that a completed or failed migration leaves in slots owned by another
//! node. Replicas track their master's task so that they can trim after a failover.

use crate::Node;
use crate::effect::Ctx;
use crate::slot_migration::task::{TaskSide, TaskState, format_ranges};
use sim_core::text::number;
use sim_core::{Args, Slot, SlotSet, args};

/// A replica's copy of its master's task state.
#[derive(Debug, Clone)]
pub(super) struct MasterTask {
    id: String,
    side: TaskSide,
    /// The terminal state, or `None` while the task is running.
    end: Option<TaskState>,
    slots: SlotSet,
}

impl MasterTask {
    /// Returns the slots being imported, or `None` if the task is not a running import.
    pub(super) fn incoming(&self) -> Option<&SlotSet> {
        self.is_running_import().then_some(&self.slots)
    }

    fn is_running_import(&self) -> bool {
        self.side == TaskSide::Destination && self.end.is_none()
    }
}

impl Node {
    /// Runs the pending trims, unless writes are paused.
    pub(super) fn trim_pending(&mut self, ctx: &mut Ctx<'_>) {
        if self.slot_migration.pending_trims.is_empty() {
            return;
        }

        // A replica deletes keys only when its master sends TRIMSLOTS.
        if !self.bus.is_master() {
            for slots in std::mem::take(&mut self.slot_migration.pending_trims) {
                let slots = format_ranges(&slots);
                notice!(self, ctx, "Cancelling the pending trim job for slots: {slots}");
            }
            return;
        }

        if self.clients_paused() {
            if !self.slot_migration.has_logged_delay {
                self.slot_migration.has_logged_delay = true;
                notice!(self, ctx, "Trim job is deferred since pause action is in effect.");
            }
            return;
        }
        self.slot_migration.has_logged_delay = false;

        for slots in std::mem::take(&mut self.slot_migration.pending_trims) {
            self.trim(ctx, &slots);
            self.propagate(ctx, trim_command(&slots));
        }
    }

    fn trim(&mut self, ctx: &mut Ctx<'_>, slots: &SlotSet) {
        let keys: usize = slots.iter().map(|slot| self.drop_slot(ctx, slot)).sum();
        let slots = format_ranges(slots);
        notice!(self, ctx, "Background trim started for slots: {slots} to trim {keys} keys.");
    }

    /// Applies `TRIMSLOTS RANGES count first last …` from the master.
    pub(crate) fn apply_trimslots(&mut self, ctx: &mut Ctx<'_>, words: &[Vec<u8>]) {
        if words.first().is_some_and(|name| name == b"TRIMSLOTS") {
            self.trim(ctx, &parse_ranges(words.get(3..).unwrap_or_default()));
        }
    }

    /// Schedules a trim of the slots in `slots` that this node does not own.
    pub(super) fn trim_unowned_slots(&mut self, ctx: &mut Ctx<'_>, slots: &SlotSet) {
        let unowned: SlotSet = slots.iter().filter(|&slot| self.needs_trim(slot)).collect();
        if unowned.is_empty() {
            return;
        }

        let keys: usize = unowned.iter().map(|slot| self.keys.count_in_slot(slot)).sum();
        notice!(
            self,
            ctx,
            "Detected keys in slots that do not belong to this node. Scheduling trim for {keys} \
             keys in slots: {}",
            format_ranges(&unowned)
        );
        self.slot_migration.pending_trims.push(unowned);
    }

    fn needs_trim(&self, slot: Slot) -> bool {
        self.bus.slots.owner(slot) != Some(self.bus.myself)
            && (self.keys.count_in_slot(slot) > 0 || self.keys.has_share(slot))
            && !self.slot_migration.is_trimming(slot)
    }

    /// Propagates the task's state to the replicas, which may have to clean up after a failover.
    pub(super) fn propagate_task_state(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &self.slot_migration.task else { return };
        let text = format!(
            "{id}:{source}:{destination}:{operation}:{state}:{slots}",
            id = task.id,
            source = ctx.ids.id(task.source),
            destination = ctx.ids.id(task.destination),
            operation = task.side.operation(),
            state = task.state.name(),
            slots = format_ranges(&task.slots),
        );
        self.propagate_to_replicas(ctx, args(["CLUSTER", "SYNCSLOTS", "CONF", "ASM-TASK", &text]));
    }

    /// Records the task state propagated by the master.
    pub(crate) fn note_master_task(&mut self, text: &str) {
        let fields: Vec<&str> = text.split(':').collect();
        let &[id, _source, _destination, operation, state, slots] = &fields[..] else { return };

        let terminal_states = [TaskState::Completed, TaskState::Failed];
        let bounds: Vec<&str> = slots.split([' ', '-']).collect();
        self.slot_migration.master_task = Some(MasterTask {
            id: id.to_owned(),
            side: if operation == "import" { TaskSide::Destination } else { TaskSide::Source },
            end: terminal_states.into_iter().find(|end| end.name() == state),
            slots: parse_ranges(&bounds),
        });
    }

    /// Cleans up after a promotion. Marks the old master's unfinished task as failed and trims
    /// leftover keys.
    pub(crate) fn end_master_task(&mut self, ctx: &mut Ctx<'_>) {
        let Some(mut task) = self.slot_migration.master_task.take() else { return };
        if task.is_running_import() {
            task.end = Some(TaskState::Failed);
            let slots = format_ranges(&task.slots);
            warning!(self, ctx, "Import task {} from old master failed: slots={slots}", task.id);
        }

        // A failed import leaves keys behind, and so does any export that has not failed.
        let has_failed = task.end == Some(TaskState::Failed);
        let leaves_keys = match task.side {
            TaskSide::Destination => has_failed,
            TaskSide::Source => !has_failed,
        };
        if leaves_keys {
            self.trim_unowned_slots(ctx, &task.slots);
        }
    }
}

fn trim_command(slots: &SlotSet) -> Args {
    let bounds = range_bounds(slots);
    let head = ["TRIMSLOTS".to_owned(), "RANGES".to_owned(), (bounds.len() / 2).to_string()];
    args(head.into_iter().chain(bounds))
}

/// Returns the first and last slot of each range as command arguments.
pub(super) fn range_bounds(slots: &SlotSet) -> Vec<String> {
    slots.runs().flat_map(|(first, last)| [first.to_string(), last.to_string()]).collect()
}

/// Parses `first last` slot pairs into a set.
pub(super) fn parse_ranges(bounds: &[impl AsRef<[u8]>]) -> SlotSet {
    let mut slots = SlotSet::default();
    for [first, last] in bounds.as_chunks().0 {
        if let Some(first) = parse_slot(first.as_ref())
            && let Some(last) = parse_slot(last.as_ref())
        {
            slots.insert_run(first, last);
        }
    }
    slots
}

fn parse_slot(word: &[u8]) -> Option<Slot> {
    let number = number::parse(word)?;
    Slot::new(u16::try_from(number).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_and_incomplete_ranges_are_skipped() {
        let slots = parse_ranges(&["0", "9", "x", "20", "30", "16384", "40", "40", "50"]);
        assert_eq!(trim_command(&slots), args("TRIMSLOTS RANGES 2 0 9 40 40".split(' ')));
    }
}
