//! Finds the writes that were lost or applied twice.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::traffic::ancestry::{ForkCause, HistoryFork, WriteFate};
use crate::traffic::command::{AppliedWrite, RepeatEffect, SentCommand};
use crate::traffic::{ShardLayout, TrafficAudit};
use sim_engine::network::NodeNo;
use sim_engine::workload::Cause;
use sim_engine::world::World;
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

/// Identical commands that follow each other faster than this on one connection are a pipeline
/// rather than a retry after a timeout.
const SHORTEST_TIMEOUT: Span = Span::millis(100);
/// The number of distinct commands of one name that show that a client's payloads are unique.
const DISTINCT_MIN: usize = 4;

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
    /// The number of retries that stored a payload a second time.
    pub twice: u64,
    /// The command and key of the first of them.
    pub first_twice: Option<String>,
    /// The number of writes that may be either such a retry or a new command.
    pub maybe_twice: u64,
}

/// The earlier executions of one exact command.
#[derive(Default)]
struct EarlierExecutions<'a> {
    last: Option<(&'a SentCommand, WriteFate)>,
    /// The executions that the client does not know of, and has not repeated yet.
    unacknowledged: VecDeque<(&'a SentCommand, WriteFate)>,
}

impl TrafficAudit {
    /// Judges all writes against the current state of the cluster.
    #[must_use]
    pub fn writes(&self, world: &World) -> WriteFindings {
        let (layout, names) = (ShardLayout::of(world), self.key_names());
        let name = |key: u32| String::from_utf8_lossy(names[key as usize]).into_owned();
        let mut findings = WriteFindings { undecided: self.muted, ..WriteFindings::default() };
        let mut repeatable = Vec::new();
        for command in &self.commands {
            let (Some(write), Some((key, slot))) = (command.write, command.key) else { continue };
            let (fate, is_real) =
                (self.fate(&layout, write, slot), self.connection_of(command).is_real);
            if is_real && command.repeat != RepeatEffect::Harmless {
                repeatable.push((command, fate));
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
        for (command, is_certain) in retries(&repeatable) {
            if !is_certain {
                findings.maybe_twice += 1;
                continue;
            }
            findings.twice += 1;
            let describe = |(key, _)| format!("{} {}", command.name.to_uppercase(), name(key));
            findings.first_twice = findings.first_twice.or_else(|| command.key.map(describe));
        }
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

/// Returns the writes that repeat an earlier one whose result the client did not have, where
/// neither is lost. The flag is true if the repetition is certainly a retry, which requires that the
/// client never repeated a command of that name otherwise.
fn retries<'a>(writes: &[(&'a SentCommand, WriteFate)]) -> Vec<(&'a SentCommand, bool)> {
    let mut by_digest: BTreeMap<u64, EarlierExecutions<'a>> = BTreeMap::new();
    let (mut distinct, mut repeating) = (BTreeMap::<&str, usize>::new(), BTreeSet::new());
    let mut suspects = Vec::new();
    for &(command, fate) in writes {
        let earlier = by_digest.entry(command.digest).or_default();
        let has_waited = |first: &SentCommand| command.sent.since(first.sent) >= SHORTEST_TIMEOUT;
        let may_retry = |(first, _): &(&SentCommand, WriteFate)| {
            first.connection != command.connection || first.is_unconfirmed || has_waited(first)
        };
        if earlier.unacknowledged.front().is_some_and(may_retry) {
            let first = earlier.unacknowledged.pop_front();
            suspects.extend(first.map(|(_, first)| (command, [first, fate], false)));
        } else if let Some((last, first)) = earlier.last {
            // A client can give up on a reply without closing the connection.
            match last.acknowledged().is_some_and(|at| at > command.sent) && has_waited(last) {
                true => suspects.push((command, [first, fate], true)),
                false => drop(repeating.insert(command.name)),
            }
        } else {
            *distinct.entry(command.name).or_default() += 1;
        }
        earlier.last = Some((command, fate));
        if command.received.is_none() || command.is_unconfirmed {
            earlier.unacknowledged.push_back((command, fate));
        }
    }
    let judge = |(command, fates, was_answered): (&'a SentCommand, [WriteFate; 2], bool)| {
        let is_repeating = repeating.contains(command.name);
        if fates.iter().any(|fate| matches!(fate, WriteFate::Lost(_)))
            || was_answered && is_repeating
        {
            return None;
        }
        let is_certain = command.repeat == RepeatEffect::Duplicates
            && !is_repeating
            && distinct.get(command.name).is_some_and(|&count| count >= DISTINCT_MIN)
            && fates.iter().all(|fate| matches!(fate, WriteFate::Kept));
        Some((command, is_certain))
    };
    suspects.into_iter().filter_map(judge).collect()
}
