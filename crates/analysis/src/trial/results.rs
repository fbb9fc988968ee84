//! Runs a scenario with many seeds in parallel, and aggregates the results.

use rayon::prelude::*;

use crate::sweep::nearest_rank;
use crate::trial::{self, Client, Outcome, RunEnd, ShardOutage, ShardOutcome};
use sim_core::{Seed, Span};
use sim_engine::NodeNo;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// Give up after this many runs if the cluster has not recovered in any of them.
const STUCK_RUNS_MAX: u32 = 20;

/// The thread pool and progress callback for executing runs.
pub struct TrialRunner<'a> {
    pub pool: &'a rayon::ThreadPool,
    /// Called after each run.
    pub on_run_done: &'a (dyn Fn() + Sync),
}

/// The results of running one scenario with many seeds.
#[derive(Debug, Clone)]
pub struct Outcomes {
    pub results: Vec<Outcome>,
}

/// A sorted sample with one value per run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SortedSample<T>(Vec<T>);

impl TrialRunner<'_> {
    /// Runs a plan with the seeds `0..runs`.
    #[must_use]
    pub fn run(&self, plan: &Plan, runs: u32) -> Outcomes {
        self.run_seeds(plan, 0..runs)
    }

    /// Like [`run`](Self::run), but stops early if the cluster does not recover in any of the
    /// initial runs.
    pub fn run_with_early_stop(&self, plan: &Plan, runs: u32) -> Outcomes {
        let mut trial = self.run_seeds(plan, 0..runs.min(STUCK_RUNS_MAX));
        if trial.recovered_runs() > 0 {
            trial.results.extend(self.run_seeds(plan, STUCK_RUNS_MAX..runs).results);
        }
        trial
    }

    fn run_seeds(&self, plan: &Plan, seeds: std::ops::Range<u32>) -> Outcomes {
        let runs = seeds.into_par_iter().map(|seed| self.run_seed(plan, seed));
        Outcomes { results: self.pool.install(|| runs.collect()) }
    }

    fn run_seed(&self, plan: &Plan, seed: u32) -> Outcome {
        let (run, _) = trial::run(plan, Seed(seed.into()));
        (self.on_run_done)();
        run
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
    pub fn percentile(&self, percent: usize) -> T {
        nearest_rank(&self.0, percent).unwrap_or_default()
    }

    /// Returns the values in ascending order.
    #[must_use]
    pub fn values(&self) -> &[T] {
        &self.0
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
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

impl Outcomes {
    /// Returns the result of each run, in the order of the seeds.
    #[must_use]
    pub fn results(&self) -> &[Outcome] {
        &self.results
    }

    /// Returns the number of keys that their slots' masters have at the end of each run.
    #[must_use]
    pub fn kept_keys(&self) -> SortedSample<u32> {
        self.sample(|run| run.shards.iter().map(|shard| shard.keys.kept).sum())
    }

    /// Takes one measurement from each run.
    fn sample<T: Ord + Copy>(&self, measure: impl Fn(&Outcome) -> T) -> SortedSample<T> {
        self.results.iter().map(measure).collect()
    }

    /// Returns the number of runs.
    #[must_use]
    pub fn runs(&self) -> usize {
        self.results.len()
    }

    /// Returns the number of runs that ended with all slots available.
    #[must_use]
    pub fn recovered_runs(&self) -> usize {
        self.results.iter().filter(|run| run.has_recovered()).count()
    }

    /// Returns the number of runs that ran out of time.
    #[must_use]
    pub fn undecided_runs(&self) -> usize {
        self.results.iter().filter(|run| run.recovery.end == RunEnd::OutOfTime).count()
    }

    /// Returns true if every run ended with all slots available.
    #[must_use]
    pub fn always_recovered(&self) -> bool {
        self.recovered_runs() == self.runs()
    }

    /// Returns the number of acknowledged writes lost in each run.
    #[must_use]
    pub fn lost_writes(&self) -> SortedSample<u64> {
        self.results.iter().map(|run| run.lost_writes).collect()
    }

    #[must_use]
    pub fn acknowledged_writes(&self) -> SortedSample<u64> {
        self.sample(|run| run.acknowledged_writes)
    }

    /// Returns true if [`lost_writes`](Self::lost_writes) is only a lower bound.
    pub fn undercounts_lost_writes(&self) -> bool {
        self.results.iter().any(|run| run.has_sampled_writes && run.lost_writes > 0)
    }

    /// Returns the [duration](Outcome::duration) of each run, if all of them have one.
    #[must_use]
    pub fn durations(&self) -> Option<SortedSample<Span>> {
        self.results.iter().map(|run| run.duration).collect()
    }

    /// Returns the time until the last pod is ready in each run, if all of them get there.
    #[must_use]
    pub fn pods_ready_times(&self) -> Option<SortedSample<Span>> {
        self.results.iter().map(|run| run.pods_ready_after).collect()
    }

    #[must_use]
    pub fn full_resyncs(&self) -> SortedSample<u64> {
        self.sample(Outcome::full_resyncs)
    }

    #[must_use]
    pub fn partial_resyncs(&self) -> SortedSample<u64> {
        self.sample(|run| run.resyncs.len() as u64 - run.full_resyncs())
    }

    /// Returns the most bytes that a replica has missed, among those for which the backlog was too small.
    #[must_use]
    pub fn most_missed_bytes(&self) -> Option<u64> {
        let resyncs = self.results.iter().flat_map(|run| &run.resyncs);
        resyncs.filter_map(|resync| resync.kind.missed_bytes()).max()
    }

    /// Returns the number of runs in which a replica never syncs again, for any reason.
    #[must_use]
    pub fn runs_with_unsynced_replica(&self) -> usize {
        let has_one = |run: &&Outcome| {
            !run.recovery.resync_loops.is_empty() || run.sync_failures().next().is_some()
        };
        self.results.iter().filter(has_one).count()
    }

    /// Returns the number of runs that end with a full resync that loops.
    #[must_use]
    pub fn runs_with_resync_loop(&self) -> usize {
        self.results.iter().filter(|run| !run.recovery.resync_loops.is_empty()).count()
    }

    /// Returns how long `shards` took to recover after the mitigation. Runs in which they did not
    /// recover are omitted.
    #[must_use]
    pub fn mitigated_after(&self, shards: &[usize]) -> SortedSample<Span> {
        let per_run = self.results.iter().filter_map(|run| {
            let spans: Option<Vec<Span>> =
                shards.iter().map(|&shard| run.shards[shard].mitigated_after).collect();
            spans?.into_iter().max()
        });
        per_run.collect()
    }

    /// Returns true if all of `shards` were available at the end of every run.
    #[must_use]
    pub fn always_serves(&self, shards: &[usize]) -> bool {
        shards.iter().all(|&shard| self.outcomes(shard).all(ShardOutcome::is_served))
    }

    /// Returns the longest outage among `shards` in each run, on the majority side. If a shard never
    /// recovers, its outage is counted until the end of the run.
    #[must_use]
    pub fn outage(&self, shards: &[usize]) -> SortedSample<Span> {
        self.outage_of(Client::MajoritySide, shards)
    }

    /// Like [`Self::outage`], for any kind of client.
    #[must_use]
    pub fn outage_of(&self, client: Client, shards: &[usize]) -> SortedSample<Span> {
        self.sample(|run| {
            let outages =
                shards.iter().map(|&shard| run.shards[shard].availability(client).longest());
            outages.max().unwrap_or_default()
        })
    }

    /// Returns the time from the fault to the start of the longest outage among `shards`, for each run
    /// that has one.
    #[must_use]
    pub fn outage_start(&self, shards: &[usize]) -> SortedSample<Span> {
        self.longest_outages(shards).flatten().map(|outage| outage.from).collect()
    }

    /// Returns the time from the fault to the end of the last outage among `shards`.
    #[must_use]
    pub fn recovered_after(&self, shards: &[usize]) -> SortedSample<Span> {
        self.sample(|run| {
            let recoveries = shards.iter().map(|&shard| run.shards[shard].recovered_after());
            recoveries.max().unwrap_or_default()
        })
    }

    /// Returns the longest outage among `shards` in each run.
    fn longest_outages(&self, shards: &[usize]) -> impl Iterator<Item = Option<ShardOutage>> {
        self.results.iter().map(move |run| {
            let outages = shards.iter().flat_map(|&shard| run.shards[shard].outages()).copied();
            outages.max_by_key(|outage| outage.length())
        })
    }

    /// Returns a shard's outcome in each run.
    pub fn outcomes(&self, shard: usize) -> impl Iterator<Item = &ShardOutcome> {
        self.results.iter().map(move |run| &run.shards[shard])
    }

    /// Returns the replica that was promoted for a shard. Returns `None` if there was no failover,
    /// or if different runs promoted different replicas.
    #[must_use]
    pub fn promoted(&self, shard: usize) -> Option<NodeNo> {
        let mut replicas = self.outcomes(shard).filter_map(|outcome| outcome.promoted);
        let first = replicas.next()?;
        replicas.all(|successor| successor == first).then_some(first)
    }

    /// Returns the number of runs with at least one failover.
    pub fn runs_with_failover(&self) -> usize {
        let is_replaced = |run: &&Outcome| run.shards.iter().any(|shard| shard.promoted.is_some());
        self.results.iter().filter(is_replaced).count()
    }

    /// Returns the error of the first run that could not be completed.
    #[must_use]
    pub fn failure(&self) -> Option<&Diagnostic> {
        self.results.iter().find_map(|run| run.failure.as_ref())
    }

    /// Returns true if every run started with all slots available.
    pub fn started_healthy(&self) -> bool {
        self.results.iter().all(|run| run.started_healthy)
    }

    /// Returns true if any run had an outage or lost data.
    pub fn had_impact(&self) -> bool {
        let lost_writes = self.results.iter().any(|run| run.lost_writes > 0);
        let mut shards = self.results.iter().flat_map(|run| &run.shards);
        lost_writes
            || shards.any(|shard| {
                !shard.outages().is_empty()
                    || !shard.staying.outages.is_empty()
                    || shard.keys.missing() > 0
            })
    }

    /// Returns the run to explain: the first that is stuck, else the first that is undecided, else the
    /// first that lost keys, else the first.
    #[must_use]
    pub fn representative_run(&self) -> Option<&Outcome> {
        let first_ending = |end| self.results.iter().find(|run| run.recovery.end == end);
        let loses_keys = |run: &&Outcome| run.shards.iter().any(|shard| shard.lost_keys() > 0);
        first_ending(RunEnd::Stuck)
            .or_else(|| first_ending(RunEnd::OutOfTime))
            .or_else(|| self.results.iter().find(loses_keys))
            .or(self.results.first())
    }

    /// Returns the nodes that are down at the end of the representative run.
    pub fn down_nodes(&self) -> &[NodeNo] {
        self.representative_run().map_or(&[], |run| &run.down)
    }

    /// Returns the share of each run's keys of `shards` that are gone, in per cent.
    #[must_use]
    pub fn lost_share(&self, shards: &[usize]) -> SortedSample<u64> {
        self.sample(|run| {
            let mut lost = 0_u64;
            let mut written = 0_u64;
            for &shard in shards {
                lost += u64::from(run.shards[shard].lost_keys());
                written += u64::from(run.shards[shard].keys.written);
            }
            (100 * lost).div_ceil(written.max(1))
        })
    }

    /// Returns the shards that lose keys in at least one run.
    #[must_use]
    pub fn shards_losing_keys(&self) -> Vec<usize> {
        let shards = 0..self.results.first().map_or(0, |run| run.shards.len());
        shards
            .filter(|&shard| self.outcomes(shard).any(|outcome| outcome.lost_keys() > 0))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::{Availability, KeyCount, Recovery};

    /// Returns a trial of a single shard, with one run for each outcome.
    fn trial_of(outcomes: impl IntoIterator<Item = ShardOutcome>) -> Outcomes {
        let runs = outcomes.into_iter().map(|outcome| {
            let end = if outcome.is_served() { RunEnd::Recovered } else { RunEnd::Stuck };
            let recovery = Recovery { end, ..Recovery::default() };
            Outcome { shards: vec![outcome], recovery, ..Outcome::default() }
        });
        Outcomes { results: runs.collect() }
    }

    fn served() -> ShardOutcome {
        let majority = Availability { outages: Vec::new(), is_served: true };
        ShardOutcome { majority, ..ShardOutcome::default() }
    }

    #[test]
    fn the_longest_outage_need_not_be_the_last() {
        let outages = [(2, 9), (20, 21)]
            .map(|(from, to)| ShardOutage { from: Span::secs(from), to: Span::secs(to) });
        let majority = Availability { outages: outages.to_vec(), is_served: true };
        let trial = trial_of([ShardOutcome { majority, ..served() }]);
        assert_eq!(trial.outage(&[0]).worst(), Span::secs(7));
        assert_eq!(trial.outage_start(&[0]).worst(), Span::secs(2));
        assert_eq!(trial.recovered_after(&[0]).worst(), Span::secs(21));
    }

    #[test]
    fn stranded_keys_are_lost_once_the_shard_serves_again() {
        let keys = KeyCount { written: 3, kept: 1, stranded: 1 };
        let trial = trial_of([
            ShardOutcome { keys, ..served() },
            ShardOutcome { keys, ..ShardOutcome::default() },
        ]);
        assert_eq!(trial.lost_share(&[0]), SortedSample(vec![34, 67]));
    }

    #[test]
    fn the_witness_is_stuck_or_else_loses_keys() {
        let lossy =
            ShardOutcome { keys: KeyCount { written: 1, kept: 0, stranded: 0 }, ..served() };
        let mut trial = trial_of([served(), lossy, ShardOutcome::default()]);
        assert!(!trial.representative_run().unwrap().has_recovered());

        trial.results.pop();
        assert_eq!(trial.representative_run().unwrap().shards[0].lost_keys(), 1);
    }

    #[test]
    fn a_replica_is_named_only_if_all_failovers_agree() {
        let promoting = |node| ShardOutcome { promoted: Some(NodeNo(node)), ..served() };
        assert_eq!(trial_of([served(), promoting(3)]).promoted(0), Some(NodeNo(3)));
        assert_eq!(trial_of([promoting(3), promoting(4)]).promoted(0), None);
    }
}
