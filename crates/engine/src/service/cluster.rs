//! The state of all nodes at one instant, and the node that a client would use for a slot.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::service::log::NodeServiceChange;
use crate::service::{FailoverVeto, SlotService};
use sim_core::{NodeIx, Owners, Slot};
use sim_node::{Access, AskTarget, Epoch, SlotRoute, UnavailableCause};

pub(super) struct ServingNodes<'a> {
    pub(super) nodes: Vec<ServingNode>,
    pub(super) routes: BTreeMap<(Slot, NodeNo), SlotRoute>,
    names: &'a BTreeMap<NodeIx, NodeNo>,
    /// The claimants of every slot, as an index into `groups`.
    claimants: Owners<usize>,
    groups: Vec<Vec<NodeNo>>,
    /// The slots after which an unassigned range of some node has begun or ended.
    boundaries: BTreeSet<Slot>,
    group_indexes: BTreeMap<Vec<NodeNo>, usize>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ServingNode {
    /// `None` while the node does not listen.
    admission: Option<Access>,
    pub(super) pauses_writes: bool,
    /// True if the process has lost slots to a peer.
    has_handed_over: bool,
    /// The slots whose owner the node has dropped. It denies owning them in any cluster state.
    unassigned: Owners<()>,
    /// The address, if the node has left its original one.
    moved_to: Option<SocketAddr>,
    is_frozen: bool,
    is_blocked: bool,
    is_avoided: bool,
    pub(super) epoch: Epoch,
    veto: Option<FailoverVeto>,
    /// The slots that the node considers its own, or did when it stopped.
    pub(super) claims: Owners<()>,
}

/// The state of a client that keeps using one slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SlotClient {
    /// The node that last served the client.
    pub(super) current_node: Option<NodeNo>,
    /// The pause in which `home` holds a write of the client.
    pub(super) held_by: Option<UnavailableCause>,
    pub(super) service: SlotService,
}

impl ServingNode {
    pub(super) fn apply(&mut self, change: NodeServiceChange) {
        match change {
            NodeServiceChange::Stopped => {
                self.admission = None;
                self.pauses_writes = false;
                self.is_frozen = false;
            }
            NodeServiceChange::Admission { access, pauses_writes } => {
                self.admission = Some(access);
                self.pauses_writes = pauses_writes;
            }
            NodeServiceChange::Frozen(is_frozen) => self.is_frozen = is_frozen,
            NodeServiceChange::Blocked(is_blocked) => self.is_blocked = is_blocked,
            NodeServiceChange::Avoided(is_avoided) => self.is_avoided = is_avoided,
            NodeServiceChange::HandedOver(has_handed_over) => {
                self.has_handed_over = has_handed_over
            }
            NodeServiceChange::AddressChanged(address) => self.moved_to = Some(address),
            NodeServiceChange::Epoch(epoch) => self.epoch = epoch,
            NodeServiceChange::Veto(veto) => self.veto = veto,
        }
    }

    /// Returns true if the node replies CLUSTERDOWN instead of MOVED for the slots that it has lost.
    pub(super) fn withholds_redirects(&self) -> bool {
        self.has_handed_over
            && matches!(self.access(), Access::Down(UnavailableCause::ClusterDown(_)))
    }

    pub(super) fn access(&self) -> Access {
        match self.admission {
            None => Access::Down(UnavailableCause::Stopped),
            Some(_) if self.is_frozen => Access::Down(UnavailableCause::Suspended),
            Some(loading @ Access::Down(UnavailableCause::Loading)) => loading,
            Some(_) if self.is_blocked => Access::Down(UnavailableCause::Blocked),
            Some(access) => access,
        }
    }
}

impl<'a> ServingNodes<'a> {
    pub(super) fn new(count: usize, names: &'a BTreeMap<NodeIx, NodeNo>) -> Self {
        ServingNodes {
            nodes: vec![ServingNode::default(); count],
            routes: BTreeMap::new(),
            names,
            claimants: Owners::full(0),
            boundaries: BTreeSet::new(),
            groups: vec![Vec::new()],
            group_indexes: BTreeMap::from([(Vec::new(), 0)]),
        }
    }

    /// Adds `node` to the claimants of a slot range, or removes it if `is_owner` is false.
    pub(super) fn claim(&mut self, node: NodeNo, first: Slot, last: Slot, is_owner: bool) {
        self.nodes[node.index()].claims.assign(first, last, is_owner.then_some(()));

        let runs = self.claimants.within(first, last);
        let outdated: Vec<_> =
            runs.filter(|run| self.groups[run.owner].contains(&node) != is_owner).collect();
        for run in outdated {
            let mut group = self.groups[run.owner].clone();
            let position = group.partition_point(|&claimant| claimant < node);
            if is_owner {
                group.insert(position, node);
            } else {
                group.remove(position);
            }
            let index = self.intern_group(group);
            self.claimants.assign(run.first, run.last, Some(index));
        }
    }

    /// Returns the index of a sorted group of claimants, adding the group if it is new.
    fn intern_group(&mut self, group: Vec<NodeNo>) -> usize {
        *self.group_indexes.entry(group).or_insert_with_key(|group| {
            self.groups.push(group.clone());
            self.groups.len() - 1
        })
    }

    pub(super) fn unassign(&mut self, node: NodeNo, first: Slot, last: Slot, is_unassigned: bool) {
        self.nodes[node.index()].unassigned.assign(first, last, is_unassigned.then_some(()));
        self.boundaries.extend(first.number().checked_sub(1).and_then(Slot::new));
        self.boundaries.insert(last);
    }

    /// Returns the claimants of `first`, and the last slot up to `limit` that is treated alike.
    pub(super) fn claimants(&self, first: Slot, limit: Slot) -> (&[NodeNo], Slot) {
        let limit = self.boundaries.range(first..limit).next().copied().unwrap_or(limit);
        let run = self.claimants.within(first, limit).next().expect("the map covers all slots");

        // A slot that is open for migration forms a range of its own.
        let last = match self.routes.range((first, NodeNo(0))..).next() {
            Some((&(open, _), _)) if open == first => first,
            Some((&(open, _), _)) => {
                Slot::new(open.number() - 1).map_or(first, |before_open| before_open.min(run.last))
            }
            None => run.last,
        };
        (&self.groups[run.owner], last)
    }

    /// Returns the nodes that have the newest claim to some slot, whether or not they are running.
    pub(super) fn masters(&self) -> BTreeSet<NodeNo> {
        let groups = self.claimants.runs().iter().map(|run| &self.groups[run.owner]);
        groups
            .filter_map(|group| {
                group.iter().copied().max_by_key(|node| self.nodes[node.index()].epoch)
            })
            .collect()
    }

    /// Returns the next state of a client that reaches the nodes marked in `reach`.
    ///
    /// The client stays with its node as long as that node responds and does not redirect it.
    /// Otherwise it finds the best node at once.
    ///
    /// `client.home` is the client's node, and `claimants` are the nodes that claim the slot.
    pub(super) fn serve(
        &self,
        mut client: SlotClient,
        slot: Slot,
        claimants: &[NodeNo],
        reach: &[bool],
    ) -> SlotClient {
        let (serving_node, best_service) = self.best_service(slot, claimants, reach);

        // A held write is released when the pause on the client's node ends.
        if client.current_node.is_some_and(|home| !self.nodes[home.index()].pauses_writes) {
            client.held_by = None;
        }

        // The client stays with its node, even if another one would serve it better.
        if let Some(service) = self.service_at_current_node(client, slot, claimants, reach) {
            client.service = service;
            // Note which node could have served the client instead.
            if !service.is_served() {
                client.service.served_by = serving_node;
            }
            if let Some(home) = client.current_node
                && let Access::WritesPostponed(pause) = self.nodes[home.index()].access()
            {
                client.held_by = Some(pause);
            }
            return client;
        }

        if serving_node.is_some() {
            return SlotClient { current_node: serving_node, held_by: None, service: best_service };
        }

        // No node serves the slot. The client keeps trying its node until that node shows that it
        // does not claim the slot.
        if let Some(home) = client.current_node
            && !claimants.contains(&home)
            && self.access(home, reach).is_responsive()
        {
            client.current_node = None;
        }
        client.service = best_service;
        client
    }

    /// Returns the claimant that serves a slot, if any, and the best service among all claimants.
    pub(super) fn best_service(
        &self,
        slot: Slot,
        claimants: &[NodeNo],
        reach: &[bool],
    ) -> (Option<NodeNo>, SlotService) {
        // Prefer full service, then reads only, then any reply, and then the highest epoch.
        let offers = claimants.iter().map(|&node| (node, self.request(node, slot, reach)));
        let best = offers.min_by_key(|&(node, service)| {
            let is_down = matches!(service.access, Access::Down(_));
            let epoch = self.nodes[node.index()].epoch;
            (!service.is_served(), is_down, !service.access.is_responsive(), Reverse(epoch))
        });

        match best {
            Some((node, service)) if service.is_served() => (Some(node), service),
            Some((_, service)) => (None, service),
            None => (None, SlotService::UNCLAIMED),
        }
    }

    /// Returns the service that a client gets from its current node (its home), or `None` if the
    /// client would look for another node.
    fn service_at_current_node(
        &self,
        client: SlotClient,
        slot: Slot,
        claimants: &[NodeNo],
        reach: &[bool],
    ) -> Option<SlotService> {
        let home = client.current_node?;
        if !self.access(home, reach).is_responsive() {
            return None;
        }
        let state = &self.nodes[home.index()];
        if state.is_blocked {
            // A slow load can keep a server from even replying LOADING.
            return None;
        }

        if claimants.contains(&home) {
            return Some(self.request(home, slot, reach));
        }

        // The node has lost the slot, but the client stays until it is redirected.
        let access = if state.withholds_redirects() && state.unassigned.owner(slot).is_none() {
            state.access()
        } else {
            // A postponed write is not redirected until the pause ends (§8.5.4).
            Access::WritesPostponed(client.held_by?)
        };
        Some(SlotService { access, node: Some(home), ..SlotService::UNCLAIMED })
    }

    fn access(&self, node: NodeNo, reach: &[bool]) -> Access {
        if reach[node.index()] && !self.nodes[node.index()].is_avoided {
            self.nodes[node.index()].access()
        } else {
            Access::Down(UnavailableCause::Unreachable)
        }
    }

    /// Returns the result of sending a command to an owner of `slot` and following ASK.
    fn request(&self, owner: NodeNo, slot: Slot, reach: &[bool]) -> SlotService {
        let access = self.access(owner, reach);
        let mut at_owner = SlotService { access, node: Some(owner), ..SlotService::UNCLAIMED };
        // The veto is the reason why no replica replaces the stopped owner.
        if access == Access::Down(UnavailableCause::Stopped) {
            at_owner.veto = self.nodes[owner.index()].veto;
        }
        if matches!(access, Access::Down(_)) {
            return at_owner;
        }

        match self.routes.get(&(slot, owner)) {
            Some(SlotRoute::Trimming) => {
                SlotService { access: Access::Down(UnavailableCause::Trimming), ..at_owner }
            }
            Some(&SlotRoute::Migrating(target)) => {
                let (node, after_ask) = self.follow_ask(target, slot, reach);
                // The worse result counts. `Access` is ordered from best to worst.
                if after_ask <= access {
                    return at_owner;
                }
                SlotService { access: after_ask, node, ask_source: Some(owner), ..at_owner }
            }
            Some(SlotRoute::Importing) | None => at_owner,
        }
    }

    /// Returns the node at which a chain of ASK redirects ends, and the result there.
    fn follow_ask(
        &self,
        mut target: AskTarget,
        slot: Slot,
        reach: &[bool],
    ) -> (Option<NodeNo>, Access) {
        let first_target = self.names.get(&target.name).copied();

        // A chain with more hops than there are nodes is a loop.
        for _ in 0..self.nodes.len() {
            let Some(&node) = self.names.get(&target.name) else {
                return (None, Access::Down(UnavailableCause::Stopped));
            };
            let access = self.access(node, reach);
            if matches!(access, Access::Down(_)) {
                return (Some(node), access);
            }

            let state = &self.nodes[node.index()];
            let has_moved_away = state.moved_to.is_some() && state.moved_to != target.address;
            if target.address.is_none() || has_moved_away {
                return (Some(node), Access::Down(UnavailableCause::StaleAddress));
            }

            let is_owner = state.claims.owner(slot).is_some();
            match self.routes.get(&(slot, node)) {
                Some(&SlotRoute::Migrating(next)) => target = next,
                Some(SlotRoute::Trimming) => {
                    return (Some(node), Access::Down(UnavailableCause::Trimming));
                }
                Some(SlotRoute::Importing) => return (Some(node), access),
                None if is_owner => return (Some(node), access),
                // The node replies MOVED, which sends the client back to the owner.
                None => break,
            }
        }
        (first_target, Access::Down(UnavailableCause::RedirectLoop))
    }
}
