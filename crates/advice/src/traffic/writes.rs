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
}

impl TrafficAudit {
    /// Judges all writes against the current state of the cluster.
    #[must_use]
    pub fn writes(&self, world: &World) -> WriteFindings {
        let (layout, names) = (ShardLayout::of(world), self.keys.names());
        let name = |key: u32| names[key as usize].to_string();
        let mut findings = WriteFindings { undecided: self.muted, ..WriteFindings::default() };
        let mut surviving = Vec::new();
        for (index, command) in self.commands.iter().enumerate() {
            let (Some(write), Some((key, slot))) = (command.write, command.key) else { continue };
            let (fate, is_real) =
                (self.fate(&layout, write, slot), self.connection_of(command).is_real);
            if is_real && !matches!(fate, WriteFate::Lost(_)) {
                let is_kept = matches!(fate, WriteFate::Kept);
                surviving.push(SurvivingWrite { command: index, is_kept });
            }
            let Some(at) = command.acknowledged() else { continue };
            findings.acknowledged += u64::from(is_real);
            match fate {
                WriteFate::Kept => {}
                WriteFate::Unknown => {
                    findings.undecided += u64::from(is_real);
                    findings.undecided_keys.insert(name(key));
                }
                WriteFate::Lost(fork) => {
                    let cause = self.cause(write, fork, layout.owner(slot).unwrap_or(write.node));
                    let replaced = fork.filter(|_| matches!(cause, Cause::Merge { .. }));
                    findings.lost.push(LostWrite {
                        command: command.name,
                        key: name(key),
                        is_real,
                        acknowledged: (at, write.node),
                        waited: at.since(command.sent),
                        cause,
                        lost_at: fork.filter(|_| replaced.is_none()).map(|fork| fork.at),
                        sent_after_replacement: replaced.map(|fork| command.sent.since(fork.at)),
                    });
                }
            }
        }
        self.judge_retries(&surviving, &mut findings);
        findings
    }

    fn fate(&self, layout: &ShardLayout, write: AppliedWrite, slot: Slot) -> WriteFate {
        let tree = &self.histories;
        let Some(owner) = layout.owner(slot).and_then(|owner| tree.current(owner)) else {
            return WriteFate::Unknown;
        };
        if tree.are_related(write.history, owner) {
            return tree.fate(write.history, write.offset, owner);
        }
        // The slot has migrated. The time at which the key moved is not recorded, so the write is
        // only known to be safe if neither shard can have dropped it.
        let mut heads = layout.masters.iter().rev().filter_map(|&master| tree.current(master));
        let source = heads.find(|&head| tree.are_related(write.history, head));
        let is_kept =
            |head| matches!(tree.fate(write.history, write.offset, head), WriteFate::Kept);
        match source.is_some_and(is_kept) && !tree.has_forked_since(owner, write.at) {
            true => WriteFate::Kept,
            false => WriteFate::Unknown,
        }
    }

    fn cause(&self, write: AppliedWrite, fork: Option<HistoryFork>, owner: NodeNo) -> Cause {
        let (master, over) = (write.node, !self.histories.is_master(write.node));
        match fork.map(|fork| (fork.cause, fork.node, fork.at)) {
            Some((ForkCause::Promotion(epoch), heir, at)) if at < write.at => {
                Cause::Merge { master, heir, epoch, over }
            }
            Some((ForkCause::Promotion(epoch), heir, _)) => {
                Cause::Failover { heir, master: Some(master), epoch }
            }
            Some((ForkCause::Restart, node, _)) => Cause::Restart(node),
            _ => Cause::Unseen(owner),
        }
    }
}
