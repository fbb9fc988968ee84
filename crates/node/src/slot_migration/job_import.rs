//! The target's side of a Valkey 9 migration. It applies the snapshot and the writes, requests a
//! pause, and takes over the slots once the source grants them. The start and the outcome of a job
//! are propagated to its replicas.

use crate::Node;
use crate::bus::{Bus, Todo};
use crate::clients::command::{self, NOT_AUTHENTICATED, Spec};
use crate::effect::end::CrashCause;
use crate::effect::{Ctx, LinkId, Notice};
use crate::slot_migration::job::{JobNodes, JobSide, JobState, SlotJob};
use crate::slot_migration::refusals::{COMMAND_FAILED, stream_commands, syncslots_command};
use crate::slot_migration::trim::{parse_ranges, range_bounds};
use crate::slot_migration::{MIGRATES_WITH_JOBS, MigrationEvent, report_milestone};
use crate::wire::migration::{MigrationId, SlotMessage, SlotSignal};
use crate::wire::replication::Write;
use sim_core::{ByRelease, NodeIx, Since, SlotSet, args};

/// The error for `ESTABLISH` in the releases without migration jobs.
const ESTABLISH_UNSUPPORTED: ByRelease<&str> = ByRelease(
    "Unknown subcommand or wrong number of arguments for 'SYNCSLOTS'. Try CLUSTER HELP.",
    &[
        (Since::redis(7, 0), "unknown subcommand 'SYNCSLOTS'. Try CLUSTER HELP."),
        (
            Since::redis_only(8, 4),
            "CLUSTER SYNCSLOTS subcommands are only allowed for internal clients",
        ),
    ],
);

/// The assertion that a slot is empty when its import begins.
const EMPTY_SLOT_ASSERTION: &str = "!ht || hashtableSize(ht) == 0";
const EMPTY_SLOT_ASSERTION_LINE: ByRelease<&str> =
    ByRelease("kvstore.c:947", &[(Since::valkey(9, 1), "kvstore.c:958")]);

impl Node {
    /// Handles `CLUSTER SYNCSLOTS ESTABLISH` by creating an import job or refusing it.
    pub(super) fn establish_import(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        id: MigrationId,
        source: NodeIx,
        slots: &SlotSet,
    ) {
        if !self.is_link_authenticated(link) {
            self.send_slot_message(ctx, link, SlotMessage::Error(NOT_AUTHENTICATED.to_owned()));
            return;
        }
        if MIGRATES_WITH_JOBS.is_in(self.config.version.release())
            && let Err(error) =
                command::check_peer_permission(self, link, &syncslots_command(), ctx)
        {
            self.send_slot_message(ctx, link, SlotMessage::Error(error.as_str().to_owned()));
            return;
        }
        if let Some(reason) = self.import_precondition_error(slots, source) {
            self.send_slot_message(ctx, link, SlotMessage::Error(format!("ERR {reason}")));
            return;
        }

        if slots.iter().any(|slot| self.keys.has_data_in(slot)) {
            let location = EMPTY_SLOT_ASSERTION_LINE.get(self.config.version.release());
            self.crash(ctx, CrashCause::Assertion(EMPTY_SLOT_ASSERTION, location));
            return;
        }

        let nodes = JobNodes { source, target: self.bus.table.node(self.bus.myself) };
        let job = self.add_import_job(ctx, id, slots.clone(), JobState::WaitingForAck, Some(nodes));
        job.link = Some(link);

        // The replicas track the job too, so that they can clean up after a failover.
        let id = id.to_string();
        let source = ctx.ids.id(source).to_string();
        let head =
            ["CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", &source, "NAME", &id, "SLOTSRANGE"];
        let command = args(head.into_iter().map(str::to_owned).chain(range_bounds(slots)));
        self.propagate_to_replicas(ctx, command);

        self.send_slot_message(ctx, link, SlotMessage::Status("OK"));
    }

    /// Returns the error text if this node cannot take part in a migration, as either source or
    /// target.
    pub(crate) fn migration_precondition_error(&self) -> Option<&'static str> {
        if !self.bus.is_master() {
            return Some("Slot migration can only be used on primary nodes.");
        }
        if !self.bus.slots.importing.is_empty() {
            return Some("Slots are being manually imported");
        }
        if !self.bus.slots.migrating.is_empty() {
            return Some("Slots are being manually migrated");
        }
        None
    }

    fn import_precondition_error(&self, slots: &SlotSet, from: NodeIx) -> Option<String> {
        let release = self.config.version.release();
        if !MIGRATES_WITH_JOBS.is_in(release) {
            return Some(ESTABLISH_UNSUPPORTED.get(release).to_owned());
        }
        if let Some(precondition_error) = self.migration_precondition_error() {
            return Some(precondition_error.to_owned());
        }
        let Some(source) = self.bus.table.find(from) else {
            return Some("Target node does not know the source node".to_owned());
        };

        let mut common_owner = None;
        for slot in slots.iter() {
            let Some(owner) = self.bus.slots.owner(slot) else {
                return Some(format!("Slot {slot} has no node served."));
            };
            if common_owner.is_some_and(|common| common != owner) {
                return Some("Requested slots span multiple shards".to_owned());
            }
            common_owner = Some(owner);
        }

        if self.slot_migration.imports_any(slots) {
            let error = "Slot is already being imported on the target by a different migration";
            return Some(error.to_owned());
        }
        if common_owner != Some(source) {
            return Some("Target node does not agree about current slot ownership".to_owned());
        }
        None
    }

    /// Returns the job's failure message if this node refuses a write from the source.
    pub(super) fn imported_write_error(
        &mut self,
        spec: &Spec,
        write: &Write,
    ) -> Option<&'static str> {
        if self.lacks_memory_for(spec, write.args()) {
            return Some("Ran out of memory (OOM) during slot import");
        }
        let has_database =
            i32::try_from(write.database()).is_ok_and(|number| self.check_database(number).is_ok());
        if !has_database || self.lacks_good_replicas() {
            return Some(COMMAND_FAILED);
        }
        None
    }

    /// Creates an import job, reports it and adds it to the front of the list.
    pub(super) fn add_import_job(
        &mut self,
        ctx: &mut Ctx<'_>,
        id: MigrationId,
        slots: SlotSet,
        state: JobState,
        nodes: Option<JobNodes>,
    ) -> &mut SlotJob {
        let job = SlotJob::new(id, JobSide::Import, slots, state, nodes, self.unix_now());

        report_milestone(ctx, state.name());
        let label = job.describe(ctx);
        notice!(self, ctx, "New slot import job created: {label}.");
        if let Some(started) = job.notice(MigrationEvent::Started) {
            ctx.out.notice(started);
        }

        self.slot_migration.jobs.insert(0, job);
        &mut self.slot_migration.jobs[0]
    }

    /// Handles a message from the source of an import job.
    pub(super) fn handle_exporter_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        index: usize,
        message: SlotMessage,
    ) {
        let now = self.unix_now();
        let job = &mut self.slot_migration.jobs[index];
        job.last_received = now;
        let Some(link) = job.link else { return };

        // The keys of a batch are checked one by one.
        let is_authorised = self.authorise_import(ctx, link, || match &message {
            SlotMessage::Write(write) => stream_commands(write),
            SlotMessage::Signal(_) => vec![syncslots_command()],
            _ => Vec::new(),
        });
        if !is_authorised {
            return;
        }

        let job = &mut self.slot_migration.jobs[index];
        match message {
            SlotMessage::Keys(batch) => self.import_keys(ctx, link, &batch),
            SlotMessage::Write(write) => self.apply_migrated(ctx, link, &write),
            SlotMessage::Signal(SlotSignal::Keepalive) => {
                job.acked = now;
                if job.state == JobState::WaitingForAck {
                    self.set_job_state(ctx, index, JobState::ReceivingSnapshot);
                }
            }

            // The handoff has three steps: request a pause, request the slots, and take them.
            SlotMessage::Signal(SlotSignal::SnapshotEof) => {
                let label = job.describe(ctx);
                notice!(
                    self,
                    ctx,
                    "Slot migration {label} successfully received slot snapshot. Beginning \
                     incremental stream..."
                );
                self.send_slot_signal(ctx, link, SlotSignal::RequestPause);
                self.set_job_state(ctx, index, JobState::WaitingForPaused);
            }
            SlotMessage::Signal(SlotSignal::Paused) => {
                self.send_slot_signal(ctx, link, SlotSignal::RequestFailover);
                self.set_job_state(ctx, index, JobState::FailoverRequested);
            }
            SlotMessage::Signal(SlotSignal::FailoverGranted) => self.take_granted_slots(ctx, index),
            _ => {}
        }
    }

    /// Fails an import whose connection to the source was lost.
    pub(super) fn exporter_lost(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        self.slot_migration.jobs[index].link = None;
        let label = self.job_label(ctx, index);
        notice!(self, ctx, "Slot migration {label} connection lost");

        let reason = "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source \
                      node for more information.";
        self.finish_job(ctx, index, JobState::Failed, reason);
    }

    /// Takes ownership of the granted slots with a new config epoch and broadcasts the change.
    fn take_granted_slots(&mut self, ctx: &mut Ctx<'_>, index: usize) {
        self.set_job_state(ctx, index, JobState::FailoverGranted);
        self.with_bus(ctx, Bus::bump_epoch_without_consensus);

        let job = &self.slot_migration.jobs[index];
        self.bus.take_slots(&job.slots, self.bus.myself);
        if let Some(nodes) = job.nodes {
            for (first, last) in job.slots.runs() {
                ctx.out.notice(Notice::SlotsImported { from: nodes.source, first, last });
            }
        }
        self.bus.defer(Todo::UPDATE | Todo::SAVE | Todo::FSYNC | Todo::TELL_ALL);

        let label = job.describe(ctx);
        notice!(
            self,
            ctx,
            "Slot migration {label} completed successfully. This node is now the owner of the slots"
        );
        self.finish_job(ctx, index, JobState::Success, "");
    }

    /// Tracks the master's import job on a replica. `words` is either `ESTABLISH SOURCE id NAME id
    /// SLOTSRANGE first last …` or `FINISH STATE state NAME id [MESSAGE text]`.
    pub(crate) fn note_master_job(&mut self, ctx: &mut Ctx<'_>, words: &[String]) {
        let [subcommand, _, source_or_state, _, id, ..] = words else { return };
        let Ok(id) = id.parse() else { return };
        // The arguments of SLOTSRANGE or MESSAGE.
        let tail = words.get(6..).unwrap_or_default();

        if subcommand.eq_ignore_ascii_case("establish") {
            self.add_import_job(ctx, id, parse_ranges(tail), JobState::OnPrimary, None);
            return;
        }

        let outcome =
            if source_or_state == "success" { JobState::Success } else { JobState::Failed };
        if let Some(index) = self.slot_migration.jobs.iter().position(|job| job.id == id) {
            let message = tail.first().map_or("", String::as_str);
            self.finish_job(ctx, index, outcome, message);
        }
    }
}
