//! Injects random faults of every kind. The tests check that nothing panics, that runs are
//! deterministic with or without an observer, and that all nodes can be restarted once the faults
//! are cleared.

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use sim_core::text::Level;
use sim_core::{Ids, Millis, RngPurpose, Seed, SmallRngStream, Span, args};
use sim_engine::{
    Armed, ClientNo, DeathKind, Fault, Interception, NodeNo, Observer, Point, ProcessStatus, Setup,
    Site, Subscription, World, WorldRecord,
};
use sim_node::MessageType;
use sim_node::config::Config;

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const NODES: u32 = 6;
const FAULTS: u32 = 60;

/// An observer that counts all records.
struct Watcher(Rc<Cell<u64>>);

impl Observer for Watcher {
    fn subscription(&self) -> Subscription {
        Subscription::all(Level::Warning)
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        assert!(record.cause < record.event, "a cause must precede its effect: {record:?}");
        self.0.set(self.0.get() + 1);
    }
}

fn cluster(seed: u64) -> World {
    let config = Config { port: 7000, node_timeout: Millis(2_000), ..Config::default() };
    World::new(Setup { event_budget: 5_000_000, ..Setup::cluster(Seed(seed), 3, 1, &config) })
}

/// The number of `Fault` variants.
const KINDS: u32 = 27;

/// Returns the index of a fault's variant. The match is exhaustive so that a new variant causes a
/// compile error here; add it to [`random_fault`] as well.
fn kind(fault: &Fault) -> u32 {
    match fault {
        Fault::Start(_) => 0,
        Fault::Kill(_) => 1,
        Fault::Crash(_) => 2,
        Fault::Terminate(_) => 3,
        Fault::Pause(_) => 4,
        Fault::Resume(_) => 5,
        Fault::PowerOff(_) => 6,
        Fault::Arm(..) => 7,
        Fault::Clock(..) => 8,
        Fault::ClockJump(..) => 9,
        Fault::Drift(..) => 10,
        Fault::Partition(_) => 11,
        Fault::Cut(_) => 12,
        Fault::Mend(_) => 13,
        Fault::Heal => 14,
        Fault::Delay(..) => 15,
        Fault::Loss(..) => 16,
        Fault::Trap(..) => 17,
        Fault::Release(..) => 18,
        Fault::SlowDisk(..) => 19,
        Fault::LoseConfig(_) => 20,
        Fault::TearConfig(_) => 21,
        Fault::Snapshot(_) => 22,
        Fault::Restore(_) => 23,
        Fault::LoseDisk(_) => 24,
        Fault::Move(..) => 25,
        Fault::Disarm(_) => 26,
    }
}

/// Generates a random fault of the given kind.
fn random_fault(kind: u32, rng: &mut SmallRngStream) -> Fault {
    let [node, other] = [0; 2].map(|_| NodeNo(rng.below(NODES)));
    let [from, to] = [0; 2].map(|_| match rng.below(NODES + 1) {
        NODES => Site::Clients,
        node => Site::Node(NodeNo(node)),
    });
    let number = rng.below(300);
    let micros = i64::from(rng.below(2_000_000)) - 1_000_000;
    match kind {
        0 => Fault::Start(node),
        1 => Fault::Kill(node),
        2 => Fault::Crash(node),
        3 => Fault::Terminate(node),
        4 => Fault::Pause(node),
        5 => Fault::Resume(node),
        6 => Fault::PowerOff(node),
        7 => Fault::Arm(node, Armed { point: Point::BeforeFsync, blow: DeathKind::PowerOff }),
        8 => Fault::Clock(node, micros),
        9 => Fault::ClockJump(node, micros),
        10 => Fault::Drift(node, micros as i32 / 1_000),
        11 => Fault::Partition(vec![vec![node, other]]),
        12 => Fault::Cut(vec![(from, to)]),
        13 => Fault::Mend(vec![(from, to)]),
        14 => Fault::Heal,
        15 => Fault::Delay(from, to, Span::millis(number.into()).into()),
        16 => Fault::Loss(from, to, number as u16),
        17 => Fault::Trap((node, other, MessageType::Pong.into()), Interception::Hold),
        18 => Fault::Release(node, other),
        19 => Fault::SlowDisk(node, Span::millis(number.into())),
        20 => Fault::LoseConfig(node),
        21 => Fault::TearConfig(node),
        22 => Fault::Snapshot(node),
        23 => Fault::Restore(node),
        24 => Fault::LoseDisk(node),
        25 => Fault::Move(node, (LOCALHOST, 7_100 + number as u16).into()),
        _ => Fault::Disarm(node),
    }
}

fn inject_random_fault(world: &mut World, rng: &mut SmallRngStream) -> ClientNo {
    // Choose recovery actions more often than failures. Otherwise, all nodes would soon be down.
    let kind = match rng.below(2) {
        0 => rng.below(KINDS),
        _ => [0, 5, 14][rng.below(3) as usize],
    };
    let fault = random_fault(kind, rng);
    // A fault that does not apply in the current state returns an error, which is fine here.
    let _ = world.apply(&fault);
    let client = world.client_connect(LOCALHOST, 7000 + rng.below(NODES) as u16);
    let words = [
        &["set", "key", "value"][..],
        &["cluster", "nodes"],
        &["cluster", "failover", "takeover"],
        &["debug", "sleep", "0.7"],
        &["debug", "segfault"],
        &["flushall"],
        &["get", "key"],
    ];
    world.client_send(client, args(words[rng.below(words.len() as u32) as usize]));
    client
}

fn recover(world: &mut World, clients: Vec<ClientNo>) {
    // Close the clients first, so that a delayed command cannot crash a node later. Commands that
    // were already delivered may take a while to finish.
    for client in clients {
        world.client_close(client);
    }
    world.heal();
    for from in (0..NODES).map(NodeNo) {
        for to in (0..NODES).map(|node| Site::Node(NodeNo(node))).chain([Site::Clients]) {
            for (from, to) in [(from.into(), to), (to, Site::from(from))] {
                world.set_delay(from, to, Span::ZERO);
                world.set_loss(from, to, 0);
            }
        }
        let _ = world.resume(from);
    }
    for from in (0..NODES).map(NodeNo) {
        for to in (0..NODES).map(NodeNo) {
            _ = world.release(from, to);
        }
    }
    world.run_until(world.now() + Span::secs(30)).unwrap();
    for round in 0..3 {
        for node in (0..NODES).map(NodeNo) {
            // A node cannot start from a truncated nodes.conf, so delete the file.
            if round > 0 && world.status(node) != ProcessStatus::Running {
                let _ = world.lose_config(node);
            }
            let _ = world.start(node);
        }
        world.run_until(world.now() + Span::secs(10)).unwrap();
    }
}

/// Runs one seed, and returns the fingerprint and the number of records.
fn run_seed(seed: u64, watched: bool) -> (u64, u64) {
    let mut world = cluster(seed);
    let records = Rc::new(Cell::new(0));
    if watched {
        world.observe(Box::new(Watcher(Rc::clone(&records))));
    }
    let mut rng = Seed(seed).small_stream(RngPurpose::Schedule, 0, 0);
    world.run_until(world.now() + Span::secs(5)).unwrap();
    let mut clients = Vec::new();
    for _ in 0..FAULTS {
        clients.push(inject_random_fault(&mut world, &mut rng));
        let pause = rng.span(Span::ZERO, Span::secs(3));
        world.run_until(world.now() + pause).unwrap();
    }
    recover(&mut world, clients);
    world.run_until(world.now() + Span::secs(150)).unwrap();
    assert!(world.graph().all_intact());
    let statuses: Vec<_> = (0..NODES).map(|node| world.status(NodeNo(node))).collect();
    assert_eq!(statuses, [ProcessStatus::Running; NODES as usize], "seed {seed}");
    (world.fingerprint(), records.get())
}

#[test]
fn every_kind_of_fault_is_generated() {
    let mut rng = Seed(1).small_stream(RngPurpose::Schedule, 0, 0);
    for number in 0..KINDS {
        assert_eq!(kind(&random_fault(number, &mut rng)), number);
    }
}

#[test]
#[ignore = "slow"]
fn runs_are_deterministic_with_or_without_an_observer() {
    for seed in 0..8 {
        let (fingerprint, records) = run_seed(seed, true);
        assert!(records > 10_000, "{records}");
        assert_eq!(run_seed(seed, false).0, fingerprint, "seed {seed}");
    }
}
