//! Checks a script for commands that were added after Redis 6.2. Older nodes reject these commands,
//! and some of the commands are not modelled.

use std::collections::BTreeMap;

use crate::diagnostic::Diagnostic;
use crate::inquiry::QueryTarget;
use crate::inquiry::not_modelled;
use crate::plan::warnings::checks_output;
use crate::plan::{NodePlan, Plan};
use crate::roster::Roster;
use crate::step::{CliRunMode, Command, Step};
use sim_engine::admin::split_args;
use sim_engine::network::NodeNo;
use sim_node::clients::command::{is_later_and_not_modelled, later};

/// The diagnostics about a script's newer commands.
pub(super) struct Support {
    pub(super) warnings: Vec<Diagnostic>,
    pub(super) errors: Vec<Diagnostic>,
}

/// Checks the commands that were added after Redis 6.2 against the version of the node that
/// receives them.
///
/// A command that the version lacks is a warning in a redis-cli step, and an error in other steps.
/// A command that the version has is an error if the simulator does not model it.
pub(super) fn check_support(plan: &Plan) -> Support {
    let Plan { steps, roster, nodes, .. } = plan;
    let mut warnings = Vec::new();
    let mut errors = Vec::new();
    let mut upgrades = BTreeMap::new();
    for (index, step) in steps.iter().enumerate() {
        if let Step::Upgrade(upgraded, version) = &step.step {
            upgrades.extend(upgraded.iter().map(|&node| (node, version.release())));
        }

        for (node, words) in sent_commands(&step.step, roster) {
            let Some((since, name)) = later(&words) else { continue };
            let Some(NodePlan { config, .. }) = nodes.get(node.index()) else { continue };
            // The command table names a subcommand as `command|subcommand`.
            let name = name.replace('|', " ");

            if since.is_in(config.version.release()) {
                if is_later_and_not_modelled(&words) {
                    errors.push(not_modelled(&name, step.span.clone()));
                }
                continue;
            }

            let server = format!("{} {}", config.version.product(), config.version);
            if !matches!(step.step, Step::Command(_)) {
                // An unsupported command only prints an error in a redis-cli step, but it makes
                // other steps fail.
                let message = format!("{server} does not support the command `{name}`");
                let label = format!("only available {since}");
                errors.push(Diagnostic::new(message, step.span.clone(), label));
                continue;
            }

            let is_upgraded = upgrades.get(&node).is_some_and(|&release| since.is_in(release));
            if is_upgraded || checks_output(&steps[index + 1..]) {
                continue;
            }
            let message = format!("`{name}` will fail because {} runs {server}", roster.name(node));
            let label = format!("only available {since}");
            warnings.push(Diagnostic::new(message, step.span.clone(), label).hint(
                "set `version` in `[cluster]`, or add the step `expect output contains ERR` if the \
                 error is intended",
            ));
        }
    }
    Support { warnings, errors }
}

fn split_words(line: &str) -> Vec<String> {
    let words = split_args(line.as_bytes()).unwrap_or_default();
    words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

/// Returns the commands that a step sends, as pairs of a target node and the command's arguments.
/// The first node stands in for a target that is only known at run time.
pub(super) fn sent_commands(step: &Step, roster: &Roster) -> Vec<(NodeNo, Vec<String>)> {
    const FIRST_NODE: NodeNo = NodeNo(0);

    match step {
        Step::Command(Command::RedisCli(cli)) => {
            if let Some(QueryTarget::Nodes(nodes)) = &cli.on_each {
                return nodes.iter().map(|&node| (node, cli.command().to_vec())).collect();
            }

            let node = match cli.manner {
                CliRunMode::Direct(node) => node,
                _ => roster.find(&cli.port().to_string()).ok(),
            };
            let node = node.unwrap_or(FIRST_NODE);

            let mut commands = vec![(node, cli.command().to_vec())];
            // In an interactive session, each input line is a command.
            if cli.is_session() {
                commands.extend(cli.typed.iter().map(|line| (node, split_words(&line.text))));
            }
            commands
        }
        Step::Send(inquiry) | Step::ExpectReply(inquiry) | Step::WaitReply(inquiry, _) => {
            let node = match &inquiry.asked {
                QueryTarget::Nodes(nodes) => nodes.first().copied().unwrap_or(FIRST_NODE),
                QueryTarget::Running | QueryTarget::AnyNode => FIRST_NODE,
                QueryTarget::Cluster(node) => *node,
            };
            // A repeated command is represented by its first repetition.
            vec![(node, inquiry.command_at(0).collect())]
        }
        _ => Vec::new(),
    }
}
