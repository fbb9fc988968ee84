//! Decides which recorded client traffic has to wait for the current step.

use crate::options::Options;
use crate::record::Silence;
use crate::simulator::Runner;
use sim_core::Time;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;

impl Runner<'_> {
    /// Returns a cutoff time. Traffic that was recorded after it is held until `step` ends.
    ///
    /// A recording has only the start of each step, so traffic before `next_step` could be either.
    /// It keeps its time, unless the step is a wait that will end late, the clients were silent for
    /// most of it, and it also ends without them. They were then waiting too.
    pub(super) fn end_of_overlap(&self, step: &PlannedStep, next_step: Time) -> Time {
        let is_wait = matches!(step.step, Step::WaitUntil(..) | Step::WaitReply(..));
        let Some(start) = step.at.filter(|_| is_wait) else { return next_step };
        let Some(silent_since) = self.find_traffic_gap(start, next_step) else { return next_step };

        // A copy of the run has no workloads, tools or variables, which a timer may also need.
        let has_other_clients =
            !self.simulation.workloads.is_empty() || self.simulation.cli.any_running();
        if has_other_clients || step.has_runtime_placeholders || !self.script.timers.is_empty() {
            return next_step;
        }

        let is_on_time = self.wait_would_end(step, next_step, self.script.replay_time(next_step));
        // A stop time that the user has requested must not change the run before it.
        let limit = self.script.replay_limit(self.plan, Some(next_step));
        if is_on_time || !self.wait_would_end(step, silent_since, limit) {
            return next_step;
        }
        silent_since
    }

    /// Returns the start of a gap in the traffic that takes most of a period and ends within it.
    fn find_traffic_gap(&self, start: Time, end: Time) -> Option<Time> {
        let mut previous = start;
        for at in self.simulation.external.recorded_times().take_while(|&at| at <= end) {
            if at.since(previous).times(2) > end.since(start) {
                return Some(previous);
            }
            previous = at;
        }
        None
    }

    /// Returns true if a wait ends by `deadline` on a copy of the run, which replays the traffic up to
    /// the recorded time `last_traffic`.
    fn wait_would_end(&self, wait: &PlannedStep, last_traffic: Time, deadline: Time) -> bool {
        let mut simulation = self.simulation.fork();
        simulation.external = self.simulation.external.fork_until(last_traffic);
        let mut script = self.script.fork(self.plan);
        script.time_limit = deadline;

        let options = Options::default();
        let mut null_sink = Silence;
        let mut copy = Runner::with_world(simulation, script, self.plan, &options, &mut null_sink);
        copy.interpreter().step(0, wait).is_ok()
    }
}
