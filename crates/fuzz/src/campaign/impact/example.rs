//! Shrinks a test case to the simplest schedule with one kind of harm, and finds the promise that
//! fails on it.

use serde::{Deserialize, Serialize};

use crate::base::promises::AVAILABILITY_PROMISE;
use crate::campaign::script::unshrunk_case;
use crate::campaign::{Campaign, Finding};
use crate::causes::{self, ViolationCause};
use crate::shrink;
use crate::trial::impact::{ENDLESS, ImpactKind};
use crate::trial::signature::Signature;
use crate::trial::{self, promise};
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
    /// A change with which `promise` holds in this scenario, with every seed that was tried.
    pub(crate) remedy: Option<String>,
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

/// An example that lacks its reason and its remedy.
pub(crate) struct UnexplainedExample {
    pub(crate) example: ImpactExample,
    /// The failure of the example's promise, if it has one.
    pub(crate) finding: Option<Finding>,
    pub(crate) setup_end: Time,
}

impl Campaign {
    /// Returns the shrunk scenario of an example, or `None` if the test case lacks that harm.
    #[must_use]
    pub fn example_scenario(&self, kind: ImpactKind, seed: Seed) -> Option<ScenarioFile> {
        let (file, setup_end) = self.shrunk_schedule(kind, seed)?;
        let size = kind.size_in(&trial::load(&file).ok()?, setup_end)?;
        Some(self.with_failing_promise(file, kind, size).0)
    }

    pub(crate) fn impact_example(
        &self,
        kind: ImpactKind,
        seed: Seed,
    ) -> Option<UnexplainedExample> {
        let (file, setup_end) = self.shrunk_schedule(kind, seed)?;
        let plan = trial::load(&file).ok()?;
        let run = trial::run_case_with_service(&promise::without_checks(&plan));
        let size = kind.size_in_run(&plan, &run, setup_end)?;

        let invariant = if kind == ImpactKind::LostWrites {
            Invariant::Durability
        } else {
            Invariant::Availability
        };
        let violation =
            run.result.violations.iter().find(|signature| signature.violates(invariant));
        let verdict = violation.map_or(ExampleVerdict::Allowed, |signature| {
            ExampleVerdict::Violation { invariant, cause: causes::classify(&plan, signature) }
        });

        let (file, promise) = self.with_failing_promise(file, kind, size);
        let finding = promise.as_deref().map(|promise| {
            let shrunk = unshrunk_case(&file, &run.result.report);
            Finding::new(&Signature::of_promise(promise), seed, &shrunk)
        });
        let scenario = trial::text(&file);
        let example = ImpactExample {
            seed: seed.0,
            scenario,
            size,
            promise,
            reason: None,
            verdict,
            remedy: None,
        };
        Some(UnexplainedExample { example, finding, setup_end })
    }

    /// Returns the shrunk test case, and the time at which its setup ends.
    fn shrunk_schedule(&self, kind: ImpactKind, seed: Seed) -> Option<(ScenarioFile, Time)> {
        let file = self.generate_case(seed);
        let plan = promise::without_checks(&trial::load(&file).ok()?);
        let run = trial::run_case_with_service(&plan);
        let setup_end = run.setup_end.unwrap_or(Time::ZERO);
        let original = kind.size_in_run(&plan, &run, setup_end)?;

        // An outage would otherwise shrink to the blink that any restart has.
        let timeout = self.base.as_ref()?.timeout();
        let least = if kind == ImpactKind::Outage { original.min(timeout.as_millis()) } else { 1 };
        // An example must not be worse than the worst test case.
        let sizes = least..=original;
        let is_accepted =
            |plan: &Plan| kind.size_in(plan, setup_end).is_some_and(|size| sizes.contains(&size));
        Some((shrink::shrink_faults(&file, timeout, &is_accepted), setup_end))
    }

    /// Replaces the check of the invariants with a promise that fails for the harm, if there is one.
    fn with_failing_promise(
        &self,
        mut file: ScenarioFile,
        kind: ImpactKind,
        size: u64,
    ) -> (ScenarioFile, Option<String>) {
        file.title = Some(Located::new(format!("Example of {}", kind.name().replace('-', " "))));
        file.script.value.steps.pop();

        let workloads = file.workload.iter().map(|workload| &workload.value.name.value);
        // A workload notices an outage later than it begins.
        let timeout = self.base.as_ref().map_or(0, |base| base.timeout().as_millis());
        let limits = [timeout, 1_000, 100].into_iter().filter(|&limit| limit <= size);
        let candidates: Vec<String> = match kind {
            ImpactKind::LostWrites => {
                workloads.map(|name| format!("expect workload {name} lost = 0")).collect()
            }
            _ if size == ENDLESS => vec![AVAILABILITY_PROMISE.to_owned()],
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
