//! Shortens the timeline of a mass failure, in which the same events happen on many nodes.

use std::collections::{BTreeMap, BTreeSet};

use crate::story::narration::{Names, count, verb};
use crate::story::timeline::{Cell, Line, RowContent, Timeline};
use sim_engine::network::NodeNo;
use sim_store::time::Span;

/// An episode with at most this many rows is shown in full.
const ROWS_MAX: usize = 30;
/// A silence of this length ends an episode.
const EPISODE_GAP: Span = Span::secs(10);

/// An action that can be summarised.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Action {
    /// The verb, in the singular and the plural.
    verb: (&'static str, &'static str),
    /// The rest of the sentence, in which `{}` stands for the peers.
    rest: &'static str,
}

/// The nodes that act in one or more rows, and the peers that they act on.
struct Participants {
    nodes: BTreeSet<NodeNo>,
    peers: BTreeSet<NodeNo>,
}

struct Group {
    /// The position of the merged row.
    position: usize,
    rows: usize,
    participants: Participants,
}

impl Timeline {
    /// Merges the rows of the same kind in each long episode, which lasts from one fault or command
    /// to the next. Returns true if any were merged.
    ///
    /// A merged row keeps the `plot` of its first event, so the result is only fit for printing.
    pub fn summarise(&mut self) -> bool {
        let lines = std::mem::take(&mut self.lines);
        let is_same_episode = |previous: &Line, next: &Line| {
            !is_external(&next.plot) && next.at < previous.until + EPISODE_GAP
        };
        for episode in lines.chunk_by(is_same_episode) {
            if episode.len() <= ROWS_MAX {
                self.lines.extend_from_slice(episode);
            } else {
                self.lines.extend(merged(episode, &self.names));
            }
        }
        self.lines.len() < lines.len()
    }
}

fn is_external(content: &RowContent) -> bool {
    matches!(
        content,
        RowContent::Typed(_)
            | RowContent::Disturbed(_)
            | RowContent::Gone(..)
            | RowContent::Back(..)
    )
}

fn merged(episode: &[Line], names: &Names) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let mut groups: BTreeMap<Action, Group> = BTreeMap::new();
    for line in episode {
        let Some((action, participants)) = action_of(&line.plot) else {
            lines.push(line.clone());
            continue;
        };
        let Some(group) = groups.get_mut(&action) else {
            groups.insert(action, Group { position: lines.len(), rows: 1, participants });
            lines.push(line.clone());
            continue;
        };

        group.rows += 1;
        group.participants.nodes.extend(participants.nodes);
        group.participants.peers.extend(participants.peers);
        let first = &mut lines[group.position];
        first.until = first.until.max(line.until);
        for (cell, &later) in first.cells.iter_mut().zip(&line.cells) {
            if matches!((*cell, later), (Cell::Sign(_), Cell::Word(_))) {
                *cell = later;
            }
        }

        // The share of served slots is that just before the next row that is shown.
        let shown = lines.last_mut().expect("the group has a row");
        shown.served = line.served;
    }

    for (action, group) in groups.into_iter().filter(|(_, group)| group.rows > 1) {
        let line = &mut lines[group.position];
        line.text = sentence(action, group, names);
    }
    lines
}

fn sentence(action: Action, group: Group, names: &Names) -> String {
    let nodes = Vec::from_iter(group.participants.nodes);
    let peers = Vec::from_iter(group.participants.peers);
    let (singular, plural) = action.verb;

    // Not every node need act on every peer.
    let in_all = if nodes.len() > 1 && peers.len() > 1 { "between them, " } else { "" };
    let rest = action.rest.replace("{}", &names.list(&peers));
    format!(
        "{in_all}{} {} {rest} [{} rows]",
        names.list(&nodes),
        verb(nodes.len(), singular, plural),
        count(group.rows)
    )
}

fn action_of(content: &RowContent) -> Option<(Action, Participants)> {
    use RowContent::{
        Asks, Clears, Decides, Denies, Epoch, Follows, Forgets, GivesUp, Hears, Meets, Refuses,
        Relieved, Serves, Suspects, Tells, TooOld, Votes, Waits, Wins,
    };

    let of = |nodes: &[NodeNo], peers: &[NodeNo]| Participants {
        nodes: nodes.iter().copied().collect(),
        peers: peers.iter().copied().collect(),
    };
    let of_pairs = |pairs: &[(NodeNo, NodeNo)]| {
        let (nodes, peers) = pairs.iter().copied().unzip();
        Participants { nodes, peers }
    };
    let (verb, rest, participants) = match content {
        Suspects { pairs, .. } => (("flags", "flag"), "{} as PFAIL", of_pairs(pairs)),
        Relieved { pairs } => (("reaches", "reach"), "{} again", of_pairs(pairs)),
        Tells { to, about, .. } => (("gets", "get"), "failure reports for {}", of(&[*to], about)),
        Decides { node, about, .. } => {
            (("is", "are"), "first to mark {} as FAIL", of(&[*node], about))
        }
        Hears { nodes, about, .. } => (("also marks", "also mark"), "{} as FAIL", of(nodes, about)),
        Refuses(nodes, _) => (("refuses", "refuse"), "clients", of(nodes, &[])),
        Serves(nodes) => (("serves", "serve"), "clients again", of(nodes, &[])),
        Waits { node, .. } => (("schedules", "schedule"), "elections", of(&[*node], &[])),
        TooOld { node, .. } => (("has", "have"), "data too old for an election", of(&[*node], &[])),
        Asks(node, _) => (("requests", "request"), "votes", of(&[*node], &[])),
        Votes { to, from, .. } => (("votes", "vote"), "for {}", of(from, &[*to])),
        Denies { to, from, .. } => (("denies", "deny"), "votes to {}", of(from, &[*to])),
        GivesUp { nodes, .. } => (("loses", "lose"), "elections for lack of votes", of(nodes, &[])),
        Wins { node, .. } => (("is", "are"), "promoted to master", of(&[*node], &[])),
        Follows(nodes, master) => (("starts", "start"), "replicating {}", of(nodes, &[*master])),
        Clears { nodes, about } => (("clears", "clear"), "FAIL for {}", of(nodes, about)),
        Epoch(node, _) => (("gets", "get"), "new config epochs", of(&[*node], &[])),
        Meets(pairs) => (("learns", "learn"), "of {}", of_pairs(pairs)),
        Forgets(pairs) => (("forgets", "forget"), "{}", of_pairs(pairs)),
        _ => return None,
    };
    Some((Action { verb, rest }, participants))
}
