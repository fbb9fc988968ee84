//! Runs the scenario's workloads, and audits their writes by reading the keys back.

use crate::real::audit::read_count;
use crate::real_runner::run::connections::Connections;
use crate::real_runner::run::copies::ReplicaCopies;
use crate::real_runner::run::losses::{DataDivergence, explain};
use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::view::NodeSource as _;
use sim_engine::network::NodeNo;
use sim_engine::workload::{Ack, AuditedWrites, Cause, Loss, Summary, Workload};
use sim_engine::world::{ClientNotification, WorkloadClient};
use sim_runner::runner::setup;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::slot::Slot;
use sim_store::time::Time;

pub(super) struct WorkloadRuns {
    all: Vec<Workload>,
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

    pub(super) fn named(&mut self, name: &str) -> Option<&mut Workload> {
        self.position(name).map(|index| &mut self.all[index])
    }

    pub(super) fn start(&mut self, name: &str, now: Time) {
        let Some(index) = self.position(name) else { return };
        self.divergences[index].get_or_insert_default();
        self.all[index].start_at(now);
    }

    pub(super) fn next_alarm(&self) -> Option<Time> {
        self.all.iter().filter_map(Workload::alarm).min()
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
        self.all.iter_mut().for_each(|workload| workload.advance(net));
    }

    /// Reads the keys that recent promotions, restarts and flushes may have affected.
    pub(super) fn record_divergences(&mut self, nodes: &mut RealNodes) {
        self.copies.update(nodes, &self.all);
        for cause in std::mem::take(&mut nodes.data_changes) {
            let (Cause::Failover { heir: node, .. }
            | Cause::Merge { heir: node, .. }
            | Cause::Restart(node)
            | Cause::Flush(node)
            | Cause::Unseen(node)) = cause;
            for (workload, events) in self.all.iter().zip(&mut self.divergences) {
                let Some(events) = events else { continue };
                let slots = nodes.owned_slots(node);
                let is_affected = |key: &&str| slots.contains(Slot::of_key(key.as_bytes()));
                let value = |key: &str| match cause {
                    // The command has only just been sent.
                    Cause::Flush(_) => Some((key.to_owned(), 0)),
                    _ => Some((key.to_owned(), count(nodes, node, workload, key)?)),
                };
                let values = workload.acks().keys().filter(is_affected).filter_map(value).collect();
                events.push(DataDivergence { at: nodes.now(), cause, slots, values });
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
        let audit = |(index, workload): (usize, &Workload)| {
            let summary = self.audit(&workload.settings().name, nodes)?;
            let holder = |loss: &Loss| self.copies.holder(index, loss, &summary.events[loss.event]);
            Some(AuditedWrites { holders: summary.losses.iter().map(holder).collect(), summary })
        };
        self.all.iter().enumerate().filter_map(audit).collect()
    }

    /// Compares the acknowledged writes with the data of each slot's owner. This takes no time.
    pub(super) fn audit(&self, name: &str, nodes: &RealNodes) -> Option<Summary> {
        let index = self.position(name)?;
        let (workload, events) =
            (&self.all[index], self.divergences[index].as_deref().unwrap_or(&[]));
        let (mut summary, acks) = workload.unaudited(nodes.now());
        let is_failover = |event: &&DataDivergence| matches!(event.cause, Cause::Failover { .. });
        summary.failovers = events.iter().filter(is_failover).count() as u64;
        let is_replica = |node| {
            nodes
                .snapshot(node)
                .is_some_and(|it| it.myself().is_some_and(|it| it.flags.is_replica()))
        };
        // A slot can also change hands without a promotion, through a command or a higher epoch.
        let conflict = |key: &str, ack: Ack| {
            let slot = Slot::of_key(key.as_bytes());
            let rival = self.copies.rival(slot, ack.by)?;
            let heir = nodes.owner(slot).unwrap_or(rival);
            let master = if heir == ack.by { rival } else { ack.by };
            let epoch = nodes.snapshot(heir).and_then(|it| Some(it.myself()?.config_epoch));
            let epoch = epoch.unwrap_or_default();
            let has_yielded =
                nodes.snapshot(master).is_some() && !nodes.owned_slots(master).contains(slot);
            let over = is_replica(master) || has_yielded;
            let at = self.copies.contested_at(slot, [master, heir]).unwrap_or(nodes.now());
            Some((at.max(ack.at), Cause::Merge { master, heir, epoch, over }))
        };
        acks.audit_with_causes(
            &mut summary,
            |key| count(nodes, nodes.owner(Slot::of_key(key.as_bytes()))?, workload, key),
            |key, ack| {
                explain(events, key, ack, is_replica)
                    .or_else(|| conflict(key, ack))
                    // An unexplained loss is only known to have happened by now.
                    .or(Some((nodes.now(), Cause::Unseen(ack.by))))
            },
        );
        Some(summary)
    }
}

/// Returns a key's counter value or list length on a node, or on the target of its migration.
fn count(nodes: &RealNodes, node: NodeNo, workload: &Workload, key: &str) -> Option<u32> {
    read_count(nodes.address(node), workload.settings().command, key, |address, commands| {
        nodes.read(nodes.node_at(address)?, commands.last()?.clone())
    })
}
