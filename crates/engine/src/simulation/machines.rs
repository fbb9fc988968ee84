//! Faults that happen later, at a given time or once a process has exited. Simulated nodes and real
//! servers on virtual time share this scheduler.

use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::simulation::SHUTDOWN_DELAY;
use crate::world::schedule::Schedule;
use crate::world::{Fault, FaultError, ProcessStatus, World};
use sim_core::{Span, Time};

/// The machines on which the nodes run. The methods behave like those of [`World`].
pub trait Machines {
    fn now(&self) -> Time;
    fn status(&self, node: NodeNo) -> ProcessStatus;
    fn has_power(&self, node: NodeNo) -> bool;
    fn address(&self, node: NodeNo) -> SocketAddr;

    /// # Errors
    /// Returns an error if another running node has the address.
    fn check_address(&self, node: NodeNo, address: SocketAddr) -> Result<(), FaultError>;

    /// # Errors
    /// Returns an error if the fault is not applicable in the current state.
    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError>;

    /// Flushes a machine's writes to disk and powers it off.
    ///
    /// # Errors
    /// Returns an error if the machine has a process or is already off.
    fn power_off_cleanly(&mut self, node: NodeNo) -> Result<(), FaultError>;
}

impl Machines for World {
    fn now(&self) -> Time {
        World::now(self)
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        World::status(self, node)
    }

    fn has_power(&self, node: NodeNo) -> bool {
        World::has_power(self, node)
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        World::address(self, node)
    }

    fn check_address(&self, node: NodeNo, address: SocketAddr) -> Result<(), FaultError> {
        World::check_address(self, node, address)
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        World::apply(self, fault)
    }

    fn power_off_cleanly(&mut self, node: NodeNo) -> Result<(), FaultError> {
        World::power_off_cleanly(self, node)
    }
}

/// The pending faults. The owner calls [`Self::handle_exits`] after each event, and passes the
/// scheduled faults to [`Self::apply`] when they are due.
#[derive(Debug, Clone, Default)]
pub struct MachineActions {
    pub schedule: Schedule,
    /// The nodes to start as soon as their current process exits.
    pending_starts: Vec<NodeNo>,
    exit_actions: Vec<ExitAction>,
    /// The nodes that are being shut down cleanly. Their writes are flushed to disk before they are
    /// powered off.
    shutting_down: Vec<NodeNo>,
}

/// The faults to schedule when a node's process exits, each with its delay.
#[derive(Debug, Clone)]
struct ExitAction {
    node: NodeNo,
    faults: Vec<(Span, Fault)>,
}

impl MachineActions {
    #[must_use]
    pub fn next_fault(&self) -> Option<Time> {
        self.schedule.next()
    }

    pub(super) fn awaits_exits(&self) -> bool {
        !self.pending_starts.is_empty() || !self.exit_actions.is_empty()
    }

    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.schedule.is_empty() && !self.awaits_exits()
    }

    /// Returns true if a node is being [stopped](Self::stop) or still has follow-up faults pending.
    #[must_use]
    pub fn is_shutting_down(&self, node: NodeNo) -> bool {
        let awaits_exit = self.exit_actions.iter().any(|action| action.node == node);
        if awaits_exit || self.shutting_down.contains(&node) {
            return true;
        }

        self.schedule.iter().any(|(_, fault)| match *fault {
            Fault::Move(target, _) | Fault::Start(target) => target == node,
            _ => false,
        })
    }

    /// Starts a node as soon as its current process exits, or immediately if it is already down.
    pub fn start_when_down(&mut self, machines: &mut dyn Machines, node: NodeNo) {
        // A start at the exit itself would preempt the move or power-off that is waiting for it.
        if let Some(action) = self.exit_actions.iter_mut().rfind(|action| action.node == node) {
            let last_delay = action.faults.iter().map(|(delay, _)| *delay).max();
            action.faults.push((last_delay.unwrap_or(Span::ZERO), Fault::Start(node)));
            return;
        }

        // A second entry would remain after the start, and undo the node's next exit.
        if !self.pending_starts.contains(&node) {
            self.pending_starts.push(node);
        }
        self.start_exited_nodes(machines);
    }

    /// Stops a node's process and then powers its machine off.
    ///
    /// # Errors
    /// Returns an error if the machine is already powered off.
    pub fn shut_down(
        &mut self,
        machines: &mut dyn Machines,
        node: NodeNo,
    ) -> Result<(), FaultError> {
        if machines.status(node) == ProcessStatus::Down && !machines.has_power(node) {
            return Err(FaultError::NoPower);
        }
        self.shutting_down.push(node);
        self.stop(machines, node, vec![(SHUTDOWN_DELAY, Fault::PowerOff(node))])
    }

    /// Stops a node's process, and schedules the faults in `follow_ups` relative to its exit.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub fn stop(
        &mut self,
        machines: &mut dyn Machines,
        node: NodeNo,
        follow_ups: Vec<(Span, Fault)>,
    ) -> Result<(), FaultError> {
        let status = machines.status(node);
        if !matches!(status, ProcessStatus::Down | ProcessStatus::Crashing) {
            machines.apply(&Fault::Terminate(node))?;
        }
        if status == ProcessStatus::Paused {
            machines.apply(&Fault::Resume(node))?;
        }

        // This request supersedes an earlier restart that is waiting for the same exit.
        self.pending_starts.retain(|&other| other != node);
        self.exit_actions.push(ExitAction { node, faults: follow_ups });
        self.schedule_exit_actions(machines);
        Ok(())
    }

    /// Applies a fault that has become due.
    ///
    /// # Errors
    /// Returns an error if the fault is no longer applicable.
    pub fn apply(&mut self, machines: &mut dyn Machines, fault: &Fault) -> Result<(), FaultError> {
        // The power-off that ends a clean shutdown loses no writes.
        if let Fault::PowerOff(node) = *fault
            && let Some(index) = self.shutting_down.iter().position(|&other| other == node)
        {
            self.shutting_down.swap_remove(index);
            return machines.power_off_cleanly(node);
        }
        machines.apply(fault)
    }

    /// Runs the actions that have waited for a process that is now down.
    #[inline]
    pub fn handle_exits(&mut self, machines: &mut dyn Machines) {
        if self.awaits_exits() {
            self.start_exited_nodes(machines);
            self.schedule_exit_actions(machines);
        }
    }

    fn start_exited_nodes(&mut self, machines: &mut dyn Machines) {
        for node in std::mem::take(&mut self.pending_starts) {
            if machines.status(node) == ProcessStatus::Down {
                // If another node has taken the address, startup fails and the node stays down.
                let _ = machines.apply(&Fault::Start(node));
            } else {
                self.pending_starts.push(node);
            }
        }
    }

    fn schedule_exit_actions(&mut self, machines: &dyn Machines) {
        let due = self
            .exit_actions
            .extract_if(.., |action| machines.status(action.node) == ProcessStatus::Down);
        for action in due {
            for (delay, fault) in action.faults {
                self.schedule.add(machines.now() + delay, fault);
            }
        }
    }
}
