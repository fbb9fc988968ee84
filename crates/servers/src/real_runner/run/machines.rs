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
                Fault::PowerOff(node) => nodes.apply_with(&fault, |it| it.switch_off(node)),
                _ => nodes.apply(&fault),
            };
        }
    }

    pub(super) fn handle_exits(&mut self, nodes: &mut RealNodes) {
        self.after_exits.retain(|&(node, action)| {
            if nodes.status(node) != ProcessStatus::Down {
                return true;
            }
            match action {
                AfterExit::SwitchOff => {
                    self.schedule.add(nodes.now() + SHUTDOWN_DELAY, Fault::PowerOff(node));
                }
                AfterExit::Move { to, .. } => drop(nodes.apply(&Fault::Move(node, to))),
                AfterExit::Start => {}
            }
            if matches!(action, AfterExit::Start | AfterExit::Move { starts: true, .. }) {
                // If another node has taken the address, the node stays down.
                let _ = nodes.apply(&Fault::Start(node));
            }
            false
        });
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
        let VirtualRun { plan, script, actions, servers, .. } = self;
        let nodes = &mut self.net.nodes;
        match *step {
            Step::Process(_, ref targets) => {
                let on: Vec<NodeNo> =
                    targets.iter().copied().filter(|&it| nodes.has_power(it)).collect();
                if on.is_empty() {
                    return script.accept(plan, targets.first().copied(), Err(FaultError::NoPower));
                }
                on.into_iter().try_for_each(|node| {
                    script.accept(plan, Some(node), actions.stop(nodes, node, AfterExit::SwitchOff))
                })
            }
            Step::RestartAt(node, to) if nodes.address(node) == to => {
                script.impossible("this step has no effect", "the node already has this address")
            }
            Step::RestartAt(node, to) => {
                let holds = |it| nodes.address(it) == to && nodes.status(it) != ProcessStatus::Down;
                let result = match nodes.all().any(holds) {
                    true => Err(FaultError::AddressInUse),
                    false => actions.stop(nodes, node, AfterExit::Move { to, starts: !stays_down }),
                };
                script.accept(plan, Some(node), result)
            }
            Step::Upgrade(ref targets, version) => {
                let program = servers.of_version(version).expect("preflight has found a program");
                targets.iter().for_each(|&it| nodes.cluster().set_program(it, program.clone()));
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
