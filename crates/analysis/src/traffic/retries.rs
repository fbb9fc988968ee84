//! Finds the writes that a retry applied twice.
//!
//! There are two questions. The traffic shows whether a repeated command is a retry or a new
//! command, and a [`PredictedWrite`](sim_node::PredictedWrite) shows whether it did harm.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::traffic::command::{ReplyClass, SentCommand};
use crate::traffic::effects::SHORTEST_TIMEOUT;
use crate::traffic::kinds::key_pattern;
use crate::traffic::{TrafficAudit, WriteFindings};
use sim_core::{Span, Time};
use sim_node::PredictedChange;

/// The number of distinct commands of one kind that show that a client's commands are unique.
pub(super) const DISTINCT_MIN: usize = 4;
/// A failure this close to an acknowledged write may have made the client repeat that write.
const FAILURE_WINDOW: Span = Span::secs(1);
/// The number of unusually short intervals that are no longer put down to jitter.
const SHORT_INTERVALS_MIN: usize = 3;

/// A write of a real client that is not known to be lost.
#[derive(Debug, Clone, Copy)]
pub(super) struct SurvivingWrite {
    pub(super) command: usize,
    /// False if the write may be lost.
    pub(super) is_kept: bool,
}

/// The reason to suspect that a repeated write is a retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RetryReason {
    /// The client never got the first result.
    NoReply,
    /// The first result was overdue. A client can give up without closing the connection.
    LateReply,
    /// The first write succeeded, but something else failed, such as another part of its pipeline.
    NearbyFailure,
}

/// The way in which the clients send the writes of one kind.
#[derive(Debug, Clone, Copy)]
struct SendPattern {
    /// True if they never repeat such a write without a reason to retry.
    is_unique: bool,
    /// True if their pace changed while a reply was overdue.
    has_changed_pace: bool,
}

/// Whether a repetition applied a write twice.
enum Duplication {
    None,
    Possible,
    Certain,
}

#[derive(Debug, Clone, Copy)]
struct Repetition {
    first: SurvivingWrite,
    second: SurvivingWrite,
    reason: RetryReason,
}

/// The earlier executions of one exact command.
#[derive(Default)]
struct EarlierExecutions {
    last: Option<SurvivingWrite>,
    /// True if `last` was itself suspected of being a retry.
    is_last_suspect: bool,
    /// The executions that the client does not know of, and has not repeated yet.
    unacknowledged: VecDeque<SurvivingWrite>,
}

/// The times at which real clients had a reason to retry.
#[derive(Default)]
struct FailureTimes {
    all: BTreeSet<Time>,
    /// For each failed command that was sent again, the times of both attempts.
    resent: BTreeSet<(Time, Time)>,
    /// The evident retries in `resent`: the fault interrupted a command that had never succeeded.
    retried: BTreeSet<(Time, Time)>,
}

impl FailureTimes {
    fn is_near(&self, first: Time, second: Time) -> bool {
        let latest = self.all.range(..=second.min(first + FAILURE_WINDOW)).next_back();
        latest.is_some_and(|&failure| first.since(failure) <= FAILURE_WINDOW)
    }

    /// Returns true if commands sent at these times accompanied a failed command and its retry.
    fn is_same_batch(&self, first: Time, second: Time) -> bool {
        has_pair_near(&self.resent, first, second, SHORTEST_TIMEOUT)
    }

    /// A stricter form of [`Self::is_same_batch`], for commands that the client repeats anyway.
    /// Those of an independent thread are often near a retry, but rarely have the same interval.
    fn coincides_with_retry(&self, first: Time, second: Time) -> bool {
        let tolerance = Span(second.since(first).0 / 10).min(SHORTEST_TIMEOUT);
        has_pair_near(&self.retried, first, second, tolerance)
    }
}

fn has_pair_near(
    pairs: &BTreeSet<(Time, Time)>,
    first: Time,
    second: Time,
    tolerance: Span,
) -> bool {
    let from = (Time(first.0.saturating_sub(tolerance.0)), Time::ZERO);
    let mut near_first = pairs.range(from..(first + tolerance, Time::ZERO));
    near_first.any(|(_, again)| again.0.abs_diff(second.0) < tolerance.0)
}

/// The indices of the commands that [`WriteFindings`] counts under the same names.
#[derive(Default)]
struct HarmfulRetries {
    duplicates: BTreeSet<usize>,
    possible_duplicates: BTreeSet<usize>,
    undelivered: BTreeSet<usize>,
}

/// The repeated writes of one connection to one key.
#[derive(Default)]
struct KeyWrites {
    uncancelled: Vec<usize>,
    /// The sum of the writes' differences, which identifies the state of the key.
    state: u64,
    /// The last command that started from each state.
    last_write_from_state: BTreeMap<u64, usize>,
}

impl KeyWrites {
    fn apply(&mut self, command: usize, difference: u64) {
        self.uncancelled.push(command);
        self.last_write_from_state.insert(self.state, command);
        self.state = self.state.wrapping_add(difference);
    }

    /// Returns the first of a cycle of writes that has brought the key back to an earlier state.
    fn cycle_start(&self) -> Option<usize> {
        self.last_write_from_state.get(&self.state).copied()
    }

    /// Removes and returns the writes from `start` on.
    fn cancel_from(&mut self, start: usize) -> impl Iterator<Item = usize> {
        let from = self.uncancelled.partition_point(|&earlier| earlier < start);
        self.uncancelled.drain(from..)
    }
}

fn key_name<'k>(command: &SentCommand, keys: &'k [Cow<'_, str>]) -> &'k str {
    command.key.map_or("", |(key, _)| &keys[key as usize])
}

impl TrafficAudit {
    /// Adds the harmful retries among `writes` to the findings.
    pub(super) fn evaluate_retries(&self, writes: &[SurvivingWrite], findings: &mut WriteFindings) {
        let keys = self.keys.names();
        let mut by_kind: BTreeMap<_, Vec<SurvivingWrite>> = BTreeMap::new();
        for &write in writes {
            let command = &self.commands[write.command];
            let kind = (command.operation, key_pattern(key_name(command, &keys)));
            by_kind.entry(kind).or_default().push(write);
        }

        let harmful = self.harmful_retries(by_kind.into_values());
        findings.duplicates = harmful.duplicates.len() as u64;
        findings.first_duplicate = self.describe_first(&harmful.duplicates, &keys);
        findings.possible_duplicates = harmful.possible_duplicates.len() as u64;
        findings.first_possible_duplicate =
            self.describe_first(&harmful.possible_duplicates, &keys);
        findings.undelivered = harmful.undelivered.len() as u64;
        findings.first_undelivered = self.describe_first(&harmful.undelivered, &keys);

        let claims = self.unseen_conditional_writes(writes);
        findings.unseen_conditional_writes = claims.len() as u64;
        findings.first_unseen_conditional_write = self.describe_first(&claims, &keys);
    }

    fn describe_first(&self, commands: &BTreeSet<usize>, keys: &[Cow<'_, str>]) -> Option<String> {
        let command = &self.commands[*commands.first()?];
        Some(format!("{} {}", command.name.to_uppercase(), key_name(command, keys)))
    }

    /// Finds the harmful retries among the writes of each kind.
    fn harmful_retries(
        &self,
        writes_by_kind: impl Iterator<Item = Vec<SurvivingWrite>>,
    ) -> HarmfulRetries {
        let failures = self.failures();
        let cancelled = self.cancelled_writes();
        let undelivered = self.effects.undelivered();

        let mut harmful = HarmfulRetries::default();
        for writes in writes_by_kind {
            harmful.possible_duplicates.extend(self.rewritten_retries(&writes));

            let (repetitions, is_unique) = self.repetitions(&writes, &failures);
            let pattern = SendPattern {
                is_unique,
                has_changed_pace: self.changes_pace_while_waiting(&writes),
            };
            for repetition in repetitions {
                let Repetition { first, second, reason } = repetition;

                // A consumer repeats its command to get the next element. That only does harm if
                // nobody ever gets the previous one.
                if self.takes_next_element(repetition) {
                    if reason == RetryReason::NoReply && undelivered.contains(&first.command) {
                        harmful.undelivered.insert(first.command);
                    }
                    continue;
                }
                // Together with the rest of its pipeline, this write left the key unchanged.
                if cancelled.contains(&second.command) {
                    continue;
                }

                let duplicates = match self.duplication(repetition, pattern, &failures) {
                    Duplication::Certain => &mut harmful.duplicates,
                    Duplication::Possible => &mut harmful.possible_duplicates,
                    Duplication::None => continue,
                };
                duplicates.insert(second.command);
            }
        }
        harmful
    }

    fn takes_next_element(&self, Repetition { first, second, .. }: Repetition) -> bool {
        if self.commands[second.command].is_blocking {
            return true;
        }
        let prediction = self.effects.predictions.get(&second.command);
        let is_taking =
            prediction.is_some_and(|effect| effect.change_checksum != 0 && !effect.adds_data);
        is_taking && self.effects.writes_with_data.contains(&first.command)
    }

    /// Decides whether a repetition was a retry that applied its write a second time.
    fn duplication(
        &self,
        repetition: Repetition,
        pattern: SendPattern,
        failures: &FailureTimes,
    ) -> Duplication {
        let Repetition { first, second, reason } = repetition;
        let original = &self.commands[first.command];
        let repeated = &self.commands[second.command];
        let change = self.effects.predictions.get(&second.command).map(|effect| effect.change);
        if matches!(change, Some(PredictedChange::None | PredictedChange::Idempotent)) {
            return Duplication::None;
        }

        // The weaker the reason to retry, the more evidence is needed that this is not new work.
        // `is_unique` means that the client never repeats such a write without a reason to retry.
        let is_cumulative = change == Some(PredictedChange::Cumulative);
        let may_be_retry = match reason {
            RetryReason::NoReply => true,
            RetryReason::LateReply => pattern.is_unique || pattern.has_changed_pace,
            RetryReason::NearbyFailure => {
                is_cumulative
                    && (pattern.is_unique
                        || failures.coincides_with_retry(original.sent_at, repeated.sent_at))
            }
        };
        if !may_be_retry {
            return Duplication::None;
        }

        let is_certainly_retry = match reason {
            RetryReason::NoReply | RetryReason::LateReply => pattern.is_unique,
            RetryReason::NearbyFailure => {
                pattern.is_unique && failures.is_same_batch(original.sent_at, repeated.sent_at)
            }
        };
        // A script that makes a different number of changes may have detected the retry.
        let has_same_effect = repeated.name == "exec" || repeated.changes == original.changes;
        if is_certainly_retry && is_cumulative && has_same_effect && first.is_kept && second.is_kept
        {
            Duplication::Certain
        } else {
            Duplication::Possible
        }
    }

    /// Returns the possible retries among the writes of one kind, and whether the client never
    /// repeats such a write otherwise.
    fn repetitions(
        &self,
        writes: &[SurvivingWrite],
        failures: &FailureTimes,
    ) -> (Vec<Repetition>, bool) {
        let mut by_digest: BTreeMap<u64, EarlierExecutions> = BTreeMap::new();
        let mut repetitions = Vec::new();
        let mut repeats_without_cause = false;
        let mut is_still_repeating = false;
        for &write in writes {
            let command = &self.commands[write.command];
            let earlier = by_digest.entry(command.digest).or_default();
            let suspect = self.find_original_write(earlier, command, failures);
            if let Some((first, reason)) = suspect {
                if reason == RetryReason::NoReply {
                    // Each unanswered write explains only one retry.
                    earlier.unacknowledged.pop_front();
                }
                repetitions.push(Repetition { first, second: write, reason });
            } else if earlier.last.is_some() {
                repeats_without_cause = true;
            }
            // Repetitions that last until the final write may be routine work rather than retries.
            is_still_repeating = matches!(suspect, Some((_, RetryReason::NearbyFailure)));

            earlier.last = Some(write);
            earlier.is_last_suspect = suspect.is_some();
            if command.is_in_doubt() {
                earlier.unacknowledged.push_back(write);
            }
        }

        let is_unique =
            !repeats_without_cause && !is_still_repeating && by_digest.len() >= DISTINCT_MIN;
        (repetitions, is_unique)
    }

    /// Returns the earlier, identical write that `command` may be a retry of, and the client's
    /// reason to retry it.
    fn find_original_write(
        &self,
        earlier: &EarlierExecutions,
        command: &SentCommand,
        failures: &FailureTimes,
    ) -> Option<(SurvivingWrite, RetryReason)> {
        if let Some(&unanswered) = earlier.unacknowledged.front()
            && self.may_have_timed_out(&self.commands[unanswered.command], command.sent_at)
        {
            return Some((unanswered, RetryReason::NoReply));
        }

        let previous_write = earlier.last?;
        let previous = &self.commands[previous_write.command];
        let was_awaiting_reply = previous.acknowledged_at()? > command.sent_at;
        if was_awaiting_reply {
            return previous.is_answered_late().then_some((previous_write, RetryReason::LateReply));
        }

        // Refused connections are invisible, so one visible failure explains a series of retries.
        let follows_failure =
            earlier.is_last_suspect || failures.is_near(previous.sent_at, command.sent_at);
        follows_failure.then_some((previous_write, RetryReason::NearbyFailure))
    }

    /// Returns true if the client sent these writes at unusual intervals while a reply was overdue.
    /// A client that sends on a timer keeps its pace. One that retries pauses or sends extra writes.
    fn changes_pace_while_waiting(&self, writes: &[SurvivingWrite]) -> bool {
        let mut usual_intervals = Vec::new();
        let mut overdue_intervals = Vec::new();
        for [earlier, later] in writes.array_windows() {
            let previous = &self.commands[earlier.command];
            let sent = self.commands[later.command].sent_at;
            let interval = sent.since(previous.sent_at).0;
            let Some(acknowledged) = previous.acknowledged_at() else { continue };
            if !previous.is_answered_late() {
                usual_intervals.push(interval);
            } else if acknowledged > sent {
                overdue_intervals.push(interval);
            }
        }

        // Without a usual pace, a change cannot be ruled out.
        let Some(shortest) = usual_intervals.iter().min() else { return true };
        let longest = usual_intervals.iter().max().unwrap_or(shortest);

        let early_sends =
            overdue_intervals.iter().filter(|&&interval| interval < shortest / 2).count();
        let has_paused =
            overdue_intervals.iter().any(|&interval| interval > longest + SHORTEST_TIMEOUT.0);
        early_sends >= SHORT_INTERVALS_MIN || has_paused
    }

    /// Collects the dropped connections, and the commands that failed or were answered late.
    fn failures(&self) -> FailureTimes {
        let mut failures = FailureTimes::default();
        let connections = self.connections.iter().filter(|connection| connection.is_real);
        failures.all.extend(connections.filter_map(|connection| connection.dropped_at));

        let mut failed_by_digest: BTreeMap<u64, &SentCommand> = BTreeMap::new();
        let mut served_digests = BTreeSet::new();
        for command in self.real_commands() {
            if !command.is_application_work() || command.is_blocking {
                continue;
            }

            if let Some(failed_attempt) = failed_by_digest.remove(&command.digest) {
                failures.resent.insert((failed_attempt.sent_at, command.sent_at));
                // A redirection does not count, because the client then resends only that
                // command, and not the rest of its batch.
                let is_interrupted = matches!(
                    failed_attempt.received_at,
                    None | Some((_, ReplyClass::Unavailable(_)))
                );
                if is_interrupted && !served_digests.contains(&command.digest) {
                    failures.retried.insert((failed_attempt.sent_at, command.sent_at));
                }
            }

            if command.is_served() {
                served_digests.insert(command.digest);
            }
            if !command.is_served() || command.is_answered_late() {
                failures.all.insert(command.sent_at);
                failed_by_digest.insert(command.digest, command);
            }
        }
        failures
    }

    /// Returns the repeated writes that together left their key as it was, such as a pipeline of DEL
    /// and RPUSH that rebuilds a list.
    fn cancelled_writes(&self) -> BTreeSet<usize> {
        let mut by_key: BTreeMap<_, KeyWrites> = BTreeMap::new();
        let mut cancelled = BTreeSet::new();
        for (&index, prediction) in &self.effects.predictions {
            // Only repeated writes can cancel out. A duplicate that new work removes still counts.
            if !self.effects.repeated.contains(&index) {
                continue;
            }

            let command = &self.commands[index];
            let writes = by_key.entry((command.connection, command.key)).or_default();
            writes.apply(index, prediction.change_checksum);

            // A consumer that pops a duplicate restores the list, but the harm is done. Forget the
            // earlier states, so that this does not count as a cycle.
            if !prediction.adds_data && self.effects.writes_with_data.contains(&index) {
                writes.last_write_from_state.clear();
            }

            let Some(cycle_start) = writes.cycle_start() else { continue };
            let is_one_pipeline =
                command.sent_at.since(self.commands[cycle_start].sent_at) < SHORTEST_TIMEOUT;
            if is_one_pipeline {
                cancelled.extend(writes.cancel_from(cycle_start));
            }
        }
        cancelled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_that_restore_a_key_cancel_each_other() {
        let mut writes = KeyWrites::default();
        writes.apply(0, 3);
        writes.apply(1, 7);
        assert_eq!(writes.cycle_start(), None);

        writes.apply(2, 7_u64.wrapping_neg());
        assert_eq!(writes.cycle_start(), Some(1));
        assert_eq!(Vec::from_iter(writes.cancel_from(1)), [1, 2]);
    }
}
