//! Describes a run in plain sentences, built from its typed events. The sentences have no final
//! full stop.

use std::collections::BTreeMap;

use sim_engine::network::NodeNo;
use sim_engine::workload::Figure;
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_runner::story::narration::{Names, count, duration, the_slots};
use sim_runner::story::playback::Playback;
use sim_runner::story::timeline::{Line, RowContent, StartKind};
use sim_runner::story::{Act, Story, Timeline, service_text};
use sim_scenario::condition::{Comparison, Condition, State};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::inquiry::{ClientQuery, QueryTarget, ReplyCheck};
use sim_scenario::step::{Step, WorkloadAssertion, WorkloadOperand};
use sim_store::shared_sort::SharedSort;
use sim_store::time::Time;

/// The maximum number of sentences about events.
const EVENTS_MAX: usize = 5;

/// Describes the decisions that the nodes made from `since` on, and the run's downtime.
pub(super) fn describe_run(story: &Story<'_>, timeline: &Timeline, since: Time) -> Vec<String> {
    let first_relevant = timeline.lines.partition_point(|line| line.until < since);
    let lines = &timeline.lines[first_relevant..];
    let mut playback = Playback::of(story);
    let mut events = describe_detection(story, &timeline.names, since);
    for (index, line) in lines.iter().enumerate() {
        let just_before = Time(line.at.0.saturating_sub(1));
        playback.go_to(just_before);
        if let Some(sentence) =
            describe_row(story, &timeline.names, &playback, line, &lines[..index])
        {
            events.push((line.at, sentence));
        }
    }
    events.shared_sort_by_key(|(time, _)| *time);

    let mut sentences: Vec<String> = Vec::new();
    for (_, sentence) in events {
        if !sentences.contains(&sentence) {
            sentences.push(sentence);
        }
    }
    if sentences.is_empty() {
        sentences.push("No node was flagged as failing, and no failover took place".to_owned());
    }
    if sentences.len() > EVENTS_MAX {
        // Keep the first event and the last few.
        let omitted = sentences.len() - (EVENTS_MAX - 1);
        sentences.splice(1..=omitted, [format!("{omitted} more events followed")]);
    }

    let mut outcome = story.outcome(&timeline.names);
    outcome.extend(service_text::details(&story.service, &timeline.names));
    sentences.extend(outcome.iter().map(|sentence| sentence.trim_end_matches('.').to_owned()));
    sentences
}

/// Describes the nodes that were marked as FAIL, and those that were only flagged as PFAIL. This
/// reads the notices, because the timeline omits failures that have no effect on clients.
fn describe_detection(story: &Story<'_>, names: &Names, since: Time) -> Vec<(Time, String)> {
    // Find the time at which each node first got each flag. Events with `is_found` only repeat
    // state that a node has loaded from disk.
    let mut suspected = BTreeMap::new();
    let mut failed = BTreeMap::new();
    for event in story.turns.iter().filter(|event| !event.is_found && event.at >= since) {
        let (first_times, about) = match event.act {
            Act::Notice(_, Notice::Pfail { about, .. }) => (&mut suspected, about),
            Act::Notice(_, Notice::Fail { about, .. }) => (&mut failed, about),
            _ => continue,
        };
        if let Some(node) = story.node(about) {
            first_times.entry(node).or_insert(event.at);
        }
    }
    suspected.retain(|node, _| !failed.contains_key(node));

    let mut sentences = Vec::new();
    for (first_times, outcome) in
        [(failed, "marked as FAIL"), (suspected, "flagged as PFAIL, but no quorum confirmed it")]
    {
        let Some(&earliest) = first_times.values().min() else { continue };
        let nodes: Vec<NodeNo> = first_times.into_keys().collect();
        let verb = if nodes.len() == 1 { "was" } else { "were" };
        sentences.push((earliest, format!("{} {verb} {outcome}", names.list(&nodes))));
    }
    sentences
}

/// Describes a row of the timeline if it is significant. `before` is the state just before it.
fn describe_row(
    story: &Story<'_>,
    names: &Names,
    before: &Playback<'_>,
    row: &Line,
    earlier_rows: &[Line],
) -> Option<String> {
    let name = |node: &NodeNo| names.of_node(*node);
    Some(match &row.plot {
        RowContent::Wins { node, epoch, elected, .. } => {
            let verb = if *elected { "was elected" } else { "took over" };
            let mut sentence = format!("{} {verb} in epoch {epoch}", name(node));
            if let Some(master) = master_of(story, before, *node) {
                sentence += &format!(" and replaced {}", name(&master));
                // If the master is down, add the time that the failover took.
                if before.down_reason(master).is_some()
                    && let Some(stop) = earlier_rows.iter().rfind(|row| stops(row, master))
                {
                    sentence += &format!(" after {}", duration(row.at.since(stop.at)));
                }
            }
            sentence
        }
        RowContent::TooOld { node, .. } => {
            format!("{} could not start an election because its data was too old", name(node))
        }
        RowContent::GivesUp { nodes, .. } => {
            format!("{} did not get enough votes", names.list(nodes))
        }
        RowContent::Back(StartKind::Restarted, nodes) => format!("{} restarted", names.list(nodes)),
        RowContent::Follows(nodes, master) => {
            format!("{} began to replicate {}", names.list(nodes), name(master))
        }
        RowContent::Moves { to: Some(to), slots, .. } => {
            format!("{} was assigned {}", name(to), the_slots(slots))
        }
        RowContent::Epoch(node, epoch) => format!("{} got config epoch {epoch}", name(node)),
        _ => return None,
    })
}

fn stops(line: &Line, node: NodeNo) -> bool {
    let RowContent::Gone(_, nodes) = &line.plot else { return false };
    nodes.iter().any(|(stopped, _)| *stopped == node)
}

fn master_of(story: &Story<'_>, state: &Playback<'_>, node: NodeNo) -> Option<NodeNo> {
    let NodeRole::Replica(master) = state.node(node).role() else { return None };
    story.node(master?)
}

/// Describes a node's role as the complement of "NODE is".
pub(super) fn describe_node(
    story: &Story<'_>,
    names: &Names,
    state: &Playback<'_>,
    node: NodeNo,
) -> String {
    let role = match (state.node(node).role(), master_of(story, state, node)) {
        (NodeRole::Unknown, _) => "a node without a role".to_owned(),
        (NodeRole::Master, _) => format!("a master with {}", the_slots(&state.own_slots(node))),
        (NodeRole::Replica(_), None) => "a replica".to_owned(),
        (NodeRole::Replica(_), Some(master)) => format!("a replica of {}", names.of_node(master)),
    };
    match state.down_reason(node) {
        Some(reason) => format!("down ({reason}), and was {role}"),
        None => role,
    }
}

/// Contrasts the end of the run with the goal step that failed.
pub(super) fn describe_failure(story: &Story<'_>, names: &Names, failure: &Diagnostic) -> String {
    let mut end = Playback::of(story);
    end.go_to(story.ended);

    let step = story.plan.steps.iter().find(|step| step.span.contains(&failure.span.start));
    let sentence = match step.map(|step| &step.step) {
        Some(Step::ExpectWorkload(name, goal)) => describe_workload(story, name, goal),
        Some(Step::ExpectReply(query)) => wanted_role(query).map(|(node, role)| {
            let name = names.of_node(node);
            let actual = describe_node(story, names, &end, node);
            format!("At the end, {name} is {actual}; the goal is that it runs as a {role}")
        }),
        Some(Step::Expect(Condition::Cluster(goal))) => {
            describe_cluster_state(story, names, &end, *goal)
        }
        _ => None,
    };
    sentence.unwrap_or_else(|| format!("The goal is not met at the end: {}", failure.finding()))
}

/// Names the responsive nodes whose cluster state differs from `goal`, if there are any.
fn describe_cluster_state(
    story: &Story<'_>,
    names: &Names,
    end: &Playback<'_>,
    goal: State,
) -> Option<String> {
    let wants_ok = goal == State::Ok;
    let differing: Vec<NodeNo> = story
        .plan
        .roster
        .members()
        .filter(|&node| end.node(node).is_responsive() && end.node(node).state_ok() != wants_ok)
        .collect();
    if differing.is_empty() {
        return None;
    }

    let nodes = names.all(&differing, "and");
    let (actual_state, goal_verb) = if wants_ok { ("down", "accepts") } else { ("ok", "rejects") };
    Some(format!(
        "At the end, the cluster is {actual_state} according to {nodes}; the goal is that \
         every node {goal_verb} requests"
    ))
}

/// Returns the node and the role that a step such as `expect 7000 info role = master` requires.
fn wanted_role(query: &ClientQuery) -> Option<(NodeNo, &'static str)> {
    let (QueryTarget::Nodes(nodes), ReplyCheck::Equal(role)) = (&query.asked, &query.test) else {
        return None;
    };
    let &[node] = nodes.as_slice() else { return None };
    let is_master = (role.at(0) == "master") != query.negated;
    let role = if is_master { "master" } else { "replica" };
    (query.field.as_deref() == Some("role")).then_some((node, role))
}

/// Contrasts a workload's counter with the value that the goal requires.
fn describe_workload(story: &Story<'_>, name: &str, goal: &WorkloadAssertion) -> Option<String> {
    let workload = story.workloads.iter().rfind(|workload| workload.name == name)?;
    let wanted = match goal.operand {
        WorkloadOperand::Number(number) => number,
        WorkloadOperand::Figure(figure) => workload.figure(figure),
    };
    let (bound, wanted) = match goal.comparison {
        Comparison::Equal => ("exactly", wanted),
        Comparison::Less => ("less than", wanted),
        Comparison::AtMost => ("at most", wanted),
        Comparison::More => ("at least", wanted.saturating_add(1)),
        Comparison::AtLeast => ("at least", wanted),
    };

    let found = match (goal.figure, workload.figure(goal.figure)) {
        (Figure::Lost, 0) => "No acknowledged write was lost".to_owned(),
        (Figure::Lost, 1) => "One acknowledged write was lost".to_owned(),
        (Figure::Lost, lost) => format!("{} acknowledged writes were lost", count(lost)),
        (figure, value) => {
            format!("The workload {name} counted {} for \"{}\"", count(value), figure.name())
        }
    };
    Some(format!("{found}; the goal is {bound} {}", count(wanted)))
}
