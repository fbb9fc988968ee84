//! Steps that control a node's machine.

use std::net::SocketAddr;

use crate::halt::RunResult;
use crate::interpreter::ScriptState;
use sim_core::Span;
use sim_engine::{Fault, FaultError, MachineActions, Machines, NodeNo};
use sim_scenario::plan::Plan;

/// The parts of a backend that `reboot` and `restart … at` operate on.
pub struct MachineSteps<'r> {
    pub plan: &'r Plan,
    pub script: &'r ScriptState,
    pub actions: &'r mut MachineActions,
    pub machines: &'r mut dyn Machines,
}

impl MachineSteps<'_> {
    /// Stops a node's process. Once the process has exited, the node is moved to a new address.
    pub fn begin_restart_at(self, node: NodeNo, to: SocketAddr, stays_down: bool) -> RunResult {
        if self.machines.address(node) == to {
            let label = "the node already has this address";
            return self.script.fail_as_invalid("this step has no effect", label);
        }
        let address_check = self.machines.check_address(node, to);
        self.script.check_fault_result(self.plan, Some(node), address_check)?;

        let mut after_exit = vec![(Span::ZERO, Fault::Move(node, to))];
        if !stays_down {
            after_exit.push((Span::ZERO, Fault::Start(node)));
        }
        let result = self.actions.stop(self.machines, node, after_exit);
        self.script.check_fault_result(self.plan, Some(node), result)
    }

    /// Begins shutting down the machines that are still powered on.
    pub fn begin_reboot(self, nodes: &[NodeNo]) -> RunResult {
        let mut powered = nodes.to_vec();
        powered.retain(|&node| self.machines.has_power(node));
        if powered.is_empty() {
            return self.script.check_fault_result(
                self.plan,
                nodes.first().copied(),
                Err(FaultError::NoPower),
            );
        }

        for node in powered {
            let result = self.actions.shut_down(self.machines, node);
            self.script.check_fault_result(self.plan, Some(node), result)?;
        }
        Ok(())
    }
}
