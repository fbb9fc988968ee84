//! Conditions and delays that are awaited on the wall clock.

use std::time::Duration;

use mio::Token;

use crate::live::server::LiveCluster;
use crate::live::server::commands::elapsed_reply;
use sim_core::{Reply, Span};
use sim_runner::{PendingWait, SessionWait, WaitProgress};
use sim_scenario::units;

/// A client that closes its side sooner than this after its request still expects the reply, as `nc`
/// does. A client that closes it later has given up.
const HALF_CLOSE_WINDOW: Duration = Duration::from_millis(100);
/// How long a watch is kept after its client has given up, so that a retry can continue it.
const RETRY_WINDOW: Duration = Duration::from_secs(2);

/// A pending `SIM WATCH` command, or a `wait` step in a cluster with real servers.
#[derive(Debug)]
pub(super) struct PendingWatch {
    pub(super) connection: Token,
    /// The step as the client wrote it.
    request: String,
    wait: PendingWait,
    /// The elapsed wall-clock time at which the client sent the request.
    requested_at: Duration,
    /// The elapsed wall-clock time at which the client closed its side of the connection.
    closed_at: Option<Duration>,
}

impl PendingWatch {
    /// Returns the time at which the client gave up, if it has.
    fn abandoned_at(&self) -> Option<Duration> {
        self.closed_at.filter(|closed| *closed >= self.requested_at + HALF_CLOSE_WINDOW)
    }
}

impl LiveCluster<'_> {
    /// Parses the operand of `SIM WATCH` as that of `wait until`.
    pub(super) fn parse_watch(&self, operand: &str) -> Result<SessionWait, String> {
        // Unlike the step, a watch accepts a timeout of zero.
        if let Some((condition, within)) = operand.rsplit_once(" within ")
            && units::duration(within.trim()).is_ok_and(|span| span == Span::ZERO)
        {
            return Ok(SessionWait {
                within: Some(Span::ZERO),
                ..self.parse_condition(condition)?
            });
        }
        self.parse_condition(operand)
    }

    fn parse_condition(&self, text: &str) -> Result<SessionWait, String> {
        let line = format!("wait until {}", text.strip_prefix("until ").unwrap_or(text));
        let wait = self.session.parse_wait(&line).map_err(|error| error.to_string())?;
        wait.ok_or_else(|| "not a valid condition".to_owned())
    }

    /// Defers the reply until the condition holds or the timeout expires.
    ///
    /// Client libraries resend a command when their socket times out. Such a retry continues the
    /// abandoned watch. Otherwise, a watch that is longer than the socket timeout would never end.
    pub(super) fn watch(&mut self, connection: Token, request: String, wait: SessionWait) {
        self.note_closed_watchers();
        let requested_at = self.launched_at.elapsed();

        let retried = self
            .watches
            .iter_mut()
            .find(|watch| watch.abandoned_at().is_some() && watch.request == request);
        if let Some(watch) = retried {
            let previous = std::mem::replace(&mut watch.connection, connection);
            watch.requested_at = requested_at;
            watch.closed_at = None;
            self.close_after_output(previous);
            return;
        }

        let wait = self.session.begin_wait(wait);
        self.watches.push(PendingWatch {
            connection,
            request,
            wait,
            requested_at,
            closed_at: None,
        });
    }

    fn note_closed_watchers(&mut self) {
        for index in 0..self.watches.len() {
            if self.has_disconnected(self.watches[index].connection) {
                self.watches[index].closed_at.get_or_insert(self.launched_at.elapsed());
            }
        }
    }

    /// Answers the watches that have ended, and drops the abandoned ones that were not retried.
    pub(super) fn poll_watches(&mut self) {
        self.note_closed_watchers();
        for mut watch in std::mem::take(&mut self.watches) {
            if watch
                .abandoned_at()
                .is_some_and(|time| self.launched_at.elapsed() >= time + RETRY_WINDOW)
            {
                self.close_after_output(watch.connection);
                continue;
            }

            match self.session.poll_wait(&mut watch.wait) {
                WaitProgress::Pending => self.watches.push(watch),
                WaitProgress::Done(waited) => self.reply(watch.connection, elapsed_reply(waited)),
                WaitProgress::TimedOut(text) => {
                    let error = format!("TIMEOUT timed out: {text}");
                    self.reply(watch.connection, Reply::Error(error));
                }
            }
        }
    }

    /// Ends all watches, because they refer to a session that has been replaced.
    pub(super) fn interrupt_watches(&mut self) {
        for watch in std::mem::take(&mut self.watches) {
            self.reply(watch.connection, Reply::err("the watch was interrupted by SIM RESET"));
        }
    }
}
