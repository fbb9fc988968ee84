//! Runs the steps of the control port, and serves clients while they run.

use std::ops::ControlFlow;
use std::time::Duration;

use mio::{Events, Token};

use crate::live::clock::{Speed, VirtualClock};
use crate::live::control::ControlCommand;
use crate::live::server::commands::{FAST_FORWARD_NOTE, step_reply};
use crate::live::server::failures::{FailureScope, failure_reply};
use crate::live::server::{LiveCluster, ServeControl, ServerError};
use sim_core::{Reply, Span};
use sim_runner::{ResolvedStep, StepError, StepResult};
use sim_scenario::step::{Command, Step};

/// How long a step runs before sockets are polled. Most steps finish sooner, so they appear atomic
/// to clients.
const FIRST_SLICE: Duration = Duration::from_millis(20);
/// The polling interval once a step has exceeded [`FIRST_SLICE`].
const SLICE: Duration = Duration::from_millis(2);
/// How long to wait before cancelling a `wait` step whose client has disconnected. The delay is
/// needed because `nc` half-closes its connection but still expects a reply.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(1);
/// The most virtual time that a real-time step advances at once. Polls cannot sleep for less.
const REAL_TIME_ADVANCE_MAX: Span = Span::millis(1);
/// The virtual time between polls during a real-time step. It is shorter than the time for which a
/// reshard keeps a slot open, so that clients can observe that state.
const REAL_TIME_SLICE: Span = Span::micros(20);

/// A step that is waiting to start.
#[derive(Debug)]
pub(super) struct RequestedStep {
    pub(super) connection: Token,
    pub(super) line: String,
    /// Whether the step was requested with `SIM REALTIME`.
    pub(super) is_real_time: bool,
}

impl LiveCluster<'_> {
    /// Runs queued steps until it is time to poll the sockets again.
    pub(super) fn run_steps(
        &mut self,
        events: &mut Events,
        control: &mut dyn FnMut() -> ServeControl,
    ) -> Result<(), ServerError> {
        let next_turn = self.launched_at.elapsed() + FIRST_SLICE;
        while !self.is_finished
            && self.launched_at.elapsed() < next_turn
            && let Some(step) = self.queue.next_step.take()
        {
            let token = step.connection;
            let reply = self.run_sequence(&step, events, control)?;
            self.deliver_client_events();

            // The sockets must reflect the step by the time the reply arrives, so make the periodic
            // sweep of the connections due now.
            self.next_sweep = Duration::ZERO;
            self.set_ports()?;
            self.reply(token, reply);

            // Execute a RESET that interrupted the step, and pick the next step.
            if let Some(token) = self.queue.resetting.take() {
                self.execute(token, ControlCommand::Reset)?;
            }
            self.dispatch()?;
        }
        Ok(())
    }

    /// Runs the steps of one request, up to the first that fails.
    ///
    /// A failed step yields an error reply. `Err` means that the server itself has failed.
    fn run_sequence(
        &mut self,
        request: &RequestedStep,
        events: &mut Events,
        control: &mut dyn FnMut() -> ServeControl,
    ) -> Result<Reply, ServerError> {
        let lines = match self.session.split_steps(&request.line) {
            Ok(lines) => lines,
            Err(error) => return Ok(step_reply(Err(error))),
        };
        let has_real_servers = !self.peers.is_empty();
        let fast_forwards =
            |line: &String| self.session.parse_step(line).is_ok_and(|step| step.fast_forwards());
        if has_real_servers && lines.len() > 1 && lines.iter().any(fast_forwards) {
            return Ok(Reply::err(
                "with a real server, send each step of this sequence separately",
            ));
        }

        let mut total = StepResult { output: String::new(), elapsed: Span::ZERO };
        for (index, line) in lines.iter().enumerate() {
            let step = match self.session.parse_step(line) {
                Ok(step) => step,
                Err(error) => return Ok(step_reply(Err(error))),
            };
            if has_real_servers && step.fast_forwards() {
                return Ok(Reply::err(FAST_FORWARD_NOTE));
            }
            if let Err(message) = self.check_addresses(step.step()) {
                return Ok(Reply::err(message));
            }

            // Failures from before this step must not be taken for its own.
            self.note_failed_steps();
            let scope = FailureScope::of(&step);
            match self.run_step(step, request, events, control)? {
                Ok(result) => total.append(&result),
                Err(error) => return Ok(step_reply(Err(error))),
            }
            if let Some(failure) = self.take_failed_operation(&scope)
                && !lines.get(index + 1).is_some_and(|next| self.checks_output(next))
            {
                return Ok(failure_reply(&failure));
            }
        }
        Ok(step_reply(Ok(total)))
    }

    /// Returns true for `expect output …`, which decides whether the step before it may fail.
    fn checks_output(&self, line: &str) -> bool {
        self.session.parse_step(line).is_ok_and(
            |next| matches!(next.step(), Step::Expect(condition) if condition.reads_output()),
        )
    }

    /// Runs one step, and serves the sockets at intervals. The outer error is a failure of the
    /// server, and the inner one a failure of the step.
    fn run_step(
        &mut self,
        step: ResolvedStep,
        request: &RequestedStep,
        events: &mut Events,
        control: &mut dyn FnMut() -> ServeControl,
    ) -> Result<Result<StepResult, StepError>, ServerError> {
        let wants_real_time = request.is_real_time || self.must_be_observable(step.step());
        let virtual_start = self.session.now();
        let wall_start = self.launched_at.elapsed();
        let mut step = self.session.start_parsed(step);
        let is_cancellable = step.is_cancellable();

        // A paced step follows the wall clock instead of fast-forwarding. `set_pace` returns false
        // for a step that does not advance the session's clock.
        let is_paced = if wants_real_time { step.set_pace(REAL_TIME_ADVANCE_MAX) } else { false };
        let wall_clock =
            is_paced.then(|| VirtualClock::new(Speed::RealTime, virtual_start, wall_start));

        let mut next_poll_wall = wall_start + FIRST_SLICE;
        let mut last_poll_virtual = virtual_start;
        let mut poll_result = Ok(());
        self.queue.running = Some(request.connection);
        let finished = step.run(&mut |simulation| {
            // A paced step also polls as virtual time passes, and whenever a reply is ready.
            let polls_early = is_paced
                && (simulation.now() >= last_poll_virtual + REAL_TIME_SLICE
                    || simulation.external.has_events());
            if !polls_early && self.launched_at.elapsed() < next_poll_wall {
                return ControlFlow::Continue(());
            }

            // The running step holds the simulation, so lend it to the session for the poll.
            last_poll_virtual = simulation.now();
            self.session.swap_simulation(simulation);
            poll_result = self.serve_during_step(events, wall_clock.as_ref());
            self.session.swap_simulation(simulation);
            next_poll_wall = self.launched_at.elapsed() + SLICE;

            let instruction = control();
            if instruction == ServeControl::Stop {
                self.is_finished = true;
            }
            if poll_result.is_err() || self.is_finished || self.queue.resetting.is_some() {
                return ControlFlow::Break(());
            }

            let is_abandoned = next_poll_wall >= wall_start + ABANDON_TIMEOUT
                && self.has_disconnected(request.connection);
            if is_cancellable && (is_abandoned || instruction == ServeControl::CancelWait) {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        self.queue.running = None;

        // Return the simulation to the session and resynchronise the clock, even after an error.
        let outcome = self.session.finish_step(finished);
        self.clock.set(self.session.now(), self.launched_at.elapsed());
        poll_result?;
        Ok(outcome)
    }

    /// Returns true if fast-forwarding a step would hide a slot migration from connected clients.
    fn must_be_observable(&self, step: &Step) -> bool {
        let has_observers = self.clock.speed == Speed::RealTime
            && self.peers.is_empty()
            && !self.clients.is_empty();
        has_observers && may_move_slots(step)
    }

    /// Polls the sockets once, or until the `wall` clock has caught up with virtual time.
    fn serve_during_step(
        &mut self,
        events: &mut Events,
        wall: Option<&VirtualClock>,
    ) -> Result<(), ServerError> {
        let mut timeout = Duration::ZERO;
        loop {
            self.poll_once(events, timeout)?;
            self.write_all()?;
            let Some(wall) = wall else { return Ok(()) };
            let ahead = wall.wall_time_until(self.session.now(), self.launched_at.elapsed());
            timeout = ahead.saturating_sub(Duration::from_micros(self.lead().as_micros()));
            if timeout.is_zero() {
                return Ok(());
            }
        }
    }

    pub(super) fn has_disconnected(&self, token: Token) -> bool {
        self.connections
            .get(&token)
            .is_none_or(|(_, client)| client.has_ended || client.has_hung_up)
    }
}

/// Returns true if the step is a redis-cli command that moves slots, or waits for one that may.
/// Fast-forwarding it would hide ASK and TRYAGAIN from the clients.
fn may_move_slots(step: &Step) -> bool {
    match step {
        Step::Command(Command::RedisCli(cli)) => {
            matches!(cli.cluster_command(), Some("reshard" | "rebalance" | "fix"))
        }
        Step::WaitForCli(_) => true,
        _ => false,
    }
}
