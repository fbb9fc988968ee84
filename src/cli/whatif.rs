//! `sim whatif`: predicts how a fault would affect an existing cluster.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use crate::cli::args::{WhatifArgs, WhatifFormat, version_key};
use crate::cli::error::{CliError, CliResult, ExitStatus, print_failure};
use crate::cli::existing;
use crate::cli::input::{note, warn};
use crate::cli::inputs::Inputs;
use crate::cli::jobs;
use crate::cli::load::{hide_in_overrides, name};
use crate::cli::progress::{Progress, note_slow_build_for};
use crate::cli::terminal::width;
use crate::cli::vary::{parse_vary, without_each_rule};
use sim_advice::diagnosis::Diagnosis;
use sim_advice::report::diagnosis::{PossibleOutage, concerns};
use sim_advice::report::whatif::{
    CaseTable, NODE_TIMEOUT, RULES, VariedSettingTable, WhatifCaseResult, WhatifReport, csv,
    is_already_down, json, write_already_down, write_possible_outage,
};
use sim_advice::whatif::{Prediction, TargetKind, WhatifQuestion, group_arguments, stalled_runs};
use sim_analysis::trial::TrialRunner;
use sim_core::Rule;
use sim_runner::report::shell;
use sim_scenario::step::is_kubectl_flag;
use sim_scenario::steps_only;

/// The default number of runs.
const RUNS: u32 = 100;
/// The default number of runs per case when several cases are compared. It is lower than `RUNS` to
/// keep the total time reasonable.
const RUNS_PER_CASE: u32 = 40;

pub(super) fn run(
    args: &WhatifArgs,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    reject_seed_override(args)?;
    let (paths, faults) = split_arguments(args)?;
    let inputs = Inputs::read(&paths)?;
    let cluster = match inputs.cluster(&args.capture) {
        Ok(cluster) => cluster,
        Err(error) => return report_unusable_listing(args, &inputs, error, out),
    };
    if let Some(outage) = inputs.possible_outage(&cluster) {
        return report_possible_outage(args, &outage, out);
    }
    existing::print_assumptions(&cluster);

    let version = args.version.as_deref().map(version_key);
    let mut question = WhatifQuestion {
        settings: inputs.capture.settings(&cluster),
        cluster,
        faults: group_arguments(faults),
        overrides: args.set.iter().cloned().chain(version).collect(),
        rate: args.rate,
        runs: args.runs.unwrap_or(RUNS),
        files: &inputs.imports,
    };
    let has_many_cases = args.without_each || question.target_kind().is_some();
    if args.runs.is_none() && has_many_cases {
        question.runs = RUNS_PER_CASE;
    }
    let pool = jobs::pool(&args.jobs)?;
    // An error is reported later. The settings may become valid once the `--vary` values are applied.
    if let Ok(plan) = question.cluster_plan() {
        existing::print_settings(&plan, &inputs);
    }

    // Point out the problems that are not simulated, but keep them out of CSV and JSON.
    if !question.settings.is_scenario
        && let Ok(diagnosis) = Diagnosis::read(&inputs.capture)
    {
        if args.format == WhatifFormat::Text {
            concerns::write_unsimulated(&diagnosis, out)?;
        } else {
            concerns::write_unsimulated(&diagnosis, err)?;
        }
    }

    WhatifRun { args, paths: &paths, question: &question, pool: &pool }.predict(out, err)
}

/// Divides the arguments into the files and the faults that follow them.
fn split_arguments(args: &WhatifArgs) -> CliResult<(Vec<PathBuf>, &[String])> {
    let words = &args.files_and_faults;
    let names = words.iter().take_while(|word| is_file_name(word)).count();
    // A file may have the name of a verb, such as `info` or `kill`. The last verb then starts the faults.
    let last_verb =
        words.iter().take(names + 1).rposition(|word| steps_only::starts_with_verb(word));
    let (files, faults) = words.split_at(last_verb.unwrap_or(names));
    if faults.is_empty() {
        let hint = "name one after the files, such as `kill each host`";
        return Err(CliError::usage("there is no fault to simulate", hint));
    }
    let paths = std::iter::once(args.file.clone()).chain(files.iter().map(PathBuf::from));
    Ok((paths.collect(), faults))
}

/// A name with a dot or a slash also counts if there is no such file, so that a typo gets that error.
fn is_file_name(word: &str) -> bool {
    let is_path = word.contains(['.', '/']) && !word.contains(' ');
    word == "-" || Path::new(word).exists() || (is_path && !word.starts_with(char::is_numeric))
}

/// Reports that the cluster is already down if it is. Otherwise returns the listing's errors.
fn report_unusable_listing(
    args: &WhatifArgs,
    inputs: &Inputs,
    error: CliError,
    out: &mut dyn io::Write,
) -> CliResult {
    if args.format == WhatifFormat::Text
        && matches!(error, CliError::InvalidScenario(_))
        && let Ok(diagnosis) = Diagnosis::read(&inputs.capture)
    {
        let has_reported = write_already_down(&diagnosis, width(), out)?;
        if has_reported {
            return Ok(ExitStatus::Success);
        }
    }
    Err(error)
}

/// Reports that the cluster may be down. JSON and CSV get an error, since a record needs figures.
fn report_possible_outage(
    args: &WhatifArgs,
    outage: &PossibleOutage,
    out: &mut dyn io::Write,
) -> CliResult {
    if args.format != WhatifFormat::Text {
        return Err(existing::possible_outage_error(&args.file, outage));
    }
    write_possible_outage(outage, width(), out)?;
    Ok(ExitStatus::Success)
}

/// Prefixes the flags of an unquoted kubectl command with a space, so that they are parsed as words
/// of the fault and not as options of `sim whatif`.
pub(super) fn with_kubectl_flags(mut args: Vec<OsString>) -> Vec<OsString> {
    let verbs = ["kubectl", "delete", "drain", "rollout", "rolling"];
    let whatif_args = args.iter_mut().skip_while(|arg| *arg != "whatif");
    let kubectl_args = whatif_args.skip_while(|arg| !verbs.iter().any(|verb| *arg == verb));

    let mut follows_flag = false;
    for arg in kubectl_args {
        let word = arg.to_string_lossy().into_owned();
        let is_negative_value = follows_flag && word.parse::<i64>().is_ok_and(i64::is_negative);
        // kubectl has `--as` too, but here it selects the version.
        let is_flag = is_kubectl_flag(&word) && word.split('=').next() != Some("--as");
        if is_flag || is_negative_value {
            *arg = format!(" {word}").into();
        }
        follows_flag = is_flag;
    }
    args
}

/// Returns the first `KEY=VALUE` of `--set` or `--vary` that has this key.
fn find_override<'a>(args: &'a WhatifArgs, key: &str) -> Option<&'a String> {
    let mut pairs = args.set.iter().chain(&args.vary);
    pairs.find(|pair| pair.split('=').next().map(str::trim) == Some(key))
}

/// Rejects `--set seed=N`, which would be ignored because each run has its own seed.
fn reject_seed_override(args: &WhatifArgs) -> CliResult<()> {
    if let Some(pair) = find_override(args, "seed") {
        let message = format!("`{pair}` has no effect, because each run has its own seed");
        return Err(CliError::usage(message, "use `--runs` to set the number of runs"));
    }
    Ok(())
}

struct WhatifRun<'a> {
    args: &'a WhatifArgs,
    question: &'a WhatifQuestion<'a>,
    pool: &'a rayon::ThreadPool,
    paths: &'a [PathBuf],
}

impl WhatifRun<'_> {
    /// Calls `answer` with a thread pool while showing progress. `all` is the total number of runs,
    /// if it is known.
    fn with_progress<T>(
        &self,
        all: Option<usize>,
        answer: impl FnOnce(&TrialRunner<'_>) -> T,
    ) -> T {
        note_slow_build_for(all.unwrap_or(usize::MAX));
        let progress = Progress::start(move |done| match all {
            // The ends of unknown facts add runs.
            Some(all) if done as usize <= all => format!("{done} of {all} runs"),
            _ => format!("{done} runs"),
        });
        answer(&TrialRunner { pool: self.pool, on_run_done: &|| progress.increment() })
    }

    /// Simulates the single case or the comparison that the arguments describe.
    fn predict(&self, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
        match (self.question.target_kind(), &self.args.vary) {
            (Some(_), Some(vary)) => {
                let message = format!("`--vary {vary}` cannot be combined with `each`");
                Err(CliError::usage(message, "name a single host, zone or master instead"))
            }
            (Some(kind), None) => {
                if self.args.without_each {
                    warn("`--without-each` is ignored with `each`; name a single target instead");
                }
                self.compare_targets(kind, out, err)
            }
            (None, Some(vary)) => self.compare_values(vary, out, err),
            (None, None) if self.args.without_each => self.compare_rules(out, err),
            (None, None) => self.predict_single(out, err),
        }
    }

    /// Simulates the fault, tests mitigations, and prints the report.
    fn predict_single(&self, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
        let runs = self.question.runs as usize;
        let mut prediction = self
            .with_progress(Some(runs), |runner| self.question.predict_without_advice(runner))
            .map_err(CliError::InvalidScenario)?;
        let status = print_run_failure(&prediction, err);
        if status != ExitStatus::Success {
            return Ok(status);
        }

        let unknown_total = None;
        self.with_progress(unknown_total, |runner| self.question.advise(runner, &mut prediction));
        for error in prediction.untested.iter().filter_map(|rejected| rejected.diagnostics.first())
        {
            note(&format!("a mitigation was not tested: {}: {}", error.message, error.label));
        }

        if self.args.format != WhatifFormat::Text {
            let result = WhatifCaseResult { name: self.question.faults.join("; "), prediction };
            return self.write_records(&[result], out);
        }
        let report = WhatifReport { question: self.question, prediction: &prediction };
        report.write_text_for_inputs(&self.quoted_inputs(), width(), out)?;
        Ok(ExitStatus::Success)
    }

    fn write_records(&self, tried: &[WhatifCaseResult], out: &mut dyn io::Write) -> CliResult {
        match self.args.format {
            WhatifFormat::Csv => {
                warn_about_csv(tried);
                csv(tried, out)?;
            }
            _ => json(tried, out)?,
        }
        Ok(ExitStatus::Success)
    }

    /// Validates all questions, and then simulates each.
    fn simulate_all(
        &self,
        questions: &[(String, WhatifQuestion<'_>)],
    ) -> CliResult<Vec<WhatifCaseResult>> {
        for (_, question) in questions {
            question.plan().map_err(CliError::InvalidScenario)?;
        }

        let runs = questions.len() * self.question.runs as usize;
        self.with_progress(Some(runs), |runner| {
            let mut results = Vec::new();
            for (name, question) in questions {
                let prediction =
                    question.predict_without_advice(runner).map_err(CliError::InvalidScenario)?;
                results.push(WhatifCaseResult { name: name.clone(), prediction });
            }
            Ok(results)
        })
    }

    /// Prints the results, unless a run has failed. `write_table` renders the text format.
    fn print_all(
        &self,
        results: &[WhatifCaseResult],
        out: &mut dyn io::Write,
        err: &mut dyn io::Write,
        write_table: impl FnOnce(&[WhatifCaseResult], &mut dyn io::Write) -> io::Result<()>,
    ) -> CliResult {
        let mut worst_status = ExitStatus::Success;
        for case in results {
            let status = print_run_failure(&case.prediction, err);
            worst_status = worst_status.max(status);
        }
        if worst_status != ExitStatus::Success {
            return Ok(worst_status);
        }

        if self.args.format != WhatifFormat::Text {
            return self.write_records(results, out);
        }
        write_table(results, out)?;
        Ok(ExitStatus::Success)
    }

    /// Simulates the fault on each host, zone or master, and prints a comparison.
    fn compare_targets(
        &self,
        target_kind: TargetKind,
        out: &mut dyn io::Write,
        err: &mut dyn io::Write,
    ) -> CliResult {
        let cases = self.question.cases(target_kind).map_err(CliError::InvalidScenario)?;
        if cases.is_empty() {
            let message = format!("the cluster has no {} to test", target_kind.keyword());
            let hint = "define a zone with `--zone a=10.0.0.1,10.0.1.*`";
            return Err(CliError::usage(message, hint));
        }

        let unknown_total = None;
        let predictions = self
            .with_progress(unknown_total, |runner| self.question.predict_cases(&cases, runner))
            .map_err(CliError::InvalidScenario)?;
        let mut results = Vec::new();
        for (case, prediction) in cases.iter().zip(predictions) {
            results.push(WhatifCaseResult { name: case.name.clone(), prediction });
        }

        self.print_all(&results, out, err, |results, out| {
            // The table suggests a command to run next.
            let inputs = self.quoted_inputs();
            let example = if is_already_down(results) {
                format!("sim diagnose {inputs}")
            } else {
                let worst = &cases[worst_case(results)];
                format!("sim whatif {inputs} {}", shell::join(&worst.faults))
            };
            CaseTable { kind: target_kind.keyword(), results, example }.table_within(width(), out)
        })
    }

    /// Returns the arguments that describe the cluster, quoted for a shell.
    fn quoted_inputs(&self) -> String {
        let files = self.paths.iter().map(|path| name(path));
        shell::join(Vec::from_iter(files.chain(self.args.capture.words())))
    }

    /// Runs `--vary`.
    fn compare_values(
        &self,
        vary: &str,
        out: &mut dyn io::Write,
        err: &mut dyn io::Write,
    ) -> CliResult {
        let (key, values) = parse_vary(vary)?;
        let settings = Vec::from_iter(values.iter().map(|value| format!("{key}={value}")));
        let mut questions = Vec::new();
        for (setting, shown) in settings.iter().zip(hide_in_overrides(&settings)?) {
            let label = shown[key.len() + 1..].to_owned();
            questions.push((label, self.question_with_setting(setting.clone())));
        }
        self.compare(key, &questions, out, err)
    }

    /// Runs `--without-each`.
    fn compare_rules(&self, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
        let version = self.question.plan().map_err(CliError::InvalidScenario)?.version();
        let is_text = self.args.format == WhatifFormat::Text;
        let rule_name = if is_text { Rule::display_name } else { Rule::name };

        let mut questions = vec![("all rules".to_owned(), self.question.clone())];
        for (label, setting) in without_each_rule(version, rule_name)? {
            questions.push((label, self.question_with_setting(setting)));
        }
        self.compare(RULES, &questions, out, err)
    }

    fn question_with_setting(&self, setting: String) -> WhatifQuestion<'_> {
        let mut question = self.question.clone();
        question.overrides.push(setting);
        question
    }

    /// Simulates the fault once for each setting and prints a comparison.
    fn compare(
        &self,
        key: &str,
        questions: &[(String, WhatifQuestion<'_>)],
        out: &mut dyn io::Write,
        err: &mut dyn io::Write,
    ) -> CliResult {
        let results = self.simulate_all(questions)?;
        self.print_all(&results, out, err, |results, out| {
            // A short node timeout has a cost: a master that only stalls may be replaced.
            let stall_failovers = self.with_progress(None, |runner| {
                if key != NODE_TIMEOUT {
                    return vec![None; questions.len()];
                }
                questions.iter().map(|(_, question)| question.stall_failovers(runner)).collect()
            });
            VariedSettingTable { key, results, false_failovers: &stall_failovers }
                .table_within(width(), out)
        })
    }
}

/// Returns the index of the first case with the most serious outcome.
fn worst_case(results: &[WhatifCaseResult]) -> usize {
    results
        .iter()
        .position(|case| !case.prediction.trial.shards_losing_keys().is_empty())
        .or_else(|| results.iter().position(|case| !case.prediction.is_survived()))
        .or_else(|| results.iter().position(|case| case.prediction.needs_restart()))
        .or_else(|| results.iter().position(|case| case.prediction.needs_healing()))
        .unwrap_or(0)
}

/// Prints the caveats for which CSV has no columns.
fn warn_about_csv(tried: &[WhatifCaseResult]) {
    for name in tried.iter().take(1).flat_map(|case| &case.prediction.settings.unrecognised) {
        warn(&format!("not understood in the settings: {name}"));
    }
    for case in tried {
        for variant in case.prediction.open_questions() {
            warn(&format!(
                "{}: the figures are for {} (see --format json)",
                case.name, variant.usual
            ));
        }
    }
    for case in tried.iter().filter(|case| stalled_runs(&case.prediction.trial) > 0) {
        let problem = if case.prediction.has_restart_loop() {
            "a probe keeps stopping a server"
        } else {
            "the replacement of the pods stalls"
        };
        warn(&format!("{}: {problem}", case.name));
    }
}

/// Prints an error that prevented the simulation from completing, such as a fault that matched no
/// node.
fn print_run_failure(prediction: &Prediction, err: &mut dyn io::Write) -> ExitStatus {
    match prediction.trial.failure() {
        Some(failure) => {
            if let Some(restarts) = prediction.added_restarts() {
                note(restarts);
            }
            print_failure(err, &prediction.plan, failure);
            ExitStatus::Failure
        }
        None => ExitStatus::Success,
    }
}
