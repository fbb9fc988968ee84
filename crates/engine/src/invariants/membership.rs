//! The members of a cluster: a node gets in only if it is introduced, and a forgotten one stays out (§2.9, §3.8,
//! §5.9).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::per_node::PerNode;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::{Fault, What};
use sim_node::effect::notice::{Notice, Order};
use sim_store::id::NodeIx;
use sim_store::rules::Rule;
use sim_store::time::{Span, Time};

/// Which nodes may know which.
#[derive(Debug, Default)]
pub(super) struct Membership {
    clusters: Clusters,
    /// Temporary names of nodes that are being met, and whether by order.
    strangers: BTreeMap<NodeIx, bool>,
    /// The nodes that were ever told to meet another one.
    greeters: BTreeSet<NodeNo>,
    /// The names that these nodes had then: a reset gives them another one, perhaps before they are known (§9.21).
    greeting: BTreeSet<NodeIx>,
    /// The nodes that have got another address since such an order. It may be the address of a node that is being met.
    moved: BTreeSet<NodeNo>,
    /// Whether a node that is being met tells its name now, and whether it is met by order.
    introduced: PerNode<Option<bool>>,
    /// Whether a node handles a MEET now, and believes what that tells of others.
    is_greeted: PerNode<bool>,
    /// Until when a node has to keep another one out.
    forgotten: BTreeMap<(NodeNo, NodeIx), Time>,
    /// When a process was started.
    started: PerNode<Time>,
}

/// How long a node keeps a forgotten one out (§2.9).
fn kept_out(scene: &Scene<'_>, node: NodeNo) -> Span {
    scene.view.node(node).timing().blacklist().span()
}

/// Whether a node sends MEET without an order to nodes that have forgotten it.
fn introduces_itself(scene: &Scene<'_>, node: NodeNo) -> bool {
    scene.view.node(node).settings().version.has(Rule::MeetingsAreRepeated)
}

impl InvariantCheck for Membership {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        let at = scene.record.at;
        match scene.record.what {
            What::Started { node, .. } => *self.started.of(node) = at,
            // It has not answered yet that it forgets the other one, nor saved it.
            What::Ended { node, .. } => {
                let now = at + kept_out(scene, node);
                self.forgotten.retain(|&(by, _), until| by != node || *until != now);
            }
            What::Fault(&Fault::Move(node, _)) if !self.greeters.is_empty() => {
                self.moved.insert(node);
            }
            // How long a minute is for it cannot be told any more.
            What::Fault(
                &(Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _)),
            ) => {
                self.forgotten.retain(|&(by, _), _| by != node);
            }
            What::Notice { node, notice } => match notice {
                Notice::Stranger(name) => {
                    let by_order = scene.handled.order == Some(Order::Meet);
                    self.strangers.insert(name, by_order);
                    if by_order {
                        self.greeters.insert(node);
                        self.greeting.extend(scene.view.node(node).name());
                    } else {
                        let version = scene.view.node(node).settings().version;
                        *self.is_greeted.of(node) = version.has(Rule::MeetingsIntroduceOthers);
                    }
                }
                Notice::Forgotten(name) => match self.strangers.remove(&name) {
                    Some(by_order) => *self.introduced.of(node) = Some(by_order),
                    None if matches!(scene.handled.order, Some(Order::Forget(_))) => {
                        report.examined(Invariant::ForgottenNodesStayAway);
                        self.forgotten.insert((node, name), at + kept_out(scene, node));
                    }
                    None => {}
                },
                Notice::Known(name) => self.known(scene, report, node, name),
                Notice::AllTold => {
                    *self.introduced.of(node) = None;
                    *self.is_greeted.of(node) = false;
                }
                _ => {}
            },
            _ => {}
        }
    }
}

impl Membership {
    /// A node knows another one from now on.
    fn known(&mut self, scene: &Scene<'_>, report: &mut Report, node: NodeNo, name: NodeIx) {
        let Some(me) = scene.view.node(node).name() else { return };
        let until = match self.forgotten.is_empty() {
            true => None,
            false => self.forgotten.remove(&(node, name)),
        };
        if scene.handled.is_start {
            self.comes_back(scene, report, node, until);
            self.clusters.unite(me, name);
            return;
        }
        report.examined(Invariant::StrangersStayOut);
        let way = match self.introduced.of(node).take() {
            Some(by_order) => {
                let is_member = self.clusters.unite(me, name);
                let is_greeter = |other| {
                    self.greeters.contains(&other)
                        || is_member
                            && (introduces_itself(scene, other) || self.moved.contains(&other))
                };
                let is_met = by_order
                    || self.greeting.contains(&name)
                    || scene.view.named(name).is_some_and(is_greeter);
                (!is_met).then_some("handshake-without-meet")
            }
            None => {
                self.comes_back(scene, report, node, until);
                let is_member = self.clusters.unite(me, name);
                let is_greeted = *self.is_greeted.of(node) && !self.greeters.is_empty();
                (!is_member && !is_greeted).then_some("foreign-node-gossiped")
            }
        };
        if let Some(way) = way {
            report.broken(Invariant::StrangersStayOut, way, scene.record, vec![node]);
        }
    }

    /// Others have told a node of one that it may have forgotten.
    fn comes_back(
        &mut self,
        scene: &Scene<'_>,
        report: &mut Report,
        node: NodeNo,
        until: Option<Time>,
    ) {
        let Some(until) = until.filter(|until| scene.record.at < *until) else { return };
        let way = match *self.started.of(node) + kept_out(scene, node) > until {
            true => "blacklist-lost-in-restart",
            false => "readded-by-gossip",
        };
        report.broken(Invariant::ForgottenNodesStayAway, way, scene.record, vec![node]);
    }
}

/// Which nodes are of one cluster, as they have been introduced.
#[derive(Debug, Default)]
struct Clusters {
    /// For each name one that leads to the one that stands for its cluster.
    leaders: Vec<NodeIx>,
}

impl Clusters {
    fn leader(&mut self, mut name: NodeIx) -> NodeIx {
        while self.leaders.len() <= name.0 as usize {
            self.leaders.push(NodeIx(self.leaders.len() as u32));
        }
        while self.leaders[name.0 as usize] != name {
            let next = self.leaders[name.0 as usize];
            self.leaders[name.0 as usize] = self.leaders[next.0 as usize];
            name = next;
        }
        name
    }

    /// Makes the clusters of two nodes one. Says whether they were.
    fn unite(&mut self, one: NodeIx, other: NodeIx) -> bool {
        let (one, other) = (self.leader(one), self.leader(other));
        self.leaders[one.0 as usize] = other;
        one == other
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::Tale;
    use sim_node::config::Config;
    use sim_node::effect::notice::Settings;
    use sim_store::rules::Version;

    /// A node that was never in the cluster, and the name under which it is met.
    const STRANGER: NodeIx = NodeIx(9);
    const TEMPORARY: NodeIx = NodeIx(20);

    #[test]
    fn nobody_gets_in_who_was_not_introduced() {
        let meet = Some(Notice::Ordered(Order::Meet));
        for (meeting, expected) in [
            (None, Some("foreign-node-gossiped")),
            (Some(None), Some("handshake-without-meet")),
            (Some(meet), None),
        ] {
            let mut tale = Tale::new();
            if let Some(order) = meeting {
                tale.handle(1, order.into_iter().chain([Notice::Stranger(TEMPORARY)]));
                tale.handle(1, [Notice::Forgotten(TEMPORARY), Notice::Known(STRANGER)]);
            }
            // The others hear of it.
            tale.tell(0, Notice::Known(STRANGER));
            assert_eq!(tale.ways(Invariant::StrangersStayOut), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_node_that_was_told_to_meet_others_may_be_reset_before_they_know_it() {
        let way = "handshake-without-meet";
        for (is_told, expected) in [(true, None), (false, Some(way))] {
            let mut tale = Tale::new();
            // Node 5 has another name when it is told to meet node 1, and gets a third one at once.
            let greeting = tale.rename(5);
            if is_told {
                tale.handle(5, [Notice::Ordered(Order::Meet), Notice::Stranger(TEMPORARY)]);
            }
            tale.tell(5, Notice::Myself(STRANGER));
            tale.tell(1, Notice::Stranger(TEMPORARY));
            tale.handle(1, [Notice::Forgotten(TEMPORARY), Notice::Known(greeting)]);
            assert_eq!(tale.ways(Invariant::StrangersStayOut), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_forgotten_node_of_valkey_introduces_itself_again() {
        let other = NodeIx(5);
        for (version, expected) in
            [("6.2.3", Some("handshake-without-meet")), ("valkey-9.1", None)]
        {
            let mut tale = Tale::new();
            let config = Config::of(Version::named(version).unwrap());
            tale.tell(5, Notice::Settings(Settings::from(&config)));
            tale.handle(0, [Notice::Ordered(Order::Forget(other)), Notice::Forgotten(other)]);
            tale.pass(Span::secs(61));
            tale.tell(0, Notice::Stranger(TEMPORARY));
            tale.handle(0, [Notice::Forgotten(TEMPORARY), Notice::Known(other)]);
            assert_eq!(tale.ways(Invariant::StrangersStayOut), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_node_that_dies_at_once_has_forgotten_none() {
        let (other, way) = (NodeIx(5), "blacklist-lost-in-restart");
        for (lives_for, expected) in [(Span::ZERO, None), (Span::millis(1), Some(way))] {
            let mut tale = Tale::new();
            tale.handle(0, [Notice::Ordered(Order::Forget(other)), Notice::Forgotten(other)]);
            tale.pass(lives_for);
            tale.die(0);
            tale.pass(Span::secs(1));
            tale.begin(0);
            assert_eq!(tale.ways(Invariant::ForgottenNodesStayAway), Vec::from_iter(expected));
        }
    }

    #[test]
    fn who_was_forgotten_stays_away_for_a_minute() {
        let other = NodeIx(5);
        let restart = |tale: &mut Tale| tale.begin(0);
        for (after, then, expected) in [
            (61, None, None),
            (30, None, Some("readded-by-gossip")),
            (30, Some(restart), Some("blacklist-lost-in-restart")),
        ] {
            let mut tale = Tale::new();
            tale.handle(0, [Notice::Ordered(Order::Forget(other)), Notice::Forgotten(other)]);
            tale.pass(Span::secs(after));
            if let Some(then) = then {
                then(&mut tale);
            }
            tale.tell(0, Notice::Known(other));
            assert_eq!(tale.ways(Invariant::ForgottenNodesStayAway), Vec::from_iter(expected));
            assert_eq!(tale.count(Invariant::ForgottenNodesStayAway), 1);
        }
    }
}
