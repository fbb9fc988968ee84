//! Formats the results of `sim verify --random`.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::model_check::{CaseResult, Difference, Reproducer, ValueCounts, Verdict};
use sim_scenario::units::plural;

/// The results of a campaign.
#[derive(Debug, Clone, Copy)]
pub struct DifferentialReport<'a> {
    /// The server's product and version.
    pub server: &'a str,
    /// The simulated version.
    pub model: &'a str,
    pub results: &'a [CaseResult],
    /// The directory to which the scenario files were written.
    pub directory: Option<&'a Path>,
}

/// Returns the path of the scenario file for a result.
#[must_use]
pub fn file_path(directory: &Path, result: &CaseResult) -> PathBuf {
    directory.join(format!("{}-{}.toml", result.verdict.name(), result.seed.0))
}

impl DifferentialReport<'_> {
    fn findings(&self) -> impl Iterator<Item = (&CaseResult, &Reproducer)> {
        self.results.iter().filter_map(|result| Some((result, result.reproducer.as_ref()?)))
    }

    fn count(&self, word: &str) -> usize {
        self.results.iter().filter(|result| result.verdict.name() == word).count()
    }

    /// Returns the number of runs on the server and on the model.
    fn runs(&self) -> (usize, usize) {
        let server_runs = self.results.iter().map(|result| result.runs.reference).sum();
        let model_runs = self.results.iter().map(|result| result.runs.model).sum();
        (server_runs, model_runs)
    }

    /// Writes the report as one JSON object.
    ///
    /// # Errors
    /// Fails if `out` cannot be written.
    pub fn json(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let (server_runs, model_runs) = self.runs();
        let findings = self.findings().map(|(result, file)| self.finding_json(result, file));
        let report = json!({
            "server": self.server,
            "model": self.model,
            "first_seed": self.results.first().map(|result| result.seed.0),
            "scenarios": self.results.len(),
            "agree": self.count("agrees"),
            "disagree": self.count("disagrees"),
            "undecided": self.count("undecided"),
            "crashes": self.count("crash"),
            "errors": self.count("error"),
            "server_runs": server_runs,
            "model_runs": model_runs,
            "findings": findings.collect::<Vec<_>>(),
        });
        writeln!(out, "{report}")
    }

    fn finding_json(&self, result: &CaseResult, reproducer: &Reproducer) -> Value {
        let differences: Vec<Value> = reproducer
            .verdict
            .differences()
            .iter()
            .map(|difference| difference_json(difference, reproducer))
            .collect();
        let path = self.directory.map(|directory| file_path(directory, result));
        json!({
            "seed": result.seed.0,
            "verdict": result.verdict.name(),
            "message": problem(&reproducer.verdict),
            "differences": differences,
            "file": path.map(|path| path.display().to_string()),
            "has_expectation": reproducer.has_expectation,
            "scenario": reproducer.text,
        })
    }

    fn write_finding(
        &self,
        f: &mut fmt::Formatter<'_>,
        result: &CaseResult,
        reproducer: &Reproducer,
    ) -> fmt::Result {
        write!(f, "scenario {}: {}", result.seed.0, result.verdict.name())?;
        if let Some(directory) = self.directory {
            write!(f, " ({})", file_path(directory, result).display())?;
        }
        writeln!(f)?;

        if let Some(message) = problem(&reproducer.verdict) {
            for line in message.lines() {
                writeln!(f, "  {line}")?;
            }
        }

        if let [first, others @ ..] = reproducer.verdict.differences() {
            write!(f, "  {}", reproducer.subject(first))?;
            if !others.is_empty() {
                write!(f, ", and {}", plural(others.len(), "other difference"))?;
            }
            writeln!(f, "\n    server: {}\n    model:  {}", first.reference, first.model)?;
        }
        writeln!(f)
    }

    fn write_totals(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = self.results.len();
        let scenarios = plural(total, "scenario");
        let agree = self.count("agrees");
        let disagree = self.count("disagrees");
        let percent = 100.0 * disagree as f64 / total.max(1) as f64;
        write!(f, "{scenarios}: {agree} agree, {disagree} disagree ({percent:.1}%)")?;

        let others = [("undecided", "undecided"), ("crash", "crashed"), ("error", "failed to run")];
        for (verdict, label) in others {
            let count = self.count(verdict);
            if count > 0 {
                write!(f, ", {count} {label}")?;
            }
        }

        let (server_runs, model_runs) = self.runs();
        writeln!(f, "\n{} on the server, {model_runs} on the model", plural(server_runs, "run"))
    }
}

fn difference_json(difference: &Difference, reproducer: &Reproducer) -> Value {
    json!({
        "kind": difference.aspect.fact.kind(),
        "subject": reproducer.subject(difference),
        "server": value_counts_json(&difference.reference),
        "model": value_counts_json(&difference.model),
        "p_value": difference.p_value,
    })
}

fn value_counts_json(counts: &ValueCounts) -> Vec<Value> {
    counts.0.iter().map(|(value, runs)| json!({ "value": value, "runs": runs })).collect()
}

fn problem(verdict: &Verdict) -> Option<&str> {
    match verdict {
        Verdict::Crash(_, problem) | Verdict::Error(_, problem) => Some(problem),
        _ => None,
    }
}

impl fmt::Display for DifferentialReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} against the model of {}\n", self.server, self.model)?;
        for (result, reproducer) in self.findings() {
            self.write_finding(f, result, reproducer)?;
        }
        self.write_totals(f)
    }
}
