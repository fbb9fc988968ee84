//! Tests of the work budget for Lua scripts and the memory budget for a run.

#[cfg(unix)]
use sim_core::Reply;
use sim_runner::Ending;

use crate::common::{run, try_run};
#[cfg(target_os = "linux")]
use crate::support::process::clean_command;
#[cfg(unix)]
use crate::support::served::{Client, serve};
use crate::support::size::sample;

const MASTERS: &str = "[cluster]\nmasters = 3\nformed = true\n";
const REPLICATED: &str = "[cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n";
const EXCEEDED: &str = "the simulated nodes need more memory than their budget of";

fn text(head: &str, steps: &[&str]) -> String {
    let steps: String = steps.iter().map(|step| format!("  '''{step}''',\n")).collect();
    format!("{head}[script]\nsteps = [\n{steps}]\n")
}

fn plan(head: &str, steps: &[&str], budget: &str) -> sim_scenario::plan::Plan {
    let overrides = [format!("memory-budget={budget}")];
    sim_scenario::load("a.toml", text(head, steps).as_bytes(), &overrides)
        .unwrap_or_else(|rejected| panic!("{}", rejected.render()))
}

/// Asserts that the 8 MB budget is first exceeded in the last step.
#[track_caller]
fn assert_last_step_exceeds(head: &str, steps: &[&str]) {
    let plan = plan(head, &[steps, &["wait 1s"]].concat(), "8mb");
    let (output, summary) = try_run(&plan);
    assert_eq!(summary.ending, Ending::Impossible, "{steps:?}\n{output:.2000}");
    let failure = summary.failure.unwrap();
    assert_eq!(failure.message, format!("{EXCEEDED} 8mb"), "{steps:?}");
    assert_eq!(failure.span, plan.steps[steps.len() - 1].span, "{steps:?}");
}

/// Runs `sim run` with limited address space. Returns its exit code and error output.
#[cfg(target_os = "linux")]
fn run_limited(megabytes: u32, scenario: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("a.toml"), scenario).unwrap();
    let output = clean_command("sh")
        .args([
            "-c",
            &format!("ulimit -v {megabytes}000; exec \"$0\" run a.toml"),
            env!("CARGO_BIN_EXE_sim"),
        ])
        .current_dir(directory.path())
        .output()
        .unwrap();
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn the_default_budget_ends_a_run_before_an_allocation_fails() {
    let (code, error) =
        run_limited(4_000, &text(MASTERS, &["send 9 times on 7000 setbit {b}{n} 4294967295 1"]));
    assert_eq!(code, Some(2), "{error}");
    for part in [&format!("{EXCEEDED} 1536mb"), "a.toml:6:", "--set memory-budget=4gb"] {
        assert!(error.contains(part), "{part}: {error}");
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn a_cluster_whose_node_tables_do_not_fit_is_an_error() {
    let (code, error) =
        run_limited(4_000, &text("[cluster]\nmasters = 6000\nformed = true\n", &["wait 1s"]));
    assert_eq!(code, Some(2), "{error}");
    assert!(error.contains("not enough memory for a cluster of 6000 nodes"), "{error}");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn a_failure_that_outgrows_the_host_is_an_error_even_if_not_strict() {
    let scenario = "cluster = { masters = 800, formed = true }\n\
                    config.cluster-node-timeout = 1000\n\
                    script = { strict = false, steps = ['kill 390 masters', 'wait 5s'] }";
    let (code, error) = run_limited(500, scenario);
    assert_eq!(code, Some(2), "{error}");
    assert!(error.contains("MB are in use"), "{error}");
}

#[test]
fn a_result_that_contains_itself_twice_is_an_endless_script() {
    let eval = r#"in background: redis-cli -p 7000 eval "local t={} t[1]=t t[2]=t return t" 0"#;
    let steps = [
        eval,
        "wait 6s",
        "redis-cli -p 7000 ping",
        "redis-cli -p 7000 script kill",
        "wait for redis-cli",
    ];
    let (output, _) = run(&plan(MASTERS, &steps, "1gb"));
    assert!(output.contains("BUSY Redis is busy running a script"), "{output}");
    assert!(output.contains("Script killed by user with SCRIPT KILL"), "{output}");
}

#[test]
#[ignore = "slow"]
fn script_budget_counts_data_processed_by_commands() {
    // Counting only Lua instructions, this loop would stay within the work budget.
    let copy = r#"in background: redis-cli -p 7000 eval "for i = 1, 100000 do redis.call('copy', KEYS[1], '{b}2', 'replace') end" 1 {b}"#;
    let steps = [
        "send on 7000 setrange {b} 1000000 x",
        copy,
        "wait 6s",
        "redis-cli -p 7000 ping",
        "wait for redis-cli within 1s",
    ];
    let (output, _) = try_run(&plan(MASTERS, &steps, "1gb"));
    assert!(output.contains("BUSY"), "{output}");
}

#[test]
fn every_kind_of_growth_is_charged_to_its_step() {
    const THREE_MB: &str = "send on 7000 setrange {b} 3000000 x";
    let eval = |script: &str| {
        format!(r#"send on 7000 eval "local s = ('x'):rep(100000) {script}" 1 {{b}}"#)
    };
    let push = |command: &str| eval(&format!("for i = 1, 1000 do redis.pcall({command}) end"));
    let thousand = |word: &str| format!(" {word}").repeat(1_000);
    let fill_set = eval("for i = 1, 15 do redis.call('sadd', KEYS[1], s .. i) end");
    let big_field = eval("redis.call('hset', KEYS[1], 'f', s)");
    let cases = [
        &["send on 7000 setbit {b} 4294967295 1"][..],
        &["send on 7000 setrange {b} 500000000 x"],
        &["send on 7000 bitfield {b} set u8 4000000000 1"],
        &["send on 7000 debug populate 100000000"],
        &["send on 7000 debug populate 9223372036854775807"],
        &[THREE_MB, "send on 7001 setrange {c} 3000000 x", "send on 7002 setrange {a} 3000000 x"],
        &[THREE_MB, "send 9 times on 7000 copy {b} {b}{n}"],
        &[THREE_MB, "redis-cli -p 7000 get {b}"],
        &[THREE_MB, "send on 7000 bitop not {b}2 {b}"],
        &[THREE_MB, &format!("send on 7000 mget{}", thousand("{b}"))],
        &[THREE_MB, "expect on 7000 mget {b} {b} {b} = 1"],
        &[THREE_MB, "send on 7000 save", "snapshot 7000"],
        &[THREE_MB, "send on 7000 setrange {b}2 2000000 x", "send on 7000 bgsave"],
        &[&push("'append', KEYS[1], s")],
        &[&push("'rpush', KEYS[1], s")],
        &[&push("'sadd', KEYS[1], s .. i")],
        &[&push("'hset', KEYS[1], i, s")],
        &[&push("'zadd', KEYS[1], i, s .. i")],
        &[&push("'xadd', KEYS[1], '*', 'f', s")],
        &[&eval("local t = {} for i = 1, 1000 do t[i] = s .. i end")],
        &[&fill_set, "send 9 times on 7000 sunionstore {b}{n} {b}"],
        &[&fill_set, "send 9 times on 7000 zunionstore {b}{n} 1 {b}"],
        &[&fill_set, "send 9 times on 7000 sort {b} alpha store {b}{n}"],
        &["send on 7000 sadd {b} x", "send on 7000 srandmember {b} -4000000000"],
        &["send on 7000 zadd {b} 1 x", "send on 7000 zrandmember {b} -4000000000"],
        &[&big_field, "send on 7000 hrandfield {b} -1000 withvalues"],
        &[&big_field, &format!("send on 7000 hmget {{b}}{}", thousand("f"))],
        &["send on 7000 setrange {b} 9000 x", "send on 7000 stralgo lcs keys {b} {b}"],
        &[&format!(
            "send 2000 times on 7000 script load \"return '{{n}}{}'\"",
            thousand("padding")
        )],
    ];
    for steps in sample(6, cases) {
        assert_last_step_exceeds(MASTERS, steps);
    }
}

#[test]
#[ignore = "slow"]
fn copies_on_replicas_and_in_files_count() {
    const FIVE_MB: &str = "send on 7000 setrange {b} 5000000 x";
    run(&plan(MASTERS, &[FIVE_MB, "send on 7000 setbit {b} 0 1"], "8mb"));
    assert_last_step_exceeds(REPLICATED, &[FIVE_MB]);
    let journaled = format!("[config]\nappendonly = true\n{MASTERS}");
    assert_last_step_exceeds(&journaled, &[FIVE_MB, "wait 2s", "send on 7000 setbit {b} 0 1"]);
    // The replication stream accumulates for a paused replica even though the dataset stays small.
    let overwrite = format!("send 2000 times on 7000 set {{b}} {}", "x".repeat(10_000));
    run(&plan(REPLICATED, &[&overwrite], "8mb"));
    assert_last_step_exceeds(REPLICATED, &["pause 7003", &overwrite]);
    let backlog = format!("[config]\nrepl-backlog-size = '1gb'\n{REPLICATED}");
    assert_last_step_exceeds(&backlog, &[&overwrite]);
}

#[test]
#[ignore = "slow"]
fn the_writes_of_a_workload_count() {
    let prefix = "k".repeat(1_000);
    let workload = format!(
        "{MASTERS}[[workload]]\nname = 'w'\nstarted = true\nkeys = 100000\nprefix = '{prefix}'\n"
    );
    assert_last_step_exceeds(&workload, &["wait 30m"]);
}

#[test]
fn freed_memory_is_available_again() {
    let steps = [
        "send on 7000 setrange {b} 3000000 x",
        "send on 7000 del {b}",
        "wait 100ms",
        "send on 7001 setrange {c} 3000000 x",
        "send on 7001 flushall",
        "wait 100ms",
        r#"send on 7002 eval "for i = 1, 50 do redis.call('setrange', KEYS[1], 3e6, 'x') redis.call('del', KEYS[1]) end" 1 {a}"#,
    ];
    run(&plan(REPLICATED, &steps, "8mb"));
}

#[test]
fn a_lenient_script_does_not_skip_the_step() {
    let text = text(MASTERS, &["send on 7000 setbit {b} 4294967295 1", "wait 1s"]);
    let overrides = ["memory-budget=8mb".to_owned(), "script.strict=false".to_owned()];
    let plan = sim_scenario::load("a.toml", text.as_bytes(), &overrides).unwrap();
    assert_eq!(try_run(&plan).1.failure.unwrap().span, plan.steps[0].span);
}

#[test]
fn an_invalid_budget_is_rejected() {
    for budget in ["lots", "-1gb", "1kb", "99999999999gb"] {
        let text = format!("memory-budget = '{budget}'\n{}", text(MASTERS, &["wait 1s"]));
        let error = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap_err().render();
        assert!(error.contains("must be between `1mb` and `1024gb`"), "{error}");
    }
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn a_served_cluster_refuses_the_command_and_survives() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.toml");
    std::fs::write(
        &path,
        format!("memory-budget = '8mb'\n{}", text(MASTERS, &["wait until cluster ok"])),
    )
    .unwrap();
    let served = serve(&[path.to_str().unwrap()]);
    let mut client = Client::connect(served.port);
    let refused =
        Reply::Error(format!("OOM {EXCEEDED} 8mb; raise `memory-budget` in the scenario"));
    assert_eq!(client.call(&["SETBIT", "{b}", "4294967295", "1"]), refused);
    assert_eq!(client.call(&["EXISTS", "{b}"]), Reply::Int(0));
    let push = "while true do redis.pcall('rpush', KEYS[1], ('x'):rep(100000)) end";
    assert_eq!(client.call(&["EVAL", push, "1", "{b}"]), refused);
    assert_eq!(client.call(&["PING"]), Reply::Status("PONG".to_owned()));
    assert_eq!(client.call(&["DEL", "{b}"]), Reply::Int(1));

    let value = "x".repeat(1 << 20);
    assert_eq!(client.call(&["MULTI"]), Reply::ok());
    assert!((0..9).any(|_| client.call(&["SET", "{b}", &value]) == refused));
    assert!(client.call(&["EXEC"]).error().is_some_and(|error| error.starts_with("EXECABORT")));
    assert_eq!(client.call(&["SET", "{b}", &value]), Reply::ok());
}
