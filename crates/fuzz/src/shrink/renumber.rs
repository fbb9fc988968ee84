//! Renumbers the nodes in script steps after some nodes have been removed.
//!
//! Removed nodes are dropped from node lists. Each function returns `None` if its input no longer
//! makes sense without the removed nodes.

use std::cmp::Ordering;

use crate::shrink::candidate::{ParsedCase, ParsedStep};
use sim_engine::{Fault, NodeNo, Site};
use sim_scenario::ScenarioFile;
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::query::{ClientQuery, QueryTarget};
use sim_scenario::step::{CatFile, Command, Entry, LetValue, Pattern, Renaming, Selector, Step};

/// Returns a copy of `case` with new settings, renumbering the nodes according to `moved`. `change`
/// can make further adjustments to each step. Returns `None` if the settings are invalid.
pub(super) fn with_settings(
    case: &ParsedCase,
    settings: ScenarioFile,
    moved: &dyn Fn(NodeNo) -> Option<NodeNo>,
    change: impl Fn(Entry) -> Entry,
) -> Option<ParsedCase> {
    case.with_settings(settings, |step, new_roster| {
        let Some(old_entry) = &step.entry else { return Some(step.clone()) };
        let renaming = Renaming { before: &case.roster, after: new_roster, moved };
        let new_entry = change(renumber_entry(old_entry, &renaming)?);

        // Keep the original text if the step and its node names are unchanged.
        let is_same = new_entry == *old_entry
            && new_entry.short_line(new_roster).ok() == old_entry.short_line(&case.roster).ok();
        if is_same { Some(step.clone()) } else { ParsedStep::of(new_entry, new_roster) }
    })
}

pub(super) fn renumber_entry(entry: &Entry, renaming: &Renaming<'_>) -> Option<Entry> {
    Some(match *entry {
        Entry::Step { at, after, duration, start_offset, ref step } => {
            Entry::Step { at, after, duration, start_offset, step: renumber_step(step, renaming)? }
        }
        Entry::Input(ref text) => Entry::Input(renaming.input_line(text)?),
    })
}

/// Renumbers the nodes in a step. Returns `None` if it needs a removed node.
fn renumber_step(step: &Step, renaming: &Renaming<'_>) -> Option<Step> {
    Some(match step {
        Step::Command(command) => Step::Command(renumber_command(command, renaming)?),
        Step::Process(action, nodes) => Step::Process(*action, renumber_nodes(nodes, renaming)?),
        Step::RestartAt(node, to) => Step::RestartAt(renaming.node(*node)?, renaming.address(*to)?),
        Step::Pods(pods) => {
            let mut pods = pods.clone();
            pods.nodes = renumber_nodes(&pods.nodes, renaming)?;
            Step::Pods(pods)
        }
        Step::Faults(faults) => {
            Step::Faults(non_empty(faults, |fault| renumber_fault(fault, renaming))?)
        }
        Step::Pattern(pattern) => Step::Pattern(renumber_pattern(pattern, renaming)?),
        Step::WaitUntil(condition, limit) => {
            Step::WaitUntil(renumber_condition(condition, renaming)?, *limit)
        }
        Step::Expect(condition) => Step::Expect(renumber_condition(condition, renaming)?),
        Step::ExpectAlways(condition) => {
            Step::ExpectAlways(renumber_condition(condition, renaming)?)
        }
        Step::Send(query) => Step::Send(renumber_query(query, renaming)?),
        Step::ExpectReply(query) => Step::ExpectReply(renumber_query(query, renaming)?),
        Step::WaitReply(query, limit) => Step::WaitReply(renumber_query(query, renaming)?, *limit),
        Step::Subscribe(query) => Step::Subscribe(renumber_query(query, renaming)?),
        Step::Let(name, value) => Step::Let(name.clone(), renumber_let_value(value, renaming)?),
        Step::Upgrade(nodes, version) => Step::Upgrade(renumber_nodes(nodes, renaming)?, *version),
        Step::Configure(nodes, edit) => {
            Step::Configure(renumber_nodes(nodes, renaming)?, edit.clone())
        }
        Step::Log(nodes) => Step::Log(renumber_nodes(nodes, renaming)?),
        Step::Wait(_)
        | Step::WaitForCli(_)
        | Step::WaitForPods
        | Step::ExpectMessage(_)
        | Step::WaitMessage(..)
        | Step::StartWorkload(_)
        | Step::StopWorkload(_)
        | Step::ExpectWorkload(..)
        | Step::ExpectInvariants(_)
        | Step::Note(_)
        | Step::AskQuestion => step.clone(),
    })
}

/// Filters and maps a list, returning `None` if the result is empty.
fn non_empty<T>(all: &[T], renamed: impl Fn(&T) -> Option<T>) -> Option<Vec<T>> {
    let left: Vec<T> = all.iter().filter_map(renamed).collect();
    (!left.is_empty()).then_some(left)
}

fn renumber_nodes(all: &[NodeNo], renaming: &Renaming<'_>) -> Option<Vec<NodeNo>> {
    non_empty(all, |node| renaming.node(*node))
}

/// Renumbers the nodes on each side of a partition. Returns `None` if fewer than two sides remain.
fn renumber_groups(all: &[Vec<NodeNo>], renaming: &Renaming<'_>) -> Option<Vec<Vec<NodeNo>>> {
    non_empty(all, |group| renumber_nodes(group, renaming)).filter(|groups| groups.len() > 1)
}

fn renumber_command(command: &Command, renaming: &Renaming<'_>) -> Option<Command> {
    Some(match command {
        Command::RedisCli(cli) => Command::RedisCli(renaming.redis_cli(cli)?),
        Command::Server(node) => Command::Server(renaming.node(*node)?),
        Command::Cat(document) => {
            let node = renaming.node(document.node)?;
            let (_, file) = document.path.rsplit_once('/')?;
            let path = format!("{}/{file}", renaming.after.name(node));
            Command::Cat(CatFile { node, path, ..document.clone() })
        }
        Command::PipedLogs(nodes, filters) => {
            Command::PipedLogs(renumber_nodes(nodes, renaming)?, filters.clone())
        }
        // The text can name any node.
        Command::Input(_) => return None,
        Command::Version | Command::NoOp | Command::Password(_) => command.clone(),
    })
}

fn renumber_pattern(pattern: &Pattern, renaming: &Renaming<'_>) -> Option<Pattern> {
    Some(match pattern {
        Pattern::Flap { groups, interval, duration } => Pattern::Flap {
            groups: renumber_groups(groups, renaming)?,
            interval: *interval,
            duration: *duration,
        },
        Pattern::FlapPaths { paths, interval, duration } => {
            let paths = renumber_paths(paths, renaming)?;
            Pattern::FlapPaths { paths, interval: *interval, duration: *duration }
        }
        Pattern::Swizzle { nodes, interval } => {
            Pattern::Swizzle { nodes: renumber_nodes(nodes, renaming)?, interval: *interval }
        }
        Pattern::Random(_) => pattern.clone(),
    })
}

/// Renumbers the nodes in a fault. Returns `None` if it needs a removed node.
fn renumber_fault(fault: &Fault, renaming: &Renaming<'_>) -> Option<Fault> {
    Some(match fault {
        Fault::Start(node) => Fault::Start(renaming.node(*node)?),
        Fault::Kill(node) => Fault::Kill(renaming.node(*node)?),
        Fault::Crash(node) => Fault::Crash(renaming.node(*node)?),
        Fault::Terminate(node) => Fault::Terminate(renaming.node(*node)?),
        Fault::Pause(node) => Fault::Pause(renaming.node(*node)?),
        Fault::Resume(node) => Fault::Resume(renaming.node(*node)?),
        Fault::PowerOff(node) => Fault::PowerOff(renaming.node(*node)?),
        Fault::Arm(node, armed) => Fault::Arm(renaming.node(*node)?, *armed),
        Fault::Disarm(node) => Fault::Disarm(renaming.node(*node)?),
        Fault::Clock(node, ahead) => Fault::Clock(renaming.node(*node)?, *ahead),
        Fault::ClockJump(node, by) => Fault::ClockJump(renaming.node(*node)?, *by),
        Fault::Drift(node, drift) => Fault::Drift(renaming.node(*node)?, *drift),
        Fault::Partition(groups) => Fault::Partition(renumber_groups(groups, renaming)?),
        Fault::Cut(paths) => Fault::Cut(renumber_paths(paths, renaming)?),
        Fault::Mend(paths) => Fault::Mend(renumber_paths(paths, renaming)?),
        Fault::Heal => Fault::Heal,
        Fault::Delay(from, to, delay) => {
            Fault::Delay(renumber_site(*from, renaming)?, renumber_site(*to, renaming)?, *delay)
        }
        Fault::Loss(from, to, share) => {
            Fault::Loss(renumber_site(*from, renaming)?, renumber_site(*to, renaming)?, *share)
        }
        Fault::Trap((from, to, kind), trap) => {
            Fault::Trap((renaming.node(*from)?, renaming.node(*to)?, *kind), *trap)
        }
        Fault::Release(from, to) => Fault::Release(renaming.node(*from)?, renaming.node(*to)?),
        Fault::SlowDisk(node, latency) => Fault::SlowDisk(renaming.node(*node)?, *latency),
        Fault::LoseConfig(node) => Fault::LoseConfig(renaming.node(*node)?),
        Fault::TearConfig(node) => Fault::TearConfig(renaming.node(*node)?),
        Fault::Snapshot(node) => Fault::Snapshot(renaming.node(*node)?),
        Fault::Restore(node) => Fault::Restore(renaming.node(*node)?),
        Fault::LoseDisk(node) => Fault::LoseDisk(renaming.node(*node)?),
        Fault::Move(node, to) => Fault::Move(renaming.node(*node)?, renaming.address(*to)?),
    })
}

/// Renumbers the nodes in a condition. Returns `None` if it needs a removed node.
fn renumber_condition(condition: &Condition, renaming: &Renaming<'_>) -> Option<Condition> {
    Some(match condition {
        Condition::Not(inner) => Condition::Not(Box::new(renumber_condition(inner, renaming)?)),
        Condition::EachRunning(each) => {
            Condition::EachRunning(renumber_node_conditions(each, renaming)?)
        }
        Condition::Each(each) => Condition::Each(renumber_node_conditions(each, renaming)?),
        Condition::PeerStatus(node, other, PeerStatus::ReplicaOf(master)) => Condition::PeerStatus(
            renaming.node(*node)?,
            renaming.node(*other)?,
            PeerStatus::ReplicaOf(renaming.node(*master)?),
        ),
        Condition::SlotOwner(slot, Some(owner)) => {
            Condition::SlotOwner(*slot, Some(renaming.node(*owner)?))
        }
        Condition::RangeOwner(first, last, Some(owner)) => {
            Condition::RangeOwner(*first, *last, Some(renaming.node(*owner)?))
        }
        Condition::All(parts) => Condition::All(
            parts.iter().map(|part| renumber_condition(part, renaming)).collect::<Option<_>>()?,
        ),
        Condition::Running(node, is_up) => Condition::Running(renaming.node(*node)?, *is_up),
        Condition::State(node, state) => Condition::State(renaming.node(*node)?, *state),
        Condition::SlotCount(node, comparison, count) => {
            Condition::SlotCount(renaming.node(*node)?, *comparison, *count)
        }
        Condition::KnownNodes(node, count) => Condition::KnownNodes(renaming.node(*node)?, *count),
        Condition::PeerStatus(node, other, status) => {
            Condition::PeerStatus(renaming.node(*node)?, renaming.node(*other)?, *status)
        }
        Condition::Field(node, field, comparison, value) => {
            Condition::Field(renaming.node(*node)?, field.clone(), *comparison, value.clone())
        }
        Condition::Key(node, key, value) => {
            Condition::Key(renaming.node(*node)?, key.clone(), value.clone())
        }
        Condition::Cluster(_)
        | Condition::Healthy
        | Condition::Served
        | Condition::Settled
        | Condition::NodesAgree
        | Condition::EpochsDiffer
        | Condition::SlotOwner(_, None)
        | Condition::RangeOwner(.., None)
        | Condition::Output(_) => condition.clone(),
    })
}

fn renumber_query(query: &ClientQuery, renaming: &Renaming<'_>) -> Option<ClientQuery> {
    let target = match &query.target {
        QueryTarget::Nodes(nodes) => QueryTarget::Nodes(renumber_nodes(nodes, renaming)?),
        QueryTarget::AnyNode => QueryTarget::AnyNode,
        QueryTarget::Running => QueryTarget::Running,
        QueryTarget::Cluster(node) => QueryTarget::Cluster(renaming.node(*node)?),
    };
    Some(ClientQuery { target, ..query.clone() })
}

fn renumber_let_value(value: &LetValue, renaming: &Renaming<'_>) -> Option<LetValue> {
    Some(match value {
        LetValue::Id(id) => LetValue::Id(*id),
        LetValue::Number(node, field) => LetValue::Number(renaming.node(*node)?, field.clone()),
        LetValue::Node(Selector::ReplicaOf(node)) => {
            LetValue::Node(Selector::ReplicaOf(renaming.node(*node)?))
        }
        LetValue::Node(Selector::MasterOf(node)) => {
            LetValue::Node(Selector::MasterOf(renaming.node(*node)?))
        }
        LetValue::Node(
            Selector::AnyNode
            | Selector::AnyMaster
            | Selector::AnyReplica
            | Selector::OwnerOf(_)
            | Selector::InShard(..),
        ) => value.clone(),
    })
}

fn renumber_site(site: Site, renaming: &Renaming<'_>) -> Option<Site> {
    match site.node() {
        Some(node) => renaming.node(node).map(Site::from),
        None => Some(site),
    }
}

fn renumber_paths(paths: &[(Site, Site)], renaming: &Renaming<'_>) -> Option<Vec<(Site, Site)>> {
    non_empty(paths, |&(from, to)| {
        Some((renumber_site(from, renaming)?, renumber_site(to, renaming)?))
    })
}

fn renumber_node_conditions(
    conditions: &[(NodeNo, Condition)],
    renaming: &Renaming<'_>,
) -> Option<Vec<(NodeNo, Condition)>> {
    non_empty(conditions, |(node, condition)| {
        Some((renaming.node(*node)?, renumber_condition(condition, renaming)?))
    })
}

/// Returns the position that `index` has once the element at `removed` is gone.
pub(super) fn index_without(index: u32, removed: u32) -> Option<u32> {
    match index.cmp(&removed) {
        Ordering::Less => Some(index),
        Ordering::Equal => None,
        Ordering::Greater => Some(index - 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::tests::read;

    /// Returns the step as it would read with node 7001 removed and the later nodes renumbered.
    fn shrunk(line: &str) -> Option<String> {
        let (plan, step) = read(line);
        let moved = |NodeNo(node)| (node != 1).then(|| NodeNo(node - u32::from(node > 1)));
        let mut above = plan.settings.clone();
        let cluster = above.cluster.as_mut().unwrap();
        cluster.value.masters.value = 5;
        cluster.value.replicas_per_master = None;
        let smaller = plan.with_settings(above, |_, after| {
            let renaming = Renaming { before: &plan.roster, after, moved: &moved };
            ParsedStep::of(renumber_entry(step.entry.as_ref().unwrap(), &renaming)?, after)
        });
        smaller.unwrap().steps.first().map(|step| step.text().to_owned())
    }

    #[test]
    fn steps_are_renumbered() {
        for (before, now) in [
            (
                "after 2s redis-cli -p 7003 cluster replicate {7002.id}",
                "after 2s redis-cli -p 7002 cluster replicate {7001.id}",
            ),
            (
                "after 7001ms partition 7000 7002 | rest for 3s",
                "after 7001ms partition 7000 7001 | rest for 3s",
            ),
            (
                "after 1s redis-cli -p 7002 cluster delslots 7001 7003",
                "after 1s redis-cli -p 7001 cluster delslots 7001 7003",
            ),
            ("partition 7000 7001 7003 | rest for 7s", "partition 7000 7002 | rest for 7s"),
            ("kill 7001 7002", "kill 7001"),
            ("after 3s move 7002 to 127.0.0.1:7003", "after 3s move 7001 to 127.0.0.1:7002"),
            ("cut 7000 -> 7001 7005 for 2s", "cut 7000 -> 7004 for 2s"),
            (
                "wait until slot 7001 owner 7002 within 7003ms",
                "wait until slot 7001 owner 7001 within 7003ms",
            ),
            ("expect on 7004 get 7002 = 7003", "expect on 7003 get 7002 = 7003"),
            ("> cluster forget {7002.id}", "> cluster forget {7001.id}"),
        ] {
            assert_eq!(shrunk(before).as_deref(), Some(now), "{before}");
        }
    }

    #[test]
    fn times_and_slots_are_not_mistaken_for_ports() {
        for line in [
            "after 7001ms kill 7000 for 3s",
            "after 7001ms kill 7000 for 7001us",
            "redis-cli -p 7000 cluster setslot 7001 node {7000.id}",
            "redis-cli -p 7000 set 7001 7002",
        ] {
            assert_eq!(shrunk(line).as_deref(), Some(line));
        }
    }

    #[test]
    fn steps_on_removed_nodes_are_dropped() {
        for line in [
            "after 2s kill 7001 for 3s",
            "partition 7001 | rest",
            "cut 7001 -> 7002 7003",
            "hold FAIL 7000 -> 7001 for 3s",
            "redis-cli --cluster fix 127.0.0.1:7001",
        ] {
            assert_eq!(shrunk(line), None, "{line}");
        }
    }
}
