//! Decides which recorded client traffic has to wait for the current step.

use crate::runner::Options;
use crate::runner::record::Silence;
use crate::runner::simulator::Runner;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;
use sim_store::time::Time;

impl Runner<'_> {
    /// Returns a cutoff time. Traffic that was recorded after it is held until `step` ends.
    ///
    /// A recording has only the start of each step, so traffic before `next_step` could be either.
    /// It keeps its time, unless the step is a wait that will end late, the clients were silent for
    /// most of it, and it also ends without them. They were then waiting too.
    pub(super) fn end_of_overlap(&self, step: &PlannedStep, next_step: Time) -> Time {
        let is_wait = matches!(step.step, Step::WaitUntil(..) | Step::WaitReply(..));
        let Some(start) = step.at.filter(|_| is_wait) else { return next_step };
        let Some(silent_since) = self.long_silence(start, next_step) else { return next_step };

        // A copy of the run has no workloads, tools or variables, which a timer may also need.
        let has_other_clients = !self.stage.workloads.is_empty() || self.stage.cli.any_running();
        if has_other_clients || step.has_runtime_placeholders || !self.script.timers.is_empty() {
            return next_step;
        }

        let is_on_time = self.would_end(step, next_step, self.script.replay_time(next_step));
        // A stop time that the user has requested must not change the run before it.
        let limit = self.script.replay_limit(self.plan, Some(next_step));
        if is_on_time || !self.would_end(step, silent_since, limit) {
            return next_step;
        }
        silent_since
    }

    /// Returns the start of a gap in the traffic that takes most of a period and ends within it.
    fn long_silence(&self, start: Time, end: Time) -> Option<Time> {
        let mut previous = start;
        for at in self.stage.external.recorded_times().take_while(|&at| at <= end) {
            if at.since(previous).times(2) > end.since(start) {
                return Some(previous);
            }
            previous = at;
        }
        None
    }

    /// Returns true if a wait ends by `deadline` on a copy of the run, which replays the traffic up to
    /// the recorded time `last_traffic`.
    fn would_end(&self, wait: &PlannedStep, last_traffic: Time, deadline: Time) -> bool {
        let mut simulation = self.stage.fork();
        simulation.external = self.stage.external.fork_until(last_traffic);
        let mut script = self.script.fork(self.plan);
        script.horizon = deadline;

        let options = Options::default();
        let mut silence = Silence;
        let mut copy = Runner::on(simulation, script, self.plan, &options, &mut silence);
        copy.interpreter().step(0, wait).is_ok()
    }
}
