//! Sweep results as a table, CSV, JSON or an SVG plot. The formats are documented in
//! `docs/tables/json.md`.

#[cfg(feature = "plots")]
mod plot;
mod varied;

use std::io::{self, Write};

use serde::Serialize;
use serde_json::Value as Json;

use crate::sweep::{Distribution, Measure, Results, Run, Seeds, Unit};
use sim_core::{Seed, Span};
use sim_runner::Ending;
use sim_runner::report::json::VERSION;
use sim_runner::report::{Column, csv, table, write_json_line};
use sim_scenario::durations::seconds;
use sim_scenario::escape::Escaped;

pub use crate::report::sweep::varied::{SettingSweep, SweepComparisonReport};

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
            writeln!(out, "{}", Escaped(self.title))?;
        }
        writeln!(out, "{}, {}", describe_runs(self.seeds), units(&self.results.measures))?;
        writeln!(out)?;
        let mut rows = vec![header_row("")];
        for (index, measure) in self.results.measures.iter().enumerate() {
            rows.push(row(&measure.name, self.results, index));
        }
        write_table(&rows, out)?;
        self.failures(out)
    }

    /// Writes an SVG plot of each measure's cumulative distribution.
    #[cfg(feature = "plots")]
    pub fn svg(&self, out: &mut dyn Write) -> io::Result<()> {
        plot::svg(self.title, &[(String::new(), self.results)], out)
    }

    /// Lists the failed seeds, grouped by how their runs ended.
    fn failures(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut endings: Vec<Ending> = Vec::new();
        for run in self.results.failures() {
            if !endings.contains(&run.ending) {
                endings.push(run.ending);
            }
        }
        if endings.is_empty() {
            return Ok(());
        }

        writeln!(out)?;
        for ending in endings {
            let seeds: Vec<Seed> = self
                .results
                .failures()
                .filter(|run| run.ending == ending)
                .map(|run| run.seed)
                .collect();
            writeln!(out, "{}: {}", ending.word(), format_seed_list(&seeds))?;
        }
        Ok(())
    }

    /// Writes CSV, with times in microseconds.
    pub fn csv(&self, out: &mut dyn Write) -> io::Result<()> {
        write_csv_header(self.results, None, out)?;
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
fn header_row(title: &str) -> Vec<String> {
    let names = STATISTICS.map(|(name, _)| name);
    [title].into_iter().chain(names).chain(["n"]).map(str::to_owned).collect()
}

/// Returns the table row for the measure at `index`.
fn row(name: &str, results: &Results, index: usize) -> Vec<String> {
    let values = results.distribution(index);
    let unit = results.measures[index].unit();

    let mut cells = vec![name.to_owned()];
    for (_, percent) in STATISTICS {
        let value = values.percentile(percent);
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
    if are_all_times(measures) { "in seconds" } else { "times in seconds" }
}

fn are_all_times(measures: &[Measure]) -> bool {
    measures.iter().all(|measure| measure.unit() == Unit::Time)
}

/// Writes the CSV header, which starts with the key of the varied setting, if any.
fn write_csv_header(
    results: &Results,
    varied: Option<&str>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let measures = results.measures.iter().map(|measure| measure.name.as_str());
    csv::write_row(out, varied.into_iter().chain(["row", "seed", "ending"]).chain(measures))
}

/// Writes the CSV rows, each of which starts with the value of the varied setting, if any.
fn csv_rows(results: &Results, varied: Option<&str>, out: &mut dyn Write) -> io::Result<()> {
    // The summary rows leave the columns for the seed and the ending empty.
    let samples: Vec<Distribution> =
        (0..results.measures.len()).map(|index| results.distribution(index)).collect();
    let counts = samples.iter().map(|sample| Some(sample.count() as u64));
    csv_row(out, varied, ["n", "", ""], counts)?;
    for (name, percent) in STATISTICS {
        let values = samples.iter().map(|sample| sample.percentile(percent).map(Span::as_micros));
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
    for index in 0..results.measures.len() {
        line(out, SweepLineKind::measure(results, index))?;
    }
    for run in &results.runs {
        line(out, SweepLineKind::run(run, &results.measures))?;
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
        let Seed(first_seed) = seeds.first();
        let Seed(last_seed) = seeds.last();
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

    /// Creates the line with the statistics of the measure at `index`.
    fn measure(results: &'a Results, index: usize) -> SweepLineKind<'a> {
        let measure = &results.measures[index];
        let distribution = results.distribution(index);

        // A time has its unit in the keys, as in `median_us`. Other measures have a `unit` field.
        let is_time = measure.unit() == Unit::Time;
        let mut statistics = serde_json::Map::new();
        for (name, percent) in STATISTICS {
            let key = if is_time { format!("{name}_us") } else { name.to_owned() };
            let value = distribution.percentile(percent).map(Span::as_micros);
            statistics.insert(key, Json::from(value));
        }

        SweepLineKind::Measure {
            name: &measure.name,
            n: distribution.count(),
            of: results.runs.len(),
            unit: if is_time { None } else { Some(measure.unit().name()) },
            statistics,
        }
    }

    /// Creates the line of one run. `us` only holds times, so `values` is added for other measures.
    fn run(run: &'a Run, measures: &[Measure]) -> SweepLineKind<'a> {
        let mut times = Vec::new();
        for (&value, measure) in run.values.iter().zip(measures) {
            times.push(if measure.unit() == Unit::Time { value } else { None });
        }

        SweepLineKind::Run {
            seed: run.seed.0,
            seed_text: run.seed.0.to_string(),
            ending: run.ending.word(),
            failure: run.failure.as_ref().map(|failure| failure.message.as_str()),
            us: times,
            values: if are_all_times(measures) { None } else { Some(&run.values) },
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
fn describe_runs(seeds: Seeds) -> String {
    let Seed(first) = seeds.first();
    let Seed(last) = seeds.last();
    match seeds.count() {
        1 => format!("1 run, seed {first}"),
        count => format!("{count} runs, seeds {first} to {last}"),
    }
}

fn format_seed_list(seeds: &[Seed]) -> String {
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
