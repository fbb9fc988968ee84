//! Decides whether each kind of work resumed after a fault.
//!
//! Silence alone means nothing: a setup command is never sent again, and attempts to connect to a
//! closed port are invisible. The run without a fault shows which work the program keeps doing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::traffic::attempts::IN_PROGRESS;
use crate::traffic::work::{WorkFailure, WorkKind, WorkProfile, WorkRecord, WorkScope};
use sim_store::time::Span;

/// Work is frequent if the run is this many times as long as its longest pause. Rarer work may be
/// absent by chance, unless it is periodic.
const FREQUENT: u64 = 6;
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
    Doubtful(Vec<StalledWork>),
    /// Nothing was sent for the victim's shard. The clients may have had nothing to send.
    Silent,
}

/// A kind of work that did not resume. It is displayed as a clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StalledWork {
    kind: WorkKind,
    symptom: Symptom,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Symptom {
    /// There was no success in the recovered cluster. Holds the result of the last attempt.
    Absent(Option<WorkFailure>),
    KeepsFailing(WorkFailure),
    StoppedAgain,
    FewerListeners {
        found: usize,
        usual: usize,
    },
    PartlyStuck,
}

impl fmt::Display for StalledWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = &self.kind;
        match &self.symptom {
            Symptom::Absent(None) => write!(f, "{kind} did not resume"),
            Symptom::Absent(Some(failure)) => write!(f, "{kind} last got {failure}"),
            Symptom::KeepsFailing(failure) => write!(f, "{kind} kept getting {failure}"),
            Symptom::StoppedAgain => write!(f, "{kind} stopped"),
            Symptom::FewerListeners { found, usual } => {
                write!(f, "{kind} continued on {found} of {usual} connections")
            }
            Symptom::PartlyStuck => {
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

enum Judgement {
    Fine,
    Doubtful(Symptom),
    Failing(Symptom),
}

impl WorkProfile {
    /// Compares this run with the run without a fault. `has_finished` is true if the program exited
    /// successfully by itself in both.
    #[must_use]
    pub fn recovery(&self, baseline: &WorkProfile, has_finished: bool) -> WorkRecovery {
        let unseen = WorkRecord::default();
        let usual: BTreeMap<_, _> =
            baseline.kinds.iter().map(|(kind, record)| (kind, record)).collect();
        let mut found: BTreeMap<_, _> =
            self.kinds.iter().map(|(kind, record)| (kind, record)).collect();
        // Keys may differ between runs, but operations do not.
        for &kind in usual.keys().filter(|kind| kind.scope == WorkScope::All) {
            found.entry(kind).or_insert(&unseen);
        }
        let patterns = baseline.pattern_counts();
        let moved = self.operations_with_new_keys(&usual);
        let routine = baseline.routine_failures();

        let mut failing = Vec::new();
        let mut doubtful = Vec::new();
        let mut slowest = self.victim_resumed.unwrap_or(self.recovered);
        for (kind, found) in found {
            let is_routine = |failure| routine.contains(&(&kind.operation, failure));
            let comparison = Comparison {
                scope: &kind.scope,
                found,
                usual: usual.get(kind).unwrap_or(&&unseen),
                new_failure: found.last_failure.as_ref().filter(|&failure| !is_routine(failure)),
                run: self,
                baseline,
                has_finished,
                has_few_patterns: patterns.get(&kind.operation) <= Some(&PATTERNS_MAX),
                has_new_keys: moved.contains(&kind.operation),
            };
            let stalled = |symptom| StalledWork { kind: kind.clone(), symptom };
            match comparison.judge() {
                Judgement::Fine => slowest = slowest.max(comparison.resumed().unwrap_or(0)),
                Judgement::Doubtful(symptom) => doubtful.push(stalled(symptom)),
                Judgement::Failing(symptom) => failing.push(stalled(symptom)),
            }
        }

        // The scopes overlap, so one of them is enough to name an operation.
        for stalled in [&mut failing, &mut doubtful] {
            stalled.dedup_by(|later, first| later.kind.operation == first.kind.operation);
        }
        if !failing.is_empty() {
            return WorkRecovery::Failing(failing);
        }
        if !doubtful.is_empty() {
            return WorkRecovery::Doubtful(doubtful);
        }
        if self.victim_resumed.is_none() {
            return WorkRecovery::Silent;
        }
        WorkRecovery::After(Span(slowest - self.recovered))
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

    fn watched(&self) -> u64 {
        self.ended - self.recovered
    }
}

/// One kind of work in a run with a fault (`found`) and in the baseline (`usual`).
struct Comparison<'a> {
    scope: &'a WorkScope<String>,
    found: &'a WorkRecord,
    usual: &'a WorkRecord,
    /// The last failure, unless the operation also keeps getting it in the baseline.
    new_failure: Option<&'a WorkFailure>,
    run: &'a WorkProfile,
    baseline: &'a WorkProfile,
    has_finished: bool,
    has_few_patterns: bool,
    /// True if the operation has moved on to keys that it does not use in the baseline.
    has_new_keys: bool,
}

impl Comparison<'_> {
    fn judge(&self) -> Judgement {
        if let Some(failure) = self.lasting_failure() {
            let symptom = Symptom::KeepsFailing(failure.clone());
            // A program may expect an error, such as BUSYGROUP when it repeats its setup.
            if matches!(failure, WorkFailure::Error(_)) && !self.is_ongoing() {
                return Judgement::Doubtful(symptom);
            }
            return Judgement::Failing(symptom);
        }
        if self.has_finished && !self.has_work_left() {
            return Judgement::Fine;
        }
        if self.found.resumed.is_none() {
            return self.judge_absence();
        }
        if !self.is_steady() {
            return Judgement::Fine;
        }

        let silence = self.run.ended.saturating_sub(self.found.successes.last);
        let usual_silence = self.baseline.ended.saturating_sub(self.usual.successes.last);
        let allowed = 3 * self.usual.successes.longest_gap + usual_silence + IN_PROGRESS.0;
        if silence > allowed.max(self.run.watched() / 2) {
            return self.judge_silence(Symptom::StoppedAgain);
        }
        self.judge_workers()
    }

    /// Judges work that never succeeded in the recovered cluster.
    fn judge_absence(&self) -> Judgement {
        let symptom = Symptom::Absent(self.found.last_failure.clone());
        if self.is_steady() {
            return self.judge_silence(symptom);
        }

        // Chance does not explain an error reply, however rare the work is. Only a repeated setup
        // may expect one.
        let usual = &self.usual.successes;
        let outlasts_setup = usual.last > SETUP_TIME.0;
        let has_new_error = matches!(self.new_failure, Some(WorkFailure::Error(_)));
        if has_new_error && outlasts_setup && self.found.failures.count > 0 {
            return Judgement::Doubtful(symptom);
        }

        // Rare work may be absent from some keys by chance, and a batch may have run to its end.
        let is_broad = match self.scope {
            WorkScope::All => true,
            WorkScope::Pattern(_) => self.has_few_patterns,
            WorkScope::Shard(_) | WorkScope::Key(_) => false,
        };
        // Some work fades by itself, such as filling a cache.
        let is_fading = 4 * self.usual.late_successes < usual.count;
        let is_due = self.is_ongoing() && !is_fading;
        let is_cut_short = usual.count >= 2 * SERIES_MIN
            && outlasts_setup
            && 2 * self.found.successes.count < usual.count;
        if is_broad && (is_cut_short || is_due || self.found.is_stuck) {
            return Judgement::Doubtful(symptom);
        }
        Judgement::Fine
    }

    /// Judges steady work that has ceased.
    fn judge_silence(&self, symptom: Symptom) -> Judgement {
        if self.run.watched() < 2 * self.usual.successes.longest_gap {
            return Judgement::Doubtful(symptom);
        }
        if self.found.failures.count > 1 && self.found.settled.is_none() {
            return Judgement::Failing(symptom);
        }

        // A key may be named after the minute, or after the worker that holds a lock.
        let may_have_moved = match self.scope {
            WorkScope::All => false,
            WorkScope::Pattern(_) | WorkScope::Shard(_) => self.has_new_keys,
            WorkScope::Key(_) => self.usual.concurrent_listeners == 0,
        };
        // A client that insists on WAIT cannot go on while the new master has no replica.
        if may_have_moved || !self.has_work_left() || self.run.lacks_replicas {
            return Judgement::Doubtful(symptom);
        }
        Judgement::Failing(symptom)
    }

    /// Looks for a stalled worker among several that do the same work.
    fn judge_workers(&self) -> Judgement {
        let found = self.found.late_listeners;
        let usual = self.usual.concurrent_listeners;
        // Channels of different shards may come to share a connection.
        let is_comparable = matches!(self.scope, WorkScope::Pattern(_) | WorkScope::Key(_));
        if is_comparable && found < usual {
            let symptom = Symptom::FewerListeners { found, usual };
            if self.found.is_stuck {
                return Judgement::Failing(symptom);
            }
            return Judgement::Doubtful(symptom);
        }

        // A client may also leave a connection open after it has moved on.
        let rate = self.found.late_successes as f64 / self.run.watched() as f64;
        let usual_rate = self.usual.late_successes as f64 / self.baseline.watched() as f64;
        let is_settled =
            self.found.settled.is_some_and(|at| at <= self.run.recovered + self.run.watched() / 2);
        if *self.scope == WorkScope::All
            && self.found.is_stuck
            && is_settled
            && rate < 0.8 * usual_rate
        {
            return Judgement::Doubtful(Symptom::PartlyStuck);
        }
        Judgement::Fine
    }

    /// Returns a failure that the baseline does not have, and that recurred until the end.
    fn lasting_failure(&self) -> Option<&WorkFailure> {
        let failures = &self.found.failures;
        let failure = self.new_failure?;
        if failures.count < SERIES_MIN || failures.length() < self.run.watched() / 2 {
            return None;
        }
        // A slow recovery also has a long series of failures, but all successes come after it.
        let is_over = self.found.settled.is_some() && self.found.settled == self.found.resumed;
        let is_recent = failures.last + 2 * failures.longest_gap + IN_PROGRESS.0 >= self.run.ended;
        (is_recent && !is_over).then_some(failure)
    }

    /// Returns true if the work goes on throughout the baseline.
    fn is_ongoing(&self) -> bool {
        let usual = &self.usual.successes;
        let slack = (2 * usual.longest_gap).max(self.baseline.ended / 5);
        usual.length() > self.baseline.ended / 3 && usual.last + slack >= self.baseline.ended
    }

    /// Returns true if the work is ongoing, and too regular to be absent by chance.
    fn is_steady(&self) -> bool {
        let usual = &self.usual.successes;
        let is_frequent = usual.longest_gap * FREQUENT <= usual.length();
        // The first interval may have begun before the fault, so it is left out.
        let is_periodic = usual.count > SERIES_MIN
            && !matches!(self.scope, WorkScope::Key(_))
            && usual.longest_gap * (usual.count - 2) <= usual.length();
        self.is_ongoing() && (is_frequent || is_periodic)
    }

    /// Returns true if the baseline shows that the program had more of this work to do.
    fn has_work_left(&self) -> bool {
        let usual = self.usual.successes.count;
        let only_listens = self.usual.late_listeners > 0 && self.usual.late_successes == usual;
        only_listens || self.found.successes.count < usual
    }

    /// Returns when the work resumed, if that depended on the fault rather than on its own schedule.
    fn resumed(&self) -> Option<u64> {
        if matches!(self.scope, WorkScope::Key(_)) || !self.is_steady() {
            return None;
        }
        if self.found.failures.count > 0 && self.usual.failures.count == 0 {
            return self.found.settled;
        }
        let pause = self.usual.successes.longest_gap;
        let is_delayed = |at: &u64| pause < IN_PROGRESS.0 || *at > self.run.recovered + 2 * pause;
        self.found.resumed.filter(is_delayed)
    }
}
