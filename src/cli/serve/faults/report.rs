//! Prints the verdicts as a table, as JSON Lines or as JUnit XML.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;

use crate::cli::serve::faults::run_file;
use crate::cli::terminal::width;
use crate::cli::test::junit::{self, JunitCase, JunitOutcome};
use sim_analysis::traffic::{FaultGrade, FaultName, FaultVerdict, MeasuredWrites, RecoveryVerdict};
use sim_core::Span;
use sim_runner::report::json::VERSION;
use sim_runner::report::{Column, shell, table, write_json_line};
use sim_scenario::durations::rounded_seconds;
use sim_scenario::escape::Escaped;

/// The number of leading columns that hold words: the fault and its verdict.
const LABEL_COLUMNS: usize = 2;
const HEADINGS: [[&str; 8]; 2] = [
    ["", "", "", "writes", "lost by", "lost by", "applied", "recovered"],
    ["fault", "verdict", "exit", "acked", "any client", "this client", "twice", "after"],
];

#[derive(Debug)]
pub(super) struct FaultReport<'a> {
    pub(super) verdicts: &'a [FaultVerdict<'a>],
    /// The directory with the files of the runs that were kept.
    pub(super) kept_directory: Option<&'a Path>,
    pub(super) elapsed: Duration,
}

#[derive(Serialize)]
struct FaultRecord<'a> {
    v: u32,
    #[serde(rename = "type")]
    kind: &'static str,
    fault: String,
    verdict: &'static str,
    findings: Vec<&'a str>,
    node: Option<&'a str>,
    exit_code: Option<i32>,
    #[serde(flatten)]
    writes: &'a MeasuredWrites,
    cluster_recovery_us: Option<u64>,
    client_recovery_us: Option<u64>,
    not_recovered_after_us: Option<u64>,
    not_modelled: &'a [String],
    output: Option<String>,
    session: Option<String>,
}

fn seconds(span: Span) -> String {
    format!("{} s", rounded_seconds(span, 1))
}

/// Formats a count that may be too low.
fn format_lower_bound(certain: u64, uncertain: u64) -> String {
    match (certain, uncertain) {
        (_, 0) => certain.to_string(),
        (0, _) => "unknown".to_owned(),
        _ => format!("{certain}+"),
    }
}

fn cells(verdict: &FaultVerdict<'_>) -> [String; 8] {
    let run = verdict.run;
    let writes = &run.measured.writes;
    [
        run.fault.name().to_owned(),
        verdict.grade().label().to_owned(),
        run.exit_code.map_or("stopped".to_owned(), |code| code.to_string()),
        writes.acknowledged.to_string(),
        format_lower_bound(writes.lost_by_any_client, writes.lost_unknown),
        format_lower_bound(writes.lost_by_this_client, writes.lost_unknown),
        format_lower_bound(writes.applied_twice, writes.applied_twice_unknown),
        match verdict.recovery {
            _ if run.fault == FaultName::Baseline => "-".to_owned(),
            RecoveryVerdict::After(span) => seconds(span),
            RecoveryVerdict::TimedOut(span) => format!(">{}", seconds(span)),
            RecoveryVerdict::Unknown => "unknown".to_owned(),
        },
    ]
}

fn findings<'v>(verdict: &'v FaultVerdict<'_>) -> Vec<&'v str> {
    verdict.findings.iter().map(|(_, text)| text.as_str()).collect()
}

impl FaultReport<'_> {
    /// Returns the path of a run's file, if it was kept.
    fn file(&self, verdict: &FaultVerdict<'_>, extension: &str) -> Option<PathBuf> {
        Some(run_file(verdict.run.fault, self.kept_directory?, extension))
            .filter(|path| path.exists())
    }

    /// Writes a table of the runs, their findings, and the location of any files that were kept.
    pub(super) fn table(&self, out: &mut dyn Write) -> io::Result<()> {
        let headings = HEADINGS.into_iter().map(|row| row.map(str::to_owned));
        let rows: Vec<[String; 8]> = headings.chain(self.verdicts.iter().map(cells)).collect();
        let mut columns = [Column::right(0); 8];
        columns[..LABEL_COLUMNS].fill(Column::left(0));
        write!(out, "{}", table(&columns, &rows))?;

        let with_findings: Vec<_> =
            self.verdicts.iter().filter(|verdict| !verdict.findings.is_empty()).collect();
        if !with_findings.is_empty() {
            writeln!(out)?;
        }
        for verdict in &with_findings {
            let label = format!("{}: ", verdict.run.fault.name());
            let text = format!("{}.", Escaped(&findings(verdict).join("; ")));
            write!(out, "{}", width().wrap_hanging(&label, &text))?;
        }

        let Some(kept) = self.kept_directory else { return Ok(()) };
        writeln!(out, "\nOutput (FAULT.log) and sessions (FAULT.toml) are in {}", kept.display())?;

        // Suggest a look at the first of the worst runs. `max_by_key` returns the last of a tie.
        let worst = with_findings.iter().rev().max_by_key(|verdict| verdict.grade());
        if let Some(session) = worst.and_then(|verdict| self.file(verdict, "toml")) {
            writeln!(out, "  sim timeline {}", shell::quote(&session.to_string_lossy()))?;
        }
        Ok(())
    }

    pub(super) fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        for verdict in self.verdicts {
            write_json_line(out, &self.json_record(verdict))?;
        }
        Ok(())
    }

    fn json_record<'v>(&self, verdict: &'v FaultVerdict<'_>) -> FaultRecord<'v> {
        let run = verdict.run;
        let measured = &run.measured;
        let mut record = FaultRecord {
            v: VERSION,
            kind: "fault",
            fault: run.fault.name().to_owned(),
            verdict: verdict.grade().label(),
            findings: findings(verdict),
            node: None,
            exit_code: run.exit_code,
            writes: &measured.writes,
            cluster_recovery_us: None,
            client_recovery_us: None,
            not_recovered_after_us: None,
            not_modelled: &measured.unmodelled,
            output: self.file(verdict, "log").map(|path| path.display().to_string()),
            session: self.file(verdict, "toml").map(|path| path.display().to_string()),
        };

        if run.fault != FaultName::Baseline {
            record.node = measured.victim.as_ref().map(|(_, name)| name.as_str());
            record.cluster_recovery_us = measured.fault_us;
        }
        match verdict.recovery {
            RecoveryVerdict::After(span) => record.client_recovery_us = Some(span.as_micros()),
            RecoveryVerdict::TimedOut(span) => {
                record.not_recovered_after_us = Some(span.as_micros())
            }
            RecoveryVerdict::Unknown => {}
        }
        record
    }

    /// Writes a test case for each fault. An unknown verdict is an error, because CI systems show a
    /// skipped test as a success.
    pub(super) fn junit(&self, out: &mut dyn Write) -> io::Result<()> {
        let cases: Vec<_> = self.verdicts.iter().map(|verdict| self.junit_case(verdict)).collect();
        junit::write_suite("sim serve --faults", &cases, self.elapsed, out)
    }

    fn junit_case(&self, verdict: &FaultVerdict<'_>) -> JunitCase {
        let mut details = String::new();
        for (column, cell) in cells(verdict).iter().enumerate().skip(LABEL_COLUMNS) {
            let heading = format!("{} {}", HEADINGS[0][column], HEADINGS[1][column]);
            details += &format!("{}: {cell}\n", heading.trim_start());
        }
        for file in ["log", "toml"].iter().filter_map(|extension| self.file(verdict, extension)) {
            details += &format!("{}\n", file.display());
        }

        let summary = findings(verdict).join("; ");
        let outcome = match verdict.grade() {
            FaultGrade::Pass => JunitOutcome::Passed(Some(details + &summary)),
            FaultGrade::Unknown => JunitOutcome::Error { summary, details },
            FaultGrade::Fail => JunitOutcome::Failure { summary, details },
        };
        JunitCase {
            name: verdict.run.fault.name().to_owned(),
            elapsed: verdict.run.elapsed,
            outcome,
            warnings: Vec::new(),
        }
    }
}
