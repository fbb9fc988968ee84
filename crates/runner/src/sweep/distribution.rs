//! The distribution of a measure across the runs of a sweep.

use sim_store::time::Span;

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
    #[must_use]
    pub fn count(&self) -> usize {
        self.sorted.len()
    }

    /// Returns the values in ascending order.
    #[must_use]
    pub fn values(&self) -> &[Span] {
        &self.sorted
    }

    #[must_use]
    pub fn min(&self) -> Option<Span> {
        self.percentile(0)
    }

    #[must_use]
    pub fn median(&self) -> Option<Span> {
        self.percentile(50)
    }

    #[must_use]
    pub fn max(&self) -> Option<Span> {
        self.percentile(100)
    }

    /// Returns the value at a percentile, rounding down to an observed value instead of
    /// interpolating.
    ///
    /// # Panics
    /// Panics if `per_cent` is greater than 100.
    #[must_use]
    pub fn percentile(&self, per_cent: usize) -> Option<Span> {
        assert!(per_cent <= 100, "percentile must be at most 100");
        let last = self.sorted.len().checked_sub(1)?;
        // Split the multiplication to avoid overflow.
        let at = last / 100 * per_cent + last % 100 * per_cent / 100;
        Some(self.sorted[at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn percentile_is_an_observed_value() {
        let ten: Distribution = [7, 3, 9, 1, 5, 10, 2, 8, 4, 6].into_iter().map(Span).collect();
        let at = |per_cent| ten.percentile(per_cent).unwrap().0;
        assert_eq!([0, 50, 90, 99, 100].map(at), [1, 5, 9, 9, 10]);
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
            let rank = (values.len() - 1) * per_cent / 100;
            prop_assert!(below <= rank && rank < not_above);
        }
    }
}
