//! Runs read-only queries on a copy of the run, so that they do not affect it.

use crate::halt::RunResult;
use crate::interpreter::{QueryVerdict, ReplyTimeout, ScriptState};
use crate::options::{Options, Pacer};
use crate::record::Silence;
use crate::simulator::Runner;
use sim_core::Time;
use sim_engine::{Simulation, World};
use sim_scenario::plan::Plan;
use sim_scenario::query::ClientQuery;

impl Runner<'_> {
    /// Executes the query of a step that ends at `step_end`. Returns `None` if it has to be sent in
    /// the run itself.
    pub(super) fn query_copy(
        &self,
        query: &ClientQuery,
        reply_timeout: ReplyTimeout,
        step_end: Time,
    ) -> Option<RunResult<QueryVerdict>> {
        let copy = || RunCopy::of(self.plan, &self.simulation, &self.script);
        let verdict = copy().probe(self.plan, query, reply_timeout, None);
        if self.script.timers.is_empty() {
            return Some(verdict);
        }
        let now = self.simulation.now();

        if matches!(verdict, Ok(Ok(_))) {
            // If the reply has to wait for a timer, such as the end of a pause, so must the script.
            // Otherwise, later steps would find the fault still active. Under `for`, time passes anyway.
            if reply_timeout == ReplyTimeout::Client {
                let untimed =
                    copy().without_timers_from(now).probe(self.plan, query, reply_timeout, None);
                if matches!(untimed, Ok(Err(_))) {
                    return None;
                }
            }
            return Some(verdict);
        }

        // Many prompt replies also take the copy far ahead of the run, to faults that are the
        // concern of a later probe or a later step.
        let mut cutoffs = vec![now, step_end];
        cutoffs.dedup();
        for cutoff in cutoffs {
            let earlier = copy().without_timers_from(cutoff).probe(
                self.plan,
                query,
                ReplyTimeout::Probe,
                None,
            );
            if matches!(earlier, Ok(Ok(_))) {
                return Some(earlier);
            }
        }
        Some(verdict)
    }
}

/// A throwaway copy of a run.
pub(crate) struct RunCopy {
    simulation: Simulation,
    script: ScriptState,
}

impl RunCopy {
    /// Copies a run with its timers, so that faults begin and end on time while a query waits.
    pub(crate) fn of(plan: &Plan, simulation: &Simulation, script: &ScriptState) -> RunCopy {
        RunCopy { simulation: simulation.fork(), script: script.fork(plan) }
    }

    /// Copies only the world, whose faults then never end.
    pub(crate) fn from_world(plan: &Plan, world: &World) -> RunCopy {
        let mut script = ScriptState::new(plan, plan.header.seed, None);
        script.password = plan.last_password().map(str::to_owned);
        RunCopy { simulation: Simulation::from_world(world.clone(), script.seed), script }
    }

    fn without_timers_from(mut self, cutoff: Time) -> RunCopy {
        self.script.timers.cutoff = Some(cutoff);
        self
    }

    /// Sends a query and checks its replies.
    pub(crate) fn probe(
        self,
        plan: &Plan,
        query: &ClientQuery,
        reply_timeout: ReplyTimeout,
        pacer: Option<Pacer<'_>>,
    ) -> RunResult<QueryVerdict> {
        let options = Options::default();
        let mut null_sink = Silence;
        let mut runner =
            Runner::with_world(self.simulation, self.script, plan, &options, &mut null_sink);
        if let Some(pacer) = pacer {
            runner.pacer = Some(pacer);
        }

        let verdict = runner.interpreter().send_probe(query, reply_timeout);
        match runner.simulation.world.memory_overrun() {
            Some(cause) => Err(runner.out_of_memory(cause)),
            None => verdict,
        }
    }
}

/// Returns true if a query would get the expected reply within one second. The command is executed
/// on a clone of the `World`, so the run is not affected.
#[must_use]
pub fn query_would_pass(plan: &Plan, query: &ClientQuery, world: &World) -> bool {
    let verdict = RunCopy::from_world(plan, world).probe(plan, query, ReplyTimeout::Probe, None);
    matches!(verdict, Ok(Ok(_)))
}
