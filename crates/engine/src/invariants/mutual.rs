//! Which nodes know which, some time after the last disturbance.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::rest::CalmChecks;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::{Fault, What};
use sim_node::effect::Notice;
use sim_node::effect::notice::Order;
use sim_store::id::NodeIx;
use sim_store::rules::Rule;

/// Looks whether those that nodes know also know them.
#[derive(Debug, Default)]
pub(super) struct Mutual {
    /// Which nodes were told to forget which, and whether any were introduced to each other since.
    forgotten: BTreeMap<(NodeNo, NodeIx), bool>,
    /// The nodes that have got another address.
    moved: BTreeSet<NodeNo>,
}

impl InvariantCheck for Mutual {
    fn record(&mut self, scene: &Scene<'_>, _: &mut Report) {
        if let What::Fault(&Fault::Move(node, _)) = scene.record.what {
            self.moved.insert(node);
        }
        let What::Notice { node, notice: Notice::Obeyed(order) } = scene.record.what else {
            return;
        };
        match order {
            Order::Forget(other) => {
                self.forgotten.insert((node, other), false);
            }
            Order::Meet => self.forgotten.values_mut().for_each(|is_over| *is_over = true),
            _ => {}
        }
    }

    fn settled(&self, rest: &CalmChecks<'_>, report: &mut Report) {
        let all = rest.clusters.iter();
        let all = all.flat_map(|cluster| rest.members(cluster).map(|it| (cluster.len(), it)));
        for (size, (node, its)) in all {
            for other in its.known() {
                let Some(theirs) = rest.answering(other) else { continue };
                let Some((name, there)) = its.name().zip(rest.view.named(other)) else { continue };
                let travels = theirs.settings().version.has(Rule::ForgetTravels);
                let mut told = self.forgotten.keys();
                if told.any(|&(by, whom)| whom == name && (travels || by == there)) {
                    continue;
                }
                // Their meeting was broken off, and no node is there to tell one of them the new address of the other (§3.8).
                let is_alone = size == 1 || theirs.known().next().is_none();
                if is_alone && self.moved.contains(&there) {
                    continue;
                }
                report.examined(Invariant::MembershipIsMutual);
                if !theirs.knows(name) {
                    let way = "one-sided-membership";
                    rest.missed(report, Invariant::MembershipIsMutual, way, vec![there, node]);
                }
            }
        }
        for cluster in &rest.clusters {
            self.who_was_forgotten_is_gone(rest, cluster, report);
            if cluster.iter().any(|&node| rest.is_astray(node)) {
                let way = "addresses-changed-together";
                report.missed(Invariant::MembershipIsMutual, way, rest.at, cluster.clone());
            }
        }
    }
}

impl Mutual {
    /// A node that all others were told to forget is known to none, if they were told in time (§2.9).
    fn who_was_forgotten_is_gone(
        &self,
        rest: &CalmChecks<'_>,
        cluster: &[NodeNo],
        report: &mut Report,
    ) {
        let mut gone: Vec<NodeIx> = self.forgotten.keys().map(|&(_, name)| name).collect();
        gone.sort_unstable();
        gone.dedup();
        for name in gone {
            let others = || rest.members(cluster).filter(|(_, its)| its.name() != Some(name));
            let were_told = |(node, _)| self.forgotten.get(&(node, name)) == Some(&false);
            // A node that was taken out of the cluster still hears its gossip.
            let still_tells = |other: NodeIx| {
                let number = rest.view.named(other).filter(|_| other != name);
                number.is_some_and(|number| !self.forgotten.contains_key(&(number, name)))
                    && rest.answering(other).is_some_and(|theirs| theirs.knows(name))
            };
            if others().next().is_none()
                || !others().all(were_told)
                || others().any(|(_, its)| its.known().any(still_tells))
            {
                continue;
            }
            report.examined(Invariant::MembershipIsMutual);
            if let Some((node, _)) = others().find(|(_, its)| its.knows(name)) {
                let way = "forgotten-node-returned";
                rest.missed(report, Invariant::MembershipIsMutual, way, vec![node]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::Tale;
    use sim_node::effect::notice::FailEvidence;

    const MUTUAL: Invariant = Invariant::MembershipIsMutual;

    #[test]
    fn who_is_known_knows() {
        let mut tale = Tale::new();
        tale.tell(4, Notice::Forgotten(NodeIx(1)));
        tale.disturb();
        assert_eq!(tale.comes_out(MUTUAL), ["one-sided-membership"]);
        let mut tale = Tale::new();
        tale.order(4, Order::Forget(NodeIx(1)));
        tale.tell(4, Notice::Forgotten(NodeIx(1)));
        assert_eq!(tale.comes_out(MUTUAL), [""; 0], "it was told to forget it");
    }

    #[test]
    fn a_new_node_does_not_find_one_that_has_moved_since_3_8() {
        let unknown = "one-sided-membership";
        for (moves, knows_others, expected) in
            [(true, false, &[][..]), (false, false, &[unknown]), (true, true, &[unknown])]
        {
            // Node 5 knows master 1 alone, or all others, and they know it but for master 1.
            let mut tale = Tale::new();
            for other in [0, 2, 3, 4] {
                if !knows_others {
                    tale.tell(other, Notice::Forgotten(NodeIx(5)));
                    tale.tell(5, Notice::Forgotten(NodeIx(other)));
                }
            }
            tale.tell(1, Notice::Forgotten(NodeIx(5)));
            let address = if moves { 1 } else { 4 };
            tale.fault(&Fault::Move(NodeNo(address), "10.0.0.9:7000".parse().unwrap()));
            assert_eq!(tale.comes_out(MUTUAL), expected, "{moves} {knows_others}");
        }
    }

    #[test]
    fn who_was_forgotten_by_all_stays_away() {
        for (told, expected) in [
            (&[0, 1, 2, 3, 4][..], &["forgotten-node-returned"][..]),
            (&[0, 1, 2, 3], &[]),
        ] {
            let mut tale = Tale::new();
            tale.kill(5);
            for &node in told {
                tale.order(node, Order::Forget(NodeIx(5)));
                tale.tell(node, Notice::Forgotten(NodeIx(5)));
            }
            // The node that has not heard yet tells the others.
            tale.tell(0, Notice::Known(NodeIx(5)));
            tale.tell(0, Notice::Fail { about: NodeIx(5), by: FailEvidence::Inherited });
            assert_eq!(tale.comes_out(MUTUAL), expected);
        }
    }
}
