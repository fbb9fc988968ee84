//! Builds the timeline of a run. The timeline has a row for each event that affects the behaviour
//! of a node or the availability of the cluster.
//!
//! Similar events on several nodes are merged into one row. Rows are built after the run, because
//! only then is it known which events mattered. The `annotations` module finds the failure reports
//! that were counted, and `builder` selects and merges events.

pub(super) mod annotations;
pub(super) mod builder;
mod cells;
mod failure;
mod fold;
mod outages;
mod summary;

pub use crate::story::narrator::was_never_linked;
pub use crate::story::row::{MasterCount, Occupant, RowContent, StartKind, StopCause};
pub use cells::{Activity, Cell, NodeSymbol};
pub use sim_engine::service::SlotsOutage;

use crate::story::Story;
use crate::story::clients::ClientRow;
use crate::story::data_loss;
use crate::story::narration::Names;
use crate::story::service_text::is_only_held;
use crate::story::timeline::annotations::Hindsight;
use crate::story::timeline::builder::TimelineBuilder;
use sim_engine::network::NodeNo;
use sim_engine::service::ServiceHistory;
use sim_engine::world::View;
use sim_node::effect::notice::NodeRole;
use sim_store::shared_sort::SharedSort;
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
    /// The number of slots served to the scenario's clients after this row's event.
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
        // Group the events into rows, and keep the view from just before the first fault.
        let hindsight = Hindsight::of(story);
        let mut builder = TimelineBuilder::new(story, &hindsight, None);
        let mut opening_view = None;
        for (index, event) in story.turns.iter().enumerate() {
            if index == hindsight.first_action {
                opening_view = Some(builder.view.clone());
            }
            builder.push(index, event);
        }
        let opening_view = opening_view.unwrap_or_else(|| builder.view.clone());
        let shards = shards(story, &opening_view);

        let names = Names::of(&story.plan.roster);
        let client_rows = client_rows(story, &names);
        let mut lines = lines(story, &names, opening_view, &builder);
        insert_client_lines(story, &builder, &client_rows, &mut lines);
        let served = served_slots(&story.service.clients, &lines);
        for (line, served) in lines.iter_mut().zip(served) {
            line.served = served;
        }

        // Without a fault, times count from the first row about clients.
        let mut zero = hindsight.zero(story);
        let has_fault = hindsight.first_action < story.turns.len();
        if !has_fault && let Some(row) = client_rows.first() {
            zero = zero.min(row.at);
        }

        let downtime = story.service.clients.downtime();
        Timeline {
            names,
            zero,
            shards,
            lines,
            outages: downtime.by_slots(),
            only_held: is_only_held(&downtime),
        }
    }
}

/// Returns the number of slots that are served once each row's events have taken effect.
pub(crate) fn served_slots(history: &ServiceHistory, lines: &[Line]) -> Vec<u16> {
    /// A node acts on a decision only after saving nodes.conf, and a command needs time to arrive.
    const TAKES_EFFECT: Span = Span::millis(20);

    let mut cursor = history.cursor();
    let mut now = Time::ZERO;
    let mut served = Vec::with_capacity(lines.len());
    for (index, line) in lines.iter().enumerate() {
        let is_about_clients = matches!(line.plot, RowContent::Clients(..));
        let mut at = if is_about_clients { line.at } else { line.until + TAKES_EFFECT };
        if let Some(next) = lines.get(index + 1) {
            at = at.min(Time(next.at.0.saturating_sub(1))).max(line.at);
        }
        now = now.max(at);
        served.push(cursor.seek(now).served_count());
    }
    served
}

/// Describes each row and computes the cluster's state after it.
fn lines(
    story: &Story<'_>,
    names: &Names,
    mut view: View,
    builder: &TimelineBuilder<'_>,
) -> Vec<Line> {
    let mut lines = Vec::with_capacity(builder.drafts.len());
    for draft in &builder.drafts {
        for &index in &draft.events {
            story.turns[index].act.apply_except_reports(&mut view);
        }

        // A node that acts in this row shows its action instead of its status.
        let mut cells = status_cells(builder, &view);
        for (node, word) in cells::words(&draft.content) {
            if let Some(cell) = cells.get_mut(node.index()) {
                *cell = Cell::Word(word);
            }
        }

        lines.push(Line {
            at: draft.at,
            until: draft.until,
            text: draft.text(story, names),
            plot: draft.content.clone(),
            cells,
            // `Timeline::of` fills this in later.
            served: 0,
            told: draft.described.clone(),
            turns: draft.events.clone(),
        });
    }
    lines
}

fn status_cells(builder: &TimelineBuilder<'_>, view: &View) -> Vec<Cell> {
    let nodes = builder.story.plan.roster.all();
    nodes.map(|node| Cell::Sign(NodeSymbol::of(view.node(node), &builder.failures))).collect()
}

/// Returns the rows about outages, lost data and real clients, in chronological order.
fn client_rows(story: &Story<'_>, names: &Names) -> Vec<ClientRow> {
    let mut rows = outages::rows(story, names);
    rows.extend(data_loss::rows(&story.data, names));
    rows.extend(data_loss::write_rows(story, names));
    if let Some(clients) = &story.clients {
        rows.extend_from_slice(&clients.rows);
    }
    rows.shared_sort_by_key(|row| row.at);
    rows
}

/// Inserts the rows about clients, each with the cluster's state at its start.
fn insert_client_lines(
    story: &Story<'_>,
    builder: &TimelineBuilder<'_>,
    rows: &[ClientRow],
    lines: &mut Vec<Line>,
) {
    let mut node_lines = std::mem::take(lines).into_iter().peekable();
    let mut events = story.turns.iter().peekable();
    let mut view = story.initial_view().clone();

    for row in rows {
        // Advance both the view and the output to the time of this row.
        while let Some(event) = events.next_if(|event| event.at <= row.at) {
            event.act.apply_except_reports(&mut view);
        }
        while let Some(line) = node_lines.next_if(|line| line.at <= row.at) {
            lines.push(line);
        }

        lines.push(Line {
            at: row.at,
            until: row.until,
            plot: RowContent::Clients(row.kind, row.text.clone()),
            text: row.text.clone(),
            cells: status_cells(builder, &view),
            // `Timeline::of` fills this in later.
            served: 0,
            told: Vec::new(),
            turns: Vec::new(),
        });
    }
    lines.extend(node_lines);
}

/// Groups nodes into shards. A node without a known master forms its own shard.
fn shards(story: &Story<'_>, view: &View) -> Vec<Shard> {
    let directory = &story.plan.roster;
    let master_of = |node: NodeNo| match view.node(node).role() {
        NodeRole::Replica(Some(master)) => story.node(master),
        _ => None,
    };

    let mut shards = Vec::new();
    for master in directory.members().filter(|&node| master_of(node).is_none()) {
        let replicas = directory.members().filter(|&node| master_of(node) == Some(master));
        shards.push(Shard { master, replicas: replicas.collect() });
    }
    shards
}
