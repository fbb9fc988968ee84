//! Divides a campaign's time limit between searching and analysing the failures.

use std::time::Duration;

/// The part of the time that is reserved for searching.
const SEARCH_SHARE: f64 = 0.75;
/// The length of the first round of searching. Each later round doubles the total.
const FIRST_ROUND_DURATION: Duration = Duration::from_secs(30);

/// Searching gets its share first, so that the analysis can start with the worst failures of the
/// whole campaign. Only a long campaign pauses earlier, to save its first findings.
#[derive(Debug, Clone, Copy)]
pub(super) struct TimeBudget {
    pub(super) total: Duration,
    pub(super) elapsed: Duration,
    pub(super) search_time: Duration,
}

impl TimeBudget {
    pub(super) fn remaining(self) -> Duration {
        self.total.saturating_sub(self.elapsed)
    }

    /// Returns true if too little time is left for another round.
    pub(super) fn is_exhausted(self) -> bool {
        self.remaining() <= self.total / 64
    }

    /// Returns the time that is still reserved for searching.
    pub(super) fn reserved_for_search(self) -> Duration {
        self.total.mul_f64(SEARCH_SHARE).saturating_sub(self.search_time).min(self.remaining())
    }

    /// Returns the length of the next round of searching.
    pub(super) fn next_round_duration(self) -> Duration {
        if self.reserved_for_search().is_zero() {
            // The analysis has finished early.
            return self.remaining().mul_f64(SEARCH_SHARE);
        }
        self.reserved_for_search().min(self.search_time.max(FIRST_ROUND_DURATION))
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

    #[test]
    fn searching_keeps_its_share_however_much_there_is_to_shrink() {
        for total in [1, 30, 60, 3_600].map(Duration::from_secs) {
            let mut budget =
                TimeBudget { total, elapsed: Duration::ZERO, search_time: Duration::ZERO };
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
