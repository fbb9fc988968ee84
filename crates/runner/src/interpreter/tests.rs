//! Tests for timers and for the defaults of `Backend`. They use a fake backend that only models
//! processes and a clock.

use std::collections::BTreeSet;

use super::*;
use sim_engine::{Fault, ProcessStatus, Transport, WorkloadSummary};
use sim_scenario::NodeFile;
use sim_scenario::step::RedisCli;

/// How long a process takes to exit after SIGTERM.
const SHUTDOWN: Span = Span::secs(10);

struct Fake<'p> {
    plan: &'p Plan,
    script: ScriptState,
    now: Time,
    statuses: Vec<ProcessStatus>,
    exits: BTreeSet<(Time, NodeNo)>,
    /// The faults that were applied, as `MILLISECONDS VERB NODE`.
    applied: Vec<String>,
}

impl<'p> Backend<'p> for Fake<'p> {
    fn plan(&self) -> &'p Plan {
        self.plan
    }
    fn script(&self) -> &ScriptState {
        &self.script
    }
    fn script_mut(&mut self) -> &mut ScriptState {
        &mut self.script
    }
    fn emit(&mut self, _: RecordEvent) -> RunResult {
        Ok(())
    }
    fn now(&self) -> Time {
        self.now
    }
    fn has_virtual_time(&self) -> bool {
        true
    }
    fn status(&self, node: NodeNo) -> ProcessStatus {
        self.statuses[node.index()]
    }

    fn tick(&mut self, end: Time) -> RunResult<bool> {
        let exits = self.exits.iter().map(|(at, _)| *at);
        let next = exits.fold(self.script.next_timer(), Time::min);
        self.now = next.min(end);
        if let Some((_, node)) = self.exits.first().copied().filter(|(at, _)| *at <= self.now) {
            self.exits.pop_first();
            self.statuses[node.index()] = ProcessStatus::Down;
        }
        (self as &mut dyn Backend<'p>).poll_processes()?;
        (self as &mut dyn Backend<'p>).run_due_timers()?;
        Ok(next <= end)
    }

    fn advance(&mut self, time: Time) -> RunResult {
        (self as &mut dyn Backend<'p>).advance_until(time, &mut |_| false).map(drop)
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        use ProcessStatus::{Down, Paused, Running};
        let node = fault.nodes()[0];
        let (verb, status) = match (fault, self.status(node)) {
            (Fault::Start(_), Down) => ("start", Running),
            (Fault::Start(_), _) => return Err(FaultError::AlreadyRunning),
            (_, Down) => return Err(FaultError::NotRunning),
            (Fault::Kill(_), _) => ("kill", Down),
            (Fault::Pause(_), _) => ("pause", Paused),
            (Fault::Resume(_), _) => ("resume", Running),
            (_, status) => {
                self.exits.insert((self.now + SHUTDOWN, node));
                ("stop", status)
            }
        };
        self.statuses[node.index()] = status;
        self.applied.push(format!("{} {verb} {}", self.now.0 / 1_000, self.plan.name(node)));
        Ok(())
    }

    fn wait_for(&mut self, _: &mut WaitGoal<'_>, _: Time) -> RunResult<bool> {
        unreachable!()
    }
    fn view(&self) -> Box<dyn ClusterView + '_> {
        unreachable!()
    }
    fn file(&self, _: NodeNo, _: NodeFile) -> Option<String> {
        unreachable!()
    }
    fn start_when_down(&mut self, _: NodeNo) {
        unreachable!()
    }
    fn transport(&mut self) -> &mut dyn Transport {
        unreachable!()
    }
    fn server_version(&self) -> String {
        unreachable!()
    }
    fn run_redis_cli(&mut self, _: &RedisCli) -> RunResult {
        unreachable!()
    }
    fn spawn_redis_cli(&mut self, _: &RedisCli) -> RunResult {
        unreachable!()
    }
    fn background_is_running(&self) -> Option<bool> {
        unreachable!()
    }
    fn end_background(&mut self) -> RunResult {
        unreachable!()
    }
    fn start_workload(&mut self, _: &str) {}
    fn workload_is_running(&mut self, _: &str) -> bool {
        false
    }
    fn stop_workload(&mut self, _: &str) -> RunResult {
        unreachable!()
    }
    fn workload_summary(&mut self, _: &str) -> RunResult<Option<WorkloadSummary>> {
        Ok(None)
    }
}

/// Runs the steps and returns the applied faults, the end time in milliseconds, and the failed
/// step, if any.
fn run(strict: bool, steps: &[&str]) -> (Vec<String>, u64, Option<(Ending, String)>) {
    let steps = toml::Value::from(steps.to_vec());
    let text = format!(
        "[cluster]\nmasters = 3\nformed = true\n[[workload]]\nname = 'w'\nstarted = true\n\
         [script]\nstrict = {strict}\nsteps = {steps}"
    );
    let plan = &sim_scenario::load("test.toml", text.as_bytes(), &[])
        .unwrap_or_else(|bad| panic!("{}", bad.render()));
    let mut fake = Fake {
        plan,
        script: ScriptState::new(plan, Seed(1), None),
        now: Time::ZERO,
        statuses: vec![ProcessStatus::Running; 3],
        exits: BTreeSet::new(),
        applied: Vec::new(),
    };
    let interpreter: &mut dyn Backend<'_> = &mut fake;
    let result = interpreter.run_script().and_then(|()| interpreter.end_script());
    let (ending, failure) = fake.script.run_outcome(plan, result);
    let failed =
        failure.and_then(|failure| plan.steps.iter().position(|it| it.span == failure.span));
    (fake.applied, fake.now.0 / 1_000, failed.map(|index| (ending, format!("step {index}"))))
}

#[track_caller]
fn assert_applies(steps: &[&str], faults: &[&str], end: u64) {
    let (applied, ended, failure) = run(true, steps);
    assert_eq!(applied, faults);
    assert_eq!((ended, failure), (end, None));
}

#[test]
fn timers_fire_while_a_step_waits_for_a_process() {
    assert_applies(
        &["pause 7001 for 1s", "after 2s kill 7002", "stop 7000"],
        &["0 pause 7001", "0 stop 7000", "1000 resume 7001", "2000 kill 7002"],
        10_000,
    );
}

#[test]
fn a_timer_does_not_wait_for_its_step() {
    assert_applies(
        &["after 1s stop 7000", "wait 2s", "kill 7001"],
        &["1000 stop 7000", "2000 kill 7001"],
        2_000,
    );
}

#[test]
fn simultaneous_timers_fire_in_order_before_the_next_step() {
    assert_applies(
        &[
            "after 2s kill 7002",
            "wait 1s",
            "pause 7001 for 1s",
            "after 1s start 7002",
            "wait 1s",
            "kill 7000",
        ],
        &[
            "1000 pause 7001",
            "2000 kill 7002",
            "2000 resume 7001",
            "2000 start 7002",
            "2000 kill 7000",
        ],
        2_000,
    );
}

#[test]
fn for_counts_from_the_end_of_its_step() {
    assert_applies(
        &["after 1s kill 7001 for 2s", "stop 7000 for 1s", "wait 2s"],
        &["0 stop 7000", "1000 kill 7001", "3000 start 7001", "11000 start 7000"],
        12_000,
    );
}

#[test]
fn the_script_may_end_a_fault_early_or_end_before_it() {
    assert_applies(
        &["kill 7000 for 1s", "start 7000", "pause 7001 for 1m", "wait 2s"],
        &["0 kill 7000", "0 start 7000", "0 pause 7001"],
        2_000,
    );
}

#[test]
fn a_step_that_is_still_pending_at_the_end_fails() {
    let (applied, end, failure) = run(true, &["after 1m kill 7001", "stop 7000"]);
    assert_eq!((applied.len(), end), (1, 10_000));
    assert_eq!(failure, Some((Ending::Unexpected, "step 0".to_owned())));
}

#[test]
fn impossible_timer_fails_its_own_step_if_strict() {
    let steps = ["after 1s pause 7000", "kill 7000", "wait 5s"];
    let (_, end, failure) = run(true, &steps);
    assert_eq!((end, failure), (1_000, Some((Ending::Impossible, "step 0".to_owned()))));
    let (_, end, failure) = run(false, &steps);
    assert_eq!((end, failure), (5_000, None));
}

#[test]
fn expiry_does_not_end_a_later_fault_of_the_same_node() {
    assert_applies(
        &["kill 7000 for 2s", "start 7000", "kill 7000 for 5s", "wait 6s"],
        &["0 kill 7000", "0 start 7000", "0 kill 7000", "5000 start 7000"],
        6_000,
    );
    assert_applies(
        &["pause 7000 for 2s", "kill 7000", "start 7000", "pause 7000", "wait 6s"],
        &["0 pause 7000", "0 kill 7000", "0 start 7000", "0 pause 7000"],
        6_000,
    );
}

#[test]
fn skipped_timed_fault_affects_none_of_its_nodes() {
    let (applied, ..) = run(false, &["kill 7001", "kill 7000 7001 for 1s", "wait 2s"]);
    assert_eq!(applied, ["0 kill 7001"]);
}

#[test]
fn an_expectation_that_the_backend_cannot_evaluate_fails() {
    for step in ["expect invariants hold", "expect workload w lost = 0"] {
        for strict in [true, false] {
            let (.., failure) = run(strict, &[step]);
            assert_eq!(failure, Some((Ending::Unexpected, "step 0".to_owned())), "{step}");
        }
    }
}
