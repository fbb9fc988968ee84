//! Creates the nodes, and starts those of a pre-formed cluster.

use crate::process::lockstep::{LockstepCluster, LockstepError, LockstepNodeSetup, LockstepSetup};
use crate::virtual_time::initial_files::InitialFiles;
use crate::virtual_time::preflight::addresses;
use crate::virtual_time::run::VirtualRun;
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::servers::nearest_model;
use crate::virtual_time::view::NodeSource as _;
use crate::virtual_time::{ServerTraceEvent, Servers};
use sim_core::{RngPurpose, Seed, SmallRngStream, Span, Time, Wall, args};
use sim_engine::{Fault, NEVER, NodeNo, ProcessStatus, Setup, StartState};
use sim_node::config::Config;
use sim_runner::interpreter::{Backend as _, info_field};
use sim_runner::{Ending, Halt, RunResult, setup};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// The nodes of a settled cluster start within this period, so that their crons are out of phase.
const STARTUP_SPREAD: Span = Span::secs(1);
/// After the last start, masters need 2 s to accept writes, and a full sync needs up to 3 s more
/// than `repl-diskless-sync-delay`.
const TIME_TO_SETTLE: Span = Span::secs(3);
/// The default `repl-ping-replica-period`. The script starts at a random point in this cycle.
const PING_PERIOD: Span = Span::secs(10);
/// How long after time zero the script waits for replicas that have still not synced.
const SYNC_TIMEOUT: Span = Span::secs(60);

/// Writes the nodes' files. No node is started.
pub(super) fn prepare(
    plan: &Plan,
    servers: &Servers,
    seed: Seed,
) -> Result<RealNodes, LockstepError> {
    // A simulated cluster provides the initial files. The format of nodes.conf and the defaults
    // follow each node's program, whatever the plan says.
    let mut model = setup::of(plan, seed);
    for (node, planned) in model.nodes.iter_mut().zip(&plan.nodes) {
        let (_name, version) = nearest_model(servers.for_node(plan, planned));
        node.config.upgrade(version);
    }

    // Start the clocks early, so that the warm-up ends at the scenario's start time.
    let warm_up = warm_up_time(plan, &model);
    let start = Wall(model.start.0.saturating_sub(warm_up.0));
    model.start = start;
    let files = InitialFiles::generate_all(plan, model);

    let mut nodes = Vec::new();
    for (node, files) in plan.nodes.iter().zip(&files) {
        nodes.push(LockstepNodeSetup {
            program: servers.for_node(plan, node).clone(),
            address: node.address,
            config: files.config.clone(),
            nodes_conf: files.nodes_conf.clone(),
            is_bus_exempt: node.config.is_bus_exempt,
        });
    }
    let setup = LockstepSetup { seed, start, network: plan.header.network.clone(), nodes };
    let all_addresses: Vec<_> = addresses(plan).collect();

    let mut cluster = LockstepCluster::with_spare_addresses(&setup, &all_addresses)?;
    cluster.configure_disks(plan.header.disks);
    for (node, planned) in plan.roster.all().zip(&plan.nodes) {
        cluster.jump_clock(node, planned.clock_offset);
    }

    let mut nodes = RealNodes::new(cluster, plan, files, warm_up);
    if warm_up == Span::ZERO {
        nodes.start_monitoring();
    }
    Ok(nodes)
}

/// Returns how long before the scenario's time zero the cluster starts. A simulated cluster can be
/// created in a settled state, but real servers have to get there, and that must not shift the
/// times in the script.
fn warm_up_time(plan: &Plan, model: &Setup) -> Span {
    if plan.initial_cluster.is_none_or(|topology| topology.start != StartState::Converged) {
        return Span::ZERO;
    }

    let longest_sync_delay = plan
        .masters
        .iter()
        .filter(|master| !master.replicas.is_empty())
        .map(|master| sync_delay(&model.nodes[master.node.index()].config))
        .max();

    // The script starts at a random point in the cycle of the masters' pings to their replicas.
    let has_replicas = longest_sync_delay.is_some();
    let cycle = if has_replicas { PING_PERIOD } else { STARTUP_SPREAD };
    let phase = startup_rng(model.seed, 0).span(Span::ZERO, cycle);

    // The clocks cannot start before 1970.
    let needed = STARTUP_SPREAD + TIME_TO_SETTLE + longest_sync_delay.unwrap_or(Span::ZERO) + phase;
    needed.min(Span(model.start.0))
}

/// Returns how long a master waits before a full sync, up to a minute.
fn sync_delay(config: &Config) -> Span {
    if !config.repl_diskless_sync {
        return Span::ZERO;
    }
    Span::secs(config.repl_diskless_sync_delay.unsigned_abs().min(60))
}

fn startup_rng(seed: Seed, number: u64) -> SmallRngStream {
    seed.small_stream(RngPurpose::Schedule, u64::MAX, number)
}

impl VirtualRun<'_> {
    /// Starts a pre-formed cluster and waits until it serves.
    pub(super) fn start_cluster(&mut self) -> RunResult {
        let Some(topology) = self.plan.initial_cluster else { return Ok(()) };
        let members: Vec<NodeNo> = self.plan.roster.all().take(topology.nodes() as usize).collect();
        let starts_settled = topology.start == StartState::Converged;
        let warm_up = self.net.nodes.warm_up;

        // The nodes start at different times within this period.
        let spread =
            if starts_settled { STARTUP_SPREAD.min(warm_up) } else { topology.start_spread };
        self.schedule_starts(&members, spread);
        if warm_up > Span::ZERO {
            self.warm_up()?;
        }
        self.wait_until_started(&members)?;

        let timeouts = members.iter().filter_map(|&node| self.net.nodes.node_timeout(node));
        let node_timeout = timeouts.max().unwrap_or_default();
        self.interpreter().wait_until_serving(node_timeout)?;

        if starts_settled {
            while self.now() < Time::ZERO + SYNC_TIMEOUT && !self.is_synced() {
                self.advance(self.now() + Span::millis(100))?;
            }
        }

        self.mark_logs_shown();
        Ok(())
    }

    /// Schedules each node's start at a random time within `spread`.
    fn schedule_starts(&mut self, nodes: &[NodeNo], spread: Span) {
        let mut stream = startup_rng(self.script.seed, 1);
        for &node in nodes {
            let time = Time::ZERO + stream.span(Span::ZERO, spread);
            self.actions.schedule.add(time, Fault::Start(node));
        }
    }

    /// Runs until the scheduled starts are complete. Fails if one of the nodes has exited.
    fn wait_until_started(&mut self, nodes: &[NodeNo]) -> RunResult {
        while self.actions.next_fault().is_some()
            || nodes.iter().any(|&node| self.status(node) == ProcessStatus::Starting)
        {
            if !self.next_event(self.script.time_limit)? {
                return Err(Halt::TimeLimit);
            }
        }

        if let Some(&node) = nodes.iter().find(|&&node| self.status(node) == ProcessStatus::Down) {
            let message = format!("node {} did not start", self.plan.name(node));
            let hint = format!("its last output was:\n{}", self.net.nodes.last_output(node, 5));
            let failure = Diagnostic::new(message, 0..0, "before the first step").hint(hint);
            return Err(Halt::Failed(Ending::Impossible, failure));
        }
        Ok(())
    }

    /// Runs the cluster up to time zero. The trace keeps only the starts, dated at time zero.
    fn warm_up(&mut self) -> RunResult {
        while let Some((time, start)) = self.actions.schedule.take_due(NEVER) {
            self.warm_up_until(time)?;
            // Each node is started once, at an address of its own.
            let _ = self.net.nodes.apply(&start);
        }
        self.warm_up_until(Time::ZERO + self.net.nodes.warm_up)?;

        // Drop the startup logs, and take the first snapshots.
        let nodes = &mut self.net.nodes;
        nodes.trace.events.retain(|(_, event)| !matches!(event, ServerTraceEvent::Log(..)));
        nodes.start_monitoring();
        for node in nodes.all() {
            nodes.after_turn(node, true);
        }
        Ok(())
    }

    /// Runs the servers without querying them, until a time on the driver's clock.
    fn warm_up_until(&mut self, time: Time) -> RunResult {
        let nodes = &mut self.net.nodes;
        let span = time.since(nodes.cluster().now());
        if let Err(error) = nodes.cluster().run_for(span) {
            nodes.store_error(error);
        }
        nodes.collect_logs_and_exits();
        self.check()
    }

    /// Returns true if every replica of a running master has its data, or can never get it.
    fn is_synced(&self) -> bool {
        self.plan
            .masters
            .iter()
            .filter(|master| self.status(master.node) != ProcessStatus::Down)
            .flat_map(|master| &master.replicas)
            .filter(|&&replica| self.status(replica) != ProcessStatus::Down)
            .all(|&replica| self.plan.cannot_sync(replica) || self.has_synced(replica))
    }

    fn has_synced(&self, replica: NodeNo) -> bool {
        let replies = self.net.nodes.call(replica, &[args(["INFO", "replication"])]);
        let info = replies.as_ref().and_then(|replies| replies.first()?.text());
        info.is_some_and(|info| info_field(info, "master_link_status") != Some("down"))
    }
}
