//! Runs tools without a [`Stage`](crate::stage::Stage).
//!
//! This is used by simulations of programs other than Redis, and by callers that predate `Stage`.

use crate::admin::tools::{Status, ToolNo, Tools};
use crate::world::{BudgetSpent, Program, World};
use sim_store::time::Time;

impl Tools {
    /// Processes the next event and resumes any tools it unblocks. If nothing is due by `limit`,
    /// advances the clock to `limit` and returns false.
    fn step<P: Program>(&mut self, world: &mut World<P>, limit: Time) -> Result<bool, BudgetSpent> {
        let wake = self.next_wake().filter(|wake| *wake <= limit);
        let happened = world.step_or_advance(wake.unwrap_or(limit))?;
        while let Some((tool, notification)) = world.take_tool_notification() {
            self.deliver(tool, notification);
        }
        self.advance(world);
        Ok(happened || wake.is_some())
    }

    /// Runs the world and all tools until `time`.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until<P: Program>(
        &mut self,
        world: &mut World<P>,
        time: Time,
    ) -> Result<(), BudgetSpent> {
        // With no running tools, there is no need to step event by event.
        if !self.any_running() {
            return world.run_until(time);
        }
        while self.step(world, time)? {}
        Ok(())
    }

    /// Runs the simulation until the tool exits or blocks on input, or until `limit`. Returns the
    /// tool's status.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_tool<P: Program>(
        &mut self,
        world: &mut World<P>,
        tool: ToolNo,
        limit: Time,
    ) -> Result<Status, BudgetSpent> {
        while self.status(tool) == Status::Running && self.step(world, limit)? {}
        Ok(self.status(tool))
    }
}
