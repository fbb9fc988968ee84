//! Preformed clusters, which already exist when the run starts.
//!
//! Each node starts as if it had loaded a nodes.conf that lists every member, so large clusters
//! skip the slow join phase.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::network::NodeNo;
use crate::world::setup::NodeSetup;
use sim_core::{Endpoint, Ids, NodeId, RngPurpose, Seed, Slot, SlotSet, Span, split_evenly};
use sim_node::{AnnouncedNames, Epoch, Flags, FormedCluster, NodesConfEntry};

/// The membership and slot assignment of a preformed cluster.
#[derive(Debug, Clone)]
pub struct InitialTopology {
    pub masters: Vec<InitialMaster>,
    /// The members that are down at the start.
    pub absent: Vec<NodeNo>,
    /// The initial `currentEpoch`. Defaults to the number of members, because
    /// `redis-cli --cluster create` gives every node a distinct config epoch starting from 1.
    pub current_epoch: Option<Epoch>,
    pub start: StartState,
    /// The processes start at random times within this window, so that their cron ticks do not run
    /// in lockstep.
    pub start_window: Span,
}

/// The initial state of a preformed cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum StartState {
    /// The processes start from their nodes.conf files and connect to each other.
    #[default]
    Cold,
    /// The cluster is already connected and converged.
    Converged,
}

/// A master in a preformed cluster, with its slots and replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialMaster {
    pub node: NodeNo,
    /// The master's config epoch, which must be unique among masters.
    pub config_epoch: Epoch,
    pub slots: SlotSet,
    pub replicas: Vec<NodeNo>,
}

impl InitialMaster {
    /// Returns the master, followed by its replicas.
    pub fn members(&self) -> impl Iterator<Item = NodeNo> {
        std::iter::once(self.node).chain(self.replicas.iter().copied())
    }
}

/// Converts a range to a slot set. The range can be out of bounds if there are more masters than
/// slots, in which case the set is empty.
fn slots(range: RangeInclusive<i32>) -> SlotSet {
    let first = u16::try_from(*range.start()).ok().and_then(Slot::new);
    let last = u16::try_from(*range.end()).ok().and_then(Slot::new);

    let mut slots = SlotSet::default();
    if let (Some(first), Some(last)) = (first, last) {
        slots.insert_run(first, last);
    }
    slots
}

impl InitialTopology {
    /// Creates a cluster with the slot ranges that `redis-cli --cluster create` would assign.
    /// Masters are numbered first, followed by the replicas.
    #[must_use]
    pub fn evenly_split(masters: u32, replicas_per_master: u32) -> InitialTopology {
        let mut formed_masters = Vec::with_capacity(masters as usize);
        for (master, range) in (0..masters).zip(split_evenly(masters as usize)) {
            // Replicas are assigned to the masters round-robin.
            let replicas = (1..=replicas_per_master).map(|round| NodeNo(round * masters + master));
            formed_masters.push(InitialMaster {
                node: NodeNo(master),
                config_epoch: Epoch(u64::from(master) + 1),
                slots: slots(range),
                replicas: replicas.collect(),
            });
        }

        InitialTopology {
            masters: formed_masters,
            absent: Vec::new(),
            current_epoch: None,
            start: StartState::default(),
            start_window: Span::secs(1),
        }
    }

    /// Starts the cluster in a converged state, with all links open and all replicas in sync.
    #[must_use]
    pub fn converged(self) -> InitialTopology {
        InitialTopology { start: StartState::Converged, ..self }
    }

    /// Returns all masters and replicas.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeNo> {
        self.masters.iter().flat_map(InitialMaster::members)
    }

    /// Returns true if a member is running at the start.
    #[must_use]
    pub(crate) fn is_present(&self, node: NodeNo) -> bool {
        !self.absent.contains(&node)
    }

    /// Assigns IDs to the members that lack one, and writes the shared cluster configuration to
    /// each member's disk.
    pub(crate) fn write_disks(&self, seed: Seed, ids: &mut Ids, nodes: &mut [NodeSetup]) {
        self.assign_missing_ids(seed, nodes);

        let default_epoch = Epoch(self.members().count() as u64);
        let announced_names = self.members().filter_map(|node| {
            let setup = &nodes[node.index()];
            let names = AnnouncedNames::from_config(&setup.config)?;
            Some((setup.id?, Arc::new(names)))
        });
        let cluster = FormedCluster::new(ids, self.entries(nodes))
            .with_min_epoch(self.current_epoch.unwrap_or(default_epoch))
            .with_names(announced_names.collect());

        let shared = Arc::new(cluster);
        for node in self.members() {
            let setup = &mut nodes[node.index()];
            setup.disk.formed = Some(Arc::clone(&shared));

            // Only a process that is already running has its data in memory.
            let loads_data = self.start == StartState::Cold || !self.is_present(node);
            if loads_data && setup.dataset.is_some() {
                setup.disk.keys = setup.dataset.take();
            }
        }
    }

    fn assign_missing_ids(&self, seed: Seed, nodes: &mut [NodeSetup]) {
        let explicit_ids: Vec<NodeId> = nodes.iter().filter_map(|node| node.id).collect();
        for node in self.members() {
            let setup = &mut nodes[node.index()];
            if setup.id.is_some() {
                continue;
            }

            // An explicit ID that was copied from an earlier run can collide with a generated one.
            let mut rng = seed.stream(RngPurpose::Identity, u64::from(node.0), u64::MAX);
            let mut id = NodeId::random(&mut rng);
            while explicit_ids.contains(&id) {
                id = NodeId::random(&mut rng);
            }
            setup.id = Some(id);
        }
    }

    fn entries(&self, nodes: &[NodeSetup]) -> Vec<NodesConfEntry> {
        let mut entries = Vec::new();
        let no_slots: Arc<SlotSet> = Arc::default();
        for master in &self.masters {
            let epoch = master.config_epoch;
            let slots = Arc::new(master.slots.clone());
            let master_id = nodes[master.node.index()].id;
            entries.extend(entry(&nodes[master.node.index()], None, epoch, slots));
            for &replica in &master.replicas {
                let slots = Arc::clone(&no_slots);
                entries.extend(entry(&nodes[replica.index()], master_id, epoch, slots));
            }
        }
        entries
    }
}

fn entry(
    node: &NodeSetup,
    master: Option<NodeId>,
    epoch: Epoch,
    slots: Arc<SlotSet>,
) -> Option<NodesConfEntry> {
    let endpoint = Endpoint {
        ip: Some(node.config.announce_ip.unwrap_or(node.ip)),
        port: node.config.port,
        cport: node.bus_port(),
        pport: 0,
    };
    let mut entry = NodesConfEntry::for_member(node.id?, endpoint, master, epoch, slots);
    if node.config.replica_no_failover {
        entry.flags.set(Flags::NOFAILOVER);
    }
    Some(entry)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::SLOTS;
    use sim_node::config::Config;

    #[test]
    fn even_cluster_covers_every_slot_once() {
        let topology = InitialTopology::evenly_split(7, 2);
        let mut covered = SlotSet::default();
        let mut total = 0;
        for master in &topology.masters {
            total += u32::from(master.slots.len());
            master.slots.iter().for_each(|slot| covered.insert(slot));
            assert!((2_340..=2_341).contains(&master.slots.len()));
        }
        assert_eq!((total, covered.len()), (u32::from(SLOTS), SLOTS));
        let mut members: Vec<NodeNo> = topology.members().collect();
        members.sort_unstable();
        assert_eq!(members, (0..21).map(NodeNo).collect::<Vec<_>>());
        assert_eq!(topology.masters[3].replicas, [NodeNo(10), NodeNo(17)]);
    }

    #[test]
    fn members_share_description_and_keep_assigned_ids() {
        let ip = [127, 0, 0, 1].into();
        let mut nodes = vec![NodeSetup::new(ip, Config::default()); 4];
        let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba".parse().unwrap();
        nodes[1].id = Some(id);
        InitialTopology::evenly_split(2, 1).write_disks(Seed(1), &mut Ids::new(), &mut nodes);
        let formed: Vec<_> = nodes.iter().filter_map(|node| node.disk.formed.as_ref()).collect();
        assert_eq!(formed.len(), 4);
        assert!(formed.iter().all(|other| Arc::ptr_eq(other, formed[0])));
        let entries: Vec<&NodesConfEntry> = formed[0].entries().collect();
        assert_eq!(entries[2].id, id);
        assert_eq!(entries[3].master, Some(id));
    }

    #[test]
    fn members_know_announced_hostnames() {
        let mut nodes = vec![NodeSetup::new([127, 0, 0, 1].into(), Config::default()); 3];
        let host = ("cluster-announce-hostname", "b.example".to_owned());
        nodes[1].config.untyped.extend([host]);
        InitialTopology::evenly_split(3, 0).write_disks(Seed(1), &mut Ids::new(), &mut nodes);
        let named = nodes[2].disk.formed.as_ref().unwrap().announced_names();
        let named: Vec<_> = named.iter().map(|(id, names)| (Some(*id), &*names.host)).collect();
        assert_eq!(named, [(nodes[1].id, "b.example")]);
    }

    #[test]
    fn generated_ids_avoid_assigned_ids() {
        let ids = |given| {
            let mut nodes = vec![NodeSetup::new([127, 0, 0, 1].into(), Config::default()); 2];
            nodes[1].id = given;
            InitialTopology::evenly_split(1, 1).write_disks(Seed(1), &mut Ids::new(), &mut nodes);
            [nodes[0].id, nodes[1].id]
        };
        let [first, _] = ids(None);
        let [other, given] = ids(first);
        assert_eq!(given, first);
        assert_ne!(other, first);
    }
}
