//! `sim fuzz --show`: prints a test case or a finding as a scenario, so that it can be replayed.

use std::io::{self, IsTerminal as _};
use std::path::Path;

use crate::cli::args::SearchArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::{directory, exhaustive};
use crate::cli::{input, jobs, load};
use sim_fuzz::campaign::{Campaign, ShrinkCache};
use sim_fuzz::on_server::FuzzedServer;
use sim_fuzz::profile::Profile;
use sim_fuzz::report::{ReplayCommand, finding_id, replay};
use sim_scenario::visible::Visible;
use sim_store::rng::Seed;

/// Prints the test case of a seed, or the shrunk scenario of a finding ID.
pub(super) fn run(
    id: &str,
    args: &SearchArgs,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    let (seed, hash) = id.split_once('-').map_or((id, None), |(seed, hash)| (seed, Some(hash)));
    let seed = seed.parse().map(Seed).map_err(|_| {
        let hint = "expected a seed such as `42`, or the ID of a finding such as `42-9f3c`";
        CliError::usage(format!("invalid `--show {id}`"), hint)
    })?;
    let server = super::on_server::probe(args.on_server.as_ref())?;
    let mut is_stored_only = false;
    let (campaign, cache) = match &args.out {
        None => (super::campaign(args, server.as_ref())?, ShrinkCache::new()),
        Some(dir) if campaign_args(args).is_empty() => {
            let (campaign, state) = directory::merged(std::slice::from_ref(dir))?;
            is_stored_only = state.server.is_some();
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
        Some(_) => match saved(&cache, id) {
            None if !is_stored_only => {
                jobs::pool(&args.jobs)?.install(|| rebuilt(&campaign, server.as_ref(), seed, id))?
            }
            saved => saved,
        }
        .ok_or_else(|| {
            let hint =
                "pass the scenario and the options of the search that reported it, or its `--out`";
            CliError::usage(format!("this campaign has no finding `{id}`"), hint)
        })?,
    };

    // The explanation is a comment, which `| sim run -` would drop.
    if !io::stdout().is_terminal() {
        for line in text.lines().take_while(|line| line.starts_with('#')) {
            // The message is only informational, so ignore write errors.
            let _ = writeln!(err, "{}", Visible(line));
        }
    }
    out.write_all(text.as_bytes())?;
    Ok(ExitStatus::Success)
}

fn saved(cache: &ShrinkCache, id: &str) -> Option<String> {
    let mut all = cache.shrunk.iter();
    let ((signature, _), shrunk) =
        all.find(|((signature, seed), _)| finding_id(Seed(*seed), signature) == id)?;
    Some(replay::diagnosed(shrunk.as_ref()?, signature))
}

/// Rebuilds a finding that was not saved from its seed. Shrinking is deterministic.
fn rebuilt(
    campaign: &Campaign,
    server: Option<&FuzzedServer>,
    seed: Seed,
    id: &str,
) -> CliResult<Option<String>> {
    let tally = match server {
        Some(server) => server.run(campaign, vec![seed], &|| false),
        None => campaign.run_one(seed),
    };
    let tally = tally.map_err(CliError::Rejected)?;
    let signature = tally.broken.keys().find(|signature| finding_id(seed, signature) == id);
    Ok(signature.and_then(|signature| {
        let shrunk = match server {
            Some(server) => server.shrink(&campaign.plan(seed), signature, &|| false),
            None => campaign.shrink(seed, signature),
        };
        Some(replay::diagnosed(&shrunk?, signature))
    }))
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

/// Prints a note if the replay commands depend on input that cannot be read again.
pub(super) fn note_unsaved_input(args: &SearchArgs) {
    let profile = Profile::named(&args.profile).is_none().then(|| Path::new(&args.profile));
    let paths = args.scenario.as_deref().into_iter().chain(profile);
    let mut streams = paths.filter(|it| input::is_stdin(it) || (it.exists() && !it.is_file()));
    if let Some(path) = streams.next().filter(|_| args.out.is_none()) {
        let name = load::name(path);
        input::note(&format!(
            "to replay a finding, supply {name} again or search with `--out DIR`"
        ));
    }
}

/// Returns the arguments that determine which test case a seed stands for.
fn campaign_args(args: &SearchArgs) -> Vec<String> {
    let options = [
        ("--profile", Some(args.profile.clone()).filter(|name| name != "default")),
        ("--as", args.version.clone()),
        ("--on-server", args.on_server.as_deref().map(text)),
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
