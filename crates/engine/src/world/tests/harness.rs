//! A test harness with a scripted program that executes client commands and records its inputs.

use std::net::{IpAddr, Ipv4Addr};

use crate::network::NodeNo;
use crate::world::disk::DurationModel;
use crate::world::program::Program;
use crate::world::{ClientEvent, ClientNo, FaultError, NodeSetup, Setup, World};
use sim_core::{Args, Endpoint, NodeIx, Reply, Seed, Span, Time, Wall, args};
use sim_node::config::Config;
use sim_node::{
    Boot, CallError, Ctx, Effect, Epoch, Exit, Input, LinkId, LinkLoss, MessageType, Outbox,
    PeerIx, ReplMessage, Termination,
};
use sim_store::keys::Keyspace;

/// An input recorded by the scripted program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Seen {
    Up,
    Refused,
    Closed,
    Reset,
    Accepted,
    Packet(u64),
    ReplUp,
    ReplAccepted,
    ReplAck(u64),
    Child(u32),
    LoadStep,
    ReadTimeout,
    ClientGone,
    Terminate,
    Answered(usize),
    /// A call failed. Holds the error and the number of replies received so far.
    CallFailed(CallError, usize),
}

#[derive(Debug)]
pub(super) struct ScriptedProgram {
    started: Wall,
    pub(super) pid: u32,
    pub(super) config_text: Option<String>,
    pub(super) seen: Vec<(Wall, Seen)>,
    pub(super) ticks: Vec<Wall>,
    /// The length of `seen` at the last tick.
    pub(super) seen_before_tick: usize,
    opened: Option<LinkId>,
    accepted: Option<LinkId>,
    caller: Option<LinkId>,
}

pub(super) const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

fn number(word: &[u8]) -> u64 {
    std::str::from_utf8(word)
        .ok()
        .and_then(|text| text.parse().ok())
        .expect("argument should be a number")
}

fn send(out: &mut Outbox, link: LinkId, label: u64) {
    let mut packet = out.packets.take(MessageType::Ping, NodeIx(0));
    packet.current_epoch = Epoch(label);
    out.effects.push(Effect::Send(link, packet));
}

impl ScriptedProgram {
    fn execute(&mut self, client: LinkId, words: &[Vec<u8>], out: &mut Outbox) {
        let value = |at: usize| number(&words[at]);
        let port = |at: usize| value(at) as u16;
        let require_link = |link: Option<LinkId>| link.expect("the command needs an open link");
        match words[0].as_slice() {
            b"connect" => {
                let link = out.new_link();
                self.opened = Some(link);
                let to = Endpoint { ip: Some(LOCALHOST), cport: port(1), port: 0, pport: 0 };
                out.effects.push(Effect::Connect { link, peer: PeerIx(7), to });
            }
            b"follow" => {
                let link = out.new_link();
                self.opened = Some(link);
                let to = Endpoint { ip: Some(LOCALHOST), cport: 0, port: port(1), pport: 0 };
                out.effects.push(Effect::ReplConnect { link, to });
            }
            b"tell" => {
                let message = ReplMessage::Ack(value(1));
                out.effects.push(Effect::ReplSend(require_link(self.opened), message));
            }
            b"unfollow" => out.effects.push(Effect::ReplClose(require_link(self.opened.take()))),
            b"fork" => {
                let duration = Span::millis(value(1));
                out.effects.push(Effect::Fork { pid: 77, duration });
            }
            b"send" => send(out, require_link(self.opened), value(1)),
            b"back" => send(out, require_link(self.accepted), value(1)),
            b"close" => out.effects.push(Effect::Close(require_link(self.opened.take()))),
            b"close-accepted" => {
                out.effects.push(Effect::Close(require_link(self.accepted.take())))
            }
            b"sleep" => out.effects.push(Effect::Sleep(Span::millis(value(1)))),
            b"load" => out.effects.push(Effect::BlockOnLoad(Span::millis(value(1)))),
            b"read" => {
                let limit = Span::millis(value(1));
                out.effects.push(Effect::BlockOnRead(require_link(self.opened), limit));
            }
            b"save" => {
                let text = String::from_utf8_lossy(&words[1]).into_owned();
                out.effects.push(Effect::SaveConfig { text: text.into(), fsync: words.len() > 2 });
            }
            b"crash" => out.effects.push(Effect::Exit(Exit::Crash)),
            b"exit" => out.effects.push(Effect::Exit(Exit::Shutdown)),
            b"silence" => return,
            b"hang-up" => out.effects.push(Effect::CloseClient(client)),
            b"call" => {
                self.caller = Some(client);
                let to = Endpoint { ip: Some(LOCALHOST), port: port(1), cport: 0, pport: 0 };
                let requests = words[2..].iter().map(|word| args([word])).collect();
                out.effects.push(Effect::BlockingCall { to, requests, timeout: Span::millis(100) });
                return;
            }
            b"ping" => {}
            other => panic!("unknown test command {}", String::from_utf8_lossy(other)),
        }
        out.effects.push(Effect::Frame(client, Reply::ok().into()));
    }
}

impl Program for ScriptedProgram {
    fn start(boot: Boot, ctx: &mut Ctx<'_>) -> ScriptedProgram {
        ctx.out.effects.push(Effect::ScheduleBootStep(Span::millis(2)));
        ScriptedProgram {
            started: ctx.now,
            pid: boot.pid,
            config_text: boot.disk.nodes_conf.map(|text| text.to_string()),
            seen: Vec::new(),
            ticks: Vec::new(),
            seen_before_tick: 0,
            opened: None,
            accepted: None,
            caller: None,
        }
    }

    fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        let seen = match input {
            Input::BootStep => return ctx.out.effects.push(Effect::Listen),
            Input::EndOfIteration => return,
            Input::Tick => {
                self.seen_before_tick = self.seen.len();
                return self.ticks.push(ctx.now);
            }
            Input::ClientAccepted(_) | Input::ClientPort(..) => return,
            Input::Command(client, words) => return self.execute(client, &words, ctx.out),
            Input::LinkUp(_) => Seen::Up,
            Input::LinkLost(_, LinkLoss::Refused) | Input::ReplLost(_, LinkLoss::Refused) => {
                Seen::Refused
            }
            Input::LinkLost(_, LinkLoss::Reset) | Input::ReplLost(_, LinkLoss::Reset) => {
                Seen::Reset
            }
            Input::LinkLost(..) | Input::ReplLost(..) => Seen::Closed,
            Input::ReplUp(_) => Seen::ReplUp,
            Input::ReplAccepted(_) => Seen::ReplAccepted,
            Input::ReplMessage(_, message) => Seen::ReplAck(match message {
                ReplMessage::Ack(offset) => offset,
                _ => 0,
            }),
            Input::ChildExit(pid) => Seen::Child(pid),
            Input::TransferDone(_) => return,
            Input::LoadStep => Seen::LoadStep,
            Input::ReadTimeout => Seen::ReadTimeout,
            Input::Accepted(end) => {
                self.accepted = Some(end.id);
                Seen::Accepted
            }
            Input::Packet(_, packet) => Seen::Packet(packet.current_epoch.0),
            Input::ClientClosed(_) => Seen::ClientGone,
            Input::Terminate => Seen::Terminate,
            Input::CallDone(result) => {
                let caller = self.caller.take().expect("a call should be in progress");
                ctx.out.effects.push(Effect::Frame(caller, Reply::ok().into()));
                match result.error {
                    None => Seen::Answered(result.replies.len()),
                    Some(error) => Seen::CallFailed(error, result.replies.len()),
                }
            }
        };
        self.seen.push((ctx.now, seen));
    }

    fn tick_period(&self) -> Span {
        Span::millis(100)
    }

    fn surviving_keys(self, _: Termination) -> Option<Keyspace> {
        None
    }
}

/// A world of scripted programs that listen on consecutive ports starting at 7000. Each program has
/// a client that is used to control it.
pub(super) struct WorldHarness {
    pub(super) world: World<ScriptedProgram>,
    clients: Vec<ClientNo>,
}

pub(super) fn setup(count: u16) -> Setup {
    let nodes = (0..count)
        .map(|node| NodeSetup::new(LOCALHOST, Config { port: 7000 + node, ..Config::default() }))
        .collect();
    let mut setup = Setup::new(Seed(7), nodes);
    setup.network.nagle = false;
    setup.input_cost = Span::ZERO;
    setup.disks.write_latency = DurationModel::Fixed(Span::ZERO);
    setup.disks.sync_latency = DurationModel::Fixed(Span::ZERO);
    setup
}

impl WorldHarness {
    pub(super) fn new(count: u16) -> WorldHarness {
        WorldHarness::with(setup(count))
    }

    pub(super) fn with(setup: Setup) -> WorldHarness {
        let count = setup.nodes.len() as u32;
        WorldHarness::of(setup, count)
    }

    /// Creates a harness with the given number of scripted nodes, followed by one remote node.
    pub(super) fn with_real_server(scripted: u16) -> WorldHarness {
        WorldHarness::of(setup(scripted + 1), scripted.into())
    }

    fn of(setup: Setup, count: u32) -> WorldHarness {
        let mut harness = WorldHarness { world: World::new(setup), clients: Vec::new() };
        (count..harness.world.node_count() as u32)
            .for_each(|it| harness.world.make_remote(NodeNo(it)));
        harness.world.collect_remote_events();
        (0..count).for_each(|node| harness.apply(|world| world.start(NodeNo(node))));
        harness.run(Span::millis(20));
        for node in 0..count {
            let client = harness.world.client_connect(LOCALHOST, 7000 + node as u16);
            harness.clients.push(client);
        }
        harness.run(Span::millis(5));
        for client in harness.clients.clone() {
            assert_eq!(harness.world.take_client_event(client), Some(ClientEvent::Connected));
        }
        harness
    }

    pub(super) fn run(&mut self, span: Span) {
        self.world
            .run_until(self.world.now() + span)
            .expect("the event budget should be sufficient");
    }

    /// Runs until a client has an event, and takes it. Returns `None` once the clock reaches `limit`.
    pub(super) fn next_event(&mut self, client: ClientNo, limit: Time) -> Option<ClientEvent> {
        while self.world.step_or_advance(limit).unwrap() {
            if let Some(event) = self.world.take_client_event(client) {
                return Some(event);
            }
        }
        None
    }

    /// Sends a command without waiting for the reply.
    pub(super) fn send(&mut self, node: u32, words: &str) {
        self.world.client_send(self.clients[node as usize], args(words.split(' ')));
    }

    /// Sends a command and asserts that it succeeds within 5 ms.
    pub(super) fn exec(&mut self, node: u32, words: &str) {
        self.send(node, words);
        self.run(Span::millis(5));
        assert_eq!(self.reply(node), Some(ClientEvent::Reply(Reply::ok())), "{words}");
    }

    pub(super) fn reply(&mut self, node: u32) -> Option<ClientEvent> {
        self.world.take_client_event(self.clients[node as usize])
    }

    pub(super) fn program(&self, node: u32) -> &ScriptedProgram {
        self.world.node(NodeNo(node)).expect("the node should be running")
    }

    /// Returns the inputs that a node has recorded, without timestamps.
    pub(super) fn seen(&self, node: u32) -> Vec<Seen> {
        self.program(node).seen.iter().map(|(_, seen)| *seen).collect()
    }

    /// Returns how long after `since` a node first saw the given input.
    #[track_caller]
    pub(super) fn seen_after(&self, node: u32, what: Seen, since: Time) -> Span {
        let start = self.world.wall().0 - self.world.now().0;
        let first = self.program(node).seen.iter().find(|(_, seen)| *seen == what);
        let (at, _) = first.expect("the input should have been recorded");
        Time(at.0 - start).since(since)
    }

    /// Applies a fault, panicking if it is rejected.
    #[track_caller]
    pub(super) fn apply<T>(
        &mut self,
        fault: impl FnOnce(&mut World<ScriptedProgram>) -> Result<T, FaultError>,
    ) -> T {
        fault(&mut self.world).expect("the fault should be applicable")
    }

    /// Opens a bus link between two nodes.
    pub(super) fn link(&mut self, from: u32, to: u32) {
        self.exec(from, &format!("connect {}", 17_000 + to));
        assert_eq!(self.seen(from).last(), Some(&Seen::Up));
        assert_eq!(self.seen(to).last(), Some(&Seen::Accepted));
    }
}

#[test]
fn ticks_every_100_ms_plus_jitter() {
    let mut harness = WorldHarness::new(1);
    harness.run(Span::secs(10));
    let program = harness.program(0);
    assert_eq!(
        program.ticks[0].0 - program.started.0,
        3_000,
        "the first tick should be 1 ms after listening"
    );
    for [tick, next] in program.ticks.array_windows() {
        assert!((100_300..=100_800).contains(&(next.0 - tick.0)));
    }
}

pub(super) fn words(text: &str) -> Args {
    args(text.split(' '))
}
