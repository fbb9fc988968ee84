//! `sim page`: writes an HTML page that shows one run, or two side by side.

use std::io;
use std::path::Path;

use crate::cli::args::PageArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus, print_failure};
use crate::cli::load::{hide_passwords, load_text, name, read_hidden, text};
use crate::cli::nodes::named;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::Progress;
use crate::cli::servers::{RealServers, reject_as_option};
use crate::cli::timeline::record_real;
use crate::page::{NODES_MAX, PageData, RecordedRun, write_page};
use sim_engine::NodeNo;
use sim_runner::Sink;
use sim_scenario::ReplacedScenario;
use sim_scenario::plan::Plan;

/// Pages are recognised by their title.
const PAGE_FILES: OutputKind =
    OutputKind { name: "a page written by sim", matches: |text| text.contains("<title>sim") };

/// A run to show on the page.
struct LoadedRun {
    name: String,
    plan: Plan,
    /// The nodes whose shards are shown.
    node_filter: Vec<NodeNo>,
}

/// Runs `sim page`. The page is written even if a run fails, and the worst status is returned.
pub(super) fn run(args: &PageArgs, err: &mut dyn io::Write) -> CliResult {
    let real = args.servers.probe()?;
    let runs = load_runs(args, real.as_ref())?;
    let output = OutputFile::at(&args.output, PAGE_FILES)?;

    let longest = runs.iter().map(|run| &run.plan).max_by_key(|plan| plan.header.limit);
    let progress = Progress::for_run(longest.expect("a page has a run"), None);
    let mut recordings = Vec::new();
    for run in &runs {
        recordings.push(record_run(run, real.as_ref(), &mut progress.sink())?);
    }
    let data: Vec<PageData<'_>> = runs
        .iter()
        .zip(&recordings)
        .map(|(run, recording)| recording.data(&run.name, &run.node_filter).packed())
        .collect();
    output.write(|file| write_page(&data, file))?;
    drop(progress);

    let mut status = ExitStatus::Success;
    for (run, recording) in runs.iter().zip(&recordings) {
        let summary = &recording.trace.summary;
        if let Some(failure) = &summary.failure {
            print_failure(err, &run.plan, failure);
        }
        status = status.max(summary.ending.into());
    }
    Ok(status)
}

/// Loads the scenario and, with `--beside`, the one to compare it with.
fn load_runs(args: &PageArgs, real: Option<&RealServers>) -> CliResult<Vec<LoadedRun>> {
    if real.is_some() {
        reject_model_versions(args)?;
    }

    let mut runs = Vec::new();
    for (name, plan) in load_plans(args, real)? {
        let node_filter = selected_nodes(&args.nodes, &plan)?;
        runs.push(LoadedRun { name, plan, node_filter });
    }
    Ok(runs)
}

/// Returns the name and plan of each run on the page.
fn load_plans(args: &PageArgs, real: Option<&RealServers>) -> CliResult<Vec<(String, Plan)>> {
    let load = |path: &Path, hidden: &ReplacedScenario| match real {
        Some(real) => real.load_text(path, &hidden.text, &hidden.overrides),
        None => load_text(path, &hidden.text, &hidden.overrides),
    };
    let path = &args.scenario.file;
    let mut overrides = args.scenario.overrides();

    let Some(beside) = args.beside.as_deref() else {
        return Ok(vec![(file_name(path), load(path, &read_hidden(path, &overrides)?)?)]);
    };

    // `--beside` is either an override or the path of another scenario.
    let other_path = Path::new(beside);
    if beside.contains('=') && !other_path.exists() {
        let text = text(path)?;
        let plan = load(path, &hide_passwords(path, &text, &overrides)?)?;

        overrides.push(beside.to_owned());
        let changed = hide_passwords(path, &text, &overrides)?;
        let change = &changed.overrides[overrides.len() - 1];
        let changed_name = format!("{} with {change}", file_name(path));
        return Ok(vec![(file_name(path), plan), (changed_name, load(path, &changed)?)]);
    }

    let other_plan = load(other_path, &read_hidden(other_path, &overrides)?)?;
    let plan = load(path, &read_hidden(path, &overrides)?)?;
    Ok(vec![(file_name(path), plan), (file_name(other_path), other_plan)])
}

/// Returns only the file name, so that the page does not leak local paths.
fn file_name(path: &Path) -> String {
    name(path.file_name().unwrap_or_default().as_ref())
}

/// Refuses the options that select a version of the model, which `--server` would ignore.
fn reject_model_versions(args: &PageArgs) -> CliResult<()> {
    reject_as_option(&args.scenario)?;
    let key = args.beside.as_deref().and_then(|change| change.split_once('='));
    if key.is_some_and(|(key, _)| key.trim() == "cluster.version") {
        let message = "`--beside cluster.version=…` cannot be used with `--server`";
        return Err(CliError::usage(message, "to compare two servers, write a page for each"));
    }
    Ok(())
}

/// Resolves `--nodes`.
fn selected_nodes(names: &[String], plan: &Plan) -> CliResult<Vec<NodeNo>> {
    let nodes = named("--nodes", names, plan)?;
    if nodes.len() <= NODES_MAX {
        return Ok(nodes);
    }
    let message =
        format!("a page can show at most {NODES_MAX} nodes, but {} were selected", nodes.len());
    let hint = "each node selects its whole shard, so name only one node per shard".to_owned();
    Err(CliError::Usage { message, hint })
}

fn record_run<'a>(
    run: &'a LoadedRun,
    real: Option<&RealServers>,
    sink: &mut dyn Sink,
) -> CliResult<RecordedRun<'a>> {
    match real {
        Some(real) => {
            RecordedRun::record(sink, |options, sink| record_real(real, &run.plan, options, sink))
        }
        None => Ok(RecordedRun::of(&run.plan, sink)),
    }
}
