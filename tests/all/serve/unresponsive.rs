//! Sends every kind of step to a node that is paused, dead or cut off.

use sim_core::Span;
use sim_runner::{Ending, StepErrorKind};
use sim_scenario::step::{
    CliRunMode, Command, Pattern, PodAction, PodStep, ProcessAction, RedisCli, Step,
};

use super::deadlines::{begin, replay};
use crate::support::size::scaled;

/// Defines the examples together with an exhaustive `match`, so that a new kind of step does not
/// compile until it has some.
macro_rules! examples {
    ($($kind:pat => $lines:expr,)+) => {
        const EXAMPLES: &[&[&str]] = &[$(&$lines),+];

        fn examples_of(step: &Step) -> &'static [&'static str] {
            match step {
                $($kind => &$lines,)+
            }
        }
    };
}

// The unresponsive node is 7002, which owns the key `foo`.
examples! {
    Step::Command(Command::RedisCli(RedisCli { mode: CliRunMode::Foreground, .. })) => [
        "redis-cli --cluster check 127.0.0.1:7000",
        "redis-cli --cluster fix 127.0.0.1:7000 --cluster-fix-with-unreachable-masters",
    ],
    Step::Command(Command::RedisCli(RedisCli { mode: CliRunMode::Direct(_), .. })) =>
        ["get foo", "on 7002 blpop foo 0"],
    Step::Command(Command::RedisCli(RedisCli { mode: CliRunMode::Aborted(_), .. })) =>
        ["abort after 50: redis-cli --cluster info 127.0.0.1:7002"],
    Step::Command(Command::RedisCli(RedisCli { mode: CliRunMode::Background, .. })) =>
        ["in background: redis-cli -p 7002 ping"],
    Step::Command(Command::RedisCli(RedisCli { mode: CliRunMode::SameSideAsNode(_), .. })) =>
        ["beside 7000: redis-cli -p 7002 ping"],
    Step::Command(Command::RedisCli(RedisCli { mode: CliRunMode::Interactive, .. })) =>
        ["after 1s interactive: redis-cli -p 7002"],
    Step::Command(Command::Input(_)) =>
        ["after 1ms interactive: redis-cli -p 7002; after 500ms > ping"],
    Step::Command(Command::Version) => ["redis-server --version"],
    Step::Command(Command::Server(_)) => ["kill 7001; redis-server 7001/redis.conf"],
    Step::Command(Command::Cat(_)) => ["cat 7002/nodes.conf"],
    Step::Command(Command::NoOp) => ["mkdir 7002"],
    Step::Command(Command::Password(_)) => ["export REDISCLI_AUTH=hidden-1"],
    Step::Command(Command::PipedLogs(..)) => ["log 7001 7002 | grep Ready"],
    Step::Process(ProcessAction::Start, _) => ["start 7002"],
    Step::Process(ProcessAction::Stop, _) => ["stop 7002", "stop 7002 for 8000h"],
    Step::Process(ProcessAction::Kill, _) => ["kill 7002", "after 2h kill 7002"],
    Step::Process(ProcessAction::Segfault, _) => ["segfault 7002"],
    Step::Process(ProcessAction::Restart, _) => ["restart 7002"],
    Step::Process(ProcessAction::Pause, _) => ["pause 7002"],
    Step::Process(ProcessAction::Resume, _) => ["resume 7002"],
    Step::Process(ProcessAction::PowerOff, _) => ["power-off 7002"],
    Step::Process(ProcessAction::Reboot, _) => ["reboot 7002"],
    Step::RestartAt(..) => ["restart 7002 at 127.0.0.9"],
    Step::Pods(PodStep { action: PodAction::Delete, .. }) => ["delete pod 7002"],
    Step::Pods(PodStep { action: PodAction::Drain, .. }) => ["drain 7002"],
    Step::Pods(PodStep { action: PodAction::RollingRestart, .. }) => ["rolling restart"],
    Step::WaitForPods => ["after 1s delete pod 7002; wait for pods"],
    Step::Faults(_) => ["slow disk 7002 1s", "delay 7002 -> clients 1s for 1h"],
    Step::Pattern(Pattern::Flap { .. }) => ["flap 7002 | rest every 1s for 3s"],
    Step::Pattern(Pattern::FlapPaths { .. }) => ["after 1s flap 7002 -> 7000 every 1s for 2h"],
    Step::Pattern(Pattern::Swizzle { .. }) => ["swizzle 7001 7002 every 1s"],
    Step::Pattern(Pattern::Random(_)) => ["random partitions every 1s for 0s..1s until 5s"],
    Step::Wait(_) => ["wait 1s..2s"],
    Step::WaitUntil(..) =>
        ["wait until 7002 knows 1 within 1s", "wait until cluster settles within 1s"],
    Step::WaitForCli(_) => ["in background: redis-cli -p 7002 ping; wait for redis-cli"],
    Step::Expect(_) => ["expect 7002 running", "expect 7002 running for 2s"],
    Step::ExpectAlways(_) => ["expect always 7000 running"],
    Step::Send(_) => ["send via 7000 set foo 1"],
    Step::ExpectReply(_) => ["expect on 7002 ping = PONG", "expect on 7002 incr foo = 1"],
    Step::WaitReply(..) => ["wait until on 7002 ping = PONG within 1s"],
    Step::Subscribe(_) => ["listen on 7002 subscribe news"],
    Step::ExpectMessage(_) => ["listen on 7002 subscribe news; expect listeners heard hello"],
    Step::WaitMessage(..) =>
        ["listen on 7002 subscribe news; wait until listeners heard hello within 1s"],
    Step::StartWorkload(_) => ["start workload shop"],
    Step::StopWorkload(_) => ["start workload shop; wait 1s; stop workload shop"],
    Step::ExpectWorkload(..) => ["start workload shop; expect workload shop lost = 0"],
    Step::ExpectInvariants(_) => ["expect invariants hold"],
    Step::Upgrade(..) => ["upgrade 7002 to redis-7.2"],
    Step::Configure(..) => ["configure 7002 hz 20"],
    Step::Let(..) => ["let epoch = cluster_my_epoch of 7002"],
    Step::Log(_) => ["log 7002"],
    Step::Note(_) => ["note hello"],
    Step::AskQuestion => ["ask"],
}

/// Runs an example after `fault`. Its last step is the one under test.
fn check(example: &str, fault: &str, repair: &str, seed: usize) {
    let context = format!("seed {seed}: {fault}; {example}");
    let mut settings = format!("seed = {seed}\n");
    let has_workload = example.contains("workload");
    if has_workload {
        settings += "workload = [{ name = 'shop', started = true }]\n";
    }
    let mut session = begin(&settings);
    if has_workload {
        session.step("stop workload shop").unwrap();
    }
    session.step(fault).unwrap();

    let mut lines: Vec<&str> = example.split("; ").collect();
    let line = lines.pop().unwrap();
    for earlier in lines {
        session.step(earlier).unwrap_or_else(|error| panic!("{context}: {error}"));
    }
    let parsed = session.parse_step(line).unwrap_or_else(|error| panic!("{context}: {error}"));
    assert!(examples_of(parsed.step()).contains(&example), "{context} is in the wrong row");

    let begun = session.now();
    let error = session.step(line).err();
    assert!(session.now().since(begun) < Span::secs(600), "{context}: {error:?}");
    let after_step = session.fingerprint();

    // The step may have made the repair impossible, for example by restarting the node.
    let _ = session.step(repair);
    let _ = session.step("stop workload shop");
    for later in ["wait 1s..2s", "on 7000 ping"] {
        session.step(later).unwrap_or_else(|error| panic!("{context}; {later}: {error}"));
    }

    let expected = match &error {
        // A session leaves the invariants to its replay.
        Some(error) if error.kind == StepErrorKind::Unmet && !line.contains("invariants") => {
            if session.bare_scenario().contains("timed out") {
                (Ending::TIMED_OUT, session.fingerprint())
            } else {
                // A replay stops at a failed expectation.
                (Ending::EXPECTATION_FAILED, after_step)
            }
        }
        _ => (Ending::Done, session.fingerprint()),
    };
    assert_eq!(replay(&session), expected, "{context}: {error:?}\n{}", session.bare_scenario());
}

fn check_all(fault: &str, repair: &str) {
    for round in 0..scaled(1, 5) {
        for (index, example) in EXAMPLES.concat().into_iter().enumerate() {
            check(example, fault, repair, 1_000 * round + index);
        }
    }
}

#[test]
fn every_step_returns_and_replays_with_a_paused_node() {
    check_all("pause 7002", "resume 7002");
}

#[test]
fn every_step_returns_and_replays_with_a_killed_node() {
    check_all("kill 7002", "start 7002");
}

#[test]
fn every_step_returns_and_replays_with_a_node_without_power() {
    check_all("power-off 7002", "start 7002");
}

#[test]
fn every_step_returns_and_replays_with_a_node_that_is_cut_off() {
    check_all("partition 7002 | rest clients", "heal");
}
