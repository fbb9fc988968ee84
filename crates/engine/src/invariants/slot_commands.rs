//! What administrators have told nodes to do with slots, and how far they have come.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::per_node::PerNode;
use crate::invariants::trigger::NoticeTrigger;
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use crate::world::view::{NodeView, View};
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole};
use sim_store::id::NodeIx;
use sim_store::slot::Slot;
use sim_store::slot::owners::Owners;

/// What has become of the slots that administrators were busy with.
#[derive(Debug, Default)]
pub(crate) struct SlotCommands {
    /// The slots that are being moved, by the nodes that were told so.
    open: BTreeSet<(Slot, NodeNo)>,
    /// By slot, where it was moved last.
    moves: BTreeMap<Slot, SlotMove>,
    /// By slot, where it had been moved when a node lost its files. The other nodes go on believing that.
    destinations: BTreeMap<Slot, NodeIx>,
    /// The nodes that have given slots away, with the nodes that have imported them. That stays true when the slots move on.
    imported: BTreeSet<(NodeIx, NodeIx)>,
    /// The slots that nodes were told to give away although their new owner had not imported them.
    unimported: BTreeSet<Slot>,
    /// By the nodes that get slots with all their keys at once, the nodes that give them away.
    migrations: BTreeMap<NodeIx, NodeIx>,
    /// By node, the slots that have no owner for it because it was told so.
    dropped: PerNode<Owners<()>>,
}

/// A slot that nodes were told to give to another one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlotMove {
    /// Whose it was.
    pub(crate) from: Option<NodeIx>,
    /// Whose it is to be.
    pub(crate) to: NodeIx,
    /// Whether its new owner had imported it, and so took a new epoch with it (§9.9).
    pub(crate) was_imported: bool,
    by_source: bool,
    by_target: bool,
}

impl SlotMove {
    /// Whether the old owner has confirmed it, and the new one, too.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.by_source && self.by_target
    }
}

impl SlotCommands {
    /// Takes note of something that has happened and that the view knows already.
    pub(crate) fn absorb(&mut self, what: &RecordPayload<'_>, trigger: NoticeTrigger, view: &View) {
        let (node, notice) = match *what {
            RecordPayload::Notice { node, notice } => (node, notice),
            // An old disk brings back what was so at its time.
            RecordPayload::Fault(Fault::Restore(_)) => {
                let SlotCommands { unimported, imported, .. } = self.after_state_loss();
                return *self = SlotCommands { unimported, imported, ..SlotCommands::default() };
            }
            // What other nodes were told, they know.
            RecordPayload::Fault(
                &(Fault::LoseDisk(lost) | Fault::LoseConfig(lost) | Fault::TearConfig(lost)),
            ) => {
                *self = self.after_state_loss();
                return self.open.retain(|&(_, by)| by != lost);
            }
            _ => return,
        };
        match notice {
            Notice::Ordered(AdminCommand::Import(slot) | AdminCommand::Migrate(slot)) => {
                self.open.insert((slot, node));
            }
            Notice::Ordered(AdminCommand::GiveSlot(slot, to)) => {
                self.begin_assignment(slot, to, node, view)
            }
            Notice::Obeyed(order) => self.apply_command(order, node, view),
            Notice::SlotMigration { from, to, begins: true, .. } => {
                self.migrations.insert(to, from);
            }
            // One of the two nodes says that it has failed, whatever the source may hear of the destination later.
            Notice::SlotMigration { from, to, begins: false, .. } => {
                let is_match = |slot_move: &SlotMove| {
                    (slot_move.from, slot_move.to) == (Some(from), to) && slot_move.was_imported
                };
                self.moves.retain(|_, slot_move| slot_move.is_confirmed() || !is_match(slot_move));
            }
            Notice::Slots { first, last, from, to } => {
                if let (Some(from), Some(to)) = (from, to)
                    && self.migrates(from, to)
                {
                    let name = view.node(node).name();
                    first.up_to(last).for_each(|slot| self.migrate(slot, from, to, name));
                }
                let is_dropped = to.is_none() && trigger.order == Some(AdminCommand::ChangeSlots);
                self.dropped.of(node).assign(first, last, is_dropped.then_some(()));
            }
            // A replica moves no slots.
            Notice::Role { of, role: NodeRole::Replica(_) }
                if view.node(node).name() == Some(of) =>
            {
                self.open.retain(|&(_, by)| by != node);
            }
            _ => {}
        }
    }

    /// What is still so when a node does not remember what it was told: what was done need not last, and what only some nodes
    /// were told is as unfinished as before.
    fn after_state_loss(&mut self) -> SlotCommands {
        let mut before = std::mem::take(self);
        let unimported = before.moves.iter().filter(|(_, slot_move)| !slot_move.was_imported);
        before.unimported.extend(unimported.map(|(&slot, _)| slot));
        before
            .destinations
            .extend(before.moves.iter().map(|(&slot, slot_move)| (slot, slot_move.to)));
        before.moves.retain(|_, slot_move| !slot_move.is_confirmed());
        SlotCommands { dropped: PerNode::default(), ..before }
    }

    /// A node is told whose a slot is from now on.
    fn begin_assignment(&mut self, slot: Slot, to: NodeIx, node: NodeNo, view: &View) {
        if self.moves.get(&slot).is_none_or(|known| known.to != to) {
            let from = view.node(node).slots().owner(slot);
            let by_source = from.is_none();
            let (was_imported, by_target) = (false, false);
            self.moves.insert(slot, SlotMove { from, to, was_imported, by_source, by_target });
        }
    }

    /// A slot has gone from one node to another with all its keys, as one of the two says, or a third one.
    fn migrate(&mut self, slot: Slot, from: NodeIx, to: NodeIx, reporter: Option<NodeIx>) {
        let is_known = |slot_move: &SlotMove| (slot_move.from, slot_move.to) == (Some(from), to);
        if reporter == Some(to) && !self.moves.get(&slot).is_some_and(is_known) {
            let (by_source, by_target) = (false, true);
            let slot_move =
                SlotMove { from: Some(from), to, was_imported: true, by_source, by_target };
            self.moves.insert(slot, slot_move);
            self.imported.insert((from, to));
        } else if let Some(slot_move) =
            self.moves.get_mut(&slot).filter(|slot_move| is_known(slot_move))
        {
            slot_move.by_source |= reporter == Some(from);
        }
    }

    fn apply_command(&mut self, order: AdminCommand, node: NodeNo, view: &View) {
        match order {
            AdminCommand::Close(slot) => {
                self.open.remove(&(slot, node));
            }
            AdminCommand::GiveSlot(slot, to) => {
                let was_open = self.open.remove(&(slot, node));
                let name = view.node(node).name();
                if let Some(slot_move) = self.moves.get_mut(&slot) {
                    slot_move.by_source |= name == slot_move.from;
                    slot_move.by_target |= name == Some(to);
                    slot_move.was_imported |= name == Some(to) && was_open;
                    self.imported.extend(
                        slot_move.from.filter(|_| slot_move.was_imported).map(|from| (from, to)),
                    );
                }
            }
            AdminCommand::ChangeSlots => self.moves.clear(),
            AdminCommand::Reset | AdminCommand::Replicate => {
                self.open.retain(|&(_, by)| by != node);
                self.moves.retain(|_, slot_move| Some(slot_move.to) != view.node(node).name());
            }
            _ => {}
        }
    }

    /// Whether a move of a slot has begun and not ended: nodes may disagree about it.
    pub(crate) fn is_undecided(&self, slot: Slot) -> bool {
        let mut open = self.open.range((slot, NodeNo(0))..=(slot, NodeNo(u32::MAX)));
        open.next().is_some()
            || self.moves.get(&slot).is_some_and(|slot_move| !slot_move.is_confirmed())
            || self.dropped.all().any(|dropped| dropped.owner(slot).is_some())
    }

    /// Whether only some nodes were told that a slot has a new owner.
    pub(crate) fn is_partly_assigned(&self, slot: Slot) -> bool {
        self.moves.get(&slot).is_some_and(|slot_move| !slot_move.is_confirmed())
    }

    /// Whether a node counts a dead master that has slots only because an administrator has told some nodes so.
    pub(crate) fn counts_a_dead_master(&self, view: &View, node_view: &NodeView) -> bool {
        let answers = |name| view.named(name).is_some_and(|node| view.node(node).is_responsive());
        let mut dead_runs = node_view.slots().runs().iter().filter(|run| !answers(run.owner));
        dead_runs.any(|run| run.first.up_to(run.last).all(|slot| self.is_partly_assigned(slot)))
    }

    /// The moves that those confirmed that they are about.
    pub(crate) fn moved(&self) -> impl Iterator<Item = (Slot, &SlotMove)> {
        self.moves
            .iter()
            .filter(|(_, slot_move)| slot_move.is_confirmed())
            .map(|(&slot, slot_move)| (slot, slot_move))
    }

    /// The slots that a node was to give away, or has given away, with their new owners.
    pub(crate) fn assigned_from(&self, from: NodeIx) -> impl Iterator<Item = (Slot, NodeIx)> {
        let given = self.moves.iter().filter(move |(_, slot_move)| slot_move.from == Some(from));
        given.map(|(&slot, slot_move)| (slot, slot_move.to))
    }

    /// Whether a node gets slots of another one with all their keys at once.
    pub(crate) fn migrates(&self, from: NodeIx, to: NodeIx) -> bool {
        self.migrations.get(&to) == Some(&from)
    }

    /// Whether a slot was moved to a node last.
    pub(crate) fn is_assigned_to(&self, slot: Slot, to: NodeIx) -> bool {
        self.moves
            .get(&slot)
            .map(|slot_move| &slot_move.to)
            .or_else(|| self.destinations.get(&slot))
            == Some(&to)
    }

    /// The nodes that have imported slots of a node.
    pub(crate) fn moved_from(&self, from: NodeIx) -> impl Iterator<Item = NodeIx> {
        self.imported.range((from, NodeIx(0))..=(from, NodeIx(u32::MAX))).map(|&(_, to)| to)
    }

    /// Whether some nodes were told to give a slot of a master to another one, while the master or the new owner was not.
    pub(crate) fn has_unconfirmed_move_from(&self, from: NodeIx) -> bool {
        self.moves
            .values()
            .any(|slot_move| slot_move.from == Some(from) && !slot_move.is_confirmed())
    }

    /// Whether a slot was given away by hand, and its new owner had not imported it before.
    pub(crate) fn was_not_imported(&self, slot: Slot) -> bool {
        self.unimported.contains(&slot)
            || self.moves.get(&slot).is_some_and(|slot_move| !slot_move.was_imported)
    }
}
