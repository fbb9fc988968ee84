//! Finds the replicas of a formed cluster that can never sync with their masters.

use crate::diagnostic::Diagnostic;
use crate::file::ScenarioFile;
use crate::plan::{Plan, span_of};
use crate::source::ByteSpan;
use crate::warning::WarningKind;
use sim_engine::{NodeNo, StartState};
use sim_node::SyncFailure;

const COLD_START_HINT: &str = "set `start = \"cold\"` in `[cluster]` if this is intended";

impl Plan {
    /// Returns true if `node` starts as a replica whose settings keep it from syncing.
    #[doc(hidden)]
    #[must_use]
    pub fn cannot_sync(&self, node: NodeNo) -> bool {
        let Some(master) = self.masters.iter().find(|master| master.replicas.contains(&node))
        else {
            return false;
        };
        !self.nodes[node.index()].config.can_sync_from(&self.nodes[master.node.index()].config)
    }
}

/// Reports the replicas that cannot sync. Only a settled start promises synced replicas, so a cold
/// start gets notes instead of warnings.
pub(super) fn check(plan: &mut Plan, file: &ScenarioFile) {
    let mut problems: Vec<Diagnostic> = Vec::new();
    for master in &plan.masters {
        for &replica in &master.replicas {
            problems.extend(incompatible_rdb(plan, file, replica, master.node));

            // All replicas usually share their credentials, so report each directive once.
            if let Some(problem) = auth_failure(plan, replica, master.node)
                && problems.iter().all(|known| known.span != problem.span)
            {
                problems.push(problem);
            }
        }
    }

    if plan.initial_cluster.is_some_and(|formation| formation.start == StartState::Converged) {
        plan.parse_warnings.extend(WarningKind::CannotSucceed.warnings(problems));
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
    if replica_config.accepts_rdb_of(master_config) {
        return None;
    }

    let message = format!(
        "{} ({}) cannot load the RDB of its master {} ({}), so it will not sync",
        plan.name(replica),
        replica_config.version.display_title(),
        plan.name(master),
        master_config.version.display_title(),
    );
    let span =
        version_span(plan, replica).or(version_span(plan, master)).or(span_of(&file.cluster));
    let warning = Diagnostic::new(message, span.unwrap_or_default(), "incompatible versions");
    Some(warning.hint(format!("give both nodes the same `version`, or {COLD_START_HINT}")))
}

fn auth_failure(plan: &Plan, replica: NodeNo, master: NodeNo) -> Option<Diagnostic> {
    let replica_config = &plan.nodes.get(replica.index())?.config;
    let master_config = &plan.nodes.get(master.index())?.config;
    if replica_config.can_authenticate_to(master_config) {
        return None;
    }

    let password = replica_config.get("masterauth").unwrap_or_default();
    if password == SyncFailure::HELD_DOWN_PASSWORD {
        return None;
    }
    let user = replica_config.get("masteruser").unwrap_or_default();
    let mut fix = "give `masterauth` and `requirepass` the same value";
    let (span, label) = if password.is_empty() {
        let required = master_config.get("requirepass").unwrap_or_default();
        (directive_span(plan, &["requirepass"], &required), "the replica has no `masterauth`")
    } else if user.is_empty() || user == "default" {
        (
            directive_span(plan, &["masterauth", "primaryauth"], &password),
            "does not match the master's `requirepass`",
        )
    } else {
        fix = "remove `masteruser`";
        (
            directive_span(plan, &["masteruser", "primaryuser"], &user),
            "the master starts without this user",
        )
    };

    let message = format!(
        "{} cannot authenticate with its master {}, so it will not sync",
        plan.name(replica),
        plan.name(master),
    );
    Some(Diagnostic::new(message, span, label).hint(format!("{fix}, or {COLD_START_HINT}")))
}

/// Returns the location of a directive with one of `names`, preferring one that sets `value`.
fn directive_span(plan: &Plan, names: &[&str], value: &str) -> ByteSpan {
    let named =
        plan.directives.iter().filter(|directive| names.iter().any(|name| directive.is(name)));
    let best = named.min_by_key(|directive| directive.value.value != value);
    best.map(|directive| directive.name.span.clone()).unwrap_or_default()
}

fn version_span(plan: &Plan, node: NodeNo) -> Option<ByteSpan> {
    span_of(&plan.nodes[node.index()].server)
}
