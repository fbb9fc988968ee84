//! Summarises how each kind of work fared in one run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::traffic::attempts::{Activity, Attempt, AttemptOutcome};
use crate::traffic::command::ReplyClass;
use crate::traffic::kinds::key_pattern;
use crate::traffic::{ShardLayout, TrafficAudit};
use sim_engine::network::NodeNo;
use sim_store::time::Time;

/// The number of keys, and of key patterns, that are followed individually.
const NAMES_MAX: usize = 1_000;

/// The course of a fault.
#[derive(Debug, Clone, Copy)]
pub struct WorkWindow<'a> {
    /// The shards before the fault. A shard is named after its master at that time.
    pub shards: &'a ShardLayout,
    pub victim: NodeNo,
    /// True if the victim has not responded since the fault.
    pub is_victim_gone: bool,
    pub began: Time,
    /// When the cluster had recovered.
    pub recovered: Time,
    /// When the clients exited.
    pub ended: Time,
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
pub(super) struct Series {
    pub(super) count: u64,
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) longest_gap: u64,
}

impl Series {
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
    pub(super) successes: Series,
    /// The failures after the cluster had recovered.
    pub(super) failures: Series,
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

impl TrafficAudit {
    /// Summarises the work of the real clients.
    #[must_use]
    pub fn work(&self, window: &WorkWindow<'_>) -> WorkProfile {
        let attempts = self.attempts(window);
        let keys = self.keys.names();
        let patterns: Vec<String> = keys.iter().map(|key| key_pattern(key)).collect();

        let mut groups: BTreeMap<(Activity, WorkScope<&str>), Vec<&Attempt>> = BTreeMap::new();
        let mut followed = BTreeSet::new();
        for attempt in &attempts {
            let key = &*keys[attempt.key as usize];
            let pattern = patterns[attempt.key as usize].as_str();
            if followed.len() < NAMES_MAX {
                followed.insert(pattern);
            }
            let mut add =
                |scope| groups.entry((attempt.activity, scope)).or_default().push(attempt);
            add(WorkScope::All);
            if let Some(shard) = attempt.shard {
                add(WorkScope::Shard(shard.0));
            }
            if followed.contains(pattern) {
                add(WorkScope::Pattern(pattern));
            }
            if key != pattern && (attempt.key as usize) < NAMES_MAX {
                add(WorkScope::Key(key));
            }
        }

        let operations = self.operations.names();
        let mut kinds = Vec::new();
        for ((activity, scope), attempts) in groups {
            let operation = match activity {
                Activity::Command(operation) => &*operations[operation as usize],
                Activity::Subscription => "the subscription",
                Activity::Message => "receiving messages",
            };
            let scope = match scope {
                WorkScope::Pattern(pattern) => WorkScope::Pattern(pattern.to_owned()),
                WorkScope::All => WorkScope::All,
                WorkScope::Shard(shard) => WorkScope::Shard(shard),
                WorkScope::Key(key) => WorkScope::Key(key.to_owned()),
            };
            let kind = WorkKind { operation: operation.to_owned(), scope };
            kinds.push((kind, self.work_record(&attempts, window)));
        }

        let on_victim = attempts
            .iter()
            .filter(|attempt| self.connections[attempt.connection].node == Some(window.victim));
        let channels: BTreeSet<u32> = on_victim
            .filter(|attempt| attempt.shard.is_none())
            .map(|attempt| attempt.key)
            .collect();
        let is_affected = |attempt: &&Attempt| match attempt.shard {
            Some(shard) => shard == window.victim,
            None => channels.contains(&attempt.key),
        };
        let affected: Vec<&Attempt> = attempts.iter().filter(is_affected).collect();
        WorkProfile {
            kinds,
            recovered: window.recovered.since(window.began).0,
            ended: window.ended.since(window.began).0,
            victim_resumed: self.work_record(&affected, window).resumed,
            lacks_replicas: self.has_last_wait_failed,
        }
    }

    fn work_record(&self, attempts: &[&Attempt], window: &WorkWindow<'_>) -> WorkRecord {
        let micros = |at: Time| at.since(window.began).0;
        let late = Time(window.recovered.0.midpoint(window.ended.0));
        let mut record = WorkRecord::default();
        let mut last_failure = None;
        let mut listeners = BTreeSet::new();
        let mut listening: BTreeMap<usize, Time> = BTreeMap::new();
        for attempt in attempts {
            let until = match attempt.outcome {
                AttemptOutcome::Served => attempt.at,
                AttemptOutcome::Listened(until) => until,
                failure => {
                    last_failure = Some(failure);
                    record.is_stuck |= failure == AttemptOutcome::Stuck;
                    if attempt.at >= window.recovered {
                        record.failures.add(micros(attempt.at), micros(attempt.at));
                        record.settled = None;
                    }
                    continue;
                }
            };

            record.successes.add(micros(attempt.at), micros(until));
            if record.failures.count == 0 {
                last_failure = None;
            }
            if until >= window.recovered {
                let at = micros(attempt.at.max(window.recovered));
                record.resumed.get_or_insert(at);
                record.settled.get_or_insert(at);
            }
            if until < late {
                continue;
            }

            record.late_successes += 1;
            if attempt.outcome != AttemptOutcome::Served {
                listeners.insert(attempt.connection);
                listening.retain(|_, end| *end > attempt.at);
                listening.insert(attempt.connection, until);
                record.concurrent_listeners = record.concurrent_listeners.max(listening.len());
            }
        }
        record.late_listeners = listeners.len();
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
