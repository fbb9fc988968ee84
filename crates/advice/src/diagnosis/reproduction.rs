//! Reproduces the problems of a cluster in which every shard has a master.

use std::net::SocketAddr;

use crate::diagnosis::setup::{CopyState, HistorySetup, STATES, absent_node};
use crate::diagnosis::{Diagnosis, Problem, RemedyError, stopped_addresses};
use crate::remedy::{Action, OPEN_SLOT_KEYS};
use sim_core::{NodeId, Seed, SlotSet};
use sim_scenario::argv;
use sim_scenario::listing::{ListedCluster, ListedNode, ListedRole};
use sim_scenario::step::ProcessAction;

/// The seconds after which a forgotten node can be added again.
pub(super) const BLACKLIST_SECS: u64 = 61;

impl Diagnosis {
    /// Returns true if `actions` work and keep all keys in a cluster that has all of `problems`.
    pub(super) fn verify_maintenance(
        &self,
        problems: &[Problem],
        actions: &[Action],
    ) -> Result<bool, RemedyError> {
        let has_open_slots =
            problems.iter().any(|problem| matches!(problem, Problem::OpenSlots(_)));
        let most_moved = if has_open_slots { OPEN_SLOT_KEYS.len() } else { 0 };

        // Only a restart reads the disks. Without one, the second run just tries another seed.
        let restarts = actions.iter().any(|action| matches!(action, Action::Start(_)));
        let disk_state_by_run = if restarts { &STATES[..] } else { &[CopyState::Empty; 2] };

        for moved_keys in 0..=most_moved {
            for (seed, &disk) in disk_state_by_run.iter().enumerate() {
                let setup = self.reproduce(problems, actions, moved_keys, disk)?;
                if !setup.is_repaired_by(actions, Seed(seed as u64))? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Builds a simulation that has `problems`, ready for testing `actions`. In each open slot,
    /// `moved_keys` keys have left the owner. `disk_state` applies to the stopped nodes.
    fn reproduce(
        &self,
        problems: &[Problem],
        actions: &[Action],
        moved_keys: usize,
        disk_state: CopyState,
    ) -> Result<HistorySetup, RemedyError> {
        let cluster = self.cluster_before_problems();
        let down = stopped_addresses(&cluster);
        let mut setup = self.begin_setup(cluster, &self.involved_nodes(problems, actions))?;

        for problem in problems {
            write_keys_at_risk(&mut setup, problem);
        }
        if disk_state != CopyState::Empty {
            // `save_copies` writes a key to each of these slots. Skip the open ones, whose key
            // counts decide how they are repaired.
            let mut slots = setup.first_slots();
            for open in self.entries().flat_map(|entry| &entry.open_slots) {
                slots.retain(|slot| *slot != open.slot);
            }
            let copies: Vec<_> = down.iter().map(|address| (*address, disk_state)).collect();
            setup.save_copies(&copies, &slots);
        }

        setup.mark_fault();
        for problem in problems {
            self.inject_problem(&mut setup, problem, moved_keys);
        }
        if !down.is_empty() {
            setup.push_process_action(ProcessAction::Kill, &down);
            setup.wait_for_detection();
        }
        Ok(setup)
    }

    /// Returns the cluster with a node for each stale entry, and owners for the unowned slots.
    fn cluster_before_problems(&self) -> ListedCluster {
        let mut cluster = self.cluster().clone();
        for (number, id) in self.merged.stale_entries.iter().enumerate() {
            let template = ListedNode { config_epoch: 0, ..cluster.nodes[0].clone() };
            cluster.nodes.push(absent_node(&template, *id, number, SlotSet::default()));
        }

        let former_owners = self.former_owners();
        for node in &mut cluster.nodes {
            if let ListedRole::Master(owned) = &mut node.role
                && let Some(unowned) = former_owners.get(&node.address)
            {
                owned.union_with(unowned);
            }
        }
        cluster
    }

    /// Returns the nodes that the simulation needs, even if the cluster is scaled down.
    fn involved_nodes(&self, problems: &[Problem], actions: &[Action]) -> Vec<SocketAddr> {
        let mut involved = Vec::new();
        for action in actions {
            involved.extend(action.nodes());
            if let Action::Replicate { master, .. } = action {
                involved.extend(self.node(*master).map(|node| node.address));
            }
        }

        for problem in problems {
            let Problem::OpenSlots(moves) = problem else { continue };
            for open in moves {
                involved.extend(self.migration_peers(open).iter().map(|node| node.address));
                involved.extend(self.owner_of_slot(open.slot).map(|node| node.address));
            }
        }
        involved
    }

    fn inject_problem(&self, setup: &mut HistorySetup, problem: &Problem, moved_keys: usize) {
        match problem {
            Problem::UnownedSlots(slots) => setup.unassign(slots),
            Problem::ConflictingOwners { slots, .. } => self.assign_to_wrong_owner(setup, slots),
            Problem::MissingPeers { queried: Some(_), unknown } => split_membership(setup, unknown),
            Problem::OpenSlots(moves) => {
                for open in moves {
                    self.interrupt_migration(setup, open, moved_keys);
                }
            }
            _ => {}
        }
    }

    /// Makes a node assign a slot to a master that has a greater epoch than its owner but does not
    /// claim it. Gossip resolves all other disagreements.
    fn assign_to_wrong_owner(&self, setup: &mut HistorySetup, slots: &SlotSet) {
        let Some(slot) = slots.iter().next() else { return };
        let Some(owner) = self.owner_of_slot(slot) else { return };

        let masters = setup.cluster.nodes.iter().filter(|node| node.slots().is_some());
        let others: Vec<ListedNode> = masters.filter(|node| node.id != owner.id).cloned().collect();
        let Some(wrong_owner) = others.iter().max_by_key(|node| node.config_epoch) else { return };
        let Some(stale) = others.iter().find(|node| node.id != wrong_owner.id) else { return };

        setup.send(&[wrong_owner.address], &argv!["cluster", "bumpepoch"]);
        setup.wait(5);
        setup.send(&[stale.address], &argv!["cluster", "setslot", slot, "node", wrong_owner.id]);
        setup.wait_for_detection();
    }
}

/// Writes keys to the slots that `problem` affects, so that a harmful remedy loses some.
fn write_keys_at_risk(setup: &mut HistorySetup, problem: &Problem) {
    match problem {
        Problem::UnownedSlots(slots) => {
            if let Some(slot) = slots.iter().next() {
                setup.write_key(slot, "");
            }
        }
        Problem::OpenSlots(moves) => {
            for open in moves {
                for suffix in OPEN_SLOT_KEYS {
                    setup.write_key(open.slot, suffix);
                }
            }
        }
        _ => {}
    }
}

/// Makes the `unknown` nodes and the rest of the cluster forget each other. A replica cannot forget
/// its master, so a shard that spans both sides stays connected.
fn split_membership(setup: &mut HistorySetup, unknown: &[NodeId]) {
    let (far, near): (Vec<ListedNode>, Vec<ListedNode>) =
        setup.cluster.nodes.iter().cloned().partition(|node| unknown.contains(&node.id));

    for (side, other_side) in [(&near, &far), (&far, &near)] {
        let addresses: Vec<SocketAddr> = side.iter().map(|node| node.address).collect();
        for node in other_side {
            setup.send(&addresses, &argv!["cluster", "forget", node.id]);
        }
    }
    setup.wait(BLACKLIST_SECS);
}
