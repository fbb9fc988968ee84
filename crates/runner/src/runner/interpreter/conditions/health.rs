//! Checks that clients can read and write every slot.
//!
//! The state of a slot follows the rules of the record of service, so the check fails from the
//! instant of a fault. The record learns only in hindsight that writes were doomed, so this check
//! also requires each master to reach the majority.

use std::collections::BTreeMap;

use crate::runner::interpreter::conditions::{is_active, status_word};
use crate::runner::interpreter::in_shard;
use crate::runner::interpreter::queries::PROBE_TIMEOUT;
use crate::runner::interpreter::reasons::{DownReason, is_cut_either_way, name_of};
use crate::runner::interpreter::view::ClusterView;
use sim_engine::network::{NodeNo, Site};
use sim_engine::service::{
    Access, NodeService, Obstacle, PauseReason, SlotService, first_unserved,
};
use sim_node::wire::packet::Epoch;
use sim_scenario::plan::Plan;
use sim_scenario::step::ShardRole;
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::{Slot, SlotSet};

const ALL_SLOTS: (Slot, Slot) = (Slot::FIRST, Slot::LAST);

/// The nodes that must redirect clients to a working master.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Redirects {
    OfServingMasters,
    OfAllNodes,
}

/// The reason why not all slots are served.
#[derive(Debug, Clone, Copy)]
pub(super) enum Unserved {
    Outage(Slot, SlotService),
    CutFromMajority(Slot, NodeNo),
    /// This node knows no owner, or one that clients cannot use.
    Misrouted(Slot, NodeNo, Option<NodeId>),
    /// This former master still holds the writes that arrived during its manual failover (§8.5.4).
    HeldAfterFailover(NodeNo),
}

impl Unserved {
    pub(super) fn find<V: ClusterView + ?Sized>(
        plan: &Plan,
        view: &V,
        redirects: Redirects,
    ) -> Option<Unserved> {
        let mut serving = BTreeMap::new();
        let outage = first_unserved(&node_services(plan, view, None), ALL_SLOTS, &mut serving);
        if let Some((slot, service)) = outage {
            return Some(Unserved::Outage(slot, service));
        }

        let masters: Vec<NodeNo> = serving.keys().copied().collect();
        for (&master, &slot) in &serving {
            if is_cut_from_majority(view, master, &masters) {
                return Some(Unserved::CutFromMajority(slot, master));
            }
        }

        // A node that has just lost a slot is a valid target, because it redirects the client again.
        let mut targets = Vec::new();
        for node in plan.roster.members() {
            if !view.is_up(node) || !can_reach(view, node, Site::Clients) {
                continue;
            }
            if long_pause(view, node) == Some(PauseReason::Failover) {
                return Some(Unserved::HeldAfterFailover(node));
            }
            if view.state_ok(node) == Some(true)
                && !view.is_stalled(node)
                && !is_cut_from_majority(view, node, &masters)
            {
                targets.extend(view.id(node));
            }
        }
        targets.sort_unstable();

        let mut routers = plan.roster.members().filter(|&node| match redirects {
            Redirects::OfServingMasters => serving.contains_key(&node),
            Redirects::OfAllNodes => is_active(plan, view, node),
        });
        routers.find_map(|node| {
            let slot = first_misrouted(view, node, &targets)?;
            Some(Unserved::Misrouted(slot, node, view.owner(node, slot)))
        })
    }

    pub(super) fn slot(self) -> Option<Slot> {
        match self {
            Unserved::Outage(slot, _) => Some(slot),
            _ => None,
        }
    }

    /// Returns the slot's owner, if it is not running.
    pub(super) fn absent_owner(self, plan: &Plan, view: &dyn ClusterView) -> Option<NodeNo> {
        in_shard(plan, view, ShardRole::Master, self.slot()?).filter(|&owner| !view.is_up(owner))
    }

    pub(super) fn describe(self, plan: &Plan, view: &dyn ClusterView) -> String {
        let assigned = |slot: Slot, owner: NodeNo, predicate: &str| {
            format!("slot {slot} is assigned to {}, which {predicate}", plan.name(owner))
        };
        match self {
            Unserved::Outage(slot, service) => {
                if let Some(owner) = self.absent_owner(plan, view) {
                    return assigned(
                        slot,
                        owner,
                        &format!("is {}", status_word(view.status(owner))),
                    );
                }
                let predicate = describe_obstacle(plan, view, service);
                match (service.asked_by, service.node) {
                    (Some(source), _) => assigned(
                        slot,
                        source,
                        &format!("is migrating it to a node that {predicate}"),
                    ),
                    (None, Some(owner)) => assigned(slot, owner, &predicate),
                    (None, None) => format!("no running node lists slot {slot} as its own"),
                }
            }
            Unserved::CutFromMajority(slot, owner) => {
                assigned(slot, owner, "is cut off from the majority of masters")
            }
            Unserved::Misrouted(slot, node, None) => {
                format!("{} knows no owner of slot {slot}", plan.name(node))
            }
            Unserved::Misrouted(slot, node, Some(owner)) => format!(
                "{} redirects slot {slot} to {}, which cannot serve it",
                plan.name(node),
                name_of(plan, view, owner)
            ),
            Unserved::HeldAfterFailover(node) => format!(
                "{} still holds any writes that it received during its manual failover",
                plan.name(node)
            ),
        }
    }
}

/// Checks a single slot, which is much cheaper than [`Unserved::find`] in a large cluster.
pub(super) fn is_unserved<V: ClusterView + ?Sized>(plan: &Plan, view: &V, slot: Slot) -> bool {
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
        let is_paused = matches!(admission.access.obstacle(), Some(Obstacle::Pause(_)));
        if is_paused && long_pause(view, node).is_none() {
            admission.access = Access::Served;
        }

        let ranges = match only {
            _ if myself.slot_count == 0 => Vec::new(),
            Some(slot) => Vec::from_iter(view.owner(node, slot).map(|owner| (slot, slot, owner))),
            None => view.slot_ranges(node),
        };
        let own_ranges = ranges.into_iter().filter(|&(.., owner)| owner == myself.id);
        nodes.push(NodeService {
            node,
            name,
            admission,
            epoch: Epoch(myself.config_epoch),
            claims: own_ranges.map(|(first, last, _)| (first, last)).collect(),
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
    let Some(obstacle) = service.access.obstacle() else { return "serves it".to_owned() };
    let predicate = match obstacle {
        Obstacle::ClusterDown(_) => {
            return match service.node.and_then(|node| DownReason::of(plan, view, node)) {
                Some(reason) => format!("replies CLUSTERDOWN: {}", reason.describe(false)),
                None => "replies CLUSTERDOWN".to_owned(),
            };
        }
        Obstacle::Pause(PauseReason::Failover) => "holds writes for a manual failover",
        Obstacle::Pause(PauseReason::Command) => "holds writes because of CLIENT PAUSE",
        Obstacle::Pause(PauseReason::Migration) => "holds writes to finish a slot migration",
        Obstacle::Pause(PauseReason::Shutdown) => "holds writes while it shuts down",
        Obstacle::Pause(PauseReason::Unknown) => "holds writes",
        Obstacle::NoReplicas => "replies NOREPLICAS to writes",
        Obstacle::OutOfMemory => "replies OOM to writes",
        Obstacle::ReadOnly => "replies READONLY to writes",
        Obstacle::MasterDown => "replies MASTERDOWN",
        Obstacle::Loading => "is loading its data",
        Obstacle::BusyScript => "is running a script, and replies BUSY",
        Obstacle::Trimming => "replies TRYAGAIN while it deletes migrated keys",
        Obstacle::RedirectLoop => "redirects clients again",
        Obstacle::StaleAddress => "is not at the address in the redirect",
        Obstacle::Blocked => "is busy",
        Obstacle::Frozen | Obstacle::Stopped | Obstacle::Unclaimed => "is not running",
        Obstacle::Unreachable => "is cut off from clients",
    };
    match obstacle.setting() {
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
