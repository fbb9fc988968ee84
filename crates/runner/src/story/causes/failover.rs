//! Finds the causes of elections, promotions and replica migration.

use crate::story::Act;
use crate::story::causes::Tracer;
use crate::story::causes::facts::Fact;
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole, PromotionBasis};
use sim_store::id::NodeIx;

impl Tracer<'_> {
    /// Returns the causes of a failover or replica migration event.
    pub(super) fn of_failover(&self, node: NodeNo, notice: Notice) -> Vec<usize> {
        let (node_view, memory) = (self.view.node(node), &self.facts);
        match notice {
            Notice::Candidate { .. } => self.candidacy(node),
            Notice::DataTooOld { .. } => {
                let master = self.master(node).and_then(|master| self.find(master));
                let cut =
                    master.map(|it| self.cause_of_timeout(node, it, sim_store::time::Time::ZERO));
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
                let vote =
                    node_view.name().zip(self.find(from)).map(|(me, from)| Fact::Vote(from, me));
                memory.each_of(vote)
            }
            Notice::Promoted { by: PromotionBasis::Votes { from, .. }, .. } => {
                let voters = self.story.named(from).iter().filter_map(|&voter| self.find(voter));
                let me = node_view.name();
                memory.each_of(voters.filter_map(|voter| Some(Fact::Vote(voter, me?))))
            }
            Notice::Promoted { by: PromotionBasis::Nobody, .. } => {
                memory.each_of([Fact::AdminCommand(node)])
            }
            Notice::Yields(to) => memory.each_of(self.find(to).map(Fact::AdminCommand)),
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

    /// Returns the reason why a replica started a failover. Either its master was marked as FAIL,
    /// or the replica received CLUSTER FAILOVER.
    fn candidacy(&self, node: NodeNo) -> Vec<usize> {
        let node_view = self.view.node(node);
        let failed = self.master(node).filter(|&master| node_view.marks_failed(master));
        if let Some(master) = failed {
            return self.facts.each_of([Fact::Failure(node, master)]);
        }
        let is_failover_command = |&at: &usize| {
            let orders = [AdminCommand::FailOver, AdminCommand::ForceFailOver].map(Notice::Ordered);
            matches!(self.story.turns[at].act, Act::Notice(_, notice) if orders.contains(&notice))
        };
        self.facts.last(Fact::AdminCommand(node)).filter(is_failover_command).into_iter().collect()
    }

    /// Returns the reason why a master is orphaned. Either it lost its last replica, or it owns
    /// slots and never had a replica.
    fn migration(&self, orphan: NodeIx) -> Vec<usize> {
        let lost = self.view.nodes().filter_map(|(other, node_view)| match node_view.role() {
            NodeRole::Replica(Some(master)) if master == orphan => Some(Fact::Gone(other)),
            _ => None,
        });
        let own = self.find(orphan).map(Fact::Own);
        self.facts
            .latest_of(lost.chain([Fact::Replaced(orphan), Fact::LostReplica(orphan)]).chain(own))
    }
}
