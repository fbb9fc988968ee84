//! Clusters that exist when the run begins.
//!
//! Every node begins as if it had loaded a nodes.conf that names all others, so a thousand nodes need
//! no hour of joining.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::network::NodeNo;
use crate::world::setup::NodeSetup;
use sim_node::bus::FormedCluster;
use sim_node::bus::nodes_conf::NodesConfEntry;
use sim_node::wire::packet::Epoch;
use sim_node::wire::section::GivenNames;
use sim_store::id::{Endpoint, Ids, NodeId};
use sim_store::rng::{Purpose, Seed};
use sim_store::slot::{Slot, SlotSet, deal};
use sim_store::time::Span;

/// The members of the cluster, and the owners of slots.
#[derive(Debug, Clone)]
pub struct Formation {
    /// The masters.
    pub masters: Vec<FormedMaster>,
    /// Members that do not run when it begins.
    pub absent: Vec<NodeNo>,
    /// The currentEpoch, if it is known. Else it is what `redis-cli --cluster create` leaves behind: the
    /// tool gives each node, replicas included, a config epoch of its own, from 1 on.
    pub current_epoch: Option<Epoch>,
    /// How it begins.
    pub start: Start,
    /// Where processes are started, each is at a random time within this span, so that their crons
    /// do not all run at once.
    pub spread: Span,
}

/// How a cluster begins that exists when the run begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Start {
    /// Its processes are started, find a nodes.conf that lists all, and dial each other.
    #[default]
    Cold,
    /// It has been up for some time.
    Settled,
}

/// One master of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormedMaster {
    /// Which node it is.
    pub node: NodeNo,
    /// Its configEpoch. No two masters may have the same.
    pub config_epoch: Epoch,
    /// Its slots.
    pub slots: SlotSet,
    /// Its replicas.
    pub replicas: Vec<NodeNo>,
}

/// A range of slots. With more masters than slots it may lie behind the last one.
fn slots(range: RangeInclusive<i32>) -> SlotSet {
    let slot = |number: &i32| u16::try_from(*number).ok().and_then(Slot::new);
    let mut slots = SlotSet::default();
    if let (Some(first), Some(last)) = (slot(range.start()), slot(range.end())) {
        slots.insert_run(first, last);
    }
    slots
}

impl Formation {
    /// A cluster of this many masters, numbered first, with the ranges of slots that `redis-cli
    /// --cluster create` deals them, and this many replicas for each of them, numbered after them.
    #[must_use]
    pub fn even(masters: u32, replicas_each: u32) -> Formation {
        let masters = (0..masters)
            .zip(deal(masters as usize))
            .map(|(master, range)| FormedMaster {
                node: NodeNo(master),
                config_epoch: Epoch(u64::from(master) + 1),
                slots: slots(range),
                replicas: (0..replicas_each)
                    .map(|round| NodeNo(masters * (round + 1) + master))
                    .collect(),
            })
            .collect();
        Formation {
            masters,
            absent: Vec::new(),
            current_epoch: None,
            start: Start::default(),
            spread: Span::secs(1),
        }
    }

    /// The same cluster after some time: it begins with its links open and its replicas up to date.
    #[must_use]
    pub fn settled(self) -> Formation {
        Formation { start: Start::Settled, ..self }
    }

    /// Every node of the cluster.
    pub fn members(&self) -> impl Iterator<Item = NodeNo> {
        self.masters
            .iter()
            .flat_map(|master| std::iter::once(master.node).chain(master.replicas.iter().copied()))
    }

    /// Whether a member runs when it begins.
    #[must_use]
    pub fn is_present(&self, node: NodeNo) -> bool {
        !self.absent.contains(&node)
    }

    /// Gives every member an id, if it has none, and a disk that names all members. All share one list of them.
    pub(crate) fn write_disks(&self, seed: Seed, ids: &mut Ids, nodes: &mut [NodeSetup]) {
        let given: Vec<NodeId> = nodes.iter().filter_map(|node| node.id).collect();
        for node in self.members() {
            nodes[node.index()].id.get_or_insert_with(|| {
                let mut draws = seed.stream(Purpose::Identity, u64::from(node.0), u64::MAX);
                let mut ids = std::iter::repeat_with(|| NodeId::random(&mut draws));
                // An id that was copied from the output of an earlier run belongs to the node that it was given to.
                ids.find(|id| !given.contains(id)).expect("the stream has no end")
            });
        }
        let created = Epoch(self.members().count() as u64);
        let epoch = self.current_epoch.unwrap_or(created);
        let names = self.members().filter_map(|node| {
            let node = &nodes[node.index()];
            Some((node.id?, Arc::new(GivenNames::configured(&node.config)?)))
        });
        let formed = FormedCluster::new(ids, self.entries(nodes)).at_least_in(epoch);
        let formed = formed.with_names(names.collect());
        let formed = Arc::new(formed);
        for node in self.members() {
            nodes[node.index()].disk.formed = Some(Arc::clone(&formed));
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
        cport: node.config.port.saturating_add(Endpoint::BUS_PORT_OFFSET),
        pport: 0,
    };
    Some(NodesConfEntry::member(node.id?, endpoint, master, epoch, slots))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_node::config::Config;
    use sim_store::slot::SLOTS;

    #[test]
    fn an_even_cluster_covers_every_slot_once() {
        let formation = Formation::even(7, 2);
        let mut covered = SlotSet::default();
        let mut total = 0;
        for master in &formation.masters {
            total += u32::from(master.slots.len());
            master.slots.iter().for_each(|slot| covered.insert(slot));
            assert!((2_340..=2_341).contains(&master.slots.len()));
        }
        assert_eq!((total, covered.len()), (u32::from(SLOTS), SLOTS));
        let mut members: Vec<NodeNo> = formation.members().collect();
        members.sort_unstable();
        assert_eq!(members, (0..21).map(NodeNo).collect::<Vec<_>>());
        assert_eq!(formation.masters[3].replicas, [NodeNo(10), NodeNo(17)]);
    }

    #[test]
    fn members_share_one_description_and_keep_ids_that_were_given() {
        let ip = [127, 0, 0, 1].into();
        let mut nodes = vec![NodeSetup::new(ip, Config::default()); 4];
        let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba".parse().unwrap();
        nodes[1].id = Some(id);
        Formation::even(2, 1).write_disks(Seed(1), &mut Ids::new(), &mut nodes);
        let formed: Vec<_> = nodes.iter().filter_map(|node| node.disk.formed.as_ref()).collect();
        assert_eq!(formed.len(), 4);
        assert!(formed.iter().all(|other| Arc::ptr_eq(other, formed[0])));
        let entries: Vec<&NodesConfEntry> = formed[0].entries().collect();
        assert_eq!(entries[2].id, id);
        assert_eq!(entries[3].master, Some(id));
    }

    #[test]
    fn members_know_the_names_of_each_other() {
        let mut nodes = vec![NodeSetup::new([127, 0, 0, 1].into(), Config::default()); 3];
        let host = ("cluster-announce-hostname", "b.example".to_owned());
        nodes[1].config.kept.extend([host]);
        Formation::even(3, 0).write_disks(Seed(1), &mut Ids::new(), &mut nodes);
        let named = nodes[2].disk.formed.as_ref().unwrap().given_names();
        let named: Vec<_> = named.iter().map(|(id, names)| (Some(*id), &*names.host)).collect();
        assert_eq!(named, [(nodes[1].id, "b.example")]);
    }

    #[test]
    fn an_id_that_was_given_is_drawn_for_no_other_node() {
        let ids = |given| {
            let mut nodes = vec![NodeSetup::new([127, 0, 0, 1].into(), Config::default()); 2];
            nodes[1].id = given;
            Formation::even(1, 1).write_disks(Seed(1), &mut Ids::new(), &mut nodes);
            [nodes[0].id, nodes[1].id]
        };
        let [first, _] = ids(None);
        let [other, given] = ids(first);
        assert_eq!(given, first);
        assert_ne!(other, first);
    }
}
