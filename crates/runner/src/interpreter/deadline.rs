//! The deadline of a step in a live session, and its repetition in a replay.
//!
//! A session has no time limit that could end a stuck step. Instead, each step gets a timer that
//! checks its progress. When the deadline expires, that timer returns [`Halt::TimeLimit`], so it ends
//! any step that advances the clock.
//!
//! A replay does not judge progress again. It ends the step after the recorded time, so a change to
//! the rules below cannot change a stored recording.

use crate::halt::{Halt, RunResult};
use crate::interpreter::{Backend, ScriptState};
use crate::record::Ending;
use sim_core::{Span, Time};
use sim_engine::NEVER;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{PlannedStep, continuation};
use sim_scenario::step::Step;

/// The time for which a step may make no progress. It is also the default `within` of `wait until`.
pub const STEP_TIMEOUT: Span = Span::secs(300);
/// A slow cluster raises the timeout to this many node timeouts, which covers a failover.
const MIN_NODE_TIMEOUTS: u64 = 4;
/// A slow network raises the timeout to this many delays, which covers a redirected command.
const MIN_NETWORK_DELAYS: u64 = 16;
/// The longest that a step may take beyond the durations that it states. Any pending event might be
/// the one that the step waits for, so without this bound, an unrelated `for 8000h` would keep a
/// stuck step running for that long.
const EXTENSION_MAX: Span = Span::secs(24 * 3_600);
const CHECK_PERIOD: Span = Span::secs(1);

/// The deadline of the current step.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum Deadline {
    #[default]
    None,
    /// The deadline moves as long as the step makes progress.
    Sliding(ProgressWatch),
    /// The time at which a replay ends the step.
    Fixed(Time),
    /// The step is being unwound.
    Expired,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ProgressWatch {
    /// The end of the last period whose length was known in advance.
    stated_end: Time,
    last_progress: Time,
    last_check: Time,
    /// The number of commands that the awaited redis-cli had sent at the last check.
    requests: u32,
    awaits_background: bool,
}

/// The state of the redis-cli that a step waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CliProgress {
    /// There is no such process, or it repeats a command that may never succeed.
    None,
    /// It has a finite amount of work, and has sent this many commands.
    Requests(u32),
    /// It is between two repetitions of `-r`.
    Sleeping,
    /// It repeats a command so quickly that waiting any longer would exhaust the memory.
    Spinning,
}

impl Deadline {
    /// Returns the time at which `check_deadline` has to run.
    pub(super) fn due(&self) -> Time {
        match self {
            Deadline::Sliding(watch) => watch.last_check + CHECK_PERIOD,
            Deadline::Fixed(time) => *time,
            Deadline::None | Deadline::Expired => NEVER,
        }
    }

    /// Excludes the time until `end`, because the step is certain to continue then.
    pub(crate) fn allow_until(&mut self, end: Time) {
        if let Deadline::Sliding(watch) = self {
            watch.stated_end = watch.stated_end.max(end);
            watch.last_progress = watch.last_progress.max(end);
            watch.last_check = watch.last_check.max(end);
        }
    }

    pub(crate) fn has_expired(&self) -> bool {
        matches!(self, Deadline::Expired)
    }
}

impl ScriptState {
    /// Gives a step of a live session its deadline.
    pub(crate) fn set_deadline(&mut self, step: &PlannedStep, now: Time) {
        // The `for` of a fault runs while the session goes on.
        let stated_end =
            if step.is_waiting_step() { continuation::latest_explicit_end(step, now) } else { now };
        self.deadline = Deadline::Sliding(ProgressWatch {
            stated_end,
            last_progress: stated_end,
            last_check: stated_end,
            requests: 0,
            awaits_background: matches!(step.step, Step::WaitForCli(_)),
        });
    }

    /// Removes the deadline of a step that has run for `elapsed`. Returns true if it had expired, and
    /// in that case replaces the step's error by a timeout.
    pub(crate) fn clear_deadline(&mut self, elapsed: Span, outcome: &mut RunResult) -> bool {
        if !std::mem::take(&mut self.deadline).has_expired() {
            return false;
        }
        let awaited = match outcome {
            Err(Halt::Failed(_, failure)) => std::mem::take(&mut failure.label),
            Err(Halt::TimeLimit) => "the step has not ended".to_owned(),
            Ok(()) | Err(Halt::Cancelled) => return true,
        };
        let message = format!("timed out after {}", human_readable(elapsed));
        let failure = Diagnostic::new(message, self.span.clone(), awaited);
        *outcome = Err(Halt::Failed(Ending::InVain, failure));
        true
    }
}

impl dyn Backend<'_> + '_ {
    /// Ends the current step if its deadline has expired.
    pub(super) fn check_deadline(&mut self) -> RunResult {
        if self.now() < self.script().deadline.due() {
            return Ok(());
        }
        if let Deadline::Sliding(mut watch) = self.script().deadline {
            let may_continue = self.check_progress(&mut watch);
            if may_continue {
                self.script_mut().deadline = Deadline::Sliding(watch);
                return Ok(());
            }
        }
        self.script_mut().deadline = Deadline::Expired;
        Err(Halt::TimeLimit)
    }

    /// Updates `watch`, and returns false if the step is stuck.
    fn check_progress(&self, watch: &mut ProgressWatch) -> bool {
        let now = self.now();
        let latest = watch.stated_end + EXTENSION_MAX;

        let cli_is_working = match self.cli_progress(watch.awaits_background) {
            CliProgress::Spinning => return false,
            CliProgress::None => false,
            CliProgress::Sleeping => true,
            CliProgress::Requests(count) => std::mem::replace(&mut watch.requests, count) != count,
        };
        let has_pending_timer = self.script().timers.next_due() <= latest;
        if cli_is_working || has_pending_timer || self.has_node_timer_before(latest) {
            watch.last_progress = watch.last_check;
        }

        watch.last_check = now;
        now < latest.min(watch.last_progress + self.step_timeout())
    }

    fn step_timeout(&self) -> Span {
        let view = self.view();
        let node_timeouts = self.plan().roster.all().filter_map(|node| view.node_timeout(node));
        let failover = node_timeouts.max().unwrap_or_default().times(MIN_NODE_TIMEOUTS);
        let round_trips = self.script().faults.longest_delay().times(MIN_NETWORK_DELAYS);
        let restart_times = self.plan().roster.all().map(|node| self.restart_time(node));
        STEP_TIMEOUT.max(failover).max(round_trips) + restart_times.max().unwrap_or_default()
    }

    /// Adds a description of the awaited event to the error of a step whose deadline has expired.
    pub(super) fn explain_expiry<T>(
        &self,
        outcome: RunResult<T>,
        describe: impl FnOnce(&Self) -> String,
    ) -> RunResult<T> {
        match outcome {
            Err(Halt::TimeLimit) if self.script().deadline.has_expired() => {
                let span = self.script().span.clone();
                Err(Halt::Failed(Ending::Limit, Diagnostic::new("timed out", span, describe(self))))
            }
            outcome => outcome,
        }
    }
}
