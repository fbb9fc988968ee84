//! Client-side consistency checks. The client reads each key before incrementing it and compares
//! the value with the last reply.
//!
//! These checks detect fewer problems than the [audit](crate::workload::history). For example, an
//! unacknowledged write goes unnoticed if the client's retry succeeds.

use crate::workload::history::KeyNo;

/// The discrepancies that clients have observed.
#[derive(Debug, Clone, Default)]
pub(crate) struct ConsistencyChecks {
    /// The last acknowledged value of each key.
    last_acked: Vec<Option<u32>>,
    /// The number of acknowledged increments that were missing, summed over all reads.
    pub(crate) lost: u64,
    /// The number of unacknowledged increments that were present, summed over all reads.
    pub(crate) applied: u64,
}

impl ConsistencyChecks {
    /// Records the value returned by an acknowledged write.
    pub(crate) fn record_ack(&mut self, key: KeyNo, value: u32) {
        let index = key.0 as usize;
        if index >= self.last_acked.len() {
            self.last_acked.resize(index + 1, None);
        }
        self.last_acked[index] = Some(value);
    }

    /// Compares a read with the last acknowledged value.
    pub(crate) fn check_read(&mut self, key: KeyNo, value: u32) {
        let Some(&Some(expected)) = self.last_acked.get(key.0 as usize) else { return };
        self.lost += u64::from(expected.saturating_sub(value));
        self.applied += u64::from(value.saturating_sub(expected));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_are_compared_with_last_ack() {
        let mut checks = ConsistencyChecks::default();
        checks.check_read(KeyNo(3), 7);
        checks.record_ack(KeyNo(3), 8);
        checks.check_read(KeyNo(2), 5);
        checks.check_read(KeyNo(3), 8);
        assert_eq!((checks.lost, checks.applied), (0, 0));
        checks.check_read(KeyNo(3), 6);
        checks.check_read(KeyNo(3), 6);
        assert_eq!(
            (checks.lost, checks.applied),
            (4, 0),
            "both reads should count against the same ack"
        );
        checks.record_ack(KeyNo(3), 7);
        checks.check_read(KeyNo(3), 10);
        assert_eq!((checks.lost, checks.applied), (4, 3));
        checks.record_ack(KeyNo(3), 12);
        checks.check_read(KeyNo(3), 12);
        assert_eq!(
            (checks.lost, checks.applied),
            (4, 3),
            "a read that matches the last ack should change nothing"
        );
    }
}
