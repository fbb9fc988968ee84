//! Applies faults to real processes and their proxies, and tracks the state of each process.

use std::fs;
use std::time::Instant;

use rustix::process::Signal;

use crate::process::RealServerError;
use crate::process::server::{CRASH_REPORT_TIMEOUT, SERVER_TIMEOUT};
use crate::virtual_time::ServerTraceEvent;
use crate::wall_clock::cluster::{ProcessPhase, RealCluster};
use crate::wall_clock::poller::NodePoller;
use sim_engine::{Fault, FaultError, NodeNo, ProcessStatus};

impl RealCluster<'_> {
    pub(crate) fn status(&self, node: NodeNo) -> ProcessStatus {
        match self.phases[node.index()].status {
            ProcessStatus::Down => ProcessStatus::Down,
            _ if self.servers[node.index()].is_paused() => ProcessStatus::Paused,
            phase => phase,
        }
    }

    fn set_status(&mut self, node: NodeNo, status: ProcessStatus) {
        self.phases[node.index()] = ProcessPhase { status, since: Instant::now() };
    }

    pub(super) fn launch(&mut self, node: NodeNo) -> Result<(), RealServerError> {
        self.set_status(node, ProcessStatus::Starting);
        self.servers[node.index()].launch(&self.group)
    }

    /// Detects processes that have become ready or have exited, and opens or closes their proxies.
    pub(crate) fn poll(&mut self) -> Result<(), RealServerError> {
        for node in self.plan.roster.all() {
            self.poll_process(node)?;
        }
        Ok(())
    }

    /// Updates a node's status from its process, and opens or closes its proxies to match.
    fn poll_process(&mut self, node: NodeNo) -> Result<(), RealServerError> {
        let status = self.status(node);
        if status == ProcessStatus::Down {
            return Ok(());
        }
        let elapsed = self.phases[node.index()].since.elapsed();
        let server = &mut self.servers[node.index()];

        if !server.is_running() {
            if let Some(network) = &mut self.network {
                network.close(node);
            }
            self.set_status(node, ProcessStatus::Down);
            return Ok(());
        }

        match status {
            ProcessStatus::Starting if server.is_ready() => {
                if let Some(network) = &mut self.network {
                    network.open(node)?;
                }
                self.set_status(node, ProcessStatus::Running);
            }
            ProcessStatus::Starting if elapsed > SERVER_TIMEOUT => {
                let condition = format!("the server on port {} to start", server.port());
                return Err(RealServerError::TimedOut { condition, waited: SERVER_TIMEOUT });
            }
            ProcessStatus::Crashing if elapsed > CRASH_REPORT_TIMEOUT => server.kill(),
            _ => {}
        }
        Ok(())
    }

    /// Returns true if a process has stopped responding, for example after SHUTDOWN or DEBUG
    /// SEGFAULT. If so, also marks it as crashing.
    pub(crate) fn is_exiting(&mut self, node: NodeNo) -> bool {
        if self.status(node) == ProcessStatus::Running && !self.servers[node.index()].is_ready() {
            self.set_status(node, ProcessStatus::Crashing);
        }
        self.status(node) == ProcessStatus::Crashing
    }

    /// Rejects a fault that is invalid in the process's current state, with the same error as the
    /// simulator.
    pub(crate) fn check(&self, fault: &Fault) -> Result<(), FaultError> {
        use Fault::{Crash, Kill, Pause, Resume, Start, Terminate};
        use ProcessStatus::{Crashing, Down, Paused};

        let Some(&node) = fault.nodes().first() else { return Ok(()) };
        let status = self.status(node);
        match fault {
            Kill(_) | Crash(_) | Terminate(_) | Pause(_) | Resume(_) if status == Down => {
                Err(FaultError::NotRunning)
            }
            Start(_) if status != Down => Err(FaultError::AlreadyRunning),
            Crash(_) if status == Crashing => Err(FaultError::AlreadyCrashing),
            Pause(_) if status == Paused => Err(FaultError::AlreadyPaused),
            Resume(_) if status != Paused => Err(FaultError::NotPaused(status)),
            _ => Ok(()),
        }
    }

    /// Applies a fault and records it for the timing measurements.
    pub(crate) fn apply(
        &mut self,
        fault: &Fault,
        poller: &NodePoller,
    ) -> Result<(), RealServerError> {
        if let Fault::Pause(node) = *fault {
            // A paused node cannot be queried, so take its snapshot first.
            self.paused_snapshots.remove(&node);
            if let Some(snapshot) = self.snapshot(node) {
                self.paused_snapshots.insert(node, snapshot);
            }
        }

        poller.add(ServerTraceEvent::Fault(fault.clone()));
        match *fault {
            Fault::Start(node) => self.launch(node)?,
            Fault::Kill(node) => {
                self.servers[node.index()].kill();
                self.poll()?;
            }
            Fault::Terminate(node) => self.servers[node.index()].signal(Signal::TERM),
            Fault::Crash(node) => {
                self.servers[node.index()].signal(Signal::SEGV);
                self.set_status(node, ProcessStatus::Crashing);
            }
            Fault::Pause(node) => self.servers[node.index()].signal(Signal::STOP),
            Fault::Resume(node) => self.servers[node.index()].signal(Signal::CONT),
            Fault::LoseConfig(node) => self.remove(node, "nodes.conf"),
            Fault::LoseDisk(node) => {
                for file in ["nodes.conf", "dump.rdb", "appendonly.aof", "appendonlydir"] {
                    self.remove(node, file);
                }
            }
            // The other supported faults all concern the network.
            _ => {
                if let Some(network) = &self.network {
                    network.update_paths(|paths| fault.change_paths(paths));
                }
            }
        }
        Ok(())
    }

    fn remove(&self, node: NodeNo, file: &str) {
        let path = self.servers[node.index()].file(file);
        // Ignore errors, since the file may not exist.
        let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
    }
}
