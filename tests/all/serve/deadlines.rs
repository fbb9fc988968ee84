//! Tests for the deadlines of control steps, and for the replay of work that did not finish.

use std::ops::ControlFlow;

use sim_core::Span;
use sim_runner::{Ending, LiveSession, Options, Silence, StepErrorKind};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

use crate::common;
use crate::support::served::{assert_error, assert_ok, assert_replays, serve};

/// A cluster with few events, because many minutes pass.
const CLUSTER: &str = "
    config.hz = 1
    cluster = { masters = 3, formed = true }
    script.steps = ['wait until cluster ok']
";

fn load(text: &str) -> Result<Plan, Box<Rejected>> {
    sim_scenario::load("session", text.as_bytes(), &[])
}

pub(super) fn begin(settings: &str) -> LiveSession<'static> {
    let text = format!("{settings}{CLUSTER}");
    let session = sim_scenario::parse("session", text.as_bytes(), &[])
        .and_then(|file| LiveSession::begin(&file, &load));
    session.unwrap_or_else(|rejected| panic!("{}", rejected.render()))
}

fn session_after(lines: &[&str]) -> LiveSession<'static> {
    let mut session = begin("");
    for line in lines {
        session.step(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    session
}

fn plan_of(session: &LiveSession<'_>) -> Plan {
    load(&session.scenario().unwrap()).unwrap_or_else(|rejected| panic!("{}", rejected.render()))
}

/// Returns the ending and the fingerprint of a session's replay.
pub(super) fn replay(session: &LiveSession<'_>) -> (Ending, u64) {
    let summary = sim_runner::run(&plan_of(session), &Options::default(), &mut Silence).summary;
    (summary.ending, summary.fingerprint)
}

#[test]
fn a_served_cluster_goes_on_after_a_command_has_timed_out() {
    let mut served = serve(&["--speed", "step", "--set", "config.hz=1"]);
    let master = served.port + 2;
    assert_ok(&served.sim(&format!("pause {master}")));
    assert_error(&served.sim("get foo"), "TIMEOUT timed out after 300.");
    assert_ok(&served.sim(&format!("resume {master}")));
    assert_ok(&served.sim("wait until cluster ok"));
    assert_replays(&mut served, Ending::Done);
    assert_eq!(served.sim("timeline").error(), None);
}

#[test]
fn a_timeout_names_its_cause_in_the_session_and_in_the_replay() {
    for (fault, line, cause) in [
        ("pause 7002", "get foo", "a reply (127.0.0.1:7002 <- get foo): 7002 is paused"),
        ("pause 7002", "send via 7000 set foo 1", "no reply from 7002, which is paused"),
        ("after 8000h kill 7000", "blpop foo 0", "a reply (127.0.0.1:7002 <- blpop foo 0)"),
        ("on 7002 client pause 9999999999", "get foo", "a reply (127.0.0.1:7002 <- get foo)"),
        ("after 30h rolling restart", "wait for pods", "a pod step is still scheduled"),
        ("wait 1s", "redis-cli -p 7000 -r -1 -i 10 ping", "redis-cli is still"),
    ] {
        let mut session = session_after(&[fault]);
        let begun = session.now();
        let error = session.step(line).unwrap_err();
        assert_eq!(error.kind, StepErrorKind::TimedOut, "{error}");
        let waited = session.now().since(begun);
        assert!((Span::secs(300)..Span::secs(320)).contains(&waited), "{error}");
        assert!(error.message.contains(cause), "{error}");

        let (transcript, summary) = common::try_run(&plan_of(&session));
        assert!(transcript.contains(&error.message), "{error}\n{transcript}");
        assert_eq!((summary.ending, summary.fingerprint), (Ending::Done, session.fingerprint()));
    }
}

#[test]
fn a_redis_cli_that_repeats_a_command_without_end_is_stopped_early() {
    let mut session = begin("network.latency = '50us'");
    let begun = session.now();
    let error = session.step("redis-cli -p 7000 -r -1 ping").unwrap_err();
    assert_eq!(error.kind, StepErrorKind::TimedOut, "{error}");
    assert!(session.now().since(begun) < Span::secs(5), "{error}");
}

#[test]
fn a_command_that_has_timed_out_does_not_stay_blocked() {
    for line in ["blpop foo 0", "send via 7000 blpop foo 0"] {
        let mut session = session_after(&[]);
        session.step(line).unwrap_err();
        session.step("rpush foo a, expect llen foo = 1").unwrap();
    }
}

#[test]
fn a_step_that_ends_by_itself_can_take_longer_than_the_timeout() {
    let reshard = "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 40 --cluster-yes";
    for (earlier, line) in [
        ("wait 1s", "wait 7m"),
        ("wait 1s", "expect cluster ok for 7m"),
        ("after 7m kill 7002", "wait until 7002 stopped within 3h"),
        ("pause 7002 for 7m", "on 7002 ping"),
        ("on 7002 client pause 420000", "get foo"),
        ("after 7m rpush foo a", "blpop foo 0"),
        ("wait 1s", "blpop foo 420"),
        ("wait 1s", "send on 7002 debug sleep 420"),
        ("wait 1s", "redis-cli -p 7000 -r 2 -i 400 ping"),
        ("wait 1s", "delete pod 7002 for 7m"),
        ("delay 7000 -> clients 7m", "send on 7000 ping"),
        ("delay 7000 -> clients 10s", "send 42 times on 7000 ping"),
        ("delay all -> clients 2s", reshard),
    ] {
        let mut session = session_after(&[earlier]);
        let result = session.step(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        assert!(result.elapsed > Span::secs(360), "{line}: {result:?}");
    }
}

#[test]
fn an_assertion_that_has_timed_out_fails_the_replay_until_it_succeeds() {
    let wait = "wait until on 7002 get foo = 1 within 1s";
    let mut session = session_after(&[]);
    assert_eq!(session.step(wait).unwrap_err().kind, StepErrorKind::Unmet);
    session.step("set foo 1").unwrap();
    assert_eq!(replay(&session), (Ending::TIMED_OUT, session.fingerprint()));

    session.step(wait).unwrap();
    assert_eq!(replay(&session), (Ending::Done, session.fingerprint()));
}

#[test]
fn a_background_redis_cli_can_be_awaited_again_after_a_timeout() {
    let mut session = session_after(&["pause 7002", "in background: redis-cli -p 7002 ping"]);
    assert_eq!(session.step("wait for redis-cli").unwrap_err().kind, StepErrorKind::TimedOut);
    assert_eq!(session.step("resume 7002, wait for redis-cli").unwrap().output, "PONG\n");
    assert_eq!(replay(&session), (Ending::Done, session.fingerprint()));
}

#[test]
fn a_session_with_pending_work_replays_to_its_end() {
    for line in [
        "after 5s kill 7002",
        "after 100h kill 7002",
        "after 1s flap 7002 | rest every 1s for 5h",
        "after 1ms rolling restart",
        "after 1ms blpop foo 0",
        "in background: redis-cli -p 7002 blpop foo 0",
        "pause 7002 for 100h",
        "crash 7002 before fsync for 1s",
        "hold FAIL 7000 -> 7001",
    ] {
        let session = session_after(&[line, "wait 10ms"]);
        assert_eq!(replay(&session), (Ending::Done, session.fingerprint()), "{line}");
    }
}

#[test]
fn a_step_that_is_added_to_a_recording_must_still_run() {
    let session = session_after(&["after 5s kill 7002"]);
    for (added, ending) in [("wait 1s", Ending::Done), ("after 5s kill 7001", Ending::Unexpected)] {
        let plan = session.replay_plan(Some(added)).unwrap();
        assert_eq!(common::try_run(&plan).1.ending, ending, "{added}");
    }
}

#[test]
fn the_replay_of_a_session_that_ends_during_a_step_ends_there_too() {
    for line in [
        "blpop foo 0",
        "flap 7002 | rest every 1s for 5h",
        "random partitions every 1s for 0s..1s until 5h",
        "expect on 7002 set foo 1 = OK for 5h",
        "wait until on 7002 get foo = 1 within 5h",
        "rolling restart",
    ] {
        let mut session = session_after(&["after 2h kill 7001"]);
        let end = session.now() + Span::secs(2);
        let finished = session.start_step(line).unwrap().run(&mut |simulation| {
            if simulation.now() < end { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        session.finish_step(finished).unwrap_err();

        let replayed = sim_runner::run(&plan_of(&session), &Options::default(), &mut Silence);
        let actual = (replayed.summary.ending, replayed.world.now());
        assert_eq!(actual, (Ending::Done, session.now()), "{line}");
    }
}
