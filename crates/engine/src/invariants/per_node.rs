//! State that is kept for each node.

use crate::network::NodeNo;

/// Something for each node. It begins as the default.
#[derive(Debug)]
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

    /// That of a node, if it has one by now.
    pub(super) fn get(&self, node: NodeNo) -> Option<&T> {
        self.0.get(node.index())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &T> {
        self.0.iter()
    }
}
