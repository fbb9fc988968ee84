//! Rolling upgrades and rollbacks at default settings. The manual has the model's outcomes, and
//! `real_nodes::upgrades` compares them with real servers.

use crate::repository::generated_docs::{is_updating, table};
use crate::support::project::Project;
use crate::support::size::sample;

/// Each consecutive pair of series that have real servers, and some common longer paths.
pub(crate) const PATHS: [(&str, &str); 30] = [
    ("6.2.14", "redis-7.0"),
    ("redis-7.0", "redis-7.2"),
    ("redis-7.2", "redis-7.4"),
    ("redis-7.4", "redis-8.0"),
    ("redis-7.4", "redis-8.2"),
    ("redis-8.0", "redis-8.2"),
    ("redis-8.2", "redis-8.6"),
    ("redis-8.2", "redis-8.10"),
    ("redis-8.6", "redis-8.8"),
    ("redis-8.6", "redis-8.10"),
    ("redis-8.8", "redis-8.10"),
    ("redis-8.2", "redis-8.12"),
    ("redis-8.10", "redis-8.12"),
    ("redis-7.2", "valkey-7.2"),
    ("redis-7.2", "valkey-8.0"),
    ("redis-7.2", "valkey-8.1"),
    ("redis-8.10", "valkey-8.1"),
    ("valkey-7.2", "valkey-8.0"),
    ("valkey-8.0", "valkey-8.1"),
    ("valkey-8.1", "valkey-9.0"),
    ("valkey-8.1", "valkey-9.1"),
    ("valkey-9.0", "valkey-9.1"),
    ("valkey-8.1", "valkey-9.2"),
    ("valkey-9.1", "valkey-9.2"),
    ("6.2.14", "valkey-9.1"),
    ("redis-7.0", "valkey-9.1"),
    ("redis-7.2", "valkey-9.1"),
    ("redis-7.4", "valkey-9.1"),
    ("redis-8.2", "valkey-9.1"),
    ("redis-8.10", "valkey-9.1"),
];

/// The steps of each stage, and the outcome if one of them fails.
const STAGES: [(&str, &str); 11] = [
    ("set a 1; set b 2; set c 3; wait 1s; restart 7003", "does not start"),
    ("wait 10s; restart 7004; wait 2s; restart 7005", "only one node starts"),
    ("wait 30s; expect 7000 sees 7003 ok; expect 7003 state ok", "is cut off"),
    ("expect on 7003 7004 7005 dbsize = 1; expect cluster is healthy", "cannot sync"),
    ("restart 7003 7004; wait 15s; expect cluster is healthy", "cannot restart"),
    ("failover 7003; wait 12s; set b 4; wait 1s; expect 7003 is master", "cannot fail over"),
    ("kill 7001; wait until 7004 is master; wait 3s", "cannot replace a master"),
    ("failover 7005; wait 12s; start 7001; restart 7000 7002; wait 20s", "an old master fails"),
    ("restart 7000; wait 15s; expect cluster is healthy", "ends unhealthy"),
    ("expect on 7003 get b = 4; expect on 7004 get c = 3; expect on 7005 get a = 1", "loses keys"),
    ("expect on 7000 7001 7002 dbsize = 1", "leaves replicas empty"),
];

const WITHOUT_FILES: &str = "config = { save = '', repl-diskless-load = 'on-empty-db' }";

/// Returns the outcomes of an upgrade, a rollback, and a rollback without data files. `options`
/// returns the arguments of `sim run` for a change from one version to another.
pub(crate) fn outcomes(
    (old, new): (&str, &str),
    options: impl Fn(&str, &str) -> String,
) -> [&'static str; 3] {
    [(old, new, ""), (new, old, ""), (new, old, WITHOUT_FILES)]
        .map(|(from, to, settings)| outcome(from, to, settings, &options(from, to)))
}

fn outcome(from: &str, to: &str, settings: &str, options: &str) -> &'static str {
    let stages = STAGES.map(|(steps, _)| format!("'{}',", steps.replace("; ", "', '"))).join("\n");
    // The manual states that Redis 8.12 needs this directive.
    let waiver = if to == "redis-8.12" {
        "'configure 7000-7005 cluster-bus-port-protected-mode no',"
    } else {
        ""
    };
    let text = format!(
        "script.steps = ['wait 10s', 'upgrade 7000-7005 to {to}', {waiver} {stages}]
         cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{from}' }}
         {settings}"
    );

    let run = Project::with(&[("a.toml", &text)]).sim(format!("run a.toml {options}").trim_end());
    if run.code == Some(0) {
        return "works";
    }

    assert!(run.code == Some(1) || run.stderr.contains("did not start"), "{}", run.stderr);

    // Each stage is on its own line.
    let (_, error) = run.stderr.split_once("error").unwrap();
    let (_, location) = error.split_once("a.toml:").unwrap();
    let line: usize = location.split(':').next().unwrap().parse().unwrap();
    STAGES[line - 1].1
}

/// Returns the manual's table. Unless the manual is being updated, a debug build simulates only a
/// sample of the paths, and copies the other outcomes from the `current` table.
pub(crate) fn table_of_paths(current: &str) -> String {
    let simulated = if is_updating() { PATHS.to_vec() } else { sample(2, PATHS) };
    let rows = PATHS.map(|(old, new)| {
        let path = format!("`{old}` | `{new}`");
        let prefix = format!("| {path} | ");
        let stored =
            current.lines().find_map(|line| line.strip_prefix(&prefix)?.strip_suffix(" |"));
        let cells = match stored {
            Some(cells) if !simulated.contains(&(old, new)) => cells.to_owned(),
            _ => outcomes((old, new), |_, _| String::new()).join(" | "),
        };
        format!("{path} | {cells}")
    });
    table("from | to | upgrade | rollback | rollback without data files", rows)
}
