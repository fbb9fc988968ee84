//! Compares random overlapping schedules with a naive model, in which a fault is an interval.
//!
//! Every change happens at a whole millisecond, and the state is compared after each millisecond.

use proptest::prelude::*;

use sim_core::Span;
use sim_engine::{DurationModel, NodeNo, ProcessStatus, World};
use sim_runner::LiveSession;

const NODES: u32 = 3;
const LONGEST: u64 = 12;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Isolate,
    Cut,
    Flap,
    Heal,
    HealPath,
    Delay,
    Loss,
    Pause,
    Resume,
    SlowDisk,
    Drift,
    Jump,
}

#[derive(Debug, Clone)]
struct Interval {
    kind: Kind,
    start: u64,
    lasts: Option<u64>,
    node: u32,
    peer: u32,
    value: u64,
}

impl Interval {
    fn step(&self) -> String {
        let node = 7000 + self.node;
        let path = format!("{node} -> {}", 7000 + self.peer);
        let value = self.value;
        let fault = match self.kind {
            Kind::Isolate => format!("isolate {node}"),
            Kind::Cut => format!("cut {path}"),
            Kind::Flap => format!("flap {node} | rest every {}ms", value + 1),
            Kind::Heal => "heal".to_owned(),
            Kind::HealPath => format!("heal {path}"),
            Kind::Delay => format!("delay {path} {value}ms"),
            Kind::Loss => format!("drop {value}% {path}"),
            Kind::Pause => format!("pause {node}"),
            Kind::Resume => format!("resume {node}"),
            Kind::SlowDisk => format!("slow disk {node} {value}ms"),
            Kind::Drift => format!("clock {node} drift {value}ppm"),
            Kind::Jump => format!("clock {node} +{}s", value + 1),
        };
        let duration = self.lasts.map(|lasts| format!(" for {lasts}ms")).unwrap_or_default();
        format!("after {}ms {fault}{duration}", self.start)
    }

    fn contains(&self, now: u64) -> bool {
        self.start <= now && self.lasts.is_none_or(|duration| now < self.start + duration)
    }
}

#[derive(Debug, Default, PartialEq)]
struct State {
    is_cut: bool,
    delay: u64,
    loss: u64,
    is_paused: bool,
    sync: u64,
    drift: u64,
    clock: u64,
}

/// Replaces each flap with the isolations that it consists of.
fn without_flaps(schedule: &[Interval]) -> Vec<Interval> {
    let mut intervals = Vec::new();
    for fault in schedule {
        if fault.kind != Kind::Flap {
            intervals.push(fault.clone());
            continue;
        }
        let every = fault.value + 1;
        let end = fault.start + fault.lasts.unwrap();
        for start in (fault.start..end).step_by(2 * every as usize) {
            let duration = Some(every.min(end - start));
            intervals.push(Interval { kind: Kind::Isolate, start, lasts: duration, ..*fault });
        }
    }
    intervals.sort_by_key(|interval| interval.start);
    intervals
}

/// Returns the state of `node` and its path to `peer`, by replaying the intervals that contain `now`.
fn expected(intervals: &[Interval], now: u64, node: u32, peer: u32) -> State {
    let mut state = State::default();
    for fault in intervals.iter().filter(|fault| fault.contains(now)) {
        let on_node = fault.node == node;
        let on_path = on_node && fault.peer == peer;
        match fault.kind {
            Kind::Isolate if on_node || fault.node == peer => state.is_cut = true,
            Kind::Cut if on_path => state.is_cut = true,
            Kind::Heal => state.is_cut = false,
            Kind::HealPath if on_path => state.is_cut = false,
            Kind::Delay if on_path => state.delay = fault.value,
            Kind::Loss if on_path => state.loss = fault.value,
            Kind::Pause if on_node => state.is_paused = true,
            Kind::Resume if on_node => state.is_paused = false,
            Kind::SlowDisk if on_node => state.sync = fault.value,
            Kind::Drift if on_node => state.drift = fault.value,
            Kind::Jump if on_node => state.clock += fault.value + 1,
            _ => {}
        }
    }
    state
}

fn actual(world: &World, clock_at_start: u64, node: NodeNo, peer: NodeNo) -> State {
    let path = world.graph().between(node.into(), peer.into());
    State {
        is_cut: path.cut,
        delay: path.delay.high.as_micros() / 1_000,
        loss: u64::from(path.loss_per_mille) / 10,
        is_paused: world.status(node) == ProcessStatus::Paused,
        sync: match world.sync_latency(node) {
            DurationModel::Fixed(takes) => takes.as_micros() / 1_000,
            DurationModel::Jittered(_) => 0,
        },
        drift: world.drift(node) as u64,
        clock: (world.clock(node).0 - clock_at_start) / 1_000_000,
    }
}

fn interval(kinds: &'static [Kind]) -> impl Strategy<Value = Interval> {
    let duration = prop::option::weighted(0.8, 1..LONGEST);
    let parts = (prop::sample::select(kinds), 1..LONGEST, duration, 0..NODES, 1..NODES, 0..3u64);
    parts.prop_map(|(kind, start, duration, node, offset, value)| {
        let duration = match kind {
            Kind::Heal | Kind::HealPath | Kind::Resume => None,
            Kind::Flap => duration.or(Some(LONGEST)).max(Some(2 * (value + 1))),
            _ => duration,
        };
        Interval { kind, start, lasts: duration, node, peer: (node + offset) % NODES, value }
    })
}

/// Generates schedules from a few kinds at a time, so that most of them overlap.
fn schedule() -> impl Strategy<Value = Vec<Interval>> {
    use Kind::*;
    const FAMILIES: &[&[Kind]] = &[
        &[Isolate, Cut, Flap],
        &[Isolate, Cut, Flap, Heal, HealPath],
        &[Delay, Loss, Cut, Heal],
        &[Delay],
        &[Pause, Pause, Resume],
        &[SlowDisk, Drift, Jump],
    ];
    prop::sample::select(FAMILIES)
        .prop_flat_map(|kinds| prop::collection::vec(interval(kinds), 2..14))
}

proptest! {
    #[test]
    fn state_follows_the_active_faults(mut schedule in schedule()) {
        schedule.sort_by_key(|interval| interval.start);
        let steps: Vec<String> = schedule.iter().map(Interval::step).collect();
        let text = format!(
            "cluster = {{ masters = {NODES}, formed = true }}\n\
             script = {{ strict = false, steps = {steps:?} }}"
        );
        let file = sim_scenario::parse("test.toml", text.as_bytes(), &[]).unwrap();
        let load = |text: &str| sim_scenario::load("test.toml", text.as_bytes(), &[]);
        let mut session = LiveSession::begin(&file, &load).unwrap();
        let start = session.now();
        let clock = session.world().clock(NodeNo(0)).0;

        let intervals = without_flaps(&schedule);
        for now in 1..=2 * LONGEST {
            session.advance_to(start + Span::millis(now));
            for node in 0..NODES {
                for peer in (0..NODES).filter(|&peer| peer != node) {
                    prop_assert_eq!(
                        actual(session.world(), clock, NodeNo(node), NodeNo(peer)),
                        expected(&intervals, now, node, peer),
                        "{} -> {} at {} ms of {:#?}", node, peer, now, steps
                    );
                }
            }
        }
    }
}
