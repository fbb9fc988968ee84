//! Finds the replicas of a formed cluster that can never sync with their masters.

use crate::diagnostic::Diagnostic;
use crate::file::ScenarioFile;
use crate::plan::{Plan, span_of};
use crate::source::ByteSpan;
use sim_engine::network::NodeNo;
use sim_engine::world::Start;

const IF_INTENDED: &str = "set `start = \"cold\"` in `[cluster]` if this is intended";

/// Reports the replicas that cannot sync. Only a settled start promises synced replicas, so a cold
/// start gets notes instead of warnings.
pub(super) fn check(plan: &mut Plan, file: &ScenarioFile) {
    let mut problems = Vec::new();
    for master in &plan.masters {
        for &replica in &master.replicas {
            problems.extend(incompatible_rdb(plan, file, replica, master.node));
        }
    }

    if plan.formation.is_some_and(|formation| formation.start == Start::Settled) {
        plan.source.warnings.extend(problems);
    } else {
        plan.notes.extend(problems.into_iter().map(|problem| problem.message));
    }
}

fn incompatible_rdb(
    plan: &Plan,
    file: &ScenarioFile,
    replica: NodeNo,
    master: NodeNo,
) -> Option<Diagnostic> {
    let replica_config = &plan.nodes.get(replica.index())?.config;
    let master_config = &plan.nodes.get(master.index())?.config;
    if replica_config.can_sync_from(master_config) {
        return None;
    }

    let message = format!(
        "{} ({}) cannot load the RDB of its master {} ({}), so it will not sync",
        plan.name(replica),
        replica_config.version.title(),
        plan.name(master),
        master_config.version.title(),
    );
    let span =
        version_span(plan, replica).or(version_span(plan, master)).or(span_of(&file.cluster));
    let warning = Diagnostic::new(message, span.unwrap_or_default(), "incompatible versions");
    Some(warning.hint(format!("give both nodes the same `version`, or {IF_INTENDED}")))
}

fn version_span(plan: &Plan, node: NodeNo) -> Option<ByteSpan> {
    span_of(&plan.nodes[node.index()].server)
}
