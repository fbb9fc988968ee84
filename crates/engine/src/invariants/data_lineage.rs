//! Whose data each node has, and until when it got all of them (§8.2.2, §8.3).

use crate::invariants::per_node::PerNode;
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::RecordPayload;
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_store::time::Time;

/// The data of all nodes.
#[derive(Debug, Default)]
pub(crate) struct DataLineage(PerNode<DataCopy>);

/// The data of a node.
#[derive(Debug, Clone, Copy, Default)]
struct DataCopy {
    /// Whose they are, if they were ever those of another node.
    of: Option<NodeNo>,
    /// Whether the process has served clients as a master.
    has_served: bool,
    extent: DataExtent,
}

/// Until when a node got all data of its shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum DataExtent {
    /// What the process has found on its disk may be of any age.
    #[default]
    Unknown,
    /// It gets all of them now.
    Present,
    /// The stream of its master broke off then, or its replica took its place.
    Until(Time),
}

impl DataLineage {
    /// Takes note of something that has happened and that the view knows already.
    pub(crate) fn absorb(&mut self, at: Time, what: &RecordPayload<'_>, view: &View) {
        let (node, notice) = match *what {
            RecordPayload::Started { node, .. } => {
                let copy = self.0.of(node);
                *copy = DataCopy { of: copy.of, ..DataCopy::default() };
                return;
            }
            RecordPayload::Notice { node, notice } => (node, notice),
            _ => return,
        };
        match notice {
            Notice::MasterLink { up } => {
                let master = match view.node(node).role() {
                    NodeRole::Replica(Some(master)) => view.named(master),
                    _ => None,
                };
                let of = master.filter(|_| up).map(|master| self.of(master));
                let copy = self.0.of(node);
                copy.of = of.or(copy.of);
                match (up, copy.extent) {
                    (true, _) => copy.extent = DataExtent::Present,
                    (false, DataExtent::Present) => copy.extent = DataExtent::Until(at),
                    (false, _) => {}
                }
            }
            Notice::State { ok: true, .. } if view.node(node).role() == NodeRole::Master => {
                self.0.of(node).has_served = true;
            }
            Notice::Promoted { over, .. } => {
                self.0.of(node).has_served = true;
                if let Some(master) =
                    view.named(over).filter(|&master| view.node(master).is_running())
                    && self.0.of(master).has_served
                {
                    self.0.of(master).extent = DataExtent::Until(at);
                }
            }
            _ => {}
        }
    }

    /// Whose data a node has. Replicas of one master have the same, whichever of them is the master now.
    pub(crate) fn of(&self, node: NodeNo) -> NodeNo {
        self.0.get(node).and_then(|copy| copy.of).unwrap_or(node)
    }

    /// Until when a replica got all data of its shard.
    pub(crate) fn extent(&self, replica: NodeNo) -> DataExtent {
        self.0.get(replica).map(|copy| copy.extent).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::MockCluster;
    use sim_node::effect::notice::PromotionBasis;
    use sim_store::id::NodeIx;
    use sim_store::time::Span;

    #[test]
    fn replaced_master_has_data_until_replacement() {
        let (master, replica) = (NodeNo(0), NodeNo(3));
        let mut mock = MockCluster::new();
        let (before, now) = (mock.lineage().extent(replica), mock.now());
        mock.promote(3, 0, PromotionBasis::Nobody);
        mock.advance(Span::secs(1));
        assert_eq!(
            (before, mock.lineage().extent(master)),
            (DataExtent::Present, DataExtent::Until(now))
        );
        assert_eq!(mock.lineage().of(replica), mock.lineage().of(master));
        mock.start(0);
        assert_eq!(mock.lineage().extent(master), DataExtent::Unknown);
    }

    #[test]
    fn replica_has_data_until_link_loss() {
        let mut mock = MockCluster::new();
        let now = mock.now();
        mock.emit(3, Notice::MasterLink { up: false });
        mock.advance(Span::secs(1));
        mock.emit(3, Notice::MasterLink { up: false });
        assert_eq!(mock.lineage().extent(NodeNo(3)), DataExtent::Until(now));
        let role = NodeRole::Replica(Some(NodeIx(1)));
        mock.emit_batch(3, [Notice::Role { of: NodeIx(3), role }, Notice::MasterLink { up: true }]);
        assert_eq!(mock.lineage().of(NodeNo(3)), NodeNo(1));
    }
}
