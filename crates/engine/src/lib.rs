//! The simulation engine: a discrete-event loop that runs nodes over a simulated network in virtual
//! time, together with redis-cli, workloads and the invariant checker.
//!
//! | start with | for |
//! |---|---|
//! | [`World`] | the nodes, their network, disks and clocks, and each [`Fault`] |
//! | [`Simulation`] | a world with its clients: [`redis_cli`], workloads and external clients |
//! | [`Observer`], [`View`] | following a run without affecting it |
//! | [`InvariantChecker`], [`ServiceRecord`] | violations and downtime |
//! | [`codec`] | the bytes of RESP and of the cluster bus |
//!
//! This crate does not depend on the scenario format or on any output format.

pub mod codec;
mod invariants;
mod network;
pub mod redis_cli;
mod service;
mod simulation;
mod workload;
mod world;

pub use crate::invariants::{
    Exemption, Harm, Invariant, InvariantChecker, InvariantKind, PropertyChecker, ReplicaState,
    Report, SampledChecker, Violation, ViolationKind, WriteTotals, migrate_violation_messages,
    settling_bound,
};
pub use crate::network::graph::{Delay, Path, Paths, SiteHasher};
pub use crate::network::kernel::{Kernel, RTO_INITIAL};
pub use crate::network::message::LinkKind;
pub use crate::network::streams::{DRAIN_STEP, KeepaliveSettings, StreamEvent, Streams};
pub use crate::network::{ClientNo, NetworkConfig, NodeNo, ProbeOutcome, Site, TcpReachability};
pub use crate::service::history::FailoverVeto;
pub use crate::service::{
    Downtime, NodeService, OutageCause, OutagePeriod, ServiceCursor, ServiceHistory, ServiceLog,
    ServiceRecord, SideService, SlotService, SlotsOutage, StaleMasterPeriod, UnresponsiveMaster,
    first_unserved,
};
pub use crate::simulation::external::{
    ClientAction, ExternalAction, ExternalClients, RecordedAction,
};
pub use crate::simulation::machines::{MachineActions, Machines};
pub use crate::simulation::{NEVER, Simulation};
pub use crate::workload::acks::AckLog;
pub use crate::workload::{
    Ack, AuditedWrites, ClientGroups, ClientLibrary, ClientOutage, Counter, Pace, Transport,
    WaitArgs, WorkloadDriver, WorkloadSettings, WorkloadSummary, WriteCommand, WriteLoss,
    WriteLossCause, WriteLossEvent,
};
pub use crate::world::activity::{ActivityCounter, ChangeScope};
pub use crate::world::claims::{ClaimPriority, Claimant, slot_owners};
pub use crate::world::crash_points::{Armed, DeathKind, Point};
pub use crate::world::data::{DataEvidence, DataRecord, LossEvent, LostKeyGroup, slots_of_keys};
pub use crate::world::disk::{DiskConfig, DurationModel, first_half};
pub use crate::world::fingerprint::Fingerprint;
pub use crate::world::id_map::IdMap;
pub use crate::world::interception::{Interception, MessageFilter, MessageMatch};
pub use crate::world::observe::{LONG_STALL, ServiceUpdate};
pub use crate::world::queue::{EventKey, Queue};
pub use crate::world::record_log::RecordLog;
pub use crate::world::remote::{RemoteAction, RemoteEvent, RemoteLink};
pub use crate::world::schedule::random::RandomCuts;
pub use crate::world::schedule::{
    FaultPattern, Flap, NetworkBaseline, RandomPartitions, Schedule, ZeroIntervalError, flap,
    swizzle,
};
pub use crate::world::served::served_ignoring_pauses;
pub use crate::world::tick_queue::TickQueue;
pub use crate::world::traffic::TrafficRecord;
pub use crate::world::view::NodeView;
pub use crate::world::{
    BudgetSpent, CliId, ClientEvent, ClientNotification, ClientOwner, Fault, FaultError,
    InitialMaster, InitialTopology, NodeSetup, Observer, ProcessStatus, Program, RecordPayload,
    Setup, StartState, Stats, Subscription, View, WorkloadClient, World, WorldRecord,
};
