//! What stands in the column of a node: a word where it does something, else a sign for what it believes.

use std::collections::BTreeSet;

use crate::story::timeline::plot::{How, Plot, Return};
use sim_engine::network::NodeNo;
use sim_engine::world::view::NodeView;
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;

/// What a node does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    /// It is told something.
    Told,
    /// It comes to know another node, or forgets one.
    Meets,
    /// It forgets another one.
    Forgets,
    /// It takes another one out of FAIL.
    Clear,
    /// It hears a node again that it had suspected.
    Hears,
    /// It suspects another one.
    Pfail,
    /// It has heard so much of what it takes.
    Reports(u32, u32),
    /// It has another one in FAIL.
    Fail,
    /// It refuses clients.
    Down,
    /// It serves clients.
    Ok,
    /// It does not vote for a replica, or may not ask for votes.
    No,
    /// It votes for a replica.
    Votes,
    /// It follows another master.
    Replica,
    /// It has a new epoch.
    Epoch(Epoch),
    /// It holds back writes.
    Holds,
    /// It loses slots.
    Gives,
    /// It gets slots.
    Gets,
    /// It will ask for votes.
    Waits,
    /// It asks for votes.
    Asks,
    /// It was not elected.
    Lost,
    /// It takes over.
    Wins,
    /// It deletes its keys.
    Flush,
    /// Its process runs again.
    Up,
    /// Its process is stopped.
    Stop,
    /// Its process is gone.
    Dead,
}

/// What a node believes, the worst of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sign {
    /// Its process does not answer.
    Gone,
    /// Nothing is wrong.
    Well,
    /// It suspects a master.
    Suspects,
    /// It has a master in FAIL.
    HasFailed,
    /// It refuses clients.
    Refuses,
}

/// What stands in the column of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cell {
    /// What it believes.
    Sign(Sign),
    /// What it does.
    Word(Activity),
}

impl Activity {
    /// Whether this is a part that few nodes play: one that does has a column of its own, however many nodes there
    /// are.
    #[must_use]
    pub fn is_leading(self) -> bool {
        self >= Activity::Holds || self == Activity::Replica
    }

    /// The word.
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

impl Sign {
    /// What a node believes. Of others only those failures count that are told of.
    pub(super) fn of(its: &NodeView, told: &BTreeSet<NodeIx>) -> Sign {
        if !its.answers() {
            Sign::Gone
        } else if !its.state_ok() {
            Sign::Refuses
        } else if told.iter().any(|&about| its.holds_failed(about)) {
            Sign::HasFailed
        } else if told.iter().any(|&about| its.suspects(about)) {
            Sign::Suspects
        } else {
            Sign::Well
        }
    }

    /// The sign.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Sign::Gone => "",
            Sign::Well => ".",
            Sign::Suspects => "?",
            Sign::HasFailed => "F",
            Sign::Refuses => "!",
        }
    }
}

/// What each node does in a line.
pub(super) fn words(plot: &Plot) -> Vec<(NodeNo, Activity)> {
    let all = |nodes: &[NodeNo], word: Activity| nodes.iter().map(|&node| (node, word)).collect();
    let firsts =
        |pairs: &[(NodeNo, NodeNo)], word| pairs.iter().map(|pair| (pair.0, word)).collect();
    match plot {
        Plot::Typed(_) | Plot::Disturbed(_) | Plot::Astray { .. } => Vec::new(),
        Plot::Told(nodes, _) => all(nodes, Activity::Told),
        Plot::Gone(how, nodes) => {
            let word = if *how == How::Paused { Activity::Stop } else { Activity::Dead };
            nodes.iter().map(|(node, _)| (*node, word)).collect()
        }
        Plot::Back(Return::Started | Return::Restarted | Return::Resumed, nodes) => {
            all(nodes, Activity::Up)
        }
        Plot::Suspects { pairs, .. } => firsts(pairs, Activity::Pfail),
        Plot::Relieved { pairs } => firsts(pairs, Activity::Hears),
        Plot::Tells { to, tally, .. } => vec![(*to, Activity::Reports(tally.count, tally.needed))],
        Plot::Decides { node, .. } => vec![(*node, Activity::Fail)],
        Plot::Hears { nodes, .. } => all(nodes, Activity::Fail),
        Plot::Refuses(nodes, _) => all(nodes, Activity::Down),
        Plot::Serves(nodes) | Plot::Begins(nodes) => all(nodes, Activity::Ok),
        Plot::Waits { node, .. } => vec![(*node, Activity::Waits)],
        Plot::TooOld { node, .. } => vec![(*node, Activity::No)],
        Plot::Asks(node, _) => vec![(*node, Activity::Asks)],
        Plot::Votes { from, .. } => all(from, Activity::Votes),
        Plot::Denies { from, .. } => all(from, Activity::No),
        Plot::GivesUp { nodes, .. } => all(nodes, Activity::Lost),
        Plot::Wins { node, .. } => vec![(*node, Activity::Wins)],
        Plot::Follows(nodes, _) => all(nodes, Activity::Replica),
        Plot::Migrates { node, .. } => vec![(*node, Activity::Replica)],
        Plot::Clears { nodes, .. } => all(nodes, Activity::Clear),
        Plot::Yields(node, _) => vec![(*node, Activity::Holds)],
        Plot::Moves { from, to, .. } => {
            let from = from.map(|node| (node, Activity::Gives));
            from.into_iter().chain(to.map(|node| (node, Activity::Gets))).collect()
        }
        Plot::MovesAtOnce { from, to, begins: true, .. } => {
            vec![(*from, Activity::Gives), (*to, Activity::Gets)]
        }
        Plot::MovesAtOnce { to, begins: false, .. } => vec![(*to, Activity::No)],
        Plot::Epoch(node, epoch) => vec![(*node, Activity::Epoch(*epoch))],
        Plot::Meets(pairs) => firsts(pairs, Activity::Meets),
        Plot::Forgets(pairs) => firsts(pairs, Activity::Forgets),
        Plot::Rejects(node, ..) => vec![(*node, Activity::No)],
        Plot::Flushes(nodes) => all(nodes, Activity::Flush),
    }
}
