//! Tests for scenarios that could be misread: each has the expected meaning or gets a warning.

use sim_runner::Ending;
use sim_scenario::GroupKind;
use sim_scenario::diagnostic::render_warning;
use sim_scenario::plan::Plan;

use crate::common;
use crate::support::size::sample;

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
    config.cluster-node-timeout = 1000\n";

fn text(steps: &[&str]) -> String {
    format!("{CLUSTER}script.steps = {}\n", serde_json::to_string_pretty(steps).unwrap())
}

fn plan_with(overrides: &[&str], steps: &[&str]) -> Plan {
    let overrides: Vec<String> = overrides.iter().map(|&pair| pair.to_owned()).collect();
    sim_scenario::load("a.toml", text(steps).as_bytes(), &overrides).unwrap()
}

fn plan(steps: &[&str]) -> Plan {
    plan_with(&[], steps)
}

/// Asserts that the plan has one warning, which underlines `marked` and recommends `fix`.
#[track_caller]
fn assert_warns(plan: &Plan, marked: &str, fix: &str) {
    let warnings = [plan.warnings(), plan.model_warnings()].concat();
    let [warning] = &warnings[..] else { panic!("{}{warnings:#?}", plan.source.file().text) };
    let rendered = render_warning(&plan.source, warning);
    assert!(anstream::adapter::strip_str(&rendered).to_string().starts_with("warning: "));
    assert_eq!(plan.source.text(&warning.span), marked, "{rendered}");
    assert!(warning.hint.as_ref().unwrap().contains(fix), "{rendered}");
}

#[test]
fn a_step_among_the_arguments_of_a_command_gets_a_warning() {
    for command in sample(
        1,
        [
            "set foo bar",
            "on 7003 cluster failover",
            "info replication",
            "redis-cli -p 7000 ping",
            "send rpush l a",
            "listen on 7000 subscribe news",
            "> rpush l a",
            "127.0.0.1:7000> ping",
            "cd 7000",
            "note it's time",
        ],
    ) {
        for (separator, marked) in [
            (", ", ","),
            (",", ","),
            (";", ";"),
            (" then ", "then"),
            (" and ", "and"),
            (", and then ", ","),
        ] {
            let line = format!("{command}{separator}segfault 7002, wait 5s, restart");
            assert_warns(&plan(&["redis-cli -p 7000", &line]), marked, "write `segfault 7002`");
        }
    }
}

#[test]
fn words_that_are_sent_as_data_get_a_warning() {
    for (step, marked, fix) in [
        ("send rpush l a; restart", ";", "write `restart`"),
        ("on 7000 shutdown and then restart", "and", "write `restart`"),
        ("set a 1, get a", ",", "write `get a`"),
        ("set a 1 and kill {m}", "and", "write `kill {m}`"),
        ("info replication, kill 7002", ",", "write `kill 7002`"),
        ("kubectl rollout status sts/redis && kill 7002", "&&", "write `kill 7002`"),
        ("repeat 3 times: incr a then wait 1s", "then", "write `wait 1s`"),
        ("get foo = bar", "=", "`expect COMMAND = bar`"),
        ("7003 role = master", "=", "`expect COMMAND = master`"),
        ("cluster info contains ok", "contains", "`expect COMMAND contains ok`"),
        ("rpush l a via 7001", "via", "`send via 7001 COMMAND`"),
        ("on 7003 cluster failover after 5s", "after", "`wait 5s` before"),
        ("failover 7003 for 5s", "for", "`wait 5s` after"),
        ("send rpush l a # first", "#", "separate step"),
        ("on 7000 cluster forget {m}", "{m}", "`{m.id}`"),
        ("on 7000 cluster setslot 0 node 7001", "7001", "`{7001.id}`"),
        ("repeat 100 times: set k{n} v{n}", "{n}", "`{round}`"),
        ("repeat 100 times: expect get k{n} = v{n}", "{n}", "`{round}`"),
        ("repeat 100 times: set k{i} v", "{i}", "`{round}`"),
        ("send 100 times set k{i} v", "{i}", "`{n}`"),
        ("expect get k{n} = v", "{n}", "100 times"),
        ("expect 7000 loading = 0", "loading", "`info loading`"),
    ] {
        assert_warns(&plan(&["let m = any master", step]), marked, fix);
    }
}

#[test]
fn a_surprising_rewrite_gets_a_warning() {
    for (step, fix) in [
        ("partition 7003 from 7000", "`cut 7003 <-> 7000`"),
        ("expect 7003 is not master within 5s", "`expect 7003 is not master for 5s`"),
        ("assert no node sees 7002 fail within 5s", "`expect no node sees 7002 fail for 5s`"),
        ("expect not 7003 stays replica for 5s", "`wait until not"),
        ("kubectl rollout status sts/redis --timeout=1s", "`wait for pods`"),
        ("info replication of 7001", "`on 7001`"),
    ] {
        assert_warns(&plan(&[step]), step, fix);
    }
}

#[test]
fn deliberate_steps_get_no_warning() {
    let plan = plan(&[
        "set foo 'bar, kill 7002'",
        "set foo “bar, kill 7002”",
        r"rpush l a\, kill 7002",
        "set csv start,stop,ping",
        "rpush l a, b, c",
        "sadd words start and stop",
        "bitop and {t}d {t}a",
        "set foo bar # first, kill 7002",
        "# first, kill 7002",
        "note nodes gossip, get votes and stop",
        "redis-cli -p 7000 -x set k",
        "> first, kill 7002",
        "xtrim s maxlen = 5",
        "set matches 5",
        "rpush l '=' a",
        "cluster nodes | grep -c myself,master",
        "repeat 2 times: set k{round}{{n}} v",
        "repeat 2 times: send 2 times set k{n} v",
        "set {i}a 1",
        "on 7000 and 7001 ping",
        "on 7000, 7001 ping",
        "ping on 7000, 7001",
        "7000, 7001 cluster info",
        "send on 7000, 7001 config set appendonly no",
        "expect on 7000 and 7001 dbsize same",
        "expect 7000, 7001 info connected_slaves = 1",
        "on all cluster forget 7005",
        "expect 7003 is no longer a replica within 5s",
        "wait until 7003 is not master within 5s",
        "partition 7000 7001 7002 from 7003 7004 7005",
    ]);
    assert_eq!(plan.warnings(), []);
}

#[test]
fn rewrites_have_the_expected_meaning() {
    for (written, canonical) in [
        ("isolate 7003 from 7000 for 2 seconds", "cut 7003 <-> 7000 for 2seconds"),
        ("isolate 7000 7001 7002 from 7003 7004 7005", "partition 7000 7001 7002 | 7003 7004 7005"),
        ("send rpush l a on all", "send on all rpush l a"),
        ("wait until pods are ready", "wait for pods"),
        ("kubectl -n redis rollout status sts/redis", "wait for pods"),
        ("cluster forget 7005 on 7000 7001", "on 7000 7001 cluster forget {7005.id}"),
    ] {
        assert_eq!(plan(&[written]).steps[0].text, canonical);
    }
    common::run(&plan(&["isolate 7003 from 7000", "expect cluster is ok for 5s"]));
}

#[test]
fn a_command_that_is_certain_to_fail_gets_a_warning_unless_the_script_checks_it() {
    let passwords = ["config.requirepass=a", "config.masterauth=a"];
    for step in ["set foo hello", "redis-cli -p 7000 dbsize"] {
        assert_warns(&plan_with(&passwords, &[step]), step, "export REDISCLI_AUTH");
    }
    let deliberate = [
        "get foo",
        "expect output contains NOAUTH",
        "expect on 7000 dbsize contains NOAUTH",
        "redis-cli -a a -p 7000 dbsize",
        "redis-cli -p 7000",
        "> AUTH a",
        "> dbsize",
    ];
    assert_eq!(plan_with(&passwords, &deliberate).warnings(), []);

    assert_warns(&plan(&["repeat 3 times: cluster shards"]), "cluster shards", "`version`");
    assert_eq!(plan(&["cluster shards", "expect output contains ERR"]).warnings(), []);
    assert_eq!(plan(&["upgrade 7000 to 7.2, restart", "cluster shards"]).warnings(), []);
}

#[test]
fn a_replica_that_cannot_authenticate_does_not_start_synced() {
    let steps = ["kill 7000", "wait 5s", "expect 7003 is replica"];
    for (settings, marked) in [
        (&["config.requirepass=a"][..], "requirepass"),
        (&["config.requirepass=a", "config.masterauth=b"], "masterauth"),
        (&["node.7003.config.masterauth=b"], "masterauth"),
        (&["config.requirepass=a", "config.masterauth=a", "config.masteruser=u"], "masteruser"),
    ] {
        let settled = plan_with(settings, &steps);
        assert_warns(&settled, marked, "`start = \"cold\"`");
        common::run(&settled);

        let cold = plan_with(&[settings, &["cluster.start=cold"]].concat(), &steps);
        assert_eq!(cold.warnings(), []);
        assert!(cold.notes[0].starts_with("7003 cannot authenticate with its master 7000"));
    }

    let matching = plan_with(&["config.requirepass=a", "config.masterauth=a"], &steps);
    assert_eq!(matching.warnings(), []);
    assert_eq!(common::try_run(&matching).1.ending, Ending::Unexpected);
}

#[test]
fn an_ignored_directive_is_only_a_warning_on_the_model() {
    let step = "on all config set tcp-keepalive 1";
    let plan = plan(&[&format!("repeat 2 times: {step}")]);
    assert_warns(&plan, step, "--server");
    assert_eq!(plan.warnings(), []);
}

#[test]
fn a_scenario_can_deny_warnings() {
    assert!(!plan(&["ping"]).denies_warnings());
    assert!(plan_with(&["test.deny-warnings=true"], &["ping"]).denies_warnings());
}

#[test]
fn a_command_runs_on_each_of_its_nodes() {
    for (step, ports) in [
        ("on all ping", "7000 7001 7002 7003 7005"),
        ("ping on all | grep PONG", "7000 7001 7002 7003 7005"),
        ("on 7002 7000 ping", "7002 7000"),
        ("after 1ms ping on 7001,7004", "7001 7004"),
    ] {
        let plan = plan(&["kill 7004", step, "wait 50ms"]);
        let (transcript, _) = common::run(&plan);
        let found: Vec<&str> =
            transcript.split("redis-cli -p ").skip(1).map(|rest| &rest[..4]).collect();
        assert_eq!(found.join(" "), ports, "{transcript}");
        plan.steps[1].step.lines(&plan.roster).unwrap();
    }
    common::run(&plan(&[
        "on 7000 7003 info replication",
        "expect output contains role:master",
        "expect output contains role:slave",
    ]));
    common::run(&plan(&["kill all", "on all ping", "expect output contains 'Connection refused'"]));
}

#[test]
fn an_override_configures_a_member_of_the_cluster() {
    let settings = [
        "cluster.zones=['a','b']",
        "node.7001.zone=c",
        "node.7001.clock-offset=5ms",
        "node.7004.version=7.2",
    ];
    let plan = plan_with(&settings, &["ping"]);
    let node = plan.roster.find("7001").unwrap();
    assert_eq!(plan.roster.len(), 6);
    assert_eq!(plan.roster.group(GroupKind::Zone, "c"), [node]);
    assert!(!plan.roster.group(GroupKind::Zone, "b").contains(&node));
    assert_eq!(plan.nodes[node.index()].clock_offset, 5_000);
    assert_eq!(plan.servers(), "Redis 6.2.3 and Redis 7.2.11");

    for (pair, message) in [
        ("node.7009.zone=a", "`[cluster]` has no node 127.0.0.1:7009"),
        ("node.x.zone=a", "unknown node `x`"),
    ] {
        let rejected = sim_scenario::load("a.toml", text(&["ping"]).as_bytes(), &[pair.to_owned()]);
        assert_eq!(rejected.unwrap_err().diagnostics[0].message, message);
    }
}

#[test]
#[ignore = "slow"]
fn shipped_scenarios_have_no_warnings() {
    let mut found = Vec::new();
    for folder in ["scenarios", "teaching", "examples", "web/tour/scenarios"] {
        for (path, mut text) in common::files_below(folder, "toml") {
            if !common::is_scenario(&text) {
                continue;
            }
            // A challenge is a scenario with one more table.
            if text.contains("[challenge]") {
                let mut table: toml::Table = text.parse().unwrap();
                table.remove("challenge");
                text = table.to_string();
            }
            let files = |name: &str| {
                std::fs::read(path.with_file_name(name)).map_err(|error| error.to_string())
            };
            let name = path.display().to_string();
            let plan = sim_scenario::load_with(&name, text.as_bytes(), &[], &files).unwrap();
            for warning in [plan.warnings(), plan.model_warnings()].concat() {
                found.push(render_warning(&plan.source, &warning));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn serving_a_slot_only_means_owning_it() {
    let plan = plan(&["expect 7000 serves slot 5 and 7003 is replica"]);
    assert_warns(&plan, "7000 serves slot 5", "cluster is healthy");
}

#[test]
fn only_the_listed_unmodelled_directive_loses_its_warning() {
    for (listed, count) in [("tcp-keepalive", 0), ("maxmemory", 1)] {
        let key = format!("test.unmodelled=['{listed}']");
        let plan = plan_with(&["config.tcp-keepalive=60", &key], &["ping"]);
        assert_eq!(plan.model_warnings().len(), count);
    }
}

#[test]
fn a_master_cannot_be_promoted() {
    let step = "wait until 7000 is promoted";
    assert_warns(&plan(&["kill 7002", step]), step, "name its replica");
    assert_eq!(plan(&["kill 7002", "wait until 7005 is promoted"]).warnings(), []);
    assert_eq!(plan(&["wait until 7000 is replica", step]).warnings(), []);
}
