//! A property test for the audit. The audit must match the actual data after any sequence of
//! failovers, restarts and flushes.
//!
//! A counter does not show which increments survived, so each write also appends its sequence
//! number to a list in the same transaction. The list is the ground truth.

use std::collections::VecDeque;

use proptest::prelude::*;
use proptest::test_runner::{Config as Cases, RngAlgorithm, TestRng, TestRunner};

use super::*;
use crate::workload::change_log::SharedChangeLog;
use crate::world::claims::slot_owners;
use crate::world::{ClientEvent, ProcessStatus, Setup};
use sim_core::{Millis, Reply, Seed, Span, args};
use sim_node::config::Config;
use sim_store::keys::{List, Value};

/// The shard that serves the test keys: one master and two replicas. The cluster has three shards.
const SHARD: [NodeNo; 3] = [NodeNo(0), NodeNo(3), NodeNo(6)];
const COUNTER: &str = "{b}:0:0";
const LIST: &str = "{b}l:0:0";

#[derive(Debug, Clone, Copy)]
enum HistoryStep {
    /// Sends writes to a node. The fields are the node, the number of writes and the number of
    /// trailing replies to ignore.
    Write(usize, u8, u8),
    AdvanceTime(u16),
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

fn step() -> impl Strategy<Value = HistoryStep> {
    let node = 0..SHARD.len();
    prop_oneof![
        12 => (node.clone(), 1..6_u8, 0..2_u8).prop_map(|(node, all, ignored)| HistoryStep::Write(node, all, ignored)),
        4 => (1..3_000_u16).prop_map(HistoryStep::AdvanceTime),
        4 => (node.clone(), any::<bool>()).prop_map(|(node, forced)| HistoryStep::Takeover(node, forced)),
        2 => node.clone().prop_map(HistoryStep::Kill),
        4 => node.clone().prop_map(HistoryStep::Start),
        1 => node.clone().prop_map(HistoryStep::PowerOff),
        1 => node.clone().prop_map(HistoryStep::Pause),
        2 => node.clone().prop_map(HistoryStep::Resume),
        2 => node.clone().prop_map(HistoryStep::Isolate),
        2 => Just(HistoryStep::Heal),
        1 => node.clone().prop_map(HistoryStep::Flush),
        1 => node.clone().prop_map(HistoryStep::Save),
        1 => node.clone().prop_map(HistoryStep::Copy),
        1 => node.prop_map(HistoryStep::Restore),
    ]
}

/// A test cluster that tracks writes to a counter and to a list separately.
struct HistoryFixture {
    world: World,
    changes: SharedChangeLog,
    counts: WriteHistory,
    lists: WriteHistory,
    /// The sequence numbers of the acknowledged writes.
    acknowledged: Vec<u64>,
    sent: u64,
}

impl HistoryFixture {
    fn new(seed: u64, appendonly: bool) -> HistoryFixture {
        let node_timeout = Millis(1_000);
        let config = Config { port: 7_000, node_timeout, appendonly, ..Config::default() };
        let mut world = World::new(Setup::cluster(Seed(seed), 3, 2, &config));
        let changes = SharedChangeLog::default();
        world.observe(Box::new(changes.clone()));
        let settings = |prefix: &str, command| WorkloadSettings {
            keys: 1,
            prefix: prefix.to_owned(),
            command,
            ..WorkloadSettings::new("w")
        };
        let mut case = HistoryFixture {
            world,
            changes,
            counts: WriteHistory::new(&settings("{b}", WriteCommand::Incr)),
            lists: WriteHistory::new(&settings("{b}l", WriteCommand::Rpush)),
            acknowledged: Vec::new(),
            sent: 0,
        };
        case.advance(Span::secs(5));
        case.counts.start(&case.world);
        case.lists.start(&case.world);
        case
    }

    fn step(&mut self) {
        self.world.step_until(Time(u64::MAX)).expect("no event budget is set");
        let changes = std::mem::take(&mut self.changes.borrow_mut().0);
        for (at, node, change) in changes {
            self.counts.record_change(&self.world, at, node, change);
            self.lists.record_change(&self.world, at, node, change);
        }
    }

    fn advance(&mut self, span: Span) {
        let end = self.world.now() + span;
        while self.world.next_event().is_some_and(|next| next <= end) {
            self.step();
        }
        self.world.run_until(end).expect("no event budget is set");
    }

    /// Pipelines commands to a node and returns the replies that arrive within 50 ms.
    fn send(&mut self, node: NodeNo, commands: &[&str]) -> VecDeque<Reply> {
        let (address, end) = (self.world.address(node), self.world.now() + Span::millis(50));
        let client = self.world.client_connect(address.ip(), address.port());
        for command in commands {
            self.world.client_send(client, args(command.split(' ')));
        }
        let mut replies = VecDeque::new();
        while replies.len() < commands.len() {
            match self.world.take_client_event(client) {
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

    fn write(&mut self, node: NodeNo, reads_reply: bool) {
        self.sent += 1;
        let (number, sent) = (self.sent, self.world.now());
        let commands =
            ["multi", &format!("incr {COUNTER}"), &format!("rpush {LIST} {number}"), "exec"];
        let replies = self.send(node, &commands);
        let Some(Reply::Array(replies)) = replies.get(3) else { return };
        let [Reply::Int(count), Reply::Int(length)] = replies[..] else { return };
        if reads_reply {
            let written = |value: i64| AckedValue { value: value as u32, number, sent };
            self.counts.record_ack(&self.world, KeyNo(0), written(count), node);
            self.lists.record_ack(&self.world, KeyNo(0), written(length), node);
            self.acknowledged.push(number);
        }
    }

    fn apply_step(&mut self, step: HistoryStep) {
        // A resumed node executes all of its queued commands in a single event, so the history
        // cannot observe the intermediate values.
        if let HistoryStep::Takeover(node, _) | HistoryStep::Flush(node) = step
            && self.world.status(SHARD[node]) == ProcessStatus::Paused
        {
            return;
        }
        let world = &mut self.world;
        // Steps that are not applicable are ignored.
        match step {
            HistoryStep::Write(node, all, ignored) => {
                for number in (0..all).rev() {
                    self.write(SHARD[node], number >= ignored);
                }
            }
            HistoryStep::AdvanceTime(millis) => self.advance(Span::millis(millis.into())),
            HistoryStep::Takeover(node, forced) => {
                let how =
                    if forced { "cluster failover force" } else { "cluster failover takeover" };
                self.send(SHARD[node], &[how]);
            }
            HistoryStep::Kill(node) => drop(world.kill(SHARD[node])),
            HistoryStep::Start(node) => drop(world.start(SHARD[node])),
            HistoryStep::PowerOff(node) => drop(world.power_off(SHARD[node])),
            HistoryStep::Pause(node) => drop(world.pause(SHARD[node])),
            HistoryStep::Resume(node) => drop(world.resume(SHARD[node])),
            HistoryStep::Isolate(node) => world.partition(&[vec![SHARD[node]]]),
            HistoryStep::Heal => world.heal(),
            HistoryStep::Flush(node) => drop(self.send(SHARD[node], &["flushall"])),
            HistoryStep::Save(node) => drop(self.send(SHARD[node], &["save"])),
            HistoryStep::Copy(node) => drop(world.snapshot(SHARD[node])),
            HistoryStep::Restore(node) => drop(world.restore(SHARD[node])),
        }
        self.advance(Span::millis(1));
    }

    /// Heals the network, restarts all nodes and waits for the cluster to converge.
    fn settle(&mut self) {
        self.world.heal();
        for node in SHARD {
            let _ = self.world.resume(node);
            let _ = self.world.start(node);
        }
        self.advance(Span::secs(20));
    }

    /// Returns the list contents and the counter value on the slot's owner.
    fn actual_data(&self) -> Option<(Vec<u64>, u64)> {
        let owners = slot_owners(self.world.claimants());
        let server = self.world.node(owners.owner(Slot::of_key(LIST.as_bytes()))?)?;
        let value = |key: &str| server.keys.get(key.as_bytes()).map(|entry| entry.value.clone());
        let list = match value(LIST) {
            Some(Value::List(list)) => list,
            _ => List::new(),
        };
        let count = match value(COUNTER) {
            Some(Value::String(text)) => parse_counter(&text),
            _ => 0,
        };
        let number = |text: &Vec<u8>| std::str::from_utf8(text).unwrap().parse().unwrap();
        Some((list.iter().map(number).collect(), count.into()))
    }
}

fn check(case: &HistoryFixture) -> Result<(), TestCaseError> {
    let Some((present, count)) = case.actual_data() else { return Ok(()) };
    prop_assert_eq!(present.len() as u64, count);
    let kept = case.acknowledged.iter().filter(|number| present.contains(number)).count() as u64;
    let all = case.acknowledged.len() as u64;
    for history in [&case.counts, &case.lists] {
        let audit = history.audit(&case.world);
        prop_assert_eq!(audit.kept, kept, "{:?}", audit);
        prop_assert_eq!((audit.unknown, audit.applied), (0, count - kept));
        prop_assert_eq!(audit.losses.len() as u64, all - kept);
        let lost: u64 = audit.events.iter().map(|event| event.lost).sum();
        prop_assert_eq!(lost, all - kept);
        let unknown =
            audit.events.iter().find(|event| matches!(event.cause, WriteLossCause::Unknown(_)));
        prop_assert!(unknown.is_none(), "{:?}", audit);
        // An event cannot predate the writes that it lost, unless it is a `WriteLossCause::StaleMaster`.
        let is_older = |loss: &WriteLoss| {
            let event = &audit.events[loss.event];
            let is_merge = matches!(event.cause, WriteLossCause::StaleMaster { .. });
            !is_merge && loss.acknowledged.is_some_and(|(at, _)| event.at < at)
        };
        prop_assert!(!audit.losses.iter().any(is_older), "{:?}", audit);
    }
    Ok(())
}

fn histories(cases: u32, seed: u8) {
    let config = Cases { cases, failure_persistence: None, ..Cases::default() };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
    let cases = (0..1_000_u64, any::<bool>(), prop::collection::vec(step(), 1..30));
    let outcome = TestRunner::new_with_rng(config, rng).run(&cases, |(seed, appendonly, steps)| {
        let mut case = HistoryFixture::new(seed, appendonly);
        for step in steps {
            case.apply_step(step);
        }
        case.settle();
        check(&case)
    });
    outcome.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn audit_matches_data_after_random_faults() {
    histories(2, 1);
}

/// Set HISTORY_SEEDS for a longer search. Each seed generates 50 histories.
#[test]
#[ignore = "slow"]
fn audit_matches_data_over_many_histories() {
    #[expect(clippy::disallowed_methods, reason = "the variable only sets the size of this test")]
    let seeds = std::env::var("HISTORY_SEEDS")
        .map_or(2, |seeds| seeds.parse().expect("HISTORY_SEEDS should be a number below 256"));
    for seed in 0..seeds {
        histories(50, seed);
    }
}
