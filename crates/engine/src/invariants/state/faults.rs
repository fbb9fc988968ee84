//! The faults that are currently active.
//!
//! A small delay, loss rate, drift or disk latency is not a fault: a cluster must tolerate it. It
//! neither makes a node unhealthy nor restarts a deadline.

use std::collections::BTreeSet;

use crate::invariants::per_node::PerNode;
use crate::network::graph::{Path, Paths};
use crate::network::{NodeNo, Site};
use crate::world::interception::Interception;
use crate::world::observe::{Fault, RecordPayload};
use sim_core::{Span, Time};
use sim_node::Notice;

/// The highest tolerated packet loss, in parts per thousand.
const TOLERATED_LOSS: u16 = 10;
/// The highest tolerated clock drift, in parts per million.
const TOLERATED_DRIFT: u32 = 10_000;

#[derive(Debug, Clone)]
pub(crate) struct ActiveFaults {
    paths: Paths,
    /// The links on which a message is being held back.
    held: BTreeSet<(NodeNo, NodeNo)>,
    machines: PerNode<MachineHealth>,
    /// The largest node timeout so far.
    timeout: Span,
    clock_rollback: Span,
}

#[derive(Debug, Clone, Copy, Default)]
struct MachineHealth {
    has_slow_disk: bool,
    is_drifting: bool,
    is_loading: bool,
    /// The clock's offset from true time, in microseconds.
    clock_offset: i64,
    /// The last time at which the node resumed, woke up or had its clock changed.
    last_time_skip: Option<Time>,
}

impl ActiveFaults {
    pub(super) fn new(paths: Paths) -> ActiveFaults {
        ActiveFaults {
            paths,
            held: BTreeSet::new(),
            machines: PerNode::default(),
            timeout: Span::ZERO,
            clock_rollback: Span::ZERO,
        }
    }

    /// Returns true if a record is a fault, a repair or an administrative command. Must be called
    /// before the record is applied.
    pub(crate) fn is_disturbance(&self, payload: &RecordPayload<'_>) -> bool {
        match *payload {
            RecordPayload::Fault(fault) => self.is_disturbing_fault(fault),
            RecordPayload::Started { .. }
            | RecordPayload::Crashed { .. }
            | RecordPayload::Exited { .. }
            | RecordPayload::Intercepted(..) => true,
            RecordPayload::Notice { notice, .. } => matches!(
                notice,
                Notice::AdminCommandReceived(_)
                    | Notice::Settings(_)
                    | Notice::Serving
                    | Notice::DebugSleep(_)
            ),
            _ => false,
        }
    }

    /// Returns false if a fault has no immediate effect, or crosses no threshold of tolerance.
    fn is_disturbing_fault(&self, fault: &Fault) -> bool {
        match *fault {
            Fault::Delay(from, to, delay) => {
                self.changes_link_health(from, to, |path| Path { delay, ..path })
            }
            Fault::Loss(from, to, loss_per_mille) => {
                self.changes_link_health(from, to, |path| Path { loss_per_mille, ..path })
            }
            Fault::Cut(ref paths) | Fault::Mend(ref paths) => {
                let cut = matches!(fault, Fault::Cut(_));
                paths.iter().any(|&(from, to)| {
                    self.changes_link_health(from, to, |path| Path { cut, ..path })
                })
            }
            Fault::SlowDisk(node, latency) => {
                let is_slow = latency > self.tolerated_delay();
                is_slow != self.machines.get(node).has_slow_disk
            }
            Fault::Drift(node, drift) => {
                let is_drifting = drift.unsigned_abs() > TOLERATED_DRIFT;
                is_drifting != self.machines.get(node).is_drifting
            }
            Fault::Snapshot(_) | Fault::Arm(..) | Fault::Disarm(_) | Fault::Trap(..) => false,
            _ => true,
        }
    }

    /// Returns true if `change` would open, close, degrade or repair a path between two nodes.
    fn changes_link_health(&self, from: Site, to: Site, change: impl Fn(Path) -> Path) -> bool {
        if from.node().is_none() || to.node().is_none() {
            return false;
        }
        let old = self.paths.between(from, to);
        let new = change(old);
        old.is_closed() != new.is_closed() || self.is_tolerated(old) != self.is_tolerated(new)
    }

    pub(super) fn apply(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::Fault(fault) => self.apply_fault(at, fault),
            RecordPayload::Intercepted((from, to, _), Interception::Hold) => {
                self.held.insert((from, to));
            }
            RecordPayload::Started { node, .. } => self.machines.of(node).is_loading = true,
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Serving => self.machines.of(node).is_loading = false,
                Notice::DebugSleep(span) => self.machines.of(node).last_time_skip = Some(at + span),
                Notice::Settings(settings) => {
                    self.timeout = self.timeout.max(settings.node_timeout.span())
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn apply_fault(&mut self, at: Time, fault: &Fault) {
        fault.change_paths(&mut self.paths);
        match *fault {
            Fault::Release(from, to) => {
                self.held.remove(&(from, to));
            }
            Fault::SlowDisk(node, duration) => {
                self.machines.of(node).has_slow_disk = duration > self.tolerated_delay();
            }
            Fault::Drift(node, drift) => {
                self.machines.of(node).is_drifting = drift.unsigned_abs() > TOLERATED_DRIFT;
            }
            Fault::Clock(node, offset) => self.set_clock(at, node, offset),
            Fault::ClockJump(node, by) => {
                self.set_clock(at, node, self.machines.get(node).clock_offset.saturating_add(by));
            }
            Fault::Resume(node) => self.machines.of(node).last_time_skip = Some(at),
            _ => {}
        }
    }

    fn set_clock(&mut self, at: Time, node: NodeNo, offset: i64) {
        let machine = self.machines.of(node);
        let rollback = machine.clock_offset.saturating_sub(offset);
        machine.clock_offset = offset;
        machine.last_time_skip = Some(at);

        if rollback > 0 {
            self.clock_rollback.0 = self.clock_rollback.0.saturating_add(rollback.unsigned_abs());
        }
    }

    /// Returns the largest node timeout so far.
    pub(crate) fn timeout(&self) -> Span {
        self.timeout
    }

    pub(crate) fn clock_rollback(&self) -> Span {
        self.clock_rollback
    }

    fn tolerated_delay(&self) -> Span {
        Span(self.timeout.0 / 8)
    }

    fn is_tolerated(&self, path: Path) -> bool {
        !path.cut
            && path.delay.high <= self.tolerated_delay()
            && path.loss_per_mille <= TOLERATED_LOSS
    }

    pub(crate) fn is_loading(&self, node: NodeNo) -> bool {
        self.machines.get(node).is_loading
    }

    /// Returns true if a node's disk and clock work, and it has finished loading its data.
    pub(crate) fn is_healthy(&self, node: NodeNo) -> bool {
        let MachineHealth { has_slow_disk, is_drifting, is_loading, .. } = self.machines.get(node);
        !(has_slow_disk || is_drifting || is_loading)
    }

    /// Returns true if a node's own time has kept pace with true time since `since`.
    pub(crate) fn has_steady_clock(&self, node: NodeNo, since: Time) -> bool {
        let machine = self.machines.get(node);
        !machine.is_drifting && machine.last_time_skip.is_none_or(|at| at < since)
    }

    /// Returns true if the link between two nodes is healthy in both directions.
    pub(crate) fn is_connected(&self, node: NodeNo, peer: NodeNo) -> bool {
        self.is_path_healthy(node, peer) && self.is_path_healthy(peer, node)
    }

    #[inline]
    fn is_path_healthy(&self, from: NodeNo, to: NodeNo) -> bool {
        let path = self.paths.between(from.into(), to.into());
        self.is_tolerated(path) && !self.held.contains(&(from, to))
    }

    /// Returns true if nothing passes between two nodes in either direction.
    pub(crate) fn is_link_down(&self, node: NodeNo, peer: NodeNo) -> bool {
        self.paths.between(node.into(), peer.into()).is_closed()
            && self.paths.between(peer.into(), node.into()).is_closed()
    }

    /// Returns true if a node is unhealthy, or has a link that is open but slow or lossy. Such a
    /// node may time out at any moment.
    pub(crate) fn is_degraded(&self, node: NodeNo) -> bool {
        if !self.is_healthy(node) {
            return true;
        }
        self.paths.impaired().any(|(from, to, path)| {
            let Some((from, to)) = from.node().zip(to.node()) else { return false };
            (from == node || to == node) && !path.is_closed() && !self.is_tolerated(path)
        })
    }
}
