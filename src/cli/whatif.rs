//! `sim whatif`: predicts how a fault would affect an existing cluster.

use std::ffi::OsString;
use std::io;

use crate::cli::args::{WhatifArgs, WhatifFormat, version_key};
use crate::cli::error::{CliError, CliResult, ExitStatus, print_failure};
use crate::cli::existing::{self, ConfigFile};
use crate::cli::input::warn;
use crate::cli::jobs;
use crate::cli::load::{name, print_notes};
use crate::cli::progress::{Progress, note_slow_build_for};
use crate::cli::terminal::width;
use crate::cli::vary::{varied, without_each};
use sim_advice::diagnosis::Diagnosis;
use sim_advice::report::diagnosis::{concerns, placement};
use sim_advice::report::whatif::{
    Cases, NODE_TIMEOUT, RULES, Varied, WhatifCaseResult, WhatifReport, csv, down_already,
    is_down_already, json,
};
use sim_advice::settings::SettingsAccount;
use sim_advice::whatif::{Answer, Each, TrialRunner, WhatifQuestion, as_typed, pods};
use sim_runner::report::shell;
use sim_scenario::listing::read_files_for_analysis;
use sim_scenario::step::is_kubectl_flag;
use sim_scenario::{FileSource, draft};
use sim_store::rules::Rule;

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
    let files = existing::read_files(&args.nodes, &args.with)?;
    let config = ConfigFile::read(args.config.as_deref(), &args.nodes)?;
    let version = match has_version_option(args) {
        true => args.version.as_deref(),
        false => Some(config.version(&files)),
    };
    let mut cluster = match draft::read_all(&files, read_files_for_analysis) {
        Ok(cluster) => cluster,
        Err(rejected) => {
            // If the cluster is already down, report that instead of complaining about incomplete
            // CLUSTER NODES output.
            let diagnosis = draft::read_all(&files, Diagnosis::read);
            return match diagnosis {
                Ok(known)
                    if args.format == WhatifFormat::Text && down_already(&known, width(), out)? =>
                {
                    Ok(ExitStatus::Success)
                }
                _ => Err(CliError::Rejected(rejected)),
            };
        }
    };
    cluster.deployment.chart = config.pods;
    print_notes(&cluster.notes);
    print_notes(&placement::caveats(&cluster));
    let read = |name: &str| FileSource::read(&config, name);
    let mut question = WhatifQuestion {
        cluster,
        faults: as_typed(&args.faults),
        redis_conf: config.name.clone(),
        zones: existing::zones(&args.zone)?,
        set: args.set.iter().cloned().chain(version.map(version_key)).collect(),
        rate: args.rate,
        runs: args.runs.unwrap_or(RUNS),
        files: &read,
    };
    let pool = jobs::pool(&args.jobs)?;
    let compares = args.without_each || question.each().is_some();
    if args.runs.is_none() && compares {
        question.runs = RUNS_PER_CASE;
    }
    match question.settings(&config) {
        Ok(plan) => config.print_diagnostics(&plan),
        // Report this error now, because later error messages could quote the contents of a file
        // outside the scenario's directory.
        Err(rejected) if config.directory.has_read_outside() => {
            return Err(CliError::Rejected(rejected));
        }
        // Ignore the error for now. The settings may become valid once the `--vary` values are
        // applied.
        Err(_) => {}
    }
    question.check_credentials().map_err(|error| {
        let hint = "set `masterauth` on every node; if it is already set elsewhere, add \
            `--set config.masterauth=yes`";
        CliError::usage(error.to_string(), hint)
    })?;

    if let Ok(diagnosis) = draft::read_all(&files, Diagnosis::read) {
        if args.format == WhatifFormat::Text {
            concerns::write_unsimulated(&diagnosis, out)?;
        } else {
            concerns::write_unsimulated(&diagnosis, err)?;
        }
    }

    let whatif = WhatifRun { args, question: &question, pool: &pool, settings: &config.account };
    match (question.each(), &args.vary) {
        (Some(_), Some(vary)) => {
            let message = format!("`--vary {vary}` cannot be combined with `each`");
            Err(CliError::usage(message, "name a single host, zone or master instead"))
        }
        (Some(each), None) => whatif.each(each, out, err),
        (None, Some(vary)) => {
            let (key, values) = varied(vary)?;
            let set = |value: &str| (value.to_owned(), Some(format!("{key}={value}")));
            whatif.compare(key, values.into_iter().map(set).collect(), out, err)
        }
        (None, None) if args.without_each => {
            let version = question.plan().map_err(CliError::Rejected)?.version();
            let is_text = args.format == WhatifFormat::Text;
            let rule_name = if is_text { Rule::display_name } else { Rule::name };
            let left_out =
                without_each(version, rule_name)?.into_iter().map(|(name, set)| (name, Some(set)));
            let all = [("all rules".to_owned(), None)].into_iter().chain(left_out);
            whatif.compare(RULES, all.collect(), out, err)
        }
        (None, None) => whatif.one(out, err),
    }
}

/// Prefixes the flags of an unquoted kubectl command with a space, so that they are parsed as words
/// of the fault and not as options of `sim whatif`.
pub(super) fn with_kubectl_flags(mut args: Vec<OsString>) -> Vec<OsString> {
    let verbs = ["kubectl", "delete", "drain", "rollout", "rolling"];
    let own = args.iter_mut().skip_while(|arg| *arg != "whatif");
    let mut follows_flag = false;
    for arg in own.skip_while(|arg| !verbs.iter().any(|verb| *arg == verb)) {
        let word = arg.to_string_lossy().into_owned();
        let is_negative_value = follows_flag && word.parse::<i64>().is_ok_and(|it| it < 0);
        follows_flag = is_kubectl_flag(&word);
        if follows_flag || is_negative_value {
            *arg = format!(" {word}").into();
        }
    }
    args
}

/// Returns true if `--as`, `--set` or `--vary` selects the version.
fn has_version_option(args: &WhatifArgs) -> bool {
    let is_version =
        |pair: &String| pair.split('=').next().is_some_and(|key| key.trim() == "cluster.version");
    args.version.is_some() || args.set.iter().chain(&args.vary).any(is_version)
}

/// Rejects `--set seed=N`, which would be ignored because each run has its own seed.
fn reject_seed_override(args: &WhatifArgs) -> CliResult<()> {
    let is_seed = |pair: &&String| pair.split('=').next().is_some_and(|key| key.trim() == "seed");
    match args.set.iter().chain(&args.vary).find(is_seed) {
        Some(pair) => {
            let message = format!("`{pair}` has no effect, because each run has its own seed");
            Err(CliError::usage(message, "use `--runs` to set the number of runs"))
        }
        None => Ok(()),
    }
}

struct WhatifRun<'a> {
    args: &'a WhatifArgs,
    question: &'a WhatifQuestion<'a>,
    pool: &'a rayon::ThreadPool,
    settings: &'a SettingsAccount,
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
            Some(all) => format!("{done} of {all} runs"),
            None => format!("{done} runs"),
        });
        answer(&TrialRunner { pool: self.pool, done: &|| progress.increment() })
    }

    fn account_for_settings(&self, answer: &mut Answer) {
        answer.settings = self.settings.completed(&answer.plan, &self.question.cluster);
    }

    fn one(&self, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
        let runs = self.question.runs as usize;
        let answer =
            self.with_progress(Some(runs), |bench| self.question.answer_without_advice(bench));
        let mut answer = answer.map_err(CliError::Rejected)?;
        self.account_for_settings(&mut answer);
        let outcome = print_run_failure(&answer, err);
        if outcome != ExitStatus::Success {
            return Ok(outcome);
        }
        self.with_progress(None, |bench| self.question.advise(bench, &mut answer));
        for error in answer.untested.iter().filter_map(|rejected| rejected.diagnostics.first()) {
            print_notes(&[format!(
                "a mitigation was not tested: {}: {}",
                error.message, error.label
            )]);
        }
        if self.args.format == WhatifFormat::Text {
            let report = WhatifReport { question: self.question, answer: &answer };
            report.text_about(&name(&self.args.nodes), width(), out)?;
            return Ok(ExitStatus::Success);
        }
        self.records(&[WhatifCaseResult { name: self.question.faults.join("; "), answer }], out)
    }

    fn records(&self, tried: &[WhatifCaseResult], out: &mut dyn io::Write) -> CliResult {
        match self.args.format {
            WhatifFormat::Csv => {
                warn_about_csv(tried);
                csv(tried, out)?;
            }
            _ => json(tried, out)?,
        }
        Ok(ExitStatus::Success)
    }

    /// Validates all questions, simulates each, and prints the results. `table` renders the text
    /// format.
    fn try_all(
        &self,
        questions: Vec<(String, WhatifQuestion<'_>)>,
        out: &mut dyn io::Write,
        err: &mut dyn io::Write,
        table: impl FnOnce(&[WhatifCaseResult], &mut dyn io::Write) -> io::Result<()>,
    ) -> CliResult {
        for (_, question) in &questions {
            question.plan().map_err(CliError::Rejected)?;
        }
        let runs = questions.len() * self.question.runs as usize;
        let tried = self.with_progress(Some(runs), |bench| {
            let each = questions.into_iter().map(|(name, question)| {
                Ok(WhatifCaseResult { name, answer: question.answer_without_advice(bench)? })
            });
            each.collect::<Result<Vec<WhatifCaseResult>, _>>()
        });
        self.print_all(&mut tried.map_err(CliError::Rejected)?, out, err, table)
    }

    fn print_all(
        &self,
        tried: &mut [WhatifCaseResult],
        out: &mut dyn io::Write,
        err: &mut dyn io::Write,
        table: impl FnOnce(&[WhatifCaseResult], &mut dyn io::Write) -> io::Result<()>,
    ) -> CliResult {
        for case in tried.iter_mut() {
            self.account_for_settings(&mut case.answer);
        }
        let outcomes = tried.iter().map(|tried| print_run_failure(&tried.answer, err));
        match outcomes.max().unwrap_or(ExitStatus::Success) {
            ExitStatus::Success if self.args.format == WhatifFormat::Text => table(tried, out)?,
            ExitStatus::Success => return self.records(tried, out),
            worse => return Ok(worse),
        }
        Ok(ExitStatus::Success)
    }

    fn each(&self, each: Each, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
        let cases = self.question.cases(each);
        if cases.is_empty() {
            let message = format!("the cluster has no {} to test", each.word());
            return Err(CliError::usage(
                message,
                "define a zone with `--zone a=10.0.0.1,10.0.1.*`",
            ));
        }
        let (kind, nodes) = (each.word(), shell::quote(&name(&self.args.nodes)));
        let with =
            self.args.with.iter().map(|path| format!(" --with {}", shell::quote(&name(path))));
        let nodes: String = std::iter::once(nodes).chain(with).collect();
        let ask = |faults: &[String]| format!("sim whatif {nodes} {}", shell::join(faults));
        let examples: Vec<String> = cases.iter().map(|case| ask(&case.faults)).collect();
        let answers = self.with_progress(None, |bench| self.question.answer_cases(&cases, bench));
        let tried = cases.into_iter().zip(answers.map_err(CliError::Rejected)?);
        let tried = tried.map(|(case, answer)| WhatifCaseResult { name: case.name, answer });
        self.print_all(&mut tried.collect::<Vec<_>>(), out, err, |tried, out| {
            let first =
                |predicate: fn(&Answer) -> bool| tried.iter().position(|it| predicate(&it.answer));
            let worst = first(|it| !it.trial.shards_losing_keys().is_empty())
                .or_else(|| first(|it| !it.is_survived()))
                .or_else(|| first(Answer::needs_a_return));
            let example = match is_down_already(tried) {
                true => format!("sim diagnose {}", nodes.replace(" --with ", " ")),
                false => examples[worst.unwrap_or(0)].clone(),
            };
            Cases { kind, tried, example }.table_within(width(), out)
        })
    }

    /// Simulates the fault once for each setting and prints a comparison.
    fn compare(
        &self,
        key: &str,
        cases: Vec<(String, Option<String>)>,
        out: &mut dyn io::Write,
        err: &mut dyn io::Write,
    ) -> CliResult {
        let questions = cases.into_iter().map(|(name, set)| {
            let mut question = self.question.clone();
            question.set.extend(set);
            (name, question)
        });
        let questions: Vec<_> = questions.collect();
        let price = |bench: &TrialRunner<'_>| {
            let each = questions.iter().map(|(_, question)| match key {
                NODE_TIMEOUT => question.stall_failovers(bench),
                _ => None,
            });
            each.collect::<Vec<_>>()
        };
        self.try_all(questions.clone(), out, err, |tried, out| {
            Varied { key, tried, hasty: &self.with_progress(None, price) }
                .table_within(width(), out)
        })
    }
}

/// Prints the caveats for which CSV has no columns.
fn warn_about_csv(tried: &[WhatifCaseResult]) {
    for name in tried.iter().take(1).flat_map(|case| &case.answer.settings.not_understood) {
        warn(&format!("not understood in --config: {name}"));
    }
    for case in tried.iter().filter(|case| pods::stalled_runs(&case.answer.trial) > 0) {
        warn(&format!("{}: the replacement of the pods stalls", case.name));
    }
}

/// Prints an error that prevented the simulation from completing, such as a fault that matched no
/// node.
fn print_run_failure(answer: &Answer, err: &mut dyn io::Write) -> ExitStatus {
    match answer.trial.failure() {
        Some(failure) => {
            print_failure(err, &answer.plan, failure);
            ExitStatus::Failure
        }
        None => ExitStatus::Success,
    }
}
