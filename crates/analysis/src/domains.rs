//! The failure domains of a cluster: the groups of nodes that one fault can take down.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use sim_engine::NodeNo;
use sim_scenario::GroupKind;
use sim_scenario::listing::is_synthetic;
use sim_scenario::plan::Plan;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DomainKind {
    Node,
    Host,
    Zone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected `nodes`, `hosts` or `zones`")]
pub struct UnknownDomainKind;

impl DomainKind {
    pub const ALL: [DomainKind; 3] = [DomainKind::Node, DomainKind::Host, DomainKind::Zone];

    #[must_use]
    pub fn singular_name(self) -> &'static str {
        match self {
            DomainKind::Node => "node",
            DomainKind::Host => "host",
            DomainKind::Zone => "zone",
        }
    }
}

impl FromStr for DomainKind {
    type Err = UnknownDomainKind;

    fn from_str(text: &str) -> Result<DomainKind, UnknownDomainKind> {
        let is_named = |kind: &DomainKind| kind.to_string() == text || kind.singular_name() == text;
        DomainKind::ALL.into_iter().find(is_named).ok_or(UnknownDomainKind)
    }
}

impl fmt::Display for DomainKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}s", self.singular_name())
    }
}

/// A node, host or zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureDomain {
    pub unit: DomainKind,
    pub name: String,
    /// In ascending order.
    pub nodes: Vec<NodeNo>,
}

impl FailureDomain {
    /// Returns the domains of one kind among `members`. They are the groups that a step such as
    /// `kill zone a` names.
    #[must_use]
    pub fn all(members: &[NodeNo], unit: DomainKind, plan: &Plan) -> Vec<FailureDomain> {
        let groups = match unit {
            DomainKind::Node => members.iter().map(|&node| (plan.name(node), vec![node])).collect(),
            DomainKind::Host => hosts(plan, members),
            DomainKind::Zone => named_groups(plan, GroupKind::Zone),
        };

        let mut domains: Vec<FailureDomain> = Vec::new();
        for (name, mut nodes) in groups {
            nodes.retain(|node| members.contains(node));
            nodes.sort_unstable();
            // Two names can stand for the same nodes.
            if !nodes.is_empty() && domains.iter().all(|other| other.nodes != nodes) {
                domains.push(FailureDomain { unit, name, nodes });
            }
        }
        domains
    }

    /// Returns the name with its kind, such as `zone a`.
    pub fn label(&self) -> String {
        format!("{} {}", self.unit.singular_name(), self.name)
    }

    /// Returns the words by which a step refers to the domain, such as `7000` or `zone a`.
    pub fn selector(&self) -> String {
        if self.unit == DomainKind::Node { self.name.clone() } else { self.label() }
    }
}

pub fn named_groups(plan: &Plan, kind: GroupKind) -> Vec<(String, Vec<NodeNo>)> {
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
pub fn named_hosts(plan: &Plan) -> Vec<(String, Vec<NodeNo>)> {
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
