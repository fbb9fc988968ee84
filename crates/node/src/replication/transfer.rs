//! The replica's side of a full resync: receiving and loading the RDB (A.9).

use std::fmt;
use std::sync::Arc;

use crate::Node;
use crate::config::DisklessLoad;
use crate::effect::key_log::DropCause;
use crate::effect::notice::{SyncFailure, TaskStage};
use crate::effect::{Ctx, LinkId, Notice};
use crate::persistence::loading::DeferredLinkEvent;
use crate::persistence::storage::CLEANING_LOG_LINE;
use crate::replication::upstream::MasterLinkState;
use crate::wire::replication::{ReplMessage, ReplicationPosition, StreamCommand};
use sim_core::{ByRelease, Since};
use sim_store::keys::Dump;
use sim_store::keys::rdb::LoadError;

const ALWAYS_ACKNOWLEDGES_LOAD: Since = Since::valkey(8, 0);
const REUSES_RDB_AS_AOF_BASE: Since = Since::valkey(9, 1);
const CHECKS_HEADER_BEFORE_FLUSH: Since = Since::valkey(9, 1);

/// A line that a replica logs before it loads the RDB.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LoadLogLine {
    Flushing,
    Loading,
    Cleaning,
    HeaderCheckPassed,
}

const LOAD_LOG_LINES: ByRelease<&[LoadLogLine]> = ByRelease(
    &[LoadLogLine::Flushing, LoadLogLine::Loading],
    &[
        (Since::redis(8, 0), &[LoadLogLine::Loading, LoadLogLine::Flushing]),
        (
            Since::valkey(9, 0),
            &[LoadLogLine::Flushing, LoadLogLine::Loading, LoadLogLine::Cleaning],
        ),
        (
            Since::valkey(9, 1),
            &[LoadLogLine::Loading, LoadLogLine::Cleaning, LoadLogLine::HeaderCheckPassed],
        ),
    ],
);

impl Node {
    /// Handles a message from the master during the RDB transfer.
    pub(super) fn transfer_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: ReplMessage,
    ) {
        let master = self.master_term().lower;
        let MasterLinkState::Transfer { position: rdb_position, size, bytes_read, .. } =
            &mut self.replication.upstream
        else {
            return;
        };
        let position = *rdb_position;

        match message {
            ReplMessage::RdbSize(bytes) => {
                *size = Some(bytes);
                self.log_transfer(ctx, format_args!("receiving {bytes} bytes from {master}"));
            }
            ReplMessage::RdbStart(dump) => {
                // A size of 0 stands for a streamed RDB, which ends with an EOF mark.
                *size = Some(0);
                self.log_transfer(
                    ctx,
                    format_args!("receiving streamed RDB from {master} with EOF"),
                );
                if self.loads_from_connection() {
                    let parts_received = 0;
                    self.load_from_master(ctx, link, position, dump, Some(parts_received));
                }
            }
            ReplMessage::RdbChunk(dump, part) => {
                *bytes_read += dump.part_size(part).bytes;

                // A diskless load starts at once. Otherwise the whole file has to arrive first.
                if self.loads_from_connection() {
                    let parts_received = part + 1;
                    self.load_from_master(ctx, link, position, dump, Some(parts_received));
                } else if dump.is_last(part) {
                    if self.downloads_in_thread() {
                        self.finish_download(ctx, position, dump);
                    } else {
                        // Without a count of received parts, the load reads the file.
                        self.load_from_master(ctx, link, position, dump, None);
                    }
                }
            }
            ReplMessage::Command(command) => self.replication.early_stream.push(command),
            _ => {}
        }
    }

    fn log_transfer(&self, ctx: &mut Ctx<'_>, action: fmt::Arguments<'_>) {
        let target = if self.loads_from_connection() { "parser" } else { "disk" };
        if self.downloads_in_thread() {
            notice!(self, ctx, "Replica main thread creating Bio thread to save RDB to disk");
            notice!(
                self,
                ctx,
                "Replica bio thread: PRIMARY <-> REPLICA sync: {action} to {target}"
            );
        } else {
            self.log_sync(ctx, format_args!("{action} to {target}"));
        }
    }

    /// Logs that the RDB is about to be loaded, and discards the state that depends on the old
    /// dataset. `is_readable` is false if the load is going to fail.
    fn prepare_for_load(&mut self, ctx: &mut Ctx<'_>, is_readable: bool) {
        let release = self.config.version.release();

        // With `swapdb`, the old dataset and its history stay valid if the load fails.
        let keeps_dataset = !is_readable && self.config.swaps_datasets();
        // A release that does not keep the history has discarded it at the start of the sync.
        if release.keeps_history_while_syncing() && !keeps_dataset {
            self.discard_cached_master(ctx);
            self.discard_history(ctx);
        }

        // Stopping the append-only file may log a line, which must follow the first of these.
        let log_lines = LOAD_LOG_LINES.get(release);
        self.log_load_line(ctx, log_lines[0]);
        if self.config.appendonly {
            self.stop_append_only(ctx);
        }
        self.slot_migration.forget_slot_jobs();
        for &line in &log_lines[1..] {
            if line == LoadLogLine::HeaderCheckPassed && !is_readable {
                continue;
            }
            self.log_load_line(ctx, line);
        }
    }

    fn log_load_line(&self, ctx: &mut Ctx<'_>, line: LoadLogLine) {
        match line {
            LoadLogLine::Flushing => self.log_sync(ctx, format_args!("Flushing old data")),
            LoadLogLine::Loading => self.log_sync(ctx, format_args!("Loading DB in memory")),
            LoadLogLine::Cleaning => notice!(self, ctx, "{CLEANING_LOG_LINE}"),
            LoadLogLine::HeaderCheckPassed => {
                notice!(self, ctx, "RDB signature and version check passed. Flushing old data");
            }
        }

        let starts_flush = matches!(line, LoadLogLine::Flushing | LoadLogLine::HeaderCheckPassed);
        if starts_flush && !self.config.swaps_datasets() {
            self.block_for_resync_flush(ctx, self.keys.ballast);
        }
    }

    /// Logs a step of a resync, after the prefix `MASTER <-> REPLICA sync:`.
    pub(super) fn log_sync(&self, ctx: &mut Ctx<'_>, step: fmt::Arguments<'_>) {
        notice!(self, ctx, "{} <-> REPLICA sync: {step}", self.master_term().upper);
    }

    fn delete_received_file(&mut self, ctx: &mut Ctx<'_>) {
        let master = self.master_term().lower;
        let purpose = format!("obtained from the {master}. This replica has persistence disabled");
        self.delete_sync_file(ctx, &purpose);
    }

    /// Returns true if the RDB is loaded directly from the socket.
    pub(super) fn loads_from_connection(&self) -> bool {
        match self.config.repl_diskless_load {
            DisklessLoad::Disabled => false,
            DisklessLoad::OnEmptyDb => self.keys.total_len() == 0 && self.keys.ballast.is_empty(),
            DisklessLoad::SwapDb => true,
        }
    }

    /// Starts loading the master's RDB, which was taken at `position`. `parts_received` is the
    /// progress of the transfer in a diskless load, or `None` to load from a file.
    pub(super) fn load_from_master(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        position: ReplicationPosition,
        dump: Arc<Dump>,
        parts_received: Option<usize>,
    ) {
        let format_check = self.check_format(&dump.keys);
        let is_diskless = parts_received.is_some();
        if format_check.is_ok() {
            self.report_resync(ctx, TaskStage::Loading { is_streamed: is_diskless });
        }
        self.prepare_for_load(ctx, format_check.is_ok());

        // A received file replaces this node's RDB file, even if it cannot be loaded.
        if !is_diskless {
            self.kill_save_before_load(ctx);
            self.block_for_closing_aof(ctx);
            self.block_for_aof_end_offset(ctx);
            self.replace_rdb_file(ctx, Arc::clone(&dump));
        }

        match format_check {
            Ok(()) => {
                self.set_sync_failure(ctx, None);
                self.begin_resync_load(ctx, link, position, dump, parts_received);
            }
            Err(error) => self.fail_load(ctx, error, is_diskless),
        }
    }

    /// Gives up on an RDB that this release cannot load, and requests another full resync. Most
    /// releases have flushed their keys by then. The unreadable file stays on disk.
    fn fail_load(&mut self, ctx: &mut Ctx<'_>, error: LoadError, is_diskless: bool) {
        let source = if is_diskless { "socket" } else { "disk" };
        warning!(self, ctx, "{error}");
        let master = self.master_term().upper;
        warning!(
            self,
            ctx,
            "Failed trying to load the {master} synchronization DB from {source}, check server logs."
        );

        let failure = match error {
            LoadError::Signature => SyncFailure::RdbSignature,
            LoadError::Version(version) => SyncFailure::RdbVersion(version),
            LoadError::Type(version) => SyncFailure::RdbType(version),
        };
        self.set_sync_failure(ctx, Some(failure));

        let failed_before_flush =
            error.is_in_header() && CHECKS_HEADER_BEFORE_FLUSH.is_in(self.config.version.release());
        let keeps_keys = failed_before_flush || self.config.swaps_datasets();
        if !keeps_keys {
            self.drop_dataset(ctx, DropCause::FailedResync);
        }
        if !is_diskless {
            self.delete_received_file(ctx);
        }
        self.retry_upstream(ctx);
    }

    /// Marks the link as connected and starts applying the stream from position `known`.
    pub(super) fn start_stream_at(&mut self, link: LinkId, known: ReplicationPosition) {
        self.replication.master_client = self.clients.register(self.unix_now());
        self.replication.history.adopt(known);
        self.mark_upstream_connected(link, known);
    }

    /// Completes a full resync once the RDB has been loaded. `file` is the RDB, unless it was loaded
    /// directly from the socket. The caller processes `unread` afterwards.
    pub(crate) fn finish_full_resync(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        position: ReplicationPosition,
        file: Option<&Dump>,
        unread: &[DeferredLinkEvent],
    ) {
        let early_stream = std::mem::take(&mut self.replication.early_stream);
        ctx.out.notice(Notice::Loaded);
        self.delete_received_file(ctx);
        if self.replication.upstream.link() != Some(link) {
            // The node was reconfigured during the load.
            return;
        }

        let had_eof_mark = self.replication.upstream.has_eof_mark();
        let had_rdb_channel = self.replication.upstream.has_rdb_channel();
        self.start_stream_at(link, position);

        self.log_sync(ctx, format_args!("Finished with success"));
        if had_rdb_channel {
            self.log_buffered_stream(ctx, &early_stream, unread);
        }

        // The master sends nothing after the EOF mark until it receives an ACK.
        if had_eof_mark || ALWAYS_ACKNOWLEDGES_LOAD.is_in(self.config.version.release()) {
            self.acknowledge(ctx, link);
        }

        if self.config.appendonly {
            self.restart_aof_after_sync(ctx, file);
        }
        for command in early_stream {
            self.follow_stream(ctx, link, command);
        }
    }

    /// Logs the size of the stream that has arrived during the transfer and during the load.
    fn log_buffered_stream(
        &self,
        ctx: &mut Ctx<'_>,
        early_stream: &[StreamCommand],
        unread: &[DeferredLinkEvent],
    ) {
        let mut bytes: u64 = early_stream.iter().map(StreamCommand::wire_bytes).sum();
        for event in unread {
            if let DeferredLinkEvent::Message(ReplMessage::Command(command)) = event {
                bytes += command.wire_bytes();
            }
        }
        self.log_sync(
            ctx,
            format_args!("Starting to stream replication buffer into the db ({bytes} bytes)."),
        );
        self.log_sync(
            ctx,
            format_args!(
                "Successfully streamed replication buffer into the db ({bytes} bytes in total)"
            ),
        );
    }

    fn restart_aof_after_sync(&mut self, ctx: &mut Ctx<'_>, file: Option<&Dump>) {
        let may_reuse = REUSES_RDB_AS_AOF_BASE.is_in(self.config.version.release())
            && self.config.aof_base_format().is_some();
        match file {
            Some(file) if may_reuse => self.adopt_aof_base(ctx, file),
            _ => self.start_append_only(ctx),
        }
    }
}
