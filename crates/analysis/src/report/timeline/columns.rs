//! Chooses the node columns of a timeline and renders their cells.

use anstyle::{AnsiColor, Style};

use crate::trace::timeline::{Cell, CellLabel, NodeSymbol, Shard, Timeline, TimelineRow};
use sim_engine::NodeNo;
use sim_runner::report::Width;

/// The maximum number of nodes that get their own column.
const NODE_COLUMNS_MAX: usize = 8;
const WIDTH_MIN: usize = 5;
/// The minimum width reserved for a row's description.
const TEXT_WIDTH_MIN: usize = 24;

/// A column for one node, or a shared column for all remaining masters or replicas.
#[derive(Debug)]
pub(super) struct TimelineColumn {
    pub(super) title: String,
    pub(super) is_replica: bool,
    pub(super) nodes: Vec<NodeNo>,
    pub(super) width: usize,
}

/// Returns as many columns as will fit in `available_width`, leaving space for the descriptions.
pub(super) fn columns(
    timeline: &Timeline,
    rows: &[&TimelineRow],
    available_width: Width,
) -> Vec<TimelineColumn> {
    for single_max in (1..=NODE_COLUMNS_MAX).rev() {
        let columns = lay_out(single_max, timeline, rows);
        if total_width(&columns) + TEXT_WIDTH_MIN <= available_width.columns() {
            return columns;
        }
    }
    lay_out(0, timeline, rows)
}

/// Returns the total width of the columns, including separators.
pub(super) fn total_width(columns: &[TimelineColumn]) -> usize {
    columns.iter().map(|column| column.width + 1).sum()
}

/// Lays out the columns. At most `node_columns_max` nodes get their own column. In a larger
/// cluster, only the shards that appear in `rows` are eligible.
fn lay_out(
    node_columns_max: usize,
    timeline: &Timeline,
    rows: &[&TimelineRow],
) -> Vec<TimelineColumn> {
    let node_count: usize = timeline.shards.iter().map(shard_size).sum();

    // A shard gets columns for all of its nodes or for none.
    let mut columns = Vec::new();
    let mut other_masters = Vec::new();
    let mut other_replicas = Vec::new();
    for shard in &timeline.shards {
        let is_eligible =
            node_count <= node_columns_max || rows.iter().any(|row| row.involves(shard));
        if is_eligible && columns.len() + shard_size(shard) <= node_columns_max {
            columns.extend(shard_columns(timeline, shard));
        } else {
            other_masters.push(shard.master);
            other_replicas.extend(&shard.replicas);
        }
    }

    // The remaining nodes share one column per role.
    for (nodes, letter, is_replica) in [(other_masters, 'M', false), (other_replicas, 'r', true)] {
        if !nodes.is_empty() {
            let title = format!("+{}{letter}", nodes.len());
            columns.push(TimelineColumn { title, is_replica, nodes, width: WIDTH_MIN });
        }
    }

    for column in &mut columns {
        column.widen_to_fit(rows);
    }
    columns
}

fn shard_size(shard: &Shard) -> usize {
    1 + shard.replicas.len()
}

/// Returns a column for the master, followed by one for each replica.
fn shard_columns(timeline: &Timeline, shard: &Shard) -> impl Iterator<Item = TimelineColumn> {
    let nodes = std::iter::once(&shard.master).chain(&shard.replicas);
    nodes.enumerate().map(|(index, &node)| TimelineColumn {
        title: timeline.names.name(node).to_owned(),
        is_replica: index > 0,
        nodes: vec![node],
        width: WIDTH_MIN,
    })
}

impl TimelineColumn {
    pub(super) fn is_shared(&self) -> bool {
        self.title.starts_with('+')
    }

    /// Returns the text and style of this column's cell in a row.
    ///
    /// A shared column shows the most significant state among its nodes. If only some of the
    /// running nodes are in that state, the cell includes their count.
    pub(super) fn text(&self, row: &TimelineRow) -> (String, Style) {
        const DOWN_CELL: Cell = Cell::Symbol(NodeSymbol::Down);
        let cells = self.nodes.iter().filter_map(|node| row.cells.get(node.index()).copied());
        let most_significant = cells.clone().max().unwrap_or(DOWN_CELL);

        let mut label = text(most_significant);
        let matching = cells.clone().filter(|&cell| text(cell) == label).count();
        let running = cells.filter(|&cell| cell != DOWN_CELL).count();
        if running > 0 && matching != running {
            label = format!("{matching} {label}");
        }
        (label, style(most_significant))
    }

    fn widen_to_fit(&mut self, rows: &[&TimelineRow]) {
        self.width = self.width.max(self.title.len());
        for row in rows {
            let (text, _) = self.text(row);
            self.width = self.width.max(text.len());
        }
    }
}

fn text(cell: Cell) -> String {
    match cell {
        Cell::Symbol(sign) => sign.text().to_owned(),
        Cell::Label(word) => word.text(),
    }
}

/// Returns the style of a cell. Cells use background colours because coloured text is unreadable in
/// some terminal themes. No information is conveyed by colour alone.
fn style(cell: Cell) -> Style {
    match cell {
        Cell::Symbol(NodeSymbol::SeesPfail)
        | Cell::Label(CellLabel::Pfail | CellLabel::Reports(..)) => {
            AnsiColor::Black.on(AnsiColor::Yellow)
        }
        Cell::Symbol(NodeSymbol::SeesFail) | Cell::Label(CellLabel::Fail) => {
            AnsiColor::BrightWhite.on(AnsiColor::Red)
        }
        Cell::Label(
            CellLabel::ElectionScheduled
            | CellLabel::VotesRequested
            | CellLabel::Votes
            | CellLabel::Refusal
            | CellLabel::Promoted
            | CellLabel::ElectionLost,
        ) => AnsiColor::BrightWhite.on(AnsiColor::Blue),
        Cell::Symbol(NodeSymbol::ClusterDown) | Cell::Label(CellLabel::ClusterDown) => {
            Style::new().invert()
        }
        _ => Style::new(),
    }
}
