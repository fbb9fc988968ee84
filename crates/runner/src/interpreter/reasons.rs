//! Explanations for failed conditions: why a node reports `cluster_state:fail`, which failures are
//! still undetected, and which bus ports are unreachable.

use crate::interpreter::victims::{Detection, UnreachableNode};
use crate::interpreter::view::{ClusterView, PeerEntry, peers};
use sim_core::{NodeId, SLOTS, majority};
use sim_engine::{NodeNo, Paths, Site};
use sim_node::Flags;
use sim_scenario::diagnostic::FOUND_PREFIX;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::Plan;
use sim_scenario::units;

/// The maximum number of nodes to list by name.
const NAMED_NODES_MAX: usize = 8;

/// The state that was observed when a wait or expectation failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateAtFailure {
    /// A short description of the state.
    pub(crate) description: String,
    /// A suggested fix.
    pub(crate) hint: Option<String>,
}

impl StateAtFailure {
    /// Creates a failed condition's label from a description of the state.
    pub(crate) fn description(state: &str) -> StateAtFailure {
        format!("{FOUND_PREFIX}{state}").into()
    }
}

impl<T: Into<String>> From<T> for StateAtFailure {
    fn from(found: T) -> StateAtFailure {
        StateAtFailure { description: found.into(), hint: None }
    }
}

/// The reason why a node reports `cluster_state:fail` (§6.6).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ClusterDownReason {
    /// The node knows no other nodes.
    NoPeers,
    /// No slot has an owner in the node's view.
    NoSlots,
    /// The node is in a minority partition. Contains the number of reachable masters and the total
    /// number of masters. Only masters with slots are counted.
    Minority(usize, usize),
    /// Some masters have failed and have not been replaced. The fields are their names and their
    /// total slot count.
    FailedMasters(Vec<String>, u32),
    /// The number of slots without an owner.
    UnassignedSlots(u16),
    /// The cluster has recovered, but the master is still waiting out its rejoin delay.
    RejoinDelay,
}

impl ClusterDownReason {
    /// Returns the reason if this node reports `cluster_state:fail`.
    pub(crate) fn of(
        plan: &Plan,
        view: &dyn ClusterView,
        node: NodeNo,
    ) -> Option<ClusterDownReason> {
        if view.state_ok(node) != Some(false) {
            return None;
        }

        let owners: Vec<PeerEntry> = peers(view, node).filter(|peer| peer.slot_count > 0).collect();
        let ranges = view.slot_ranges(node);
        let assigned_slots: u16 =
            ranges.iter().map(|(first, last, _)| last.number() - first.number() + 1).sum();
        if assigned_slots == 0 {
            let is_alone = view.known_nodes(node) == Some(1);
            return Some(if is_alone {
                ClusterDownReason::NoPeers
            } else {
                ClusterDownReason::NoSlots
            });
        }

        let masters: Vec<_> = owners.iter().filter(|peer| peer.flags.is_master()).collect();
        let reachable = masters.iter().filter(|peer| !peer.flags.is_failing()).count();
        if reachable < majority(masters.len()) {
            return Some(ClusterDownReason::Minority(reachable, masters.len()));
        }

        let failed: Vec<_> = owners.iter().filter(|peer| peer.flags.any(Flags::FAIL)).collect();
        if !failed.is_empty() {
            let names = failed.iter().map(|peer| name_of(plan, view, peer.id)).collect();
            let slots = failed.iter().map(|peer| u32::from(peer.slot_count)).sum();
            return Some(ClusterDownReason::FailedMasters(names, slots));
        }

        if assigned_slots < SLOTS {
            return Some(ClusterDownReason::UnassignedSlots(SLOTS - assigned_slots));
        }
        // The node's view is healthy, which leaves only the delay after starting or rejoining.
        Some(ClusterDownReason::RejoinDelay)
    }

    /// Describes the reason. `is_plural` selects the plural form.
    pub(crate) fn describe(&self, is_plural: bool) -> String {
        match self {
            ClusterDownReason::NoPeers if is_plural => "they do not know each other".to_owned(),
            ClusterDownReason::NoPeers => "it knows no other node".to_owned(),
            ClusterDownReason::NoSlots => "no slot is assigned to any node".to_owned(),
            ClusterDownReason::Minority(reachable, masters) => {
                format!(
                    "only {reachable} of {masters} masters are reachable, which is not a majority"
                )
            }
            ClusterDownReason::FailedMasters(names, slots) => {
                let have = if names.len() == 1 { "has" } else { "have" };
                format!(
                    "{} {have} failed, and no other master has taken over {}",
                    names.join(", "),
                    units::plural(*slots as usize, "slot")
                )
            }
            ClusterDownReason::UnassignedSlots(1) => "1 slot is unassigned".to_owned(),
            ClusterDownReason::UnassignedSlots(slots) => format!("{slots} slots are unassigned"),
            ClusterDownReason::RejoinDelay => {
                "a master waits briefly before it serves again".to_owned()
            }
        }
    }

    /// Returns a suggested fix.
    pub(crate) fn hint(&self, plan: &Plan, view: &dyn ClusterView) -> Option<String> {
        match self {
            ClusterDownReason::NoPeers => {
                let hint = "join them with `redis-cli --cluster create`, \
                            or set `formed = true` in `[cluster]`";
                Some(hint.to_owned())
            }
            ClusterDownReason::NoSlots | ClusterDownReason::UnassignedSlots(_) => {
                Some("`redis-cli --cluster fix` assigns slots that have no owner".to_owned())
            }
            ClusterDownReason::Minority(..) | ClusterDownReason::FailedMasters(..) => {
                let down: Vec<String> = plan
                    .roster
                    .members()
                    .filter(|&node| !view.is_up(node))
                    .map(|node| plan.name(node))
                    .collect();
                if !down.is_empty() {
                    return Some(format!("not running: {}", format_names(&down)));
                }
                if view.paths().impaired().any(|(.., path)| path.is_closed()) {
                    return Some("the network is partitioned; `heal` restores it".to_owned());
                }
                None
            }
            ClusterDownReason::RejoinDelay => None,
        }
    }
}

/// Returns the scenario's name for the node with this ID, falling back to the ID itself.
pub(super) fn name_of(plan: &Plan, view: &dyn ClusterView, id: NodeId) -> String {
    let node = plan.roster.all().find(|&node| view.id(node) == Some(id));
    node.map_or_else(|| id.to_string(), |node| plan.name(node))
}

/// Joins the names, or returns only their count if there are too many.
pub(crate) fn format_names(names: &[String]) -> String {
    if names.len() <= NAMED_NODES_MAX { names.join(", ") } else { format!("{} nodes", names.len()) }
}

/// Returns a hint that explains how long failure detection takes.
pub(crate) fn detection_hint(view: &dyn ClusterView, node: NodeNo) -> Option<String> {
    let timeout = human_readable(view.node_timeout(node)?);
    Some(format!(
        "a node flags a peer as PFAIL only after cluster-node-timeout, which is {timeout}"
    ))
}

/// Describes a node failure or partition that no node has detected yet, if there is one.
pub(crate) fn describe_undetected_fault(plan: &Plan, view: &dyn ClusterView) -> Option<String> {
    let mut undetected_nodes = Vec::new();
    for node in UnreachableNode::find_all(plan, view) {
        if !view.is_up(node.node) && node.detection != Detection::Fail {
            undetected_nodes.push(plan.name(node.node));
        }
    }
    if !undetected_nodes.is_empty() {
        return Some(format!(
            "no node has marked {} as failed yet",
            format_names(&undetected_nodes)
        ));
    }

    for (from, to, _) in view.paths().impaired().filter(|(.., path)| path.is_closed()) {
        let (Site::Node(from), Site::Node(to)) = (from, to) else { continue };
        let are_both_up = view.is_up(from) && view.is_up(to);
        if are_both_up && sees_as_healthy(view, from, to) && sees_as_healthy(view, to, from) {
            return Some("no node has detected the partition yet".to_owned());
        }
    }
    None
}

fn sees_as_healthy(view: &dyn ClusterView, node: NodeNo, peer: NodeNo) -> bool {
    let entry = view.id(peer).and_then(|id| view.find(node, id));
    entry.is_some_and(|entry| !entry.flags.is_failing())
}

/// Explains why nodes cannot connect to each other after a CLUSTER MEET.
pub(crate) fn explain_not_connected(
    plan: &Plan,
    view: &dyn ClusterView,
    nodes: &[NodeNo],
) -> Option<String> {
    if let Some(node) = nodes.iter().find(|&&node| !view.is_up(node)) {
        return Some(format!("{} is not running", plan.name(*node)));
    }

    for &from in nodes {
        let unreachable: Vec<String> = nodes
            .iter()
            .filter(|&&to| to != from && is_cut_either_way(view.paths(), from.into(), to.into()))
            .map(|&to| plan.name(to))
            .collect();
        if unreachable.is_empty() {
            continue;
        }

        let name = plan.name(from);
        let ports = if unreachable.len() == 1 { "port" } else { "ports" };
        return Some(format!(
            "{name} cannot reach the bus {ports} of {}",
            format_names(&unreachable)
        ));
    }
    None
}

pub(super) fn is_cut_either_way(paths: &Paths, from: Site, to: Site) -> bool {
    paths.between(from, to).is_closed() || paths.between(to, from).is_closed()
}
