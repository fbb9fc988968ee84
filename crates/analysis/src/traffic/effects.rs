//! Collects the evidence on the effects of repeated writes while the clients run.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::traffic::TrafficAudit;
use crate::traffic::command::{SentCommand, digest};
use sim_core::{Reply, Span, Time};
use sim_node::PredictedWrite;

/// Identical commands that follow each other faster than this are a pipeline or concurrent work,
/// rather than a retry after a timeout.
pub(super) const SHORTEST_TIMEOUT: Span = Span::millis(100);

// A rehearsal copies the node, and the simulation has to keep up with the wall clock. Beyond these
// limits, the effect of a retry is unknown.
/// The limit for each operation, for repetitions of a command that had no reply.
const UNANSWERED_MAX: u32 = 5_000;
/// The limit for each operation, for other repetitions.
const ANSWERED_MAX: u32 = 200;
/// The number of commands after an abandoned reply that are rehearsed even if they are new.
const FOLLOWING_MAX: u32 = 20;
/// The limit on compared elements in a run.
const COMPARED_MAX: usize = 10_000_000;

#[derive(Debug, Default)]
pub(super) struct EffectLog {
    /// For each digest, the commands that may still be retried, oldest first.
    retry_candidates: BTreeMap<u64, VecDeque<usize>>,
    /// The number of requested rehearsals, by operation and limit.
    requested_predictions: BTreeMap<(u32, u32), u32>,
    /// The unused part of [`FOLLOWING_MAX`], by operation.
    follow_up_budget: BTreeMap<u32, u32>,
    compared_elements: usize,
    /// The measured effects, by command.
    pub(super) predictions: BTreeMap<usize, PredictedWrite>,
    /// The rehearsed commands that are identical to an earlier one.
    pub(super) repeated: BTreeSet<usize>,
    /// The strings that a write has returned and no client has received since, with that write.
    undelivered: BTreeMap<u64, usize>,
    /// The writes whose reply had a string.
    pub(super) writes_with_data: BTreeSet<usize>,
}

impl EffectLog {
    pub(super) fn record_prediction(&mut self, command: usize, prediction: PredictedWrite) {
        self.compared_elements += prediction.elements_compared;
        self.predictions.insert(command, prediction);
    }

    pub(super) fn reply_abandoned(&mut self, operation: u32) {
        self.follow_up_budget.insert(operation, FOLLOWING_MAX);
    }

    pub(super) fn write_returned(&mut self, command: usize, reply: &Reply) {
        for_each_string(reply, &mut |string| {
            self.undelivered.insert(string, command);
            self.writes_with_data.insert(command);
        });
    }

    pub(super) fn client_received(&mut self, reply: &Reply) {
        if !self.undelivered.is_empty() {
            for_each_string(reply, &mut |string| _ = self.undelivered.remove(&string));
        }
    }

    /// Returns the writes that returned data which never reached a client, in any reply.
    pub(super) fn undelivered(&self) -> BTreeSet<usize> {
        self.undelivered.values().copied().collect()
    }
}

pub(super) fn for_each_string(reply: &Reply, visit: &mut dyn FnMut(u64)) {
    match reply {
        Reply::Bulk(bytes) => visit(digest(bytes)),
        Reply::Array(parts) => {
            for part in parts {
                for_each_string(part, visit);
            }
        }
        _ => {}
    }
}

impl TrafficAudit {
    /// Returns true if a client that had no result for `command` may have given up on it by `at`.
    pub(super) fn may_have_timed_out(&self, command: &SentCommand, at: Time) -> bool {
        let is_closed = self.connection_of(command).closed_at.is_some_and(|closed| closed <= at);
        is_closed || command.is_unconfirmed || at.since(command.sent_at) >= SHORTEST_TIMEOUT
    }

    /// Registers a command that may write. Returns true if it should be rehearsed, that is, run on
    /// a copy of the node to measure its effect. Only possible retries are, within a budget.
    pub(super) fn request_prediction(&mut self, index: usize) -> bool {
        let command = &self.commands[index];
        let is_repeated = self.effects.retry_candidates.contains_key(&command.digest);

        // Find the oldest identical command whose result the client does not know.
        let in_doubt = self.effects.retry_candidates.entry(command.digest).or_default();
        while in_doubt.front().is_some_and(|&earlier| !self.commands[earlier].is_in_doubt()) {
            in_doubt.pop_front();
        }
        let oldest = in_doubt.front().map(|&earlier| &self.commands[earlier]);
        in_doubt.push_back(index);

        // Rehearsals are expensive, so the likeliest retries get the highest limit.
        let limit = if oldest.is_some_and(|oldest| self.may_have_timed_out(oldest, command.sent_at))
        {
            UNANSWERED_MAX
        } else if is_repeated && self.may_have_retries {
            ANSWERED_MAX
        } else if let Some(remaining) = self.effects.follow_up_budget.get_mut(&command.operation)
            && *remaining > 0
        {
            // This closely follows an abandoned reply, so it may be a retry with new arguments.
            *remaining -= 1;
            ANSWERED_MAX
        } else {
            return false;
        };

        let requested =
            self.effects.requested_predictions.entry((command.operation, limit)).or_default();
        *requested += 1;
        if *requested > limit || self.effects.compared_elements >= COMPARED_MAX {
            return false;
        }

        if is_repeated {
            self.effects.repeated.insert(index);
        }
        true
    }

    /// Notes that a command has written, and thus accounts for one earlier command without a reply.
    pub(super) fn resolve_retry(&mut self, index: usize) {
        let command = &self.commands[index];
        let oldest = self.effects.retry_candidates.get(&command.digest).and_then(VecDeque::front);
        let Some(&oldest) = oldest.filter(|&&oldest| oldest < index) else { return };
        if self.may_have_timed_out(&self.commands[oldest], command.sent_at) {
            self.effects.retry_candidates.entry(command.digest).or_default().pop_front();
        }
    }
}
