//! Selects the requests of redis-cli before whose arrival a fault is injected.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::exposure::points::Targets;
use sim_engine::admin::tools::{SentRequest, resolve};
use sim_engine::network::NodeNo;
use sim_engine::world::World;
use sim_scenario::roster::NodeDirectory;
use sim_scenario::step::StepKind;

/// A request of redis-cli.
pub(super) struct Request {
    node: Option<NodeNo>,
    action: Action,
}

#[derive(PartialEq, Eq)]
enum Action {
    SetImporting,
    SetMigrating,
    MoveKeys,
    CloseSlot,
    /// The first two words of any other command that changes the cluster.
    Other(Vec<String>),
    /// The first two words of a command that changes nothing.
    Query(Vec<String>),
}

impl Request {
    pub(super) fn of(sent: &SentRequest, world: &World, directory: &NodeDirectory) -> Request {
        let words = sent.command.iter().take(4);
        let words = Vec::from_iter(words.map(|word| String::from_utf8_lossy(word).to_lowercase()));
        let name = || words.iter().take(2).cloned().collect();
        let action = match Vec::from_iter(words.iter().map(String::as_str))[..] {
            _ if !StepKind::of_command(&words).changes_cluster() => Action::Query(name()),
            ["cluster", "setslot", _, "importing"] => Action::SetImporting,
            ["cluster", "setslot", _, "migrating"] => Action::SetMigrating,
            ["cluster", "setslot", ..] => Action::CloseSlot,
            ["migrate", ..] => Action::MoveKeys,
            _ => Action::Other(name()),
        };
        let address = resolve(&sent.to).ok().map(SocketAddr::from);
        let node = directory.all().find(|&node| address == Some(world.address(node)));
        Request { node, action }
    }

    pub(super) fn is_query(&self) -> bool {
        matches!(self.action, Action::Query(_))
    }
}

/// The requests that move one slot, with their indices.
type SlotMove<'a> = Vec<(usize, &'a Request)>;

/// Returns the selected requests by their index.
///
/// Of the slots that move, it takes the first, the last, and one with keys for each source. Of any
/// other change, it takes the first and the last request. Of the queries before the first change, it
/// takes the start of the last round.
pub(super) fn choose(requests: &[Request]) -> BTreeMap<usize, Targets> {
    let mut moves: Vec<SlotMove<'_>> = Vec::new();
    let mut others: BTreeMap<&[String], Vec<usize>> = BTreeMap::new();
    for (index, request) in requests.iter().enumerate() {
        match (&request.action, moves.last_mut()) {
            (Action::Query(_), _) => {}
            (Action::Other(name), _) => others.entry(name).or_default().push(index),
            (Action::SetImporting, _) | (_, None) => moves.push(vec![(index, request)]),
            (_, Some(slot)) => slot.push((index, request)),
        }
    }

    let mut chosen = BTreeMap::new();
    for indices in others.values() {
        chosen.insert(indices[0], Targets::All);
        chosen.insert(indices[indices.len() - 1], Targets::All);
    }
    for source in BTreeSet::from_iter(moves.iter().map(source_of)) {
        let own = Vec::from_iter(moves.iter().filter(|slot| source_of(slot) == source));
        let with_keys = own.iter().find(|slot| find(slot, &Action::MoveKeys).is_some());
        for slot in [own.first(), with_keys, own.last()].into_iter().flatten() {
            choose_in_move(slot, &mut chosen);
        }
    }

    // The loss of a bystander lets the reshard go on, which takes least time at its end.
    if let Some(last) = moves.last() {
        chosen.insert(last[last.len() / 2].0, Targets::All);
    }

    // A node that misses the last round can change what redis-cli does. For example, it gives up
    // atomic migration. If it moves single slots anyway, only their two ends can matter.
    if let Some(index) = start_of_last_round(requests) {
        chosen.insert(
            index,
            moves.first().map_or(Targets::All, |slot| Targets::Nodes(ends_of(slot))),
        );
    }
    chosen
}

/// Returns the index at which redis-cli starts to repeat the query that precedes its first change.
fn start_of_last_round(requests: &[Request]) -> Option<usize> {
    let first_change = requests.iter().position(|request| !request.is_query())?;
    let queries = &requests[..first_change];
    let last_round = queries.chunk_by(|one, other| one.action == other.action).next_back()?;
    Some(first_change - last_round.len())
}

fn find<'a>(slot: &SlotMove<'a>, action: &Action) -> Option<&'a Request> {
    slot.iter().map(|&(_, request)| request).find(|request| request.action == *action)
}

fn source_of(slot: &SlotMove<'_>) -> Option<NodeNo> {
    find(slot, &Action::SetMigrating)?.node
}

/// Returns the source and the target.
fn ends_of(slot: &SlotMove<'_>) -> Vec<NodeNo> {
    source_of(slot).into_iter().chain(slot[0].1.node).collect()
}

/// Selects each request that follows one to the source or the target, but only the first MIGRATE.
fn choose_in_move(slot: &SlotMove<'_>, chosen: &mut BTreeMap<usize, Targets>) {
    let ends = ends_of(slot);
    for pair in slot.windows(2) {
        let ((_, previous), (index, request)) = (pair[0], pair[1]);
        let has_changed_an_end = previous.node.is_some_and(|node| ends.contains(&node));
        let is_next_batch =
            previous.action == Action::MoveKeys && request.action == Action::MoveKeys;
        if has_changed_an_end && !is_next_batch {
            chosen.insert(index, Targets::Nodes(ends.clone()));
        }
    }
}
