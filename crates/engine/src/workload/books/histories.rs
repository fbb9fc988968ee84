//! Property test that the audit matches the actual data after any mix of failovers, restarts and
//! flushes.
//!
//! A counter does not show which increments survived, so each write also appends its sequence
//! number to a list in the same transaction. The list is the ground truth.

use std::collections::VecDeque;

use proptest::prelude::*;
use proptest::test_runner::{Config as Cases, RngAlgorithm, TestRng, TestRunner};

use super::*;
use crate::workload::chronicle::SharedChronicle;
use crate::world::{ClientEvent, ProcessStatus, Setup};
use sim_node::config::Config;
use sim_store::keys::keyspace::Value;
use sim_store::keys::list::List;
use sim_store::resp::{Reply, args};
use sim_store::rng::Seed;
use sim_store::time::{Millis, Span};

/// The master and two replicas that serve the test keys, in a cluster of three shards.
const SHARD: [NodeNo; 3] = [NodeNo(0), NodeNo(3), NodeNo(6)];
const COUNTER: &str = "{b}:0:0";
const LIST: &str = "{b}l:0:0";

#[derive(Debug, Clone, Copy)]
enum BookStep {
    /// A node, a number of writes, and how many of the final replies are ignored.
    Write(usize, u8, u8),
    Pass(u16),
    Takeover(usize, bool),
    Kill(usize),
    Start(usize),
    PowerOff(usize),
    Pause(usize),
    Resume(usize),
    Isolate(usize),
    Heal,
    Flush(usize),
    Save(usize),
    Copy(usize),
    Restore(usize),
}

fn step() -> impl Strategy<Value = BookStep> {
    let node = 0..SHARD.len();
    prop_oneof![
        12 => (node.clone(), 1..6_u8, 0..2_u8).prop_map(|(node, all, deaf)| BookStep::Write(node, all, deaf)),
        4 => (1..3_000_u16).prop_map(BookStep::Pass),
        4 => (node.clone(), any::<bool>()).prop_map(|(node, forced)| BookStep::Takeover(node, forced)),
        2 => node.clone().prop_map(BookStep::Kill),
        4 => node.clone().prop_map(BookStep::Start),
        1 => node.clone().prop_map(BookStep::PowerOff),
        1 => node.clone().prop_map(BookStep::Pause),
        2 => node.clone().prop_map(BookStep::Resume),
        2 => node.clone().prop_map(BookStep::Isolate),
        2 => Just(BookStep::Heal),
        1 => node.clone().prop_map(BookStep::Flush),
        1 => node.clone().prop_map(BookStep::Save),
        1 => node.clone().prop_map(BookStep::Copy),
        1 => node.prop_map(BookStep::Restore),
    ]
}

/// A cluster with one write history for the counter and one for the list.
struct BookTest {
    world: World,
    chronicle: SharedChronicle,
    counts: WriteBooks,
    lists: WriteBooks,
    /// The sequence numbers of the acknowledged writes.
    acknowledged: Vec<u64>,
    begun: u64,
}

impl BookTest {
    fn new(seed: u64, appendonly: bool) -> BookTest {
        let node_timeout = Millis(1_000);
        let config = Config { port: 7_000, node_timeout, appendonly, ..Config::default() };
        let mut world = World::new(Setup::cluster(Seed(seed), 3, 2, &config));
        let chronicle = SharedChronicle::default();
        world.observe(Box::new(chronicle.clone()));
        let settings = |prefix: &str, command| Settings {
            keys: 1,
            prefix: prefix.to_owned(),
            command,
            ..Settings::new("w")
        };
        let mut case = BookTest {
            world,
            chronicle,
            counts: WriteBooks::new(&settings("{b}", Write::Count)),
            lists: WriteBooks::new(&settings("{b}l", Write::Push)),
            acknowledged: Vec::new(),
            begun: 0,
        };
        case.pass(Span::secs(5));
        case.counts.look_around(&case.world);
        case.lists.look_around(&case.world);
        case
    }

    fn step(&mut self) {
        self.world.step_until(Time(u64::MAX)).expect("no event budget is set");
        let turns = std::mem::take(&mut self.chronicle.borrow_mut().0);
        for (at, node, turn) in turns {
            self.counts.turn(&self.world, at, node, turn);
            self.lists.turn(&self.world, at, node, turn);
        }
    }

    fn pass(&mut self, span: Span) {
        let end = self.world.now() + span;
        while self.world.next_event().is_some_and(|next| next <= end) {
            self.step();
        }
        self.world.run_until(end).expect("no event budget is set");
    }

    /// Pipelines commands to a node and returns the replies that arrive within 50 ms.
    fn ask(&mut self, node: NodeNo, commands: &[&str]) -> VecDeque<Reply> {
        let (address, end) = (self.world.address(node), self.world.now() + Span::millis(50));
        let client = self.world.client_connect(address.ip(), address.port());
        for command in commands {
            self.world.client_send(client, args(command.split(' ')));
        }
        let mut replies = VecDeque::new();
        while replies.len() < commands.len() {
            match self.world.client_take(client) {
                Some(ClientEvent::Reply(reply)) => replies.push_back(reply),
                Some(ClientEvent::Connected | ClientEvent::Frame(_)) => {}
                Some(ClientEvent::Refused | ClientEvent::Closed) => break,
                None if self.world.next_event().is_some_and(|next| next <= end) => self.step(),
                None => break,
            }
        }
        self.world.client_close(client);
        replies
    }

    fn write(&mut self, node: NodeNo, is_heard: bool) {
        self.begun += 1;
        let (number, sent) = (self.begun, self.world.now());
        let commands =
            ["multi", &format!("incr {COUNTER}"), &format!("rpush {LIST} {number}"), "exec"];
        let replies = self.ask(node, &commands);
        let Some(Reply::Array(replies)) = replies.get(3) else { return };
        let [Reply::Int(count), Reply::Int(length)] = replies[..] else { return };
        if is_heard {
            let written = |value: i64| AckedValue { value: value as u32, number, sent };
            self.counts.acknowledged(&self.world, KeyNo(0), written(count), node);
            self.lists.acknowledged(&self.world, KeyNo(0), written(length), node);
            self.acknowledged.push(number);
        }
    }

    fn act(&mut self, step: BookStep) {
        // A resumed node executes its queued commands in one event, so the history cannot observe
        // the values in between.
        if let BookStep::Takeover(node, _) | BookStep::Flush(node) = step
            && self.world.status(SHARD[node]) == ProcessStatus::Paused
        {
            return;
        }
        let world = &mut self.world;
        // Steps that are not applicable are ignored.
        match step {
            BookStep::Write(node, all, deaf) => {
                for number in (0..all).rev() {
                    self.write(SHARD[node], number >= deaf);
                }
            }
            BookStep::Pass(millis) => self.pass(Span::millis(millis.into())),
            BookStep::Takeover(node, forced) => {
                let how =
                    if forced { "cluster failover force" } else { "cluster failover takeover" };
                self.ask(SHARD[node], &[how]);
            }
            BookStep::Kill(node) => drop(world.kill(SHARD[node])),
            BookStep::Start(node) => drop(world.start(SHARD[node])),
            BookStep::PowerOff(node) => drop(world.power_off(SHARD[node])),
            BookStep::Pause(node) => drop(world.pause(SHARD[node])),
            BookStep::Resume(node) => drop(world.resume(SHARD[node])),
            BookStep::Isolate(node) => world.partition(&[vec![SHARD[node]]]),
            BookStep::Heal => world.heal(),
            BookStep::Flush(node) => drop(self.ask(SHARD[node], &["flushall"])),
            BookStep::Save(node) => drop(self.ask(SHARD[node], &["save"])),
            BookStep::Copy(node) => drop(world.snapshot(SHARD[node])),
            BookStep::Restore(node) => drop(world.restore(SHARD[node])),
        }
        self.pass(Span::millis(1));
    }

    /// Heals the network, restarts all nodes and waits for the cluster to converge.
    fn settle(&mut self) {
        self.world.heal();
        for node in SHARD {
            let _ = self.world.resume(node);
            let _ = self.world.start(node);
        }
        self.pass(Span::secs(20));
    }

    /// Returns the list contents and the counter value on the slot's owner.
    fn truth(&self) -> Option<(Vec<u64>, u64)> {
        let its = self.world.node(owner(&self.world, Slot::of_key(LIST.as_bytes()))?)?;
        let value = |key: &str| its.keys.get(key.as_bytes()).map(|entry| entry.value.clone());
        let list = match value(LIST) {
            Some(Value::List(list)) => list,
            _ => List::new(),
        };
        let count = match value(COUNTER) {
            Some(Value::String(text)) => counted(&text),
            _ => 0,
        };
        let number = |text: &Vec<u8>| std::str::from_utf8(text).unwrap().parse().unwrap();
        Some((list.iter().map(number).collect(), count.into()))
    }
}

fn check(case: &BookTest) -> Result<(), TestCaseError> {
    let Some((there, count)) = case.truth() else { return Ok(()) };
    prop_assert_eq!(there.len() as u64, count);
    let kept = case.acknowledged.iter().filter(|number| there.contains(number)).count() as u64;
    let all = case.acknowledged.len() as u64;
    for books in [&case.counts, &case.lists] {
        let verdict = books.verdict(&case.world);
        prop_assert_eq!(verdict.kept, kept, "{:?}", verdict);
        prop_assert_eq!((verdict.unknown, verdict.applied), (0, count - kept));
        prop_assert_eq!(verdict.losses.len() as u64, all - kept);
        let lost: u64 = verdict.events.iter().map(|event| event.lost).sum();
        prop_assert_eq!(lost, all - kept);
        let unseen = verdict.events.iter().find(|event| matches!(event.cause, Cause::Unseen(_)));
        prop_assert!(unseen.is_none(), "{:?}", verdict);
        // A merge is the only cause whose event can precede the writes that it loses.
        let is_older = |loss: &Loss| {
            let event = &verdict.events[loss.event];
            let is_merge = matches!(event.cause, Cause::Merge { .. });
            !is_merge && loss.acknowledged.is_some_and(|(at, _)| event.at < at)
        };
        prop_assert!(!verdict.losses.iter().any(is_older), "{:?}", verdict);
    }
    Ok(())
}

fn histories(cases: u32, seed: u8) {
    let config = Cases { cases, failure_persistence: None, ..Cases::default() };
    let draws = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
    let plans = (0..1_000_u64, any::<bool>(), prop::collection::vec(step(), 1..30));
    let outcome =
        TestRunner::new_with_rng(config, draws).run(&plans, |(seed, appendonly, steps)| {
            let mut case = BookTest::new(seed, appendonly);
            for step in steps {
                case.act(step);
            }
            case.settle();
            check(&case)
        });
    outcome.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn what_is_said_to_be_kept_is_what_the_keys_hold_whatever_has_happened() {
    histories(12, 1);
}

#[test]
#[ignore = "takes minutes; run with: cargo test --profile ci --lib histories -- --ignored"]
fn the_same_over_many_histories() {
    for seed in 0..100 {
        histories(50, seed);
    }
}
