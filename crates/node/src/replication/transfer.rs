//! A replica's part in a full synchronization: the master's data set arrives, and is loaded (A.9).

use std::sync::Arc;

use crate::Node;
use crate::config::DisklessLoad;
use crate::effect::{Ctx, LinkId, Notice};
use crate::persistence::storage::CLEANING;
use crate::replication::upstream::Upstream;
use crate::wire::replication::{Position, ReplMessage};
use sim_store::keys::dump::Dump;
use sim_store::rules::{ByRelease, Since};

const WRITES_RDB_IN_A_THREAD: Since = Since::valkey(9, 1);

const FLUSHING: &str = "MASTER <-> REPLICA sync: Flushing old data";
const LOADING: &str = "MASTER <-> REPLICA sync: Loading DB in memory";
const CHECKED: &str = "RDB signature and version check passed. Flushing old data";
const LOAD_LINES: ByRelease<&[&str]> = ByRelease(
    &[FLUSHING, LOADING],
    &[
        (Since::redis(8, 0), &[LOADING, FLUSHING]),
        (Since::valkey(9, 0), &[LOADING, CLEANING, CHECKED]),
    ],
);

impl Node {
    /// A message from the master while its data set is awaited or on its way.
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
                self.tell_of_transfer(ctx, &text);
            }
            ReplMessage::DumpBegins(dump) => {
                *size = Some(0);
                self.tell_of_transfer(ctx, "receiving streamed RDB from master with EOF");
                if self.loads_from_connection() {
                    self.load_from_master(ctx, (link, goal), dump, Some(0));
                }
            }
            ReplMessage::DumpPart(dump, part) => {
                *read += dump.part(part).bytes;
                if self.loads_from_connection() {
                    self.load_from_master(ctx, (link, goal), dump, Some(part + 1));
                } else if dump.is_last(part) {
                    self.load_from_master(ctx, (link, goal), dump, None);
                }
            }
            _ => {}
        }
    }

    fn tell_of_transfer(&self, ctx: &mut Ctx<'_>, what: &str) {
        let to = if self.loads_from_connection() { "to parser" } else { "to disk" };
        let mut writer = "";
        if self.has_writing_thread() {
            notice!(self, ctx, "Replica main thread creating Bio thread to save RDB to disk");
            writer = "Replica bio thread: ";
        }
        notice!(self, ctx, "{writer}MASTER <-> REPLICA sync: {what} {to}");
    }

    /// Whether a thread of its own writes the data set to disk.
    fn has_writing_thread(&self) -> bool {
        WRITES_RDB_IN_A_THREAD.is_in(self.config.version.release()) && !self.loads_from_connection()
    }

    /// The data set is about to take the place of what I have.
    fn tell_of_change(&mut self, ctx: &mut Ctx<'_>) {
        let release = self.config.version.release();
        if self.has_writing_thread() {
            for text in [
                "Replica bio thread: Done downloading RDB",
                "Replica main thread detected RDB download completion in Bio thread",
                "Loading the RDB and finalizing primary-replica sync...",
            ] {
                notice!(self, ctx, "{text}");
            }
        }
        if release.keeps_history_while_syncing() {
            self.discard_cached_master(ctx);
            self.void_history(ctx);
        }
        let (first, rest) = LOAD_LINES.get(release).split_at(1);
        notice!(self, ctx, "{}", first[0]);
        self.kill_rewrite(ctx);
        self.slot_migration.forget_slot_jobs();
        for text in rest {
            notice!(self, ctx, "{text}");
        }
    }

    /// Whether the data set is loaded while it arrives, without a file in between.
    fn loads_from_connection(&self) -> bool {
        match self.config.repl_diskless_load {
            DisklessLoad::Disabled => false,
            DisklessLoad::OnEmptyDb => self.keys.is_empty(),
            DisklessLoad::SwapDb => true,
        }
    }

    /// The data set takes the place of my keys: from a file, or so many parts of it have arrived.
    fn load_from_master(
        &mut self,
        ctx: &mut Ctx<'_>,
        place: (LinkId, Position),
        dump: Arc<Dump>,
        arrived: Option<usize>,
    ) {
        self.tell_of_change(ctx);
        if arrived.is_none() {
            self.kill_save_before_load(ctx);
            self.server.storage.file = Some(Arc::clone(&dump));
        }
        self.load_for_master(ctx, place, dump, arrived);
    }

    /// I have the data set of this position, and follow the stream from there.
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
        replication.history.remember(size);
    }

    /// My keys are those of my master's data set now.
    pub(crate) fn synchronized(&mut self, ctx: &mut Ctx<'_>, link: LinkId, goal: Position) {
        ctx.out.notice(Notice::Loaded);
        if self.replication.upstream.link() != Some(link) {
            // I have been told to follow another master meanwhile.
            return;
        }
        let marked = self.replication.upstream.is_marked_transfer();
        let has_channel = self.replication.upstream.has_channel();
        self.follow_from(link, goal);
        notice!(self, ctx, "MASTER <-> REPLICA sync: Finished with success");
        if has_channel {
            // The stream waits at the master, so there is nothing yet.
            for text in [
                "Starting to stream replication buffer into the db (0 bytes).",
                "Successfully streamed replication buffer into the db (0 bytes in total)",
            ] {
                notice!(self, ctx, "MASTER <-> REPLICA sync: {text}");
            }
        }
        if marked {
            // The master sends nothing after the mark before it hears that the end was found.
            self.acknowledge(ctx, link);
        }
        if self.config.appendonly {
            self.rewrite_append_only_file(ctx);
        }
    }
}
