//! The table that compares the impact of one fault across several values of a setting.

use std::io::{self, Write};

use crate::report::whatif::WhatifCaseResult;
use crate::report::whatif::assumptions;
use crate::report::whatif::cases::{ALREADY_DOWN, is_already_down, servers};
use crate::report::whatif::start::observed_sentence;
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, share_of_slots, slots_of, write_paragraph,
};
use crate::whatif::{FaultOutcome, Prediction, SortedSample};
use sim_analysis::trace::format::capitalize;
use sim_core::Span;
use sim_runner::report::{Column, Width, count, padded_row};

/// The scenario key for the node timeout. Varying this key adds a column for unnecessary failovers.
pub const NODE_TIMEOUT: &str = "config.cluster-node-timeout";

/// The key that enables or disables version rules.
pub const RULES: &str = "cluster.rules";

/// Setting names longer than this are moved to the first header line.
const NAME_MAX: usize = 14;
/// The maximum width of the value column, which is enough for a rule name.
const VALUE_MAX: usize = 30;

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

        let headline = self.headline()
            + &super::pods::stalled_cases(self.results)
            + &super::data::looping_cases(self.results);
        let headline = super::unknowns::with_other_outcomes(&headline, self.results);
        write_paragraph(out, &assumptions::with_caveats(headline, &predictions))?;
        super::unknowns::write_request(&predictions, out)?;

        let value_width = self.write_header(&affected_heading(first, &predictions), out)?;
        self.write_rows(value_width, out)?;
        writeln!(out)?;

        assumptions::write_gaps(&predictions, out)?;
        let servers = match self.key {
            "cluster.version" => String::new(),
            _ => format!(", simulating {}", servers(self.results)),
        };
        let observed = observed_sentence(&predictions);
        let assumed = assumptions::shared_by_all_cases(&predictions).join(", ");
        let runs = first.trial.runs();
        write_paragraph(
            out,
            &format!("Based on {runs} runs per value{servers}.{observed} Assumptions: {assumed}."),
        )
    }

    /// Writes the two header lines, and returns the width of the value column.
    fn write_header(&self, affected: &str, out: &mut WrappingWriter<'_>) -> io::Result<usize> {
        let name = match self.key {
            NODE_TIMEOUT => "node timeout",
            key => key.rsplit('.').next().unwrap_or(key),
        };
        // Put a long name on the first header line, so that it does not widen the column.
        let (upper_name, lower_name) = if name.len() > NAME_MAX { (name, "") } else { ("", name) };
        let longest_value = self.results.iter().map(|case| self.value(&case.name).len()).max();
        let value_width = longest_value.unwrap_or(0).max(lower_name.len()).min(VALUE_MAX);

        let columns = columns(Column::left(value_width));
        let statistics = pair_cell("median", "worst");
        let mut upper = padded_row(&columns, &[upper_name, affected, "other slots", "writes"]);
        let mut lower = padded_row(&columns, &[lower_name, &statistics, &statistics, "lost"]);
        let has_stall_results = self.false_failovers.iter().any(Option::is_some);
        if has_stall_results {
            upper += "   failover after";
            lower += "   a 4 s stall";
        }

        writeln!(out, "\n{upper}\n{lower}")?;
        Ok(value_width)
    }

    /// Writes the outages and lost writes for each value of the varied setting.
    fn write_rows(&self, value_width: usize, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let columns = columns(Column::right(value_width));
        for (case, &stall_failovers) in self.results.iter().zip(self.false_failovers) {
            let Prediction { trial, unaffected_masters, .. } = &case.prediction;
            let affected_outage = if case.prediction.is_survived() {
                outage_cell(&trial.outage(&case.prediction.most_affected()))
            } else if case.prediction.verdict == FaultOutcome::Undecided {
                "undecided".to_owned()
            } else {
                "indefinitely".to_owned()
            };
            let other_outage = outage_cell(&trial.outage(unaffected_masters));
            let lost = if !trial.shards_losing_keys().is_empty() {
                "all keys".to_owned()
            } else if case.prediction.rollbacks() > 0 {
                "unsaved".to_owned()
            } else {
                count(trial.lost_writes().median())
            };

            let cells = [self.value(&case.name), affected_outage, other_outage, lost];
            writeln!(out, "{}{}", padded_row(&columns, &cells), stall_cell(stall_failovers))?;
        }
        Ok(())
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

/// Names the most affected slots if they are the same in all answers.
fn affected_heading(first: &Prediction, predictions: &[&Prediction]) -> String {
    let shards = first.most_affected();
    let slots = slots_of(&first.plan, &shards);
    let is_common = !shards.is_empty()
        && predictions
            .iter()
            .all(|prediction| slots_of(&prediction.plan, &prediction.most_affected()) == slots);
    if is_common { slots } else { "affected slots".to_owned() }
}

/// Returns the columns for the value, the affected slots, the other slots and the lost writes.
fn columns(value: Column) -> [Column; 4] {
    [value, Column::right(17).gap(1), Column::right(16).gap(1), Column::right(8).gap(1)]
}

fn pair_cell(median: &str, worst: &str) -> String {
    padded_row(&[Column::right(0), Column::right(8).gap(1)], &[median, worst])
}

fn outage_cell(outage: &SortedSample<Span>) -> String {
    pair_cell(&approx_duration(outage.median()), &approx_duration(outage.worst()))
}

fn stall_cell(stall_failovers: Option<(usize, usize)>) -> String {
    match stall_failovers {
        None => String::new(),
        Some((0, _)) => "   never".to_owned(),
        Some((failovers, runs)) if failovers == runs => "   always".to_owned(),
        Some((failovers, runs)) => format!("   in {} % of runs", failovers * 100 / runs),
    }
}

/// Describes the largest share of the most affected slots that is unavailable at one time.
fn unavailable_share(prediction: &Prediction) -> Option<String> {
    let shards = prediction.simultaneously_down(&prediction.most_affected());
    if shards.is_empty() { None } else { Some(share_of_slots(&prediction.plan, &shards)) }
}
