//! The servers of a run: their processes, their files and the trace of what they did.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use crate::process::allowlist::is_host_specific_directive;
use crate::process::lockstep::{LockstepCluster, LockstepError, MachineStatus, StepOutcome};
use crate::virtual_time::ObservedService;
use crate::virtual_time::events::protocol::ProtocolMonitor;
use crate::virtual_time::initial_files::InitialFiles;
use crate::virtual_time::run::crashes::{Crash, RequestedExit};
use crate::virtual_time::run::polling::PollSchedule;
use crate::virtual_time::run::service::ServiceMonitor;
use crate::virtual_time::view::{NodeSource, cluster_node_timeout, own_id};
use crate::virtual_time::{NodeSnapshot, ServerTrace, ServerTraceEvent};
use sim_core::text::split_args;
use sim_core::{Args, NodeId, Reply, Span, Time, Wall};
use sim_engine::redis_cli::DebugAccess;
use sim_engine::{Fault, FaultError, NodeNo, Paths, ProcessStatus, WriteLossCause};
use sim_node::PauseReason;
use sim_node::config::Config;
use sim_node::config_file::ConfigEdit;
use sim_scenario::NodeFile;
use sim_scenario::plan::Plan;

/// The driver, and everything that is known about its nodes. All times are the scenario's.
pub(super) struct RealNodes {
    /// A view only has a shared reference, but a query needs a turn of the node.
    cluster: RefCell<LockstepCluster>,
    /// The first error of the driver, which cancels the run.
    error: RefCell<Option<LockstepError>>,
    /// The driver's time at the scenario's time zero. A settled cluster starts before then.
    pub(super) warm_up: Span,
    start: Wall,
    pub(super) states: Vec<RealNodeState>,
    pub(super) polling: PollSchedule,
    pub(super) trace: ServerTrace,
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

pub(super) struct RealNodeState {
    files: InitialFiles,
    /// The scenario's settings, with the edits that the latest process has read.
    pub(super) config: Config,
    /// The `configure` steps that have named the node so far.
    edits: Vec<ConfigEdit>,
    pub(super) node_timeout: Option<Span>,
    /// The scenario's setting. The server itself always runs with DEBUG enabled.
    pub(super) debug_access: DebugAccess,
    /// The status of the process, if there is one and it is not paused.
    pub(super) phase: ProcessStatus,
    pub(super) snapshot: Option<Arc<NodeSnapshot>>,
    pub(super) service: ServiceMonitor,
    pub(super) requested_exit: RequestedExit,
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
    pub(super) start_count: u32,
}

impl RealNodeState {
    fn new(files: InitialFiles, config: &Config) -> RealNodeState {
        RealNodeState {
            files,
            config: config.clone(),
            edits: Vec::new(),
            node_timeout: cluster_node_timeout(config),
            debug_access: DebugAccess::of(config),
            phase: ProcessStatus::Down,
            snapshot: None,
            service: ServiceMonitor::new(config),
            requested_exit: RequestedExit::None,
            id: None,
            is_loading: false,
            kill_at: None,
            master_link: None,
            replication_offset: None,
            start_count: 0,
        }
    }

    /// Updates the state after a fault has hit the node.
    fn apply(&mut self, fault: &Fault) {
        match fault {
            Fault::Start(_) => {
                self.phase = ProcessStatus::Starting;
                self.requested_exit = RequestedExit::None;
                self.master_link = None;
                self.is_loading = true;
                self.kill_at = None;
                self.start_count += 1;
            }
            Fault::Kill(_) | Fault::PowerOff(_) => self.snapshot = None,
            Fault::Terminate(_) => {
                self.requested_exit = self.requested_exit.max(RequestedExit::Shutdown)
            }
            Fault::Crash(_) => {
                self.phase = ProcessStatus::Crashing;
                self.requested_exit = RequestedExit::Crash;
            }
            _ => {}
        }
    }
}

impl RealNodes {
    pub(super) fn new(
        cluster: LockstepCluster,
        plan: &Plan,
        files: Vec<InitialFiles>,
        warm_up: Span,
    ) -> RealNodes {
        let states: Vec<RealNodeState> = files
            .into_iter()
            .zip(&plan.nodes)
            .map(|(files, node)| RealNodeState::new(files, &node.config))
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
            polling: PollSchedule::new(&states),
            states,
            trace: ServerTrace::default(),
            crashes: Vec::new(),
            exits_seen: 0,
            data_changes: Vec::new(),
        }
    }

    pub(super) fn with_cluster<T>(&self, read: impl FnOnce(&LockstepCluster) -> T) -> T {
        read(&self.cluster.borrow())
    }

    pub(super) fn cluster(&mut self) -> &mut LockstepCluster {
        self.cluster.get_mut()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = NodeNo> + use<> {
        (0..self.states.len() as u32).map(NodeNo)
    }

    pub(super) fn now(&self) -> Time {
        self.scenario_time(self.with_cluster(LockstepCluster::now))
    }

    fn scenario_time(&self, driver_time: Time) -> Time {
        Time(driver_time.0.saturating_sub(self.warm_up.0))
    }

    pub(super) fn wall_time(&self) -> Wall {
        self.start + Span(self.now().0)
    }

    pub(super) fn is_powered_on(&self, node: NodeNo) -> bool {
        self.with_cluster(|cluster| cluster.status(node)) != MachineStatus::PoweredOff
    }

    /// Like `World::withdraw_address`.
    pub(super) fn withdraw_address(&mut self, node: NodeNo) {
        match self.cluster().power_off_cleanly(node) {
            Ok(()) => self.note_fault(),
            // The machine is off already.
            Err(LockstepError::Fault(_)) => {}
            Err(error) => self.store_error(error),
        }
    }

    /// Returns the node that has an address. A node that is down may share it with a running one.
    pub(super) fn node_at(&self, address: SocketAddr) -> Option<NodeNo> {
        let nodes = self.all().filter(|&node| self.address(node) == address);
        nodes.min_by_key(|&node| self.status(node) == ProcessStatus::Down)
    }

    pub(super) fn record(&mut self, event: ServerTraceEvent) {
        self.trace.events.push((self.now(), event));
    }

    /// Returns the value of a result, or keeps its error for [`RealNodes::take_error`].
    pub(super) fn ok_or_store_error<T>(&self, result: Result<T, LockstepError>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                self.store_error(error);
                None
            }
        }
    }

    /// Keeps an error for [`RealNodes::take_error`], unless there is an earlier one.
    pub(super) fn store_error(&self, mut error: LockstepError) {
        if let LockstepError::Hung { at, .. } = &mut error {
            *at = self.scenario_time(*at);
        }
        self.error.borrow_mut().get_or_insert(error);
    }

    pub(super) fn take_error(&mut self) -> Option<LockstepError> {
        self.error.get_mut().take()
    }

    /// Processes one event of the driver. Returns `None` if there is none by `until`.
    pub(super) fn step(&mut self, until: Time) -> Option<StepOutcome> {
        let until = Time(until.0.saturating_add(self.warm_up.0));
        let outcome = self.cluster().step(until);
        let outcome = self.ok_or_store_error(outcome)??;
        if let StepOutcome::Turn(node) = outcome {
            let has_logged = self.collect_logs_and_exits();
            self.after_turn(node, has_logged);
            for observed in self.all() {
                self.observe_service(observed);
            }
        }
        Some(outcome)
    }

    /// Records new log lines and exits. Returns true if there were any lines.
    pub(super) fn collect_logs_and_exits(&mut self) -> bool {
        let lines = self.cluster().take_log();
        let has_logged = !lines.is_empty();
        self.monitor_turns(&lines);
        for line in lines {
            self.check_log_line(line.node, &line.text);
            self.states[line.node.index()].service.note_log(&line.text);
            self.record(ServerTraceEvent::Log(line.node, line.text));
        }
        while let Some(exit) = self.cluster.get_mut().exits().get(self.exits_seen).cloned() {
            self.exits_seen += 1;
            self.record(ServerTraceEvent::Exit(exit.node, exit.status));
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
        inject: impl FnOnce(&mut LockstepCluster) -> Result<(), LockstepError>,
    ) -> Result<(), FaultError> {
        if let Fault::Pause(node) = *fault {
            // A paused node cannot be queried, so it is described by its last snapshot.
            self.refresh_node(node);
        }
        // A process may have acted or exited during a query, and that must precede the fault.
        self.collect_logs_and_exits();

        match inject(self.cluster()) {
            Ok(()) => {}
            Err(LockstepError::Fault(error)) => return Err(error),
            // An error of the driver cancels the whole run at its next check.
            Err(error) => self.store_error(error),
        }

        if let Fault::Start(node) = *fault {
            self.adopt_edits(node);
        }
        self.record(ServerTraceEvent::Fault(fault.clone()));
        self.monitor_fault(fault);
        self.note_fault();
        if let Some(node) = fault.nodes().first() {
            self.states[node.index()].apply(fault);
        }
        Ok(())
    }

    /// Edits a node's redis.conf. As in `[config]`, a path or an address is left out of the file.
    pub(super) fn edit_config(&mut self, node: NodeNo, edit: &ConfigEdit) {
        if !is_host_specific_directive(&edit.name) {
            let result = self.cluster().edit_config(node, edit);
            self.ok_or_store_error(result);
        }
        let state = &mut self.states[node.index()];
        state.files.edit_config(edit);
        state.edits.push(edit.clone());
    }

    /// Updates the known settings of a node that starts with an edited redis.conf.
    fn adopt_edits(&mut self, node: NodeNo) {
        if self.states[node.index()].edits.is_empty() {
            return;
        }
        let text = self.read_text_file(node, "redis.conf").unwrap_or_default();
        let state = &mut self.states[node.index()];

        // CONFIG REWRITE may have undone an edit, so the file decides. A server reports an invalid
        // value itself, by refusing to start.
        for edit in state.edits.iter().filter(|edit| is_host_specific_directive(&edit.name)) {
            let _ = state.config.set_for_any_version(&edit.name, &edit.value);
        }
        for words in text.lines().filter_map(|line| split_args(line.as_bytes())) {
            let Some((name, values)) = words.split_first() else { continue };
            let name = String::from_utf8_lossy(name);
            if state.edits.iter().any(|edit| edit.is_for(&name)) {
                let value = values.join(&b' ');
                let _ = state.config.set_for_any_version(&name, &String::from_utf8_lossy(&value));
            }
        }

        state.node_timeout = cluster_node_timeout(&state.config);
        state.debug_access = DebugAccess::of(&state.config);
        state.service.note_config(&state.config);
        self.polling.note_node_timeout(state.node_timeout);
        self.protocol.set_config(node, state.config.clone());
    }

    /// Returns the last non-blank lines that a node's last process wrote before it exited.
    pub(super) fn last_output(&self, node: NodeNo, count: usize) -> String {
        let log = self.with_cluster(|cluster| {
            let exit = cluster.exits().iter().rfind(|exit| exit.node == node);
            exit.map_or_else(|| cluster.log(node), |exit| exit.log.clone())
        });
        // A server quotes a corrupted line of nodes.conf together with its line break.
        let log = log.replace("\n\".", "\".");
        let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    /// Executes commands in a copy of a node. See [`LockstepCluster::dry_run`].
    pub(super) fn dry_run(&self, node: NodeNo, commands: &[Args]) -> Option<Vec<Reply>> {
        let replies = self.cluster.borrow_mut().dry_run(node, commands);
        self.ok_or_store_error(replies)?
    }

    fn read_text_file(&self, node: NodeNo, name: &str) -> Option<String> {
        let bytes = self.with_cluster(|cluster| cluster.read_file(node, name))?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl NodeSource for RealNodes {
    fn exit_reason(&self, node: NodeNo) -> Option<String> {
        let code = self.with_cluster(|cluster| {
            cluster.exits().iter().rfind(|exit| exit.node == node)?.status.code()
        })?;
        (code != 0).then(|| self.last_output(node, 1))
    }

    fn node_count(&self) -> usize {
        self.states.len()
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        match self.with_cluster(|cluster| cluster.status(node)) {
            MachineStatus::Down | MachineStatus::PoweredOff => ProcessStatus::Down,
            MachineStatus::Paused => ProcessStatus::Paused,
            MachineStatus::Running => self.states[node.index()].phase,
        }
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        self.with_cluster(|cluster| cluster.address(node))
    }

    fn node_timeout(&self, node: NodeNo) -> Option<Span> {
        self.states[node.index()].node_timeout
    }

    fn paths(&self) -> Paths {
        self.with_cluster(|cluster| cluster.paths().clone())
    }

    fn snapshot(&self, node: NodeNo) -> Option<Arc<NodeSnapshot>> {
        self.states[node.index()].snapshot.clone()
    }

    fn late_reply_at(&self, node: NodeNo) -> Option<Time> {
        Some(self.scenario_time(self.with_cluster(|cluster| cluster.late_reply_at(node))?))
    }

    fn call(&self, node: NodeNo, commands: &[Args]) -> Option<Vec<Reply>> {
        let replies = self.cluster.borrow_mut().peek(node, commands);
        self.ok_or_store_error(replies)?
    }

    fn service(&self, node: NodeNo, _: &NodeSnapshot) -> ObservedService {
        self.observed_service(node)
    }

    fn client_pause(&self, node: NodeNo) -> Option<(PauseReason, Span)> {
        self.observed_pause(node)
    }

    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        let RealNodeState { files, start_count, .. } = &self.states[node.index()];
        match file {
            NodeFile::Config => {
                let text = self.read_text_file(node, "redis.conf")?;
                files.unchanged_config(&text).or(Some(text))
            }
            // Hide the stub nodes.conf that only exists to set the node's ID.
            NodeFile::Nodes if files.has_id_only && *start_count == 0 => None,
            NodeFile::Nodes => self.read_text_file(node, "nodes.conf"),
            NodeFile::Log => Some(self.with_cluster(|cluster| cluster.log(node))),
        }
    }

    fn copy_files(&self, node: NodeNo, to: &Path) -> io::Result<()> {
        self.with_cluster(|cluster| cluster.copy_files(node, to))
    }

    fn saved_id(&self, node: NodeNo) -> Option<NodeId> {
        own_id(&self.read_text_file(node, "nodes.conf")?)
    }
}
