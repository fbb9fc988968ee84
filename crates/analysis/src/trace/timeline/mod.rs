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
mod resync_loops;
mod summary;

pub use crate::trace::row::{MasterCount, RowContent, StartKind, StopCause};
pub(crate) use cells::{Cell, CellLabel, NodeSymbol};
pub(crate) use sim_engine::SlotsOutage;

use crate::trace::Trace;
use crate::trace::clients::ClientRow;
use crate::trace::data_loss;
use crate::trace::format::DisplayNames;
use crate::trace::timeline::annotations::TimelineAnnotations;
use crate::trace::timeline::builder::TimelineBuilder;
use sim_core::{SharedSort, Span, Time};
use sim_engine::{NodeNo, ServiceHistory, View};
use sim_node::NodeRole;

/// The timeline of a run.
#[derive(Debug)]
pub struct Timeline {
    pub names: DisplayNames,
    /// The time of the first fault or command. All printed times are relative to it.
    pub time_origin: Time,
    /// The shards at time zero.
    pub shards: Vec<Shard>,
    pub rows: Vec<TimelineRow>,
    /// The slot outages, longest first.
    pub(crate) outages: Vec<SlotsOutage>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    pub master: NodeNo,
    pub replicas: Vec<NodeNo>,
}

/// A row of the timeline.
#[derive(Debug, Clone)]
pub struct TimelineRow {
    /// The time of the row's first event.
    pub at: Time,
    /// The time of the row's last event.
    pub until: Time,
    /// The structured content of the row.
    pub content: RowContent,
    /// The row's description.
    pub text: String,
    /// The cell for each node, indexed by node number.
    pub(crate) cells: Vec<Cell>,
    /// The number of slots served to the scenario's clients after this row's event.
    pub served_slots: u16,
    /// The indices of the events that the row describes.
    pub described_events: Vec<usize>,
}

impl TimelineRow {
    /// Returns true if any node in the shard takes a significant action in this row.
    #[must_use]
    pub fn involves(&self, shard: &Shard) -> bool {
        let nodes = [&shard.master].into_iter().chain(&shard.replicas);
        let mut cells = nodes.filter_map(|node| self.cells.get(node.index()));
        cells.any(|cell| matches!(cell, Cell::Label(word) if word.is_significant()))
    }
}

impl Timeline {
    #[must_use]
    pub fn of(trace: &Trace<'_>) -> Timeline {
        Timeline::with_annotations(trace, &TimelineAnnotations::of(trace))
    }

    /// Like [`Timeline::of`], but if the script builds its cluster, time zero is its first start.
    #[must_use]
    pub fn with_startup(trace: &Trace<'_>) -> Timeline {
        let mut annotations = TimelineAnnotations::of(trace);
        annotations.include_startup(trace);
        Timeline::with_annotations(trace, &annotations)
    }

    fn with_annotations(trace: &Trace<'_>, annotations: &TimelineAnnotations) -> Timeline {
        // Group the events into rows, and keep the view from just before the first fault.
        let mut builder = TimelineBuilder::new(trace, annotations, None);
        let mut opening_view = None;
        for (index, event) in trace.events.iter().enumerate() {
            if index == annotations.first_action {
                opening_view = Some(builder.view.clone());
            }
            builder.push(index, event);
        }
        let opening_view = opening_view.unwrap_or_else(|| builder.view.clone());
        let shards = shards(trace, &opening_view);

        let names = DisplayNames::of(&trace.plan.roster);
        let client_rows = client_rows(trace, &names);
        let mut rows = build_rows(trace, &names, opening_view, &builder);
        insert_client_rows(trace, &builder, &client_rows, &mut rows);
        let served = served_slots(&trace.service.clients, &rows);
        for (line, served) in rows.iter_mut().zip(served) {
            line.served_slots = served;
        }

        // Without a fault, times count from the first row about clients.
        let mut time_origin = annotations.time_origin(trace);
        let has_fault = annotations.first_action < trace.events.len();
        if !has_fault && let Some(row) = client_rows.first() {
            time_origin = time_origin.min(row.at);
        }

        let downtime = trace.service.clients.downtime();
        Timeline { names, time_origin, shards, rows, outages: downtime.by_slots() }
    }
}

/// Returns the number of slots that are served once each row's events have taken effect.
pub(crate) fn served_slots(history: &ServiceHistory, rows: &[TimelineRow]) -> Vec<u16> {
    /// A node acts on a decision only after saving nodes.conf, and a command needs time to arrive.
    const EFFECT_DELAY: Span = Span::millis(20);

    let mut cursor = history.cursor();
    let mut now = Time::ZERO;
    let mut served = Vec::with_capacity(rows.len());
    for (index, row) in rows.iter().enumerate() {
        let is_about_clients = matches!(row.content, RowContent::Clients(..));
        let mut at = if is_about_clients { row.at } else { row.until + EFFECT_DELAY };
        if let Some(next) = rows.get(index + 1) {
            at = at.min(Time(next.at.0.saturating_sub(1))).max(row.at);
        }
        now = now.max(at);
        served.push(cursor.seek(now).served_count());
    }
    served
}

/// Describes each row and computes the cluster's state after it.
fn build_rows(
    trace: &Trace<'_>,
    names: &DisplayNames,
    mut view: View,
    builder: &TimelineBuilder<'_>,
) -> Vec<TimelineRow> {
    let mut rows = Vec::with_capacity(builder.drafts.len());
    for draft in &builder.drafts {
        for &index in &draft.events {
            trace.events[index].kind.apply_except_reports(&mut view);
        }

        // A node that acts in this row shows its action instead of its status.
        let mut cells = status_cells(builder, &view);
        for (node, word) in cells::cell_labels(&draft.content) {
            if let Some(cell) = cells.get_mut(node.index()) {
                *cell = Cell::Label(word);
            }
        }

        rows.push(TimelineRow {
            at: draft.at,
            until: draft.until,
            text: draft.text(trace, names),
            content: draft.content.clone(),
            cells,
            // `Timeline::of` fills this in later.
            served_slots: 0,
            described_events: draft.described_events.clone(),
        });
    }
    rows
}

fn status_cells(builder: &TimelineBuilder<'_>, view: &View) -> Vec<Cell> {
    let nodes = builder.trace.plan.roster.all();
    nodes.map(|node| Cell::Symbol(NodeSymbol::of(view.node(node), &builder.failures))).collect()
}

/// Returns the rows about outages, lost data and real clients, in chronological order.
fn client_rows(trace: &Trace<'_>, names: &DisplayNames) -> Vec<ClientRow> {
    let mut rows = outages::rows(trace, names);
    rows.extend(data_loss::rows(&trace.data, trace.plan, names));
    rows.extend(data_loss::write_rows(trace, names));
    if let Some(clients) = &trace.clients {
        rows.extend_from_slice(&clients.rows);
    }
    rows.shared_sort_by_key(|row| row.at);
    rows
}

/// Inserts the rows about clients, each with the cluster's state at its start.
fn insert_client_rows(
    trace: &Trace<'_>,
    builder: &TimelineBuilder<'_>,
    rows: &[ClientRow],
    lines: &mut Vec<TimelineRow>,
) {
    let mut node_lines = std::mem::take(lines).into_iter().peekable();
    let mut events = trace.events.iter().peekable();
    let mut view = trace.initial_view().clone();

    for row in rows {
        // Advance both the view and the output to the time of this row.
        while let Some(event) = events.next_if(|event| event.at <= row.at) {
            event.kind.apply_except_reports(&mut view);
        }
        while let Some(line) = node_lines.next_if(|line| line.at <= row.at) {
            lines.push(line);
        }

        lines.push(TimelineRow {
            at: row.at,
            until: row.until,
            content: RowContent::Clients(row.kind, row.text.clone()),
            text: row.text.clone(),
            cells: status_cells(builder, &view),
            // `Timeline::of` fills this in later.
            served_slots: 0,
            described_events: Vec::new(),
        });
    }
    lines.extend(node_lines);
}

/// Groups nodes into shards. A node without a known master forms its own shard.
fn shards(trace: &Trace<'_>, view: &View) -> Vec<Shard> {
    let directory = &trace.plan.roster;
    let master_of = |node: NodeNo| match view.node(node).role() {
        NodeRole::Replica(Some(master)) => trace.node(master),
        _ => None,
    };

    let mut shards = Vec::new();
    for master in directory.members().filter(|&node| master_of(node).is_none()) {
        let replicas = directory.members().filter(|&node| master_of(node) == Some(master));
        shards.push(Shard { master, replicas: replicas.collect() });
    }
    shards
}
