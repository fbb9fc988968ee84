//! Tests for `sim verify`: invalid input, cleanup, and comparisons with real servers.
#![cfg(unix)]

mod allowlist;
mod random;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use rustix::process::{Pid, test_kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::process::{sim_command, write_script};
use crate::support::real::Binaries;
use crate::support::served::wait_until;
use crate::support::size::extended;

fn sim(args: &[&str]) -> Output {
    sim_command().arg("verify").args(args).output().unwrap()
}

fn stderr_of_failure(args: &[&str]) -> String {
    let output = sim(args);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    stderr
}

/// Writes a fake `redis-server` that answers `--version` and otherwise runs the shell command
/// `script`.
fn mock_server(dir: &TempDir, script: &str) -> PathBuf {
    let path = dir.path().join("redis-server");
    let version = "Redis server v=6.2.14 sha=0:0 malloc=libc bits=64 build=0";
    let text = format!(
        "#!/bin/sh\nif [ \"$1\" = --version ]; then echo '{version}'; exit; fi\n{script}\n"
    );
    write_script(&path, &text);
    fs::write(dir.path().join("redis-cli"), "").unwrap();
    path
}

/// Returns the directories that were not cleaned up.
fn left_behind(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.is_dir()).collect()
}

#[test]
fn non_server_program_is_rejected() {
    for (program, expected) in [
        ("/bin/echo", "is not a Redis or Valkey server"),
        ("/no/such/server", "cannot run /no/such/server"),
    ] {
        let stderr = stderr_of_failure(&["@master_dies", "--server", program]);
        assert!(stderr.contains(expected) && stderr.contains("hint"), "{stderr}");
    }
}

#[test]
fn unsupported_step_is_rejected_with_its_line() {
    let dir = tempfile::tempdir().unwrap();
    let server = mock_server(&dir, "exit 1");
    let server = server.to_str().unwrap();
    let stderr = stderr_of_failure(&["@power_failure", "--backend=wall-clock", "--server", server]);
    assert!(
        stderr.contains("`power-off all` is not supported on real servers in wall-clock time"),
        "{stderr}"
    );
    assert!(stderr.contains("@power_failure:"), "the line: {stderr}");
    assert!(stderr.contains("only the server process can be stopped"), "{stderr}");
}

#[test]
fn server_startup_failure_shows_its_output() {
    let dir = tempfile::tempdir().unwrap();
    let server = mock_server(&dir, "echo 'Bad directive or wrong number of arguments'; exit 1");
    let output = sim_command()
        .args(["verify", "@master_dies", "--backend=wall-clock", "--server"])
        .arg(&server)
        .env("TMPDIR", dir.path())
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("Bad directive or wrong number of arguments"), "{stderr}");
    assert_eq!(left_behind(dir.path()), [] as [PathBuf; 0]);
}

#[cfg(target_os = "linux")]
#[test]
fn scenario_that_needs_the_wall_clock_falls_back_to_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = mock_server(&dir, "echo 'the mock was started'; exit 1");
    let scenario = dir.path().join("a.toml");
    let text = "config.cluster-announce-port = 6000
        cluster = { masters = 3, formed = true }
        script.steps = ['wait 1s']";
    fs::write(&scenario, text).unwrap();
    let args = [scenario.to_str().unwrap(), "--server", server.to_str().unwrap()];
    let stderr = stderr_of_failure(&args);
    assert!(stderr.contains("using the wall clock instead of virtual time"), "{stderr}");
    assert!(stderr.contains("the mock was started"), "{stderr}");
    let stderr = stderr_of_failure(&[&args[..], &["--backend=virtual"]].concat());
    assert!(!stderr.contains("the mock was started"), "{stderr}");
}

#[test]
fn nothing_is_left_running_if_the_program_is_killed() {
    let dir = tempfile::tempdir().unwrap();
    let pid_file = dir.path().join("pid");
    // Several servers start, so each appends its line rather than truncating the file.
    let server = mock_server(&dir, r#"echo $$ >>"${0%/*}/pid"; exec sleep 300"#);
    let mut program = sim_command()
        .args(["verify", "@master_dies", "--backend=wall-clock", "--server"])
        .arg(&server)
        .env("TMPDIR", dir.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let pid = || {
        let text = fs::read_to_string(&pid_file).ok()?;
        Pid::from_raw(text.split_once('\n')?.0.parse().ok()?)
    };
    wait_until("a server is started", || pid().is_some());
    let pid = pid().unwrap();
    program.kill().unwrap();
    program.wait().unwrap();
    wait_until("the server is gone", || test_kill_process(pid).is_err());
    wait_until("its files are gone", || left_behind(dir.path()).is_empty());
}

/// How closely a real run must match the simulation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strictness {
    Everything,
    /// Compares only the final CLUSTER NODES output and whether all steps completed, since races
    /// can have a different outcome in each run.
    End,
}

/// Scenarios that may end in a different state on real servers, because of a slot ownership race.
const OTHER_ENDS: [&str; 1] = ["two_reshards_lose_slots"];

/// Returns true if even the logs agree, which the verdict does not require.
fn has_same_logs(report: &Value) -> bool {
    let mut logs = report["texts"].as_array().unwrap().iter().filter(|text| text["kind"] == "log");
    logs.all(|text| text["differences"].as_array().unwrap().is_empty())
}

/// Returns true if the report has no differences that matter at this strictness.
fn is_match(report: &Value, strictness: Strictness) -> bool {
    let texts = report["texts"].as_array().unwrap().iter();
    let mut nodes = texts.filter(|text| text["kind"] == "nodes");
    report["same"] == true && has_same_logs(report)
        || strictness == Strictness::End
            && report["done"]["verdict"] == "same"
            && nodes.all(|text| text["differences"].as_array().unwrap().is_empty())
}

/// Compares scenarios with real servers, three at a time.
fn assert_same(scenarios: &[PathBuf], options: &[&str], strictness: Strictness) {
    let server = Binaries::find().path("redis-server");
    let refused = AtomicUsize::new(0);
    let compare = |scenario: &Path| {
        let (scenario, server) = (scenario.to_str().unwrap(), server.to_str().unwrap());
        let output =
            sim(&[&[scenario, "--server", server, "--format=json", "--seed=0"], options].concat());
        // Skip scenarios with steps that real servers do not support.
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        let is_refused = errors.contains("is not supported on real servers");
        refused.fetch_add(usize::from(is_refused), Ordering::Relaxed);
        let report = serde_json::from_slice(&output.stdout);
        let has_other_end = OTHER_ENDS.iter().any(|name| scenario.contains(name));
        let is_same = report.as_ref().is_ok_and(|report| {
            is_match(report, strictness) || has_other_end && report["done"]["verdict"] == "same"
        });
        (is_refused || is_same, errors + &String::from_utf8_lossy(&output.stdout))
    };
    let next = AtomicUsize::new(0);
    let compare_all = || {
        let mut wrong = Vec::new();
        while let Some(scenario) = scenarios.get(next.fetch_add(1, Ordering::Relaxed)) {
            let (passed, output) = compare(scenario);
            if !passed {
                wrong.push(format!("{}\n{output}", scenario.display()));
            }
        }
        wrong
    };
    let wrong: Vec<String> = thread::scope(|scope| {
        let threads: Vec<_> = (0..3).map(|_| scope.spawn(compare_all)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    assert!(refused.into_inner() < scenarios.len(), "no scenario was compared");
}

fn scenarios(dir: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> =
        entries.filter(|path| path.extension().is_some_and(|end| end == "toml")).collect();
    files.sort();
    files
}

#[test]
#[ignore = "real servers"]
fn operator_scenarios_match_real_servers() {
    assert_same(&scenarios("tests/data/verify"), &["--runs=8"], Strictness::Everything);
}

#[test]
#[ignore = "real servers"]
fn weaknesses_show_on_real_servers() {
    let files = Vec::from_iter(scenarios("scenarios/found").into_iter().step_by(extended(5, 1)));
    assert_same(&files, &["--runs=1"], Strictness::End);
}

/// Compares a scenario in tests/data/verify with a real Valkey.
fn compare_with_valkey(name: &str, backend: &str) -> Value {
    let server = std::env::var_os("REAL_VALKEY").expect("set REAL_VALKEY to a valkey-server");
    let (scenario, server) = (format!("tests/data/verify/{name}.toml"), server.to_str().unwrap());
    let client = Binaries::find().path("redis-cli");
    let backend = match backend {
        "wall-clock" => format!("--cli={}", client.display()),
        other => format!("--backend={other}"),
    };
    let output = sim(&[&scenario, "--server", server, &backend, "--runs=1", "--format=json"]);
    serde_json::from_slice(&output.stdout).expect("an object")
}

#[test]
#[ignore = "real servers"]
fn final_state_matches_real_valkey() {
    for name in ["down", "manual"] {
        let report = compare_with_valkey(name, "virtual");
        assert_eq!(report["done"]["verdict"], "same", "{report}");
        let nodes =
            report["texts"].as_array().unwrap().iter().filter(|text| text["kind"] == "nodes");
        let same = nodes.filter(|text| text["differences"].as_array().unwrap().is_empty());
        assert_eq!(same.count(), 6, "{report}");
    }
}

#[test]
#[ignore = "real servers"]
fn logs_are_compared_in_any_format() {
    let report = compare_with_valkey("valkey/log_formats", "virtual");
    let texts = report["texts"].as_array().unwrap();
    assert!(texts.iter().any(|text| text["kind"] == "log"), "{report}");
    assert!(report["same"] == true && has_same_logs(&report), "{report}");
}

#[test]
#[ignore = "real servers"]
fn other_wording_in_a_log_is_listed_but_is_no_disagreement() {
    let report = compare_with_valkey("valkey/aof_log_wording", "virtual");
    assert!(report["same"] == true && !has_same_logs(&report), "{report}");
}

mod wall_clock {
    use super::*;

    /// Together, the scenarios cover the proxies, the real redis-cli, timers and workloads.
    fn assert_same_on_the_wall_clock(name: &str) {
        let file = PathBuf::from(format!("tests/data/verify/{name}.toml"));
        assert_same(&[file], &["--backend=wall-clock"], Strictness::Everything);
    }

    #[test]
    #[ignore = "wall clock"]
    fn the_wall_clock_backend_matches_the_model() {
        assert_same_on_the_wall_clock("steps");
    }

    #[test]
    #[ignore = "wall clock"]
    fn the_wall_clock_backend_matches_the_model_in_a_partition() {
        assert_same_on_the_wall_clock("partition");
    }

    #[test]
    #[ignore = "wall clock"]
    fn the_wall_clock_backend_matches_the_model_at_startup() {
        assert_same_on_the_wall_clock("start");
    }

    #[test]
    #[ignore = "wall clock"]
    fn a_fault_ends_on_time_while_a_step_waits_for_a_real_server() {
        for backend in ["virtual", "wall-clock"] {
            let report = compare_with_valkey("valkey/timers", backend);
            assert_eq!(report["done"]["verdict"], "same", "{report}");
            assert_eq!(report["done"]["real"], 1, "{report}");
        }
    }
}
