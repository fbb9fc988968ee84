//! Looks for the smallest change with which an operator can keep a broken promise.
//!
//! Each [candidate](Remedy::candidates) first runs the known failures, which usually rejects it after one run.
//! The others must pass all shrunk `counterexamples` with fresh seeds, and then a new search, which
//! also measures their `cost`. All limits count test cases, so the result does not depend on the
//! number of threads.

mod cost;
mod counterexamples;
mod measured;

pub(crate) use cost::{RemedyCost, ServiceTotals};
pub(crate) use counterexamples::CounterexampleTest;
pub use counterexamples::PartialRemedy;

use std::collections::BTreeMap;
use std::sync::Arc;

use rayon::prelude::*;

use crate::base::script::LineRole;
use crate::base::{BaseScenario, TIMEOUT_MAX};
use crate::campaign::stats::CampaignStats;
use crate::campaign::{Campaign, Finding};
use crate::exhaustive::ScheduleSpace;
use crate::generate::TestCase;
use crate::remedy::counterexamples::Counterexample;
use crate::trial;
use crate::trial::PhaseProgress;
use crate::trial::active_case::with_active_case;
use crate::trial::experiment::PairedFailures;
use sim_analysis::domains::{DomainKind, FailureDomain};
use sim_analysis::remedy::{Change, Remedy};
use sim_analysis::trace::Trace;
use sim_core::{Seed, Span};
use sim_runner::cancellation::CancellationToken;
use sim_runner::{Options, Silence};
use sim_scenario::ScenarioFile;
use sim_scenario::plan::Plan;

/// The most failing test cases of the campaign with which a candidate is screened.
const SCREENED_CASES: usize = 32;
/// Without faults, a workload must keep this much of its ratio of confirmed writes. Requiring a single
/// write would not do, because a WAIT with too short a timeout occasionally succeeds.
const CONFIRMED_RATIO_MIN: f64 = 0.9;
/// How long the workloads run to measure that ratio.
const FAULT_FREE_RUN_TIME: Span = Span::secs(10);
/// A new search is as large as the campaign, within these limits.
const CASES_MIN: u64 = 200;
const CASES_MAX: u64 = 1_000;
/// No further search starts once the failed ones add up to this many complete searches.
const SEARCHES_MAX: u64 = 4;
/// The most test cases that also run on the unchanged cluster.
const COST_SAMPLE_CASES: u64 = 100;
/// A prime above the size of any exhaustive search. Its multiples visit every test case once, and
/// spread a partial search over all schedules.
const STRIDE: u64 = 2_654_435_761;

/// The result of looking for a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemedyReport {
    /// The candidates that were ruled out, smallest first.
    pub(crate) rejected: Vec<(Remedy, RemedyRejection)>,
    pub verdict: RemedyVerdict,
    /// If no candidate survives, the smallest one that ends the first counterexample.
    pub(crate) partial: Option<PartialRemedy>,
}

impl RemedyReport {
    fn has_failed_first_counterexample(&self, remedy: &Remedy) -> bool {
        self.rejected.iter().any(|(rejected, reason)| {
            rejected == remedy && *reason == RemedyRejection::FailsFirstCounterexample
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemedyVerdict {
    Found(Box<RemedyEvidence>),
    NoneFound,
    /// The work was cancelled. The value is the candidate whose new search had not failed so far.
    Cancelled(Option<Box<RemedyEvidence>>),
    /// Too many new searches have failed. The value is the number of candidates that are left.
    SearchLimitReached(usize),
    NotTried(RemedySkipReason),
}

/// The reason why no remedy was tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemedySkipReason {
    RealServer,
    MissingShards,
    OutdatedResults,
    NoCounterexample,
    /// The unchanged cluster passes with fresh seeds too, so any change would seem to help.
    NoRecurrence,
}

impl From<RemedyVerdict> for RemedyReport {
    fn from(verdict: RemedyVerdict) -> RemedyReport {
        RemedyReport { rejected: Vec::new(), verdict, partial: None }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemedyRejection {
    FailsFirstCounterexample,
    FailsOtherSchedule,
    /// A workload's writes go unconfirmed even without faults.
    BlocksWrites,
    /// The changed scenario is invalid or too large to search, or its test cases do not complete.
    Untestable,
}

/// A new search in which no promise was broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemedyEvidence {
    pub(crate) remedy: Remedy,
    pub(crate) counterexamples: Vec<CounterexampleTest>,
    /// The schedules of an exhaustive search, or `None` for random test cases.
    pub(crate) space: Option<Arc<ScheduleSpace>>,
    pub(crate) first_seed: u64,
    pub(crate) planned_cases: u64,
    /// The number of test cases that ran to their end.
    pub(crate) passed_cases: u64,
    pub(crate) cost: RemedyCost,
}

impl RemedyEvidence {
    /// Returns false if the unchanged cluster fails so rarely that a useless change could pass too.
    #[must_use]
    pub(crate) fn is_significant(&self) -> bool {
        let RemedyCost { cases, unchanged, changed } = self.cost;
        let in_search = PairedFailures {
            seeds: cases as u32,
            unchanged: unchanged.failed_cases as u32,
            changed: changed.failed_cases as u32,
        };
        in_search.is_improvement()
            || self.counterexamples.iter().any(|test| test.failures.is_improvement())
    }
}

impl Campaign {
    /// Looks for a configuration change with which all of the user's `expect` steps pass. `findings`
    /// are the shrunk counterexamples, and the seeds from `first_unused_seed` on are not part of
    /// `stats`. `token` is checked before each test case.
    pub fn search_remedy(
        &self,
        stats: &CampaignStats,
        findings: &[Finding],
        first_unused_seed: Seed,
        token: &CancellationToken,
        progress: &PhaseProgress,
    ) -> RemedyReport {
        let Some(mut search) = RemedySearch::new(self, findings, token) else {
            return RemedyVerdict::NotTried(RemedySkipReason::NoCounterexample).into();
        };
        if findings.iter().any(|it| self.is_caused_by_layout(stats, &it.signature, it.seed)) {
            search.candidates = self.layout_remedies();
        }
        if !search.counterexamples.iter().any(Counterexample::recurs) {
            let verdict = if token.is_cancelled() {
                RemedyVerdict::Cancelled(None)
            } else {
                RemedyVerdict::NotTried(RemedySkipReason::NoRecurrence)
            };
            return verdict.into();
        }
        search.failures = failing_seeds(stats, search.base)
            .into_iter()
            .map(|seed| self.generate_case(seed))
            .collect();
        search.first_unused_seed = first_unused_seed;
        search.cases_per_search = stats.case_count.clamp(CASES_MIN, CASES_MAX);

        let mut report = search.run(progress);
        if matches!(report.verdict, RemedyVerdict::NoneFound | RemedyVerdict::SearchLimitReached(_))
        {
            search.candidates.retain(|remedy| !report.has_failed_first_counterexample(remedy));
            report.partial = search.partial_remedy(progress);
        }
        report
    }

    /// Returns the smallest change that ends one counterexample, without searching for others.
    pub(crate) fn first_remedy(
        &self,
        finding: &Finding,
        token: &CancellationToken,
        progress: &PhaseProgress,
    ) -> Option<PartialRemedy> {
        RemedySearch::new(self, std::slice::from_ref(finding), token)?.partial_remedy(progress)
    }

    /// Returns the candidates that make one change, least disruptive first.
    fn single_remedies(&self) -> Vec<Remedy> {
        let (Some(base), Some(plan)) = (&self.base, self.fault_free_plan()) else {
            return Vec::new();
        };
        // The default workload can wait for replicas too.
        let mut with_clients = base.clone();
        with_clients.file.workload = self.case(Seed(0)).settings.workload;
        let mut remedies = candidates(&with_clients, &plan);
        remedies.retain(|remedy| remedy.0.len() == 1);
        remedies
    }

    /// Returns false if `remedy` avoids losses merely by leaving writes unconfirmed, even without faults.
    fn keeps_writes(&self, remedy: &Remedy) -> bool {
        let Some(file) = self.fault_free_case().map(TestCase::into_file) else { return false };
        let ratios =
            |file| trial::load(file).map(|plan| confirmed_ratios(&plan)).unwrap_or_default();
        keeps_ratios(&ratios(&file), &ratios(&remedy.applied_to(&file)))
    }

    /// Returns the changes that may let the cluster survive the loss of every domain of its search.
    pub(crate) fn layout_remedies(&self) -> Vec<Remedy> {
        let (Some(survival), Some(base), Some(plan)) =
            (self.profile.survival(), &self.base, self.fault_free_plan())
        else {
            return Vec::new();
        };
        // The steps of a script may depend on the roles and the addresses.
        if base.has_line_with_role(LineRole::Setup) || base.procedure.is_some() {
            return Vec::new();
        }

        let mut remedies = candidates(base, &plan);
        remedies.retain(|remedy| remedy.0 == [Change::AllowFailover]);
        let members = base.topology().nodes();
        let all = DomainKind::ALL.map(|unit| FailureDomain::all(&members, unit, &plan)).concat();
        let moves = survival.layout.moves_to_survive(&survival.domains, &all);
        remedies.extend(moves.map(|moves| Remedy::of_moves(&moves, &plan, &all)));
        remedies
    }

    fn fault_free_case(&self) -> Option<TestCase> {
        Some(self.base.as_ref()?.test_case(&self.profile, Seed(1), Vec::new(), FAULT_FREE_RUN_TIME))
    }

    fn fault_free_plan(&self) -> Option<Plan> {
        self.fault_free_case()?.plan().ok()
    }

    /// Returns the same search for the changed cluster. Exhaustive faults scale with its node timeout,
    /// so a longer timeout cannot pass merely by outlasting them.
    fn with_remedy(&self, remedy: &Remedy) -> Option<Campaign> {
        let base = BaseScenario::of(remedy.applied_to(self.base.as_ref()?.file())).ok()?;
        let changed = Campaign { profile: self.profile.clone(), base: Some(base) };
        match &self.profile.exhaustive {
            Some(space) => changed.with_exhaustive_search(space.bounds().clone()).ok(),
            None => Some(changed),
        }
    }
}

/// Returns the changes of settings for `base`, of which `plan` is a test case.
fn candidates(base: &BaseScenario, plan: &Plan) -> Vec<Remedy> {
    let shards = base.topology().shards.iter().filter(|shard| !shard.slots.is_empty());
    let replicas = shards.map(|shard| shard.nodes.len() as u32 - 1).min().unwrap_or(0);
    let is_too_long =
        |change: &Change| matches!(*change, Change::NodeTimeout(timeout) if timeout > TIMEOUT_MAX);

    let mut remedies = Remedy::candidates(base.file(), plan, replicas);
    remedies.retain(|remedy| !remedy.0.iter().any(is_too_long));
    remedies
}

/// Returns false if the fuzzer generates other faults for the changed cluster.
fn preserves_schedules(remedy: &Remedy) -> bool {
    use Change::{NodeTimeout, Placement, ReplicasPerMaster};

    !remedy
        .0
        .iter()
        .any(|change| matches!(change, NodeTimeout(_) | Placement(_) | ReplicasPerMaster(_)))
}

/// Returns seeds that break a promise: the most harmful, then one for each set of triggers, and then one
/// for each combination of faults.
fn failing_seeds(stats: &CampaignStats, base: &BaseScenario) -> Vec<Seed> {
    let broken =
        stats.violations.iter().filter(|(signature, _)| base.has_promise_against(signature));
    let groups =
        stats.failures.0.iter().filter(|((signature, _), _)| base.has_promise_against(signature));
    let worst = broken.clone().filter_map(|(_, cases)| Some(cases.worst?.seed));
    let by_cause = groups.filter_map(|(_, cases)| cases.first_seed);
    let by_faults = broken.flat_map(|(_, cases)| cases.seeds_by_fault_kinds.values().copied());

    let mut seeds = Vec::new();
    for seed in worst.chain(by_cause).chain(by_faults).map(Seed) {
        if seeds.len() < SCREENED_CASES && !seeds.contains(&seed) {
            seeds.push(seed);
        }
    }
    seeds
}

/// Returns the ratio of confirmed to attempted writes for each workload.
fn confirmed_ratios(plan: &Plan) -> BTreeMap<String, f64> {
    let options = Options { without_logs: true, ..Options::default() };
    let Trace { workloads, summary, .. } = Trace::of(plan, &options, &mut Silence);
    trial::count_events(&summary);
    workloads
        .into_iter()
        .map(|workload| {
            (workload.name, workload.acknowledged as f64 / workload.writes.max(1) as f64)
        })
        .collect()
}

fn keeps_ratios(before: &BTreeMap<String, f64>, after: &BTreeMap<String, f64>) -> bool {
    before.iter().all(|(workload, before)| {
        after.get(workload).is_some_and(|&after| after >= before * CONFIRMED_RATIO_MIN)
    })
}

struct RemedySearch<'a> {
    campaign: &'a Campaign,
    base: &'a BaseScenario,
    candidates: Vec<Remedy>,
    counterexamples: Vec<Counterexample<'a>>,
    /// Failing test cases that were not shrunk.
    failures: Vec<ScenarioFile>,
    /// The [`confirmed_ratios`] of the unchanged cluster without faults.
    baseline_confirmed_ratios: BTreeMap<String, f64>,
    first_unused_seed: Seed,
    /// The most test cases in one new search.
    cases_per_search: u64,
    /// The number of test cases in all new searches so far.
    cases_run: u64,
    token: &'a CancellationToken,
}

/// The result of one test case of a new search.
enum RemedyCaseResult {
    Passed,
    /// The test case passed, and also ran without the remedy.
    Compared {
        unchanged: ServiceTotals,
        changed: ServiceTotals,
    },
    Failed,
    Incomplete,
}

impl<'a> RemedySearch<'a> {
    fn new(
        campaign: &'a Campaign,
        findings: &'a [Finding],
        token: &'a CancellationToken,
    ) -> Option<RemedySearch<'a>> {
        let base = campaign.base.as_ref()?;
        let faultless = campaign.fault_free_plan()?;
        let counterexamples: Vec<_> =
            findings.iter().filter_map(|finding| Counterexample::of(finding, campaign)).collect();
        if counterexamples.is_empty() {
            return None;
        }
        let mut candidates = candidates(base, &faultless);
        let promises = base.promise_list();
        let is_about_data = |finding: &Finding| {
            promises.iter().any(|it| it.concerns_data && it.is_violated_by(&finding.signature))
        };
        let breaks_data_promise = findings.iter().any(is_about_data);
        if findings.iter().all(is_about_data) {
            let only_helps_service = |change: &Change| {
                matches!(change, Change::RefreshOnClusterdown | Change::NoValidityLimit)
            };
            candidates.retain(|remedy| !remedy.0.iter().any(only_helps_service));
        }
        // The reply to a command such as DBSIZE can depend on the data too.
        if !breaks_data_promise && !base.script.iter().any(|script| script.checks_replies()) {
            candidates.retain(Remedy::can_shorten_outages);
        }

        Some(RemedySearch {
            campaign,
            base,
            candidates,
            counterexamples,
            failures: Vec::new(),
            baseline_confirmed_ratios: confirmed_ratios(&faultless),
            first_unused_seed: Seed(0),
            cases_per_search: CASES_MIN,
            cases_run: 0,
            token,
        })
    }

    fn run(&mut self, progress: &PhaseProgress) -> RemedyReport {
        progress.add_work(self.candidates.len());
        let mut report = RemedyReport::from(RemedyVerdict::NoneFound);
        for remedy in self.candidates.clone() {
            if self.cases_run >= SEARCHES_MAX * self.cases_per_search {
                let verdict = RemedyVerdict::SearchLimitReached(
                    self.candidates.len() - report.rejected.len(),
                );
                return RemedyReport { verdict, ..report };
            }
            match self.test(&remedy) {
                Ok(verdict) => return RemedyReport { verdict, ..report },
                // A cancelled run is no reason for a rejection.
                Err(_) if self.token.is_cancelled() => {
                    return RemedyReport { verdict: RemedyVerdict::Cancelled(None), ..report };
                }
                Err(rejection) => report.rejected.push((remedy, rejection)),
            }
            progress.advance();
        }
        report
    }

    /// Finds the smallest candidate that ends the first counterexample, and tests it on all of them.
    fn partial_remedy(&self, progress: &PhaseProgress) -> Option<PartialRemedy> {
        progress.add_work(self.candidates.len());
        for remedy in &self.candidates {
            let Some(first) = self.confirm_on_first(remedy) else {
                progress.advance();
                continue;
            };
            let others = self.counterexamples[1..].iter().filter_map(|other| other.test(remedy));
            let counterexamples = std::iter::once(first).chain(others).collect();
            let partial = PartialRemedy { remedy: remedy.clone(), counterexamples };
            return (!self.token.is_cancelled()).then_some(partial);
        }
        None
    }

    /// Returns the evidence that `remedy` ends the first counterexample, if it does.
    fn confirm_on_first(&self, remedy: &Remedy) -> Option<CounterexampleTest> {
        let first = &self.counterexamples[0];
        if first.fails_with(remedy)? || self.changed_campaign(remedy).is_err() {
            return None;
        }
        first.confirm(remedy).filter(|test| test.failures.is_improvement())
    }

    /// Tests one candidate, starting with the cheapest checks.
    fn test(&mut self, remedy: &Remedy) -> Result<RemedyVerdict, RemedyRejection> {
        let rejection = |index| {
            if index == 0 {
                RemedyRejection::FailsFirstCounterexample
            } else {
                RemedyRejection::FailsOtherSchedule
            }
        };
        for (index, counterexample) in self.counterexamples.iter().enumerate() {
            if counterexample.fails_with(remedy).ok_or(RemedyRejection::Untestable)? {
                return Err(rejection(index));
            }
        }
        // Unlike a counterexample, these name the nodes of a domain one by one.
        for file in self.failures.iter().filter(|_| !remedy.changes_placement()) {
            if self.measure(&remedy.applied_to(file)).is_some_and(|run| run.failed_cases > 0) {
                return Err(RemedyRejection::FailsOtherSchedule);
            }
        }
        let changed = self.changed_campaign(remedy)?;

        let mut tests = Vec::new();
        for (index, counterexample) in self.counterexamples.iter().enumerate() {
            tests.push(counterexample.confirm(remedy).ok_or(rejection(index))?);
        }
        if self.token.is_cancelled() {
            return Ok(RemedyVerdict::Cancelled(None));
        }

        let schedules = if preserves_schedules(remedy) { self.campaign } else { &changed };
        self.search(remedy, schedules, tests)
    }

    /// Returns the campaign for the changed cluster, if that cluster still serves its clients.
    fn changed_campaign(&self, remedy: &Remedy) -> Result<Campaign, RemedyRejection> {
        // A remedy must not avoid losses merely by leaving writes unconfirmed.
        let changed = self.campaign.with_remedy(remedy).ok_or(RemedyRejection::Untestable)?;
        let faultless = changed.fault_free_plan().ok_or(RemedyRejection::Untestable)?;
        if !keeps_ratios(&self.baseline_confirmed_ratios, &confirmed_ratios(&faultless)) {
            return Err(RemedyRejection::BlocksWrites);
        }
        Ok(changed)
    }

    /// Runs the test cases of `schedules` with the remedy, until one of them fails.
    fn search(
        &mut self,
        remedy: &Remedy,
        schedules: &Campaign,
        counterexamples: Vec<CounterexampleTest>,
    ) -> Result<RemedyVerdict, RemedyRejection> {
        // The placement decides the same with every seed, so each schedule runs once.
        let mut planned_cases = self.search_size(schedules);
        if let Some(space) =
            schedules.profile.exhaustive.as_ref().filter(|_| remedy.changes_placement())
        {
            planned_cases = planned_cases.min(space.schedule_count());
        }

        let mut evidence = Box::new(RemedyEvidence {
            remedy: remedy.clone(),
            counterexamples,
            space: schedules.profile.exhaustive.clone(),
            first_seed: self.seed(schedules, 0).0,
            planned_cases,
            passed_cases: 0,
            cost: RemedyCost::default(),
        });

        let mut done = 0;
        while done < evidence.planned_cases {
            // Batches start small, because most candidates fail early.
            let batch_size = (done / 2).max(4);
            let batch = done..(done + batch_size).min(evidence.planned_cases);
            done = batch.end;
            let results: Vec<_> = batch
                .into_par_iter()
                .map(|index| {
                    let seed = self.seed(schedules, index);
                    (
                        index,
                        with_active_case(Some(seed), || self.run_case(remedy, schedules, index)),
                    )
                })
                .collect();
            self.cases_run += results.len() as u64;

            for (index, result) in results {
                match result {
                    RemedyCaseResult::Passed => evidence.passed_cases += 1,
                    RemedyCaseResult::Compared { unchanged, changed } => {
                        evidence.passed_cases += 1;
                        evidence.cost.add(unchanged, changed);
                    }
                    RemedyCaseResult::Failed => {
                        // The next candidates are likely to fail in the same way, so they get this
                        // test case first.
                        if preserves_schedules(remedy) {
                            let file = schedules.generate_case(self.seed(schedules, index));
                            self.failures.insert(0, file);
                        }
                        return Err(RemedyRejection::FailsOtherSchedule);
                    }
                    RemedyCaseResult::Incomplete => {}
                }
            }
            if self.token.is_cancelled() {
                return Ok(RemedyVerdict::Cancelled(Some(evidence)));
            }
        }

        if evidence.passed_cases == 0 {
            return Err(RemedyRejection::Untestable);
        }
        Ok(RemedyVerdict::Found(evidence))
    }

    /// Runs one test case with the remedy. The first few also run without it, to measure its cost.
    fn run_case(&self, remedy: &Remedy, schedules: &Campaign, index: u64) -> RemedyCaseResult {
        if self.token.is_cancelled() {
            return RemedyCaseResult::Incomplete;
        }
        // A move must not be made twice.
        let mut file = schedules.generate_case(self.seed(schedules, index));
        if !remedy.changes_placement() {
            file = remedy.applied_to(&file);
        }
        let Some(run) = self.measure(&file) else { return RemedyCaseResult::Incomplete };
        if run.failed_cases > 0 {
            return RemedyCaseResult::Failed;
        }
        if remedy.changes_placement()
            || index >= COST_SAMPLE_CASES.min(self.search_size(self.campaign))
        {
            return RemedyCaseResult::Passed;
        }

        // The cost is always measured on the schedules of the unchanged cluster.
        let original = self.campaign.generate_case(self.seed(self.campaign, index));
        let changed = if preserves_schedules(remedy) {
            Some(run)
        } else {
            self.measure(&remedy.applied_to(&original))
        };
        if changed.is_some_and(|run| run.failed_cases > 0) {
            return RemedyCaseResult::Failed;
        }

        match (self.measure(&original), changed) {
            (Some(unchanged), Some(changed)) => RemedyCaseResult::Compared { unchanged, changed },
            _ => RemedyCaseResult::Passed,
        }
    }

    fn measure(&self, file: &ScenarioFile) -> Option<ServiceTotals> {
        ServiceTotals::of(&trial::load(file).ok()?, self.base)
    }

    fn search_size(&self, campaign: &Campaign) -> u64 {
        let space = campaign.profile.exhaustive.as_ref();
        space.map_or(self.cases_per_search, |space| {
            space.case_count().min(self.cases_per_search.max(CASES_MAX))
        })
    }

    /// Returns the seed of a test case in a new search.
    fn seed(&self, campaign: &Campaign, index: u64) -> Seed {
        let Some(space) = &campaign.profile.exhaustive else {
            return Seed(self.first_unused_seed.0.wrapping_add(index));
        };
        // Numbers past the last test case repeat the schedules with further seeds.
        Seed(
            self.first_unused_seed.0.next_multiple_of(space.case_count())
                + index * STRIDE % space.case_count(),
        )
    }
}
