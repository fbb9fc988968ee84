//! Reproduces the problems of a cluster in which every shard has a master.

use std::net::SocketAddr;

use crate::diagnosis::migrations::{MOVED_KEYS, OPEN_SLOT_KEYS};
use crate::diagnosis::staging::{CopyState, RemedyResult, STATES, Staging, absent_node};
use crate::diagnosis::{Diagnosis, Problem, RemedyError};
use crate::remedy::Action;
use sim_scenario::argv;
use sim_scenario::listing::{ListedNode, ListedRole};
use sim_scenario::step::ProcessAction;
use sim_store::id::NodeId;
use sim_store::rng::Seed;
use sim_store::slot::SlotSet;

/// The seconds after which a forgotten node can be added again.
pub(super) const BLACKLIST_SECS: u64 = 61;

impl Diagnosis {
    /// Returns true if `actions` work and keep all keys in a cluster that has all of `problems`.
    pub(super) fn maintenance_works(
        &self,
        problems: &[Problem],
        actions: &[Action],
    ) -> Result<bool, RemedyError> {
        let has_open_slots = problems.iter().any(|it| matches!(it, Problem::OpenSlots(_)));
        let histories = if has_open_slots { &MOVED_KEYS[..] } else { &[0] };
        // Only a restart reads the disks. Without one, the second run just tries another seed.
        let restarts = actions.iter().any(|it| matches!(it, Action::Start(_)));
        let disks = if restarts { &STATES[..] } else { &[CopyState::Empty; 2] };

        for &moved in histories {
            for (seed, &disk) in disks.iter().enumerate() {
                let staging = self.reproduce(problems, actions, moved, disk)?;
                if staging.judge(actions, Seed(seed as u64))? != RemedyResult::KeepsAllKeys {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Stages `problems`. In each open slot, `moved` keys have left the owner. The copies of
    /// stopped nodes are in the state `disk`.
    fn reproduce(
        &self,
        problems: &[Problem],
        actions: &[Action],
        moved: usize,
        disk: CopyState,
    ) -> Result<Staging, RemedyError> {
        let mut cluster = self.cluster().clone();
        for (number, id) in self.survey.leftovers.iter().enumerate() {
            let like = ListedNode { config_epoch: 0, ..cluster.nodes[0].clone() };
            cluster.nodes.push(absent_node(&like, *id, number, SlotSet::default()));
        }
        let former_owners = self.former_owners();
        for node in &mut cluster.nodes {
            if let (ListedRole::Master(own), Some(slots)) =
                (&mut node.role, former_owners.get(&node.address))
            {
                own.union_with(slots);
            }
        }
        let down = cluster.nodes.iter().filter(|node| !node.is_up);
        let down: Vec<SocketAddr> = down.map(|node| node.address).collect();
        let mut ids: Vec<NodeId> = Vec::new();
        for action in actions {
            if let Action::Replicate { master, .. } = action {
                ids.push(*master);
            }
        }
        for problem in problems {
            if let Problem::OpenSlots(moves) = problem {
                ids.extend(moves.iter().flat_map(|it| self.counterparts(it)).map(|node| node.id));
                ids.extend(
                    moves.iter().filter_map(|it| self.owner_of_open(it)).map(|node| node.id),
                );
            }
        }
        let named = ids.iter().filter_map(|id| self.node(*id)).map(|node| node.address);
        let involved: Vec<_> = actions.iter().flat_map(Action::nodes).chain(named).collect();
        let mut staging = self.stage(cluster, &involved)?;
        for problem in problems {
            match problem {
                Problem::Unowned(slots) => {
                    slots.iter().take(1).for_each(|it| staging.write_key(it, ""))
                }
                Problem::OpenSlots(moves) => {
                    for open in moves {
                        OPEN_SLOT_KEYS
                            .iter()
                            .for_each(|suffix| staging.write_key(open.slot, suffix));
                    }
                }
                _ => {}
            }
        }

        if disk != CopyState::Empty {
            // A further key in an open slot would change the counts that decide its repair.
            let mut slots = staging.first_slots();
            slots.retain(|slot| self.entries().flat_map(|it| &it.open).all(|it| it.slot != *slot));
            let copies: Vec<_> = down.iter().map(|address| (*address, disk)).collect();
            staging.save_copies(&copies, &slots);
        }

        staging.mark_fault();
        for problem in problems {
            match problem {
                Problem::Unowned(slots) => staging.unassign(slots),
                Problem::TwoOwners { slots, .. } => _ = self.misassign(&mut staging, slots),
                Problem::Stranger { asked, unknown } => {
                    _ = self.estrange(&mut staging, *asked, unknown)
                }
                Problem::OpenSlots(moves) => {
                    moves.iter().for_each(|it| self.interrupt_migration(&mut staging, it, moved))
                }
                _ => {}
            }
        }
        if !down.is_empty() {
            staging.process(ProcessAction::Kill, &down);
            staging.wait_for_detection();
        }
        Ok(staging)
    }

    /// Makes a node assign a slot to a master that has a greater epoch than its owner but does not
    /// claim it. Gossip resolves all other disagreements.
    fn misassign(&self, staging: &mut Staging, slots: &SlotSet) -> Option<()> {
        let (slot, owner) = (slots.iter().next()?, self.owner_of(slots)?);
        let others =
            staging.cluster.nodes.iter().filter(|it| it.slots().is_some() && it.id != owner.id);
        let others: Vec<ListedNode> = others.cloned().collect();
        let wrong_owner = others.iter().max_by_key(|node| node.config_epoch)?;
        let stale = others.iter().find(|node| node.id != wrong_owner.id)?;
        staging.send(&[wrong_owner.address], &argv!["cluster", "bumpepoch"]);
        staging.wait(5);
        staging.send(&[stale.address], &argv!["cluster", "setslot", slot, "node", wrong_owner.id]);
        staging.wait_for_detection();
        Some(())
    }

    /// Makes the nodes that `queried` knows and the `unknown` ones forget each other. A replica
    /// cannot forget its master, so a shard that spans both sides stays connected.
    fn estrange(
        &self,
        staging: &mut Staging,
        queried: Option<NodeId>,
        unknown: &[NodeId],
    ) -> Option<()> {
        queried?;
        let (far, near): (Vec<ListedNode>, Vec<ListedNode>) =
            staging.cluster.nodes.iter().cloned().partition(|node| unknown.contains(&node.id));
        for (side, forgotten) in [(&near, &far), (&far, &near)] {
            let side: Vec<SocketAddr> = side.iter().map(|node| node.address).collect();
            forgotten.iter().for_each(|it| staging.send(&side, &argv!["cluster", "forget", it.id]));
        }
        staging.wait(BLACKLIST_SECS);
        Some(())
    }
}
