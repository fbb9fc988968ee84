//! Decides when the rest of a run can no longer change its outcome.
//!
//! A run is over once no step, save, load or resync is pending, and one of these holds:
//!
//! 1. All slots are served, and the cluster is quiescent.
//! 2. The quiet period of `wait until cluster settles` has passed, and no slots are down while they
//!    wait for a timer. Elections and syncs that fail do not restart that period, because they can
//!    recur forever.
//!
//! A run that gets to the end of its script with a recent outage has run out of time.

use std::net::SocketAddr;

use crate::trace::OutageRecorder;
use crate::trial::recovery::since_fault;
use crate::trial::{Recovery, RunEnd, running_nodes};
use sim_core::{Ids, Millis, Span, Time};
use sim_engine::{
    Downtime, Fault, NodeNo, Observer, ProcessStatus, RecordPayload, ServiceRecord, Simulation,
    Site, Subscription, View, World, WorldRecord,
};
use sim_node::{Flags, Notice};
use sim_runner::{RestartLoop, ScriptStatus};
use sim_scenario::plan::Plan;

/// How long a healthy cluster has to stay quiescent.
const QUIESCENT_FOR: Span = Span::secs(2);
/// A ping that has been unanswered for this long may still lead to a PFAIL flag.
const OVERDUE_PING: Millis = Millis(500);

/// An observer of faults and protocol events.
#[derive(Debug)]
pub(super) struct ActivityMonitor {
    pub(super) recorder: OutageRecorder,
    last_event: Time,
    /// The last time at which a process, a FAIL flag, a role or a cluster state changed.
    last_decision: Time,
    /// The time of the last fault, apart from starting a process.
    pub(super) last_fault: Time,
    /// The last time at which a path was restored, or its packet loss changed.
    last_heal: Option<Time>,
    /// The processes that have received SIGTERM.
    terminating: Vec<NodeNo>,
    pub(super) partitions_clients: bool,
    /// The replicas that have exceeded a limit of their output buffer, until they are counted.
    pub(super) dropped_replicas: Vec<SocketAddr>,
    pub(super) restart_loops: Vec<RestartLoop>,
    /// Replaying the record of service is costly, so the quiet period is not checked before this time.
    next_check: Time,
}

/// The service of a run up to some time, and its judgement.
pub(super) struct JudgedService {
    pub(super) record: ServiceRecord,
    pub(super) recovery: Recovery,
}

impl Observer for ActivityMonitor {
    fn subscription(&self) -> Subscription {
        self.recorder.subscription()
    }

    fn wants_data_record(&self) -> bool {
        true
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.recorder.record(record, ids);
        if View::BRIEF_SUBSCRIPTION.covers(&record.payload) {
            self.last_event = record.at;
        }

        match record.payload {
            RecordPayload::Fault(Fault::Start(_)) => self.last_decision = record.at,
            RecordPayload::Fault(fault) => self.record_fault(record.at, fault),
            RecordPayload::Exited { node, .. } => {
                self.last_decision = record.at;
                self.terminating.retain(|&other| other != node);
            }
            RecordPayload::Notice { notice, .. } => match notice {
                Notice::OutputLimitExceeded { ip, port, .. } => {
                    self.dropped_replicas.push(SocketAddr::new(ip, port));
                }
                Notice::Fail { .. }
                | Notice::FailCleared(_)
                | Notice::State { .. }
                | Notice::Promoted { .. }
                | Notice::MasterSwitched(_)
                | Notice::ReplicaMigrated { .. } => self.last_decision = record.at,
                _ => {}
            },
            _ => {}
        }
    }
}

impl ActivityMonitor {
    pub(super) fn new(plan: &Plan) -> ActivityMonitor {
        ActivityMonitor {
            recorder: OutageRecorder::new(plan),
            last_event: Time::ZERO,
            last_decision: Time::ZERO,
            last_fault: Time::ZERO,
            last_heal: None,
            terminating: Vec::new(),
            partitions_clients: false,
            dropped_replicas: Vec::new(),
            restart_loops: Vec::new(),
            next_check: Time::ZERO,
        }
    }

    fn record_fault(&mut self, at: Time, fault: &Fault) {
        self.last_fault = at;
        match fault {
            Fault::Terminate(node) => self.terminating.push(*node),
            Fault::Heal | Fault::Mend(_) | Fault::Loss(..) => self.last_heal = Some(at),
            Fault::Cut(paths) => {
                self.partitions_clients |=
                    paths.iter().any(|&(from, to)| from == Site::Clients || to == Site::Clients);
            }
            _ => {}
        }
    }

    pub(super) fn is_in_final_save(&self, world: &World, node: NodeNo) -> bool {
        self.terminating.contains(&node) && world.status(node) == ProcessStatus::Blocked
    }

    fn judge(&self, plan: &Plan, fault_at: Time, now: Time) -> JudgedService {
        let trace = self.recorder.clone().into_trace(plan, now);
        let mut recovery = Recovery::of(&trace, fault_at);
        recovery.note_restart_loops(self.restart_loops.clone());
        JudgedService { recovery, record: trace.service }
    }

    /// Judges a run that has reached the end of its script. A step that never ends, such as the restarts
    /// of a crashing replica, leaves no doubt about a cluster that has long served all slots.
    pub(super) fn judge_at_limit(&self, plan: &Plan, fault_at: Time, now: Time) -> JudgedService {
        let mut judged = self.judge(plan, fault_at, now);
        let downtime = since_fault(judged.record.majority_history(), fault_at);
        let is_stuck_in_loop =
            judged.recovery.end == RunEnd::Stuck && !self.restart_loops.is_empty();
        let is_recent = downtime.is_ongoing() || now < last_change(&downtime) + watch_time(plan);
        if is_recent && !is_stuck_in_loop {
            judged.recovery.end = RunEnd::OutOfTime;
        }
        judged
    }

    /// Returns the final judgement if the run is over. No step or task has been pending since
    /// `idle_since`.
    pub(super) fn poll(
        &mut self,
        plan: &Plan,
        simulation: &Simulation,
        script: &dyn ScriptStatus,
        fault_at: Time,
        idle_since: Time,
    ) -> Option<JudgedService> {
        let now = simulation.now();
        if !self.terminating.is_empty() {
            return None;
        }
        // An outdated message can still cause an outage.
        let idle_since = idle_since.max(simulation.world.last_resend_at());
        let is_quiescent = now >= self.last_event.max(idle_since) + QUIESCENT_FOR
            && simulation.is_quiescent_ignoring_workloads()
            && !awaits_pong(&simulation.world);
        if !is_quiescent && now < self.next_check {
            return None;
        }

        self.next_check = now + plan.longest_node_timeout().half();
        let downtime = since_fault(&self.recorder.service().clients(now), fault_at);
        if is_quiescent && !downtime.is_ongoing() {
            return Some(self.judge(plan, fault_at, now));
        }

        let since = last_change(&downtime).max(idle_since).max(self.last_fault);
        // The clients of a replaced master are not waiting for a decision.
        let awaits_decision = downtime.filter(|it| it.service.served_by.is_none()).is_ongoing();
        let quiet_until = if awaits_decision {
            let since = since.max(self.last_decision).max(self.end_of_backoff(plan));
            script.quiet_period_end(&simulation.world, since)
        } else {
            script.quiet_period_end(&simulation.world, since).min(since + watch_time(plan))
        };
        if now < quiet_until {
            return None;
        }

        let mut judged = self.judge(plan, fault_at, now);
        if now >= script.quiet_period_end(&simulation.world, self.last_event) {
            judged.recovery.note_silence();
        }
        if judged.recovery.end != RunEnd::OutOfTime {
            return Some(judged);
        }
        self.last_decision = now;
        None
    }

    /// Returns the time by which every replication link has either resumed or timed out. After a heal, it
    /// looks intact while TCP still backs off.
    fn end_of_backoff(&self, plan: &Plan) -> Time {
        let timeouts = plan.all_configs().map(|config| config.repl_timeout.unsigned_abs());
        self.last_heal.map_or(Time::ZERO, |at| at + Span::secs(timeouts.max().unwrap_or(0)))
    }
}

/// Returns the last time at which an outage began, changed or ended.
fn last_change(downtime: &Downtime) -> Time {
    let changes = downtime.periods().iter().map(|it| if it.is_ongoing { it.from } else { it.to });
    changes.max().unwrap_or(Time::ZERO)
}

/// Returns the longest time for which a cluster that serves all slots is watched. Lasting packet loss or
/// delay can cause an outage at any time, so no period rules one out.
fn watch_time(plan: &Plan) -> Span {
    plan.longest_node_timeout().times(10).max(Span::secs(120))
}

/// Returns true if a node is waiting in vain for a peer that it has not marked as FAIL. The cluster
/// then only looks healthy because the node timeout has not passed yet.
fn awaits_pong(world: &World) -> bool {
    let mut members =
        running_nodes(world).filter_map(|node| Some((node, world.node(node)?.cluster()?)));
    members.any(|(node, bus)| {
        let now = world.clock(node).millis();
        bus.table.order().iter().any(|&peer| {
            let sent = bus.table.ping_sent(peer);
            sent != Millis(0)
                && now.0 - sent.0 > OVERDUE_PING.0
                && !bus.table.flags(peer).any(Flags::FAIL)
        })
    })
}
