//! Tests for each cause of write loss, using manually issued writes.

use super::page::REMEMBERED;
use super::*;
use crate::workload::chronicle::SharedChronicle;
use crate::world::{ClientEvent, Fault, Setup};
use sim_node::config::Config;
use sim_store::resp::{Reply, args};
use sim_store::rng::Seed;
use sim_store::time::{Millis, Span};

/// The master that owns slot 3300, which holds all test keys.
const MASTER: NodeNo = NodeNo(0);
const REPLICA: NodeNo = NodeNo(3);
/// The master of a different shard.
const OTHER: NodeNo = NodeNo(1);

const A: KeyNo = KeyNo(0);
const B: KeyNo = KeyNo(1);

/// A cluster of three masters with one replica each, and a write history.
struct Desk {
    world: World,
    chronicle: SharedChronicle,
    books: WriteBooks,
    /// The time at which the last command was sent.
    asked: Time,
}

impl Desk {
    fn new() -> Desk {
        Desk::configured(|_| {})
    }

    fn configured(configure: fn(&mut Config)) -> Desk {
        Desk::writing(Write::Count, configure)
    }

    fn writing(command: Write, configure: fn(&mut Config)) -> Desk {
        let mut config = Config { port: 7_000, node_timeout: Millis(1_000), ..Config::default() };
        configure(&mut config);
        let mut world = World::new(Setup::cluster(Seed(1), 3, 1, &config));
        let chronicle = SharedChronicle::default();
        world.observe(Box::new(chronicle.clone()));
        let settings =
            Settings { keys: 2, prefix: "{b}".to_owned(), command, ..Settings::new("w") };
        let books = WriteBooks::new(&settings);
        let mut desk = Desk { world, chronicle, books, asked: Time::ZERO };
        desk.pass(Span::secs(5));
        desk.books.look_around(&desk.world);
        desk
    }

    /// Runs one event and records any data changes in the history.
    fn step(&mut self) {
        self.world.step_until(Time(u64::MAX)).expect("no event budget is set");
        let turns = std::mem::take(&mut self.chronicle.borrow_mut().0);
        for (at, node, turn) in turns {
            self.books.turn(&self.world, at, node, turn);
        }
    }

    fn pass(&mut self, span: Span) {
        let end = self.world.now() + span;
        while self.world.next_event().is_some_and(|next| next <= end) {
            self.step();
        }
    }

    #[track_caller]
    fn wait_until(&mut self, is_so: impl Fn(&World) -> bool) {
        let limit = self.world.now() + Span::secs(30);
        while !is_so(&self.world) {
            assert!(self.world.now() < limit, "timed out waiting for the condition");
            self.step();
        }
    }

    #[track_caller]
    fn wait_for_role(&mut self, node: NodeNo, master: bool) {
        self.wait_until(|world| world.node(node).is_some_and(|its| its.bus.is_master() == master));
    }

    /// Sends a command to a node and waits for the reply.
    fn ask(&mut self, node: NodeNo, command: &str) -> Reply {
        self.asked = self.world.now();
        let address = self.world.address(node);
        let client = self.world.client_connect(address.ip(), address.port());
        self.world.client_send(client, args(command.split(' ')));
        loop {
            match self.world.client_take(client) {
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
        let name = String::from_utf8(self.books.name(key).to_vec()).unwrap();
        match self.ask(node, &format!("incr {name}")) {
            Reply::Int(value) => u32::try_from(value).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn acknowledge(&mut self, node: NodeNo, key: KeyNo, value: u32) {
        let written = AckedValue { value, number: u64::from(value), sent: self.asked };
        self.books.acknowledged(&self.world, key, written, node);
    }

    /// Performs `times` acknowledged increments and allows time for replication.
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
        let name = String::from_utf8(self.books.name(key).to_vec()).unwrap();
        let Reply::Int(length) = self.ask(MASTER, &format!("rpush {name} {number}")) else {
            panic!("expected an integer reply")
        };
        let written =
            AckedValue { value: u32::try_from(length).unwrap(), number, sent: self.asked };
        self.books.acknowledged(&self.world, key, written, MASTER);
    }

    fn separate(&mut self) {
        self.world.cut(MASTER, REPLICA);
        self.world.cut(REPLICA, MASTER);
    }

    fn isolate(&mut self) {
        self.world.partition(&[vec![MASTER]]);
    }

    /// Returns the audit's kept, unknown and applied counts.
    fn balance(&self) -> (u64, u64, u64) {
        let verdict = self.verdict();
        (verdict.kept, verdict.unknown, verdict.applied)
    }

    fn verdict(&self) -> WriteAudit {
        self.books.verdict(&self.world)
    }

    /// Returns each lost value with its cause.
    fn losses(&self) -> Vec<(u32, Cause)> {
        let WriteAudit { losses, events, .. } = self.verdict();
        losses.iter().map(|loss| (loss.value, events[loss.event].cause)).collect()
    }
}

#[test]
fn what_is_acknowledged_and_there_is_kept() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 3);
    desk.write(MASTER, B, 2);
    assert_eq!(desk.balance(), (5, 0, 0));
    assert_eq!((desk.losses(), desk.verdict().events.len()), (vec![], 0));
    assert_eq!((desk.books.value(A), desk.books.value(B)), (3, 2));
}

#[test]
fn what_is_there_without_an_acknowledgement_is_applied() {
    let mut desk = Desk::new();
    desk.increment(MASTER, A);
    assert_eq!(desk.balance(), (0, 0, 1));
}

#[test]
fn a_write_that_is_repeated_after_a_time_out_is_kept_once_and_applied_once() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 1);
    assert_eq!(desk.increment(MASTER, A), 2, "the unacknowledged write should be applied");
    desk.write(MASTER, A, 1);
    assert_eq!(desk.balance(), (2, 0, 1));
    assert_eq!(desk.losses(), []);
}

#[test]
fn what_is_refused_is_nowhere() {
    let mut desk = Desk::new();
    let name = String::from_utf8(desk.books.name(A).to_vec()).unwrap();
    let moved = desk.ask(OTHER, &format!("incr {name}"));
    assert!(moved.error().is_some_and(|error| error.starts_with("MOVED 3300 ")), "{moved:?}");
    assert_eq!(desk.balance(), (0, 0, 0));
}

#[test]
fn a_replica_that_takes_over_with_an_older_epoch_takes_no_writes_away() {
    let mut desk = Desk::new();
    desk.world.apply(&Fault::Partition(vec![vec![REPLICA]])).unwrap();
    desk.ask(OTHER, "cluster bumpepoch");
    desk.pass(Span::secs(1));
    desk.ask(MASTER, "cluster bumpepoch");
    desk.write(MASTER, A, 2);
    desk.ask(REPLICA, "cluster failover takeover");
    desk.pass(Span::millis(10));
    assert_eq!((desk.losses(), desk.books.value(A)), (vec![], 2));
}

#[test]
fn what_a_promoted_replica_has_not_got_is_lost_by_the_failover() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 2);
    desk.separate();
    desk.pass(Span::millis(50));
    let before = desk.world.now();
    desk.write(MASTER, A, 3);
    desk.world.kill(MASTER).unwrap();
    desk.wait_for_role(REPLICA, true);
    desk.pass(Span::secs(1));
    let cause = Cause::Failover { heir: REPLICA, master: Some(MASTER), epoch: 7 };
    assert_eq!(desk.losses(), [(5, cause), (4, cause), (3, cause)]);
    for loss in &desk.verdict().losses {
        let (at, by) = loss.acknowledged.unwrap();
        assert!(at > before && by == MASTER && loss.key == "{b}:0:0", "{loss:?}");
    }
    assert_eq!((desk.books.failovers, desk.verdict().events.len()), (1, 1));
    assert_eq!(desk.verdict().events[0].lost, 3);
    assert_eq!(desk.balance(), (2, 0, 0));
    // The next write reuses a lost value but is counted as a new write.
    desk.write(REPLICA, A, 1);
    assert_eq!((desk.balance(), desk.books.value(A)), ((3, 0, 0), 3));
}

#[test]
fn a_failover_takes_nothing_that_was_replicated() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 5);
    desk.world.kill(MASTER).unwrap();
    desk.wait_for_role(REPLICA, true);
    assert_eq!((desk.losses(), desk.verdict().events[0].lost), (vec![], 0));
    assert_eq!(desk.balance(), (5, 0, 0));
}

#[test]
fn what_a_replaced_master_acknowledges_is_lost_when_it_drops_its_data() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 1);
    desk.isolate();
    desk.pass(Span::millis(50));
    desk.write(MASTER, A, 1);
    desk.ask(REPLICA, "cluster failover takeover");
    desk.wait_for_role(REPLICA, true);
    let failover = Cause::Failover { heir: REPLICA, master: Some(MASTER), epoch: 7 };
    assert_eq!(desk.losses(), [(2, failover)]);

    // The old master is unaware of the takeover and keeps accepting writes.
    desk.write(MASTER, A, 2);
    let merge = |over| Cause::Merge { master: MASTER, heir: REPLICA, epoch: 7, over };
    assert_eq!(desk.losses(), [(2, failover), (4, merge(false)), (3, merge(false))]);
    desk.write(REPLICA, A, 1);
    assert_eq!(desk.balance(), (2, 0, 0));

    // A full resync discards the old master's data.
    let healed = desk.world.now();
    desk.world.heal();
    desk.wait_for_role(MASTER, false);
    desk.pass(Span::secs(2));
    assert_eq!(desk.losses(), [(2, failover), (4, merge(true)), (3, merge(true))]);
    assert!(desk.verdict().events[1].at > healed && desk.verdict().events[1].lost == 2);
    assert_eq!(desk.balance(), (2, 0, 0));
}

#[test]
fn an_answer_of_a_replaced_master_that_comes_late_may_be_about_what_its_heir_has() {
    let mut desk = Desk::new();
    let value = desk.increment(MASTER, A);
    desk.pass(Span::millis(50));
    desk.isolate();
    desk.ask(REPLICA, "cluster failover takeover");
    desk.wait_for_role(REPLICA, true);
    desk.acknowledge(MASTER, A, value);
    assert_eq!((desk.balance(), desk.losses()), ((1, 0, 0), vec![]));
}

#[test]
fn a_process_that_comes_back_with_an_empty_disk_has_lost_everything() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 2);
    desk.write(MASTER, B, 1);
    desk.world.kill(MASTER).unwrap();
    desk.world.start(MASTER).unwrap();
    desk.pass(Span::secs(3));
    let cause = Cause::Restart(MASTER);
    assert_eq!(desk.losses(), [(2, cause), (1, cause), (1, cause)]);
    assert_eq!((desk.balance(), desk.verdict().events.len()), ((0, 0, 0), 1));
}

#[test]
fn a_process_that_comes_back_with_its_file_has_lost_nothing() {
    let mut desk = Desk::configured(|config| config.appendonly = true);
    desk.write(MASTER, A, 2);
    desk.world.kill(MASTER).unwrap();
    desk.world.start(MASTER).unwrap();
    desk.pass(Span::secs(3));
    assert_eq!(
        (desk.balance(), desk.losses(), desk.verdict().events.len()),
        ((2, 0, 0), vec![], 0)
    );
}

#[test]
fn writes_go_on_after_an_answer_from_before_a_restart() {
    let mut desk = Desk::configured(|config| config.appendonly = true);
    let value = desk.increment(MASTER, A);
    desk.world.kill(MASTER).unwrap();
    desk.world.start(MASTER).unwrap();
    desk.pass(Span::secs(3));
    desk.acknowledge(MASTER, A, value);
    desk.write(MASTER, A, 2);
    assert_eq!((desk.balance(), desk.losses()), ((3, 0, 0), vec![]));
}

#[test]
fn a_restart_takes_what_was_acknowledged_before_it_and_heard_after_it() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 1);
    let value = desk.increment(MASTER, A);
    desk.world.kill(MASTER).unwrap();
    desk.world.start(MASTER).unwrap();
    desk.pass(Span::secs(3));
    desk.acknowledge(MASTER, A, value);
    assert_eq!(desk.losses(), [(2, Cause::Restart(MASTER)), (1, Cause::Restart(MASTER))]);
}

#[test]
fn a_flush_takes_everything() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 2);
    desk.ask(MASTER, "flushall");
    desk.pass(Span::millis(50));
    assert_eq!(desk.losses(), [(2, Cause::Flush(MASTER)), (1, Cause::Flush(MASTER))]);
    assert_eq!(desk.balance(), (0, 0, 0));
}

#[test]
fn what_is_gone_without_any_of_these_was_lost_unseen() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 3);
    desk.ask(MASTER, "decr {b}:0:0");
    assert_eq!(desk.balance(), (2, 0, 0));
    assert_eq!(desk.losses(), [(3, Cause::Unseen(MASTER))]);
}

#[test]
fn a_write_to_a_key_that_somebody_else_has_set_below_zero_is_lost_with_all_before_it() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 2);
    desk.ask(MASTER, "set {b}:0:0 -1");
    desk.write(MASTER, A, 2);
    assert_eq!(desk.balance(), (1, 0, 0), "only the increment from 0 to 1 should be kept");
    let unseen = Cause::Unseen(MASTER);
    assert_eq!(desk.losses(), [(0, unseen), (2, unseen), (1, unseen)]);
}

#[test]
fn nobody_knows_of_slots_that_nobody_serves() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 3);
    desk.world.kill(MASTER).unwrap();
    desk.world.kill(REPLICA).unwrap();
    desk.pass(Span::secs(5));
    assert_eq!((desk.balance(), desk.losses()), ((0, 3, 0), vec![]));
}

#[test]
fn what_wait_has_counted_survives_a_failover_and_what_it_has_not_was_not_acknowledged() {
    let mut desk = Desk::new();
    // WAIT only covers writes made on the same connection.
    let write = |desk: &mut Desk| {
        let address = desk.world.address(MASTER);
        let client = desk.world.client_connect(address.ip(), address.port());
        desk.world.client_send(client, args(["INCR", "{b}:0:0"]));
        desk.world.client_send(client, args(["WAIT", "1", "50"]));
        let mut numbers = Vec::new();
        while numbers.len() < 2 {
            match desk.world.client_take(client) {
                Some(ClientEvent::Reply(Reply::Int(number))) => numbers.push(number as u32),
                Some(ClientEvent::Connected) => {}
                Some(other) => panic!("{other:?}"),
                None => desk.step(),
            }
        }
        if numbers[1] >= 1 {
            desk.acknowledge(MASTER, A, numbers[0]);
        }
        numbers[1]
    };
    assert_eq!((write(&mut desk), write(&mut desk)), (1, 1));
    desk.separate();
    assert_eq!(write(&mut desk), 0);
    assert_eq!(desk.balance(), (2, 0, 1), "the unconfirmed write should count as applied");
    desk.world.kill(MASTER).unwrap();
    desk.wait_for_role(REPLICA, true);
    assert_eq!((desk.balance(), desk.losses()), ((2, 0, 0), vec![]));
}

#[test]
fn long_ago_only_the_number_of_writes_is_known() {
    let mut desk = Desk::new();
    let many = REMEMBERED as u32 + 10;
    desk.write(MASTER, A, many);
    desk.ask(MASTER, "flushall");
    desk.pass(Span::millis(50));
    let known = |loss: &&Loss| loss.acknowledged.is_some();
    let losses = &desk.verdict().losses;
    assert_eq!(losses.len() as u32, many);
    assert_eq!(losses.iter().filter(known).count(), REMEMBERED);
    assert_eq!(losses.iter().map(|loss| loss.value).min(), Some(1));
    assert_eq!(desk.balance(), (0, 0, 0));
}

/// Starts migrating the slot to another master and moves one key.
fn move_key(desk: &mut Desk, key: &str) {
    let id = |desk: &mut Desk, node| desk.ask(node, "cluster myid").text().unwrap().to_owned();
    let (from, to) = (id(desk, MASTER), id(desk, OTHER));
    desk.ask(OTHER, &format!("cluster setslot 3300 importing {from}"));
    desk.ask(MASTER, &format!("cluster setslot 3300 migrating {to}"));
    let port = desk.world.address(OTHER).port();
    let moved = desk.ask(MASTER, &format!("migrate 127.0.0.1 {port} {key} 0 1000"));
    assert_eq!(moved, Reply::ok());
}

#[test]
fn a_key_that_has_left_the_owner_of_its_slot_is_where_the_slot_goes() {
    let mut desk = Desk::configured(|config| config.appendonly = true);
    desk.write(MASTER, A, 2);
    desk.write(MASTER, B, 3);
    move_key(&mut desk, "{b}:0:0");
    assert_eq!((desk.balance(), desk.losses()), ((5, 0, 0), vec![]));
    desk.world.kill(MASTER).unwrap();
    desk.world.start(MASTER).unwrap();
    desk.pass(Span::secs(3));
    assert_eq!((desk.balance(), desk.losses()), ((5, 0, 0), vec![]));
}

#[test]
fn who_has_given_a_slot_away_can_lose_nothing_of_it() {
    let mut desk = Desk::new();
    desk.write(MASTER, A, 2);
    move_key(&mut desk, "{b}:0:0");
    let to = desk.ask(OTHER, "cluster myid").text().unwrap().to_owned();
    for node in [OTHER, MASTER] {
        desk.ask(node, &format!("cluster setslot 3300 node {to}"));
    }
    desk.pass(Span::secs(2));
    desk.world.kill(MASTER).unwrap();
    desk.world.start(MASTER).unwrap();
    desk.pass(Span::secs(3));
    assert_eq!((desk.balance(), desk.losses()), ((2, 0, 0), vec![]));
    // Restarting the new owner does lose the writes.
    desk.world.kill(OTHER).unwrap();
    desk.world.start(OTHER).unwrap();
    desk.pass(Span::secs(3));
    assert_eq!(desk.losses(), [(2, Cause::Restart(OTHER)), (1, Cause::Restart(OTHER))]);
}

#[test]
fn a_list_is_right_up_to_the_first_element_that_is_not_where_it_was_acknowledged_to_be() {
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
        let mut desk = Desk::writing(Write::Push, |_| {});
        (1..=4).for_each(|number| desk.push(A, number * 10));
        assert_eq!(desk.ask(MASTER, &command.replace("{l}", list)).error(), None, "{command}");
        assert_eq!(desk.balance(), expected, "{command}");
        assert_eq!(desk.losses().len() as u64, 4 - expected.0, "{command}");
    }
}

#[test]
fn what_is_pushed_after_a_loss_stands_in_the_place_of_what_was_lost() {
    let mut desk = Desk::writing(Write::Push, |_| {});
    (1..=4).for_each(|number| desk.push(A, number));
    desk.ask(MASTER, "rpop {b}:0:0");
    (5..=6).for_each(|number| desk.push(A, number));
    assert_eq!(desk.balance(), (5, 0, 0), "1 2 3 5 6");
    assert_eq!(desk.losses(), [(4, Cause::Unseen(MASTER))]);
}
