//! Finds the writes that were lost or applied twice.

use std::collections::BTreeSet;

use crate::trace::writes::WriteStatus;
use crate::traffic::retries::SurvivingWrite;
use crate::traffic::{ShardLayout, TrafficAudit};
use sim_core::{Span, Time};
use sim_engine::{NodeNo, World, WriteLossCause};

/// An acknowledged write that the owner of its slot does not have.
#[derive(Debug, Clone)]
pub struct LostWrite {
    pub command: &'static str,
    pub key: String,
    /// True if a real client sent the write, rather than the script.
    pub(crate) is_real: bool,
    /// When the write was acknowledged, and by which node.
    pub(crate) acknowledged: (Time, NodeNo),
    /// How long the client had waited for the acknowledgement.
    pub(crate) ack_latency: Span,
    pub cause: WriteLossCause,
    /// The time of the promotion, restart or flush that lost the write, if one did.
    pub(crate) lost_at: Option<Time>,
    /// For a write that a replaced master executed: how long after the replacement the client sent
    /// it. This is zero if the client sent it earlier.
    pub sent_after_replacement: Option<Span>,
}

/// The outcome of all writes. The counts cover real clients only.
#[derive(Debug, Clone, Default)]
pub struct WriteFindings {
    pub acknowledged: u64,
    /// The lost writes, in the order in which they were sent.
    pub lost: Vec<LostWrite>,
    /// The number of writes that may or may not have survived.
    pub undecided: u64,
    pub(crate) undecided_keys: BTreeSet<String>,
    /// The number of retries that changed the data a second time.
    pub duplicates: u64,
    /// The command and key of the first of them.
    pub first_duplicate: Option<String>,
    /// The number of repeated writes that may be such retries.
    pub possible_duplicates: u64,
    pub(crate) first_possible_duplicate: Option<String>,
    /// The number of writes, such as pops, that took data which no client ever received.
    pub undelivered: u64,
    pub(crate) first_undelivered: Option<String>,
    /// The number of conditional writes that succeeded unseen, and whose retry was declined.
    pub unseen_conditional_writes: u64,
    pub first_unseen_conditional_write: Option<String>,
}

impl TrafficAudit {
    /// Finds the writes that were lost or applied twice, given the current state of the cluster.
    /// The totals only count the writes of real (external) clients.
    #[must_use]
    pub fn writes(&self, world: &World) -> WriteFindings {
        let layout = ShardLayout::of(world);
        let key_names = self.keys.names();
        let mut findings =
            WriteFindings { undecided: self.skipped_commands, ..WriteFindings::default() };
        let mut surviving = Vec::new();

        for (index, command) in self.commands.iter().enumerate() {
            let Some(write) = command.write else { continue };
            let Some((key, slot)) = command.key else { continue };
            let status = self.histories.write_status(write, slot, &layout);
            let is_real = self.connection_of(command).is_real;

            // A retry can duplicate a write whether or not it was acknowledged.
            if is_real && !matches!(status, WriteStatus::Lost(_)) {
                let is_kept = matches!(status, WriteStatus::Kept);
                surviving.push(SurvivingWrite { command: index, is_kept });
            }

            // Only an acknowledged write counts as lost.
            let Some(acknowledged_at) = command.acknowledged_at() else { continue };
            findings.acknowledged += u64::from(is_real);
            match status {
                WriteStatus::Kept => {}
                WriteStatus::Unknown => {
                    findings.undecided += u64::from(is_real);
                    findings.undecided_keys.insert(key_names[key as usize].to_string());
                }
                WriteStatus::Lost(fork) => {
                    let cause = self.histories.loss_cause(write, fork, slot, &layout);
                    let mut lost = LostWrite {
                        command: command.name,
                        key: key_names[key as usize].to_string(),
                        is_real,
                        acknowledged: (acknowledged_at, write.node),
                        ack_latency: acknowledged_at.since(command.sent_at),
                        cause,
                        lost_at: None,
                        sent_after_replacement: None,
                    };
                    if matches!(cause, WriteLossCause::StaleMaster { .. }) {
                        lost.sent_after_replacement =
                            fork.map(|fork| command.sent_at.since(fork.at));
                    } else {
                        lost.lost_at = fork.map(|fork| fork.at);
                    }
                    findings.lost.push(lost);
                }
            }
        }

        self.evaluate_retries(&surviving, &mut findings);
        findings
    }
}
