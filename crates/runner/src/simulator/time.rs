//! Advances virtual time, either one event at a time or in batches if nothing needs to observe
//! individual events.

use crate::halt::{Halt, RunResult};
use crate::interpreter::{ScriptState, quiet_period};
use crate::options::{LiveLogs, ScriptStatus};
use crate::record::RestartLoop;
use crate::simulator::Runner;
use crate::simulator::changes::ChangeDetector;
use crate::simulator::view::WorldView;
use sim_core::{Span, Time};
use sim_engine::redis_cli::CliProcesses;
use sim_engine::{NEVER, NodeNo, ProcessStatus, Simulation, World};
use sim_scenario::plan::Plan;

/// How often progress is reported, in virtual time.
const PROGRESS_INTERVAL: Span = Span::millis(500);

struct SampledScript<'a> {
    plan: &'a Plan,
    state: &'a ScriptState,
    is_idle: bool,
}

impl ScriptStatus for SampledScript<'_> {
    fn is_idle(&self) -> bool {
        self.is_idle
    }

    fn restart_loops(&self) -> Vec<RestartLoop> {
        self.state.timers.supervision.probers.restart_loops()
    }

    fn quiet_period_end(&self, world: &World, since: Time) -> Time {
        let has_redis_cli = false;
        quiet_period::end(self.plan, self.state, &WorldView(world), since, has_redis_cli)
    }
}

impl Runner<'_> {
    /// Advances virtual time to `target`. Fails if the run's time limit comes first.
    pub(crate) fn advance_to(&mut self, target: Time) -> RunResult {
        self.script.deadline.allow_until(target);
        let capped_target = target.min(self.script.time_limit);
        let mut next_poll = Time::ZERO;
        loop {
            // With redis-cli in the background, this loop turns once for each event.
            if self.terminals.background.is_none() || self.simulation.now() >= next_poll {
                next_poll = self.simulation.now() + PROGRESS_INTERVAL;
                if self.poll_early_exit() {
                    self.skip_until(capped_target);
                    return Ok(());
                }
                if self.poll_stable_clients() {
                    return Ok(());
                }
            }
            if self.simulation.now() >= capped_target {
                break;
            }

            if self.can_batch() {
                self.run_batch(capped_target)?;
            } else {
                let had_event = self.next_event(capped_target)?;
                if !had_event {
                    break;
                }
            }
        }

        // Run the events that are due at the very end, and report the time limit if it applies.
        self.advance_until(target, |_| false)?;
        Ok(())
    }

    /// Runs a batch of events without inspecting the world between them.
    fn run_batch(&mut self, end: Time) -> RunResult {
        // Skip straight to the next event if it is further away than one progress interval.
        let next_event = self.simulation.next_event().unwrap_or(NEVER);
        let interval =
            self.sampler.as_ref().map_or(PROGRESS_INTERVAL, |sampler| sampler.interval());
        let next_report = (self.simulation.now() + interval).max(next_event);
        let batch_end = next_report.min(end).min(self.script.next_timer());

        // No event budget is set, so running the stage cannot fail.
        let detached = &self.terminals.detached;
        if detached.is_empty() {
            self.run_within_memory(batch_end)?;
            self.poll_exits();
            self.interpreter().run_due_timers()?;
            self.review_parking();
            return self.report_progress();
        }

        // The batch also ends when a detached redis-cli exits, so that its output appears on time.
        let has_exited = self
            .simulation
            .run_until_cli_exits(batch_end, |cli_processes: &CliProcesses| {
                detached.iter().any(|terminal| !cli_processes.status(terminal.cli_id).is_alive())
            })
            .unwrap_or(false);
        self.poll_exits();
        // Timers are due only if the batch ran to its end.
        if !has_exited {
            self.interpreter().run_due_timers()?;
        }
        self.terminal_host().show_detached()?;
        self.report_progress()
    }

    /// Reports new exits to the supervisor of the containers. The world records their times, so this
    /// can wait for the end of a batch.
    fn poll_exits(&mut self) {
        let latest = self.simulation.world.latest_exit_time();
        if latest.is_some_and(|time| self.script.timers.supervision.may_have_missed(time)) {
            self.interpreter().poll_exits();
        }
    }

    /// Advances time until `done` returns true. Returns false if `time` is reached first.
    ///
    /// Unlike the interpreter's method of the same name, this method avoids dynamic dispatch on
    /// every event.
    pub(crate) fn advance_until(
        &mut self,
        time: Time,
        mut done: impl FnMut(&Simulation) -> bool,
    ) -> RunResult<bool> {
        let end = time.min(self.script.time_limit);
        while !done(&self.simulation) {
            if !self.next_event(end)? {
                return if time > self.script.time_limit {
                    Err(Halt::TimeLimit)
                } else {
                    Ok(false)
                };
            }
        }
        Ok(true)
    }

    /// Like `advance_until`, but calls `done` only after the events that `changes` reports.
    pub(super) fn advance_until_change(
        &mut self,
        time: Time,
        changes: &mut ChangeDetector<'_>,
        mut done: impl FnMut(&Simulation) -> bool,
    ) -> RunResult<bool> {
        let end = time.min(self.script.time_limit);
        loop {
            let has_changed = changes.poll(&self.simulation.world);
            if has_changed && done(&self.simulation) {
                return Ok(true);
            }

            if self.simulation.world.has_refusals() && !changes.reads_links() {
                self.skip_refused_connections(end.min(changes.next_scan()));
            }

            let had_event = self.next_event(end)?;
            if !had_event {
                return if time > self.script.time_limit {
                    Err(Halt::TimeLimit)
                } else {
                    Ok(false)
                };
            }
        }
    }

    /// Runs the refused connections that come next and before `end`, unless a callback needs to see
    /// each of them.
    fn skip_refused_connections(&mut self, end: Time) {
        if self.sampler.is_some()
            || self.pacer.is_some()
            || (self.sink_may_inspect && self.sink.hooks().inspects_links())
        {
            return;
        }
        if self.needs_no_polling() {
            self.simulation.run_trivial_refusals(
                end.min(self.script.next_timer()).min(self.next_progress_time),
            );
        }
    }

    /// Returns true if nothing needs to be checked after each event. Timer-started redis-cli
    /// processes do not prevent batching, because their output is shown only when they exit.
    fn can_batch(&mut self) -> bool {
        self.needs_no_polling() && !self.sink_inspects_world()
    }

    fn needs_no_polling(&self) -> bool {
        self.options.live_logs == LiveLogs::None
            && self.pacer_interval.is_none()
            && self.terminals.background.is_none()
            && self.terminals.interactive.is_none()
            && !self.script.timers.awaits_processes()
    }

    /// Executes the next event or timer. Returns false if there is none before `end`.
    pub(crate) fn next_event(&mut self, end: Time) -> RunResult<bool> {
        let next_timer = self.script.next_timer();
        let events_until = end.min(next_timer);
        if let Some(pace) = self.pacer_interval {
            self.approach_next_event(events_until, pace)?;
        }

        // A timer fires only after all events up to its time.
        let ran_event = self.simulation.step(events_until).unwrap_or(false);
        self.poll_exits();
        let is_timer_due = !ran_event && next_timer <= end;
        if is_timer_due {
            self.interpreter().run_due_timers()?;
            self.review_parking();
        }

        self.let_sink_inspect();
        // Any event can produce live logs, redis-cli output or an exit that a timer waits for.
        let needs_polling = !self.can_batch() || !self.terminals.detached.is_empty();
        if needs_polling {
            self.show_live_logs()?;
            self.terminal_host().show_background()?;
            self.terminal_host().show_detached()?;
            if self.script.timers.awaits_processes() {
                self.interpreter().poll_processes()?;
            }
        }

        self.report_progress()?;
        Ok(ran_event || is_timer_due)
    }

    /// Advances the clock in increments of `pace` until the next event or `end` is within reach.
    /// The pacer runs after each increment, and may queue client actions.
    fn approach_next_event(&mut self, end: Time, pace: Span) -> RunResult {
        while self.simulation.next_event().unwrap_or(NEVER).min(end) > self.simulation.now() + pace
        {
            // No event budget is set, so this cannot fail.
            let _ = self.simulation.run_until(self.simulation.now() + pace);
            self.report_progress()?;
        }
        Ok(())
    }

    /// Invokes the callbacks that follow the run, most of which can cancel it.
    fn report_progress(&mut self) -> RunResult {
        self.check_limits()?;

        if let Some(pacer) = &mut self.pacer {
            let flow = pacer(&mut self.simulation);
            if flow.is_break() {
                return Err(Halt::Cancelled);
            }
        }

        // This runs after every event, so only compute `is_idle` if there is a sampler.
        let is_idle = self.sampler.is_some() && self.has_only_restart_loops();
        if let Some(sampler) = &mut self.sampler {
            let script = SampledScript { plan: self.plan, state: &self.script, is_idle };
            let flow = sampler.sample(&mut self.simulation, &script);
            if flow.is_break() {
                return Err(Halt::Cancelled);
            }
        }

        // The remaining callbacks run once per progress interval.
        let now = self.simulation.world.now();
        if now < self.next_progress_time {
            return Ok(());
        }
        self.next_progress_time = now + PROGRESS_INTERVAL;
        self.sink.progress(now);

        if let Some(checker) = &self.checker
            && let Some(has_enough_violations) = self.should_stop
            && has_enough_violations(checker.borrow().partial_report())
        {
            return Err(Halt::Cancelled);
        }
        Ok(())
    }

    /// Waits until the nodes of a pre-formed cluster are running and serving.
    pub(crate) fn wait_for_startup(&mut self) -> RunResult {
        let Some(formation) = self.plan.initial_cluster else { return Ok(()) };

        // Each node only has to be seen running once, so the scan resumes where it stopped.
        let mut waiting = self.plan.roster.all().take(formation.nodes() as usize).peekable();
        self.advance_until(NEVER, |simulation| {
            let runs = |node: NodeNo| simulation.world.status(node) == ProcessStatus::Running;
            while waiting.next_if(|&node| runs(node)).is_some() {}
            waiting.peek().is_none_or(|&node| simulation.world.last_exit(node).is_some())
        })?;
        if let Some(node) = waiting.next() {
            let span = self.step_span();
            return Err(self.interpreter().failed_start(node, span));
        }

        let node_timeout = self.simulation.node_timeout();
        self.interpreter().wait_until_serving(node_timeout)?;
        // Hide the startup logs from later `log` steps.
        self.logs.borrow_mut().mark_all_shown();
        Ok(())
    }
}
