//! Handles a `[cluster]` without `formed`, whose nodes are stopped until the script starts them.
//!
//! New users expect the cluster to be running already, so `formed = true` is inferred if a script
//! uses the nodes without starting any of them. Such a script would otherwise be invalid, so no
//! valid scenario is affected.

use crate::diagnostic::{Diagnostic, Topic};
use crate::file::ScenarioFile;
use crate::located::Located;
use crate::plan::{Plan, PlannedStep, assemble};
use crate::source::Source;
use crate::step::{Command, ProcessAction, Step};
use crate::warning::WarningKind;
use sim_engine::NodeNo;

const ASSUMED_FORMED_NOTE: &str = "assuming `formed = true`, because the script uses the nodes of `[cluster]` without starting them";

/// Assembles a plan. If the script is only valid for a formed cluster, also sets `formed = true` in
/// the file.
pub(super) fn infer(
    file: &mut ScenarioFile,
    source: Source,
    parse_errors: Vec<Diagnostic>,
) -> (Plan, Vec<Diagnostic>) {
    let Some(size) = cluster_size(file) else { return assemble(file, &[], source, parse_errors) };
    let (mut plan, errors) = assemble(file, &[], source, parse_errors.clone());

    // Try again with a formed cluster, and keep that plan if it has fewer errors.
    if expects_formed_cluster(&plan, &errors, size) {
        let mut formed_file = file.clone();
        if let Some(cluster) = &mut formed_file.cluster {
            cluster.value.formed = Some(Located::new(true));
        }
        let (mut formed_plan, formed_errors) =
            assemble(&formed_file, &[], plan.source.clone(), parse_errors);
        if formed_errors.len() < errors.len() {
            *file = formed_file;
            formed_plan.notes.push(ASSUMED_FORMED_NOTE.to_owned());
            return (formed_plan, formed_errors);
        }
    }

    if !plan.steps.iter().any(joins_nodes)
        && let Some(cluster) = &file.cluster
    {
        let message =
            "the nodes of `[cluster]` are stopped and empty, and the script never joins them";
        let span = cluster.value.masters.span.clone();
        let warning = Diagnostic::new(message, span, "these nodes do not form a cluster");
        let hint = "set `formed = true` for a running cluster, or `formed = false` for empty nodes";
        plan.parse_warnings.push(WarningKind::CannotSucceed.warning(warning.hint(hint)));
    }
    (plan, errors)
}

/// Returns true if a strict script uses a node before it starts any, and does not create a cluster.
fn expects_formed_cluster(plan: &Plan, errors: &[Diagnostic], size: u64) -> bool {
    let first_start = plan.steps.iter().find(|step| starts_any(step, size));
    let is_used_before_start = errors
        .iter()
        .filter(|error| error.topic == Topic::NeverStarted)
        .any(|error| first_start.is_none_or(|step| error.span.start < step.span.start));
    is_used_before_start && plan.strict && !plan.steps.iter().any(creates_cluster)
}

/// Returns the number of nodes in `[cluster]`, or `None` if `formed` or `nodes` is set or there are
/// no masters.
pub(super) fn cluster_size(file: &ScenarioFile) -> Option<u64> {
    let cluster = &file.cluster.as_ref()?.value;
    let replicas = cluster.replicas_per_master.as_ref().map_or(0, |replicas| replicas.value);
    let size = u64::from(cluster.masters.value) * (1 + u64::from(replicas));
    (cluster.formed.is_none() && cluster.nodes.is_none() && size > 0).then_some(size)
}

/// Returns true if the step starts one of the `[cluster]` nodes, which are the first `size` nodes
/// in the roster. `restart` does not count, because it implies that the node is already running.
fn starts_any(step: &PlannedStep, size: u64) -> bool {
    let is_member = |node: &NodeNo| u64::from(node.0) < size;
    match &step.step {
        Step::Process(ProcessAction::Start, nodes) => nodes.iter().any(is_member),
        Step::Command(Command::Server(node)) => is_member(node),
        _ => false,
    }
}

fn is_joining(word: &str) -> bool {
    let commands = ["create", "add-node", "meet", "addslots", "addslotsrange"];
    commands.iter().any(|command| word.eq_ignore_ascii_case(command))
}

fn joins_nodes(step: &PlannedStep) -> bool {
    match &step.step {
        Step::Command(Command::RedisCli(cli)) => {
            let typed = cli.stdin.iter().flat_map(|line| line.text.split_whitespace());
            cli.words.iter().map(String::as_str).chain(typed).any(is_joining)
        }
        Step::Send(query) | Step::ExpectReply(query) => {
            query.command_at(0).any(|word| is_joining(&word))
        }
        _ => false,
    }
}

pub(super) fn creates_cluster(step: &PlannedStep) -> bool {
    matches!(&step.step, Step::Command(Command::RedisCli(cli)) if cli.cluster_command() == Some("create"))
}
