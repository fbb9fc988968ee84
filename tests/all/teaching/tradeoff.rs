//! Tests for `sim tradeoff` and the playground's timeout experiment.

use std::path::PathBuf;
use std::process::Output;

use redis_cluster_sim::internal::handle_request;
use serde_json::{Value, json};

use crate::support::process::sim_command;

fn sim(args: &str) -> Output {
    sim_command().args(args.split(' ')).output().unwrap()
}

fn stdout(args: &str) -> String {
    let output = sim(args);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the JSON records of one type, without the fields that all records have.
fn records(output: &str, kind: &str) -> Vec<Value> {
    let parse = |line| serde_json::from_str::<Value>(line).unwrap();
    let mut records: Vec<Value> =
        output.lines().map(parse).filter(|it| it["type"] == kind).collect();
    for record in &mut records {
        record.as_object_mut().unwrap().retain(|key, _| key != "v" && key != "type");
    }
    records
}

fn ask(request: &Value) -> Value {
    serde_json::from_slice(&handle_request(request.to_string().as_bytes())).unwrap()
}

#[test]
#[ignore = "slow"]
fn playground_and_its_command_give_the_same_numbers() {
    let under = json!({ "jitter_us": 50_000, "pause_us": 12_500_000 });
    let outline = ask(&json!({ "ask": "tradeoff", "under": under }));
    let mut reply = json!({ "samples": [] });
    for runs in [1, 2] {
        let samples = &reply["samples"];
        reply = ask(&json!({
            "ask": "tradeoff-point", "under": under, "timeout_us": 1_000_000, "runs": runs, "samples": samples
        }));
    }
    let command = outline["command"].as_str().unwrap().strip_prefix("sim ").unwrap();
    let output = stdout(&format!("{command} --timeouts 1s --runs 2 --format json"));
    assert_eq!(records(&output, "point"), [reply["point"].clone()]);
    let seed = reply["point"]["example_seed"].as_u64().expect("a false failover");
    let example = stdout(&format!("{command} --timeouts 1s --seed {seed} --print-scenario pauses"));
    assert_eq!(reply["example"], example);
}

#[test]
#[ignore = "slow"]
fn printed_scenarios_replay_the_measured_runs() {
    let command = "tradeoff --timeouts 1s --seed 2 --as valkey-9.1";
    let run = records(&stdout(&format!("{command} --runs 1 --format json")), "run").remove(0);
    let events = |name: &str| {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("tradeoff-{name}.toml"));
        std::fs::write(&path, stdout(&format!("{command} --print-scenario {name}"))).unwrap();
        let mut timeline = sim_command();
        let output = timeline.args(["timeline", "--format", "json"]).arg(path).output().unwrap();
        records(&String::from_utf8(output.stdout).unwrap(), "turn")
    };
    let has = |event: &Value, text| event["text"].as_str().unwrap().contains(text);
    let crash = events("crash");
    let time =
        |text| crash.iter().find(|event| has(event, text)).unwrap()["at_us"].as_u64().unwrap();
    assert_eq!(run["detection_us"], time("7000 as FAIL") - time("7000 is killed"));
    let pauses = events("pauses");
    let promotions = pauses.iter().filter(|event| has(event, "is promoted")).count();
    assert!(promotions > 0 && !pauses.iter().any(|event| has(event, "killed")));
    assert_eq!(run["false_failovers"], promotions);
}

#[test]
fn every_timeout_gets_the_same_pauses() {
    let steps = |timeout, seed| {
        let text =
            stdout(&format!("tradeoff --timeouts {timeout} --seed {seed} --print-scenario pauses"));
        text.split_once("[script]").unwrap().1.to_owned()
    };
    assert_eq!(steps("500ms", 1), steps("15s", 1));
    assert_ne!(steps("500ms", 1), steps("500ms", 2));
}

#[test]
#[ignore = "slow"]
fn undetected_crashes_are_reported() {
    let csv = stdout("tradeoff --timeouts 100ms --jitter 2s --pause 0s --runs 1 --format csv");
    let start = "timeout_us,runs,detection_p10_us,detection_median_us,detection_p90_us,undetected,";
    assert!(csv.starts_with(start) && csv.contains("\n100000,1,,,,1,1,0,0.0,"), "{csv}");
}

#[test]
fn invalid_settings_are_rejected() {
    for (args, expected) in [
        (
            "--timeouts 31s",
            "invalid timeout: expected a whole number of milliseconds from 100ms to 30s",
        ),
        ("--timeouts 1s,soon", "--timeouts"),
        ("--jitter 1500us", "invalid jitter"),
        ("--pause 16s", "from 0s to 15s"),
        ("--runs 0", "--runs"),
        ("--seed -1", "--seed"),
        ("--as redis-99", "unknown version"),
        ("--print-scenario crash", "needs exactly one timeout"),
    ] {
        let output = sim(&format!("tradeoff {args}"));
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && stderr.contains(expected), "{args}: {stderr}");
    }
    let under = json!({ "jitter_us": 0, "pause_us": 0 });
    for (timeout, runs) in [(0, 1), (1_000_000, 0), (1_000_000, 10_001)] {
        let reply = ask(&json!({
            "ask": "tradeoff-point", "under": under, "timeout_us": timeout, "runs": runs, "samples": []
        }));
        assert!(
            reply["mistakes"][0]["message"].as_str().unwrap().starts_with("invalid"),
            "{reply}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn defaults_show_the_trade_off() {
    let points = records(&stdout("tradeoff --format json"), "point");
    let column =
        |name: &str| points.iter().map(|it| it[name].as_f64().unwrap()).collect::<Vec<_>>();
    assert!(column("detection_median_us").is_sorted_by(|shorter, longer| shorter < longer));
    let failovers = column("false_failovers");
    assert!(failovers.iter().rev().is_sorted(), "{failovers:?}");
    assert!(failovers[0] > 50.0 && failovers.last() == Some(&0.0), "{failovers:?}");
    insta::assert_snapshot!(stdout("tradeoff"));
}
