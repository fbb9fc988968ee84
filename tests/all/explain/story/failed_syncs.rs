//! Every explanation names the reason why a replica cannot sync.

use super::questions::{ask, plan};
use crate::support::project::{Project, unwrapped};

const PASSWORDS: &str = "requirepass = 's3cret'\nmasterauth = 's3cret'";
const REJECTED: &str = "the master rejected the password in `masterauth`";

/// Returns a project whose script changes `requirepass` and then runs `steps`.
fn rotation(steps: &str) -> Project {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = 'redis-7.4' }}
        config = {{ cluster-node-timeout = 500, requirepass = 'old', masterauth = 'old' }}
        script.steps = '''
        export REDISCLI_AUTH=old
        redis-cli --cluster call 127.0.0.1:7000 config set requirepass new
        export REDISCLI_AUTH=new
        {steps}
        '''"
    );
    Project::with(&[("a.toml", &text)])
}

#[test]
fn each_reason_is_named() {
    let cases = [
        (
            "",
            "send on 7003 config set masterauth s3cret",
            "was set, but the master had no password",
        ),
        (PASSWORDS, "send on 7003 config set masterauth s3cret2", REJECTED),
        (PASSWORDS, "send on 7003 config set masterauth ''", "`masterauth` was not set"),
        (PASSWORDS, "send on 7003 config set masteruser nobody", "rejected `masteruser`"),
    ];
    for (config, change, reason) in cases {
        let login = if config.is_empty() { "# no password" } else { "export REDISCLI_AUTH=s3cret" };
        let plan =
            plan(config, &[login, change, "send on 7003 client kill type master", "wait 2s"]);
        for question in ["why did 7003 not sync?", "not 7003 info master_link_status = up"] {
            let answer = ask(&plan, question);
            assert!(answer.contains(reason) && !answer.contains("s3cret"), "{change}: {answer}");
        }
    }
}

#[test]
fn an_rdb_version_is_named() {
    // A partial resync needs no RDB, so the master changes its replication ID.
    let steps = [
        "upgrade 7000 to redis-7.4",
        "restart 7000",
        "send on 7000 debug change-repl-id",
        "send on 7000 client kill type replica",
        "wait 10s",
    ];
    let plan = plan("", &steps);
    let answer = ask(&plan, "why did replication fail?");
    assert!(answer.contains("7003 cannot sync") && answer.contains("RDB version 12"), "{answer}");
}

#[test]
fn a_forgotten_password_explains_a_missing_failover() {
    let steps = "on all config rewrite\nrestart 7003\nwait 2s\nkill 7000\nwait 3s\n\
                 expect 7003 is master";
    let project = rotation(steps);
    let row = format!("7003 fails to sync: {REJECTED}");
    let opening = format!("7003 could not sync, and so could not start an election: {REJECTED}");
    let cause = format!("since it started or got this master: {REJECTED}");

    unwrapped(project.sim("timeline a.toml")).assert(1, &[&opening]);
    project.sim("timeline a.toml --format json").assert(1, &["fails-to-sync", &row]);
    let errors = project.sim("run -q a.toml").stderr;
    assert!(Vec::from_iter(errors.split_whitespace()).join(" ").contains(&cause), "{errors}");
}

#[test]
fn a_link_that_stays_down_is_explained_without_an_outage() {
    let steps = "on all config rewrite\nrestart 7003\n\
                 wait until 7003 master_link_status = up within 3s";
    let project = rotation(steps);
    let sentence = format!("7003 could not sync: {REJECTED}");
    project.sim("run -q a.toml").assert(3, &[&format!("cause: {sentence}")]);
    unwrapped(project.sim("timeline a.toml")).assert(3, &[&sentence]);
}

#[test]
fn a_corrected_password_is_not_blamed() {
    let steps = "on all config rewrite\nrestart 7003\nwait 2s\n\
                 on 7003 config set masterauth new\nwait until 7003 master_link_status = up\n\
                 expect 7003 is master";
    let project = rotation(steps);
    unwrapped(project.sim("timeline a.toml")).assert(1, &[]).assert_lacks("could not sync");
    project.sim("run -q a.toml").assert(1, &[]).assert_lacks("masterauth");
}
