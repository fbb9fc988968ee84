//! Decides when the rest of a run can no longer change its outcome.

use std::net::SocketAddr;

use crate::trial::availability::since_fault;
use crate::trial::running_nodes;
use sim_core::{Ids, Millis, Span, Time};
use sim_engine::{
    Downtime, Fault, NodeNo, Observer, ProcessStatus, RecordPayload, ServiceLog, Simulation, Site,
    Subscription, View, World, WorldRecord,
};
use sim_node::{Bus, ExceededLimit, Flags, Notice, UnavailableCause};

/// How long a healthy cluster has to stay quiescent.
const QUIESCENT_FOR: Span = Span::secs(2);
/// A ping that has been unanswered for this long may still lead to a PFAIL flag.
const OVERDUE_PING: Millis = Millis(500);

/// An observer of faults and protocol events.
#[derive(Debug, Default)]
pub(super) struct ActivityMonitor {
    last_event: Time,
    /// The time of the last fault, apart from starting a process.
    pub(super) last_fault: Time,
    /// The processes that have received SIGTERM.
    terminating: Vec<NodeNo>,
    pub(super) service: ServiceLog,
    /// The outages that are going on, unless a record has arrived since they were computed.
    cached_outages: Option<Downtime>,
    pub(super) partitions_clients: bool,
    /// The replicas that have exceeded a limit of their output buffer, until they are counted.
    pub(super) dropped_replicas: Vec<(SocketAddr, ExceededLimit)>,
}

impl Observer for ActivityMonitor {
    fn subscription(&self) -> Subscription {
        View::FULL_SUBSCRIPTION
    }

    fn wants_data_record(&self) -> bool {
        true
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        self.service.apply(record.at, &record.payload);
        self.cached_outages = None;
        if View::BRIEF_SUBSCRIPTION.covers(&record.payload) {
            self.last_event = record.at;
        }

        match record.payload {
            RecordPayload::Fault(Fault::Start(_)) => {}
            RecordPayload::Fault(fault) => {
                self.last_fault = record.at;
                if let Fault::Terminate(node) = fault {
                    self.terminating.push(*node);
                }
                if let Fault::Cut(paths) = fault {
                    self.partitions_clients |= paths
                        .iter()
                        .any(|&(from, to)| from == Site::Clients || to == Site::Clients);
                }
            }
            RecordPayload::Exited { node, .. } => self.terminating.retain(|&other| other != node),
            RecordPayload::Notice {
                notice: Notice::OutputLimitExceeded { ip, port, limit },
                ..
            } => self.dropped_replicas.push((SocketAddr::new(ip, port), limit)),
            _ => {}
        }
    }
}

impl ActivityMonitor {
    pub(super) fn is_in_final_save(&self, world: &World, node: NodeNo) -> bool {
        self.terminating.contains(&node) && world.status(node) == ProcessStatus::Blocked
    }

    /// Returns true if the cluster has been quiet for long enough to rule out further changes.
    /// Time before `since` does not count.
    ///
    /// Only mutates `self` to cache the ongoing outages.
    pub(super) fn has_settled(
        &mut self,
        simulation: &Simulation,
        fault_at: Time,
        since: Time,
    ) -> bool {
        let quiet_for = simulation.now().since(self.last_event.max(since));
        if quiet_for < QUIESCENT_FOR || !self.terminating.is_empty() {
            return false;
        }

        let ongoing_outages = self.cached_outages.get_or_insert_with(|| {
            since_fault(&self.service.clients(simulation.now()), fault_at)
                .filter(|period| period.is_ongoing)
        });
        // A pause or a stall will end by itself, however quiet the cluster is until then.
        let mut causes =
            ongoing_outages.periods().iter().filter_map(|period| period.service.access.cause());
        if causes
            .any(|cause| matches!(cause, UnavailableCause::Pause(_) | UnavailableCause::Blocked))
        {
            return false;
        }

        // A healthy cluster has settled as soon as it is quiescent.
        let world = &simulation.world;
        if !ongoing_outages.is_ongoing()
            && simulation.is_quiescent_ignoring_workloads()
            && !awaits_pong(world)
        {
            return true;
        }

        // Otherwise, every timer that could still change the cluster must have expired.
        let have_timers_expired = quiet_for >= longest_timer(simulation) + QUIESCENT_FOR;
        have_timers_expired && simulation.may_be_stable() && !is_any_loading(world)
    }
}

/// Returns the longest time that the protocol may wait before it acts again.
fn longest_timer(simulation: &Simulation) -> Span {
    // A FAIL flag is cleared two node timeouts after it was set, at the next pong (§6.5).
    let clearing_fail = simulation.node_timeout().times(3);
    if members(&simulation.world).any(|(_, bus)| may_start_election(bus)) {
        return clearing_fail.max(simulation.max_idle_interval());
    }
    clearing_fail
}

fn is_any_loading(world: &World) -> bool {
    members(world).filter_map(|(node, _)| world.node(node)).any(|server| server.is_loading())
}

fn members(world: &World) -> impl Iterator<Item = (NodeNo, &Bus)> {
    running_nodes(world).filter_map(|node| Some((node, world.node(node)?.cluster()?)))
}

/// Returns true if a node is waiting in vain for a peer that it has not marked as FAIL. The cluster
/// then only looks healthy because the node timeout has not passed yet.
fn awaits_pong(world: &World) -> bool {
    members(world).any(|(node, bus)| {
        let now = world.clock(node).millis();
        bus.table.order().iter().any(|&peer| {
            let sent = bus.table.ping_sent(peer);
            sent != Millis(0)
                && now.0 - sent.0 > OVERDUE_PING.0
                && !bus.table.flags(peer).any(Flags::FAIL)
        })
    })
}

fn may_start_election(bus: &Bus) -> bool {
    bus.my_master().is_some_and(|master| bus.table.flags(master).any(Flags::FAIL))
}
