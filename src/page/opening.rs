//! How everything was before the first thing was done to the cluster.
//! In a cluster that runs, all nodes agree, so it is enough to say what each believes of itself, and where any node
//! believes something else.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::page::cast::ShownNodes;
use crate::page::event::PageEventKind;
use crate::page::keys;
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_engine::world::view::NodeView;
use sim_node::effect::notice::NodeRole;
use sim_runner::story::{Story, Turn};
use sim_store::id::NodeIx;
use sim_store::slot::owners::{OwnedRun, Owners};
use sim_store::time::Time;

/// How everything was.
#[derive(Serialize)]
pub(super) struct Opening {
    /// What each node is and has, in its own view.
    nodes: Vec<Own>,
    /// What nodes believe of others that those do not believe of themselves, and their suspicions.
    otherwise: Vec<PageEventKind>,
}

#[derive(Serialize)]
struct Own {
    up: bool,
    ok: bool,
    /// The node that it is a replica of.
    master: Option<u32>,
    epoch: u64,
    /// The slots that it owns, as runs.
    slots: Vec<(u16, u16)>,
}

/// The first turn of the story that begins at a time. Of what happened just then, something may have come before.
pub(super) fn begin(story: &Story<'_>, zero: Time) -> usize {
    let is_deed = |turn: &Turn| turn.is_deed() || turn.act.ends_or_begins();
    let is_first = |turn: &Turn| turn.at > zero || turn.at == zero && is_deed(turn);
    story.turns.iter().position(is_first).unwrap_or(story.turns.len())
}

/// How everything was at a time.
pub(super) fn opening(story: &Story<'_>, zero: Time, cast: &ShownNodes) -> Opening {
    let mut view = story.opening().clone();
    story.turns[..begin(story, zero)].iter().for_each(|turn| turn.act.show_to(&mut view));
    let nodes: Vec<NodeNo> = story.plan.roster.all().collect();
    let agreed = agreed(&view, &nodes);
    let mut otherwise = Vec::new();
    let shown = nodes.iter().copied().filter(|&node| cast.has(node));
    for node in shown.clone().filter(|&node| view.node(node).runs()) {
        let others = shown.clone().filter(|&of| of != node);
        otherwise.extend(others.flat_map(|of| other_beliefs(story, &view, node, of)));
        otherwise.extend(other_owners(story, &agreed, &view, node));
    }
    otherwise.extend(keys::opening(story, zero, cast));
    Opening { nodes: nodes.iter().map(|&node| own(story, &view, node)).collect(), otherwise }
}

/// The slots of each node by its own word.
fn agreed(view: &View, nodes: &[NodeNo]) -> Owners<NodeIx> {
    let mut agreed = Owners::new();
    for run in nodes.iter().flat_map(|&node| own_slots(view.node(node))) {
        agreed.assign(run.first, run.last, Some(run.owner));
    }
    agreed
}

fn own_slots(its: &NodeView) -> impl Iterator<Item = &OwnedRun<NodeIx>> {
    its.slots().runs().iter().filter(|run| Some(run.owner) == its.name())
}

fn own(story: &Story<'_>, view: &View, node: NodeNo) -> Own {
    let its = view.node(node);
    Own {
        up: its.answers(),
        ok: its.state_ok(),
        master: master(story, its.role()),
        epoch: its.config_epoch().0,
        slots: own_slots(its).map(|run| (run.first.number(), run.last.number())).collect(),
    }
}

/// The master of the node with this role, if it is a replica.
pub(super) fn master(story: &Story<'_>, role: NodeRole) -> Option<u32> {
    match role {
        NodeRole::Replica(Some(master)) => story.node(master).map(|master| master.0),
        _ => None,
    }
}

/// What a node believes of another one, where that does not believe so itself.
fn other_beliefs(story: &Story<'_>, view: &View, node: NodeNo, of: NodeNo) -> Vec<PageEventKind> {
    let (its, other) = (view.node(node), view.node(of));
    let (node, about) = (node.0, of.0);
    let Some(name) = other.name().filter(|&name| its.knows(name)) else {
        return vec![PageEventKind::Forgotten { node, about }];
    };
    let mut beliefs = Vec::new();
    if its.role_of(name) != other.role() {
        beliefs.push(PageEventKind::Role { node, about, master: master(story, its.role_of(name)) });
    }
    if its.config_epoch_of(name) != other.config_epoch() {
        beliefs.push(PageEventKind::Epoch { node, about, epoch: its.config_epoch_of(name).0 });
    }
    if its.suspects(name) {
        beliefs.push(PageEventKind::Suspect { node, about, silent: None, broken: None });
    }
    if its.holds_failed(name) {
        let (reporters, missed) = (Vec::new(), Vec::new());
        beliefs.push(PageEventKind::Fail { node, about, by: None, reporters, needed: 0, missed });
    }
    let reporters = its.reporters(name).filter_map(|by| story.node(by));
    beliefs.extend(reporters.map(|by| PageEventKind::Reported { node, about, by: by.0 }));
    beliefs
}

/// The slots that have another owner for a node than by the word of the owners.
fn other_owners(
    story: &Story<'_>,
    agreed: &Owners<NodeIx>,
    view: &View,
    node: NodeNo,
) -> impl Iterator<Item = PageEventKind> {
    let mut runs: BTreeMap<Option<NodeIx>, Vec<(u16, u16)>> = BTreeMap::new();
    for run in agreed.changes(view.node(node).slots()) {
        let (_, owner) = run.owner;
        runs.entry(owner).or_default().push((run.first.number(), run.last.number()));
    }
    runs.into_iter().map(move |(owner, runs)| {
        let to = owner.and_then(|owner| story.node(owner)).map(|owner| owner.0);
        PageEventKind::Slots { node: node.0, runs, from: None, to }
    })
}
