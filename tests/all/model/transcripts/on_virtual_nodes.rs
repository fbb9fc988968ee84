//! Replays the recordings against simulated nodes with the recorded IDs, ports, slots and keys. The
//! seed is chosen so that the nodes are listed in the recorded order.

use super::compare_texts;
use crate::support::masking;
use crate::support::size::IS_FULL;
use crate::support::terminal_cluster::{TerminalCluster, seed_for_order};
use crate::support::toy_cluster::ToyCluster;
use crate::support::transcript::Transcript;

/// The number of redis-cli seeds to try if the output depends on its RNG.
const CLI_SEEDS: u64 = 12;

/// Above this cluster size, it takes too long to find a seed that reproduces the recorded node
/// order.
const MAX_ORDERED_NODES: usize = 6;

const TIME_DEPENDENT: &str = "the random choices depend on the current time";

/// Recordings that cannot be reproduced on simulated nodes, with the reason for each.
const NOT_VIRTUAL: &[(&str, &str)] = &[
    ("create-err-hostname-instead-of-ip", "hostnames are not resolved"),
    ("create-err-not-empty-keys", "a node without slots rejects keys"),
    ("reshard-err-back-to-back-replicas-lag", "the replicas catch up before redis-cli connects"),
    ("delnode-err-forget-unknown-node", "the blacklist cannot be set through nodes.conf"),
    ("fix-with-unreachable-masters-forced", TIME_DEPENDENT),
    ("create-7-nodes-replicas-1-extra", TIME_DEPENDENT),
    (
        "check-master-with-replica-just-died",
        "the dead master is marked as FAIL before redis-cli connects",
    ),
    ("create-join-wait-warning-node-killed", "the command never exits"),
    (
        "reshard-drain-source-listed-after-target",
        "the outcome depends on a race between gossip and redis-cli",
    ),
];

/// Recordings that migrate thousands of slots, which is too slow in a debug build.
const LONG: [&str; 5] = [
    "rebalance-use-empty-masters",
    "rebalance-plain",
    "rebalance-weights",
    "rebalance-weight-ambiguous-prefix",
    "reshard-all-to-B-1000-slots",
];

/// Runs the recorded command against simulated nodes and compares the output.
pub(crate) fn compare(name: &str, transcript: &Transcript, toy: &ToyCluster) {
    let is_scripted =
        toy.nodes.iter().any(|node| !node.scripted.is_empty()) && !toy.scripts_are_realistic;
    let is_exempt = NOT_VIRTUAL.iter().any(|(is_exempt, _)| *is_exempt == name);
    let too_long = !IS_FULL && LONG.contains(&name);
    if toy.nodes.is_empty() || is_scripted || is_exempt || too_long {
        return;
    }
    let tries = if toy.depends_on_rng { CLI_SEEDS } else { 1 };
    let wanted = Transcript { output: comparable(toy, &transcript.output), ..transcript.clone() };
    let mut text = String::new();
    let seed = seed_for_order(toy);
    for cli_seed in 1..=tries {
        let mut cluster = TerminalCluster::from_toy(toy, seed, cli_seed);
        let (printed, exit) =
            cluster.run_tool(&transcript.words, &transcript.shell, &transcript.typed);
        text = comparable(toy, &printed);
        if text == wanted.output {
            assert_eq!(exit, transcript.exit, "{name} on virtual nodes");
            return;
        }
    }
    compare_texts(&format!("{name} on virtual nodes"), &text, &wanted);
}

/// Removes nondeterministic parts of the output: progress dots, the order of imported keys, and
/// the node order of large or newly created clusters.
fn comparable(toy: &ToyCluster, text: &str) -> String {
    let is_new = toy.nodes.iter().all(|node| node.peers.is_empty());
    let mut text = sort_imported_keys(text);
    if toy.nodes.len() > MAX_ORDERED_NODES || is_new {
        text = masking::sort_listings(&masking::sort_by_address(&text));
    }
    let lines = text.split_inclusive('\n');
    let text: String = lines.filter(|line| !line.trim_matches(['.', '\n']).is_empty()).collect();
    text.trim_end().to_owned() + "\n"
}

/// Sorts the keys that `import` moved, because a real server's SCAN order is random. If a key could
/// not be moved, that order also decides which keys came before it, so those are removed.
fn sort_imported_keys(text: &str) -> String {
    if !text.contains("*** Importing") {
        return text.to_owned();
    }
    let Some(start) = text.find("\nMigrating ") else {
        return text.to_owned();
    };
    let (head, keys) = text.split_at(start + 1);
    let (mut moved, error): (Vec<&str>, Vec<&str>) =
        keys.lines().partition(|line| line.ends_with(": OK"));
    if !error.is_empty() {
        return head.to_owned() + &error.join("\n");
    }
    moved.sort_unstable();
    head.to_owned() + &moved.join("\n")
}
