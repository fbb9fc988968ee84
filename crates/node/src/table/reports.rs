//! The failure reports that a node has received (§6.4).
//!
//! When a zone of a 1,000-node cluster fails, every node stores about 100,000 reports, and each
//! packet refreshes hundreds from one reporter. The times therefore form a matrix with a row for
//! each reporter, so that a packet touches only one short array.

use std::collections::BTreeMap;

use crate::table::PeerIx;
use crate::table::peer_map::PeerMap;
use sim_store::time::Millis;

/// The cell of a report that does not exist.
const ABSENT: i32 = i32::MIN;
/// The cell of a report whose time is in [`FailureReports::distant`].
const DISTANT: i32 = i32::MIN + 1;
/// Rows grow by this many cells, because doubling would waste gigabytes in a large cluster.
const ROW_STEP: usize = 16;

/// A master's report that a node is failing (§6.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailReport {
    pub reporter: PeerIx,
    /// The time at which the report was last refreshed.
    pub time: Millis,
}

#[derive(Debug, Clone, Default)]
pub(super) struct FailureReports {
    /// The position of a suspect in this map is its column.
    suspects: PeerMap<Suspect>,
    rows: PeerMap<Row>,
    /// The times that are over 24 days from the base of their row, by suspect and reporter.
    distant: BTreeMap<(PeerIx, PeerIx), Millis>,
}

#[derive(Debug, Clone, Default)]
struct Suspect {
    /// In order of arrival.
    reporters: Vec<PeerIx>,
    /// A lower bound on the times of the reports.
    oldest: Millis,
}

#[derive(Debug, Clone)]
struct Row {
    base: Millis,
    /// The time of the report about each suspect, in milliseconds after `base`.
    cells: Vec<i32>,
}

impl FailureReports {
    #[inline]
    pub(super) fn reporters(&self, suspect: PeerIx) -> &[PeerIx] {
        self.suspects.get(suspect).map_or(&[], |entry| &entry.reporters)
    }

    #[inline]
    pub(super) fn time(&self, suspect: PeerIx, reporter: PeerIx) -> Option<Millis> {
        let row = self.rows.get(reporter)?;
        match *row.cells.get(self.suspects.position(suspect)?)? {
            ABSENT => None,
            DISTANT => Some(self.distant[&(suspect, reporter)]),
            offset => Some(row.base + Millis(offset.into())),
        }
    }

    /// Adds or refreshes a report. Returns true if it is new.
    #[inline]
    pub(super) fn put(
        &mut self,
        suspect: PeerIx,
        FailReport { reporter, time }: FailReport,
    ) -> bool {
        let (column, entry) = self.suspects.entry(suspect, Suspect::default);
        let (_, row) = self.rows.entry(reporter, || Row { base: time, cells: Vec::new() });
        if row.cells.len() <= column {
            let len = (column + 1).next_multiple_of(ROW_STEP);
            row.cells.reserve_exact(len - row.cells.len());
            row.cells.resize(len, ABSENT);
        }

        let is_new = row.cells[column] == ABSENT;
        row.cells[column] = match i32::try_from((time - row.base).0) {
            Ok(offset) if offset > DISTANT => offset,
            _ => {
                self.distant.insert((suspect, reporter), time);
                DISTANT
            }
        };

        if entry.reporters.is_empty() || time < entry.oldest {
            entry.oldest = time;
        }
        if is_new {
            entry.reporters.push(reporter);
        }
        is_new
    }

    /// Removes a report. Returns true if there was one.
    #[inline]
    pub(super) fn remove(&mut self, suspect: PeerIx, reporter: PeerIx) -> bool {
        let Some(column) = self.suspects.position(suspect) else { return false };
        let cell = self.rows.get_mut(reporter).and_then(|row| row.cells.get_mut(column));
        let Some(cell) = cell.filter(|cell| **cell != ABSENT) else { return false };

        *cell = ABSENT;
        let entry = self.suspects.get_mut(suspect).expect("the suspect has a column");
        let position = entry.reporters.iter().position(|&other| other == reporter);
        entry.reporters.remove(position.expect("a stored report is listed"));
        true
    }

    /// Returns false if no report about `suspect` is older than `cutoff`. False positives are
    /// possible.
    #[inline]
    pub(super) fn may_have_older(&self, suspect: PeerIx, cutoff: Millis) -> bool {
        self.suspects.get(suspect).is_some_and(|entry| entry.oldest < cutoff)
    }

    /// Removes the reports that are older than `cutoff`, and returns their reporters.
    pub(super) fn remove_older(&mut self, suspect: PeerIx, cutoff: Millis) -> Vec<PeerIx> {
        let mut expired = Vec::new();
        let mut oldest = Millis(i64::MAX);
        for &reporter in self.reporters(suspect) {
            let time = self.time(suspect, reporter).expect("a listed report is stored");
            if time < cutoff {
                expired.push(reporter);
            } else {
                oldest = oldest.min(time);
            }
        }

        for &reporter in &expired {
            self.remove(suspect, reporter);
        }
        if let Some(entry) = self.suspects.get_mut(suspect) {
            entry.oldest = oldest;
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::rng::{Purpose, Seed};

    #[test]
    fn the_matrix_behaves_like_a_list_for_each_suspect() {
        let mut rng = Seed(1).small_stream(Purpose::Plan, 0, 0);
        let mut reports = FailureReports::default();
        let mut lists = vec![Vec::<FailReport>::new(); 20];
        for _ in 0..5_000 {
            let suspect = PeerIx(rng.below(20) as u16);
            let reporter = PeerIx(rng.below(6) as u16);
            // The large steps stand for jumps of the clock.
            let time = Millis((i64::from(rng.below(4)) << 31) + i64::from(rng.below(3)));
            let list = &mut lists[suspect.index()];
            let position = list.iter().position(|report| report.reporter == reporter);

            match rng.below(8) {
                0 => {
                    list.retain(|report| report.time >= time);
                    if reports.may_have_older(suspect, time) {
                        reports.remove_older(suspect, time);
                    }
                }
                1 | 2 => {
                    list.retain(|report| report.reporter != reporter);
                    assert_eq!(reports.remove(suspect, reporter), position.is_some());
                }
                _ => {
                    match position {
                        Some(position) => list[position].time = time,
                        None => list.push(FailReport { reporter, time }),
                    }
                    assert_eq!(
                        reports.put(suspect, FailReport { reporter, time }),
                        position.is_none()
                    );
                }
            }

            let stored =
                reports.reporters(suspect).iter().map(|&by| (by, reports.time(suspect, by)));
            assert!(stored.eq(list.iter().map(|report| (report.reporter, Some(report.time)))));
        }
    }
}
