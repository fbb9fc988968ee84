//! The messages that describe each problem and its fix.

use crate::diagnosis::{Finding, Trouble, Way};
use crate::report::diagnosis::DiagnosisReport;
use crate::report::words::{capital, listed};
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::SlotSet;

/// The maximum number of slot ranges to list before falling back to a count.
const RANGES_MAX: usize = 4;

/// Returns the stable identifier of a problem, as used in JSON output.
pub(super) fn kind(trouble: &Trouble) -> &'static str {
    match trouble {
        Trouble::NoMajority { .. } => "no-majority",
        Trouble::NoHeir(_) => "no-heir",
        Trouble::NotReplacedYet(_) => "not-replaced-yet",
        Trouble::HeldBack(_) => "held-back",
        Trouble::LostAddress(_) => "lost-address",
        Trouble::Unowned(_) => "unowned-slots",
        Trouble::Suspected { .. } => "suspected",
        Trouble::CutLink { .. } => "cut-link",
        Trouble::TwoOwners { .. } => "two-owners",
        Trouble::Stranger { .. } => "unknown-nodes",
        Trouble::OpenSlots(_) => "open-slots",
        Trouble::OneHost(_) => "one-host",
        Trouble::FewMasters(_) => "few-masters",
        Trouble::MastersOnOneHost { .. } => "masters-on-one-host",
        Trouble::NoReplica(_) => "no-replica",
        Trouble::NoFailover(_) => "no-failover",
        Trouble::ReplicasOnItsHost(_) => "replicas-on-its-host",
        Trouble::Down(_) => "down",
        Trouble::Empty(_) => "masters-without-slots",
        Trouble::Leftovers(_) => "leftovers",
    }
}

/// Formats a slot set, for example `slot 5` or `slots 0-5460 and 7000`.
fn slots(slots: &SlotSet) -> String {
    let runs = slots.runs().map(|(first, last)| match first == last {
        true => first.number().to_string(),
        false => format!("{}-{}", first.number(), last.number()),
    });
    let runs: Vec<String> = runs.collect();
    match runs.len() {
        1 if slots.len() == 1 => format!("slot {}", runs[0]),
        0..=RANGES_MAX => format!("slots {}", listed(&runs)),
        _ => format!("{} slots", slots.len()),
    }
}

impl DiagnosisReport<'_> {
    fn names(&self, ids: &[NodeId]) -> String {
        listed(&ids.iter().map(|id| self.diagnosis.name(*id)).collect::<Vec<_>>())
    }

    fn slots_of(&self, ids: &[NodeId]) -> SlotSet {
        let mut all = SlotSet::default();
        let nodes = ids.iter().filter_map(|id| self.diagnosis.node(*id));
        nodes.filter_map(|node| node.slots()).for_each(|slots| all.unite(slots));
        all
    }

    /// Returns the nodes and slots affected by a problem.
    pub(super) fn concerned(&self, trouble: &Trouble) -> (Vec<NodeId>, SlotSet) {
        let with_slots = |ids: &[NodeId]| (ids.to_vec(), self.slots_of(ids));
        match trouble {
            Trouble::NoMajority { down: ids, .. }
            | Trouble::MastersOnOneHost { masters: ids, .. }
            | Trouble::FewMasters(ids)
            | Trouble::NotReplacedYet(ids)
            | Trouble::HeldBack(ids)
            | Trouble::NoFailover(ids)
            | Trouble::NoReplica(ids) => with_slots(ids),
            Trouble::NoHeir(masters) => with_slots(&self.diagnosis.with_dead_replicas(masters)),
            Trouble::LostAddress(id) | Trouble::ReplicasOnItsHost(id) => with_slots(&[*id]),
            Trouble::Unowned(slots) => (Vec::new(), slots.clone()),
            Trouble::TwoOwners { slots, claims } => {
                (claims.iter().map(|(owner, _)| *owner).collect(), slots.clone())
            }
            Trouble::Stranger { unknown: ids, .. }
            | Trouble::Suspected { suspects: ids, .. }
            | Trouble::CutLink { others: ids, .. }
            | Trouble::Down(ids)
            | Trouble::Empty(ids)
            | Trouble::Leftovers(ids) => (ids.clone(), SlotSet::default()),
            Trouble::OpenSlots(moves) => {
                let mut nodes: Vec<NodeId> =
                    moves.iter().flat_map(|it| [it.from, it.to]).flatten().collect();
                nodes.sort_unstable();
                nodes.dedup();
                (nodes, moves.iter().map(|it| it.slot).collect())
            }
            Trouble::OneHost(_) => (Vec::new(), SlotSet::default()),
        }
    }

    pub(in crate::report) fn trouble(&self, trouble: &Trouble) -> String {
        let (ids, all) = self.concerned(trouble);
        let (names, slots) = (self.names(&ids), slots(&all));
        let is_one = ids.len() == 1;
        let (is, has) = if is_one { ("is", "has") } else { ("are", "have") };
        let are_slots = if all.len() == 1 { "is" } else { "are" };
        match trouble {
            Trouble::NoMajority { down, of } => format!(
                "{} {are_slots} unavailable: {names} {is} down. With {} of {of} slot-owning \
                    masters left, there is no quorum for a failover.",
                capital(&slots),
                of - down.len()
            ),
            Trouble::NoHeir(masters) => {
                // The output of `redis-cli --cluster check` does not show which unreachable node is
                // the master.
                let why = match (masters.len(), ids.len() - masters.len()) {
                    (_, 0) => ", and no replica can be promoted".to_owned(),
                    (1, 1) => " (a master and its replica)".to_owned(),
                    (1, _) => " (a master and its replicas)".to_owned(),
                    (masters, _) => format!(" ({masters} masters and their replicas)"),
                };
                format!("{} {are_slots} unavailable: {names} {is} down{why}.", capital(&slots))
            }
            Trouble::NotReplacedYet(_) => format!(
                "{} {are_slots} unavailable: {names} {is} down, and no replica has been promoted yet.",
                capital(&slots)
            ),
            Trouble::HeldBack(masters) => format!(
                "{} {are_slots} unavailable: {names} {is} down, and {}.",
                capital(&slots),
                self.never_by_itself(masters)
            ),
            Trouble::NoFailover(masters) => format!(
                "{}: if {}{names} fails, its slots stay unavailable until you intervene.",
                self.never_by_itself(masters),
                if is_one { "" } else { "one of " }
            ),
            Trouble::LostAddress(_) => {
                let served = if all.is_empty() {
                    String::new()
                } else {
                    format!(", so it cannot route requests for {slots}")
                };
                format!("The queried node has lost the address of {names}{served}.")
            }
            Trouble::Unowned(_) => format!(
                "{} {are_slots} unavailable: no node owns {}. Unless \
                    cluster-require-full-coverage is set to no, the whole cluster returns \
                    CLUSTERDOWN.",
                capital(&slots),
                if all.len() == 1 { "it" } else { "them" }
            ),
            Trouble::TwoOwners { claims, .. } => {
                let claim = |(owner, believers): &(NodeId, Vec<String>)| {
                    let says = if believers.len() == 1 { "reports" } else { "report" };
                    format!("{} {says} {}", listed(believers), self.diagnosis.name(*owner))
                };
                let claims: Vec<String> = claims.iter().map(claim).collect();
                format!("The nodes disagree on the owner of {slots}: {}.", claims.join("; "))
            }
            Trouble::Suspected { asked, suspects } => {
                let them = if is_one { "it" } else { "them" };
                let then = match self.are_half_of_the_masters(suspects) {
                    true => "Either the queried node is isolated, or the masters have lost quorum."
                        .to_owned(),
                    false => {
                        format!("If other nodes can still reach {them}, this is not an outage.")
                    }
                };
                format!("{} cannot reach {names} (flagged `fail?`). {then}", self.asked(*asked))
            }
            Trouble::CutLink { asked, .. } => format!(
                "{} cannot reach {names} (flagged `fail?`), but other nodes can, which points \
                    to a broken link.",
                self.asked(*asked)
            ),
            Trouble::Stranger { asked, .. } => {
                format!("{} is missing {names} from its node table, unlike other nodes.", self.asked(*asked))
            }
            Trouble::OpenSlots(moves) => {
                let one = moves.first().map(|it| (it.from, it.to));
                let name = |id: NodeId| self.diagnosis.name(id);
                let way = match one.filter(|way| moves.iter().all(|it| (it.from, it.to) == *way)) {
                    Some((Some(from), Some(to))) => format!(" from {} to {}", name(from), name(to)),
                    Some((Some(from), None)) => format!(" away from {}", name(from)),
                    Some((None, Some(to))) => format!(" to {}", name(to)),
                    _ => String::new(),
                };
                format!("The migration of {slots}{way} is unfinished, so clients may get extra redirects.")
            }
            Trouble::OneHost(host) => {
                format!("All nodes are on host {host}: if it fails, the whole cluster goes down.")
            }
            Trouble::FewMasters(_) if is_one => {
                format!(
                    "Only {names} owns slots: if it fails, no master is left to vote for a failover."
                )
            }
            Trouble::FewMasters(_) => {
                format!(
                    "Only {names} own slots: if one fails, the other cannot form a quorum for a failover."
                )
            }
            Trouble::MastersOnOneHost { masters, of, .. } => {
                let on = masters.first().and_then(|id| self.diagnosis.node(*id));
                let host = on.map_or_else(String::new, |node| node.host());
                format!(
                    "{} of {of} slot-owning masters are on host {host}: if it fails, the \
                        cluster loses quorum and cannot fail over.",
                    masters.len()
                )
            }
            Trouble::NoReplica(_) => {
                let (replica, dies) =
                    if is_one { ("replica", "it fails") } else { ("replicas", "one of them fails") };
                let running = if self.diagnosis.may_hide_replicas() { "running " } else { "" };
                format!("{names} {has} no {running}{replica}: if {dies}, its slots become unavailable.")
            }
            Trouble::ReplicasOnItsHost(_) => {
                format!(
                    "{names} and all of its replicas share a host: if that host fails, {slots} \
                        will be unavailable."
                )
            }
            Trouble::Down(ids) => self.down(ids),
            Trouble::Empty(_) => format!(
                "{names} {has} no slots. Masters without slots hold no data and do not vote in failovers."
            ),
            Trouble::Leftovers(_) => {
                format!(
                    "{names} {is} still listed, although {} not part of the cluster (in \
                        handshake, without an address, or replaced).",
                    if is_one { "it is" } else { "they are" }
                )
            }
        }
    }

    /// Describes the replicas of `masters` that have automatic failover disabled.
    fn never_by_itself(&self, masters: &[NodeId]) -> String {
        let replicas = self.diagnosis.held_back(masters);
        let has = if replicas.len() == 1 { "has" } else { "have" };
        format!("{} {has} automatic failover disabled (`nofailover`)", self.names(&replicas))
    }

    /// Returns the display name of the node that produced a listing.
    fn asked(&self, id: Option<NodeId>) -> String {
        id.map_or("One of the nodes".to_owned(), |id| self.diagnosis.name(id))
    }

    fn are_half_of_the_masters(&self, ids: &[NodeId]) -> bool {
        let votes = |id: &&NodeId| self.diagnosis.node(**id).is_some_and(|it| it.slots().is_some());
        self.masters().saturating_sub(ids.iter().filter(votes).count()) < majority(self.masters())
    }

    /// Describes failed nodes that own no slots, and names any masters left without a replica.
    fn down(&self, ids: &[NodeId]) -> String {
        let nodes = &self.diagnosis.cluster().nodes;
        let is_bare = |master: &NodeId| {
            !nodes.iter().any(|node| node.master() == Some(*master) && node.is_up)
        };
        let masters = ids.iter().filter_map(|id| self.diagnosis.node(*id)?.master());
        let mut bare: Vec<NodeId> = masters.filter(is_bare).collect();
        bare.dedup();
        let is = if ids.len() == 1 { "is" } else { "are" };
        let names = self.names(ids);
        match bare.len() {
            0 => format!("{names} {is} down. No slots are affected."),
            1 => format!("{names} {is} down, which leaves {} without a replica.", self.names(&bare)),
            _ => format!("{names} {is} down, which leaves {} without replicas.", self.names(&bare)),
        }
    }

    /// Returns the advice for a finding. The remedy's commands, if any, are printed after it.
    pub(in crate::report) fn advice(&self, finding: &Finding) -> String {
        let (ids, _) = self.concerned(&finding.trouble);
        let is_one = ids.len() == 1;
        let (it, is) = if is_one { ("it", "is") } else { ("them", "are") };
        if let Some(error) = &finding.error {
            return format!("No fix could be tested in simulation ({error}).");
        }
        let Some(remedy) = &finding.remedy else {
            return match finding.trouble {
                Trouble::OneHost(_) => String::new(),
                Trouble::CutLink { .. } => {
                    "Check that the nodes can reach each other's bus ports (port + 10000).".to_owned()
                }
                _ => "None of the fixes tried in simulation resolved this.".to_owned(),
            };
        };
        let text = match (remedy.way, &finding.trouble) {
            (Way::Wait, Trouble::NotReplacedYet(_)) if remedy.commands.is_empty() => {
                "Check again in a minute: failover should happen automatically."
            }
            (Way::Wait, Trouble::NotReplacedYet(_)) => {
                "Check again in a minute: failover should happen automatically. If it does not, run:"
            }
            (Way::Wait, _) if remedy.commands.is_empty() => {
                "Check again in a minute: connected nodes converge on their own. If they still \
                    disagree, check that they can reach each other's bus ports (port + 10000)."
            }
            (Way::Wait, _) => {
                "Check again in a minute: connected nodes converge on their own. If they still \
                    disagree, check that they can reach each other's bus ports (port + 10000), \
                    then bump the owner's config epoch:"
            }
            (Way::Ask, Trouble::NoReplica(_)) => {
                "This listing omits replicas that are down. Run CLUSTER NODES to see them:"
            }
            (Way::Ask, _) => {
                "Before changing anything, get a listing from another node and pass both to `sim diagnose`:"
            }
            (Way::Claim, _) => "Bump the owner's config epoch so that its claim wins:",
            (Way::Start, Trouble::NoReplica(_)) => {
                "Restart the failed masters, which will rejoin as replicas."
            }
            (Way::Start, _) => return format!("Restart {it}."),
            (Way::TakeOver, _) => {
                return format!(
                    "If {} {is} really down and not just partitioned, force a takeover:",
                    if is_one { "it" } else { "they" }
                );
            }
            (Way::Promote, _) => return format!("Restart {it}, or promote a replica:"),
            (Way::Allow, _) => "If this is unintended, enable failover, and update redis.conf to match:",
            (Way::Fix, _) => "Repair this with redis-cli:",
            (Way::AddSlots, _) => "Assign the unowned slots to a master. This does not restore any lost keys:",
            (Way::Meet, _) => "Connect the nodes with CLUSTER MEET:",
            (Way::FailOver, _) => "Move masters to other hosts with a manual failover, which needs no downtime:",
            (Way::Replicate, Trouble::ReplicasOnItsHost(_)) => "Swap the masters of two replicas:",
            (Way::Replicate, Trouble::NoReplica(_)) => {
                "Use spare nodes as replicas:"
            }
            (Way::Replicate, _) => return format!("Attach {it} to a master:"),
            (Way::AddNode, _) => "Start an empty node on another host, and add it as a replica:",
            (Way::Rebalance, Trouble::FewMasters(_)) => "Rebalance slots onto the empty masters:",
            (Way::Rebalance, _) => return format!("Rebalance slots onto {it}:"),
            (Way::AddMaster, _) => "Start an empty node on another host, and move slots to it:",
            (Way::Forget, _) => return format!("Remove {it} from every node with CLUSTER FORGET:"),
        };
        text.to_owned()
    }
}
