//! Troubles and remedies in sentences.

use crate::diagnosis::{Finding, Trouble, Way};
use crate::report::diagnosis::DiagnosisReport;
use crate::report::words::{capital, listed};
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::SlotSet;

/// So many ranges of slots are named.
const RANGES_MAX: usize = 4;

/// What programs call a trouble.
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

/// `slot 5`, `slots 0-5460 and 7000`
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

    /// The nodes and slots that a trouble is about.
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
                "{} {are_slots} not served: {names} {is} down. No majority of the {of} masters with slots is \
                 left ({}), so no replica is elected.",
                capital(&slots),
                of - down.len()
            ),
            Trouble::NoHeir(masters) => {
                // A check by redis-cli does not tell which of them is the master.
                let why = match (masters.len(), ids.len() - masters.len()) {
                    (_, 0) => ", and no replica can take over".to_owned(),
                    (1, 1) => ", the master and its replica".to_owned(),
                    (1, _) => ", the master and its replicas".to_owned(),
                    (masters, _) => format!(", {masters} masters and their replicas"),
                };
                format!("{} {are_slots} not served: {names} {is} down{why}.", capital(&slots))
            }
            Trouble::NotReplacedYet(_) => format!(
                "{} {are_slots} not served: {names} {is} down, and no replica has taken over yet.",
                capital(&slots)
            ),
            Trouble::HeldBack(masters) => format!(
                "{} {are_slots} not served: {names} {is} down, and {}.",
                capital(&slots),
                self.never_by_itself(masters)
            ),
            Trouble::NoFailover(masters) => format!(
                "{}: if {}{names} dies, its slots are not served until an operator acts.",
                self.never_by_itself(masters),
                if is_one { "" } else { "one of " }
            ),
            Trouble::LostAddress(_) => {
                let served = if all.is_empty() {
                    String::new()
                } else {
                    format!(": {slots} {are_slots} not served there")
                };
                format!("The node that was asked has lost the address of {names}{served}.")
            }
            Trouble::Unowned(_) => format!(
                "{} {are_slots} not served: no node has {}. Unless cluster-require-full-coverage is no, the \
                 whole cluster refuses commands.",
                capital(&slots),
                if all.len() == 1 { "it" } else { "them" }
            ),
            Trouble::TwoOwners { claims, .. } => {
                let claim = |(owner, believers): &(NodeId, Vec<String>)| {
                    let says = if believers.len() == 1 { "says" } else { "say" };
                    format!("{} {says} {}", listed(believers), self.diagnosis.name(*owner))
                };
                let claims: Vec<String> = claims.iter().map(claim).collect();
                format!("The nodes disagree on the owner of {slots}: {}.", claims.join("; "))
            }
            Trouble::Suspected { asked, suspects } => {
                let them = if is_one { "it" } else { "them" };
                let then = match self.are_half_of_the_masters(suspects) {
                    true => "Either it is cut off itself, or no majority of the masters is left."
                        .to_owned(),
                    false => {
                        format!("Other nodes may reach {them}, and then all slots are served.")
                    }
                };
                format!("{} does not reach {names} (`fail?`). {then}", self.asked(*asked))
            }
            Trouble::CutLink { asked, .. } => format!(
                "{} does not reach {names} (`fail?`), but other nodes do: only the link between them is broken.",
                self.asked(*asked)
            ),
            Trouble::Stranger { asked, .. } => {
                format!("{} does not know {names}, which other nodes know.", self.asked(*asked))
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
                format!("The move of {slots}{way} was not finished: clients are sent to and fro.")
            }
            Trouble::OneHost(host) => {
                format!("All nodes are on host {host}: without it nothing is served.")
            }
            Trouble::FewMasters(_) if is_one => {
                format!(
                    "Only {names} has slots: if it dies, no majority is left to elect a replica."
                )
            }
            Trouble::FewMasters(_) => {
                format!(
                    "Only {names} have slots: if one dies, the other is no majority and elects no replica."
                )
            }
            Trouble::MastersOnOneHost { masters, of, .. } => {
                let on = masters.first().and_then(|id| self.diagnosis.node(*id));
                let host = on.map_or_else(String::new, |node| node.host());
                format!(
                    "{} of {of} masters with slots are on host {host}: if it dies, the others are no majority, \
                     and no replica is elected.",
                    masters.len()
                )
            }
            Trouble::NoReplica(_) => {
                let (replica, dies) =
                    if is_one { ("replica", "it dies") } else { ("replicas", "one of them dies") };
                let running = match (self.diagnosis.may_hide_replicas(), is_one) {
                    (false, _) => "",
                    (true, true) => " that runs",
                    (true, false) => " that run",
                };
                format!("{names} {has} no {replica}{running}: if {dies}, nothing serves its slots.")
            }
            Trouble::ReplicasOnItsHost(_) => {
                format!(
                    "{names} and all of its replicas are on one host: if that dies, nothing serves {slots}."
                )
            }
            Trouble::Down(ids) => self.down(ids),
            Trouble::Empty(_) => format!(
                "{names} {has} no slots: masters without slots store nothing and do not vote."
            ),
            Trouble::Leftovers(_) => {
                format!(
                    "{names} {is} still listed, though {} not a part of the cluster (handshake, noaddr, or replaced).",
                    if is_one { "it is" } else { "they are" }
                )
            }
        }
    }

    /// `10.0.0.1:6380 never takes over by itself (nofailover)`
    fn never_by_itself(&self, masters: &[NodeId]) -> String {
        let replicas = self.diagnosis.held_back(masters);
        let (take, itself) =
            if replicas.len() == 1 { ("takes", "itself") } else { ("take", "themselves") };
        format!("{} never {take} over by {itself} (`nofailover`)", self.names(&replicas))
    }

    /// What messages call the node that has printed a listing.
    fn asked(&self, id: Option<NodeId>) -> String {
        id.map_or("One of the nodes".to_owned(), |id| self.diagnosis.name(id))
    }

    fn are_half_of_the_masters(&self, ids: &[NodeId]) -> bool {
        let votes = |id: &&NodeId| self.diagnosis.node(**id).is_some_and(|it| it.slots().is_some());
        self.masters().saturating_sub(ids.iter().filter(votes).count()) < majority(self.masters())
    }

    /// Nodes that are down and have no slots: masters can be left without a replica by that.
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
            0 => format!("{names} {is} down, without slots: clients do not notice."),
            1 => format!("{names} {is} down: meanwhile {} has no replica.", self.names(&bare)),
            _ => format!("{names} {is} down: meanwhile {} have no replica.", self.names(&bare)),
        }
    }

    /// What introduces the commands, or says all.
    pub(in crate::report) fn advice(&self, finding: &Finding) -> String {
        let (ids, _) = self.concerned(&finding.trouble);
        let is_one = ids.len() == 1;
        let (it, is) = if is_one { ("it", "is") } else { ("them", "are") };
        if let Some(error) = &finding.error {
            return format!("No remedy could be tested on simulated nodes ({error}).");
        }
        let Some(remedy) = &finding.remedy else {
            return match finding.trouble {
                Trouble::OneHost(_) => String::new(),
                Trouble::CutLink { .. } => {
                    "See whether they reach each other's bus ports (port + 10000).".to_owned()
                }
                _ => "No command that was tried mends this.".to_owned(),
            };
        };
        let text = match (remedy.way, &finding.trouble) {
            (Way::Wait, Trouble::NotReplacedYet(_)) if remedy.commands.is_empty() => {
                "Look again in a minute: replicas take over by themselves."
            }
            (Way::Wait, Trouble::NotReplacedYet(_)) => {
                "Look again in a minute: replicas take over by themselves. If they do not:"
            }
            (Way::Wait, _) if remedy.commands.is_empty() => {
                "Look again in a minute: nodes that reach each other agree by themselves. If they do not, see whether their bus ports (port + 10000) are open to each other."
            }
            (Way::Wait, _) => {
                "Look again in a minute: nodes that reach each other agree by themselves. If they do not, see whether their bus ports (port + 10000) are open to each other, and then let the owner claim its slots anew:"
            }
            (Way::Ask, Trouble::NoReplica(_)) => {
                "This output leaves out replicas that are down. CLUSTER NODES shows them:"
            }
            (Way::Ask, _) => {
                "Ask another node before you change anything. `sim diagnose` compares both listings:"
            }
            (Way::Claim, _) => "Let the owner claim its slots anew:",
            (Way::Start, Trouble::NoReplica(_)) => {
                "Start the masters again that are down: they come back as replicas."
            }
            (Way::Start, _) => return format!("Start {it} again."),
            (Way::TakeOver, _) => {
                return format!(
                    "If {} {is} really dead, not only cut off, promote a replica by force:",
                    if is_one { "it" } else { "they" }
                );
            }
            (Way::Promote, _) => return format!("Start {it} again, or promote a replica:"),
            (Way::Allow, _) => "If that is not on purpose, change it, in redis.conf, too:",
            (Way::Fix, _) => "Let redis-cli finish it:",
            (Way::AddSlots, _) => "Let a master have what no node has. That brings no keys back:",
            (Way::Meet, _) => "Introduce them to each other:",
            (Way::FailOver, _) => "Let replicas on other hosts take over, without an outage:",
            (Way::Replicate, Trouble::ReplicasOnItsHost(_)) => "Let two replicas change places:",
            (Way::Replicate, Trouble::NoReplica(_)) => {
                "Other nodes can be spared to copy a master:"
            }
            (Way::Replicate, _) => return format!("Let {it} copy a master:"),
            (Way::AddNode, _) => "Start an empty server on another host, and add it as a replica:",
            (Way::Rebalance, Trouble::FewMasters(_)) => "Give the masters without slots some:",
            (Way::Rebalance, _) => return format!("Give {it} slots:"),
            (Way::AddMaster, _) => "Start an empty server on another host, and give it slots:",
            (Way::Forget, _) => return format!("Let all nodes forget {it}:"),
        };
        text.to_owned()
    }
}
