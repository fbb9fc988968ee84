//! `sim verify --random`: compares the model with a server binary on generated scenarios.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use crate::cli::args::{JobsArgs, VerifyArgs, VerifyFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus, write_error};
use crate::cli::load::hide_in_overrides;
use crate::cli::progress::{Progress, note_slow_build};
use crate::cli::servers::program_error;
use crate::cli::{jobs, output};
use sim_fuzz::report::differential::{DifferentialReport, file_path};
use sim_fuzz::{Breadth, CaseResult, DifferentialCampaign, DifferentialError, Reference};
use sim_servers::virtual_time::Servers;

impl From<DifferentialError> for CliError {
    fn from(error: DifferentialError) -> CliError {
        match error {
            DifferentialError::Scenario(rejected) => CliError::InvalidScenario(rejected),
            DifferentialError::Server(error) => CliError::usage(error.to_string(), ""),
        }
    }
}

/// Runs `count` random scenarios on both the model and a real server, and reports the differences.
pub(super) fn run(args: &VerifyArgs, count: u32, out: &mut dyn io::Write) -> CliResult {
    let first_seed = args.scenario.seed.unwrap_or(1);
    let Some(end_seed) = first_seed.checked_add(count.into()) else {
        let message = format!("`--seed {first_seed}` is too large");
        return Err(CliError::usage(message, "choose a smaller seed"));
    };
    let directory = args.keep.as_deref();
    if let Some(directory) = directory {
        output::check_unused(directory)?;
    }

    // Here `--seed` selects the first scenario, so it must not override the seed of each.
    let mut overrides = hide_in_overrides(&args.scenario.overrides())?;
    overrides.retain(|setting| *setting != format!("seed={first_seed}"));

    let servers = Servers::single(&args.server).map_err(program_error)?;
    let reference = Reference::Binary(&servers);
    let campaign = DifferentialCampaign {
        reference,
        overrides: &overrides,
        should_shrink: !args.random.no_shrink,
    };
    let (server, model) = campaign.version_labels().map_err(CliError::InvalidScenario)?;
    if let Some(directory) = directory {
        fs::create_dir_all(directory).map_err(write_error(directory))?;
    }

    note_slow_build();
    let progress = Progress::start_logged(move |done| format!("{done} of {count} scenarios"));
    let save_error = Mutex::new(None);
    let on_result = |result: &CaseResult| {
        progress.increment();
        // Save each finding at once, so that an interrupted campaign keeps it.
        if let Err(error) = save(directory, result) {
            *save_error.lock().unwrap_or_else(PoisonError::into_inner) = Some(error);
        }
    };
    let pool = jobs::pool(&JobsArgs { jobs: args.jobs })?;
    let breadth = if args.random.wide { Breadth::Wide } else { Breadth::Basic };
    let results = pool.install(|| campaign.run(breadth, first_seed..end_seed, &on_result))?;
    drop(progress);

    let report =
        DifferentialReport { server: &server, model: &model, results: &results, directory };
    match args.format {
        VerifyFormat::Text => write!(out, "{report}")?,
        VerifyFormat::Json => report.json(out)?,
    }

    if let Some(error) = save_error.into_inner().unwrap_or_else(PoisonError::into_inner) {
        return Err(error);
    }
    let has_failed = results.iter().any(|result| result.verdict.is_failure());
    Ok(if has_failed { ExitStatus::Failure } else { ExitStatus::Success })
}

fn save(directory: Option<&Path>, result: &CaseResult) -> CliResult<()> {
    let (Some(directory), Some(reproducer)) = (directory, &result.reproducer) else {
        return Ok(());
    };
    output::create(&file_path(directory, result), &reproducer.text)
}
