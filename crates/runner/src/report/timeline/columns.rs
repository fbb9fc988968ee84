//! Chooses the node columns of a timeline and renders their cells.

use anstyle::{AnsiColor, Style};

use crate::report::width::Width;
use crate::story::timeline::{Activity, Cell, Line, NodeSymbol, Shard, Timeline};
use sim_engine::network::NodeNo;

/// The maximum number of nodes that get their own column.
const SINGLE_MAX: usize = 8;
const WIDTH_MIN: usize = 5;
/// The minimum width reserved for a row's description.
const TEXT_MIN: usize = 24;

/// A column for one node, or a shared column for all remaining masters or replicas.
#[derive(Debug)]
pub(super) struct TimelineColumn {
    pub(super) title: String,
    pub(super) is_replica: bool,
    pub(super) nodes: Vec<NodeNo>,
    pub(super) width: usize,
}

/// Returns as many columns as will fit in `room`, leaving space for the descriptions.
pub(super) fn columns(timeline: &Timeline, lines: &[&Line], room: Width) -> Vec<TimelineColumn> {
    let fits = |columns: &Vec<TimelineColumn>| total_width(columns) + TEXT_MIN <= room.columns();
    let mut fewer = (1..=SINGLE_MAX).rev().map(|single| with_single(single, timeline, lines));
    fewer.find(fits).unwrap_or_else(|| with_single(0, timeline, lines))
}

/// Returns the total width of the columns, including separators.
pub(super) fn total_width(columns: &[TimelineColumn]) -> usize {
    columns.iter().map(|column| column.width + 1).sum()
}

/// Lays out the columns. At most `single_max` nodes get their own column. In a larger cluster, only
/// the shards that appear in `lines` are eligible.
fn with_single(single_max: usize, timeline: &Timeline, lines: &[&Line]) -> Vec<TimelineColumn> {
    let nodes: usize = timeline.shards.iter().map(|shard| 1 + shard.replicas.len()).sum();

    let mut room = single_max;
    let mut is_shown = |shard: &Shard| {
        let size = 1 + shard.replicas.len();
        let takes_part = lines.iter().any(|line| line.involves(shard));
        let fits = size <= room && (takes_part || nodes <= single_max);
        room -= if fits { size } else { 0 };
        fits
    };
    let (shown, rest): (Vec<&Shard>, Vec<&Shard>) =
        timeline.shards.iter().partition(|shard| is_shown(shard));
    let single = |node: NodeNo, is_replica| TimelineColumn {
        title: timeline.names.of_node(node).to_owned(),
        is_replica,
        nodes: vec![node],
        width: WIDTH_MIN,
    };
    let mut columns: Vec<TimelineColumn> = Vec::new();
    for shard in shown {
        columns.push(single(shard.master, false));
        columns.extend(shard.replicas.iter().map(|&replica| single(replica, true)));
    }
    let masters: Vec<NodeNo> = rest.iter().map(|shard| shard.master).collect();
    let replicas: Vec<NodeNo> = rest.iter().flat_map(|shard| shard.replicas.clone()).collect();
    for (nodes, letter, is_replica) in [(masters, 'M', false), (replicas, 'r', true)] {
        if !nodes.is_empty() {
            let title = format!("+{}{letter}", nodes.len());
            columns.push(TimelineColumn { title, is_replica, nodes, width: WIDTH_MIN });
        }
    }
    for column in &mut columns {
        let widths = lines.iter().map(|line| column.text(line).0.len());
        column.width = widths.chain([column.title.len(), WIDTH_MIN]).max().unwrap_or(WIDTH_MIN);
    }
    columns
}

impl TimelineColumn {
    pub(super) fn is_shared(&self) -> bool {
        self.title.starts_with('+')
    }

    /// Returns the text and style of this column's cell in a row.
    ///
    /// A shared column shows the most significant state among its nodes. If only some of the
    /// running nodes are in that state, the cell includes their count.
    pub(super) fn text(&self, line: &Line) -> (String, Style) {
        let cells = self.nodes.iter().filter_map(|node| line.cells.get(node.index()).copied());
        let most = cells.clone().max().unwrap_or(Cell::Sign(NodeSymbol::Gone));
        let is_alike = |cell: &Cell| text(*cell) == text(most);
        let count = cells.clone().filter(is_alike).count();
        let all = cells.filter(|cell| *cell != Cell::Sign(NodeSymbol::Gone)).count();
        let text = match count == all || all == 0 {
            true => text(most),
            false => format!("{count} {}", text(most)),
        };
        (text, style(most))
    }
}

fn text(cell: Cell) -> String {
    match cell {
        Cell::Sign(sign) => sign.text().to_owned(),
        Cell::Word(word) => word.text(),
    }
}

/// Returns the style of a cell. Cells use background colours because coloured text is unreadable in
/// some terminal themes. No information is conveyed by colour alone.
fn style(cell: Cell) -> Style {
    let fill = |text: AnsiColor, background: AnsiColor| text.on(background);
    match cell {
        Cell::Sign(NodeSymbol::Suspects) | Cell::Word(Activity::Pfail | Activity::Reports(..)) => {
            fill(AnsiColor::Black, AnsiColor::Yellow)
        }
        Cell::Sign(NodeSymbol::HasFailed) | Cell::Word(Activity::Fail) => {
            fill(AnsiColor::BrightWhite, AnsiColor::Red)
        }
        Cell::Word(
            Activity::Waits
            | Activity::Asks
            | Activity::Votes
            | Activity::No
            | Activity::Wins
            | Activity::Lost,
        ) => fill(AnsiColor::BrightWhite, AnsiColor::Blue),
        Cell::Sign(NodeSymbol::Refuses) | Cell::Word(Activity::Down) => Style::new().invert(),
        _ => Style::new(),
    }
}
