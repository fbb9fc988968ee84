//! Tests for sequences of steps, lasting expectations, ambiguous keys and passwords.

use sim_runner::LiveSession;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

use crate::common;

pub(crate) fn text(config: &str, steps: &[&str]) -> String {
    let steps = serde_json::to_string_pretty(steps).unwrap();
    format!("{}[script]\nsteps = {steps}\n", common::three_masters(1000, config))
}

fn load(text: &str) -> Plan {
    sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap()
}

fn plan(steps: &[&str]) -> Plan {
    load(&text("", steps))
}

fn error(step: &str) -> Diagnostic {
    sim_scenario::load("a.toml", text("", &[step]).as_bytes(), &[])
        .unwrap_err()
        .diagnostics
        .remove(0)
}

fn lines(plan: &Plan) -> String {
    plan.steps.iter().flat_map(|step| step.lines()).collect::<Vec<_>>().join("; ")
}

fn with_session(config: &str, test: impl FnOnce(&mut LiveSession<'_>)) {
    let file = sim_scenario::parse("a.toml", text(config, &["wait 1s"]).as_bytes(), &[]).unwrap();
    let load = |text: &str| sim_scenario::load("a.toml", text.as_bytes(), &[]);
    let mut session = LiveSession::begin(&file, &load).unwrap();
    test(&mut session);
    let (_, replay) = common::run(&session.replay_plan(None).unwrap());
    assert_eq!(replay.fingerprint, session.fingerprint());
}

#[test]
fn a_range_of_ports_is_the_same_as_their_list() {
    for line in [
        "kill NODES, wait 1s, restart",
        "partition NODES,7005 | rest",
        "cut 7000 -> NODES",
        "NODES ping",
        "dbsize on NODES",
        "expect NODES are master",
        "wait until NODES see 7000 ok",
    ] {
        let steps = |nodes| {
            plan(&[&line.replace("NODES", nodes)])
                .steps
                .into_iter()
                .map(|planned| planned.step)
                .collect::<Vec<_>>()
        };
        assert_eq!(steps("7001-7003"), steps("7001,7002,7003"), "{line}");
    }

    assert_eq!(error("kill 7002-7000").message, "empty range `7002-7000`");
    assert_eq!(error("kill 7000-7009").message, "unknown node `7006`");
    assert_eq!(error("kill 7000-7002 7001").message, "node 7001 is listed twice");
}

/// Returns the ports that a run's last `kill` step names.
fn killed(seed: u64, steps: &[&str]) -> Vec<u16> {
    let (transcript, _) = common::run(&load(&format!("seed = {seed}\n{}", text("", steps))));
    let (_, line) = transcript.rsplit_once(" kill ").unwrap();
    line.split_whitespace().map_while(|word| word.parse::<u16>().ok()).collect()
}

#[test]
#[ignore = "slow"]
fn a_count_chooses_by_seed_and_current_role() {
    let mut pairs: Vec<_> = (0..20).map(|seed| killed(seed, &["kill 2 masters"])).collect();
    pairs.sort();
    pairs.dedup();
    assert_eq!(pairs, [[7000, 7001], [7000, 7002], [7001, 7002]]);

    assert_eq!(killed(0, &["crash 3 replicas"]), [7003, 7004, 7005]);
    assert_eq!(killed(0, &["failover 7003", "wait 3s", "kill 3 masters"]), [7001, 7002, 7003]);
    assert_eq!(killed(0, &["stop 7001-7004", "kill 2 nodes"]), [7000, 7005]);
}

#[test]
fn a_count_that_cannot_be_met_is_an_error() {
    assert_eq!(error("kill 7 masters").message, "cannot choose 7 masters");
    assert_eq!(error("kill 0 nodes").message, "cannot choose 0 nodes");
    assert_eq!(
        error("kill 1 master and 7004").message,
        "a count must be the only target of a step"
    );
    assert_eq!(error("kill 2 masters, restart").message, "this step needs a node");

    let (_, summary) = common::try_run(&plan(&["kill 4 masters"]));
    assert_eq!(summary.failure.unwrap().label, "found 3 running, but the step needs 4");
}

#[test]
fn a_session_replays_the_choices_of_its_counts() {
    with_session("", |session| {
        for line in
            ["pause 2 nodes for 1s", "wait 3s", "isolate 1 replica", "kill 2 nodes", "wait 2s"]
        {
            session.step(line).unwrap();
        }
    });
}

#[test]
fn a_sequence_is_the_same_as_its_steps() {
    for (line, expected) in [
        ("segfault 7002, restart", "segfault 7002; restart 7002"),
        ("failover 7003, wait 1s", "on 7003 cluster failover; wait 1s"),
        ("segfault 7002,restart", "segfault 7002; restart 7002"),
        (
            "crash 7000, 7001, sleep 2, then start them",
            "kill 7000, 7001; wait 2s; start 7000, 7001",
        ),
        (
            "kill -9 7002, wait until 7005 is master, restart, wait until it is replica",
            "kill 7002; wait until 7005 is master; restart 7002; wait until 7002 is replica",
        ),
        ("isolate 7000, heal, freeze for 1s", "partition 7000 | rest; heal; pause 7000 for 1s"),
        ("at +1s kill 7002, after 2s restart", "at +1s kill 7002; after 2s restart 7002"),
        ("stop 7002, lose disk, cluster info", "stop 7002; lose disk 7002; cluster info"),
        ("repeat 2 times: pause 7000, resume", "pause 7000; resume 7000; pause 7000; resume 7000"),
    ] {
        assert_eq!(lines(&plan(&[line])), expected);

        // Tools such as the fuzzer edit a parsed file, and need one step on each line.
        let file = sim_scenario::parse("a.toml", text("", &[line]).as_bytes(), &[]).unwrap();
        let written = file.to_toml().unwrap();
        assert!(!written.contains(line), "{written}");
        assert_eq!(lines(&load(&written)), expected);
    }
    common::run(&plan(&["let v = any master", "segfault {v}, restart, expect {v} running"]));
}

#[test]
fn other_commas_keep_their_meaning() {
    for line in [
        "kill 7000, 7001,7002",
        "rpush jobs start, stop, restart",
        "send via 7000 rpush jobs a, restart",
        "# kill 7000, restart",
        "wait until 7000 k = a,restart",
        "wait until 7000 k = 'a, restart 7000'",
        "wait until on 7000 exists a, restart = 0",
        "wait until 7000, 7001 info role = master",
    ] {
        assert_eq!(lines(&plan(&[line])), line);
    }
}

#[test]
fn an_error_points_at_its_step_in_the_sequence() {
    for (line, message, marked) in [
        ("kill 7000, restart 7009", "unknown node", "7009"),
        ("kill 7000, pause", "no longer running", "pause"),
        ("cut 7000 <-> 7001, kill", "needs a node", "kill"),
        ("after 1s kill 7000, restart", "cannot delay", "after 1s kill 7000"),
        ("repeat 5 times", "incomplete `repeat`", "repeat 5 times"),
        ("repeat 0 times: wait 1s", "a repeat count", "0"),
    ] {
        let error = error(line);
        assert!(error.message.contains(message), "{error:?}");
        assert_eq!(&text("", &[line])[error.span], marked);
    }
}

#[test]
fn a_session_runs_a_sequence_only_if_all_steps_are_valid() {
    with_session("", |session| {
        session.step("kill 7000, restart 7009").unwrap_err();
        assert!(session.holds("7000 running").unwrap());
        session.step("kill master of key foo, wait until 7005 is master, restart").unwrap();
        assert!(session.holds("7002 running").unwrap());
        session.holds("cluster ok, expect 7000 running").unwrap_err();
    });
}

fn failure(steps: &[&str]) -> Diagnostic {
    common::try_run(&plan(steps)).1.failure.expect("the run fails")
}

fn fingerprint(steps: &[&str]) -> u64 {
    common::try_run(&plan(steps)).1.fingerprint
}

#[test]
fn a_lasting_expectation_that_holds_is_like_a_wait() {
    let waited = fingerprint(&["pause 7001 for 200ms", "wait 2s"]);
    for step in [
        "expect cluster is ok for 2s",
        "assert 7003 stays a replica of 7000 for 2 seconds",
        "expect 7000 is master and 7001 is not fail for 2s",
        "expect on 7000 dbsize = 0 for 2s",
    ] {
        let plan = plan(&["pause 7001 for 200ms", step]);
        assert_eq!(common::run(&plan).1.fingerprint, waited, "{step}");
        let written = plan.steps[1].step.clone().with_duration(plan.steps[1].duration.unwrap());
        assert!(written.line(&plan.roster).unwrap().ends_with(" for 2s"));
    }
    assert!(error("expect output contains a for 2s").message.contains("does not accept"));
    assert!(error("expect cluster ok for 2h").message.contains("time limit"));
}

#[test]
fn a_lasting_expectation_fails_at_the_first_instant() {
    assert_eq!(
        fingerprint(&["kill 7000", "expect cluster is ok for 20s"]),
        fingerprint(&["kill 7000", "wait until not cluster ok"])
    );
    let brief = failure(&["after 1234ms pause 7000 for 1ms", "expect 7000 running for 5s"]);
    assert!(brief.message.contains("after 1.234s of 5s"), "{brief:?}");
    let polled = failure(&["after 250ms kill 7000", "expect on 7000 dbsize = 0 for 5s"]);
    assert!(polled.message.contains("after 300ms of 5s"), "{polled:?}");
}

#[test]
#[ignore = "slow"]
fn a_key_may_have_the_name_of_a_field() {
    for key in ["run_id", "used_memory", "role", "epoch", "flags", "known_nodes"] {
        let set = format!("redis-cli -c -p 7000 set {key} x");
        let owner = format!("let m = master of key {key}");
        let plan = plan(&[
            &set,
            &owner,
            &format!("expect {{m}} {key} = x"),
            &format!("wait until not {{m}} {key} = y"),
        ]);
        common::run(&plan);
        assert!(plan.warnings()[0].message.contains("compares the key"), "{:?}", plan.warnings());
        let negated = failure(&[&set, &owner, &format!("expect not {{m}} {key} = x")]);
        assert!(negated.label.contains(key), "{negated:?}");
    }
    common::run(&plan(&[
        "incr epoch",
        "let m = master of key epoch",
        "expect {m} epoch = 1",
        "set connected_slaves 5",
        "expect 7000 connected_slaves = 1",
        "set role master",
        "let r = replica of key role",
        "wait until {r} role = master within 1s",
        "expect {r} role = replica",
        "expect 7000 7001 7002 role = master",
    ]));
}

const PASSWORDS: &str = "requirepass = 'a b'\nmasterauth = 'a b'";

#[test]
fn an_exported_password_applies_to_all_commands() {
    assert!(
        load(&text(PASSWORDS, &["cluster info"])).warnings()[0]
            .to_string()
            .contains("export REDISCLI_AUTH")
    );
    let plan = load(&text(
        PASSWORDS,
        &[
            "export REDISCLI_AUTH='a b'",
            "set foo bar",
            "expect via 7000 get foo = bar",
            "redis-cli --cluster check 127.0.0.1:7000",
            "expect output contains 'All 16384 slots covered'",
            "listen on 7001 subscribe news",
            "after 1s publish news hello",
            "wait until listeners heard hello within 2s",
            "export REDISCLI_AUTH=",
            "expect on 7000 dbsize contains NOAUTH",
        ],
    ));
    common::run(&plan);
    assert_eq!(plan.warnings(), []);
    assert!(plan.steps[0].step.lines(&plan.roster).is_ok());
}

#[test]
fn a_session_remembers_passwords_and_ambiguous_keys() {
    with_session(PASSWORDS, |session| {
        for step in [
            "export REDISCLI_AUTH='a b'",
            "set run_id x",
            "expect master of key run_id run_id = x",
            "expect via 7000 get run_id = x",
        ] {
            session.step(step).unwrap();
        }
        let result = session.step("expect via 7000 get run_id = x for 1s").unwrap();
        assert_eq!(result.elapsed.as_millis(), 1000);
        session.holds("cluster ok for 1s").unwrap_err();
    });
}

#[test]
fn conditions_skip_a_removed_node_but_not_a_new_one() {
    let steps = [
        "redis-cli --cluster del-node 127.0.0.1:7000 {7005.id}",
        "wait until nodes agree within 5s",
        "expect cluster is ok and all knows 5 and slot 0 owner 7000 for 3s",
        "expect 7005 state fail and not 7005 joined",
        "start 7006",
        "expect not nodes agree",
    ];
    common::run(&load(&text("[[node]]\nport = 7006", &steps)));
}

#[test]
fn shell_habits_and_bare_addresses_are_accepted() {
    let steps = [
        "start 10.0.0.9",
        "expect 10.0.0.9 is master",
        "cluster info on 10.0.0.9",
        "expect output contains cluster_known_nodes:1",
        "docker stop 7001",
        "wait until 7004 is master",
        "log 7004 | grep election",
        "expect output contains 'Failover election won'",
        "expect not output contains Connecting",
    ];
    common::run(&load(&text("[[node]]\nport = 6379\nip = '10.0.0.9'", &steps)));
    assert!(error("kill 127.0.0.1").message.contains("more than one node"));
}

#[test]
fn tutorial_wordings_mean_their_canonical_steps() {
    for (written, canonical) in [
        ("expect get foo = bar", "expect via any get foo = bar"),
        ("expect get foo on 7002 = bar", "expect on 7002 get foo = bar"),
        ("wait until hget h f = v via 7001", "wait until via 7001 hget h f = v"),
        ("send 3 times incr n", "send 3 times via any incr n"),
        ("send set a b on 7002", "send on 7002 set a b"),
        ("expect 7000 has no slots", "expect 7000 owns 0 slots"),
        ("expect 7000 serves >= 1 slot", "expect 7000 owns >= 1 slots"),
        ("redis-server conf/redis-7003.conf &", "redis-server 7003/redis.conf"),
        ("valkey-server node7003/valkey.conf --daemonize yes", "redis-server 7003/redis.conf"),
    ] {
        let [written, canonical] = [written, canonical].map(|step| plan(&["stop 7003", step]));
        assert_eq!(written.steps[1].step, canonical.steps[1].step);
    }
}

#[test]
fn checks_follow_a_failover_without_naming_the_new_master() {
    let (printed, _) = common::run(&plan(&[
        "set b 1",
        "expect 7003 owns 0 slots and 7000 owns 5461 slots",
        "wait 1s, kill 7000",
        "wait until 7003 owns > 0 slots",
        "wait until get b = 1",
        "expect not 7003 owns 5460 slots",
        "log all | grep 'election won' | cut -d : -f 1",
    ]));
    assert!(printed.ends_with("\n7003\n"), "{printed}");
}

#[test]
fn a_session_does_not_pass_invariants_that_it_cannot_check() {
    with_session("", |session| {
        let error = session.step("expect invariants hold").unwrap_err();
        assert!(error.message.starts_with("this expectation was not tested"), "{error}");
    });
}

#[test]
fn a_step_on_its_own_line_may_omit_the_target_of_the_previous_fault() {
    for steps in [
        &["segfault 7002", "restart"][..],
        &["pause 7000 7001", "wait 1s", "get a", "resume them"],
        &[
            "kill 7002",
            "wait until 7005 is master",
            "lose disk",
            "start",
            "wait until it is replica",
        ],
        &["kill 7001", "stop 7002", "wait until stopped", "log 7000", "start"],
    ] {
        assert_eq!(lines(&plan(steps)), lines(&plan(&[&steps.join(", ")])));
        let file = sim_scenario::parse("a.toml", text("", steps).as_bytes(), &[]).unwrap();
        assert_eq!(lines(&load(&file.to_toml().unwrap())), lines(&plan(steps)));
    }
    assert_eq!(
        lines(&plan(&["kill 7002", "# why", "wait 1s, start"])),
        "kill 7002; # why; wait 1s; start 7002"
    );

    for steps in [
        &["restart"][..],
        &["kill 7002", "on 7001 shutdown", "restart"],
        &["kill 7002", "cut 7000 -> 7001", "restart"],
        &["kill 2 masters", "restart"],
        &["after 5s kill 7002", "restart"],
        &["kill 7002", "repeat 2 times: restart, kill 7001"],
    ] {
        let rejected = sim_scenario::load("a.toml", text("", steps).as_bytes(), &[]).unwrap_err();
        assert!(rejected.render().contains("a node"), "{steps:?}: {}", rejected.render());
    }
}
