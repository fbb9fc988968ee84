//! Creates the nodes, and starts those of a pre-formed cluster.

use crate::real::lockstep::{self, Cluster, LockstepError, LockstepNodeSetup};
use crate::real_runner::initial_files::InitialFiles;
use crate::real_runner::preflight::addresses;
use crate::real_runner::run::VirtualRun;
use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::servers::nearest_model;
use crate::real_runner::view::NodeSource as _;
use crate::real_runner::{Servers, TraceEvent};
use sim_engine::network::NodeNo;
use sim_engine::stage::NEVER;
use sim_engine::world::{Fault, ProcessStatus, Setup, Start};
use sim_runner::runner::interpreter::{Backend as _, info_field};
use sim_runner::runner::record::Ending;
use sim_runner::runner::{Halt, RunResult, setup};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_store::resp::args;
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::time::{Span, Time, Wall};

/// The nodes of a settled cluster start within this period, so that their crons are out of phase.
const SPREAD: Span = Span::secs(1);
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
    let mut model = setup::of(plan, seed);
    for (node, planned) in model.nodes.iter_mut().zip(&plan.nodes) {
        // The format of nodes.conf and the defaults follow the program, whatever the plan says.
        node.config.upgrade(nearest_model(servers.of_node(planned)).1);
    }
    let warm_up = warm_up(plan, &model);
    model.start = Wall(model.start.0 - warm_up.0);
    let start = model.start;
    let files = InitialFiles::of(plan, model);
    let nodes = plan.nodes.iter().zip(&files).map(|(node, files)| LockstepNodeSetup {
        program: servers.of_node(node).clone(),
        address: node.address,
        config: files.config.clone(),
        nodes_conf: files.nodes_conf.clone(),
    });
    let (network, nodes) = (plan.header.network.clone(), nodes.collect());
    let setup = lockstep::LockstepSetup { seed, start, network, nodes };
    let mut cluster = Cluster::with_spare_addresses(&setup, &addresses(plan).collect::<Vec<_>>())?;
    cluster.configure_disks(plan.header.disks);
    for (node, planned) in plan.roster.all().zip(&plan.nodes) {
        cluster.jump_clock(node, planned.clock_offset);
    }
    Ok(RealNodes::new(cluster, plan, files, warm_up))
}

/// Returns how long before the scenario's time zero the cluster starts. A simulated cluster can be
/// created in a settled state, but real servers have to get there, and that must not shift the
/// times in the script.
fn warm_up(plan: &Plan, model: &Setup) -> Span {
    if plan.formation.is_none_or(|formation| formation.start != Start::Settled) {
        return Span::ZERO;
    }
    let with_replicas = plan.masters.iter().filter(|master| !master.replicas.is_empty());
    let sync_delays = with_replicas.map(|master| {
        let config = &model.nodes[master.node.index()].config;
        let delay = if config.repl_diskless_sync { config.repl_diskless_sync_delay } else { 0 };
        Span::secs(delay.unsigned_abs().min(60))
    });
    let (delay, cycle) = sync_delays.max().map_or((Span::ZERO, SPREAD), |it| (it, PING_PERIOD));
    let phase = startup_stream(model.seed, 0).span(Span::ZERO, cycle);
    (SPREAD + TIME_TO_SETTLE + delay + phase).min(Span(model.start.0))
}

fn startup_stream(seed: Seed, number: u64) -> SmallStream {
    seed.small_stream(Purpose::Schedule, u64::MAX, number)
}

impl VirtualRun<'_> {
    /// Starts a pre-formed cluster and waits until it serves.
    pub(super) fn start_cluster(&mut self) -> RunResult {
        let Some(formation) = self.plan.formation else { return Ok(()) };
        let running: Vec<NodeNo> =
            self.plan.roster.all().take(formation.nodes() as usize).collect();
        let warm_up = self.net.nodes.warm_up;
        let spread =
            if formation.start == Start::Settled { SPREAD.min(warm_up) } else { formation.spread };
        let mut stream = startup_stream(self.script.seed, 1);
        for &node in &running {
            let at = Time::ZERO + stream.span(Span::ZERO, spread);
            self.actions.schedule.add(at, Fault::Start(node));
        }
        if warm_up > Span::ZERO {
            self.warm_up()?;
        }
        while self.actions.next_fault().is_some()
            || running.iter().any(|&node| self.status(node) == ProcessStatus::Starting)
        {
            if !self.next_event(self.script.horizon)? {
                return Err(Halt::TimeUp);
            }
        }
        if let Some(&node) = running.iter().find(|&&it| self.status(it) == ProcessStatus::Down) {
            let message = format!("node {} did not start", self.plan.name(node));
            let hint = format!("its last output was:\n{}", self.net.nodes.last_output(node, 5));
            let failure = Diagnostic::new(message, 0..0, "before the first step").hint(hint);
            return Err(Halt::Failed(Ending::Impossible, failure));
        }
        let timeouts = running.iter().filter_map(|&node| self.net.nodes.node_timeout(node));
        let node_timeout = timeouts.max().unwrap_or_default();
        self.interpreter().wait_until_serving(node_timeout)?;
        let waits_for_sync = formation.start == Start::Settled;
        while waits_for_sync && self.now() < Time::ZERO + SYNC_TIMEOUT && !self.is_synced() {
            self.advance(self.now() + Span::millis(100))?;
        }
        self.mark_logs_shown();
        Ok(())
    }

    /// Runs the cluster up to time zero. The trace keeps only the starts, dated at time zero.
    fn warm_up(&mut self) -> RunResult {
        let end = Time::ZERO + self.net.nodes.warm_up;
        loop {
            let at = self.actions.schedule.next().unwrap_or(end);
            let nodes = &mut self.net.nodes;
            let span = at.since(nodes.cluster().now());
            let result = nodes.cluster().run_for(span);
            nodes.checked(result);
            nodes.collect();
            self.check()?;
            let Some((_, start)) = self.actions.schedule.take_due(NEVER) else { break };
            // Each node is started once, at an address of its own.
            let _ = self.net.nodes.apply(&start);
        }
        let nodes = &mut self.net.nodes;
        nodes.trace.events.retain(|(_, event)| !matches!(event, TraceEvent::Log(..)));
        nodes.all().for_each(|node| nodes.after_turn(node, true));
        Ok(())
    }

    /// Returns true if every replica of a running master has its data.
    fn is_synced(&self) -> bool {
        let is_up = |node| self.status(node) != ProcessStatus::Down;
        let masters = self.plan.masters.iter().filter(|master| is_up(master.node));
        masters.flat_map(|master| &master.replicas).filter(|&&it| is_up(it)).all(|&replica| {
            let replies = self.net.nodes.call(replica, &[args(["INFO", "replication"])]);
            let info = replies.as_ref().and_then(|replies| replies.first()?.text());
            info.is_some_and(|info| info_field(info, "master_link_status") != Some("down"))
        })
    }
}
