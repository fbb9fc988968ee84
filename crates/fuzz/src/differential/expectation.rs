//! Turns an observed value into scenario steps that assert it.

use crate::differential::compare::Difference;
use crate::differential::outcome::{Fact, MASK};
use crate::differential::probes::{self, cli};

/// Returns alternative endings for a script, each of which asserts the value on the reference. For
/// a reply, they follow the step itself. For other facts, they replace the step that observed it.
///
/// An ending is only a candidate. For example, it names a node ID by the node's current port, which
/// is wrong after CLUSTER RESET HARD. The caller must run it on both sides.
pub(super) fn candidates(difference: &Difference) -> Vec<Vec<String>> {
    let fact = &difference.aspect.fact;
    let reference_value = difference.typical_value();
    let mut model_values = difference.model.0.iter().filter_map(|(value, _)| value.as_deref());
    let model_value = model_values.find(|&value| Some(value) != reference_value);

    // Assert a line that the reference has, or else the absence of a line that the model has.
    let mut endings = Vec::new();
    for line in reference_value.unwrap_or_default().lines() {
        endings.extend(assertion(fact, line, ""));
    }
    for line in model_value.unwrap_or_default().lines() {
        endings.extend(assertion(fact, line, "not "));
    }
    endings
}

/// Returns the steps that assert one line of a value. `not` is empty, or negates the assertion.
fn assertion(fact: &Fact, line: &str, not: &str) -> Option<Vec<String>> {
    let expect = |text: &str| format!("expect {not}output contains {}", quoted(text));
    let entry =
        |node, pattern: &str| cli(node, &format!("{} | grep -E '{pattern}'", probes::NODES));
    Some(match *fact {
        Fact::Reply => vec![expect(line.split(MASK).max_by_key(|piece| piece.len())?)],
        Fact::Ending => Vec::new(),
        Fact::Running(node) => {
            let reply = if line == "up" { "PONG" } else { "Connection refused" };
            vec![cli(node, "ping"), expect(reply)]
        }
        Fact::Role(node) => vec![entry(node, "myself"), expect(&flags_and_master(line))],
        Fact::Peer(node, peer) => {
            vec![entry(node, &format!(":{peer}@")), expect(&flags_and_master(line))]
        }
        Fact::OpenSlots(node) => {
            let (slot, other) = line.trim_end_matches(']').rsplit_once('-')?;
            vec![entry(node, "myself"), expect(&format!("{slot}-{}", id_of(other)))]
        }
        Fact::Slots(node, peer) => {
            let pattern = format!(r":{peer}@.*connected {line}( \[.*)?$");
            vec![entry(node, &pattern), expect(&format!(":{peer}@"))]
        }
        Fact::Field(node, name) => {
            let command = if name.starts_with("cluster_") { probes::STATE } else { "info" };
            let filtered = cli(node, &format!("{command} | grep ^{name}:"));
            vec![filtered, expect(&format!("{name}:{line}"))]
        }
        Fact::Key(node, ref key) => vec![cli(node, probes::KEYS), expect(key)],
        Fact::EpochOrder(a, b) => vec![
            format!("let epoch = cluster_my_epoch of {b}"),
            format!("expect {not}{a} cluster_my_epoch {line} {{epoch}}"),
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
