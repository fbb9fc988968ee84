//! Writes the results of a comparison to standard output, `--out` and `--junit`.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::cli::args::{FuzzFormat, SearchArgs};
use crate::cli::error::{CliError, CliResult, write_error};
use crate::cli::fuzz::show;
use crate::cli::output::{self, OutputFile};
use crate::cli::progress::Progress;
use crate::cli::test::junit::{self, JunitCase, JunitOutcome};
use crate::cli::test::junit_file;
use sim_fuzz::driver::directory::TEXT_REPORT;
use sim_fuzz::report::comparison::{ComparisonReport, describe_case, describe_verdict};
use sim_fuzz::report::{ReplayCommand, replay};
use sim_fuzz::{
    BuildPair, Campaign, CaseClass, CaseId, CaseRecord, CaseStatus, ComparisonObserver,
    ComparisonResults, ComparisonVerdict,
};

/// The search ends at its first regression, so one file suffices.
const SCENARIO: &str = "regression.toml";

/// Prints the progress and the regressions of the suite or the search.
pub(super) struct StagePrinter<'a, 'o> {
    pub(super) output: &'a mut ComparisonOutput<'o>,
    pub(super) progress: Progress,
}

impl ComparisonObserver for StagePrinter<'_, '_> {
    type Error = CliError;

    fn finished_cases(&self) -> &AtomicU64 {
        self.progress.position()
    }

    fn on_shrink_start(&mut self, id: &CaseId) {
        // The message is only informational, so ignore write errors.
        let _ = writeln!(
            self.progress.writer(&mut io::stderr()),
            "confirmed a difference in {id}; shrinking it"
        );
    }

    fn on_regression(&mut self, record: &CaseRecord) -> CliResult<()> {
        self.output.regression(record, &self.progress)
    }
}

pub(super) struct ComparisonOutput<'a> {
    report: ComparisonReport<'a>,
    out: &'a mut dyn io::Write,
    format: FuzzFormat,
    dir: Option<&'a Path>,
    junit: Option<OutputFile>,
    /// The text of the report so far.
    text: String,
}

impl<'a> ComparisonOutput<'a> {
    /// Checks the output paths, and prints the heading.
    pub(super) fn open(
        args: &'a SearchArgs,
        campaign: &Campaign,
        builds: &'a BuildPair,
        programs: [&Path; 2],
        out: &'a mut dyn io::Write,
    ) -> CliResult<ComparisonOutput<'a>> {
        let dir = args.out.as_deref();
        if let Some(dir) = dir {
            output::check_unused(dir)?;
            fs::create_dir_all(dir).map_err(write_error(dir))?;
        }
        let junit = args.junit.as_deref().map(junit_file).transpose()?;

        let [new_path, baseline_path] = programs.map(|path| path.display().to_string());
        let run_args = vec!["--server".to_owned(), new_path.clone()];
        let report = ComparisonReport {
            builds,
            new_path,
            baseline_path,
            replay: ReplayCommand {
                fuzz_args: show::campaign_args(args, show::overrides(campaign)),
                run_args,
            },
            scenario_path: dir.map(|dir| dir.join(SCENARIO)),
            is_full: args.full,
        };

        let text = report.heading();
        if args.format == FuzzFormat::Text {
            write!(out, "{text}")?;
            out.flush()?;
        }
        Ok(ComparisonOutput { report, out, format: args.format, dir, junit, text })
    }

    fn regression(&mut self, record: &CaseRecord, progress: &Progress) -> CliResult<()> {
        let CaseStatus::Regressed(regression) = &record.status else { return Ok(()) };
        if let Some(file) = &regression.file
            && let Some(path) = &self.report.scenario_path
        {
            output::create(path, &replay::text(file))?;
        }

        let text = self.report.regression(&record.id, regression);
        self.text += &text;
        let mut out = progress.writer(self.out);
        match self.format {
            FuzzFormat::Text => write!(out, "{text}")?,
            FuzzFormat::Json => writeln!(out, "{}", self.report.case_json(record))?,
        }
        Ok(out.flush()?)
    }

    pub(super) fn finish(
        mut self,
        results: &ComparisonResults,
        elapsed: Duration,
    ) -> CliResult<()> {
        match self.format {
            FuzzFormat::Text => write!(self.out, "{}", self.report.summary(results))?,
            FuzzFormat::Json => {
                for record in
                    results.records.iter().filter(|record| record.class() != CaseClass::Regression)
                {
                    writeln!(self.out, "{}", self.report.case_json(record))?;
                }
                writeln!(self.out, "{}", self.report.verdict_json(results))?;
            }
        }

        self.report.is_full = true;
        let summary = self.report.summary(results);
        if let Some(dir) = self.dir {
            output::create(&dir.join(TEXT_REPORT), &format!("{}{summary}", self.text))?;
        }
        if let Some(file) = self.junit.take() {
            let mut cases: Vec<_> =
                results.records.iter().map(|record| self.junit_case(record)).collect();
            cases.push(verdict_case(results, self.report.heading() + &summary));
            file.write(|file| junit::write_suite("sim fuzz", &cases, elapsed, file))?;
        }
        Ok(())
    }

    fn junit_case(&self, record: &CaseRecord) -> JunitCase {
        let summary = describe_case(record);
        let outcome = match (&record.status, record.class()) {
            (CaseStatus::Regressed(regression), _) => JunitOutcome::Failure {
                summary,
                details: self.report.regression(&record.id, regression),
            },
            (_, CaseClass::Passed) => JunitOutcome::Passed(None),
            (_, CaseClass::Unconfirmed) => JunitOutcome::Skipped(format!("unconfirmed: {summary}")),
            _ => JunitOutcome::Skipped(summary),
        };
        JunitCase {
            name: record.id.to_string(),
            elapsed: record.elapsed,
            outcome,
            warnings: Vec::new(),
        }
    }
}

/// Returns a case for the whole comparison, so that an inconclusive one does not look like a pass.
fn verdict_case(results: &ComparisonResults, details: String) -> JunitCase {
    let summary = describe_verdict(results);
    let outcome = match results.verdict() {
        ComparisonVerdict::Regression => JunitOutcome::Failure { summary, details },
        ComparisonVerdict::Inconclusive(_) => JunitOutcome::Error { summary, details },
        ComparisonVerdict::Unconfirmed | ComparisonVerdict::NoneFound => {
            JunitOutcome::Passed(Some(details))
        }
    };
    JunitCase { name: "verdict".to_owned(), elapsed: Duration::ZERO, outcome, warnings: Vec::new() }
}
