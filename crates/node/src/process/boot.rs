//! Process startup and its log lines (§13.3).
//!
//! Each stage does its work immediately and then waits for as long as the stage would take on a
//! real server. Startup takes a few milliseconds in total, mostly for the initial fsync of
//! `nodes.conf`.

use crate::Node;
use crate::bus::Bus;
use crate::bus::nodes_conf::{NodesConf, NodesConfError};
use crate::bus::view_notices::NoticeBatch;
use crate::clients::client::ClientRegistry;
use crate::config::Mode;
use crate::effect::exit_reason::{ExitReason, FatalError};
use crate::effect::{Ctx, Effect, Exit, LinkId, Notice};
use crate::persistence::storage::LUA_IS_A_MODULE;
use crate::process::server::ServerState;
use crate::process::{Boot, BootStage, ProcessInfo};
use crate::replication::Replication;
use crate::table::PeerIx;
use crate::wire::capabilities::Capabilities;
use crate::wire::section::AnnouncedNames;
use sim_core::text::{Level, Role};
use sim_core::{ByRelease, RngPurpose, RngStream, Rule, Since, Span};

const WARNS_OF_MISSING_AUTH: Since = Since::redis(8, 4);
const WARNS_OF_OPEN_BUS: Since = Since::redis(8, 10);
/// The role character in the first few log lines. Redis writes these lines before it has recorded
/// its own PID (§13.1).
const EARLY_LOG_ROLE: ByRelease<Role> =
    ByRelease(Role::Child, &[(Since::valkey(8, 1), Role::Master)]);

/// The highest client port that leaves room for the bus port (§1.2.3).
const MAX_PORT: u16 = 55_535;
/// The default `tcp-backlog` (§13.3).
const TCP_BACKLOG: u32 = 511;
/// The number of file descriptors that Redis reserves in addition to `maxclients` (§13.3).
const RESERVED_OPEN_FILES: u32 = 32;

const LISTENER_SUFFIX: ByRelease<&str> = ByRelease("", &[(Since::redis(7, 2), " tcp")]);

const OVERCOMMIT_PROBLEM_TEXT: ByRelease<&str> = ByRelease(
    "overcommit_memory is set to 0! Background save",
    &[(
        Since::redis(7, 0),
        "Memory overcommit must be enabled! Without it, a background save or replication",
    )],
);

const OPEN_BUS_WARNING: &str = "WARNING: the cluster bus port is not authenticated: 'tls-cluster' \
    is disabled and protected mode was waived with 'cluster-bus-port-protected-mode no'. Any host \
    able to reach the cluster bus port can speak the cluster protocol, so make sure the port is \
    reachable by trusted hosts only.";

const UNMET_BUS_PROTECTION: &str = "cluster-bus-port-protected-mode is enabled but tls-cluster is \
    disabled. Either set 'tls-cluster yes' or set 'cluster-bus-port-protected-mode no'";

/// The duration range of each startup stage, measured on real servers.
mod stage_durations {
    use sim_core::Span;

    pub(super) const READ_CONFIG_TIME: (Span, Span) = (Span::micros(50), Span::micros(700));
    pub(super) const SETUP_TIME: (Span, Span) = (Span::micros(1_000), Span::micros(2_000));
    pub(super) const READ_NODES_CONF_TIME: (Span, Span) = (Span::micros(100), Span::micros(2_000));
    pub(super) const OPEN_PORTS_TIME: (Span, Span) = (Span::micros(50), Span::micros(500));
    pub(super) const FIRST_SAVE_TIME: (Span, Span) = (Span::micros(500), Span::micros(6_000));
    pub(super) const LOAD_KEYS_TIME: (Span, Span) = (Span::micros(100), Span::micros(900));
}

/// An upper bound on the duration of an election that succeeds at the first attempt.
const MAX_ELECTION_TIME: Span = Span::secs(2);

/// An error that prevents a process from starting.
enum StartupError {
    /// A `bind` address does not belong to the host.
    Address,
    BusProtection,
    NodesConf(NodesConfError),
    Port,
}

impl Boot {
    /// Returns this process's random stream for `purpose`.
    pub(super) fn rng_for(&self, purpose: RngPurpose) -> RngStream {
        self.seed.stream(purpose, self.node_index, self.incarnation)
    }
}

impl Node {
    /// Replaces the random streams that affect protocol timing.
    pub fn reseed(&mut self, stream: &dyn Fn(RngPurpose) -> RngStream) {
        self.bus.reseed(stream(RngPurpose::Gossip), stream(RngPurpose::Election));
        self.process.loop_rng = stream(RngPurpose::EventLoop);
    }

    /// Puts a member of a pre-formed cluster into a steady state. `links` holds its connections to
    /// the other members.
    pub fn init_steady_state(&mut self, ctx: &mut Ctx<'_>, links: &[Option<LinkId>]) {
        /// Every periodic task runs at least once in this many cron runs.
        const CRON_CYCLE: u32 = 100;
        /// The cron rate at the default `hz`.
        const CRONS_PER_SECOND: u32 = 10;
        // Processes start at different times, so their crons are out of phase.
        let loops = self.process.loop_rng.below(CRON_CYCLE);
        self.process.cron_loops = loops.into();
        self.replication.cron_loops = (loops / CRONS_PER_SECOND).into();
        self.replication.last_feed_time = ctx.now.secs() - self.replication.cron_loops;
        self.with_bus(ctx, |bus, ctx| bus.init_steady_state(ctx, links, loops.into()));
    }

    /// Records the connection that another member of a settled cluster has opened to this node.
    pub fn init_inbound_link(&mut self, peer: PeerIx, link: LinkId) {
        self.bus.init_inbound_link(peer, link);
    }

    /// Returns the capabilities that this node announces on the bus.
    #[must_use]
    pub fn capabilities(&self) -> Capabilities {
        self.bus.capabilities()
    }

    /// Records the capabilities that another member of a settled cluster has announced.
    pub fn init_peer_capabilities(&mut self, peer: PeerIx, announced: Capabilities) {
        self.bus.learn_capabilities(peer, announced);
    }

    /// Returns the number of fsyncs in a synced save of nodes.conf.
    #[must_use]
    pub fn fsyncs_per_config_save(&self) -> u64 {
        /// These releases sync a temporary file, rename it, and then sync the directory.
        const SYNCS_DIRECTORY: Since = Since::redis(7, 2);
        if SYNCS_DIRECTORY.is_in(self.config.version.release()) { 2 } else { 1 }
    }

    /// Starts a process, writes its first log lines and schedules the first
    /// [`BootStep`](crate::effect::Input::BootStep). The node accepts no connections until it emits
    /// [`Listen`](Effect::Listen).
    #[must_use]
    pub fn start(mut boot: Boot, ctx: &mut Ctx<'_>) -> Node {
        let bus = Bus::new(
            boot.config.rules(),
            boot.rng_for(RngPurpose::TableOrder).next_u64(),
            boot.rng_for(RngPurpose::Gossip),
            boot.rng_for(RngPurpose::Identity),
            boot.rng_for(RngPurpose::Election),
        );
        let mut replication = Replication::new(boot.rng_for(RngPurpose::Replication));
        replication.last_feed_time = ctx.now.secs();
        let server = ServerState::new(&boot);
        let process = ProcessInfo::new(&mut boot, ctx.now.millis());
        let clients = ClientRegistry::for_config(&boot.config);

        let mut node = Node {
            process,
            config: boot.config,
            bus,
            keys: Default::default(),
            clients,
            replication,
            slot_migration: Default::default(),
            server,
            loading: None,
            memory: super::memory::MemoryShare::default(),
        };

        if !node.config.has_unmet_bus_protection() {
            node.log_banner(ctx);
        }
        node.enter_boot_stage(ctx, BootStage::ReadingConfig, stage_durations::READ_CONFIG_TIME);
        node
    }

    /// Returns true if the warnings and the port are logged earlier during startup.
    fn has_newer_startup_log(&self) -> bool {
        Since::redis(7, 2).is_in(self.config.version.release())
    }

    fn log_banner(&self, ctx: &mut Ctx<'_>) {
        if self.has_newer_startup_log() {
            self.log_early_warnings(ctx);
        }

        let version = self.config.version;
        let pid = self.process.pid;
        let product = version.product();
        let level = self.demoted_level();
        let build = format_args!(
            "{product} version={version}, bits=64, commit=00000000, modified=0, pid={pid}, just started"
        );
        self.log_early(
            ctx,
            level,
            format_args!("oO0OoO0OoO0Oo {product} is starting oO0OoO0OoO0Oo"),
        );
        self.log_early(ctx, level, build);
    }

    /// Runs the next startup stage.
    pub(crate) fn boot_step(&mut self, ctx: &mut Ctx<'_>) {
        match self.process.stage {
            BootStage::ReadingConfig if self.config.has_unmet_bus_protection() => {
                self.abort_startup(ctx, &StartupError::BusProtection);
            }
            BootStage::ReadingConfig => {
                self.log_early(ctx, self.demoted_level(), format_args!("Configuration loaded"));
                self.enter_boot_stage(ctx, BootStage::SettingUp, stage_durations::SETUP_TIME);
            }
            BootStage::SettingUp => self.run_setup_stage(ctx),
            BootStage::ReadingNodesConf => match self.read_nodes_conf(ctx) {
                Ok(duration) => self.enter_boot_stage(ctx, BootStage::OpeningPorts, duration),
                Err(error) => self.abort_startup(ctx, &error),
            },
            BootStage::OpeningPorts => {
                self.log_opening_ports(ctx);
                self.enter_boot_stage(ctx, BootStage::LoadingKeys, stage_durations::LOAD_KEYS_TIME);
            }
            BootStage::LoadingKeys => self.load_dataset(ctx),
            BootStage::Running | BootStage::Ended => {}
        }
    }

    fn run_setup_stage(&mut self, ctx: &mut Ctx<'_>) {
        self.set_up(ctx);
        if !self.can_listen(ctx) {
            self.abort_startup(ctx, &StartupError::Address);
            return;
        }
        if self.has_newer_startup_log() {
            self.log_port(ctx);
        }

        match self.config.mode {
            Mode::Cluster => {
                self.enter_boot_stage(
                    ctx,
                    BootStage::ReadingNodesConf,
                    stage_durations::READ_NODES_CONF_TIME,
                );
            }
            Mode::Standalone => {
                self.enter_boot_stage(
                    ctx,
                    BootStage::OpeningPorts,
                    stage_durations::OPEN_PORTS_TIME,
                );
            }
        }
    }

    /// Starts serving clients once the dataset has been loaded.
    pub(crate) fn start_serving(&mut self, ctx: &mut Ctx<'_>) {
        if self.in_cluster_mode() {
            // A replica keeps its imports, because a partial resync delivers their outcome.
            if self.bus.is_master() {
                self.fail_imports(ctx, "Process restarted");
            }
            self.verify_keys(ctx);
        }

        let listener = LISTENER_SUFFIX.get(self.config.version.release());
        notice!(self, ctx, "Ready to accept connections{listener}");
        if WARNS_OF_MISSING_AUTH.is_in(self.config.version.release())
            && self.config.get("protected-mode").as_deref() == Some("yes")
        {
            warning!(
                self,
                ctx,
                "WARNING: Redis does not require authentication. Redis will accept connections from any \
                 local client."
            );
        }

        debug_assert_ne!(self.process.stage, BootStage::Ended, "the process has already ended");
        self.process.stage = BootStage::Running;
        // After a long load, the ports are already open.
        if !self.process.is_listening_early {
            ctx.out.effects.push(Effect::Listen);
        }
        ctx.out.notice(Notice::Serving);
    }

    fn enter_boot_stage(&mut self, ctx: &mut Ctx<'_>, stage: BootStage, (low, high): (Span, Span)) {
        debug_assert!(stage as u8 >= self.process.stage as u8, "startup must not go backwards");
        self.process.stage = stage;
        let pause = self.process.loop_rng.span(low, high);
        ctx.out.effects.push(Effect::ScheduleBootStep(pause));
    }

    fn log_early(&self, ctx: &mut Ctx<'_>, level: Level, text: std::fmt::Arguments<'_>) {
        let role = EARLY_LOG_ROLE.get(self.config.version.release());
        self.log_as(ctx, role, level, text);
    }

    fn log_overcommit_warning(&self, ctx: &mut Ctx<'_>, role: Role) {
        let problem = OVERCOMMIT_PROBLEM_TEXT.get(self.config.version.release());
        let text = format_args!(
            "WARNING {problem} may fail under low memory condition. To fix this issue add \
             'vm.overcommit_memory = 1' to /etc/sysctl.conf and then reboot or run the command \
             'sysctl vm.overcommit_memory=1' for this to take effect."
        );
        self.log_as(ctx, role, Level::Warning, text);
    }

    /// Logs the configuration and host warnings. Since Redis 7.2, these appear at the top of the
    /// log.
    fn log_early_warnings(&self, ctx: &mut Ctx<'_>) {
        let release = self.config.version.release();
        if self.config.forbids_select() {
            let text =
                "WARNING: Changing databases number from 16 to 1 since we are in cluster mode";
            self.log_early(ctx, Level::Warning, format_args!("{text}"));
        }
        if self.in_cluster_mode() && WARNS_OF_OPEN_BUS.is_in(release) {
            self.log_early(ctx, Level::Warning, format_args!("{OPEN_BUS_WARNING}"));
        }
        if self.process.host.overcommit_warning {
            self.log_overcommit_warning(ctx, EARLY_LOG_ROLE.get(release));
        }
    }

    fn set_up(&mut self, ctx: &mut Ctx<'_>) {
        self.raise_open_files(ctx);
        notice!(self, ctx, "monotonic clock: POSIX clock_gettime");
    }

    /// Raises the open file limit if it is too low for `maxclients` (§13.3).
    pub(crate) fn raise_open_files(&mut self, ctx: &mut Ctx<'_>) {
        let wanted = self.config.maxclients.saturating_add(RESERVED_OPEN_FILES);
        let Some(limit) = self.process.host.open_files.filter(|&limit| limit < wanted) else {
            return;
        };
        notice!(
            self,
            ctx,
            "Increased maximum number of open files to {wanted} (it was originally set to {limit})."
        );
        self.process.host.open_files = Some(wanted);
    }

    /// Loads or creates the cluster configuration (§12.3). Returns the minimum and maximum duration
    /// of the next stage.
    fn read_nodes_conf(&mut self, ctx: &mut Ctx<'_>) -> Result<(Span, Span), StartupError> {
        let now = ctx.now.millis();
        let preassigned_id = self.process.preassigned_id;
        let nodes_conf = self.process.disk.nodes_conf.take().filter(|text| !text.is_empty());
        let preformed_cluster = self.process.disk.formed.take();

        let next_stage_duration = if let Some(text) = nodes_conf {
            let conf = NodesConf::parse(&text).map_err(StartupError::NodesConf)?;
            self.bus.check_auxiliary_fields(&text).map_err(StartupError::NodesConf)?;
            self.bus.load(ctx.ids, &conf, now).map_err(StartupError::NodesConf)?;
            self.bus.load_names(ctx.ids, AnnouncedNames::parse_nodes_conf(&text));
            self.with_bus(ctx, |bus, ctx| bus.log_loaded(ctx, &conf.unknown_vars));
            self.rejoin_cluster(ctx)
        } else if let Some(cluster) = preformed_cluster {
            self.bus
                .join_formed(ctx.ids, &cluster, preassigned_id, now)
                .map_err(StartupError::NodesConf)?;
            self.bus.load_names(ctx.ids, cluster.announced_names().to_vec());
            self.with_bus(ctx, |bus, ctx| bus.log_loaded(ctx, &[]));
            self.rejoin_cluster(ctx)
        } else {
            self.with_bus(ctx, |bus, ctx| bus.init_new_node(ctx, preassigned_id));
            stage_durations::FIRST_SAVE_TIME
        };

        if self.config.port > MAX_PORT {
            return Err(StartupError::Port);
        }

        let has_view_observer = ctx.out.wants_views;
        if has_view_observer {
            self.publish_view(ctx, NoticeBatch::End);
        } else {
            self.bus.announce_all(ctx);
        }
        self.with_bus(ctx, Bus::apply_configured_ports);
        Ok(next_stage_duration)
    }

    /// Finishes loading an existing cluster configuration, and returns the delay before the ports
    /// are opened. With `failover-on-master-restart`, a restarted master waits long enough for one
    /// of its replicas to take over.
    fn rejoin_cluster(&mut self, ctx: &mut Ctx<'_>) -> (Span, Span) {
        if self.config.version.has(Rule::FsyncOnSetslot) {
            // The previous process may have died before it synced the file.
            self.bus.save_and_sync_config(ctx);
        }

        let defers_to_replica = self.bus.rules.version.has(Rule::FailoverOnMasterRestart)
            && self.process.is_restarted
            && self.bus.owns_slots(self.bus.myself)
            && self.may_have_replica();
        if !defers_to_replica {
            return stage_durations::OPEN_PORTS_TIME;
        }

        // Allow extra time in case the replica is itself partitioned for a while.
        let node_timeout = Span::millis(self.config.node_timeout.0.unsigned_abs());
        let pause = node_timeout.times(6) + MAX_ELECTION_TIME;
        (pause, pause)
    }

    fn may_have_replica(&self) -> bool {
        let bus = &self.bus;
        if !bus.table.replicas(bus.myself).is_empty() {
            return true;
        }

        // A newly promoted master may still see its old master as a master without slots, rather
        // than as its replica.
        bus.table.order().iter().any(|&peer| {
            peer != bus.myself && bus.table.flags(peer).is_master() && !bus.owns_slots(peer)
        })
    }

    /// Reconciles slot ownership with the keys that were loaded from disk (§12.4).
    pub(crate) fn verify_keys(&mut self, ctx: &mut Ctx<'_>) {
        if self.bus.is_master() {
            let with_keys = self.keys.occupied_slots();
            for slot in self.with_bus(ctx, |bus, ctx| bus.verify_slots(ctx, &with_keys)) {
                self.delete_lost_keys(ctx, slot);
            }
        }
    }

    fn abort_startup(&mut self, ctx: &mut Ctx<'_>, fatal: &StartupError) {
        let error = match fatal {
            // `can_listen` has already logged the error.
            StartupError::Address => FatalError::Address,
            // A real server prints this to stderr, before it opens its log.
            StartupError::BusProtection => {
                let title =
                    format_args!("*** FATAL CONFIG FILE ERROR (Redis {}) ***", self.config.version);
                self.log_early(ctx, Level::Warning, title);
                self.log_early(ctx, Level::Warning, format_args!("{UNMET_BUS_PROTECTION}"));
                FatalError::BusProtection
            }
            StartupError::Port => {
                warning!(
                    self,
                    ctx,
                    "Redis port number too high. Cluster communication port is 10,000 port numbers \
                     higher than your Redis port. Your Redis port number must be 55535 or less."
                );
                FatalError::Port
            }
            StartupError::NodesConf(error @ NodesConfError::Corrupted) => {
                warning!(self, ctx, "{error}");
                FatalError::CorruptNodesConf(error.to_string())
            }
            StartupError::NodesConf(NodesConfError::Crash(fault)) => {
                return self.crash(ctx, fault.clone());
            }
        };
        self.exit_at_startup(ctx, error);
    }

    /// Returns the fatal error or crash that ends the process, or `None` for a normal shutdown.
    #[must_use]
    pub fn exit_reason(&self) -> Option<ExitReason> {
        let error = self.process.fatal_error.as_deref()?.clone();
        Some(ExitReason { version: self.config.version, error })
    }

    /// Exits with an error status before the node has served any client.
    pub(crate) fn exit_at_startup(&mut self, ctx: &mut Ctx<'_>, error: FatalError) {
        self.process.stage = BootStage::Ended;
        self.process.fatal_error = Some(Box::new(error));
        ctx.out.effects.push(Effect::Exit(Exit::Fatal));
    }

    /// Logs the mode and port. Since Redis 7.2, this happens before `nodes.conf` is read.
    fn log_port(&self, ctx: &mut Ctx<'_>) {
        let mode = self.config.mode.as_str();
        let port = self.config.port;
        notice!(self, ctx, "Running mode={mode}, port={port}.");
    }

    /// Writes the log lines of the stage in which the ports are opened.
    fn log_opening_ports(&mut self, ctx: &mut Ctx<'_>) {
        if !self.has_newer_startup_log() {
            self.log_port(ctx);
        }

        let somaxconn = self.process.host.somaxconn;
        if somaxconn < TCP_BACKLOG {
            warning!(
                self,
                ctx,
                "WARNING: The TCP backlog setting of {TCP_BACKLOG} cannot be enforced because \
                 /proc/sys/net/core/somaxconn is set to the lower value of {somaxconn}."
            );
        }

        if LUA_IS_A_MODULE.is_in(self.config.version.release()) {
            notice!(self, ctx, "Static Module 'lua' successfully loaded");
        }
        demoted_warning!(self, ctx, "Server initialized");
        if self.process.host.overcommit_warning && !self.has_newer_startup_log() {
            self.log_overcommit_warning(ctx, self.log_role());
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, Mode};
    use crate::effect::{Exit, Notice};
    use crate::lab::{Lab, id};
    use crate::process::{BootStage, Disk};
    use crate::wire::flags::Flags;
    use crate::wire::packet::MessageType;
    use sim_core::text::{Level, Role};

    const OVERCOMMIT_WARNING: &str = "WARNING overcommit_memory is set to 0! Background save may fail \
        under low memory condition. To fix this issue add 'vm.overcommit_memory = 1' to \
        /etc/sysctl.conf and then reboot or run the command 'sysctl vm.overcommit_memory=1' for this \
        to take effect.";

    fn texts(lab: &Lab) -> Vec<String> {
        let notable = lab.lines.iter().filter(|line| line.level >= Level::Notice);
        notable.map(|line| line.text.clone()).collect()
    }

    fn with_nodes_conf(text: &str) -> Lab {
        let disk = |_| Disk { nodes_conf: Some(text.into()), ..Disk::default() };
        Lab::start(1, disk, Config::default())
    }

    #[test]
    fn startup_log_matches_redis_13_3() {
        let lab = Lab::alone(1);
        let identity_line = format!("No cluster configuration found, I'm {}", id(0));
        assert_eq!(
            texts(&lab),
            [
                "oO0OoO0OoO0Oo Redis is starting oO0OoO0OoO0Oo",
                "Redis version=6.2.3, bits=64, commit=00000000, modified=0, pid=1000, just started",
                "Configuration loaded",
                "monotonic clock: POSIX clock_gettime",
                identity_line.as_str(),
                "Running mode=cluster, port=7000.",
                "Server initialized",
                OVERCOMMIT_WARNING,
                "Ready to accept connections",
            ]
        );
        let roles: Vec<Role> = lab.lines.iter().map(|line| line.role).collect();
        assert!(roles[..3].iter().all(|role| *role == Role::Child));
        assert!(roles[3..].iter().all(|role| *role == Role::Master));
    }

    #[test]
    fn standalone_startup_has_no_nodes_conf_13_3() {
        let config = Config { mode: Mode::Standalone, ..Config::default() };
        let mut lab = Lab::start(1, |_| Disk::default(), config);
        assert_eq!(
            texts(&lab)[2..],
            [
                "Configuration loaded",
                "monotonic clock: POSIX clock_gettime",
                "Running mode=standalone, port=7000.",
                "Server initialized",
                OVERCOMMIT_WARNING,
                "Ready to accept connections",
            ]
        );
        lab.run(5_000);
        assert!(lab.saves.is_empty() && lab.node(0).cluster().is_none());
        assert_eq!(
            lab.notices,
            [(0, Notice::Serving)],
            "a standalone server has no node ID or cluster state"
        );
    }

    #[test]
    fn standalone_server_may_use_high_port_1_2_3() {
        let config = Config { mode: Mode::Standalone, ..Config::default() };
        let mut lab = Lab::start(1, |_| Disk::default(), config.clone());
        lab.kill(0);
        lab.reconfigure(0, Config { port: 60_000, ..config });
        lab.boot(0);
        assert!(lab.exits.is_empty() && lab.logged(0, "Running mode=standalone, port=60000."));
    }

    #[test]
    fn low_host_limits_are_logged_13_3() {
        let mut lab = Lab::alone(1);
        lab.lines.clear();
        lab.act(0, |node, ctx| {
            node.process.host.open_files = Some(1_024);
            node.process.host.somaxconn = 128;
            node.set_up(ctx);
            node.log_opening_ports(ctx);
        });
        assert!(lab.logged(
            0,
            "Increased maximum number of open files to 10032 (it was originally set to 1024)."
        ));
        assert!(lab.logged(
            0,
            "WARNING: The TCP backlog setting of 511 cannot be enforced because \
             /proc/sys/net/core/somaxconn is set to the lower value of 128."
        ));
    }

    #[test]
    fn the_first_nodes_conf_has_no_ports_yet_12_1() {
        let lab = Lab::alone(1);
        let expected = format!(
            "{} :0@0 myself,master - 0 0 0 connected\nvars currentEpoch 0 lastVoteEpoch 0\n",
            id(0)
        );
        assert_eq!(lab.saved[0].as_deref(), Some(expected.as_str()));
        assert_eq!(lab.saves, [(0, true)]);
    }

    #[test]
    fn configured_ports_override_nodes_conf_12_3_11() {
        let mut lab = with_nodes_conf(&format!(
            "{} 10.9.9.9:1234@5678 myself,master - 0 0 0 connected\n",
            id(0)
        ));
        let me = lab.peer(0, 0);
        let line = lab.nodes[0].as_ref().unwrap().bus.node_line(&lab.ids, me);
        assert!(line.contains(" 10.9.9.9:7000@17000 "), "{line}");
        assert!(lab.logged(0, &format!("Node configuration loaded, I'm {}", id(0))));
        assert!(lab.saves.is_empty());
    }

    #[test]
    fn a_corrupted_nodes_conf_is_fatal_12_3_9() {
        for text in ["nonsense\n", "vars currentEpoch 0 lastVoteEpoch 0\n", "vars currentEpoch\n"] {
            let mut lab = with_nodes_conf(text);
            assert!(lab.logged(0, "Unrecoverable error: corrupted cluster config file."), "{text}");
            assert_eq!(lab.exits, [(0, Exit::Fatal)]);
            assert_eq!(lab.node(0).process.stage, BootStage::Ended);
        }
    }

    #[test]
    fn an_unknown_flag_makes_the_server_panic_12_3_4() {
        let text = format!("{} :0@0 myself,mistress - 0 0 0 connected\n", id(0));
        let lab = with_nodes_conf(&text);
        assert_eq!(lab.exits, [(0, Exit::Crash)]);
        assert!(lab.logged(
            0,
            "Guru Meditation: Unknown flag in redis cluster config file #cluster.c:223"
        ));
    }

    #[test]
    fn an_unknown_variable_is_skipped_12_3_2() {
        let text = format!("{} :0@0 myself,master - 0 0 0 connected\nvars color 7\n", id(0));
        let lab = with_nodes_conf(&text);
        assert!(lab.logged(0, "Skipping unknown cluster config variable 'color'"));
        assert!(lab.exits.is_empty());
    }

    #[test]
    fn an_empty_nodes_conf_is_like_none_12_3_1() {
        let lab = with_nodes_conf("");
        assert!(lab.logged(0, &format!("No cluster configuration found, I'm {}", id(0))));
    }

    #[test]
    fn a_port_without_room_for_the_bus_port_is_fatal_1_2_3() {
        let mut lab = Lab::alone(1);
        let mut config = lab.node(0).config.clone();
        config.port = 55_536;
        lab.kill(0);
        lab.reconfigure(0, config);
        lab.boot(0);
        assert_eq!(lab.exits, [(0, Exit::Fatal)]);
    }

    #[test]
    fn restart_loses_unpersisted_state_b_5() {
        let mut lab = Lab::formed(4, 1, 15_000);
        lab.run(3_000);
        lab.ask(0, &format!("CLUSTER FORGET {}", id(3)));
        let (peer, replica) = (lab.peer(0, 1), lab.peer(0, 4));
        let node = lab.node(0);
        assert!(node.bus.messages_sent[0] > 0 && node.bus.blacklist.len() == 1);
        node.bus.table.peer_mut(replica).repl_offset = 77;
        node.bus.table.history_mut(peer).voted_time = sim_core::Millis(1);
        let mut ping = lab.message(2, MessageType::Ping);
        ping.gossip.push(lab.gossip(1, Flags::MASTER | Flags::PFAIL));
        lab.deliver(0, 2, &ping);
        assert_eq!(lab.node(0).bus.table.fail_reports(peer).len(), 1);
        lab.act(0, |node, ctx| {
            node.bus.start_handshake(ctx, crate::lab::endpoint(9));
            node.bus.save_and_sync_config(ctx);
        });
        let before = lab.node(0).bus.table.order().len();
        lab.kill(0);
        lab.boot(0);
        let (peer, replica) = (lab.peer(0, 1), lab.peer(0, 4));
        let bus = &lab.node(0).bus;
        assert_eq!((bus.messages_sent, bus.messages_received), ([0; 12], [0; 12]));
        assert!(bus.blacklist.is_empty());
        assert_eq!(bus.table.order().len(), before - 1, "the handshake node should be gone");
        assert!(bus.table.fail_reports(peer).is_empty());
        assert!(bus.table.history(peer).voted_time.is_never());
        assert_eq!(bus.table.peer(replica).repl_offset, 0);
    }
}
