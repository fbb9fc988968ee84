//! Steps that control a node's machine.

use std::net::SocketAddr;

use crate::runner::RunResult;
use crate::runner::simulator::Runner;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_store::time::Span;

impl Runner<'_> {
    /// Stops a node's process. Once the process has exited, the node is moved to a new address.
    pub(crate) fn begin_restart_at(
        &mut self,
        node: NodeNo,
        to: SocketAddr,
        stays_away: bool,
    ) -> RunResult {
        if self.stage.world.address(node) == to {
            return self
                .script
                .impossible("this step has no effect", "the node already has this address");
        }
        let is_free = self.stage.world.check_address(node, to);
        self.script.accept(self.plan, Some(node), is_free)?;
        let mut then = vec![(Span::ZERO, Fault::Move(node, to))];
        if !stays_away {
            then.push((Span::ZERO, Fault::Start(node)));
        }
        let ends = self.stage.end(node, then);
        self.script.accept(self.plan, Some(node), ends)
    }

    /// Begins shutting down the machines that are still powered on.
    pub(crate) fn shut_down(&mut self, nodes: &[NodeNo]) -> RunResult {
        let has_power = |node: &&NodeNo| self.stage.world.has_power(**node);
        let mut on: Vec<NodeNo> = nodes.iter().filter(has_power).copied().collect();
        if on.is_empty() {
            on = nodes.to_vec(); // Let the first node produce the error.
        }
        on.into_iter().try_for_each(|node| {
            let ends = self.stage.shut_down(node);
            self.script.accept(self.plan, Some(node), ends)
        })
    }
}
