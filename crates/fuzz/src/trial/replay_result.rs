//! The result of replaying a test case, and the state in which it leaves the cluster.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::trial;
use crate::trial::signature::Signature;
use sim_engine::{Harm, ProcessStatus, View};
use sim_runner::{Options, Silence};
use sim_scenario::ScenarioFile;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ReplayResult {
    /// The harm of the whole run.
    pub(crate) harm: Harm,
    /// The violations, each with the part of the harm that belongs to it.
    pub(crate) violations: BTreeMap<Signature, Harm>,
    /// The observation of the step that failed, such as `7 writes were refused`.
    pub(crate) observed_value: Option<String>,
    pub(crate) is_partitioned: bool,
    /// The names of the members that have run, but have no process.
    pub(crate) dead_nodes: Vec<String>,
    /// True if most of the downtime affects only clients that do not switch to another master.
    pub(crate) is_served_elsewhere: bool,
}

impl ReplayResult {
    /// Runs `file` on the model, as `sim run` does, and describes the state in which it ends.
    pub(crate) fn of(file: &ScenarioFile) -> ReplayResult {
        let Ok(plan) = trial::load(file) else { return ReplayResult::default() };
        let options = Options { judged: true, without_logs: true, ..Options::default() };
        let view = Rc::new(RefCell::new(View::default()));
        let finished = sim_runner::run_watched(
            &plan,
            &options,
            &mut Silence,
            Some(Box::new(Rc::clone(&view))),
        );

        trial::count_events(&finished.summary);
        let world = &finished.world;
        let view = view.take();
        // A node has a name only once it has run.
        let dead = plan.roster.members().filter(|&node| {
            world.status(node) == ProcessStatus::Down && view.node(node).id().is_some()
        });

        let report = finished.report.unwrap_or_default();
        let downtime = report.downtime();
        let downtime_on_all_nodes = downtime.filter(|period| period.service.served_by.is_none());
        let is_served_elsewhere = if downtime.is_ongoing() {
            !downtime_on_all_nodes.is_ongoing()
        } else {
            downtime_on_all_nodes.total() < downtime.total().half()
        };

        let mut violations = BTreeMap::new();
        for violation in report.violations() {
            violations.entry(Signature::of(violation)).or_insert_with(|| report.harm_of(violation));
        }
        ReplayResult {
            harm: report.harm(),
            violations,
            observed_value: finished.summary.failure.map(|failure| failure.label),
            is_served_elsewhere,
            is_partitioned: world.graph().impaired().any(|(_, _, path)| path.cut),
            dead_nodes: dead.map(|node| plan.roster.name(node)).collect(),
        }
    }
}
