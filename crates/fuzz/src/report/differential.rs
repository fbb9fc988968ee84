//! Formats the results of `sim verify --random`.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::differential::{CaseResult, Difference, Reproducer, Tally, Verdict};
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
    directory.join(format!("{}-{}.toml", result.verdict.word(), result.seed.0))
}

impl DifferentialReport<'_> {
    fn findings(&self) -> impl Iterator<Item = (&CaseResult, &Reproducer)> {
        self.results.iter().filter_map(|result| Some((result, result.reproducer.as_ref()?)))
    }

    fn count(&self, word: &str) -> usize {
        self.results.iter().filter(|result| result.verdict.word() == word).count()
    }

    /// Returns the number of runs on the server and on the model.
    fn runs(&self) -> (usize, usize) {
        let runs = || self.results.iter().map(|result| result.runs);
        (runs().map(|runs| runs.reference).sum(), runs().map(|runs| runs.model).sum())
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
        let tally = |tally: &Tally| -> Vec<Value> {
            tally.0.iter().map(|(value, runs)| json!({ "value": value, "runs": runs })).collect()
        };
        let difference = |difference: &Difference| {
            json!({
                "kind": difference.aspect.fact.kind(),
                "subject": reproducer.subject(difference),
                "server": tally(&difference.reference),
                "model": tally(&difference.model),
                "p_value": difference.p_value,
            })
        };
        let differences = reproducer.verdict.differences().iter().map(difference);
        json!({
            "seed": result.seed.0,
            "verdict": result.verdict.word(),
            "message": problem(&reproducer.verdict),
            "differences": differences.collect::<Vec<_>>(),
            "file": self.directory.map(|it| file_path(it, result).display().to_string()),
            "has_expectation": reproducer.has_expectation,
            "scenario": reproducer.text,
        })
    }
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
            write!(f, "scenario {}: {}", result.seed.0, result.verdict.word())?;
            match self.directory {
                Some(directory) => writeln!(f, " ({})", file_path(directory, result).display())?,
                None => writeln!(f)?,
            }
            for line in problem(&reproducer.verdict).into_iter().flat_map(str::lines) {
                writeln!(f, "  {line}")?;
            }
            if let [first, others @ ..] = reproducer.verdict.differences() {
                write!(f, "  {}", reproducer.subject(first))?;
                if !others.is_empty() {
                    write!(f, ", and {}", plural(others.len(), "other difference"))?;
                }
                writeln!(f, "\n    server: {}\n    model:  {}", first.reference, first.model)?;
            }
            writeln!(f)?;
        }
        let (total, disagree) = (self.results.len(), self.count("disagrees"));
        let percent = 100.0 * disagree as f64 / total.max(1) as f64;
        let (scenarios, agree) = (plural(total, "scenario"), self.count("agrees"));
        write!(f, "{scenarios}: {agree} agree, {disagree} disagree ({percent:.1}%)")?;
        let others = [("undecided", "undecided"), ("crash", "crashed"), ("error", "failed to run")];
        for (word, label) in others.into_iter().filter(|(word, _)| self.count(word) > 0) {
            write!(f, ", {} {label}", self.count(word))?;
        }
        let (server_runs, model_runs) = self.runs();
        writeln!(f, "\n{} on the server, {model_runs} on the model", plural(server_runs, "run"))
    }
}
