//! Tracks the saves, loads and full resyncs that take time because of the data.

use std::net::SocketAddr;

use crate::trial::ending::ActivityMonitor;
use crate::trial::roles::ShardRoles;
use sim_core::{Span, Time};
use sim_engine::{NodeNo, ProcessStatus, World};
use sim_node::{LinkId, MasterLinkState};
use sim_runner::is_loading_or_syncing;
use sim_scenario::plan::Plan;

const INTERVAL: Span = Span::millis(200);
/// A resync is not waited for once the master has dropped it this often.
const DROPS_PER_LOOP: u32 = 2;
/// The resyncs that a run may have to wait for: those of a loop, and one of another replica.
const RESYNCS_MAX: u64 = DROPS_PER_LOOP as u64 + 1;
/// A replica that has started this many transfers in a row is not waited for, whatever stops them.
const TRANSFERS_MAX: u32 = 5;

/// The slow phases that a node has gone through since the fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DataPhases {
    /// Whether the node was blocked by its final save.
    pub has_saved: bool,
    /// Whether the node has loaded a file at startup.
    pub has_loaded: bool,
    /// Whether the node has loaded the data of its master, or has been dropped before it could.
    pub has_resynced: bool,
    /// Whether a full resync has had to wait for the flush of the old data.
    pub has_flushed: bool,
}

impl DataPhases {
    #[must_use]
    pub fn has_moved_data(self) -> bool {
        self.has_saved || self.has_loaded || self.has_resynced
    }
}

/// The time for which a shard that had a synced replica at the fault has none.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplicaGap {
    /// The longest gap that has ended.
    pub longest: Span,
    /// Whether the shard has no synced replica at the end of the run.
    pub is_open: bool,
    /// Whether the master has exited during a gap, while one of its replicas had a process.
    pub has_lost_master: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct NodeProgress {
    phases: DataPhases,
    pid: Option<u32>,
    is_syncing: bool,
    /// The resyncs that were dropped since the node was last in sync.
    drops: u32,
    /// The transfers that have begun since the node last had a link, and the connection of the last.
    transfers: u32,
    transfer_link: Option<LinkId>,
}

#[derive(Debug, Clone, Copy, Default)]
struct ShardProgress {
    gap: ReplicaGap,
    /// The last time at which the shard had a synced replica.
    synced_at: Option<Time>,
}

/// The progress of all nodes and shards. It records nothing unless the plan's data takes time.
#[derive(Debug)]
pub(super) struct ResyncLog<'a> {
    plan: &'a Plan,
    has_slow_data: bool,
    nodes: Vec<NodeProgress>,
    shards: Vec<ShardProgress>,
    /// Whether a node is saving, loading or syncing, apart from a resync or a pod that loops.
    pub(super) is_busy: bool,
    next_update: Time,
}

/// Returns an upper bound for the time that saves, loads and resyncs add to a recovery.
pub(super) fn data_allowance(plan: &Plan) -> Span {
    let delays = plan.all_configs().map(|config| {
        config.rdb_key_save_delay.max(0).unsigned_abs()
            + config.key_load_delay.max(0).unsigned_abs()
    });
    let workloads = plan.workloads.iter().map(|workload| &workload.settings);
    let written: u64 = workloads.map(|load| u64::from(load.clients) * u64::from(load.keys)).sum();
    let keys = written + crate::trial::keys::KEYS_PER_SHARD as u64;

    // A restart saves and loads the keys twice.
    let key_time = Span::micros(delays.max().unwrap_or(0).saturating_mul(2 * keys));
    (plan.restart_time() + key_time.min(Span::secs(24 * 3_600))).times(RESYNCS_MAX)
}

impl<'a> ResyncLog<'a> {
    pub(super) fn new(plan: &'a Plan) -> ResyncLog<'a> {
        ResyncLog {
            plan,
            has_slow_data: data_allowance(plan) > Span::ZERO,
            nodes: vec![NodeProgress::default(); plan.nodes.len()],
            shards: vec![ShardProgress::default(); plan.masters.len()],
            is_busy: false,
            next_update: Time::ZERO,
        }
    }

    pub(super) fn phases(&self, node: NodeNo) -> DataPhases {
        self.nodes[node.index()].phases
    }

    pub(super) fn gap(&self, shard: usize) -> ReplicaGap {
        self.shards[shard].gap
    }

    /// Returns true if a node is in its final save or is loading. It accepts no write before it has
    /// compared its configuration with its peers.
    pub(super) fn is_restarting(
        &self,
        world: &World,
        activity: &ActivityMonitor,
        node: NodeNo,
    ) -> bool {
        self.has_slow_data
            && (activity.is_in_final_save(world, node)
                || world.node(node).is_some_and(|server| server.is_loading()))
    }

    /// Notes the shards that have a synced replica before the fault.
    pub(super) fn update_before_fault(
        &mut self,
        world: &World,
        activity: &ActivityMonitor,
        roles: &ShardRoles<'_>,
    ) {
        if !self.is_due(world) {
            return;
        }
        self.shards.fill(ShardProgress::default());
        self.update_shards(world, activity, roles);
    }

    pub(super) fn update(
        &mut self,
        world: &World,
        activity: &mut ActivityMonitor,
        roles: &ShardRoles<'_>,
    ) {
        if !self.is_due(world) {
            return;
        }
        // Both of these compare with the previous state of the nodes.
        self.count_drops(world, activity);
        self.update_shards(world, activity, roles);
        self.update_nodes(world, activity);
    }

    fn is_due(&mut self, world: &World) -> bool {
        if !self.has_slow_data || world.now() < self.next_update {
            return false;
        }
        self.next_update = world.now() + INTERVAL;
        true
    }

    fn count_drops(&mut self, world: &World, activity: &mut ActivityMonitor) {
        for address in activity.dropped_replicas.drain(..) {
            let Some(node) = self.plan.roster.all().find(|&node| world.address(node) == address)
            else {
                continue;
            };
            // A synced replica is also dropped if it stops reading.
            let progress = &mut self.nodes[node.index()];
            if !progress.is_syncing {
                continue;
            }
            progress.drops += 1;
            progress.phases.has_resynced = true;
        }
    }

    fn update_nodes(&mut self, world: &World, activity: &ActivityMonitor) {
        self.is_busy = false;
        for node in self.plan.roster.all() {
            let progress = &mut self.nodes[node.index()];
            progress.pid = world.pid(node);
            progress.is_syncing = false;
            let Some(server) = world.node(node) else { continue };

            let is_saving = activity.is_in_final_save(world, node);
            let is_starting = !server.accepts_bus_links();
            progress.is_syncing = !is_starting && is_loading_or_syncing(server);
            progress.phases.has_saved |= is_saving;
            progress.phases.has_loaded |= is_starting;
            progress.phases.has_resynced |= progress.is_syncing && server.is_loading();
            progress.phases.has_flushed |= server.has_flushed_for_load();

            // A replica that was dropped during its load has a link for a moment, until it reads
            // the end of the connection.
            if progress.drops > 0 && has_caught_up(world, self.plan, node) {
                progress.drops = 0;
            }

            if let MasterLinkState::Transfer { link, .. } = server.replication.upstream {
                progress.transfers += u32::from(progress.transfer_link != Some(link));
                progress.transfer_link = Some(link);
            } else if !server.replication.lacks_master() {
                progress.transfers = 0;
            }

            let is_advancing = progress.is_syncing
                && progress.drops < DROPS_PER_LOOP
                && progress.transfers < TRANSFERS_MAX;
            let is_paused = world.status(node) == ProcessStatus::Paused;
            let is_looping = activity.restart_loops.iter().any(|it| it.node == node);
            self.is_busy |= !is_paused && !is_looping && (is_saving || is_starting || is_advancing);
        }
    }

    fn update_shards(&mut self, world: &World, activity: &ActivityMonitor, roles: &ShardRoles<'_>) {
        let now = world.now();
        let responsive = self.plan.roster.all().filter(|&node| {
            world.status(node) != ProcessStatus::Paused && !activity.is_in_final_save(world, node)
        });
        let followed = Vec::from_iter(responsive.filter_map(|node| upstream(world, node)));

        for (index, listed) in self.plan.masters.iter().enumerate() {
            let successor = roles.shards[index].successors.last();
            let master = successor.map_or(listed.node, |&(_, node)| node);
            let shard = &mut self.shards[index];

            let previous_pid = self.nodes[master.index()].pid;
            let has_exited = previous_pid.is_some() && previous_pid != world.pid(master);
            let has_waiting_replica = listed
                .members()
                .any(|node| node != master && self.nodes[node.index()].pid.is_some());
            shard.gap.has_lost_master |= shard.gap.is_open && has_exited && has_waiting_replica;

            let is_synced = followed.contains(&world.address(master));
            if let Some(since) = shard.synced_at.filter(|_| is_synced && shard.gap.is_open) {
                shard.gap.longest = shard.gap.longest.max(now.since(since));
            }
            if is_synced {
                shard.synced_at = Some(now);
            }
            shard.gap.is_open = !is_synced && shard.synced_at.is_some();
        }
    }
}

/// Returns the address of a replica's master, if the link is up.
fn upstream(world: &World, node: NodeNo) -> Option<SocketAddr> {
    let server = world.node(node)?;
    if server.is_loading() || server.replication.lacks_master() {
        return None;
    }
    let master = server.replication.master?;
    Some((master.ip?, master.port).into())
}

/// Returns true if a replica has applied all of the stream of its master.
pub(super) fn has_caught_up(world: &World, plan: &Plan, replica: NodeNo) -> bool {
    let address = upstream(world, replica);
    let master = plan.roster.all().find(|&node| Some(world.address(node)) == address);
    let position =
        |node: NodeNo| world.node(node).map(|server| server.replication.history.position());
    master.is_some_and(|master| position(master) == position(replica))
}
