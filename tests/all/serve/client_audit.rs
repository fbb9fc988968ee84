//! Tests of the audit of real clients' traffic, and of its output in `timeline` and `why`.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use sim_analysis::traffic::{
    ClientRecovery, FaultWindow, ShardLayout, TrafficAudit, WorkProfile, WorkRecovery, WorkWindow,
    WriteFindings,
};
use sim_core::{Span, args};
use sim_engine::{ClientAction, NodeNo, WriteLossCause};
use sim_runner::LiveSession;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

use crate::common;
use crate::support::process::sim_command;
use crate::support::size::sample;

fn load(text: &str) -> Result<Plan, Box<Rejected>> {
    sim_scenario::load("session", text.as_bytes(), &[])
}

/// A session with an audit. The key `a` belongs to 7002, whose replica is 7005, and `b` to 7000.
struct Audited {
    session: LiveSession<'static>,
    audit: Rc<RefCell<TrafficAudit>>,
}

impl Audited {
    fn new(config: &str) -> Audited {
        let header = common::three_masters(1_000, config);
        let text = format!("{header}[script]\nsteps = ['wait until cluster ok']");
        let file = sim_scenario::parse("session", text.as_bytes(), &[]).unwrap();
        let mut session = LiveSession::begin(&file, &load).unwrap();
        let audit = Rc::new(RefCell::new(TrafficAudit::for_running_simulation(session.world())));
        session.observe(Box::new(Rc::clone(&audit)));
        Audited { session, audit }
    }

    #[track_caller]
    fn steps(&mut self, lines: &[&str]) {
        for line in lines {
            self.session.step(line).unwrap();
        }
    }

    fn connect(&mut self, port: u16) -> u32 {
        let client = self.session.new_client();
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        self.session.apply_client_action(client, ClientAction::Connect(address, None));
        client
    }

    /// Sends each command and lets 20 ms pass.
    fn send(&mut self, client: u32, commands: &[&str]) {
        for command in commands {
            self.session.apply_client_action(
                client,
                ClientAction::Send(Arc::new(args(command.split(' ')))),
            );
            self.session.advance_to(self.session.now() + Span::millis(20));
        }
    }

    fn call(&mut self, port: u16, commands: &[&str]) {
        let client = self.connect(port);
        self.send(client, commands);
    }

    /// Sends commands to 7002, and closes the connection before their replies arrive.
    fn call_in_vain(&mut self, commands: &[&str]) {
        let client = self.connect(7002);
        self.send(client, &["PING"]);
        self.steps(&["cut 7002 -> clients"]);
        self.send(client, commands);
        self.session.apply_client_action(client, ClientAction::Close);
        self.steps(&["wait 200ms", "heal", "wait 1s"]);
    }

    fn fail_over(&mut self, fault: &str) {
        self.steps(&[fault, "wait until 7005 is master within 30s"]);
    }

    fn writes(&self) -> WriteFindings {
        self.audit.borrow().writes(self.session.world())
    }

    /// Runs `sim COMMAND FILE WORDS` on the saved session, and returns all output on one line.
    fn analyse(&self, command: &str, words: &[&str]) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, self.session.scenario().unwrap()).unwrap();
        let mut sim = sim_command();
        let output = sim.arg(command).arg(file.path()).args(words).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn only_unreplicated_writes_are_lost_in_a_failover() {
    let mut run = Audited::new("");
    run.call(7002, &["SET {a}1 kept", "GET a"]);
    run.steps(&["hold REPLICATION 7002 -> 7005"]);
    run.call(
        7002,
        &["SET a paid", "DEL {a}none", "MULTI", "INCR {a}2", "INCR {a}3", "EXEC", "GET b"],
    );
    run.steps(&["power-off 7002"]);
    assert_eq!(run.writes().undecided, 3, "the slot has no master yet");
    assert_contains(&run.analyse("why", &["lost a"]), &["it is unknown whether a write to `a`"]);
    run.steps(&["wait until 7005 is master within 30s"]);

    let writes = run.writes();
    assert_eq!((writes.acknowledged, writes.undecided), (3, 0));
    let lost: Vec<_> = writes.lost.iter().map(|lost| (lost.command, lost.key.as_str())).collect();
    assert_eq!(lost, [("set", "a"), ("exec", "{a}2")]);
    std::assert_matches!(
        writes.lost[0].cause,
        WriteLossCause::Failover { successor: NodeNo(5), .. }
    );
    assert_eq!(writes.lost[0].sent_after_replacement, None);

    let answer = "The write SET a, acknowledged by 7002, is lost, because 7005 was promoted";
    assert_contains(&run.analyse("why", &["why was a lost?"]), &[answer, "loses power"]);
    assert_contains(&run.analyse("why", &["why was {a}2 lost?"]), &["The write EXEC {a}2"]);
    assert_contains(&run.analyse("why", &["why was {a}1 lost?"]), &["no write to `{a}1` was lost"]);
    assert_contains(&run.analyse("why", &[]), &["'lost a'"]);
    let rows = [
        "clients open 2 connections to 7002",
        "clients get 1 MOVED redirection from 7002",
        "clients will lose 2 writes acknowledged by 7002",
    ];
    assert_contains(&run.analyse("timeline", &["--format", "json"]), &rows);
    let totals = "2 connections, 9 commands, 0 unanswered; 3 writes acknowledged, 2 lost.";
    assert_contains(&run.analyse("timeline", &[]), &[totals]);
}

#[test]
fn writes_to_a_replaced_master_are_told_apart_by_when_they_were_sent() {
    let mut run = Audited::new("");
    let [early, late, careful, impatient] = [7002; 4].map(|port| run.connect(port));
    run.send(early, &["PING"]);
    run.steps(&["pause 7002", "isolate 7002"]);
    run.send(early, &["SET {a}early 1"]);
    run.steps(&["wait until 7005 is master within 30s", "wait 2s"]);
    run.send(late, &["SET {a}late 1"]);
    run.send(careful, &["SET {a}careful 1", "WAIT 1 50"]);
    run.send(impatient, &["SET {a}impatient 1"]);
    run.session.apply_client_action(impatient, ClientAction::Close);
    run.steps(&["resume 7002", "wait 1s", "heal", "wait until 7002 is replica of 7005 within 30s"]);

    let lost = run.writes().lost;
    assert!(
        lost.iter().all(|lost| matches!(lost.cause, WriteLossCause::StaleMaster { .. })),
        "{lost:?}"
    );
    let lost: Vec<_> = lost.iter().map(|it| (&*it.key, it.sent_after_replacement)).collect();
    let [("{a}early", Some(Span::ZERO)), ("{a}late", Some(delay))] = lost[..] else {
        panic!("{lost:?}");
    };
    assert_eq!(delay.as_millis(), 2_000);
}

#[test]
fn a_restart_loses_what_was_not_on_disk() {
    let cases: [(&str, &[&str], (usize, u64)); 6] = [
        ("save = ''", &["kill 7002"], (2, 0)),
        ("", &["stop 7002"], (0, 0)),
        ("appendonly = true", &["kill 7002"], (0, 0)),
        ("appendonly = true", &["power-off 7002"], (0, 2)),
        ("save = '3600 1'", &["kill 7002"], (1, 0)),
        ("save = '3600 1'", &["stop 7002", "start 7002", "stop 7002"], (0, 0)),
    ];
    for (config, steps, expected) in cases {
        let mut run = Audited::new(config);
        run.steps(&["kill 7005"]);
        let save = if config.contains("3600") { "SAVE" } else { "PING" };
        run.call(7002, &["SET a 1", save, "SET {a}2 2"]);
        run.steps(steps);
        run.steps(&["start 7002"]);
        let writes = run.writes();
        assert_eq!((writes.lost.len(), writes.undecided), expected, "{config} {steps:?}");
        assert!(writes.lost.iter().all(|lost| lost.cause == WriteLossCause::Restart(NodeNo(2))));
        let keys = run.session.world().node(NodeNo(2)).unwrap().keys.len();
        assert!(writes.undecided > 0 || keys == 2 - writes.lost.len(), "{config} {steps:?}");
    }
}

#[test]
fn a_retry_counts_only_if_the_traffic_shows_it() {
    let unique = ["RPUSH a 1", "RPUSH a 2", "RPUSH a 3"];
    let transaction = ["MULTI", "SET a 1", "RPUSH {a}log x", "EXEC"];
    type Commands<'a> = &'a [&'a str];
    let cases: [(Commands, Commands, Commands, (u64, u64)); 7] = [
        (&unique, &["RPUSH a 4"], &["RPUSH a 4"], (1, 0)),
        (&unique, &["RPUSH a 4"], &["RPUSH a 5"], (0, 0)),
        (
            &["RPUSH a 1", "RPUSH a 1", "RPUSH a 2", "RPUSH a 3"],
            &["RPUSH a 4"],
            &["RPUSH a 4"],
            (0, 1),
        ),
        (&[], &["INCR a"], &["INCR a", "INCR a"], (0, 1)),
        (&[], &["SET a 1"], &["SET a 1"], (0, 0)),
        (&[], &transaction, &transaction, (0, 1)),
        (&unique, &["GET a"], &["GET a"], (0, 0)),
    ];
    for (before, unanswered, after, expected) in cases {
        let mut run = Audited::new("");
        run.call(7002, before);
        run.call_in_vain(unanswered);
        run.call(7002, after);
        let writes = run.writes();
        assert_eq!(
            (writes.duplicates, writes.possible_duplicates),
            expected,
            "{unanswered:?} {after:?}"
        );
    }
}

/// Runs `commands` for the items 1 to 3, loses their replies for item 4, runs `between`, and retries.
/// `#` stands for the item, and `@` for the attempt.
fn retried(commands: &[&str], between: &[&str]) -> WriteFindings {
    let mut run = Audited::new("");
    for (round, item) in ["1", "2", "3", "4", "4"].into_iter().enumerate() {
        let commands: Vec<String> = commands
            .iter()
            .map(|it| it.replace('#', item).replace('@', &round.to_string()))
            .collect();
        let commands: Vec<&str> = commands.iter().map(String::as_str).collect();
        if round == 3 {
            run.call_in_vain(&commands);
            run.call(7002, between);
        } else {
            run.call(7002, &commands);
        }
    }
    run.writes()
}

#[test]
fn a_retry_is_judged_by_its_effect_on_the_data() {
    const ONCE: &str =
        "EVAL return(redis.call('set',KEYS[1],1,'nx'))and(redis.call('incr',KEYS[2])) 2 {a}# a";
    const ADD: &str =
        "EVAL redis.call('set',KEYS[1],(redis.call('get',KEYS[1])or(0))+ARGV[1]) 1 a #";
    type Commands<'a> = &'a [&'a str];
    let cases: [(Commands, Commands, (u64, u64)); 13] = [
        (&["XADD a * order # at @"], &[], (0, 1)),
        (&["HSET a order-# @"], &[], (0, 0)),
        (&["HINCRBY a order-# 100"], &[], (1, 0)),
        (&["XADD a * order #"], &[], (1, 0)),
        (&[ADD], &[], (1, 0)),
        (&["RPUSH a #"], &["RPOP a"], (1, 0)),
        (&["MULTI", "LPUSH a #", "LTRIM a 0 2", "EXEC"], &[], (1, 0)),
        (&["MULTI", "LREM a 0 #", "LPUSH a #", "EXEC"], &["LPUSH a other"], (0, 0)),
        (&["DEL a", "RPUSH a # x"], &[], (0, 0)),
        (&["SET a # PX 100"], &[], (0, 0)),
        (&["HSET a state #"], &["HSET a state other"], (0, 0)),
        (&[ONCE], &[], (0, 0)),
        (&[ONCE], &["DEL {a}4"], (0, 1)),
    ];
    for (commands, between, expected) in cases {
        let writes = retried(commands, between);
        assert!(writes.acknowledged >= 3, "{commands:?}");
        assert_eq!(
            (writes.duplicates, writes.possible_duplicates),
            expected,
            "{commands:?} {between:?}"
        );
    }
}

#[test]
fn the_declined_retry_of_an_unseen_claim_is_reported() {
    let cases: [(&[&str], u64); 13] = [
        (&["SET {a}# 1 EX 600 nx"], 1),
        (&["SET {a}# token-@ NX"], 1),
        (&["SETNX {a}# 1", "EXPIRE {a}# 600"], 1),
        (&["MSETNX {a}# 1 {a}other# 1"], 1),
        (&["HSETNX a # 1"], 1),
        (&["ZADD a NX @ #"], 1),
        (&["SET a 1", "COPY a {a}#"], 1),
        (&["MULTI", "SETNX {a}# 1", "EXEC"], 1),
        (&["SET {a}# nx"], 0),
        (&["SADD a #"], 0),
        (&["SET {a}# me NX", "GET {a}#"], 0),
        (&["SET {a}# me NX PX 100"], 0),
        (&["EVAL return(redis.call('setnx',KEYS[1],1)) 1 {a}#"], 0),
    ];
    for (commands, expected) in cases {
        assert_eq!(retried(commands, &[]).unseen_conditional_writes, expected, "{commands:?}");
    }
}

#[test]
fn an_unseen_lease_counts_until_it_is_acquired_again() {
    let acquire = "SET a me NX PX 3000";
    let mut run = Audited::new("");
    run.call_in_vain(&[acquire]);
    assert_eq!(run.writes().unseen_conditional_writes, 0);
    run.call(7002, &[acquire]);
    assert_eq!(run.writes().first_unseen_conditional_write.as_deref(), Some("SET a"));
    run.steps(&["wait 3s"]);
    run.call(7002, &[acquire, acquire]);
    assert_eq!(run.writes().unseen_conditional_writes, 0);
}

#[test]
fn measuring_a_retry_does_not_change_the_data() {
    let mut run = Audited::new("");
    run.call_in_vain(&["INCR a"]);
    run.call(7002, &["INCR a"]);
    for node in [NodeNo(2), NodeNo(5)] {
        let entry = run.session.world().node(node).unwrap().keys.get(b"a").unwrap();
        assert_eq!(entry.value, sim_store::keys::Value::String(b"2".to_vec()));
    }
}

#[test]
fn repeating_the_acknowledged_part_of_a_pipeline_is_a_duplicate() {
    let mut run = Audited::new("");
    run.call(7000, &["RPUSH b 1", "RPUSH b 2", "RPUSH b 3", "RPUSH b 4", "SET a 4"]);
    run.steps(&["wait 500ms"]);
    run.call(7002, &["SET a 4"]);
    run.call(7000, &["RPUSH b 4", "RPUSH b 5"]);
    assert_eq!(run.writes().first_duplicate.as_deref(), Some("RPUSH b"));
}

#[test]
fn a_counter_that_is_repeated_with_a_failed_pipeline_is_undecided() {
    for (next, undecided) in [("SET a 1", 1), ("SET a 2", 0)] {
        let mut run = Audited::new("");
        run.call(7000, &["INCR b", "INCR b", "INCR b"]);
        run.call_in_vain(&["SET a 1"]);
        run.call(7000, &["INCR b"]);
        run.call(7002, &[next]);
        assert_eq!(
            (run.writes().duplicates, run.writes().possible_duplicates),
            (0, undecided),
            "{next}"
        );
    }
}

#[test]
fn a_lost_delivery_counts_until_a_client_receives_the_element() {
    for take in ["RPOPLPUSH a {a}taken", "BRPOPLPUSH a {a}taken 1"] {
        let mut run = Audited::new("");
        run.call(7002, &["RPUSH a 1 2 3"]);
        run.call_in_vain(&[take]);
        run.call(7002, &[take]);
        assert_eq!((run.writes().undelivered, run.writes().possible_duplicates), (1, 0), "{take}");
        run.call(7002, &["LRANGE {a}taken 0 -1"]);
        assert_eq!(run.writes().undelivered, 0, "{take}");
    }
}

#[test]
fn retrying_a_write_that_was_lost_is_not_a_duplicate() {
    let mut run = Audited::new("");
    run.call(7002, &["RPUSH a 1", "RPUSH a 2", "RPUSH a 3"]);
    run.steps(&["cut 7002 -> 7005"]);
    let client = run.connect(7002);
    run.send(client, &["PING"]);
    run.steps(&["cut 7002 -> clients"]);
    run.send(client, &["RPUSH a 4"]);
    run.fail_over("power-off 7002");
    run.call(7005, &["RPUSH a 4"]);
    let writes = run.writes();
    assert_eq!((writes.acknowledged, writes.lost.len()), (4, 0));
    assert_eq!((writes.duplicates, writes.possible_duplicates), (0, 0));
}

#[test]
fn pushes_and_blocked_commands_do_not_shift_the_replies() {
    let mut run = Audited::new("");
    let [subscriber, consumer] = [7002; 2].map(|port| run.connect(port));
    run.send(subscriber, &["HELLO 3", "SUBSCRIBE x y"]);
    run.send(consumer, &["BLPOP {a}jobs 0", "GET a"]);
    run.steps(&["hold REPLICATION 7002 -> 7005"]);
    run.call(7002, &["PUBLISH x 1", "RPUSH {a}jobs 1", "CLIENT REPLY OFF", "SET a 0"]);
    run.send(subscriber, &["GET b", "SET a 1"]);
    run.fail_over("power-off 7002");
    let writes = run.writes();
    assert_eq!(
        writes.lost.iter().map(|it| it.command).collect::<Vec<_>>(),
        ["blpop", "rpush", "set"]
    );
    assert_eq!(writes.undecided, 1, "the write without a reply");
}

/// A part of a program, with its own connection to the master of `a`.
#[derive(Clone, Copy)]
struct Worker {
    setup: &'static [&'static str],
    work: &'static [&'static str],
    /// The commands that it sends first on the new master, or `None` if it never goes there.
    reconnect: Option<&'static [&'static str]>,
}

const PRODUCER: Worker = Worker {
    setup: &["DEL a", "HSET {a}config ready 1"],
    work: &["RPUSH a job", "PUBLISH news 1"],
    reconnect: Some(&[]),
};

fn profile(workers: &[Worker], fault: Option<&str>) -> WorkProfile {
    let mut run = Audited::new("");
    let mut clients = Vec::new();
    for worker in workers {
        let client = run.connect(7002);
        run.send(client, worker.setup);
        run.send(client, worker.work);
        clients.push(client);
    }
    let shards = ShardLayout::of(run.session.world());
    let began_at = run.session.now();
    if let Some(fault) = fault {
        run.fail_over(fault);
        run.steps(&["wait 100ms"]);
    }
    let recovered_at = run.session.now();
    for (client, worker) in clients.iter_mut().zip(workers) {
        if let Some(commands) = fault.and(worker.reconnect) {
            *client = run.connect(7005);
            run.send(*client, commands);
        }
    }
    for _ in 0..12 {
        for (&client, worker) in clients.iter().zip(workers) {
            run.send(client, worker.work);
        }
        run.session.advance_to(run.session.now() + Span::millis(300));
    }
    let window = WorkWindow {
        shards: &shards,
        victim: NodeNo(2),
        is_victim_down: fault.is_some(),
        began_at,
        recovered_at,
        ended_at: run.session.now(),
    };
    run.audit.borrow().work_profile(&window)
}

fn recovery(workers: &[Worker], fault: &str) -> WorkRecovery {
    profile(workers, Some(fault)).recovery(&profile(workers, None), false)
}

#[track_caller]
fn assert_fails(workers: &[Worker], fault: &str, expected: &str) {
    let recovery = recovery(workers, fault);
    let WorkRecovery::Failing(stalled) = &recovery else { panic!("{recovery:?}") };
    assert!(stalled.iter().any(|work| work.to_string() == expected), "{stalled:?}");
}

#[test]
#[ignore = "slow"]
fn recovery_is_the_first_success_on_the_new_master() {
    let slow = Worker { reconnect: Some(&["PING"; 25]), ..PRODUCER };
    let WorkRecovery::After(span) = recovery(&[slow], "pause 7002") else { panic!() };
    assert_eq!(span.as_millis() / 100, 5);
    let stuck = Worker { reconnect: None, ..PRODUCER };
    assert_fails(&[stuck], "pause 7002", "RPUSH on `a` kept getting no reply");
    assert_eq!(
        recovery(&[Worker { work: &[], ..PRODUCER }], "pause 7002"),
        WorkRecovery::NoTraffic
    );
}

#[test]
#[ignore = "slow"]
fn a_new_error_is_no_recovery() {
    let script = Worker {
        setup: &["EVAL return 0"],
        work: &["EVALSHA 63143b6f8007b98c53ca2149822777b3566f9241 1 a"],
        reconnect: Some(&["SCRIPT FLUSH"]),
    };
    assert_fails(&[PRODUCER, script], "kill 7002", "script 63143b6f on `a` kept getting NOSCRIPT");
    let routine = Worker { setup: &[], work: &["INCR a"], ..PRODUCER };
    std::assert_matches!(recovery(&[PRODUCER, routine], "kill 7002"), WorkRecovery::After(_));
}

#[test]
fn the_routine_error_of_one_command_does_not_hide_a_new_error_of_another() {
    let routine = Worker { setup: &[], work: &["RENAME {a}missing {a}other"], ..PRODUCER };
    let broken =
        Worker { setup: &[], work: &["INCR {a}hits"], reconnect: Some(&["SET {a}hits none"]) };
    assert_fails(&[routine, broken], "kill 7002", "INCR on `{a}hits` kept getting ERR");
}

#[test]
fn a_new_error_of_rare_work_is_no_recovery() {
    let profile = |disturbance: &[&str]| {
        let mut run = Audited::new("");
        let shards = ShardLayout::of(run.session.world());
        run.call(7002, &["INCR {a}reports"]);
        run.call(7002, disturbance);
        let began_at = run.session.now();
        run.steps(&["wait 3s"]);
        run.call(7002, &["INCR {a}reports", "GET a"]);
        run.steps(&["wait 8s"]);
        let window = WorkWindow {
            shards: &shards,
            victim: NodeNo(2),
            is_victim_down: false,
            began_at,
            recovered_at: began_at,
            ended_at: run.session.now(),
        };
        run.audit.borrow().work_profile(&window)
    };
    let recovery = profile(&["SET {a}reports none"]).recovery(&profile(&[]), false);
    let WorkRecovery::Inconclusive(stalled) = &recovery else { panic!("{recovery:?}") };
    assert_eq!(stalled[0].to_string(), "INCR on `{a}reports` last got ERR");
}

#[test]
fn a_producer_does_not_hide_a_consumer_or_a_subscriber() {
    let cases: [(&[&str], &str, &str); 2] = [
        (&["BLPOP {a}idle 0"], "pause 7002", "BLPOP on `{a}idle` last got no reply"),
        (&["SUBSCRIBE news"], "kill 7002", "the subscription on `news` did not resume"),
    ];
    for (setup, fault, expected) in sample(1, cases) {
        let broken = Worker { setup, work: &[], reconnect: None };
        let correct = Worker { reconnect: Some(setup), ..broken };
        assert_fails(&[PRODUCER, broken], fault, expected);
        std::assert_matches!(recovery(&[PRODUCER, correct], fault), WorkRecovery::After(_));
        assert!(!matches!(recovery(&[PRODUCER, correct, broken], fault), WorkRecovery::After(_)));
    }
}

#[test]
#[ignore = "slow"]
fn why_examines_the_writes_of_the_script() {
    let mut run = Audited::new("");
    run.steps(&["hold REPLICATION 7002 -> 7005", "set a paid"]);
    run.fail_over("power-off 7002");
    assert_contains(&run.analyse("why", &["lost a"]), &["The write SET a", "7005 was promoted"]);
    assert!(!run.analyse("timeline", &[]).contains("Real clients"));
}

#[test]
fn recovery_can_be_judged_without_a_baseline() {
    let mut run = Audited::new("");
    let stuck = run.connect(7002);
    run.send(stuck, &["SET a 1"]);
    let (shards, began_at) = (ShardLayout::of(run.session.world()), run.session.now());
    run.fail_over("pause 7002");
    run.steps(&["wait 100ms"]);
    let (world, recovered_at) = (run.session.world(), run.session.now());
    assert!(ShardLayout::of(world).is_healthy(world));
    let recovery = |run: &Audited| {
        let (victim, ended_at) = (NodeNo(2), run.session.now());
        run.audit.borrow().recovery(&FaultWindow {
            shards: &shards,
            victim,
            began_at,
            recovered_at,
            ended_at,
        })
    };
    run.call(7000, &["SET b 1"]);
    assert_eq!(recovery(&run), ClientRecovery::NoTraffic);
    run.send(stuck, &["SET a 2"]);
    run.steps(&["wait 3s"]);
    assert_eq!(recovery(&run), ClientRecovery::Failing);
    run.call(7005, &["SET a 3"]);
    let ClientRecovery::After(span) = recovery(&run) else { panic!("{:?}", recovery(&run)) };
    assert_eq!(span.as_millis() / 100, 30);
}
