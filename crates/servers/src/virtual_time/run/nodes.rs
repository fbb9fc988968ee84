//! The servers of a run: their processes, their files and the trace of what they did.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use crate::process::lockstep::{Cluster, LockstepError, MachineStatus, Stepped};
use crate::virtual_time::ObservedService;
use crate::virtual_time::events::protocol::ProtocolMonitor;
use crate::virtual_time::initial_files::InitialFiles;
use crate::virtual_time::run::crashes::{Crash, Requested};
use crate::virtual_time::run::polling::Polling;
use crate::virtual_time::run::service::ServiceWatch;
use crate::virtual_time::view::{NodeSource, cluster_node_timeout, own_id};
use crate::virtual_time::{NodeSnapshot, Trace, TraceEvent};
use sim_engine::admin::DebugAccess;
use sim_engine::network::NodeNo;
use sim_engine::network::graph::Paths;
use sim_engine::service::PauseReason;
use sim_engine::workload::WriteLossCause;
use sim_engine::world::{Fault, FaultError, ProcessStatus};
use sim_node::config::Config;
use sim_scenario::files::NodeFile;
use sim_scenario::plan::Plan;
use sim_store::id::NodeId;
use sim_store::resp::{Args, Reply};
use sim_store::time::{Span, Time, Wall};

/// The driver, and everything that is known about its nodes. All times are the scenario's.
pub(super) struct RealNodes {
    /// A view only has a shared reference, but a query needs a turn of the node.
    cluster: RefCell<Cluster>,
    /// The first error of the driver, which cancels the run.
    error: RefCell<Option<LockstepError>>,
    /// The driver's time at the scenario's time zero. A settled cluster starts before then.
    pub(super) warm_up: Span,
    start: Wall,
    pub(super) states: Vec<NodeState>,
    pub(super) polling: Polling,
    pub(super) trace: Trace,
    pub(super) protocol: ProtocolMonitor,
    /// False during the warm-up.
    pub(super) is_monitored: bool,
    /// False if the caller only uses the output, the crashes and the logged changes.
    pub(super) needs_evidence: bool,
    pub(super) crashes: Vec<Crash>,
    exits_seen: usize,
    /// The promotions, restarts and flushes that the workloads have not examined yet.
    pub(super) data_changes: Vec<WriteLossCause>,
}

pub(super) struct NodeState {
    files: InitialFiles,
    pub(super) node_timeout: Option<Span>,
    /// The scenario's setting. The server itself always runs with DEBUG enabled.
    pub(super) debug_access: DebugAccess,
    /// The status of the process, if there is one and it is not paused.
    pub(super) phase: ProcessStatus,
    pub(super) snapshot: Option<Arc<NodeSnapshot>>,
    pub(super) service: ServiceWatch,
    pub(super) requested: Requested,
    /// The node's ID when it last replied.
    pub(super) id: Option<NodeId>,
    /// True from the start of a process until it has loaded its data.
    pub(super) is_loading: bool,
    /// The time by which a crashing process must have exited.
    pub(super) kill_at: Option<Time>,
    /// The node from which a replica has synced, while the link is up.
    pub(super) master_link: Option<NodeNo>,
    /// The offset in the node's last reply to ROLE.
    pub(super) replication_offset: Option<i64>,
    /// The number of processes that have been started.
    pub(super) starts: u32,
}

impl NodeState {
    fn new(files: InitialFiles, config: &Config) -> NodeState {
        NodeState {
            files,
            node_timeout: cluster_node_timeout(config),
            debug_access: DebugAccess::of(config),
            phase: ProcessStatus::Down,
            snapshot: None,
            service: ServiceWatch::new(config),
            requested: Requested::Nothing,
            id: None,
            is_loading: false,
            kill_at: None,
            master_link: None,
            replication_offset: None,
            starts: 0,
        }
    }

    /// Updates the state after a fault has hit the node.
    fn apply(&mut self, fault: &Fault) {
        match fault {
            Fault::Start(_) => {
                self.phase = ProcessStatus::Starting;
                self.requested = Requested::Nothing;
                self.master_link = None;
                self.is_loading = true;
                self.kill_at = None;
                self.starts += 1;
            }
            Fault::Kill(_) | Fault::PowerOff(_) => self.snapshot = None,
            Fault::Terminate(_) => self.requested = self.requested.max(Requested::Shutdown),
            Fault::Crash(_) => {
                self.phase = ProcessStatus::Crashing;
                self.requested = Requested::Crash;
            }
            _ => {}
        }
    }
}

impl RealNodes {
    pub(super) fn new(
        cluster: Cluster,
        plan: &Plan,
        files: Vec<InitialFiles>,
        warm_up: Span,
    ) -> RealNodes {
        let states: Vec<NodeState> = files
            .into_iter()
            .zip(&plan.nodes)
            .map(|(files, node)| NodeState::new(files, &node.config))
            .collect();
        let configs = plan.nodes.iter().map(|node| node.config.clone()).collect();

        RealNodes {
            protocol: ProtocolMonitor::new(cluster.paths().clone(), configs),
            is_monitored: false,
            needs_evidence: true,
            cluster: RefCell::new(cluster),
            error: RefCell::new(None),
            warm_up,
            start: plan.header.start,
            polling: Polling::new(&states),
            states,
            trace: Trace::default(),
            crashes: Vec::new(),
            exits_seen: 0,
            data_changes: Vec::new(),
        }
    }

    pub(super) fn with<T>(&self, read: impl FnOnce(&Cluster) -> T) -> T {
        read(&self.cluster.borrow())
    }

    pub(super) fn cluster(&mut self) -> &mut Cluster {
        self.cluster.get_mut()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = NodeNo> + use<> {
        (0..self.states.len() as u32).map(NodeNo)
    }

    pub(super) fn now(&self) -> Time {
        self.scenario_time(self.with(Cluster::now))
    }

    fn scenario_time(&self, driver_time: Time) -> Time {
        Time(driver_time.0.saturating_sub(self.warm_up.0))
    }

    pub(super) fn wall(&self) -> Wall {
        self.start + Span(self.now().0)
    }

    pub(super) fn has_power(&self, node: NodeNo) -> bool {
        self.with(|cluster| cluster.status(node)) != MachineStatus::PoweredOff
    }

    /// Returns the node that has an address. A node that is down may share it with a running one.
    pub(super) fn node_at(&self, address: SocketAddr) -> Option<NodeNo> {
        let nodes = self.all().filter(|&node| self.address(node) == address);
        nodes.min_by_key(|&node| self.status(node) == ProcessStatus::Down)
    }

    pub(super) fn record(&mut self, event: TraceEvent) {
        self.trace.events.push((self.now(), event));
    }

    /// Returns the value of a result, or keeps its error for [`RealNodes::take_error`].
    pub(super) fn checked<T>(&self, result: Result<T, LockstepError>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                self.keep_error(error);
                None
            }
        }
    }

    /// Keeps an error for [`RealNodes::take_error`], unless there is an earlier one.
    pub(super) fn keep_error(&self, mut error: LockstepError) {
        if let LockstepError::Hung { at, .. } = &mut error {
            *at = self.scenario_time(*at);
        }
        self.error.borrow_mut().get_or_insert(error);
    }

    pub(super) fn take_error(&mut self) -> Option<LockstepError> {
        self.error.get_mut().take()
    }

    /// Processes one event of the driver. Returns `None` if there is none by `until`.
    pub(super) fn step(&mut self, until: Time) -> Option<Stepped> {
        let until = Time(until.0.saturating_add(self.warm_up.0));
        let stepped = self.cluster().step(until);
        let stepped = self.checked(stepped)??;
        if let Stepped::Turn(node) = stepped {
            let has_logged = self.collect();
            self.after_turn(node, has_logged);
            for observed in self.all() {
                self.observe_service(observed);
            }
        }
        Some(stepped)
    }

    /// Records new log lines and exits. Returns true if there were any lines.
    pub(super) fn collect(&mut self) -> bool {
        let lines = self.cluster().take_log();
        let has_logged = !lines.is_empty();
        self.monitor_turns(&lines);
        for line in lines {
            self.check_log_line(line.node, &line.text);
            self.states[line.node.index()].service.note_log(&line.text);
            self.record(TraceEvent::Log(line.node, line.text));
        }
        while let Some(exit) = self.cluster.get_mut().exits().get(self.exits_seen).cloned() {
            self.exits_seen += 1;
            self.record(TraceEvent::Exit(exit.node, exit.status));
            self.note_activity();
            self.states[exit.node.index()].snapshot = None;
            self.check_exit(exit);
        }
        has_logged
    }

    pub(super) fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        self.apply_with(fault, |cluster| cluster.apply(fault))
    }

    /// Injects a fault by calling `inject`, and records it. Fails only if the fault is not
    /// applicable in the current state.
    pub(super) fn apply_with(
        &mut self,
        fault: &Fault,
        inject: impl FnOnce(&mut Cluster) -> Result<(), LockstepError>,
    ) -> Result<(), FaultError> {
        if let Fault::Pause(node) = *fault {
            // A paused node cannot be queried, so it is described by its last snapshot.
            self.refresh_node(node);
        }
        // A process may have acted or exited during a query, and that must precede the fault.
        self.collect();

        match inject(self.cluster()) {
            Ok(()) => {}
            Err(LockstepError::Fault(error)) => return Err(error),
            // An error of the driver cancels the whole run at its next check.
            Err(error) => self.keep_error(error),
        }

        self.record(TraceEvent::Fault(fault.clone()));
        self.monitor_fault(fault);
        self.note_fault();
        if let Some(node) = fault.nodes().first() {
            self.states[node.index()].apply(fault);
        }
        Ok(())
    }

    /// Returns the last non-blank lines that a node's last process wrote before it exited.
    pub(super) fn last_output(&self, node: NodeNo, count: usize) -> String {
        let log = self.with(|cluster| {
            let exit = cluster.exits().iter().rfind(|exit| exit.node == node);
            exit.map_or_else(|| cluster.log(node), |exit| exit.log.clone())
        });
        // A server quotes a corrupted line of nodes.conf together with its line break.
        let log = log.replace("\n\".", "\".");
        let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    /// Executes commands in a copy of a node. See [`Cluster::dry_run`].
    pub(super) fn dry_run(&self, node: NodeNo, commands: &[Args]) -> Option<Vec<Reply>> {
        let replies = self.cluster.borrow_mut().dry_run(node, commands);
        self.checked(replies)?
    }

    fn text_of(&self, node: NodeNo, name: &str) -> Option<String> {
        let bytes = self.with(|cluster| cluster.read_file(node, name))?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl NodeSource for RealNodes {
    fn node_count(&self) -> usize {
        self.states.len()
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        match self.with(|cluster| cluster.status(node)) {
            MachineStatus::Down | MachineStatus::PoweredOff => ProcessStatus::Down,
            MachineStatus::Paused => ProcessStatus::Paused,
            MachineStatus::Running => self.states[node.index()].phase,
        }
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        self.with(|cluster| cluster.address(node))
    }

    fn node_timeout(&self, node: NodeNo) -> Option<Span> {
        self.states[node.index()].node_timeout
    }

    fn paths(&self) -> Paths {
        self.with(|cluster| cluster.paths().clone())
    }

    fn snapshot(&self, node: NodeNo) -> Option<Arc<NodeSnapshot>> {
        self.states[node.index()].snapshot.clone()
    }

    fn call(&self, node: NodeNo, commands: &[Args]) -> Option<Vec<Reply>> {
        let replies = self.cluster.borrow_mut().peek(node, commands);
        self.checked(replies)?
    }

    fn service(&self, node: NodeNo, _: &NodeSnapshot) -> ObservedService {
        self.observed_service(node)
    }

    fn client_pause(&self, node: NodeNo) -> Option<(PauseReason, Span)> {
        self.observed_pause(node)
    }

    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        let NodeState { files, starts, .. } = &self.states[node.index()];
        match file {
            NodeFile::Config => {
                let text = self.text_of(node, "redis.conf")?;
                files.unchanged_config(&text).or(Some(text))
            }
            // Hide the stub nodes.conf that only exists to set the node's ID.
            NodeFile::Nodes if files.has_id_only && *starts == 0 => None,
            NodeFile::Nodes => self.text_of(node, "nodes.conf"),
            NodeFile::Log => Some(self.with(|cluster| cluster.log(node))),
        }
    }

    fn copy_files(&self, node: NodeNo, to: &Path) -> io::Result<()> {
        self.with(|cluster| cluster.copy_files(node, to))
    }

    fn saved_id(&self, node: NodeNo) -> Option<NodeId> {
        own_id(&self.text_of(node, "nodes.conf")?)
    }
}
