//! Finds the writes that were lost or applied twice.

use std::collections::BTreeSet;

use crate::traffic::ancestry::{ForkCause, HistoryFork, WriteFate};
use crate::traffic::command::AppliedWrite;
use crate::traffic::retries::SurvivingWrite;
use crate::traffic::{ShardLayout, TrafficAudit};
use sim_engine::network::NodeNo;
use sim_engine::workload::Cause;
use sim_engine::world::World;
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

/// An acknowledged write that the owner of its slot does not have.
#[derive(Debug, Clone)]
pub struct LostWrite {
    pub command: &'static str,
    pub key: String,
    /// True if a real client sent the write, rather than the script.
    pub is_real: bool,
    /// When the write was acknowledged, and by which node.
    pub acknowledged: (Time, NodeNo),
    /// How long the client had waited for the acknowledgement.
    pub waited: Span,
    pub cause: Cause,
    /// The time of the promotion, restart or flush that lost the write, if one did.
    pub lost_at: Option<Time>,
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
    pub undecided_keys: BTreeSet<String>,
    /// The number of retries that changed the data a second time.
    pub twice: u64,
    /// The command and key of the first of them.
    pub first_twice: Option<String>,
    /// The number of repeated writes that may be such retries.
    pub maybe_twice: u64,
    pub first_maybe_twice: Option<String>,
    /// The number of writes, such as pops, that took data which no client ever received.
    pub undelivered: u64,
    pub first_undelivered: Option<String>,
    /// The number of conditional writes that succeeded unseen, and whose retry was declined.
    pub unseen_claims: u64,
    pub first_unseen_claim: Option<String>,
}

impl TrafficAudit {
    /// Finds the writes that were lost or applied twice, given the current state of the cluster.
    /// The totals only count the writes of real (external) clients.
    #[must_use]
    pub fn writes(&self, world: &World) -> WriteFindings {
        let layout = ShardLayout::of(world);
        let key_names = self.keys.names();
        let mut findings = WriteFindings { undecided: self.muted, ..WriteFindings::default() };
        let mut surviving = Vec::new();

        for (index, command) in self.commands.iter().enumerate() {
            let Some(write) = command.write else { continue };
            let Some((key, slot)) = command.key else { continue };
            let fate = self.fate(&layout, write, slot);
            let is_real = self.connection_of(command).is_real;

            // A retry can duplicate a write whether or not it was acknowledged.
            if is_real && !matches!(fate, WriteFate::Lost(_)) {
                let is_kept = matches!(fate, WriteFate::Kept);
                surviving.push(SurvivingWrite { command: index, is_kept });
            }

            // Only an acknowledged write counts as lost.
            let Some(acknowledged_at) = command.acknowledged() else { continue };
            findings.acknowledged += u64::from(is_real);
            match fate {
                WriteFate::Kept => {}
                WriteFate::Unknown => {
                    findings.undecided += u64::from(is_real);
                    findings.undecided_keys.insert(key_names[key as usize].to_string());
                }
                WriteFate::Lost(fork) => {
                    let cause = self.cause(write, fork, layout.owner(slot).unwrap_or(write.node));
                    let mut lost = LostWrite {
                        command: command.name,
                        key: key_names[key as usize].to_string(),
                        is_real,
                        acknowledged: (acknowledged_at, write.node),
                        waited: acknowledged_at.since(command.sent),
                        cause,
                        lost_at: None,
                        sent_after_replacement: None,
                    };
                    if matches!(cause, Cause::Merge { .. }) {
                        lost.sent_after_replacement = fork.map(|fork| command.sent.since(fork.at));
                    } else {
                        lost.lost_at = fork.map(|fork| fork.at);
                    }
                    findings.lost.push(lost);
                }
            }
        }

        self.judge_retries(&surviving, &mut findings);
        findings
    }

    /// Decides whether the current owner of `slot` still has `write`, from its replication history.
    fn fate(&self, layout: &ShardLayout, write: AppliedWrite, slot: Slot) -> WriteFate {
        let tree = &self.histories;
        let Some(owner_history) = layout.owner(slot).and_then(|owner| tree.current(owner)) else {
            return WriteFate::Unknown;
        };
        if tree.are_related(write.history, owner_history) {
            return tree.fate(write.history, write.offset, owner_history);
        }

        // The slot has migrated. The time at which the key moved is not recorded, so the write is
        // only known to be safe if neither shard can have dropped it.
        let mut heads = layout.masters.iter().rev().filter_map(|&master| tree.current(master));
        let Some(source_history) = heads.find(|&head| tree.are_related(write.history, head)) else {
            return WriteFate::Unknown;
        };
        match tree.fate(write.history, write.offset, source_history) {
            WriteFate::Kept if !tree.has_forked_since(owner_history, write.at) => WriteFate::Kept,
            _ => WriteFate::Unknown,
        }
    }

    fn cause(&self, write: AppliedWrite, fork: Option<HistoryFork>, owner: NodeNo) -> Cause {
        let Some(fork) = fork else { return Cause::Unseen(owner) };
        let master = write.node;
        match fork.cause {
            // The master had already been replaced when it executed the write.
            ForkCause::Promotion(epoch) if fork.at < write.at => {
                let has_stepped_down = !self.histories.is_master(master);
                Cause::Merge { master, heir: fork.node, epoch, over: has_stepped_down }
            }
            ForkCause::Promotion(epoch) => {
                Cause::Failover { heir: fork.node, master: Some(master), epoch }
            }
            ForkCause::Restart => Cause::Restart(fork.node),
            ForkCause::Other => Cause::Unseen(owner),
        }
    }
}
