//! `sim fuzz --vary`, which runs the same schedules on each variant of a cluster.

use std::io;
use std::iter::zip;
use std::sync::Arc;

use crate::cli::args::{FuzzFormat, SearchArgs};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::on_server::check_completed;
use crate::cli::fuzz::results::exit_status_of;
use crate::cli::fuzz::{campaign, default_case_count, panics, run_to_end, show, status};
use crate::cli::jobs;
use crate::cli::load::hide_in_overrides;
use crate::cli::progress::{Progress, note_slow_build};
use crate::cli::signal::Signals;
use crate::cli::vary::parse_vary;
use sim_core::Seed;
use sim_fuzz::report::variants::{VariantReport, parse_case_id};
use sim_fuzz::report::{ReplayCommand, replay};
use sim_fuzz::trial::PhaseProgress;
use sim_fuzz::{CampaignStatus, Variants};

/// More columns do not fit on a screen.
const VARIANTS_MAX: usize = 8;
/// The results of every test case are kept, to compare them.
const SEEDS_MAX: u64 = 1_000_000;

pub(super) fn run(args: &SearchArgs, vary: &str, out: &mut dyn io::Write) -> CliResult {
    let (key, values) = parse_vary(vary)?;
    check_arguments(args, key, values.len())?;
    let settings = Vec::from_iter(values.iter().map(|value| format!("{key}={value}")));
    let hidden = hide_in_overrides(&settings)?;
    let values = Vec::from_iter(hidden.iter().map(|shown| shown[key.len() + 1..].to_owned()));

    let signals = Signals::watch();
    let variants = signals.abort_during("the search has not started", || load(args, &settings))?;
    if let Some(id) = &args.show {
        return print_case(&variants, id, out);
    }

    let first = &variants.campaigns[0];
    let common = show::overrides(first).split_last().map_or(&[][..], |(_, common)| common);
    let mut fuzz_args = show::campaign_args(args, common);
    fuzz_args.extend(["--vary".to_owned(), format!("{key}={}", values.join(","))]);
    let replay = ReplayCommand { fuzz_args, run_args: Vec::new() };
    panics::remember(&replay);

    let seeds = match args.seeds {
        Some(seeds) => seeds.first().0..=seeds.last().0,
        None => 0..=default_case_count(first) - 1,
    };
    note_slow_build();
    let results = run_to_end(&signals, "the variants have not all run", || {
        let progress = Arc::new(PhaseProgress::default());
        let shown = Arc::clone(&progress);
        let _line =
            Progress::start_logged(move |_| status::phase("comparing", &shown, "test case"));
        let run = || variants.run(&Vec::from_iter(seeds.map(Seed)), &progress);
        jobs::pool(&args.jobs)?.install(run).map_err(CliError::InvalidScenario)
    })?;

    let campaigns = &variants.campaigns;
    let report =
        VariantReport { key, values: &values, campaigns, results: &results, replay: &replay };
    match args.format {
        FuzzFormat::Text => report.write(out)?,
        FuzzFormat::Json => report.records().iter().try_for_each(|it| writeln!(out, "{it}"))?,
    }
    out.flush()?;

    let statuses = Vec::from_iter(zip(&results, campaigns).map(|(it, own)| it.status(own)));
    if statuses.contains(&CampaignStatus::BrokenPromise) {
        return Ok(ExitStatus::Failure);
    }
    for (variant, status) in zip(&results, statuses) {
        check_completed(&variant.stats)?;
        exit_status_of(status)?;
    }
    Ok(ExitStatus::Success)
}

fn check_arguments(args: &SearchArgs, key: &str, variants: usize) -> CliResult<()> {
    if variants > VARIANTS_MAX {
        let message = format!("`--vary` has {variants} values");
        return Err(CliError::usage(message, &format!("compare at most {VARIANTS_MAX}")));
    }
    if args.seeds.is_some_and(|seeds| seeds.last().0 - seeds.first().0 >= SEEDS_MAX) {
        return Err(CliError::usage("too many seeds for `--vary`", "use at most a million"));
    }
    if key == "seed" || (key == "cluster.version" && args.version.is_some()) {
        let message = format!("`--vary {key}=…` would have no effect");
        return Err(CliError::usage(
            message,
            "`--seeds` and `--as` take precedence over the scenario",
        ));
    }
    if args.scenario.iter().chain(&args.more_files).any(|path| show::is_stream(path)) {
        let message = "`--vary` reads its input once for each value, so that cannot be a pipe";
        return Err(CliError::usage(message, "save the input in a file"));
    }
    Ok(())
}

fn load(args: &SearchArgs, settings: &[String]) -> CliResult<Variants> {
    let mut campaigns = Vec::new();
    for setting in settings {
        let mut args = args.clone();
        args.set.push(setting.clone());
        campaigns.push(campaign(&args, None)?);
    }
    Variants::new(campaigns)
        .map_err(|error| CliError::usage("cannot compare these variants", &error.to_string()))
}

/// Prints the test case with an ID such as `42:2`. A plain seed selects the first variant.
fn print_case(variants: &Variants, id: &str, out: &mut dyn io::Write) -> CliResult {
    let case = parse_case_id(id).or_else(|| Some((id.parse().ok()?, 0)));
    let Some((seed, campaign)) =
        case.and_then(|(seed, index)| Some((seed, variants.campaigns.get(index)?)))
    else {
        let hint = "expected a seed and the number of a value of `--vary`, such as `42:2`";
        return Err(CliError::usage(format!("invalid `--show {id}`"), hint));
    };
    out.write_all(replay::text(&campaign.generate_case(Seed(seed))).as_bytes())?;
    Ok(ExitStatus::Success)
}
