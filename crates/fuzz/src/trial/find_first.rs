//! A deterministic parallel search.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::trial::active_case::{active_case, with_active_case};

/// Returns the first `Some` that `check` produces, in item order. The result does not depend on the
/// number of threads.
///
/// Threads claim items in order, so little work is wasted on items after the first match. In
/// contrast, Rayon's `find_first` splits the slice, so some threads start in the middle.
pub(crate) fn find_first<T: Sync, R: Send>(
    items: &[T],
    check: impl Fn(&T) -> Option<R> + Sync,
) -> Option<R> {
    let search = SharedSearch { next_index: AtomicUsize::new(0), matches: Mutex::default() };
    let case = active_case();
    rayon::scope(|scope| {
        // The current thread is one of the workers.
        let workers = rayon::current_num_threads().min(items.len());
        for _ in 1..workers {
            scope.spawn(|_| with_active_case(case, || search.work(items, &check)));
        }
        search.work(items, &check);
    });

    let (_, result) = search.matches().pop_first()?;
    Some(result)
}

struct SharedSearch<R> {
    next_index: AtomicUsize,
    /// The results by item index. Each worker adds at most one.
    matches: Mutex<BTreeMap<usize, R>>,
}

impl<R> SharedSearch<R> {
    fn matches(&self) -> MutexGuard<'_, BTreeMap<usize, R>> {
        self.matches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Claims and checks items until one matches, or until another worker has an earlier match.
    fn work<T>(&self, items: &[T], check: impl Fn(&T) -> Option<R>) {
        loop {
            let index = self.next_index.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(index) else { return };
            if self.matches().keys().any(|&matched| matched < index) {
                return;
            }

            if let Some(result) = check(item) {
                self.matches().insert(index, result);
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_index_wins_regardless_of_timing() {
        let items: Vec<u64> = (0..100).collect();
        let jobs = rayon::ThreadPoolBuilder::new().num_threads(4).build().unwrap();
        for first in [0, 1, 7, 50, 99] {
            let look = |&item: &u64| {
                // Make later matches finish before the first one.
                std::thread::sleep(std::time::Duration::from_micros(
                    u64::from(item == first) * 500,
                ));
                (item >= first).then_some(item)
            };
            assert_eq!(jobs.install(|| find_first(&items, look)), Some(first));
        }
        assert_eq!(jobs.install(|| find_first(&items, |_| None::<()>)), None);
        assert_eq!(find_first(&[], |_: &u64| Some(())), None);
    }
}
