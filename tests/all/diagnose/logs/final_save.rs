//! A shutdown whose final save was cut short.

use crate::diagnose::logs::accounting::{READY, START, log};
use crate::support::project::{Finished, Project, unwrapped};

const KILLED: &str = "was killed during its final save";
const SHUTDOWN: [&str; 3] =
    [READY, "M * User requested shutdown...", "M * Saving the final RDB snapshot before exiting."];
const STARTUP: [&str; 3] =
    [START, "M * Running mode=cluster, port=6379.", "M * Node configuration loaded, I'm <id>"];
const LOAD: [&str; 3] =
    ["M * RDB age 1233 seconds", "M * DB loaded from disk: 12.000 seconds", READY];

fn diagnose(parts: &[&[&str]]) -> Finished {
    unwrapped(Project::with(&[("a.log", &log(&parts.concat()))]).sim("diagnose a.log"))
}

#[test]
fn an_unfinished_save_is_reported_with_the_age_of_the_snapshot() {
    diagnose(&[&SHUTDOWN, &STARTUP, &LOAD]).assert(
        1,
        &[KILLED, "a snapshot that was 20 min 33 s old", "terminationGracePeriodSeconds"],
    );
}

#[test]
fn a_finished_save_or_a_log_that_ends_during_one_is_no_such_problem() {
    let saved = ["M * DB saved on disk", "M # Redis is now ready to exit, bye bye..."];
    diagnose(&[&SHUTDOWN, &saved, &STARTUP, &LOAD]).assert_lacks(KILLED);
    diagnose(&[&SHUTDOWN, &saved[..1], &STARTUP, &LOAD]).assert_lacks(KILLED);
    diagnose(&[&SHUTDOWN]).assert_lacks(KILLED);
}

#[test]
fn a_server_with_an_aof_has_lost_nothing() {
    let load = ["M * DB loaded from append only file: 0.010 seconds", READY];
    diagnose(&[&SHUTDOWN, &STARTUP, &load])
        .assert(1, &[KILLED, "with its AOF"])
        .assert_lacks("lacks");
}
