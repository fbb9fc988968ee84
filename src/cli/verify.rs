//! `sim verify`: runs a scenario on real servers and reports where the simulator differs.

use std::io;
use std::num::NonZeroUsize;

use crate::cli::args::{VerifyArgs, VerifyBackend, VerifyFormat, VerifyReference};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::note;
use crate::cli::load::load_with_hidden_args;
use crate::cli::progress::{Progress, note_slow_build_for};
use crate::cli::servers::{replay_command, run_error, server_option};
use crate::cli::{jobs, output};
use sim_core::{Seed, Version};
use sim_scenario::DEFAULT_IP;
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::plan::Plan;
use sim_servers::VerifyReport;
use sim_servers::comparison::{
    BackendKind, ComparisonSetup, RUNS_MIN, RealServer, RunBackend, Sample, UnsupportedReason,
    VerifyError, all_disallowed_input, is_unchecked, not_allowed_error, run_directory,
    skip_model_only_parts,
};
use sim_servers::process::RealServerError;
use sim_servers::virtual_time::RunError;

/// The default number of runs on virtual time.
const VIRTUAL_RUNS: usize = 20;

impl From<RealServerError> for CliError {
    fn from(error: RealServerError) -> CliError {
        let hint = match &error {
            RealServerError::NotAServer { .. } | RealServerError::CannotRun { .. } => {
                "`--server` must be a redis-server or valkey-server, for example /usr/bin/redis-server"
            }
            _ => "",
        };
        CliError::usage(error.to_string(), hint)
    }
}

/// Runs `sim verify`, which compares runs on real servers with a reference sample.
pub(super) fn run(args: &VerifyArgs, out: &mut dyn io::Write) -> CliResult {
    if let Some(count) = args.random.count {
        return super::verify_random::run(args, count, out);
    }

    let requested = requested_backend(args)?;
    let (mut plan, scenario) = load_with_hidden_args(&args.scenario)?;
    // Remember the original steps, in order to list those that are not checked.
    let all_steps = plan.steps.clone();
    skip_model_only_parts(&mut plan);
    let errors = all_disallowed_input(&plan);
    if !errors.is_empty() {
        return Err(invalid_scenario_error(&plan, errors));
    }
    if let Some(keep) = &args.keep {
        // Otherwise the servers would load the nodes.conf and data files of an earlier run.
        let runs = runs(args, requested.unwrap_or(VerifyBackend::Virtual));
        for index in 0..runs {
            output::check_unused(&run_directory(keep, index))?;
        }
    }

    let server = RealServer::probe(&args.server, args.cli.as_deref())?;
    let setup = experiment(args, requested, &plan, &server)?;
    print_backend_notes(&setup);
    for planned in &all_steps {
        if is_unchecked(&planned.step, setup.real.backend.kind()) {
            note(&format!("`{}` is not checked on real servers in this comparison", planned.text));
        }
    }

    compare(args, &scenario.set, &setup, &server, out)
}

/// Runs both samples of the experiment, and reports how they differ.
fn compare(
    args: &VerifyArgs,
    set: &[String],
    setup: &ComparisonSetup<'_>,
    server: &RealServer,
    out: &mut dyn io::Write,
) -> CliResult {
    let plan = setup.plan;
    let samples = [setup.real, setup.reference];
    let on_servers = samples.iter().filter(|sample| sample.backend.kind() != BackendKind::Model);
    let runs_on_servers: usize = on_servers.map(|sample| sample.runs).sum();
    note_slow_build_for(samples.iter().map(|sample| sample.runs).sum());

    let progress =
        Progress::start(move |done| format!("{done} of {runs_on_servers} runs on real servers"));
    let comparison = setup.compare(&|| progress.increment());
    drop(progress);
    let comparison = comparison.map_err(|error| to_cli_error(plan, error))?;

    let title = plan.header.title.as_str();
    let server = server.program.to_string();
    let reference_name =
        if args.against == VerifyReference::Model { plan.servers() } else { server.clone() };
    let report =
        VerifyReport { title, server: &server, rules: &reference_name, comparison: &comparison };
    match args.format {
        VerifyFormat::Text => write!(out, "{report}")?,
        VerifyFormat::Json => report.write_json(out)?,
    }
    out.flush()?;

    if let Some(seed) = comparison.completion.real_failure_seed {
        note(&format!(
            "run `{}` to reproduce the failure on real servers",
            replay(args, set, seed)
        ));
    }
    Ok(if comparison.is_same() { ExitStatus::Success } else { ExitStatus::Failure })
}

/// Returns the backend that the options demand, if they demand one.
fn requested_backend(args: &VerifyArgs) -> CliResult<Option<VerifyBackend>> {
    let wall_clock_option = match (args.against, &args.cli) {
        (VerifyReference::Virtual, _) => "--against virtual",
        (_, Some(_)) => "--cli",
        _ => return Ok(args.backend),
    };
    if args.backend == Some(VerifyBackend::Virtual) {
        let message = format!("`{wall_clock_option}` cannot be used with `--backend virtual`");
        return Err(CliError::usage(message, "that option needs `--backend wall-clock`"));
    }
    Ok(Some(VerifyBackend::WallClock))
}

fn runs(args: &VerifyArgs, backend: VerifyBackend) -> usize {
    let default = match (backend, args.against) {
        (VerifyBackend::Virtual, _) => VIRTUAL_RUNS,
        (VerifyBackend::WallClock, VerifyReference::Virtual) => RUNS_MIN,
        (VerifyBackend::WallClock, VerifyReference::Model) => 1,
    };
    args.runs.map_or(default, usize::from)
}

/// Selects the backends and the sizes of the two samples.
fn experiment<'a>(
    args: &'a VerifyArgs,
    requested: Option<VerifyBackend>,
    plan: &'a Plan,
    server: &'a RealServer,
) -> CliResult<ComparisonSetup<'a>> {
    let backend =
        select_backend(requested, plan, server).map_err(|reason| refusal_error(plan, reason))?;
    let mut real = Sample::new(backend, plan.header.seed, runs(args, VerifyBackend::Virtual));
    if backend.kind() == BackendKind::WallClock {
        real.runs = runs(args, VerifyBackend::WallClock);
        // Parallel runs can skew the timings.
        real.threads = NonZeroUsize::MIN;
    }
    if let Some(jobs) = args.jobs.and_then(|jobs| NonZeroUsize::new(jobs.into())) {
        real.threads = jobs;
    }
    real.output_dir = args.keep.as_deref();

    let reference_backend = match args.against {
        VerifyReference::Model => RunBackend::Model,
        VerifyReference::Virtual => {
            server.virtual_time_backend(plan).map_err(|reason| refusal_error(plan, reason))?
        }
    };
    let reference = Sample::new(reference_backend, args.seeds.first(), args.seeds.count());
    Ok(ComparisonSetup { plan, real, reference })
}

fn select_backend<'a>(
    requested: Option<VerifyBackend>,
    plan: &'a Plan,
    server: &'a RealServer,
) -> Result<RunBackend<'a>, UnsupportedReason<'a>> {
    match requested {
        Some(VerifyBackend::Virtual) => server.virtual_time_backend(plan),
        Some(VerifyBackend::WallClock) => server.wall_clock_backend(plan),
        None => {
            let (backend, fallback_reason) = server.best_backend(plan)?;
            if let Some(reason) = fallback_reason {
                note(&format!("using the wall clock instead of virtual time: {reason}"));
            }
            Ok(backend)
        }
    }
}

fn refusal_error(plan: &Plan, reason: UnsupportedReason<'_>) -> CliError {
    let hint = match reason {
        UnsupportedReason::Scenario(errors) => return invalid_scenario_error(plan, errors),
        UnsupportedReason::Program(_) => "only `--backend wall-clock` can run this server",
        UnsupportedReason::NoClient(_) => "pass its path with `--cli`",
    };
    CliError::usage(reason.to_string(), hint)
}

/// Points out known causes of differences.
fn print_backend_notes(ComparisonSetup { plan, real, reference }: &ComparisonSetup<'_>) {
    match (real.backend, reference.backend) {
        (RunBackend::WallClock { .. }, _) => {
            let mut addresses = plan.nodes.iter().map(|node| node.address);
            if let Some(address) = addresses.find(|address| address.ip() != DEFAULT_IP) {
                note(&format!(
                    "real servers all run on this machine, so {address} is mapped to a port on 127.0.0.1"
                ));
            }
        }
        (RunBackend::VirtualTime(servers), RunBackend::Model) => {
            let nearest = servers.version();
            if let Ok(resolved) = Version::resolve(nearest)
                && resolved.version.release() != plan.version().release()
            {
                note(&format!(
                    "the model simulates {}; `--as {nearest}` selects the version closest to {}",
                    plan.servers(),
                    servers.default_title()
                ));
            }
        }
        _ => {}
    }
}

fn to_cli_error(plan: &Plan, error: VerifyError) -> CliError {
    match error {
        VerifyError::WallClock(RealServerError::StepNotAllowed { span, reason, .. }) => {
            invalid_scenario_error(plan, vec![not_allowed_error(reason, span)])
        }
        VerifyError::WallClock(error) => error.into(),
        VerifyError::VirtualTime { error: error @ RunError::Unsupported(_), .. } => {
            run_error(plan, error)
        }
        VerifyError::VirtualTime { .. } => CliError::usage(
            error.to_string(),
            "use `--backend wall-clock` if this server cannot run on virtual time",
        ),
        VerifyError::ThreadPool(error) => jobs::thread_spawn_error(error),
    }
}

fn invalid_scenario_error(plan: &Plan, diagnostics: Vec<Diagnostic>) -> CliError {
    CliError::InvalidScenario(Box::new(Rejected { source: plan.source.clone(), diagnostics }))
}

fn replay(args: &VerifyArgs, set: &[String], seed: Seed) -> String {
    let server = server_option(args.server.as_os_str());
    replay_command(&args.scenario.file, &server, seed, set)
}
