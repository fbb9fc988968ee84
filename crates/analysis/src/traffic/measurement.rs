//! The facts of one run, which its process passes to the parent in a file.

use serde::{Deserialize, Serialize};

use crate::traffic::{FaultName, LostWrite, WorkProfile, WriteFindings};
use sim_core::Span;

/// No client can learn of a failover at once, so writes to the old master within this period are
/// not held against it.
const DISCOVERY_GRACE: Span = Span::secs(1);
/// A client that waits longer than this for a reply has no timeout that a failover would trigger.
const TYPICAL_TIMEOUT: Span = Span::secs(6);

/// How far the run had come when the command ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultStage {
    #[default]
    NoConnection,
    /// The command connected, but no command with a key succeeded.
    NoKeys,
    BeforeFault,
    DuringFault,
    /// The cluster had recovered.
    Recovered,
    /// The fault could not run its course, for this reason.
    Obstructed(String),
}

/// The counts of writes. The field names are part of the JSON output.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MeasuredWrites {
    pub acknowledged: u64,
    /// Lost writes that were acknowledged with no sign of a failover.
    pub lost_by_any_client: u64,
    /// Lost writes that an unresponsive master executed after it had been replaced.
    pub lost_by_this_client: u64,
    /// The part of `lost_by_this_client` that a timeout and a fresh slot map would have avoided.
    pub(crate) lost_avoidably: u64,
    pub lost_unknown: u64,
    pub applied_twice: u64,
    pub applied_twice_unknown: u64,
    /// The command and key of the first write in `applied_twice`.
    pub(crate) first_applied_twice: Option<String>,
    pub(crate) first_applied_twice_unknown: Option<String>,
    /// Writes, such as pops, that took data which no client ever received.
    pub(crate) undelivered: u64,
    pub(crate) first_undelivered: Option<String>,
    /// Conditional writes that succeeded unseen, and whose retry was declined.
    pub(crate) unseen_claims: u64,
    pub(crate) first_unseen_claim: Option<String>,
}

impl MeasuredWrites {
    pub fn of(findings: &WriteFindings, fault: FaultName) -> MeasuredWrites {
        let mut writes = MeasuredWrites {
            acknowledged: findings.acknowledged,
            lost_unknown: findings.undecided,
            applied_twice: findings.duplicates,
            applied_twice_unknown: findings.possible_duplicates,
            first_applied_twice: findings.first_duplicate.clone(),
            first_applied_twice_unknown: findings.first_possible_duplicate.clone(),
            undelivered: findings.undelivered,
            first_undelivered: findings.first_undelivered.clone(),
            unseen_claims: findings.unseen_conditional_writes,
            first_unseen_claim: findings.first_unseen_conditional_write.clone(),
            ..MeasuredWrites::default()
        };
        for lost in findings.lost.iter().filter(|lost| lost.is_real) {
            writes.count_loss(lost, fault);
        }
        writes
    }

    fn count_loss(&mut self, lost: &LostWrite, fault: FaultName) {
        // An isolated master replies as usual, so no client can detect that it has been replaced.
        if lost.sent_after_replacement.is_none() || fault == FaultName::Partition {
            self.lost_by_any_client += 1;
            return;
        }

        self.lost_by_this_client += 1;
        if lost.sent_after_replacement > Some(DISCOVERY_GRACE) || lost.ack_latency > TYPICAL_TIMEOUT
        {
            self.lost_avoidably += 1;
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FaultMeasurement {
    pub stage: FaultStage,
    /// True if the command did not exit by itself.
    pub was_stopped: bool,
    /// The number and name of the master that the fault hit.
    pub victim: Option<(u32, String)>,
    pub writes: MeasuredWrites,
    /// The time from the fault to the cluster's recovery.
    pub fault_us: Option<u64>,
    /// The time from the cluster's recovery to the end of the command.
    pub watched_us: u64,
    pub work: Option<WorkProfile>,
    /// The time from the last served command to the end of the run.
    pub idle_us: u64,
    /// The features that the command used and the simulator lacks.
    pub unmodelled: Vec<String>,
}
