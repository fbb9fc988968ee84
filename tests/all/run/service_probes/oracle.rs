//! Derives the state of a slot from replies alone, by the definitions in `docs/downtime.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use sim_core::{Reply, Slot};
use sim_engine::{NodeNo, Paths, Site};
use sim_scenario::listing::NodeLine;

use crate::run::service_probes::clients::{Request, Round, Survey};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    Served,
    Held,
    Refused,
    Down,
}

/// The replies that the clients at one place got in one round.
pub struct Sight<'a> {
    pub surveys: BTreeMap<NodeNo, &'a Survey>,
    addresses: &'a BTreeMap<SocketAddr, NodeNo>,
}

/// A client that keeps using one slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client {
    pub state: State,
    /// The node that last served the client.
    node: Option<NodeNo>,
    /// True if that node may have failed or redirected the client since the last probe.
    is_searching: bool,
    /// True if that node holds a write of the client.
    is_held: bool,
}

impl Client {
    pub const NEW: Client =
        Client { state: State::Down, node: None, is_searching: true, is_held: false };

    /// Returns the possible states of the client after a round. There are several if two masters
    /// work, or if the order of two events between the probes decides which one the client uses.
    pub fn next(self, sight: &Sight<'_>, slot: Slot) -> Vec<Client> {
        let Some((&node, survey)) = self.node.and_then(|it| sight.surveys.get_key_value(&it))
        else {
            return self.search(sight, slot);
        };
        let result = sight.result(node, slot);
        let read = survey.reply(Request::Read(slot));
        let was_writing = self.is_held || !self.is_searching && self.state <= State::Held;
        let is_paused = matches!(survey.waiting, Some(Request::Write(_) | Request::Publish));
        let holds_own_keys =
            read.and_then(code) == Some("ASK") && matches!(survey.waiting, Some(Request::Write(_)));
        let is_held = is_paused && (was_writing || holds_own_keys || result == Some(State::Held));
        let staying = Client { is_searching: survey.was_closed, is_held, ..self };

        // The read is older than a write that was held, so the two describe different times.
        let mut possible = Vec::new();
        let has_read = read.is_some_and(|it| code(it).is_none());
        let has_failed =
            survey.reply(Request::Write(slot)).map_or(survey.was_closed, |it| code(it).is_some());
        if self.is_held && has_read && has_failed && !is_paused {
            possible.push(Client { state: State::Held, ..staying });
        }

        let has_left = read.is_some_and(denies_ownership) || lists_without(survey, slot);
        let searching = Client { node: self.node.filter(|_| !has_left), ..self };
        let Some(state) = result.or(is_held.then_some(State::Held)) else {
            possible.extend(searching.search(sight, slot));
            return possible;
        };

        possible.push(Client { state, ..staying });
        if self.is_searching {
            let found = searching.search(sight, slot).into_iter();
            possible.extend(found.filter(|client| has_left || client.state == State::Served));
        }
        possible
    }

    /// Returns a client for each node that serves the slot, or else one with the best result.
    fn search(self, sight: &Sight<'_>, slot: Slot) -> Vec<Client> {
        let mut served = Vec::new();
        let mut best = State::Down;
        for (&node, survey) in &sight.surveys {
            let Some(state) = sight.result(node, slot) else { continue };
            best = best.min(state);
            if state == State::Served {
                served.push(Client {
                    state,
                    node: Some(node),
                    is_searching: survey.was_closed,
                    is_held: false,
                });
            }
        }
        if served.is_empty() {
            return vec![Client { state: best, is_searching: true, ..self }];
        }
        served
    }
}

impl<'a> Sight<'a> {
    /// Selects the replies for a side, or else for the scenario's clients.
    pub fn new(round: &'a Round, side: Option<&[NodeNo]>) -> Sight<'a> {
        let mut surveys = BTreeMap::new();
        for (&(site, node), survey) in &round.surveys {
            if side.map_or(site == Site::Clients, |it| site != Site::Clients && it.contains(&node))
            {
                surveys.insert(node, survey);
            }
        }
        Sight { surveys, addresses: &round.addresses }
    }

    /// Returns the result of using a node, or `None` if it is silent, has failed or does not own the slot.
    fn result(&self, node: NodeNo, slot: Slot) -> Option<State> {
        let mut survey = self.surveys[&node];
        if survey.was_closed && survey.reply(Request::Write(slot)).is_none() {
            return None;
        }
        let mut read = survey.reply(Request::Read(slot)).filter(|it| !denies_ownership(it))?;

        let mut worst = State::Served;
        for _ in &self.surveys {
            match code(read) {
                None => return Some(worst.max(write_state(survey, slot))),
                // A node redirects even under CLIENT PAUSE ALL, but serves none of its own keys.
                Some("ASK") if matches!(survey.waiting, Some(Request::Read(_))) => return None,
                Some("ASK") => worst = worst.max(write_state(survey, slot)),
                Some(_) => break,
            }
            let Some(target) = self.target_of(read) else { break };
            let Some(reply) = target.reply(Request::AskingRead(slot)) else { break };
            survey = target;
            read = reply;
        }
        Some(State::Down)
    }

    fn target_of(&self, redirect: &Reply) -> Option<&'a Survey> {
        let address = redirect.error()?.rsplit(' ').next()?.parse().ok()?;
        self.surveys.get(self.addresses.get(&address)?).copied()
    }
}

fn denies_ownership(reply: &Reply) -> bool {
    code(reply) == Some("MOVED") || reply.error() == Some("CLUSTERDOWN Hash slot not served")
}

/// Returns true if the node's own line in CLUSTER NODES lacks the slot.
fn lists_without(survey: &Survey, slot: Slot) -> bool {
    let listing = survey.reply(Request::Topology).and_then(Reply::text).unwrap_or_default();
    let myself = listing.lines().find(|line| line.contains("myself")).and_then(NodeLine::parse);
    myself.is_some_and(|line| !line.slots.contains(slot))
}

fn code(reply: &Reply) -> Option<&str> {
    reply.error()?.split(' ').next()
}

/// Returns the result of a write on a node that serves reads.
fn write_state(survey: &Survey, slot: Slot) -> State {
    match survey.reply(Request::Write(slot)).map(code) {
        None if survey.was_closed => State::Down,
        None => State::Held,
        Some(None) => State::Served,
        // The read before it was not redirected, so the write waited until the slot had moved.
        Some(Some("MOVED")) => State::Held,
        // The keys that have not been migrated yet are treated like those of the node's other slots.
        Some(Some("ASK")) => {
            if survey.replies.iter().any(|it| matches!(code(&it.1), Some("OOM" | "NOREPLICAS"))) {
                return State::Refused;
            }
            if survey.waiting.is_some() {
                return State::Held;
            }
            let own_slot =
                survey.replies.iter().rev().find_map(|(request, reply)| match *request {
                    Request::Read(other) if other != slot && code(reply).is_none() => Some(other),
                    _ => None,
                });
            let is_asked =
                |other| survey.reply(Request::Write(other)).and_then(code) == Some("ASK");
            own_slot.filter(|&it| !is_asked(it)).map_or(State::Served, |it| write_state(survey, it))
        }
        Some(Some(_)) => State::Refused,
    }
}

/// Returns the sides of a partition, or nothing if all nodes are connected.
pub fn sides(paths: &Paths, nodes: &BTreeSet<NodeNo>) -> Vec<Vec<NodeNo>> {
    let passes = |from: NodeNo, to: NodeNo| {
        let path = paths.between(from.into(), to.into());
        !path.cut && path.loss_per_mille < 1_000
    };
    let mut sides: Vec<Vec<NodeNo>> = Vec::new();
    for &node in nodes {
        let joined = sides
            .extract_if(.., |side| side.iter().any(|&it| passes(it, node) && passes(node, it)));
        let mut side: Vec<NodeNo> = joined.flatten().chain([node]).collect();
        side.sort();
        sides.push(side);
    }
    sides.retain(|side| side.len() < nodes.len());
    sides
}
