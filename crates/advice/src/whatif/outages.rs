//! Groups the outages of shards by when they happen and by how long they last.

use crate::whatif::Prediction;
use sim_analysis::trial::{Client, Outcome, ShardOutage, SortedSample};
use sim_core::{SharedSort, Span};

/// Times within this tolerance are treated as equal.
pub(super) const OUTAGE_TOLERANCE: Span = Span::secs(1);

fn outages<'a>(
    run: &'a Outcome,
    client: Client,
    shards: &'a [usize],
) -> impl Iterator<Item = ShardOutage> + 'a {
    shards
        .iter()
        .flat_map(move |&shard| run.shards[shard].availability(client).outages.iter().copied())
}

/// Counts the periods that remain when the overlapping outages of `shards` are merged.
fn count_periods(run: &Outcome, client: Client, shards: &[usize]) -> usize {
    let mut outages: Vec<ShardOutage> = outages(run, client, shards).collect();
    outages.shared_sort_by_key(|outage| outage.from);

    let mut periods = 0;
    let mut period_end = None;
    for outage in outages {
        if period_end.is_none_or(|end| outage.from > end) {
            periods += 1;
        }
        period_end = period_end.max(Some(outage.to));
    }
    periods
}

/// Returns those of `shards` that are unavailable at `time`.
fn down_at(run: &Outcome, shards: &[usize], time: Span) -> Vec<usize> {
    let down = shards.iter().copied().filter(|&shard| {
        run.shards[shard].outages().iter().any(|outage| outage.from <= time && time < outage.to)
    });
    down.collect()
}

/// The median start and length of a shard's longest outage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OutageTiming {
    start: Span,
    length: Span,
}

impl OutageTiming {
    fn is_near(self, other: OutageTiming) -> bool {
        self.start.0.abs_diff(other.start.0) <= OUTAGE_TOLERANCE.0
            && self.length.0.abs_diff(other.length.0) <= OUTAGE_TOLERANCE.0
    }
}

impl Prediction {
    /// Groups the affected masters by similar outage duration and start. If this would produce more
    /// than six groups, returns a single group instead.
    #[must_use]
    pub fn outage_groups(&self) -> Vec<Vec<usize>> {
        const GROUPS_MAX: usize = 6;

        let mut timings = Vec::new();
        for &shard in &self.affected_masters {
            let start = self.trial.outage_start(&[shard]).median();
            let length = self.trial.outage(&[shard]).median();
            timings.push((OutageTiming { start, length }, shard));
        }
        timings.sort_unstable();

        // A group has the timing of its first shard.
        let mut groups: Vec<(OutageTiming, Vec<usize>)> = Vec::new();
        for (timing, shard) in timings {
            match groups.iter_mut().find(|(first, _)| first.is_near(timing)) {
                Some((_, shards)) => shards.push(shard),
                None => groups.push((timing, vec![shard])),
            }
        }

        if groups.len() > GROUPS_MAX {
            return vec![self.affected_masters.clone()];
        }
        groups.into_iter().map(|(_, shards)| shards).collect()
    }

    /// Returns the number of separate periods in which any of `shards` is unavailable.
    #[must_use]
    pub(crate) fn separate_outages(&self, client: Client, shards: &[usize]) -> SortedSample<usize> {
        self.trial.results().iter().map(|run| count_periods(run, client, shards)).collect()
    }

    /// Returns the largest subset of `shards` that is unavailable at the same time in any run.
    #[must_use]
    pub(crate) fn simultaneously_down(&self, shards: &[usize]) -> Vec<usize> {
        let sizes: Vec<u32> =
            self.plan.masters.iter().map(|master| master.slots.len().into()).collect();

        // The set of unavailable shards only grows when an outage begins.
        let runs = self.trial.results().iter();
        let sets = runs.flat_map(|run| {
            outages(run, Client::MajoritySide, shards)
                .map(|outage| down_at(run, shards, outage.from))
        });
        let largest = sets.max_by_key(|set| set.iter().map(|&shard| sizes[shard]).sum::<u32>());
        largest.unwrap_or_else(|| shards.to_vec())
    }

    /// Returns the median time from the fault to the first outage among `shards`, and the shards
    /// whose outages begin then.
    pub(crate) fn first_outage(&self, shards: &[usize]) -> Option<(Span, Vec<usize>)> {
        let earliest = shards.iter().map(|&shard| self.first_outage_start(shard)).min()?;
        let mut first = shards.to_vec();
        first.retain(|&shard| self.first_outage_start(shard) <= earliest + OUTAGE_TOLERANCE);
        Some((earliest, first))
    }

    fn first_outage_start(&self, shard: usize) -> Span {
        let first = self.trial.outcomes(shard).filter_map(|outcome| outcome.outages().first());
        SortedSample::from_iter(first.map(|outage| outage.from)).median()
    }

    /// Returns the shards that have an outage in the median run, but always recover.
    pub(crate) fn recovering_shards(&self) -> Vec<usize> {
        let all = self.affected_masters.iter().chain(&self.unaffected_masters).copied();
        all.filter(|&shard| self.trial.always_serves(&[shard]))
            .filter(|&shard| self.trial.outage(&[shard]).median() > Span::ZERO)
            .collect()
    }

    /// Returns the median time from the fault until all of `shards` are unavailable for good.
    #[must_use]
    pub(crate) fn permanent_outage_start(&self, shards: &[usize]) -> Span {
        let begins = |run: &Outcome| {
            let last = shards.iter().filter_map(|&shard| run.shards[shard].outages().last());
            last.map(|outage| outage.from).max().unwrap_or_default()
        };
        let stuck = self.trial.results().iter().filter(|run| !run.has_recovered());
        stuck.map(begins).collect::<SortedSample<Span>>().median()
    }
}
