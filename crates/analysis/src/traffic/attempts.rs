//! Turns commands, subscriptions and messages into one list of attempts at work.

use std::collections::{BTreeMap, BTreeSet};

use crate::traffic::command::{ReplyClass, SentCommand};
use crate::traffic::observer::AuditedConnection;
use crate::traffic::{ShardLayout, TrafficAudit, WorkWindow};
use sim_core::{SharedSort, Slot, Span, Time};
use sim_engine::NodeNo;

/// The time that a client gets to complete a command, including redirections and loading a script.
pub(super) const COMPLETION_GRACE: Span = Span::secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AttemptKind {
    /// A command, by the index of its operation.
    Command(u32),
    Subscription,
    Message,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AttemptOutcome {
    Served,
    /// The client was blocked or subscribed on a working node until this time.
    Waiting(Time),
    Refused(ReplyClass),
    /// The connection was closed without a reply.
    Abandoned,
    /// The connection is still open, but the node does not respond.
    Stuck,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    pub(super) activity: AttemptKind,
    /// The index of the key or channel.
    pub(super) key: u32,
    pub(super) shard: Option<NodeNo>,
    pub(super) connection: usize,
    pub(super) at: Time,
    pub(super) outcome: AttemptOutcome,
}

impl TrafficAudit {
    fn served_commands(&self) -> impl Iterator<Item = (&SentCommand, Slot)> {
        let served = self.real_commands().filter(|command| command.is_served());
        served.filter_map(|command| Some((command, command.key?.1)))
    }

    /// Returns the slots that have served real clients, with the number of commands. Shards that
    /// have been idle after `since` are left out, unless all have. If there are writes, only they count.
    #[must_use]
    pub fn slot_usage(&self, shards: &ShardLayout, since: Time) -> BTreeMap<Slot, u64> {
        let mut served: Vec<_> = self.served_commands().collect();
        let recent = served.iter().filter(|(command, _)| command.sent_at >= since);
        let active: BTreeSet<_> = recent.map(|&(_, slot)| shards.owner(slot)).collect();
        if !active.is_empty() {
            served.retain(|&(_, slot)| active.contains(&shards.owner(slot)));
        }
        if served.iter().any(|(command, _)| command.write.is_some()) {
            served.retain(|(command, _)| command.write.is_some());
        }
        let mut usage = BTreeMap::new();
        for (_, slot) in served {
            *usage.entry(slot).or_default() += 1;
        }
        usage
    }

    /// Returns the nodes on which real clients have subscribed or used blocking commands.
    #[must_use]
    pub fn nodes_with_listeners(&self) -> BTreeSet<NodeNo> {
        let blocking = self.real_commands().filter(|command| command.is_blocking);
        let accepted =
            blocking.filter(|command| command.received_at.is_none() || command.is_served());
        let consumers = accepted.map(|command| command.connection as usize);
        let subscribers = self.subscriptions.all.iter().map(|subscription| subscription.connection);
        consumers.chain(subscribers).filter_map(|number| self.connections[number].node).collect()
    }

    /// Returns when a real client last sent a command with a key that succeeded.
    #[must_use]
    pub fn last_served(&self) -> Option<Time> {
        self.served_commands().map(|(command, _)| command.sent_at).last()
    }

    /// Returns the attempts of real clients in chronological order.
    pub(super) fn attempts(&self, window: &WorkWindow<'_>) -> Vec<Attempt> {
        let mut attempts = self.command_attempts(window);
        self.add_subscription_attempts(window, &mut attempts);
        attempts.shared_sort_by_key(|attempt| attempt.at);
        attempts
    }

    /// Returns the attempts at commands, newest first. A failure is left out if the same command
    /// succeeded soon afterwards, or if the run ended before it could.
    fn command_attempts(&self, window: &WorkWindow<'_>) -> Vec<Attempt> {
        let mut attempts = Vec::new();
        let mut next_success: BTreeMap<u64, Time> = BTreeMap::new();
        for command in self.real_commands().rev().filter(|command| command.is_application_work()) {
            let Some((key, slot)) = command.key else { continue };
            let outcome = self.outcome(command, window);
            match outcome {
                AttemptOutcome::Served | AttemptOutcome::Waiting(_) => {
                    next_success.insert(command.digest, command.sent_at);
                }
                AttemptOutcome::Refused(_) | AttemptOutcome::Abandoned => {
                    let succeeded_or_ended_at =
                        next_success.get(&command.digest).unwrap_or(&window.ended_at);
                    if succeeded_or_ended_at.since(command.sent_at) < COMPLETION_GRACE {
                        continue;
                    }
                }
                AttemptOutcome::Stuck => {}
            }

            let at = match command.replied_at {
                Some(answered) if outcome == AttemptOutcome::Served => answered,
                _ => command.sent_at,
            };
            attempts.push(Attempt {
                activity: AttemptKind::Command(command.operation),
                key,
                shard: window.shards.owner(slot),
                connection: command.connection as usize,
                at,
                outcome,
            });
        }
        attempts
    }

    /// Adds one attempt for each subscription, and one for each message that it received.
    fn add_subscription_attempts(&self, window: &WorkWindow<'_>, attempts: &mut Vec<Attempt>) {
        for subscription in &self.subscriptions.all {
            let connection = &self.connections[subscription.connection];
            let mut until =
                subscription.ended_at.or(connection.closed_at).unwrap_or(window.ended_at);
            if window.is_to_dead_victim(connection) {
                // The connection may still be open, but it stopped working at the fault.
                until = until.min(window.began_at).max(subscription.began_at);
            }

            let attempt = Attempt {
                activity: AttemptKind::Subscription,
                key: subscription.channel,
                shard: None,
                connection: subscription.connection,
                at: subscription.began_at,
                outcome: AttemptOutcome::Waiting(until),
            };
            attempts.push(attempt);

            for &at in &subscription.messages {
                let outcome = AttemptOutcome::Served;
                attempts.push(Attempt { activity: AttemptKind::Message, at, outcome, ..attempt });
            }
        }
    }

    fn outcome(&self, command: &SentCommand, window: &WorkWindow<'_>) -> AttemptOutcome {
        let Some((received_at, class)) = command.received_at else {
            return self.outcome_without_reply(command, window);
        };
        if class != ReplyClass::Success {
            return AttemptOutcome::Refused(class);
        }
        if let Some(error) = command.inner_error {
            return AttemptOutcome::Refused(error);
        }
        if command.is_blocking {
            return AttemptOutcome::Waiting(command.replied_at.unwrap_or(received_at));
        }
        AttemptOutcome::Served
    }

    fn outcome_without_reply(
        &self,
        command: &SentCommand,
        window: &WorkWindow<'_>,
    ) -> AttemptOutcome {
        let connection = self.connection_of(command);
        let closed = connection.closed_at.unwrap_or(window.ended_at);

        if window.is_to_dead_victim(connection) {
            // A program closes its connections when it exits, so a final close is ignored.
            let is_open = window.ended_at.since(closed) < COMPLETION_GRACE;
            return if is_open { AttemptOutcome::Stuck } else { AttemptOutcome::Abandoned };
        }
        if command.is_blocking {
            return AttemptOutcome::Waiting(command.replied_at.unwrap_or(closed));
        }
        AttemptOutcome::Abandoned
    }
}

impl WorkWindow<'_> {
    fn is_to_dead_victim(&self, connection: &AuditedConnection) -> bool {
        self.is_victim_down && connection.node == Some(self.victim)
    }
}
