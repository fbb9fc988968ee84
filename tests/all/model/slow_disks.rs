//! The fsyncs of saves and rewrites on a slow disk. `real_nodes::observed` checks the same counts on
//! real servers.

use crate::model::observed::scenario;
use crate::support::project::Project;
use crate::support::size::sample;

const AOF: &str = "config.appendonly = true";
const SAVED: &str = "DB saved on disk";
const REWRITE_STARTED: &str = "rewriting started by pid";
const CHILD_ENDED: &str = "AOF rewrite terminated with success";
const REWRITE_ENDED: &str = "AOF rewrite finished successfully";
const RESYNC: &str = "send on 7000 debug change-repl-id; send on 7001 client kill type master";

/// The groups of releases that sync their files alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Generation {
    Redis6,
    Redis7OrValkey,
    Redis8,
}

/// The number of fsyncs between two log lines.
struct Interval {
    settings: &'static str,
    node: u16,
    script: &'static str,
    lines: [&'static str; 2],
    /// The count for each `Generation`.
    fsyncs: [u32; 3],
}

const fn on_master(
    settings: &'static str,
    script: &'static str,
    lines: [&'static str; 2],
    fsyncs: [u32; 3],
) -> Interval {
    Interval { settings, node: 7000, script, lines, fsyncs }
}

/// The line that the script logs just before its own steps.
const START: &str = "DEBUG LOG: start";
const REWRITE: &str = "send on 7000 bgrewriteaof";
const ENABLE_AOF: &str = "send on 7000 config set appendonly yes";

const INTERVALS: &[Interval] = &[
    on_master("", "send on 7000 save", [START, SAVED], [1, 2, 2]),
    on_master("", "send on 7000 bgsave", [START, "Background saving started"], [0, 0, 0]),
    on_master("", "send on 7000 bgsave", [START, SAVED], [1, 2, 2]),
    on_master("", "on 7000 shutdown save", ["User requested shutdown", SAVED], [1, 2, 2]),
    on_master(AOF, "on 7000 shutdown save", ["User requested shutdown", SAVED], [2, 3, 3]),
    on_master(AOF, REWRITE, [START, REWRITE_STARTED], [0, 2, 2]),
    on_master(AOF, REWRITE, [CHILD_ENDED, REWRITE_ENDED], [0, 4, 4]),
    on_master("", ENABLE_AOF, [START, REWRITE_STARTED], [0, 0, 0]),
    on_master("", ENABLE_AOF, [CHILD_ENDED, REWRITE_ENDED], [0, 2, 2]),
    Interval {
        settings: "",
        node: 7001,
        script: RESYNC,
        lines: ["REPLICA sync: receiving", "Finished with success"],
        fsyncs: [1, 2, 2],
    },
    Interval {
        settings: AOF,
        node: 7001,
        script: RESYNC,
        lines: ["REPLICA sync: receiving", "Finished with success"],
        fsyncs: [2, 3, 5],
    },
];

/// Returns the seconds since midnight of the last line of `log` that contains `text`.
fn time_of(log: &str, text: &str) -> f64 {
    let line = log.lines().rfind(|line| line.contains(text));
    let line = line.unwrap_or_else(|| panic!("`{text}` is missing from:\n{log}"));
    let clock = line.split(' ').nth(4).unwrap();
    clock.split(':').fold(0.0, |total, part| total * 60.0 + part.parse::<f64>().unwrap())
}

/// Checks every count with a slow and with a normal disk. `options` selects the version or a server.
pub fn check_fsync_counts(project: &Project, options: &str, generation: Generation) {
    for Interval { settings, node, script, lines, fsyncs } in sample(1, INTERVALS) {
        for seconds in [2, 0] {
            let slow_disk =
                if seconds > 0 { format!("slow disk {node} 2s") } else { "wait 1ms".into() };
            let script = format!(
                "set b 1; wait 3s; {slow_disk}; send on {node} debug log start; {script};
                 wait 30s; log {node}"
            );
            project.write("a.toml", &scenario(settings, [1, 1], &script));
            let run = project.sim(&format!("run a.toml {options}"));
            run.assert(0, &[]).assert_lacks("can differ");

            let elapsed = time_of(&run.stdout, lines[1]) - time_of(&run.stdout, lines[0]);
            let expected = if seconds > 0 { fsyncs[generation as usize] } else { 0 };

            // Other delays, such as the wait for the next cron run, stay below a second.
            let other_delays = elapsed - f64::from(2 * expected);
            assert!(
                (-0.01..1.0).contains(&other_delays),
                "{options}: {script}: {lines:?}: {elapsed}"
            );
        }
    }
}

/// Checks that a kill during the final save keeps the keys only once the file has been renamed.
/// Redis 6.2 exits right after the rename.
pub fn check_interrupted_save(project: &Project, options: &str) {
    for (killed_after, keys) in [("1s", 0), ("3s", 1)] {
        let script = format!(
            "set b 1; send on 7000 config set save '3600 1'; slow disk 7000 2s;
             after {killed_after} kill 7000; in background: redis-cli -p 7000 shutdown;
             wait 5s; wait for redis-cli; slow disk 7000 0ms; start 7000; wait 3s; expect on 7000 dbsize = {keys}"
        );
        project.write("a.toml", &scenario("", [1, 0], &script));
        project.sim(&format!("run a.toml {options}")).assert(0, &[]);
    }
}

#[test]
fn saves_and_rewrites_wait_for_each_fsync() {
    for (version, generation) in sample(
        1,
        [
            ("redis-7.0", Generation::Redis7OrValkey),
            ("6.2.3", Generation::Redis6),
            ("redis-8.10", Generation::Redis8),
            ("valkey-9.1", Generation::Redis7OrValkey),
        ],
    ) {
        check_fsync_counts(&Project::with(&[]), &format!("--as {version}"), generation);
    }
}

#[test]
fn a_killed_save_keeps_the_keys_only_after_the_rename() {
    check_interrupted_save(&Project::with(&[]), "--as redis-7.4");
}

#[test]
fn docker_kills_a_server_whose_final_save_outlasts_the_grace_period() {
    for (fsync, is_killed) in [("6s", true), ("2s", false)] {
        let text = format!(
            "cluster = {{ masters = 1, formed = true, version = 'redis-7.4', names = 'redis-{{1..1}}', \
             addresses = '172.20.0.{{1..1}}:6379' }}
             script.steps = ['set b 1', 'slow disk redis-1 {fsync}', 'docker restart redis-1', \
             'wait 20s', 'expect on redis-1 get b = 1']"
        );
        let run = Project::with(&[("a.toml", &text)]).sim("run a.toml");
        run.assert(0, &[]);
        assert_eq!(run.stdout.contains("exceeded its grace period"), is_killed, "{}", run.stdout);
    }
}
