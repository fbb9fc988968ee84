//! A minimal test harness that connects a few nodes without the engine.
//!
//! Connections are established instantly, and packets arrive instantly and in order unless a test
//! cuts the link. Each node ticks every 100 ms, and the ticks are staggered by a few milliseconds.

pub(crate) mod series;
mod wires;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use crate::Node;
use crate::bus::FormedCluster;
use crate::bus::nodes_conf::{FileText, NodesConfEntry};
use crate::bus::{Bus, BusCtx};
use crate::config::Config;
use crate::effect::{CallError, CallResult, Ctx, Exit, Input, LinkEnd, LinkId, Notice, Outbox};
use crate::lab::wires::{Delivery, LabConnection, LabJob};
use crate::process::{Boot, Disk, HostProperties};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Epoch, MessageType, Packet};
use crate::wire::section::Gossip;
use sim_core::text::{Level, Role};
use sim_core::{
    Args, Defect, Endpoint, Ids, Millis, NodeId, Reply, SLOTS, Seed, Slot, SlotSet, Version, Wall,
    args,
};

/// A log line that a node wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LabLogLine {
    pub(crate) node: usize,
    pub(crate) at: Millis,
    pub(crate) level: Level,
    pub(crate) role: Role,
    pub(crate) text: String,
}

/// A message that was queued on a link.
#[derive(Debug, Clone)]
pub(crate) struct LabMessage {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) packet: Packet,
}

/// A test cluster that records everything its nodes emit.
pub(crate) struct Lab {
    pub(crate) ids: Ids,
    pub(crate) out: Outbox,
    pub(crate) nodes: Vec<Option<Node>>,
    pub(crate) now: Wall,
    pub(crate) lines: Vec<LabLogLine>,
    pub(crate) sent: Vec<LabMessage>,
    pub(crate) notices: Vec<(usize, Notice)>,
    pub(crate) saved: Vec<Option<FileText>>,
    pub(crate) saves: Vec<(usize, bool)>,
    pub(crate) exits: Vec<(usize, Exit)>,
    /// Client replies as (node, connection, reply). `None` means that the connection was closed.
    pub(crate) replies: Vec<(usize, LinkId, Option<Reply>)>,
    /// Directed pairs (from, to) whose traffic is silently dropped.
    pub(crate) cut: BTreeSet<(usize, usize)>,
    listening: Vec<bool>,
    /// Running background jobs as (end time, node, job).
    running: Vec<(Wall, usize, LabJob)>,
    connections: BTreeMap<usize, LabConnection>,
    queue: VecDeque<Delivery>,
    setups: Vec<Boot>,
}

/// The default client connection.
pub(crate) const CLIENT: LinkId = LinkId(1_000_001);
/// The connection used for synchronous calls between nodes.
const CALLER: LinkId = LinkId(1_000_003);

/// The wall-clock time at which every test starts.
pub(crate) const START_TIME: Wall = Wall(1_700_000_000_000_000);

pub(crate) fn ip(node: usize) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, node as u8 + 1))
}

pub(crate) fn endpoint(node: usize) -> Endpoint {
    Endpoint { ip: Some(ip(node)), port: 7_000, cport: 17_000, pport: 0 }
}

/// Returns the ID of a test node. IDs increase with the node number.
pub(crate) fn id(node: usize) -> NodeId {
    format!("{:040x}", 0xa000 + node).parse().expect("the ID should be 40 hex digits")
}

/// Splits the slots into `parts` equal ranges and returns the range at index `of`.
pub(crate) fn share(of: usize, parts: usize) -> Arc<SlotSet> {
    let slots = usize::from(SLOTS);
    let mut share = SlotSet::default();
    share
        .insert_run(slot((of * slots / parts) as u16), slot(((of + 1) * slots / parts - 1) as u16));
    Arc::new(share)
}

pub(crate) fn slot(number: u16) -> Slot {
    Slot::new(number).expect("the slot number should be in range")
}

impl Lab {
    /// Starts `count` nodes that have not met each other.
    pub(crate) fn alone(count: usize) -> Lab {
        Lab::start(count, |_| Disk::default(), Config::default())
    }

    /// Starts a pre-formed cluster. The masters come first and share the slots equally, and the
    /// replicas are assigned to them round-robin.
    pub(crate) fn formed(masters: usize, replicas: usize, node_timeout: i64) -> Lab {
        let entries = (0..masters + replicas).map(|node| {
            let of = node % masters;
            let master = (node >= masters).then(|| id(of));
            let slots = if master.is_none() { share(of, masters) } else { Arc::default() };
            NodesConfEntry::for_member(
                id(node),
                endpoint(node),
                master,
                Epoch(of as u64 + 1),
                slots,
            )
        });
        let mut ids = Ids::new();
        let cluster = Arc::new(FormedCluster::new(&mut ids, entries.collect()));
        let disk = |_| Disk { formed: Some(Arc::clone(&cluster)), ..Disk::default() };
        let config = Config { node_timeout: Millis(node_timeout), ..Config::default() };
        let mut lab = Lab::unbooted(masters + replicas, disk, config);
        lab.ids = ids;
        lab.boot_all()
    }

    /// Starts `count` nodes with the given disks.
    pub(crate) fn start(count: usize, disk: impl Fn(usize) -> Disk, config: Config) -> Lab {
        Lab::unbooted(count, disk, config).boot_all()
    }

    fn boot_all(mut self) -> Lab {
        (0..self.nodes.len()).for_each(|node| self.boot(node));
        self
    }

    fn unbooted(count: usize, disk: impl Fn(usize) -> Disk, config: Config) -> Lab {
        let setups = (0..count).map(|node| Boot {
            config: Config { port: 7_000, loglevel: Level::Debug, ..config.clone() },
            ip: ip(node),
            pid: 1_000 + node as u32,
            id: Some(id(node)),
            seed: Seed(42),
            node_index: node as u64,
            incarnation: 0,
            disk: disk(node),
            host: HostProperties::default(),
        });
        Lab {
            ids: Ids::new(),
            out: Outbox {
                log_level: Some(Level::Verbose),
                wants_notices: true,
                ..Outbox::default()
            },
            nodes: (0..count).map(|_| None).collect(),
            now: START_TIME,
            lines: Vec::new(),
            sent: Vec::new(),
            notices: Vec::new(),
            saved: vec![None; count],
            saves: Vec::new(),
            exits: Vec::new(),
            replies: Vec::new(),
            cut: BTreeSet::new(),
            listening: vec![false; count],
            running: Vec::new(),
            connections: BTreeMap::new(),
            queue: VecDeque::new(),
            setups: setups.collect(),
        }
    }

    /// Returns the boot parameters of a node.
    pub(crate) fn boot_of(&self, node: usize) -> Boot {
        self.setups[node].clone()
    }

    /// Creates a process that has not run any boot step yet.
    pub(crate) fn starting(&mut self, boot: Boot) -> Node {
        let mut ctx = Ctx { now: self.now, ids: &mut self.ids, out: &mut self.out };
        let started = Node::start(boot, &mut ctx);
        self.out.effects.clear();
        started
    }

    /// Starts a node's process with the last `nodes.conf` that it saved.
    pub(crate) fn boot(&mut self, node: usize) {
        let mut boot = self.setups[node].clone();
        self.setups[node].incarnation += 1;
        if let Some(text) = &self.saved[node] {
            boot.disk.nodes_conf = Some(text.clone());
        }
        let mut ctx = Ctx { now: self.now, ids: &mut self.ids, out: &mut self.out };
        let started = Node::start(boot, &mut ctx);
        self.nodes[node] = Some(started);
        self.execute_effects(node);
        self.settle();
    }

    /// Replaces the configuration that a node will use at its next start.
    pub(crate) fn reconfigure(&mut self, node: usize, config: Config) {
        self.setups[node].config = config;
    }

    /// Kills a node's process and closes its connections.
    pub(crate) fn kill(&mut self, node: usize) {
        self.nodes[node] = None;
        self.listening[node] = false;
        self.running.retain(|(_, parent, _)| *parent != node);
        let ends: Vec<(usize, LabConnection)> = self
            .connections
            .iter()
            .filter(|(_, c)| c.opener == node || c.acceptor == node)
            .map(|(number, c)| (*number, *c))
            .collect();
        for (number, connection) in ends {
            let own = LinkId(number as u32 * 2 + u32::from(connection.acceptor == node));
            self.close(node, own);
        }
        self.settle();
    }

    /// Silently drops all traffic between a node and the others.
    pub(crate) fn isolate(&mut self, node: usize) {
        for other in (0..self.nodes.len()).filter(|&other| other != node) {
            self.cut.extend([(node, other), (other, node)]);
        }
    }

    /// Injects defects into all nodes, including those started later.
    pub(crate) fn inject_defects(&mut self, defects: impl IntoIterator<Item = Defect>) {
        let defects = defects.into_iter().collect();
        for boot in &mut self.setups {
            boot.config.defects = defects;
        }
        for node in self.nodes.iter_mut().flatten() {
            node.bus.rules.defects = defects;
        }
    }

    /// Sets the version of all nodes, including those started later.
    pub(crate) fn set_version(&mut self, version: Version) {
        for boot in &mut self.setups {
            boot.config.version = version;
        }
        for node in self.nodes.iter_mut().flatten() {
            node.config.version = version;
            node.bus.rules.version = version;
        }
    }

    pub(crate) fn node(&mut self, node: usize) -> &mut Node {
        let node = self.nodes[node].as_mut().expect("the node should be running");
        // The caller may modify any state, so disable the cron fast path.
        node.invalidate_idle_cron(&Input::EndOfIteration);
        node
    }

    fn tick(&mut self, node: usize) {
        let now = self.now.millis();
        if !self.nodes[node].as_mut().is_some_and(|node| node.try_skip_cron(now)) {
            self.input(node, Input::Tick);
        }
    }

    /// Returns the index of `other` in the table of `node`.
    pub(crate) fn peer(&mut self, node: usize, other: usize) -> PeerIx {
        self.find(node, other).expect("the peer should be in the table")
    }

    pub(crate) fn find(&mut self, node: usize, other: usize) -> Option<PeerIx> {
        let ix = self.ids.intern(id(other));
        self.node(node).bus.table.find(ix)
    }

    /// Returns the peers that are in handshake with `node`.
    pub(crate) fn handshakes(&mut self, node: usize) -> Vec<PeerIx> {
        let table = &self.node(node).bus.table;
        let peers = table.order().iter().copied();
        peers.filter(|&ix| table.flags(ix).any(Flags::HANDSHAKE)).collect()
    }

    /// Builds a message from node `from`, with a header that reflects its current state.
    pub(crate) fn message(&mut self, from: usize, kind: MessageType) -> Box<Packet> {
        let mut ctx = Ctx { now: self.now, ids: &mut self.ids, out: &mut self.out };
        let node = self.nodes[from].as_mut().expect("the node should be running");
        node.with_bus(&mut ctx, |bus, ctx| bus.message(ctx, kind))
    }

    /// Builds a gossip entry about a node.
    pub(crate) fn gossip(&mut self, about: usize, flags: Flags) -> Gossip {
        Gossip {
            node: self.ids.intern(id(about)),
            endpoint: self.ids.intern_endpoint(endpoint(about)),
            ping_sent: 0,
            pong_received: 0,
            flags,
        }
    }

    /// Delivers a packet on the sender's outbound link.
    pub(crate) fn deliver(&mut self, to: usize, from: usize, packet: &Packet) {
        let opened = |c: &LabConnection| c.up && c.opener == from && c.acceptor == to;
        let number = self
            .connections
            .iter()
            .find(|(_, c)| opened(c))
            .expect("the nodes should be connected")
            .0;
        let (_, end) =
            self.end(LinkId(*number as u32 * 2 + 1)).expect("the nodes should be connected");
        self.input(to, Input::Packet(end, packet));
        self.settle();
    }

    /// Delivers a packet as a reply, on the receiver's outbound link.
    pub(crate) fn deliver_as_reply(&mut self, to: usize, from: usize, packet: &Packet) {
        let peer = self.peer(to, from);
        let end = self.outbound(to, peer, from);
        self.input(to, Input::Packet(end, packet));
        self.settle();
    }

    /// Returns the line for `about` in the `CLUSTER NODES` output of `node`.
    pub(crate) fn line(&mut self, node: usize, about: usize) -> String {
        let peer = self.peer(node, about);
        self.nodes[node]
            .as_ref()
            .expect("the node should be running")
            .bus
            .node_line(&self.ids, peer)
    }

    /// Also records debug lines from now on. Each packet logs several, which slows down a long run.
    pub(crate) fn record_debug_lines(&mut self) {
        self.out.log_level = Some(Level::Debug);
    }

    /// Clears the recorded log lines, packets, notices and saves.
    pub(crate) fn clear_records(&mut self) {
        self.lines.clear();
        self.sent.clear();
        self.notices.clear();
        self.saves.clear();
    }

    /// Like [`act`](Lab::act), for a call into the node's bus.
    pub(crate) fn on_bus<T>(
        &mut self,
        node: usize,
        action: impl FnOnce(&mut Bus, &mut BusCtx<'_>) -> T,
    ) -> T {
        self.act(node, |node, ctx| node.with_bus(ctx, action))
    }

    /// Runs `action` on a node the way a command handler would run, then executes the resulting
    /// effects.
    pub(crate) fn act<T>(
        &mut self,
        node: usize,
        action: impl FnOnce(&mut Node, &mut Ctx<'_>) -> T,
    ) -> T {
        let mut ctx = Ctx { now: self.now, ids: &mut self.ids, out: &mut self.out };
        let acting = self.nodes[node].as_mut().expect("the node should be running");
        acting.invalidate_idle_cron(&Input::EndOfIteration);
        let result = action(acting, &mut ctx);
        acting.before_sleep(&mut ctx);
        self.execute_effects(node);
        self.settle();
        result
    }

    /// Sends a space-separated command to a node and returns the reply.
    pub(crate) fn ask(&mut self, node: usize, words: &str) -> Reply {
        self.ask_as(node, CLIENT, args(words.split(' ')))
    }

    /// Sends a command on the given client connection and returns the reply.
    pub(crate) fn ask_as(&mut self, node: usize, client: LinkId, words: Args) -> Reply {
        self.replies.clear();
        self.input(node, Input::Command(client, words.into()));
        self.settle();
        let mut own = self.replies.iter().filter(|(by, to, _)| (*by, *to) == (node, client));
        let (.., reply) = own.next_back().expect("the command should be answered immediately");
        reply.clone().expect("the connection should stay open")
    }

    /// Executes a synchronous call between nodes, which either completes immediately or is refused.
    fn call(&mut self, node: usize, to: Endpoint, requests: Vec<Args>) {
        let target = (0..self.nodes.len()).find(|&other| Some(ip(other)) == to.ip);
        let result = match target.filter(|&target| self.listening[target]) {
            None => CallResult { replies: Vec::new(), error: Some(CallError::Refused) },
            Some(target) => {
                let replies = requests.into_iter().map(|it| self.ask_as(target, CALLER, it));
                CallResult { replies: replies.collect(), error: None }
            }
        };
        self.input(node, Input::CallDone(result));
    }

    /// Connects a client unless it is already connected.
    fn ensure_connected(&mut self, node: usize, client: LinkId) {
        if self.nodes[node].as_ref().is_some_and(|node| node.clients.get(client).is_none()) {
            self.input(node, Input::ClientAccepted(client));
        }
    }

    /// Delivers one input to a node and executes the resulting effects.
    pub(crate) fn input(&mut self, node: usize, input: Input<'_>) {
        if let Input::Command(client, _) = &input {
            self.ensure_connected(node, *client);
        }
        let mut ctx = Ctx { now: self.now, ids: &mut self.ids, out: &mut self.out };
        if let Some(receiver) = self.nodes[node].as_mut() {
            receiver.handle(input, &mut ctx);
            self.execute_effects(node);
        }
    }

    /// Advances time by `millis`, ticking each node every 100 ms.
    pub(crate) fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.now = Wall(self.now.0 + 1_000);
            self.end_running();
            let phase = (self.now.0 / 1_000 % 100) as usize;
            for node in 0..self.nodes.len() {
                if phase == 7 * node % 100 && self.listening[node] {
                    self.tick(node);
                    self.settle();
                }
            }
        }
    }

    fn end_running(&mut self) {
        if self.running.is_empty() {
            return;
        }
        let now = self.now;
        for (_, node, what) in
            self.running.extract_if(.., |(end, ..)| *end <= now).collect::<Vec<_>>()
        {
            self.input(
                node,
                match what {
                    LabJob::Child(pid) => Input::ChildExit(pid),
                    LabJob::Transfer(number) => Input::TransferDone(number),
                    LabJob::Load => Input::LoadStep,
                },
            );
            self.settle();
        }
    }

    /// Runs until `holds` returns true, and returns the elapsed milliseconds. Panics after `limit`.
    pub(crate) fn run_until(&mut self, limit: u64, mut holds: impl FnMut(&mut Lab) -> bool) -> u64 {
        for waited in 0..limit {
            if holds(self) {
                return waited;
            }
            self.run(1);
        }
        panic!("the condition was not met within {limit} ms");
    }

    /// Runs until `node` logs exactly this text. Each line is examined only once.
    pub(crate) fn run_until_logged(&mut self, limit: u64, node: usize, text: &str) -> u64 {
        let mut read = 0;
        self.run_until(limit, |lab| {
            let first = std::mem::replace(&mut read, lab.lines.len());
            lab.lines[first..].iter().any(|line| line.node == node && line.text == text)
        })
    }

    /// Returns true if `node` has logged exactly this text.
    pub(crate) fn logged(&self, node: usize, text: &str) -> bool {
        self.lines.iter().any(|line| line.node == node && line.text == text)
    }

    /// Counts the messages of the given type sent from `from` to `to`.
    pub(crate) fn count(&self, from: usize, to: usize, kind: MessageType) -> usize {
        let same = |sent: &&LabMessage| (sent.from, sent.to, sent.packet.kind) == (from, to, kind);
        self.sent.iter().filter(same).count()
    }

    /// Returns the local end of a node's outbound link, so that a test can inject link events.
    pub(crate) fn outbound(&mut self, node: usize, peer: PeerIx, other: usize) -> LinkEnd {
        let link = self.node(node).bus.table.link(peer).expect("the link should exist");
        LinkEnd {
            id: link,
            peer: Some(peer),
            local_ip: ip(node),
            remote_ip: ip(other),
            remote_port: 17_000,
        }
    }

    /// Returns three masters and one replica of node 0, with all links up.
    pub(crate) fn converged() -> Lab {
        let mut lab = Lab::formed(3, 1, 5_000);
        lab.run(2_500);
        lab
    }

    /// Asserts that the audit of a node passes before `corrupt`, and fails with `message` after it.
    #[track_caller]
    pub(crate) fn assert_audit_detects(
        &mut self,
        node: usize,
        message: &str,
        corrupt: fn(&mut Node),
    ) {
        let mut node = self.node(node).clone();
        node.audit(&self.ids);
        corrupt(&mut node);

        let audit = std::panic::AssertUnwindSafe(|| node.audit(&self.ids));
        let payload = std::panic::catch_unwind(audit).expect_err(message);
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        let actual = formatted.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default();
        assert!(actual.contains(message), "{actual}");
    }
}
