//! Trimming of streams, and the treatment of entries that consumer groups still refer to.

use super::{Stream, StreamId, StreamLimit};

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
    pub(crate) limit: StreamLimit,
    /// If true, trimming stops at the first node that cannot be removed without visiting its
    /// entries.
    pub(crate) only_nodes: bool,
    /// The LIMIT option, or 0 for no limit.
    pub(crate) max_removed: usize,
    pub(crate) policy: ReferencePolicy,
}

impl Stream {
    /// Removes the oldest entries and returns how many were removed. If `only_nodes` is `Some(n)`,
    /// only whole nodes are removed, up to a total of `n` entries. `Some(0)` means no limit.
    pub fn trim(&mut self, limit: StreamLimit, only_nodes: Option<usize>) -> usize {
        self.trim_with(TrimRequest {
            limit,
            only_nodes: only_nodes.is_some(),
            max_removed: only_nodes.unwrap_or(0),
            policy: ReferencePolicy::Keep,
        })
    }

    /// Removes the oldest entries and returns how many were removed (`streamTrim`).
    pub(crate) fn trim_with(&mut self, request: TrimRequest) -> usize {
        let TrimRequest { limit, only_nodes, max_removed, policy } = request;
        let (before, mut node_at, mut at) = (self.len(), 0, 0);
        while let Some(node) = self.nodes.get(node_at) {
            let (count, start) = (node.items, at);
            let is_excess = match limit {
                StreamLimit::Length(length) => self.len() - count >= length,
                StreamLimit::Id(id) => node.last < id,
            };
            let exceeds_limit = max_removed > 0 && before - self.len() + count > max_removed;
            if exceeds_limit || only_nodes && !(is_excess && policy == ReferencePolicy::Keep) {
                break;
            }
            let mut left = count;
            while let Some(id) = self.items.get(at).map(|item| item.id).filter(|_| left > 0) {
                match limit {
                    StreamLimit::Length(length) if self.len() <= length => break,
                    StreamLimit::Id(first) if id >= first => break,
                    _ if self.release(id, policy) => drop(self.items.remove(at)),
                    _ => at += 1,
                }
                left -= 1;
            }
            match at - start + left {
                0 => drop(self.nodes.remove(node_at)),
                kept => {
                    self.nodes[node_at].items = kept;
                    node_at += 1;
                }
            }
            if !is_excess {
                break;
            }
        }
        before - self.len()
    }

    /// Applies `policy` to the references to an entry. Returns true if the entry may be deleted.
    pub(crate) fn release(&mut self, id: StreamId, policy: ReferencePolicy) -> bool {
        let mut groups = self.groups.values_mut();
        match policy {
            ReferencePolicy::Keep => {}
            ReferencePolicy::Delete => groups.for_each(|group| _ = group.acknowledge(id)),
            ReferencePolicy::Acknowledged => {
                return groups.all(|group| id <= group.last_id && !group.pending.contains_key(&id));
            }
        }
        true
    }
}
