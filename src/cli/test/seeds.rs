//! `sim test --seeds`: checks one scenario with each seed of a range.

use rayon::iter::{IntoParallelIterator as _, ParallelIterator as _};

use crate::cli::test::outcome::CaseOutcome;
use sim_analysis::sweep::Seeds;
use sim_core::Seed;

/// The seeds with which a scenario failed.
#[derive(Debug, Clone)]
pub(super) struct FailedSeeds {
    /// The seeds in ascending order. There is at least one.
    pub(super) seeds: Vec<Seed>,
    /// The outcome of the first of them.
    pub(super) first: Box<CaseOutcome>,
    /// The reason why the seeds differ from each other, if they do.
    pub(super) explanation: Option<String>,
}

/// Checks all seeds in parallel. The result does not depend on the number of threads.
pub(super) fn check_each(
    seeds: Seeds,
    check: impl Fn(Seed) -> Result<(), CaseOutcome> + Sync,
) -> Result<(), CaseOutcome> {
    let failures = (0..seeds.count()).into_par_iter().filter_map(|index| {
        let seed = seeds.at(index);
        let outcome = check(seed).err()?;
        Some(FailedSeeds { seeds: vec![seed], first: Box::new(outcome), explanation: None })
    });
    let failed = failures.reduce_with(|mut earlier, later| {
        earlier.seeds.extend(later.seeds);
        earlier
    });
    match failed {
        Some(failed) => Err(CaseOutcome::SeedsFailed(failed)),
        None => Ok(()),
    }
}
