//! Runs a scenario with many seeds in parallel, and aggregates the results.

use rayon::prelude::*;

use crate::trial::{self, Outage, Run, ShardOutcome};
use sim_engine::network::NodeNo;
use sim_runner::sweep::nearest_rank;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::Span;

/// Give up after this many runs if the cluster has not recovered in any of them.
const ENOUGH_IF_STUCK: u32 = 20;

/// The thread pool and progress callback for executing runs.
pub struct TrialRunner<'a> {
    pub pool: &'a rayon::ThreadPool,
    /// Called after each run.
    pub done: &'a (dyn Fn() + Sync),
}

/// The results of running one scenario with many seeds.
#[derive(Debug, Clone)]
pub struct Trial {
    pub(crate) results: Vec<Run>,
}

/// A sorted sample with one value per run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SortedSample<T>(Vec<T>);

impl TrialRunner<'_> {
    /// Runs a plan with the seeds `0..runs`.
    #[must_use]
    pub fn run(&self, plan: &Plan, runs: u32) -> Trial {
        self.run_seeds(plan, 0..runs)
    }

    /// Like [`run`](Self::run), but stops early if the cluster does not recover in any of the
    /// initial runs.
    pub(crate) fn run_until_clear(&self, plan: &Plan, runs: u32) -> Trial {
        let mut trial = self.run_seeds(plan, 0..runs.min(ENOUGH_IF_STUCK));
        if trial.recovered() > 0 {
            trial.results.extend(self.run_seeds(plan, ENOUGH_IF_STUCK..runs).results);
        }
        trial
    }

    fn run_seeds(&self, plan: &Plan, seeds: std::ops::Range<u32>) -> Trial {
        let one = |seed: u32| {
            let result = trial::run(plan, Seed(seed.into())).0;
            (self.done)();
            result
        };
        let results = self.pool.install(|| seeds.into_par_iter().map(one).collect());
        Trial { results }
    }
}

impl<T: Ord + Copy> FromIterator<T> for SortedSample<T> {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> SortedSample<T> {
        let mut values: Vec<T> = values.into_iter().collect();
        values.sort_unstable();
        SortedSample(values)
    }
}

impl<T: Ord + Copy + Default> SortedSample<T> {
    /// Returns the given percentile without interpolation, or the default value if the sample is
    /// empty.
    #[must_use]
    pub fn percentile(&self, per_cent: usize) -> T {
        nearest_rank(&self.0, per_cent).unwrap_or_default()
    }

    #[must_use]
    pub fn median(&self) -> T {
        self.percentile(50)
    }

    /// Returns the maximum.
    #[must_use]
    pub fn worst(&self) -> T {
        self.percentile(100)
    }
}

impl Trial {
    /// Runs a plan with each of the seeds on the current thread.
    #[must_use]
    pub fn of(plan: &Plan, seeds: std::ops::Range<u64>) -> Trial {
        Trial { results: seeds.map(|seed| trial::run(plan, Seed(seed)).0).collect() }
    }

    /// Returns the result of each run, in the order of the seeds.
    #[must_use]
    pub fn results(&self) -> &[Run] {
        &self.results
    }

    /// Returns the number of keys that their slots' masters have at the end of each run.
    #[must_use]
    pub fn kept(&self) -> SortedSample<u32> {
        let kept = |run: &Run| run.shards.iter().map(|shard| shard.keys.kept).sum();
        self.results.iter().map(kept).collect()
    }

    /// Returns the number of keys of `shards` of which no copy is left at the end of each run.
    #[must_use]
    pub fn lost_keys(&self, shards: &[usize]) -> SortedSample<u32> {
        let lost = |run: &Run| shards.iter().map(|&shard| run.shards[shard].keys.lost()).sum();
        self.results.iter().map(lost).collect()
    }

    /// Returns the number of runs.
    #[must_use]
    pub fn runs(&self) -> usize {
        self.results.len()
    }

    /// Returns the number of runs that ended with all slots available.
    #[must_use]
    pub fn recovered(&self) -> usize {
        self.results.iter().filter(|run| run.has_recovered()).count()
    }

    /// Returns true if every run ended with all slots available.
    #[must_use]
    pub fn always_recovered(&self) -> bool {
        self.recovered() == self.runs()
    }

    /// Returns the number of acknowledged writes lost in each run.
    #[must_use]
    pub fn lost(&self) -> SortedSample<u64> {
        self.results.iter().map(|run| run.lost_writes).collect()
    }

    /// Returns how long `shards` took to recover after the mitigation. Runs in which they did not
    /// recover are omitted.
    #[must_use]
    pub fn mitigated_after(&self, shards: &[usize]) -> SortedSample<Span> {
        let each = self.results.iter().filter_map(|run| {
            let spans: Option<Vec<Span>> =
                shards.iter().map(|&shard| run.shards[shard].mitigated_after).collect();
            spans?.into_iter().max()
        });
        each.collect()
    }

    /// Returns true if all of `shards` were available at the end of every run.
    #[must_use]
    pub fn always_serves(&self, shards: &[usize]) -> bool {
        shards.iter().all(|&shard| self.outcomes(shard).all(|outcome| outcome.served))
    }

    /// Returns the longest outage among `shards` in each run. If a shard never recovers, its outage
    /// is counted until the end of the run.
    #[must_use]
    pub fn outage(&self, shards: &[usize]) -> SortedSample<Span> {
        self.longest(shards, Outage::length)
    }

    /// Returns the time from the fault to the start of the longest outage among `shards`.
    #[must_use]
    pub fn begins_after(&self, shards: &[usize]) -> SortedSample<Span> {
        self.longest(shards, |outage| outage.from)
    }

    /// Returns the time from the fault to the end of the last outage among `shards`.
    #[must_use]
    pub fn recovered_after(&self, shards: &[usize]) -> SortedSample<Span> {
        let each = self.results.iter().map(|run| {
            shards
                .iter()
                .map(|&shard| run.shards[shard].recovered_after())
                .max()
                .unwrap_or_default()
        });
        each.collect()
    }

    fn longest(&self, shards: &[usize], of: impl Fn(Outage) -> Span) -> SortedSample<Span> {
        let each = self.results.iter().map(|run| {
            let outages =
                shards.iter().flat_map(|&shard| run.shards[shard].outages.iter().copied());
            outages.max_by_key(|outage| outage.length()).map_or(Span::ZERO, &of)
        });
        each.collect()
    }

    /// Returns a shard's outcome in each run.
    pub(crate) fn outcomes(&self, shard: usize) -> impl Iterator<Item = &ShardOutcome> {
        self.results.iter().map(move |run| &run.shards[shard])
    }

    /// Returns the replica that was promoted for a shard. Returns `None` if there was no failover,
    /// or if different runs promoted different replicas.
    #[must_use]
    pub fn promoted(&self, shard: usize) -> Option<NodeNo> {
        let mut replicas = self.outcomes(shard).filter_map(|outcome| outcome.promoted);
        let first = replicas.next()?;
        replicas.all(|heir| heir == first).then_some(first)
    }

    /// Returns the number of runs with at least one failover.
    pub(crate) fn replaced(&self) -> usize {
        let is_replaced = |run: &&Run| run.shards.iter().any(|shard| shard.promoted.is_some());
        self.results.iter().filter(is_replaced).count()
    }

    /// Returns the error of the first run that could not be completed.
    #[must_use]
    pub fn failure(&self) -> Option<&Diagnostic> {
        self.results.iter().find_map(|run| run.failure.as_ref())
    }

    /// Returns true if every run started with all slots available.
    pub(crate) fn started_healthy(&self) -> bool {
        self.results.iter().all(|run| run.started_healthy)
    }

    /// Returns true if any run had an outage or lost data.
    pub(crate) fn was_noticed(&self) -> bool {
        let outage = |run: &Run| {
            run.shards.iter().any(|shard| !shard.outages.is_empty() || shard.keys.missing() > 0)
        };
        self.results.iter().any(|run| outage(run) || run.lost_writes > 0)
    }

    /// Returns the run to explain: the first that did not recover, else the first that lost keys,
    /// else the first.
    pub(crate) fn witness(&self) -> Option<&Run> {
        let loses_keys = |run: &&Run| run.shards.iter().any(|shard| shard.lost_keys() > 0);
        let stuck = self.results.iter().find(|run| !run.has_recovered());
        stuck.or_else(|| self.results.iter().find(loses_keys)).or(self.results.first())
    }

    /// Returns the nodes that are down at the end of the witness run.
    pub(crate) fn down(&self) -> &[NodeNo] {
        self.witness().map_or(&[], |run| &run.down)
    }

    /// Returns the share of each run's keys of `shards` that are gone, in per cent.
    #[must_use]
    pub fn lost_share(&self, shards: &[usize]) -> SortedSample<u64> {
        let share = |run: &Run| {
            let sum = |of: fn(&ShardOutcome) -> u32| -> u64 {
                shards.iter().map(|&shard| u64::from(of(&run.shards[shard]))).sum()
            };
            (100 * sum(ShardOutcome::lost_keys)).div_ceil(sum(|shard| shard.keys.written).max(1))
        };
        self.results.iter().map(share).collect()
    }

    /// Returns the shards that lose keys in at least one run.
    #[must_use]
    pub fn shards_losing_keys(&self) -> Vec<usize> {
        let shards = 0..self.results.first().map_or(0, |run| run.shards.len());
        shards.filter(|&shard| self.outcomes(shard).any(|it| it.lost_keys() > 0)).collect()
    }
}
