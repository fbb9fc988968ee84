//! Turns an observed value into scenario steps that assert it.

use crate::model_check::outcome::{Aspect, Fact, MASK, Moment};
use crate::model_check::probes::{self, cli};
use sim_scenario::file::ScenarioFile;

/// Returns variants of `case` that end by asserting the `right` value of `aspect`, or the absence
/// of the `wrong` one.
///
/// A variant is only a candidate. For example, it names a node ID by the node's current port, which
/// is wrong after CLUSTER RESET HARD. The caller must run it on both sides.
pub(crate) fn scenarios(
    case: &ScenarioFile,
    aspect: &Aspect,
    right: Option<&str>,
    wrong: Option<&str>,
) -> Vec<ScenarioFile> {
    let mut steps = probes::lines(case);
    if let Moment::Step(index) = aspect.moment {
        // An expectation of a reply follows the step. Any other expectation replaces it.
        let is_reply = aspect.fact == Fact::Reply;
        steps.truncate(if is_reply { probes::step_end(&steps, index) } else { index });
    }

    let mut endings = Vec::new();
    for (value, other, negation) in [(right, wrong, ""), (wrong, right, "not ")] {
        for line in value.unwrap_or_default().lines() {
            if other.unwrap_or_default().lines().all(|other| other != line) {
                endings.extend(assertion(&aspect.fact, line, negation));
            }
        }
    }
    endings
        .into_iter()
        .map(|ending| probes::runnable(case, [steps.clone(), ending].concat()))
        .collect()
}

/// Returns the script steps that assert that `line` is a line of the value of `fact`. `negation` is
/// inserted after `expect`, and is empty for a positive assertion.
fn assertion(fact: &Fact, line: &str, negation: &str) -> Option<Vec<String>> {
    let expect_output = |text: &str| format!("expect {negation}output contains {}", quoted(text));
    let grep_cluster_nodes =
        |node, pattern: &str| cli(node, &format!("{} | grep -E '{pattern}'", probes::NODES));
    Some(match *fact {
        // Masked parts vary between runs, so expect the longest literal part.
        Fact::Reply => vec![expect_output(line.split(MASK).max_by_key(|piece| piece.len())?)],
        Fact::Ending => Vec::new(),
        Fact::Running(node) => {
            let reply = if line == "up" { "PONG" } else { "Connection refused" };
            vec![cli(node, "ping"), expect_output(reply)]
        }
        Fact::Role(node) => {
            vec![grep_cluster_nodes(node, "myself"), expect_output(&flags_and_master(line))]
        }
        Fact::Peer(node, peer) => {
            vec![
                grep_cluster_nodes(node, &format!(":{peer}@")),
                expect_output(&flags_and_master(line)),
            ]
        }
        Fact::OpenSlots(node) => {
            // The line is `[SLOT->-PEER]` or `[SLOT-<-PEER]`, where a server prints the peer's ID.
            let (slot_and_arrow, peer) = line.trim_end_matches(']').rsplit_once('-')?;
            vec![
                grep_cluster_nodes(node, "myself"),
                expect_output(&format!("{slot_and_arrow}-{}", id_of(peer))),
            ]
        }
        Fact::Slots(node, peer) => {
            let pattern = format!(r":{peer}@.*connected {line}( \[.*)?$");
            vec![grep_cluster_nodes(node, &pattern), expect_output(&format!(":{peer}@"))]
        }
        Fact::Field(node, name) => {
            let command = if name.starts_with("cluster_") { probes::STATE } else { "info" };
            let filtered = cli(node, &format!("{command} | grep ^{name}:"));
            vec![filtered, expect_output(&format!("{name}:{line}"))]
        }
        Fact::Key(node, ref key) => vec![cli(node, probes::KEYS), expect_output(key)],
        Fact::Digest(node) => vec![cli(node, probes::DIGEST), expect_output(line)],
        Fact::SlotMap(..) | Fact::Shards(..) | Fact::Time(_) => return None,
        Fact::EpochOrder(a, b) => vec![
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
