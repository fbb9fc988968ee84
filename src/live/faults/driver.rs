//! Injects one fault into a served cluster, and measures how the command copes with it.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;

use crate::live::faults::catalogue::{self, FaultAction, FaultTarget};
use sim_analysis::traffic::{
    FaultMeasurement, FaultName, FaultStage, MeasuredWrites, OPERATOR_NAME, ShardLayout,
    TrafficAudit, WorkWindow,
};
use sim_core::{Args, SharedSort, Slot, Span, Time, args};
use sim_engine::{ClientAction, NodeNo, ProcessStatus};
use sim_runner::LiveSession;

/// The time from the first served command to the fault, which shows which masters are in use.
const WARM_UP: Span = Span::secs(1);
/// The interval at which goals are checked.
const CHECK_INTERVAL: Span = Span::millis(10);
/// The interval between two rounds of MIGRATE, and the number of keys per slot and round.
const MIGRATE_INTERVAL: Span = Span::millis(50);
const MIGRATE_BATCH: usize = 1_000;
/// The interval between two attempts at a manual failover, which times out after 5 s.
const PROMOTE_INTERVAL: Span = Span::secs(6);
/// An action may take this long, plus [`NODE_TIMEOUTS_MAX`] times the node timeout.
const ACTION_TIMEOUT: Span = Span::secs(30);
const NODE_TIMEOUTS_MAX: u64 = 6;

/// A fault that has begun.
struct InjectedFault {
    shards: ShardLayout,
    victim: NodeNo,
    started_at: Time,
    actions: VecDeque<FaultAction>,
    /// When the first of `actions` started.
    action_started_at: Time,
    /// When the first of `actions` last sent CLUSTER FAILOVER.
    last_attempt: Option<Time>,
    recovered: Option<Time>,
}

impl InjectedFault {
    /// Adds the victim and the idle time to the measurement of a command that ended at `ended`.
    fn add_to(
        &self,
        measurement: &mut FaultMeasurement,
        audit: &TrafficAudit,
        session: &LiveSession<'_>,
        ended: Time,
    ) {
        let last_activity = audit.last_served().unwrap_or_default().max(self.started_at);
        measurement.victim = Some((self.victim.0, session.plan().name(self.victim)));
        measurement.idle_us = ended.since(last_activity).as_micros();
    }

    /// Records how long the cluster took to recover from the fault, and the work that the client
    /// program did until it ended.
    fn add_recovery_to(
        &self,
        measurement: &mut FaultMeasurement,
        audit: &TrafficAudit,
        session: &LiveSession<'_>,
        recovered_at: Time,
        ended_at: Time,
    ) {
        let status = session.world().status(self.victim);
        let window = WorkWindow {
            shards: &self.shards,
            victim: self.victim,
            is_victim_down: !matches!(status, ProcessStatus::Running | ProcessStatus::Blocked),
            began_at: self.started_at,
            recovered_at,
            ended_at,
        };

        measurement.fault_us = Some(recovered_at.since(self.started_at).as_micros());
        measurement.watched_us = ended_at.since(recovered_at).as_micros();
        measurement.work = Some(audit.work_profile(&window));
    }
}

pub(crate) struct FaultDriver {
    fault: FaultName,
    timeout: Span,
    audit: Rc<RefCell<TrafficAudit>>,
    launched_at: Time,
    next_check: Time,
    injected: Option<InjectedFault>,
    /// The reason why the fault could not run its course.
    abort_reason: Option<String>,
    is_timed_out: bool,
}

impl FaultDriver {
    pub(crate) fn new(fault: FaultName, timeout: Span) -> FaultDriver {
        FaultDriver {
            fault,
            timeout,
            audit: Rc::default(),
            launched_at: Time::ZERO,
            next_check: Time::ZERO,
            injected: None,
            abort_reason: None,
            is_timed_out: false,
        }
    }

    /// Advances the fault injection if a check is due. Returns `Break` if the client program must
    /// be stopped, because the fault cannot proceed or the run has timed out.
    pub(crate) fn drive(&mut self, session: &mut LiveSession<'_>) -> ControlFlow<()> {
        let now = session.now();

        // An audited session holds a second reference to the audit. If there is none, this is the
        // first call or `SIM reset` has replaced the session, so a new audit must be attached.
        let is_new_session = Rc::strong_count(&self.audit) == 1;
        if is_new_session {
            let discarded_fault = self.injected.take();
            if discarded_fault.is_some() && self.fault != FaultName::Baseline {
                self.abort_reason =
                    Some("the command reset the cluster after the fault".to_owned());
                return ControlFlow::Break(());
            }
            self.audit =
                Rc::new(RefCell::new(TrafficAudit::for_running_simulation(session.world())));
            session.observe(Box::new(Rc::clone(&self.audit)));
            self.launched_at = now;
            self.next_check = now;
        }

        if now < self.next_check {
            return ControlFlow::Continue(());
        }
        self.next_check = now + CHECK_INTERVAL;

        self.abort_reason = self.advance(session).err();
        self.is_timed_out = self.waiting_since().is_some_and(|since| now >= since + self.timeout);
        if self.is_timed_out || self.abort_reason.is_some() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    /// Injects the fault once the warm-up is over, and executes the actions that are due.
    fn advance(&mut self, session: &mut LiveSession<'_>) -> Result<(), String> {
        let first_served = self.audit.borrow().first_served();
        let is_warm = first_served.is_some_and(|time| session.now() >= time + WARM_UP);
        if self.injected.is_none() && is_warm {
            self.inject(session)?;
        }
        self.run_actions(session)
    }

    /// Returns the time since which the command has been expected to start its traffic or to exit.
    fn waiting_since(&self) -> Option<Time> {
        match &self.injected {
            Some(fault) => fault.recovered,
            None if self.audit.borrow().first_served().is_none() => Some(self.launched_at),
            None => None,
        }
    }

    fn inject(&mut self, session: &LiveSession<'_>) -> Result<(), String> {
        let shards = ShardLayout::of(session.world());
        let target = choose_target(self.fault, &shards, &self.audit.borrow());
        let target = target.ok_or("no master owns the keys that the command uses")?;
        let actions = catalogue::actions(self.fault, &target, session)?.into();

        let victim = target.master;
        let started_at = session.now();
        self.injected = Some(InjectedFault {
            shards,
            victim,
            started_at,
            actions,
            action_started_at: started_at,
            last_attempt: None,
            recovered: None,
        });
        Ok(())
    }

    /// Executes the fault's actions until one has to wait. Once none is left, the cluster counts as
    /// recovered.
    fn run_actions(&mut self, session: &mut LiveSession<'_>) -> Result<(), String> {
        let Some(fault) = &mut self.injected else { return Ok(()) };

        while let Some(action) = fault.actions.front() {
            // An action that is not complete returns, and is tried again at the next check.
            let waited = session.now().since(fault.action_started_at);
            match action {
                FaultAction::Step(line) => {
                    session.step(line).map_err(|error| format!("`{line}` failed: {error}"))?;
                }
                FaultAction::Send(node, commands) => send(session, *node, commands.clone()),
                FaultAction::Migrate { source, destination, slots } => {
                    self.next_check = session.now() + MIGRATE_INTERVAL;
                    let had_keys = migrate(session, *source, *destination, slots);
                    if had_keys {
                        return fail_if_overdue(session, waited, "the keys did not migrate");
                    }
                }
                FaultAction::Promote(node) => {
                    if !is_master(session, *node) {
                        request_failover(session, *node, &mut fault.last_attempt);
                        return fail_if_overdue(session, waited, "a replica was not promoted");
                    }
                }
                FaultAction::Sleep(span) => {
                    if waited < *span {
                        return Ok(());
                    }
                }
                FaultAction::Await(goal) => {
                    if !goal.is_reached(session.world()) {
                        return fail_if_overdue(session, waited, goal.failure_message());
                    }
                }
            }

            fault.actions.pop_front();
            fault.action_started_at = session.now();
            fault.last_attempt = None;
        }

        fault.recovered.get_or_insert(session.now());
        Ok(())
    }

    /// Ends the run after the command has exited or timed out.
    pub(crate) fn measure(&mut self, session: &mut LiveSession<'_>) -> FaultMeasurement {
        // Note how far the run had come, before any more time passes.
        let ended = session.now();
        let recovered = self.recovered();
        let stage = self.stage();
        self.audit.borrow_mut().mark_clients_exited();

        // Only the end of the fault decides which writes survive.
        if stage == FaultStage::DuringFault {
            self.fast_forward_to_recovery(session);
        }

        let audit = self.audit.borrow();
        let mut measurement = FaultMeasurement {
            stage,
            was_stopped: self.is_timed_out || self.abort_reason.is_some(),
            writes: MeasuredWrites::of(&audit.writes(session.world()), self.fault),
            ..FaultMeasurement::default()
        };
        if let Some(fault) = &self.injected {
            fault.add_to(&mut measurement, &audit, session, ended);
            if let Some(recovered) = recovered {
                fault.add_recovery_to(&mut measurement, &audit, session, recovered, ended);
            }
        }
        measurement
    }

    fn recovered(&self) -> Option<Time> {
        self.injected.as_ref()?.recovered
    }

    fn stage(&self) -> FaultStage {
        let audit = self.audit.borrow();
        if let Some(obstacle) = &self.abort_reason {
            FaultStage::Obstructed(obstacle.clone())
        } else if self.recovered().is_some() {
            FaultStage::Recovered
        } else if self.injected.is_some() {
            FaultStage::DuringFault
        } else if audit.first_served().is_some() {
            FaultStage::BeforeFault
        } else if audit.connection_count() > 0 {
            FaultStage::NoKeys
        } else {
            FaultStage::NoConnection
        }
    }

    /// Executes the remaining actions without waiting for the wall clock. Stops if one fails.
    fn fast_forward_to_recovery(&mut self, session: &mut LiveSession<'_>) {
        while self.stage() == FaultStage::DuringFault {
            let Ok(()) = self.run_actions(session) else { return };
            session.advance_to(session.now() + MIGRATE_INTERVAL);
        }
    }
}

/// Chooses a busy master. Among masters with a similar load, the last one is chosen, so that all
/// runs of a program tend to hit the same shard.
fn choose_target(
    fault: FaultName,
    shards: &ShardLayout,
    audit: &TrafficAudit,
) -> Option<FaultTarget> {
    // The first commands are often a setup, whose shards may never be used again.
    let setup_time = Span(WARM_UP.0 / 3);
    let setup_end = audit.first_served()? + setup_time;
    let usage = audit.slot_usage(shards, setup_end);
    let mut loads: BTreeMap<NodeNo, u64> = BTreeMap::new();
    for (&slot, count) in &usage {
        if let Some(master) = shards.owner(slot) {
            *loads.entry(master).or_default() += count;
        }
    }

    // Consumers and subscribers send little, but are the most likely to miss the loss of a master.
    // If there are any, only their masters are candidates.
    let mut with_listeners = audit.nodes_with_listeners();
    with_listeners.retain(|node| shards.masters.contains(node));
    let loses_master = !matches!(fault, FaultName::Reshard | FaultName::SlowReplies);
    if loses_master && !with_listeners.is_empty() {
        loads.retain(|master, _| with_listeners.contains(master));
        for master in with_listeners {
            loads.entry(master).or_insert(0);
        }
    }

    // A load counts as similar if it is at least half of the highest.
    let highest = loads.values().copied().max()?;
    let (&master, _) = loads.iter().rfind(|&(_, &load)| load * 2 >= highest)?;

    // Order the master's slots by use. If none was used, fall back to any slot that it owns.
    let mut slots: Vec<Slot> =
        usage.keys().copied().filter(|&slot| shards.owner(slot) == Some(master)).collect();
    slots.shared_sort_by_key(|slot| Reverse(usage.get(slot)));
    let slot = match slots.first() {
        Some(&busiest) => busiest,
        None => Slot::all().find(|&slot| shards.owner(slot) == Some(master))?,
    };
    Some(FaultTarget { master, slot, slots })
}

/// Returns `failure` as an error if an action has waited for too long.
fn fail_if_overdue(session: &LiveSession<'_>, waited: Span, failure: &str) -> Result<(), String> {
    let timeouts = session.plan().nodes.iter().map(|node| node.config.node_timeout.0);
    let node_timeout_ms = timeouts.max().unwrap_or(0).unsigned_abs();
    let limit = ACTION_TIMEOUT + Span(node_timeout_ms.saturating_mul(NODE_TIMEOUTS_MAX * 1_000));
    if waited > limit {
        return Err(failure.to_owned());
    }
    Ok(())
}

fn is_master(session: &LiveSession<'_>, node: NodeNo) -> bool {
    session.world().node(node).is_some_and(|server| server.dataset_state().is_master)
}

/// Sends CLUSTER FAILOVER, unless the last attempt may still succeed.
fn request_failover(
    session: &mut LiveSession<'_>,
    replica: NodeNo,
    last_attempt: &mut Option<Time>,
) {
    if last_attempt.is_none_or(|last| session.now() >= last + PROMOTE_INTERVAL) {
        *last_attempt = Some(session.now());
        send(session, replica, vec![args(["CLUSTER", "FAILOVER"])]);
    }
}

fn password(session: &LiveSession<'_>, node: NodeNo) -> Option<String> {
    session.world().node(node)?.config.get("requirepass").filter(|password| !password.is_empty())
}

/// Sends commands on a new connection. The replies are ignored, because a goal checks the effect.
fn send(session: &mut LiveSession<'_>, node: NodeNo, commands: Vec<Args>) {
    let client = session.new_client();
    session.apply_client_action(client, ClientAction::Connect(session.world().address(node), None));
    let login = password(session, node).map(|password| args(["AUTH", &password]));
    let opening = login.into_iter().chain([args(["CLIENT", "SETNAME", OPERATOR_NAME])]);
    for command in opening.chain(commands).chain([args(["QUIT"])]) {
        session.apply_client_action(client, ClientAction::Send(Arc::new(command)));
    }
}

/// Sends MIGRATE for a batch of keys of each slot. Returns false if no keys are left.
fn migrate(session: &mut LiveSession<'_>, from: NodeNo, to: NodeNo, slots: &[Slot]) -> bool {
    const TIMEOUT_MS: &str = "5000";

    // A source that is down may still have keys.
    let Some(source) = session.world().node(from) else { return true };
    let address = session.world().address(to);
    let ip = address.ip().to_string();
    let port = address.port().to_string();
    let login = password(session, to).map_or_else(Vec::new, |password| args(["AUTH", &password]));

    let mut commands = Vec::new();
    for (number, keys) in source.keys.databases() {
        let database = number.to_string();
        for &slot in slots.iter().filter(|&&slot| keys.count_in_slot(slot) > 0) {
            // The single key argument must be empty if KEYS follows.
            let head = args(["MIGRATE", &ip, &port, "", &database, TIMEOUT_MS]);
            let batch = args(keys.keys_in_slot(slot).take(MIGRATE_BATCH));
            commands.push(args(["SELECT", &database]));
            commands.push([head, login.clone(), args(["KEYS"]), batch].concat());
        }
    }

    if commands.is_empty() {
        return false;
    }
    send(session, from, commands);
    true
}
