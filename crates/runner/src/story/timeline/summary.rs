//! Shortens the timeline of a mass failure, in which the same events happen on many nodes.

use std::collections::BTreeMap;

use crate::story::narration::{Names, count};
use crate::story::narrator::{Action, Participants};
use crate::story::timeline::{Cell, Line, RowContent, Timeline};
use sim_engine::network::NodeNo;
use sim_store::time::Span;

/// An episode with at most this many rows is shown in full.
const ROWS_MAX: usize = 30;
/// A silence of this length ends an episode.
const EPISODE_GAP: Span = Span::secs(10);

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
        let clause = action.describe(&group.participants, names);
        lines[group.position].text = format!("{clause} [{} rows]", count(group.rows));
    }
    lines
}

fn action_of(content: &RowContent) -> Option<(Action, Participants)> {
    use RowContent::{
        Asks, Clears, Decides, Denies, Epoch, Follows, Forgets, GivesUp, Hears, Meets, Refuses,
        Relieved, Serves, Suspects, Tells, TooOld, Votes, Waits, Wins,
    };

    let of = |nodes: &[NodeNo], peers: &[NodeNo]| Participants {
        nodes: nodes.iter().copied().collect(),
        peers: peers.iter().copied().collect(),
        is_uniform: false,
    };
    let of_pairs = |pairs: &[(NodeNo, NodeNo)]| {
        let (nodes, peers) = pairs.iter().copied().unzip();
        Participants { nodes, peers, is_uniform: false }
    };
    Some(match content {
        Suspects { pairs, .. } => (Action::FlagPfail, of_pairs(pairs)),
        Relieved { pairs } => (Action::ClearPfail, of_pairs(pairs)),
        Tells { to, about, .. } => (Action::GetReports, of(&[*to], about)),
        Decides { node, about, .. } => (Action::MarkFailFirst, of(&[*node], about)),
        Hears { nodes, about, .. } => (Action::AlsoMarkFail, of(nodes, about)),
        Refuses(nodes, _) => (Action::RefuseClients, of(nodes, &[])),
        Serves(nodes) => (Action::ServeAgain, of(nodes, &[])),
        Waits { node, .. } => (Action::ScheduleElection, of(&[*node], &[])),
        TooOld { node, .. } => (Action::FindDataTooOld, of(&[*node], &[])),
        Asks(node, _) => (Action::RequestVotes, of(&[*node], &[])),
        Votes { to, from, .. } => (Action::Vote, of(from, &[*to])),
        Denies { to, from, .. } => (Action::DenyVote, of(from, &[*to])),
        GivesUp { nodes, .. } => (Action::LoseElection, of(nodes, &[])),
        Wins { node, .. } => (Action::BecomeMaster, of(&[*node], &[])),
        Follows(nodes, master) => (Action::Replicate, of(nodes, &[*master])),
        Clears { nodes, about } => (Action::ClearFail, of(nodes, about)),
        Epoch(node, _) => (Action::ChangeEpoch, of(&[*node], &[])),
        Meets(pairs) => (Action::Discover, of_pairs(pairs)),
        Forgets(pairs) => (Action::Forget, of_pairs(pairs)),
        _ => return None,
    })
}
