//! Replays a [`ServiceLog`] for the scenario's clients and for each side of each partition.

use crate::network::graph::Paths;
use crate::network::{NodeNo, Site};
use crate::service::cluster::{ServingNodes, SlotClient};
use crate::service::log::ServiceChange;
use crate::service::majority::MinorityPeriod;
use crate::service::stale_masters::Takeovers;
use crate::service::{ServiceHistory, ServiceLog, ServiceRecord, SideService, SlotService};
use crate::world::Fault;
use sim_core::{OwnedRun, Owners, SharedSort, Slot, Time};

const ALL_SLOTS: (Slot, Slot) = (Slot::FIRST, Slot::LAST);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplayDetail {
    ClientsOnly,
    Full,
}

/// The clients at one place in the network.
struct Viewpoint {
    /// Whether each node is reachable.
    is_reachable: Vec<bool>,
    clients: Owners<SlotClient>,
    history: ServiceHistory,
}

struct ServiceReplay<'a> {
    cluster: ServingNodes<'a>,
    detail: ReplayDetail,
    /// With [`ReplayDetail::ClientsOnly`], only the paths to and from the clients are up to date.
    paths: Paths,
    clients: Viewpoint,
    sides: Vec<(Vec<NodeNo>, Viewpoint)>,
    past_sides: Vec<SideService>,
    /// The periods in which the clients reach only the majority side, in time order.
    majority_only_periods: Vec<MinorityPeriod>,
    /// The exclusions so far. They are only collected with [`ReplayDetail::Full`].
    exclusions: Vec<MinorityPeriod>,
    takeovers: Takeovers,
    /// The slot ranges that the changes of the current instant may have affected.
    affected: Vec<(Slot, Slot)>,
}

/// Builds the record of service for a run that ends at `end`, except for the majority side. Also
/// returns the exclusions, which the caller needs to compute that side.
pub(super) fn replay(
    log: &ServiceLog,
    end: Time,
    detail: ReplayDetail,
    majority_only_periods: Vec<MinorityPeriod>,
) -> (ServiceRecord, Vec<MinorityPeriod>) {
    let node_count = log.node_count();
    let members = log.members();
    let all_reachable = vec![true; node_count];
    let mut replay = ServiceReplay {
        cluster: ServingNodes::new(node_count, &log.names),
        detail,
        paths: Paths::new(node_count as u32),
        clients: Viewpoint::new(Time::ZERO, all_reachable),
        sides: Vec::new(),
        past_sides: Vec::new(),
        majority_only_periods,
        exclusions: Vec::new(),
        takeovers: Takeovers::new(node_count),
        affected: Vec::new(),
    };

    // Simultaneous changes are applied together, since the state between them may be inconsistent.
    for instant in log.changes.chunk_by(|(at, _), (next_at, _)| at == next_at) {
        replay.step(instant, &members);
    }
    replay.finish(log, end)
}

impl ServiceReplay<'_> {
    /// Applies all changes of one instant, and then evaluates the affected slots.
    fn step(&mut self, changes: &[(Time, ServiceChange)], members: &[NodeNo]) {
        let (at, _) = changes[0];
        let mut has_network_changed = false;
        for (_, change) in changes {
            self.apply(change);
            has_network_changed |= matches!(change, ServiceChange::Network(_));
        }

        if has_network_changed {
            for (node, is_reachable) in (0..).map(NodeNo).zip(&mut self.clients.is_reachable) {
                *is_reachable = is_connected(&self.paths, Site::Clients, node.into());
            }
            if let Ok(index) =
                self.majority_only_periods.binary_search_by_key(&at, |period| period.from)
            {
                self.clients
                    .is_reachable
                    .clone_from(&self.majority_only_periods[index].is_in_majority);
            }
        }

        if self.detail == ReplayDetail::Full {
            if has_network_changed {
                self.set_sides(at, sides(&self.paths, members));
                self.track_exclusion(at);
                self.takeovers.set_paths(at, &self.paths);
            }
            self.takeovers.update(changes, &self.cluster);
        }

        self.evaluate(at);
    }

    fn track_exclusion(&mut self, at: Time) {
        if let Some(last) = self.exclusions.last_mut() {
            last.to = last.to.min(at);
        }
        let masters = self.cluster.masters();
        self.exclusions.extend(MinorityPeriod::find(
            at,
            self.cluster.nodes.len(),
            &masters,
            |from, to| is_connected(&self.paths, from.into(), to.into()),
        ));
    }

    /// Ends all histories at `end`, and cuts the cluster's startup from them.
    fn finish(mut self, log: &ServiceLog, end: Time) -> (ServiceRecord, Vec<MinorityPeriod>) {
        self.set_sides(end, Vec::new());

        let mut clients = self.clients.history;
        clients.end = end;
        clients.is_partial = log.is_partial;
        clients.skip_startup(log.first_disturbance);

        let mut sides = self.past_sides;
        for side in &mut sides {
            side.history.start = side.history.start.max(clients.start);
            side.history.is_partial = log.is_partial;
        }
        sides.retain(|side| side.history.start < side.history.end);
        sides.shared_sort_by_key(|side| (side.history.start, side.nodes[0]));

        let stale_periods = self.takeovers.finish(end, &self.cluster);
        (ServiceRecord { clients, sides, stale_periods, majority: None }, self.exclusions)
    }

    /// Applies a change to the cluster, and notes the slots whose service it may affect.
    fn apply(&mut self, change: &ServiceChange) {
        match *change {
            ServiceChange::Node(node, change) => {
                let state = &mut self.cluster.nodes[node.index()];
                let was_retaining_clients = state.pauses_writes || state.withholds_redirects();
                state.apply(change);

                // Held writes, CLUSTERDOWN and ASK tie clients to nodes that do not own their slots.
                if was_retaining_clients
                    || state.withholds_redirects()
                    || !self.cluster.routes.is_empty()
                {
                    self.affected.push(ALL_SLOTS);
                } else {
                    self.affected
                        .extend(state.claims.runs().iter().map(|run| (run.first, run.last)));
                }
            }
            ServiceChange::Claim { node, first, last, is_owner } => {
                let has_claims = !self.cluster.nodes[node.index()].claims.runs().is_empty();
                if is_owner || has_claims {
                    self.cluster.claim(node, first, last, is_owner);
                    self.affected.push((first, last));
                }
            }
            ServiceChange::Unassigned { node, first, last, is_unassigned } => {
                self.cluster.unassign(node, first, last, is_unassigned);
                self.affected.push((first, last));
            }
            ServiceChange::Route(node, slot, route) => {
                match route {
                    Some(route) => self.cluster.routes.insert((slot, node), route),
                    None => self.cluster.routes.remove(&(slot, node)),
                };
                self.affected.push((slot, slot));
            }
            ServiceChange::Network(ref fault) => {
                // The paths between nodes only matter for partition sides and takeovers.
                if self.detail == ReplayDetail::Full || !is_between_nodes(fault) {
                    fault.change_paths(&mut self.paths);
                }
                self.affected.push(ALL_SLOTS);
            }
            ServiceChange::Promoted { .. } => {}
        }
    }

    fn evaluate(&mut self, at: Time) {
        if self.affected.contains(&ALL_SLOTS) {
            self.affected.clear();
            self.affected.push(ALL_SLOTS);
        }
        self.affected.dedup();

        for range in self.affected.drain(..) {
            self.clients.evaluate(at, range, &self.cluster);
            for (_, side) in &mut self.sides {
                side.evaluate(at, range, &self.cluster);
            }
        }
    }

    /// Ends the sides that no longer exist, and starts the new ones.
    fn set_sides(&mut self, at: Time, sides: Vec<Vec<NodeNo>>) {
        for (nodes, side) in self.sides.extract_if(.., |(nodes, _)| !sides.contains(nodes)) {
            let history = ServiceHistory { end: at, ..side.history };
            self.past_sides.push(SideService { nodes, history });
        }

        for nodes in sides {
            if self.sides.iter().any(|(known, _)| *known == nodes) {
                continue;
            }
            let mut reach = vec![false; self.cluster.nodes.len()];
            for node in &nodes {
                reach[node.index()] = true;
            }
            self.sides.push((nodes, Viewpoint::new(at, reach)));
        }
    }
}

impl Viewpoint {
    fn new(start: Time, is_reachable: Vec<bool>) -> Viewpoint {
        let clients = Owners::full(SlotClient {
            current_node: None,
            held_by: None,
            service: SlotService::UNCLAIMED,
        });
        Viewpoint {
            is_reachable,
            clients,
            history: ServiceHistory { start, ..ServiceHistory::default() },
        }
    }

    fn evaluate(&mut self, at: Time, (from, to): (Slot, Slot), cluster: &ServingNodes<'_>) {
        // Visit the range in pieces whose slots have the same client state and claimants.
        let mut next = Some(from);
        while let Some(first) = next {
            let before = self.clients.within(first, to).next().expect("the map covers all slots");
            let (claimants, last) = cluster.claimants(first, before.last);
            let client = cluster.serve(before.owner, first, claimants, &self.is_reachable);

            if client != before.owner {
                self.clients.assign(first, last, Some(client));
            }
            if client.service != before.owner.service {
                self.history.changes.push((at, OwnedRun { first, last, owner: client.service }));
            }
            next = Slot::new(last.number() + 1).filter(|&slot| slot <= to);
        }
    }
}

/// Returns true if a fault only cuts or restores paths from one node to another.
fn is_between_nodes(fault: &Fault) -> bool {
    match fault {
        Fault::Partition(_) => true,
        Fault::Cut(paths) | Fault::Mend(paths) => {
            paths.iter().all(|path| matches!(path, (Site::Node(_), Site::Node(_))))
        }
        _ => false,
    }
}

/// Returns true if TCP works between two sites, which needs both directions.
fn is_connected(paths: &Paths, from: Site, to: Site) -> bool {
    !paths.between(from, to).is_closed() && !paths.between(to, from).is_closed()
}

/// Returns the connected groups of `members`, or nothing if there is only one.
fn sides(paths: &Paths, members: &[NodeNo]) -> Vec<Vec<NodeNo>> {
    let mut sides = Vec::new();
    let mut remaining = members.to_vec();
    while let Some(start) = remaining.pop() {
        // A breadth-first search, in which `side` is also the queue.
        let mut side = vec![start];
        let mut visited = 0;
        while let Some(&node) = side.get(visited) {
            side.extend(
                remaining.extract_if(.., |&mut peer| is_connected(paths, node.into(), peer.into())),
            );
            visited += 1;
        }
        side.sort_unstable();
        sides.push(side);
    }

    if sides.len() == 1 {
        sides.clear();
    }
    sides
}
