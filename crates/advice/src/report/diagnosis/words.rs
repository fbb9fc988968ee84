//! The messages that describe each problem.

use std::net::IpAddr;

use crate::diagnosis::{OpenSlotMove, Problem, union};
use crate::report::diagnosis::{DiagnosisReport, placement};
use crate::report::words::join_names;
use sim_analysis::trace::format::capitalize;
use sim_core::{NodeId, SLOTS, SlotSet, majority};

/// The maximum number of slot ranges to list before falling back to a count.
const RANGES_MAX: usize = 4;

/// Returns the stable identifier of a problem, as used in JSON output.
pub(super) fn kind(trouble: &Problem) -> &'static str {
    match trouble {
        Problem::IsolatedNode(_) => "lone-node",
        Problem::AddressChanged(_) => "new-addresses",
        Problem::Unreachable(_) => "unreachable",
        Problem::Forgotten { .. } => "forgotten-master",
        Problem::OpenSlotOnReplica(..) => "open-slots-on-replica",
        Problem::Loading(_) => "loading",
        Problem::LinkDown(_) => "link-down",
        Problem::ChainedReplicas(_) => "chained-replicas",
        Problem::UnknownMaster(_) => "replicas-without-master",
        Problem::NotJoined(_) => "not-joined",
        Problem::WrongOwnAddress(_) => "address-differs",
        Problem::SkewedSlots(_) => "skewed-slots",
        Problem::NoMajority { .. } => "no-majority",
        Problem::NoLiveReplica(_) => "no-heir",
        Problem::FailoverPending(_) => "not-replaced-yet",
        Problem::FailoverDisabled(_) => "held-back",
        Problem::LostAddress(_) => "lost-address",
        Problem::UnownedSlots(_) => "unowned-slots",
        Problem::Suspected { .. } => "suspected",
        Problem::BrokenBusLink { .. } => "cut-link",
        Problem::ConflictingOwners { .. } => "two-owners",
        Problem::MissingPeers { .. } => "unknown-nodes",
        Problem::OpenSlots(_) => "open-slots",
        Problem::SingleHost(_) => "one-host",
        Problem::FewMasters(_) => "few-masters",
        Problem::MastersOnOneHost { .. } => "masters-on-one-host",
        Problem::NoReplica(_) => "no-replica",
        Problem::NoFailover(_) => "no-failover",
        Problem::NoSpareReplica(..) => "no-spare-replica",
        Problem::ReplicasOnMasterHost(_) => "replicas-on-its-host",
        Problem::ZoneRisk(problem) => placement::kind(problem),
        Problem::Down(_) => "down",
        Problem::EmptyMasters(_) => "masters-without-slots",
        Problem::StaleEntries(_) => "leftovers",
    }
}

/// Formats a slot set, for example `slot 5` or `slots 0-5460 and 7000`.
pub(super) fn slots(slots: &SlotSet) -> String {
    let runs = slots.runs().map(|(first, last)| {
        if first == last {
            first.number().to_string()
        } else {
            format!("{}-{}", first.number(), last.number())
        }
    });
    let runs: Vec<String> = runs.collect();
    match runs.len() {
        1 if slots.len() == 1 => format!("slot {}", runs[0]),
        0..=RANGES_MAX => format!("slots {}", join_names(&runs)),
        _ => format!("{} slots", slots.len()),
    }
}

/// Names the slots of a shard. Unlike a count, the result differs between shards.
pub(super) fn shard(owned: &SlotSet) -> String {
    match owned.iter().next() {
        Some(first) if owned.runs().count() > RANGES_MAX => format!("the shard of slot {first}"),
        _ => slots(owned),
    }
}

/// Starts a sentence, for example with `Slot 5 is` or `Slots 0-5460 are`.
fn slots_with_verb(set: &SlotSet) -> String {
    let verb = if set.len() == 1 { "is" } else { "are" };
    format!("{} {verb}", capitalize(&slots(set)))
}

impl DiagnosisReport<'_> {
    pub(super) fn names(&self, ids: &[NodeId]) -> String {
        join_names(&ids.iter().map(|id| self.diagnosis.name(*id)).collect::<Vec<_>>())
    }

    fn nodes_with_slots(&self, ids: &[NodeId]) -> (Vec<NodeId>, SlotSet) {
        (ids.to_vec(), union(ids.iter().filter_map(|id| self.diagnosis.node(*id)?.slots())))
    }

    /// Returns the nodes and slots affected by a problem.
    pub(super) fn affected(&self, trouble: &Problem) -> (Vec<NodeId>, SlotSet) {
        match trouble {
            Problem::NoMajority { down: ids, .. }
            | Problem::MastersOnOneHost { masters: ids, .. }
            | Problem::FewMasters(ids)
            | Problem::FailoverPending(ids)
            | Problem::FailoverDisabled(ids)
            | Problem::NoFailover(ids)
            | Problem::NoSpareReplica(_, ids)
            | Problem::NoReplica(ids)
            | Problem::AddressChanged(ids)
            | Problem::Unreachable(ids) => self.nodes_with_slots(ids),
            Problem::IsolatedNode(id)
            | Problem::SkewedSlots(id)
            | Problem::LostAddress(id)
            | Problem::ReplicasOnMasterHost(id) => self.nodes_with_slots(&[*id]),
            Problem::Forgotten { replicas, slots } => (replicas.clone(), slots.clone()),
            Problem::OpenSlotOnReplica(id, slots) => (vec![*id], slots.clone()),
            Problem::Loading(ids)
            | Problem::LinkDown(ids)
            | Problem::ChainedReplicas(ids)
            | Problem::UnknownMaster(ids)
            | Problem::NotJoined(ids)
            | Problem::WrongOwnAddress(ids) => (ids.clone(), SlotSet::default()),
            Problem::NoLiveReplica(masters) => {
                self.nodes_with_slots(&self.diagnosis.with_dead_replicas(masters))
            }
            Problem::UnownedSlots(slots) => (Vec::new(), slots.clone()),
            Problem::ConflictingOwners { slots, claims } => {
                (claims.iter().map(|(owner, _)| *owner).collect(), slots.clone())
            }
            Problem::MissingPeers { unknown: ids, .. }
            | Problem::Suspected { suspects: ids, .. }
            | Problem::BrokenBusLink { others: ids, .. }
            | Problem::Down(ids)
            | Problem::EmptyMasters(ids)
            | Problem::StaleEntries(ids) => (ids.clone(), SlotSet::default()),
            Problem::OpenSlots(moves) => {
                let mut nodes: Vec<NodeId> =
                    moves.iter().flat_map(|open| [open.from, open.to]).flatten().collect();
                nodes.sort_unstable();
                nodes.dedup();
                (nodes, moves.iter().map(|open| open.slot).collect())
            }
            Problem::ZoneRisk(problem) => self.nodes_with_slots(&problem.masters),
            Problem::SingleHost(_) => (Vec::new(), SlotSet::default()),
        }
    }

    /// Describes a problem and its consequences for the operator.
    pub(in crate::report) fn describe_problem(&self, trouble: &Problem) -> String {
        let (ids, affected_slots) = self.affected(trouble);
        let names = self.names(&ids);
        let slots = slots(&affected_slots);
        let is_one = ids.len() == 1;
        let (is, has_or_have) = if is_one { ("is", "has") } else { ("are", "have") };

        match trouble {
            Problem::IsolatedNode(_) if affected_slots.is_empty() => {
                "This node knows no other node and has no slots. If every node looks like this, \
                 the cluster was never created, or all nodes lost their state: run `redis-cli \
                 --cluster create` with all their addresses. If a CLUSTER MEET had no effect, \
                 check the bus port (by default, the port plus 10000). Otherwise this node is \
                 new, was reset or has lost its nodes.conf."
                    .to_owned()
            }
            Problem::IsolatedNode(_) => format!(
                "This node knows no other node and claims only {slots}. If the cluster is new, \
                    the nodes never met: check that they reach each other's bus ports (by default, \
                    the port plus 10000). Otherwise it may have lost its nodes.conf but kept its \
                    keys. Do not wipe it."
            ),
            Problem::AddressChanged(ids) => format!(
                "{names} {is} running, but other nodes use an old address or have none.{}",
                self.describe_isolation(ids)
            ),
            Problem::Unreachable(ids) => format!(
                "{names} {is} running, but unreachable according to every other listing.{}",
                self.describe_isolation(ids)
            ),
            Problem::Forgotten { .. } => format!(
                "{} unavailable: a master was probably forgotten before a failover. Its \
                    replica ({names}, listed as `slave -`) may have the only copy of the keys, so do \
                    not assign the slots to another master.",
                slots_with_verb(&affected_slots)
            ),
            Problem::OpenSlotOnReplica(..) => {
                format!(
                    "Replica {names} marks {slots} as migrating or importing, but no listed master does."
                )
            }
            Problem::Loading(_) => {
                format!("{names} {is} loading data or {has_or_have} not synced yet.")
            }
            Problem::LinkDown(_) => format!(
                "The replication link of {names} is down, so a failover could lose writes or not \
                 happen."
            ),
            Problem::ChainedReplicas(_) => {
                format!(
                    "{names} {is} listed as replicating from another replica, and cannot be \
                    elected in that role."
                )
            }
            Problem::UnknownMaster(_) => {
                format!("{names} {is} listed as replicating from an unknown master (`slave -`).")
            }
            Problem::NotJoined(_) => format!(
                "{names} {is} not part of the cluster. A node that knows no peer is new, was \
                 reset or has lost its nodes.conf."
            ),
            Problem::WrongOwnAddress(_) => format!(
                "{names} {is} listed at another address in the `myself` entry than by peers, so \
                    clients may be sent to the wrong address."
            ),
            Problem::SkewedSlots(_) => format!(
                "{names} owns {} % of the slots, far more than the other masters.",
                usize::from(affected_slots.len()) * 100 / usize::from(SLOTS)
            ),
            Problem::NoMajority { down, total } => format!(
                "{} unavailable: {names} {is} down. With {} of {total} slot-owning \
                    masters left, there is no quorum for a failover.",
                slots_with_verb(&affected_slots),
                total - down.len()
            ),
            Problem::NoLiveReplica(masters) => {
                // The output of `redis-cli --cluster check` does not show which unreachable node is
                // the master.
                let replica_count = ids.len() - masters.len();
                let reason = match (masters.len(), replica_count) {
                    (_, 0) => ", and no replica is listed".to_owned(),
                    (1, 1) => " (a master and its replica)".to_owned(),
                    (1, _) => " (a master and its replicas)".to_owned(),
                    (masters, _) => format!(" ({masters} masters and their replicas)"),
                };
                format!(
                    "{} unavailable: {names} {is} down{reason}.",
                    slots_with_verb(&affected_slots)
                )
            }
            Problem::FailoverPending(masters) => format!(
                "{} unavailable: {names} {is} down, and no replica is listed as \
                 promoted yet.{}",
                slots_with_verb(&affected_slots),
                self.describe_unconnected_replicas(masters)
            ),
            Problem::FailoverDisabled(masters) => format!(
                "{} unavailable: {names} {is} down, and {}.",
                slots_with_verb(&affected_slots),
                self.describe_nofailover(masters)
            ),
            Problem::NoFailover(masters) if self.diagnosis.has_eligible_replica(masters) => {
                format!(
                    "{}: if the host or the zone of {}{names} fails, its slots can stay unavailable \
                 until you intervene.",
                    self.describe_nofailover(masters),
                    if is_one { "" } else { "one of " }
                )
            }
            Problem::NoFailover(masters) => format!(
                "{}: if {}{names} fails, its slots stay unavailable until you intervene.",
                self.describe_nofailover(masters),
                if is_one { "" } else { "one of " }
            ),
            Problem::NoSpareReplica(unit, _) => format!(
                "{names} {has_or_have} no replica to spare: the loss of one {} can leave a shard with \
                 fewer replicas than min-replicas-to-write ({}), so that its writes fail.",
                unit.singular_name(),
                self.diagnosis.min_replicas()
            ),
            Problem::LostAddress(id) => self.describe_lost_address(*id, &affected_slots),
            Problem::UnownedSlots(_) => format!(
                "{} unavailable{}: no listed node owns {}. Unless \
                 cluster-require-full-coverage is set to no, a node with this view returns \
                 CLUSTERDOWN for every key.",
                slots_with_verb(&affected_slots),
                if self.diagnosis.may_be_incomplete() { " if the listing is complete" } else { "" },
                if affected_slots.len() == 1 { "it" } else { "them" },
            ),
            Problem::ConflictingOwners { claims, .. } => {
                let claims: Vec<String> = claims
                    .iter()
                    .map(|(owner, reporters)| self.describe_claim(*owner, reporters))
                    .collect();
                format!("The nodes disagree on the owner of {slots}: {}.", claims.join("; "))
            }
            Problem::Suspected { queried, suspects } => {
                let pronoun = if is_one { "it" } else { "them" };
                let interpretation = if self.are_half_of_the_masters(suspects) {
                    "Either the queried node is isolated, or the masters have lost quorum, \
                        in which case no replica can be elected."
                        .to_owned()
                } else {
                    format!("If other nodes can still reach {pronoun}, this is not an outage.")
                };
                format!(
                    "{} cannot reach {names} (flagged `fail?`). {interpretation}",
                    self.source_name(*queried)
                )
            }
            Problem::BrokenBusLink { queried, .. } => format!(
                "{} cannot reach {names} (flagged as failing), but other nodes can, which points \
                 to a broken link or a recent change.",
                self.source_name(*queried)
            ),
            Problem::MissingPeers { queried, .. } => {
                format!(
                    "{} is missing {names} from its node table, unlike other nodes.",
                    self.source_name(*queried)
                )
            }
            Problem::OpenSlots(moves) => self.describe_open_slots(moves, &affected_slots),
            Problem::ZoneRisk(problem) => placement::text(self.diagnosis, problem),
            Problem::SingleHost(ip) => self.describe_single_host(*ip),
            Problem::FewMasters(_) if is_one => {
                format!(
                    "Only {names} owns slots: if it fails, no master is left to vote for a failover."
                )
            }
            Problem::FewMasters(_) => {
                format!(
                    "Only {names} own slots: if one fails, the other cannot form a quorum for a failover."
                )
            }
            Problem::MastersOnOneHost { masters, total, .. } => {
                let host = placement::machine(self.diagnosis, masters.first());
                let are_all_hosts_known =
                    self.diagnosis.shards().all(|node| self.diagnosis.has_host(node));
                let bound = if are_all_hosts_known { "" } else { "At least " };
                format!(
                    "{bound}{} of {total} slot-owning masters are on host {host}: if it fails, the \
                        cluster loses quorum and cannot fail over.",
                    masters.len()
                )
            }
            Problem::NoReplica(masters) => self.describe_no_replica(masters),
            Problem::ReplicasOnMasterHost(master) => {
                let host = placement::machine(self.diagnosis, Some(master));
                format!(
                    "{names} and all of its replicas share host {host}: if it fails, {slots} \
                        will be unavailable."
                )
            }
            Problem::Down(ids) => self.describe_down(ids),
            Problem::EmptyMasters(_) => format!(
                "{names} {is} listed without slots. Such a master has no vote in failovers. It \
                 may be new or drained, or a replaced master or former replica that still has keys."
            ),
            Problem::StaleEntries(_) => {
                format!(
                    "{names} {is} still listed, but in handshake, without an address, or replaced."
                )
            }
        }
    }

    fn describe_lost_address(&self, master: NodeId, owned: &SlotSet) -> String {
        let name = self.names(&[master]);
        if self.diagnosis.may_have_outdated_addresses() {
            return format!(
                "The queried node has no address for master {name}, which may have moved or lost \
                 its ID."
            );
        }
        if !self.diagnosis.entries().any(|entry| entry.id == master && entry.flags.noaddr) {
            return format!(
                "Master {name} is listed without an address, so clients may not find it."
            );
        }

        let mut text = format!(
            "Master {name} has lost its address (`noaddr`), usually because a node with \
             another ID has answered there, so the old ID may be gone for good."
        );
        if !owned.is_empty() {
            text += &format!(" {} unavailable.", slots_with_verb(owned));
        }
        text
    }

    fn describe_claim(&self, owner: NodeId, reporters: &[String]) -> String {
        let verb = if reporters.len() == 1 { "reports" } else { "report" };
        format!("{} {verb} {}", join_names(reporters), self.diagnosis.name(owner))
    }

    fn describe_open_slots(&self, moves: &[OpenSlotMove], slots: &SlotSet) -> String {
        let mut text = format!(
            "{} marked as moving{}, so keys may be on several nodes.",
            slots_with_verb(slots),
            self.describe_direction(moves)
        );

        let mut marks = self.diagnosis.entries().flat_map(|entry| &entry.open_slots);
        if marks.all(|mark| mark.is_importing) {
            text += " An importing mark comes from a migration, or from a start with keys of \
                another master's slots, as after a restore.";
        }
        text
    }

    /// Returns a phrase such as ` from A to B` if all slots have the same source and target.
    fn describe_direction(&self, moves: &[OpenSlotMove]) -> String {
        let Some(first) = moves.first() else { return String::new() };
        if moves.iter().any(|other| other.from != first.from || other.to != first.to) {
            return String::new();
        }

        let source = first.from.map(|id| self.diagnosis.name(id));
        let target = first.to.map(|id| self.diagnosis.name(id));
        match (source, target) {
            (Some(source), Some(target)) => format!(" from {source} to {target}"),
            (Some(source), None) => format!(" away from {source}"),
            (None, Some(target)) => format!(" to {target}"),
            (None, None) => String::new(),
        }
    }

    fn describe_single_host(&self, ip: IpAddr) -> String {
        let host = placement::machine(self.diagnosis, None);
        let nodes = &self.diagnosis.cluster().nodes;
        let has_all_hosts = nodes.iter().all(|node| self.diagnosis.has_host(node));
        let subject = if has_all_hosts { "All nodes" } else { "All nodes with a known address" };
        let mut text =
            format!("{subject} are on host {host}: if it fails, the whole cluster goes down.");

        if ip.is_loopback() && nodes.iter().any(|node| !node.facts.is_host_assumed) {
            text += " Clients on another host or in another container cannot follow redirects \
                to this address (see `cluster-announce-ip`).";
        }
        text
    }

    fn describe_no_replica(&self, masters: &[NodeId]) -> String {
        let names = self.names(masters);
        let has_or_have = if masters.len() == 1 { "has" } else { "have" };
        let mut nodes = masters.iter().filter_map(|id| self.diagnosis.node(*id));
        if nodes.any(|node| !node.is_up) {
            return format!("{names} {has_or_have} no listed replica to fail over to.");
        }

        let (replica, fails) = if masters.len() == 1 {
            ("replica", "it fails")
        } else {
            ("replicas", "one of them fails")
        };
        let running = if self.diagnosis.may_hide_replicas() { "running " } else { "" };
        format!(
            "{names} {has_or_have} no {running}{replica}: if {fails}, its slots become unavailable."
        )
    }

    /// Returns a sentence about the outage if the other masters lack a quorum without `ids`.
    fn describe_isolation(&self, ids: &[NodeId]) -> &'static str {
        if !self.are_half_of_the_masters(ids) {
            return "";
        }
        " By default, no keys are served while a majority of masters cannot reach each other."
    }

    /// Returns a sentence about the replicas of `masters` that have never had a link, if any.
    fn describe_unconnected_replicas(&self, masters: &[NodeId]) -> String {
        let replicas = masters.iter().flat_map(|master| self.diagnosis.live_replicas(*master));
        let unconnected =
            replicas.filter(|replica| self.diagnosis.lacks_link_for_election(replica));
        let ids = Vec::from_iter(unconnected.map(|replica| replica.id));
        if ids.is_empty() {
            return String::new();
        }
        format!(
            " By default, {} will not be elected: INFO shows no replication link since the last \
             start or change of master.",
            self.names(&ids)
        )
    }

    /// Returns a message naming the replicas of `masters` that have automatic failover disabled.
    fn describe_nofailover(&self, masters: &[NodeId]) -> String {
        let replicas = self.diagnosis.nofailover_replicas(masters);
        let has_or_have = if replicas.len() == 1 { "has" } else { "have" };
        format!(
            "{} {has_or_have} automatic failover disabled (`nofailover`)",
            self.names(&replicas)
        )
    }

    /// Returns the display name of the node that produced a listing.
    pub(super) fn source_name(&self, id: Option<NodeId>) -> String {
        id.map_or("One of the nodes".to_owned(), |id| self.diagnosis.name(id))
    }

    fn are_half_of_the_masters(&self, ids: &[NodeId]) -> bool {
        let nodes = ids.iter().filter_map(|id| self.diagnosis.node(*id));
        let lost_votes = nodes.filter(|node| node.slots().is_some()).count();
        self.master_count().saturating_sub(lost_votes) < majority(self.master_count())
    }

    /// Describes failed nodes that own no slots, and names running masters left without a replica.
    fn describe_down(&self, ids: &[NodeId]) -> String {
        let mut unprotected = Vec::new();
        for master in ids.iter().filter_map(|id| self.diagnosis.node(*id)?.master()) {
            let has_replica = self.diagnosis.live_replicas(master).next().is_some();
            let is_running = self.diagnosis.node(master).is_some_and(|node| node.is_up);
            if is_running && !has_replica && !unprotected.contains(&master) {
                unprotected.push(master);
            }
        }

        let is = if ids.len() == 1 { "is" } else { "are" };
        let mut text = format!("{} {is} down", self.names(ids));
        if !unprotected.is_empty() {
            let replicas = if unprotected.len() == 1 { "a replica" } else { "replicas" };
            text += &format!(", which leaves {} without {replicas}", self.names(&unprotected));
        }
        text + "."
    }
}
