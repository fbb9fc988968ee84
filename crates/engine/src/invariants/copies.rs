//! Whose data each node has, and until when it got all of them (§8.2.2, §8.3).

use crate::invariants::per_node::PerNode;
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::What;
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_store::time::Time;

/// The data of all nodes.
#[derive(Debug, Default)]
pub(crate) struct Copies(PerNode<DataCopy>);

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

impl Copies {
    /// Takes note of something that has happened and that the view knows already.
    pub(crate) fn absorb(&mut self, at: Time, what: &What<'_>, view: &View) {
        let (node, notice) = match *what {
            What::Started { node, .. } => {
                let its = self.0.of(node);
                *its = DataCopy { of: its.of, ..DataCopy::default() };
                return;
            }
            What::Notice { node, notice } => (node, notice),
            _ => return,
        };
        match notice {
            Notice::MasterLink { up } => {
                let master = match view.node(node).role() {
                    NodeRole::Replica(Some(master)) => view.named(master),
                    _ => None,
                };
                let of = master.filter(|_| up).map(|master| self.of(master));
                let its = self.0.of(node);
                its.of = of.or(its.of);
                match (up, its.extent) {
                    (true, _) => its.extent = DataExtent::Present,
                    (false, DataExtent::Present) => its.extent = DataExtent::Until(at),
                    (false, _) => {}
                }
            }
            Notice::State { ok: true, .. } if view.node(node).role() == NodeRole::Master => {
                self.0.of(node).has_served = true;
            }
            Notice::Promoted { over, .. } => {
                self.0.of(node).has_served = true;
                if let Some(master) = view.named(over).filter(|&master| view.node(master).runs())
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
        self.0.get(node).and_then(|its| its.of).unwrap_or(node)
    }

    /// Until when a replica got all data of its shard.
    pub(crate) fn extent(&self, replica: NodeNo) -> DataExtent {
        self.0.get(replica).map(|its| its.extent).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::Tale;
    use sim_node::effect::notice::Mandate;
    use sim_store::id::NodeIx;
    use sim_store::time::Span;

    #[test]
    fn a_master_that_was_replaced_has_the_data_of_its_shard_until_then() {
        let (master, replica) = (NodeNo(0), NodeNo(3));
        let mut tale = Tale::new();
        let (before, now) = (tale.copies().extent(replica), tale.now());
        tale.promote(3, 0, Mandate::Nobody);
        tale.pass(Span::secs(1));
        assert_eq!(
            (before, tale.copies().extent(master)),
            (DataExtent::Present, DataExtent::Until(now))
        );
        assert_eq!(tale.copies().of(replica), tale.copies().of(master));
        tale.start(0);
        assert_eq!(tale.copies().extent(master), DataExtent::Unknown);
    }

    #[test]
    fn a_replica_has_what_it_got_until_the_stream_broke_off() {
        let mut tale = Tale::new();
        let now = tale.now();
        tale.tell(3, Notice::MasterLink { up: false });
        tale.pass(Span::secs(1));
        tale.tell(3, Notice::MasterLink { up: false });
        assert_eq!(tale.copies().extent(NodeNo(3)), DataExtent::Until(now));
        let role = NodeRole::Replica(Some(NodeIx(1)));
        tale.handle(3, [Notice::Role { of: NodeIx(3), role }, Notice::MasterLink { up: true }]);
        assert_eq!(tale.copies().of(NodeNo(3)), NodeNo(1));
    }
}
