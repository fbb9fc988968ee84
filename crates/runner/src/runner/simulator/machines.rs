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
        stays_down: bool,
    ) -> RunResult {
        if self.stage.world.address(node) == to {
            let label = "the node already has this address";
            return self.script.impossible("this step has no effect", label);
        }
        let address_check = self.stage.world.check_address(node, to);
        self.script.accept(self.plan, Some(node), address_check)?;

        let mut after_exit = vec![(Span::ZERO, Fault::Move(node, to))];
        if !stays_down {
            after_exit.push((Span::ZERO, Fault::Start(node)));
        }
        let result = self.stage.end(node, after_exit);
        self.script.accept(self.plan, Some(node), result)
    }

    /// Begins shutting down the machines that are still powered on.
    pub(crate) fn shut_down(&mut self, nodes: &[NodeNo]) -> RunResult {
        let mut targets = nodes.to_vec();
        targets.retain(|&node| self.stage.world.has_power(node));
        if targets.is_empty() {
            // All machines are off already. Let the first one produce the error.
            targets = nodes.to_vec();
        }

        for node in targets {
            let result = self.stage.shut_down(node);
            self.script.accept(self.plan, Some(node), result)?;
        }
        Ok(())
    }
}
