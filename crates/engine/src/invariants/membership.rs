//! The members of a cluster: a node gets in only if it is introduced, and a forgotten one stays out (§2.9, §3.8,
//! §5.9).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::per_node::PerNode;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::notice::{AdminCommand, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::Rule;
use sim_store::time::{Span, Time};

/// Which nodes may know which.
#[derive(Debug, Default)]
pub(super) struct Membership {
    clusters: Clusters,
    /// Temporary names of nodes that are being met, and whether by order.
    handshakes: BTreeMap<NodeIx, bool>,
    /// The nodes that were ever told to meet another one.
    meet_senders: BTreeSet<NodeNo>,
    /// The names that these nodes had then: a reset gives them another one, perhaps before they are known (§9.21).
    meet_sender_ids: BTreeSet<NodeIx>,
    /// The nodes that have got another address since such an order. It may be the address of a node that is being met.
    moved: BTreeSet<NodeNo>,
    /// Whether a node that is being met tells its name now, and whether it is met by order.
    introduced: PerNode<Option<bool>>,
    /// Whether a node handles a MEET now, and believes what that tells of others.
    is_handling_meet: PerNode<bool>,
    /// Until when a node has to keep another one out.
    forgotten: BTreeMap<(NodeNo, NodeIx), Time>,
    /// When a process was started.
    started: PerNode<Time>,
}

/// How long a node keeps a forgotten one out (§2.9).
fn blacklist_ttl(ctx: &EventContext<'_>, node: NodeNo) -> Span {
    ctx.view.node(node).timing().blacklist().span()
}

/// Returns true if a node sends MEET without a command. Such a MEET goes to an address, so it also
/// introduces the node to a stranger that has taken over that address.
fn introduces_itself(ctx: &EventContext<'_>, node: NodeNo) -> bool {
    ctx.view.node(node).settings().version.has(Rule::MeetingsAreRepeated)
}

impl InvariantCheck for Membership {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.what {
            RecordPayload::Started { node, .. } => *self.started.of(node) = at,
            // It has not answered yet that it forgets the other one, nor saved it.
            RecordPayload::Ended { node, .. } => {
                let now = at + blacklist_ttl(ctx, node);
                self.forgotten.retain(|&(by, _), until| by != node || *until != now);
            }
            RecordPayload::Fault(&Fault::Move(node, _)) if !self.meet_senders.is_empty() => {
                self.moved.insert(node);
            }
            // How long a minute is for it cannot be told any more.
            RecordPayload::Fault(
                &(Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _)),
            ) => {
                self.forgotten.retain(|&(by, _), _| by != node);
            }
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Stranger(name) => {
                    let by_command = ctx.trigger.order == Some(AdminCommand::Meet);
                    self.handshakes.insert(name, by_command);
                    if by_command {
                        self.meet_senders.insert(node);
                        self.meet_sender_ids.extend(ctx.view.node(node).name());
                    } else {
                        let version = ctx.view.node(node).settings().version;
                        *self.is_handling_meet.of(node) =
                            version.has(Rule::MeetingsIntroduceOthers);
                    }
                }
                Notice::Forgotten(name) => match self.handshakes.remove(&name) {
                    Some(by_command) => *self.introduced.of(node) = Some(by_command),
                    None if matches!(ctx.trigger.order, Some(AdminCommand::Forget(_))) => {
                        report.checked(Invariant::ForgottenNodesStayAway);
                        self.forgotten.insert((node, name), at + blacklist_ttl(ctx, node));
                    }
                    None => {}
                },
                Notice::Known(name) => self.known(ctx, report, node, name),
                Notice::AllTold => {
                    *self.introduced.of(node) = None;
                    *self.is_handling_meet.of(node) = false;
                }
                _ => {}
            },
            _ => {}
        }
    }
}

impl Membership {
    /// A node knows another one from now on.
    fn known(&mut self, ctx: &EventContext<'_>, report: &mut Report, node: NodeNo, name: NodeIx) {
        let Some(me) = ctx.view.node(node).name() else { return };
        let until = match self.forgotten.is_empty() {
            true => None,
            false => self.forgotten.remove(&(node, name)),
        };
        if ctx.trigger.is_start {
            self.check_blacklist(ctx, report, node, until);
            self.clusters.unite(me, name);
            return;
        }
        report.checked(Invariant::StrangersStayOut);
        let reason = match self.introduced.of(node).take() {
            Some(by_command) => {
                let is_member = self.clusters.unite(me, name);
                let sent_meet = |other| {
                    self.meet_senders.contains(&other)
                        || introduces_itself(ctx, other)
                        || is_member && self.moved.contains(&other)
                };
                let is_met = by_command
                    || self.meet_sender_ids.contains(&name)
                    || ctx.view.named(name).is_some_and(sent_meet);
                (!is_met).then_some("handshake-without-meet")
            }
            None => {
                self.check_blacklist(ctx, report, node, until);
                let is_member = self.clusters.unite(me, name);
                let is_handling_meet = *self.is_handling_meet.of(node)
                    && (!self.meet_senders.is_empty() || introduces_itself(ctx, node));
                (!is_member && !is_handling_meet).then_some("foreign-node-gossiped")
            }
        };
        if let Some(reason) = reason {
            report.add_violation(Invariant::StrangersStayOut, reason, ctx.record, vec![node]);
        }
    }

    /// Others have told a node of one that it may have forgotten.
    fn check_blacklist(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        until: Option<Time>,
    ) {
        let Some(until) = until.filter(|until| ctx.record.at < *until) else { return };
        let reason = match *self.started.of(node) + blacklist_ttl(ctx, node) > until {
            true => "blacklist-lost-in-restart",
            false => "readded-by-gossip",
        };
        report.add_violation(Invariant::ForgottenNodesStayAway, reason, ctx.record, vec![node]);
    }
}

/// Which nodes are of one cluster, as they have been introduced.
#[derive(Debug, Default)]
struct Clusters {
    /// For each name one that leads to the one that stands for its cluster.
    parents: Vec<NodeIx>,
}

impl Clusters {
    fn root(&mut self, mut name: NodeIx) -> NodeIx {
        while self.parents.len() <= name.0 as usize {
            self.parents.push(NodeIx(self.parents.len() as u32));
        }
        while self.parents[name.0 as usize] != name {
            let next = self.parents[name.0 as usize];
            self.parents[name.0 as usize] = self.parents[next.0 as usize];
            name = next;
        }
        name
    }

    /// Makes the clusters of two nodes one. Says whether they were.
    fn unite(&mut self, one: NodeIx, other: NodeIx) -> bool {
        let (one, other) = (self.root(one), self.root(other));
        self.parents[one.0 as usize] = other;
        one == other
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::MockCluster;
    use sim_node::config::Config;
    use sim_node::effect::notice::Settings;
    use sim_store::rules::Version;

    /// A node that was never in the cluster, and the name under which it is met.
    const STRANGER: NodeIx = NodeIx(9);
    const TEMPORARY: NodeIx = NodeIx(20);

    #[test]
    fn strangers_need_an_introduction() {
        let meet = Some(Notice::Ordered(AdminCommand::Meet));
        for (meeting, expected) in [
            (None, Some("foreign-node-gossiped")),
            (Some(None), Some("handshake-without-meet")),
            (Some(meet), None),
        ] {
            let mut mock = MockCluster::new();
            if let Some(order) = meeting {
                mock.emit_batch(1, order.into_iter().chain([Notice::Stranger(TEMPORARY)]));
                mock.emit_batch(1, [Notice::Forgotten(TEMPORARY), Notice::Known(STRANGER)]);
            }
            // The others hear of it.
            mock.emit(0, Notice::Known(STRANGER));
            assert_eq!(mock.reasons(Invariant::StrangersStayOut), Vec::from_iter(expected));
        }
    }

    #[test]
    fn meet_sender_may_be_reset_during_handshake() {
        let reason = "handshake-without-meet";
        for (was_commanded, expected) in [(true, None), (false, Some(reason))] {
            let mut mock = MockCluster::new();
            // Node 5 has another name when it is told to meet node 1, and gets a third one at once.
            let old_id = mock.rename(5);
            if was_commanded {
                mock.emit_batch(
                    5,
                    [Notice::Ordered(AdminCommand::Meet), Notice::Stranger(TEMPORARY)],
                );
            }
            mock.emit(5, Notice::Myself(STRANGER));
            mock.emit(1, Notice::Stranger(TEMPORARY));
            mock.emit_batch(1, [Notice::Forgotten(TEMPORARY), Notice::Known(old_id)]);
            assert_eq!(mock.reasons(Invariant::StrangersStayOut), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_forgotten_node_of_valkey_introduces_itself_again() {
        let other = NodeIx(5);
        for (version, expected) in [("6.2.3", Some("handshake-without-meet")), ("valkey-9.1", None)]
        {
            let mut mock = MockCluster::new();
            let config = Config::of(Version::named(version).unwrap());
            mock.emit(5, Notice::Settings(Settings::from(&config)));
            mock.emit_batch(
                0,
                [Notice::Ordered(AdminCommand::Forget(other)), Notice::Forgotten(other)],
            );
            mock.advance(Span::secs(61));
            mock.emit(0, Notice::Stranger(TEMPORARY));
            mock.emit_batch(0, [Notice::Forgotten(TEMPORARY), Notice::Known(other)]);
            assert_eq!(mock.reasons(Invariant::StrangersStayOut), Vec::from_iter(expected));
        }
    }

    #[test]
    fn forget_is_lost_on_immediate_crash() {
        let (other, reason) = (NodeIx(5), "blacklist-lost-in-restart");
        for (lives_for, expected) in [(Span::ZERO, None), (Span::millis(1), Some(reason))] {
            let mut mock = MockCluster::new();
            mock.emit_batch(
                0,
                [Notice::Ordered(AdminCommand::Forget(other)), Notice::Forgotten(other)],
            );
            mock.advance(lives_for);
            mock.exit_process(0);
            mock.advance(Span::secs(1));
            mock.boot(0);
            assert_eq!(mock.reasons(Invariant::ForgottenNodesStayAway), Vec::from_iter(expected));
        }
    }

    #[test]
    fn forgotten_node_stays_out_for_a_minute() {
        let other = NodeIx(5);
        let restart = |mock: &mut MockCluster| mock.boot(0);
        for (after, then, expected) in [
            (61, None, None),
            (30, None, Some("readded-by-gossip")),
            (30, Some(restart), Some("blacklist-lost-in-restart")),
        ] {
            let mut mock = MockCluster::new();
            mock.emit_batch(
                0,
                [Notice::Ordered(AdminCommand::Forget(other)), Notice::Forgotten(other)],
            );
            mock.advance(Span::secs(after));
            if let Some(then) = then {
                then(&mut mock);
            }
            mock.emit(0, Notice::Known(other));
            assert_eq!(mock.reasons(Invariant::ForgottenNodesStayAway), Vec::from_iter(expected));
            assert_eq!(mock.count(Invariant::ForgottenNodesStayAway), 1);
        }
    }
}
