//! Tracks which nodes act as the master of each slot, and checks the single owner property. For the
//! service that clients get, see [`crate::service`].

use std::collections::BTreeMap;
use std::ops::Range;

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::core::HealthyCore;
use crate::invariants::properties::handover_bound;
use crate::invariants::state::ObservedState;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use sim_core::{NodeIx, Owners, Slot, Span, Time, majority};

#[derive(Debug, Clone, Default)]
pub(super) struct SlotAvailability {
    served: Owners<()>,
    changed_at: Time,
    /// Whether all assigned slots have ever been served.
    has_had_full_coverage: bool,
    /// The pairs of masters that serve a common slot.
    overlaps: BTreeMap<(NodeNo, NodeNo), SplitBrainPeriod>,
    longest_overlap: Span,
    /// The time since which each node that is down has refused clients.
    down_since: BTreeMap<NodeNo, Time>,
}

#[derive(Debug, Clone, Copy)]
struct SplitBrainPeriod {
    since: Time,
    /// Whether the link between the two masters was impaired when the overlap began.
    is_partitioned: bool,
}

/// A slot range for which a master accepts commands.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ServedRange {
    first: Slot,
    last: Slot,
    node: NodeNo,
}

/// Returns the ranges of all serving masters, sorted by their first slot.
fn served_ranges(state: &ObservedState) -> Vec<ServedRange> {
    let mut ranges = Vec::new();
    for (node, view) in state.view.nodes() {
        if state.is_serving(node)
            && let Some(id) = view.id()
        {
            let slots = state.ownership.slots_of(id);
            ranges.extend(slots.iter().map(|&(first, last)| ServedRange { first, last, node }));
        }
    }
    ranges.sort_unstable();
    ranges
}

impl SlotAvailability {
    /// Recomputes the served slots, and reports the overlaps that have ended.
    ///
    /// An overlap is a period in which two masters serve the same slot.
    pub(super) fn update(&mut self, at: Time, state: &ObservedState, report: &mut Report) {
        let ranges = served_ranges(state);
        self.served = Owners::new();
        for range in &ranges {
            self.served.assign(range.first, range.last, Some(()));
        }
        self.update_overlaps(at, &ranges, state, report);
        self.changed_at = at;

        if !self.has_had_full_coverage {
            let assigned = state.ownership.assigned().runs();
            self.has_had_full_coverage = !assigned.is_empty()
                && assigned.iter().all(|run| self.is_served(run.first, run.last));
        }

        for (node, view) in state.view.nodes() {
            if view.state_ok() {
                self.down_since.remove(&node);
            } else {
                self.down_since.entry(node).or_insert(at);
            }
        }
    }

    /// Finds the pairs of masters that serve a common slot. `ranges` must be sorted.
    fn update_overlaps(
        &mut self,
        at: Time,
        ranges: &[ServedRange],
        state: &ObservedState,
        report: &mut Report,
    ) {
        let mut previous = std::mem::take(&mut self.overlaps);
        for (index, range) in ranges.iter().enumerate() {
            let overlapping =
                ranges[index + 1..].iter().take_while(|next| next.first <= range.last);
            for rival in overlapping {
                if !state.are_mutual_peers(range.node, rival.node) {
                    report.exempt(Exemption::UnknownPeer);
                    continue;
                }
                if state.operator.is_range_migrating(rival.first, rival.last.min(range.last)) {
                    report.exempt(Exemption::OpenSlot);
                    continue;
                }

                // An overlap that continues keeps its start time.
                let pair = (range.node.min(rival.node), range.node.max(rival.node));
                let overlap = previous.remove(&pair).unwrap_or(SplitBrainPeriod {
                    since: at,
                    is_partitioned: !state.faults.is_connected(range.node, rival.node),
                });
                self.overlaps.entry(pair).or_insert(overlap);
            }
        }

        // The overlaps that were not carried over have ended.
        for (pair, overlap) in previous {
            self.longest_overlap = self.longest_overlap.max(elapsed(overlap.since, at));
            report_if_overdue(pair, overlap, at, state, report);
        }
    }

    pub(super) fn down_since(&self, node: NodeNo) -> Option<Time> {
        self.down_since.get(&node).copied()
    }

    pub(super) fn changed_at(&self) -> Time {
        self.changed_at
    }

    /// Returns true if every slot in a range has a master that accepts commands.
    pub(super) fn is_served(&self, first: Slot, last: Slot) -> bool {
        let runs = self.served.runs();
        let run = runs.get(runs.partition_point(|run| run.last < first));
        run.is_some_and(|run| run.first <= first && last <= run.last)
    }

    /// Resets the single owner deadline for a master that is blocked during `stall`. A deadline
    /// that it has missed before then is reported.
    pub(super) fn reset_overlap_timers(
        &mut self,
        node: NodeNo,
        stall: Range<Time>,
        state: &ObservedState,
        report: &mut Report,
    ) {
        for (&(master, rival), overlap) in &mut self.overlaps {
            if master == node || rival == node {
                report_if_overdue((master, rival), *overlap, stall.start, state, report);
                report.exempt(Exemption::BlockedProcess);
                overlap.since = stall.end;
            }
        }
    }

    /// Reports the pairs of masters that have been serving a common slot for too long. Returns true
    /// if another such overlap is ongoing, but may still end in time.
    pub(super) fn check_overlaps(
        &self,
        now: Time,
        state: &ObservedState,
        report: &mut Report,
    ) -> bool {
        if self.has_had_full_coverage {
            report.checked(Invariant::SingleOwner);
        }

        let mut pending = Report::default();
        for (&pair, &overlap) in &self.overlaps {
            let is_overdue = report_if_overdue(pair, overlap, now, state, report);
            if !is_overdue {
                pending.add_outcome(ViolationKind::TwoMastersServeSlot, now, Vec::new());
            }
        }

        // An overlap that may still end in time leaves the property undecided.
        let is_pending = !pending.is_clean();
        pending.defer();
        report.merge(pending);
        is_pending
    }

    pub(super) fn longest_overlap(&self, now: Time) -> Span {
        let ongoing = self.overlaps.values().map(|overlap| elapsed(overlap.since, now));
        ongoing.fold(self.longest_overlap, Span::max)
    }
}

fn elapsed(since: Time, until: Time) -> Span {
    until.max(since).since(since)
}

/// Reports two masters that have served a common slot for longer than a handover may take. Returns
/// true if it has reported them.
fn report_if_overdue(
    (master, rival): (NodeNo, NodeNo),
    overlap: SplitBrainPeriod,
    now: Time,
    state: &ObservedState,
    report: &mut Report,
) -> bool {
    let deadline = overlap.since + handover_bound(state.faults.timeout());
    if now <= deadline {
        return false;
    }

    let kind = if overlap.is_partitioned {
        ViolationKind::BothPartitionSidesServe
    } else {
        ViolationKind::TwoMastersServeSlot
    };
    report.add_outcome(kind, deadline, vec![master, rival]);
    true
}

/// Checks that no master serves without being able to reach a majority of masters (§6.6).
pub(super) fn check_minority_partitions(
    core: &HealthyCore<'_>,
    deadline: Time,
    report: &mut Report,
) {
    let state = core.state;
    let Some(member) = core.members().next() else { return };
    let cluster = state.ownership.cluster(member.id);

    let mut unchecked: Vec<NodeNo> = state.view.nodes().map(|(node, _)| node).collect();
    unchecked.retain(|&node| {
        state.is_serving(node)
            && state.faults.is_healthy(node)
            && owns_slots_in(state, node, cluster)
    });

    // One serving master stands for its whole side of the partition.
    while let Some(&master) = unchecked.first() {
        let side = core.reachable_from(master);
        let owners = side.iter().filter(|&&node| owns_slots_in(state, node, cluster)).count();
        if owners < majority(core.masters.len()) {
            report.add_outcome(ViolationKind::ServesInMinority, deadline, vec![master]);
        }
        unchecked.retain(|node| !side.contains(node));
    }
}

fn owns_slots_in(state: &ObservedState, node: NodeNo, cluster: NodeIx) -> bool {
    let Some(id) = state.view.node(node).id() else { return false };
    !state.ownership.slots_of(id).is_empty() && state.ownership.cluster(id) == cluster
}
