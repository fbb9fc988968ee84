//! `sim fuzz --show`: prints a test case or a finding as a scenario, so that it can be replayed.

use std::io::{self, IsTerminal as _};
use std::path::Path;

use crate::cli::args::SearchArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::exhaustive;
use crate::cli::signal::Signals;
use crate::cli::{input, jobs, load};
use sim_fuzz::campaign::exposure::ScriptCaseId;
use sim_fuzz::campaign::script::{SCRIPT_SEED, script_failure};
use sim_fuzz::campaign::{Campaign, ShrinkCache};
use sim_fuzz::driver::directory;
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
    let unfinished = "the scenario has not been printed";
    let text = super::run_to_end(&Signals::watch(), unfinished, || scenario_text(id, args))?;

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

/// Returns the scenario for `id`, which is `SEED` for a test case, `SEED-HASH` for a finding, or
/// `during-SEED-NUMBER` for a fault during the script.
fn scenario_text(id: &str, args: &SearchArgs) -> CliResult<String> {
    if let Some(dir) = &args.out {
        if !campaign_args(args).is_empty() {
            let message = "with `--out`, `--show` takes the campaign's settings from the directory";
            return Err(CliError::usage(message, "remove either `--out` or the other arguments"));
        }
        if let Some(text) = directory::stored_case(dir, id)? {
            return Ok(text);
        }
    }

    if let Some(case) = ScriptCaseId::parse(id) {
        let ShownCampaign { campaign, .. } = ShownCampaign::load(args, None)?;
        let file = campaign
            .exposure_case(case)
            .or_else(|| earlier_campaigns(&campaign, args).find_map(|old| old.exposure_case(case)));
        return Ok(replay::text(&file.ok_or_else(|| unknown_id(id))?));
    }

    let seed = parse_seed(id)?;
    let server = super::on_server::probe(args.on_server.as_ref())?;
    let ShownCampaign { campaign, cache, can_rebuild } =
        ShownCampaign::load(args, server.as_ref())?;
    let range_error = check_range(&campaign, seed, id).err();
    let is_finding = id.contains('-');
    if !is_finding {
        let Some(error) = range_error else { return Ok(replay::text(&campaign.plan(seed))) };
        return before_first_stop(&campaign, args, seed).ok_or(error);
    }

    let pool = jobs::pool(&args.jobs)?;
    let mut text = pool.install(|| saved(&cache, id));
    if text.is_none() && can_rebuild && range_error.is_none() {
        text = pool.install(|| rebuilt(&campaign, server.as_ref(), seed, id))?;
    }
    if text.is_none() {
        text = pool.install(|| of_earlier_release(&campaign, args, server.as_ref(), seed, id));
    }
    super::on_server::check_host(server.as_ref().and_then(FuzzedServer::host_problem))?;
    text.ok_or_else(|| range_error.unwrap_or_else(|| unknown_id(id)))
}

fn check_range(campaign: &Campaign, seed: Seed, id: &str) -> CliResult<()> {
    match exhaustive::numbers(campaign) {
        Some(numbers) if !numbers.contains(&seed.0) && seed != SCRIPT_SEED => {
            let hint =
                format!("this search has the test cases {} to {}", numbers.start(), numbers.end());
            Err(CliError::Usage { message: format!("invalid `--show {id}`"), hint })
        }
        _ => Ok(()),
    }
}

/// Returns the same search with each earlier generator that supports it, the newest first. There are
/// none for a stored campaign, which knows its generator.
fn earlier_campaigns(campaign: &Campaign, args: &SearchArgs) -> impl Iterator<Item = Campaign> {
    let profiles = campaign.profile.with_earlier_generators().into_iter();
    profiles.filter(|_| args.out.is_none()).filter_map(|profile| {
        let ground = campaign.ground.as_ref().map(|base| base.for_generator(&profile));
        exhaustive::apply(args, Campaign { ground: ground.transpose().ok()?, profile }).ok()
    })
}

/// Returns the test case that earlier releases had under a number below those of a procedure.
fn before_first_stop(campaign: &Campaign, args: &SearchArgs, seed: Seed) -> Option<String> {
    let numbers = exhaustive::numbers(campaign).filter(|numbers| seed.0 < *numbers.start())?;
    let earlier =
        earlier_campaigns(campaign, args).find(|earlier| !earlier.profile.has_sixth_generator())?;
    exhaustive::numbers(&earlier).filter(|numbers| numbers.contains(&seed.0))?;
    input::note(&format!(
        "this is a test case of earlier releases; the current ones are {} to {}",
        numbers.start(),
        numbers.end()
    ));
    Some(replay::text(&earlier.plan(seed)))
}

/// Recreates a finding with the newest earlier generator that has it.
fn of_earlier_release(
    campaign: &Campaign,
    args: &SearchArgs,
    server: Option<&FuzzedServer>,
    seed: Seed,
    id: &str,
) -> Option<String> {
    let has_case = |campaign: &Campaign| check_range(campaign, seed, id).is_ok();
    let mut tried = Vec::from_iter(has_case(campaign).then(|| campaign.plan(seed)));
    for earlier in earlier_campaigns(campaign, args).filter(has_case) {
        let case = earlier.plan(seed);
        if tried.contains(&case) {
            continue;
        }

        tried.push(case);
        if let Ok(Some(text)) = rebuilt(&earlier, server, seed, id) {
            return Some(text);
        }
    }
    None
}

fn unknown_id(id: &str) -> CliError {
    let hint = "pass the scenario and the options of the search that reported it, or its `--out`";
    CliError::usage(format!("this campaign has no finding `{id}`"), hint)
}

fn parse_seed(id: &str) -> CliResult<Seed> {
    let digits = id.split_once('-').map_or(id, |(digits, _hash)| digits);
    if digits == "script" && digits != id {
        return Ok(SCRIPT_SEED);
    }
    digits.parse().map(Seed).map_err(|_| {
        let hint = "expected a seed such as `42`, or the ID of a finding such as `42-9f3c`";
        CliError::usage(format!("invalid `--show {id}`"), hint)
    })
}

/// The campaign in which `--show` looks up its argument.
struct ShownCampaign {
    campaign: Campaign,
    cache: ShrinkCache,
    /// False for a stored campaign that ran on a real server.
    can_rebuild: bool,
}

impl ShownCampaign {
    fn load(args: &SearchArgs, server: Option<&FuzzedServer>) -> CliResult<ShownCampaign> {
        let Some(dir) = &args.out else {
            let campaign = super::campaign(args, server)?;
            return Ok(ShownCampaign { campaign, cache: ShrinkCache::new(), can_rebuild: true });
        };
        let (campaign, state) = directory::merged(std::slice::from_ref(dir))?;
        let can_rebuild = state.server.is_none();
        Ok(ShownCampaign { campaign, cache: state.shrink_cache, can_rebuild })
    }
}

fn saved(cache: &ShrinkCache, id: &str) -> Option<String> {
    let mut all = cache.shrunk.iter();
    let ((signature, _), shrunk) =
        all.find(|((signature, seed), _)| finding_id(Seed(*seed), signature) == id)?;
    Some(replay::diagnosed(shrunk.as_ref()?, signature))
}

/// Recreates the scenario of an unsaved finding by running and shrinking `seed` again, which is
/// deterministic. Returns `None` if that does not yield the finding `id`.
fn rebuilt(
    campaign: &Campaign,
    server: Option<&FuzzedServer>,
    seed: Seed,
    id: &str,
) -> CliResult<Option<String>> {
    if seed == SCRIPT_SEED
        && let Some(script) = campaign.script()
    {
        let failure = match server {
            Some(server) => server.script_failure(&script).ok().flatten(),
            None => script_failure(&script),
        };
        let failure = failure.filter(|finding| finding_id(seed, &finding.signature) == id);
        return Ok(failure.map(|finding| replay::diagnosed(&finding.shrunk, &finding.signature)));
    }

    let tally = match server {
        Some(server) => server.run_cases(campaign, vec![seed]),
        None => campaign.run_one(seed),
    };
    let tally = tally.map_err(CliError::Rejected)?;
    let signature = tally.broken.keys().find(|signature| finding_id(seed, signature) == id);
    let Some(signature) = signature else { return Ok(None) };

    let shrunk = match server {
        Some(server) => server.shrink_case(&campaign.plan(seed), signature),
        None => campaign.shrink_and_name(seed, signature),
    };
    Ok(shrunk.map(|shrunk| replay::diagnosed(&shrunk, signature)))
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
    if args.out.is_some() {
        return;
    }

    let mut inputs = Vec::from_iter(args.scenario.as_deref());
    if Profile::named(&args.profile).is_none() {
        inputs.push(Path::new(&args.profile));
    }
    if let Some(path) = inputs.into_iter().find(|path| is_stream(path)) {
        let name = load::name(path);
        input::note(&format!(
            "to replay a finding, supply {name} again or search with `--out DIR`"
        ));
    }
}

fn is_stream(path: &Path) -> bool {
    input::is_stdin(path) || (path.exists() && !path.is_file())
}

/// Returns the arguments that determine which test case a seed stands for.
pub(super) fn campaign_args(args: &SearchArgs) -> Vec<String> {
    let mut words = Vec::from_iter(args.scenario.as_deref().map(text));
    let units = Vec::from_iter(args.schedules.survive.iter().map(|kind| kind.word()));
    match units[..] {
        [] => {}
        ["node", "host", "zone"] => words.push("--survive".to_owned()),
        _ => words.push(format!("--survive={}", units.join(","))),
    }
    words.extend(setting_args(args));
    words.extend(given(exhaustive::options(&args.schedules)));
    words
}

/// Returns the arguments of a random search on the same cluster.
pub(super) fn base_args(args: &SearchArgs, campaign: &Campaign) -> Vec<String> {
    if let Some(dir) = &args.out {
        return base_args_for_dir(dir, campaign);
    }
    args.scenario.as_deref().map(text).into_iter().chain(setting_args(args)).collect()
}

/// Like [`base_args`], but for a campaign that is saved in `dir`.
pub(super) fn base_args_for_dir(dir: &Path, campaign: &Campaign) -> Vec<String> {
    let mut words = vec![text(&dir.join(directory::BASE_SCENARIO))];
    words.extend(given([("--as", campaign.profile.version.map(str::to_owned))]));
    words
}

fn setting_args(args: &SearchArgs) -> Vec<String> {
    let mut options = vec![
        ("--profile", Some(args.profile.clone()).filter(|name| name != "default")),
        ("--as", args.version.clone()),
        ("--on-server", args.on_server.as_deref().map(text)),
        ("--without", args.without.clone()),
    ];
    options.extend(args.set.iter().map(|setting| ("--set", Some(setting.clone()))));
    given(options)
}

/// Returns each option that has a value, followed by that value.
fn given(options: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Vec<String> {
    let mut words = Vec::new();
    for (option, value) in options {
        if let Some(value) = value {
            words.extend([option.to_owned(), value]);
        }
    }
    words
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
