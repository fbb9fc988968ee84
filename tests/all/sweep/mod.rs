//! End-to-end tests for `sim sweep`: output formats, determinism across threads and argument
//! errors.

mod first_fault;

use std::path::{Path, PathBuf};
use std::process::Output;

use crate::common;
use crate::support::process::sim_command;
use crate::support::size::{sample, scaled};

/// Steps that kill a master and restart it.
const FAILOVER: &str =
    r#""wait 3s..4s", "kill 7000", "wait 4s", "restart 7000", "wait 2s", "expect cluster ok""#;

const MASTER_DIES: &str = "scenarios/master_dies.toml";

fn sim(args: &[&str]) -> Output {
    sim_command().current_dir(env!("CARGO_MANIFEST_DIR")).args(args).output().unwrap()
}

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(name)
}

/// Writes a file to the temporary directory and returns its path.
fn file(name: &str, text: &str) -> String {
    std::fs::write(path(name), text).unwrap();
    path(name).to_str().unwrap().to_owned()
}

/// Writes a scenario that runs these steps on three masters with one replica each.
fn with_steps(name: &str, steps: &str) -> String {
    with_title(name, "A master dies and comes back", steps)
}

fn with_title(name: &str, title: &str, steps: &str) -> String {
    let head = common::three_masters(500, "");
    file(name, &format!("title = \"{title}\"\n{head}[script]\nsteps = [{steps}]\n"))
}

/// Runs `sim sweep`, asserts its exit code, and returns stdout and stderr.
#[track_caller]
fn sweep(args: &[&str], code: i32) -> (String, String) {
    let output = sim(&[&["sweep"], args].concat());
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    assert_eq!(output.status.code(), Some(code), "{args:?}\n{err}");
    (out, err)
}

#[test]
#[ignore = "slow"]
fn the_output_is_the_same_for_any_number_of_threads() {
    let path = with_steps("sweep_threads.toml", FAILOVER);
    for format in sample(1, ["text", "csv", "json"]) {
        let with = |threads: &str| {
            sweep(
                &[&path, "--seeds", scaled("5..7", "5..16"), "--format", format, "--jobs", threads],
                0,
            )
        };
        let one = with("1");
        assert!(one.0.len() > 200 && one.1.is_empty(), "{one:?}");
        for threads in ["2", "7", "64"] {
            assert_eq!(with(threads), one, "{threads} threads");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_table_shows_distributions_in_seconds() {
    let path = with_steps("sweep_table.toml", FAILOVER);
    insta::assert_snapshot!(sweep(&[&path, "--seeds", "0..19"], 0).0);
}

#[test]
#[ignore = "slow"]
fn csv_holds_every_run_in_microseconds() {
    let path = with_steps("sweep_csv.toml", FAILOVER);
    let args =
        [&path, "--seeds", "0..2", "--format", "csv", "--measure", "pfail, kill  -> fail by 7001"];
    insta::assert_snapshot!(sweep(&args, 0).0);
}

#[test]
fn json_holds_every_run_in_microseconds() {
    let path = with_steps("sweep_json.toml", FAILOVER);
    let args = [
        &path,
        "--seeds",
        "0..1",
        "--format",
        "json",
        "--measure",
        "ok,crash -> promotion by 7003",
    ];
    let text = sweep(&args, 0).0;
    for line in text.lines() {
        let value: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(value["v"], sim_runner::report::json::VERSION);
    }
    insta::assert_snapshot!(text);
}

#[test]
fn output_goes_to_a_file_if_one_is_given() {
    let scenario = with_steps("sweep_output.toml", FAILOVER);
    let to = path("sweep_output.csv");
    let args = [&scenario, "--seeds", "3", "--format", "csv"];
    let (expected, _) = sweep(&args, 0);
    let (out, _) = sweep(&[&args[..], &["--output", to.to_str().unwrap()]].concat(), 0);
    assert_eq!(out, "");
    assert_eq!(std::fs::read_to_string(&to).unwrap(), expected);
}

#[test]
#[ignore = "slow"]
fn table_counts_the_runs_with_an_event() {
    // The wait is short enough that only some seeds reach PFAIL.
    let path = with_steps("sweep_some.toml", r#""wait 3s..4s", "kill 7000", "wait 620ms""#);
    let args = [&path, "--seeds", "0..19", "--measure", "pfail,promotion"];
    let (table, _) = sweep(&args, 0);
    let count = |start: &str| {
        let line = table.lines().find(|line| line.starts_with(start)).unwrap();
        line.split_whitespace().rev().nth(2).unwrap().parse::<u32>().unwrap()
    };
    assert!((1..20).contains(&count("pfail")), "{table}");
    assert!(
        table.contains("promotion         -         -         -         -         -  0 of 20"),
        "{table}"
    );
}

#[test]
#[ignore = "slow"]
fn expectations_that_fail_are_counted_and_can_be_replayed() {
    let steps = r#""wait 3s..4s", "kill 7000", "wait 620ms", "expect 7001 sees 7000 pfail""#;
    let path = with_steps("sweep_unexpected.toml", steps);
    let args = [&path, "--seeds", "0..19", "--measure", "pfail"];
    let (table, err) = sweep(&args, 1);
    let listed = table.lines().find_map(|line| line.strip_prefix("unexpected: ")).unwrap();
    let (count, seeds) = listed.split_once(" runs, seeds ").unwrap();
    let first = seeds.split(' ').next().unwrap();
    assert!(err.contains("this expectation is not met"), "{err}");
    assert!(err.contains(&format!("{count} of 20 runs failed, the first with seed {first}")));
    let command = err.split_once("run `").unwrap().1.split_once("` to reproduce it").unwrap().0;
    assert_eq!(shlex::split(command).unwrap(), ["sim", "run", &path, "--seed", first]);
    assert_eq!(sim(&["run", &path, "--seed", first]).status.code(), Some(1));
    let (csv, _) = sweep(&[&args[..], &["--format", "csv"]].concat(), 1);
    let failed = csv.lines().filter(|line| line.contains(",unexpected")).count();
    assert_eq!((failed.to_string().as_str(), csv.lines().count()), (count, 7 + 20));
}

#[test]
fn timeout_exits_with_3_and_invalid_step_with_2() {
    let path = with_steps("sweep_vain.toml", r#""kill 7000", "wait until 7000 running within 1s""#);
    let (table, err) = sweep(&[&path, "--seeds", "0..1"], 3);
    assert!(table.contains("in-vain: 2 runs, seeds 0 1") && err.contains("timed out after 1s"));
    let path = with_steps("sweep_impossible.toml", r#""kill 7000", "wait 2s", "at +1s wait 1s""#);
    let (_, err) = sweep(&[&path, "--seeds", "0..1"], 2);
    assert!(err.contains("this step is scheduled in the past"), "{err}");
}

#[test]
fn sweep_matches_sim_run() {
    let csv = sweep(
        &[MASTER_DIES, "--seeds", "8", "--measure", "kill -> pfail by 7001", "--format", "csv"],
        0,
    )
    .0;
    let us: u64 = csv.lines().last().unwrap().rsplit(',').next().unwrap().parse().unwrap();
    let run = sim(&["run", MASTER_DIES, "--seed", "8"]);
    let text = String::from_utf8(run.stdout).unwrap();
    let shown = format!("pfail within 10s ({}.{:03}", us / 1_000_000, us / 1_000 % 1_000);
    assert!(text.contains(shown.trim_end_matches('0')), "{shown} in {text}");
}

#[test]
fn known_measures_discovery_after_meet() {
    for client in sample(1, ["redis-cli -p", "send on"]) {
        let text = format!(
            "[cluster]\nmasters = 4\n[script]\nsteps = [\"start all\", \
            \"{client} 7001 cluster meet 127.0.0.1 7000\", \
            \"{client} 7002 cluster meet 127.0.0.1 7000\", \
            \"{client} 7003 cluster meet 127.0.0.1 7000\", \
            \"wait until 7000 knows 4\", \"wait 60s\", \
            \"expect 7000 knows 4\", \"expect 7001 knows 4\", \"expect 7003 knows 4\"]\n"
        );
        let (table, _) = sweep(&[&file("sweep_known.toml", &text), "--seeds", "0..9"], 0);
        let line = table.lines().find(|line| line.starts_with("known ")).unwrap();
        assert!(line.ends_with("  10") && !line.contains(" 0.000"), "{client}: {line}");
    }
}

#[test]
#[ignore = "slow"]
fn wrong_seeds_are_refused() {
    let hint = "expected an inclusive range such as `0..999`";
    for (seeds, expected) in [
        ("", "seed is missing"),
        ("..", hint),
        ("5..", hint),
        ("a..b", "`a` is not a seed"),
        ("1-9", "`1-9` is not a seed"),
        ("-1..3", "`-1` is not a seed"),
        ("9..0", "9 is greater than 0; did you mean `0..9`?"),
        ("0..18446744073709551616", "`18446744073709551616` is too large"),
        ("0..18446744073709551615", "too many seeds; at most 10000000"),
    ] {
        let (out, err) = sweep(&[MASTER_DIES, "--seeds", seeds], 2);
        assert!(out.is_empty() && err.contains(expected), "{seeds}: {err}");
    }
}

#[test]
fn the_default_is_a_hundred_seeds() {
    let text = "cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1ms']";
    let path = file("sweep_default_seeds.toml", text);
    let table = |seeds: &[&str]| sweep(&[&[&path, "--measure", "packets"], seeds].concat(), 0).0;
    assert_eq!(table(&[]), table(&["--seeds", "0..99"]));
    assert_ne!(table(&[]), table(&["--seeds", "0..1"]));
}

#[test]
fn wrong_measures_are_refused() {
    for (measure, expected) in sample(
        4,
        [
            ("pfial", "unknown measure `pfial`"),
            ("pfial", "did you mean `pfail`? expected one of: pfail, fail-first, fail-last,"),
            ("latency", "expected one of: pfail, fail-first,"),
            ("", "unknown measure ``"),
            ("->", "unknown event ``"),
            ("crash ->", "unknown event ``"),
            ("crash -> fial", "did you mean `fail`?"),
            ("crash -> fail by 7009", "unknown node `7009`"),
            ("crash -> fail twice", "`fail twice`: invalid node selector"),
            ("crash -> fail by", "`fail by`: invalid node selector"),
            ("crash -> fail self", "one of: `fail first`, `fail last`, `fail by NODE`"),
            ("crash -> election last", "one of: `election first`, `election by NODE`"),
            ("crash first -> ok", "`crash` takes no arguments"),
            ("segfault -> ok", "nothing gets a SIGSEGV in this scenario"),
            ("pause -> fail", "nothing is paused in this scenario"),
            ("heal -> ok", "the network is never healed in this scenario"),
            ("known", "no node meets another in this scenario"),
            ("pfail,ok,pfail", "error: measure `pfail` is given twice\nhint: remove the duplicate"),
            ("kill -> ok,kill  ->  ok", "`kill -> ok` is given twice"),
        ],
    ) {
        let (out, err) =
            sweep(&[MASTER_DIES, "--seeds", "0..9", &format!("--measure={measure}")], 2);
        assert!(out.is_empty() && err.contains(expected), "{measure}: {err}");
    }
    let no_faults = with_steps("sweep_calm.toml", r#""wait 5s""#);
    let (_, err) = sweep(&[&no_faults, "--seeds", "0", "--measure", "fail-last"], 2);
    assert!(err.contains("error: `fail-last`: nothing crashes in this scenario"), "{err}");
    assert!(err.contains("hint: a crash is a `kill` or a `segfault` step"), "{err}");
    let (_, err) = sweep(&[&no_faults, "--seeds", "0"], 2);
    assert!(err.contains("no default measure applies to this scenario"), "{err}");
}

#[test]
fn other_wrong_arguments_are_refused() {
    let cases: [(&[&str], &str); _] = [
        (&["no/such.toml", "--seeds", "1"], "cannot read no/such.toml"),
        (&[MASTER_DIES, "--seeds", "1", "--jobs", "0"], "invalid value '0'"),
        (&[MASTER_DIES, "--seeds", "1", "--jobs", "99999"], "invalid value '99999'"),
        (&[MASTER_DIES, "--seeds", "1", "--format", "xml"], "invalid value 'xml'"),
        (&[MASTER_DIES, "--seeds", "1", "--set", "sed=1"], "did you mean `seed`?"),
        (
            &[MASTER_DIES, "--seeds", "0..9", "--set", "seed=3"],
            "error: `--set seed=3` has no effect, because `--seeds` selects the seeds\n\
             hint: to run a single seed, use `--seeds 3`",
        ),
        (
            &[MASTER_DIES, "--seeds", "1", "--set", "limit=1h", "--set", "'seed' = 3"],
            "`--seeds` selects the seeds",
        ),
        #[cfg(unix)]
        (
            &[MASTER_DIES, "--seeds", "1", "--output", "/no/such/dir/x"],
            "error: cannot write /no/such/dir/x: No such file",
        ),
        (&[MASTER_DIES, "--seeds", "1", "--output", "src"], "cannot write src: is a directory"),
        (&["--seeds", "1"], "SCENARIO"),
    ];
    for (args, expected) in sample(3, cases) {
        let (out, err) = sweep(args, 2);
        assert!(out.is_empty() && err.contains(expected), "{args:?}: {err}");
    }
}

#[test]
fn debug_segfault_counts_as_a_crash() {
    let steps = r#""wait 3s", "redis-cli -p 7000 debug segfault", "wait 3s""#;
    let path = with_steps("sweep_debug.toml", steps);
    let args = [&path, "--seeds", "0..4", "--measure", "pfail,segfault -> fail last"];
    let (table, _) = sweep(&args, 0);
    assert_eq!(table.lines().filter(|line| line.ends_with("  5")).count(), 2, "{table}");
}

/// A scenario that partitions a master together with the clients that write to it.
const CUT_OFF: &str = r#"
[[workload]]
name = "shop"
clients = 60
rate = 20
beside = "7000"
[script]
steps = ["start workload shop", "wait 2s..3s", "partition 7000 | rest", "wait 4s", "heal", "wait 3s", "stop workload shop"]
"#;

fn cut_off(name: &str) -> String {
    file(name, &(common::three_masters(500, "") + CUT_OFF))
}

#[test]
#[ignore = "slow"]
fn counters_match_the_workload_summary() {
    let path = cut_off("sweep_counts.toml");
    let measures = "lost-writes,workload shop lost,failovers,slot-seconds,up,packets,bytes";
    let args = [&path, "--seeds", "0..1", "--format", "csv", "--measure", measures];
    let out = sweep(&args, 0).0;
    let runs = out.lines().filter(|line| line.starts_with("run,"));
    let runs: Vec<Vec<u64>> = runs
        .map(|run| run.split(',').skip(3).map(|value| value.parse().unwrap()).collect())
        .collect();
    assert_eq!(runs.len(), 2);
    for run in &runs {
        let [lost, of_shop, failovers, slot_seconds, up, packets, bytes] = run[..] else {
            panic!("{run:?}")
        };
        assert!(lost > 0 && lost == of_shop && failovers == 1, "{run:?}");
        // A third of the slots are down for one or two seconds of a nine-second run.
        assert!((2_000..60_000).contains(&slot_seconds), "{run:?}");
        assert!((600_000..990_000).contains(&up) && bytes > packets * 2_000, "{run:?}");
    }
}

#[test]
#[ignore = "slow"]
fn measures_can_start_at_any_event() {
    let path = cut_off("sweep_events.toml");
    let measures = "partition -> fail first,heal -> cleared last";
    let out = sweep(&[&path, "--seeds", "0..1", "--measure", measures], 0).0;
    assert!(out.lines().skip(3).all(|line| line.ends_with("  2")), "{out}");
    let steps =
        r#""kill 7000", "wait 3s", "kill 7001", "wait 3s", "redis-cli -p 7002 cluster failover""#;
    let path = with_steps("sweep_each.toml", steps);
    let out = sweep(&[&path, "--seeds", "0..1", "--measure", "each kill -> fail last"], 0).0;
    let rows: Vec<&str> = out.lines().skip(4).collect();
    assert!(rows[0].starts_with("kill 7000 -> fail last") && rows[0].ends_with("  2"), "{out}");
    assert!(rows[1].starts_with("kill 7001 -> fail last") && rows[1].ends_with("  2"), "{out}");
    let path =
        with_steps("sweep_command.toml", r#""redis-cli -p 7003 cluster failover", "wait 3s""#);
    let out = sweep(&[&path, "--seeds", "0..1", "--measure", "command -> promotion"], 0).0;
    assert!(out.ends_with("  2\n"), "{out}");
}

#[test]
#[ignore = "slow"]
fn vary_adds_a_row_or_curve_per_value() {
    let path = with_steps("sweep_vary.toml", FAILOVER);
    let vary = "config.cluster-node-timeout=500,1000";
    let args = [&path, "--seeds", "0..5", "--measure", "pfail,up", "--vary", vary];
    insta::assert_snapshot!(sweep(&args, 0).0);
    let with = |format| sweep(&[&args[..], &["--format", format]].concat(), 0).0;
    let csv = with("csv");
    assert!(csv.starts_with("config.cluster-node-timeout,row,seed,ending,pfail,up\n500,n,,,6,6\n"));
    assert_eq!(csv.lines().filter(|line| line.starts_with("1000,run,")).count(), 6);
    assert!(with("json").contains(r#""vary":["config.cluster-node-timeout","1000"]"#));
    let svg = with("svg");
    assert!(svg.starts_with("<svg") && svg.matches("% of runs").count() == 2, "{svg}");
    let clients = cut_off("sweep_vary_clients.toml");
    let vary = "workload.shop.clients=6,60";
    let args = [&clients, "--seeds", "0..2", "--measure", "lost-writes", "--vary", vary];
    let out = sweep(&args, 0).0;
    let medians: Vec<u64> = out
        .lines()
        .filter(|line| line.starts_with("6 ") || line.starts_with("60 "))
        .map(|line| line.split_whitespace().nth(2).unwrap().parse().unwrap())
        .collect();
    assert!(medians.len() == 2 && medians[1] > 3 * medians[0].max(1), "{out}");
}

#[test]
fn title_is_escaped_in_svg() {
    let path = with_title("sweep_title.toml", "<script>alert(1)</script>", FAILOVER);
    let out = sweep(&[&path, "--seeds", "0..1", "--measure", "pfail", "--format", "svg"], 0).0;
    assert!(out.contains("alert(1)") && !out.contains("<script"), "{out}");
}

#[test]
fn every_way_of_ending_a_fault_is_measured() {
    for (steps, measure) in sample(
        1,
        [
            ("'partition 7000 | rest for 1s'", "partition -> heal"),
            ("'cut 7000 <-> 7001', 'wait 1s', 'heal 7000 <-> 7001'", "partition -> heal"),
            ("'flap 7000 | rest every 1s for 2s'", "partition -> heal"),
            ("'drop 100% 7000 <-> 7001 for 1s'", "partition -> heal"),
            ("'drop 100% 7000 -> 7001', 'wait 1s', 'drop 0% 7000 -> 7001'", "partition -> heal"),
            // A lossy path was never blocked, so restoring it does not count as a heal.
            ("'drop 50% 7001 <-> 7002 for 900ms', 'isolate 7000 for 1s'", "partition -> heal"),
            ("'kill 7005', 'hold PING 7000 -> 7001 for 1s'", "kill -> heal"),
            ("'pause 7000 for 1s'", "pause -> resume"),
            ("'kill 7000 for 1s'", "kill -> restart"),
        ],
    ) {
        let path = with_steps("ways_of_healing.toml", &format!("{steps}, 'wait 2s'"));
        let (out, _) =
            sweep(&[&path, "--seeds", "1..1", "--measure", measure, "--format", "csv"], 0);
        assert!(out.contains("\nmax,,,1000000\n"), "{steps}\n{out}");
    }
}

#[test]
fn csv_quotes_a_varied_value() {
    let path = with_steps("quoted_value.toml", "'kill 7000'");
    let vary = r#"network.latency="1ms","2ms""#;
    let (out, _) = sweep(&[&path, "--seeds", "1..1", "--vary", vary, "--format", "csv"], 0);
    assert!(out.contains(r#""""1ms""",run,1,"#), "{out}");
}
