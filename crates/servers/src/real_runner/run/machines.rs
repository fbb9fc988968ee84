//! Faults that happen later: cold starts, and those that wait for a process to exit.

use std::net::SocketAddr;

use crate::real_runner::run::VirtualRun;
use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::view::NodeSource as _;
use sim_engine::network::NodeNo;
use sim_engine::stage::SHUTDOWN_DELAY;
use sim_engine::world::schedule::Schedule;
use sim_engine::world::{Fault, FaultError, ProcessStatus};
use sim_runner::runner::RunResult;
use sim_scenario::step::Step;
use sim_store::time::Time;

#[derive(Default)]
pub(super) struct MachineActions {
    /// The starts of a cold cluster, and the ends of clean shutdowns.
    pub(super) schedule: Schedule,
    after_exits: Vec<(NodeNo, AfterExit)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AfterExit {
    Start,
    SwitchOff,
    Move { to: SocketAddr, starts: bool },
}

impl MachineActions {
    pub(super) fn next_fault(&self) -> Option<Time> {
        self.schedule.next()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.next_fault().is_none() && self.after_exits.is_empty()
    }

    pub(super) fn start_when_down(&mut self, nodes: &mut RealNodes, node: NodeNo) {
        self.after_exits.push((node, AfterExit::Start));
        self.handle_exits(nodes);
    }

    pub(super) fn is_shutting_down(&self, node: NodeNo) -> bool {
        self.after_exits.iter().any(|&(other, action)| other == node && action != AfterExit::Start)
            || self.schedule.iter().any(|(_, fault)| *fault == Fault::PowerOff(node))
    }

    /// Applies the faults that are due. As in the simulator, a fault that the script has made
    /// impossible in the meantime is skipped.
    pub(super) fn apply_due(&mut self, nodes: &mut RealNodes) {
        while let Some((_, fault)) = self.schedule.take_due(nodes.now()) {
            let _ = match fault {
                Fault::PowerOff(node) => {
                    nodes.apply_with(&fault, |cluster| cluster.switch_off(node))
                }
                _ => nodes.apply(&fault),
            };
        }
    }

    /// Runs the actions that have waited for a process that is now down.
    pub(super) fn handle_exits(&mut self, nodes: &mut RealNodes) {
        let mut index = 0;
        while let Some(&(node, action)) = self.after_exits.get(index) {
            if nodes.status(node) == ProcessStatus::Down {
                self.after_exits.remove(index);
                self.run_after_exit(nodes, node, action);
            } else {
                index += 1;
            }
        }
    }

    fn run_after_exit(&mut self, nodes: &mut RealNodes, node: NodeNo, action: AfterExit) {
        // Errors are ignored. If another node has taken the address, the node stays down.
        match action {
            AfterExit::Start => {
                let _ = nodes.apply(&Fault::Start(node));
            }
            AfterExit::SwitchOff => {
                self.schedule.add(nodes.now() + SHUTDOWN_DELAY, Fault::PowerOff(node));
            }
            AfterExit::Move { to, starts } => {
                let _ = nodes.apply(&Fault::Move(node, to));
                if starts {
                    let _ = nodes.apply(&Fault::Start(node));
                }
            }
        }
    }

    /// Stops a node's process with SIGTERM, and resumes it if it is paused.
    fn stop(
        &mut self,
        nodes: &mut RealNodes,
        node: NodeNo,
        then: AfterExit,
    ) -> Result<(), FaultError> {
        let status = nodes.status(node);
        if !matches!(status, ProcessStatus::Down | ProcessStatus::Crashing) {
            nodes.apply(&Fault::Terminate(node))?;
        }
        if status == ProcessStatus::Paused {
            nodes.apply(&Fault::Resume(node))?;
        }
        self.after_exits.push((node, then));
        self.handle_exits(nodes);
        Ok(())
    }
}

impl VirtualRun<'_> {
    /// Begins a `reboot`, `restart … at` or `upgrade` step.
    pub(super) fn begin_machine_step(&mut self, step: &Step, stays_down: bool) -> RunResult {
        match step {
            Step::Process(_, targets) => self.begin_reboot(targets),
            Step::RestartAt(node, to) => self.begin_move(*node, *to, stays_down),
            Step::Upgrade(targets, version) => {
                let program =
                    self.servers.of_version(*version).expect("preflight has found a program");
                for &node in targets {
                    self.net.nodes.cluster().set_program(node, program.clone());
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Shuts down those machines of `targets` that have power.
    fn begin_reboot(&mut self, targets: &[NodeNo]) -> RunResult {
        let nodes = &mut self.net.nodes;
        let powered: Vec<NodeNo> =
            targets.iter().copied().filter(|&node| nodes.has_power(node)).collect();
        if powered.is_empty() {
            let first = targets.first().copied();
            return self.script.accept(self.plan, first, Err(FaultError::NoPower));
        }

        for node in powered {
            let result = self.actions.stop(nodes, node, AfterExit::SwitchOff);
            self.script.accept(self.plan, Some(node), result)?;
        }
        Ok(())
    }

    /// Stops a node, which gets the address `to` once it has exited.
    fn begin_move(&mut self, node: NodeNo, to: SocketAddr, stays_down: bool) -> RunResult {
        let nodes = &mut self.net.nodes;
        if nodes.address(node) == to {
            let label = "the node already has this address";
            return self.script.impossible("this step has no effect", label);
        }

        let is_in_use = nodes
            .all()
            .any(|other| nodes.address(other) == to && nodes.status(other) != ProcessStatus::Down);
        let result = if is_in_use {
            Err(FaultError::AddressInUse)
        } else {
            self.actions.stop(nodes, node, AfterExit::Move { to, starts: !stays_down })
        };
        self.script.accept(self.plan, Some(node), result)
    }
}
