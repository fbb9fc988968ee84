//! Finds the causes of elections, promotions and replica migration.

use crate::story::Act;
use crate::story::causes::Tracer;
use crate::story::causes::memory::Fact;
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Mandate, NodeRole, Order};
use sim_store::id::NodeIx;

impl Tracer<'_> {
    /// Returns the causes of a failover or replica migration event.
    pub(super) fn of_succession(&self, node: NodeNo, notice: Notice) -> Vec<usize> {
        let (its, memory) = (self.view.node(node), &self.memory);
        match notice {
            Notice::Candidate { .. } => self.candidacy(node),
            Notice::DataTooOld { .. } => {
                let master = self.master(node).and_then(|master| self.find(master));
                let cut = master.map(|it| self.silence(node, it, sim_store::time::Time::ZERO));
                let mut found = self.candidacy(node);
                found.extend(cut.into_iter().flatten());
                found
            }
            Notice::Election { .. } => memory.each_of([Fact::Candidate(node)]),
            Notice::ElectionExpired { .. } => memory.each_of([Fact::Election(node)]),
            Notice::Vote { to, .. } | Notice::VoteRefused { to, .. } => {
                memory.each_of(self.find(to).map(Fact::Election))
            }
            Notice::VoteReceived { from, .. } => {
                let vote = its.name().zip(self.find(from)).map(|(me, from)| Fact::Vote(from, me));
                memory.each_of(vote)
            }
            Notice::Promoted { by: Mandate::Votes { from, .. }, .. } => {
                let voters = self.story.named(from).iter().filter_map(|&voter| self.find(voter));
                let me = its.name();
                memory.each_of(voters.filter_map(|voter| Some(Fact::Vote(voter, me?))))
            }
            Notice::Promoted { by: Mandate::Nobody, .. } => memory.each_of([Fact::Order(node)]),
            Notice::Yields(to) => memory.each_of(self.find(to).map(Fact::Order)),
            Notice::Migrated { to, .. } => self.migration(to),
            _ => Vec::new(),
        }
    }

    fn master(&self, node: NodeNo) -> Option<NodeIx> {
        match self.view.node(node).role() {
            NodeRole::Replica(master) => master,
            _ => None,
        }
    }

    /// Returns why a replica started a failover: its master is marked as FAIL, or it received
    /// CLUSTER FAILOVER.
    fn candidacy(&self, node: NodeNo) -> Vec<usize> {
        let its = self.view.node(node);
        let failed = self.master(node).filter(|&master| its.holds_failed(master));
        if let Some(master) = failed {
            return self.memory.each_of([Fact::Failure(node, master)]);
        }
        let is_meant = |&at: &usize| {
            let orders = [Order::FailOver, Order::ForceFailOver].map(Notice::Ordered);
            matches!(self.story.turns[at].act, Act::Notice(_, notice) if orders.contains(&notice))
        };
        self.memory.last(Fact::Order(node)).filter(is_meant).into_iter().collect()
    }

    /// Returns why a master is orphaned: it lost its last replica, or it has slots but never had
    /// one.
    fn migration(&self, orphan: NodeIx) -> Vec<usize> {
        let lost = self.view.nodes().filter_map(|(other, its)| match its.role() {
            NodeRole::Replica(Some(master)) if master == orphan => Some(Fact::Gone(other)),
            _ => None,
        });
        let own = self.find(orphan).map(Fact::Own);
        self.memory.latest_of(lost.chain([Fact::Heir(orphan), Fact::Deserted(orphan)]).chain(own))
    }
}
