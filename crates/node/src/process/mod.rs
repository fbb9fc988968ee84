//! The lifecycle of a server process: startup, listening, cached clocks and crashes.

mod audit;
mod boot;
mod bus_driver;
mod crash;
pub(crate) mod dataset;
mod idle_cron;
mod listen;
pub(crate) mod memory;
mod parked_peers;
mod refused_links;
pub(crate) mod server;
mod shutdown;

use std::net::IpAddr;
use std::sync::Arc;

use crate::bus::FormedCluster;
use crate::config::Config;
use crate::effect::exit_reason::FatalError;
use crate::persistence::write_load::WriteLoad;
use crate::process::idle_cron::IdleCron;
use sim_core::text::FileText;
use sim_core::{Millis, NodeId, RngPurpose, RngStream, Seed, Span};
use sim_store::keys::Keyspace;

pub use crate::effect::end::Termination;

/// The parameters with which a process is started.
#[derive(Debug, Clone)]
pub struct Boot {
    pub config: Config,
    /// The IP address of the process's host.
    pub ip: IpAddr,
    pub pid: u32,
    /// The node ID to use if there is no `nodes.conf`, or `None` to generate a random ID. In a
    /// pre-formed cluster, the ID determines which member this node is.
    pub id: Option<NodeId>,
    pub seed: Seed,
    /// The node index, from which the node's random streams are derived.
    pub node_index: u64,
    /// The number of times this node has been started before.
    pub incarnation: u64,
    pub disk: Disk,
    pub host: HostProperties,
}

/// The files that a process finds when it starts.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    /// The contents of `nodes.conf`, if it exists.
    pub nodes_conf: Option<FileText>,
    /// The pre-formed cluster to join if there is no `nodes.conf`. All members share one instance.
    pub formed: Option<Arc<FormedCluster>>,
    /// The keys in the RDB or append-only file, whichever `appendonly` selects, if it exists.
    pub keys: Option<Keyspace>,
    /// The keys in the other of the two files, if it exists.
    pub unused_file_keys: Option<Keyspace>,
    /// True if the disk acknowledges an fsync without persisting the data.
    pub ignores_syncs: bool,
}

/// The environment of a server. Most of it only shows up in the startup log (§13.3).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostProperties {
    /// The open file limit. Only set if the server has to raise it at startup.
    pub open_files: Option<u32>,
    /// The value of `/proc/sys/net/core/somaxconn`.
    pub somaxconn: u32,
    /// The lowest PID. PIDs are chosen at random from `first_pid..first_pid + 30_000`.
    pub first_pid: u32,
    /// True if `vm.overcommit_memory` is 0, which makes Redis log a warning.
    pub overcommit_warning: bool,
    /// The writes that the server receives while it is a master with slots.
    pub writes: WriteLoad,
}

impl Default for HostProperties {
    fn default() -> HostProperties {
        HostProperties {
            open_files: None,
            somaxconn: 4_096,
            first_pid: 2_000,
            overcommit_warning: true,
            writes: WriteLoad::default(),
        }
    }
}

/// The stages of process startup (§13.3). Each stage writes its log lines first and then takes some
/// virtual time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BootStage {
    ReadingConfig,
    SettingUp,
    ReadingNodesConf,
    OpeningPorts,
    LoadingKeys,
    /// Startup is complete and the process serves clients.
    Running,
    /// The process has exited or crashed.
    Ended,
}

/// The state of a running process, including its startup stage and cached clock.
#[derive(Debug, Clone)]
pub(crate) struct ProcessInfo {
    pub(crate) pid: u32,
    pub(crate) host: HostProperties,
    /// The IP address of the process's host.
    pub(crate) ip: IpAddr,
    pub(crate) started: Millis,
    pub(crate) stage: BootStage,
    fatal_error: Option<Box<FatalError>>,
    /// True if the node has been restarted.
    is_restarted: bool,
    /// The files on disk that have not been read yet.
    pub(crate) disk: Disk,
    /// True if the disk honours fsync.
    pub(crate) honours_fsync: bool,
    /// The duration of an fsync if the disk is slow, or else zero.
    pub(crate) slow_fsync: Span,
    /// The node ID from the boot parameters.
    preassigned_id: Option<NodeId>,
    /// The time of the last cron run or command, equivalent to `server.mstime` (§0.3.2).
    pub(crate) cached_time: Millis,
    /// The number of times `serverCron` has run (§0.1.4).
    pub(crate) cron_loops: u64,
    /// State for skipping idle cron runs.
    idle_cron: IdleCron,
    /// The number of children forked so far, which determines their PIDs.
    pub(crate) forks: u32,
    /// True after SIGTERM. The next cron run starts the shutdown (Appendix B.1).
    terminating: bool,
    /// True if the ports were opened early, while the dataset was loading at startup.
    pub(crate) is_listening_early: bool,
    /// The random stream that determines how long operations take.
    pub(crate) loop_rng: RngStream,
}

impl ProcessInfo {
    #[must_use]
    pub(crate) fn new(boot: &mut Boot, now: Millis) -> ProcessInfo {
        ProcessInfo {
            pid: boot.pid,
            host: boot.host.clone(),
            ip: boot.ip,
            started: now,
            stage: BootStage::ReadingConfig,
            fatal_error: None,
            is_restarted: boot.incarnation > 0,
            honours_fsync: !boot.disk.ignores_syncs,
            slow_fsync: Span::ZERO,
            disk: std::mem::take(&mut boot.disk),
            preassigned_id: boot.id,
            cached_time: now,
            cron_loops: 0,
            idle_cron: IdleCron::default(),
            forks: 0,
            terminating: false,
            is_listening_early: false,
            loop_rng: boot.rng_for(RngPurpose::EventLoop),
        }
    }
}
