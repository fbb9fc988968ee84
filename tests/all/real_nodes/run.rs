//! `sim run --server` and `sim test --server`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use crate::real_nodes::servers;
use crate::support::process::clean_command;
use crate::support::project::Project;
use crate::support::served::wait_until;
use crate::support::size::extended;

const FORMED: &str = "[cluster]\nmasters = 3\nformed = true\n";

pub fn scenario(tables: &str, steps: &[&str]) -> String {
    let steps: String = steps.iter().map(|step| format!("  {step:?},\n")).collect();
    format!("{tables}[script]\nsteps = [\n{steps}]\n")
}

/// A program that passes for Redis 7.0 but cannot start.
const FAKE_SERVER: &str = r#"
#include <stdio.h>
#include <string.h>
int main(int argc, char **argv) {
    int is_probe = argc > 1 && strcmp(argv[1], "--version") == 0;
    puts(is_probe ? "Redis server v=7.0.15" : "out of order");
    return !is_probe;
}
"#;

/// Creates a project with `a.toml` and the program `./fake`.
pub fn with_fake_server(text: &str) -> Project {
    let project = Project::with(&[("a.toml", text), ("fake.c", FAKE_SERVER)]);
    let mut cc = clean_command("cc");
    assert!(
        cc.args(["fake.c", "-o", "fake"]).current_dir(project.path("")).status().unwrap().success()
    );
    project
}

/// Creates a project with `a.toml`, and links `./s0`, `./s1` and so on to the real servers.
pub fn with_real_servers(text: &str) -> (Project, Vec<String>) {
    let project = Project::with(&[("a.toml", text)]);
    let links = servers().into_iter().enumerate().map(|(index, server)| {
        let name = format!("./s{index}");
        symlink(fs::canonicalize(server).unwrap(), project.path(&name)).unwrap();
        name
    });
    let links = links.collect();
    (project, links)
}

#[test]
fn unsupported_steps_and_keys_are_refused_with_their_lines() {
    let tables = format!("{FORMED}defects = ['half-is-a-majority']\n");
    let steps = [
        "hold PING 7000 -> 7001",
        "crash 7001 before fsync",
        "upgrade 7002 to valkey-9.1",
        "send on 7000 config set dir /",
    ];
    let finished = with_fake_server(&scenario(&tables, &steps)).sim("run a.toml --server ./fake");
    finished.assert(2, &["a.toml:4:", "`defects` is not supported", "--server valkey-9.1=PATH"]);
    finished.assert(2, &["a.toml:7:", "a.toml:8:", "a.toml:9:", "a.toml:10:"]);
    finished.assert(2, &["`crash 7001 before fsync` is not supported"]);
    assert_eq!(finished.stdout, "");
}

#[test]
fn an_upgrade_selects_the_label_with_its_text() {
    let project = with_fake_server("");
    for (version, label, other) in [
        ("redis-8.6", "redis-8.6", "redis-8.10"),
        ("8.12", "8.12", "redis-8.10"),
        ("7.0.12", "7.0.12", "redis-7.0"),
        ("8", "8", "redis-8.10"),
        ("9.1-after", "9.1-after", "9.1-before"),
        // Without such a label, the release and then the series decide.
        ("9.1.0", "valkey-9.1.0", "valkey-9.1"),
        ("8.6.0", "redis-8.6", "redis-8.8"),
    ] {
        project.write("a.toml", &scenario(FORMED, &[&format!("upgrade 7000 to {version}")]));
        for [first, second] in [[label, other], [other, label]] {
            let servers =
                format!("--server ./fake --server {first}=./fake --server {second}=./fake");
            project
                .sim(&format!("run a.toml {servers}"))
                .assert(2, &[&format!("selects `--server {other}=…`")])
                .assert(2, &[&format!("version `{version}` runs on Redis 7.0.15")])
                .assert_lacks(&format!("selects `--server {label}=…`"))
                .assert_lacks("runs as");
        }
    }
}

#[test]
fn an_upgrade_never_selects_the_label_of_another_series() {
    for version in ["redis-8.6", "8.12"] {
        with_fake_server(&scenario(FORMED, &[&format!("upgrade 7000 to {version}")]))
            .sim("run a.toml --server ./fake --server redis-8.10=./fake")
            .assert(2, &[&format!("add `--server {version}=PATH`")]);
    }
}

#[test]
fn a_scenario_names_labels_and_never_paths() {
    let project = with_fake_server("");
    let node = |key: &str| scenario(&format!("[[node]]\nport = 7000\n{key}\n"), &["start 7000"]);
    for (key, texts) in [
        ("server = 'old'", ["a.toml:3:", "add `--server old=PATH`"]),
        ("server = './fake'", ["a.toml:3:", "invalid server label"]),
        ("version = 'valkey-9.1'", ["a.toml:3:", "no program matches"]),
        ("rules = ['+delays-are-short']", ["a.toml:3:", "`rules` is not supported"]),
    ] {
        project.write("a.toml", &node(key));
        project.sim("run a.toml --server ./fake").assert(2, &texts);
    }
    project.write("a.toml", &node("server = 'old'"));
    project.sim("run a.toml").assert(0, &["only takes effect with `--server`"]);
}

#[test]
fn conflicting_options_are_rejected() {
    let project = with_fake_server(&scenario(FORMED, &["wait 1s"]));
    for (args, text) in [
        ("run a.toml --server ./fake --as redis-7.0", "`--as` cannot be used"),
        ("run a.toml --server ./fake --server ./fake", "only one `--server`"),
        ("run a.toml --server a=./fake", "every `--server` has a label"),
        ("run a.toml --server ./fake --server a=./fake --server a=./fake", "the label `a`"),
        ("run a.toml --server ./missing", "cannot run"),
        ("test a.toml --server ./fake --update", "--update"),
    ] {
        project.sim(args).assert(2, &[text]);
    }
}

#[test]
fn test_skips_a_scenario_that_does_not_apply_to_the_server() {
    for (setting, reason) in [
        ("versions = ['valkey-9.1']", "ignored, applies only to valkey-9.1"),
        ("model-only = 'a race'", "ignored, a race"),
    ] {
        let text = scenario(&format!("{FORMED}[test]\n{setting}\n"), &["wait 1s"]);
        with_fake_server(&text)
            .sim("test a.toml --server ./fake")
            .assert(2, &[reason, "nothing was tested"]);
    }
}

#[test]
fn a_server_that_does_not_start_is_quoted() {
    let text = scenario(&format!("{FORMED}version = 'valkey-9.1'\n"), &["wait 1s"]);
    let texts = ["node 7000 did not start", "out of order", "but runs on Redis 7.0.15"];
    with_fake_server(&text).sim("run a.toml --server ./fake").assert(2, &texts);
}

#[test]
fn test_skips_an_unsupported_scenario_unless_it_is_named() {
    let project = with_fake_server(&scenario(FORMED, &["hold PING 7000 -> 7001"]));
    project.sim("test . --server ./fake").assert(2, &["ignored, line 6: `hold PING"]);
    project.sim("test a.toml --server ./fake").assert(2, &["a.toml:6:"]);
}

#[test]
#[ignore = "real servers"]
fn a_seed_gives_the_same_run_in_every_format() {
    let (project, servers) = with_real_servers("");
    let fingerprint = |text: &str| text.rsplit("fingerprint").next().unwrap().trim().to_owned();
    for server in servers.iter().step_by(extended(2, 1)) {
        let mut fingerprints = Vec::new();
        for seed in 1..=2 {
            let run = |options| {
                let run = format!("run @partition_and_crash_under_load --server {server} --stats");
                let finished = project.sim(&format!("{run} --seed {seed} {options}"));
                finished.assert(0, &[]);
                (finished.stdout, fingerprint(&finished.stderr))
            };
            let first = run("--log all");
            assert_eq!(run("--log all"), first, "{server}, seed {seed}");
            let (json, same) = run("--format json");
            assert!(same == first.1 && json.contains(&same) && !json.contains("packets"), "{json}");
            fingerprints.push(same);
        }
        assert_ne!(fingerprints[0], fingerprints[1]);
    }
}

#[test]
#[ignore = "real servers"]
fn two_builds_share_a_cluster_and_a_node_is_upgraded() {
    let tables = format!("{FORMED}[[node]]\nport = 7001\nmember = true\nserver = 'other'\n");
    let steps = [
        "expect on 7000 info server contains '/s0'",
        "expect on 7001 info server contains '/new'",
        "send on 7001 publish news hello",
        "upgrade 7002 to valkey-8.1",
        "restart 7002",
        "wait until cluster ok within 30s",
        "expect on 7002 info server contains '/new'",
        "expect nodes agree",
    ];
    let (project, servers) = with_real_servers(&scenario(&tables, &steps));
    symlink(servers.last().unwrap(), project.path("new")).unwrap();
    let args = "run a.toml --server ./s0 --server other=./new --server valkey-8.1=./new";
    let finished = project.sim(args);
    finished.assert(0, &[]);

    // The last server need not be Valkey 8.1, but no label is unused.
    for note in finished.stderr.lines().filter(|line| line.starts_with("note:")) {
        assert!(note.starts_with("note: version `valkey-8.1` runs on "), "{note}");
    }
}

#[test]
#[ignore = "real servers"]
fn machines_addresses_and_clocks_behave_as_in_the_model() {
    let tables = "[config]\ncluster-node-timeout = 1000\nappendonly = true\n\
        [cluster]\nmasters = 3\nformed = true\n";
    let steps = [
        "at +0s redis-cli -c -p 7000 set key Hello",
        "reboot 7002 for 2s",
        "wait until 7002 state ok within 30s",
        "clock 7002 +1s",
        "restart 7001 at 10.0.0.5:7001",
        "wait until on 7000 cluster nodes contains '10.0.0.5:7001' within 30s",
        "pause 7000",
        "wait until 7002 state fail within 10s",
        "expect 7002 key = 'Hello'",
        "resume 7000",
        "redis-cli -p 7000",
        "> hello 3",
        "> config get appendonly",
        "expect output contains '1# \"appendonly\" => \"yes\"'",
    ];
    let (project, servers) = with_real_servers(&scenario(tables, &steps));
    project.sim("run a.toml").assert(0, &[]);
    for server in servers {
        project
            .sim(&format!("test a.toml --server {server}"))
            .assert(0, &["... ok, exit code only", "1 passed; 0 failed; 1 not compared"]);
    }
    assert!(!project.has("snapshots"));
}

#[test]
#[ignore = "real servers"]
fn each_reply_of_a_repeated_expectation_has_its_own_timeout() {
    let tables = "cluster = { masters = 1, formed = true }\nnetwork.latency = '1s'\n";
    let text = scenario(tables, &["expect 50 times on 7000 dbsize = 0"]);
    let (project, servers) = with_real_servers(&text);
    for server in servers {
        project.sim(&format!("run a.toml --server {server}")).assert(0, &[]);
    }
}

/// Returns a scenario in which two steps wait for the exit of each node.
fn overlapping_restarts() -> String {
    let steps = [
        "after 1s restart 7000 at 10.0.0.5:7000",
        "after 1s restart 7000",
        "after 1s restart 7001",
        "after 1s restart 7001 at 10.0.0.6:7001",
        "after 1s restart 7002",
        "after 1s restart 7002",
        "wait 3s",
        "redis-cli -h 10.0.0.5 -p 7000 ping",
        "expect output contains 'PONG'",
        "redis-cli -h 10.0.0.6 -p 7001 ping",
        "expect output contains 'PONG'",
        "kill 7002",
        "wait 1s",
        "redis-cli -p 7002 ping",
        "expect output contains 'Connection refused'",
    ];
    scenario(FORMED, &steps)
}

#[test]
fn overlapping_restarts_share_one_exit() {
    Project::with(&[("a.toml", &overlapping_restarts())]).sim("run a.toml").assert(0, &[]);
}

#[test]
#[ignore = "real servers"]
fn overlapping_restarts_share_one_exit_of_a_real_server() {
    let (project, _) = with_real_servers(&overlapping_restarts());
    project.sim("run a.toml --server ./s0").assert(0, &[]);
}

#[test]
#[ignore = "real servers"]
fn redis_cli_creates_and_extends_a_cluster() {
    let steps = [
        "start 7000 7001 7002 7003",
        "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002",
        "> yes",
        "redis-cli --cluster add-node 127.0.0.1:7003 127.0.0.1:7000",
        "expect output contains 'New node added correctly'",
        "wait until 7003 knows 4 within 30s",
    ];
    let (project, servers) =
        with_real_servers(&scenario("[cluster]\nmasters = 4\nformed = false\n", &steps));
    for server in servers {
        project.sim(&format!("run a.toml --server {server}")).assert(0, &[]);
    }
}

#[test]
#[ignore = "real servers"]
fn an_unrequested_crash_fails_the_run_with_its_log_and_seed() {
    let (project, servers) = with_real_servers("");
    // The limit makes the server panic when it cannot allocate the value.
    project.write(
        "small",
        &format!(
            "#!/bin/sh\nulimit -d 400000\nexec '{}' \"$@\"\n",
            project.path(&servers[0]).display()
        ),
    );
    fs::set_permissions(project.path("small"), fs::Permissions::from_mode(0o755)).unwrap();
    let steps = ["start 7000", "redis-cli -p 7000 setrange key 500000000 x", "expect 7000 stopped"];
    project.write(
        "a.toml",
        &scenario("[[node]]\nport = 7000\nconfig.cluster-enabled = false\n", &steps),
    );
    let texts = [
        "node 7000 crashed",
        "(seed 5)",
        "BUG REPORT START",
        "sim run a.toml --server ./small --seed 5",
    ];
    project.sim("run a.toml --server ./small --seed 5").assert(1, &texts);
    project.sim("test a.toml --server ./small").assert(1, &["a server crashed"]);
}

/// Most versions refuse to start. Valkey 9.1 panics, and then deadlocks in its crash handler.
#[test]
#[ignore = "real servers"]
fn a_corrupt_nodes_conf_ends_the_start_step() {
    let text = scenario(FORMED, &["kill 7002", "tear nodes.conf 7002", "start 7002"]);
    let (project, servers) = with_real_servers(&text);
    for server in servers {
        let finished = project.sim(&format!("run a.toml --quiet --server {server}"));
        let code = if finished.stderr.contains("BUG REPORT START") { 1 } else { 2 };
        finished.assert(code, &["error: node 7002 ", "a.toml:8:"]);
    }
}

#[test]
#[ignore = "real servers"]
fn nothing_is_left_after_a_signal_or_a_closed_pipe() {
    let steps = "['note ready', { repeat = 9000, steps = ['wait 3s'] }]";
    let text = format!("limit = '9h'\nscript.steps = {steps}\n{FORMED}");
    let (project, _) = with_real_servers(&text);
    let temporary = project.path("tmp");
    fs::create_dir(&temporary).unwrap();
    let is_in_use = || {
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let mut directories = processes.filter_map(|it| fs::read_link(it.path().join("cwd")).ok());
        directories.any(|it| it.starts_with(&temporary))
            || fs::read_dir(&temporary).unwrap().next().is_some()
    };
    // SIGINT is not used, because a shell makes its background jobs ignore it.
    for signal in [Some(Signal::TERM), Some(Signal::KILL), None] {
        // A closed pipe does not end the run.
        let until = if signal.is_none() { " --until +120s" } else { "" };
        let mut command = project.command(&format!("run a.toml --server ./s0{until}"));
        let mut sim = command.env("TMPDIR", &temporary).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(sim.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("ready")) && is_in_use());
        match signal {
            Some(signal) => kill_process(Pid::from_child(&sim), signal).unwrap(),
            None => drop(lines),
        }
        sim.wait().unwrap();
        wait_until("the servers and their files to disappear", || !is_in_use());
    }
}

#[test]
#[ignore = "real servers"]
fn overlapping_faults_compose() {
    let tables =
        format!("{FORMED}replicas-per-master = 1\n[config]\ncluster-node-timeout = 2000\n");
    let steps = [
        "after 1ms flap 7000 | rest every 300ms for 1s",
        "partition 7000 7004 | rest for 1s",
        "wait 200ms",
        "isolate 7000",
        "wait until 7003 is master within 20s",
        "pause 7004 for 500ms",
        "pause 7004 for 8s",
        "wait until 7001 sees 7004 fail within 8s",
        "wait until 7001 sees 7004 ok within 20s",
    ];
    let (project, servers) = with_real_servers(&scenario(&tables, &steps));
    for server in servers {
        project.sim(&format!("run a.toml --server {server}")).assert(0, &[]);
    }
}

#[test]
#[ignore = "real servers"]
fn real_servers_match_the_stable_snapshot_of_the_template() {
    let (project, servers) = with_real_servers("");
    project.sim("new first.toml").assert(0, &[]);
    project.sim("test first.toml --update").assert(0, &[]);
    let seeds = extended("1..1", "1..2");
    for server in &servers {
        let command = format!("test first.toml --seeds {seeds} --server {server}");
        project.sim(&command).assert(0, &["... ok\n"]);
    }

    let snapshot = "snapshots/first.snap";
    project.write(snapshot, &project.read(snapshot).replace("master,fail", "master"));
    let expected = ["seed 1: the output", "+7002 ", "sim run first.toml --server ./s0 --seed 1"];
    project.sim("test first.toml --server ./s0").assert(1, &expected).assert_lacks("also varies");

    // With two replicas, the winner of the election is random.
    let random = project.read("first.toml").replace("per-master = 1", "per-master = 2");
    let lines: Vec<&str> = random.lines().filter(|line| !line.contains("expect")).collect();
    project.write("first.toml", &lines.join("\n"));
    let mismatch = project.sim("test first.toml --server ./s0");
    mismatch.assert(1, &["The model's output also varies", "The outcome is random"]);
}

#[test]
#[ignore = "real servers"]
fn a_push_message_can_complete_a_command() {
    let steps = ["redis-cli -3 -p 7000 unsubscribe a b", "expect output contains 'unsubscribe'"];
    let (project, servers) =
        with_real_servers(&scenario(&format!("limit = '5s'\n{FORMED}"), &steps));
    project.sim("run a.toml").assert(0, &[]);
    for server in servers {
        project.sim(&format!("run a.toml --server {server}")).assert(0, &[]);
    }
}

/// The resumed node pings as a master, and then replies as a replica on its other link. On real
/// sockets, its peers read the two packets in that order.
#[test]
#[ignore = "real servers"]
fn packets_on_different_links_are_read_in_order_of_arrival() {
    let cluster = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                   config.cluster-node-timeout = 3000\n";
    let steps = [
        "wait 2s..3s",
        "pause 7000",
        "wait 12s",
        "resume 7000",
        "wait 400ms",
        "expect 7001,7002,7003,7004,7005 see 7000 replica",
    ];
    let (project, servers) = with_real_servers(&scenario(cluster, &steps));
    for seed in 1..=4 {
        project.sim(&format!("run a.toml --seed {seed} --server {}", servers[0])).assert(0, &[]);
    }
}

#[test]
#[ignore = "real servers"]
fn real_servers_run_a_file_of_steps() {
    let (project, servers) =
        with_real_servers("redis-cli --cluster call 127.0.0.1:7000 \\\n ping\n");
    project.sim("test a.toml --update").assert(0, &["created"]);
    for server in &servers {
        project.sim(&format!("test a.toml --server {server}")).assert(0, &["... ok\n"]);
    }
}
