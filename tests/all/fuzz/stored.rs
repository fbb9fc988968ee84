//! Tests that campaign directories in format 1 can still be resumed and merged. That format
//! identifies violations by their message.
//!
//! The fixtures were written by a build without violation IDs, using
//! `sim fuzz --seeds 0..11 --shard N/2 --out shardN`. They must not be regenerated.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;

use crate::common;

/// The findings of shard 0, in report order. Merging both shards yields the same findings.
const FINDINGS: [&str; 6] = [
    "elected-by-majority: elected-with-stale-master-set",
    "owned-slots-stay-assigned: unassigned-before-new-claim",
    "owned-slots-stay-assigned: unassigned-by-stale-message",
    "fail-needs-a-majority: fail-before-cluster-size",
    "replicated-writes-survive: master-restarted-without-write",
    "nodes-come-to-agree: replica-seen-as-master",
];

/// Copies both shards into a new temporary directory.
fn fixtures(name: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&root);
    for shard in ["shard0", "shard1"] {
        fs::create_dir_all(root.join(shard)).unwrap();
        for file in ["campaign.json", "profile.toml"] {
            let source = common::path("tests/data/campaign/format1").join(shard).join(file);
            fs::copy(source, root.join(shard).join(file)).unwrap();
        }
    }
    root
}

fn fuzz(root: &Path, args: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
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

/// Returns one field of each entry of a JSON array.
fn column(entries: &Value, field: &str) -> Vec<Value> {
    entries.as_array().unwrap().iter().map(|entry| entry[field].clone()).collect()
}

#[test]
fn resuming_keeps_the_findings_and_stores_ids() {
    let root = fixtures("format1-resume");
    let before = state(&root.join("shard0"));
    let first = report(&root, "--seeds 0..11 --shard 0/2 --out shard0");
    assert!(first.starts_with("6 test cases, 6 findings: 0 new, 6 known\n"), "{first}");

    let after = state(&root.join("shard0"));
    assert_eq!(after["v"], 2);
    assert_eq!(column(&after["found"], "breaks"), FINDINGS);
    assert_eq!(column(&after["found"], "seed"), column(&before["found"], "seed"));
    for field in ["seed", "proposals", "cause", "versions"] {
        assert_eq!(column(&after["cut"], field), column(&before["cut"], field), "{field}");
    }
    assert_eq!(report(&root, "--seeds 0..11 --shard 0/2 --out shard0"), first);
}

#[test]
fn resuming_reuses_existing_finding_directories() {
    let root = fixtures("format1-directories");
    let name = "replicated-writes-survive-a-master-came-back-without-it-before-a-replica-took-over-\
                kill-kill-for-good";
    let findings = root.join("shard1/findings");
    fs::create_dir_all(findings.join(name)).unwrap();
    for file in ["scenario.toml", "notes.txt"] {
        fs::write(findings.join(name).join(file), "").unwrap();
    }

    let stdout = report(&root, "--seeds 0..11 --shard 1/2 --out shard1 --full");
    assert!(stdout.contains(name), "{stdout}");
    assert!(findings.join(name).join("notes.txt").exists());
    assert_eq!(fs::read_dir(findings).unwrap().count(), 1);
}

#[test]
fn shards_in_different_formats_merge() {
    let root = fixtures("format1-merge");
    let both_old = report(&root, "merge shard0 shard1");
    assert!(both_old.starts_with("12 test cases, 6 findings: 0 new, 6 known\n"), "{both_old}");

    // Resuming converts shard 1 to the current format.
    report(&root, "--seeds 0..11 --shard 1/2 --out shard1");
    assert_eq!(report(&root, "merge shard0 shard1"), both_old);

    report(&root, "merge shard0 shard1 --out merged");
    let merged = state(&root.join("merged"));
    assert_eq!(column(&merged["found"], "breaks"), FINDINGS);
    assert_eq!(merged["tally"]["broken"][FINDINGS[4]]["count"], 2, "one hit in each shard");
    let name = "replicated-writes-survive-master-restarted-without-write-kill";
    assert!(root.join("merged/findings").join(name).is_dir());
}

#[test]
fn unknown_format_is_rejected() {
    let root = fixtures("format-unknown");
    let mut newer = state(&root.join("shard0"));
    newer["v"] = 3.into();
    fs::write(root.join("shard0/campaign.json"), newer.to_string()).unwrap();

    let output = fuzz(&root, "merge shard0");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains("format version 3"), "{stderr}");
}
