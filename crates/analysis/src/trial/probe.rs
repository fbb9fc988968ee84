//! Executes one run of a trial, sampling the cluster's state as it goes.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::rc::Rc;

use crate::trial::availability::TrialDowntime;
use crate::trial::completion::CompletionLog;
use crate::trial::ending::{ActivityMonitor, JudgedService};
use crate::trial::healing::HealLog;
use crate::trial::keys::{self, KeyInventory};
use crate::trial::resync_kinds::ResyncKindLog;
use crate::trial::resyncs::ResyncLog;
use crate::trial::roles::ShardRoles;
use crate::trial::script::PhaseTimes;
use crate::trial::{FinalNodeState, Outcome, ShardOutcome};
use sim_core::{NodeId, Seed, Span, Time};
use sim_engine::{ClientNo, NodeNo, ProcessStatus, Simulation, World, WriteLossCause};
use sim_runner::{Options, Sampler, ScriptStatus};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// The interval at which roles are sampled.
const INTERVAL: Span = Span::millis(20);
/// The interval between the more expensive checks.
const SLOW_INTERVAL: Span = Span::millis(500);
/// The time for the keys to reach the replicas before they are saved.
const REPLICATION_WAIT: Span = Span::secs(1);
/// How long clients keep writing after the last moment at which a write was at risk.
const EXTRA_WRITE_TIME: Span = Span::secs(1);
/// During a resync that a later fault may interrupt, clients write once in this time. Writing
/// throughout would multiply the cost of a rollout by a hundred.
const SAMPLED_WRITE_INTERVAL: Span = Span::secs(30);

/// The progress of filling the cluster with keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FillPhase {
    Empty,
    Written(Time),
    Saved(Time),
    Done,
}

struct TrialProbe<'a> {
    plan: &'a Plan,
    phase_times: &'a PhaseTimes,
    activity: Rc<RefCell<ActivityMonitor>>,
    roles: ShardRoles<'a>,
    heals: HealLog<'a>,
    resyncs: ResyncLog<'a>,
    resync_kinds: ResyncKindLog<'a>,
    completion: CompletionLog,
    fill_phase: FillPhase,
    connections: Vec<ClientNo>,
    key_inventory: KeyInventory,
    /// The ID of each node at the start.
    first_ids: Vec<Option<NodeId>>,
    has_reached_fault: bool,
    /// The longest delay of a step in the script.
    max_step_delay: Span,
    writes_until: Time,
    /// The first time at which the clients did not write during a resync.
    first_write_gap: Option<Time>,
    /// The cause of each lost write.
    losses: Vec<WriteLossCause>,
    acknowledged_writes: u64,
    next_sample: Time,
    next_slow_check: Time,
    /// The last time at which a step was pending.
    last_pending: Time,
    /// Set once the outcome is certain.
    judged: Option<JudgedService>,
}

/// Runs a trial's plan with one seed. Returns the result and the final state.
#[must_use]
pub fn run(plan: &Plan, seed: Seed) -> (Outcome, World) {
    let options = Options { seed: Some(seed), without_logs: true, ..Options::default() };
    let marks = PhaseTimes::default();
    let mut probe = TrialProbe {
        plan,
        phase_times: &marks,
        activity: Rc::new(RefCell::new(ActivityMonitor::new(plan))),
        roles: ShardRoles::new(&plan.masters),
        heals: HealLog::new(plan),
        resyncs: ResyncLog::new(plan),
        resync_kinds: ResyncKindLog::new(plan),
        completion: CompletionLog::default(),
        fill_phase: FillPhase::Empty,
        connections: Vec::new(),
        key_inventory: KeyInventory::default(),
        first_ids: vec![None; plan.nodes.len()],
        has_reached_fault: false,
        max_step_delay: plan.steps.iter().filter_map(|step| step.after).max().unwrap_or_default(),
        writes_until: Time::ZERO,
        first_write_gap: None,
        losses: Vec::new(),
        acknowledged_writes: 0,
        next_sample: Time::ZERO,
        next_slow_check: Time::ZERO,
        last_pending: Time::ZERO,
        judged: None,
    };

    let observer = Box::new(Rc::clone(&probe.activity));
    // The runner's output sets the phase times, which the probe reads during the run.
    let mut sink = &marks;
    let finished = sim_runner::run_sampled(plan, &options, &mut sink, observer, &mut probe);
    let run = Outcome {
        failure: finished.summary.failure,
        differences: sim_runner::differences::reached(plan, &finished.world),
        ..probe.result(&finished.world)
    };
    (run, finished.world)
}

impl Sampler for TrialProbe<'_> {
    fn interval(&self) -> Span {
        INTERVAL
    }

    fn sample(
        &mut self,
        simulation: &mut Simulation,
        script: &dyn ScriptStatus,
    ) -> ControlFlow<()> {
        let now = simulation.now();
        if now < self.next_sample || self.phase_times.begin.get().is_none() {
            return ControlFlow::Continue(());
        }
        self.next_sample = now + INTERVAL;

        let fault_at = self.phase_times.fault.get();
        self.resync_kinds.update(&simulation.world, fault_at);
        self.completion.update(&simulation.world, fault_at.is_none());

        // Until the fault, the cluster is filled with keys.
        let Some(fault_at) = fault_at else {
            self.roles.update(&simulation.world, Time::ZERO);
            let activity = self.activity.borrow();
            self.resyncs.update_before_fault(&simulation.world, &activity, &self.roles);
            drop(activity);
            self.fill(&mut simulation.world);
            return ControlFlow::Continue(());
        };

        if !self.has_reached_fault {
            self.has_reached_fault = true;
            self.roles.restart_clock();
            // The script may have added keys since the trial wrote its own.
            self.key_inventory.collect(&simulation.world);
        }
        self.activity.borrow_mut().recorder.scan_addresses(&simulation.world);
        self.roles.update(&simulation.world, fault_at);
        self.heals.update(
            &simulation.world,
            fault_at,
            self.activity.borrow().last_fault.max(fault_at),
        );
        self.resyncs.update(&simulation.world, &mut self.activity.borrow_mut(), &self.roles);
        self.pace_workloads(simulation, fault_at, script.is_idle());
        self.finish_if_over(simulation, script, fault_at)
    }
}

impl TrialProbe<'_> {
    /// Ends the run during the script's final wait, once its outcome is certain or time is up.
    fn finish_if_over(
        &mut self,
        simulation: &Simulation,
        script: &dyn ScriptStatus,
        fault_at: Time,
    ) -> ControlFlow<()> {
        let Some(final_wait_start) = self.phase_times.finish.get() else {
            return ControlFlow::Continue(());
        };
        let now = simulation.now();
        let is_last_sample = now + INTERVAL >= final_wait_start + self.final_wait();
        if now < self.next_slow_check && !is_last_sample {
            return ControlFlow::Continue(());
        }
        self.next_slow_check = now + SLOW_INTERVAL;

        self.activity.borrow_mut().restart_loops = script.restart_loops();
        if !script.is_idle() || self.resyncs.is_busy {
            self.last_pending = now;
        } else {
            let idle_since = final_wait_start.max(self.last_pending);
            let mut activity = self.activity.borrow_mut();
            self.judged = activity.poll(self.plan, simulation, script, fault_at, idle_since);
        }
        if !is_last_sample && self.judged.is_none() {
            return ControlFlow::Continue(());
        }

        let summaries =
            simulation.workloads.workloads().map(|workload| workload.summary(&simulation.world));
        for summary in summaries {
            self.acknowledged_writes += summary.acknowledged;
            self.losses.extend(summary.losses.iter().map(|loss| summary.events[loss.event].cause));
        }
        ControlFlow::Break(())
    }

    fn final_wait(&self) -> Span {
        match self.plan.steps.last().map(|planned| &planned.step) {
            Some(Step::Wait(wait)) => wait.low,
            _ => Span::ZERO,
        }
    }

    /// Advances the setup of the test data by one phase: writes the keys, saves them once they have
    /// replicated, and then records which keys exist.
    fn fill(&mut self, world: &mut World) {
        let now = world.now();
        match self.fill_phase {
            FillPhase::Empty => {
                self.first_ids = self.plan.roster.all().map(|node| world.first_id(node)).collect();
                self.connections = keys::write(self.plan, world);
                self.fill_phase = FillPhase::Written(now);
            }
            FillPhase::Written(at) if now >= at + REPLICATION_WAIT => {
                keys::save(self.plan, world);
                self.fill_phase = FillPhase::Saved(now);
            }
            FillPhase::Saved(at) if now >= at + REPLICATION_WAIT => {
                for client in self.connections.drain(..) {
                    world.client_close(client);
                }
                self.key_inventory.collect(world);
                self.fill_phase = FillPhase::Done;
            }
            _ => {}
        }
    }

    /// Runs the workloads only while their writes could be lost, because they dominate the cost of
    /// a run. A write is safe once no fault is about to happen, the network is intact, no process
    /// is paused and every slot has a single master.
    fn pace_workloads(&mut self, simulation: &mut Simulation, fault_at: Time, is_idle: bool) {
        let Simulation { world, workloads, .. } = simulation;
        if workloads.is_empty() {
            return;
        }

        let now = world.now();
        let last_risk = if self.are_writes_at_risk(world) {
            now
        } else {
            let last_scheduled_fault = fault_at + self.max_step_delay;
            self.activity.borrow().last_fault.max(last_scheduled_fault)
        };
        self.writes_until = self.writes_until.max(last_risk + EXTRA_WRITE_TIME);

        // The writes during a resync are lost if a pending step stops the master.
        if self.resyncs.is_busy && !is_idle && now >= self.writes_until {
            self.first_write_gap.get_or_insert(now);
            if now >= self.writes_until + SAMPLED_WRITE_INTERVAL {
                self.writes_until = now + EXTRA_WRITE_TIME;
            }
        }

        let should_run = now < self.writes_until;
        for planned in self.plan.workloads.iter().filter(|workload| workload.started) {
            let Some(workload) = workloads.named(&planned.settings.name) else { continue };
            if should_run && !workload.is_running() {
                workload.start_at(now);
            } else if !should_run && workload.is_running() {
                workload.stop();
            }
        }
    }

    fn are_writes_at_risk(&self, world: &World) -> bool {
        if !world.graph().all_intact() {
            return true;
        }

        // A replaced master still claims its slots while it saves or loads, but accepts no writes.
        let activity = self.activity.borrow();
        let is_restarting = |node: NodeNo| self.resyncs.is_restarting(world, &activity, node);
        let mut shards = self.plan.masters.iter().zip(&self.roles.shards);
        if shards.any(|(master, shard)| shard.is_split && !master.members().any(is_restarting)) {
            return true;
        }

        let Some((_, absent)) = self.roles.down_periods.last() else { return false };
        absent.iter().any(|&node| world.status(node) != ProcessStatus::Down && !is_restarting(node))
    }

    /// Builds the result of the run from the samples and the final state of `world`.
    fn result(mut self, world: &World) -> Outcome {
        let fault_at = self.phase_times.fault.get().unwrap_or(Time::ZERO);
        self.roles.update(world, fault_at);
        let JudgedService { record, recovery } = self.judged.take().unwrap_or_else(|| {
            self.activity.borrow().judge_at_limit(self.plan, fault_at, world.now())
        });
        let downtime = TrialDowntime::new(&record, fault_at);

        let mut nodes = Vec::new();
        let mut down = Vec::new();
        for node in self.plan.roster.all() {
            let mut state = FinalNodeState::of(world, node, self.first_ids[node.index()]);
            state.has_lost_unsaved_writes = self.losses.contains(&WriteLossCause::Restart(node))
                && !self.plan.nodes[node.index()].config.appendonly;
            state.phases = self.resyncs.phases(node);
            nodes.push(state);
            if !matches!(world.status(node), ProcessStatus::Running | ProcessStatus::Blocked) {
                down.push(node);
            }
        }

        let last_fault = self.activity.borrow().last_fault;
        let mut outcome = Outcome {
            recovery,
            shards: self.shard_outcomes(world, &downtime, fault_at),
            lost_writes: super::write_rate::real_writes(self.plan, self.losses.len() as u64),
            acknowledged_writes: self.acknowledged_writes,
            has_sampled_writes: self.first_write_gap.is_some_and(|gap| gap < last_fault),
            down,
            nodes,
            down_periods: self.roles.down_periods,
            heals: self.heals.heals,
            started_healthy: !self.has_reached_fault
                || downtime.started_healthy(&self.plan.masters),
            partitions_clients: self.activity.borrow().partitions_clients,
            pods: self.phase_times.pods.take(),
            pods_ready_after: None,
            duration: None,
            resyncs: self.resync_kinds.resyncs,
            failure: None,
            differences: Vec::new(),
        };

        if !outcome.has_stalled() {
            let since_fault = |at: Time| at.max(fault_at).since(fault_at);
            outcome.pods_ready_after = self.phase_times.last_pod_ready.get().map(since_fault);
            outcome.duration = duration(&outcome, self.completion.completed_at().map(since_fault));
        }
        outcome
    }

    /// Combines the availability, the changes of master and the keys of each shard.
    fn shard_outcomes(
        &self,
        world: &World,
        downtime: &TrialDowntime<'_>,
        fault_at: Time,
    ) -> Vec<ShardOutcome> {
        let remedy_after = self.phase_times.remedy.get().map(|at| at.since(fault_at));
        let key_counts = self.key_inventory.count(&self.plan.masters, world);

        let mut outcomes = Vec::new();
        for (shard, master) in self.plan.masters.iter().enumerate() {
            let history = &self.roles.shards[shard];
            let mut outcome = downtime.of_shard(master);
            outcome.is_split = history.is_split;
            outcome.promoted = history.successors.first().map(|&(_, node)| node);
            outcome.successors.clone_from(&history.successors);
            outcome.keys = key_counts[shard];
            outcome.replica_gap = self.resyncs.gap(shard);

            if outcome.is_served()
                && let Some(remedy_after) = remedy_after
            {
                let recovered_after = outcome.recovered_after();
                outcome.mitigated_after =
                    Some(Span(recovered_after.0.saturating_sub(remedy_after.0)));
            }
            outcomes.push(outcome);
        }
        outcomes
    }
}

/// Returns the [duration](Outcome::duration) of a run whose nodes have not changed since `last_change`.
fn duration(run: &Outcome, last_change: Option<Span>) -> Option<Span> {
    // A replica in a resync loop has a link for a moment after each load.
    if !run.has_recovered() || !run.recovery.resync_loops.is_empty() {
        return None;
    }
    let outage_ends = run.shards.iter().map(ShardOutcome::recovered_after);
    outage_ends.chain(run.pods_ready_after).chain([last_change?]).max()
}
