//! Scenarios, sweeps and campaigns through the documented API.

use std::time::Duration;

use redis_cluster_sim::internal::world_of;
use redis_cluster_sim::{
    Cluster, Ending, ErrorKind, Fuzzer, Measure, Options, Plan, Result, Seed, Seeds, Silence, Span,
    Sweep, Time, load, run, transcript,
};

use crate::common;
use crate::support::size::extended;

fn scenario(steps: &[&str]) -> String {
    format!(
        "config.cluster-node-timeout = 1000\ncluster = {{ masters = 3, formed = true }}\n\
         script.steps = {steps:?}"
    )
}

fn plan(steps: &[&str]) -> Plan {
    load("test", scenario(steps).as_bytes(), &[]).unwrap()
}

/// Executes a plan's steps one call at a time, and returns the fingerprint of the run.
fn step_by_step(plan: &Plan) -> Result<u64> {
    let mut without_steps = plan.clone();
    without_steps.steps.clear();
    let mut cluster = Cluster::from_plan(&without_steps)?;
    for step in &plan.steps {
        let lines = step.lines();
        cluster.steps(&lines.iter().map(String::as_str).collect::<Vec<_>>())?;
    }
    Ok(world_of(&cluster).fingerprint())
}

#[test]
fn steps_on_a_cluster_give_the_same_run_as_a_script() -> Result {
    let plan = plan(&[
        "let m = any master",
        "pause {m} for 300ms",
        "after 1s kill 7001 for 200ms",
        "expect nodes agree",
        "wait 1s..2s",
        "at +5s set foo bar",
        "swizzle 7000 7001 every 600ms",
    ]);
    let summary = run(&plan, &Options::default(), &mut Silence).summary;
    assert_eq!(summary.failure, None);
    assert_eq!(step_by_step(&plan)?, summary.fingerprint);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn built_in_scenarios_give_the_same_run_step_by_step() {
    let options = Options { until: Some(Time::ZERO + Span::secs(60)), ..Options::default() };
    let mut compared = 0;
    let mut differences = Vec::new();
    for (file, text) in common::files_below("scenarios", "toml").into_iter().step_by(extended(3, 1))
    {
        let Ok(plan) = load("built-in", text.as_bytes(), &[]) else { continue };
        // `{round}` has no value outside its loop, and only a script stops its workloads at the end.
        if text.contains("{round}") || !plan.workloads.is_empty() || plan.nodes.len() > 9 {
            continue;
        }
        let summary = run(&plan, &options, &mut Silence).summary;
        if summary.ending != Ending::Done {
            continue;
        }

        compared += 1;
        let stepped = step_by_step(&plan);
        if stepped != Ok(summary.fingerprint) {
            differences.push(format!("{}: {stepped:?}", file.display()));
        }
    }
    assert!(differences.is_empty(), "of {compared}:\n{}", differences.join("\n"));
    assert!(compared > extended(10, 30), "{compared}");
    println!("compared {compared} scenarios");
}

#[test]
fn a_timeout_has_plain_names() {
    let plan = plan(&["wait until 7000 is fail within 1s"]);
    let finished = run(&plan, &Options::default(), &mut Silence);
    std::assert_matches!(finished.summary.ending, Ending::TIMED_OUT);
    assert_eq!(finished.violations(), None);
    assert_eq!(transcript(&plan).unwrap_err().kind(), ErrorKind::TimedOut);
    assert_eq!(Cluster::from_plan(&plan).unwrap_err().kind(), ErrorKind::TimedOut);
}

#[test]
fn durations_round_down_and_saturate() {
    assert_eq!(Span::from(Duration::from_nanos(2_999)), Span::micros(2));
    assert_eq!(Span::from(Duration::MAX), Span(u64::MAX));
    assert_eq!(Duration::from(Span::millis(1_500)), Duration::from_millis(1_500));
    assert_eq!(Duration::from(Time::from(Duration::from_secs(3))), Duration::from_secs(3));
}

#[test]
fn sweep_returns_only_times_as_durations() -> Result {
    let plan = plan(&["kill 7000", "wait 250ms", "restart 7000"]);
    let measures = [Measure::parse("up", &plan)?, Measure::parse("kill -> restart", &plan)?];
    let results =
        Sweep { plan: &plan, measures: &measures, seeds: Seeds::new(1..=2)? }.run_all()?;

    let times = results.durations("kill  -> restart")?;
    assert_eq!(times.values(), [Span::millis(250); 2]);
    assert_eq!(times.percentile(101), None);
    assert!(results.durations("up").is_err() && results.durations("promotion").is_err());
    assert_eq!(results.values(2).count(), 0);
    Ok(())
}

const SMALL_PROFILE: &str = "base = 'partitions'\nmasters = 3\nreplicas-per-master = 0\nclients = 0\n\
    steps = 2\nnode-timeouts = ['1s']\nlong-cuts = 0\npermanent-cuts = 0";

#[test]
fn fuzzer_validates_its_settings_and_counts_its_cases() -> Result {
    let builder = || Fuzzer::build(Seed(0));
    for (builder, expected) in [
        (builder().profile("partition"), "partitions"),
        (builder().profile("masters = 0"), "masters"),
        (builder().version("memcached"), "memcached"),
        (builder().defect("pfail-is-fai"), "pfail-is-fail"),
        (builder().scenario(&scenario(&["kil 7000"])), "kil"),
    ] {
        let error = builder.start().unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
    assert!(Fuzzer::build(Seed(u64::MAX)).start()?.run(2).is_err());

    let own = scenario(&["expect nodes agree"]);
    let mut fuzzer = builder().profile(SMALL_PROFILE).version("7.0").scenario(&own).start()?;
    let untested = fuzzer.untested().count();
    fuzzer.run(1)?;
    assert_eq!(fuzzer.cases(), 1);
    assert!(fuzzer.untested().count() < untested);
    Ok(())
}

#[test]
fn fuzzer_starts_no_work_after_its_time_limit() -> Result {
    let mut fuzzer = Fuzzer::build(Seed(0)).profile(SMALL_PROFILE).start()?;
    assert!(fuzzer.run_for(Duration::ZERO)?.is_empty());
    assert_eq!(fuzzer.cases(), 0);

    // The expired limit must not cancel later runs.
    let mut unlimited = Fuzzer::build(Seed(0)).profile(SMALL_PROFILE).start()?;
    unlimited.run(1)?;
    fuzzer.run(1)?;
    assert_eq!(fuzzer.cases(), 1);
    assert!(fuzzer.untested().eq(unlimited.untested()));
    Ok(())
}

#[test]
fn fuzzer_and_command_line_resume_the_same_directory() -> Result {
    let root = tempfile::tempdir().unwrap();
    std::fs::write(root.path().join("small.toml"), SMALL_PROFILE).unwrap();
    let assert_runs_one_case = |seeds| {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_sim"))
            .args(["fuzz", "--profile", "small.toml", "--out", "campaign", "--seeds", seeds])
            .current_dir(root.path())
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && stderr.contains("1 test case in "), "{stderr}");
    };
    let stored = || Fuzzer::build(Seed(0)).directory(root.path().join("campaign"));

    assert_runs_one_case("0..0");
    let mut fuzzer = stored().profile(SMALL_PROFILE).start()?;
    assert_eq!(fuzzer.cases(), 1);
    fuzzer.run(1)?;
    assert_runs_one_case("0..2");
    assert_eq!(stored().profile(SMALL_PROFILE).start()?.cases(), 3);

    // Its results would replace those that the command line has added since.
    let outdated = fuzzer.run(1).unwrap_err();
    assert!(outdated.to_string().contains("another search has changed the campaign"), "{outdated}");

    let error = stored().start().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidInput);
    assert!(error.to_string().ends_with("a campaign with a different profile"), "{error}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn fuzzer_finds_a_defect_and_its_scenario_replays() -> Result {
    let mut fuzzer =
        Fuzzer::build(Seed(0)).profile(SMALL_PROFILE).defect("pfail-is-fail").start()?;
    fuzzer.run(12)?;
    let finding = fuzzer.find(|finding| finding.invariant() == "fail-needs-a-majority").unwrap();
    assert!(finding.known_weakness().is_none() && finding.needs_defect());
    assert!(fuzzer.findings().iter().any(|other| other.scenario() == finding.scenario()));

    let plan = load("finding", finding.scenario().as_bytes(), &[])?;
    let finished = run(&plan, &Options::default().check_invariants(), &mut Silence);
    assert!(finished.violations().unwrap().contains(&"fail-needs-a-majority"));
    Ok(())
}
