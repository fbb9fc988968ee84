//! Checks that clusters merge only on request, and that CLUSTER FORGET lasts (§2.9, §3.8, §5.9).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_node::effect::notice::{AdminCommand, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::Rule;
use sim_store::time::{Span, Time};

#[derive(Debug, Default)]
pub(super) struct MembershipChecks {
    /// The nodes that have executed CLUSTER MEET, and their IDs at that time.
    meet_senders: BTreeSet<NodeNo>,
    meet_sender_ids: BTreeSet<NodeIx>,
    /// The time at which each node forgot each peer.
    forgotten: BTreeMap<(NodeNo, NodeIx), Time>,
    started: PerNode<Time>,
}

impl MembershipChecks {
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.what {
            RecordPayload::Started { node, .. } => *self.started.of(node) = at,
            // The process died before it could reply to the command.
            RecordPayload::Ended { node, .. } => {
                self.forgotten.retain(|it, since| (it.0, *since) != (node, at))
            }
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Obeyed(AdminCommand::Meet) => {
                    self.meet_senders.insert(node);
                    self.meet_sender_ids.extend(ctx.view(node).name());
                }
                Notice::Obeyed(AdminCommand::Forget(peer)) => {
                    report.checked(Invariant::ForgottenNodesStayAway);
                    self.forgotten.insert((node, peer), at);
                }
                Notice::Obeyed(AdminCommand::Reset) => self.forgotten.retain(|it, _| it.0 != node),
                Notice::Known(peer) => self.check_new_peer(ctx, report, node, peer),
                _ => {}
            },
            _ => {}
        }
    }

    fn check_new_peer(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        peer: NodeIx,
    ) {
        let (view, state) = (ctx.view(node), ctx.state);
        let nodes: Vec<NodeNo> = [node].into_iter().chain(state.view.named(peer)).collect();
        let was_introduced = self.meet_sender_ids.contains(&peer)
            || nodes.iter().any(|it| self.meet_senders.contains(it));
        // These versions send MEET without a command, to whichever node has a peer's address.
        let repeats_meet =
            nodes.iter().any(|&it| ctx.view(it).settings().version.has(Rule::MeetingsAreRepeated));
        if let Some(since) = self.forgotten.remove(&(node, peer)) {
            // The blacklist counts whole seconds, and does not apply to a handshake.
            let expiry = since + Span(view.timing().blacklist().span().0 / 100 * 98);
            let is_handshake = !state.trigger.is_start && (was_introduced || repeats_meet);
            if ctx.record.at < expiry && !is_handshake && state.faults.has_steady_clock(node, since)
            {
                let has_restarted = self.started.get(node) > since;
                let kind = if state.trigger.is_start {
                    ViolationKind::ForgottenNodeReloaded
                } else if has_restarted {
                    ViolationKind::BlacklistLostInRestart
                } else {
                    ViolationKind::ReaddedByGossip
                };
                report.add_violation(kind, ctx.record, nodes.clone());
            }
        }
        if !state.trigger.is_start && (was_introduced || !repeats_meet) {
            report.checked(Invariant::StrangersStayOut);
            if state.ownership.has_merged_clusters && !was_introduced {
                report.add_violation(ViolationKind::HandshakeWithoutMeet, ctx.record, nodes);
            }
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
            mock.emit(0, meets.then_some(Notice::Obeyed(AdminCommand::Meet)));
            mock.emit(0, [Notice::Known(NodeIx(9))]);
            // Gossip may spread a node that has been introduced.
            mock.emit(1, [Notice::Known(NodeIx(9))]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn restart_loses_the_blacklist() {
        let mut mock = MockCluster::new();
        // The mock's nodes.conf does not list this peer.
        let peer = NodeIx(9);
        mock.emit(1, [Notice::Obeyed(AdminCommand::Meet), Notice::Known(peer)]);
        mock.emit(0, [Notice::Known(peer)]);
        mock.emit(0, [Notice::Obeyed(AdminCommand::Forget(peer)), Notice::Forgotten(peer)]);

        mock.advance(Span::secs(30));
        mock.start(0);
        mock.emit(0, [Notice::Known(peer)]);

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
            mock.emit(0, [Notice::Obeyed(AdminCommand::Forget(peer)), Notice::Forgotten(peer)]);
            mock.advance(Span::secs(seconds));
            match restarts {
                true => mock.start(0),
                false => mock.emit(0, [Notice::Known(peer)]),
            }
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }
}
