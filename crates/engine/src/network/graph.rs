//! Reachability between sites, stored as a directed graph of impaired paths.
//!
//! Only impaired paths have an edge. A large healthy network therefore takes almost no memory, and
//! the active faults can be listed by iterating over the edges.

use std::fmt;
use std::hash::{BuildHasherDefault, Hasher};

use petgraph::Directed;
use petgraph::algo::tarjan_scc;
use petgraph::dot::{Config, Dot};
use petgraph::graph::{DiGraph, EdgeReference};
use petgraph::graphmap::GraphMap;
use petgraph::visit::EdgeRef as _;

use crate::network::{NodeNo, Site};
use sim_core::Span;

/// The impairments on the path from one site to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Path {
    /// Whether the path drops all traffic.
    pub cut: bool,
    /// Extra latency on top of the base latency.
    pub delay: Delay,
    /// The segment loss rate in parts per thousand.
    pub loss_per_mille: u16,
}

/// A range of extra latency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Delay {
    /// The minimum.
    pub low: Span,
    /// The maximum.
    pub high: Span,
}

impl Delay {
    /// No extra latency.
    pub const NONE: Delay = Delay { low: Span::ZERO, high: Span::ZERO };
}

impl From<Span> for Delay {
    fn from(fixed: Span) -> Delay {
        Delay { low: fixed, high: fixed }
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.low == self.high {
            write!(f, "{}", self.low)
        } else {
            write!(f, "{}..{}", self.low, self.high)
        }
    }
}

impl Path {
    pub(crate) const INTACT: Path = Path { cut: false, delay: Delay::NONE, loss_per_mille: 0 };

    /// Returns true if the path is cut or loses every segment.
    #[must_use]
    pub const fn is_closed(self) -> bool {
        self.cut || self.loss_per_mille >= 1_000
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        if self.cut {
            f.write_str("cut")?;
            separator = ", ";
        }
        if self.delay != Delay::NONE {
            write!(f, "{separator}+{}", self.delay)?;
            separator = ", ";
        }
        if self.loss_per_mille != 0 {
            write!(f, "{separator}{}/1000 lost", self.loss_per_mille)?;
        }
        Ok(())
    }
}

/// A fast hasher for site pairs and ports. It is not randomly seeded, so performance is the same on
/// every machine.
#[derive(Debug, Clone, Copy, Default)]
pub struct SiteHasher(u64);

impl SiteHasher {
    #[inline]
    fn mix(&mut self, word: u64) {
        let mixed = (self.0.rotate_left(5) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = mixed ^ (mixed >> 32);
    }
}

impl Hasher for SiteHasher {
    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.mix(byte.into());
        }
    }

    #[inline]
    fn write_u16(&mut self, number: u16) {
        self.mix(number.into());
    }

    #[inline]
    fn write_u32(&mut self, number: u32) {
        self.mix(number.into());
    }

    #[inline]
    fn write_u128(&mut self, number: u128) {
        self.mix(number as u64);
        self.mix((number >> 64) as u64);
    }

    #[inline]
    fn write_isize(&mut self, number: isize) {
        self.mix(number as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}

/// A summary of a [`Path`] in one byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PathKind {
    Intact,
    OnlyCut,
    Other,
}

const ONLY_CUT: Path = Path { cut: true, ..Path::INTACT };

/// The network graph. Its vertices are sites and its edges are impaired paths.
#[derive(Debug, Clone)]
pub struct Paths {
    graph: GraphMap<Site, Path, Directed, BuildHasherDefault<SiteHasher>>,
    /// A row-major matrix of all paths, which spares most messages a lookup in the graph. It is
    /// empty until a path is impaired.
    rows: Vec<PathKind>,
    /// The number of sites, which is also the row length of the matrix.
    sites: usize,
}

impl Paths {
    /// Creates a healthy network with the given number of nodes.
    #[must_use]
    pub fn new(nodes: u32) -> Paths {
        let mut graph = GraphMap::default();
        for node in (0..nodes).map(NodeNo) {
            graph.add_node(Site::Node(node));
        }
        graph.add_node(Site::Clients);
        let sites = graph.node_count();
        Paths { graph, rows: Vec::new(), sites }
    }

    #[must_use]
    #[inline]
    pub fn between(&self, from: Site, to: Site) -> Path {
        match self.matrix_index(from, to).map(|index| self.rows[index]) {
            Some(PathKind::Intact) => Path::INTACT,
            Some(PathKind::OnlyCut) => ONLY_CUT,
            Some(PathKind::Other) | None => {
                self.graph.edge_weight(from, to).copied().unwrap_or_default()
            }
        }
    }

    /// Returns the index of a path in the dense matrix, if it is stored there.
    #[inline]
    fn matrix_index(&self, from: Site, to: Site) -> Option<usize> {
        if self.rows.is_empty() {
            return None;
        }
        let row = self.site_index(from)?;
        let column = self.site_index(to)?;
        Some(row * self.sites + column)
    }

    /// Returns a site's row and column in the dense matrix, if it has one.
    #[inline]
    fn site_index(&self, site: Site) -> Option<usize> {
        match site {
            Site::Clients => Some(0),
            Site::Node(node) => Some(node.index() + 1).filter(|&index| index < self.sites),
            Site::Beside(_) => None,
        }
    }

    fn set(&mut self, from: Site, to: Site, path: Path) {
        if path == Path::INTACT {
            self.graph.remove_edge(from, to);
        } else {
            self.graph.add_edge(from, to, path);
            self.rows.resize(self.sites * self.sites, PathKind::Intact);
        }
        if let Some(index) = self.matrix_index(from, to) {
            self.rows[index] = match path {
                Path::INTACT => PathKind::Intact,
                ONLY_CUT => PathKind::OnlyCut,
                _ => PathKind::Other,
            };
        }
    }

    /// Returns true if no path is impaired.
    #[must_use]
    pub fn all_intact(&self) -> bool {
        self.graph.edge_count() == 0
    }

    /// Returns the impaired paths in the order they were first impaired.
    pub fn impaired(&self) -> impl Iterator<Item = (Site, Site, Path)> {
        self.graph.all_edges().map(|(from, to, path)| (from, to, *path))
    }

    /// Modifies the path in one direction. A site's path to itself cannot be impaired.
    pub fn change(&mut self, from: Site, to: Site, change: impl FnOnce(&mut Path)) {
        if from == to {
            return;
        }
        let mut path = self.between(from, to);
        change(&mut path);
        self.set(from, to, path);
    }

    /// Cuts all paths between nodes in different groups. Nodes that are not listed form one extra
    /// group. Clients can still reach every node.
    pub fn partition(&mut self, groups: &[Vec<NodeNo>]) {
        let nodes: Vec<NodeNo> = self.nodes().collect();
        let mut group_of = vec![groups.len(); nodes.len()];
        for (number, group) in groups.iter().enumerate() {
            for node in group {
                group_of[node.index()] = number;
            }
        }

        for &from in &nodes {
            for &to in &nodes {
                if group_of[from.index()] != group_of[to.index()] {
                    self.change(Site::Node(from), Site::Node(to), |path| path.cut = true);
                }
            }
        }
    }

    /// Restores all cut paths, keeping any delay and packet loss.
    pub fn heal(&mut self) {
        let still_impaired: Vec<(Site, Site, Path)> = self
            .impaired()
            .map(|(from, to, path)| (from, to, Path { cut: false, ..path }))
            .filter(|(_, _, path)| *path != Path::INTACT)
            .collect();

        // Every site except `Site::Clients` is a node.
        *self = Paths::new(self.sites as u32 - 1);
        for (from, to, path) in still_impaired {
            self.set(from, to, path);
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeNo> {
        self.graph.nodes().filter_map(Site::node)
    }

    /// Returns the complete graph, with an edge for every ordered pair of sites.
    #[must_use]
    fn complete_graph(&self) -> DiGraph<Site, Path> {
        let mut graph = DiGraph::new();
        let sites: Vec<_> = self.graph.nodes().map(|site| (site, graph.add_node(site))).collect();
        for &(from, from_ix) in &sites {
            for &(to, to_ix) in sites.iter().filter(|(to, _)| *to != from) {
                graph.add_edge(from_ix, to_ix, self.between(from, to));
            }
        }
        graph
    }

    /// Renders the graph in DOT format. Two sites with intact paths in both directions are joined
    /// by a plain line. An impaired path is drawn as a labelled arrow.
    #[must_use]
    pub fn to_dot(&self, name: impl Fn(Site) -> String) -> String {
        let graph = self.graph_to_draw();
        let node_attributes = |_: &DiGraph<Site, Path>, (_, site): (_, &Site)| {
            format!("label = \"{}\"", name(*site).escape_default())
        };
        let config = [Config::EdgeNoLabel, Config::NodeNoLabel];
        let dot =
            Dot::with_attr_getters(&graph, &config, &Paths::edge_attributes, &node_attributes);
        format!("{dot:?}")
    }

    /// Returns a graph with one edge for each healthy pair of sites, and two for any other pair.
    fn graph_to_draw(&self) -> DiGraph<Site, Path> {
        let mut graph = DiGraph::new();
        let sites: Vec<_> = self.graph.nodes().map(|site| (site, graph.add_node(site))).collect();

        for (index, &(from, from_ix)) in sites.iter().enumerate() {
            for &(to, to_ix) in &sites[index + 1..] {
                let forward = self.between(from, to);
                let back = self.between(to, from);
                graph.add_edge(from_ix, to_ix, forward);
                if forward != Path::INTACT || back != Path::INTACT {
                    graph.add_edge(to_ix, from_ix, back);
                }
            }
        }
        graph
    }

    /// Returns the DOT attributes for an edge of `graph_to_draw`.
    fn edge_attributes(graph: &DiGraph<Site, Path>, edge: EdgeReference<'_, Path>) -> String {
        let path = *edge.weight();
        let is_healthy_pair = graph.find_edge(edge.target(), edge.source()).is_none();
        if is_healthy_pair {
            "dir = none color = gray".to_owned()
        } else if path == Path::INTACT {
            "color = gray".to_owned()
        } else if path.cut {
            format!("label = \"{path}\" color = red style = dashed")
        } else {
            format!("label = \"{path}\" color = orange")
        }
    }

    /// Returns the strongly connected components of the node graph, in sorted order. A single
    /// component means there is no partition.
    #[must_use]
    pub fn components(&self) -> Vec<Vec<NodeNo>> {
        // Leave out the client sites and the cut paths.
        let reachable = self
            .complete_graph()
            .filter_map(|_, site| site.node(), |_, path| (!path.cut).then_some(()));

        let mut sides = Vec::new();
        for component in tarjan_scc(&reachable) {
            let mut side: Vec<NodeNo> = component.into_iter().map(|ix| reachable[ix]).collect();
            side.sort_unstable();
            sides.push(side);
        }
        sides.sort_unstable();
        sides
    }

    /// Asserts that the dense matrix matches the graph.
    pub(super) fn audit(&self) {
        let mut edges = 0;
        for (from, to, path) in self.impaired() {
            assert_eq!(self.between(from, to), path, "stale path matrix");
            edges += usize::from(self.matrix_index(from, to).is_some());
        }
        let impaired = self.rows.iter().filter(|&&kind| kind != PathKind::Intact).count();
        assert_eq!(impaired, edges, "stale path matrix");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(node: u32) -> Site {
        Site::Node(NodeNo(node))
    }

    fn group(nodes: &[u32]) -> Vec<NodeNo> {
        nodes.iter().copied().map(NodeNo).collect()
    }

    #[test]
    fn partition_cuts_only_between_groups() {
        let mut paths = Paths::new(5);
        paths.partition(&[group(&[0, 1]), group(&[2])]);
        assert!(paths.between(site(0), site(2)).cut && paths.between(site(2), site(0)).cut);
        assert!(!paths.between(site(0), site(1)).cut && !paths.between(site(3), site(4)).cut);
        assert!(paths.between(site(1), site(3)).cut, "unlisted nodes should form their own group");
        assert!(!paths.between(Site::Clients, site(2)).cut, "clients should reach every node");
        assert_eq!(paths.components(), [group(&[0, 1]), group(&[2]), group(&[3, 4])]);
    }

    #[test]
    fn heal_restores_cuts_and_keeps_delays() {
        let mut paths = Paths::new(3);
        paths.change(site(0), site(1), |path| path.delay = Span::millis(5).into());
        paths.partition(&[group(&[0])]);
        assert_eq!(paths.between(site(0), site(1)).to_string(), "cut, +5ms");
        paths.heal();
        assert_eq!(paths.between(site(0), site(1)).to_string(), "+5ms");
        assert_eq!(paths.impaired().count(), 1);
        paths.change(site(0), site(1), |path| path.delay = Delay::NONE);
        assert!(paths.all_intact());
        assert_eq!(paths.components(), [group(&[0, 1, 2])]);
    }

    #[test]
    fn dense_and_sparse_lookups_agree() {
        let [mut few, mut many] = [3, 100].map(Paths::new);
        for paths in [&mut few, &mut many] {
            paths.change(site(0), site(2), |path| path.cut = true);
            paths.change(site(2), Site::Clients, |path| path.loss_per_mille = 3);
            paths.change(site(1), site(0), |path| path.cut = true);
            paths.change(site(1), site(0), |path| path.cut = false);
        }
        // Without its matrix, a network answers from the graph.
        many.rows.clear();
        let sites = [site(0), site(1), site(2), Site::Clients, Site::Beside(NodeNo(1))];
        for (from, to) in sites.into_iter().flat_map(|from| sites.map(|to| (from, to))) {
            assert_eq!(few.between(from, to), many.between(from, to), "{from:?} {to:?}");
        }
        assert!(few.impaired().eq(many.impaired()));
        few.heal();
        assert!(!few.between(site(0), site(2)).cut);
        assert_eq!(few.between(site(2), Site::Clients).loss_per_mille, 3);
    }

    #[test]
    fn dot_output_labels_impaired_paths() {
        let mut paths = Paths::new(2);
        paths.change(site(0), site(1), |path| path.cut = true);
        paths.change(site(1), Site::Clients, |path| path.delay = Span::millis(3).into());
        let dot = paths.to_dot(|site| format!("{site:?}"));
        assert_eq!(
            dot,
            "digraph {
    0 [ label = \"Node(NodeNo(0))\"]
    1 [ label = \"Node(NodeNo(1))\"]
    2 [ label = \"Clients\"]
    0 -> 1 [ label = \"cut\" color = red style = dashed]
    1 -> 0 [ color = gray]
    0 -> 2 [ dir = none color = gray]
    1 -> 2 [ label = \"+3ms\" color = orange]
    2 -> 1 [ color = gray]
}
"
        );
    }

    #[test]
    fn complete_graph_has_every_ordered_pair() {
        let mut paths = Paths::new(3);
        paths.change(site(0), site(1), |path| path.cut = true);
        let graph = paths.complete_graph();
        assert_eq!((graph.node_count(), graph.edge_count()), (4, 12));
        assert_eq!(graph.edge_weights().filter(|path| path.cut).count(), 1);
    }

    #[test]
    #[should_panic(expected = "stale path matrix")]
    fn audit_detects_a_stale_matrix() {
        let mut paths = Paths::new(2);
        paths.set(site(0), site(1), ONLY_CUT);
        paths.rows[1] = PathKind::OnlyCut;
        paths.audit();
    }
}
