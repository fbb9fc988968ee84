//! Executes numbered runs on several threads, with a result that does not depend on the threads.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The error returned when the thread pool cannot be created.
#[derive(Debug, thiserror::Error)]
#[error("cannot start {threads} threads: {cause}")]
pub struct NoThreads {
    threads: NonZeroUsize,
    cause: rayon::ThreadPoolBuildError,
}

/// Calls `run` with each index below `count`, and returns the results in index order. If `run`
/// returns `Ok(None)`, that run was cancelled, and the results end before it.
///
/// # Errors
/// Returns the error of the lowest index that fails. No further runs start after an error.
pub fn run_in_parallel<T: Send, E: Send + From<NoThreads>>(
    count: usize,
    threads: NonZeroUsize,
    run: &(dyn Fn(usize) -> Result<Option<T>, E> + Sync),
) -> Result<Vec<T>, E> {
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(threads.get().min(count).max(1))
        .build()
        .map_err(|cause| NoThreads { threads, cause })?;

    // The threads claim the indices in order and execute every index that they claim, so all runs
    // before an error or a cancellation have a result.
    let next_index = AtomicUsize::new(0);
    let is_stopped = AtomicBool::new(false);
    let results_by_thread = pool.broadcast(|_| {
        let mut results = Vec::new();
        while !is_stopped.load(Ordering::Relaxed) {
            let index = next_index.fetch_add(1, Ordering::Relaxed);
            if index >= count {
                break;
            }
            let result = run(index);
            if matches!(result, Ok(None) | Err(_)) {
                is_stopped.store(true, Ordering::Relaxed);
            }
            results.push((index, result));
        }
        results
    });

    let mut results: Vec<_> = results_by_thread.into_iter().flatten().collect();
    results.sort_unstable_by_key(|(index, _)| *index);

    // Stop at the first cancellation or error.
    results.into_iter().map_while(|(_, result)| result.transpose()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq)]
    struct FailedAt(Option<usize>);

    impl From<NoThreads> for FailedAt {
        fn from(_: NoThreads) -> FailedAt {
            FailedAt(None)
        }
    }

    #[test]
    fn first_error_is_returned_with_any_number_of_threads() {
        let run = |index| if index < 40 { Ok(Some(index)) } else { Err(FailedAt(Some(index))) };
        for threads in (1..=4).filter_map(NonZeroUsize::new) {
            assert_eq!(run_in_parallel(40, threads, &run), Ok((0..40).collect()));
            assert_eq!(run_in_parallel(100, threads, &run), Err(FailedAt(Some(40))));
        }
    }
}
