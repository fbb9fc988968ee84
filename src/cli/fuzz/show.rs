//! `sim fuzz --show`: prints a test case or a finding as a scenario, so that it can be replayed.

use std::io;
use std::path::Path;

use crate::cli::args::SearchArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::{directory, exhaustive};
use crate::cli::jobs;
use sim_store::rng::Seed;
use sim_tools::fuzz::campaign::{Campaign, ShrinkCache};
use sim_tools::report::fuzz::{ReplayCommand, finding_id, replay};

/// Prints the test case of a seed, or the shrunk scenario of a finding ID.
pub(super) fn run(id: &str, args: &SearchArgs, out: &mut dyn io::Write) -> CliResult {
    let (seed, hash) = id.split_once('-').map_or((id, None), |(seed, hash)| (seed, Some(hash)));
    let seed = seed.parse().map(Seed).map_err(|_| {
        let hint = "expected a seed such as `42`, or the ID of a finding such as `42-9f3c`";
        CliError::usage(format!("invalid `--show {id}`"), hint)
    })?;
    let (campaign, cache) = match &args.out {
        None => (super::campaign(args)?, ShrinkCache::new()),
        Some(dir) if campaign_args(args).is_empty() => {
            let (campaign, state) = directory::merged(std::slice::from_ref(dir))?;
            (campaign, state.cut)
        }
        Some(_) => {
            let message = "with `--out`, `--show` takes the campaign's settings from the directory";
            return Err(CliError::usage(message, "remove either `--out` or the other arguments"));
        }
    };
    if let Some(last) = exhaustive::last_case(&campaign).filter(|&last| seed.0 > last) {
        let hint = format!("this search has the test cases 0 to {last}");
        return Err(CliError::Usage(format!("invalid `--show {id}`"), hint));
    }
    let text = match hash {
        None => replay::text(&campaign.plan(seed)),
        Some(_) => jobs::pool(&args.jobs)?.install(|| finding(&campaign, &cache, seed, id))?,
    };
    out.write_all(text.as_bytes())?;
    Ok(ExitStatus::Success)
}

/// Returns a finding's scenario. Shrinking is deterministic, so a finding that was not saved can be
/// rebuilt from its seed.
fn finding(campaign: &Campaign, cache: &ShrinkCache, seed: Seed, id: &str) -> CliResult<String> {
    let mut saved = cache.shrunk.iter();
    if let Some(((signature, _), Some(shrunk))) =
        saved.find(|((signature, seed), _)| finding_id(Seed(*seed), signature) == id)
    {
        return Ok(replay::diagnosed(shrunk, signature));
    }
    let tally = campaign.run_one(seed).map_err(CliError::Rejected)?;
    let signature = tally.broken.keys().find(|signature| finding_id(seed, signature) == id);
    let text = signature.and_then(|signature| {
        Some(replay::diagnosed(&campaign.shrink(seed, signature)?, signature))
    });
    text.ok_or_else(|| {
        let hint =
            "pass the scenario and the options of the search that reported it, or its `--out`";
        CliError::usage(format!("this campaign has no finding `{id}`"), hint)
    })
}

/// Returns the replay command for a campaign that is saved in `dir`.
pub(super) fn command_for_dir(dir: &Path) -> ReplayCommand {
    ReplayCommand { fuzz_args: vec!["--out".to_owned(), text(dir)], run_args: Vec::new() }
}

/// Returns the replay command for a search.
pub(super) fn command(args: &SearchArgs) -> ReplayCommand {
    match &args.out {
        Some(dir) => command_for_dir(dir),
        None => ReplayCommand { fuzz_args: campaign_args(args), run_args: Vec::new() },
    }
}

/// Returns the arguments that determine which test case a seed stands for.
fn campaign_args(args: &SearchArgs) -> Vec<String> {
    let options = [
        ("--profile", Some(args.profile.clone()).filter(|name| name != "default")),
        ("--as", args.version.clone()),
        ("--without", args.without.clone()),
    ];
    let set = args.set.iter().map(|setting| ("--set", Some(setting.clone())));
    let options = options
        .into_iter()
        .chain(set)
        .chain(exhaustive::options(&args.schedules))
        .filter_map(|(name, value)| Some([name.to_owned(), value?]));
    args.scenario.as_deref().map(text).into_iter().chain(options.flatten()).collect()
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
