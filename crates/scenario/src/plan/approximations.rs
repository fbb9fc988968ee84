//! Warns about a scenario whose result depends on the details of a release that is only
//! approximated.

use crate::diagnostic::Diagnostic;
use crate::file::ScenarioFile;
use crate::located::Located;
use crate::plan::Plan;
use crate::plan::newer_commands::sent_commands;
use crate::step::{Command, Step};
use sim_store::rules::Version;
use sim_store::rules::version::Release;

/// The entry of `test.unmodelled` that accepts an approximated release.
const ACCEPTED: &str = "version";

/// Returns a warning for each series that was not compared with a real server, if the scenario
/// upgrades, mixes or reshards it. Neighbouring series differ most in these operations.
pub(super) fn warnings(plan: &Plan, file: &ScenarioFile) -> Vec<Diagnostic> {
    if plan.test.unmodelled.iter().any(|listed| listed.value == ACCEPTED) {
        return Vec::new();
    }
    let mut series = series_in_use(plan, file);
    let is_mixed = series.len() > 1;
    series.retain(|release| !release.value.is_compared());
    if series.is_empty() {
        return Vec::new();
    }

    let operation = if plan.steps.iter().any(|planned| matches!(planned.step, Step::Upgrade(..))) {
        "an upgrade"
    } else if is_mixed {
        "a mixed cluster"
    } else if plan.steps.iter().any(|planned| moves_slots(&planned.step, plan)) {
        "a slot migration"
    } else {
        return Vec::new();
    };

    let mut warnings = Vec::new();
    for Located { value: release, span } in series {
        let title = release.series_title();
        let message = format!("{operation} may have the opposite result on real {title} servers");
        let label = "this series was not compared with a real server";
        warnings.push(Diagnostic::new(message, span, label).hint(format!(
            "rehearse it with `--server`, or accept the approximation with \
             `test.unmodelled = [\"{ACCEPTED}\"]`"
        )));
    }
    warnings
}

/// Returns the first mention of each series that a node starts with or is upgraded to.
fn series_in_use(plan: &Plan, file: &ScenarioFile) -> Vec<Located<Release>> {
    let mut names: Vec<Located<String>> =
        file.node.iter().filter_map(|node| node.value.version.clone()).collect();
    if names.len() < plan.nodes.len() {
        let shared = file.cluster.as_ref().and_then(|cluster| cluster.value.version.clone());
        names.insert(0, shared.unwrap_or_else(|| Located::new(Version::default().to_string())));
    }
    for planned in &plan.steps {
        if let Some(name) = planned.upgrade_version() {
            names.push(Located { value: name.to_owned(), span: planned.span.clone() });
        }
    }

    let mut series: Vec<Located<Release>> = Vec::new();
    for Located { value, span } in names {
        if let Ok(release) = value.parse::<Release>()
            && !series.iter().any(|known| known.value.is_in_series_of(release))
        {
            series.push(Located { value: release, span });
        }
    }
    series
}

fn moves_slots(step: &Step, plan: &Plan) -> bool {
    if let Step::Command(Command::RedisCli(cli)) = step
        && matches!(cli.cluster_command(), Some("reshard" | "rebalance" | "fix"))
    {
        return true;
    }
    sent_commands(step, &plan.roster).iter().any(|(_, words)| {
        let [command, subcommand, ..] = words.as_slice() else { return false };
        command.eq_ignore_ascii_case("cluster")
            && matches!(&*subcommand.to_ascii_lowercase(), "setslot" | "migration" | "migrateslots")
    })
}
