//! Finds the causes of elections, promotions and replica migration.

use crate::trace::TraceEvent;
use crate::trace::causes::CauseTracer;
use crate::trace::causes::facts::Fact;
use sim_core::{NodeIx, Time};
use sim_engine::NodeNo;
use sim_node::{
    ManualFailoverKind, ManualFailoverStage, NodeRole, Notice, PromotionBasis, VoteDenial,
};

impl CauseTracer<'_> {
    /// Returns the causes of a failover or replica migration event.
    pub(super) fn cause_of_failover(
        &self,
        event: &TraceEvent,
        node: NodeNo,
        notice: Notice,
    ) -> Vec<usize> {
        let facts = &self.facts;
        let own_id = self.view.node(node).id();
        match notice {
            Notice::ElectionScheduled { .. } => self.cause_of_candidacy(node),
            Notice::DataTooOld { .. } => {
                let mut causes = self.cause_of_candidacy(node);
                if let Some(master) = self.master_node(node) {
                    causes.extend(self.cause_of_timeout(node, master, Time::ZERO));
                }
                causes.extend(self.ongoing_sync_failure(node));
                causes.extend(self.trace.sync_setback(node, self.position).map(|(_, event)| event));
                causes
            }

            // Manual failovers.
            Notice::ManualFailover(ManualFailoverKind::MasterShutdown) => {
                let Some(master) = self.master_node(node) else { return Vec::new() };
                facts.latest_of([Fact::Killed(master), Fact::ProcessDown(master)])
            }
            Notice::ManualFailover(_) => facts.latest_of_each([Fact::AdminCommand(node)]),
            Notice::ManualElection => facts.latest_of_each([Fact::ManualFailover(node)]),
            Notice::ManualFailoverExpired(stage) => self.cause_of_expiry(node, stage, event.at),

            // Elections and their outcomes.
            Notice::Election { .. } => {
                let mut causes = facts.latest_of_each([Fact::ElectionScheduled(node)]);
                // A manual failover counts only if it triggered this very election.
                if let Some(manual) = facts.last(Fact::ManualElection(node))
                    && self.trace.events[manual].event == event.event
                {
                    causes.push(manual);
                }
                causes
            }
            Notice::ElectionExpired { .. } => facts.latest_of_each([Fact::Election(node)]),
            Notice::VoteRefused { to, reason: VoteDenial::MasterUnknown, .. } => {
                let Some(replica) = self.node_with_id(to) else { return Vec::new() };
                let forgot = self.master(replica).map(|master| Fact::PeerForgotten(node, master));
                facts.latest_of_each(forgot.into_iter().chain([Fact::Election(replica)]))
            }
            Notice::Vote { to, .. } | Notice::VoteRefused { to, .. } => {
                facts.latest_of_each(self.node_with_id(to).map(Fact::Election))
            }
            Notice::VoteReceived { from, .. } => {
                let Some(candidate) = own_id else { return Vec::new() };
                facts.latest_of_each(
                    self.node_with_id(from).map(|voter| Fact::Vote(voter, candidate)),
                )
            }
            Notice::Promoted { basis: PromotionBasis::Votes { from, .. }, .. } => {
                let Some(candidate) = own_id else { return Vec::new() };
                let voters =
                    self.trace.node_list(from).iter().filter_map(|&voter| self.node_with_id(voter));
                facts.latest_of_each(voters.map(|voter| Fact::Vote(voter, candidate)))
            }
            Notice::Promoted { basis: PromotionBasis::Takeover, .. } => {
                facts.latest_of_each([Fact::AdminCommand(node)])
            }
            Notice::WritesPaused(to) => {
                facts.latest_of_each(self.node_with_id(to).map(Fact::AdminCommand))
            }
            Notice::ReplicaMigrated { to, .. } => self.cause_of_replica_migration(to),
            _ => Vec::new(),
        }
    }

    /// Returns the request for a manual failover that timed out. If it never got to an election,
    /// also returns the reason why the master did not reply.
    fn cause_of_expiry(&self, node: NodeNo, stage: ManualFailoverStage, now: Time) -> Vec<usize> {
        let mut causes = self.facts.latest_of_each([Fact::ManualFailover(node)]);
        if stage != ManualFailoverStage::Election
            && let Some(master) = self.master_node(node)
        {
            let since = causes.first().map_or(now, |&request| self.trace.events[request].at);
            causes.extend(self.cause_of_timeout(node, master, since));
        }
        causes
    }

    /// Returns the event since which a replica's syncs have been failing, if they are.
    fn ongoing_sync_failure(&self, replica: NodeNo) -> Option<usize> {
        self.view.node(replica).sync_failure()?;
        self.facts.last(Fact::SyncFailed(replica))
    }

    pub(super) fn master_node(&self, replica: NodeNo) -> Option<NodeNo> {
        self.node_with_id(self.master(replica)?)
    }

    fn master(&self, node: NodeNo) -> Option<NodeIx> {
        match self.view.node(node).role() {
            NodeRole::Replica(master) => master,
            _ => None,
        }
    }

    /// Returns the reason why a replica started a failover. Either its master was marked as FAIL,
    /// or the replica received CLUSTER FAILOVER.
    fn cause_of_candidacy(&self, node: NodeNo) -> Vec<usize> {
        let node_view = self.view.node(node);
        let failed = self.master(node).filter(|&master| node_view.marks_failed(master));
        if let Some(master) = failed {
            return self.facts.latest_of_each([Fact::FailSet(node, master)]);
        }
        // Real servers' logs yield only the command.
        let accepted = self.facts.last(Fact::ManualFailover(node));
        accepted.or(self.facts.last(Fact::AdminCommand(node))).into_iter().collect()
    }

    /// Returns the reason why a master is orphaned. Either it lost its last replica, or it owns
    /// slots and never had a replica.
    fn cause_of_replica_migration(&self, orphan: NodeIx) -> Vec<usize> {
        let lost = self.view.nodes().filter_map(|(other, node_view)| match node_view.role() {
            NodeRole::Replica(Some(master)) if master == orphan => Some(Fact::ProcessDown(other)),
            _ => None,
        });
        let own = self.node_with_id(orphan).map(Fact::OwnConfigChanged);
        self.facts
            .latest_of(lost.chain([Fact::Replaced(orphan), Fact::LostReplica(orphan)]).chain(own))
    }
}
