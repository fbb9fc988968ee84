//! Reads a record of service at one time, for the reports that play a run back.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::Trace;
use crate::trace::format::{DisplayNames, slots_phrase};
use crate::trace::service_text::{reason, side_name, state_name};
use crate::trace::shard::Failover;
use sim_core::{OwnedRun, SLOTS, SlotSet, Time, majority};
use sim_engine::{
    NodeNo, ServiceCursor, ServiceRecord, SideService, SlotService, StaleMasterPeriod,
};
use sim_node::{Access, UnavailableCause};

/// The maximum number of causes, of doomed masters and of sides that are described.
const ITEMS_MAX: usize = 3;

/// A cursor over a [`ServiceRecord`].
#[derive(Debug)]
pub struct ServiceSnapshot<'a> {
    record: &'a ServiceRecord,
    clients: ServiceCursor<'a>,
    majority: Option<ServiceCursor<'a>>,
    /// The sides that exist at this time, by their index in the record.
    sides: BTreeMap<usize, ServiceCursor<'a>>,
    doomed_writes: Vec<&'a StaleMasterPeriod>,
    /// Set if the snapshot must not use later events.
    known: Option<KnownFacts<'a>>,
}

/// Replaces the parts of a [`ServiceRecord`] that need hindsight.
#[derive(Debug)]
struct KnownFacts<'a> {
    /// The sides that began with a majority of the masters, but not all of them.
    majority_sides: BTreeSet<usize>,
    failovers: &'a [Failover],
}

impl<'a> KnownFacts<'a> {
    fn of(trace: &'a Trace<'_>) -> KnownFacts<'a> {
        let mut clients = trace.service.clients.cursor();
        let mut majority_sides = BTreeSet::new();
        for (index, side) in trace.service.sides.iter().enumerate() {
            let runs = clients.seek(side.history.start()).slots().runs();
            let masters = BTreeSet::from_iter(runs.iter().filter_map(|run| run.owner.node));
            let count = side.nodes.iter().filter(|node| masters.contains(node)).count();
            if (majority(masters.len())..masters.len()).contains(&count) {
                majority_sides.insert(index);
            }
        }
        KnownFacts { majority_sides, failovers: &trace.failures.failovers }
    }

    /// Returns true if the successor has been promoted by a time. Until then, the old master may
    /// still get its writes across.
    fn is_doomed(&self, period: &StaleMasterPeriod, at: Time) -> bool {
        let past = self.failovers.iter().rev().skip_while(|failover| failover.at > at);
        let mut winners = past.map(|failover| failover.winner);
        winners.find(|winner| [period.node, period.successor].contains(winner))
            == Some(period.successor)
    }
}

/// The worst state among the slots for which clients use a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardState {
    pub service: SlotService,
    pub has_doomed_writes: bool,
    /// The slots in that state.
    pub slots: SlotSet,
}

impl ShardState {
    /// Returns a few words for the state. They name the node if another master would serve.
    #[must_use]
    pub fn label(&self, names: &DisplayNames) -> String {
        if self.has_doomed_writes {
            return "writes doomed".to_owned();
        }
        let state = state_name(self.service.access).to_lowercase();
        match (self.service.node, self.service.served_by) {
            (Some(node), Some(_)) => format!("{state} on {}", names.name(node)),
            _ => state,
        }
    }
}

impl<'a> ServiceSnapshot<'a> {
    #[must_use]
    pub fn new(record: &'a ServiceRecord) -> ServiceSnapshot<'a> {
        let clients = record.clients.cursor();
        let majority = record.majority.as_ref().map(|history| history.cursor());
        ServiceSnapshot {
            record,
            clients,
            majority,
            sides: BTreeMap::new(),
            doomed_writes: Vec::new(),
            known: None,
        }
    }

    /// Returns a snapshot whose state at each time depends on no later event.
    ///
    /// The record follows clients to the majority side only if that turns out to matter, and dooms
    /// writes long before the failover. Here, every partition with a majority has such a side, and
    /// writes are doomed from the promotion on.
    #[must_use]
    pub fn without_hindsight(trace: &'a Trace<'_>) -> ServiceSnapshot<'a> {
        let known = Some(KnownFacts::of(trace));
        ServiceSnapshot { majority: None, known, ..ServiceSnapshot::new(&trace.service) }
    }

    /// Returns the service on the majority side, if that may differ from the clients'.
    fn majority(&self) -> Option<&ServiceCursor<'a>> {
        let Some(known) = &self.known else { return self.majority.as_ref() };
        let mut sides = self.sides.iter();
        sides.find(|(index, _)| known.majority_sides.contains(index)).map(|(_, side)| side)
    }

    /// Returns the service that shows the progress of failovers.
    pub(super) fn majority_or_clients(&self) -> &ServiceCursor<'a> {
        self.majority().unwrap_or(&self.clients)
    }

    /// Returns the times at which anything in the record changes, in no particular order.
    #[must_use]
    pub fn change_times(&self) -> Vec<Time> {
        let mut times = self.slot_change_times();
        times.extend(self.record.stale_periods.iter().flat_map(|period| [period.from, period.to]));
        if let Some(known) = &self.known {
            times.extend(known.failovers.iter().map(|failover| failover.at));
        }
        times
    }

    /// Like [`Self::change_times`], but without the changes of doomed writes.
    pub(super) fn slot_change_times(&self) -> Vec<Time> {
        let mut times: Vec<Time> =
            self.record.clients.changes().iter().map(|(at, _)| *at).collect();
        if let Some(majority) = self.record.majority.as_ref().filter(|_| self.known.is_none()) {
            times.extend(majority.changes().iter().map(|(at, _)| *at));
        }
        for SideService { history, .. } in &self.record.sides {
            times.extend([history.start(), history.end()]);
            times.extend(history.changes().iter().map(|(at, _)| *at));
        }
        times
    }

    /// Moves to the state after all changes up to `at`.
    pub fn seek(&mut self, at: Time) {
        let record = self.record;
        // A period that the end of the run cuts short still applies at that time.
        let applies = |from: Time, to: Time| from <= at && (at < to || to == record.clients.end());

        self.clients.seek(at);
        if let Some(majority) = &mut self.majority {
            majority.seek(at);
        }
        self.doomed_writes =
            record.stale_periods.iter().filter(|period| applies(period.from, period.to)).collect();
        if let Some(known) = &self.known {
            self.doomed_writes.retain(|period| known.is_doomed(period, at));
        }
        for (index, SideService { history, .. }) in record.sides.iter().enumerate() {
            if applies(history.start(), history.end()) {
                self.sides.entry(index).or_insert_with(|| history.cursor()).seek(at);
            } else {
                self.sides.remove(&index);
            }
        }
    }

    #[must_use]
    pub fn has_outage(&self) -> bool {
        self.clients.served_count() < SLOTS
    }

    /// Returns the periods of doomed writes that are in progress.
    #[must_use]
    pub(crate) fn doomed_writes(&self) -> &[&'a StaleMasterPeriod] {
        &self.doomed_writes
    }

    /// Returns the slots that different masters serve on different sides of a partition.
    #[must_use]
    pub(crate) fn dual_master_slots(&self) -> SlotSet {
        let mut served_once = SlotSet::default();
        let mut dual_master = SlotSet::default();
        for side in self.sides.values() {
            let served = side.slots_where(SlotService::is_served);
            dual_master.union_with(&served_once.intersection(&served));
            served_once.union_with(&served);
        }
        dual_master
    }

    /// Returns the state of each shard that clients use. `shard_of` assigns nodes to shards.
    pub fn shards<K: Ord>(
        &self,
        shard_of: impl Fn(NodeNo) -> Option<K>,
    ) -> BTreeMap<K, ShardState> {
        let mut shards: BTreeMap<K, ShardState> = BTreeMap::new();
        for &OwnedRun { first, last, owner: service } in self.clients.slots().runs() {
            // A slot that is redirected with ASK still belongs to the source of the migration.
            let Some(owner) = service.ask_source.or(service.node) else { continue };
            let Some(key) = shard_of(owner) else { continue };
            // Writes are doomed if the owner accepts them, but they never reach its successor.
            let has_doomed_writes = service.is_served()
                && self
                    .doomed_writes
                    .iter()
                    .any(|period| period.node == owner && period.slots.overlaps_range(first, last));

            // Keep only the worst state of each shard, with the slots that are in it.
            let empty_state =
                || ShardState { service, has_doomed_writes, slots: SlotSet::default() };
            let shard = shards.entry(key).or_insert_with(empty_state);
            let severity = (service.access, has_doomed_writes);
            if severity > (shard.service.access, shard.has_doomed_writes) {
                *shard = empty_state();
            }
            if severity == (shard.service.access, shard.has_doomed_writes) {
                shard.slots.insert_run(first, last);
            }
        }
        shards
    }

    /// Describes the state of the slots for the scenario's clients, or on the majority side if it
    /// differs.
    #[must_use]
    pub fn headline(&self, names: &DisplayNames) -> String {
        let mut clauses = outage_clauses(&self.clients, names);
        if let Some(majority) = self.majority()
            && outage_clauses(majority, names) != clauses
        {
            let (scope, separator) = if self.has_side_matching(majority) {
                ("on the majority side", ". On that side, ")
            } else {
                ("for clients that move", ". For them, ")
            };
            let mut state = outage_clauses(majority, names).join(separator);
            if state.is_empty() {
                state += "all slots are served";
            }
            clauses = vec![format!("{scope}, {state}")];
        }
        let dual_master = self.dual_master_slots();
        if !dual_master.is_empty() {
            clauses
                .push(format!("{} served by two masters at once", slots_with_verb(&dual_master)));
        }
        if clauses.is_empty() {
            return "All slots are served.".to_owned();
        }

        // Every clause starts with an ASCII word or a number.
        for clause in &mut clauses {
            clause[..1].make_ascii_uppercase();
        }
        clauses.join(". ") + "."
    }

    /// Returns false during a partition in which no side gets this service. The record of the
    /// majority also covers a split without one, if that later leads to a failover.
    fn has_side_matching(&self, majority: &ServiceCursor<'_>) -> bool {
        let served = |cursor: &ServiceCursor<'_>| cursor.slots_where(SlotService::is_served);
        self.sides.is_empty() || self.sides.values().any(|side| served(side) == served(majority))
    }

    /// Returns a sentence if the scenario's clients lack slots that the majority side serves.
    fn describe_client_outage(&self) -> Option<String> {
        let served = self.majority()?.slots_where(SlotService::is_served);
        let lacking = served.without(&self.clients.slots_where(SlotService::is_served));
        if lacking.is_empty() {
            return None;
        }
        Some(format!("Clients that stayed behind cannot use {}.", slots_phrase(&lacking)))
    }

    /// Returns a sentence for each cause of an outage. Omits stopped and paused processes and the
    /// cluster state, which reports already show with the nodes.
    #[must_use]
    pub fn causes(&self, names: &DisplayNames) -> Vec<String> {
        let mut groups: BTreeMap<SlotService, (SlotSet, Vec<NodeNo>)> = BTreeMap::new();
        for &OwnedRun { first, last, owner: service } in self.clients.slots().runs() {
            let is_evident = matches!(
                service.access,
                Access::Served
                    | Access::Down(
                        UnavailableCause::Stopped
                            | UnavailableCause::Suspended
                            | UnavailableCause::ClusterDown(_)
                    )
            );
            // A ruled-out failover or an ASK redirect is not visible on the nodes.
            if is_evident && service.veto.is_none() && service.ask_source.is_none() {
                continue;
            }

            // Clear the nodes from the key, so that the same cause on several nodes forms one
            // group.
            let mut cause = service;
            cause.node = None;
            cause.served_by = None;
            let (slots, nodes) = groups.entry(cause).or_default();
            slots.insert_run(first, last);
            nodes.extend(service.node);
        }

        let mut sentences = Vec::from_iter(self.describe_client_outage());
        // The worst states sort last.
        for (cause, (slots, mut nodes)) in groups.into_iter().rev().take(ITEMS_MAX) {
            nodes.sort_unstable();
            nodes.dedup();
            let state = state_name(cause.access);
            let reason = reason(&cause, &nodes, names);
            sentences.push(format!("{state} ({}): {reason}.", slots_phrase(&slots)));
        }
        sentences
    }

    /// Returns a sentence for each master that accepts doomed writes, and each side of a partition.
    #[must_use]
    pub fn describe_partitions(&self, names: &DisplayNames) -> Vec<String> {
        let mut sentences = Vec::new();
        for period in self.doomed_writes.iter().take(ITEMS_MAX) {
            sentences.push(format!(
                "Writes doomed ({}): any that {} accepts never reach its successor {}.",
                slots_phrase(&period.slots),
                names.name(period.node),
                names.name(period.successor)
            ));
        }

        for (&index, side) in self.sides.iter().take(ITEMS_MAX) {
            let mut clauses = outage_clauses(side, names);
            if clauses.is_empty() {
                clauses.push("all slots are served".to_owned());
            }
            let name = side_name(&self.record.sides[index].nodes, names);
            sentences.push(format!("On the side of {name}, {}.", clauses.join(", and ")));
        }
        if self.sides.len() > ITEMS_MAX {
            sentences.push(format!("There are {} sides in all.", self.sides.len()));
        }
        sentences
    }
}

/// Returns a clause for each state other than "served", from the worst to the mildest.
fn outage_clauses(cursor: &ServiceCursor<'_>, names: &DisplayNames) -> Vec<String> {
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    enum OutageKind {
        Down,
        Refused,
        WritesPaused,
    }

    let mut groups: BTreeMap<(OutageKind, bool), (SlotSet, Vec<NodeNo>)> = BTreeMap::new();
    for &OwnedRun { first, last, owner: service } in cursor.slots().runs() {
        let outage = match service.access {
            Access::Served => continue,
            Access::WritesPostponed(_) => OutageKind::WritesPaused,
            Access::WritesRefused(_) => OutageKind::Refused,
            Access::Down(_) => OutageKind::Down,
        };
        let is_served_elsewhere = service.served_by.is_some();
        let (slots, serving_nodes) = groups.entry((outage, is_served_elsewhere)).or_default();
        slots.insert_run(first, last);
        serving_nodes.extend(service.served_by);
    }

    let mut clauses = Vec::new();
    for ((outage, _), (slots, mut serving_nodes)) in groups {
        let mut clause = match outage {
            OutageKind::Down if slots.len() == SLOTS => "no slots are served".to_owned(),
            OutageKind::Down => format!("{} not served", slots_with_verb(&slots)),
            OutageKind::Refused => format!("writes to {} are refused", slots_phrase(&slots)),
            OutageKind::WritesPaused => format!("writes to {} are held", slots_phrase(&slots)),
        };
        if !serving_nodes.is_empty() {
            serving_nodes.sort_unstable();
            serving_nodes.dedup();
            clause += &format!(", except on {}", names.list(&serving_nodes));
        }
        clauses.push(clause);
    }
    clauses
}

fn slots_with_verb(slots: &SlotSet) -> String {
    format!("{} {}", slots_phrase(slots), if slots.len() == 1 { "is" } else { "are" })
}
