//! The results of checking a run.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::invariants::messages::ViolationKind;
use crate::invariants::shard_log::ShardLog;
use crate::invariants::{Exemption, Invariant, InvariantKind};
use crate::network::NodeNo;
use crate::service::{Downtime, OutagePeriod, ServiceLog, ServiceRecord, UnavailableCause};
use crate::world::data::DataRecord;
use crate::world::observe::WorldRecord;
use sim_core::{EventId, Slot, SlotSet, Span, Time};

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The most specific invariant that was violated.
    pub invariant: Invariant,
    /// The time of the violation, or of the missed deadline.
    pub at: Time,
    /// The event that caused the violation, or [`EventId::EXTERNAL`] if no single event did.
    pub event: EventId,
    pub kind: ViolationKind,
    /// The nodes involved.
    pub nodes: Vec<NodeNo>,
    /// A slot whose ownership shows the violation, if it concerns slots.
    pub witness: Option<Slot>,
    /// The slot range that has no working master, if that is the violation.
    unserved: Option<(Slot, Slot)>,
}

impl Violation {
    /// Returns the stable ID of this kind of violation, such as `voted-twice`.
    #[must_use]
    pub fn id(&self) -> &'static str {
        self.kind.id()
    }

    /// Returns the end-to-end property that was violated, if any.
    #[must_use]
    pub fn property(&self) -> Option<Invariant> {
        self.kind.property()
    }

    /// Returns true if `invariant` is this violation's invariant or its property.
    #[must_use]
    pub fn violates(&self, invariant: Invariant) -> bool {
        self.kind.violates(invariant)
    }
}

/// Counts of acknowledged and lost writes, including losses that violate no invariant.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteTotals {
    /// The number of acknowledged writes.
    pub acknowledged: u64,
    /// The number of lost writes, keyed by cause.
    pub lost: BTreeMap<String, u64>,
}

impl WriteTotals {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &WriteTotals) {
        self.acknowledged += other.acknowledged;
        for (cause, lost) in &other.lost {
            *self.lost.entry(cause.clone()).or_default() += lost;
        }
    }
}

/// The damage that clients suffered in a run. A greater value is worse.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Harm {
    /// The number of keys that lost at least one acknowledged write.
    pub lost_keys: u64,
    /// The number of acknowledged writes that were lost.
    pub lost_writes: u64,
    /// Whether some slots were still down at the end of the run.
    pub is_down: bool,
    /// The total time during which at least one slot was not served.
    #[serde(with = "micros")]
    pub downtime: Span,
    /// The longest period during which two masters served the same slot.
    #[serde(with = "micros")]
    #[serde(rename = "served_twice")]
    pub dual_master_time: Span,
}

mod micros {
    use super::{Deserialize, Serialize, Span};

    pub(super) fn serialize<S: serde::Serializer>(span: &Span, to: S) -> Result<S::Ok, S::Error> {
        span.0.serialize(to)
    }

    pub(super) fn deserialize<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Span, D::Error> {
        u64::deserialize(from).map(Span)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LostWriteRecord {
    /// The time of the failover, restart or resync that lost the write.
    pub(super) at: Time,
    /// A number that identifies the key among those of all workloads.
    pub(super) key: usize,
    pub(super) slot: Slot,
    /// This is only known for recent writes.
    pub(super) acknowledged: Option<Time>,
}

/// The violations of a run, and the invariants that it tested.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    violations: Vec<Violation>,
    /// The number of checks, indexed by invariant.
    checked: Vec<u64>,
    /// The invariants that are not satisfied yet, but whose deadline has not passed.
    undecided: BTreeSet<Invariant>,
    /// The invariants that applied to an event for which the evidence was incomplete.
    skipped: BTreeSet<Invariant>,
    /// The invariants for which even the events may have gone unnoticed.
    pub(super) unobservable: BTreeSet<Invariant>,
    pub(super) is_sampled: bool,
    exemptions: BTreeSet<Exemption>,
    pub(super) writes: WriteTotals,
    pub(super) harm: Harm,
    /// The log of service, and the time at which it ends.
    service: Option<Box<(ServiceLog, Time)>>,
    outages: Vec<OutagePeriod>,
    pub(super) shards: Option<ShardLog>,
    pub(super) lost_writes: Vec<LostWriteRecord>,
    /// The keys that the run has lost, whether or not that violates an invariant.
    pub data: DataRecord,
}

impl Report {
    /// Counts one check of an invariant.
    pub(super) fn checked(&mut self, invariant: Invariant) {
        self.checked.resize(Invariant::ALL.len(), 0);
        self.checked[invariant as usize] += 1;
    }

    /// Discards the results for an invariant, and notes if there were any.
    pub(super) fn skip(&mut self, invariant: Invariant) {
        if self.count(invariant) == 0 {
            return;
        }
        self.skipped.insert(invariant);
        self.violations.retain(|violation| violation.invariant != invariant);
        if let Some(count) = self.checked.get_mut(invariant as usize) {
            *count = 0;
        }
    }

    pub(super) fn exempt(&mut self, exemption: Exemption) {
        self.exemptions.insert(exemption);
    }

    /// Adds a violation that was caused by the event in `record`.
    pub(super) fn add_violation(
        &mut self,
        kind: ViolationKind,
        record: &WorldRecord<'_>,
        nodes: Vec<NodeNo>,
    ) {
        self.add(kind, record.at, record.event, nodes);
    }

    /// Adds a violation that no single event caused, such as a missed deadline.
    pub(super) fn add_outcome(&mut self, kind: ViolationKind, at: Time, nodes: Vec<NodeNo>) {
        self.add(kind, at, EventId::EXTERNAL, nodes);
    }

    /// Adds a missed deadline for serving a slot range.
    pub(super) fn add_unserved(
        &mut self,
        kind: ViolationKind,
        at: Time,
        nodes: Vec<NodeNo>,
        slots: (Slot, Slot),
    ) {
        let index = self.violations.len();
        self.add_for_slot(kind, at, nodes, Some(slots.0));
        if let Some(added) = self.violations.get_mut(index) {
            added.unserved = Some(slots);
        }
    }

    /// Adds a violation that shows in the ownership of the slot `witness`.
    pub(super) fn add_for_slot(
        &mut self,
        kind: ViolationKind,
        at: Time,
        nodes: Vec<NodeNo>,
        witness: Option<Slot>,
    ) {
        let index = self.violations.len();
        self.add_outcome(kind, at, nodes);
        if let Some(added) = self.violations.get_mut(index) {
            added.witness = witness;
        }
    }

    fn add(&mut self, kind: ViolationKind, at: Time, event: EventId, mut nodes: Vec<NodeNo>) {
        nodes.dedup();
        let invariant = kind.invariant();
        self.push(Violation { invariant, at, event, kind, nodes, witness: None, unserved: None });
    }

    /// Adds a violation, unless there already is one of its kind.
    fn push(&mut self, violation: Violation) {
        if self.violations.iter().all(|other| other.kind != violation.kind) {
            self.violations.push(violation);
        }
    }

    /// Adds the violations and the exemptions of `other`, but not its counts.
    pub(super) fn add_verdicts_of(&mut self, mut other: Report) {
        self.exemptions.append(&mut other.exemptions);
        for violation in other.violations {
            self.push(violation);
        }
    }

    /// Adds all results of `other`.
    pub(super) fn merge(&mut self, mut other: Report) {
        self.checked.resize(Invariant::ALL.len(), 0);
        for (total, count) in self.checked.iter_mut().zip(&other.checked) {
            *total += count;
        }

        self.undecided.append(&mut other.undecided);
        self.skipped.append(&mut other.skipped);
        self.unobservable.append(&mut other.unobservable);
        self.is_sampled |= other.is_sampled;
        self.writes.add(&other.writes);
        self.harm = self.harm.max(other.harm);
        self.service = other.service.take().or(self.service.take());
        self.shards = other.shards.take().or(self.shards.take());
        self.outages.append(&mut other.outages);
        self.lost_writes.append(&mut other.lost_writes);
        self.add_verdicts_of(other);
    }

    /// Adds the downtime of a run that ends at `end`.
    pub(super) fn set_service(&mut self, log: ServiceLog, end: Time, downtime: &Downtime) {
        use UnavailableCause::{ClusterDown, Stopped, Suspended, Unclaimed, Unreachable};

        self.harm.downtime = downtime.total();
        self.harm.is_down = downtime.is_ongoing();
        self.outages = downtime.periods().to_vec();
        self.service = Some(Box::new((log, end)));

        // The availability check judges failovers and cluster states. It is no evidence that slots
        // are served if their master turns clients away for another reason.
        let ongoing = downtime.periods().iter().filter(|period| period.is_ongoing);
        let mut down_causes = ongoing.filter_map(|period| period.service.access.cause());
        let are_all_covered = down_causes.all(|down_cause| {
            matches!(down_cause, ClusterDown(_) | Suspended | Stopped | Unclaimed | Unreachable)
        });
        if !are_all_covered {
            // A count of zero marks the invariant as never checked.
            self.checked.resize(Invariant::ALL.len(), 0);
            self.checked[Invariant::Availability as usize] = 0;
        }
    }

    /// Returns the record of service.
    #[must_use]
    pub fn service(&self) -> ServiceRecord {
        self.service.as_deref().map(|(log, end)| log.to_record(*end)).unwrap_or_default()
    }

    /// Returns the downtime of the scenario's clients. Unlike [`Report::service`], this does not
    /// replay the run.
    #[must_use]
    pub fn downtime(&self) -> Downtime {
        self.outages.iter().copied().collect()
    }

    /// Marks the violated invariants as undecided, because the cluster still has time to recover.
    pub(super) fn defer(&mut self) {
        for Violation { kind, .. } in std::mem::take(&mut self.violations) {
            self.undecided.insert(kind.invariant());
            self.undecided.extend(kind.property());
        }
    }

    /// Defers the violations that only become due after `now`, and returns the time of the first.
    pub(super) fn defer_after(&mut self, now: Time) -> Option<Time> {
        let first = self.violations().map(|violation| violation.at).filter(|&at| at > now).min()?;

        // Set the due violations aside, because `defer` takes all that are left.
        let due = self.violations.extract_if(.., |violation| violation.at <= now).collect();
        self.defer();
        self.violations = due;
        Some(first)
    }

    pub(super) fn mark_undecided(&mut self, invariant: Invariant) {
        self.undecided.insert(invariant);
    }

    /// Replaces the violations that occurred at or after `time` with an exemption.
    pub(super) fn retract_violations_since(&mut self, time: Time, exemption: Exemption) {
        let count = self.violations.len();
        self.violations.retain(|violation| violation.at < time);
        if self.violations.len() < count {
            self.exempt(exemption);
        }
    }

    /// Returns the first violation of each kind.
    pub fn violations(&self) -> impl ExactSizeIterator<Item = &Violation> {
        self.violations.iter()
    }

    /// Returns the exemptions that applied at any time in the run.
    pub fn exemptions(&self) -> impl Iterator<Item = Exemption> {
        self.exemptions.iter().copied()
    }

    /// Returns the write counts of all workloads.
    #[must_use]
    pub fn writes(&self) -> &WriteTotals {
        &self.writes
    }

    /// Returns the damage that clients suffered, whether or not it violates an invariant.
    #[must_use]
    pub fn harm(&self) -> Harm {
        self.harm
    }

    /// Returns the part of [`Report::harm`] that belongs to one violation: the writes that were
    /// lost in its event, and the outage of its slots during which it occurred. An outage between the
    /// last of those writes and their loss also counts.
    #[must_use]
    pub fn harm_of(&self, violation: &Violation) -> Harm {
        let mut harm = Harm::default();

        // Count the writes that were lost at the time of the violation.
        let mut lost_keys = BTreeSet::new();
        let mut affected_slots = SlotSet::default();
        let mut last_write = None;
        for write in self.lost_writes.iter().filter(|write| write.at == violation.at) {
            harm.lost_writes += 1;
            lost_keys.insert(write.key);
            affected_slots.insert_run(write.slot, write.slot);
            last_write = last_write.max(write.acknowledged);
        }
        harm.lost_keys = lost_keys.len() as u64;

        // Collect the outages of the affected slots.
        if lost_keys.is_empty() {
            affected_slots = self.slots_of(violation);
        }
        let outages = self
            .outages
            .iter()
            .filter(|period| affected_slots.overlaps_range(period.first, period.last));
        let downtime: Downtime = outages.copied().collect();

        // Take the last outage that overlaps the time from the last write to the violation.
        let window_start = last_write.unwrap_or(violation.at).min(violation.at);
        for (from, to) in downtime.intervals() {
            if from <= violation.at && window_start <= to {
                harm.downtime = to.since(from);
                harm.is_down =
                    downtime.periods().iter().any(|period| period.is_ongoing && period.from <= to);
            }
        }

        if violation.violates(Invariant::SingleOwner) {
            harm.dual_master_time = self.harm.dual_master_time;
        }
        harm
    }

    /// Returns the slots that a violation leaves unserved, or else those of its nodes' shards.
    fn slots_of(&self, violation: &Violation) -> SlotSet {
        let mut slots = SlotSet::default();
        if let Some((first, last)) = violation.unserved {
            slots.insert_run(first, last);
        } else if let Some(shards) = &self.shards {
            for &node in &violation.nodes {
                for &(first, last) in shards.slots_at(node, violation.at) {
                    slots.insert_run(first, last);
                }
            }
        }
        slots
    }

    /// Returns the longest period during which two masters served the same slot.
    #[must_use]
    pub fn dual_master_time(&self) -> Span {
        self.harm.dual_master_time
    }

    /// Returns true if no invariant was violated.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    /// Returns the most serious class of invariant that was violated.
    #[must_use]
    pub fn worst(&self) -> Option<InvariantKind> {
        self.violations().map(|violation| violation.invariant.kind()).min()
    }

    /// Returns true if an invariant is not satisfied yet, but its deadline has not passed.
    #[must_use]
    pub fn is_undecided(&self, invariant: Invariant) -> bool {
        self.undecided.contains(&invariant) && !self.is_violated(invariant)
    }

    /// Returns true if the nodes were observed from outside, as real servers are.
    #[must_use]
    pub fn is_sampled(&self) -> bool {
        self.is_sampled
    }

    /// Returns true if the evidence for an invariant, such as the servers' logs, was unavailable.
    #[must_use]
    pub fn is_unobservable(&self, invariant: Invariant) -> bool {
        self.unobservable.contains(&invariant) && !self.is_violated(invariant)
    }

    /// Returns true if a violation may have been missed for lack of evidence. If the
    /// [count](Report::count) is not zero, other events were checked.
    #[must_use]
    pub fn lacks_evidence(&self, invariant: Invariant) -> bool {
        let has_gap = self.skipped.contains(&invariant) || self.unobservable.contains(&invariant);
        has_gap && !self.is_violated(invariant)
    }

    fn is_violated(&self, invariant: Invariant) -> bool {
        self.violations.iter().any(|violation| violation.kind.violates(invariant))
    }

    /// Returns how many times an invariant was checked. Zero means that the run did not test it.
    #[must_use]
    pub fn count(&self, invariant: Invariant) -> u64 {
        let count = self.checked.get(invariant as usize).copied().unwrap_or(0);
        if count == 0 && self.is_violated(invariant) {
            return 1;
        }
        if self.is_undecided(invariant) || self.is_unobservable(invariant) {
            return 0;
        }
        count
    }
}
