//! Runs read-only queries on a copy of the run, so that they do not affect it.

use crate::runner::interpreter::{Patience, QueryVerdict, ScriptState};
use crate::runner::record::Silence;
use crate::runner::simulator::Runner;
use crate::runner::{Options, Pacer, RunResult};
use sim_engine::stage::Stage;
use sim_engine::world::World;
use sim_scenario::inquiry::ClientQuery;
use sim_scenario::plan::Plan;

/// A throwaway copy of a run.
pub(crate) struct RunCopy {
    stage: Stage,
    script: ScriptState,
}

impl RunCopy {
    /// Copies a run with its timers, so that faults begin and end on time while a query waits.
    pub(crate) fn of(plan: &Plan, stage: &Stage, script: &ScriptState) -> RunCopy {
        RunCopy { stage: stage.fork(), script: script.fork(plan) }
    }

    /// Copies only the world, whose faults then never end.
    pub(crate) fn of_world(plan: &Plan, world: &World) -> RunCopy {
        let mut script = ScriptState::new(plan, plan.header.seed, None);
        script.password = plan.last_password().map(str::to_owned);
        RunCopy { stage: Stage::from_world(world.clone(), script.seed), script }
    }

    pub(super) fn without_timers(mut self) -> RunCopy {
        self.script.timers = Default::default();
        self
    }

    /// Sends a query and checks its replies.
    pub(crate) fn probe(
        self,
        plan: &Plan,
        query: &ClientQuery,
        patience: Patience,
        pacer: Option<Pacer<'_>>,
    ) -> RunResult<QueryVerdict> {
        let options = Options::default();
        let mut silence = Silence;
        let mut runner = Runner::on(self.stage, self.script, plan, &options, &mut silence);
        if let Some(pacer) = pacer {
            runner.pacer = Some(pacer);
        }

        let verdict = runner.interpreter().send_probe(query, patience);
        match runner.stage.world.memory_overrun() {
            Some(cause) => Err(runner.out_of_memory(cause)),
            None => verdict,
        }
    }
}
