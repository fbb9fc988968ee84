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
use sim_store::time::Time;

/// The maximum number of sentences about events.
const EVENTS_MAX: usize = 5;

/// Describes the decisions that the nodes made from `since` on, and the run's downtime.
pub(super) fn describe_run(story: &Story<'_>, timeline: &Timeline, since: Time) -> Vec<String> {
    let lines = &timeline.lines[timeline.lines.partition_point(|line| line.until < since)..];
    let mut playback = Playback::of(story);
    let mut events = describe_detection(story, &timeline.names, since);
    for (at, line) in lines.iter().enumerate() {
        playback.go_to(Time(line.at.0.saturating_sub(1)));
        let sentence = describe_row(story, &timeline.names, &playback, lines, at);
        events.extend(sentence.map(|sentence| (line.at, sentence)));
    }
    events.sort_by_key(|(at, _)| *at);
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
    let (mut suspected, mut failed) = (BTreeMap::new(), BTreeMap::new());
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
    let sentence = |first_times: &BTreeMap<NodeNo, Time>, what: &str| {
        let nodes: Vec<NodeNo> = first_times.keys().copied().collect();
        let was = if nodes.len() == 1 { "was" } else { "were" };
        Some((*first_times.values().min()?, format!("{} {was} {what}", names.list(&nodes))))
    };
    let unconfirmed = sentence(&suspected, "flagged as PFAIL, but no quorum confirmed it");
    sentence(&failed, "marked as FAIL").into_iter().chain(unconfirmed).collect()
}

/// Describes `lines[at]` if it is significant. `before` is the state just before that row.
fn describe_row(
    story: &Story<'_>,
    names: &Names,
    before: &Playback<'_>,
    lines: &[Line],
    at: usize,
) -> Option<String> {
    let name = |node: &NodeNo| names.of_node(*node);
    Some(match &lines[at].plot {
        RowContent::Wins { node, epoch, elected, .. } => {
            let how = if *elected { "was elected" } else { "took over" };
            let replaced = master_of(story, before, *node).map_or(String::new(), |master| {
                let gone = lines[..at].iter().rfind(|line| stops(line, master));
                let gone = gone.filter(|_| before.down_reason(master).is_some());
                let time =
                    gone.map(|gone| format!(" after {}", duration(lines[at].at.since(gone.at))));
                format!(" and replaced {}{}", name(&master), time.unwrap_or_default())
            });
            format!("{} {how} in epoch {epoch}{replaced}", name(node))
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
    matches!(&line.plot, RowContent::Gone(_, nodes) if nodes.iter().any(|(it, _)| *it == node))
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
            let (name, is) = (names.of_node(node), describe_node(story, names, &end, node));
            format!("At the end, {name} is {is}; the goal is that it runs as a {role}")
        }),
        Some(Step::Expect(Condition::Cluster(wanted))) => {
            let (wrong, right) = match wanted {
                State::Fail => ("ok", "rejects"),
                State::Ok => ("down", "accepts"),
            };
            let is_wrong = |node: &NodeNo| {
                let view = end.node(*node);
                view.is_responsive() && view.state_ok() != (*wanted == State::Ok)
            };
            let nodes: Vec<NodeNo> = story.plan.roster.members().filter(is_wrong).collect();
            (!nodes.is_empty()).then(|| {
                let nodes = names.all(&nodes, "and");
                format!(
                    "At the end, the cluster is {wrong} according to {nodes}; the goal is that \
                     every node {right} requests"
                )
            })
        }
        _ => None,
    };
    sentence.unwrap_or_else(|| format!("The goal is not met at the end: {}", failure.finding()))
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
