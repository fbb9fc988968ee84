//! Selects the scenarios that a comparison runs before its search, and loads them for both builds.

use std::path::{Path, PathBuf};

use crate::built_in::BuiltIn;
use crate::cli::args::{ComparisonStage, SearchArgs, version_key};
use crate::cli::error::{CliError, CliResult};
use crate::cli::load;
use crate::cli::test::discover::{self, DiscoveredScenarios};
use crate::cli::warnings::print_warnings;
use sim_core::SharedSort;
use sim_fuzz::{Build, BuildPair, CaseId, ComparedCase, Suite};
use sim_runner::warnings::ScenarioWarnings;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::preflight;

pub(super) fn load(args: &SearchArgs, builds: &BuildPair) -> CliResult<Suite> {
    let options = &args.comparison;
    let has_selection = !options.suite.is_empty() || !options.filter.is_empty();
    let is_wanted = match options.only {
        Some(ComparisonStage::Search | ComparisonStage::Outcomes) if has_selection => {
            let message = "this stage of `--only` cannot be used with `--suite` or `--filter`";
            return Err(CliError::usage(message, "remove one of the options"));
        }
        Some(ComparisonStage::Suite) if args.seeds.is_some() || args.scenario.is_some() => {
            let message = "`--only suite` cannot be used with `--seeds` or a base scenario";
            let hint = "both apply only to the search; select scenarios with `--suite` or `-k`";
            return Err(CliError::usage(message, hint));
        }
        Some(stage) => stage == ComparisonStage::Suite,
        // A base scenario asks about one cluster, which the built-in suite does not test.
        None => has_selection || args.scenario.is_none(),
    };
    let mut suite = Suite::default();
    if !is_wanted {
        return Ok(suite);
    }

    let found = if options.suite.is_empty() {
        conformance_suite()
    } else {
        discover::scenarios(&options.suite)?
    };
    let compares_replies = builds.is_same_series() && !options.failures_only;
    for path in discover::filter(&found, &options.filter)? {
        add(&mut suite, path, builds, compares_replies)?;
    }
    Ok(suite)
}

/// Returns the scenarios of all topics in turn, so that a bug that breaks a whole topic shows early.
fn conformance_suite() -> DiscoveredScenarios {
    let mut ranked: Vec<(usize, PathBuf)> = Vec::new();
    for scenario in BuiltIn::conformance() {
        let path = PathBuf::from(format!("@{}", scenario.name()));
        let rank = ranked.iter().filter(|(_, other)| other.parent() == path.parent()).count();
        ranked.push((rank, path));
    }

    ranked.shared_sort();
    let files = ranked.into_iter().map(|(_, path)| path).collect();
    DiscoveredScenarios { files, ..DiscoveredScenarios::default() }
}

fn add(
    suite: &mut Suite,
    path: &Path,
    builds: &BuildPair,
    compares_replies: bool,
) -> CliResult<()> {
    let id = CaseId::Suite(discover::display_name(path));
    let text = load::read_hidden(path, &[])?.text;
    if let Some(reason) = declared_skip(&text, builds) {
        suite.skipped.push((id, reason));
        return Ok(());
    }

    let new = load::load_quietly(path, &text, &[version_key(builds.new.version())])?;
    print_warnings(&new, &ScenarioWarnings::for_real_servers(&new));
    let baseline = load::load_quietly(path, &text, &[version_key(builds.baseline.version())])?;
    match skip_reason(&new, &builds.new).or_else(|| skip_reason(&baseline, &builds.baseline)) {
        Some(reason) => suite.skipped.push((id, reason)),
        None if compares_replies => {
            suite.cases.push((id, ComparedCase::with_replies(new, baseline)))
        }
        None => suite.cases.push((id, ComparedCase::as_written(new, baseline))),
    }
    Ok(())
}

/// Returns the reason why the scenario's `test` table excludes one of the builds.
fn declared_skip(text: &[u8], builds: &BuildPair) -> Option<String> {
    // Syntax errors are reported when the scenario is loaded.
    let test = sim_scenario::parse("", text, &[]).ok()?.test?;
    [&builds.new, &builds.baseline]
        .into_iter()
        .find_map(|build| test.reason_to_skip(build.version()))
}

/// Returns the reason why `sim test` would not run `plan` on the build.
fn skip_reason(plan: &Plan, build: &Build) -> Option<String> {
    if let Some(reason) = plan.test.ignore.as_ref().or(plan.test.model_only.as_ref()) {
        return Some(reason.clone());
    }
    let refusals = preflight(plan, build.server()?.servers()).err()?;
    Some(refusals.first()?.message.clone())
}
