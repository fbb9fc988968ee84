//! Which nodes know which, some time after the last disturbance.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::quiescent::QuiescentCluster;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::Notice;
use sim_node::effect::notice::AdminCommand;
use sim_store::id::NodeIx;
use sim_store::rules::Rule;

/// Looks whether those that nodes know also know them.
#[derive(Debug, Default)]
pub(super) struct MutualMembership {
    /// Which nodes were told to forget which, and whether any were introduced to each other since.
    forgotten: BTreeMap<(NodeNo, NodeIx), bool>,
    /// The nodes that have got another address.
    moved: BTreeSet<NodeNo>,
}

impl InvariantCheck for MutualMembership {
    fn record(&mut self, ctx: &EventContext<'_>, _: &mut Report) {
        if let RecordPayload::Fault(&Fault::Move(node, _)) = ctx.record.what {
            self.moved.insert(node);
        }
        let RecordPayload::Notice { node, notice: Notice::Obeyed(order) } = ctx.record.what else {
            return;
        };
        match order {
            AdminCommand::Forget(other) => {
                self.forgotten.insert((node, other), false);
            }
            AdminCommand::Meet => self.forgotten.values_mut().for_each(|is_over| *is_over = true),
            _ => {}
        }
    }

    fn check_quiescent(&self, quiescent: &QuiescentCluster<'_>, report: &mut Report) {
        let all = quiescent.clusters.iter();
        let all = all.flat_map(|cluster| quiescent.members(cluster).map(|it| (cluster.len(), it)));
        for (size, (node, node_view)) in all {
            for other in node_view.known() {
                let Some(peer_view) = quiescent.responsive_view(other) else { continue };
                let Some((name, peer)) = node_view.name().zip(quiescent.view.named(other)) else {
                    continue;
                };
                let forget_propagates = peer_view.settings().version.has(Rule::ForgetTravels);
                let mut forgets = self.forgotten.keys();
                if forgets.any(|&(by, target)| target == name && (forget_propagates || by == peer))
                {
                    continue;
                }
                // Their meeting was broken off, and no node is there to tell one of them the new address of the other (§3.8).
                let is_alone = size == 1 || peer_view.known().next().is_none();
                if is_alone && self.moved.contains(&peer) {
                    continue;
                }
                report.checked(Invariant::MembershipIsMutual);
                if !peer_view.knows(name) {
                    let reason = "one-sided-membership";
                    quiescent.report_missed(
                        report,
                        Invariant::MembershipIsMutual,
                        reason,
                        vec![peer, node],
                    );
                }
            }
        }
        for cluster in &quiescent.clusters {
            self.check_forgotten_nodes(quiescent, cluster, report);
            if cluster.iter().any(|&node| quiescent.has_stale_addresses(node)) {
                let reason = "addresses-changed-together";
                report.add_missed_deadline(
                    Invariant::MembershipIsMutual,
                    reason,
                    quiescent.at,
                    cluster.clone(),
                );
            }
        }
    }
}

impl MutualMembership {
    /// A node that all others were told to forget is known to none, if they were told in time (§2.9).
    fn check_forgotten_nodes(
        &self,
        quiescent: &QuiescentCluster<'_>,
        cluster: &[NodeNo],
        report: &mut Report,
    ) {
        let mut forgotten_ids: Vec<NodeIx> = self.forgotten.keys().map(|&(_, name)| name).collect();
        forgotten_ids.sort_unstable();
        forgotten_ids.dedup();
        for name in forgotten_ids {
            let others = || {
                quiescent.members(cluster).filter(|(_, node_view)| node_view.name() != Some(name))
            };
            let were_commanded = |(node, _)| self.forgotten.get(&(node, name)) == Some(&false);
            // A node that was taken out of the cluster still hears its gossip.
            let still_gossips = |other: NodeIx| {
                let number = quiescent.view.named(other).filter(|_| other != name);
                number.is_some_and(|number| !self.forgotten.contains_key(&(number, name)))
                    && quiescent
                        .responsive_view(other)
                        .is_some_and(|peer_view| peer_view.knows(name))
            };
            if others().next().is_none()
                || !others().all(were_commanded)
                || others().any(|(_, node_view)| node_view.known().any(still_gossips))
            {
                continue;
            }
            report.checked(Invariant::MembershipIsMutual);
            if let Some((node, _)) = others().find(|(_, node_view)| node_view.knows(name)) {
                let reason = "forgotten-node-returned";
                quiescent.report_missed(report, Invariant::MembershipIsMutual, reason, vec![node]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::MockCluster;
    use sim_node::effect::notice::FailEvidence;

    const MUTUAL: Invariant = Invariant::MembershipIsMutual;

    #[test]
    fn membership_is_mutual() {
        let mut mock = MockCluster::new();
        mock.emit(4, Notice::Forgotten(NodeIx(1)));
        mock.disturb();
        assert_eq!(mock.final_violations(MUTUAL), ["one-sided-membership"]);
        let mut mock = MockCluster::new();
        mock.order(4, AdminCommand::Forget(NodeIx(1)));
        mock.emit(4, Notice::Forgotten(NodeIx(1)));
        assert_eq!(mock.final_violations(MUTUAL), [""; 0], "it was told to forget it");
    }

    #[test]
    fn a_new_node_does_not_find_one_that_has_moved_since_3_8() {
        let unknown = "one-sided-membership";
        for (moves, knows_others, expected) in
            [(true, false, &[][..]), (false, false, &[unknown]), (true, true, &[unknown])]
        {
            // Node 5 knows master 1 alone, or all others, and they know it but for master 1.
            let mut mock = MockCluster::new();
            for other in [0, 2, 3, 4] {
                if !knows_others {
                    mock.emit(other, Notice::Forgotten(NodeIx(5)));
                    mock.emit(5, Notice::Forgotten(NodeIx(other)));
                }
            }
            mock.emit(1, Notice::Forgotten(NodeIx(5)));
            let address = if moves { 1 } else { 4 };
            mock.fault(&Fault::Move(NodeNo(address), "10.0.0.9:7000".parse().unwrap()));
            assert_eq!(mock.final_violations(MUTUAL), expected, "{moves} {knows_others}");
        }
    }

    #[test]
    fn node_forgotten_by_all_stays_out() {
        for (forgets, expected) in
            [(&[0, 1, 2, 3, 4][..], &["forgotten-node-returned"][..]), (&[0, 1, 2, 3], &[])]
        {
            let mut mock = MockCluster::new();
            mock.kill(5);
            for &node in forgets {
                mock.order(node, AdminCommand::Forget(NodeIx(5)));
                mock.emit(node, Notice::Forgotten(NodeIx(5)));
            }
            // The node that has not heard yet tells the others.
            mock.emit(0, Notice::Known(NodeIx(5)));
            mock.emit(0, Notice::Fail { about: NodeIx(5), by: FailEvidence::Inherited });
            assert_eq!(mock.final_violations(MUTUAL), expected);
        }
    }
}
