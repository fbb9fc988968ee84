//! Decides whether two sides produce the same outcomes, with as few runs as possible.
//!
//! An outcome depends on the seed, and a seed means different things to the two sides. So the
//! frequency of each value of each aspect is compared, with Fisher's exact test. Both samples grow
//! in stages for as long as a value is suspicious: the model has never produced it, or its
//! frequencies are far apart. Times are compared as the frequency of "by this limit", at the limit
//! that separates the samples best.

use std::collections::{BTreeMap, BTreeSet};

use crate::model_check::outcome::{Aspect, ObservedOutcome, RunProperty, ScriptPoint};
use crate::model_check::scenario_pair::{ReferenceFailure, ScenarioPair};
use crate::model_check::timing::TimedEvent;
use crate::trial::statistics::fisher_p_value;
use sim_core::{Seed, SharedSort, Span};
use sim_scenario::durations::human_readable;

/// The sample sizes and the significance level of a comparison.
pub(super) struct SequentialTest {
    /// The number of reference runs and of model runs at each stage.
    stages: &'static [(usize, usize)],
    alpha: f64,
}

/// The test that decides a verdict. The level is strict because a scenario has hundreds of aspects,
/// and each is tested at every stage. Four equal runs that 48 model runs never match are enough.
pub(super) const FULL_TEST: SequentialTest =
    SequentialTest { stages: &[(2, 8), (2, 24), (4, 48), (8, 96), (16, 256)], alpha: 0.000_01 };

/// A cheap test for the candidates of the shrinker. Its result must be confirmed by [`FULL_TEST`].
pub(super) const QUICK_TEST: SequentialTest =
    SequentialTest { stages: &[(1, 3), (2, 12), (4, 16)], alpha: 0.012 };

/// Frequencies with a lower p-value than this are worth more runs.
const SUSPICIOUS_P_VALUE: f64 = 0.1;

/// The result of comparing one scenario.
#[derive(Debug, Clone, PartialEq)]
pub enum Verdict {
    Agrees,
    /// The reference produced values that the model never did, but too rarely to rule out chance.
    Undecided(Vec<Difference>),
    /// These aspects differ significantly. The earliest comes first.
    Disagrees(Vec<Difference>),
    /// A server crashed in the run with this seed.
    Crash(Seed, String),
    /// The run with this seed could not be completed, for example because a server hung.
    Error(Seed, String),
}

impl Verdict {
    /// Returns the name of the variant, as used in reports and file names.
    #[must_use]
    #[cfg(all(feature = "servers", unix))]
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Verdict::Agrees => "agrees",
            Verdict::Undecided(_) => "undecided",
            Verdict::Disagrees(_) => "disagrees",
            Verdict::Crash(..) => "crash",
            Verdict::Error(..) => "error",
        }
    }

    /// Returns true if the verdict shows a fault in the model or in the server.
    #[must_use]
    pub const fn is_failure(&self) -> bool {
        !matches!(self, Verdict::Agrees | Verdict::Undecided(_))
    }

    #[must_use]
    pub fn differences(&self) -> &[Difference] {
        match self {
            Verdict::Undecided(differences) | Verdict::Disagrees(differences) => differences,
            _ => &[],
        }
    }
}

/// The number of runs on each side.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RunCounts {
    pub reference: usize,
    pub model: usize,
}

/// The values of an aspect with the number of runs that produced each, most frequent first. `None`
/// stands for the runs to which the aspect does not apply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ValueCounts(pub Vec<(Option<String>, usize)>);

impl ValueCounts {
    fn of(aspect: &Aspect, outcomes: &[ObservedOutcome]) -> ValueCounts {
        let mut counts: BTreeMap<Option<&String>, usize> = BTreeMap::new();
        for outcome in outcomes {
            *counts.entry(outcome.values.get(aspect)).or_default() += 1;
        }
        let mut counts: Vec<_> =
            counts.into_iter().map(|(value, runs)| (value.cloned(), runs)).collect();
        counts.shared_sort_by_key(|(_, runs)| std::cmp::Reverse(*runs));
        ValueCounts(counts)
    }

    fn of_times(event: TimedEvent, limit: Span, outcomes: &[ObservedOutcome]) -> ValueCounts {
        let (early, runs) = count_occurred_by(event, limit, outcomes);
        let limit = human_readable(limit);
        let mut counts = vec![
            (Some(format!("within {limit}")), early),
            (Some(format!("not within {limit}")), runs - early),
        ];
        counts.retain(|&(_, runs)| runs > 0);
        counts.shared_sort_by_key(|(_, runs)| std::cmp::Reverse(*runs));
        ValueCounts(counts)
    }

    fn count(&self, value: Option<&String>) -> usize {
        self.0.iter().find(|(it, _)| it.as_ref() == value).map_or(0, |(_, runs)| *runs)
    }

    fn runs(&self) -> usize {
        self.0.iter().map(|(_, runs)| runs).sum()
    }
}

impl std::fmt::Display for ValueCounts {
    /// Formats the tally like `"master" in 3 of 4 runs, none in 1`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const SHOWN_VALUES_MAX: usize = 3;
        for (index, (value, runs)) in self.0.iter().take(SHOWN_VALUES_MAX).enumerate() {
            let value = value.as_ref().map(|value| format!("`{}`", value.replace('\n', "; ")));
            let value = value.as_deref().unwrap_or("none");
            match index {
                0 => write!(f, "{value} in {runs} of {} runs", self.runs())?,
                _ => write!(f, ", {value} in {runs}")?,
            }
        }
        if self.0.len() > SHOWN_VALUES_MAX { f.write_str(", …") } else { Ok(()) }
    }
}

/// The values of one aspect on both sides.
#[derive(Debug, Clone, PartialEq)]
pub struct Difference {
    pub aspect: Aspect,
    pub(crate) reference: ValueCounts,
    pub(crate) model: ValueCounts,
    /// The lowest p-value among the values.
    pub(crate) p_value: f64,
}

impl Difference {
    fn of(aspect: &Aspect, reference: &[ObservedOutcome], model: &[ObservedOutcome]) -> Difference {
        let reference = ValueCounts::of(aspect, reference);
        let model = ValueCounts::of(aspect, model);

        let mut p_value: f64 = 1.0;
        for (value, _) in reference.0.iter().chain(&model.0) {
            let reference_sample = (reference.count(value.as_ref()), reference.runs());
            let model_sample = (model.count(value.as_ref()), model.runs());
            p_value = p_value.min(fisher_p_value(reference_sample, model_sample));
        }
        Difference { aspect: aspect.clone(), reference, model, p_value }
    }

    /// Compares two distributions of times. Returns `None` if neither is earlier by more than
    /// `tolerance` anywhere.
    fn of_times(
        event: TimedEvent,
        tolerance: Span,
        reference: &[ObservedOutcome],
        model: &[ObservedOutcome],
    ) -> Option<Difference> {
        let mut best: Option<(f64, Span)> = None;
        for (earlier, later) in [(reference, model), (model, reference)] {
            for time in earlier.iter().filter_map(|outcome| outcome.times.get(&event)) {
                let limit = Span::millis(time.as_millis() + 1);
                let (hits, runs) = count_occurred_by(event, limit, earlier);
                let (other_hits, other_runs) = count_occurred_by(event, limit + tolerance, later);
                if hits * other_runs <= other_hits * runs {
                    continue;
                }

                let p_value = fisher_p_value((hits, runs), (other_hits, other_runs));
                if best.is_none_or(|(lowest, _)| p_value < lowest) {
                    best = Some((p_value, limit));
                }
            }
        }

        // Each run of the reference offers a limit, so the best one needs a Bonferroni correction.
        let (p_value, limit) = best?;
        Some(Difference {
            aspect: Aspect { point: ScriptPoint::End, fact: RunProperty::Time(event) },
            reference: ValueCounts::of_times(event, limit, reference),
            model: ValueCounts::of_times(event, limit, model),
            p_value: (p_value * reference.len() as f64).min(1.0),
        })
    }

    /// Returns true if the difference is worth more runs.
    fn is_suspicious(&self) -> bool {
        self.p_value < SUSPICIOUS_P_VALUE || self.has_unmatched_value()
    }

    fn has_unmatched_value(&self) -> bool {
        // The tallies of times do not allow for the tolerance.
        if matches!(self.aspect.fact, RunProperty::Time(_)) {
            return false;
        }
        self.reference.0.iter().any(|(value, _)| self.model.count(value.as_ref()) == 0)
    }

    /// Returns the value whose frequency on the reference most exceeds that on the model.
    pub(super) fn typical_value(&self) -> Option<&str> {
        let excess = |(value, runs): &&(Option<String>, usize)| {
            let in_model = self.model.count(value.as_ref()) * self.reference.runs();
            (runs * self.model.runs()).saturating_sub(in_model)
        };
        self.reference.0.iter().max_by_key(excess)?.0.as_deref()
    }
}

/// Compares the model with the reference on the facts for which `is_relevant` returns true. This is
/// a sequential test: each stage adds runs, until a difference is significant or none is
/// suspicious.
pub(super) fn compare(
    pair: &ScenarioPair<'_>,
    test: &SequentialTest,
    is_relevant: &dyn Fn(&RunProperty) -> bool,
) -> (Verdict, RunCounts) {
    let mut samples = OutcomeSamples::default();
    let mut suspects = Vec::new();
    for &(reference_runs, model_runs) in test.stages {
        if let Err(verdict) = samples.grow_to(pair, reference_runs, model_runs) {
            return (verdict, samples.counts());
        }

        suspects = samples.differences(pair.tolerance());
        suspects.retain(|suspect| is_relevant(&suspect.aspect.fact) && suspect.is_suspicious());
        if suspects.is_empty() {
            break;
        }
        if suspects.iter().any(|suspect| suspect.p_value < test.alpha) {
            suspects.retain(|suspect| suspect.p_value < test.alpha);
            return (Verdict::Disagrees(suspects), samples.counts());
        }
    }

    // No difference is significant, but a value that the model never produced leaves doubt.
    suspects.retain(Difference::has_unmatched_value);
    let verdict = if suspects.is_empty() { Verdict::Agrees } else { Verdict::Undecided(suspects) };
    (verdict, samples.counts())
}

/// The outcomes of the runs so far, in the order of their seeds.
#[derive(Default)]
struct OutcomeSamples {
    reference: Vec<ObservedOutcome>,
    model: Vec<ObservedOutcome>,
}

impl OutcomeSamples {
    /// Runs further seeds on each side. Fails with the verdict if a run of the reference aborts.
    fn grow_to(
        &mut self,
        pair: &ScenarioPair<'_>,
        reference_runs: usize,
        model_runs: usize,
    ) -> Result<(), Verdict> {
        while self.reference.len() < reference_runs {
            let seed = Seed(self.reference.len() as u64 + 1);
            match pair.reference_outcome(seed) {
                Ok(outcome) => self.reference.push(outcome),
                Err(ReferenceFailure::Crash(crash)) => return Err(Verdict::Crash(seed, crash)),
                Err(ReferenceFailure::Error(error)) => {
                    return Err(Verdict::Error(seed, error.to_string()));
                }
            }
        }

        while self.model.len() < model_runs {
            let seed = Seed(self.model.len() as u64 + 1);
            self.model.push(pair.model_outcome(seed));
        }
        Ok(())
    }

    fn differences(&self, tolerance: Span) -> Vec<Difference> {
        let OutcomeSamples { reference, model } = self;
        let all = reference.iter().chain(model);
        let aspects: BTreeSet<_> = all.clone().flat_map(|outcome| outcome.values.keys()).collect();
        let events: BTreeSet<_> = all.flat_map(|outcome| outcome.times.keys()).collect();

        let mut differences: Vec<_> =
            aspects.into_iter().map(|aspect| Difference::of(aspect, reference, model)).collect();
        for &event in events {
            differences.extend(Difference::of_times(event, tolerance, reference, model));
        }
        differences
    }

    fn counts(&self) -> RunCounts {
        RunCounts { reference: self.reference.len(), model: self.model.len() }
    }
}

/// Returns the number of runs in which `event` occurred by `limit`, and the number of all runs.
fn count_occurred_by(
    event: TimedEvent,
    limit: Span,
    outcomes: &[ObservedOutcome],
) -> (usize, usize) {
    (outcomes.iter().filter(|outcome| outcome.occurs_by(event, limit)).count(), outcomes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_differ_only_beyond_the_tolerance() {
        let sample = |runs: u64, first: u64| -> Vec<ObservedOutcome> {
            let times = (0..runs)
                .map(|run| [(TimedEvent::FirstFail, Span::millis(first + run * 1_000 / runs))]);
            times
                .map(|times| ObservedOutcome { times: times.into(), ..ObservedOutcome::default() })
                .collect()
        };
        for (first, differs) in [(18_000, true), (19_400, false), (20_600, false), (22_000, true)] {
            let difference = Difference::of_times(
                TimedEvent::FirstFail,
                Span::millis(750),
                &sample(8, first),
                &sample(96, 20_000),
            );
            assert_eq!(
                difference.is_some_and(|found| found.p_value < FULL_TEST.alpha),
                differs,
                "{first}"
            );
        }
    }

    #[test]
    fn the_full_test_needs_repeated_evidence() {
        let differs = |reference, model| fisher_p_value(reference, model) < FULL_TEST.alpha;
        assert!(differs((4, 4), (0, 48)) && differs((0, 4), (48, 48)));
        assert!(differs((4, 16), (0, 256)) && differs((16, 16), (100, 256)));
        assert!(!differs((2, 2), (0, 24)) && !differs((2, 16), (0, 256)));
    }
}
