//! Checks a script for commands that were added after Redis 6.2. Older nodes reject these commands,
//! and some of the commands are not modelled.

use crate::diagnostic::Diagnostic;
use crate::node_directory::NodeDirectory;
use crate::plan::warnings::checks_output;
use crate::plan::{NodePlan, Plan, PlannedStep};
use crate::query::QueryTarget;
use crate::query::not_modelled_error;
use crate::step::{CliRunMode, Command, ProcessAction, Step};
use sim_core::{Since, Version};
use sim_engine::{Fault, NodeNo};
use sim_node::clients::command::{find_newer, is_unmodelled_newer};

/// The diagnostics about a script's newer commands.
pub(super) struct SupportDiagnostics {
    pub(super) warnings: Vec<Diagnostic>,
    pub(super) errors: Vec<Diagnostic>,
}

/// Checks the commands that were added after Redis 6.2 against the versions that the receiving
/// node can run by then.
///
/// A command that these versions lack is a warning in a redis-cli step, and an error in other steps.
/// A command that a version has is an error if the simulator does not model it.
pub(super) fn check_support(plan: &Plan) -> SupportDiagnostics {
    let Plan { steps, roster: directory, nodes, .. } = plan;
    let mut warnings = Vec::new();
    let mut errors = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        errors.extend(unresolved_meet(plan, &steps[..index], step));
        for (node, words) in sent_commands(&step.step, directory) {
            let Some((since, name)) = find_newer(&words) else { continue };
            let Some(NodePlan { config, .. }) = nodes.get(node.index()) else { continue };
            // The command table names a subcommand as `command|subcommand`.
            let name = name.replace('|', " ");

            if since.is_in(config.version.release()) {
                if is_unmodelled_newer(&words) {
                    errors.push(not_modelled_error(&name, step.span.clone()));
                }
                continue;
            }

            // A step that `after` delays can run after any later one.
            let earlier = if step.after.is_some() { steps } else { &steps[..index] };
            let label = format!("only available {since}");

            // An unsupported command only prints an error in a redis-cli step, but it makes other
            // steps fail.
            if !matches!(step.step, Step::Command(_)) {
                let target = if has_fixed_target(step) { Some(node) } else { None };
                let availability = availability(plan, earlier, target, since);
                if availability != CommandAvailability::Running {
                    let server = title(last_version(plan, earlier, node));
                    let message = format!("{server} does not support the command `{name}`");
                    let mut error = Diagnostic::new(message, step.span.clone(), label);
                    if availability == CommandAvailability::Installed {
                        error = error.hint("an upgrade takes effect when the node restarts");
                    }
                    errors.push(error);
                } else if is_unmodelled_newer(&words) {
                    errors.push(not_modelled_error(&name, step.span.clone()));
                }
                continue;
            }

            let is_upgraded =
                availability(plan, earlier, Some(node), since) != CommandAvailability::Absent;
            if is_upgraded || checks_output(&steps[index + 1..]) {
                continue;
            }
            let server = title(last_version(plan, earlier, node));
            let message =
                format!("`{name}` will fail because {} runs {server}", directory.name(node));
            warnings.push(Diagnostic::new(message, step.span.clone(), label).hint(
                "set `version` in `[cluster]`, or add the step `expect output contains ERR` if the \
                 error is intended",
            ));
        }
    }
    SupportDiagnostics { warnings, errors }
}

/// Returns an error if `create` or `add-node` needs a redis-cli that resolves names for CLUSTER MEET.
fn unresolved_meet(plan: &Plan, earlier: &[PlannedStep], step: &PlannedStep) -> Option<Diagnostic> {
    let Step::Command(Command::RedisCli(cli)) = &step.step else { return None };
    let node = cli.hosts.named_meet_target?;
    let version = last_version(plan, earlier, node);
    if Since::redis(7, 0).is_in(version.release()) {
        return None;
    }

    let message = format!("the redis-cli of {} cannot join nodes by name", title(version));
    let label = "it passes the name to CLUSTER MEET, which needs an IP address";
    Some(Diagnostic::new(message, step.span.clone(), label).hint(format!(
        "set `version = \"7.0\"` or later in `[cluster]`, or write {} for {}",
        plan.roster.address(node),
        plan.roster.name(node)
    )))
}

fn title(version: Version) -> String {
    format!("{} {version}", version.product())
}

/// Returns false if the node that receives a step's command is only known at run time.
fn has_fixed_target(step: &PlannedStep) -> bool {
    let (Step::Send(query) | Step::ExpectReply(query) | Step::WaitReply(query, _)) = &step.step
    else {
        return true;
    };
    !step.has_runtime_placeholders
        && !matches!(query.target, QueryTarget::Running | QueryTarget::AnyNode)
}

/// How close a node can get to a version that has a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CommandAvailability {
    Absent,
    /// An upgrade has installed such a version, but nothing restarts the node.
    Installed,
    Running,
}

/// Returns the availability of a command after `steps`, on `target` or else on any node.
fn availability(
    plan: &Plan,
    steps: &[PlannedStep],
    target: Option<NodeNo>,
    since: Since,
) -> CommandAvailability {
    let mut best = CommandAvailability::Absent;
    for node in plan.roster.all().filter(|&node| target.is_none_or(|target| target == node)) {
        let initial = plan.nodes.get(node.index()).map(|node| node.config.version);
        if initial.is_some_and(|version| since.is_in(version.release())) {
            return CommandAvailability::Running;
        }

        for upgrade in upgrades(steps, node) {
            if !since.is_in(upgrade.version.release()) {
                continue;
            }
            if upgrade.may_take_effect {
                return CommandAvailability::Running;
            }
            best = CommandAvailability::Installed;
        }
    }
    best
}

/// Returns the last version that a node can have started with during `steps`.
fn last_version(plan: &Plan, steps: &[PlannedStep], node: NodeNo) -> Version {
    let last = upgrades(steps, node).filter(|upgrade| upgrade.may_take_effect).last();
    last.map_or(plan.nodes[node.index()].config.version, |upgrade| upgrade.version)
}

struct PlannedUpgrade {
    version: Version,
    /// True if the node can start after the upgrade.
    may_take_effect: bool,
}

/// Returns the upgrades among `steps` that can apply to a node.
fn upgrades(steps: &[PlannedStep], node: NodeNo) -> impl Iterator<Item = PlannedUpgrade> {
    steps.iter().enumerate().filter_map(move |(index, step)| {
        let Step::Upgrade(nodes, version) = &step.step else { return None };
        if !step.has_runtime_placeholders && !nodes.contains(&node) {
            return None;
        }

        let (earlier, later) = steps.split_at(index);
        let pending = earlier.iter().filter(|step| runs_in_background(step));
        let may_take_effect = pending.chain(later).any(|step| may_start(step, node));
        Some(PlannedUpgrade { version: *version, may_take_effect })
    })
}

/// Returns true if a step can still act while the script runs later ones.
fn runs_in_background(step: &PlannedStep) -> bool {
    step.after.is_some()
        || step.duration.is_some()
        || matches!(step.step, Step::Process(ProcessAction::Reboot, _) | Step::Pods(_))
}

/// Returns true if a step can start a node's process, either at once or when its `for` ends.
fn may_start(step: &PlannedStep, node: NodeNo) -> bool {
    let is_target = |other: &NodeNo| step.has_runtime_placeholders || *other == node;
    let is_undone = step.duration.is_some();
    match &step.step {
        Step::Process(ProcessAction::Pause | ProcessAction::Resume, _) => false,
        Step::Process(
            ProcessAction::Start | ProcessAction::Restart | ProcessAction::Reboot,
            nodes,
        ) => nodes.iter().any(is_target),
        Step::Process(_, nodes) => is_undone && nodes.iter().any(is_target),
        Step::RestartAt(other, _) | Step::Command(Command::Server(other)) => is_target(other),
        Step::Pods(_) => true,
        Step::Faults(faults) => faults.iter().any(|fault| match fault {
            Fault::Start(other) => is_target(other),
            Fault::Arm(other, _)
            | Fault::Kill(other)
            | Fault::Crash(other)
            | Fault::Terminate(other)
            | Fault::PowerOff(other) => is_undone && is_target(other),
            _ => false,
        }),
        _ => false,
    }
}

/// Returns the commands that a step sends, as pairs of a target node and the command's arguments.
/// The first node stands in for a target that is only known at run time.
pub(super) fn sent_commands(step: &Step, directory: &NodeDirectory) -> Vec<(NodeNo, Vec<String>)> {
    const FIRST_NODE: NodeNo = NodeNo(0);

    match step {
        Step::Command(Command::RedisCli(cli)) => {
            if let Some(QueryTarget::Nodes(nodes)) = &cli.targets {
                return nodes.iter().map(|&node| (node, cli.command().to_vec())).collect();
            }

            let node = match cli.mode {
                CliRunMode::Direct(node) => node,
                _ if cli.is_cluster_manager() || cli.hosts.servers.is_empty() => {
                    directory.find(&cli.port().to_string()).ok()
                }
                _ => cli.hosts.servers.first().copied(),
            };
            let node = node.unwrap_or(FIRST_NODE);

            let mut commands = vec![(node, cli.command().to_vec())];
            // In an interactive session, each input line is a command.
            if cli.is_session() {
                commands.extend(cli.stdin.iter().map(|line| (node, line.words())));
            }
            commands
        }
        Step::Send(query) | Step::ExpectReply(query) | Step::WaitReply(query, _) => {
            let node = match &query.target {
                QueryTarget::Nodes(nodes) => nodes.first().copied().unwrap_or(FIRST_NODE),
                QueryTarget::Running | QueryTarget::AnyNode => FIRST_NODE,
                QueryTarget::Cluster(node) => *node,
            };
            // A repeated command is represented by its first repetition.
            vec![(node, query.command_at(0).collect())]
        }
        _ => Vec::new(),
    }
}
