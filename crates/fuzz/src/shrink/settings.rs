//! Shrinking passes that simplify the parts of a scenario outside its script.

use crate::base::script::starts_background_cli;
use crate::generate::{DEFAULT_VERSION, NODE_TIMEOUT_DIRECTIVE};
use crate::shrink::candidate::ParsedCase;
use sim_scenario::step::Step;
use sim_scenario::{Directive, Located, ScenarioFile};

/// Returns a candidate with the workloads removed, if the test case has any.
pub(super) fn without_clients(case: &ParsedCase) -> Vec<ParsedCase> {
    if case.settings.workload.is_empty() {
        return Vec::new();
    }

    let mut candidate = case.clone();
    candidate.settings.workload.clear();
    candidate.steps.retain(|step| !step.step().is_some_and(Step::is_about_workload));
    vec![candidate]
}

/// Returns a candidate without the redis-cli that runs in the background. Neither its start nor the
/// wait for it is valid alone.
pub(super) fn without_background_cli(case: &ParsedCase) -> Vec<ParsedCase> {
    let is_cli = |step: &Step| starts_background_cli(step) || matches!(step, Step::WaitForCli(_));
    let mut candidate = case.clone();
    candidate.steps.retain(|step| !step.step().is_some_and(is_cli));
    vec![candidate]
}

/// Returns one candidate for each setting that can be removed or simplified. An extra candidate at
/// the front applies all of these changes at once.
pub(super) fn simpler_settings(case: &ParsedCase) -> Vec<ParsedCase> {
    let mut candidates = Vec::new();
    let mut simplest = case.clone();
    for simplification in Simplification::all_for(&case.settings) {
        let mut candidate = case.clone();
        simplification.apply(&mut candidate.settings);
        candidates.push(candidate);

        simplification.apply(&mut simplest.settings);
    }

    if candidates.len() > 1 {
        candidates.insert(0, simplest);
    }
    candidates
}

const FIXED_LATENCY: &str = "1ms";

/// A change to one setting.
enum Simplification<'a> {
    RemoveNetwork,
    UseFixedLatency,
    RemoveStart,
    RemoveVersion,
    RemoveDirective(&'a Directive),
    RemoveStrict,
}

impl<'a> Simplification<'a> {
    /// Returns the simplifications that apply to `settings`, in the order in which they are tried.
    fn all_for(settings: &'a ScenarioFile) -> Vec<Simplification<'a>> {
        let mut all = Vec::new();
        if let Some(network) = &settings.network {
            all.push(Simplification::RemoveNetwork);
            if network.latency.as_ref().is_none_or(|latency| latency.value != FIXED_LATENCY) {
                all.push(Simplification::UseFixedLatency);
            }
        }

        if let Some(cluster) = &settings.cluster {
            if cluster.value.start.is_some() {
                all.push(Simplification::RemoveStart);
            }
            // The oldest version is the default.
            if cluster
                .value
                .version
                .as_ref()
                .is_some_and(|version| version.value == DEFAULT_VERSION)
            {
                all.push(Simplification::RemoveVersion);
            }
        }

        for directive in &settings.config.0 {
            if !is_required(directive, settings) {
                all.push(Simplification::RemoveDirective(directive));
            }
        }

        if settings.script.value.strict.is_some() {
            all.push(Simplification::RemoveStrict);
        }
        all
    }

    fn apply(&self, settings: &mut ScenarioFile) {
        match *self {
            Simplification::RemoveNetwork => settings.network = None,
            Simplification::UseFixedLatency => {
                if let Some(network) = &mut settings.network {
                    network.latency = Some(Located::new(FIXED_LATENCY.to_owned()));
                }
            }
            Simplification::RemoveStart => {
                if let Some(cluster) = &mut settings.cluster {
                    cluster.value.start = None;
                }
            }
            Simplification::RemoveVersion => {
                if let Some(cluster) = &mut settings.cluster {
                    cluster.value.version = None;
                }
            }
            Simplification::RemoveDirective(removed) => {
                settings.config.0.retain(|directive| directive != removed);
            }
            Simplification::RemoveStrict => settings.script.value.strict = None,
        }
    }
}

fn is_required(directive: &Directive, settings: &ScenarioFile) -> bool {
    if directive.is(NODE_TIMEOUT_DIRECTIVE) {
        return true;
    }

    // Keep AOF enabled when there are rule overrides. `--without known` relies on AOF to prevent
    // the known data loss on restart.
    let has_rules = settings.cluster.as_ref().is_some_and(|cluster| cluster.value.rules.is_some());
    has_rules && (directive.is("appendonly") || directive.is("appendfsync"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial;

    #[test]
    fn the_first_candidate_removes_everything_but_the_node_timeout() {
        let text = "[cluster]\nmasters = 3\nformed = true\n[network]\nlatency = '5ms'\n\
                    [config]\ncluster-node-timeout = 2000\nappendonly = 'yes'\n\
                    [script]\nsteps = ['wait 1s']";
        let candidates = simpler_settings(&ParsedCase::new(&trial::parse(text).unwrap()).unwrap());
        assert_eq!(candidates.len(), 4);

        let simplest = &candidates[0];
        assert!(simplest.settings.network.is_none());
        assert!(
            matches!(&simplest.settings.config.0[..], [directive] if directive.is(NODE_TIMEOUT_DIRECTIVE))
        );
        assert!(simpler_settings(simplest).is_empty());
    }
}
