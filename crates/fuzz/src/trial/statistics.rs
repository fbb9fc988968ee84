//! Tests whether two frequencies differ by more than chance explains.

/// Returns the p-value of Fisher's exact test, in the direction of the observed difference. Each
/// sample is a number of hits and a number of runs.
pub(crate) fn fisher_p_value(
    (hits, runs): (usize, usize),
    (other_hits, other_runs): (usize, usize),
) -> f64 {
    let (all_hits, all_runs) = (hits + other_hits, runs + other_runs);
    let probability = |hits: usize| {
        binomial(all_hits, hits) * binomial(all_runs - all_hits, runs - hits)
            / binomial(all_runs, runs)
    };
    f64::min((0..=hits).map(probability).sum(), (hits..=runs).map(probability).sum())
}

fn binomial(n: usize, k: usize) -> f64 {
    (0..k).map(|i| n.saturating_sub(i) as f64 / (i + 1) as f64).product()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fisher_matches_known_values() {
        let is_close = |a: f64, b: f64| (a / b - 1.0).abs() < 1e-9;
        // The lady tasting tea.
        assert!(is_close(fisher_p_value((4, 4), (0, 4)), 1.0 / 70.0));
        assert!(is_close(fisher_p_value((3, 4), (1, 4)), 17.0 / 70.0));
        assert!(is_close(fisher_p_value((1, 4), (3, 4)), 17.0 / 70.0));
        assert!(is_close(fisher_p_value((2, 2), (8, 8)), 1.0));
    }
}
