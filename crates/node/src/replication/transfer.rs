//! The replica's side of a full resync: receiving and loading the RDB (A.9).

use std::sync::Arc;

use crate::Node;
use crate::config::DisklessLoad;
use crate::effect::key_log::DropCause;
use crate::effect::{Ctx, LinkId, Notice};
use crate::persistence::storage::CLEANING;
use crate::replication::upstream::Upstream;
use crate::wire::replication::{Position, ReplMessage};
use sim_store::keys::dump::Dump;
use sim_store::keys::rdb::LoadError;
use sim_store::rules::{ByRelease, Since};

const ALWAYS_ACKNOWLEDGES_LOAD: Since = Since::valkey(8, 0);
const REUSES_RDB_AS_AOF_BASE: Since = Since::valkey(9, 1);
const CHECKS_HEADER_BEFORE_FLUSH: Since = Since::valkey(9, 0);

const FLUSHING: &str = "MASTER <-> REPLICA sync: Flushing old data";
const LOADING: &str = "MASTER <-> REPLICA sync: Loading DB in memory";
const CHECKED: &str = "RDB signature and version check passed. Flushing old data";
const FROM_MASTER: &str = "obtained from the master. This replica has persistence disabled";
const LOAD_LINES: ByRelease<&[&str]> = ByRelease(
    &[FLUSHING, LOADING],
    &[
        (Since::redis(8, 0), &[LOADING, FLUSHING]),
        (Since::valkey(9, 0), &[LOADING, CLEANING, CHECKED]),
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
        let Upstream::Transfer { goal, size, read, .. } = &mut self.replication.upstream else {
            return;
        };
        let goal = *goal;
        match message {
            ReplMessage::DumpSize(bytes) => {
                *size = Some(bytes);
                let text = format!("receiving {bytes} bytes from master");
                self.log_transfer(ctx, &text);
            }
            ReplMessage::DumpBegins(dump) => {
                *size = Some(0);
                self.log_transfer(ctx, "receiving streamed RDB from master with EOF");
                if self.loads_from_connection() {
                    self.load_from_master(ctx, (link, goal), dump, Some(0));
                }
            }
            ReplMessage::DumpPart(dump, part) => {
                *read += dump.part(part).bytes;
                if self.loads_from_connection() {
                    self.load_from_master(ctx, (link, goal), dump, Some(part + 1));
                } else if dump.is_last(part) && self.downloads_in_a_thread() {
                    self.finish_download(ctx, goal, dump);
                } else if dump.is_last(part) {
                    self.load_from_master(ctx, (link, goal), dump, None);
                }
            }
            _ => {}
        }
    }

    fn log_transfer(&self, ctx: &mut Ctx<'_>, what: &str) {
        let to = if self.loads_from_connection() { "to parser" } else { "to disk" };
        let mut writer = "";
        if self.downloads_in_a_thread() {
            notice!(self, ctx, "Replica main thread creating Bio thread to save RDB to disk");
            writer = "Replica bio thread: ";
        }
        notice!(self, ctx, "{writer}MASTER <-> REPLICA sync: {what} {to}");
    }

    /// Logs that the RDB is about to be loaded, and discards the state that depends on the old
    /// dataset. `is_readable` is false if the load is going to fail.
    fn prepare_for_load(&mut self, ctx: &mut Ctx<'_>, is_readable: bool) {
        let release = self.config.version.release();
        // With `swapdb`, the old dataset and its history stay valid if the load fails.
        let swaps = self.config.repl_diskless_load == DisklessLoad::SwapDb;
        if release.keeps_history_while_syncing() && (is_readable || !swaps) {
            self.discard_cached_master(ctx);
            self.void_history(ctx);
        }
        let (first, rest) = LOAD_LINES.get(release).split_at(1);
        notice!(self, ctx, "{}", first[0]);
        self.stop_append_only(ctx);
        self.slot_migration.forget_slot_jobs();
        for text in rest.iter().filter(|&&text| is_readable || text != CHECKED) {
            notice!(self, ctx, "{text}");
        }
    }

    /// Returns true if the RDB is loaded directly from the socket.
    pub(super) fn loads_from_connection(&self) -> bool {
        match self.config.repl_diskless_load {
            DisklessLoad::Disabled => false,
            DisklessLoad::OnEmptyDb => self.keys.total_len() == 0,
            DisklessLoad::SwapDb => true,
        }
    }

    /// Starts loading the master's RDB. `arrived` is the number of parts received in a diskless
    /// load, or `None` to load from a file.
    pub(super) fn load_from_master(
        &mut self,
        ctx: &mut Ctx<'_>,
        target: (LinkId, Position),
        dump: Arc<Dump>,
        arrived: Option<usize>,
    ) {
        let check = self.check_format(&dump.keys);
        self.prepare_for_load(ctx, check.is_ok());
        if arrived.is_none() {
            self.kill_save_before_load(ctx);
            self.server.storage.file = Some(Arc::clone(&dump));
        }
        match check {
            Ok(()) => self.load_for_master(ctx, target, dump, arrived),
            Err(error) => self.fail_load(ctx, error, arrived.is_some()),
        }
    }

    /// Gives up on an RDB that this release cannot load, and requests another full resync. Most
    /// releases have flushed their keys by then. The unreadable file stays on disk.
    fn fail_load(&mut self, ctx: &mut Ctx<'_>, error: LoadError, is_diskless: bool) {
        let source = if is_diskless { "socket" } else { "disk" };
        warning!(self, ctx, "{error}");
        warning!(
            self,
            ctx,
            "Failed trying to load the MASTER synchronization DB from {source}, check server logs."
        );
        let keeps_keys = self.config.repl_diskless_load == DisklessLoad::SwapDb
            || error.is_in_header()
                && CHECKS_HEADER_BEFORE_FLUSH.is_in(self.config.version.release());
        if !keeps_keys {
            self.drop_dataset(ctx, DropCause::FailedResync);
        }
        if !is_diskless {
            self.delete_sync_file(ctx, FROM_MASTER);
        }
        self.retry_upstream(ctx);
    }

    /// Marks the link as connected and starts applying the stream from position `known`.
    pub(super) fn follow_from(&mut self, link: LinkId, known: Position) {
        let last_io = self.unix_now();
        let size = self.config.repl_backlog_size;
        let master_client = self.clients.register(last_io);
        let replication = &mut self.replication;
        replication.master_client = master_client;
        replication.upstream = Upstream::Connected { link, last_io, known };
        replication.has_synced = true;
        replication.has_old_offset = false;
        replication.down_since = 0;
        replication.history.adopt(known);
        replication.history.ensure_backlog(size);
    }

    /// Completes a full resync once the RDB has been loaded. `file` is the RDB, unless it was loaded
    /// directly from the socket.
    pub(crate) fn synchronized(
        &mut self,
        ctx: &mut Ctx<'_>,
        (link, goal): (LinkId, Position),
        file: Option<&Dump>,
    ) {
        ctx.out.notice(Notice::Loaded);
        self.delete_sync_file(ctx, FROM_MASTER);
        if self.replication.upstream.link() != Some(link) {
            // The node was reconfigured during the load.
            return;
        }
        let marked = self.replication.upstream.is_marked_transfer();
        let has_channel = self.replication.upstream.has_channel();
        self.follow_from(link, goal);
        notice!(self, ctx, "MASTER <-> REPLICA sync: Finished with success");
        if has_channel {
            // The simulator buffers the stream on the master, so the replica's buffer is always
            // empty.
            for text in [
                "Starting to stream replication buffer into the db (0 bytes).",
                "Successfully streamed replication buffer into the db (0 bytes in total)",
            ] {
                notice!(self, ctx, "MASTER <-> REPLICA sync: {text}");
            }
        }
        let release = self.config.version.release();
        if marked || ALWAYS_ACKNOWLEDGES_LOAD.is_in(release) {
            // The master sends nothing after the EOF mark until it receives an ACK.
            self.acknowledge(ctx, link);
        }
        if !self.config.appendonly {
            return;
        }
        let may_reuse =
            REUSES_RDB_AS_AOF_BASE.is_in(release) && self.config.aof_base_format().is_some();
        match file.filter(|_| may_reuse) {
            Some(file) => self.adopt_aof_base(ctx, file),
            None => self.start_append_only(ctx),
        }
    }
}
