//! Looking for the first of several things with all threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

/// What `look` finds at the first item at which it finds anything, however many threads there are.
///
/// Threads take the items one after another, so that few are looked at in vain behind that one. The `find_first` of rayon
/// begins in the middle, too.
pub(super) fn find_first<T: Sync, R: Send>(
    items: &[T],
    look: impl Fn(&T) -> Option<R> + Sync,
) -> Option<R> {
    let next = AtomicUsize::new(0);
    let first: Mutex<Option<(usize, R)>> = Mutex::new(None);
    let found = || first.lock().unwrap_or_else(PoisonError::into_inner);
    let search = || {
        loop {
            let place = next.fetch_add(1, Ordering::Relaxed);
            let is_behind = found().as_ref().is_some_and(|(before, _)| *before < place);
            let Some(item) = items.get(place).filter(|_| !is_behind) else { return };
            if let Some(result) = look(item) {
                let mut first = found();
                if first.as_ref().is_none_or(|(other, _)| place < *other) {
                    *first = Some((place, result));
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
    fn the_first_result_counts_whichever_comes_first() {
        let items: Vec<u64> = (0..100).collect();
        let jobs = rayon::ThreadPoolBuilder::new().num_threads(4).build().unwrap();
        for first in [0, 1, 7, 50, 99] {
            let look = |&item: &u64| {
                // Those behind the first one are ready before it.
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
