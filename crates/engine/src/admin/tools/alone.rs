//! Time for tools alone, in a world without a [`Stage`](crate::stage::Stage).
//!
//! Worlds of other programs than Redis have no stage, and older programs know none.

use crate::admin::tools::{Status, ToolNo, Tools};
use crate::world::{BudgetSpent, Program, World};
use sim_store::time::Time;

impl Tools {
    /// Lets the next thing happen, and everything that the tools do because of it. Says whether there was anything
    /// until `limit`; if not, it is `limit` now.
    fn step<P: Program>(&mut self, world: &mut World<P>, limit: Time) -> Result<bool, BudgetSpent> {
        let wake = self.next_wake().filter(|wake| *wake <= limit);
        let happened = world.step_or_pass(wake.unwrap_or(limit))?;
        while let Some((tool, news)) = world.tool_news() {
            self.hear(tool, news);
        }
        self.advance(world);
        Ok(happened || wake.is_some())
    }

    /// Lets time pass for the world and all tools.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
    #[doc(hidden)]
    pub fn run_until<P: Program>(
        &mut self,
        world: &mut World<P>,
        time: Time,
    ) -> Result<(), BudgetSpent> {
        // Nothing that happens concerns tools that are over.
        if !self.are_at_work() {
            return world.run_until(time);
        }
        while self.step(world, time)? {}
        Ok(())
    }

    /// Lets time pass until a tool is over or waits for input, but not beyond `limit`. Says where it stands then.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
    #[doc(hidden)]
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
