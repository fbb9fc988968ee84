//! The same scenario under many seeds, on all cores.

use rayon::prelude::*;

use crate::whatif::course::{self, ClientsView, Fate};
use sim_engine::network::NodeNo;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::Span;

/// After so many runs of which none has recovered, more of them would say the same.
const ENOUGH_IF_STUCK: u32 = 20;

/// Where scenarios are run.
pub struct Bench<'a> {
    /// Its threads.
    pub pool: &'a rayon::ThreadPool,
    /// Is called after each run.
    pub done: &'a (dyn Fn() + Sync),
}

/// What many runs of a scenario came to.
#[derive(Debug, Clone)]
pub struct Trial {
    pub(super) courses: Vec<ClientsView>,
}

/// A value of each run, in their order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Spread<T>(Vec<T>);

impl Bench<'_> {
    /// Runs a plan with the seeds from 0 on.
    #[must_use]
    pub fn run(&self, plan: &Plan, runs: u32) -> Trial {
        self.on(plan, 0..runs)
    }

    /// The same, but no longer than it takes to see that the cluster never recovers.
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
    /// The value at this per cent of the way from the least to the greatest, one that has occurred.
    #[must_use]
    pub fn percentile(&self, per_cent: usize) -> T {
        let last = self.0.len().saturating_sub(1);
        self.0.get(last * per_cent / 100).copied().unwrap_or_default()
    }

    /// The one in the middle.
    #[must_use]
    pub fn median(&self) -> T {
        self.percentile(50)
    }

    /// The greatest.
    #[must_use]
    pub fn worst(&self) -> T {
        self.percentile(100)
    }
}

impl Trial {
    /// How many runs there were.
    #[must_use]
    pub fn runs(&self) -> usize {
        self.courses.len()
    }

    /// In how many of them all slots were served at the end.
    #[must_use]
    pub fn recovered(&self) -> usize {
        let is_well = |course: &&ClientsView| course.shards.iter().all(|fate| fate.served);
        self.courses.iter().filter(is_well).count()
    }

    /// Whether all slots were served at the end of every run.
    #[must_use]
    pub fn always_recovered(&self) -> bool {
        self.recovered() == self.runs()
    }

    /// How many acknowledged writes were lost.
    #[must_use]
    pub fn lost(&self) -> Spread<u64> {
        self.courses.iter().map(|course| course.lost).collect()
    }

    /// How long after the cure all slots of these masters were served, in the runs in which they were.
    #[must_use]
    pub fn cured_after(&self, shards: &[usize]) -> Spread<Span> {
        let each = self.courses.iter().filter_map(|course| {
            let spans: Option<Vec<Span>> =
                shards.iter().map(|&shard| course.shards[shard].cured_after).collect();
            spans?.into_iter().max()
        });
        each.collect()
    }

    /// Whether the slots of these masters were served at the end of every run.
    #[must_use]
    pub fn always_serves(&self, shards: &[usize]) -> bool {
        shards.iter().all(|&shard| self.fates(shard).all(|fate| fate.served))
    }

    /// For how long the slots of these masters were not served, the longest of them; where they never were
    /// again, until the end.
    #[must_use]
    pub fn outage(&self, shards: &[usize]) -> Spread<Span> {
        self.longest(shards, |(lasted, _)| lasted)
    }

    /// When that began.
    #[must_use]
    pub fn begins_after(&self, shards: &[usize]) -> Spread<Span> {
        self.longest(shards, |(_, after)| after)
    }

    /// How long after the fault the slots of these masters were served for good.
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

    /// What became of a master's slots in each run.
    pub(super) fn fates(&self, shard: usize) -> impl Iterator<Item = Fate> {
        self.courses.iter().map(move |course| course.shards[shard])
    }

    /// The replica that took over a master's slots, if it was the same one in all runs in which any did.
    #[must_use]
    pub fn heir(&self, shard: usize) -> Option<NodeNo> {
        let mut heirs = self.fates(shard).filter_map(|fate| fate.heir);
        let first = heirs.next()?;
        heirs.all(|heir| heir == first).then_some(first)
    }

    /// In how many runs a replica has taken over for any master.
    pub(super) fn replaced(&self) -> usize {
        let is_replaced =
            |course: &&ClientsView| course.shards.iter().any(|fate| fate.heir.is_some());
        self.courses.iter().filter(is_replaced).count()
    }

    /// What was wrong with a run itself, if anything was.
    #[must_use]
    pub fn failure(&self) -> Option<&Diagnostic> {
        self.courses.iter().find_map(|course| course.failure.as_ref())
    }

    /// Whether all slots were served in every run before anything happened.
    pub(super) fn began_well(&self) -> bool {
        self.courses.iter().all(|course| course.began_well)
    }

    /// Whether clients have noticed anything in any run.
    pub(super) fn was_noticed(&self) -> bool {
        let outage = |course: &ClientsView| course.shards.iter().any(|fate| fate.outage.is_some());
        self.courses.iter().any(|course| outage(course) || course.lost > 0)
    }

    /// The nodes that do not run at the end, as the first run has it.
    pub(super) fn down(&self) -> &[NodeNo] {
        self.courses.first().map_or(&[], |course| &course.down)
    }
}
