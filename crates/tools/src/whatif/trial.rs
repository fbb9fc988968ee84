//! Runs a scenario with many seeds in parallel, and aggregates the results.

use rayon::prelude::*;

use crate::whatif::course::{self, ClientsView, Fate};
use sim_engine::network::NodeNo;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::Span;

/// Stop after this many runs if none of them has recovered.
const ENOUGH_IF_STUCK: u32 = 20;

/// The thread pool and progress callback for executing runs.
pub struct Bench<'a> {
    pub pool: &'a rayon::ThreadPool,
    /// Called after each run.
    pub done: &'a (dyn Fn() + Sync),
}

/// The results of running one scenario with many seeds.
#[derive(Debug, Clone)]
pub struct Trial {
    pub(super) courses: Vec<ClientsView>,
}

/// A sorted sample with one value per run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Spread<T>(Vec<T>);

impl Bench<'_> {
    /// Runs a plan with the seeds `0..runs`.
    #[must_use]
    pub fn run(&self, plan: &Plan, runs: u32) -> Trial {
        self.on(plan, 0..runs)
    }

    /// Like [`run`](Self::run), but stops early if none of the first runs recovers.
    pub(super) fn run_until_clear(&self, plan: &Plan, runs: u32) -> Trial {
        let mut trial = self.on(plan, 0..runs.min(ENOUGH_IF_STUCK));
        if trial.recovered() > 0 {
            trial.courses.extend(self.on(plan, ENOUGH_IF_STUCK..runs).courses);
        }
        trial
    }

    fn on(&self, plan: &Plan, seeds: std::ops::Range<u32>) -> Trial {
        let one = |seed: u32| {
            let course = course::run(plan, Seed(seed.into()));
            (self.done)();
            course
        };
        let courses = self.pool.install(|| seeds.into_par_iter().map(one).collect());
        Trial { courses }
    }
}

impl<T: Ord + Copy> FromIterator<T> for Spread<T> {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> Spread<T> {
        let mut values: Vec<T> = values.into_iter().collect();
        values.sort_unstable();
        Spread(values)
    }
}

impl<T: Ord + Copy + Default> Spread<T> {
    /// Returns the given percentile without interpolation, or the default value if the sample is
    /// empty.
    #[must_use]
    pub fn percentile(&self, per_cent: usize) -> T {
        let last = self.0.len().saturating_sub(1);
        self.0.get(last * per_cent / 100).copied().unwrap_or_default()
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
    /// Returns the number of runs.
    #[must_use]
    pub fn runs(&self) -> usize {
        self.courses.len()
    }

    /// Returns the number of runs that ended with all slots available.
    #[must_use]
    pub fn recovered(&self) -> usize {
        let is_well = |course: &&ClientsView| course.shards.iter().all(|fate| fate.served);
        self.courses.iter().filter(is_well).count()
    }

    /// Returns true if every run ended with all slots available.
    #[must_use]
    pub fn always_recovered(&self) -> bool {
        self.recovered() == self.runs()
    }

    /// Returns the number of acknowledged writes lost in each run.
    #[must_use]
    pub fn lost(&self) -> Spread<u64> {
        self.courses.iter().map(|course| course.lost).collect()
    }

    /// Returns the time from the mitigation until all of `shards` were available, for the runs in
    /// which they recovered.
    #[must_use]
    pub fn cured_after(&self, shards: &[usize]) -> Spread<Span> {
        let each = self.courses.iter().filter_map(|course| {
            let spans: Option<Vec<Span>> =
                shards.iter().map(|&shard| course.shards[shard].cured_after).collect();
            spans?.into_iter().max()
        });
        each.collect()
    }

    /// Returns true if all of `shards` were available at the end of every run.
    #[must_use]
    pub fn always_serves(&self, shards: &[usize]) -> bool {
        shards.iter().all(|&shard| self.fates(shard).all(|fate| fate.served))
    }

    /// Returns the longest outage among `shards` in each run. An outage without recovery lasts
    /// until the end of the run.
    #[must_use]
    pub fn outage(&self, shards: &[usize]) -> Spread<Span> {
        self.longest(shards, |(lasted, _)| lasted)
    }

    /// Returns the time from the fault to the start of the longest outage among `shards`.
    #[must_use]
    pub fn begins_after(&self, shards: &[usize]) -> Spread<Span> {
        self.longest(shards, |(_, after)| after)
    }

    /// Returns the time from the fault to the end of the last outage among `shards`.
    #[must_use]
    pub fn over_after(&self, shards: &[usize]) -> Spread<Span> {
        let each = self.courses.iter().map(|course| {
            shards.iter().map(|&shard| course.shards[shard].over).max().unwrap_or_default()
        });
        each.collect()
    }

    fn longest(&self, shards: &[usize], of: impl Fn((Span, Span)) -> Span) -> Spread<Span> {
        let each = self.courses.iter().map(|course| {
            let outages = shards.iter().filter_map(|&shard| course.shards[shard].outage);
            outages.max_by_key(|(lasted, _)| *lasted).map_or(Span::ZERO, &of)
        });
        each.collect()
    }

    /// Returns a shard's outcome in each run.
    pub(super) fn fates(&self, shard: usize) -> impl Iterator<Item = Fate> {
        self.courses.iter().map(move |course| course.shards[shard])
    }

    /// Returns the replica that was promoted for a shard. Returns `None` if there was no failover,
    /// or if different runs promoted different replicas.
    #[must_use]
    pub fn heir(&self, shard: usize) -> Option<NodeNo> {
        let mut heirs = self.fates(shard).filter_map(|fate| fate.heir);
        let first = heirs.next()?;
        heirs.all(|heir| heir == first).then_some(first)
    }

    /// Returns the number of runs with at least one failover.
    pub(crate) fn replaced(&self) -> usize {
        let is_replaced =
            |course: &&ClientsView| course.shards.iter().any(|fate| fate.heir.is_some());
        self.courses.iter().filter(is_replaced).count()
    }

    /// Returns the error of the first run that could not be completed.
    #[must_use]
    pub fn failure(&self) -> Option<&Diagnostic> {
        self.courses.iter().find_map(|course| course.failure.as_ref())
    }

    /// Returns true if all slots were available before the fault in every run.
    pub(super) fn began_well(&self) -> bool {
        self.courses.iter().all(|course| course.began_well)
    }

    /// Returns true if any run had an outage or lost a write.
    pub(super) fn was_noticed(&self) -> bool {
        let outage = |course: &ClientsView| course.shards.iter().any(|fate| fate.outage.is_some());
        self.courses.iter().any(|course| outage(course) || course.lost > 0)
    }

    /// Returns the nodes that are down at the end of the first run.
    pub(super) fn down(&self) -> &[NodeNo] {
        self.courses.first().map_or(&[], |course| &course.down)
    }
}
