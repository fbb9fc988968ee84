//! Which nodes have columns of their own, and what stands in them.

use anstyle::{AnsiColor, Style};

use crate::report::width::Width;
use crate::story::timeline::{Activity, Cell, Line, Shard, Sign, Timeline};
use sim_engine::network::NodeNo;

/// Up to so many nodes have a column of their own, if they leave room for the sentences.
const SINGLE_MAX: usize = 8;
const WIDTH_MIN: usize = 5;
/// A sentence has this much room at least.
const TEXT_MIN: usize = 24;

/// A node, or all that are not worth a column.
#[derive(Debug)]
pub(super) struct TimelineColumn {
    /// What stands above it.
    pub(super) title: String,
    /// Whether those are replicas.
    pub(super) is_replica: bool,
    /// Whose column it is.
    pub(super) nodes: Vec<NodeNo>,
    /// How wide it is.
    pub(super) width: usize,
}

/// The columns of a time line, of which these lines are shown: as many as leave room for the sentences.
pub(super) fn columns(timeline: &Timeline, lines: &[&Line], room: Width) -> Vec<TimelineColumn> {
    let fits = |columns: &Vec<TimelineColumn>| taken(columns) + TEXT_MIN <= room.columns();
    let mut fewer = (1..=SINGLE_MAX).rev().map(|single| with_single(single, timeline, lines));
    fewer.find(fits).unwrap_or_else(|| with_single(0, timeline, lines))
}

/// How much of a line some columns take.
pub(super) fn taken(columns: &[TimelineColumn]) -> usize {
    columns.iter().map(|column| column.width + 1).sum()
}

/// The columns if at most so many nodes have one of their own: all, or the shards that take part.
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
    /// Whether several nodes share it.
    pub(super) fn is_shared(&self) -> bool {
        self.title.starts_with('+')
    }

    /// What stands in a line, and its colours. Of several nodes it is what matters most, and how many of
    /// them it is about if it is not about all that run.
    pub(super) fn text(&self, line: &Line) -> (String, Style) {
        let cells = self.nodes.iter().filter_map(|node| line.cells.get(node.index()).copied());
        let most = cells.clone().max().unwrap_or(Cell::Sign(Sign::Gone));
        let is_alike = |cell: &Cell| text(*cell) == text(most);
        let count = cells.clone().filter(is_alike).count();
        let all = cells.filter(|cell| *cell != Cell::Sign(Sign::Gone)).count();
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

/// Fills, as letters in colour cannot be read on every background. Nothing is said by them alone.
fn style(cell: Cell) -> Style {
    let fill = |text: AnsiColor, ground: AnsiColor| text.on(ground);
    match cell {
        Cell::Sign(Sign::Suspects) | Cell::Word(Activity::Pfail | Activity::Reports(..)) => {
            fill(AnsiColor::Black, AnsiColor::Yellow)
        }
        Cell::Sign(Sign::HasFailed) | Cell::Word(Activity::Fail) => {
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
        Cell::Sign(Sign::Refuses) | Cell::Word(Activity::Down) => Style::new().invert(),
        _ => Style::new(),
    }
}
