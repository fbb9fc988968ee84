//! Starting, ending, pausing processes.

use std::net::SocketAddr;

use crate::runner::record::Ending;
use crate::runner::{FOREVER, RunResult, Runner};
use sim_engine::network::NodeNo;
use sim_engine::stage::Stage;
use sim_engine::world::{Fault, FaultError, ProcessStatus};
use sim_scenario::step::ProcessAction;
use sim_store::time::Span;

impl Runner<'_> {
    /// Starts or stops processes and waits until that has happened, or does something to them that takes no time.
    pub(super) fn process(&mut self, action: ProcessAction, nodes: &[NodeNo]) -> RunResult {
        match action {
            ProcessAction::Start | ProcessAction::Restart => {
                for &node in nodes {
                    self.launch(action, node)?;
                }
                nodes.iter().try_for_each(|&node| self.must_start(node))
            }
            ProcessAction::Stop => {
                nodes.iter().try_for_each(|&node| self.apply(&Fault::Terminate(node)))?;
                for &node in nodes {
                    // A process that is stopped takes the signal when it goes on.
                    if self.stage.world.status(node) != ProcessStatus::Paused {
                        self.wait_for_end(node)?;
                    }
                }
                Ok(())
            }
            ProcessAction::Reboot => {
                self.shut_down(nodes)?;
                let is_off = |stage: &Stage| !nodes.iter().any(|&node| stage.is_ending(node));
                self.advance_until(FOREVER, is_off).map(drop)
            }
            ProcessAction::Kill
            | ProcessAction::Segfault
            | ProcessAction::Pause
            | ProcessAction::Resume
            | ProcessAction::PowerOff => {
                let faults = nodes.iter().filter_map(|&node| action.fault(node));
                self.disturb(&faults.collect::<Vec<Fault>>())
            }
        }
    }

    /// `restart NODE at ADDRESS`: ends when the node accepts clients there; if it is to be away for some time,
    /// when it has ended.
    pub(super) fn restart_at(
        &mut self,
        node: NodeNo,
        to: SocketAddr,
        stays_away: bool,
    ) -> RunResult {
        self.begin_restart_at(node, to, stays_away)?;
        self.advance_until(FOREVER, |stage| !stage.is_ending(node))?;
        if stays_away { Ok(()) } else { self.must_start(node) }
    }

    /// The same, and does not wait for anything.
    pub(super) fn begin_restart_at(
        &mut self,
        node: NodeNo,
        to: SocketAddr,
        stays_away: bool,
    ) -> RunResult {
        if self.stage.world.address(node) == to {
            return self.no_effect("this changes no address", "the node already has this one");
        }
        let is_free = self.stage.world.check_address(node, to);
        self.accept(node, is_free)?;
        let mut then = vec![(Span::ZERO, Fault::Move(node, to))];
        if !stays_away {
            then.push((Span::ZERO, Fault::Start(node)));
        }
        let ends = self.stage.end(node, then);
        self.accept(node, ends)
    }

    /// Waits until a process that was started accepts clients.
    fn must_start(&mut self, node: NodeNo) -> RunResult {
        self.wait_for_ports(node)?;
        if self.stage.world.status(node) == ProcessStatus::Down {
            let message = format!("node {} did not start", self.plan.name(node));
            let last = self.last_words(node);
            return self.fail(Ending::Impossible, message, last);
        }
        Ok(())
    }

    /// Begins to shut down the machines of some nodes, as far as they have power.
    pub(super) fn shut_down(&mut self, nodes: &[NodeNo]) -> RunResult {
        let has_power = |node: &&NodeNo| self.stage.world.has_power(**node);
        let mut on: Vec<NodeNo> = nodes.iter().filter(has_power).copied().collect();
        if on.is_empty() {
            on = nodes.to_vec(); // The first one says what is wrong.
        }
        on.into_iter().try_for_each(|node| {
            let ends = self.stage.shut_down(node);
            self.accept(node, ends)
        })
    }

    /// Starts a node's process. One that is about to end is waited for; one that runs is stopped
    /// first if it is to be started again.
    pub(super) fn launch(&mut self, action: ProcessAction, node: NodeNo) -> RunResult {
        match self.stage.world.status(node) {
            ProcessStatus::Crashing => self.wait_for_end(node)?,
            ProcessStatus::Down => {}
            status if action == ProcessAction::Restart => {
                self.apply(&Fault::Terminate(node))?;
                if status == ProcessStatus::Paused {
                    // It takes the signal when it goes on.
                    self.apply(&Fault::Resume(node))?;
                }
                self.wait_for_end(node)?;
            }
            _ => {}
        }
        self.apply(&Fault::Start(node))
    }

    /// Waits until a process that was started accepts clients, or has ended.
    pub(super) fn wait_for_ports(&mut self, node: NodeNo) -> RunResult {
        self.advance_until(FOREVER, |stage| stage.world.status(node) != ProcessStatus::Starting)?;
        Ok(())
    }

    fn wait_for_end(&mut self, node: NodeNo) -> RunResult {
        self.advance_until(FOREVER, |stage| stage.world.status(node) == ProcessStatus::Down)?;
        Ok(())
    }

    /// The last line of a node's log.
    fn last_words(&self, node: NodeNo) -> String {
        self.logs.borrow().last_of(node).to_owned()
    }

    pub(super) fn accept(&self, node: NodeNo, result: Result<(), FaultError>) -> RunResult {
        match result {
            Ok(()) => Ok(()),
            Err(error) => {
                let message = format!("this cannot be done to node {}", self.plan.name(node));
                self.fail(Ending::Impossible, message, error.to_string())
            }
        }
    }
}
