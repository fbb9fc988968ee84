//! The faults of `sim serve --faults`, each as a list of actions.

use std::net::SocketAddr;

use crate::live::free_port;
use sim_analysis::traffic::{FaultName, ShardLayout};
use sim_core::{Args, SharedSort, Slot, Span, args};
use sim_engine::{NodeNo, ProcessStatus, World};
use sim_node::clients::command::pauses_writes;
use sim_runner::LiveSession;

/// How long a replaced master stays frozen or isolated. Clients get this long to find its successor.
const REPLACED_MASTER_DOWNTIME: Span = Span::millis(1_500);
/// The pause after each stage of a reshard or a rolling restart.
const STAGE_PAUSE: Span = Span::millis(500);
/// The delay of slow replies. It exceeds the usual client timeout of 5 s.
const REPLY_DELAY: Span = Span::secs(6);
/// The period whose replies are delayed.
const SLOW_REPLY_DURATION: Span = Span::secs(3);
/// The maximum number of slots that a reshard moves.
const MOVED_SLOTS_MAX: usize = 64;

/// The master that a fault hits.
#[derive(Debug, Clone)]
pub(super) struct FaultTarget {
    pub(super) master: NodeNo,
    /// The slot that the clients use most.
    pub(super) slot: Slot,
    /// The master's slots that the clients use, busiest first.
    pub(super) slots: Vec<Slot>,
}

#[derive(Debug, Clone)]
pub(super) enum FaultAction {
    /// Runs a step. It must not take virtual time, because time has to follow the wall clock.
    Step(String),
    /// Sends commands to a node, as an administrator would.
    Send(NodeNo, Vec<Args>),
    /// Sends MIGRATE for the keys in these slots until the source has none left.
    Migrate {
        source: NodeNo,
        destination: NodeNo,
        slots: Vec<Slot>,
    },
    /// Sends CLUSTER FAILOVER to a replica, again after each timeout, until it is a master.
    Promote(NodeNo),
    Sleep(Span),
    Await(FaultGoal),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum FaultGoal {
    /// Another master has taken the slot from this node.
    Replaced(NodeNo, Slot),
    Unpaused(NodeNo),
    Stopped(NodeNo),
    RunningAt(NodeNo, SocketAddr),
    /// The node is a replica, and its link to the master is up.
    Synced(NodeNo),
    Healthy,
}

impl FaultGoal {
    pub(super) fn is_reached(self, world: &World) -> bool {
        match self {
            FaultGoal::Replaced(node, slot) => {
                ShardLayout::of(world).owner(slot).is_some_and(|owner| owner != node)
            }
            FaultGoal::Unpaused(node) => !world.node(node).is_some_and(pauses_writes),
            FaultGoal::Stopped(node) => world.status(node) == ProcessStatus::Down,
            FaultGoal::RunningAt(node, address) => {
                world.status(node) == ProcessStatus::Running && world.address(node) == address
            }
            FaultGoal::Synced(node) => {
                world.node(node).is_some_and(|server| server.replication.upstream.is_connected())
            }
            FaultGoal::Healthy => ShardLayout::of(world).is_healthy(world),
        }
    }

    /// Describes the failure to reach the goal.
    pub(super) const fn failure_message(self) -> &'static str {
        match self {
            FaultGoal::Replaced(..) => "no other master took over the slots",
            FaultGoal::Unpaused(_) => "the old master did not end its write pause",
            FaultGoal::Stopped(_) => "a node did not shut down",
            FaultGoal::RunningAt(..) => "a node did not start",
            FaultGoal::Synced(_) => "a replica did not sync",
            FaultGoal::Healthy => "the cluster did not recover",
        }
    }
}

/// Returns the actions that inject a fault and wait for the recovery, or the reason why the fault
/// does not apply to this cluster.
pub(super) fn actions(
    fault: FaultName,
    target: &FaultTarget,
    session: &LiveSession<'_>,
) -> Result<Vec<FaultAction>, &'static str> {
    use FaultAction::{Await, Promote, Sleep, Step};
    let world = session.world();
    let master = target.master;
    let name = session.plan().name(master);

    let mut actions = match fault {
        FaultName::All | FaultName::Baseline => return Ok(Vec::new()),
        FaultName::Kill => vec![Step(format!("kill {name}")), await_takeover(target, world)?],
        FaultName::Freeze => vec![Step(format!("pause {name}")), await_takeover(target, world)?],
        FaultName::FreezeResume => vec![
            Step(format!("pause {name}")),
            await_takeover(target, world)?,
            Sleep(REPLACED_MASTER_DOWNTIME),
            Step(format!("resume {name}")),
        ],
        FaultName::PowerOff => {
            vec![Step(format!("power-off {name}")), await_takeover(target, world)?]
        }
        FaultName::Partition => vec![
            Step(format!("isolate {name}")),
            await_takeover(target, world)?,
            Sleep(REPLACED_MASTER_DOWNTIME),
            Step("heal".to_owned()),
        ],
        FaultName::Failover => {
            let replica = first_replica(master, world)?;
            // Older releases hold the old master's clients for 10 s, although the failover is over.
            vec![
                Await(FaultGoal::Synced(replica)),
                Promote(replica),
                Await(FaultGoal::Unpaused(master)),
            ]
        }
        FaultName::Reshard => reshard(target, world)?,
        FaultName::RollingRestart => rolling_restart(master, session),
        FaultName::NewAddress => {
            let port = free_port(1).map_err(|_| "no port is free")?;
            let address = SocketAddr::new(world.address(master).ip(), port);
            let step = Step(format!("after 1ms restart {name} at {address}"));
            vec![step, Await(FaultGoal::RunningAt(master, address))]
        }
        FaultName::SlowReplies => {
            let delay = REPLY_DELAY.as_millis();
            let period = SLOW_REPLY_DURATION.as_millis();
            let step = format!("delay {name} -> clients {delay}ms for {period}ms");
            vec![Step(step), Sleep(SLOW_REPLY_DURATION + REPLY_DELAY)]
        }
    };

    actions.push(Await(FaultGoal::Healthy));
    Ok(actions)
}

fn first_replica(master: NodeNo, world: &World) -> Result<NodeNo, &'static str> {
    ShardLayout::replicas(world, master).first().copied().ok_or("the master has no replica")
}

/// Returns the action that waits for a failover. Fails if the target has no replica.
fn await_takeover(target: &FaultTarget, world: &World) -> Result<FaultAction, &'static str> {
    first_replica(target.master, world)?;
    Ok(FaultAction::Await(FaultGoal::Replaced(target.master, target.slot)))
}

/// Moves the slots as redis-cli does. Unlike redis-cli, it can choose the slots, and it leaves them
/// open long enough for clients to get ASK.
fn reshard(target: &FaultTarget, world: &World) -> Result<Vec<FaultAction>, &'static str> {
    use FaultAction::{Await, Migrate, Send, Sleep};
    let source = target.master;
    let masters = ShardLayout::of(world).masters;
    let Some(destination) = masters.into_iter().find(|&node| node != source) else {
        return Err("the cluster has only one master");
    };
    let slots: Vec<Slot> = target.slots.iter().copied().take(MOVED_SLOTS_MAX).collect();

    Ok(vec![
        Send(destination, setslot_commands(world, &slots, "IMPORTING", source)),
        Sleep(STAGE_PAUSE),
        Send(source, setslot_commands(world, &slots, "MIGRATING", destination)),
        Sleep(STAGE_PAUSE),
        Migrate { source, destination, slots: slots.clone() },
        Sleep(STAGE_PAUSE + STAGE_PAUSE),
        Send(destination, setslot_commands(world, &slots, "NODE", destination)),
        Await(FaultGoal::Replaced(source, target.slot)),
        Send(source, setslot_commands(world, &slots, "NODE", destination)),
        Sleep(STAGE_PAUSE),
    ])
}

/// Returns `CLUSTER SETSLOT slot state id` for each slot, with the ID of `node`.
fn setslot_commands(world: &World, slots: &[Slot], state: &str, node: NodeNo) -> Vec<Args> {
    let bus = world.node(node).and_then(|server| server.cluster());
    let id = bus.map(|bus| bus.id_of(world.ids(), bus.myself).to_string()).unwrap_or_default();
    slots
        .iter()
        .map(|slot| args(["CLUSTER", "SETSLOT", &slot.number().to_string(), state, &id]))
        .collect()
}

/// Restarts every node, one shard at a time. A master first hands its slots over to a replica.
fn rolling_restart(first: NodeNo, session: &LiveSession<'_>) -> Vec<FaultAction> {
    use FaultAction::{Await, Promote, Sleep};
    let world = session.world();
    let mut masters = ShardLayout::of(world).masters;
    // Move `first` to the front.
    masters.shared_sort_by_key(|&master| master != first);

    let mut actions = Vec::new();
    for master in masters {
        let replicas = ShardLayout::replicas(world, master);
        let Some(&successor) = replicas.first() else {
            actions.extend(restart(session, master, FaultGoal::Healthy));
            continue;
        };
        for &replica in &replicas {
            actions.extend(restart(session, replica, FaultGoal::Synced(replica)));
        }

        // A replica that has just started needs a moment to connect to the voters.
        actions.extend([Sleep(STAGE_PAUSE + STAGE_PAUSE), Promote(successor)]);
        actions.extend([
            Await(FaultGoal::Synced(master)),
            Await(FaultGoal::Healthy),
            Sleep(STAGE_PAUSE),
        ]);
        actions.extend(restart(session, master, FaultGoal::Synced(master)));
    }
    actions
}

/// Returns the actions that restart a node, and then wait for `ready` and a healthy cluster.
fn restart(session: &LiveSession<'_>, node: NodeNo, ready: FaultGoal) -> [FaultAction; 7] {
    use FaultAction::{Await, Sleep, Step};
    let name = session.plan().name(node);
    [
        Step(format!("after 1ms stop {name}")),
        Await(FaultGoal::Stopped(node)),
        Sleep(STAGE_PAUSE),
        Step(format!("after 1ms start {name}")),
        Await(FaultGoal::RunningAt(node, session.world().address(node))),
        Await(ready),
        Await(FaultGoal::Healthy),
    ]
}
