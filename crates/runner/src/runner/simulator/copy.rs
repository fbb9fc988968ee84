//! Copies a run between two steps, so that the copy can continue in another way.

use std::cell::RefCell;
use std::rc::Rc;

use crate::runner::interpreter::Terminals;
use crate::runner::simulator::logs::LogStore;
use crate::runner::simulator::{Runner, Suspended};
use sim_scenario::plan::recording::is_recorded_session;

impl Runner<'_> {
    /// Returns a copy that can execute any later steps, unless the run has clients that it would lack.
    pub(super) fn copy(&self) -> Option<Suspended> {
        if self.has_outside_clients() || is_recorded_session(self.plan) {
            return None;
        }

        let mut simulation = self.stage.duplicate();
        let logs = Rc::new(RefCell::new(self.logs.borrow().clone()));
        simulation.world.reattach(Box::new(Rc::clone(&logs)));
        let judge = self.judge.as_ref().map(|judge| Rc::new(RefCell::new(judge.borrow().clone())));
        if let Some(judge) = &judge {
            simulation.world.reattach(Box::new(Rc::clone(judge)));
        }

        Some(Suspended {
            stage: simulation,
            script: self.script.duplicate(),
            logs,
            began: self.began,
            terminals: self.terminals.clone(),
            faults: self.faults.clone(),
            judge,
        })
    }

    /// Returns a cheaper copy that can only wait. It has timers, but no workloads and no observers.
    pub(super) fn copy_without_clients(&self) -> Option<Suspended> {
        if self.has_outside_clients() {
            return None;
        }
        Some(Suspended {
            stage: self.stage.fork(),
            script: self.script.fork(self.plan),
            logs: Rc::new(RefCell::new(LogStore::new(self.plan.nodes.len(), &[], false))),
            began: self.began,
            terminals: Terminals::default(),
            faults: self.faults.clone(),
            judge: None,
        })
    }

    fn has_outside_clients(&self) -> bool {
        self.stage.cli.any_running() || !self.stage.external.is_empty()
    }
}
