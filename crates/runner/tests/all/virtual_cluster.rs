//! A test harness for building, observing and sending commands to a simulated cluster.

use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use sim_core::text::Level;
use sim_core::{Ids, Millis, NodeId, Reply, Seed, Span, Time, args};
use sim_engine::{
    BudgetSpent, ClientEvent, ClientNo, InitialTopology, NodeNo, Observer, RecordPayload, Setup,
    Site, Subscription, World, WorldRecord,
};
use sim_node::Notice;
use sim_node::config::Config;

#[derive(Debug, Clone)]
pub struct Line {
    pub at: Time,
    pub node: NodeNo,
    pub role: char,
    pub text: String,
}

/// The logs, notices and packets observed during a run.
#[derive(Debug, Default)]
pub struct Seen {
    pub lines: Vec<Line>,
    pub notices: Vec<(Time, NodeNo, Notice)>,
    /// The delivered packets: arrival time, sender, receiver, and whether the sender had the master
    /// flag set.
    pub packets: Vec<(Time, NodeNo, NodeNo, bool)>,
}

struct Watcher {
    seen: Rc<RefCell<Seen>>,
    logs: bool,
    packets: bool,
}

impl Observer for Watcher {
    fn subscription(&self) -> Subscription {
        Subscription {
            log: self.logs.then_some(Level::Notice),
            notices: true,
            packets: self.packets,
            ..Subscription::default()
        }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let mut seen = self.seen.borrow_mut();
        match record.payload {
            RecordPayload::Log { node, role, text, .. } => seen.lines.push(Line {
                at: record.at,
                node,
                role: role.letter(),
                text: text.to_owned(),
            }),
            RecordPayload::Notice { node, notice } => seen.notices.push((record.at, node, notice)),
            RecordPayload::Delivered { from: Some(Site::Node(from)), to, packet, .. } => {
                seen.packets.push((record.at, from, to, packet.flags.is_master()));
            }
            _ => {}
        }
    }
}

/// A simulated cluster and the events observed so far.
pub struct Cluster {
    pub world: World,
    pub seen: Rc<RefCell<Seen>>,
}

/// The parameters for building a `Cluster`.
pub struct Plan {
    pub seed: u64,
    pub masters: u16,
    pub replicas_each: u16,
    pub node_timeout: i64,
    pub configure: fn(&mut Config),
    pub logs: bool,
    pub packets: bool,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan {
            seed: 1,
            masters: 3,
            replicas_each: 1,
            node_timeout: 2_000,
            configure: |_| {},
            logs: true,
            packets: false,
        }
    }
}

impl Plan {
    /// Builds a formed cluster on one host, with consecutive ports starting at 7000.
    pub fn form(self) -> Cluster {
        self.form_as(|_| {})
    }

    /// Like `form`, but lets `change` modify the initial topology.
    pub fn form_as(self, change: impl FnOnce(&mut InitialTopology)) -> Cluster {
        let mut setup = self.setup(self.masters, self.replicas_each);
        change(setup.initial_topology.as_mut().expect("the cluster is preformed"));
        self.build(setup)
    }

    /// Builds unjoined nodes with these IDs, without starting them.
    pub fn unjoined(self, ids: &[NodeId]) -> Cluster {
        let mut setup = Setup { initial_topology: None, ..self.setup(ids.len() as u16, 0) };
        for (node, id) in setup.nodes.iter_mut().zip(ids) {
            node.id = Some(*id);
        }
        self.build(setup)
    }

    fn setup(&self, masters: u16, replicas_each: u16) -> Setup {
        let node_timeout = Millis(self.node_timeout);
        let config = Config { port: 7_000, node_timeout, ..Config::default() };
        let mut setup = Setup::cluster(Seed(self.seed), masters, replicas_each, &config);
        for node in &mut setup.nodes {
            (self.configure)(&mut node.config);
        }
        setup
    }

    fn build(self, mut setup: Setup) -> Cluster {
        setup.network.latency_low = Span::micros(50);
        setup.network.latency_high = Span::micros(150);
        let seen = Rc::new(RefCell::new(Seen::default()));
        let mut world = World::new(setup);
        world.observe(Box::new(Watcher {
            seen: Rc::clone(&seen),
            logs: self.logs,
            packets: self.packets,
        }));
        Cluster { world, seen }
    }
}

impl Cluster {
    pub fn run(&mut self, span: Span) {
        let until = self.world.now() + span;
        self.world.run_until(until).expect("no budget is set");
    }

    /// Runs until `holds` returns true, polling every millisecond, and returns the time at that
    /// point.
    #[track_caller]
    pub fn run_until(&mut self, limit: Span, mut holds: impl FnMut(&Cluster) -> bool) -> Time {
        let end = self.world.now() + limit;
        while !holds(self) {
            assert!(self.world.now() < end, "timed out after {limit}");
            self.run(Span::millis(1));
        }
        self.world.now()
    }

    /// Connects a new client to a node.
    pub fn connect(&mut self, node: u32) -> ClientNo {
        let ip = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let port = self.world.node_setup(NodeNo(node)).expect("no such node").config.port;
        let client = self.world.client_connect(ip, port);
        assert_eq!(self.next(client, Span::secs(1)), Some(ClientEvent::Connected));
        client
    }

    /// Sends a command without waiting for the reply.
    pub fn send(&mut self, client: ClientNo, words: &str) {
        self.world.client_send(client, args(words.split(' ')));
    }

    /// Returns the client's next event, or `None` if there is none within `limit`.
    pub fn next(&mut self, client: ClientNo, limit: Span) -> Option<ClientEvent> {
        let end = self.world.now() + limit;
        next_event(&mut self.world, client, end).expect("no budget is set")
    }

    /// Sends a command and waits for the reply.
    #[track_caller]
    pub fn call(&mut self, client: ClientNo, words: &str) -> Reply {
        self.send(client, words);
        match self.next(client, Span::secs(30)) {
            Some(ClientEvent::Reply(reply)) => reply,
            other => panic!("no reply to `{words}`: {other:?}"),
        }
    }

    /// Sends a command over a new connection and returns the reply.
    #[track_caller]
    pub fn command(&mut self, node: u32, words: &str) -> Reply {
        let client = self.connect(node);
        let reply = self.call(client, words);
        self.world.client_close(client);
        reply
    }

    /// Returns a field of `INFO replication`.
    #[track_caller]
    pub fn info(&mut self, node: u32, field: &str) -> String {
        let reply = self.command(node, "INFO replication");
        let text = reply.text().unwrap().to_owned();
        let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        value.unwrap_or_else(|| panic!("no `{field}` in {text}")).to_owned()
    }

    /// Returns true if the node considers itself a master with slots.
    pub fn serves(&mut self, node: u32) -> bool {
        let reply = self.command(node, "CLUSTER NODES");
        let text = reply.text().unwrap();
        let myself = text.lines().find(|line| line.contains("myself")).unwrap();
        myself.contains("myself,master") && myself.split(' ').count() > 8
    }

    /// Returns the lines that a node logged at or after `since`.
    pub fn lines_since(&self, node: u32, since: Time) -> Vec<Line> {
        let seen = self.seen.borrow();
        let lines = seen.lines.iter().filter(|line| line.node == NodeNo(node) && line.at >= since);
        lines.cloned().collect()
    }

    /// Returns the time of the first log line at or after `since` that contains `text`.
    pub fn logged_at(&self, node: u32, since: Time, text: &str) -> Option<Time> {
        self.lines_since(node, since).iter().find(|line| line.text.contains(text)).map(|l| l.at)
    }
}

/// Runs until a client has an event, and takes it. Returns `None` once the clock reaches `end`.
pub fn next_event(
    world: &mut World,
    client: ClientNo,
    end: Time,
) -> Result<Option<ClientEvent>, BudgetSpent> {
    loop {
        if let Some(event) = world.take_client_event(client) {
            return Ok(Some(event));
        }
        if !world.step_until(end)? {
            world.run_until(end)?;
            return Ok(None);
        }
    }
}
