//! Shrinks a test case to the simplest schedule with one kind of harm, and finds the promise that
//! fails on it.

use serde::{Deserialize, Serialize};

use crate::base::promises::AVAILABILITY_PROMISE;
use crate::campaign::Campaign;
use crate::causes::{self, ViolationCause};
use crate::shrink;
use crate::trial::impact::{self, ENDLESS, ImpactKind, WAIT_REASON};
use crate::trial::signature::Signature;
use crate::trial::{self, promise};
use sim_analysis::trace::OutageReason;
use sim_analysis::trace::format::DisplayNames;
use sim_core::{Seed, Time};
use sim_engine::Invariant;
use sim_scenario::plan::Plan;
use sim_scenario::{Located, ScenarioFile, ScriptStep};

/// A shrunk schedule, as the report shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImpactExample {
    pub(crate) seed: u64,
    /// The scenario, which ends with `promise`.
    pub(crate) scenario: String,
    /// The size of the harm in that scenario.
    pub(crate) size: u64,
    /// An `expect` step that fails on it.
    pub(crate) promise: Option<String>,
    /// A sentence on the cause.
    pub(crate) reason: Option<String>,
    pub(crate) verdict: ExampleVerdict,
    /// A change that ends the harm in this scenario.
    pub(crate) remedy: Option<String>,
    #[serde(default)]
    pub(crate) remedy_effect: Option<RemedyEffect>,
}

/// The result of rerunning the test cases that have one kind of harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RemedyEffect {
    pub(crate) tried: u64,
    pub(crate) remaining: u64,
}

/// Whether Redis intends the harm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ExampleVerdict {
    /// No invariant about this kind of harm is violated.
    Allowed,
    Violation {
        invariant: Invariant,
        cause: ViolationCause,
    },
}

/// An example that lacks its remedy, and any reason that takes a replay.
pub(crate) struct UnexplainedExample {
    pub(crate) example: ImpactExample,
    pub(crate) file: ScenarioFile,
    pub(crate) setup_end: Time,
}

/// A test case that is reduced to the faults which one kind of harm needs.
struct ShrunkSchedule {
    kind: ImpactKind,
    file: ScenarioFile,
    setup_end: Time,
}

impl Campaign {
    /// Returns the shrunk scenario of an example, or `None` if the test case lacks the harm that has
    /// this name.
    #[must_use]
    pub fn example_scenario(&self, name: &str, seed: Seed) -> Option<ScenarioFile> {
        let ShrunkSchedule { kind, file, setup_end } = self.shrunk_schedule(name, seed)?;
        let size = *impact::run_and_measure(&trial::load(&file).ok()?, setup_end).get(&kind)?;
        Some(self.with_failing_promise(file, &kind, size).0)
    }

    pub(crate) fn impact_example(&self, name: &str, seed: Seed) -> Option<UnexplainedExample> {
        let ShrunkSchedule { kind, file, setup_end } = self.shrunk_schedule(name, seed)?;
        let plan = trial::load(&file).ok()?;
        let run = trial::run_case_with_service(&promise::without_checks(&plan));
        let size = *impact::measure(&plan, &run, setup_end).get(&kind)?;

        let names = DisplayNames::with_prefix(&plan.roster);
        let reason = match &kind {
            ImpactKind::Endless(reason) if reason == WAIT_REASON => {
                run.wait_harm.as_ref().and_then(|harm| harm.endless_reason.clone())
            }
            ImpactKind::Endless(_) => {
                Some(OutageReason::describe_all(&run.recovery.reasons, &names))
            }
            ImpactKind::ResyncLoop => run.recovery.resync_loops.first().map(|overflow| {
                format!(
                    "{} cannot sync, because {}.",
                    names.name(overflow.replica),
                    overflow.describe(&names)
                )
            }),
            ImpactKind::RestartLoop => run.recovery.restart_loops.first().map(|pod| {
                format!("{} is in a restart loop: {}.", names.name(pod.node), pod.cause)
            }),
            _ => None,
        };

        let invariant = match kind {
            ImpactKind::LostWrites => Some(Invariant::Durability),
            ImpactKind::ResyncLoop | ImpactKind::RestartLoop => None,
            _ => Some(Invariant::Availability),
        };
        let verdict = invariant.and_then(|invariant| {
            let violation = run.result.violations.iter().find(|it| it.violates(invariant))?;
            Some(ExampleVerdict::Violation { invariant, cause: causes::classify(&plan, violation) })
        });

        let (file, promise) = self.with_failing_promise(file, &kind, size);
        let example = ImpactExample {
            seed: seed.0,
            scenario: trial::text(&file),
            size,
            promise,
            reason,
            verdict: verdict.unwrap_or(ExampleVerdict::Allowed),
            remedy: None,
            remedy_effect: None,
        };
        Some(UnexplainedExample { example, file, setup_end })
    }

    fn shrunk_schedule(&self, name: &str, seed: Seed) -> Option<ShrunkSchedule> {
        let file = self.generate_case(seed);
        let plan = promise::without_checks(&trial::load(&file).ok()?);
        let run = trial::run_case_with_service(&plan);
        let setup_end = run.setup_end.unwrap_or(Time::ZERO);
        let impacts = impact::measure(&plan, &run, setup_end);
        let (kind, original) = impacts.into_iter().find(|(kind, _)| kind.name() == name)?;

        // An outage would otherwise shrink to the blink that any restart has.
        let timeout = self.base.as_ref()?.timeout();
        let least = if kind == ImpactKind::Outage { original.min(timeout.as_millis()) } else { 1 };
        // An example must not be worse than the worst test case.
        let sizes = least..=original;
        let is_accepted = |plan: &Plan| {
            impact::run_and_measure(plan, setup_end).get(&kind).is_some_and(|it| sizes.contains(it))
        };
        let file = shrink::shrink_faults(&file, timeout, &is_accepted);
        Some(ShrunkSchedule { kind, file, setup_end })
    }

    /// Replaces the check of the invariants with a promise that fails for the harm, if there is one.
    fn with_failing_promise(
        &self,
        mut file: ScenarioFile,
        kind: &ImpactKind,
        size: u64,
    ) -> (ScenarioFile, Option<String>) {
        file.title = Some(Located::new(format!("Example {}", kind.name())));
        file.script.value.steps.pop();

        let workloads = file.workload.iter().map(|workload| &workload.value.name.value);
        // A workload notices an outage later than it begins.
        let timeout = self.base.as_ref().map_or(0, |base| base.timeout().as_millis());
        let limits = [timeout, 1_000, 100].into_iter().filter(|&limit| limit <= size);
        let candidates: Vec<String> = match kind {
            ImpactKind::LostWrites => {
                workloads.map(|name| format!("expect workload {name} lost = 0")).collect()
            }
            ImpactKind::ResyncLoop | ImpactKind::RestartLoop => Vec::new(),
            _ if size == ENDLESS && *kind != ImpactKind::Endless(WAIT_REASON.to_owned()) => {
                vec![AVAILABILITY_PROMISE.to_owned()]
            }
            _ => limits
                .flat_map(|limit| {
                    workloads.clone().map(move |name| {
                        format!("expect workload {name} longest-outage-ms < {limit}")
                    })
                })
                .collect(),
        };

        for candidate in candidates {
            let mut promised = file.clone();
            promised.script.value.steps.push(Located::new(ScriptStep::Line(candidate.clone())));
            let target = Signature::of_promise(&candidate);
            if trial::load(&promised).is_ok_and(|plan| trial::violates(&plan, &target)) {
                return (promised, Some(candidate));
            }
        }
        (file, None)
    }
}
