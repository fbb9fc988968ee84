//! The cells of a timeline row. A cell shows a word if the node acts in that row, and a status
//! symbol otherwise.

use std::collections::BTreeSet;

use crate::story::Observation;
use crate::story::row::{RowContent, StartKind, StopCause};
use sim_engine::network::NodeNo;
use sim_engine::world::view::NodeView;
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;

/// What a node does in a timeline row. Variants are ordered from least to most significant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    /// The node receives an admin command.
    Told,
    /// The node discovers a new peer.
    Meets,
    /// The node forgets a peer.
    Forgets,
    /// The node clears a peer's FAIL flag.
    Clear,
    /// The node clears a peer's PFAIL flag.
    Hears,
    /// The node flags a peer as PFAIL.
    Pfail,
    /// The node receives a failure report. Contains the count so far and the quorum.
    Reports(u32, u32),
    /// The node marks a peer as FAIL.
    Fail,
    /// Enters `cluster_state:fail`.
    Down,
    /// Enters `cluster_state:ok`.
    Ok,
    /// The node refuses a vote or a command, is ineligible for failover, or fails to import slots.
    No,
    Votes,
    /// The node starts replicating a different master.
    Replica,
    /// The node gets a new config epoch.
    Epoch(Epoch),
    /// The node pauses writes for a manual failover.
    Holds,
    Gives,
    Gets,
    /// The node schedules an election.
    Waits,
    Asks,
    /// The node loses an election.
    Lost,
    /// The node is promoted to master.
    Wins,
    Flush,
    /// The process starts or resumes.
    Up,
    /// The process is paused by SIGSTOP.
    Stop,
    /// The process exits or is killed.
    Dead,
}

/// A node's status, in order of increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeSymbol {
    /// The process is down or paused.
    Gone,
    Well,
    /// The node has flagged a master as PFAIL.
    Suspects,
    /// The node has marked a master as FAIL.
    HasFailed,
    /// The node is in `cluster_state:fail`.
    Refuses,
}

/// The content of a node's column in one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cell {
    Sign(NodeSymbol),
    Word(Activity),
}

impl Activity {
    /// Returns true for significant actions, such as a promotion. Nodes that take them get their
    /// own column even in a large cluster.
    #[must_use]
    pub fn is_leading(self) -> bool {
        self >= Activity::Holds || self == Activity::Replica
    }

    #[must_use]
    pub fn text(self) -> String {
        let word = match self {
            Activity::Told => "told",
            Activity::Meets => "meets",
            Activity::Forgets => "drops",
            Activity::Clear => "clear",
            Activity::Hears => "hears",
            Activity::Pfail => "PFAIL",
            Activity::Reports(count, needed) => return format!("{count}/{needed}"),
            Activity::Fail => "FAIL",
            Activity::Down => "down",
            Activity::Ok => "ok",
            Activity::No => "no",
            Activity::Votes => "votes",
            Activity::Replica => "repl",
            Activity::Epoch(epoch) => return format!("ep {epoch}"),
            Activity::Holds => "holds",
            Activity::Gives => "gives",
            Activity::Gets => "gets",
            Activity::Waits => "waits",
            Activity::Asks => "asks",
            Activity::Lost => "lost",
            Activity::Wins => "wins",
            Activity::Flush => "flush",
            Activity::Up => "up",
            Activity::Stop => "stop",
            Activity::Dead => "dead",
        };
        word.to_owned()
    }
}

impl NodeSymbol {
    /// Returns a node's status. PFAIL and FAIL flags are ignored unless the peer is in
    /// `shown_failures`.
    pub(super) fn of(node_view: &NodeView, shown_failures: &BTreeSet<NodeIx>) -> NodeSymbol {
        if !node_view.is_responsive() {
            NodeSymbol::Gone
        } else if !node_view.state_ok() {
            NodeSymbol::Refuses
        } else if shown_failures.iter().any(|&about| node_view.marks_failed(about)) {
            NodeSymbol::HasFailed
        } else if shown_failures.iter().any(|&about| node_view.suspects(about)) {
            NodeSymbol::Suspects
        } else {
            NodeSymbol::Well
        }
    }

    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            NodeSymbol::Gone => "",
            NodeSymbol::Well => ".",
            NodeSymbol::Suspects => "?",
            NodeSymbol::HasFailed => "F",
            NodeSymbol::Refuses => "!",
        }
    }
}

/// Returns what each node does in a row.
pub(super) fn words(content: &RowContent) -> Vec<(NodeNo, Activity)> {
    let each_node =
        |nodes: &[NodeNo], activity: Activity| nodes.iter().map(|&node| (node, activity)).collect();
    let each_observer = |pairs: &[(NodeNo, NodeNo)], activity| {
        pairs.iter().map(|&(observer, _)| (observer, activity)).collect()
    };
    match content {
        RowContent::Typed(_)
        | RowContent::Disturbed(_)
        | RowContent::Astray { .. }
        | RowContent::NewId(_) => Vec::new(),
        RowContent::Told(nodes, _) => each_node(nodes, Activity::Told),
        RowContent::Gone(how, nodes) => {
            let activity = if *how == StopCause::Paused { Activity::Stop } else { Activity::Dead };
            nodes.iter().map(|(node, _)| (*node, activity)).collect()
        }
        RowContent::Back(StartKind::Started | StartKind::Restarted | StartKind::Resumed, nodes) => {
            each_node(nodes, Activity::Up)
        }
        RowContent::Suspects { pairs, .. } => each_observer(pairs, Activity::Pfail),
        RowContent::Relieved { pairs } => each_observer(pairs, Activity::Hears),
        RowContent::Tells { to, tally, .. } => {
            vec![(*to, Activity::Reports(tally.count, tally.needed))]
        }
        RowContent::Decides { node, .. } => vec![(*node, Activity::Fail)],
        RowContent::Hears { nodes, .. } => each_node(nodes, Activity::Fail),
        RowContent::Refuses(nodes, _) => each_node(nodes, Activity::Down),
        RowContent::Serves(nodes) | RowContent::Begins(nodes) => each_node(nodes, Activity::Ok),
        RowContent::Waits { node, .. } => vec![(*node, Activity::Waits)],
        RowContent::TooOld { node, .. } => vec![(*node, Activity::No)],
        RowContent::Asks(node, _) => vec![(*node, Activity::Asks)],
        RowContent::Votes { from, .. } => each_node(from, Activity::Votes),
        RowContent::Denies { from, .. } => each_node(from, Activity::No),
        RowContent::GivesUp { nodes, .. } => each_node(nodes, Activity::Lost),
        RowContent::Wins { node, .. } => vec![(*node, Activity::Wins)],
        RowContent::Follows(nodes, _) => each_node(nodes, Activity::Replica),
        RowContent::Migrates { node, .. } => vec![(*node, Activity::Replica)],
        RowContent::Clears { nodes, .. } => each_node(nodes, Activity::Clear),
        RowContent::Yields(node, _) => vec![(*node, Activity::Holds)],
        RowContent::Moves { from, to, .. } => {
            let from = from.map(|node| (node, Activity::Gives));
            from.into_iter().chain(to.map(|node| (node, Activity::Gets))).collect()
        }
        RowContent::MovesAtOnce { from, to, begins: true, .. } => {
            vec![(*from, Activity::Gives), (*to, Activity::Gets)]
        }
        RowContent::MovesAtOnce { to, begins: false, .. } => vec![(*to, Activity::No)],
        RowContent::Epoch(node, epoch) => vec![(*node, Activity::Epoch(*epoch))],
        RowContent::Meets(pairs) => each_observer(pairs, Activity::Meets),
        RowContent::Forgets(pairs) => each_observer(pairs, Activity::Forgets),
        RowContent::Rejects(node, ..) => vec![(*node, Activity::No)],
        RowContent::Clients(..) => Vec::new(),
        RowContent::Flushes(nodes) => each_node(nodes, Activity::Flush),
        RowContent::Observed(node, Observation::DataTooOld) => vec![(*node, Activity::No)],
        RowContent::Observed(node, Observation::ElectionExpired) => vec![(*node, Activity::Lost)],
        RowContent::Observed(..) => Vec::new(),
    }
}
