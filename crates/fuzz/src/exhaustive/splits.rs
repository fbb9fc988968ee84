//! Enumerates the sequences of partitions, keeping one sequence of each symmetry class.
//!
//! The classes are found one partition at a time. For each sequence that was kept, the possible
//! next partitions are grouped by the symmetries that leave the sequence unchanged.

use std::collections::BTreeSet;

use crate::exhaustive::bounds::PartitionShape;
use crate::exhaustive::layout::ClusterLayout;
use crate::faults::cut::{paths, two_way_cut};
use sim_core::SharedSort;
use sim_engine::{Fault, NodeNo};

/// The maximum number of sequences of one length to examine. This limits the enumeration to a few
/// seconds.
const CANDIDATES_MAX: u64 = 10_000_000;

/// One partition. The sides are bit sets of units, and a unit on neither side is the bridge.
///
/// The paths from `near` to `far` are cut. Unless the shape is one-way, so are the reverse paths,
/// and `near` is the smaller side.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UnitSplit {
    shape: PartitionShape,
    near: u32,
    far: u32,
}

impl UnitSplit {
    fn new(shape: PartitionShape, from: u32, to: u32) -> UnitSplit {
        let is_ordered = (from.count_ones(), from) < (to.count_ones(), to);
        if is_ordered || shape == PartitionShape::OneWay {
            UnitSplit { shape, near: from, far: to }
        } else {
            UnitSplit { shape, near: to, far: from }
        }
    }

    /// Returns the number of partitions of `units` units, saturating at `u64::MAX`.
    pub(super) fn count(shapes: &BTreeSet<PartitionShape>, units: usize) -> u64 {
        let counts = shapes.iter().map(|shape| match shape {
            PartitionShape::TwoWay => bipartitions(units),
            PartitionShape::OneWay => bipartitions(units).saturating_mul(2),
            // Any unit can be the bridge between the others.
            PartitionShape::Bridged => {
                bipartitions(units.saturating_sub(1)).saturating_mul(units as u64)
            }
        });
        counts.fold(0, u64::saturating_add)
    }

    /// Returns all partitions of `units` groups of nodes into a near and a far side, ordered by
    /// shape and then by the size of the near side. A bridge is a unit that belongs to neither
    /// side.
    fn all(shapes: &BTreeSet<PartitionShape>, units: usize) -> Vec<UnitSplit> {
        // Sides and bridges are bit sets of units.
        let all_units = (1_u32 << units) - 1;
        let mut sides: Vec<u32> = (1..all_units).collect();
        sides.shared_sort_by_key(|side| side.count_ones());

        let mut splits = Vec::new();
        for &shape in shapes {
            let bridges: Vec<u32> = match shape {
                PartitionShape::Bridged => (0..units).map(|unit| 1 << unit).collect(),
                _ => vec![0],
            };
            for &near in &sides {
                for &bridge in &bridges {
                    let far = all_units & !(near | bridge);
                    if bridge & near != 0 || far == 0 {
                        continue;
                    }

                    // If `new` swaps the sides, the partition is listed under its other side.
                    let split = UnitSplit::new(shape, near, far);
                    if split.near == near {
                        splits.push(split);
                    }
                }
            }
        }
        splits
    }

    /// Returns a unique number below `(units + 2) << units`.
    fn index(self, units: usize) -> usize {
        let block = match self.shape {
            PartitionShape::TwoWay => 0,
            PartitionShape::OneWay => 1,
            PartitionShape::Bridged => 2 + (self.near | self.far).trailing_ones() as usize,
        };
        block << units | self.near as usize
    }

    pub(super) fn cuts_path(self, from: usize, to: usize) -> bool {
        has_unit(self.unreachable_from(from), to)
    }

    /// Returns, for each unit, the set of units that it cannot send to while both partitions last.
    fn combined_with(self, other: UnitSplit, units: usize) -> Vec<u32> {
        (0..units).map(|from| self.unreachable_from(from) | other.unreachable_from(from)).collect()
    }

    /// Returns the set of units that `from` cannot send to.
    fn unreachable_from(self, from: usize) -> u32 {
        if has_unit(self.near, from) {
            self.far
        } else if has_unit(self.far, from) && self.shape != PartitionShape::OneWay {
            self.near
        } else {
            0
        }
    }

    fn permuted(self, images: &[usize]) -> UnitSplit {
        let rename = |side: u32| {
            images.iter().enumerate().map(|(unit, image)| (side >> unit & 1) << image).sum()
        };
        UnitSplit::new(self.shape, rename(self.near), rename(self.far))
    }

    pub(super) fn fault(self, units: &[Vec<NodeNo>]) -> Fault {
        let near = nodes_on(self.near, units);
        let far = nodes_on(self.far, units);
        match self.shape {
            PartitionShape::TwoWay => Fault::Partition(vec![near]),
            PartitionShape::OneWay => Fault::Cut(paths(&near, &far)),
            PartitionShape::Bridged => two_way_cut(&near, &far),
        }
    }
}

/// Returns the number of ways to divide `units` units into two non-empty sides.
fn bipartitions(units: usize) -> u64 {
    2_u64.saturating_pow(units.saturating_sub(1) as u32) - 1
}

fn has_unit(side: u32, unit: usize) -> bool {
    (side >> unit) & 1 == 1
}

/// Returns the nodes on one side of a partition, in ascending order.
fn nodes_on(side: u32, units: &[Vec<NodeNo>]) -> Vec<NodeNo> {
    let mut nodes = Vec::new();
    for (unit, members) in units.iter().enumerate() {
        if has_unit(side, unit) {
            nodes.extend_from_slice(members);
        }
    }
    nodes.sort_unstable();
    nodes
}

/// One sequence of partitions from each symmetry class, for each length up to a limit.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SplitSequences {
    /// The sequences of each length.
    by_length: Vec<Vec<SequenceEntry>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SequenceEntry {
    /// The index of the sequence's prefix in the previous list.
    prefix: u32,
    last: UnitSplit,
    /// Whether the last two partitions together cut the same paths as in an earlier sequence with
    /// this prefix, up to symmetry.
    is_duplicate_overlap: bool,
}

impl SplitSequences {
    /// Enumerates the sequences of up to `length_max` partitions, keeping one from each class of
    /// symmetric sequences. Returns `None` if there are too many.
    pub(super) fn of(
        layout: &ClusterLayout,
        shapes: &BTreeSet<PartitionShape>,
        length_max: usize,
    ) -> Option<SplitSequences> {
        // Refuse early if even a lower bound on the work for the longest sequences is too large.
        let split_count = UnitSplit::count(shapes, layout.units.len());
        let prefixes_min = min_class_count(layout, split_count, length_max as u32 - 1);
        if prefixes_min.saturating_mul(split_count) > CANDIDATES_MAX {
            return None;
        }

        let splits = UnitSplit::all(shapes, layout.units.len());
        let mut sequences = SplitSequences { by_length: Vec::new() };
        for length in 0..length_max {
            if sequences.count(length) * split_count > CANDIDATES_MAX {
                return None;
            }
            let longer = sequences.extensions(length, layout, &splits);
            sequences.by_length.push(longer);
        }
        Some(sequences)
    }

    /// Extends each sequence of `length` by one partition from each symmetry class.
    fn extensions(
        &self,
        length: usize,
        layout: &ClusterLayout,
        splits: &[UnitSplit],
    ) -> Vec<SequenceEntry> {
        let units = layout.units.len();
        let mut entries = Vec::new();
        for prefix_index in 0..self.count(length) {
            let prefix_splits = self.get(length, prefix_index);
            let symmetries = stabiliser(layout, &prefix_splits);

            let mut seen_overlaps = BTreeSet::new();
            for orbit in orbits(splits, &symmetries, units) {
                // The first partition of an orbit represents all of them.
                let last = orbit[0];

                // Different partitions can cut the same paths when added to the previous one.
                let mut is_duplicate_overlap = false;
                if let Some(previous) = prefix_splits.last() {
                    let is_new = seen_overlaps.insert(previous.combined_with(last, units));
                    is_duplicate_overlap = !is_new;
                    for &symmetric in &orbit[1..] {
                        seen_overlaps.insert(previous.combined_with(symmetric, units));
                    }
                }
                entries.push(SequenceEntry {
                    prefix: prefix_index as u32,
                    last,
                    is_duplicate_overlap,
                });
            }
        }
        entries
    }

    pub(super) fn count(&self, length: usize) -> u64 {
        length.checked_sub(1).map_or(1, |list| self.by_length[list].len() as u64)
    }

    /// Returns true if a sequence adds nothing to the search when its last two partitions overlap.
    pub(super) fn is_duplicate_overlap(&self, length: usize, index: u64) -> bool {
        self.by_length[length - 1][index as usize].is_duplicate_overlap
    }

    pub(super) fn get(&self, length: usize, index: u64) -> Vec<UnitSplit> {
        let Some(shorter) = length.checked_sub(1) else { return Vec::new() };
        let SequenceEntry { prefix, last, .. } = self.by_length[shorter][index as usize];
        let mut sequence = self.get(shorter, prefix.into());
        sequence.push(last);
        sequence
    }
}

/// Returns permutations of the units that generate the symmetries which leave `sequence` unchanged.
fn stabiliser(layout: &ClusterLayout, sequence: &[UnitSplit]) -> Vec<Vec<usize>> {
    let ClusterLayout { units, unit_of, graph, .. } = layout;
    if !graph.is_searchable() {
        return Vec::new();
    }

    // Label the edges that each partition cuts, so that automorphisms must preserve them.
    let mut graph = graph.clone();
    for split in sequence {
        graph = graph.with_relation(|from, to| match (unit_of[from], unit_of[to]) {
            (Some(from_unit), Some(to_unit)) => split.cuts_path(from_unit, to_unit),
            _ => false,
        });
    }

    // Translate each permutation of the vertices into one of the units.
    let mut permutations = Vec::new();
    for vertex_images in graph.automorphisms().generators {
        let mut unit_images = vec![0; units.len()];
        for (vertex, image) in vertex_images.into_iter().enumerate() {
            if let Some(unit) = unit_of[vertex]
                && let Some(unit_image) = unit_of[image]
            {
                unit_images[unit] = unit_image;
            }
        }
        permutations.push(unit_images);
    }
    permutations
}

/// Returns a lower bound on the number of symmetry classes among the sequences of `length`.
fn min_class_count(layout: &ClusterLayout, split_count: u64, length: u32) -> u64 {
    // No class is larger than the group of symmetries.
    let by_group_order = split_count.saturating_pow(length) / layout.graph.automorphisms().order;

    // Partitions whose sides differ in size are never symmetric.
    let side_sizes = (layout.units.len() as u64 - 1) / 2;
    by_group_order.max(side_sizes.saturating_pow(length))
}

/// Groups `splits` into orbits: sets of partitions that `symmetries`, which are permutations of the
/// units, map to each other. Each orbit starts with its first partition in `splits`.
fn orbits(
    splits: &[UnitSplit],
    symmetries: &[Vec<usize>],
    unit_count: usize,
) -> impl Iterator<Item = Vec<UnitSplit>> {
    // The table covers every value of `UnitSplit::index`.
    let mut is_seen = vec![false; (unit_count + 2) << unit_count];
    splits.iter().filter_map(move |&first| {
        let first_index = first.index(unit_count);
        if is_seen[first_index] {
            return None;
        }
        is_seen[first_index] = true;

        // Search breadth first, with the orbit as the queue.
        let mut orbit = vec![first];
        let mut next = 0;
        while let Some(&split) = orbit.get(next) {
            for symmetry in symmetries {
                let image = split.permuted(symmetry);
                let index = image.index(unit_count);
                if !is_seen[index] {
                    is_seen[index] = true;
                    orbit.push(image);
                }
            }
            next += 1;
        }
        Some(orbit)
    })
}
