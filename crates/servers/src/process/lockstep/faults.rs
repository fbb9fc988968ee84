//! Process, clock, disk and network faults, with the same preconditions as in the model.

use std::net::SocketAddr;

use rustix::process::Signal;

use crate::process::lockstep::cluster::is_node_address;
use crate::process::lockstep::protocol::DriverRecord;
use crate::process::lockstep::{LockstepCluster, LockstepError, MachineStatus};
use sim_core::{Time, Wall};
use sim_engine::{DiskConfig, Fault, FaultError, NodeNo, Paths, ProcessStatus, first_half};

const NODES_CONF: &str = "nodes.conf";

/// Returns the reason why [`LockstepCluster::apply`] always rejects a fault, or `None` if it is supported.
#[must_use]
pub(crate) fn unsupported_reason(fault: &Fault) -> Option<&'static str> {
    match fault {
        Fault::Arm(..) | Fault::Disarm(_) => Some("crash points only exist in the model"),
        Fault::Trap(..) | Fault::Release(..) => {
            Some("the network carries bytes, so it cannot intercept single messages")
        }
        Fault::Move(_, to) if !is_node_address(*to) => Some("a node needs an IPv4 address"),
        _ => None,
    }
}

/// A node's wall clock. Its monotonic clock always follows virtual time.
#[derive(Debug)]
pub(super) struct WallClock {
    start: Wall,
    /// The difference from true time at `since`, in microseconds.
    error: i64,
    /// In microseconds per second.
    drift: i32,
    since: Time,
}

impl WallClock {
    pub(super) fn new(start: Wall) -> WallClock {
        WallClock { start, error: 0, drift: 0, since: Time::ZERO }
    }

    /// Returns the difference between the clock's reading and virtual time, in microseconds. The
    /// reading is never before 1970, and leaves the library room to add to it.
    pub(super) fn offset(&self, now: Time) -> i64 {
        let offset = self.error.saturating_add(self.accumulated_drift(now));
        offset.saturating_add_unsigned(self.start.0).clamp(-(now.0 as i64), i64::MAX / 4)
    }

    fn accumulated_drift(&self, now: Time) -> i64 {
        (i128::from(now.since(self.since).0) * i128::from(self.drift) / 1_000_000) as i64
    }

    fn set_drift(&mut self, now: Time, drift: i32) {
        self.error = self.error.saturating_add(self.accumulated_drift(now));
        self.drift = drift;
        self.since = now;
    }
}

impl LockstepCluster {
    /// Applies a fault.
    ///
    /// # Errors
    /// Fails, without changing anything, if the fault is [`unsupported_reason`], names an unknown node or
    /// is not applicable in the current state. Also fails if a program or a file is not accessible.
    pub fn apply(&mut self, fault: &Fault) -> Result<(), LockstepError> {
        if let Some(reason) = unsupported_reason(fault) {
            return Err(LockstepError::UnsupportedFault(reason));
        }
        self.check(fault)?;

        let now = self.now;
        match *fault {
            Fault::Start(node) => self.start(node)?,
            Fault::Kill(node) => self.kill(node),
            Fault::Crash(node) => self.crash(node),
            Fault::Terminate(node) => self.terminate(node),
            Fault::Pause(node) => self.pause(node),
            Fault::Resume(node) => self.resume(node),
            Fault::PowerOff(node) => {
                self.net.power_off(node);
                self.kill(node);
                self.nodes[node.index()].disk.simulate_power_loss(now)?;
            }
            Fault::Clock(node, error) => self.nodes[node.index()].clock.error = error,
            Fault::ClockJump(node, by) => self.jump_clock(node, by),
            Fault::Drift(node, drift) => self.nodes[node.index()].clock.set_drift(now, drift),
            Fault::Partition(_)
            | Fault::Cut(_)
            | Fault::Mend(_)
            | Fault::Heal
            | Fault::Delay(..)
            | Fault::Loss(..) => self.change_paths(|paths| fault.change_paths(paths)),
            Fault::SlowDisk(node, sync_time) => {
                self.nodes[node.index()].disk.sync_time = sync_time;
                self.nodes[node.index()].notify(&DriverRecord::SyncTime(sync_time));
            }
            Fault::LoseConfig(node) => {
                self.read_file(node, NODES_CONF).ok_or(FaultError::NoConfig)?;
                self.nodes[node.index()].disk.remove(NODES_CONF)?;
            }
            Fault::TearConfig(node) => {
                let whole = self.read_file(node, NODES_CONF).unwrap_or_default();
                let torn = str::from_utf8(&whole).ok().and_then(first_half);
                let torn = torn.ok_or(FaultError::NoConfig)?;
                self.nodes[node.index()].disk.write(NODES_CONF, torn.as_bytes())?;
            }
            Fault::Snapshot(node) => self.nodes[node.index()].disk.take_snapshot()?,
            Fault::Restore(node) => self.nodes[node.index()].disk.restore()?,
            Fault::LoseDisk(node) => self.nodes[node.index()].disk.erase()?,
            Fault::Move(node, to) => {
                self.nodes[node.index()].address = to;
                self.net.assign(node, to);
                self.allow_address(to);
            }
            Fault::Arm(..) | Fault::Disarm(_) | Fault::Trap(..) | Fault::Release(..) => {
                unreachable!("`unsupported` rejects {fault:?}")
            }
        }
        Ok(())
    }

    /// Checks that the nodes of a fault exist, and that the first one's process is in a state that
    /// allows the fault.
    fn check(&self, fault: &Fault) -> Result<(), FaultError> {
        let nodes = fault.nodes();
        if let Some(&node) = nodes.iter().find(|node| node.index() >= self.nodes.len()) {
            return Err(FaultError::NoSuchNode(node));
        }

        let running = nodes.first().and_then(|node| self.nodes[node.index()].running.as_ref());
        let Some(running) = running else {
            return match fault {
                Fault::Move(_, to) => self.check_address(*to),
                Fault::Kill(_)
                | Fault::Crash(_)
                | Fault::Terminate(_)
                | Fault::Pause(_)
                | Fault::Resume(_)
                | Fault::PowerOff(_) => Err(FaultError::NotRunning),
                _ => Ok(()),
            };
        };

        match fault {
            Fault::Start(_) | Fault::Move(..) => Err(FaultError::AlreadyRunning),
            // A server only loads its files at startup.
            Fault::Restore(_) | Fault::LoseDisk(_) => Err(FaultError::ReadsNothing),
            Fault::Crash(_) if running.is_crashing => Err(FaultError::AlreadyCrashing),
            Fault::Pause(_) if running.is_paused => Err(FaultError::AlreadyPaused),
            Fault::Resume(_) if !running.is_paused => {
                Err(FaultError::NotPaused(ProcessStatus::Running))
            }
            _ => Ok(()),
        }
    }

    fn check_address(&self, address: SocketAddr) -> Result<(), FaultError> {
        if self.nodes.iter().any(|node| node.running.is_some() && node.address == address) {
            return Err(FaultError::AddressInUse);
        }
        Ok(())
    }

    /// Sets what the disks keep after a power failure. The durations in `config` are not used.
    pub(crate) fn configure_disks(&mut self, config: DiskConfig) {
        for node in &mut self.nodes {
            node.disk.config = config;
        }
    }

    /// Powers off the machine of a stopped node, after syncing its disk.
    ///
    /// # Errors
    /// Fails if the node is running or its machine is already off.
    pub(crate) fn power_off_cleanly(&mut self, node: NodeNo) -> Result<(), LockstepError> {
        match self.status(node) {
            MachineStatus::Running | MachineStatus::Paused => {
                return Err(FaultError::AlreadyRunning.into());
            }
            MachineStatus::PoweredOff => return Err(FaultError::NoPower.into()),
            MachineStatus::Down => self.net.power_off(node),
        }
        Ok(self.nodes[node.index()].disk.sync_all()?)
    }

    /// Powers a node on and starts it with the files that it has. Does nothing if it is running.
    ///
    /// # Errors
    /// Fails if the address is in use or the program cannot be run. A server that rejects its
    /// configuration is an [`ServerExit`](super::ServerExit).
    pub fn start(&mut self, node: NodeNo) -> Result<(), LockstepError> {
        if self.nodes[node.index()].running.is_some() {
            return Ok(());
        }
        self.check_address(self.address(node))?;
        self.net.power_on(self.now, node);
        self.net.assign(node, self.address(node));
        self.nodes[node.index()].start(self.now, self.seed)
    }

    /// Kills a node's server and its children with SIGKILL, if it is running.
    pub fn kill(&mut self, node: NodeNo) {
        self.nodes[node.index()].kill(self.now, &mut self.net);
    }

    /// Sends SIGTERM, which the server handles in its next turn.
    pub fn terminate(&mut self, node: NodeNo) {
        self.nodes[node.index()].signal(Signal::TERM);
    }

    /// Sends SIGSEGV, which makes the server write a crash report.
    pub fn crash(&mut self, node: NodeNo) {
        let node = &mut self.nodes[node.index()];
        node.signal(Signal::SEGV);
        if let Some(running) = &mut node.running {
            running.is_crashing = true;
        }
    }

    /// Stops a node's server and its children. Its kernel still accepts connections and data.
    pub fn pause(&mut self, node: NodeNo) {
        self.set_paused(node, true);
    }

    pub fn resume(&mut self, node: NodeNo) {
        if self.status(node) == MachineStatus::Paused {
            self.set_paused(node, false);
            self.nodes[node.index()].signal(Signal::CONT);
        }
    }

    fn set_paused(&mut self, node: NodeNo, is_paused: bool) {
        if let Some(running) = &mut self.nodes[node.index()].running {
            running.is_paused = is_paused;
        }
    }

    /// Moves a node's wall clock.
    pub fn jump_clock(&mut self, node: NodeNo, micros: i64) {
        let clock = &mut self.nodes[node.index()].clock;
        clock.error = clock.error.saturating_add(micros);
    }

    /// Cuts, heals, delays or adds loss to paths.
    pub fn change_paths(&mut self, change: impl FnOnce(&mut Paths)) {
        self.net.change_paths(self.now, change);
    }
}
