//! Tests of `sim verify --random` that use the unmodified model in place of a server.
#![cfg(unix)]

use sim_core::{Seed, Version};
use sim_fuzz::report::differential::DifferentialReport;
use sim_fuzz::{Breadth, CaseResult, DifferentialCampaign, Reference, RunProperty, Verdict};

use crate::support::project::Project;
use crate::support::size::extended;

fn campaign<'a>(version: &'static str, overrides: &'a [String]) -> DifferentialCampaign<'a> {
    DifferentialCampaign { reference: Reference::Model(version), overrides, should_shrink: false }
}

/// Tests a script on a master and its replica, with `rules` applied to the model only.
fn test(rules: &str, steps: &str, should_shrink: bool) -> CaseResult {
    let text = format!(
        "cluster = {{ masters = 1, replicas-per-master = 1, formed = true, \
         version = 'redis-8.10', rules = [{rules}] }}\nscript.steps = [{steps}, 'wait 10ms']"
    );
    let case = sim_scenario::parse("case", text.as_bytes(), &[]).unwrap();
    DifferentialCampaign { should_shrink, ..campaign("redis-8.10", &[]) }
        .test(Seed(7), case)
        .unwrap()
}

const ASSIGN_TO_REPLICA: &str = "'redis-cli -p 7000 cluster setslot 5 node {7001.id}'";

#[test]
#[ignore = "slow"]
fn generated_scenarios_are_valid_and_varied() {
    let mut all = String::new();
    for (seed, (version, _)) in (0..120).zip(Version::ALL.into_iter().cycle()) {
        let case = campaign(version, &[]).scenario(Breadth::Basic, Seed(seed)).unwrap();
        let valid = campaign(version, &[]).validate(Breadth::Basic, seed..seed + 1);
        valid.unwrap_or_else(|error| panic!("{seed}: {}", error.render()));
        all += &case.to_toml().unwrap();
    }
    let expected = "kill ,stop ,pause ,restart ,shutdown,partition , -> ,delay ,failover force,\
        failover takeover,replicate,forget,meet,reset soft,reset hard,importing,migrating,stable,\
        addslots,delslots,bumpepoch,migrate 127,config set,readonly,asking,--cluster,[[node]],\
        replicas-per-master = 2,allow-replica-migration,migration-barrier,validity-factor,\
        no-failover,full-coverage,appendonly,diskless-sync";
    for text in expected.split(',') {
        assert!(all.contains(text), "no scenario contains `{text}`");
    }
}

#[test]
#[ignore = "slow"]
fn wide_scenarios_are_valid_and_varied() {
    let mut all = String::new();
    for (seed, (version, _)) in (0..extended(200, 600)).zip(Version::ALL.into_iter().cycle()) {
        let campaign = campaign(version, &[]);
        let valid = campaign.validate(Breadth::Wide, seed..seed + 1);
        valid.unwrap_or_else(|error| panic!("{seed}: {}", error.render()));
        all += &campaign.scenario(Breadth::Wide, Seed(seed)).unwrap().to_toml().unwrap();
    }

    let expected = "timeout = 60000,masters = 10,delay zone,kill zone,requirepass,masterauth wrong,\
        set appendonly,config rewrite,migrateslots,migration import,blpop,after ";
    for text in expected.split(',') {
        assert!(all.contains(text), "no scenario contains `{text}`");
    }
    let count = |seconds| all.matches(&format!("cluster-node-timeout = {seconds}000\n")).count();
    assert!([1, 2, 3, 5, 30, 60].into_iter().all(|seconds| count(seconds) < count(15)));
}

#[test]
fn a_released_seed_keeps_its_scenario() {
    let scripts = [1, 2, 3, 4].map(|seed| {
        campaign("valkey-9.1", &[]).scenario(Breadth::Basic, Seed(seed)).unwrap().to_toml().unwrap()
    });
    assert_eq!(scripts.join("\n"), include_str!("../../data/random_scenarios.txt"));
}

#[test]
#[ignore = "slow"]
fn a_slower_failover_is_detected() {
    let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true, \
        version = 'valkey-9.1', rules = ['-throttle-reconnections'] }\n\
        config.cluster-node-timeout = 60000\nscript.steps = ['kill 7000', 'wait 3m']";
    let case = sim_scenario::parse("case", text.as_bytes(), &[]).unwrap();
    let verdict = campaign("valkey-9.1", &[]).test(Seed(1), case).unwrap().verdict;
    assert!(verdict.is_failure(), "{verdict:?}");
    assert!(verdict.differences().iter().all(|found| found.aspect.fact.kind() == "time"));
}

#[test]
fn equal_models_agree_after_the_first_stage() {
    let result = test("", ASSIGN_TO_REPLICA, true);
    assert_eq!((&result.verdict, &result.reproducer), (&Verdict::Agrees, &None));
    assert_eq!((result.runs.reference, result.runs.model), (2, 8));
}

#[test]
#[ignore = "slow"]
fn a_missing_rule_is_detected_shrunk_and_replayable() {
    let steps = format!("'redis-cli -p 7000 set a 1', {ASSIGN_TO_REPLICA}");
    let result = test("'-slots-go-to-masters'", &steps, true);
    let reproducer = result.reproducer.as_ref().unwrap();
    assert!(matches!(result.verdict, Verdict::Disagrees(_)) && reproducer.has_expectation);
    assert_eq!(reproducer.verdict.differences()[0].aspect.fact, RunProperty::Reply);
    assert!(!reproducer.text.contains("set a 1"), "{}", reproducer.text);
    assert!(reproducer.text.contains("#     model:  `OK` in 48 of 48 runs"), "{}", reproducer.text);

    let project = Project::with(&[("found.toml", &reproducer.text)]);
    assert_eq!(project.sim("run found.toml").code, Some(1));
    assert_eq!(project.sim("run found.toml --set cluster.rules=[]").code, Some(0));

    let results = std::slice::from_ref(&result);
    let report = DifferentialReport { server: "A", model: "B", results, directory: None };
    assert!(report.to_string().contains("1 scenario: 0 agree, 1 disagree (100.0%)"), "{report}");
    let mut json = Vec::new();
    report.json(&mut json).unwrap();
    let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
    assert_eq!(json["findings"][0]["differences"][0]["model"][0]["value"], "OK");
}

#[cfg(target_os = "linux")]
#[test]
fn invalid_arguments_are_rejected() {
    let project = Project::with(&[("a.toml", ""), ("used/file", "")]);
    for (arguments, message) in [
        ("--server /bin/echo", "<SCENARIO>"),
        ("--server /bin/echo --random 0", "invalid value"),
        ("a.toml --server /bin/echo --random 1", "cannot be used with"),
        ("a.toml --server /bin/echo --no-shrink", "cannot be used with"),
        ("--server /bin/echo --random 1 --runs 3", "cannot be used with"),
        ("--server /bin/echo --random 1 --out used", "used exists and is not empty"),
        ("--server /bin/echo --random 2 --seed 18446744073709551615", "is too large"),
        ("--server /bin/echo --random 1", "/bin/echo"),
    ] {
        let finished = project.sim(&format!("verify {arguments}"));
        assert!(finished.code == Some(2) && finished.stderr.contains(message), "{finished:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_wrong_version_is_detected_without_false_alarms() {
    for (version, _) in Version::ALL {
        let valid = campaign(version, &[]).validate(Breadth::Basic, 0..200);
        valid.unwrap_or_else(|error| panic!("{version}: {}", error.render()));
    }
    let disagreements = |overrides: &[String]| {
        let results =
            campaign("valkey-9.1", overrides).run(Breadth::Basic, 1..21, &|_| ()).unwrap();
        results.iter().filter(|result| result.verdict.is_failure()).count()
    };
    assert_eq!(disagreements(&[]), 0);
    let detected = disagreements(&["cluster.version='redis-8.10'".to_owned()]);
    println!("{detected} of 20 scenarios detect the wrong version");
    assert!(detected >= 5, "{detected} of 20");
}
