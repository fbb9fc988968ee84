//! Writes test results as JUnit XML, which CI systems display.

use std::io::{self, Write};
use std::time::Duration;

use crate::cli::error::ExitStatus;
use crate::cli::output::OutputKind;
use crate::cli::test::case::{CaseOutcome, CaseResult, TestMode};
use crate::cli::test::print::failure;
use sim_runner::report::xml::Escaped;

pub(super) const REPORTS: OutputKind =
    OutputKind { name: "a JUnit report", matches: |text| text.contains("<testsuite") };

pub(super) fn write(
    results: &[CaseResult],
    mode: TestMode<'_>,
    elapsed: Duration,
    out: &mut dyn Write,
) -> io::Result<()> {
    let count =
        |predicate: fn(&CaseResult) -> bool| results.iter().filter(|it| predicate(it)).count();
    let errors = count(|it| it.status() == ExitStatus::Invalid);
    let failures = count(|it| it.status() != ExitStatus::Success) - errors;
    let skipped = count(|it| matches!(it.outcome, CaseOutcome::Ignored(_)));
    let suite = mode.version.map_or("sim".to_owned(), |version| format!("sim@{version}"));
    let totals = format!(
        r#"name="{suite}" tests="{}" failures="{failures}" errors="{errors}" time="{:.3}""#,
        results.len(),
        elapsed.as_secs_f64()
    );
    writeln!(out, r#"<?xml version="1.0" encoding="UTF-8"?>"#)?;
    writeln!(out, "<testsuites {totals}>")?;
    writeln!(out, r#"  <testsuite {totals} skipped="{skipped}">"#)?;
    for result in results {
        let (name, time) = (Escaped(&result.name), result.elapsed.as_secs_f64());
        write!(out, r#"    <testcase name="{name}" classname="{suite}" time="{time:.3}">"#)?;
        if let CaseOutcome::Ignored(reason) = &result.outcome {
            write!(out, r#"<skipped message="{}"/>"#, Escaped(reason))?;
        } else if let Some(failure) = failure(result, mode) {
            let tag = if result.status() == ExitStatus::Invalid { "error" } else { "failure" };
            let details = anstream::adapter::strip_str(&failure.details).to_string();
            let (summary, details) = (Escaped(&failure.summary), Escaped(&details));
            write!(out, r#"<{tag} message="{summary}">{details}</{tag}>"#)?;
        }
        writeln!(out, "</testcase>")?;
    }
    writeln!(out, "  </testsuite>\n</testsuites>")
}
