//! Sweep results as a table, CSV, JSON or an SVG plot. The formats are documented in `docs/cli.md`.

#[cfg(feature = "plots")]
mod plot;
mod varied;

use std::io::{self, Write};

use serde::Serialize;
use serde_json::Value as Json;

use crate::report::csv;
use crate::report::json::VERSION;
use crate::report::table::{Column, table};
use crate::report::write_json_line;
use crate::runner::record::Ending;
use crate::sweep::{Distribution, Measure, Results, Seeds, Unit};
use sim_scenario::durations::seconds;
use sim_scenario::visible::Visible;
use sim_store::rng::Seed;
use sim_store::time::Span;

pub use crate::report::sweep::varied::{VariedCase, VariedReport};

/// The maximum number of failed seeds to list. The remainder are only counted.
const LISTED_MAX: usize = 12;

/// The name and percentile of each reported statistic.
const STATISTICS: [(&str, usize); 5] =
    [("min", 0), ("median", 50), ("p90", 90), ("p99", 99), ("max", 100)];

/// The report of a completed sweep.
#[derive(Debug, Clone, Copy)]
pub struct SweepReport<'a> {
    /// The scenario's title, which may be empty.
    pub title: &'a str,
    pub seeds: Seeds,
    pub results: &'a Results,
}

impl SweepReport<'_> {
    /// Writes a table with one row per measure, followed by the failed seeds.
    pub fn table(&self, out: &mut dyn Write) -> io::Result<()> {
        if !self.title.is_empty() {
            writeln!(out, "{}", Visible(self.title))?;
        }
        writeln!(out, "{}, {}", runs_of(self.seeds), units(&self.results.measures))?;
        writeln!(out)?;
        let mut rows = vec![head("")];
        for (at, measure) in self.results.measures.iter().enumerate() {
            rows.push(row(&measure.name, self.results, at));
        }
        write_table(&rows, out)?;
        self.failures(out)
    }

    /// Writes an SVG plot of each measure's cumulative distribution.
    #[cfg(feature = "plots")]
    pub fn svg(&self, out: &mut dyn Write) -> io::Result<()> {
        plot::svg(self.title, &[(String::new(), self.results)], out)
    }

    fn failures(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut endings: Vec<Ending> = Vec::new();
        for run in self.results.failures() {
            if !endings.contains(&run.ending) {
                endings.push(run.ending);
            }
        }
        if !endings.is_empty() {
            writeln!(out)?;
        }
        for ending in endings {
            let seeds: Vec<Seed> = self
                .results
                .failures()
                .filter(|run| run.ending == ending)
                .map(|run| run.seed)
                .collect();
            writeln!(out, "{}: {}", ending.word(), listed(&seeds))?;
        }
        Ok(())
    }

    /// Writes CSV, with times in microseconds.
    pub fn csv(&self, out: &mut dyn Write) -> io::Result<()> {
        csv_head(self.results, None, out)?;
        csv_rows(self.results, None, out)
    }

    /// Writes JSON Lines.
    pub fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        line(out, SweepLineKind::sweep(self.title, self.seeds, self.results, None))?;
        json_lines(self.results, out)
    }
}

fn write_table(rows: &[Vec<String>], out: &mut dyn Write) -> io::Result<()> {
    let mut columns = vec![Column::left(0)];
    columns.extend(STATISTICS.map(|_| Column::right(9).gap(1)));
    columns.push(Column::left(0));
    write!(out, "{}", table(&columns, rows))
}

/// Returns the table's header row.
fn head(title: &str) -> Vec<String> {
    let names = STATISTICS.map(|(name, _)| name);
    [title].into_iter().chain(names).chain(["n"]).map(str::to_owned).collect()
}

/// Returns the table row for the measure at index `at`.
fn row(name: &str, results: &Results, at: usize) -> Vec<String> {
    let values = results.distribution(at);
    let unit = results.measures[at].unit();

    let mut cells = vec![name.to_owned()];
    for (_, per_cent) in STATISTICS {
        let value = values.percentile(per_cent);
        cells.push(value.map_or_else(|| "-".to_owned(), |value| format_value(value, unit)));
    }
    if values.count() == results.runs.len() {
        cells.push(values.count().to_string());
    } else {
        cells.push(format!("{} of {}", values.count(), results.runs.len()));
    }
    cells
}

/// Returns the units label for the table heading.
fn units(measures: &[Measure]) -> &'static str {
    match measures.iter().all(|measure| measure.unit() == Unit::Time) {
        true => "in seconds",
        false => "times in seconds",
    }
}

/// Writes the CSV header, which starts with the key of the varied setting, if any.
fn csv_head(results: &Results, varied: Option<&str>, out: &mut dyn Write) -> io::Result<()> {
    let measures = results.measures.iter().map(|measure| measure.name.as_str());
    csv::write_row(out, varied.into_iter().chain(["row", "seed", "ending"]).chain(measures))
}

/// Writes the CSV rows, each of which starts with the value of the varied setting, if any.
fn csv_rows(results: &Results, varied: Option<&str>, out: &mut dyn Write) -> io::Result<()> {
    let all: Vec<Distribution> =
        (0..results.measures.len()).map(|at| results.distribution(at)).collect();
    let counts = all.iter().map(|one| Some(one.count() as u64));
    csv_row(out, varied, ["n", "", ""], counts)?;
    for (name, per_cent) in STATISTICS {
        let values = all.iter().map(|one| one.percentile(per_cent).map(Span::as_micros));
        csv_row(out, varied, [name, "", ""], values)?;
    }
    for run in &results.runs {
        let labels = ["run", &run.seed.0.to_string(), run.ending.word()];
        csv_row(out, varied, labels, run.values.iter().copied())?;
    }
    Ok(())
}

/// Writes one JSON object per measure, then one per run.
fn json_lines(results: &Results, out: &mut dyn Write) -> io::Result<()> {
    for (at, measure) in results.measures.iter().enumerate() {
        let (all, unit) = (results.distribution(at), measure.unit());
        let statistic = |&(name, per_cent): &(&str, usize)| {
            let name = if unit == Unit::Time { format!("{name}_us") } else { name.to_owned() };
            (name, Json::from(all.percentile(per_cent).map(Span::as_micros)))
        };
        let statistics = STATISTICS.iter().map(statistic).collect();
        let (name, n, of) = (&measure.name, all.count(), results.runs.len());
        let unit = (unit != Unit::Time).then(|| unit.name());
        line(out, SweepLineKind::Measure { name, n, of, unit, statistics })?;
    }
    let is_time = |measure: &Measure| measure.unit() == Unit::Time;
    let are_all_times = results.measures.iter().all(is_time);
    for run in &results.runs {
        let values = run.values.iter().zip(&results.measures);
        let us = values.map(|(value, measure)| value.filter(|_| is_time(measure))).collect();
        let values = (!are_all_times).then_some(run.values.as_slice());
        let failure = run.failure.as_ref().map(|failure| failure.message.as_str());
        let ending = run.ending.word();
        let (seed, seed_text) = (run.seed.0, run.seed.0.to_string());
        line(out, SweepLineKind::Run { seed, seed_text, ending, failure, us, values })?;
    }
    Ok(())
}

#[derive(Serialize)]
struct SweepLine<'a> {
    v: u32,
    #[serde(flatten)]
    what: SweepLineKind<'a>,
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
enum SweepLineKind<'a> {
    Sweep {
        title: &'a str,
        first_seed: u64,
        /// The seed as a string, because some JSON parsers round large numbers.
        first_seed_text: String,
        last_seed: u64,
        last_seed_text: String,
        runs: usize,
        failed: usize,
        /// The varied setting and its value in this sweep.
        #[serde(skip_serializing_if = "Option::is_none")]
        vary: Option<(&'a str, &'a str)>,
    },
    Measure {
        name: &'a str,
        n: usize,
        of: usize,
        #[serde(skip_serializing_if = "Option::is_none")]
        unit: Option<&'static str>,
        #[serde(flatten)]
        statistics: serde_json::Map<String, Json>,
    },
    Run {
        seed: u64,
        seed_text: String,
        ending: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        failure: Option<&'a str>,
        us: Vec<Option<u64>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        values: Option<&'a [Option<u64>]>,
    },
}

impl<'a> SweepLineKind<'a> {
    /// Creates the header line of a sweep.
    fn sweep(
        title: &'a str,
        seeds: Seeds,
        results: &Results,
        vary: Option<(&'a str, &'a str)>,
    ) -> SweepLineKind<'a> {
        let (first_seed, last_seed) = (seeds.first().0, seeds.last().0);
        SweepLineKind::Sweep {
            title,
            first_seed,
            first_seed_text: first_seed.to_string(),
            last_seed,
            last_seed_text: last_seed.to_string(),
            runs: results.runs.len(),
            failed: results.failures().count(),
            vary,
        }
    }
}

fn line(out: &mut dyn Write, what: SweepLineKind<'_>) -> io::Result<()> {
    write_json_line(out, &SweepLine { v: VERSION, what })
}

fn csv_row(
    out: &mut dyn Write,
    varied: Option<&str>,
    labels: [&str; 3],
    values: impl Iterator<Item = Option<u64>>,
) -> io::Result<()> {
    let labels = varied.into_iter().chain(labels).map(str::to_owned);
    let values = values.map(|value| value.map_or_else(String::new, |value| value.to_string()));
    csv::write_row(out, labels.chain(values))
}

/// Describes a seed range, such as `100 runs, seeds 0 to 99`.
fn runs_of(seeds: Seeds) -> String {
    let (first, last) = (seeds.first().0, seeds.last().0);
    match seeds.count() {
        1 => format!("1 run, seed {first}"),
        count => format!("{count} runs, seeds {first} to {last}"),
    }
}

fn listed(seeds: &[Seed]) -> String {
    let shown: Vec<String> = seeds.iter().take(LISTED_MAX).map(|seed| seed.0.to_string()).collect();
    let rest = seeds.len().saturating_sub(LISTED_MAX);
    let word = if seeds.len() == 1 { "run, seed" } else { "runs, seeds" };
    let more = if rest > 0 { format!(" and {rest} more") } else { String::new() };
    format!("{} {word} {}{more}", seeds.len(), shown.join(" "))
}

/// Formats a value for the table. Times are shown in seconds with three decimal places, because the
/// protocol has millisecond resolution.
fn format_value(value: Span, unit: Unit) -> String {
    let value = value.as_micros();
    match unit {
        Unit::Time => seconds(Span(value), 3),
        Unit::Number => value.to_string(),
        Unit::Share => format!("{}.{:02}%", value / 10_000, value / 100 % 100),
    }
}
