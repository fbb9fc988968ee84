//! The output of `sim verify`, as a table or as JSON.

use std::fmt::{self, Display, Formatter};
use std::io;

use serde_json::{Value, json};

use crate::comparison::observations::ComparedOutput;
use crate::comparison::significance::Significance;
use crate::comparison::{BackendKind, LineDifference, RunComparison, TextRow, TimeRow};
use sim_analysis::sweep::Distribution;
use sim_core::Span;
use sim_runner::report::{Column, padded_row, table};
use sim_scenario::durations::{rounded_seconds, seconds};
use sim_scenario::escape::Escaped;

/// The maximum number of differing lines to show per topic.
const LINES_MAX: usize = 12;
/// The width of a column of times.
const TIMES_WIDTH: usize = 22;
const COLUMN_GAP: usize = 2;

/// Formats a comparison between real and simulated runs.
#[derive(Debug, Clone, Copy)]
pub struct VerifyReport<'a> {
    /// The scenario's title, which may be empty.
    pub title: &'a str,
    /// The real server's product and version, such as `Valkey 9.1.2`.
    pub server: &'a str,
    /// The simulated product and version, such as `Redis 6.2.3`.
    pub rules: &'a str,
    pub comparison: &'a RunComparison,
}

impl Display for VerifyReport<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.write_heading(f)?;

        let rows = self.table_rows();
        f.write_str(&table(&[0, TIMES_WIDTH, TIMES_WIDTH, 0].map(Column::left), &rows))?;
        let name_width = rows.iter().map(|[name, ..]| name.len()).max().unwrap_or(0);
        self.write_text_verdicts(f, name_width)?;

        self.write_failures(f)?;
        for row in &self.comparison.text_rows {
            if !row.differences.is_empty() {
                self.write_differences(f, row)?;
            }
        }
        Ok(())
    }
}

/// A predicate that selects the topics of one kind.
type SourceFilter = fn(&ComparedOutput) -> bool;

/// The categories of output to compare, with their row labels.
const OUTPUT_CATEGORIES: [(&str, SourceFilter); 3] = [
    ("command output", |topic| matches!(topic, ComparedOutput::Command(..))),
    ("final cluster state", |topic| matches!(topic, ComparedOutput::NodeTable(_))),
    ("node logs", ComparedOutput::is_log),
];

impl VerifyReport<'_> {
    /// Returns the labels of the two samples.
    fn sample_labels(&self) -> [&'static str; 2] {
        match self.comparison.reference {
            BackendKind::Model => ["real", "simulated"],
            BackendKind::VirtualTime | BackendKind::WallClock => ["wall-clock", "virtual"],
        }
    }

    fn verdict(&self, row: &TimeRow) -> String {
        match (row.significance, row.real.median(), row.simulated.median()) {
            (Significance::Differs, Some(real), Some(simulated)) => {
                let time_difference = seconds(Span(real.0.abs_diff(simulated.0)), 1);
                let word = if real < simulated { "earlier" } else { "later" };
                let [side, _] = self.sample_labels();
                format!("DIFFERS: {side} servers are {time_difference} s {word}")
            }
            (significance, ..) => significance_label(significance).to_owned(),
        }
    }

    fn write_heading(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let RunComparison { backend, reference, runs, longest_run, seeds, .. } = self.comparison;
        if !self.title.is_empty() {
            writeln!(f, "{}", Escaped(self.title))?;
        }

        let run_count = if *runs == 1 { "1 run".to_owned() } else { format!("{runs} runs") };
        let reference_label = match reference {
            BackendKind::Model => format!("simulated runs of {}", self.rules),
            other => format!("runs on {}", backend_name(*other)),
        };
        writeln!(
            f,
            "{} on {}: {run_count} of up to {} s, against {seeds} {reference_label}\n",
            self.server,
            backend_name(*backend),
            longest_run.as_secs().max(1)
        )
    }

    /// Returns a header, a row for each timing, and a row for the number of completed runs.
    fn table_rows(&self) -> Vec<[String; 4]> {
        let RunComparison { runs, seeds, completion, time_rows, .. } = self.comparison;
        let [real_side, simulated_side] = self.sample_labels();

        let mut rows = vec![["", real_side, simulated_side, ""].map(str::to_owned)];
        for row in time_rows {
            rows.push([
                row.name.clone(),
                format_times(&row.real),
                format_times(&row.simulated),
                self.verdict(row),
            ]);
        }
        rows.push([
            "completed".to_owned(),
            format!("{} of {runs}", completion.real),
            format!("{} of {seeds}", completion.simulated),
            significance_label(completion.significance).to_owned(),
        ]);
        rows
    }

    /// Continues the table with a verdict for each kind of output.
    fn write_text_verdicts(&self, f: &mut Formatter<'_>, name_width: usize) -> fmt::Result {
        // These labels extend over the two columns of times.
        let label_width = name_width + 2 * (TIMES_WIDTH + COLUMN_GAP);
        let columns = [Column::left(label_width), Column::left(0)];

        for (label, is_kind) in OUTPUT_CATEGORIES {
            let rows: Vec<&TextRow> =
                self.comparison.text_rows.iter().filter(|row| is_kind(&row.source)).collect();
            if rows.is_empty() {
                continue;
            }

            let verdict = match rows.iter().filter(|row| !row.differences.is_empty()).count() {
                0 => "same".to_owned(),
                differing if !self.comparison.counts(rows[0]) => {
                    format!("other lines in {differing} of {} (not counted)", rows.len())
                }
                differing => format!("DIFFERS in {differing} of {}", rows.len()),
            };
            writeln!(f, "{}", padded_row(&columns, &[label, &verdict]))?;
        }
        Ok(())
    }

    /// Writes the first failure of each sample.
    fn write_failures(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let completion = &self.comparison.completion;
        if let Some(failure) = &completion.real_failure {
            match completion.real_failure_seed {
                Some(seed) => writeln!(f, "\nreal servers, seed {}: {}", seed.0, Escaped(failure))?,
                None => writeln!(f, "\nreal servers: {}", Escaped(failure))?,
            }
        }
        if let Some(failure) = &completion.simulated_failure {
            let [_, simulated_side] = self.sample_labels();
            writeln!(f, "\n{simulated_side}: {}", Escaped(failure))?;
        }
        Ok(())
    }

    fn write_differences(&self, f: &mut Formatter<'_>, row: &TextRow) -> fmt::Result {
        let source = match &row.source {
            ComparedOutput::Command(_, command) | ComparedOutput::PrintedLog(_, command) => {
                format!("$ {command}")
            }
            ComparedOutput::NodeTable(node) => format!("final state of {node}"),
            ComparedOutput::Log(node) => format!("log of {node}"),
        };
        writeln!(f, "\n{}", Escaped(&source))?;

        for difference in row.differences.iter().take(LINES_MAX) {
            self.write_line(f, difference)?;
        }
        if row.differences.len() > LINES_MAX {
            writeln!(f, "  and {} more lines", row.differences.len() - LINES_MAX)?;
        }
        Ok(())
    }

    /// Writes a differing line, labelled with the sample in which it is more frequent.
    fn write_line(&self, f: &mut Formatter<'_>, difference: &LineDifference) -> fmt::Result {
        let LineDifference { real, simulated, .. } = *difference;
        let RunComparison { runs, seeds, .. } = *self.comparison;
        let [left, right] = self.sample_labels();

        // This compares `real / runs` with `simulated / seeds`.
        let side = if real * seeds > simulated * runs { left } else { right };
        let width = left.len().max(right.len());
        write!(f, "  {side:<width$} | {}", Escaped(&difference.line))?;

        let are_unanimous = (real == 0 || real == runs) && (simulated == 0 || simulated == seeds);
        if !are_unanimous {
            write!(f, "  ({real} of {runs} {left} runs, {simulated} of {seeds} {right})")?;
        }
        writeln!(f)
    }

    /// Writes the report as one line of JSON.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write_json(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let RunComparison {
            backend, reference, runs, seeds, completion, time_rows, text_rows, ..
        } = self.comparison;
        let report = json!({
            "v": 1,
            "server": self.server,
            "rules": self.rules,
            "backend": backend_json_name(*backend),
            "against": backend_json_name(*reference),
            "same": self.comparison.is_same(),
            "runs": runs,
            "seeds": seeds,
            "done": {
                "real": completion.real,
                "simulated": completion.simulated,
                "verdict": significance_json_name(completion.significance),
                "real_failure": completion.real_failure,
                "simulated_failure": completion.simulated_failure,
                "real_failure_seed": completion.real_failure_seed.map(|seed| seed.0.to_string()),
            },
            "times": time_rows.iter().map(time_row_json).collect::<Vec<Value>>(),
            "texts": text_rows.iter().map(text_row_json).collect::<Vec<Value>>(),
        });
        writeln!(out, "{report}")
    }
}

fn time_row_json(row: &TimeRow) -> Value {
    json!({
        "measure": row.name,
        "verdict": significance_json_name(row.significance),
        "real_us": micros(&row.real),
        "simulated_us": micros(&row.simulated),
    })
}

fn micros(times: &Distribution) -> Vec<u64> {
    times.values().iter().map(|span| span.0).collect()
}

fn text_row_json(row: &TextRow) -> Value {
    let (kind, name) = match &row.source {
        ComparedOutput::Command(_, command) => ("output", command),
        ComparedOutput::NodeTable(node) => ("nodes", node),
        ComparedOutput::Log(name) | ComparedOutput::PrintedLog(_, name) => ("log", name),
    };

    let mut differences = Vec::new();
    for LineDifference { line, real, simulated } in &row.differences {
        differences.push(json!({ "line": line, "real": real, "simulated": simulated }));
    }
    json!({ "kind": kind, "of": name, "differences": differences })
}

/// Formats the minimum, median and maximum in seconds.
fn format_times(times: &Distribution) -> String {
    let seconds = |span: Option<Span>| span.map_or("-".to_owned(), |span| rounded_seconds(span, 2));
    match times.count() {
        0 => "never".to_owned(),
        1 => format!("{} s", seconds(times.min())),
        _ => {
            let all = [times.min(), times.median(), times.max()].map(seconds);
            padded_row(&[6, 6, 0].map(|width| Column::left(width).gap(1)), &all) + " s"
        }
    }
}

fn backend_name(backend: BackendKind) -> &'static str {
    match backend {
        BackendKind::Model => "the model",
        BackendKind::VirtualTime => "virtual time",
        BackendKind::WallClock => "the wall clock",
    }
}

/// Returns the backend's name in JSON and on the command line.
fn backend_json_name(backend: BackendKind) -> &'static str {
    match backend {
        BackendKind::Model => "model",
        BackendKind::VirtualTime => "virtual",
        BackendKind::WallClock => "wall-clock",
    }
}

fn significance_label(significance: Significance) -> &'static str {
    match significance {
        Significance::Same => "same",
        Significance::Differs => "DIFFERS",
        Significance::TooFewRuns => "too few runs",
    }
}

fn significance_json_name(significance: Significance) -> &'static str {
    match significance {
        Significance::Same => "same",
        Significance::Differs => "differs",
        Significance::TooFewRuns => "too-few-runs",
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::comparison::rows::CompletionRow;

    #[test]
    fn table_has_a_verdict_in_each_row() {
        let times = |times: [u64; 3]| times.into_iter().map(Span::millis).collect();
        let comparison = RunComparison {
            backend: BackendKind::VirtualTime,
            reference: BackendKind::Model,
            runs: 3,
            longest_run: Duration::from_secs(5),
            seeds: 200,
            completion: CompletionRow {
                real: 3,
                simulated: 200,
                real_failure: None,
                real_failure_seed: None,
                simulated_failure: None,
                significance: Significance::Same,
            },
            time_rows: vec![TimeRow {
                name: "promotion".to_owned(),
                real: times([3_000, 3_100, 3_400]),
                simulated: times([2_800, 3_800, 4_800]),
                significance: Significance::Differs,
            }],
            text_rows: vec![TextRow {
                source: ComparedOutput::NodeTable("7000".to_owned()),
                differences: vec![LineDifference {
                    line: "7001 master".to_owned(),
                    real: 3,
                    simulated: 0,
                }],
            }],
        };
        let (server, rules) = ("Valkey 9.1.2", "Redis 6.2.3");
        let report = VerifyReport { title: "", server, rules, comparison: &comparison };
        let expected = "\
Valkey 9.1.2 on virtual time: 3 runs of up to 5 s, against 200 simulated runs of Redis 6.2.3

           real                    simulated
promotion  3.00   3.10   3.40 s    2.80   3.80   4.80 s    DIFFERS: real servers are 0.7 s earlier
completed  3 of 3                  200 of 200              same
final cluster state                                        DIFFERS in 1 of 1

final state of 7000
  real      | 7001 master
";
        assert_eq!(report.to_string(), expected);
    }
}
