//! The shrinking pass that reduces the size of the cluster.

use std::num::NonZeroU32;

use crate::generate::reshard_setup_requests;
use crate::shrink::candidate::ParsedCase;
use crate::shrink::renumber::{self, index_without};
use sim_engine::NodeNo;
use sim_scenario::step::{CliRunMode, Command, Entry, Step};
use sim_scenario::{ClusterTable, Located};

/// The minimum number of masters. With fewer than three, losing one master leaves no majority for a
/// failover, so a smaller cluster could trigger the same violation for a different reason.
const MASTERS_MIN: u32 = 3;

/// The number of masters, and the number of replicas per master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ClusterSize {
    masters: u32,
    replicas: u32,
}

impl ClusterSize {
    fn of(table: &ClusterTable) -> ClusterSize {
        let replicas = table.replicas_per_master.as_ref().map_or(0, |replicas| replicas.value);
        ClusterSize { masters: table.masters.value, replicas }
    }

    fn nodes(self) -> u32 {
        self.masters * (1 + self.replicas)
    }
}

/// Returns candidates with one fewer replica per master, or one fewer shard. The nodes in each step
/// are renumbered, and steps that refer only to removed nodes are dropped.
pub(super) fn smaller_clusters(case: &ParsedCase) -> Vec<ParsedCase> {
    let Some(cluster) = &case.settings.cluster else { return Vec::new() };
    // The nodes at listed addresses would stay, as empty ones.
    if cluster.value.addresses.is_some() {
        return Vec::new();
    }
    let old = ClusterSize::of(&cluster.value);
    let mut candidates = Vec::new();

    // Remove the same replica from every shard. Position 0 is the master.
    for removed in 1..=old.replicas {
        let size = ClusterSize { replicas: old.replicas - 1, ..old };
        let remap = |shard, position| Some((shard, index_without(position, removed)?));
        candidates.extend(resize(case, size, remap));
    }

    // Remove a whole shard.
    if old.masters > MASTERS_MIN {
        let size = ClusterSize { masters: old.masters - 1, ..old };
        for removed in 0..old.masters {
            let remap = |shard, position| Some((index_without(shard, removed)?, position));
            candidates.extend(resize(case, size, remap));
        }
    }
    candidates
}

/// Rewrites `case` for a cluster of the given size. `remap` maps a node's old shard and position in
/// that shard to the new ones, or to `None` if the node is removed.
fn resize(
    case: &ParsedCase,
    size: ClusterSize,
    remap: impl Fn(u32, u32) -> Option<(u32, u32)>,
) -> Option<ParsedCase> {
    let mut settings = case.settings.clone();
    let cluster = &mut settings.cluster.as_mut()?.value;
    let old = ClusterSize::of(cluster);
    cluster.masters = Located::new(size.masters);
    cluster.replicas_per_master = Some(Located::new(size.replicas));

    // Members are numbered `position * masters + shard`. Nodes outside the cluster follow them.
    let new_number = |NodeNo(node)| {
        if node >= old.nodes() {
            return Some(NodeNo(node - old.nodes() + size.nodes()));
        }
        let (shard, position) = remap(node % old.masters, node / old.masters)?;
        Some(NodeNo(position * size.masters + shard))
    };
    renumber::with_settings(case, settings, &new_number, |entry| {
        adjust_abort_point(entry, old, size)
    })
}

/// Adjusts an `abort after N` step so that it still interrupts the same request. `redis-cli`
/// queries every node before a reshard, so the request number depends on the cluster size.
fn adjust_abort_point(mut entry: Entry, before: ClusterSize, now: ClusterSize) -> Entry {
    if let Entry::Step { step: Step::Command(Command::RedisCli(cli)), .. } = &mut entry
        && let CliRunMode::Aborted(number) = &mut cli.mode
    {
        let saved_requests = reshard_setup_requests(before.nodes())
            .saturating_sub(reshard_setup_requests(now.nodes()));
        let number_now = number.get().saturating_sub(saved_requests);
        *number = NonZeroU32::new(number_now).unwrap_or(NonZeroU32::MIN);
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::candidate::ParsedStep;
    use crate::shrink::tests::{read, read_on};

    /// Returns the step as it would read with the second shard of a six-node cluster removed.
    fn shrunk(line: &str) -> Option<String> {
        let (plan, _) = read(line);
        let size = ClusterSize { masters: 2, replicas: 1 };
        let smaller = resize(&plan, size, |shard, round| {
            (shard != 1).then(|| (shard - u32::from(shard > 1), round))
        });
        smaller.unwrap().steps.first().map(|step| step.text().to_owned())
    }

    #[test]
    fn abort_interrupts_the_same_request() {
        let line = "after 2s abort after 16: redis-cli --cluster reshard 127.0.0.1:7000";
        let expected = "after 2s abort after 12: redis-cli --cluster reshard 127.0.0.1:7000";
        assert_eq!(shrunk(line).as_deref(), Some(expected));
        assert_eq!(shrunk("after 2s kill 7000").as_deref(), Some("after 2s kill 7000"));
    }

    #[test]
    fn moved_node_is_found_by_its_new_address() {
        let steps =
            ["move 7002 to 10.0.0.9", "redis-cli --cluster add-node 127.0.0.1:7005 10.0.0.9:7002"];
        let cluster = "masters = 4\nreplicas-per-master = 1\nformed = true";
        let (plan, _) = read_on(cluster, &steps.join("', '"));
        // This candidate removes the first shard.
        let smaller = &smaller_clusters(&plan)[1];
        let lines: Vec<&str> = smaller.steps.iter().map(ParsedStep::text).collect();
        let moved = "redis-cli --cluster add-node 127.0.0.1:7003 10.0.0.9:7002";
        assert_eq!(lines, ["move 7001 to 10.0.0.9:7002", moved]);
    }
}
