//! Finds the slots that are assigned, or that move between masters.

use std::collections::BTreeMap;

use crate::trace::operations::{
    ClusterChange, Migration, NodeChange, OperationLog, RunningCommand, SlotMoves,
};
use sim_core::{NodeIx, Span};
use sim_engine::{NodeNo, View};
use sim_node::{AdminCommand, NodeRole, Notice};

/// The time within which the last request of a redis-cli that was killed arrives.
const IN_FLIGHT_WINDOW: Span = Span::millis(2);

#[derive(Default)]
pub(super) struct SlotOwners {
    /// The master from which each node would inherit slots in a failover.
    predecessors: BTreeMap<NodeNo, NodeIx>,
    /// The last command that each node has received to change its own slots.
    last_commands: BTreeMap<NodeNo, AdminCommand>,
    /// The `--cluster` command to which moves belong.
    pub(super) command: Option<RunningCommand>,
    /// The number of slots in each atomic migration that is in progress, by source and target.
    migrations: BTreeMap<(NodeNo, NodeNo), u16>,
}

impl SlotOwners {
    pub(super) fn new(view: &View) -> SlotOwners {
        let mut owners = SlotOwners::default();
        for (node, own) in view.nodes() {
            if let NodeRole::Replica(Some(master)) = own.role() {
                owners.predecessors.insert(node, master);
            }
        }
        owners
    }

    pub(super) fn pending_migrations(&self) -> impl Iterator<Item = Migration> {
        self.migrations.iter().map(|(&(from, to), &slots)| Migration { from, to, slots })
    }

    /// Processes a notice. `is_loaded` is true for the state that a starting node reports.
    pub(super) fn record(
        &mut self,
        log: &mut OperationLog<'_>,
        node: NodeNo,
        notice: Notice,
        is_loaded: bool,
    ) {
        self.record_open_slot(log, notice);

        let own_id = log.view.node(node).id();
        match notice {
            Notice::Role { node: of, role: NodeRole::Replica(Some(master)) }
                if Some(of) == own_id =>
            {
                self.predecessors.insert(node, master);
            }
            Notice::Promoted { old_master, .. } => {
                self.predecessors.insert(node, old_master);
            }
            Notice::AdminCommandSucceeded(
                AdminCommand::Import(_) | AdminCommand::SetSlotNode(..),
            )
            | Notice::SlotsImported { .. }
                if log.view.node(node).role() == NodeRole::Master =>
            {
                self.predecessors.remove(&node);
            }
            Notice::AdminCommandReceived(command) => {
                self.last_commands.insert(node, command);
                self.command = self.command.filter(|running| is_sender(log, running, command));
            }
            Notice::SlotMigration { from, to, slots, is_start } => {
                let (Some(from), Some(to)) = (log.trace.node(from), log.trace.node(to)) else {
                    return;
                };
                self.record_migration(log, Migration { from, to, slots }, is_start);
            }
            Notice::Slots { first, last, from, to } if !is_loaded && !log.is_creating() => {
                let count = first.up_to(last).len();
                let is_in_command = self.command.is_some_and(|command| log.index < command.end);
                if to.is_some() && to == own_id {
                    self.record_slot_gain(log, node, from, count);
                } else if to.is_none() && from == own_id && !is_in_command {
                    // `--cluster fix` only deletes a slot in order to assign it.
                    self.record_assignment(log, node, NodeChange::Unassigned(count));
                }
            }
            _ => {}
        }
    }

    /// Follows the slot that the running `--cluster` command works on.
    fn record_open_slot(&self, log: &mut OperationLog<'_>, notice: Notice) {
        let Some(RunningCommand { position, .. }) = self.command else { return };
        let ClusterChange::SlotsMoved(SlotMoves { command: Some(command), .. }) =
            log.change_mut(position)
        else {
            return;
        };
        match notice {
            Notice::AdminCommandSucceeded(AdminCommand::Import(slot)) => {
                command.open_slot = Some(slot)
            }
            Notice::AdminCommandSucceeded(AdminCommand::SetSlotNode(..)) => {
                command.open_slot = None
            }
            Notice::AdminCommandSucceeded(AdminCommand::SetSlotStable(slot)) => {
                command.open_slot = None;
                command.closed_slot = Some(slot);
            }
            _ => {}
        }
    }

    fn record_migration(&mut self, log: &mut OperationLog<'_>, migration: Migration, begins: bool) {
        let ends = (migration.from, migration.to);
        if begins {
            self.migrations.insert(ends, migration.slots);
            return;
        }
        // Both sides report a failure.
        let slots = self.migrations.remove(&ends);
        if let Some(slots) = slots {
            log.push(ClusterChange::FailedMigration(Migration { slots, ..migration }));
        }
    }

    fn record_slot_gain(
        &mut self,
        log: &mut OperationLog<'_>,
        node: NodeNo,
        from: Option<NodeIx>,
        count: usize,
    ) {
        let Some(from) = from else {
            return self.record_assignment(log, node, NodeChange::Assigned(count));
        };
        if self.predecessors.get(&node) == Some(&from) {
            return;
        }
        let Some(source) = log.trace.node(from) else { return };
        self.migrations.remove(&(source, node));

        let position = match self.command {
            Some(command) => command.position,
            None if continues_last_moves(log, source, node) => log.operations.completed.len() - 1,
            None => log.push(ClusterChange::SlotsMoved(SlotMoves::default())),
        };
        if let ClusterChange::SlotsMoved(moves) = log.change_mut(position) {
            *moves.counts.entry((source, node)).or_default() += count;
        }
    }

    /// Records the effect of ADDSLOTS or DELSLOTS, and adds it to that of the previous one.
    fn record_assignment(&self, log: &mut OperationLog<'_>, node: NodeNo, change: NodeChange) {
        if self.last_commands.get(&node) != Some(&AdminCommand::ChangeSlots) {
            return;
        }
        let last = log.operations.completed.last_mut().map(|last| &mut last.change);
        if let Some(ClusterChange::Node(subject, earlier)) = last
            && *subject == node
            && let (NodeChange::Assigned(total), NodeChange::Assigned(count))
            | (NodeChange::Unassigned(total), NodeChange::Unassigned(count)) = (earlier, &change)
        {
            *total += count;
            return;
        }
        log.push_for(node, change);
    }
}

/// Returns true if the last operation has moved single slots, and in no conflicting direction.
fn continues_last_moves(log: &OperationLog<'_>, source: NodeNo, target: NodeNo) -> bool {
    let last = log.operations.completed.last().map(|last| &last.change);
    let Some(ClusterChange::SlotsMoved(SlotMoves { counts, command: None })) = last else {
        return false;
    };
    counts.keys().all(|&(from, to)| from != target && to != source)
}

/// Returns true if a `--cluster` command can have sent the order that a node is executing.
fn is_sender(log: &OperationLog<'_>, command: &RunningCommand, order: AdminCommand) -> bool {
    let events = &log.trace.events;
    log.index < command.end
        || matches!(order, AdminCommand::SetSlotNode(..))
            && events[log.index].at <= events[command.end - 1].at + IN_FLIGHT_WINDOW
}
