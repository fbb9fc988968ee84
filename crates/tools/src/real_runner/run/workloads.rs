//! Runs the scenario's workloads, and audits their writes by reading the keys back.

use std::net::SocketAddr;

use crate::real_runner::run::connections::Connections;
use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::view::NodeSource as _;
use sim_engine::network::NodeNo;
use sim_engine::workload::{Summary, Workload, Write};
use sim_engine::world::{ClientNotification, WorkloadClient};
use sim_scenario::plan::Plan;
use sim_store::resp::{Reply, args};
use sim_store::rng::Seed;
use sim_store::slot::Slot;
use sim_store::time::Time;

pub(super) struct Workloads {
    all: Vec<Workload>,
    /// For each workload, the number of promotions before its first start.
    earlier_promotions: Vec<Option<u64>>,
}

impl Workloads {
    pub(super) fn new(plan: &Plan, seed: Seed) -> Workloads {
        Workloads {
            all: sim_runner::runner::setup::workloads(plan, seed),
            earlier_promotions: vec![None; plan.workloads.len()],
        }
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.all.iter().position(|workload| workload.settings().name == name)
    }

    pub(super) fn named(&mut self, name: &str) -> Option<&mut Workload> {
        self.position(name).map(|index| &mut self.all[index])
    }

    pub(super) fn start(&mut self, name: &str, nodes: &RealNodes) {
        let Some(index) = self.position(name) else { return };
        self.earlier_promotions[index].get_or_insert(nodes.polling.promotions);
        self.all[index].start_at(nodes.now());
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
        self.all.iter_mut().for_each(|workload| workload.advance(net));
    }

    /// Compares the acknowledged writes with the data of each slot's owner. This takes no time.
    pub(super) fn audit(&self, name: &str, nodes: &RealNodes) -> Option<Summary> {
        let (index, promotions) = (self.position(name)?, nodes.polling.promotions);
        let workload = &self.all[index];
        let (mut summary, acks) = workload.unaudited(nodes.now());
        summary.failovers = promotions - self.earlier_promotions[index].unwrap_or(promotions);
        let verb = if workload.settings().command == Write::Count { "GET" } else { "LLEN" };
        acks.audit(&mut summary, |key| u32::try_from(count(nodes, verb, key)?.max(0)).ok());
        Some(summary)
    }
}

/// Returns a key's counter value or list length, or `None` if its slot has no responsive owner.
fn count(nodes: &RealNodes, verb: &str, key: &str) -> Option<i64> {
    let read = |node| nodes.read(node, args([verb, key]));
    let mut reply = read(owner(nodes, Slot::of_key(key.as_bytes()))?)?;
    if let Some(redirect) = reply.error().filter(|error| error.starts_with("ASK ")) {
        let target: SocketAddr = redirect.rsplit(' ').next()?.parse().ok()?;
        reply = nodes.all().filter(|&node| nodes.address(node) == target).find_map(read)?;
    }
    match reply {
        Reply::Nil => Some(0),
        Reply::Int(count) => Some(count),
        Reply::Bulk(_) => reply.text()?.parse().ok(),
        _ => None,
    }
}

/// Returns the live node that claims a slot with the highest config epoch. Returns `None` if the
/// other nodes know of a higher claim by a node that is down.
fn owner(nodes: &RealNodes, slot: Slot) -> Option<NodeNo> {
    let snapshots =
        || nodes.all().filter_map(|it| Some((it, nodes.states[it.index()].snapshot.as_ref()?)));
    let is_live = |id| snapshots().any(|(_, it)| it.myself().is_some_and(|it| it.id == id));
    let claims = snapshots().filter_map(|(node, snapshot)| {
        let line = snapshot.lines.iter().find(|line| line.slots.contains(slot))?;
        match snapshot.myself()?.id == line.id {
            true => Some((line.config_epoch, Some(node))),
            false => (!is_live(line.id)).then_some((line.config_epoch, None)),
        }
    });
    claims.max()?.1
}
