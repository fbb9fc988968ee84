//! Checks that clusters merge only on request, and that CLUSTER FORGET lasts (§2.9, §3.8, §5.9).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_core::{NodeIx, Rule, Span, Time};
use sim_node::{AdminCommand, Notice};

#[derive(Debug, Clone, Default)]
pub(super) struct MembershipChecks {
    /// The nodes that have executed CLUSTER MEET, and their IDs at that time.
    meet_senders: BTreeSet<NodeNo>,
    meet_sender_ids: BTreeSet<NodeIx>,
    /// The time at which each node forgot each peer.
    forgotten: BTreeMap<(NodeNo, NodeIx), Time>,
    started: PerNode<Time>,
}

impl MembershipChecks {
    /// Tracks CLUSTER MEET and CLUSTER FORGET, and checks each new peer against them.
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.payload {
            RecordPayload::Started { node, .. } => *self.started.of(node) = at,
            // A CLUSTER FORGET does not count if the process died before it could reply.
            RecordPayload::Exited { node, .. } => {
                self.forgotten.retain(|&(forgetting_node, _), forgotten_at| {
                    forgetting_node != node || *forgotten_at != at
                });
            }
            RecordPayload::Notice { node, notice } => match notice {
                Notice::AdminCommandSucceeded(AdminCommand::Meet) => {
                    self.meet_senders.insert(node);
                    self.meet_sender_ids.extend(ctx.view(node).id());
                }
                Notice::AdminCommandSucceeded(AdminCommand::Forget(peer)) => {
                    report.checked(Invariant::ForgetBlacklist);
                    self.forgotten.insert((node, peer), at);
                }
                Notice::AdminCommandSucceeded(AdminCommand::Reset) => {
                    self.forgotten.retain(|&(forgetting_node, _), _| forgetting_node != node)
                }
                Notice::NodeAdded(peer) => self.check_new_peer(ctx, report, node, peer),
                _ => {}
            },
            _ => {}
        }
    }

    /// Checks that `node` was allowed to add `peer` to its node table.
    fn check_new_peer(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        peer: NodeIx,
    ) {
        let is_start = ctx.state.trigger.is_start;
        let both_nodes = ctx.node_and_peer(node, peer);
        let was_introduced = self.meet_sender_ids.contains(&peer)
            || both_nodes.iter().any(|node| self.meet_senders.contains(node));
        // These versions send MEET without a command, to whichever node has a peer's address.
        let repeats_meet =
            both_nodes.iter().any(|&node| ctx.view(node).settings().version.has(Rule::RetryMeet));

        // A forgotten peer must stay away, but the blacklist does not apply to a handshake.
        let forgotten_at = self.forgotten.remove(&(node, peer));
        let is_handshake = !is_start && (was_introduced || repeats_meet);
        if let Some(forgotten_at) = forgotten_at
            && !is_handshake
            && let Some(kind) = self.blacklist_violation(ctx, report, node, forgotten_at)
        {
            report.add_violation(kind, ctx.record, both_nodes.clone());
        }

        // A peer from another cluster must have been introduced with CLUSTER MEET.
        if is_start || (repeats_meet && !was_introduced) {
            return;
        }
        report.checked(Invariant::JoinRequiresMeet);
        let is_from_other_cluster = ctx.state.ownership.has_merged_clusters;
        if is_from_other_cluster && !was_introduced {
            report.add_violation(ViolationKind::HandshakeWithoutMeet, ctx.record, both_nodes);
        }
    }

    /// Classifies the return of a forgotten peer. Returns `None` if the ban may have expired.
    fn blacklist_violation(
        &self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        forgotten_at: Time,
    ) -> Option<ViolationKind> {
        // Allow a margin of 2 %, because the blacklist counts whole seconds.
        let ban = ctx.view(node).timing().blacklist().span();
        let expiry = forgotten_at + Span(ban.0 / 100 * 98);
        if ctx.record.at >= expiry {
            return None;
        }
        if !ctx.state.faults.has_steady_clock(node, forgotten_at) {
            report.exempt(Exemption::UnsteadyClock);
            return None;
        }

        if ctx.state.trigger.is_start {
            Some(ViolationKind::ForgottenNodeReloaded)
        } else if self.started.get(node) > forgotten_at {
            Some(ViolationKind::BlacklistLostInRestart)
        } else {
            Some(ViolationKind::ReaddedByGossip)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::MockCluster;

    #[test]
    fn stranger_joins_only_after_meet() {
        for (meets, expected) in [(true, None), (false, Some("handshake-without-meet"))] {
            let mut mock = MockCluster::new();
            mock.emit(0, meets.then_some(Notice::AdminCommandSucceeded(AdminCommand::Meet)));
            mock.emit(0, [Notice::NodeAdded(NodeIx(9))]);
            // Gossip may spread a node that has been introduced.
            mock.emit(1, [Notice::NodeAdded(NodeIx(9))]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn restart_loses_the_blacklist() {
        let mut mock = MockCluster::new();
        // The mock's nodes.conf does not list this peer.
        let peer = NodeIx(9);
        mock.emit(1, [Notice::AdminCommandSucceeded(AdminCommand::Meet), Notice::NodeAdded(peer)]);
        mock.emit(0, [Notice::NodeAdded(peer)]);
        mock.emit(
            0,
            [Notice::AdminCommandSucceeded(AdminCommand::Forget(peer)), Notice::Forgotten(peer)],
        );

        mock.advance(Span::secs(30));
        mock.start(0);
        mock.emit(0, [Notice::NodeAdded(peer)]);

        assert_eq!(mock.violations(), ["blacklist-lost-in-restart"]);
    }

    #[test]
    fn forgotten_node_stays_away_for_a_minute() {
        for (seconds, restarts, expected) in [
            (30, false, Some("readded-by-gossip")),
            (30, true, Some("forgotten-node-reloaded")),
            (60, false, None),
        ] {
            let (mut mock, peer) = (MockCluster::new(), NodeIx(5));
            mock.emit(
                0,
                [
                    Notice::AdminCommandSucceeded(AdminCommand::Forget(peer)),
                    Notice::Forgotten(peer),
                ],
            );
            mock.advance(Span::secs(seconds));
            if restarts {
                mock.start(0);
            } else {
                mock.emit(0, [Notice::NodeAdded(peer)]);
            }
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }
}
