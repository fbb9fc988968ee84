//! Indexes the most recent event of each kind, for use in causal tracing.

use std::collections::BTreeMap;

use crate::trace::report_index::ReportIndex;
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_core::{NodeIx, Span};
use sim_engine::{Delay, Fault, IdMap, NodeNo, View};
use sim_node::{AdminCommand, NodeRole, Notice};
use sim_runner::PodChange;

/// A lookup key for the most recent event of a given kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact {
    /// The process exited or was paused.
    ProcessDown(NodeNo),
    /// The process started or was resumed.
    StartedOrResumed(NodeNo),
    KubeletRestart(NodeNo),
    /// The process was killed or signalled to stop.
    Killed(NodeNo),
    /// A crash point was armed.
    CrashPointArmed(NodeNo),
    Stalled(NodeNo),
    /// A fault changed the node's disk speed, clock or address.
    Degraded(NodeNo),
    AddressChanged(NodeNo),
    /// The first node has a stale address for the second.
    StaleAddress(NodeNo, NodeNo),
    /// A fault changed the node's files.
    DiskChanged(NodeNo),
    /// The node received DEBUG SLEEP.
    DebugSleep(NodeNo),
    /// Messages from the first node to the second are delayed, dropped or held.
    PathImpaired(NodeNo, NodeNo),
    /// The node flagged the peer as PFAIL.
    PfailSet(NodeNo, NodeIx),
    /// The node marked the peer as FAIL.
    FailSet(NodeNo, NodeIx),
    /// The node cleared the peer's PFAIL or FAIL flag.
    FlagCleared(NodeNo, NodeIx),
    /// The node cleared the PFAIL or FAIL flag of any peer.
    AnyFlagCleared(NodeNo),
    /// The node's cluster state changed.
    StateChanged(NodeNo),
    /// The node accepted a request for a manual failover.
    ManualFailover(NodeNo),
    ManualElection(NodeNo),
    /// The node decided to replicate another master.
    MasterSwitched(NodeNo),
    /// The node's replication link went up or down.
    MasterLinkChanged(NodeNo),
    /// The node's syncs started to fail.
    SyncFailed(NodeNo),
    /// The node found another ID at the peer's address.
    AddressLost(NodeNo, NodeIx),
    /// The node removed the peer from its table.
    PeerForgotten(NodeNo, NodeIx),
    /// The node received CLUSTER RESET.
    Reset(NodeNo),
    ElectionScheduled(NodeNo),
    Election(NodeNo),
    /// The node voted for the given replica.
    Vote(NodeNo, NodeIx),
    /// A replica was promoted to replace this master.
    Replaced(NodeIx),
    /// This master lost one of its replicas.
    LostReplica(NodeIx),
    /// The node's own role, slots or config epoch changed.
    OwnConfigChanged(NodeNo),
    /// The owner of some slots changed in the node's view.
    SlotOwnerChanged(NodeNo),
    /// An atomic slot migration started between the two nodes.
    Migration(NodeIx, NodeIx),
    /// The node received an admin command.
    AdminCommand(NodeNo),
    PeerAdded(NodeNo, NodeIx),
}

impl Fact {
    fn flag_key(self) -> Option<(NodeNo, NodeIx, usize)> {
        match self {
            Fact::PfailSet(node, peer) => Some((node, peer, 0)),
            Fact::FailSet(node, peer) => Some((node, peer, 1)),
            Fact::FlagCleared(node, peer) => Some((node, peer, 2)),
            _ => None,
        }
    }
}

/// The most recent event for each fact, and the history of network cuts.
#[derive(Debug, Default)]
pub(super) struct LatestFacts {
    latest: BTreeMap<Fact, usize>,
    /// The facts about failure flags, by node and peer. Every failure report looks these up.
    flags: Vec<IdMap<[Option<usize>; 3]>>,
    pub(super) reports: ReportIndex,
    /// The events that cut or healed network paths.
    pub(super) cuts: Vec<usize>,
}

impl LatestFacts {
    pub(super) fn last(&self, fact: Fact) -> Option<usize> {
        match fact.flag_key() {
            Some((node, peer, kind)) => self.flags.get(node.index())?.get(peer)?[kind],
            None => self.latest.get(&fact).copied(),
        }
    }

    fn insert(&mut self, fact: Fact, event: usize) {
        let Some((node, peer, kind)) = fact.flag_key() else {
            self.latest.insert(fact, event);
            return;
        };
        if self.flags.len() <= node.index() {
            self.flags.resize_with(node.index() + 1, IdMap::default);
        }
        self.flags[node.index()].entry(peer)[kind] = Some(event);
    }

    /// Returns the most recent event that matches any of the facts. The result has at most one
    /// element.
    pub(super) fn latest_of(&self, facts: impl IntoIterator<Item = Fact>) -> Vec<usize> {
        let events = facts.into_iter().filter_map(|fact| self.last(fact));
        events.max().into_iter().collect()
    }

    /// Returns the most recent event for each of `facts`, skipping those that never occurred.
    pub(super) fn latest_of_each(&self, facts: impl IntoIterator<Item = Fact>) -> Vec<usize> {
        facts.into_iter().filter_map(|fact| self.last(fact)).collect()
    }

    /// Records an event. `view` is the state of the cluster before the event.
    pub(super) fn record(&mut self, trace: &Trace<'_>, view: &View, at: usize, event: &TraceEvent) {
        if let EventKind::Fault(
            Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal,
        ) = event.kind
        {
            self.cuts.push(at);
        }
        if let EventKind::Notice(node, Notice::ReportAdded { suspect, reporter }) = event.kind {
            self.reports.insert(node, suspect, reporter, at);
        }
        for fact in facts(trace, view, event) {
            self.insert(fact, at);
        }
    }
}

fn facts(trace: &Trace<'_>, view: &View, event: &TraceEvent) -> Vec<Fact> {
    match event.kind {
        EventKind::Input(ref input) => match input.pod_event {
            Some((node, PodChange::Restarted)) => vec![Fact::KubeletRestart(node)],
            _ => Vec::new(),
        },
        EventKind::CommandRejected(..) | EventKind::Observed(..) => Vec::new(),
        EventKind::Fault(ref fault) => fault_facts(fault),
        EventKind::Started(node, _) => vec![Fact::StartedOrResumed(node)],
        EventKind::StaleAddresses { node, ref peers, .. } => {
            peers.iter().map(|&about| Fact::StaleAddress(node, about)).collect()
        }
        EventKind::Crashed(node) => vec![Fact::ProcessDown(node)],
        EventKind::Exited(node, _) if view.node(node).is_responsive() => {
            vec![Fact::ProcessDown(node)]
        }
        EventKind::Exited(..) => Vec::new(),
        EventKind::Notice(node, notice) => notice_facts(trace, view, node, notice),
    }
}

/// Returns the keys under which a fault is indexed, so that later events can find it as a cause.
fn fault_facts(fault: &Fault) -> Vec<Fact> {
    match *fault {
        Fault::Pause(node) => vec![Fact::ProcessDown(node)],
        Fault::Resume(node) => vec![Fact::StartedOrResumed(node)],
        Fault::Kill(node) | Fault::Crash(node) | Fault::Terminate(node) | Fault::PowerOff(node) => {
            vec![Fact::Killed(node)]
        }
        Fault::Arm(node, _) => vec![Fact::CrashPointArmed(node)],
        Fault::Clock(node, _)
        | Fault::ClockJump(node, _)
        | Fault::Drift(node, _)
        | Fault::SlowDisk(node, _) => vec![Fact::Degraded(node)],
        Fault::Move(node, _) => vec![Fact::Degraded(node), Fact::AddressChanged(node)],
        Fault::LoseConfig(node)
        | Fault::TearConfig(node)
        | Fault::Restore(node)
        | Fault::LoseDisk(node) => vec![Fact::DiskChanged(node)],
        Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => match (from.node(), to.node()) {
            (Some(from), Some(to)) => vec![Fact::PathImpaired(from, to)],
            _ => Vec::new(),
        },
        Fault::Trap((from, to, _), _) | Fault::Release(from, to) => {
            vec![Fact::PathImpaired(from, to)]
        }
        _ => Vec::new(),
    }
}

/// Returns true for a kind of fault whose effect on replies depends on its size.
pub(in crate::trace) fn is_impairment(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Delay(..)
            | Fault::Loss(..)
            | Fault::Trap(..)
            | Fault::SlowDisk(..)
            | Fault::Clock(..)
            | Fault::ClockJump(..)
            | Fault::Drift(..)
    )
}

/// Returns true if a fault only reverts an earlier one.
pub(crate) fn is_repair(fault: &Fault) -> bool {
    match *fault {
        Fault::Heal | Fault::Mend(_) | Fault::Release(..) => true,
        Fault::Delay(_, _, delay) => delay == Delay::NONE,
        Fault::Loss(_, _, per_mille) => per_mille == 0,
        Fault::SlowDisk(_, latency) => latency == Span::ZERO,
        Fault::Drift(_, drift) => drift == 0,
        _ => false,
    }
}

/// Returns the keys under which a notice from `node` is indexed, so that later events can find it
/// as a cause. `view` is the state before the notice.
fn notice_facts(trace: &Trace<'_>, view: &View, node: NodeNo, notice: Notice) -> Vec<Fact> {
    let is_self = |name: NodeIx| trace.node(name) == Some(node);
    match notice {
        Notice::Stalled(_) => vec![Fact::Stalled(node)],
        Notice::Pfail { peer, .. } => vec![Fact::PfailSet(node, peer)],
        Notice::Fail { peer, .. } => vec![Fact::FailSet(node, peer)],
        Notice::PfailCleared(peer) | Notice::FailCleared(peer) => {
            vec![Fact::FlagCleared(node, peer), Fact::AnyFlagCleared(node)]
        }

        Notice::State { .. } => vec![Fact::StateChanged(node)],
        Notice::ElectionScheduled { .. } => vec![Fact::ElectionScheduled(node)],
        Notice::Election { .. } => vec![Fact::Election(node)],
        Notice::Vote { to, .. } => vec![Fact::Vote(node, to)],
        Notice::Promoted { old_master, .. } => {
            vec![Fact::Replaced(old_master), Fact::OwnConfigChanged(node)]
        }
        Notice::ReplicaMigrated { from, .. } => {
            vec![Fact::OwnConfigChanged(node), Fact::LostReplica(from)]
        }
        Notice::Role { node: of, .. } if is_self(of) => match view.node(node).role() {
            NodeRole::Replica(Some(master)) => {
                vec![Fact::LostReplica(master), Fact::OwnConfigChanged(node)]
            }
            _ => vec![Fact::OwnConfigChanged(node)],
        },
        Notice::ConfigEpoch { node: of, .. } if is_self(of) => vec![Fact::OwnConfigChanged(node)],
        Notice::Slots { to: Some(to), .. } if is_self(to) => {
            vec![Fact::OwnConfigChanged(node), Fact::SlotOwnerChanged(node)]
        }
        Notice::Slots { .. } => vec![Fact::SlotOwnerChanged(node)],
        Notice::SlotMigration { from, to, is_start: true, .. } => vec![Fact::Migration(from, to)],
        Notice::DebugSleep(_) => vec![Fact::DebugSleep(node)],
        Notice::ManualFailover(_) => vec![Fact::ManualFailover(node)],
        Notice::ManualElection => vec![Fact::ManualElection(node)],
        Notice::MasterSwitched(_) => vec![Fact::MasterSwitched(node)],
        Notice::MasterLink { .. } => vec![Fact::MasterLinkChanged(node)],
        Notice::SyncFailure(Some(_)) => vec![Fact::SyncFailed(node)],
        Notice::AddressLost { peer, .. } => vec![Fact::AddressLost(node, peer)],
        Notice::Forgotten(peer) => vec![Fact::PeerForgotten(node, peer)],
        Notice::AdminCommandReceived(AdminCommand::Reset) => {
            vec![Fact::AdminCommand(node), Fact::Reset(node)]
        }
        Notice::AdminCommandReceived(_) => vec![Fact::AdminCommand(node)],
        Notice::NodeAdded(peer) | Notice::HandshakeStarted(peer) => {
            vec![Fact::PeerAdded(node, peer)]
        }
        _ => Vec::new(),
    }
}
