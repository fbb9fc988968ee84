//! Tracks the test case on which each thread works, so that a panic can name it.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};

use sim_core::Seed;

thread_local! {
    static ACTIVE_CASE: Cell<Option<Seed>> = const { Cell::new(None) };
}

/// Returns the seed of the test case that this thread is running or analysing.
#[must_use]
pub fn active_case() -> Option<Seed> {
    ACTIVE_CASE.get()
}

/// Does `work` on behalf of a test case. A task for another thread needs the [`active_case`] of its
/// parent, because a thread that waits for its own tasks also executes those of other test cases.
pub(crate) fn with_active_case<T>(case: Option<Seed>, work: impl FnOnce() -> T) -> T {
    let outer = ACTIVE_CASE.replace(case);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    ACTIVE_CASE.set(outer);

    // The `sim` program exits in its panic hook. A user of the library gets the seed from here.
    match (result, case) {
        (Ok(value), _) => value,
        (Err(_), Some(seed)) => panic!("the test case with seed {} has panicked", seed.0),
        (Err(payload), None) => panic::resume_unwind(payload),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::find_first::find_first;

    #[test]
    #[should_panic(expected = "the test case with seed 168 has panicked")]
    fn a_panic_names_its_test_case() {
        with_active_case(Some(Seed(168)), || panic!("a bug"));
    }

    #[test]
    fn parallel_tasks_belong_to_the_case_of_their_parent() {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(4).build().unwrap();
        let stray_task = |seed| {
            let find = || find_first(&[(); 500], |()| (active_case() != Some(seed)).then_some(()));
            with_active_case(Some(seed), find)
        };
        let found = pool.install(|| rayon::join(|| stray_task(Seed(1)), || stray_task(Seed(2))));
        assert_eq!(found, (None, None));
        assert_eq!(pool.install(active_case), None);
    }
}
