//! The target's side of a Valkey 9 migration. It applies the snapshot and the writes, requests a
//! pause, and takes over the slots once the source grants them. The start and the outcome of a job
//! are propagated to its replicas.

use crate::Node;
use crate::bus::{Bus, Todo};
use crate::clients::command::NOT_AUTHENTICATED;
use crate::effect::{Ctx, LinkId, Notice};
use crate::slot_migration::job::{JobSide, JobState, SlotJob};
use crate::slot_migration::report_milestone;
use crate::slot_migration::trim::limits;
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use sim_store::id::NodeIx;
use sim_store::resp::args;
use sim_store::slot::SlotSet;
use sim_store::text::log::Level;

impl Node {
    /// Handles `CLUSTER SYNCSLOTS ESTABLISH` by creating an import job or refusing it.
    pub(super) fn establish_import(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        (id, from): (MigrationId, NodeIx),
        slots: &SlotSet,
    ) {
        let answer = match self.import_precondition_error(slots, from) {
            _ if !self.is_link_authenticated(link) => {
                SlotMessage::Refused(NOT_AUTHENTICATED.to_owned())
            }
            Some(why) => SlotMessage::Refused(format!("ERR {why}")),
            None => SlotMessage::Fine("OK"),
        };
        if matches!(answer, SlotMessage::Fine(_)) {
            let ends = Some((from, self.bus.table.node(self.bus.myself)));
            self.track_import(ctx, id, slots.clone(), JobState::WaitingForAck, ends);
            self.slot_migration.jobs[0].link = Some(link);
            let (id, source) = (id.to_string(), ctx.ids.id(from).to_string());
            let head = ["CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", &source, "NAME", &id];
            let head = head.into_iter().chain(["SLOTSRANGE"]).map(str::to_owned);
            self.propagate_to_replicas(ctx, args(head.chain(limits(slots))));
        }
        self.send_slot_message(ctx, link, answer);
    }

    /// Returns the error text if this node cannot take part in a migration, as either source or
    /// target.
    pub(crate) fn migration_precondition_error(&self) -> Option<&'static str> {
        let slots = &self.bus.slots;
        match () {
            () if !self.bus.is_master() => {
                Some("Slot migration can only be used on primary nodes.")
            }
            () if !slots.importing.is_empty() => Some("Slots are being manually imported"),
            () if !slots.migrating.is_empty() => Some("Slots are being manually migrated"),
            () => None,
        }
    }

    fn import_precondition_error(&self, slots: &SlotSet, from: NodeIx) -> Option<&'static str> {
        if let Some(obstacle) = self.migration_precondition_error() {
            return Some(obstacle);
        }
        let Some(source) = self.bus.table.find(from) else {
            return Some("Target node does not know the source node");
        };
        if self.slot_migration.imports_any(slots) {
            return Some("Slot is already being imported on the target by a different migration");
        }
        let is_owner = slots.iter().all(|slot| self.bus.slots.owner(slot) == Some(source));
        (!is_owner).then_some("Target node does not agree about current slot ownership")
    }

    fn track_import(
        &mut self,
        ctx: &mut Ctx<'_>,
        id: MigrationId,
        slots: SlotSet,
        state: JobState,
        ends: Option<(NodeIx, NodeIx)>,
    ) {
        let job = SlotJob::new(id, JobSide::Import, slots, state, ends, self.unix_now());
        self.slot_migration.jobs.insert(0, job);
        report_milestone(ctx, state.name());
        self.log_job(ctx, 0, Level::Notice, ("New slot import job created:", "."));
        let begins = self.slot_migration.jobs[0].notice(true);
        begins.into_iter().for_each(|notice| ctx.out.notice(notice));
    }

    /// Handles a message from the source of an import job.
    pub(super) fn handle_exporter_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        at: usize,
        message: SlotMessage,
    ) {
        let now = self.unix_now();
        let job = &mut self.slot_migration.jobs[at];
        job.last_received = now;
        let (Some(link), state) = (job.link, job.state) else { return };
        match message {
            SlotMessage::Keys(batch) => self.import_keys(ctx, link, &batch),
            SlotMessage::Write(write) => self.apply_migrated(ctx, link, &write),
            SlotMessage::Signal(SlotSignal::Alive) => {
                job.acked = now;
                if state == JobState::WaitingForAck {
                    self.set_job_state(ctx, at, JobState::ReceivingSnapshot);
                }
            }
            SlotMessage::Signal(SlotSignal::SnapshotEnds) => {
                let after = " successfully received slot snapshot. Beginning incremental stream...";
                self.log_job(ctx, at, Level::Notice, ("Slot migration", after));
                self.signal_slots(ctx, link, SlotSignal::PausePlease);
                self.set_job_state(ctx, at, JobState::WaitingForPaused);
            }
            SlotMessage::Signal(SlotSignal::Paused) => {
                self.signal_slots(ctx, link, SlotSignal::MayITake);
                self.set_job_state(ctx, at, JobState::FailoverRequested);
            }
            SlotMessage::Signal(SlotSignal::Granted) => self.take_granted_slots(ctx, at),
            _ => {}
        }
    }

    /// Fails an import whose connection to the source was lost.
    pub(super) fn exporter_lost(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        self.slot_migration.jobs[at].link = None;
        self.log_job(ctx, at, Level::Notice, ("Slot migration", " connection lost"));
        let why = "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for \
                   more information.";
        self.finish_job(ctx, at, JobState::Failed, why);
    }

    /// Takes ownership of the granted slots with a new config epoch and broadcasts the change.
    fn take_granted_slots(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        self.set_job_state(ctx, at, JobState::FailoverGranted);
        self.with_bus(ctx, Bus::bump_epoch_without_consensus);
        let job = &self.slot_migration.jobs[at];
        let (slots, ends) = (job.slots.clone(), job.ends);
        self.bus.take_slots(&slots, self.bus.myself);
        for (first, last) in slots.runs() {
            if let Some((from, _)) = ends {
                ctx.out.notice(Notice::Imported { from, first, last });
            }
        }
        self.bus.defer(Todo::UPDATE | Todo::SAVE | Todo::FSYNC | Todo::TELL_ALL);
        let after = " completed successfully. This node is now the owner of the slots";
        self.log_job(ctx, at, Level::Notice, ("Slot migration", after));
        self.finish_job(ctx, at, JobState::Success, "");
    }

    /// Tracks the master's import job on a replica. `words` is either `ESTABLISH SOURCE id NAME id
    /// SLOTSRANGE first last …` or `FINISH STATE state NAME id [MESSAGE text]`.
    pub(crate) fn note_master_job(&mut self, ctx: &mut Ctx<'_>, words: &[String]) {
        let Some(id) = words.get(4).and_then(|id| id.parse().ok()) else { return };
        if words[0].eq_ignore_ascii_case("establish") {
            let limits: Vec<Vec<u8>> =
                words[6..].iter().map(|limit| limit.clone().into_bytes()).collect();
            let slots = super::trim::runs(&limits);
            return self.track_import(ctx, id, slots, JobState::OnPrimary, None);
        }
        let state = match words[2].as_str() {
            "success" => JobState::Success,
            _ => JobState::Failed,
        };
        if let Some(at) = self.slot_migration.jobs.iter().position(|job| job.id == id) {
            let message = words.get(6).map_or("", String::as_str);
            self.finish_job(ctx, at, state, message);
        }
    }
}
