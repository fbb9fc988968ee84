//! Formats the results of a comparison of two builds, as text and as JSON.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::baseline::{
    Build, BuildPair, CaseClass, CaseId, CaseRecord, CaseStatus, ComparisonResults,
    ComparisonVerdict, FailedCase, Regression, SeedCounts,
};
use crate::faults::kind::FaultKind;
use crate::real_server::FuzzedServer;
use crate::report::json::VERSION;
use crate::report::layout::{escape_control_chars, wrap};
use crate::report::{ReplayCommand, comma_separated, replay};
use sim_core::Seed;
use sim_engine::Invariant;
use sim_runner::report::shell;
use sim_scenario::units::plural;

/// The number of cases that a list names, unless the report is full.
const LISTED_CASES_MAX: usize = 5;

/// Each class with its name in JSON and in a line of totals.
const CLASSES: [(CaseClass, &str, &str); 7] = [
    (CaseClass::Passed, "passed", "passed"),
    (CaseClass::Regression, "regression", "regressed"),
    (CaseClass::Unconfirmed, "unconfirmed", "unconfirmed"),
    (CaseClass::Shared, "shared", "failed on both builds"),
    (CaseClass::Incomparable, "not-compared", "not compared"),
    (CaseClass::Skipped, "skipped", "skipped"),
    (CaseClass::NotRun, "not-run", "not run"),
];

#[derive(Debug)]
pub struct ComparisonReport<'a> {
    pub builds: &'a BuildPair,
    /// The programs as the user named them.
    pub new_path: String,
    pub baseline_path: String,
    /// The command that replays a generated test case on the new build.
    pub replay: ReplayCommand,
    /// The path of the saved reproducer, if the search finds a regression.
    pub scenario_path: Option<PathBuf>,
    pub is_full: bool,
}

impl ComparisonReport<'_> {
    /// Names both builds. Their hashes tell them apart if they have the same version.
    #[must_use]
    pub fn heading(&self) -> String {
        let describe = |build: &Build, path: &str| match build.server() {
            Some(server) => format!("{}, {}", escape_control_chars(path), server.identity()),
            None => format!("the model of {}", build.version()),
        };
        let BuildPair { new, baseline } = self.builds;
        let mut text = format!("new:      {}\n", describe(new, &self.new_path));
        text += &format!("baseline: {}\n", describe(baseline, &self.baseline_path));
        if new.server().map(FuzzedServer::identity) == baseline.server().map(FuzzedServer::identity)
        {
            text += "The two programs are identical.\n";
        }
        text + "\n"
    }

    /// Describes a regression with its scenario and its replay command, followed by a blank line.
    #[must_use]
    pub fn regression(&self, id: &CaseId, regression: &Regression) -> String {
        let heading =
            if regression.symptom.is_outcome() { "CHANGED BEHAVIOUR" } else { "REGRESSION" };
        let mut lines = wrap(&format!(
            "{heading} in {id}{}",
            if regression.is_shrunk { ", shrunk" } else { "" }
        ));
        let title = &regression.plan.header.title;
        if id.is_in_suite() && !title.is_empty() {
            lines.extend(wrap(&format!("Scenario: {title}")));
        }
        lines.extend(failure_lines(regression));
        lines.push(format!("Seen with {}.", describe_counts(regression.counts)));

        let is_scenario_in_command = regression.file.is_some() && self.scenario_path.is_none();
        if is_scenario_in_command {
            lines.push(format!("Replay:\n{}", self.regression_command(id, regression)));
        } else {
            lines.push("Steps:".to_owned());
            lines.extend(
                steps(regression).iter().map(|step| format!("  {}", escape_control_chars(step))),
            );
            lines.push(format!(
                "Replay:\n  {}",
                escape_control_chars(&self.regression_command(id, regression))
            ));
        }
        lines.join("\n") + "\n\n"
    }

    fn run_command(&self, scenario: &str) -> String {
        format!("sim run {} {}", shell::quote(scenario), shell::join(&self.replay.run_args))
    }

    /// Returns the command that compares the builds with these options.
    fn compare_command(&self, options: &str) -> String {
        let new = shell::quote(&self.new_path);
        let baseline = shell::quote(&self.baseline_path);
        format!("sim fuzz --on-server {new} --baseline {baseline} {options}")
    }

    /// Returns the command that shows a changed reply. `sim run` passes, and may not print it.
    fn reply_command(&self, id: &CaseId) -> String {
        self.compare_command(&format!("--only suite --suite {}", shell::quote(&id.to_string())))
    }

    fn regression_command(&self, id: &CaseId, regression: &Regression) -> String {
        if regression.symptom.is_reply() {
            return self.reply_command(id);
        }

        let check = if regression.failure.is_none() && !regression.symptom.is_outcome() {
            " --check"
        } else {
            ""
        };
        match (&regression.file, &self.scenario_path) {
            (None, _) => self.run_command(&id.to_string()) + check,
            (Some(_), Some(path)) => self.run_command(&path.to_string_lossy()) + check,
            // Shrinking depends on the time limit, so no shorter command could rebuild the scenario.
            (Some(file), None) => {
                format!("{}{check} <<'EOF'\n{}EOF", self.run_command("-"), replay::text(file))
            }
        }
    }

    /// Returns the command that repeats the first run of a case.
    fn case_command(&self, record: &CaseRecord) -> String {
        let is_reply =
            record.as_failed().is_some_and(|failed| failed.primary_test().symptom.is_reply());
        match &record.id {
            CaseId::Suite(_) if is_reply => self.reply_command(&record.id),
            CaseId::Suite(name) => self.run_command(name) + " --check",
            CaseId::Random(Seed(seed)) => {
                self.compare_command(&format!("--only outcomes --seeds {seed}..{seed}"))
            }
            CaseId::Generated(seed) => {
                self.replay.lines(&seed.0.to_string(), usize::MAX).concat().trim_start().to_owned()
            }
        }
    }

    /// Lists the undecided cases, states what was tested, and ends with the verdict.
    #[must_use]
    pub fn summary(&self, results: &ComparisonResults) -> String {
        let mut lines = Vec::new();
        for (class, heading) in [
            (
                CaseClass::Unconfirmed,
                "Unconfirmed differences, which may be chance or regressions:",
            ),
            (CaseClass::Incomparable, "Failures that could not be compared:"),
            (CaseClass::Shared, "Failures of both builds:"),
            (CaseClass::Skipped, "Skipped:"),
        ] {
            let records: Vec<_> =
                results.of_class(class).filter(|record| self.is_listed(record)).collect();
            if !records.is_empty() {
                lines.push(heading.to_owned());
                lines.extend(self.case_list(&records, results.verdict()));
                lines.push(String::new());
            }
        }

        let [suite, generated, random] = group_by_stage(results);
        lines.extend(wrap(&format!("Suite: {}", totals(&suite, "scenario"))));
        lines.extend(wrap(&format!("Search: {}", totals(&generated, "test case"))));
        lines.extend(wrap(&format!("Outcomes: {}", totals(&random, "random scenario"))));
        if results.verdict() != ComparisonVerdict::Regression {
            if !generated.is_empty() {
                lines.extend(wrap(&format!(
                    "Faults left out: {}",
                    comma_separated(&FuzzedServer::UNSUPPORTED_FAULTS.map(FaultKind::name))
                )));
            }
            let checked: Vec<_> =
                results.invariant_counts().into_keys().map(Invariant::display_name).collect();
            for (label, names) in
                [("Invariants checked", checked), ("Not checked", unchecked_invariants(results))]
            {
                if !names.is_empty() {
                    lines.extend(wrap(&format!("{label}: {}", comma_separated(&names))));
                }
            }
        }
        lines.extend(wrap(&format!("Verdict: {}", describe_verdict(results))));
        lines.join("\n") + "\n"
    }

    fn is_listed(&self, record: &CaseRecord) -> bool {
        match record.class() {
            _ if self.is_full => true,
            CaseClass::Skipped => false,
            // Random faults often violate an invariant on any build.
            CaseClass::Shared => {
                record.as_failed().is_some_and(|failed| failed.primary_test().symptom.ends_run())
            }
            _ => true,
        }
    }

    fn case_list(&self, records: &[&CaseRecord], verdict: ComparisonVerdict) -> Vec<String> {
        let limit = if self.is_full { usize::MAX } else { LISTED_CASES_MAX };
        let is_brief = !self.is_full && verdict == ComparisonVerdict::Regression;

        let mut lines = Vec::new();
        for record in records.iter().take(limit) {
            if is_brief {
                lines.push(escape_control_chars(&format!("- {}", record.id)));
                continue;
            }
            lines.extend(wrap(&format!("- {}: {}", record.id, describe_case(record))));
            if record.as_failed().is_some() {
                lines.push(format!("    {}", escape_control_chars(&self.case_command(record))));
            }
        }
        if records.len() > limit {
            lines.push(format!("- and {} more, which `--full` lists", records.len() - limit));
        }
        lines
    }

    /// Returns the JSON record of a case.
    #[must_use]
    pub fn case_json(&self, record: &CaseRecord) -> Value {
        let status =
            CLASSES.iter().find(|(class, ..)| *class == record.class()).map(|(_, name, _)| name);
        let mut json = json!({
            "v": VERSION,
            "type": "case",
            "name": record.id.to_string(),
            "stage": stage_name(&record.id),
            "status": status,
            "text": describe_case(record),
            "replay": self.case_command(record),
        });
        if let Some(failed) = record.as_failed() {
            json["seeds"] = counts_json(failed.counts());
        }

        if let CaseStatus::Regressed(regression) = &record.status {
            json["type"] = json!("regression");
            json["seeds"] = counts_json(regression.counts);
            json["replay"] = json!(self.regression_command(&record.id, regression));
            json["title"] = json!(regression.plan.header.title);
            json["explanation"] = json!(explanation(regression));
            json["steps"] = json!(steps(regression));
            json["scenario"] = json!(regression.file.as_ref().map(replay::text));
            json["shrunk"] = json!(regression.is_shrunk);
        }
        json
    }

    /// Returns the last JSON record.
    #[must_use]
    pub fn verdict_json(&self, results: &ComparisonResults) -> Value {
        let build = |build: &Build, path: &str| {
            let identity = build.server().map(FuzzedServer::identity);
            json!({ "program": path, "server": identity, "model": build.version() })
        };
        let counts = |records: &[&CaseRecord]| -> Value {
            CLASSES.iter().map(|&(class, name, _)| (name, count(records, class))).collect()
        };
        let [suite, generated, random] = group_by_stage(results);
        let checked = results
            .invariant_counts()
            .into_iter()
            .map(|(invariant, cases)| (invariant.display_name(), cases));
        json!({
            "v": VERSION,
            "type": "comparison",
            "verdict": match results.verdict() {
                ComparisonVerdict::Regression => "regression",
                ComparisonVerdict::Inconclusive(_) => "inconclusive",
                ComparisonVerdict::Unconfirmed => "unconfirmed",
                ComparisonVerdict::NoneFound => "none-found",
            },
            "text": describe_verdict(results),
            "new": build(&self.builds.new, &self.new_path),
            "baseline": build(&self.builds.baseline, &self.baseline_path),
            "suite": counts(&suite),
            "search": counts(&generated),
            "outcomes": counts(&random),
            "checked": checked.collect::<Value>(),
            "not_checked": unchecked_invariants(results),
        })
    }
}

/// Describes the result of a case, without its name.
#[must_use]
pub fn describe_case(record: &CaseRecord) -> String {
    match &record.status {
        CaseStatus::Passed => "passed".to_owned(),
        CaseStatus::Skipped(reason) => reason.clone(),
        CaseStatus::NotRun => "not run".to_owned(),
        CaseStatus::Failed(failed) => describe_failure(failed),
        CaseStatus::Regressed(regression) => {
            format!("{} ({})", regression.symptom, describe_counts(regression.counts))
        }
    }
}

fn describe_failure(failed: &FailedCase) -> String {
    let test = failed.primary_test();
    let mut text = match &test.baseline_abort_reason {
        Some(obstacle) => format!("{}; on the baseline, {obstacle}", test.symptom),
        None => format!("{} ({})", test.symptom, describe_counts(test.counts)),
    };
    if let Some((seed, symptom)) = failed.untested_failure() {
        text += &format!("; with `--seed {}` on the new build: {symptom}", seed.0);
    }
    text
}

#[must_use]
pub fn describe_verdict(results: &ComparisonResults) -> String {
    // `--failures-only` would not hide a failed check, so such a regression decides the wording.
    let is_change = results.records.iter().all(|record| match &record.status {
        CaseStatus::Regressed(regression) => regression.symptom.is_outcome(),
        _ => true,
    });
    match results.verdict() {
        ComparisonVerdict::Regression if is_change => {
            "CHANGED BEHAVIOUR; if that is intended, add `--failures-only`".to_owned()
        }
        ComparisonVerdict::Regression => format!(
            "REGRESSION, confirmed in {}",
            plural(results.count(CaseClass::Regression), "scenario")
        ),
        ComparisonVerdict::Inconclusive(gap) => format!("inconclusive, because {gap}"),
        ComparisonVerdict::Unconfirmed => format!(
            "no regression confirmed; {}",
            plural(results.count(CaseClass::Unconfirmed), "unconfirmed difference")
        ),
        ComparisonVerdict::NoneFound => "no regression found".to_owned(),
    }
}

fn describe_counts(counts: SeedCounts) -> String {
    let SeedCounts { new_failures, new_runs, baseline_failures, baseline_runs } = counts;
    let seeds = plural(new_runs, "seed");
    if baseline_runs == 0 {
        return format!("{new_failures} of {seeds} on the new build, not run on the baseline");
    }
    format!(
        "{new_failures} of {seeds} on the new build, {baseline_failures} of {baseline_runs} on the baseline"
    )
}

fn counts_json(counts: SeedCounts) -> Value {
    json!({
        "new": { "failed": counts.new_failures, "run": counts.new_runs },
        "baseline": { "failed": counts.baseline_failures, "run": counts.baseline_runs },
    })
}

/// Returns the error of the replay. Its hint matters if it quotes the server, as after a crash.
fn explanation(regression: &Regression) -> String {
    let Some(failure) = &regression.failure else { return String::new() };
    let headline = format!("{}: {}", failure.message, failure.label);
    match &failure.hint {
        Some(hint) if regression.symptom.is_process_failure() => format!("{headline}\n{hint}"),
        _ => headline,
    }
}

/// Describes the symptom and the error of the replay, but only the error if it includes the symptom.
fn failure_lines(regression: &Regression) -> Vec<String> {
    let Regression { symptom, .. } = regression;
    if symptom.is_outcome() {
        return wrap(&format!("Difference: {symptom}"));
    }

    let explanation = explanation(regression);
    let headline = explanation.lines().next().unwrap_or_default();
    let message = symptom
        .signature()
        .map_or_else(|| symptom.to_string(), |signature| signature.message().to_owned());

    let mut details = explanation.lines();
    let mut lines = if headline.contains(&message) {
        details.next();
        wrap(&format!("Failure: {headline}"))
    } else {
        wrap(&format!("Failure: {symptom}"))
    };
    lines.extend(details.map(|line| format!("  {}", escape_control_chars(line))));
    lines
}

fn steps(regression: &Regression) -> Vec<String> {
    regression.plan.steps.iter().flat_map(|step| step.lines()).collect()
}

fn stage_name(id: &CaseId) -> &'static str {
    match id {
        CaseId::Suite(_) => "suite",
        CaseId::Generated(_) => "search",
        CaseId::Random(_) => "outcomes",
    }
}

/// Returns the scenarios of the suite, the generated test cases and the random scenarios.
fn group_by_stage(results: &ComparisonResults) -> [Vec<&CaseRecord>; 3] {
    ["suite", "search", "outcomes"].map(|name| {
        results.records.iter().filter(|record| stage_name(&record.id) == name).collect()
    })
}

fn count(records: &[&CaseRecord], class: CaseClass) -> usize {
    records.iter().filter(|record| record.class() == class).count()
}

fn totals(records: &[&CaseRecord], noun: &str) -> String {
    if records.is_empty() {
        return "not run".to_owned();
    }
    let mut parts = Vec::new();
    for (class, _, label) in CLASSES {
        let count = count(records, class);
        if count > 0 {
            parts.push(format!("{count} {label}"));
        }
    }
    format!("{}: {}", plural(records.len(), noun), comma_separated(&parts))
}

fn unchecked_invariants(results: &ComparisonResults) -> Vec<&'static str> {
    let checked = results.invariant_counts();
    Invariant::ALL
        .into_iter()
        .filter(|invariant| !checked.contains_key(invariant))
        .map(Invariant::display_name)
        .collect()
}
