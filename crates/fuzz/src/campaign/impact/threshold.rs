//! Measures how long an ordinary single fault may last before it does harm.
//!
//! Each seed picks a shard, and a moment in the cycle of pings. For one seed, a longer fault is taken to be
//! no less harmful, so only the durations near the two bounds have to run.

use std::iter::successors;

use rayon::prelude::*;
use serde::{Deserialize, Serialize};

use crate::base::BaseScenario;
use crate::campaign::Campaign;
use crate::faults::kind::FaultKind;
use crate::trial::impact::{self, ImpactKind};
use crate::trial::{self, promise};
use sim_core::{RngPurpose, SLOTS, Seed, Span, Time};
use sim_engine::{Fault, NodeNo};
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, Step, TimedStep};

const SEEDS_MAX: u64 = 20;
const SEEDS_MIN: u64 = 5;
/// The number of test cases per seed. It keeps the thresholds below a fifth of the search's CPU time.
const CASES_PER_SEED: u64 = 15;
/// The number of seeds from which the kind of harm is taken.
const EFFECT_SEEDS: u64 = 3;

const SHORTEST: Span = Span::millis(100);
/// The longest fault lasts this many node timeouts, and outlasts the default `repl-timeout`.
const LONGEST_TIMEOUTS: u64 = 3;
const LONGEST_MIN: Span = Span::secs(70);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SingleFault {
    MasterCut,
    ShardCut,
    ReplicaCut,
    MasterKill,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Thresholds {
    pub(crate) seeds: u64,
    /// The longest duration that was tried.
    pub(crate) longest_ms: u64,
    pub(crate) faults: Vec<Threshold>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Threshold {
    pub(crate) fault: SingleFault,
    /// The longest duration that is harmless with every seed, if there is one.
    pub(crate) harmless_ms: Option<u64>,
    /// The shortest duration that does harm with every seed, if there is one.
    pub(crate) harmful_ms: Option<u64>,
    /// The effects of a fault that lasts a quarter longer than `harmful_ms`.
    pub(crate) causes_outage: bool,
    pub(crate) causes_resync_loop: bool,
    pub(crate) causes_failover: bool,
    pub(crate) stops_all_slots: bool,
    pub(crate) loses_writes: bool,
}

impl SingleFault {
    const ALL: [SingleFault; 4] = [
        SingleFault::MasterCut,
        SingleFault::ShardCut,
        SingleFault::ReplicaCut,
        SingleFault::MasterKill,
    ];

    pub(crate) fn label(self) -> &'static str {
        match self {
            SingleFault::MasterCut => "a master cut off",
            SingleFault::ShardCut => "a whole shard cut off",
            SingleFault::ReplicaCut => "a replica cut off",
            SingleFault::MasterKill => "a master killed",
        }
    }

    /// Returns the nodes to target in each shard. Replica and shard cuts skip shards without a replica.
    fn targets(self, base: &BaseScenario) -> Vec<&[NodeNo]> {
        let shards = base.topology.shards.iter().filter(|shard| !shard.slots.is_empty());
        let target = |nodes: &'_ [NodeNo]| match self {
            SingleFault::MasterCut | SingleFault::MasterKill => Some(0..1),
            SingleFault::ShardCut => (nodes.len() > 1).then_some(0..nodes.len()),
            SingleFault::ReplicaCut => (nodes.len() > 1).then_some(1..2),
        };
        let mut targets =
            Vec::from_iter(shards.filter_map(|shard| Some(&shard.nodes[target(&shard.nodes)?])));
        // A cut needs another side.
        targets.retain(|nodes| nodes.len() < base.topology.nodes().len());
        targets
    }
}

impl Thresholds {
    /// Returns the number of seeds per threshold, or `None` if the search is too small to measure any.
    pub(crate) fn seeds_for(cases: u64) -> Option<u64> {
        Some((cases / CASES_PER_SEED).min(SEEDS_MAX)).filter(|&seeds| seeds >= SEEDS_MIN)
    }
}

impl Campaign {
    /// Measures the single faults of the profile on the current rayon pool.
    pub(crate) fn thresholds(&self, seeds: u64) -> Option<Thresholds> {
        let base = self.base.as_ref()?;
        let timeout = base.shared_base.as_deref().unwrap_or(base).timeout;
        let durations = durations_up_to(timeout.times(LONGEST_TIMEOUTS).max(LONGEST_MIN));

        let measure = |&fault: &SingleFault| {
            let targets = fault.targets(base);
            let search =
                ThresholdSearch { campaign: self, base, fault, targets, durations: &durations };
            (self.injects(fault) && !search.targets.is_empty()).then(|| search.run(seeds))?
        };
        let faults: Vec<_> = SingleFault::ALL.par_iter().filter_map(measure).collect();
        Some(Thresholds { seeds, longest_ms: durations.last()?.as_millis(), faults })
    }

    fn injects(&self, fault: SingleFault) -> bool {
        let has = |kind| self.profile.weight(kind) > 0;
        let is_exhaustive = self.profile.exhaustive.is_some();
        match fault {
            SingleFault::MasterKill => !is_exhaustive && has(FaultKind::Kill),
            SingleFault::ShardCut => is_exhaustive || has(FaultKind::Partition),
            _ => is_exhaustive || has(FaultKind::Partition) || has(FaultKind::Isolate),
        }
    }
}

/// Returns round durations, each at most 5 % longer than the one before, until one reaches `longest`.
fn durations_up_to(longest: Span) -> Vec<Span> {
    let next = |&duration: &Span| {
        let power = 10_u64.pow(duration.0.ilog10());
        let step = match duration.0 / power {
            1 => power / 20,
            2..=4 => power / 10,
            _ => power / 5,
        };
        (duration < longest).then_some(Span(duration.0 + step))
    };
    successors(Some(SHORTEST), next).collect()
}

struct ThresholdSearch<'a> {
    campaign: &'a Campaign,
    base: &'a BaseScenario,
    fault: SingleFault,
    targets: Vec<&'a [NodeNo]>,
    durations: &'a [Span],
}

impl ThresholdSearch<'_> {
    /// Returns `None` if the scenario does not allow the fault on one of its targets.
    fn run(&self, seeds: u64) -> Option<Threshold> {
        let durations = self.durations;
        for seed in 0..seeds {
            self.plan(seed, *durations.last()?)?;
        }

        // The durations before `low` are harmless with all seeds so far, and those from `high` on are harmful.
        let last = durations.len() - 1;
        let mut low = last + 1 - count_while(last + 1, |step| self.is_harmful(0, last - step));
        let mut high = low;
        for seed in 1..seeds {
            let lowered = count_while(low, |step| self.is_harmful(seed, low - 1 - step));
            low -= lowered;
            if lowered == 0 {
                let left = durations.len() - high;
                high += count_while(left, |step| !self.is_harmful(seed, high + step));
            }
        }

        let harmful = durations.get(high);
        let mut threshold = Threshold {
            fault: self.fault,
            harmless_ms: durations[..low].last().map(|duration| duration.as_millis()),
            harmful_ms: harmful.map(|duration| duration.as_millis()),
            causes_outage: harmful.is_some(),
            causes_resync_loop: harmful.is_some(),
            causes_failover: harmful.is_some(),
            stops_all_slots: harmful.is_some(),
            loses_writes: harmful.is_some(),
        };
        // At the threshold itself, the heal races with the failover.
        let longer = harmful.map(|duration| Span(duration.0 + duration.0 / 4));
        for plan in (0..EFFECT_SEEDS).filter_map(|seed| self.plan(seed, longer?)) {
            let run = trial::run_case_with_service(&plan);
            let impacts = impact::measure(&plan, &run, run.setup_end.unwrap_or(Time::ZERO));
            let downtime = run.majority_downtime.filter(|it| Some(it.to) > run.setup_end);
            threshold.causes_outage &= impacts.contains_key(&ImpactKind::Outage);
            threshold.causes_resync_loop &= impacts.contains_key(&ImpactKind::ResyncLoop);
            threshold.causes_failover &= run.last_promotion_at > run.setup_end;
            threshold.stops_all_slots &= downtime.slots().len() == SLOTS;
            threshold.loses_writes &= impacts.contains_key(&ImpactKind::LostWrites);
        }
        Some(threshold)
    }

    fn is_harmful(&self, seed: u64, index: usize) -> bool {
        let plan = self.plan(seed, self.durations[index]);
        let mut plan = plan.expect("the same fault is valid with the longest duration");
        // Clients take most of the time, and no write is lost without an outage. Only WAIT has
        // outages of its own.
        if plan.workloads.iter().all(|workload| workload.settings.wait.is_none()) {
            plan.workloads.clear();
            plan.steps.retain(|planned| !planned.step.is_about_workload());
        }

        let run = trial::run_case_with_service(&plan);
        !impact::measure(&plan, &run, run.setup_end.unwrap_or(Time::ZERO)).is_empty()
    }

    fn plan(&self, seed: u64, duration: Span) -> Option<Plan> {
        let nodes = self.targets[seed as usize % self.targets.len()].to_vec();
        let step = if self.fault == SingleFault::MasterKill {
            Step::Process(ProcessAction::Kill, nodes)
        } else {
            Fault::Partition(vec![nodes]).into()
        };

        let mut rng = Seed(seed).small_stream(RngPurpose::TestCase, 0, 1);
        let phase = rng.span(Span::ZERO, self.base.timeout.half().max(Span::secs(1)));
        let start = Span::secs(2) + Span::millis(phase.as_millis());
        let fault = TimedStep { after: Some(start), ..step.with_duration(duration) };
        let case =
            self.base.test_case(&self.campaign.profile, Seed(seed), vec![fault], start + duration);
        Some(promise::without_checks(&case.plan().ok()?))
    }
}

/// Returns the number of leading indices below `len` for which `holds` is true, by exponential search.
fn count_while(len: usize, holds: impl Fn(usize) -> bool) -> usize {
    let mut known = 0;
    let mut stride = 1;
    while known + stride <= len && holds(known + stride - 1) {
        known += stride;
        stride *= 2;
    }
    let undecided = Vec::from_iter(known..len.min(known + stride - 1));
    known + undecided.partition_point(|&index| holds(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leading_indices_are_counted_for_any_length() {
        for len in 0..20 {
            for count in 0..=len {
                assert_eq!(count_while(len, |index| index < count), count);
            }
        }
    }

    #[test]
    fn the_durations_are_close_and_reach_the_limit() {
        let durations = durations_up_to(Span::secs(75));
        assert!(durations.array_windows().all(|[one, next]| next.0 * 100 <= one.0 * 105));
        assert_eq!(durations.last(), Some(&Span::secs(76)));
    }
}
