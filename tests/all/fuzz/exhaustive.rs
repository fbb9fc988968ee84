//! Tests `sim fuzz --exhaustive`: its verdicts, its errors, and splitting it into shards.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::process::sim_command;
use crate::support::size::sample;

/// A search of three schedules, which are too short to cause a failover.
const BRIEF: &str =
    "masters.toml --exhaustive 1 --shapes two-way,one-way --durations 0.1T --runs 1";
const MASTERS: &str =
    "[config]\ncluster-node-timeout = 1000\n[cluster]\nmasters = 3\nformed = true\n";

/// Creates a scratch directory that contains `masters.toml`.
fn scratch_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("masters.toml"), format!("{MASTERS}[script]\nsteps = []")).unwrap();
    dir
}

/// Runs `sim`, checks its exit code, and returns its standard output and standard error.
#[track_caller]
fn sim(dir: &Path, args: &str, code: i32) -> (String, String) {
    let mut command = sim_command();
    let output = command.args(args.split(' ')).current_dir(dir).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{args}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[test]
#[ignore = "slow"]
fn only_a_complete_search_claims_that_there_is_no_violation() {
    let dir = scratch_dir("exhaustive-shards");
    let (single, stderr) = sim(&dir, &format!("fuzz {BRIEF}"), 0);
    assert!(stderr.starts_with("3 schedules in 3 test cases\nestimated time: "), "{stderr}");
    let verdict = "Violations: none among all 3 schedules within these bounds:\n  \
                   1 partition lasting 0.1T, 1 seed each\n  \
                   two-way or one-way, between 3 nodes; T = 1s\n  \
                   assumed equivalent if set up alike: replicas, shards (key counts within 50%)\n";
    assert!(single.contains(verdict), "{single}");

    for (shard, count) in [(0, 2), (1, 1)] {
        let (part, _) = sim(&dir, &format!("fuzz {BRIEF} --shard {shard}/2 --out part{shard}"), 0);
        assert!(part.contains(&format!("Incomplete search: {count} of 3 test cases")), "{part}");
    }
    let (partial, _) = sim(&dir, "fuzz merge part0", 4);
    assert!(!partial.contains("none among"), "{partial}");
    assert_eq!(sim(&dir, "fuzz merge part0 part1", 0).0, single);

    sim(&dir, "fuzz merge part1 part0 --out all", 0);
    for (name, is_complete) in [("all", true), ("part0", false)] {
        sim(&dir, &format!("fuzz report {name}"), 0);
        let page = fs::read_to_string(dir.join(name).join("report.html")).unwrap();
        assert_eq!(page.contains("none among all 3 schedules"), is_complete, "{page}");
    }
}

#[test]
#[ignore = "slow"]
fn search_that_runs_out_of_time_is_incomplete_and_resumes() {
    let dir = scratch_dir("exhaustive-resume");
    let (stdout, _) = sim(&dir, &format!("fuzz {BRIEF} --out hunt --for 1us"), 4);
    assert!(stdout.contains("Incomplete search: 0 of 3"), "{stdout}");
    assert!(!stdout.contains("none among"), "{stdout}");
    let (stdout, _) = sim(&dir, &format!("fuzz {BRIEF} --out hunt"), 0);
    assert!(stdout.contains("none among all 3 schedules"), "{stdout}");

    for other in [&format!("{BRIEF} --durations 2T"), "masters.toml --seeds 0..2"] {
        let (_, stderr) = sim(&dir, &format!("fuzz {other} --out hunt"), 2);
        assert!(stderr.contains("different bounds"), "{stderr}");
    }
    sim(&dir, &format!("fuzz {BRIEF} --durations 0.2T --shard 5/6 --out other"), 0);
    assert!(sim(&dir, "fuzz merge hunt other", 2).1.contains("different bounds"));
}

#[test]
#[ignore = "slow"]
fn a_retired_numbering_is_refused_until_the_search_is_resumed() {
    let dir = scratch_dir("exhaustive-stored");
    let search = format!("fuzz {BRIEF} --durations 0.2T --out hunt");
    sim(&dir, &search, 0);
    let first_case = || sim(&dir, "fuzz --out hunt --show 0", 0).0;

    let path = dir.join("hunt/campaign.json");
    let mut state: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    state["v"] = 5.into();
    fs::write(path, state.to_string()).unwrap();
    let (_, refusal) = sim(&dir, "fuzz --out hunt --show 0", 2);
    assert!(refusal.contains("format 5, whose numbering") && refusal.contains("c99497dd"));
    let (stored, _) = sim(&dir, "fuzz merge hunt", 0);
    assert!(stored.contains("stored results") && !stored.contains("none among"), "{stored}");

    assert!(sim(&dir, &search, 0).1.contains("all test cases run again"));
    assert!(first_case().contains("for 200ms"));
}

#[test]
fn promise_about_the_nodes_is_not_checked_after_permanent_partitions() {
    let dir = scratch_dir("exhaustive-healed");
    let scenario = format!("{MASTERS}[script]\nsteps = ['expect cluster ok']");
    fs::write(dir.join("masters.toml"), scenario).unwrap();
    let (stdout, _) = sim(&dir, "fuzz masters.toml --exhaustive 1 --shard 998/999", 0);
    assert!(stdout.contains("30T or forever, 3 seeds each"), "{stdout}");
    let (_, stderr) = sim(
        &dir,
        "fuzz masters.toml --exhaustive 1 --durations forever --runs 1 --fail-on promises",
        4,
    );
    assert!(stderr.contains("no test case could check"), "{stderr}");
}

#[test]
fn invalid_bounds_are_usage_errors() {
    let dir = scratch_dir("exhaustive-errors");
    for (args, message) in sample(
        3,
        [
            ("--exhaustive 0", "1..=4"),
            ("--exhaustive 4", "too many ways to partition 6 nodes"),
            ("--exhaustive 1 --runs 4000000000", "more than a billion"),
            ("--exhaustive 1 --durations 9s", "a multiple of the node timeout"),
            ("--exhaustive 2 --durations forever", "no schedule of 2 partitions"),
            ("--exhaustive 1 --shapes round", "`two-way`, `one-way` or `bridged`"),
            ("--exhaustive 1 --between zones", "not assigned to any of the cluster's zones"),
            ("--exhaustive 1 --seeds 0..9", "cannot be used with"),
            ("--exhaustive 1 --show 945", "test cases 0 to 944"),
            ("--durations 1T", "--exhaustive"),
        ],
    ) {
        let (_, stderr) = sim(&dir, &format!("fuzz {args}"), 2);
        assert!(stderr.contains(message), "{args}: {stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn broken_promise_is_shrunk_to_one_partition() {
    let dir = scratch_dir("exhaustive-promise");
    let search = |quorum: &str, code| {
        let scenario = format!(
            "{MASTERS}replicas-per-master = 1\n[[workload]]\nname = 'shop'\nrate = 10\n{quorum}\n\
             [script]\nsteps = ['expect workload shop lost = 0']"
        );
        fs::write(dir.join("shop.toml"), scenario).unwrap();
        let bounds = "--exhaustive 1 --shapes two-way --durations 5T --runs 1";
        sim(&dir, &format!("fuzz shop.toml {bounds} --out hunt{code}"), code).0
    };
    // An isolated master acknowledges writes that its replica never receives.
    let unconfirmed = search("", 1);
    assert!(unconfirmed.contains("Searched all 9 schedules"), "{unconfirmed}");
    let mut findings = fs::read_dir(dir.join("hunt1/findings")).unwrap().flatten();
    let name = findings.find(|it| it.file_name().to_string_lossy().starts_with("promise")).unwrap();
    let shrunk = fs::read_to_string(name.path().join("scenario.toml")).unwrap();
    assert_eq!(shrunk.matches("| rest").count(), 1, "{shrunk}");
    sim(&dir, &format!("run hunt1/findings/{}/scenario.toml", name.file_name().display()), 1);

    let confirmed = search("wait = 1", 0);
    assert!(confirmed.contains("lost = 0: held in 9;"), "{confirmed}");
}
