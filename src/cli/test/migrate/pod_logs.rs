//! Migrates the snapshots in which `log POD | …` labelled each line with its node.
//!
//! Since pods are names, that step is short for `cat POD/redis.log | …`, as it is for a port.

use sim_scenario::plan::Plan;

/// The last model revision that stored the labels.
const LAST_REVISION: u32 = 6;

/// Returns the text of a snapshot as this release prints it.
pub(super) fn migrate(stored: String, revision: Option<u32>, plan: &Plan) -> String {
    if revision.unwrap_or(0) > LAST_REVISION {
        return stored;
    }

    let mut lines = Vec::new();
    let mut label = None;
    for line in stored.split('\n') {
        // A labelled log has no blank lines.
        if line.is_empty() || line.starts_with("$ ") {
            label = None;
        }
        if let Some((command, node_label)) = migrate_command(line, plan) {
            lines.push(command);
            label = Some(node_label);
        } else if let Some(label) = &label {
            lines.push(without_label(line, label));
        } else {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n")
}

/// Returns the current form of `$ log POD | …`, and the label of its output.
fn migrate_command(line: &str, plan: &Plan) -> Option<(String, String)> {
    let (pod, pipes) = line.strip_prefix("$ log ")?.split_once(" |")?;
    let node = plan.roster.all().find(|&node| plan.roster.pod(node) == Some(pod))?;
    Some((format!("$ cat {pod}/redis.log |{pipes}"), format!("{}: ", plan.name(node))))
}

fn without_label(line: &str, label: &str) -> String {
    // Snapshots have no trailing spaces.
    if line == label.trim_end() {
        return String::new();
    }
    // Filters such as `grep -n` and `uniq -c` print a number before the label.
    line.replacen(label, "", 1)
}
