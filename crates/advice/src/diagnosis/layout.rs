//! Detects stale nodes and layouts that cannot tolerate another failure.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnosis::evidence::push_if_nonempty;
use crate::diagnosis::{Diagnosis, Problem, is_slotless_master};
use sim_analysis::domains::DomainKind;
use sim_analysis::placement::{Member, ShardLayout, Shortage};
use sim_core::{NodeId, majority};
use sim_engine::NodeNo;
use sim_scenario::listing::ListedNode;

/// The minimum number of masters needed to keep a quorum when one master fails.
pub(super) const MIN_MASTERS: usize = 3;

impl Diagnosis {
    /// Returns the risks in the placement of nodes, followed by the nodes that serve no purpose.
    pub(super) fn layout_problems(&self) -> Vec<Problem> {
        let mut problems = self.redundancy_problems();
        problems.extend(self.zone_problems());

        let down = self.matching_ids(|node| {
            !node.is_up && node.slots().is_none() && !self.is_reported_with_master(node)
        });
        let empty = self.matching_ids(|node| node.is_up && is_slotless_master(node));
        push_if_nonempty(&mut problems, Problem::Down, down);
        push_if_nonempty(&mut problems, Problem::EmptyMasters, empty);
        push_if_nonempty(&mut problems, Problem::StaleEntries, self.merged.stale_entries.clone());
        problems
    }

    /// Finds the hosts and masters whose failure the cluster would not recover from.
    fn redundancy_problems(&self) -> Vec<Problem> {
        let located =
            Vec::from_iter(self.cluster().nodes.iter().filter(|node| self.has_host(node)));
        let hosts: BTreeSet<String> = located.iter().map(|node| node.machine()).collect();
        // A loopback address may stand for the same host as any of the other addresses.
        let are_hosts_ambiguous =
            self.uses_loopback() && located.iter().any(|node| !node.address.ip().is_loopback());

        let mut problems = Vec::new();
        if hosts.len() == 1 {
            // The nodes of a managed service may share the address of a load balancer.
            if self.cluster().deployment.managed.is_none() {
                problems.push(Problem::SingleHost(located[0].address.ip()));
            }
        } else if self.shards().count() < MIN_MASTERS {
            let masters = self.shards().map(|master| master.id).collect();
            push_if_nonempty(&mut problems, Problem::FewMasters, masters);
        } else if !are_hosts_ambiguous {
            problems.extend(self.masters_on_one_host());
        }

        push_if_nonempty(&mut problems, Problem::NoReplica, self.masters_without_replica());
        push_if_nonempty(&mut problems, Problem::NoFailover, self.masters_with_failover_disabled());
        problems.extend(self.spare_replica_problems());

        if hosts.len() > 1 && !are_hosts_ambiguous {
            for master in self.shards().filter(|master| self.shares_host_with_all_replicas(master))
            {
                problems.push(Problem::ReplicasOnMasterHost(master.id));
            }
        }
        problems
    }

    /// Returns what a shard of `members`, starting with its master, lacks once `failed` is lost along
    /// with its domain.
    fn shortage(
        &self,
        members: &[&ListedNode],
        failed: &ListedNode,
        unit: DomainKind,
    ) -> Option<Shortage> {
        let required_replicas = self.min_replicas();
        let numbered = (0..).map(NodeNo).zip(members);
        let shard = numbered.map(|(node, listed)| Member {
            node,
            nofailover: listed.nofailover,
            required_replicas,
        });
        ShardLayout(shard.collect())
            .shortage(|node| self.fails_with(members[node.index()], failed, unit))
    }

    /// Returns what the shard of `master` lacks without that master's domain, once all replicas are up.
    pub(super) fn shortage_without(
        &self,
        master: &ListedNode,
        unit: DomainKind,
    ) -> Option<Shortage> {
        let members = Vec::from_iter(std::iter::once(master).chain(self.replicas(master.id)));
        self.shortage(&members, master, unit)
    }

    fn fails_with(&self, node: &ListedNode, failed: &ListedNode, unit: DomainKind) -> bool {
        let shares_domain = match unit {
            DomainKind::Node => false,
            DomainKind::Host => self.has_host(node) && node.machine() == failed.machine(),
            DomainKind::Zone => node.facts.zone.is_some() && node.facts.zone == failed.facts.zone,
        };
        shares_domain || node.id == failed.id
    }

    fn masters_without_replica(&self) -> Vec<NodeId> {
        self.shards().map(|master| master.id).filter(|id| !self.has_replicas(*id)).collect()
    }

    fn masters_with_failover_disabled(&self) -> Vec<NodeId> {
        let lacks_candidate = |master: &&ListedNode| {
            let mut shortages =
                DomainKind::ALL.iter().map(|&unit| self.shortage_without(master, unit));
            shortages.any(|shortage| shortage == Some(Shortage::NoEligibleReplica))
        };
        self.shards()
            .filter(|master| master.is_up && !self.nofailover_replicas(&[master.id]).is_empty())
            .filter(lacks_candidate)
            .map(|master| master.id)
            .collect()
    }

    /// Returns true if a replica of any of `masters` may fail over.
    pub(crate) fn has_eligible_replica(&self, masters: &[NodeId]) -> bool {
        masters.iter().flat_map(|&master| self.replicas(master)).any(|replica| !replica.nofailover)
    }

    pub(super) fn shares_host_with_all_replicas(&self, master: &ListedNode) -> bool {
        self.has_replicas(master.id)
            && self.shortage_without(master, DomainKind::Host) == Some(Shortage::NoCopy)
    }

    /// Finds the shards that `min-replicas-to-write` makes read-only after a single failure, and groups
    /// them by the smallest kind of domain whose loss does so.
    fn spare_replica_problems(&self) -> Vec<Problem> {
        if self.min_replicas() == 0 {
            return Vec::new();
        }
        // A master that already refuses writes is reported as such.
        let read_only = self.read_only_masters();

        let mut by_unit: BTreeMap<DomainKind, Vec<NodeId>> = BTreeMap::new();
        for master in self.shards().filter(|master| master.is_up && !read_only.contains(&master.id))
        {
            let members =
                Vec::from_iter(std::iter::once(master).chain(self.live_replicas(master.id)));
            let is_too_large = |&unit: &DomainKind| {
                let mut shortages =
                    members.iter().map(|failed| self.shortage(&members, failed, unit));
                shortages.any(|shortage| matches!(shortage, Some(Shortage::TooFewReplicas(_))))
            };
            if let Some(unit) = DomainKind::ALL.into_iter().find(is_too_large) {
                by_unit.entry(unit).or_default().push(master.id);
            }
        }
        by_unit.into_iter().map(|(unit, masters)| Problem::NoSpareReplica(unit, masters)).collect()
    }

    /// Returns true for the replicas of a shard that is reported as completely down.
    fn is_reported_with_master(&self, node: &ListedNode) -> bool {
        let Some(master) = self.master_of(node) else { return false };
        master.slots().is_some()
            && self.is_shard_down(master)
            && !self.merged.without_address.contains(&master.id)
    }

    /// Returns true if several members have a loopback address. A single one may only be the
    /// address that the operator passed to `--cluster check`.
    pub(crate) fn uses_loopback(&self) -> bool {
        let nodes = self.cluster().nodes.iter();
        nodes.filter(|node| self.has_host(node) && node.address.ip().is_loopback()).count() > 1
    }

    /// Returns false if the node's host is a placeholder, which is no evidence of its placement.
    pub(crate) fn has_host(&self, node: &ListedNode) -> bool {
        let is_alone = self.cluster().nodes.len() == 1;
        is_alone
            || (!node.facts.is_address_unknown && !self.merged.without_address.contains(&node.id))
    }

    /// Finds a host whose failure would leave the masters without a quorum.
    fn masters_on_one_host(&self) -> Option<Problem> {
        let mut by_host: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
        for master in self.shards() {
            by_host.entry(master.machine()).or_default().push(master.id);
        }
        let masters = by_host.into_values().max_by_key(Vec::len)?;

        let total = self.shards().count();
        if total - masters.len() >= majority(total) {
            return None;
        }
        let host = self.node(*masters.first()?)?.address.ip();
        Some(Problem::MastersOnOneHost { host, masters, total })
    }
}
