//! Groups the outages of shards by when they happen and by how long they last.

use crate::trial::{Outage, Run, SortedSample};
use crate::whatif::Answer;
use sim_store::time::Span;

/// Times within this tolerance are treated as equal.
pub(super) const OUTAGE_TOLERANCE: Span = Span::secs(1);

fn outages<'a>(run: &'a Run, shards: &'a [usize]) -> impl Iterator<Item = Outage> + 'a {
    shards.iter().flat_map(|&shard| run.shards[shard].outages.iter().copied())
}

impl Answer {
    /// Groups the affected masters by similar outage duration and start. If this would produce more
    /// than six groups, returns a single group instead.
    #[must_use]
    pub fn outage_groups(&self) -> Vec<Vec<usize>> {
        const GROUPS_MAX: usize = 6;
        let timed = self.hit.iter().map(|&shard| {
            let (begins, lasts) = (self.trial.begins_after(&[shard]), self.trial.outage(&[shard]));
            (begins.median(), lasts.median(), shard)
        });
        let mut timed: Vec<(Span, Span, usize)> = timed.collect();
        timed.sort_unstable();
        let is_near = |a: Span, b: Span| a.0.abs_diff(b.0) <= OUTAGE_TOLERANCE.0;
        let mut groups: Vec<(Span, Span, Vec<usize>)> = Vec::new();
        for (begins, lasts, shard) in timed {
            match groups.iter_mut().find(|it| is_near(it.0, begins) && is_near(it.1, lasts)) {
                Some(group) => group.2.push(shard),
                None => groups.push((begins, lasts, vec![shard])),
            }
        }
        match groups.len() > GROUPS_MAX {
            true => vec![self.hit.clone()],
            false => groups.into_iter().map(|group| group.2).collect(),
        }
    }

    /// Returns the median number of separate periods in which any of `shards` is unavailable.
    #[must_use]
    pub fn separate_outages(&self, shards: &[usize]) -> usize {
        let count = |run: &Run| {
            let mut outages: Vec<Outage> = outages(run, shards).collect();
            outages.sort_by_key(|outage| outage.from);
            let (mut periods, mut end) = (0, None);
            for outage in outages {
                periods += usize::from(end.is_none_or(|end| outage.from > end));
                end = end.max(Some(outage.to));
            }
            periods
        };
        self.trial.results().iter().map(count).collect::<SortedSample<usize>>().median()
    }

    /// Returns the largest subset of `shards` that is unavailable at the same time in any run.
    #[must_use]
    pub fn simultaneously_down(&self, shards: &[usize]) -> Vec<usize> {
        let sizes: Vec<u32> = self.plan.masters.iter().map(|it| it.slots.len().into()).collect();
        let down_at = |run: &Run, time: Span| -> Vec<usize> {
            let covers = |outage: &Outage| outage.from <= time && time < outage.to;
            shards.iter().copied().filter(|&it| run.shards[it].outages.iter().any(covers)).collect()
        };
        let runs = self.trial.results().iter();
        let sets = runs.flat_map(|run| outages(run, shards).map(|it| down_at(run, it.from)));
        let largest = sets.max_by_key(|set| set.iter().map(|&shard| sizes[shard]).sum::<u32>());
        largest.unwrap_or_else(|| shards.to_vec())
    }

    /// Returns the median time from the fault to the first outage among `shards`, and the shards
    /// whose outages begin then.
    pub(crate) fn first_outage(&self, shards: &[usize]) -> Option<(Span, Vec<usize>)> {
        let begins = |shard: usize| {
            let first = self.trial.outcomes(shard).filter_map(|outcome| outcome.outages.first());
            first.map(|outage| outage.from).collect::<SortedSample<Span>>().median()
        };
        let earliest = shards.iter().copied().map(begins).min()?;
        let first =
            shards.iter().copied().filter(|&shard| begins(shard) <= earliest + OUTAGE_TOLERANCE);
        Some((earliest, first.collect()))
    }

    /// Returns the shards that have an outage in the median run, but always recover.
    pub(crate) fn recovering_shards(&self) -> Vec<usize> {
        let all = self.hit.iter().chain(&self.others).copied();
        all.filter(|&shard| self.trial.always_serves(&[shard]))
            .filter(|&shard| self.trial.outage(&[shard]).median() > Span::ZERO)
            .collect()
    }

    /// Returns the median time from the fault until all of `shards` are unavailable for good.
    #[must_use]
    pub fn stuck_after(&self, shards: &[usize]) -> Span {
        let begins = |run: &Run| {
            let last = shards.iter().filter_map(|&shard| run.shards[shard].outages.last());
            last.map(|outage| outage.from).max().unwrap_or_default()
        };
        let stuck = self.trial.results().iter().filter(|run| !run.has_recovered());
        stuck.map(begins).collect::<SortedSample<Span>>().median()
    }
}
