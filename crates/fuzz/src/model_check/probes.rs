//! Adds the settings and steps that a generated scenario needs in order to be compared.

use crate::model_check::outcome::Moment;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::{DiskTable, ScenarioFile, ScriptStep, ScriptTable, SessionTable};
use sim_scenario::located::Located;

pub(super) const NODES: &str = "cluster nodes";
pub(super) const STATE: &str = "cluster info";
pub(super) const REPLICATION: &str = "info replication";
pub(super) const KEYS: &str = "keys *";

/// Starts each run at a random phase of the servers' timers. Otherwise, the outcome of a race could
/// depend on how long each side takes to form the cluster.
const RANDOM_PHASE: &str = "wait 2s..3s";

/// Returns the step that sends `command` to the node on `port`.
pub(super) fn cli(port: u16, command: &str) -> String {
    format!("redis-cli -p {port} {command}")
}

/// Returns the lines of a generated script.
pub(super) fn lines(case: &ScenarioFile) -> Vec<String> {
    let line = |step: &Located<ScriptStep>| match &step.value {
        ScriptStep::Line(line) => Some(line.clone()),
        ScriptStep::Repeat(_) => None,
    };
    case.script.value.steps.iter().filter_map(line).collect()
}

/// Returns a runnable scenario with the settings of `case` and the given steps.
///
/// Disk access takes no time in the model, as for real servers on virtual time.
pub(super) fn runnable(case: &ScenarioFile, steps: Vec<String>) -> ScenarioFile {
    let text = |text: &str| Some(Located::new(text.to_owned()));
    let mut file = case.clone();
    let instant =
        || DiskTable { write_takes: text("0ms"), sync_takes: text("0ms"), ..DiskTable::default() };
    file.disk.get_or_insert_with(instant);
    file.session.get_or_insert(SessionTable { typing: text("1ms"), start_up: None });
    let script: ScriptTable = std::iter::once(RANDOM_PHASE.to_owned()).chain(steps).collect();
    file.script = Located::new(ScriptTable { strict: Some(Located::new(false)), ..script });
    file
}

/// Returns `case` with a note before each step, which attributes the output that follows to that
/// step, and with the commands that read the final state of every node.
pub(super) fn instrument(case: &ScenarioFile) -> Result<ScenarioFile, Box<Rejected>> {
    let mut steps = Vec::new();
    for (index, line) in lines(case).into_iter().enumerate() {
        if !is_input(&line) {
            steps.push(format!("note {index}"));
        }
        steps.push(line);
    }
    steps.push("note end".to_owned());
    let nodes = sim_scenario::load_settings(case.clone())?.nodes;
    for command in [NODES, STATE, REPLICATION, KEYS] {
        steps.extend(nodes.iter().map(|node| cli(node.address.port(), command)));
    }
    Ok(runnable(case, steps))
}

/// Returns the moment that a note from [`instrument`] marks.
pub(super) fn moment(note: &str) -> Moment {
    note.parse().map_or(Moment::End, Moment::Step)
}

/// Returns true for a line that is typed into the redis-cli of the previous step.
pub(super) fn is_input(line: &str) -> bool {
    line.starts_with('>')
}
