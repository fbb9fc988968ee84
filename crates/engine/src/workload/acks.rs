//! Detects lost writes from replies alone, for servers whose data cannot be inspected.
//!
//! A write is considered lost if a later write returns the same value, or if the key ends up with a
//! lower value. The replies do not reveal the cause of a loss.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::workload::event::{WriteLossCause, WriteLossEvent};
use crate::workload::history::WriteLoss;
use crate::workload::summary::WorkloadSummary;
use sim_core::{SharedSort, Time};

/// The acknowledged writes of a workload.
#[derive(Debug, Clone, Default)]
pub struct AckLog {
    /// Each key's acknowledged writes, in ascending order of their values. Writes known to be lost
    /// are removed.
    acknowledged: BTreeMap<String, Vec<Ack>>,
    lost: Vec<(String, Ack)>,
}

/// An acknowledged write: the value that it returned, the time, and the node that replied.
#[derive(Debug, Clone, Copy)]
pub struct Ack {
    pub value: u32,
    pub at: Time,
    pub node: NodeNo,
}

impl AckLog {
    pub(crate) fn acknowledge(&mut self, key: &[u8], ack: Ack) {
        let key = String::from_utf8_lossy(key);
        let acks = self.acknowledged.entry(key.to_string()).or_default();
        mark_lost_from(&key, acks, ack.value, &mut self.lost);
        acks.push(ack);
    }

    /// Returns the keys that have had a write acknowledged.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.acknowledged.keys().map(String::as_str)
    }

    /// Adds the counts of kept and lost writes to a summary. `read` returns a key's current value,
    /// or `None` if no node serves it.
    pub fn audit(self, summary: &mut WorkloadSummary, read: impl FnMut(&str) -> Option<u32>) {
        self.audit_with_causes(summary, read, |_, _| None);
    }

    /// Like [`AckLog::audit`], but `explain` returns the time and cause of a write's loss. Losses
    /// without a cause are grouped by the node that acknowledged them, and dated at the last one.
    pub fn audit_with_causes(
        mut self,
        summary: &mut WorkloadSummary,
        mut read: impl FnMut(&str) -> Option<u32>,
        explain: impl Fn(&str, Ack) -> Option<(Time, WriteLossCause)>,
    ) {
        summary.on_stopped_nodes = None;

        // A write is lost if it returned more than the key's final value.
        for (key, mut acks) in self.acknowledged {
            let Some(final_value) = read(&key) else {
                summary.unknown += acks.len() as u64;
                continue;
            };
            let first_lost = final_value.saturating_add(1);
            mark_lost_from(&key, &mut acks, first_lost, &mut self.lost);
            let kept = acks.len() as u64;
            summary.kept += kept;
            // Each write adds one, so the rest of the value comes from unacknowledged writes.
            summary.applied_unacked += u64::from(final_value).saturating_sub(kept);
        }

        // Attribute each lost write to an event.
        self.lost.shared_sort_by_key(|(_, ack)| ack.at);
        for (key, ack) in self.lost {
            let (at, cause) =
                explain(&key, ack).unwrap_or((ack.at, WriteLossCause::Unknown(ack.node)));
            let event = count_loss(&mut summary.events, at, cause);
            let acknowledged = Some((ack.at, ack.node));
            summary.losses.push(WriteLoss { key, value: ack.value, acknowledged, event });
        }
    }
}

/// Adds a lost write to its event, which is created if necessary. Returns the event's index.
fn count_loss(events: &mut Vec<WriteLossEvent>, at: Time, cause: WriteLossCause) -> usize {
    let is_unexplained = matches!(cause, WriteLossCause::Unknown(_));
    for (index, event) in events.iter_mut().enumerate() {
        if event.cause == cause && (event.at == at || is_unexplained) {
            event.at = at;
            event.lost += 1;
            return index;
        }
    }

    events.push(WriteLossEvent { at, cause, lost: 1 });
    events.len() - 1
}

/// Marks all writes with a value of `first` or higher as lost.
fn mark_lost_from(key: &str, acks: &mut Vec<Ack>, first: u32, lost: &mut Vec<(String, Ack)>) {
    let from = acks.partition_point(|ack| ack.value < first);
    lost.extend(acks.drain(from..).map(|ack| (key.to_owned(), ack)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_value_means_lost_write() {
        let (mut log, mut summary) = (AckLog::default(), WorkloadSummary::default());
        let ack = |value, by| Ack { value, at: Time(value.into()), node: NodeNo(by) };
        for (value, by) in [(1, 1), (2, 1), (3, 1), (2, 4), (3, 4), (4, 4)] {
            log.acknowledge(b"key", ack(value, by));
        }
        assert_eq!(log.lost.len(), 2);
        log.acknowledge(b"unserved", ack(1, 2));
        log.audit(&mut summary, |key| (key == "key").then_some(3));
        let WorkloadSummary { kept, applied_unacked, unknown, .. } = summary;
        assert_eq!((kept, summary.losses.len(), applied_unacked, unknown), (3, 3, 0, 1));
        let events: Vec<_> = summary.events.iter().map(|it| (it.cause, it.lost)).collect();
        assert_eq!(
            events,
            [(WriteLossCause::Unknown(NodeNo(1)), 2), (WriteLossCause::Unknown(NodeNo(4)), 1)]
        );
    }
}
