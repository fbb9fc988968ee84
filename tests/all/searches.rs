//! Tests for running `sim fuzz` under a job scheduler: campaign directories, signals, sharding and
//! the commands in the manual.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use crate::common;

const FUZZING: &str = include_str!("../../docs/fuzzing.md");
/// The file that version 0.1.0 wrote for `sim fuzz --seeds 4..5 --out campaign`. It predates the
/// field that records the last seed.
const CAMPAIGN: &str = include_str!("../data/campaign/campaign.json");

/// Creates an empty scratch directory.
fn place(name: &str) -> PathBuf {
    let place = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&place);
    std::fs::create_dir_all(&place).unwrap();
    place
}

/// Writes a campaign directory in which `tried` is the JSON for the completed seeds.
fn campaign(place: &Path, name: &str, tried: &str) {
    let folder = place.join(name);
    std::fs::create_dir(&folder).unwrap();
    let usual = r#"{"first":4,"part":{"number":0,"of":1},"count":2}"#;
    assert!(CAMPAIGN.contains(usual));
    std::fs::write(folder.join("campaign.json"), CAMPAIGN.replace(usual, tried)).unwrap();
    std::fs::copy(common::path("tests/data/campaign/profile.toml"), folder.join("profile.toml"))
        .unwrap();
}

/// Like `campaign`, but without findings, since shrinking them is slow.
fn campaign_without_findings(place: &Path, name: &str, tried: &str) {
    campaign(place, name, tried);
    let file = place.join(name).join("campaign.json");
    let mut written: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    written["cut"] = serde_json::json!([]);
    written["tally"]["broken"] = serde_json::json!({});
    std::fs::write(file, written.to_string()).unwrap();
}

fn fuzz(place: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    command.arg("fuzz").args(args).current_dir(place);
    command
}

/// The exit codes of a completed campaign, with or without findings.
const DONE: [i32; 3] = [0, 1, 3];

#[track_caller]
fn ends(output: &Output, codes: &[i32]) -> (String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    let code = output.status.code();
    assert!(code.is_some_and(|code| codes.contains(&code)), "{code:?}\n{stdout}{stderr}");
    (stdout, stderr)
}

#[test]
fn a_campaign_of_an_earlier_program_goes_on() {
    let place = place("earlier-campaign");
    campaign(&place, "hunt", r#"{"first":4,"part":{"number":0,"of":1},"count":2}"#);
    let search = ["--seeds", "4..6", "--out", "hunt"];
    let partitions = [&search[..], &["--profile", "partitions"]].concat();
    let refused = fuzz(&place, &partitions).output().unwrap();
    let (_, stderr) = ends(&refused, &[2]);
    assert!(stderr.contains("resume it with `--profile hunt/profile.toml`"), "{stderr}");
    let again = fuzz(&place, &search).output().unwrap();
    let (stdout, stderr) = ends(&again, &DONE);
    assert!(stdout.starts_with("3 test cases, "), "{stdout}");
    assert!(stderr.starts_with("1 test case in "), "{stderr}");
    let report = fuzz(&place, &["report", "hunt"]).output().unwrap();
    assert_eq!(ends(&report, &[0]).0, "hunt/report.html\n");
    let page = std::fs::read_to_string(place.join("hunt/report.html")).unwrap();
    assert!(page.contains("<p>3 test cases, ") && page.ends_with("</html>\n"), "{page}");
}

#[test]
fn a_merge_names_the_seeds_that_no_part_has_tried() {
    let place = place("incomplete-campaign");
    let part = |number, count| {
        format!(r#"{{"first":0,"part":{{"number":{number},"of":3}},"count":{count},"last":9}}"#)
    };
    for (number, count) in [(0, 4), (1, 1), (2, 3)] {
        campaign_without_findings(&place, &format!("part{number}"), &part(number, count));
    }
    let merge = |parts: &[&str]| fuzz(&place, &[&["merge"][..], parts].concat()).output().unwrap();
    let (stdout, stderr) = ends(&merge(&["part0", "part1"]), &[4]);
    assert!(stdout.starts_with("4 test cases, "), "expected a partial result: {stdout}");
    for gap in ["2 seeds starting at 4 in shard 1/3", "3 seeds starting at 2 in shard 2/3"] {
        assert!(stderr.contains(gap), "{stderr}");
    }
    campaign_without_findings(&place, "whole", &part(1, 3));
    ends(&merge(&["part0", "whole", "part2"]), &DONE);
}

#[cfg(unix)]
#[test]
fn a_search_that_a_signal_ends_says_so_and_goes_on_later() {
    let place = place("interrupted-campaign");
    let mut search = fuzz(&place, &["--seeds", "0..99999", "--jobs", "1", "--out", "hunt"]);
    let search = search.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    while !place.join("hunt/campaign.json").exists() {
        std::thread::sleep(Duration::from_millis(5));
    }
    Command::new("kill").args(["-TERM", &search.id().to_string()]).status().unwrap();
    let (_, stderr) = ends(&search.wait_with_output().unwrap(), &[143]);
    assert!(stderr.contains("campaign stopped by SIGTERM"), "{stderr}");
    assert!(stderr.contains("run the same command again to resume"), "{stderr}");
}

/// Extracts the shell commands from the manual's job scheduler examples.
fn documented() -> Vec<String> {
    let lines = FUZZING.lines().filter(|line| line.contains("--shard /4") && line.contains("case"));
    let quoted = |line: &str| match line.split_once('\'') {
        Some((_, rest)) => rest.trim_end_matches('\'').to_owned(),
        None => line.trim().trim_start_matches("- ").to_owned(),
    };
    lines.map(quoted).collect()
}

#[cfg(unix)]
#[test]
fn job_schedulers_take_a_part_for_done_only_if_it_is() {
    use std::os::unix::fs::PermissionsExt as _;

    let (place, lines) = (place("schedulers"), documented());
    assert_eq!(lines.len(), 3, "HyperQueue, Slurm and Kubernetes: {lines:?}");
    let program = place.join("sim");
    std::fs::write(&program, "#!/bin/sh\necho \"$@\"\nexit $CODE\n").unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let run = |line: &str, code: i32, path: &str| {
        let mut shell = Command::new("/bin/sh");
        for number in ["HQ_TASK_ID", "SLURM_ARRAY_TASK_ID", "JOB_COMPLETION_INDEX"] {
            shell.env(number, "3");
        }
        let shell = shell.args(["-c", line]).env("CODE", code.to_string()).env("PATH", path);
        shell.output().unwrap()
    };
    for line in &lines {
        let here = format!("{}:/usr/bin:/bin", place.display());
        // A completed shard succeeds even if it has findings.
        for code in [0, 1, 3] {
            let (stdout, _) = ends(&run(line, code, &here), &[0]);
            assert!(stdout.contains("part3"), "each shard needs its own directory: {stdout}");
        }
        // Usage error, panic, command not found, OOM kill and SIGTERM.
        for code in [2, 101, 127, 137, 143] {
            ends(&run(line, code, &here), &[1]);
        }
        ends(&run(line, 0, "/nowhere"), &[1]);
    }
}
