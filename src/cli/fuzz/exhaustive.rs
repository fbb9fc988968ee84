//! `sim fuzz --exhaustive`: reads the bounds, and announces the size of the search.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::cli::args::{ExhaustiveArgs, SearchArgs, SurvivalKind};
use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::status;
use crate::cli::jobs;
use crate::cli::progress::Progress;
use sim_analysis::domains::DomainKind;
use sim_core::Span;
use sim_fuzz::driver::CampaignRun;
use sim_fuzz::trial::PhaseProgress;
use sim_fuzz::{Campaign, InvalidSearch, SearchBounds, SurvivalOptions};
use sim_scenario::durations::approx_duration;
use sim_scenario::units::plural;

/// Turns `campaign` into an exhaustive search if `--survive` or `--exhaustive` is given.
pub(super) fn apply(search: &SearchArgs, campaign: Campaign) -> CliResult<Campaign> {
    let args = &search.schedules;
    if !args.survive.is_empty() {
        return jobs::pool(&search.jobs)?.install(|| with_survival_search(args, campaign));
    }
    let Some(partitions) = args.exhaustive else { return Ok(campaign) };

    let mut bounds = SearchBounds::up_to(partitions);
    for grid in &mut bounds.grids {
        override_if_given(&mut grid.durations, &args.durations);
        grid.runs_per_schedule = args.runs.unwrap_or(grid.runs_per_schedule);
    }
    override_if_given(&mut bounds.shapes, &args.shapes);
    override_if_given(&mut bounds.gaps, &args.gaps);
    bounds.unit = args.between.unwrap_or(bounds.unit);

    campaign.with_exhaustive_search(bounds).map_err(search_error)
}

fn with_survival_search(args: &ExhaustiveArgs, campaign: Campaign) -> CliResult<Campaign> {
    let mut options = SurvivalOptions::default();
    for &kind in &args.survive {
        match kind {
            SurvivalKind::Domain(unit) => options.units.extend([unit]),
            SurvivalKind::Script => options.fails_on_exposure = true,
        }
    }
    if options.units.is_empty() {
        options.units = [DomainKind::Node, DomainKind::Host, DomainKind::Zone].into();
    }
    options.shapes.extend(&args.shapes);
    options.runs = args.runs;

    let runs = Arc::new(PhaseProgress::default());
    let shown = Arc::clone(&runs);
    let progress =
        Progress::start_logged(move |_| status::phase("running the script", &shown, "seed"));
    let campaign =
        campaign.with_survival_search_and_progress(&options, &runs).map_err(search_error)?;
    drop(progress);

    if options.fails_on_exposure && !campaign.searches_script() {
        let hint = "add the steps of a procedure, such as `failover 7003`, or pass `--survive`";
        return Err(CliError::usage("`--survive=script` needs a script with an operation", hint));
    }
    Ok(campaign)
}

fn override_if_given<T: Copy + Ord>(default: &mut BTreeSet<T>, given: &[T]) {
    if !given.is_empty() {
        *default = given.iter().copied().collect();
    }
}

fn search_error(error: InvalidSearch) -> CliError {
    let hint = match error {
        InvalidSearch::Rejected(rejected) => return CliError::InvalidScenario(rejected),
        InvalidSearch::InvalidLength | InvalidSearch::TooManyPartitions { .. } => {
            "lower `--exhaustive`, pass `--shapes two-way`, or keep nodes together with \
             `--between hosts` or `--between zones`"
        }
        InvalidSearch::TooManyCases => "pass fewer `--durations`, `--gaps` or `--runs`",
        InvalidSearch::NoValidTiming(_) => {
            "only the last partition can be permanent, so add a finite value to `--durations`"
        }
        InvalidSearch::NoPartition(_) => "a partition needs two sides, and a bridge is a third",
        InvalidSearch::UnassignedNodes(_) => {
            "set `host` or `zone` for every node in the scenario, or pass `--survive=node,host` or `--between nodes`"
        }
        InvalidSearch::NoDomain(_) => {
            "set `host` or `zone` for the nodes in the scenario, or pass `--survive=node`"
        }
        InvalidSearch::InvalidBase(_) => "choose a different cluster size in the profile",
    };
    CliError::usage(error.to_string(), hint)
}

/// Prints the size of an exhaustive search, and an estimate of the time that this process needs for
/// its remaining test cases.
pub(super) fn announce(run: &CampaignRun, err: &mut dyn io::Write) -> CliResult<()> {
    let Some(space) = &run.campaign.profile.exhaustive else { return Ok(()) };
    if run.campaign.has_failing_procedure() {
        return Ok(());
    }
    let cases = space.case_count();
    let remaining = run.state.remaining(*space.case_numbers().end());

    let schedules = plural(space.schedule_count() as usize, "schedule");
    let mut size = format!("{schedules} in {}", plural(cases as usize, "test case"));
    if remaining < cases {
        size += &format!(", {remaining} to run here");
    }
    // The messages are only informational, so ignore write errors.
    let _ = writeln!(err, "{size}");

    if run.campaign.profile.is_survival() {
        return Ok(());
    }
    if let Some(estimate) = run.estimate_time(cases, remaining)? {
        let time = approx_duration(estimate.max(Span::secs(1)));
        let jobs = plural(run.thread_pool.current_num_threads(), "job");
        let _ = writeln!(err, "estimated time: {time} with {jobs}, plus the analysis of failures");
    }
    Ok(())
}

/// Returns the options in `args` that were given, each with its value.
pub(super) fn options(args: &ExhaustiveArgs) -> [(&'static str, Option<String>); 6] {
    fn comma_separated(all: &[impl ToString]) -> Option<String> {
        all.iter().map(ToString::to_string).reduce(|list, next| format!("{list},{next}"))
    }
    [
        ("--exhaustive", comma_separated(args.exhaustive.as_slice())),
        ("--durations", comma_separated(&args.durations)),
        ("--gaps", comma_separated(&args.gaps)),
        ("--shapes", comma_separated(&args.shapes)),
        ("--between", comma_separated(args.between.as_slice())),
        ("--runs", comma_separated(args.runs.as_slice())),
    ]
}

/// Returns the numbers of the test cases, or `None` if the campaign is not exhaustive.
pub(super) fn case_numbers(campaign: &Campaign) -> Option<RangeInclusive<u64>> {
    campaign.profile.exhaustive.as_ref().map(|space| space.case_numbers())
}
