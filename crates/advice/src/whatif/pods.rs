//! Kubernetes faults: their scheduling, and advice on the settings of the pods.

use crate::whatif::Prediction;
use sim_analysis::trial::{Outcomes, TrialRunner};
use sim_core::Span;
use sim_scenario::plan::{Plan, ScriptBuilder};
use sim_scenario::step::{Budget, PodOptions, PodStep, Readiness, Step};

/// The number of runs for each combination of settings.
const RUNS: u32 = 10;
/// A setting is unnecessary if the outage is at most this much longer without it.
const TOLERANCE: Span = Span::millis(500);

/// A change to the pods' specification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PodSetting {
    Volume,
    DisruptionBudget,
    GracePeriod,
    SyncedProbe,
    FailoverHook,
}

/// The settings that make a fault harmless, or much less harmful.
#[derive(Debug, Clone)]
pub(crate) struct PodAdvice {
    pub(crate) settings: Vec<PodSetting>,
    /// The longest outage that remains.
    pub(crate) outage: Span,
}

impl PodSetting {
    /// In the order in which they are dropped if they turn out to be unnecessary.
    const ALL: [PodSetting; 5] = [
        PodSetting::GracePeriod,
        PodSetting::DisruptionBudget,
        PodSetting::SyncedProbe,
        PodSetting::FailoverHook,
        PodSetting::Volume,
    ];

    /// Returns the options of a step with this setting.
    #[must_use]
    pub(crate) fn applied_to(self, step: &PodStep, mut options: PodOptions) -> PodOptions {
        match self {
            PodSetting::Volume => {
                options.keeps_volume = true;
                options.keeps_data = true;
            }
            PodSetting::DisruptionBudget if options.budget == Some(Budget::ONE_AT_A_TIME) => {}
            PodSetting::DisruptionBudget => options.is_sequential |= step.nodes.len() > 1,
            PodSetting::GracePeriod => {
                options.grace = options.grace.max(step.action.defaults().grace);
            }
            PodSetting::SyncedProbe => options.readiness = Readiness::Synced,
            PodSetting::FailoverHook => {
                options.fails_over = true;
                options.awaits_failover = true;
            }
        }
        options
    }
}

/// Returns the pod steps of a plan.
pub(crate) fn steps(plan: &Plan) -> impl Iterator<Item = &PodStep> {
    plan.steps.iter().filter_map(|planned| match &planned.step {
        Step::Pods(pods) => Some(pods),
        _ => None,
    })
}

/// Moves the pod steps to the background, so that they coincide with the other faults.
pub(super) fn start_in_background(script: &mut ScriptBuilder) {
    for planned in script.plan.steps.iter_mut().filter(|step| matches!(step.step, Step::Pods(_))) {
        planned.after.get_or_insert(Span::millis(1));
    }
}

/// Makes the script wait for its pod steps, whose duration is not known in advance.
pub(super) fn wait(script: &mut ScriptBuilder) {
    if steps(&script.plan).next().is_some() {
        script.push(Step::WaitForPods);
    }
}

/// Returns the number of runs in which a pod step has stalled, or a pod ends in a restart loop.
#[must_use]
pub fn stalled_runs(trial: &Outcomes) -> usize {
    trial.results().iter().filter(|run| run.has_stalled()).count()
}

/// Returns the longest outage, or `None` if any run ends with lasting damage.
fn outage_if_safe(plan: &Plan, trial: &Outcomes) -> Option<Span> {
    if trial.failure().is_some() || !trial.always_recovered() || stalled_runs(trial) > 0 {
        return None;
    }

    let loses_data = trial
        .results()
        .iter()
        .any(|run| run.lost_writes > 0 || run.shards.iter().any(|shard| shard.keys.missing() > 0));
    // A pod without its volume never rejoins, so its shard is left with one node fewer.
    let loses_node = steps(plan).any(|step| !step.options.keeps_volume);
    if loses_data || loses_node {
        return None;
    }

    let shards: Vec<usize> =
        (0..plan.masters.len()).filter(|&shard| !plan.masters[shard].slots.is_empty()).collect();
    Some(trial.outage(&shards).worst())
}

/// Returns the longest outage of any prediction with `settings`, unless one of them is unsafe.
fn longest_outage_with(
    runner: &TrialRunner<'_>,
    predictions: &[&Prediction],
    settings: &[PodSetting],
) -> Option<Span> {
    let mut longest = Span::ZERO;
    for prediction in predictions {
        longest = longest.max(outage_with(runner, prediction, settings)?);
    }
    Some(longest)
}

/// Simulates the fault with `settings` applied to every pod step. See [`outage_if_safe`].
fn outage_with(
    runner: &TrialRunner<'_>,
    prediction: &Prediction,
    settings: &[PodSetting],
) -> Option<Span> {
    let mut plan = prediction.plan.clone();
    for planned in &mut plan.steps {
        let Step::Pods(step) = &mut planned.step else { continue };
        for setting in settings {
            step.options = setting.applied_to(step, step.options);
        }
    }

    let trial = runner.run(&plan, RUNS.min(prediction.trial.runs() as u32));
    outage_if_safe(&plan, &trial)
}

/// Recommends pod settings that mitigate the fault, if any do. For an unknown size, it prefers those
/// that also work with a slow load.
pub(super) fn advice(runner: &TrialRunner<'_>, prediction: &Prediction) -> Option<PodAdvice> {
    let slow = prediction.with_much_data().map(|alternative| &alternative.prediction);
    let for_both = slow.and_then(|slow| advice_for(runner, &[prediction, slow]));
    for_both.or_else(|| advice_for(runner, &[prediction]))
}

/// Simulates the predictions of one fault with all settings, and then greedily drops those that make
/// no difference.
fn advice_for(runner: &TrialRunner<'_>, predictions: &[&Prediction]) -> Option<PodAdvice> {
    let prediction = predictions.first()?;

    // Leave out the settings that the pods already have.
    let mut settings = PodSetting::ALL.to_vec();
    settings.retain(|setting| {
        steps(&prediction.plan).any(|step| setting.applied_to(step, step.options) != step.options)
    });

    // The hook could hand a shard over to a replica that lacks its keys.
    if prediction.start.disconnected().next().is_some() {
        settings.retain(|&setting| setting != PodSetting::FailoverHook);
    }

    // The baseline is `None` if the fault does lasting damage.
    let mut outages = predictions.iter().map(|it| outage_if_safe(&it.plan, &it.trial));
    let baseline = outages.try_fold(Span::ZERO, |longest, outage| Some(longest.max(outage?)));
    let is_harmless = baseline.is_some_and(|outage| outage <= TOLERANCE);
    if settings.is_empty() || is_harmless {
        return None;
    }

    // Unless they prevent lasting damage, the settings have to more than halve the outage.
    let best_outage = longest_outage_with(runner, predictions, &settings)?;
    if baseline.is_some_and(|outage| best_outage.times(2) >= outage) {
        return None;
    }

    let mut advice = PodAdvice { settings: settings.clone(), outage: best_outage };
    for setting in settings {
        let mut without_setting = advice.settings.clone();
        without_setting.retain(|&other| other != setting);
        if without_setting.is_empty() {
            continue;
        }
        let Some(outage) = longest_outage_with(runner, predictions, &without_setting) else {
            continue;
        };
        if outage <= best_outage + TOLERANCE {
            advice = PodAdvice { settings: without_setting, outage };
        }
    }
    Some(advice)
}
