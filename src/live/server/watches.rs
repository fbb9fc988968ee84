//! Conditions and delays that are awaited on the wall clock.

use std::time::Duration;

use mio::Token;

use crate::live::server::LiveCluster;
use crate::live::server::commands::took;
use sim_runner::runner::session::{DEFAULT_WAIT, SessionCondition};
use sim_scenario::units;
use sim_store::resp::Reply;
use sim_store::time::{Span, Time};

/// A client that closes its side sooner than this after its request still expects the reply, as `nc`
/// does. A client that closes it later has given up.
const HALF_CLOSE: Duration = Duration::from_millis(100);
/// How long a watch is kept after its client has given up, so that a retry can continue it.
const RETRY_WITHIN: Duration = Duration::from_secs(2);

/// A pending `SIM WATCH` command, or a `wait` step in a cluster with real servers.
#[derive(Debug)]
pub(super) struct PendingWatch {
    pub(super) connection: Token,
    /// The condition and its source text, or `None` for a plain delay.
    condition: Option<(SessionCondition, String)>,
    since: Time,
    within: Option<Span>,
    /// The elapsed wall-clock time at which the client sent the request.
    requested: Duration,
    /// The elapsed wall-clock time at which the client closed its side of the connection.
    closed: Option<Duration>,
}

impl PendingWatch {
    /// Returns the time at which the client gave up, if it has.
    fn abandoned(&self) -> Option<Duration> {
        self.closed.filter(|closed| *closed >= self.requested + HALF_CLOSE)
    }

    fn text(&self) -> Option<&String> {
        self.condition.as_ref().map(|(_, text)| text)
    }
}

impl LiveCluster<'_> {
    /// Defers the reply until the condition holds or the timeout expires.
    ///
    /// Client libraries resend a command when their socket times out. Such a retry continues the
    /// abandoned watch. Otherwise, a watch that is longer than the socket timeout would never end.
    pub(super) fn watch(
        &mut self,
        connection: Token,
        text: Option<String>,
        within: Option<Span>,
    ) -> Result<(), String> {
        self.note_closed_watchers();
        let requested = self.launched.elapsed();

        let retried = self.watches.iter_mut().find(|watch| {
            watch.abandoned().is_some() && watch.text() == text.as_ref() && watch.within == within
        });
        if let Some(watch) = retried {
            let previous = std::mem::replace(&mut watch.connection, connection);
            watch.requested = requested;
            watch.closed = None;
            self.close_after_output(previous);
            return Ok(());
        }

        let mut condition = None;
        if let Some(text) = text {
            let parsed = self.session.condition(&text).map_err(|error| error.to_string())?;
            condition = Some((parsed, text));
        }
        let since = self.session.now();
        let watch = PendingWatch { connection, condition, since, within, requested, closed: None };
        self.watches.push(watch);
        Ok(())
    }

    fn note_closed_watchers(&mut self) {
        for index in 0..self.watches.len() {
            if self.has_left(self.watches[index].connection) {
                self.watches[index].closed.get_or_insert(self.launched.elapsed());
            }
        }
    }

    /// Answers the watches that have ended, and drops the abandoned ones that were not retried.
    pub(super) fn poll_watches(&mut self) {
        self.note_closed_watchers();
        for watch in std::mem::take(&mut self.watches) {
            if watch.abandoned().is_some_and(|time| self.launched.elapsed() >= time + RETRY_WITHIN)
            {
                self.close_after_output(watch.connection);
                continue;
            }

            let waited = self.session.now().since(watch.since);
            let has_expired = watch.within.is_some_and(|within| waited >= within);
            let is_satisfied = match &watch.condition {
                Some((condition, _)) => self.session.evaluate(condition),
                // This is a plain delay.
                None => has_expired,
            };

            if is_satisfied {
                self.reply(watch.connection, took(waited));
            } else if has_expired && let Some(text) = watch.text() {
                let error = format!("TIMEOUT timed out waiting for {text}");
                self.reply(watch.connection, Reply::Error(error));
            } else {
                self.watches.push(watch);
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

/// Parses a `wait` step into a condition and a timeout, so that the step can run in real time.
pub(super) fn parse_wait(line: &str) -> Result<(Option<String>, Option<Span>), String> {
    let waits = line.strip_prefix("wait").map(str::trim_start);
    if let Some(condition) = waits.and_then(|rest| rest.strip_prefix("until ")) {
        let (condition, within) = split_timeout(condition)?;
        return Ok((Some(condition), within.or(Some(DEFAULT_WAIT))));
    }
    match waits.map(units::duration) {
        Some(Ok(span)) => Ok((None, Some(span))),
        _ => Err("this step fast-forwards time, which a real server cannot follow; run a real client instead"
            .to_owned()),
    }
}

/// Splits `CONDITION within DURATION` into the condition and the timeout.
pub(super) fn split_timeout(condition: &str) -> Result<(String, Option<Span>), String> {
    let condition = condition.strip_prefix("until ").unwrap_or(condition);
    let Some((condition, within)) = condition.rsplit_once(" within ") else {
        return Ok((condition.to_owned(), None));
    };
    let span = units::duration(within.trim());
    let span =
        span.map_err(|_| format!("invalid duration `{within}`: expected a value such as `10s`"))?;
    Ok((condition.to_owned(), Some(span)))
}
