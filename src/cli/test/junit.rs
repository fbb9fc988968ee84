//! Writes test results as JUnit XML, which CI systems display.

use std::io::{self, Write};
use std::time::Duration;

use crate::cli::error::ExitStatus;
use crate::cli::load;
use crate::cli::output::OutputKind;
use crate::cli::test::case::TestMode;
use crate::cli::test::failure::failure;
use crate::cli::test::outcome::{CaseOutcome, TestCaseResult, are_all_ignored};
use crate::cli::test::print::{EXIT_CODE_ONLY, NOTHING_RAN};
use sim_runner::report::XmlEscaped;
use sim_scenario::spells_out_password;

pub(super) const JUNIT_FILES: OutputKind =
    OutputKind { name: "a JUnit report", matches: |text| text.contains("<testsuite") };

#[derive(Debug)]
pub(in crate::cli) struct JunitCase {
    pub(in crate::cli) name: String,
    pub(in crate::cli) elapsed: Duration,
    pub(in crate::cli) outcome: JunitOutcome,
    /// The rendered warnings, which become the standard error of the case.
    pub(in crate::cli) warnings: Vec<String>,
}

#[derive(Debug)]
pub(in crate::cli) enum JunitOutcome {
    /// The case passed, optionally with output to show.
    Passed(Option<String>),
    Skipped(String),
    Failure {
        summary: String,
        details: String,
    },
    Error {
        summary: String,
        details: String,
    },
}

impl JunitCase {
    /// Removes the texts that can quote the scenario or its transcript.
    fn remove_quotations(&mut self) {
        self.warnings.clear();
        if let JunitOutcome::Failure { summary, details }
        | JunitOutcome::Error { summary, details } = &mut self.outcome
        {
            "the test failed".clone_into(summary);
            "the scenario has a password, so the details are only in the output of `sim test`"
                .clone_into(details);
        }
    }
}

impl JunitOutcome {
    fn of(result: &TestCaseResult, mode: TestMode<'_>) -> JunitOutcome {
        let remark = match &result.outcome {
            CaseOutcome::Ignored(reason) => return JunitOutcome::Skipped(reason.clone()),
            CaseOutcome::ExitCodePassed => Some(EXIT_CODE_ONLY.to_owned()),
            CaseOutcome::Created | CaseOutcome::Updated => {
                Some(format!("stored {}", result.snapshot))
            }
            _ => None,
        };
        let Some(failure) = failure(result, mode) else { return JunitOutcome::Passed(remark) };

        let details = anstream::adapter::strip_str(&failure.details).to_string();
        let summary = failure.summary;
        match result.status() {
            ExitStatus::Invalid => JunitOutcome::Error { summary, details },
            _ => JunitOutcome::Failure { summary, details },
        }
    }

    /// Returns the content of the `testcase` element.
    fn to_xml(&self) -> String {
        match self {
            JunitOutcome::Passed(None) => String::new(),
            JunitOutcome::Passed(Some(text)) => {
                format!("<system-out>{}</system-out>", XmlEscaped(text))
            }
            JunitOutcome::Skipped(reason) => {
                format!(r#"<skipped message="{}"/>"#, XmlEscaped(reason))
            }
            JunitOutcome::Failure { summary, details } => {
                format!(
                    r#"<failure message="{}">{}</failure>"#,
                    XmlEscaped(summary),
                    XmlEscaped(details)
                )
            }
            JunitOutcome::Error { summary, details } => {
                format!(
                    r#"<error message="{}">{}</error>"#,
                    XmlEscaped(summary),
                    XmlEscaped(details)
                )
            }
        }
    }
}

pub(super) fn write(
    results: &[TestCaseResult],
    mode: TestMode<'_>,
    elapsed: Duration,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut cases = Vec::new();
    for result in results {
        let mut case = JunitCase {
            name: result.name.clone(),
            elapsed: result.elapsed,
            outcome: JunitOutcome::of(result, mode),
            warnings: result.warnings.clone(),
        };
        if load::text(&result.path).is_ok_and(|text| spells_out_password(&text)) {
            case.remove_quotations();
        }
        cases.push(case);
    }
    // CI systems show a report that only has skipped cases as green.
    if are_all_ignored(results) {
        let summary = NOTHING_RAN.to_owned();
        cases.push(JunitCase {
            name: "sim test".to_owned(),
            elapsed: Duration::ZERO,
            outcome: JunitOutcome::Error { summary, details: String::new() },
            warnings: Vec::new(),
        });
    }

    let suite = mode.version.map_or("sim".to_owned(), |version| format!("sim@{version}"));
    write_suite(&suite, &cases, elapsed, out)
}

pub(in crate::cli) fn write_suite(
    suite: &str,
    cases: &[JunitCase],
    elapsed: Duration,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut errors = 0;
    let mut failures = 0;
    let mut skipped = 0;
    for case in cases {
        match case.outcome {
            JunitOutcome::Error { .. } => errors += 1,
            JunitOutcome::Failure { .. } => failures += 1,
            JunitOutcome::Skipped(_) => skipped += 1,
            JunitOutcome::Passed(_) => {}
        }
    }
    let totals = format!(
        r#"name="{suite}" tests="{}" failures="{failures}" errors="{errors}" time="{:.3}""#,
        cases.len(),
        elapsed.as_secs_f64()
    );

    writeln!(out, r#"<?xml version="1.0" encoding="UTF-8"?>"#)?;
    writeln!(out, "<testsuites {totals}>")?;
    writeln!(out, r#"  <testsuite {totals} skipped="{skipped}">"#)?;
    let warnings: usize = cases.iter().map(|case| case.warnings.len()).sum();
    if warnings > 0 {
        let property = format!(r#"<property name="warnings" value="{warnings}"/>"#);
        writeln!(out, "    <properties>{property}</properties>")?;
    }
    for case in cases {
        let name = XmlEscaped(&case.name);
        let time = case.elapsed.as_secs_f64();
        write!(out, r#"    <testcase name="{name}" classname="{suite}" time="{time:.3}">"#)?;
        write!(out, "{}", case.outcome.to_xml())?;
        if !case.warnings.is_empty() {
            let text = anstream::adapter::strip_str(&case.warnings.join("\n")).to_string();
            write!(out, "<system-err>{}</system-err>", XmlEscaped(&text))?;
        }
        writeln!(out, "</testcase>")?;
    }
    writeln!(out, "  </testsuite>\n</testsuites>")
}
