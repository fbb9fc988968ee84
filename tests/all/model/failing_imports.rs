//! Slot migrations that lose keys, fail or crash a server. `real_nodes::observed` runs the same
//! scenarios on real servers.

use crate::model::observed::scenario;
use crate::support::project::{Project, unwrapped};
use crate::support::size::sample;

const REDIS: &str = "redis-8.10";
const VALKEY: &str = "valkey-9.1";
const SETTINGS: &str = "config.cluster-node-timeout = 3000";
const MIGRATE: &str = "send on 7000 cluster migrateslots slotsrange 3300 3300 node {7001.id}";

/// A scenario and its outcome.
pub struct Case {
    pub version: &'static str,
    text: String,
    exit_code: i32,
    output: &'static str,
}

impl Case {
    fn passing(version: &'static str, size: [u32; 2], script: &str) -> Case {
        Case { version, text: scenario(SETTINGS, size, script), exit_code: 0, output: "" }
    }

    /// Returns a case in which `node` fails `assertion`, or survives if that is `None`.
    fn crash(
        version: &'static str,
        size: [u32; 2],
        script: &str,
        node: u16,
        assertion: Option<&'static str>,
    ) -> Case {
        let script = format!("{script}; wait 500ms; log {node}; expect {node} running");
        let case = Case::passing(version, size, &script);
        match assertion {
            Some(output) => Case { exit_code: 1, output, ..case },
            None => case,
        }
    }

    /// Checks the outcome. `options` can select a real server in `project`.
    pub fn check(&self, project: &Project, options: &str) {
        println!("{}\n{}", self.version, self.text);
        project.write("a.toml", &self.text);
        project
            .sim(&format!("run a.toml --set cluster.version={} {options}", self.version))
            .assert(self.exit_code, &[self.output])
            .assert_lacks("can differ");
    }
}

fn refused_imports() -> Vec<Case> {
    let import = |replicas: u32, result: &str| {
        let script = format!(
            "send on 7000 set b v; send on 7001 config set min-replicas-to-write {replicas};
             send on 7001 cluster migration import 3300 3300; wait 1s;
             expect slot 3300 owner 7001; expect on 7000 dbsize = 0; {result}"
        );
        Case::passing(REDIS, [2, 1], &script)
    };
    let is_lost = "expect on 7001 dbsize = 0; log 7001; expect output contains \
        \"destination is sending an error to its source: '-NOREPLICAS\"";

    // Valkey aborts the migration instead.
    let aborted = format!(
        "send on 7000 set b v; send on 7001 config set min-replicas-to-write 2; {MIGRATE}; wait 1s;
         expect slot 3300 owner 7000; expect on 7000 get b = v"
    );
    vec![
        import(2, is_lost),
        import(1, "expect on 7001 get b = v"),
        Case::passing(VALKEY, [2, 1], &aborted),
    ]
}

fn restricted_imports() -> Vec<Case> {
    const HANDSHAKE: &str = "NOPERM User repl has no permissions to run the";
    const COMMAND: &str = "Failed to process command";

    // Each row has the permissions, a command before the migration, one during it, and the error.
    let rows = [
        ("+psync +replconf +ping", "set b v", "ping", Some(HANDSHAKE)),
        ("+cluster|syncslots", "ping", "ping", None),
        ("+cluster|syncslots +set ~*", "set b v", "ping", Some(COMMAND)),
        ("+cluster|syncslots +select +set ~a*", "set b v", "ping", Some(COMMAND)),
        ("+cluster|syncslots +select +set ~b*", "set b v", "ping", None),
        ("+cluster|syncslots +select +set ~*", "set b v ex 100", "ping", Some(COMMAND)),
        ("+cluster|syncslots +select +restore ~*", "lpush b v", "ping", Some(COMMAND)),
        ("+cluster|syncslots +select +rpush ~*", "lpush b v", "ping", None),
        ("+cluster|syncslots +select +hset ~*", "hset b f v", "ping", Some(COMMAND)),
        ("+cluster|syncslots +select +hmset ~*", "hset b f v", "ping", None),
        ("+cluster|syncslots +select +set ~*", "set b 1", "incr b", Some(COMMAND)),
        ("+cluster|syncslots +select +set +incr ~*", "set b 1", "incr b", None),
    ];
    let case = |(permissions, before, during, error): (&str, &str, &str, Option<&str>)| {
        let result = match error {
            Some(error) => format!(
                "expect slot 3300 owner 7000; expect on 7001 dbsize = 0;
                 expect on 7000 dbsize = 1; log all; expect output contains '{error}'"
            ),
            None => "expect slot 3300 owner 7001".to_owned(),
        };
        let script = format!(
            "send on all acl setuser repl on '>pw' {permissions};
             send on all config set primaryuser repl primaryauth pw rdb-key-save-delay 400000;
             send on 7000 {before}; {MIGRATE}; wait 200ms; send on 7000 {during}; wait 2s; {result}"
        );
        Case::passing(VALKEY, [2, 0], &script)
    };
    rows.into_iter().map(case).collect()
}

fn crashes() -> Vec<Case> {
    let lost_slot = |pause: &str| {
        format!(
            "send on 7000 set b v; send on 7001 cluster setslot 3300 importing {{7000.id}};
             send on 7000 client {pause}; send on 7001 cluster setslot 3300 node {{7001.id}}"
        )
    };
    let failed_import = |pause: &str| {
        format!(
            "send 8 times on 7000 setrange {{b}}{{n}} 20000 x;
             send on 7000 config set rdb-key-save-delay 200000; {MIGRATE};
             wait until on 7001 cluster countkeysinslot 3300 > 0 within 5s;
             send on 7001 client {pause}; send on 7000 cluster cancelslotmigrations"
        )
    };
    let leftover = |cleanup: &str| {
        format!(
            "send on 7000 set b v; send on 7001 cluster setslot 3300 importing {{7000.id}};
             send on 7000 migrate 127.0.0.1 7001 b 0 1000 copy;
             send on 7001 cluster setslot 3300 stable; send on 7001 {cleanup}; {MIGRATE}"
        )
    };
    let pause = "pause 3000 write";
    let in_pause = Some("'!(isPausedActions(PAUSE_ACTION_REPLICA) && (!server.");
    let in_import = Some("'!isPausedActions(PAUSE_ACTION_REPLICA) || server.");
    let on_leftover = Some("'!ht || hashtableSize(ht) == 0' is not true");

    // Without a replica or an AOF, nothing is propagated.
    vec![
        Case::crash(REDIS, [2, 1], &lost_slot(pause), 7000, in_pause),
        Case::crash(REDIS, [2, 1], &lost_slot("unpause"), 7000, None),
        Case::crash(REDIS, [2, 0], &lost_slot(pause), 7000, None),
        Case::crash(VALKEY, [2, 1], &lost_slot(pause), 7000, None),
        Case::crash(VALKEY, [2, 1], &failed_import(pause), 7001, in_import),
        Case::crash(VALKEY, [2, 1], &failed_import("unpause"), 7001, None),
        Case::crash(VALKEY, [2, 0], &failed_import(pause), 7001, None),
        Case::crash(VALKEY, [2, 0], &leftover("ping"), 7001, on_leftover),
        Case::crash(VALKEY, [2, 0], &leftover("flushall"), 7001, None),
    ]
}

pub fn cases() -> Vec<Case> {
    [refused_imports(), restricted_imports(), crashes()].into_iter().flatten().collect()
}

fn check_on_model(cases: impl IntoIterator<Item = Case>) {
    let project = Project::with(&[]);
    for case in cases {
        case.check(&project, "");
    }
}

#[test]
fn redis_loses_the_keys_that_it_refuses_to_import() {
    check_on_model(sample(2, refused_imports()));
}

#[test]
fn an_import_needs_the_permissions_for_its_commands() {
    check_on_model(sample(3, restricted_imports()));
}

#[test]
fn servers_fail_the_same_assertions_as_real_ones() {
    check_on_model(sample(2, crashes()));
}

#[test]
#[ignore = "slow"]
fn every_report_states_the_loss_of_a_refused_import() {
    const CAUSE: &str = "to 7009, which rejected the keys because it did not meet min-replicas";
    let text = |minimum: u32| {
        format!(
            "cluster = {{ masters = 3, replicas-per-master = 2, formed = true, version = '{REDIS}' }}
             {SETTINGS}
             config.appendonly = true
             config.min-replicas-to-write = {minimum}
             config.cluster-allow-replica-migration = false
             node = [{{ port = 7009 }}, {{ port = 7010 }}]
             script.auto-wait = true
             script.steps = '''
             start 7009 7010
             send 200 times via 7000 set key:{{n}} v{{n}}
             on 7009 7010 cluster meet 127.0.0.1 7000
             redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {{7000.id}} \
                --cluster-to {{7009.id}} --cluster-slots 1000 --cluster-yes
             on 7010 cluster replicate {{7009.id}}
             '''"
        )
    };
    let project = Project::with(&[("loses.toml", &text(1)), ("keeps.toml", &text(0))]);

    project.sim("run -q loses.toml").assert(0, &["keys were lost"]);
    project.sim("run -q keeps.toml").assert(0, &[]).assert_lacks("lost");
    unwrapped(project.sim("timeline loses.toml")).assert(0, &["keys were lost", CAUSE]);
    project.sim("timeline loses.toml --format json").assert(0, &["\"refused-import\""]);
    unwrapped(project.sim("timeline keeps.toml")).assert(0, &[]).assert_lacks("were lost");
    unwrapped(project.sim("fuzz loses.toml --survive")).assert(1, &[CAUSE]);
}
