//! The setup steps of a search, which are parsed once for all of its test cases.

use crate::trial;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::Plan;

#[derive(Debug)]
pub(crate) struct ParsedSetup {
    /// Any test case.
    plan: Plan,
    step_count: usize,
}

impl ParsedSetup {
    /// Parses a test case in which `later_entries` entries of the script follow the setup.
    pub(crate) fn new(case: &ScenarioFile, later_entries: usize) -> Option<ParsedSetup> {
        let text = trial::text(case);
        let plan = trial::read(&text).ok()?;
        let entries = trial::parse(&text)?.script.value.steps;
        let end = entries.iter().rev().take(later_entries).next_back()?.span.start;
        let step_count = plan.steps.partition_point(|planned| planned.span.start < end);
        Some(ParsedSetup { plan, step_count })
    }

    /// Returns the plan of the test case that continues with the script of `ending`, if it is valid.
    pub(crate) fn plan_with(&self, ending: ScenarioFile) -> Option<Plan> {
        sim_scenario::load_after_steps(&self.plan, self.step_count, ending)
    }
}

impl PartialEq for ParsedSetup {
    fn eq(&self, other: &ParsedSetup) -> bool {
        self.plan.source.file().text == other.plan.source.file().text
    }
}

impl Eq for ParsedSetup {}
