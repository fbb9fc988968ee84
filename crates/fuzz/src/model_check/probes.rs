//! Adds the settings and steps that a generated scenario needs in order to be compared.

use crate::model_check::outcome::{RunProperty, ScriptPoint};
use sim_core::Since;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::{DiskTable, Located, ScenarioFile, ScriptStep, ScriptTable, SessionTable};

pub(super) const NODES_COMMAND: &str = "cluster nodes";
pub(super) const CLUSTER_INFO_COMMAND: &str = "cluster info";
pub(super) const REPLICATION_INFO_COMMAND: &str = "info replication";
pub(super) const KEYS_COMMAND: &str = "keys *";
pub(super) const DIGEST_COMMAND: &str = "debug digest";
pub(super) const SLOTS_COMMAND: &str = "--raw cluster slots";
pub(super) const SHARDS_COMMAND: &str = "--raw cluster shards";
/// The only command whose reply is compared although it runs in the background.
pub(crate) const BLOCKING_COMMAND: &str = "blpop";

const CLUSTER_SHARDS_SINCE: Since = Since::redis(7, 0);

/// Starts each run at a random phase of the servers' timers. Otherwise, the outcome of a race could
/// depend on how long each side takes to form the cluster.
const RANDOM_START_WAIT: &str = "wait 2s..3s";

/// Returns the step that sends `command` to the node on `port`.
pub(super) fn cli_step(port: u16, command: &str) -> String {
    format!("redis-cli -p {port} {command}")
}

/// Returns the step that prints a fact of the final state.
pub(crate) fn probe_step(property: &RunProperty) -> Option<String> {
    Some(match *property {
        RunProperty::Running(node)
        | RunProperty::Role(node)
        | RunProperty::OpenSlots(node)
        | RunProperty::Slots(node, _)
        | RunProperty::Peer(node, _)
        | RunProperty::EpochOrder(node, _) => cli_step(node, NODES_COMMAND),
        RunProperty::Field(node, name) if name.starts_with("cluster_") => {
            cli_step(node, CLUSTER_INFO_COMMAND)
        }
        RunProperty::Field(node, _) => cli_step(node, REPLICATION_INFO_COMMAND),
        RunProperty::Key(node, _) => cli_step(node, KEYS_COMMAND),
        RunProperty::Digest(node) => cli_step(node, DIGEST_COMMAND),
        RunProperty::SlotMap(node, _) => cli_step(node, SLOTS_COMMAND),
        RunProperty::Shards(node, _) => cli_step(node, SHARDS_COMMAND),
        RunProperty::Reply | RunProperty::RunEnding | RunProperty::Time(_) => return None,
    })
}

/// Returns the lines of a generated script.
pub(crate) fn lines(case: &ScenarioFile) -> Vec<String> {
    let line = |step: &Located<ScriptStep>| match &step.value {
        ScriptStep::Line(line) => Some(line.clone()),
        ScriptStep::Repeat(_) => None,
    };
    case.script.value.steps.iter().filter_map(line).collect()
}

/// Returns a runnable scenario with the settings of `case` and the given steps.
///
/// Disk access takes no time in the model, as for real servers on virtual time.
pub(crate) fn runnable_scenario(case: &ScenarioFile, steps: Vec<String>) -> ScenarioFile {
    let text = |text: &str| Some(Located::new(text.to_owned()));
    let mut file = case.clone();
    let instant = || DiskTable {
        write_latency: text("0ms"),
        sync_takes: text("0ms"),
        ..DiskTable::default()
    };
    file.disk.get_or_insert_with(instant);
    file.session.get_or_insert(SessionTable { typing: text("1ms"), start_up: None });
    let script: ScriptTable = std::iter::once(RANDOM_START_WAIT.to_owned()).chain(steps).collect();
    file.script = Located::new(ScriptTable { strict: Some(Located::new(false)), ..script });
    file
}

/// Returns `case` with a note before each step, which attributes the output that follows to that
/// step, and with the commands that read the final state of every node.
pub(crate) fn instrument(case: &ScenarioFile) -> Result<ScenarioFile, Box<Rejected>> {
    let mut steps = Vec::new();
    for (index, line) in lines(case).into_iter().enumerate() {
        if !is_input(&line) {
            steps.push(format!("note {index}"));
        }
        steps.push(line);
    }
    steps.push("note end".to_owned());
    let nodes = sim_scenario::load_settings(case.clone())?.nodes;
    let mut commands = vec![
        NODES_COMMAND,
        CLUSTER_INFO_COMMAND,
        REPLICATION_INFO_COMMAND,
        KEYS_COMMAND,
        DIGEST_COMMAND,
        SLOTS_COMMAND,
    ];
    if nodes.iter().all(|node| CLUSTER_SHARDS_SINCE.is_in(node.config.version.release())) {
        commands.push(SHARDS_COMMAND);
    }
    for command in commands {
        steps.extend(nodes.iter().map(|node| cli_step(node.address.port(), command)));
    }
    Ok(runnable_scenario(case, steps))
}

/// Returns the moment that a note from [`instrument`] marks.
pub(super) fn parse_script_point(note: &str) -> ScriptPoint {
    note.parse().map_or(ScriptPoint::End, ScriptPoint::Step)
}

/// Returns true for a line that is typed into the redis-cli of the previous step.
fn is_input(line: &str) -> bool {
    line.starts_with('>')
}

/// Returns the index after a step and the lines that are typed into it.
pub(crate) fn step_end(steps: &[String], index: usize) -> usize {
    index + 1 + steps[index + 1..].iter().take_while(|line| is_input(line)).count()
}
