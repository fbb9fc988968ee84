//! What stands in the way of a condition: why nodes say that their cluster fails, which failures no
//! node has detected yet, which bus ports cannot be reached.

use crate::runner::conditions::{bus_of, id_of, is_up};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::World;
use sim_node::bus::Bus;
use sim_node::table::PeerIx;
use sim_node::wire::flags::Flags;
use sim_scenario::diagnostic::FOUND;
use sim_scenario::plan::Plan;
use sim_scenario::units;
use sim_scenario::units::human;
use sim_store::rules::majority;
use sim_store::slot::SLOTS;
use sim_store::time::Span;

/// More nodes than this are counted, not named.
const NAMED_MAX: usize = 8;

/// What was found instead of what was waited for or expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Observed {
    /// In a few words.
    pub(super) found: String,
    /// What would help.
    pub(super) hint: Option<String>,
}

impl Observed {
    /// Labels the state that a condition found.
    pub(super) fn found(state: &str) -> Observed {
        format!("{FOUND}{state}").into()
    }
}

impl<T: Into<String>> From<T> for Observed {
    fn from(found: T) -> Observed {
        Observed { found: found.into(), hint: None }
    }
}

/// Why a node says `cluster_state:fail` (§6.6).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum DownReason {
    /// It knows no other node.
    Alone,
    /// It knows of no slot that has an owner.
    NoSlots,
    /// It reaches so many of so many masters with slots.
    Minority(usize, usize),
    /// Masters with so many slots have failed, and no replica has taken over.
    Failed(Vec<String>, u32),
    /// So many slots have no owner.
    Unassigned(u16),
    /// Nothing any more: a master waits before it serves again.
    Soon,
}

impl DownReason {
    /// Why this node says so.
    pub(super) fn of(plan: &Plan, world: &World, bus: &Bus) -> DownReason {
        let table = &bus.table;
        let with_slots = |ix: &PeerIx| table.peer(*ix).slot_count > 0;
        let owners: Vec<PeerIx> = table.order().iter().copied().filter(with_slots).collect();
        let masters = owners.iter().filter(|&&ix| table.flags(ix).is_master());
        let reachable = masters.clone().filter(|&&ix| !table.flags(ix).is_failing()).count();
        let masters = masters.count();
        let failed: Vec<PeerIx> =
            owners.iter().copied().filter(|&ix| table.flags(ix).any(Flags::FAIL)).collect();
        match bus.slots.assigned() {
            0 if table.len() == 1 => DownReason::Alone,
            0 => DownReason::NoSlots,
            _ if reachable < majority(masters) => DownReason::Minority(reachable, masters),
            _ if !failed.is_empty() => {
                let slots = failed.iter().map(|&ix| u32::from(table.peer(ix).slot_count)).sum();
                let name = |&ix: &PeerIx| name_of(plan, world, bus, ix);
                DownReason::Failed(failed.iter().map(name).collect(), slots)
            }
            SLOTS => DownReason::Soon,
            assigned => DownReason::Unassigned(SLOTS - assigned),
        }
    }

    /// In words, for one node that says so or for several.
    pub(super) fn words(&self, several: bool) -> String {
        match self {
            DownReason::Alone if several => "they do not know each other".to_owned(),
            DownReason::Alone => "it knows no other node".to_owned(),
            DownReason::NoSlots => "no slot is assigned to any node".to_owned(),
            DownReason::Minority(reachable, masters) => {
                format!(
                    "only {reachable} of {masters} masters can be reached, which is no majority"
                )
            }
            DownReason::Failed(names, slots) => {
                let have = if names.len() == 1 { "has" } else { "have" };
                format!(
                    "{} {have} failed, and no other master has taken over {}",
                    names.join(", "),
                    units::several(*slots as usize, "slot")
                )
            }
            DownReason::Unassigned(1) => "1 slot is assigned to no node".to_owned(),
            DownReason::Unassigned(slots) => format!("{slots} slots are assigned to no node"),
            DownReason::Soon => "a master waits a moment before it serves again".to_owned(),
        }
    }

    /// What would help.
    pub(super) fn hint(&self, plan: &Plan, world: &World) -> Option<String> {
        let down = || plan.roster.members().filter(|&node| !is_up(world, node));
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
                let is_cut = world.graph().impaired().any(|(.., path)| path.is_closed());
                match down.is_empty() {
                    false => Some(format!("not running: {}", listed(&down))),
                    true => is_cut.then(|| "the network is cut; `heal` mends it".to_owned()),
                }
            }
            DownReason::Soon => None,
        }
    }
}

/// What a node calls one of its peers: the name that it has in the scenario, or its id.
fn name_of(plan: &Plan, world: &World, bus: &Bus, ix: PeerIx) -> String {
    let id = bus.id_of(world.ids(), ix);
    let node = plan.roster.all().find(|&node| id_of(world, node) == Some(id));
    node.map_or_else(|| id.to_string(), |node| plan.name(node))
}

/// Names, or how many there are.
pub(super) fn listed(names: &[String]) -> String {
    if names.len() <= NAMED_MAX { names.join(", ") } else { format!("{} nodes", names.len()) }
}

/// How long a node takes to detect a failure.
pub(super) fn detection_takes(world: &World, node: NodeNo) -> Option<String> {
    let timeout = u64::try_from(world.node(node)?.config.node_timeout.0).ok()?;
    let timeout = human(Span::millis(timeout));
    Some(format!("a node suspects another after cluster-node-timeout, which is {timeout}"))
}

/// A failure or a partition that no node has detected, if there is one: a node that believes that nothing is wrong
/// with the cluster is mistaken then.
pub(super) fn undetected(plan: &Plan, world: &World) -> Option<String> {
    let up: Vec<&Bus> = plan
        .roster
        .members()
        .filter(|&node| is_up(world, node))
        .filter_map(|node| bus_of(world, node))
        .collect();
    let is_unmarked = |node: &NodeNo| {
        let Some(id) = id_of(world, *node) else { return false };
        let peers = up.iter().filter_map(|bus| Some((bus, bus.table.find_id(world.ids(), id)?)));
        let mut flags = peers.map(|(bus, ix)| bus.table.flags(ix)).peekable();
        flags.peek().is_some() && !flags.any(|flags| flags.any(Flags::FAIL))
    };
    let down = plan.roster.members().filter(|&node| !is_up(world, node)).filter(is_unmarked);
    let down: Vec<String> = down.map(|node| plan.name(node)).collect();
    if !down.is_empty() {
        return Some(format!("no node has marked {} as failed yet", listed(&down)));
    }
    let is_unseen = |from: NodeNo, to: NodeNo| {
        let (Some(bus), Some(id)) = (bus_of(world, from), id_of(world, to)) else { return false };
        let peer = bus.table.find_id(world.ids(), id);
        peer.is_some_and(|peer| !bus.table.flags(peer).is_failing())
    };
    let mut cut = world.graph().impaired().filter(|(.., path)| path.is_closed());
    let is_undetected = cut.any(|(from, to, _)| match (from, to) {
        (Site::Node(from), Site::Node(to)) => {
            is_up(world, from) && is_up(world, to) && is_unseen(from, to) && is_unseen(to, from)
        }
        _ => false,
    });
    is_undetected.then(|| "no node has detected the partition yet".to_owned())
}

/// Why nodes that were told to meet do not find each other.
pub(super) fn apart(plan: &Plan, world: &World, nodes: &[NodeNo]) -> Option<String> {
    if let Some(node) = nodes.iter().find(|&&node| !is_up(world, node)) {
        return Some(format!("{} does not run", plan.name(*node)));
    }
    let closed =
        |from: NodeNo, to: NodeNo| world.graph().between(from.into(), to.into()).is_closed();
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
