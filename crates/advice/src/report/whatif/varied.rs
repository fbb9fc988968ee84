//! The table that compares the impact of one fault across several values of a setting.

use std::io::{self, Write};

use crate::report::whatif::WhatifCaseResult;
use crate::report::whatif::assumptions;
use crate::report::whatif::cases::{DOWN_ALREADY, is_down_already, servers};
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, paragraph, share_of_slots, slots_of,
};
use crate::whatif::{Answer, SortedSample};
use sim_runner::report::table::{Column, padded_row};
use sim_runner::report::width::Width;
use sim_runner::story::narration::capitalize;
use sim_runner::story::narration::count;
use sim_store::time::Span;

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
pub struct Varied<'a> {
    pub key: &'a str,
    /// One result per value.
    pub tried: &'a [WhatifCaseResult],
    /// For each node timeout, how often a 4 s stall caused a failover, as (failovers, runs).
    pub hasty: &'a [Option<(usize, usize)>],
}

impl Varied<'_> {
    /// Writes the headline and the table at the default width.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn table(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table_within(Width::default(), out)
    }

    /// Writes the headline and the table, wrapped to `width`.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn table_within(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let out = &mut WrappingWriter { out, width };
        let Some(first) = self.tried.first().map(|tried| &tried.answer) else { return Ok(()) };
        let answers: Vec<&Answer> = self.tried.iter().map(|tried| &tried.answer).collect();
        let headline = self.headline() + &super::pods::stalled_cases(self.tried);
        paragraph(out, &assumptions::qualified(headline, &answers))?;
        let name = match self.key {
            NODE_TIMEOUT => "node timeout",
            key => key.rsplit('.').next().unwrap_or(key),
        };
        let values: Vec<String> = self.tried.iter().map(|tried| self.value(&tried.name)).collect();
        let width = values.iter().map(String::len).max().unwrap_or(0);
        // Put a long name on the first header line, so that it does not widen the column.
        let (above, name) = if name.len() > NAME_MAX { (name, "") } else { ("", name) };
        let width = width.max(name.len()).min(VALUE_MAX);
        let (pause, is_replaced) = if self.hasty.iter().any(Option::is_some) {
            ("   failover after", "   a 4 s stall")
        } else {
            ("", "")
        };
        let affected = first.most_affected();
        let mut hit = slots_of(&first.plan, &affected);
        let differs = |answer: &&Answer| slots_of(&answer.plan, &answer.most_affected()) != hit;
        if affected.is_empty() || answers.iter().any(differs) {
            hit = "affected slots".to_owned();
        }
        let mut columns = [
            Column::left(width),
            Column::right(17).gap(1),
            Column::right(16).gap(1),
            Column::right(8).gap(1),
        ];
        let pair = |median: &str, worst: &str| {
            padded_row(&[Column::right(0), Column::right(8).gap(1)], &[median, worst])
        };
        let both = pair("median", "worst");
        writeln!(
            out,
            "\n{}{pause}",
            padded_row(&columns, &[above, &hit, "other slots", "writes"])
        )?;
        writeln!(out, "{}{is_replaced}", padded_row(&columns, &[name, &both, &both, "lost"]))?;

        columns[0] = Column::right(width);
        for ((tried, value), hasty) in self.tried.iter().zip(values).zip(self.hasty) {
            let Answer { trial, others, .. } = &tried.answer;
            let cells = |spread: SortedSample<Span>| -> String {
                pair(&approx_duration(spread.median()), &approx_duration(spread.worst()))
            };
            let of_hit = if tried.answer.is_survived() {
                cells(trial.outage(&tried.answer.most_affected()))
            } else {
                "indefinitely".to_owned()
            };
            let stall_failovers = match hasty {
                None => String::new(),
                Some((0, _)) => "   never".to_owned(),
                Some((some, all)) if some == all => "   always".to_owned(),
                Some((some, all)) => format!("   in {} % of runs", some * 100 / all),
            };
            let lost = if trial.shards_losing_keys().is_empty() {
                count(trial.lost().median())
            } else {
                "all keys".to_owned()
            };
            let row = padded_row(&columns, &[value, of_hit, cells(trial.outage(others)), lost]);
            writeln!(out, "{row}{stall_failovers}")?;
        }
        let servers = match self.key {
            "cluster.version" => String::new(),
            _ => format!(", simulating {}", servers(self.tried)),
        };
        writeln!(out)?;
        assumptions::write_not_understood(&answers, out)?;
        let assumed = assumptions::of_all(&answers).join(", ");
        let runs = first.trial.runs();
        paragraph(out, &format!("Based on {runs} runs per value{servers}. Assumptions: {assumed}."))
    }

    /// Formats a value for display. Node timeouts are shown as durations.
    fn value(&self, text: &str) -> String {
        let ms = text.parse::<u64>().ok().filter(|_| self.key == NODE_TIMEOUT);
        ms.map_or(text.to_owned(), |ms| approx_duration(Span::millis(ms)))
    }

    /// Returns a clause such as `for 3 s with yes`, which names its share of the slots unless that
    /// is `usual_share`.
    fn outage_clause(&self, tried: &WhatifCaseResult, usual_share: &str) -> String {
        let answer = &tried.answer;
        let value = match self.key {
            NODE_TIMEOUT => format!("a node timeout of {}", self.value(&tried.name)),
            _ => self.value(&tried.name),
        };
        let mut extent = if answer.is_survived() {
            let outage = answer.trial.outage(&answer.most_affected());
            format!("for {}", approx_duration(outage.median()))
        } else {
            "indefinitely".to_owned()
        };
        if let Some(share) = unavailable_share(answer).filter(|share| share != usual_share) {
            extent += &format!(" ({share})");
        }
        format!("{extent} with {value}")
    }

    fn headline(&self) -> String {
        if is_down_already(self.tried) {
            return DOWN_ALREADY.to_owned();
        }
        let Some(share) = self.tried.iter().find_map(|tried| unavailable_share(&tried.answer))
        else {
            return "The median run has no outage with any of the values.".to_owned();
        };

        let each: Vec<String> =
            self.tried.iter().map(|tried| self.outage_clause(tried, &share)).collect();
        let keys = capitalize(&share);
        if self.key != RULES {
            return format!("{keys} are unavailable {}.", each.join(", "));
        }
        // Most rules make no difference, so only list the rules that do.
        let length = |text: &String| text.split(" with ").next().map(str::to_owned);
        let usual = each.first().and_then(length).unwrap_or_default();
        let others: Vec<String> =
            each.iter().filter(|it| length(it) != Some(usual.clone())).cloned().collect();
        if others.is_empty() {
            format!("{keys} are unavailable {usual}, whichever rule is disabled.")
        } else {
            format!("{keys} are unavailable {usual}, but {}.", others.join(", "))
        }
    }
}

/// Describes the largest share of the most affected slots that is unavailable at one time.
fn unavailable_share(answer: &Answer) -> Option<String> {
    let shards = answer.simultaneously_down(&answer.most_affected());
    if shards.is_empty() { None } else { Some(share_of_slots(&answer.plan, &shards)) }
}
