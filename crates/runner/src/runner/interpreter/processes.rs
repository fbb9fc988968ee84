//! Steps that start, stop and signal processes.

use crate::runner::RunResult;
use crate::runner::interpreter::Backend;
use sim_engine::network::NodeNo;
use sim_engine::stage::NEVER;
use sim_engine::world::{Fault, FaultError, ProcessStatus};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{ProcessAction, Step};

impl dyn Backend<'_> + '_ {
    /// Fails a pause or a timed fault before it has affected any node, if one of its nodes is down.
    /// Otherwise, a step that is skipped halfway would leave a fault that nothing ends.
    pub(super) fn check_targets_are_running(&self, step: &PlannedStep) -> RunResult {
        let nodes = match &step.step {
            Step::Process(ProcessAction::Reboot, _) => return Ok(()),
            Step::Process(ProcessAction::Pause, nodes) => nodes,
            Step::Process(_, nodes) if step.lasts.is_some() => nodes,
            _ => return Ok(()),
        };
        // The backend checks the first node before it changes anything.
        for &node in nodes.iter().skip(1) {
            if self.status(node) == ProcessStatus::Down {
                return self.script().accept(self.plan(), Some(node), Err(FaultError::NotRunning));
            }
        }
        Ok(())
    }

    /// Executes a process step and waits for the processes to start or stop.
    pub(super) fn process(&mut self, action: ProcessAction, nodes: &[NodeNo]) -> RunResult {
        match action {
            ProcessAction::Start | ProcessAction::Restart => {
                // Launch all nodes before waiting, so that they start concurrently.
                for &node in nodes {
                    self.launch(action, node)?;
                }
                for &node in nodes {
                    self.must_start(node)?;
                }
                Ok(())
            }
            ProcessAction::Stop => {
                for &node in nodes {
                    self.must_apply(&Fault::Terminate(node))?;
                }
                for &node in nodes {
                    // A paused process handles the signal only when it is resumed.
                    if self.status(node) != ProcessStatus::Paused {
                        self.wait_for_exit(node)?;
                    }
                }
                Ok(())
            }
            _ => {
                let faults = nodes.iter().filter_map(|&node| action.fault(node));
                self.inject(&faults.collect::<Vec<Fault>>())
            }
        }
    }

    /// Executes a process step from a timer, without waiting.
    pub(super) fn signal(&mut self, action: ProcessAction, node: NodeNo) -> RunResult {
        let status = self.status(node);
        match action {
            ProcessAction::Restart => {
                if !matches!(status, ProcessStatus::Down | ProcessStatus::Crashing) {
                    self.must_apply(&Fault::Terminate(node))?;
                }
                self.start_when_down(node);
            }
            ProcessAction::Start if status == ProcessStatus::Crashing => self.start_when_down(node),
            ProcessAction::Start => self.must_apply(&Fault::Start(node))?,
            _ => {
                if let Some(fault) = action.fault(node) {
                    self.must_apply(&fault)?;
                }
            }
        }
        Ok(())
    }

    /// Executes a `reboot`, `restart … at` or `upgrade` step and waits for it to complete.
    ///
    /// `reboot` completes when the machines are off. `restart … at` completes when the node accepts
    /// clients at its new address. If `stays_down` is set, it completes as soon as the node has
    /// exited.
    pub(super) fn change_machine_and_wait(&mut self, step: &Step, stays_down: bool) -> RunResult {
        self.change_machine(step, stays_down)?;
        let nodes = match step {
            Step::Process(_, nodes) => nodes.as_slice(),
            Step::RestartAt(node, _) => std::slice::from_ref(node),
            _ => &[],
        };
        self.advance_until(NEVER, &mut |run| {
            !nodes.iter().any(|&node| run.is_shutting_down(node))
        })?;
        match step {
            Step::RestartAt(node, _) if !stays_down => self.must_start(*node),
            _ => Ok(()),
        }
    }

    /// Starts a node's process. Waits for a crashing process to exit first. For a restart, also
    /// stops the running process.
    pub(super) fn launch(&mut self, action: ProcessAction, node: NodeNo) -> RunResult {
        match self.status(node) {
            ProcessStatus::Crashing => self.wait_for_exit(node)?,
            ProcessStatus::Down => {}
            status if action == ProcessAction::Restart => {
                self.must_apply(&Fault::Terminate(node))?;
                if status == ProcessStatus::Paused {
                    self.must_apply(&Fault::Resume(node))?;
                }
                self.wait_for_exit(node)?;
            }
            _ => {}
        }
        self.must_apply(&Fault::Start(node))?;
        self.script_mut().timers.cancel_restart(node);
        Ok(())
    }

    fn must_start(&mut self, node: NodeNo) -> RunResult {
        self.wait_for_ports(node)?;
        if self.status(node) == ProcessStatus::Down {
            let message = format!("node {} did not start", self.plan().name(node));
            return self.script().impossible(&message, self.last_log_line(node));
        }
        Ok(())
    }

    /// Waits until a starting process accepts clients or exits.
    pub(super) fn wait_for_ports(&mut self, node: NodeNo) -> RunResult {
        self.advance_until(NEVER, &mut |run| run.status(node) != ProcessStatus::Starting).map(drop)
    }

    fn wait_for_exit(&mut self, node: NodeNo) -> RunResult {
        self.advance_until(NEVER, &mut |run| run.status(node) == ProcessStatus::Down).map(drop)
    }
}
