//! The distribution of a measure across the runs of a sweep.

use sim_core::Span;

/// A sorted sample of values.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Distribution {
    sorted: Vec<Span>,
}

impl FromIterator<Span> for Distribution {
    fn from_iter<I: IntoIterator<Item = Span>>(values: I) -> Distribution {
        let mut sorted: Vec<Span> = values.into_iter().collect();
        sorted.sort_unstable();
        Distribution { sorted }
    }
}

impl Distribution {
    /// Returns the number of values.
    #[must_use]
    pub fn count(&self) -> usize {
        self.sorted.len()
    }

    /// Returns the values in ascending order.
    #[must_use]
    pub fn values(&self) -> &[Span] {
        &self.sorted
    }

    /// Returns the smallest value, if there is any.
    #[must_use]
    pub fn min(&self) -> Option<Span> {
        self.percentile(0)
    }

    /// Returns the median, if there is any value.
    #[must_use]
    pub fn median(&self) -> Option<Span> {
        self.percentile(50)
    }

    /// Returns the largest value, if there is any.
    #[must_use]
    pub fn max(&self) -> Option<Span> {
        self.percentile(100)
    }

    /// Returns the smallest value that at least `percent` percent of the values do not exceed.
    /// Returns `None` if there are no values, or if `percent` is greater than 100.
    #[must_use]
    pub fn percentile(&self, percent: usize) -> Option<Span> {
        if percent > 100 {
            return None;
        }
        nearest_rank(&self.sorted, percent)
    }
}

/// Returns a percentile of sorted values by the nearest-rank method, or `None` if there are none.
///
/// # Panics
/// Panics if `percent` is greater than 100.
#[must_use]
pub fn nearest_rank<T: Copy>(sorted: &[T], percent: usize) -> Option<T> {
    assert!(percent <= 100, "percentile must be at most 100");
    // Split the multiplication to avoid overflow.
    let rank = sorted.len() / 100 * percent + (sorted.len() % 100 * percent).div_ceil(100);
    sorted.get(rank.max(1) - 1).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn percentile_is_an_observed_value() {
        let ten: Distribution = [7, 3, 9, 1, 5, 10, 2, 8, 4, 6].into_iter().map(Span).collect();
        let at = |percent| ten.percentile(percent).unwrap().0;
        assert_eq!([0, 50, 90, 99, 100].map(at), [1, 5, 9, 10, 10]);
        assert_eq!(nearest_rank(&[1, 2], 99), Some(2));
        assert_eq!(
            (ten.min(), ten.median(), ten.max()),
            (Some(Span(1)), Some(Span(5)), Some(Span(10)))
        );
        assert_eq!(Distribution::default().median(), None);
    }

    proptest! {
        #[test]
        fn percentile_matches_its_rank(values in prop::collection::vec(0_u64..1_000, 1..300), per_cent in 0_usize..=100) {
            let all: Distribution = values.iter().copied().map(Span).collect();
            let at = all.percentile(per_cent).unwrap().0;
            let below = values.iter().filter(|&&value| value < at).count();
            let not_above = values.iter().filter(|&&value| value <= at).count();
            prop_assert!(not_above * 100 >= values.len() * per_cent);
            prop_assert!(below == 0 || below * 100 < values.len() * per_cent);
        }
    }
}
