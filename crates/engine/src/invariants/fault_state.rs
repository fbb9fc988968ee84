//! What is being done to a cluster, and for how long it was left alone.
//!
//! All of it is read off records, so that it is known at every moment of a run, not only when nodes are looked at.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::addresses::Addresses;
use crate::invariants::trigger::NoticeTrigger;
use crate::network::graph::{Path, Paths};
use crate::network::{NodeNo, Site};
use crate::world::interception::Interception;
use crate::world::observe::{Fault, RecordPayload};
use crate::world::{Program, World};
use sim_node::config::Mode;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, Settings};
use sim_store::id::NodeIx;
use sim_store::rules::{Timing, Version};
use sim_store::time::{Millis, Span, Time};

/// What is being done to a cluster.
#[derive(Debug)]
pub(crate) struct FaultState {
    /// When the cluster was disturbed last: a fault came or went, a process started or ended, or a node was told to
    /// do something.
    pub(crate) since: Time,
    /// Until when a node that was forgotten may come back.
    banned_until: Time,
    /// The nodes that others were told to forget, if none was told to meet another one since.
    forgotten: BTreeSet<NodeIx>,
    /// By replica, until when its master may be helping it to take over.
    failovers: BTreeMap<NodeNo, Time>,
    addresses: Addresses,
    /// When the nodes last changed their roles by themselves, and when they began to after they had settled.
    last_role_change: Time,
    role_changes_since: Time,
    paths: Paths,
    /// What the paths between nodes are like.
    network: PathKind,
    /// What each path may hold back that is impaired, or was so lately.
    backlogs: BTreeMap<(Site, Site), Backlog>,
    /// Until when something may arrive that was sent while paths were impaired.
    stale_until: Time,
    /// What is in force beside that, or under way.
    held: BTreeSet<(NodeNo, NodeNo)>,
    degraded: BTreeSet<NodeNo>,
    starting: BTreeSet<NodeNo>,
    /// The longest node timeout that any node had, and the version of the node that had it. Of several it is the one whose
    /// elections take longest.
    node_timeout: Millis,
    /// The longest `cluster-manual-failover-timeout` of any node.
    manual_failover: Millis,
    /// The longest `cluster-blacklist-ttl` of any node.
    blacklist: Millis,
    version: Version,
    /// How far the clock of each node is ahead, in microseconds, if it was ever set.
    clocks: BTreeMap<NodeNo, i64>,
    /// By how much clocks were set back in all.
    set_back: Span,
}

/// What is held back on a path.
#[derive(Debug, Clone, Copy)]
struct Backlog {
    /// Since when.
    since: Time,
    /// When all of it has arrived, if the path is whole.
    arrives_by: Option<Time>,
}

/// What the paths between nodes are like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PathKind {
    /// As always.
    Whole,
    /// Nothing gets through on some of them, and the others are as always.
    Cut {
        /// Whether some are closed in one direction only.
        one_way: bool,
    },
    /// Some are slow or lossy.
    Bad,
}

/// Why a cluster has to settle anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DisturbanceSource {
    /// A disturbance.
    External,
    /// Nodes have changed their roles by themselves.
    Internal,
}

/// A kernel sends again what was not acknowledged after pauses that double, for as long as it keeps a
/// socket that was closed: the last time after this (§3.9.2).
const RESENT_FOR: Span = Span::secs(60);

/// Nodes count in whole seconds how long a forgotten node is kept out (§2.9), so that may take longer.
const ROUNDING: Span = Span::secs(2);

/// How long the delays of a cluster may add up to that do not grow with the node timeout: 5 s before a
/// master serves again (§6.6), 5 s before a replica goes to an orphan (§8.7), and pings once a second.
const DELAYS: Span = Span::secs(15);

impl FaultState {
    /// Nothing has been done yet.
    pub(crate) fn new<P: Program>(world: &World<P>) -> FaultState {
        FaultState {
            since: world.now(),
            banned_until: Time::ZERO,
            forgotten: BTreeSet::new(),
            failovers: BTreeMap::new(),
            addresses: Addresses::default(),
            last_role_change: world.now(),
            role_changes_since: world.now(),
            paths: world.graph().clone(),
            network: PathKind::of(world.graph()),
            backlogs: BTreeMap::new(),
            stale_until: Time::ZERO,
            held: BTreeSet::new(),
            degraded: BTreeSet::new(),
            starting: BTreeSet::new(),
            node_timeout: Millis(0),
            manual_failover: Millis(0),
            blacklist: Millis(0),
            version: Version::default(),
            clocks: BTreeMap::new(),
            set_back: Span::ZERO,
        }
    }

    /// Takes note of something that has happened. Says whether the cluster has to settle anew, and why.
    pub(crate) fn absorb(
        &mut self,
        at: Time,
        what: &RecordPayload<'_>,
        trigger: NoticeTrigger,
    ) -> Option<DisturbanceSource> {
        self.addresses.absorb(what);
        match *what {
            RecordPayload::Fault(Fault::Snapshot(_)) => return None,
            RecordPayload::Fault(fault) => self.fault(at, fault),
            RecordPayload::Trapped((from, to, _), Interception::Hold) => {
                self.held.insert((from, to));
            }
            RecordPayload::Trapped(..) | RecordPayload::Crashed { .. } => {}
            RecordPayload::Started { node, mode, .. } => {
                if mode == Mode::Cluster {
                    self.starting.insert(node);
                }
            }
            RecordPayload::Ended { node, .. }
            | RecordPayload::Notice { node, notice: Notice::Serving } => {
                self.starting.remove(&node);
            }
            RecordPayload::Notice {
                notice: Notice::Promoted { .. } | Notice::Migrated { .. },
                ..
            } => {
                if self.settles_at().is_some_and(|settled| settled <= at) {
                    self.role_changes_since = at;
                }
                self.last_role_change = at;
                return Some(DisturbanceSource::Internal);
            }
            RecordPayload::Notice { notice: Notice::Settings(settings), .. } => {
                let Settings { node_timeout, version, timing, .. } = settings;
                self.manual_failover = self.manual_failover.max(timing.manual_failover());
                self.blacklist = self.blacklist.max(timing.blacklist());
                let delay = |version| {
                    let timing = Timing::new(version, node_timeout);
                    timing.election_delay()
                        + timing.election_jitter()
                        + timing.empty_replica_delay()
                };
                let is_slower = || delay(version) >= delay(self.version);
                if node_timeout > self.node_timeout
                    || node_timeout == self.node_timeout && is_slower()
                {
                    (self.node_timeout, self.version) = (node_timeout, version);
                }
            }
            RecordPayload::Notice { notice: Notice::Stalled(_), .. } => {}
            // What has come of an order is known by now.
            RecordPayload::Notice { node: node_no, notice: Notice::AllTold } => match trigger.order
            {
                Some(AdminCommand::Forget(node)) => {
                    self.banned_until = at + self.timing().blacklist().span() + ROUNDING;
                    self.forgotten.insert(node);
                }
                Some(AdminCommand::Meet) => self.forgotten.clear(),
                Some(AdminCommand::FailOver) => {
                    self.failovers.insert(node_no, at + self.timing().manual_failover().span());
                }
                Some(_) => {}
                None => return None,
            },
            _ => return None,
        }
        self.since = at;
        Some(DisturbanceSource::External)
    }

    /// Whether two nodes have got new addresses at the same time, so that neither can tell the other one.
    pub(crate) fn have_lost_each_other(&self, one: NodeNo, other: NodeNo) -> bool {
        self.addresses.are_mutually_stale(one, other)
    }

    /// Whether the master of a replica may have helped it to take over after the last disturbance.
    pub(crate) fn had_manual_failover(&self, replica: NodeNo) -> bool {
        self.failovers.get(&replica).is_some_and(|&until| self.since < until)
    }

    /// What was held on its way is over, too, when its connection is.
    pub(crate) fn sync_held<P: Program>(&mut self, world: &World<P>) {
        self.held.retain(|&(from, to)| world.is_holding(from, to));
    }

    fn fault(&mut self, at: Time, fault: &Fault) {
        match *fault {
            Fault::Partition(ref groups) => self.paths.partition(groups),
            Fault::Heal => self.paths.heal(),
            Fault::Cut(ref ways) | Fault::Mend(ref ways) => {
                let cut = matches!(fault, Fault::Cut(_));
                ways.iter().for_each(|&(from, to)| {
                    self.paths.change(from, to, |path| path.cut = cut);
                });
            }
            Fault::Delay(from, to, delay) => {
                self.paths.change(from, to, |path| path.delay = delay);
            }
            Fault::Loss(from, to, share) => {
                self.paths.change(from, to, |path| path.loss_per_mille = share);
            }
            Fault::Release(from, to) => {
                self.held.remove(&(from, to));
            }
            Fault::SlowDisk(node, takes) => self.set_degraded(node, takes != Span::ZERO),
            Fault::Drift(node, drift) => self.set_degraded(node, drift != 0),
            Fault::Clock(node, ahead) => return self.clock_is_set(node, ahead),
            _ => return,
        }
        self.network = PathKind::of(&self.paths);
        self.note_backlogs(at);
    }

    /// What was sent on an impaired path comes late, and what an earlier cut has held back may meet the next one before it has
    /// arrived (§3.9.2).
    fn note_backlogs(&mut self, at: Time) {
        self.backlogs.retain(|_, backlog| backlog.arrives_by.is_none_or(|end| end > at));
        for backlog in self.backlogs.values_mut() {
            let late = at + at.since(backlog.since).min(RESENT_FOR);
            backlog.arrives_by.get_or_insert(late);
        }
        for (from, to, _) in self.paths.impaired() {
            let backlog = Backlog { since: at, arrives_by: None };
            self.backlogs.entry((from, to)).or_insert(backlog).arrives_by = None;
        }
        let ends = self.backlogs.values().filter_map(|backlog| backlog.arrives_by);
        self.stale_until = ends.max().unwrap_or_default().max(self.stale_until);
    }

    fn set_degraded(&mut self, node: NodeNo, is_degraded: bool) {
        match is_degraded {
            true => self.degraded.insert(node),
            false => self.degraded.remove(&node),
        };
    }

    fn clock_is_set(&mut self, node: NodeNo, ahead: i64) {
        let before = self.clocks.insert(node, ahead).unwrap_or_default();
        let back = before.saturating_sub(ahead).max(0);
        self.set_back = Span(self.set_back.0.saturating_add(back.unsigned_abs()));
    }

    /// How much longer a node may wait for something than the protocol says: until its clock, which was set back, shows
    /// the time that it waits for (§0.3.1).
    pub(crate) fn set_back(&self) -> Span {
        self.set_back
    }

    /// Whether an administrator has taken a node out of the cluster.
    pub(crate) fn is_forgotten(&self, node: NodeIx) -> bool {
        self.forgotten.contains(&node)
    }

    /// The longest `cluster-node-timeout`.
    pub(crate) fn node_timeout(&self) -> Span {
        self.node_timeout.span()
    }

    /// How long things take by the protocol, at the longest.
    pub(crate) fn timing(&self) -> Timing {
        let timing = Timing::new(self.version, self.node_timeout);
        timing
            .with_manual_failover(self.manual_failover.max(timing.manual_failover()))
            .with_blacklist(self.blacklist.max(timing.blacklist()))
    }

    /// Whether nothing is broken that lets a message come late: processes may be down, and paths cut for good.
    pub(crate) fn is_steady(&self) -> bool {
        self.network != PathKind::Bad
            && self.held.is_empty()
            && self.degraded.is_empty()
            && self.starting.is_empty()
    }

    /// From when on nothing is late, if nothing is late now.
    pub(crate) fn healthy_from(&self) -> Option<Time> {
        self.is_steady().then_some(self.since.max(self.stale_until))
    }

    /// Whether nothing gets through on some path between nodes.
    pub(crate) fn is_cut(&self) -> bool {
        self.network != PathKind::Whole && self.paths.impaired().any(closed_between_nodes)
    }

    /// Whether two nodes can talk. A connection needs both directions: without acknowledgements nothing more is sent,
    /// and no new one can be made (§3.7).
    pub(crate) fn can_talk(&self, one: NodeNo, other: NodeNo) -> bool {
        let is_open = |from, to| !self.paths.between(Site::Node(from), Site::Node(to)).is_closed();
        self.network == PathKind::Whole || is_open(one, other) && is_open(other, one)
    }

    /// How much longer it takes until a node is suspected if a path is closed in one direction: until the sender gives
    /// up the connection, its messages still arrive (§3.7, §6.1).
    pub(crate) fn one_way_delay(&self) -> Span {
        match self.network {
            PathKind::Cut { one_way: true } => self.node_timeout().half(),
            _ => Span::ZERO,
        }
    }

    /// The sides of the network: nodes that can talk, directly or over others. For those on one side the others are as
    /// good as dead.
    pub(crate) fn sides(&self) -> Vec<Vec<NodeNo>> {
        let mut remaining: Vec<NodeNo> = self.paths.nodes().collect();
        if self.network == PathKind::Whole {
            return vec![remaining];
        }
        let mut sides = Vec::new();
        while let Some(first) = remaining.first().copied() {
            let mut side = vec![first];
            remaining.remove(0);
            let mut next = 0;
            while let Some(&node) = side.get(next) {
                let (near, far) =
                    remaining.into_iter().partition(|&other| self.can_talk(node, other));
                remaining = far;
                side.extend::<Vec<NodeNo>>(near);
                next += 1;
            }
            side.sort_unstable();
            sides.push(side);
        }
        sides
    }

    /// By when a cluster has settled if it is left alone from now on. Never, if something still makes messages late.
    ///
    /// A master with slots stays in FAIL for two node timeouts and until it is pinged again, half of one later
    /// (§6.5). A replica that takes over meanwhile has to become known; but nodes that take over from each other
    /// again and again do not settle, and are not waited for.
    pub(crate) fn settles_at(&self) -> Option<Time> {
        let timeout = self.node_timeout();
        let after = |begin: Time, halves: u64| begin + timeout.half().times(halves) + DELAYS;
        let after_faults = after(self.since.max(self.stale_until).max(self.banned_until), 5);
        let after_role_change = after(self.last_role_change, 1);
        self.is_steady().then(|| {
            after_faults
                .max(after_role_change)
                .min(after(after_faults.max(self.role_changes_since), 12))
        })
    }
}

impl PathKind {
    fn of(paths: &Paths) -> PathKind {
        let between_nodes =
            |&(from, to, _): &(Site, Site, Path)| from.node().is_some() && to.node().is_some();
        let mut network = PathKind::Whole;
        for (from, to, path) in paths.impaired().filter(between_nodes) {
            if !path.is_closed() {
                return PathKind::Bad;
            }
            let is_one_way = !paths.between(to, from).is_closed();
            let was_one_way = network == PathKind::Cut { one_way: true };
            network = PathKind::Cut { one_way: is_one_way || was_one_way };
        }
        network
    }
}

fn closed_between_nodes((from, to, path): (Site, Site, Path)) -> bool {
    from.node().is_some() && to.node().is_some() && path.is_closed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::MockCluster;
    use sim_node::config::Config;

    #[test]
    fn consecutive_cuts_add_their_delays_3_9_2() {
        for (pause, late) in [(1, 4), (3, 1)] {
            let mut mock = MockCluster::new();
            for (pause, lasts) in [(0, 2), (pause, 1)] {
                mock.advance(Span::secs(pause));
                mock.fault(&Fault::Partition(vec![vec![NodeNo(0)]]));
                mock.advance(Span::secs(lasts));
                mock.fault(&Fault::Heal);
            }
            let healthy_from = mock.now() + Span::secs(late);
            assert_eq!(mock.fault_state().healthy_from(), Some(healthy_from), "{pause}");
        }
    }

    #[test]
    fn slowest_version_sets_election_time_8_2_4() {
        let newer = Version::named("valkey-9.1").unwrap();
        for (node_timeout, slowest) in [(1_000, Version::default()), (60_000, newer)] {
            let mut mock = MockCluster::new();
            for version in [Version::default(), newer] {
                let node_timeout = Millis(node_timeout);
                let config = Config { version, node_timeout, ..Config::default() };
                mock.emit(0, Notice::Settings(Settings::from(&config)));
            }
            let expected = Timing::new(slowest, Millis(node_timeout));
            assert_eq!(mock.fault_state().timing(), expected);
        }
    }

    #[test]
    fn later_cut_does_not_shorten_backlog_delay_3_9_2() {
        let path = |from, to| vec![(Site::Node(NodeNo(from)), Site::Node(NodeNo(to)))];
        let mut mock = MockCluster::new();
        mock.fault(&Fault::Cut(path(0, 3)));
        mock.advance(Span::secs(30));
        mock.fault(&Fault::Mend(path(0, 3)));
        let late = mock.now() + Span::secs(30);
        mock.fault(&Fault::Cut(path(1, 2)));
        mock.advance(Span::secs(1));
        mock.fault(&Fault::Mend(path(1, 2)));
        assert_eq!(mock.fault_state().healthy_from(), Some(late));
    }
}
