//! Turns an observed value into scenario steps that assert it.

use crate::model_check::outcome::{Aspect, MASK, RunProperty, ScriptPoint};
use crate::model_check::probes::{self, cli_step};
use sim_scenario::ScenarioFile;

/// Returns variants of `case` that end by asserting the `expected` value of `aspect`, or the absence
/// of the `unexpected` one.
///
/// A variant is only a candidate. For example, it names a node ID by the node's current port, which
/// is wrong after CLUSTER RESET HARD. The caller must run it on both sides.
pub(crate) fn scenarios(
    case: &ScenarioFile,
    aspect: &Aspect,
    expected: Option<&str>,
    unexpected: Option<&str>,
) -> Vec<ScenarioFile> {
    let mut steps = probes::lines(case);
    if let ScriptPoint::Step(index) = aspect.point {
        // An expectation of a reply follows the step. Any other expectation replaces it.
        let is_reply = aspect.fact == RunProperty::Reply;
        steps.truncate(if is_reply { probes::step_end(&steps, index) } else { index });
    }

    let mut endings = Vec::new();
    for (value, other, negation) in [(expected, unexpected, ""), (unexpected, expected, "not ")] {
        for line in value.unwrap_or_default().lines() {
            if other.unwrap_or_default().lines().all(|other| other != line) {
                endings.extend(assertion(&aspect.fact, line, negation));
            }
        }
    }
    endings
        .into_iter()
        .map(|ending| probes::runnable_scenario(case, [steps.clone(), ending].concat()))
        .collect()
}

/// Returns the script steps that assert that `line` is a line of the value of `property`. `negation` is
/// inserted after `expect`, and is empty for a positive assertion.
fn assertion(property: &RunProperty, line: &str, negation: &str) -> Option<Vec<String>> {
    let expect_output = |text: &str| format!("expect {negation}output contains {}", quoted(text));
    let grep_cluster_nodes = |node, pattern: &str| {
        cli_step(node, &format!("{} | grep -E '{pattern}'", probes::NODES_COMMAND))
    };
    Some(match *property {
        // Masked parts vary between runs, so expect the longest literal part.
        RunProperty::Reply => {
            vec![expect_output(line.split(MASK).max_by_key(|piece| piece.len())?)]
        }
        RunProperty::RunEnding => Vec::new(),
        RunProperty::Running(node) => {
            let reply = if line == "up" { "PONG" } else { "Connection refused" };
            vec![cli_step(node, "ping"), expect_output(reply)]
        }
        RunProperty::Role(node) => {
            vec![grep_cluster_nodes(node, "myself"), expect_output(&flags_and_master(line))]
        }
        RunProperty::Peer(node, peer) => {
            vec![
                grep_cluster_nodes(node, &format!(":{peer}@")),
                expect_output(&flags_and_master(line)),
            ]
        }
        RunProperty::OpenSlots(node) => {
            // The line is `[SLOT->-PEER]` or `[SLOT-<-PEER]`, where a server prints the peer's ID.
            let (slot_and_arrow, peer) = line.trim_end_matches(']').rsplit_once('-')?;
            vec![
                grep_cluster_nodes(node, "myself"),
                expect_output(&format!("{slot_and_arrow}-{}", id_of(peer))),
            ]
        }
        RunProperty::Slots(node, peer) => {
            let pattern = format!(r":{peer}@.*connected {line}( \[.*)?$");
            vec![grep_cluster_nodes(node, &pattern), expect_output(&format!(":{peer}@"))]
        }
        RunProperty::Field(node, name) => {
            let command =
                if name.starts_with("cluster_") { probes::CLUSTER_INFO_COMMAND } else { "info" };
            let filtered = cli_step(node, &format!("{command} | grep ^{name}:"));
            vec![filtered, expect_output(&format!("{name}:{line}"))]
        }
        RunProperty::Key(node, ref key) => {
            vec![cli_step(node, probes::KEYS_COMMAND), expect_output(key)]
        }
        RunProperty::Digest(node) => {
            vec![cli_step(node, probes::DIGEST_COMMAND), expect_output(line)]
        }
        RunProperty::SlotMap(..) | RunProperty::Shards(..) | RunProperty::Time(_) => return None,
        RunProperty::EpochOrder(a, b) => vec![
            format!("let epoch = cluster_my_epoch of {b}"),
            format!("expect {negation}{a} cluster_my_epoch {line} {{epoch}}"),
        ],
    })
}

/// Converts a value such as `slave of 7000` back to its columns in CLUSTER NODES.
fn flags_and_master(state: &str) -> String {
    match state.split_once(" of ") {
        Some((flags, master)) => format!(" {flags} {}", id_of(master)),
        None => format!(" {state} - "),
    }
}

/// Returns the placeholder for a node's ID, or nothing if the node has no known port.
fn id_of(name: &str) -> String {
    if name == "?" { String::new() } else { format!("{{{name}.id}}") }
}

fn quoted(text: &str) -> String {
    if text.contains('\'') {
        format!("\"{}\"", text.replace('"', "\\\""))
    } else {
        format!("'{text}'")
    }
}
