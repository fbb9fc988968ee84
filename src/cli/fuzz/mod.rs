//! `sim fuzz`: searches for fault schedules that violate an invariant, and shrinks them.

mod base;
mod comparison;
mod errors;
mod exhaustive;
mod ignored;
mod junit;
mod listing;
mod on_server;
pub(super) mod panics;
mod printer;
#[cfg(unix)]
mod real;
mod results;
mod shard;
mod show;
mod status;
mod vary;

use std::io;
use std::path::Path;
use std::time::Duration;

use crate::cli::args::{
    FailLevel, FuzzAction, FuzzArgs, FuzzFormat, MergeArgs, SearchArgs, ShrinkArgs,
};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::junit::JunitReport;
use crate::cli::fuzz::printer::ResultPrinter;
use crate::cli::fuzz::status::CampaignStorage;
use crate::cli::input::ScenarioFiles;
use crate::cli::load;
use crate::cli::progress::note_slow_build;
use crate::cli::signal::Signals;
use crate::cli::versions;
use crate::cli::{input, jobs};
use sim_core::{Seed, Version};
use sim_fuzz::driver::directory::{self, CampaignDir, OpenedCampaign};
use sim_fuzz::driver::{
    CampaignOutcome, CampaignRun, CampaignState, GAPS_MAX, Limits, SeedGap, SeedShard,
    ServerRecord, check_same_server,
};
use sim_fuzz::report::{effects, replay};
use sim_fuzz::{
    BaseScenario, Campaign, Effort, FailOn, FaultKind, FuzzedServer, GENERATOR_REVISION, Profile,
    RandomisedSetting, RuleChange, embed_files, shrink_and_classify, trial,
};
use sim_runner::Stopwatch;
use sim_scenario::{units, without_pasted_text};

/// The number of test cases to run if neither `--seeds` nor `--for` is given.
const DEFAULT_CASES: u64 = 10_000;
/// The same for the user's cluster, which needs fewer because it is the same in each. A promise gets
/// more, because its counterexample can be rare.
const SCENARIO_CASES: u64 = 300;
const PROMISE_CASES: u64 = 1_000;
/// The default number of test cases for `--with-each`, which reruns every test case once per rule.
const RULE_EFFECT_CASES: u64 = 200;
/// The shortest `--for` at which an optimised build is recommended.
const LONG_SEARCH_MIN: Duration = Duration::from_secs(1);
/// The exit code for a campaign that has untried test cases or an untested promise.
const INCOMPLETE_EXIT_CODE: u8 = 4;
/// The state of a search that a signal ends during its setup.
const NOT_STARTED: &str = "the search has not started";

pub(super) fn run(args: &FuzzArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    match &args.action {
        Some(FuzzAction::Merge(args)) => merge(args, out),
        Some(FuzzAction::Shrink(args)) => shrink_file(args, out),
        Some(FuzzAction::Report(args)) => results::write_page(args, out),
        None => search(&args.search, out, err),
    }
}

/// Runs `sim fuzz` without a subcommand.
fn search(args: &SearchArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    ignored::warn_about_options(args);
    if let Some(setting) = &args.vary {
        return vary::run(args, setting, out);
    }
    if let Some(id) = &args.show {
        return show::run(id, args, out, err);
    }
    if let Some(new) = &args.on_server
        && let Some(baseline) = &args.comparison.baseline
    {
        return comparison::run(args, new, baseline, out);
    }

    let signals = Signals::watch();
    let (server, campaign) = signals.abort_during(NOT_STARTED, || {
        let server = on_server::probe(args.on_server.as_ref())?;
        let campaign = campaign(args, server.as_ref())?;
        Ok((server, campaign))
    })?;
    panics::remember(&show::command(args, &campaign));
    if args.with_each {
        note_slow_build();
        return measure_rule_effects(&campaign, args, &signals, out);
    }

    // Validate the remaining options before the campaign's directory is touched.
    #[cfg(unix)]
    let replay_servers = signals.abort_during(NOT_STARTED, || real::servers(args))?;
    let shard = shard::parse(args.shard.as_deref(), env_var)?;
    let limits = limits(args, &campaign)?;
    check_has_promises(&campaign, args.fail_on)?;
    let junit = args.junit.as_deref().map(JunitReport::at).transpose()?;

    let mut run = open_campaign(args, campaign, server, shard, &limits, err)?;
    run.token = signals.token();
    choose_early_output(&mut run, args, &limits);
    show::note_unsaved_input(args);
    exhaustive::announce(&run, err)?;
    if run.campaign.profile.exhaustive.is_none() {
        // The message is only informational, so ignore write errors.
        let _ = writeln!(err, "{}", status::announcement(&run, &limits));
    }
    if limits.time.is_none_or(|time| time >= LONG_SEARCH_MIN) {
        note_slow_build();
    }

    let mut replay = show::command(args, &run.campaign);
    if let Some(server) = &run.state.server {
        replay.run_args.extend(server.run_args());
    }
    let mut printer = ResultPrinter {
        out,
        format: args.format,
        is_full: args.full,
        replay,
        base_args: show::base_args(args, &run.campaign),
        reports_early: run.reports_first_failure,
        clock: Stopwatch::start(),
    };
    let (CampaignOutcome { findings, unfinished }, throughput) =
        run.search(&limits, &mut printer)?;
    // The message is only informational, so ignore write errors.
    if !run.campaign.has_failing_procedure() {
        let _ = writeln!(err, "{}", status::throughput(throughput, run.server.is_some()));
    }
    let remaining = run.state.remaining(limits.last_seed);
    let is_cut_short = run.campaign.profile.exhaustive.is_some() && remaining > 0;
    let accepts_missing_cases = unfinished.is_empty() && !is_cut_short;
    let status = results::publish(&run, &findings, &mut printer, junit, accepts_missing_cases)?;
    out.flush()?;

    // Replay the findings on real servers, unless a signal has interrupted the search.
    #[cfg(unix)]
    if let Some(dir) = &run.dir
        && !replay_servers.is_empty()
        && unfinished.is_empty()
    {
        // Keep the text out of the JSON on standard output.
        let log: &mut dyn io::Write = if args.format == FuzzFormat::Json { err } else { out };
        signals.abort_during("the replays on real servers are unfinished", || {
            real::replay_all(&replay_servers, &findings, dir, log)
        })?;
        results::warn_of_kept_files(dir);
    }

    let storage =
        if run.dir.is_some() { CampaignStorage::Directory } else { CampaignStorage::Memory };
    if let Some(signal) = signals.release() {
        return Err(status::interrupted_error(signal, &unfinished, storage));
    }
    let status = results::exit_status(status, &run)?;
    if status == ExitStatus::Success {
        on_server::check_completed(&run.state.stats)?;
        if is_cut_short {
            return Err(status::time_limit_error(remaining, storage));
        }
    }
    Ok(status)
}

fn fail_on(given: Option<FailLevel>, run: &CampaignRun) -> FailOn {
    given.map_or_else(|| run.campaign.default_fail_on(run.state.server.is_some()), FailOn::from)
}

/// Decides which results are printed before the end, and whether the first one ends the search.
fn choose_early_output(run: &mut CampaignRun, args: &SearchArgs, limits: &Limits) {
    if args.format != FuzzFormat::Text {
        return;
    }
    run.reports_early = run.is_long(limits);
    // A short search of failure domains has nothing to shrink, and its table comes first.
    run.reports_first_failure = run.reports_early || !run.campaign.profile.is_survival();

    let has_stated_size = args.seeds.is_some()
        || args.time.is_some()
        || args.shard.is_some()
        || run.campaign.profile.exhaustive.is_some();
    run.stops_at_counterexample = !has_stated_size && args.out.is_none() && !args.full;
}

/// Refuses a gate that no generated test case could fail.
fn check_has_promises(campaign: &Campaign, level: Option<FailLevel>) -> CliResult<()> {
    if level != Some(FailLevel::Promises)
        || campaign.base.as_ref().is_some_and(BaseScenario::has_promises)
    {
        return Ok(());
    }
    let hint = "pass a scenario with an `expect` step that holds without faults, such as \
                `expect workload NAME lost = 0`";
    Err(CliError::usage("`--fail-on promises` needs a promise to test", hint))
}

/// Determines where the search ends from `--for`, `--exhaustive` and `--seeds`.
fn limits(args: &SearchArgs, campaign: &Campaign) -> CliResult<Limits> {
    let time = args.time.as_deref().map(parse_time_limit).transpose()?;
    let last_seed = if let Some(numbers) = exhaustive::case_numbers(campaign) {
        *numbers.end()
    } else if let Some(seeds) = args.seeds {
        seeds.last().0
    } else if time.is_some() {
        u64::MAX
    } else {
        default_case_count(campaign) - 1
    };
    Ok(Limits { time, last_seed })
}

fn default_case_count(campaign: &Campaign) -> u64 {
    match &campaign.base {
        None => DEFAULT_CASES,
        Some(base) if base.has_promises() => PROMISE_CASES,
        Some(_) => SCENARIO_CASES,
    }
}

fn parse_time_limit(text: &str) -> CliResult<Duration> {
    let span = units::positive_duration(text).map_err(|error| {
        let message = format!("invalid `--for {text}`: {}", error.problem);
        CliError::Usage { message, hint: error.hint.unwrap_or_default() }
    })?;
    Ok(Duration::from_micros(span.as_micros()))
}

/// Starts a new campaign, or resumes the one in `--out`.
fn open_campaign(
    args: &SearchArgs,
    campaign: Campaign,
    server: Option<FuzzedServer>,
    shard: SeedShard,
    limits: &Limits,
    err: &mut dyn io::Write,
) -> CliResult<CampaignRun> {
    let is_bounded = campaign.profile.exhaustive.is_some() || limits.time.is_none();
    let first_seed = match exhaustive::case_numbers(&campaign) {
        Some(numbers) => *numbers.start(),
        None => args.seeds.map_or(0, |seeds| seeds.first().0),
    };
    let last_seed = if is_bounded { Some(limits.last_seed) } else { None };
    let mut new_state = CampaignState::new(&campaign, shard, first_seed, last_seed);
    new_state.server = ServerRecord::of(server.as_ref(), args.on_server.as_ref());

    let (dir, state) = match &args.out {
        Some(path) => {
            let OpenedCampaign { dir, state, archive } =
                CampaignDir::open(path, &campaign, new_state)?;
            if let Some(archive) = archive {
                // The message is only informational, so ignore write errors.
                let _ = writeln!(
                    err,
                    "the simulator has changed, so all test cases run again; the earlier \
                     results are now in {}",
                    archive.display()
                );
            }
            if let Some(source) = campaign.base.as_ref().and_then(BaseScenario::source) {
                let files = ScenarioFiles::of(Path::new(&source.file().name));
                dir.write_input(&without_pasted_text(&source.file().text, &files))?;
            }
            results::warn_of_kept_files(&dir);
            (Some(dir), state)
        }
        None => (None, new_state),
    };
    let is_detailed = args.full || args.format == FuzzFormat::Json || dir.is_some();
    let run = CampaignRun::new(campaign, state, jobs::pool(&args.jobs)?);
    Ok(CampaignRun { server, dir, is_detailed, fail_on: fail_on(args.fail_on, &run), ..run })
}

/// Runs `--with-each`, which measures the effect of toggling each version rule.
fn measure_rule_effects(
    campaign: &Campaign,
    args: &SearchArgs,
    signals: &Signals,
    out: &mut dyn io::Write,
) -> CliResult {
    let seeds: Vec<Seed> = match args.seeds {
        Some(seeds) => (seeds.first().0..=seeds.last().0).map(Seed).collect(),
        None => (0..RULE_EFFECT_CASES).map(Seed).collect(),
    };
    let effects = run_to_end(signals, "the rules have not all been compared", || {
        jobs::pool(&args.jobs)?
            .install(|| campaign.rule_effects(&seeds))
            .map_err(CliError::InvalidScenario)
    })?;
    effects::write(&effects, out)?;
    Ok(ExitStatus::Success)
}

/// Runs the last work of a command, which has no partial result. Any signal ends the process.
fn run_to_end<T>(
    signals: &Signals,
    unfinished: &'static str,
    work: impl FnOnce() -> CliResult<T>,
) -> CliResult<T> {
    signals.abort_during(unfinished, || {
        let result = work();
        signals.release();
        result
    })
}

/// Reads an environment variable. The value only selects seeds and never affects a simulation.
#[allow(clippy::disallowed_methods, reason = "not visible to the simulation")]
fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Builds the campaign's profile and base scenario from the command-line arguments.
fn campaign(args: &SearchArgs, server: Option<&FuzzedServer>) -> CliResult<Campaign> {
    let mut campaign = declared_campaign(args, server)?;
    campaign.profile.generator_revision = GENERATOR_REVISION;
    Ok(campaign)
}

/// Like [`campaign`], but the profile still names the generator for which it was written.
fn declared_campaign(args: &SearchArgs, server: Option<&FuzzedServer>) -> CliResult<Campaign> {
    let mut profile = load_profile(args)?;
    if let Some(text) = &args.version {
        let (name, _) = versions::named(text)?;
        profile.version = Some(name);
    }
    for change in profile.rules.iter().filter(|change| change.rule.is_retired()) {
        input::warn(&change.rule.retirement_warning());
    }
    if profile.generator_revision != GENERATOR_REVISION {
        input::warn(&format!(
            "the profile is for generator {}, which is retired; searches use generator {GENERATOR_REVISION}",
            profile.generator_revision
        ));
    }

    if let Some(server) = server {
        on_server::restrict(server, &mut profile)?;
    }

    if args.scenario.is_none() && !args.capture.zone.is_empty() {
        return Err(CliError::usage("there is no cluster to read", "name a file with its listing"));
    }
    let base = match &args.scenario {
        Some(path) => Some(base::load(path, args, &profile)?),
        None => None,
    };
    let mut campaign = Campaign { profile, base };
    if let Some(server) = server {
        on_server::check(server, &campaign)?;
    }
    // `--without` excludes the known weaknesses from the search.
    if args.without.is_some() {
        enable_known_fixes(&mut campaign)?;
    }
    let campaign = exhaustive::apply(args, campaign)?;
    if let Some(base) = &campaign.base
        && campaign.profile.is_survival()
        && base.is_procedure()
    {
        base::validate(base, args, &campaign.profile)?;
    }
    ignored::warn_about_settings(args, &campaign);
    Ok(campaign)
}

/// Resolves `--profile`, which names a built-in profile or a file.
fn load_profile(args: &SearchArgs) -> CliResult<Profile> {
    if let Some(profile) = Profile::named(args.profile_name()) {
        return Ok(profile);
    }

    let Ok(bytes) = input::read(Path::new(args.profile_name())) else {
        let names =
            Profile::BUILT_IN.map(|(name, description)| format!("`{name}` ({description})"));
        let message =
            format!("`{}` is neither a built-in profile nor a readable file", args.profile_name());
        let hint = format!("use {}, or the path of a profile file", names.join(", "));
        return Err(CliError::Usage { message, hint });
    };
    Profile::read(args.profile_name(), &bytes).map_err(CliError::InvalidScenario)
}

/// Turns on AOF and the fixes for all known weaknesses. Explicit rule overrides take precedence.
fn enable_known_fixes(campaign: &mut Campaign) -> CliResult<()> {
    // An upgrade would discard the rule overrides.
    campaign.profile.set_weight(FaultKind::Upgrade, 0);

    // The effective rules depend on the version, the profile and the scenario, so read them from a
    // generated test case.
    let plan = trial::load(&campaign.generate_case(Seed(0))).map_err(CliError::InvalidScenario)?;
    let version = plan.nodes.first().map_or_else(Version::default, |node| node.config.version);
    for fix in RuleChange::fixes(version) {
        let is_overridden = version.overrides().any(|(rule, _)| rule == fix.rule);
        if !is_overridden {
            campaign.profile.rules.push(fix);
        }
    }

    // Enable AOF. Without it, a master can restart empty before any replica is elected, and no
    // protocol fix can prevent that data loss.
    for (name, value) in [("appendonly", "yes"), ("appendfsync", "always")] {
        campaign.profile.settings.retain(|setting| setting.name != name);
        campaign.profile.settings.push(RandomisedSetting::new(name, [value]));
    }
    Ok(())
}

/// Runs `sim fuzz merge`.
fn merge(args: &MergeArgs, out: &mut dyn io::Write) -> CliResult {
    ignored::warn_about_full_json(args.full, args.format);
    let junit = args.junit.as_deref().map(JunitReport::at).transpose()?;
    let signals = Signals::watch();
    let mut run = signals.abort_during("the merge has not started", || open_merged(args))?;
    if let Some(path) = &args.out {
        let dir = CampaignDir::create(path, &run.campaign)?;
        if let Some(text) = args.from.iter().find_map(|shard| directory::input(shard)) {
            dir.write_input(&text)?;
        }
        run.dir = Some(dir);
    }
    run.reports_first_failure =
        args.format == FuzzFormat::Text && !run.campaign.profile.is_survival();
    run.token = signals.token();

    // Any shard can rebuild a finding, because they all have the same settings.
    let dir = args.out.as_ref().unwrap_or(&args.from[0]);
    let mut replay = show::command_for_dir(dir);
    panics::remember(&replay);
    if let Some(server) = &run.state.server {
        replay.run_args.extend(server.run_args());
    }
    let mut printer = ResultPrinter {
        out,
        format: args.format,
        is_full: args.full,
        replay,
        base_args: show::base_args_for_dir(dir, &run.campaign),
        reports_early: run.reports_first_failure,
        clock: Stopwatch::start(),
    };

    let gaps = run.state.gaps();
    let lacks_shards = !gaps.is_empty() && !run.campaign.has_failing_procedure();
    let time_limit = None;
    run.show_counterexample(time_limit, &mut printer)?;
    let CampaignOutcome { findings, unfinished } =
        run.analyse(lacks_shards, time_limit, &mut printer)?;
    let accepts_missing_cases = false;
    let status = results::publish(&run, &findings, &mut printer, junit, accepts_missing_cases)?;
    out.flush()?;

    if let Some(signal) = signals.release() {
        return Err(status::interrupted_error(signal, &unfinished, CampaignStorage::Shards));
    }
    if lacks_shards {
        return Err(missing_shards_error(&gaps));
    }
    let status = results::exit_status(status, &run)?;
    if status == ExitStatus::Success {
        on_server::check_completed(&run.state.stats)?;
    }
    Ok(status)
}

/// Loads the shards as one campaign.
fn open_merged(args: &MergeArgs) -> CliResult<CampaignRun> {
    let (campaign, mut state) = directory::merge_shards(&args.from)?;
    check_has_promises(&campaign, args.fail_on)?;

    let server = on_server::probe(args.on_server.as_ref())?;
    let record = ServerRecord::of(server.as_ref(), args.on_server.as_ref());
    check_same_server(&args.from[0], state.server.as_ref(), record.as_ref())?;
    state.server = record;

    let run = CampaignRun::new(campaign, state, jobs::pool(&args.jobs)?);
    let is_detailed = args.full || args.format == FuzzFormat::Json || args.out.is_some();
    Ok(CampaignRun { server, is_detailed, fail_on: fail_on(args.fail_on, &run), ..run })
}

/// Returns the error for a merge in which some shards are missing or unfinished.
fn missing_shards_error(gaps: &[SeedGap]) -> CliError {
    let mut named: Vec<String> = gaps.iter().map(SeedGap::to_string).collect();
    if gaps.len() == GAPS_MAX {
        named.push("more".to_owned());
    }
    let message = format!("the campaign is incomplete: missing {}", named.join(", "));
    let hint = "rerun the command of each unfinished shard to resume it, then merge again";
    CliError::Partial { message, hint: hint.to_owned(), exit_code: INCOMPLETE_EXIT_CODE }
}

/// Runs `sim fuzz shrink`.
fn shrink_file(args: &ShrinkArgs, out: &mut dyn io::Write) -> CliResult {
    let scenario =
        run_to_end(&Signals::watch(), "the scenario has not been shrunk", || shrunk_text(args))?;
    out.write_all(scenario.as_bytes())?;
    Ok(ExitStatus::Success)
}

fn shrunk_text(args: &ShrinkArgs) -> CliResult<String> {
    let name = load::name(&args.file);
    let text = load::read_hidden(&args.file, &[])?.text;
    // Validate the original text first, so that errors point into the user's file.
    load::load_text(&args.file, &text, &[])?;

    let file = sim_scenario::parse(&name, &text, &[]).map_err(CliError::InvalidScenario)?;
    let file = embed_files(file.clone(), &input::ScenarioFiles::of(&args.file)).unwrap_or(file);
    let as_written = trial::load(&file).map_err(CliError::InvalidScenario)?;
    let file = sim_scenario::with_explicit_waits(&file, &as_written);
    let plan = trial::load(&file).map_err(CliError::InvalidScenario)?;
    let Some(failure) = trial::first_failure(&plan) else {
        let message = format!("{name} does not violate any invariant or expectation");
        let hint = "to be shrunk, a scenario must fail an `expect` step, or violate an invariant \
                    that its last `expect invariants` step checks";
        return Err(CliError::usage(message, hint));
    };

    note_slow_build();
    let scenario = jobs::pool(&args.jobs)?.install(|| {
        match shrink_and_classify(&file, &failure, Effort::Thorough) {
            Some(shrunk) => replay::diagnosed_scenario(&shrunk, &failure),
            None => replay::annotated_scenario(&file, &failure),
        }
    });
    Ok(scenario)
}
