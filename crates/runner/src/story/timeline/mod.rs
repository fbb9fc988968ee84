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
mod outages;
mod partitions;
mod row;
pub(super) mod sentence;

pub use cells::{Activity, Cell, NodeSymbol};
pub use row::{MasterCount, Occupant, RowContent, StartKind, StopCause};
pub use sentence::was_never_linked;
pub use sim_engine::service::SlotsOutage;

use crate::story::Story;
use crate::story::clients::ClientRow;
use crate::story::data_loss;
use crate::story::narration::Names;
use crate::story::service_text::is_only_held;
use crate::story::timeline::annotations::Hindsight;
use crate::story::timeline::builder::TimelineBuilder;
use crate::story::timeline::sentence::RowFormatter;
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::effect::notice::NodeRole;
use sim_store::time::{Span, Time};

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
        for (at, event) in story.turns.iter().enumerate() {
            if at == hindsight.first {
                opening = Some(builder.view.clone());
            }
            builder.push(at, event);
        }
        let opening = opening.unwrap_or_else(|| builder.view.clone());
        let names = Names::of(&story.plan.roster);
        let mut client_rows = outages::rows(story, &names);
        client_rows.extend(data_loss::rows(&story.data, &names));
        client_rows.extend(story.clients.iter().flat_map(|clients| clients.rows.iter().cloned()));
        client_rows.sort_by_key(|row| row.at);

        // Without a fault, times count from the first row about clients.
        let first_row = client_rows.first().filter(|_| hindsight.first >= story.turns.len());
        let zero = hindsight.zero(story);
        let zero = first_row.map_or(zero, |row| row.at.min(zero));

        let downtime = story.service.clients.downtime();
        let outages = downtime.by_slots();
        let only_held = is_only_held(&downtime);
        let shards = shards(story, &opening);
        let mut lines = lines(story, &names, opening, &builder);
        insert_client_lines(story, &builder, &client_rows, &mut lines);
        count_served_slots(story, &mut lines);
        Timeline { names, zero, shards, lines, outages, only_held }
    }
}

/// Sets the number of slots that are served once each row's events have taken effect.
fn count_served_slots(story: &Story<'_>, lines: &mut [Line]) {
    /// A node acts on a decision only after saving nodes.conf, and a command needs time to arrive.
    const TAKES_EFFECT: Span = Span::millis(20);

    let mut cursor = story.service.clients.cursor();
    let mut now = Time::ZERO;
    for index in 0..lines.len() {
        let line = &lines[index];
        let is_about_clients = matches!(line.plot, RowContent::Clients(..));
        let mut at = if is_about_clients { line.at } else { line.until + TAKES_EFFECT };
        if let Some(next) = lines.get(index + 1) {
            at = at.min(Time(next.at.0.saturating_sub(1))).max(line.at);
        }
        now = now.max(at);
        lines[index].served = cursor.seek(now).served_count();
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
    let line = |draft: &builder::Draft| {
        draft.events.iter().for_each(|&at| story.turns[at].act.apply_to(&mut view));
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
            text: formatter.sentence(draft),
            plot: draft.content.clone(),
            cells,
            served: 0,
            told: draft.described.clone(),
            turns: draft.events.clone(),
        }
    };
    builder.drafts.iter().map(line).collect()
}

/// Inserts the rows about clients, each with the cluster's state at its start.
fn insert_client_lines(
    story: &Story<'_>,
    builder: &TimelineBuilder<'_>,
    rows: &[ClientRow],
    lines: &mut Vec<Line>,
) {
    let mut others = std::mem::take(lines).into_iter().peekable();
    let (mut view, mut events) = (story.initial_view().clone(), story.turns.iter().peekable());
    for row in rows {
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
            served: 0,
            told: Vec::new(),
            turns: Vec::new(),
        };
        lines.extend(std::iter::from_fn(|| others.next_if(|other| other.at <= row.at)));
        lines.push(line);
    }
    lines.extend(others);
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
