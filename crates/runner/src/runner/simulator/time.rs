//! Advances virtual time, either one event at a time or in batches if nothing needs to observe
//! individual events.

use crate::runner::simulator::Runner;
use crate::runner::{Halt, LiveLogs, RunResult};
use sim_engine::admin::tools::Tools;
use sim_engine::network::NodeNo;
use sim_engine::stage::{NEVER, Stage};
use sim_engine::world::ProcessStatus;
use sim_store::time::{Span, Time};

/// How often progress is reported, in virtual time.
const PROGRESS: Span = Span::millis(500);

impl Runner<'_> {
    /// Advances virtual time to `time`.
    pub(crate) fn pass_until(&mut self, time: Time) -> RunResult {
        let end = time.min(self.script.horizon);
        if self.can_end_early() {
            self.skip_until(end);
            return Ok(());
        }
        while self.stage.now() < end {
            if self.can_batch() {
                self.run_batch(end)?;
            } else if !self.next_event(end)? {
                break;
            }
            if self.can_end_early() {
                self.skip_until(end);
                return Ok(());
            }
        }
        self.advance_until(time, |_| false)?;
        Ok(())
    }

    /// Runs a batch of events without inspecting the world between them.
    fn run_batch(&mut self, end: Time) -> RunResult {
        // Skip straight to the next event if it is further away than one progress interval.
        let next = self.stage.next_event().unwrap_or(NEVER);
        let length = self.sampler.as_ref().map_or(PROGRESS, |sampler| sampler.interval());
        let pause = (self.stage.now() + length).max(next).min(end).min(self.script.next_timer());
        // No event budget is set, so this cannot fail.
        if self.terminals.detached.is_empty() {
            let _ = self.stage.run_until(pause);
            self.interpreter().run_due_timers()?;
        } else {
            let has_ended = |tools: &Tools| {
                self.terminals.detached.iter().any(|it| !tools.status(it.tool).is_alive())
            };
            if !self.stage.run_until_tools(pause, has_ended).unwrap_or_default() {
                self.interpreter().run_due_timers()?;
            }
            self.terminal_host().show_detached()?;
        }
        self.report_progress()
    }

    /// Advances time until `done` returns true. Returns false if `time` is reached first.
    ///
    /// Unlike the interpreter's method of the same name, this method avoids dynamic dispatch on
    /// every event.
    pub(crate) fn advance_until(
        &mut self,
        time: Time,
        mut done: impl FnMut(&Stage) -> bool,
    ) -> RunResult<bool> {
        let end = time.min(self.script.horizon);
        while !done(&self.stage) {
            if !self.next_event(end)? {
                return if time > self.script.horizon { Err(Halt::TimeUp) } else { Ok(false) };
            }
        }
        Ok(true)
    }

    /// Returns true if nothing needs to be checked after each event. Timer-started redis-cli
    /// processes do not prevent batching, because their output is shown only when they exit.
    fn can_batch(&self) -> bool {
        self.options.live_logs == LiveLogs::None
            && self.pace.is_none()
            && !self.sink.looks_on()
            && self.terminals.background.is_none()
            && !self.script.timers.await_deaths()
    }

    /// Executes the next event or timer. Returns false if there is none before `end`.
    pub(crate) fn next_event(&mut self, end: Time) -> RunResult<bool> {
        let due = self.script.next_timer();
        if let Some(pace) = self.pace {
            self.approach_next_event(end.min(due), pace)?;
        }
        let mut happened = self.stage.step(end.min(due)).is_ok_and(|happened| happened);
        if !happened && due <= end {
            self.interpreter().run_due_timers()?;
            happened = true;
        }
        self.show_world_to_sink();
        if !self.can_batch() || !self.terminals.detached.is_empty() {
            self.show_fresh_logs()?;
            self.terminal_host().show_background()?;
            self.terminal_host().show_detached()?;
            if self.script.timers.await_deaths() {
                self.interpreter().start_timers_of_dead_nodes();
            }
        }
        self.report_progress()?;
        Ok(happened)
    }

    /// Advances the clock in increments of `pace` until the next event or `end` is within reach.
    /// The pacer runs after each increment, and may queue client actions.
    fn approach_next_event(&mut self, end: Time, pace: Span) -> RunResult {
        while self.stage.next_event().unwrap_or(NEVER).min(end) > self.stage.now() + pace {
            // No event budget is set, so this cannot fail.
            let _ = self.stage.run_until(self.stage.now() + pace);
            self.report_progress()?;
        }
        Ok(())
    }

    fn report_progress(&mut self) -> RunResult {
        self.check_limits()?;
        if self.pacer.as_mut().is_some_and(|pacer| pacer(&mut self.stage).is_break()) {
            return Err(Halt::Cancelled);
        }
        let is_idle = self.sampler.is_some() && self.nothing_is_pending();
        if self.sampler.as_mut().is_some_and(|it| it.sample(&mut self.stage, is_idle).is_break()) {
            return Err(Halt::Cancelled);
        }
        if self.stage.world.now() < self.progress {
            return Ok(());
        }
        self.progress = self.stage.world.now() + PROGRESS;
        self.sink.progress(self.stage.world.now());
        match (&self.judge, self.is_enough) {
            (Some(judge), Some(is_enough)) if is_enough(judge.borrow().report_so_far()) => {
                Err(Halt::Cancelled)
            }
            _ => Ok(()),
        }
    }

    /// Waits until the nodes of a pre-formed cluster are running and serving.
    pub(crate) fn settle(&mut self) -> RunResult {
        let Some(formation) = self.plan.formation else { return Ok(()) };
        let mut waiting = self.plan.roster.all().take(formation.nodes() as usize).peekable();
        self.advance_until(NEVER, |stage| {
            let runs = |node: NodeNo| stage.world.status(node) == ProcessStatus::Running;
            while waiting.next_if(|&node| runs(node)).is_some() {}
            waiting.peek().is_none()
        })?;
        let node_timeout = self.stage.node_timeout();
        self.interpreter().wait_until_serving(node_timeout)?;
        // Hide the startup logs from later `log` steps.
        self.logs.borrow_mut().mark_all_shown();
        Ok(())
    }
}
