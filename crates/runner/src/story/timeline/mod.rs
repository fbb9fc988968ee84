//! Builds the timeline of a run. The timeline has a row for each event that affects the behaviour
//! of a node or the availability of the cluster.
//!
//! Similar events on several nodes are merged into one row. Rows are built after the run, because
//! only then is it known which events mattered. The `annotations` module finds the failure reports
//! that were counted, `builder` selects and merges events, and `sentence` describes each row.

pub(super) mod annotations;
pub(super) mod builder;
mod cells;
pub(super) mod cuts;
mod failure;
mod faults;
mod fold;
mod row;
pub(super) mod sentence;
mod service;

pub use cells::{Activity, Cell, NodeSymbol};
pub use row::{MasterCount, Occupant, RowContent, StartKind, StopCause};
pub use sentence::was_never_linked;
pub use service::SlotsOutage;

use crate::story::Story;
use crate::story::narration::Names;
use crate::story::timeline::annotations::Hindsight;
use crate::story::timeline::builder::TimelineBuilder;
use crate::story::timeline::sentence::RowFormatter;
use crate::story::timeline::service::SlotOutages;
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_engine::world::served::{PausedMasters, served, served_by};
use sim_node::effect::notice::NodeRole;
use sim_store::time::Time;

/// The timeline of a run.
#[derive(Debug)]
pub struct Timeline {
    pub names: Names,
    /// The time of the first fault or command. All printed times are relative to it.
    pub zero: Time,
    /// The shards at time zero.
    pub shards: Vec<Shard>,
    pub lines: Vec<Line>,
    /// The slot outages, longest first.
    pub outages: Vec<SlotsOutage>,
    /// True if writes were only paused and never refused.
    pub only_held: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    pub master: NodeNo,
    pub replicas: Vec<NodeNo>,
}

/// A row of the timeline.
#[derive(Debug, Clone)]
pub struct Line {
    /// The time of the row's first event.
    pub at: Time,
    /// The time of the row's last event.
    pub until: Time,
    /// The structured content of the row.
    pub plot: RowContent,
    /// The row's description.
    pub text: String,
    /// The cell for each node, indexed by node number.
    pub cells: Vec<Cell>,
    /// The number of slots served after this row's event.
    pub served: u16,
    /// The indices of the events that the row describes.
    pub told: Vec<usize>,
    /// The indices of the row's own events and of any background events up to the next row.
    pub turns: Vec<usize>,
}

impl Line {
    /// Returns true if any node in the shard takes a significant action in this row.
    #[must_use]
    pub fn involves(&self, shard: &Shard) -> bool {
        let nodes = [&shard.master].into_iter().chain(&shard.replicas);
        let mut cells = nodes.filter_map(|node| self.cells.get(node.index()));
        cells.any(|cell| matches!(cell, Cell::Word(word) if word.is_leading()))
    }
}

impl Timeline {
    #[must_use]
    pub fn of(story: &Story<'_>) -> Timeline {
        let hindsight = Hindsight::of(story);
        let mut builder = TimelineBuilder::new(story, &hindsight, None);
        let mut opening = None;
        let mut outages = SlotOutages::new(Time::ZERO);
        for (at, event) in story.turns.iter().enumerate() {
            if at == hindsight.first {
                opening = Some(builder.view.clone());
                outages = SlotOutages::new(event.at);
            }
            expire_pauses(&mut builder, &mut outages, event.at);
            builder.push(at, event);
            if at >= hindsight.first && event.act.may_change_service() {
                update_outages(&builder, &mut outages, event.at);
            }
        }
        expire_pauses(&mut builder, &mut outages, story.ended);
        let opening = opening.unwrap_or_else(|| builder.view.clone());
        // Without a fault, times count from the first row about clients.
        let first_row = story.clients.as_ref().and_then(|clients| clients.rows.first());
        let first_row = first_row.filter(|_| hindsight.first >= story.turns.len());
        let zero = first_row.map_or_else(|| hindsight.zero(story), |row| row.at);
        let (outages, only_held) = outages.end(story.ended);
        let names = Names::of(&story.plan.roster);
        let shards = shards(story, &opening);
        let mut lines = lines(story, &names, opening, &builder);
        insert_client_lines(story, &builder, &mut lines);
        Timeline { names, zero, shards, lines, outages, only_held }
    }
}

fn update_outages(builder: &TimelineBuilder<'_>, outages: &mut SlotOutages, at: Time) {
    let now = served(&builder.view, &builder.holding, at);
    outages.change(at, &now, served_by(&builder.view).len() > now.len());
}

/// Ends the write pauses that have expired by `now`. No event marks the end of such a pause.
fn expire_pauses(builder: &mut TimelineBuilder<'_>, outages: &mut SlotOutages, now: Time) {
    loop {
        let end = |(&node, &since): (&NodeNo, &Time)| {
            (since + builder.view.node(node).timing().failover_pause().span(), node)
        };
        let first = builder.holding.iter().map(end).min();
        let Some((at, node)) = first.filter(|&(at, _)| at <= now) else { return };
        builder.holding.remove(&node);
        update_outages(builder, outages, at);
    }
}

/// Describes each row and computes the cluster's state after it.
fn lines(
    story: &Story<'_>,
    names: &Names,
    mut view: View,
    builder: &TimelineBuilder<'_>,
) -> Vec<Line> {
    let formatter = RowFormatter::new(names, story);
    let mut holding = PausedMasters::new();
    let line = |draft: &builder::Draft| {
        match draft.content {
            RowContent::Yields(node, _) => {
                holding.insert(node, draft.at);
            }
            RowContent::Wins { .. } => holding.clear(),
            RowContent::Observed(node, ref it) if it.ends_pause() => drop(holding.remove(&node)),
            _ => {}
        }
        let (described, meanwhile): (Vec<usize>, Vec<usize>) =
            draft.events.iter().partition(|&&at| story.turns[at].at <= draft.until);
        described.iter().for_each(|&at| story.turns[at].act.apply_to(&mut view));
        let then = served(&view, &holding, draft.until).len();
        meanwhile.iter().for_each(|&at| story.turns[at].act.apply_to(&mut view));
        let sign = |node| Cell::Sign(NodeSymbol::of(view.node(node), &builder.failures));
        let mut cells: Vec<Cell> = story.plan.roster.all().map(sign).collect();
        for (node, word) in cells::words(&draft.content) {
            if let Some(cell) = cells.get_mut(node.index()) {
                *cell = Cell::Word(word);
            }
        }
        Line {
            at: draft.at,
            until: draft.until,
            text: formatter.sentence(&draft.content),
            plot: draft.content.clone(),
            cells,
            // Notices can be delayed while the node saves nodes.conf, so use the higher of the two
            // counts.
            served: served(&view, &holding, draft.until).len().max(then),
            told: draft.described.clone(),
            turns: draft.events.clone(),
        }
    };
    builder.drafts.iter().map(line).collect()
}

/// Inserts the rows about real clients, each with the cluster's state at its start.
fn insert_client_lines(story: &Story<'_>, builder: &TimelineBuilder<'_>, lines: &mut Vec<Line>) {
    let Some(clients) = &story.clients else { return };
    let (mut view, mut events) = (story.initial_view().clone(), story.turns.iter().peekable());
    for row in &clients.rows {
        while let Some(event) = events.next_if(|event| event.at <= row.at) {
            event.act.apply_to(&mut view);
        }
        let sign = |node| Cell::Sign(NodeSymbol::of(view.node(node), &builder.failures));
        let line = Line {
            at: row.at,
            until: row.until,
            plot: RowContent::Clients(row.kind, row.text.clone()),
            text: row.text.clone(),
            cells: story.plan.roster.all().map(sign).collect(),
            served: served_by(&view).len(),
            told: Vec::new(),
            turns: Vec::new(),
        };
        lines.insert(lines.iter().position(|it| it.at > row.at).unwrap_or(lines.len()), line);
    }
}

/// Groups nodes into shards. A node without a known master forms its own shard.
fn shards(story: &Story<'_>, view: &View) -> Vec<Shard> {
    let master = |node: NodeNo| match view.node(node).role() {
        NodeRole::Replica(Some(master)) => story.node(master),
        _ => None,
    };
    let members: Vec<NodeNo> = story.plan.roster.members().collect();
    let masters = members.iter().copied().filter(|&node| master(node).is_none());
    let shard = |it: NodeNo| {
        let replicas = members.iter().copied().filter(|&node| master(node) == Some(it));
        Shard { master: it, replicas: replicas.collect() }
    };
    masters.map(shard).collect()
}
