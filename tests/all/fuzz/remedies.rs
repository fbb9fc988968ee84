//! Tests the answer to a broken promise: its first counterexample, and the remedy.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::project::Project;
use sim_core::Seed;
use sim_fuzz::report::remedy;
use sim_fuzz::trial::PhaseProgress;
use sim_fuzz::{BaseScenario, Campaign, Finding, Profile, RemedyVerdict};
use sim_runner::cancellation::CancellationToken;

const SEARCH: &str = "fuzz a.toml --exhaustive 1 --shapes two-way --durations 5T --runs 1";
const NO_LOSS: &str = "expect workload shop lost = 0";

/// Returns a scenario whose clients do not use WAIT.
fn scenario(promise: &str) -> String {
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         config.cluster-node-timeout = 1000\n\
         workload = [{{ name = 'shop', rate = 10, started = true }}]\n\
         script.steps = ['{promise}']"
    )
}

fn project(promise: &str) -> Project {
    Project::with(&[("a.toml", &scenario(promise))])
}

fn records(project: &Project, args: &str, code: i32) -> Vec<Value> {
    let finished = project.sim(&format!("{args} --format json"));
    finished.assert(code, &[]).stdout.lines().map(|it| serde_json::from_str(it).unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn wait_prevents_the_loss_at_the_cost_of_confirmed_writes() {
    let project = project(NO_LOSS);
    let records = records(&project, SEARCH, 1);
    let [first, remedy, finding, .., summary] = &records[..] else { panic!("{records:?}") };
    let types = [first, remedy, finding, summary].map(|record| &record["type"]);
    assert_eq!(types, ["counterexample", "remedy", "finding", "summary"]);
    assert!(!finding["versions"].as_array().unwrap().is_empty(), "{finding}");
    assert_eq!(summary["failed_promises"], json!([NO_LOSS]));
    assert_eq!(summary["complete"], true);

    assert_eq!(remedy["verdict"], "survives");
    assert_eq!(remedy["settings"], json!({ "wait": "1" }));
    assert_eq!(remedy["search"]["passed"], summary["cases"]);
    assert_eq!(remedy["search"]["first_seed"], summary["cases"]);
    let cost = |cluster: &str, figure: &str| remedy["cost"][cluster][figure].as_u64().unwrap();
    assert!(cost("unchanged", "failed") > 0);
    let fewer = 1..cost("unchanged", "confirmed_writes");
    assert!(fewer.contains(&cost("changed", "confirmed_writes")), "{remedy}");

    assert!(first["explanation"].as_str().unwrap().contains("is promoted"), "{first}");
    project.write("first.toml", first["scenario"].as_str().unwrap());
    let lost = format!("{} confirmed write", first["harm"]["lost_writes"]);
    project.sim("run first.toml").assert(1, &[&lost]);
    project.sim("run first.toml --set workload.shop.wait=1").assert(0, &[]);

    let test = &remedy["counterexamples"][0];
    let number = |name: &str| test[name].as_u64().unwrap();
    for (count, args) in [("unchanged", ""), ("changed", " --set workload.shop.wait=1")] {
        let seeds = (number("first_seed")..).take(number("seeds") as usize);
        let failing = seeds.filter(|seed| {
            project.sim(&format!("run first.toml --seed {seed}{args}")).code != Some(0)
        });
        assert_eq!(failing.count() as u64, number(count), "{test}");
    }
}

#[test]
#[ignore = "slow"]
fn the_answer_does_not_depend_on_jobs_or_shards() {
    let project = project(NO_LOSS);
    let single = project.sim(&format!("{SEARCH} --jobs 1 --out hunt1")).stdout;
    assert!(single.starts_with("Counterexample: "), "{single}");
    assert!(project.read("hunt1/report.txt").contains("\nRemedy: "));
    let parallel = project.sim(&format!("{SEARCH} --jobs 3 --out hunt2")).stdout;
    assert_eq!(parallel.replace("hunt2", "hunt1"), single);

    let shard =
        |index| project.sim(&format!("{SEARCH} --shard {index}/2 --out part{index}")).stdout;
    let shards = [0, 1].map(shard).concat();
    assert!(
        shards.contains("Remedies for the promise were not tried") && !shards.contains("Remedy:"),
        "{shards}"
    );
    assert_eq!(records(&project, "fuzz merge part0", 4).last().unwrap()["complete"], false);

    let merged = project.sim("fuzz merge part1 part0 --out hunt3").stdout;
    assert_eq!(merged.replace("hunt3", "hunt1"), single);
    let resumed = records(&project, &format!("{SEARCH} --out hunt1"), 1);
    assert_eq!(records(&project, "fuzz merge hunt1", 1), resumed);
}

#[test]
#[ignore = "slow"]
fn a_wait_that_keeps_timing_out_is_no_remedy() {
    let search = format!("{SEARCH} --set network.latency=80ms");
    let remedy = &records(&project(NO_LOSS), &search, 1)[1];
    assert_eq!(remedy["rejected"][0], json!({ "settings": { "wait": "1" }, "reason": "vacuous" }));
    assert_eq!(remedy["verdict"], "none");
}

#[test]
#[ignore = "slow"]
fn a_longer_timeout_cannot_pass_by_outlasting_the_partitions() {
    let search = SEARCH.replace("5T", "3T") + " --set config.cluster-node-timeout=4000";
    let records = records(&project("expect workload shop failovers = 0"), &search, 1);
    assert_eq!(records[1]["verdict"], "none");
    let longer =
        json!({ "settings": { "cluster-node-timeout": "8000" }, "reason": "fails-other-schedule" });
    assert!(records[1]["rejected"].as_array().unwrap().contains(&longer), "{}", records[1]);
}

#[test]
#[ignore = "slow"]
fn a_cancelled_search_confirms_no_remedy() {
    let file = sim_scenario::parse("a.toml", scenario(NO_LOSS).as_bytes(), &[]).unwrap();
    let profile = Profile::named("partitions").unwrap();
    let campaign = Campaign { profile, base: Some(BaseScenario::of(file).unwrap()) };
    let stats = campaign.run((0..12).map(Seed).collect::<Vec<_>>()).unwrap();
    let (target, cases) = stats.violations.iter().find(|(it, _)| it.promise().is_some()).unwrap();
    let seed = Seed(cases.first_seed.unwrap());
    let first = Finding::new(target, seed, &campaign.shrink_and_classify(seed, target).unwrap());

    for allowed in [Duration::ZERO, Duration::from_millis(12)] {
        let token = CancellationToken::default().with_timeout(Some(allowed));
        let findings = std::slice::from_ref(&first);
        let progress = PhaseProgress::default();
        let report = campaign.search_remedy(&stats, findings, Seed(12), &token, &progress);
        std::assert_matches!(report.verdict, RemedyVerdict::Cancelled(_), "{report:?}");
        assert!(remedy::text(&report).contains("cut short"));
    }
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn the_counterexample_is_printed_while_the_search_continues() {
    use std::io::{BufRead as _, BufReader};
    use std::process::Stdio;

    use rustix::process::{Pid, Signal, kill_process};

    let project = project(NO_LOSS);
    let mut command = project.command("fuzz a.toml --profile partitions --for 2m --jobs 1");
    let mut search = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(search.stdout.take().unwrap()).lines().map(Result::unwrap);
    let first = lines.next();
    kill_process(Pid::from_child(&search), Signal::INT).unwrap();
    let remainder: String = lines.collect();

    assert_eq!(search.wait().unwrap().code(), Some(130));
    assert_eq!(first, Some(format!("Counterexample: {NO_LOSS}")));
    assert!(remainder.contains("The search for a remedy was cut short"), "{remainder}");
}
