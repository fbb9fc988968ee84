//! Finds the symmetries of a cluster, as the automorphisms of a labelled graph.

use sim_analysis::equivalence::first_occurrence_indices;

/// The largest graph whose symmetries are searched for.
const VERTICES_MAX: usize = 64;
/// The maximum number of backtracking steps for one automorphism. Missing a symmetry is safe,
/// because the search then merely runs some equivalent schedules.
const STEPS_MAX: u32 = 10_000;

/// A complete directed graph with labelled edges. The label of a loop is the colour of its vertex.
#[derive(Debug, Clone)]
pub(super) struct LabelledGraph {
    size: usize,
    labels: Vec<u32>,
}

/// A group of automorphisms.
pub(super) struct Automorphisms {
    /// Permutations that generate the group. Each lists the image of every vertex.
    pub(super) generators: Vec<Vec<usize>>,
    /// The size of the group, saturating at `u64::MAX`.
    pub(super) order: u64,
}

impl LabelledGraph {
    pub(super) fn new(size: usize, label: impl Fn(usize, usize) -> u32) -> LabelledGraph {
        let labels = (0..size * size).map(|index| label(index / size, index % size)).collect();
        LabelledGraph { size, labels }
    }

    fn label(&self, from: usize, to: usize) -> u32 {
        self.labels[from * self.size + to]
    }

    /// Returns a copy whose automorphisms must also preserve `relation`.
    pub(super) fn with_relation(&self, relation: impl Fn(usize, usize) -> bool) -> LabelledGraph {
        let label = |from, to| self.label(from, to) << 1 | u32::from(relation(from, to));
        LabelledGraph::new(self.size, label)
    }

    /// Returns true if the graph is small enough for [`LabelledGraph::automorphisms`] to search.
    pub(super) fn is_searchable(&self) -> bool {
        self.size <= VERTICES_MAX
    }

    /// Returns the generators and the order of the graph's automorphism group, by building a
    /// stabiliser chain. For each vertex, from the last to the first, it finds the automorphisms
    /// that move this vertex and fix all earlier ones.
    pub(super) fn automorphisms(&self) -> Automorphisms {
        let mut group = Automorphisms { generators: Vec::new(), order: 1 };
        if !self.is_searchable() {
            return group;
        }

        let classes = self.vertex_classes();
        for vertex in (0..self.size).rev() {
            // A new generator is only needed for an image that the earlier ones do not reach.
            let mut reached = orbit(vertex, &group.generators);
            for image in vertex + 1..self.size {
                if reached.contains(&image) {
                    continue;
                }
                if let Some(generator) = self.find_automorphism(vertex, image, &classes) {
                    group.generators.push(generator);
                    reached = orbit(vertex, &group.generators);
                }
            }

            // The order of the group is the product of the orbit sizes along the chain.
            group.order = group.order.saturating_mul(reached.len() as u64);
        }
        group
    }

    /// Searches for an automorphism that maps `vertex` to `image` and fixes all earlier vertices.
    fn find_automorphism(
        &self,
        vertex: usize,
        image: usize,
        classes: &[usize],
    ) -> Option<Vec<usize>> {
        let mut images = (0..vertex).collect();
        let mut steps_left = STEPS_MAX;
        let is_complete = self.extend_mapping(&mut images, image, classes, &mut steps_left);
        is_complete.then_some(images)
    }

    /// Classifies the vertices by their edges. An automorphism keeps each vertex in its class.
    fn vertex_classes(&self) -> Vec<usize> {
        let mut profiles = Vec::with_capacity(self.size);
        for vertex in 0..self.size {
            let mut edges: Vec<_> = (0..self.size)
                .map(|peer| (self.label(vertex, peer), self.label(peer, vertex), self.colour(peer)))
                .collect();
            edges.sort_unstable();
            profiles.push((self.colour(vertex), edges));
        }
        first_occurrence_indices(&profiles)
    }

    fn colour(&self, vertex: usize) -> u32 {
        self.label(vertex, vertex)
    }

    /// Maps the next vertex to `image`, and tries to complete `images` to an automorphism. This is
    /// a backtracking search, which returns false and leaves `images` unchanged if there is no
    /// solution within `steps_left`.
    fn extend_mapping(
        &self,
        images: &mut Vec<usize>,
        image: usize,
        classes: &[usize],
        steps_left: &mut u32,
    ) -> bool {
        let vertex = images.len();
        if *steps_left == 0
            || classes[vertex] != classes[image]
            || !self.is_consistent(images, image)
        {
            return false;
        }
        *steps_left -= 1;

        images.push(image);
        if images.len() == self.size {
            return true;
        }
        for next_image in 0..self.size {
            if self.extend_mapping(images, next_image, classes, steps_left) {
                return true;
            }
        }

        // No image suits the following vertex, so backtrack.
        images.pop();
        false
    }

    /// Returns true if `image` is unused, and mapping the next vertex to it preserves all edges to
    /// and from the vertices that are already mapped.
    fn is_consistent(&self, images: &[usize], image: usize) -> bool {
        let vertex = images.len();
        images.iter().enumerate().all(|(earlier, &earlier_image)| {
            earlier_image != image
                && self.label(vertex, earlier) == self.label(image, earlier_image)
                && self.label(earlier, vertex) == self.label(earlier_image, image)
        })
    }
}

fn orbit(vertex: usize, generators: &[Vec<usize>]) -> Vec<usize> {
    let mut orbit = vec![vertex];
    let mut done = 0;
    while let Some(&next) = orbit.get(done) {
        for generator in generators {
            if !orbit.contains(&generator[next]) {
                orbit.push(generator[next]);
            }
        }
        done += 1;
    }
    orbit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_relation_narrows_the_group() {
        let complete = LabelledGraph::new(5, |_, _| 0);
        assert_eq!(complete.automorphisms().order, 120);

        let ring = complete.with_relation(|from, to| matches!(from.abs_diff(to), 1 | 4));
        assert_eq!(ring.automorphisms().order, 10);

        let directed_ring = ring.with_relation(|from, to| (from + 1) % 5 == to);
        assert_eq!(directed_ring.automorphisms().order, 5);
    }
}
