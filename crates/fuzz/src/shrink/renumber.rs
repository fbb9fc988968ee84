//! Renumbers the nodes in script steps after some nodes have been removed.
//!
//! Removed nodes are dropped from node lists. Each function returns `None` if its input no longer
//! makes sense without the removed nodes.

use crate::shrink::candidate::{ParsedCase, ParsedStep};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::file::ScenarioFile;
use sim_scenario::inquiry::{ClientQuery, QueryTarget};
use sim_scenario::step::{Command, Entry, LetValue, Pattern, Renaming, Selector, ShownFile, Step};

/// Returns a copy of `plan` with new settings, renumbering the nodes according to `moved`. `change`
/// can make further adjustments to each step. Returns `None` if the settings are invalid.
pub(super) fn with_settings(
    plan: &ParsedCase,
    settings: ScenarioFile,
    moved: &dyn Fn(NodeNo) -> Option<NodeNo>,
    change: impl Fn(Entry) -> Entry,
) -> Option<ParsedCase> {
    plan.with_settings(settings, |step, now| {
        let Some(before) = &step.entry else { return Some(step.clone()) };
        let renamed = change(entry(before, &Renaming { before: &plan.roster, now, moved })?);
        // Keep the original text if the step and its node names are unchanged.
        let is_same = renamed == *before
            && renamed.short_line(now).ok() == before.short_line(&plan.roster).ok();
        if is_same { Some(step.clone()) } else { ParsedStep::of(renamed, now) }
    })
}

fn entry(entry: &Entry, nodes: &Renaming<'_>) -> Option<Entry> {
    Some(match entry {
        Entry::Step { at, after, lasts, begin, step: of } => {
            let (at, after, lasts, begin) = (*at, *after, *lasts, *begin);
            Entry::Step { at, after, lasts, begin, step: step(of, nodes)? }
        }
        Entry::Typed(text) => Entry::Typed(nodes.typed(text)?),
    })
}

fn step(step: &Step, nodes: &Renaming<'_>) -> Option<Step> {
    Some(match step {
        Step::Command(of) => Step::Command(command(of, nodes)?),
        Step::Process(action, of) => Step::Process(*action, list(of, nodes)?),
        Step::RestartAt(node, to) => Step::RestartAt(nodes.node(*node)?, nodes.address(*to)?),
        Step::Pods(of) => {
            let mut pods = of.clone();
            pods.nodes = list(&of.nodes, nodes)?;
            Step::Pods(pods)
        }
        Step::Disturb(faults) => Step::Disturb(non_empty(faults, |of| fault(of, nodes))?),
        Step::Pattern(of) => Step::Pattern(pattern(of, nodes)?),
        Step::WaitUntil(of, limit) => Step::WaitUntil(condition(of, nodes)?, *limit),
        Step::Expect(of) => Step::Expect(condition(of, nodes)?),
        Step::Send(of) => Step::Send(inquiry(of, nodes)?),
        Step::ExpectReply(of) => Step::ExpectReply(inquiry(of, nodes)?),
        Step::WaitReply(of, limit) => Step::WaitReply(inquiry(of, nodes)?, *limit),
        Step::Listen(of) => Step::Listen(inquiry(of, nodes)?),
        Step::Let(name, what) => Step::Let(name.clone(), nameable(what, nodes)?),
        Step::Upgrade(of, version) => Step::Upgrade(list(of, nodes)?, *version),
        Step::Log(of) => Step::Log(list(of, nodes)?),
        Step::Wait(_)
        | Step::WaitForTool(_)
        | Step::WaitForPods
        | Step::ExpectHeard(_)
        | Step::WaitHeard(..)
        | Step::StartWorkload(_)
        | Step::StopWorkload(_)
        | Step::ExpectWorkload(..)
        | Step::ExpectInvariants(_)
        | Step::Note(_)
        | Step::Ask => step.clone(),
    })
}

/// Filters and maps a list, returning `None` if the result is empty.
fn non_empty<T>(all: &[T], renamed: impl Fn(&T) -> Option<T>) -> Option<Vec<T>> {
    let left: Vec<T> = all.iter().filter_map(renamed).collect();
    (!left.is_empty()).then_some(left)
}

fn list(all: &[NodeNo], nodes: &Renaming<'_>) -> Option<Vec<NodeNo>> {
    non_empty(all, |node| nodes.node(*node))
}

/// Renumbers the nodes on each side of a partition. Returns `None` if fewer than two sides remain.
fn groups(all: &[Vec<NodeNo>], nodes: &Renaming<'_>) -> Option<Vec<Vec<NodeNo>>> {
    non_empty(all, |group| list(group, nodes)).filter(|groups| groups.len() > 1)
}

fn command(command: &Command, nodes: &Renaming<'_>) -> Option<Command> {
    Some(match command {
        Command::RedisCli(cli) => Command::RedisCli(nodes.redis_cli(cli)?),
        Command::Server(node) => Command::Server(nodes.node(*node)?),
        Command::Show(document) => {
            let node = nodes.node(document.node)?;
            let (_, file) = document.path.rsplit_once('/')?;
            let path = format!("{}/{file}", nodes.now.name(node));
            Command::Show(ShownFile { node, path, ..document.clone() })
        }
        Command::PipedLogs(of, filters) => Command::PipedLogs(list(of, nodes)?, filters.clone()),
        Command::Version | Command::Nothing | Command::Password(_) => command.clone(),
    })
}

fn pattern(pattern: &Pattern, nodes: &Renaming<'_>) -> Option<Pattern> {
    Some(match pattern {
        Pattern::Flap { groups: of, every, lasts } => {
            Pattern::Flap { groups: groups(of, nodes)?, every: *every, lasts: *lasts }
        }
        Pattern::FlapPaths { paths, every, lasts } => {
            let Fault::Cut(paths) = fault(&Fault::Cut(paths.clone()), nodes)? else { return None };
            Pattern::FlapPaths { paths, every: *every, lasts: *lasts }
        }
        Pattern::Swizzle { nodes: of, every } => {
            Pattern::Swizzle { nodes: list(of, nodes)?, every: *every }
        }
        Pattern::Random(_) => pattern.clone(),
    })
}

fn fault(fault: &Fault, nodes: &Renaming<'_>) -> Option<Fault> {
    let node = |node: &NodeNo| nodes.node(*node);
    let site = |site: &Site| match site.node() {
        Some(node) => nodes.node(node).map(Site::from),
        None => Some(*site),
    };
    let paths =
        |paths: &[(Site, Site)]| non_empty(paths, |(from, to)| Some((site(from)?, site(to)?)));
    Some(match fault {
        Fault::Start(of) => Fault::Start(node(of)?),
        Fault::Kill(of) => Fault::Kill(node(of)?),
        Fault::Crash(of) => Fault::Crash(node(of)?),
        Fault::Terminate(of) => Fault::Terminate(node(of)?),
        Fault::Pause(of) => Fault::Pause(node(of)?),
        Fault::Resume(of) => Fault::Resume(node(of)?),
        Fault::PowerOff(of) => Fault::PowerOff(node(of)?),
        Fault::Arm(of, armed) => Fault::Arm(node(of)?, *armed),
        Fault::Disarm(of) => Fault::Disarm(node(of)?),
        Fault::Clock(of, ahead) => Fault::Clock(node(of)?, *ahead),
        Fault::ClockJump(of, by) => Fault::ClockJump(node(of)?, *by),
        Fault::Drift(of, drift) => Fault::Drift(node(of)?, *drift),
        Fault::Partition(of) => Fault::Partition(groups(of, nodes)?),
        Fault::Cut(of) => Fault::Cut(paths(of)?),
        Fault::Mend(of) => Fault::Mend(paths(of)?),
        Fault::Heal => Fault::Heal,
        Fault::Delay(from, to, delay) => Fault::Delay(site(from)?, site(to)?, *delay),
        Fault::Loss(from, to, share) => Fault::Loss(site(from)?, site(to)?, *share),
        Fault::Trap((from, to, kind), trap) => Fault::Trap((node(from)?, node(to)?, *kind), *trap),
        Fault::Release(from, to) => Fault::Release(node(from)?, node(to)?),
        Fault::SlowDisk(of, takes) => Fault::SlowDisk(node(of)?, *takes),
        Fault::LoseConfig(of) => Fault::LoseConfig(node(of)?),
        Fault::TearConfig(of) => Fault::TearConfig(node(of)?),
        Fault::Snapshot(of) => Fault::Snapshot(node(of)?),
        Fault::Restore(of) => Fault::Restore(node(of)?),
        Fault::LoseDisk(of) => Fault::LoseDisk(node(of)?),
        Fault::Move(of, to) => Fault::Move(node(of)?, nodes.address(*to)?),
    })
}

fn condition(of: &Condition, nodes: &Renaming<'_>) -> Option<Condition> {
    let node = |node: &NodeNo| nodes.node(*node);
    let part = |(of, inner): &(NodeNo, Condition)| Some((node(of)?, condition(inner, nodes)?));
    Some(match of {
        Condition::Not(inner) => Condition::Not(Box::new(condition(inner, nodes)?)),
        Condition::Every(each) => Condition::Every(non_empty(each, part)?),
        Condition::Each(each) => Condition::Each(non_empty(each, part)?),
        Condition::Sees(of, other, PeerStatus::ReplicaOf(master)) => {
            Condition::Sees(node(of)?, node(other)?, PeerStatus::ReplicaOf(node(master)?))
        }
        Condition::SlotOwner(slot, Some(owner)) => Condition::SlotOwner(*slot, Some(node(owner)?)),
        Condition::RangeOwner(first, last, Some(owner)) => {
            Condition::RangeOwner(*first, *last, Some(node(owner)?))
        }
        Condition::All(parts) => {
            Condition::All(parts.iter().map(|part| condition(part, nodes)).collect::<Option<_>>()?)
        }
        Condition::Running(of, is_up) => Condition::Running(node(of)?, *is_up),
        Condition::State(of, state) => Condition::State(node(of)?, *state),
        Condition::SlotCount(of, comparison, count) => {
            Condition::SlotCount(node(of)?, *comparison, *count)
        }
        Condition::Knows(of, count) => Condition::Knows(node(of)?, *count),
        Condition::Sees(of, other, status) => Condition::Sees(node(of)?, node(other)?, *status),
        Condition::Field(of, field, how, with) => {
            Condition::Field(node(of)?, field.clone(), *how, with.clone())
        }
        Condition::Key(of, key, value) => Condition::Key(node(of)?, key.clone(), value.clone()),
        Condition::Cluster(_)
        | Condition::NodesAgree
        | Condition::EpochsDiffer
        | Condition::SlotOwner(_, None)
        | Condition::RangeOwner(.., None)
        | Condition::Output(_) => of.clone(),
    })
}

fn inquiry(inquiry: &ClientQuery, nodes: &Renaming<'_>) -> Option<ClientQuery> {
    let asked = match &inquiry.asked {
        QueryTarget::Nodes(of) => QueryTarget::Nodes(list(of, nodes)?),
        QueryTarget::AnyNode => QueryTarget::AnyNode,
        QueryTarget::Running => QueryTarget::Running,
        QueryTarget::Cluster(node) => QueryTarget::Cluster(nodes.node(*node)?),
    };
    Some(ClientQuery { asked, ..inquiry.clone() })
}

fn nameable(what: &LetValue, nodes: &Renaming<'_>) -> Option<LetValue> {
    Some(match what {
        LetValue::Id(id) => LetValue::Id(*id),
        LetValue::Number(node, field) => LetValue::Number(nodes.node(*node)?, field.clone()),
        LetValue::Node(Selector::ReplicaOf(node)) => {
            LetValue::Node(Selector::ReplicaOf(nodes.node(*node)?))
        }
        LetValue::Node(Selector::MasterOf(node)) => {
            LetValue::Node(Selector::MasterOf(nodes.node(*node)?))
        }
        LetValue::Node(
            Selector::AnyNode
            | Selector::AnyMaster
            | Selector::AnyReplica
            | Selector::OwnerOf(_)
            | Selector::InShard(..),
        ) => what.clone(),
    })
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
        let smaller = plan.with_settings(above, |_, now| {
            let renaming = Renaming { before: &plan.roster, now, moved: &moved };
            ParsedStep::of(entry(step.entry.as_ref().unwrap(), &renaming)?, now)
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
