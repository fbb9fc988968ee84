//! The shrinking pass that reduces the size of the cluster.

use std::num::NonZeroU32;

use crate::fuzz::draw::requests_before_a_move;
use crate::fuzz::shrink::plan::ReadPlan;
use crate::fuzz::shrink::renamed;
use sim_engine::network::NodeNo;
use sim_scenario::file::ClusterTable;
use sim_scenario::located::Located;
use sim_scenario::step::{Command, Entry, Manner, Step};

/// With fewer than three masters, losing one leaves no majority for a failover. A smaller cluster
/// could then trigger the same violation for a different reason.
const MASTERS_MIN: u32 = 3;

/// The number of masters and of replicas per master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClusterSize {
    masters: u32,
    replicas: u32,
}

impl ClusterSize {
    pub(super) fn of(table: &ClusterTable) -> ClusterSize {
        let replicas = table.replicas_per_master.as_ref().map_or(0, |replicas| replicas.value);
        ClusterSize { masters: table.masters.value, replicas }
    }

    pub(super) fn nodes(self) -> u32 {
        self.masters * (1 + self.replicas)
    }
}

/// Returns candidates with one replica fewer per master, or one shard fewer. Steps are renumbered,
/// and dropped if they refer only to removed nodes.
pub(super) fn smaller(plan: &ReadPlan) -> Vec<ReadPlan> {
    let Some(cluster) = &plan.above.cluster else { return Vec::new() };
    let old = ClusterSize::of(&cluster.value);
    let mut all = Vec::new();
    if old.replicas > 0 {
        let size = ClusterSize { replicas: old.replicas - 1, ..old };
        all.extend((1..=old.replicas).map(|gone| {
            on(plan, size, |shard, round| {
                (round != gone).then(|| (shard, round - u32::from(round > gone)))
            })
        }));
    }
    if old.masters > MASTERS_MIN {
        let size = ClusterSize { masters: old.masters - 1, ..old };
        all.extend((0..old.masters).map(|gone| {
            on(plan, size, |shard, round| {
                (shard != gone).then(|| (shard - u32::from(shard > gone), round))
            })
        }));
    }
    all.into_iter().flatten().collect()
}

/// Rewrites `plan` for a cluster of the given size. `place` maps a node's old `(shard, round)` to
/// its new position, where round 0 is the master and later rounds are its replicas.
fn on(
    plan: &ReadPlan,
    size: ClusterSize,
    place: impl Fn(u32, u32) -> Option<(u32, u32)>,
) -> Option<ReadPlan> {
    let mut above = plan.above.clone();
    let cluster = &mut above.cluster.as_mut()?.value;
    let old = ClusterSize::of(cluster);
    cluster.masters = Located::new(size.masters);
    cluster.replicas_per_master = Some(Located::new(size.replicas));
    let moved = |NodeNo(node)| match node.checked_sub(old.nodes()) {
        // Nodes outside the cluster are numbered after the members.
        Some(beside) => Some(NodeNo(size.nodes() + beside)),
        None => {
            let (shard, round) = place(node % old.masters, node / old.masters)?;
            Some(NodeNo(round * size.masters + shard))
        }
    };
    renamed::under(plan, above, &moved, |entry| abort_at_the_same(entry, old, size))
}

/// Adjusts an `abort after N` step so that it still interrupts the same request. `redis-cli`
/// queries every node before a reshard, so the request number depends on the cluster size.
fn abort_at_the_same(mut entry: Entry, before: ClusterSize, now: ClusterSize) -> Entry {
    if let Entry::Step { step: Step::Command(Command::RedisCli(cli)), .. } = &mut entry
        && let Manner::Aborted(number) = &mut cli.manner
    {
        let [before, now] = [before, now].map(|size| requests_before_a_move(size.nodes()));
        let number_now = number.get().saturating_sub(before.saturating_sub(now));
        *number = NonZeroU32::new(number_now).unwrap_or(NonZeroU32::MIN);
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::shrink::plan::ReadStep;
    use crate::fuzz::shrink::tests::{read, read_on};

    /// Rewrites a step for a six-node cluster after removing its second shard.
    fn shrunk(line: &str) -> Option<String> {
        let (plan, _) = read(line);
        let size = ClusterSize { masters: 2, replicas: 1 };
        let smaller = on(&plan, size, |shard, round| {
            (shard != 1).then(|| (shard - u32::from(shard > 1), round))
        });
        smaller.unwrap().steps.first().map(|step| step.text().to_owned())
    }

    #[test]
    fn what_dies_at_a_request_dies_at_the_same_one() {
        let line = "after 2s abort after 16: redis-cli --cluster reshard 127.0.0.1:7000";
        let expected = "after 2s abort after 12: redis-cli --cluster reshard 127.0.0.1:7000";
        assert_eq!(shrunk(line).as_deref(), Some(expected));
        assert_eq!(shrunk("after 2s kill 7000").as_deref(), Some("after 2s kill 7000"));
    }

    #[test]
    fn a_node_can_be_named_by_the_address_that_it_has_moved_to() {
        let steps =
            ["move 7002 to 10.0.0.9", "redis-cli --cluster add-node 127.0.0.1:7005 10.0.0.9:7002"];
        let cluster = "masters = 4\nreplicas-per-master = 1\nformed = true";
        let (plan, _) = read_on(cluster, &steps.join("', '"));
        // This candidate removes the first shard.
        let smaller = &smaller(&plan)[1];
        let lines: Vec<&str> = smaller.steps.iter().map(ReadStep::text).collect();
        let moved = "redis-cli --cluster add-node 127.0.0.1:7003 10.0.0.9:7002";
        assert_eq!(lines, ["move 7001 to 10.0.0.9:7002", moved]);
    }
}
