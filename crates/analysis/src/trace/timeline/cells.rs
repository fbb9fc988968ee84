//! The cells of a timeline row. A cell shows a word if the node acts in that row, and a status
//! symbol otherwise.

use std::collections::BTreeSet;

use crate::trace::Observation;
use crate::trace::row::{RowContent, StartKind, StopCause};
use sim_core::NodeIx;
use sim_engine::{NodeNo, NodeView};
use sim_node::{DataTask, Epoch};

/// What a node does in a timeline row. Variants are ordered from least to most significant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CellLabel {
    /// The node receives an admin command.
    AdminCommand,
    /// The node discovers a new peer.
    PeerAdded,
    /// The node forgets a peer.
    PeerForgotten,
    /// The node clears a peer's FAIL flag.
    FailCleared,
    /// The node clears a peer's PFAIL flag.
    PfailCleared,
    /// The node flags a peer as PFAIL.
    Pfail,
    /// The node receives a failure report. Contains the count so far and the quorum.
    Reports(u32, u32),
    /// The node marks a peer as FAIL.
    Fail,
    /// Enters `cluster_state:fail`.
    ClusterDown,
    /// Enters `cluster_state:ok`.
    ClusterOk,
    /// The node refuses a vote or a command, is ineligible for failover, or fails to sync or to
    /// import slots.
    Refusal,
    Votes,
    /// The node starts replicating a different master.
    MasterChanged,
    /// The node gets a new config epoch.
    EpochChanged(Epoch),
    /// The node pauses writes for a manual failover.
    WritesPaused,
    Migrating,
    Importing,
    /// The node schedules an election.
    ElectionScheduled,
    VotesRequested,
    /// The node loses an election.
    ElectionLost,
    /// The node is promoted to master.
    Promoted,
    Flush,
    Saves,
    Loads,
    Resyncs,
    /// The process starts or resumes.
    Up,
    /// The process is paused by SIGSTOP.
    Paused,
    /// The process exits or is killed.
    Dead,
}

/// A node's status, in order of increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeSymbol {
    /// The process is down or paused.
    Down,
    Healthy,
    /// The node has flagged a master as PFAIL.
    SeesPfail,
    /// The node has marked a master as FAIL.
    SeesFail,
    /// The node is in `cluster_state:fail`.
    ClusterDown,
}

/// The content of a node's column in one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cell {
    Symbol(NodeSymbol),
    Label(CellLabel),
}

impl CellLabel {
    /// Returns true for significant actions, such as a promotion. Nodes that take them get their
    /// own column even in a large cluster.
    #[must_use]
    pub(crate) fn is_significant(self) -> bool {
        self >= CellLabel::WritesPaused || self == CellLabel::MasterChanged
    }

    #[must_use]
    pub(crate) fn text(self) -> String {
        let word = match self {
            CellLabel::AdminCommand => "told",
            CellLabel::PeerAdded => "meets",
            CellLabel::PeerForgotten => "drops",
            CellLabel::FailCleared => "clear",
            CellLabel::PfailCleared => "hears",
            CellLabel::Pfail => "PFAIL",
            CellLabel::Reports(count, needed) => return format!("{count}/{needed}"),
            CellLabel::Fail => "FAIL",
            CellLabel::ClusterDown => "down",
            CellLabel::ClusterOk => "ok",
            CellLabel::Refusal => "no",
            CellLabel::Votes => "votes",
            CellLabel::MasterChanged => "repl",
            CellLabel::EpochChanged(epoch) => return format!("ep {epoch}"),
            CellLabel::WritesPaused => "holds",
            CellLabel::Migrating => "gives",
            CellLabel::Importing => "gets",
            CellLabel::ElectionScheduled => "waits",
            CellLabel::VotesRequested => "asks",
            CellLabel::ElectionLost => "lost",
            CellLabel::Promoted => "wins",
            CellLabel::Flush => "flush",
            CellLabel::Saves => "saves",
            CellLabel::Loads => "loads",
            CellLabel::Resyncs => "syncs",
            CellLabel::Up => "up",
            CellLabel::Paused => "stop",
            CellLabel::Dead => "dead",
        };
        word.to_owned()
    }
}

impl NodeSymbol {
    /// Returns a node's status. PFAIL and FAIL flags are ignored unless the peer is in
    /// `shown_failures`.
    pub(super) fn of(node_view: &NodeView, shown_failures: &BTreeSet<NodeIx>) -> NodeSymbol {
        if !node_view.is_responsive() {
            NodeSymbol::Down
        } else if !node_view.state_ok() {
            NodeSymbol::ClusterDown
        } else if shown_failures.iter().any(|&about| node_view.marks_failed(about)) {
            NodeSymbol::SeesFail
        } else if shown_failures.iter().any(|&about| node_view.suspects(about)) {
            NodeSymbol::SeesPfail
        } else {
            NodeSymbol::Healthy
        }
    }

    #[must_use]
    pub(crate) const fn text(self) -> &'static str {
        match self {
            NodeSymbol::Down => "",
            NodeSymbol::Healthy => ".",
            NodeSymbol::SeesPfail => "?",
            NodeSymbol::SeesFail => "F",
            NodeSymbol::ClusterDown => "!",
        }
    }
}

/// Returns what each node does in a row.
pub(super) fn cell_labels(content: &RowContent) -> Vec<(NodeNo, CellLabel)> {
    let each_node =
        |nodes: &[NodeNo], label: CellLabel| nodes.iter().map(|&node| (node, label)).collect();
    let each_observer = |pairs: &[(NodeNo, NodeNo)], label| {
        pairs.iter().map(|&(observer, _)| (observer, label)).collect()
    };
    match content {
        RowContent::Input(_)
        | RowContent::Fault(_)
        | RowContent::StaleAddresses { .. }
        | RowContent::NewId(_) => Vec::new(),
        RowContent::AdminCommand(nodes, _) => each_node(nodes, CellLabel::AdminCommand),
        RowContent::ProcessDown(how, nodes) => {
            let label = if *how == StopCause::Paused { CellLabel::Paused } else { CellLabel::Dead };
            nodes.iter().map(|(node, _)| (*node, label)).collect()
        }
        RowContent::ProcessUp(
            StartKind::Started | StartKind::Restarted | StartKind::Resumed,
            nodes,
        ) => each_node(nodes, CellLabel::Up),
        RowContent::PfailSet { pairs, .. } => each_observer(pairs, CellLabel::Pfail),
        RowContent::PfailCleared { pairs } => each_observer(pairs, CellLabel::PfailCleared),
        RowContent::FailureReports { to, count, .. } => {
            vec![(*to, CellLabel::Reports(count.count, count.needed))]
        }
        RowContent::QuorumReached { node, .. } => vec![(*node, CellLabel::Fail)],
        RowContent::FailReceived { nodes, .. } => each_node(nodes, CellLabel::Fail),
        RowContent::ClusterDown(nodes, _) => each_node(nodes, CellLabel::ClusterDown),
        RowContent::ClusterOk(nodes) | RowContent::FirstOk(nodes) => {
            each_node(nodes, CellLabel::ClusterOk)
        }
        RowContent::ElectionScheduled { node, .. } => vec![(*node, CellLabel::ElectionScheduled)],
        RowContent::DataTooOld { node, .. } => vec![(*node, CellLabel::Refusal)],
        RowContent::VotesRequested(node, _) => vec![(*node, CellLabel::VotesRequested)],
        RowContent::VotesGranted { from, .. } => each_node(from, CellLabel::Votes),
        RowContent::VotesDenied { from, .. } => each_node(from, CellLabel::Refusal),
        RowContent::ElectionExpired { nodes, .. } => each_node(nodes, CellLabel::ElectionLost),
        RowContent::Promoted { node, .. } => vec![(*node, CellLabel::Promoted)],
        RowContent::MasterChanged(nodes, _) => each_node(nodes, CellLabel::MasterChanged),
        RowContent::SyncFailed(nodes, _) => each_node(nodes, CellLabel::Refusal),
        RowContent::TaskStarted(period) => {
            let label = match period.task {
                DataTask::Save | DataTask::FinalSave => CellLabel::Saves,
                DataTask::Flush => CellLabel::Flush,
                DataTask::StartupLoad => CellLabel::Loads,
                DataTask::Resync => CellLabel::Resyncs,
            };
            vec![(period.node, label)]
        }
        RowContent::TaskEnded(_) => Vec::new(),
        RowContent::ReplicaDropped { master, .. } => vec![(*master, CellLabel::Refusal)],
        RowContent::ReplicaMigrated { node, .. } => vec![(*node, CellLabel::MasterChanged)],
        RowContent::FailCleared { nodes, .. } => each_node(nodes, CellLabel::FailCleared),
        RowContent::WritesPaused(node, _) => vec![(*node, CellLabel::WritesPaused)],
        RowContent::SlotsMoved { from, to, .. } => {
            let from = from.map(|node| (node, CellLabel::Migrating));
            from.into_iter().chain(to.map(|node| (node, CellLabel::Importing))).collect()
        }
        RowContent::AtomicMigration { from, to, is_start: true, .. } => {
            vec![(*from, CellLabel::Migrating), (*to, CellLabel::Importing)]
        }
        RowContent::AtomicMigration { to, is_start: false, .. } => vec![(*to, CellLabel::Refusal)],
        RowContent::EpochChanged(node, epoch) => vec![(*node, CellLabel::EpochChanged(*epoch))],
        RowContent::PeersAdded(pairs) => each_observer(pairs, CellLabel::PeerAdded),
        RowContent::PeersForgotten(pairs) => each_observer(pairs, CellLabel::PeerForgotten),
        RowContent::CommandRejected(node, ..) => vec![(*node, CellLabel::Refusal)],
        RowContent::Clients(..) => Vec::new(),
        RowContent::Flushed(nodes) => each_node(nodes, CellLabel::Flush),
        RowContent::Observed(node, Observation::DataTooOld) => vec![(*node, CellLabel::Refusal)],
        RowContent::Observed(node, Observation::ElectionExpired) => {
            vec![(*node, CellLabel::ElectionLost)]
        }
        RowContent::Observed(..) => Vec::new(),
    }
}
