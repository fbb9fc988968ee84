//! Describes the state of the nodes, and why a run misses its goal. The sentences have no final full
//! stop.

use crate::trace::format::{DisplayNames, capitalize, slots_phrase};
use crate::trace::{Playback, Trace};
use sim_core::SlotSet;
use sim_engine::{Counter, NodeNo, SlotService};
use sim_node::NodeRole;
use sim_runner::report::count;
use sim_scenario::condition::{ClusterInfoState, Comparison, Condition};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::query::{ClientQuery, QueryTarget, ReplyCheck};
use sim_scenario::step::{Step, WorkloadAssertion, WorkloadOperand};

/// Describes a node's role as the complement of "NODE is".
#[must_use]
pub fn describe_node(names: &DisplayNames, state: &Playback<'_>, node: NodeNo) -> String {
    let role = match (state.node(node).role(), state.master_of(node)) {
        (NodeRole::Unknown, _) => "a node without a role".to_owned(),
        (NodeRole::Master, _) => format!("a master with {}", slots_phrase(&state.own_slots(node))),
        (NodeRole::Replica(_), None) => "a replica".to_owned(),
        (NodeRole::Replica(_), Some(master)) => format!("a replica of {}", names.name(master)),
    };
    match state.down_reason(node) {
        Some(reason) => format!("down ({reason}), and was {role}"),
        None => role,
    }
}

/// Contrasts the end of the run with the goal step that failed.
#[must_use]
pub fn describe_unmet_step(
    trace: &Trace<'_>,
    names: &DisplayNames,
    failure: &Diagnostic,
) -> String {
    let mut end = Playback::of(trace);
    end.seek(trace.ended_at);

    let step = trace.plan.steps.iter().find(|step| step.span.contains(&failure.span.start));
    let sentence = match step.map(|step| &step.step) {
        Some(Step::ExpectWorkload(name, goal)) => describe_workload(trace, name, goal),
        Some(Step::ExpectReply(query) | Step::WaitReply(query, _)) => {
            Some(describe_reply(names, &end, query))
        }
        Some(Step::Expect(condition) | Step::WaitUntil(condition, _)) => {
            describe_condition(trace, names, &end, condition)
        }
        _ => None,
    };
    // The label states what was found, but may go on to quote output.
    let found = failure.bare_label().lines().next().unwrap_or_default();
    sentence.unwrap_or_else(|| format!("The goal is not met at the end: {found}"))
}

fn describe_condition(
    trace: &Trace<'_>,
    names: &DisplayNames,
    end: &Playback<'_>,
    condition: &Condition,
) -> Option<String> {
    match condition {
        Condition::Cluster(goal) => describe_cluster_state(trace, names, end, *goal),
        Condition::Served => describe_outage(trace),
        Condition::Healthy => describe_outage(trace)
            .or_else(|| describe_cluster_state(trace, names, end, ClusterInfoState::Ok)),
        Condition::PeerStatus(node, peer, _) if node == peer => {
            Some(describe_end(names, end, *node))
        }
        Condition::Output(_) => Some("The last command did not print the expected text".to_owned()),
        _ => None,
    }
}

fn describe_end(names: &DisplayNames, end: &Playback<'_>, node: NodeNo) -> String {
    format!("At the end, {} is {}", names.name(node), describe_node(names, end, node))
}

/// Names the slots that are not served at the end, if there are any.
fn describe_outage(trace: &Trace<'_>) -> Option<String> {
    for history in [trace.service.majority_history(), &trace.service.clients] {
        let served = history.cursor().seek(trace.ended_at).slots_where(SlotService::is_served);
        if served.is_empty() {
            return Some("No slots are served at the end".to_owned());
        }
        let unserved = SlotSet::full().without(&served);
        if !unserved.is_empty() {
            let verb = if unserved.len() == 1 { "is" } else { "are" };
            let slots = capitalize(&slots_phrase(&unserved));
            return Some(format!("{slots} {verb} not served at the end"));
        }
    }
    None
}

/// Describes a reply that fails its test. The reply itself can be many lines long, so it is omitted.
fn describe_reply(names: &DisplayNames, end: &Playback<'_>, query: &ClientQuery) -> String {
    if let Some((node, role)) = wanted_role(query) {
        return format!("{}; the goal is that it runs as a {role}", describe_end(names, end, node));
    }
    if let Some(field) = &query.field {
        return format!("At the end, INFO does not report the {field} that the task requires");
    }
    let words: Vec<String> = query.command.iter().map(|word| word.at(0).to_string()).collect();
    format!("At the end, the reply to `{}` is not the one that the task requires", words.join(" "))
}

/// Names the responsive nodes whose cluster state differs from `goal`, if there are any.
fn describe_cluster_state(
    trace: &Trace<'_>,
    names: &DisplayNames,
    end: &Playback<'_>,
    goal: ClusterInfoState,
) -> Option<String> {
    let wants_ok = goal == ClusterInfoState::Ok;
    let differing: Vec<NodeNo> = trace
        .plan
        .roster
        .members()
        .filter(|&node| end.node(node).is_responsive() && end.node(node).state_ok() != wants_ok)
        .collect();
    if differing.is_empty() {
        return None;
    }

    let nodes = names.list_all(&differing, "and");
    let (actual_state, goal_verb) = if wants_ok { ("down", "accepts") } else { ("ok", "rejects") };
    Some(format!(
        "At the end, the cluster is {actual_state} according to {nodes}; the goal is that \
         every node {goal_verb} requests"
    ))
}

/// Returns the node and the role that a step such as `expect 7000 info role = master` requires.
fn wanted_role(query: &ClientQuery) -> Option<(NodeNo, &'static str)> {
    let (QueryTarget::Nodes(nodes), ReplyCheck::Equal(role)) = (&query.target, &query.check) else {
        return None;
    };
    let &[node] = nodes.as_slice() else { return None };
    let is_master = (role.at(0) == "master") != query.negated;
    let role = if is_master { "master" } else { "replica" };
    (query.field.as_deref() == Some("role")).then_some((node, role))
}

/// Contrasts a workload's counter with the value that the goal requires.
fn describe_workload(trace: &Trace<'_>, name: &str, goal: &WorkloadAssertion) -> Option<String> {
    let workload = trace.workloads.iter().rfind(|workload| workload.name == name)?;
    let wanted = match goal.operand {
        WorkloadOperand::Number(number) => number,
        WorkloadOperand::Counter(counter) => workload.counter(counter),
    };
    let (bound, wanted) = match goal.comparison {
        Comparison::Equal => ("exactly", wanted),
        Comparison::Less => ("less than", wanted),
        Comparison::AtMost => ("at most", wanted),
        Comparison::Greater => ("at least", wanted.saturating_add(1)),
        Comparison::AtLeast => ("at least", wanted),
    };

    let found = match (goal.counter, workload.counter(goal.counter)) {
        (Counter::Lost, 0) => "No acknowledged write was lost".to_owned(),
        (Counter::Lost, 1) => "One acknowledged write was lost".to_owned(),
        (Counter::Lost, lost) => format!("{} acknowledged writes were lost", count(lost)),
        (counter, value) => {
            format!("The workload {name} counted {} for \"{}\"", count(value), counter.name())
        }
    };
    Some(format!("{found}; the goal is {bound} {}", count(wanted)))
}
