//! Tests of expectations on replies, writes and pub/sub listeners, and of their failure messages.

use std::ops::ControlFlow;

use sim_core::{Span, Time};
use sim_runner::{Ending, Record, RecordEvent, Sink, Summary};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

use crate::common;
use crate::support::size::{extended, sample};

/// Runs `steps` on two masters with one replica each. Node 7001 owns the key `key`.
fn run(steps: &[&str]) -> (String, Summary) {
    let steps: Vec<String> = steps.iter().map(|step| format!("'''{step}''',\n")).collect();
    let text = format!(
        "[cluster]\nmasters = 2\nreplicas-per-master = 1\nformed = true\n\
         [script]\nsteps = [\n{}]\n",
        steps.concat()
    );
    let plan = sim_scenario::load("inline", text.as_bytes(), &[])
        .unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    common::try_run(&plan)
}

#[track_caller]
fn assert_passes(steps: &[&str]) -> String {
    let (text, summary) = run(steps);
    assert_eq!(summary.failure, None);
    assert_eq!(summary.ending, Ending::Done);
    text
}

#[track_caller]
fn assert_fails(steps: &[&str], ending: Ending, label: &str) {
    let (_, summary) = run(steps);
    assert_eq!(summary.ending, ending);
    let failure = summary.failure.expect("the run should report a failure");
    assert!(failure.label.contains(label), "{}", failure.label);
}

/// A sink that counts progress callbacks.
struct Ticker(u32);

impl Sink for Ticker {
    fn record(&mut self, _: &Record) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn progress(&mut self, _: Time) {
        self.0 += 1;
    }
}

#[test]
fn idle_year_is_skipped_in_few_steps() {
    let text = "limit = \"8784h\"\n[cluster]\nmasters = 3\nformed = true\n\
                [script]\nsteps = [\"kill all\", \"wait 8783h\"]\n";
    let plan = sim_scenario::load("inline", text.as_bytes(), &[]).unwrap();
    let mut ticker = Ticker(0);
    let finished = sim_runner::run(&plan, &sim_runner::Options::default(), &mut ticker);
    assert_eq!(finished.summary.ending, Ending::Done);
    assert!(finished.world.now() >= Time::ZERO + Span::secs(8_783 * 3_600));
    assert!(ticker.0 < 100, "{}", ticker.0);
}

#[test]
#[ignore = "slow"]
fn reply_expectations_pass_and_fail() {
    assert_passes(&[
        "send via 7000 set key Hello",
        "expect on 7001 get key = Hello",
        "expect on 7000 get key contains MOVED",
        "expect on 7000 get key matches 'MOVED [0-9]* 127.0.0.1:7001'",
        "expect not on 7001 get key = hello",
        "expect on 7001 get key contains l = 2 times",
        "wait until on 7000 7001 role contains 127.0.0.1 = 1 times within 5s",
        "expect on 7001 get key contains x < 1 times",
        "expect not on 7001 get key contains l > 2 times",
        "expect on 7001 dbsize >= 1",
        "expect all info cluster_enabled = 1",
        "wait until on 7001 7003 debug digest same within 5s",
        "expect on all cluster myid different",
        "send 50 times via 7000 set {n} {n}{n}",
        "expect 50 times via 7001 get {n} = {n}{n}",
    ]);
    let unmet = Ending::Unexpected;
    assert_fails(&["send on 7000 set key x"], unmet, "7000: MOVED 12539 127.0.0.1:7001");
    assert_fails(&["expect on 7000 dbsize = 1"], unmet, "7000: 0");
    assert_fails(&["expect on 7000 dbsize > 0"], unmet, "7000: 0");
    assert_fails(&["expect on 7000 ping contains pong"], unmet, "7000: PONG");
    assert_fails(&["expect on 7000 ping contains P = 2 times"], unmet, "7000: PONG");
    assert_fails(&["expect on all cluster myid same"], unmet, "; 7001: ");
    assert_fails(&["expect on all ping different"], unmet, "7000: PONG; 7001: PONG");
    for negation in ["", "not "] {
        let misspelt = format!("expect {negation}7000 info rolle = master");
        let label = "INFO has no field `rolle`; did you mean `role`?";
        assert_fails(&[&misspelt], unmet, label);
        let misspelt = format!("wait until {negation}7000 info rolle = master within 1s");
        assert_fails(&[&misspelt], Ending::InVain, label);
    }
    assert_fails(&["expect not on 7000 ping = PONG"], unmet, "found: 7000: PONG");
    assert_fails(&["kill 7000", "expect on 7000 ping = PONG"], unmet, "7000: connection refused");
    assert_fails(
        &["kill 7000", "expect not on 7000 ping = PONG"],
        unmet,
        "7000: connection refused",
    );
    assert_fails(&["kill all", "expect not all info role = slave"], unmet, "no node is running");
    assert_fails(
        &["send 9 times via 7000 set {n} {n}", "expect 10 times via 7000 get {n} = {n}"],
        unmet,
        "7000: (nil)",
    );
}

#[test]
fn doubled_braces_are_literal_in_repeated_commands() {
    assert_passes(&[
        "send 2 times via 7000 set {{n}}{n} {n}",
        "expect via 7000 get {n}0 = 0",
        "expect via 7000 get {n}1 = 1",
        "expect 2 times via 7000 get {{n}}{n} = {n}",
        "expect not 1 times via 7000 get {{n}}1 = {{n}}",
        "send via 7000 set {n} once",
        "expect via 7000 get {{n}} = once",
        "expect not via 7000 get 0 = once",
        "send via 7000 set {{0..3}} range",
        "expect via 7000 get '{0..3}' = range",
    ]);
}

#[test]
fn let_in_a_comment_defines_no_variable() {
    assert_passes(&[
        "# Now let tag be whatever",
        "note let tag be",
        "send via 7000 set {tag}x let",
        "expect via 7000 get {tag}x = let",
        "at +10s let heir = any replica",
    ]);
}

#[test]
fn unmet_wait_times_out() {
    let timed_out = Ending::InVain;
    assert_fails(&["wait until 7000 info role = slave within 2s"], timed_out, "7000: master");
    assert_fails(
        &["pause 7000", "wait until on 7000 ping = PONG within 2s"],
        timed_out,
        "no reply: 7000 is paused",
    );
    assert_fails(
        &["listen on 7000 subscribe a", "wait until listeners heard hello within 2s"],
        timed_out,
        "7000: subscribe a 1",
    );
}

#[test]
fn paused_node_delivers_messages_on_resume() {
    let text = assert_passes(&[
        "listen on 7000 7001 subscribe news",
        "wait until listeners heard 'subscribe news 1' within 1s",
        "pause 7000",
        "send on 7001 publish news hello",
        "wait 100ms",
        "resume 7000",
        "wait until listeners heard 'message news hello' within 1s",
    ]);
    assert!(text.contains("resume 7000"));
}

#[test]
fn let_binds_nodes_at_run_time() {
    let text = assert_passes(&[
        "let owner = owner of slot 12539",
        "let heir = replica of {owner}",
        "let its-master = master of {heir}",
        "send via 7000 set {owner} {owner.id}",
        "redis-cli -c -p {its-master.port} get 7001",
        "kill {owner}",
        "wait until 7000 sees {owner} disconnected within 5s",
        "redis-cli -p 7000 cluster count-failure-reports {owner.id}",
    ]);
    assert!(text.contains("let heir = replica of 7001: 7003\n"), "{text}");
    assert!(text.contains("let its-master = master of 7003: 7001\n"), "{text}");
    assert!(text.contains("$ redis-cli -c -p 7001 get 7001\n\""), "{text}");
    assert!(!text.contains('{'), "{text}");
    let impossible = Ending::Impossible;
    assert_fails(
        &["kill 7002 7003", "let any = any replica"],
        impossible,
        "only running nodes are considered",
    );
    assert_fails(
        &["let a = replica of 7000", "let b = master of {a}", "kill {b}", "kill {b}"],
        impossible,
        "",
    );
}

#[test]
fn backup_fetches_an_rdb_from_each_master_cli_16() {
    let printed = assert_passes(&[
        "wait until 7002 7003 info master_link_status = up within 10s",
        "send on 7000 set foo2 Hello",
        "redis-cli --cluster backup 127.0.0.1:7001 /var/tmp",
        "expect output contains '[OK] Backup created into: /var/tmp'",
        "expect 7000 7001 info connected_slaves = 1",
    ]);
    let line = |bytes: u32, port: u16| {
        format!(
            "SYNC sent to master, writing {bytes} bytes to '/var/tmp/redis-node-127.0.0.1-{port}-"
        )
    };
    // Redis 6.2.14 wrote one byte more for the same keys, because its version string is longer.
    for (bytes, port) in [(192, 7000), (175, 7001)] {
        assert!(printed.contains(&line(bytes, port)), "{printed}");
    }
}

#[test]
fn a_backup_into_a_directory_that_does_not_exist_fails_at_the_first_file_cli_16() {
    let printed = assert_passes(&[
        "redis-cli --cluster backup 127.0.0.1:7001 /nonexistent/dir",
        "expect output contains 'No such file or directory'",
    ]);
    let error = "Error opening '/nonexistent/dir/redis-node-127.0.0.1-7001-";
    assert_eq!(printed.matches(error).count(), 1, "{printed}");
    assert_eq!(printed.matches("Saving RDB").count(), 1, "{printed}");
    assert!(!printed.contains("Backup created"), "{printed}");
}

#[test]
fn connections_over_maxclients_are_rejected_1_2() {
    let printed = assert_passes(&[
        "wait until 7002 7003 info master_link_status = up within 10s",
        "send on 7000 config set maxclients 7",
        "redis-cli -p 7000 ping",
        "expect output contains '(error) ERR max number of clients + cluster connections reached'",
        "redis-cli --cluster check 127.0.0.1:7000",
        "expect output contains '[ERR] Node 127.0.0.1:7000 ERR max number of clients + cluster'",
        "expect 7001 info rejected_connections = 0",
        "expect 7001 info connected_clients = 1",
    ]);
    assert_eq!(printed.matches("max number of clients").count(), 2, "{printed}");
}

#[test]
fn redis_conf_reflects_config_rewrite_1_2() {
    assert_passes(&[
        "cat 7000/redis.conf",
        "expect output contains 'port 7000'",
        "send on 7000 config set cluster-node-timeout 2000",
        "send on 7000 config rewrite",
        "send on 7000 config set cluster-node-timeout 3000",
        "cat 7000/redis.conf",
        r#"expect output contains "port 7000\ncluster-enabled yes\n# Generated by CONFIG REWRITE\ncluster-node-timeout 2000\n""#,
        "stop 7000",
        "move 7000 to 127.0.0.1:7009",
        "cat 7000/redis.conf",
        r#"expect output contains "port 7009\ncluster-enabled yes\n# Generated by CONFIG REWRITE\n""#,
    ]);
}

#[test]
fn step_accepts_several_node_variables() {
    assert_passes(&[
        "let owner = owner of slot 12539",
        "let heir = replica of {owner}",
        "cut {owner} -> 7000 {heir}",
        "wait 1s",
        "heal",
        "partition {owner} {heir} | 7000 | rest",
        "wait 1s",
        "heal",
        "kill {owner} {heir} 7000",
    ]);
    // Validation cannot tell that two variables name the same node, so this is only detected at run
    // time.
    let names = ["let heir = replica of 7000", "let owner = master of {heir}"];
    let impossible = Ending::Impossible;
    assert_fails(&[names[0], names[1], "kill {owner} 7000"], impossible, "again here");
    assert_fails(
        &[names[0], names[1], "cut 7000 -> {owner}"],
        impossible,
        "no network path to itself",
    );
}

#[test]
fn numeric_variable_keeps_its_value() {
    let text = assert_passes(&[
        "let epoch = cluster_my_epoch of 7000",
        "expect 7000 cluster_my_epoch = {epoch}",
        "send on 7000 cluster bumpepoch",
        "expect 7000 cluster_my_epoch > {epoch}",
        "# It was {epoch}",
    ]);
    assert!(text.contains("It was 1\n"), "{text}");
    assert_fails(
        &["kill 7000", "let epoch = cluster_my_epoch of 7000"],
        Ending::Impossible,
        "7000 is not running",
    );
}

const WAIT: &str = "wait until ";

/// A sink that collects all records of a run, except for expectations and waits that finish
/// immediately.
#[derive(Default)]
struct RecordLog {
    records: Vec<String>,
    /// For each `wait until` step, whether its condition already held.
    at_once: Vec<bool>,
}

impl Sink for RecordLog {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Met(_) => {}
            RecordEvent::Step(text, elapsed) if text.starts_with(WAIT) => {
                self.at_once.push(elapsed.time == Span::ZERO);
                if elapsed.time > Span::ZERO {
                    self.records.push(format!("{:?} {text}", record.at));
                }
            }
            what => self.records.push(format!("{:?} {what:?}", record.at)),
        }
        ControlFlow::Continue(())
    }
}

fn record_run(plan: &Plan) -> RecordLog {
    let mut log = RecordLog::default();
    let summary = sim_runner::run(plan, &sim_runner::Options::default(), &mut log).summary;
    assert_eq!(summary.failure, None);
    log
}

/// Asserts that read-only checks do not affect the run. Reruns the scenario with all checks
/// removed, then the even ones, then the odd ones. Checks with side effects are never removed.
fn assert_checks_have_no_effect(name: &str) {
    let plan = common::load(name, &[]);
    let whole = record_run(&plan);
    for (every, rest) in [(1, 0), (2, 0), (2, 1)] {
        let (mut checks, mut waits) = (0, whole.at_once.iter());
        let mut fewer = common::load(name, &[]);
        fewer.steps.retain(|step| {
            let at_once = step.text.starts_with(WAIT) && waits.next() == Some(&true);
            let is_harmless = match &step.step {
                Step::Expect(_) | Step::ExpectMessage(_) | Step::ExpectWorkload(..) => true,
                Step::ExpectReply(query) => query.is_read_only(),
                Step::WaitUntil(..) | Step::WaitMessage(..) => at_once,
                _ => false,
            };
            let is_harmless = is_harmless && step.at.is_none();
            checks += usize::from(is_harmless);
            !is_harmless || checks % every != rest
        });
        let found = record_run(&fewer);
        let differs = whole.records.iter().zip(&found.records).find(|(one, other)| one != other);
        assert_eq!(differs, None, "{name} without {rest} of {every}");
        assert_eq!(whole.records.len(), found.records.len(), "{name}");
    }
}

/// Returns the bundled scenarios, except `antirez_partitions`, which simulates a whole day.
fn scenarios() -> Vec<String> {
    let mut names = Vec::new();
    for directory in ["scenarios", "scenarios/redis-suite"] {
        for entry in std::fs::read_dir(common::path(directory)).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            if name.ends_with(".toml") && name != "antirez_partitions.toml" {
                names.push(format!("{directory}/{name}"));
            }
        }
    }
    names.sort();
    names
}

#[test]
#[ignore = "slow"]
fn expectations_do_not_affect_the_run() {
    let cases = ["master_dies", "minority_with_clients", "old_disk", "gray_failure", "partition"];
    for name in sample(1, cases) {
        assert_checks_have_no_effect(&format!("scenarios/{name}.toml"));
    }
}

#[test]
#[ignore = "slow"]
fn expectations_do_not_affect_any_scenario() {
    for name in scenarios().iter().step_by(extended(12, 1)) {
        assert_checks_have_no_effect(name);
    }
}

/// The audit cannot see a node's keys while the node is loading its dataset, so those writes count
/// as unknown rather than lost.
#[test]
#[ignore = "slow"]
fn audit_during_loading_reports_no_lost_writes() {
    let text = r#"
        [config]
        appendonly = true
        appendfsync = "always"
        key-load-delay = 1000
        [cluster]
        masters = 3
        formed = true
        [[workload]]
        name = "shop"
        started = true
        [script]
        steps = [
          "send 4000 times via 7000 set key:{n} VALUE",
          "kill 7000",
          "restart 7000",
          "expect workload shop unknown > 0",
          "wait 10s",
          "expect workload shop unknown = 0",
          "expect workload shop lost = 0",
        ]
    "#;
    let text = text.replace("VALUE", &"x".repeat(2_000));
    let plan = sim_scenario::load("inline", text.as_bytes(), &[]).unwrap();
    record_run(&plan);

    // While the node loads, the writes are not lost, and not yet known to be kept.
    let early = text.replace("unknown > 0", "lost = 0");
    let (_, summary) =
        common::try_run(&sim_scenario::load("inline", early.as_bytes(), &[]).unwrap());
    assert_eq!(summary.failure.unwrap().message, "this expectation cannot be decided");
}
