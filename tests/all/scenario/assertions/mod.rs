//! Assertions pass only on evidence, and mean the same on the model and on real servers.

mod output;
mod recovery;
pub mod served;
pub mod table;
pub mod timing;
mod verdicts;
mod warnings;

use sim_runner::{Ending, Options, Silence, Summary};
use sim_scenario::plan::Plan;

/// Returns a plan for three masters with a replica each. The key `foo` belongs to 7002 and 7005.
pub fn plan(settings: &str, steps: &[&str]) -> Plan {
    let has_workload = steps.contains(&"start workload w");
    let workload =
        if has_workload { "workload = [{ name = 'w', rate = 100, keys = 20 }]" } else { "" };
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         {settings}\n{workload}\nscript.steps = {steps:?}"
    );
    sim_scenario::load("test.toml", text.as_bytes(), &[]).unwrap()
}

pub fn run_on_model(plan: &Plan) -> Summary {
    sim_runner::run(plan, &Options::default(), &mut Silence).summary
}

/// Returns true if the last step passes. All other steps must.
#[track_caller]
fn last_step_passes(plan: &Plan, summary: &Summary) -> bool {
    let Some(failure) = &summary.failure else { return true };
    let last_step = plan.steps.last().unwrap();
    assert_eq!(failure.span, last_step.span, "{failure} before `{}`", last_step.text);
    std::assert_matches!(
        summary.ending,
        Ending::EXPECTATION_FAILED | Ending::TIMED_OUT,
        "{failure}"
    );
    false
}
