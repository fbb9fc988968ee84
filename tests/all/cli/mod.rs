//! End-to-end tests of the command line: stdout, stderr and exit codes.

mod aliases;
mod encodings;
mod file_access;
mod flags;
mod limits;
#[cfg(unix)]
mod progress;
mod signals;

use std::io::Read as _;
use std::path::PathBuf;
use std::process::{Output, Stdio};

use crate::common;
use crate::support::process::sim_command;
use crate::support::size::sample;

/// A valid scenario that inspects an already formed cluster.
const VALID: &str = r#"
title = "A formed cluster"
[cluster]
masters = 3
formed = true
[script]
steps = ["wait 1s", "expect cluster ok", "redis-cli -p 7000 config rewrite", "log 7000"]
"#;

fn sim(args: &[&str]) -> Output {
    sim_command().args(args).output().unwrap()
}

/// Writes a file to the temporary directory of the tests and returns its path.
fn file(name: &str, text: impl AsRef<[u8]>) -> String {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Writes a copy of [`VALID`] with different steps and returns its path.
fn with_steps(name: &str, steps: &str) -> String {
    file(
        name,
        VALID.replace(
            r#"["wait 1s", "expect cluster ok", "redis-cli -p 7000 config rewrite", "log 7000"]"#,
            steps,
        ),
    )
}

#[track_caller]
fn assert_exits(output: &Output, code: i32, stderr: &str) {
    let actual = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{actual}");
    assert!(actual.contains(stderr), "{actual}");
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[cfg(target_os = "linux")]
#[test]
fn failure_to_write_help_is_reported() {
    for option in ["--help", "--version"] {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let output =
            sim_command().arg(option).stdout(full).stderr(Stdio::piped()).output().unwrap();
        assert_exits(&output, 2, "error: cannot write the output: No space left on device");
        assert_exits(&sim(&[option]), 0, "");
    }
}

#[test]
fn limit_reached_during_startup_points_at_the_first_step() {
    let path = with_steps("short.toml", r#"["wait 1ms"]"#);
    let output = sim(&["run", &path, "--set", "limit=20ms", "--set", "cluster.start=cold"]);
    assert_exits(&output, 3, "the run reached its time limit of 20ms");
    assert_exits(&output, 3, "^^^^^^^^ before this step: the cluster is still starting");
}

#[test]
#[ignore = "slow"]
fn a_scenario_is_read_from_standard_input() {
    let with_input = |args: &[&str], text: &str| {
        let path = file("stdin.toml", text);
        let input = std::fs::File::open(path).unwrap();
        sim_command().args(args).stdin(input).output().unwrap()
    };
    for command in ["run", "check", "graph"] {
        assert_exits(&with_input(&[command, "-"], VALID), 0, "");
    }
    assert_eq!(stdout(&with_input(&["check", "-"], VALID)), "<stdin>: ok, 3 nodes, 4 steps\n");
    let dies = VALID.replace("wait 1s\", \"expect cluster ok", "kill 7002\", \"wait 20s");
    assert_exits(
        &with_input(&["sweep", "-", "--seeds", "1..2", "--measure", "pfail"], &dies),
        0,
        "",
    );
    let vary = "--vary=network.latency=1ms,2ms";
    assert_exits(&with_input(&["sweep", "-", "--seeds=1", "--measure=pfail", vary], &dies), 0, "");
    let wrong = VALID.replace("wait 1s", "explode");
    assert_exits(&with_input(&["run", "-"], &wrong), 2, "<stdin>:7:11");
    assert_exits(&with_input(&["run", "-"], ""), 2, "the scenario is empty");
}

#[test]
fn escape_sequences_in_input_are_escaped_in_output() {
    let steps = r##"["# \u001b[31mred", "redis-cli -p 7000 \u001b[31mred", "expect output contains \"\u001b[32m\""]"##;
    let path = with_steps("escapes.toml", steps);
    for color in ["never", "always"] {
        let output = sim(&["run", &path, "--color", color]);
        assert_exits(&output, 1, "");
        let (stderr, printed) = (String::from_utf8_lossy(&output.stderr), stdout(&output));
        assert!(printed.contains(r"# \x1b[31mred"), "{printed}");
        for foreign in ["\u{1b}[31mred", "\u{1b}[32m"] {
            assert!(!printed.contains(foreign) && !stderr.contains(foreign), "{printed}{stderr}");
        }
    }
    for args in [["run", "\u{1b}[31m.toml"], ["check", "\u{1b}[31m.toml"], ["\u{1b}[31m", "x"]] {
        let output = sim(&[&args[..], &["--color", "always"]].concat());
        assert_exits(&output, 2, r"\x1b[31m");
    }
}

#[test]
fn successful_run_exits_with_0_and_prints_a_transcript() {
    let output = sim(&["run", &file("fine.toml", VALID)]);
    assert_exits(&output, 0, "");
    assert!(stdout(&output).starts_with("# A formed cluster\n# Redis 6.2.3, seed 1\n\n# 00:00:0"));
    assert!(stdout(&output).contains("# CONFIG REWRITE executed with success."));
    assert!(
        !stdout(&output).contains("Redis is starting"),
        "a formed cluster should not log its startup"
    );
    assert!(output.stderr.is_empty());
}

#[test]
fn failed_expectation_exits_with_1_and_shows_the_actual_value() {
    let path = with_steps("unexpected.toml", r#"["expect 7000 cluster_size 4", "wait 1s"]"#);
    let output = sim(&["run", &path]);
    assert_exits(&output, 1, "this expectation is not met");
    assert_exits(&output, 1, "unexpected.toml:7:11");
    assert_exits(&output, 1, "^^^ found: 7000 has cluster_size:3");
}

#[test]
fn redis_cli_finishing_before_its_abort_exits_with_1() {
    let path = with_steps(
        "never_aborted.toml",
        r#"["wait 1s", "abort after 11: redis-cli --cluster check 127.0.0.1:7000", "wait 1s"]"#,
    );
    let output = sim(&["run", &path]);
    assert_exits(&output, 1, "redis-cli exited before it could be aborted");
    assert_exits(&output, 1, "never_aborted.toml:7:22");
    assert_exits(&output, 1, "it sent only 10 requests");
    assert!(stdout(&output).ends_with("[OK] All 16384 slots covered.\n"));
}

#[test]
fn timeout_exits_with_3() {
    let path = with_steps("vain.toml", r#"["wait until 7000 knows 2 within 5s"]"#);
    assert_exits(&sim(&["run", &path]), 3, "timed out after 5s");
    let path = with_steps("limit.toml", r#"["wait until 7000 knows 2"]"#);
    assert_exits(&sim(&["run", &path, "--set", "limit=20s"]), 3, "its time limit of 20s");
}

#[test]
#[ignore = "slow"]
fn timeout_points_at_the_unanswered_input_line() {
    let steps = r#"["in background: redis-cli -c -p 7000", "> blpop queue 0", "> get queue",
        "wait for redis-cli"]"#;
    let output = sim(&["run", &with_steps("blocked.toml", steps)]);
    assert_exits(&output, 3, "the run reached its time limit of 1h");
    assert_exits(
        &output,
        3,
        "^^^^^^^^^^^^^^^ redis-cli is still waiting for the reply to this line",
    );
}

#[test]
fn duration_given_as_a_time_suggests_a_plus_sign() {
    let output = sim(&["run", "--until", "1s", &file("until_1s.toml", VALID)]);
    assert_exits(&output, 2, "write `+1s`");
}

#[test]
fn impossible_step_exits_with_2() {
    let path = with_steps("impossible.toml", r#"["wait 1ms", "at +1us kill 7000"]"#);
    assert_exits(&sim(&["run", &path]), 2, "this step is scheduled in the past");
}

#[test]
fn missing_or_unread_input_exits_with_2() {
    let path = with_steps(
        "unanswered.toml",
        r#"["redis-cli --cluster reshard 127.0.0.1:7000", "> 0", "> 0", "> 0", "> 0"]"#,
    );
    let output = sim(&["run", &path]);
    assert_exits(&output, 2, "redis-cli is waiting for input");
    assert_exits(
        &output,
        2,
        "it prompts with `How many slots do you want to move (from 1 to 16384)?`",
    );
    let path = with_steps("unread.toml", r#"["redis-cli -p 7000", "> quit", "> ping"]"#);
    assert_exits(&sim(&["run", &path]), 2, "redis-cli exited before it read this input");
    let path = with_steps("monitor.toml", r#"["redis-cli -p 7000 monitor"]"#);
    assert_exits(&sim(&["run", &path]), 2, "`monitor` is not supported in a redis-cli step");
}

#[test]
fn processes_are_started_stopped_paused_and_started_again() {
    let path = with_steps(
        "processes.toml",
        r#"[
            "pause 7000", "expect 7000 stopped", "expect 7001 running",
            "restart 7000", "expect 7000 running",
            "restart 7000", "expect 7000 running",
            "stop 7000", "expect 7000 stopped", "start 7000",
            "segfault 7001", "restart 7001", "expect 7001 running",
            "kill 7002", "start 7002", "pause 7002", "wait 1ms", "resume 7002",
            "wait until cluster ok within 30s",
        ]"#,
    );
    assert_exits(&sim(&["run", &path]), 0, "");
}

#[test]
fn startup_failure_shows_the_last_log_lines() {
    let path = file(
        "corrupt.toml",
        "[[node]]\nport = 7000\nnodes-conf = \"nonsense\\n\"\n[script]\nsteps = [\"start 7000\"]\n",
    );
    let output = sim(&["run", &path]);
    assert_exits(&output, 2, "node 7000 did not start");
    assert_exits(&output, 2, "corrupted cluster config file");
    let typed = std::fs::read_to_string(&path).unwrap();
    let typed = typed.replace("start 7000", "redis-server 7000/redis.conf\", \"cat 7000/redis.log");
    let output = sim(&["run", &file("corrupt_too.toml", typed)]);
    assert_exits(&output, 0, "");
    assert!(stdout(&output).contains("corrupted cluster config file"));
}

#[test]
#[ignore = "slow"]
fn lesson_shows_a_quiz_and_checks_a_solution() {
    let lesson = sim(&["lesson", "1", "--runs", "10"]);
    assert_exits(&lesson, 0, "");
    let text = stdout(&lesson);
    for part in
        ["Make a prediction", "The answer is: 7003, its replica", "$ redis-cli", "Your turn"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
    let mine = file("mine.toml", "");
    std::fs::remove_file(&mine).unwrap();
    assert_exits(&sim(&["lesson", "1", "--export", &mine]), 0, "");
    assert_exits(&sim(&["lesson", "1", "--export", &mine]), 2, "mine.toml");
    assert_exits(&sim(&["lesson", "1", "--solution", &mine]), 1, "");
    let starter = std::fs::read_to_string(&mine).unwrap();
    std::fs::write(&mine, starter.replace("  \"wait 1m\"", "  \"kill 7004\",\n  \"wait 1m\""))
        .unwrap();
    assert_exits(&sim(&["lesson", "1", "--solution", &mine]), 0, "");
}

/// Runs `sim` with `typed` on stdin.
fn sim_with_stdin(args: &[&str], typed: &str) -> Output {
    let input = std::fs::File::open(file(&format!("typed_{}", typed.len()), typed)).unwrap();
    sim_command().args(args).stdin(input).output().unwrap()
}

#[test]
#[ignore = "slow"]
fn lesson_prompts_again_after_invalid_input() {
    let text = stdout(&sim_with_stdin(&["lesson", "1", "--runs", "0"], "\n4\n7O03\n2\n"));
    assert_eq!(text.matches("1 to 3: ").count(), 4, "{text}");
    assert!(text.contains("\nCorrect: 7003, its replica\n"), "{text}");
    assert!(!text.contains("The answer is: "), "{text}");
    let wrong = stdout(&sim_with_stdin(&["lesson", "1", "--runs", "0"], "3\n"));
    assert!(wrong.contains("\nNot quite. The answer is: 7003, its replica\n"), "{wrong}");
}

#[test]
#[ignore = "slow"]
fn lesson_shows_client_stats_only_if_its_script_uses_them() {
    let output_of = |lesson| stdout(&sim(&["lesson", lesson, "--runs", "0"]));
    assert!(!output_of("1").contains("slot-seconds") && output_of("3").contains("slot-seconds"));
    assert_eq!(output_of("1").matches("Which node will serve its keys?").count(), 1);
}

#[test]
#[ignore = "slow"]
fn unmet_lesson_goal_is_explained() {
    let starter = sim(&["lesson", "4", "--export", "-"]);
    let text = stdout(&starter);
    assert!(text.starts_with(
        "# Kill the same two nodes, 7000 and 7001, so that the cluster recovers without"
    ));
    assert!(text.contains("# Do not use these steps: start, restart.\n"), "{text}");
    let check = sim(&["lesson", "4", "--solution", &file("ground_4.toml", text)]);
    assert_exits(&check, 1, "");
    assert_eq!(stdout(&check), "Not yet: You have not killed any node yet.\n");
}

#[test]
fn missing_scenario_shows_how_to_quote_a_built_in_one() {
    let output = |args: &[&str]| sim_command().args(args).output().unwrap();
    for command in ["run", "timeline", "why"] {
        assert_exits(
            &output(&[command]),
            2,
            r#"in PowerShell, quote a built-in scenario: "@NAME""#,
        );
    }

    let other_error = output(&["run", "@node_down", "--no-such-flag"]);
    assert!(!String::from_utf8_lossy(&other_error.stderr).contains("PowerShell"));
}

#[test]
fn missing_file_suggests_the_built_in_scenario() {
    let elsewhere = |args: &[&str]| {
        let folder = env!("CARGO_TARGET_TMPDIR");
        sim_command().args(args).current_dir(folder).output().unwrap()
    };
    for name in ["scenarios/node_down.toml", "node_down", "node_down.toml"] {
        assert_exits(
            &elsewhere(&["run", name]),
            2,
            r#"hint: use `"@node_down"` for the built-in scenario"#,
        );
    }
    assert_exits(
        &elsewhere(&["run", "no-such.toml"]),
        2,
        "expected a scenario file in TOML format",
    );
    let listing = elsewhere(&["new", "--from", "no-such.txt", "-"]);
    assert_exits(&listing, 2, "the output of `redis-cli cluster nodes`");
    assert_exits(&elsewhere(&["lesson", "kill"]), 2, "error: no lesson `kill`");
}

#[test]
fn manual_is_built_in_and_help_fits_80_columns() {
    let steps = stdout(&sim(&["help", "steps"]));
    for verb in sim_scenario::step::verbs() {
        assert!(steps.contains(verb), "{verb}");
    }
    let kill = stdout(&sim(&["help", "kill"]));
    assert!(kill.contains("  kill 7000\n      SIGKILL\n"), "{kill}");
    let faults = stdout(&sim(&["man", "faults"]));
    assert!(faults.contains("partition 7000") && !faults.contains("wait until"), "{faults}");
    for page in ["--help", "help run", "help fuzz", "help steps", "help conditions", "help kill"] {
        let page = stdout(&sim(&page.split(' ').collect::<Vec<_>>()));
        let longest = page.lines().max_by_key(|line| line.chars().count()).unwrap();
        assert!(longest.chars().count() <= 80, "{longest}");
    }
    assert_exits(&sim(&["help", "no-such-page"]), 2, "no-such-page");
    assert_exits(&sim(&["man", "no-such-page"]), 2, "has no page or passage about `no-such-page`");
}

#[test]
fn man_pages_are_generated_for_commands() {
    assert!(stdout(&sim(&["man"])).contains(".TH sim 1"));
    assert!(stdout(&sim(&["man", "run"])).contains(".TH sim-run 1"));
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_str().unwrap();
    for args in [vec!["man", "--out", path], vec!["man", path]] {
        assert_exits(&sim(&args), 0, "");
        std::fs::remove_file(folder.path().join("sim-fuzz-merge.1")).unwrap();
    }
}

#[test]
fn invalid_scenario_or_option_exits_with_2() {
    let fine = file("fine_too.toml", VALID);
    let wrong = file("wrong.toml", "[script]\nsteps = [\"explode\"]\n");
    for (args, message) in sample(
        3,
        [
            (vec!["check", &wrong], "unknown step `explode`"),
            (vec!["run", &wrong], "unknown step `explode`"),
            #[cfg(unix)]
            (
                vec!["run", "no/such/file.toml"],
                "error: cannot read no/such/file.toml: No such file",
            ),
            #[cfg(unix)]
            (vec!["run", env!("CARGO_TARGET_TMPDIR")], "Is a directory"),
            (vec!["run", &fine, "--seed", "x"], "invalid value 'x'"),
            (vec!["run", &fine, "--set", "sed=1"], "did you mean `seed`?"),
            (vec!["run", &fine, "--set", "seed"], "expected `KEY=VALUE`"),
            (vec!["run", &fine, "--until", "soon"], "`--until soon`: invalid time"),
            (vec!["run", &fine, "--log", "7009"], "`--log 7009`: no such node"),
            (vec!["lesson", "99"], "lessons are numbered from 1 to 13"),
            (vec!["lesson", &fine], "is not a lesson"),
            (vec!["lesson", "3", "--solution", &fine], "has no goal"),
            (vec!["run"], "SCENARIO"),
            (vec!["runn", &fine], "run"),
            (vec![], "Usage: sim"),
        ],
    ) {
        assert_exits(&sim(&args), 2, message);
    }
}

#[test]
fn negative_seed_is_an_invalid_value() {
    let output = sim(&["run", &file("negative_seed.toml", VALID), "--seed", "-1"]);
    assert_exits(&output, 2, "invalid value '-1' for '--seed <N>'");
}

#[test]
fn check_continues_after_an_invalid_file() {
    let fine = file("fine_three.toml", VALID);
    let wrong = file("wrong_too.toml", "x = 1");
    let output = sim(&["check", &wrong, &fine]);
    assert_exits(&output, 2, "unknown key `x`");
    assert!(stdout(&output).ends_with("fine_three.toml: ok, 3 nodes, 4 steps\n"));
}

#[test]
fn json_output_has_one_object_per_line() {
    let output = sim(&["run", &file("json.toml", VALID), "--format", "json"]);
    assert_exits(&output, 0, "");
    let text = stdout(&output);
    let records: Vec<serde_json::Value> =
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(records.iter().all(|record| record["v"] == 1 && record["at_us"].is_u64()));
    assert_eq!(records[0]["type"], "begin");
    let last = records.last().unwrap();
    assert_eq!((&last["type"], &last["ending"]), (&"end".into(), &"done".into()));
    assert_eq!(last["fingerprint"].as_str().unwrap().len(), 16);
}

#[test]
fn quiet_prints_nothing_and_stats_go_to_stderr() {
    let path = file("quiet.toml", VALID);
    let output = sim(&["run", &path, "--quiet", "--stats"]);
    assert_exits(&output, 0, "fingerprint");
    assert!(output.stdout.is_empty());
    let again = sim(&["run", &path, "--quiet"]);
    assert!(again.stdout.is_empty() && again.stderr.is_empty());
}

#[test]
fn until_stops_a_run_early() {
    let output = sim(&["run", &file("until.toml", VALID), "--until", "+500ms"]);
    assert_exits(&output, 0, "");
    assert!(!stdout(&output).contains("wait"));
}

#[test]
fn live_logs_come_between_the_steps_and_only_once() {
    let output = sim(&["run", &file("live.toml", VALID), "--log", "all"]);
    let text = stdout(&output);
    assert_eq!(text.matches("Running mode=cluster, port=7000.").count(), 1);
    assert!(text.contains("Running mode=cluster, port=7002."));
}

#[test]
fn log_lines_are_prefixed_only_for_multiple_nodes() {
    let path = with_steps("whose.toml", r#"["kill 7002", "wait 30s", "log 7000", "log all"]"#);
    let lines = |options: &[&str]| {
        let output = stdout(&sim(&[&["run", path.as_str()], options].concat()));
        let lines = output.lines().filter(|line| line.contains(":M ")).map(str::to_owned);
        lines.collect::<Vec<String>>()
    };
    let is_bare = |line: &&String| common::log_line(line).is_some();
    let is_of = |line: &str, node: &str| {
        let rest = line.strip_prefix(node).and_then(|rest| rest.strip_prefix(" | "));
        rest.is_some_and(|rest| common::log_line(rest).is_some())
    };
    // `log 7000` prints lines without a prefix. `log all` then prints the remaining lines.
    let by_steps = lines(&[]);
    let of_one = by_steps.iter().take_while(is_bare).count();
    assert!(of_one > 0 && of_one < by_steps.len());
    assert!(by_steps[of_one..].iter().all(|line| is_of(line, "7001")));
    assert!(lines(&["--log", "7000"]).iter().take(3).all(|line| is_bare(&line)));
    for options in [vec!["--log", "7000,7001"], vec!["--log", "7000", "--log", "7001"]] {
        let live = lines(&options);
        assert!(live.iter().all(|line| is_of(line, "7000") || is_of(line, "7001")));
        assert!(["7000", "7001"].iter().all(|node| live.iter().any(|line| is_of(line, node))));
    }
}

#[test]
fn colours_are_for_terminals_unless_asked_for() {
    let path = file("colours.toml", VALID);
    assert!(!stdout(&sim(&["run", &path])).contains('\x1b'));
    assert!(stdout(&sim(&["run", &path, "--color", "always"])).contains('\x1b'));
}

#[test]
fn broken_pipe_is_not_an_error() {
    let path = with_steps("pipe.toml", r#"["wait 1s", "log 7000", "wait 1s", "log 7001"]"#);
    for args in [vec!["run", &path, "--format", "json", "--log", "all"], vec!["schema"]] {
        let mut child = sim_command()
            .args(&args)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        drop(child.stdout.take());
        let mut stderr = String::new();
        child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        assert_eq!((child.wait().unwrap().code(), stderr.as_str()), (Some(0), ""), "{args:?}");
    }
}

#[test]
fn a_closed_pipe_keeps_the_failure_exit_code() {
    let path = with_steps("piped_failure.toml", r#"["kill 7000", "expect 7001 cluster_size 4"]"#);
    for words in sample(
        2,
        [
            "run",
            "run --format json",
            "sweep --seeds 1..2",
            "timeline",
            "watch --at 0s",
            "graph",
            "test",
        ],
    ) {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut sim = sim_command();
        let output = sim.args(words.split(' ')).arg(&path).stdout(writer).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{words}: {output:?}");
    }
}

#[test]
fn closed_stderr_keeps_the_failure_exit_code() {
    let path = with_steps("unread_failure.toml", r#"["expect 7000 cluster_size 4"]"#);
    for command in ["run", "graph"] {
        let mut child = sim_command()
            .args([command, &path])
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        drop(child.stderr.take());
        assert_eq!(child.wait().unwrap().code(), Some(1), "{command}");
    }
}

#[test]
fn check_continues_after_stdout_is_closed() {
    let good = with_steps("unread_check.toml", r#"["wait 1s"]"#);
    let mut child = sim_command()
        .args(["check", &good, "no-such-file.toml"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    assert_eq!(child.wait().unwrap().code(), Some(2));
}

#[test]
#[cfg(unix)]
fn endless_file_is_rejected() {
    let output = sim(&["check", "/dev/zero"]);
    assert_exits(&output, 2, "cannot read /dev/zero: the file is larger than 16777216 bytes");
}

#[test]
fn failed_negated_expectation_shows_the_actual_state() {
    let path = with_steps("negated.toml", r#"["expect not cluster ok"]"#);
    assert_exits(&sim(&["run", &path]), 1, "^^^ found: 7000, 7001, 7002 report ok");
}

#[test]
fn schema_is_json_schema_and_lists_the_keys() {
    let schema: serde_json::Value = serde_json::from_slice(&sim(&["schema"]).stdout).unwrap();
    assert_eq!(schema["$schema"], "https://json-schema.org/draft/2020-12/schema");
    assert!(schema["properties"]["script"].is_object());
    assert_eq!(schema["additionalProperties"], false);
}

#[test]
fn graph_shows_cut_and_delayed_links() {
    let path = with_steps(
        "graph.toml",
        r#"["wait 1s", "cut 7000 -> 7001", "delay 7002 -> 7000 5ms..9ms"]"#,
    );
    let text = stdout(&sim(&["graph", &path]));
    assert!(text.starts_with("digraph {"));
    assert_eq!(text.matches("label = \"cut\"").count(), 1);
    assert!(text.contains("label = \"+5ms..9ms\""));
    let before = stdout(&sim(&["graph", &path, "--at", "+1ms"]));
    assert!(!before.contains("cut"));
}

#[test]
fn help_and_version_exit_with_0() {
    assert_exits(&sim(&["--help"]), 0, "");
    assert_exits(&sim(&["run", "--help"]), 0, "");
    assert!(stdout(&sim(&["--version"])).starts_with("sim "));
}

#[test]
fn moved_node_is_reachable_at_its_new_address() {
    let text = r#"
[[node]]
port = 7000
[script]
steps = [
  "start all", "stop 7000", "move 7000 to 127.0.0.1:7010", "start 7000",
  "redis-cli -p 7010 ping", "expect output contains \"PONG\"",
  "redis-cli -p 7000 ping", "expect output contains \"Connection refused\"",
  "redis-cli --cluster info 127.0.0.1:7010",
]
"#;
    assert_exits(&sim(&["run", &file("moved.toml", text)]), 0, "");
    let text = text.replace("-p 7010", "-p 7011");
    assert_exits(&sim(&["check", &file("moved_elsewhere.toml", text)]), 2, "`7011`");
}

#[test]
fn node_bound_to_loopback_refuses_other_hosts() {
    let text = r#"
[config]
bind = "127.0.0.1 -::1"
[[node]]
ip = "192.168.0.1"
port = 6379
[[node]]
ip = "192.168.0.2"
port = 6379
config = { bind = "192.168.0.2 127.0.0.1" }
[script]
steps = [
  "start all",
  "redis-cli -h 192.168.0.1 -p 6379 ping", "expect output contains \"Connection refused\"",
  "redis-cli -h 192.168.0.2 -p 6379 ping", "expect output contains \"PONG\"",
  "send on 192.168.0.2:6379 cluster meet 192.168.0.1 6379",
  "wait 40s",
  "expect 192.168.0.2:6379 cluster_known_nodes 1",
]
"#;
    assert_exits(&sim(&["run", &file("loopback.toml", text)]), 0, "");
}

#[test]
fn built_in_scenarios_run_by_name() {
    let printed = stdout(&sim(&["examples", "node_down"]));
    assert_eq!(printed, std::fs::read_to_string("scenarios/node_down.toml").unwrap());
    assert_exits(&sim(&["run", "@found/replica_gets_slots", "--quiet"]), 1, "was violated");
    assert_exits(&sim(&["run", "@node_donw"]), 2, "did you mean `node_down`?");
}

#[test]
fn new_does_not_overwrite_a_file() {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("first.toml");
    let _ = std::fs::remove_file(&path);
    let path = path.to_str().unwrap();
    assert_exits(&sim(&["new", path]), 0, "");
    assert_exits(&sim(&["run", path]), 0, "");
    assert_exits(&sim(&["new", path]), 2, "File exists");
}

#[test]
fn completions_include_the_commands_and_their_options() {
    let output = sim(&["completions", "bash"]);
    assert_eq!(output.status.code(), Some(0));

    let script = stdout(&output);
    for word in ["complete -F _sim", "whatif", "--seeds"] {
        assert!(script.contains(word), "{word}");
    }
}
