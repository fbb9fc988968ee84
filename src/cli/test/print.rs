//! Prints test results in the style of `cargo test`.

use std::fmt::Arguments;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use anstyle::{AnsiColor, Style};

use crate::cli::error::ExitStatus;
use crate::cli::test::case::TestMode;
use crate::cli::test::discover::display_name;
use crate::cli::test::failure::{TestFailure, failure};
use crate::cli::test::outcome::{CaseOutcome, TestCaseResult};
use sim_scenario::escape::Escaped;
use sim_scenario::units::plural;

const PASS_STYLE: Style = AnsiColor::Green.on_default();
const FAIL_STYLE: Style = AnsiColor::Red.on_default();
const NOTICE_STYLE: Style = AnsiColor::Yellow.on_default();

pub(super) const EXIT_CODE_ONLY: &str = "exit code only (`test.stable` is not set)";
pub(super) const NOTHING_RAN: &str = "no scenario ran";

/// Prints test results. It stores the first write error instead of returning it, so that the
/// remaining tests still run.
pub(super) struct TestPrinter<'o> {
    out: &'o mut dyn Write,
    mode: TestMode<'o>,
    write_result: io::Result<()>,
}

impl<'o> TestPrinter<'o> {
    pub(super) fn new(out: &'o mut dyn Write, mode: TestMode<'o>) -> TestPrinter<'o> {
        TestPrinter { out, mode, write_result: Ok(()) }
    }

    fn print(&mut self, text: Arguments<'_>) {
        if self.write_result.is_ok() {
            self.write_result = self.out.write_fmt(text).and_then(|()| self.out.flush());
        }
    }

    pub(super) fn start(&mut self, count: usize) {
        let mut line = format!("running {}", plural(count, "scenario"));
        if let Some(version) = self.mode.version {
            line += &format!(" as {version}");
        }
        if let Some(real) = self.mode.real_servers {
            line += &format!(" on {}", real.servers().default_title());
        }
        if let Some(seeds) = self.mode.seeds {
            line += &format!(" with {}", plural(seeds.count(), "seed"));
        }
        self.print(format_args!("{line}\n"));
    }

    pub(super) fn line(&mut self, result: &TestCaseResult) {
        let (style, word, detail) = match &result.outcome {
            CaseOutcome::Passed => (PASS_STYLE, "ok", String::new()),
            CaseOutcome::ExitCodePassed => (PASS_STYLE, "ok", format!(", {EXIT_CODE_ONLY}")),
            CaseOutcome::Created => (NOTICE_STYLE, "created", format!(" {}", result.snapshot)),
            CaseOutcome::Updated => (NOTICE_STYLE, "updated", format!(" {}", result.snapshot)),
            CaseOutcome::Ignored(reason) => (NOTICE_STYLE, "ignored", format!(", {reason}")),
            _ => (FAIL_STYLE, "FAILED", String::new()),
        };
        let name = Escaped(&result.name);
        let detail = Escaped(&detail);
        self.print(format_args!("test {name} ... {style}{word}{style:#}{detail}\n"));
    }

    pub(super) fn print_failures(&mut self, results: &[TestCaseResult]) {
        let mode = self.mode;
        let failures = results.iter().filter_map(|result| Some((result, failure(result, mode)?)));
        for (index, (result, TestFailure { details, .. })) in failures.enumerate() {
            if index == 0 {
                self.print(format_args!("\nfailures:\n"));
            }
            self.print(format_args!("\n---- {} ----\n{details}", Escaped(&result.name)));
        }
    }

    pub(super) fn print_stale(&mut self, snapshots: &[PathBuf]) {
        if !snapshots.is_empty() {
            self.print(format_args!("\n{NOTICE_STYLE}stale snapshots{NOTICE_STYLE:#}, whose scenario no longer exists (delete them):\n"));
        }
        for snapshot in snapshots {
            self.print(format_args!("    {}\n", Escaped(&display_name(snapshot))));
        }
    }

    pub(super) fn print_summary(
        &mut self,
        results: &[TestCaseResult],
        filtered_out: usize,
        elapsed: Duration,
    ) {
        let failed = results.iter().filter(|result| result.status() != ExitStatus::Success).count();
        let mut ignored = 0;
        let mut updated = 0;
        let mut not_compared = 0;
        for result in results {
            match result.outcome {
                CaseOutcome::Ignored(_) => ignored += 1,
                CaseOutcome::Created | CaseOutcome::Updated => updated += 1,
                CaseOutcome::ExitCodePassed => not_compared += 1,
                _ => {}
            }
        }
        let passed = results.len() - failed - ignored;

        let mut counts = format!("{passed} passed; {failed} failed");
        let optional = [
            (ignored, "ignored"),
            (updated, "updated"),
            (not_compared, "not compared with a snapshot"),
            (filtered_out, "filtered out"),
        ];
        for (count, label) in optional {
            if count > 0 {
                counts += &format!("; {count} {label}");
            }
        }
        let warnings: usize = results.iter().map(|result| result.warnings.len()).sum();
        if warnings > 0 {
            counts += &format!("; {}", plural(warnings, "warning"));
        }

        let (style, word) = if failed > 0 {
            (FAIL_STYLE, "FAILED")
        } else if passed == 0 {
            (FAIL_STYLE, NOTHING_RAN)
        } else {
            (PASS_STYLE, "ok")
        };
        self.print(format_args!(
            "\ntest result: {style}{word}{style:#}. {counts}; finished in {:.2}s\n",
            elapsed.as_secs_f64()
        ));
    }

    pub(super) fn finish(self) -> io::Result<()> {
        self.write_result
    }
}
