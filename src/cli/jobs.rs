//! `--jobs`: the thread pool for commands that run simulations in parallel.

use std::num::NonZeroUsize;

use crate::cli::args::JobsArgs;
use crate::cli::error::{CliError, CliResult};

/// Returns the number of threads to use.
pub(super) fn count(args: &JobsArgs) -> NonZeroUsize {
    let requested = args.jobs.and_then(|jobs| NonZeroUsize::new(jobs.into()));
    requested.or_else(|| std::thread::available_parallelism().ok()).unwrap_or(NonZeroUsize::MIN)
}

pub(super) fn pool(args: &JobsArgs) -> CliResult<rayon::ThreadPool> {
    rayon::ThreadPoolBuilder::new()
        .num_threads(count(args).get())
        .build()
        .map_err(thread_spawn_error)
}

/// Builds the error for a failure to spawn threads.
pub(super) fn thread_spawn_error(error: impl ToString) -> CliError {
    CliError::usage(error.to_string(), "try `--jobs 1`")
}
