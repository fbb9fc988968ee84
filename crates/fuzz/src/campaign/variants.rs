//! Runs the same random schedules on variants of one cluster.

use std::sync::Arc;

use rayon::prelude::*;

use crate::base::BaseScenario;
use crate::base::topology::Topology;
use crate::campaign::Campaign;
use crate::campaign::impact::Thresholds;
use crate::campaign::script::{ScriptResult, script_failure};
use crate::campaign::stats::CampaignStats;
use crate::campaign::verdict::{CampaignStatus, CampaignVerdict, FailOn};
use crate::faults::kind::FaultKind;
use crate::trial::PhaseProgress;
use crate::trial::impact::ImpactKind;
use sim_core::Seed;
use sim_engine::NodeNo;
use sim_scenario::diagnostic::Rejected;

/// Differences of up to a tenth are ignored, because timing jitter alone causes them.
const TOLERANCE_DIVISOR: u64 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidVariants {
    #[error("they have fewer than two nodes in common")]
    TooFewCommonNodes,
    #[error("their nodes or versions differ, and the profile has only an operator's faults")]
    NoCommonFault,
}

/// One campaign per value of `--vary`. All of them run the same fault schedules.
#[derive(Debug)]
pub struct Variants {
    pub campaigns: Vec<Campaign>,
}

/// The results of one variant.
#[derive(Debug, Default)]
pub struct VariantResults {
    pub stats: CampaignStats,
    /// The harm of each test case, in the order of the seeds.
    pub(crate) cases: Vec<CaseImpact>,
    /// The result of the scenario's own script, if it has one.
    pub(crate) script: Option<ScriptResult>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CaseImpact {
    pub(crate) seed: u64,
    pub(crate) lost_writes: u64,
    /// The longest outage, as in [`ImpactKind::Outage`].
    pub(crate) outage: u64,
}

/// The numbers of test cases in which a figure is clearly lower or higher than in another variant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Shift {
    pub(crate) better: u64,
    pub(crate) worse: u64,
}

impl Variants {
    /// Makes all campaigns generate the same schedules, which target only the nodes that all of them have.
    ///
    /// # Errors
    /// Fails if no fault suits all of the variants.
    pub fn new(mut campaigns: Vec<Campaign>) -> Result<Variants, InvalidVariants> {
        let bases = Vec::from_iter(campaigns.iter().filter_map(|campaign| campaign.base.as_ref()));
        let shared = Arc::new(shared_base(&bases).ok_or(InvalidVariants::TooFewCommonNodes)?);

        // An operator's commands add nodes, or need a certain version.
        let first = &campaigns[0];
        let are_alike = bases.iter().all(|base| base.topology.roster == shared.topology.roster)
            && campaigns.iter().all(|campaign| campaign.version() == first.version());
        for Campaign { profile, base } in &mut campaigns {
            for kind in FaultKind::all().filter(|kind| !are_alike && kind.needs_operator()) {
                profile.set_weight(kind, 0);
            }
            if FaultKind::all().all(|kind| profile.weight(kind) == 0) {
                return Err(InvalidVariants::NoCommonFault);
            }
            if let Some(base) = base {
                base.shared_base = Some(Arc::clone(&shared));
            }
        }
        Ok(Variants { campaigns })
    }

    /// Runs `seeds` on each variant, on the current rayon pool.
    ///
    /// # Errors
    /// Fails if a generated test case is invalid, which indicates a bug in the generator.
    pub fn run(
        &self,
        seeds: &[Seed],
        progress: &PhaseProgress,
    ) -> Result<Vec<VariantResults>, Box<Rejected>> {
        progress.add_work(seeds.len() * self.campaigns.len());
        self.campaigns.par_iter().map(|campaign| run_variant(campaign, seeds, progress)).collect()
    }
}

fn run_variant(
    campaign: &Campaign,
    seeds: &[Seed],
    progress: &PhaseProgress,
) -> Result<VariantResults, Box<Rejected>> {
    let run_case = |&seed: &Seed| {
        let stats = campaign.run_one(seed)?;
        progress.advance();
        let size = |kind| stats.impact.as_ref()?.counts.get(&kind)?.sizes.keys().next().copied();
        let case = CaseImpact {
            seed: seed.0,
            lost_writes: size(ImpactKind::LostWrites).unwrap_or(0),
            outage: size(ImpactKind::Outage).unwrap_or(0),
        };
        Ok::<_, Box<Rejected>>(VariantResults { stats, cases: vec![case], script: None })
    };
    let empty = VariantResults::default;
    let mut results = seeds.par_iter().map(run_case).try_reduce(empty, |mut total, more| {
        total.stats.merge(&more.stats);
        total.cases.extend(more.cases);
        Ok(total)
    })?;

    results.script = campaign.script().map(|file| ScriptResult::of(script_failure(&file).as_ref()));
    let threshold_seeds = Thresholds::seeds_for(seeds.len() as u64);
    results.stats.impact.get_or_insert_default().thresholds =
        threshold_seeds.and_then(|seeds| campaign.thresholds(seeds));
    Ok(results)
}

impl VariantResults {
    /// Compares one figure of each test case with that of the same schedule in `first`.
    pub(crate) fn shift_from(
        &self,
        first: &VariantResults,
        figure: fn(&CaseImpact) -> u64,
    ) -> Shift {
        let is_clearly_less = |less: u64, more: u64| less < more - more / TOLERANCE_DIVISOR;
        let mut shift = Shift::default();
        for (own, other) in self.cases.iter().map(figure).zip(first.cases.iter().map(figure)) {
            shift.better += u64::from(is_clearly_less(own, other));
            shift.worse += u64::from(is_clearly_less(other, own));
        }
        shift
    }

    /// Returns the status that a separate search of `campaign` has with `--fail-on harm`.
    #[must_use]
    pub fn status(&self, campaign: &Campaign) -> CampaignStatus {
        let mut verdict = CampaignVerdict::of(campaign, &self.stats, self.script.clone());
        verdict.fail_on = FailOn::Harm;
        verdict.status(&self.stats, &[])
    }
}

/// Returns the cluster for which schedules are generated. It has the nodes, hosts and zones that are
/// common to all variants, and their longest node timeout and restart time.
fn shared_base(bases: &[&BaseScenario]) -> Option<BaseScenario> {
    let first = *bases.first()?;
    let members = Vec::from_iter(bases.iter().map(|base| base.topology.nodes()));
    let is_common = |node: &NodeNo| {
        let entry = first.topology.roster.get(node.index());
        members.iter().all(|members| members.contains(node))
            && bases.iter().all(|base| base.topology.roster.get(node.index()) == entry)
    };
    let common_groups = |groups: fn(&Topology) -> &Vec<Vec<NodeNo>>| {
        let of_base = |base: &BaseScenario| -> Vec<Vec<NodeNo>> {
            let groups = groups(&base.topology).iter();
            groups.map(|nodes| nodes.iter().copied().filter(is_common).collect()).collect()
        };
        let all = Vec::from_iter(bases.iter().map(|base| of_base(base)));
        let mut common = of_base(first);
        common.retain(|nodes| !nodes.is_empty() && all.iter().all(|groups| groups.contains(nodes)));
        common
    };

    let mut topology = Topology::clone(&first.topology);
    topology.hosts = common_groups(|topology| &topology.hosts);
    topology.zones = common_groups(|topology| &topology.zones);
    for shard in &mut topology.shards {
        shard.nodes.retain(is_common);
    }
    topology.shards.retain(|shard| !shard.nodes.is_empty());
    if topology.nodes().len() < 2 {
        return None;
    }

    Some(BaseScenario {
        topology: Arc::new(topology),
        timeout: bases.iter().map(|base| base.timeout).max()?,
        restart_time: bases.iter().map(|base| base.restart_time).max()?,
        ..first.clone()
    })
}
