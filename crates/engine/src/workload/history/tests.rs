//! Tests for each cause of write loss. The tests issue writes directly instead of running a
//! workload.

use super::key_history::RECENT_WRITES;
use super::*;
use crate::workload::change_log::SharedChangeLog;
use crate::world::{ClientEvent, Fault, Setup};
use sim_core::{Millis, Reply, Seed, Span, args};
use sim_node::config::Config;

/// The master that owns slot 3300, which holds all test keys.
const MASTER: NodeNo = NodeNo(0);
const REPLICA: NodeNo = NodeNo(3);
/// The master of a different shard.
const OTHER: NodeNo = NodeNo(1);

const A: KeyNo = KeyNo(0);
const B: KeyNo = KeyNo(1);

/// A cluster of three masters with one replica each, and a write history.
struct AuditFixture {
    world: World,
    changes: SharedChangeLog,
    history: WriteHistory,
    /// The time at which the last command was sent.
    last_sent: Time,
}

impl AuditFixture {
    fn new() -> AuditFixture {
        AuditFixture::configured(|_| {})
    }

    fn configured(configure: fn(&mut Config)) -> AuditFixture {
        AuditFixture::writing(WriteCommand::Incr, configure)
    }

    fn writing(command: WriteCommand, configure: fn(&mut Config)) -> AuditFixture {
        let mut config = Config { port: 7_000, node_timeout: Millis(1_000), ..Config::default() };
        configure(&mut config);
        let mut world = World::new(Setup::cluster(Seed(1), 3, 1, &config));
        let changes = SharedChangeLog::default();
        world.observe(Box::new(changes.clone()));
        let settings = WorkloadSettings {
            keys: 2,
            prefix: "{b}".to_owned(),
            command,
            ..WorkloadSettings::new("w")
        };
        let history = WriteHistory::new(&settings);
        let mut fixture = AuditFixture { world, changes, history, last_sent: Time::ZERO };
        fixture.pass(Span::secs(5));
        fixture.history.start(&fixture.world);
        fixture
    }

    /// Runs one event and records any data changes in the history.
    fn step(&mut self) {
        self.world.step_until(Time(u64::MAX)).expect("no event budget is set");
        let changes = std::mem::take(&mut self.changes.borrow_mut().0);
        for (at, node, change) in changes {
            self.history.record_change(&self.world, at, node, change);
        }
    }

    fn pass(&mut self, span: Span) {
        let end = self.world.now() + span;
        while self.world.next_event().is_some_and(|next| next <= end) {
            self.step();
        }
    }

    #[track_caller]
    fn wait_until(&mut self, condition: impl Fn(&World) -> bool) {
        let limit = self.world.now() + Span::secs(30);
        while !condition(&self.world) {
            assert!(self.world.now() < limit, "timed out waiting for the condition");
            self.step();
        }
    }

    #[track_caller]
    fn wait_for_role(&mut self, node: NodeNo, master: bool) {
        self.wait_until(|world| {
            world.node(node).is_some_and(|server| server.is_master() == master)
        });
    }

    /// Sends a command to a node and waits for the reply.
    fn send(&mut self, node: NodeNo, command: &str) -> Reply {
        self.last_sent = self.world.now();
        let address = self.world.address(node);
        let client = self.world.client_connect(address.ip(), address.port());
        self.world.client_send(client, args(command.split(' ')));
        loop {
            match self.world.take_client_event(client) {
                Some(ClientEvent::Reply(reply)) => {
                    self.world.client_close(client);
                    return reply;
                }
                Some(ClientEvent::Connected) => {}
                Some(other) => panic!("{command}: {other:?}"),
                None => self.step(),
            }
        }
    }

    /// Runs `INCR` without recording an acknowledgement.
    #[track_caller]
    fn increment(&mut self, node: NodeNo, key: KeyNo) -> u32 {
        let name = String::from_utf8(self.history.name(key).to_vec()).unwrap();
        match self.send(node, &format!("incr {name}")) {
            Reply::Int(value) => u32::try_from(value).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn acknowledge(&mut self, node: NodeNo, key: KeyNo, value: u32) {
        let written = AckedValue { value, number: u64::from(value), sent: self.last_sent };
        self.history.record_ack(&self.world, key, written, node);
    }

    /// Increments a key `times` times, records the acknowledgements and waits for replication.
    #[track_caller]
    fn write(&mut self, node: NodeNo, key: KeyNo, times: u32) {
        for _ in 0..times {
            let value = self.increment(node, key);
            self.acknowledge(node, key, value);
        }
        self.pass(Span::millis(50));
    }

    /// Pushes `number` onto a list and records the acknowledgement.
    #[track_caller]
    fn push(&mut self, key: KeyNo, number: u64) {
        let name = String::from_utf8(self.history.name(key).to_vec()).unwrap();
        let Reply::Int(length) = self.send(MASTER, &format!("rpush {name} {number}")) else {
            panic!("expected an integer reply")
        };
        let written =
            AckedValue { value: u32::try_from(length).unwrap(), number, sent: self.last_sent };
        self.history.record_ack(&self.world, key, written, MASTER);
    }

    fn separate(&mut self) {
        self.world.cut(MASTER, REPLICA);
        self.world.cut(REPLICA, MASTER);
    }

    fn isolate(&mut self) {
        self.world.partition(&[vec![MASTER]]);
    }

    /// Returns the audit's kept, unknown and applied counts.
    fn counts(&self) -> (u64, u64, u64) {
        let audit = self.audit();
        (audit.kept, audit.unknown, audit.applied)
    }

    fn audit(&self) -> WriteAudit {
        self.history.audit(&self.world)
    }

    /// Returns each lost value with its cause.
    fn losses(&self) -> Vec<(u32, WriteLossCause)> {
        let WriteAudit { losses, events, .. } = self.audit();
        losses.iter().map(|loss| (loss.value, events[loss.event].cause)).collect()
    }
}

#[test]
fn acknowledged_writes_are_kept() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 3);
    fixture.write(MASTER, B, 2);
    assert_eq!(fixture.counts(), (5, 0, 0));
    assert_eq!((fixture.losses(), fixture.audit().events.len()), (vec![], 0));
    assert_eq!((fixture.history.value(A), fixture.history.value(B)), (3, 2));
}

#[test]
fn unacknowledged_write_counts_as_applied() {
    let mut fixture = AuditFixture::new();
    fixture.increment(MASTER, A);
    assert_eq!(fixture.counts(), (0, 0, 1));
}

#[test]
fn retried_write_is_kept_once_and_applied_once() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 1);
    assert_eq!(fixture.increment(MASTER, A), 2, "the unacknowledged write should be applied");
    fixture.write(MASTER, A, 1);
    assert_eq!(fixture.counts(), (2, 0, 1));
    assert_eq!(fixture.losses(), []);
}

#[test]
fn redirected_write_is_not_counted() {
    let mut fixture = AuditFixture::new();
    let name = String::from_utf8(fixture.history.name(A).to_vec()).unwrap();
    let moved = fixture.send(OTHER, &format!("incr {name}"));
    assert!(moved.error().is_some_and(|error| error.starts_with("MOVED 3300 ")), "{moved:?}");
    assert_eq!(fixture.counts(), (0, 0, 0));
}

#[test]
fn takeover_with_older_epoch_loses_nothing() {
    let mut fixture = AuditFixture::new();
    fixture.world.apply(&Fault::Partition(vec![vec![REPLICA]])).unwrap();
    fixture.send(OTHER, "cluster bumpepoch");
    fixture.pass(Span::secs(1));
    fixture.send(MASTER, "cluster bumpepoch");
    fixture.write(MASTER, A, 2);
    fixture.send(REPLICA, "cluster failover takeover");
    fixture.pass(Span::millis(10));
    assert_eq!((fixture.losses(), fixture.history.value(A)), (vec![], 2));
}

#[test]
fn failover_loses_unreplicated_writes() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 2);
    fixture.separate();
    fixture.pass(Span::millis(50));
    let before = fixture.world.now();
    fixture.write(MASTER, A, 3);
    fixture.world.kill(MASTER).unwrap();
    fixture.wait_for_role(REPLICA, true);
    fixture.pass(Span::secs(1));
    let cause = WriteLossCause::Failover { successor: REPLICA, master: Some(MASTER), epoch: 7 };
    assert_eq!(fixture.losses(), [(5, cause), (4, cause), (3, cause)]);
    for loss in &fixture.audit().losses {
        let (at, by) = loss.acknowledged.unwrap();
        assert!(at > before && by == MASTER && loss.key == "{b}:0:0", "{loss:?}");
    }
    assert_eq!((fixture.history.failovers, fixture.audit().events.len()), (1, 1));
    assert_eq!(fixture.audit().events[0].lost, 3);
    assert_eq!(fixture.counts(), (2, 0, 0));
    // The next write reuses the value of a lost write, but is counted separately.
    fixture.write(REPLICA, A, 1);
    assert_eq!((fixture.counts(), fixture.history.value(A)), ((3, 0, 0), 3));
}

#[test]
fn failover_keeps_replicated_writes() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 5);
    fixture.world.kill(MASTER).unwrap();
    fixture.wait_for_role(REPLICA, true);
    assert_eq!((fixture.losses(), fixture.audit().events[0].lost), (vec![], 0));
    assert_eq!(fixture.counts(), (5, 0, 0));
}

#[test]
fn writes_to_stale_master_are_lost_on_resync() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 1);
    fixture.isolate();
    fixture.pass(Span::millis(50));
    fixture.write(MASTER, A, 1);
    fixture.send(REPLICA, "cluster failover takeover");
    fixture.wait_for_role(REPLICA, true);
    let failover = WriteLossCause::Failover { successor: REPLICA, master: Some(MASTER), epoch: 7 };
    assert_eq!(fixture.losses(), [(2, failover)]);

    // The old master is unaware of the takeover and keeps accepting writes.
    fixture.write(MASTER, A, 2);
    let merge = |is_resolved| WriteLossCause::StaleMaster {
        master: MASTER,
        successor: REPLICA,
        epoch: 7,
        is_resolved,
    };
    assert_eq!(fixture.losses(), [(2, failover), (4, merge(false)), (3, merge(false))]);
    fixture.write(REPLICA, A, 1);
    assert_eq!(fixture.counts(), (2, 0, 0));

    // A full resync discards the old master's data.
    let healed = fixture.world.now();
    fixture.world.heal();
    fixture.wait_for_role(MASTER, false);
    fixture.pass(Span::secs(2));
    assert_eq!(fixture.losses(), [(2, failover), (4, merge(true)), (3, merge(true))]);
    assert!(fixture.audit().events[1].at > healed && fixture.audit().events[1].lost == 2);
    assert_eq!(fixture.counts(), (2, 0, 0));
}

#[test]
fn late_reply_from_old_master_is_kept_if_replicated() {
    let mut fixture = AuditFixture::new();
    let value = fixture.increment(MASTER, A);
    fixture.pass(Span::millis(50));
    fixture.isolate();
    fixture.send(REPLICA, "cluster failover takeover");
    fixture.wait_for_role(REPLICA, true);
    fixture.acknowledge(MASTER, A, value);
    assert_eq!((fixture.counts(), fixture.losses()), ((1, 0, 0), vec![]));
}

#[test]
fn restart_without_persistence_loses_everything() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 2);
    fixture.write(MASTER, B, 1);
    fixture.world.kill(MASTER).unwrap();
    fixture.world.start(MASTER).unwrap();
    fixture.pass(Span::secs(3));
    let cause = WriteLossCause::Restart(MASTER);
    assert_eq!(fixture.losses(), [(2, cause), (1, cause), (1, cause)]);
    assert_eq!((fixture.counts(), fixture.audit().events.len()), ((0, 0, 0), 1));
}

#[test]
fn restart_with_aof_loses_nothing() {
    let mut fixture = AuditFixture::configured(|config| config.appendonly = true);
    fixture.write(MASTER, A, 2);
    fixture.world.kill(MASTER).unwrap();
    fixture.world.start(MASTER).unwrap();
    fixture.pass(Span::secs(3));
    assert_eq!(
        (fixture.counts(), fixture.losses(), fixture.audit().events.len()),
        ((2, 0, 0), vec![], 0)
    );
}

#[test]
fn writes_continue_after_reply_from_before_restart() {
    let mut fixture = AuditFixture::configured(|config| config.appendonly = true);
    let value = fixture.increment(MASTER, A);
    fixture.world.kill(MASTER).unwrap();
    fixture.world.start(MASTER).unwrap();
    fixture.pass(Span::secs(3));
    fixture.acknowledge(MASTER, A, value);
    fixture.write(MASTER, A, 2);
    assert_eq!((fixture.counts(), fixture.losses()), ((3, 0, 0), vec![]));
}

#[test]
fn restart_loses_write_whose_reply_arrives_later() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 1);
    let value = fixture.increment(MASTER, A);
    fixture.world.kill(MASTER).unwrap();
    fixture.world.start(MASTER).unwrap();
    fixture.pass(Span::secs(3));
    fixture.acknowledge(MASTER, A, value);
    assert_eq!(
        fixture.losses(),
        [(2, WriteLossCause::Restart(MASTER)), (1, WriteLossCause::Restart(MASTER))]
    );
}

#[test]
fn flush_loses_everything() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 2);
    fixture.send(MASTER, "flushall");
    fixture.pass(Span::millis(50));
    assert_eq!(
        fixture.losses(),
        [(2, WriteLossCause::Flush(MASTER)), (1, WriteLossCause::Flush(MASTER))]
    );
    assert_eq!(fixture.counts(), (0, 0, 0));
}

#[test]
fn unexplained_loss_is_reported_as_unseen() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 3);
    fixture.send(MASTER, "decr {b}:0:0");
    assert_eq!(fixture.counts(), (2, 0, 0));
    assert_eq!(fixture.losses(), [(3, WriteLossCause::Unknown(MASTER))]);
}

#[test]
fn key_set_below_zero_loses_earlier_writes() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 2);
    fixture.send(MASTER, "set {b}:0:0 -1");
    fixture.write(MASTER, A, 2);
    assert_eq!(fixture.counts(), (1, 0, 0), "only the increment from 0 to 1 should be kept");
    let unseen = WriteLossCause::Unknown(MASTER);
    assert_eq!(fixture.losses(), [(0, unseen), (2, unseen), (1, unseen)]);
}

#[test]
fn writes_to_unserved_slots_are_unknown_until_their_last_copy_is_gone() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 3);
    fixture.pass(Span::secs(1));
    fixture.world.kill(MASTER).unwrap();
    assert_eq!((fixture.counts(), fixture.losses()), ((0, 3, 0), vec![]));

    fixture.world.kill(REPLICA).unwrap();
    let exit = WriteLossCause::Exit(MASTER);
    assert_eq!(fixture.counts(), (0, 0, 0));
    assert_eq!(fixture.losses(), [(3, exit), (2, exit), (1, exit)]);
}

#[test]
fn writes_confirmed_by_wait_survive_failover() {
    let mut fixture = AuditFixture::new();
    // WAIT only covers writes made on the same connection.
    let write = |fixture: &mut AuditFixture| {
        let address = fixture.world.address(MASTER);
        let client = fixture.world.client_connect(address.ip(), address.port());
        fixture.world.client_send(client, args(["INCR", "{b}:0:0"]));
        fixture.world.client_send(client, args(["WAIT", "1", "50"]));
        let mut numbers = Vec::new();
        while numbers.len() < 2 {
            match fixture.world.take_client_event(client) {
                Some(ClientEvent::Reply(Reply::Int(number))) => numbers.push(number as u32),
                Some(ClientEvent::Connected) => {}
                Some(other) => panic!("{other:?}"),
                None => fixture.step(),
            }
        }
        if numbers[1] >= 1 {
            fixture.acknowledge(MASTER, A, numbers[0]);
        }
        numbers[1]
    };
    assert_eq!((write(&mut fixture), write(&mut fixture)), (1, 1));
    fixture.separate();
    assert_eq!(write(&mut fixture), 0);
    assert_eq!(fixture.counts(), (2, 0, 1), "the unconfirmed write should count as applied");
    fixture.world.kill(MASTER).unwrap();
    fixture.wait_for_role(REPLICA, true);
    assert_eq!((fixture.counts(), fixture.losses()), ((2, 0, 0), vec![]));
}

#[test]
fn old_writes_keep_only_their_values() {
    let mut fixture = AuditFixture::new();
    let many = RECENT_WRITES as u32 + 10;
    fixture.write(MASTER, A, many);
    fixture.send(MASTER, "flushall");
    fixture.pass(Span::millis(50));
    let known = |loss: &&WriteLoss| loss.acknowledged.is_some();
    let losses = &fixture.audit().losses;
    assert_eq!(losses.len() as u32, many);
    assert_eq!(losses.iter().filter(known).count(), RECENT_WRITES);
    assert_eq!(losses.iter().map(|loss| loss.value).min(), Some(1));
    assert_eq!(fixture.counts(), (0, 0, 0));
}

/// Starts migrating the slot to another master, then moves one key.
fn move_key(fixture: &mut AuditFixture, key: &str) {
    let id = |fixture: &mut AuditFixture, node| {
        fixture.send(node, "cluster myid").text().unwrap().to_owned()
    };
    let (from, to) = (id(fixture, MASTER), id(fixture, OTHER));
    fixture.send(OTHER, &format!("cluster setslot 3300 importing {from}"));
    fixture.send(MASTER, &format!("cluster setslot 3300 migrating {to}"));
    let port = fixture.world.address(OTHER).port();
    let moved = fixture.send(MASTER, &format!("migrate 127.0.0.1 {port} {key} 0 1000"));
    assert_eq!(moved, Reply::ok());
}

#[test]
fn migrated_key_is_found_on_importing_node() {
    let mut fixture = AuditFixture::configured(|config| config.appendonly = true);
    fixture.write(MASTER, A, 2);
    fixture.write(MASTER, B, 3);
    move_key(&mut fixture, "{b}:0:0");
    assert_eq!((fixture.counts(), fixture.losses()), ((5, 0, 0), vec![]));
    fixture.world.kill(MASTER).unwrap();
    fixture.world.start(MASTER).unwrap();
    fixture.pass(Span::secs(3));
    assert_eq!((fixture.counts(), fixture.losses()), ((5, 0, 0), vec![]));
}

#[test]
fn restart_of_former_slot_owner_loses_nothing() {
    let mut fixture = AuditFixture::new();
    fixture.write(MASTER, A, 2);
    move_key(&mut fixture, "{b}:0:0");
    let to = fixture.send(OTHER, "cluster myid").text().unwrap().to_owned();
    for node in [OTHER, MASTER] {
        fixture.send(node, &format!("cluster setslot 3300 node {to}"));
    }
    fixture.pass(Span::secs(2));
    fixture.world.kill(MASTER).unwrap();
    fixture.world.start(MASTER).unwrap();
    fixture.pass(Span::secs(3));
    assert_eq!((fixture.counts(), fixture.losses()), ((2, 0, 0), vec![]));
    // The writes are lost once the new owner restarts.
    fixture.world.kill(OTHER).unwrap();
    fixture.world.start(OTHER).unwrap();
    fixture.pass(Span::secs(3));
    assert_eq!(
        fixture.losses(),
        [(2, WriteLossCause::Restart(OTHER)), (1, WriteLossCause::Restart(OTHER))]
    );
}

#[test]
fn list_is_valid_up_to_first_wrong_element() {
    let list = "{b}:0:0";
    let cases = [
        ("ping", (4, 0, 0)),
        ("rpush {l} 9", (4, 0, 1)),
        ("lpush {l} 9", (0, 0, 0)),
        ("rpop {l}", (3, 0, 0)),
        ("lpop {l}", (0, 0, 0)),
        ("lset {l} 2 9", (2, 0, 0)),
        ("lset {l} 2 x", (2, 0, 0)),
        ("del {l}", (0, 0, 0)),
        ("set {l} 4", (0, 0, 0)),
    ];
    for (command, expected) in cases {
        let mut fixture = AuditFixture::writing(WriteCommand::Rpush, |_| {});
        (1..=4).for_each(|number| fixture.push(A, number * 10));
        assert_eq!(fixture.send(MASTER, &command.replace("{l}", list)).error(), None, "{command}");
        assert_eq!(fixture.counts(), expected, "{command}");
        assert_eq!(fixture.losses().len() as u64, 4 - expected.0, "{command}");
    }
}

#[test]
fn push_after_loss_reuses_lost_position() {
    let mut fixture = AuditFixture::writing(WriteCommand::Rpush, |_| {});
    (1..=4).for_each(|number| fixture.push(A, number));
    fixture.send(MASTER, "rpop {b}:0:0");
    (5..=6).for_each(|number| fixture.push(A, number));
    assert_eq!(fixture.counts(), (5, 0, 0), "1 2 3 5 6");
    assert_eq!(fixture.losses(), [(4, WriteLossCause::Unknown(MASTER))]);
}
