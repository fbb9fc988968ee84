//! Decides whether each kind of work resumed after a fault.
//!
//! Silence alone means nothing: a setup command is never sent again, and attempts to connect to a
//! closed port are invisible. The run without a fault shows which work the program keeps doing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::traffic::attempts::COMPLETION_GRACE;
use crate::traffic::work::{WorkFailure, WorkKind, WorkProfile, WorkRecord, WorkScope};
use sim_core::Span;

/// Work is frequent if the run is this many times as long as its longest pause. Rarer work may be
/// absent by chance, unless it is periodic.
const FREQUENCY_FACTOR: u64 = 6;
/// The number of events that make a series.
const SERIES_MIN: u64 = 4;
/// An operation with more key patterns than this probably has IDs without digits in its keys.
const PATTERNS_MAX: usize = 8;
/// Work that ends this early in the baseline counts as the program's setup.
const SETUP_TIME: Span = Span::secs(2);

/// Whether the clients resumed their work after a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkRecovery {
    /// All work succeeded again, this long after the cluster had recovered.
    After(Span),
    Failing(Vec<StalledWork>),
    /// This work did not resume, but the program may have had a reason.
    Inconclusive(Vec<StalledWork>),
    /// Nothing was sent for the victim's shard. The clients may have had nothing to send.
    NoTraffic,
}

/// A kind of work that did not resume. It is displayed as a clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StalledWork {
    kind: WorkKind,
    symptom: StallSymptom,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum StallSymptom {
    /// There was no success in the recovered cluster. Holds the result of the last attempt.
    NoSuccess(Option<WorkFailure>),
    KeepsFailing(WorkFailure),
    StoppedAgain,
    FewerListeners {
        found: usize,
        baseline: usize,
    },
    PartlyStuck,
}

impl fmt::Display for StalledWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = &self.kind;
        match &self.symptom {
            StallSymptom::NoSuccess(None) => write!(f, "{kind} did not resume"),
            StallSymptom::NoSuccess(Some(failure)) => write!(f, "{kind} last got {failure}"),
            StallSymptom::KeepsFailing(failure) => write!(f, "{kind} kept getting {failure}"),
            StallSymptom::StoppedAgain => write!(f, "{kind} stopped"),
            StallSymptom::FewerListeners { found, baseline } => {
                write!(f, "{kind} continued on {found} of {baseline} connections")
            }
            StallSymptom::PartlyStuck => {
                write!(f, "{kind} slowed down while a connection waited for the old master")
            }
        }
    }
}

impl fmt::Display for WorkFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WorkFailure::NoReply => f.write_str("no reply"),
            WorkFailure::Refusal(code) | WorkFailure::Error(code) => f.write_str(code),
        }
    }
}

enum WorkStatus {
    Recovered,
    Inconclusive(StallSymptom),
    Failing(StallSymptom),
}

/// The judgements of all kinds of work in a run.
#[derive(Default)]
struct WorkStatuses {
    failing: Vec<StalledWork>,
    inconclusive: Vec<StalledWork>,
    /// When the slowest of the other kinds resumed.
    last_resumed: u64,
}

impl WorkStatuses {
    fn add(&mut self, kind: &WorkKind, comparison: &WorkComparison<'_>) {
        match comparison.evaluate() {
            WorkStatus::Recovered => {
                self.last_resumed = self.last_resumed.max(comparison.resumed_at().unwrap_or(0));
            }
            WorkStatus::Inconclusive(symptom) => {
                self.inconclusive.push(StalledWork { kind: kind.clone(), symptom });
            }
            WorkStatus::Failing(symptom) => {
                self.failing.push(StalledWork { kind: kind.clone(), symptom });
            }
        }
    }
}

impl WorkProfile {
    /// Compares this run with the run without a fault. `has_finished` is true if the program exited
    /// successfully by itself in both.
    #[must_use]
    pub fn recovery(&self, baseline: &WorkProfile, has_finished: bool) -> WorkRecovery {
        let WorkStatuses { mut failing, mut inconclusive, last_resumed } =
            self.evaluate_kinds(baseline, has_finished);

        // The scopes overlap, so one of them is enough to name an operation.
        for stalled in [&mut failing, &mut inconclusive] {
            stalled.dedup_by(|later, first| later.kind.operation == first.kind.operation);
        }
        if !failing.is_empty() {
            return WorkRecovery::Failing(failing);
        }
        if !inconclusive.is_empty() {
            return WorkRecovery::Inconclusive(inconclusive);
        }

        let Some(victim_resumed) = self.victim_resumed else { return WorkRecovery::NoTraffic };
        WorkRecovery::After(Span(victim_resumed.max(last_resumed) - self.recovered))
    }

    /// Compares each kind of work in this run with the same kind in the baseline.
    ///
    /// A kind of work is one operation within a scope: all keys, a shard, a key pattern or a key.
    /// The baseline is a run without a fault.
    fn evaluate_kinds(&self, baseline: &WorkProfile, has_finished: bool) -> WorkStatuses {
        let usual = baseline.records_by_kind();
        let pattern_counts = baseline.pattern_counts();
        let routine_failures = baseline.routine_failures();
        let with_new_keys = self.operations_with_new_keys(&usual);

        // Keys may differ between runs, but operations do not, so a missing one is judged too.
        let empty_record = WorkRecord::default();
        let mut records = self.records_by_kind();
        for &kind in usual.keys().filter(|kind| kind.scope == WorkScope::All) {
            records.entry(kind).or_insert(&empty_record);
        }

        let mut statuses = WorkStatuses::default();
        for (kind, fault_record) in records {
            let operation = &kind.operation;
            let last_failure = fault_record.last_failure.as_ref();
            let pattern_count = pattern_counts.get(operation).copied().unwrap_or(0);
            let comparison = WorkComparison {
                scope: &kind.scope,
                fault_record,
                baseline_record: usual.get(kind).copied().unwrap_or(&empty_record),
                new_failure: last_failure
                    .filter(|&failure| !routine_failures.contains(&(operation, failure))),
                run: self,
                baseline,
                has_finished,
                has_few_patterns: pattern_count <= PATTERNS_MAX,
                has_new_keys: with_new_keys.contains(operation),
            };
            statuses.add(kind, &comparison);
        }
        statuses
    }

    fn records_by_kind(&self) -> BTreeMap<&WorkKind, &WorkRecord> {
        self.kinds.iter().map(|(kind, record)| (kind, record)).collect()
    }

    /// Returns the number of key patterns of each operation.
    fn pattern_counts(&self) -> BTreeMap<&String, usize> {
        let mut counts = BTreeMap::new();
        for (kind, _) in &self.kinds {
            if matches!(kind.scope, WorkScope::Pattern(_)) {
                *counts.entry(&kind.operation).or_default() += 1;
            }
        }
        counts
    }

    /// Returns the operations that went on with a pattern or a shard that is not in `usual`.
    fn operations_with_new_keys(
        &self,
        usual: &BTreeMap<&WorkKind, &WorkRecord>,
    ) -> BTreeSet<&String> {
        let mut operations = BTreeSet::new();
        for (kind, record) in &self.kinds {
            let is_new = record.successes.first > 0 && !usual.contains_key(kind);
            if is_new && record.resumed.is_some() && !matches!(kind.scope, WorkScope::Key(_)) {
                operations.insert(&kind.operation);
            }
        }
        operations
    }

    /// Returns the recurring failures, each with its operation. A code such as ERR has many causes,
    /// so it is only routine for the operation that gets it.
    fn routine_failures(&self) -> BTreeSet<(&String, &WorkFailure)> {
        let recurring = self.kinds.iter().filter(|(_, record)| record.failures.count > 1);
        recurring
            .filter_map(|(kind, record)| Some((&kind.operation, record.last_failure.as_ref()?)))
            .collect()
    }

    /// Returns how long the clients ran after the cluster had recovered.
    fn time_after_recovery(&self) -> u64 {
        self.ended - self.recovered
    }
}

/// One kind of work in a run with a fault (`found`) and in the baseline (`usual`).
struct WorkComparison<'a> {
    scope: &'a WorkScope<String>,
    fault_record: &'a WorkRecord,
    baseline_record: &'a WorkRecord,
    /// The last failure, unless the operation also keeps getting it in the baseline.
    new_failure: Option<&'a WorkFailure>,
    run: &'a WorkProfile,
    baseline: &'a WorkProfile,
    has_finished: bool,
    has_few_patterns: bool,
    /// True if the operation has moved on to keys that it does not use in the baseline.
    has_new_keys: bool,
}

impl WorkComparison<'_> {
    /// Decides whether the client resumed this kind of work after the fault, compared to the
    /// baseline run.
    fn evaluate(&self) -> WorkStatus {
        if let Some(failure) = self.persistent_failure() {
            let symptom = StallSymptom::KeepsFailing(failure.clone());
            // A program may expect an error, such as BUSYGROUP when it repeats its setup.
            if matches!(failure, WorkFailure::Error(_)) && !self.is_ongoing() {
                return WorkStatus::Inconclusive(symptom);
            }
            return WorkStatus::Failing(symptom);
        }

        if self.has_finished && !self.has_work_left() {
            return WorkStatus::Recovered;
        }
        if self.fault_record.resumed.is_none() {
            return self.evaluate_absence();
        }
        // The work has resumed. If it is irregular anyway, a later pause proves nothing.
        if !self.is_steady() {
            return WorkStatus::Recovered;
        }

        if self.has_stopped_again() {
            return self.evaluate_silence(StallSymptom::StoppedAgain);
        }
        self.evaluate_workers()
    }

    /// Returns true if the run ends with a much longer pause than the baseline explains.
    fn has_stopped_again(&self) -> bool {
        let silence = self.run.ended.saturating_sub(self.fault_record.successes.last);
        let baseline_silence =
            self.baseline.ended.saturating_sub(self.baseline_record.successes.last);
        let allowed =
            3 * self.baseline_record.successes.longest_gap + baseline_silence + COMPLETION_GRACE.0;
        silence > allowed.max(self.run.time_after_recovery() / 2)
    }

    /// Judges work that never succeeded in the recovered cluster.
    fn evaluate_absence(&self) -> WorkStatus {
        let symptom = StallSymptom::NoSuccess(self.fault_record.last_failure.clone());
        if self.is_steady() {
            return self.evaluate_silence(symptom);
        }

        // Chance does not explain an error reply, however rare the work is. The exception is work
        // that only occurs during the program's setup, which may expect an error when repeated.
        let baseline_successes = &self.baseline_record.successes;
        let outlasts_setup = baseline_successes.last > SETUP_TIME.0;
        let has_new_error = matches!(self.new_failure, Some(WorkFailure::Error(_)));
        if has_new_error && outlasts_setup && self.fault_record.failures.count > 0 {
            return WorkStatus::Inconclusive(symptom);
        }

        // Rare work may be absent from some keys by chance, and a batch may have run to its end.
        let has_broad_scope = match self.scope {
            WorkScope::All => true,
            WorkScope::Pattern(_) => self.has_few_patterns,
            WorkScope::Shard(_) | WorkScope::Key(_) => false,
        };
        let should_continue = self.is_ongoing() && !self.declines_in_baseline();
        let is_cut_short = outlasts_setup && self.is_less_than_half_done();
        if has_broad_scope && (is_cut_short || should_continue || self.fault_record.is_stuck) {
            return WorkStatus::Inconclusive(symptom);
        }
        WorkStatus::Recovered
    }

    /// Returns true if the work fades by itself in the baseline, as filling a cache does.
    fn declines_in_baseline(&self) -> bool {
        4 * self.baseline_record.late_successes < self.baseline_record.successes.count
    }

    /// Returns true if this run completed less than half of a long series in the baseline.
    fn is_less_than_half_done(&self) -> bool {
        let usual = self.baseline_record.successes.count;
        usual >= 2 * SERIES_MIN && 2 * self.fault_record.successes.count < usual
    }

    /// Judges work that is regular in the baseline run, but has ceased after the fault. The result
    /// is `Inconclusive` if the silence may be harmless, and `Failing` otherwise.
    fn evaluate_silence(&self, symptom: StallSymptom) -> WorkStatus {
        let may_be_usual_pause =
            self.run.time_after_recovery() < 2 * self.baseline_record.successes.longest_gap;
        if may_be_usual_pause {
            return WorkStatus::Inconclusive(symptom);
        }
        let ends_in_failures =
            self.fault_record.failures.count > 1 && self.fault_record.settled.is_none();
        if ends_in_failures {
            return WorkStatus::Failing(symptom);
        }

        // A key may be named after the current minute, or after the worker that holds a lock.
        let may_use_other_keys = match self.scope {
            WorkScope::All => false,
            WorkScope::Pattern(_) | WorkScope::Shard(_) => self.has_new_keys,
            WorkScope::Key(_) => self.baseline_record.concurrent_listeners == 0,
        };
        // A client that insists on WAIT cannot go on while the new master has no replica.
        if may_use_other_keys || !self.has_work_left() || self.run.lacks_replicas {
            return WorkStatus::Inconclusive(symptom);
        }
        WorkStatus::Failing(symptom)
    }

    /// Looks for a stalled worker among several that do the same work.
    fn evaluate_workers(&self) -> WorkStatus {
        let found = self.fault_record.late_listeners;
        let baseline = self.baseline_record.concurrent_listeners;
        // Channels of different shards may come to share a connection.
        let is_comparable = matches!(self.scope, WorkScope::Pattern(_) | WorkScope::Key(_));
        if is_comparable && found < baseline {
            let symptom = StallSymptom::FewerListeners { found, baseline };
            if self.fault_record.is_stuck {
                return WorkStatus::Failing(symptom);
            }
            return WorkStatus::Inconclusive(symptom);
        }

        // A client may also leave a connection open after it has moved on.
        if *self.scope == WorkScope::All && self.fault_record.is_stuck && self.has_slowed_down() {
            return WorkStatus::Inconclusive(StallSymptom::PartlyStuck);
        }
        WorkStatus::Recovered
    }

    /// Returns true if the work has settled at a clearly lower rate than in the baseline.
    fn has_slowed_down(&self) -> bool {
        let rate = self.fault_record.late_successes as f64 / self.run.time_after_recovery() as f64;
        let baseline_rate =
            self.baseline_record.late_successes as f64 / self.baseline.time_after_recovery() as f64;
        let is_settled = self
            .fault_record
            .settled
            .is_some_and(|at| at <= self.run.recovered + self.run.time_after_recovery() / 2);
        is_settled && rate < 0.8 * baseline_rate
    }

    /// Returns a failure that the baseline does not have, and that recurred until the end.
    fn persistent_failure(&self) -> Option<&WorkFailure> {
        let failures = &self.fault_record.failures;
        let failure = self.new_failure?;
        if failures.count < SERIES_MIN || failures.length() < self.run.time_after_recovery() / 2 {
            return None;
        }
        // A slow recovery also has a long series of failures, but all successes come after it.
        let is_over = self.fault_record.settled.is_some()
            && self.fault_record.settled == self.fault_record.resumed;
        let is_recent =
            failures.last + 2 * failures.longest_gap + COMPLETION_GRACE.0 >= self.run.ended;
        (is_recent && !is_over).then_some(failure)
    }

    /// Returns true if the work goes on throughout the baseline.
    fn is_ongoing(&self) -> bool {
        let usual = &self.baseline_record.successes;
        let slack = (2 * usual.longest_gap).max(self.baseline.ended / 5);
        usual.length() > self.baseline.ended / 3 && usual.last + slack >= self.baseline.ended
    }

    /// Returns true if the work is ongoing, and too regular to be absent by chance.
    fn is_steady(&self) -> bool {
        let usual = &self.baseline_record.successes;
        let is_frequent = usual.longest_gap * FREQUENCY_FACTOR <= usual.length();
        // The first interval may have begun before the fault, so it is left out.
        let is_periodic = usual.count > SERIES_MIN
            && !matches!(self.scope, WorkScope::Key(_))
            && usual.longest_gap * (usual.count - 2) <= usual.length();
        self.is_ongoing() && (is_frequent || is_periodic)
    }

    /// Returns true if the baseline shows that the program had more of this work to do.
    fn has_work_left(&self) -> bool {
        let usual = self.baseline_record.successes.count;
        let only_listens =
            self.baseline_record.late_listeners > 0 && self.baseline_record.late_successes == usual;
        only_listens || self.fault_record.successes.count < usual
    }

    /// Returns when the work resumed, if that depended on the fault rather than on its own schedule.
    fn resumed_at(&self) -> Option<u64> {
        if matches!(self.scope, WorkScope::Key(_)) || !self.is_steady() {
            return None;
        }
        if self.fault_record.failures.count > 0 && self.baseline_record.failures.count == 0 {
            return self.fault_record.settled;
        }

        let resumed = self.fault_record.resumed?;
        let pause = self.baseline_record.successes.longest_gap;
        let is_delayed = pause < COMPLETION_GRACE.0 || resumed > self.run.recovered + 2 * pause;
        is_delayed.then_some(resumed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::traffic::work::EventSeries;

    const SECOND: u64 = 1_000_000;

    /// Returns a run of 30 s that recovers after 5 s, with ten SETs a second until `last`.
    fn profile(last: u64, resumed: Option<u64>) -> WorkProfile {
        let kind = WorkKind { operation: "SET".to_owned(), scope: WorkScope::All };
        let longest_gap = SECOND / 10;
        let successes = EventSeries { count: last / longest_gap, first: 0, last, longest_gap };
        WorkProfile {
            kinds: vec![(kind, WorkRecord { successes, resumed, ..WorkRecord::default() })],
            recovered: 5 * SECOND,
            ended: 30 * SECOND,
            victim_resumed: resumed,
            lacks_replicas: false,
        }
    }

    fn recovery(run: &WorkProfile) -> WorkRecovery {
        run.recovery(&profile(30 * SECOND, Some(5 * SECOND)), false)
    }

    #[test]
    fn recovery_is_timed_from_that_of_the_cluster() {
        let run = profile(30 * SECOND, Some(7 * SECOND));
        assert_eq!(recovery(&run), WorkRecovery::After(Span::secs(2)));
    }

    #[test]
    fn steady_work_that_ceases_is_failing() {
        for (run, expected) in [
            (profile(SECOND, None), "SET did not resume"),
            (profile(8 * SECOND, Some(7 * SECOND)), "SET stopped"),
        ] {
            let WorkRecovery::Failing(stalled) = recovery(&run) else { panic!("{expected}") };
            assert_eq!(stalled[0].to_string(), expected);
        }
    }

    #[test]
    fn silence_after_a_failed_wait_is_only_doubtful() {
        let run = WorkProfile { lacks_replicas: true, ..profile(SECOND, None) };
        std::assert_matches!(recovery(&run), WorkRecovery::Inconclusive(_));
    }
}
