//! Tests of extreme values and interruptions: accepted input must terminate, and rejected input
//! must get a clear error.

use std::path::PathBuf;
use std::process::Output;

#[cfg(unix)]
use crate::support::process::clean_command;
use crate::support::process::sim_command;
use crate::support::size::sample;

/// A scenario header for a formed cluster of six nodes.
const CLUSTER: &str = "[cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n";

/// Returns the rendered diagnostics for an invalid scenario.
#[track_caller]
fn refused(text: &str) -> String {
    match sim_scenario::load("a.toml", text.as_bytes(), &[]) {
        Ok(_) => panic!("accepted: {text}"),
        Err(rejected) => rejected.render(),
    }
}

fn steps(steps: &str) -> String {
    format!("{CLUSTER}[script]\nsteps = [{steps}]\n")
}

#[test]
fn step_that_could_outlast_the_limit_is_rejected() {
    const MESSAGE: &str = "this step could run past the time limit";
    for step in [
        "wait 0s..18446744073709551615us",
        "wait 1s..61m",
        "flap 7000 | rest every 1s for 100000h",
        "after 1s flap 7000 | rest every 1s for 100000h",
        "swizzle 7000 7001 every 100000h",
    ] {
        let error = refused(&steps(&format!("'{step}', 'wait 1s'")));
        assert!(error.contains(MESSAGE) && error.contains("a.toml:6:11"), "{step}: {error}");
    }
    let fits = steps("'wait 1s..59m', 'flap 7000 | rest every 1s for 30s'");
    assert!(sim_scenario::load("a.toml", fits.as_bytes(), &[]).is_ok());
}

#[test]
fn ranges_with_too_many_numbers_are_rejected_before_they_are_expanded() {
    const MESSAGE: &str = "the ranges of the script have more than 4096000 numbers";
    let copies = " {0..16383}".repeat(251);
    for step in [
        format!("'redis-cli cluster addslots{copies}'"),
        format!("'on 7000 cluster addslots{copies}'"),
        format!("'expect exists{copies} = 0'"),
        "{ repeat = 251, steps = ['on 7000 exists {0..16383}'] }".to_owned(),
    ] {
        let error = refused(&steps(&step));
        assert!(error.contains(MESSAGE) && error.contains("a.toml:6:"), "{error}");
    }

    let quoted = format!("'redis-cli -p 7000 del{}'", r#" "{0..16383}""#.repeat(251));
    for step in [&quoted, "{ repeat = 251, steps = ['on 7000 exists {0..9}'] }"] {
        assert!(sim_scenario::load("a.toml", steps(step).as_bytes(), &[]).is_ok(), "{step}");
    }
}

#[test]
fn errors_name_the_invalid_value() {
    let script = "[script]\nsteps = ['wait 1s']\n";
    let one = |before: &str, cluster: &str| format!("{before}[cluster]\n{cluster}\n{script}");
    for (text, message, times) in [
        (steps("'redis-cli -p 65536 ping'"), "port 65536 is out of range", 1),
        (steps("'redis-cli -p -1 ping'"), "port -1 is out of range", 1),
        (one("", "masters = 6\nformed = true\nzones = ['a<', 'b']"), "invalid zone name", 1),
        (one("", "masters = 6\nformed = true\nzones = ['a<', 'b']"), "no node is in zone", 0),
        (one("", "masters = 1\nreplicas-per-master = 65535"), "replicas-per-master = 65535", 1),
        (one("start = 9999-12-31T23:59:59Z\n", "masters = 1"), "must be between 1970-01-02 and", 1),
        (one("start = 1970-01-01T00:00:00Z\n", "masters = 1"), "must be between 1970-01-02 and", 1),
    ] {
        let error = refused(&text);
        assert_eq!(error.matches(message).count(), times, "{message}: {error}");
    }
}

/// Builds a minimal valid scenario and sets `key` in `table` to `value`.
fn scenario_with(table: &str, key: &str, value: &str) -> String {
    let tables = [
        ("", "title", "'t'"),
        ("cluster", "masters", "3"),
        ("cluster", "formed", "true"),
        ("[workload]", "name", "'w'"),
        ("[workload]", "started", "true"),
        ("[node]", "port", "8000"),
        ("script", "steps", "['wait 1s']"),
        (table, key, value),
    ];
    let mut text = String::new();
    for name in
        ["", "cluster", "disk", "host", "network", "session", "[workload]", "[node]", "script"]
    {
        if !name.is_empty() {
            text += &format!("[{name}]\n");
        }
        for (at, (owner, other, value)) in tables.iter().enumerate() {
            if *owner == name && ((owner, other) != (&table, &key) || at == tables.len() - 1) {
                text += &format!("{other} = {value}\n");
            }
        }
    }
    text
}

/// Asserts that loading `value` either succeeds or gives a short error with a source location.
#[track_caller]
fn assert_accepted_or_short_error(table: &str, key: &str, value: &str) {
    const SHORT: usize = 6_000;
    let text = scenario_with(table, key, value);
    let Err(rejected) = sim_scenario::load("a.toml", text.as_bytes(), &[]) else { return };
    let error = rejected.to_string();
    let shown = value.get(..value.len().min(40));
    assert!(error.contains("--> a.toml:"), "{table} {key} = {shown:?}: {error}");
    assert!(error.len() < SHORT, "{table} {key} = {shown:?} takes {} bytes", error.len());
}

#[test]
fn extreme_values_are_accepted_or_briefly_rejected() {
    let schema = sim_scenario::schema();
    let long = format!("'{}'", "x".repeat(100_000));
    let words =
        ["''", "'0'", "'0s'", "'18446744073709551615us'", "'1h..0s'", "'-1%'", "'nan'", "'/'"];
    let numbers = ["0", "-1", "65535", "4294967295", "9223372036854775807"];
    let cases = [
        ("", None),
        ("cluster", Some("ClusterTable")),
        ("disk", Some("DiskTable")),
        ("host", Some("HostTable")),
        ("network", Some("NetworkTable")),
        ("session", Some("SessionTable")),
        ("[workload]", Some("WorkloadTable")),
        ("[node]", Some("NodeTable")),
    ];
    for (table, name) in sample(1, cases) {
        let described = name.map_or(&schema, |name| &schema["$defs"][name]);
        for (key, about) in described["properties"].as_object().unwrap() {
            let kind = about["type"].to_string();
            let values: Vec<&str> = match () {
                () if kind.contains("string") => words.into_iter().chain([long.as_str()]).collect(),
                () if kind.contains("integer") => numbers.to_vec(),
                () if kind.contains("array") && !table.is_empty() => vec!["[]", "['']", "[0]"],
                () => Vec::new(),
            };
            for value in values {
                assert_accepted_or_short_error(table, key, value);
            }
        }
    }
}

fn sim(args: &[&str]) -> Output {
    sim_command().args(args).output().unwrap()
}

fn path(name: &str) -> String {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    path.to_str().unwrap().to_owned()
}

#[test]
fn no_output_replaces_an_input_or_another_kind_of_file() {
    let scenario = steps("'kill 7000', 'wait 5s'");
    let (mine, notes) = (path("limits-mine.toml"), path("limits-notes.txt"));
    std::fs::write(&mine, &scenario).unwrap();
    std::fs::write(&notes, "buy milk\n").unwrap();
    for output in [&mine, &notes] {
        let before = std::fs::read(output).unwrap();
        let page: &[&str] = &["page", &mine, "-o", output];
        for args in [page, &["sweep", &mine, "--seeds", "0..1", "--output", output]] {
            let result = sim(args);
            assert_eq!(result.status.code(), Some(2), "{args:?}");
            assert!(String::from_utf8_lossy(&result.stderr).contains("choose another path"));
            assert_eq!(std::fs::read(output).unwrap(), before);
        }
    }
    let csv = path("limits.csv");
    for format in ["csv", "json", "svg", "text", "csv"] {
        let args = ["sweep", &mine, "--seeds", "0..1", "--format", format, "--output", &csv];
        assert_eq!(
            sim(&args).status.code(),
            Some(0),
            "{format} should overwrite the previous result"
        );
    }
    let html = path("limits.html");
    for _ in 0..2 {
        assert_eq!(sim(&["page", &mine, "-o", &html]).status.code(), Some(0));
    }
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn interrupted_sweep_prints_partial_results() {
    assert!(assert_interrupted_sweep("1") > 0);
    // With several jobs, the first seed may be among the cancelled runs.
    assert_interrupted_sweep("2");
}

/// Returns the number of runs that the sweep printed.
#[cfg(unix)]
fn assert_interrupted_sweep(jobs: &str) -> usize {
    use rustix::process::{Pid, Signal, kill_process};
    use sim_servers::process::{ProcessGroup, TerminalProgram};

    use crate::support::served::wait_until;

    let mine = path("limits-long.toml");
    std::fs::write(&mine, steps("'kill 7000', 'wait 5s'")).unwrap();
    let earlier = path("limits-earlier.csv");
    std::fs::write(&earlier, "row,seed,ending\n").unwrap();

    // At a terminal, the progress line shows when some runs are complete.
    let mut shell = clean_command("sh");
    shell.args([
        "-c",
        r#"stty rows 24 cols 200; echo $$ >&2; exec "$0" "$@""#,
        env!("CARGO_BIN_EXE_sim"),
    ]);
    shell.args(["sweep", &mine, "--seeds", "7..9999999", "--jobs", jobs]);
    shell.args(["--format", "csv", "--output", &earlier]);
    let group = ProcessGroup::new(None).unwrap();
    let mut sweep = TerminalProgram::start(&group, &mut shell, true).unwrap();
    wait_until("a run is complete", || {
        let screen = sweep.screen_text();
        screen.matches(" of 9999993 runs").count() > screen.matches(" 0 of 9999993 runs").count()
    });
    let pid = sweep.screen_text().lines().next().unwrap().parse().unwrap();
    kill_process(Pid::from_raw(pid).unwrap(), Signal::INT).unwrap();
    wait_until("the sweep exits", || sweep.exit_code().is_some());

    let code = sweep.exit_code();
    let (stderr, rows) = sweep.into_output();
    let seeds = rows.lines().filter_map(|row| row.strip_prefix("run,")?.split(',').next());
    let seeds: Vec<u64> = seeds.map(|seed| seed.parse().unwrap()).collect();
    assert_eq!(code, Some(130), "{stderr}");
    assert!(seeds.iter().copied().eq((7..).take(seeds.len())), "the seeds should be consecutive");
    let (before, after) = stderr.split_once(" of 9,999,993 seeds").expect(&stderr);
    let done = before.rsplit(' ').next().unwrap().replace(',', "");
    assert_eq!(done, seeds.len().to_string(), "{stderr}");
    assert!(after.contains("the output file was left unchanged"), "{stderr}");
    assert_eq!(std::fs::read_to_string(earlier).unwrap(), "row,seed,ending\n");
    seeds.len()
}
