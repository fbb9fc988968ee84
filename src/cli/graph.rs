//! `sim graph`: prints network reachability as a Graphviz graph.

use std::io;

use crate::cli::args::GraphArgs;
use crate::cli::error::{CliResult, parse_time, print_failure};
use crate::cli::load::load_to_run;
use crate::cli::progress::Progress;
use sim_engine::{ProcessStatus, Site, World};
use sim_runner::Options;
use sim_scenario::plan::Plan;

pub(super) fn run(args: &GraphArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let plan = load_to_run(&args.scenario)?;
    let until = parse_time("--at", args.at.as_ref(), &plan)?;
    let options = Options { until, ..Options::default() };
    let progress = Progress::for_run(&plan, until);
    let finished = sim_runner::run(&plan, &options, &mut progress.sink());
    let dot = finished.world.graph().to_dot(|site| name(&plan, &finished.world, site));
    drop(progress);

    write!(out, "{dot}")?;
    if let Some(failure) = &finished.summary.failure {
        print_failure(err, &plan, failure);
    }
    Ok(finished.summary.ending.into())
}

/// Returns the label of a network site.
fn name(plan: &Plan, world: &World, site: Site) -> String {
    let Some(node) = site.node() else { return "redis-cli".to_owned() };
    let name = plan.name(node);
    match world.status(node) {
        ProcessStatus::Running | ProcessStatus::Blocked => name,
        ProcessStatus::Down => format!("{name} (down)"),
        ProcessStatus::Starting => format!("{name} (starting)"),
        ProcessStatus::Paused => format!("{name} (paused)"),
        ProcessStatus::Crashing => format!("{name} (crashing)"),
    }
}
