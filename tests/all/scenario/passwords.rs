//! Tests that passwords take effect, and reach nothing that is shared.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sim_runner::LiveSession;

use crate::support::project::{Finished, Project};

const CONF: &str = "requirepass hunter2\nprimaryauth \"hunter2\"\n";
const CLUSTER: &str = "redis-conf = 'redis.conf'\ncluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']";
const SCENARIO: &str = r#"redis-conf = "redis.conf"
cluster = { masters = 3, replicas-per-master = 1, formed = true }
workload = [{ name = "shop", started = true }]
script.steps = """
expect on 7000 ping contains NOAUTH
export REDISCLI_AUTH=hunter2
expect on 7000 ping = PONG
redis-cli -p 7000 -a hunter2 config get requirepass
redis-cli -p 7003 -a hunter2 config set masterauth hunter2
cat 7000/redis.conf
wait 200ms
expect on 7003 info replication contains master_link_status:up
expect workload shop acknowledged > 5
"""
"#;

#[test]
fn clients_replicas_and_workloads_need_the_imported_password() {
    let project = Project::with(&[("a.toml", SCENARIO), ("redis.conf", CONF)]);
    project.sim("run a.toml").assert(0, &[]).assert_lacks("not modelled");

    project.write("redis.conf", "requirepass hunter2\nmasterauth hunter3\n");
    let finished = project.sim("check a.toml");
    finished.assert(0, &["cannot authenticate with its master", "redis.conf:2:1"]);
    finished.assert_lacks("hunter");
}

/// Passwords that are also a key, a table of the scenario, a role and a node.
const AWKWARD_PASSWORDS: [&str; 3] = ["test", "master", "7001"];
const RANDOM_PASSWORD: &str = "Zq7rTx91kLm";

/// Imports its password, and shows it in every way without spelling it out.
const IMPORTING: &str = r#"redis-conf = "redis.conf"
cluster = { masters = 3, replicas-per-master = 1, formed = true }
workload = [{ name = "shop", started = true, rate = 20 }]
script.auto-wait = true
script.steps = """
export REDISCLI_AUTH=hidden-1
set test 1
on 7000 config get requirepass
redis-cli -p 7003 config get *auth
on 7000 acl getuser default
on 7000 acl list
on 7000 config rewrite
cat 7000/redis.conf
let m = master of key test
kill {m}
expect 7004 is master
"""

[test]
stable = true
"#;

/// Has `PASSWORD` in every place where a scenario can have one.
const SPELLING: &str = r#"# The password is PASSWORD.
cluster = { masters = 3, replicas-per-master = 1, formed = true }
config = { cluster-node-timeout = 1000, requirepass = "PASSWORD" }
node = [{ port = 7006, config = { masterauth = "PASSWORD" } }]
workload = [{ name = "shop", started = true, rate = 20 }]
script.auto-wait = true
script.steps = """
export REDISCLI_AUTH=PASSWORD
set test 1
expect on 7000 auth PASSWORD = OK
expect on 7000 config get requirepass contains PASSWORD
redis-cli -p 7004 -a PASSWORD config set masterauth PASSWORD
redis-cli -u redis://default:PASSWORD@127.0.0.1:7002 ping
on 7000 hello 2 auth default PASSWORD
let m = master of key test
kill {m}
expect 7004 is master
"""
"#;

/// Passes `PASSWORD` in options that redis-cli rejects, and whose errors quote it.
const MISTYPING: &str = r#"cluster = { masters = 3, replicas-per-master = 1, formed = true }
config = { cluster-node-timeout = 1000, requirepass = "PASSWORD", masterauth = "PASSWORD" }
script.steps = """
export REDISCLI_AUTH=PASSWORD
redis-cli -p 7002 cluster nodes -a PASSWORD
redis-cli -p 7002 -aPASSWORD cluster nodes
redis-cli -p 7002 --pass=PASSWORD cluster nodes
redis-cli -p 7002 —pass=PASSWORD cluster nodes
redis-cli -p 7002 --password PASSWORD cluster nodes
redis-cli -p 7002 aut PASSWORD
redis-cli -p 7002 config set requirepas PASSWORD
kill 7000
wait until 7003 is master
"""
"#;

const LISTING: &str = include_str!("../../data/whatif/three-hosts.txt");

/// The commands of a session that may surround a listing.
const SESSION: &str = "$ export REDISCLI_AUTH=PASSWORD
$ redis-cli -h 10.0.0.1 cluster nodes
LISTING
$ redis-cli -h 10.0.0.2
10.0.0.2:6379> auth PASSWORD
OK
10.0.0.2:6379> config set masterauth PASSWORD
OK
";

/// The output of two pods, whose lines a report quotes.
const LOGS: &str = "$ kubectl logs redis-0
+ redis-server --requirepass PASSWORD
1:C 04 May 2026 03:12:01.000 * oO0OoO0OoO0Oo Redis is starting oO0OoO0OoO0Oo
1:M 04 May 2026 03:12:01.100 * Ready to accept connections tcp
Error: cannot connect to redis://default:PASSWORD@10.0.0.1:6379
Error: the proxy has refused 'PASSWORD'
$ kubectl logs redis-1
*** FATAL CONFIG FILE ERROR (Redis 7.4.7) ***
Reading the configuration file, at line 3
>>> 'requirepass PASSWORD yes'
wrong number of arguments
";

const TRANSCRIPT_COMMANDS: [&str; 4] =
    ["run a.toml", "run a.toml --format json", "check a.toml", "test a.toml --update"];
const REPORT_COMMANDS: [&str; 7] = [
    "page a.toml -o a.html",
    "timeline a.toml",
    "timeline a.toml --format json",
    "why a.toml",
    "graph a.toml",
    "watch a.toml --at 1s",
    "sweep a.toml --seeds 1..2 --format json",
];
const CAMPAIGN_COMMANDS: [&str; 4] = [
    "fuzz a.toml --seeds 2..2 --out one --junit one.xml",
    "fuzz a.toml --show 3",
    "fuzz merge one --out all --format json",
    "fuzz report all",
];

/// Runs commands with a password in their input. Returns what they print and write, by name.
fn outputs(
    scenario: &str,
    commands: &[&str],
    options: &str,
    password: &str,
) -> BTreeMap<String, String> {
    let conf = "cluster-node-timeout 1000\nrequirepass PASSWORD\nmasterauth PASSWORD\n";
    let project = Project::with(&[
        ("a.toml", &scenario.replace("PASSWORD", password)),
        ("redis.conf", &conf.replace("PASSWORD", password)),
    ]);

    let mut outputs = BTreeMap::new();
    for command in commands {
        let options = if command.contains("a.toml") { options } else { "" };
        let Finished { code, stdout, stderr } =
            project.sim(&format!("{command} {options}").replace("PASSWORD", password));
        assert!(matches!(code, Some(0 | 1)), "`{command}` with {password}: {stderr}");
        assert!(!stderr.contains(RANDOM_PASSWORD), "`{command}`: {stderr}");

        // The progress of a search depends on the machine.
        let stderr = if command.starts_with("fuzz") { "" } else { &stderr };
        outputs.insert((*command).to_owned(), format!("{code:?}\n{stdout}\n{stderr}"));
    }

    outputs.extend(project.files("."));
    outputs.retain(|name, _| name != "./a.toml" && name != "./redis.conf");
    outputs
}

/// Removes the lines with a measurement of the machine.
fn without_timings(text: &str) -> String {
    let is_timing = |line: &&str| [" time=\"", "finished in"].iter().any(|it| line.contains(it));
    Vec::from_iter(text.lines().filter(|line| !is_timing(line))).join("\n")
}

#[track_caller]
fn assert_independent_of_password(scenario: &str, commands: &[&str], options: &str) {
    let expected = outputs(scenario, commands, options, RANDOM_PASSWORD);
    for (name, text) in &expected {
        assert!(!text.contains(RANDOM_PASSWORD), "{name} has the password");
    }
    assert!(expected.values().any(|text| text.contains("hidden-1")));

    for password in AWKWARD_PASSWORDS {
        let actual = outputs(scenario, commands, options, password);
        assert!(actual.keys().eq(expected.keys()), "{password}: {:?}", actual.keys());
        for (name, text) in &actual {
            assert_eq!(
                without_timings(text),
                without_timings(&expected[name]),
                "{name}, {password}"
            );
        }
    }
}

#[test]
fn an_imported_password_changes_no_output() {
    assert_independent_of_password(
        IMPORTING,
        &[&TRANSCRIPT_COMMANDS[..], &REPORT_COMMANDS].concat(),
        "",
    );
}

#[test]
fn a_password_in_the_scenario_or_an_option_changes_no_report() {
    assert_independent_of_password(SPELLING, &REPORT_COMMANDS, "--set config.masterauth=PASSWORD");
}

#[test]
fn a_password_in_a_mistyped_option_changes_no_report() {
    assert_independent_of_password(MISTYPING, &REPORT_COMMANDS[..4], "");
}

#[test]
fn a_password_in_a_log_changes_no_report() {
    let commands = [
        "diagnose a.txt",
        "diagnose a.txt --format json",
        "whatif a.txt kill 10.0.0.2:6380 --runs 1",
        "new b.toml --from a.txt",
    ];
    let printed = |password| {
        let capture = format!("$ redis-cli cluster nodes\n{LISTING}{LOGS}");
        let project = Project::with(&[("a.txt", &capture.replace("PASSWORD", password))]);
        let finished = commands.map(|command| project.sim(command));
        finished.map(|it| format!("{:?}\n{}{}", it.code, it.stdout, it.stderr)).concat()
    };

    let expected = printed(RANDOM_PASSWORD);
    assert!(!expected.contains(RANDOM_PASSWORD), "{expected}");
    for quoted in ["+ redis-server --requirepass …", "default:…@10.0.0.1:6379", "has refused '…'"]
    {
        assert!(expected.contains(quoted), "{expected}");
    }
    for password in AWKWARD_PASSWORDS {
        assert_eq!(printed(password), expected, "{password}");
    }
}

#[test]
#[ignore = "slow"]
fn a_password_in_a_pasted_session_changes_no_campaign() {
    let session = SESSION.replace("LISTING", LISTING.trim_end());
    let scenario = format!("config.cluster-node-timeout = 1000\ncluster.nodes = '''\n{session}'''");
    let written = |password| {
        let outputs = outputs(&scenario, &CAMPAIGN_COMMANDS, "", password);
        BTreeMap::from_iter(outputs.into_iter().map(|(name, text)| (name, without_timings(&text))))
    };

    let expected = written(RANDOM_PASSWORD);
    assert!(expected["./one/input.toml"].contains("10.0.0.2:6380"));
    assert!(expected.values().all(|text| !text.contains(RANDOM_PASSWORD)));
    assert!(written("test") == expected);
}

#[test]
fn an_edited_password_changes_no_page() {
    let steps = "configure 7003 requirepass PASSWORD\nrestart 7003\ncat 7003/redis.conf";
    let page = |password| outputs(steps, &["page a.toml --output a.html"], "", password);
    assert!(page(RANDOM_PASSWORD) == page("hunter2"));
}

#[test]
#[ignore = "slow"]
fn an_imported_password_changes_no_campaign() {
    assert_independent_of_password(IMPORTING, &CAMPAIGN_COMMANDS, "");
}

#[test]
#[ignore = "slow"]
fn a_password_in_the_scenario_or_an_option_changes_no_campaign() {
    assert_independent_of_password(
        SPELLING,
        &CAMPAIGN_COMMANDS,
        "--set config.masterauth=PASSWORD",
    );
}

#[test]
fn a_transcript_only_has_the_passwords_that_the_scenario_spells_out() {
    let conf = "requirepass hunter2\nmasterauth hunter3\n";
    let scenario = r#"redis-conf = "redis.conf"
cluster = { masters = 3, formed = true }
script.steps = ["redis-cli -p 7000 -a hunter2 config get *"]
"#;
    let project = Project::with(&[("a.toml", scenario), ("redis.conf", conf)]);
    project.sim("run a.toml").assert(0, &["\"hunter2\"", "\"hidden-2\""]).assert_lacks("hunter3");
}

#[test]
fn a_junit_report_does_not_quote_a_scenario_with_a_password() {
    let failing =
        "[script]\nsteps = ['expect on 7000 COMMAND hunter2 = PONG']\n[cluster]\nmasters = 3";
    for (command, is_password) in [("auth", true), ("echo", false)] {
        let project = Project::with(&[("a.toml", &failing.replace("COMMAND", command))]);
        project.sim("test a.toml --junit a.xml").assert(1, &["hunter2"]);
        let report = project.read("a.xml");
        assert!(report.contains("<failure"), "{report}");
        assert_eq!(report.contains("hunter2"), !is_password, "{report}");
    }
}

#[test]
fn the_text_of_a_link_has_stand_ins_and_the_same_result() {
    let text = SCENARIO.replace("\"redis.conf\"", &json!(CONF).to_string());
    let request = json!({ "ask": "share", "text": text }).to_string();
    let reply = redis_cluster_sim::internal::handle_request(request.as_bytes());
    let reply: Value = serde_json::from_slice(&reply).unwrap();

    let shared = reply["text"].as_str().unwrap();
    assert_eq!(shared, text.replace("hunter2", "hidden-1"));
    Project::with(&[("a.toml", shared)]).sim("run a.toml").assert(0, &["requirepass"]);
}

#[test]
fn a_program_can_send_an_imported_password() {
    let files = |_: &str| Ok(CONF.into());
    let plan = redis_cluster_sim::load_with("a.toml", CLUSTER.as_bytes(), &[], &files).unwrap();
    let mut cluster = redis_cluster_sim::Cluster::from_plan(&plan).unwrap();

    assert_eq!(cluster.redis_cli("-p 7000 --no-auth-warning -a hunter2 ping").unwrap(), "PONG\n");
    assert!(cluster.redis_cli("-p 7000 auth hunter3").unwrap().contains("WRONGPASS"));
    assert!(cluster.step("on 7000 auth hunter2").unwrap().contains("OK"));
}

#[test]
fn the_password_of_an_outside_file_is_not_printed() {
    let scenario = "redis-conf = '../etc/redis.conf'\ncluster = { masters = 3, formed = true }\n\
                    config.requirepass = ''\nscript.steps = ['on 7000 config get masterauth']";
    let project = Project::with(&[("work/a.toml", scenario), ("etc/redis.conf", CONF)]);
    project.sim("run work/a.toml").assert(0, &["hidden-1"]).assert_lacks("hunter2");
}

#[test]
fn a_served_cluster_has_the_real_password_but_its_recording_does_not() {
    let project = Project::with(&[("redis.conf", CONF)]);
    let file = sim_scenario::parse("a.toml", CLUSTER.as_bytes(), &[]).unwrap();
    let files: sim_scenario::Files<'_> = &|_| Ok(CONF.into());
    let load = |text: &str| sim_scenario::load_for_real_clients("a.toml", text.as_bytes(), &files);
    let mut session = LiveSession::begin(&file, &load).unwrap();
    assert_eq!(session.plan().nodes[0].config.get("requirepass").as_deref(), Some("hunter2"));

    for step in ["export REDISCLI_AUTH=hunter2", "set foo hunter", "expect get foo = hunter"] {
        session.step(step).unwrap();
    }
    let recording = session.scenario().unwrap();
    assert!(!recording.contains("hunter2"), "{recording}");
    project.write("session.toml", &recording);
    project.sim("run session.toml").assert(0, &["set foo hunter\nOK"]);
}
