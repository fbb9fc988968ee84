//! The state in which a test case leaves the cluster.

use std::cell::RefCell;
use std::rc::Rc;

use crate::trial;
use sim_engine::invariants::Harm;
use sim_engine::world::{ProcessStatus, View};
use sim_runner::runner::record::Silence;
use sim_runner::runner::{self, Options};
use sim_scenario::file::ScenarioFile;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Aftermath {
    /// The harm of the whole run.
    pub(crate) harm: Harm,
    pub(crate) is_partitioned: bool,
    /// The names of the members that have run, but have no process.
    pub(crate) dead: Vec<String>,
    /// True if the last outage affects only clients that do not switch to another master.
    pub(crate) is_served_elsewhere: bool,
}

impl Aftermath {
    /// Runs `file` on the model, as `sim run` does, and describes the state in which it ends.
    pub(crate) fn of(file: &ScenarioFile) -> Aftermath {
        let Ok(plan) = trial::load(file) else { return Aftermath::default() };
        let options = Options { judged: true, without_logs: true, ..Options::default() };
        let view = Rc::new(RefCell::new(View::default()));
        let finished =
            runner::run_watched(&plan, &options, &mut Silence, Some(Box::new(Rc::clone(&view))));

        let world = &finished.world;
        let view = view.take();
        // A node has a name only once it has run.
        let dead = plan.roster.members().filter(|&node| {
            world.status(node) == ProcessStatus::Down && view.node(node).id().is_some()
        });

        let report = finished.report.unwrap_or_default();
        let downtime = report.service().clients.downtime();
        let downtime_on_all_nodes = downtime.filter(|period| period.service.served_by.is_none());
        Aftermath {
            harm: report.harm(),
            is_served_elsewhere: downtime.lasts() && !downtime_on_all_nodes.lasts(),
            is_partitioned: world.graph().impaired().any(|(_, _, path)| path.cut),
            dead: dead.map(|node| plan.roster.name(node)).collect(),
        }
    }
}
