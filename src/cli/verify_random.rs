//! `sim verify --random`: compares the model with a server binary on generated scenarios.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use crate::cli::args::{JobsArgs, VerifyArgs, VerifyFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::progress::{Progress, note_slow_build};
use crate::cli::servers::program_error;
use crate::cli::{jobs, output};
use sim_fuzz::differential::{Campaign, CampaignError, CaseResult, Reference};
use sim_fuzz::report::differential::{DifferentialReport, file_path};
use sim_servers::real_runner::Servers;

impl From<CampaignError> for CliError {
    fn from(error: CampaignError) -> CliError {
        match error {
            CampaignError::Scenario(rejected) => CliError::Rejected(rejected),
            CampaignError::Server(error) => CliError::usage(error.to_string(), ""),
        }
    }
}

pub(super) fn run(args: &VerifyArgs, count: u32, out: &mut dyn io::Write) -> CliResult {
    let first = args.scenario.seed.unwrap_or(1);
    let end = first.checked_add(count.into()).ok_or_else(|| {
        CliError::usage(format!("`--seed {first}` is too large"), "choose a smaller seed")
    })?;
    let directory = args.random.out.as_deref();
    directory.map_or(Ok(()), output::check_unused)?;
    let servers = Servers::single(&args.server).map_err(program_error)?;
    let mut overrides = args.scenario.overrides();
    overrides.retain(|it| *it != format!("seed={first}"));
    let reference = Reference::Binary(&servers);
    let campaign = Campaign { reference, overrides: &overrides, shrinks: !args.random.no_shrink };
    let (server, model) = campaign.titles().map_err(CliError::Rejected)?;
    if let Some(directory) = directory {
        let failed = |error| CliError::Create(directory.display().to_string(), error);
        fs::create_dir_all(directory).map_err(failed)?;
    }

    note_slow_build();
    let progress = Progress::start_logged(move |done| format!("{done} of {count} scenarios"));
    // Save each finding at once, so that an interrupted campaign keeps it.
    let saved = Mutex::new(Ok(()));
    let done = |result: &CaseResult| {
        progress.increment();
        if let Err(error) = save(directory, result) {
            *saved.lock().unwrap_or_else(PoisonError::into_inner) = Err(error);
        }
    };
    let pool = jobs::pool(&JobsArgs { jobs: args.jobs })?;
    let results = pool.install(|| campaign.run(first..end, &done))?;
    drop(progress);

    let report =
        DifferentialReport { server: &server, model: &model, results: &results, directory };
    match args.format {
        VerifyFormat::Text => write!(out, "{report}")?,
        VerifyFormat::Json => report.json(out)?,
    }
    saved.into_inner().unwrap_or_else(PoisonError::into_inner)?;
    let has_failed = results.iter().any(|result| result.verdict.is_failure());
    Ok(if has_failed { ExitStatus::Failure } else { ExitStatus::Success })
}

fn save(directory: Option<&Path>, result: &CaseResult) -> CliResult<()> {
    let (Some(directory), Some(reproducer)) = (directory, &result.reproducer) else {
        return Ok(());
    };
    output::create(&file_path(directory, result), &reproducer.text)
}
