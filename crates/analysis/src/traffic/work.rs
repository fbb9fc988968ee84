//! Summarises how each kind of work fared in one run.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::traffic::attempts::{Attempt, AttemptKind, AttemptOutcome};
use crate::traffic::command::ReplyClass;
use crate::traffic::kinds::key_pattern;
use crate::traffic::{ShardLayout, TrafficAudit};
use sim_core::Time;
use sim_engine::NodeNo;

/// The number of keys, and of key patterns, that are followed individually.
const NAMES_MAX: usize = 1_000;

/// The course of a fault.
#[derive(Debug, Clone, Copy)]
pub struct WorkWindow<'a> {
    /// The shards before the fault. A shard is named after its master at that time.
    pub shards: &'a ShardLayout,
    pub victim: NodeNo,
    /// True if the victim has not responded since the fault.
    pub is_victim_down: bool,
    pub began_at: Time,
    /// When the cluster had recovered.
    pub recovered_at: Time,
    /// When the clients exited.
    pub ended_at: Time,
}

impl WorkWindow<'_> {
    fn micros_since_fault(&self, at: Time) -> u64 {
        at.since(self.began_at).0
    }
}

/// The keys that a kind of work covers. An attempt counts in each scope, so that neither varying
/// keys nor other work with the same command can hide a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum WorkScope<Name> {
    Pattern(Name),
    All,
    Shard(u32),
    Key(Name),
}

impl WorkScope<&str> {
    fn into_owned(self) -> WorkScope<String> {
        match self {
            WorkScope::Pattern(pattern) => WorkScope::Pattern(pattern.to_owned()),
            WorkScope::All => WorkScope::All,
            WorkScope::Shard(shard) => WorkScope::Shard(shard),
            WorkScope::Key(key) => WorkScope::Key(key.to_owned()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct WorkKind {
    pub(super) operation: String,
    pub(super) scope: WorkScope<String>,
}

impl fmt::Display for WorkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operation = &self.operation;
        match &self.scope {
            WorkScope::Pattern(name) | WorkScope::Key(name) => write!(f, "{operation} on `{name}`"),
            WorkScope::All => f.write_str(operation),
            WorkScope::Shard(_) => write!(f, "{operation} on one shard"),
        }
    }
}

/// A series of events. Like all times in a profile, these are microseconds since the fault began.
/// Earlier events count as happening at zero.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct EventSeries {
    pub(super) count: u64,
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) longest_gap: u64,
}

impl EventSeries {
    fn add(&mut self, from: u64, until: u64) {
        if self.count == 0 {
            self.first = from;
        } else {
            self.longest_gap = self.longest_gap.max(from.saturating_sub(self.last));
        }
        self.count += 1;
        self.last = self.last.max(until);
    }

    pub(super) fn length(&self) -> u64 {
        self.last - self.first
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum WorkFailure {
    NoReply,
    /// A redirection or an error about the state of the cluster, with its code.
    Refusal(String),
    /// Any other error, with its code.
    Error(String),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct WorkRecord {
    pub(super) successes: EventSeries,
    /// The failures after the cluster had recovered.
    pub(super) failures: EventSeries,
    /// The last failure that no success has followed, or else the last of `failures`.
    pub(super) last_failure: Option<WorkFailure>,
    /// The first success after the cluster had recovered.
    pub(super) resumed: Option<u64>,
    /// The first success after the last of `failures`.
    pub(super) settled: Option<u64>,
    /// True if a command is still waiting for a node that will never respond.
    pub(super) is_stuck: bool,
    /// The successes in the second half of the time after the cluster's recovery.
    pub(super) late_successes: u64,
    /// The connections that were blocked or subscribed in that period.
    pub(super) late_listeners: usize,
    /// The highest number of them at one time.
    pub(super) concurrent_listeners: usize,
}

impl WorkRecord {
    fn add_failure(&mut self, attempt: &Attempt, window: &WorkWindow<'_>) {
        self.is_stuck |= attempt.outcome == AttemptOutcome::Stuck;
        if attempt.at >= window.recovered_at {
            let at = window.micros_since_fault(attempt.at);
            self.failures.add(at, at);
            self.settled = None;
        }
    }

    fn add_success(&mut self, from: Time, until: Time, window: &WorkWindow<'_>) {
        self.successes.add(window.micros_since_fault(from), window.micros_since_fault(until));
        if until >= window.recovered_at {
            let at = window.micros_since_fault(from.max(window.recovered_at));
            self.resumed.get_or_insert(at);
            self.settled.get_or_insert(at);
        }
    }
}

/// Counts the connections that are blocked or subscribed.
#[derive(Default)]
struct Listeners {
    connections: BTreeSet<usize>,
    /// The time until which each of the current listeners listens.
    current: BTreeMap<usize, Time>,
    max_concurrent: usize,
}

impl Listeners {
    fn add(&mut self, connection: usize, from: Time, until: Time) {
        self.connections.insert(connection);
        self.current.retain(|_, end| *end > from);
        self.current.insert(connection, until);
        self.max_concurrent = self.max_concurrent.max(self.current.len());
    }
}

/// The work of a program in one run. See [`WorkProfile::recovery`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct WorkProfile {
    pub(super) kinds: Vec<(WorkKind, WorkRecord)>,
    pub(super) recovered: u64,
    pub(super) ended: u64,
    /// When work that had depended on the victim first succeeded in the recovered cluster.
    pub(super) victim_resumed: Option<u64>,
    /// True if the last WAIT reported too few replicas.
    pub(super) lacks_replicas: bool,
}

/// Lists each attempt under all of its scopes. `keys` and `patterns` are indexed by key number.
///
/// To bound the number of groups, only the first `NAMES_MAX` patterns and keys get their own.
fn group_by_kind<'a>(
    attempts: &'a [Attempt],
    keys: &'a [Cow<'_, str>],
    patterns: &'a [String],
) -> BTreeMap<(AttemptKind, WorkScope<&'a str>), Vec<&'a Attempt>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut tracked_patterns = BTreeSet::new();
    for attempt in attempts {
        let key_number = attempt.key as usize;
        let key = &*keys[key_number];
        let pattern = patterns[key_number].as_str();
        if tracked_patterns.len() < NAMES_MAX {
            tracked_patterns.insert(pattern);
        }

        let mut add_to = |scope| groups.entry((attempt.activity, scope)).or_default().push(attempt);
        add_to(WorkScope::All);
        if let Some(shard) = attempt.shard {
            add_to(WorkScope::Shard(shard.0));
        }
        if tracked_patterns.contains(pattern) {
            add_to(WorkScope::Pattern(pattern));
        }
        if key != pattern && key_number < NAMES_MAX {
            add_to(WorkScope::Key(key));
        }
    }
    groups
}

impl TrafficAudit {
    /// Summarises the work of the real clients.
    #[must_use]
    pub fn work_profile(&self, window: &WorkWindow<'_>) -> WorkProfile {
        let attempts = self.attempts(window);
        let keys = self.keys.names();
        let patterns: Vec<String> = keys.iter().map(|key| key_pattern(key)).collect();
        let operations = self.operations.names();

        let mut kinds = Vec::new();
        for ((activity, scope), group) in group_by_kind(&attempts, &keys, &patterns) {
            let operation = match activity {
                AttemptKind::Command(operation) => &*operations[operation as usize],
                AttemptKind::Subscription => "the subscription",
                AttemptKind::Message => "receiving messages",
            };
            let kind = WorkKind { operation: operation.to_owned(), scope: scope.into_owned() };
            kinds.push((kind, self.work_record(&group, window)));
        }

        let affected = self.attempts_depending_on(window.victim, &attempts);
        WorkProfile {
            kinds,
            recovered: window.micros_since_fault(window.recovered_at),
            ended: window.micros_since_fault(window.ended_at),
            victim_resumed: self.work_record(&affected, window).resumed,
            lacks_replicas: self.has_last_wait_failed,
        }
    }

    /// Returns the attempts on the victim's shard, and on the channels that it served.
    fn attempts_depending_on<'a>(
        &self,
        victim: NodeNo,
        attempts: &'a [Attempt],
    ) -> Vec<&'a Attempt> {
        // A subscription has no shard, so the node of its connection decides.
        let channels: BTreeSet<u32> = attempts
            .iter()
            .filter(|attempt| attempt.shard.is_none())
            .filter(|attempt| self.connections[attempt.connection].node == Some(victim))
            .map(|attempt| attempt.key)
            .collect();

        attempts
            .iter()
            .filter(|attempt| match attempt.shard {
                Some(shard) => shard == victim,
                None => channels.contains(&attempt.key),
            })
            .collect()
    }

    /// Summarises the attempts at one kind of work, which are in chronological order.
    fn work_record(&self, attempts: &[&Attempt], window: &WorkWindow<'_>) -> WorkRecord {
        // "Late" is the second half of the time from the cluster's recovery to the end of the run.
        let late_from = Time(window.recovered_at.0.midpoint(window.ended_at.0));
        let mut record = WorkRecord::default();
        let mut last_failure = None;
        let mut late_listeners = Listeners::default();

        for attempt in attempts {
            let succeeded_until = match attempt.outcome {
                AttemptOutcome::Served => attempt.at,
                AttemptOutcome::Waiting(succeeded_until) => succeeded_until,
                failure => {
                    last_failure = Some(failure);
                    record.add_failure(attempt, window);
                    continue;
                }
            };

            record.add_success(attempt.at, succeeded_until, window);
            // A success only clears a failure from before the cluster's recovery.
            let has_failed_since_recovery = record.failures.count > 0;
            if !has_failed_since_recovery {
                last_failure = None;
            }

            if succeeded_until >= late_from {
                record.late_successes += 1;
                if matches!(attempt.outcome, AttemptOutcome::Waiting(_)) {
                    late_listeners.add(attempt.connection, attempt.at, succeeded_until);
                }
            }
        }

        record.late_listeners = late_listeners.connections.len();
        record.concurrent_listeners = late_listeners.max_concurrent;
        record.last_failure = last_failure.map(|outcome| self.work_failure(outcome));
        record
    }

    fn work_failure(&self, outcome: AttemptOutcome) -> WorkFailure {
        match outcome {
            AttemptOutcome::Refused(ReplyClass::Error(code)) => {
                WorkFailure::Error(self.error_codes.names()[code as usize].to_string())
            }
            AttemptOutcome::Refused(class) => {
                WorkFailure::Refusal(class.code().unwrap_or_default().to_owned())
            }
            _ => WorkFailure::NoReply,
        }
    }
}
