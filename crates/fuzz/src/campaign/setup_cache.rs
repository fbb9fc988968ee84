//! Keeps the cluster at the end of a script's setup, so that test cases need not repeat it.
//!
//! A run cannot move between threads, so each thread has its own cache. A forked test case equals
//! its run from the start, so no result depends on the contents.

use std::cell::RefCell;
use std::collections::VecDeque;

use crate::trial::LoggedTrial;
use crate::trial::checkpoint::Checkpoint;
use sim_runner::PausedRun;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;

/// The clients of a partial cut have other settings, so one seed needs two entries.
const ENTRIES_MAX: usize = 2;

thread_local! {
    static CACHE: RefCell<VecDeque<(SetupKey, Checkpoint)>> = const { RefCell::new(VecDeque::new()) };
}

/// The cache key: the settings and steps that determine the state at the end of the setup.
#[derive(PartialEq)]
struct SetupKey {
    settings: ScenarioFile,
    lines: Vec<String>,
}

impl SetupKey {
    fn new(mut settings: ScenarioFile, steps: &[PlannedStep]) -> SetupKey {
        settings.title = None;
        settings.limit = None;
        for workload in &mut settings.workload {
            workload.value.counts_stopped_copies_as_lost = None;
            workload.value.endless_after = None;
        }
        SetupKey { settings, lines: steps.iter().flat_map(PlannedStep::unrolled_lines).collect() }
    }
}

/// Judges a test case with these settings. Returns `None` if it has to run from the start.
pub(super) fn run_from_cached_setup(settings: ScenarioFile, plan: &Plan) -> Option<LoggedTrial> {
    if !PausedRun::supports(plan) {
        return None;
    }
    let fault = plan.steps.iter().rposition(follows_setup)?;
    let end = plan.steps[..fault]
        .iter()
        .rposition(|step| !follows_setup(step))
        .map_or(0, |last| last + 1);
    let setup = SetupKey::new(settings, &plan.steps[..end]);

    CACHE.with_borrow_mut(|cache| {
        if let Some((_, checkpoint)) = cache.iter().find(|(cached, _)| *cached == setup) {
            return Some(checkpoint.run_and_audit(plan, end));
        }
        cache.truncate(ENTRIES_MAX - 1);
        let checkpoint = Checkpoint::start_with_service(plan)?.run_to(plan, end)?;
        let trial = checkpoint.run_and_audit(plan, end);
        cache.push_front((setup, checkpoint));
        Some(trial)
    })
}

fn follows_setup(planned: &PlannedStep) -> bool {
    planned.after.is_some()
        || matches!(planned.step, Step::ExpectAlways(_) | Step::StartWorkload(_))
}
