//! Tests of fuzzing a user's own cluster and expectations.

use std::fs;
use std::path::Path;

use sim_core::{Seed, Span};
use sim_fuzz::report::replay;
use sim_fuzz::{BaseScenario, Campaign, FaultKind, Profile, Signature, trial};
use sim_scenario::{ScenarioFile, Source};

use crate::support::capture::draft_of;
use crate::support::process::sim_command;
use crate::support::size::sample;

/// Uneven shards on three hosts, with a dead replica and a master without slots.
const LISTING: &str = "\
1111111111111111111111111111111111111111 10.0.0.1:6379 master - 0 0 1 connected 0-100 200-5460
2222222222222222222222222222222222222222 10.0.0.2:6379 master - 0 0 2 connected 101-199 5461-10922
3333333333333333333333333333333333333333 10.0.0.3:6379 master - 0 0 3 connected 10923-16383
4444444444444444444444444444444444444444 10.0.0.2:6380 slave 1111111111111111111111111111111111111111 0 0 1 connected
5555555555555555555555555555555555555555 10.0.0.3:6380 slave 2222222222222222222222222222222222222222 0 0 2 connected
6666666666666666666666666666666666666666 10.0.0.1:6380 slave 2222222222222222222222222222222222222222 0 0 2 connected
7777777777777777777777777777777777777777 10.0.0.4:6380 slave,fail 3333333333333333333333333333333333333333 0 0 3 disconnected
8888888888888888888888888888888888888888 10.0.0.4:6379 master - 0 0 0 connected
";

const FORMED: &str = "[config]\ncluster-node-timeout = 1000\n\
                      [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n";

fn scenario(settings: &str, steps: &[&str]) -> String {
    format!("{settings}\n[script]\nsteps = {steps:#?}")
}

fn parse(text: &str) -> ScenarioFile {
    sim_scenario::parse("a.toml", text.as_bytes(), &[]).unwrap()
}

fn campaign(text: &str, profile: &str) -> Campaign {
    let profile = Profile::read("profile.toml", profile.as_bytes()).unwrap();
    Campaign { profile, base: Some(BaseScenario::of(parse(text)).unwrap()) }
}

fn listed() -> String {
    scenario(&format!("[cluster]\nversion = 'valkey-9.1'\nnodes = '''\n{LISTING}'''"), &["wait 1s"])
}

fn lines(file: &ScenarioFile) -> Vec<String> {
    let plan = trial::load(file).unwrap_or_else(|rejected| panic!("{rejected}"));
    plan.steps.iter().flat_map(|step| step.lines()).collect()
}

fn shards(base: &BaseScenario) -> Vec<Vec<u32>> {
    let shards = base.topology().shards.iter();
    shards.map(|shard| shard.nodes.iter().map(|node| node.0).collect()).collect()
}

#[test]
fn every_fault_kind_applies_to_a_listing() {
    let mut campaign = campaign(&listed(), "steps = 12\npermanent-cuts = 50");
    assert_eq!(shards(campaign.base.as_ref().unwrap()), [&[0, 3][..], &[1, 4, 5], &[2], &[6]]);
    for (kind, seed) in sample(4, FaultKind::all().zip(0..)) {
        for other in FaultKind::all() {
            campaign.profile.set_weight(other, u32::from(other == kind));
        }
        let lines = lines(&campaign.generate_case(Seed(seed)));
        assert!(lines.contains(&"stop workload writers".to_owned()), "{lines:?}");
    }
}

#[test]
fn hosts_and_zones_fail_together() {
    let zones = scenario(&format!("{FORMED}zones = ['a', 'b', 'c']"), &["wait 1s"]);
    for (text, nodes) in [(listed(), "10.0.0.1:6379 10.0.0.1:6380"), (zones, "7000 7005")] {
        let mut campaign = campaign(&text, "steps = 1\ndomain-faults = 100\nbridged-cuts = 0");
        for (kind, verb) in [
            (FaultKind::Power, "power-off"),
            (FaultKind::Kill, "kill"),
            (FaultKind::Isolate, "partition"),
        ] {
            for other in FaultKind::all() {
                campaign.profile.set_weight(other, u32::from(other == kind));
            }
            let step = format!("{verb} {nodes} ");
            assert!(
                (0..30).any(|it| replay::text(&campaign.generate_case(Seed(it))).contains(&step)),
                "{step}"
            );
        }
    }
}

#[test]
fn node_timeout_comes_from_the_resolved_settings() {
    let cluster = "[cluster]\nmasters = 3\nformed = true";
    let conf = format!("redis-conf = \"hz 10\\ncluster-node-timeout 60000\"\n{cluster}");
    let config = format!("[config]\ncluster-node-timeout = 60000\n{cluster}");
    let node = format!(
        "{cluster}\n[[node]]\nport = 7001\nmember = true\nconfig.cluster-node-timeout = 60000"
    );
    let steps = |text| lines(&campaign(&scenario(text, &["wait 1s"]), "").generate_case(Seed(3)));
    assert_eq!(steps(&conf), steps(&config));
    assert_eq!(steps(&node), steps(&config));
}

#[test]
fn cluster_may_be_created_by_the_script() {
    let nodes: String = (7000..7003).map(|port| format!("[[node]]\nport = {port}\n")).collect();
    let create = "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002";
    let setup = ["start all", create, "> yes", "wait until cluster ok within 10s"];
    let campaign = campaign(&scenario(&nodes, &setup), "defects = ['no-ranks']");
    assert_eq!(shards(campaign.base.as_ref().unwrap()), [[0], [1], [2]]);
    let lines = lines(&campaign.generate_case(Seed(0)));
    assert_eq!(lines[..4], setup);
    assert_eq!(lines[4], "start workload writers");
}

#[test]
fn setup_runs_before_the_faults_and_promises_after_them() {
    let steps = [
        "send via 7000 set a 1",
        "wait 1s",
        "redis-cli -c -p 7000 get a",
        "expect output contains 1",
        "at +5s expect cluster ok",
    ];
    let lines = lines(&campaign(&scenario(FORMED, &steps), "").generate_case(Seed(0)));
    assert_eq!(lines[..2], steps[..2]);
    assert!(lines[2].starts_with("after "), "{lines:?}");
    let end = ["wait 90s", steps[2], steps[3], "expect cluster ok", "expect invariants hold"];
    assert_eq!(lines[lines.len() - 5..], end);
}

#[test]
fn every_promise_is_evaluated() {
    let steps =
        ["kill 7000", "expect on 7001 dbsize = 1", "expect 7000 stopped", "expect 7000 running"];
    let steps = [&steps[..], &["wait 1ms", "expect on 7002 dbsize = 2"]].concat();
    let plan = trial::load(&parse(&scenario(FORMED, &steps))).unwrap();
    let broken = [steps[1], steps[3], steps[5]].map(Signature::of_promise);
    assert_eq!(trial::run_case_with_promises(&plan).violations, broken.into());
}

#[test]
#[ignore = "slow"]
fn outcome_of_a_scripted_fault_is_not_a_promise() {
    let text = draft_of(LISTING);
    let Campaign { profile, base: ground } = campaign(&text, "");
    let (base, source) = (ground.unwrap(), Source::new("a.toml", text.as_str()));
    assert_eq!(base.timeout(), Span::secs(15));
    base.check(&profile, &source).unwrap();
    let notes = base.notes(&profile, &source);
    assert!(text.contains("expect slot 0 owner") && !base.has_promises());
    assert!(notes[0].starts_with("replaced") && notes[0].contains("`kill 10.0.0.1:6379`"));
}

#[test]
#[ignore = "slow"]
fn shrinking_does_not_break_a_promise_trivially() {
    let steps = [
        "send 3 times via 7000 set {b}:{n} x",
        "wait 1s",
        "pause 7001 for 100ms",
        "kill 7000",
        "wait 100ms",
        "start 7000",
        "wait 60s",
        "expect cluster ok",
        "expect on 7000 dbsize = 3",
        "expect nodes agree",
    ];
    let file = parse(&scenario(&FORMED.replace("[cluster]", "save = ''\n[cluster]"), &steps));
    let target = trial::first_failure(&trial::load(&file).unwrap()).unwrap();
    assert_eq!(target.promise(), Some("expect on 7000 dbsize = 3"));
    let shrunk = sim_fuzz::shrink(&file, &target).unwrap().file;
    assert_eq!((&shrunk.config, &shrunk.cluster), (&file.config, &file.cluster));
    let lines = lines(&shrunk);
    assert_eq!(lines[..3], [steps[0], "kill 7000", "start 7000"]);
    // The settling bound for this node timeout is 32.5 s.
    assert_eq!(lines[3..], ["wait 50s", "expect on 7000 dbsize = 3"]);
}

#[test]
#[ignore = "slow"]
fn findings_involve_the_requested_version() {
    let mut profile = Profile::read("profile.toml", b"version = 'valkey-9.1'\nsteps = 3").unwrap();
    for kind in FaultKind::all() {
        profile.set_weight(kind, 0);
    }
    for kind in [FaultKind::Upgrade, FaultKind::Failover, FaultKind::SetSlot] {
        profile.set_weight(kind, 1);
    }
    let campaign = Campaign { profile, base: None };
    let with_upgrade = (0..60).map(Seed).filter_map(|seed| {
        let file = campaign.generate_case(seed);
        let plan = trial::load(&file).ok().filter(|_| lines(&file)[0].starts_with("upgrade"))?;
        Some((seed, trial::run_case(&plan).violations.pop_first()?))
    });
    let hits: Vec<_> = with_upgrade.take(3).collect();
    assert!(!hits.is_empty());
    for shrunk in hits.iter().filter_map(|(seed, target)| campaign.shrink(*seed, target)) {
        let text = replay::text(&shrunk.file);
        assert!(text.contains("valkey-9.1"), "{text}");
    }
}

/// Runs `sim fuzz` in a directory that contains `files`. Returns the exit code and all output.
fn fuzz(name: &str, files: &[(&str, &str)], args: &str) -> (i32, String) {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&dir).unwrap();
    for (name, text) in files {
        fs::write(dir.join(name), text).unwrap();
    }
    let mut command = sim_command();
    let output = command.arg("fuzz").args(args.split(' ')).current_dir(dir).output().unwrap();
    let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[test]
fn test_cases_embed_external_files_without_passwords() {
    let base = scenario("redis-conf = 'redis.conf'\n[cluster]\nnodes = 'nodes.txt'", &["wait 1s"]);
    let files = [
        ("a.toml", &*base),
        ("nodes.txt", LISTING),
        ("redis.conf", "requirepass hunter2\nmasterauth hunter2\nsave \"\"\ninclude more.conf\n"),
        ("more.conf", "cluster-node-timeout 60000\n"),
    ];
    let (code, text) = fuzz("embedded", &files, "a.toml --set config.hz=20 --show 1");
    assert_eq!(code, 0, "{text}");
    assert!(!text.contains("hunter2"), "{text}");
    let case = parse(&text[text.find("title = ").unwrap()..]);
    let config = &trial::load(&case).unwrap().nodes[0].config;
    assert_eq!(config.node_timeout.span(), Span::secs(60));
    assert_eq!(config.get("hz").as_deref(), Some("20"));
}

#[test]
fn promise_that_fails_without_faults_is_an_error() {
    let base = scenario(FORMED, &["wait 1s", "expect on 7000 dbsize = 100"]);
    let files = [("a.toml", &*base), ("short.toml", "rest = '1s'")];
    let (code, text) = fuzz("false-promise", &files, "a.toml --profile short.toml --show 1");
    assert_eq!(code, 2, "{text}");
    assert!(text.contains("fails even without faults") && text.contains("a.toml:11:"), "{text}");
}

#[test]
#[ignore = "slow"]
fn broken_promise_is_a_finding_with_exit_code_1() {
    let settings = "[config]\ncluster-node-timeout = 2000\nappendonly = true\n[cluster]\nmasters = 3\n\
                    replicas-per-master = 1\nformed = true\nversion = 'valkey-9.1'\n[[workload]]\n\
                    name = 'shop'\nclients = 2\nrate = 10\nkeys = 50\nwait = 1\nstarted = true";
    let base =
        scenario(settings, &["wait 1s", "stop workload shop", "expect workload shop lost = 0"]);
    let (code, text) = fuzz(
        "promise",
        &[("a.toml", &base), ("p.toml", "time-scales = ['2s']")],
        "a.toml --profile p.toml --seeds 7300003..7300003",
    );
    assert_eq!(code, 1, "{text}");
    let report = &text[text.find("FAILED: a promise is broken in 1 of 1").unwrap()..];
    assert!(report.contains("expect workload shop lost = 0"), "{text}");
}

#[test]
fn promise_about_the_nodes_is_left_out_where_a_node_is_removed() {
    let campaign =
        campaign(&scenario(FORMED, &["expect cluster ok"]), "[weights]\nremove-node = 50");
    let cases = (0..20).map(|seed| replay::text(&campaign.generate_case(Seed(seed))));
    let (removing, others): (Vec<_>, Vec<_>) = cases.partition(|text| text.contains("del-node"));
    let has_promise = |text: &String| text.contains("expect cluster ok");
    assert!(!removing.is_empty() && !removing.iter().any(has_promise));
    assert!(others.iter().any(has_promise));
}
