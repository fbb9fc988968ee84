//! Shortens the timeline of a mass failure, in which the same events happen on many nodes.

use std::collections::BTreeMap;

use crate::trace::format::DisplayNames;
use crate::trace::formatter::{Participants, SummaryAction};
use crate::trace::timeline::{Cell, RowContent, Timeline, TimelineRow, resync_loops};
use sim_core::Span;
use sim_engine::NodeNo;
use sim_runner::report::count;

/// An episode with at most this many rows is shown in full.
const ROWS_MAX: usize = 30;
/// A silence of this length ends an episode.
const EPISODE_GAP: Span = Span::secs(10);

struct RowGroup {
    /// The position of the merged row.
    position: usize,
    rows: usize,
    participants: Participants,
}

impl Timeline {
    /// Merges the rows of the same kind in each long episode, which lasts from one fault or command
    /// to the next, and the rounds of a resync loop. Returns true if any were merged.
    ///
    /// A merged row keeps the `plot` of its first event, so the result is only fit for printing.
    pub fn summarise(&mut self) -> bool {
        let mut rows = std::mem::take(&mut self.rows);
        let full_length = rows.len();
        resync_loops::fold(&mut rows);
        let is_same_episode = |previous: &TimelineRow, next: &TimelineRow| {
            !is_external(&next.content) && next.at < previous.until + EPISODE_GAP
        };
        for episode in rows.chunk_by(is_same_episode) {
            if episode.len() <= ROWS_MAX {
                self.rows.extend_from_slice(episode);
            } else {
                self.rows.extend(merge_rows(episode, &self.names));
            }
        }
        self.rows.len() < full_length
    }
}

fn is_external(content: &RowContent) -> bool {
    matches!(
        content,
        RowContent::Input(_)
            | RowContent::Fault(_)
            | RowContent::ProcessDown(..)
            | RowContent::ProcessUp(..)
    )
}

fn merge_rows(episode: &[TimelineRow], names: &DisplayNames) -> Vec<TimelineRow> {
    let mut rows: Vec<TimelineRow> = Vec::new();
    let mut groups: BTreeMap<SummaryAction, RowGroup> = BTreeMap::new();
    for row in episode {
        let Some((action, participants)) = action_of(&row.content) else {
            rows.push(row.clone());
            continue;
        };
        let Some(group) = groups.get_mut(&action) else {
            groups.insert(action, RowGroup { position: rows.len(), rows: 1, participants });
            rows.push(row.clone());
            continue;
        };

        group.rows += 1;
        group.participants.nodes.extend(participants.nodes);
        group.participants.peers.extend(participants.peers);
        let first = &mut rows[group.position];
        first.until = first.until.max(row.until);
        for (cell, &later) in first.cells.iter_mut().zip(&row.cells) {
            if matches!((*cell, later), (Cell::Symbol(_), Cell::Label(_))) {
                *cell = later;
            }
        }

        // The share of served slots is that just before the next row that is shown.
        let shown = rows.last_mut().expect("the group has a row");
        shown.served_slots = row.served_slots;
    }

    for (action, group) in groups.into_iter().filter(|(_, group)| group.rows > 1) {
        let clause = action.describe(&group.participants, names);
        rows[group.position].text = format!("{clause} [{} rows]", count(group.rows));
    }
    rows
}

fn action_of(content: &RowContent) -> Option<(SummaryAction, Participants)> {
    use RowContent::{
        ClusterDown, ClusterOk, DataTooOld, ElectionExpired, ElectionScheduled, EpochChanged,
        FailCleared, FailReceived, FailureReports, MasterChanged, PeersAdded, PeersForgotten,
        PfailCleared, PfailSet, Promoted, QuorumReached, VotesDenied, VotesGranted, VotesRequested,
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
        PfailSet { pairs, .. } => (SummaryAction::FlagPfail, of_pairs(pairs)),
        PfailCleared { pairs } => (SummaryAction::ClearPfail, of_pairs(pairs)),
        FailureReports { to, peers: about, .. } => {
            (SummaryAction::ReceiveReports, of(&[*to], about))
        }
        QuorumReached { node, peers: about, .. } => {
            (SummaryAction::MarkFailFirst, of(&[*node], about))
        }
        FailReceived { nodes, peers: about, .. } => (SummaryAction::AlsoMarkFail, of(nodes, about)),
        ClusterDown(nodes, _) => (SummaryAction::RefuseClients, of(nodes, &[])),
        ClusterOk(nodes) => (SummaryAction::ResumeServing, of(nodes, &[])),
        ElectionScheduled { node, .. } => (SummaryAction::ScheduleElection, of(&[*node], &[])),
        DataTooOld { node, .. } => (SummaryAction::DataTooOld, of(&[*node], &[])),
        VotesRequested(node, _) => (SummaryAction::RequestVotes, of(&[*node], &[])),
        VotesGranted { to, from, .. } => (SummaryAction::Vote, of(from, &[*to])),
        VotesDenied { to, from, .. } => (SummaryAction::DenyVote, of(from, &[*to])),
        ElectionExpired { nodes, .. } => (SummaryAction::LoseElection, of(nodes, &[])),
        Promoted { node, .. } => (SummaryAction::BecomeMaster, of(&[*node], &[])),
        MasterChanged(nodes, master) => (SummaryAction::Replicate, of(nodes, &[*master])),
        FailCleared { nodes, peers: about } => (SummaryAction::ClearFail, of(nodes, about)),
        EpochChanged(node, _) => (SummaryAction::ChangeEpoch, of(&[*node], &[])),
        PeersAdded(pairs) => (SummaryAction::Discover, of_pairs(pairs)),
        PeersForgotten(pairs) => (SummaryAction::Forget, of_pairs(pairs)),
        _ => return None,
    })
}
