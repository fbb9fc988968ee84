//! Derives the state of a slot from replies alone, by the definitions in `docs/outcomes.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use sim_engine::network::graph::Paths;
use sim_engine::network::{NodeNo, Site};
use sim_store::resp::Reply;
use sim_store::slot::Slot;

use crate::service_probes::clients::{Request, Round, Survey};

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
        let mut possible = Vec::new();
        let mut only_held = 0;
        if let Some(node) = self.node
            && let Some(survey) = sight.surveys.get(&node)
        {
            let result = sight.result(node, slot);
            let was_writing = self.is_held || !self.is_searching && self.state <= State::Held;
            let is_paused = matches!(survey.waiting, Some(Request::Write(_) | Request::Publish));
            let is_held = is_paused && (was_writing || result == Some(State::Held));

            // The read is older than a write that was held, so the two describe different times.
            let has_read = survey.reply(Request::Read(slot)).is_some_and(|it| code(it).is_none());
            let has_failed = survey
                .reply(Request::Write(slot))
                .map_or(survey.was_closed, |it| code(it).is_some());
            if self.is_held && has_read && has_failed && !is_paused {
                only_held = 1;
                possible.push(Client {
                    state: State::Held,
                    is_searching: survey.was_closed,
                    is_held: false,
                    ..self
                });
            }

            if let Some(state) = result.or(is_held.then_some(State::Held)) {
                possible.push(Client { state, is_searching: survey.was_closed, is_held, ..self });
                if !self.is_searching {
                    return possible;
                }
            }
        }

        let mut results = Vec::new();
        for (&node, survey) in &sight.surveys {
            match sight.result(node, slot) {
                Some(State::Served) => possible.push(Client {
                    state: State::Served,
                    node: Some(node),
                    is_searching: survey.was_closed,
                    is_held: false,
                }),
                result => results.extend(result),
            }
        }
        if possible.len() == only_held {
            let state = results.into_iter().min().unwrap_or(State::Down);
            possible.push(Client { state, is_searching: true, ..self });
        }
        possible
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
            if survey.waiting.is_some() { State::Held } else { State::Served }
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
