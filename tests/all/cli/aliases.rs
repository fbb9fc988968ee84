//! Tests that both names of a rule or invariant are accepted, and that stored output keeps the
//! released one.

use redis_cluster_sim::{Seed, load};
use sim_engine::invariants::Invariant;
use sim_fuzz::Signature;
use sim_fuzz::causes::RuleChange;
use sim_fuzz::report::finding_id;
use sim_scenario::step::Step;
use sim_store::rules::Rule;

use crate::common;
use crate::support::project::{Finished, Project};

const CLUSTER: &str = "cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']";

fn released(prefix: &str) -> Vec<String> {
    let text = std::fs::read_to_string(common::path("tests/data/released_names.txt")).unwrap();
    let names: Vec<String> =
        text.lines().filter_map(|line| line.strip_prefix(prefix)).map(str::to_owned).collect();
    assert!(!names.is_empty());
    names
}

#[test]
fn rules_are_read_by_both_names_and_stored_by_the_released_one() {
    for released in released("rule ") {
        let rule = Rule::named(&released).unwrap();
        for name in [released.as_str(), rule.display_name()] {
            let plan =
                load("test", CLUSTER.as_bytes(), &[format!("cluster.rules=['+{name}']")]).unwrap();
            assert_eq!(plan.servers(), format!("Redis 6.2.3 +{released}"));

            let change: RuleChange = serde_json::from_value(format!("+{name}").into()).unwrap();
            assert_eq!(serde_json::to_value(change).unwrap(), format!("+{released}"));
        }
    }
}

#[test]
fn invariants_are_read_by_both_names_and_stored_by_the_released_one() {
    for released in released("invariant ") {
        let invariant = Invariant::named(&released).unwrap();
        for name in [released.as_str(), invariant.display_name()] {
            let steps = format!("script.steps=['expect invariant {name} holds']");
            let plan = load("test", CLUSTER.as_bytes(), &[steps]).unwrap();
            assert_eq!(plan.steps[0].step, Step::ExpectInvariants(vec![invariant]));

            let read: Invariant = serde_json::from_value(name.into()).unwrap();
            assert_eq!(serde_json::to_value(read).unwrap(), released);
        }
    }
}

#[test]
fn signatures_and_finding_ids_keep_the_released_name() {
    let stored = "clusters-come-back: down-without-reason";
    let signature: Signature = serde_json::from_value(stored.into()).unwrap();
    assert!(signature.to_string().starts_with("cluster-state-recovers: "));
    assert_eq!(serde_json::to_value(&signature).unwrap(), stored);
    assert_eq!(finding_id(Seed(1), &signature), "1-dbe6");
}

#[test]
#[ignore = "slow"]
fn a_transcript_has_the_released_name_unless_its_step_uses_the_other() {
    let text =
        std::fs::read_to_string(common::path("scenarios/found/clock_ahead_at_start.toml")).unwrap();
    for (check, name) in [
        ("invariants hold", "clusters-come-back"),
        ("invariant clusters-come-back holds", "clusters-come-back"),
        ("invariant cluster-state-recovers holds", "cluster-state-recovers"),
    ] {
        let scenario = text.replace("invariant cluster-state-recovers holds", check);
        let project = Project::with(&[("test.toml", &scenario)]);
        project.sim("run test.toml").assert(1, &[&format!("invariant `{name}` was violated")]);
        Finished::of(project.command("why test.toml").arg(format!("broken {name}")))
            .assert(0, &["cluster-state-recovers"]);
    }
}

#[test]
fn sweeps_keep_the_released_name_in_csv_and_json() {
    let project = Project::with(&[("test.toml", CLUSTER)]);
    let sweep = "sweep test.toml --as redis-7.0 --seeds 1..1 --measure failovers --without-each";
    for (format, name) in [
        ("table", "-unpause-after-failover"),
        ("csv", "-failover-pause-ends"),
        ("json", "-failover-pause-ends"),
    ] {
        project.sim(&format!("{sweep} --format {format}")).assert(0, &[name]);
    }
}
