//! Tests that campaign directories of the earlier invariant checker still open, and that their
//! results are never mixed with new ones.
//!
//! The fixtures must not be regenerated. Those in format 1, which identifies violations by their
//! message, were written by `sim fuzz --seeds 0..11 --shard N/2 --out shardN`. The one in format 2
//! was written by `sim fuzz --seeds 10..11 --out format2`, and the one in format 3 by
//! `sim fuzz --seeds 10..11 --out format3`. Formats 6 and 8 to 12 have the same exhaustive search
//! of their `ground.toml`, and `format9-survive` was started with `--survive --runs 30`. The tests
//! of `format9-valkey`, `format10-listing` and `format12-runbook` repeat their commands,
//! as do those of `format12-sleep`, `format13`, `format13-survive` and `format14`. `format12-exposed` was written
//! with `--survive=node --runs 1`, and `format13-generator3` with `--survive=zone --runs 1` and a
//! profile that has `generator = 3`. `format14-survive`, `format15-survive` and `format15` were written with
//! `--survive --runs 1`, and their `summary.json` by `sim fuzz merge --format json` of the same release.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::Value;

use crate::common;
use crate::support::process::sim_command;
use crate::support::project::{Project, unwrapped};

const LABEL: &str = "stored results of an earlier version of sim";
const SET_ASIDE: &str = "all test cases run again";
const RELEASE: &str = "run this command with sim 0.1.0 (commit c99497dd)";
const REFUSED: &str = "contains a campaign with";

/// Copies the campaigns into a new temporary directory.
fn fixtures(name: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&root);
    let later =
        ["format2", "format3", "format6", "format8", "format9", "format10", "format11", "format12"];
    let special = ["format9-survive", "format9-valkey", "format10-listing", "format12-runbook"];
    for path in ["format1/shard0", "format1/shard1"].into_iter().chain(later).chain(special) {
        let source = common::path("tests/data/campaign").join(path);
        copy_tree(&source, &root.join(source.file_name().unwrap()));
    }
    root
}

/// Returns a project with copies of these campaigns.
pub(super) fn project_with(campaigns: &[&str]) -> Project {
    let project = Project::with(&[]);
    for name in campaigns {
        copy_tree(&common::path("tests/data/campaign").join(name), &project.path(name));
    }
    project
}

fn copy_tree(source: &Path, copy: &Path) {
    fs::create_dir_all(copy).unwrap();
    for entry in fs::read_dir(source).unwrap().flatten() {
        let target = copy.join(entry.file_name());
        if entry.path().is_dir() {
            copy_tree(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn fuzz(root: &Path, args: &str) -> Output {
    let mut command = sim_command();
    command.arg("fuzz").args(args.split(' ')).current_dir(root).output().unwrap()
}

/// Runs `sim fuzz`, checks that it reports no new finding, and returns its standard output.
#[track_caller]
fn report(root: &Path, args: &str) -> String {
    let output = fuzz(root, args);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn state(campaign: &Path) -> Value {
    serde_json::from_slice(&fs::read(campaign.join("campaign.json")).unwrap()).unwrap()
}

fn edit_state(campaign: &Path, edit: impl FnOnce(&mut Value)) {
    let mut edited = state(campaign);
    edit(&mut edited);
    fs::write(campaign.join("campaign.json"), edited.to_string()).unwrap();
}

fn set_format(campaign: &Path, format: u32) {
    edit_state(campaign, |state| state["v"] = format.into());
}

#[track_caller]
fn assert_stderr(output: &Output, text: &str) {
    assert!(String::from_utf8_lossy(&output.stderr).contains(text), "{output:?}");
}

/// Checks that `--show` refuses a test case, and names the cause and the release that prints it.
#[track_caller]
fn assert_retired(root: &Path, campaign: &str, id: &str, cause: &str) {
    let output = fuzz(root, &format!("--out {campaign} --show {id}"));
    assert!(output.status.code() == Some(2) && output.stdout.is_empty(), "{output:?}");
    assert_stderr(&output, cause);
    assert_stderr(&output, RELEASE);
}

#[test]
#[ignore = "slow"]
fn earlier_shards_merge_with_their_stored_findings() {
    let root = fixtures("earlier-merge");
    let merged = report(&root, "merge shard0 shard1 --out merged");
    assert!(
        merged.contains("in 12 test cases") && merged.contains("6 findings: 0 new, 6 known"),
        "{merged}"
    );
    assert!(merged.contains(LABEL), "{merged}");

    let saved = state(&root.join("merged"));
    let restart = "replicated-writes-survive: master-restarted-without-write";
    assert_eq!(saved["tally"]["broken"][restart]["count"], 2, "one hit in each shard");
    let name = "replicated-writes-survive-master-restarted-without-write-kill";
    let finding = root.join("merged/findings").join(name);
    assert!(!fs::read_to_string(finding.join("scenario.toml")).unwrap().contains("first.toml"));
    assert!(!finding.join("first.toml").exists(), "the generator of that test case is retired");
    assert_retired(&root, "merged", "3", "generator 1");
    assert!(report(&root, "merge merged").contains(LABEL), "the merged results are still old");
}

#[test]
fn earlier_campaign_is_reported_as_stored() {
    let root = fixtures("earlier-report");
    assert_eq!(report(&root, "report format2"), "format2/report.html\n");
    let page = fs::read_to_string(root.join("format2/report.html")).unwrap();
    assert!(
        page.contains("of 2 test cases") && page.contains("1 finding: 0 new, 1 known"),
        "{page}"
    );
    assert!(page.contains(LABEL), "{page}");
}

#[test]
#[ignore = "slow"]
fn resuming_moves_earlier_results_aside_and_starts_again() {
    let root = fixtures("earlier-resume");
    let before = state(&root.join("shard0"));
    fs::create_dir_all(root.join("shard0/findings/one")).unwrap();
    for file in ["scenario.toml", "notes.txt"] {
        fs::write(root.join("shard0/findings/one").join(file), file).unwrap();
    }
    // The time limit expires before the first test case.
    let resume = "--seeds 0..11 --shard 0/2 --out shard0 --for 1us";
    let output = fuzz(&root, resume);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("the earlier results are now in shard0"), "{stderr}");
    let stdout = report(&root, resume);
    assert!(stdout.contains("in 0 test cases") && !stdout.contains(LABEL), "{stdout}");

    let kept = root.join("shard0/earlier-checker");
    assert_eq!(state(&kept), before);
    assert_eq!(fs::read_to_string(kept.join("findings/one/notes.txt")).unwrap(), "notes.txt");
    assert!(kept.join("profile.toml").exists());

    for mixed in ["merge shard0 shard1", "merge shard1 shard0"] {
        let output = fuzz(&root, mixed);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains("shard1 has results of an earlier version of sim"), "{stderr}");
    }
}

#[test]
fn results_from_before_faults_composed_are_kept_apart() {
    let root = fixtures("format3");
    assert!(report(&root, "merge format3").contains(LABEL));
    let mixed = fuzz(&root, "merge format3 format2");
    let stderr = String::from_utf8_lossy(&mixed.stderr);
    assert!(stderr.contains("format2 has results of an earlier version of sim"), "{stderr}");

    // This campaign has already been restarted by an earlier release.
    let campaign = root.join("format3");
    let oldest = state(&root.join("format2"));
    fs::rename(root.join("format2"), campaign.join("earlier-checker")).unwrap();
    let before = state(&campaign);
    let resumed = report(&root, "--seeds 10..11 --out format3 --for 1us");
    assert!(resumed.contains("in 0 test cases"), "{resumed}");
    assert_eq!(state(&campaign.join("earlier-checker-3")), before);
    assert_eq!(state(&campaign.join("earlier-checker")), oldest);
}

#[test]
fn unknown_format_is_rejected() {
    let root = fixtures("format-unknown");
    set_format(&root.join("shard0"), 99);

    let output = fuzz(&root, "merge shard0");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains("format version 99"), "{stderr}");
}

#[test]
#[ignore = "slow"]
fn stored_counterexample_keeps_its_id_and_its_steps() {
    let root = fixtures("format6");
    let merged = fuzz(&root, "merge format6");
    let screen = String::from_utf8_lossy(&merged.stdout);
    assert_eq!(merged.status.code(), Some(1), "{merged:?}");
    assert!(screen.contains(LABEL) && screen.contains("--show 0-6156"), "{screen}");
    assert!(report(&root, "--out format6 --show 0-6156").contains("7000 7003 | rest for 5s"));
}

#[test]
#[ignore = "slow"]
fn a_campaign_of_revision_3_reports_replays_and_resumes() {
    let root = fixtures("format8");
    let before = state(&root.join("format8"));
    let merged = fuzz(&root, "merge format8");
    let screen = String::from_utf8_lossy(&merged.stdout);
    assert_eq!(merged.status.code(), Some(1), "{merged:?}");
    assert!(screen.contains(LABEL) && screen.contains("18 of 81 test cases"), "{screen}");
    assert!(report(&root, "--out format8 --show 0-6156").contains("7000 7003 | rest for 10s"));

    let search = "--exhaustive 1 --shapes two-way --durations 5T";
    let resumed = fuzz(&root, &format!("format8/ground.toml {search} --out format8"));
    let screen = String::from_utf8_lossy(&resumed.stdout);
    assert!(!screen.contains(LABEL) && screen.contains("of 81 test cases"), "{resumed:?}");
    assert_eq!(state(&root.join("format8/earlier-checker")), before);
}

#[test]
#[ignore = "slow"]
fn campaigns_of_revisions_4_to_7_report_replay_and_resume() {
    assert_reports_replays_and_resumes("format9");
    assert_reports_replays_and_resumes("format10");
    assert_reports_replays_and_resumes("format11");
    assert_reports_replays_and_resumes("format12");
}

const RUNBOOK_SEARCH: &str = "format12-runbook/scenario.toml --survive=node --runs 1";

/// Checks that a test case of `format12-runbook` runs its session and `steps`, and then fails.
#[track_caller]
fn assert_runbook_fails(scenario: &str, steps: &[&str]) {
    let replay = Project::with(&[("a.toml", scenario)]).sim("run a.toml");
    replay
        .assert(1, &["127.0.0.1:7003> role\n1) \"master\"", "expect workload app longest-outage"]);
    replay.assert(1, steps);
}

#[test]
#[ignore = "slow"]
fn the_test_cases_of_a_pasted_runbook_replay() {
    let root = fixtures("runbook-replay");
    let exported = fs::read_to_string(root.join("format12-runbook/case100007.toml")).unwrap();
    assert_runbook_fails(&exported, &["start redis-1", "partition redis-2 | rest for 10s"]);

    let shown = report(&root, &format!("{RUNBOOK_SEARCH} --show during-1-201"));
    assert_runbook_fails(&shown, &["stop redis-1", "kill redis-4"]);
    assert_retired(&root, "format12-runbook", "during-1-201", "generator 6");
}

#[test]
#[ignore = "slow"]
fn the_campaign_of_a_pasted_runbook_keeps_its_finding_and_resumes() {
    let root = fixtures("runbook-resume");
    let shown = report(&root, "--out format12-runbook --show 100007-ffa4");
    assert_runbook_fails(&shown, &["start redis-1", "partition redis-2 | rest for 10s"]);

    let resumed = fuzz(&root, &format!("{RUNBOOK_SEARCH} --out format12-runbook"));
    assert!(String::from_utf8_lossy(&resumed.stderr).contains(SET_ASIDE), "{resumed:?}");
    let screen = String::from_utf8_lossy(&resumed.stdout);
    assert!(screen.contains("exposed   4 windows"), "{resumed:?}");
}

fn assert_reports_replays_and_resumes(name: &str) {
    let root = fixtures(name);
    let merged = fuzz(&root, &format!("merge {name}"));
    assert_eq!(merged.status.code(), Some(1), "{merged:?}");
    assert!(String::from_utf8_lossy(&merged.stdout).contains("18 of 81 test cases"), "{merged:?}");
    let finding = report(&root, &format!("--out {name} --show 0-6156"));
    assert!(finding.contains("7000 7003 | rest for 10s"), "{finding}");

    let search = "--exhaustive 1 --shapes two-way --durations 5T";
    let resumed = fuzz(&root, &format!("{name}/ground.toml {search} --out {name}"));
    let screen = String::from_utf8_lossy(&resumed.stdout);
    assert!(!screen.contains(LABEL) && screen.contains("of 81 test cases"), "{resumed:?}");
}

#[test]
#[ignore = "slow"]
fn a_search_of_failure_domains_keeps_its_findings() {
    let root = fixtures("format9-survive");
    assert_retired(&root, "format9-survive", "25", "generator 3");
    assert_retired(&root, "format9-survive", "25-76a0", "generator 3");
    let finding = report(&root, "--out format9-survive --show 6-76a0");
    assert!(finding.contains("after 1088ms kill 7000 7002 7004"), "{finding}");

    let search = "format9-survive/ground.toml --survive --runs 2 --out format9-survive";
    let resumed = fuzz(&root, search);
    assert_stderr(&resumed, SET_ASIDE);
    assert!(String::from_utf8_lossy(&resumed.stdout).contains("restarts"), "{resumed:?}");
    assert_eq!(report(&root, "--out format9-survive/earlier-checker --show 6-76a0"), finding);
}

#[test]
fn the_current_format_with_a_retired_generator_is_archived() {
    const NAME: &str = "format13-generator3";

    let project = project_with(&[NAME]);
    let before = project.read(&format!("{NAME}/campaign.json"));
    project.sim(&format!("fuzz merge {NAME}")).assert(1, &[LABEL, "--show 0-76a0"]);
    project.sim(&format!("fuzz --out {NAME} --show 0-76a0")).assert(0, &["kill zone a"]);
    project.sim(&format!("fuzz --out {NAME} --show 1")).assert(2, &["generator 3", RELEASE]);

    let search = format!("fuzz {NAME}/ground.toml --survive=zone --runs 1 --out {NAME} --for 1us");
    assert!(project.sim(&search).stderr.contains(SET_ASIDE));
    assert_eq!(project.read(&format!("{NAME}/earlier-checker/campaign.json")), before);
    assert!(project.read(&format!("{NAME}/profile.toml")).contains("generator = 8"));

    // An interruption before the new state was saved leaves the old state beside the new profile.
    project.write(&format!("{NAME}/campaign.json"), &before);
    assert!(project.sim(&search).stderr.contains(SET_ASIDE));
    project.sim(&search).assert_lacks(SET_ASIDE);
}

#[test]
fn a_retired_generator_with_the_same_test_cases_still_shows_them() {
    let project = project_with(&["format2", "format3"]);
    let current = project.sim("fuzz --profile format3/profile.toml --show 10").stdout;
    assert_eq!(project.sim("fuzz --out format3 --show 10").assert(0, &[]).stdout, current);
    project.sim("fuzz --out format2 --show 10").assert(2, &["generator 1", RELEASE]);
}

#[test]
#[ignore = "slow"]
fn a_resumed_shard_merges_with_a_new_one() {
    let root = fixtures("generators");
    report(&root, "--seeds 0..3 --shard 0/2 --out old");
    let profile = root.join("old/profile.toml");
    let text = fs::read_to_string(&profile).unwrap();
    fs::write(profile, text.replace("generator = 8", "generator = 3")).unwrap();

    report(&root, "--seeds 0..3 --shard 0/2 --out old");
    assert!(!root.join("old/earlier-checker").exists(), "both generators have these test cases");
    report(&root, "--seeds 0..3 --shard 1/2 --out new");
    assert!(report(&root, "merge old new").contains("in 4 test cases"));
}

/// Returns the command of `format9-valkey` for a version, with a limit that leaves it no time.
fn resume_as(version: &str) -> String {
    format!("format9-valkey/shop.toml --seeds 0..1 --as {version} --out format9-valkey --for 1us")
}

#[test]
#[ignore = "slow"]
fn a_series_that_has_got_its_own_model_resumes() {
    let root = fixtures("former-model");
    let campaign = root.join("format9-valkey");
    let before = state(&campaign);
    assert_stderr(&fuzz(&root, &resume_as("valkey-9.0")), SET_ASIDE);
    assert_eq!(state(&campaign.join("earlier-checker")), before);
    for file in ["profile.toml", "ground.toml"] {
        let read = |dir: &Path| fs::read_to_string(dir.join(file)).unwrap();
        assert!(read(&campaign).contains("valkey-9.0"));
        assert!(read(&campaign.join("earlier-checker")).contains("valkey-9.1"));
    }

    // An interruption before the new state was saved leaves the old state beside the new settings.
    fs::copy(campaign.join("earlier-checker/campaign.json"), campaign.join("campaign.json"))
        .unwrap();
    assert_stderr(&fuzz(&root, &resume_as("valkey-9.0")), SET_ASIDE);

    let again = fuzz(&root, &resume_as("valkey-9.0"));
    assert!(String::from_utf8_lossy(&again.stdout).contains("in 0 test cases"), "{again:?}");
    assert_stderr(&fuzz(&root, &resume_as("valkey-9.1")), REFUSED);
}

#[test]
#[ignore = "slow"]
fn a_campaign_of_a_listing_keeps_its_findings_and_resumes() {
    let root = fixtures("format10-listing");
    let campaign = root.join("format10-listing");
    assert_retired(&root, "format10-listing", "6", "format 10, whose numbering");
    assert!(report(&root, "--out format10-listing --show 4-c929").contains("kill 10.1.2.13:6379"));

    // Format 9 differs only in being earlier than that of any build with this test.
    set_format(&campaign, 9);
    let search = "format10-listing/nodes.txt --survive=host --runs 1 --out format10-listing \
                  --for 1us --set config.cluster-node-timeout=";
    assert_stderr(&fuzz(&root, &format!("{search}500")), SET_ASIDE);
    let base = fs::read_to_string(campaign.join("ground.toml")).unwrap();
    assert!(base.contains("appendonly") && !base.contains(",fail"), "{base}");
    assert_stderr(&fuzz(&root, &format!("{search}500")), "schedules in");
}

#[test]
fn the_package_version_does_not_matter() {
    let project = project_with(&["format12", "format13"]);
    for name in ["format12", "format13"] {
        edit_state(&project.path(name), |state| state["program"] = "0.0.9".into());
    }
    project.sim("fuzz merge format12").assert(1, &["18 of 81 test cases"]);
    project.sim("fuzz --seeds 19..19 --out format13").assert(0, &["1 finding"]);
}

#[test]
fn an_older_campaign_is_archived_whatever_its_script() {
    let project = project_with(&["format12-sleep"]);
    let before = project.read("format12-sleep/ground.toml");
    let search = "--seeds 1..1 --out format12-sleep --for 1us";

    for other in ["--shard 0/2", "--profile partitions"] {
        project.sim(&format!("fuzz {search} {other}")).assert(2, &[REFUSED]);
    }
    project.sim(&format!("fuzz format12-sleep/runbook.toml {search}")).assert(0, &[SET_ASIDE]);
    assert_eq!(project.read("format12-sleep/earlier-checker/ground.toml"), before);

    // The current format is still compared.
    project.sim(&format!("fuzz {search}")).assert(2, &["a different scenario"]);
}

#[test]
fn an_archived_scenario_does_not_stay_in_force() {
    let project = project_with(&["format12-sleep"]);
    let search = "fuzz --seeds 1..1 --out format12-sleep --for 1us";
    project.sim(search).assert(0, &[SET_ASIDE]).assert_lacks("your changes");
    project.sim(search).assert(0, &[]).assert_lacks(SET_ASIDE);
    assert!(project.has("format12-sleep/earlier-checker/ground.toml"));
}

#[test]
fn an_older_campaign_keeps_its_verdict() {
    const VERDICT: &str = "EXPOSED during the script (stored verdict, format 12)";
    const WINDOW: &str = "--out format12-exposed --show during-1-0";

    let project = project_with(&["format12-exposed"]);
    let original = project.read("format12-exposed/report.html");
    project.sim("fuzz merge format12-exposed").assert(0, &[VERDICT, LABEL, "held in 18", WINDOW]);

    project.sim("fuzz report format12-exposed").assert(0, &["is kept as"]);
    let page = project.read("format12-exposed/report.html");
    assert!(page.contains(VERDICT) && page.contains("--out . --show during-1-0"), "{page}");
    assert_eq!(project.read("format12-exposed/report.old.html"), original);
}

#[test]
fn a_promise_without_a_stored_result_is_blamed_on_the_format() {
    let project = project_with(&["format12-exposed"]);
    edit_state(&project.path("format12-exposed"), |state| {
        state["tally"]["promises"] = serde_json::json!({});
    });
    project.sim("fuzz merge format12-exposed").assert(4, &["UNDECIDED", "in an older format"]);
}

#[test]
fn a_released_search_of_failure_domains_reports_replays_and_resumes() {
    let project = project_with(&["format13-survive"]);
    let released = project.read("format13-survive/during-1-0.toml");
    let show = "fuzz --out format13-survive --show during-1-0";
    unwrapped(project.sim("fuzz merge format13-survive"))
        .assert(0, &["EXPOSED for up to 6ms", "the cluster that it leaves survives each loss"]);
    assert_eq!(project.sim(show).stdout, released);

    let search = "format13-survive/runbook.toml --survive=node --runs 1 --out format13-survive";
    project.sim(&format!("fuzz {search}")).assert(0, &["a fault is fatal only for"]);
    assert_eq!(state(&project.path("format13-survive"))["case_texts"]["during-1-0"], released);
}

#[test]
#[ignore = "slow"]
fn every_test_case_in_a_report_is_shown_from_its_stored_text() {
    let project = project_with(&["format13-survive"]);
    let search = "format13-survive/runbook.toml --survive=node --runs 1 --out part";
    project.sim(&format!("fuzz {search}")).assert(0, &[]);
    let merged = project.sim("fuzz merge part --out all --format json");
    let summary: Value = serde_json::from_str(merged.stdout.lines().last().unwrap()).unwrap();

    let report = project.read("all/report.txt");
    let mut ids = Vec::new();
    for marker in ["--show ", "With all its faults, seed "] {
        let rests = report.split(marker).skip(1);
        ids.extend(rests.map(|rest| rest.split([' ', ')', ',']).next().unwrap().to_owned()));
    }
    ids.extend(
        summary["partial_cuts"].as_array().unwrap().iter().map(|cut| cut["seed"].to_string()),
    );
    assert!(ids.len() > 4, "{report}");

    // No test case can be generated without these.
    fs::remove_file(project.path("all/ground.toml")).unwrap();
    fs::remove_file(project.path("all/profile.toml")).unwrap();
    for id in ids {
        project.sim(&format!("fuzz --out all --show {id}")).assert(0, &["[script]"]);
    }
}

#[test]
fn a_stored_search_of_a_cluster_keeps_its_counts_of_harm() {
    let project = project_with(&["format14"]);
    assert!(project.read("format14/report.txt").contains("median 76, worst 76"));
    unwrapped(project.sim("fuzz merge format14"))
        .assert(1, &[LABEL, "lose writes 1 76 76", "have an outage 1 6.10 s 6.10 s"]);
}

#[test]
#[ignore = "slow"]
fn a_campaign_with_a_password_reports_replays_and_resumes_without_it() {
    let project = project_with(&["format14"]);
    let before = project.read("format14/campaign.json");
    assert!(before.contains("hunter2"));

    let merged = project.sim("fuzz merge format14 --out merged");
    merged.assert(1, &[LABEL, "FAILED: a promise is broken in 1 of 1", "--show 2-86e1"]);
    project.sim("fuzz report format14").assert(0, &[]);
    assert!(!project.read("format14/report.html").contains("hunter2"));
    for (name, text) in project.files("merged") {
        assert!(!text.contains("hunter2"), "{name}");
    }

    let shown = project.sim("fuzz --out format14 --show 2-86e1");
    project.write("finding.toml", &shown.assert(0, &["hidden-1"]).assert_lacks("hunter2").stdout);
    project.sim("run finding.toml").assert(1, &["expect workload app lost = 0", "35 lost"]);

    project.write("scenario.toml", &project.read("format14/input.toml"));
    let resumed = project.sim("fuzz scenario.toml --seeds 2..2 --out format14 --for 1us");
    assert!(resumed.stderr.contains(SET_ASIDE), "{}", resumed.stderr);
    assert_eq!(project.read("format14/earlier-checker/campaign.json"), before);
}

/// Asserts that `current` has every value of `stored`. A later release may add fields.
#[track_caller]
fn assert_includes(current: &Value, stored: &Value, path: &str) {
    match stored {
        Value::Object(fields) => {
            for (name, field) in fields {
                assert_includes(&current[name], field, &format!("{path}.{name}"));
            }
        }
        Value::Array(items) => {
            assert_eq!(current.as_array().map(Vec::len), Some(items.len()), "{path}");
            for (index, item) in items.iter().enumerate() {
                assert_includes(&current[index], item, &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(current, stored, "{path}"),
    }
}

#[test]
#[ignore = "slow"]
fn a_stored_search_of_failure_domains_keeps_its_table_and_its_fields() {
    let table = ["each of 3 hosts", "restarted at once", "a master's shard LOSES"];
    let procedure = ["leaves 7000 unable to sync", "after it: restarts 6 fail"];
    for (name, rows) in
        [("format14-survive", &table[..]), ("format15-survive", &table), ("format15", &procedure)]
    {
        let project = project_with(&[name]);
        unwrapped(project.sim(&format!("fuzz merge {name}"))).assert(1, rows).assert(1, &[LABEL]);
        project.sim(&format!("fuzz report {name} -o a.html")).assert(0, &[]);
        assert!(project.read("a.html").contains("restart"), "{name}");

        let json = project.sim(&format!("fuzz merge {name} --format json")).stdout;
        let current: Value = serde_json::from_str(json.lines().last().unwrap()).unwrap();
        let mut stored: Value =
            serde_json::from_str(&project.read(&format!("{name}/summary.json"))).unwrap();
        assert!(stored["domains"].as_array().is_some_and(|domains| domains.len() >= 6));

        // These sentences describe the run that has written the campaign.
        stored.as_object_mut().unwrap().remove("notes");
        for promise in stored["promises"].as_array_mut().unwrap() {
            promise.as_object_mut().unwrap().remove("text");
        }
        assert_includes(&current, &stored, name);
    }
}
