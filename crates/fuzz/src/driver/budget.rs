//! Divides a campaign's time limit between searching and analysing the failures.

use std::time::Duration;

/// The part of the time that is reserved for searching.
const SEARCH_SHARE: f64 = 0.75;
/// The length of the first round of searching. Each later round doubles the total.
const FIRST_ROUND_DURATION: Duration = Duration::from_secs(30);

/// The most time that is kept for shrinking the violations of the last round.
const DECISION_TIME_MAX: Duration = Duration::from_secs(30);

/// Searching gets its share first, so that the analysis can start with the worst failures of the
/// whole campaign. Only a long campaign pauses earlier, to save its first findings.
#[derive(Debug, Clone, Copy)]
pub(super) struct TimeBudget {
    pub(super) total: Duration,
    pub(super) elapsed: Duration,
    pub(super) search_time: Duration,
    /// Whether the verdict needs a finding for each kind of violation. Shrinking one then comes
    /// before any further search.
    pub(super) needs_findings: bool,
}

impl TimeBudget {
    pub(super) fn remaining(self) -> Duration {
        self.total.saturating_sub(self.elapsed)
    }

    /// Returns true if too little time is left for another round.
    pub(super) fn is_exhausted(self) -> bool {
        self.searchable() <= self.total / 64
    }

    /// Returns the time within which another round must end.
    fn searchable(self) -> Duration {
        if !self.needs_findings {
            return self.remaining();
        }
        self.remaining()
            .saturating_sub(self.total.mul_f64(1.0 - SEARCH_SHARE).min(DECISION_TIME_MAX))
    }

    /// Returns the time that is still reserved for searching.
    pub(super) fn reserved_for_search(self) -> Duration {
        self.total.mul_f64(SEARCH_SHARE).saturating_sub(self.search_time).min(self.remaining())
    }

    /// Returns the length of the next round of searching.
    pub(super) fn next_round_duration(self) -> Duration {
        if self.reserved_for_search().is_zero() {
            // The analysis has finished early.
            return self.searchable().mul_f64(SEARCH_SHARE);
        }
        // Most kinds of violation occur early, and a long round would find more than can be shrunk.
        let first = if self.needs_findings { self.total / 64 } else { FIRST_ROUND_DURATION };
        let doubled = self.search_time.max(first.min(FIRST_ROUND_DURATION));
        self.reserved_for_search().min(doubled).min(self.searchable())
    }

    /// Returns the time for shrinking before the next round.
    pub(super) fn shrink_time(self) -> Duration {
        if self.reserved_for_search().is_zero() {
            return self.remaining();
        }
        // Keep at least half of the time for analysis until the end.
        let shrink_allowance = self.search_time.mul_f64((1.0 - SEARCH_SHARE) / SEARCH_SHARE / 2.0);
        shrink_allowance.saturating_sub(self.elapsed.saturating_sub(self.search_time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(total: Duration, needs_findings: bool) -> TimeBudget {
        TimeBudget { total, elapsed: Duration::ZERO, search_time: Duration::ZERO, needs_findings }
    }

    #[test]
    fn time_is_left_for_the_findings_of_the_last_round() {
        for (total, left) in [(20, 5), (3_600, 30)] {
            let mut budget = start(Duration::from_secs(total), true);
            while !budget.is_exhausted() {
                let round = budget.next_round_duration();
                budget.search_time += round;
                budget.elapsed += round;
                assert!(budget.remaining() >= Duration::from_secs(left), "{budget:?}");
                budget.elapsed += round.min(Duration::from_secs(1));
            }
            assert!(budget.search_time >= budget.total / 3, "{budget:?}");
        }
    }

    #[test]
    fn searching_keeps_its_share_however_much_there_is_to_shrink() {
        for total in [1, 30, 60, 3_600].map(Duration::from_secs) {
            let mut budget = start(total, false);
            let mut last_pause = Duration::ZERO;
            while !budget.is_exhausted() {
                let round = budget.next_round_duration();
                budget.search_time += round;
                budget.elapsed += round;
                last_pause = budget.shrink_time();
                budget.elapsed += last_pause;
            }
            assert_eq!((budget.search_time, budget.elapsed), (total * 3 / 4, total));
            assert!(last_pause >= total / 8, "{budget:?}");
        }
    }
}
