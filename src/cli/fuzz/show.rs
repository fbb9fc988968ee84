//! `sim fuzz --show`: prints a test case or a finding as a scenario, so that it can be replayed.

use std::io::{self, IsTerminal as _};
use std::path::Path;

use crate::cli::args::SearchArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::exhaustive;
use crate::cli::signal::Signals;
use crate::cli::{input, jobs, load};
use sim_core::Seed;
use sim_fuzz::driver::{LAST_RELEASE_WITH_ALL_GENERATORS, RetiredCases, directory};
use sim_fuzz::report::{ReplayCommand, finding_id, replay};
use sim_fuzz::{
    BaseScenario, Campaign, FuzzedServer, GENERATOR_REVISION, Profile, SCRIPT_SEED, ScriptCaseId,
    ShrinkCache, parse_example_id, parse_keyed_case_id, script_failure,
};
use sim_scenario::escape::Escaped;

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
            let _ = writeln!(err, "{}", Escaped(line));
        }
    }
    out.write_all(text.as_bytes())?;
    Ok(ExitStatus::Success)
}

/// Returns the scenario for `id`, which is `SEED` for a test case, `SEED-HASH` for a finding, `SEED-KIND` for an example of harm,
/// `during-SEED-NUMBER` for a fault during the script, or `keys-SEED` for the script with existing keys.
fn scenario_text(id: &str, args: &SearchArgs) -> CliResult<String> {
    if let Some(dir) = &args.out {
        if !campaign_args(args, &args.set).is_empty() {
            let message = "with `--out`, `--show` takes the campaign's settings from the directory";
            return Err(CliError::usage(message, "remove either `--out` or the other arguments"));
        }
        if let Some(text) = directory::stored_case(dir, id)? {
            return Ok(text);
        }
    }

    if let Some((harm, seed)) = parse_example_id(id) {
        let ShownCampaign { campaign, .. } = ShownCampaign::load(args, None)?;
        let file = jobs::pool(&args.jobs)?.install(|| campaign.example_scenario(harm, seed));
        return Ok(replay::text(&file.ok_or_else(|| unknown_id_error(id, args))?));
    }

    if let Some(seed) = parse_keyed_case_id(id) {
        let ShownCampaign { campaign, .. } = ShownCampaign::load(args, None)?;
        let file = campaign.keyed_case(seed).ok_or_else(|| unknown_id_error(id, args))?;
        return Ok(replay::text(&file));
    }

    if let Some(case) = ScriptCaseId::parse(id) {
        let ShownCampaign { campaign, retired, .. } = ShownCampaign::load(args, None)?;
        if let Some(retired) = retired {
            return Err(retired_case(id, retired, args));
        }
        if case.seed.is_none() && args.out.is_none() {
            return Err(retired_id(id, "only retired generators have IDs of this form"));
        }
        let file = campaign.exposure_case(case).ok_or_else(|| unknown_id_error(id, args))?;
        return Ok(replay::text(&file));
    }

    let seed = parse_seed(id)?;
    let server = super::on_server::probe(args.on_server.as_ref())?;
    let ShownCampaign { campaign, cache, can_rebuild, retired } =
        ShownCampaign::load(args, server.as_ref())?;
    let range_error = check_range(&campaign, seed, id, args).err();
    let retired_error = retired.map(|retired| retired_case(id, retired, args));
    let is_finding = id.contains('-');
    if !is_finding {
        return match retired_error.or(range_error) {
            Some(error) => Err(error),
            None => Ok(replay::text(&campaign.generate_case(seed))),
        };
    }

    let pool = jobs::pool(&args.jobs)?;
    let mut text = pool.install(|| saved_scenario(&cache, id));
    if text.is_none() && can_rebuild && range_error.is_none() {
        text = pool.install(|| rebuild_scenario(&campaign, server.as_ref(), seed, id))?;
    }
    super::on_server::check_host(server.as_ref().and_then(FuzzedServer::host_problem))?;
    text.ok_or_else(|| retired_error.or(range_error).unwrap_or_else(|| unknown_id_error(id, args)))
}

fn check_range(campaign: &Campaign, seed: Seed, id: &str, args: &SearchArgs) -> CliResult<()> {
    let Some(numbers) = exhaustive::case_numbers(campaign) else { return Ok(()) };
    if numbers.contains(&seed.0) || seed == SCRIPT_SEED {
        return Ok(());
    }

    let range = format!("this search has the test cases {} to {}", numbers.start(), numbers.end());
    if seed.0 < *numbers.start() && args.out.is_none() {
        return Err(retired_id(
            id,
            &format!("{range}, and only retired generators have lower numbers"),
        ));
    }
    Err(CliError::usage(format!("invalid `--show {id}`"), &range))
}

/// Returns the error for a test case of a campaign or profile that needs retired code.
fn retired_case(id: &str, retired: RetiredCases, args: &SearchArgs) -> CliError {
    let mut hint = format!("run this command with {}", retired.last_release());
    if args.out.is_none() {
        hint += &format!(
            ", or set `generator = {GENERATOR_REVISION}` in the profile if this version has reported the test case"
        );
    }
    CliError::usage(format!("cannot reproduce test case `{id}`: {retired}"), &hint)
}

/// Returns the error for an ID that the current generator never prints.
fn retired_id(id: &str, cause: &str) -> CliError {
    let hint = format!(
        "if an earlier release has reported it, run this command with {LAST_RELEASE_WITH_ALL_GENERATORS}"
    );
    CliError::usage(format!("cannot reproduce test case `{id}`: {cause}"), &hint)
}

fn unknown_id_error(id: &str, args: &SearchArgs) -> CliError {
    let mut hint =
        "pass the scenario and the options of the search that reported it, or its `--out`"
            .to_owned();
    if args.out.is_none() {
        hint +=
            &format!("; for the ID of a retired generator, use {LAST_RELEASE_WITH_ALL_GENERATORS}");
    }
    CliError::usage(format!("this campaign has no finding `{id}`"), &hint)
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
    /// False for a stored campaign that ran on a real server, or that has retired test cases.
    can_rebuild: bool,
    /// Set if the numbers stand for other test cases than `campaign` generates.
    retired: Option<RetiredCases>,
}

impl ShownCampaign {
    fn load(args: &SearchArgs, server: Option<&FuzzedServer>) -> CliResult<ShownCampaign> {
        let Some(dir) = &args.out else {
            let campaign = super::declared_campaign(args, server)?;
            let retired = RetiredCases::of_profile(&campaign);
            // A search with such a profile prints IDs too, and their hash confirms the violation.
            return Ok(ShownCampaign {
                campaign,
                cache: ShrinkCache::new(),
                can_rebuild: true,
                retired,
            });
        };
        let (campaign, state) = directory::merge_shards(std::slice::from_ref(dir))?;
        let retired = state.retired_cases();
        let can_rebuild = state.server.is_none() && retired.is_none();
        Ok(ShownCampaign { campaign, cache: state.shrink_cache, can_rebuild, retired })
    }
}

fn saved_scenario(cache: &ShrinkCache, id: &str) -> Option<String> {
    let mut all = cache.shrunk.iter();
    let ((signature, _), shrunk) =
        all.find(|((signature, seed), _)| finding_id(Seed(*seed), signature) == id)?;
    Some(replay::diagnosed_scenario(shrunk.as_ref()?, signature))
}

/// Recreates the scenario of an unsaved finding by running and shrinking `seed` again, which is
/// deterministic. Returns `None` if that does not yield the finding `id`.
fn rebuild_scenario(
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
        return Ok(
            failure.map(|finding| replay::diagnosed_scenario(&finding.shrunk, &finding.signature))
        );
    }

    let stats = match server {
        Some(server) => server.run_cases(campaign, vec![seed]),
        None => campaign.run_one(seed),
    };
    let stats = stats.map_err(CliError::InvalidScenario)?;
    let signature = stats.violations.keys().find(|signature| finding_id(seed, signature) == id);
    let Some(signature) = signature else { return Ok(None) };

    let shrunk = match server {
        Some(server) => server.shrink_case(&campaign.generate_case(seed), signature),
        None => campaign.shrink_and_classify(seed, signature),
    };
    Ok(shrunk.map(|shrunk| replay::diagnosed_scenario(&shrunk, signature)))
}

/// Returns the replay command for a campaign that is saved in `dir`.
pub(super) fn command_for_dir(dir: &Path) -> ReplayCommand {
    ReplayCommand { fuzz_args: vec!["--out".to_owned(), text(dir)], run_args: Vec::new() }
}

/// Returns the replay command for a search.
pub(super) fn command(args: &SearchArgs, campaign: &Campaign) -> ReplayCommand {
    match &args.out {
        Some(dir) => command_for_dir(dir),
        None => ReplayCommand {
            fuzz_args: campaign_args(args, overrides(campaign)),
            run_args: Vec::new(),
        },
    }
}

/// Prints a note if the replay commands depend on input that cannot be read again.
pub(super) fn note_unsaved_input(args: &SearchArgs) {
    if args.out.is_some() {
        return;
    }

    let mut inputs =
        Vec::from_iter(args.scenario.iter().chain(&args.more_files).map(|path| path.as_path()));
    if Profile::named(args.profile_name()).is_none() {
        inputs.push(Path::new(args.profile_name()));
    }
    if let Some(path) = inputs.into_iter().find(|path| is_stream(path)) {
        let name = load::name(path);
        input::note(&format!(
            "to replay a finding, supply {name} again or search with `--out DIR`"
        ));
    }
}

pub(super) fn is_stream(path: &Path) -> bool {
    input::is_stdin(path) || (path.exists() && !path.is_file())
}

/// Returns the arguments that determine which test case a seed stands for.
pub(super) fn campaign_args(args: &SearchArgs, overrides: &[String]) -> Vec<String> {
    let mut words = input_args(args);
    let units = Vec::from_iter(args.schedules.survive.iter().map(|kind| kind.as_str()));
    match units[..] {
        [] => {}
        ["node", "host", "zone"] => words.push("--survive".to_owned()),
        _ => words.push(format!("--survive={}", units.join(","))),
    }
    words.extend(setting_args(args, overrides));
    words.extend(given_options(exhaustive::options(&args.schedules)));
    words
}

/// Returns the arguments of a random search on the same cluster.
pub(super) fn base_args(args: &SearchArgs, campaign: &Campaign) -> Vec<String> {
    if let Some(dir) = &args.out {
        return base_args_for_dir(dir, campaign);
    }
    [input_args(args), setting_args(args, overrides(campaign))].concat()
}

/// Returns the files and options that describe the cluster.
fn input_args(args: &SearchArgs) -> Vec<String> {
    let files = args.scenario.iter().chain(&args.more_files).map(|path| text(path));
    files.chain(args.capture.words()).collect()
}

/// Like [`base_args`], but for a campaign that is saved in `dir`.
pub(super) fn base_args_for_dir(dir: &Path, campaign: &Campaign) -> Vec<String> {
    let mut words = vec![text(&dir.join(directory::BASE_SCENARIO_FILE))];
    words.extend(given_options([("--as", campaign.profile.version.map(str::to_owned))]));
    words
}

/// Returns the values of `--set`, with stand-ins for any passwords.
pub(super) fn overrides(campaign: &Campaign) -> &[String] {
    campaign.base.as_ref().map_or(&[], BaseScenario::overrides)
}

fn setting_args(args: &SearchArgs, overrides: &[String]) -> Vec<String> {
    let mut options = vec![
        ("--profile", args.profile.clone().filter(|name| name != args.default_profile_name())),
        ("--as", args.version.clone()),
        ("--on-server", args.on_server.as_deref().map(text)),
        ("--without", args.without.clone()),
    ];
    options.extend(overrides.iter().map(|setting| ("--set", Some(setting.clone()))));
    given_options(options)
}

/// Returns each option that has a value, followed by that value.
fn given_options(options: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Vec<String> {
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
