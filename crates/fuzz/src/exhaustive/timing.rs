//! Enumerates the durations and gaps of a schedule, and turns a schedule into steps.

use std::collections::BTreeSet;

use crate::exhaustive::bounds::{PartitionDuration, PartitionGap};
use sim_core::{SharedSort, Span};
use sim_engine::Fault;
use sim_scenario::step::{Step, TimedStep};

/// The start of the first partition. By then, the workloads have written some data.
const FIRST_PARTITION_AT: Span = Span::secs(1);
/// How many node timeouts the workloads keep running after a permanent partition has started, so
/// that they write both before and after the failover.
const WORKLOAD_TIMEOUTS: u64 = 5;
/// The number of node timeouts that reliably outlasts a failover.
const FAILOVER_TIMEOUTS: u64 = 3;

/// All ways to time a sequence of partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Timings {
    /// The choices for each partition but the last: its duration, and the gap that follows it.
    leading_choices: Vec<Vec<(Span, PartitionGap)>>,
    last_durations: Vec<PartitionDuration>,
    timeout: Span,
}

impl Timings {
    pub(super) fn new(
        length: usize,
        durations: &BTreeSet<PartitionDuration>,
        gaps: &BTreeSet<PartitionGap>,
        timeout: Span,
    ) -> Timings {
        // Only the last partition can be permanent.
        let mut choices = Vec::new();
        for duration in durations {
            if let PartitionDuration::For(time) = duration {
                choices.extend(gaps.iter().map(|&gap| (time.to_span(timeout), gap)));
            }
        }

        let leading_choices = vec![choices; length - 1];
        Timings { leading_choices, last_durations: durations.iter().copied().collect(), timeout }
    }

    /// Puts the durations that outlast a failover first, starting with the cheapest. The others
    /// follow from the longest to the shortest.
    pub(super) fn sort_likeliest_first(&mut self) {
        let timeout = self.timeout;
        let failover = timeout.times(FAILOVER_TIMEOUTS);
        let rank = |span: Span| (span < failover, span.0.abs_diff(failover.0));
        for choices in &mut self.leading_choices {
            choices.shared_sort_by_key(|&(span, _)| rank(span));
        }
        self.last_durations.shared_sort_by_key(|duration| match duration {
            PartitionDuration::For(time) => rank(time.to_span(timeout)),
            PartitionDuration::Forever => rank(timeout.times(WORKLOAD_TIMEOUTS)),
        });
    }

    /// Removes and returns the timings in which the last two partitions overlap.
    pub(super) fn split_off_overlapping(&mut self) -> Option<Timings> {
        let mut overlapping = self.clone();
        overlapping.leading_choices.last_mut()?.retain(|&(_, gap)| gap == PartitionGap::Overlap);
        self.leading_choices.last_mut()?.retain(|&(_, gap)| gap != PartitionGap::Overlap);
        Some(overlapping)
    }

    /// Returns the number of partitions.
    pub(super) fn partition_count(&self) -> usize {
        self.leading_choices.len() + 1
    }

    /// Returns the number of timings, saturating at `u64::MAX`.
    pub(super) fn count(&self) -> u64 {
        let earlier = self.leading_choices.iter().map(|choices| choices.len() as u64);
        earlier.fold(self.last_durations.len() as u64, u64::saturating_mul)
    }

    /// Returns the steps that inject `faults` with the timing `index`, and the end of the schedule.
    pub(super) fn steps(&self, mut index: u64, faults: Vec<Fault>) -> (Vec<TimedStep>, Span) {
        let mut steps = Vec::new();
        let mut now = FIRST_PARTITION_AT;
        let mut first_unhealed = 0;

        for (position, fault) in faults.into_iter().enumerate() {
            steps.push(TimedStep { after: Some(now), ..Step::from(fault).into() });
            // The last partition has no gap after it, and is timed below.
            let Some(choices) = self.leading_choices.get(position) else { break };

            // The index is a mixed-radix number with one digit per partition.
            let radix = choices.len() as u64;
            let (duration, gap) = choices[(index % radix) as usize];
            index /= radix;

            now = now + duration;
            if let PartitionGap::Healed(pause) = gap {
                heal_at(now, &mut steps[first_unhealed..]);
                first_unhealed = steps.len();
                now = now + pause.to_span(self.timeout);
            }
        }

        // The remaining digit selects the duration of the last partition.
        match self.last_durations[index as usize] {
            PartitionDuration::For(duration) => {
                now = now + duration.to_span(self.timeout);
                heal_at(now, &mut steps[first_unhealed..]);
            }
            PartitionDuration::Forever => now = now + self.timeout.times(WORKLOAD_TIMEOUTS),
        }
        (steps, now)
    }
}

/// Sets the durations of `steps` so that they all last until `end`.
fn heal_at(end: Span, steps: &mut [TimedStep]) {
    for step in steps {
        step.duration = step.after.map(|start| Span(end.0 - start.0));
    }
}
