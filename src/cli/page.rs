//! `sim page`: writes an HTML page that shows one run, or two side by side.

use std::io;
use std::path::Path;

use crate::cli::args::PageArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus, print_failure};
use crate::cli::load::{load_changed, load_text, name, text};
use crate::cli::nodes::named;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::{Progress, ProgressSink};
use crate::cli::servers::{RealServers, refuse_as};
use crate::cli::timeline::record_real;
use crate::page::{Data, NODES_MAX, RecordedRun, write_page};
use sim_engine::network::NodeNo;
use sim_runner::runner::record::Silence;
use sim_scenario::plan::Plan;

/// Pages are recognised by their title.
const PAGES: OutputKind =
    OutputKind { name: "a page written by sim", matches: |text| text.contains("<title>sim") };

/// A run to show on the page.
struct LoadedRun {
    name: String,
    plan: Plan,
    /// The nodes whose shards are shown.
    only: Vec<NodeNo>,
}

pub(super) fn run(args: &PageArgs, err: &mut dyn io::Write) -> CliResult {
    let real = args.servers.probe()?;
    let runs = load_runs(args, real.as_ref())?;
    let output = OutputFile::at(&args.output, PAGES)?;
    let played = runs.iter().map(|run| play(run, real.as_ref()));
    let played: Vec<RecordedRun<'_>> = played.collect::<CliResult<_>>()?;
    let pairs = runs.iter().zip(&played);
    let shown: Vec<Data<'_>> =
        pairs.clone().map(|(run, played)| played.data(&run.name, &run.only)).collect();
    output.write(|file| write_page(&shown, file))?;
    let mut outcome = ExitStatus::Success;
    for (run, RecordedRun { story, .. }) in pairs {
        if let Some(failure) = &story.summary.failure {
            print_failure(err, &run.plan, failure);
        }
        outcome = outcome.max(story.summary.ending.into());
    }
    Ok(outcome)
}

/// Loads the scenario and, with `--beside`, the one to compare it with.
fn load_runs(args: &PageArgs, real: Option<&RealServers>) -> CliResult<Vec<LoadedRun>> {
    let load_text = |path: &Path, text: &[u8], overrides: &[String]| match real {
        Some(real) => real.load_text(path, text, overrides),
        None => load_text(path, text, overrides),
    };
    let load = |path: &Path| load_text(path, &text(path)?, &args.scenario.overrides());
    if real.is_some() {
        refuse_model_versions(args)?;
    }
    // Use only the file name, so that the page does not leak local paths.
    let file_name = |path: &Path| name(path.file_name().unwrap_or_default().as_ref());
    let first = file_name(&args.scenario.file);
    let plans = match args.beside.as_deref() {
        None => vec![(first, load(&args.scenario.file)?)],
        Some(change) if change.contains('=') && !Path::new(change).exists() => {
            let [plan, changed] = load_changed(&args.scenario, change, load_text)?;
            let second = format!("{first} with {change}");
            vec![(first, plan), (second, changed)]
        }
        Some(file) => {
            let other = Path::new(file);
            let second = load(other)?;
            vec![(first, load(&args.scenario.file)?), (file_name(other), second)]
        }
    };
    let page_run = |(name, plan): (String, Plan)| -> CliResult<LoadedRun> {
        Ok(LoadedRun { name, only: selected_nodes(&args.nodes, &plan)?, plan })
    };
    plans.into_iter().map(page_run).collect()
}

/// Refuses the options that select a version of the model, which `--server` would ignore.
fn refuse_model_versions(args: &PageArgs) -> CliResult<()> {
    refuse_as(&args.scenario)?;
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
    Err(CliError::Usage(message, hint))
}

fn play<'a>(run: &'a LoadedRun, real: Option<&RealServers>) -> CliResult<RecordedRun<'a>> {
    let progress = &Progress::of_run(&run.plan, None);
    let sink = &mut ProgressSink { sink: Silence, progress };
    match real {
        Some(real) => {
            RecordedRun::record(sink, |options, sink| record_real(real, &run.plan, options, sink))
        }
        None => Ok(RecordedRun::of(&run.plan, sink)),
    }
}
