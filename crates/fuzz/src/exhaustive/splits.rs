//! Enumerates the sequences of partitions, keeping one sequence of each symmetry class.
//!
//! The classes are found one partition at a time. For each sequence that was kept, the possible
//! next partitions are grouped by the symmetries that leave the sequence unchanged.

use std::collections::BTreeSet;

use crate::cut::{paths, two_way_cut};
use crate::exhaustive::bounds::PartitionShape;
use crate::exhaustive::layout::ClusterLayout;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;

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
    fn new(shape: PartitionShape, one: u32, other: u32) -> UnitSplit {
        let is_ordered = (one.count_ones(), one) < (other.count_ones(), other);
        match is_ordered || shape == PartitionShape::OneWay {
            true => UnitSplit { shape, near: one, far: other },
            false => UnitSplit { shape, near: other, far: one },
        }
    }

    /// Returns the number of partitions of `units` units, saturating at `u64::MAX`.
    pub(super) fn count(shapes: &BTreeSet<PartitionShape>, units: usize) -> u64 {
        let halves = |units: usize| 2_u64.saturating_pow(units.saturating_sub(1) as u32) - 1;
        let count = |shape: &PartitionShape| match shape {
            PartitionShape::TwoWay => halves(units),
            PartitionShape::OneWay => halves(units).saturating_mul(2),
            PartitionShape::Bridged => halves(units.saturating_sub(1)).saturating_mul(units as u64),
        };
        shapes.iter().map(count).fold(0, u64::saturating_add)
    }

    /// Returns all partitions, ordered by shape and then by the size of the near side.
    fn all(shapes: &BTreeSet<PartitionShape>, units: usize) -> Vec<UnitSplit> {
        let everyone = (1_u32 << units) - 1;
        let mut sides: Vec<u32> = (1..everyone).collect();
        sides.sort_by_key(|side| side.count_ones());
        let mut all = Vec::new();
        for &shape in shapes {
            let bridges: Vec<u32> = match shape {
                PartitionShape::Bridged => (0..units).map(|unit| 1 << unit).collect(),
                _ => vec![0],
            };
            for &near in &sides {
                let splits = (bridges.iter().filter(|&bridge| bridge & near == 0))
                    .map(|bridge| UnitSplit::new(shape, near, everyone ^ near ^ bridge));
                all.extend(splits.filter(|split| split.near == near && split.far != 0));
            }
        }
        all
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

    pub(super) fn cuts(self, from: usize, to: usize) -> bool {
        self.cut_from(from) >> to & 1 == 1
    }

    /// Returns, for each unit, the set of units that it cannot send to while both partitions last.
    fn combined_with(self, other: UnitSplit, units: usize) -> Vec<u32> {
        (0..units).map(|from| self.cut_from(from) | other.cut_from(from)).collect()
    }

    fn cut_from(self, from: usize) -> u32 {
        if self.near >> from & 1 == 1 {
            self.far
        } else if self.far >> from & 1 == 1 && self.shape != PartitionShape::OneWay {
            self.near
        } else {
            0
        }
    }

    fn renamed(self, images: &[usize]) -> UnitSplit {
        let rename = |side: u32| {
            images.iter().enumerate().map(|(unit, image)| (side >> unit & 1) << image).sum()
        };
        UnitSplit::new(self.shape, rename(self.near), rename(self.far))
    }

    pub(super) fn fault(self, units: &[Vec<NodeNo>]) -> Fault {
        let nodes = |side: u32| {
            let units = units.iter().enumerate().filter(|(unit, _)| side >> unit & 1 == 1);
            let mut nodes: Vec<NodeNo> = units.flat_map(|(_, nodes)| nodes).copied().collect();
            nodes.sort_unstable();
            nodes
        };
        let (near, far) = (nodes(self.near), nodes(self.far));
        match self.shape {
            PartitionShape::TwoWay => Fault::Partition(vec![near]),
            PartitionShape::OneWay => Fault::Cut(paths(&near, &far)),
            PartitionShape::Bridged => two_way_cut(&near, &far),
        }
    }
}

/// One sequence of partitions from each symmetry class, for each length up to a limit.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SplitSequences {
    /// The sequences of each length.
    lists: Vec<Vec<SequenceEntry>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SequenceEntry {
    /// The index of the sequence's prefix in the previous list.
    prefix: u32,
    last: UnitSplit,
    /// Whether the last two partitions together cut the same paths as in an earlier sequence with
    /// this prefix, up to symmetry.
    repeats_overlap: bool,
}

impl SplitSequences {
    /// Returns `None` if there are too many sequences to enumerate.
    pub(super) fn of(
        layout: &ClusterLayout,
        shapes: &BTreeSet<PartitionShape>,
        length_max: usize,
    ) -> Option<SplitSequences> {
        let count = UnitSplit::count(shapes, layout.units.len());
        // Refuse early if a lower bound on the number of prefixes is too large. No class is larger
        // than the group, and partitions whose sides differ in size are never symmetric.
        let prefixes = |choices: u64| choices.saturating_pow(length_max as u32 - 1);
        let sizes = (layout.units.len() as u64 - 1) / 2;
        let symmetries = layout.graph.automorphisms().order;
        let prefixes_min = (prefixes(count) / symmetries).max(prefixes(sizes));
        if prefixes_min.saturating_mul(count) > CANDIDATES_MAX {
            return None;
        }
        let splits = UnitSplit::all(shapes, layout.units.len());
        let mut sequences = SplitSequences { lists: Vec::new() };
        for length in 0..length_max {
            let prefixes = sequences.count(length);
            if prefixes * count > CANDIDATES_MAX {
                return None;
            }
            let mut list = Vec::new();
            for prefix in 0..prefixes {
                let earlier = sequences.get(length, prefix);
                let symmetries = stabiliser(layout, &earlier);
                let units = layout.units.len();
                let mut overlaps = BTreeSet::new();
                for orbit in orbits(&splits, &symmetries, units) {
                    let last = orbit[0];
                    let mut repeats_overlap = false;
                    if let Some(previous) = earlier.last() {
                        repeats_overlap = !overlaps.insert(previous.combined_with(last, units));
                        overlaps.extend(
                            orbit[1..].iter().map(|&image| previous.combined_with(image, units)),
                        );
                    }
                    list.push(SequenceEntry { prefix: prefix as u32, last, repeats_overlap });
                }
            }
            sequences.lists.push(list);
        }
        Some(sequences)
    }

    pub(super) fn count(&self, length: usize) -> u64 {
        length.checked_sub(1).map_or(1, |list| self.lists[list].len() as u64)
    }

    /// Returns true if a sequence adds nothing to the search when its last two partitions overlap.
    pub(super) fn repeats_overlap(&self, length: usize, index: u64) -> bool {
        self.lists[length - 1][index as usize].repeats_overlap
    }

    pub(super) fn get(&self, length: usize, index: u64) -> Vec<UnitSplit> {
        let Some(shorter) = length.checked_sub(1) else { return Vec::new() };
        let SequenceEntry { prefix, last, .. } = self.lists[shorter][index as usize];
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
    let graph = sequence.iter().fold(graph.clone(), |graph, split| {
        let ends = |from: usize, to: usize| unit_of[from].zip(unit_of[to]);
        graph.with(|from, to| ends(from, to).is_some_and(|(from, to)| split.cuts(from, to)))
    });
    let on_units = |images: Vec<usize>| {
        let mut of_units = vec![0; units.len()];
        for (unit, image) in images.iter().enumerate().map(|(at, &to)| (unit_of[at], unit_of[to])) {
            if let Some((unit, image)) = unit.zip(image) {
                of_units[unit] = image;
            }
        }
        of_units
    };
    graph.automorphisms().generators.into_iter().map(on_units).collect()
}

/// Returns the orbits under the group that `symmetries` generate. Each starts with its first
/// partition in `splits`.
fn orbits(
    splits: &[UnitSplit],
    symmetries: &[Vec<usize>],
    units: usize,
) -> impl Iterator<Item = Vec<UnitSplit>> {
    let mut is_seen = vec![false; (units + 2) << units];
    let mut visit =
        move |split: UnitSplit| !std::mem::replace(&mut is_seen[split.index(units)], true);
    splits.iter().filter_map(move |&first| {
        if !visit(first) {
            return None;
        }
        let mut orbit = vec![first];
        let mut done = 0;
        while let Some(&split) = orbit.get(done) {
            let images = symmetries.iter().map(|images| split.renamed(images));
            orbit.extend(images.filter(|&image| visit(image)));
            done += 1;
        }
        Some(orbit)
    })
}
