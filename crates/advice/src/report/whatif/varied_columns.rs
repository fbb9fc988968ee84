//! The columns of the table for `--vary`, and the choice among them.

use crate::report::whatif::words::{approx_duration, differ_notably, slots_of};
use crate::whatif::{FaultOutcome, Prediction, SortedSample};
use sim_core::Span;
use sim_runner::report::{Column, count, padded_row};

const INDEFINITELY: &str = "indefinitely";

/// One figure of each prediction.
pub(super) struct FigureColumn {
    pub(super) layout: Column,
    pub(super) heading: [String; 2],
    pub(super) cells: Vec<String>,
}

impl FigureColumn {
    fn new(
        layout: Column,
        heading: [&str; 2],
        cells: impl Iterator<Item = String>,
    ) -> FigureColumn {
        FigureColumn { layout, heading: heading.map(str::to_owned), cells: cells.collect() }
    }

    fn differs(&self) -> bool {
        self.cells.iter().any(|cell| *cell != self.cells[0])
    }
}

/// Returns the columns on the harm to clients, and each other column in which the predictions differ.
/// The former are left out if there is no such harm, and other columns show a difference.
pub(super) fn choose(predictions: &[&Prediction]) -> Vec<FigureColumn> {
    let mut differing = Vec::new();
    differing.extend(Some(resync_column(predictions)).filter(FigureColumn::differs));
    differing.extend(time_column(["no synced", "replica for"], predictions, |prediction| {
        prediction.unsynced_times().map(|times| times.median())
    }));
    if predictions.iter().any(|prediction| prediction.is_procedure()) {
        differing.extend(time_column(["total", "time"], predictions, |prediction| {
            prediction.trial.durations().map(|times| times.median())
        }));
    }

    let is_harmless = predictions.iter().all(|it| it.verdict == FaultOutcome::NoImpact);
    if is_harmless && !differing.is_empty() {
        return differing;
    }
    harm_columns(predictions).into_iter().chain(differing).collect()
}

/// Returns the column on how often a 4 s stall causes a failover, given as (failovers, runs).
pub(super) fn stall_column(counts: &[Option<(usize, usize)>]) -> Option<FigureColumn> {
    if counts.iter().all(Option::is_none) {
        return None;
    }
    let cells = counts.iter().map(|count| match *count {
        None => String::new(),
        Some((0, _)) => "never".to_owned(),
        Some((failovers, runs)) if failovers == runs => "always".to_owned(),
        Some((failovers, runs)) => format!("in {} % of runs", failovers * 100 / runs),
    });
    Some(FigureColumn::new(Column::left(0).gap(3), ["failover after", "a 4 s stall"], cells))
}

fn harm_columns(predictions: &[&Prediction]) -> [FigureColumn; 3] {
    let statistics = pair_cell("median", "worst");
    let affected = predictions.iter().map(|it| affected_cell(it));
    let others = predictions.iter().map(|it| outage_cell(&it.trial.outage(&it.unaffected_masters)));
    let lost = predictions.iter().map(|it| loss_cell(it));
    [
        FigureColumn::new(
            Column::right(17).gap(1),
            [&affected_heading(predictions), &statistics],
            affected,
        ),
        FigureColumn::new(Column::right(16).gap(1), ["other slots", &statistics], others),
        FigureColumn::new(Column::right(8).gap(1), ["writes", "lost"], lost),
    ]
}

/// Names the most affected slots if they are the same in all predictions.
fn affected_heading(predictions: &[&Prediction]) -> String {
    let mut names = Vec::from_iter(predictions.iter().map(|prediction| {
        let shards = prediction.most_affected();
        (!shards.is_empty()).then(|| slots_of(&prediction.plan, &shards))
    }));
    names.dedup();
    match &names[..] {
        [Some(slots)] => slots.clone(),
        _ => "affected slots".to_owned(),
    }
}

fn affected_cell(prediction: &Prediction) -> String {
    if prediction.is_survived() {
        outage_cell(&prediction.trial.outage(&prediction.most_affected()))
    } else if prediction.verdict == FaultOutcome::Undecided {
        "undecided".to_owned()
    } else {
        INDEFINITELY.to_owned()
    }
}

fn loss_cell(prediction: &Prediction) -> String {
    if !prediction.trial.shards_losing_keys().is_empty() {
        "all keys".to_owned()
    } else if prediction.rollbacks() > 0 {
        "unsaved".to_owned()
    } else {
        count(prediction.trial.lost_writes().median())
    }
}

fn pair_cell(median: &str, worst: &str) -> String {
    padded_row(&[Column::right(0), Column::right(8).gap(1)], &[median, worst])
}

fn outage_cell(outage: &SortedSample<Span>) -> String {
    pair_cell(&approx_duration(outage.median()), &approx_duration(outage.worst()))
}

fn resync_column(predictions: &[&Prediction]) -> FigureColumn {
    let cells = predictions.iter().map(|Prediction { trial, .. }| {
        match (trial.full_resyncs().median(), trial.partial_resyncs().median()) {
            _ if trial.runs_with_resync_loop() > 0 => "loops".to_owned(),
            _ if trial.runs_with_unsynced_replica() > 0 => "fails".to_owned(),
            (0, 0) => "-".to_owned(),
            (0, _) => "partial".to_owned(),
            (1, 0) => "full".to_owned(),
            (full, _) => format!("{full} full"),
        }
    });
    FigureColumn::new(Column::left(0).gap(3), ["", "resync"], cells)
}

/// Returns a column of times, unless they differ no more than those of two seeds. `time` returns
/// `None` for a period that does not end.
fn time_column(
    heading: [&str; 2],
    predictions: &[&Prediction],
    time: impl Fn(&Prediction) -> Option<Span>,
) -> Option<FigureColumn> {
    let times = Vec::from_iter(predictions.iter().map(|prediction| time(prediction)));
    let only_some_end = times.iter().any(Option::is_some) && times.contains(&None);
    if !only_some_end && !differ_notably(times.iter().flatten().copied()) {
        return None;
    }
    let cells = times.iter().map(|time| time.map_or(INDEFINITELY.to_owned(), approx_duration));
    Some(FigureColumn::new(Column::right(0).gap(3), heading, cells))
}
