//! Copies a run between two steps, so that the copy can continue in another way.

use std::cell::RefCell;
use std::rc::Rc;

use crate::interpreter::Terminals;
use crate::simulator::logs::LogStore;
use crate::simulator::{Runner, SuspendedRun};
use sim_scenario::plan::recording::is_recorded_session;

impl Runner<'_> {
    /// Returns a copy that can execute any later steps, unless the run has clients that it would lack.
    pub(super) fn copy(&self) -> Option<SuspendedRun> {
        if self.has_external_clients() || is_recorded_session(self.plan) {
            return None;
        }

        let mut simulation = self.simulation.duplicate();
        let logs = Rc::new(RefCell::new(self.logs.borrow().clone()));
        simulation.world.reattach(Box::new(Rc::clone(&logs)));
        let checker =
            self.checker.as_ref().map(|checker| Rc::new(RefCell::new(checker.borrow().clone())));
        if let Some(checker) = &checker {
            simulation.world.reattach(Box::new(Rc::clone(checker)));
        }

        Some(SuspendedRun {
            simulation,
            script: self.script.duplicate(),
            logs,
            started_at: self.started_at,
            terminals: self.terminals.clone(),
            faults: self.faults.clone(),
            checker,
        })
    }

    /// Returns a cheaper copy that can only wait. It has timers, but no workloads and no observers.
    pub(super) fn copy_without_clients(&self) -> Option<SuspendedRun> {
        if self.has_external_clients() {
            return None;
        }
        Some(SuspendedRun {
            simulation: self.simulation.fork(),
            script: self.script.fork(self.plan),
            logs: Rc::new(RefCell::new(LogStore::new(self.plan.nodes.len(), &[], false))),
            started_at: self.started_at,
            terminals: Terminals::default(),
            faults: self.faults.clone(),
            checker: None,
        })
    }

    fn has_external_clients(&self) -> bool {
        self.simulation.cli.any_running() || !self.simulation.external.is_empty()
    }
}
