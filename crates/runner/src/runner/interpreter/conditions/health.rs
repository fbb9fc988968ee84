//! Checks that every slot has an owner that can serve it.
//!
//! `cluster_state` only shows what the nodes have detected. This check also uses the state of the
//! processes and the network, so it fails from the instant of a fault.

use std::collections::BTreeMap;

use crate::runner::interpreter::conditions::{is_active, status_word};
use crate::runner::interpreter::reasons::is_cut_either_way;
use crate::runner::interpreter::view::ClusterView;
use sim_engine::network::{NodeNo, Site};
use sim_scenario::plan::Plan;
use sim_store::rules::majority;
use sim_store::slot::{Slot, SlotSet};

/// The reason why a slot is not served.
#[derive(Debug, Clone, Copy)]
pub(super) enum Unserved {
    /// This node knows no owner, or one whose ID no server has any more.
    Unassigned(Slot, NodeNo),
    /// No running node lists the slot as its own.
    Unclaimed(Slot),
    Owner(Slot, NodeNo, Outage),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Outage {
    NotRunning,
    Loading,
    Stalled,
    CutFromClients,
    CutFromMajority,
}

impl Unserved {
    /// Returns a slot for which some running node cannot lead a client to a working owner.
    pub(super) fn find<V: ClusterView + ?Sized>(plan: &Plan, view: &V) -> Option<Unserved> {
        let nodes: BTreeMap<_, _> =
            plan.roster.members().filter_map(|node| Some((view.id(node)?, node))).collect();

        let mut claimed = SlotSet::default();
        let mut checked_ranges = None;
        for observer in plan.roster.members().filter(|&node| is_active(plan, view, node)) {
            let mut assigned = SlotSet::default();
            let mut owners = BTreeMap::new();
            let ranges = view.slot_ranges(observer);
            for &(first, last, id) in &ranges {
                let Some(&owner) = nodes.get(&id) else { continue };
                owners.entry(owner).or_insert(first);
                assigned.insert_run(first, last);
                if owner == observer {
                    claimed.insert_run(first, last);
                }
            }
            if let Some(slot) = first_missing(&assigned) {
                return Some(Unserved::Unassigned(slot, observer));
            }

            // Nodes nearly always agree, so their owners need only one check.
            if checked_ranges.as_ref() == Some(&ranges) {
                continue;
            }
            let masters: Vec<NodeNo> = owners.keys().copied().collect();
            for (&owner, &slot) in &owners {
                if let Some(outage) = Outage::of(view, owner, &masters) {
                    return Some(Unserved::Owner(slot, owner, outage));
                }
            }
            checked_ranges = Some(ranges);
        }
        first_missing(&claimed).map(Unserved::Unclaimed)
    }

    pub(super) fn describe(self, plan: &Plan, view: &dyn ClusterView) -> String {
        match self {
            Unserved::Unassigned(slot, node) => {
                format!("{} assigns slot {slot} to no existing node", plan.name(node))
            }
            Unserved::Unclaimed(slot) => format!("no running node lists slot {slot} as its own"),
            Unserved::Owner(slot, owner, outage) => {
                let state = match outage {
                    Outage::NotRunning | Outage::Stalled => status_word(view.status(owner)),
                    Outage::Loading => "loading its data",
                    Outage::CutFromClients => "cut off from clients",
                    Outage::CutFromMajority => "cut off from the majority of masters",
                };
                format!("slot {slot} is assigned to {}, which is {state}", plan.name(owner))
            }
        }
    }
}

impl Outage {
    fn of<V: ClusterView + ?Sized>(view: &V, owner: NodeNo, masters: &[NodeNo]) -> Option<Outage> {
        if !view.is_up(owner) {
            return Some(Outage::NotRunning);
        }
        if !can_reach(view, owner, Site::Clients) {
            return Some(Outage::CutFromClients);
        }
        if is_cut_from_majority(view, owner, masters) {
            return Some(Outage::CutFromMajority);
        }
        if view.is_loading(owner) {
            return Some(Outage::Loading);
        }
        view.is_stalled(owner).then_some(Outage::Stalled)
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

fn first_missing(slots: &SlotSet) -> Option<Slot> {
    SlotSet::full().without(slots).first_from(0)
}
