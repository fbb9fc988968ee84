//! Tests that a known weakness does not explain a run that exceeds its bounds.

use sim_fuzz::{BaseScenario, Campaign, Profile, RootCause, SCRIPT_SEED, ViolationCause, trial};

/// Returns the cause that a search without knowledge of `defect` gives for the script's violation.
fn blind_cause(defect: &str, steps: &[&str], invariant: &str) -> ViolationCause {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, defects = ['{defect}'] }}\n\
         config.cluster-node-timeout = 1000\n\
         script.steps = '''\n{}\nwait 40s\nexpect invariant {invariant} holds\n'''",
        steps.join("\n")
    );
    let file = sim_scenario::parse("a.toml", text.as_bytes(), &[]).unwrap();
    let target = trial::first_failure(&trial::load(&file).unwrap()).expect(defect);
    let base = Some(BaseScenario::of(file).unwrap());
    let campaign = Campaign { profile: Profile::default().blind_to_defects(), base };
    campaign.shrink_and_classify(SCRIPT_SEED, &target).expect(defect).cause
}

#[test]
#[ignore = "slow"]
fn a_defect_with_the_symptoms_of_a_known_weakness_is_new() {
    let two_deaths = ["kill 7000", "after 5s kill 7001"];
    let collision = [
        "after 1s redis-cli -p 7002 cluster bumpepoch",
        "after 1s redis-cli -p 7003 cluster failover takeover",
    ];
    let cut = ["after 1s cut 7002 <-> 7000 7001 for 14s"];
    for (defect, steps, invariant) in [
        ("elections-keep-the-epoch", &two_deaths[..], "failover-completes"),
        ("collisions-stay", &collision, "unique-config-epochs"),
        ("old-epochs-are-believed", &cut, "peer-epochs-monotonic"),
    ] {
        assert_eq!(blind_cause(defect, steps, invariant), ViolationCause::Unknown, "{defect}");
    }
}

#[test]
#[ignore = "slow"]
fn an_unrelated_defect_leaves_a_weakness_known() {
    let steps = ["cut 7000 <-> 7005", "redis-cli -p 7005 cluster failover"];
    let cause = blind_cause("pings-introduce", &steps, "cluster-state-recovers");
    std::assert_matches!(cause, ViolationCause::KnownIssue(_));
}

#[test]
fn a_variant_needs_a_fix_or_bounds() {
    for (keys, is_valid) in [
        ("fix = '+monotonic-clock'", true),
        ("bounds = ['outage-ends']", true),
        ("bounds = []", false),
        ("", false),
    ] {
        let text = format!(
            "id = 'a'\nname = 'A'\nkind = 'bug'\n\
             [[variant]]\npriority = 1\ntriggers = []\nviolates = []\n{keys}"
        );
        assert_eq!(toml::from_str::<RootCause>(&text).is_ok(), is_valid, "{keys}");
    }
}
