//! Adds hints to the error messages for invalid faults, to help users who do not know the scenario
//! syntax.

use crate::whatif::WhatifQuestion;
use crate::whatif::faults::FAULT;
use sim_scenario::diagnostic::{Diagnostic, Rejected, Topic};
use sim_scenario::listing::ListedNode;
use sim_scenario::source::Source;
use sim_scenario::step;
use sim_scenario::suggest;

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
        let is_quoted =
            |fault: &&String| toml::Value::from(fault.as_str()).to_string() == piece.text;
        if let Some(fault) = question.faults.iter().find(is_quoted).filter(|_| piece.name == FAULT)
        {
            diagnostic.hint = hint(question, source, fault, diagnostic).or(diagnostic.hint.take());
        }
    }
    rejected
}

fn hint(
    question: &WhatifQuestion<'_>,
    source: &Source,
    fault: &str,
    diagnostic: &Diagnostic,
) -> Option<String> {
    let known = |verb: &&str| step::verbs().any(|known| known == *verb);
    let verb = step::from_verb(fault).next().unwrap_or_default();
    let host = question.host_names().into_iter().next()?;
    let word = source.text(&diagnostic.span);
    if !known(&verb) {
        let faults: Vec<&str> = FAULTS.into_iter().filter(known).collect();
        return Some(match suggest::nearest(verb, faults.iter().copied()) {
            Some(near) if !verb.is_empty() => format!("did you mean `{near}`?"),
            _ => {
                format!("expected one of: {}; for example `kill host {host}`", faults.join(", "))
            }
        });
    }
    if diagnostic.topic == Topic::UnknownNode && fault.contains(&format!("zone {word}")) {
        return Some(format!("define the zone's hosts first, for example `--zone {word}={host}`"));
    }
    if diagnostic.topic == Topic::UnknownNode && fault.contains(&format!("host {word}")) {
        let is_node = question.cluster.nodes.iter().any(|node| node.display_name() == word);
        return Some(match is_node {
            true => format!("did you mean `{}`?", fault.replace("host ", "")),
            false => format!("known hosts: {}", question.host_names().join(", ")),
        });
    }
    if diagnostic.topic == Topic::UnknownNode {
        return suggest_fault(question, fault, word)
            .map(|fault| format!("did you mean `{fault}`?"));
    }
    // An empty span marks the end of the input, so the fault's description is incomplete.
    if word.is_empty() && verb == "partition" {
        return Some(format!(
            "quote the whole fault, for example \"partition host {host} | rest\""
        ));
    }
    let is_short = word.is_empty() && fault.split_whitespace().count() <= 2;
    let takes_nodes =
        matches!(verb, "kill" | "stop" | "restart" | "reboot" | "power-off" | "pause");
    (is_short && takes_nodes).then(|| {
        let node = question.cluster.nodes.first().map(ListedNode::display_name);
        format!("for example `{verb} host {host}` or `{verb} {}`", node.unwrap_or_default())
    })
}

/// Suggests a corrected fault when `word` does not name a node.
fn suggest_fault(question: &WhatifQuestion<'_>, fault: &str, word: &str) -> Option<String> {
    let is_host = |name: &str| {
        let is_named =
            question.cluster.nodes.iter().any(|at| at.host_name.as_deref() == Some(name));
        is_named || question.hosts().iter().any(|host| host.to_string() == name)
    };
    let words: Vec<&str> = fault.split_whitespace().collect();
    let at = words.iter().position(|&other| other == word)?;
    let next = words.get(at + 1).copied().unwrap_or_default();
    let better = match word {
        "each" => format!("each {}", suggest::nearest(next, GROUPS).unwrap_or("host")),
        "hosts" | "machine" | "server" if is_host(next) => format!("host {next}"),
        "zones" => format!("zone {next}"),
        "every" => format!("each {next}"),
        "node" | "nodes" | "master" | "replica" | "slave" if !next.is_empty() => next.to_owned(),
        word if is_host(word) => format!("host {word}"),
        _ => return None,
    };
    let takes_two = word != better.trim_start_matches("host ") && !next.is_empty();
    let rest = &words[(at + 1 + usize::from(takes_two)).min(words.len())..];
    let all = words[..at].iter().copied().chain([better.as_str()]).chain(rest.iter().copied());
    Some(all.collect::<Vec<_>>().join(" "))
}
