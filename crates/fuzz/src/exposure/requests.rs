//! Selects the requests of redis-cli before whose arrival a fault is injected.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::exposure::targets::FaultTargets;
use sim_engine::redis_cli::{SentRequest, resolve};
use sim_engine::{NodeNo, World};
use sim_scenario::NodeDirectory;
use sim_scenario::step::StepKind;

/// A request of redis-cli.
pub(super) struct CliRequestInfo {
    node: Option<NodeNo>,
    kind: RequestKind,
}

#[derive(PartialEq, Eq)]
enum RequestKind {
    SetImporting,
    SetMigrating,
    MoveKeys,
    SetNodeOrStable,
    /// The first two words of any other command that changes the cluster.
    Other(Vec<String>),
    /// The first two words of a command that changes nothing.
    Query(Vec<String>),
}

impl CliRequestInfo {
    pub(super) fn of(
        sent: &SentRequest,
        world: &World,
        directory: &NodeDirectory,
    ) -> CliRequestInfo {
        let words = sent.command.iter().take(4);
        let words = Vec::from_iter(words.map(|word| String::from_utf8_lossy(word).to_lowercase()));
        let name = || words.iter().take(2).cloned().collect();
        let kind = match Vec::from_iter(words.iter().map(String::as_str))[..] {
            _ if !StepKind::of_command(&words).changes_cluster() => RequestKind::Query(name()),
            ["cluster", "setslot", _, "importing"] => RequestKind::SetImporting,
            ["cluster", "setslot", _, "migrating"] => RequestKind::SetMigrating,
            ["cluster", "setslot", ..] => RequestKind::SetNodeOrStable,
            ["migrate", ..] => RequestKind::MoveKeys,
            _ => RequestKind::Other(name()),
        };
        let address = resolve(&sent.to).ok().map(SocketAddr::from);
        let node = directory.all().find(|&node| address == Some(world.address(node)));
        CliRequestInfo { node, kind }
    }

    pub(super) fn is_query(&self) -> bool {
        matches!(self.kind, RequestKind::Query(_))
    }
}

/// The requests that move one slot, with their indices.
type SlotMoveRequests<'a> = Vec<(usize, &'a CliRequestInfo)>;

/// Returns the selected requests by their index.
///
/// Of the slots that move, it takes the first, the last, and one with keys for each source. Of any
/// other change, it takes the first and the last request. Of the queries before the first change, it
/// takes the start of the last round.
pub(super) fn select_requests(requests: &[CliRequestInfo]) -> BTreeMap<usize, FaultTargets> {
    let mut moves: Vec<SlotMoveRequests<'_>> = Vec::new();
    let mut others: BTreeMap<&[String], Vec<usize>> = BTreeMap::new();
    for (index, request) in requests.iter().enumerate() {
        match (&request.kind, moves.last_mut()) {
            (RequestKind::Query(_), _) => {}
            (RequestKind::Other(name), _) => others.entry(name).or_default().push(index),
            (RequestKind::SetImporting, _) | (_, None) => moves.push(vec![(index, request)]),
            (_, Some(slot)) => slot.push((index, request)),
        }
    }

    let mut chosen = BTreeMap::new();
    for indices in others.values() {
        chosen.insert(indices[0], FaultTargets::All);
        chosen.insert(indices[indices.len() - 1], FaultTargets::All);
    }
    for source in BTreeSet::from_iter(moves.iter().map(source_of)) {
        let own = Vec::from_iter(moves.iter().filter(|slot| source_of(slot) == source));
        let with_keys =
            own.iter().find(|slot| find_request(slot, &RequestKind::MoveKeys).is_some());
        for slot in [own.first(), with_keys, own.last()].into_iter().flatten() {
            select_in_slot_move(slot, &mut chosen);
        }
    }

    // The loss of a bystander lets the reshard go on, which takes least time at its end.
    if let Some(last) = moves.last() {
        chosen.insert(last[last.len() / 2].0, FaultTargets::All);
    }

    // A node that misses the last round can change what redis-cli does. For example, it gives up
    // atomic migration. If it moves single slots anyway, only their two ends can matter.
    if let Some(index) = start_of_last_round(requests) {
        chosen.insert(
            index,
            moves
                .first()
                .map_or(FaultTargets::All, |slot| FaultTargets::Nodes(source_and_target(slot))),
        );
    }
    chosen
}

/// Returns the index at which redis-cli starts to repeat the query that precedes its first change.
fn start_of_last_round(requests: &[CliRequestInfo]) -> Option<usize> {
    let first_change = requests.iter().position(|request| !request.is_query())?;
    let queries = &requests[..first_change];
    let last_round = queries.chunk_by(|one, other| one.kind == other.kind).next_back()?;
    Some(first_change - last_round.len())
}

fn find_request<'a>(slot: &SlotMoveRequests<'a>, kind: &RequestKind) -> Option<&'a CliRequestInfo> {
    slot.iter().map(|&(_, request)| request).find(|request| request.kind == *kind)
}

fn source_of(slot: &SlotMoveRequests<'_>) -> Option<NodeNo> {
    find_request(slot, &RequestKind::SetMigrating)?.node
}

/// Returns the source and the target.
fn source_and_target(slot: &SlotMoveRequests<'_>) -> Vec<NodeNo> {
    source_of(slot).into_iter().chain(slot[0].1.node).collect()
}

/// Selects each request that follows one to the source or the target, but only the first MIGRATE.
fn select_in_slot_move(slot: &SlotMoveRequests<'_>, chosen: &mut BTreeMap<usize, FaultTargets>) {
    let ends = source_and_target(slot);
    for &[(_, previous), (index, request)] in slot.array_windows() {
        let has_changed_an_end = previous.node.is_some_and(|node| ends.contains(&node));
        let is_next_batch =
            previous.kind == RequestKind::MoveKeys && request.kind == RequestKind::MoveKeys;
        if has_changed_an_end && !is_next_batch {
            chosen.insert(index, FaultTargets::Nodes(ends.clone()));
        }
    }
}
