//! Connects the simulator's scheduler of delayed faults to the machines of real servers.

use std::net::SocketAddr;

use crate::virtual_time::run::VirtualRun;
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::view;
use sim_core::Time;
use sim_engine::{Fault, FaultError, Machines, NodeNo, ProcessStatus};
use sim_runner::RunResult;
use sim_runner::interpreter::MachineSteps;
use sim_scenario::step::Step;

impl Machines for RealNodes {
    fn now(&self) -> Time {
        RealNodes::now(self)
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        view::NodeSource::status(self, node)
    }

    fn has_power(&self, node: NodeNo) -> bool {
        RealNodes::is_powered_on(self, node)
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        view::NodeSource::address(self, node)
    }

    fn check_address(&self, node: NodeNo, address: SocketAddr) -> Result<(), FaultError> {
        if let Some(owner) = self.node_at(address)
            && owner != node
            && self.status(owner) != ProcessStatus::Down
        {
            return Err(FaultError::AddressInUse);
        }
        Ok(())
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        RealNodes::apply(self, fault)
    }

    fn power_off_cleanly(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.apply_with(&Fault::PowerOff(node), |cluster| cluster.power_off_cleanly(node))
    }
}

impl VirtualRun<'_> {
    /// Applies the faults that are due. As in the simulator, a fault that the script has made
    /// impossible in the meantime is skipped.
    pub(super) fn apply_due_faults(&mut self) {
        let nodes = &mut self.net.nodes;
        while let Some((_, fault)) = self.actions.schedule.take_due(nodes.now()) {
            let _ = self.actions.apply(nodes, &fault);
        }
    }

    /// Begins a `reboot` or `restart … at` step.
    pub(super) fn begin_machine_step(&mut self, step: &Step, stays_down: bool) -> RunResult {
        let steps = MachineSteps {
            plan: self.plan,
            script: &self.script,
            actions: &mut self.actions,
            machines: &mut self.net.nodes,
        };
        match step {
            Step::Process(_, targets) => steps.begin_reboot(targets),
            Step::RestartAt(node, to) => steps.begin_restart_at(*node, *to, stays_down),
            _ => Ok(()),
        }
    }
}
