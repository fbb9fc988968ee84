//! Runs the scenario's workloads, and audits their writes by reading the keys back.

use std::collections::BTreeMap;

use crate::process::audit::read_count;
use crate::virtual_time::run::connections::Connections;
use crate::virtual_time::run::copies::ReplicaCopies;
use crate::virtual_time::run::losses::{DataDivergence, find_loss_cause};
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::view::NodeSource as _;
use sim_core::{Seed, Slot, Time};
use sim_engine::{
    Ack, AuditedWrites, ClientNotification, NodeNo, WorkloadClient, WorkloadDriver,
    WorkloadSummary, WriteLossCause,
};
use sim_runner::setup;
use sim_scenario::plan::Plan;

pub(super) struct WorkloadRuns {
    all: Vec<WorkloadDriver>,
    /// For each workload that has been started, the events since then that may have lost writes.
    divergences: Vec<Option<Vec<DataDivergence>>>,
    copies: ReplicaCopies,
}

impl WorkloadRuns {
    pub(super) fn new(plan: &Plan, seed: Seed) -> WorkloadRuns {
        WorkloadRuns {
            all: setup::workloads(plan, seed),
            divergences: plan.workloads.iter().map(|_| None).collect(),
            copies: ReplicaCopies::new(plan.nodes.len()),
        }
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.all.iter().position(|workload| workload.settings().name == name)
    }

    pub(super) fn named(&mut self, name: &str) -> Option<&mut WorkloadDriver> {
        self.position(name).map(|index| &mut self.all[index])
    }

    pub(super) fn start(&mut self, name: &str, now: Time) {
        let Some(index) = self.position(name) else { return };
        self.divergences[index].get_or_insert_default();
        self.all[index].start_at(now);
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.all.iter().filter_map(WorkloadDriver::next_deadline).min()
    }

    pub(super) fn deliver(
        &mut self,
        net: &mut Connections,
        client: WorkloadClient,
        notification: ClientNotification,
    ) {
        self.all[client.workload as usize].deliver(net, client, notification);
    }

    pub(super) fn advance(&mut self, net: &mut Connections) {
        self.record_divergences(&mut net.nodes);
        for workload in &mut self.all {
            workload.advance(net);
        }
    }

    /// Reads the keys that recent promotions, restarts and flushes may have affected.
    pub(super) fn record_divergences(&mut self, nodes: &mut RealNodes) {
        self.copies.update(nodes, &self.all);

        for cause in std::mem::take(&mut nodes.data_changes) {
            for (workload, events) in self.all.iter().zip(&mut self.divergences) {
                if let Some(events) = events {
                    events.push(read_divergence(nodes, workload, cause));
                }
            }
        }
    }

    pub(super) fn any_running(&self) -> bool {
        self.all.iter().any(|workload| workload.is_running() || !workload.is_idle())
    }

    /// Audits every workload, and finds the replicas that had received the lost writes.
    pub(super) fn audit_all(&mut self, nodes: &mut RealNodes) -> Vec<AuditedWrites> {
        self.record_divergences(nodes);
        self.copies.read_linked_replicas(nodes, &self.all);

        let mut audits = Vec::new();
        for (index, workload) in self.all.iter().enumerate() {
            let Some(summary) = self.audit(&workload.settings().name, nodes) else { continue };
            let holders = summary
                .losses
                .iter()
                .map(|loss| {
                    self.copies.replica_with_write(index, loss, &summary.events[loss.event])
                })
                .collect();
            audits.push(AuditedWrites { holders, summary });
        }
        audits
    }

    /// Compares the acknowledged writes with the data of each slot's owner. This takes no time.
    pub(super) fn audit(&self, name: &str, nodes: &RealNodes) -> Option<WorkloadSummary> {
        let index = self.position(name)?;
        let workload = &self.all[index];
        let events = self.divergences[index].as_deref().unwrap_or(&[]);

        let (mut summary, acks) = workload.unaudited_summary(nodes.now());
        summary.failovers = events.iter().filter(|event| event.is_failover()).count() as u64;
        acks.audit_with_causes(
            &mut summary,
            |key| {
                let owner = nodes.owner(Slot::of_key(key.as_bytes()))?;
                count(nodes, owner, workload, key)
            },
            |key, ack| Some(self.explain_loss(nodes, events, key, ack)),
        );
        Some(summary)
    }

    /// Returns the time and the cause of the loss of a write.
    fn explain_loss(
        &self,
        nodes: &RealNodes,
        events: &[DataDivergence],
        key: &str,
        ack: Ack,
    ) -> (Time, WriteLossCause) {
        find_loss_cause(events, key, ack, |node| nodes.is_replica(node))
            .or_else(|| self.explain_by_slot_conflict(nodes, key, ack))
            // An unexplained loss is only known to have happened by now.
            .unwrap_or((nodes.now(), WriteLossCause::Unknown(ack.node)))
    }

    /// Blames a loss on two masters that have both claimed the key's slot. A slot can change hands
    /// without a promotion, through a command or a higher epoch.
    fn explain_by_slot_conflict(
        &self,
        nodes: &RealNodes,
        key: &str,
        ack: Ack,
    ) -> Option<(Time, WriteLossCause)> {
        let slot = Slot::of_key(key.as_bytes());
        let rival = self.copies.conflicting_owner(slot, ack.node)?;
        let winner = nodes.owner(slot).unwrap_or(rival);
        let loser = if winner == ack.node { rival } else { ack.node };

        let has_released_slot =
            nodes.snapshot(loser).is_some() && !nodes.owned_slots(loser).contains(slot);
        let cause = WriteLossCause::StaleMaster {
            master: loser,
            successor: winner,
            epoch: nodes.own_line(winner).map_or(0, |myself| myself.config_epoch),
            is_resolved: nodes.is_replica(loser) || has_released_slot,
        };

        let contested_at =
            self.copies.last_claim_time(slot, [loser, winner]).unwrap_or(nodes.now());
        Some((contested_at.max(ack.at), cause))
    }
}

/// Reads a workload's keys from the node that has just been promoted, restarted or flushed.
fn read_divergence(
    nodes: &RealNodes,
    workload: &WorkloadDriver,
    cause: WriteLossCause,
) -> DataDivergence {
    let node = match cause {
        WriteLossCause::Failover { successor, .. }
        | WriteLossCause::StaleMaster { successor, .. } => successor,
        WriteLossCause::Restart(node)
        | WriteLossCause::Exit(node)
        | WriteLossCause::Flush(node)
        | WriteLossCause::Migration(node)
        | WriteLossCause::Unknown(node) => node,
    };
    let slots = nodes.owned_slots(node);

    let mut values = BTreeMap::new();
    for key in workload.acks().keys() {
        if !slots.contains(Slot::of_key(key.as_bytes())) {
            continue;
        }
        if matches!(cause, WriteLossCause::Flush(_)) {
            // The command has only just been sent, so a read would still find the old value.
            values.insert(key.to_owned(), 0);
        } else if let Some(value) = count(nodes, node, workload, key) {
            values.insert(key.to_owned(), value);
        }
    }
    DataDivergence { at: nodes.now(), cause, slots, values }
}

/// Returns a key's counter value or list length on a node, or on the target of its migration.
fn count(nodes: &RealNodes, node: NodeNo, workload: &WorkloadDriver, key: &str) -> Option<u32> {
    read_count(nodes.address(node), workload.settings().command, key, |address, commands| {
        nodes.read(nodes.node_at(address)?, commands.last()?.clone())
    })
}
