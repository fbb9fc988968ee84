//! Runs the common beginning of several test cases only once.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::atomic::Ordering;

use crate::trial::node_history::NodeHistories;
use crate::trial::promise::PromiseLog;
use crate::trial::{
    LoggedTrial, SIMULATED_EVENTS, TrialObserver, build_logged_trial, check_all_promises,
};
use sim_core::Time;
use sim_engine::World;
use sim_runner::{Options, PausedRun, ResumedRunResult, Sampler};
use sim_scenario::plan::Plan;

/// A paused test case. It stands for every plan with the same settings and the same steps so far.
pub(crate) struct Checkpoint {
    run: PausedRun,
    observer: Rc<RefCell<TrialObserver>>,
    /// The `expect` steps that have held.
    passed_expectations: BTreeSet<String>,
    next_step: usize,
}

impl Checkpoint {
    /// Starts the cluster. Returns `None` if that fails, or if the run cannot be copied.
    pub(crate) fn start(plan: &Plan) -> Option<Checkpoint> {
        Checkpoint::start_with(plan, TrialObserver::default())
    }

    /// Like [`Checkpoint::start`], but also records the service as a timeline does.
    pub(crate) fn start_with_service(plan: &Plan) -> Option<Checkpoint> {
        Checkpoint::start_with(plan, TrialObserver::with_service(plan))
    }

    /// Like [`Checkpoint::start`], but also records what is done to each node.
    pub(crate) fn start_with_histories(plan: &Plan) -> Option<Checkpoint> {
        let histories = Some(NodeHistories::default());
        Checkpoint::start_with(plan, TrialObserver { histories, ..TrialObserver::default() })
    }

    fn start_with(plan: &Plan, observer: TrialObserver) -> Option<Checkpoint> {
        if !PausedRun::supports(plan) {
            return None;
        }
        let observer = Rc::new(RefCell::new(observer));
        let run = PausedRun::start(plan, Box::new(Rc::clone(&observer)))?;
        count_events(0, &run.simulation().world);
        Some(Checkpoint { run, observer, passed_expectations: BTreeSet::new(), next_step: 0 })
    }

    pub(crate) fn world(&self) -> &World {
        &self.run.simulation().world
    }

    /// Returns a closure that takes a snapshot of this run's node histories.
    pub(crate) fn history_reader(&self) -> impl Fn() -> Option<NodeHistories> + use<> {
        let observer = Rc::clone(&self.observer);
        move || observer.borrow().histories.clone()
    }

    pub(crate) fn has_running_redis_cli(&self) -> bool {
        self.run.simulation().cli.any_running()
    }

    pub(crate) fn fork(&self) -> Checkpoint {
        let observer = Rc::new(RefCell::new(self.observer.borrow().clone()));
        let run = self.run.fork(Box::new(Rc::clone(&observer)));
        Checkpoint {
            run,
            observer,
            passed_expectations: self.passed_expectations.clone(),
            next_step: self.next_step,
        }
    }

    /// Executes the steps before `end`. Returns `None` if one of them fails.
    pub(crate) fn run_to(mut self, plan: &Plan, end: usize) -> Option<Checkpoint> {
        let events = self.world().stats().events;
        let mut promises = PromiseLog::new(plan);
        self.run = self.run.run_steps(plan, self.next_step..end, &mut promises)?;
        count_events(events, self.world());

        self.passed_expectations.append(&mut promises.met_expectations);
        self.next_step = end;
        Some(self)
    }

    /// Lets time pass, in place of a `wait` step.
    pub(crate) fn wait_until(
        mut self,
        plan: &Plan,
        time: Time,
        sampler: Option<&mut dyn Sampler>,
    ) -> Option<Checkpoint> {
        let events = self.world().stats().events;
        self.run = self.run.wait_until(plan, time, sampler)?;
        count_events(events, self.world());
        Some(self)
    }

    /// Like [`run_case_with_audit`](crate::trial::run_case_with_audit), for a plan that goes on from here
    /// with the step at `first`.
    pub(crate) fn run_and_audit(&self, plan: &Plan, first: usize) -> LoggedTrial {
        check_all_promises(plan, |plan, options| self.fork().finish(plan, first, options))
    }

    fn finish(self, plan: &Plan, first: usize, options: &Options) -> LoggedTrial {
        let events = self.world().stats().events;
        let mut promises = PromiseLog::with_audit(plan);
        promises.met_expectations = self.passed_expectations;

        let ResumedRunResult { finished, has_running_redis_cli } =
            self.run.finish(plan, first, options, &mut promises);
        count_events(events, &finished.world);
        let trial = build_logged_trial(plan, finished, self.observer.take(), promises);
        LoggedTrial { has_cli_hang: has_running_redis_cli, ..trial }
    }
}

/// Counts the events of `world` beyond the first `counted`.
fn count_events(counted: u64, world: &World) {
    SIMULATED_EVENTS.fetch_add(world.stats().events - counted, Ordering::Relaxed);
}
