//! The slot migrations and node removals that an operator has started.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::notice::{AdminCommand, NodeRole, Notice};
use sim_store::id::NodeIx;
use sim_store::slot::Slot;

#[derive(Debug, Default)]
pub(crate) struct OperatorActions {
    /// The slots that each node has in the IMPORTING or MIGRATING state.
    open: BTreeSet<(Slot, NodeNo)>,
    /// The last reassignment of each slot.
    moves: BTreeMap<Slot, SlotMove>,
    /// The unconfirmed reassignments that a concurrent one has overtaken, by slot and target.
    overtaken: BTreeMap<(Slot, NodeIx), SlotMove>,
    /// The nodes that were forgotten by any peer, or reset.
    removed: BTreeSet<NodeIx>,
}

#[derive(Debug, Clone, Copy)]
struct SlotMove {
    from: Option<NodeIx>,
    to: NodeIx,
    is_confirmed_by_source: bool,
    is_confirmed_by_target: bool,
}

impl SlotMove {
    fn is_confirmed(&self) -> bool {
        self.is_confirmed_by_source && self.is_confirmed_by_target
    }
}

impl OperatorActions {
    pub(super) fn apply(&mut self, what: &RecordPayload<'_>, view: &View) {
        match *what {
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

    fn apply_notice(&mut self, node: NodeNo, notice: Notice, view: &View) {
        let id = view.node(node).name();
        match notice {
            // The view still shows the old owner, because slot changes are published later.
            Notice::Obeyed(AdminCommand::GiveSlot(slot, to)) => {
                self.open.remove(&(slot, node));
                let from = view.node(node).slots().owner(slot);
                let new = SlotMove {
                    from,
                    to,
                    is_confirmed_by_source: from.is_none(),
                    is_confirmed_by_target: false,
                };
                let entry = self.moves.entry(slot).or_insert(new);
                if entry.to != to {
                    let resumed = self.overtaken.remove(&(slot, to)).unwrap_or(new);
                    let old = std::mem::replace(entry, resumed);
                    self.overtaken.extend((!old.is_confirmed()).then_some(((slot, old.to), old)));
                }
                entry.is_confirmed_by_source |= id == entry.from;
                entry.is_confirmed_by_target |= id == Some(to);
            }
            Notice::Obeyed(AdminCommand::Import(slot) | AdminCommand::Migrate(slot)) => {
                self.open.insert((slot, node));
            }
            Notice::Obeyed(AdminCommand::Close(slot)) => {
                self.open.remove(&(slot, node));
            }
            Notice::Obeyed(AdminCommand::ChangeSlots) => {
                self.moves.retain(|_, it| !it.is_confirmed())
            }
            Notice::Obeyed(AdminCommand::Forget(peer)) => {
                self.removed.insert(peer);
            }
            Notice::Obeyed(AdminCommand::Reset) => {
                self.removed.extend(id);
                self.cancel_moves(node, view);
            }
            Notice::Imported { from, first, last } => {
                let Some(to) = id else { return };
                let atomic = SlotMove {
                    from: Some(from),
                    to,
                    is_confirmed_by_source: true,
                    is_confirmed_by_target: true,
                };
                self.moves.extend(first.up_to(last).map(|slot| (slot, atomic)));
            }
            Notice::SlotMigration { from, to, begins: false, .. } => {
                self.moves
                    .retain(|_, it| !it.is_confirmed() || (it.from, it.to) != (Some(from), to));
            }
            Notice::Role { of, role: NodeRole::Replica(_) } if id == Some(of) => {
                self.open.retain(|&(_, by)| by != node);
            }
            _ => {}
        }
    }

    fn cancel_moves(&mut self, node: NodeNo, view: &View) {
        self.open.retain(|&(_, by)| by != node);
        let id = view.node(node).name();
        let to_node = self.moves.values_mut().filter(|it| Some(it.to) == id);
        to_node.for_each(|it| it.is_confirmed_by_target = false);
    }

    /// Returns true if a slot was reassigned, but its old or its new owner has not confirmed that.
    pub(crate) fn is_partly_assigned(&self, slot: Slot) -> bool {
        self.moves.get(&slot).is_some_and(|it| !it.is_confirmed())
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
        self.moves.iter().filter(|(_, it)| it.is_confirmed()).map(|(&slot, it)| (slot, it.to))
    }

    pub(crate) fn is_removed(&self, id: NodeIx) -> bool {
        self.removed.contains(&id)
    }
}
