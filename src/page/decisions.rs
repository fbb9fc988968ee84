//! Remembers the notices that explain a node's later events, so that the page need not guess.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::page::event::{PageEventKind, RoleCause};
use sim_analysis::trace::{EventKind, Quorum, Trace, TraceEvent};
use sim_core::{EventId, NodeIx};
use sim_engine::{NodeNo, View};
use sim_node::{AdminCommand, Notice, SwitchCause};

/// The quorum in one node's view.
#[derive(Serialize, Clone, Copy, PartialEq, Eq)]
pub(super) struct PageQuorum {
    masters: u32,
    needed: u32,
    counts_itself: bool,
}

impl PageQuorum {
    pub(super) fn of(trace: &Trace<'_>, view: &View, node: NodeNo) -> PageQuorum {
        let defects = trace.plan.nodes[node.index()].config.defects;
        let Quorum { masters, needed, counts_own_flag } = Quorum::of(view.node(node), defects);
        PageQuorum { masters, needed, counts_itself: counts_own_flag }
    }
}

#[derive(Default)]
pub(super) struct DecisionTracker {
    /// The replicas with a manual failover in progress.
    manual_failovers: BTreeSet<NodeNo>,
    /// The reason for each change of master whose new role has not been published yet.
    pending_switches: BTreeMap<NodeNo, SwitchCause>,
    /// The last event in which another ID replied at a peer's address, and that peer.
    lost_address: Option<(EventId, NodeIx)>,
    quorums: BTreeMap<NodeNo, PageQuorum>,
    /// The nodes whose quorum may have changed.
    stale_quorums: BTreeSet<NodeNo>,
}

impl DecisionTracker {
    /// Tracks the state that explains a node's later events: manual failovers in progress, the
    /// reasons for changes of master, and quorums that must be recomputed.
    pub(super) fn apply(&mut self, trace: &Trace<'_>, event: &TraceEvent) {
        // A new process has none of the state of the previous one.
        if let EventKind::Started(node, _) = event.kind {
            self.manual_failovers.remove(&node);
            self.pending_switches.remove(&node);
        }
        let EventKind::Notice(node, notice) = event.kind else { return };
        if matches!(notice, Notice::Slots { .. } | Notice::Role { .. } | Notice::Settings(_)) {
            self.stale_quorums.insert(node);
        }

        match notice {
            Notice::ManualFailover(_) => {
                self.manual_failovers.insert(node);
            }
            Notice::ManualFailoverExpired(_)
            | Notice::Promoted { .. }
            | Notice::AdminCommandSucceeded(AdminCommand::Reset) => {
                self.manual_failovers.remove(&node);
            }
            Notice::MasterSwitched(cause) => {
                self.manual_failovers.remove(&node);
                self.pending_switches.insert(node, cause);
            }
            // The node has published its own new role, which completes the switch.
            Notice::Role { node: of, .. } if trace.node(of) == Some(node) => {
                self.pending_switches.remove(&node);
            }
            Notice::AddressLost { peer, .. } => self.lost_address = Some((event.event, peer)),
            _ => {}
        }
    }

    /// Returns an event for each quorum that has changed since the last call.
    pub(super) fn quorum_changes(&mut self, trace: &Trace<'_>, view: &View) -> Vec<PageEventKind> {
        let mut events = Vec::new();
        for node in std::mem::take(&mut self.stale_quorums) {
            let quorum = PageQuorum::of(trace, view, node);
            let before = self.quorums.insert(node, quorum);
            if before != Some(quorum) {
                events.push(PageEventKind::Quorum { node: node.0, quorum });
            }
        }
        events
    }

    /// Returns whether a replica's failover is manual. Runs on real servers do not record this.
    pub(super) fn is_manual(&self, trace: &Trace<'_>, replica: NodeNo) -> Option<bool> {
        (!trace.is_real()).then(|| self.manual_failovers.contains(&replica))
    }

    /// Returns the reason why a node has just switched to another master.
    pub(super) fn switch_cause(&self, node: NodeNo) -> Option<RoleCause> {
        Some(match self.pending_switches.get(&node)? {
            SwitchCause::Claim => RoleCause::Claim,
            SwitchCause::SubReplica => RoleCause::SubReplica,
            SwitchCause::Reassigned => RoleCause::Reassigned,
        })
    }

    pub(super) fn has_lost_address(&self, event: &TraceEvent, peer: NodeIx) -> bool {
        self.lost_address == Some((event.event, peer))
    }
}
