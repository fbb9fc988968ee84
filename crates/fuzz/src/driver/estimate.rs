//! Estimates the duration of an exhaustive search.

use std::time::Duration;

use crate::driver::error::CampaignResult;
use crate::driver::search::CampaignRun;
use sim_core::{Seed, Span};
use sim_runner::Stopwatch;

/// How long to run sample test cases for the time estimate.
const SAMPLE_TIME: Duration = Duration::from_millis(250);
/// Sampling also stops after one in this many of the remaining test cases.
const SAMPLE_RATIO: u64 = 64;
/// The distance between sampled test cases. It is a prime larger than any search, so the sample
/// does not follow a pattern in the numbering.
const SAMPLE_STRIDE: u64 = 2_654_435_761;

impl CampaignRun {
    /// Runs a sample of all `cases`, and extrapolates its duration to the `remaining` ones.
    pub fn estimate_time(&self, cases: u64, remaining: u64) -> CampaignResult<Option<Span>> {
        let watch = Stopwatch::start();
        let threads = self.thread_pool.current_num_threads() as u64;

        let mut sampled = 0;
        while sampled < remaining.div_ceil(SAMPLE_RATIO) && watch.elapsed() < SAMPLE_TIME {
            // Growing batches keep all threads busy, as they are during the search.
            let batch_size = threads.max(sampled / 2);
            let indices = sampled + 1..=sampled + batch_size;
            self.run_batch(indices.map(|index| Seed(index * SAMPLE_STRIDE % cases)).collect())?;
            sampled += batch_size;
        }
        if sampled == 0 {
            return Ok(None);
        }

        let micros_per_case = watch.elapsed().as_micros() as f64 / sampled as f64;
        Ok(Some(Span((micros_per_case * remaining as f64) as u64)))
    }
}
