//! A Redis server process as a pure state machine: inputs in, effects out (see [`effect`]).
//!
//! *Architecture invariant:* a node never accesses a clock, a file, the network or another node.
//! Each input carries the node's wall-clock time, and every decision follows from the node's own
//! state and the packets it has received.
//!
//! The modules form layers, lowest first: [`config`], [`help`] and [`wire`], [`table`], [`effect`],
//! [`bus`], [`persistence`], [`clients`], [`replication`], `slot_migration`, [`process`]. The bus has
//! no access to [`Node`]: it returns decisions, which `process::bus_driver` applies. Data type
//! commands are in [`sim_store::commands`].
//!
//! Comments cite protocol rules by number (`§6.3`). `docs/internals/rules.md` lists them.

/// Logs a formatted line at the `notice` level.
macro_rules! notice {
    ($node:expr, $ctx:expr, $($text:tt)+) => {
        $node.log($ctx, sim_core::text::Level::Notice, format_args!($($text)+))
    };
}

/// Logs a formatted line at the `warning` level.
macro_rules! warning {
    ($node:expr, $ctx:expr, $($text:tt)+) => {
        $node.log($ctx, sim_core::text::Level::Warning, format_args!($($text)+))
    };
}

/// Logs a formatted line as a warning, or as a notice since Redis 7.2.
macro_rules! demoted_warning {
    ($node:expr, $ctx:expr, $($text:tt)+) => {
        $node.log($ctx, $node.demoted_level(), format_args!($($text)+))
    };
}

mod bus;
pub mod clients;
pub mod config;
pub mod config_file;
mod effect;
pub mod help;
#[cfg(test)]
mod lab;
mod logging;
mod persistence;
mod process;
mod replication;
mod slot_migration;
mod table;
mod wire;

pub use self::slot_migration::Milestone;
pub use crate::bus::manual_failover::ManualFailover;
pub use crate::bus::nodes_conf::NodesConfEntry;
pub use crate::bus::slots::SlotMap;
pub use crate::bus::{Bus, FormedCluster};
pub use crate::effect::admission::{
    Access, Admission, AskTarget, DownReason, PauseReason, SlotRoute, UnavailableCause,
};
pub use crate::effect::differences::ReachedDifferences;
pub use crate::effect::exit_reason::ExitReason;
pub use crate::effect::key_log::{DropCause, KeyEvent, KeyLog, KeyName, WriteOrigin};
pub use crate::effect::memory::{ByteSize, DEFAULT_MEMORY_BUDGET, MemoryExceeded, MemoryLedger};
pub use crate::effect::notice::{
    AdminCommand, ClusterSettings, Coverage, DataTask, ExceededLimit, FailEvidence,
    ManualFailoverKind, ManualFailoverStage, NodeRole, PfailReason, PromotionBasis, SwitchCause,
    SyncFailure, TaskStage, VoteDenial,
};
pub use crate::effect::prediction::{PredictedChange, PredictedWrite, PredictionRequests};
pub use crate::effect::{
    CallError, CallResult, Ctx, Effect, Exit, Input, KnownDifference, LinkEnd, LinkId, LinkLoss,
    Notice, Outbox, UnmodelledRequests,
};
pub use crate::persistence::append_only::WRITE_BACK_AGE;
pub use crate::persistence::write_load::{SlotWrites, WriteLoad, WriteRate};
pub use crate::process::dataset::DatasetState;
pub use crate::process::{Boot, Disk, HostProperties, Termination};
pub use crate::replication::Replication;
pub use crate::replication::downstream::Replica;
pub use crate::replication::history::ReplicationHistory;
pub use crate::replication::resync::ResyncKind;
pub use crate::replication::upstream::{HandshakeStep, MasterLinkState};
pub use crate::table::parked::{ClosedPort, Redial};
pub use crate::table::peer::Peer;
pub use crate::table::reports::FailReport;
pub use crate::table::scratch::GossipScratch;
pub use crate::table::{PeerIx, Table};
pub use crate::wire::capabilities::Capabilities;
pub use crate::wire::flags::Flags;
pub use crate::wire::migration::{KeyBatch, MigrationId, SlotMessage, SlotSignal};
pub use crate::wire::packet::{
    Body, COUNTERS, Epoch, GOSSIP_BYTES, HEADER_BYTES, MessageType, NACK_TYPE_NUMBER, NackReason,
    Packet, PacketPool,
};
pub use crate::wire::replication::{ReplMessage, StreamCommand, Write};
pub use crate::wire::section::{AnnouncedNames, Extensions, Gossip, GossipSection};

use std::mem::ManuallyDrop;

use crate::bus::view_notices::NoticeBatch;
use crate::clients::client::ClientRegistry;
use crate::clients::command;
use crate::clients::command::ShutdownState;
use crate::config::{Config, Mode};
use crate::persistence::loading::Loading;
use crate::process::server::ServerState;
use crate::process::{BootStage, ProcessInfo};
use crate::slot_migration::SlotMigrations;
use sim_core::text::Level;
use sim_core::{Millis, Rule, Span};
use sim_store::keys::Keyspace;

/// The interval between runs of `clusterCron` (§1.1).
const CLUSTER_CRON_PERIOD: Span = Span::millis(100);

/// The interval between runs of `replicationCron` (A.4).
const REPLICATION_CRON_PERIOD: Span = Span::secs(1);

/// A gap between cron runs longer than this is reported as a stall.
const STALL_THRESHOLD: Millis = Millis(300);

/// The interval at which key and client counts are logged, if `loglevel` allows it (§13.1).
const REPORT_PERIOD: Span = Span::secs(5);

/// A simulated `redis-server` process.
#[derive(Debug, Clone)]
pub struct Node {
    pub(crate) process: ProcessInfo,
    pub config: Config,
    /// Cluster bus state. It has no `myself` until `nodes.conf` has been read, and never on a
    /// standalone server, so other crates reach it only through [`cluster`](Node::cluster).
    pub(crate) bus: Bus,
    pub keys: Keyspace,
    pub(crate) clients: ClientRegistry,
    pub replication: Replication,
    /// Atomic slot migrations in which this node is the source or the target.
    pub(crate) slot_migration: SlotMigrations,
    /// Server-wide statistics, persistence state and the config file.
    pub(crate) server: ServerState,
    /// The dataset load in progress, if any.
    pub(crate) loading: Option<Loading>,
    /// This node's share of the simulation's memory budget.
    pub(crate) memory: process::memory::MemoryShare,
}

impl Node {
    /// Handles one input as one iteration of the event loop, including the `beforeSleep` work
    /// (§0.1, §0.4).
    pub fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        self.invalidate_idle_cron(&input);
        let first_new_effect = ctx.out.effects.len();
        let mut postpones_before_sleep = false;

        // The most common inputs own no heap data, so skip the destructor. It accounts for 1% of
        // the run time.
        let input = ManuallyDrop::new(input);
        match *input {
            // The event loop does not run yet during startup.
            Input::BootStep => return self.boot_step(ctx),
            Input::Packet(end, packet) => {
                self.receive(ctx, &end, packet);
                let has_more_input = ctx.out.has_pending_input;
                postpones_before_sleep =
                    has_more_input && self.can_postpone_before_sleep(packet.kind);
            }
            // `serverCron` does not run during a load or a busy script (15.37).
            Input::Tick if self.is_loading() || self.clients.scripts.is_busy() => {}
            Input::Tick => self.server_cron(ctx),
            Input::LinkLost(end, loss) => {
                self.with_bus(ctx, |bus, ctx| bus.link_lost(ctx, &end, loss))
            }
            _ => {
                self.count_input(ctx, &input);
                self.dispatch(ManuallyDrop::into_inner(input), ctx);
            }
        }

        if self.process.stage == BootStage::Ended {
            Node::discard_effects_after_exit(ctx);
        } else if postpones_before_sleep {
            // More input is pending in this iteration, so `beforeSleep` runs after that.
            ctx.out.before_sleep_pending = true;
        } else if !self.is_loading() {
            self.end_iteration(ctx);
        }

        self.count_output(ctx, first_new_effect);

        let has_view_observer = ctx.out.wants_views;
        if has_view_observer {
            let batch =
                if postpones_before_sleep { NoticeBatch::KeepOpen } else { NoticeBatch::End };
            self.publish_view(ctx, batch);
        } else if cfg!(debug_assertions) {
            // This may be an unobserved copy of an observed node. The admission state that it last
            // published is no longer updated, so the debug audit must not check it.
            self.clients.admission.is_stale = true;
        }
    }

    /// Returns true if more input may be read after a packet of this kind, before `beforeSleep`.
    #[inline(always)]
    fn can_postpone_before_sleep(&self, kind: MessageType) -> bool {
        // A pending config save must finish before any message is sent. The save can therefore be
        // postponed only if handling this packet produced no outgoing messages.
        let save_can_wait =
            kind == MessageType::Fail && self.config.version.has(Rule::StartFailoverOnFail);
        save_can_wait || !self.bus.needs_config_save()
    }

    /// Runs the `beforeSleep` work of every subsystem.
    #[inline(always)]
    fn end_iteration(&mut self, ctx: &mut Ctx<'_>) {
        self.before_sleep(ctx);
        self.slot_migration_step(ctx);
        command::before_sleep(self, ctx);
        self.flush_append_only_file(ctx);

        if self.config.appendonly && self.has_aof_waiter() {
            // The fsync may have ended a WAITAOF. Redis then runs its event loop again.
            command::before_sleep(self, ctx);
            self.flush_append_only_file(ctx);
        }
    }

    /// Notifies observers of changes in this node's view of the cluster.
    #[inline(always)]
    pub(crate) fn publish_view(&mut self, ctx: &mut Ctx<'_>, batch: NoticeBatch) {
        let master_link = self.replication.upstream.is_connected();
        if self.bus.is_view_published(ctx, master_link) {
            if self.clients.admission.is_stale {
                self.publish_admission(ctx);
            }
            return;
        }
        self.publish_admission(ctx);
        self.bus.publish_view(ctx, &self.config, master_link);
        if batch == NoticeBatch::End {
            self.bus.end_notice_batch(ctx);
        }
    }

    /// Handles the less frequent inputs.
    #[inline(always)]
    fn dispatch(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        match input {
            // `handle` does all of the work for these inputs.
            Input::BootStep
            | Input::Packet(..)
            | Input::Tick
            | Input::LinkLost(..)
            | Input::EndOfIteration => {}
            Input::LoadStep => self.load_step(ctx),
            Input::ReadTimeout => self.read_timeout(ctx),
            Input::LinkUp(end) => self.with_bus(ctx, |bus, ctx| bus.link_up(ctx, &end)),
            Input::Accepted(end) => self.with_bus(ctx, |bus, ctx| bus.link_accepted(ctx, &end)),

            // Slot migrations use replication links too, and see their inputs first.
            Input::ReplUp(_)
            | Input::ReplLost(..)
            | Input::ReplAccepted(_)
            | Input::ReplMessage(..)
            | Input::TransferDone(_)
            | Input::ChildExit(_) => {
                if let Some(input) = self.slot_migration_input(ctx, input) {
                    self.handle_replication(ctx, input);
                }
            }

            Input::ClientPort(client, port) => {
                self.clients.source_ports.insert(client, port);
            }
            Input::ClientAccepted(client) => self.client_accepted(ctx, client),
            Input::Command(client, args) => {
                self.process.cached_time = ctx.now.millis();
                self.clients.current = Some(client);
                let pending_before = self.bus.pending_meets();
                command::execute(self, client, &args, ctx);

                // If the command started a CLUSTER MEET, log it along with the requesting client.
                if self.bus.pending_meets() > pending_before {
                    let client = self.describe_current_client();
                    self.with_bus(ctx, |bus, ctx| bus.log_meet(ctx, pending_before, &client));
                }
            }
            Input::ClientClosed(client) => command::client_disconnected(self, client, ctx),
            Input::CallDone(result) => command::handle_call_result(self, result, ctx),
            Input::Terminate => self.handle_sigterm(ctx),
        }
    }

    /// Returns true if clients can connect.
    pub(crate) fn is_listening(&self) -> bool {
        self.process.stage == BootStage::Running
            || self.process.is_listening_early && self.is_loading()
    }

    /// Returns true if cluster mode is enabled.
    #[must_use]
    #[inline]
    pub fn in_cluster_mode(&self) -> bool {
        self.config.mode == Mode::Cluster
    }

    /// Returns this node's view of the cluster, which always contains `myself`. A standalone server
    /// has none, and neither has a starting node that has not read `nodes.conf` yet.
    #[must_use]
    #[inline]
    pub fn cluster(&self) -> Option<&Bus> {
        (!self.bus.table.is_empty()).then_some(&self.bus)
    }

    /// Like [`cluster`](Node::cluster), for tests that corrupt the view.
    pub fn cluster_mut(&mut self) -> Option<&mut Bus> {
        (!self.bus.table.is_empty()).then_some(&mut self.bus)
    }

    /// Returns true if this node is a master. A server without a view of a cluster is a master unless
    /// it replicates another server.
    pub fn is_master(&self) -> bool {
        self.cluster().map_or(self.replication.master.is_none(), Bus::is_master)
    }

    /// Returns the nominal interval between runs of `serverCron`. The actual interval also includes
    /// the time spent in the callback and the event loop (§0.1.3).
    #[must_use]
    #[inline]
    pub fn tick_period(&self) -> Span {
        Span::millis(1_000 / u64::from(self.config.hz.max(1)))
    }

    /// Runs the periodic tasks in the same order as `serverCron` (§0.1.4).
    fn server_cron(&mut self, ctx: &mut Ctx<'_>) {
        let took_fast_path = self.try_cluster_cron_only(ctx);
        if took_fast_path {
            return;
        }
        // A full run may change which commands the node admits.
        self.clients.admission.is_stale = true;

        let now = ctx.now.millis();
        let elapsed = now - self.process.cached_time;
        if elapsed > STALL_THRESHOLD {
            self.bus.note_stall(now);
            ctx.out.view_notice(|| Notice::Stalled(elapsed));
        }
        self.process.cached_time = now;

        if self.is_shutting_down() {
            let state = self.shutdown_cron(ctx);
            if state == ShutdownState::Done {
                return;
            }
        }

        if self.is_log_enabled(ctx, Level::Verbose) && self.run_with_period(REPORT_PERIOD) {
            self.log_stats(ctx);
        }
        command::cron(self, ctx);
        if self.run_with_period(REPLICATION_CRON_PERIOD) {
            self.feed_background_writes(ctx);
            self.replication_cron(ctx);
        } else if self.has_frequent_background_writes() {
            self.feed_background_writes(ctx);
            self.enforce_output_limits(ctx);
        }
        if self.in_cluster_mode() && self.run_with_period(CLUSTER_CRON_PERIOD) {
            self.with_bus(ctx, Bus::cluster_cron);
            self.slot_migration_cron(ctx);
        }

        self.process.cron_loops += 1;
        self.plan_idle_crons();
    }

    /// Logs the number of keys and connected clients.
    fn log_stats(&self, ctx: &mut Ctx<'_>) {
        /// The initial size of a Redis hash table, which doubles whenever it fills up.
        const INITIAL_HT_SIZE: usize = 4;

        let keys = self.keys.len();
        if keys > 0 {
            let expiring = self.keys.expiring_count();
            let slots = keys.next_power_of_two().max(INITIAL_HT_SIZE);
            let text = format_args!("DB 0: {keys} keys ({expiring} volatile) in {slots} slots HT.");
            self.log(ctx, Level::Verbose, text);
        }

        if !self.is_log_enabled(ctx, Level::Debug) {
            return;
        }
        let clients = self.connected_clients();
        let replicas = self.replication.replicas.len();
        let text = format_args!(
            "{clients} clients connected ({replicas} replicas), {} bytes in use",
            self.used_memory()
        );
        self.log(ctx, Level::Debug, text);
    }

    /// Returns true if a task with this period is due in the current cron run, like
    /// `run_with_period` (§0.1.4).
    fn run_with_period(&self, period: Span) -> bool {
        let tick = self.tick_period();
        period <= tick
            || self.process.cron_loops.is_multiple_of(period.as_millis() / tick.as_millis())
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::Input;
    use crate::lab::Lab;
    use crate::replication::upstream::MasterLinkState;

    #[test]
    fn cron_runs_save_then_replication_then_cluster_0_1_4() {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.run(4_000);
        lab.ask(3, "CLUSTER FAILOVER FORCE");
        let node = lab.node(3);
        node.server.storage.dirty = 1;
        node.server.storage.last_save = 0;
        node.replication.upstream = MasterLinkState::Waiting;
        node.process.cron_loops = node.process.cron_loops.next_multiple_of(10);
        lab.clear_records();
        lab.input(3, Input::Tick);
        let at = |start: &str| {
            let found = lab.lines.iter().position(|line| line.text.starts_with(start));
            found.unwrap_or_else(|| panic!("{start}: {:#?}", lab.lines))
        };
        let order = [
            at("1 changes in 3600 seconds. Saving..."),
            at("Connecting to MASTER"),
            at("Start of election delayed"),
        ];
        assert!(order.is_sorted(), "{order:?}");
    }
}
