//! Loading a dataset, at startup or during a full resync (A.9, §13.3.11).
//!
//! Loading blocks the process, but pending events are handled after each part of the file. At those
//! points the node reads from the bus, answers commands such as `INFO` and rejects other commands
//! with `-LOADING` (§9.0.2). Neither the cron nor `beforeSleep` runs (§0.2, 15.37).
//!
//! The data comes from a file or, with `repl-diskless-load`, directly from the master's connection.
//! A diskless load can be cut short, in which case `swapdb` restores the previous keys.

use std::sync::Arc;

use crate::Node;
use crate::effect::key_log::DropCause;
use crate::effect::notice::{DataTask, TaskStage};
use crate::effect::{Ctx, Effect, KnownDifference, LinkEnd, LinkId, LinkLoss};
use crate::persistence::task_notices::report_task;
use crate::wire::replication::{ReplMessage, ReplicationPosition};
use sim_core::text::number::percentage;
use sim_core::{ByRelease, Since, Span, Wall};
use sim_store::keys::{
    Dump, DumpOffset, Footprint, Keyspace, MIN_SCHEDULED_DURATION, USED_MEM_AT_CREATION,
};

const SERVES_DURING_SWAP: Since = Since::redis(7, 0);
/// A flush that is part of a load handles events this often.
const FLUSH_STEP: Span = Span::millis(100);
const FORGETS_STREAM_DATABASE: Since = Since::valkey(9, 1);

const LOGS_LOADED_KEYS: Since = Since::redis(7, 0).and_redis_6_2(6);
const EXPIRED_COUNTS_TEXT: ByRelease<&str> = ByRelease(
    "keys expired: 0",
    &[(Since::valkey(9, 1), "keys expired: 0, all fields expired hashes: 0")],
);

/// A dataset load in progress.
#[derive(Debug, Clone)]
pub(crate) struct Loading {
    dump: Arc<Dump>,
    /// The number of parts loaded so far.
    parts_loaded: usize,
    source: LoadSource,
    purpose: LoadPurpose,
    /// True if the transfer ends with an EOF mark, so that its length is not known in advance.
    has_eof_mark: bool,
    /// The keys that this load replaces.
    previous_keys: Keyspace,
    /// The time for which those keys are still being flushed.
    flush_time: Span,
    started: Wall,
    /// The Unix time, in seconds, of the last keepalive newline sent to the master.
    last_keepalive: i64,
    /// Events from the master's connection that are deferred until the load completes.
    deferred_events: Vec<DeferredLinkEvent>,
}

/// The source of the dataset being loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LoadSource {
    File,
    /// The master's connection, for a diskless load.
    Connection {
        /// The number of parts received so far.
        arrived: usize,
        /// True if the connection was lost, so that no more parts will arrive.
        is_lost: bool,
        /// True if the process is blocked waiting for the next part.
        reading: bool,
    },
}

/// The reason for a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LoadPurpose {
    /// The process is starting up.
    Startup,
    /// A full resync, after which the replica is at replication position `goal`.
    FullResync { link: LinkId, position: ReplicationPosition },
}

/// An event on the master's connection that arrived during a load.
#[derive(Debug, Clone)]
pub(crate) enum DeferredLinkEvent {
    Message(ReplMessage),
    Lost(LinkEnd, LinkLoss),
}

impl Loading {
    fn is_from_link(&self, link: LinkId) -> bool {
        matches!(self.purpose, LoadPurpose::FullResync { link: master_link, .. } if master_link == link)
    }

    /// Records that the connection to the master has ended.
    fn disconnect(&mut self) {
        if let LoadPurpose::FullResync { link, .. } = &mut self.purpose {
            *link = LinkId::ENDED;
        }
        if let LoadSource::Connection { is_lost, .. } = &mut self.source {
            *is_lost = true;
        }
    }

    /// Returns true if this is the load at startup.
    pub(crate) fn is_startup(&self) -> bool {
        self.purpose == LoadPurpose::Startup
    }

    /// Returns the number of bytes and keys loaded so far.
    fn progress(&self) -> DumpOffset {
        self.dump.part_start(self.parts_loaded)
    }

    /// Returns the `loading_*` lines of `INFO persistence`.
    pub(crate) fn info(&self, now: i64) -> String {
        let loaded = self.progress().bytes;
        let total = if self.has_eof_mark { 0 } else { self.dump.file_size() };
        let used_mem = USED_MEM_AT_CREATION + self.dump.ballast.bytes;

        // The size of a streamed RDB is unknown, so Redis estimates it from the master's memory
        // use. If the estimate proves too low, the load is reported as almost complete.
        let (percent, remaining) = if total > 0 {
            (percentage(loaded, total), total - loaded)
        } else if loaded < used_mem {
            (percentage(loaded, used_mem), used_mem - loaded)
        } else {
            ("99.99".to_owned(), 1)
        };

        let started = self.started.secs();
        let elapsed = i128::from(now - started);
        let eta =
            if elapsed == 0 { 1 } else { elapsed * i128::from(remaining) / i128::from(loaded + 1) };

        format!(
            "loading_start_time:{started}\r\n\
             loading_total_bytes:{total}\r\n\
             loading_rdb_used_mem:{used_mem}\r\n\
             loading_loaded_bytes:{loaded}\r\n\
             loading_loaded_perc:{percent}\r\n\
             loading_eta_seconds:{eta}\r\n"
        )
    }

    /// Returns the file that is loaded at startup, or the keys that a full resync replaces.
    pub(crate) fn complete_keys(&self) -> &Keyspace {
        match self.purpose {
            LoadPurpose::Startup => &self.dump.keys,
            LoadPurpose::FullResync { .. } => &self.previous_keys,
        }
    }
}

/// Returns the artificial delay for processing `keys` keys at `delay` microseconds per key. A delay
/// of `-n` means one microsecond per `n` keys.
pub(crate) fn key_delay(keys: usize, delay: i64) -> Span {
    let keys = keys as u64;
    match u64::try_from(delay) {
        Ok(micros) => Span::micros(keys * micros),
        Err(_) => Span::micros(keys / delay.unsigned_abs()),
    }
}

impl Node {
    pub fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    /// Returns true if the node accepts bus connections. Connections are not accepted while the
    /// dataset is being loaded at startup (15.37).
    pub fn accepts_bus_links(&self) -> bool {
        self.loading.as_ref().is_none_or(|loading| !loading.is_startup())
    }

    /// Starts loading the dataset found on disk.
    pub(crate) fn load_at_startup(&mut self, ctx: &mut Ctx<'_>, dump: Arc<Dump>) {
        if dump.part_count() > 1 {
            // Clients can connect during the load.
            self.process.is_listening_early = true;
            ctx.out.effects.push(Effect::Listen);
        }
        let may_resume = !self.is_master() && !self.config.appendonly;
        if may_resume
            && FORGETS_STREAM_DATABASE.is_in(self.config.version.release())
            && dump.keys.total_len() > dump.keys.len()
        {
            ctx.out.known_differences.note(KnownDifference::ResumedDatabase);
        }
        report_task(ctx, DataTask::StartupLoad, TaskStage::Started, dump.ballast.load_time());
        self.begin_loading(ctx, dump, LoadSource::File, LoadPurpose::Startup);
    }

    /// Starts loading the master's dataset in place of the current keys (A.9). For a diskless load,
    /// `arrived` is the number of parts received so far. Pass `None` to load from a file.
    pub(crate) fn begin_resync_load(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        position: ReplicationPosition,
        dump: Arc<Dump>,
        arrived: Option<usize>,
    ) {
        let source = match arrived {
            Some(arrived) => LoadSource::Connection { arrived, is_lost: false, reading: false },
            None => LoadSource::File,
        };
        self.log_rdb_metadata(ctx, &dump.keys);
        self.begin_loading(ctx, dump, source, LoadPurpose::FullResync { link, position });

        // Clients only notice a load that takes more than one step.
        if self.is_loading()
            && self.config.swaps_datasets()
            && SERVES_DURING_SWAP.is_in(self.config.version.release())
        {
            ctx.out.known_differences.note(KnownDifference::ReadsDuringLoad);
        }
    }

    /// Sets the current keys aside and starts loading `dump` in their place.
    fn begin_loading(
        &mut self,
        ctx: &mut Ctx<'_>,
        dump: Arc<Dump>,
        source: LoadSource,
        purpose: LoadPurpose,
    ) {
        // The loaded keys replace the current keys, so only the difference in size needs to be
        // reserved.
        let growth = dump.keys.footprint().saturating_sub(self.keys.footprint());
        let is_alive = self.reserve_or_crash(ctx, growth);
        if !is_alive {
            return;
        }

        self.touch_watched_keys();
        let flush_time = self.flush_time_in_load();
        let mut previous_keys = std::mem::take(&mut self.keys);
        if let Some(interrupted) = self.loading.take() {
            // The partially loaded keys of an interrupted load are discarded.
            previous_keys = interrupted.previous_keys;
        }
        previous_keys.end_journal();

        self.loading = Some(Loading {
            dump,
            parts_loaded: 0,
            source,
            purpose,
            has_eof_mark: self.replication.upstream.has_eof_mark(),
            previous_keys,
            flush_time,
            started: ctx.now,
            last_keepalive: 0,
            deferred_events: Vec::new(),
        });
        self.load_next_part(ctx);
    }

    /// Loads the next part of the dataset, or waits for it to arrive.
    fn load_next_part(&mut self, ctx: &mut Ctx<'_>) {
        let Some(loading) = &mut self.loading else { return };

        if loading.flush_time > Span::ZERO {
            let step = loading.flush_time.min(FLUSH_STEP);
            loading.flush_time = Span(loading.flush_time.0 - step.0);
            ctx.out.effects.push(Effect::BlockOnLoad(step));
            return;
        }

        // A diskless load that has used up the received parts blocks on the socket.
        if let LoadSource::Connection { arrived, is_lost, reading } = &mut loading.source
            && *arrived <= loading.parts_loaded
        {
            if *is_lost {
                self.abort_loading(ctx);
                return;
            }
            *reading = true;
            if let LoadPurpose::FullResync { link, .. } = loading.purpose {
                let timeout = Span::secs(self.config.repl_timeout.unsigned_abs());
                ctx.out.effects.push(Effect::BlockOnRead(link, timeout));
            }
            return;
        }

        self.load_available_part(ctx);
    }

    /// Loads the next part, and blocks the process for the time that this takes.
    fn load_available_part(&mut self, ctx: &mut Ctx<'_>) {
        let Some(loading) = &mut self.loading else { return };
        let part = loading.parts_loaded;
        loading.parts_loaded += 1;

        let size = loading.dump.part_size(part);
        let mut duration = key_delay(size.keys, self.config.key_load_delay);
        // Keys are parsed as fast as they arrive, but ballast has its own speed.
        let ballast = loading.dump.ballast;
        if loading.source == LoadSource::File || !ballast.is_empty() {
            duration = duration + ballast.time_to_load(size.bytes);
        }

        if !loading.dump.is_last(part) {
            let first_key = loading.dump.part_start(part).keys;
            self.keys.load_part(&loading.dump.keys, first_key, size.keys);
            ctx.out.effects.push(Effect::BlockOnLoad(duration));
            return;
        }

        // The keys of the last part are not added here, because `finish_loading` installs them all.
        if duration < MIN_SCHEDULED_DURATION {
            self.finish_loading(ctx, Span::ZERO);
        } else {
            ctx.out.effects.push(Effect::Sleep(duration));
            self.finish_loading(ctx, duration);
        }
    }

    /// Resumes loading after pending events have been processed.
    pub(crate) fn load_step(&mut self, ctx: &mut Ctx<'_>) {
        self.process.cached_time = ctx.now.millis();
        self.send_loading_keepalive(ctx);
        self.load_next_part(ctx);
    }

    /// Treats a read timeout during a diskless load as a lost connection.
    pub(crate) fn read_timeout(&mut self, ctx: &mut Ctx<'_>) {
        let Some(loading) = &mut self.loading else { return };
        let LoadSource::Connection { reading, is_lost, .. } = &mut loading.source else { return };
        if *reading {
            *reading = false;
            *is_lost = true;
            self.load_next_part(ctx);
        }
    }

    fn send_loading_keepalive(&mut self, ctx: &mut Ctx<'_>) {
        let now = self.unix_now();
        let Some(loading) = &mut self.loading else { return };
        if let LoadPurpose::FullResync { link, .. } = loading.purpose
            && link != LinkId::ENDED
            && loading.last_keepalive != now
            && self.replication.upstream.link() == Some(link)
        {
            loading.last_keepalive = now;
            ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Newline));
        }
    }

    /// Handles a message that the master sends during a load. If the message is the next part of
    /// the dataset, it is consumed. Any other message is deferred.
    pub(crate) fn receive_while_loading(&mut self, ctx: &mut Ctx<'_>, message: ReplMessage) {
        let Some(loading) = &mut self.loading else { return };

        match (&mut loading.source, message) {
            (LoadSource::Connection { arrived, reading, .. }, ReplMessage::RdbChunk(_, part)) => {
                *arrived = part + 1;
                if *reading {
                    *reading = false;
                    self.load_next_part(ctx);
                }
            }
            (_, message) => loading.deferred_events.push(DeferredLinkEvent::Message(message)),
        }
    }

    pub(crate) fn is_loading_from(&self, link: LinkId) -> bool {
        self.loading.as_ref().is_some_and(|loading| loading.is_from_link(link))
    }

    /// Handles the loss of the connection to the master during a load.
    pub(crate) fn handle_loss_while_loading(
        &mut self,
        ctx: &mut Ctx<'_>,
        end: LinkEnd,
        loss: LinkLoss,
    ) {
        let Some(loading) = &mut self.loading else { return };
        loading.disconnect();
        loading
            .deferred_events
            .push(DeferredLinkEvent::Lost(LinkEnd { id: LinkId::ENDED, ..end }, loss));

        if let LoadSource::Connection { reading: reading @ true, .. } = &mut loading.source {
            *reading = false;
            self.load_next_part(ctx);
        }
    }

    /// Detaches a load from `link`, which this node is closing.
    pub(crate) fn stop_reading_from(&mut self, link: LinkId) {
        if let Some(loading) = self.loading.as_mut().filter(|loading| loading.is_from_link(link)) {
            loading.disconnect();
        }
    }

    /// Installs the loaded keys, and continues the startup or the full resync. `last_part_time` is
    /// the time to load the last part, which `ctx.now` does not include yet.
    fn finish_loading(&mut self, ctx: &mut Ctx<'_>, last_part_time: Span) {
        let Some(loading) = self.loading.take() else { return };

        self.load_imports(ctx, &loading.dump.keys.imports);
        if loading.is_startup() && self.config.appendonly {
            // An append-only file is loaded by replaying its commands.
            self.keys = loading.dump.keys.after_aof_replay();
        } else {
            self.keys = loading.dump.keys.after_load();
            if LOGS_LOADED_KEYS.is_in(self.config.version.release()) {
                let keys = self.keys.total_len();
                let expired = EXPIRED_COUNTS_TEXT.get(self.config.version.release());
                notice!(self, ctx, "Done loading RDB, keys loaded: {keys}, {expired}.");
            }
        }

        match loading.purpose {
            LoadPurpose::Startup => {
                let elapsed_micros = (ctx.now + last_part_time).micros_since(loading.started);
                let load_time = loading.dump.ballast.load_time();
                if self.keys.has_unspread_ballast() {
                    let slots = self.shard_slots();
                    self.keys.spread_ballast(self.keys.ballast, &slots);
                }
                report_task(ctx, DataTask::StartupLoad, TaskStage::Finished, load_time);
                self.finish_startup_load(ctx, &loading.dump, elapsed_micros);
            }
            LoadPurpose::FullResync { link, position } => {
                // Since Redis 7.0, `swapdb` always frees the old data in the background.
                let release = self.config.version.release();
                if self.config.swaps_datasets() && !SERVES_DURING_SWAP.is_in(release) {
                    self.block_for_resync_flush(ctx, loading.previous_keys.ballast);
                }
                self.report_resync(ctx, TaskStage::Finished);
                ctx.out.key_log.record_replacement(DropCause::FullResync, || loading.previous_keys);
                let has_same_master = self.replication.upstream.link() == Some(link);
                if has_same_master {
                    self.bus.adopt_master_open_slots(&loading.dump.open_slots);
                }

                let file = match loading.source {
                    LoadSource::File => Some(loading.dump.as_ref()),
                    LoadSource::Connection { .. } => None,
                };
                self.finish_full_resync(ctx, link, position, file, &loading.deferred_events);
                self.process_deferred(ctx, link, loading.deferred_events);
            }
        }
    }

    /// Aborts a diskless load whose connection was lost.
    fn abort_loading(&mut self, ctx: &mut Ctx<'_>) {
        let Some(loading) = self.loading.take() else { return };

        self.report_resync(ctx, TaskStage::Aborted);
        let offset = loading.progress().bytes;
        warning!(self, ctx, "Short read or OOM loading DB. Unrecoverable error, aborting now.");
        warning!(
            self,
            ctx,
            "Internal error in RDB reading offset {offset}, function at rdb.c:2626 -> Unexpected \
             EOF reading RDB file. Failure loading rdb format from socket, assuming connection \
             error, resuming operation."
        );
        let master = self.master_term().upper;
        warning!(self, ctx, "Failed trying to load the {master} synchronization DB from socket");

        // Reconnect, unless the node was reconfigured during the load.
        if let LoadPurpose::FullResync { link, .. } = loading.purpose
            && self.replication.upstream.link() == Some(link)
        {
            self.retry_upstream(ctx);
        }

        // Discard the partially loaded keys. Only `swapdb` brings the previous ones back.
        self.empty_databases();
        if self.config.swaps_datasets() {
            self.keys = loading.previous_keys;
        } else {
            ctx.out.key_log.record_replacement(DropCause::FailedResync, || loading.previous_keys);
        }
    }

    pub(crate) fn process_deferred(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        unread: Vec<DeferredLinkEvent>,
    ) {
        for event in unread {
            match event {
                DeferredLinkEvent::Message(message) => self.upstream_message(ctx, link, message),
                DeferredLinkEvent::Lost(end, loss) => self.upstream_lost(ctx, end, loss),
            }
        }
    }
}

impl Loading {
    /// Returns the dataset being loaded and the keys that it replaces.
    pub(crate) fn data(&self) -> (&Arc<Dump>, &Keyspace) {
        (&self.dump, &self.previous_keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::effect::Exit;
    use crate::lab::Lab;
    use crate::process::{Disk, Termination};
    use sim_core::Reply;
    use sim_store::keys::Value;

    /// Starts a node that has 10 MB of keys to load.
    fn starting(appendonly: bool) -> Lab {
        let mut found = Keyspace::default();
        for number in 0..1_000 {
            found.insert(format!("{{b}}{number}").as_bytes(), Value::String(vec![b'x'; 10_000]));
        }
        let mut config = Config::default();
        config.set("appendonly", if appendonly { "yes" } else { "no" }).unwrap();
        Lab::start(1, |_| Disk { keys: Some(found.clone()), ..Disk::default() }, config)
    }

    #[test]
    fn startup_load_rejects_commands_and_peers_15_37() {
        let mut lab = starting(false);
        assert!(lab.node(0).is_loading());
        assert!(!lab.node(0).accepts_bus_links());
        let refusal = Reply::Error("LOADING Redis is loading the dataset in memory".to_owned());
        assert_eq!(lab.ask(0, "CLUSTER INFO"), refusal);
        assert_eq!(lab.ask(0, "PING"), refusal);
        let info = lab.ask(0, "INFO persistence");
        let info = info.text().unwrap();
        for line in [
            "loading:1",
            "loading_total_bytes:10009988",
            "loading_loaded_bytes:2092163",
            "loading_loaded_perc:20.90",
            "loading_eta_seconds:1",
        ] {
            assert!(info.lines().any(|one| one == line), "{line} {info}");
        }
        lab.run(150);
        assert!(lab.node(0).accepts_bus_links());
        let loaded =
            |line: &crate::lab::LabLogLine| line.text.starts_with("DB loaded from disk: 0.10");
        assert!(lab.lines.iter().any(loaded));
        assert!(lab.logged(0, "Ready to accept connections"));
        assert_eq!(lab.node(0).keys.len(), 1_000);
        assert_eq!(lab.ask(0, "PING"), Reply::Status("PONG".to_owned()));
    }

    #[test]
    fn kill_during_load_keeps_files() {
        for appendonly in [false, true] {
            let mut lab = starting(appendonly);
            assert!(lab.node(0).is_loading());
            let keys = lab.nodes[0].take().unwrap().surviving_keys(Termination::Killed).unwrap();
            assert_eq!(keys.len(), 1_000);
        }
    }

    #[test]
    fn shutdown_during_load_saves_nothing_b_1() {
        let mut lab = starting(false);
        lab.input(0, crate::effect::Input::Terminate);
        assert!(lab.logged(0, "Received shutdown signal during loading, exiting now."));
        assert_eq!(lab.exits, [(0, Exit::Shutdown)]);
        let mut lab = starting(false);
        lab.replies.clear();
        let words = sim_core::args(["SHUTDOWN", "SAVE"]);
        lab.input(0, crate::effect::Input::Command(LinkId(1_001), words.into()));
        assert!(!lab.logged(0, "Saving the final RDB snapshot before exiting."));
        assert_eq!(lab.exits, [(0, Exit::Shutdown)]);
    }

    #[test]
    fn key_delay_handles_all_signs() {
        assert_eq!(key_delay(10, 50), Span::micros(500));
        assert_eq!(key_delay(10, -3), Span::micros(3));
        assert_eq!(key_delay(10, 0), Span::ZERO);
    }
}
