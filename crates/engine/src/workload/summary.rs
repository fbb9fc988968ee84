//! The results of a workload.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::workload::event::{Cause, Event};
use crate::workload::history::{Loss, WriteAudit};
use crate::workload::outage::Outage;
use crate::workload::shared::Shared;
use sim_store::time::{Span, Time};

/// The counters that clients update as they run.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientTally {
    pub(crate) writes: u64,
    pub(crate) acknowledged: u64,
    pub(crate) refused: BTreeMap<String, u64>,
    pub(crate) too_few_replicas: u64,
    pub(crate) unanswered: u64,
    pub(crate) unreachable: u64,
    pub(crate) given_up: u64,
    pub(crate) reads: u64,
    pub(crate) failed_reads: u64,
    pub(crate) stale_reads: u64,
    pub(crate) redirections: u64,
    pub(crate) refreshes: u64,
}

impl ClientTally {
    pub(super) fn count_abandoned(&mut self, is_read: bool) {
        if is_read {
            self.failed_reads += 1;
        } else {
            self.given_up += 1;
        }
    }
}

/// The results of a workload's reads and writes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// The workload's name.
    pub name: String,
    /// The number of writes started.
    pub writes: u64,
    /// The number of writes acknowledged.
    pub acknowledged: u64,
    /// The number of acknowledged writes that are still present.
    pub kept: u64,
    /// The number of acknowledged writes in slots that are not currently served.
    pub unknown: u64,
    /// The unknown writes that no running node has. Real servers do not provide this.
    pub without_copy: Option<u64>,
    /// The number of rejected writes, keyed by error code.
    pub refused: BTreeMap<String, u64>,
    /// The number of writes for which `WAIT` returned too few replicas.
    pub too_few_replicas: u64,
    /// The number of write attempts that got no reply.
    pub unanswered: u64,
    /// The number of write attempts that failed to connect.
    pub unreachable: u64,
    /// The number of writes abandoned after all retries.
    pub given_up: u64,
    /// The number of writes that are present but were never acknowledged.
    pub applied: u64,
    /// The number of reads started.
    pub reads: u64,
    /// The number of reads that failed.
    pub failed_reads: u64,
    /// The number of reads that missed an earlier acknowledged write. Lost writes are not counted.
    pub stale_reads: u64,
    /// The number of lost increments detected by client-side checks. The same loss is counted on
    /// every read until the next write is acknowledged.
    pub noticed_lost: u64,
    /// The number of unacknowledged increments detected by client-side checks.
    pub noticed_applied: u64,
    /// The number of redirections followed.
    pub redirections: u64,
    /// The number of slot map refreshes.
    pub refreshes: u64,
    /// The number of replica promotions.
    pub failovers: u64,
    /// The events that caused, or could have caused, writes to be lost.
    pub events: Vec<Event>,
    /// The acknowledged writes that were lost.
    pub losses: Vec<Loss>,
    /// The periods during which writes were failing.
    pub outages: Vec<Outage>,
}

/// A workload's summary, with the evidence that the durability check needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditedWrites {
    pub summary: Summary,
    /// For each of the summary's losses, a surviving replica that had received the write.
    pub holders: Vec<Option<NodeNo>>,
}

/// A numeric metric of a [`Summary`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Figure {
    Writes,
    Acknowledged,
    /// Acknowledged writes that are still present.
    Kept,
    Lost,
    /// Writes lost because a promoted replica had not received them.
    LostByFailover,
    /// Writes that were acknowledged by a stale master and then lost.
    LostByMerge,
    /// Writes lost for an unknown reason.
    LostUnseen,
    /// Writes that were applied but never acknowledged.
    Applied,
    /// Writes rejected with an error.
    Refused,
    /// Writes for which `WAIT` returned too few replicas.
    TooFewReplicas,
    /// Write attempts that got no reply.
    Unanswered,
    /// Acknowledged writes in slots that are not currently served.
    Unknown,
    Reads,
    StaleReads,
    /// Lost writes detected by client-side checks.
    NoticedLost,
    /// Unacknowledged writes detected by client-side checks.
    NoticedApplied,
    Failovers,
    /// Total write unavailability in slot-seconds, rounded down.
    SlotSeconds,
    /// The duration of the longest outage in milliseconds.
    LongestOutage,
}

impl Figure {
    /// All metrics and the names used for them in scenario files.
    pub const ALL: [(&'static str, Figure); 19] = [
        ("writes", Figure::Writes),
        ("acknowledged", Figure::Acknowledged),
        ("kept", Figure::Kept),
        ("lost", Figure::Lost),
        ("lost-by-failover", Figure::LostByFailover),
        ("lost-by-merge", Figure::LostByMerge),
        ("lost-unseen", Figure::LostUnseen),
        ("applied", Figure::Applied),
        ("refused", Figure::Refused),
        ("too-few-replicas", Figure::TooFewReplicas),
        ("unanswered", Figure::Unanswered),
        ("unknown", Figure::Unknown),
        ("reads", Figure::Reads),
        ("stale-reads", Figure::StaleReads),
        ("noticed-lost", Figure::NoticedLost),
        ("noticed-applied", Figure::NoticedApplied),
        ("failovers", Figure::Failovers),
        ("slot-seconds", Figure::SlotSeconds),
        ("longest-outage-ms", Figure::LongestOutage),
    ];

    /// Returns the metric's name in scenario files.
    #[must_use]
    pub fn name(self) -> &'static str {
        let found = Figure::ALL.iter().find(|(_, figure)| *figure == self);
        found.map_or("", |(name, _)| name)
    }
}

impl Summary {
    pub(crate) fn new(shared: &Shared, audit: WriteAudit, now: Time) -> Summary {
        let tally = &shared.tally;
        Summary {
            name: shared.settings.name.clone(),
            writes: tally.writes,
            acknowledged: tally.acknowledged,
            kept: audit.kept,
            unknown: audit.unknown,
            without_copy: Some(audit.without_copy),
            refused: tally.refused.clone(),
            too_few_replicas: tally.too_few_replicas,
            unanswered: tally.unanswered,
            unreachable: tally.unreachable,
            given_up: tally.given_up,
            applied: audit.applied,
            reads: tally.reads,
            failed_reads: tally.failed_reads,
            stale_reads: tally.stale_reads,
            noticed_lost: shared.checks.lost,
            noticed_applied: shared.checks.applied,
            redirections: tally.redirections,
            refreshes: tally.refreshes,
            failovers: shared.history.failovers,
            events: audit.events,
            losses: audit.losses,
            outages: shared.outages.until(now),
        }
    }

    fn lost_by(&self, matches_cause: impl Fn(Cause) -> bool) -> u64 {
        self.events.iter().filter(|event| matches_cause(event.cause)).map(|event| event.lost).sum()
    }

    /// Returns the duration of the longest outage.
    #[must_use]
    pub fn longest_outage(&self) -> Span {
        let spans = self.outages.iter().map(|outage| outage.to.since(outage.from));
        spans.max().unwrap_or_default()
    }

    /// Returns the total write unavailability in slot-seconds, rounded down.
    #[must_use]
    pub fn slot_seconds(&self) -> u64 {
        self.outages.iter().map(Outage::slot_micros).sum::<u64>() / 1_000_000
    }

    #[must_use]
    pub fn figure(&self, figure: Figure) -> u64 {
        match figure {
            Figure::Writes => self.writes,
            Figure::Acknowledged => self.acknowledged,
            Figure::Kept => self.kept,
            Figure::Lost => self.losses.len() as u64,
            Figure::LostByFailover => self.lost_by(|cause| matches!(cause, Cause::Failover { .. })),
            Figure::LostByMerge => self.lost_by(|cause| matches!(cause, Cause::Merge { .. })),
            Figure::LostUnseen => self.lost_by(|cause| matches!(cause, Cause::Unseen(_))),
            Figure::Applied => self.applied,
            Figure::Refused => self.refused.values().sum(),
            Figure::TooFewReplicas => self.too_few_replicas,
            Figure::Unanswered => self.unanswered,
            Figure::Unknown => self.unknown,
            Figure::Reads => self.reads,
            Figure::StaleReads => self.stale_reads,
            Figure::NoticedLost => self.noticed_lost,
            Figure::NoticedApplied => self.noticed_applied,
            Figure::Failovers => self.failovers,
            Figure::SlotSeconds => self.slot_seconds(),
            Figure::LongestOutage => self.longest_outage().as_millis(),
        }
    }
}
