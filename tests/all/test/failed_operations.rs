//! An operation that fails is never stored in silence, whatever follows it.

use sim_runner::warnings::{self, CollectOptions};
use sim_runner::{Options, Silence};
use sim_scenario::step::{Operation, StepKind};

use super::automatic_waits::notes;
use crate::common;

const STOPPED: &str = "127.0.0.1:7010";

/// Each failing operation, its harmless twin, and a text of its error. 7010 is stopped.
const OPERATIONS: [(&str, &str, &str); 13] = [
    ("failover 7000", "failover 7003", "replica"),
    ("on 7010 config set maxclients 99", "on 7000 config set maxclients 99", "refused"),
    ("on 7001 7010 bgsave", "on 7001 7002 bgsave", "refused"),
    ("redis-cli -p 7010 shutdown", "redis-cli -p 7004 shutdown", "refused"),
    ("redis-cli -p 7010 debug segfault", "redis-cli -p 7004 debug segfault", "refused"),
    ("redis-cli -p 7010; > debug segfault", "redis-cli -p 7004; > debug segfault", "refused"),
    ("redis-cli -p 7002 -a wrong bgsave", "redis-cli -p 7002 -a secret bgsave", "NOAUTH"),
    ("redis-cli -p 7000 cluster replicate 0 | wc -l", "redis-cli -p 7000 save | wc -l", ""),
    ("redis-cli -p 7000; > bgsave now; > ping", "redis-cli -p 7000; > bgsave; > ping", "syntax"),
    (
        "redis-cli --cluster call 127.0.0.1:7000 config set nothing 1",
        "redis-cli --cluster call 127.0.0.1:7000 config set maxclients 99",
        "Unsupported",
    ),
    (
        "redis-cli --cluster del-node 127.0.0.1:7000 {7001.id}",
        "redis-cli --cluster del-node 127.0.0.1:7000 {7004.id}",
        "empty",
    ),
    (
        "in background: redis-cli --cluster fix 127.0.0.1:7010; wait for redis-cli",
        "in background: redis-cli --cluster fix 127.0.0.1:7000; wait for redis-cli",
        "",
    ),
    ("after 1ms failover 7000; wait 1s", "after 1ms failover 7003; wait 1s", ""),
];

/// Returns a step of this kind that works whether or not the operation has.
fn step_of(kind: StepKind) -> &'static [&'static str] {
    match kind {
        StepKind::Query => &["", "# a comment", "on 7001 ping", "let m = master of key a"],
        StepKind::Assertion => &["expect 7001 running", "expect on 7001 ping = PONG"],
        StepKind::Wait => {
            &["sleep 2", "wait 0s", "wait until cluster settles", "at +100s on 7001 ping"]
        }
        StepKind::ClientCommand => &["on 7001 publish news 1"],
        StepKind::Operation(_) => &["on 7001 config set maxclients 99"],
        StepKind::Fault => &["pause 7001, wait 100ms, resume"],
        _ => unreachable!("{kind:?} needs a step"),
    }
}

/// Returns the notes and warnings about the line on which `operation` begins, or its input.
fn remarks(operation: &str, next: &str, auto_wait: bool) -> Vec<String> {
    let needs_password = operation.contains(" -a ");
    let first = if needs_password { "on 7002 config set requirepass secret" } else { "set b 1" };
    let script = format!("start 7010; stop 7010; {first}; wait 1s; {operation}; {next}");
    let steps = Vec::from_iter(script.split("; ").filter(|step| !step.is_empty()));
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         node = [{{ port = 7010 }}]\nconfig.cluster-node-timeout = 500\n\
         script = {{ auto-wait = {auto_wait}, steps = {steps:?} }}"
    );
    let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();

    let wanted = CollectOptions { notes: true, failed_steps: false };
    let (summary, found) = warnings::collect(&mut Silence, wanted, |sink| {
        sim_runner::run(&plan, &Options::default(), sink).summary
    });
    assert!(summary.failure.is_none(), "{script}: {:?}", summary.failure);
    let mut remarks = found.notes;
    let failures = found
        .warnings
        .into_iter()
        .map(|warning| warning.diagnostic)
        .filter(|warning| warning.message.contains("failed"));
    remarks.extend(failures.map(|warning| warning.message));
    remarks
}

#[test]
#[ignore = "slow"]
fn each_failure_gets_one_remark_before_each_kind_of_step_and_its_twin_gets_none() {
    use StepKind::{Assertion, ClientCommand, Fault, Query, Wait};
    let operation = StepKind::Operation(Operation::Administer);
    let kinds = [Query, Assertion, Wait, ClientCommand, operation, Fault];

    for (failing, sound, _) in OPERATIONS {
        for next in kinds.into_iter().flat_map(step_of) {
            for auto_wait in [false, true] {
                let context = format!("then `{next}`, with auto-wait = {auto_wait}");
                let found = remarks(failing, next, auto_wait);
                let is_noted = matches!(&found[..], [one] if one.contains("no step checks"));
                assert!(is_noted, "`{failing}`, {context}: {found:?}");
                assert_eq!(remarks(sound, next, auto_wait), [""; 0], "`{sound}`, {context}");
            }
        }
    }
}

#[test]
fn a_checked_refusal_gets_no_note() {
    for (failing, _, error) in OPERATIONS.into_iter().filter(|(.., error)| !error.is_empty()) {
        let check = format!("expect output contains {error}");
        assert_eq!(remarks(failing, &check, false), [""; 0], "{failing}");
    }
}

#[test]
fn a_check_of_another_reply_does_not_cover_a_failure_in_a_session() {
    let session = "redis-cli -p 7000; > bgsave now; > ping";
    assert_eq!(remarks(session, "expect output contains PONG", false).len(), 1);
}

#[test]
fn run_and_test_print_the_error_of_a_failed_operation() {
    let notes = notes("start 7010; stop 7010; on 7010 config set maxclients 99; sleep 1", false);
    let expected = format!(
        "note: a.toml:8: `config set maxclients 99` failed, and no step checks for that. It printed: \
         Could not connect to Redis at {STOPPED}: Connection refused hint: if it is meant to fail, add"
    );
    assert!(notes.starts_with(&expected), "{notes}");
}

#[test]
#[ignore = "slow"]
fn a_reshard_that_dies_before_a_sleep_gets_a_note_that_names_the_wait() {
    let script = "start 7010; redis-cli --cluster add-node 127.0.0.1:7010 127.0.0.1:7000; wait 0s; \
        redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7001.id} --cluster-to {7010.id} \
        --cluster-slots 20 --cluster-yes; sleep 10; cluster nodes";
    let failed = notes(script, true);
    assert!(failed.contains("a.toml:9: `redis-cli --cluster reshard` failed"), "{failed}");
    assert!(failed.contains("`wait until") && failed.contains("before this step"), "{failed}");
    assert_eq!(notes(&script.replace("wait 0s; ", ""), true), "");
}

#[test]
#[ignore = "slow"]
fn no_shipped_scenario_gets_a_note_about_a_failure_or_an_automatic_wait() {
    let mut noted = Vec::new();
    for directory in ["scenarios", "teaching/lessons"] {
        for (path, text) in common::files_below(directory, "toml") {
            let Ok(plan) = sim_scenario::load(&path.to_string_lossy(), text.as_bytes(), &[]) else {
                continue;
            };
            if plan.test.ignore.is_some() {
                continue;
            }
            noted.extend(plan.notes.iter().filter(|note| note.contains("does not run")).cloned());
            let wanted = CollectOptions { notes: true, failed_steps: false };
            let (_, found) = warnings::collect(&mut Silence, wanted, |sink| {
                sim_runner::run(&plan, &Options::default(), sink)
            });
            noted.extend(found.notes);
        }
    }
    // Some of them show a listing in transition on purpose.
    noted.retain(|note| !note.contains("To store the final state"));
    assert_eq!(noted, [""; 0]);
}
