//! Trimming of streams, and the treatment of entries that consumer groups still refer to.

use super::{Stream, StreamId, TrimStrategy};

/// How a deletion treats the consumer groups' references to an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ReferencePolicy {
    /// KEEPREF: the entry stays in the pending lists.
    #[default]
    Keep,
    /// DELREF: the entry is also removed from all pending lists.
    Delete,
    /// ACKED: the entry is only deleted if every group has read and acknowledged it.
    Acknowledged,
}

/// The trimming options of XADD and XTRIM.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TrimRequest {
    pub(crate) limit: TrimStrategy,
    /// If true, trimming stops at the first node that cannot be removed without visiting its
    /// entries.
    pub(crate) whole_nodes_only: bool,
    /// The LIMIT option, or 0 for no limit.
    pub(crate) max_removed: usize,
    pub(crate) policy: ReferencePolicy,
}

impl Stream {
    /// Removes the oldest entries and returns how many were removed. If `whole_nodes_only` is `Some(n)`,
    /// only whole nodes are removed, up to a total of `n` entries. `Some(0)` means no limit.
    #[cfg(test)]
    pub(crate) fn trim(&mut self, strategy: TrimStrategy, only_nodes: Option<usize>) -> usize {
        self.trim_with(TrimRequest {
            limit: strategy,
            whole_nodes_only: only_nodes.is_some(),
            max_removed: only_nodes.unwrap_or(0),
            policy: ReferencePolicy::Keep,
        })
    }

    /// Removes the oldest entries and returns how many were removed (`streamTrim`).
    pub(crate) fn trim_with(&mut self, request: TrimRequest) -> usize {
        let mut removed = 0;
        let mut node_index = 0;
        // The index of the current node's first entry.
        let mut node_start = 0;

        while let Some(node) = self.nodes.get(node_index) {
            let node_len = node.live_entries;
            let has_removal_limit = request.max_removed > 0;
            if has_removal_limit && removed + node_len > request.max_removed {
                break;
            }

            let is_all_excess = match request.limit {
                TrimStrategy::MaxLen(length) => self.len() - node_len >= length,
                TrimStrategy::MinId(min_id) => node.last_id < min_id,
            };
            // A node cannot be dropped as a whole if the policy has to check each entry for
            // references from consumer groups.
            let can_drop_node = is_all_excess && request.policy == ReferencePolicy::Keep;
            if request.whole_nodes_only && !can_drop_node {
                break;
            }

            let kept = self.trim_entries(node_start, node_len, request);
            removed += node_len - kept;
            if kept == 0 {
                self.nodes.remove(node_index);
            } else {
                self.nodes[node_index].live_entries = kept;
                node_index += 1;
                node_start += kept;
            }

            // Trimming ends with the node that contains the limit.
            if !is_all_excess {
                break;
            }
        }
        removed
    }

    /// Trims the `count` entries from index `start` on, and returns how many of them remain.
    fn trim_entries(&mut self, start: usize, count: usize, request: TrimRequest) -> usize {
        let mut index = start;
        let mut kept = count;
        for _ in 0..count {
            let Some(id) = self.entries.get(index).map(|item| item.id) else { break };
            let is_excess = match request.limit {
                TrimStrategy::MaxLen(length) => self.len() > length,
                TrimStrategy::MinId(min_id) => id < min_id,
            };
            if !is_excess {
                break;
            }

            // The policy may protect an entry that a consumer group still needs.
            let may_delete = self.apply_reference_policy(id, request.policy);
            if may_delete {
                self.entries.remove(index);
                kept -= 1;
            } else {
                index += 1;
            }
        }
        kept
    }

    /// Applies `policy` to the references to an entry. Returns true if the entry may be deleted.
    pub(crate) fn apply_reference_policy(&mut self, id: StreamId, policy: ReferencePolicy) -> bool {
        match policy {
            ReferencePolicy::Keep => true,
            ReferencePolicy::Delete => {
                for group in self.groups.values_mut() {
                    group.acknowledge(id);
                }
                true
            }
            ReferencePolicy::Acknowledged => self
                .groups
                .values()
                .all(|group| id <= group.last_id && !group.pending.contains_key(&id)),
        }
    }
}
