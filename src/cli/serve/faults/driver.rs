//! Injects one fault into a served cluster, and measures how the command copes with it.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;

use crate::cli::args::FaultName;
use crate::cli::serve::faults::catalogue::{self, FaultAction, FaultTarget};
use crate::cli::serve::faults::measurement::{FaultMeasurement, FaultStage, MeasuredWrites};
use sim_advice::traffic::{OPERATOR_NAME, ShardLayout, TrafficAudit, WorkWindow};
use sim_engine::network::NodeNo;
use sim_engine::stage::external::ClientAction;
use sim_engine::world::ProcessStatus;
use sim_runner::runner::session::LiveSession;
use sim_store::resp::{Args, args};
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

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
const ACTION_MAX: Span = Span::secs(30);
const NODE_TIMEOUTS_MAX: u64 = 6;

/// A fault that has begun.
struct InjectedFault {
    shards: ShardLayout,
    victim: NodeNo,
    began: Time,
    actions: VecDeque<FaultAction>,
    /// When the first of `actions` started.
    action_began: Time,
    /// When the first of `actions` last sent CLUSTER FAILOVER.
    last_attempt: Option<Time>,
    recovered: Option<Time>,
}

pub(super) struct FaultDriver {
    fault: FaultName,
    timeout: Span,
    audit: Rc<RefCell<TrafficAudit>>,
    launched: Time,
    next_check: Time,
    injected: Option<InjectedFault>,
    /// The reason why the fault could not run its course.
    obstacle: Option<String>,
    is_timed_out: bool,
}

impl FaultDriver {
    pub(super) fn new(fault: FaultName, timeout: Span) -> FaultDriver {
        FaultDriver {
            fault,
            timeout,
            audit: Rc::default(),
            launched: Time::ZERO,
            next_check: Time::ZERO,
            injected: None,
            obstacle: None,
            is_timed_out: false,
        }
    }

    /// Does whatever is due. Returns `Break` if the command must be stopped.
    pub(super) fn drive(&mut self, session: &mut LiveSession<'_>) -> ControlFlow<()> {
        let now = session.now();
        // The session holds the other reference, unless it is new or `SIM reset` has replaced it.
        if Rc::strong_count(&self.audit) == 1 {
            if self.injected.take().is_some() && self.fault != FaultName::Baseline {
                self.obstacle = Some("the command reset the cluster after the fault".to_owned());
                return ControlFlow::Break(());
            }
            self.audit = Rc::new(RefCell::new(TrafficAudit::joining(session.world())));
            session.observe(Box::new(Rc::clone(&self.audit)));
            (self.launched, self.next_check) = (now, now);
        }
        if now < self.next_check {
            return ControlFlow::Continue(());
        }
        self.next_check = now + CHECK_INTERVAL;
        let first_served = self.audit.borrow().first_served();
        let is_due = self.injected.is_none() && first_served.is_some_and(|at| now >= at + WARM_UP);
        let begun = if is_due { self.inject(session) } else { Ok(()) };
        self.obstacle = begun.and_then(|()| self.act(session)).err();
        let waiting_since = match &self.injected {
            Some(fault) => fault.recovered,
            None => first_served.is_none().then_some(self.launched),
        };
        self.is_timed_out = waiting_since.is_some_and(|since| now >= since + self.timeout);
        match self.is_timed_out || self.obstacle.is_some() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }

    fn inject(&mut self, session: &LiveSession<'_>) -> Result<(), String> {
        let shards = ShardLayout::of(session.world());
        let target = choose_target(self.fault, &shards, &self.audit.borrow());
        let target = target.ok_or("no master owns the keys that the command uses")?;
        let actions = catalogue::actions(self.fault, &target, session)?.into();
        let (victim, began) = (target.master, session.now());
        self.injected = Some(InjectedFault {
            shards,
            victim,
            began,
            actions,
            action_began: began,
            last_attempt: None,
            recovered: None,
        });
        Ok(())
    }

    /// Executes actions until one has to wait.
    fn act(&mut self, session: &mut LiveSession<'_>) -> Result<(), String> {
        let Some(fault) = &mut self.injected else { return Ok(()) };
        while let Some(action) = fault.actions.front() {
            let waited = session.now().since(fault.action_began);
            let failure = match action {
                FaultAction::Step(line) => {
                    session.step(line).map_err(|error| format!("`{line}` failed: {error}"))?;
                    None
                }
                FaultAction::Send(node, commands) => {
                    send(session, *node, commands.clone());
                    None
                }
                FaultAction::Migrate(from, to, slots) => {
                    self.next_check = session.now() + MIGRATE_INTERVAL;
                    migrate(session, *from, *to, slots).then_some("the keys did not migrate")
                }
                FaultAction::Promote(node) => {
                    let server = session.world().node(*node);
                    let is_promoted = server.is_some_and(|server| server.dataset_state().is_master);
                    let is_due = |last: Time| session.now() >= last + PROMOTE_INTERVAL;
                    if !is_promoted && fault.last_attempt.is_none_or(is_due) {
                        fault.last_attempt = Some(session.now());
                        send(session, *node, vec![args(["CLUSTER", "FAILOVER"])]);
                    }
                    (!is_promoted).then_some("a replica was not promoted")
                }
                FaultAction::Sleep(span) if waited < *span => return Ok(()),
                FaultAction::Sleep(_) => None,
                FaultAction::Await(goal) => {
                    (!goal.is_reached(session.world())).then(|| goal.failure())
                }
            };
            if let Some(failure) = failure {
                let timeouts = session.plan().nodes.iter().map(|node| node.config.node_timeout.0);
                let node_timeout = timeouts.max().unwrap_or(0).unsigned_abs();
                let limit =
                    ACTION_MAX + Span(node_timeout.saturating_mul(NODE_TIMEOUTS_MAX * 1_000));
                return if waited > limit { Err(failure.to_owned()) } else { Ok(()) };
            }
            fault.actions.pop_front();
            (fault.action_began, fault.last_attempt) = (session.now(), None);
        }
        fault.recovered.get_or_insert(session.now());
        Ok(())
    }

    /// Ends the run after the command has exited or timed out.
    pub(super) fn measure(&mut self, session: &mut LiveSession<'_>) -> FaultMeasurement {
        let ended = session.now();
        let recovered = self.injected.as_ref().and_then(|fault| fault.recovered);
        let stage = match (&self.obstacle, &self.injected) {
            (Some(obstacle), _) => FaultStage::Obstructed(obstacle.clone()),
            (_, Some(_)) if recovered.is_some() => FaultStage::Recovered,
            (_, Some(_)) => FaultStage::DuringFault,
            _ if self.audit.borrow().first_served().is_some() => FaultStage::BeforeFault,
            _ if self.audit.borrow().connection_count() > 0 => FaultStage::NoKeys,
            _ => FaultStage::NoConnection,
        };
        let was_stopped = self.is_timed_out || self.obstacle.is_some();
        self.audit.borrow_mut().end_clients();
        // Only the end of the fault decides which writes survive, so fast-forward to it.
        while stage == FaultStage::DuringFault
            && self.injected.as_ref().is_some_and(|fault| fault.recovered.is_none())
            && self.act(session).is_ok()
        {
            session.pass(session.now() + MIGRATE_INTERVAL);
        }
        let audit = self.audit.borrow();
        let mut measurement = FaultMeasurement {
            stage,
            was_stopped,
            writes: MeasuredWrites::of(&audit.writes(session.world()), self.fault),
            ..FaultMeasurement::default()
        };
        let Some(InjectedFault { shards, victim, began, .. }) = &self.injected else {
            return measurement;
        };
        let since_fault = |at: Time| at.since(*began).as_micros();
        measurement.victim = Some((victim.0, session.plan().name(*victim)));
        measurement.idle_us = ended.since(audit.last_served().unwrap_or_default().max(*began)).0;
        if let Some(recovered) = recovered {
            let status = session.world().status(*victim);
            let is_victim_gone = !matches!(status, ProcessStatus::Running | ProcessStatus::Blocked);
            let window = WorkWindow {
                shards,
                victim: *victim,
                is_victim_gone,
                began: *began,
                recovered,
                ended,
            };
            measurement.fault_us = Some(since_fault(recovered));
            measurement.watched_us = ended.since(recovered).as_micros();
            measurement.work = Some(audit.work(&window));
        }
        measurement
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
    let usage = audit.slot_usage(shards, audit.first_served()? + Span(WARM_UP.0 / 3));
    let mut loads: BTreeMap<NodeNo, u64> = BTreeMap::new();
    for (master, count) in usage.iter().filter_map(|(&slot, n)| Some((shards.owner(slot)?, n))) {
        *loads.entry(master).or_default() += count;
    }

    // Consumers and subscribers send little, but are the most likely to miss the loss of a master.
    let mut listened = audit.nodes_with_listeners();
    listened.retain(|node| shards.masters.contains(node));
    if !listened.is_empty() && !matches!(fault, FaultName::Reshard | FaultName::SlowReplies) {
        loads =
            listened.iter().map(|node| (*node, loads.get(node).copied().unwrap_or(0))).collect();
    }

    let highest = loads.values().copied().max()?;
    let (&master, _) = loads.iter().rfind(|&(_, &load)| load * 2 >= highest)?;
    let mut slots: Vec<Slot> =
        usage.keys().copied().filter(|&slot| shards.owner(slot) == Some(master)).collect();
    slots.sort_by_key(|slot| Reverse(usage.get(slot)));
    let any_slot = || Slot::all().find(|&slot| shards.owner(slot) == Some(master));
    Some(FaultTarget { master, slot: slots.first().copied().or_else(any_slot)?, slots })
}

fn password(session: &LiveSession<'_>, node: NodeNo) -> Option<String> {
    session.world().node(node)?.config.get("requirepass").filter(|password| !password.is_empty())
}

/// Sends commands on a new connection. The replies are ignored, because a goal checks the effect.
fn send(session: &mut LiveSession<'_>, node: NodeNo, commands: Vec<Args>) {
    let client = session.new_client();
    session.act(client, ClientAction::Connect(session.world().address(node), None));
    let login = password(session, node).map(|password| args(["AUTH", &password]));
    let opening = login.into_iter().chain([args(["CLIENT", "SETNAME", OPERATOR_NAME])]);
    for command in opening.chain(commands).chain([args(["QUIT"])]) {
        session.act(client, ClientAction::Send(Arc::new(command)));
    }
}

/// Sends MIGRATE for a batch of keys of each slot. Returns false if no keys are left.
fn migrate(session: &mut LiveSession<'_>, from: NodeNo, to: NodeNo, slots: &[Slot]) -> bool {
    let Some(source) = session.world().node(from) else { return true };
    let address = session.world().address(to);
    let (ip, port) = (address.ip().to_string(), address.port().to_string());
    let login = password(session, to).map_or_else(Vec::new, |password| args(["AUTH", &password]));
    let mut commands = Vec::new();
    for (number, keys) in source.keys.databases() {
        let database = number.to_string();
        let opening =
            [args(["MIGRATE", &ip, &port, "", &database, "5000"]), login.clone()].concat();
        for &slot in slots.iter().filter(|&&slot| keys.count_in_slot(slot) > 0) {
            let batch = args(keys.keys_in_slot(slot).take(MIGRATE_BATCH));
            commands.push(args(["SELECT", &database]));
            commands.push([opening.clone(), args(["KEYS"]), batch].concat());
        }
    }
    let has_keys = !commands.is_empty();
    if has_keys {
        send(session, from, commands);
    }
    has_keys
}
