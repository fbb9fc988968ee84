//! The parts of a campaign that only a search of failure domains has.

use crate::base::dry_run::FinalCluster;
use crate::base::promises::{AVAILABILITY_PROMISE, PromiseCoverage, is_availability_promise};
use crate::base::{BaseScenario, InvalidBaseScenario};
use crate::campaign::comparison::weakness::Weakness;
use crate::campaign::script::unshrunk_case;
use crate::campaign::stats::{CampaignStats, SurvivalCaseResult};
use crate::campaign::{Campaign, setup_cache};
use crate::causes;
use crate::exhaustive::domains::name_in_same_faults;
use crate::exhaustive::survival::{SurvivalFault, SurvivalFaultKind, SurvivalSearch};
use crate::exhaustive::{InvalidSearch, PartitionShape, SearchBounds, SurvivalOptions};
use crate::generate::procedure::DRY_RUN_SEEDS;
use crate::shrink::ShrunkCase;
use crate::trial::replicas::UnsyncedReplica;
use crate::trial::signature::Signature;
use crate::trial::{self, ClientImpact, LoggedTrial, PhaseProgress, promise};
use sim_analysis::placement::Shortage;
use sim_analysis::trial::{Recovery, RunEnd};
use sim_core::{Seed, Time};
use sim_engine::Downtime;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;

impl Campaign {
    /// Turns the campaign into a search of failure domains, and adds the promise that it needs if the
    /// base scenario lacks it.
    ///
    /// # Errors
    /// Fails if there is no base scenario, or if it has none of the domains.
    pub fn with_survival_search(
        self,
        options: &SurvivalOptions,
    ) -> Result<Campaign, InvalidSearch> {
        self.with_survival_search_and_progress(options, &PhaseProgress::default())
    }

    /// Like [`Campaign::with_survival_search`], but counts the runs of a procedure as written.
    ///
    /// # Errors
    /// Fails if there is no base scenario, or if it has none of the domains.
    pub fn with_survival_search_and_progress(
        self,
        options: &SurvivalOptions,
        progress: &PhaseProgress,
    ) -> Result<Campaign, InvalidSearch> {
        let Campaign { profile, base: base_scenario } = self;
        let base = base_scenario.ok_or(InvalidBaseScenario::NotFormed)?;
        let is_procedure = base.is_procedure();
        let with_promise = |base: &BaseScenario| {
            if is_procedure {
                base.with_final_promise()
            } else {
                base.clone().with_availability_promise()
            }
        };
        let is_promised = base.promise_steps().any(is_availability_promise);
        let search = |mut base: BaseScenario| {
            let adds_promise =
                is_procedure && !is_promised && base.promise_steps().any(is_availability_promise);
            if is_procedure {
                base = base.with_dry_runs(&profile, adds_promise, DRY_RUN_SEEDS, progress);
            }
            let bounds = SearchBounds { adds_promise, ..options.bounds(&base) };
            Campaign { profile: profile.clone(), base: Some(base) }.with_exhaustive_search(bounds)
        };

        // A promise may hold before the first stop of a procedure, but not at its end.
        let needs_promise = base.needs_default_promise()
            || (is_procedure && base.with_procedure_roles().needs_default_promise());
        let base = if needs_promise { with_promise(&base)? } else { base };

        let campaign = search(base.clone())?;
        let counts_cuts = options.shapes.iter().any(|&shape| campaign.has_partial_cut(shape));
        if !counts_cuts || campaign.base.iter().any(BaseScenario::has_outage_promise) {
            return Ok(campaign);
        }
        search(with_promise(&base)?)
    }

    /// Returns true if a search of failure domains has a one-way or bridged cut of this shape.
    #[must_use]
    pub fn has_partial_cut(&self, shape: PartitionShape) -> bool {
        let mut cuts = self.profile.survival().into_iter().flat_map(SurvivalSearch::partial_cuts);
        cuts.any(|cut| cut.kind.partial_shape() == Some(shape))
    }

    /// Runs the test case of a loss. If the redis-cli that it waits for hangs, the promises are
    /// checked without that wait.
    pub(crate) fn run_single_fault(&self, seed: Seed, plan: &Plan) -> LoggedTrial {
        let trial = self.run_loss_case(seed, plan);
        let failed = promise::failed_step(plan, &trial.summary);
        if !failed.is_some_and(|failed| matches!(failed.step, Step::WaitForCli(_))) {
            return LoggedTrial { has_cli_hang: false, ..trial };
        }
        let Ok(plan) = trial::load(&self.without_cli_wait(seed)) else { return trial };
        let trial = self.run_loss_case(seed, &plan);
        LoggedTrial { has_cli_hang: !trial.result.is_aborted(), ..trial }
    }

    fn without_cli_wait(&self, seed: Seed) -> ScenarioFile {
        let mut case = self.case(seed);
        case.scope.skips_cli_wait = true;
        case.into_file()
    }

    fn run_loss_case(&self, seed: Seed, plan: &Plan) -> LoggedTrial {
        let mut plan = plan.clone();
        self.allow_early_end(&mut plan);

        let shares_setup = self.base.iter().any(BaseScenario::shares_setup);
        let forked = if shares_setup {
            setup_cache::run_from_cached_setup(self.case(seed).settings, &plan)
        } else {
            None
        };
        let mut trial = forked.unwrap_or_else(|| trial::run_case_with_audit(&plan));

        // A procedure has its own checks, which say nothing about the fault that follows it.
        if self.base.iter().any(|base| base.procedure.is_some()) {
            let fault = plan.steps.iter().rposition(|planned| planned.after.is_some());
            let is_standing =
                |planned: &&PlannedStep| matches!(planned.step, Step::ExpectAlways(_));
            let (before, after) = plan.steps.split_at(fault.unwrap_or(0));
            let checks = Vec::from_iter(before.iter().filter(is_standing).chain(after));
            trial
                .result
                .passed_expectations
                .retain(|text| checks.iter().any(|planned| planned.text == *text));
        }
        trial
    }

    /// Lets a test case end as soon as nothing can change the verdict on its single fault.
    pub(crate) fn allow_early_end(&self, plan: &mut Plan) {
        if !self.profile.prunes_search {
            return;
        }
        plan.ignores_non_members = self.searches_script();

        if self.base.iter().all(BaseScenario::counts_only_failures) {
            trial::early_stop::allow(plan);
        }
    }

    /// Returns the test case of a loss that breaks a promise. It is not shrunk: the loss of the whole
    /// domain is the answer, even if a part of it would do the same harm.
    pub(super) fn counterexample_of_loss(
        &self,
        seed: Seed,
        target: &Signature,
    ) -> Option<ShrunkCase> {
        let survival = self.profile.survival()?;
        let domain = survival.domain(survival.loss(seed));

        let mut files = vec![self.generate_case(seed), self.without_cli_wait(seed)];
        files.dedup();
        for file in files {
            let is_fault = |_, line: &str| line.starts_with("after ");
            let file = domain
                .and_then(|domain| name_in_same_faults(domain, &file, is_fault))
                .unwrap_or(file);
            let plan = trial::load(&file).ok()?;
            if let Some(replay) =
                promise::find_failing_run(&plan, target, &trial::full_run_options())
            {
                let case = unshrunk_case(&file, &replay.report?);
                let cause = if case.harm.is_down && self.layout_breaks_promise(target, seed) {
                    causes::classify_unavoidable(&plan, target)
                } else {
                    causes::classify(&plan, target)
                };
                return Some(ShrunkCase { cause, ..case });
            }
        }
        None
    }

    /// Adds the outcome of a test case to its tally, if this is a search of failure domains.
    pub(super) fn record_outcome(
        &self,
        seed: Seed,
        plan: &Plan,
        trial: &LoggedTrial,
        stats: &mut CampaignStats,
    ) {
        let Some(survival) = self.profile.survival() else { return };
        let downtime = &trial.majority_downtime;
        let mut outages = downtime.intervals();

        // Outages and losses that the setup steps cause must not be attributed to the fault.
        let start = trial.schedule_start.unwrap_or(Time::ZERO);
        let clients = ClientImpact::since(start, &trial.workloads, plan);
        let has_harm_before_fault = outages.iter().any(|&(_, to)| to <= start)
            || clients != ClientImpact::since(Time::ZERO, &trial.workloads, plan);
        outages.retain(|&(_, to)| to > start);

        let is_partial_cut = survival.loss(seed).kind.partial_shape().is_some();
        let heal = trial.last_fault_at;
        let is_down_at_heal = outages.iter().any(|&(from, to)| from < heal && heal <= to);
        let wait_harm = trial.wait_harm.as_ref();
        let lengths = outages.iter().map(|&(from, to)| to.since(from));
        let longest = lengths.chain(wait_harm.map(|harm| harm.length)).max();
        let slots_down = count_slots_down(&downtime.filter(|period| period.to > start));

        // The clients of a domain's loss are on the other side, even if the majority is not.
        let is_unserved = trial.result.report.harm().is_down;
        let wait_reason = wait_harm.and_then(|harm| harm.endless_reason.clone());

        let mut result = SurvivalCaseResult {
            promises: stats.promises.clone(),
            clients,
            is_down: is_unserved || wait_reason.is_some(),
            wait_reason: wait_reason.filter(|_| !is_unserved),
            is_undecided: is_unserved && trial.recovery.end == RunEnd::OutOfTime,
            slots_down: Some(slots_down.max(wait_harm.map_or(0, |harm| harm.slots))),
            is_down_at_heal: is_partial_cut && is_down_at_heal,
            has_cli_hang: trial.has_cli_hang,
            longest_downtime_ms: Some(longest.unwrap_or_default().as_millis()),
            has_harm_before_fault,
            was_down_before_fault: outages.iter().any(|&(from, _)| from < start),
            ..SurvivalCaseResult::default()
        };

        let fault = survival.loss(seed);
        if let Some(procedure) = self.base.as_ref().and_then(|base| base.procedure.as_ref()) {
            let promise = result.promises.get(AVAILABILITY_PROMISE);
            let stays_down =
                (is_unserved && result.is_stuck()) || promise.is_some_and(|count| count.failed > 0);
            if stays_down && survival.counts_outage(fault) {
                result.weaknesses.push(Weakness::StaysDown);
            }
            let uses_wait = plan.workloads.iter().any(|workload| workload.settings.wait.is_some());
            if uses_wait && result.is_stuck() && survival.counts_outage(fault) {
                result.weaknesses.push(Weakness::Unconfirmed);
            }
            let cluster = procedure.final_cluster();
            result.weaknesses.extend(lasting_weaknesses(fault, cluster, trial, plan));
        } else if fault.kind == SurvivalFaultKind::Restart && !trial.result.is_aborted() {
            let unsynced = trial.final_state.unsynced_replicas.first().cloned();
            result.unsynced_replica = looping_replicas(trial, plan).next().or(unsynced);
        }
        stats.case_results.insert(seed.0, result);
    }

    /// Returns true if the placement of the nodes accounts for `failure` in the test case of a loss.
    pub(crate) fn is_caused_by_layout(
        &self,
        stats: &CampaignStats,
        failure: &Signature,
        seed: Seed,
    ) -> bool {
        let is_stuck = stats.case_results.get(&seed.0).is_some_and(SurvivalCaseResult::is_stuck);
        is_stuck && self.layout_breaks_promise(failure, seed)
    }

    /// Returns true if the loss of a test case leaves too few nodes for the promise of `failure`.
    fn layout_breaks_promise(&self, failure: &Signature, seed: Seed) -> bool {
        let (Some(survival), Some(base)) = (self.profile.survival(), &self.base) else {
            return false;
        };
        let loss = survival.loss(seed);
        if !loss.kind.loses_domain() {
            return false;
        }

        let promises = base.promise_list();
        let Some(promise) = promises.iter().find(|promise| promise.is_violated_by(failure)) else {
            return false;
        };
        let counts_losses =
            promise.concerns_data && promise.coverage != PromiseCoverage::AfterRecovery;
        let shortage = survival.layout.shortage(&loss.nodes);
        shortage.is_some_and(|shortage| !counts_losses || shortage == Shortage::NoCopy)
    }
}

fn looping_replicas(trial: &LoggedTrial, plan: &Plan) -> impl Iterator<Item = UnsyncedReplica> {
    let Recovery { resync_loops, restart_loops, .. } = &trial.recovery;
    let dropped = resync_loops.iter().map(|overflow| UnsyncedReplica::of_loop(overflow, plan));
    let stopped = restart_loops
        .iter()
        .filter_map(|pod| UnsyncedReplica::of_restart_loop(pod, plan, &trial.final_state));
    dropped.chain(stopped)
}

/// Returns the weaknesses that remain at the end of a test case, apart from an outage. The fault has
/// hit `cluster`.
fn lasting_weaknesses(
    fault: &SurvivalFault,
    cluster: &FinalCluster,
    trial: &LoggedTrial,
    plan: &Plan,
) -> Vec<Weakness> {
    // The other cuts cause the same failovers as these faults, but differ from one search to another.
    let is_compared = fault.kind.partial_shape().is_none() && !fault.kind.isolates_clients();
    if !is_compared || trial.result.is_aborted() {
        return Vec::new();
    }

    let after = &trial.final_state;
    let restarted = if fault.kind.restarts_domain() { &fault.nodes[..] } else { &[] };
    let mut found = Vec::from_iter(looping_replicas(trial, plan).map(Weakness::Unsynced));
    found.extend(Weakness::of_states(&cluster.state, after, restarted));
    if fault.kind == SurvivalFaultKind::Kill {
        found.extend(Weakness::of_kill(&fault.nodes, cluster));
    }
    for &node in restarted {
        found.extend(Weakness::of_restart(node, cluster, after));
    }
    found
}

/// Counts the slots that are down at the end, or else those that are down at least half as long as any.
fn count_slots_down(downtime: &Downtime) -> u16 {
    if downtime.is_ongoing() {
        return downtime.filter(|period| period.is_ongoing).slots().len();
    }
    let groups = downtime.by_slots();
    let longest = groups.iter().map(|group| group.time).max().unwrap_or_default();
    let affected = groups.iter().filter(|group| group.time.times(2) > longest);
    affected.map(|group| group.slots.len()).sum()
}
