//! The shortcuts of `--survive` change neither the verdict on a procedure nor its windows.

use serde_json::{Value, json};
use sim_analysis::domains::DomainKind;
use sim_fuzz::driver::{CampaignRun, CampaignState, Limits, NullObserver, SeedShard};
use sim_fuzz::{BaseScenario, Campaign, FailOn, Profile, SurvivalOptions};

use crate::support::procedures;
use crate::support::size::extended;

/// Returns the verdict, the domains whose loss is fatal, and the windows.
fn results(scenario: &str, profile: Profile) -> Value {
    let file = sim_scenario::parse("a.toml", scenario.as_bytes(), &[]).unwrap();
    let units = [DomainKind::Node, DomainKind::Zone].into();
    let options = SurvivalOptions { units, runs: Some(1), ..SurvivalOptions::default() };
    let campaign = Campaign { profile, base: Some(BaseScenario::of(file).unwrap()) };
    let campaign = campaign.with_survival_search(&options).unwrap();

    let numbers = campaign.profile.exhaustive.as_ref().unwrap().case_numbers();
    let limits = Limits { time: None, last_seed: *numbers.end() };
    let state = CampaignState::new(
        &campaign,
        SeedShard::UNSHARDED,
        *numbers.start(),
        Some(limits.last_seed),
    );
    let jobs = rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
    let mut run = CampaignRun {
        is_detailed: false,
        reports_promises: false,
        fail_on: FailOn::Promises,
        ..CampaignRun::new(campaign, state, jobs)
    };
    let (outcome, _) = run.search(&limits, &mut NullObserver).unwrap();

    let stats = &run.state.stats;
    let status = run.state.verdict(&run.campaign, run.fail_on).status(stats, &outcome.findings);
    let exposure = json!(stats.exposure);
    let extent = |window: &Value| {
        let fields = ["first_line", "last_line", "duration_us", "domains", "faults"];
        Value::from_iter(fields.map(|field| window[field].clone()))
    };
    let windows = exposure["windows"].as_array().into_iter().flatten();
    json!([format!("{status:?}"), Value::from_iter(windows.map(extent))])
}

#[test]
#[ignore = "slow"]
fn a_search_without_shortcuts_has_the_same_results() {
    let mut differences = Vec::new();
    for (version, zones) in extended(
        vec![("redis-7.2", "'a', 'b', 'c'")],
        vec![("redis-7.2", "'a', 'b', 'c'"), ("valkey-9.1", "")],
    ) {
        let mut all = procedures::all(version);
        all.retain(|procedure| extended(procedure.name == "remove a replica, then add one", true));
        for procedure in all {
            let mut scenario = procedure.scenario(version, 1_000, &[]);
            if !zones.is_empty() && procedure.name != "create" {
                let spare = "{ port = 7006, zone = 'b' }, { port = 7007, zone = 'c' }";
                scenario = scenario
                    .replace("formed = true", &format!("formed = true, zones = [{zones}]"))
                    .replace("{ port = 7006 }, { port = 7007 }", spare);
            }

            let quick = results(&scenario, Profile::default());
            let thorough = results(&scenario, Profile::default().without_pruning());
            if quick != thorough {
                differences.push(format!("{} on {version}:\n{quick}\n{thorough}", procedure.name));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
