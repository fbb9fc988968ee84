//! Adds hints to the error messages for invalid faults, to help users who do not know the scenario
//! syntax.

use crate::whatif::WhatifQuestion;
use crate::whatif::faults::FAULT_SOURCE_NAME;
use sim_scenario::diagnostic::{Diagnostic, Rejected, Topic};
use sim_scenario::listing::ListedNode;
use sim_scenario::{Source, step, suggest};

/// The verbs suggested in hints. Other steps are also accepted as faults, but are rarely useful.
const FAULTS: [&str; 10] = [
    "kill",
    "stop",
    "restart",
    "reboot",
    "power-off",
    "pause",
    "partition",
    "cut",
    "delay",
    "drop",
];

/// The words that can follow `each`.
const GROUPS: [&str; 3] = ["host", "zone", "master"];

/// Replaces the generic hints for an invalid fault with hints specific to `sim whatif`.
pub(super) fn add_hints(
    question: &WhatifQuestion<'_>,
    mut rejected: Box<Rejected>,
) -> Box<Rejected> {
    let Rejected { source, diagnostics } = &mut *rejected;
    for diagnostic in diagnostics {
        let piece = source.piece(diagnostic.span.start);
        if piece.name != FAULT_SOURCE_NAME {
            continue;
        }

        // The source holds each fault as a quoted TOML string.
        let fault = question
            .faults
            .iter()
            .find(|fault| toml::Value::from(fault.as_str()).to_string() == piece.text);
        if let Some(fault) = fault
            && let Some(hint) = hint(question, source, fault, diagnostic)
        {
            diagnostic.hint = Some(hint);
        }
    }
    rejected
}

/// Suggests how to correct the `fault` that caused `diagnostic`, using names from the cluster.
fn hint(
    question: &WhatifQuestion<'_>,
    source: &Source,
    fault: &str,
    diagnostic: &Diagnostic,
) -> Option<String> {
    let verb = step::words_from_verb(fault).next().unwrap_or_default();
    let example_host = question.host_names().into_iter().next()?;
    let rejected_word = source.text(&diagnostic.span);

    if !is_verb(verb) {
        return Some(unknown_verb_hint(verb, &example_host));
    }
    if diagnostic.topic == Topic::UnknownNode {
        return unknown_node_hint(question, fault, rejected_word, &example_host);
    }

    // The remaining hints are for incomplete faults. An empty span marks the end of the input.
    if !rejected_word.is_empty() {
        return None;
    }
    let is_short = fault.split_whitespace().count() <= 2;
    match verb {
        "partition" => Some(format!(
            "quote the whole fault, for example \"partition host {example_host} | rest\""
        )),
        "kill" | "stop" | "restart" | "reboot" | "power-off" | "pause" if is_short => {
            let node =
                question.cluster.nodes.first().map(ListedNode::display_name).unwrap_or_default();
            Some(format!("for example `{verb} host {example_host}` or `{verb} {node}`"))
        }
        _ => None,
    }
}

fn is_verb(word: &str) -> bool {
    step::verbs().any(|verb| verb == word)
}

fn unknown_verb_hint(verb: &str, host: &str) -> String {
    let faults: Vec<&str> = FAULTS.into_iter().filter(|fault| is_verb(fault)).collect();
    match suggest::nearest(verb, faults.iter().copied()) {
        Some(near) if !verb.is_empty() => format!("did you mean `{near}`?"),
        _ => format!("expected one of: {}; for example `kill host {host}`", faults.join(", ")),
    }
}

/// Returns the hint for a `word` that names no node. `host` serves as an example.
fn unknown_node_hint(
    question: &WhatifQuestion<'_>,
    fault: &str,
    word: &str,
    host: &str,
) -> Option<String> {
    if fault.contains(&format!("zone {word}")) {
        return Some(format!("define the zone's hosts first, for example `--zone {word}={host}`"));
    }

    if fault.contains(&format!("host {word}")) {
        let is_node = question.cluster.nodes.iter().any(|node| node.display_name() == word);
        if is_node {
            return Some(format!("did you mean `{}`?", fault.replace("host ", "")));
        }
        return Some(format!("known hosts: {}", question.host_names().join(", ")));
    }

    let corrected = suggest_fault(question, fault, word)?;
    Some(format!("did you mean `{corrected}`?"))
}

/// Suggests a corrected fault when `word` does not name a node.
fn suggest_fault(question: &WhatifQuestion<'_>, fault: &str, word: &str) -> Option<String> {
    let mut words: Vec<&str> = fault.split_whitespace().collect();
    let index = words.iter().position(|&other| other == word)?;
    let next = words.get(index + 1).copied().unwrap_or_default();

    let replacement = match word {
        "each" => format!("each {}", suggest::nearest(next, GROUPS).unwrap_or("host")),
        "hosts" | "machine" | "server" if is_host(question, next) => format!("host {next}"),
        "zones" => format!("zone {next}"),
        "every" => format!("each {next}"),
        "node" | "nodes" | "master" | "replica" | "slave" if !next.is_empty() => next.to_owned(),
        word if is_host(question, word) => format!("host {word}"),
        _ => return None,
    };

    // The replacement also covers the next word, unless it only puts `host` before this one.
    let only_adds_prefix = word == replacement.trim_start_matches("host ");
    if !only_adds_prefix && !next.is_empty() {
        words.remove(index + 1);
    }
    words[index] = &replacement;
    Some(words.join(" "))
}

fn is_host(question: &WhatifQuestion<'_>, name: &str) -> bool {
    question.cluster.nodes.iter().any(|node| node.host_name.as_deref() == Some(name))
        || question.hosts().iter().any(|host| host.to_string() == name)
}
