//! Process, clock and network faults.

use crate::network::graph::Delay;
use crate::network::{NodeNo, Site};
use crate::world::fingerprint::ExternalTag;
use crate::world::machine::{BusyState, ProcessInput, RunningProcess};
use crate::world::observe::Fault;
use crate::world::{FaultError, Program, RecordPayload, World};
use sim_core::{Rule, Time};

impl<P: Program> World<P> {
    /// Starts a node's process.
    ///
    /// # Errors
    /// Returns an error if the node is already running or its address is in use.
    pub fn start(&mut self, node: NodeNo) -> Result<(), FaultError> {
        let machine = self.machines.get(node.index()).ok_or(FaultError::NoSuchNode(node))?;
        if machine.running.is_some() {
            return Err(FaultError::AlreadyRunning);
        }
        if self.remote.contains(node) {
            return Err(FaultError::Real);
        }
        self.check_address(node, self.address(node))?;
        self.begin_external(ExternalTag::Start, node.0);
        self.spawn(node);
        Ok(())
    }

    /// Kills a node's process with SIGKILL.
    ///
    /// # Errors
    /// Returns an error if the node is not running.
    pub fn kill(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.running_process(node)?;
        self.begin_fault(&Fault::Kill(node));
        self.end_process(node, None);
        Ok(())
    }

    /// Crashes a node's process with SIGSEGV. The process is unresponsive while it writes its crash
    /// report, and then exits.
    ///
    /// # Errors
    /// Returns an error if the node is not running or is already crashing.
    pub(crate) fn crash(&mut self, node: NodeNo) -> Result<(), FaultError> {
        if matches!(self.running_process(node)?.busy, BusyState::Crashing) {
            return Err(FaultError::AlreadyCrashing);
        }
        self.begin_fault(&Fault::Crash(node));
        self.begin_crash(node);
        Ok(())
    }

    /// Sends SIGTERM to a node's process.
    ///
    /// # Errors
    /// Returns an error if the node is not running.
    pub fn terminate(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.running_process(node)?;
        self.begin_fault(&Fault::Terminate(node));
        self.deliver_input(node, ProcessInput::Terminate);
        Ok(())
    }

    /// Pauses a node's process with SIGSTOP. The kernel still accepts connections and buffers
    /// incoming data.
    ///
    /// # Errors
    /// Returns an error if the node is not running or is already paused.
    pub fn pause(&mut self, node: NodeNo) -> Result<(), FaultError> {
        if self.running_process(node)?.paused {
            return Err(FaultError::AlreadyPaused);
        }
        self.begin_fault(&Fault::Pause(node));
        self.running_process(node)?.paused = true;
        Ok(())
    }

    /// Resumes a paused process with SIGCONT.
    ///
    /// # Errors
    /// Returns an error if the node is not running or is not paused.
    pub fn resume(&mut self, node: NodeNo) -> Result<(), FaultError> {
        if !self.running_process(node)?.paused {
            return Err(FaultError::NotPaused(self.status(node)));
        }
        self.begin_fault(&Fault::Resume(node));
        let version = self.machines[node.index()].setup.config.version;
        if let Some(running) = &mut self.machines[node.index()].running {
            running.paused = false;
            running.sort_by_connection(&self.network, version);
        }
        self.wake(node);
        Ok(())
    }

    /// Cuts the power to a node's machine. Peers are not notified and unsynced writes are lost.
    /// Starting the node restores power.
    ///
    /// # Errors
    /// Returns an error if the node is not running.
    pub(crate) fn power_off(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.running_process(node)?;
        self.begin_fault(&Fault::PowerOff(node));
        self.lose_power(node);
        Ok(())
    }

    /// Powers off a machine cleanly after its process has exited, syncing its disk first. Starting
    /// the node restores power.
    ///
    /// # Errors
    /// Returns an error if the node is running or the machine is already off.
    pub(crate) fn power_off_cleanly(&mut self, node: NodeNo) -> Result<(), FaultError> {
        let machine = self.machines.get_mut(node.index()).ok_or(FaultError::NoSuchNode(node))?;
        if machine.running.is_some() {
            return Err(FaultError::AlreadyRunning);
        }
        if !self.network.has_power(node) {
            return Err(FaultError::NoPower);
        }
        machine.disk.sync();
        self.begin_fault(&Fault::PowerOff(node));
        self.close_ports(node);
        self.drop_connections_silently(node);
        Ok(())
    }

    /// Makes the address of a stopped node silent until its next start, as that of a stopped
    /// container is. Observers get no record, because the machine and its disk are unaffected.
    pub fn withdraw_address(&mut self, node: NodeNo) {
        if self.machines[node.index()].running.is_some() || !self.network.has_power(node) {
            return;
        }
        let (tag, subject) = Fault::PowerOff(node).fingerprint_key();
        self.begin_external(tag, subject);
        self.activity.touch_all();
        self.close_ports(node);
        self.drop_connections_silently(node);
    }

    /// Returns true if a node's machine is powered on.
    #[must_use]
    pub fn has_power(&self, node: NodeNo) -> bool {
        self.network.has_power(node)
    }

    /// Drops all of a machine's connections and unsent data without notifying its peers.
    fn drop_connections_silently(&mut self, node: NodeNo) {
        let ends = self.ends_of(node);
        for &link in &ends {
            if self.network.state(link).is_in_use() {
                self.drop_silently(link);
            }
        }
        self.network.power_off(node);
        self.arm_keepalives_after_power_loss(&ends);
    }

    pub(super) fn lose_power(&mut self, node: NodeNo) {
        self.drop_connections_silently(node);
        let clock = self.clock(node);
        let termination = self.machines[node.index()].disk.lose_power(self.now, clock);
        self.reap(node, None, termination);
    }

    /// Sets the offset of a node's clock from true time, in microseconds.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub(crate) fn set_clock(&mut self, node: NodeNo, offset: i64) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.begin_fault(&Fault::Clock(node, offset));

        let machine = &mut self.machines[node.index()];
        if !machine.setup.config.version.has(Rule::MonotonicClock) {
            machine.clock_offset = offset;
        }
        Ok(())
    }

    /// Moves a node's clock forwards or backwards by `by` microseconds.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub fn jump_clock(&mut self, node: NodeNo, by: i64) -> Result<(), FaultError> {
        let machine = self.machines.get(node.index()).ok_or(FaultError::NoSuchNode(node))?;
        self.set_clock(node, machine.clock_offset.saturating_add(by))
    }

    /// Sets the drift of a node's clock, in microseconds per second.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub(crate) fn drift_clock(&mut self, node: NodeNo, drift: i32) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.begin_fault(&Fault::Drift(node, drift));
        self.machines[node.index()].set_drift(drift, self.now);
        Ok(())
    }

    /// Returns the drift of a node's clock, in microseconds per second.
    #[must_use]
    pub fn drift(&self, node: NodeNo) -> i32 {
        self.machines.get(node.index()).map_or(0, |machine| machine.drift)
    }

    /// Cuts all paths between nodes in different groups. Nodes that are not listed form one extra
    /// group. Clients can still reach every node.
    pub fn partition(&mut self, groups: &[Vec<NodeNo>]) {
        self.apply_network_fault(&Fault::Partition(groups.to_vec()));
    }

    /// Cuts a path in one direction.
    pub fn cut(&mut self, from: impl Into<Site>, to: impl Into<Site>) {
        self.change_cuts(&[(from.into(), to.into())], true);
    }

    /// Restores a path in one direction.
    #[cfg(test)]
    pub(crate) fn restore_path(&mut self, from: impl Into<Site>, to: impl Into<Site>) {
        self.change_cuts(&[(from.into(), to.into())], false);
    }

    /// Cuts or restores several one-way paths simultaneously.
    fn change_cuts(&mut self, paths: &[(Site, Site)], cut: bool) {
        let fault = if cut { Fault::Cut(paths.to_vec()) } else { Fault::Mend(paths.to_vec()) };
        self.apply_network_fault(&fault);
    }

    /// Returns the impaired paths that have carried traffic, each with a timestamp. The timestamp
    /// is refreshed the first time a connection uses the path after any network change.
    pub fn path_hits(&self) -> impl Iterator<Item = (Site, Site, Time)> {
        self.network.path_hits()
    }

    /// Restores all cut paths, keeping any delay and packet loss.
    pub fn heal(&mut self) {
        self.apply_network_fault(&Fault::Heal);
    }

    /// Returns true if no fault is active. The state of the processes is not considered.
    #[must_use]
    pub fn has_no_active_faults(&self) -> bool {
        self.network.is_healthy(self.now) && self.has_only_network_faults()
    }

    pub(crate) fn has_only_network_faults(&self) -> bool {
        self.interceptors.is_empty()
            && self.armed_crashes.is_empty()
            && self.slow_disks.is_empty()
            && self.machines.iter().all(|machine| machine.drift == 0)
    }

    /// Sets the extra latency of a one-way path. Zero removes it.
    pub fn set_delay(
        &mut self,
        from: impl Into<Site>,
        to: impl Into<Site>,
        delay: impl Into<Delay>,
    ) {
        self.apply_network_fault(&Fault::Delay(from.into(), to.into(), delay.into()));
    }

    /// Sets the packet loss of a one-way path, in parts per thousand.
    pub fn set_loss(&mut self, from: impl Into<Site>, to: impl Into<Site>, per_mille: u16) {
        self.apply_network_fault(&Fault::Loss(from.into(), to.into(), per_mille));
    }

    pub(super) fn running_process(
        &mut self,
        node: NodeNo,
    ) -> Result<&mut RunningProcess<P>, FaultError> {
        let machine = self.machines.get_mut(node.index()).ok_or(FaultError::NoSuchNode(node))?;
        match &mut machine.running {
            Some(running) => Ok(running),
            None if self.remote.contains(node) => Err(FaultError::Real),
            None => Err(FaultError::NotRunning),
        }
    }

    /// Begins a new event for a fault and notifies the observers.
    pub(super) fn begin_fault(&mut self, fault: &Fault) {
        self.unpark_all();
        let (tag, subject) = fault.fingerprint_key();
        self.begin_external(tag, subject);
        self.activity.touch_all();
        if self.observers.subscription.faults {
            self.record(RecordPayload::Fault(fault));
        }
    }

    /// Applies a network fault and schedules retransmissions on any paths that it reopens.
    pub(super) fn apply_network_fault(&mut self, fault: &Fault) {
        self.begin_fault(fault);
        let resends = self.network.change_paths(self.now, |paths| fault.change_paths(paths));
        self.schedule_resends(resends);
        self.arm_keepalives();
    }
}
