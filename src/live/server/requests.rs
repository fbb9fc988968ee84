//! Schedules the requests of the control port. One step runs at a time, and clients are served while it runs.

use std::collections::{BTreeSet, VecDeque};
use std::thread::JoinHandle;
use std::time::Duration;

use mio::Token;

use crate::live::control::ControlCommand;
use crate::live::server::steps::RequestedStep;
use crate::live::server::{LiveCluster, ServerError};
use sim_core::Reply;

/// How long a request waits for another connection's step before it fails with BUSY.
const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of concurrent replays, each of which has its own thread.
const REPLAYS_MAX: usize = 4;

const BUSY_ERROR: &str = "BUSY another connection's step is still running; SIM RESET interrupts it";

/// A request on the control port.
#[derive(Debug)]
pub(super) enum ControlRequest {
    Command(ControlCommand),
    /// An invalid command, with its error reply.
    Invalid(Reply),
    /// A protocol error. The connection is closed after this reply.
    Malformed(Reply),
}

/// The control-port requests that have not been answered yet.
#[derive(Debug, Default)]
pub(super) struct ControlQueue {
    /// The requests in order of arrival, each with the time at which it began to wait.
    waiting: VecDeque<(Token, Duration, ControlRequest)>,
    /// The step to start after the current iteration of the event loop.
    pub(super) next_step: Option<RequestedStep>,
    /// The connection whose step is running.
    pub(super) running: Option<Token>,
    /// The connection that sent RESET while a step was running.
    pub(super) resetting: Option<Token>,
    /// The threads that replay the session for WHY, TIMELINE and LOG.
    pub(super) replays: Vec<(Token, JoinHandle<Reply>)>,
}

impl ControlQueue {
    pub(super) fn push(&mut self, token: Token, now: Duration, request: ControlRequest) {
        self.waiting.push_back((token, now, request));
    }

    pub(super) fn has_step(&self) -> bool {
        self.next_step.is_some()
    }

    /// Returns true if the connection has a request in progress. Its later requests must then wait,
    /// so that replies stay in order.
    fn is_awaited_by(&self, token: Token) -> bool {
        [self.running, self.resetting].contains(&Some(token))
            || self.next_step.as_ref().is_some_and(|step| step.connection == token)
            || self.replays.iter().any(|(requester, _)| *requester == token)
    }
}

impl LiveCluster<'_> {
    /// Replies to every request that is not blocked, and picks the next step to run.
    pub(super) fn dispatch(&mut self) -> Result<(), ServerError> {
        let finished = self.queue.replays.extract_if(.., |(_, thread)| thread.is_finished());
        for (token, thread) in finished.collect::<Vec<_>>() {
            self.reply(token, thread.join().unwrap_or_else(|_| Reply::err("the replay failed")));
        }

        // A waiting request blocks the later ones of its connection, to keep replies in order.
        let mut blocked = BTreeSet::new();
        for (token, waiting_since, request) in std::mem::take(&mut self.queue.waiting) {
            let now = self.launched_at.elapsed();
            if self.is_finished || blocked.contains(&token) || self.queue.is_awaited_by(token) {
                // Time spent behind an earlier request does not count towards a BUSY error.
                self.queue.push(token, now, request);
                continue;
            }

            let is_step_running = self.queue.running.is_some();
            match request {
                ControlRequest::Invalid(reply) => self.reply(token, reply),
                ControlRequest::Malformed(reply) => {
                    self.reply(token, reply);
                    self.close_after_output(token);
                }
                // RESET interrupts the step, and is executed once that has ended.
                ControlRequest::Command(ControlCommand::Reset)
                    if is_step_running && self.queue.resetting.is_none() =>
                {
                    self.queue.resetting = Some(token);
                }
                ControlRequest::Command(command) if self.must_wait(&command) => {
                    if is_step_running && now.saturating_sub(waiting_since) >= BUSY_TIMEOUT {
                        self.reply(token, Reply::Error(BUSY_ERROR.to_owned()));
                    } else {
                        blocked.insert(token);
                        self.queue.push(token, waiting_since, ControlRequest::Command(command));
                    }
                }
                ControlRequest::Command(command) => self.start_command(token, command)?,
            }
        }
        Ok(())
    }

    /// Schedules a step, or executes any other command at once.
    fn start_command(&mut self, token: Token, command: ControlCommand) -> Result<(), ServerError> {
        let is_all_virtual = self.peers.is_empty();
        let step = match command {
            ControlCommand::Step(line)
                if is_all_virtual || !matches!(self.session.parse_wait(&line), Ok(Some(_))) =>
            {
                RequestedStep { connection: token, line, is_real_time: false }
            }
            ControlCommand::RealTime(line) if is_all_virtual => {
                RequestedStep { connection: token, line, is_real_time: true }
            }
            command => return self.execute(token, command),
        };
        self.queue.next_step = Some(step);
        Ok(())
    }

    fn must_wait(&self, command: &ControlCommand) -> bool {
        let has_step = self.queue.running.is_some() || self.queue.has_step();
        match command {
            // The recording is incomplete while a step runs.
            ControlCommand::Why(_) | ControlCommand::Timeline | ControlCommand::Log(_) => {
                has_step || self.queue.replays.len() >= REPLAYS_MAX
            }
            ControlCommand::Step(_)
            | ControlCommand::RealTime(_)
            | ControlCommand::Reset
            | ControlCommand::Scenario { .. } => has_step,
            _ => false,
        }
    }
}
