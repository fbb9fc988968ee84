//! The results of a workload.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::workload::event::{WriteLossCause, WriteLossEvent};
use crate::workload::history::{WriteAudit, WriteLoss};
use crate::workload::outage::ClientOutage;
use crate::workload::shared::SharedClientState;
use sim_core::{Span, Time};

/// The counters that clients update as they run.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientStats {
    pub(crate) writes: u64,
    pub(crate) acknowledged: u64,
    pub(crate) refused: BTreeMap<String, u64>,
    pub(crate) too_few_replicas: u64,
    pub(crate) unanswered: u64,
    pub(crate) unreachable: u64,
    pub(crate) abandoned: u64,
    pub(crate) reads: u64,
    pub(crate) failed_reads: u64,
    pub(crate) stale_reads: u64,
    pub(crate) redirections: u64,
    pub(crate) refreshes: u64,
}

impl ClientStats {
    pub(super) fn count_abandoned(&mut self, is_read: bool) {
        if is_read {
            self.failed_reads += 1;
        } else {
            self.abandoned += 1;
        }
    }
}

/// The results of a workload's reads and writes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WorkloadSummary {
    /// The workload's name.
    pub name: String,
    /// The number of writes started.
    pub writes: u64,
    /// The number of writes acknowledged.
    pub acknowledged: u64,
    /// The number of acknowledged writes that are still present.
    pub kept: u64,
    /// The number of acknowledged writes in unserved slots that are not known to be lost.
    pub unknown: u64,
    /// The unknown writes that only stopped nodes have. Real servers do not provide this.
    pub on_stopped_nodes: Option<u64>,
    /// The number of rejected writes, keyed by error code.
    pub refused: BTreeMap<String, u64>,
    /// The number of writes for which `WAIT` returned too few replicas.
    pub too_few_replicas: u64,
    /// The number of write attempts that got no reply.
    pub unanswered: u64,
    /// The number of write attempts that failed to connect.
    pub unreachable: u64,
    /// The number of writes abandoned after all retries.
    pub abandoned: u64,
    /// The number of writes that are present but were never acknowledged.
    pub applied_unacked: u64,
    /// The number of reads started.
    pub reads: u64,
    /// The number of reads that failed.
    pub failed_reads: u64,
    /// The number of reads that missed an earlier acknowledged write. Lost writes are not counted.
    pub stale_reads: u64,
    /// The number of lost increments detected by client-side checks. The same loss is counted on
    /// every read until the next write is acknowledged.
    pub detected_lost: u64,
    /// The number of unacknowledged increments detected by client-side checks.
    pub detected_unacked: u64,
    /// The number of redirections followed.
    pub redirections: u64,
    /// The number of slot map refreshes.
    pub refreshes: u64,
    /// The number of replica promotions.
    pub failovers: u64,
    /// The events that caused, or could have caused, writes to be lost.
    pub events: Vec<WriteLossEvent>,
    /// The acknowledged writes that were lost.
    pub losses: Vec<WriteLoss>,
    /// The periods during which writes were failing.
    pub outages: Vec<ClientOutage>,
}

/// A workload's summary, with the evidence that the durability check needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditedWrites {
    pub summary: WorkloadSummary,
    /// For each of the summary's losses, a surviving replica that had received the write.
    pub holders: Vec<Option<NodeNo>>,
}

/// A numeric metric of a [`WorkloadSummary`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Counter {
    Writes,
    Acknowledged,
    /// Acknowledged writes that are still present.
    Kept,
    Lost,
    /// Writes lost because a promoted replica had not received them.
    LostByFailover,
    /// Writes that were acknowledged by a stale master and then lost.
    LostByStaleMaster,
    /// Writes lost for an unknown reason.
    LostUnexplained,
    /// Writes that were applied but never acknowledged.
    AppliedUnacked,
    /// Writes rejected with an error.
    Refused,
    /// Writes for which `WAIT` returned too few replicas.
    TooFewReplicas,
    /// Write attempts that got no reply.
    Unanswered,
    /// Acknowledged writes in unserved slots that are not known to be lost.
    Unknown,
    Reads,
    StaleReads,
    /// Lost writes detected by client-side checks.
    DetectedLost,
    /// Unacknowledged writes detected by client-side checks.
    DetectedUnacked,
    Failovers,
    /// Total write unavailability in slot-seconds, rounded down.
    SlotSeconds,
    /// The duration of the longest outage in milliseconds.
    LongestOutage,
}

impl Counter {
    /// All metrics and the names used for them in scenario files.
    pub const ALL: [(&'static str, Counter); 19] = [
        ("writes", Counter::Writes),
        ("acknowledged", Counter::Acknowledged),
        ("kept", Counter::Kept),
        ("lost", Counter::Lost),
        ("lost-by-failover", Counter::LostByFailover),
        ("lost-by-merge", Counter::LostByStaleMaster),
        ("lost-unseen", Counter::LostUnexplained),
        ("applied", Counter::AppliedUnacked),
        ("refused", Counter::Refused),
        ("too-few-replicas", Counter::TooFewReplicas),
        ("unanswered", Counter::Unanswered),
        ("unknown", Counter::Unknown),
        ("reads", Counter::Reads),
        ("stale-reads", Counter::StaleReads),
        ("noticed-lost", Counter::DetectedLost),
        ("noticed-applied", Counter::DetectedUnacked),
        ("failovers", Counter::Failovers),
        ("slot-seconds", Counter::SlotSeconds),
        ("longest-outage-ms", Counter::LongestOutage),
    ];

    /// Returns the metric's name in scenario files.
    #[must_use]
    pub fn name(self) -> &'static str {
        let found = Counter::ALL.iter().find(|(_, counter)| *counter == self);
        found.map_or("", |(name, _)| name)
    }
}

impl WorkloadSummary {
    pub(crate) fn new(shared: &SharedClientState, audit: WriteAudit, now: Time) -> WorkloadSummary {
        let stats = &shared.stats;
        WorkloadSummary {
            name: shared.settings.name.clone(),
            writes: stats.writes,
            acknowledged: stats.acknowledged,
            kept: audit.kept,
            unknown: audit.unknown,
            on_stopped_nodes: Some(audit.on_stopped_nodes),
            refused: stats.refused.clone(),
            too_few_replicas: stats.too_few_replicas,
            unanswered: stats.unanswered,
            unreachable: stats.unreachable,
            abandoned: stats.abandoned,
            applied_unacked: audit.applied,
            reads: stats.reads,
            failed_reads: stats.failed_reads,
            stale_reads: stats.stale_reads,
            detected_lost: shared.checks.lost,
            detected_unacked: shared.checks.applied,
            redirections: stats.redirections,
            refreshes: stats.refreshes,
            failovers: shared.history.failovers,
            events: audit.events,
            losses: audit.losses,
            outages: shared.outages.until(now),
        }
    }

    fn lost_by(&self, matches_cause: impl Fn(WriteLossCause) -> bool) -> u64 {
        self.events.iter().filter(|event| matches_cause(event.cause)).map(|event| event.lost).sum()
    }

    /// Returns the duration of the longest outage.
    #[must_use]
    pub fn longest_outage(&self) -> Span {
        self.outages.iter().map(ClientOutage::length).max().unwrap_or_default()
    }

    /// Returns the total write unavailability in slot-seconds, rounded down.
    #[must_use]
    pub fn slot_seconds(&self) -> u64 {
        self.outages.iter().map(ClientOutage::slot_micros).sum::<u64>() / 1_000_000
    }

    #[must_use]
    pub fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::Writes => self.writes,
            Counter::Acknowledged => self.acknowledged,
            Counter::Kept => self.kept,
            Counter::Lost => self.losses.len() as u64,
            Counter::LostByFailover => {
                self.lost_by(|cause| matches!(cause, WriteLossCause::Failover { .. }))
            }
            Counter::LostByStaleMaster => {
                self.lost_by(|cause| matches!(cause, WriteLossCause::StaleMaster { .. }))
            }
            Counter::LostUnexplained => {
                self.lost_by(|cause| matches!(cause, WriteLossCause::Unknown(_)))
            }
            Counter::AppliedUnacked => self.applied_unacked,
            Counter::Refused => self.refused.values().sum(),
            Counter::TooFewReplicas => self.too_few_replicas,
            Counter::Unanswered => self.unanswered,
            Counter::Unknown => self.unknown,
            Counter::Reads => self.reads,
            Counter::StaleReads => self.stale_reads,
            Counter::DetectedLost => self.detected_lost,
            Counter::DetectedUnacked => self.detected_unacked,
            Counter::Failovers => self.failovers,
            Counter::SlotSeconds => self.slot_seconds(),
            Counter::LongestOutage => self.longest_outage().as_millis(),
        }
    }
}
