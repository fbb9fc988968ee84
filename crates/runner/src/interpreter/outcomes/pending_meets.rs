//! Recognises a command that failed because a CLUSTER MEET had yet to take effect.

use crate::interpreter::ClusterView;
use crate::interpreter::reasons::is_cut_either_way;
use crate::interpreter::view::peers;
use sim_core::NodeId;
use sim_engine::NodeNo;
use sim_node::Flags;
use sim_scenario::plan::Plan;
use sim_scenario::step::RedisCli;

/// Parts of the errors with which servers and `redis-cli --cluster` reject a node ID.
const UNKNOWN_ID: [&str; 4] =
    ["Unknown node", "I don't know about node", "No such ", "is not known"];

/// Returns the node ID that an error rejects as unknown.
pub(crate) fn unknown_node_in(error: &str) -> Option<NodeId> {
    if !UNKNOWN_ID.iter().any(|part| error.contains(part)) {
        return None;
    }
    let mut words = error.split(|c: char| !c.is_ascii_alphanumeric());
    words.find_map(|word| NodeId::from_argument(word.as_bytes()))
}

/// States which node lacked the ID in the error of `cli`, provided that it will learn that ID.
pub(super) fn describe(
    plan: &Plan,
    view: &dyn ClusterView,
    cli: &RedisCli,
    error: &str,
) -> Option<String> {
    let id = unknown_node_in(error)?;
    let unknown = plan.roster.members().find(|&node| view.id(node) == Some(id))?;

    let mut others = plan.roster.members().filter(|&node| node != unknown && view.is_up(node));
    let server = match cli.server_address() {
        Some(address) if !cli.is_session() => others.find(|&node| view.address(node) == address)?,
        // The error may come from any node, so rely on the tables.
        _ => others
            .find(|&node| view.known_nodes(node) > Some(1) && view.find(node, id).is_none())?,
    };
    if !will_discover(plan, view, server, unknown) {
        return None;
    }
    Some(format!("{} did not know {} yet", plan.name(server), plan.name(unknown)))
}

/// Returns true if a chain of running, connected nodes can introduce `subject` to `node`.
fn will_discover(plan: &Plan, view: &dyn ClusterView, node: NodeNo, subject: NodeNo) -> bool {
    let mut unreached: Vec<NodeNo> =
        plan.roster.members().filter(|&other| other != node && view.is_up(other)).collect();
    let mut pending = vec![node];
    while let Some(from) = pending.pop() {
        if from == subject {
            return true;
        }
        pending.extend(unreached.extract_if(.., |to| accepts_gossip(view, from, *to)));
    }
    false
}

/// Returns true if `node` knows `peer`, or will after a handshake that either of them has started.
fn accepts_gossip(view: &dyn ClusterView, node: NodeNo, peer: NodeNo) -> bool {
    if is_cut_either_way(view.paths(), node.into(), peer.into()) {
        return false;
    }
    let is_known = view.id(peer).is_some_and(|id| view.find(node, id).is_some());
    is_known || has_handshake(view, node, peer) || has_handshake(view, peer, node)
}

fn has_handshake(view: &dyn ClusterView, node: NodeNo, peer: NodeNo) -> bool {
    let address = Some(view.address(peer));
    peers(view, node).any(|entry| entry.flags.any(Flags::HANDSHAKE) && entry.address == address)
}
