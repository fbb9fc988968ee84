//! One Redis process as a pure state machine: inputs in, effects out (see [`effect`]).
//!
//! *Architecture invariant:* a node never reads a clock, a file or the network, and never sees
//! another node. It gets what its wall clock says with each input and decides from its own table and
//! from the packets it got.
//!
//! The modules are layers, lowest first: [`config`] and [`wire`], [`table`], [`effect`], [`bus`], [`persistence`],
//! [`clients`], [`replication`], `slot_migration`, [`process`]. The bus never sees [`Node`]: it returns decisions, which
//! `process::bus_driver` applies. Data-type commands are in [`sim_store::commands`].
//!
//! Rules are cited by their number (`§6.3`); `docs/rules.md` lists them.

/// Logs a formatted line at the `notice` level.
macro_rules! notice {
    ($node:expr, $ctx:expr, $($text:tt)+) => {
        $node.log($ctx, sim_store::text::log::Level::Notice, format_args!($($text)+))
    };
}

/// Logs a formatted line at the `warning` level.
macro_rules! warning {
    ($node:expr, $ctx:expr, $($text:tt)+) => {
        $node.log($ctx, sim_store::text::log::Level::Warning, format_args!($($text)+))
    };
}

pub mod bus;
pub mod clients;
pub mod config;
pub mod effect;
#[cfg(test)]
mod lab;
pub mod persistence;
pub mod process;
pub mod replication;
mod slot_migration;
pub mod table;
pub mod wire;

use std::mem::ManuallyDrop;

pub use self::slot_migration::Milestone;
use crate::bus::Bus;
use crate::clients::client::Clients;
use crate::clients::{command, info};
use crate::config::{Config, Mode};
use crate::effect::{Ctx, Effect, Input, Notice};
use crate::persistence::loading::Loading;
use crate::process::server::Server;
use crate::process::{BootStage, Process};
use crate::replication::Replication;
use crate::slot_migration::SlotMigrations;
use crate::wire::packet::MessageType;
use sim_store::keys::keyspace::Keyspace;
use sim_store::rules::Rule;
use sim_store::text::log::{Level, Role};
use sim_store::time::{Millis, Span};

/// How often the cluster cron runs (§1.1).
const CLUSTER_CRON_PERIOD: Span = Span::millis(100);

/// How often the replication cron runs (A.4).
const REPLICATION_CRON_PERIOD: Span = Span::secs(1);

/// A cron that is this late is worth a notice.
const STALL: Millis = Millis(300);

/// How often a process tells of its keys and clients, if `loglevel` asks for that (§13.1).
const REPORT_PERIOD: Span = Span::secs(5);

/// A Redis process.
#[derive(Debug, Clone)]
pub struct Node {
    /// The process itself: pid, boot stage, cached clocks, cron.
    pub(crate) process: Process,
    /// Its configuration as it is now.
    pub config: Config,
    /// Its side of the cluster bus. That of a plain server is empty, and nothing runs it: ask
    /// [`cluster`](Node::cluster) first.
    pub bus: Bus,
    /// Its keys.
    pub keys: Keyspace,
    /// Its clients.
    pub(crate) clients: Clients,
    /// The master that it replicates, and its own replicas.
    pub replication: Replication,
    /// The slots that it gets from another node, or gives away, with all their keys at once.
    pub(crate) slot_migration: SlotMigrations,
    /// What it knows of itself as a program: counters, files, the configuration file.
    pub(crate) server: Server,
    /// The data set that it is loading, if it is.
    pub(crate) loading: Option<Loading>,
    /// Its part of the memory budget.
    pub(crate) memory: process::memory::MemoryShare,
}

impl Node {
    /// Handles one input: one pass of the event loop, including the work that is done before the
    /// process sleeps again (§0.1, §0.4).
    pub fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        self.disturb(&input);
        let sent_before = ctx.out.effects.len();
        let mut reads_on = false;
        // The frequent inputs own nothing, and a call to their destructor would cost 1 % of a run.
        let input = ManuallyDrop::new(input);
        match *input {
            Input::BootStep => return self.boot_step(ctx),
            Input::Packet(end, packet) => {
                self.receive(ctx, &end, packet);
                // What is sent waits for what is saved, so a save cannot be put off, unless nothing was sent.
                let can_wait = packet.kind == MessageType::Fail
                    && self.config.version.has(Rule::FailureActsAtOnce);
                reads_on = ctx.out.reads_on && (can_wait || !self.bus.must_save());
            }
            // A process that loads runs no cron (15.37).
            Input::Tick if self.is_loading() || self.clients.scripts.are_busy() => {}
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
            Node::cut_off(ctx);
        } else if reads_on {
            ctx.out.owes_rest = true;
        } else if !self.is_loading() {
            self.before_sleep(ctx);
            self.slot_migration_step(ctx);
            command::before_sleep(self, ctx);
            self.flush_append_only_file(ctx);
        }
        self.count_output(ctx, sent_before);
        if !ctx.out.frames {
            effect::unframe::unframe(&mut ctx.out.effects);
        }
        if ctx.out.beliefs {
            self.tell_beliefs(ctx, !reads_on);
        }
    }

    /// Tells observers what has changed in what I know and believe, and that this is all, if it is.
    #[inline]
    pub(crate) fn tell_beliefs(&mut self, ctx: &mut Ctx<'_>, is_all: bool) {
        let master_link = self.replication.upstream.is_connected();
        if self.bus.has_told_all(ctx, &self.config, master_link) {
            return;
        }
        self.bus.tell_beliefs(ctx, &self.config, master_link);
        if is_all {
            self.bus.end_telling(ctx);
        }
    }

    /// Handles the less frequent inputs.
    #[inline(always)]
    fn dispatch(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        match input {
            Input::BootStep
            | Input::Packet(..)
            | Input::Tick
            | Input::LinkLost(..)
            | Input::PassEnds => {}
            Input::LoadStep => self.load_step(ctx),
            Input::ReadTimeout => self.read_timeout(ctx),
            Input::LinkUp(end) => self.with_bus(ctx, |bus, ctx| bus.link_up(ctx, &end)),
            Input::Accepted(end) => self.with_bus(ctx, |bus, ctx| bus.link_accepted(ctx, &end)),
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
            Input::ClientPort(client, port) => drop(self.clients.ports.insert(client, port)),
            Input::ClientAccepted(client) => self.client_accepted(ctx, client),
            Input::Command(client, args) => {
                self.process.cached_time = ctx.now.millis();
                self.clients.speaks = Some(client);
                let met = self.bus.pending_meetings();
                command::execute(self, client, &args, ctx);
                if self.bus.pending_meetings() > met {
                    let client = self.requester();
                    self.with_bus(ctx, |bus, ctx| bus.log_meeting(ctx, met, &client));
                }
            }
            Input::ClientGone(client) => command::client_gone(self, client, ctx),
            Input::CallDone(result) => command::call_done(self, result, ctx),
            Input::Terminate if self.is_loading() => self.give_up_loading(ctx),
            Input::Terminate => self.process.terminating = true,
        }
    }

    /// Whether this is a node of a cluster, and no plain server.
    #[inline]
    pub(crate) fn in_cluster_mode(&self) -> bool {
        self.config.mode == Mode::Cluster
    }

    /// Its view of the cluster; a plain server has none.
    #[must_use]
    pub fn cluster(&self) -> Option<&Bus> {
        self.in_cluster_mode().then_some(&self.bus)
    }

    /// Whether it is a master: by its place in the cluster, or because it has no master.
    pub fn is_master(&self) -> bool {
        self.cluster().map_or(self.replication.master.is_none(), Bus::is_master)
    }

    /// How often `serverCron` runs: this long after its last run, plus what the run and the event
    /// loop took (§0.1.3).
    #[must_use]
    #[inline]
    pub fn tick_period(&self) -> Span {
        Span::millis(1_000 / u64::from(self.config.hz.max(1)))
    }

    /// `serverCron` (§0.1.4).
    fn server_cron(&mut self, ctx: &mut Ctx<'_>) {
        if self.looks_only_after_peers(ctx) {
            return;
        }
        let stall = ctx.now.millis() - self.process.cached_time;
        if stall > STALL {
            self.bus.note_stall(ctx.now.millis());
            ctx.out.belief(|| Notice::Stalled(stall));
        }
        self.process.cached_time = ctx.now.millis();
        if self.process.terminating {
            command::shutdown(self, ctx);
            return;
        }
        if self.logs(ctx, Level::Verbose) && self.every(REPORT_PERIOD) {
            self.report(ctx);
        }
        command::cron(self, ctx);
        if self.every(REPLICATION_CRON_PERIOD) {
            self.replication_cron(ctx);
        }
        if self.in_cluster_mode() && self.every(CLUSTER_CRON_PERIOD) {
            self.with_bus(ctx, Bus::cluster_cron);
            self.slot_migration_cron(ctx);
        }
        self.process.cron_loops += 1;
        self.look_ahead();
    }

    /// Tells how many keys and clients there are.
    fn report(&self, ctx: &mut Ctx<'_>) {
        /// The smallest hash table. They double when they are full.
        const SMALLEST: usize = 4;
        let (keys, expiring) = (self.keys.len(), self.keys.expiring());
        if keys > 0 {
            let slots = keys.next_power_of_two().max(SMALLEST);
            let text = format_args!("DB 0: {keys} keys ({expiring} volatile) in {slots} slots HT.");
            self.log(ctx, Level::Verbose, text);
        }
        let (clients, replicas) = (self.connected_clients(), self.replication.replicas.len());
        let text = format_args!(
            "{clients} clients connected ({replicas} replicas), {} bytes in use",
            info::USED_MEMORY
        );
        self.log(ctx, Level::Debug, text);
    }

    /// Whether something that is done every so often is due in this cron (§0.1.4).
    fn every(&self, period: Span) -> bool {
        let tick = self.tick_period();
        period <= tick
            || self.process.cron_loops.is_multiple_of(period.as_millis() / tick.as_millis())
    }

    /// Whether the configuration lets a log line of this level through and the line is wanted. Ask first where
    /// already the preparation of a line costs something.
    #[inline]
    pub(crate) fn logs(&self, ctx: &Ctx<'_>, level: Level) -> bool {
        level >= self.config.loglevel && ctx.out.logs(level)
    }

    /// Writes a log line, if the configuration lets it through and it is wanted (§13.1).
    #[inline]
    pub(crate) fn log(&self, ctx: &mut Ctx<'_>, level: Level, text: std::fmt::Arguments<'_>) {
        if self.logs(ctx, level) {
            self.log_as(ctx, self.log_role(), level, text.to_string());
        }
    }

    /// Writes a line that begins with this letter, in the words of my release.
    pub(crate) fn log_as(&self, ctx: &mut Ctx<'_>, role: Role, level: Level, text: String) {
        let (level, text) = self.config.version.release().words(level, text);
        // The line may have a lower level in a later release.
        if self.logs(ctx, level) {
            ctx.out.effects.push(Effect::Log { level, role, text });
        }
    }

    /// The letter of my log lines: a node is a replica here if a master is configured for replication (§13.1).
    fn log_role(&self) -> Role {
        if self.replication.master.is_some() { Role::Replica } else { Role::Master }
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::Input;
    use crate::lab::Lab;
    use crate::replication::upstream::Upstream;

    #[test]
    fn a_cron_saves_then_replicates_then_looks_after_the_cluster_0_1_4() {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.run(4_000);
        lab.ask(3, "CLUSTER FAILOVER FORCE");
        let node = lab.node(3);
        node.server.storage.dirty = 1;
        node.server.storage.last_save = 0;
        node.replication.upstream = Upstream::Waiting;
        node.process.cron_loops = node.process.cron_loops.next_multiple_of(10);
        lab.forget_records();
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
