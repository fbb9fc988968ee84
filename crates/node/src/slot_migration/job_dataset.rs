//! Valkey 9 import jobs as part of the dataset. Their keys are not counted, and a snapshot lists the
//! jobs so that the keys stay hidden after a full resync or a restart.

use crate::Node;
use crate::effect::Ctx;
use crate::slot_migration::job::{JobSide, JobState, SlotJob};
use crate::slot_migration::{MIGRATES_WITH_JOBS, SlotMigrations};
use crate::wire::migration::MigrationId;
use sim_core::Slot;
use sim_store::keys::SlotImport;

impl SlotMigrations {
    /// Returns the slots of all unfinished import jobs.
    pub(crate) fn imported_slots(&self) -> impl Iterator<Item = Slot> {
        self.unfinished_jobs(JobSide::Import).flat_map(|job| job.slots.iter())
    }

    /// Returns true if `key` belongs to an unfinished import job.
    pub(crate) fn imports_key(&self, key: &[u8]) -> bool {
        self.unfinished_jobs(JobSide::Import).any(|job| job.slots.contains(Slot::of_key(key)))
    }

    pub(crate) fn imports_to_save(&self) -> Vec<SlotImport> {
        self.unfinished_jobs(JobSide::Import)
            .map(|job| SlotImport { name: job.id.0, slots: job.slots.clone() })
            .collect()
    }
}

impl Node {
    /// Returns true if any database has a key outside the slots of import jobs.
    pub(crate) fn has_own_keys(&self) -> bool {
        let slots = self.slot_migration.imported_slots();
        let imported: usize = slots.map(|slot| self.keys.total_in_slot(slot)).sum();
        self.keys.total_len() > imported
    }

    /// Tracks the imports that a loaded file lists.
    pub(crate) fn load_imports(&mut self, ctx: &mut Ctx<'_>, imports: &[SlotImport]) {
        if !MIGRATES_WITH_JOBS.is_in(self.config.version.release()) {
            return;
        }
        for import in imports.iter().rev() {
            let id = MigrationId(import.name);
            self.add_import_job(ctx, id, import.slots.clone(), JobState::OnPrimary, None);
        }
    }

    /// Fails all running import jobs.
    pub(crate) fn fail_imports(&mut self, ctx: &mut Ctx<'_>, reason: &str) {
        self.fail_jobs(ctx, Some(JobSide::Import), reason);
    }

    /// Ends all jobs for DEBUG RELOAD. Exports stay listed, because they fail only after the list
    /// has been cleared.
    pub(crate) fn end_jobs_for_reload(&mut self, ctx: &mut Ctx<'_>) {
        self.fail_imports(ctx, "A new RDB is being loaded");
        self.slot_migration.jobs.retain(SlotJob::is_export_in_progress);
        self.fail_jobs(ctx, None, "Data was flushed");
    }
}
