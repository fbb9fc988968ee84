//! Tests that both names of a rule or invariant are accepted, and that stored output keeps the
//! released one.

use redis_cluster_sim::{Seed, load};
use sim_core::Rule;
use sim_engine::Invariant;
use sim_fuzz::report::finding_id;
use sim_fuzz::{RuleChange, Signature};
use sim_runner::report::snapshot;
use sim_scenario::step::Step;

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

/// Returns a scenario that violates `fail-requires-quorum`, and ends with `expect {check}`.
fn without_quorum(check: &str) -> String {
    format!(
        "config.cluster-node-timeout = 1000\n\
         cluster = {{ masters = 3, formed = true, defects = ['pfail-is-fail'] }}\n\
         script.steps = ['isolate 7000', 'wait 3s', 'expect {check}']"
    )
}

#[test]
fn an_error_has_one_name_for_an_invariant() {
    let name = "fail-requires-quorum";
    let alias = "fail-needs-a-majority";
    for (check, printed, absent) in [
        ("invariants hold", name, alias),
        ("invariant fail-requires-quorum holds", name, alias),
        ("invariant fail-needs-a-majority holds", alias, name),
    ] {
        Project::with(&[("test.toml", &without_quorum(check))])
            .sim("run test.toml")
            .assert(1, &[&format!("invariant `{printed}` was violated")])
            .assert_lacks(absent);
    }
}

#[test]
fn a_snapshot_has_the_released_name_unless_its_step_uses_the_other() {
    for (check, name) in [
        ("invariants hold", "fail-needs-a-majority"),
        ("invariant fail-needs-a-majority holds", "fail-needs-a-majority"),
        ("invariant fail-requires-quorum holds", "fail-requires-quorum"),
    ] {
        let plan = load("test", without_quorum(check).as_bytes(), &[]).unwrap();
        let text = snapshot::run(&plan).text;
        assert!(text.contains(&format!("error: invariant `{name}` was violated")), "{text}");
    }
}

#[test]
fn an_error_has_one_name_for_a_rule() {
    let name = "no-vote-rate-limit";
    let alias = "votes-are-not-spaced";
    for (written, absent) in [(name, alias), (alias, name)] {
        let scenario = format!(
            "cluster = {{ masters = 3, formed = true, rules = ['+{written}'] }}\n\
             node = [{{ port = 7100, rules = ['+{written}'] }}]\n\
             script.steps = ['wait 1s']"
        );
        Project::with(&[("test.toml", &scenario)])
            .sim("run test.toml")
            .assert(2, &[&format!("6.2.3 +{written} already has this rule")])
            .assert_lacks(absent);
    }
}

#[test]
#[ignore = "slow"]
fn why_accepts_both_names() {
    let text =
        std::fs::read_to_string(common::path("scenarios/found/clock_ahead_at_start.toml")).unwrap();
    let project = Project::with(&[("test.toml", &text)]);
    for name in ["clusters-come-back", "cluster-state-recovers"] {
        Finished::of(project.command("why test.toml").arg(format!("broken {name}")))
            .assert(0, &["cluster-state-recovers"]);
    }
}

#[test]
#[ignore = "slow"]
fn sweeps_keep_the_released_name_in_csv_and_json() {
    let project = Project::with(&[("test.toml", CLUSTER)]);
    let sweep = "sweep test.toml --as redis-7.0 --seeds 1..1 --measure failovers --without-each";
    for (format, name) in [
        ("text", "-unpause-after-failover"),
        ("csv", "-failover-pause-ends"),
        ("json", "-failover-pause-ends"),
    ] {
        project.sim(&format!("{sweep} --format {format}")).assert(0, &[name]);
    }
}
