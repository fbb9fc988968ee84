//! A stable sort that is compiled only once.
//!
//! The standard library's sort is instantiated for every closure, at a cost of about 12 kB of
//! machine code each. These methods sort indices through a dynamic comparison instead, so all
//! callers share one instance. They allocate, so code that runs for every event should not use them.

use std::cmp::Ordering;

/// Equivalents of the stable sorts of slices.
pub trait SharedSort<T> {
    fn shared_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    fn shared_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.shared_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    fn shared_sort_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    fn shared_sort(&mut self)
    where
        T: Ord,
    {
        self.shared_sort_by(T::cmp);
    }
}

impl<T> SharedSort<T> for [T] {
    fn shared_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indices(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }

    fn shared_sort_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        if self.len() < 2 {
            return;
        }
        let keys: Vec<K> = self.iter().map(key).collect();
        let order = sorted_indices(keys.len(), &mut |a, b| keys[a].cmp(&keys[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

fn sorted_indices(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indices: Vec<usize> = (0..len).collect();
    indices.sort_by(|&a, &b| compare(a, b));
    indices
}

/// Moves the element at `sources[i]` to position `i`, by following each cycle of the permutation.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut position = start;
        loop {
            // A position that is its own source is finished.
            let source = std::mem::replace(&mut sources[position], position);
            if source == start {
                break;
            }
            swap(position, source);
            position = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agrees_with_the_standard_stable_sort_on_all_short_inputs() {
        for len in 0..=5 {
            for digits in 0..5_u32.pow(len) {
                let input: Vec<(u32, u32)> =
                    (0..len).map(|index| (digits / 5_u32.pow(index) % 5, index)).collect();
                let mut expected = input.clone();
                expected.sort_by_key(|&(key, _)| key);

                let mut by_key = input.clone();
                by_key.shared_sort_by_key(|&(key, _)| key);
                assert_eq!(by_key, expected);

                let mut by_cached_key = input;
                by_cached_key.shared_sort_by_cached_key(|&(key, _)| key);
                assert_eq!(by_cached_key, expected);
            }
        }
    }
}
