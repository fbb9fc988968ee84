//! Describes the state of the nodes, and why a run misses its goal. The sentences have no final full
//! stop.

use sim_analysis::trace::format::{DisplayNames, slots_phrase};
use sim_analysis::trace::{Playback, Trace};
use sim_engine::{Counter, NodeNo};
use sim_node::NodeRole;
use sim_runner::report::count;
use sim_scenario::condition::{ClusterInfoState, Comparison, Condition};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::query::{ClientQuery, QueryTarget, ReplyCheck};
use sim_scenario::step::{Step, WorkloadAssertion, WorkloadOperand};

fn master_of(trace: &Trace<'_>, state: &Playback<'_>, node: NodeNo) -> Option<NodeNo> {
    let NodeRole::Replica(master) = state.node(node).role() else { return None };
    trace.node(master?)
}

/// Describes a node's role as the complement of "NODE is".
pub(super) fn describe_node(
    trace: &Trace<'_>,
    names: &DisplayNames,
    state: &Playback<'_>,
    node: NodeNo,
) -> String {
    let role = match (state.node(node).role(), master_of(trace, state, node)) {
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
pub(super) fn describe_failure(
    trace: &Trace<'_>,
    names: &DisplayNames,
    failure: &Diagnostic,
) -> String {
    let mut end = Playback::of(trace);
    end.seek(trace.ended_at);

    let step = trace.plan.steps.iter().find(|step| step.span.contains(&failure.span.start));
    let sentence = match step.map(|step| &step.step) {
        Some(Step::ExpectWorkload(name, goal)) => describe_workload(trace, name, goal),
        Some(Step::ExpectReply(query)) => wanted_role(query).map(|(node, role)| {
            let name = names.name(node);
            let actual = describe_node(trace, names, &end, node);
            format!("At the end, {name} is {actual}; the goal is that it runs as a {role}")
        }),
        Some(Step::Expect(Condition::Cluster(goal))) => {
            describe_cluster_state(trace, names, &end, *goal)
        }
        _ => None,
    };
    sentence.unwrap_or_else(|| format!("The goal is not met at the end: {}", failure.bare_label()))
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
