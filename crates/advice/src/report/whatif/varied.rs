//! The table that compares the impact of one fault across several values of a setting.

use std::io::{self, Write};

use crate::report::whatif::WhatifCaseResult;
use crate::report::whatif::assumptions;
use crate::report::whatif::cases::{ALREADY_DOWN, is_already_down, servers};
use crate::report::whatif::start::observed_sentence;
use crate::report::whatif::varied_columns::{self, FigureColumn};
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, share_of_slots, write_paragraph,
};
use crate::whatif::{FaultOutcome, Prediction};
use sim_analysis::trace::format::capitalize;
use sim_core::Span;
use sim_runner::report::{Column, Width, table};
use sim_scenario::units::plural;

/// The scenario key for the node timeout. Varying this key adds a column for unnecessary failovers.
pub const NODE_TIMEOUT: &str = "config.cluster-node-timeout";

/// The key that enables or disables version rules.
pub const RULES: &str = "cluster.rules";

/// The results of simulating one fault with several values of a setting.
#[derive(Debug)]
pub struct VariedSettingTable<'a> {
    pub key: &'a str,
    /// One result per value.
    pub results: &'a [WhatifCaseResult],
    /// For each node timeout, how often a 4 s stall caused a failover, as (failovers, runs).
    pub false_failovers: &'a [Option<(usize, usize)>],
}

impl VariedSettingTable<'_> {
    /// Writes the headline and the table, wrapped to `width`.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn table_within(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let out = &mut WrappingWriter { out, width };
        let predictions: Vec<&Prediction> =
            self.results.iter().map(|case| &case.prediction).collect();
        let Some(first) = predictions.first() else { return Ok(()) };

        let mut figures = varied_columns::choose(&predictions);
        figures.extend(varied_columns::stall_column(self.false_failovers));

        let headline = self.headline()
            + &super::pods::stalled_cases(self.results)
            + &super::data::unsynced_cases(self.results);
        let headline = super::unknowns::with_other_outcomes(&headline, self.results);
        write_paragraph(out, &assumptions::with_caveats(headline, &predictions))?;
        super::unknowns::write_request(&predictions, out)?;

        self.write_table(&figures, out)?;

        assumptions::write_gaps(&predictions, out)?;
        let servers = match self.key {
            "cluster.version" => String::new(),
            _ => format!(", simulating {}", servers(self.results)),
        };
        let observed = observed_sentence(&predictions);
        let assumed = assumptions::shared_by_all_cases(&predictions).join(", ");
        let runs = plural(first.trial.runs(), "run");
        write_paragraph(
            out,
            &format!("Based on {runs} per value{servers}.{observed} Assumptions: {assumed}."),
        )
    }

    /// Writes two header lines, and a row for each value.
    fn write_table(&self, figures: &[FigureColumn], out: &mut dyn Write) -> io::Result<()> {
        let name = match self.key {
            NODE_TIMEOUT => "node timeout",
            key => key.rsplit('.').next().unwrap_or(key),
        };
        let values = Vec::from_iter(self.results.iter().map(|case| self.value(&case.name)));
        let width = values.iter().map(String::len).max().unwrap_or(0);

        let mut layout = vec![Column::right(0)];
        let mut rows = vec![vec![String::new()], vec![format!("{name:width$}")]];
        rows.extend(values.into_iter().map(|value| vec![value]));
        for column in figures {
            layout.push(column.layout);
            for (row, cell) in rows.iter_mut().zip(column.heading.iter().chain(&column.cells)) {
                row.push(cell.clone());
            }
        }
        writeln!(out, "\n{}", table(&layout, &rows))
    }

    /// Formats a value for display. Node timeouts are shown as durations.
    fn value(&self, text: &str) -> String {
        if self.key == NODE_TIMEOUT
            && let Ok(millis) = text.parse()
        {
            return approx_duration(Span::millis(millis));
        }
        text.to_owned()
    }

    /// Returns a clause such as `for 3 s with yes`, which names its share of the slots unless that
    /// is `usual_share`.
    fn outage_clause(&self, tried: &WhatifCaseResult, usual_share: &str) -> String {
        let prediction = &tried.prediction;
        let value = match self.key {
            NODE_TIMEOUT => format!("a node timeout of {}", self.value(&tried.name)),
            _ => self.value(&tried.name),
        };
        let mut extent = if prediction.is_survived() {
            let outage = prediction.trial.outage(&prediction.most_affected());
            format!("for {}", approx_duration(outage.median()))
        } else if prediction.verdict == FaultOutcome::Undecided {
            "for an undecided time".to_owned()
        } else {
            "indefinitely".to_owned()
        };
        if let Some(share) = unavailable_share(prediction).filter(|share| share != usual_share) {
            extent += &format!(" ({share})");
        }
        format!("{extent} with {value}")
    }

    /// Summarises in one sentence how the outage depends on the varied setting.
    fn headline(&self) -> String {
        if is_already_down(self.results) {
            return ALREADY_DOWN.to_owned();
        }
        let Some(share) = self.results.iter().find_map(|case| unavailable_share(&case.prediction))
        else {
            return "The median run has no outage with any of the values.".to_owned();
        };

        let mut clauses: Vec<String> =
            self.results.iter().map(|case| self.outage_clause(case, &share)).collect();
        let slots = capitalize(&share);
        if self.key != RULES {
            return format!("{slots} are unavailable {}.", clauses.join(", "));
        }

        // Most rules make no difference, so only list the rules that do.
        let baseline = outage_extent(&clauses[0]).to_owned();
        clauses.retain(|clause| outage_extent(clause) != baseline);
        if clauses.is_empty() {
            format!("{slots} are unavailable {baseline}, whichever rule is disabled.")
        } else {
            format!("{slots} are unavailable {baseline}, but {}.", clauses.join(", "))
        }
    }
}

/// Returns the `for 3 s` of a clause such as `for 3 s with yes`.
fn outage_extent(clause: &str) -> &str {
    clause.split_once(" with ").map_or(clause, |(extent, _)| extent)
}

/// Describes the largest share of the most affected slots that is unavailable at one time.
fn unavailable_share(prediction: &Prediction) -> Option<String> {
    let shards = prediction.simultaneously_down(&prediction.most_affected());
    if shards.is_empty() { None } else { Some(share_of_slots(&prediction.plan, &shards)) }
}
