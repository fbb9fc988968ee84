//! Infers the persistence of each node from INFO.

use crate::listing::{ListedCluster, ListedNode, UnsavedChanges};

impl UnsavedChanges {
    /// Returns true if one of these save points, such as `3600 1 300 100`, is long overdue.
    fn disproves(self, save_points: &str) -> bool {
        const MARGIN_SECONDS: u64 = 60;

        let numbers = save_points.split_whitespace().filter_map(|word| word.parse::<u64>().ok());
        let numbers = Vec::from_iter(numbers);
        numbers.as_chunks().0.iter().any(|&[seconds, changes]| {
            let deadline = seconds.saturating_mul(2).saturating_add(MARGIN_SECONDS);
            self.count >= changes && self.seconds > deadline
        })
    }
}

impl ListedCluster {
    /// Returns whether each node has an AOF, as far as INFO shows that.
    #[must_use]
    pub fn aof_of_each_node(&self) -> Vec<Option<bool>> {
        self.extend_to_all(|node| node.facts.info.as_ref()?.is_aof_enabled)
    }

    /// Returns whether each node lacks the save points that `assumed` gives it, as far as INFO shows
    /// that. A recent save proves nothing, because a BGSAVE or a full resync also causes one.
    pub(crate) fn lacks_save_points(
        &self,
        assumed: impl Fn(&ListedNode) -> String,
    ) -> Vec<Option<bool>> {
        // A node that has saved within this time does not share the others' lack of save points.
        const RECENT_SECONDS: u64 = 3_600;

        self.extend_to_all(|node| {
            let info = node.facts.info.as_ref()?;
            let unsaved = info.unsaved?;
            if unsaved.disproves(&assumed(node)) {
                return Some(true);
            }
            let has_saved = unsaved.seconds < RECENT_SECONDS && info.last_save_seconds.is_some();
            has_saved.then_some(false)
        })
    }

    /// Gives a node without an observation that of the nodes in its role, if they agree. A master also
    /// stands for the replicas. The reverse does not hold, since persistence is often left to replicas.
    fn extend_to_all(&self, observe: impl Fn(&ListedNode) -> Option<bool>) -> Vec<Option<bool>> {
        let observed = Vec::from_iter(self.nodes.iter().map(observe));
        let common_to = |are_masters: bool| {
            let nodes = self.nodes.iter().zip(&observed);
            let in_role = nodes.filter(|(node, _)| node.master().is_none() == are_masters);
            let mut values = in_role.filter_map(|(_, value)| *value);
            let first = values.next()?;
            values.all(|value| value == first).then_some(first)
        };
        let of_masters = common_to(true);
        let of_replicas = common_to(false).or(of_masters);

        let mut all = Vec::new();
        for (node, own) in self.nodes.iter().zip(&observed) {
            all.push(own.or(if node.master().is_none() { of_masters } else { of_replicas }));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_save_point_that_is_long_overdue_is_disproved() {
        let points = "3600 1 300 100 60 10000";
        let disproves = |count, seconds| UnsavedChanges { count, seconds }.disproves(points);
        assert!(disproves(1, 8_000) && disproves(10_000, 200));
        assert!(!disproves(0, 1_000_000) && !disproves(99, 7_000) && !disproves(1_000_000, 100));
        assert!(!UnsavedChanges { count: 5, seconds: 9_000 }.disproves(""));
    }
}
