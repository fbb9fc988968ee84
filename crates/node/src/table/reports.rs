//! The failure reports that a node has received (§6.4).
//!
//! When a zone of a 1,000-node cluster fails, every node stores about 100,000 reports, and each
//! packet adds or refreshes hundreds from one reporter. The reports therefore form a matrix with a
//! row for each reporter, so that a packet touches only one short array. The reports of one packet
//! form a batch and share a timestamp.

use std::collections::BTreeMap;

use crate::table::PeerIx;
use crate::table::peer_map::PeerMap;
use sim_core::Millis;

/// Rows grow by this many cells, because doubling would waste gigabytes in a large cluster.
const ROW_STEP: usize = 32;
/// The number of batches that a new row has room for.
const MIN_BATCHES: usize = 8;
/// The maximum number of batches per row. The remaining values of a byte mark special cells.
const MAX_BATCHES: usize = 254;

/// A master's report that a node is failing (§6.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailReport {
    pub reporter: PeerIx,
    /// The time at which the report was last refreshed.
    pub(crate) time: Millis,
}

#[derive(Debug, Clone, Default)]
pub(super) struct FailureReports {
    /// The position of a suspect in this map is its column.
    suspects: PeerMap<Suspect>,
    rows: PeerMap<ReporterRow>,
    /// The reports whose row had no room for their batch, by column and reporter.
    overflow: BTreeMap<(usize, PeerIx), ReportStamp>,
    batch: Option<ReportBatch>,
    /// The earliest time of any report so far. Checking it first saves a cache miss.
    earliest: Millis,
}

#[derive(Debug, Clone, Default)]
struct Suspect {
    count: u32,
    /// A lower bound on the times of the reports.
    oldest: Millis,
}

/// Consecutive reports with the same reporter and time.
#[derive(Debug, Clone, Copy)]
struct ReportBatch {
    report: FailReport,
    sequence: u64,
    /// The index in the reporter's row, or `None` if the row is full.
    index: Option<u8>,
}

#[derive(Debug, Clone, Copy)]
struct ReportStamp {
    /// The sequence number of the batch. A report keeps the number of the batch that added it.
    sequence: u64,
    time: Millis,
}

/// A report, as the indices of the batches that added it and last refreshed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ReportCell {
    added: u8,
    refreshed: u8,
}

impl ReportCell {
    const ABSENT: ReportCell = ReportCell { added: u8::MAX, refreshed: u8::MAX };
    /// The report is in [`FailureReports::overflow`].
    const OVERFLOW: ReportCell = ReportCell { added: u8::MAX - 1, refreshed: u8::MAX - 1 };

    #[inline]
    fn has_batches(self) -> bool {
        usize::from(self.added) < MAX_BATCHES
    }
}

#[derive(Debug, Clone)]
struct ReporterRow {
    reporter: PeerIx,
    batches: Vec<ReportStamp>,
    /// Indexed by column.
    cells: Vec<ReportCell>,
}

impl ReporterRow {
    fn new(reporter: PeerIx) -> ReporterRow {
        ReporterRow { reporter, batches: Vec::with_capacity(MIN_BATCHES), cells: Vec::new() }
    }

    /// Adds a batch and returns its index, or `None` if the row is full.
    fn add_batch(&mut self, stamp: ReportStamp) -> Option<u8> {
        if self.batches.len() == self.batches.capacity().min(MAX_BATCHES) {
            self.remove_unused_batches();
            // The spare room amortises the scan.
            self.batches.reserve(self.batches.len());
        }
        if self.batches.len() == MAX_BATCHES {
            return None;
        }
        self.batches.push(stamp);
        Some((self.batches.len() - 1) as u8)
    }

    fn remove_unused_batches(&mut self) {
        let mut is_used = [false; 256];
        for cell in &self.cells {
            is_used[usize::from(cell.added)] = true;
            is_used[usize::from(cell.refreshed)] = true;
        }

        let mut new_indices = [0; 256];
        let mut kept = 0;
        for old in (0..self.batches.len()).filter(|&old| is_used[old]) {
            self.batches[kept] = self.batches[old];
            new_indices[old] = kept as u8;
            kept += 1;
        }
        self.batches.truncate(kept);

        for cell in self.cells.iter_mut().filter(|cell| cell.has_batches()) {
            cell.added = new_indices[usize::from(cell.added)];
            cell.refreshed = new_indices[usize::from(cell.refreshed)];
        }
    }

    #[cold]
    fn widen(&mut self, columns: usize) {
        self.cells.reserve_exact(columns.next_multiple_of(ROW_STEP) - self.cells.len());
        self.cells.resize(columns, ReportCell::ABSENT);
    }
}

impl FailureReports {
    #[inline]
    pub(super) fn count(&self, suspect: PeerIx) -> u32 {
        self.suspects.get(suspect).map_or(0, |entry| entry.count)
    }

    /// Returns the reports about `suspect` from the selected reporters, in order of arrival.
    pub(super) fn list(
        &self,
        suspect: PeerIx,
        is_selected: impl Fn(PeerIx) -> bool,
    ) -> Vec<FailReport> {
        sort_by_arrival(self.column(suspect, is_selected).collect())
    }

    fn column(
        &self,
        suspect: PeerIx,
        is_selected: impl Fn(PeerIx) -> bool,
    ) -> impl Iterator<Item = (PeerIx, ReportStamp)> {
        let column = self.suspects.position(suspect);
        let rows = self.rows.values().iter().filter(move |row| is_selected(row.reporter));
        rows.filter_map(move |row| Some((row.reporter, self.stamp(row, column?)?)))
            .take(self.count(suspect) as usize)
    }

    #[inline]
    fn stamp(&self, row: &ReporterRow, column: usize) -> Option<ReportStamp> {
        match *row.cells.get(column)? {
            ReportCell::ABSENT => None,
            ReportCell::OVERFLOW => Some(self.overflow[&(column, row.reporter)]),
            ReportCell { added, refreshed } => Some(ReportStamp {
                sequence: row.batches[usize::from(added)].sequence,
                time: row.batches[usize::from(refreshed)].time,
            }),
        }
    }

    /// Adds or refreshes a report. Returns true if it is new.
    #[inline]
    pub(super) fn upsert(&mut self, suspect: PeerIx, report: FailReport) -> bool {
        let batch = match self.batch {
            Some(batch) if batch.report == report => batch,
            _ => self.start_batch(report),
        };

        let columns = self.suspects.values().len();
        let (column, entry) = self.suspects.entry(suspect, Suspect::default);
        let row = self.rows.get_mut(report.reporter).expect("a batch has a row");
        if row.cells.len() <= column {
            row.widen(columns.max(column + 1));
        }

        let cell = &mut row.cells[column];
        let is_new = *cell == ReportCell::ABSENT;
        if entry.count == 0 || report.time < entry.oldest {
            entry.oldest = report.time;
        }
        entry.count += u32::from(is_new);

        match batch.index {
            Some(index) if is_new => *cell = ReportCell { added: index, refreshed: index },
            Some(index) if cell.has_batches() => cell.refreshed = index,
            _ => self.put_in_overflow(column, batch),
        }
        is_new
    }

    #[inline(never)]
    fn start_batch(&mut self, report: FailReport) -> ReportBatch {
        if self.batch.is_none() || report.time < self.earliest {
            self.earliest = report.time;
        }

        let sequence = self.batch.map_or(0, |previous| previous.sequence + 1);
        let (_, row) = self.rows.entry(report.reporter, || ReporterRow::new(report.reporter));
        let index = row.add_batch(ReportStamp { sequence, time: report.time });
        *self.batch.insert(ReportBatch { report, sequence, index })
    }

    #[cold]
    fn put_in_overflow(&mut self, column: usize, batch: ReportBatch) {
        let FailReport { reporter, time } = batch.report;
        let stored = self.rows.get(reporter).and_then(|row| self.stamp(row, column));
        let sequence = stored.map_or(batch.sequence, |stamp| stamp.sequence);
        self.overflow.insert((column, reporter), ReportStamp { sequence, time });
        self.rows.get_mut(reporter).expect("a batch has a row").cells[column] =
            ReportCell::OVERFLOW;
    }

    /// Removes a report. Returns true if there was one.
    #[inline]
    pub(super) fn remove(&mut self, suspect: PeerIx, reporter: PeerIx) -> bool {
        let Some(row) = self.rows.get_mut(reporter) else { return false };
        let Some(column) = self.suspects.position(suspect) else { return false };
        let Some(cell) = row.cells.get_mut(column) else { return false };
        if *cell == ReportCell::ABSENT {
            return false;
        }

        if *cell == ReportCell::OVERFLOW {
            self.overflow.remove(&(column, reporter));
        }
        *cell = ReportCell::ABSENT;
        self.suspects.get_mut(suspect).expect("the suspect has a column").count -= 1;
        true
    }

    /// Returns false if no report about `suspect` is older than `cutoff`. False positives are
    /// possible.
    #[inline]
    pub(super) fn may_have_older(&self, suspect: PeerIx, cutoff: Millis) -> bool {
        self.earliest < cutoff
            && self.suspects.get(suspect).is_some_and(|entry| entry.oldest < cutoff)
    }

    /// Removes the reports that are older than `cutoff`, and returns them in order of arrival.
    pub(super) fn remove_older(&mut self, suspect: PeerIx, cutoff: Millis) -> Vec<FailReport> {
        let mut expired = Vec::new();
        let mut oldest = Millis(i64::MAX);
        for (reporter, stamp) in self.column(suspect, |_| true) {
            if stamp.time < cutoff {
                expired.push((reporter, stamp));
            } else {
                oldest = oldest.min(stamp.time);
            }
        }

        for &(reporter, _) in &expired {
            self.remove(suspect, reporter);
        }
        if let Some(entry) = self.suspects.get_mut(suspect) {
            entry.oldest = oldest;
        }
        sort_by_arrival(expired)
    }

    /// Asserts that a suspect's count and time bound match its cells.
    pub(super) fn audit(&self, suspect: PeerIx) {
        let Some(column) = self.suspects.position(suspect) else { return };
        let entry = &self.suspects.values()[column];
        let mut count = 0;
        for stamp in self.rows.values().iter().filter_map(|row| self.stamp(row, column)) {
            assert!(entry.oldest <= stamp.time, "wrong lower bound on report times");
            count += 1;
        }
        assert_eq!(entry.count, count, "wrong report count");
    }
}

fn sort_by_arrival(mut reports: Vec<(PeerIx, ReportStamp)>) -> Vec<FailReport> {
    reports.sort_unstable_by_key(|(_, stamp)| stamp.sequence);
    reports.iter().map(|&(reporter, stamp)| FailReport { reporter, time: stamp.time }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{RngPurpose, Seed};

    #[test]
    fn the_matrix_behaves_like_a_list_for_each_suspect() {
        assert!(compare_with_lists(20, 6).overflow.is_empty());
    }

    #[test]
    fn a_full_row_loses_no_report() {
        assert!(!compare_with_lists(400, 2).overflow.is_empty());
    }

    #[test]
    #[should_panic(expected = "wrong report count")]
    fn the_audit_detects_a_wrong_count() {
        let mut reports = FailureReports::default();
        reports.upsert(PeerIx(0), FailReport { reporter: PeerIx(1), time: Millis(1) });
        reports.suspects.get_mut(PeerIx(0)).unwrap().count = 0;
        reports.audit(PeerIx(0));
    }

    fn compare_with_lists(suspects: u32, reporters: u32) -> FailureReports {
        let mut rng = Seed(1).small_stream(RngPurpose::TestCase, 0, 0);
        let mut reports = FailureReports::default();
        let mut lists = vec![Vec::<FailReport>::new(); suspects as usize];
        for _ in 0..5_000 {
            let suspect = PeerIx(rng.below(suspects) as u16);
            let reporter = PeerIx(rng.below(reporters) as u16);
            // The large steps stand for jumps of the clock.
            let time = Millis((i64::from(rng.below(4)) << 31) + i64::from(rng.below(3)));
            let list = &mut lists[suspect.index()];
            let position = list.iter().position(|report| report.reporter == reporter);

            match rng.below(8) {
                0 => {
                    let expired: Vec<_> = list.extract_if(.., |old| old.time < time).collect();
                    assert!(expired.is_empty() || reports.may_have_older(suspect, time));
                    assert_eq!(reports.remove_older(suspect, time), expired);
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
                        reports.upsert(suspect, FailReport { reporter, time }),
                        position.is_none()
                    );
                }
            }

            assert_eq!(reports.list(suspect, |_| true), *list);
            reports.audit(suspect);
        }
        reports
    }
}
