//! Replays of recorded sessions whose waits take longer than they did.
//!
//! The files in `tests/data/sessions` must not be regenerated. Each is named after the release and
//! the server version with which `sim serve --save` recorded it.

use std::fs;

use redis_cluster_sim::{load, load_with, transcript};

use crate::common;

/// The failover takes at least three seconds, but the next step was recorded after one.
fn late_session(traffic: &str, rest: &str) -> String {
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         config.cluster-node-timeout = 3000\nrecording = {traffic:?}\n\
         script.steps = ['at +1s kill 7002', 'at +1s wait until cluster recovers', {rest}]"
    )
}

#[track_caller]
fn replay(text: &str) -> String {
    transcript(&load("session.toml", text.as_bytes(), &[]).unwrap()).unwrap()
}

#[test]
#[ignore = "slow"]
fn recorded_failovers_of_earlier_releases_replay_to_their_end() {
    let sessions = common::files_below("tests/data/sessions", "toml");
    assert!(sessions.len() >= 19);
    for (path, text) in sessions {
        let files = |name: &str| fs::read(path.with_file_name(name)).map_err(|it| it.to_string());
        let plan = load_with("session.toml", text.as_bytes(), &[], &files).unwrap();
        let replayed =
            transcript(&plan).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        assert!(replayed.contains("the end of the session"), "{}", path.display());
    }
}

#[test]
fn traffic_after_a_late_wait_keeps_its_place_among_the_steps() {
    let traffic =
        "+1.900000s 1 connects to 127.0.0.1:7005\n+1.950000s 1: incr foo\n+2.500000s 1: incr foo\n";
    let rest =
        "'at +2s expect get foo = 1', 'at +2.4s expect get foo = 1', 'at +3s expect get foo = 2'";
    replay(&late_session(traffic, rest));
}

#[test]
fn traffic_during_a_late_wait_keeps_its_time() {
    // 7005 is still a replica, and redirects these writes.
    let traffic =
        "+1.200000s 1 connects to 127.0.0.1:7005\n+1.500000s 1: incr foo\n+1.900000s 1: incr foo\n";
    replay(&late_session(traffic, "'at +2s expect get foo = (nil)'"));
}

#[test]
fn a_client_can_end_a_wait_after_a_long_silence() {
    replay(
        "cluster = { masters = 1, formed = true }\n\
         recording = \"+9.000000s 1 connects to 127.0.0.1:7000\\n+9.100000s 1: set foo 1\"\n\
         script.steps = ['at +1s wait until 7000 foo = 1 within 1m', 'at +10s expect get foo = 1']",
    );
}

#[test]
fn a_late_wait_gets_the_traffic_that_it_depends_on() {
    replay(
        "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
         recording = \"+9.000000s 1 connects to 127.0.0.1:7003\\n+9.100000s 1: cluster failover\"\n\
         script.steps = ['at +1s wait until 7003 is master within 20s', 'at +9.1s ping']",
    );
}

#[test]
fn a_session_that_continues_a_late_replay_keeps_its_times() {
    let session = late_session("", "'at +2s # the end of the session', 'at +30s start 7002'");
    assert!(replay(&session).contains("# 00:00:30.0"));
}

#[test]
fn a_late_wait_moves_the_limit_of_the_session() {
    let session = late_session("", "'at +2s start 7002', 'at +2.5s # the end of the session'");
    assert!(replay(&format!("limit = '3s'\n{session}")).contains("start 7002"));
}

#[test]
fn a_late_step_is_still_an_error_in_a_written_scenario() {
    let plan = load("a.toml", late_session("", "'at +2s start 7002'").as_bytes(), &[]).unwrap();
    assert!(transcript(&plan).unwrap_err().to_string().contains("scheduled in the past"));
}
