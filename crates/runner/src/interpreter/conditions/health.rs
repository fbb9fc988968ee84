//! Checks that clients can read and write every slot.
//!
//! The state of a slot follows the rules of the record of service, so the check fails from the
//! instant of a fault. The record learns only in hindsight that writes were doomed, so this check
//! also requires each master to reach the majority.

use std::collections::BTreeMap;

use crate::interpreter::conditions::{describe_status, is_active};
use crate::interpreter::find_in_shard;
use crate::interpreter::queries::PROBE_TIMEOUT;
use crate::interpreter::reasons::{ClusterDownReason, is_cut_either_way, name_of};
use crate::interpreter::view::{ClusterView, PeerEntry};
use sim_core::{NodeId, Slot, SlotSet, majority};
use sim_engine::{NodeNo, NodeService, Site, SlotService, first_unserved};
use sim_node::{Access, Epoch, PauseReason, UnavailableCause};
use sim_scenario::plan::Plan;
use sim_scenario::step::ShardRole;

const ALL_SLOTS: (Slot, Slot) = (Slot::FIRST, Slot::LAST);

/// The nodes that must redirect clients to a working master.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RedirectScope {
    ServingMasters,
    AllNodes,
}

/// The reason why not all slots are served.
#[derive(Debug, Clone, Copy)]
pub(crate) enum UnservedReason {
    Outage(Slot, SlotService),
    CutFromMajority(Slot, NodeNo),
    /// This node knows no owner, or one that clients cannot use.
    Misrouted(Slot, NodeNo, Option<NodeId>),
    /// The first node redirects to an address that the second one has left.
    StaleAddress(NodeNo, NodeNo),
    /// This master has been replaced but has not stepped down, so its pause holds new writes.
    PausedBeforeStepDown(NodeNo),
    /// This former master still holds a write that arrived during its manual failover (§8.5.4).
    HeldAfterFailover(NodeNo),
}

/// The nodes that clients can use, in a cluster in which every slot has a working master.
pub(crate) struct ServingTopology {
    /// The masters that serve slots, in ascending order.
    masters: Vec<NodeNo>,
    /// The IDs to which a redirect may point, in ascending order.
    targets: Vec<NodeId>,
    /// The serving masters that have left their initial address.
    moved: Vec<NodeNo>,
}

impl ServingTopology {
    /// Checks everything but the redirects.
    pub(crate) fn find<V: ClusterView + ?Sized>(
        plan: &Plan,
        view: &V,
    ) -> Result<ServingTopology, UnservedReason> {
        let mut first_slots = BTreeMap::new();
        let outage = first_unserved(&node_services(plan, view, None), ALL_SLOTS, &mut first_slots);
        if let Some((slot, service)) = outage {
            return Err(UnservedReason::Outage(slot, service));
        }

        let masters: Vec<NodeNo> = first_slots.keys().copied().collect();
        for (&master, &slot) in &first_slots {
            if is_cut_from_majority(view, master, &masters) {
                return Err(UnservedReason::CutFromMajority(slot, master));
            }
        }

        let mut moved = masters.clone();
        moved.retain(|&master| view.address(master) != plan.roster.address(master));
        let mut serving = ServingTopology { masters, targets: Vec::new(), moved };
        for node in plan.roster.members() {
            if let Some(unserved) = writes_held_by_former_master(view, node) {
                return Err(unserved);
            }
            serving.update_target(view, node);
        }
        Ok(serving)
    }

    /// Decides whether a redirect may point to a node. A node that has just lost a slot is a valid
    /// target, because it redirects the client again.
    pub(crate) fn update_target<V: ClusterView + ?Sized>(&mut self, view: &V, node: NodeNo) {
        let is_target = accepts_clients(view, node)
            && view.state_ok(node) == Some(true)
            && !view.is_stalled(node)
            && !is_cut_from_majority(view, node, &self.masters);
        let Some(myself) = view.myself(node) else { return };

        match self.targets.binary_search(&myself.id) {
            Err(index) if is_target => self.targets.insert(index, myself.id),
            Ok(index) if !is_target => {
                self.targets.remove(index);
            }
            _ => {}
        }
    }

    /// Returns the first wrong redirect of a node, if it is among those that `redirects` selects.
    pub(crate) fn find_bad_redirect<V: ClusterView + ?Sized>(
        &self,
        plan: &Plan,
        view: &V,
        redirects: RedirectScope,
        node: NodeNo,
    ) -> Option<UnservedReason> {
        let is_selected = match redirects {
            RedirectScope::ServingMasters => self.masters.binary_search(&node).is_ok(),
            RedirectScope::AllNodes => is_active(plan, view, node),
        };
        if !is_selected {
            return None;
        }
        if let Some(slot) = first_misrouted(view, node, &self.targets) {
            return Some(UnservedReason::Misrouted(slot, node, view.owner(node, slot)));
        }

        if !self.depends_on_addresses(redirects) {
            return None;
        }
        let master = self.moved.iter().find(|&&master| has_stale_address(view, node, master))?;
        Some(UnservedReason::StaleAddress(node, *master))
    }

    /// Returns true if the addresses in a node's table can make its redirects wrong.
    pub(crate) fn depends_on_addresses(&self, redirects: RedirectScope) -> bool {
        redirects == RedirectScope::AllNodes && !self.moved.is_empty()
    }
}

/// Checks a node of a cluster in which every slot has a working master. A paused node is not among
/// those masters, so any slot that it claims is one that it has lost.
fn writes_held_by_former_master<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
) -> Option<UnservedReason> {
    let reason = long_pause(view, node)?;
    if !accepts_clients(view, node) {
        return None;
    }
    if !view.own_slots(node).is_empty() {
        return Some(UnservedReason::PausedBeforeStepDown(node));
    }

    // A node without slots redirects new writes despite its pause.
    if reason == PauseReason::Failover && view.holds_client_command(node) {
        return Some(UnservedReason::HeldAfterFailover(node));
    }
    None
}

/// Returns true if a node would redirect clients to an address that `master` does not have.
fn has_stale_address<V: ClusterView + ?Sized>(view: &V, node: NodeNo, master: NodeNo) -> bool {
    let entry = view.id(master).and_then(|id| view.find(node, id));
    let is_stale = |entry: PeerEntry| entry.address != Some(view.address(master));
    node != master && entry.is_some_and(|entry| entry.slot_count > 0 && is_stale(entry))
}

fn accepts_clients<V: ClusterView + ?Sized>(view: &V, node: NodeNo) -> bool {
    view.is_up(node) && can_reach(view, node, Site::Clients)
}

impl UnservedReason {
    pub(super) fn find<V: ClusterView + ?Sized>(
        plan: &Plan,
        view: &V,
        redirects: RedirectScope,
    ) -> Option<UnservedReason> {
        let serving = match ServingTopology::find(plan, view) {
            Ok(serving) => serving,
            Err(unserved) => return Some(unserved),
        };
        plan.roster
            .members()
            .find_map(|node| serving.find_bad_redirect(plan, view, redirects, node))
    }

    pub(super) fn slot(self) -> Option<Slot> {
        match self {
            UnservedReason::Outage(slot, _) => Some(slot),
            _ => None,
        }
    }

    /// Returns the slot's owner, if it is not running.
    pub(super) fn absent_owner(self, plan: &Plan, view: &dyn ClusterView) -> Option<NodeNo> {
        find_in_shard(plan, view, ShardRole::Master, self.slot()?)
            .filter(|&owner| !view.is_up(owner))
    }

    pub(super) fn describe(self, plan: &Plan, view: &dyn ClusterView) -> String {
        let assigned = |slot: Slot, owner: NodeNo, predicate: &str| {
            format!("slot {slot} is assigned to {}, which {predicate}", plan.name(owner))
        };
        match self {
            UnservedReason::Outage(slot, service) => {
                if let Some(owner) = self.absent_owner(plan, view) {
                    return assigned(slot, owner, &format!("is {}", describe_status(view, owner)));
                }
                let predicate = describe_obstacle(plan, view, service);
                match (service.ask_source, service.node) {
                    (Some(source), _) => assigned(
                        slot,
                        source,
                        &format!("is migrating it to a node that {predicate}"),
                    ),
                    (None, Some(owner)) => assigned(slot, owner, &predicate),
                    (None, None) => format!("no running node lists slot {slot} as its own"),
                }
            }
            UnservedReason::CutFromMajority(slot, owner) => {
                assigned(slot, owner, "is cut off from the majority of masters")
            }
            UnservedReason::Misrouted(slot, node, None) => {
                format!("{} knows no owner of slot {slot}", plan.name(node))
            }
            UnservedReason::Misrouted(slot, node, Some(owner)) => format!(
                "{} redirects slot {slot} to {}, which cannot serve it",
                plan.name(node),
                name_of(plan, view, owner)
            ),
            UnservedReason::StaleAddress(node, master) => format!(
                "{} redirects clients to a former address of {}",
                plan.name(node),
                plan.name(master)
            ),
            UnservedReason::PausedBeforeStepDown(node) => format!(
                "{} has been replaced, but still claims its slots and holds writes to them",
                plan.name(node)
            ),
            UnservedReason::HeldAfterFailover(node) => format!(
                "{} still holds writes that it received during its manual failover",
                plan.name(node)
            ),
        }
    }
}

/// Checks a single slot, which is much cheaper than [`UnservedReason::find`] in a large cluster.
pub(crate) fn is_unserved<V: ClusterView + ?Sized>(plan: &Plan, view: &V, slot: Slot) -> bool {
    let nodes = node_services(plan, view, Some(slot));
    first_unserved(&nodes, (slot, slot), &mut BTreeMap::new()).is_some()
}

/// Returns the reason for a pause that holds a node's clients for longer than a probe waits.
pub(crate) fn long_pause<V: ClusterView + ?Sized>(view: &V, node: NodeNo) -> Option<PauseReason> {
    let (reason, length) = view.client_pause(node)?;
    (length > PROBE_TIMEOUT).then_some(reason)
}

/// Returns the state of the running nodes, with their claims to one slot or to all.
fn node_services<V: ClusterView + ?Sized>(
    plan: &Plan,
    view: &V,
    only: Option<Slot>,
) -> Vec<NodeService> {
    let mut nodes = Vec::new();
    for node in plan.roster.members().filter(|&node| view.is_up(node)) {
        let Some(myself) = view.myself(node) else { continue };
        let Some((name, mut admission)) = view.admission(node) else { continue };
        let is_paused = matches!(admission.access.cause(), Some(UnavailableCause::Pause(_)));
        if is_paused && long_pause(view, node).is_none() {
            admission.access = Access::Served;
        }

        let claims = match only {
            Some(slot) if view.owner(node, slot) == Some(myself.id) => vec![(slot, slot)],
            Some(_) => Vec::new(),
            None => view.own_slots(node),
        };
        nodes.push(NodeService {
            node,
            name,
            admission,
            epoch: Epoch(myself.config_epoch),
            claims,
            moved_to: Some(view.address(node)).filter(|&now| now != plan.roster.address(node)),
            is_blocked: view.is_stalled(node),
            is_reachable: can_reach(view, node, Site::Clients),
        });
    }
    nodes
}

/// Returns the first slot that a node does not assign to one of the sorted `targets`.
fn first_misrouted<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
    targets: &[NodeId],
) -> Option<Slot> {
    let mut routed = SlotSet::default();
    for (first, last, owner) in view.slot_ranges(node) {
        if targets.binary_search(&owner).is_ok() {
            routed.insert_run(first, last);
        }
    }
    SlotSet::full().without(&routed).first_from(0)
}

/// Describes what the node of a slot's service does to clients, as a predicate.
fn describe_obstacle(plan: &Plan, view: &dyn ClusterView, service: SlotService) -> String {
    let Some(cause) = service.access.cause() else { return "serves it".to_owned() };
    let predicate = match cause {
        UnavailableCause::ClusterDown(_) => {
            return match service.node.and_then(|node| ClusterDownReason::of(plan, view, node)) {
                Some(reason) => format!("replies CLUSTERDOWN: {}", reason.describe(false)),
                None => "replies CLUSTERDOWN".to_owned(),
            };
        }
        UnavailableCause::Pause(PauseReason::Failover) => "holds writes for a manual failover",
        UnavailableCause::Pause(PauseReason::Command) => "holds writes because of CLIENT PAUSE",
        UnavailableCause::Pause(PauseReason::Migration) => {
            "holds writes to finish a slot migration"
        }
        UnavailableCause::Pause(PauseReason::Shutdown) => "holds writes while it shuts down",
        UnavailableCause::Pause(PauseReason::Unknown) => "holds writes",
        UnavailableCause::NoReplicas => "replies NOREPLICAS to writes",
        UnavailableCause::OutOfMemory => "replies OOM to writes",
        UnavailableCause::ReadOnly => "replies READONLY to writes",
        UnavailableCause::MasterDown => "replies MASTERDOWN",
        UnavailableCause::Loading => "is loading its data",
        UnavailableCause::BusyScript => "is running a script, and replies BUSY",
        UnavailableCause::Trimming => "replies TRYAGAIN while it deletes migrated keys",
        UnavailableCause::RedirectLoop => "redirects clients again",
        UnavailableCause::StaleAddress => "is not at the address in the redirect",
        UnavailableCause::Blocked => "is busy",
        UnavailableCause::Suspended | UnavailableCause::Stopped | UnavailableCause::Unclaimed => {
            "is not running"
        }
        UnavailableCause::Unreachable => "is cut off from clients",
    };
    match cause.setting() {
        Some(setting) => format!("{predicate} because of {setting}"),
        None => predicate.to_owned(),
    }
}

/// Returns true if the network separates a node from a majority of `masters`. It may be one of them.
pub(crate) fn is_cut_from_majority<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
    masters: &[NodeNo],
) -> bool {
    if view.paths().all_intact() || masters.is_empty() {
        return false;
    }
    let reachable =
        masters.iter().filter(|&&master| master == node || can_reach(view, node, master.into()));
    reachable.count() < majority(masters.len())
}

/// Returns true if a round trip between a node and a site can complete within the node timeout.
fn can_reach<V: ClusterView + ?Sized>(view: &V, node: NodeNo, site: Site) -> bool {
    let paths = view.paths();
    if is_cut_either_way(paths, node.into(), site) {
        return false;
    }
    let outbound = paths.between(node.into(), site).delay.low;
    let inbound = paths.between(site, node.into()).delay.low;
    view.node_timeout(node).is_none_or(|timeout| outbound + inbound <= timeout)
}
