//! The slot migrations and node removals that an operator has started.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::{Fault, RecordPayload};
use sim_core::{NodeIx, Slot};
use sim_node::{AdminCommand, NodeRole, Notice};

#[derive(Debug, Clone, Default)]
pub(crate) struct OperatorActions {
    /// The slots that each node has in the IMPORTING or MIGRATING state.
    open: BTreeSet<(Slot, NodeNo)>,
    /// The last reassignment of each slot.
    moves: BTreeMap<Slot, SlotReassignment>,
    /// The unconfirmed reassignments that a concurrent one has overtaken, by slot and target.
    superseded: BTreeMap<(Slot, NodeIx), SlotReassignment>,
    /// The nodes that were forgotten by any peer, or reset.
    removed: BTreeSet<NodeIx>,
}

#[derive(Debug, Clone, Copy)]
struct SlotReassignment {
    from: Option<NodeIx>,
    to: NodeIx,
    is_confirmed_by_source: bool,
    is_confirmed_by_target: bool,
}

impl SlotReassignment {
    fn is_confirmed(&self) -> bool {
        self.is_confirmed_by_source && self.is_confirmed_by_target
    }
}

impl OperatorActions {
    pub(super) fn apply(&mut self, payload: &RecordPayload<'_>, view: &View) {
        match *payload {
            RecordPayload::Notice { node, notice } => self.apply_notice(node, notice, view),
            // A node that loses its files also loses the commands that it has confirmed.
            RecordPayload::Fault(
                &(Fault::Restore(node)
                | Fault::LoseDisk(node)
                | Fault::LoseConfig(node)
                | Fault::TearConfig(node)),
            ) => self.cancel_moves(node, view),
            _ => {}
        }
    }

    /// Updates the open slots and the slot moves from a notice of `node`.
    fn apply_notice(&mut self, node: NodeNo, notice: Notice, view: &View) {
        let own_id = view.node(node).id();
        match notice {
            Notice::AdminCommandSucceeded(command) => self.apply_command(node, command, view),
            // An atomic migration needs no further confirmation.
            Notice::SlotsImported { from, first, last } => {
                let Some(to) = own_id else { return };
                let confirmed_move = SlotReassignment {
                    from: Some(from),
                    to,
                    is_confirmed_by_source: true,
                    is_confirmed_by_target: true,
                };
                self.moves.extend(first.up_to(last).map(|slot| (slot, confirmed_move)));
            }
            Notice::SlotMigration { from, to, is_start: false, .. } => {
                self.drop_confirmed_moves(from, to)
            }
            Notice::Role { node: of, role: NodeRole::Replica(_) } if own_id == Some(of) => {
                self.close_slots(node)
            }
            _ => {}
        }
    }

    /// Applies an administrative command that `node` has executed.
    fn apply_command(&mut self, node: NodeNo, command: AdminCommand, view: &View) {
        match command {
            AdminCommand::SetSlotNode(slot, to) => {
                self.open.remove(&(slot, node));
                self.record_move(node, slot, to, view);
            }
            AdminCommand::Import(slot) | AdminCommand::Migrate(slot) => {
                self.open.insert((slot, node));
            }
            AdminCommand::SetSlotStable(slot) => {
                self.open.remove(&(slot, node));
            }
            // A manual change of slots may undo a completed move, so those are no longer tracked.
            AdminCommand::ChangeSlots => {
                self.moves.retain(|_, slot_move| !slot_move.is_confirmed())
            }
            AdminCommand::Forget(peer) => {
                self.removed.insert(peer);
            }
            AdminCommand::Reset => {
                self.removed.extend(view.node(node).id());
                self.cancel_moves(node, view);
            }
            _ => {}
        }
    }

    /// Records that `node` has executed `CLUSTER SETSLOT <slot> NODE <to>`.
    fn record_move(&mut self, node: NodeNo, slot: Slot, to: NodeIx, view: &View) {
        // The view still shows the old owner, because slot changes are published later.
        let from = view.node(node).slots().owner(slot);
        let new_move = SlotReassignment {
            from,
            to,
            is_confirmed_by_source: from.is_none(),
            is_confirmed_by_target: false,
        };

        // Moves to different targets can interleave. Set an unfinished one aside, so that it keeps
        // its confirmations if it resumes.
        let current = self.moves.entry(slot).or_insert(new_move);
        if current.to != to {
            if !current.is_confirmed() {
                self.superseded.insert((slot, current.to), *current);
            }
            *current = self.superseded.remove(&(slot, to)).unwrap_or(new_move);
        }

        let id = view.node(node).id();
        if id == current.from {
            current.is_confirmed_by_source = true;
        }
        if id == Some(to) {
            current.is_confirmed_by_target = true;
        }
    }

    fn drop_confirmed_moves(&mut self, from: NodeIx, to: NodeIx) {
        self.moves.retain(|_, slot_move| {
            let has_same_ends = slot_move.from == Some(from) && slot_move.to == to;
            !(has_same_ends && slot_move.is_confirmed())
        });
    }

    fn close_slots(&mut self, node: NodeNo) {
        self.open.retain(|&(_, opened_by)| opened_by != node);
    }

    fn cancel_moves(&mut self, node: NodeNo, view: &View) {
        self.close_slots(node);

        let Some(id) = view.node(node).id() else { return };
        for slot_move in self.moves.values_mut() {
            if slot_move.to == id {
                slot_move.is_confirmed_by_target = false;
            }
        }
    }

    /// Returns true if a slot was reassigned, but its old or its new owner has not confirmed that.
    pub(crate) fn is_partly_assigned(&self, slot: Slot) -> bool {
        self.moves.get(&slot).is_some_and(|slot_move| !slot_move.is_confirmed())
    }

    /// Returns true if every slot in a range is part of an unfinished migration.
    pub(crate) fn is_range_migrating(&self, first: Slot, last: Slot) -> bool {
        first.up_to(last).all(|slot| {
            let mut open = self.open.range((slot, NodeNo(0))..=(slot, NodeNo(u32::MAX)));
            open.next().is_some() || self.is_partly_assigned(slot)
        })
    }

    /// Returns the slots whose migration is complete, with their new owners.
    pub(crate) fn confirmed_moves(&self) -> impl Iterator<Item = (Slot, NodeIx)> {
        self.moves
            .iter()
            .filter(|(_, slot_move)| slot_move.is_confirmed())
            .map(|(&slot, slot_move)| (slot, slot_move.to))
    }

    pub(crate) fn is_removed(&self, id: NodeIx) -> bool {
        self.removed.contains(&id)
    }
}
