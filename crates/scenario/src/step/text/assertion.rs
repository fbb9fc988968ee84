//! Formats conditions and reply assertions.

use crate::condition::{
    COMPARISONS, Comparison, Condition, FieldOperand, PEER_STATUSES, PREDICATES, PeerStatus,
    STATES, fields,
};
use crate::node_directory::NodeDirectory;
use crate::query::{ClientQuery, QueryTarget, ReplyCheck};
use crate::step::text::{keyword_for, name, names, word};
use crate::words::ArgTemplate;
use sim_engine::NodeNo;

pub(super) fn condition(condition: &Condition, directory: &NodeDirectory) -> String {
    let (node, predicate) = words(condition, directory);
    match node {
        Some(node) => format!("{} {predicate}", name(node, directory)),
        None => predicate,
    }
}

/// Returns a condition's subject node, if any, and its formatted predicate.
fn words(assertion: &Condition, directory: &NodeDirectory) -> (Option<NodeNo>, String) {
    match assertion {
        // Compound conditions.
        Condition::Not(inner) => (None, negation(inner, directory)),
        Condition::All(parts) => {
            let parts: Vec<String> = parts.iter().map(|part| condition(part, directory)).collect();
            (None, parts.join(" and "))
        }
        Condition::EachRunning(each) => {
            if let Some(&(node, _)) = each.last()
                && *assertion == Condition::joined(node, directory)
            {
                return (Some(node), "joined".to_owned());
            }
            let is_all = subjects(each).into_iter().eq(directory.members());
            let nodes = if is_all { "all" } else { "others" };
            (None, format!("{nodes} {}", shared_predicate(each, directory)))
        }
        Condition::Each(each) => {
            let nodes = names(&subjects(each), directory);
            (None, format!("{nodes} {}", shared_predicate(each, directory)))
        }

        // Conditions that are not about a single node.
        Condition::Cluster(state) => (None, format!("cluster {}", keyword_for(&STATES, state))),
        Condition::Served => (None, "slots are served".to_owned()),
        Condition::Healthy => (None, "cluster healthy".to_owned()),
        Condition::Settled => (None, "cluster settles".to_owned()),
        Condition::NodesAgree => (None, "nodes agree".to_owned()),
        Condition::EpochsDiffer => (None, "epochs differ".to_owned()),
        Condition::SlotOwner(slot, owner) => {
            (None, format!("slot {slot} owner {}", owner_name(*owner, directory)))
        }
        Condition::RangeOwner(first, last, owner) => {
            (None, format!("slot {first}-{last} owner {}", owner_name(*owner, directory)))
        }
        Condition::Output(text) => (None, format!("output contains {}", word::quoted(text))),

        // Conditions about a single node.
        Condition::Running(node, true) => (Some(*node), "running".to_owned()),
        Condition::Running(node, false) => (Some(*node), "stopped".to_owned()),
        Condition::State(node, state) => {
            (Some(*node), format!("state {}", keyword_for(&STATES, state)))
        }
        Condition::SlotCount(node, Comparison::Equal, count) => {
            (Some(*node), format!("owns {count} slots"))
        }
        Condition::SlotCount(node, comparison, count) => {
            (Some(*node), format!("owns {} {count} slots", keyword_for(&COMPARISONS, comparison)))
        }
        Condition::KnownNodes(node, count) => (Some(*node), format!("knows {count}")),
        Condition::PeerStatus(node, peer, status) => {
            (Some(*node), format!("sees {} {}", name(*peer, directory), flag(*status, directory)))
        }
        Condition::Field(node, field, comparison, operand) => {
            let operand = match operand {
                FieldOperand::Number(number) => number.to_string(),
                FieldOperand::Field(other) => other.0.clone(),
            };
            (
                Some(*node),
                format!("{} {} {operand}", field.0, keyword_for(&COMPARISONS, comparison)),
            )
        }
        Condition::Key(node, key, value) => {
            (Some(*node), format!("{} = {}", key_name(key), word::quoted(value)))
        }
    }
}

/// Formats the negation of `inner`.
fn negation(inner: &Condition, directory: &NodeDirectory) -> String {
    let Condition::All(parts) = inner else {
        return format!("not {}", condition(inner, directory));
    };

    // There are no parentheses, so `not (a and b)` is written `not a or not b`.
    let alternatives: Vec<String> = parts
        .iter()
        .map(|part| match part {
            Condition::Not(positive) => condition(positive, directory),
            _ => format!("not {}", condition(part, directory)),
        })
        .collect();
    alternatives.join(" or ")
}

fn owner_name(owner: Option<NodeNo>, directory: &NodeDirectory) -> String {
    owner.map_or_else(|| "none".to_owned(), |owner| name(owner, directory))
}

/// Formats a key, with quotes if it would otherwise be parsed as a keyword or a field.
fn key_name(key: &str) -> String {
    let is_keyword = PREDICATES.contains(&key) || matches!(key, "info" | "times");
    if is_keyword || fields::is_reserved(key) { word::quoted(key) } else { word::word(key) }
}

fn flag(status: PeerStatus, directory: &NodeDirectory) -> String {
    match status {
        PeerStatus::ReplicaOf(master) => format!("replica of {}", name(master, directory)),
        _ => keyword_for(&PEER_STATUSES, &status).to_owned(),
    }
}

fn subjects(each: &[(NodeNo, Condition)]) -> Vec<NodeNo> {
    let mut nodes: Vec<NodeNo> = each.iter().map(|(node, _)| *node).collect();
    nodes.dedup();
    nodes
}

/// Formats the predicate that all nodes of a multi-node condition share, such as `sees 7002 fail`.
fn shared_predicate(each: &[(NodeNo, Condition)], directory: &NodeDirectory) -> String {
    let Some((first_node, condition)) = each.first() else { return String::new() };
    let negation_prefix = if let Condition::Not(_) = condition { "not " } else { "" };
    let Condition::PeerStatus(_, _, status) = strip_negation(condition) else {
        let (_, predicate) = words(strip_negation(condition), directory);
        return format!("{negation_prefix}{predicate}");
    };

    // `sees` is stored as one condition per observer and peer. Unless each node observes itself,
    // all observers have the same peers, so list those of the first.
    let mut peers = Vec::new();
    let mut each_observes_itself = each.len() > 1;
    for (_, part) in each {
        let Condition::PeerStatus(observer, peer, _) = strip_negation(part) else { continue };
        if observer == first_node {
            peers.push(*peer);
        }
        if observer != peer {
            each_observes_itself = false;
        }
    }

    let peers = if each_observes_itself { "myself".to_owned() } else { names(&peers, directory) };
    format!("{negation_prefix}sees {peers} {}", flag(*status, directory))
}

fn strip_negation(condition: &Condition) -> &Condition {
    if let Condition::Not(inner) = condition { inner } else { condition }
}

/// Formats a query as `[not] [N times] on NODE… COMMAND TEST`.
pub(super) fn query(query: &ClientQuery, directory: &NodeDirectory) -> String {
    let mut parts: Vec<String> = Vec::new();
    if query.negated {
        parts.push("not".to_owned());
    }
    if query.has_explicit_count {
        parts.push(format!("{} times", query.times));
    }

    let (keyword, targets) = match &query.target {
        QueryTarget::Nodes(nodes) => ("on", names(nodes, directory)),
        QueryTarget::AnyNode => ("via", "any".to_owned()),
        QueryTarget::Running => ("on", "all".to_owned()),
        QueryTarget::Cluster(node) => ("via", name(*node, directory)),
    };
    match &query.field {
        Some(field) => parts.push(format!("{targets} info {}", word::word(field))),
        None => {
            parts.push(format!("{keyword} {targets}"));
            parts.extend(query.command.iter().map(format_template));
        }
    }

    if let Some(check) = reply_check(&query.check) {
        parts.push(check);
    }
    parts.join(" ")
}

fn reply_check(check: &ReplyCheck) -> Option<String> {
    Some(match check {
        ReplyCheck::NoError => return None,
        ReplyCheck::Equal(text) => format!("= {}", format_template(text)),
        ReplyCheck::NotEqual(text) => format!("!= {}", format_template(text)),
        ReplyCheck::Number(comparison, number) => {
            format!("{} {number}", keyword_for(&COMPARISONS, comparison))
        }
        ReplyCheck::Contains(text) => format!("contains {}", format_template(text)),
        ReplyCheck::ContainsTimes(text, comparison, number) => {
            let comparison = keyword_for(&COMPARISONS, comparison);
            format!("contains {} {comparison} {number} times", format_template(text))
        }
        ReplyCheck::Matches(pattern) => format!("matches {}", format_template(pattern)),
        ReplyCheck::AllEqual => "same".to_owned(),
        ReplyCheck::AllDistinct => "different".to_owned(),
    })
}

fn format_template(text: &ArgTemplate) -> String {
    let (text, numbers) = text.text_and_offsets();
    word::word_with_counter(&text, &numbers)
}
