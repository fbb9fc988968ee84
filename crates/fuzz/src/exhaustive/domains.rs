//! Names a failure domain in the faults of a test case.

use crate::trial;
use sim_analysis::domains::FailureDomain;
use sim_scenario::plan::Plan;
use sim_scenario::{ScenarioFile, ScriptStep};

/// Like [`name_in_faults`], but returns `None` unless the steps stay the same. The domain may list its nodes
/// in another order.
pub(crate) fn name_in_same_faults(
    domain: &FailureDomain,
    file: &ScenarioFile,
    is_fault: impl Fn(usize, &str) -> bool,
) -> Option<ScenarioFile> {
    let plan = trial::load(file).ok()?;
    let named = name_in_faults(domain, file, &plan, is_fault);
    let steps = trial::load(&named).ok()?.steps.into_iter().map(|planned| planned.step);
    steps.eq(plan.steps.into_iter().map(|planned| planned.step)).then_some(named)
}

/// Rewrites the faults of a test case to name `domain` instead of its nodes, so that they follow a change
/// of the placement. `plan` is that of `file`.
pub(crate) fn name_in_faults(
    domain: &FailureDomain,
    file: &ScenarioFile,
    plan: &Plan,
    is_fault: impl Fn(usize, &str) -> bool,
) -> ScenarioFile {
    let names = Vec::from_iter(domain.nodes.iter().map(|&node| plan.name(node)));
    let list = format!(" {} ", names.join(" "));
    let name = format!(" {} ", domain.selector());

    let mut named = file.clone();
    for (index, entry) in named.script.value.steps.iter_mut().enumerate() {
        if let ScriptStep::Line(line) = &mut entry.value
            && is_fault(index, line)
        {
            *line = format!("{line} ").replace(&list, &name).trim_end().to_owned();
        }
    }
    named
}
