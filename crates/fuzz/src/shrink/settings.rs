//! Shrinking passes that simplify the parts of a scenario outside its script.

use crate::generate::{OLDEST, TIMEOUT};
use crate::shrink::candidate::ParsedCase;
use sim_scenario::file::{ClusterTable, Directive};
use sim_scenario::located::Located;
use sim_scenario::step::Step;

/// Returns a candidate with the workloads removed, if the test case has any.
pub(super) fn without_clients(plan: &ParsedCase) -> Vec<ParsedCase> {
    let mut without = plan.clone();
    without.settings.workload.clear();
    without.steps.retain(|step| !step.step().is_some_and(Step::is_about_workload));
    let has_any = !plan.settings.workload.is_empty();
    has_any.then_some(without).into_iter().collect()
}

/// Returns one candidate for each setting that can be removed or simplified. An extra candidate at
/// the front applies all of these changes at once.
pub(super) fn simpler(plan: &ParsedCase) -> Vec<ParsedCase> {
    let mut simplest = plan.clone();
    let mut simpler = Vec::new();
    let mut propose = |change: &dyn Fn(&mut ParsedCase)| {
        let mut plan = plan.clone();
        change(&mut plan);
        change(&mut simplest);
        simpler.push(plan);
    };
    let settings = &plan.settings;
    if let Some(network) = &settings.network {
        propose(&|plan| plan.settings.network = None);
        let latency = network.latency.as_ref().map(|latency| latency.value.as_str());
        if latency != Some("1ms") {
            propose(&|plan| {
                let network = plan.settings.network.iter_mut();
                network.for_each(|it| it.latency = Some(Located::new("1ms".to_owned())));
            });
        }
    }
    if let Some(cluster) = &settings.cluster {
        let mut change = |change: &dyn Fn(&mut ClusterTable)| {
            propose(&|plan| {
                plan.settings.cluster.iter_mut().for_each(|cluster| change(&mut cluster.value));
            });
        };
        if cluster.value.start.is_some() {
            change(&|cluster| cluster.start = None);
        }
        if cluster.value.version.as_ref().is_some_and(|version| version.value == OLDEST) {
            change(&|cluster| cluster.version = None);
        }
    }
    // Keep AOF enabled when there are rule overrides. `--without known` relies on AOF to prevent
    // the known data loss on restart.
    let has_rules = settings.cluster.as_ref().is_some_and(|cluster| cluster.value.rules.is_some());
    let is_required = |directive: &Directive| {
        has_rules && (directive.is("appendonly") || directive.is("appendfsync"))
    };
    for directive in &settings.config.0 {
        if !directive.is(TIMEOUT) && !is_required(directive) {
            propose(&|plan| plan.settings.config.0.retain(|other| other != directive));
        }
    }
    if settings.script.value.strict.is_some() {
        propose(&|plan| plan.settings.script.value.strict = None);
    }
    if simpler.len() > 1 {
        simpler.insert(0, simplest);
    }
    simpler
}
