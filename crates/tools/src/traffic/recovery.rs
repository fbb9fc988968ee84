//! Measures how real clients use each shard, and when they return to it after a fault.

use std::collections::BTreeMap;

use crate::traffic::command::{ReplyClass, SentCommand};
use crate::traffic::{ShardLayout, TrafficAudit};
use sim_engine::network::NodeNo;
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

/// Commands that were sent this close to the end of a run may simply still be in progress.
const IN_PROGRESS: Span = Span::secs(1);
/// Commands that a healthy node may leave unanswered.
const BLOCKING: [&str; 10] = [
    "blpop",
    "brpop",
    "brpoplpush",
    "blmove",
    "blmpop",
    "bzpopmin",
    "bzpopmax",
    "bzmpop",
    "xread",
    "xreadgroup",
];

/// The course of a fault.
#[derive(Debug, Clone, Copy)]
pub struct FaultWindow<'a> {
    /// The shards before the fault. A shard is named after its master at that time.
    pub shards: &'a ShardLayout,
    pub victim: NodeNo,
    pub began: Time,
    /// When the cluster had recovered.
    pub recovered: Time,
    /// When the clients exited.
    pub ended: Time,
}

/// Whether the clients returned to the cluster after a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRecovery {
    /// All affected shards served the clients again, this long after the cluster had recovered.
    After(Span),
    /// The clients' last commands for some shard were redirected, refused or never answered.
    Failing,
    /// No command for the victim's shard was seen. The clients may have had none to send.
    Silent,
}

/// The commands for one shard since the fault.
#[derive(Debug, Default)]
struct ShardTraffic {
    /// When the last unsuccessful command was sent, not counting redirections.
    last_failure: Option<Time>,
    /// True if a command did not succeed although the cluster had recovered.
    is_failing: bool,
    served: Option<Time>,
}

impl TrafficAudit {
    fn keyed_commands(&self) -> impl Iterator<Item = (&SentCommand, Slot)> {
        self.real_commands().filter_map(|command| Some((command, command.key?.1)))
    }

    /// Returns the slots that have served real clients, with the number of commands. If the clients
    /// have written anything, only writes count.
    #[must_use]
    pub fn slot_usage(&self) -> BTreeMap<Slot, u64> {
        let served = || self.keyed_commands().filter(|(command, _)| command.is_served());
        let has_writes = served().any(|(command, _)| command.write.is_some());
        let mut usage = BTreeMap::new();
        for (_, slot) in served().filter(|(command, _)| command.write.is_some() || !has_writes) {
            *usage.entry(slot).or_default() += 1;
        }
        usage
    }

    /// Returns when each shard last served a real client.
    #[must_use]
    pub fn last_served(&self, shards: &ShardLayout) -> BTreeMap<NodeNo, Time> {
        let served = self.keyed_commands().filter(|(command, _)| command.is_served());
        served.filter_map(|(command, slot)| Some((shards.owner(slot)?, command.sent))).collect()
    }

    /// Finds the first success after the last failure, on the victim's shard and on every other
    /// shard where a command failed.
    #[must_use]
    pub fn recovery(&self, window: &FaultWindow<'_>) -> ClientRecovery {
        let by_shard = || {
            let commands = self.keyed_commands();
            commands.filter_map(|(command, slot)| Some((command, window.shards.owner(slot)?)))
        };
        let mut shards = BTreeMap::from([(window.victim, ShardTraffic::default())]);
        for (command, shard) in by_shard().filter(|(command, _)| !command.is_served()) {
            let is_waiting = command.received.is_none() && BLOCKING.contains(&command.name);
            if command.sent < window.began
                || command.sent + IN_PROGRESS > window.ended
                || is_waiting
            {
                continue;
            }
            let traffic = shards.entry(shard).or_default();
            let is_redirected =
                matches!(command.received, Some((_, ReplyClass::Moved | ReplyClass::Ask)));
            traffic.is_failing |= command.sent >= window.recovered
                || command.received.is_none() && !self.connection_of(command).is_closed;
            if !is_redirected {
                traffic.last_failure = Some(command.sent);
            }
        }
        // Reads from a replica do not show that a client has found the new master.
        let mut from_master = BTreeMap::new();
        for (command, shard) in by_shard().filter(|(command, _)| command.is_served()) {
            let Some((at, is_master)) = command.answered else { continue };
            let needs_master = from_master.entry(shard).or_insert(false);
            *needs_master |= is_master && at < window.began;
            let Some(traffic) = shards.get_mut(&shard) else { continue };
            let since = traffic.last_failure.unwrap_or_default().max(window.recovered);
            if at >= since && (is_master || !*needs_master) {
                traffic.served = Some(traffic.served.map_or(at, |first| first.min(at)));
            }
        }
        if shards.values().any(|traffic| traffic.is_failing && traffic.served.is_none()) {
            return ClientRecovery::Failing;
        }
        let last = shards.values().filter_map(|traffic| traffic.served).max();
        match last.filter(|_| shards.get(&window.victim).is_some_and(|it| it.served.is_some())) {
            Some(last) => ClientRecovery::After(last.since(window.recovered)),
            None => ClientRecovery::Silent,
        }
    }
}
