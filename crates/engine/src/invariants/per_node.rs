//! A table with one entry per node.

use crate::network::NodeNo;

/// A table that grows on demand. Every entry starts with its default value.
#[derive(Debug, Clone)]
pub(super) struct PerNode<T>(Vec<T>);

impl<T> Default for PerNode<T> {
    fn default() -> PerNode<T> {
        PerNode(Vec::new())
    }
}

impl<T: Default> PerNode<T> {
    pub(super) fn of(&mut self, node: NodeNo) -> &mut T {
        if node.index() >= self.0.len() {
            self.0.resize_with(node.index() + 1, T::default);
        }
        &mut self.0[node.index()]
    }

    /// Returns the entry of a node, unless the table has not grown to include it.
    pub(super) fn find(&self, node: NodeNo) -> Option<&T> {
        self.0.get(node.index())
    }

    pub(super) fn get(&self, node: NodeNo) -> T
    where
        T: Copy,
    {
        self.0.get(node.index()).copied().unwrap_or_default()
    }
}
