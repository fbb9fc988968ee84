//! Runs a fuzzing campaign and turns its violations into deduplicated findings.
//!
//! Shrinking is expensive and most violations share a few causes, so only a `selection` of the
//! failing test cases is shrunk.

pub(crate) mod comparison;
pub(crate) mod dedup;
pub(crate) mod effects;
pub(crate) mod existing_keys;
pub(crate) mod exposure;
pub(crate) mod failed_step;
pub(crate) mod fault_free_harm;
pub(crate) mod impact;
pub(crate) mod procedure;
pub(crate) mod script;
pub(crate) mod search;
pub(crate) mod selection;
mod setup_cache;
pub(crate) mod stats;
mod survival;
pub(crate) mod unknowns;
mod upgrades;
pub(crate) mod variants;
pub(crate) mod verdict;

use std::collections::BTreeMap;
use std::sync::Arc;

use rayon::prelude::*;

use crate::base::BaseScenario;
use crate::campaign::dedup::discard_if_cancelled;
use crate::campaign::impact::ImpactStats;
use crate::campaign::script::SCRIPT_SEED;
use crate::campaign::stats::CampaignStats;
use crate::causes::ViolationCause;
use crate::causes::injected;
use crate::causes::known::KnownIssue;
use crate::causes::triage::FailureClass;
use crate::exhaustive::{InvalidSearch, ScheduleSpace, SearchBounds};
use crate::faults::kind::FaultKindSet;
use crate::generate::procedure::DRY_RUN_SEEDS;
use crate::generate::{self, TestCase};
use crate::profile::Profile;
use crate::shrink::ShrunkCase;
use crate::trial::active_case::with_active_case;

use crate::trial::harm::HarmMetric;
use crate::trial::signature::Signature;
use crate::trial::{self, LoggedTrial, PhaseProgress, TrialResult};
use sim_core::Seed;
use sim_scenario::ScenarioFile;
use sim_scenario::diagnostic::Rejected;

/// The violation of a replica that has no link to its master.
const LINK_DOWN: &str = "replica-link-down";

/// Generates and runs test cases, and shrinks the ones that fail.
#[derive(Debug, Clone)]
pub struct Campaign {
    pub profile: Profile,
    /// The cluster to test, or `None` to generate a cluster for each seed.
    pub base: Option<BaseScenario>,
}

/// A violation and the seed of a test case that triggers it.
pub(crate) type FailingCase = (Signature, u64);

/// Cached shrinking results, which let a campaign resume without repeating work.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShrinkCache {
    /// The shrunk test cases. `None` means that the violation could not be reproduced.
    pub shrunk: BTreeMap<FailingCase, Option<ShrunkCase>>,
    /// The findings so far, each paired with its [`Finding::merged_signatures`].
    pub(crate) findings: Vec<(FailingCase, Vec<Signature>)>,
}

impl ShrinkCache {
    #[must_use]
    pub fn new() -> ShrinkCache {
        ShrinkCache::default()
    }

    /// Returns true if a test case does not replay its violation, or has it only on another version.
    pub(crate) fn is_dismissed(&self, failing_case: &FailingCase) -> bool {
        self.shrunk.get(failing_case).is_some_and(Option::is_none)
    }

    /// Discards results that depend on earlier findings. This keeps the outcome the same regardless
    /// of how the seeds were split across runs.
    pub fn reset_findings(&mut self) {
        self.findings.clear();
    }
}

/// A shrunk test case that demonstrates one weakness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub signature: Signature,
    /// The violations of other test cases that were merged into this one. Only the stored findings
    /// of older campaigns have any.
    pub merged_signatures: Vec<Signature>,
    pub fault_kinds: FaultKindSet,
    /// The seed of the test case that was shrunk.
    pub seed: Seed,
    pub shrunk: ShrunkCase,
    pub cause: ViolationCause,
}

impl Finding {
    #[must_use]
    pub fn new(signature: &Signature, seed: Seed, shrunk: &ShrunkCase) -> Finding {
        Finding {
            signature: signature.clone(),
            merged_signatures: Vec::new(),
            fault_kinds: FaultKindSet::of(&shrunk.file),
            seed,
            shrunk: shrunk.clone(),
            cause: shrunk.cause.clone(),
        }
    }

    /// Returns false for a protocol anomaly, whose harm is at most concurrent with it.
    pub(crate) fn harms_clients(&self) -> bool {
        self.signature.promise().is_some()
            || (self.signature.concerns_clients() && self.harm().is_some())
    }

    pub(crate) fn harm(&self) -> Option<HarmMetric> {
        HarmMetric::of(self.shrunk.harm, &self.signature)
    }

    /// Returns false for a finding on a real server that the model does not explain.
    pub(crate) fn occurs_in_model(&self) -> bool {
        self.shrunk.server_evidence.is_none() || self.cause != ViolationCause::Unknown
    }

    pub(crate) fn is_from_script(&self) -> bool {
        self.seed == SCRIPT_SEED
    }

    pub(crate) fn failing_case(&self) -> FailingCase {
        (self.signature.clone(), self.seed.0)
    }

    /// Returns true if the finding covers this signature.
    #[must_use]
    pub(crate) fn covers(&self, signature: &Signature) -> bool {
        self.signature == *signature || self.merged_signatures.contains(signature)
    }
}

impl KnownIssue {
    /// Returns the known weakness that a finding is named after. If there are several, returns the first.
    #[must_use]
    pub fn of(finding: &Finding) -> Option<&'static KnownIssue> {
        match &finding.cause {
            ViolationCause::KnownIssue(issue) => Some(issue),
            ViolationCause::MultipleIssues(issues) => issues.first().copied(),
            _ => None,
        }
    }
}

impl Campaign {
    /// Turns the campaign into an exhaustive search. Without a base scenario, the search uses the
    /// profile's smallest cluster.
    ///
    /// # Errors
    /// Fails if the bounds allow no schedules or too many.
    pub fn with_exhaustive_search(
        mut self,
        bounds: SearchBounds,
    ) -> Result<Campaign, InvalidSearch> {
        let is_due = |base: &mut BaseScenario| {
            !bounds.survival_units.is_empty() && base.is_procedure() && base.procedure.is_none()
        };
        if let Some(base) = self.base.take_if(is_due) {
            let progress = PhaseProgress::default();
            self.base = Some(base.with_dry_runs(
                &self.profile,
                bounds.adds_promise,
                DRY_RUN_SEEDS,
                &progress,
            ));
        }

        let base = match &self.base {
            Some(base) => base.clone(),
            None => generate::smallest_cluster(&self.profile)?,
        };
        let space = ScheduleSpace::new(base, &self.profile, bounds)?;
        self.profile.exhaustive = Some(Arc::new(space));
        Ok(self)
    }

    /// Returns true if both campaigns generate the same test case from each seed.
    pub(crate) fn has_same_cases(&self, other: &Campaign) -> bool {
        let has_dry_runs =
            |campaign: &Campaign| campaign.base.iter().any(|base| base.procedure.is_some());
        self.base == other.base
            && has_dry_runs(self) == has_dry_runs(other)
            && self.profile == other.profile
    }

    #[must_use]
    pub fn generate_case(&self, seed: Seed) -> ScenarioFile {
        self.script_for(seed).unwrap_or_else(|| self.case(seed).into_file())
    }

    fn script_for(&self, seed: Seed) -> Option<ScenarioFile> {
        if seed == SCRIPT_SEED { self.script() } else { None }
    }

    pub(crate) fn case(&self, seed: Seed) -> TestCase {
        match &self.profile.exhaustive {
            Some(schedules) => schedules.case(seed, &self.profile),
            None => generate::case(seed, &self.profile, self.base.as_ref()),
        }
    }

    /// Runs the test cases for `seeds` in parallel on the current rayon pool.
    ///
    /// # Errors
    /// Fails if a generated test case is invalid, which indicates a bug in the generator.
    pub fn run(
        &self,
        seeds: impl IntoParallelIterator<Item = Seed>,
    ) -> Result<CampaignStats, Box<Rejected>> {
        let case_stats = seeds.into_par_iter().map(|seed| self.run_one(seed));
        case_stats.try_reduce(CampaignStats::default, |mut total, stats| {
            total.merge(&stats);
            Ok(total)
        })
    }

    /// Runs the test case for one seed on the current thread.
    ///
    /// # Errors
    /// Fails if the generated test case is invalid, which indicates a bug in the generator.
    pub fn run_one(&self, seed: Seed) -> Result<CampaignStats, Box<Rejected>> {
        with_active_case(Some(seed), || self.run_and_judge(seed))
    }

    fn run_and_judge(&self, seed: Seed) -> Result<CampaignStats, Box<Rejected>> {
        let loaded = self
            .script_for(seed)
            .map_or_else(|| self.case(seed).plan(), |script| trial::load(&script));
        let plan = match loaded {
            Ok(plan) => plan,
            Err(error) => {
                // Prefer the error from loading the text, which has source locations.
                trial::load(&self.generate_case(seed))?;
                return Err(error);
            }
        };

        let mut trial = if self.profile.is_survival() {
            self.run_single_fault(seed, &plan)
        } else if self.measures_impact() {
            trial::run_case_with_service(&plan)
        } else {
            trial::run_case_with_log(&plan)
        };
        self.drop_violations_of_other_version(seed, &plan, &mut trial.result.violations);
        // A replica that loops is counted as harm. Its cause is a setting, and not a bug.
        let has_loop =
            !trial.recovery.resync_loops.is_empty() || !trial.recovery.restart_loops.is_empty();
        if self.measures_impact() && has_loop {
            let violations = &mut trial.result.violations;
            violations.retain(|it| it.id() != LINK_DOWN || self.is_promise_violation(it));
        }

        let kinds = FaultKindSet::of_plan(&plan);
        let mut stats = self.case_stats(seed, kinds, &trial.result);
        let faults = plan.steps.iter().filter(|planned| planned.after.is_some());
        stats.longest_fault_us =
            faults.filter_map(|planned| planned.duration).max().unwrap_or_default().0;
        self.record_outcome(seed, &plan, &trial, &mut stats);
        if let Some(base) = self.base.as_ref().filter(|_| self.measures_impact()) {
            let timeout_ms = base.timeout().as_millis();
            stats.impact = Some(ImpactStats::of_case(seed, &plan, &trial, timeout_ms));
        }

        let LoggedTrial { result, log, summary, .. } = trial;
        // A search must not vouch for a schedule that did not run to its end.
        if result.is_aborted()
            && let Some(failure) = summary.failure
        {
            stats.incomplete_cases.insert(seed.0, failure.message);
        }

        let insight = self.profile.insight;
        for signature in injected::likely_injected_violations(&plan, &result.violations, insight) {
            stats.needing_overrides.entry(signature.clone()).or_default().record_case(kinds, seed);
        }
        for signature in result.violations {
            let class = FailureClass::of_run(&plan, &signature, &result.report, &log);
            stats.failures.add(signature, class, kinds, seed);
        }
        Ok(stats)
    }

    /// Returns the tally of a single test case.
    pub(crate) fn case_stats(
        &self,
        seed: Seed,
        kinds: FaultKindSet,
        result: &TrialResult,
    ) -> CampaignStats {
        let mut stats = CampaignStats::default();
        stats.add(seed, kinds, result);
        stats.failed_expectations =
            result.violations.iter().any(|signature| self.is_promise_violation(signature)).into();

        for promise in self.base.iter().flat_map(BaseScenario::promise_list) {
            let count = stats.promises.entry(promise.text.clone()).or_default();
            if result.violations.iter().any(|signature| promise.is_violated_by(signature)) {
                count.failed += 1;
            } else if !kinds.is_empty() && promise.is_tested_by(result) {
                count.passed += 1;
            }
        }
        stats
    }

    /// Returns true if `signature` breaks a promise. Every campaign promises that no server crashes.
    #[must_use]
    pub(crate) fn is_promise_violation(&self, signature: &Signature) -> bool {
        signature.is_crash()
            || self.base.as_ref().is_some_and(|base| base.has_promise_against(signature))
    }

    /// Shrinks the failing test cases in `stats`, reusing the results cached in `cache`.
    ///
    /// `should_continue` is called before each expensive step. If it returns false, the findings so far are
    /// returned and a later call can resume.
    pub fn findings(
        &self,
        stats: &CampaignStats,
        cache: &mut ShrinkCache,
        should_continue: impl Fn() -> bool,
    ) -> Vec<Finding> {
        let shrink = |seed, target: &Signature| discard_if_cancelled(self.shrink(seed, target));
        dedup::all_findings(stats, cache, &shrink, &should_continue)
    }

    /// Returns the same findings as [`Campaign::findings`], but runs only the
    /// experiments that decide whether a finding is new.
    pub fn classified_findings(
        &self,
        stats: &CampaignStats,
        cache: &mut ShrinkCache,
        should_continue: impl Fn() -> bool,
    ) -> Vec<Finding> {
        let shrink =
            |seed, target: &Signature| discard_if_cancelled(self.shrink_and_classify(seed, target));
        dedup::all_findings(stats, cache, &shrink, &should_continue)
    }
}
