//! The failure domains of a cluster, and what its layout lacks once one of them is gone.

use std::collections::BTreeMap;

use crate::base::topology::Topology;
use crate::exhaustive::PartitionUnit;
use crate::trial;
use sim_analysis::placement::{self, DamagedShard, OutageReason, Survivor};
use sim_engine::NodeNo;
use sim_scenario::listing::is_synthetic;
use sim_scenario::plan::Plan;
use sim_scenario::{GroupKind, ScenarioFile, ScriptStep};

/// A node, host or zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailureDomain {
    pub(crate) unit: PartitionUnit,
    pub(crate) name: String,
    pub(crate) nodes: Vec<NodeNo>,
    /// Only explains a failure. The verdict always comes from the runs.
    pub(crate) outage_reason: Option<OutageReason>,
}

impl FailureDomain {
    /// Returns the domains of one kind. They are the groups that a step such as `kill zone a` names.
    pub(crate) fn all(unit: PartitionUnit, topology: &Topology, plan: &Plan) -> Vec<FailureDomain> {
        let mut domains = FailureDomain::from_nodes(&topology.nodes(), unit, plan);
        for domain in &mut domains {
            domain.outage_reason = after_losing(&domain.nodes, topology, plan);
        }
        domains
    }

    /// Like [`FailureDomain::all`], but for nodes that need not form a cluster.
    pub(crate) fn from_nodes(
        members: &[NodeNo],
        unit: PartitionUnit,
        plan: &Plan,
    ) -> Vec<FailureDomain> {
        let groups = match unit {
            PartitionUnit::Node => {
                members.iter().map(|&node| (plan.name(node), vec![node])).collect()
            }
            PartitionUnit::Host => hosts(plan, members),
            PartitionUnit::Zone => named_groups(plan, GroupKind::Zone),
        };

        let mut domains: Vec<FailureDomain> = Vec::new();
        for (name, mut nodes) in groups {
            nodes.retain(|node| members.contains(node));
            nodes.sort_unstable();
            // Two names can stand for the same nodes.
            if !nodes.is_empty() && domains.iter().all(|other| other.nodes != nodes) {
                domains.push(FailureDomain { unit, name, nodes, outage_reason: None });
            }
        }
        domains
    }

    /// Returns the name with its kind, such as `zone a`.
    pub(crate) fn label(&self) -> String {
        format!("{} {}", self.unit.singular_name(), self.name)
    }

    /// Returns the words by which a step refers to the domain, such as `7000` or `zone a`.
    pub(crate) fn selector(&self) -> String {
        if self.unit == PartitionUnit::Node { self.name.clone() } else { self.label() }
    }

    /// Rewrites the faults of a test case to name this domain instead of its nodes, so that they
    /// follow a change of the placement. Returns `None` unless the steps stay the same.
    pub(crate) fn rewrite_faults(
        &self,
        file: &ScenarioFile,
        is_fault: impl Fn(usize, &str) -> bool,
    ) -> Option<ScenarioFile> {
        let plan = trial::load(file).ok()?;
        let names = Vec::from_iter(self.nodes.iter().map(|&node| plan.name(node)));
        let list = format!(" {} ", names.join(" "));
        let name = format!(" {} ", self.selector());

        let mut named = file.clone();
        for (index, entry) in named.script.value.steps.iter_mut().enumerate() {
            if let ScriptStep::Line(line) = &mut entry.value
                && is_fault(index, line)
            {
                *line = format!("{line} ").replace(&list, &name).trim_end().to_owned();
            }
        }

        let steps = trial::load(&named).ok()?.steps.into_iter().map(|planned| planned.step);
        steps.eq(plan.steps.into_iter().map(|planned| planned.step)).then_some(named)
    }
}

pub(super) fn named_groups(plan: &Plan, kind: GroupKind) -> Vec<(String, Vec<NodeNo>)> {
    let names = plan.roster.group_names(kind);
    names.map(|name| (name.to_owned(), plan.roster.group(kind, name).to_vec())).collect()
}

/// The kinds of name by which a step can refer to the host of a node, best first. The order is that
/// of `ListedNode::machine`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum HostNameKind {
    Worker,
    Address,
    Other,
    PlaceholderAddress,
}

impl HostNameKind {
    fn of(name: &str, node: NodeNo, plan: &Plan) -> HostNameKind {
        if plan.roster.machine(node) == Some(name) {
            return HostNameKind::Worker;
        }
        match name.parse() {
            Ok(ip) if is_synthetic(ip) => HostNameKind::PlaceholderAddress,
            Ok(_) => HostNameKind::Address,
            Err(_) => HostNameKind::Other,
        }
    }
}

/// Returns the hosts that the scenario names. A listed node can have several names for its host,
/// and only counts under the best one.
pub(super) fn named_hosts(plan: &Plan) -> Vec<(String, Vec<NodeNo>)> {
    let mut hosts = named_groups(plan, GroupKind::Host);

    let mut kinds: BTreeMap<NodeNo, Vec<HostNameKind>> = BTreeMap::new();
    for (name, nodes) in &hosts {
        for &node in nodes {
            kinds.entry(node).or_default().push(HostNameKind::of(name, node, plan));
        }
    }
    for (name, nodes) in &mut hosts {
        nodes
            .retain(|&node| kinds[&node].iter().min() == Some(&HostNameKind::of(name, node, plan)));
    }
    hosts.retain(|(_, nodes)| !nodes.is_empty());
    hosts
}

/// Returns the named hosts, and one for each IP address of the other nodes.
fn hosts(plan: &Plan, members: &[NodeNo]) -> Vec<(String, Vec<NodeNo>)> {
    let named = named_hosts(plan);
    let mut by_address: BTreeMap<String, Vec<NodeNo>> = BTreeMap::new();
    for &node in members.iter().filter(|node| named.iter().all(|(_, nodes)| !nodes.contains(node)))
    {
        by_address.entry(plan.roster.address(node).ip().to_string()).or_default().push(node);
    }
    named.into_iter().chain(by_address).collect()
}

/// Returns the reason why the nodes of `topology` cannot serve all slots without `lost`.
pub(crate) fn after_losing(
    lost: &[NodeNo],
    topology: &Topology,
    plan: &Plan,
) -> Option<OutageReason> {
    let survivor = |node: &NodeNo| {
        let config = &plan.nodes[node.index()].config;
        Survivor {
            nofailover: config.replica_no_failover,
            required_replicas: config.required_replicas() as usize,
        }
    };

    let mut shards = Vec::new();
    for shard in topology.shards.iter().filter(|shard| !shard.slots.is_empty()) {
        let remaining = shard.nodes.iter().filter(|node| !lost.contains(node));
        shards.push(DamagedShard {
            slots: &shard.slots,
            has_lost_master: shard.nodes.first().is_some_and(|master| lost.contains(master)),
            survivors: remaining.map(survivor).collect(),
        });
    }
    placement::outage_reason(&shards)
}
