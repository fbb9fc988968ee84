//! `sim verify`: runs a scenario on real servers and reports where the simulator differs.

use std::io;

use crate::cli::args::{VerifyArgs, VerifyFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::{load_to_run, print_notes};
use crate::cli::output;
use crate::cli::progress::Progress;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::roster::DEFAULT_IP;
use sim_scenario::step::Step;
use sim_tools::real::RealError;
use sim_tools::real::program::ServerProgram;
use sim_tools::report::verify::VerifyReport;
use sim_tools::verify::{Verification, impossible, refusal_at, run_directory};

impl From<RealError> for CliError {
    fn from(error: RealError) -> CliError {
        let hint = match &error {
            RealError::NoServer { .. } | RealError::CannotRun { .. } => {
                "`--server` must be a redis-server or valkey-server, for example /usr/bin/redis-server"
            }
            _ => "",
        };
        CliError::usage(error.to_string(), hint)
    }
}

pub(super) fn run(args: &VerifyArgs, out: &mut dyn io::Write) -> CliResult {
    if let Some(count) = args.random.count {
        return super::verify_random::run(args, count, out);
    }
    let mut plan = load_to_run(&args.scenario)?;
    let source = plan.source.clone();
    let reject = |diagnostics| CliError::Rejected(Box::new(Rejected { source, diagnostics }));
    // Invariants need access to the internal state of every node, which real servers do not
    // provide.
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectInvariants(_)));
    let errors = impossible(&plan);
    if !errors.is_empty() {
        return Err(reject(errors));
    }
    if let Some(keep) = &args.keep {
        // Otherwise the servers would load the nodes.conf and data files of an earlier run.
        let mut directories = (0..args.runs).map(|index| run_directory(keep, index.into()));
        directories.try_for_each(|directory| output::check_unused(&directory))?;
    }
    let program = ServerProgram::detect(&args.server)?;
    let client = args.cli.clone().or_else(|| program.client()).ok_or_else(|| {
        let message = format!("no redis-cli found next to {}", program.path.display());
        CliError::usage(message, "pass its path with `--cli`")
    })?;
    if let Some(address) =
        plan.nodes.iter().map(|node| node.address).find(|it| it.ip() != DEFAULT_IP)
    {
        print_notes(&[format!(
            "real servers all run on this machine, so {address} is mapped to a port on 127.0.0.1"
        )]);
    }
    let runs = usize::from(args.runs);
    let progress = Progress::start(move |done| format!("{done} of {runs} runs on real servers"));
    let verification = Verification {
        plan: &plan,
        program: &program,
        client: &client,
        runs,
        at_once: usize::from(args.jobs),
        seeds: args.seeds.count() as u64,
        keep: args.keep.as_deref(),
    };
    let comparison = verification.compare_from(args.seeds.first(), &|| progress.increment());
    drop(progress);
    let comparison = match comparison {
        Err(RealError::StepNotAllowed { span, refusal, .. }) => {
            return Err(reject(vec![refusal_at(refusal, span)]));
        }
        other => other?,
    };
    let (title, server) = (plan.header.title.as_str(), program.to_string());
    let rules = plan.servers();
    let report = VerifyReport { title, server: &server, rules: &rules, comparison: &comparison };
    match args.format {
        VerifyFormat::Text => write!(out, "{report}")?,
        VerifyFormat::Json => report.json(out)?,
    }
    Ok(if comparison.is_same() { ExitStatus::Success } else { ExitStatus::Failure })
}
