//! Finds the symmetries of a cluster, as the automorphisms of a labelled graph.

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
        let labels = (0..size * size).map(|at| label(at / size, at % size)).collect();
        LabelledGraph { size, labels }
    }

    fn label(&self, from: usize, to: usize) -> u32 {
        self.labels[from * self.size + to]
    }

    /// Returns a copy whose automorphisms must also preserve `relation`.
    pub(super) fn with(&self, relation: impl Fn(usize, usize) -> bool) -> LabelledGraph {
        let label = |from, to| self.label(from, to) << 1 | u32::from(relation(from, to));
        LabelledGraph::new(self.size, label)
    }

    /// Returns true if the graph is small enough for [`LabelledGraph::automorphisms`] to search.
    pub(super) fn is_searchable(&self) -> bool {
        self.size <= VERTICES_MAX
    }

    /// Builds a stabiliser chain. For each vertex, from the last to the first, it finds the
    /// automorphisms that move this vertex and fix all earlier ones.
    pub(super) fn automorphisms(&self) -> Automorphisms {
        let mut group = Automorphisms { generators: Vec::new(), order: 1 };
        if !self.is_searchable() {
            return group;
        }
        let classes = self.classes();
        for vertex in (0..self.size).rev() {
            let mut reached = orbit(vertex, &group.generators);
            for image in vertex + 1..self.size {
                let (mut images, mut steps): (Vec<usize>, _) = ((0..vertex).collect(), STEPS_MAX);
                if !reached.contains(&image)
                    && self.extend(&mut images, image, &classes, &mut steps)
                {
                    group.generators.push(images);
                    reached = orbit(vertex, &group.generators);
                }
            }
            group.order = group.order.saturating_mul(reached.len() as u64);
        }
        group
    }

    /// Classifies the vertices by their edges. An automorphism keeps each vertex in its class.
    fn classes(&self) -> Vec<usize> {
        let edges = |vertex| {
            let edge = |to| (self.label(vertex, to), self.label(to, vertex), self.label(to, to));
            let mut edges: Vec<_> = (0..self.size).map(edge).collect();
            edges.sort_unstable();
            (self.label(vertex, vertex), edges)
        };
        first_equal(&(0..self.size).map(edges).collect::<Vec<_>>())
    }

    /// Maps the next vertex to `image`, and tries to complete `images` to an automorphism.
    fn extend(
        &self,
        images: &mut Vec<usize>,
        image: usize,
        classes: &[usize],
        steps: &mut u32,
    ) -> bool {
        let vertex = images.len();
        let keeps_edges = |(other, &its_image): (usize, &usize)| {
            its_image != image
                && self.label(vertex, other) == self.label(image, its_image)
                && self.label(other, vertex) == self.label(its_image, image)
        };
        if *steps == 0
            || classes[vertex] != classes[image]
            || !images.iter().enumerate().all(keeps_edges)
        {
            return false;
        }
        *steps -= 1;
        images.push(image);
        let is_complete = images.len() == self.size
            || (0..self.size).any(|next| self.extend(images, next, classes, steps));
        if !is_complete {
            images.pop();
        }
        is_complete
    }
}

fn orbit(vertex: usize, generators: &[Vec<usize>]) -> Vec<usize> {
    let (mut orbit, mut done) = (vec![vertex], 0);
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

/// Returns the index of the first equal value for each value.
pub(super) fn first_equal<T: PartialEq>(values: &[T]) -> Vec<usize> {
    let first = |value| values.iter().take_while(|other| *other != value).count();
    values.iter().map(first).collect()
}
