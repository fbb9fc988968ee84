//! The parts of a campaign that only a search of failure domains has.

use crate::base::promises::PromiseCheck;
use crate::base::{BaseScenario, InvalidBaseScenario};
use crate::campaign::Campaign;
use crate::campaign::tally::{CaseOutcome, Tally};
use crate::exhaustive::domains::Shortage;
use crate::exhaustive::survival::Survival;
use crate::exhaustive::{InvalidSearch, PartitionShape, SurvivalOptions};
use crate::generate::SHARD_INTERVAL;
use crate::trial::signature::Signature;
use crate::trial::{self, LoggedTrial};
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;

impl Campaign {
    /// Turns the campaign into a search of failure domains, and adds the promise that it needs if the
    /// base scenario lacks it.
    ///
    /// # Errors
    /// Fails if there is no base scenario, or if it has none of the domains.
    pub fn surviving(self, options: &SurvivalOptions) -> Result<Campaign, InvalidSearch> {
        let base = self.ground.ok_or(InvalidBaseScenario::NotFormed)?.with_default_promise()?;
        let bounds = options.bounds(&base);
        let search = |base| {
            Campaign { profile: self.profile.clone(), ground: Some(base) }
                .exhaustive(bounds.clone())
        };

        let campaign = search(base.clone())?;
        if !options.shapes.iter().any(|&shape| campaign.has_partial_cut(shape)) {
            return Ok(campaign);
        }
        search(base.with_outage_promise()?)
    }

    /// Returns true if a search of failure domains has a one-way or bridged cut of this shape.
    #[must_use]
    pub fn has_partial_cut(&self, shape: PartitionShape) -> bool {
        let mut cuts = self.profile.survival().into_iter().flat_map(Survival::partial_cuts);
        cuts.any(|cut| cut.kind.partial_shape() == Some(shape))
    }

    /// Runs a test case, and stops its clients as soon as they cannot change its verdict.
    pub(super) fn run_single_fault(&self, plan: &Plan) -> LoggedTrial {
        let counts_only_failures = self.ground.iter().all(BaseScenario::counts_only_failures);
        let mut plan = plan.clone();
        for workload in &mut plan.workloads {
            // Other clients may not have noticed yet that a shard refuses writes.
            let writes_each_shard =
                workload.settings.shard_interval.is_some_and(|interval| interval <= SHARD_INTERVAL);
            workload.may_stop_early = counts_only_failures && writes_each_shard;
        }
        trial::judge_and_audit(&plan)
    }

    /// Adds the outcome of a test case to its tally, if this is a search of failure domains.
    pub(super) fn record_outcome(&self, seed: Seed, trial: &LoggedTrial, tally: &mut Tally) {
        let Some(survival) = self.profile.survival() else { return };
        let report = &trial.result.report;
        let downtime = report.service().clients.downtime();
        let on_all_nodes = downtime.filter(|period| period.service.served_by.is_none()).intervals();

        let is_partial_cut = survival.loss(seed).kind.partial_shape().is_some();
        let heal = trial.last_fault_at;
        let is_down_at_heal = on_all_nodes.iter().any(|&(from, to)| from < heal && heal <= to);
        let longest = on_all_nodes.iter().map(|&(from, to)| to.since(from)).max();
        let outcome = CaseOutcome {
            promises: tally.promises.clone(),
            clients: trial.clients,
            is_down: report.harm().is_down,
            awaits_heal: is_partial_cut && is_down_at_heal,
            longest_downtime_ms: Some(longest.unwrap_or_default().as_millis()),
        };
        tally.cases.insert(seed.0, outcome);
    }

    /// Returns what the cluster lacks after the loss in a test case, if that explains `failure`.
    pub(crate) fn shortage(
        &self,
        tally: &Tally,
        failure: &Signature,
        seed: Seed,
    ) -> Option<&Shortage> {
        let stays_down = tally.cases.get(&seed.0)?.is_down;
        let survival = self.profile.survival()?;
        let loss = survival.loss(seed);
        if !stays_down || !loss.kind.loses_domain() {
            return None;
        }

        let shortage = survival.domain(loss)?.shortage.as_ref()?;
        let promises = self.ground.as_ref()?.promise_list();
        let promise = promises.iter().find(|promise| promise.is_broken_by(failure))?;
        let counts_losses = promise.concerns_data && promise.check != PromiseCheck::AfterRecovery;
        let explains = !counts_losses || matches!(shortage, Shortage::NoCopy(_));
        explains.then_some(shortage)
    }
}
