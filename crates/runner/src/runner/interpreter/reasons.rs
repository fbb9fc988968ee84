//! Explanations for failed conditions: why a node reports `cluster_state:fail`, which failures are
//! still undetected, and which bus ports are unreachable.

use crate::runner::interpreter::view::{ClusterView, PeerEntry, peers};
use sim_engine::network::{NodeNo, Site};
use sim_node::wire::flags::Flags;
use sim_scenario::diagnostic::FOUND;
use sim_scenario::plan::Plan;
use sim_scenario::units;
use sim_scenario::units::human;
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::SLOTS;

/// The maximum number of nodes to list by name.
const NAMED_MAX: usize = 8;

/// The state that was observed when a wait or expectation failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// A short description of the state.
    pub(crate) found: String,
    /// A suggested fix.
    pub(crate) hint: Option<String>,
}

impl Observed {
    /// Creates a failed condition's label from a description of the state.
    pub(crate) fn found(state: &str) -> Observed {
        format!("{FOUND}{state}").into()
    }
}

impl<T: Into<String>> From<T> for Observed {
    fn from(found: T) -> Observed {
        Observed { found: found.into(), hint: None }
    }
}

/// The reason why a node reports `cluster_state:fail` (§6.6).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DownReason {
    /// The node knows no other nodes.
    Alone,
    /// No slot has an owner in the node's view.
    NoSlots,
    /// The node is in a minority partition. Contains the number of reachable masters and the total
    /// number of masters. Only masters with slots are counted.
    Minority(usize, usize),
    /// Some masters have failed and have not been replaced. The fields are their names and their
    /// total slot count.
    Failed(Vec<String>, u32),
    /// The number of slots without an owner.
    Unassigned(u16),
    /// The cluster has recovered, but the master is still waiting out its rejoin delay.
    RejoinDelay,
}

impl DownReason {
    /// Returns the reason if this node reports `cluster_state:fail`.
    pub(crate) fn of(plan: &Plan, view: &dyn ClusterView, node: NodeNo) -> Option<DownReason> {
        view.state_ok(node).filter(|is_ok| !is_ok)?;
        let owners: Vec<PeerEntry> = peers(view, node).filter(|peer| peer.slot_count > 0).collect();
        let masters = owners.iter().filter(|peer| peer.flags.is_master());
        let reachable = masters.clone().filter(|peer| !peer.flags.is_failing()).count();
        let masters = masters.count();
        let failed: Vec<&PeerEntry> =
            owners.iter().filter(|peer| peer.flags.any(Flags::FAIL)).collect();
        let ranges = view.slot_ranges(node).into_iter();
        Some(match ranges.map(|(first, last, _)| last.number() - first.number() + 1).sum() {
            0 if view.known_nodes(node) == Some(1) => DownReason::Alone,
            0 => DownReason::NoSlots,
            _ if reachable < majority(masters) => DownReason::Minority(reachable, masters),
            _ if !failed.is_empty() => {
                let slots = failed.iter().map(|peer| u32::from(peer.slot_count)).sum();
                let names = failed.iter().map(|peer| name_of(plan, view, peer.id));
                DownReason::Failed(names.collect(), slots)
            }
            SLOTS => DownReason::RejoinDelay,
            assigned => DownReason::Unassigned(SLOTS - assigned),
        })
    }

    /// Describes the reason. `several` selects the plural form.
    pub(crate) fn describe(&self, several: bool) -> String {
        match self {
            DownReason::Alone if several => "they do not know each other".to_owned(),
            DownReason::Alone => "it knows no other node".to_owned(),
            DownReason::NoSlots => "no slot is assigned to any node".to_owned(),
            DownReason::Minority(reachable, masters) => {
                format!(
                    "only {reachable} of {masters} masters are reachable, which is not a majority"
                )
            }
            DownReason::Failed(names, slots) => {
                let have = if names.len() == 1 { "has" } else { "have" };
                format!(
                    "{} {have} failed, and no other master has taken over {}",
                    names.join(", "),
                    units::plural(*slots as usize, "slot")
                )
            }
            DownReason::Unassigned(1) => "1 slot is unassigned".to_owned(),
            DownReason::Unassigned(slots) => format!("{slots} slots are unassigned"),
            DownReason::RejoinDelay => "a master waits briefly before it serves again".to_owned(),
        }
    }

    /// Returns a suggested fix.
    pub(crate) fn hint(&self, plan: &Plan, view: &dyn ClusterView) -> Option<String> {
        let down = || plan.roster.members().filter(|&node| !view.is_up(node));
        match self {
            DownReason::Alone => Some(
                "join them with `redis-cli --cluster create`, or set `formed = true` in `[cluster]`"
                    .to_owned(),
            ),
            DownReason::NoSlots | DownReason::Unassigned(_) => {
                Some("`redis-cli --cluster fix` assigns slots that have no owner".to_owned())
            }
            DownReason::Minority(..) | DownReason::Failed(..) => {
                let down: Vec<String> = down().map(|node| plan.name(node)).collect();
                let is_cut = view.paths().impaired().any(|(.., path)| path.is_closed());
                match down.is_empty() {
                    false => Some(format!("not running: {}", listed(&down))),
                    true => is_cut.then(|| "the network is partitioned; `heal` restores it".to_owned()),
                }
            }
            DownReason::RejoinDelay => None,
        }
    }
}

/// Returns the scenario's name for the node with this ID, falling back to the ID itself.
pub(super) fn name_of(plan: &Plan, view: &dyn ClusterView, id: NodeId) -> String {
    let node = plan.roster.all().find(|&node| view.id(node) == Some(id));
    node.map_or_else(|| id.to_string(), |node| plan.name(node))
}

/// Joins the names, or returns only their count if there are too many.
pub(crate) fn listed(names: &[String]) -> String {
    if names.len() <= NAMED_MAX { names.join(", ") } else { format!("{} nodes", names.len()) }
}

/// Returns a hint that explains how long failure detection takes.
pub(crate) fn detection_hint(view: &dyn ClusterView, node: NodeNo) -> Option<String> {
    let timeout = human(view.node_timeout(node)?);
    Some(format!(
        "a node flags a peer as PFAIL only after cluster-node-timeout, which is {timeout}"
    ))
}

/// Describes a node failure or partition that no node has detected yet, if there is one.
pub(crate) fn undetected(plan: &Plan, view: &dyn ClusterView) -> Option<String> {
    let up: Vec<NodeNo> = plan.roster.members().filter(|&node| view.is_up(node)).collect();
    let is_unmarked = |node: &NodeNo| {
        let Some(id) = view.id(*node) else { return false };
        let mut flags = up.iter().filter_map(|&it| Some(view.find(it, id)?.flags)).peekable();
        flags.peek().is_some() && !flags.any(|flags| flags.any(Flags::FAIL))
    };
    let down = plan.roster.members().filter(|&node| !view.is_up(node)).filter(is_unmarked);
    let down: Vec<String> = down.map(|node| plan.name(node)).collect();
    if !down.is_empty() {
        return Some(format!("no node has marked {} as failed yet", listed(&down)));
    }
    let is_unseen = |from: NodeNo, to: NodeNo| {
        view.id(to).and_then(|id| view.find(from, id)).is_some_and(|peer| !peer.flags.is_failing())
    };
    let mut cut = view.paths().impaired().filter(|(.., path)| path.is_closed());
    let is_undetected = cut.any(|(from, to, _)| match (from, to) {
        (Site::Node(from), Site::Node(to)) => {
            view.is_up(from) && view.is_up(to) && is_unseen(from, to) && is_unseen(to, from)
        }
        _ => false,
    });
    is_undetected.then(|| "no node has detected the partition yet".to_owned())
}

/// Explains why nodes cannot connect to each other after a CLUSTER MEET.
pub(crate) fn why_not_connected(
    plan: &Plan,
    view: &dyn ClusterView,
    nodes: &[NodeNo],
) -> Option<String> {
    if let Some(node) = nodes.iter().find(|&&node| !view.is_up(node)) {
        return Some(format!("{} is not running", plan.name(*node)));
    }
    let closed =
        |from: NodeNo, to: NodeNo| view.paths().between(from.into(), to.into()).is_closed();
    nodes.iter().find_map(|&from| {
        let beyond =
            nodes.iter().filter(|&&to| to != from && (closed(from, to) || closed(to, from)));
        let beyond: Vec<String> = beyond.map(|&to| plan.name(to)).collect();
        let ports = if beyond.len() == 1 { "port" } else { "ports" };
        (!beyond.is_empty()).then(|| {
            format!("{} cannot reach the bus {ports} of {}", plan.name(from), listed(&beyond))
        })
    })
}
