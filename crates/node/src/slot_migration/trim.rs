//! Trimming deletes the keys that a completed or failed migration leaves in slots owned by another
//! node. Replicas track their master's task so that they can trim after a failover.

use crate::Node;
use crate::effect::Ctx;
use crate::slot_migration::job::JobSide;
use crate::slot_migration::task::{TaskSide, TaskState, ranges};
use sim_store::resp::{Args, args};
use sim_store::slot::{Slot, SlotSet};
use sim_store::text::number;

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
        (self.side == TaskSide::Destination && self.end.is_none()).then_some(&self.slots)
    }
}

impl Node {
    /// Runs the pending trims, unless writes are paused.
    pub(super) fn trim_pending(&mut self, ctx: &mut Ctx<'_>) {
        if self.slot_migration.trims.is_empty() {
            return;
        }
        if !self.bus.is_master() {
            for slots in std::mem::take(&mut self.slot_migration.trims) {
                let slots = ranges(&slots);
                notice!(self, ctx, "Cancelling the pending trim job for slots: {slots}");
            }
            return;
        }
        if self.clients_paused() {
            if !std::mem::replace(&mut self.slot_migration.logged_wait, true) {
                notice!(self, ctx, "Trim job is deferred since pause action is in effect.");
            }
            return;
        }
        self.slot_migration.logged_wait = false;
        for slots in std::mem::take(&mut self.slot_migration.trims) {
            self.trim(ctx, &slots);
            self.propagate(ctx, trim_command(&slots));
        }
    }

    fn trim(&mut self, ctx: &mut Ctx<'_>, slots: &SlotSet) {
        let keys: usize = slots.iter().map(|slot| self.drop_slot(ctx, slot)).sum();
        let slots = ranges(slots);
        notice!(self, ctx, "Background trim started for slots: {slots} to trim {keys} keys.");
    }

    /// Applies `TRIMSLOTS RANGES count first last …` from the master.
    pub(crate) fn apply_trimslots(&mut self, ctx: &mut Ctx<'_>, words: &[Vec<u8>]) {
        if words.first().is_some_and(|name| name == b"TRIMSLOTS") {
            self.trim(ctx, &runs(words.get(3..).unwrap_or_default()));
        }
    }

    /// Schedules a trim of the slots in `slots` that this node does not own.
    pub(super) fn trim_foreign(&mut self, ctx: &mut Ctx<'_>, slots: &SlotSet) {
        let me = Some(self.bus.myself);
        let is_left = |slot: &Slot| {
            self.bus.slots.owner(*slot) != me
                && self.keys.count_in_slot(*slot) > 0
                && !self.slot_migration.is_trimming(*slot)
        };
        let left: SlotSet = slots.iter().filter(is_left).collect();
        if left.is_empty() {
            return;
        }
        let keys: usize = left.iter().map(|slot| self.keys.count_in_slot(slot)).sum();
        let text = format!(
            "Detected keys in slots that do not belong to this node. Scheduling trim for {keys} keys in \
             slots: {}",
            ranges(&left)
        );
        notice!(self, ctx, "{text}");
        self.slot_migration.trims.push(left);
    }

    /// Propagates the task's state to the replicas, which may have to clean up after a failover.
    pub(super) fn propagate_task_state(&mut self, ctx: &mut Ctx<'_>) {
        let Some(task) = &self.slot_migration.task else { return };
        let (source, destination) = (ctx.ids.id(task.source), ctx.ids.id(task.destination));
        let operation = match task.side {
            TaskSide::Destination => "import",
            TaskSide::Source => "migrate",
        };
        let (id, state, slots) = (task.id, task.state.name(), ranges(&task.slots));
        let text = format!("{id}:{source}:{destination}:{operation}:{state}:{slots}");
        self.propagate_to_replicas(ctx, args(["CLUSTER", "SYNCSLOTS", "CONF", "ASM-TASK", &text]));
    }

    /// Records the task state propagated by the master.
    pub(crate) fn note_master_task(&mut self, text: &str) {
        let fields: Vec<&str> = text.split(':').collect();
        let &[id, _, _, operation, state, slots] = &fields[..] else { return };
        let ends = [TaskState::Completed, TaskState::Failed];
        let words: Vec<Vec<u8>> =
            slots.split([' ', '-']).map(|number| number.as_bytes().to_vec()).collect();
        self.slot_migration.master_task = Some(MasterTask {
            id: id.to_owned(),
            side: if operation == "import" { TaskSide::Destination } else { TaskSide::Source },
            end: ends.into_iter().find(|end| end.name() == state),
            slots: runs(&words),
        });
    }

    /// Cleans up after a promotion. Marks the old master's unfinished imports as failed and trims
    /// leftover keys.
    pub(crate) fn end_master_task(&mut self, ctx: &mut Ctx<'_>) {
        let why = "A failover occurred during slot import";
        self.fail_jobs(ctx, Some(JobSide::Import), why);
        let Some(task) = self.slot_migration.master_task.take() else { return };
        let imports = task.side == TaskSide::Destination;
        if imports && task.end.is_none() {
            let (id, slots) = (&task.id, ranges(&task.slots));
            warning!(self, ctx, "Import task {id} from old master failed: slots={slots}");
        }
        let has_failed = task.end == Some(TaskState::Failed) || imports && task.end.is_none();
        // A failed import leaves keys behind, and so does any export that has not failed.
        let leaves_keys = if imports { has_failed } else { !has_failed };
        if leaves_keys {
            self.trim_foreign(ctx, &task.slots);
        }
    }
}

fn trim_command(slots: &SlotSet) -> Args {
    let limits = limits(slots);
    let head = ["TRIMSLOTS".to_owned(), "RANGES".to_owned(), (limits.len() / 2).to_string()];
    args(head.into_iter().chain(limits))
}

/// Returns the first and last slot of each range as command arguments.
pub(super) fn limits(slots: &SlotSet) -> Vec<String> {
    slots.runs().flat_map(|(first, last)| [first.to_string(), last.to_string()]).collect()
}

/// Parses `first last` slot pairs into a set.
pub(super) fn runs(limits: &[Vec<u8>]) -> SlotSet {
    let slot = |word: &[u8]| Slot::new(u16::try_from(number::parse(word)?).ok()?);
    let mut slots = SlotSet::default();
    for pair in limits.chunks_exact(2) {
        if let (Some(first), Some(last)) = (slot(&pair[0]), slot(&pair[1])) {
            slots.insert_run(first, last);
        }
    }
    slots
}
