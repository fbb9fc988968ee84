//! `sim fuzz`: searches for fault schedules that violate an invariant, and shrinks them.

mod base;
mod budget;
mod directory;
mod earlier;
mod exhaustive;
mod on_server;
mod part;
mod printer;
mod promise;
#[cfg(unix)]
mod real;
mod search;
mod seeds;
mod show;

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::time::Duration;

use crate::cli::args::{FuzzAction, FuzzArgs, MergeArgs, ReportArgs, SearchArgs, ShrinkArgs};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::directory::{CampaignDir, CampaignState};
use crate::cli::fuzz::on_server::ServerRecord;
use crate::cli::fuzz::part::SeedShard;
use crate::cli::fuzz::printer::ResultPrinter;
use crate::cli::fuzz::promise::PromiseAnswer;
use crate::cli::fuzz::search::{CampaignRun, Limits};
use crate::cli::fuzz::seeds::{GAPS_MAX, Gap};
use crate::cli::load;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::note_slow_build;
use crate::cli::signal::Signals;
use crate::cli::versions;
use crate::cli::{input, jobs};
use sim_fuzz::campaign::{Campaign, Finding};
use sim_fuzz::cause::RuleChange;
use sim_fuzz::kind::FaultKind;
use sim_fuzz::on_server::FuzzedServer;
use sim_fuzz::profile::{Profile, VariedSetting};
use sim_fuzz::report::exhaustive::verdict;
use sim_fuzz::report::{
    CampaignReport, FuzzReport, ReplayCache, ReportContext, counterexample, effects, page, remedy,
    replay,
};
use sim_fuzz::{Signature, embed_files, shrink, trial};
use sim_scenario::units;
use sim_store::rng::Seed;
use sim_store::rules::Version;

/// The number of test cases to run if neither `--seeds` nor `--for` is given.
const DEFAULT_CASES: u64 = 10_000;
/// The default number of test cases for `--with-each`, which reruns every test case once per rule.
const WITH_EACH: u64 = 200;
/// The shortest `--for` at which an optimised build is recommended.
const LONG_SEARCH: Duration = Duration::from_secs(1);
/// The exit code for a merged campaign or an exhaustive search that has untried test cases.
const INCOMPLETE: u8 = 4;

const TEXT_REPORT: &str = "report.txt";
const HTML_REPORT: &str = "report.html";

const REPORTS: OutputKind = OutputKind {
    name: "a `sim fuzz` report",
    matches: |text| {
        // Older builds used the second title.
        text.contains("<title>sim fuzz report") || text.contains("<title>What sim fuzz has found")
    },
};

pub(super) fn run(args: &FuzzArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    match &args.action {
        Some(FuzzAction::Merge(args)) => merge(args, out),
        Some(FuzzAction::Shrink(args)) => shrink_file(args, out),
        Some(FuzzAction::Report(args)) => write_report(args, out),
        None => search(&args.search, out, err),
    }
}

fn search(args: &SearchArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    if let Some(id) = &args.show {
        return show::run(id, args, out, err);
    }
    let server = on_server::probe(args.on_server.as_ref())?;
    let campaign = campaign(args, server.as_ref())?;
    if args.with_each {
        note_slow_build();
        return with_each(&campaign, args, out);
    }
    #[cfg(unix)]
    let servers = real::servers(args)?;
    let part = SeedShard::of(args.shard.as_deref(), variable)?;
    let first = args.seeds.map_or(0, |seeds| seeds.first().0);
    let time = args.time.as_deref().map(|text| {
        units::positive(text).map(|span| Duration::from_micros(span.as_micros())).map_err(|error| {
            let message = format!("invalid `--for {text}`: {}", error.problem);
            CliError::Usage(message, error.hint.unwrap_or_default())
        })
    });
    let last_case = exhaustive::last_case(&campaign);
    let limits = Limits {
        time: time.transpose()?,
        last: match (last_case.or(args.seeds.map(|seeds| seeds.last().0)), &args.time) {
            (Some(last), _) => last,
            (None, Some(_)) => u64::MAX,
            (None, None) => DEFAULT_CASES - 1,
        },
    };
    let signals = Signals::watch();
    let last = last_case.or(limits.time.is_none().then_some(limits.last));
    let mut new = CampaignState::new(&campaign, part, first, last);
    new.server = ServerRecord::of(server.as_ref(), args.on_server.as_ref());
    let (dir, state) = match &args.out {
        Some(path) => CampaignDir::open(path, &campaign, new, err)?,
        None => (None, new),
    };
    let mut replay = show::command(args);
    replay.run_args.extend(state.server.iter().flat_map(ServerRecord::run_args));
    let mut printer = ResultPrinter { out, format: args.format, is_full: args.full, replay };
    let is_detailed = printer.is_detailed() || dir.is_some();
    let mut run = CampaignRun {
        campaign,
        server,
        state,
        dir,
        jobs: jobs::pool(&args.jobs)?,
        signals,
        is_detailed,
        answer: PromiseAnswer::default(),
        replays: ReplayCache::default(),
    };
    show::note_unsaved_input(args);
    exhaustive::announce(&run, err)?;
    if limits.time.is_none_or(|time| time >= LONG_SEARCH) {
        note_slow_build();
    }
    let (findings, interruption) = run.search(&limits, &mut printer, err)?;
    let outcome = report(&run, &findings, interruption.is_some(), &mut printer)?;
    #[cfg(unix)]
    if let Some(folder) = run.dir.as_ref().filter(|_| !servers.is_empty()) {
        out.flush()?;
        match run.signals.release() {
            None if args.format == crate::cli::args::FuzzFormat::Json => {
                real::try_all(&servers, &findings, folder, err)?
            }
            None => real::try_all(&servers, &findings, folder, out)?,
            Some(signal) if interruption.is_none() => {
                return Err(CliError::ChildExited(signal.exit_code()));
            }
            Some(_) => {}
        }
    }
    match interruption {
        Some(interruption) => Err(interruption.error(run.dir.is_some())),
        None if outcome == ExitStatus::Success => {
            on_server::check_completed(&run.state.tally).map(|()| outcome)
        }
        None => Ok(outcome),
    }
}

/// Runs `--with-each`, which measures the effect of toggling each version rule.
fn with_each(campaign: &Campaign, args: &SearchArgs, out: &mut dyn io::Write) -> CliResult {
    let (first, last) = args.seeds.map_or((0, WITH_EACH - 1), |it| (it.first().0, it.last().0));
    let seeds: Vec<Seed> = (first..=last).map(Seed).collect();
    let effects =
        jobs::pool(&args.jobs)?.install(|| campaign.effects(&seeds)).map_err(CliError::Rejected)?;
    effects::write(&effects, out)?;
    Ok(ExitStatus::Success)
}

/// Reads an environment variable. The value only selects seeds and never affects a simulation.
#[allow(clippy::disallowed_methods, reason = "not visible to the simulation")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Returns true if the campaign in `dir` was started with the first release's default profile.
fn uses_first_default(dir: &Path) -> bool {
    directory::profile(dir).is_some_and(|mut profile| {
        profile.version = None;
        profile == Profile::first_default()
    })
}

/// Builds the campaign's profile and base scenario from the command-line arguments.
fn campaign(args: &SearchArgs, server: Option<&FuzzedServer>) -> CliResult<Campaign> {
    let mut profile = match Profile::named(&args.profile) {
        Some(_)
            if args.profile == "default" && args.out.as_deref().is_some_and(uses_first_default) =>
        {
            Profile::first_default()
        }
        Some(profile) => profile,
        None => {
            let path = Path::new(&args.profile);
            let bytes = input::read(path).map_err(|_| {
                let names = Profile::NAMED.map(|(name, what)| format!("`{name}` ({what})"));
                let message =
                    format!("`{}` is neither a built-in profile nor a readable file", args.profile);
                CliError::Usage(
                    message,
                    format!("use {}, or the path of a profile file", names.join(", ")),
                )
            })?;
            Profile::read(&args.profile, &bytes).map_err(CliError::Rejected)?
        }
    };
    if let Some(name) = &args.version {
        profile.version = Some(versions::named(name)?.0);
    }
    for change in profile.rules.iter().filter(|change| change.rule.is_retired()) {
        input::warn(&change.rule.retirement_warning());
    }
    // A stored campaign keeps the generator that it was started with.
    if args.out.as_deref().and_then(directory::profile).is_some_and(|it| it.is_first_generator()) {
        profile.use_first_generator();
    }
    if let Some(server) = server {
        on_server::restrict(server, &mut profile)?;
    }
    let base = args.scenario.as_ref().map(|path| base::load(path, &args.set, &profile));
    let mut campaign = Campaign { profile, ground: base.transpose()? };
    if let Some(server) = server {
        on_server::check(server, &campaign)?;
    }
    if args.without.is_some() {
        enable_known_fixes(&mut campaign)?;
    }
    exhaustive::apply(&args.schedules, campaign)
}

/// Turns on AOF and the fixes for all known weaknesses. Explicit rule overrides take precedence.
fn enable_known_fixes(campaign: &mut Campaign) -> CliResult<()> {
    // An upgrade would discard the rule overrides.
    campaign.profile.set_weight(FaultKind::Upgrade, 0);
    // The effective rules depend on the version, the profile and the scenario, so read them from a
    // generated test case.
    let plan = trial::load(&campaign.plan(Seed(0))).map_err(CliError::Rejected)?;
    let version = plan.nodes.first().map_or_else(Version::default, |node| node.config.version);
    let is_overridden =
        |change: &RuleChange| version.changes().any(|(rule, _)| rule == change.rule);
    let fixes = RuleChange::fixes(version).into_iter().filter(|change| !is_overridden(change));
    campaign.profile.rules.extend(fixes);
    // Enable AOF. Without it, a master can restart empty before any replica is elected, and no
    // protocol fix can prevent that data loss.
    for (name, value) in [("appendonly", "yes"), ("appendfsync", "always")] {
        campaign.profile.settings.retain(|setting| setting.name != name);
        campaign.profile.settings.push(VariedSetting::new(name, [value]));
    }
    Ok(())
}

/// Prints the report, and saves the full one in the campaign's directory.
fn report(
    run: &CampaignRun,
    findings: &[Finding],
    was_interrupted: bool,
    printer: &mut ResultPrinter<'_>,
) -> CliResult {
    let CampaignRun { campaign, state, answer, replays, .. } = run;
    let tally = &state.tally;
    let details = run.dir.as_ref().map(|dir| dir.path().join(TEXT_REPORT));
    let context =
        &ReportContext { replay: printer.replay.clone(), details, ..context(campaign, state) };
    let first = answer.counterexample.as_ref();
    let campaign = replayable(campaign, state);
    let report =
        CampaignReport { tally, findings, context, replays, campaign, counterexample: first };

    let folder = run.dir.as_ref().map(CampaignDir::findings);
    if let Some(dir) = &run.dir {
        let mut opening = String::new();
        opening.extend(first.map(|first| counterexample::text(first, &context.replay, replays)));
        opening.extend(answer.remedy.as_ref().map(remedy::text));
        dir.write(HTML_REPORT, &page::render(&report, &opening))?;

        let mut text = opening.into_bytes();
        report.write_full(folder.as_deref(), &mut text)?;
        dir.write(TEXT_REPORT, &String::from_utf8_lossy(&text))?;
    }

    let is_complete = !was_interrupted && state.gaps().is_empty() && tally.incomplete.is_empty();
    printer.results(&report, folder.as_deref(), is_complete)?;
    if !context.failed_promises.is_empty() {
        return Ok(ExitStatus::Failure);
    }
    Ok(FuzzReport { tally, findings }.worst_new().map_or(ExitStatus::Success, ExitStatus::from))
}

/// Returns the campaign if its results come from the current model.
fn replayable<'a>(campaign: &'a Campaign, state: &CampaignState) -> Option<&'a Campaign> {
    (state.server.is_none() && !state.is_of_earlier_checker()).then_some(campaign)
}

/// Returns the context that all forms of the report share.
fn context(campaign: &Campaign, state: &CampaignState) -> ReportContext {
    let is_promised =
        |it: &&Signature| it.is_crash() || campaign.ground.iter().any(|base| base.promises(it));
    let failed_promises: Vec<Signature> =
        state.tally.broken.keys().filter(is_promised).cloned().collect();
    let has_promises = campaign.ground.iter().any(|base| base.has_promises());
    let notes = match &campaign.profile.exhaustive {
        _ if state.is_of_earlier_checker() => earlier::NOTE.map(str::to_owned).into(),
        Some(space) => verdict(space, &state.tally),
        None if has_promises && failed_promises.is_empty() => {
            vec!["The scenario's `expect` steps did not fail in any test case.".to_owned()]
        }
        None => Vec::new(),
    };
    let notes =
        [state.server.iter().flat_map(|it| it.notes(&state.tally)).collect(), notes].concat();
    ReportContext { notes, failed_promises, ..ReportContext::default() }
}

/// Runs `sim fuzz merge`.
fn merge(args: &MergeArgs, out: &mut dyn io::Write) -> CliResult {
    let (campaign, mut state) = directory::merged(&args.from)?;
    let server = on_server::probe(args.on_server.as_ref())?;
    let record = ServerRecord::of(server.as_ref(), args.on_server.as_ref());
    on_server::check_same(&args.from[0], state.server.as_ref(), record.as_ref())?;
    state.server = record;
    let dir = args.out.as_ref().map(|path| CampaignDir::create(path, &campaign)).transpose()?;
    let jobs = jobs::pool(&args.jobs)?;
    let mut search = CampaignRun {
        campaign,
        server,
        state,
        dir,
        jobs,
        signals: Signals::watch(),
        is_detailed: true,
        answer: PromiseAnswer::default(),
        replays: ReplayCache::default(),
    };
    // Any shard can rebuild a finding, because they all have the same settings.
    let mut replay = show::command_for_dir(args.out.as_ref().unwrap_or(&args.from[0]));
    replay.run_args.extend(search.state.server.iter().flat_map(ServerRecord::run_args));
    let mut printer = ResultPrinter { out, format: args.format, is_full: args.full, replay };

    let gaps = search.state.gaps();
    search.show_counterexample(None, &mut printer)?;
    let (findings, interruption) = search.analyse(!gaps.is_empty(), None, &mut printer)?;
    let outcome = report(&search, &findings, interruption.is_some(), &mut printer)?;
    match interruption {
        Some(interruption) => Err(interruption.error(false)),
        None if gaps.is_empty() && outcome == ExitStatus::Success => {
            on_server::check_completed(&search.state.tally).map(|()| outcome)
        }
        None if gaps.is_empty() => Ok(outcome),
        None => Err(incomplete(&gaps)),
    }
}

/// Runs `sim fuzz report`.
fn write_report(args: &ReportArgs, out: &mut dyn io::Write) -> CliResult {
    let (campaign, mut state) = directory::merged(std::slice::from_ref(&args.from))?;
    let path = args.output.clone().unwrap_or_else(|| args.from.join(HTML_REPORT));
    let output = OutputFile::at(&path, REPORTS)?;
    let is_complete = Cell::new(true);
    let findings = earlier::findings(&state).unwrap_or_else(|| {
        state.begin_shrinking();
        if state.server.is_some() {
            let (findings, are_all) = FuzzedServer::stored_findings(&state.tally, &mut state.cut);
            is_complete.set(are_all);
            return findings;
        }
        campaign.findings(&state.tally, &mut state.cut, || {
            is_complete.set(false);
            false
        })
    });
    let report = CampaignReport {
        tally: &state.tally,
        findings: &findings,
        context: &context(&campaign, &state),
        replays: &ReplayCache::default(),
        campaign: replayable(&campaign, &state),
        counterexample: None,
    };
    let text = page::render(&report, "");
    output.write(|file| file.write_all(text.as_bytes()))?;
    writeln!(out, "{}", path.display())?;
    if !is_complete.get() {
        writeln!(
            out,
            "the report is incomplete because some failures have not been shrunk; rerun the \
                campaign to finish"
        )?;
    }
    Ok(ExitStatus::Success)
}

/// Returns the error for a merge in which some shards are missing or unfinished.
fn incomplete(gaps: &[Gap]) -> CliError {
    let mut named: Vec<String> = gaps.iter().map(Gap::to_string).collect();
    if gaps.len() == GAPS_MAX {
        named.push("more".to_owned());
    }
    let message = format!("the campaign is incomplete: missing {}", named.join(", "));
    let hint = "rerun the command of each unfinished shard to resume it, then merge again";
    CliError::Partial(message, hint.to_owned(), INCOMPLETE)
}

/// Runs `sim fuzz shrink`.
fn shrink_file(args: &ShrinkArgs, out: &mut dyn io::Write) -> CliResult {
    let name = load::name(&args.file);
    let text = load::text(&args.file)?;
    load::load_quietly(&args.file, &text, &[])?;
    let file = sim_scenario::parse(&name, &text, &[]).map_err(CliError::Rejected)?;
    let file = embed_files(file.clone(), &input::ScenarioFiles::of(&args.file)).unwrap_or(file);
    let plan = trial::load(&file).map_err(CliError::Rejected)?;
    let Some(target) = &trial::first_failure(&plan) else {
        let message = format!("{name} does not violate any invariant or expectation");
        let hint = "to be shrunk, a scenario must fail an `expect` step, or violate an invariant that its last `expect invariants` step checks";
        return Err(CliError::usage(message, hint));
    };
    note_slow_build();
    let shrunk = jobs::pool(&args.jobs)?.install(|| shrink::shrink(&file, target));
    let text = match shrunk {
        Some(shrunk) => replay::diagnosed(&shrunk, target),
        None => replay::annotated(&file, target),
    };
    out.write_all(text.as_bytes())?;
    Ok(ExitStatus::Success)
}
