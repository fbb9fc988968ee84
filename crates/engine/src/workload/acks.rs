//! Detects lost writes from replies alone, for servers whose data cannot be inspected.
//!
//! A write is considered lost if a later write returns the same value, or if the key ends up with a
//! lower value. The cause of the loss cannot be determined.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::workload::event::{Cause, Event};
use crate::workload::history::Loss;
use crate::workload::summary::Summary;
use sim_store::time::Time;

/// The acknowledged writes of a workload.
#[derive(Debug, Clone, Default)]
pub struct AckLog {
    /// The values returned by each key's acknowledged writes, in ascending order. Writes known to
    /// be lost are removed.
    acknowledged: BTreeMap<String, Vec<u32>>,
    losses: Vec<Loss>,
}

impl AckLog {
    pub(crate) fn acknowledge(&mut self, key: &[u8], value: u32) {
        let key = String::from_utf8_lossy(key);
        let values = self.acknowledged.entry(key.to_string()).or_default();
        lose_from(&key, values, value, &mut self.losses);
        values.push(value);
    }

    /// Adds the counts of kept and lost writes to a summary. `read` returns a key's current value,
    /// or `None` if no node serves it.
    pub fn audit(
        mut self,
        summary: &mut Summary,
        at: Time,
        mut read: impl FnMut(&str) -> Option<u32>,
    ) {
        for (key, mut values) in self.acknowledged {
            let Some(value) = read(&key) else {
                summary.unknown += values.len() as u64;
                continue;
            };
            lose_from(&key, &mut values, value.saturating_add(1), &mut self.losses);
            summary.kept += values.len() as u64;
            summary.applied += u64::from(value).saturating_sub(values.len() as u64);
        }
        let lost = self.losses.len() as u64;
        summary.events = vec![Event { at, cause: Cause::Unseen(NodeNo(0)), lost }];
        summary.losses = self.losses;
    }
}

/// Marks all writes with a value of `first` or higher as lost.
fn lose_from(key: &str, values: &mut Vec<u32>, first: u32, losses: &mut Vec<Loss>) {
    let lost = values.drain(values.partition_point(|&value| value < first)..);
    let loss = |value| Loss { key: key.to_owned(), value, acknowledged: None, event: 0 };
    losses.extend(lost.map(loss));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_value_means_lost_write() {
        let (mut log, mut summary) = (AckLog::default(), Summary::default());
        for value in [1, 2, 3, 2, 3, 4] {
            log.acknowledge(b"key", value);
        }
        assert_eq!(log.losses.len(), 2);
        log.acknowledge(b"unserved", 1);
        log.audit(&mut summary, Time::ZERO, |key| (key == "key").then_some(3));
        let Summary { kept, applied, unknown, .. } = summary;
        assert_eq!((kept, summary.losses.len(), applied, unknown), (3, 3, 0, 1));
    }
}
