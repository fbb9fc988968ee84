//! Runs read-only queries on a clone of the `World`, so that they do not affect the run.

use crate::runner::interpreter::{InquiryResult, ScriptState};
use crate::runner::record::Silence;
use crate::runner::simulator::Runner;
use crate::runner::{Halt, Options, Pacer};
use sim_engine::stage::{NEVER, Stage};
use sim_engine::world::World;
use sim_node::effect::memory::MemoryExceeded;
use sim_scenario::inquiry::ClientQuery;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::Time;

/// Runs a query on a throwaway clone of the `World`, and returns the verdict on its replies. A
/// missing reply is a negative verdict.
///
/// Returns `None` if the pacer cancels the query, or an error if the clone exceeds the memory
/// budget.
pub(crate) fn in_copy(
    plan: &Plan,
    seed: Seed,
    password: Option<&str>,
    inquiry: &ClientQuery,
    world: World,
    deadline: Option<Time>,
    pacer: Option<Pacer<'_>>,
) -> Result<Option<InquiryResult>, MemoryExceeded> {
    let options = Options::default();
    let mut silence = Silence;
    let stage = Stage::from_world(world, seed);
    let script = ScriptState::new(plan, seed, None);
    let mut runner = Runner::on(stage, script, plan, &options, &mut silence);
    runner.script.password = password.map(str::to_owned);
    if let Some(pacer) = pacer {
        runner.pacer = Some(pacer);
    }

    let outcome = runner.interpreter().inquire(inquiry, deadline.unwrap_or(NEVER));
    if let Some(cause) = runner.stage.world.memory_overrun() {
        return Err(cause);
    }

    let verdict = match outcome {
        Ok(verdict) => verdict,
        Err(Halt::Cancelled) => return Ok(None),
        Err(_) => Err(runner.interpreter().describe_no_reply(&inquiry.asked)),
    };
    Ok(Some(verdict))
}
