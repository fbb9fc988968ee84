//! Schedules the requests of the control port. One step runs at a time, and clients are served while it runs.

use std::collections::{BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::thread::JoinHandle;
use std::time::Duration;

use mio::{Events, Token};

use crate::live::control::ControlCommand;
use crate::live::server::commands::{fast_forwards, step_reply};
use crate::live::server::{LiveCluster, ServeControl, ServerError};
use sim_store::resp::Reply;

/// How long a step runs before sockets are polled. Most steps finish sooner, so they appear atomic
/// to clients.
const FIRST_SLICE: Duration = Duration::from_millis(20);
/// The polling interval once a step has exceeded [`FIRST_SLICE`].
const SLICE: Duration = Duration::from_millis(2);
/// How long to wait before cancelling a `wait` step whose client has disconnected. The delay is
/// needed because `nc` half-closes its connection but still expects a reply.
const ABANDONED_AFTER: Duration = Duration::from_secs(1);
/// How long a request waits for another connection's step before it fails with BUSY.
const BUSY_AFTER: Duration = Duration::from_secs(2);
/// The maximum number of concurrent replays, each of which has its own thread.
const REPLAYS_MAX: usize = 4;

const BUSY: &str = "BUSY another connection's step is still running; SIM RESET interrupts it";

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
    next_step: Option<(Token, String)>,
    /// The connection whose step is running.
    running: Option<Token>,
    /// The connection that sent RESET while a step was running.
    resetting: Option<Token>,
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
            || self.next_step.as_ref().is_some_and(|(requester, _)| *requester == token)
            || self.replays.iter().any(|(requester, _)| *requester == token)
    }
}

impl LiveCluster<'_> {
    /// Replies to every request that is not blocked, and picks the next step to run.
    pub(super) fn dispatch(&mut self) -> Result<(), ServerError> {
        let replays = self.queue.replays.extract_if(.., |(_, thread)| thread.is_finished());
        for (token, thread) in replays.collect::<Vec<_>>() {
            self.reply(token, thread.join().unwrap_or_else(|_| Reply::err("the replay failed")));
        }
        let mut blocked = BTreeSet::new();
        for (token, since, request) in std::mem::take(&mut self.queue.waiting) {
            let now = self.launched.elapsed();
            if self.is_over || blocked.contains(&token) || self.queue.is_awaited_by(token) {
                self.queue.push(token, now, request);
                continue;
            }
            match request {
                ControlRequest::Invalid(reply) => self.reply(token, reply),
                ControlRequest::Malformed(reply) => {
                    self.reply(token, reply);
                    self.close_after_output(token);
                }
                ControlRequest::Command(ControlCommand::Reset)
                    if self.queue.running.is_some() && self.queue.resetting.is_none() =>
                {
                    self.queue.resetting = Some(token);
                }
                ControlRequest::Command(command) if self.must_wait(&command) => {
                    if self.queue.running.is_some() && now.saturating_sub(since) >= BUSY_AFTER {
                        self.reply(token, Reply::Error(BUSY.to_owned()));
                    } else {
                        blocked.insert(token);
                        self.queue.push(token, since, ControlRequest::Command(command));
                    }
                }
                ControlRequest::Command(ControlCommand::Step(line))
                    if self.peers.is_empty() || !fast_forwards(&line) =>
                {
                    self.queue.next_step = Some((token, line));
                }
                ControlRequest::Command(command) => self.execute(token, command)?,
            }
        }
        Ok(())
    }

    fn must_wait(&self, command: &ControlCommand) -> bool {
        let has_step = self.queue.running.is_some() || self.queue.has_step();
        match command {
            // The recording is incomplete while a step runs.
            ControlCommand::Why(_) | ControlCommand::Timeline | ControlCommand::Log(_) => {
                has_step || self.queue.replays.len() >= REPLAYS_MAX
            }
            ControlCommand::Step(_) | ControlCommand::Reset | ControlCommand::Scenario(_) => {
                has_step
            }
            _ => false,
        }
    }

    /// Runs queued steps until it is time to poll the sockets again.
    pub(super) fn run_steps(
        &mut self,
        events: &mut Events,
        control: &mut dyn FnMut() -> ServeControl,
    ) -> Result<(), ServerError> {
        let next_turn = self.launched.elapsed() + FIRST_SLICE;
        while !self.is_over
            && self.launched.elapsed() < next_turn
            && let Some((token, line)) = self.queue.next_step.take()
        {
            let reply = self.run_step(token, &line, events, control)?;
            self.deliver_client_events();
            // A restarted node must be listening by the time the reply arrives.
            self.set_ports()?;
            self.reply(token, reply);
            if let Some(token) = self.queue.resetting.take() {
                self.execute(token, ControlCommand::Reset)?;
            }
            self.dispatch()?;
        }
        Ok(())
    }

    fn run_step(
        &mut self,
        token: Token,
        line: &str,
        events: &mut Events,
        control: &mut dyn FnMut() -> ServeControl,
    ) -> Result<Reply, ServerError> {
        let step = match self.session.start_step(line) {
            Ok(step) => step,
            Err(error) => return Ok(step_reply(Err(error))),
        };
        let (started, is_cancellable) = (self.launched.elapsed(), step.is_cancellable());
        let (mut next_turn, mut turn) = (started + FIRST_SLICE, Ok(()));
        self.queue.running = Some(token);
        let finished = step.run(&mut |stage| {
            if self.launched.elapsed() < next_turn {
                return ControlFlow::Continue(());
            }
            self.session.swap_stage(stage);
            turn = self.turn(events, Duration::ZERO).and_then(|()| self.write_all());
            self.session.swap_stage(stage);
            next_turn = self.launched.elapsed() + SLICE;
            let instruction = control();
            self.is_over |= instruction == ServeControl::Stop;
            let is_abandoned = next_turn >= started + ABANDONED_AFTER && self.has_left(token);
            let is_cancelled =
                is_cancellable && (is_abandoned || instruction == ServeControl::CancelWait);
            match turn.is_err() || self.is_over || self.queue.resetting.is_some() || is_cancelled {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        });
        self.queue.running = None;
        let outcome = self.session.finish_step(finished);
        self.clock.set(self.session.now(), self.launched.elapsed());
        turn.map(|()| step_reply(outcome))
    }

    fn has_left(&self, token: Token) -> bool {
        self.connections
            .get(&token)
            .is_none_or(|(_, client)| client.has_ended || client.has_hung_up)
    }
}
