//! A deterministic parallel search.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

/// Returns the first `Some` that `check` produces, in item order. The result does not depend on the
/// number of threads.
///
/// Threads claim items in order, so little work is wasted on items after the first match. In
/// contrast, Rayon's `find_first` splits the slice, so some threads start in the middle.
pub(crate) fn find_first<T: Sync, R: Send>(
    items: &[T],
    check: impl Fn(&T) -> Option<R> + Sync,
) -> Option<R> {
    let next = AtomicUsize::new(0);
    let first: Mutex<Option<(usize, R)>> = Mutex::new(None);
    let found = || first.lock().unwrap_or_else(PoisonError::into_inner);
    let search = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let is_behind = found().as_ref().is_some_and(|(before, _)| *before < index);
            let Some(item) = items.get(index).filter(|_| !is_behind) else { return };
            if let Some(result) = check(item) {
                let mut first = found();
                if first.as_ref().is_none_or(|(other, _)| index < *other) {
                    *first = Some((index, result));
                }
                return;
            }
        }
    };
    rayon::scope(|scope| {
        for _ in 1..rayon::current_num_threads().min(items.len()) {
            scope.spawn(|_| search());
        }
        search();
    });
    let first = first.into_inner().unwrap_or_else(PoisonError::into_inner);
    first.map(|(_, result)| result)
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
