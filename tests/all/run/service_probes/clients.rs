//! Clients that send the same commands to every node at regular intervals, and keep the replies.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use sim_analysis::trial::key_in;
use sim_core::{Args, Reply, Slot, Span, Time, args};
use sim_engine::{ClientEvent, ClientNo, NodeNo, Paths, Site};
use sim_servers::virtual_time::ClientNetwork;

use crate::run::service_probes::scenario::ProbedScenario;

/// The time between two rounds, and the timeout. It covers a round trip and a stall of 100 ms,
/// which the manual counts as latency.
pub const INTERVAL: Span = Span::millis(125);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    /// A GET of a key that does not exist.
    Read(Slot),
    AskingRead(Slot),
    /// A SET XX of that key after ASKING, or a SADD of the survey's token.
    Write(Slot),
    Tokens(Slot),
    Asking,
    /// CLUSTER NODES, the first command on each connection.
    Topology,
    /// A write pause holds PUBLISH even on a node that has lost its slots. It stands in for the
    /// write that a busier client would have sent in the few milliseconds before that loss.
    Publish,
}

/// The replies of one node in one round.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    pub token: String,
    pub replies: Vec<(Request, Reply)>,
    /// The first request without a reply, if the connection is still open.
    pub waiting: Option<Request>,
    pub was_closed: bool,
}

impl Survey {
    pub fn reply(&self, request: Request) -> Option<&Reply> {
        self.replies.iter().find(|it| it.0 == request).map(|it| &it.1)
    }
}

pub struct Round {
    pub from: Time,
    pub to: Time,
    pub paths: Paths,
    pub addresses: BTreeMap<SocketAddr, NodeNo>,
    /// The surveys by the scenario's clients, and during network faults by a client beside each node.
    pub surveys: BTreeMap<(Site, NodeNo), Survey>,
}

#[derive(Default)]
struct Connection {
    client: Option<ClientNo>,
    sent: Vec<Request>,
    only_redirects: bool,
}

pub struct ProbingClients {
    pub rounds: Vec<Round>,
    current: Option<Round>,
    end: Time,
    /// The commands that are the same in every round.
    commands: Vec<(Request, Arc<Args>)>,
    token_sets: Vec<(Slot, String)>,
    connections: BTreeMap<(Site, NodeNo), Connection>,
    /// The nodes with their addresses. The one that moved last is at the end.
    nodes: Vec<(SocketAddr, NodeNo)>,
    tokens: u32,
}

impl ProbingClients {
    pub fn new(scenario: &ProbedScenario) -> ProbingClients {
        let mut commands = Vec::new();
        for &(first, last) in &scenario.shards {
            commands.push((Request::Read(first), args(["GET", &key_in(first)])));
            commands.push((Request::Read(last), args(["GET", &key_in(last)])));
            commands.push((Request::Asking, args(["ASKING"])));
            commands.push((Request::AskingRead(first), args(["GET", &key_in(first)])));
        }
        // Writes come last, because a held write also holds the commands behind it.
        for &(first, _) in &scenario.shards {
            commands.push((Request::Asking, args(["ASKING"])));
            commands.push((Request::Write(first), args(["SET", &key_in(first), "", "XX"])));
        }

        let addresses = scenario.plan.nodes.iter().map(|node| node.address);
        ProbingClients {
            rounds: Vec::new(),
            current: None,
            end: scenario.end,
            commands: commands.into_iter().map(|(request, args)| (request, args.into())).collect(),
            token_sets: scenario.shards.iter().map(|it| (it.1, key_in(it.1) + ":tokens")).collect(),
            connections: BTreeMap::new(),
            nodes: addresses.zip((0..).map(NodeNo)).collect(),
            tokens: 0,
        }
    }

    /// Ends the current round and begins the next. Returns the time at which that one ends.
    pub fn act(&mut self, net: &mut dyn ClientNetwork) -> Time {
        let now = net.now();
        if let Some(mut round) = self.current.take() {
            round.to = now;
            for (route, survey) in &mut round.surveys {
                self.connections.get_mut(route).unwrap().receive(net, survey);
            }
            self.rounds.push(round);
        }

        self.nodes.sort_by_key(|&(address, node)| address != net.address(node));
        for (address, node) in &mut self.nodes {
            *address = net.address(*node);
        }
        let addresses = BTreeMap::from_iter(self.nodes.iter().copied());
        let paths = net.current_paths();
        let mut surveys = BTreeMap::new();
        for &node in addresses.values() {
            surveys.insert((Site::Clients, node), self.send(net, Site::Clients, node));
            if !paths.all_intact() {
                surveys
                    .insert((Site::Beside(node), node), self.send(net, Site::Beside(node), node));
            }
        }

        for (route, connection) in std::mem::take(&mut self.connections) {
            if surveys.contains_key(&route) {
                self.connections.insert(route, connection);
                continue;
            }
            if let Some(client) = connection.client {
                net.close(client);
            }
        }
        self.current = Some(Round { from: now, to: now, paths, addresses, surveys });
        now + INTERVAL
    }

    fn send(&mut self, net: &mut dyn ClientNetwork, site: Site, node: NodeNo) -> Survey {
        let connection = self.connections.entry((site, node)).or_default();
        self.tokens += 1;
        let token = self.tokens.to_string();

        let mut commands = self.commands.clone();
        for (slot, key) in &self.token_sets {
            commands.push((Request::Write(*slot), args(["SADD", key, &token]).into()));
            if net.now() + INTERVAL.times(3) >= self.end {
                commands.insert(0, (Request::Tokens(*slot), args(["SMEMBERS", key]).into()));
            }
        }
        if connection.client.is_none() {
            commands.insert(0, (Request::Topology, args(["CLUSTER", "NODES"]).into()));
        }
        if !connection.only_redirects {
            commands.push((Request::Publish, args(["PUBLISH", "probe", ""]).into()));
        }

        let address = net.address(node);
        let client = *connection.client.get_or_insert_with(|| net.connect_from(site, address));
        for (request, command) in commands {
            connection.sent.push(request);
            net.send(client, command);
        }
        Survey { token, ..Survey::default() }
    }

    /// Returns the tokens in a slot at the end of the run, for each node that serves them.
    pub fn final_tokens(&self, slot: Slot) -> BTreeMap<NodeNo, BTreeSet<&str>> {
        let mut tokens = BTreeMap::new();
        for (&(_, node), survey) in &self.rounds.last().unwrap().surveys {
            if let Some(Reply::Array(members)) = survey.reply(Request::Tokens(slot)) {
                tokens.insert(node, members.iter().map(|it| it.text().unwrap()).collect());
            }
        }
        tokens
    }
}

impl Connection {
    fn receive(&mut self, net: &mut dyn ClientNetwork, survey: &mut Survey) {
        let client = self.client.unwrap();
        let mut requests = self.sent.drain(..);
        while let Some(event) = net.take(client) {
            match event {
                ClientEvent::Reply(reply) => survey.replies.push((requests.next().unwrap(), reply)),
                ClientEvent::Refused | ClientEvent::Closed => survey.was_closed = true,
                ClientEvent::Connected | ClientEvent::Frame(_) => {}
            }
        }
        survey.replies.retain(|it| it.0 != Request::Asking);
        survey.waiting = requests.next().filter(|_| !survey.was_closed);

        let mut reads = survey.replies.iter().filter(|it| matches!(it.0, Request::Read(_)));
        self.only_redirects = survey.waiting.is_none()
            && reads.all(|it| it.1.error().is_some_and(|error| error.starts_with("MOVED")));

        // A new connection does not have to wait for TCP's retransmission timer.
        if survey.was_closed || survey.waiting.is_some() {
            net.close(client);
            self.client = None;
        }
    }
}
