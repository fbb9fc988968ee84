//! Finds what an operator did to the cluster, and what was left unfinished.
//!
//! The operations come from the events, so a refused command does not count, and it makes no
//! difference how a command was typed. Only redis-cli's `--cluster` commands are looked up, because
//! each of them is one operation with many events.

mod members;
mod processes;
mod slots;

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::commands::{CliExit, CliOutcome};
use crate::trace::operations::members::MembershipTracker;
use crate::trace::operations::processes::ProcessTracker;
use crate::trace::operations::slots::SlotOwners;
use crate::trace::{EventKind, Observation, Trace, TraceEvent};
use sim_core::{SharedSort, Slot, Version};
use sim_engine::{NodeNo, View};
use sim_node::{AdminCommand, NodeRole, Notice};
use sim_runner::PodChange;
use sim_scenario::step::{Operation as OperationKind, RedisCli, StepKind};

#[derive(Debug, Default)]
pub(super) struct Operations {
    /// In chronological order.
    pub(super) completed: Vec<RecordedOperation>,
    pub(super) unfinished: Vec<UnfinishedOperation>,
    /// The events that do not count as faults: parts of an operation, and the exit after a crash.
    pub(super) covered_events: BTreeSet<usize>,
}

#[derive(Debug)]
pub(super) struct RecordedOperation {
    pub(super) event: usize,
    pub(super) change: ClusterChange,
}

#[derive(Debug, PartialEq)]
pub(super) enum ClusterChange {
    Node(NodeNo, NodeChange),
    Created {
        masters: usize,
        replicas: usize,
    },
    /// Two nodes of different clusters have met.
    Merged(NodeNo, NodeNo),
    SlotsMoved(SlotMoves),
    FailedMigration(Migration),
    FailedFailover(NodeNo, FailoverFailure),
    Imported,
    /// Contains the subcommand of `--cluster`.
    FailedCommand(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NodeChange {
    /// The first start of a node that stays alone.
    FirstStart,
    Stopped,
    /// A start after a fault, or after a stop that other changes have followed.
    Started(RestartChanges),
    Restarted(Restart),
    /// A master has learnt that another one has taken its slots.
    Demoted,
    /// The node and others that were alone have met.
    Formed,
    /// Contains the master that the node replicates from the beginning.
    Joined(Option<NodeNo>),
    MasterChanged(NodeNo),
    /// Replica migration has given the node another master.
    Migrated(NodeNo),
    /// Contains the nodes that have forgotten it, while others have not.
    Forgotten(Vec<NodeNo>),
    /// Gossip has brought a forgotten node back.
    Rejoined,
    Removed {
        is_old_id: bool,
        /// The members that have missed the removal, or have lost it in a restart.
        still_known_by: Vec<NodeNo>,
    },
    Reset,
    Assigned(usize),
    Unassigned(usize),
}

/// The differences between a process and its predecessor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RestartChanges {
    /// The old and the new version.
    pub(super) upgrade: Option<(Version, Version)>,
    pub(super) has_new_id: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Restart {
    pub(super) changes: RestartChanges,
    pub(super) is_pod: bool,
    /// True if another node was being restarted when this one stopped.
    pub(super) is_concurrent: bool,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct SlotMoves {
    /// The number of slots by source and target.
    pub(super) counts: BTreeMap<(NodeNo, NodeNo), usize>,
    pub(super) command: Option<SlotMoveCommand>,
}

/// A `--cluster` command that moves slots.
#[derive(Debug, PartialEq)]
pub(super) struct SlotMoveCommand {
    pub(super) name: String,
    /// The value of `--cluster-slots`.
    pub(super) requested_slots: Option<usize>,
    /// `None` if it still runs at the end.
    pub(super) outcome: Option<CliOutcome>,
    /// The slot that it has begun to move, but not moved.
    pub(super) open_slot: Option<Slot>,
    /// The last slot that it has closed without a move.
    pub(super) closed_slot: Option<Slot>,
}

/// An atomic slot migration.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Migration {
    pub(super) from: NodeNo,
    pub(super) to: NodeNo,
    pub(super) slots: u16,
}

#[derive(Debug, PartialEq)]
pub(super) enum UnfinishedOperation {
    /// Contains the description of the stall.
    Pod(String),
    Migration(Migration),
    /// A manual failover is in progress on the node.
    Failover(NodeNo),
    /// The node has a new ID, and others still know its old one.
    OldId(NodeNo),
}

/// The reason why a manual failover has not led to a promotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailoverFailure {
    OnMaster,
    Refused,
    TimedOut,
}

impl Operations {
    pub(super) fn of(trace: &Trace<'_>) -> Operations {
        let mut log = OperationLog {
            trace,
            view: trace.initial_view().clone(),
            index: 0,
            creation: None,
            operations: Operations::default(),
        };
        let mut tracker = ProcessTracker::new(&log.view);
        let mut members = MembershipTracker::default();
        let mut owners = SlotOwners::new(&log.view);
        let mut requests = BTreeSet::new();

        for (index, event) in trace.events.iter().enumerate() {
            log.index = index;
            log.record_command(event, &mut owners);
            tracker.record(&mut log, event);
            if let EventKind::Notice(node, notice) = event.kind {
                members.record(&mut log, node, notice, event.is_loaded_state);
                owners.record(&mut log, node, notice, event.is_loaded_state);
            }
            record_failover_request(&mut log, event, &mut requests);
            event.kind.apply_except_reports(&mut log.view);
        }

        members.finish(&mut log);
        let mut operations = log.operations;
        operations
            .unfinished
            .extend(owners.pending_migrations().map(UnfinishedOperation::Migration));
        operations.unfinished.extend(requests.into_iter().map(UnfinishedOperation::Failover));

        // A join implies the node's first start. Without masters, the operator has declined.
        operations.completed.retain(|operation| match operation.change {
            ClusterChange::Node(node, NodeChange::FirstStart) => members.has_never_had_peers(node),
            ClusterChange::Created { masters, .. } => masters > 0,
            _ => true,
        });
        operations.completed.shared_sort_by_key(|operation| operation.event);
        operations.completed.dedup_by(|next, earlier| match (&mut earlier.change, &next.change) {
            (ClusterChange::SlotsMoved(earlier), ClusterChange::SlotsMoved(next)) => {
                earlier.try_merge(next)
            }
            _ => false,
        });
        operations
    }
}

impl SlotMoves {
    /// Returns true unless a command has failed, may have failed, or still runs at the end.
    pub(super) fn is_complete(&self) -> bool {
        let Some(command) = &self.command else { return true };
        match command.outcome {
            Some(CliOutcome::Succeeded) => true,
            Some(CliOutcome::Piped) => {
                let moved: usize = self.counts.values().sum();
                command.open_slot.is_none()
                    && command.requested_slots.is_some_and(|wanted| moved >= wanted)
            }
            Some(CliOutcome::Failed | CliOutcome::Killed) | None => false,
        }
    }

    fn is_plain(&self) -> bool {
        let is_repair = self.command.as_ref().is_some_and(|command| command.name == "fix");
        self.is_complete() && !is_repair
    }

    /// Adds later moves and returns true, if they are between the same masters.
    fn try_merge(&mut self, next: &SlotMoves) -> bool {
        if !self.is_plain() || !next.is_plain() || !self.counts.keys().eq(next.counts.keys()) {
            return false;
        }
        for (count, more) in self.counts.values_mut().zip(next.counts.values()) {
            *count += more;
        }
        true
    }
}

/// The operations so far, with the state before the current event.
struct OperationLog<'s> {
    trace: &'s Trace<'s>,
    view: View,
    index: usize,
    /// The latest `--cluster create`.
    creation: Option<RunningCommand>,
    operations: Operations,
}

#[derive(Clone, Copy)]
struct RunningCommand {
    /// The position of its operation.
    position: usize,
    /// The number of events before it exits.
    end: usize,
}

impl OperationLog<'_> {
    /// Adds an operation at the current event, and returns its position.
    fn push(&mut self, change: ClusterChange) -> usize {
        self.push_at(self.index, change)
    }

    fn push_at(&mut self, event: usize, change: ClusterChange) -> usize {
        self.operations.completed.push(RecordedOperation { event, change });
        self.operations.completed.len() - 1
    }

    fn push_for(&mut self, node: NodeNo, change: NodeChange) -> usize {
        self.push(ClusterChange::Node(node, change))
    }

    fn change_mut(&mut self, position: usize) -> &mut ClusterChange {
        &mut self.operations.completed[position].change
    }

    /// Returns the latest operation on one node.
    fn last_change_mut(&mut self, node: NodeNo) -> Option<&mut NodeChange> {
        self.operations.completed.iter_mut().rev().find_map(|operation| {
            match &mut operation.change {
                ClusterChange::Node(subject, change) if *subject == node => Some(change),
                _ => None,
            }
        })
    }

    /// Returns true while `--cluster create` runs, whose commands do not count as operations.
    fn is_creating(&self) -> bool {
        self.creation.is_some_and(|command| self.index < command.end)
    }

    fn record_command(&mut self, event: &TraceEvent, owners: &mut SlotOwners) {
        match &event.kind {
            EventKind::Input(input) => {
                if let Some((_, PodChange::Stalled { .. })) = input.pod_event {
                    self.operations.unfinished.push(UnfinishedOperation::Pod(input.text.clone()));
                }
                if let Some(cli) = &input.cli {
                    self.record_cli(cli, input.exit, owners);
                }
            }
            &EventKind::Notice(_, Notice::AdminCommandSucceeded(command)) if self.is_creating() => {
                let Some(RunningCommand { position, .. }) = self.creation else { return };
                if let ClusterChange::Created { masters, replicas } = self.change_mut(position) {
                    *masters += usize::from(command == AdminCommand::ChangeSlots);
                    *replicas += usize::from(command == AdminCommand::Replicate);
                }
            }
            _ => {}
        }
    }

    fn record_cli(&mut self, cli: &RedisCli, exit: Option<CliExit>, owners: &mut SlotOwners) {
        let end = exit.map_or(self.trace.events.len(), |exit| exit.event_count);
        let outcome = exit.map(|exit| exit.outcome);
        let has_failed = matches!(outcome, Some(CliOutcome::Failed | CliOutcome::Killed));
        let Some(name) = cli.cluster_command().filter(|&name| name != "call") else { return };

        match cli.kind() {
            StepKind::Operation(OperationKind::MoveSlots) => {
                let mut words = cli.words.iter().skip_while(|word| *word != "--cluster-slots");
                let requested_slots = words.nth(1).and_then(|number| number.parse().ok());
                let name = name.to_owned();
                let command = Some(SlotMoveCommand {
                    name,
                    requested_slots,
                    outcome,
                    open_slot: None,
                    closed_slot: None,
                });
                let moves = SlotMoves { command, ..SlotMoves::default() };
                let position = self.push_at(end, ClusterChange::SlotsMoved(moves));
                owners.command = Some(RunningCommand { position, end });
            }
            StepKind::Operation(_) | StepKind::ClientCommand if has_failed => {
                self.push_at(end, ClusterChange::FailedCommand(name.to_owned()));
            }
            StepKind::Operation(OperationKind::Create) if outcome.is_some() => {
                let position = self.push(ClusterChange::Created { masters: 0, replicas: 0 });
                self.creation = Some(RunningCommand { position, end });
            }
            StepKind::ClientCommand if outcome == Some(CliOutcome::Succeeded) => {
                self.push(ClusterChange::Imported);
            }
            _ => {}
        }
    }
}

/// Records the manual failovers that fail, and keeps the nodes on which one is in progress.
fn record_failover_request(
    log: &mut OperationLog<'_>,
    event: &TraceEvent,
    pending: &mut BTreeSet<NodeNo>,
) {
    use AdminCommand::{FailOver, ForceFailOver, TakeOver};

    match event.kind {
        // The replies of real servers are not always observed.
        EventKind::Notice(
            node,
            Notice::AdminCommandReceived(FailOver | ForceFailOver | TakeOver),
        ) if !log.trace.is_real() && !is_command_accepted(log, node) => {
            let is_master = log.view.node(node).role() == NodeRole::Master;
            let failure =
                if is_master { FailoverFailure::OnMaster } else { FailoverFailure::Refused };
            log.push(ClusterChange::FailedFailover(node, failure));
        }
        EventKind::Notice(node, Notice::ManualFailover(_)) => {
            pending.insert(node);
        }
        EventKind::Notice(node, Notice::ManualFailoverExpired(_))
        | EventKind::Observed(node, Observation::FailoverTimedOut { ends_pause: false }) => {
            pending.remove(&node);
            log.push(ClusterChange::FailedFailover(node, FailoverFailure::TimedOut));
        }
        EventKind::Notice(node, Notice::Promoted { .. }) => {
            pending.remove(&node);
        }
        _ => {}
    }
}

/// Returns true if a node accepts the command that it has received in the current event.
fn is_command_accepted(log: &OperationLog<'_>, node: NodeNo) -> bool {
    let later = &log.trace.events[log.index + 1..];
    let outcome = later.iter().find_map(|event| match event.kind {
        EventKind::Notice(actor, Notice::AdminCommandSucceeded(_)) if actor == node => Some(true),
        EventKind::Notice(actor, Notice::AdminCommandReceived(_)) if actor == node => Some(false),
        _ => None,
    });
    outcome.unwrap_or(false)
}
