//! Input handling while a process loads a dataset. The process is blocked during loading, but it
//! occasionally polls for input and may do a blocking read on one connection (15.37).

use std::ops::Range;

use crate::network::message::LinkKind;
use crate::network::{Network, NodeNo};
use crate::world::event::ProcessTimer;
use crate::world::machine::{BusyState, PendingInput, ProcessInput, RunningProcess};
use crate::world::{Program, World};
use sim_core::Span;
use sim_node::LinkId;

impl<P: Program> RunningProcess<P> {
    /// Returns the inbox index of the next input that the process can accept now.
    pub(super) fn next_to_read(&mut self, network: &Network) -> Option<usize> {
        if self.inbox.is_empty() {
            return None;
        }
        if self.is_blocked() {
            if !self.load_step_due && !matches!(self.busy, BusyState::Reading { .. }) {
                return None;
            }
            let mut candidates = self.skip_bus_traffic(network);
            return candidates.find(|&index| self.accepts_while_blocked(&self.inbox[index].input));
        }
        if self.program.serves_bus_while_loading() {
            return Some(0);
        }

        // The process does not handle bus traffic yet, so that traffic stays in the inbox.
        self.skip_bus_traffic(network).next()
    }

    /// Returns the inbox range that follows the leading bus traffic. Thousands of packets can queue
    /// up during a long load, so the scan resumes from its previous position.
    fn skip_bus_traffic(&mut self, network: &Network) -> Range<usize> {
        let is_bus = |link| matches!(network.connection(link).kind, LinkKind::Bus(_));
        let is_bus_input = |pending: &&PendingInput| pending.input.link().is_some_and(is_bus);
        let unseen = self.inbox.range(self.leading_bus_inputs..);
        self.leading_bus_inputs += unseen.take_while(is_bus_input).count();

        debug_assert_eq!(
            self.leading_bus_inputs,
            self.inbox.iter().take_while(is_bus_input).count()
        );
        self.leading_bus_inputs..self.inbox.len()
    }

    pub(super) fn take_input(&mut self, index: usize) -> PendingInput {
        self.leading_bus_inputs -= usize::from(index < self.leading_bus_inputs);
        self.inbox.remove(index).expect("the index is in the inbox")
    }

    /// Ends a blocking read, if one is in progress.
    pub(super) fn stop_reading(&mut self) {
        if matches!(self.busy, BusyState::Reading { .. }) {
            self.busy = BusyState::Idle;
        }
    }
}

impl<P: Program> World<P> {
    /// Blocks a process while it loads one chunk of a dataset. The process then polls for input and
    /// continues loading.
    pub(super) fn block_on_load(&mut self, node: NodeNo, span: Span) {
        self.make_busy(node, BusyState::Sleeping);
        if let Some(running) = &mut self.machines[node.index()].running {
            running.load_step_due = true;
        }
        self.set_timer(node, span, ProcessTimer::Wake);
    }

    /// Blocks a process until data arrives on one connection or the timeout expires.
    pub(super) fn block_on_read(&mut self, node: NodeNo, link: LinkId, timeout: Span) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        running.read_timeouts += 1;
        let timeout_id = running.read_timeouts;
        self.make_busy(node, BusyState::Reading { link, timeout_id });
        self.set_timer(node, timeout, ProcessTimer::ReadTimeout(timeout_id));
    }

    pub(super) fn read_timeout(&mut self, node: NodeNo, id: u32) {
        let Some(running) = &self.machines[node.index()].running else { return };
        if matches!(running.busy, BusyState::Reading { timeout_id, .. } if timeout_id == id) {
            self.deliver_input(node, ProcessInput::ReadTimeout(id));
        }
    }

    /// Delivers an input that interrupts loading.
    pub(super) fn deliver_immediately(&mut self, node: NodeNo, input: ProcessInput) {
        if let Some(running) = &mut self.machines[node.index()].running {
            running.stop_reading();
        }
        self.dispatch_input(node, input);
        self.wake(node);
    }
}
